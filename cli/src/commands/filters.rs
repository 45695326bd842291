//! The filters that groups have had, and the jobs that wait for them, for `jobs` and the page.

use cairnlog::bindings::GroupFilter;
use cairnlog::{JobInfo, JobState, StoreReader};
use serde_json::{Value, json};

use crate::failure::Failure;

/// Sorted by group and topic.
#[derive(Default)]
pub(super) struct Filters(Vec<GroupFilter>);

impl Filters {
    pub(super) fn read(reader: &StoreReader) -> Result<Self, Failure> {
        Ok(Self(reader.filters()?))
    }

    fn of(&self, group: &str, topic: &str) -> &[GroupFilter] {
        let start = self.0.partition_point(|it| (&*it.group, &*it.topic) < (group, topic));
        let end = self.0.partition_point(|it| (&*it.group, &*it.topic) <= (group, topic));
        &self.0[start..end]
    }

    /// Only a job queue tells this.
    pub(super) fn has_consumer(&self, group: &str, topic: &str) -> bool {
        self.of(group, topic).iter().any(|it| it.has_consumer)
    }

    /// The filters without a consumer, for which jobs can wait. A group with a single filter only
    /// lacks a worker.
    pub(super) fn absent(&self, group: &str, topic: &str) -> impl Iterator<Item = &GroupFilter> {
        let all = self.of(group, topic);
        let can_wait = all.len() > 1 && !all.iter().any(|it| it.has_consumer && it.filter.is_all());
        all.iter().filter(move |it| can_wait && !it.has_consumer)
    }

    /// Adds `absent_filters` to a row with counts, if its jobs can wait for any. Returns them.
    pub(super) fn add_to_counts(&self, row: &mut Value) -> Vec<String> {
        let field = |name| row[name].as_str().unwrap_or_default();
        let absent = self.absent(field("group"), field("topic"));
        let texts: Vec<_> = absent.map(|it| it.filter.to_string()).collect();
        if texts.is_empty() || row["ready"] == 0 {
            return Vec::new();
        }
        row["absent_filters"] = json!(texts);
        texts
    }

    /// Adds `waits_for_filter` to the row of a ready job that only absent filters want.
    pub(super) fn add_to_job(&self, mut row: Value, group: &str, job: &JobInfo) -> Value {
        let wants = |it: &GroupFilter| it.filter.matches(&job.message);
        if job.state == JobState::Ready
            && !self.of(group, &job.topic).iter().any(|it| it.has_consumer && wants(it))
            && let Some(absent) = self.absent(group, &job.topic).find(|it| wants(it))
        {
            row["waits_for_filter"] = json!(absent.filter.to_string());
        }
        row
    }
}

/// One row for each filter of one group or of all, in one topic or in all. Reads their ready jobs.
pub(super) fn rows(
    reader: &StoreReader,
    group: Option<&str>,
    topic: Option<&str>,
) -> Result<Vec<Value>, Failure> {
    let mut all = reader.filters()?;
    all.retain(|it| group.is_none_or(|group| it.group == group));
    all.retain(|it| topic.is_none_or(|topic| it.topic == topic));
    let mut rows = Vec::new();
    for filters in all.chunk_by(|one, next| one.group == next.group && one.topic == next.topic) {
        for (filter, counts) in filters.iter().zip(reader.filter_backlogs(filters)?) {
            rows.push(json!({
                "group": filter.group,
                "topic": filter.topic,
                "has_worker": filter.has_consumer,
                "ready": counts.ready,
                "exclusive": counts.exclusive,
                "filter": filter.filter.to_string(),
            }));
        }
    }
    Ok(rows)
}
