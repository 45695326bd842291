//! A consumer of a shared store. Its group is in the [leader](crate::shared::leader::members).

mod heirs;
mod running;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use super::attachment::Attachment;
use super::held::{Held, MessageKey, Messages, key_of};
use super::log_view::LogView;
use super::prefetch::Prefetch;
use crate::delivery::group::{
    Backoff, ConsumeMode, ConsumeOrder, ConsumerOptions, ConsumerWait, Delivery, DeliveryOwner,
    Failure, Interrupts, Member, Polled, Receipt, Receiver, StartFrom, is_made_of,
};
use crate::delivery::read::{LeaderLog, WaitFuture};
use crate::files::lock::{CONSUMERS, mark_consumer};
use crate::log::flush::store_closed;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::ServiceThread;
use crate::runtime::watermark::Watermark;
use crate::shared::election::{Asking, Election};
use crate::shared::leader::calls::{Call, Calls, OFFERS, Outcome};
use crate::shared::leader::members::{Found, Joining, MemberEpoch, Polling};
use crate::shared::offer::{OfferWord, Ticket};
use crate::shared::transport::{CHECK_EVERY, Frame, Limit, milliseconds, new_id};
use crate::sys::FileLock;
use crate::sys::sync::{Mutex, RecursiveRwLock};
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// How long one request waits for messages. A leader that resigns ends it earlier.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// When a task that waits for messages asks again, because the members of the group may have
/// changed.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// What all consumers of a process share.
#[derive(Debug)]
pub(crate) struct ConsumerContext {
    view: Arc<LogView>,
    attachment: Arc<Attachment>,
    /// Whether consumers get no more messages, because the store is being closed.
    pub(super) is_ending: AtomicBool,
    /// Moves when a consumer leaves or releases a message. While the store is being closed, it
    /// moves with every finished message.
    pub(super) released: Arc<Watermark>,
    /// The consumers that only keep acknowledgements for the next leader.
    pub(super) heirs: Mutex<Vec<Arc<ClientConsumer>>>,
}

impl ConsumerContext {
    pub(crate) fn new(view: &Arc<LogView>, attachment: &Arc<Attachment>) -> Self {
        let (view, attachment) = (Arc::clone(view), Arc::clone(attachment));
        let (is_ending, released, heirs) = Default::default();
        Self { view, attachment, is_ending, released, heirs }
    }
}

/// A wait for the next move of a counter.
fn next_move(counter: &Arc<Watermark>) -> WaitFuture {
    WaitFuture::new(Arc::clone(counter), counter.get() + 1)
}

/// A consumer in the groups of a shared store.
#[derive(Debug)]
pub(crate) struct ClientConsumer {
    around: Arc<ConsumerContext>,
    id: u64,
    receiver: Arc<Receiver>,
    options: ConsumerOptions,
    is_listener: bool,
    messages: Mutex<Messages>,
    /// Never locked during a call. `messages` must be locked before.
    prefetch: Mutex<Prefetch>,
    /// The number of the last attempt to join. Calls share it until their answer is in `messages`.
    /// Joining needs it alone, because the last answer of a leader may still be on its way when the
    /// next one asks for the claims.
    epoch: RecursiveRwLock<u64>,
    /// The lock by which the next leader knows that this consumer will join.
    mark: Mutex<Option<FileLock>>,
    /// Moves when it has finished a message, so that it may get another one.
    finished: Arc<Watermark>,
    interrupts: Interrupts,
    /// Extends the timeouts of its messages. Only with `auto_extend`.
    heartbeat: OnceLock<ServiceThread>,
    /// Whether it gets no more messages. It can still acknowledge those that it has.
    closed: AtomicBool,
    left: AtomicBool,
}

impl ClientConsumer {
    pub(super) fn new(
        around: &Arc<ConsumerContext>,
        group: &str,
        options: ConsumerOptions,
        is_listener: bool,
    ) -> Arc<Self> {
        let id = (new_id() % CONSUMERS.end).max(CONSUMERS.start);
        let path = around.view.election.directory().path().ok();
        Arc::new_cyclic(|consumer: &Weak<Self>| Self {
            around: Arc::clone(around),
            id,
            receiver: Receiver::new(group.into(), consumer.clone()),
            options,
            is_listener,
            messages: Mutex::default(),
            prefetch: Mutex::default(),
            epoch: RecursiveRwLock::default(),
            mark: Mutex::new(path.and_then(|path| mark_consumer(&path, id))),
            finished: Arc::default(),
            interrupts: Interrupts::default(),
            heartbeat: OnceLock::new(),
            closed: AtomicBool::new(false),
            left: AtomicBool::new(false),
        })
    }

    fn election(&self) -> &Election {
        &self.around.view.election
    }

    fn note_finished(&self) {
        self.finished.count_up();
        if self.around.is_ending.load(Ordering::SeqCst) {
            self.around.released.count_up();
        }
    }

    /// Call this before a message goes back to its queue.
    fn doubt_later(&self, key: &MessageKey) {
        if self.options.order == ConsumeOrder::Orderly {
            self.messages.lock().doubt_from(key);
        }
    }

    /// Waits for a lock that a thread may hold which waits for a stalled leader.
    fn lock<G>(&self, limit: Limit, try_for: impl Fn(Duration) -> Option<G>) -> Result<G> {
        self.election().session.check_open()?;
        try_for(Duration::ZERO).map_or_else(
            || {
                let leader_wait = self.election().session.leader_wait(limit);
                loop {
                    match try_for(CHECK_EVERY) {
                        Some(guard) => return Ok(guard),
                        None => leader_wait.check()?,
                    }
                }
            },
            Ok,
        )
    }

    /// Makes a call once. Returns the epoch if the leader does not know the consumer in it.
    fn try_call<T>(
        &self,
        limit: Limit,
        call: impl FnOnce(Asking<'_>, MemberEpoch) -> Result<Option<T>>,
    ) -> Result<std::result::Result<T, u64>> {
        let epoch = self.lock(limit, |time| self.epoch.try_read_for(time))?;
        Ok(call(self.election().ask_within(limit), (self.id, *epoch))?.ok_or(*epoch))
    }

    /// Makes a call, and joins first if the leader does not know the consumer.
    fn call<T>(
        &self,
        limit: Limit,
        mut call: impl FnMut(Asking<'_>, MemberEpoch) -> Result<Option<T>>,
    ) -> Result<T> {
        let mut leader_wait = None;
        loop {
            let epoch = match self.try_call(limit, &mut call)? {
                Ok(answer) => return Ok(answer),
                Err(_) if self.has_left() => return Err(store_closed()),
                Err(epoch) => epoch,
            };
            let attached = self.around.attachment.count();
            if !self.join_after(epoch, limit)? {
                let leader_wait =
                    leader_wait.get_or_insert_with(|| self.election().session.leader_wait(limit));
                self.around.attachment.wait_for_next(attached);
                leader_wait.check()?;
            }
        }
    }

    /// Joins the group for the first time.
    pub(super) fn join(self: &Arc<Self>) -> Result<()> {
        // No leader knows the consumer before its first attempt.
        let assigned = |ask: Asking<'_>, member: MemberEpoch| match member.1 {
            0 => Ok(None),
            _ => ask.assigned(member),
        };
        self.call(Limit::NONE, assigned)?;
        if self.options.auto_extend && self.options.consume_timeout_ms > 0 {
            let thread = self.start_heartbeat()?;
            self.heartbeat.get_or_init(|| thread);
        }
        Ok(())
    }

    /// Joins the present leader, unless that is done. Returns false if it must be retried.
    pub(super) fn try_to_join_again(&self) -> Result<bool> {
        match self.try_call(Limit::NONE, |ask, member| ask.assigned(member))? {
            Ok(_) => Ok(true),
            Err(epoch) => self.join_after(epoch, Limit::NONE),
        }
    }

    fn has_left(&self) -> bool {
        self.left.load(Ordering::Acquire)
    }

    /// Joins the group with the present leader, and claims the unacknowledged messages. Does
    /// nothing if another thread has tried that since `failed`, because others could get these
    /// messages in between. Returns false if the leader does not know this process yet.
    fn join_after(&self, failed: u64, limit: Limit) -> Result<bool> {
        // Other threads may poll for a while, if one of them has joined.
        let is_due =
            || !self.has_left() && self.epoch.try_read().is_none_or(|epoch| *epoch == failed);
        let alone =
            |time| if is_due() { self.epoch.try_write_for(time).map(Some) } else { Some(None) };
        let Some(mut epoch) = self.lock(limit, alone)?.filter(|epoch| **epoch == failed) else {
            return Ok(true);
        };
        *epoch += 1;
        *self.prefetch.lock() = Prefetch::default();
        let (ask, member) = (self.election().ask_within(limit), (self.id, *epoch));
        let Some((claimed, next)) = ask.join(member, self.joining())? else { return Ok(false) };
        let (mut messages, received) = (self.messages.lock(), self.election().now());
        if self.options.mode == ConsumeMode::Broadcasting {
            messages.next = Some(next.into_iter().collect());
        }
        let (mut held, done) =
            (std::mem::take(&mut messages.held), std::mem::take(&mut messages.done));
        let (mut extended, mut unstarted) = (Vec::new(), Vec::new());
        for receipt in claimed {
            let key = key_of(&receipt);
            if let Some(known) = held.remove(&key) {
                extended.extend(known.until.map(|until| (receipt.clone(), until)));
                unstarted.extend((!known.is_started).then(|| receipt.clone()));
                messages.held.insert(key, Held { receipt, received, ticket: None, ..known });
            } else if done.contains_key(&key) {
                // The last leader has gone before it knew that.
                messages.done.insert(key, receipt);
            }
        }
        drop(messages);
        self.note_finished();
        self.confirm(ask, member)?;
        for (receipt, until) in extended {
            ask.extend(member, receipt, milliseconds(until - self.election().now()))?;
        }
        for receipt in unstarted {
            self.tell_started((ask, member), receipt, false)?;
        }
        if self.has_left() {
            ask.leave(member)?;
        } else if self.is_at_end() {
            ask.stop_polls(member)?;
        }
        Ok(true)
    }

    fn joining(&self) -> Joining {
        let (messages, mut options) = (self.messages.lock(), self.options.clone());
        let now = self.election().now();
        // Another consumer can have such a message by now, and must win the claim.
        let held = messages.held.values().filter(|held| !self.has_timed_out(held, now));
        let held = held.map(|held| &held.receipt);
        if messages.next.is_some() {
            // Queues that it does not know are new.
            options.start_from = StartFrom::First;
        }
        let pauses = messages.pauses.iter().filter(|(_, until)| **until > now);
        let pauses = pauses.map(|(queue, until)| (queue.clone(), milliseconds(*until - now)));
        Joining {
            session: self.election().session.id(),
            process: std::process::id(),
            group: self.group().to_owned(),
            options,
            is_listener: self.is_listener,
            claims: held.chain(messages.done.values()).cloned().collect(),
            queues: messages.next.clone().into_iter().flatten().chain(pauses).collect(),
        }
    }

    /// The acknowledgements that the leader may not know.
    fn done(&self) -> Vec<Receipt> {
        self.messages.lock().done.values().cloned().collect()
    }

    fn confirm(&self, ask: Asking<'_>, member: MemberEpoch) -> Result<Option<()>> {
        let done = self.done();
        if done.is_empty() {
            return Ok(Some(()));
        }
        let known = ask.acknowledge(member, done.clone())?;
        Ok(known.map(|_| self.messages.lock().confirm(&done)))
    }

    /// Returns when the leader knows all acknowledgements of this consumer.
    pub(super) fn confirm_acknowledgements(&self, limit: Limit) -> Result<()> {
        match self.has_left() {
            true => Ok(()),
            false => self.call(limit, |ask, member| self.confirm(ask, member)),
        }
    }

    /// Starts a prefetched message, or asks the leader for messages.
    fn receive(
        &self,
        (ask, member): (Asking<'_>, MemberEpoch),
        max_messages: usize,
        wait: Duration,
    ) -> Result<Option<Vec<Delivery>>> {
        if self.is_at_end() {
            return Ok(Some(Vec::new()));
        }
        let (since, mut prefetch) = (self.election().now(), None);
        if self.options.prefetch > 0 && self.election().service().is_none() {
            let started = (max_messages > 0).then(|| self.prefetch.lock().start(since));
            if let Some((receipt, ticket)) = started.flatten() {
                return self.hold((ask, member), vec![receipt], Some(ticket), since).map(Some);
            }
            prefetch = self.begin_asking(member, max_messages);
        }
        let (done, appended) = (self.done(), self.around.view.appended());
        let polling = Polling {
            done: done.clone(),
            appended,
            max_messages: max_messages as u64,
            wait_ms: milliseconds(wait),
            prefetch: prefetch.map(|count| count as u32),
        };
        let mut found = ask.poll(member, polling);
        if prefetch.is_some() {
            let found = found.iter_mut().flatten().find(|found| !found.receipts.is_empty());
            let received_at = found.is_some().then(|| self.election().now());
            self.prefetch.lock().end_asking(found.and_then(|it| it.offer.take()), received_at);
        }
        let Some(Found { receipts, .. }) = found? else { return Ok(None) };
        self.messages.lock().confirm(&done);
        self.hold((ask, member), receipts, None, since).map(Some)
    }

    /// Returns how many messages the next poll asks to prefetch, as [`Prefetch::begin_asking`]
    /// does. Maps the memory for offers before the first one.
    fn begin_asking(&self, member: MemberEpoch, max_messages: usize) -> Option<usize> {
        let is_single = self.options.per_poll(max_messages) == 1;
        let mut prefetch = self.prefetch.lock();
        let count = prefetch.begin_asking(if is_single { self.options.prefetch } else { 0 });
        if count > Some(0) && prefetch.word.is_none() {
            drop(prefetch);
            let memory = self.election().session.ask_for_memory(&mut Frame::of(&(OFFERS, member)));
            self.prefetch.lock().word = Some(memory.and_then(|it| OfferWord::map(&it).ok()));
        }
        count
    }

    /// Reads messages that the consumer has got, and notes them as unacknowledged.
    fn hold(
        &self,
        (ask, member): (Asking<'_>, MemberEpoch),
        found: Vec<Receipt>,
        ticket: Option<Ticket>,
        since: Instant,
    ) -> Result<Vec<Delivery>> {
        let view = &self.around.view;
        let read = |receipt: &Receipt| {
            Ok(Delivery::new(view.read_named(receipt.physical_offset)?, &self.receiver, receipt))
        };
        let deliveries: Result<Vec<_>> = found.iter().map(read).collect();
        let mut deliveries = match deliveries {
            Ok(deliveries) => deliveries,
            Err(error) => {
                // If retention has moved a message meanwhile, the next poll gets its copy.
                let is_moved = found.iter().any(|it| it.physical_offset < view.reader.min_offset());
                drop(ask.release(member, found));
                return if is_moved { Ok(Vec::new()) } else { Err(error) };
            }
        };
        let received = if ticket.is_some() { since } else { self.election().now() };
        let (mut messages, thread) = (self.messages.lock(), std::thread::current().id());
        for (receipt, delivery) in found.into_iter().zip(&mut deliveries) {
            if let Some(next) = &mut messages.next {
                let count = delivery.message().record().message_count_in(&receipt.topic);
                let next = next.entry((receipt.topic.clone(), receipt.queue_id)).or_default();
                *next = (receipt.offset + u64::from(count)).max(*next);
            }
            let key = key_of(&receipt);
            // After a seek, it can be a message that was done before.
            messages.done.remove(&key);
            messages.received += 1;
            let number = messages.received;
            delivery.set_delivery_id(number);
            let (until, is_started, is_in_doubt) = (None, true, false);
            let held = Held {
                receipt,
                number,
                thread,
                since,
                received,
                until,
                is_started,
                is_in_doubt,
                ticket,
            };
            messages.held.insert(key, held);
        }
        Ok(deliveries)
    }

    /// Acknowledges a message without waiting for the leader. Returns false if the leader must
    /// decide, because the message may have timed out, or if it cannot be told at once.
    fn acknowledge_early(&self, key: &MessageKey, number: u64) -> bool {
        let Some(epoch) = self.epoch.try_read() else { return false };
        let mut messages = self.messages.lock();
        let Some(Held { receipt, since, until: None, is_in_doubt: false, ticket, .. }) =
            messages.find(key, number)
        else {
            return false;
        };
        let limit = Duration::from_millis(self.options.consume_timeout_ms);
        // A prefetched message cannot time out while its offer is open.
        let is_told = ticket.is_some_and(|ticket| self.prefetch.lock().acknowledge(ticket))
            || (limit.is_zero() || self.election().now() - *since <= limit / 2)
                && self
                    .around
                    .attachment
                    .notify(Call::acknowledge, &((self.id, *epoch), vec![receipt.clone()]));
        if is_told && let Some((key, held)) = messages.held.remove_entry(key) {
            messages.done.insert(key, held.receipt);
        }
        is_told
    }

    /// Ends the work on one message with a call. Returns whether the consumer still had it.
    fn finish(
        &self,
        (key, number): (&MessageKey, u64),
        call: impl Fn(Asking<'_>, MemberEpoch, Vec<Receipt>) -> Result<Option<bool>>,
        is_done: bool,
    ) -> bool {
        let mut was_held = false;
        let finished = self.call(Limit::NONE, |ask, member| {
            let Some(receipt) = self.receipt(key, number) else {
                return Ok(Some(was_held && is_done));
            };
            was_held |= self.is_in_time(key, number);
            Ok(call(ask, member, vec![receipt])?
                .inspect(|_| drop(self.messages.lock().forget(key, number))))
        });
        // A call that has given up on a stalled leader can be repeated.
        let finished = finished.unwrap_or_else(|error| {
            error.status() != Status::WaitTimeout && self.finish_alone((key, number), is_done)
        });
        self.note_finished();
        finished
    }

    /// Ends the work on one message while no process can lead. The next one learns it from the
    /// claims. Returns whether the consumer still had the message.
    fn finish_alone(&self, (key, number): (&MessageKey, u64), is_done: bool) -> bool {
        let (mut messages, now) = (self.messages.lock(), self.election().now());
        let held = messages.forget(key, number).filter(|_| self.is_usable());
        let held = held.filter(|it| !(is_done && it.is_in_doubt || self.has_timed_out(it, now)));
        let was_held = held.is_some();
        messages.done.extend(held.filter(|_| is_done).map(|held| (key.clone(), held.receipt)));
        was_held
    }

    /// The present receipt of a delivery that has not ended.
    fn receipt(&self, key: &MessageKey, number: u64) -> Option<Receipt> {
        self.messages.lock().find(key, number).map(|held| held.receipt.clone())
    }

    /// Whether a delivery has neither ended nor timed out. If a leader's answer is lost, only such
    /// a one has surely been its consumer's.
    fn is_in_time(&self, key: &MessageKey, number: u64) -> bool {
        let now = self.election().now();
        self.messages.lock().find(key, number).is_some_and(|held| !self.has_timed_out(held, now))
    }

    /// Sends messages back that failed. Returns whether the consumer still had the first.
    /// `failure` is `None` for the result of a listener.
    fn retry(&self, deliveries: &[Delivery], failure: Option<Failure>) -> Result<bool> {
        let view = &self.around.view;
        let all: Vec<_> = deliveries.iter().map(|one| (one.queue_and_offset(), one)).collect();
        all.iter().for_each(|(key, _)| self.doubt_later(key));
        let pause = self.pause_after(&all, failure.unwrap_or(Failure::Retry));
        let (mut was_held, mut lost_since) = (false, None);
        let retried = self.call(Limit::NONE, |ask, member| {
            loop {
                if let Some(since) = lost_since.take() {
                    was_held |= self.find_retries(since, &all)?;
                }
                let with_error = |(key, one): &(MessageKey, &Delivery)| {
                    Some((self.receipt(key, one.delivery_id())?, self.reason_for_leader(one)))
                };
                let failed: Vec<_> = all.iter().filter_map(with_error).collect();
                if failed.is_empty() {
                    return Ok(self.confirm(ask, member)?.map(|()| was_held));
                }
                was_held |= all.iter().any(|(key, one)| self.is_in_time(key, one.delivery_id()));
                let since = view.end_before(Limit::NONE)?;
                match ask.retry(member, failed, failure)? {
                    Outcome::Answered(answer) => {
                        if let Some((key, until)) = pause.filter(|_| answer == Some(true)) {
                            let mut messages = self.messages.lock();
                            messages.pauses.insert((key.0.clone(), key.1), until);
                            messages.forget_doubted_from(key);
                        }
                        return Ok(answer);
                    }
                    Outcome::Lost => lost_since = Some(since),
                }
            }
        });
        // After an error, the group gets the messages of a listener again.
        if retried.is_ok() || failure.is_none() {
            let mut messages = self.messages.lock();
            for (key, one) in &all {
                one.forget_error();
                messages.forget(key, one.delivery_id());
            }
        }
        self.note_finished();
        retried.and_then(|was_held| view.sync_if_wanted().map(|()| was_held))
    }

    /// The message at which an orderly queue pauses if these fail now, and until when.
    fn pause_after<'a>(
        &self,
        failed: &'a [(MessageKey, &Delivery)],
        failure: Failure,
    ) -> Option<(&'a MessageKey, Instant)> {
        let ConsumerOptions { order, mode, .. } = self.options;
        if (order, mode) != (ConsumeOrder::Orderly, ConsumeMode::Clustering) {
            return None;
        }
        failed.iter().find_map(|(key, one)| {
            self.receipt(key, one.delivery_id())?;
            let pause = Backoff::least_pause(&self.options, failure, one.reconsume_times())?;
            Some((key, self.election().now() + pause))
        })
    }

    /// Takes those messages for done whose retries the last leader has appended. Returns whether
    /// it has appended any.
    fn find_retries(&self, since: u64, failed: &[(MessageKey, &Delivery)]) -> Result<bool> {
        let mut counts = vec![0; failed.len()];
        self.around.view.look_up(since, Limit::NONE, |record| {
            for ((key, one), count) in failed.iter().zip(&mut counts) {
                *count += u32::from(is_made_of(record, (self.group(), &key.0), one.message()));
            }
        })?;
        let (mut messages, has_any) = (self.messages.lock(), counts.iter().any(|it| *it > 0));
        for ((key, one), count) in failed.iter().zip(counts) {
            if count >= one.message().record().message_count_in(&key.0)
                && let Some(held) = messages.forget(key, one.delivery_id())
            {
                messages.done.insert(key.clone(), held.receipt);
            }
        }
        Ok(has_any)
    }

    /// Ends a poll that waits in the leader.
    pub(super) fn stop_leader_polls(&self) {
        // Beside a stalled leader, the poll gives up by itself.
        let _ = self.try_call(Limit::now(), |ask, member| ask.stop_polls(member).map(Some));
    }

    /// Whether a listener works on a message on another thread than this one.
    pub(super) fn is_busy(&self) -> bool {
        let here = std::thread::current().id();
        self.is_listener && self.messages.lock().held.values().any(|held| held.thread != here)
    }

    /// Leaves the group. Other members get the unacknowledged messages.
    pub(super) fn leave(&self) {
        self.heartbeat.get().inspect(|thread| thread.stop());
        self.messages.lock().held.clear();
        self.note_finished();
        // A stalled leader finds the acknowledgements on the keepalive connection.
        let confirmed = self.confirm_acknowledgements(Limit::now());
        if confirmed.is_err_and(|error| error.status() != Status::WaitTimeout) {
            self.bequeath();
        }
        if self.left.swap(true, Ordering::AcqRel) {
            return;
        }
        self.mark.lock().take();
        let member = (self.id, u64::MAX);
        if self.election().ask_within(Limit::now()).leave(member).is_err() {
            self.around.attachment.notify(Call::leave, &member);
        }
        self.around.released.count_up();
    }

    fn is_usable(&self) -> bool {
        self.check_store().is_ok()
    }
}

impl DeliveryOwner for ClientConsumer {
    fn fail(&self, delivery: &Delivery, failure: Failure) -> Result<bool> {
        self.check_store()?;
        self.retry(std::slice::from_ref(delivery), Some(failure))
    }

    fn release(&self, delivery: &Delivery) -> bool {
        self.is_usable() && self.give_back(delivery)
    }

    fn extend(&self, receipt: &Receipt, time: Duration) -> bool {
        self.extend_at(&key_of(receipt), receipt.queue_index, time)
    }

    fn set_started(&self, receipt: &Receipt, is_started: bool) -> bool {
        self.set_started_at(&key_of(receipt), receipt.queue_index, is_started)
    }

    fn is_cancelled(&self, delivery: &Delivery) -> bool {
        self.is_usable() && self.ask_if_cancelled(&delivery.receipt())
    }
}

impl Drop for ClientConsumer {
    fn drop(&mut self) {
        self.close();
    }
}

impl Member for ClientConsumer {
    fn group(&self) -> &str {
        self.receiver.group()
    }

    fn assigned(&self) -> Vec<(String, i32)> {
        self.call(Limit::NONE, |ask, member| ask.assigned(member)).unwrap_or_default()
    }

    fn poll(&self, max_messages: usize, timeout: Duration) -> Result<Vec<Delivery>> {
        let limit = Limit::after(timeout);
        self.check_store()?;
        let interrupts = self.interrupts.watch();
        while !self.is_at_end() {
            interrupts.check()?;
            let wait = limit.left().min(LONGEST_WAIT);
            let receive = |ask: Asking<'_>, member| self.receive((ask, member), max_messages, wait);
            match self.call(limit.asking_to_wait(wait), receive) {
                Ok(found) if found.is_empty() && !limit.is_over() => {}
                Err(error) if error.status() == Status::WaitTimeout && limit.is_over() => break,
                // The leader can have kept an interrupt that has ended an earlier poll.
                Err(error) if error.status() == Status::Interrupted => {}
                Err(_) if self.is_at_end() => break,
                other => return other,
            }
        }
        Ok(Vec::new())
    }

    fn poll_async(&self, max_messages: usize) -> Result<Polled> {
        self.check_store()?;
        let view = &self.around.view;
        view.catch_up();
        // Before the request, because a message may come after the answer.
        let dispatched = view.dispatched();
        let mut waits = vec![next_move(&self.finished), next_move(&self.around.released)];
        let found = self.poll(max_messages, Duration::ZERO)?;
        if !found.is_empty() {
            return Ok(Polled::Messages(found));
        }
        if self.is_at_end() {
            let what = if self.is_closed() { "consumer" } else { "store" };
            return Err(Error::new(Status::StoreClosed, format!("the {what} was closed")));
        }
        waits.push(view.wait_dispatched_async(dispatched + 1)?);
        // Without a poll, the leader would take this consumer for stalled.
        let timeout = Duration::from_millis(self.options.consume_timeout_ms);
        let pause = if timeout.is_zero() { ASK_AGAIN } else { ASK_AGAIN.min(timeout / 2) };
        Ok(Polled::Nothing(ConsumerWait::new(waits, Some(Instant::now() + pause))))
    }

    fn acknowledge(&self, delivery: &Delivery) -> bool {
        let key = delivery.queue_and_offset();
        if !self.is_usable() {
            return false;
        }
        if self.acknowledge_early(&key, delivery.delivery_id()) {
            self.note_finished();
            return true;
        }
        // If the next leader does not grant the claim, the last one has stored the acknowledgement.
        self.finish(
            (&key, delivery.delivery_id()),
            |ask, member, receipts| ask.acknowledge(member, receipts),
            true,
        )
    }

    fn retry_later(&self, delivery: &Delivery) -> Result<bool> {
        self.retry(std::slice::from_ref(delivery), Some(Failure::Retry))
    }

    fn retry_all_later(&self, deliveries: &[Delivery]) -> Result<()> {
        self.check_store()?;
        self.retry(deliveries, None).map(drop)
    }

    fn give_back(&self, delivery: &Delivery) -> bool {
        let key = delivery.queue_and_offset();
        self.doubt_later(&key);
        let was_held = self.finish(
            (&key, delivery.delivery_id()),
            |ask, member, all| ask.release(member, all),
            false,
        );
        if was_held {
            self.messages.lock().forget_doubted_from(&key);
        }
        self.around.released.count_up();
        was_held
    }

    fn interrupt(&self) {
        if self.is_usable() {
            self.interrupts.raise();
            self.finished.count_up();
            // Beside a stalled leader, the poll ends when it gives up.
            let _ = self.try_call(Limit::now(), |ask, member| ask.interrupt(member).map(Some));
        }
    }

    fn commit(&self) -> Result<()> {
        self.check_store()?;
        self.confirm_acknowledgements(Limit::NONE)?;
        self.election().ask().persist_offsets()
    }

    fn seek(&self, topic: &str, queue_id: i32, offset: QueueOffset) -> bool {
        let moved = self.call(Limit::NONE, |ask, member| {
            if self.confirm(ask, member)?.is_none() {
                return Ok(None);
            }
            let moved = ask.seek(member, topic, queue_id, offset)?;
            if moved == Some(true) {
                let mut messages = self.messages.lock();
                messages.held.retain(|key, _| (&*key.0, key.1) != (topic, queue_id));
                if let Some(next) = &mut messages.next {
                    next.insert((topic.to_owned(), queue_id), offset.get());
                }
            }
            Ok(moved)
        });
        moved.unwrap_or(false)
    }

    fn close(&self) {
        self.closed.store(true, Ordering::Release);
        // In a forked child, the member belongs to the parent.
        if self.election().session.check_open().is_ok() {
            self.leave();
        }
    }

    fn abandon(&self) {
        if self.options.max_crashes > 0 && self.is_usable() && !self.has_left() {
            self.closed.store(true, Ordering::Release);
            // Beside a stalled leader, the crash does not count.
            let _ = self.confirm_acknowledgements(Limit::now());
            let _ = self.call(Limit::now(), |ask, member| ask.abandon(member));
            self.leave();
        }
    }

    fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    fn is_at_end(&self) -> bool {
        self.is_closed() || self.around.is_ending.load(Ordering::SeqCst)
    }

    fn check_store(&self) -> Result<()> {
        self.election().session.check_open()
    }

    fn stop_polls(&self) {
        self.closed.store(true, Ordering::Release);
        self.stop_leader_polls();
    }
}
