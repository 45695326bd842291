//! A consumer of a shared store. Its group is in the [leader](crate::shared::leader::members).
//!
//! A message is [held](super::held) from its delivery until its attempt ends. If the consumer
//! acknowledges it without an answer of the leader, it is then [unconfirmed](super::unconfirmed).
//! After a failover, the consumer claims both kinds from the next leader.

mod finishing;
mod membership;
mod receiving;
mod retrying;
mod running;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use super::context::{ConsumerContext, new_consumer_id};
use super::held::{MessageKey, Messages, key_of};
use super::prefetch::Prefetch;
use super::unconfirmed::Unconfirmed;
use crate::delivery::group::{
    ConsumeOrder, ConsumerOptions, ConsumerWait, Delivery, DeliveryOwner, Failure, Interrupts,
    Member, Polled, Receipt, Receiver,
};
use crate::delivery::read::{LeaderLog, WaitFuture};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::ServiceThread;
use crate::runtime::watermark::Watermark;
use crate::shared::election::{Asking, Election};
use crate::shared::leader::calls::Calls;
use crate::shared::transport::Limit;
use crate::sys::FileLock;
use crate::sys::sync::{Mutex, RecursiveRwLock};
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// How long one request waits for messages. A leader that resigns ends it earlier.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// When a task that waits for messages asks again, because the members of the group may have
/// changed.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// A wait for the next move of a counter.
fn next_move(counter: &Arc<Watermark>) -> WaitFuture {
    WaitFuture::new(Arc::clone(counter), counter.get() + 1)
}

/// A consumer in the groups of a shared store.
#[derive(Debug)]
pub(crate) struct ClientConsumer {
    context: Arc<ConsumerContext>,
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
    /// Whether a leader has let it join, so that its group has all its topics.
    has_joined: AtomicBool,
    /// The lock by which the next leader knows that this consumer will join.
    mark: Mutex<Option<FileLock>>,
    /// Moves when it has finished a message, so that it may get another one.
    finished: Arc<Watermark>,
    interrupts: Interrupts,
    /// Whether a leader has told the last poll that there is no message.
    is_drained: AtomicBool,
    /// Extends the timeouts of its messages. Only with `auto_extend`.
    heartbeat: OnceLock<ServiceThread>,
    /// Whether its jobs have no visibility timeout while they are being worked on.
    keeps_leases: AtomicBool,
    /// Whether it gets no more messages. It can still acknowledge those that it has.
    closed: AtomicBool,
    /// Whether the program has stopped it. Each leader must learn that.
    is_stopping: AtomicBool,
    left: AtomicBool,
}

impl ClientConsumer {
    pub(super) fn new(
        context: &Arc<ConsumerContext>,
        group: &str,
        options: ConsumerOptions,
        is_listener: bool,
    ) -> Arc<Self> {
        let id = new_consumer_id();
        Arc::new_cyclic(|consumer: &Weak<Self>| Self {
            context: Arc::clone(context),
            id,
            receiver: Receiver::new(group.into(), consumer.clone()),
            keeps_leases: AtomicBool::new(options.keeps_leases()),
            options,
            is_listener,
            messages: Mutex::default(),
            prefetch: Mutex::default(),
            epoch: RecursiveRwLock::default(),
            has_joined: AtomicBool::new(false),
            mark: Mutex::new(context.mark(id)),
            finished: Arc::default(),
            interrupts: Interrupts::default(),
            is_drained: AtomicBool::new(false),
            heartbeat: OnceLock::new(),
            closed: AtomicBool::new(false),
            is_stopping: AtomicBool::new(false),
            left: AtomicBool::new(false),
        })
    }

    fn election(&self) -> &Election {
        &self.context.view.election
    }

    fn unconfirmed(&self) -> &Unconfirmed {
        &self.context.unconfirmed
    }

    fn forget_finished(&self) {
        self.finished.count_up();
        if self.context.is_ending.load(Ordering::SeqCst) {
            self.context.released.count_up();
        }
    }

    /// Call this before a message goes back to its queue. An orderly queue also takes back the
    /// later ones.
    fn doubt_orderly_from(&self, key: &MessageKey) {
        if self.options.order == ConsumeOrder::Orderly {
            self.messages.lock().doubt_from(key);
        }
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

    /// Ends a poll that waits in the leader.
    pub(super) fn stop_leader_polls(&self) {
        // Beside a stalled leader, the poll gives up by itself.
        let _ =
            self.try_call(Limit::now(), |ask, member| self.tell_stop(ask, member, true).map(Some));
    }

    /// Whether a listener works on a message on another thread than this one.
    pub(super) fn is_busy(&self) -> bool {
        let here = std::thread::current().id();
        self.is_listener && self.messages.lock().held.values().any(|held| held.thread != here)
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

    fn snooze(&self, delivery: &Delivery, delay: Duration) -> Result<bool> {
        self.check_store()?;
        self.snooze_for(delivery, delay)
    }

    fn acknowledge_with_result(&self, delivery: &Delivery, result: &[u8]) -> Result<bool> {
        self.check_store()?;
        self.finish_with_result(delivery, result)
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

    fn is_revoked(&self, delivery: &Delivery) -> bool {
        self.is_usable() && self.ask_if_revoked(&delivery.receipt())
    }

    fn must_stop(&self, delivery: &Delivery) -> bool {
        self.is_usable() && self.ask_if_must_stop(&delivery.receipt())
    }
}

impl Drop for ClientConsumer {
    fn drop(&mut self) {
        self.close();
        // A forked child must not use the lock of its parent's list.
        if self.is_usable() {
            self.unconfirmed().take(self.id);
        }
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
            self.is_drained.store(false, Ordering::Relaxed);
            let wait = limit.left().min(LONGEST_WAIT);
            let receive = |ask: Asking<'_>, member| self.receive(ask, member, max_messages, wait);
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

    fn is_drained(&self) -> bool {
        self.is_drained.load(Ordering::Relaxed) || self.is_at_end()
    }

    fn poll_async(&self, max_messages: usize) -> Result<Polled> {
        self.check_store()?;
        let view = &self.context.view;
        view.catch_up();
        // Before the request, because a message may come after the answer.
        let dispatched = view.dispatched();
        let mut waits = vec![next_move(&self.finished), next_move(&self.context.released)];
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
        let timeout = self.options.timeout();
        let pause = if timeout.is_zero() { ASK_AGAIN } else { ASK_AGAIN.min(timeout / 2) };
        Ok(Polled::Nothing(ConsumerWait::new(waits, Some(Instant::now() + pause))))
    }

    fn acknowledge(&self, delivery: &Delivery) -> bool {
        let key = delivery.queue_and_offset();
        if !self.is_usable() {
            return false;
        }
        if self.acknowledge_early(&key, delivery.delivery_id()) {
            self.forget_finished();
            return true;
        }
        // If the next leader does not grant the claim, the last one has stored the acknowledgement.
        self.finish(
            &key,
            delivery.delivery_id(),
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
        self.doubt_orderly_from(&key);
        let was_held = self.finish(
            &key,
            delivery.delivery_id(),
            |ask, member, all| ask.release(member, all),
            false,
        );
        if was_held {
            self.messages.lock().forget_doubted_from(&key);
        }
        self.context.released.count_up();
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
        if self.options.crash_limit().is_some() && self.is_usable() && !self.has_left() {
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
        self.is_closed() || self.context.is_ending.load(Ordering::SeqCst)
    }

    fn check_store(&self) -> Result<()> {
        self.election().session.check_open()
    }

    fn keeps_leases(&self) -> bool {
        self.keeps_leases.load(Ordering::Relaxed)
    }

    fn note_stop(&self) {
        if !self.is_stopping.swap(true, Ordering::SeqCst) {
            // Beside a stalled leader, a kill can count as a crash.
            let tell = |ask: Asking<'_>, member| self.tell_stop(ask, member, false).map(Some);
            let _ = self.try_call(Limit::now(), tell);
        }
    }

    fn stop(&self) {
        self.is_stopping.store(true, Ordering::SeqCst);
        self.stop_polls();
    }

    fn stop_polls(&self) {
        self.closed.store(true, Ordering::Release);
        self.stop_leader_polls();
    }
}
