//! What each queue of a group's retry topic is for, as attributes of that topic.
//!
//! A broker or an older version can put a retry into any queue. So this decides only in which order
//! jobs are delivered, and never who gets them.

use super::{TopicConfig, Topics};
use crate::files::codec::QueueKind;

/// Begins the name of such an attribute. The queue id follows.
pub(super) const RETRY_QUEUE: &str = "cairnlog.queue.";
/// If a group has this many queues, further topics share those with their priority.
const MAX_QUEUES: usize = if cfg!(test) { 16 } else { 256 };

/// The content of a queue of a retry topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RetryQueue {
    Retries {
        topic: String,
        priority: i32,
    },
    /// The jobs that retention has moved out of a queue, in their order.
    Moved {
        topic: String,
        queue_id: i32,
    },
}

impl RetryQueue {
    fn encode(&self) -> String {
        match self {
            Self::Retries { topic, priority } => format!("retries:{priority}:{topic}"),
            Self::Moved { topic, queue_id } => format!("moved:{queue_id}:{topic}"),
        }
    }

    fn decode(text: &str) -> Option<Self> {
        let (kind, rest) = text.split_once(':')?;
        let (number, topic) = rest.split_once(':')?;
        let number = number.parse().ok()?;
        let topic = topic.to_owned();
        match kind {
            "retries" => Some(Self::Retries { topic, priority: number }),
            "moved" => Some(Self::Moved { topic, queue_id: number }),
            _ => None,
        }
    }
}

impl TopicConfig {
    /// The ids of the queues that have such an attribute, each with its value.
    fn retry_queues(&self) -> impl Iterator<Item = (i32, &str)> {
        self.attributes.iter().filter_map(|(name, value)| {
            Some((name.strip_prefix(RETRY_QUEUE)?.parse().ok()?, &**value))
        })
    }

    fn own_queue(&self, content: &RetryQueue) -> Option<i32> {
        let wanted = content.encode();
        self.retry_queues().find(|(_, text)| *text == wanted).map(|(queue_id, _)| queue_id)
    }

    fn find_retry_queue(&self, content: &RetryQueue, priority: i32) -> Option<i32> {
        self.own_queue(content).or_else(|| {
            let retries = format!("retries:{priority}:");
            let is_at_limit = self.retry_queues().count() >= MAX_QUEUES;
            Some(self.retry_queues().find(|(_, text)| is_at_limit && text.starts_with(&retries))?.0)
        })
    }

    /// Retries get the queue with the number of their priority if it is free. All others get one
    /// after those that are in use.
    fn add_retry_queue(&mut self, content: RetryQueue, priority: i32, used: i32) -> i32 {
        let content = match content {
            RetryQueue::Moved { topic, .. } if self.retry_queues().count() >= MAX_QUEUES => {
                RetryQueue::Retries { topic, priority }
            }
            content => content,
        };
        let is_free = self.retry_queues().all(|(queue_id, _)| queue_id != priority);
        let queue_id = match content {
            RetryQueue::Retries { .. } if is_free => priority,
            _ => used.max(self.read_queue_nums).max(self.write_queue_nums),
        };
        self.attributes.insert(format!("{RETRY_QUEUE}{queue_id}"), content.encode());
        self.serve(queue_id);
        queue_id
    }
}

impl Topics {
    /// What a queue of a retry topic is for, if that is known.
    pub(crate) fn retry_queue(&self, retry_topic: &str, queue_id: i32) -> Option<RetryQueue> {
        self.0.read(|table| {
            let attributes = &table.configs.get(retry_topic)?.attributes;
            RetryQueue::decode(attributes.get(&format!("{RETRY_QUEUE}{queue_id}"))?)
        })
    }

    /// The queue of a retry topic to which retention moves the jobs of a queue.
    #[doc(hidden)]
    #[must_use]
    pub fn moved_queue(&self, retry_topic: &str, topic: &str, queue_id: i32) -> Option<i32> {
        let content = RetryQueue::Moved { topic: topic.to_owned(), queue_id };
        self.0.read(|table| table.configs.get(retry_topic)?.own_queue(&content))
    }

    /// Whether there is such a queue, or room for it.
    pub(crate) fn can_have_moved_queue(
        &self,
        retry_topic: &str,
        topic: &str,
        queue_id: i32,
    ) -> bool {
        let has_room = |config: &TopicConfig| config.retry_queues().count() < MAX_QUEUES;
        self.0.read(|table| table.configs.get(retry_topic).is_none_or(has_room))
            || self.moved_queue(retry_topic, topic, queue_id).is_some()
    }

    /// The id of the queue for some content with a priority, and whether it is new. `used` returns
    /// one more than the highest queue id that the log has in this topic.
    pub(crate) fn retry_queue_id(
        &self,
        retry_topic: &str,
        content: RetryQueue,
        priority: i32,
        used: impl FnOnce() -> i32,
    ) -> (i32, bool) {
        let find = |config: &TopicConfig| config.find_retry_queue(&content, priority);
        if let Some(known) = self.0.read(|table| table.configs.get(retry_topic).and_then(find)) {
            return (known, false);
        }
        let used = used();
        let mut queue_id = 0;
        let is_new = self.0.change(|table| {
            let made = || TopicConfig::new(retry_topic, QueueKind::Simple);
            let config = table.configs.entry(retry_topic.to_owned()).or_insert_with(made);
            let known = config.find_retry_queue(&content, priority);
            queue_id = known.unwrap_or_else(|| config.add_retry_queue(content, priority, used));
            known.is_none()
        });
        (queue_id, is_new)
    }
}
