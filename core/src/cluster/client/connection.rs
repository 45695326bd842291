//! A connection with any number of requests in flight, and a thread that reads their answers.
//!
//! A request fails in one of two ways. With `BrokerUnavailable`, or the error of a certificate, it
//! has not arrived. With `OutcomeUnknown` it was sent, and its answer is lost. One answer that is
//! late ends the connection, and so all other requests on it.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::certificates;
use super::request::{Answer, Call, ConnectionId, Keys};
use super::tls::Tls;
use crate::protocol::remoting::{self, Command, Link, Request};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Signal};
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// How often to look for requests whose time is over.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// The bit of a header's flag that marks an answer.
const IS_ANSWER: i64 = 1;

/// Gets an answer on the reading thread, so it must not wait for anything.
pub(in crate::cluster) type Callback = Box<dyn FnOnce(Result<Answer>) + Send>;

#[derive(Debug)]
pub(super) struct Connection {
    line: Arc<Line>,
    reader: ServiceThread,
}

struct Line {
    id: ConnectionId,
    address: Arc<str>,
    socket: Box<dyn Link>,
    /// Held while a frame is written.
    writing: Mutex<()>,
    requests: Mutex<Requests>,
}

struct Requests {
    /// `None` after the connection has ended.
    waiting: Option<HashMap<i32, PendingRequest>>,
    /// Set if the server has refused the client's certificate. It says so after the handshake.
    refusal: Option<Error>,
    next_opaque: i32,
    checked_at: Instant,
}

struct PendingRequest {
    request: Request,
    deadline: Instant,
    callback: Callback,
}

impl std::fmt::Debug for Line {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.address)
    }
}

impl Connection {
    /// Calls `asked` when the broker asks about a transaction.
    pub(super) fn open(
        address: &str,
        tls: Option<&Tls>,
        timeout: Duration,
        asked: impl Fn(Answer) + Send + 'static,
    ) -> Result<Self> {
        let connect = || -> io::Result<Box<dyn Link>> {
            let socket = remoting::connect(address)?.not_for_children();
            socket.get()?.set_read_timeout(Some(CHECK_EVERY))?;
            socket.get()?.set_write_timeout(Some(timeout))?;
            Ok(match tls {
                Some(tls) => Box::new(tls.connect(address, Box::new(socket), timeout)?),
                None => Box::new(socket),
            })
        };
        let socket = connect().map_err(|source| {
            certificates::refusal(address, &source).unwrap_or_else(|| {
                Error::io(format!("cannot connect to {address}"), source)
                    .with_status(Status::BrokerUnavailable)
            })
        })?;
        let waiting = Some(HashMap::new());
        let requests = Mutex::new(Requests {
            waiting,
            refusal: None,
            next_opaque: 0,
            checked_at: Instant::now(),
        });
        let line = Arc::new(Line {
            id: ConnectionId::new(),
            address: address.into(),
            socket,
            writing: Mutex::new(()),
            requests,
        });
        let read = Arc::clone(&line);
        let panicked = Arc::clone(&line);
        let body = move |_: &Signal| read.end(&read.read(&asked));
        let on_panic = move |message: String| panicked.end(&message);
        let reader = ServiceThread::start("cairn-broker", Arc::default(), body, on_panic)?;
        Ok(Self { line, reader })
    }

    pub(super) fn is_open(&self) -> bool {
        self.line.requests.lock().waiting.is_some()
    }

    /// Sends a request. `callback` is called exactly once, perhaps before this returns.
    pub(super) fn send(
        &self,
        call: &Call,
        keys: Option<&Keys>,
        timeout: Duration,
        callback: Callback,
    ) {
        let line = &self.line;
        let not_sent = |why: String| {
            let what = format!("cannot send to {}: {why}", line.address);
            line.refusal().unwrap_or_else(|| Error::new(Status::BrokerUnavailable, what))
        };
        let mut requests = line.requests.lock();
        let opaque = requests.next_opaque;
        requests.next_opaque = opaque.wrapping_add(1);
        let Some(waiting) = &mut requests.waiting else {
            drop(requests);
            return callback(Err(not_sent("the connection has ended".to_owned())));
        };
        let deadline = Instant::now() + timeout + call.wait;
        waiting.insert(opaque, PendingRequest { request: call.request, deadline, callback });
        drop(requests);
        let header = call.header(opaque, keys);
        let writing = line.writing.lock();
        if let Err(error) = remoting::send(&*line.socket, &header, &call.body) {
            // The broker drops the part of a frame that it has.
            let unsent = line.take(opaque);
            line.socket.close();
            drop(writing);
            unsent.into_iter().for_each(|it| (it.callback)(Err(not_sent(error.to_string()))));
        }
    }

    pub(super) fn close(&self) {
        self.line.socket.close();
        self.reader.stop_and_join();
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.close();
    }
}

impl Line {
    /// Returns why the connection has ended.
    fn read(&self, asked: &dyn Fn(Answer)) -> String {
        loop {
            match remoting::receive(self) {
                Ok(Some(command)) => self.deliver(command, asked),
                Ok(None) => return "the connection was closed".to_owned(),
                Err(error) => return error.to_string(),
            }
        }
    }

    fn deliver(&self, command: Command, asked: &dyn Fn(Answer)) {
        let from = Arc::clone(&self.address);
        let connection = self.id;
        if command.header["flag"].as_i64().unwrap_or(0) & IS_ANSWER == 0 {
            let request = Request::CheckTransaction;
            if command.code() == Some(request as i64) {
                asked(Answer { request, command, from, connection });
            }
            return;
        }
        let opaque = command.header["opaque"].as_i64().and_then(|it| i32::try_from(it).ok());
        if let Some(PendingRequest { request, callback, .. }) = opaque.and_then(|it| self.take(it))
        {
            callback(Ok(Answer { request, command, from, connection }));
        }
    }

    fn refusal(&self) -> Option<Error> {
        self.requests.lock().refusal.clone()
    }

    fn take(&self, opaque: i32) -> Option<PendingRequest> {
        self.requests.lock().waiting.as_mut()?.remove(&opaque)
    }

    fn has_late_request(&self) -> bool {
        let mut requests = self.requests.lock();
        let now = Instant::now();
        let since = now.saturating_duration_since(requests.checked_at);
        if since < CHECK_EVERY {
            return false;
        }
        requests.checked_at = now;
        let mut waiting = requests.waiting.iter_mut().flat_map(HashMap::values_mut);
        if since > 10 * CHECK_EVERY {
            // This process was stopped. The answers may have arrived meanwhile.
            waiting.for_each(|one| one.deadline += since);
            return false;
        }
        waiting.any(|one| one.deadline <= now)
    }

    fn end(&self, why: &str) {
        self.socket.close();
        let waiting = self.requests.lock().waiting.take().unwrap_or_default();
        for PendingRequest { request, callback, .. } in waiting.into_values() {
            let what = format!("{} did not answer {request:?}: {why}", self.address);
            callback(Err(self
                .refusal()
                .unwrap_or_else(|| Error::new(Status::OutcomeUnknown, what))));
        }
    }
}

impl Link for Line {
    fn receive(&self, bytes: &mut [u8]) -> io::Result<usize> {
        loop {
            if self.has_late_request() {
                return Err(io::Error::new(ErrorKind::TimedOut, "cluster_timeout_ms has passed"));
            }
            match self.socket.receive(bytes) {
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
                Err(error) => {
                    self.requests.lock().refusal = certificates::refusal(&self.address, &error);
                    return Err(error);
                }
                received => return received,
            }
        }
    }

    fn send(&self, head: &[u8], body: &[u8]) -> io::Result<()> {
        self.socket.send(head, body)
    }

    fn close(&self) {
        self.socket.close();
    }
}
