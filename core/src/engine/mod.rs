//! The store of the process that holds the lock: the log, the queues and all services. It is the
//! backend of an exclusive store, and does the work of the leader of a shared one. It knows nothing
//! of other processes.

mod appending;
mod closing;
mod consuming;
mod continuing;
mod controlling;
mod dead_letters;
mod handover;
#[cfg(test)]
#[path = "../tests/hooks.rs"]
mod hooks;
mod joining;
mod leaving;
mod listing;
mod maintaining;
mod merging;
mod peer;
mod purging;
mod relaying;
mod results;
mod rollback;
mod scheduling;
mod start;
mod steering;
mod transacting;
mod waiting;

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use closing::Ending;
pub(crate) use steering::Change;

use crate::backend::Backend;
use crate::delivery::delay::ScheduleMessageService;
use crate::delivery::group::Groups;
use crate::delivery::transaction::Transactions;
use crate::indexes::consume_queue::without_queues;
use crate::log::checkpoint::CheckpointFile;
use crate::log::commit_log::recover::RecoveryReport;
use crate::log::writer::Writer;
use crate::opening::{self, Dispatching, Environment, QueueServices};
use crate::options::StoreOptions;
use crate::readable::ReadableStore;
use crate::replication::Replication;
use crate::retention::Cleaner;
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Metrics;
use crate::runtime::periodic::PeriodicService;
use crate::runtime::service::ServiceThread;
use crate::sys::sync::Mutex;
use crate::types::stats::StoreStats;

/// The files of a store, open for writing. Its owner must close it.
pub(crate) struct Engine {
    pub(crate) writer: Arc<Writer>,
    readable: ReadableStore,
    report: RecoveryReport,
    replication: Arc<Replication>,
    /// `None` if `consume_queue_enable` is off.
    queues: Option<QueueServices>,
    delays: Option<Arc<ScheduleMessageService>>,
    /// `None` if `consume_queue_enable` is on. Then [`Dispatching`] updates the checkpoint.
    checkpoint_service: Option<PeriodicService>,
    pub(crate) cleaner: Arc<Cleaner>,
    /// `None` if `retention_enable` is off.
    retention_thread: Option<ServiceThread>,
    transactions: Arc<Transactions>,
    checkpoint: Arc<CheckpointFile>,
    /// Covers the look-up of rows of outboxes, and their appends.
    relaying: Mutex<()>,
    /// `close` locks this until it is done. So a second call waits for the outcome of the first.
    ending: Mutex<Ending>,
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = self.writer.log.queue().published();
        write!(f, "{}, {end}", self.readable.path().display())
    }
}

impl Engine {
    /// Takes the lock, recovers the store and starts its services. Calls `when_locked` as soon as
    /// it has the lock, and the function that this returns if opening fails later.
    pub(crate) fn open<U: FnOnce()>(
        path: &Path,
        options: &StoreOptions,
        environment: &Environment,
        when_locked: impl FnOnce() -> Result<U>,
    ) -> Result<Self> {
        let (engine, lock) = opening::open(path, options, environment, when_locked, start::start)?;
        let fence = Arc::downgrade(&engine.writer.fence);
        lock.on_lost(move |cause| {
            if let Some(fence) = fence.upgrade() {
                fence.raise(&Error::io("the store has lost its files", cause));
            }
        });
        engine.ending.lock().lock = Some(lock);
        Ok(engine)
    }

    /// Fails if the store cannot be read, or has no queues.
    fn queues(&self) -> Result<&QueueServices> {
        self.writer.check_readable()?;
        self.queues.as_ref().ok_or_else(without_queues)
    }

    fn dispatching(&self) -> Result<&Dispatching> {
        Ok(&self.queues()?.dispatching)
    }

    pub(crate) fn all_groups(&self) -> Result<&Arc<Groups>> {
        Ok(self.queues()?.config.groups())
    }
}

impl Backend for Engine {
    fn readable(&self) -> &ReadableStore {
        &self.readable
    }

    fn recovery_report(&self) -> &RecoveryReport {
        &self.report
    }

    fn is_written_here(&self) -> bool {
        true
    }

    fn appends_wait(&self) -> bool {
        self.writer.appends_wait()
    }

    fn failure(&self) -> Option<Error> {
        self.writer.fence.cause().cloned()
    }

    fn stats(&self) -> StoreStats {
        let syncs = self.writer.log.queue().syncs();
        let refused = self.writer.metrics.refused_count();
        let mut stats = self.writer.counters.read(refused, syncs, self.writer.topics.stats());
        if let Some(delays) = &self.delays {
            let counts = delays.counts();
            stats.delayed_delivered = counts.delivered;
            stats.delayed_undeliverable = counts.undeliverable;
        }
        stats
    }

    fn metrics(&self) -> Metrics {
        self.writer.metrics.read()
    }

    fn finish_listeners(&self, grace: Duration) {
        if let Some(groups) = self.stop_listeners()
            && !grace.is_zero()
        {
            groups.finish(grace);
        }
    }

    fn close(&self, grace: Duration) -> Result<()> {
        // A leader does its last pass while it still serves its clients, and not in a failover.
        self.shut_down(grace, !self.writer.options.shared)
    }
}
