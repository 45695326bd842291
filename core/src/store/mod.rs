//! The store. It owns the log, the queues and all services. Each file of this directory has a part
//! of its methods.

mod appends;
mod delayed;
mod groups;
#[cfg(test)]
#[path = "../tests/hooks.rs"]
mod hooks;
mod own_methods;
mod queue_appender;
mod recurring;
mod replication;
mod retention;
mod shared;
mod start;
mod transactions;
mod waits;

use std::fmt;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;

pub use queue_appender::QueueAppender;
use shared::Shared;
use shared::calls::Calls;
use shared::office::Election;
use shared::visitors::ClientMembers;

use crate::delivery::delay::{Delays, ScheduleMessageService};
use crate::delivery::group::{Groups, Popped, PoppedSource};
use crate::delivery::transaction::Transactions;
use crate::files::clock::{Clock, SystemClock};
use crate::files::lock::{AbortMarker, StoreLock, is_locked};
use crate::indexes::consume_queue::without_queues;
use crate::log::checkpoint::{CheckpointFile, UNTRUSTED_CACHE};
use crate::log::commit_log::next_offsets;
use crate::log::commit_log::recover::RecoveryReport;
use crate::log::flush::store_closed;
use crate::log::writer::{Caller, Pending, Writer};
use crate::opening::{self, Dispatching, Environment, QueueServices};
use crate::options::StoreOptions;
use crate::readable::{ReadableStore, StoreReader};
use crate::replication::Replication;
use crate::retention::Cleaner;
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Metrics;
use crate::runtime::service::ServiceThread;
use crate::sharing::Positions;
use crate::sys::{forked_while_open, has_socket, remove_socket};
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
///   appends several, and waits once. [`Store::append_async`] returns a future.
/// - [`Store::scan`] reads all messages, [`Store::read`] those of a queue, and [`Store::tail`]
///   follows a queue.
/// - [`Store::consumer`] shares messages with other workers, which ask for them.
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
    access: Access,
}

/// Who writes to an open store.
enum Access {
    /// Only this process, for as long as it has the store open.
    Own { readable: ReadableStore, inner: Arc<Inner> },
    /// One of several processes at a time, which may be this one.
    Shared(Arc<Shared>),
}

/// The state of an open store. [`Store`] and handles such as [`QueueAppender`] share it.
pub(crate) struct Inner {
    path: PathBuf,
    report: RecoveryReport,
    writer: Arc<Writer>,
    replication: Arc<Replication>,
    /// `None` if `consume_queue_enable` is off.
    queues: Option<QueueServices>,
    delays: Option<Arc<Delays>>,
    /// `None` if `consume_queue_enable` is on. Then [`Dispatching`] updates the checkpoint.
    checkpoint_thread: Option<ServiceThread>,
    cleaner: Arc<Cleaner>,
    /// `None` if `retention_enable` is off.
    retention_thread: Option<ServiceThread>,
    transactions: Arc<Transactions>,
    checkpoint: Arc<CheckpointFile>,
    /// The consumers of other processes. Empty unless the store is shared.
    visitors: ClientMembers,
    /// `close` locks this until it is done. So a second call waits for the outcome of the first.
    ending: Mutex<Ending>,
}

/// The parts that only `close` uses, and its outcome.
struct Ending {
    lock: Option<StoreLock>,
    abort: AbortMarker,
    /// Whether the `abort` file stays after a clean shutdown. `Opening` says when.
    keep_abort: bool,
    outcome: Option<Result<()>>,
}

impl Deref for Store {
    type Target = ReadableStore;

    fn deref(&self) -> &ReadableStore {
        match &self.access {
            Access::Own { readable, .. } => readable,
            Access::Shared(shared) => shared.of_this_process().readable(),
        }
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.access {
            Access::Own { inner, .. } => {
                let end = inner.writer.log.queue().published();
                write!(f, "Store({}, {end})", inner.path.display())
            }
            Access::Shared(shared) => write!(f, "Store({shared:?})"),
        }
    }
}

impl Store {
    /// Opens the store in a directory, or creates one, and recovers its log.
    ///
    /// If a crash cut the last record short, `open` copies its bytes to `lost+found/` and zeroes
    /// them in the log. [`Store::recovery_report`] says what was found.
    ///
    /// # Errors
    ///
    /// If there was no store before, a call that fails removes again what it created. If another
    /// process has locked the store meanwhile, its directories stay.
    ///
    /// - [`Status::InvalidArgument`]: an option is outside its limits, or the log ends in a file
    ///   that is in a read-only directory.
    /// - [`Status::StoreNotFound`]: there is no store, and `create_if_missing` is off.
    /// - [`Status::StoreLocked`]: the store is already open, in this process or in another one. To
    ///   read it, use [`Store::open_reader`].
    /// - [`Status::Forked`]: this process was forked while its parent had a store open. It cannot
    ///   open one.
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
        if options.shared {
            return Self::open_shared(path.as_ref(), options, Arc::new(SystemClock));
        }
        Self::open_in(path.as_ref(), options, &Environment::of_this_machine())
    }

    /// The store, if this process is the one that writes to it now.
    fn here(&self) -> std::result::Result<&Inner, &Shared> {
        match &self.access {
            Access::Own { inner, .. } => Ok(inner),
            Access::Shared(shared) => {
                let shared = &**shared.of_this_process();
                let store = shared.office.here().ok_or(shared)?;
                store.own().map(|inner| &**inner).map_err(|_| shared)
            }
        }
    }

    /// The store as one of several processes has it open. `None` in a store that only this process
    /// has open.
    fn shared(&self) -> Option<&Arc<Shared>> {
        match &self.access {
            Access::Own { .. } => None,
            Access::Shared(shared) => Some(shared.of_this_process()),
        }
    }

    /// The way to the writer of a shared store.
    fn office(&self) -> Option<&Election> {
        let shared = self.shared()?;
        // Otherwise a program could miss what it has acknowledged a moment ago.
        shared.crew.tell_done();
        Some(&shared.office)
    }

    /// Whether processes have a store open with the option `shared`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_shared(path: impl AsRef<Path>) -> bool {
        has_socket(path.as_ref()) && is_locked(path.as_ref())
    }

    /// Whether this process writes to the files. In a shared store this can be another one.
    #[doc(hidden)]
    #[must_use]
    pub fn is_written_here(&self) -> bool {
        self.here().is_ok()
    }

    /// The store, for what only one process at a time can do.
    fn own(&self) -> Result<&Arc<Inner>> {
        match &self.access {
            Access::Own { inner, .. } => Ok(inner),
            Access::Shared(_) => {
                let what = "a store that was opened with `shared` does not have this";
                Err(Error::new(Status::InvalidArgument, what))
            }
        }
    }

    pub(crate) fn open_shared(
        path: &Path,
        options: &StoreOptions,
        clock: Arc<dyn Clock>,
    ) -> Result<Self> {
        Ok(Self { access: Access::Shared(Arc::new(Shared::open(path, options, clock)?)) })
    }

    pub(crate) fn open_in(
        path: &Path,
        options: &StoreOptions,
        environment: &Environment,
    ) -> Result<Self> {
        if forked_while_open() {
            let what =
                "this process was forked while its parent had a store open, so it cannot open one";
            return Err(Error::new(Status::Forked, what).at_path(path));
        }
        Self::open_when_locked(path, options, environment, || {
            // It would say that the store is shared.
            remove_socket(path);
            Ok(|| ())
        })
    }

    /// Opens the store as its only writer. Calls `when_locked` as soon as it has the lock, and the
    /// function that this returns if opening fails later.
    fn open_when_locked<U: FnOnce()>(
        path: &Path,
        options: &StoreOptions,
        environment: &Environment,
        when_locked: impl FnOnce() -> Result<U>,
    ) -> Result<Self> {
        let (store, lock) = opening::open(path, options, environment, when_locked, start::start)?;
        let inner = store.own()?;
        let fence = Arc::downgrade(&inner.writer.fence);
        lock.on_lost(move |cause| {
            if let Some(fence) = fence.upgrade() {
                fence.close(&Error::io("the store has lost its files", cause));
            }
        });
        inner.ending.lock().lock = Some(lock);
        Ok(store)
    }

    /// Opens the store in a directory for reading only, also while another process writes to it.
    ///
    /// These options matter: the directories of the log, `message_index_enable`,
    /// `max_open_queue_files`, `check_crc_on_read` and `sigbus_guard_enable`.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: an option is outside its limits.
    /// - [`Status::StoreNotFound`]: there is no store.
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
        opening::plan(path.as_ref(), options)
    }

    /// What [`Store::open`] found and did.
    #[must_use]
    pub fn recovery_report(&self) -> &RecoveryReport {
        match &self.access {
            Access::Own { inner, .. } => &inner.report,
            Access::Shared(shared) => &shared.report,
        }
    }

    /// Syncs everything that was appended before the call, and waits until it is durable. There is
    /// no time limit.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`], [`Status::DiskFull`]: the write or sync failed. The store is now fenced.
    pub fn flush(&self) -> Result<()> {
        match self.here() {
            Ok(here) => here.writer.pending_flush(Caller::WaitsHere)?.wait(),
            Err(shared) => shared.office.flush_now().map(|_| ()),
        }
    }

    /// Starts a sync of everything that was appended before the call. To wait for it, use the
    /// returned [`Pending`].
    ///
    /// # Errors
    ///
    /// Only those of every method of [`Store`].
    pub fn begin_flush(&self) -> Result<Pending> {
        match self.here() {
            Ok(here) => here.writer.pending_flush(Caller::WaitsLater),
            Err(shared) => shared.syncs.pending(shared.office.positions()?.end.get(), None),
        }
    }

    /// Waits until the log is durable up to `end`, a physical offset. Starts a sync if one is
    /// needed. In a store with the role `sync_master`, also waits until enough slaves have it.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the offset is after the end of the log.
    /// - [`Status::WaitTimeout`]: the time ran out.
    /// - [`Status::Io`], [`Status::DiskFull`]: the write or sync failed. The store is now fenced.
    pub fn wait_durable(&self, end: PhysicalOffset, timeout: Duration) -> Result<()> {
        self.wait_durable_async(end)?.wait_for(timeout).unwrap_or_else(|| {
            let what = "the time ran out before the log was durable";
            Err(Error::new(Status::WaitTimeout, what).at_offset(end.get()))
        })
    }

    /// The physical offset after the last byte that can be read and survives a crash of the
    /// process.
    #[must_use]
    pub fn committed_offset(&self) -> PhysicalOffset {
        self.positions().end
    }

    /// The physical offset after the last byte that survives a power cut.
    #[must_use]
    pub fn durable_offset(&self) -> PhysicalOffset {
        self.positions().durable
    }

    fn positions(&self) -> Positions {
        match self.here() {
            Ok(here) => here.positions(),
            Err(shared) => shared.office.positions().unwrap_or_else(|_| {
                // Without an answer, nothing is known to be durable or dispatched.
                let none = PhysicalOffset::new(0);
                Positions { end: shared.reader.max_offset(), durable: none, dispatched: none }
            }),
        }
    }

    /// The queue offset that the next message of a queue gets. 0 for a queue without messages.
    #[must_use]
    pub fn next_queue_offset(&self, topic: &str, queue_id: i32) -> QueueOffset {
        match self.here() {
            Ok(here) => {
                let queue = here.writer.topics.find(topic, queue_id);
                QueueOffset::new(queue.map_or(0, |queue| queue.next_offset()))
            }
            Err(shared) => shared.office.next_offset_now(topic, queue_id).unwrap_or_default(),
        }
    }

    /// The counters of the store since it was opened.
    #[must_use]
    pub fn stats(&self) -> StoreStats {
        let Ok(here) = self.here() else { return StoreStats::default() };
        let syncs = here.writer.log.queue().syncs();
        let refused = here.writer.metrics.refused_count();
        let mut stats = here.writer.counters.read(refused, syncs, here.writer.topics.stats());
        if let Some(delays) = here.delays.as_ref().and_then(|delays| delays.made()) {
            let counts = delays.counts();
            stats.delayed_delivered = counts.delivered;
            stats.delayed_undeliverable = counts.undeliverable;
        }
        stats
    }

    /// What the store has measured since it was opened: how long appends and syncs take, how many
    /// messages share a sync, and how late messages get to queues and consumers.
    ///
    /// Other processes can read the same with [`StoreReader::metrics`] and `cairnlog stats`.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        match self.here() {
            Ok(here) => here.writer.metrics.read(),
            Err(shared) => shared.reader.metrics().ok().flatten().unwrap_or_default(),
        }
    }

    /// Closes the store: refuses further appends, syncs what was appended, and releases the lock. A
    /// second call returns the result of the first.
    ///
    /// First, consumers get no more messages, and listeners have up to 10 seconds to finish theirs.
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
    /// - [`Status::Forked`]: only the process that opened the store can close it.
    pub fn close(&self) -> Result<()> {
        self.close_within(LISTENER_GRACE)
    }

    fn close_within(&self, grace: Duration) -> Result<()> {
        match &self.access {
            Access::Own { inner, .. } => inner.close(grace),
            Access::Shared(shared) => shared.of_this_process().close(grace),
        }
    }

    /// The first step of [`Store::close`]: consumers get no more messages, and listeners have up to
    /// 10 seconds to finish theirs. They can use the store until then.
    #[doc(hidden)]
    pub fn finish_listeners(&self) {
        if let Ok(here) = self.here()
            && let Some(groups) = here.stop_listeners()
        {
            groups.finish(LISTENER_GRACE);
        }
    }

    /// Like [`Store::finish_listeners`], for a caller that waits for the listeners itself.
    #[doc(hidden)]
    pub fn stop_listeners(&self) {
        if let Ok(here) = self.here() {
            here.stop_listeners();
        }
    }

    /// Like [`Store::close`], for a caller that has waited for the listeners itself.
    #[doc(hidden)]
    pub fn close_without_waiting(&self) -> Result<()> {
        self.close_within(Duration::ZERO)
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        if let Access::Own { inner, .. } = &self.access
            && inner.writer.fork.is_child()
        {
            // The threads are in the parent process, so this process cannot stop them. Leak the
            // store instead of dropping it.
            std::mem::forget(Arc::clone(inner));
            return;
        }
        if let Access::Shared(shared) = &self.access
            && shared.is_of_parent()
        {
            std::mem::forget(Arc::clone(shared));
            if !shared.is_open_here() {
                return;
            }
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

impl Inner {
    /// Fails if the store cannot be read, or has no queues.
    fn queues(&self) -> Result<&QueueServices> {
        self.writer.check_readable()?;
        self.queues.as_ref().ok_or_else(without_queues)
    }

    fn dispatching(&self) -> Result<&Dispatching> {
        Ok(&self.queues()?.dispatching)
    }

    /// Shuts everything down in this order:
    ///
    /// 1. Listeners finish their messages, for at most `grace`. They can use the store until then.
    /// 2. Everything that appends ends: the store's own services, the copying from a master, then
    ///    the calls of the program. After that the log does not grow, so one more sync covers all
    ///    of it.
    /// 3. Retention ends, so that no file disappears under the next steps.
    /// 4. The log is committed and synced, and all appends get their results.
    /// 5. The rest of the log is dispatched, and queues and index are synced.
    /// 6. The positions of transactions and groups are saved. They are positions in the queues.
    /// 7. The checkpoint notes that log and queues are complete, and `abort` is removed. If a step
    ///    before this fails, `abort` stays, and the next open finds out what is missing.
    /// 8. Slaves get the rest of the log, for at most 3 seconds.
    /// 9. It is saved which delayed messages were delivered. This comes last, because the store is
    ///    complete without it. If it fails, the next open only delivers some of them again.
    /// 10. The threads that still run after a failure stop. Then waiting readers give up, files are
    ///     unmapped, and another process can open the store.
    fn close(&self, grace: Duration) -> Result<()> {
        if self.writer.fork.is_child() {
            return self.writer.check_readable();
        }
        if let Some(groups) = self.stop_listeners() {
            groups.finish(grace);
        }
        let mut ending = self.ending.lock();
        if let Some(outcome) = &ending.outcome {
            return outcome.clone();
        }
        self.writer.closed.store(true, Ordering::Release);
        let delays = self.delays.as_ref().and_then(|delays| delays.made());
        if let Some(delays) = delays {
            delays.shutdown();
        }
        self.transactions.checking.program.shutdown();
        self.replication.stop_showing();
        self.replication.stop_copying();
        self.writer.log.close();
        self.cleaner.close();
        if let Some(thread) = &self.retention_thread {
            thread.stop_and_join();
        }
        self.checkpoint.note_clock(self.writer.jumps.close());
        let saved = self.save(&ending);
        self.replication.stop_sending();
        self.writer.acknowledged.copies.close(&store_closed());
        let outcome = saved.and_then(|()| delays.map_or(Ok(()), |delays| delays.store_all()));
        if let Some(queues) = &self.queues {
            queues.stop();
        }
        if let Some(thread) = &self.checkpoint_thread {
            thread.stop_and_join();
        }
        if let Err(error) = &outcome {
            self.mark_cache_untrusted(error);
        }
        self.writer.log.queue().committed().close();
        if let Some(queues) = &self.queues {
            queues.close();
        }
        self.writer.log.queue().clear();
        self.writer.metrics.leave_file();
        ending.lock.take();
        self.writer.fork.end();
        ending.outcome = Some(outcome.clone());
        let end = self.writer.log.queue().published();
        tracing::info!(path = %self.path.display(), end, ok = outcome.is_ok(), "store closed");
        outcome
    }

    /// Starts to deliver delayed messages, if it is loaded which ones were delivered before.
    fn deliver_delayed(&self) {
        let delays = self.delays.as_ref().and_then(|delays| delays.made());
        if let (Some(queues), Some(delays)) = (&self.queues, delays) {
            let taken = self.take_back_popped(queues.config.groups(), delays);
            if let Err(error) = taken {
                tracing::error!(%error, "messages of POP consumers wait for the next opening");
            }
            queues.dispatching.dispatcher.set_schedule(delays);
            delays.start();
        }
    }

    /// Lets groups consume again what their POP consumers had in hand when a broker stopped.
    fn take_back_popped(&self, groups: &Groups, delays: &ScheduleMessageService) -> Result<()> {
        let source = PoppedSource {
            log: self.writer.log.queue(),
            queues: &delays.parts.queues,
            topics: groups.topics(),
            offsets: &groups.offsets,
        };
        let popped = Popped::find(source, |topic| delays.timed_for(topic))?;
        popped.give_back(source, &self.writer, groups)
    }

    /// Ends the polls of consumers. Returns the groups if the store has any and is open.
    fn stop_listeners(&self) -> Option<&Groups> {
        let queues = self.queues.as_ref().filter(|_| !self.writer.is_closed())?;
        let groups = queues.config.groups();
        groups.stop(|| queues.dispatching.dispatcher.interrupt());
        Some(groups)
    }

    /// Tells the next recovery to treat this shutdown like a power cut. After a failed sync, the
    /// page cache can have bytes that are not on the disk, so recovery must not trust it.
    fn mark_cache_untrusted(&self, cause: &Error) {
        let noted = self.checkpoint.update(|_, notes| notes.boot_id = UNTRUSTED_CACHE);
        if let Err(error) = noted {
            tracing::error!(%error, %cause, "closing failed, and the checkpoint cannot say so");
        }
    }

    /// Does steps 4 to 7 of [`Inner::close`].
    fn save(&self, ending: &Ending) -> Result<()> {
        let log = self.writer.log.queue();
        self.writer.flush.shutdown();
        let allocation = self.writer.log.shutdown_allocation();
        if let Some(cause) = self.writer.fence.cause() {
            return Err(cause.clone());
        }
        let (durable, published) = (log.durable().get(), log.published());
        if durable != published {
            let what = "the log is not durable after its last flush";
            return Err(Error::new(Status::Internal, what).expected(published, durable));
        }
        allocation?;
        if let Some(QueueServices { dispatching, config, .. }) = &self.queues {
            dispatching.shutdown(published)?;
            self.transactions.note(log, dispatching.queues(), config.groups())?;
            config.shutdown()?;
        }
        let newest = self.writer.log.last_timestamp_ms();
        self.checkpoint.note_first(log.min_offset());
        self.checkpoint.update(|fields, notes| {
            fields.physic_msg_timestamp_ms = fields.physic_msg_timestamp_ms.max(newest);
            if self.queues.is_some() {
                fields.logics_msg_timestamp_ms = fields.physic_msg_timestamp_ms;
                debug_assert_eq!(notes.dispatched_offset, durable, "the queues are not complete");
            }
            notes.durable_offset = durable;
        })?;
        if self.queues.is_none() {
            self.note_next_offsets(newest);
        }
        match ending.keep_abort {
            true => Ok(()),
            false => ending.abort.clear(log.disk()),
        }
    }

    /// Saves the next queue offsets. Without them, the next open must read the whole log.
    fn note_next_offsets(&self, newest_ms: i64) {
        let log = self.writer.log.queue();
        let noted =
            next_offsets::write(log.disk(), &self.path, log, &self.writer.topics, newest_ms);
        if let Err(error) = noted {
            tracing::warn!(%error, "the next opening will read the whole log");
        }
    }
}
