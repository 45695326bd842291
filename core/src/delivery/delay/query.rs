//! Which delayed messages to list, and what is known of them.

use std::collections::BinaryHeap;

use cairnlog_log::MessageView;

/// Which delayed messages to list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DelayQuery<'a> {
    /// The destination topic of the messages. `None` for all topics.
    pub topic: Option<&'a str>,
    /// A key that the messages have, or their unique key (property `UNIQ_KEY`). `None` for all.
    pub key: Option<&'a str>,
    /// The maximum number of messages to return.
    pub limit: usize,
}

impl Default for DelayQuery<'_> {
    fn default() -> Self {
        Self { topic: None, key: None, limit: 100 }
    }
}

/// The scheduled messages: delayed messages that are not yet delivered.
#[derive(Debug, Clone)]
pub struct DelayedMessages {
    /// The number of scheduled messages.
    pub count: u64,
    /// Those that are due first.
    pub first: Vec<DelayedMessage>,
}

/// A scheduled message: a delayed message that is not yet delivered.
#[derive(Debug, Clone)]
pub struct DelayedMessage {
    /// When it is due, in milliseconds since 1970.
    pub deliver_at_ms: i64,
    /// Its destination topic.
    pub topic: String,
    /// The queue of this topic.
    pub queue_id: i32,
    /// The schedule of a recurring job, with its time zone. `None` for a one-time job.
    pub every: Option<String>,
    /// The message in the topic where it waits.
    pub message: MessageView,
}

/// The number of waiting messages, and the due times and physical offsets of the first ones.
#[derive(Debug, Default)]
pub(crate) struct DelayedList {
    pub(crate) count: u64,
    first: BinaryHeap<(i64, u64)>,
}

impl DelayedList {
    pub(super) fn add(&mut self, due_ms: i64, offset: u64, limit: usize) {
        self.count += 1;
        self.first.push((due_ms, offset));
        if self.first.len() > limit {
            self.first.pop();
        }
    }

    /// The first ones, in order.
    pub(crate) fn into_first(self) -> Vec<(i64, u64)> {
        self.first.into_sorted_vec()
    }
}
