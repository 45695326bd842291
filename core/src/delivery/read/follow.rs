//! Adds the queues and the index to a [`WatchedLog`].

use std::ops::Deref;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};

use cairnlog_log::internals::{LastRefresh, ScanEnd, WatchedLog, find_at};

use super::gap::QueueGaps;
use super::locator::QueueCheck;
use super::tail_keys::TailKeys;
use super::{LeaderLog, WatchedStore};
use crate::collections::OrderedMap;
use crate::indexes::consume_queue::{ConsumeQueue, ConsumeQueues, WatchedLogBounds};
use crate::indexes::index::Index;
use crate::runtime::error::Result;
use crate::state::ConsumerOffsets;
use crate::sys::sync::Mutex;

/// The groups of the topics for which a caller has asked since the last look.
#[derive(Debug, Default)]
pub(super) struct KnownGroups {
    last: LastRefresh,
    of_topics: OrderedMap<String, Vec<String>>,
}

impl Deref for WatchedStore {
    type Target = WatchedLog;

    fn deref(&self) -> &WatchedLog {
        &self.of_log
    }
}

impl WatchedStore {
    /// Its owner must close it.
    pub(crate) fn new(
        of_log: Arc<WatchedLog>,
        queues: &Arc<ConsumeQueues>,
        index: Option<&Arc<Index>>,
    ) -> Self {
        let watched_queues = Arc::clone(queues);
        let watched_index = index.cloned();
        of_log.begin_watch(Box::new(move || {
            watched_queues.close_files();
            watched_index.iter().for_each(|index| index.close_readers());
        }));
        Self {
            tail_keys: TailKeys::new(&of_log),
            of_log,
            queues: Arc::clone(queues),
            index: index.cloned(),
            index_look: Mutex::default(),
            known_groups: Mutex::default(),
            lacking: QueueGaps::default(),
            undispatched: Default::default(),
            lost: OnceLock::new(),
            queue_check: QueueCheck::default(),
            accepts_lost_queues: AtomicBool::new(false),
            leader: OnceLock::new(),
        }
    }

    /// Ends all waits, and closes the files of queues and index.
    pub(crate) fn close(&self) {
        self.of_log.close();
        self.queues.close();
        if let Some(index) = &self.index {
            index.close();
        }
        self.tail_keys.clear();
    }

    /// From now on, a read finds every message whose append has returned.
    pub(crate) fn set_leader(&self, leader: Weak<dyn LeaderLog>) {
        self.of_log.set_leader(Weak::clone(&leader) as _);
        let _ = self.leader.set(leader);
    }

    pub(super) fn leader(&self) -> Option<Arc<dyn LeaderLog>> {
        self.leader.get().and_then(Weak::upgrade)
    }

    /// The current state of a queue. `None` if it never had a message.
    pub(crate) fn queue(&self, topic: &str, queue_id: i32) -> Result<Option<Arc<ConsumeQueue>>> {
        self.check()?;
        let lacked = self.lacking.find(topic, queue_id);
        let queue = self.queues.follow(topic, queue_id, lacked.is_some(), self)?;
        let queue = queue.filter(|queue| queue.exists());
        if let (Some(queue), Some(lacked)) = (&queue, lacked)
            && queue.has(lacked.index)?
        {
            self.lacking.update(queue, None);
        }
        Ok(queue)
    }

    /// A queue that needs no look at its files to be current.
    pub(super) fn unchanged_queue(&self, topic: &str, queue_id: i32) -> Option<Arc<ConsumeQueue>> {
        let queue = self.queues.find(topic, queue_id)?;
        let is_whole = self.lacking.find(topic, queue_id).is_none();
        (is_whole && queue.is_unchanged(self) && self.check().is_ok()).then_some(queue)
    }

    /// Looks for new queues.
    pub(crate) fn find_queues(&self) -> Result<()> {
        self.queues.follow_all(self)
    }

    /// Looks for new queues of one topic.
    pub(super) fn find_queues_of(&self, topic: &str) -> Result<()> {
        self.queues.follow_topic(topic, self)
    }

    /// The groups that consume a topic, as they were up to a second ago. Damaged offsets have none.
    pub(crate) fn groups_of(&self, topic: &str) -> Vec<String> {
        let log_min = self.log.min_offset();
        let mut known = self.known_groups.lock();
        if known.last.is_old(log_min) {
            *known = KnownGroups { last: LastRefresh::now(log_min), of_topics: OrderedMap::new() };
        }
        let read = || {
            let offsets = ConsumerOffsets::read(&self.store_path);
            offsets.map_or(Vec::new(), |offsets| offsets.consumers_of(topic))
        };
        known.of_topics.entry(topic.to_owned()).or_insert_with(read).clone()
    }
}

impl WatchedLogBounds for WatchedStore {
    fn min(&self) -> u64 {
        self.log.min_offset()
    }

    fn end_now(&self) -> u64 {
        self.update_end();
        self.log.committed().get()
    }

    fn dispatched_end(&self) -> Option<u64> {
        Some(self.end_now()).filter(|end| self.is_all_dispatched(*end))
    }

    fn topic_at(&self, position: u64) -> Option<String> {
        find_at(&self.log, position).map(|message| message.topic().into_owned())
    }
}
