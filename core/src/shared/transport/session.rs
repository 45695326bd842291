//! The client's side: sends requests to the leader.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::SystemTime;

use cairnlog_log::internals::store_closed;

use super::appends::Sender;
use super::connection::{Connection, Line};
use super::greeting::Greeting;
use super::leader_wait::{LeaderWait, Limit, Stalls};
use super::link::Link;
use super::wire::{Frame, Wire};
use crate::files::lock::LockWait;
use crate::runtime::error::{Error, Result};
use crate::runtime::progress::Callback;
use crate::sys::sync::Mutex;
use crate::sys::{HeldDirectory, Origin, SharedMemory};
use crate::types::status::Status;

/// A number that no other process uses. Children made by `fork` have the same random state, so
/// their process ids count, too.
pub(crate) fn new_id() -> u64 {
    RandomState::new().hash_one((std::process::id(), SystemTime::now()))
}

/// Why a request has no answer.
#[derive(Debug)]
pub(crate) enum NoAnswer {
    /// It was not sent, because no leader can be reached, for this reason.
    Unreachable(Error),
    /// It was not sent, because the leader speaks another protocol.
    Refused(Error),
    /// The leader has gone. It may have done what was asked.
    Lost,
    /// The call has given up, because the leader is stalled. It may still do what was asked.
    GivenUp(Error),
}

/// The answer to a request, if there is one.
pub(crate) type Asked<T> = std::result::Result<T, NoAnswer>;

/// A process that sends requests to the leader.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) stalls: Stalls,
    id: u64,
    next: AtomicU64,
    /// Connections that no thread uses at the moment.
    idle: Mutex<Vec<Connection>>,
    closed: AtomicBool,
    origin: Origin,
}

impl Session {
    pub(crate) fn new(directory: HeldDirectory, program_goes_on: Callback<LockWait>) -> Self {
        // 40 bits are enough, and make a short property.
        let id = new_id() >> 24;
        let next = AtomicU64::new(1);
        let idle = Mutex::default();
        let closed = AtomicBool::new(false);
        let stalls = Stalls::new(directory, program_goes_on);
        Self { stalls, id, next, idle, closed, origin: Origin::here() }
    }

    /// The number of this session. No other process has the same one.
    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// Takes numbers for messages, and returns the mark of the first.
    pub(crate) fn marks(&self, count: usize) -> Sender {
        Sender { session: self.id, number: self.next.fetch_add(count as u64, Ordering::Relaxed) }
    }

    /// Begins a wait for the leader.
    pub(crate) fn leader_wait(&self, limit: Limit) -> LeaderWait<'_> {
        LeaderWait::new(&self.stalls, limit)
    }

    /// Ends the session. Requests that were sent still get their answers.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.forget_leader();
    }

    /// Ends the connections that no thread uses, because their leader has gone.
    pub(crate) fn forget_leader(&self) {
        self.idle.lock().clear();
    }

    /// Whether this is a copy in a child made by `fork`. It must not be used: its connections and
    /// locks belong to the parent.
    pub(crate) fn is_of_parent(&self) -> bool {
        self.origin.is_parent()
    }

    /// Fails if the session was closed, or belongs to the parent of this process.
    pub(crate) fn check_open(&self) -> Result<()> {
        if self.is_of_parent() {
            let what = "a forked child cannot use what its parent has opened";
            return Err(Error::new(Status::Forked, what));
        }
        if self.closed.load(Ordering::Acquire) { Err(store_closed()) } else { Ok(()) }
    }

    /// Makes sure that a leader answers.
    pub(crate) fn connect(&self, limit: Limit) -> Asked<()> {
        self.greet(limit).map(|connection| self.keep(connection))
    }

    /// Opens a connection, and checks the protocol of the leader.
    fn greet(&self, limit: Limit) -> Asked<Connection> {
        let directory = &self.stalls.directory;
        let unreachable = |source| {
            let error = Error::io("cannot connect to the leader of the store", source);
            NoAnswer::Unreachable(error.at_path(directory.name()))
        };
        let link = directory.path().and_then(|path| Link::to_leader(&path));
        let mut connection = Connection::new(link.map_err(unreachable)?);
        let leader_wait = self.leader_wait(limit.asking_to_wait(Default::default()));
        let answer = match self.exchange(&mut connection, &mut Greeting::request(), &leader_wait) {
            Err(NoAnswer::Lost) => Err(unreachable(std::io::ErrorKind::ConnectionReset.into())),
            answer => answer,
        };
        answer?
            .and_then(|leader: Greeting| leader.check_leader(|| leader_wait.leader()))
            .map_err(|error| NoAnswer::Refused(error.at_path(directory.name())))?;
        Ok(connection)
    }

    /// Keeps a connection for the next request.
    fn keep(&self, connection: Connection) {
        let mut idle = self.idle.lock();
        if !connection.has_ended && !self.closed.load(Ordering::Acquire) {
            idle.push(connection);
        }
    }

    /// Takes a connection that no thread uses, or opens one.
    fn take(&self, line: Line, limit: Limit) -> Asked<Connection> {
        let mut idle = self.idle.lock();
        if let Some(at) = idle.iter().rposition(|connection| connection.line == line) {
            return Ok(idle.swap_remove(at));
        }
        drop(idle);
        let mut connection = self.greet(limit)?;
        let leader_wait = self.leader_wait(limit);
        if line == Line::Appends {
            leader_wait.wait_for(connection.link.process());
            let gathered = connection.switch_to_appends(|| leader_wait.goes_on());
            gathered.map_err(|_| self.no_answer(&leader_wait))?;
        }
        Ok(connection)
    }

    /// Sends a request, and waits for the answer.
    pub(crate) fn ask<T: for<'a> Wire<'a>>(
        &self,
        line: Line,
        request: &mut Frame,
        limit: Limit,
    ) -> Asked<Result<T>> {
        let mut connection = self.take(line, limit)?;
        let answer = self.exchange(&mut connection, request, &self.leader_wait(limit))?;
        self.keep(connection);
        #[cfg(test)]
        if super::losses::loses_answer(request.fields()) {
            return Err(self.no_answer(&self.leader_wait(limit)));
        }
        Ok(answer)
    }

    /// Sends a request for shared memory. `None` if the leader gives none.
    pub(crate) fn ask_for_memory(&self, request: &mut Frame) -> Option<SharedMemory> {
        let limit = Limit::now();
        let line = Line::Calls;
        let mut connection = self.take(line, limit).ok()?;
        let leader_wait = self.leader_wait(limit);
        leader_wait.wait_for(connection.link.process());
        let (_, mut files) = connection.ask_for_memory(request, || leader_wait.goes_on()).ok()?;
        self.keep(connection);
        files.pop()
    }

    /// Like [`Session::ask`], on a new connection that the caller keeps.
    pub(crate) fn ask_and_stay<T: for<'a> Wire<'a>>(
        &self,
        request: &mut Frame,
        limit: Limit,
    ) -> Asked<Result<(T, Link)>> {
        let mut connection = self.greet(limit)?;
        let answer = self.exchange(&mut connection, request, &self.leader_wait(limit))?;
        Ok(answer.map(|answer| (answer, connection.link)))
    }

    fn exchange<T: for<'a> Wire<'a>>(
        &self,
        connection: &mut Connection,
        request: &mut Frame,
        leader_wait: &LeaderWait<'_>,
    ) -> Asked<Result<T>> {
        leader_wait.wait_for(connection.link.process());
        let answer = connection.exchange(request, &|| leader_wait.goes_on());
        answer.inspect(|_| self.stalls.end()).map_err(|_| self.no_answer(leader_wait))
    }

    fn no_answer(&self, leader_wait: &LeaderWait<'_>) -> NoAnswer {
        leader_wait.error().map(NoAnswer::GivenUp).unwrap_or_else(|| {
            self.forget_leader();
            NoAnswer::Lost
        })
    }
}
