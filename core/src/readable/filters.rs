//! Shows the filters of groups and counts their jobs, from the files alone.

use super::StoreReader;
use crate::delivery::group::backlog::{FilterBacklog, GroupFilter, SavedPositions, Selection};
use crate::filter::Filter;
use crate::job_types::jobs::JobSet;
use crate::runtime::error::Result;

impl StoreReader {
    /// The filters that the groups have had, sorted by group and topic.
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::backlog`].
    #[doc(hidden)]
    pub fn filters(&self) -> Result<Vec<GroupFilter>> {
        self.log_now()?;
        let SavedPositions { offsets, is_open } = self.positions()?;
        let attendance = offsets.attendance()?;
        let mut filters = Vec::new();
        for group in offsets.groups() {
            for topic in offsets.begun(&group) {
                for identity in offsets.filters(&group, &topic) {
                    let Ok(filter) = Filter::with_identity(&identity) else { continue };
                    // If the live file lacks the filter, any consumer of the topic counts.
                    let has_consumer = attendance
                        .has_consumer(&group, &topic, &identity)
                        .unwrap_or_else(|| !offsets.processes(&group, &topic, 0).is_empty());
                    filters.push(GroupFilter {
                        group: group.clone(),
                        topic: topic.clone(),
                        filter,
                        has_consumer: is_open && has_consumer,
                    });
                }
            }
        }
        Ok(filters)
    }

    /// Counts the ready jobs of each filter that one group has had for one topic. The call reads
    /// all these jobs.
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::backlog`].
    #[doc(hidden)]
    pub fn filter_backlogs(&self, filters: &[GroupFilter]) -> Result<Vec<FilterBacklog>> {
        let Some(first) = filters.first() else { return Ok(Vec::new()) };
        let ready = Selection::new(&first.group, &first.topic, JobSet::Ready)?;
        self.with_jobs(false, |source| ready.count_by_filter(source, &self.positions()?, filters))
    }
}
