//! The calls about files and about single jobs, which a cluster does not have.

use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::RemovedFiles;

use super::Cluster;
use crate::backend::{Controlling, Listing, Maintaining, ResultLookup, Results, Steering};
use crate::delivery::group::{JobInfo, JobPage};
use crate::job_types::jobs::{JobChange, JobQuery, JobState, SeriesInfo, WorkerInfo};
use crate::options::{Preset, Role};
use crate::replication::{BrokerSettings, ReplicationStatus};
use crate::runtime::error::{Result, unsupported};
use crate::runtime::watermark::Watermark;
use crate::types::offset::PhysicalOffset;

impl Cluster {
    pub(super) fn refuse<T>(&self, call: &str) -> Result<T> {
        self.client().check()?;
        Err(unsupported(call))
    }
}

impl Controlling for Cluster {
    fn job_state(&self, _: &str, _: &str) -> Result<JobState> {
        self.refuse("job_state")
    }

    fn cancel_ready(&self, _: &str, _: &str) -> Result<u64> {
        self.refuse("cancel_ready")
    }

    fn cancel_job(&self, _: &str) -> Result<bool> {
        self.refuse("cancel_job")
    }

    fn purge_topic(&self, _: &str) -> Result<()> {
        self.refuse("purge_topic")
    }

    fn delete_topic(&self, _: &str) -> Result<bool> {
        self.refuse("delete_topic")
    }
}

impl Listing for Cluster {
    fn job_page(&self, _: JobQuery<'_>, _: Option<&str>, _: u32) -> Result<JobPage> {
        self.refuse("jobs")
    }

    fn job(&self, _: &str, _: &str) -> Result<Option<JobInfo>> {
        self.refuse("job")
    }

    fn series(&self, _: Option<&str>) -> Result<Vec<SeriesInfo>> {
        self.refuse("series")
    }

    fn workers(&self, _: &str) -> Result<Vec<WorkerInfo>> {
        self.refuse("workers")
    }
}

impl Results for Cluster {
    fn look_up_result(&self, _: &str, _: &str, _: Duration) -> Result<ResultLookup> {
        self.refuse("result")
    }

    fn watch_job(&self, _: u64) -> Result<Arc<Watermark>> {
        self.refuse("result")
    }
}

impl Steering for Cluster {
    fn pause(&self, _: &str, _: Option<&str>) -> Result<()> {
        self.refuse("pause")
    }

    fn resume(&self, _: &str, _: Option<&str>) -> Result<()> {
        self.refuse("resume")
    }

    fn run_now(&self, _: &str, _: &str) -> Result<bool> {
        self.refuse("run_now")
    }

    fn run_series_now(&self, _: &str, _: &str) -> Result<bool> {
        self.refuse("run_series_now")
    }

    fn skip_run(&self, _: &str) -> Result<bool> {
        self.refuse("skip_run")
    }

    fn retry_jobs(&self, _: JobQuery<'_>, _: Option<u64>) -> Result<u64> {
        self.refuse("retry_jobs")
    }

    fn delete_jobs(&self, _: JobQuery<'_>, _: Option<u64>) -> Result<u64> {
        self.refuse("delete_jobs")
    }

    fn cancel_jobs(&self, _: JobQuery<'_>, _: Option<u64>) -> Result<u64> {
        self.refuse("cancel_jobs")
    }

    fn count_changes(&self, _: JobQuery<'_>, _: JobChange, _: u64) -> Result<u64> {
        self.refuse("count_changes")
    }

    fn forget_filter(&self, _: &str, _: &str, _: &str) -> Result<bool> {
        self.refuse("forget_filter")
    }

    fn unsubscribe(&self, _: &str, _: &str) -> Result<bool> {
        self.refuse("unsubscribe")
    }
}

impl Maintaining for Cluster {
    fn preset(&self) -> Preset {
        self.client().options.preset
    }

    fn remove_expired(&self) -> Result<RemovedFiles> {
        self.refuse("remove_expired")
    }

    fn remove_consumed(&self) -> Result<RemovedFiles> {
        self.refuse("remove_consumed")
    }

    fn remove_before(&self, _: PhysicalOffset) -> Result<RemovedFiles> {
        self.refuse("remove_before")
    }

    fn replication_status(&self) -> ReplicationStatus {
        ReplicationStatus::alone(Role::None, PhysicalOffset::new(0))
    }

    fn promote_to(&self, _: Role) -> Result<()> {
        self.refuse("promote")
    }

    fn settings_for_broker(&self) -> Result<BrokerSettings> {
        self.refuse("handover")
    }
}
