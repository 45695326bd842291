//! Finds messages by key or id while another process writes to the store. Uses the key index, and
//! reads the parts of the log that the index lacks.
//!
//! The index lacks the newest messages while the store is in use, after a crash, and after the
//! store was open without an index. It lacks more if its files were removed or damaged.

use std::ops::Range;
use std::path::Path;

use super::Reading;
use super::key::{KeyKind, has_key};
use crate::collections::OrderedMap;
use crate::delivery::dispatch::index_start;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::index::{Index, KeyQuery};
use crate::log::checkpoint::{self, Notes};
use crate::log::commit_log::walk_files::WalkStart;
use crate::log::commit_log::{LogItem, MessageView, Walk};
use crate::runtime::error::Result;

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

impl Search<'_> {
    /// The messages that were found, in the order of the log.
    pub(crate) fn run(&self, reading: &Reading) -> Result<Vec<MessageView>> {
        // Read the checkpoint before the index. The index then has everything that the checkpoint
        // says.
        let notes =
            checkpoint::read(reading.log.disk(), self.store_path)?.and_then(|known| known.notes);
        let now_ms = reading.clock.wall_ms();
        let mut found = OrderedMap::new();
        // The index finds a key only together with its topic. So search all topics that have
        // queues.
        let topics = match self.topic {
            Some(topic) => vec![topic.to_owned()],
            None => reading.queues.topics(),
        };
        for topic in &topics {
            let query = self.query(topic, now_ms);
            for message in reading.query_key(&query, self.kind, self.max_messages)? {
                found.insert(message.physical_offset().get(), message);
            }
        }
        if let Some(index) = &reading.index {
            let log = &reading.log;
            let whole = log.min_offset()..log.committed().get();
            let ranges = if topics.is_empty() { vec![whole] } else { lacking(index, log, notes)? };
            for range in ranges {
                self.search_log(reading, range.start..range.end.min(self.limit), &mut found)?;
            }
        }
        let surplus = found.len().saturating_sub(self.max_messages);
        Ok(found.into_values().skip(surplus).collect())
    }

    fn query<'t>(&'t self, topic: &'t str, now_ms: i64) -> KeyQuery<'t> {
        let (begin_ms, end_ms) = self.times;
        KeyQuery { topic, key: self.key, begin_ms, end_ms, now_ms }
    }

    fn search_log(
        &self,
        reading: &Reading,
        range: Range<u64>,
        found: &mut OrderedMap<u64, MessageView>,
    ) -> Result<()> {
        let log = &reading.log;
        let now_ms = reading.clock.wall_ms();
        let mut walk = Walk::new(log, range.start, CrcCheck::Skip);
        while walk.position() < range.end {
            match walk.step() {
                LogItem::Record(message) => {
                    let record = message.record();
                    let offset = record.physical_offset().get();
                    let is_of = |topic: &str| topic.as_bytes() == record.topic_bytes();
                    if self.topic.is_none_or(is_of)
                        && has_key(&record, &self.query(&record.topic(), now_ms), self.kind)
                        && let Some(message) = reading.message_at(offset)?
                    {
                        found.insert(offset, message);
                        if found.len() > self.max_messages {
                            found.pop_first();
                        }
                    }
                }
                LogItem::Blank(..) => {}
                LogItem::Free => match log.removed_up_to(walk.position()) {
                    Some(first) => walk = Walk::new(log, first, CrcCheck::Skip),
                    None => break,
                },
                LogItem::Damaged(error) => return Err(error),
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
    let noted = notes.filter(|notes| (min..=end).contains(&notes.dispatched_offset));
    let from = match noted {
        Some(notes) => {
            let queues = WalkStart { position: notes.dispatched_offset, timestamp_ms: 0 };
            index_start(index, log, notes.index_end, queues)?.max(known)
        }
        None => known,
    };
    let mut ranges = index.gaps(min);
    ranges.push(from.max(min)..end);
    Ok(ranges)
}
