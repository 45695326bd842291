//! What becomes of a job that has failed.
//!
//! `backoff.rs` decides whether it gets another attempt, and when. `retry.rs` appends its copy to
//! the retry topic or to the dead letters. It also appends the copy of a job that moves to the
//! retry topic.

pub(super) mod backoff;
pub(super) mod retry;
