//! Finds messages by key or id. Uses the key index, and reads the parts of the log that the index
//! lacks.
//!
//! In another process than the writer, the index lacks the newest messages while the store is in
//! use, after a crash, and after the store was open without an index. It lacks more if its files
//! were removed or damaged.

use std::ops::{ControlFlow, Range};
use std::path::Path;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Notes, Records, WalkStart, read_checkpoint};

use super::key::{KeyKind, has_key};
use super::{Reading, Source};
use crate::collections::OrderedMap;
use crate::delivery::dispatch::{index_start, lost_keys};
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::index::{Index, KeyQuery};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// A search for the newest messages with a key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Search<'a> {
    pub(crate) store_path: &'a Path,
    /// `None` for any topic.
    pub(crate) topic: Option<&'a str>,
    pub(crate) key: &'a str,
    pub(crate) kind: KeyKind,
    /// The first and the last store time, in milliseconds.
    pub(crate) times: (i64, i64),
    pub(crate) max_messages: usize,
    /// The physical offset from which on the writer does not show messages yet.
    pub(crate) limit: u64,
}

/// Messages by their physical offsets.
type Found = OrderedMap<u64, MessageView>;

impl Search<'_> {
    /// The messages that were found, in the order of the log.
    pub(crate) fn run(&self, reading: &Reading) -> Result<Vec<MessageView>> {
        let Some(index) = &reading.index else {
            let what = "the store was opened with message_index_enable off";
            return Err(Error::new(Status::InvalidArgument, what));
        };
        if self.max_messages == 0 {
            return Ok(Vec::new());
        }
        // The index finds a key only together with its topic. So search all topics that have
        // queues.
        let topics = match self.topic {
            Some(topic) => vec![topic.to_owned()],
            None => reading.queues.topics(),
        };
        let log = &reading.log;
        let mut unindexed = Vec::new();
        if let Source::Follower(follower) = &reading.source {
            // Read the checkpoint before the index. The index then has everything that the
            // checkpoint says.
            let known = read_checkpoint(log.disk(), self.store_path)?;
            follower.look_at_index()?;
            if topics.is_empty() {
                unindexed.push(log.min_offset()..log.committed().get());
            } else {
                unindexed = lacking(index, log, known.and_then(|known| known.notes))?;
            }
        }
        let mut found = Found::new();
        for topic in &topics {
            unindexed.extend(self.search_index(reading, index, topic, &mut found)?);
        }
        for part in unindexed {
            let end = part.end.min(self.limit).min(log.committed().get());
            self.search_log(reading, part.start..end, &mut found)?;
        }
        let surplus = found.len().saturating_sub(self.max_messages);
        Ok(found.into_values().skip(surplus).collect())
    }

    fn query<'t>(&'t self, topic: &'t str, now_ms: i64) -> KeyQuery<'t> {
        let (begin_ms, end_ms) = self.times;
        KeyQuery { topic, key: self.key, begin_ms, end_ms, now_ms }
    }

    /// Adds the newest messages of a topic that the index names. Returns the parts of the log whose
    /// index files have shown damage or are gone.
    fn search_index(
        &self,
        reading: &Reading,
        index: &Index,
        topic: &str,
        found: &mut Found,
    ) -> Result<Vec<Range<u64>>> {
        let query = self.query(topic, reading.clock.wall_ms());
        let mut doubted = Vec::new();
        let mut count = 0;
        let broken = index.query(&query, |offset| {
            match reading.message_at(offset)? {
                Some(message) if has_key(&message.record(), &query, self.kind) => {
                    found.insert(offset, message);
                    count += 1;
                }
                None if reading.log.pin(offset).is_some() => doubted.extend(index.part_of(offset)),
                // Another key has the same hash, or retention has removed the message.
                Some(_) | None => {}
            }
            let is_full = count >= self.max_messages;
            Ok(if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        doubted.extend(broken);
        doubted.dedup();
        Ok(doubted)
    }

    fn search_log(&self, reading: &Reading, part: Range<u64>, found: &mut Found) -> Result<()> {
        let now_ms = reading.clock.wall_ms();
        let mut records = Records::new(&reading.log, part, CrcCheck::Skip);
        while let Some(message) = records.next_or_fail()? {
            let record = message.record();
            let is_of = |topic: &str| topic.as_bytes() == record.topic_bytes();
            if self.topic.is_none_or(is_of)
                && has_key(&record, &self.query(&record.topic(), now_ms), self.kind)
                && let Some(checked) = reading.message_at(record.physical_offset().get())?
            {
                found.insert(record.physical_offset().get(), checked);
                if found.len() > self.max_messages {
                    found.pop_first();
                }
            }
        }
        Ok(())
    }
}

/// The parts of the log whose keys may not be in the index.
fn lacking(index: &Index, log: &MappedFileQueue, notes: Option<Notes>) -> Result<Vec<Range<u64>>> {
    let min = log.min_offset();
    let end = log.committed().get();
    let known = index.end_offset().unwrap_or(min);
    let recorded = notes.filter(|notes| (min..=end).contains(&notes.dispatched_offset));
    let from = match recorded {
        Some(notes) => {
            let queues = WalkStart { position: notes.dispatched_offset, timestamp_ms: 0 };
            index_start(index, log, notes.index_end, queues)?.max(known)
        }
        None => known,
    };
    let mut parts = lost_keys(index, log, notes)?;
    parts.push(from.max(min)..end);
    Ok(parts)
}
