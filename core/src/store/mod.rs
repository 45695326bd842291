//! The public type [`Store`]. Each file of this directory documents a part of its methods, and
//! passes them to the [`Backend`].

mod appends;
mod argument_check;
mod backlog;
mod control;
mod delayed;
mod for_jobs;
mod groups;
mod handle;
mod handover;
mod kind;
mod listing;
mod log_alone;
mod message_check;
mod queue_appender;
mod replication;
mod results;
mod retention;
mod steering;
mod stored_bodies;
mod transactions;
mod waits;

use std::fmt;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::internals::{Caller, check_format, is_log_alone, plan_recovery};
use cairnlog_log::{Pending, RecoveryReport};

pub use handle::StoreHandle;
use kind::Kind;
pub use message_check::MessageCheck;
pub use queue_appender::QueueAppender;
pub use results::{PolledResult, ResultWait};

use crate::backend::Backend;
use crate::cluster::ClusterHandle;
use crate::engine::Engine;
use crate::opening::{EngineFiles, Environment};
use crate::options::{Preset, StoreOptions};
use crate::readable::{ReadableStore, StoreReader};
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Metrics;
use crate::runtime::paths;
use crate::shared::{self, Opener, SharedHandle};
use crate::sys::remove_socket;
use crate::types::offset::{PhysicalOffset, QueueOffset};
use crate::types::stats::StoreStats;
use crate::types::status::Status;

/// How long `close` waits for listeners to finish their messages.
const LISTENER_GRACE: Duration = Duration::from_secs(10);

/// A store: one directory, open for appending and reading.
///
/// Most programs need these calls:
///
/// - [`Store::open`] opens a store, or creates one; [`Store::close`] makes everything durable.
/// - [`Store::append`] appends a message, and waits until it is safe. [`Store::append_many`]
///   appends several, and waits once. [`Store::append_async`] returns a future. The other methods
///   that append are for RocketMQ's batches, for bindings, and for programs that wait later.
/// - [`Store::flush`] makes all messages so far durable.
/// - [`ReadableStore::scan`] reads all messages, [`ReadableStore::read`] those of a queue, and
///   [`ReadableStore::tail`] follows a queue.
/// - [`Store::consumer`] shares messages with other workers, which poll for them.
///   [`Store::push_consumer`] does the same, and calls a function for them.
///
/// Every method can be called from any thread. Call [`Store::close`] at the end. Dropping a store
/// closes it, too, but a failure then goes to the log messages only.
///
/// These errors are possible in all methods that return a [`Result`]:
///
/// - [`Status::StoreClosed`], [`Status::Forked`]: the store was closed, or it belongs to the parent
///   of this process.
/// - [`Status::Fenced`]: an earlier write or sync failed, and the method writes. Close the store
///   and open it again.
/// - [`Status::InvalidArgument`]: the store was opened with `consume_queue_enable` off, and the
///   method uses queues.
pub struct Store {
    kind: Kind,
}

impl Deref for Store {
    type Target = ReadableStore;

    fn deref(&self) -> &ReadableStore {
        match &self.kind {
            // Reading a message is too quick for a call through the backend.
            Kind::Exclusive(engine) => engine.readable(),
            Kind::Shared(_) | Kind::Cluster(_) => self.backend().readable(),
        }
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store({:?})", self.backend())
    }
}

impl Store {
    /// Opens the store in a directory, or creates one, and recovers its log.
    ///
    /// If a crash cut the last record short, `open` copies its bytes to `lost+found/` and zeroes
    /// them in the log. [`Store::recovery_report`] says what was found.
    ///
    /// A store that was once opened with [`Preset::Jobs`] has this preset in each later opening. It
    /// is then shared, unless it has a role or its file system does not allow that.
    ///
    /// With an address such as `rocketmq://nameserver:9876` in the place of the directory, the
    /// store is a cluster of RocketMQ 5. `docs/rocketmq.md` lists the calls that are weaker there,
    /// and those that fail with [`Status::Unsupported`].
    ///
    /// # Errors
    ///
    /// If there was no store before, a call that fails removes again what it created. If another
    /// process has locked the store meanwhile, its directories stay.
    ///
    /// - [`Status::InvalidArgument`]: an option is outside its limits, or the log ends in a file
    ///   that is in a read-only directory.
    /// - [`Status::BrokerUnavailable`]: no name server of the cluster answers.
    /// - [`Status::StoreNotFound`]: there is no store, and `create_if_missing` is off.
    /// - [`Status::Unsupported`]: the store has the format of a later version. Nothing is changed.
    /// - [`Status::StoreLocked`]: the store is already open, in this process or in another one. To
    ///   read it, use [`Store::open_reader`].
    /// - [`Status::Corruption`]: a record is damaged and good records follow it, or a file in
    ///   `config/` is damaged and has no good `.bak`. Nothing is cut off. To cut the log at the
    ///   damaged record, set `damage_policy`.
    /// - [`Status::ForeignFile`], [`Status::WrongFileSize`], [`Status::MissingFile`]: the store has
    ///   a file or directory that does not belong there, or a log file has a wrong size or is
    ///   missing. Nothing is changed.
    /// - [`Status::Io`], [`Status::DiskFull`], [`Status::PermissionDenied`],
    ///   [`Status::OutOfMemory`], [`Status::TooManyOpenFiles`], [`Status::ReadOnlyFileSystem`],
    ///   [`Status::FileTooLarge`]: a system call failed.
    pub fn open(path: impl AsRef<Path>, options: &StoreOptions) -> Result<Self> {
        let path = path.as_ref();
        if Self::is_cluster(path) {
            return Ok(Self { kind: Kind::Cluster(Arc::new(ClusterHandle::open(path, options)?)) });
        }
        check_format(path)?;
        if options.shared {
            return Self::open_shared(path, options, Environment::of_this_machine());
        }
        if options.preset_may_share() && shared::preset_in_effect(path, options) == Preset::Jobs {
            match SharedHandle::open(
                path,
                options,
                Opener::Program,
                Environment::of_this_machine(),
            )? {
                Ok(handle) => return Ok(Self { kind: Kind::Shared(Arc::new(handle)) }),
                Err(error) => tracing::warn!(%error, "only this process can have the store open"),
            }
        }
        Self::open_in(path, options, &Environment::of_this_machine())
    }

    /// Opens a store with the option `shared` wherever that is possible, and else without it. If no
    /// program has shared the store, the settings in `options` count only until it is closed.
    #[doc(hidden)]
    pub fn open_shared_if_possible(path: impl AsRef<Path>, options: &StoreOptions) -> Result<Self> {
        let path = path.as_ref();
        if Self::is_cluster(path) {
            return Self::open(path, options);
        }
        check_format(path)?;
        let asks_to_share = options.shared || options.preset == Preset::Jobs;
        let opener = if asks_to_share { Opener::Program } else { Opener::Command };
        match SharedHandle::open(path, options, opener, Environment::of_this_machine())? {
            Ok(handle) => Ok(Self { kind: Kind::Shared(Arc::new(handle)) }),
            Err(error) if options.shared => Err(error),
            Err(_) => {
                let options = shared::options_without_sharing(path, options)?;
                Self::open_in(path, &options, &Environment::of_this_machine())
            }
        }
    }

    /// Opens a shared store. Fails also where no store can be shared.
    pub(crate) fn open_shared(
        path: &Path,
        options: &StoreOptions,
        environment: Environment,
    ) -> Result<Self> {
        let handle = SharedHandle::open(path, options, Opener::Program, environment)??;
        Ok(Self { kind: Kind::Shared(Arc::new(handle)) })
    }

    /// Opens an exclusive store.
    pub(crate) fn open_in(
        path: &Path,
        options: &StoreOptions,
        environment: &Environment,
    ) -> Result<Self> {
        shared::open_exclusive(path, options, environment).map(Self::exclusive)
    }

    /// Opens an exclusive store with just these options. It neither inherits nor stores settings.
    #[doc(hidden)]
    pub fn open_as_given(path: impl AsRef<Path>, options: &StoreOptions) -> Result<Self> {
        Self::open_as_given_in(path.as_ref(), options, &Environment::of_this_machine())
    }

    pub(crate) fn open_as_given_in(
        path: &Path,
        options: &StoreOptions,
        environment: &Environment,
    ) -> Result<Self> {
        let when_locked = || {
            // A leader that was killed has left it.
            remove_socket(path);
            Ok(|| ())
        };
        Engine::open(path, options, environment, when_locked).map(Self::exclusive)
    }

    fn exclusive(engine: Engine) -> Self {
        Self { kind: Kind::Exclusive(Arc::new(engine)) }
    }

    #[inline]
    pub(crate) fn backend(&self) -> &dyn Backend {
        self.kind.backend()
    }

    /// The engine that does the work of this store in this process.
    #[cfg(test)]
    pub(crate) fn engine(&self) -> &Engine {
        match &self.kind {
            Kind::Exclusive(engine) => engine,
            Kind::Shared(handle) => handle.of_this_process().wait_until_leading(),
            Kind::Cluster(_) => unreachable!("a cluster has no engine"),
        }
    }

    /// This process of a shared store does not begin to lead while the caller has the result.
    #[cfg(test)]
    pub(crate) fn hold_back_election(&self) -> Option<impl Sized> {
        let Kind::Shared(handle) = &self.kind else { return None };
        Some(handle.of_this_process().hold_back_election())
    }

    /// These options, with the settings that they would inherit in a shared store.
    #[doc(hidden)]
    pub fn options_in_effect(
        path: impl AsRef<Path>,
        options: &StoreOptions,
    ) -> Result<StoreOptions> {
        let path = path.as_ref();
        if Self::is_cluster(path) {
            return ClusterHandle::options_in_effect(path, options);
        }
        check_format(path)?;
        shared::options_in_effect(path, options)
    }

    /// Whether a store is a log without queues by the choice of its program.
    #[doc(hidden)]
    pub fn is_log_alone(path: impl AsRef<Path>) -> Result<bool> {
        is_log_alone(path.as_ref())
    }

    /// Whether a path is the address of a cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn is_cluster(path: impl AsRef<Path>) -> bool {
        paths::is_cluster(path.as_ref())
    }

    /// Whether processes have a store open with the option `shared`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_shared(path: impl AsRef<Path>) -> bool {
        shared::is_shared(path.as_ref())
    }

    /// Whether this store was opened as a shared one, by its option or by its preset, or is a
    /// cluster. A forked child can use such a store.
    #[doc(hidden)]
    #[must_use]
    pub fn was_opened_shared(&self) -> bool {
        !matches!(self.kind, Kind::Exclusive(_))
    }

    /// Whether this process writes to the files. In a shared store this can be another one.
    #[doc(hidden)]
    #[must_use]
    pub fn is_written_here(&self) -> bool {
        self.backend().is_written_here()
    }

    /// Whether an append waits for a sync, for slaves or for another process.
    #[doc(hidden)]
    #[must_use]
    pub fn appends_wait(&self) -> bool {
        self.backend().appends_wait()
    }

    /// The failure after which the store refuses writes with
    /// [`Status::Fenced`], until it is opened again. A shared store opens
    /// itself again, so it has one only for a moment.
    #[must_use]
    pub fn failure(&self) -> Option<Error> {
        self.last_opened().failure()
    }

    /// `None` for a directory.
    pub(crate) fn cluster(&self) -> Option<&Arc<ClusterHandle>> {
        match &self.kind {
            Kind::Cluster(handle) => Some(handle),
            Kind::Exclusive(_) | Kind::Shared(_) => None,
        }
    }

    /// The files as they were last opened. A forked child does not open a shared store for this.
    fn last_opened(&self) -> &dyn Backend {
        match &self.kind {
            Kind::Exclusive(engine) => &**engine,
            Kind::Shared(handle) => handle.last_opened(),
            Kind::Cluster(handle) => handle.last_opened(),
        }
    }

    /// See [`ReadableStore::path`].
    #[must_use]
    pub fn path(&self) -> &Path {
        self.last_opened().readable().path()
    }

    /// See [`ReadableStore::is_closed`].
    #[must_use]
    pub fn is_closed(&self) -> bool {
        match &self.kind {
            Kind::Shared(handle) => handle.is_closed(),
            Kind::Exclusive(_) | Kind::Cluster(_) => self.last_opened().readable().is_closed(),
        }
    }

    /// Checks the block index of an exclusive store, and writes all that it lacks.
    #[doc(hidden)]
    pub fn complete_block_index(&self) -> Result<()> {
        let Kind::Exclusive(engine) = &self.kind else {
            let what = "only an exclusive store builds its block index on request";
            return Err(Error::new(Status::Unsupported, what));
        };
        engine.writer.log.complete_block_index()
    }

    /// Closes a shared store that has no consumer and no checker, until the next call of this
    /// process or a child. No other thread may use it meanwhile.
    #[doc(hidden)]
    pub fn suspend(&self) -> Result<()> {
        match &self.kind {
            Kind::Shared(handle) => handle.suspend(),
            Kind::Exclusive(_) | Kind::Cluster(_) => Ok(()),
        }
    }

    /// Opens the store in a directory for reading only, also while another process writes to it.
    ///
    /// These options matter: the directories of the log, `message_index_enable`,
    /// `max_open_queue_files`, `check_crc_on_read`, `strict_tail` and `sigbus_guard_enable`.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: an option is outside its limits.
    /// - [`Status::StoreNotFound`]: there is no store.
    /// - [`Status::Unsupported`]: the store has the format of a later version.
    /// - [`Status::MissingFile`]: the log that this store had, or a part of it, is not there.
    /// - [`Status::ForeignFile`], [`Status::WrongFileSize`]: the store has a file or directory that
    ///   does not belong there, or a log file has a wrong size.
    /// - [`Status::Io`], [`Status::PermissionDenied`], [`Status::OutOfMemory`],
    ///   [`Status::TooManyOpenFiles`]: a file cannot be read or mapped.
    pub fn open_reader(path: impl AsRef<Path>, options: &StoreOptions) -> Result<StoreReader> {
        StoreReader::open(path.as_ref(), options)
    }

    /// Reports what [`Store::open`] would find and do. Takes no lock and changes nothing.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: an option is outside its limits.
    /// - [`Status::StoreNotFound`]: there is no store.
    /// - [`Status::Corruption`]: a record is damaged and good records follow it, and
    ///   `damage_policy` does not allow to cut the log there.
    /// - [`Status::ForeignFile`], [`Status::WrongFileSize`], [`Status::MissingFile`]: the store has
    ///   a file or directory that does not belong there, or a log file has a wrong size or is
    ///   missing.
    /// - [`Status::Io`], [`Status::PermissionDenied`], [`Status::OutOfMemory`],
    ///   [`Status::TooManyOpenFiles`]: a file cannot be read or mapped.
    pub fn plan_recovery(path: impl AsRef<Path>, options: &StoreOptions) -> Result<RecoveryReport> {
        plan_recovery::<EngineFiles>(path.as_ref(), options)
    }

    /// The findings and actions of recovery in [`Store::open`].
    #[must_use]
    pub fn recovery_report(&self) -> &RecoveryReport {
        self.backend().recovery_report()
    }

    /// Syncs everything that was appended before the call, and waits until it is durable. There is
    /// no time limit.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::DiskFull`]: the write or sync failed. The store is now fenced.
    pub fn flush(&self) -> Result<()> {
        self.begin_flush_and_wait()?.wait()
    }

    /// Like [`Store::begin_flush`], for a caller that waits at once and without a limit. The sync
    /// may run on its thread.
    #[doc(hidden)]
    pub fn begin_flush_and_wait(&self) -> Result<Pending> {
        self.backend().begin_flush(Caller::WaitsHere)
    }

    /// Starts a sync of everything that was appended before the call. To wait for it, use the
    /// returned [`Pending`].
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn begin_flush(&self) -> Result<Pending> {
        self.backend().begin_flush(Caller::WaitsLater)
    }

    /// Waits until the log is durable up to `end`, a physical offset. Starts a sync if one is
    /// needed. In a store with the role `sync_master`, also waits until enough slaves have it.
    ///
    /// With a `timeout` of [`Duration::MAX`], this thread may run the sync itself, which is faster.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the offset is after the end of the log.
    /// - [`Status::WaitTimeout`]: the time ran out.
    /// - [`Status::Io`], [`Status::DiskFull`]: the write or sync failed. The store is now fenced.
    pub fn wait_durable(&self, end: PhysicalOffset, timeout: Duration) -> Result<()> {
        self.backend().wait_durable(end, timeout)
    }

    /// The physical offset after the last byte that can be read and survives a crash of the
    /// process.
    #[must_use]
    pub fn committed_offset(&self) -> PhysicalOffset {
        self.backend().positions().end
    }

    /// The physical offset after the last byte that survives a power failure.
    #[must_use]
    pub fn durable_offset(&self) -> PhysicalOffset {
        self.backend().positions().durable
    }

    /// The queue offset that the next message of a queue gets. 0 for a queue without messages.
    #[must_use]
    pub fn next_queue_offset(&self, topic: &str, queue_id: i32) -> QueueOffset {
        self.backend().next_queue_offset(topic, queue_id)
    }

    /// The counters of the store since it was opened. In a shared store they count for all
    /// processes, and begin again after a failover.
    #[must_use]
    pub fn stats(&self) -> StoreStats {
        self.backend().stats()
    }

    /// The metrics of the store since it was opened: how long appends and syncs take, how many
    /// messages share a sync, and how late messages get to queues and consumers.
    ///
    /// Other processes can read the same with [`StoreReader::metrics`] and `cairnlog stats`.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        self.with_metrics_of_scans(self.backend().metrics())
    }

    /// Closes the store: refuses further appends, syncs what was appended, and releases the lock. A
    /// second call returns the result of the first.
    ///
    /// First, consumers get no more messages, and listeners have up to 10 seconds to finish theirs.
    /// Then retention deletes the log files that are due, if it runs in this process.
    ///
    /// Calls that can fail then fail with [`Status::StoreClosed`]. A
    /// [`MessageView`](crate::MessageView) that you hold stays valid.
    ///
    /// # Errors
    ///
    /// The store is closed also after an error, except [`Status::Forked`]. The next [`Store::open`]
    /// recovers it.
    ///
    /// - [`Status::Fenced`], [`Status::Io`], [`Status::DiskFull`]: not everything could be written
    ///   and synced.
    /// - [`Status::DispatchBlocked`]: the log is durable, but a queue or the key index could not be
    ///   written.
    /// - [`Status::WaitTimeout`]: the leader of a shared store is stopped, so nothing was synced.
    /// - [`Status::Forked`]: only the process that opened an exclusive store can close it.
    pub fn close(&self) -> Result<()> {
        self.close_within(LISTENER_GRACE)
    }

    /// The first step of [`Store::close`]: consumers get no more messages, and listeners have up to
    /// 10 seconds to finish theirs. They can use the store until then.
    #[doc(hidden)]
    pub fn finish_listeners(&self) {
        self.last_opened().finish_listeners(LISTENER_GRACE);
    }

    /// Like [`Store::finish_listeners`], for a caller that waits for the listeners itself.
    #[doc(hidden)]
    pub fn stop_listeners(&self) {
        self.last_opened().finish_listeners(Duration::ZERO);
    }

    /// Like [`Store::close`], for a caller that has waited for the listeners itself.
    #[doc(hidden)]
    pub fn close_without_waiting(&self) -> Result<()> {
        self.close_within(Duration::ZERO)
    }

    /// `grace` is the time that running listeners get.
    fn close_within(&self, grace: Duration) -> Result<()> {
        match self.cluster() {
            Some(cluster) => cluster.close(grace),
            None => self.last_opened().close(grace),
        }
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        match &self.kind {
            // The threads are in the parent process, so this process cannot stop them. Leak the
            // store instead of dropping it.
            Kind::Exclusive(engine) if engine.writer.log.is_of_parent() => {
                return std::mem::forget(Arc::clone(engine));
            }
            Kind::Exclusive(_) | Kind::Shared(_) | Kind::Cluster(_) => {}
        }
        // If the program called `close`, it already has this error.
        let was_closed = self.is_closed();
        if let Err(error) = self.close()
            && !was_closed
        {
            tracing::error!(%error, path = %self.path().display(), "closing failed");
        }
    }
}
