//! The queues that `config/topics.json` describes: fixed ones, priorities and retries.

use cairnlog_log::internals::check_topic;

use super::{Registry, Writer};
use crate::files::codec::QueueKind;
use crate::options::RetentionRule;
use crate::runtime::error::{Error, Result};
use crate::state::{RetryQueue, Topics};
use crate::types::status::Status;

impl Writer {
    /// Takes over the topics of the file `topics.json`.
    pub(crate) fn load_queue_counts(&self, topics: &Topics) {
        for (topic, queue_count) in topics.fixed_queue_counts() {
            self.log.partitioner().set(topic, queue_count);
        }
    }

    /// Adds a queue to `config/topics.json` because it will get a message later. RocketMQ serves
    /// only the topics in this file, and nothing else in the store names the queue until then.
    pub(crate) fn register_queue(&self, topic: &str, queue_id: i32) {
        let Some(Registry { topics, changed }) = &self.registry else { return };
        match topics.ensure(topic, queue_id, QueueKind::Simple) {
            Ok(true) => changed.wakeup(),
            Ok(false) => {}
            Err(error) => {
                tracing::debug!(%error, topic, "a topic's configuration differs")
            }
        }
    }

    /// The queue of messages with this priority. Fails if the topic has no priorities.
    pub(crate) fn queue_of_priority(&self, topic: &str, priority: u32) -> Result<i32> {
        let count = priorities_of(self.registry.as_ref().map(|it| &*it.topics), topic)?;
        Ok(priority.min(count - 1).cast_signed())
    }

    /// The queue of a retry topic for some content with a priority. Only a job queue keeps topics
    /// apart. Other stores have the queues that a broker would have.
    pub(crate) fn retry_queue_id(
        &self,
        topic: &str,
        content: RetryQueue,
        priority: i32,
    ) -> Result<i32> {
        if self.options.retention_rule != RetentionRule::Jobs {
            return Ok(priority);
        }
        let Some(Registry { topics, changed }) = self.registry.as_ref() else {
            return Ok(priority);
        };
        self.log.check_usable().and(check_topic(topic))?;
        let used = || {
            let queues = self.topics.next_offsets(topic).into_iter();
            queues.map(|(queue_id, _)| queue_id.saturating_add(1)).fold(1, i32::max)
        };
        let (queue_id, is_new) = topics.retry_queue_id(topic, content, priority, used);
        if is_new {
            changed.wakeup();
            // Without its attribute, a queue has the priority of its id.
            if queue_id > 0
                && let Err(error) = topics.save(topic)
            {
                tracing::debug!(%error, topic, "a new queue of retries is not saved yet");
            }
        }
        Ok(queue_id)
    }
}

/// The number of priorities of a topic. Fails if it has none.
pub(crate) fn priorities_of(topics: Option<&Topics>, topic: &str) -> Result<u32> {
    topics.and_then(|topics| topics.priorities(topic)).ok_or_else(|| {
        let what = format!("topic {topic:?} has no priorities: create it with priorities");
        Error::new(Status::InvalidArgument, what)
    })
}
