//! Shows jobs, series and workers.

use super::Engine;
use crate::backend::Listing;
use crate::delivery::group::backlog::{JobSource, Located, LocatedPage, Selection, until_read};
use crate::delivery::group::{JobInfo, JobPage};
use crate::job_types::jobs::{JobQuery, SeriesInfo, WorkerInfo};
use crate::runtime::error::Result;
use crate::state::consumer_offsets::check_group;

impl Engine {
    /// The jobs, with due times that fit the clock as it is now.
    fn present_jobs(&self) -> Result<JobSource<'_>> {
        let source = self.job_source()?;
        self.commit_appends();
        if source.jobs.may_have_jobs() {
            self.writer.fit_jobs_to_clock()?;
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
        self.present_jobs()?.page(selection, &groups, cursor, limit)
    }

    pub(crate) fn locate_job(&self, group: &str, id: &str) -> Result<Option<Located>> {
        self.present_jobs()?.job(&&**self.all_groups()?, group, id)
    }
}

impl Listing for Engine {
    fn job_page(&self, jobs: JobQuery<'_>, cursor: Option<&str>, limit: u32) -> Result<JobPage> {
        let source = self.job_source()?;
        self.locate_jobs(jobs, cursor, limit)?.read(&|offset| source.read(offset))
    }

    fn job(&self, group: &str, id: &str) -> Result<Option<JobInfo>> {
        let source = self.job_source()?;
        until_read(|| self.locate_job(group, id), &|offset| source.read(offset))
    }

    fn series(&self, topic: Option<&str>) -> Result<Vec<SeriesInfo>> {
        self.present_jobs()?.series(topic)
    }

    fn workers(&self, group: &str) -> Result<Vec<WorkerInfo>> {
        let groups = self.all_groups()?;
        check_group(group).map(|()| groups.workers(group, self.writer.log.files()))
    }
}
