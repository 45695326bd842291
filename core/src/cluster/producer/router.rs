//! Finds the queues of messages whose callers do not wait, if that needs a request: the topic is
//! new to this client, or a broker no longer has it. Later messages of the topic wait behind them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use super::sender::Sender;
use super::target::Selector;
use super::{Entry, Producer, not_stored};
use crate::cluster::client::{Peer, is_unanswered, unavailable};
use crate::collections::OrderedMap;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{Signal, Wake};
use crate::sys::sync::{Condvar, Mutex};

pub(super) struct Router {
    /// By topic. The thread leaves a message here while it looks for its queue.
    topics: Mutex<OrderedMap<String, Unrouted>>,
    emptied: Condvar,
    signal: Arc<Signal>,
}

#[derive(Default)]
struct Unrouted {
    entries: VecDeque<(Instant, Entry<Selector>)>,
    /// A broker that has said that it lacks the topic.
    lacking: Option<Arc<Peer>>,
}

impl std::fmt::Debug for Router {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Router")
    }
}

impl Router {
    pub(super) fn new() -> Self {
        Self { topics: Mutex::default(), emptied: Condvar::new(), signal: Arc::default() }
    }

    /// Gives a message to its sender, unless it must wait here behind others of its topic.
    pub(super) fn pass_on(&self, entry: Entry, sender: &Sender) {
        let mut topics = self.topics.lock();
        match topics.get_mut(&entry.message.topic).zip(entry.target.selector) {
            Some((unrouted, selector)) => {
                unrouted.entries.push_back((Instant::now(), entry.to(selector)));
            }
            None => sender.add(entry),
        }
    }

    /// Waits until the messages of a topic have their queues, or have failed.
    pub(super) fn wait_for(&self, topic: &str, producer: &Producer) -> Result<()> {
        let mut topics = self.topics.lock();
        while topics.contains_key(topic) {
            producer.client.check()?;
            self.emptied.wait_for(&mut topics, producer.client.timeout);
        }
        Ok(())
    }
}

impl Producer {
    /// Leaves a message to the thread.
    pub(super) fn route_later(&self, entry: Entry<Selector>) {
        if let Err(error) = self.start_router() {
            return self.fail(entry, error);
        }
        let mut topics = self.router.topics.lock();
        let unrouted = topics.entry(entry.message.topic.clone()).or_default();
        unrouted.entries.push_back((Instant::now(), entry));
        drop(topics);
        self.router.signal.wakeup();
    }

    /// Takes back the messages for a queue that a broker lacks. They are older than those here. No
    /// message gets to a sender while `take` runs, so none can overtake them.
    pub(super) fn route_again(
        &self,
        lacking: &Arc<Peer>,
        cause: &Error,
        take: impl FnOnce() -> Vec<Entry>,
    ) {
        let can_route = self.start_router().is_ok();
        let mut topics = self.router.topics.lock();
        let mut failed = VecDeque::new();
        for entry in take().into_iter().rev() {
            let selector = if can_route { entry.target.selector } else { None };
            let Some(selector) = selector else {
                failed.push_front(entry);
                continue;
            };
            let unrouted = topics.entry(entry.message.topic.clone()).or_default();
            unrouted.lacking = Some(Arc::clone(lacking));
            unrouted.entries.push_front((Instant::now(), entry.to(selector)));
        }
        drop(topics);
        self.router.signal.wakeup();
        failed.into_iter().for_each(|entry| self.fail(entry, not_stored(cause)));
    }

    /// Does nothing if the thread runs.
    fn start_router(&self) -> Result<()> {
        let own = self.own.clone();
        self.client.spawn("cairn-route", &self.router.signal, move |signal| {
            while let (Wake::Notified, Some(own)) = (signal.wait(None), own.upgrade()) {
                own.route_all();
            }
        })
    }

    fn route_all(&self) {
        let topics: Vec<_> = self.router.topics.lock().keys().cloned().collect();
        for topic in topics {
            while self.route_first(&topic).is_some() {}
        }
    }

    /// Gives the first message of a topic to its sender, or fails it. `None` if there is none.
    fn route_first(&self, topic: &str) -> Option<()> {
        let mut topics = self.router.topics.lock();
        let unrouted = topics.get_mut(topic)?;
        let selector = unrouted.entries.front()?.1.target;
        let lacking = unrouted.lacking.take();
        drop(topics);
        let found = lacking
            .map_or(Ok(()), |broker| self.client.recheck_route(topic, &broker))
            .and_then(|()| selector.find(&self.client, topic))
            .and_then(|target| Ok((self.sender(&target.queue.broker)?, target)));
        let mut topics = self.router.topics.lock();
        let mut failed = Vec::new();
        let unrouted = topics.get_mut(topic)?;
        if unrouted.lacking.is_some() {
            // Older messages have come back meanwhile.
            return Some(());
        }
        let (_, entry) = unrouted.entries.pop_front()?;
        match found {
            // It is routed only once more, so that its time limit holds.
            Ok((sender, target)) => sender.add(entry.to(target.without_selector())),
            Err(error) if is_unanswered(&error) => {
                let error = unavailable(error);
                // The others would each wait as long for the same error.
                let is_late = |it: &mut (Instant, _)| it.0.elapsed() >= self.client.timeout;
                for (name, Unrouted { entries, .. }) in topics.iter_mut() {
                    let mut next = || entries.pop_front_if(|it| name == topic || is_late(it));
                    failed
                        .extend(std::iter::from_fn(&mut next).map(|it| (it.1, not_stored(&error))));
                }
                failed.insert(0, (entry, not_stored(&error)));
            }
            Err(error) => failed.push((entry, error)),
        }
        topics.retain(|_, unrouted| !unrouted.entries.is_empty());
        drop(topics);
        self.router.emptied.notify_all();
        failed.into_iter().for_each(|(entry, error)| self.fail(entry, error));
        Some(())
    }
}
