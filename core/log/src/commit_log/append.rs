//! Appends records to the log. Under the append lock, each record gets its physical offset, queue
//! offset and store time, and is written.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use super::append_lock::{AppendGuard, AppendLock};
use super::block_index::BlockIndexWriter;
use super::free_space::{FreeSpace, LogEnd};
use super::topics::{QueueState, RecentQueues, TopicTable};
use super::walk_files::WalkStart;
use crate::files::allocate::{AllocateMappedFileService, AppendTarget};
use crate::files::blocks::{Builder, Keys};
use crate::files::clock::{Clock, WallReading};
use crate::files::codec::plain::{PlainBody, PlainRecord};
use crate::files::codec::record::{BLANK_BYTES, LogRecord, NewRecord, Stamp, encode_blank};
use crate::files::codec::{ByteSink, QueueKind, read_i32};
use crate::files::mapped::{
    MappedFile, MappedFileQueue, PendingMagic, PoolBuffer, RegionWriter, StagingBuffer, WritesHeld,
};
use crate::options::{Role, StoreOptions};
use crate::runtime::error::{Error, Result};
use crate::runtime::fence::Fence;
use crate::runtime::metrics::{Measured, Recorder, RemoteReaders};
use crate::sys::Moment;
use crate::sys::region::Region;
use crate::types::offset::{AppendResult, PhysicalOffset, QueueOffset};
use crate::types::stats::LockedCounter;
use crate::types::status::Status;

const NO_FILE: &str = "there is no file to append to";

/// The state that the append lock protects.
#[derive(Debug)]
struct AppendState {
    /// The file to which records are appended. `None` if the next append needs a new file.
    target: Option<AppendTarget>,
    /// The physical offset of the next record.
    position: u64,
    last_timestamp_ms: i64,
    clock: WallReading,
    recent: RecentQueues,
    /// Has the newest block of the block index.
    blocks: Builder,
}

impl LogEnd for AppendState {
    fn log_end(&self) -> u64 {
        self.position
    }
}

/// Lets a sync look at the log while no append is running.
#[derive(Debug)]
pub(crate) struct BetweenAppends(Arc<AppendLock<AppendState>>);

impl BetweenAppends {
    /// An append can wait long for disk space, and a sync must not wait with it.
    const PATIENCE: Duration = Duration::from_millis(2);

    /// Calls `look` with the end of the log, under the append lock. `None` if that stays busy.
    pub(crate) fn try_run<T>(&self, look: impl FnOnce(WalkStart) -> T) -> Option<T> {
        let begin = Instant::now();
        loop {
            if let Some(state) = self.0.try_lock() {
                let timestamp_ms = state.last_timestamp_ms;
                return Some(look(WalkStart { position: state.position, timestamp_ms }));
            }
            if begin.elapsed() >= Self::PATIENCE {
                return None;
            }
            std::thread::yield_now();
        }
    }
}

/// The parts of a commit log.
#[derive(Debug)]
pub struct CommitLogParts {
    pub queue: Arc<MappedFileQueue>,
    pub allocate: AllocateMappedFileService,
    pub(crate) block_index: Arc<BlockIndexWriter>,
    pub fence: Arc<Fence>,
    pub clock: Arc<dyn Clock>,
    pub metrics: Arc<Recorder>,
    pub readers: RemoteReaders,
    /// The store time of the newest record.
    pub last_timestamp_ms: i64,
}

impl CommitLogParts {
    /// Commits everything published to the page cache. A failure fences the store.
    fn commit(&self) -> Result<()> {
        if self.queue.commit(0).inspect_err(|error| self.fence.raise(error))? {
            self.readers.committed(self.queue.committed().get());
        }
        Ok(())
    }

    /// Publishes the log up to a position. `is_cached` says that the records are already in the
    /// page cache. `now_ms` is the time of the clock.
    #[inline(always)]
    fn publish(&self, position: u64, is_cached: bool, now_ms: i64) {
        self.queue.publish(position, is_cached);
        if is_cached {
            self.readers.committed_at(position, now_ms);
        }
        self.allocate.appended_to(position);
    }

    /// Fails if a write to the mapping was lost, because another program shortened the file or its
    /// device fails. This also fences the store, because nothing is known about the file any more.
    #[inline(always)]
    fn check(&self, write_target: &WriteTarget<'_>, position: u64, length: u32) -> Result<()> {
        let Err(error) = write_target.check(position, length) else { return Ok(()) };
        self.fence.raise(&error);
        Err(error)
    }

    #[inline(always)]
    fn finish(&self, writer: RegionWriter<'_>, position: u64) -> Result<()> {
        if writer.finish() {
            return Ok(());
        }
        Err(self.bug("a record has another length than computed", position))
    }

    /// The error of a bug in cairnlog. This also fences the store, because the end of the log may
    /// be in any state.
    #[cold]
    fn bug(&self, what: &'static str, position: u64) -> Error {
        let error = Error::new(Status::Internal, what).at_offset(position);
        self.fence.raise(&error);
        error
    }
}

/// The log, for appends.
#[derive(Debug)]
pub struct CommitLog {
    parts: CommitLogParts,
    lock: Arc<AppendLock<AppendState>>,
    busy_timeout_ms: u64,
    store_host: SocketAddr,
    /// Which writes the log takes: [`APPENDS`], [`COPIES`] or [`NOTHING`].
    takes: AtomicU8,
}

/// The log takes appends.
const APPENDS: u8 = 0;
/// The store is a slave. Its log takes only bytes of the master's log.
const COPIES: u8 = 1;
/// The log was closed.
const NOTHING: u8 = 2;

/// When records are published.
#[derive(Debug, Clone, Copy)]
pub enum Publish {
    AtOnce,
    /// Together with the next ones, by `LockedLog::publish`.
    Later,
}

/// The log while this thread holds the append lock, for one append or several.
pub struct LockedLog<'l> {
    log: &'l CommitLog,
    state: AppendGuard<'l, AppendState>,
    /// The clock's time and the store time of the records that are not published yet. `None` if
    /// there are none.
    unpublished_ms: Option<(i64, i64)>,
}

impl CommitLog {
    pub fn new(parts: CommitLogParts, options: &StoreOptions) -> Self {
        let position = parts.queue.published();
        parts.metrics.show_write_end(position);
        let target = parts
            .queue
            .last()
            .filter(|last| position < last.end())
            .map(|file| AppendTarget { file, buffer: None });
        if let Some(target) = &target {
            parts.allocate.set_current(target.clone());
        }
        let state = AppendState {
            target,
            position,
            last_timestamp_ms: parts.last_timestamp_ms,
            clock: WallReading::default(),
            recent: RecentQueues::default(),
            blocks: Builder::begin_at(position),
        };
        let lock = Arc::new(AppendLock::new(options.append_lock, state));
        let free_space = Arc::clone(&lock);
        parts.allocate.set_append_lock(move |work| {
            free_space.try_write(0..u64::MAX, &mut |free| work(free.start));
        });
        Self {
            parts,
            lock,
            busy_timeout_ms: options.page_cache_busy_timeout_ms,
            store_host: options.store_host,
            takes: AtomicU8::new(if options.role == Role::Slave { COPIES } else { APPENDS }),
        }
    }

    /// The host in the ids of new records.
    #[inline(always)]
    pub fn store_host(&self) -> SocketAddr {
        self.store_host
    }

    /// The log files, and how far the log is published, committed and durable.
    pub fn files(&self) -> &Arc<MappedFileQueue> {
        &self.parts.queue
    }

    pub(crate) fn block_index(&self) -> &BlockIndexWriter {
        &self.parts.block_index
    }

    pub(crate) fn free_space(&self) -> Arc<dyn FreeSpace> {
        Arc::clone(&self.lock) as _
    }

    pub(crate) fn between_appends(&self) -> BetweenAppends {
        BetweenAppends(Arc::clone(&self.lock))
    }

    /// Commits everything published to the page cache. It can then be read, and survives a crash of
    /// the process. A failure fences the store.
    pub fn commit(&self) -> Result<()> {
        self.parts.commit()
    }

    /// Takes the append lock. Fails if the store is closed or fenced, or if another append holds
    /// the lock for too long.
    #[inline(always)]
    pub fn lock(&self) -> Result<LockedLog<'_>> {
        self.check_open()?;
        let held = self.lock.held_ms(|| self.parts.clock.monotonic_ms());
        if held > self.busy_timeout_ms {
            let what = "another append holds the append lock for too long";
            return Err(Error::new(Status::PageCacheBusy, what)
                .expected(format!("at most {} ms", self.busy_timeout_ms), format!("{held} ms"))
                .advise("try again, or set a larger page_cache_busy_timeout_ms"));
        }
        let state = if self.lock.is_held() { self.wait_for_lock() } else { self.lock.lock() };
        // Check again, because the store may have been closed while this thread waited.
        self.check_open()?;
        Ok(LockedLog { log: self, state, unpublished_ms: None })
    }

    /// Whether a thread holds the append lock.
    #[inline(always)]
    pub fn is_locked(&self) -> bool {
        self.lock.is_held()
    }

    /// Writes a plain message to the mapping of a log without buffers. `None` if it would have to
    /// wait for the lock or for space, if it is to be written through, or if the log takes no
    /// appends. Counts the call in `calls`.
    #[inline(always)]
    pub(crate) fn try_write_plain(
        &self,
        body: PlainBody<'_>,
        queue: impl FindQueue,
        calls: &LockedCounter,
    ) -> Option<Result<AppendResult>> {
        let mut locked =
            LockedLog { log: self, state: self.lock.try_lock()?, unpublished_ms: None };
        let size = body.max_record_bytes();
        let end = locked.state.position + size;
        let target = locked.state.target.as_ref();
        let policy = self.parts.queue.write_policy();
        if self.check_open().is_err()
            || !locked.has_room(size)
            || target.is_none_or(|target| target.file.must_avoid_mapping(policy, end))
            || policy.buffer_for(locked.state.position, size).is_some()
        {
            return None;
        }
        calls.add(1);
        Some(queue.with(
            &mut locked,
            #[inline(always)]
            |locked, queue| {
                queue.topic.check_kind(QueueKind::Simple)?;
                let record = plain_record(body, queue);
                locked.write_in_room::<_, true>(&[record], queue, 1, Publish::AtOnce)
            },
        ))
    }

    #[inline(never)]
    fn wait_for_lock(&self) -> AppendGuard<'_, AppendState> {
        let begin = Moment::now();
        let state = self.lock.lock();
        self.parts.metrics.measured(Measured::LockWait, begin.elapsed_ns(), 1);
        state
    }

    /// Fails if the log takes no appends.
    #[inline(always)]
    pub fn check_open(&self) -> Result<()> {
        if self.takes.load(Ordering::Acquire) != APPENDS {
            return Err(self.takes_no_appends());
        }
        self.parts.fence.check()
    }

    #[cold]
    fn takes_no_appends(&self) -> Error {
        if !self.is_copy() {
            return Error::new(Status::StoreClosed, "the store was closed");
        }
        Error::new(Status::ReadOnly, "the store is a slave: only its master takes messages")
            .advise("if the master is gone for good, promote the slave")
    }

    /// Whether the store is a slave.
    pub fn is_copy(&self) -> bool {
        self.takes.load(Ordering::Acquire) == COPIES
    }

    /// Takes the append lock for bytes of the master's log.
    pub fn lock_for_copy(&self) -> Result<LockedLog<'_>> {
        let state = self.lock.lock();
        if !self.is_copy() {
            return Err(Error::new(Status::StoreClosed, "the store copies no other log any more"));
        }
        self.parts.fence.check()?;
        Ok(LockedLog { log: self, state, unpublished_ms: None })
    }

    /// Makes the log of a slave take appends, and nothing more from a master.
    pub fn take_appends(&self) {
        let _no_piece_now = self.lock.lock();
        // If the log was closed, it stays closed.
        let _ = self.takes.compare_exchange(COPIES, APPENDS, Ordering::AcqRel, Ordering::Acquire);
    }

    /// Whether another thread asked for the append lock while it was held.
    #[cfg(any(test, feature = "test-hooks"))]
    pub fn is_asked_for(&self) -> bool {
        self.lock.is_asked_for()
    }

    /// Ends appending. When this returns, no append is running, and no new one can begin.
    pub fn close(&self) {
        self.takes.store(NOTHING, Ordering::Release);
        self.lock.lock().target = None;
    }

    /// Stops the service that creates log files, and frees the space that it has reserved. Call
    /// this after [`CommitLog::close`] and the last sync.
    pub(crate) fn shutdown_allocation(&self) -> Result<()> {
        self.parts.allocate.shutdown()
    }

    /// Waits for the append that holds the lock, if there is one.
    pub fn wait_for_append(&self) {
        drop(self.lock.lock());
    }

    /// The store time of the newest record.
    pub fn last_timestamp_ms(&self) -> i64 {
        self.lock.lock().last_timestamp_ms
    }
}

/// The queue of an append: the state that a `QueueAppender` keeps, or a name to look up.
pub trait FindQueue {
    /// Calls `write` with the queue.
    fn with<'l, T>(
        self,
        locked: &mut LockedLog<'l>,
        write: impl FnOnce(&mut LockedLog<'l>, &QueueState) -> T,
    ) -> T;
}

impl FindQueue for &QueueState {
    #[inline(always)]
    fn with<'l, T>(
        self,
        locked: &mut LockedLog<'l>,
        write: impl FnOnce(&mut LockedLog<'l>, &QueueState) -> T,
    ) -> T {
        write(locked, self)
    }
}

/// A topic and a queue id, which the caller has checked.
#[derive(Clone, Copy)]
pub struct QueueByName<'a> {
    pub topics: &'a TopicTable,
    pub topic: &'a str,
    pub queue_id: i32,
}

impl FindQueue for QueueByName<'_> {
    #[inline(always)]
    fn with<'l, T>(
        self,
        locked: &mut LockedLog<'l>,
        write: impl FnOnce(&mut LockedLog<'l>, &QueueState) -> T,
    ) -> T {
        let Self { topics, topic, queue_id } = self;
        let queue = locked.state.recent.take(topics, topic, queue_id);
        let appended = write(locked, &queue);
        locked.state.recent.give_back(queue);
        appended
    }
}

#[inline(always)]
fn plain_record<'m>(body: PlainBody<'m>, queue: &'m QueueState) -> PlainRecord<'m> {
    PlainRecord { body, end: &queue.topic.plain_end, queue_id: queue.queue_id }
}

impl LockedLog<'_> {
    /// Finds the queue by its topic and queue id, which the caller has checked, and writes the
    /// records as [`LockedLog::write`] does.
    #[inline(always)]
    pub fn find_queue_and_write(
        &mut self,
        records: &[NewRecord<'_>],
        queue: impl FindQueue,
        message_count: u32,
        publish: Publish,
    ) -> Result<AppendResult> {
        queue.with(
            self,
            #[inline(always)]
            |locked, queue| locked.write(records, queue, message_count, publish),
        )
    }

    /// Writes a plain message, which is one with only a body.
    #[inline(always)]
    pub(crate) fn write_plain(
        &mut self,
        body: PlainBody<'_>,
        queue: impl FindQueue,
        publish: Publish,
    ) -> Result<AppendResult> {
        queue.with(
            self,
            #[inline(always)]
            |locked, queue| locked.write(&[plain_record(body, queue)], queue, 1, publish),
        )
    }

    /// Writes the records one after the other into one log file. They count as `message_count`
    /// messages of their queue. On failure, nothing is in the log and no queue offset is used.
    /// Readers, and recovery after a kill, find all of them or none.
    ///
    /// The first message of a topic decides the kind of its queues. Records of the other kind then
    /// fail.
    #[inline(always)]
    pub fn write<R: LogRecord>(
        &mut self,
        records: &[R],
        queue: &QueueState,
        message_count: u32,
        publish: Publish,
    ) -> Result<AppendResult> {
        queue.topic.check_kind(kind_of(records))?;
        self.make_room(size_of_all(records))?;
        self.write_in_room::<R, false>(records, queue, message_count, publish)
    }

    /// Writes records of the right kind, for which there is room. `MAPPED` says that they go to the
    /// mapping of a log without staging or pool.
    #[inline(always)]
    fn write_in_room<R: LogRecord, const MAPPED: bool>(
        &mut self,
        records: &[R],
        queue: &QueueState,
        message_count: u32,
        publish: Publish,
    ) -> Result<AppendResult> {
        let kind = kind_of(records);
        let size = size_of_all(records);
        let parts = &self.log.parts;
        let state = &mut *self.state;
        let first = state.position;
        let Some(target) = &state.target else {
            return Err(parts.bug(NO_FILE, first));
        };
        // Records that are published together have the same store time. Read the clock again after
        // each publish. Otherwise a record could have a store time before the moment at which an
        // earlier record became readable.
        let (now_ms, store_timestamp_ms) = match self.unpublished_ms {
            Some(times) => times,
            None => {
                let now_ms = parts.clock.wall_ms_since(&mut state.clock);
                (now_ms, now_ms.max(state.last_timestamp_ms))
            }
        };
        debug_assert!(store_timestamp_ms >= state.last_timestamp_ms, "store times never decrease");
        debug_assert!(
            first + size + u64::from(BLANK_BYTES) <= target.file.end(),
            "after a record there is room for a blank"
        );
        debug_assert!(
            self.unpublished_ms.is_some() || first == parts.queue.published(),
            "all records before this one are published"
        );
        let takes_offset = records.first().is_some_and(R::takes_queue_offset);
        let first_queue_offset = if takes_offset { queue.next_offset() } else { 0 };
        let mut stamp = Stamp {
            physical_offset: first,
            queue_offset: first_queue_offset,
            store_timestamp_ms,
            now_ms,
        };
        debug_assert!(!MAPPED || target.buffer.is_none() && parts.queue.staging().is_none());
        let write_target = if MAPPED {
            WriteTarget::Mapping(&target.file)
        } else {
            parts.metrics.show_write_end(first + size);
            WriteTarget::find(parts, target, first, size)?
        };
        let mut pending = None;
        for record in records {
            let mut writer =
                write_target.writer(parts, stamp.physical_offset, record.size_bytes())?;
            record.encode(stamp, &mut writer);
            if records.len() > 1 && stamp.physical_offset == first {
                pending = write_target.begin_batch(&mut writer, first);
            }
            parts.check(&write_target, stamp.physical_offset, record.size_bytes())?;
            parts.finish(writer, stamp.physical_offset)?;
            stamp.physical_offset += u64::from(record.size_bytes());
            stamp.queue_offset += u64::from(takes_offset);
        }
        if let Some(pending) = pending {
            pending.complete();
        }
        write_target.complete(parts, stamp.physical_offset)?;
        state.last_timestamp_ms = store_timestamp_ms;
        state.position = stamp.physical_offset;
        let mut start = first;
        for record in records {
            let end = start + u64::from(record.size_bytes());
            let keys = Keys::new(queue.topic.key, record.tagging());
            let finished = &mut |block| parts.block_index.hand_over(block);
            state.blocks.add(start..end, store_timestamp_ms, keys, finished);
            start = end;
        }
        if takes_offset {
            debug_assert!(
                kind == QueueKind::Batch || records.len() == message_count as usize,
                "each message of a simple queue has its own record"
            );
            queue.topic.set_kind(kind);
            queue.set_next_offset(first_queue_offset + u64::from(message_count));
        }
        queue.topic.messages.add(u64::from(message_count));
        queue.topic.bytes.add(size);
        parts.metrics.appended(u64::from(message_count), size);
        match (publish, &write_target) {
            (Publish::Later, WriteTarget::Mapping(_) | WriteTarget::Through(..)) => {
                self.unpublished_ms = Some((now_ms, store_timestamp_ms));
            }
            _ => parts.publish(state.position, write_target.commits_at_once(), now_ms),
        }
        Ok(AppendResult {
            physical_offset: PhysicalOffset::new(first),
            // All records are in one file, and a file has at most 1 GiB.
            size_bytes: size as u32,
            queue_offset: QueueOffset::new(first_queue_offset),
            queue_id: queue.queue_id,
            message_count,
            store_timestamp_ms,
            store_host: self.log.store_host,
            is_repeated: false,
        })
    }

    /// Appends bytes of the master's log at the same physical offsets: whole records, or the end of
    /// a file. If `range` is longer than `bytes`, zeros follow them.
    pub fn write_copy(&mut self, bytes: &[u8], range: Range<u64>, newest_ms: i64) -> Result<()> {
        let parts = &self.log.parts;
        let state = &mut *self.state;
        if state.target.is_none() {
            roll(parts, state)?;
        }
        let first = state.position;
        let end = range.end;
        let fits = |target: &&AppendTarget| range.start == first && end <= target.file.end();
        let Some(target) = state.target.as_ref().filter(fits) else {
            return Err(parts.bug("a piece of another log does not continue this one", first));
        };
        let is_full = end == target.file.end();
        let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        let written = first + u64::from(length);
        debug_assert!(written <= end, "a piece is longer than its range");
        if written > target.file.reserved_end() {
            parts.allocate.wait_reserved(&target.file, written)?;
        }
        parts.metrics.show_write_end(end);
        let write_target = WriteTarget::find(parts, target, first, u64::from(length))?;
        let mut writer = write_target.writer(parts, first, length)?;
        if let Some((size, rest)) = bytes.split_first_chunk() {
            writer.put_size(*size);
            writer.put(rest);
        }
        let is_several = read_i32(bytes, 0).is_some_and(|size| size.cast_unsigned() < length);
        let pending = is_several.then(|| write_target.begin_batch(&mut writer, first)).flatten();
        parts.check(&write_target, first, length)?;
        parts.finish(writer, first)?;
        if let Some(pending) = pending {
            pending.complete();
        }
        write_target.complete(parts, written)?;
        state.position = end;
        // The block index reads these records from the log.
        state.blocks = Builder::begin_at(end);
        state.last_timestamp_ms = state.last_timestamp_ms.max(newest_ms);
        parts.publish(end, write_target.commits_at_once(), parts.clock.wall_ms());
        drop(write_target);
        if is_full {
            state.target = None;
        }
        Ok(())
    }

    /// Begins an empty log at a physical offset other than 0.
    pub fn begin_at(&mut self, position: u64) {
        debug_assert!(self.log.parts.queue.last().is_none(), "the log has files");
        self.log.parts.queue.set_end(position);
        self.state.position = position;
        self.state.blocks = Builder::begin_at(position);
    }

    /// Publishes the records that were written so far.
    #[inline(always)]
    pub fn publish(&mut self) {
        if let Some((now_ms, _)) = self.unpublished_ms.take() {
            self.log.parts.publish(self.state.position, true, now_ms);
        }
    }

    /// Makes sure that the current file has reserved space for `size` bytes and a blank. If it is
    /// full, moves to the next file.
    #[inline(always)]
    fn make_room(&mut self, size: u64) -> Result<()> {
        if self.has_room(size + u64::from(BLANK_BYTES)) { Ok(()) } else { self.wait_for_room(size) }
    }

    #[inline(always)]
    fn has_room(&self, bytes: u64) -> bool {
        let end = self.state.position + bytes;
        self.state.target.as_ref().is_some_and(|target| end <= target.file.reserved_end())
    }

    /// The slow path of [`LockedLog::make_room`]. Publishes the earlier records first, so that
    /// their readers do not have to wait for the new space.
    #[cold]
    fn wait_for_room(&mut self, size: u64) -> Result<()> {
        self.publish();
        let state = &mut *self.state;
        let parts = &self.log.parts;
        let blank = u64::from(BLANK_BYTES);
        let target = match &state.target {
            Some(target) if state.position + size + blank <= target.file.end() => target,
            _ => {
                roll(parts, state)?;
                state.target.as_ref().ok_or_else(|| parts.bug(NO_FILE, state.position))?
            }
        };
        let end = state.position + size + blank;
        if end > target.file.reserved_end() {
            parts.allocate.wait_reserved(&target.file, end.min(target.file.end()))?;
        }
        Ok(())
    }
}

#[inline(always)]
fn kind_of<R: LogRecord>(records: &[R]) -> QueueKind {
    records.first().map_or(QueueKind::Simple, R::queue_kind)
}

#[inline(always)]
fn size_of_all<R: LogRecord>(records: &[R]) -> u64 {
    records.iter().map(|record| u64::from(record.size_bytes())).sum()
}

impl Drop for LockedLog<'_> {
    /// Fences the store if an append panics, because it can leave the end of the log in any state.
    #[inline(always)]
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.log.parts.fence.raise_after_panic("an append", "under the append lock");
        }
    }
}

/// Ends the current file with a blank and moves to the next one. Creates the next file first, so
/// that nothing changes if this fails. As a rule, the space for the blank was reserved with the
/// record before.
fn roll(parts: &CommitLogParts, state: &mut AppendState) -> Result<()> {
    let start = match &state.target {
        None => state.position,
        Some(target) => {
            if target.file.reserved_end() < state.position + u64::from(BLANK_BYTES) {
                let end = state.position + u64::from(BLANK_BYTES);
                parts.allocate.wait_reserved(&target.file, end)?;
            }
            target.file.end()
        }
    };
    let next = parts.allocate.take(start)?;
    if let Some(finished) = &state.target {
        let room = u32::try_from(finished.file.end() - state.position).unwrap_or(u32::MAX);
        parts.metrics.show_write_end(start);
        let write_target =
            WriteTarget::find(parts, finished, state.position, u64::from(BLANK_BYTES))?;
        let mut writer = write_target.writer(parts, state.position, BLANK_BYTES)?;
        encode_blank(room, &mut writer);
        parts.check(&write_target, state.position, BLANK_BYTES)?;
        parts.finish(writer, state.position)?;
        write_target.complete(parts, state.position + u64::from(BLANK_BYTES))?;
        state.blocks.finish(&mut |block| parts.block_index.hand_over(block));
        parts.queue.publish(start, write_target.commits_at_once());
        if finished.buffer.is_some() && next.buffer.is_none() {
            // If the process is killed, records in a buffer are lost, but records in a mapping are
            // not. So commit the buffer before the first record goes to a mapping. Otherwise a
            // record could survive although an earlier one is lost.
            parts.commit()?;
        }
    }
    parts.queue.push(Arc::clone(&next.file));
    state.position = start;
    state.blocks = Builder::begin_at(start);
    state.target = Some(next);
    Ok(())
}

/// The memory to which an append writes.
enum WriteTarget<'p> {
    Mapping(&'p MappedFile),
    /// The mapping, while no other thread can write to the log files.
    MappingAlone(
        &'p MappedFile,
        #[allow(dead_code, reason = "held until the bytes are published")] WritesHeld<'p>,
    ),
    /// A buffer that begins at this log position. The append itself writes it to the file.
    Through(&'p MappedFile, &'p Region, u64),
    Pool(&'p MappedFile, &'p PoolBuffer),
    /// The staging buffer, at an index that belongs to this log position.
    Staging(&'p MappedFile, &'p StagingBuffer, usize, u64),
}

impl<'p> WriteTarget<'p> {
    /// Decides where to write `size` bytes for a log position.
    #[inline(always)]
    fn find(
        parts: &'p CommitLogParts,
        target: &'p AppendTarget,
        position: u64,
        size: u64,
    ) -> Result<Self> {
        let file = &*target.file;
        if let Some(buffer) = &target.buffer {
            return Ok(Self::Pool(file, buffer));
        }
        let end = position + size;
        let policy = parts.queue.write_policy();
        let Some(staging) = parts.queue.staging() else {
            let avoids_mapping = file.must_avoid_mapping(policy, end);
            let buffer = if avoids_mapping {
                policy.buffer(size)
            } else {
                policy.buffer_for(position, size)
            };
            // The mapping needs no descriptor, knows no limit on file sizes, and notices by itself
            // if a page is lost.
            if let Some(buffer) = buffer.filter(|_| file.can_write_through(end)) {
                return Ok(Self::Through(file, buffer, position));
            }
            if avoids_mapping {
                // A lost descriptor has just fenced the store.
                parts.fence.check()?;
                parts.allocate.wait_for_folios(file, end)?;
            }
            return Ok(Self::Mapping(file));
        };
        if size > staging.max_bytes() {
            if file.must_avoid_mapping(policy, end) {
                parts.allocate.wait_for_folios(file, end)?;
            }
            // Records in the mapping are committed at once. So commit all records before them
            // first.
            parts.commit()?;
            return Ok(Self::MappingAlone(file, parts.queue.hold_writes()));
        }
        let write_target = || staging.index_of(position, size, parts.queue.committed().get());
        if let Some(index) = write_target() {
            return Ok(Self::Staging(file, staging, index, position));
        }
        parts.commit()?;
        let index =
            write_target().ok_or_else(|| parts.bug("the staging buffer has no room", position))?;
        Ok(Self::Staging(file, staging, index, position))
    }

    /// Whether the bytes are committed as soon as they are published.
    fn commits_at_once(&self) -> bool {
        matches!(self, Self::Mapping(_) | Self::MappingAlone(..) | Self::Through(..))
    }

    /// Keeps the record of `writer`, and those after it, from readers until all are in the file.
    /// In the mapping, the caller must complete the result after the last record. For a buffer, the
    /// write to the file does both.
    fn begin_batch<'w>(
        &self,
        writer: &mut RegionWriter<'w>,
        position: u64,
    ) -> Option<PendingMagic<'w>> {
        match *self {
            Self::Mapping(_) | Self::MappingAlone(..) => writer.make_pending(),
            Self::Through(file, ..) | Self::Pool(file, _) | Self::Staging(file, ..) => {
                file.mark_buffered_batch(position);
                None
            }
        }
    }

    /// Fails if a write to the mapping was lost. A write to a buffer is never lost.
    #[inline(always)]
    fn check(&self, position: u64, length: u32) -> Result<()> {
        match *self {
            Self::Mapping(file) | Self::MappingAlone(file, _) => {
                file.check(position..position + u64::from(length))
            }
            Self::Through(..) | Self::Pool(..) | Self::Staging(..) => Ok(()),
        }
    }

    /// Ends an append whose bytes are encoded up to the log position `end`. A failure fences the
    /// store, because a part of them may be in the file.
    #[inline(always)]
    fn complete(&self, parts: &CommitLogParts, end: u64) -> Result<()> {
        parts.queue.write_policy().count_append();
        let Self::Through(file, buffer, first) = *self else { return Ok(()) };
        file.write_through(buffer, first..end).inspect_err(|error| parts.fence.raise(error))
    }

    /// Returns a writer for `length` bytes at a log position. It writes the first four bytes last.
    #[inline(always)]
    fn writer(
        &self,
        parts: &CommitLogParts,
        position: u64,
        length: u32,
    ) -> Result<RegionWriter<'_>> {
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        let (region, start) = match *self {
            Self::Mapping(file) | Self::MappingAlone(file, _) => {
                (Some(file.region()), file.index(position))
            }
            Self::Through(_, buffer, first) => {
                (Some(buffer), usize::try_from(position - first).unwrap_or(usize::MAX))
            }
            Self::Pool(file, buffer) => {
                file.mark_buffered(position, length);
                (buffer.region(), file.index(position))
            }
            Self::Staging(file, staging, index, first) => {
                file.mark_buffered(position, length);
                let before = usize::try_from(position - first).unwrap_or(usize::MAX);
                (Some(staging.region()), index.saturating_add(before))
            }
        };
        // Create the writer at a single place in the code. With several places, the compiler copies
        // it to where it is used.
        match region.and_then(|region| RegionWriter::new(region, start, length)) {
            Some(writer) => Ok(writer),
            None => Err(parts.bug("a record lies outside its file", position)),
        }
    }
}
