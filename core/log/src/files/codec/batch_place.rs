//! Lets an append compare its topic and queue with those of messages that are encoded already.
//!
//! An item has no field for them, but 8 bytes that all readers ignore. In the first item, they get
//! two letters, the low 16 bits of the queue id, and the CRC-32 of the topic. No record has them.

use std::ops::{Deref, Range};

use super::batch::BatchItems;
use super::kept::Buffer;
use super::reserved::check_item_unreserved;
use crate::runtime::error::{Error, Result};
use crate::types::message::{EncodedBatch, Message};
use crate::types::status::Status;

const IGNORED: Range<usize> = 4..12;
const MAGIC: [u8; 2] = *b"CP";

/// Notes the topic and the queue of encoded messages. An empty topic fits each append. So does
/// queue 0, because a message has it unasked.
pub fn note_place(items: &mut [u8], topic: &str, queue_id: i32) {
    if let Some(ignored) = items.get_mut(IGNORED) {
        let (queue, topic) = note_of(topic, queue_id);
        ignored.copy_from_slice(&[&MAGIC[..], &queue, &topic].concat());
    }
}

fn note_of(topic: &str, queue_id: i32) -> ([u8; 2], [u8; 4]) {
    let [_, _, queue @ ..] = queue_id.max(0).to_be_bytes();
    (queue, crc32fast::hash(topic.as_bytes()).to_be_bytes())
}

impl<'a> EncodedBatch<'a> {
    /// The queue and the topic in the note.
    fn noted_place(&self) -> Option<(&'a [u8], &'a [u8])> {
        self.items.get(IGNORED)?.strip_prefix(&MAGIC)?.split_at_checked(2)
    }

    /// Fails if the messages were encoded with another topic or queue than the batch has.
    pub(crate) fn check_place(&self) -> Result<()> {
        let Some((queue, topic)) = self.noted_place() else { return Ok(()) };
        let Message { topic: own_topic, queue_id, .. } = self.shared;
        let own = note_of(own_topic, queue_id);
        let field = if topic != own.1 && topic != [0; 4] {
            "topic"
        } else if queue != own.0 && queue != [0; 2] {
            "queue_id"
        } else {
            return Ok(());
        };
        let what = format!("the messages were encoded with another {field} than their batch");
        Err(Error::new(Status::BatchIllegal, what).advise("give both the same one"))
    }

    /// The items as the body of a new pack or inner batch. Fails for another topic or queue, and
    /// for a reserved property.
    pub(crate) fn items_as_body(&self) -> Result<BodyItems<'a>> {
        self.check_place()?;
        if !self.shared.is_copy_of_record() {
            // The append refuses a malformed item.
            let mut items = BatchItems::new(self.items).map_while(Result::ok);
            items.try_for_each(|item| check_item_unreserved(item.properties))?;
        }
        if self.noted_place().is_none() {
            return Ok(BodyItems::Given(self.items));
        }
        let mut items = Buffer::for_body();
        items.extend_from_slice(self.items);
        items[IGNORED].fill(0);
        Ok(BodyItems::Copied(items))
    }
}

/// Items without a note.
pub(crate) enum BodyItems<'a> {
    Given(&'a [u8]),
    Copied(Buffer),
}

impl Deref for BodyItems<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Given(items) => items,
            Self::Copied(items) => items,
        }
    }
}
