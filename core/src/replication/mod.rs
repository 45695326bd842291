//! Copies of a store on other machines, with RocketMQ's own protocol. So a slave of RocketMQ can
//! follow a store, and a store can follow a broker.
//!
//! 1. A master sends every committed record. So a slave gets a group of records while the master
//!    syncs them.
//! 2. A slave first compares its newest record with the master's. It reports what it has only after
//!    that.
//! 3. A slave appends whole records and blanks whose CRCs it has checked. So its log always ends
//!    where a record ends.
//! 4. Topics, offsets and settings are not in the log. A slave asks for them on the port before
//!    that of the log.

mod adopt;
mod compare;
mod following;
#[cfg(feature = "fuzzing")]
mod fuzzing;
mod incoming;
mod lag;
mod master;
mod own_log;
mod parts;
mod role;
mod slave;
mod status;
mod stock_slave;
#[cfg(test)]
mod tests;

pub(crate) use adopt::{adopt_options, ask_log_of_master};
#[cfg(feature = "fuzzing")]
pub(crate) use fuzzing::Sent;
#[cfg(feature = "fuzzing")]
pub use fuzzing::copied;
#[cfg(test)]
pub(crate) use incoming::Piece;
pub(crate) use parts::ReplicationParts;
pub use parts::{BrokerSettings, HiddenProgress};
pub(crate) use role::Replication;
pub use status::{ReplicationPeer, ReplicationStatus};
#[cfg(test)]
pub(crate) use {master::MasterParts, own_log::OwnLog, tests::ManualSlave};
