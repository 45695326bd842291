//! The end of the log for tails. With synchronous flush, they return only durable messages.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::LogFollower;
use crate::checkpoint::{self, Notes, UNTRUSTED_CACHE};
use crate::commit_log::FollowLog;
use crate::runtime::error::Result;
use crate::runtime::watermark::Watermark;
use crate::sys::boot_id;
use crate::sys::sync::Mutex;

/// The least time between two readings of the checkpoint, while messages wait for their sync.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The durable end of a log that this process writes.
#[derive(Debug)]
pub struct DurableHere(pub Arc<Watermark>);

impl FollowLog for DurableHere {
    fn look(&self) {}

    fn limit(&self) -> u64 {
        self.0.get()
    }

    fn wait_past(&self, position: u64, deadline: Option<Instant>) -> bool {
        self.0.wait_past(position, deadline)
    }

    fn check(&self) -> Result<()> {
        Ok(())
    }
}

/// The end that another process allows to tails. It shows it in the file `metrics`.
#[derive(Debug)]
pub struct DurableThere(pub Arc<LogFollower>);

impl DurableThere {
    pub fn is_past(&self, position: u64) -> bool {
        self.0.log.committed().get() > position && self.limit() > position || self.check().is_err()
    }
}

impl FollowLog for DurableThere {
    fn look(&self) {
        self.0.look();
    }

    fn limit(&self) -> u64 {
        let Self(follower) = self;
        match follower.writer().and_then(|writer| writer.tail_limit()) {
            Some(limit) if limit >= follower.log.committed().get() => limit,
            Some(limit) if !follower.is_left_over(limit) => limit,
            Some(_) | None => u64::MAX,
        }
    }

    fn wait_past(&self, position: u64, deadline: Option<Instant>) -> bool {
        self.0.spin_and_wait(position, deadline, || self.is_past(position))
    }

    fn check(&self) -> Result<()> {
        self.0.check()
    }
}

/// When the checkpoint was last read, and the limit that it showed to be left over.
#[derive(Debug, Default)]
pub(super) struct LeftOver(Mutex<(Option<Instant>, Option<u64>)>);

impl LogFollower {
    /// Whether a limit says nothing about the present log: since its writer has ended, the machine
    /// was rebooted, the store was copied, or RocketMQ has continued it.
    fn is_left_over(&self, limit: u64) -> bool {
        let (checked, left_over) = &mut *self.left_over.0.lock();
        if *left_over != Some(limit) && checked.is_none_or(|at| at.elapsed() >= CHECK_INTERVAL) {
            *checked = Some(Instant::now());
            // The file may have been deleted, and the next writer then has another one.
            self.writer.lock().take();
            let read = checkpoint::read(self.log.disk(), &self.store_path);
            if let Ok(Some(checkpoint)) = read
                && !checkpoint.notes.is_some_and(is_of_this_boot)
            {
                *left_over = Some(limit);
            }
        }
        *left_over == Some(limit)
    }
}

/// Whether the notes may have been written here, since the machine was booted.
fn is_of_this_boot(notes: Notes) -> bool {
    let is_unknown = [0, UNTRUSTED_CACHE].contains(&notes.boot_id);
    !notes.copied && (is_unknown || boot_id().is_none_or(|id| id == notes.boot_id))
}
