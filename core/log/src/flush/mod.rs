//! The services that write and sync the log.
//!
//! They know positions and files, but not messages. A store runs either `GroupCommitService` or
//! `FlushRealTimeService`, and only this one moves the durable position. Both make the same
//! runs (`runs.rs`), at different times. In pool mode, `CommitRealTimeService` runs beside them.
//! Each of the three is a struct with a function `step`, which a thread of the pool calls at each
//! wakeup.
//!
//! The first failure raises the fence. All waiting callers then get the error, and no write or sync
//! is retried.

mod acknowledged;
mod checkpoint;
mod commit_real_time;
mod completion;
mod expected_callers;
mod flush_real_time;
mod flusher;
mod group;
mod group_commit;
mod group_delay;
mod offsets_saver;
mod readers;
mod runs;
mod tails;
mod zeros;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub(crate) use acknowledged::Acknowledged;
pub use acknowledged::sync_too_late;
pub(crate) use checkpoint::start_checkpoint_service;
use commit_real_time::CommitRealTimeService;
pub use completion::{Completion, CompletionSink};
pub use completion::{Completions, PendingCompletion};
use flush_real_time::FlushRealTimeService;
pub use flusher::Flusher;
pub(crate) use group::FlushGroup;
pub use group::FlushGroups;
use group_commit::GroupCommitService;
pub(crate) use offsets_saver::OffsetsSaver;
use runs::FlushRuns;

use crate::commit_log::FreeSpace;
use crate::files::mapped::MappedFileQueue;
use crate::options::{FlushMode, StoreOptions};
use crate::runtime::error::{Error, Result};
use crate::runtime::fence::Fence;
use crate::runtime::metrics::{Measured, Recorder, RemoteReaders};
use crate::runtime::pool::Service;
use crate::runtime::replica_acks::ReplicaAcks;
use crate::runtime::service::Signal;
use crate::sys::Moment;
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// The running `GroupCommitService` or `FlushRealTimeService`, for its callers.
#[derive(Debug)]
pub struct FlushService {
    runs: Arc<FlushRuns>,
    service: Service,
    is_woken_by_appends: bool,
}

impl FlushService {
    /// Call this after an append for which no caller waits.
    pub fn wakeup(&self) {
        if self.is_woken_by_appends {
            self.service.wakeup();
        }
    }

    /// Joins the group of the service's next run. That run covers everything published before this
    /// call.
    pub fn request_flush(&self) -> Arc<FlushGroup> {
        self.runs.request(false)
    }

    /// Like [`FlushService::request_flush`], for a caller that does nothing but wait. The service
    /// may run on the caller's thread.
    pub(crate) fn request_flush_here(&self) -> Arc<FlushGroup> {
        self.runs.request(true)
    }

    /// Like [`FlushService::request_flush`], for a tail. With async flush, the run can come later.
    pub(crate) fn request_for_tails(&self) -> Arc<FlushGroup> {
        self.runs.request_for_tails()
    }

    /// Waits for the end of the present run, if there is one and runs are short.
    pub fn wait_until_idle(&self) {
        self.runs.wait_until_idle();
    }
}

/// The flush services of one store.
#[derive(Debug)]
pub struct FlushServices {
    pub sync: Arc<FlushService>,
    /// Only in pool mode.
    pub commit: Option<Service>,
    pub completions: Arc<Completions>,
    /// Woken each time the durable position has moved.
    pub moved: Arc<Signal>,
}

impl FlushServices {
    pub fn start(
        acknowledged: &Acknowledged,
        fence: &Arc<Fence>,
        metrics: &Arc<Recorder>,
        options: &StoreOptions,
    ) -> Result<Self> {
        let queue = &acknowledged.log;
        let completions = Arc::new(Completions::new(acknowledged.clone(), Arc::clone(fence)));
        let moved = Arc::new(Signal::default());
        let context = Arc::new(FlushContext {
            queue: Arc::clone(queue),
            fence: Arc::clone(fence),
            completions: Arc::clone(&completions),
            moved: Arc::clone(&moved),
            metrics: Arc::clone(metrics),
            readers: RemoteReaders::new(metrics, options.consume_queue_enable),
            copies: Arc::clone(&acknowledged.copies),
            synced_messages: AtomicU64::new(0),
            limits_tails: options.reads_only_durable(),
            offsets_saver: Mutex::default(),
        });
        context.show_durable(queue.durable().get());
        let sync = Arc::new(match options.flush_mode {
            FlushMode::Sync => GroupCommitService::start(Arc::clone(&context))?,
            FlushMode::Async => FlushRealTimeService::start(Arc::clone(&context), options)?,
        });
        let commit = if options.transient_store_pool_enable {
            Some(CommitRealTimeService::start(context, Arc::clone(&sync), options)?)
        } else {
            None
        };
        Ok(Self { sync, commit, completions, moved })
    }

    /// Until this call, a log without a staging buffer gets no zeros ahead.
    pub(crate) fn set_free_space(&self, free_space: Arc<dyn FreeSpace>) {
        self.sync.runs.set_free_space(free_space);
    }

    /// From now on, syncs save the queue offsets. This call does if recovery had much to read.
    pub(crate) fn set_offsets_saver(&self, mut saver: OffsetsSaver) {
        let context = &self.sync.runs.context;
        saver.before_sync(&context.queue);
        saver.after_sync(&context.queue);
        *context.offsets_saver.lock() = Some(saver);
    }

    /// Saves the queue offsets with a checkpoint. Returns false if a sync is in the way.
    pub(crate) fn save_offsets(&self) -> bool {
        let context = &self.sync.runs.context;
        let Some(mut saver) = context.offsets_saver.try_lock() else { return false };
        saver.iter_mut().for_each(|saver| saver.before_checkpoint(&context.queue));
        true
    }

    /// Commits and syncs everything that was appended, delivers the results of all appends, and
    /// ends the services.
    pub fn shutdown(&self) {
        if let Some(commit) = &self.commit {
            commit.stop_and_join();
        }
        self.sync.service.stop_and_join();
        self.completions.shutdown();
    }
}

/// The parts that all services use.
#[derive(Debug)]
struct FlushContext {
    queue: Arc<MappedFileQueue>,
    fence: Arc<Fence>,
    /// Woken after each run of the flush service, even if it failed.
    completions: Arc<Completions>,
    /// Woken each time the durable position has moved.
    moved: Arc<Signal>,
    metrics: Arc<Recorder>,
    readers: RemoteReaders,
    copies: Arc<ReplicaAcks>,
    /// How many messages were appended before the last sync.
    synced_messages: AtomicU64,
    /// Whether tails read only durable messages.
    limits_tails: bool,
    /// `None` in a store with consume queues.
    offsets_saver: Mutex<Option<OffsetsSaver>>,
}

impl FlushContext {
    /// Shows the durable position to other processes. Their tails stop there if they must.
    fn show_durable(&self, durable: u64) {
        self.metrics.show_durable(durable);
        self.metrics.limit_tails(self.limits_tails.then_some(durable));
    }

    /// Commits if at least `least_pages` pages are waiting, or any byte if that is 0. True if the
    /// committed position moved.
    fn commit(&self, least_pages: u64) -> Result<bool> {
        let moved = self.guarded(|| self.queue.commit(least_pages))?;
        if moved {
            self.readers.committed(self.queue.committed().get());
        }
        Ok(moved)
    }

    /// Syncs if at least `least_pages` committed pages are waiting, or any byte if that is 0. True
    /// if the durable position moved.
    fn flush(&self, least_pages: u64) -> Result<bool> {
        let mut saver = self.offsets_saver.lock();
        saver.iter_mut().for_each(|saver| saver.before_sync(&self.queue));
        let begin = Moment::now();
        let messages = self.metrics.messages();
        let moved = self.guarded(|| self.queue.flush(least_pages, |end| self.show_durable(end)))?;
        if moved {
            self.metrics.measured(Measured::Sync, begin.elapsed_ns(), 1);
            let before = self.synced_messages.swap(messages, Ordering::Relaxed);
            self.metrics.measured(Measured::GroupSize, messages.saturating_sub(before), 1);
            self.moved.wakeup();
            if self.limits_tails {
                self.readers.synced();
            } else if self.metrics.has_remote_reader() {
                // It can be a scan that waits for durable messages.
                self.metrics.wake_remote_readers();
            }
        }
        saver.iter_mut().for_each(|saver| saver.after_sync(&self.queue));
        Ok(moved)
    }

    /// Commits and syncs everything published.
    fn force(&self) -> Result<()> {
        self.commit(0)?;
        self.flush(0)?;
        Ok(())
    }

    /// Runs `act`, and raises the fence if it fails. If the fence is already raised, this only
    /// returns its cause: the callers that wait for the run appended before the fence was raised.
    fn guarded(&self, act: impl FnOnce() -> Result<bool>) -> Result<bool> {
        if let Some(cause) = self.fence.cause() {
            return Err(cause.clone());
        }
        act().inspect_err(|error| {
            self.fence.raise(error);
            // Callers that wait for slaves get the error at once.
            self.copies.close(error);
        })
    }

    /// Raises the fence after a service panicked, and reports it to all waiting callers.
    fn panicked(&self, service: &str, message: &str, groups: &FlushGroups) {
        self.fence.raise_after_panic(service, message);
        groups.close(&self.fence.check());
        self.completions.wakeup();
    }
}

/// The error for callers of a service that has ended.
pub fn store_closed() -> Error {
    Error::new(Status::StoreClosed, "the store was closed")
}
