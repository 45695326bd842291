//! The side of a shared store that calls its leader. Each process has it, also the leader's own,
//! whose calls need no socket.
//!
//! | File | Job |
//! |---|---|
//! | `attachment.rs`, `keepalive.rs` | keep a connection to the leader, and notice a failover |
//! | `log_view.rs` | knows the log's positions, from the files and from the leader's replies |
//! | `sync_forwarder.rs`, `tail_syncs.rs` | ask the leader for syncs: for appends, and for tails |
//! | `consumers.rs`, `context.rs` | list the consumers of this process, and have what they share |
//! | `consumer.rs`, `prefetch.rs` | poll for one consumer, and end its deliveries |
//! | `held.rs` | has the unacknowledged messages of a consumer |
//! | `unconfirmed.rs` | has the acknowledgements that the leader may not know yet |
//! | `ending_watcher.rs` | wakes the callers that wait for the result of a job |
//! | `checker.rs` | asks this process's transaction checker for the leader |

pub(super) mod attachment;
pub(super) mod checker;
pub(super) mod consumer;
pub(super) mod consumers;
mod context;
pub(super) mod ending_watcher;
mod held;
pub(super) mod keepalive;
pub(super) mod log_view;
mod prefetch;
pub(super) mod sync_forwarder;
mod tail_syncs;
mod unconfirmed;
