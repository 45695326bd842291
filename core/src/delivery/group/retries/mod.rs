//! What becomes of a job that has failed.
//!
//! `backoff.rs` decides whether it gets another attempt, and when. `retry.rs` appends its copy to
//! the retry topic or to the dead letters, with its last errors (`errors.rs`). `dead_letters.rs`
//! retries and deletes those. `popped.rs` takes back the jobs that the POP consumers of a broker
//! have left.

pub(super) mod backoff;
pub(crate) mod dead_letters;
pub(super) mod errors;
pub(super) mod popped;
pub(super) mod retry;
