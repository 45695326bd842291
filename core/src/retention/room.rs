//! Decides whether removing log files can bring a full disk below a limit.
//!
//! It cannot if other files fill the disk. While a program holds messages of a removed file, the
//! space is not free yet. If a backup has a hard link to the file, the space never becomes free.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use super::CleanerParts;
use crate::files::codec::QueueKind;
use crate::files::mapped::MappedFile;
use crate::sys::disk::{Disk, DiskUsage};

/// The disk space that becomes free when a file is removed.
#[derive(Debug, Clone, Copy)]
struct Space {
    device: u64,
    bytes: u64,
}

impl Space {
    fn of(disk: &dyn Disk, file: &MappedFile) -> Self {
        let found = disk.find(file.path()).ok().flatten().filter(|found| found.links == 1);
        let bytes = found.map_or(0, |found| found.allocated_bytes);
        let directory = file.path().parent();
        Self { device: directory.map_or(0, |directory| device_of(disk, directory)), bytes }
    }
}

/// The device of a directory. If the directory does not exist yet, that of its parent. It is not
/// taken from files, because overlay file systems report other devices for them.
fn device_of(disk: &dyn Disk, directory: &Path) -> u64 {
    let found = directory.ancestors().take(2).find_map(|path| disk.find(path).ok().flatten());
    found.map_or(0, |found| found.device)
}

/// The removed files whose space is not free yet, because a program still holds messages of them.
#[derive(Debug, Default)]
pub(super) struct HeldFiles(Vec<(Weak<MappedFile>, Space)>);

impl HeldFiles {
    /// Calls `remove`, and adds the file if that succeeds.
    pub(super) fn note<T, E>(
        &mut self,
        disk: &dyn Disk,
        file: &Arc<MappedFile>,
        remove: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let space = Space::of(disk, file);
        let removed = remove()?;
        self.0.retain(|(file, _)| file.strong_count() > 0);
        self.0.push((Arc::downgrade(file), space));
        Ok(removed)
    }

    fn spaces(&self) -> impl Iterator<Item = Space> {
        self.0.iter().filter(|(file, _)| file.strong_count() > 0).map(|(_, space)| *space)
    }
}

/// Whether to remove a file that has not expired, because the disk is fuller than `percent`.
///
/// The file is removed only if removing files can help, and if the space that removed files still
/// hold would not be enough.
pub(super) fn helps(parts: &CleanerParts, held: &HeldFiles, percent: u32) -> bool {
    let disk = parts.writer.log.queue().disk();
    let held: Vec<Space> = held.spaces().collect();
    if falls_to(parts, &held, percent) {
        return false;
    }
    let mut files = parts.writer.log.queue().files();
    // The newest file is never removed.
    files.pop();
    let mut all = held;
    all.extend(files.iter().map(|file| Space::of(disk, file)));
    if let Some(queues) = &parts.queues {
        let queues = queues.queues.all();
        let units = |range: Range<u64>| range.end - range.start;
        let bytes = queues.iter().map(|queue| units(queue.range()) * queue.kind().unit_bytes());
        all.push(Space {
            device: device_of(disk, &parts.writer.disk_limit.store_path),
            bytes: bytes.sum(),
        });
    }
    falls_to(parts, &all, percent)
}

/// Whether at most `percent` of the disks with log and queues is used when these spaces are free.
fn falls_to(parts: &CleanerParts, freed: &[Space], percent: u32) -> bool {
    let disk = parts.writer.log.queue().disk();
    let fits = |usage: DiskUsage, directory: &Path| {
        let device = device_of(disk, directory);
        let bytes: u64 =
            freed.iter().filter(|space| space.device == device).map(|space| space.bytes).sum();
        let after = DiskUsage {
            free_bytes: usage.free_bytes.saturating_add(bytes),
            available_bytes: usage.available_bytes.saturating_add(bytes),
            ..usage
        };
        after.used_percent() <= percent
    };
    // One log directory with space is enough. See `Cleaner::measure`.
    let log = |path: &PathBuf| Some(fits(disk.usage(path).ok()?, path));
    let queues = |kind: QueueKind| {
        let (usage, directory) = parts.usage_of_queues(kind)?;
        Some(fits(usage, &directory))
    };
    parts.paths.writable().iter().filter_map(log).max() != Some(false)
        && QueueKind::ALL.into_iter().filter_map(queues).min() != Some(false)
}
