//! The status of replication, and the file through which other processes read it.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use crate::options::Role;
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Disk, IfExists, OsDisk};
use crate::types::offset::PhysicalOffset;

/// In the store's directory: the status for other processes, in JSON.
const STATUS_FILE: &str = "replication";
/// The most bytes of that file.
const MAX_BYTES: usize = 1 << 20;

/// The progress of replication. A master reports that of its slaves, and a slave its own.
#[derive(Debug, Clone, PartialEq)]
pub struct ReplicationStatus {
    /// The role of this store.
    pub role: Role,
    /// The physical offset after the last byte of this log.
    pub end: PhysicalOffset,
    /// Where a master listens for slaves. For a slave, the address of its master as the options
    /// have it.
    pub address: String,
    /// The connected slaves of a master, or the master of a slave if they are connected.
    pub peers: Vec<ReplicationPeer>,
    /// Why a slave has no master at present, if so.
    pub failure: Option<String>,
}

/// A machine that this store is connected with.
#[derive(Debug, Clone, PartialEq)]
pub struct ReplicationPeer {
    /// Its address. `None` if it is unknown.
    pub address: Option<SocketAddr>,
    /// The physical offset after the last byte that it has.
    pub end: PhysicalOffset,
    /// How many bytes the slave lacks.
    pub lag_bytes: u64,
    /// How old the newest message is that the slave has. 0 if it has them all.
    pub lag: Duration,
}

impl ReplicationStatus {
    /// The status of a store that is connected with no other machine.
    pub(crate) fn alone(role: Role, end: PhysicalOffset) -> Self {
        Self { role, end, address: String::new(), peers: Vec::new(), failure: None }
    }

    /// The status as JSON, with the names of the fields.
    #[must_use]
    pub fn to_json(&self) -> String {
        let peer = |peer: &ReplicationPeer| {
            json!({
                "address": peer.address.map(|address| address.to_string()),
                "end": peer.end.get(),
                "lag_bytes": peer.lag_bytes,
                "lag_ms": u64::try_from(peer.lag.as_millis()).unwrap_or(u64::MAX),
            })
        };
        json!({
            "role": self.role.name(),
            "end": self.end.get(),
            "address": self.address,
            "peers": self.peers.iter().map(peer).collect::<Vec<_>>(),
            "failure": self.failure,
        })
        .to_string()
    }

    fn from_json(status: &Value) -> Option<Self> {
        let peer = |peer: &Value| {
            Some(ReplicationPeer {
                address: peer["address"].as_str().and_then(|address| address.parse().ok()),
                end: PhysicalOffset::new(peer["end"].as_u64()?),
                lag_bytes: peer["lag_bytes"].as_u64()?,
                lag: Duration::from_millis(peer["lag_ms"].as_u64()?),
            })
        };
        Some(Self {
            role: status["role"].as_str()?.parse().ok()?,
            end: PhysicalOffset::new(status["end"].as_u64()?),
            address: status["address"].as_str()?.to_owned(),
            peers: status["peers"].as_array()?.iter().filter_map(peer).collect(),
            failure: status["failure"].as_str().map(str::to_owned),
        })
    }

    /// Writes the status for other processes.
    pub(crate) fn write(&self, disk: &dyn Disk, store: &Path) -> Result<()> {
        let path = store.join(STATUS_FILE);
        let next = path.with_extension("tmp");
        disk.remove(&next).if_exists().or_fail("cannot remove", &next)?;
        let file = disk.create(&next, 0).or_fail("cannot create", &next)?;
        let text = self.to_json();
        file.write_all_at(text.as_bytes(), 0).or_fail("cannot write", &next)?;
        disk.rename(&next, &path).or_fail("cannot write", &path)
    }

    /// The status that another process shows. `None` if there is none.
    pub(crate) fn read(store: &Path) -> Result<Option<Self>> {
        let path = store.join(STATUS_FILE);
        let text = OsDisk.read_whole(&path, MAX_BYTES).if_exists().or_fail("cannot read", &path)?;
        let status = text.and_then(|text| serde_json::from_slice(&text).ok());
        Ok(status.and_then(|status| Self::from_json(&status)))
    }

    /// Removes the file with the status.
    pub(crate) fn remove(disk: &dyn Disk, store: &Path) {
        // If this fails, nothing is lost: readers ignore the file while no process has the store
        // open.
        let _ = disk.remove(&store.join(STATUS_FILE));
    }
}
