//! Which member gets which message. The rules read no file and start no thread.
//!
//! `state.rs` has the members of a group, and gives them queues (`allocate.rs`) within its rate
//! (`rate.rs`) and its limits for keys (`keys.rs`). `position.rs` has one queue: its unacknowledged
//! messages (`by_offset.rs`), and what is known of earlier deliveries (`history.rs`).
//!
//! `order.rs` and `limits.rs` say how many messages a member may have at once. `isolation.rs` lets
//! a job run alone that may have killed its worker. `record.rs` tells the past of a job from its
//! record, and `errors.rs` has the errors of its last attempts.

pub(super) mod allocate;
pub(super) mod by_offset;
pub(super) mod errors;
pub(super) mod history;
pub(super) mod isolation;
pub(super) mod keys;
pub(super) mod limits;
#[cfg(test)]
mod model;
pub(super) mod order;
pub(super) mod position;
pub(super) mod rate;
pub(crate) mod record;
pub(super) mod state;
