//! Finds the leader of a shared store, or makes this process the leader.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use super::leader::calls::{Calls, Outcome};
use super::leader::service::Service;
use super::leader::{Leader, NotLeading};
use super::settings::OwnOptions;
use super::transport::{CHECK_EVERY, EncodedAnswer, Frame, Limit, Line, NoAnswer, Session, Wire};
use crate::files::lock::{LockOwner, in_use, lock_owner};
use crate::opening::Environment;
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::runtime::running_time::RunningTime;
use crate::runtime::service::{Signal, catch_panic};
use crate::sys::HeldDirectory;
use crate::sys::disk::OsDisk;
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// How long to wait for a leader that has the lock and cannot be reached. It is just opening or
/// closing the store.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The same if this process may not use the socket. The leader may be about to replace it.
const DENIED_TIMEOUT: Duration = Duration::from_secs(3);
/// The first and the longest pause between two looks for a leader.
const PAUSES: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(20)];

/// A term of this process as the leader. It stays in memory after its end, so that an append finds
/// the engine without a lock.
struct Term {
    leader: Leader,
    next: OnceLock<Box<Self>>,
}

/// The way of one process to the leader.
pub(super) struct Election {
    pub(super) session: Session,
    pub(super) own: Arc<OwnOptions>,
    pub(super) environment: Environment,
    /// Wakes the keepalive thread.
    pub(super) keepalive: Arc<Signal>,
    /// Empty if this process has never led.
    terms: OnceLock<Box<Term>>,
    /// Held while a term begins or ends.
    changing: Mutex<()>,
    /// How often this process has looked for a leader.
    elections: AtomicU64,
    /// Whether the directory could not get a socket.
    pub(super) lacks_socket: AtomicBool,
}

impl std::fmt::Debug for Election {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let role = if self.service().is_some() { "leader" } else { "client" };
        write!(f, "{}, {role}", self.directory().name().display())
    }
}

impl Election {
    pub(super) fn new(directory: HeldDirectory, own: OwnOptions, environment: Environment) -> Self {
        let session = Session::new(directory, own.given.leader_wait.clone());
        let keepalive = Default::default();
        let terms = Default::default();
        let changing = Default::default();
        let elections = Default::default();
        let lacks_socket = Default::default();
        let own = Arc::new(own);
        Self { session, own, environment, keepalive, terms, changing, elections, lacks_socket }
    }

    pub(super) fn now(&self) -> Instant {
        self.environment.clock.now()
    }

    pub(super) fn directory(&self) -> &HeldDirectory {
        &self.session.stalls.directory
    }

    /// The options that the program gave.
    pub(super) fn options(&self) -> &StoreOptions {
        &self.own.given
    }

    /// The last term of this process, which may have ended.
    #[inline]
    pub(super) fn last_leader(&self) -> Option<&Leader> {
        self.last_term().map(|term| &term.leader)
    }

    #[inline]
    fn last_term(&self) -> Option<&Term> {
        std::iter::successors(self.terms.get(), |term| term.next.get()).last().map(|term| &**term)
    }

    /// The term of this process, if it has the lock.
    #[inline]
    pub(super) fn leader(&self) -> Option<&Leader> {
        let leader = if self.session.is_of_parent() { None } else { self.last_leader() };
        leader.filter(|leader| !leader.service.has_resigned())
    }

    /// The service of this process, if it leads and will continue to lead.
    #[inline]
    pub(super) fn service(&self) -> Option<&Service> {
        self.leader().map(|leader| &*leader.service).filter(|service| !service.must_resign())
    }

    /// Whether the leader may have changed since the store was opened.
    pub(super) fn has_seen_failover(&self) -> bool {
        self.elections.load(Ordering::Relaxed) > 1
    }

    /// The calls of the leader, without a time limit.
    pub(super) fn ask(&self) -> Asking<'_> {
        self.ask_within(Limit::NONE)
    }

    pub(super) fn ask_within(&self, limit: Limit) -> Asking<'_> {
        Asking { election: self, limit }
    }

    /// Sends a request with `send` until it is answered, or until it may have been done. Returns
    /// `None` if this process leads.
    pub(super) fn send<T>(
        &self,
        limit: Limit,
        mut send: impl FnMut() -> std::result::Result<Result<T>, NoAnswer>,
    ) -> Result<Option<Outcome<T>>> {
        while self.service().is_none() {
            self.session.check_open()?;
            match send() {
                Ok(answer) => return answer.map(|answer| Some(Outcome::Answered(answer))),
                Err(NoAnswer::GivenUp(error)) => return Err(error),
                Err(NoAnswer::Lost) => {
                    return self.connect_or_lead(limit).map(|()| Some(Outcome::Lost));
                }
                Err(NoAnswer::Unreachable(_) | NoAnswer::Refused(_)) => {
                    self.connect_or_lead(limit)?
                }
            }
        }
        Ok(None)
    }

    /// Returns when a leader answers, or when this process leads.
    pub(super) fn connect_or_lead(&self, limit: Limit) -> Result<()> {
        self.session.check_open()?;
        self.elections.fetch_add(1, Ordering::Relaxed);
        let [mut pause, longest] = PAUSES;
        let mut time = RunningTime::begin();
        let leader_wait = self.session.leader_wait(limit);
        let lock_timeout = Duration::from_millis(self.options().lock_timeout_ms);
        while self.service().is_none() {
            self.session.check_open()?;
            let Some((error, timeout)) = self.try_once(limit)? else { break };
            let waited = time.elapsed();
            if waited >= timeout.max(lock_timeout) || !self.opening_goes_on() {
                return Err(error);
            }
            if waited >= CHECK_EVERY {
                leader_wait
                    .check()
                    .map_err(|stalled| if timeout.is_zero() { error } else { stalled })?;
            }
            std::thread::sleep(pause);
            pause = longest.min(pause * 2);
        }
        Ok(())
    }

    /// Only the first opening can be given up by the program. Later ones belong to other calls.
    pub(super) fn opening_goes_on(&self) -> bool {
        let goes_on = self.options().lock_wait.0.as_deref();
        goes_on.is_none_or(|goes_on| self.directory().is_held() || catch_panic(goes_on) == Ok(true))
    }

    /// Connects or leads. If neither works yet, returns why, and the minimum time to keep retrying.
    fn try_once(&self, limit: Limit) -> Result<Option<(Error, Duration)>> {
        if self.leader().is_some() {
            self.keepalive.wakeup();
            return Ok(Some((self.in_use(), UNREACHABLE_TIMEOUT)));
        }
        let unreachable = match self.session.connect(limit) {
            Ok(()) => return Ok(None),
            Err(NoAnswer::GivenUp(error)) => return Err(error),
            Err(NoAnswer::Refused(error)) => return Ok(Some((error, Duration::ZERO))),
            Err(NoAnswer::Unreachable(error)) => error,
            Err(NoAnswer::Lost) => self.in_use(),
        };
        let mut failure = None;
        if self.lock_owner() == LockOwner::Nobody {
            let Some(_changing) = self.changing.try_lock() else {
                return Ok(Some((self.in_use(), UNREACHABLE_TIMEOUT)));
            };
            match self.lead() {
                Ok(()) => return Ok(None),
                Err(error) => failure = Some(error),
            }
        }
        // A process that was quicker may have changed the files at which this one was looking.
        Ok(Some(match (self.lock_owner(), failure) {
            (LockOwner::Nobody, Some(error)) if error.status() != Status::StoreLocked => {
                return Err(error);
            }
            // Another store may have the same log.
            (LockOwner::Nobody, Some(error)) => (error, DENIED_TIMEOUT),
            (LockOwner::Other, _) => (self.in_use(), Duration::ZERO),
            (LockOwner::Leader, _) if unreachable.status() == Status::PermissionDenied => {
                (unreachable, DENIED_TIMEOUT)
            }
            (LockOwner::Leader | LockOwner::Nobody, _) => {
                (unreachable.with_status(Status::StoreLocked), UNREACHABLE_TIMEOUT)
            }
        }))
    }

    fn lock_owner(&self) -> LockOwner {
        self.directory().path().and_then(|path| lock_owner(&path)).unwrap_or(LockOwner::Nobody)
    }

    fn in_use(&self) -> Error {
        let directory = self.directory();
        in_use(&OsDisk, directory.path().as_deref().unwrap_or(directory.name()), None)
    }

    /// Begins a term. The caller holds `changing`.
    fn lead(&self) -> Result<()> {
        self.session.check_open()?;
        let environment = self.environment.renewed();
        let session = self.session.id();
        let keepalive = Arc::clone(&self.keepalive);
        let (leader, socket) =
            match Leader::open(self.directory(), &self.own, &environment, session, keepalive) {
                Ok(opened) => opened,
                Err(NotLeading::Failed(error)) => return Err(error),
                Err(NotLeading::NoSocket(error)) => {
                    self.lacks_socket.store(true, Ordering::Relaxed);
                    return Err(error);
                }
            };
        // This comes first, so that a thread that gets an answer from this process knows that.
        let slot = self.last_term().map_or(&self.terms, |last| &last.next);
        let leader = &slot.get_or_init(|| Box::new(Term { leader, next: OnceLock::new() })).leader;
        self.session.forget_leader();
        self.keepalive.wakeup();
        leader.serve(socket).inspect_err(|_| drop(leader.resign(self.directory())))
    }

    #[cfg(test)]
    pub(super) fn hold_back(&self) -> impl Sized {
        self.changing.lock()
    }

    /// Ends the term of this process, if it has one.
    pub(super) fn resign(&self) -> Result<()> {
        let _changing = self.changing.lock();
        self.leader().map_or(Ok(()), |leader| leader.resign(self.directory()))
    }
}

/// The calls of the leader, with a time limit.
#[derive(Clone, Copy)]
pub(super) struct Asking<'a> {
    election: &'a Election,
    limit: Limit,
}

impl Calls for Asking<'_> {
    fn looked_up<T: for<'a> Wire<'a>>(
        &self,
        local: &dyn Fn(&Service) -> Result<T>,
        request: &dyn Fn(&mut Frame),
    ) -> Result<Outcome<T>> {
        let service = match self.send_unless_leading(request)? {
            Route::Sent(Outcome::Answered(answer)) => {
                return answer.decode().map(Outcome::Answered);
            }
            Route::Sent(Outcome::Lost) => return Ok(Outcome::Lost),
            Route::Local(service) => service,
        };
        let answer = local(service);
        if self.is_lost(service, answer.as_ref().err())? {
            return Ok(Outcome::Lost);
        }
        answer.map(Outcome::Answered)
    }
}

/// Where a call is answered.
enum Route<'e> {
    Sent(Outcome<EncodedAnswer>),
    Local(&'e Service),
}

/// The steps of a call that do not depend on its type, so that they are compiled once.
impl Asking<'_> {
    fn send_unless_leading(&self, request: &dyn Fn(&mut Frame)) -> Result<Route<'_>> {
        let Self { election, limit } = *self;
        let send = || {
            let mut frame = Frame::new();
            request(&mut frame);
            election.session.ask(Line::Calls, &mut frame, limit)
        };
        loop {
            if let Some(service) = election.service() {
                return Ok(Route::Local(service));
            }
            if let Some(outcome) = election.send(limit, send)? {
                return Ok(Route::Sent(outcome));
            }
        }
    }

    /// Whether the answer of this process's own engine does not count. If so, this waits for the
    /// next leader.
    fn is_lost(&self, service: &Service, error: Option<&Error>) -> Result<bool> {
        // An engine that is being closed may have done the work only in part.
        let is_lost = service.has_resigned() && error.is_none_or(is_of_resignation)
            || error.is_some_and(|error| error.status() == Status::Fenced);
        if is_lost {
            self.election.connect_or_lead(self.limit)?;
        }
        Ok(is_lost)
    }
}

/// Whether an error of the engine says only that its leader resigns, and that nothing was stored.
pub(super) fn is_of_resignation(error: &Error) -> bool {
    error.appended().is_none() && matches!(error.status(), Status::StoreClosed | Status::Fenced)
}
