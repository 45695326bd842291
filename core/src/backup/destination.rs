//! The directory of a backup: whether it may be written to, where an older copy continues, and how
//! a new copy replaces it.
//!
//! | In the directory | Content |
//! |---|---|
//! | `backup-of` | the path of the store |
//! | `backup-damage` | the physical offset of the first damage that was copied |
//! | `backup-damaged-places` | the places that were copied with damage, each a line `START-END` |
//! | `backup-dropped/` | log files with messages that the store has lost, or a repair has cut |
//! | `backup-unfinished/` | a new copy, until it is complete |
//! | everything else | a store |

use std::ffi::OsString;
use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use cairnlog_log::internals::{
    Beginning, LogItem, Records, TOPIC_QUEUE_TABLE_FILE, UNTRUSTED_CACHE, border_before,
    check_format, has_queues, open_listed, paths_of, read_checkpoint,
};

use super::copy::LOG_DIRECTORY;
use super::damage::restore_intact;
use super::{DERIVED, copy};
use crate::files::codec::record::CrcCheck;
use crate::files::lock::{ABORT_FILE, AbortMarker, LOCK_FILE, StoreLock};
use crate::files::mapped::{MappedFile, MappedFileQueue, is_left_by_system, start_of};
use crate::options::StoreOptions;
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::paths;
use crate::sys::disk::{Disk, IfExists, OsDisk, missing_directories};
use crate::sys::exchange;
use crate::types::names::{
    BACKUP_SOURCE_FILE, BACKUP_UNFINISHED_DIRECTORY as UNFINISHED, BLOCK_INDEX_DIRECTORY,
    CHECKPOINT_FILE, CONFIG_DIRECTORY, FOLLOWERS_DIRECTORY, JOB_TABLE_DIRECTORY,
    TIMER_LOG_DIRECTORY, TIMER_WHEEL_FILE,
};
use crate::types::status::Status;

const DAMAGE_FILE: &str = "backup-damage";
const PLACES_FILE: &str = "backup-damaged-places";
const DROPPED_DIRECTORY: &str = "backup-dropped";
const TIMER: [&str; 3] = [TIMER_WHEEL_FILE, TIMER_LOG_DIRECTORY, JOB_TABLE_DIRECTORY];
/// Names that may be in a directory that counts as empty. A volume or an earlier call may have
/// created them.
const COUNTS_AS_EMPTY: [&str; 6] =
    ["lost+found", LOCK_FILE, BACKUP_SOURCE_FILE, "backup-of.tmp", DAMAGE_FILE, PLACES_FILE];
/// An update checks so many bytes at the end of the older copy, and copies them again if they are
/// damaged.
const CHECKED_BYTES: u64 = 16 << 20;

/// The locked directory of a backup.
#[derive(Debug)]
pub(super) struct Destination {
    path: PathBuf,
    /// The path of the store, as `backup-of` keeps it.
    source: Vec<u8>,
    /// Whether `backup-of` already had the path of this store.
    is_known: bool,
    lock: Option<StoreLock>,
}

/// Where the log is copied to, and from which offset on.
#[derive(Debug)]
pub(super) struct Target {
    /// The directory of the copy. This is the directory of the backup, or `backup-unfinished` in
    /// it.
    pub(super) directory: PathBuf,
    /// The physical offset at which the copy continues. `None` if the directory has no part of the
    /// log yet.
    pub(super) from: Option<u64>,
    /// Whether this is the directory of the backup, with an older copy.
    pub(super) is_older_copy: bool,
}

/// The result of comparing a copied log with the log of the store.
enum Fit {
    /// The copy has the same records, and ends at this physical offset.
    Goes(u64),
    /// The two cannot be compared, because the copy has no record, or retention removed its last
    /// record from the store. The copy ends at this physical offset.
    Unknown(u64),
    /// The copy has other records.
    Other,
}

impl Destination {
    /// Creates the directory if necessary, and locks it. Refuses a directory with other files than
    /// those of a copy.
    pub(super) fn take(path: &Path, store: &Path, log_paths: &[PathBuf]) -> Result<Self> {
        let path = paths::real(&paths::absolute(path)?);
        let refused = |what: String| Err(Error::new(Status::InvalidArgument, what).at_path(&path));
        for directory in std::iter::once(store).chain(log_paths.iter().map(PathBuf::as_path)) {
            let directory = paths::real(directory);
            if path.starts_with(&directory) || directory.starts_with(&path) {
                return refused(format!(
                    "a backup cannot be in the directory of its store, nor around it ({})",
                    directory.display()
                ));
            }
        }
        check_format(&path)?;
        match fs::read_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let missing = missing_directories(&path);
                OsDisk.create_directory(&path).or_fail("cannot create", &path)?;
                copy::share(store, &path);
                let synced = missing.iter().try_for_each(|one| OsDisk.sync_parent(one));
                synced.or_fail("cannot sync", &path)?;
            }
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
                return refused("a backup needs a directory, and this is a file".to_owned());
            }
            Err(error) => return Err(error).or_fail("cannot list", &path),
            Ok(entries) => {
                let names: Vec<_> =
                    entries.filter_map(|entry| Some(entry.ok()?.file_name())).collect();
                let foreign = |name: &&OsString| {
                    let is_begun = *name == UNFINISHED && is_begun_copy(&path.join(name));
                    let counts_as_empty = COUNTS_AS_EMPTY.iter().any(|known| *name == known);
                    !is_begun && !counts_as_empty && !is_left_by_system(name)
                };
                if let Some(name) = names.iter().find(foreign)
                    && !is_copy(&path, &names)
                {
                    return refused(format!(
                        "the directory has other files ({}): name a new or empty one",
                        name.display()
                    ));
                }
            }
        }
        let lock = StoreLock::take(&OsDisk, &path, &[], false)?;
        let source = store.as_os_str().as_encoded_bytes().to_vec();
        let known = OsDisk.read_whole(&path.join(BACKUP_SOURCE_FILE), source.len());
        let is_known = known.is_ok_and(|known| known == source);
        Ok(Self { path, source, is_known, lock: Some(lock) })
    }

    /// Releases the lock, so that the copy can be opened.
    pub(super) fn unlock(&mut self) -> Result<()> {
        self.set_lock_mark()?;
        self.lock = None;
        Ok(())
    }

    /// Makes the beginning in the checkpoint count, also if an earlier version has made the copy.
    fn set_lock_mark(&self) -> Result<()> {
        self.lock.as_ref().map_or(Ok(()), |lock| lock.mark.set())
    }

    fn has_other_messages(&self) -> Error {
        let what = "the directory has messages that the store does not have";
        Error::new(Status::InvalidArgument, what)
            .at_path(&self.path)
            .advise("name another directory, or move this one away")
    }

    /// The physical offset that the older copy is known to reach.
    pub(super) fn durable_offset(&self) -> Result<u64> {
        let notes = read_checkpoint(&OsDisk, &self.path)?.and_then(|known| known.notes);
        Ok(notes.map_or(0, |notes| notes.durable_offset))
    }

    /// Whether the call that has written the older copy has opened and closed it.
    pub(super) fn was_opened(&self) -> Result<bool> {
        let notes = read_checkpoint(&OsDisk, &self.path)?.and_then(|known| known.notes);
        Ok(notes.is_some_and(|notes| notes.boot_id != UNTRUSTED_CACHE)
            && !AbortMarker::exists(&OsDisk, &self.path)?)
    }

    /// Whether the older copy lacks the oldest file of the store's `log`.
    pub(super) fn begins_after(&self, log: &MappedFileQueue) -> Result<bool> {
        Ok(log_of(&self.path)?.is_some_and(|older| older.min_offset() > log.min_offset()))
    }

    /// Fails if the older copy has an intact record after the `end` of the store's log.
    pub(super) fn check_ends_by(&self, end: u64) -> Result<()> {
        let Some(older) = log_of(&self.path)? else { return Ok(()) };
        if has_intact_record(&older, end..self.durable_offset()?)? {
            return Err(self.has_other_messages());
        }
        Ok(())
    }

    /// Gives a new copy what the older one has intact of the damaged places.
    pub(super) fn keep_intact(&self, target: &Target, damaged: &[Range<u64>]) -> Result<()> {
        let older = if target.is_older_copy { None } else { log_of(&self.path)? };
        let Some(older) = older else { return Ok(()) };
        damaged.iter().try_for_each(|it| restore_intact(&older, it.clone(), &target.directory))
    }

    /// Keeps those log files of the older copy that have an intact record which the new one lacks.
    /// Both are the same before the physical offset `from`.
    pub(super) fn set_aside_dropped(&self, target: &Target, from: u64) -> Result<()> {
        let older = if target.is_older_copy { None } else { log_of(&self.path)? };
        let Some((older, new)) = older.zip(log_of(&target.directory)?) else { return Ok(()) };
        let end = self.durable_offset()?;
        let mut records = Records::new(&older, from..end, CrcCheck::Verify);
        while let Some(message) = records.next_intact()? {
            let start = message.physical_offset().get();
            new.passed_forwards(start..records.offset());
            let there = new.pin(start);
            if there.is_some_and(|pin| pin.bytes().starts_with(message.bytes())) {
                continue;
            }
            let file = message.file();
            self.set_aside(file, message.store_timestamp_ms())?;
            records = Records::new(&older, file.end()..end, CrcCheck::Verify);
        }
        Ok(())
    }

    /// Keeps the log files of the older copy that the store may have lost: in their place while
    /// the rest follows them and the loss is not accepted. Returns the physical offset before which
    /// the log files of the target can be removed.
    pub(super) fn keep_lost(&self, target: &Target, of_store: Beginning) -> Result<u64> {
        let lost = of_store.lost();
        let stays =
            target.is_older_copy && of_store.has_open_loss() && lost.end == of_store.first_offset;
        let kept_from = if stays { lost.start } else { of_store.first_offset };
        let Some(older) = log_of(&self.path)? else { return Ok(kept_from) };
        let is_set_aside = |start| start < kept_from && of_store.may_have_lost(start);
        for file in older.files().iter().filter(|file| is_set_aside(file.start())) {
            let mut records = Records::new(&older, file.start()..file.end(), CrcCheck::Verify);
            if let Some(first) = records.next_intact()? {
                self.set_aside(file, first.store_timestamp_ms())?;
            }
        }
        Ok(kept_from)
    }

    /// Copies a log file to `backup-dropped/`. The first message that only it has was stored at
    /// `stored_ms`.
    fn set_aside(&self, file: &MappedFile, stored_ms: i64) -> Result<()> {
        let directory = self.path.join(DROPPED_DIRECTORY);
        let path = directory.join(format!("{:020}.{stored_ms}", file.start()));
        copy::set_aside(file.path(), &directory, &path)?;
        let what = "the store no longer has some messages of the backup, so it keeps their file";
        tracing::warn!(path = %path.display(), "{what}");
        Ok(())
    }

    /// Decides where the log is copied to. Refuses a directory with the copy of another log.
    pub(super) fn target(&self, log: &MappedFileQueue) -> Result<Target> {
        if let Some(older) = log_of(&self.path)? {
            match fit(&older, self.durable_offset()?, log)? {
                Fit::Other => return Err(self.has_other_messages()),
                Fit::Unknown(_) if !self.is_known => return Err(self.has_other_messages()),
                Fit::Unknown(end) if end < log.min_offset() => {}
                Fit::Goes(end) | Fit::Unknown(end) => {
                    let directory = self.path.clone();
                    return Ok(Target { directory, from: Some(end), is_older_copy: true });
                }
            }
        }
        let directory = self.path.join(UNFINISHED);
        // A kill during the removal of this directory leaves any part of its files.
        let begun = match log_of(&directory) {
            Err(error) if error.is_damage() => None,
            begun => begun?.filter(|begun| begun.min_offset() <= log.min_offset()),
        };
        let from = match begun.map(|begun| fit(&begun, 0, log)).transpose()? {
            Some(Fit::Goes(end)) => Some(end),
            _ => None,
        };
        // Only the log of an unfinished copy is kept, because everything else is copied quickly.
        for entry in fs::read_dir(&directory).into_iter().flatten().flatten() {
            if from.is_none() || entry.file_name() != LOG_DIRECTORY {
                remove(&entry.path())?;
            }
        }
        OsDisk.create_inside(&directory).or_fail("cannot create", &directory)?;
        Ok(Target { directory, from, is_older_copy: false })
    }

    /// The places that an earlier call has copied with damage. Versions before 0.6.0 record only
    /// where the first file with one begins, which is an empty place here.
    pub(super) fn damaged_places(&self) -> Vec<Range<u64>> {
        let read = |name| fs::read_to_string(self.path.join(name)).unwrap_or_default();
        let Ok(first) = read(DAMAGE_FILE).parse() else { return Vec::new() };
        let parse = |line: &str| {
            let (start, end) = line.split_once('-')?;
            Some(start.parse().ok()?..end.parse().ok()?)
        };
        let places: Vec<_> = read(PLACES_FILE).lines().filter_map(parse).collect();
        let is_current = places.first().is_some_and(|place| place.start == first);
        if is_current { places } else { std::iter::once(first..first).collect() }
    }

    pub(super) fn save_damaged_places(&self, places: &[Range<u64>]) -> Result<()> {
        let [first_path, places_path] = [DAMAGE_FILE, PLACES_FILE].map(|it| self.path.join(it));
        let Some(first) = places.first() else {
            return remove(&first_path).and_then(|()| remove(&places_path));
        };
        let lines: Vec<_> = places.iter().map(|it| format!("{}-{}\n", it.start, it.end)).collect();
        copy::replace(&OsDisk, &places_path, lines.concat().as_bytes())?;
        copy::replace(&OsDisk, &first_path, first.start.to_string().as_bytes())
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn remove_checkpoint(&self) -> Result<()> {
        remove(&self.path.join(CHECKPOINT_FILE))
    }

    /// Removes an unfinished new copy, if there is an older one. That needs some free space to be
    /// opened. Only logs an error.
    pub(super) fn make_room_for_older_copy(&self) {
        if self.path.join(LOG_DIRECTORY).exists()
            && let Err(error) = remove(&self.path.join(UNFINISHED))
        {
            tracing::warn!(%error, "the unfinished copy cannot be removed");
        }
    }

    /// Whether the older copy has consume queues.
    pub(super) fn has_queues(&self) -> bool {
        has_queues(&OsDisk, &self.path)
    }

    /// Begins a new copy with the intact log of the older one, which stays as it is.
    pub(super) fn renewed(&self, log: &MappedFileQueue) -> Result<Target> {
        let target = self.target(log)?;
        let (true, Some(end), Some(older)) =
            (target.is_older_copy, target.from, log_of(&self.path)?)
        else {
            return Ok(target);
        };
        let directory = self.empty_place(&target)?;
        let file_of = |place: &Range<u64>| place.start - place.start % older.file_size_bytes();
        let intact =
            older.min_offset()..self.damaged_places().iter().map(file_of).fold(end, u64::min);
        let from = intact.contains(&log.min_offset()).then_some(intact.end);
        if from.is_some() {
            let rest = copy::link_log(&older, intact.end, &directory)?..intact.end;
            copy::log(&OsDisk, &older, rest, &directory, &mut |_| Ok(()), &mut |_| {})
                .inspect_err(|_| self.make_room_for_older_copy())?;
        }
        Ok(Target { directory, from, is_older_copy: false })
    }

    /// The directory for the new files of the timer. They must not be beside an older log.
    pub(super) fn empty_place(&self, target: &Target) -> Result<PathBuf> {
        if !target.is_older_copy {
            return Ok(target.directory.clone());
        }
        let directory = self.path.join(UNFINISHED);
        remove(&directory)?;
        OsDisk.create_inside(&directory).or_fail("cannot create", &directory)?;
        Ok(directory)
    }

    /// Puts the new files of the timer beside an older log that was continued.
    pub(super) fn install_timer(&self, target: &Target) -> Result<()> {
        if !target.is_older_copy {
            return Ok(());
        }
        let directory = self.path.join(UNFINISHED);
        for name in TIMER {
            remove(&self.path.join(name))?;
            put(&directory.join(name), &self.path.join(name))?;
        }
        OsDisk.sync_directory(&self.path).or_fail("cannot sync", &self.path)?;
        remove(&directory)
    }

    /// Writes `backup-of`.
    pub(super) fn save_source(&self) -> Result<()> {
        if self.is_known {
            return Ok(());
        }
        copy::replace(&OsDisk, &self.path.join(BACKUP_SOURCE_FILE), &self.source)
    }

    /// Lets a copy that recovery has refused be opened as its store is: after a crash, or after a
    /// clean shutdown.
    pub(super) fn keep_unrecovered(&self, store: &Path) -> Result<()> {
        if AbortMarker::exists(&OsDisk, store)? {
            AbortMarker::set(&OsDisk, &self.path)?;
        }
        Ok(())
    }

    /// Puts a complete new copy in the place of an older one. An older copy that was continued
    /// stays where it is.
    ///
    /// At every moment the directory has a log with state files that are not ahead of it, or no log
    /// at all.
    pub(super) fn install(&self, target: &Target) -> Result<()> {
        if target.is_older_copy {
            return Ok(());
        }
        let old = &self.path;
        let new = &target.directory;
        // The older log does not need these files, and they do not match the new one.
        for name in
            [TOPIC_QUEUE_TABLE_FILE, BLOCK_INDEX_DIRECTORY].iter().chain(&DERIVED).chain(&TIMER)
        {
            remove(&old.join(name))?;
        }
        if !new.join(FOLLOWERS_DIRECTORY).exists() {
            remove(&old.join(FOLLOWERS_DIRECTORY))?;
        }
        let [first, second] = if old.join(LOG_DIRECTORY).exists() {
            [LOG_DIRECTORY, CONFIG_DIRECTORY]
        } else {
            [CONFIG_DIRECTORY, LOG_DIRECTORY]
        };
        let entries = fs::read_dir(new).or_fail("cannot list", new)?;
        let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        let known = [LOG_DIRECTORY, CONFIG_DIRECTORY, CHECKPOINT_FILE, LOCK_FILE];
        let others: Vec<_> = names.filter(|name| !known.contains(&&**name)).collect();
        let others = others.iter().map(String::as_str);
        // The checkpoint says that the copy is complete.
        for name in [first, second].into_iter().chain(others).chain([CHECKPOINT_FILE]) {
            put(&new.join(name), &old.join(name))?;
        }
        self.set_lock_mark()?;
        remove(&old.join(ABORT_FILE))?;
        OsDisk.sync_directory(old).or_fail("cannot sync", old)?;
        remove(new)?;
        OsDisk.sync_directory(old).or_fail("cannot sync", old)
    }
}

/// Whether a directory with these entries is a copy or another store. Other programs have
/// directories named `commitlog`, too.
fn is_copy(path: &Path, names: &[OsString]) -> bool {
    let has = |name: &str| names.iter().any(|found| found == name);
    let has_log = || {
        let files = OsDisk.list(&path.join(LOG_DIRECTORY)).unwrap_or_default();
        files.iter().any(|file| start_of(&file.name).is_some())
    };
    let has_checkpoint = || read_checkpoint(&OsDisk, path).is_ok_and(|found| found.is_some());
    if has(BACKUP_SOURCE_FILE) {
        has(LOG_DIRECTORY) || has(UNFINISHED)
    } else {
        has(LOG_DIRECTORY) && (has_log() || has_checkpoint())
    }
}

/// Whether a directory has only what a backup copies before it writes `backup-of`.
fn is_begun_copy(directory: &Path) -> bool {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.file_name())
        .all(|name| DERIVED.iter().chain(&TIMER).any(|known| name == *known))
}

/// Renames a file or directory. If the new name exists, the two exchange their names.
fn put(from: &Path, to: &Path) -> Result<()> {
    if !from.exists() {
        return Ok(());
    }
    if to.exists() && exchange(from, to).is_ok() {
        return Ok(());
    }
    // This file system cannot exchange names.
    let aside = from.with_extension("replaced");
    let done = if to.exists() { fs::rename(to, aside) } else { Ok(()) };
    done.and_then(|()| fs::rename(from, to)).or_fail("cannot rename", from)
}

/// Removes a file or directory, if it exists.
fn remove(path: &Path) -> Result<()> {
    let done = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    done.if_exists().or_fail("cannot remove", path).map(|_| ())
}

/// The log of a copy. `None` if it has no file.
fn log_of(copy: &Path) -> Result<Option<MappedFileQueue>> {
    if !copy.join(LOG_DIRECTORY).exists() {
        return Ok(None);
    }
    let (files, log) = open_listed(&paths_of(copy, &StoreOptions::default()))?;
    Ok((!files.is_empty()).then(|| log.of_store(copy)))
}

/// Compares the last record of a copied log with the same position in the log of the store. A
/// record contains its time and position, so an equal one means the same log. The copy is known to
/// reach up to `durable`.
fn fit(copy: &MappedFileQueue, durable: u64, log: &MappedFileQueue) -> Result<Fit> {
    if copy.file_size_bytes() != log.file_size_bytes() {
        return Ok(Fit::Other);
    }
    let Some(last) = last_record(copy, durable, log) else {
        return Ok(Fit::Unknown(copy.min_offset()));
    };
    let end = last.end;
    let compare = |record: Range<u64>| -> Result<Option<Fit>> {
        log.passed_forwards(record.clone());
        Ok(if record.start < log.min_offset() {
            Some(Fit::Unknown(end))
        } else if is_same(copy, log, &record)? {
            Some(Fit::Goes(end))
        } else {
            has_intact_record(log, record)?.then_some(Fit::Other)
        })
    };
    if let Some(fit) = compare(last.clone())? {
        return Ok(fit);
    }
    // Damage in the store says nothing about its log, so the newest record before it decides.
    for file in copy.files().iter().rev() {
        let earlier = file.start()..file.end().min(last.start);
        let mut records = Records::new(copy, earlier, CrcCheck::Verify);
        let mut newest = None;
        while let Some(message) = records.next_intact()? {
            newest = compare(message.physical_offset().get()..records.offset())?.or(newest);
        }
        if let Some(fit) = newest {
            return Ok(fit);
        }
    }
    // A log that is shorter, or has an intact record there, is another one.
    let has_only_damage =
        !has_intact_record(log, log.min_offset()..end)? && log.size_stored_at(end) > 0;
    Ok(if has_only_damage { Fit::Unknown(end) } else { Fit::Other })
}

/// Whether an intact record begins in a range of a log.
fn has_intact_record(log: &MappedFileQueue, range: Range<u64>) -> Result<bool> {
    Ok(Records::new(log, range, CrcCheck::Verify).next_intact()?.is_some())
}

/// Whether two logs have the same bytes in a range within one file.
fn is_same(copy: &MappedFileQueue, log: &MappedFileQueue, range: &Range<u64>) -> Result<bool> {
    let length = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
    let (Some(copied), Some(stored)) = (copy.pin(range.start), log.pin(range.start)) else {
        return Ok(false);
    };
    let is_same = copied.bytes().get(..length) == stored.bytes().get(..length);
    copied.check(length)?;
    stored.check(length)?;
    Ok(is_same)
}

/// The newest record of a copied log. Reads the end of the newest file, which may be missing or
/// damaged. Passes the damage before `durable` that the `log` of the store has, too.
fn last_record(copy: &MappedFileQueue, durable: u64, log: &MappedFileQueue) -> Option<Range<u64>> {
    let is_intact_in_store = |at: u64| has_intact_record(log, at..at + 1).unwrap_or(false);
    let last_from = |from: u64| {
        let mut records = Records::new(copy, from..u64::MAX, CrcCheck::Verify).durable_to(durable);
        let mut last = None;
        while let Ok(Some(item)) = records.visit(|record| record.physical_offset().get()) {
            match item {
                LogItem::Record(start) => last = Some(start..records.offset()),
                LogItem::Damaged { range, .. } if is_intact_in_store(range.start) => break,
                LogItem::Blank(..) | LogItem::Damaged { .. } => {}
            }
        }
        last
    };
    copy.files().iter().rev().find_map(|file| {
        let checked_from = durable.min(file.end()).saturating_sub(CHECKED_BYTES);
        let from_near_end = || last_from(border_before(copy, checked_from).ok()?);
        let found = if checked_from > file.start() { from_near_end() } else { None };
        found.or_else(|| last_from(file.start()))
    })
}
