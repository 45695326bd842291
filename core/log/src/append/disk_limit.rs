//! Refuses appends while the disk is too full for them, or the log has reached its limit.

use std::time::{Duration, Instant};

use super::Appender;
use crate::files::codec::properties::PROPERTY_FINISHES;
use crate::followers::{CATCH_UP_OR_DELETE, FollowerProgress, followed_before};
use crate::options::RetentionRule;
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::status::Status;

/// How often an append that waits for retention looks at the log.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

impl Appender {
    /// Fails with [`Status::DiskUsageHigh`] while the file system or the log is too full for a
    /// message of the program.
    #[inline(always)]
    pub(super) fn check_disk(&self, message: &Message<'_>) -> Result<()> {
        self.check_disk_for(message, 1, message.body.len() as u64)
    }

    /// Like [`Self::check_disk`], for `count` such messages with so many bytes together.
    #[inline(always)]
    pub(super) fn check_disk_for(
        &self,
        message: &Message<'_>,
        count: u64,
        bytes: u64,
    ) -> Result<()> {
        if self.max_log_bytes == 0 && !self.space.may_refuse(bytes) {
            return Ok(());
        }
        self.check_limits(message, count, bytes)
    }

    /// Whether the log has reached the limit at which it refuses appends.
    pub fn is_log_full(&self) -> bool {
        let max = self.max_log_bytes;
        let log = self.commit_log.files();
        max > 0 && log.published().saturating_sub(log.min_offset()) > max
    }

    #[cold]
    fn check_limits(&self, message: &Message<'_>, count: u64, bytes: u64) -> Result<()> {
        if message.properties.iter().any(|(name, _)| *name == PROPERTY_FINISHES) {
            return self.space.check_outcome(bytes);
        }
        self.space.check_new(count, bytes).map_err(|error| self.with_keeper(error))?;
        if self.wait_for_room() {
            return Ok(());
        }
        let what = format!("the log has reached its limit of {} bytes", self.max_log_bytes);
        let advice = if self.options.consume_queue_enable {
            "finish the oldest jobs, retry or delete dead letters, let slaves catch up, keep \
             results for less time, or set a larger max_total_bytes"
        } else {
            "free it with remove_before, or with retention_enable and a scan that commits under a \
             name, or set a larger max_total_bytes"
        };
        let error = Error::new(Status::DiskUsageHigh, what).at_path(&self.space.store_path);
        Err(self.with_keeper(error.advise(advice)))
    }

    /// What the names say about the oldest file. `None` if its removal does not depend on them.
    pub(crate) fn oldest_followed(&self) -> Option<FollowerProgress> {
        let log = self.commit_log.files();
        let depends = self.options.deletes_behind_followers()
            || self.options.retention_rule == RetentionRule::Jobs;
        let [oldest, _] = log.first_two().filter(|_| depends)?;
        followed_before(log, oldest.end()).ok()
    }

    /// Lets the refusal of an append name the follower that keeps the oldest file.
    fn with_keeper(&self, refusal: Error) -> Error {
        match self.oldest_followed() {
            Some(FollowerProgress::Needed(keeper)) => {
                refusal.advise(format!("{keeper}; {CATCH_UP_OR_DELETE}"))
            }
            _ => refusal,
        }
    }

    /// Whether retention is about to free the log.
    fn can_free_log(&self) -> bool {
        let follows_names =
            self.options.deletes_behind_followers() || self.space.can_free_behind_names();
        self.space.can_free_log()
            || follows_names && matches!(self.oldest_followed(), Some(FollowerProgress::Passed))
            // The cleaner can have removed the file since the look at the size.
            || !self.is_log_full()
    }

    /// Returns whether the log is within its limit. Waits while retention deletes the finished
    /// messages that it has kept until now.
    fn wait_for_room(&self) -> bool {
        let mut began = None;
        while self.is_log_full() {
            self.space.cleaner.wakeup();
            let waited = began.get_or_insert_with(Instant::now).elapsed();
            let max = Duration::from_millis(self.options.page_cache_busy_timeout_ms);
            if !self.can_free_log() || waited >= max {
                return false;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        true
    }
}
