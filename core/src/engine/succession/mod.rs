//! Decides what happens to the jobs of a topic when groups come and go.
//!
//! The rules hold for each topic by itself. Of the rows for a group that begins, the first that
//! fits counts. In doubt a job stays, because a repeated job is better than a lost one.
//!
//! | The group | The jobs | File |
//! |---|---|---|
//! | begins after it was replaced (1) | It gets its successor's unfinished jobs. | `joining` |
//! | begins, and `replaces` another | It takes over the other's unfinished jobs. | `joining` |
//! | begins, and `continues` another | Both have the other's unfinished jobs. | `continuing` |
//! | begins after a predecessor (2) | It gets those that this has not finished. | `joining` |
//! | begins in any other way | `start_from` decides, also for jobs moved for others. | `joining` |
//! | has the topic and `replaces` another | A job stays unless one has finished it. | `merging` |
//! | has it, and `replaces` one that left | In a job queue, it gets the waiting jobs. | `merging` |
//! | `replaces` the same one again | They merge only after a rollback (3). | `rollback` |
//! | leaves a job queue | Its unfinished jobs wait, unless another group got them. | `leaving` |
//! | leaves any other store | No job waits for the next group. | `leaving` |
//!
//! 1. This needs the default start, or another group of the topic in `replaces` or `continues`. It
//!    does not hold if the group in `replaces` has left jobs that wait. The successor stays, so
//!    both get each job. The group also gets the jobs that the successor's filters have skipped.
//! 2. This needs the default start. A predecessor is a group that has left the topic, and
//!    `ConsumerOffsets::predecessor` chooses it.
//! 3. The return of a replaced group is a rollback only if its successor has finished no job that
//!    came since. Otherwise both groups stay.
//!
//! A replaced group leaves the topic. A group also leaves when it unsubscribes or is deleted.
//! `peer.rs` decides whether another group has got a job.

mod continuing;
mod joining;
mod leaving;
mod merging;
mod peer;
mod rollback;

pub(super) use leaving::Successor;
pub(super) use peer::is_single;
