//! Where a consumer gets messages, and which of these places to ask next.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Session;
use crate::cluster::client::{Call, Peer};
use crate::collections::OrderedSet;
use crate::protocol::remoting::Request;
use crate::runtime::error::Result;
use crate::types::names::retry_topics;

/// All queues of a topic on a broker.
pub(super) const ALL_QUEUES: i32 = -1;
/// How long a broker waits with a notification. Its own retries do not end this wait.
const NOTIFY_WITHIN: Duration = Duration::from_secs(1);
/// With many priorities, each source adds so much to the wait of those without the retries.
const NOTIFY_PER_SOURCE: Duration = Duration::from_millis(25);
/// How soon an idle consumer looks for new routes, and for brokers that are up again.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(500);

/// A topic on a broker. With priorities, one of its queues.
#[derive(Debug, Clone)]
pub(super) struct Source {
    pub(super) broker: Arc<Peer>,
    pub(super) topic: Arc<str>,
    pub(super) queue_id: i32,
    pub(super) content: Content,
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

#[derive(Debug)]
struct Watched {
    source: Source,
    /// False while the route does not have it.
    is_wanted: bool,
    /// Whether it may have messages.
    is_ready: bool,
    is_popping: bool,
    /// Whether a notification is in flight.
    is_watched: bool,
    not_before: Option<Instant>,
    /// How many POPs in a row have found nothing.
    misses: u32,
}

#[derive(Debug, Default)]
pub(super) struct Sources {
    /// None is ever removed, so an index stays valid.
    all: Vec<Watched>,
    turn: usize,
    /// The routes from which they were made, and when to look again if that failed for a broker.
    routes_seen: Option<(u64, Option<Instant>)>,
}

/// The result of a POP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Popped {
    Messages,
    /// There are messages, but another consumer was taking some, or the filter has skipped some.
    NoneYet,
    Nothing,
    Failed,
}

impl Sources {
    /// Chooses the source for the next POP: the next in turn, of those with the highest priority.
    pub(super) fn begin(&mut self, now: Instant) -> Option<(usize, Source)> {
        let is_open = |it: &Watched| {
            it.is_wanted
                && it.is_ready
                && !it.source.broker.is_down()
                && it.not_before.is_none_or(|at| at <= now)
        };
        let priority = |it: &Watched| it.source.queue_id.max(0);
        let highest = self.all.iter().filter(|it| is_open(it)).map(priority).max()?;
        let in_turn = self.all.iter().enumerate().cycle().skip(self.turn).take(self.all.len());
        let mut open = in_turn.filter(|(_, it)| is_open(it) && priority(it) == highest);
        let (index, _) = open.find(|(_, it)| !it.is_popping)?;
        self.turn = index + 1;
        let chosen = self.all.get_mut(index)?;
        chosen.is_popping = true;
        Some((index, chosen.source.clone()))
    }

    /// Returns whether the source needs a notification.
    pub(super) fn end(&mut self, index: usize, popped: Popped) -> bool {
        let Some(it) = self.all.get_mut(index) else { return false };
        it.is_popping = false;
        it.misses = if popped == Popped::Messages { 0 } else { it.misses.saturating_add(1) };
        // A broker can notify again and again of messages that POP does not return.
        let pause = match popped {
            Popped::Failed => LOOK_EVERY,
            _ => Duration::from_micros(250) * ((1 << it.misses.min(7)) - 1),
        };
        it.not_before = (it.misses > 1 || popped == Popped::Failed).then(|| Instant::now() + pause);
        it.is_ready = popped != Popped::Nothing;
        !it.is_ready && !std::mem::replace(&mut it.is_watched, true)
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn is_popping(&self) -> bool {
        self.all.iter().any(|it| it.is_popping)
    }

    pub(super) fn wake_all(&mut self) {
        self.all.iter_mut().for_each(|it| (it.is_ready, it.not_before) = (true, None));
    }

    /// When a source that is ready can be asked again.
    pub(super) fn next_at(&self, now: Instant) -> Instant {
        let paused = self.all.iter().filter(|it| it.is_ready).filter_map(|it| it.not_before);
        paused.filter(|at| *at > now).fold(now + LOOK_EVERY, Instant::min)
    }
}

impl Session {
    pub(super) fn pops_in_order(&self, source: &Source) -> bool {
        match source.content {
            Content::Messages => self.is_orderly(),
            Content::Copies => false,
            Content::Inherited => true,
        }
    }

    /// Makes a source ready again when its broker has a message, or after some time.
    pub(super) fn watch(&self, index: usize, source: &Source) {
        let count = u32::try_from(self.sources.lock().len()).unwrap_or(u32::MAX);
        let wait = match source.queue_id > 0 && !self.pops_in_order(source) {
            true => NOTIFY_PER_SOURCE.saturating_mul(count).max(NOTIFY_WITHIN),
            false => NOTIFY_WITHIN,
        };
        let call = Call::new(Request::Notify)
            .on(&source.topic, source.queue_id)
            .with("consumerGroup", &self.copies.group)
            .with("order", self.pops_in_order(source))
            .with("attemptId", self.client.new_key())
            .with("pollTime", wait.as_millis())
            // The broker would compare a time with its own clock.
            .with("bornTime", 0)
            .waiting(wait);
        let (own, begin) = (self.own.clone(), Instant::now());
        source.broker.send(&call, move |_| {
            let Some(session) = own.upgrade() else { return };
            if let Some(it) = session.sources.lock().all.get_mut(index) {
                (it.is_ready, it.is_watched) = (true, false);
                if begin.elapsed() > NOTIFY_WITHIN / 50 {
                    it.misses = 0;
                }
            }
            // A task that is woken may poll at once. So the connection's thread must not wake it.
            session.keeper.wakeup();
        });
    }

    /// Uses the sources that the routes have now. Creates the group and its retry topic on their
    /// brokers.
    pub(super) fn find_sources(&self) -> Result<()> {
        let (version, now) = (self.client.routes_changed.get(), Instant::now());
        let mut sources = self.sources.lock();
        let is_current = |(seen, again): (u64, Option<Instant>)| {
            seen == version && again.is_none_or(|again| again > now)
        };
        if sources.routes_seen.is_some_and(is_current) {
            return Ok(());
        }
        sources.routes_seen = Some((version, Some(now + LOOK_EVERY)));
        let name = |it: &Source| (it.broker.name.clone(), Arc::clone(&it.topic), it.queue_id);
        drop(sources);
        let (wanted, mut is_complete) = (self.wanted_sources()?, true);
        let names: OrderedSet<_> = wanted.iter().map(name).collect();
        let mut sources = self.sources.lock();
        for it in sources.all.iter_mut().filter(|it| it.source.content == Content::Messages) {
            it.is_wanted = names.contains(&name(&it.source));
        }
        let mut known: OrderedSet<_> = sources.all.iter().map(|it| name(&it.source)).collect();
        drop(sources);
        let mut with_group = OrderedSet::new();
        for source in wanted.into_iter().filter(|it| known.insert(name(it))) {
            if source.broker.is_down() {
                is_complete = false;
                continue;
            }
            if source.content == Content::Copies {
                if with_group.insert(source.broker.name.clone()) {
                    self.client.ensure_group(&source.broker, &self.copies.group)?;
                }
                self.client.ensure_queues(
                    &source.broker,
                    &source.topic,
                    source.queue_id.max(0) + 1,
                )?;
            }
            self.sources.lock().all.push(Watched {
                source,
                is_wanted: true,
                is_ready: true,
                is_popping: false,
                is_watched: false,
                not_before: None,
                misses: 0,
            });
        }
        if is_complete {
            self.sources.lock().routes_seen = Some((version, None));
        }
        Ok(())
    }

    /// Each source of copies comes before those whose copies it gets.
    fn wanted_sources(&self) -> Result<Vec<Source>> {
        let [inherited, copies] = retry_topics(&self.copies.group);
        let subscribed = self.options.subscriptions.keys().map(|it| (&**it, Content::Messages));
        let own = [(&*copies, Content::Copies), (&*inherited, Content::Inherited)];
        let mut wanted = Vec::new();
        for (topic, content) in subscribed.chain(own) {
            let Some(route) = self.client.route(topic)? else {
                // An operator has deleted it, and an append can create it again.
                (content == Content::Messages).then(|| self.client.await_route(topic));
                continue;
            };
            // The id of a queue with retries is their priority.
            let is_by_queue = route.has_priorities || content != Content::Messages;
            // The highest priority is first, so the topic of copies grows in one step.
            for queue in route.queues.iter().rev().filter(|it| is_by_queue || it.id == 0) {
                let source = |topic: &str, queue_id, content| {
                    let (broker, topic) = (Arc::clone(&queue.broker), topic.into());
                    Source { broker, topic, queue_id, content }
                };
                wanted.push(source(&copies, queue.id, Content::Copies));
                wanted.push(source(
                    topic,
                    if is_by_queue { queue.id } else { ALL_QUEUES },
                    content,
                ));
            }
        }
        Ok(wanted)
    }
}
