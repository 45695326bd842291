//! Which member gets which message. The rules read no file and start no thread.
//!
//! `state.rs` has the members of a group, and gives them queues (`allocate.rs`) within its rate
//! (`rate.rs`) and its limits for keys (`keys.rs`). `position.rs` has one queue: its unacknowledged
//! messages (`by_offset.rs`), and what is known of earlier deliveries (`history.rs`).

pub(super) mod allocate;
pub(super) mod by_offset;
pub(super) mod history;
pub(super) mod keys;
#[cfg(test)]
mod model;
pub(super) mod position;
pub(super) mod rate;
pub(super) mod state;
