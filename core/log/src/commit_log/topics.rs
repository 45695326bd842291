//! The next queue offset of each queue, and the counters of each topic.

use std::collections::HashMap;
use std::ops::Deref;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use crate::collections::{QueueMap, Sort};
use crate::files::blocks::Key;
use crate::files::codec::QueueKind;
use crate::files::codec::plain::PlainEnd;
use crate::runtime::error::{Error, Result};
use crate::sys::sync::{Mutex, RwLock};
use crate::types::stats::{LockedCounter, TopicStats};
use crate::types::status::Status;

/// The topic had no message yet.
const UNKNOWN: u8 = 0;
const SIMPLE: u8 = 1;
const BATCH: u8 = 2;
/// The topic takes no messages, because the file system takes the names of two topics for one.
const NO_DIRECTORY: u8 = 3;

const fn number_of(kind: QueueKind) -> u8 {
    match kind {
        QueueKind::Simple => SIMPLE,
        QueueKind::Batch => BATCH,
    }
}

/// A topic's name, kind and counters, shared by its queues.
#[derive(Debug)]
pub struct TopicState {
    name: Box<str>,
    /// One of the constants above. In an open store it changes only under the append lock.
    kind: AtomicU8,
    /// The topic that needs the same directory for its queues, for [`NO_DIRECTORY`].
    same_directory: Option<Box<str>>,
    pub(super) plain_end: PlainEnd,
    /// Its key in the block index.
    pub(super) key: Key,
    pub messages: LockedCounter,
    pub bytes: LockedCounter,
}

impl TopicState {
    /// The kind of the topic's queues. `None` before its first message.
    pub fn kind(&self) -> Option<QueueKind> {
        match self.kind.load(Ordering::Relaxed) {
            SIMPLE => Some(QueueKind::Simple),
            BATCH => Some(QueueKind::Batch),
            _ => None,
        }
    }

    /// Whether the next message decides the kind of the topic's queues.
    pub(crate) fn is_new(&self) -> bool {
        self.kind.load(Ordering::Relaxed) == UNKNOWN
    }

    pub fn set_kind(&self, kind: QueueKind) {
        self.kind.store(number_of(kind), Ordering::Relaxed);
    }

    /// Fails if the topic has queues of the other kind, or can have none.
    #[inline(always)]
    pub fn check_kind(&self, kind: QueueKind) -> Result<()> {
        let own = self.kind.load(Ordering::Relaxed);
        if own == number_of(kind) || own == UNKNOWN { Ok(()) } else { Err(self.refuse()) }
    }

    #[cold]
    fn refuse(&self) -> Error {
        let what = match (self.kind(), &self.same_directory) {
            (Some(QueueKind::Simple), _) => {
                "the topic has single messages and takes no inner batches"
            }
            (Some(QueueKind::Batch), _) => "the topic has inner batches and takes nothing else",
            (None, other) => return same_directory(&self.name, other.as_deref().unwrap_or("")),
        };
        Error::new(Status::BatchIllegal, format!("{what}: {}", self.name))
    }
}

/// The error for a topic whose queues would get the directory of another topic's queues.
pub fn same_directory(topic: &str, other: &str) -> Error {
    let what = format!(
        "this file system ignores letter case, so the topics {other:?} and {topic:?} would share a \
         directory"
    );
    Error::new(Status::TopicIllegal, what)
        .advise("choose another name, or move the store to another file system")
}

/// One queue of a topic.
#[derive(Debug)]
pub struct QueueState {
    pub topic: Arc<TopicState>,
    pub queue_id: i32,
    /// In an open store it changes only under the append lock.
    next_offset: AtomicU64,
}

impl QueueState {
    pub fn topic_name(&self) -> &str {
        &self.topic.name
    }

    /// The queue offset that the next message gets.
    pub fn next_offset(&self) -> u64 {
        self.next_offset.load(Ordering::Relaxed)
    }

    pub(crate) fn set_next_offset(&self, next: u64) {
        debug_assert!(self.next_offset() <= next, "queue offsets would be given out twice");
        self.next_offset.store(next, Ordering::Relaxed);
    }

    /// Makes sure that the next message gets a queue offset of at least `next`.
    pub fn raise_next_offset(&self, next: u64) {
        self.next_offset.fetch_max(next, Ordering::Relaxed);
    }
}

/// A topic and its queues.
#[derive(Debug)]
struct Topic {
    state: Arc<TopicState>,
    queues: HashMap<i32, Arc<QueueState>>,
}

/// All topics that recovery found in the log or that were used since.
#[derive(Debug, Default)]
pub struct TopicTable {
    topics: RwLock<HashMap<Box<str>, Topic>>,
    /// On a file system that ignores letter case, the topic of each directory, by the name in lower
    /// case. Lock it after `topics`.
    directories: Mutex<Option<HashMap<String, Box<str>>>>,
    /// The error of the first topic that could get no directory.
    refused: OnceLock<Error>,
}

impl TopicTable {
    /// The queue, if it is known.
    pub fn find(&self, topic: &str, queue_id: i32) -> Option<Arc<QueueState>> {
        self.topics.read().get(topic)?.queues.get(&queue_id).cloned()
    }

    /// From now on, only one of several topics takes messages if their names differ only in letter
    /// case. Fails if there are such topics already.
    pub fn ignore_case(&self) -> Result<()> {
        let topics = self.topics.read();
        let mut directories: HashMap<String, Box<str>> = HashMap::new();
        for name in topics.keys() {
            if let Some(other) = directories.insert(name.to_ascii_lowercase(), name.clone()) {
                return Err(same_directory(name, &other));
            }
        }
        *self.directories.lock() = Some(directories);
        Ok(())
    }

    /// The other topic whose queues are in the directory that a new topic needs.
    fn directory_taken_by(&self, topic: &str) -> Option<Box<str>> {
        let mut directories = self.directories.lock();
        let owner = directories.as_mut()?.entry(topic.to_ascii_lowercase());
        let owner = owner.or_insert_with(|| topic.into());
        let other = (**owner != *topic).then(|| owner.clone())?;
        let _ = self.refused.set(same_directory(topic, &other));
        Some(other)
    }

    /// Fails if a topic was added that can have no directory. For records that another program has
    /// appended.
    pub fn check_directories(&self) -> Result<()> {
        self.refused.get().map_or(Ok(()), |error| Err(error.clone()))
    }

    /// Returns a queue, and adds it if it is new.
    #[inline]
    pub fn queue(&self, topic: &str, queue_id: i32) -> Arc<QueueState> {
        if let Some(known) = self.find(topic, queue_id) {
            return known;
        }
        let mut topics = self.topics.write();
        let topic = topics.entry(topic.into()).or_insert_with(|| {
            let messages = LockedCounter::default();
            let bytes = LockedCounter::default();
            let same_directory = self.directory_taken_by(topic);
            let kind = if same_directory.is_some() { NO_DIRECTORY } else { UNKNOWN };
            let state = Arc::new(TopicState {
                name: topic.into(),
                kind: AtomicU8::new(kind),
                same_directory,
                plain_end: PlainEnd::new(topic),
                key: Key::of(topic.as_bytes()),
                messages,
                bytes,
            });
            Topic { state, queues: HashMap::new() }
        });
        let queue = topic.queues.entry(queue_id).or_insert_with(|| {
            let topic = Arc::clone(&topic.state);
            Arc::new(QueueState { topic, queue_id, next_offset: AtomicU64::new(0) })
        });
        Arc::clone(queue)
    }

    /// Adds the queues that were counted in a later part of the log.
    pub fn take_in(&self, later: Self) {
        for (name, topic) in later.topics.into_inner() {
            for (queue_id, counted) in topic.queues {
                let queue = self.queue(&name, queue_id);
                if let (None, Some(kind)) = (queue.topic.kind(), topic.state.kind()) {
                    queue.topic.set_kind(kind);
                }
                queue.raise_next_offset(counted.next_offset());
            }
        }
    }

    /// The queues of a topic, each with the offset that its next message gets.
    pub fn next_offsets(&self, topic: &str) -> Vec<(i32, u64)> {
        let topics = self.topics.read();
        let queues = topics.get(topic).into_iter().flat_map(|topic| topic.queues.values());
        queues.map(|queue| (queue.queue_id, queue.next_offset())).collect()
    }

    /// The queue offset that the next message of a queue gets.
    pub fn end_of(&self, topic: &str, queue_id: i32) -> u64 {
        let topics = self.topics.read();
        let queue = topics.get(topic).and_then(|topic| topic.queues.get(&queue_id));
        queue.map_or(0, |queue| queue.next_offset())
    }

    pub fn queues(&self) -> Vec<Arc<QueueState>> {
        let topics = self.topics.read();
        topics.values().flat_map(|topic| topic.queues.values().cloned()).collect()
    }

    /// The counters of topics that were appended to, sorted by name.
    pub fn stats(&self) -> Vec<TopicStats> {
        let topics = self.topics.read();
        let mut stats: Vec<_> = topics
            .values()
            .map(|topic| &topic.state)
            .filter(|topic| topic.messages.get() > 0)
            .map(|topic| TopicStats {
                topic: topic.name.to_string(),
                messages: topic.messages.get(),
                bytes: topic.bytes.get(),
            })
            .collect();
        stats.order_with(|one, other| one.topic.cmp(&other.topic));
        stats
    }
}

/// A cache of the queues that got appends since the store was opened, so that an append does not
/// have to lock the table. It is used only under the append lock.
#[derive(Debug, Default)]
pub(crate) struct RecentQueues(QueueMap<Option<Arc<QueueState>>>);

/// A queue that was taken out of [`RecentQueues`]. Moving it is cheaper than counting a reference.
#[derive(Debug)]
pub(crate) struct TakenQueue {
    queue: Arc<QueueState>,
    /// The number of its entry in the cache.
    number: usize,
}

impl Deref for TakenQueue {
    type Target = QueueState;

    #[inline(always)]
    fn deref(&self) -> &QueueState {
        &self.queue
    }
}

impl RecentQueues {
    /// Takes a queue out of the cache, or from the table if it is not there. The caller must return
    /// it with [`RecentQueues::give_back`], so that the next append finds it in the cache.
    #[inline(always)]
    pub(crate) fn take(&mut self, table: &TopicTable, topic: &str, queue_id: i32) -> TakenQueue {
        let number = match self.0.find(topic.as_bytes(), queue_id) {
            Some(number) => number,
            None => self.0.insert(topic.as_bytes(), queue_id, None),
        };
        let queue = self.0[number].take().unwrap_or_else(|| table.queue(topic, queue_id));
        TakenQueue { queue, number }
    }

    #[inline(always)]
    pub(crate) fn give_back(&mut self, taken: TakenQueue) {
        self.0[taken.number] = Some(taken.queue);
    }
}

#[cfg(any(test, feature = "test-hooks"))]
impl TopicTable {
    pub fn all(&self) -> std::collections::BTreeMap<(String, i32), (Option<QueueKind>, u64)> {
        self.queues()
            .iter()
            .map(|queue| {
                let name = (queue.topic_name().to_owned(), queue.queue_id);
                (name, (queue.topic.kind(), queue.next_offset()))
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_queue_is_looked_up_in_the_table_only_once() {
        let mut recent = RecentQueues::default();
        let names = ["ab", "axb", "acccb", "adb", "a", "b"];
        for round in 0..3 {
            let table = TopicTable::default();
            for (topic, queue_id) in
                names.iter().flat_map(|name| (0..130).map(move |id| (*name, id)))
            {
                let queue = recent.take(&table, topic, queue_id);
                assert_eq!((queue.topic_name(), queue.queue_id), (topic, queue_id));
                assert_eq!(queue.next_offset(), round);
                queue.set_next_offset(round + 1);
                recent.give_back(queue);
            }
        }
    }
}
