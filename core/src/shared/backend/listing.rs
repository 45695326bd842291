//! Shows jobs, series and workers.

use cairnlog_log::MessageView;

use super::Shared;
use crate::backend::Listing;
use crate::delivery::group::backlog::until_read;
use crate::delivery::group::{JobInfo, JobPage};
use crate::job_types::jobs::{JobQuery, SeriesInfo, WorkerInfo};
use crate::runtime::error::Result;
use crate::shared::leader::calls::Calls;
use crate::types::offset::PhysicalOffset;

impl Shared {
    /// Reads a record that the leader has named. `None` if retention has deleted it since.
    fn read_located(&self, offset: PhysicalOffset) -> Result<Option<MessageView>> {
        match self.view.read_named(offset) {
            Err(_) if offset < self.ask()?.min_offset()? => Ok(None),
            read => read.map(Some),
        }
    }
}

impl Listing for Shared {
    fn job_page(&self, jobs: JobQuery<'_>, cursor: Option<&str>, limit: u32) -> Result<JobPage> {
        let page = self.ask_about_groups()?.locate_jobs(jobs, cursor, limit)?;
        page.read(&|offset| self.read_located(offset))
    }

    fn job(&self, group: &str, id: &str) -> Result<Option<JobInfo>> {
        let ask = self.ask_about_groups()?;
        until_read(|| ask.locate_job(group, id), &|offset| self.read_located(offset))
    }

    fn series(&self, topic: Option<&str>) -> Result<Vec<SeriesInfo>> {
        self.ask()?.series(topic)
    }

    fn workers(&self, group: &str) -> Result<Vec<WorkerInfo>> {
        self.ask_about_groups()?.workers(group)
    }
}
