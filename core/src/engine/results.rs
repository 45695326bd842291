//! Finds the result of a job, or the reason why it has none.

use std::sync::Arc;
use std::time::Duration;

use super::Engine;
use crate::backend::{ResultLookup, Results};
use crate::commit_log::{MessageView, read_at};
use crate::delivery::group::{first_id, time_to_live};
use crate::files::codec::properties::PROPERTY_ERROR;
use crate::job_types::jobs::JobState;
use crate::jobs::{Identity, RecordState, Table, check_id, result_key};
use crate::runtime::error::{Error, Result};
use crate::runtime::watermark::Watermark;
use crate::state::consumer_offsets::check_group;
use crate::types::status::Status;

/// No event names a job that a filter skips, or that retention deletes. So a caller also looks
/// again after this time.
const LOOK_AGAIN: Duration = Duration::from_secs(10);
/// A slave has no event for any job.
const LOOK_AGAIN_IN_SLAVE: Duration = Duration::from_secs(1);
/// A running job that was cancelled also ends when it times out, is given back or loses its worker.
const LOOK_AGAIN_IF_CANCELLED: Duration = Duration::from_millis(100);

enum Found {
    Result(MessageView),
    Other(ResultLookup),
}

impl Results for Engine {
    fn look_up_result(&self, group: &str, id: &str, _: Duration) -> Result<ResultLookup> {
        self.result_of(group, id)
    }

    fn watch_job(&self, job: u64) -> Result<Arc<Watermark>> {
        Ok(self.writer.endings.watch(job))
    }
}

impl Engine {
    /// Like [`Results::look_up_result`].
    pub(crate) fn result_of(&self, group: &str, id: &str) -> Result<ResultLookup> {
        self.writer.check_readable()?;
        check_group(group).and(check_id(id))?;
        self.commit_log();
        loop {
            let record =
                match self.writer.with_jobs(|it, now_ms| self.find(it, group, id, now_ms))? {
                    Found::Result(record) => record,
                    Found::Other(lookup) => return Ok(lookup),
                };
            // In a sync store, no caller gets a result that a power failure can replace.
            self.sync_for_readers(record.end_offset().get())?;
            let log = self.writer.commit_log.queue();
            match read_at(log, record.physical_offset()) {
                // Retention has just appended it again.
                Err(_) if record.physical_offset().get() < log.min_offset() => {}
                checked => return Ok(ResultLookup::Finished(Some(checked?.body().to_vec()))),
            }
        }
    }

    /// Whether a result is kept under this id. It can outlast all records of its job.
    pub(super) fn has_result(&self, group: &str, id: &str) -> Result<bool> {
        self.writer.with_jobs(|table, now_ms| {
            Ok(table.result(&result_key(group, id))?.is_some_and(|it| it.kept_at(now_ms).is_some()))
        })
    }

    fn find(&self, table: &mut Table, group: &str, id: &str, now_ms: i64) -> Result<Found> {
        let mut stored = table.result(&result_key(group, id))?;
        if let Some(record) = stored.as_ref().and_then(|it| it.kept_at(now_ms)) {
            return Ok(Found::Result(record.clone()));
        }
        let job = self.writer.jobs()?.state_in_group(table, id, group)?;
        // The caller can have named the job by the id of another record.
        if let Some(job) = job.as_ref().filter(|_| stored.is_none()) {
            stored = table.result(&result_key(group, &id_of(job)))?;
        }
        match (stored.as_ref().map(|it| it.kept_at(now_ms)), job) {
            (Some(Some(record)), _) => Ok(Found::Result(record.clone())),
            (Some(None), job) if job.as_ref().is_none_or(|it| it.state == JobState::Finished) => {
                Err(Error::new(
                    Status::JobUnknown,
                    format!("the result of job {id} is no longer kept"),
                )
                .advise("a larger result_ttl_ms keeps results for longer"))
            }
            (_, Some(job)) => match self.find_in_other_name(table, group, id, &job, now_ms)? {
                Some(found) => Ok(found),
                None => self.without_result(table, group, id, &job).map(Found::Other),
            },
            (_, None) => Err(Error::new(Status::JobUnknown, format!("job {id} is unknown"))),
        }
    }

    /// A group that has replaced another one runs its unfinished jobs, and has not run the others.
    /// So either name gets the answer of the group that has the job.
    fn find_in_other_name(
        &self,
        table: &mut Table,
        group: &str,
        id: &str,
        job: &RecordState,
        now_ms: i64,
    ) -> Result<Option<Found>> {
        let offsets = &self.all_groups()?.offsets;
        let record = job.message.record();
        let identity = Identity::of(&record);
        if !offsets.has_departures(identity.topic) || job.state == JobState::Dead {
            return Ok(None);
        }
        if let Some(present) = offsets.present_name(group, identity.topic).filter(|it| it != group)
        {
            return self.find(table, &present, id, now_ms).map(Some);
        }
        let is_finished = job.state == JobState::Finished;
        for former in offsets.former_names(group, identity.topic).iter().filter(|_| is_finished) {
            let stored = table.result(&result_key(former, &id_of(job)))?;
            if let Some(record) = stored.as_ref().and_then(|it| it.kept_at(now_ms)) {
                return Ok(Some(Found::Result(record.clone())));
            }
            let there = self.writer.jobs()?.state_in_group(table, id, former)?;
            if let Some(letter) = there.filter(|it| it.state == JobState::Dead) {
                return self
                    .without_result(table, former, id, &letter)
                    .map(|it| Some(Found::Other(it)));
            }
        }
        Ok(None)
    }

    fn without_result(
        &self,
        table: &Table,
        group: &str,
        id: &str,
        job: &RecordState,
    ) -> Result<ResultLookup> {
        let RecordState { message, state, .. } = job;
        let identity = Identity::of(&message.record());
        let topic = message.topic();
        let expires_in = time_to_live(&topic, message, &*self.writer.clock);
        let offset = message.queue_offset().get();
        let mut has_expired = Some(false);
        let mut was_deleted = Some(false);
        let may_expire = expires_in == Some(Duration::ZERO);
        if *state == JobState::Finished || *state == JobState::Ready && may_expire {
            self.all_groups()?.with_queue(group, &topic, message.queue_id(), |queue| {
                has_expired = if may_expire { queue.has_expired(offset) } else { Some(false) };
                was_deleted = queue.was_deleted(offset);
            });
        }
        let ended = |status, how: &str| Err(Error::new(status, format!("job {id} {how}")));
        match (state, has_expired, was_deleted) {
            (JobState::Cancelled, ..) => ended(Status::JobCancelled, "was cancelled"),
            // A dead letter that was deleted counts as finished.
            _ if identity.is_dead_letter && identity.group == Some(group) => {
                let error = message.property(PROPERTY_ERROR).map(|error| format!(": {error}"));
                ended(Status::JobDead, &format!("is a dead letter{}", error.unwrap_or_default()))
            }
            (_, Some(true), _) => ended(Status::JobExpired, "has expired before a worker took it"),
            (JobState::Finished, _, Some(true)) => ended(Status::JobCancelled, "was deleted"),
            (JobState::Finished, Some(false), Some(false)) => Ok(ResultLookup::Finished(None)),
            (JobState::Finished, ..) => {
                ended(Status::JobUnknown, "has no result, and may have been skipped")
            }
            _ => {
                let most = if table.is_revoked(&message.record())? {
                    LOOK_AGAIN_IF_CANCELLED
                } else if self.writer.commit_log.is_copy() {
                    LOOK_AGAIN_IN_SLAVE
                } else {
                    LOOK_AGAIN
                };
                let look_again_in = expires_in.filter(|_| !may_expire).unwrap_or(most).min(most);
                Ok(ResultLookup::Unfinished { job: identity.id, look_again_in })
            }
        }
    }
}

/// The id that the deliveries of a job have.
fn id_of(job: &RecordState) -> String {
    first_id(&job.message.topic(), &job.message)
}
