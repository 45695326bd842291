//! What the tool needs to know and to record in a store without queues.

use std::path::Path;
use std::sync::Arc;

use cairnlog_log::internals::read_queue_ends;

use super::Store;
use crate::runtime::error::Result;
use crate::state::ConsumerOffsets;
use crate::sys::disk::{Disk, OsDisk};
use crate::types::offset::QueueOffset;

impl Store {
    /// The queues of a topic that had messages when log files were last removed, each with its end
    /// at that time.
    #[doc(hidden)]
    pub fn queue_ends_at_removal(path: &Path, topic: &str) -> Vec<(i32, QueueOffset)> {
        let disk: Arc<dyn Disk> = Arc::new(OsDisk);
        let saved = read_queue_ends(&disk, path).into_iter();
        let of_topic = saved.filter(|end| end.topic == topic && end.next_offset > 0);
        of_topic.map(|end| (end.queue_id, QueueOffset::new(end.next_offset))).collect()
    }

    /// Records that a group has begun with topics that have no message yet, so that it gets all of
    /// theirs. The store must have no queues, because it would keep the groups in memory then.
    #[doc(hidden)]
    pub fn begin_group_without_queues(&self, group: &str, topics: &[String]) -> Result<()> {
        let offsets = ConsumerOffsets::load(Arc::new(OsDisk), self.path())?;
        topics.iter().for_each(|topic| offsets.begin(group, topic));
        offsets.persist().map(drop)
    }
}
