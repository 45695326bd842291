//! The key index: files `index/<yyyyMMddHHmmssSSS>` that map a topic and a key to the positions of
//! records in the log.
//!
//! Files are filled one after the other. Their bytes, and the points at which a new file begins,
//! are the same as RocketMQ's. They are written with positioned writes and not through a mapping,
//! so that a full disk causes an error and never a signal. Invariants:
//!
//! - Only the newest file changes. Each older one was synced before the next was created.
//! - A file's header counts only entries and slots that were written before it. A killed or failed
//!   call may leave more entries after those. They are invisible, and are overwritten with the same
//!   bytes when the same records are indexed again.
//! - The end of the last file tells which keys are in the index. So records can be indexed again
//!   from any earlier position in the log: keys that are in the index are skipped one by one.
//! - Under a heavy load, the newest keys are [`pending`]: they wait, and are written together.
//! - Retention may remove a file at any time, also from another process. So a listed file that is
//!   not found is no error.
//!
//! Entries contain only hashes, and times in whole seconds. So the caller of a query must compare
//! the topic, key and time of the records that it finds.

mod file;
mod gaps;
mod geometry;
mod history;
mod key_list;
mod keys;
mod layout;
mod name;
mod pending;
mod recover;
mod size_limit;
mod table;

pub(crate) use history::KeyHistory;
pub(crate) use key_list::KeyList;
pub(crate) use keys::{IndexRecord, Keyed, key_hash};
pub(crate) use layout::IndexSettings;
pub(crate) use pending::MAX_PENDING_KEYS;
pub(crate) use recover::{IndexRepairs, LastStop};

use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::collections::Sort;
use crate::files::clock::{Clock, SystemClock};
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Disk, Entry, IfExists};
use crate::sys::sync::{Mutex, RwLock};
use crate::types::names::INDEX_DIRECTORY;
use crate::types::status::Status;
use file::{IndexFile, Scratch, Wanted};
use size_limit::SizeLimit;

/// The number of newest files that stay open after a query. Each query opens older files again.
const MAX_OPEN_FILES: usize = 64;

/// The key index of a store, with one writer and any number of readers.
#[derive(Debug)]
pub(crate) struct Index {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    settings: IndexSettings,
    /// `None` unless the files are too large for the limit of the store.
    size_limit: Option<SizeLimit>,
    /// From the oldest to the newest.
    files: RwLock<Vec<Arc<IndexFile>>>,
    writer: Mutex<Writer>,
    /// Changes only under the lock of `writer`.
    pending: RwLock<KeyList>,
    forced: Mutex<Option<i64>>,
    closed: AtomicBool,
}

#[derive(Debug, Default)]
struct Writer {
    /// The last record with keys in the index. The outer `None` means that it is not known yet.
    last: Option<Option<LastRecord>>,
    /// The greatest name in the directory that is valid for an index file.
    newest_name: Option<String>,
    /// Files without an entry. Nothing in them tells for how many slots and entries they were
    /// created.
    unfinished: Vec<PathBuf>,
    /// The size of new files, if the index has outgrown its limit.
    smaller: Option<IndexSettings>,
    scratch: Scratch,
}

/// A record, and how many of its keys are in the index, counted from the first one.
#[derive(Debug, Clone, Copy)]
struct LastRecord {
    offset: u64,
    keys: u32,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct KeyQuery<'a> {
    pub(crate) topic: &'a str,
    pub(crate) key: &'a str,
    /// The earliest store time in milliseconds.
    pub(crate) begin_ms: i64,
    /// The latest store time in milliseconds, inclusive.
    pub(crate) end_ms: i64,
    /// The current time. If the clock was set back, records may have later store times.
    pub(crate) now_ms: i64,
}

impl Index {
    /// Opens the index without changing it. If the directory does not exist, the index is empty.
    /// Ignores files whose names are not numbers. Existing files keep the numbers of slots and
    /// entries for which they were created. New files get those of the newest file, or of
    /// `settings` if there is none. The caller has checked these.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        store_path: &Path,
        settings: IndexSettings,
    ) -> Result<Self> {
        let directory = store_path.join(INDEX_DIRECTORY);
        let found = list(&*disk, &directory)?;
        let mut writer = Writer::default();
        let mut files = Vec::new();
        for (name, entry) in found {
            let path = directory.join(&name);
            writer.newest_name = Some(name);
            match (entry.is_file, entry.size_bytes) {
                (false, _) => {}
                (true, 0) => writer.unfinished.push(path),
                (true, size) => match IndexFile::open(&*disk, path.clone(), size, settings) {
                    Ok(Some(file)) => files.push(Arc::new(file)),
                    Ok(None) => writer.unfinished.push(path),
                    Err(error) if error.is_not_found() => {}
                    Err(error) => return Err(error),
                },
            }
        }
        // RocketMQ uses the same two numbers for all files, and finds nothing in a file with
        // others.
        let newest = files.iter().rev().find(|file: &&Arc<IndexFile>| !file.is_damaged());
        let settings = newest.map_or(settings, |file| file.geometry());
        let unread = Self::unread(disk, store_path, settings);
        Ok(Self { files: RwLock::new(files), writer: Mutex::new(writer), ..unread })
    }

    /// An index that another process writes. It is empty until [`Index::refresh`] is called.
    pub(crate) fn unread(disk: Arc<dyn Disk>, store_path: &Path, settings: IndexSettings) -> Self {
        Self {
            disk,
            directory: store_path.join(INDEX_DIRECTORY),
            settings,
            size_limit: None,
            files: RwLock::default(),
            writer: Mutex::default(),
            pending: RwLock::default(),
            forced: Mutex::new(None),
            closed: AtomicBool::new(false),
        }
    }

    /// Updates the index after another process has written to it. Reads the newest file's header
    /// again, adds new files and drops removed ones.
    pub(crate) fn refresh(&self) -> Result<()> {
        let _one_at_a_time = self.writer.lock();
        let known = self.files.read().clone();
        let newest = known.last();
        let mut files = Vec::new();
        for (name, entry) in list(&*self.disk, &self.directory)? {
            let path = self.directory.join(name);
            if !entry.is_file || entry.size_bytes == 0 {
                continue;
            }
            let same = known.iter().find(|file| file.path() == path && !file.is_damaged());
            let changes =
                |file: &Arc<IndexFile>| newest.is_some_and(|last| Arc::ptr_eq(last, file));
            let same = match same {
                Some(file) if changes(file) => {
                    file.refresh(&*self.disk).map(|same| same.then_some(file))
                }
                other => Ok(other),
            };
            let current = same.and_then(|same| match same {
                Some(file) => Ok(Some(Arc::clone(file))),
                None => {
                    let opened =
                        IndexFile::open(&*self.disk, path, entry.size_bytes, self.settings);
                    opened.map(|file| file.map(Arc::new))
                }
            });
            match current {
                Err(error) if error.is_not_found() => {}
                other => files.extend(other?),
            }
        }
        *self.files.write() = files;
        Ok(())
    }

    #[cfg(test)]
    pub(crate) fn put(&self, keys: &[Keyed]) -> Result<()> {
        self.write_keys(&mut self.writer.lock(), keys)
    }

    /// Adds keys to the files. They must be in the order of the log, with all keys of a record
    /// together. Keys that are in the index already are skipped. RocketMQ does not index rolled
    /// back transactions, so the caller must leave them out.
    ///
    /// After an error, some of the first keys may be in the index, each of them once. The caller
    /// puts the same keys again when the cause is gone.
    ///
    /// # Errors
    ///
    /// - [`Status::DiskFull`], [`Status::Io`]: a file could not be written, synced or created.
    /// - [`Status::Fenced`]: an earlier sync of the newest file failed.
    /// - [`Status::Corruption`]: the newest file needs [`Index::plan_repairs`].
    fn write_keys(&self, writer: &mut Writer, keys: &[Keyed]) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        let last = self.last_record(writer)?;
        let mut rest = keys.get(last.map_or(0, |last| known(last, keys))..).unwrap_or_default();
        while !rest.is_empty() {
            let file = self.file_with_room(writer)?;
            let (fitting, others) = rest.split_at(rest.len().min(file.room()));
            let Writer { scratch, last, .. } = &mut *writer;
            file.append(&*self.disk, fitting, scratch)?;
            *last = last.map(|last| last_of(last, fitting));
            rest = others;
        }
        Ok(())
    }

    /// The last record with keys in the index. The first call reads it from the files.
    fn last_record(&self, writer: &mut Writer) -> Result<Option<LastRecord>> {
        if let Some(last) = writer.last {
            return Ok(last);
        }
        let mut last: Option<LastRecord> = None;
        for file in self.files.read().iter().rev() {
            let header = file.header();
            let offset = last.map_or(header.end_offset, |last| last.offset);
            if header.is_empty() {
                continue;
            }
            let keys = file.count_last(&*self.disk, offset)?;
            last = Some(LastRecord { offset, keys: last.map_or(0, |last| last.keys) + keys });
            if keys < header.next - 1 {
                break;
            }
        }
        writer.last = Some(last);
        Ok(last)
    }

    /// The newest file if it has room, otherwise a new one. A full file is synced before the next
    /// one is created.
    fn file_with_room(&self, writer: &mut Writer) -> Result<Arc<IndexFile>> {
        let newest = self.files.read().last().cloned();
        if let Some(newest) = newest {
            if newest.is_damaged() {
                let what = "the header of the index file is damaged";
                return Err(Error::new(Status::Corruption, what).at_path(newest.path()));
            }
            if newest.room() > 0 && writer.smaller.is_none_or(|it| it == newest.geometry()) {
                return Ok(newest);
            }
            self.force()?;
            newest.release();
        }
        self.make_directory()?;
        let name = name::next(SystemClock.wall_ms(), writer.newest_name.as_deref());
        let path = self.directory.join(&name);
        let settings = writer.smaller.unwrap_or(self.settings);
        let file = Arc::new(IndexFile::create(&*self.disk, path, settings)?);
        writer.newest_name = Some(name);
        let mut files = self.files.write();
        files.push(Arc::clone(&file));
        if let Some(older) = files.iter().nth_back(MAX_OPEN_FILES) {
            older.close_reader();
        }
        Ok(file)
    }

    fn make_directory(&self) -> Result<()> {
        if !self.files.read().is_empty() {
            return Ok(());
        }
        let made = self.disk.create_directory(&self.directory);
        made.and_then(|()| self.disk.sync_parent(&self.directory))
            .or_fail("cannot create", &self.directory)
    }

    /// Makes all keys in the files durable. Returns the store time of their newest record, if
    /// there is any. The checkpoint may store this time as `indexMsgTimestamp`. A failed sync is
    /// not repeated: all later calls fail.
    pub(crate) fn force(&self) -> Result<Option<i64>> {
        let mut forced = self.forced.lock();
        let files = self.files.read().clone();
        for file in &files {
            let header = match file.sync(&*self.disk) {
                Err(error) if error.is_not_found() => continue,
                synced => synced?,
            };
            if !header.is_empty() {
                *forced = Some(header.end_ms);
            }
        }
        Ok(*forced)
    }

    /// The last result of [`Index::force`], which also runs whenever a file is full.
    pub(crate) fn forced_timestamp_ms(&self) -> Option<i64> {
        *self.forced.lock()
    }

    /// The store time of the first record in the newest file, if it has entries. RocketMQ removes
    /// this file after an unclean shutdown, because it was written to after its last sync.
    pub(crate) fn newest_begin_ms(&self) -> Option<i64> {
        let newest = self.files.read().last().map(|file| file.header());
        newest.filter(|header| !header.is_empty()).map(|header| header.begin_ms)
    }

    /// The store time of the last record that has a key in the files.
    pub(crate) fn end_ms(&self) -> Option<i64> {
        let files = self.files.read();
        let mut headers = files.iter().rev().map(|file| file.header());
        headers.find(|header| !header.is_empty()).map(|header| header.end_ms)
    }

    /// The physical offset of the last record that has a key in the index, pending or not.
    pub(crate) fn end_offset(&self) -> Option<u64> {
        if let Some(last) = self.pending.read().keys().last() {
            return Some(last.offset);
        }
        let files = self.files.read();
        let mut headers = files.iter().rev().map(|file| file.header());
        headers.find(|header| !header.is_empty()).map(|header| header.end_offset)
    }

    /// Calls `visit` with the physical offset of every record that may have the key, newest first
    /// and none twice, until `visit` breaks.
    ///
    /// Some of these records may have another key with the same hash, or a time outside the range.
    /// No record with the key and the time is missing, as long as store times never decrease along
    /// the log. But records can be missing in the parts of the log that this returns, because their
    /// files have shown damage or are gone.
    pub(crate) fn query(
        &self,
        query: &KeyQuery<'_>,
        mut visit: impl FnMut(u64) -> Result<ControlFlow<()>>,
    ) -> Result<Vec<Range<u64>>> {
        let hash = key_hash(query.topic, query.key);
        // Pending keys come first, because they may move to a file meanwhile.
        let pending = self.pending.read().offsets_of(hash);
        for offset in &pending {
            if visit(*offset)?.is_break() {
                return Ok(Vec::new());
            }
        }
        let files = self.files.read().clone();
        // The clock was set back. The newest records have store times from before that, although
        // they may have been stored at any time since. So no upper limit applies.
        let is_ahead = files.iter().any(|file| file.header().end_ms > query.now_ms);
        let mut wanted = Wanted {
            hash,
            begin_ms: query.begin_ms,
            end_ms: if is_ahead { i64::MAX } else { query.end_ms },
            below: pending.last().copied().unwrap_or(u64::MAX),
            is_broken: false,
        };
        let mut broken = Vec::new();
        for (age, file) in files.iter().rev().enumerate() {
            let visited = file.visit(&*self.disk, &mut wanted, &mut visit);
            if age >= MAX_OPEN_FILES || self.closed.load(Ordering::SeqCst) {
                file.close_reader();
            }
            if std::mem::take(&mut wanted.is_broken) {
                broken.push(file.header().part());
            }
            match visited {
                Ok(ControlFlow::Continue(())) => {}
                Ok(ControlFlow::Break(())) => break,
                Err(error) if error.is_not_found() => broken.push(file.header().part()),
                Err(error) => return Err(error),
            }
        }
        Ok(broken)
    }

    /// Closes all files and frees their slots in memory. Queries that are still running do not keep
    /// files open, either. No key may be added afterwards.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::SeqCst);
        let mut writer = self.writer.lock();
        writer.scratch = Scratch::default();
        let mut pending = self.pending.write();
        // A query that is still running needs the keys that could not be written.
        if pending.keys().is_empty() {
            *pending = KeyList::default();
        }
        drop(pending);
        for file in self.files.read().iter() {
            file.release();
            file.close_reader();
        }
    }

    /// Closes the files that queries keep open. The next query opens those that it needs.
    pub(crate) fn close_readers(&self) {
        self.files.read().iter().for_each(|file| file.close_reader());
    }

    #[cfg(test)]
    pub(crate) fn kept_slot_bytes(&self) -> usize {
        self.files.read().iter().map(|file| file.kept_slot_bytes()).sum()
    }

    /// The number of files that queries keep open.
    #[cfg(test)]
    pub(crate) fn kept_readers(&self) -> usize {
        self.files.read().iter().filter(|file| file.keeps_reader()).count()
    }

    /// Removes files whose records are all below `min_offset`, oldest first, but never the newest
    /// file. A file that cannot be removed stays in the index. Returns the number of removed files.
    pub(crate) fn remove_before(&self, min_offset: u64) -> Result<u64> {
        let mut writer = self.writer.lock();
        self.check_size(&mut writer);
        let mut removed = 0;
        loop {
            let oldest = {
                let files = self.files.read();
                let oldest = if files.len() > 1 { files.first().cloned() } else { None };
                oldest.filter(|file| file.header().end_offset < min_offset)
            };
            let Some(oldest) = oldest else {
                return Ok(removed);
            };
            self.remove_file(oldest.path())?;
            self.files.write().remove(0);
            removed += 1;
        }
    }

    fn remove_file(&self, path: &Path) -> Result<()> {
        self.disk.remove_durably(path).or_fail("cannot remove", path)
    }
}

/// The directory's entries whose names are valid for index files, in order.
fn list(disk: &dyn Disk, directory: &Path) -> Result<Vec<(String, Entry)>> {
    let listed = disk.list(directory).if_exists().or_fail("cannot list", directory)?;
    let mut found: Vec<_> = listed
        .into_iter()
        .flatten()
        .filter_map(|entry| Some((name::checked(entry.name.to_str()?)?.to_owned(), entry)))
        .collect();
    found.order_with(|(one, _), (other, _)| one.cmp(other));
    Ok(found)
}

/// How many of these keys are in the index, if `last` is the last record in it.
fn known(last: LastRecord, keys: &[Keyed]) -> usize {
    let below = keys.partition_point(|key| key.offset < last.offset);
    let same = keys.iter().skip(below).take_while(|key| key.offset == last.offset);
    below + same.take(last.keys as usize).count()
}

/// The last record in the index after `keys` were added. `before` is the last one before that.
fn last_of(before: Option<LastRecord>, keys: &[Keyed]) -> Option<LastRecord> {
    let Some(newest) = keys.last() else {
        return before;
    };
    let count = keys.iter().rev().take_while(|key| key.offset == newest.offset).count();
    let earlier = before.filter(|last| last.offset == newest.offset).map_or(0, |last| last.keys);
    let count = u32::try_from(count).unwrap_or(u32::MAX);
    Some(LastRecord { offset: newest.offset, keys: earlier.saturating_add(count) })
}
