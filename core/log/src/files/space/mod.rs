//! The account of a store's disk space. Refusals, retention, reserving and metrics all ask it.
//!
//! | Space | Counts as | Module |
//! |---|---|---|
//! | the *reserve* after the end of the log | free | `reserves` |
//! | the *ballast* of a job queue | used, but retention has it | `ballast` |
//! | the *room of retention* for its copies | free, but not for appends | `retention_room` |

pub(crate) mod ballast;
mod demand;
mod reserves;
mod retention_room;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use demand::Demand;
pub use demand::is_nearly_full;
pub(crate) use reserves::LEAST_KEPT_BYTES;
pub use reserves::{Reserves, device_of};
use retention_room::RetentionRoom;
pub use retention_room::{Need, Room, Rotation};

use crate::files::codec::QueueKind;
use crate::files::mapped::{MappedFile, MappedFileQueue, QueuePaths};
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Recorder;
use crate::runtime::service::Signal;
use crate::sys::disk::DiskUsage;
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// With this much free space, the disk of a job queue is not too full, however large it is.
const AMPLE_BYTES: u64 = 1 << 30;
/// The most of a log file that retention usually keeps room for. It is a log file of the preset.
const MAX_COPY_BYTES: u64 = 16 << 20;
/// That room is at most one of so many parts of a disk. That is half of what new jobs leave.
const PARTS_OF_DISK: u64 = 20;

/// How full a disk may be, in per cent.
#[derive(Debug, Clone, Copy)]
pub struct Thresholds {
    /// Above this, expired files are removed at any hour.
    pub any_hour: u32,
    /// Above this, files are removed although they have not expired.
    pub forcibly: u32,
    /// Above this, appends are refused.
    refusal: u32,
}

impl Thresholds {
    /// What happens above a threshold also happens above each later one.
    pub fn new(any_hour: u32, forcibly: u32, refusal: u32) -> Self {
        let forcibly = forcibly.min(refusal);
        Self { any_hour: any_hour.min(forcibly), forcibly, refusal }
    }

    /// The bytes that a disk can take without passing a threshold. `None` above all of them.
    fn room_below_next(self, usage: DiskUsage) -> Option<u64> {
        let ascending = [self.any_hour, self.forcibly, self.refusal];
        ascending.into_iter().find_map(|percent| usage.room_below(percent))
    }
}

/// How full the file systems are. `None` if that cannot be measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pressure {
    log_percent: Option<u32>,
    queues_percent: Option<u32>,
}

impl Pressure {
    fn percent(self) -> u32 {
        self.log_percent.max(self.queues_percent).unwrap_or(0)
    }

    pub fn is_above(self, percent: u32) -> bool {
        self.percent() > percent
    }

    pub fn is_unknown(self) -> bool {
        self.log_percent.is_none() || self.queues_percent.is_none()
    }
}

#[derive(Debug, Clone, Copy)]
pub struct SpaceSettings {
    pub thresholds: Thresholds,
    /// Whether the rule of retention is `jobs`.
    pub keeps_jobs: bool,
    /// Whether only `when_full` has chosen that rule, so that the store is a log and no job queue.
    pub deletes_only_for_room: bool,
    pub reserve_ahead_bytes: u64,
}

/// Knows what is used, reserved, held as ballast, and needed to get free again.
#[derive(Debug)]
pub struct SpaceAccount {
    pub store_path: PathBuf,
    pub thresholds: Thresholds,
    /// Asks retention for a pass.
    pub cleaner: Arc<Signal>,
    log: Arc<MappedFileQueue>,
    /// The directories for new log files, each with its device.
    directories: Vec<(PathBuf, u64)>,
    metrics: Arc<Recorder>,
    keeps_jobs: bool,
    deletes_only_for_room: bool,
    reserve_ahead_bytes: u64,
    /// The log file that was created last. It is locked while a reserve is being given back.
    created: Mutex<Weak<MappedFile>>,
    /// Whether retention moves jobs by itself, and so needs room.
    keeps_room: AtomicBool,
    room: Mutex<RetentionRoom>,
    demand: Demand,
    /// How full the file system is while appends are refused for it, in per cent. Otherwise 0.
    refusing_percent: AtomicU32,
    /// Up to this physical offset, no append needs a look at the disk.
    unchecked_end: AtomicU64,
}

impl SpaceAccount {
    pub fn new(
        store_path: &Path,
        settings: SpaceSettings,
        paths: &QueuePaths,
        log: &Arc<MappedFileQueue>,
        metrics: &Arc<Recorder>,
    ) -> Self {
        let SpaceSettings { thresholds, keeps_jobs, deletes_only_for_room, reserve_ahead_bytes } =
            settings;
        let with_device = |path: &PathBuf| (path.clone(), device_of(log.disk(), path));
        Self {
            store_path: store_path.to_owned(),
            thresholds,
            cleaner: Arc::default(),
            log: Arc::clone(log),
            directories: paths.writable().iter().map(with_device).collect(),
            metrics: Arc::clone(metrics),
            keeps_jobs,
            deletes_only_for_room,
            reserve_ahead_bytes,
            created: Mutex::default(),
            keeps_room: AtomicBool::new(false),
            room: Mutex::default(),
            demand: Demand::default(),
            refusing_percent: AtomicU32::new(0),
            unchecked_end: AtomicU64::new(u64::MAX),
        }
    }

    /// How full the disk of each log directory is, with its device. One with space is enough.
    pub fn log_disks(&self) -> impl Iterator<Item = (DiskUsage, u64)> {
        let measure =
            |(path, device): &(PathBuf, u64)| Some((self.usage(path, *device).ok()?, *device));
        self.directories.iter().filter_map(measure)
    }

    /// How full the disk of each kind of queues is, with its device.
    pub fn queue_disks(&self) -> impl Iterator<Item = (DiskUsage, u64)> {
        QueueKind::ALL.into_iter().filter_map(|kind| {
            let directory = self.store_path.join(kind.directory());
            let device = device_of(self.log.disk(), &directory);
            let usage = self.usage(&directory, device).or_else(|error| match error.kind() {
                io::ErrorKind::NotFound => self.usage(&self.store_path, device),
                _ => Err(error),
            });
            Some((usage.ok()?, device))
        })
    }

    /// Measures how full the file systems are, and refuses or allows appends accordingly.
    pub fn measure(&self) -> Pressure {
        let mut room = self.room.lock();
        let percent_of = |(usage, _): (DiskUsage, u64)| match usage.available_bytes {
            AMPLE_BYTES.. if self.keeps_jobs => 0,
            _ => usage.used_percent(),
        };
        let pressure = Pressure {
            log_percent: self.log_disks().map(percent_of).min(),
            queues_percent: self.queue_disks().map(percent_of).max(),
        };
        let is_full = pressure.is_above(self.thresholds.refusal);
        let percent = if is_full { pressure.percent() } else { 0 };
        let before = self.refusing_percent.swap(percent, Ordering::Relaxed);
        self.plan_next_check(&mut room);
        drop(room);
        let path = self.store_path.display();
        match (before, percent) {
            (0, 1..) => tracing::warn!(%path, percent, "the file system is too full: appends fail"),
            (1.., 0) => tracing::info!(%path, "there is space again: appends work"),
            _ => {}
        }
        pressure
    }

    /// Whether the disk was too full for new messages when it was last measured.
    pub fn is_refusing(&self) -> bool {
        self.refusing_percent.load(Ordering::Relaxed) > 0
    }

    /// Whether an append of so many bytes needs a check.
    #[inline(always)]
    pub(crate) fn may_refuse(&self, bytes: u64) -> bool {
        self.log.published() + bytes >= self.unchecked_end.load(Ordering::Relaxed)
    }

    /// Fails with [`Status::DiskUsageHigh`] if the disk is too full for `count` new messages.
    pub(crate) fn check_new(&self, count: u64, bytes: u64) -> Result<()> {
        if !self.may_refuse(bytes) {
            return Ok(());
        }
        if !self.is_refusing() {
            self.measure();
        }
        match self.refusing_percent.load(Ordering::Relaxed) {
            0 => self.check_new_jobs(count, bytes),
            percent => {
                let expected = format!("at most {} per cent in use", self.thresholds.refusal);
                Err(Error::new(Status::DiskUsageHigh, "the file system is too full for appends")
                    .at_path(&self.store_path)
                    .expected(expected, percent)
                    .advise("free space, or set a larger disk_space_warning_ratio"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fuller_file_system_presses() {
        let pressure = Pressure { log_percent: Some(40), queues_percent: Some(80) };
        assert!(pressure.is_above(79) && !pressure.is_above(80) && !pressure.is_unknown());
        let pressure = Pressure { log_percent: Some(91), queues_percent: None };
        assert!(pressure.is_above(90) && pressure.is_unknown());
        let pressure = Pressure { log_percent: None, queues_percent: None };
        assert!(!pressure.is_above(0));
    }
}
