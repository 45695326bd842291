//! Queues whose files were lost while no process had the store open for writing.
//!
//! The next writer builds them again. Until then, a reader must not take such a queue for shorter
//! than it is. The same holds for each queue of a store that is written without queues.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairnlog_log::internals::{Notes, Records, has_queues, read_checkpoint_if_possible};

use super::WatchedStore;
use crate::collections::OrderedMap;
use crate::files::codec::MAX_INDEX;
use crate::files::codec::record::CrcCheck;
use crate::files::lock::is_locked;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::options::StoreOptions;
use crate::runtime::error::{ADVICE_FOR_LOG_ALONE, ADVICE_FOR_LOST_QUEUE, Error, Result};
use crate::sys::disk::Access;
use crate::types::status::Status;

/// The queue offset of the last message that each such queue lacks, by topic and queue id.
pub(super) type LostQueues = OrderedMap<(String, i32), u64>;

impl WatchedStore {
    pub(crate) fn accept_lost_queues(&self) {
        self.accepts_lost_queues.store(true, Ordering::Relaxed);
    }

    /// Whether the store is written without queues. Each opening for writing can change that.
    pub(crate) fn is_log_alone(&self) -> Result<bool> {
        let disk = self.log.disk();
        if has_queues(disk, &self.store_path) {
            return Ok(false);
        }
        let known = read_checkpoint_if_possible(disk, &self.store_path)?;
        Ok(known.and_then(|known| known.notes).is_some_and(|notes| notes.retention.is_log_alone))
    }

    /// Fails if the store is written without queues. Also fails if a queue has lost a message, and
    /// no writer is there to build it again. `is_needed` gets the topic, the queue id, and the
    /// queue offset of the last such message.
    pub(crate) fn check_queues(&self, is_needed: impl Fn(&str, i32, u64) -> bool) -> Result<()> {
        if self.accepts_lost_queues.load(Ordering::Relaxed) {
            return Ok(());
        }
        if !self.is_closed() && !self.has_leader() && self.is_log_alone()? {
            let what = "the store has no queues, because its writer has consume_queue_enable off, \
                        as cairnlog-lite always has";
            return Err(Error::new(Status::Corruption, what)
                .at_path(&self.store_path)
                .advise(ADVICE_FOR_LOG_ALONE));
        }
        let lost = match self.lost.get() {
            Some(lost) => lost,
            None => self.find_lost_queues().map(|found| self.lost.get_or_init(|| found))?,
        };
        for ((topic, queue_id), &last) in lost {
            if !is_needed(topic, *queue_id, last) || is_locked(&self.store_path) {
                continue;
            }
            if !self.queue(topic, *queue_id)?.map_or(Ok(false), |queue| queue.has(last))? {
                let what = format!("a file of queue {queue_id} of {topic} is missing or damaged");
                return Err(Error::new(Status::Corruption, what)
                    .at_path(&self.store_path)
                    .advise(ADVICE_FOR_LOST_QUEUE));
            }
        }
        Ok(())
    }

    /// The queues of the store before they are loaded, apart from those that reads use.
    pub(super) fn unloaded_queues(&self) -> ConsumeQueues {
        let disk = Arc::clone(self.log.shared_disk());
        ConsumeQueues::new(disk, &self.store_path, &StoreOptions::default(), Access::Read)
    }

    /// Loads all queues up to a physical offset, and tells whether they match the checkpoint.
    pub(super) fn load_queues(&self, notes: Notes, end: u64) -> Result<(ConsumeQueues, bool)> {
        let queues = self.unloaded_queues();
        let left_out = queues.load(self.log.min_offset(), end)?;
        let are_whole = left_out.damaged.is_empty() && queues.summary() == notes.queues;
        Ok((queues, are_whole))
    }

    /// Compares the queues with the checkpoint, and only if they differ also with the log.
    fn find_lost_queues(&self) -> Result<LostQueues> {
        let mut lost = LostQueues::new();
        let path = &self.store_path;
        if self.has_leader() || is_locked(path) {
            return Ok(lost);
        }
        let known = read_checkpoint_if_possible(self.log.disk(), path)?;
        let Some(notes) = known.and_then(|known| known.notes) else { return Ok(lost) };
        let min = self.log.min_offset();
        let end = notes.dispatched_offset.min(self.log.committed().get());
        if end <= min {
            return Ok(lost);
        }
        let (queues, are_whole) = self.load_queues(notes, end)?;
        if are_whole {
            return Ok(lost);
        }
        let mut records = Records::new(&self.log, min..end, CrcCheck::Verify);
        while let Some(message) = records.next_intact()? {
            let record = message.record();
            let topic = record.topic();
            let index = record.queue_offset().get();
            let queue = queues.find(&topic, record.queue_id());
            if record.is_queued()
                && index <= MAX_INDEX
                && !queue.map_or(Ok(false), |queue| queue.has(index))?
            {
                lost.insert((topic.into_owned(), record.queue_id()), index);
            }
        }
        Ok(lost)
    }
}
