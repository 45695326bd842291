//! The store of the process that holds the lock: the log, the queues and all services. It is the
//! backend of an exclusive store, and does the work of the leader of a shared one. It knows nothing
//! of other processes.

mod appending;
mod closing;
mod consuming;
mod controlling;
mod dead_letters;
mod handover;
#[cfg(test)]
#[path = "../tests/hooks.rs"]
mod hooks;
mod listing;
mod maintaining;
pub(crate) mod purging;
mod relaying;
mod results;
mod scheduling;
mod start;
mod steering;
mod succession;
mod transacting;
mod waiting;
mod without_group;

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::{Log, RecoveryReport};

pub(crate) use steering::Change;

use crate::backend::Backend;
use crate::delivery::delay::ScheduleMessageService;
use crate::delivery::group::Groups;
use crate::delivery::transaction::Transactions;
use crate::indexes::consume_queue::without_queues;
use crate::opening::{Dispatching, Environment, QueueServices};
use crate::options::StoreOptions;
use crate::readable::ReadableStore;
use crate::replication::Replication;
use crate::retention::Cleaner;
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Metrics;
use crate::runtime::pool::Service;
use crate::sys::sync::Mutex;
use crate::types::stats::StoreStats;
use crate::writer::Writer;

/// The files of a store, open for writing. Its owner must close it.
pub(crate) struct Engine {
    pub(crate) writer: Arc<Writer>,
    readable: ReadableStore,
    replication: Arc<Replication>,
    /// `None` if `consume_queue_enable` is off.
    queues: Option<QueueServices>,
    delays: Option<Arc<ScheduleMessageService>>,
    pub(crate) cleaner: Arc<Cleaner>,
    /// `None` if `retention_enable` is off.
    retention: Option<Service>,
    transactions: Arc<Transactions>,
    /// Covers the look-up of rows of outboxes, and their appends.
    relaying: Mutex<()>,
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = self.writer.log.files().published();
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
        Log::open_with(path, options, environment, when_locked, start::start, |it| &it.writer.log)
    }

    /// Fails if the store cannot be read, or has no queues.
    fn queues(&self) -> Result<&QueueServices> {
        self.writer.log.check_readable()?;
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
        self.writer.log.recovery_report()
    }

    fn is_written_here(&self) -> bool {
        true
    }

    fn appends_wait(&self) -> bool {
        self.writer.log.appends_wait()
    }

    fn failure(&self) -> Option<Error> {
        self.writer.log.failure()
    }

    fn stats(&self) -> StoreStats {
        let mut stats = self.writer.log.stats();
        if let Some(delays) = &self.delays {
            let counts = delays.counts();
            stats.delayed_delivered = counts.delivered;
            stats.delayed_undeliverable = counts.undeliverable;
        }
        stats
    }

    fn metrics(&self) -> Metrics {
        self.writer.log.metrics()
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
