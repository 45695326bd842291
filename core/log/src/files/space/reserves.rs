//! The reserve: space that the newest log file and the next one have for future records.
//!
//! Other programs take it for used, so it never takes a disk over a threshold. The store takes it
//! for free, so it gives the reserve back when the disk gets tight.

use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use super::{MAX_COPY_BYTES, PARTS_OF_DISK, SpaceAccount};
use crate::files::mapped::MappedFile;
use crate::runtime::error::Result;
use crate::runtime::metrics;
use crate::sys::disk::{Disk, DiskUsage};

/// So much after the end of a log is never given back, and counts as used. Readers look there, and
/// on a full tmpfs they could not read a page without space.
pub(crate) const LEAST_KEPT_BYTES: u64 = 64 << 10;
/// A file reserves one of so many parts of the room below the next threshold. When that room has
/// shrunk to half, the two files could fill it, and give back the difference.
const PARTS_OF_ROOM: u64 = 4;

/// The device of a directory. If the directory does not exist yet, that of its parent. It is not
/// taken from files, because overlay file systems report other devices for them.
pub fn device_of(disk: &dyn Disk, directory: &Path) -> u64 {
    // The first call follows a link. The second one finds the directory of a store that was moved.
    let device = |path| disk.device(path).or_else(|| Some(disk.find(path).ok()??.device));
    directory.ancestors().take(2).find_map(device).unwrap_or(0)
}

/// The device and the reserved bytes of the newest log file, and of the next one.
#[derive(Debug, Clone, Copy, Default)]
pub struct Reserves([[u64; 2]; 2]);

impl Reserves {
    /// Those of the process that has a store open.
    pub fn read(disk: &dyn Disk, store_path: &Path) -> Result<Self> {
        metrics::read_reserves(disk, store_path).map(Self)
    }

    /// How full a device would be without them.
    pub fn count_as_free(self, usage: DiskUsage, device: u64) -> DiskUsage {
        let there = self.0.iter().filter(|[own, _]| *own == device);
        usage.with_freed(there.map(|[_, bytes]| bytes.saturating_sub(LEAST_KEPT_BYTES)).sum())
    }
}

/// The disk of a log, at one moment.
#[derive(Debug, Clone, Copy)]
pub struct LogSpace {
    pub(super) usage: DiskUsage,
    pub(super) log_end: u64,
    /// By how much the log can grow.
    pub free_bytes: u64,
}

impl SpaceAccount {
    fn device_of_file(&self, file: &MappedFile) -> u64 {
        let own = self.directories.iter().find(|(path, _)| file.path().parent() == Some(path));
        own.map_or(0, |(_, device)| *device)
    }

    fn reserves(&self, created: &Weak<MappedFile>) -> Reserves {
        let newest = self.log.last();
        let newest_end = newest.as_ref().map_or(0, |newest| newest.end());
        let next = created.upgrade().filter(|file| file.start() >= newest_end);
        let log_end = self.log.published();
        let entry = |it: Arc<MappedFile>| [self.device_of_file(&it), it.reserved_after(log_end)];
        Reserves([newest, next].map(|file| file.map(entry).unwrap_or_default()))
    }

    /// What the system reports for a path, and the reserves that it takes for used. A reserve that
    /// grows meanwhile is too small here, and never too large.
    fn usage_and_reserves(&self, path: &Path) -> io::Result<(DiskUsage, Reserves)> {
        let created = self.created.lock();
        let reserves = self.reserves(&created);
        Ok((self.log.disk().usage(path)?, reserves))
    }

    /// How full the disk with a path is. `device` is that of the path.
    pub(super) fn usage(&self, path: &Path, device: u64) -> io::Result<DiskUsage> {
        self.usage_and_reserves(path).map(|(usage, reserves)| reserves.count_as_free(usage, device))
    }

    /// `None` if that is unknown, also because the next file can go to another disk.
    pub fn log_space(&self) -> Option<LogSpace> {
        let [(directory, device)] = &self.directories[..] else { return None };
        let log_end = self.log.published();
        let (usage, reserves) =
            self.usage_and_reserves(directory).ok().filter(|it| it.0.total_bytes > 0)?;
        let Reserves([[_, in_newest], [_, in_next]]) = reserves;
        let free_bytes =
            usage.available_bytes + in_newest + in_next.saturating_sub(LEAST_KEPT_BYTES);
        Some(LogSpace { usage: reserves.count_as_free(usage, *device), log_end, free_bytes })
    }

    /// Counts the reserve of a file that is not in the log yet.
    pub(crate) fn add_created(&self, file: &Arc<MappedFile>) {
        *self.created.lock() = Arc::downgrade(file);
    }

    /// Lets other processes count the reserves as free, too.
    pub(crate) fn show_reserves(&self) {
        self.metrics.show_reserves(self.reserves(&self.created.lock()).0);
    }

    /// How much stays reserved when the store is closed. On a full disk, retries need this space
    /// until retention can delete a file.
    pub fn kept_bytes(&self) -> u64 {
        if self.keeps_jobs { MAX_COPY_BYTES } else { LEAST_KEPT_BYTES }
    }

    fn usage_at_file(&self, file: &MappedFile) -> Option<DiskUsage> {
        self.usage(file.path(), self.device_of_file(file)).ok().filter(|it| it.total_bytes > 0)
    }

    fn max_reserve_on(&self, usage: DiskUsage) -> u64 {
        let max = match self.thresholds.room_below_next(usage) {
            Some(room) => (room / PARTS_OF_ROOM).max(LEAST_KEPT_BYTES),
            None => self.reserve_ahead_bytes.max(self.kept_bytes()),
        };
        max.min(usage.available_bytes / PARTS_OF_ROOM)
    }

    /// The most that a log file may reserve now.
    pub(crate) fn max_reserve(&self, file: &MappedFile) -> u64 {
        self.usage_at_file(file).map_or(u64::MAX, |usage| self.max_reserve_on(usage))
    }

    /// If the disk is too tight for the reserve of a file, calls `shrink` with the bytes that may
    /// stay. No measurement sees that half done.
    pub fn give_back(&self, file: &MappedFile, shrink: impl FnOnce(u64)) {
        let log_end = self.log.published();
        let reserved = file.reserved_after(log_end);
        if reserved <= 2 * LEAST_KEPT_BYTES {
            return;
        }
        let Some(usage) = self.usage_at_file(file) else { return };
        let max = self.max_reserve_on(usage);
        // A program that fills the disk would take at once what the jobs need to finish.
        let for_jobs = self.kept_bytes().min(usage.total_bytes / PARTS_OF_DISK);
        let least = if file.start() <= log_end { for_jobs } else { 0 }.max(LEAST_KEPT_BYTES);
        if reserved > least.max(2 * max) {
            let _no_measurement = self.created.lock();
            shrink(least.max(max));
        }
    }
}
