//! Lets a group replace another one in a topic that both have.
//!
//! 1. The group finishes its jobs that the other one has finished.
//! 2. It gets a copy of each unfinished job of the other one that it has never had.
//! 3. A job that is dead in both stays dead only in the group.
//! 4. The other one leaves the topic (`leaving.rs`).
//!
//! No step loses a job, so after a failure or a crash the next consumer repeats them.

use cairnlog_log::MessageView;

use super::continuing::CopiedJob;
use super::leaving::Successor;
use super::peer::Peer;
use crate::collections::{OrderedMap, OrderedSet};
use crate::delivery::group::backlog::{Positions, Selection, Snapshot};
use crate::delivery::group::rules::record::{is_retry, queue_offsets};
use crate::engine::Engine;
use crate::engine::steering::Change;
use crate::job_types::jobs::JobSet;
use crate::jobs::Identity;
use crate::runtime::error::{Error, Result};
use crate::state::OffsetSet;
use crate::state::consumer_offsets::Start;
use crate::types::status::Status;

/// The physical offset in the id of a job. The messages of an inner batch share it.
pub(super) fn id_of(job: &MessageView) -> u64 {
    Identity::of(&job.record()).id
}

const DELETE_OTHER: &str = "let the other group finish its jobs, and delete it";

fn unknown() -> Error {
    let what = "the store cannot tell the jobs that a group has finished from those it has skipped";
    Error::new(Status::Unsupported, what).advise(DELETE_OTHER)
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
        if !offsets.consumes(other, topic) {
            return self.merge_leftovers(group, other, topic);
        }
        groups.check_unsubscribed(other, &topics)?;
        // Versions up to 0.6.0 record the filters of groups only in a job queue.
        let is_known = |name| self.keeps_jobs() || offsets.skips(name, topic).is_some();
        if !is_known(group) || !is_known(other) {
            return Err(unknown());
        }
        let rollback = self.check_rollback(group, other, topic)?;
        let staying = Peer::new(groups, group.to_owned(), other, topic);
        let leaving = Peer::new(groups, other.to_owned(), group, topic);

        let mut own = OrderedSet::new();
        let mut only_own = OrderedSet::new();
        self.for_each_unfinished(group, topic, &leaving, &mut |job, other_has_it| {
            if !groups.is_repeat(group, job) {
                own.insert(id_of(job));
                only_own.extend((!other_has_it).then(|| id_of(job)));
            }
        })?;
        let mut unfinished = OrderedSet::new();
        let mut missing = Vec::new();
        self.for_each_unfinished(other, topic, &staying, &mut |job, group_has_it| {
            // A retry runs also if no filter wants it any more.
            if leaving.wants(job) || job.topic() != topic && is_retry(job) {
                unfinished.insert(id_of(job));
                if !own.contains(&id_of(job)) && !group_has_it {
                    missing.push(CopiedJob::of(job));
                }
            }
        })?;
        if !missing.is_empty() {
            self.check_can_add(group, topic)?;
        }
        if let Some(returned) = rollback {
            self.end_rollback(other, topic, returned)?;
        }
        self.finish_jobs(group, topic, &|job| {
            let id = id_of(job);
            own.contains(&id) && !only_own.contains(&id) && !unfinished.contains(&id)
        })?;
        for filter in offsets.filters(other, topic) {
            offsets.add_filter(group, topic, filter);
        }
        self.append_missing(self.moved_jobs(group, topic)?, missing)?;
        self.dead_letters(other)?.delete_shared(groups, &self.dead_letters(group)?, topic)?;
        self.leave_topics(other, &topics, Successor::Merged(group))
    }

    /// Gives a group the waiting jobs that it has passed. It takes the others when it has joined.
    fn merge_leftovers(&self, group: &str, other: &str, topic: &str) -> Result<()> {
        let groups = &**self.all_groups()?;
        let offsets = &groups.offsets;
        self.dispatch_appended()?;
        let filters = groups.offsets.known_filters(group, topic);
        let is_wanted =
            |job: &MessageView| filters.is_empty() || filters.iter().any(|it| it.matches(job));
        let mut missing = Vec::new();
        let mut copied = Vec::new();
        for (queue_id, left) in offsets.departure(other, topic).unwrap_or_default().queues {
            let done = OffsetSet::from_iter(groups.consumed(group, topic, queue_id).done);
            let mut taken = OffsetSet::default();
            for offset in left.waiting.runs().flatten().filter(|offset| done.contains(*offset)) {
                let job = groups.message_at(self.writer.log.files(), topic, queue_id, offset);
                if let Some(job) = job.filter(|job| !taken.contains(offset) && is_wanted(job)) {
                    taken.insert(queue_offsets(&job.record().append_result()));
                    missing.push(CopiedJob::of(&job));
                }
            }
            copied.push((queue_id, taken));
        }
        self.append_missing(self.moved_jobs(group, topic)?, missing)?;
        for (queue_id, taken) in &copied {
            offsets.end_wait(Some(other), topic, *queue_id, taken);
        }
        offsets.set_successor(other, topic, group);
        self.save_change()
    }

    /// Fails unless a group can get the jobs that it seems to have skipped.
    fn check_can_add(&self, group: &str, topic: &str) -> Result<()> {
        let offsets = &self.all_groups()?.offsets;
        let has_only_start = |start: Start| start.skipped_before <= start.log_end;
        if offsets.skips(group, topic).is_none()
            && !offsets.start(group, topic).is_some_and(has_only_start)
        {
            return Err(unknown());
        }
        if !self.keeps_jobs() && offsets.is_orderly(group, topic) {
            let what = "only a job queue can give earlier jobs their place in an orderly group";
            return Err(Error::new(Status::Unsupported, what).advise(DELETE_OTHER));
        }
        Ok(())
    }

    /// Calls `visit` with each unfinished job of a group, and with whether its peer has got it.
    fn for_each_unfinished(
        &self,
        group: &str,
        topic: &str,
        peer: &Peer<'_>,
        visit: &mut dyn FnMut(&MessageView, bool),
    ) -> Result<()> {
        self.dispatch_appended()?;
        let snapshot = Snapshot::take(&self.writer, self.all_groups()?, group, topic)?;
        let source = self.job_source()?;
        snapshot.for_each_original(source, &mut |job| {
            visit(job, peer.has(job));
            Ok(())
        })?;
        self.for_each_unfinished_copy(&snapshot, group, topic, &mut |table, job| {
            visit(job, peer.has_copy(source, table, job)?);
            Ok(())
        })
    }

    /// Finishes some of the jobs that wait for a group.
    fn finish_jobs(
        &self,
        group: &str,
        topic: &str,
        is_meant: &dyn Fn(&MessageView) -> bool,
    ) -> Result<()> {
        let groups = &**self.all_groups()?;
        let retrying = Selection::own_rows(group, topic)?;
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
