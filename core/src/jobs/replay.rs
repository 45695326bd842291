//! Reads records of the log into the job table.

use std::ops::Range;
use std::sync::Arc;

use cairnlog_log::internals::{LogItem, Records, find_at};

use super::record::JobProperties;
use super::table::{Summary, Table};
use super::{JobsParts, Levels};
use crate::files::codec::RecordView;
use crate::files::codec::record::CrcCheck;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::runtime::error::Result;
use crate::state::{DelayOffsets, Delivered};
use crate::types::names::group_of_failed;

/// A broker may have delivered jobs this long before it wrote that in `timercheck`.
const BROKER_AHEAD_MS: i64 = 10_000;

/// A queue, and a queue offset in it.
type QueueFrom = (Arc<ConsumeQueue>, u64);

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
        let from = range.start.max(table.summary.position).max(log.min_offset());
        let mut records =
            Records::new(log, from..range.end, CrcCheck::Skip).durable_to(self.known_end);
        while let Some(item) = records.visit(|record| table.apply(record, delivered))? {
            if let LogItem::Record(applied) = item {
                applied?;
            }
        }
        table.summary.position = table.summary.position.max(records.offset());
        Ok(())
    }

    /// Whether a table has passed records of delay levels without making rows, as version 0.1.0
    /// does.
    pub(super) fn lacks_levels(&self, summary: &Summary) -> Result<bool> {
        if summary.level_change > 0 {
            return Ok(false);
        }
        let queues = self.levels.used().into_iter();
        let first: Vec<u64> = queues.map(|it| offset_of(&it, 0)).collect::<Result<_>>()?;
        Ok(first.iter().any(|offset| *offset < summary.position))
    }

    /// Fills an empty table from the log before `end`.
    ///
    /// The log is read from the first result or file with a record of the timer on, and as far as
    /// unique keys count. If a broker says what it has delivered, only the timer's queue is read up
    /// to that time. The same holds for delay levels and their `offsets`.
    pub(super) fn build(
        &self,
        table: &mut Table,
        end: u64,
        delivered: Option<Delivered>,
        offsets: Option<&DelayOffsets>,
    ) -> Result<()> {
        let mut start = self.window_start().min(self.dispatched.get()).min(end);
        if let Some(results) = self.result_queue() {
            start = start.min(offset_of(&results, 0)?);
        }
        // If retention has deleted a record of the timer, its delivery can be in any file.
        let has_lost_records = self.timer_queue().is_some_and(|queue| queue.range().start > 0);
        if self.rebuilds_retry_links && delivered.is_none() && (has_lost_records || self.keeps_jobs)
        {
            start = start.min(self.log.min_offset());
        }
        // The queues whose records make rows, each with the queue offset of the first one.
        let mut queues = Vec::new();
        if let Some(queue) = self.timer_queue() {
            let file_bytes = self.log.file_size_bytes();
            let mut told_until = offset_of(&queue, 0)? / file_bytes * file_bytes;
            if let Some(Delivered { before_ms, below }) = delivered {
                let is_before = |_, stored_ms| stored_ms < before_ms - BROKER_AHEAD_MS;
                let until = self.file_start(is_before).min(offset_of(&queue, below)?);
                told_until = until.max(told_until);
            }
            start = start.min(told_until);
            queues.push((queue, 0));
        }
        if let Some(offsets) = offsets {
            // A broker's deliveries do not name their jobs, so they lead from no id.
            let tracks_ids = self.rebuilds_retry_links && offsets.log_end().is_some();
            for queue in self.levels.used() {
                let first = Levels::first_to_apply(&queue, offsets, &self.log)?;
                start = start.min(match (tracks_ids, queue.range().start) {
                    (true, 0) => offset_of(&queue, 0)?,
                    (true, _) => self.log.min_offset(),
                    (false, _) => offset_of(&queue, first)?.max(offsets.log_end().unwrap_or(0)),
                });
                queues.push((queue, first));
            }
        }
        self.track_retries(table, start, &queues)?;
        self.visit_before(&queues, start, |record| table.apply(record, delivered))?;
        table.summary.position = table.summary.position.max(start);
        self.replay(table, start..end, delivered)
    }

    /// Tracks the retries and dead letters before a physical offset, from which the table then
    /// reads the log. Leaves out the records of `with_rows`.
    fn track_retries(&self, table: &mut Table, end: u64, with_rows: &[QueueFrom]) -> Result<()> {
        if !self.rebuilds_retry_links {
            return Ok(());
        }
        let failed =
            self.queues.all().into_iter().filter(|it| group_of_failed(it.topic()).is_some());
        let failed = failed.map(|queue| (queue, u64::MAX));
        for (queue, until) in with_rows.iter().cloned().chain(failed) {
            let end = end.min(offset_of(&queue, until)?);
            self.visit_before(&[(queue, 0)], end, |record| {
                table.track(record, &JobProperties::of(record), None)?;
                table.flush_if_full()
            })?;
        }
        Ok(())
    }

    /// Visits the records of some queues that begin before a physical offset, in the order of the
    /// log.
    fn visit_before(
        &self,
        queues: &[QueueFrom],
        end: u64,
        mut visit: impl FnMut(&RecordView<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut units = Vec::new();
        for (queue, from) in queues {
            let range = queue.range();
            units.push(queue.units(range.start.max(*from)..range.end).peekable());
        }
        let mut last = None;
        loop {
            // An error comes first.
            let heads = units.iter_mut().filter_map(|units| {
                Some((units.peek()?.as_ref().ok().map(|unit| unit.physical_offset), units))
            });
            let next = heads.min_by_key(|(offset, _)| *offset).and_then(|(_, units)| units.next());
            let next = next.transpose()?.map(|unit| unit.physical_offset);
            let Some(at) = next.filter(|at| *at < end) else { return Ok(()) };
            self.log.passed_forwards(last.replace(at).unwrap_or(at)..at);
            find_at(&self.log, at).map_or(Ok(()), |it| visit(&it.record()))?;
        }
    }

    /// A physical offset before which no unique key counts any more.
    pub(super) fn window_start(&self) -> u64 {
        let Some(window_ms) = self.window_ms else { return u64::MAX };
        self.file_start(|offset, stored_ms| self.clock_steps.age_ms(offset, stored_ms) > window_ms)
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
