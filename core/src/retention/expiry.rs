//! When a message goes under the rule `jobs`, although no group has finished it.

use cairnlog_log::MessageView;

use crate::delivery::group::rules::record::{expires_ms, first_stored_ms};
use crate::files::codec::properties::PROPERTY_RESULT;
use crate::state::OffsetSet;
use crate::writer::Writer;

/// When the messages of a claim expire.
#[derive(Debug)]
pub(super) enum Expiry {
    Never,
    /// At this age in milliseconds.
    OfDeadLetters(i64),
    WithoutGroup(WithoutGroup),
}

/// The rules for the messages of a queue that wait for a group.
#[derive(Debug)]
pub(super) struct WithoutGroup {
    /// The age that a program has named for all of them.
    pub(super) unconsumed_ms: Option<i64>,
    /// The age for those that are no jobs.
    pub(super) results_ms: Option<i64>,
    /// False if the topic has only broadcasts, or the records of a store or a broker.
    pub(super) has_jobs: bool,
    /// Those that a group has taken in time before it left. Their TTL does not count.
    pub(super) taken: OffsetSet,
}

/// Why a message has expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    DeadLetterAge,
    UnconsumedAge,
    TimeToLive,
    /// It is no job, and has had its time.
    NoJob,
}

impl Cause {
    /// What the log says when such messages are removed.
    pub(super) fn warning(self) -> Option<&'static str> {
        match self {
            Self::DeadLetterAge => Some("dead letters were removed after keep_dead_letters_hours"),
            Self::UnconsumedAge => {
                Some("messages without a group were removed after keep_unconsumed_hours")
            }
            Self::TimeToLive => Some("jobs without a group were removed, because they had expired"),
            Self::NoJob => None,
        }
    }
}

impl Expiry {
    pub(super) fn can_come(&self) -> bool {
        !matches!(self, Self::Never)
    }

    /// `None` while the message stays.
    pub(super) fn cause(&self, writer: &Writer, message: &MessageView) -> Option<Cause> {
        match self {
            Self::Never => None,
            Self::OfDeadLetters(keep_ms) => {
                (age_ms(writer, message) >= *keep_ms).then_some(Cause::DeadLetterAge)
            }
            Self::WithoutGroup(rules) => rules.cause(writer, message),
        }
    }
}

impl WithoutGroup {
    pub(super) fn is_job(&self, message: &MessageView) -> bool {
        self.has_jobs && message.property(PROPERTY_RESULT).is_none()
    }

    fn cause(&self, writer: &Writer, message: &MessageView) -> Option<Cause> {
        let age_ms = age_ms(writer, message);
        let is_older = |keep_ms: i64| age_ms >= keep_ms;
        let end_ms = expires_ms(&message.record())
            .filter(|_| !self.taken.contains(message.queue_offset().get()));
        let is_result = message.property(PROPERTY_RESULT).is_some();
        // The age must agree, so that a clock that is set ahead deletes nothing. A move adds such a
        // change to the first store time, but not to the born time. A job can be born long before
        // its TTL begins.
        let has_ttl_passed = end_ms.is_some_and(|end_ms| {
            let born_ms = if is_result { message.record().born_timestamp_ms() } else { i64::MAX };
            let begin_ms = born_ms.min(first_stored_ms(message));
            writer.clock.wall_ms() >= end_ms && is_older(end_ms.saturating_sub(begin_ms))
        });
        let is_too_old = self.unconsumed_ms.is_some_and(is_older);
        if !self.is_job(message) {
            let has_own_time = is_result && end_ms.is_some();
            let is_stale = !has_own_time && self.results_ms.is_some_and(is_older);
            (is_too_old || has_ttl_passed || is_stale).then_some(Cause::NoJob)
        } else if is_too_old {
            Some(Cause::UnconsumedAge)
        } else {
            has_ttl_passed.then_some(Cause::TimeToLive)
        }
    }
}

/// The time since a message was first stored.
pub(super) fn age_ms(writer: &Writer, message: &MessageView) -> i64 {
    writer.clock_steps.age_ms(message.physical_offset().get(), first_stored_ms(message))
}
