//! Refuses appends while the disk is too full for them, or the log has reached its limit.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use super::Writer;
use crate::files::codec::properties::PROPERTY_FINISHES;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::Signal;
use crate::types::message::Message;
use crate::types::status::Status;

/// Whether the disk has room for new jobs. Retention measures that. The rest of the disk is the
/// reserve for all that finishes jobs.
#[derive(Debug)]
pub(crate) struct DiskLimit {
    pub(crate) store_path: PathBuf,
    /// Above this, appends are refused.
    pub(crate) max_percent: u32,
    /// How full the file system is while appends are refused for it, in per cent. Otherwise 0.
    pub(crate) refusing_percent: AtomicU32,
    /// The physical offset up to which appends may finish jobs. Retention needs the rest.
    pub(crate) finishing_end: AtomicU64,
    /// While the log is larger, appends are refused. 0 if its size does not matter.
    pub(crate) max_log_bytes: u64,
    /// Asks retention for a pass.
    pub(crate) cleaner: Arc<Signal>,
}

impl Writer {
    /// Fails with [`Status::DiskUsageHigh`] while the file system or the log is too full for a
    /// message of the program.
    #[inline(always)]
    pub(super) fn check_disk(&self, message: &Message<'_>) -> Result<()> {
        match self.disk_limit.refusing_percent.load(Ordering::Relaxed) {
            0 if self.disk_limit.max_log_bytes == 0 => Ok(()),
            percent => self.check_full_disk(message, percent),
        }
    }

    /// Whether the log has reached the limit at which it refuses appends.
    pub(crate) fn is_log_full(&self) -> bool {
        let max = self.disk_limit.max_log_bytes;
        let log = self.log.queue();
        max > 0 && log.published().saturating_sub(log.min_offset()) > max
    }

    #[cold]
    fn check_full_disk(&self, message: &Message<'_>, percent: u32) -> Result<()> {
        if percent == 0 && !self.is_log_full() {
            return Ok(());
        }
        if message.properties.iter().any(|(name, _)| *name == PROPERTY_FINISHES) {
            return self.check_reserve(0);
        }
        let DiskLimit { store_path, max_percent, max_log_bytes, cleaner, .. } = &self.disk_limit;
        if percent == 0 {
            cleaner.wakeup();
            let what = format!("the log has reached its limit of {max_log_bytes} bytes");
            return Err(Error::new(Status::DiskUsageHigh, what).at_path(store_path).advise(
                "finish the oldest jobs, retry or delete dead letters, let slaves catch up, keep \
                 results for less time, or set a larger max_total_bytes",
            ));
        }
        Err(Error::new(Status::DiskUsageHigh, "the file system is too full for appends")
            .at_path(store_path)
            .expected(format!("at most {max_percent} per cent in use"), percent))
    }

    /// Fails with [`Status::DiskFull`] if so many more bytes would take the room of retention.
    pub(crate) fn check_reserve(&self, bytes: u64) -> Result<()> {
        let end = self.log.queue().published().saturating_add(bytes);
        if end < self.disk_limit.finishing_end.load(Ordering::Relaxed) {
            return Ok(());
        }
        let what = "no space is left on the disk, except what retention needs to free more";
        Err(Error::new(Status::DiskFull, what).at_path(&self.disk_limit.store_path))
    }
}
