//! The calls for replication, and how a slave becomes a master.

use std::sync::Arc;

use super::{Inner, Store};
use crate::delivery::delay::Delays;
use crate::files::state::DelayOffsets;
use crate::options::Role;
use crate::replication::{BrokerSettings, ReplicationStatus};
use crate::runtime::error::Result;
#[cfg(doc)]
use crate::types::status::Status;

impl Store {
    /// The role of this store in replication, and how far its slaves are, or how far it is itself.
    #[must_use]
    pub fn replication_status(&self) -> ReplicationStatus {
        match self.here() {
            Ok(here) => here.replication.status(),
            // A shared store has no role in replication.
            Err(shared) => ReplicationStatus::alone(Role::None, shared.reader.max_offset()),
        }
    }

    /// Makes a slave the master, because its old master is gone for good.
    ///
    /// From now on the store takes appends, delivers delayed messages, and listens for slaves. Its
    /// appends do not wait for them; see [`Store::promote_to`]. The next opening needs
    /// `role = async_master` or `sync_master`. Make sure that the old master does not come back as
    /// one: its log and this one would grow apart.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the store is not a slave.
    /// - [`Status::Io`], [`Status::PermissionDenied`]: it cannot listen for slaves. It is a slave
    ///   still, but copies no more.
    pub fn promote(&self) -> Result<()> {
        self.promote_to(Role::AsyncMaster)
    }

    /// Like [`Store::promote`], and chooses the role. With [`Role::SyncMaster`], appends wait for
    /// `in_sync_replicas` machines, and fail until enough slaves are there.
    ///
    /// A store that was promoted to an async master can become a sync master later in this way,
    /// when it has a new slave.
    ///
    /// # Errors
    ///
    /// Those of [`Store::promote`], and [`Status::InvalidArgument`] for a role that is no master.
    pub fn promote_to(&self, role: Role) -> Result<()> {
        let inner = self.own()?;
        inner.writer.check()?;
        inner.replication.promote(role, || inner.load_copied(), || inner.deliver_copied())
    }

    /// The settings with which a broker can go on with this store. If the store delivers delayed
    /// messages, this waits until a broker would repeat none after a close.
    #[doc(hidden)]
    pub fn settings_for_broker(&self) -> Result<BrokerSettings> {
        let inner = self.own()?;
        inner.delays.as_deref().map_or(Ok(()), Delays::wait_for_timer)?;
        inner.replication.parts.settings_for_broker()
    }
}

impl Inner {
    /// Loads what opening loads in a master: the state that the copied log and files describe.
    fn load_copied(&self) -> Result<()> {
        let (log, dispatching) = (self.writer.log.queue(), self.dispatching()?);
        dispatching.dispatcher.dispatch_to(log.committed().get())?;
        let groups = self.groups()?;
        groups.fit_offsets();
        groups.persist()?;
        self.writer.partitioner.load(groups.topics());
        self.transactions.load(log, dispatching.queues(), groups)
    }

    /// Starts to deliver the delayed messages that the old master has left.
    fn deliver_copied(&self) -> Result<()> {
        if let Some(delays) = self.delays.as_ref().filter(|_| self.writer.options.schedule_enable) {
            let (disk, path) = self.dispatching()?.queues().place();
            delays.load(DelayOffsets::load(Arc::clone(disk), path)?)?;
            self.deliver_delayed();
        }
        Ok(())
    }
}
