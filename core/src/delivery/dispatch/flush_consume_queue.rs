//! `FlushConsumeQueueService`: syncs the consume queues, and then updates the checkpoint. It also
//! saves the job table.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairnlog_log::internals::CheckpointFile;

use super::{DispatchSnapshot, Dispatcher};
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::indexes::index::Index;
use crate::jobs::Jobs;
use crate::runtime::error::Result;
use crate::runtime::periodic::Period;
use crate::runtime::pool::Service;
use crate::runtime::service::Signal;
use crate::sys::sync::Mutex;

/// After a sync, the service pauses at least this many times as long as the sync took.
const REST_PER_WORK: u32 = 9;

/// The parts of a store that the service uses.
#[derive(Debug)]
pub(crate) struct QueueFlusher {
    pub(crate) log: Arc<MappedFileQueue>,
    pub(crate) queues: Arc<ConsumeQueues>,
    pub(crate) index: Option<Arc<Index>>,
    pub(crate) dispatcher: Arc<Dispatcher>,
    pub(crate) checkpoint: Arc<CheckpointFile>,
    /// Set once the store is open.
    pub(crate) jobs: OnceLock<Arc<Jobs>>,
    /// The last state with synced queues, if the checkpoint does not have it yet. It must wait
    /// until the log is durable that far.
    pub(crate) synced: Mutex<Option<DispatchSnapshot>>,
    /// The position in the checkpoint. Every record before it is in a durable queue.
    pub(crate) checkpointed: AtomicU64,
    /// Held while queue files are synced or removed. Otherwise a sync could miss a file, for
    /// example one that another thread is still syncing.
    pub(crate) files: Mutex<()>,
}

impl QueueFlusher {
    /// Syncs everything that was dispatched, and updates the checkpoint as far as the log is
    /// durable.
    pub(crate) fn flush(&self) -> Result<()> {
        let _one_at_a_time = self.files.lock();
        if self.queues.sync_failure().is_some() {
            return Ok(());
        }
        let earlier = self.synced.lock().take();
        self.save_checkpoint(earlier).inspect_err(|_| *self.synced.lock() = earlier)?;
        if self.synced.lock().is_some() {
            // The log is not durable up to this state. Keep it: if each call took a newer state,
            // the log might never be durable up to that one, either.
            return Ok(());
        }
        // `None` if a round is partly written. The dispatcher wakes this service again after it.
        let Some(snapshot) = self.dispatcher.snapshot() else {
            return Ok(());
        };
        self.queues.sync()?;
        // If the checkpoint cannot be updated now, the service tries again later.
        self.save_checkpoint(Some(snapshot)).inspect_err(|_| *self.synced.lock() = Some(snapshot))
    }

    fn save_checkpoint(&self, snapshot: Option<DispatchSnapshot>) -> Result<()> {
        let Some(snapshot) = snapshot else {
            return Ok(());
        };
        let durable = self.log.durable().get();
        if durable < snapshot.position {
            *self.synced.lock() = Some(snapshot);
            return self.checkpoint.save_durable(durable);
        }
        debug_assert!(self.checkpointed() <= snapshot.position, "the queues were durable further");
        self.checkpoint.update(|fields, notes| {
            debug_assert!(notes.durable_offset <= durable, "the log was durable further");
            fields.logics_msg_timestamp_ms = self.rebuilt_from(snapshot.timestamp_ms);
            fields.physic_msg_timestamp_ms =
                fields.physic_msg_timestamp_ms.max(snapshot.timestamp_ms);
            notes.durable_offset = durable;
            notes.dispatched_offset = snapshot.position;
            notes.queues = snapshot.queues;
            notes.complete_from = Some(self.queues.completeness().get());
            notes.index_end = snapshot.index_end.unwrap_or(u64::MAX);
            notes.index_files = self.index.as_ref().map(|it| it.fingerprint(notes.index_end));
            if let Some(forced) = self.index.as_ref().and_then(|index| index.forced_timestamp_ms())
            {
                fields.index_msg_timestamp_ms = forced;
            }
        })?;
        self.checkpointed.store(snapshot.position, Ordering::Release);
        Ok(())
    }

    /// The position up to which the queues are durable according to the checkpoint.
    pub(crate) fn checkpointed(&self) -> u64 {
        self.checkpointed.load(Ordering::Acquire)
    }

    /// Removes the queue and index files that only point to records before the beginning of the
    /// log.
    pub(crate) fn remove_before(&self, log_min: u64) -> Result<()> {
        let _one_at_a_time = self.files.lock();
        let mut gone = 0;
        let removed = self.queues.remove_before(log_min, self.checkpointed(), &mut gone);
        // Do this even if some files could not be removed. If the checkpoint counts a file that is
        // gone, the next recovery builds all queues again.
        if gone > 0 {
            if let Some(snapshot) = &mut *self.synced.lock() {
                snapshot.queues.files = snapshot.queues.files.saturating_sub(gone);
            }
            self.checkpoint.update(|_, notes| {
                notes.queues.files = notes.queues.files.saturating_sub(gone);
            })?;
        }
        removed?;
        if let Some(index) = &self.index
            && index.remove_before(log_min)? > 0
        {
            self.checkpoint.update(|_, notes| {
                notes.index_files = notes.index_files.map(|_| index.fingerprint(notes.index_end));
            })?;
        }
        Ok(())
    }

    /// The time from which RocketMQ must dispatch again after a crash, if the queues are synced up
    /// to `timestamp_ms`. RocketMQ then drops the newest index file, and must find all of its keys
    /// again.
    pub(crate) fn rebuilt_from(&self, timestamp_ms: i64) -> i64 {
        let index_begin = self.index.as_ref().and_then(|index| index.newest_begin_ms());
        index_begin.map_or(timestamp_ms, |begin| begin.min(timestamp_ms))
    }

    /// Saves the job table if it is time for that. Returns whether to call this again.
    pub(crate) fn save_jobs(&self) -> Result<bool> {
        self.jobs.get().map_or(Ok(false), |jobs| jobs.save_in_time())
    }

    /// Whether the queues are synced further than the checkpoint says.
    fn is_behind(&self) -> bool {
        self.synced.lock().is_some()
    }
}

/// Starts the service. Dispatched records are in durable queues about `interval` after `signal` was
/// woken.
///
/// If it panics, the queues can be built again from the log. Only the checkpoint is out of date.
pub(crate) fn start_flush_consume_queue(
    flusher: Arc<QueueFlusher>,
    interval: Duration,
    signal: Arc<Signal>,
) -> Result<Service> {
    let failure = "consume queues cannot be made durable";
    Period { signal, interval, rest_per_work: REST_PER_WORK, failure }.start(move || {
        flusher.flush()?;
        Ok(flusher.save_jobs()? || flusher.is_behind())
    })
}
