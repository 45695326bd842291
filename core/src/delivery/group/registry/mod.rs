//! All groups of an open store, with or without members.
//!
//! `groups.rs` adds and removes members, and saves the offsets. Retention and the calls of an
//! operator use a group through `access.rs` (one queue), `steering.rs` (the whole group),
//! `filters.rs` and `progress.rs`. `pauses.rs` notices that the process did not run for a while.
//! `skipped.rs` gives a new filter the messages that its group has skipped.
//! `popped.rs` gives the groups the jobs that the POP consumers of a broker have left.
//! `long_jobs.rs` watches the jobs that have no time limit.

pub(super) mod access;
pub(super) mod filters;
pub(super) mod groups;
mod long_jobs;
pub(super) mod pauses;
pub(super) mod popped;
pub(super) mod progress;
pub(super) mod skipped;
pub(super) mod steering;
