//! Finds the places from which a consumer gets messages.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Session;
use crate::cluster::client::{Peer, is_unanswered};
use crate::collections::{OrderedMap, OrderedSet};
use crate::runtime::error::Result;
use crate::types::names::{cluster_retry_topic, retry_topics};

/// All queues of a topic on a broker.
pub(super) const ALL_QUEUES: i32 = -1;
/// How soon an idle consumer looks for new routes, and for brokers that are up again.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A topic on a broker. With priorities or retries, one of its queues.
#[derive(Debug, Clone)]
pub(super) struct Source {
    pub(super) broker: Arc<Peer>,
    pub(super) topic: Arc<str>,
    pub(super) queue_id: i32,
    pub(super) priority: i32,
    pub(super) content: Content,
}

impl Source {
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.queue_id == other.queue_id
            && self.topic == other.topic
            && self.broker.name == other.broker.name
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    /// A topic to which the consumer subscribes.
    Messages,
    /// Jobs that have failed or were given back.
    Copies,
    /// Retries from before a handover, or of RocketMQ's own consumers.
    Inherited,
}

/// The state of the search for sources.
#[derive(Debug, Default)]
pub(super) struct Discovery {
    seen: Option<Versions>,
    /// When to search again, if the search has failed for a broker.
    again_at: Option<Instant>,
    /// Counts the searches. Of several at a time, only the last one counts.
    searches: u64,
    /// The names of the brokers that have the group.
    joined: OrderedSet<String>,
}

/// Changes with anything from which the sources follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Versions {
    routes: u64,
    retry_queues: usize,
}

impl Session {
    pub(super) fn pops_in_order(&self, source: &Source) -> bool {
        match source.content {
            Content::Messages => self.is_orderly(),
            Content::Copies => false,
            Content::Inherited => true,
        }
    }

    /// Uses the sources that the routes have now. Creates the group and its retry topic on their
    /// brokers.
    pub(super) fn find_sources(&self) -> Result<()> {
        let routes = self.client.routes_changed.get();
        let versions = Versions { routes, retry_queues: self.copies.queues.follow() };
        let mut discovery = self.discovery.lock();
        let is_due = discovery.again_at.is_some_and(|at| at <= Instant::now());
        if discovery.seen == Some(versions) && !is_due {
            return Ok(());
        }
        discovery.seen = Some(versions);
        discovery.again_at = None;
        discovery.searches += 1;
        let search = discovery.searches;
        drop(discovery);
        let mut wanted = Vec::new();
        let searched = self.search(&mut wanted);
        let is_complete = matches!(searched, Ok(true));
        let mut discovery = self.discovery.lock();
        if discovery.searches == search {
            discovery.again_at = (!is_complete).then(|| Instant::now() + CHECK_INTERVAL);
            let mut scheduler = self.scheduler.lock();
            if searched.is_ok() {
                scheduler.drop_all();
            }
            for source in wanted {
                let is_scanned = source.queue_id != ALL_QUEUES && !self.pops_in_order(&source);
                scheduler.add(source, is_scanned);
            }
        }
        searched.map(drop)
    }

    /// Adds the sources of the brokers that are up, and returns whether all are.
    fn search(&self, wanted: &mut Vec<Source>) -> Result<bool> {
        let mut is_complete = true;
        for mut sources in self.routed_sources()?.into_values() {
            let broker = sources.first().map(|it| Arc::clone(&it.broker));
            let Some(broker) = broker.filter(|it| !it.is_down()) else {
                is_complete = false;
                continue;
            };
            let with_copies = sources.iter().filter(|it| it.content != Content::Inherited);
            let highest = with_copies.map(|it| it.priority).max().unwrap_or(0);
            wanted.extend(self.sources_of_copies(&broker, highest + 1)?);
            sources.retain(|it| it.content != Content::Copies);
            wanted.extend(sources);
        }
        Ok(is_complete)
    }

    /// The queues of the consumer's topics and of the group's retry topics, by their broker's name.
    fn routed_sources(&self) -> Result<OrderedMap<String, Vec<Source>>> {
        let [inherited, copies] = retry_topics(&self.copies.group);
        let subscribed = self.options.subscriptions.keys().map(|it| (&**it, Content::Messages));
        let own = [(&*copies, Content::Copies), (&*inherited, Content::Inherited)];
        let mut found = OrderedMap::<_, Vec<_>>::new();
        let has_joined = !self.discovery.lock().joined.is_empty();
        for (topic, content) in subscribed.chain(own) {
            let route = match self.client.route(topic) {
                // Most groups lack this topic. Their work must not depend on the name servers.
                Err(error) if has_joined && topic == inherited && is_unanswered(&error) => None,
                found => found?,
            };
            let Some(route) = route else {
                // An operator has deleted it, and an append can create it again.
                (content == Content::Messages).then(|| self.client.await_route(topic));
                continue;
            };
            let is_by_queue = route.has_priorities || content != Content::Messages;
            let queues = route.queues.iter().filter(|it| is_by_queue || it.id == 0);
            if content == Content::Messages {
                let highest = queues.clone().map(|it| it.id).max().unwrap_or(0);
                self.copies.queues.add_topic(topic, highest + 1);
            }
            for queue in queues {
                found.entry(queue.broker.name.clone()).or_default().push(Source {
                    broker: Arc::clone(&queue.broker),
                    topic: topic.into(),
                    queue_id: if is_by_queue { queue.id } else { ALL_QUEUES },
                    priority: queue.id,
                    content,
                });
            }
        }
        Ok(found)
    }

    /// The queues of the retry topic that are shared, or are for a topic of this consumer. The
    /// retry topic gets at least `count` queues.
    fn sources_of_copies(&self, broker: &Arc<Peer>, mut count: i32) -> Result<Vec<Source>> {
        let topic: Arc<str> = cluster_retry_topic(&self.copies.group).into();
        if !self.discovery.lock().joined.contains(&broker.name) {
            self.client.ensure_group(broker, &self.copies.group)?;
            self.discovery.lock().joined.insert(broker.name.clone());
        }
        self.client.ensure_queues(broker, &topic, count)?;
        let assignment = self.copies.queues.assignment();
        let with_claims = count.max(assignment.queue_count(&broker.name));
        match self.client.ensure_queues(broker, &topic, with_claims) {
            Ok(()) => count = with_claims,
            Err(error) if is_unanswered(&error) => return Err(error),
            Err(error) => self.warn(&error, "the topics of a group share their retry queues"),
        }
        let source = |queue_id| {
            let priority = match assignment.claim_of(&broker.name, queue_id) {
                Some(claim) if self.is_for_this_member(&claim.topic) => claim.priority,
                Some(_) => return None,
                None => queue_id,
            };
            let broker = Arc::clone(broker);
            let topic = Arc::clone(&topic);
            Some(Source { broker, topic, queue_id, priority, content: Content::Copies })
        };
        Ok((0..count).filter_map(source).collect())
    }

    /// Whether this member gets the retries of a topic. Any member gets those that name no topic.
    pub(super) fn is_for_this_member(&self, topic: &str) -> bool {
        self.options.subscriptions.contains_key(topic)
            || retry_topics(&self.copies.group).iter().any(|own| own == topic)
    }
}
