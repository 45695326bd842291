//! The member's side: sends requests, and finds its messages in the log.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::SystemTime;

use parking_lot::Mutex;

use super::connection::{Connection, Line};
use super::link::{Inbox, Link};
use super::wire::{Frame, Wire};
use super::{HELLO, PROTOCOL, Positions, Sender};
use crate::files::lock::is_locked;
use crate::log::flush::store_closed;
use crate::runtime::error::{Error, Result};
use crate::sys::Origin;
use crate::types::status::Status;

/// A number that no other process uses. Children made by `fork` have the same random state, so
/// their process ids count, too.
pub(crate) fn new_id() -> u64 {
    RandomState::new().hash_one((std::process::id(), SystemTime::now()))
}

/// The writer has gone before it answered. It may have done what was asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lost;

/// The answer to a request, if there is one.
pub(crate) type Asked<T> = std::result::Result<Result<T>, Lost>;

/// A process that sends requests to the writer.
#[derive(Debug)]
pub(crate) struct Session {
    directory: PathBuf,
    id: u64,
    next: AtomicU64,
    /// Connections that no thread uses at the moment.
    idle: Mutex<Vec<Connection>>,
    closed: AtomicBool,
    origin: Origin,
}

impl Session {
    pub(crate) fn new(directory: PathBuf) -> Self {
        // 40 bits are enough, and make a short property.
        let id = new_id() >> 24;
        let (next, idle, closed) = (AtomicU64::new(1), Mutex::default(), AtomicBool::new(false));
        Self { directory, id, next, idle, closed, origin: Origin::here() }
    }

    /// The number of this session. No other process has the same one.
    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// Takes numbers for messages.
    pub(crate) fn numbers(&self, count: u64) -> Range<u64> {
        let first = self.next.fetch_add(count, Ordering::Relaxed);
        first..first + count
    }

    /// Whether this process has sent a message, with one of these numbers.
    pub(crate) fn has_sent(&self, sender: Sender, numbers: &Range<u64>) -> bool {
        sender.session == self.id && numbers.contains(&sender.number)
    }

    /// Ends the session. Threads that wait for an answer get an error within 100 ms.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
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

    fn goes_on(&self) -> bool {
        !self.closed.load(Ordering::Acquire) && is_locked(&self.directory)
    }

    /// Connects to the writer, and returns how far its log is.
    pub(crate) fn connect(&self) -> Asked<Positions> {
        let (connection, answer) = self.greet()?;
        self.keep(connection);
        Ok(answer)
    }

    fn greet(&self) -> std::result::Result<(Connection, Result<Positions>), Lost> {
        let link = Link::to_writer(&self.directory).map_err(|_| Lost)?;
        let mut connection = Connection::new(link);
        let mut hello = Frame::new();
        hello.put(&(HELLO, PROTOCOL));
        let answer = self.exchange(&mut connection, &mut hello)?;
        Ok((connection, answer))
    }

    /// Keeps a connection for the next request.
    fn keep(&self, connection: Connection) {
        if !self.closed.load(Ordering::Acquire) {
            self.idle.lock().push(connection);
        }
    }

    /// Takes a connection that no thread uses, or opens one.
    fn take(&self, line: Line) -> Asked<Connection> {
        let mut idle = self.idle.lock();
        if let Some(at) = idle.iter().rposition(|connection| connection.line == line) {
            return Ok(Ok(idle.swap_remove(at)));
        }
        drop(idle);
        let (mut connection, answer) = self.greet()?;
        if line == Line::Calls || answer.is_err() {
            return Ok(answer.map(|_| connection));
        }
        let gathered = connection.turn_to_appends(|| self.goes_on());
        gathered.map(|()| Ok(connection)).or_else(|_| self.lost())
    }

    /// Sends a request, and waits for the answer.
    pub(crate) fn ask<T: for<'a> Wire<'a>>(&self, line: Line, request: &mut Frame) -> Asked<T> {
        if let Err(error) = self.check_open() {
            return Ok(Err(error));
        }
        let mut connection = match self.take(line)? {
            Ok(connection) => connection,
            Err(error) => return Ok(Err(error)),
        };
        let answer = self.exchange(&mut connection, request)?;
        self.keep(connection);
        Ok(answer)
    }

    /// Opens a connection that the writer keeps for as long as this process does. `request` is the
    /// number of the request that says so.
    pub(crate) fn stay(&self, request: u8) -> Asked<Link> {
        let (mut connection, answer) = self.greet()?;
        if let Err(error) = answer {
            return Ok(Err(error));
        }
        let mut frame = Frame::new();
        frame.put(&(request, self.id));
        let answer = self.exchange::<()>(&mut connection, &mut frame)?;
        Ok(answer.map(|()| connection.link))
    }

    /// Returns when the writer at the other end of a connection has gone.
    pub(crate) fn wait_for_end(&self, link: &Link) {
        // The writer sends nothing.
        let _ = link.receive(&mut Inbox::default(), || self.goes_on());
    }

    /// Sends a request that has no answer. Returns false if the writer has gone.
    pub(crate) fn tell(&self, link: &Link, request: &mut Frame) -> bool {
        let sent = link.send(request.bytes(), || self.goes_on());
        if sent.is_err() {
            // Half a frame may have been sent.
            link.close();
        }
        sent.is_ok()
    }

    /// Sends a request on a connection, and returns the answer.
    fn exchange<T: for<'a> Wire<'a>>(
        &self,
        connection: &mut Connection,
        request: &mut Frame,
    ) -> Asked<T> {
        connection.exchange(request, || self.goes_on()).or_else(|_| self.lost())
    }

    /// The outcome of a request whose connection has ended.
    fn lost<T>(&self) -> Asked<T> {
        // The other connections led to the same writer.
        self.idle.lock().clear();
        match self.closed.load(Ordering::Acquire) {
            true => Ok(Err(store_closed())),
            false => Err(Lost),
        }
    }
}
