//! What each process of a shared store has, also the leader, which is a client of itself.

pub(super) mod attachment;
pub(super) mod checker;
pub(super) mod consumer;
pub(super) mod consumers;
mod context;
pub(super) mod ending_follower;
mod held;
pub(super) mod keepalive;
pub(super) mod log_view;
mod prefetch;
pub(super) mod sync_forwarder;
mod unconfirmed;
