//! One consume queue: its range of indexes, and the units that wait to be written.

mod follow;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

pub(super) use follow::QueueChange;
use follow::Seen;
pub(crate) use follow::WatchedLogBounds;

use super::FoundQueue;
use super::files::{QueueFiles, QueueFilesContext, Run, StaleUnits};
use super::unit::{DecodedUnit, PLACEHOLDER_BYTES, Unit, Units, partition_point, put_filler};
use crate::files::codec::{MAX_BATCH_MESSAGES, QueueKind, fnv_1a};
use crate::runtime::error::Result;
use crate::runtime::watermark::{Watermark, Woken};
use crate::sys::sync::Mutex;
use crate::sys::sync::atomic::{AtomicU64, Ordering};

/// The queue of a topic. For every index it has the position of a message in the log.
///
/// Indexes from `min` up to `max` can be read. Only the thread that dispatches writes. In a simple
/// queue, a unit's number is its index. In a batch queue, units are numbered in the order in which
/// they were added, and each one contains its range of indexes.
#[derive(Debug)]
pub(crate) struct ConsumeQueue {
    topic: Box<str>,
    queue_id: i32,
    pub(super) files: QueueFiles,
    min: AtomicU64,
    max: Arc<Watermark>,
    /// One past the number of the last unit. It changes before `max` does.
    end: AtomicU64,
    /// The physical offset of the last unit's message, or [`NOWHERE`] if the unit is a filler.
    last_offset: AtomicU64,
    staging: Mutex<Staging>,
    /// Used only if another process writes the queue.
    seen: Mutex<Seen>,
}

/// The number of units that [`ConsumeQueue::units`] reads at once.
const UNITS_AT_ONCE: u64 = 1024;

/// Takes the place of the physical offset of a unit without a message.
const NOWHERE: u64 = u64::MAX;

/// The largest buffer for units that a queue keeps between writes. It is small because there may be
/// ten thousand queues.
const MAX_KEPT_BYTES: usize = 1 << 10;

/// Units that wait to be written.
#[derive(Debug, Default)]
struct Staging {
    /// The units, in ascending runs without gaps. An empty run is a buffer to use again.
    runs: Vec<Run>,
    /// The first index.
    first: u64,
    /// One past the last unit's number, and one past its last index. `None` if nothing is staged.
    end: Option<(u64, u64)>,
    /// The physical offset of the last unit's message, or [`NOWHERE`].
    last_offset: u64,
}

impl Staging {
    /// Forgets the units that were written, but keeps a small buffer. So a queue that gets its
    /// messages one by one allocates no memory for them.
    fn clear(&mut self) {
        self.end = None;
        self.runs.truncate(1);
        self.runs.retain(|run| run.bytes.capacity() <= MAX_KEPT_BYTES);
        self.runs.iter_mut().for_each(|run| run.bytes.clear());
    }
}

impl ConsumeQueue {
    /// Creates a queue without reading its files. [`ConsumeQueue::find_range`] finds its range.
    /// Readers may wait for its end `max` already.
    pub(super) fn new(
        shared: &Arc<QueueFilesContext>,
        found: FoundQueue,
        max: Arc<Watermark>,
    ) -> Self {
        let FoundQueue { topic, queue_id, directory, starts } = found;
        Self {
            topic,
            queue_id,
            files: QueueFiles::new(shared, directory, starts),
            min: AtomicU64::new(0),
            max,
            end: AtomicU64::new(0),
            last_offset: AtomicU64::new(NOWHERE),
            staging: Mutex::default(),
            seen: Mutex::default(),
        }
    }

    #[inline]
    pub(crate) fn topic(&self) -> &str {
        &self.topic
    }

    #[inline]
    pub(crate) fn queue_id(&self) -> i32 {
        self.queue_id
    }

    #[inline]
    pub(crate) fn kind(&self) -> QueueKind {
        self.files.kind()
    }

    /// The size of the queue's files.
    pub(super) fn file_bytes(&self) -> u64 {
        self.files.file_bytes()
    }

    /// The indexes that can be read.
    pub(crate) fn range(&self) -> Range<u64> {
        // Read `min` first. `max` never falls, so the range cannot end before it starts.
        let min = self.min.load(Ordering::Acquire);
        min..self.max.get().max(min)
    }

    /// A hash of the queue's name and end. It differs between queues, and changes when the queue
    /// grows. Call this only while no thread writes to the queue.
    pub(super) fn fingerprint(&self) -> u64 {
        let queue_id = self.queue_id.to_be_bytes();
        let end = self.max.get().to_be_bytes();
        let last_offset = self.last_offset.load(Ordering::Relaxed).to_be_bytes();
        fnv_1a(&[self.topic.as_bytes(), &queue_id, &end, &last_offset])
    }

    /// The number of files that begin before the queue's end.
    pub(super) fn used_files(&self) -> u64 {
        self.files.count_before(self.end.load(Ordering::Acquire))
    }

    /// Whether the queue ever had a message.
    pub(crate) fn exists(&self) -> bool {
        self.max.get() > 0
    }

    /// One past the last index, to wait for.
    pub(crate) fn max(&self) -> &Arc<Watermark> {
        &self.max
    }

    /// Stages units for the next [`ConsumeQueue::write_staged`], in their order. Returns whether
    /// they are the first since the last write.
    pub(crate) fn stage<'u>(&self, units: impl IntoIterator<Item = &'u Unit>) -> bool {
        let kind = self.kind();
        let staging = &mut *self.staging.lock();
        let was_empty = staging.end.is_none();
        for unit in units {
            // Nearly every unit follows the one before it, and needs no fillers.
            if kind == QueueKind::Simple
                && unit.messages == 1
                && staging.end == Some((unit.index, unit.index))
                && let Some(run) = staging.runs.last_mut()
            {
                unit.encode(kind, &mut run.bytes);
                staging.end = Some((unit.index + 1, unit.index + 1));
                staging.last_offset = unit.physical_offset;
            } else {
                self.stage_any(staging, unit);
            }
        }
        was_empty && staging.end.is_some()
    }

    /// Stages one unit. Skips it if the queue has its index already.
    ///
    /// An index always means the message that it was assigned to. So a simple queue that starts at
    /// a later index gets filler units before it, and so does a gap. A log can only have a gap if
    /// its writer lost a message. Fillers also take the indexes of the second and later messages of
    /// an inner batch in a simple queue.
    fn stage_any(&self, staging: &mut Staging, unit: &Unit) {
        let kind = self.kind();
        self.stage_unreadable(staging, unit.index, unit.physical_offset);
        let (end, end_index) = self.staged_end(staging);
        if unit.index < end_index {
            self.files.mark_incomplete(unit.physical_end());
            return;
        }
        if end_index > 0 && unit.index > end_index {
            self.files.mark_skipped(|| {
                let Self { topic, queue_id, .. } = self;
                format!("{topic} queue {queue_id}: expected {end_index}, found {}", unit.index)
            });
        }
        let (number, units, messages) = if kind == QueueKind::Simple {
            (unit.index, u64::from(unit.messages), unit.messages)
        } else {
            (end, 1, unit.messages.min(MAX_BATCH_MESSAGES))
        };
        // Fills the rest of a file that exists, but creates no file that would have only fillers.
        let begun = self.files.first_beside(end);
        let beside = self.files.first_beside(number);
        if begun < end && begun < beside {
            let bytes = self.staged_from(staging, end);
            (end..self.files.end_beside(end)).for_each(|_| put_filler(bytes));
        }
        let fill_from = end.max(beside);
        let bytes = self.staged_from(staging, fill_from);
        (fill_from..number).for_each(|_| put_filler(bytes));
        unit.encode(kind, bytes);
        (1..units).for_each(|_| put_filler(bytes));
        debug_assert!(
            staging.runs.last().is_some_and(|run| self.run_end(run) == number + units),
            "the units of a queue have no gap"
        );
        if staging.end.is_none() {
            staging.first = unit.index;
        }
        staging.end = Some((number + units, unit.index + u64::from(messages)));
        staging.last_offset = if units == 1 { unit.physical_offset } else { NOWHERE };
    }

    /// One past the last unit's number, and one past its last index, with the staged ones.
    fn staged_end(&self, staging: &Staging) -> (u64, u64) {
        staging.end.unwrap_or_else(|| (self.end.load(Ordering::Acquire), self.max.get()))
    }

    /// Stages units for the indexes before `index` that the queue lacks, if their messages are in a
    /// damaged part of the log before the physical offset `before`.
    fn stage_unreadable(&self, staging: &mut Staging, index: u64, before: u64) {
        let lacked = self.staged_end(staging).1..index;
        if lacked.is_empty() {
            return;
        }
        let Some(unreadable) = self.files.unreadable() else { return };
        let written = || self.last_offset.load(Ordering::Relaxed);
        let last = if staging.end.is_some() { staging.last_offset } else { written() };
        let after = if last == NOWHERE { 0 } else { last + 1 };
        for unit in unreadable.units(self.kind(), lacked, after..before) {
            self.stage_any(staging, &unit);
        }
    }

    /// Raises the end of the queue to `end`, if its newest messages are in a damaged part of the
    /// log. Nothing may be staged, and no reader may wait yet.
    pub(crate) fn end_in_damage(&self, end: u64) -> Result<()> {
        self.stage_unreadable(&mut self.staging.lock(), end, u64::MAX);
        self.write_staged().map(drop).inspect_err(|_| self.staging.lock().clear())
    }

    /// One past the number of the last unit in a run.
    fn run_end(&self, run: &Run) -> u64 {
        run.first + self.files.units_in(run)
    }

    /// The buffer to which the unit with this number must be appended.
    fn staged_from<'s>(&self, staging: &'s mut Staging, number: u64) -> &'s mut Vec<u8> {
        match staging.runs.last_mut() {
            Some(unused) if unused.bytes.is_empty() => unused.first = number,
            Some(run) if self.run_end(run) == number => {}
            last => {
                debug_assert!(last.is_none_or(|run| self.run_end(run) < number), "{number}");
                staging.runs.push(Run { first: number, bytes: Vec::new() });
            }
        }
        let last = staging.runs.len() - 1;
        &mut staging.runs[last].bytes
    }

    /// Whether the file for the next unit is open.
    pub(crate) fn has_open_file(&self) -> bool {
        self.files.is_open(self.end.load(Ordering::Acquire))
    }

    /// Writes the staged units and makes them readable. If it fails, none of them becomes readable,
    /// and the caller may try again. Returns the tasks that waited for the new messages.
    pub(crate) fn write_staged(&self) -> Result<Woken> {
        let mut staging = self.staging.lock();
        let Some((end, end_index)) = staging.end else {
            return Ok(Woken::default());
        };
        debug_assert!(
            self.end.load(Ordering::Acquire) <= end && self.max.get() <= end_index,
            "a queue's end moves back"
        );
        debug_assert!(
            self.kind() == QueueKind::Batch || end == end_index,
            "in a simple queue, the number of a unit is its index"
        );
        staging.runs.iter().try_for_each(|run| self.files.write(run))?;
        if !self.exists() {
            self.min.store(staging.first, Ordering::Release);
        }
        self.end.store(end, Ordering::Release);
        self.last_offset.store(staging.last_offset, Ordering::Relaxed);
        let woken = self.max.advance_quietly(end_index);
        staging.clear();
        Ok(woken)
    }

    /// Raises the end of a queue without messages, in a log that begins at `log_min`. Both numbers
    /// must be above 0. The last unit points before the log, because RocketMQ misreads a queue that
    /// has only fillers. Nothing may be staged, and no reader may wait yet.
    pub(crate) fn skip_to(&self, end: u64, log_min: u64) -> Result<()> {
        self.stage([&Unit {
            index: end - 1,
            messages: 1,
            physical_offset: log_min - 1,
            size_bytes: PLACEHOLDER_BYTES,
            tags_code: 0,
            store_timestamp_ms: None,
        }]);
        let written = self.write_staged().inspect_err(|_| self.staging.lock().clear());
        written.map(|_| self.begin_at(end))
    }

    /// Reads at most `max` units of one file, from the unit that contains `index`. Returns none if
    /// the file is missing.
    pub(crate) fn read(&self, index: u64, max: u64) -> Result<Units> {
        let end = self.end.load(Ordering::Acquire);
        let from = self.number_of(index, end)?;
        self.files.read(from, end.min(from.saturating_add(max)))
    }

    /// The units of the messages with these indexes, in order. Skips fillers and missing files.
    pub(crate) fn units(&self, range: Range<u64>) -> impl Iterator<Item = Result<Unit>> {
        let mut next = range.start;
        let mut block = Vec::new().into_iter();
        std::iter::from_fn(move || {
            loop {
                if let Some(unit) = block.next() {
                    return Some(Ok(unit));
                }
                if next >= range.end {
                    return None;
                }
                match self.read_block(&mut next, range.end) {
                    Ok(units) => block = units.into_iter(),
                    Err(error) => {
                        next = range.end;
                        return Some(Err(error));
                    }
                }
            }
        })
    }

    /// The index of the first message at or after a physical offset, or the end of the queue.
    pub(crate) fn first_from(&self, physical_offset: u64) -> Result<u64> {
        let Range { mut start, mut end } = self.range();
        while start < end {
            let middle = start.midpoint(end);
            let unit = self.units(middle..middle + 1).next().transpose()?;
            if unit.is_none_or(|unit| unit.physical_offset < physical_offset) {
                start = middle + 1;
            } else {
                end = middle;
            }
        }
        Ok(end)
    }

    /// Reads units from the index `next` on, and sets it to the index after them.
    fn read_block(&self, next: &mut u64, end: u64) -> Result<Vec<Unit>> {
        let units = self.read(*next, UNITS_AT_ONCE.min(end - *next))?;
        if units.len() == 0 {
            // There is no file for these indexes, because a log can skip any number of them.
            *next = self.index_after_file(units.first)?.max(*next + 1);
        }
        let mut found = Vec::with_capacity(units.len());
        for (_, decoded) in units.iter() {
            *next = decoded.unit().map_or(*next + 1, |unit| unit.index_end());
            found.extend(decoded.unit());
        }
        Ok(found)
    }

    /// Reads at most `max` units that follow `units` in the same file. Returns none at the end of
    /// the file.
    pub(crate) fn read_on(&self, units: &Units, max: u64) -> Result<Units> {
        let from = units.first + units.len() as u64;
        let same_file = self.files.first_beside(from) == self.files.first_beside(units.first);
        let end = if same_file { self.end.load(Ordering::Acquire) } else { from };
        self.files.read(from, end.min(from.saturating_add(max)))
    }

    /// The number of the unit that contains `index`, or of the next unit if none does.
    #[inline]
    fn number_of(&self, index: u64, end: u64) -> Result<u64> {
        if self.kind() == QueueKind::Simple {
            return Ok(index);
        }
        partition_point(self.files.first()..end, |number| {
            let unit = match self.files.unit(number)?.unit() {
                // The file is missing: retention removed it from the front of the queue, or
                // another program deleted it.
                None => self.files.unit_before(number)?,
                found => found,
            };
            Ok(unit.is_none_or(|unit| unit.index_end() <= index))
        })
    }

    /// The first index of the unit with this number. After the last unit, this is the queue's end.
    pub(crate) fn index_of(&self, number: u64) -> Result<u64> {
        if self.kind() == QueueKind::Simple {
            return Ok(number);
        }
        if number >= self.end.load(Ordering::Acquire) {
            return Ok(self.max.get());
        }
        // Retention may have removed the unit in the meantime.
        let unit = self.files.unit(number)?.unit();
        Ok(unit.map_or_else(|| self.range().start, |unit| unit.index))
    }

    /// The numbers of the units that contain these indexes.
    pub(crate) fn numbers_of(&self, range: Range<u64>) -> Result<Range<u64>> {
        let end = self.end.load(Ordering::Acquire);
        Ok(self.number_of(range.start, end)?..self.number_of(range.end, end)?)
    }

    pub(crate) fn unit(&self, number: u64) -> Result<DecodedUnit> {
        self.files.unit(number)
    }

    /// The unit of the last message before an index, also if retention has removed that message.
    /// `None` if there is none, or if its unit is gone, too.
    pub(crate) fn unit_before(&self, index: u64) -> Result<Option<Unit>> {
        let next = self.number_of(index, self.end.load(Ordering::Acquire))?;
        for number in (self.files.first()..next).rev() {
            match self.files.unit(number)? {
                DecodedUnit::Filler => {}
                found => return Ok(found.unit().filter(|it| it.size_bytes != PLACEHOLDER_BYTES)),
            }
        }
        Ok(None)
    }

    /// The last unit. `None` also if it is a filler.
    pub(super) fn last_unit(&self) -> Result<Option<Unit>> {
        let last = self.end.load(Ordering::Acquire).checked_sub(1);
        Ok(last.map(|last| self.files.unit(last)).transpose()?.and_then(DecodedUnit::unit))
    }

    /// The physical offset of the last unit's message. `None` if the unit is a filler. Only for a
    /// queue whose units this process writes, or has just loaded.
    pub(crate) fn last_offset(&self) -> Option<u64> {
        Some(self.last_offset.load(Ordering::Relaxed)).filter(|offset| *offset != NOWHERE)
    }

    /// The first index in the next file after the one that contains unit `number`, or the queue's
    /// end if there is no such file.
    pub(crate) fn index_after_file(&self, number: u64) -> Result<u64> {
        let next = self.files.first_after(number);
        next.map_or_else(|| Ok(self.max.get()), |next| self.index_of(next))
    }

    /// The file that contains a unit, and the unit's byte position in the queue.
    pub(crate) fn locate(&self, number: u64) -> (PathBuf, u64) {
        self.files.locate(number)
    }

    /// Finds the range from the files. The queue ends before the first unit whose record ends after
    /// `log_end`, and starts after the units that point below `log_min`. Changes no file.
    pub(super) fn find_range(&self, log_min: u64, log_end: u64) -> Result<()> {
        let is_in_log = |unit: Unit| unit.physical_end() <= log_end;
        let end = self.files.end_of(|decoded| decoded.passes(is_in_log))?;
        self.end.store(end, Ordering::Release);
        let last = self.last_unit()?;
        let last_offset = last.map_or(NOWHERE, |last| last.physical_offset);
        self.last_offset.store(last_offset, Ordering::Relaxed);
        let max = if self.kind() == QueueKind::Batch {
            last.map_or(0, |last| last.index_end())
        } else {
            end
        };
        self.max.reset(max);
        self.min.store(0, Ordering::Release);
        self.find_min(log_min)
    }

    /// Raises the first index to that of the first message at or above `log_min`.
    pub(crate) fn find_min(&self, log_min: u64) -> Result<()> {
        self.min.fetch_max(self.first_kept(log_min)?, Ordering::AcqRel);
        Ok(())
    }

    /// The index of the first message at or above `log_min`, or the end of the queue.
    pub(crate) fn first_kept(&self, log_min: u64) -> Result<u64> {
        let end = self.end.load(Ordering::Acquire);
        let is_removed = |unit: Unit| unit.physical_offset < log_min;
        let first = self.files.first_not(end, |decoded| decoded.passes(is_removed))?;
        self.index_of(first.min(end))
    }

    /// Raises the first index, until the store is closed.
    pub(crate) fn begin_at(&self, index: u64) {
        self.min.fetch_max(index, Ordering::AcqRel);
    }

    /// Durably removes everything after the queue's end.
    pub(super) fn cut_after_end(&self, stale: StaleUnits) -> Result<()> {
        self.files.cut(self.end.load(Ordering::Acquire), stale)
    }
}
