//! The calls for replication.

use super::Store;
use crate::options::Role;
use crate::replication::{BrokerSettings, ReplicationStatus};
use crate::runtime::error::Result;
#[cfg(doc)]
use crate::types::status::Status;

impl Store {
    /// The role of this store in replication, and the progress of its slaves, or its own as a
    /// slave.
    #[must_use]
    pub fn replication_status(&self) -> ReplicationStatus {
        self.backend().replication_status()
    }

    /// Makes a slave the master, because its old master is gone for good.
    ///
    /// From now on the store takes appends, delivers delayed messages, and listens for slaves. Its
    /// appends do not wait for them; see [`Store::promote_to`]. The next opening needs
    /// `role = async_master` or `sync_master`. Make sure that the old master does not come back as
    /// one: its log and this one would diverge.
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
        self.backend().promote_to(role)
    }

    /// The settings with which a broker can continue with this store. If the store delivers delayed
    /// messages, this waits until a broker would repeat none after a close.
    #[doc(hidden)]
    pub fn settings_for_broker(&self) -> Result<BrokerSettings> {
        self.backend().settings_for_broker()
    }
}
