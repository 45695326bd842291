//! Finds the result of a job, or the reason why it has none.

use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::MessageView;
use cairnlog_log::internals::read_at;

use super::Engine;
use crate::backend::{ResultLookup, Results};
use crate::delivery::group::backlog::outcome::{Evidence, Outcomes};
use crate::files::codec::properties::PROPERTY_ERROR;
use crate::job_types::jobs::JobOutcome;
use crate::jobs::{Identity, Table, check_id, check_names_no_packed, result_key};
use crate::runtime::error::{Error, Result};
use crate::runtime::watermark::Watermark;
use crate::state::consumer_offsets::check_group;
use crate::types::status::Status;

/// A caller that waits for a result is woken when its job ends, but not if a filter skips the job,
/// or if retention deletes it. So it also looks again after this time.
const RECHECK: Duration = Duration::from_secs(10);
/// In a slave, the end of a job wakes no caller.
const RECHECK_IN_SLAVE: Duration = Duration::from_secs(1);
/// A running job that was cancelled also ends when it times out, is given back or loses its worker.
/// None of these wakes a caller.
const RECHECK_IF_CANCELLED: Duration = Duration::from_millis(100);

enum Found {
    Result(MessageView),
    Other(ResultLookup),
}

impl Results for Engine {
    fn look_up_result(&self, group: &str, id: &str, _timeout: Duration) -> Result<ResultLookup> {
        self.result_of(group, id)
    }

    /// Returns a counter that advances when the job may have ended.
    fn watch_job(&self, job: u64) -> Result<Arc<Watermark>> {
        Ok(self.writer.endings.watch(job))
    }
}

impl Engine {
    /// Like [`Results::look_up_result`].
    pub(crate) fn result_of(&self, group: &str, id: &str) -> Result<ResultLookup> {
        self.writer.log.check_readable()?;
        check_group(group).and(check_id(id))?;
        check_names_no_packed(self.writer.log.files(), id)?;
        // The job or its result can still be in a buffer.
        self.commit_appends();
        loop {
            let record = match self
                .writer
                .with_job_table_and_time(|it, now_ms| self.find(it, group, id, now_ms))?
            {
                Found::Result(record) => record,
                Found::Other(lookup) => return Ok(lookup),
            };
            // In a sync store, no caller gets a result that a power failure can replace.
            self.sync_for_readers(record.end_offset().get())?;
            let log = self.writer.log.files();
            match read_at(log, record.physical_offset()) {
                // Retention has just appended it again.
                Err(_) if record.physical_offset().get() < log.min_offset() => {}
                checked => {
                    return Ok(ResultLookup::Finished(Some(checked?.record().body().to_vec())));
                }
            }
        }
    }

    /// Whether a result is kept under this id. It can outlast all records of its job.
    pub(super) fn has_result(&self, group: &str, id: &str) -> Result<bool> {
        self.writer.with_job_table_and_time(|table, now_ms| {
            Ok(table.result(&result_key(group, id))?.is_some_and(|it| it.kept_at(now_ms).is_some()))
        })
    }

    fn find(&self, table: &mut Table, group: &str, id: &str, now_ms: i64) -> Result<Found> {
        let jobs = self.writer.jobs()?;
        let groups = &**self.all_groups()?;
        let outcomes = Outcomes { jobs, groups, clock: &*self.writer.clock, now_ms };
        let unknown = |what| Error::new(Status::JobUnknown, what);
        match outcomes.evidence(table, group, id)? {
            Evidence::Result(record) => Ok(Found::Result(record)),
            // The group's offsets have passed the job, and it has left no result.
            Evidence::Done(..) => Ok(Found::Other(ResultLookup::Finished(None))),
            Evidence::Ended(outcome, job) => without_result(id, outcome, &job).map(Found::Other),
            Evidence::Unfinished(job, expires_in) => {
                self.unfinished(table, &job, expires_in).map(Found::Other)
            }
            Evidence::FormerResult => {
                Err(unknown(format!("the result of job {id} is no longer kept"))
                    .advise("a larger result_ttl_ms keeps results for longer"))
            }
            Evidence::Nothing => Err(unknown(format!("job {id} is unknown"))),
        }
    }

    fn unfinished(
        &self,
        table: &Table,
        job: &MessageView,
        expires_in: Option<Duration>,
    ) -> Result<ResultLookup> {
        let most = if table.is_revoked(&job.record())? {
            RECHECK_IF_CANCELLED
        } else if self.writer.log.is_copy() {
            RECHECK_IN_SLAVE
        } else {
            RECHECK
        };
        let look_again_in = expires_in.filter(|it| !it.is_zero()).unwrap_or(most).min(most);
        Ok(ResultLookup::Unfinished { job: Identity::of(&job.record()).id, look_again_in })
    }
}

fn without_result(id: &str, outcome: JobOutcome, job: &MessageView) -> Result<ResultLookup> {
    let ended = |status, how: &str| Err(Error::new(status, format!("job {id} {how}")));
    match outcome {
        JobOutcome::Acknowledged => Ok(ResultLookup::Finished(None)),
        JobOutcome::Dead | JobOutcome::DeadLetterDeleted => {
            let error = job.property(PROPERTY_ERROR).map(|error| format!(": {error}"));
            ended(Status::JobDead, &format!("is a dead letter{}", error.unwrap_or_default()))
        }
        JobOutcome::Cancelled => ended(Status::JobCancelled, "was cancelled"),
        JobOutcome::Expired => ended(Status::JobExpired, "has expired before a worker took it"),
        JobOutcome::Deleted => ended(Status::JobCancelled, "was deleted"),
        JobOutcome::MaybeSkipped => {
            ended(Status::JobUnknown, "has no result, and may have been skipped")
        }
    }
}
