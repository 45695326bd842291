//! `Slave`: copies the log of a master, cairnlog's or RocketMQ's, to the same physical offsets.
//!
//! RocketMQ's protocol does not say whether two logs are equal. So a slave begins with its last
//! record: it asks for it again, and compares. If it differs, the slave goes back until the logs
//! agree, names the first records that do not, and copies nothing.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use cairnlog_log::internals::border_before;

use super::compare::{describe, first_difference};
use super::incoming::Incoming;
use super::lag::Lag;
use super::own_log::OwnLog;
use super::status::ReplicationPeer;
use crate::files::mapped::MappedFileQueue;
use crate::protocol::link::{Link, receive_frame, send_report};
use crate::protocol::listener::{connect, panicked};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Signal, Wake};
use crate::sys::sync::Mutex;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The delay before the next attempt to reach the master.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// A slave reports the end of its log at least this often. After 20 seconds without a report, the
/// master closes the connection.
const REPORT_INTERVAL: Duration = Duration::from_millis(if cfg!(test) { 50 } else { 5000 });
/// A master that sends nothing but empty frames for this time has no more of its log. RocketMQ's
/// heartbeats are 5 seconds apart. If it limits the speed, it sends data at least once a second.
const MASTER_HAS_NO_MORE: Duration = Duration::from_millis(if cfg!(test) { 50 } else { 4000 });
/// After a difference, the next comparison begins so far before the end. Each later one begins four
/// times as far.
const FIRST_STEP_BACK_BYTES: u64 = 64 << 10;

/// Advice for a log that does not continue with that of the master.
const COPY_ANEW: &str = "to follow this master, begin with an empty directory; \
                         to keep this log, open it without a master";

/// What a slave knows about its master and its own log.
#[derive(Debug)]
struct State {
    link: Option<Arc<dyn Link>>,
    /// Whether this log and that of the connected master have the same records so far.
    is_compared: bool,
    /// Where the log of the master ends, once the master has said it.
    master_end: Option<u64>,
    /// Why the last connection ended, or why there is none.
    failure: Option<Error>,
    /// How often the slave has gone back because its log differs from the master's.
    steps_back: u32,
    /// A damaged record that the master has sent.
    damaged: Option<u64>,
    lag: Lag,
}

#[derive(Debug)]
pub(super) struct Copier {
    state: Mutex<State>,
    stopping: AtomicBool,
}

/// How the copying from one connection ended.
#[derive(Debug)]
pub(super) enum Ended {
    /// Try again.
    Broken(Error),
    /// Try again at once, from an earlier record on.
    Differs,
    /// The logs do not belong together. It makes no sense to try again.
    ForGood(Error),
}

pub(super) type Copied = std::result::Result<(), Ended>;

impl From<Error> for Ended {
    fn from(error: Error) -> Self {
        Self::Broken(error)
    }
}

/// The service of a slave.
#[derive(Debug)]
pub(crate) struct Slave {
    copier: Arc<Copier>,
    thread: ServiceThread,
}

impl Slave {
    /// Copies the log from the master at this address until [`Slave::stop`].
    pub(crate) fn start(own_log: OwnLog, master: String) -> Result<Self> {
        let copier = Arc::new(Copier::new());
        let shared = Arc::clone(&copier);
        let body = move |signal: &Signal| {
            loop {
                let copied = shared.copy(&own_log, || match connect(&master) {
                    Ok(link) => Ok(Arc::new(link)),
                    Err(source) => Err(Error::io(format!("cannot connect to {master}"), source)),
                });
                let pause = match copied {
                    Ok(()) => {
                        let what = "the master closed the connection";
                        shared.connection_ended(Error::new(Status::Io, what), &master)
                    }
                    Err(Ended::Differs) => Duration::ZERO,
                    Err(Ended::Broken(error)) => shared.connection_ended(error, &master),
                    Err(Ended::ForGood(error)) => {
                        tracing::error!(%error, master, "this slave copies nothing more");
                        shared.state.lock().failure = Some(error);
                        return;
                    }
                };
                if signal.rest(pause) {
                    return;
                }
            }
        };
        let thread = ServiceThread::start("cairn-ha-copy", Arc::default(), body, panicked)?;
        Ok(Self { copier, thread })
    }

    /// The master, and why the slave does not copy from it, if so.
    pub(crate) fn master(&self, log_end: u64) -> (Option<ReplicationPeer>, Option<Error>) {
        self.copier.master(log_end)
    }

    /// Returns a function that takes in where the log of the master ends.
    pub(crate) fn master_end(&self) -> impl Fn(u64) + Send + 'static + use<> {
        let copier = Arc::clone(&self.copier);
        move |end| copier.state.lock().master_end = Some(end)
    }

    /// Ends copying. Everything that was appended until then stays.
    pub(crate) fn stop(&self) {
        self.copier.end();
        self.thread.stop_and_join();
    }
}

impl Copier {
    pub(super) fn new() -> Self {
        let lag = Lag::new(Instant::now());
        let state = State {
            link: None,
            is_compared: false,
            master_end: None,
            failure: None,
            steps_back: 0,
            damaged: None,
            lag,
        };
        let stopping = AtomicBool::new(false);
        Self { state: Mutex::new(state), stopping }
    }

    pub(super) fn end(&self) {
        self.stopping.store(true, Ordering::Release);
        if let Some(link) = &self.state.lock().link {
            link.close();
        }
    }

    fn master(&self, log_end: u64) -> (Option<ReplicationPeer>, Option<Error>) {
        let mut state = self.state.lock();
        let master_end = if state.is_compared { state.master_end } else { None };
        let master = master_end.map(|master_end| {
            let master_end = log_end.max(master_end);
            ReplicationPeer {
                address: None,
                end: PhysicalOffset::new(master_end),
                lag_bytes: master_end - log_end,
                lag: state.lag.update(master_end, log_end, Instant::now()),
            }
        });
        (master, state.failure.clone())
    }

    /// Records why a connection ended. Returns how long to wait before the next one.
    fn connection_ended(&self, error: Error, master: &str) -> Duration {
        let text = error.to_string();
        let known = {
            let mut state = self.state.lock();
            if error.status() == Status::Corruption {
                state.damaged = error.offset();
            }
            state.failure.replace(error).is_some_and(|old| old.to_string() == text)
        };
        // Without the lock: what receives this may ask for the status.
        if !known && !self.stopping.load(Ordering::Acquire) {
            tracing::warn!(error = text, master, "this slave tries again every second");
        }
        RETRY_AFTER
    }

    /// Connects, and copies what comes until the connection ends.
    pub(super) fn copy<L: Link + 'static>(
        &self,
        own_log: &OwnLog,
        connect: impl FnOnce() -> Result<Arc<L>>,
    ) -> Copied {
        let log = own_log.files();
        // The last connection may have ended before its last records were committed.
        own_log.writer.log.commit()?;
        let own_end = log.committed().get();
        let from = if own_end > log.min_offset() {
            self.compare_from(log, own_end)?
        } else {
            own_log.find_beginning()?
        };
        // A master expects the first report soon, but a slow disk may need long for the above.
        let link: Arc<dyn Link> = connect()?;
        {
            let mut state = self.state.lock();
            state.link = Some(Arc::clone(&link));
            if self.stopping.load(Ordering::Acquire) {
                return Ok(());
            }
        }
        let own_end = log.committed().get();
        let reporting = Reporting { begin: from, ..Reporting::default() };
        let copied = std::thread::scope(|scope| {
            let report = || {
                if let Err(error) = reporting.run(own_log, &*link) {
                    tracing::debug!(%error, "the reports to the master ended");
                }
                link.close();
            };
            let thread = std::thread::Builder::new().name("cairn-ha-report".to_owned());
            thread.spawn_scoped(scope, report).map_err(|source| {
                Error::io("cannot start a thread", source).with_status(Status::OutOfMemory)
            })?;
            let copied = self.receive(own_log, &*link, from..own_end, &reporting);
            reporting.signal.stop();
            copied
        });
        link.close();
        let mut state = self.state.lock();
        state.link = None;
        state.is_compared = false;
        copied
    }

    /// Where the slave begins to compare its log with the master's: at its newest record, and after
    /// a difference at one further back.
    fn compare_from(&self, log: &MappedFileQueue, own_end: u64) -> Result<u64> {
        let distance = match self.state.lock().steps_back.checked_sub(1) {
            Some(back) => FIRST_STEP_BACK_BYTES.saturating_mul(4_u64.saturating_pow(back)),
            None => 0,
        };
        border_before(log, own_end.saturating_sub(distance).max(log.min_offset() + 1))
    }

    fn receive(
        &self,
        own_log: &OwnLog,
        link: &dyn Link,
        own: Range<u64>,
        reporting: &Reporting,
    ) -> Copied {
        let log = own_log.files();
        let damaged = self.state.lock().damaged;
        let mut incoming = Incoming::new(own.start, log.file_size_bytes(), damaged);
        if own.start == 0 {
            // A RocketMQ master gives a slave that asks from 0 on only its newest file. The first
            // byte of the log is always 0, because no record has 16 MiB.
            incoming.buffer().push(0);
        }
        let broken = |source| Error::io("the connection broke", source);
        reporting.send_begin(link).map_err(broken)?;
        let mut no_data_since = None;
        let mut last_data = Instant::now();
        loop {
            if incoming.end() >= own.end && !reporting.verified.swap(true, Ordering::AcqRel) {
                let mut state = self.state.lock();
                state.steps_back = 0;
                state.failure = None;
                state.is_compared = true;
                reporting.signal.wakeup();
            }
            let expected = incoming.end();
            let buffer = incoming.buffer();
            let before = buffer.len();
            let Some(offset) = receive_frame(link, buffer)? else {
                return Ok(());
            };
            let is_empty = buffer.len() == before;
            if is_empty && expected < own.end {
                let since = *no_data_since.get_or_insert_with(Instant::now);
                // A master of cairnlog names the end of its log at once.
                if offset < expected || since.elapsed() >= MASTER_HAS_NO_MORE {
                    return Err(Ended::ForGood(too_long(own.end, offset)));
                }
            } else {
                no_data_since = None;
            }
            if offset != expected {
                let what = "the master sent another part of its log than the next";
                return Err(Error::new(Status::Corruption, what).expected(expected, offset).into());
            }
            if !is_empty {
                last_data = Instant::now();
            } else if expected >= own.end.max(2) && last_data.elapsed() >= MASTER_HAS_NO_MORE {
                // The size of a record is damaged. The first byte of the log is not the master's.
                incoming.check_complete()?;
            }
            self.update_master_end(is_empty, incoming.end());
            self.take(own_log, &mut incoming, &own)?;
            reporting.signal.wakeup();
        }
    }

    /// Takes in that the log of the master reaches at least to `end`. With an empty frame, the
    /// master says that it has no more.
    fn update_master_end(&self, is_empty: bool, end: u64) {
        let known = &mut self.state.lock().master_end;
        if is_empty || known.is_some() {
            *known = (*known).max(Some(end));
        }
    }

    /// Compares or appends everything complete that has arrived.
    fn take(&self, own_log: &OwnLog, incoming: &mut Incoming, own: &Range<u64>) -> Copied {
        let log = own_log.files();
        loop {
            let begin = incoming.start();
            let limit = if begin < own.end { own.end } else { u64::MAX };
            let (range, piece) = match incoming.take(limit) {
                Ok(Some(taken)) => taken,
                Ok(None) => return Ok(()),
                // There may be no record of the master here, because the logs differ before.
                Err(_) if begin == own.start && begin < own.end => {
                    return Err(self.differs(log, own, begin, None));
                }
                Err(error) => return Err(error.into()),
            };
            if begin < own.end {
                if let Some(at) = first_difference(log, &range, &piece) {
                    let theirs =
                        usize::try_from(at - begin).ok().and_then(|at| piece.bytes().get(at..));
                    return Err(self.differs(log, own, at, theirs));
                }
                log.passed_forwards(range);
                continue;
            }
            own_log.append_copy(range, &piece)?;
        }
    }

    /// Decides what to do if the logs differ at a physical offset. If that is where the comparison
    /// began, they can differ already before.
    fn differs(
        &self,
        log: &MappedFileQueue,
        own: &Range<u64>,
        at: u64,
        theirs: Option<&[u8]>,
    ) -> Ended {
        if at == own.start && at > log.min_offset() {
            self.state.lock().steps_back += 1;
            return Ended::Differs;
        }
        let ours = log.pin(at).map(|pin| describe(pin.bytes(), at));
        let theirs = theirs.map(|theirs| describe(theirs, at));
        let nothing = || "nothing".to_owned();
        let what = "the log of this slave differs from its master's";
        let error = Error::new(Status::Corruption, what).at_offset(at).expected(
            format!("{}, as the master has it", theirs.unwrap_or_else(nothing)),
            ours.unwrap_or_else(nothing),
        );
        Ended::ForGood(error.advise(COPY_ANEW))
    }
}

/// The thread that tells the master what this slave has synced.
#[derive(Debug, Default)]
struct Reporting {
    /// Where the comparison begins.
    begin: u64,
    /// Whether the slave's log is the beginning of the master's.
    verified: AtomicBool,
    signal: Signal,
}

impl Reporting {
    /// Reports only what the slave had when it connected.
    fn send_begin(&self, link: &dyn Link) -> std::io::Result<()> {
        send_report(link, self.begin.max(1))
    }

    fn run(&self, own_log: &OwnLog, link: &dyn Link) -> Result<()> {
        let log = own_log.files();
        let mut reported = 0;
        let mut since = Instant::now();
        let broken = |source| Error::io("the connection broke", source);
        while self.signal.wait(Some(REPORT_INTERVAL)) != Wake::Stopped {
            if !self.verified.load(Ordering::Acquire) {
                if since.elapsed() >= REPORT_INTERVAL {
                    self.send_begin(link).map_err(broken)?;
                    since = Instant::now();
                }
                continue;
            }
            if log.durable().get() < log.published() {
                own_log.sync()?;
            }
            let end = log.durable().get();
            if end > reported || since.elapsed() >= REPORT_INTERVAL {
                send_report(link, end).map_err(broken)?;
                (reported, since) = (end, Instant::now());
            }
        }
        Ok(())
    }
}

fn too_long(own_end: u64, master_end: u64) -> Error {
    let what = "the log of this slave is longer than its master's";
    Error::new(Status::Corruption, what)
        .expected(format!("an end at {master_end} or before"), own_end)
        .advise(COPY_ANEW)
}
