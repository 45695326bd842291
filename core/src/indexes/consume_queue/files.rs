//! The files of a queue. All units have the same size, and are numbered from the beginning of the
//! queue.

mod follow;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use super::completeness::Completeness;
use super::damaged::UnreadableParts;
use super::handles::HandleCache;
use super::unit::{DecodedUnit, Unit, Units, partition_point};
use crate::collections::OrderedSet;
use crate::files::codec::QueueKind;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};
use crate::sys::sync::{Mutex, RwLock};

/// The number of fillers to read at once when looking for the unit before them.
const FILLERS_READ: u64 = 256;
/// The number of units at the beginning of a file to read at once when looking for its last unit.
const HEAD_UNITS: u64 = 64;

/// What all queues of a store share.
#[derive(Debug)]
pub(super) struct QueueFilesContext {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) handles: HandleCache,
    /// The first sync that failed. After that, no later sync can be trusted.
    pub(super) sync_failed: OnceLock<Error>,
    /// The number of places where the log skips queue offsets, and the first of them, since the
    /// last warning. There may be one in each queue.
    pub(super) skipped: AtomicU64,
    pub(super) first_skipped: Mutex<Option<String>>,
    /// Not set if recovery has found none.
    pub(super) unreadable: OnceLock<UnreadableParts>,
    pub(super) completeness: Completeness,
}

impl QueueFilesContext {
    pub(super) fn new(disk: Arc<dyn Disk>, handles: HandleCache) -> Self {
        let skipped = AtomicU64::new(0);
        let first_skipped = Mutex::default();
        let sync_failed = OnceLock::new();
        let unreadable = OnceLock::new();
        let completeness = Completeness::default();
        Self { disk, handles, sync_failed, skipped, first_skipped, unreadable, completeness }
    }
}

/// The directory, kind and file size of a queue.
#[derive(Debug)]
pub(super) struct QueueDirectory {
    /// The queue's serial number in this process.
    pub(super) serial: u64,
    pub(super) kind: QueueKind,
    pub(super) path: PathBuf,
    pub(super) file_bytes: u64,
}

/// The files of a queue, each named by the byte offset at which it begins. Only one thread writes.
#[derive(Debug)]
pub(super) struct QueueFiles {
    shared: Arc<QueueFilesContext>,
    directory: QueueDirectory,
    /// The byte offsets at which the files begin, ascending.
    starts: RwLock<Vec<u64>>,
    unsynced: Mutex<Unsynced>,
}

/// What was written since the last sync.
#[derive(Debug, Default)]
struct Unsynced {
    /// The files that were written, by the byte offsets at which they begin.
    starts: OrderedSet<u64>,
    /// Whether a file was created whose directory entry is not durable yet.
    made_file: bool,
}

/// Units without a gap that wait to be written.
#[derive(Debug)]
pub(super) struct Run {
    /// The number of the first unit.
    pub(super) first: u64,
    pub(super) bytes: Vec<u8>,
}

impl QueueFiles {
    pub(super) fn new(
        shared: &Arc<QueueFilesContext>,
        directory: QueueDirectory,
        starts: Vec<u64>,
    ) -> Self {
        let shared = Arc::clone(shared);
        let starts = RwLock::new(starts);
        Self { shared, directory, starts, unsynced: Mutex::default() }
    }

    /// Records that the log skips queue offsets here. `location` describes the first such place.
    pub(super) fn mark_skipped(&self, location: impl FnOnce() -> String) {
        self.shared.first_skipped.lock().get_or_insert_with(location);
        self.shared.skipped.fetch_add(1, Ordering::Relaxed);
    }

    /// Records that the queue lacks a record that ends at this physical offset.
    pub(super) fn mark_incomplete(&self, end: u64) {
        self.shared.completeness.mark_queues_lack(end);
    }

    pub(super) fn unreadable(&self) -> Option<&UnreadableParts> {
        self.shared.unreadable.get()
    }

    pub(super) fn kind(&self) -> QueueKind {
        self.directory.kind
    }

    pub(super) fn file_bytes(&self) -> u64 {
        self.directory.file_bytes
    }

    fn unit_bytes(&self) -> u64 {
        self.directory.kind.unit_bytes()
    }

    fn units_per_file(&self) -> u64 {
        self.directory.file_bytes / self.unit_bytes()
    }

    fn path(&self, start: u64) -> PathBuf {
        self.directory.path.join(format!("{start:020}"))
    }

    /// The byte offset at which the file with this unit begins.
    fn start_of(&self, number: u64) -> u64 {
        number / self.units_per_file() * self.directory.file_bytes
    }

    /// The number of the first unit in a file.
    fn first_in(&self, start: u64) -> u64 {
        start / self.unit_bytes()
    }

    /// The number of the first unit in the file that contains unit `number`.
    pub(super) fn first_beside(&self, number: u64) -> u64 {
        self.first_in(self.start_of(number))
    }

    /// One past the number of the last unit in the file that contains unit `number`.
    pub(super) fn end_beside(&self, number: u64) -> u64 {
        self.first_beside(number) + self.units_per_file()
    }

    /// The number of the first unit in the oldest file.
    pub(super) fn first(&self) -> u64 {
        self.starts.read().first().map_or(0, |start| self.first_in(*start))
    }

    /// The number of files that begin before unit `number`.
    pub(super) fn count_before(&self, number: u64) -> u64 {
        let starts = self.starts.read();
        starts.partition_point(|start| self.first_in(*start) < number) as u64
    }

    /// The number of the first unit in the next file after the one that contains unit `number`.
    pub(super) fn first_after(&self, number: u64) -> Option<u64> {
        let start = self.start_of(number);
        let starts = self.starts.read();
        starts.iter().find(|&&file| file > start).map(|file| self.first_in(*file))
    }

    /// The file that contains a unit, and the unit's byte position in the queue.
    pub(super) fn locate(&self, number: u64) -> (PathBuf, u64) {
        (self.path(self.start_of(number)), number * self.unit_bytes())
    }

    #[inline]
    fn handle(&self, start: u64) -> Result<Arc<dyn DiskFile>> {
        let path = || self.path(start);
        self.shared
            .handles
            .get(&*self.shared.disk, (self.directory.serial, start), path)
            .map_err(|source| Error::io("cannot open", source).at_path(path()))
    }

    /// Whether the file with this unit is open.
    pub(super) fn is_open(&self, number: u64) -> bool {
        self.shared.handles.find((self.directory.serial, self.start_of(number))).is_some()
    }

    pub(super) fn units_in(&self, run: &Run) -> u64 {
        run.bytes.len() as u64 / self.unit_bytes()
    }

    /// Writes a run, and creates the files for it if they are missing.
    pub(super) fn write(&self, run: &Run) -> Result<()> {
        let mut unsynced = self.unsynced.lock();
        let mut number = run.first;
        let mut bytes = &run.bytes[..];
        while !bytes.is_empty() {
            let start = self.start_of(number);
            let position = number * self.unit_bytes() - start;
            let room = self.directory.file_bytes - position;
            let part = usize::try_from(room).unwrap_or(usize::MAX).min(bytes.len());
            let (now, later) = bytes.split_at(part);
            self.make_file(start, &mut unsynced)?;
            self.handle(start)?
                .write_all_at(now, position)
                .map_err(|source| Error::io("cannot write", source).at_path(self.path(start)))?;
            unsynced.starts.insert(start);
            number += now.len() as u64 / self.unit_bytes();
            bytes = later;
        }
        Ok(())
    }

    fn make_file(&self, start: u64, unsynced: &mut Unsynced) -> Result<()> {
        if self.starts.read().binary_search(&start).is_ok() {
            return Ok(());
        }
        let disk = &*self.shared.disk;
        let path = self.path(start);
        disk.create_directory(&self.directory.path).or_fail("cannot create", &path)?;
        let file = match disk.create(&path, self.directory.file_bytes) {
            // An earlier attempt created the file, and failed afterwards.
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {
                disk.open(&path, Access::Write)
            }
            other => other,
        };
        let file = file.or_fail("cannot create", &path)?;
        self.shared.handles.insert((self.directory.serial, start), file.into());
        unsynced.made_file = true;
        self.add(start);
        Ok(())
    }

    /// Adds a file to the list.
    fn add(&self, start: u64) {
        let mut starts = self.starts.write();
        if let Err(location) = starts.binary_search(&start) {
            starts.insert(location, start);
        }
    }

    /// Syncs everything to the device that was written since the last call. If files were created,
    /// returns their directory, whose entries are not durable yet.
    pub(super) fn sync(&self) -> Result<Option<&Path>> {
        let (starts, made_file) = {
            let mut unsynced = self.unsynced.lock();
            (unsynced.starts.clone(), std::mem::take(&mut unsynced.made_file))
        };
        for start in starts {
            // A file that cannot be opened stays in the list for the next call.
            let file = self.handle(start).inspect_err(|_| {
                self.unsynced.lock().made_file |= made_file;
            })?;
            self.unsynced.lock().starts.remove(&start);
            file.sync_to_device(made_file).map_err(|source| {
                let error = Error::io("cannot sync", source).at_path(self.path(start));
                let _ = self.shared.sync_failed.set(error.clone());
                error
            })?;
        }
        Ok(made_file.then_some(&*self.directory.path))
    }

    /// The number of files that were written since the last sync, and one more for their directory
    /// if it has a new entry.
    pub(super) fn needed_syncs(&self) -> usize {
        let unsynced = self.unsynced.lock();
        unsynced.starts.len() + usize::from(unsynced.made_file)
    }

    /// Forgets what was written, before a sync of the whole file system.
    pub(super) fn forget_unsynced(&self) {
        *self.unsynced.lock() = Unsynced::default();
    }

    /// Reads units of one file, from number `from` up to `to` or the end of the file. Returns none
    /// if the file is missing.
    pub(super) fn read(&self, from: u64, to: u64) -> Result<Units> {
        let start = self.start_of(from);
        let none = Units { kind: self.kind(), first: from, bytes: Vec::new() };
        if self.starts.read().binary_search(&start).is_err() {
            return Ok(none);
        }
        match self.handle(start) {
            // Retention removed the file in the meantime.
            Err(error) if error.is_not_found() => Ok(none),
            file => self.read_open(&*file?, from, to),
        }
    }

    /// Does the same with an open file.
    fn read_open(&self, file: &dyn DiskFile, from: u64, to: u64) -> Result<Units> {
        let start = self.start_of(from);
        let count = (self.first_in(start) + self.units_per_file()).min(to).saturating_sub(from);
        let mut bytes = vec![0; usize::try_from(count * self.unit_bytes()).unwrap_or(0)];
        let filled = file
            .read_full_at(&mut bytes, from * self.unit_bytes() - start)
            .map_err(|source| Error::io("cannot read", source).at_path(self.path(start)))?;
        bytes.truncate(filled);
        Ok(Units { kind: self.kind(), first: from, bytes })
    }

    pub(super) fn unit(&self, number: u64) -> Result<DecodedUnit> {
        let units = self.read(number, number + 1)?;
        Ok(units.iter().next().map_or(DecodedUnit::Free, |(_, decoded)| decoded))
    }

    /// The unit before `number`. If it is missing or a filler, this is the last unit of an earlier
    /// file.
    pub(super) fn unit_before(&self, number: u64) -> Result<Option<Unit>> {
        let starts = self.starts.read().clone();
        let firsts = starts.into_iter().rev().map(|start| self.first_in(start));
        for first in firsts.filter(|first| *first < number) {
            let last = (first + self.units_per_file()).min(number) - 1;
            if let DecodedUnit::Unit(unit) = self.unit(last)? {
                return Ok(Some(unit));
            }
        }
        Ok(None)
    }

    /// One past the number of the last unit for which `wanted` is true. In each file, all units for
    /// which it is true must come before the others.
    pub(super) fn end_of(&self, mut wanted: impl FnMut(DecodedUnit) -> bool) -> Result<u64> {
        let starts = self.starts.read().clone();
        for &start in starts.iter().rev() {
            let used = self.count_units(start, &mut wanted)?;
            if used > 0 {
                return Ok(self.first_in(start) + used);
            }
        }
        Ok(0)
    }

    /// The number of the first unit below `end` for which `wanted` is false, or `end` if there is
    /// none.
    pub(super) fn first_not(
        &self,
        end: u64,
        mut wanted: impl FnMut(DecodedUnit) -> bool,
    ) -> Result<u64> {
        let starts = self.starts.read().clone();
        for start in starts {
            let first = self.first_in(start);
            let past = first + self.units_per_file().min(end.saturating_sub(first));
            let passed = self.count_units(start, &mut wanted)?;
            if first + passed < past {
                return Ok(first + passed);
            }
        }
        Ok(end)
    }

    /// The number of units at the beginning of a file for which `wanted` is true. A filler may
    /// belong to the inner batch before it, so `wanted` gets the last unit before the filler
    /// instead.
    fn count_units(&self, start: u64, wanted: &mut dyn FnMut(DecodedUnit) -> bool) -> Result<u64> {
        let path = self.path(start);
        // Loading a queue reads its newest file several times, so that file stays open. Older files
        // can have hard links, and must not be opened for writing.
        let is_newest = self.starts.read().last() == Some(&start);
        let file = if is_newest {
            self.handle(start)?
        } else {
            self.shared.disk.open(&path, Access::Read).or_fail("cannot read", &path)?.into()
        };
        let first = self.first_in(start);
        // Most queues are short. One read is enough to find their end.
        let head = self.read_head(&*file, first).or_fail("cannot read", &path)?;
        let known = head.iter().position(|decoded| !wanted(*decoded));
        if let Some(count) = known {
            return Ok(count as u64);
        }
        let count = partition_point(head.len() as u64..self.units_per_file(), |unit| {
            let mut decoded = self.read_from(&*file, first, unit..unit + 1)?;
            let mut end = unit;
            while decoded == DecodedUnit::Filler && end > 0 {
                let begin = end.saturating_sub(FILLERS_READ);
                decoded = self.read_from(&*file, first, begin..end)?;
                end = begin;
            }
            Ok(wanted(decoded))
        });
        count.or_fail("cannot read", &path)
    }

    /// The first units of a file, up to the first filler.
    fn read_head(&self, file: &dyn DiskFile, first: u64) -> std::io::Result<Vec<DecodedUnit>> {
        let count = HEAD_UNITS.min(self.units_per_file());
        let mut bytes = vec![0; usize::try_from(count * self.unit_bytes()).unwrap_or(0)];
        let filled = file.read_full_at(&mut bytes, 0)?;
        bytes.truncate(filled);
        let units = Units { kind: self.directory.kind, first, bytes };
        let known = units.iter().map(|(_, decoded)| decoded);
        Ok(known.take_while(|decoded| *decoded != DecodedUnit::Filler).collect())
    }

    /// The last of these units that is not a filler, or a filler if all are.
    fn read_from(
        &self,
        file: &dyn DiskFile,
        first: u64,
        units: Range<u64>,
    ) -> std::io::Result<DecodedUnit> {
        let size = self.unit_bytes();
        let mut bytes = vec![0; usize::try_from((units.end - units.start) * size).unwrap_or(0)];
        file.read_full_at(&mut bytes, units.start * size)?;
        let units = Units { kind: self.directory.kind, first: first + units.start, bytes };
        let last = units
            .iter()
            .map(|(_, decoded)| decoded)
            .filter(|decoded| *decoded != DecodedUnit::Filler)
            .last();
        Ok(last.unwrap_or(DecodedUnit::Filler))
    }

    /// Durably removes the units from `end` on: zeros the rest of the file that contains `end`, and
    /// deletes the later files. The log was cut there, so the next appends will write records at
    /// the positions to which the old units point.
    pub(super) fn cut(&self, end: u64, stale: StaleUnits) -> Result<()> {
        let end_bytes = end * self.unit_bytes();
        let starts = self.starts.read().clone();
        for start in starts.into_iter().rev() {
            if start >= end_bytes {
                self.remove_file(start)?;
                continue;
            }
            let path = self.path(start);
            let from = end_bytes - start;
            zero_after(&*self.shared.disk, &path, from..self.directory.file_bytes, stale)
                .or_fail("cannot cut", &path)?;
            break;
        }
        Ok(())
    }

    /// Deletes files whose units all point below `log_min`, oldest first. Keeps a file unless the
    /// next one begins with a unit that points below `synced`. Adds the number of deleted files to
    /// `removed`.
    pub(super) fn remove_before(&self, log_min: u64, synced: u64, removed: &mut u64) -> Result<()> {
        loop {
            let (start, next) = match self.starts.read()[..] {
                [first, second, ..] => (first, second),
                _ => return Ok(()),
            };
            let gone = self.count_units(start, &mut |decoded| {
                decoded.passes(|unit| unit.physical_offset < log_min)
            })?;
            let first_of_next = self.unit(self.first_in(next))?;
            let next_index_is_kept = first_of_next.passes(|unit| unit.physical_end() <= synced);
            if gone < self.units_per_file() || !next_index_is_kept {
                return Ok(());
            }
            self.remove_file(start)?;
            *removed += 1;
        }
    }

    fn remove_file(&self, start: u64) -> Result<()> {
        let path = self.path(start);
        let disk = &*self.shared.disk;
        // An earlier attempt may have removed the file, and failed afterwards.
        disk.remove(&path).if_exists().or_fail("cannot remove", &path)?;
        // Even if the sync of the directory fails, the file can no longer be read.
        self.starts.write().retain(|&file| file != start);
        self.unsynced.lock().starts.remove(&start);
        self.shared.handles.forget((self.directory.serial, start));
        disk.sync_parent(&path).or_fail("cannot remove", &path)
    }
}

/// Where a file can have units after the end of its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StaleUnits {
    /// A crash or damage can have left gaps between them.
    Anywhere,
    /// After a clean shutdown, they have no gaps. So the search need not read the rest of the file
    /// where the system hides its holes.
    WithoutGaps,
}

/// Overwrites a part of a file with zeros where it has other bytes, and syncs the file if it
/// changed.
fn zero_after(
    disk: &dyn Disk,
    path: &Path,
    behind: Range<u64>,
    stale: StaleUnits,
) -> std::io::Result<()> {
    let file = disk.open(path, Access::Write)?;
    let mut buffer = vec![0; 1 << 16];
    let mut changed = false;
    for range in file.data_ranges(behind.clone())? {
        let mut position = range.start.max(behind.start);
        while position < range.end {
            let max = usize::try_from(range.end - position).unwrap_or(usize::MAX);
            let max = max.min(buffer.len());
            let part = buffer.get_mut(..max).unwrap_or_default();
            let count = file.read_full_at(part, position)?;
            let part = part.get_mut(..count).unwrap_or_default();
            if count == 0 {
                break;
            }
            if part.iter().any(|&byte| byte != 0) {
                part.fill(0);
                file.write_all_at(part, position)?;
                changed = true;
            } else if stale == StaleUnits::WithoutGaps {
                break;
            }
            position += count as u64;
        }
    }
    if changed { file.sync_data() } else { Ok(()) }
}
