//! Lists jobs, recurring jobs (*series*) and the workers of a group.
//!
//! Jobs are listed in two steps. The engine first *locates* them: it finds the state of each, and
//! the physical offset of its record. The records are read afterwards. So the leader of a shared
//! store sends a client only the locations, and the client reads the log itself.

use super::Engine;
use crate::backend::Listing;
use crate::delivery::group::backlog::{JobSource, Located, LocatedPage, Selection, until_read};
use crate::delivery::group::{JobInfo, JobPage};
use crate::job_types::jobs::{JobQuery, SeriesInfo, WorkerInfo};
use crate::runtime::error::Result;
use crate::state::consumer_offsets::check_group;

impl Engine {
    /// A view of the jobs that has all appends so far. If the wall clock was set, their due times
    /// are corrected first.
    fn current_jobs(&self) -> Result<JobSource<'_>> {
        let source = self.job_source()?;
        self.commit_appends();
        if source.jobs.may_have_jobs() {
            self.writer.correct_due_times()?;
        }
        Ok(source)
    }

    pub(crate) fn locate_jobs(
        &self,
        jobs: JobQuery<'_>,
        cursor: Option<&str>,
        limit: u32,
    ) -> Result<LocatedPage> {
        let selection = Selection::of(jobs)?;
        let groups = &**self.all_groups()?;
        self.current_jobs()?.page(selection, &groups, cursor, limit)
    }

    pub(crate) fn locate_job(&self, group: &str, id: &str) -> Result<Option<Located>> {
        self.current_jobs()?.job(&&**self.all_groups()?, group, id)
    }
}

impl Listing for Engine {
    fn job_page(&self, jobs: JobQuery<'_>, cursor: Option<&str>, limit: u32) -> Result<JobPage> {
        let source = self.job_source()?;
        self.locate_jobs(jobs, cursor, limit)?.read(&|offset| source.read(offset))
    }

    fn job(&self, group: &str, id: &str) -> Result<Option<JobInfo>> {
        let source = self.job_source()?;
        // Retention can move the job between the two steps. Then both are repeated.
        until_read(|| self.locate_job(group, id), &|offset| source.read(offset))
    }

    fn series(&self, topic: Option<&str>) -> Result<Vec<SeriesInfo>> {
        self.current_jobs()?.series(topic)
    }

    fn workers(&self, group: &str) -> Result<Vec<WorkerInfo>> {
        let groups = self.all_groups()?;
        check_group(group).map(|()| groups.workers(group, self.writer.log.files()))
    }
}
