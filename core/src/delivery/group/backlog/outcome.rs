//! Finds what became of a job, in the process that writes the store and in a reader alike.
//!
//! A position tells only that a job is done. A result proves that a worker has acknowledged it.
//! Without one, the job counts as acknowledged only if the group had no way to skip it unrecorded.

use std::time::Duration;

use cairnlog_log::MessageView;

use super::SavedPositions;
use crate::delivery::group::registry::groups::Groups;
use crate::delivery::group::rules::position::{Position, Skipped};
use crate::delivery::group::rules::record::{came_at, first_id, is_retry, time_to_live};
use crate::files::clock::Clock;
use crate::filter::Filter;
use crate::job_types::item_id::is_item;
use crate::job_types::jobs::{JobOutcome, JobState};
use crate::jobs::{GroupStates, Identity, Jobs, RecordState, Table, result_key};
use crate::runtime::error::Result;
use crate::state::consumer_offsets::Skip;

/// The groups of a store, with the jobs that they remember as skipped.
pub(crate) trait SkippedJobs: GroupStates {
    fn skipped(&self, group: &str, job: &MessageView) -> Skipped;
}

impl SkippedJobs for Groups {
    fn skipped(&self, group: &str, job: &MessageView) -> Skipped {
        let offset = job.queue_offset().get();
        self.with_queue(group, &job.topic(), job.queue_id(), |queue| queue.skipped(offset))
    }
}

impl SkippedJobs for SavedPositions {
    fn skipped(&self, group: &str, job: &MessageView) -> Skipped {
        let next = self.offsets.get(group, &job.topic(), job.queue_id()).unwrap_or_default();
        let saved = self.offsets.delivery_state(group, &job.topic(), job.queue_id());
        Position::resume(next.get(), &saved, None).skipped(job.queue_offset().get())
    }
}

/// What the store has of the end of a job.
pub(crate) enum Evidence {
    /// Neither the job nor a result.
    Nothing,
    /// The record of its result.
    Result(MessageView),
    /// A result that is no longer kept.
    FormerResult,
    /// With the rest of its TTL.
    Unfinished(MessageView, Option<Duration>),
    /// The job is done for this group, and has neither expired nor been deleted there.
    Done(String, MessageView),
    /// Any other outcome.
    Ended(JobOutcome, MessageView),
}

/// Finds the outcomes of jobs.
pub(crate) struct Outcomes<'a> {
    pub(crate) jobs: &'a Jobs,
    pub(crate) groups: &'a dyn SkippedJobs,
    pub(crate) clock: &'a dyn Clock,
    /// The time by which results are kept.
    pub(crate) now_ms: i64,
}

impl Outcomes<'_> {
    pub(crate) fn evidence(&self, table: &mut Table, group: &str, id: &str) -> Result<Evidence> {
        let evidence = self.first_evidence(table, group, id)?;
        if matches!(evidence, Evidence::Result(_) | Evidence::FormerResult | Evidence::Done(..))
            && let Some(item) = table.records_with(id)?.into_iter().find(is_item)
        {
            let topic = Identity::of(&item.record()).topic;
            let present = self.groups.consumer_offsets().present_name(group, topic);
            let group = present.as_deref().unwrap_or(group);
            return Ok(self.evidence_against_batch(table, group, id)?.unwrap_or(evidence));
        }
        Ok(evidence)
    }

    /// The evidence that a message of a split inner batch is unfinished, or else that one has
    /// failed. The batch succeeds only with all of them.
    fn evidence_against_batch(
        &self,
        table: &mut Table,
        group: &str,
        id: &str,
    ) -> Result<Option<Evidence>> {
        let mut failure = None;
        for item in self.jobs.states_of_items(table, id, group)? {
            match self.without_result(group, item) {
                unfinished @ Evidence::Unfinished(..) => return Ok(Some(unfinished)),
                Evidence::Ended(JobOutcome::MaybeSkipped, _) => {}
                ended @ Evidence::Ended(..) => failure = failure.or(Some(ended)),
                _ => {}
            }
        }
        Ok(failure)
    }

    fn first_evidence(&self, table: &mut Table, group: &str, id: &str) -> Result<Evidence> {
        let mut stored = table.result(&result_key(group, id))?;
        if let Some(record) = stored.as_ref().and_then(|it| it.kept_at(self.now_ms)) {
            return Ok(Evidence::Result(record.clone()));
        }
        let job = self.jobs.state_in_group(table, id, group)?;
        // The caller can have named the job by the id of another record.
        if let Some(job) = job.as_ref().filter(|_| stored.is_none()) {
            stored = table.result(&result_key(group, &id_of(job)))?;
        }
        Ok(match (stored.as_ref().map(|it| it.kept_at(self.now_ms)), job) {
            (Some(Some(record)), _) => Evidence::Result(record.clone()),
            (Some(None), job) if job.as_ref().is_none_or(|it| it.state == JobState::Finished) => {
                Evidence::FormerResult
            }
            (_, Some(job)) => match self.in_other_name(table, group, id, &job)? {
                Some(evidence) => evidence,
                None => match self.without_result(group, job) {
                    Evidence::Done(_, job) if self.began_after_purge(table, group, &job)? => {
                        Evidence::Ended(JobOutcome::MaybeSkipped, job)
                    }
                    evidence => evidence,
                },
            },
            (_, None) => Evidence::Nothing,
        })
    }

    /// `None` if the job is unfinished or unknown.
    pub(crate) fn outcome(&self, evidence: &Evidence) -> Option<JobOutcome> {
        match evidence {
            Evidence::Nothing | Evidence::Unfinished(..) => None,
            Evidence::Ended(outcome, _) => Some(*outcome),
            Evidence::Done(group, job) if self.may_have_skipped(group, job) => {
                Some(JobOutcome::MaybeSkipped)
            }
            Evidence::Result(_) | Evidence::FormerResult | Evidence::Done(..) => {
                Some(JobOutcome::Acknowledged)
            }
        }
    }

    /// A group that has replaced another one runs its unfinished jobs, and has not run the others.
    /// So either name gets the answer of the group that has the job.
    fn in_other_name(
        &self,
        table: &mut Table,
        group: &str,
        id: &str,
        job: &RecordState,
    ) -> Result<Option<Evidence>> {
        let offsets = self.groups.consumer_offsets();
        let record = job.message.record();
        let identity = Identity::of(&record);
        if !offsets.has_departures(identity.topic) || job.state == JobState::Dead {
            return Ok(None);
        }
        if let Some(present) = offsets.present_name(group, identity.topic).filter(|it| it != group)
        {
            return self.evidence(table, &present, id).map(Some);
        }
        let is_finished = job.state == JobState::Finished;
        for former in offsets.former_names(group, identity.topic).iter().filter(|_| is_finished) {
            let stored = table.result(&result_key(former, &id_of(job)))?;
            if let Some(record) = stored.as_ref().and_then(|it| it.kept_at(self.now_ms)) {
                return Ok(Some(Evidence::Result(record.clone())));
            }
            let there = self.jobs.state_in_group(table, id, former)?;
            if let Some(letter) = there.filter(|it| it.state == JobState::Dead) {
                return Ok(Some(self.without_result(former, letter)));
            }
        }
        Ok(None)
    }

    fn without_result(&self, group: &str, job: RecordState) -> Evidence {
        let RecordState { message, state, .. } = job;
        let identity = Identity::of(&message.record());
        let is_letter = identity.is_dead_letter && identity.group == Some(group);
        let expires_in = time_to_live(&message.topic(), &message, self.clock);
        let may_expire = expires_in == Some(Duration::ZERO);
        let skipped = || {
            let Skipped { has_expired, was_deleted } = self.groups.skipped(group, &message);
            (if may_expire { has_expired } else { Some(false) }, was_deleted)
        };
        let outcome = match state {
            JobState::Cancelled => JobOutcome::Cancelled,
            JobState::Finished if is_letter => JobOutcome::DeadLetterDeleted,
            _ if is_letter => JobOutcome::Dead,
            JobState::Ready if may_expire && skipped().0 == Some(true) => JobOutcome::Expired,
            JobState::Finished => match skipped() {
                (Some(true), _) => JobOutcome::Expired,
                (_, Some(true)) => JobOutcome::Deleted,
                (Some(false), Some(false)) => return Evidence::Done(group.to_owned(), message),
                _ => JobOutcome::MaybeSkipped,
            },
            _ => return Evidence::Unfinished(message, expires_in),
        };
        Evidence::Ended(outcome, message)
    }

    /// Whether a job's topic was purged before the group last began with it. The purge has spared
    /// the job as done, but the deletion of a topic forgets how.
    fn began_after_purge(&self, table: &Table, group: &str, job: &MessageView) -> Result<bool> {
        let record = job.record();
        let Identity { topic, id, .. } = Identity::of(&record);
        let start = self.groups.consumer_offsets().start(group, topic);
        let purged_at = table.log_end_at_purge(topic, id)?;
        Ok(purged_at.zip(start).is_some_and(|(purged_at, start)| purged_at < start.log_end))
    }

    /// Whether the start of a group, a new offset or a filter can have skipped a job that is done.
    fn may_have_skipped(&self, group: &str, job: &MessageView) -> bool {
        let offsets = self.groups.consumer_offsets();
        let identity = Identity::of(&job.record());
        let topic = identity.topic;
        // The group has left the topic, reads its queues itself, or is one of a broker.
        let Some(start) = offsets.start(group, topic) else { return true };
        if identity.group.is_some() && is_retry(job) {
            let at = job.physical_offset().get();
            return at < start.unrecorded_before
                || at < start.log_end && offsets.has_left(group, topic);
        }
        let came_at = came_at(job);
        let is_unwanted = |filters: Vec<Filter>| {
            !filters.is_empty() && !filters.iter().any(|filter| filter.matches(job))
        };
        let by_earlier_filters = |skip: &Skip| {
            let filters = skip.except.iter().filter_map(|it| Filter::with_identity(it).ok());
            skip.offsets.contains(&came_at) && is_unwanted(filters.collect())
        };
        let was_filtered = match offsets.skips(group, topic) {
            Some(skips) => skips.iter().any(by_earlier_filters),
            // Outside of a job queue, version 0.4.0 records a filter only by dropping the list.
            None => !self.jobs.parts.keeps_jobs && start.skipped_before <= start.log_end,
        };
        came_at < start.unrecorded_before
            || was_filtered
            || is_unwanted(offsets.known_filters(group, topic))
            || came_at < start.log_end && self.may_have_inherited(group, topic, job)
    }

    /// Whether a job can have been done when the group took over the position of another one. That
    /// position has not brought its skipped jobs.
    fn may_have_inherited(&self, group: &str, topic: &str, job: &MessageView) -> bool {
        if job.topic() != topic {
            return false;
        }
        let offsets = self.groups.consumer_offsets();
        let has_finished = |other: &String| match offsets.departure(other, topic) {
            Some(left) if other == group || !offsets.consumes(other, topic) => {
                let queue = left.queues.get(&job.queue_id());
                queue.is_some_and(|queue| queue.finished.contains(job.queue_offset().get()))
            }
            _ => other != group && self.groups.state_of(other, &job.record()) == JobState::Finished,
        };
        let earlier = [offsets.former_names(group, topic), offsets.continued_by(group, topic)];
        earlier.iter().flatten().any(has_finished) || has_finished(&group.to_owned())
    }
}

/// The id that the deliveries of a job have.
fn id_of(job: &RecordState) -> String {
    first_id(&job.message.topic(), &job.message)
}
