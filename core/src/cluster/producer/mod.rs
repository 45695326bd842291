//! Appends messages to the brokers of a cluster.
//!
//! A broker may store the requests of one connection in any order. So each queue has only one in
//! flight, and the messages that wait behind it go as one batch. A request is sent again only if
//! the broker has certainly not stored it.

mod completions;
mod ends;
mod outgoing;
mod sender;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Instant;

use completions::Completions;
pub(super) use ends::End;
use ends::Ends;
pub(super) use outgoing::{Encoder, Outgoing, PROPERTY_ATTEMPTS, PROPERTY_PRODUCER_GROUP};
use parking_lot::Mutex;
use sender::Sender;

use super::client::{Client, Peer, Queue, Route, Slot};
use crate::files::codec::java_hash;
use crate::log::commit_log::{check_queue_id, check_topic};
use crate::log::flush::CompletionSink;
use crate::log::writer::ANY_QUEUE;
use crate::runtime::error::{Error, Result};
use crate::sys::sync::Condvar;
use crate::types::message::{EncodedBatch, Message};
use crate::types::offset::AppendResult;
use crate::types::stats::StoreStats;
use crate::types::status::Status;

/// While more bytes wait for their answers, an append waits before it adds to them.
const MAX_WAITING_BYTES: usize = 32 << 20;

#[derive(Debug)]
pub(super) struct Producer {
    pub(super) client: Arc<Client>,
    pub(super) encoder: Encoder,
    own: Weak<Self>,
    senders: Mutex<HashMap<String, Arc<Sender>>>,
    completions: Completions,
    waiting: Mutex<Waiting>,
    answered: Condvar,
    pub(super) undispatched: Ends,
    pub(super) unsynced: Ends,
    messages: AtomicU64,
    bytes: AtomicU64,
    refused: AtomicU64,
}

#[derive(Debug, Default)]
struct Waiting {
    bytes: usize,
    /// How many messages of each epoch wait. A wait for the messages so far begins a new epoch.
    epochs: BTreeMap<u64, usize>,
    epoch: u64,
    is_closed: bool,
}

/// A message on its way to a queue.
pub(super) struct Entry {
    pub(super) message: Outgoing,
    pub(super) target: Target,
    /// Set when an earlier message of the same call has failed.
    is_cancelled: Option<Arc<AtomicBool>>,
    done: Done,
    epoch: u64,
}

#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) queue: Queue,
    /// The number of the queue in its route.
    number: i32,
    /// Whether another broker will do if this one takes nothing.
    is_movable: bool,
}

enum Done {
    Slot(Arc<Slot<AppendResult>>),
    Sink(Arc<dyn CompletionSink>, u64),
}

impl Producer {
    pub(super) fn new(client: &Arc<Client>) -> Result<Arc<Self>> {
        let (encoder, completions) = (Encoder::new(client)?, Completions::default());
        Ok(Arc::new_cyclic(|own| Self {
            client: Arc::clone(client),
            encoder,
            own: Weak::clone(own),
            senders: Mutex::default(),
            completions,
            waiting: Mutex::default(),
            answered: Condvar::new(),
            undispatched: Ends::default(),
            unsynced: Ends::default(),
            messages: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            refused: AtomicU64::new(0),
        }))
    }

    /// Appends messages up to the first that fails, and waits for their answers.
    pub(super) fn append_all(
        &self,
        messages: &[Message<'_>],
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        let is_cancelled = (messages.len() > 1).then(Arc::<AtomicBool>::default);
        let mut slots = Vec::with_capacity(messages.len());
        let queued = messages.iter().try_for_each(|message| {
            let (message, target) = self.prepare(message)?;
            let (slot, is_cancelled) = (Slot::new(), is_cancelled.clone());
            let done = Done::Slot(Arc::clone(&slot));
            self.add(message, target, is_cancelled, done)?;
            slots.push(slot);
            Ok(())
        });
        let answered =
            slots.iter().try_for_each(|slot| self.client.wait(slot).map(|it| results.push(it)));
        answered.and(queued)
    }

    pub(super) fn append_batch(&self, batch: &EncodedBatch<'_>) -> Result<AppendResult> {
        self.client.check()?;
        let message = self.encoder.batch(&self.client, batch)?;
        self.append(message, self.target_of(&batch.shared)?)
    }

    /// Appends one message, and waits for the answer.
    pub(super) fn append(&self, message: Outgoing, target: Target) -> Result<AppendResult> {
        let slot = Slot::new();
        self.add(message, target, None, Done::Slot(Arc::clone(&slot)))?;
        self.client.wait(&slot)
    }

    /// Begins an append, whose result goes to `sink`.
    pub(super) fn submit(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        let (message, target) = self.prepare(message)?;
        self.completions.start()?;
        self.add(message, target, None, Done::Sink(Arc::clone(sink), token))
    }

    /// Gives `sink` the result of an append that is complete.
    pub(super) fn report(
        &self,
        placed: AppendResult,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        self.completions.start()?;
        self.completions.add(Arc::clone(sink), token, Ok(placed));
        Ok(())
    }

    /// A broker has appended a message for this client.
    pub(super) fn note_appended(&self, broker: &Peer, end: End) {
        self.undispatched.raise(&broker.name, end.clone());
        self.unsynced.raise(&broker.name, end);
    }

    pub(super) fn prepare(&self, message: &Message<'_>) -> Result<(Outgoing, Target)> {
        self.client.check()?;
        let encoded = self.encoder.message(&self.client, message, &[]);
        let prepared = encoded.and_then(|encoded| Ok((encoded, self.target_of(message)?)));
        prepared.inspect_err(|_| {
            self.refused.fetch_add(1, Ordering::Relaxed);
        })
    }

    /// Chooses the queue of a message. Creates its topic if necessary.
    pub(super) fn target_of(&self, message: &Message<'_>) -> Result<Target> {
        let Message { topic, queue_id, priority, .. } = *message;
        check_topic(topic)?;
        let is_free = queue_id == ANY_QUEUE || priority > 0;
        if !is_free {
            check_queue_id(queue_id)?;
        }
        let choose = |route: &Route| match is_free {
            _ if priority > 0 && !route.has_priorities => None,
            true => Target::choose(route, priority, message.keys.first().copied()),
            false => Target::at(route, queue_id),
        };
        // Another program may have changed the topic a moment ago.
        let target = match choose(&*self.client.ensure_topic(topic)?) {
            None => self.client.fresh_route(topic)?.and_then(|route| choose(&route)),
            chosen => chosen,
        };
        target.ok_or_else(|| match is_free {
            true if priority > 0 => Error::new(
                Status::InvalidArgument,
                format!("topic {topic:?} has no priorities: create it with priorities"),
            ),
            true => {
                Error::new(Status::NotWriteable, format!("no broker takes messages of {topic}"))
            }
            false => Error::new(Status::QueueIdIllegal, format!("{topic} has no queue {queue_id}"))
                .advise("on a cluster, give the topic its queues with create_topic"),
        })
    }

    /// Waits until there is room, and gives the message to its sender.
    fn add(
        &self,
        message: Outgoing,
        target: Target,
        is_cancelled: Option<Arc<AtomicBool>>,
        done: Done,
    ) -> Result<()> {
        let sender = self.sender(&target.queue.broker)?;
        let mut waiting = self.waiting.lock();
        // Each waiting message is answered or fails in time.
        while waiting.bytes > MAX_WAITING_BYTES && !waiting.is_closed {
            self.answered.wait(&mut waiting);
        }
        if waiting.is_closed {
            return Err(Error::new(Status::StoreClosed, "the store was closed"));
        }
        let epoch = waiting.epoch;
        waiting.bytes += message.size_bytes();
        *waiting.epochs.entry(epoch).or_default() += 1;
        drop(waiting);
        sender.add(Entry { message, target, is_cancelled, done, epoch });
        Ok(())
    }

    /// Waits until the messages so far are answered or have failed.
    pub(super) fn wait_answered(&self, deadline: Option<Instant>) -> bool {
        let mut waiting = self.waiting.lock();
        waiting.epoch += 1;
        let first_later = waiting.epoch;
        while waiting.epochs.range(..first_later).next().is_some() {
            let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            if left.is_some_and(|left| left.is_zero()) {
                return false;
            }
            self.answered.wait_for(&mut waiting, left.unwrap_or(self.client.timeout));
        }
        true
    }

    fn sender(&self, broker: &Arc<Peer>) -> Result<Arc<Sender>> {
        let mut senders = self.senders.lock();
        if let Some(sender) = senders.get(&broker.name) {
            return Ok(Arc::clone(sender));
        }
        let own = self.own.upgrade().ok_or_else(|| Error::new(Status::StoreClosed, "closed"))?;
        let sender = Sender::start(own, broker)?;
        senders.insert(broker.name.clone(), Arc::clone(&sender));
        Ok(sender)
    }

    /// Gives a message to another broker of its topic. Returns it if there is none that is up.
    fn move_elsewhere(&self, mut entry: Entry) -> Option<Entry> {
        let Target { queue, is_movable: true, .. } = &entry.target else { return Some(entry) };
        let other = self.client.known_route(&entry.message.topic).and_then(|route| {
            let fits = |other: &Queue| {
                other.is_writable
                    && !other.broker.is_down()
                    && other.broker.name != queue.broker.name
                    && (other.id == queue.id || !route.has_priorities)
            };
            Target::in_turn(&route, fits)
        });
        let sender = other.as_ref().and_then(|other| self.sender(&other.queue.broker).ok());
        let (Some(other), Some(sender)) = (other, sender) else { return Some(entry) };
        // It moves only once, so that its time limit holds.
        entry.target = other.fixed();
        sender.add(entry);
        None
    }

    /// Tells the caller what has become of a message.
    fn finish(&self, entry: Entry, result: Result<AppendResult>) {
        let bytes = entry.message.size_bytes();
        match &result {
            Ok(placed) => {
                self.messages.fetch_add(placed.message_count.into(), Ordering::Relaxed);
                self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
            }
            Err(_) => {
                self.refused.fetch_add(1, Ordering::Relaxed);
                entry.is_cancelled.iter().for_each(|it| it.store(true, Ordering::Relaxed));
            }
        }
        match entry.done {
            Done::Slot(slot) => slot.fill(result),
            Done::Sink(sink, token) => self.completions.add(sink, token, result),
        }
        let mut waiting = self.waiting.lock();
        waiting.bytes -= bytes;
        if let Some(count) = waiting.epochs.get_mut(&entry.epoch) {
            *count -= 1;
            (*count == 0).then(|| waiting.epochs.remove(&entry.epoch));
        }
        drop(waiting);
        self.answered.notify_all();
    }

    /// Refuses new messages, and waits until the others are answered or have failed.
    pub(super) fn close(&self) {
        let mut waiting = self.waiting.lock();
        waiting.is_closed = true;
        self.answered.notify_all();
        let mut last = (waiting.bytes, Instant::now());
        // The limit matters only if a sender has panicked.
        while waiting.bytes > 0 && last.1.elapsed() < 3 * self.client.timeout {
            self.answered.wait_for(&mut waiting, self.client.timeout);
            if waiting.bytes != last.0 {
                last = (waiting.bytes, Instant::now());
            }
        }
        drop(waiting);
        self.completions.stop();
    }

    pub(super) fn stats(&self) -> StoreStats {
        let [messages, bytes, refused] =
            [&self.messages, &self.bytes, &self.refused].map(|it| it.load(Ordering::Relaxed));
        StoreStats { messages, bytes, refused, ..StoreStats::default() }
    }
}

impl Target {
    pub(super) fn at(route: &Route, number: i32) -> Option<Self> {
        Some(Self { queue: route.queue(number)?.clone(), number, is_movable: false })
    }

    /// The same queue, but for a message that must not go to another broker.
    pub(super) fn fixed(self) -> Self {
        Self { is_movable: false, ..self }
    }

    /// Messages with one key get one queue. The others take turns, on brokers that are up.
    fn choose(route: &Route, priority: u32, key: Option<&str>) -> Option<Self> {
        let highest = route.queues.iter().filter(|it| it.is_writable).map(|it| it.id).max()?;
        let level = i32::try_from(priority).unwrap_or(i32::MAX).min(highest);
        let fits =
            |queue: &Queue| queue.is_writable && (!route.has_priorities || queue.id == level);
        match key {
            Some(key) => Self::nth(route, java_hash(key).unsigned_abs() as usize, fits),
            None => Self::in_turn(route, |queue| fits(queue) && !queue.broker.is_down())
                .or_else(|| Self::in_turn(route, fits)),
        }
    }

    fn in_turn(route: &Route, fits: impl Fn(&Queue) -> bool) -> Option<Self> {
        let target = Self::nth(route, route.turn.fetch_add(1, Ordering::Relaxed), fits)?;
        Some(Self { is_movable: true, ..target })
    }

    /// Counts through the queues that fit, again and again.
    fn nth(route: &Route, index: usize, fits: impl Fn(&Queue) -> bool) -> Option<Self> {
        let fitting = || route.numbered().filter(|(_, queue)| fits(queue));
        let (number, _) = fitting().nth(index.checked_rem(fitting().count())?)?;
        Self::at(route, number)
    }
}
