//! RocketMQ's wire protocols, which replication and the client of a cluster share: requests and
//! their answers, the frames of a copied log, and the connections that carry them.

mod binary_header;
pub(crate) mod link;
pub(crate) mod listener;
pub(crate) mod peers;
pub(crate) mod remoting;
