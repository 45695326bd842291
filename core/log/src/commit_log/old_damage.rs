//! Lets recovery pass *old damage*: damaged bytes in the durable part of the log that an intact
//! record follows. They stay where they are, and fail only the reads that meet them.
//!
//! The queue offset of a damaged message must not be given again. Recovery knows it in two ways:
//!
//! 1. Only the body is damaged, which the record's two CRCs prove. The record is counted as usual.
//! 2. `topicqueuetable` or the consume queues have counted the message before.
//!
//! Later messages prove nothing, because the damage can hide the only message of a queue. So
//! otherwise the store opens only after an operator has accepted that.

use std::ops::Range;

use super::damage::record_after_damage;
use super::gap_of_copy::{is_gap_of_copy, may_be_lost_sectors};
use super::last_shutdown::LastShutdown;
use super::message_view::MessageView;
use super::records::Records;
use super::topics::TopicTable;
use super::walk::damage_in_log;
use super::walk_files::{WalkStart, Walked};
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};

/// The advice for damage whose messages no other file has counted.
pub(crate) const ACCEPT_UNCOUNTED: &str = "the newest message of a queue may be in the damaged \
    part, and its queue offset would be given again: `cairnlog recover --truncate` accepts that, \
    and keeps the messages after the damage";

/// The advice for [`OldDamage::possible_gap`].
pub(crate) const ACCEPT_POSSIBLE_GAP: &str = "this is a copy of a store that was open or killed, \
    and the zeros are damage or a gap from copying: make the copy with `cairnlog backup`, or \
    accept them with `cairnlog recover --truncate`, which keeps the messages after them";

/// The old damage that recovery has passed.
#[derive(Debug, Default)]
pub struct OldDamage {
    pub first: Option<Error>,
    /// The number of damaged places.
    pub places: u64,
    /// The places whose records have lost their topic and queue offset, in the order of the log.
    pub unreadable: Vec<Range<u64>>,
    /// Whether one of them hides messages that no other file has counted.
    pub(crate) is_uncounted: bool,
    /// The first place that can also be a gap from copying an open store.
    pub(crate) possible_gap: Option<Error>,
}

/// What decides whether recovery passes a damaged place.
pub(super) struct Rules<'a> {
    pub(super) log: &'a MappedFileQueue,
    pub(super) options: &'a StoreOptions,
    pub(super) before: LastShutdown,
    /// Other files have counted the messages before this physical offset.
    pub(super) counted_to: u64,
}

/// A damaged place that recovery can pass.
struct Place {
    range: Range<u64>,
    /// Its messages, if only their bodies are damaged.
    messages: Option<Vec<MessageView>>,
    may_be_gap: bool,
}

impl Rules<'_> {
    /// Reads the log with `walk`, which stops at damage, and continues after each old one. Counts
    /// the messages of each queue in `topics`.
    pub(super) fn walk(
        &self,
        start: WalkStart,
        topics: &TopicTable,
        walk: &mut dyn FnMut(WalkStart, &TopicTable) -> Result<Walked>,
    ) -> Result<(Walked, OldDamage)> {
        let mut walked = walk(start, topics)?;
        let mut passed = OldDamage::default();
        // The end and the error of the last place that hides messages.
        let mut last_unreadable = None;
        while let Some(Place { range, messages, may_be_gap }) = self.place_at(walked.end)? {
            let missing = || damage_in_log(self.log, range.start, "a record is missing");
            let error = walked.damage.take().unwrap_or_else(missing);
            passed.first.get_or_insert_with(|| error.clone());
            passed.places += 1;
            if may_be_gap {
                passed.possible_gap.get_or_insert_with(|| error.clone());
            }
            walked.count_open_batch(topics);
            for message in messages.iter().flatten() {
                walked.count(&message.record(), topics);
            }
            if messages.is_none() {
                passed.unreadable.push(range.clone());
                last_unreadable = Some((range.end, error));
            }
            let next = WalkStart { position: range.end, timestamp_ms: walked.last_timestamp_ms };
            let records = walked.records;
            walked = walk(next, topics)?;
            walked.records += records;
        }
        // The counts of a copy are of no use if they are ahead of its log.
        let is_ahead = self.before.is_copy_of_open() && self.counted_to > walked.end;
        if let Some((end, error)) = last_unreadable
            && (end > self.counted_to || is_ahead)
        {
            if !self.options.accepts_old_damage {
                return Err(error.advise(ACCEPT_UNCOUNTED));
            }
            passed.is_uncounted = true;
        }
        Ok((walked, passed))
    }

    /// The old damage at a position where a walk has stopped.
    fn place_at(&self, position: u64) -> Result<Option<Place>> {
        let Some(notes) = self.before.notes else { return Ok(None) };
        // In a copy of an open store, `topicqueuetable` has not raised the durable offset.
        let durable = notes.durable_offset.max(self.counted_to);
        if position >= durable || self.options.cuts_at_old_damage() {
            return Ok(None);
        }
        let Some(next) = record_after_damage(self.log, position..durable + 1)? else {
            return Ok(None);
        };
        let range = position..next;
        let messages = with_damaged_bodies(self.log, range.clone());
        let is_copy = self.before.is_copy_of_open();
        let may_be_gap = is_copy && is_gap_of_copy(self.log, range.clone());
        let is_from_copying = is_copy && self.log.is_pending_at(position)
            || may_be_gap && !may_be_lost_sectors(self.log, position, durable, self.before.notes);
        Ok((!is_from_copying).then_some(Place { range, messages, may_be_gap }))
    }
}

/// The messages in a damaged part of the log. `None` unless only their bodies are damaged.
pub fn with_damaged_bodies(log: &MappedFileQueue, part: Range<u64>) -> Option<Vec<MessageView>> {
    let mut records = Records::new(log, part.clone(), CrcCheck::Skip).until_damage();
    let mut messages = Vec::new();
    while let Some(message) = records.next_intact().ok()? {
        if !message.record().has_only_damaged_body() {
            return None;
        }
        messages.push(message);
    }
    (records.offset() == part.end).then_some(messages)
}
