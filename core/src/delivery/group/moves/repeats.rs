//! A copy at the end of its own queue is no new message. Only those get it who could not get the
//! original: a later group, and a broadcasting consumer that has missed it.

use std::ops::Range;

use cairnlog_log::MessageView;

use crate::delivery::group::registry::groups::Groups;
use crate::delivery::group::rules::record::{
    first_queue_offset, is_copy_in_own_queue, queue_offsets,
};
use crate::runtime::error::Result;
use crate::state::OffsetSet;
use crate::state::consumer_offsets::Start;
use crate::types::names::group_of_failed;
use crate::types::offset::{AppendResult, PhysicalOffset};

impl Groups {
    /// Whether a message only repeats one that a group has had.
    pub(crate) fn is_repeat(&self, group: &str, message: &MessageView) -> bool {
        is_copy_in_own_queue(message)
            && self.is_older_than_copy(group, &message.topic(), message.physical_offset())
    }

    /// The copies of dead letters are made for their own group.
    fn is_older_than_copy(&self, group: &str, topic: &str, copy: PhysicalOffset) -> bool {
        group_of_failed(topic) != Some(group)
            && self.offsets.start(group, topic).is_some_and(|start| start.log_end <= copy.get())
    }

    /// Saves that the present groups of a topic are older than the copies which the caller is about
    /// to append there. Only the `receiver` gets these.
    pub(crate) fn expect_copies(
        &self,
        topic: &str,
        receiver: Option<&str>,
        log_end: u64,
    ) -> Result<()> {
        let mut has_changed = false;
        for group in self.consumers_of(topic) {
            let known = self.offsets.start(&group, topic);
            let start = if Some(&*group) == receiver {
                None
            } else {
                known.or(Some(Start { log_end, skipped_before: 0, unrecorded_before: log_end }))
            };
            self.offsets.set_start(&group, topic, start);
            has_changed |= start != known;
        }
        if has_changed { self.persist() } else { Ok(()) }
    }

    /// Marks copies as done for the groups that do not get them, so that they do not count.
    pub(crate) fn pass_repeats(&self, topic: &str, copies: &[AppendResult]) {
        for group in self.consumers_of(topic) {
            for copy in copies {
                if self.is_older_than_copy(&group, topic, copy.physical_offset) {
                    let offsets = queue_offsets(copy);
                    self.with_queue(&group, topic, copy.queue_id, |queue| queue.finish(offsets));
                }
            }
        }
    }
}

/// Removes the copies at the end of their own queue that are not new to a reader.
#[inline]
pub(crate) fn drop_repeats(messages: &mut Vec<MessageView>, is_new: impl Fn(&MessageView) -> bool) {
    if messages.iter().any(is_copy_in_own_queue) {
        messages.retain(|message| !is_copy_in_own_queue(message) || is_new(message));
    }
}

/// The messages of one queue that retention has taken away before a broadcasting consumer read
/// them.
#[derive(Debug, Default)]
pub(crate) struct Missed {
    originals: OffsetSet,
    /// The copies that the consumer gets in their place. It can read one several times.
    copies: OffsetSet,
}

impl Missed {
    pub(crate) fn add(&mut self, offsets: Range<u64>) {
        self.copies.remove(0..offsets.end);
        self.originals.insert(offsets);
    }

    /// Whether the consumer gets a copy. It then gets no later copy of this message.
    pub(crate) fn accepts(&mut self, copy: &MessageView) -> bool {
        let own = copy.queue_offset().get();
        let first = first_queue_offset(copy).unwrap_or(own);
        if self.originals.contains(first) {
            self.originals.remove(first..first + 1);
            self.copies.insert(own..own + 1);
        }
        first == own || self.copies.contains(own)
    }
}
