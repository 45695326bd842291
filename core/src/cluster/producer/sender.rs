//! Sends the messages for one broker, on a thread of its own.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::lane::{Lane, LaneKey, MAX_BATCH_BYTES, MAX_BATCH_MESSAGES, size_bytes};
use super::{CancellationToken, End, Entry, Producer, Report, not_stored};
use crate::cluster::client::{
    Answer, Outcome, Peer, RETRY_AFTER, is_of_certificate, is_unanswered, now_ms,
};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{Signal, Wake};
use crate::sys::sync::Mutex;
use crate::types::offset::{AppendResult, QueueOffset, decode_offset_message_id};
use crate::types::status::Status;

pub(super) struct Sender {
    inbox: Mutex<Inbox>,
    signal: Arc<Signal>,
}

#[derive(Default)]
struct Inbox {
    entries: Vec<Entry>,
    answers: Vec<(Request, Result<Answer>)>,
}

/// A request in flight.
struct Request {
    lane: LaneKey,
    entries: Vec<Entry>,
    sent_at: Instant,
}

/// What only the thread uses.
struct Lanes {
    producer: Arc<Producer>,
    broker: Arc<Peer>,
    sender: Arc<Sender>,
    lanes: HashMap<LaneKey, Lane>,
    /// It falls if the broker refuses a batch for its size.
    max_batch_bytes: usize,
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
        let mut lanes = Lanes {
            producer,
            broker,
            sender: Arc::clone(&sender),
            lanes: HashMap::new(),
            max_batch_bytes: MAX_BATCH_BYTES,
        };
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
            self.lanes.entry(LaneKey::of(&entry)).or_default().queued.push_back(entry);
        }
        let mut lanes = std::mem::take(&mut self.lanes);
        for (request, answer) in answers {
            let lane = lanes.entry(request.lane.clone()).or_default();
            lane.in_flight -= 1;
            self.settle(lane, request, answer);
        }
        let now = Instant::now();
        lanes.retain(|key, lane| {
            lane.end_lingering_if_due(now);
            let is_paused = lane.paused_until().is_some_and(|end| end > now);
            while !is_paused && lane.has_room(key) && !lane.queued.is_empty() {
                self.send(key, lane);
            }
            lane.is_in_use()
        });
        self.lanes = lanes;
        let next =
            self.lanes.values().filter_map(Lane::paused_until).filter(|end| *end > now).min();
        next.map(|next| next.saturating_duration_since(now))
    }

    /// Takes the first message of a lane, and those behind it that can share its request.
    fn take_batch(&self, lane: &mut Lane) -> Vec<Entry> {
        let mut batch = Vec::<Entry>::new();
        let mut bytes = 0;
        while let Some(entry) = lane.queued.pop_front() {
            if entry.token.as_ref().is_some_and(CancellationToken::is_cancelled) {
                self.producer.finish(entry, Report::Cancelled);
                continue;
            }
            bytes += entry.message.size_bytes();
            let fits = bytes <= self.max_batch_bytes && batch.len() < MAX_BATCH_MESSAGES;
            let joins =
                |first: &Entry| fits && first.message.can_join() && entry.message.can_join();
            if !batch.first().is_none_or(joins) {
                lane.queued.push_front(entry);
                break;
            }
            batch.push(entry);
        }
        batch
    }

    fn send(&self, key: &LaneKey, lane: &mut Lane) {
        let entries = self.take_batch(lane);
        let Some((first, others)) = entries.split_first() else { return };
        let group = self.producer.client.options.producer_group_or_default();
        let others = others.iter().map(|entry| &entry.message);
        let call = first.message.call(others, group, &first.target.queue);
        let request = Request { lane: key.clone(), entries, sent_at: Instant::now() };
        let sender = Arc::clone(&self.sender);
        let answered = move |answer| {
            sender.inbox.lock().answers.push((request, answer));
            sender.signal.wakeup();
        };
        lane.in_flight += 1;
        match call {
            Ok(call) => self.broker.send(&call, answered),
            Err(error) => answered(Err(error)),
        }
    }

    fn settle(&mut self, lane: &mut Lane, request: Request, answer: Result<Answer>) {
        match Outcome::of(answer) {
            Outcome::Stored(answer, late) => {
                lane.refused = None;
                lane.linger_after(
                    &request.entries,
                    request.sent_at.elapsed(),
                    self.max_batch_bytes,
                );
                self.report_stored(request, &answer, late.as_ref());
            }
            Outcome::NotStored(error) if is_unanswered(&error) => {
                lane.put_back(request.entries);
                self.postpone(lane, &error);
            }
            // An operator has deleted the topic, or lowered the number of its queues.
            Outcome::NoQueue(error) => self.producer.route_again(&self.broker, &error, || {
                let Request { lane: key, mut entries, .. } = request;
                if key.is_ordered {
                    let mut inbox = self.sender.inbox.lock();
                    entries.extend(lane.queued.drain(..));
                    entries.extend(inbox.entries.extract_if(.., |it| LaneKey::of(it) == key));
                }
                entries
            }),
            Outcome::TooLarge(_) if request.entries.len() > 1 => {
                self.max_batch_bytes = self.max_batch_bytes.min(size_bytes(&request.entries) / 2);
                lane.put_back(request.entries);
            }
            Outcome::NotStored(error) | Outcome::TooLarge(error) => {
                request.entries.into_iter().for_each(|it| self.producer.fail(it, error.clone()));
            }
            Outcome::Unknown(error) => self.report_unknown(request.entries, &error),
        }
    }

    fn report_stored(&self, request: Request, answer: &Answer, late: Option<&Error>) {
        let Request { lane: LaneKey { topic, queue_id, .. }, entries, .. } = request;
        // RocketMQ 5.5 chooses the queue of a message with a priority itself.
        let stored_id = answer.number("queueId").unwrap_or(queue_id);
        let other_number = (stored_id != queue_id).then(|| self.number_of(&topic, stored_id));
        let positions = match positions(answer, &entries, other_number) {
            Ok(positions) => positions,
            Err(error) => {
                return self.report_unknown(entries, &error.with_status(Status::OutcomeUnknown));
            }
        };
        if let Some((entry, appended)) = entries.last().zip(positions.last()) {
            let queue = entry.message.is_direct().then_some((topic, stored_id));
            self.producer.mark_appended(&self.broker, End::of(appended, queue));
        }
        for (entry, appended) in entries.into_iter().zip(positions) {
            let late = late.cloned();
            let report = Report::Stored { appended, late, by: &self.broker, on: answer.connection };
            self.producer.finish(entry, report);
        }
    }

    fn report_unknown(&self, entries: Vec<Entry>, cause: &Error) {
        // A search for the messages then waits for the broker's index.
        self.producer.undispatched.raise(&self.broker.name, End::UNKNOWN);
        for entry in entries {
            let error = cause.clone().advise("the message may or may not be stored");
            let key = entry.message.key.clone();
            self.producer.finish(entry, Report::Unknown { error, broker: &self.broker, key });
        }
    }

    /// The number of a queue of this broker in the route, which may not have the queue yet.
    fn number_of(&self, topic: &str, id: i32) -> i32 {
        let client = &self.producer.client;
        if let Err(error) = client.recheck_route(topic, &self.broker) {
            tracing::debug!(%error, topic, "the known route stays in use");
        }
        client.known_route(topic).and_then(|it| it.number_of(&self.broker, id)).unwrap_or(id)
    }

    /// The broker has taken nothing. Messages go elsewhere if they can, or wait for some time.
    fn postpone(&self, lane: &mut Lane, cause: &Error) {
        let now = Instant::now();
        let since = lane.refused.map_or(now, |(since, _)| since);
        let staying = lane.queued.drain(..).filter_map(|entry| self.producer.move_elsewhere(entry));
        lane.queued = staying.collect();
        lane.refused = Some((since, now + RETRY_AFTER));
        if now - since >= self.producer.client.timeout || is_of_certificate(cause) {
            lane.queued.drain(..).for_each(|entry| self.producer.fail(entry, not_stored(cause)));
        }
    }
}

/// Where the broker has stored the messages. `other_number` is their queue, if it is not the one
/// for which they were sent.
fn positions(
    answer: &Answer,
    sent: &[Entry],
    other_number: Option<i32>,
) -> Result<Vec<AppendResult>> {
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
            queue_id: other_number.unwrap_or(entry.target.number),
            message_count,
            store_timestamp_ms: now_ms,
            store_host,
            is_repeated: false,
        })
    };
    sent.iter().map(position).collect()
}
