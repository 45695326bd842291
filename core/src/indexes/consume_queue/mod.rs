//! Consume queues: for every message of a queue, its position in the log.
//!
//! A simple queue is `consumequeue/<topic>/<queue id>/`, with files of 20-byte units. A batch queue
//! is `batchconsumequeue/<topic>/<queue id>/`, with files of 46-byte units, one for each inner
//! batch. A file's name is the byte offset in the queue at which it begins. Everything here follows
//! from the log: a queue that is missing, damaged or behind is built again from it.
//!
//! In this module, `index` is a message's queue offset, and `number` counts the units of a queue.
//! In a simple queue both are equal.
//!
//! 1. Only one thread at a time stages and writes units, in the order of the log: the one that
//!    dispatches.
//! 2. In a simple queue, the unit of index n is at byte 20 n or does not exist. In a batch queue,
//!    it is the unit whose range of indexes contains n. These ranges rise from unit to unit.
//! 3. Units below a queue's end are written. After the end, its files contain zeros.
//! 4. All queues of a topic are of one kind. If the topic has queues on the disk, they decide
//!    which. Otherwise the first record that goes to a queue decides. Appends keep to this kind,
//!    but a log written by another program may not. Then a single message becomes a batch of one in
//!    a batch queue, and an inner batch becomes a unit followed by fillers in a simple queue.

mod completeness;
mod damaged;
mod elsewhere;
mod files;
mod follow;
mod handles;
mod queue;
mod unit;
mod unread;

use std::collections::HashMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cairnlog_log::internals::QueueSummary;

use completeness::Completeness;
pub(crate) use files::StaleUnits;
use files::{QueueDirectory, QueueFilesContext};
use handles::HandleCache;
pub(crate) use queue::{ConsumeQueue, WatchedLogBounds};
pub(crate) use unit::{DecodedUnit, Unit, Units, partition_point};
pub(crate) use unread::UnreadUnits;

use crate::collections::{OrderedMap, OrderedSet, Sort};
use crate::files::codec::{MAX_INDEX, QueueKind};
use crate::files::mapped::start_of;
use crate::options::StoreOptions;
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::watermark::Watermark;
use crate::sys::SYNCS_IN_TWO_STEPS;
use crate::sys::disk::{Access, Disk, Entry, IfExists};
use crate::sys::sync::{Mutex, RwLock};
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// For more files and directories, one sync of the whole file system is faster than one for each.
pub(crate) const MAX_SYNCED_ALONE: usize = 500;

/// Queue directories that [`ConsumeQueues::load`] did not use.
#[derive(Debug, Default)]
pub(crate) struct DiscardedQueues {
    /// Their files cannot be those of a queue, or their topic has queues of the other kind.
    pub(crate) damaged: Vec<PathBuf>,
    /// No unit in them points below the end of the log.
    pub(crate) empty: Vec<PathBuf>,
}

/// The queues of a topic, in ascending order of their ids.
#[derive(Debug)]
struct Topic {
    kind: QueueKind,
    queues: Vec<(i32, Arc<ConsumeQueue>)>,
}

impl Topic {
    fn find(&self, queue_id: i32) -> Option<&Arc<ConsumeQueue>> {
        let index = self.queues.binary_search_by_key(&queue_id, |(id, _)| *id).ok()?;
        self.queues.get(index).map(|(_, queue)| queue)
    }
}

#[derive(Debug)]
struct Table {
    topics: HashMap<Box<str>, Topic>,
    /// The file sizes for new queues. They are those of the existing queues, because RocketMQ knows
    /// only one size for each kind.
    file_bytes: u64,
    batch_file_bytes: u64,
    /// The ends of queues that readers wait for and that do not exist yet. Such a queue is created
    /// with its first message, which decides its kind.
    awaited: HashMap<(Box<str>, i32), Arc<Watermark>>,
    /// The number of queues of a topic, for readers that wait for more.
    counts: HashMap<Box<str>, Arc<Watermark>>,
    closed: bool,
}

impl Table {
    fn new(options: &StoreOptions) -> Self {
        Self {
            topics: HashMap::new(),
            file_bytes: options.consume_queue_file_bytes(),
            batch_file_bytes: options.batch_consume_queue_file_bytes(),
            awaited: HashMap::new(),
            counts: HashMap::new(),
            closed: false,
        }
    }

    fn file_bytes(&mut self, kind: QueueKind) -> &mut u64 {
        if kind == QueueKind::Simple { &mut self.file_bytes } else { &mut self.batch_file_bytes }
    }

    #[inline]
    fn find(&self, topic: &str, queue_id: i32) -> Option<&Arc<ConsumeQueue>> {
        self.topics.get(topic)?.find(queue_id)
    }

    fn all(&self) -> impl Iterator<Item = &Arc<ConsumeQueue>> {
        self.topics.values().flat_map(|topic| &topic.queues).map(|(_, queue)| queue)
    }

    /// The ends of all queues, and of those that readers wait for and that do not exist yet.
    fn ends(&self) -> Vec<Arc<Watermark>> {
        let known = self.all().map(|queue| queue.max());
        known.chain(self.awaited.values()).cloned().collect()
    }
}

/// The error of a method that uses queues, in a store that has none.
pub(crate) fn without_queues() -> Error {
    Error::new(Status::InvalidArgument, "the store was opened with consume_queue_enable off")
}

/// All queues of a store.
#[derive(Debug)]
pub(crate) struct ConsumeQueues {
    shared: Arc<QueueFilesContext>,
    /// False in a backup, which must not wait for the data of other programs.
    may_sync_file_system: bool,
    store_path: PathBuf,
    next_serial: AtomicU64,
    /// Increases with every new queue.
    version: AtomicU64,
    table: RwLock<Table>,
    /// Directories with new entries that are not durable yet.
    unsynced: Mutex<OrderedSet<PathBuf>>,
}

/// A queue directory and the files in it.
struct FoundQueue {
    topic: Box<str>,
    queue_id: i32,
    directory: QueueDirectory,
    starts: Vec<u64>,
}

impl ConsumeQueues {
    /// Creates an empty set of queues. [`ConsumeQueues::load`] reads those on the disk.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        store_path: &Path,
        options: &StoreOptions,
        access: Access,
    ) -> Self {
        let handles = HandleCache::new(access, options.max_open_queue_files);
        Self {
            shared: Arc::new(QueueFilesContext::new(disk, handles)),
            unsynced: Mutex::default(),
            may_sync_file_system: !options.is_of_backup,
            store_path: store_path.to_path_buf(),
            next_serial: AtomicU64::new(0),
            version: AtomicU64::new(0),
            table: RwLock::new(Table::new(options)),
        }
    }

    /// Finds the queues on the disk and their ranges. A queue ends before the first unit whose
    /// record ends after `log_end`, and starts after the units that point below `log_min`. Changes
    /// no file.
    ///
    /// Returns the directories that it did not use. Fails if RocketMQ keeps the log, the queues or
    /// the group offsets of this store in a form that cairnlog cannot use.
    pub(crate) fn load(&self, log_min: u64, log_end: u64) -> Result<DiscardedQueues> {
        self.load_topics(log_min, log_end, |_| true)
    }

    /// Like [`Self::load`], for some topics only.
    pub(crate) fn load_topics(
        &self,
        log_min: u64,
        log_end: u64,
        is_wanted: fn(&str) -> bool,
    ) -> Result<DiscardedQueues> {
        elsewhere::refuse(&*self.shared.disk, &self.store_path)?;
        let mut left_out = DiscardedQueues::default();
        let mut table = self.table.write();
        table.topics.clear();
        for kind in QueueKind::ALL {
            let root = self.store_path.join(kind.directory());
            // For each file size, the number of queues that have it.
            let mut sizes: OrderedMap<u64, usize> = OrderedMap::new();
            for_each_queue(&*self.shared.disk, &root, is_wanted, |topic, queue_id, path| {
                let serial = self.next_serial.fetch_add(1, Ordering::Relaxed);
                let directory = QueueDirectory { serial, kind, path: path.into(), file_bytes: 0 };
                let found = match list_queue_files(&*self.shared.disk, topic, queue_id, directory)?
                {
                    None => return Ok(()),
                    Some(Ok(found)) => found,
                    Some(Err(())) => {
                        left_out.damaged.push(path.to_path_buf());
                        return Ok(());
                    }
                };
                let queue = ConsumeQueue::new(&self.shared, found, Arc::default());
                *sizes.entry(queue.file_bytes()).or_default() += 1;
                queue.find_range(log_min, log_end)?;
                if !queue.exists() {
                    left_out.empty.push(path.to_path_buf());
                    return Ok(());
                }
                if !self.take_in(&mut table, Arc::new(queue)) {
                    left_out.damaged.push(path.to_path_buf());
                }
                Ok(())
            })?;
            if let Some((usual, _)) = sizes.into_iter().max_by_key(|(_, count)| *count) {
                *table.file_bytes(kind) = usual;
            }
        }
        Ok(left_out)
    }

    /// Adds a queue that is not in the table yet. Returns false if its topic has queues of the
    /// other kind.
    fn take_in(&self, table: &mut Table, queue: Arc<ConsumeQueue>) -> bool {
        let kind = queue.kind();
        let queue_id = queue.queue_id();
        let made = || Topic { kind, queues: Vec::new() };
        let topic = table.topics.entry(queue.topic().into()).or_insert_with(made);
        if topic.kind != kind {
            return false;
        }
        let index = topic.queues.partition_point(|(id, _)| *id < queue_id);
        topic.queues.insert(index, (queue_id, Arc::clone(&queue)));
        let count = topic.queues.len() as u64;
        self.version.fetch_add(1, Ordering::Release);
        if let Some(mark) = table.counts.get(queue.topic()) {
            mark.advance(count);
        }
        true
    }

    pub(crate) fn disk_and_path(&self) -> (&Arc<dyn Disk>, &Path) {
        (&self.shared.disk, &self.store_path)
    }

    #[inline]
    pub(crate) fn find(&self, topic: &str, queue_id: i32) -> Option<Arc<ConsumeQueue>> {
        self.table.read().find(topic, queue_id).cloned()
    }

    /// The queue. If it is new, it is created in memory, with the given kind unless its topic has
    /// the other one. Returns `None` if there can be no such queue, because the topic is no valid
    /// directory name or the id is negative.
    pub(crate) fn queue(
        &self,
        topic: &str,
        queue_id: i32,
        kind: QueueKind,
    ) -> Option<Arc<ConsumeQueue>> {
        if let Some(known) = self.find(topic, queue_id) {
            return Some(known);
        }
        if !names_a_directory(topic) || queue_id < 0 {
            return None;
        }
        let mut table = self.table.write();
        if let Some(known) = table.find(topic, queue_id) {
            return Some(Arc::clone(known));
        }
        let kind = table.topics.get(topic).map_or(kind, |topic| topic.kind);
        let directory = QueueDirectory {
            serial: self.next_serial.fetch_add(1, Ordering::Relaxed),
            kind,
            path: self.store_path.join(kind.directory()).join(topic).join(queue_id.to_string()),
            file_bytes: *table.file_bytes(kind),
        };
        let max = table.awaited.remove(&(topic.into(), queue_id)).unwrap_or_default();
        let found = FoundQueue { topic: topic.into(), queue_id, directory, starts: Vec::new() };
        let queue = Arc::new(ConsumeQueue::new(&self.shared, found, max));
        self.take_in(&mut table, Arc::clone(&queue));
        Some(queue)
    }

    /// The end of a queue, one past its last index, to wait for. The queue need not exist yet.
    /// Returns `None` if there can be no such queue.
    pub(crate) fn end_of(&self, topic: &str, queue_id: i32) -> Option<Arc<Watermark>> {
        if let Some(known) = self.find(topic, queue_id) {
            return Some(Arc::clone(known.max()));
        }
        if !names_a_directory(topic) || queue_id < 0 {
            return None;
        }
        let mut table = self.table.write();
        if let Some(known) = table.find(topic, queue_id) {
            return Some(Arc::clone(known.max()));
        }
        let closed = table.closed;
        let end = table.awaited.entry((topic.into(), queue_id)).or_default();
        if closed {
            end.close();
        }
        Some(Arc::clone(end))
    }

    /// The number of queues of a topic, to wait for more.
    pub(crate) fn count_of(&self, topic: &str) -> Arc<Watermark> {
        if let Some(known) = self.table.read().counts.get(topic) {
            return Arc::clone(known);
        }
        let mut table = self.table.write();
        let count = table.topics.get(topic).map_or(0, |topic| topic.queues.len() as u64);
        let mark = table.counts.entry(topic.into()).or_default();
        mark.advance(count);
        Arc::clone(mark)
    }

    pub(crate) fn all(&self) -> Vec<Arc<ConsumeQueue>> {
        self.table.read().all().cloned().collect()
    }

    /// The highest physical offset of a message that is in a queue.
    pub(crate) fn last_message(&self) -> Option<u64> {
        self.table.read().all().filter_map(|queue| queue.last_offset()).max()
    }

    /// Loads the queues, and returns their [last message](Self::last_message). RocketMQ fills them
    /// in log order, so that shows how far they are. `None` also if one is damaged.
    pub(crate) fn load_last_message(&self, log_min: u64, log_end: u64) -> Result<Option<u64>> {
        let left_out = self.load(log_min, log_end)?;
        Ok(self.last_message().filter(|_| left_out.damaged.is_empty()))
    }

    /// Changes whenever there is a new queue.
    pub(crate) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// The ids of a topic's queues in ascending order, including queues without a message so far.
    pub(crate) fn numbers(&self, topic: &str) -> Vec<i32> {
        let table = self.table.read();
        let queues = table.topics.get(topic).into_iter().flat_map(|topic| &topic.queues);
        queues.map(|(id, _)| *id).collect()
    }

    /// The queues of a topic that ever had a message, in ascending order of their ids.
    pub(crate) fn of_topic(&self, topic: &str) -> Vec<Arc<ConsumeQueue>> {
        let table = self.table.read();
        let queues = table.topics.get(topic).into_iter().flat_map(|topic| &topic.queues);
        queues.map(|(_, queue)| Arc::clone(queue)).filter(|queue| queue.exists()).collect()
    }

    /// Like [`ConsumeQueues::of_topic`], but returns each queue's id and range.
    pub(crate) fn ranges_of(&self, topic: &str) -> Vec<(i32, Range<QueueOffset>)> {
        let range = |queue: Arc<ConsumeQueue>| {
            let Range { start, end } = queue.range();
            (queue.queue_id(), QueueOffset::new(start)..QueueOffset::new(end))
        };
        self.of_topic(topic).into_iter().map(range).collect()
    }

    /// The topics that ever had a message, sorted.
    pub(crate) fn topics(&self) -> Vec<String> {
        let used = |topic: &Topic| topic.queues.iter().any(|(_, queue)| queue.exists());
        let mut names: Vec<String> = self
            .table
            .read()
            .topics
            .iter()
            .filter(|(_, topic)| used(topic))
            .map(|(name, _)| name.to_string())
            .collect();
        names.order();
        names
    }

    /// The summary for a checkpoint. Call this only while no thread writes to the queues.
    pub(crate) fn summary(&self) -> QueueSummary {
        let mut summary = QueueSummary::default();
        for queue in self.table.read().all().filter(|queue| queue.exists()) {
            summary.fingerprint = summary.fingerprint.wrapping_add(queue.fingerprint());
            summary.files += queue.used_files();
        }
        summary
    }

    /// Durably removes everything after the end of each queue, and the files of the directories
    /// that [`ConsumeQueues::load`] did not use.
    pub(crate) fn cut(&self, left_out: &DiscardedQueues, stale: StaleUnits) -> Result<()> {
        let disk = &*self.shared.disk;
        if let [first, ..] = &left_out.damaged[..] {
            let queues = left_out.damaged.len();
            let first = first.display();
            tracing::warn!(queues, %first, "damaged consume queues are built again");
        }
        for directory in left_out.damaged.iter().chain(&left_out.empty) {
            let numbered = |entry: &&Entry| entry.is_file && start_of(&entry.name).is_some();
            for entry in list(disk, directory)?.iter().filter(numbered) {
                let path = directory.join(&entry.name);
                disk.remove_durably(&path).or_fail("cannot remove", &path)?;
            }
        }
        self.all().iter().try_for_each(|queue| queue.cut_after_end(stale))
    }

    /// Sets the parts of a log that the dispatcher must skip. The log begins at `log_min`.
    pub(crate) fn set_unreadable(&self, parts: &[Range<u64>], log_min: u64) {
        if let Some(last) = parts.last() {
            self.completeness().mark_queues_lack(last.end);
            self.completeness().mark_index_lacks(last.end);
            let has_whole_log = log_min == 0;
            let new = || damaged::UnreadableParts { parts: parts.to_vec(), has_whole_log };
            self.shared.unreadable.get_or_init(new);
        }
    }

    pub(crate) fn completeness(&self) -> &Completeness {
        &self.shared.completeness
    }

    /// The first unreadable part that ends after a physical offset.
    pub(crate) fn unreadable_after(&self, physical_offset: u64) -> Option<&Range<u64>> {
        self.shared.unreadable.get()?.next_after(physical_offset)
    }

    /// Warns about queue offsets that the log skips, if the last call did not.
    pub(crate) fn warn_of_skipped(&self) {
        let count = self.shared.skipped.load(Ordering::Relaxed);
        if count > 0
            && let Some(first) = self.shared.first_skipped.lock().take()
        {
            self.shared.skipped.fetch_sub(count, Ordering::Relaxed);
            tracing::warn!(count, first, "the log skips queue offsets");
        }
    }

    /// Makes everything durable that was written since the last call. The caller may repeat a call
    /// that failed, unless it was a sync that failed.
    pub(crate) fn sync(&self) -> Result<()> {
        // Syncs each directory with new entries once, and subdirectories before their parents.
        let mut directories = self.unsynced.lock();
        let queues = self.all();
        let written: usize = queues.iter().map(|queue| queue.files.needed_syncs()).sum();
        let root = self.store_path.join(QueueKind::Simple.directory());
        if written > MAX_SYNCED_ALONE
            && self.may_sync_file_system
            && self.shared.disk.can_sync_file_system(&root)
        {
            // The next call syncs what is written from now on.
            queues.iter().for_each(|queue| queue.files.forget_unsynced());
            directories.clear();
            return self.shared.disk.sync_file_system(&root).map_err(|source| {
                let error = Error::io("cannot sync", source).at_path(&root);
                let _ = self.shared.sync_failed.set(error.clone());
                error
            });
        }
        for queue in queues {
            let made = queue.files.sync()?.into_iter();
            directories.extend(made.flat_map(Path::ancestors).take(4).map(Path::to_path_buf));
        }
        if SYNCS_IN_TWO_STEPS {
            directories.insert(self.store_path.clone());
        }
        while let Some(directory) = directories.pop_last() {
            let synced = if directories.is_empty() {
                self.shared.disk.sync_directory(&directory)
            } else {
                self.shared.disk.sync_directory_to_device(&directory)
            };
            synced.map_err(|source| {
                let error = Error::io("cannot sync", source).at_path(&directory);
                if error.status() == Status::TooManyOpenFiles {
                    // The directory could not be opened. The next call tries again.
                    directories.insert(directory.clone());
                } else {
                    let _ = self.shared.sync_failed.set(error.clone());
                }
                error
            })?;
        }
        Ok(())
    }

    /// The first sync that failed, if any. After that, it is unknown what the queue files contain
    /// on the disk until the store is opened again, so no checkpoint may be written.
    pub(crate) fn sync_failure(&self) -> Option<&Error> {
        self.shared.sync_failed.get()
    }

    /// Removes what points below `log_min`: the queues' first indexes rise, and files are deleted
    /// if all their units point below it.
    ///
    /// The queues are durable up to the log position `synced`. Every queue keeps a file with a unit
    /// that points below `synced`, so that its next index is never forgotten. Adds the number of
    /// deleted files to `removed`, even if the call fails. Must not run while another thread syncs
    /// the queues.
    pub(crate) fn remove_before(&self, log_min: u64, synced: u64, removed: &mut u64) -> Result<()> {
        for queue in self.all() {
            queue.find_min(log_min)?;
            queue.files.remove_before(log_min, synced, removed)?;
        }
        Ok(())
    }

    /// Wakes all threads that wait for messages, so that they check whether messages can still
    /// arrive.
    pub(crate) fn interrupt(&self) {
        let ends = self.table.read().ends();
        ends.iter().for_each(|end| end.interrupt_all());
    }

    /// Ends all waits for messages and closes the files.
    pub(crate) fn close(&self) {
        let mut table = self.table.write();
        table.closed = true;
        let ends = table.ends();
        drop(table);
        ends.iter().for_each(|end| end.close());
        self.shared.handles.close();
    }

    /// Closes the files of a reader. Its next read opens those that it needs.
    pub(crate) fn close_files(&self) {
        self.shared.handles.forget_all();
    }
}

/// Whether a topic name can be a directory name. Some topics that RocketMQ allowed pass this check
/// although appends refuse them.
fn names_a_directory(topic: &str) -> bool {
    let special = topic.is_empty() || topic == "." || topic == "..";
    !special && topic.len() <= 255 && !topic.contains(['/', '\\', '\0'])
}

/// Calls `visit` with the topic, id and directory of every queue of the wanted topics.
fn for_each_queue(
    disk: &dyn Disk,
    root: &Path,
    is_wanted: fn(&str) -> bool,
    mut visit: impl FnMut(&str, i32, &Path) -> Result<()>,
) -> Result<()> {
    for topic in list(disk, root)?.iter().filter(|entry| !entry.is_file) {
        let name = topic.name.to_str().filter(|name| names_a_directory(name) && is_wanted(name));
        let Some(topic_name) = name else { continue };
        let topic_path = root.join(topic_name);
        for queue_id in queues_in(disk, &topic_path)? {
            visit(topic_name, queue_id, &topic_path.join(queue_id.to_string()))?;
        }
    }
    Ok(())
}

/// The ids of the queues that have a directory in that of their topic.
fn queues_in(disk: &dyn Disk, topic_path: &Path) -> Result<Vec<i32>> {
    let id = |queue: Entry| {
        let id = queue.name.to_str()?.parse::<i32>().ok()?;
        let named = !queue.is_file && id >= 0 && queue.name.to_str() == Some(&*id.to_string());
        named.then_some(id)
    };
    Ok(list(disk, topic_path)?.into_iter().filter_map(id).collect())
}

/// Lists the files of a queue and finds their size, whatever `directory` says. Returns `None` if
/// the queue has no files, and an inner error if the files cannot be those of a queue.
fn list_queue_files(
    disk: &dyn Disk,
    topic: &str,
    queue_id: i32,
    directory: QueueDirectory,
) -> Result<Option<std::result::Result<FoundQueue, ()>>> {
    // A file whose name is not that of a queue file belongs to another program and is left alone.
    let named = |entry: Entry| start_of(&entry.name).zip(entry.is_file.then_some(entry.size_bytes));
    let found: Vec<_> = list(disk, &directory.path)?.into_iter().filter_map(named).collect();
    let Some(file_bytes) = found.first().map(|(_, size_bytes)| *size_bytes) else {
        return Ok(None);
    };
    let unit_bytes = directory.kind.unit_bytes();
    let mut starts = Vec::with_capacity(found.len());
    for (start, size_bytes) in found {
        let fits = |start: &u64| {
            size_bytes == file_bytes
                && file_bytes >= unit_bytes
                && file_bytes.is_multiple_of(unit_bytes)
                && start.is_multiple_of(file_bytes)
                && start / unit_bytes <= MAX_INDEX
        };
        if !fits(&start) {
            return Ok(Some(Err(())));
        }
        starts.push(start);
    }
    starts.sort_unstable();
    // Files may be missing in a simple queue, where its log skipped indexes. They cannot be missing
    // in a batch queue, because it has no fillers.
    let follow = starts.windows(2).all(|pair| matches!(pair, [a, b] if b - a == file_bytes));
    if directory.kind == QueueKind::Batch && !follow {
        return Ok(Some(Err(())));
    }
    let directory = QueueDirectory { file_bytes, ..directory };
    Ok(Some(Ok(FoundQueue { topic: topic.into(), queue_id, directory, starts })))
}

fn list(disk: &dyn Disk, directory: &Path) -> Result<Vec<Entry>> {
    let entries = disk.list(directory).if_exists().or_fail("cannot list", directory)?;
    Ok(entries.unwrap_or_default())
}
