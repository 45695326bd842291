//! The jobs that wait for a filter which their group has had.

use cairnlog_log::MessageView;

use super::{JobSource, Positions, Selection};
use crate::delivery::group::registry::groups::Groups;
use crate::delivery::group::rules::record::is_retry;
use crate::filter::Filter;
use crate::runtime::error::Result;
use crate::state::OffsetSet;
use crate::types::names::is_retry_topic;

/// A filter that a group has had for a topic.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct GroupFilter {
    /// The group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The filter.
    pub filter: Filter,
    /// Whether a present consumer has this filter.
    pub has_consumer: bool,
}

/// The ready jobs of a [`GroupFilter`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FilterBacklog {
    /// Those that the filter wants.
    pub ready: u64,
    /// Those of them that no other filter of the group wants.
    pub exclusive: u64,
}

impl Selection<'_> {
    /// Counts the selected jobs of each filter. Reads all their records.
    pub(crate) fn count_by_filter(
        &self,
        source: JobSource<'_>,
        positions: &dyn Positions,
        filters: &[GroupFilter],
    ) -> Result<Vec<FilterBacklog>> {
        let mut counts = vec![FilterBacklog::default(); filters.len()];
        let (contents, parts) = self.parts(source, positions)?;
        for part in &parts {
            self.for_each_in(source, &contents, part, &mut |message| {
                let jobs = u64::from(message.record().message_count_in(&part.topic));
                let wanting: Vec<_> =
                    (0..filters.len()).filter(|at| filters[*at].filter.matches(message)).collect();
                wanting.iter().for_each(|at| counts[*at].ready += jobs);
                if let [only] = wanting[..] {
                    counts[only].exclusive += jobs;
                }
                Ok(())
            })?;
        }
        Ok(counts)
    }

    /// Skips the selected jobs that no filter of the group wants, as its next consumer would. Any
    /// consumer of the topic gets such retries. The caller keeps retention from moving jobs.
    pub(crate) fn skip_unwanted(&self, source: JobSource<'_>, groups: &Groups) -> Result<()> {
        let identities = || groups.offsets.filters(self.group, self.topic);
        let known = identities();
        let filters =
            known.iter().map(|it| Filter::with_identity(it)).collect::<Result<Vec<_>>>()?;
        // Without any filter, the next consumer decides.
        if filters.is_empty() || filters.iter().any(Filter::is_all) {
            return Ok(());
        }
        let is_wanted = |message: &MessageView| filters.iter().any(|it| it.matches(message));
        let (contents, parts) = self.parts(source, &groups)?;
        for part in &parts {
            let mut unwanted = OffsetSet::default();
            self.for_each_in(source, &contents, part, &mut |message| {
                let record = message.record();
                let stays = is_retry_topic(&part.topic) && is_retry(message);
                if !stays
                    && !is_wanted(message)
                    && let Some(start) = record.queue_offset_in(&part.topic, part.queue_id)
                {
                    let count = u64::from(record.message_count_in(&part.topic));
                    unwanted.insert(start.get()..start.get() + count);
                }
                Ok(())
            })?;
            groups.with_queue(self.group, &part.topic, part.queue_id, |queue| {
                // A consumer that has joined meanwhile can have a new filter.
                if identities() == known {
                    unwanted.runs().for_each(|run| queue.finish(run));
                }
            });
        }
        Ok(())
    }
}
