//! The reasons for which a group appends a copy of a message.

use std::time::Duration;

use crate::job_types::jobs::JobError;
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, RETRY_TOPIC_PREFIX};

/// Why a group appends a copy of a message. `errors` are those of the attempts that have failed
/// since the record of the message was stored.
#[derive(Clone, Copy)]
pub(in crate::delivery::group) enum Transition<'a> {
    /// An attempt has failed, and another one follows.
    Retry { wait: Wait, errors: &'a [JobError] },
    /// The last attempt has failed.
    DeadLetter { errors: &'a [JobError] },
    /// A worker has put the job off for this time.
    Snooze(Duration),
    /// A POP consumer of a broker has left the message unacknowledged.
    PopTimeout { retry_topic: &'a str },
    /// A consumer on a cluster has given the message back.
    Release,
    /// An operator retries a dead letter.
    Revival,
    /// Retention is about to delete the log file of the message.
    Move { deliveries: Deliveries },
    /// The same, for one of several jobs that must move together to keep their order.
    OrderlyMove { deliveries: Deliveries },
    /// A new group gets a job that has moved for another one, out of the queue with this id.
    Adoption { queue_id: i32, deliveries: Deliveries },
    /// A new group gets a retry of this topic from the group that it continues. The retry can still
    /// wait in the timer.
    Continuation { topic: &'a str },
}

/// How long a copy waits before the group gets it.
#[derive(Clone, Copy)]
pub(in crate::delivery::group) enum Wait {
    Level(i32),
    Time(Duration),
}

/// What a group knows of the earlier deliveries of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deliveries {
    None,
    /// After a power failure, the group does not know.
    Unknown,
    Some,
}

impl<'a> Transition<'a> {
    /// The topic that gets the copy.
    pub(super) fn topic(self, group: &str) -> String {
        match self {
            Self::DeadLetter { .. } => format!("{DEAD_LETTER_TOPIC_PREFIX}{group}"),
            Self::PopTimeout { retry_topic } => retry_topic.to_owned(),
            _ => format!("{RETRY_TOPIC_PREFIX}{group}"),
        }
    }

    /// The failed attempts of the copy, if the original has so many.
    pub(super) fn failed_attempts(self, before: i32) -> i32 {
        match self {
            Self::Retry { .. } | Self::DeadLetter { .. } | Self::PopTimeout { .. } => {
                before.saturating_add(1)
            }
            Self::Snooze(_) | Self::Release | Self::Move { .. } | Self::OrderlyMove { .. } => {
                before
            }
            Self::Revival | Self::Adoption { .. } | Self::Continuation { .. } => 0,
        }
    }

    pub(super) fn wait(self) -> Option<Wait> {
        match self {
            Self::Retry { wait, .. } => Some(wait),
            Self::Snooze(delay) => Some(Wait::Time(delay)),
            _ => None,
        }
    }

    pub(super) fn errors(self) -> &'a [JobError] {
        match self {
            Self::Retry { errors, .. } | Self::DeadLetter { errors } => errors,
            _ => &[],
        }
    }

    /// Whether the caller makes many such copies. It checks the room for all, and syncs them once.
    pub(super) fn is_in_bulk(self) -> bool {
        self.is_move() || matches!(self, Self::Continuation { .. })
    }

    /// Whether the job only changes its place, and keeps its state.
    pub(super) fn is_move(self) -> bool {
        matches!(self, Self::Move { .. } | Self::OrderlyMove { .. } | Self::Adoption { .. })
    }
}
