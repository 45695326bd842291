//! Refuses appends while the disk is too full for them, or the log has reached its limit.

use std::time::{Duration, Instant};

use super::Appender;
use crate::files::codec::properties::PROPERTY_FINISHES;
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::status::Status;

/// How often an append that waits for retention looks at the log.
const LOOK: Duration = Duration::from_millis(1);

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
        self.space.check_new(count, bytes)?;
        if self.wait_for_room() {
            return Ok(());
        }
        let what = format!("the log has reached its limit of {} bytes", self.max_log_bytes);
        Err(Error::new(Status::DiskUsageHigh, what).at_path(&self.space.store_path).advise(
            "finish the oldest jobs, retry or delete dead letters, let slaves catch up, keep \
             results for less time, or set a larger max_total_bytes",
        ))
    }

    /// Returns whether the log is within its limit. Waits while retention deletes the finished
    /// messages that it has kept until now.
    fn wait_for_room(&self) -> bool {
        let mut began = None;
        while self.is_log_full() {
            self.space.cleaner.wakeup();
            let waited = began.get_or_insert_with(Instant::now).elapsed();
            let max = Duration::from_millis(self.options.page_cache_busy_timeout_ms);
            if !self.space.can_free_log() || waited >= max {
                return false;
            }
            std::thread::sleep(LOOK);
        }
        true
    }
}
