//! The options of a consumer.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::delivery::filter::Filter;
use crate::log::commit_log::check_topic;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The longest pause of an orderly queue, and the longest delay of a retry.
const MAX_PAUSE_MS: u64 = 100 * 365 * 24 * 3600 * 1000;
/// How often RocketMQ tries a message again if the consumer sets no limit.
pub(super) const DEFAULT_TRIES: i32 = 16;

/// Where a group begins with the queues of a topic. This is decided once, when its first consumer
/// joins. The group begins with the first message of each queue that is created later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartFrom {
    /// With the first message in the queue.
    First,
    /// With the first message after the consumer joined. A new group skips all messages that are
    /// already there, and the log says how many.
    Last,
    /// With the first message stored at or after this time, in milliseconds since the Unix epoch. A
    /// time that can only be in seconds is refused.
    Timestamp(i64),
}

/// Which consumers of a group get a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumeMode {
    /// One of them. The store keeps the group's queue offsets.
    Clustering,
    /// All of them. The store keeps no queue offsets, so each consumer begins where
    /// [`ConsumerOptions::start_from`] says. To go on at an offset that the program kept, call
    /// [`Consumer::seek`](crate::Consumer::seek). A message that cannot be processed is dropped.
    Broadcasting,
}

/// Whether a consumer gets several messages of one queue at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumeOrder {
    /// It can get more before the last ones are acknowledged.
    Concurrent,
    /// It gets the next ones only when the last ones are acknowledged.
    Orderly,
}

/// The options of a consumer. The defaults are RocketMQ's.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ConsumerOptions {
    /// The topics, and a filter for each. At least one. Consumers of a group can subscribe to
    /// different topics, and with different filters: each message goes to one that wants it.
    pub subscriptions: BTreeMap<String, Filter>,
    /// Which consumers of the group get a message. Default [`ConsumeMode::Clustering`].
    pub mode: ConsumeMode,
    /// Whether the consumer gets several messages of one queue at the same time. Default
    /// [`ConsumeOrder::Concurrent`].
    pub order: ConsumeOrder,
    /// Where the group begins with a topic that it never consumed. Default [`StartFrom::Last`].
    pub start_from: StartFrom,
    /// How many messages of one queue the consumer can have in hand. At least 1; default 1000.
    pub max_in_hand: usize,
    /// How many messages the consumer can have in hand in all its queues together. 0 means no
    /// limit; default 0.
    pub max_in_flight: usize,
    /// How many messages the consumer gets in any second at most. It gets the others later. 0 means
    /// no limit; default 0.
    pub max_per_second: usize,
    /// How long a message can stay in hand. After that, the group gets it again at once. If the
    /// consumer belongs to a listener, the message goes to the retry topic, as if the listener had
    /// failed; a listener with [`ConsumeOrder::Orderly`] has no limit. In milliseconds; 0 means no
    /// limit; default 900000 (15 minutes).
    pub consume_timeout_ms: u64,
    /// How often a message is tried again before it goes to the dead-letter topic `%DLQ%group`. 0
    /// or more; default 16. -1 means 16 with [`ConsumeOrder::Concurrent`], and no limit with
    /// [`ConsumeOrder::Orderly`].
    pub max_reconsume_times: i32,
    /// How long a message waits before each retry. The first delay follows the first failed try,
    /// and the last one follows all later tries. With [`ConsumeOrder::Orderly`], the queue waits
    /// for so long. Each at most 100 years. Default empty: the delays of RocketMQ, from 10 seconds
    /// to 2 hours, or [`Self::suspend_queue_ms`].
    pub retry_delays: Vec<Duration>,
    /// How long a queue with [`ConsumeOrder::Orderly`] waits before it tries a message again. In
    /// milliseconds, at most 100 years; default 1000.
    pub suspend_queue_ms: u64,
}

impl Default for ConsumerOptions {
    fn default() -> Self {
        Self {
            subscriptions: BTreeMap::new(),
            mode: ConsumeMode::Clustering,
            order: ConsumeOrder::Concurrent,
            start_from: StartFrom::Last,
            max_in_hand: 1000,
            max_in_flight: 0,
            max_per_second: 0,
            consume_timeout_ms: 900_000,
            max_reconsume_times: DEFAULT_TRIES,
            retry_delays: Vec::new(),
            suspend_queue_ms: 1000,
        }
    }
}

impl ConsumerOptions {
    /// Creates options for all messages of one topic.
    #[must_use]
    pub fn of_topic(topic: &str) -> Self {
        Self::default().subscribe(topic, Filter::all())
    }

    /// Adds a topic with its filter. Replaces the filter of a topic that is already there.
    #[must_use]
    pub fn subscribe(mut self, topic: &str, filter: Filter) -> Self {
        self.subscriptions.insert(topic.to_owned(), filter);
        self
    }

    pub(super) fn tries(&self) -> Tries {
        let most = match (self.max_reconsume_times, self.order) {
            (-1, ConsumeOrder::Orderly) => i32::MAX,
            (-1, ConsumeOrder::Concurrent) => DEFAULT_TRIES,
            (limit, _) => limit,
        };
        Tries { most, delays: self.retry_delays.clone() }
    }

    pub(super) fn check(&self) -> Result<()> {
        if self.subscriptions.is_empty() {
            let what = "a consumer subscribes to at least one topic";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        let check = |ok: bool, name: &str, expected: &str, found: &dyn std::fmt::Display| {
            let what = || format!("option {name} is out of its limits");
            let error = || Error::new(Status::InvalidArgument, what()).expected(expected, found);
            if ok { Ok(()) } else { Err(error()) }
        };
        let (tries, pause) = (self.max_reconsume_times, self.suspend_queue_ms);
        check(self.max_in_hand >= 1, "max_in_hand", "at least 1", &self.max_in_hand)?;
        check(tries >= -1, "max_reconsume_times", "-1 or more", &tries)?;
        check(pause <= MAX_PAUSE_MS, "suspend_queue_ms", "at most 100 years", &pause)?;
        if let Some(delay) = self.retry_delays.iter().max() {
            let is_short = *delay <= Duration::from_millis(MAX_PAUSE_MS);
            let seconds = format_args!("{} seconds", delay.as_secs());
            check(is_short, "retry_delays", "at most 100 years", &seconds)?;
        }
        self.subscriptions.keys().try_for_each(|topic| check_topic(topic))
    }
}

/// How often a message is tried, and when.
#[derive(Debug)]
pub(super) struct Tries {
    /// How often a message can fail before it is given up.
    pub(super) most: i32,
    /// [`ConsumerOptions::retry_delays`].
    delays: Vec<Duration>,
}

impl Tries {
    /// How long a message waits that failed now, and `before` times before. `None` for the delays
    /// of RocketMQ.
    pub(super) fn delay(&self, before: i32) -> Option<Duration> {
        let own = self.delays.get(usize::try_from(before).unwrap_or(0));
        own.or(self.delays.last()).copied()
    }
}
