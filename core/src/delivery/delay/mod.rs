//! Scheduled jobs. They wait in the topic of the timer, or in the queue of a delay level, and the
//! [job table](crate::jobs) has a row for each. When a job is due, a copy is appended to the
//! queue that it is meant for.
//!
//! 1. The store looks at a delay only when a caller appends a message. The delivered copy keeps its
//!    delay level, but is not delayed again.
//! 2. Jobs are delivered in the order of their due times. A delivery names the record that waited,
//!    so after a crash the log tells which jobs still wait.
//! 3. If a job cannot be delivered now, the store tries again, and later jobs wait for it. If it
//!    can never be delivered, the store skips and counts it. Both stay in the log until retention
//!    removes them.

mod append;
mod every;
mod framework;
mod list;
mod live;
mod query;
mod service;
mod timer;

pub(crate) use append::real_queue;
pub(crate) use every::Recurrence;
#[cfg(feature = "cluster")]
pub(crate) use every::RunContent;
pub use every::{Schedule, check_local_time_zone};
pub(crate) use framework::{Framework, framework_of};
pub(crate) use list::{ScheduleReader, Scheduled};
pub(crate) use live::{GROWTH_BYTES, LiveBytes};
pub use query::{DelayQuery, DelayedMessage, DelayedMessages};
pub(crate) use service::ScheduleMessageService;
pub(crate) use timer::{
    Cancellation, SeriesBy, cancel, deliver_now, every, skip_run, take_timer_state, timer_state,
};

/// How many delayed messages were delivered or skipped since the store was opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ScheduleCounts {
    pub(crate) delivered: u64,
    pub(crate) undeliverable: u64,
}
