//! Finds the jobs that retention has moved out of a topic. A group that begins with the topic gets
//! them from the retry topics of the others.

use std::collections::{HashMap, HashSet};

use super::{Contents, JobSource};
use crate::delivery::group::retry::{first_topic, is_moved_unfailed};
use crate::files::codec::properties::{PROPERTY_MOVED, PROPERTY_ORIGIN_MESSAGE_ID};
use crate::log::commit_log::{MessageView, find_at};
use crate::log::jobs::Identity;
use crate::runtime::error::Result;
use crate::types::names::RETRY_TOPIC_PREFIX;
use crate::types::offset::{PhysicalOffset, decode_offset_message_id};

/// The newest copy of a job in the retry topic of one group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MovedJob {
    /// The physical offset in the id of the job. The messages of an inner batch share it.
    id: u64,
    pub(crate) copy: PhysicalOffset,
}

impl JobSource<'_> {
    /// The jobs that have moved for a group and are no longer in their topic, in the order of each
    /// queue. The group may have finished them since.
    pub(crate) fn moved_for(&self, group: &str, topic: &str) -> Result<Vec<MovedJob>> {
        let retry_topic = format!("{RETRY_TOPIC_PREFIX}{group}");
        let contents = Contents::read(*self, Some(vec![retry_topic.clone()]))?;
        let (mut jobs, mut replaced) = (Vec::new(), HashSet::new());
        for (queue_id, range) in contents.ranges(&retry_topic) {
            let copies = contents.messages(&retry_topic, queue_id, vec![range]);
            self.for_each(copies, |copy, is_withdrawn| {
                if !is_withdrawn
                    && is_moved_unfailed(copy)
                    && first_topic(group, &retry_topic, copy) == topic
                    && !self.has_original(topic, copy)
                {
                    let id = Identity::of(&copy.record()).id;
                    jobs.push(MovedJob { id, copy: copy.physical_offset() });
                    let earlier = copy.property(PROPERTY_MOVED);
                    replaced.extend(earlier.and_then(|offset| offset.parse::<u64>().ok()));
                }
                Ok(())
            })?;
        }
        jobs.retain(|job| !replaced.contains(&job.copy.get()));
        Ok(jobs)
    }

    /// The jobs of a topic that have moved for `others`, each once, as far as a group lacks them.
    pub(crate) fn moved_for_others(
        &self,
        group: &str,
        topic: &str,
        others: &[String],
    ) -> Result<Vec<MovedJob>> {
        let (mut lacking, mut known) = (Vec::new(), HashMap::<u64, usize>::new());
        for job in self.moved_for(group, topic)? {
            *known.entry(job.id).or_default() += 1;
        }
        for other in others {
            let mut counts = HashMap::<u64, usize>::new();
            for job in self.moved_for(other, topic)? {
                let (count, known) =
                    (counts.entry(job.id).or_default(), known.entry(job.id).or_default());
                *count += 1;
                if count > known {
                    *known = *count;
                    lacking.push(job);
                }
            }
        }
        Ok(lacking)
    }

    /// Whether the queue of a topic still has the record of which a copy was first made.
    fn has_original(&self, topic: &str, copy: &MessageView) -> bool {
        let named = copy.property(PROPERTY_ORIGIN_MESSAGE_ID);
        let offset = named.and_then(|id| decode_offset_message_id(&id));
        offset.and_then(|(_, offset)| find_at(self.log, offset.get())).is_some_and(|original| {
            let queue = self.queues.find(topic, original.queue_id());
            queue.is_some_and(|queue| original.queue_offset().get() >= queue.range().start)
        })
    }
}
