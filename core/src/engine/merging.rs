//! Lets a group replace another one in a topic that both have.
//!
//! A job stays unfinished unless one of the two has had it and has finished it.
//!
//! 1. The group finishes its jobs that the other one has finished.
//! 2. It gets a copy of each unfinished job of the other one that it has never had.
//! 3. The other one leaves the topic (`leaving.rs`).
//!
//! No step loses a job, so after a failure or a crash the next consumer repeats them.

use super::Engine;
use super::continuing::CopiedJob;
use super::leaving::{RemainingGroup, Successor};
use super::steering::Change;
use crate::collections::{OffsetSet, OrderedMap, OrderedSet};
use crate::delivery::group::backlog::{Selection, Snapshot};
use crate::delivery::group::moves::queue_offsets;
use crate::log::commit_log::MessageView;
use crate::log::jobs::Identity;
use crate::runtime::error::{Error, Result};
use crate::types::jobs::JobSet;
use crate::types::status::Status;

/// The physical offset in the id of a job. The messages of an inner batch share it.
fn id_of(job: &MessageView) -> u64 {
    Identity::of(&job.record()).id
}

fn unknown() -> Error {
    let what =
        "the store cannot tell the jobs that this group has finished from those it has skipped";
    Error::new(Status::Unsupported, what)
        .advise("let the other group finish its jobs, and delete it")
}

impl Engine {
    /// A failure is only logged, because the option may be left over from an earlier rename. The
    /// caller keeps retention from moving jobs.
    pub(super) fn merge_or_warn(&self, group: &str, other: &str, topic: &str) {
        if let Err(error) = self.merge(group, other, topic) {
            let what = "the option replaces has no effect yet, so both groups get each job";
            tracing::warn!(group, topic, other, %error, "{what}");
        }
    }

    fn merge(&self, group: &str, other: &str, topic: &str) -> Result<()> {
        let groups = &**self.all_groups()?;
        let offsets = &groups.offsets;
        let topics = [topic.to_owned()];
        self.check_steering()?;
        groups.check_unsubscribed(other, &topics)?;
        // Only a job queue records the filters of its groups, and where they have begun.
        let start =
            offsets.start(group, topic).filter(|_| self.keeps_jobs()).ok_or_else(unknown)?;
        let staying = RemainingGroup::new(groups, group.to_owned(), other, topic);
        let leaving = RemainingGroup::new(groups, other.to_owned(), group, topic);
        let source = self.job_source()?;
        let is_in_turn =
            |job: &MessageView| job.topic() == topic || source.first_place(job).is_some();

        let mut own = OrderedSet::new();
        self.for_each_unfinished(group, topic, &mut |job| {
            if !groups.is_repeat(group, job) {
                own.insert(id_of(job));
            }
        })?;
        let mut unfinished = OrderedSet::new();
        let mut missing = Vec::new();
        self.for_each_unfinished(other, topic, &mut |job| {
            if !leaving.wants(groups, job) {
                return;
            }
            unfinished.insert(id_of(job));
            if !own.contains(&id_of(job)) && !staying.surely_has(groups, job, is_in_turn(job)) {
                missing.push(CopiedJob::of(job));
            }
        })?;
        if !missing.is_empty() && start.skipped_before > start.log_end {
            return Err(unknown());
        }
        self.finish_jobs(group, topic, &|job| {
            own.contains(&id_of(job))
                && !unfinished.contains(&id_of(job))
                && leaving.surely_has(groups, job, is_in_turn(job))
        })?;
        for filter in offsets.filters(other, topic) {
            offsets.add_filter(group, topic, filter);
        }
        self.append_missing(self.moved_jobs(group, topic)?, missing)?;
        self.leave_topics(other, &topics, Successor::Merged(group))
    }

    fn for_each_unfinished(
        &self,
        group: &str,
        topic: &str,
        visit: &mut dyn FnMut(&MessageView),
    ) -> Result<()> {
        self.dispatch_appended()?;
        let snapshot = Snapshot::take(&self.writer, self.all_groups()?, group, topic)?;
        let mut visit = |job: &MessageView| {
            visit(job);
            Ok(())
        };
        snapshot.for_each_original(self.job_source()?, &mut visit)?;
        self.for_each_unfinished_copy(&snapshot, group, topic, &mut |_, job| visit(job))
    }

    /// Finishes some of the jobs that wait for a group.
    fn finish_jobs(
        &self,
        group: &str,
        topic: &str,
        is_meant: &dyn Fn(&MessageView) -> bool,
    ) -> Result<()> {
        let groups = &**self.all_groups()?;
        let retrying = Selection::new(group, topic, JobSet::Retrying)?;
        self.check_room_for_rows(retrying, Change::Delete)?;
        self.delete_rows_if(retrying, is_meant)?;
        self.dispatch_appended()?;
        let mut queues = OrderedMap::<(String, i32), OffsetSet>::new();
        let mut add = |job: &MessageView| {
            if is_meant(job) {
                let offsets = queues.entry((job.topic().into_owned(), job.queue_id())).or_default();
                offsets.insert(queue_offsets(&job.record().append_result()));
            }
            Ok(())
        };
        let ready = Selection::new(group, topic, JobSet::Ready)?;
        ready.for_each_original(self.job_source()?, &groups, &mut add)?;
        ready.for_each_copy(self.job_source()?, &groups, &mut add)?;
        for ((topic, queue_id), offsets) in &queues {
            groups.with_queue(group, topic, *queue_id, |queue| {
                offsets.runs().for_each(|run| queue.finish(run));
            });
        }
        Ok(())
    }
}
