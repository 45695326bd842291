//! Reads records of the log into the job table.

use std::ops::Range;

use super::JobsParts;
use super::record::JobProperties;
use super::table::Table;
use crate::files::codec::RecordView;
use crate::files::codec::record::CrcCheck;
use crate::files::state::Delivered;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::log::commit_log::{LogItem, Walk, find_at, find_record};
use crate::runtime::error::Result;
use crate::sys::disk::Access;
use crate::types::names::{SCHEDULE_TOPIC, group_of_failed};
use crate::types::status::Status;

/// A broker may have delivered jobs this long before it wrote that in `timercheck`.
const BROKER_AHEAD_MS: i64 = 10_000;

impl JobsParts {
    /// Applies the records in a range of the log that the table does not have yet.
    pub(super) fn replay(
        &self,
        table: &mut Table,
        range: Range<u64>,
        delivered: Option<Delivered>,
    ) -> Result<()> {
        let log = &*self.log;
        if range.is_empty() {
            return Ok(());
        }
        let from = |at: u64| Walk::new(log, at.max(log.min_offset()), CrcCheck::Skip);
        let mut walk = from(range.start.max(table.summary.position));
        while walk.position() < range.end {
            let at = walk.position();
            match walk.visit(|record| table.apply(record, delivered)) {
                LogItem::Record(applied) => applied?,
                LogItem::Blank(..) => {}
                // A reader does not know where the log ends.
                LogItem::Free if self.access == Access::Read => break,
                LogItem::Damaged(error) if error.status() != Status::Corruption => {
                    return Err(error);
                }
                LogItem::Free | LogItem::Damaged(_) => {
                    let rest = (at + 1).max(log.min_offset())..range.end;
                    walk = from(find_record(log, rest).unwrap_or(range.end));
                }
            }
        }
        table.summary.position = table.summary.position.max(walk.position());
        Ok(())
    }

    /// Fills an empty table from the log before `end`.
    ///
    /// The log is read from the first file with a record of the timer on, and as far as unique keys
    /// count. If a broker says what it has delivered, only the timer's queue is read up to that
    /// time.
    pub(super) fn build(
        &self,
        table: &mut Table,
        end: u64,
        delivered: Option<Delivered>,
    ) -> Result<()> {
        let mut start = self.window_start().min(self.dispatched.get()).min(end);
        // If retention has deleted a record of the timer, its delivery can be in any file.
        let has_lost_records = self.timer_queue().is_some_and(|queue| queue.range().start > 0);
        if self.access != Access::Read
            && delivered.is_none()
            && (has_lost_records || self.keeps_jobs)
        {
            start = start.min(self.log.min_offset());
        }
        let Some(queue) = self.timer_queue() else {
            self.track_retries(table, start)?;
            return self.replay(table, start..end, None);
        };
        let file_bytes = self.log.file_size_bytes();
        let mut told_until = offset_of(&queue, 0)? / file_bytes * file_bytes;
        if let Some(Delivered { before_ms, below }) = delivered {
            let is_before = |_, stored_ms| stored_ms < before_ms - BROKER_AHEAD_MS;
            told_until = self.file_start(is_before).min(offset_of(&queue, below)?).max(told_until);
        }
        let start = start.min(told_until);
        self.track_retries(table, start)?;
        self.visit_before(&queue, start, |record| table.apply(record, delivered))?;
        self.replay(table, start..end, delivered)
    }

    /// Tracks the retries and dead letters before a physical offset, from which the table then
    /// reads the log.
    fn track_retries(&self, table: &mut Table, end: u64) -> Result<()> {
        if !self.tracks_retries {
            return Ok(());
        }
        table.summary.position = table.summary.position.max(end);
        let mut queues = self.queues.all();
        queues.retain(|it| it.topic() == SCHEDULE_TOPIC || group_of_failed(it.topic()).is_some());
        queues.iter().try_for_each(|queue| {
            self.visit_before(queue, end, |record| {
                table.track(record, &JobProperties::of(record), None)?;
                table.flush_if_full()
            })
        })
    }

    /// Visits the records of a queue that begin before a physical offset.
    fn visit_before(
        &self,
        queue: &ConsumeQueue,
        end: u64,
        mut visit: impl FnMut(&RecordView<'_>) -> Result<()>,
    ) -> Result<()> {
        for unit in queue.units(queue.range()) {
            let offset = unit?.physical_offset;
            if offset >= end {
                break;
            }
            find_at(&self.log, offset).map_or(Ok(()), |message| visit(&message.record()))?;
        }
        Ok(())
    }

    /// A physical offset before which no unique key counts any more.
    pub(super) fn window_start(&self) -> u64 {
        let Some(window_ms) = self.window_ms else { return u64::MAX };
        self.file_start(|offset, stored_ms| self.jumps.age_ms(offset, stored_ms) > window_ms)
    }

    /// The beginning of the newest log file whose first record is old, by its physical offset and
    /// its store time. If there is none, the beginning of the log.
    fn file_start(&self, is_old: impl Fn(u64, i64) -> bool) -> u64 {
        let files = self.log.files();
        let is_old = |start: &u64| {
            find_at(&self.log, *start)
                .is_some_and(|first| is_old(*start, first.store_timestamp_ms()))
        };
        files.iter().rev().map(|file| file.start()).find(is_old).unwrap_or(self.log.min_offset())
    }
}

/// The physical offset of the first record of a queue from a queue offset on. `u64::MAX` if there
/// is none.
pub(super) fn offset_of(queue: &ConsumeQueue, from: u64) -> Result<u64> {
    let range = queue.range();
    let first = queue.units(from.max(range.start)..range.end).next().transpose()?;
    Ok(first.map_or(u64::MAX, |unit| unit.physical_offset))
}
