//! Finds messages by key or id. Uses the key index, and reads the parts of the log that the index
//! [lacks](super::unindexed).

use std::ops::{ControlFlow, Range};

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Records, find_at};

use super::key::{KeyKind, has_key};
use super::unindexed::Unindexed;
use super::{Reading, Source, WatchedStore};
use crate::collections::OrderedMap;
use crate::files::codec::RecordView;
use crate::files::codec::record::CrcCheck;
use crate::files::config::deleted::DeletedTopics;
use crate::indexes::index::{Index, KeyQuery};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// A search for the newest messages with a key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Search<'a> {
    /// `None` for any topic.
    pub(crate) topic: Option<&'a str>,
    pub(crate) key: &'a str,
    pub(crate) kind: KeyKind,
    /// The first and the last store time, in milliseconds.
    pub(crate) times: (i64, i64),
    pub(crate) max_messages: usize,
    /// The physical offset from which on the writer does not show messages yet.
    pub(crate) limit: u64,
    pub(crate) deleted: &'a DeletedTopics,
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
        let mut found = Found::new();
        let lacking = match &reading.source {
            Source::Dispatcher(dispatcher) => {
                let blocked = dispatcher.blocked().map(|_| dispatcher.dispatched().get()..u64::MAX);
                let mut lacking = self.search_topics(reading, index, &mut found)?;
                lacking.extend(blocked);
                lacking
            }
            Source::WatchedStore(watched) => {
                match self.search_followed(reading, watched, index, &mut found) {
                    Ok(lacking) if lacking.is_empty() => lacking,
                    // Files may have been removed or replaced since the reader last looked.
                    _ => {
                        watched.forget_index(index);
                        found.clear();
                        self.search_followed(reading, watched, index, &mut found)?
                    }
                }
            }
        };
        for part in lacking {
            let end = part.end.min(self.limit).min(reading.log.committed().get());
            self.search_log(reading, part.start..end, &mut found)?;
        }
        let surplus = found.len().saturating_sub(self.max_messages);
        Ok(found.into_values().skip(surplus).collect())
    }

    fn is_wanted(&self, record: &RecordView<'_>, now_ms: i64) -> bool {
        self.topic.is_none_or(|topic| topic.as_bytes() == record.topic_bytes())
            && has_key(record, &self.query(&record.topic(), now_ms), self.kind)
            && !self.deleted.has_record(record)
    }

    /// Whether to search on after so many messages.
    fn flow_after(&self, count: usize) -> ControlFlow<()> {
        if count < self.max_messages { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    fn query<'t>(&'t self, topic: &'t str, now_ms: i64) -> KeyQuery<'t> {
        let (begin_ms, end_ms) = self.times;
        KeyQuery { topic, key: self.key, begin_ms, end_ms, now_ms }
    }

    /// Adds the newest messages from the end of the log, and then from the index. Returns the other
    /// parts of the log that can have more.
    fn search_followed(
        &self,
        reading: &Reading,
        watched: &WatchedStore,
        index: &Index,
        found: &mut Found,
    ) -> Result<Vec<Range<u64>>> {
        let Unindexed { mut lost, mut tail, .. } = watched.unindexed(index)?;
        if self.topic.is_none() && reading.queues.listed_topics()?.is_empty() {
            // The index cannot be asked without a topic.
            lost.clear();
            tail.start = reading.log.min_offset();
        }
        let now_ms = reading.clock.wall_ms();
        let flow = watched.tail_keys.query(tail, self.key, &mut |offset| {
            let is_wanted = |message: MessageView| self.is_wanted(&message.record(), now_ms);
            // Only a wanted message needs a right CRC.
            if offset < self.limit && find_at(&reading.log, offset).is_none_or(is_wanted) {
                found.extend(reading.message_at(offset)?.map(|checked| (offset, checked)));
            }
            Ok(self.flow_after(found.len()))
        })?;
        if flow.is_break() {
            return Ok(Vec::new());
        }
        lost.extend(self.search_topics(reading, index, found)?);
        Ok(lost)
    }

    /// Like [`Self::search_index`], for each wanted topic. The index finds a key only together with
    /// its topic. So a search in any topic tries all that have queues.
    fn search_topics(
        &self,
        reading: &Reading,
        index: &Index,
        found: &mut Found,
    ) -> Result<Vec<Range<u64>>> {
        if let Some(topic) = self.topic {
            return self.search_index(reading, index, topic, found);
        }
        let mut doubted = Vec::new();
        for topic in reading.queues.listed_topics()? {
            doubted.extend(self.search_index(reading, index, &topic, found)?);
        }
        doubted.dedup();
        Ok(doubted)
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
                Some(message) if self.deleted.has_record(&message.record()) => {}
                Some(message) if has_key(&message.record(), &query, self.kind) => {
                    found.insert(offset, message);
                    count += 1;
                }
                None if reading.log.pin(offset).is_some() => doubted.extend(index.part_of(offset)),
                // Another key has the same hash, or retention has removed the message.
                Some(_) | None => {}
            }
            Ok(self.flow_after(count))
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
            if self.is_wanted(&record, now_ms)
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
