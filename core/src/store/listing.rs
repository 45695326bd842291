//! Shows jobs, series and workers.

use super::{Store, StoreHandle};
use crate::delivery::group::{JobInfo, JobPage};
use crate::job_types::item_id::job_id_of;
use crate::job_types::jobs::{Backlog, GroupBacklog, JobQuery, JobSet, SeriesInfo, WorkerInfo};
use crate::readable::StoreReader;
use crate::runtime::error::Result;
#[cfg(doc)]
use crate::types::status::Status;

/// The limit of the pages that an iterator reads.
const PAGE_JOBS: u32 = 1000;

/// The jobs of all pages. Ends after an error.
fn all_jobs(
    page: impl Fn(Option<&str>) -> Result<JobPage>,
) -> impl Iterator<Item = Result<JobInfo>> {
    let mut next = Some(None);
    let pages = std::iter::from_fn(move || {
        let cursor: Option<String> = next.take()?;
        Some(page(cursor.as_deref()).inspect(|page| next = page.cursor.clone().map(Some)))
    });
    pages.flat_map(|page| match page {
        Ok(page) => page.jobs.into_iter().map(Ok).collect(),
        Err(error) => vec![Err(error)],
    })
}

impl Store {
    /// The jobs that a group has in a topic, from all pages of [`Store::job_page`].
    ///
    /// ```
    /// # let directory = tempfile::tempdir()?;
    /// # let mut options = cairnlog::StoreOptions::default();
    /// # options.segment_size_bytes = 1 << 20;
    /// # let store = cairnlog::Store::open(directory.path(), &options)?;
    /// store.append(&cairnlog::Message::new("mails", b"remind Ada"))?;
    /// for job in store.jobs("senders", "mails", cairnlog::JobSet::Ready) {
    ///     let job = job?;
    ///     println!("{} has failed {} times: {:?}", job.id, job.attempts, job.error);
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn jobs(
        &self,
        group: &str,
        topic: &str,
        set: JobSet,
    ) -> impl Iterator<Item = Result<JobInfo>> {
        all_jobs(move |cursor| self.job_page(group, topic, set, cursor, PAGE_JOBS))
    }

    /// Lists up to `limit` of the jobs that a group has in a topic. Scheduled jobs are in the order
    /// of their times, and others in the order of the log. Pass the cursor of a page to get the
    /// next one. A job that changes meanwhile can be in two pages.
    ///
    /// The time of the call does not depend on the number of jobs. So a page ends early, and can be
    /// empty, when it has passed 10,000 jobs of other topics. It also ends after 8 MiB. An inner
    /// batch is one job here.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the limit is not from 1 to 10,000, or the cursor is none.
    /// - Those of [`Store::backlog`].
    pub fn job_page(
        &self,
        group: &str,
        topic: &str,
        set: JobSet,
        cursor: Option<&str>,
        limit: u32,
    ) -> Result<JobPage> {
        self.backend().job_page(JobQuery::new(group, topic, set), cursor, limit)
    }

    /// The jobs with a key, from all pages of [`Store::job_page_with_key`].
    pub fn jobs_with_key(
        &self,
        group: &str,
        topic: &str,
        set: JobSet,
        key: &str,
    ) -> impl Iterator<Item = Result<JobInfo>> {
        all_jobs(move |cursor| self.job_page_with_key(group, topic, set, key, cursor, PAGE_JOBS))
    }

    /// Lists only those jobs that have `key` among their keys. Otherwise this is
    /// [`Store::job_page`]. A page also ends when it has passed 10,000 jobs with other keys.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the key is empty, or has a space.
    /// - Those of [`Store::job_page`].
    pub fn job_page_with_key(
        &self,
        group: &str,
        topic: &str,
        set: JobSet,
        key: &str,
        cursor: Option<&str>,
        limit: u32,
    ) -> Result<JobPage> {
        self.backend().job_page(JobQuery::new(group, topic, set).with_key(key), cursor, limit)
    }

    /// Looks up a job in a group, by its id or by the message id of any of its records. `None` if
    /// its [state](Store::job_state) is unknown, or if only its result is left.
    ///
    /// An orderly job has no retry that could store its errors. So until it is dead, only the
    /// process that writes the store has them.
    ///
    /// # Errors
    ///
    /// Those of [`Store::job_state`] and [`crate::ReadableStore::read`].
    pub fn job(&self, group: &str, id: &str) -> Result<Option<JobInfo>> {
        self.backend().job(group, job_id_of(id))
    }

    /// Lists the series of one topic or of all, sorted by topic and key.
    ///
    /// # Errors
    ///
    /// Those of [`Store::backlog`].
    pub fn series(&self, topic: Option<&str>) -> Result<Vec<SeriesInfo>> {
        self.backend().series(topic)
    }

    /// Lists the present consumers and listeners of a group in all processes, sorted by process.
    ///
    /// # Errors
    ///
    /// - [`Status::GroupIllegal`]: there can be no group with this name.
    pub fn workers(&self, group: &str) -> Result<Vec<WorkerInfo>> {
        self.backend().workers(group)
    }
}

impl StoreReader {
    /// The jobs that a group has in a topic, from all pages of [`StoreReader::job_page`].
    pub fn jobs(
        &self,
        group: &str,
        topic: &str,
        set: JobSet,
    ) -> impl Iterator<Item = Result<JobInfo>> {
        all_jobs(move |cursor| self.job_page(group, topic, set, cursor, PAGE_JOBS))
    }

    /// The jobs with a key, from all pages of [`StoreReader::job_page_with_key`].
    pub fn jobs_with_key(
        &self,
        group: &str,
        topic: &str,
        set: JobSet,
        key: &str,
    ) -> impl Iterator<Item = Result<JobInfo>> {
        all_jobs(move |cursor| self.job_page_with_key(group, topic, set, key, cursor, PAGE_JOBS))
    }
}

/// Gives a handle the methods that a store and a reader both have.
macro_rules! of_both {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        impl StoreHandle {$(
            #[doc = concat!("See [`Store::", stringify!($name), "`].")]
            pub fn $name(&self, $($argument: $type),*) -> Result<$result> {
                match self {
                    Self::Store(store) => store.$name($($argument),*),
                    Self::Reader(reader) => reader.$name($($argument),*),
                }
            }
        )*}
    };
}

of_both! {
    fn backlog(group: &str, topic: &str) -> Backlog;
    fn backlogs() -> Vec<GroupBacklog>;
    fn backlogs_to_prometheus(name: &str) -> String;
    fn job_page(group: &str, topic: &str, set: JobSet, cursor: Option<&str>, limit: u32) -> JobPage;
    fn job_page_with_key(
        group: &str, topic: &str, set: JobSet, key: &str, cursor: Option<&str>, limit: u32
    ) -> JobPage;
    fn job(group: &str, id: &str) -> Option<JobInfo>;
    fn series(topic: Option<&str>) -> Vec<SeriesInfo>;
    fn workers(group: &str) -> Vec<WorkerInfo>;
}
