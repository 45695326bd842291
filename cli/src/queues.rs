//! The queues of a store, with the messages that are only in the log.
//!
//! The newest messages may not be in their queues yet, because the store is in use, crashed, or was
//! open without queues. If files of queues are missing or damaged, the whole log is read.
//!
//! If RocketMQ wrote the store last, only the log shows that a whole queue is missing. A small log
//! is searched for such queues.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use cairnlog::{
    LogEntry, LogReader, MessageView, PhysicalOffset, ReadRequest, Status, StoreOptions,
    StoreReader,
};

use crate::failure::{Failure, Outcome, cannot_read, report};
use crate::formats::consume_queue::ConsumeQueues;
use crate::rocketmq::{is_in_queue, message_count};
use crate::sys::interrupt;
use crate::{open, progress};

/// The largest log that is searched for missing queues, in bytes.
const MAX_SEARCHED_BYTES: u64 = 64 << 20;

/// A topic and a queue id.
type Name = (String, i32);

pub(crate) struct Queues {
    /// `None` for a store without a log.
    pub(crate) log: Option<LogReader>,
    pub(crate) reader: StoreReader,
    /// The messages that may be only in the log.
    undispatched: BTreeMap<Name, Undispatched>,
    damaged: bool,
    /// Whether the log was too large to search it for missing queues.
    pub(crate) may_lack_queues: bool,
}

/// The messages of one queue that may be only in the log.
struct Undispatched {
    range: Range<u64>,
    /// The store times of the first and the last message.
    times_ms: (i64, i64),
}

/// The queue offset of the first message that the library can read through a queue, and the one
/// after the last. `None` if the queue never had a message.
pub(crate) fn range_in_files(
    reader: &StoreReader,
    topic: &str,
    queue_id: i32,
) -> cairnlog::Result<Option<Range<u64>>> {
    match reader.queue_range(topic, queue_id) {
        // RocketMQ keeps the queues in RocksDB. The log has all messages.
        Err(error) if error.status() == Status::ForeignFile => Ok(None),
        range => Ok(range?.map(|range| range.start.get()..range.end.get())),
    }
}

/// The message at a queue offset. `None` if the files of the queue do not have it.
pub(crate) fn message_in_files(
    reader: &StoreReader,
    topic: &str,
    queue_id: i32,
    offset: u64,
) -> cairnlog::Result<Option<MessageView>> {
    let request = ReadRequest::new(topic, queue_id, offset.cast_signed()).max_messages(1);
    Ok(reader.read(&request)?.into_messages().pop())
}

impl Queues {
    /// Reads the messages that are not dispatched yet. Reports damage in that part of the log.
    pub(crate) fn open(store: &Path, options: &StoreOptions) -> Result<Self, Failure> {
        let log = open::log(store, options)?;
        let mut queues = Self::dispatched(store, options)?;
        if let Some(log) = &log {
            queues.read_undispatched(log)?;
        }
        Ok(Self { log, ..queues })
    }

    /// Leaves out the messages that are only in the log. This is quick with any number of queues,
    /// and enough while a program keeps them up to date.
    pub(crate) fn dispatched(store: &Path, options: &StoreOptions) -> Result<Self, Failure> {
        let reader = open::queues(store, options)?;
        reader.accept_lost_queues();
        let undispatched = BTreeMap::new();
        Ok(Self { log: None, reader, undispatched, damaged: false, may_lack_queues: false })
    }

    /// The topics that have a directory or a message.
    pub(crate) fn topics(&self) -> Result<BTreeSet<String>, Failure> {
        let store = self.reader.path();
        let listed = ConsumeQueues::topics(store).map_err(cannot_read(store))?;
        let in_log = self.undispatched.keys().map(|(topic, _)| topic.clone());
        Ok(listed.into_iter().chain(in_log).collect())
    }

    /// The queues of a topic that have a directory or a message.
    pub(crate) fn ids_of(&self, topic: &str) -> Result<BTreeSet<i32>, Failure> {
        // The library's reader leaves out queues that never had a message.
        let store = self.reader.path();
        let listed = ConsumeQueues::of_topic(store, topic).map_err(cannot_read(store))?.queues;
        Ok(listed.iter().map(|queue| queue.queue_id).chain(self.undispatched_ids(topic)).collect())
    }

    /// The queues of a topic with messages that may be only in the log.
    fn undispatched_ids(&self, topic: &str) -> impl Iterator<Item = i32> {
        let of_topic = (topic.to_owned(), i32::MIN)..=(topic.to_owned(), i32::MAX);
        self.undispatched.range(of_topic).map(|((_, queue_id), _)| *queue_id)
    }

    fn read_undispatched(&mut self, log: &LogReader) -> Outcome {
        let (from, has_all_queues) = log.dispatch_progress()?;
        let from = from.min(self.reader.max_offset());
        if !has_all_queues {
            self.find_missing_queues(log, from)?;
        }
        let left = self.reader.max_offset().get().saturating_sub(from.get());
        let bar = progress::bytes(Some(left), "reading the log");
        for (number, entry) in log.entries(from).enumerate() {
            interrupt::check()?;
            match entry {
                Ok(LogEntry::Message(message)) => {
                    if number.is_multiple_of(1024) {
                        bar.set_position(message.physical_offset().get() - from.get());
                    }
                    self.add(&message);
                }
                Ok(LogEntry::Blank { .. }) => {}
                Err(error) => {
                    report(&error.to_string());
                    self.damaged = true;
                }
            }
        }
        bar.finish_and_clear();
        Ok(())
    }

    /// Adds the messages before `end` whose queues have no files.
    fn find_missing_queues(&mut self, log: &LogReader, end: PhysicalOffset) -> Outcome {
        if end.get().saturating_sub(log.min_offset().get()) > MAX_SEARCHED_BYTES {
            self.may_lack_queues = true;
            return Ok(());
        }
        let mut entries = log.entries(log.min_offset());
        while entries.offset() < end
            && let Some(entry) = entries.next()
        {
            interrupt::check()?;
            // `verify` reports damage in this part of the log.
            if let Ok(LogEntry::Message(message)) = entry
                && message.physical_offset() < end
                && let Ok(None) = range_in_files(&self.reader, &message.topic(), message.queue_id())
            {
                self.add(&message);
            }
        }
        Ok(())
    }

    fn add(&mut self, message: &MessageView) {
        let record = message.record();
        if !is_in_queue(&record) {
            return;
        }
        let name = (record.topic().into_owned(), record.queue_id());
        let start = record.queue_offset().get();
        let time_ms = record.store_timestamp_ms();
        let first = || Undispatched { range: start..start, times_ms: (time_ms, time_ms) };
        let queue = self.undispatched.entry(name).or_insert_with(first);
        queue.range.end = start + message_count(&record);
        queue.times_ms.1 = time_ms;
    }

    /// Fails if damage was found and reported.
    pub(crate) fn check(&self) -> Outcome {
        if self.damaged { Err(Failure::Damage) } else { Ok(()) }
    }

    /// The queue offset of the first message, and the one after the last.
    pub(crate) fn range(&self, topic: &str, queue_id: i32) -> Result<Range<u64>, Failure> {
        let in_files = range_in_files(&self.reader, topic, queue_id)?.unwrap_or_default();
        let Range { start, end } = match self.undispatched.get(&(topic.to_owned(), queue_id)) {
            None => return Ok(in_files),
            Some(queue) if in_files.is_empty() => queue.range.clone(),
            Some(Undispatched { range, .. }) => {
                in_files.start.min(range.start)..in_files.end.max(range.end)
            }
        };
        Ok(start.max(self.reader.end_of_deleted(topic, queue_id)).min(end)..end)
    }

    /// The store time of the first message that may be only in the log.
    pub(crate) fn undispatched_ms(&self, topic: &str, queue_id: i32) -> Option<i64> {
        self.undispatched.get(&(topic.to_owned(), queue_id)).map(|queue| queue.times_ms.0)
    }

    /// The store time of the last message of a queue that ends at `end`, if it can be read.
    pub(crate) fn last_ms(&self, topic: &str, queue_id: i32, end: u64) -> Option<i64> {
        if let Some(queue) = self.undispatched.get(&(topic.to_owned(), queue_id)) {
            return Some(queue.times_ms.1);
        }
        Some(self.message(topic, queue_id, end.checked_sub(1)?).ok()??.store_timestamp_ms())
    }

    /// The message at a queue offset. `None` if the files of the queue do not have it.
    pub(crate) fn message(
        &self,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) -> cairnlog::Result<Option<MessageView>> {
        message_in_files(&self.reader, topic, queue_id, offset)
    }
}
