//! One member of a group, in the process that writes the store.
//!
//! `local_consumer.rs` has the calls of a consumer. `membership.rs` reads the messages that the
//! rules give to the member, within its `limits.rs`, and `prefetch.rs` takes some before they are
//! asked for. `failures.rs` ends each delivery that is not acknowledged. `isolation.rs` lets a job
//! run alone that may have killed its worker.

pub(super) mod failures;
pub(super) mod isolation;
pub(super) mod limits;
pub(super) mod local_consumer;
pub(super) mod membership;
pub(super) mod prefetch;
mod results;
