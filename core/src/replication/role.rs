//! Starts and ends the services that the role of a store needs.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairnlog_log::internals::Caller;

use super::following::MasterState;
use super::master::Master;
use super::own_log::ask_log;
use super::parts::ReplicationParts;
use super::slave::Slave;
use super::status::ReplicationStatus;
use super::stock_slave::{self, StockSlave};
use crate::options::Role;
use crate::protocol::listener::panicked;
use crate::protocol::peers::Peers;
use crate::protocol::remoting::{Answering, Command, Request, info_address};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Signal};
use crate::sys::sync::Mutex;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// How long closing a master waits for slaves that lack a part of the log.
const LAST_SENDS: Duration = Duration::from_secs(3);
/// How often a slave takes over the topics and offsets of its master.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);
/// The port on which a master sends its log if the options name none.
const DEFAULT_PORT: u16 = 10912;
/// How often the file with the status is written.
const SHOW_INTERVAL: Duration = Duration::from_secs(1);
/// Tests of the engine connect pairs of sockets instead.
const USES_NETWORK: bool = !cfg!(test);

/// The replication of an open store.
#[derive(Debug)]
pub(crate) struct Replication {
    pub(crate) parts: ReplicationParts,
    role: Mutex<Role>,
    master: Mutex<Option<Serving>>,
    slave: Mutex<Option<(Slave, ServiceThread)>>,
    following: Arc<MasterState>,
    /// Shows the status to other processes.
    showing: OnceLock<ServiceThread>,
    /// Held while the role changes.
    promoting: Mutex<()>,
}

/// The services of a master.
#[derive(Debug)]
struct Serving {
    master: Master,
    answering: Answering,
    stock_slave: Option<ServiceThread>,
}

impl Replication {
    pub(crate) fn new(parts: ReplicationParts) -> Self {
        Self {
            role: Mutex::new(parts.writer.options.role),
            parts,
            master: Mutex::default(),
            slave: Mutex::default(),
            following: Arc::default(),
            showing: OnceLock::new(),
            promoting: Mutex::default(),
        }
    }

    /// Starts what the role needs.
    pub(crate) fn start(self: &Arc<Self>) -> Result<()> {
        match self.parts.writer.options.role {
            _ if !USES_NETWORK => return Ok(()),
            Role::None => return Ok(()),
            Role::AsyncMaster | Role::SyncMaster => self.serve_slaves()?,
            Role::Slave => self.follow_master()?,
        }
        let replication = Arc::downgrade(self);
        let body = move |signal: &Signal| {
            let mut shown = None;
            while let Some(replication) = replication.upgrade() {
                let status = replication.status();
                if shown.as_ref() != Some(&status) {
                    let (disk, path) = replication.parts.disk_and_path();
                    if let Err(error) = status.write(&**disk, path) {
                        tracing::debug!(%error, "other processes do not see the replication");
                    }
                    shown = Some(status);
                }
                drop(replication);
                if signal.rest(SHOW_INTERVAL) {
                    return;
                }
            }
        };
        let thread = ServiceThread::start("cairn-ha-status", Arc::default(), body, panicked)?;
        self.showing.get_or_init(|| thread);
        Ok(())
    }

    fn serve_slaves(&self) -> Result<()> {
        let options = &self.parts.writer.options;
        let ip = options.listen_address()?;
        let peers = match options.replication_peers()? {
            Some(hosts) => Peers::Named(hosts),
            None => Peers::Readers {
                store_path: self.parts.path.clone(),
                log: Arc::clone(self.parts.writer.log.files()),
            },
        };
        let port = u16::try_from(options.ha_listen_port).ok().filter(|port| *port > 1);
        let port = port.unwrap_or(DEFAULT_PORT);
        let parts = self.parts.clone();
        let answer = move |request: Request, asked: &Command| match parts.answer(request)? {
            Some(body) => Ok(Some(Command::success(body))),
            None => stock_slave::answer_client(&parts, request, asked),
        };
        let answering = Answering::start(answer, SocketAddr::new(ip, port - 1), peers.clone())?;
        let master = Master::start(self.parts.of_master(), SocketAddr::new(ip, port), peers)?;
        tracing::info!(address = %master.address(), "listens for slaves");
        let stock_slave = StockSlave::start(&self.parts, master.address())?;
        *self.master.lock() = Some(Serving { master, answering, stock_slave });
        Ok(())
    }

    fn follow_master(&self) -> Result<()> {
        let parts = self.parts.clone();
        let following = Arc::clone(&self.following);
        let info = info_address(&parts.writer.options)?;
        let slave = Slave::start(parts.own_log()?, parts.writer.options.ha_master_address.clone())?;
        let master_end = slave.master_end();
        let body = move |signal: &Signal| {
            loop {
                let taken = ask_log(&info).and_then(|log| {
                    master_end(log.end);
                    following.take_state(&parts, &info)
                });
                if let Err(error) = taken {
                    tracing::debug!(%error, "topics and offsets of the master are not known");
                }
                if signal.rest(FOLLOW_INTERVAL) {
                    return;
                }
            }
        };
        let thread = ServiceThread::start("cairn-ha-follow", Arc::default(), body, panicked)?;
        *self.slave.lock() = Some((slave, thread));
        Ok(())
    }

    pub(crate) fn status(&self) -> ReplicationStatus {
        let end = self.parts.writer.log.files().published();
        let mut status = ReplicationStatus::alone(*self.role.lock(), PhysicalOffset::new(end));
        if let Some(Serving { master, .. }) = &*self.master.lock() {
            status.address = master.address().to_string();
            status.peers = master.slaves();
        }
        if let Some((slave, _)) = &*self.slave.lock() {
            let (master, failure) = slave.master(end);
            status.address.clone_from(&self.parts.writer.options.ha_master_address);
            status.peers.extend(master);
            status.failure = failure.map(|failure| failure.to_string());
        }
        status
    }

    /// Makes a slave a master, or a promoted async master a sync master. A slave calls `load` when
    /// its log is complete, and `deliver` when it takes appends.
    pub(crate) fn promote(
        &self,
        role: Role,
        load: impl FnOnce() -> Result<()>,
        deliver: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let writer = &self.parts.writer;
        let _one_at_a_time = self.promoting.lock();
        if ![Role::AsyncMaster, Role::SyncMaster].contains(&role) {
            return Err(Error::new(Status::InvalidArgument, "the new role must be a master's")
                .expected("async_master or sync_master", role.name()));
        }
        let was_slave = writer.log.is_copy();
        if was_slave {
            self.stop_copying();
            writer.log.pending_flush(Caller::WaitsHere)?.wait()?;
            self.following.take_positions(&self.parts)?;
            load()?;
            if USES_NETWORK {
                self.serve_slaves()?;
            }
        } else if writer.options.role != Role::Slave || role != Role::SyncMaster {
            return Err(Error::new(Status::InvalidArgument, "the store is not a slave"));
        }
        writer.log.copies().need(writer.options.needed_slaves(role));
        *self.role.lock() = role;
        if was_slave {
            writer.log.take_appends();
            deliver()?;
        }
        let path = self.parts.path.display();
        tracing::info!(%path, role = role.name(), "the slave is now a master");
        Ok(())
    }

    /// Ends the copying from a master.
    pub(crate) fn stop_copying(&self) {
        let slave = self.slave.lock().take();
        if let Some((slave, following)) = slave {
            following.stop();
            slave.stop();
            following.stop_and_join();
        }
    }

    /// Stops writing the status, and removes its file.
    pub(crate) fn stop_showing(&self) {
        if let Some(thread) = self.showing.get() {
            thread.stop_and_join();
            let (disk, path) = self.parts.disk_and_path();
            ReplicationStatus::remove(&**disk, path);
        }
    }

    /// Ends the sending to slaves. They get the rest of the log first, if they are fast enough.
    pub(crate) fn stop_sending(&self) {
        let serving = self.master.lock().take();
        if let Some(Serving { master, answering, stock_slave }) = serving {
            stock_slave.iter().for_each(ServiceThread::stop);
            master.stop(LAST_SENDS);
            answering.stop();
            stock_slave.iter().for_each(ServiceThread::stop_and_join);
        }
    }
}
