//! Chooses the queue of a message.

use std::sync::atomic::Ordering;

use cairnlog_log::ANY_QUEUE;
use cairnlog_log::internals::{check_queue_id, check_topic};

use crate::cluster::client::{Client, Queue, Route};
use crate::files::codec::pack::queue_key_hash;
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::status::Status;

/// The fields of a message that decide about its queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct Selector {
    wanted: Wanted,
    /// The topic must first get so many priorities, unless it has them.
    topic_priorities: Option<u32>,
}

#[derive(Debug, Clone, Copy)]
enum Wanted {
    Number(i32),
    Any { priority: u32, key_hash: Option<usize> },
}

#[derive(Debug, Clone)]
pub(in crate::cluster) struct Target {
    pub(in crate::cluster) queue: Queue,
    /// The number of the queue in its route.
    pub(super) number: i32,
    /// Whether another broker will do if this one takes nothing.
    is_movable: bool,
    /// How to choose again if the queue is gone.
    pub(super) selector: Option<Selector>,
}

impl Selector {
    pub(super) fn of(message: &Message<'_>) -> Result<Self> {
        let Message { topic, queue_id, priority, .. } = *message;
        check_topic(topic)?;
        let wanted = if queue_id != ANY_QUEUE && priority == 0 {
            check_queue_id(queue_id).map(|_| Wanted::Number(queue_id))?
        } else {
            let key_hash = queue_key_hash(message, u32::MAX).map(|hash| hash as usize);
            Wanted::Any { priority, key_hash }
        };
        Ok(Self { wanted, topic_priorities: None })
    }

    pub(super) fn with_topic_priorities(self, topic_priorities: Option<u32>) -> Self {
        Self { topic_priorities, ..self }
    }

    /// Creates the topic if necessary.
    pub(super) fn find(self, client: &Client, topic: &str) -> Result<Target> {
        let mut route = client.ensure_topic_with(topic, self.topic_priorities)?;
        if let Some(target) = self.choose(&route) {
            return Ok(target);
        }
        if !route.has_priorities && matches!(self.wanted, Wanted::Any { priority: 1.., .. }) {
            client.restore_priorities(topic)?;
        }
        // Another program may have changed the topic a moment ago.
        route = client.fresh_route(topic)?.unwrap_or(route);
        self.choose(&route).ok_or_else(|| match self.wanted {
            Wanted::Any { priority: 1.., .. } if !route.has_priorities => Error::new(
                Status::InvalidArgument,
                format!("topic {topic:?} has no priorities: create it with priorities"),
            ),
            Wanted::Any { .. } => {
                let what = format!("no broker has the permission to take this message of {topic}");
                Error::new(Status::NotWriteable, what)
            }
            Wanted::Number(number) => {
                Error::new(Status::QueueIdIllegal, format!("{topic} has no queue {number}"))
                    .advise("on a cluster, give the topic its queues with create_topic")
            }
        })
    }

    /// A key has one queue, whichever brokers are up. Other messages use round robin on those that
    /// are.
    pub(super) fn choose(self, route: &Route) -> Option<Target> {
        let (priority, key_hash) = match self.wanted {
            _ if self.topic_priorities.is_some_and(|count| route.lacks_priorities(count)) => {
                return None;
            }
            Wanted::Number(number) => return Some(self.target(Target::at(route, number)?)),
            Wanted::Any { priority: 1.., .. } if !route.has_priorities => return None,
            Wanted::Any { priority, key_hash } => (priority, key_hash),
        };
        let used = || route.for_keys.iter().filter_map(|it| Some((*it, route.queue(*it)?)));
        let highest = used().map(|(_, queue)| queue.id).max()?;
        let level = i32::try_from(priority).unwrap_or(i32::MAX).min(highest);
        let fits = |queue: &Queue| !route.has_priorities || queue.id == level;
        let target = match key_hash {
            Some(hash) => Target::nth(route, hash, fits).filter(|it| it.queue.is_writable),
            None => Target::round_robin(route, |queue| fits(queue) && !queue.broker.is_down())
                .or_else(|| Target::round_robin(route, fits)),
        };
        target.map(|target| self.target(target))
    }

    fn target(self, target: Target) -> Target {
        Target { selector: Some(self), ..target }
    }
}

impl Target {
    pub(in crate::cluster) fn at(route: &Route, number: i32) -> Option<Self> {
        Some(Self {
            queue: route.queue(number)?.clone(),
            number,
            is_movable: false,
            selector: None,
        })
    }

    /// The same queue, but for a message that must not go to another one.
    pub(in crate::cluster) fn fixed(self) -> Self {
        Self { is_movable: false, selector: None, ..self }
    }

    pub(super) fn without_selector(self) -> Self {
        Self { selector: None, ..self }
    }

    /// A queue on another broker that is up, if the message may go there. It moves only once, so
    /// that its time limit holds.
    pub(super) fn elsewhere(&self, route: &Route) -> Option<Self> {
        let fits = |other: &Queue| {
            !other.broker.is_down()
                && other.broker.name != self.queue.broker.name
                && (other.id == self.queue.id || !route.has_priorities)
        };
        self.is_movable.then(|| Self::round_robin(route, fits)).flatten().map(Self::fixed)
    }

    fn round_robin(route: &Route, fits: impl Fn(&Queue) -> bool) -> Option<Self> {
        let counter = route.counter.fetch_add(1, Ordering::Relaxed);
        let target = Self::nth(route, counter, |queue| queue.is_writable && fits(queue))?;
        Some(Self { is_movable: true, ..target })
    }

    /// Counts through the queues that fit, again and again.
    fn nth(route: &Route, index: usize, fits: impl Fn(&Queue) -> bool) -> Option<Self> {
        let fitting = || route.for_keys.iter().filter(|it| route.queue(**it).is_some_and(&fits));
        Self::at(route, *fitting().nth(index.checked_rem(fitting().count())?)?)
    }
}
