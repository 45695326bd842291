//! Follows all queues of a topic, also those that it gets later.

use std::sync::Arc;

use super::{Reading, Source, WaitFuture};
use crate::indexes::consume_queue::ConsumeQueue;
use crate::runtime::error::Result;
use crate::types::offset::QueueOffset;

impl Reading {
    /// The queues of a topic that have had messages, in ascending order of their ids.
    pub(crate) fn queues_of(&self, topic: &str) -> Result<Vec<Arc<ConsumeQueue>>> {
        if let Source::WatchedStore(watched) = &self.source {
            watched.find_queues_of(topic)?;
        }
        self.check_queues(Some(topic), None)?;
        Ok(self.queues.of_topic(topic))
    }

    /// One of these waits is over when one of the queues can be read at its offset, or when the
    /// topic has another queue.
    pub(super) fn waits_for_topic(
        &self,
        topic: &str,
        queues: &[(i32, QueueOffset)],
    ) -> Result<Vec<WaitFuture>> {
        let mut waits = Vec::new();
        match &self.source {
            Source::Dispatcher(_) => {
                // This comes first, so that no queue is missed that is made after the list.
                let count = self.queues.count_of(topic);
                let more = count.get() + 1;
                waits.push(WaitFuture::new(count, more));
                let known = |id: &i32| queues.iter().any(|(known, _)| known == id);
                let others = self.queues.numbers(topic).into_iter().filter(|id| !known(id));
                let others = others.map(|id| (id, QueueOffset::new(0)));
                for (queue_id, offset) in queues.iter().copied().chain(others) {
                    waits.push(self.wait_message_async(topic, queue_id, offset.get())?);
                }
            }
            Source::WatchedStore(watched) => {
                let reading = self.clone();
                let topic = topic.to_owned();
                let queues = queues.to_vec();
                // If this fails, the wait ends, and the next read reports the error.
                let brings = move || reading.topic_brings(&topic, &queues).unwrap_or(true);
                waits.push(watched.wait_async(brings)?);
            }
        }
        Ok(waits)
    }

    /// Whether a topic has a queue that is not in the list, or one that brings something at its
    /// offset.
    fn topic_brings(&self, topic: &str, queues: &[(i32, QueueOffset)]) -> Result<bool> {
        for listed in self.queue_ids(topic)? {
            let known = queues.iter().find(|(queue_id, _)| *queue_id == listed);
            let Some((queue_id, offset)) = known else {
                return Ok(true);
            };
            if self.brings(topic, *queue_id, offset.get())? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
