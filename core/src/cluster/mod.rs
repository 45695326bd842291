//! The backend of a store that is a cluster of RocketMQ 5: `rocketmq://nameserver:9876`.
//!
//! It is a client of RocketMQ's remoting protocol. Each call has the guarantee that it has in a
//! directory, or the weaker one in `docs/reference/cluster.md`, or it fails with
//! [`Status::Unsupported`](crate::Status::Unsupported).
//!
//! `client` has connections, routes and records. `producer` appends, `queues` reads, and `consumer`
//! takes jobs with POP. `backend` puts them together.

mod address;
mod backend;
mod client;
mod consumer;
mod flush;
mod fork;
mod offsets;
mod producer;
mod queues;
mod retry_queues;
mod row_topics;
mod rows;
mod series;
#[cfg(test)]
mod tests;
mod timer;
mod transactions;

#[cfg(feature = "fuzzing")]
pub use client::fuzzing::answered;
pub(crate) use fork::ClusterHandle;
