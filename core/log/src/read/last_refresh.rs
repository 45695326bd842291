//! Decides when a reader looks again at files that it keeps.

use std::time::Instant;

use super::follow::LIST_LATER;

/// When a reader has last looked at some files by their names. The default is never.
#[derive(Debug, Clone, Copy, Default)]
pub struct LastRefresh(Option<(Instant, u64)>);

impl LastRefresh {
    /// `log_min` is the physical offset at which the log begins.
    pub fn now(log_min: u64) -> Self {
        Self(Some((Instant::now(), log_min)))
    }

    /// Whether the next look is due: after a second, and after retention has removed a log file.
    pub fn is_old(self, log_min: u64) -> bool {
        self.0.is_none_or(|(at, min)| min != log_min || at.elapsed() >= LIST_LATER)
    }
}
