//! A member of a consumer group on a cluster.
//!
//! A poll takes messages with POP. The broker then hides them from the group for a short time, the
//! lease. A thread renews the lease until the message is acknowledged, so the jobs of a dead worker
//! are soon redelivered. It also sends the acknowledgements, many at a time.
//!
//! A POP that waits cannot be cancelled, and would take messages after its poll has ended. So an
//! idle consumer waits with NOTIFICATION, which takes nothing.
//!
//! A job that fails or is given back is copied to the topic `%CAIRN_RETRY%group`, and then
//! acknowledged. Only an orderly queue keeps its message, and is hidden for the backoff. A broker
//! would count a snooze there as an attempt, so the consumer keeps the lease and delivers it again.
//!
//! No lease may name `%RETRY%group`. A broker cannot parse that name when the lease ends, and from
//! then on redelivers nothing to any group. So the retries from before a handover are taken with an
//! orderly POP, whose leases a broker keeps in another way, and are copied at once.

mod adoption;
mod copies;
mod keeper;
mod leases;
mod notifications;
mod originals;
mod pop;
mod scheduler;
mod side_by_side;
mod sources;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use adoption::Adoption;
pub(super) use copies::Copies;
use leases::{Blame, Ending, Lease, Leases, State};
use scheduler::Scheduler;
use sources::Discovery;

use super::client::{Client, is_unanswered};
use super::offsets::Offsets;
use super::producer::Producer;
use super::series::Series;
use crate::backend::WarningLimit;
use crate::delivery::group::{
    Backoff, ConsumeMode, ConsumeOrder, ConsumerOptions, ConsumerWait, Delivery, DeliveryOwner,
    Failure, Interrupts, Member, Polled, Receipt, StartFrom,
};
use crate::delivery::read::WaitFuture;
use crate::files::clock::{Clock, SystemClock};
use crate::runtime::error::{Error, Result, unsupported};
use crate::runtime::service::{ServiceThread, Signal};
use crate::runtime::watermark::Watermark;
use crate::state::consumer_offsets::check_group;
use crate::sys::sync::Mutex;
use crate::types::names::RETRY_TOPIC_PREFIX;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// Leaves the group when it is dropped.
#[derive(Debug)]
pub(super) struct ClusterConsumer {
    pub(super) session: Arc<Session>,
    keeper: ServiceThread,
}

/// What a consumer shares with its thread and its deliveries.
#[derive(Debug)]
pub(super) struct Session {
    client: Arc<Client>,
    offsets: Offsets,
    copies: Copies,
    series: Arc<Series>,
    pub(super) options: ConsumerOptions,
    backoff: Backoff,
    is_listener: bool,
    own: Weak<Self>,
    discovery: Mutex<Discovery>,
    scheduler: Mutex<Scheduler>,
    leases: Mutex<Leases>,
    /// Counts the events after which a poll, a commit or a close must look again.
    changed: Arc<Watermark>,
    /// Whether asynchronous tasks can be among those that wait for a change.
    has_tasks: Mutex<bool>,
    interrupts: Interrupts,
    keeper: Arc<Signal>,
    /// Whether polls have ended.
    is_stopped: AtomicBool,
    is_closed: AtomicBool,
    /// Whether the program must not wait for the copy of a job.
    defers_endings: AtomicBool,
    warnings: WarningLimit,
    /// Counts the messages that had expired.
    expired: Arc<AtomicU64>,
}

impl ClusterConsumer {
    pub(super) fn join(
        producer: &Arc<Producer>,
        offsets: &Offsets,
        series: &Arc<Series>,
        expired: &Arc<AtomicU64>,
        group: &str,
        options: ConsumerOptions,
        is_listener: bool,
    ) -> Result<Arc<Self>> {
        let client = Arc::clone(&producer.client);
        check_group(group)?;
        check_options(&options)?;
        let copies = Copies::new(producer, group);
        for topic in options.subscriptions.keys() {
            Adoption { offsets, copies: &copies, topic, start_from: options.start() }.run()?;
            // The second try avoids a broker that the first one has found to be down.
            let begin = || offsets.begin(group, topic, options.start());
            begin().or_else(|error| if is_unanswered(&error) { begin() } else { Err(error) })?;
        }
        let backoff = Backoff::new(&options, &client.options)?;
        let session = Arc::new_cyclic(|own| Session {
            client,
            offsets: offsets.clone(),
            copies,
            series: Arc::clone(series),
            options,
            backoff,
            is_listener,
            own: Weak::clone(own),
            discovery: Mutex::default(),
            scheduler: Mutex::default(),
            leases: Mutex::default(),
            changed: Arc::default(),
            has_tasks: Mutex::default(),
            interrupts: Interrupts::default(),
            keeper: Arc::default(),
            is_stopped: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
            defers_endings: AtomicBool::new(false),
            warnings: WarningLimit::default(),
            expired: Arc::clone(expired),
        });
        session.leases.lock().keeps = session.options.keeps_leases();
        // Each poll looks again for the sources on a broker that is down.
        session.find_sources().or_else(|it| if is_unanswered(&it) { Ok(()) } else { Err(it) })?;
        let own = Arc::clone(&session);
        let body = move |signal: &Signal| own.keep(signal);
        let on_panic = |message: String| tracing::error!(message, "a consumer's thread panicked");
        let keeper =
            ServiceThread::start("cairn-leases", Arc::clone(&session.keeper), body, on_panic)?;
        let joined = Arc::new(Self { session, keeper });
        series.add_consumer(joined.session.options.subscriptions.keys()).map(|()| joined)
    }

    /// Waits until a listener has finished its messages, or until `deadline`.
    pub(super) fn wait_for_listener(&self, deadline: Instant) {
        let session = &self.session;
        session.wait_until(deadline, || !session.is_listener || session.leases.lock().held() == 0);
    }

    /// Leaves the group. Fails if an acknowledgement did not reach its broker.
    pub(super) fn leave(&self, is_crash: bool) -> Result<()> {
        let session = &self.session;
        if session.client.is_of_parent() || session.is_closed.swap(true, Ordering::SeqCst) {
            return Ok(());
        }
        self.stop_polls();
        session.series.remove_consumer(session.options.subscriptions.keys());
        // A POP in flight may still bring messages.
        let deadline = Instant::now() + session.client.timeout;
        session.wait_until(deadline, || !session.scheduler.lock().is_popping());
        let held = session.leases.lock().ids_in(&[State::Held]);
        // No job can run alone here. A program works on the oldest one first.
        let oldest = held.first().copied().filter(|_| session.options.crash_limit().is_some());
        for id in held {
            let blame = match is_crash {
                true => Blame::Crash,
                false if Some(id) == oldest => Blame::Close,
                false => Blame::Nothing,
            };
            let owed = session.leases.lock().get_held(id).and_then(|lease| lease.owed.take());
            session.end_or_forget(id, owed.map_or(Ending::GivenBack(blame), |it| it.0));
        }
        session.leases.lock().hide_snoozed(Instant::now());
        session.keeper.wakeup();
        let flushed = session.flush();
        self.keeper.stop_and_join();
        flushed
    }
}

fn check_options(options: &ConsumerOptions) -> Result<()> {
    options.check()?;
    if let StartFrom::Timestamp(ms) = options.start_from {
        SystemClock.check_not_seconds(ms, "start_from")?;
    }
    let has_retry_topic = options.subscriptions.keys().any(|it| it.starts_with(RETRY_TOPIC_PREFIX));
    let refused = [
        (has_retry_topic, "a subscription to a retry topic"),
        (options.mode == ConsumeMode::Broadcasting, "a consumer with mode = broadcasting"),
        (!options.replaces.is_empty(), "a consumer with replaces"),
        (!options.continues.is_empty(), "a consumer with continues"),
        (options.group_max_in_flight > 0, "a consumer with group_max_in_flight"),
        (options.group_rate.is_some(), "a consumer with group_rate"),
        (options.key_max_in_flight > 0, "a consumer with key_max_in_flight"),
        (!options.topic_key_max_in_flight.is_empty(), "a consumer with topic_key_max_in_flight"),
    ];
    refused.iter().find(|(is_set, _)| *is_set).map_or(Ok(()), |(_, what)| Err(unsupported(what)))
}

impl Drop for ClusterConsumer {
    fn drop(&mut self) {
        self.close();
    }
}

impl Session {
    fn is_orderly(&self) -> bool {
        self.options.order == ConsumeOrder::Orderly
    }

    /// Gives the jobs of the last poll their visibility timeout.
    fn poll_again(&self) {
        if !self.is_listener && self.leases.lock().end_keeping() {
            self.keeper.wakeup();
        }
    }

    /// Lets the next poll ask each broker.
    pub(super) fn poll_all_brokers(&self) {
        self.scheduler.lock().doubt_all();
        self.changed.count_up();
    }

    fn is_usable(&self) -> bool {
        self.client.check().is_ok()
    }

    /// An outage repeats its failures, so most of them are not logged.
    fn warn(&self, error: &Error, effect: &str) {
        if self.is_usable() && self.warnings.allows() {
            tracing::warn!(%error, group = &*self.copies.group, "{effect}");
        }
    }

    /// Waits until `is_done`, which is asked again after each change, or until the deadline.
    fn wait_until(&self, deadline: Instant, is_done: impl Fn() -> bool) -> bool {
        loop {
            let seen = self.changed.get();
            if is_done() {
                return true;
            }
            if !self.changed.wait_past(seen, Some(deadline)) {
                return is_done();
            }
        }
    }

    /// Waits until the brokers have the acknowledgements and the copies so far.
    fn flush(&self) -> Result<()> {
        let deadline = Instant::now() + self.client.timeout;
        let ending = || self.leases.lock().ids_in(&[State::Deferred, State::Copying]);
        let begun = ending();
        let is_copied = self.wait_until(deadline, || !ending().iter().any(|it| begun.contains(it)));
        let mark = self.leases.lock().mark();
        let is_sent =
            self.wait_until(deadline, || self.leases.lock().is_sent_up_to(mark)) && is_copied;
        let mut leases = self.leases.lock();
        let cause = leases.last_error.clone();
        if is_sent && !std::mem::take(&mut leases.has_lost_one) {
            return Ok(());
        }
        let cause = cause.map_or("the broker is down".to_owned(), |cause| cause.to_string());
        let what = format!("the end of an attempt has not reached its broker: {cause}");
        Err(Error::new(Status::BrokerUnavailable, what).advise("the message can be redelivered"))
    }
}

impl Member for ClusterConsumer {
    fn group(&self) -> &str {
        &self.session.copies.group
    }

    fn assigned(&self) -> Vec<(String, i32)> {
        let Session { client, options, .. } = &*self.session;
        let of_topic = |topic: &String| {
            let count = client.known_route(topic).map_or(0, |route| route.queues.len());
            (0..).take(count).map(|number| (topic.clone(), number)).collect::<Vec<_>>()
        };
        if self.is_at_end() {
            return Vec::new();
        }
        options.subscriptions.keys().flat_map(of_topic).collect()
    }

    fn poll(&self, max_messages: usize, timeout: Duration) -> Result<Vec<Delivery>> {
        let session = &self.session;
        session.client.check()?;
        session.poll_again();
        let deadline = Instant::now().checked_add(timeout);
        let watch = session.interrupts.watch();
        loop {
            let seen = session.changed.get();
            watch.check()?;
            if self.is_at_end() {
                return Ok(Vec::new());
            }
            let (found, again_at) = session.take(max_messages)?;
            if !found.is_empty() || deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                return Ok(found);
            }
            session.changed.wait_past(seen, Some(deadline.map_or(again_at, |it| it.min(again_at))));
        }
    }

    fn poll_async(&self, max_messages: usize) -> Result<Polled> {
        let session = &self.session;
        session.client.check()?;
        session.poll_again();
        let seen = session.changed.get();
        session.interrupts.watch().check()?;
        if self.is_at_end() {
            return Err(Error::new(Status::StoreClosed, "the consumer was closed"));
        }
        let (found, again_at) = session.take(max_messages)?;
        if !found.is_empty() {
            return Ok(Polled::Messages(found));
        }
        *session.has_tasks.lock() = true;
        let wait = WaitFuture::new(Arc::clone(&session.changed), seen + 1);
        Ok(Polled::Nothing(ConsumerWait::new(vec![wait], Some(again_at))))
    }

    fn interrupt(&self) {
        if !self.session.client.is_of_parent() {
            self.session.interrupts.raise();
            self.session.changed.count_up();
        }
    }

    fn commit(&self) -> Result<()> {
        self.session.client.check()?;
        self.session.flush()
    }

    fn seek(&self, _: &str, _: i32, _: QueueOffset) -> bool {
        false
    }

    fn close(&self) {
        if let Err(error) = self.leave(false) {
            tracing::warn!(%error, group = self.group(), "a consumer has left its group");
        }
    }

    fn abandon(&self) {
        if self.session.options.crash_limit().is_some() {
            // The program ends with an error of its own.
            let _ = self.leave(true);
        }
    }

    fn is_closed(&self) -> bool {
        self.session.is_closed.load(Ordering::SeqCst)
    }

    fn is_at_end(&self) -> bool {
        self.session.is_stopped.load(Ordering::SeqCst) || !self.session.is_usable()
    }

    fn check_store(&self) -> Result<()> {
        self.session.client.check()
    }

    fn acknowledge(&self, delivery: &Delivery) -> bool {
        let session = &self.session;
        session.is_usable() && session.acknowledge(delivery.delivery_id())
    }

    fn retry_later(&self, delivery: &Delivery) -> Result<bool> {
        DeliveryOwner::fail(&*self.session, delivery, Failure::Retry)
    }

    fn retry_all_later(&self, deliveries: &[Delivery]) -> Result<()> {
        let session = &self.session;
        session.client.check()?;
        let ending = |one: &Delivery| Ending::Failed(Failure::Retry, one.reason());
        let defers = session.defers_endings.load(Ordering::Relaxed);
        let (delayed, others): (Vec<_>, Vec<_>) = deliveries.iter().partition(|one| {
            !defers && session.is_delayed(&ending(one), one.message().reconsume_times())
        });
        let endings: Vec<_> =
            delayed.iter().map(|one| (one.delivery_id(), State::Held, ending(one))).collect();
        let ended = session.end_attempts(&endings).into_iter().zip(delayed);
        let ended = ended.map(|(result, one)| result.inspect(|_| one.forget_error()));
        let all = ended.chain(others.into_iter().map(|one| self.retry_later(one)));
        all.map(|result| result.map(drop)).fold(Ok(()), Result::and)
    }

    fn give_back(&self, delivery: &Delivery) -> bool {
        self.session.release(delivery)
    }

    /// In an orderly queue, each POP counts as an attempt. A snooze needs none.
    fn unpark(&self, delivery: &Delivery) -> bool {
        let session = &self.session;
        let is_orderly = |lease: &mut Lease| lease.handle.is_orderly();
        if session.is_usable()
            && session.leases.lock().get_held(delivery.delivery_id()).is_some_and(is_orderly)
        {
            return session.snooze(delivery, Duration::ZERO).unwrap_or(false);
        }
        session.release(delivery)
    }

    fn keeps_leases(&self) -> bool {
        self.session.leases.lock().keeps
    }

    fn defer_endings(&self) {
        self.session.defers_endings.store(true, Ordering::Relaxed);
    }

    fn stop_polls(&self) {
        if !self.session.client.is_of_parent() {
            self.session.is_stopped.store(true, Ordering::SeqCst);
            self.session.changed.count_up();
        }
    }
}

impl DeliveryOwner for Session {
    fn extend(&self, message: &Receipt, time: Duration) -> bool {
        let is_held = self.is_usable() && self.leases.lock().extend(message.queue_index, time);
        if is_held {
            self.keeper.wakeup();
        }
        is_held
    }

    fn set_started(&self, message: &Receipt, _: bool) -> bool {
        self.is_usable() && self.leases.lock().get_held(message.queue_index).is_some()
    }

    fn fail(&self, delivery: &Delivery, failure: Failure) -> Result<bool> {
        self.client.check()?;
        let ending = Ending::Failed(failure, delivery.reason());
        self.end_for_program(delivery.delivery_id(), ending).inspect(|_| delivery.forget_error())
    }

    fn snooze(&self, delivery: &Delivery, delay: Duration) -> Result<bool> {
        self.client.check()?;
        let ending = Ending::Snoozed(delay);
        self.end_for_program(delivery.delivery_id(), ending).inspect(|_| delivery.forget_error())
    }

    fn acknowledge_with_result(&self, _: &Delivery, _: &[u8]) -> Result<bool> {
        self.client.check()?;
        Err(unsupported("a result"))
    }

    fn release(&self, delivery: &Delivery) -> bool {
        let ending = Ending::GivenBack(Blame::Nothing);
        self.is_usable() && self.end_for_program(delivery.delivery_id(), ending).unwrap_or(false)
    }

    fn is_revoked(&self, _: &Delivery) -> bool {
        false
    }

    fn must_stop(&self, _: &Delivery) -> bool {
        false
    }
}
