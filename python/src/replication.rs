//! The replication status of a store.

use pyo3::prelude::*;

/// A machine with which a store is connected.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct ReplicationPeer {
    /// Its address, or None if it is unknown.
    pub(crate) address: Option<String>,
    /// The physical offset after the last byte that it has.
    pub(crate) end: u64,
    /// The replication lag of the slave, in bytes.
    pub(crate) lag_bytes: u64,
    /// How old the newest message is that the slave has, in seconds. 0 if it has them all.
    pub(crate) lag_seconds: f64,
}

#[pymethods]
impl ReplicationPeer {
    fn __repr__(&self) -> String {
        let address = self.address.as_deref().unwrap_or("None");
        format!("ReplicationPeer(address={address}, lag_bytes={})", self.lag_bytes)
    }
}

/// The role of a store in replication, and the replication lag.
#[pyclass(frozen, get_all, eq, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Debug)]
pub(crate) struct ReplicationStatus {
    /// `none`, `async_master`, `sync_master` or `slave`.
    pub(crate) role: String,
    /// The physical offset after the last byte of this log.
    pub(crate) end: u64,
    /// Where a master listens for slaves; for a slave the address of its master.
    pub(crate) address: String,
    /// The connected slaves of a master, or the master of a slave.
    pub(crate) peers: Vec<ReplicationPeer>,
    /// Why a slave has no master at present, or None.
    pub(crate) failure: Option<String>,
}

#[pymethods]
impl ReplicationStatus {
    fn __repr__(&self) -> String {
        let Self { role, end, peers, .. } = self;
        format!("ReplicationStatus(role={role}, end={end}, peers={})", peers.len())
    }
}

impl From<cairnlog::ReplicationStatus> for ReplicationStatus {
    fn from(status: cairnlog::ReplicationStatus) -> Self {
        let peer = |peer: &cairnlog::ReplicationPeer| ReplicationPeer {
            address: peer.address.map(|address| address.to_string()),
            end: peer.end.get(),
            lag_bytes: peer.lag_bytes,
            lag_seconds: peer.lag.as_secs_f64(),
        };
        Self {
            role: status.role.name().to_owned(),
            end: status.end.get(),
            address: status.address,
            peers: status.peers.iter().map(peer).collect(),
            failure: status.failure,
        }
    }
}
