//! The [`Backend`] of a shared store. Each file has one area of it.

mod appending;
mod consuming;
mod controlling;
mod listing;
mod maintaining;
mod relaying;
mod results;
mod scheduling;
mod steering;
mod transacting;
mod waiting;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use cairnlog_log::RecoveryReport;
use cairnlog_log::internals::store_closed;

use super::client::attachment::Attachment;
use super::client::checker::ClientChecker;
use super::client::consumers::ClientConsumers;
use super::client::ending_watcher::EndingWatcher;
use super::client::keepalive::Keepalive;
use super::client::log_view::LogView;
use super::client::sync_forwarder::SyncForwarder;
use super::election::{Asking, Election};
use super::leader::calls::Calls;
use super::settings::{self, OwnOptions};
use super::temporary::Command;
use super::transport::{CHECK_EVERY, Limit};
use crate::backend::Backend;
use crate::collections::OrderedSet;
use crate::files::lock::{LockOwner, lock_owner, mark_sharing};
use crate::opening::{Environment, fit_to_log_alone};
use crate::options::{Role, StoreOptions};
use crate::readable::{ReadableStore, StoreReader};
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::metrics::{self, Metrics};
use crate::runtime::service::ServiceThread;
use crate::sys::sync::{Mutex, RecursiveRwLock};
use crate::sys::{FileLock, HeldDirectory, has_socket, network_file_system};
use crate::types::stats::StoreStats;
use crate::types::status::Status;

/// How long `close` waits for the appends of other threads.
const APPENDS_TIMEOUT: Duration = Duration::from_secs(10);

/// An open store, or the reason why no store can be shared there.
pub(crate) type Sharing<T> = Result<T>;

/// Whether processes have a store open with the option `shared`.
pub(crate) fn is_shared(path: &Path) -> bool {
    match lock_owner(path) {
        Ok(LockOwner::Leader) => true,
        Ok(LockOwner::Other) => has_socket(path),
        Ok(LockOwner::Nobody) | Err(_) => false,
    }
}

/// A shared store, as one of its processes has it open. Its owner must close it.
pub(crate) struct Shared {
    own: Weak<Self>,
    pub(super) view: Arc<LogView>,
    attachment: Arc<Attachment>,
    consumers: Arc<ClientConsumers>,
    syncs: SyncForwarder,
    endings: EndingWatcher,
    checker: Arc<ClientChecker>,
    keepalive: ServiceThread,
    /// What opening found, if this process has recovered the store.
    report: RecoveryReport,
    /// Whether the program's calls are refused.
    closed: AtomicBool,
    closed_as_leader: AtomicBool,
    /// Whether it was closed only until the program's next call.
    pub(super) is_suspended: AtomicBool,
    /// Shared by the appends that are on their way to the leader.
    appending: RecursiveRwLock<()>,
    /// The last transactions that this process has ended, by their half messages.
    ended: Mutex<transacting::Ended>,
    /// The topics of which the leader has said that they have priorities.
    with_priorities: Mutex<OrderedSet<String>>,
    /// The counters when they were last asked for.
    stats: Mutex<StoreStats>,
    /// `close` locks this until it is done. So a second call waits for the outcome of the first.
    ending: Mutex<Ending>,
}

struct Ending {
    /// Keeps exclusive openings out.
    mark: Option<FileLock>,
    outcome: Option<Result<()>>,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.election().fmt(f)
    }
}

impl Shared {
    pub(super) fn open(
        directory: HeldDirectory,
        own: OwnOptions,
        environment: Environment,
    ) -> Result<Sharing<Arc<Self>>> {
        if own.given.role != Role::None {
            let what = "a store that processes share has no role in replication";
            return Ok(Err(Error::new(Status::InvalidArgument, what)
                .advise("open it without the option shared, or copy it with `cairnlog backup`")));
        }
        if let Some(name) = network_file_system(directory.name()) {
            let what = format!("processes cannot share a store on a network file system ({name})");
            return Ok(Err(Error::new(Status::InvalidArgument, what)
                .at_path(directory.name())
                .advise("use a local disk, or open it without the option shared")));
        }
        let election = Arc::new(Election::new(directory, own, environment));
        let attachment = Arc::default();
        match Self::enter(&election, &attachment) {
            Ok(shared) => Ok(Ok(shared)),
            Err(error) => {
                election.session.close();
                // The first error is the one to report.
                let _ = election.resign();
                match error.status() {
                    Status::WaitTimeout => Err(error.with_status(Status::StoreLocked)),
                    _ if election.lacks_socket.load(Ordering::Relaxed) => Ok(Err(error)),
                    _ => Err(error),
                }
            }
        }
    }

    /// Joins the processes of the store, or becomes the first one.
    fn enter(election: &Arc<Election>, attachment: &Arc<Attachment>) -> Result<Arc<Self>> {
        let directory = election.directory();
        let named = election.own.to_store();
        let path = || directory.path().or_fail("cannot find", directory.name());
        // Without a time limit, a leader that recovers a large log is waited for.
        let limit = match election.options().lock_timeout_ms {
            0 => Limit::NONE,
            timeout_ms => Limit::after(Duration::from_millis(timeout_ms)),
        };
        let before = settings::read(&path()?)?;
        election.connect_or_lead(limit)?;
        let report = election.last_leader().map(|it| it.service.engine.recovery_report().clone());
        if !directory.is_held() {
            directory.hold().or_fail("cannot open", directory.name())?;
        }
        let mark = Some(mark_sharing(&path()?)?);
        election.own.begin(&path()?)?;
        while !attachment.attach(election, limit)? {
            let leader_wait = election.session.leader_wait(limit);
            while attachment.link().is_some_and(|link| !link.has_ended_after(CHECK_EVERY)) {
                leader_wait.check()?;
            }
            attachment.end();
            election.session.forget_leader();
        }
        if report.is_none() {
            settings::log_changes(directory.name(), &before, &named, std::process::id());
        }
        let stored = settings::read(&path()?)?;
        settings::log_inherited(directory.name(), &stored, &named);
        let options = fit_to_log_alone(&path()?, election.own.in_effect(&stored)?);
        let view = LogView::new(
            election,
            StoreReader::of_shared(directory.disk(), directory.name(), &options)?,
        );
        let reader = &view.reader;
        let report = report
            .unwrap_or_else(|| RecoveryReport::of_open(reader.min_offset(), reader.max_offset()));
        let consumers = Arc::new(ClientConsumers::new(&view, attachment));
        let keepalive = Keepalive {
            view: Arc::clone(&view),
            attachment: Arc::clone(attachment),
            consumers: Arc::clone(&consumers),
        };
        let keepalive = keepalive.start()?;
        Ok(Arc::new_cyclic(|own| Self {
            own: Weak::clone(own),
            attachment: Arc::clone(attachment),
            consumers,
            syncs: SyncForwarder::new(&view),
            endings: EndingWatcher::new(election),
            checker: ClientChecker::new(&view),
            view,
            keepalive,
            report,
            closed: AtomicBool::new(false),
            closed_as_leader: AtomicBool::new(false),
            is_suspended: AtomicBool::new(false),
            appending: RecursiveRwLock::default(),
            ended: Mutex::default(),
            with_priorities: Mutex::default(),
            stats: Mutex::default(),
            ending: Mutex::new(Ending { mark, outcome: None }),
        }))
    }

    pub(super) fn election(&self) -> &Election {
        &self.view.election
    }

    /// The options of this process, with the settings that the store had when it joined.
    pub(super) fn options_at_opening(&self) -> &StoreOptions {
        &self.view.reader.options
    }

    /// Whether this belongs to the parent of a forked child.
    #[inline]
    pub(super) fn is_of_parent(&self) -> bool {
        self.election().session.is_of_parent()
    }

    /// Whether the store is open, and has neither a consumer nor a checker in this process.
    pub(super) fn is_idle(&self) -> bool {
        !self.is_of_parent()
            && self.check_open().is_ok()
            && !self.consumers.has_open_one()
            && self.checker.program.checker().is_none()
    }

    fn check_open(&self) -> Result<()> {
        if self.closed.load(Ordering::Acquire) {
            return Err(store_closed());
        }
        self.election().session.check_open()
    }

    /// The calls of the leader, for a call of the program without a time limit.
    fn ask(&self) -> Result<Asking<'_>> {
        self.check_open().map(|()| self.election().ask())
    }

    /// What a client must do so that `close` means the same as in the leader.
    fn save(&self) -> Result<()> {
        let ask = self.election().ask_within(Limit::now());
        if self.view.unsynced().is_some() {
            self.view.flush_with(&[], Limit::now())?;
        }
        if self.consumers.has_had_any() {
            ask.persist_offsets()?;
        }
        // The program can still ask for these.
        if self.attachment.link().is_some()
            && let Ok(stats) = ask.stats()
        {
            *self.stats.lock() = stats;
            let _ = self.view.positions(Limit::now());
        }
        Ok(())
    }

    /// The engine of this process, if it leads, or if it led when the store was closed.
    fn own_engine(&self) -> Option<&crate::engine::Engine> {
        let last = || {
            if self.closed_as_leader.load(Ordering::Acquire) {
                self.election().last_leader()
            } else {
                None
            }
        };
        self.election().service().or_else(|| last().map(|it| &*it.service)).map(|it| it.engine())
    }
}

impl Backend for Shared {
    fn readable(&self) -> &ReadableStore {
        &self.view.reader
    }

    fn recovery_report(&self) -> &RecoveryReport {
        &self.report
    }

    fn is_written_here(&self) -> bool {
        self.election().service().is_some()
    }

    fn appends_wait(&self) -> bool {
        self.own_engine().is_none_or(Backend::appends_wait)
    }

    /// A leader that is fenced resigns, and the next one recovers the store.
    fn failure(&self) -> Option<Error> {
        self.election().leader()?.service.engine().failure()
    }

    fn stats(&self) -> StoreStats {
        if let Some(engine) = self.own_engine() {
            return engine.stats();
        }
        match self.ask().and_then(|ask| ask.stats()) {
            Ok(stats) => {
                self.stats.lock().clone_from(&stats);
                stats
            }
            Err(_) => self.stats.try_lock().map(|last| last.clone()).unwrap_or_default(),
        }
    }

    fn metrics(&self) -> Metrics {
        let from_file = || {
            let reader = &self.view.reader;
            metrics::read_file(reader.log.disk(), reader.path()).ok().flatten().unwrap_or_default()
        };
        self.own_engine().map_or_else(from_file, Backend::metrics)
    }

    fn finish_listeners(&self, grace: Duration) {
        if self.check_open().is_ok() {
            self.consumers.finish(grace);
        }
    }

    /// Ends everything in this order:
    ///
    /// 1. Calls no longer wait for a stalled leader. Listeners finish their messages.
    /// 2. The program's calls are refused, and its appends get their results.
    /// 3. A client has the leader sync its appends and save the offsets of its groups. The
    ///    leader lets retention do a last pass, and serves its clients meanwhile.
    /// 4. The process leaves the store. If it leads, it closes the engine, and another takes over.
    fn close(&self, grace: Duration) -> Result<()> {
        let election = self.election();
        let watched = &self.view.reader.watched;
        self.is_suspended.store(false, Ordering::Release);
        if self.is_of_parent() {
            // The child has not used the store, and shall not open it any more.
            self.closed.store(true, Ordering::Release);
            watched.refuse_calls();
            return Ok(());
        }
        election.session.stalls.is_closing.store(true, Ordering::Release);
        self.finish_listeners(grace);
        let mut ending = self.ending.lock();
        if let Some(outcome) = &ending.outcome {
            return outcome.clone();
        }
        self.checker.program.shutdown();
        self.closed.store(true, Ordering::Release);
        drop(self.appending.try_write_for(APPENDS_TIMEOUT));
        self.view.reader.release_names();
        self.syncs.stop();
        self.view.tail_syncs.stop();
        self.endings.stop();
        self.consumers.close();
        election.service().inspect(|service| service.engine.clean_before_closing());
        let saved = if election.leader().is_some() { Ok(()) } else { self.save() };
        // The program can still ask where the log ended.
        let _ = self.view.reader.max_offset();
        // Without the leader, a read would miss messages.
        watched.refuse_calls();
        election.session.close();
        self.keepalive.stop();
        self.attachment.end();
        ending.mark = None;
        election.own.command.iter().for_each(Command::end);
        self.closed_as_leader.store(election.leader().is_some(), Ordering::Release);
        let outcome = saved.and(election.resign());
        self.keepalive.stop_and_join();
        self.view.reader.close();
        election.directory().release();
        ending.outcome.insert(outcome).clone()
    }
}
