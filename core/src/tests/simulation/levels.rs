//! The exceptions for delay levels. In all other files, a level is a delay like any other.

use super::model::{Attempt, State, Wait};
use super::plan::{Job, Kind, When};

/// The copy of a job with a level waits for those in front of it that are due this much later.
const COPY_LATE_MS: i64 = 100;

impl Job {
    /// The job without what the store refuses together with a level.
    pub(super) fn allowed(self) -> Self {
        match (self.when, self.kind) {
            (When::Level(_), Kind::Plain | Kind::Unique(_)) => Self { expires: None, ..self },
            (When::Level(_), _) => Self { expires: None, kind: Kind::Plain, ..self },
            _ => self,
        }
    }
}

impl Wait {
    fn is_level(self) -> bool {
        matches!(self, Self::Level(_))
    }

    /// Whether a job keeps the id that its append has returned.
    pub(super) fn keeps_id(self) -> bool {
        !self.is_level()
    }

    /// Whether `cancel` finds the job. `cancel_ready` finds all.
    pub(super) fn can_be_cancelled(self) -> bool {
        !self.is_level()
    }

    /// How late a job may be when retention may have copied it.
    pub(super) fn late_ms_of_copy(self) -> i64 {
        if self.is_level() { COPY_LATE_MS } else { 0 }
    }
}

impl Attempt {
    /// Whether it is cancelled, but can stay in the list of scheduled jobs until it is due.
    pub(super) fn may_stay_listed(&self) -> bool {
        self.wait.is_level() && self.state == State::Cancelled && self.place.is_none()
    }
}
