//! Reads the queues of a cluster, follows them, and searches its key indexes.

use std::collections::HashMap;
use std::ops::{Range, RangeInclusive};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use cairnlog_log::MessageView;
use cairnlog_log::internals::{check_queue_id, check_topic};
use serde_json::Value;

use super::client::{
    Answer, BrokerLog, Call, Client, Peer, Queue, RETRY_AFTER, Records, code, unless_denied,
};
use super::producer::Producer;
use crate::collections::{OrderedMap, Sort};
use crate::delivery::read::{QueueBatch, ReadRequest, RemoteQueues, TimeBoundary};
use crate::files::codec::properties::PROPERTY_UNIQUE_KEY;
use crate::jobs::Identity;
use crate::protocol::remoting::Request;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{Signal, Wake};
use crate::runtime::watermark::Watermark;
use crate::sys::sync::Mutex;
use crate::types::names::{CHECK_MAX_TIME_TOPIC, is_store_topic};
use crate::types::offset::{QueueOffset, decode_offset_message_id};
use crate::types::status::{ReadOutcome, Status};

/// The most messages that a broker returns for a key.
const MAX_FOUND: usize = 64;
/// The key index of a broker knows times only so exactly.
const INDEX_PRECISION_MS: i64 = 1000;
/// The topic whose offsets hold the state of recurring jobs. Their groups begin with it, too.
pub(super) const SERIES_TOPIC: &str = "cairnlog_series";
/// Every broker has these topics for itself.
const BROKER_TOPICS: [&str; 6] = [
    "TBW102",
    "BenchmarkTest",
    "SELF_TEST_TOPIC",
    "OFFSET_MOVED_EVENT",
    CHECK_MAX_TIME_TOPIC,
    SERIES_TOPIC,
];
/// How long a broker waits for a queue's next message, and how long an unused queue is followed.
const FOLLOW_FOR: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Queues {
    client: Arc<Client>,
    pub(super) producer: Arc<Producer>,
    own: Weak<Self>,
    followed: Mutex<HashMap<(String, i32), WatchedQueue>>,
    follower: Arc<Signal>,
}

#[derive(Debug)]
struct WatchedQueue {
    /// The queue offset after its last message.
    end: Arc<Watermark>,
    used_at: Instant,
    asked: Arc<Asked>,
}

/// The result of a search on one broker.
pub(super) struct Found {
    /// At most [`MAX_FOUND`], in the order of the log.
    pub(super) messages: Vec<MessageView>,
    /// If there may be more: when the oldest message in the broker's answer was stored.
    pub(super) cut_at_ms: Option<i64>,
    /// When the broker stored the last message in its index, by its own clock.
    pub(super) indexed_ms: Option<i64>,
}

/// The request that waits for a followed queue.
#[derive(Debug, Default)]
struct Asked {
    is_in_flight: AtomicBool,
    /// The end of the queue in the last answer.
    end: AtomicU64,
}

impl Queues {
    pub(super) fn new(producer: &Arc<Producer>) -> Arc<Self> {
        Arc::new_cyclic(|own| Self {
            client: Arc::clone(&producer.client),
            producer: Arc::clone(producer),
            own: Weak::clone(own),
            followed: Mutex::default(),
            follower: Arc::default(),
        })
    }

    /// Ends the waits for messages. The client is closed already.
    pub(super) fn close(&self) {
        self.followed.lock().values().for_each(|queue| queue.end.close());
    }

    /// `None` if there is no such queue.
    pub(super) fn find(&self, topic: &str, number: i32) -> Result<Option<Queue>> {
        if check_topic(topic).is_err() || number < 0 {
            return self.client.check().map(|()| None);
        }
        Ok(self.client.certain_route(topic)?.and_then(|route| route.queue(number).cloned()))
    }

    /// Waits until this client's messages are in the queues and the index of a broker. Returns
    /// false if that was known before.
    pub(super) fn wait_dispatched(&self, broker: &Peer) -> Result<bool> {
        if self.producer.undispatched.get(&broker.name).is_none() {
            return Ok(false);
        }
        match self.wait_for_broker(broker, None) {
            // A user may lack the right to see this.
            Err(error) if error.status() == Status::PermissionDenied => Ok(true),
            waited => waited.map(|_| true),
        }
    }

    /// Like [`Queues::wait_dispatched`], but returns whether the broker was in time.
    pub(super) fn wait_for_broker(&self, broker: &Peer, deadline: Option<Instant>) -> Result<bool> {
        let ends = &self.producer.undispatched;
        let Some(end) = ends.get(&broker.name) else { return Ok(true) };
        let begin = Instant::now();
        let mut wanted = None;
        // A broker that has lost the message never gets there.
        while begin.elapsed() < self.client.timeout {
            // A broker dispatches in the order of its log.
            let is_done = match &end.in_queue {
                Some((topic, id, after)) => {
                    self.ask(Request::MaxOffset, broker, topic, *id)? >= *after
                }
                None => {
                    let log = BrokerLog::of(&self.client, broker)?;
                    log.dispatched >= *wanted.get_or_insert(log.end)
                }
            };
            if is_done {
                break;
            }
            if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                return Ok(false);
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        ends.forget(&broker.name, &end);
        Ok(true)
    }

    /// Asks for the first or the last offset of a queue.
    pub(super) fn offset(&self, request: Request, topic: &str, queue: &Queue) -> Result<u64> {
        self.ask(request, &queue.broker, topic, queue.id)
    }

    fn ask(&self, request: Request, broker: &Peer, topic: &str, id: i32) -> Result<u64> {
        let answer = self.client.call(broker, &Call::new(request).on(topic, id))?;
        Ok(answer.accepted()?.number::<i64>("offset")?.max(0).cast_unsigned())
    }

    pub(super) fn range(&self, topic: &str, queue: &Queue) -> Result<Range<u64>> {
        self.wait_dispatched(&queue.broker)?;
        let start = self.offset(Request::MinOffset, topic, queue)?;
        Ok(start..self.offset(Request::MaxOffset, topic, queue)?)
    }

    pub(super) fn at_time(
        &self,
        topic: &str,
        queue: &Queue,
        ms: i64,
        bound: TimeBoundary,
    ) -> Result<u64> {
        self.wait_dispatched(&queue.broker)?;
        let bound = if bound == TimeBoundary::Lower { "LOWER" } else { "UPPER" };
        let call = Call::new(Request::OffsetAtTime).on(topic, queue.id);
        let call = call.with("timestamp", ms).with("boundaryType", bound);
        let answer = self.client.call(&queue.broker, &call)?.accepted()?;
        Ok(answer.number::<i64>("offset")?.max(0).cast_unsigned())
    }

    /// The messages with a key on one broker, stored in a range of times.
    pub(super) fn search(
        &self,
        broker: &Peer,
        topic: &str,
        key: &str,
        begin_ms: i64,
        end_ms: i64,
    ) -> Result<Found> {
        self.wait_dispatched(broker)?;
        let times = begin_ms..=end_ms;
        let answer = self.client.call(broker, &search(topic, key, &times))?;
        self.found(broker, answer, topic, key, &times)
    }

    /// The newest messages with each of many keys on one broker.
    pub(super) fn search_each(
        &self,
        broker: &Peer,
        topic: &str,
        keys: &[&str],
    ) -> Result<Vec<Found>> {
        self.wait_dispatched(broker)?;
        let times = 0..=i64::MAX;
        let calls: Vec<_> = keys.iter().map(|key| search(topic, key, &times)).collect();
        let answers = self.client.call_each(broker, &calls)?.into_iter().zip(keys);
        answers.map(|(answer, key)| self.found(broker, answer, topic, key, &times)).collect()
    }

    fn found(
        &self,
        broker: &Peer,
        answer: Answer,
        topic: &str,
        key: &str,
        times: &RangeInclusive<i64>,
    ) -> Result<Found> {
        let answer = answer.unless(code::NOT_FOUND)?;
        let indexed_ms = answer.as_ref().and_then(|it| it.number("indexLastUpdateTimestamp").ok());
        let body = answer.map(|mut answer| answer.take_body()).unwrap_or_default();
        let mut found = self.messages(broker, body)?;
        let oldest_ms = found.iter().map(MessageView::store_timestamp_ms).min();
        let cut_at_ms = if found.len() >= MAX_FOUND { oldest_ms } else { None };
        // The index has only hashes.
        found.retain(|message| {
            message.topic() == topic
                && times.contains(&message.store_timestamp_ms())
                && has_key(message, key)
        });
        found.order_by(MessageView::physical_offset);
        found.dedup_by_key(|message| message.physical_offset());
        Ok(Found { messages: found, cut_at_ms, indexed_ms: indexed_ms.filter(|ms| *ms > 0) })
    }

    /// Passes all messages with a key on one broker to `take`, page by page from the newest one on,
    /// until that returns false. Pages overlap. If one second has more messages than a page, the
    /// index cannot give the rest, so `read` must find them in the queues.
    pub(super) fn search_pages(
        &self,
        broker: &Peer,
        (topic, key): (&str, &str),
        times: RangeInclusive<i64>,
        read: &dyn Fn(RangeInclusive<i64>) -> Result<Vec<MessageView>>,
        take: &mut dyn FnMut(Found) -> bool,
    ) -> Result<()> {
        let begin_ms = *times.start();
        let mut next_end_ms = Some(*times.end());
        while let Some(end_ms) = next_end_ms.filter(|end_ms| *end_ms >= begin_ms) {
            let found = self.search(broker, topic, key, begin_ms, end_ms)?;
            let Found { cut_at_ms, indexed_ms, .. } = found;
            if !take(found) {
                break;
            }
            next_end_ms = cut_at_ms;
            if cut_at_ms.is_some_and(|cut_at_ms| cut_at_ms >= end_ms) {
                let from_ms = end_ms.saturating_sub(INDEX_PRECISION_MS).max(begin_ms);
                if !take(Found { messages: read(from_ms..=end_ms)?, cut_at_ms: None, indexed_ms }) {
                    break;
                }
                next_end_ms = from_ms.checked_sub(1);
            }
        }
        Ok(())
    }

    /// The messages with a key in the queues of one broker, stored in a range of times.
    fn read_with_key(
        &self,
        broker: &Peer,
        (topic, key): (&str, &str),
        times: RangeInclusive<i64>,
    ) -> Result<Vec<MessageView>> {
        let route = self.client.certain_route(topic)?;
        let mut found = Vec::new();
        for queue in
            route.iter().flat_map(|route| &route.queues).filter(|it| it.broker.name == broker.name)
        {
            found.extend(self.stored_within(topic, queue, times.clone(), &|it| has_key(it, key))?);
        }
        Ok(found)
    }

    /// Reads the wanted messages of a queue that were stored in a range of times.
    pub(super) fn stored_within(
        &self,
        topic: &str,
        queue: &Queue,
        times: RangeInclusive<i64>,
        is_wanted: &dyn Fn(&MessageView) -> bool,
    ) -> Result<Vec<MessageView>> {
        let mut next =
            self.at_time(topic, queue, *times.start(), TimeBoundary::Lower)?.cast_signed();
        let mut found = Vec::new();
        loop {
            let call = pull(topic, queue.id, next, usize::MAX, Duration::ZERO);
            let mut answer = pulled(self.client.call(&queue.broker, &call)?)?;
            for message in self.messages(&queue.broker, answer.take_body())? {
                if message.store_timestamp_ms() > *times.end() {
                    return Ok(found);
                }
                found.extend(Some(message).filter(is_wanted));
            }
            let after = answer.number("nextBeginOffset")?;
            if after <= next {
                return Ok(found);
            }
            next = after;
        }
    }

    /// The records at physical offsets that concern the jobs of a topic. Leaves out each offset at
    /// which the broker has none.
    pub(super) fn view(
        &self,
        broker: &Peer,
        topic: &str,
        offsets: &[u64],
    ) -> Result<Vec<MessageView>> {
        let call = |offset| Call::new(Request::View).with("topic", topic).with("offset", offset);
        let calls: Vec<_> = offsets.iter().map(call).collect();
        let mut found = Vec::new();
        for answer in self.client.call_each(broker, &calls)? {
            if let Some(mut answer) = answer.unless(code::SYSTEM_ERROR)? {
                found.extend(self.messages(broker, answer.take_body()).unwrap_or_default());
            }
        }
        Ok(found)
    }

    /// The message with an `offsetMsgId`, in any topic, and its broker.
    pub(super) fn with_offset_id(
        &self,
        topic: &str,
        id: &str,
    ) -> Result<Option<(Arc<Peer>, MessageView)>> {
        let Some((_, offset)) = decode_offset_message_id(id) else { return Ok(None) };
        // The host in an id from before a handover or a failover is not that of a master.
        for broker in self.brokers_of(topic)? {
            let mut found = unless_denied(self.view(&broker, topic, &[offset.get()]))?;
            if let Some(message) = found.pop().filter(|it| it.offset_message_id() == id) {
                return Ok(Some((broker, message)));
            }
        }
        Ok(None)
    }

    pub(super) fn brokers_of(&self, topic: &str) -> Result<Vec<Arc<Peer>>> {
        check_topic(topic)?;
        let route = self.client.certain_route(topic)?;
        Ok(route.iter().flat_map(|route| route.brokers()).cloned().collect())
    }

    /// The messages of an answer, each with the number that its queue has in the route.
    fn messages(&self, broker: &Peer, body: Vec<u8>) -> Result<Vec<MessageView>> {
        let mut records = Records::parse(body)?;
        for index in 0..records.len() {
            let number = records.get(index).and_then(|record| {
                self.client.known_route(&record.topic())?.number_of(broker, record.queue_id())
            });
            number.into_iter().for_each(|number| records.set_queue_id(index, number));
        }
        Ok(records.into_messages())
    }

    /// Keeps a request waiting at the broker of each queue that the program follows.
    fn follow(&self) {
        let mut followed = self.followed.lock();
        followed.retain(|_, queue| {
            Arc::strong_count(&queue.end) > 1 || queue.used_at.elapsed() < FOLLOW_FOR
        });
        let idle = followed.iter().filter(|it| !it.1.asked.is_in_flight.load(Ordering::Acquire));
        let unasked: Vec<_> =
            idle.map(|(key, it)| (key.clone(), it.end.clone(), it.asked.clone())).collect();
        drop(followed);
        for ((topic, number), end, asked) in unasked {
            // This wakes tasks, which may read at once. So the connection's thread must not do it.
            let offset = asked.end.load(Ordering::Relaxed).max(end.get());
            end.advance(offset);
            let queue = self.client.known_route(&topic).and_then(|it| it.queue(number).cloned());
            let Some(queue) = queue.filter(|queue| !queue.broker.is_down()) else { continue };
            asked.is_in_flight.store(true, Ordering::Release);
            let follower = Arc::clone(&self.follower);
            let call = pull(&topic, queue.id, offset.cast_signed(), 1, FOLLOW_FOR);
            queue.broker.send(&call, move |answer| {
                let now = answer.and_then(|answer| answer.number("maxOffset")).unwrap_or(0);
                asked.end.store(now, Ordering::Relaxed);
                asked.is_in_flight.store(false, Ordering::Release);
                // After an error, the thread pauses.
                if now > offset {
                    follower.wakeup();
                }
            });
        }
    }
}

/// Whether the key index has a message under this key.
pub(super) fn has_key(message: &MessageView, key: &str) -> bool {
    message.property(PROPERTY_UNIQUE_KEY).is_some_and(|it| it == key)
        || message.keys().iter().any(|own| own == key)
}

fn search(topic: &str, key: &str, times: &RangeInclusive<i64>) -> Call {
    Call::new(Request::Search)
        .with("topic", topic)
        .with("key", key)
        .with("maxNum", MAX_FOUND)
        .with("beginTimestamp", times.start().saturating_sub(INDEX_PRECISION_MS).max(0))
        .with("endTimestamp", times.end())
}

fn pull(topic: &str, queue_id: i32, offset: i64, count: usize, wait: Duration) -> Call {
    /// The bits for a request that waits, and for one that has its subscription.
    const SUSPEND: i32 = 2;
    const SUBSCRIPTION: i32 = 4;
    Call::new(Request::Pull)
        .on(topic, queue_id)
        .with("consumerGroup", "TOOLS_CONSUMER")
        .with("queueOffset", offset)
        .with("maxMsgNums", count.clamp(1, 1024))
        .with("sysFlag", if wait.is_zero() { SUBSCRIPTION } else { SUBSCRIPTION | SUSPEND })
        .with("commitOffset", 0)
        .with("suspendTimeoutMillis", wait.as_millis())
        .with("subscription", "*")
        .with("subVersion", 0)
        // A broker looks at its waiting requests only every five seconds.
        .waiting(if wait.is_zero() { wait } else { wait + Duration::from_secs(5) })
}

/// Fails unless the answer to a pull says what the queue has.
fn pulled(answer: Answer) -> Result<Answer> {
    match answer.code() {
        code::SUCCESS | code::PULL_NOT_FOUND..=code::PULL_OFFSET_MOVED => Ok(answer),
        _ => Err(answer.refusal()),
    }
}

impl RemoteQueues for Queues {
    fn check(&self) -> Result<()> {
        self.client.check()
    }

    fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    fn is_listed(&self, topic: &str) -> Result<bool> {
        self.client.check()?;
        Ok(check_topic(topic).is_ok() && self.client.route(topic)?.is_some())
    }

    fn read(&self, request: &ReadRequest<'_>) -> Result<QueueBatch> {
        let ReadRequest { topic, offset, max_messages, .. } = *request;
        let Some(queue) = self.find(topic, request.queue_id)? else {
            return Ok(QueueBatch::new(ReadOutcome::NoMatchedLogicQueue, Vec::new(), 0, 0..0));
        };
        let call = pull(topic, queue.id, offset, max_messages, Duration::ZERO);
        let mut answer = pulled(self.client.call(&queue.broker, &call)?)?;
        if answer.number::<i64>("nextBeginOffset")? >= answer.number("maxOffset")?
            && self.wait_dispatched(&queue.broker)?
        {
            answer = pulled(self.client.call(&queue.broker, &call)?)?;
        }
        let range = answer.number("minOffset")?..answer.number("maxOffset")?;
        let mut next = answer.number("nextBeginOffset")?;
        let mut bytes = 0;
        let found = self.messages(&queue.broker, answer.take_body())?;
        let was_found = !found.is_empty();
        let mut messages = Vec::new();
        for message in found.into_iter().filter(|message| request.filter.matches(message)) {
            bytes += message.size_bytes() as usize;
            if !messages.is_empty() && bytes > request.max_bytes {
                next = message.queue_offset().to_i64();
                break;
            }
            messages.push(message);
        }
        let named = ReadOutcome::ALL.iter().find(|outcome| outcome.name() == answer.remark());
        let outcome = match (was_found, messages.is_empty()) {
            (true, true) => ReadOutcome::NoMatchedMessage,
            (true, false) => ReadOutcome::Found,
            (false, _) => *named.ok_or_else(|| answer.malformed("its remark"))?,
        };
        Ok(QueueBatch::new(outcome, messages, next, range))
    }

    fn queue_range(&self, topic: &str, queue_id: i32) -> Result<Option<Range<QueueOffset>>> {
        let range = self.find(topic, queue_id)?.map(|it| self.range(topic, &it)).transpose()?;
        let used = range.filter(|range| range.end > 0);
        Ok(used.map(|range| QueueOffset::new(range.start)..QueueOffset::new(range.end)))
    }

    fn offset_at_time(
        &self,
        topic: &str,
        queue_id: i32,
        time_ms: i64,
        boundary: TimeBoundary,
    ) -> Result<Option<QueueOffset>> {
        let queue = self.queue_range(topic, queue_id)?.and(self.find(topic, queue_id)?);
        let found = queue.map(|queue| self.at_time(topic, &queue, time_ms, boundary));
        Ok(found.transpose()?.map(QueueOffset::new))
    }

    fn topics(&self) -> Result<Vec<String>> {
        self.client.await_brokers()?;
        let all = |request| self.client.listings(&Call::new(request), code::NOT_FOUND);
        let listed = all(Request::TopicNames)?;
        let brokers = all(Request::Brokers)?;
        let tables = || brokers.iter().filter_map(Value::as_object).flat_map(|it| it.values());
        let is_of_broker = |topic: &str| {
            let name = topic.trim_suffix("_REPLY_TOPIC");
            tables().any(|table| table.get(name).is_some())
                || BROKER_TOPICS.contains(&topic)
                || is_store_topic(topic)
                || topic.starts_with("RMQ_SYS_")
        };
        let names = listed.iter().filter_map(|it| it["topicList"].as_array()).flatten();
        let names = names.filter_map(Value::as_str).filter(|topic| !is_of_broker(topic));
        let mut topics: Vec<_> = names.map(str::to_owned).collect();
        topics.extend(self.client.known_topics().into_iter().filter(|it| !is_of_broker(it)));
        topics.order();
        topics.dedup();
        Ok(topics)
    }

    fn queues_of(&self, topic: &str) -> Result<Vec<i32>> {
        let used = |number| self.queue_range(topic, number).map(|it| it.map(|_| number));
        self.all_queues_of(topic)?.into_iter().filter_map(|it| used(it).transpose()).collect()
    }

    fn all_queues_of(&self, topic: &str) -> Result<Vec<i32>> {
        let route = check_topic(topic).ok().map(|()| self.client.certain_route(topic));
        let route = route.transpose()?.flatten();
        Ok(route.iter().flat_map(|route| route.numbered()).map(|(number, _)| number).collect())
    }

    fn end_of(&self, topic: &str, queue_id: i32) -> Result<Arc<Watermark>> {
        self.client.check()?;
        check_topic(topic)?;
        check_queue_id(queue_id)?;
        let key = (topic.to_owned(), queue_id);
        if let Some(queue) = self.followed.lock().get_mut(&key) {
            queue.used_at = Instant::now();
            return Ok(Arc::clone(&queue.end));
        }
        let range = if self.is_listed(topic)? { self.queue_range(topic, queue_id)? } else { None };
        let known = range.map_or(0, |range| range.end.get());
        self.client.await_route(topic);
        let own = self.own.upgrade().ok_or_else(|| Error::new(Status::StoreClosed, "closed"))?;
        self.client.spawn("cairn-follow", &self.follower, move |signal| {
            while signal.wait(Some(4 * RETRY_AFTER)) != Wake::Stopped {
                own.follow();
            }
        })?;
        let mut followed = self.followed.lock();
        // A queue that is added after the close would never end its waits.
        self.client.check()?;
        let end = Default::default();
        let asked = Default::default();
        let new = WatchedQueue { end, used_at: Instant::now(), asked };
        let end = Arc::clone(&followed.entry(key).or_insert(new).end);
        drop(followed);
        end.advance(known.max(end.get()));
        self.follower.wakeup();
        Ok(end)
    }

    fn routes_changed(&self, topic: &str) -> Arc<Watermark> {
        self.client.await_route(topic);
        Arc::clone(&self.client.routes_changed)
    }

    fn query_key(
        &self,
        topic: &str,
        key: &str,
        times: (i64, i64),
        max_messages: usize,
    ) -> Result<Vec<MessageView>> {
        let (begin_ms, end_ms) = times;
        let mut found = OrderedMap::new();
        for (index, broker) in self.brokers_of(topic)?.iter().enumerate() {
            let sort_key =
                |it: &MessageView| (it.store_timestamp_ms(), index, it.physical_offset());
            let of_others = found.len();
            let read = |times| self.read_with_key(broker, (topic, key), times);
            self.search_pages(broker, (topic, key), begin_ms..=end_ms, &read, &mut |page| {
                found.extend(page.messages.into_iter().map(|it| (sort_key(&it), it)));
                found.len() - of_others < max_messages
            })?;
        }
        let older = found.len().saturating_sub(max_messages);
        Ok(found.into_values().skip(older).collect())
    }

    fn find_by_message_id(&self, topic: &str, id: &str) -> Result<Option<MessageView>> {
        match self.with_offset_id(topic, id)? {
            Some((_, message)) => {
                Ok(Identity::is_for_topic(&message.record(), topic).then_some(message))
            }
            None => Ok(self.query_key(topic, id, (0, i64::MAX), 1)?.pop()),
        }
    }
}
