//! Finds the result of a job, or the reason why it has none.

use std::sync::Arc;
use std::time::Duration;

use super::Engine;
use crate::backend::{ResultLookup, Results};
use crate::delivery::group::{first_id, time_to_live};
use crate::files::codec::properties::PROPERTY_ERROR;
use crate::files::state::consumer_offsets::check_group;
use crate::log::commit_log::{MessageView, read_at};
use crate::log::jobs::{Identity, RecordState, Table, check_id, result_key};
use crate::runtime::error::{Error, Result};
use crate::runtime::watermark::Watermark;
use crate::types::jobs::JobState;
use crate::types::status::Status;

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
            let log = self.writer.log.queue();
            match read_at(log, record.physical_offset()) {
                // Retention has just appended it again.
                Err(_) if record.physical_offset().get() < log.min_offset() => {}
                checked => return Ok(ResultLookup::Finished(Some(checked?.body().to_vec()))),
            }
        }
    }

    fn find(&self, table: &mut Table, group: &str, id: &str, now_ms: i64) -> Result<Found> {
        let mut stored = table.result(&result_key(group, id))?;
        if let Some(record) = stored.as_ref().and_then(|it| it.kept_at(now_ms)) {
            return Ok(Found::Result(record.clone()));
        }
        let job = self.writer.jobs()?.state_in_group(table, id, group)?;
        // The caller can have named the job by the id of another record.
        if let Some(RecordState { message, .. }) = job.as_ref().filter(|_| stored.is_none()) {
            stored = table.result(&result_key(group, &first_id(&message.topic(), message)))?;
        }
        match (stored.as_ref().map(|it| it.kept_at(now_ms)), job) {
            (Some(Some(record)), _) => Ok(Found::Result(record.clone())),
            (Some(None), job) if job.as_ref().is_none_or(|it| it.state == JobState::Finished) => {
                Err(Error::new(Status::JobUnknown, format!("the result of job {id} is too old"))
                    .advise("a larger result_ttl_ms keeps results for longer"))
            }
            (_, Some(job)) => self.without_result(group, id, &job).map(Found::Other),
            (_, None) => Err(Error::new(Status::JobUnknown, format!("job {id} is unknown"))),
        }
    }

    fn without_result(&self, group: &str, id: &str, job: &RecordState) -> Result<ResultLookup> {
        let RecordState { message, state, .. } = job;
        let identity = Identity::of(&message.record());
        let topic = message.topic();
        let expires_in = time_to_live(&topic, message, &*self.writer.clock);
        let groups = self.all_groups()?;
        let has_expired = || {
            let offset = message.queue_offset().get();
            groups.with_queue(group, &topic, message.queue_id(), |it| it.has_expired(offset))
        };
        match state {
            JobState::Cancelled => {
                Err(Error::new(Status::JobCancelled, format!("job {id} was cancelled")))
            }
            // A dead letter that was deleted counts as finished.
            _ if identity.is_dead_letter && identity.group == Some(group) => {
                let error = message.property(PROPERTY_ERROR).map(|error| format!(": {error}"));
                let what = format!("job {id} is a dead letter{}", error.unwrap_or_default());
                Err(Error::new(Status::JobDead, what))
            }
            JobState::Ready | JobState::Finished
                if expires_in == Some(Duration::ZERO) && has_expired() =>
            {
                let what = format!("job {id} has expired before a worker took it");
                Err(Error::new(Status::JobExpired, what))
            }
            JobState::Finished => Ok(ResultLookup::Finished(None)),
            _ => {
                let expires_in = expires_in.filter(|left| !left.is_zero());
                Ok(ResultLookup::Unfinished { job: identity.id, expires_in })
            }
        }
    }
}
