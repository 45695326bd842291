//! A member of a group in the process that writes to the store.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use super::consumer::Member;
use super::delivery::{Delivery, Extendable, Receipt, Receiver, Way};
use super::groups::{Group, Groups};
use super::options::{ConsumeMode, ConsumeOrder, ConsumerOptions, StartFrom, Tries};
use super::position::{MemberId, Position, Read};
use super::retry::{Retry, first_topic};
use super::state::{GroupState, Joining, Next, QueueKey, Turn};
use super::wake::{ConsumerWait, Polled};
use crate::delivery::dispatch::Dispatcher;
use crate::delivery::filter::Filter;
use crate::delivery::read::{QueueBatch, ReadRequest, Reading, WaitFuture};
use crate::files::codec::RecordView;
use crate::files::codec::properties::PROPERTY_EXPIRES;
use crate::files::state::consumer_offsets::check_group;
use crate::log::commit_log::{MessageView, read_at};
use crate::log::writer::Writer;
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Measured;
use crate::runtime::service::{ServiceThread, Signal, Wake};
use crate::runtime::watermark::Watermark;
use crate::types::names::RETRY_TOPIC_PREFIX;
use crate::types::offset::QueueOffset;
use crate::types::status::{ReadOutcome, Status};

/// The pause after a queue could not be read, or a message could not be appended to the retry
/// topic.
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(1);

/// A queue, and the queue offset of the next message that a consumer gets from it.
pub(crate) type NextOffset = ((String, i32), QueueOffset);

/// A member of a group. Its methods are those of [`Consumer`](super::Consumer).
#[derive(Debug)]
pub(crate) struct LocalConsumer {
    pub(super) member: Arc<Membership>,
    pub(super) options: ConsumerOptions,
    /// Sends back messages that the listener has had in hand for too long. `None` without a
    /// listener or without a time limit.
    timeouts: Option<ServiceThread>,
    /// The version of the store's queues that the group knows.
    known: AtomicU64,
    closed: AtomicBool,
    left: AtomicBool,
}

/// Reads messages for one member of a group, and sends them back.
#[derive(Debug)]
pub(super) struct Membership {
    writer: Arc<Writer>,
    pub(super) reading: Reading,
    pub(super) dispatcher: Arc<Dispatcher>,
    groups: Arc<Groups>,
    pub(super) group: Arc<Group>,
    pub(super) id: MemberId,
    receiver: Arc<Receiver>,
    /// Wakes the thread [`LocalConsumer::timeouts`].
    timeouts: Arc<Signal>,
    tries: Tries,
}

impl LocalConsumer {
    /// Joins a group, for a consumer in the process with this id.
    pub(crate) fn join(
        writer: Arc<Writer>,
        reading: Reading,
        dispatcher: Arc<Dispatcher>,
        groups: &Arc<Groups>,
        group: &str,
        mut options: ConsumerOptions,
        (process, is_listener): (u32, bool),
    ) -> Result<Self> {
        check_group(group)?;
        options.check()?;
        if let StartFrom::Timestamp(time_ms) = options.start_from {
            reading.clock.check_not_seconds(time_ms, "the time from which a group starts")?;
        }
        let is_clustering = options.mode == ConsumeMode::Clustering;
        if is_clustering {
            let mut retries = groups.pop_retry_topics(group, options.subscriptions.keys());
            retries.push(format!("{RETRY_TOPIC_PREFIX}{group}"));
            options.subscriptions.extend(retries.into_iter().map(|topic| (topic, Filter::all())));
        }
        // An orderly listener has no time limit, because handing a message out again would break
        // the order. With broadcasting there is no other member that could get the message.
        let has_timeout = options.consume_timeout_ms > 0
            && (!is_listener || is_clustering && options.order == ConsumeOrder::Concurrent);
        let timeout = Duration::from_millis(options.consume_timeout_ms);
        let joining = Joining {
            topics: options.subscriptions.clone(),
            order: options.order,
            max_in_hand: options.max_in_hand,
            max_in_flight: options.max_in_flight,
            max_per_second: options.max_per_second,
            consume_timeout: has_timeout.then_some(timeout),
            is_listener,
            process,
        };
        let (group, id) = groups.join(group, &options, joining, (&writer, &reading))?;
        let member = Arc::new_cyclic(|member: &Weak<Membership>| Membership {
            writer,
            reading,
            dispatcher,
            groups: Arc::clone(groups),
            receiver: Receiver::new(Arc::clone(&group.name), member.clone()),
            group,
            id,
            timeouts: Arc::default(),
            tries: options.tries(),
        });
        let mut consumer = Self {
            member,
            options,
            timeouts: None,
            known: AtomicU64::new(u64::MAX),
            closed: AtomicBool::new(false),
            left: AtomicBool::new(false),
        };
        if is_listener && has_timeout {
            consumer.timeouts = Some(consumer.start_timeouts(timeout)?);
        }
        consumer.find_queues();
        consumer.member.wake_others();
        Ok(consumer)
    }

    /// Takes messages in hand that the consumer got from an earlier writer of the store. Returns
    /// them as this writer knows them, without those that it cannot have.
    pub(crate) fn claim(&self, held: Vec<Receipt>) -> Vec<Receipt> {
        let (member, now) = (&self.member, self.member.now());
        let mut state = member.group.state.lock();
        let claim = |mut one: Receipt| {
            let key = (one.topic.clone(), one.queue_id);
            let message = read_at(&member.reading.log, one.physical_offset).ok()?;
            let count = u64::from(message.record().message_count_in(&one.topic));
            let offsets = one.offset..one.offset + count;
            let (place, epoch) = state.claim(member.id, &key, &offsets, one.tries, now)?;
            (one.queue_index, one.epoch) = (place as u64, epoch);
            Some(one)
        };
        let claimed = held.into_iter().filter_map(claim).collect();
        member.unlock(state);
        claimed
    }

    /// With [`ConsumeMode::Broadcasting`], skips what the consumer got from an earlier writer of
    /// the store. Call this after [`LocalConsumer::claim`]. Returns where the consumer now is in
    /// each queue.
    pub(crate) fn skip_to(&self, offsets: Vec<NextOffset>) -> Vec<NextOffset> {
        if self.options.mode != ConsumeMode::Broadcasting {
            return Vec::new();
        }
        let mut state = self.member.group.state.lock();
        for (queue, next) in offsets {
            if let Some(place) = state.place(&queue) {
                state.change(place, |position| position.store(next.get()));
            }
        }
        let moved = state.take_moved().into_iter();
        moved.map(|one| ((*one.key).clone(), QueueOffset::new(one.next))).collect()
    }

    fn finish(&self, place: usize, offset: u64, epoch: u32) -> bool {
        if self.member.writer.check_readable().is_err() {
            return false;
        }
        let id = self.member.id;
        let mut state = self.member.group.state.lock();
        let (is_done, frees) =
            state.finish(id, place, |position| position.finish(id, offset, epoch));
        self.member.unlock(state);
        if frees {
            self.member.wake_others();
        }
        is_done
    }

    /// The consumer, for [`Delivery::new`].
    pub(crate) fn receiver(&self) -> &Arc<Receiver> {
        &self.member.receiver
    }

    /// Like [`Delivery::extend`], without the message.
    pub(crate) fn extend_at(&self, message: &Receipt, time: Duration) -> bool {
        self.member.extend(message, time)
    }

    /// Like [`Member::acknowledge`], without the message.
    pub(crate) fn acknowledge_at(&self, message: &Receipt) -> bool {
        let place = usize::try_from(message.queue_index).unwrap_or(usize::MAX);
        self.finish(place, message.offset, message.epoch)
    }

    fn start_timeouts(&self, timeout: Duration) -> Result<ServiceThread> {
        let member = Arc::clone(&self.member);
        let body = move |signal: &Signal| {
            let mut pause = timeout;
            while signal.wait(Some(pause)) != Wake::Stopped {
                pause = match member.send_back_overdue() {
                    Ok(next) => next.unwrap_or(timeout),
                    Err(error) if error.status() == Status::StoreClosed => return,
                    Err(error) => {
                        let group = &*member.group.name;
                        tracing::error!(%error, group, "a message cannot go to the retry topic");
                        PAUSE_AFTER_ERROR
                    }
                };
            }
        };
        let on_panic = |message: String| tracing::error!(message, "a consumer's timer panicked");
        let signal = Arc::clone(&self.member.timeouts);
        ServiceThread::start("cairn-timeouts", signal, body, on_panic)
    }

    /// Messages of the first queue that has any. `now` is the store's time, `deadline` real time.
    pub(super) fn take(
        &self,
        max_messages: usize,
        now: Instant,
        deadline: Option<Instant>,
    ) -> Result<Vec<Delivery>> {
        let (group, id) = (&self.member.group, self.member.id);
        let mut failure = None;
        loop {
            let mut is_busy = false;
            let round = group.state.lock().round(id, now);
            for step in round {
                let next = group.state.lock().next_turn(id, step, self.member.now());
                match next {
                    Next::Turn(turn) => match self.member.read(turn, max_messages) {
                        Ok(found) if found.is_empty() => {}
                        Ok(found) => return Ok(found),
                        Err(error) => failure = Some(error),
                    },
                    Next::Busy => is_busy = true,
                    Next::Nothing => {}
                }
            }
            let mut state = group.state.lock();
            if !is_busy || deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                return failure.map_or_else(|| Ok(Vec::new()), Err);
            }
            // Another thread is reading a queue, and may leave messages there for this one.
            if state.is_busy(id) {
                group.read_ended.wait_for(&mut state, PAUSE_AFTER_ERROR);
            }
        }
    }

    /// Sends back messages of one queue. Returns whether the first was in hand.
    fn retry(&self, deliveries: &[Delivery]) -> Result<bool> {
        if self.options.mode == ConsumeMode::Broadcasting {
            let dropped: Vec<_> = deliveries.iter().map(|one| self.acknowledge(one)).collect();
            return Ok(dropped.first() == Some(&true));
        }
        if self.options.order == ConsumeOrder::Orderly {
            return self.retry_in_order(deliveries);
        }
        let sent: Vec<_> = deliveries.iter().map(|one| self.member.send_back(one)).collect();
        self.member.wake_others();
        sent.into_iter().collect::<Result<Vec<_>>>().map(|sent| sent.first() == Some(&true))
    }

    fn retry_in_order(&self, deliveries: &[Delivery]) -> Result<bool> {
        let (group, id) = (&self.member.group, self.member.id);
        // The listener may have acknowledged some of these messages itself.
        let is_held = |one: &&Delivery| {
            let mut state = group.state.lock();
            state.change(one.queue_index, |at| at.holds(id, one.offset, one.epoch)) == Some(true)
        };
        let held: Vec<_> = deliveries.iter().filter(is_held).collect();
        let Some(first) = held.first() else { return Ok(false) };
        let (tries, mut failed, mut pause) = (&self.member.tries, Vec::new(), None);
        for delivery in &held {
            let before = delivery.reconsume_times();
            if before >= tries.most {
                self.member.give_up(delivery)?;
            } else {
                delivery.forget_error();
                failed.push(delivery.offset);
                pause = pause.or(tries.delay(before));
            }
        }
        // The messages after the first failed one must wait, too.
        let pause = pause.unwrap_or(Duration::from_millis(self.options.suspend_queue_ms));
        let until = self.member.now() + pause;
        let mut state = group.state.lock();
        state.change(first.queue_index, |position| position.fail(id, first.offset, &failed));
        if !failed.is_empty() {
            state.pause(first.queue_index, until);
        }
        self.member.unlock(state);
        self.member.wake_others();
        Ok(true)
    }

    /// Adds queues to the group that it does not know yet.
    pub(super) fn find_queues(&self) {
        let version = self.member.reading.queues.version();
        if self.known.load(Ordering::Acquire) != version {
            self.member.groups.find_queues(&self.member.group);
            self.known.store(version, Ordering::Release);
        }
    }

    /// A wait for new messages in the consumer's queues, new queues and changes of the group.
    fn wait_for_change(&self) -> ConsumerWait {
        let (group, queues) = (&self.member.group, &self.member.reading.queues);
        let next = |mark: Arc<Watermark>| {
            let end = mark.get() + 1;
            WaitFuture::new(mark, end)
        };
        let topics = self.options.subscriptions.keys();
        let mut waits: Vec<_> = topics.map(|topic| next(queues.count_of(topic))).collect();
        self.find_queues();
        let state = group.state.lock();
        waits.push(WaitFuture::new(Arc::clone(&group.changed), state.generation() + 1));
        let assigned = state.assigned(self.member.id);
        let due = state.next_change(self.member.id, self.member.now());
        drop(state);
        let ends = assigned.iter().filter_map(|(topic, queue_id)| queues.end_of(topic, *queue_id));
        waits.extend(ends.map(|end| next(end).watching(&self.member.dispatcher)));
        ConsumerWait::new(waits, due.map(|due| self.member.reading.clock.real_time(due)))
    }
}

impl Member for LocalConsumer {
    fn group(&self) -> &str {
        &self.member.group.name
    }

    fn assigned(&self) -> Vec<(String, i32)> {
        self.member.group.state.lock().assigned(self.member.id)
    }

    fn poll(&self, max_messages: usize, timeout: Duration) -> Result<Vec<Delivery>> {
        let clock = &*self.member.reading.clock;
        // Each wait must notice what happens after this time.
        let mut looked = clock.now();
        let deadline = clock.real_time(looked).checked_add(timeout);
        let (group, id) = (&self.member.group, self.member.id);
        let dispatcher = &self.member.dispatcher;
        let mut was_blocked = false;
        loop {
            self.member.writer.check_readable()?;
            if self.member.groups.is_ending() && !self.is_closed() {
                return Err(Error::new(Status::StoreClosed, "the store is being closed"));
            }
            if self.is_at_end() {
                return Ok(Vec::new());
            }
            let dispatched = dispatcher.dispatched();
            let (seen, failures) = (dispatched.get(), dispatcher.failures());
            self.find_queues();
            let generation = group.state.lock().generation();
            let found = self.take(max_messages, looked, deadline)?;
            if !found.is_empty() {
                return Ok(found);
            }
            let blocked = dispatcher.blocked();
            let now = clock.now();
            if group.state.lock().is_forgetful(id, now) {
                let (group, max_in_hand) = (&*group.name, self.options.max_in_hand);
                let what = "a consumer gets no more messages until it acknowledges some of those \
                            that it has in hand";
                tracing::warn!(group, max_in_hand, "{what}");
            }
            if was_blocked || deadline.is_some_and(|deadline| deadline <= clock.real_time(now)) {
                let error = group.state.lock().error(id).or(blocked);
                return error.map_or(Ok(Vec::new()), Err);
            }
            was_blocked = blocked.is_some();
            let change = match was_blocked {
                true => Some(now + PAUSE_AFTER_ERROR),
                false => group.state.lock().next_change(id, looked),
            };
            looked = now;
            let until =
                [deadline, change.map(|time| clock.real_time(time))].into_iter().flatten().min();
            dispatcher.wait_past(dispatched, seen, until, || {
                self.is_closed()
                    || self.member.groups.is_ending()
                    || group.state.lock().generation() != generation
                    || dispatcher.failures() != failures
            });
            if dispatched.is_closed() {
                return Ok(Vec::new());
            }
        }
    }

    fn acknowledge(&self, delivery: &Delivery) -> bool {
        self.finish(delivery.queue_index, delivery.offset, delivery.epoch)
    }

    fn retry_later(&self, delivery: &Delivery) -> Result<bool> {
        self.retry(std::slice::from_ref(delivery))
    }

    fn give_back(&self, delivery: &Delivery) -> bool {
        let (id, offset, epoch) = (self.member.id, delivery.offset, delivery.epoch);
        let mut state = self.member.group.state.lock();
        let was_held = state.change(delivery.queue_index, |position| {
            let is_held = position.holds(id, offset, epoch);
            match self.options.order {
                ConsumeOrder::Orderly if is_held => position.fail(id, offset, &[]),
                _ => position.give_back(id, offset, epoch),
            }
            is_held
        });
        self.member.unlock(state);
        self.member.wake_others();
        was_held == Some(true)
    }

    fn retry_all_later(&self, deliveries: &[Delivery]) -> Result<()> {
        let sent = self.retry(deliveries);
        if sent.is_err() {
            // Take these messages out of hand. A listener can have no time limit, and would
            // otherwise keep them for ever.
            let mut state = self.member.group.state.lock();
            for one in deliveries {
                let (id, offset) = (self.member.id, one.offset);
                state.change(one.queue_index, |position| position.give_back(id, offset, one.epoch));
                state.pause(one.queue_index, self.member.now() + PAUSE_AFTER_ERROR);
            }
            self.member.unlock(state);
            self.member.wake_others();
        }
        sent.map(drop)
    }

    fn commit(&self) -> Result<()> {
        self.member.writer.check_readable()?;
        self.member.groups.persist()
    }

    fn seek(&self, topic: &str, queue_id: i32, offset: QueueOffset) -> bool {
        let queue = (topic.to_owned(), queue_id);
        let end = self.member.reading.end(topic, queue_id);
        if end.is_ok_and(|end| offset.get() > end) {
            return false;
        }
        let mut state = self.member.group.state.lock();
        let mine = state.assigned(self.member.id).contains(&queue);
        let place = state.place(&queue).filter(|_| mine);
        let moved = place.and_then(|at| state.change(at, |position| position.seek(offset.get())));
        self.member.unlock(state);
        self.member.wake_others();
        moved.is_some()
    }

    fn close(&self) {
        self.stop_polls();
        if let Some(timeouts) = &self.timeouts {
            timeouts.stop_and_join();
        }
        if !self.left.swap(true, Ordering::AcqRel) {
            self.member.groups.leave(&self.member.group, self.member.id, self.member.now());
            self.member.wake_others();
        }
    }

    fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    fn stop_polls(&self) {
        self.closed.store(true, Ordering::Release);
        self.member.wake_others();
    }

    fn is_at_end(&self) -> bool {
        self.is_closed()
            || self.member.groups.is_ending()
            || self.member.dispatcher.dispatched().is_closed()
    }

    fn check_store(&self) -> Result<()> {
        self.member.writer.check_readable()
    }

    fn poll_async(&self, max_messages: usize) -> Result<Polled> {
        let found = self.poll(max_messages, Duration::ZERO)?;
        if !found.is_empty() {
            return Ok(Polled::Messages(found));
        }
        let wait = self.wait_for_change();
        // Look again, because the wait does not notice what happened before it began.
        if self.is_at_end() {
            let what = if self.is_closed() { "consumer" } else { "store" };
            return Err(Error::new(Status::StoreClosed, format!("the {what} was closed")));
        }
        let found = self.take(max_messages, self.member.now(), None)?;
        Ok(if found.is_empty() { Polled::Nothing(wait) } else { Polled::Messages(found) })
    }
}

impl Drop for LocalConsumer {
    fn drop(&mut self) {
        // In a forked child, threads that exist only in the parent may hold the locks of the group.
        if !self.member.writer.fork.is_child() {
            self.close();
        }
    }
}

impl Membership {
    fn now(&self) -> Instant {
        self.reading.clock.now()
    }

    fn wake_others(&self) {
        self.group.wake_tasks();
        self.dispatcher.interrupt();
    }

    /// Unlocks the state. If offsets have changed, wakes the service that saves them.
    fn unlock(&self, mut state: MutexGuard<'_, GroupState>) {
        let has_news = state.take_news();
        drop(state);
        if has_news {
            self.groups.changed();
        }
    }

    /// Reads a queue until it finds a message for this member, or until there is nothing more to
    /// read.
    fn read(&self, mut turn: Turn, max_messages: usize) -> Result<Vec<Delivery>> {
        loop {
            let wanted = max_messages.min(turn.room);
            let batch = self.read_batch(&turn.key, turn.free.start, wanted, &turn.filter);
            let now = self.now();
            let batch = match batch {
                Ok(batch) => batch,
                Err(error) => {
                    let until = now + PAUSE_AFTER_ERROR;
                    self.group.state.lock().fail_turn(self.id, &turn, error.clone(), until);
                    self.group.read_ended.notify_all();
                    return Err(error);
                }
            };
            let start = turn.free.start;
            let end = end_of(&batch, start).min(turn.free.end);
            debug_assert!(
                end == start
                    || !self.reading.end(&turn.key.0, turn.key.1).is_ok_and(|last| last < end),
                "a group reads only messages that are there"
            );
            self.warn_of_missed(&turn, &batch);
            let messages = batch.into_messages();
            let mut state = self.group.state.lock();
            let found = messages.iter().map(|message| {
                let offset = offset_in(&turn.key, message);
                let count = message.record().message_count_in(&turn.key.0);
                (offset..offset + u64::from(count), self.is_for_me(&state, &turn.key.0, message))
            });
            let found = found.collect();
            let read = Read { epoch: turn.epoch, range: start..end, found };
            let was_full = state.is_full(turn.place);
            let tries = state.end_turn(self.id, &turn, &read, now);
            let is_full = state.is_full(turn.place);
            let again = (end > start && tries.iter().all(Option::is_none))
                .then(|| state.turn_at(self.id, turn.place, now));
            self.unlock(state);
            self.group.read_ended.notify_all();
            if is_full && !was_full {
                let ((topic, queue_id), group) = (&*turn.key, &*self.group.name);
                let what = "nobody reads on until consumers with other filters take their messages";
                tracing::warn!(group, topic, queue_id, "{what}");
            } else if was_full && !is_full {
                self.wake_others();
            }
            match again {
                Some(Next::Turn(next)) => turn = next,
                Some(_) => return Ok(Vec::new()),
                None => {
                    let mut found = self.deliver(&turn, messages, &read, &tries);
                    if self.skip_expired(&mut found) == 0 || !found.is_empty() {
                        return Ok(found);
                    }
                    match self.group.state.lock().turn_at(self.id, turn.place, now) {
                        Next::Turn(next) => turn = next,
                        _ => return Ok(found),
                    }
                }
            }
        }
    }

    /// Acknowledges and removes the messages whose time is over. Returns their number.
    fn skip_expired(&self, found: &mut Vec<Delivery>) -> usize {
        let before = found.len();
        found.retain(|one| {
            let end = expires_ms(&one.message.record());
            let is_over = end.is_some_and(|end| end <= self.reading.clock.wall_ms());
            if is_over {
                let mut state = self.group.state.lock();
                let done =
                    |position: &mut Position| position.finish(self.id, one.offset, one.epoch);
                state.finish(self.id, one.queue_index, done);
                self.unlock(state);
            }
            !is_over
        });
        let skipped = before - found.len();
        self.writer.counters.expired.fetch_add(skipped as u64, Ordering::Relaxed);
        skipped
    }

    fn read_batch(
        &self,
        queue: &QueueKey,
        offset: u64,
        max_messages: usize,
        filter: &Filter,
    ) -> Result<QueueBatch> {
        let from = QueueOffset::new(offset).to_i64();
        let request = ReadRequest::new(&queue.0, queue.1, from)
            .max_messages(max_messages)
            .filter(filter.clone());
        self.reading.read(&request)
    }

    fn deliver(
        &self,
        turn: &Turn,
        messages: Vec<MessageView>,
        read: &Read,
        tries: &[Option<i32>],
    ) -> Vec<Delivery> {
        let (queue, receiver) = (Arc::clone(&turn.key), Arc::clone(&self.receiver));
        let way = Arc::new(Way { queue, receiver });
        let deliver = |((message, (offsets, _)), tries): ((_, &(Range<u64>, _)), &Option<i32>)| {
            Some(Delivery {
                message,
                way: Arc::clone(&way),
                queue_index: turn.place,
                offset: offsets.start,
                epoch: turn.epoch,
                tries: (*tries)?,
            })
        };
        let found = messages.into_iter().zip(&read.found).zip(tries).filter_map(deliver);
        let mut deliveries = Vec::with_capacity(tries.len());
        deliveries.extend(found);
        if let Some(first) = deliveries.first() {
            let lag_ms = self.reading.clock.age_ms(first.message.store_timestamp_ms());
            let (lag_ns, count) = (lag_ms.saturating_mul(1_000_000), deliveries.len() as u64);
            self.dispatcher.metrics().measured(Measured::ConsumerLag, lag_ns, count);
        }
        deliveries
    }

    /// Whether this member may get a message. A message of the retry topic goes to members that
    /// subscribe to the topic from which it came. If the group never consumed that topic, any
    /// member may get the message. It can be a dead letter of another group, for example.
    fn is_for_me(&self, state: &GroupState, topic: &str, message: &MessageView) -> bool {
        if !topic.starts_with(RETRY_TOPIC_PREFIX) {
            return true;
        }
        let first = first_topic(&self.group.name, topic, message);
        first == topic
            || state.is_for(self.id, &first, message)
            || !state.has_begun(&first) && !self.groups.offsets.has_begun(&self.group.name, &first)
    }

    /// Logs how many messages retention removed before the group got them.
    fn warn_of_missed(&self, turn: &Turn, batch: &QueueBatch) {
        if batch.outcome() == ReadOutcome::OffsetTooSmall {
            let missed = batch.min_offset().get().saturating_sub(turn.free.start);
            let (topic, queue_id) = &*turn.key;
            let group = &*self.group.name;
            tracing::warn!(group, topic, queue_id, missed, "messages were removed unread");
        }
    }

    /// Appends a message to the retry topic, or to the dead-letter topic after its last try.
    /// Returns false if the member does not have it in hand.
    fn send_back(&self, delivery: &Delivery) -> Result<bool> {
        let (place, offset, epoch) = (delivery.queue_index, delivery.offset, delivery.epoch);
        let begin = |state: &mut GroupState| {
            state.change(place, |position| position.begin_return(self.id, offset, epoch))
        };
        if begin(&mut self.group.state.lock()) != Some(true) {
            return Ok(false);
        }
        let (message, error) = (&delivery.message, delivery.error());
        let sent = self.retry().send_back(&self.writer, message, &self.tries, error.as_deref());
        self.end_return(place, offset, epoch, sent.is_ok());
        sent.inspect(|()| delivery.forget_error()).map(|()| true)
    }

    fn end_return(&self, place: usize, offset: u64, epoch: u32, arrived: bool) {
        let mut state = self.group.state.lock();
        state.change(place, |position| position.end_return(offset, epoch, arrived));
        self.unlock(state);
    }

    /// Appends a message that failed with [`ConsumeOrder::Orderly`] to the dead-letter topic.
    fn give_up(&self, delivery: &Delivery) -> Result<()> {
        let (offset, epoch) = (delivery.offset, delivery.epoch);
        let mut state = self.group.state.lock();
        let held = state.change(delivery.queue_index, |at| at.begin_return(self.id, offset, epoch));
        drop(state);
        if held != Some(true) {
            return Ok(());
        }
        let error = delivery.error();
        let sent = self.retry().give_up(&self.writer, &delivery.message, error.as_deref());
        self.end_return(delivery.queue_index, offset, epoch, sent.is_ok());
        sent.inspect(|()| delivery.forget_error())
    }

    fn retry(&self) -> Retry<'_> {
        Retry { group: &self.group.name }
    }

    /// Sends back messages that listeners have had in hand for too long. Returns how long to wait
    /// for the next ones.
    fn send_back_overdue(&self) -> Result<Option<Duration>> {
        self.writer.check_readable()?;
        let looked = self.now();
        let overdue = self.group.state.lock().begin_returns(looked);
        let mut failure = None;
        for message in overdue {
            let batch = self.read_batch(&message.key, message.offset, 1, &Filter::all());
            let sent = batch.and_then(|batch| match batch.messages().first() {
                Some(view) if offset_in(&message.key, view) == message.offset => {
                    self.retry().send_back(&self.writer, view, &self.tries, None)
                }
                // Retention removed it.
                _ => Ok(()),
            });
            self.end_return(message.place, message.offset, message.epoch, sent.is_ok());
            failure = failure.or(sent.err());
        }
        self.wake_others();
        // Other messages may have become overdue meanwhile.
        let next = self.group.state.lock().next_change(self.id, looked);
        failure.map_or(Ok(next.map(|next| next.saturating_duration_since(self.now()))), Err)
    }
}

impl Extendable for Membership {
    fn extend(&self, message: &Receipt, time: Duration) -> bool {
        if self.writer.check_readable().is_err() {
            return false;
        }
        let (offset, epoch) = (message.offset, message.epoch);
        let place = usize::try_from(message.queue_index).unwrap_or(usize::MAX);
        let due = self.now().checked_add(time);
        let mut state = self.group.state.lock();
        let was_held = state.change(place, |position| position.extend(self.id, offset, epoch, due));
        self.unlock(state);
        // The new time can be earlier than the one for which these threads wait.
        self.wake_others();
        self.timeouts.wakeup();
        was_held == Some(true)
    }
}

/// When the time of a message is over.
fn expires_ms(record: &RecordView<'_>) -> Option<i64> {
    // Few other properties have this letter of the name. Splitting the properties of each message
    // makes a consumer 7 per cent slower.
    memchr::memchr(b'X', record.properties_raw())?;
    std::str::from_utf8(record.properties().find(PROPERTY_EXPIRES)?).ok()?.parse().ok()
}

/// The queue offset of a message in the queue from which it was read.
fn offset_in(queue: &QueueKey, message: &MessageView) -> u64 {
    let offset = message.record().queue_offset_in(&queue.0, queue.1);
    offset.unwrap_or(message.queue_offset()).get()
}

/// The queue offset up to which a read from `start` has examined the queue.
fn end_of(batch: &QueueBatch, start: u64) -> u64 {
    match batch.outcome() {
        ReadOutcome::NoMatchedLogicQueue
        | ReadOutcome::NoMessageInQueue
        | ReadOutcome::OffsetOverflowOne
        | ReadOutcome::OffsetOverflowBadly => start,
        _ => u64::try_from(batch.next_offset()).map_or(start, |next| next.max(start)),
    }
}
