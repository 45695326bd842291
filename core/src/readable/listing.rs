//! Shows jobs, series and workers, from the files alone.

use std::sync::Arc;

use super::StoreReader;
use crate::collections::{OrderedMap, OrderedSet};
use crate::delivery::group::backlog::{JobSource, SavedPositions, Selection};
use crate::delivery::group::{JobInfo, JobPage, has_failed_jobs_of};
use crate::job_types::item_id::job_id_of;
use crate::job_types::jobs::{JobQuery, JobSet, JobState, SeriesInfo, WorkerInfo};
use crate::jobs::Rule;
use crate::runtime::error::Result;
use crate::state::consumer_offsets::check_group;

impl StoreReader {
    /// Lists a part of a group's jobs; see [`Store::job_page`](crate::Store::job_page). The states
    /// are those of [`StoreReader::backlog`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::job_page`](crate::Store::job_page) and [`StoreReader::backlog`].
    pub fn job_page(
        &self,
        group: &str,
        topic: &str,
        set: JobSet,
        cursor: Option<&str>,
        limit: u32,
    ) -> Result<JobPage> {
        self.page_of(JobQuery::new(group, topic, set), cursor, limit)
    }

    /// Lists a part of the jobs with a key; see
    /// [`Store::job_page_with_key`](crate::Store::job_page_with_key).
    ///
    /// # Errors
    ///
    /// Those of that call and of [`StoreReader::backlog`].
    pub fn job_page_with_key(
        &self,
        group: &str,
        topic: &str,
        set: JobSet,
        key: &str,
        cursor: Option<&str>,
        limit: u32,
    ) -> Result<JobPage> {
        self.page_of(JobQuery::new(group, topic, set).with_key(key), cursor, limit)
    }

    fn page_of(&self, jobs: JobQuery<'_>, cursor: Option<&str>, limit: u32) -> Result<JobPage> {
        let selection = Selection::of(jobs)?;
        self.with_jobs(false, |source| {
            let positions = self.positions()?;
            let page = source.page(selection, &positions, cursor, limit)?;
            let mut page = page.read(&|offset| source.read(offset))?;
            page.jobs.iter_mut().for_each(|job| self.add_start(&positions, jobs.group, job));
            Ok(page)
        })
    }

    /// Looks up a job; see [`Store::job`](crate::Store::job). The files do not tell which process
    /// runs it, and why a job in an orderly queue has failed.
    ///
    /// # Errors
    ///
    /// Those of [`Store::job`](crate::Store::job) and [`StoreReader::backlog`].
    pub fn job(&self, group: &str, id: &str) -> Result<Option<JobInfo>> {
        self.with_jobs(true, |source| {
            let positions = Arc::new(self.positions()?);
            source.jobs.set_groups(&positions);
            self.job_in(source, &positions, group, job_id_of(id))
        })
    }

    /// The messages that block the queues of orderly groups, each as its group, topic and id.
    #[doc(hidden)]
    pub fn blocking_jobs(&self) -> Result<Vec<(String, String, String)>> {
        self.with_jobs(true, |source| {
            let positions = self.positions()?;
            let mut all = Vec::new();
            for group in positions.offsets.groups() {
                let found = source.blocking(&positions, &group)?.into_iter();
                all.extend(found.map(|(topic, id)| (group.clone(), topic, id)));
            }
            Ok(all)
        })
    }

    pub(super) fn job_in(
        &self,
        source: JobSource<'_>,
        positions: &SavedPositions,
        group: &str,
        id: &str,
    ) -> Result<Option<JobInfo>> {
        let found = source.job(positions, group, id)?;
        let mut job = found.map_or(Ok(None), |job| job.read(&|offset| source.read(offset)))?;
        job.iter_mut().for_each(|job| self.add_start(positions, group, job));
        Ok(job)
    }

    fn add_start(&self, positions: &SavedPositions, group: &str, job: &mut JobInfo) {
        if job.state == JobState::Running {
            let message = &job.message;
            let offset = message.queue_offset().get();
            let lease =
                positions.offsets.lease(group, &message.topic(), message.queue_id(), offset);
            job.running_since_ms =
                lease.map(|lease| self.clock.wall_ms().saturating_sub_unsigned(lease.age_ms()));
        }
    }

    /// Lists the series; see [`Store::series`](crate::Store::series).
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::backlog`].
    pub fn series(&self, topic: Option<&str>) -> Result<Vec<SeriesInfo>> {
        self.with_jobs(false, |source| source.series(topic))
    }

    /// The series that can have no extra run now, because their last one is unfinished and their
    /// runs must not overlap.
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::backlog`].
    #[doc(hidden)]
    pub fn busy_series(&self, topic: Option<&str>) -> Result<Vec<SeriesInfo>> {
        let mut all = self.series(topic)?;
        all.retain(|series| !series.overlap);
        if all.is_empty() {
            return Ok(all);
        }
        self.with_jobs(true, |source| {
            let positions = Arc::new(self.positions()?);
            source.jobs.set_groups(&positions);
            source.with_table(|table| {
                let mut busy = Vec::new();
                for series in &all {
                    let key = series.key.as_bytes();
                    let run = source.jobs.holder(table, &series.topic, Rule::NoOverlap, key)?;
                    busy.extend(run.map(|_| series.clone()));
                }
                Ok(busy)
            })
        })
    }

    /// Lists the processes that consume for a group, each once; see
    /// [`Store::workers`](crate::Store::workers). The files do not tell their running jobs. They
    /// name up to 8 processes for each queue.
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::backlog`].
    pub fn workers(&self, group: &str) -> Result<Vec<WorkerInfo>> {
        self.log_now().and(check_group(group))?;
        let positions = self.positions()?;
        let mut found = OrderedMap::<_, OrderedSet<_>>::new();
        for (topic, queue_id, _) in positions.offsets.queues_of(group) {
            for process in positions.offsets.processes(group, &topic, queue_id) {
                let own = (!has_failed_jobs_of(group, &topic)).then(|| topic.clone());
                found.entry(process).or_default().extend(own);
            }
        }
        let worker = |(process, topics)| WorkerInfo {
            process,
            topics: Vec::from_iter(topics),
            running: Vec::new(),
        };
        Ok(if positions.is_open { found.into_iter().map(worker).collect() } else { Vec::new() })
    }
}
