//! The queues of each topic, on all brokers.
//!
//! A queue's number is its index in the route. A new route is sorted by broker. Later queues come
//! at its end, and none is ever removed. So a number means the same queue for as long as the client
//! is open, unless it changes the topic itself.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use serde_json::Value;

use super::{Call, Client, Peer, code};
use crate::replication::remoting::Request;
use crate::runtime::error::Result;

/// A name server that names more queues on a broker is not believed.
const MAX_QUEUES: i64 = 1 << 16;
/// The bit of a topic's permissions for appends.
const WRITABLE: i64 = 2;

#[derive(Debug, Clone)]
pub(in crate::cluster) struct Queue {
    pub(in crate::cluster) broker: Arc<Peer>,
    /// Its id on that broker.
    pub(in crate::cluster) id: i32,
    /// Whether the client may choose it for a message.
    pub(in crate::cluster) is_writable: bool,
}

#[derive(Debug, Default)]
pub(in crate::cluster) struct Route {
    pub(in crate::cluster) queues: Vec<Queue>,
    /// Whether the id of a queue is the priority of its messages.
    pub(in crate::cluster) has_priorities: bool,
    /// Counts the messages that take turns.
    pub(in crate::cluster) turn: AtomicUsize,
}

/// The queues of a topic on one broker.
#[derive(Debug, Clone)]
pub(super) struct Share {
    pub(super) broker: Arc<Peer>,
    pub(super) readable: i32,
    pub(super) writable: i32,
}

impl Share {
    /// Reads it from a route or from the settings of a topic.
    pub(super) fn of(broker: Arc<Peer>, fields: &Value) -> Self {
        let count = |name| fields[name].as_i64().unwrap_or(0).clamp(0, MAX_QUEUES) as i32;
        let takes_appends = fields["perm"].as_i64().unwrap_or(0) & WRITABLE != 0;
        let writable = if takes_appends { count("writeQueueNums") } else { 0 };
        Self { broker, readable: count("readQueueNums"), writable }
    }
}

impl Route {
    pub(in crate::cluster) fn queue(&self, number: i32) -> Option<&Queue> {
        self.queues.get(usize::try_from(number).ok()?)
    }

    pub(in crate::cluster) fn numbered(&self) -> impl Iterator<Item = (i32, &Queue)> {
        (0..).zip(&self.queues)
    }

    pub(in crate::cluster) fn number_of(&self, broker: &Peer, id: i32) -> Option<i32> {
        let is_it = |queue: &Queue| queue.id == id && queue.broker.name == broker.name;
        self.numbered().find(|(_, queue)| is_it(queue)).map(|(number, _)| number)
    }

    pub(in crate::cluster) fn brokers(&self) -> impl Iterator<Item = &Arc<Peer>> {
        self.queues.iter().filter(|queue| queue.id == 0).map(|queue| &queue.broker)
    }

    /// Its queues with those of `shares`. If they are `complete`, other brokers get no messages.
    fn with(&self, shares: &[Share], complete: bool) -> Vec<Queue> {
        let mut queues = self.queues.clone();
        queues.iter_mut().for_each(|queue| queue.is_writable &= !complete);
        for Share { broker, readable, writable } in shares {
            let mut known = 0;
            for queue in queues.iter_mut().filter(|queue| queue.broker.name == broker.name) {
                queue.is_writable = queue.id < *writable;
                known += 1;
            }
            let new = |id| Queue { broker: Arc::clone(broker), id, is_writable: id < *writable };
            queues.extend((known..*readable).map(new));
        }
        queues
    }
}

impl Client {
    /// The route of a topic as it is known, without a request.
    pub(in crate::cluster) fn known_route(&self, topic: &str) -> Option<Arc<Route>> {
        self.routes.read().get(topic).cloned().flatten()
    }

    /// The topics that this client has found or created.
    pub(in crate::cluster) fn known_topics(&self) -> Vec<String> {
        let routes = self.routes.read();
        routes.iter().filter(|(_, route)| route.is_some()).map(|(name, _)| name.clone()).collect()
    }

    /// `None` if the topic does not exist.
    pub(in crate::cluster) fn route(&self, topic: &str) -> Result<Option<Arc<Route>>> {
        self.check()?;
        self.known_route(topic).map_or_else(|| self.fresh_route(topic), |route| Ok(Some(route)))
    }

    /// Asks a name server for the route.
    pub(in crate::cluster) fn fresh_route(&self, topic: &str) -> Result<Option<Arc<Route>>> {
        let answer = self.look_up(&Call::new(Request::Route).with("topic", topic))?;
        // A name server that has just started knows no topic yet.
        let Some(answer) = answer.unless(code::NO_TOPIC)? else {
            return Ok(self.known_route(topic));
        };
        let listed = answer.json()?;
        let list = |name| listed.get(name).and_then(Value::as_array).into_iter().flatten();
        list("brokerDatas").for_each(|broker| drop(self.note_broker(broker)));
        let share = |it: &Value| Some(Share::of(self.broker(it["brokerName"].as_str()?)?, it));
        let shares: Vec<_> = list("queueDatas").filter_map(share).collect();
        let has_priorities = match self.known_route(topic) {
            Some(known) if known.queues.len() >= count(&shares) => known.has_priorities,
            _ => self.has_priorities(topic, &shares)?,
        };
        Ok(self.note_route(topic, shares, has_priorities, true))
    }

    /// Keeps looking for a topic until it exists.
    pub(in crate::cluster) fn await_route(&self, topic: &str) {
        if !self.routes.read().contains_key(topic) {
            self.routes.write().entry(topic.to_owned()).or_default();
            self.settings.doubt.wakeup();
        }
    }

    pub(super) fn refresh_routes(&self) -> Result<()> {
        let topics: Vec<_> = self.routes.read().keys().cloned().collect();
        topics.iter().try_for_each(|topic| self.fresh_route(topic).map(drop))
    }

    /// Adds queues to the known route, and returns it.
    pub(super) fn note_route(
        &self,
        topic: &str,
        mut shares: Vec<Share>,
        has_priorities: bool,
        complete: bool,
    ) -> Option<Arc<Route>> {
        shares.sort_by(|one, other| one.broker.name.cmp(&other.broker.name));
        let mut routes = self.routes.write();
        let old = routes.get(topic).cloned().flatten().unwrap_or_default();
        let queues = old.with(&shares, complete);
        let writable = |queue: &Queue| queue.is_writable;
        if queues.is_empty() {
            return None;
        }
        if has_priorities == old.has_priorities
            && queues.iter().map(writable).eq(old.queues.iter().map(writable))
        {
            return Some(old);
        }
        let route = Arc::new(Route { queues, has_priorities, ..Route::default() });
        routes.insert(topic.to_owned(), Some(Arc::clone(&route)));
        drop(routes);
        self.routes_changed.count_up();
        Some(route)
    }

    /// Numbers the queues of a topic as a new client would.
    pub(super) fn sort_route(&self, topic: &str) {
        if let Some(Some(route)) = self.routes.write().get_mut(topic) {
            let (mut queues, has_priorities) = (route.queues.clone(), route.has_priorities);
            queues.sort_by_key(|queue| (queue.broker.name.clone(), queue.id));
            *route = Arc::new(Route { queues, has_priorities, ..Route::default() });
        }
    }
}

fn count(shares: &[Share]) -> usize {
    shares.iter().map(|share| share.readable as usize).sum()
}
