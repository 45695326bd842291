//! Limits how often a failure is logged, because an outage repeats its failures.

use std::time::{Duration, Instant};

use crate::sys::sync::Mutex;

const WARN_EVERY: Duration = Duration::from_secs(60);

/// The time of the last warning.
#[derive(Debug, Default)]
pub(crate) struct WarningLimit(Mutex<Option<Instant>>);

impl WarningLimit {
    /// Whether the caller may log a warning now. If so, the next interval begins.
    pub(crate) fn allows(&self) -> bool {
        let mut warned_at = self.0.lock();
        let is_due = warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY);
        if is_due {
            *warned_at = Some(Instant::now());
        }
        is_due
    }
}
