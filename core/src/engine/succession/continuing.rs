//! Gives a new group the unfinished jobs of another group, which does not change.
//!
//! 1. The new group gets a copy of each moved job and retry that has no record in the topic.
//! 2. One write of the offsets gives it the topic, with the other jobs (`joining.rs`).
//!
//! After a failure or a crash in between, the next call adds the copies that are missing.

use cairnlog_log::MessageView;

use super::leaving::add_unfinished;
use super::peer::is_single;
use crate::collections::{OrderedMap, OrderedSet};
use crate::delivery::group::backlog::{Selection, Snapshot};
use crate::delivery::group::moves::{MovedJobs, read_to_move};
use crate::delivery::group::rules::record::was_there;
use crate::engine::Engine;
use crate::filter::Filter;
use crate::jobs::{Identity, Table};
use crate::runtime::error::Result;
use crate::state::consumer_offsets::{Departure, Leftovers};
use crate::types::offset::PhysicalOffset;

/// A moved job or a retry that its topic no longer has.
pub(super) struct CopiedJob {
    name: JobName,
    record: PhysicalOffset,
    size_bytes: u32,
}

impl CopiedJob {
    pub(super) fn of(job: &MessageView) -> Self {
        Self { name: name_of(job), record: job.physical_offset(), size_bytes: job.size_bytes() }
    }
}

/// The physical offset in the id of a job, which the messages of an inner batch share, and the CRC
/// of its body.
type JobName = (u64, u32);

fn name_of(job: &MessageView) -> JobName {
    (Identity::of(&job.record()).id, job.body_crc())
}

impl Engine {
    /// Copies the jobs of `other` that are not in the topic to `group`. Returns what `other` would
    /// leave in the topic if it left now. The caller keeps retention from moving jobs.
    pub(super) fn continue_group(
        &self,
        group: &str,
        other: &str,
        topic: &str,
        is_wanted: &dyn Fn(&MessageView) -> bool,
    ) -> Result<Departure> {
        let groups = &**self.all_groups()?;
        self.cleaner.make_room();
        self.dispatch_appended()?;
        let snapshot = Snapshot::take(&self.writer, groups, other, topic)?;
        let mut queues = OrderedMap::new();
        for (queue_id, _) in groups.ranges_of(&self.writer, topic) {
            let finished = snapshot.done(topic, queue_id);
            let taken = groups.offsets.delivery_state(other, topic, queue_id).taken;
            queues.insert(queue_id, Leftovers { finished, taken, ..Leftovers::default() });
        }

        let source = self.job_source()?;
        let mut copies = Vec::new();
        let mut add = |table: &Table, job: &MessageView| -> Result<()> {
            match source.record_in_topic(table, topic, job)?.filter(is_single) {
                Some(it) => add_unfinished(&mut queues, job, &it.record().append_result(), false),
                None => copies.extend(is_wanted(job).then(|| CopiedJob::of(job))),
            }
            Ok(())
        };
        self.for_each_unfinished_copy(&snapshot, other, topic, &mut add)?;
        self.append_missing(self.moved_jobs(group, topic)?, copies)?;

        let filters = groups.offsets.filters(other, topic);
        let passed = groups.offsets.passed(other, topic);
        Ok(Departure { group: other.to_owned(), filters, passed, queues, ..Departure::default() })
    }

    /// Like [`Self::continue_group`], for a replaced group that returns. It has its earlier filters
    /// and the `filter` of its first consumer. So it also gets what its successor has skipped.
    pub(super) fn continue_successor(
        &self,
        group: &str,
        successor: &str,
        topic: &str,
        filter: &Filter,
    ) -> Result<Departure> {
        let groups = &**self.all_groups()?;
        let mut own = groups.offsets.departure(group, topic).unwrap_or_default();
        let earlier: Vec<_> =
            own.filters.iter().filter_map(|it| Filter::with_identity(it).ok()).collect();
        let is_wanted =
            |job: &MessageView| earlier.iter().chain([filter]).any(|it| it.matches(job));
        let mut left = self.continue_group(group, successor, topic, &is_wanted)?;
        left.filters = own.filters;
        left.passed = None;
        let filters = groups.offsets.known_filters(successor, topic);
        if filters.is_empty() || filters.iter().any(Filter::is_all) {
            return Ok(left);
        }
        for (queue_id, range) in groups.ranges_of(&self.writer, topic) {
            let Some(queue) = left.queues.get_mut(&queue_id) else { continue };
            let finished_before = own.queues.remove(&queue_id).unwrap_or_default().finished;
            let passed = queue.finished.difference(&finished_before);
            for offset in passed.runs_in(range.start.get()..range.end.get()).flatten() {
                let job = groups.message_at(self.writer.log.files(), topic, queue_id, offset);
                if job.is_some_and(|job| !filters.iter().any(|filter| filter.matches(&job))) {
                    queue.finished.remove(offset..offset + 1);
                }
            }
        }
        Ok(left)
    }

    /// Calls `visit` with each retry and each moved job that a group had at its snapshot.
    pub(super) fn for_each_unfinished_copy(
        &self,
        snapshot: &Snapshot<'_>,
        group: &str,
        topic: &str,
        visit: &mut dyn FnMut(&Table, &MessageView) -> Result<()>,
    ) -> Result<()> {
        let jobs = self.writer.jobs()?;
        // A later record continues one that is found, too.
        let log_end = self.commit_appends();
        let mut waiting = OrderedSet::new();
        let mut retrying = Selection::own_rows(group, topic)?;
        retrying.before = log_end;
        self.change_rows(retrying, |table, rows, _| {
            waiting.extend(rows.iter().map(|(row, _)| row.offset));
            rows.iter().try_for_each(|(_, retry)| visit(table, retry))
        })?;
        self.dispatch_appended()?;
        snapshot.for_each_copy(self.job_source()?, &mut |job| {
            // The delivery of a retry names the record that has waited.
            let waited = job.prepared_transaction_offset().cast_unsigned();
            let counts = was_there(job, log_end) || (1..log_end).contains(&waited);
            if counts && !waiting.contains(&waited) {
                jobs.with(|table| visit(table, job))?;
            }
            Ok(())
        })
    }

    /// Gives a group those of these jobs that it does not have yet.
    pub(super) fn append_missing(
        &self,
        moved: MovedJobs<'_>,
        mut jobs: Vec<CopiedJob>,
    ) -> Result<()> {
        let MovedJobs { writer, groups, group, topic, .. } = moved;
        let mut known = OrderedMap::<JobName, usize>::new();
        let own = Snapshot::take(writer, groups, group, topic)?;
        own.for_each_copy(self.job_source()?, &mut |job| {
            *known.entry(name_of(job)).or_default() += 1;
            Ok(())
        })?;
        jobs.retain(|job| match known.get_mut(&job.name) {
            Some(count @ 1..) => {
                *count -= 1;
                false
            }
            _ => true,
        });
        moved.check_room(jobs.len(), jobs.iter().map(|job| u64::from(job.size_bytes)).sum())?;
        for job in jobs {
            if let Some(job) = read_to_move(writer, job.record)? {
                moved.take_over(&job)?;
            }
        }
        self.dispatch_appended()
    }
}
