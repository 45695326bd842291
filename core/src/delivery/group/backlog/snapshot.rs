//! The unfinished jobs of a group at one moment, while its consumers and the timer continue.
//!
//! A job gets its next record before the last one is done. So the positions are read first, then
//! the retries that wait, and then the queues. This finds each job that was unfinished.

use cairnlog_log::MessageView;

use super::positions::Consumed;
use super::{JobSource, Positions, Selection};
use crate::collections::OrderedMap;
use crate::delivery::group::registry::groups::Groups;
use crate::delivery::group::rules::position::Attempts;
use crate::delivery::group::rules::record::topics_with_jobs;
use crate::job_types::jobs::JobSet;
use crate::runtime::error::Result;
use crate::state::ConsumerOffsets;
use crate::state::OffsetSet;
use crate::writer::Writer;

/// The messages that a group had finished in a topic and in its retry topics. Running jobs count as
/// ready.
pub(crate) struct Snapshot<'a> {
    offsets: &'a ConsumerOffsets,
    ready: Selection<'a>,
    /// By topic and queue id.
    done: OrderedMap<(String, i32), OffsetSet>,
}

impl<'a> Snapshot<'a> {
    pub(crate) fn take(
        writer: &Writer,
        groups: &'a Groups,
        group: &'a str,
        topic: &'a str,
    ) -> Result<Self> {
        let ready = Selection::new(group, topic, JobSet::Ready)?;
        groups.collect();
        let mut done = OrderedMap::new();
        for topic in topics_with_jobs(group, topic) {
            for (queue_id, range) in groups.ranges_of(writer, &topic) {
                let mut offsets =
                    OffsetSet::from_iter(groups.consumed(group, &topic, queue_id).done);
                offsets.insert(0..range.start.get());
                done.insert((topic.clone(), queue_id), offsets);
            }
        }
        Ok(Self { offsets: &groups.offsets, ready, done })
    }

    /// The messages of a queue that were finished, had gone to a retry topic, or were deleted.
    pub(crate) fn done(&self, topic: &str, queue_id: i32) -> OffsetSet {
        self.done.get(&(topic.to_owned(), queue_id)).cloned().unwrap_or_default()
    }

    /// Calls `visit` with each unfinished job in the queues of the group's retry topics.
    pub(crate) fn for_each_copy(
        &self,
        source: JobSource<'_>,
        visit: &mut dyn FnMut(&MessageView) -> Result<()>,
    ) -> Result<()> {
        self.ready.for_each_copy(source, self, visit)
    }

    /// Like [`Self::for_each_copy`], for the jobs in the queues of the topic itself.
    pub(crate) fn for_each_original(
        &self,
        source: JobSource<'_>,
        visit: &mut dyn FnMut(&MessageView) -> Result<()>,
    ) -> Result<()> {
        self.ready.for_each_original(source, self, visit)
    }
}

impl Positions for Snapshot<'_> {
    fn offsets(&self) -> &ConsumerOffsets {
        self.offsets
    }

    fn consumed(&self, _: &str, topic: &str, queue_id: i32) -> Consumed {
        Consumed::without_consumers(&self.done(topic, queue_id))
    }

    fn attempts(&self, _: &str, _: &str, _: i32, _: u64) -> Attempts {
        Attempts::default()
    }
}
