//! Sends the messages for one broker, on a thread of its own.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::{End, Entry, Producer, not_stored};
use crate::cluster::client::{
    Answer, Outcome, Peer, RETRY_AFTER, is_of_certificate, is_unanswered, now_ms,
};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{Signal, Wake};
use crate::sys::sync::Mutex;
use crate::types::offset::{AppendResult, QueueOffset, decode_offset_message_id};
use crate::types::status::Status;

/// The limits of a batch that is made of single messages.
const MAX_BATCH_BYTES: usize = 512 << 10;
const MAX_BATCH_MESSAGES: usize = 512;
/// A lane lingers for a quarter of its last round trip, and at most this long.
const MAX_LINGER: Duration = Duration::from_millis(25);

/// A topic, and the id of its queue on the broker.
type LaneKey = (String, i32);

pub(super) struct Sender {
    inbox: Mutex<Inbox>,
    signal: Arc<Signal>,
}

#[derive(Default)]
struct Inbox {
    entries: Vec<Entry>,
    answers: Vec<(LaneKey, Result<Answer>)>,
}

/// The messages for one queue.
#[derive(Default)]
struct Lane {
    queued: VecDeque<Entry>,
    /// Those of the request in flight.
    sent: Vec<Entry>,
    /// While the broker takes nothing: since when, and when to try again.
    refused: Option<(Instant, Instant)>,
    sent_at: Option<Instant>,
    lingers_until: Option<Instant>,
    /// With so many queued messages, it stops lingering.
    expected: usize,
}

impl Lane {
    /// The answer to a batch lets the program append as many messages again. If the lane sent the
    /// first one at once, the others would wait for a whole round trip.
    fn linger_after(&mut self, batch: &[Entry]) {
        let bytes: usize = batch.iter().map(|entry| entry.message.size_bytes()).sum();
        let has_room = bytes < MAX_BATCH_BYTES / 2;
        if batch.len() > 1
            && has_room
            && let Some(sent_at) = self.sent_at
        {
            self.expected = (self.queued.len() + batch.len()).min(MAX_BATCH_MESSAGES);
            self.lingers_until = Some(Instant::now() + (sent_at.elapsed() / 4).min(MAX_LINGER));
        }
    }

    /// The time before which it sends nothing.
    fn paused_until(&self) -> Option<Instant> {
        self.refused.map(|(_, again)| again).max(self.lingers_until)
    }
}

/// What only the thread uses.
struct Lanes {
    producer: Arc<Producer>,
    broker: Arc<Peer>,
    sender: Arc<Sender>,
    lanes: HashMap<LaneKey, Lane>,
}

impl std::fmt::Debug for Sender {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Sender")
    }
}

impl Sender {
    pub(super) fn start(producer: Arc<Producer>, broker: &Arc<Peer>) -> Result<Arc<Self>> {
        let sender = Arc::new(Self { inbox: Mutex::default(), signal: Arc::default() });
        let client = Arc::clone(&producer.client);
        let broker = Arc::clone(broker);
        let mut lanes =
            Lanes { producer, broker, sender: Arc::clone(&sender), lanes: HashMap::new() };
        client.spawn("cairn-send", &sender.signal, move |signal| {
            let mut pause = None;
            while signal.wait(pause) != Wake::Stopped {
                pause = lanes.work();
            }
        })?;
        Ok(sender)
    }

    pub(super) fn add(&self, entry: Entry) {
        self.inbox.lock().entries.push(entry);
        self.signal.wakeup();
    }
}

impl Lanes {
    /// Returns the time until a lane tries again.
    fn work(&mut self) -> Option<Duration> {
        let Inbox { entries, answers } = std::mem::take(&mut *self.sender.inbox.lock());
        for entry in entries {
            self.lanes.entry(lane_of(&entry)).or_default().queued.push_back(entry);
        }
        let mut lanes = std::mem::take(&mut self.lanes);
        for (key, answer) in answers {
            if let Some(lane) = lanes.get_mut(&key) {
                self.settle(&key, lane, answer);
            }
        }
        let now = Instant::now();
        lanes.retain(|key, lane| {
            lane.lingers_until.take_if(|end| *end <= now || lane.queued.len() >= lane.expected);
            if lane.sent.is_empty() && lane.paused_until().is_none_or(|end| end <= now) {
                self.send(key, lane);
            }
            !lane.sent.is_empty() || !lane.queued.is_empty() || lane.lingers_until.is_some()
        });
        self.lanes = lanes;
        let paused = self.lanes.values().filter(|lane| lane.sent.is_empty());
        let next = paused.filter_map(Lane::paused_until).min();
        next.map(|next| next.saturating_duration_since(now))
    }

    /// Sends the first message of a lane, and those behind it that can share its request.
    fn send(&self, key: &LaneKey, lane: &mut Lane) {
        let mut bytes = 0;
        while let Some(entry) = lane.queued.pop_front() {
            if entry.is_cancelled.as_ref().is_some_and(|it| it.load(Ordering::Relaxed)) {
                let what = "another message of the call has failed, so this one was not sent";
                self.producer.finish(entry, Err(Error::new(Status::BrokerUnavailable, what)));
                continue;
            }
            bytes += entry.message.size_bytes();
            let fits = bytes <= MAX_BATCH_BYTES && lane.sent.len() < MAX_BATCH_MESSAGES;
            let joins =
                |first: &Entry| fits && first.message.can_join() && entry.message.can_join();
            if !lane.sent.first().is_none_or(joins) {
                lane.queued.push_front(entry);
                break;
            }
            lane.sent.push(entry);
        }
        lane.sent_at = Some(Instant::now());
        let Some((first, others)) = lane.sent.split_first() else { return };
        let group = self.producer.client.options.producer_group_or_default();
        let sender = Arc::clone(&self.sender);
        let own_key = key.clone();
        let answered = move |answer| {
            sender.inbox.lock().answers.push((own_key, answer));
            sender.signal.wakeup();
        };
        match first.message.call(others.iter().map(|entry| &entry.message), group, key.1) {
            Ok(call) => self.broker.send(&call, answered),
            Err(error) => answered(Err(error)),
        }
    }

    fn settle(&self, key: &LaneKey, lane: &mut Lane, answer: Result<Answer>) {
        let sent = std::mem::take(&mut lane.sent);
        let unknown = |error: Error| error.advise("the message may or may not be stored");
        let stored = match Outcome::of(answer) {
            Outcome::Stored(answer, late) => positions(&answer, &sent)
                .map(|appended| (appended, late))
                .map_err(|error| unknown(error.with_status(Status::OutcomeUnknown))),
            Outcome::NotStored(error) if is_unanswered(&error) => {
                sent.into_iter().rev().for_each(|entry| lane.queued.push_front(entry));
                return self.postpone(lane, &error);
            }
            // An operator has deleted the topic, or lowered the number of its queues.
            Outcome::NoQueue(error) => {
                return self.producer.route_again(&self.broker, &error, || {
                    let mut inbox = self.sender.inbox.lock();
                    let newest = inbox.entries.extract_if(.., |entry| lane_of(entry) == *key);
                    sent.into_iter().chain(lane.queued.drain(..)).chain(newest).collect()
                });
            }
            Outcome::NotStored(error) => Err(error),
            Outcome::Unknown(error) => {
                // A search for the messages then waits for the broker's index.
                self.producer.undispatched.raise(&self.broker.name, End::UNKNOWN);
                Err(unknown(error))
            }
        };
        match stored {
            Ok((appended, late)) => {
                lane.refused = None;
                lane.linger_after(&sent);
                if let Some((entry, appended)) = sent.last().zip(appended.last()) {
                    let queue = entry.message.is_direct().then_some(key);
                    self.producer.note_appended(&self.broker, End::of(appended, queue));
                }
                for (entry, appended) in sent.into_iter().zip(appended) {
                    let late = late.clone().map(|late| late.with_appended(appended));
                    self.producer.finish(entry, late.map_or(Ok(appended), Err));
                }
            }
            Err(error) => {
                sent.into_iter().for_each(|entry| self.producer.finish(entry, Err(error.clone())));
            }
        }
    }

    /// The broker has taken nothing. Messages go elsewhere if they can, or wait for some time.
    fn postpone(&self, lane: &mut Lane, cause: &Error) {
        let now = Instant::now();
        let since = lane.refused.map_or(now, |(since, _)| since);
        let staying = lane.queued.drain(..).filter_map(|entry| self.producer.move_elsewhere(entry));
        lane.queued = staying.collect();
        lane.refused = Some((since, now + RETRY_AFTER));
        if now - since >= self.producer.client.timeout || is_of_certificate(cause) {
            let fail = |entry| self.producer.finish(entry, Err(not_stored(cause)));
            lane.queued.drain(..).for_each(fail);
        }
    }
}

fn lane_of(entry: &Entry) -> LaneKey {
    (entry.message.topic.clone(), entry.target.queue.id)
}

/// Where the broker has stored the messages.
fn positions(answer: &Answer, sent: &[Entry]) -> Result<Vec<AppendResult>> {
    let mut offset: u64 = answer.number("queueOffset")?;
    let mut ids = answer.text("msgId").split(',');
    let now_ms = now_ms();
    let position = |entry: &Entry| {
        let id = ids.next().and_then(decode_offset_message_id);
        let (store_host, physical_offset) = id.ok_or_else(|| answer.malformed("msgId"))?;
        let queue_offset = QueueOffset::new(offset);
        let message_count = entry.message.count();
        offset = offset.saturating_add(message_count.into());
        Ok(AppendResult {
            physical_offset,
            size_bytes: 0,
            queue_offset,
            queue_id: entry.target.number,
            message_count,
            store_timestamp_ms: now_ms,
            store_host,
            is_repeated: false,
        })
    };
    sent.iter().map(position).collect()
}
