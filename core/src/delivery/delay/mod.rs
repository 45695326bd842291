//! Delayed messages. They wait in a topic of their own. When a message is due, a copy is appended
//! to the queue that it is meant for. `timer` has the messages with a delay or a time. The other
//! files are about the delay levels, each of which has a queue:
//!
//! 1. The store looks at the delay level only when a caller appends a message. The delivered copy
//!    keeps all properties, the level included, but is not delayed again.
//! 2. The messages of a level are delivered in the order of their due times, and at least once. The
//!    level's offset moves after the copy was appended, and is stored only when the log is durable
//!    up to there. After a crash, the next open finds in the log which messages were delivered
//!    since then.
//! 3. If a message cannot be delivered now, the store tries again, and the level waits for it. If a
//!    message can never be delivered, the store skips and counts it. Both stay in the log until
//!    retention removes them.

mod append;
mod delays;
mod delivered;
mod every;
mod keep;
mod list;
mod live;
mod opening;
mod progress;
mod query;
mod runs;
mod service;
mod timer;
mod waiting;
mod withdrawn;

pub(crate) use append::real_queue;
pub(crate) use delays::Delays;
pub(crate) use every::Recurrence;
pub use every::{Schedule, check_local_time_zone};
pub(crate) use live::LiveBytes;
pub use query::{DelayQuery, DelayedMessage, DelayedMessages};
pub(crate) use service::ScheduleMessageService;
pub(crate) use timer::{SeriesBy, cancel, every, take_timer_state, timer_state};
pub(crate) use waiting::WaitingRetries;
pub(crate) use withdrawn::HeldLevels;

use std::sync::Arc;

use crate::files::clock::{Clock, ClockSteps};
use crate::files::mapped::MappedFileQueue;
use crate::files::state::delay_offsets::DelayOffsets;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::log::jobs::Jobs;
use crate::log::writer::Writer;
use crate::options::delay_levels::DelayLevels;
use crate::runtime::error::Error;
use crate::types::status::Status;

/// An opening searches the log for deliveries since the state files were written. So these are
/// written again after this many bytes of log, also if nothing was delivered.
const MAX_TO_SEARCH_BYTES: u64 = 64 << 20;
/// The parts of the store that the service uses.
#[derive(Debug)]
pub(crate) struct ScheduleParts {
    pub(crate) log: Arc<MappedFileQueue>,
    pub(crate) queues: Arc<ConsumeQueues>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) jumps: Arc<ClockSteps>,
    pub(crate) jobs: Arc<Jobs>,
    pub(crate) levels: DelayLevels,
    pub(crate) offsets: DelayOffsets,
    pub(crate) flush_interval_ms: u64,
    /// `None` for a reader, which only looks what waits.
    pub(crate) writer: Option<Arc<Writer>>,
}

/// How many delayed messages were delivered or skipped since the store was opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ScheduleCounts {
    pub(crate) delivered: u64,
    pub(crate) undeliverable: u64,
}

/// Whether an opening would have to search much of the log, because a state file was written when
/// the log ended at `noted`.
fn is_long_ago(log: &MappedFileQueue, noted: Option<u64>) -> bool {
    let from = noted.unwrap_or(0).max(log.min_offset());
    log.published().saturating_sub(from) > MAX_TO_SEARCH_BYTES
}

/// Whether a failed delivery may succeed later. It cannot if the message itself is wrong or
/// damaged.
fn can_be_cured(error: &Error) -> bool {
    // A log file became shorter while the store was open. That is no reason to skip its messages.
    error.status() == Status::WrongFileSize || !matches!(error.status().code(), 1..100 | 300..400)
}
