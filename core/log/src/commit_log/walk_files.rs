//! Reads the files of a log with several threads.
//!
//! Each file begins with a record, and no record continues in the next file. So each file can be
//! read on its own. The results are merged in the order of the files, up to the first file that is
//! not good to its end. Results of later files are dropped. So the outcome does not depend on the
//! number of threads.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use super::last_shutdown::{LastShutdown, is_torn};
use super::message_view::{MessageView, view};
use super::records::{LogItem, Records};
use super::topics::TopicTable;
use super::walk::damage_at;
use crate::collections::OrderedMap;
use crate::files::codec::record::{CrcCheck, RecordLayout};
use crate::files::codec::{MAX_INDEX, RecordView};
use crate::files::mapped::{MappedFileQueue, Pin};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::catch_panic;
use crate::sys::sync::{Condvar, Mutex};
use crate::sys::without_signals;
use crate::types::status::Status;

/// The limit for threads, also on machines with more processors.
const MAX_THREADS: usize = 8;
/// After this many bytes, a thread checks whether it is still needed, and reports its progress.
const PROGRESS_BYTES: u64 = 1 << 20;
/// While the opening thread waits for the others, it reports their progress this often.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// The physical offset at which a walk begins, and the store time of the record before it.
#[derive(Debug, Clone, Copy)]
pub struct WalkStart {
    pub position: u64,
    pub timestamp_ms: i64,
}

/// The result of reading the log or a part of it.
#[derive(Debug)]
pub(super) struct Walked {
    /// The number of records before `end`, without those of the open batch.
    pub(super) records: u64,
    /// The store time of the newest record.
    pub(super) last_timestamp_ms: i64,
    /// The physical offset after the last record.
    pub(super) end: u64,
    /// The damage at `end`, if there is any.
    pub(super) damage: Option<Error>,
    /// The last records before `end`, if they begin a marked batch that lacks its end. They are not
    /// counted in their queue.
    pub(super) open_batch: Vec<MessageView>,
}

impl Walked {
    fn nothing(end: u64, last_timestamp_ms: i64) -> Self {
        Self { records: 0, last_timestamp_ms, end, damage: None, open_batch: Vec::new() }
    }

    /// Counts a record that stays in the log, here and in its queue.
    #[inline]
    pub(super) fn count(&mut self, record: &RecordView<'_>, topics: &TopicTable) {
        self.records += 1;
        self.last_timestamp_ms = record.store_timestamp_ms().max(self.last_timestamp_ms);
        count_in_queue(record, topics);
    }

    /// Counts the records of the open batch, which stay in the log.
    pub(super) fn count_open_batch(&mut self, topics: &TopicTable) {
        let mut batch = std::mem::take(&mut self.open_batch);
        batch.drain(..).for_each(|message| self.count(&message.record(), topics));
        // The next batch needs no allocation.
        self.open_batch = batch;
    }
}

/// Each file gets one thread. Counting the cores reads several files of the system.
pub(super) fn useful_threads(queue: &MappedFileQueue) -> usize {
    queue.first_two().map_or(1, |_| crate::sys::usable_cores().min(MAX_THREADS))
}

/// Reads the log from `start` to its last record, and counts the messages of each queue in
/// `topics`. Leaves out the files from `used_end` on. The calling thread is one of the `threads`,
/// and tells `progress` how many bytes are read.
pub(super) fn walk_files(
    queue: &MappedFileQueue,
    before: LastShutdown,
    (start, used_end): (WalkStart, u64),
    crc: CrcCheck,
    threads: usize,
    topics: &TopicTable,
    progress: &mut dyn FnMut(u64),
) -> Result<Walked> {
    let behind = |file: Range<u64>| file.start.max(start.position)..file.end;
    let files = queue.files();
    let files = files.iter().filter(|file| file.end() > start.position && file.start() < used_end);
    let files: Vec<_> = files.map(|file| behind(file.start()..file.end())).collect();
    let walked = Walked::nothing(start.position, start.timestamp_ms);
    let threads = threads.clamp(1, files.len().max(1));
    let walks = FileWalks {
        queue,
        before,
        crc,
        max_ahead: 2 * threads,
        cut: AtomicUsize::new(files.len()),
        files,
        topics,
        bytes: AtomicU64::new(0),
        state: Mutex::new(WalkProgress {
            next: 0,
            merged: 0,
            ahead: OrderedMap::new(),
            walked: Ok(walked),
        }),
        changed: Condvar::new(),
    };
    std::thread::scope(|scope| {
        for _ in 1..threads {
            let thread = std::thread::Builder::new().name("cairn-recover".to_owned());
            if let Err(error) =
                without_signals(|| thread.spawn_scoped(scope, || walks.work(&mut |_| {})))
            {
                tracing::warn!(%error, "fewer threads check the log");
                break;
            }
        }
        walks.work(progress);
    });
    walks.state.into_inner().walked
}

/// The result of one file.
#[derive(Debug)]
struct Part {
    walked: Walked,
    topics: TopicTable,
}

impl Part {
    /// Adds the record at the beginning of a pin. Only those of a batch need a pin of their own.
    ///
    /// They count when anything follows them, also if that is not their end: RocketMQ continues
    /// after a part of a batch.
    #[inline]
    fn add(&mut self, pin: &Pin, layout: RecordLayout) {
        let record = view(pin, layout);
        if record.has_batch_mark() {
            self.walked.open_batch.push(MessageView::holding(pin, layout));
            return;
        }
        if !self.walked.open_batch.is_empty() {
            self.walked.count_open_batch(&self.topics);
        }
        self.walked.count(&record, &self.topics);
    }
}

#[derive(Debug)]
struct FileWalks<'q> {
    queue: &'q MappedFileQueue,
    before: LastShutdown,
    crc: CrcCheck,
    /// The part of each file that must be read.
    files: Vec<Range<u64>>,
    /// How many files can be read before an earlier one is done. Their results stay in memory until
    /// then.
    max_ahead: usize,
    /// The first file that is known not to be good to its end. Later files do not matter.
    cut: AtomicUsize,
    topics: &'q TopicTable,
    bytes: AtomicU64,
    state: Mutex<WalkProgress>,
    changed: Condvar,
}

#[derive(Debug)]
struct WalkProgress {
    /// The next file to read.
    next: usize,
    /// How many files were merged.
    merged: usize,
    /// The results of later files, which are not merged yet.
    ahead: OrderedMap<usize, Result<Part>>,
    walked: Result<Walked>,
}

/// The next task of a thread.
enum Task {
    Walk(usize),
    Wait,
    End,
}

impl FileWalks<'_> {
    /// Reads files until all files that matter are merged.
    fn work(&self, look: &mut dyn FnMut(u64)) {
        loop {
            let mut state = self.state.lock();
            match self.task(&mut state) {
                Task::End => return,
                Task::Wait => {
                    self.changed.wait_for(&mut state, PROGRESS_INTERVAL);
                    drop(state);
                    look(self.bytes.load(Ordering::Relaxed));
                }
                Task::Walk(number) => {
                    drop(state);
                    let walked = catch_panic(|| self.walk_file(number, look));
                    let part = walked.unwrap_or_else(|message| {
                        let what = format!("walking the log panicked: {message}");
                        Err(Error::new(Status::Internal, what))
                    });
                    self.put(number, part);
                }
            }
        }
    }

    fn task(&self, state: &mut WalkProgress) -> Task {
        let last = self.files.len().min(self.cut.load(Ordering::Relaxed).saturating_add(1));
        if state.merged >= last {
            return Task::End;
        }
        if state.next >= last || state.next >= state.merged + self.max_ahead {
            return Task::Wait;
        }
        state.next += 1;
        Task::Walk(state.next - 1)
    }

    /// Reads one file to its last record.
    fn walk_file(&self, number: usize, look: &mut dyn FnMut(u64)) -> Result<Part> {
        let file = self.files.get(number).cloned().unwrap_or_default();
        let mut part =
            Part { walked: Walked::nothing(file.start, i64::MIN), topics: TopicTable::default() };
        let mut records = Records::new(self.queue, file.clone(), self.crc).until_damage();
        let mut looked = file.start;
        loop {
            let at = records.offset();
            let add_unless_torn = |pin: &Pin, layout: RecordLayout| -> Result<Option<Error>> {
                let range = at..at + u64::from(layout.size);
                if is_torn(&view(pin, layout), &self.before, self.queue, range)? {
                    return Ok(Some(damage_at(pin.file(), at, "the record was written in part")));
                }
                part.add(pin, layout);
                Ok(None)
            };
            match records.step(add_unless_torn)? {
                Some(LogItem::Record(torn)) => {
                    if let Some(error) = torn? {
                        (part.walked.end, part.walked.damage) = (at, Some(error));
                        return Ok(part);
                    }
                }
                Some(LogItem::Blank(..)) => part.walked.count_open_batch(&part.topics),
                Some(LogItem::Damaged { .. }) | None => break,
            }
            let since = records.offset() - looked;
            if since >= PROGRESS_BYTES || records.offset() == file.end {
                looked = records.offset();
                look(self.bytes.fetch_add(since, Ordering::Relaxed) + since);
                if self.cut.load(Ordering::Relaxed) < number {
                    break;
                }
            }
        }
        (part.walked.end, part.walked.damage) = (records.offset(), records.damage_at_end());
        Ok(part)
    }

    /// Adds the result of a file, and merges all results that are next in order.
    fn put(&self, number: usize, part: Result<Part>) {
        let end = self.files.get(number).map(|file| file.end);
        let is_whole = |it: &Walked| Some(it.end) == end && it.open_batch.is_empty();
        let whole = part.as_ref().is_ok_and(|part| is_whole(&part.walked));
        if !whole {
            self.cut.fetch_min(number, Ordering::Relaxed);
        }
        let mut state = self.state.lock();
        state.ahead.insert(number, part);
        let state = &mut *state;
        while state.merged <= self.cut.load(Ordering::Relaxed)
            && let Some(part) = state.ahead.remove(&state.merged)
        {
            state.merged += 1;
            match (part, &mut state.walked) {
                (Ok(part), Ok(walked)) => {
                    self.topics.take_in(part.topics);
                    walked.records += part.walked.records;
                    walked.last_timestamp_ms =
                        walked.last_timestamp_ms.max(part.walked.last_timestamp_ms);
                    walked.end = part.walked.end;
                    walked.damage = part.walked.damage;
                    walked.open_batch = part.walked.open_batch;
                }
                (Err(error), walked) => *walked = Err(error),
                (Ok(_), Err(_)) => {}
            }
        }
        self.changed.notify_all();
    }
}

/// Makes sure that the next message of a queue gets a queue offset after this record. The first
/// record of a topic decides the kind of its queues.
pub fn count_in_queue(record: &RecordView<'_>, topics: &TopicTable) {
    if !record.is_queued() || record.queue_offset().get() > MAX_INDEX {
        return;
    }
    let next = record.queue_offset().get().saturating_add(u64::from(record.message_count()));
    let queue = topics.queue(&record.topic(), record.queue_id());
    if queue.topic.is_new() {
        queue.topic.set_kind(record.queue_kind());
    }
    queue.raise_next_offset(next);
}
