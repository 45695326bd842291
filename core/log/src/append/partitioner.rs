//! Topics with a fixed number of queues. The store chooses the queue of a message that names none.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use super::Appender;
use crate::commit_log::check_queue_id;
use crate::files::codec::pack::queue_key_hash;
use crate::runtime::error::{Error, Result};
use crate::sys::sync::RwLock;
use crate::types::message::{ANY_QUEUE, Message};
use crate::types::status::Status;

/// What a call says about the place of its batch, beside the queue id and the keys of the batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placement {
    /// Whether the first key of the messages chooses the queue, if all have the same one.
    pub follows_key: bool,
    /// The queue offset that the first message must get.
    pub queue_offset: Option<u64>,
}

impl Placement {
    pub const BY_KEY: Self = Self { follows_key: true, queue_offset: None };
    pub const ROUND_ROBIN: Self = Self { follows_key: false, queue_offset: None };

    pub const fn at(queue_offset: u64) -> Self {
        Self { follows_key: true, queue_offset: Some(queue_offset) }
    }
}

/// The topics with a fixed number of queues.
#[derive(Debug, Default)]
pub struct Partitioner {
    /// False while there is no such topic. Then appends do not look for theirs.
    is_used: AtomicBool,
    topics: RwLock<HashMap<String, RoundRobin>>,
}

#[derive(Debug)]
struct RoundRobin {
    queue_count: u32,
    next: AtomicU32,
}

impl Partitioner {
    pub fn set(&self, topic: String, queue_count: u32) {
        let round_robin = RoundRobin { queue_count: queue_count.max(1), next: AtomicU32::new(0) };
        self.topics.write().insert(topic, round_robin);
        self.is_used.store(true, Ordering::Release);
    }

    /// Leaves the messages of a topic in queue 0 from now on.
    pub fn end(&self, topic: &str) {
        self.topics.write().remove(topic);
    }

    /// The queue of a message, if it is legal and needs no choice.
    #[inline(always)]
    pub(super) fn known(&self, message: &Message<'_>) -> Option<i32> {
        match message.queue_id {
            ANY_QUEUE => (!self.is_used.load(Ordering::Acquire)).then_some(0),
            queue_id => (queue_id >= 0).then_some(queue_id),
        }
    }

    fn has_several_queues(&self, topic: &str) -> bool {
        self.topics.read().get(topic).is_some_and(|it| it.queue_count > 1)
    }

    fn choose(&self, message: &Message<'_>, max_bytes: u32) -> i32 {
        let topics = self.topics.read();
        let Some(round_robin) = topics.get(message.topic).filter(|it| it.queue_count > 1) else {
            return 0;
        };
        let next = || round_robin.next.fetch_add(1, Ordering::Relaxed);
        let number = queue_key_hash(message, max_bytes).unwrap_or_else(next);
        (number % round_robin.queue_count).cast_signed()
    }
}

impl Appender {
    /// Fails if the message would go to the next queue of the round robin.
    pub(super) fn check_has_queue(&self, message: &Message<'_>) -> Result<()> {
        if message.queue_id == ANY_QUEUE
            && self.partitioner.has_several_queues(message.topic)
            && queue_key_hash(message, self.options.max_message_size_bytes).is_none()
        {
            let what =
                "the topic has several queues: a conditional append needs a queue id or a key";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        Ok(())
    }

    /// The queue of a message.
    #[inline(always)]
    pub fn queue_id_of(&self, message: &Message<'_>) -> Result<i32> {
        if let Some(queue_id) = self.partitioner.known(message) {
            return Ok(queue_id);
        }
        if message.queue_id == ANY_QUEUE {
            return Ok(self.partitioner.choose(message, self.options.max_message_size_bytes));
        }
        check_queue_id(message.queue_id).map(|()| message.queue_id)
    }
}
