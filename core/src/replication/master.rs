//! `Master`: sends the log to slaves, cairnlog's and RocketMQ's.
//!
//! Each slave has two threads: one sends, the other receives its reports. The bytes go from the
//! mapped log files to the socket, without a copy in this process. Appends do not wait for the
//! threads, unless they need a slave.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cairnlog_log::internals::Completions;

use super::lag::Lag;
use super::status::ReplicationPeer;
use crate::files::mapped::MappedFileQueue;
use crate::protocol::link::{Link, receive_report, send_frame};
use crate::protocol::listener::{Listener, Socket};
use crate::protocol::peers::Peers;
use crate::runtime::error::{Error, Result};
use crate::runtime::replica_acks::ReplicaAcks;
use crate::runtime::service::{Signal, Wake};
use crate::sys::sync::Mutex;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The size of a frame. A larger one would delay the slave's work on it.
const FRAME_BYTES: usize = 256 << 10;
/// After this time without anything to send, the slave gets an empty frame. RocketMQ's
/// `haSendHeartbeatInterval`.
const HEARTBEAT: Duration = Duration::from_secs(5);
/// How long a sender gathers appends for which no caller waits. If each append woke it, this would
/// cost the appender more than the append itself.
const GATHER: Duration = Duration::from_millis(5);

/// What a master uses of its store.
#[derive(Debug)]
pub(crate) struct MasterParts {
    pub(crate) log: Arc<MappedFileQueue>,
    pub(crate) copies: Arc<ReplicaAcks>,
    pub(crate) completions: Arc<Completions>,
    /// Whether the log is committed in groups. Then a sender need not gather appends.
    pub(crate) commits_groups: bool,
}

/// A connected slave.
#[derive(Debug)]
struct Slave {
    address: Option<SocketAddr>,
    /// The end of its log, as it last said.
    end: AtomicU64,
    lag: Mutex<Lag>,
    link: Arc<dyn Link>,
    /// Wakes the sender.
    signal: Arc<Signal>,
}

/// The state that all threads of a master share.
#[derive(Debug)]
pub(crate) struct Senders {
    parts: MasterParts,
    slaves: Mutex<Vec<Arc<Slave>>>,
    stopping: AtomicBool,
}

/// Sends the log to all slaves that connect.
#[derive(Debug)]
pub(crate) struct Master {
    senders: Arc<Senders>,
    listener: Listener,
}

impl Master {
    /// Listens on an address for slaves that are among these peers.
    pub(crate) fn start(parts: MasterParts, address: SocketAddr, peers: Peers) -> Result<Self> {
        let senders = Arc::new(Senders::new(parts));
        let shared = Arc::clone(&senders);
        let serve = move |link: Arc<Socket>, peer| shared.serve(link, Some(peer));
        Ok(Self { senders, listener: Listener::start(address, peers, serve)? })
    }

    /// The address on which slaves find this master.
    pub(crate) fn address(&self) -> SocketAddr {
        self.listener.address
    }

    pub(crate) fn slaves(&self) -> Vec<ReplicationPeer> {
        self.senders.peers()
    }

    /// Waits until all slaves have the whole log, at most for `limit`, and ends all connections.
    pub(crate) fn stop(&self, limit: Duration) {
        self.listener.close();
        self.senders.finish(limit);
        self.listener.stop();
    }
}

impl Senders {
    pub(super) fn new(parts: MasterParts) -> Self {
        Self { parts, slaves: Mutex::default(), stopping: AtomicBool::new(false) }
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    fn peers(&self) -> Vec<ReplicationPeer> {
        let log_end = self.parts.log.committed().get();
        let slaves = self.slaves.lock().clone();
        let peer = |slave: &Arc<Slave>| {
            let end = slave.end.load(Ordering::Acquire);
            ReplicationPeer {
                address: slave.address,
                end: PhysicalOffset::new(end),
                lag_bytes: log_end.saturating_sub(end),
                lag: slave.lag.lock().update(log_end, end, Instant::now()),
            }
        };
        slaves.iter().map(peer).collect()
    }

    /// Waits until all slaves have the whole log, at most for `limit`, and closes the connections.
    pub(super) fn finish(&self, limit: Duration) {
        let deadline = Instant::now() + limit;
        let end = self.parts.log.committed().get();
        let lacks = |slave: &Arc<Slave>| slave.end.load(Ordering::Acquire) < end;
        self.parts.copies.hurry();
        while self.slaves.lock().iter().any(lacks) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(2));
        }
        self.stopping.store(true, Ordering::Release);
        self.slaves.lock().iter().for_each(|slave| slave.link.close());
        self.parts.log.committed().interrupt();
    }

    /// Serves a slave until its connection ends.
    pub(super) fn serve(&self, link: Arc<dyn Link>, address: Option<SocketAddr>) {
        let name = address.map(|address| address.to_string()).unwrap_or_default();
        match self.serve_slave(link, address) {
            Ok(()) => tracing::info!(slave = name, "a slave has gone"),
            Err(error) if self.is_stopping() => {
                tracing::debug!(%error, slave = name, "a slave has gone");
            }
            Err(error) => tracing::warn!(%error, slave = name, "a slave was given up"),
        }
    }

    fn serve_slave(&self, link: Arc<dyn Link>, address: Option<SocketAddr>) -> Result<()> {
        let Some(begin) = receive_report(&*link)? else {
            return Ok(());
        };
        let next = self.first_to_send(begin).inspect_err(|_| {
            // An empty frame tells a slave of cairnlog where this log ends.
            let _ = send_frame(&*link, self.parts.log.committed().get(), &[]);
        })?;
        let slave = Arc::new(Slave {
            address,
            end: AtomicU64::new(0),
            lag: Mutex::new(Lag::new(Instant::now())),
            link,
            signal: Arc::default(),
        });
        let number = self.parts.copies.add(Arc::clone(&slave.signal));
        self.take_report(&slave, number, begin);
        self.slaves.lock().push(Arc::clone(&slave));
        let served = self.exchange(&slave, number, next);
        self.parts.copies.remove(number);
        self.slaves.lock().retain(|other| !Arc::ptr_eq(other, &slave));
        served
    }

    /// Sends the log on another thread, while this one receives reports.
    fn exchange(&self, slave: &Slave, number: u64, next: u64) -> Result<()> {
        std::thread::scope(|scope| {
            let send = || {
                let sent = self.send(slave, next);
                slave.link.close();
                sent
            };
            let thread = std::thread::Builder::new().name("cairn-ha-send".to_owned());
            let sender = thread.spawn_scoped(scope, send).map_err(|source| {
                Error::io("cannot start a thread", source).with_status(Status::OutOfMemory)
            })?;
            let received = self.receive(slave, number);
            slave.link.close();
            slave.signal.stop();
            self.parts.log.committed().interrupt();
            let sent = sender.join().unwrap_or_else(|_| {
                Err(Error::new(Status::Internal, "a thread for replication panicked"))
            });
            // If this thread closed the connection, the other one only noticed that it broke.
            received.and(sent)
        })
    }

    /// The position at which a slave resumes if its log ends at `end`. An empty one gets
    /// everything. One that asks from 1 on knows that the first byte is 0: RocketMQ would give a
    /// slave that asks from 0 on only its newest file.
    fn first_to_send(&self, end: u64) -> Result<u64> {
        let log = &self.parts.log;
        let first = log.min_offset();
        let last = log.committed().get();
        if end == 0 {
            return Ok(first);
        }
        let refused = |what| {
            let ends = format!("{first} to {last}");
            Err(Error::new(Status::OffsetOutOfRange, what).expected(ends, end))
        };
        if end < first {
            return refused("the slave lacks files that this master no longer has");
        }
        if end > last.max(1) {
            return refused("the log of the slave is longer than that of this master");
        }
        Ok(end)
    }

    fn take_report(&self, slave: &Slave, number: u64, end: u64) {
        slave.end.store(end, Ordering::Release);
        slave.lag.lock().update(self.parts.log.committed().get(), end, Instant::now());
        self.parts.copies.report(number, end);
        if self.parts.copies.are_needed() {
            self.parts.completions.wakeup();
        }
    }

    fn receive(&self, slave: &Slave, number: u64) -> Result<()> {
        while let Some(end) = receive_report(&*slave.link)? {
            let sent = self.parts.log.committed().get();
            if end > sent {
                let what = "the slave reports more than this master has sent";
                return Err(Error::new(Status::OffsetOutOfRange, what).expected(sent, end));
            }
            self.take_report(slave, number, end);
        }
        Ok(())
    }

    fn send(&self, slave: &Slave, mut next: u64) -> Result<()> {
        let broken = |source| Error::io("the connection broke", source);
        let log = &self.parts.log;
        let mut sent = Instant::now();
        while !self.is_stopping() {
            if let Some(pin) = log.pin(next) {
                let bytes = pin.bytes();
                let bytes = bytes.get(..FRAME_BYTES).unwrap_or(bytes);
                send_frame(&*slave.link, next, bytes).map_err(broken)?;
                pin.check(bytes.len())?;
                log.passed_forwards(next..next + bytes.len() as u64);
                next += bytes.len() as u64;
                sent = Instant::now();
                continue;
            }
            if next < log.min_offset() {
                let what = "the log files that the slave needs next were removed";
                return Err(Error::new(Status::OffsetOutOfRange, what).at_offset(next));
            }
            if sent.elapsed() >= HEARTBEAT {
                send_frame(&*slave.link, next, &[]).map_err(broken)?;
                sent = Instant::now();
            }
            if !self.parts.commits_groups && slave.signal.wait(Some(GATHER)) == Wake::Stopped {
                break;
            }
            let ended = || self.is_stopping() || slave.signal.is_stopped();
            log.committed().wait_past_unless(next, Some(sent + HEARTBEAT), ended);
        }
        Ok(())
    }
}
