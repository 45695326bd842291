//! Which queue of `%CAIRN_RETRY%group` has the retries of a topic.
//!
//! A queue is *shared* or *claimed*. All members read the shared queues, whose id is the priority
//! of their jobs. A group with one topic needs no others. In a group with several topics, the first
//! retry of a topic and a priority claims a new queue on its broker. Only the members for that
//! topic read it.
//!
//! The name servers record the topics of a group and its claims. No job depends on this record: a
//! queue without a valid claim is shared, and a member moves the retries of other topics from there
//! to their own queues.

use std::sync::Arc;

use cairnlog_log::internals::check_topic;

use super::client::{BrokerLock, Client, KeySet, Peer};
use crate::collections::OrderedSet;
use crate::runtime::error::{Error, Result};
use crate::types::names::cluster_retry_topic;
use crate::types::status::Status;

/// The name of the group follows.
const NAMESPACE_PREFIX: &str = "CAIRNLOG_RETRIES_";
/// The most queues of a retry topic on a broker. A record that names more is not believed.
const MAX_QUEUES: i32 = 4096;

/// Reserves a queue of a broker for the retries of one topic and priority.
#[derive(Debug)]
pub(super) struct Claim {
    broker: String,
    queue_id: i32,
    pub(super) priority: i32,
    pub(super) topic: String,
}

/// The record of a group at one time.
#[derive(Debug, Default)]
pub(super) struct Assignment {
    topics: OrderedSet<String>,
    /// The most priorities that one of the topics has. So many queues are always shared.
    shared: i32,
    claims: Vec<Claim>,
}

impl Assignment {
    /// Skips the keys that it does not understand.
    fn decode(keys: &OrderedSet<String>) -> Self {
        let mut assignment = Self::default();
        for key in keys {
            assignment.add(key);
        }
        assignment
    }

    fn add(&mut self, key: &str) -> Option<()> {
        let number = |text: &str| text.parse().ok().filter(|it| (0..MAX_QUEUES).contains(it));
        match key.splitn(5, ' ').collect::<Vec<_>>()[..] {
            ["topic", topic, priorities] => {
                self.shared = self.shared.max(number(priorities)?);
                self.topics.insert(topic.to_owned());
            }
            ["queue", topic, priority, queue_id, broker] => self.claims.push(Claim {
                broker: broker.to_owned(),
                queue_id: number(queue_id)?,
                priority: number(priority)?,
                topic: topic.to_owned(),
            }),
            _ => return None,
        }
        Some(())
    }

    /// `None` for a shared queue. Two claims of one queue cancel each other.
    pub(super) fn claim_of(&self, broker: &str, queue_id: i32) -> Option<&Claim> {
        let mut all =
            self.claims.iter().filter(|it| it.queue_id == queue_id && it.broker == broker);
        let first = all.next()?;
        (queue_id >= self.shared && all.next().is_none()).then_some(first)
    }

    /// The number of queues that the claims on a broker need.
    pub(super) fn queue_count(&self, broker: &str) -> i32 {
        let claims = self.claims.iter().filter(|it| it.broker == broker);
        claims.map(|it| it.queue_id + 1).max().unwrap_or(0)
    }

    fn claimed_for(&self, broker: &str, topic: &str, priority: i32) -> Option<i32> {
        let is_it =
            |it: &&Claim| it.priority == priority && it.topic == topic && it.broker == broker;
        let mut ids = self.claims.iter().filter(is_it).map(|it| it.queue_id);
        ids.find(|id| self.claim_of(broker, *id).is_some())
    }
}

/// Reads and extends the record of a group.
#[derive(Debug)]
pub(super) struct RetryQueues {
    client: Arc<Client>,
    group: String,
    record: Arc<KeySet>,
}

impl RetryQueues {
    pub(super) fn load(client: &Arc<Client>, group: &str) -> Self {
        let record = client.key_set(format!("{NAMESPACE_PREFIX}{group}"));
        if let Err(error) = record.refresh(client) {
            tracing::debug!(%error, group, "the claims of retry queues are not known yet");
        }
        Self { client: Arc::clone(client), group: group.to_owned(), record }
    }

    pub(super) fn assignment(&self) -> Assignment {
        Assignment::decode(&self.record.keys())
    }

    /// Keeps the record up to date, without a wait. Returns a number that changes with it.
    pub(super) fn follow(&self) -> usize {
        self.record.refresh_in_background(&self.client);
        self.record.len()
    }

    /// Records that the group consumes a topic. A topic without priorities has one.
    pub(super) fn add_topic(&self, topic: &str, priorities: i32) {
        self.record.add_in_background(&self.client, &format!("topic {topic} {priorities}"));
    }

    /// The id of the queue for a retry. Claims and creates one if that is needed.
    pub(super) fn queue_for(&self, broker: &Arc<Peer>, topic: &str, priority: i32) -> Result<i32> {
        let assignment = self.assignment();
        let queue_id = match assignment.claimed_for(&broker.name, topic, priority) {
            Some(queue_id) => queue_id,
            None if assignment.topics.iter().all(|it| it == topic) => return Ok(priority),
            None => self.claim(broker, topic, priority)?,
        };
        self.client.ensure_queues(broker, &cluster_retry_topic(&self.group), queue_id + 1)?;
        Ok(queue_id)
    }

    /// Takes a queue that does not exist yet, because any other can have jobs of all topics.
    fn claim(&self, broker: &Arc<Peer>, topic: &str, priority: i32) -> Result<i32> {
        // The name is from a property, and a space in it would spoil the key.
        check_topic(topic)?;
        let retry_topic = cluster_retry_topic(&self.group);
        // A claim is recorded before its queue exists. So in this order, the record has the claim
        // of each queue that was counted.
        self.client.restore_queues(broker, &retry_topic, priority + 1)?;
        let route = self.client.known_route(&retry_topic);
        let queues = route.iter().flat_map(|route| &route.queues);
        let on_broker = queues.filter(|queue| queue.broker.name == broker.name);
        let existing = on_broker.map(|queue| queue.id).max().unwrap_or(priority) + 1;
        self.record.refresh(&self.client)?;
        let assignment = self.assignment();
        if let Some(queue_id) = assignment.claimed_for(&broker.name, topic, priority) {
            return Ok(queue_id);
        }
        let first = existing.max(assignment.shared).max(assignment.queue_count(&broker.name));
        for queue_id in first..MAX_QUEUES {
            let key = format!("queue {topic} {priority} {queue_id} {}", broker.name);
            // The lock decides between programs that want this queue at the same time. Its owner is
            // the claim, so programs with equal claims all get it, and none waits for a release.
            let lock = BrokerLock {
                client: &self.client,
                broker,
                group: &self.group,
                topic: &retry_topic,
                queue_id,
                owner: &key,
            };
            if lock.acquire()? {
                return self.record.add(&self.client, key).map(|()| queue_id);
            }
        }
        let what = format!("{retry_topic} has {MAX_QUEUES} queues on {} already", broker.name);
        Err(Error::new(Status::BrokerRefused, what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue_of_mails(further_keys: &[&str]) -> Option<i32> {
        let keys = ["topic mails 1", "queue mails 0 2 a"].iter().chain(further_keys);
        let keys = keys.map(|key| (*key).to_owned()).collect();
        Assignment::decode(&keys).claimed_for("a", "mails", 0)
    }

    #[test]
    fn a_claim_is_void_if_its_queue_can_have_the_retries_of_another_topic() {
        assert_eq!(queue_of_mails(&["topic videos 2", "queue videos 0 2 b"]), Some(2));
        assert_eq!(queue_of_mails(&["topic videos 3"]), None);
        assert_eq!(queue_of_mails(&["queue videos 0 2 a"]), None);
        assert_eq!(queue_of_mails(&["topic videos 3", "queue mails 0 3 a"]), Some(3));
    }

    #[test]
    fn malformed_keys_are_skipped() {
        let keys = ["", "topic videos 99999", "queue mails 0 -1 a", "queue videos x 2 a"];
        assert_eq!(queue_of_mails(&keys), Some(2));
    }
}
