//! Copies the files of a store that another process may write to. A function with a `disk` writes
//! and syncs the copy through it.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{self, Read};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use cairnlog_log::internals::{open_listed, paths_of};

use crate::collections::OrderedMap;
use crate::files::codec::atomic_batch::{PENDING_AT, pending_head};
use crate::files::config::file::MAX_STATE_FILE_BYTES;
use crate::files::mapped::{FoundFile, MappedFileQueue};
use crate::options::StoreOptions;
use crate::runtime::error::{OrFail, Result};
use crate::state::{ConsumerOffsets, boot_id_of_positions};
use crate::sys::disk::{Access, Disk, DiskFile, Entry, IfExists, OsDisk};
use crate::sys::{clone_file, give_owner_of};
use crate::types::names::{
    CONFIG_DIRECTORY, FOLLOWERS_DIRECTORY, JOB_TABLE_DIRECTORY, TIMER_LOG_DIRECTORY,
    TIMER_WHEEL_FILE,
};

/// The directory of the log in a copy.
pub(super) const LOG_DIRECTORY: &str = "commitlog";

/// The number of bytes to read at once.
const CHUNK_BYTES: u64 = 1 << 20;
/// The device begins to write each part of this size while the next one is copied. It is a multiple
/// of the largest folio, so that no later write touches a folio that is on its way.
const WRITEBACK_BYTES: u64 = 8 << 20;
/// How often to try to read the state files, if their writer replaces them in the meantime.
const MAX_READINGS: u32 = 16;

/// Copies a range of the log to files of the same names, and syncs them. Returns the number of
/// bytes. Calls `progress` with the number of bytes that are done. Calls `check` with the range of
/// each file, before it copies that.
///
/// The files of the log are mapped, so they can be read even if retention removes them in the
/// meantime.
pub(super) fn log(
    disk: &dyn Disk,
    log: &MappedFileQueue,
    range: Range<u64>,
    copy: &Path,
    check: &mut dyn FnMut(Range<u64>) -> Result<()>,
    progress: &mut dyn FnMut(u64),
) -> Result<u64> {
    let directory = &copy.join(LOG_DIRECTORY);
    disk.create_inside(directory).or_fail("cannot create", directory)?;
    for file in log.files() {
        let from = range.start.max(file.start());
        let to = range.end.min(file.end());
        // An earlier call can have written the file up to `from`, and ended before its sync.
        if from > to || from == file.end() || to == file.start() {
            continue;
        }
        check(from..to)?;
        let path = directory.join(format!("{:020}", file.start()));
        if from == file.start() {
            remove_file(&path)?;
            disk.create(&path, file.size_bytes()).or_fail("cannot create", &path)?;
        }
        let target = disk.open(&path, Access::Write).or_fail("cannot open", &path)?;
        let is_whole = (from, to) == (file.start(), file.end());
        let mut position = if is_whole && clone_file(file.path(), &path) { to } else { from };
        let write = |bytes: &[u8], at: u64| {
            target.write_all_at(bytes, at - file.start()).or_fail("cannot write", &path)
        };
        // The new records are pending until the end, so that a kill leaves no part of a batch.
        let first = if position < to { log.pin(position) } else { None };
        let pending = first.and_then(|pin| pending_head(pin.bytes()));
        if let Some((head, _)) = pending {
            write(&head, from)?;
            position += head.len() as u64;
        }
        let mut started_to = (from - file.start()).next_multiple_of(WRITEBACK_BYTES);
        while let Some(pin) = log.pin(position)
            && position < to
        {
            let length = usize::try_from(CHUNK_BYTES.min(to - position)).unwrap_or(usize::MAX);
            let bytes = pin.bytes().get(..length).unwrap_or(pin.bytes());
            write(bytes, position)?;
            pin.check(bytes.len())?;
            log.passed_forwards(position..position + bytes.len() as u64);
            position += bytes.len() as u64;
            if position - file.start() >= started_to + WRITEBACK_BYTES {
                target.start_writeback(started_to..started_to + WRITEBACK_BYTES);
                started_to += WRITEBACK_BYTES;
            }
            progress(position - range.start);
        }
        if let Some((_, last)) = pending {
            write(&[last], from + PENDING_AT as u64)?;
        }
        target.sync_all().or_fail("cannot sync", &path)?;
        progress(to - range.start);
    }
    disk.sync_directory(directory).or_fail("cannot sync", directory)?;
    Ok(range.end.saturating_sub(range.start))
}

/// Gives a new copy hard links to the log files of the `older` one that end before a physical
/// offset. Nothing writes to these files. Returns where the log must be copied from, which is its
/// beginning if the file system has no hard links.
pub(super) fn link_log(older: &MappedFileQueue, end: u64, copy: &Path) -> Result<u64> {
    let directory = &copy.join(LOG_DIRECTORY);
    OsDisk.create_inside(directory).or_fail("cannot create", directory)?;
    let mut linked_to = older.min_offset();
    for file in older.files().iter().take_while(|file| file.end() < end) {
        if fs::hard_link(file.path(), directory.join(format!("{:020}", file.start()))).is_err() {
            break;
        }
        linked_to = file.end();
    }
    Ok(linked_to)
}

/// Removes the log files of a copy that end at or before a physical offset, oldest first. Never
/// removes the newest file. Returns the number of removed files.
pub(super) fn remove_log_before(copy: &Path, min: u64) -> Result<u64> {
    let (files, _) = open_listed(&paths_of(copy, &StoreOptions::default()))?;
    let older = files.windows(2).filter_map(|pair| pair.first());
    let mut removed = 0;
    for file in older.take_while(|file| file.start + file.size_bytes <= min) {
        remove_file(&file.path)?;
        OsDisk.sync_parent(&file.path).or_fail("cannot sync", &file.path)?;
        removed += 1;
    }
    Ok(removed)
}

/// Removes the part of a copied log after a physical offset, newest files first. Only logs an
/// error.
pub(super) fn cut_log(copy: &Path, end: u64) {
    let files = open_listed(&paths_of(copy, &StoreOptions::default())).map(|(files, _)| files);
    let newer = |file: &&FoundFile| file.start >= end && file.start > 0;
    let cut = files.and_then(|files| {
        files.iter().rev().take_while(newer).try_for_each(|file| remove_file(&file.path))
    });
    if let Err(error) = cut.and_then(|()| free_reserved(&OsDisk, copy, end)) {
        tracing::warn!(%error, "the new part of the copy cannot be removed");
    }
}

/// Frees the disk space that the store had reserved after the end of its log. A copy does not need
/// it, because nothing is appended to it.
pub(super) fn free_reserved(disk: &dyn Disk, copy: &Path, end: u64) -> Result<()> {
    let (files, _) = open_listed(&paths_of(copy, &StoreOptions::default()))?;
    for file in files.iter().filter(|file| file.start + file.size_bytes > end) {
        let range = end.saturating_sub(file.start)..file.size_bytes;
        let release =
            |opened: Box<dyn DiskFile>| opened.release(range).and_then(|()| opened.sync_all());
        if let Err(error) = disk.open(&file.path, Access::Write).and_then(release) {
            tracing::debug!(%error, path = %file.path.display(), "reserved space stays");
        }
    }
    Ok(())
}

/// Copies these directories of a store with everything in them, and syncs the copies. Holes in
/// files are kept. Files that are removed in the meantime are left out. Returns the number of
/// bytes.
pub(crate) fn directories(
    disk: &dyn Disk,
    store: &Path,
    copy: &Path,
    names: &[&str],
) -> Result<u64> {
    let mut copier = Copier::new(disk);
    names.iter().map(|name| copier.directory(&store.join(name), &copy.join(name))).sum()
}

/// Copies the files of the timer and of the job table, if there are any. The copy of the log must
/// have everything that the store has then. Returns the number of bytes.
pub(super) fn timer(disk: &dyn Disk, store: &Path, copy: &Path) -> Result<u64> {
    // A slot can only name units that were there before.
    let wheel =
        Copier::new(disk).file(&store.join(TIMER_WHEEL_FILE), &copy.join(TIMER_WHEEL_FILE))?;
    Ok(wheel + directories(disk, store, copy, &[TIMER_LOG_DIRECTORY, JOB_TABLE_DIRECTORY])?)
}

/// Copies a file durably to a path in a directory that may be new.
pub(super) fn set_aside(source: &Path, directory: &Path, path: &Path) -> Result<()> {
    let created = OsDisk.create_inside(directory).and_then(|()| OsDisk.sync_parent(directory));
    created.or_fail("cannot create", directory)?;
    remove_file(path)?;
    Copier::new(&OsDisk).file(source, path)?;
    OsDisk.sync_directory(directory).or_fail("cannot sync", directory)
}

/// Copies files and directories, and syncs each.
struct Copier<'a> {
    disk: &'a dyn Disk,
    /// False after a file could not share its blocks with its copy.
    shares_blocks: bool,
}

impl<'a> Copier<'a> {
    fn new(disk: &'a dyn Disk) -> Self {
        Self { disk, shares_blocks: true }
    }

    fn directory(&mut self, source: &Path, target: &Path) -> Result<u64> {
        let entries = OsDisk.list(source).if_exists().or_fail("cannot list", source)?;
        let Some(entries) = entries else { return Ok(0) };
        self.disk.create_inside(target).or_fail("cannot create", target)?;
        let mut bytes = 0;
        for entry in entries {
            let from = source.join(&entry.name);
            let to = target.join(&entry.name);
            bytes +=
                if entry.is_file { self.file(&from, &to)? } else { self.directory(&from, &to)? };
        }
        self.disk.sync_directory(target).or_fail("cannot sync", target)?;
        Ok(bytes)
    }

    fn file(&mut self, source: &Path, target: &Path) -> Result<u64> {
        let from = OsDisk.open(source, Access::Read).if_exists().or_fail("cannot read", source)?;
        let Some(from) = from else { return Ok(0) };
        let size = from.length().or_fail("cannot read", source)?.unwrap_or_default();
        let to = self.disk.create(target, size).or_fail("cannot create", target)?;
        self.shares_blocks = self.shares_blocks && clone_file(source, target);
        let mut copied = size;
        if !self.shares_blocks {
            let mut failing = ("cannot read", source);
            let read = from.read_data(size, |part, position| {
                to.write_all_at(part, position).inspect_err(|_| failing = ("cannot write", target))
            });
            copied = read.or_fail(failing.0, failing.1)?;
        }
        to.sync_all().or_fail("cannot sync", target)?;
        Ok(copied)
    }
}

/// The files of `config/` by name, with their bytes and the time of their last write. The time is
/// copied, too, because a store uses the newer one of two files with group offsets.
pub(super) type StateFiles = OrderedMap<OsString, (Vec<u8>, SystemTime)>;

/// Reads the state files, with the present positions of groups. With older ones, the copy would
/// repeat jobs that are finished.
pub(super) fn read_state(store: &Path, boot_id: Option<u64>, log_end: u64) -> Result<StateFiles> {
    let mut files = read_settled(&store.join(CONFIG_DIRECTORY))?;
    let boot_id = boot_id_of_positions(store, boot_id);
    // A damaged file is copied as it is.
    let live = ConsumerOffsets::with_live_positions(Arc::new(OsDisk), store, boot_id, log_end);
    if let Ok(Some((name, content))) = live
        && let Some((bytes, _)) = files.get_mut(OsStr::new(name))
    {
        *bytes = content;
    }
    Ok(files)
}

fn read_settled(directory: &Path) -> Result<StateFiles> {
    let mut readings = 0;
    loop {
        readings += 1;
        match read_files(directory) {
            // The writer renames the old file before the new one gets its name. In between, the
            // file is missing.
            Err(error) if error.kind() == io::ErrorKind::NotFound && readings < MAX_READINGS => {}
            other => return other.or_fail("cannot read", directory),
        }
    }
}

/// The most bytes of all files in `config/`. A backup keeps them in memory.
const MAX_CONFIG_BYTES: u64 = 8 * MAX_STATE_FILE_BYTES as u64;

fn read_files(directory: &Path) -> io::Result<StateFiles> {
    let mut files = OrderedMap::new();
    let mut left_bytes = MAX_CONFIG_BYTES;
    if !directory.exists() {
        return Ok(files);
    }
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        // Unfinished files, and what belongs to the process that has the store open.
        let is_passing = path.extension().is_some_and(|end| end == "tmp" || end == "live");
        if let Some(name) = path.file_name()
            && path.is_file()
            && !is_passing
        {
            let file = fs::File::open(&path)?;
            let metadata = file.metadata()?;
            let mut bytes = Vec::new();
            if metadata.len() > left_bytes
                || file.take(left_bytes + 1).read_to_end(&mut bytes)? as u64 > left_bytes
            {
                let name = name.display();
                let what = format!("with {name}, it has more than {MAX_CONFIG_BYTES} bytes");
                return Err(io::Error::other(what));
            }
            left_bytes -= bytes.len() as u64;
            files.insert(name.to_owned(), (bytes, metadata.modified()?));
        }
    }
    Ok(files)
}

/// Writes these files to `config/` of a copy, and removes the state files there that the store does
/// not have. Each file is replaced in one step.
pub(super) fn write_state(disk: &dyn Disk, copy: &Path, files: &StateFiles) -> Result<()> {
    let directory = copy.join(CONFIG_DIRECTORY);
    disk.create_inside(&directory).or_fail("cannot create", &directory)?;
    for (name, (bytes, modified)) in files {
        put_in_place(disk, &directory.join(name), bytes, Some(*modified))?;
    }
    let there = OsDisk.list(&directory).or_fail("cannot list", &directory)?;
    let is_state = |name: &OsStr| name.to_string_lossy().contains(".json") || name == "timercheck";
    let is_old =
        |entry: &&Entry| entry.is_file && is_state(&entry.name) && !files.contains_key(&entry.name);
    for entry in there.iter().filter(is_old) {
        remove_file(&directory.join(&entry.name))?;
    }
    disk.sync_directory(&directory).or_fail("cannot sync", &directory)
}

/// Gives a copy these names of scans, each with the bytes of its file, and no others.
pub(super) fn write_followers(
    disk: &dyn Disk,
    store: &Path,
    copy: &Path,
    followers: &[(String, Vec<u8>)],
) -> Result<()> {
    let source = &store.join(FOLLOWERS_DIRECTORY);
    let directory = &copy.join(FOLLOWERS_DIRECTORY);
    let there = OsDisk.names(directory).if_exists().or_fail("cannot list", directory)?;
    if there.is_none() && followers.is_empty() {
        return Ok(());
    }
    disk.create_inside(directory).or_fail("cannot create", directory)?;
    // A follower can be another user, who may write only here.
    share(source, directory);
    for (name, bytes) in followers {
        put_in_place(disk, &directory.join(name), bytes, None)?;
        share(&source.join(name), &directory.join(name));
    }
    let is_old = |found: &OsString| followers.iter().all(|(name, _)| found != name.as_str());
    for name in there.into_iter().flatten().filter(is_old) {
        remove_file(&directory.join(name))?;
    }
    disk.sync_directory(directory).or_fail("cannot sync", directory)
}

/// Gives a new copy the owner and permissions of its store, as far as this process may. Everything
/// that is created in the copy takes them over, except those of other users: the directories around
/// the store may be all that keeps them out. So if root copies a store, its owner can use the copy.
pub(super) fn share(store: &Path, copy: &Path) {
    if let Ok(found) = fs::metadata(store) {
        give_owner_of(&found, copy);
        let _ = fs::set_permissions(copy, found.permissions());
    }
}

/// Replaces a file durably, in one step.
pub(super) fn replace(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<()> {
    put_in_place(disk, path, bytes, None)?;
    disk.sync_parent(path).or_fail("cannot write", path)
}

/// Writes and syncs a temporary file, and renames it to `path`. The caller syncs the directory.
fn put_in_place(
    disk: &dyn Disk,
    path: &Path,
    bytes: &[u8],
    modified: Option<SystemTime>,
) -> Result<()> {
    let temporary = &path.with_added_extension("tmp");
    remove_file(temporary)?;
    let write = || {
        let file = disk.create(temporary, 0)?;
        file.write_all_at(bytes, 0)?;
        if let Some(modified) = modified {
            fs::File::options().append(true).open(temporary)?.set_modified(modified)?;
        }
        file.sync_all()?;
        disk.rename(temporary, path)
    };
    write().or_fail("cannot write", path)
}

/// Removes a file, if it exists.
pub(super) fn remove_file(path: &Path) -> Result<()> {
    OsDisk.remove(path).if_exists().or_fail("cannot remove", path).map(|_| ())
}
