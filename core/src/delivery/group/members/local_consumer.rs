//! A member of a group in the process that writes to the store.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use cairnlog_log::MessageView;
use cairnlog_log::internals::read_at;

use super::membership::{Membership, PAUSE_AFTER_ERROR};
use crate::delivery::dispatch::Dispatcher;
use crate::delivery::group::backlog::moved::newest_copy;
use crate::delivery::group::consumers::consumer::Member;
use crate::delivery::group::consumers::delivery::{Delivery, DeliveryOwner, Receipt, Receiver};
use crate::delivery::group::consumers::interrupts::Interrupts;
use crate::delivery::group::consumers::wake::{ConsumerWait, Polled};
use crate::delivery::group::moves::MovedJobs;
use crate::delivery::group::options::{ConsumeMode, ConsumerOptions};
use crate::delivery::group::registry::groups::Groups;
use crate::delivery::group::retries::backoff::{Backoff, Failure};
use crate::delivery::group::rules::history::Cause;
use crate::delivery::group::rules::isolation::CrashLimit;
use crate::delivery::group::rules::keys::KeyLimits;
use crate::delivery::group::rules::state::{Awaited, Joining, Next, Purpose};
use crate::delivery::read::{Reading, WaitFuture};
use crate::filter::Filter;
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::AttemptEnd;
use crate::runtime::service::{ServiceThread, Signal, Wake};
use crate::runtime::watermark::Watermark;
use crate::sys::sync::Mutex;
use crate::types::offset::{PhysicalOffset, QueueOffset};
use crate::types::status::Status;
use crate::writer::Writer;

/// For so long, a poll waits for a thread that reads one of its queues, also after its timeout.
/// Otherwise it would find nothing in a busy group, although messages are ready.
pub(crate) const BUSY_QUEUE_WAIT: Duration = Duration::from_millis(500);

/// A queue, and a number that only its consumer knows. With [`ConsumeMode::Broadcasting`], that is
/// the queue offset of its next message. Otherwise it is for how many more milliseconds the queue
/// pauses.
pub(crate) type QueueResumePoint = ((String, i32), u64);

/// Where the consumer of a member runs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Origin {
    pub(crate) process: u32,
    /// Identifies the process in a shared store. Process ids do not, because containers have their
    /// own.
    pub(crate) session: Option<u64>,
    pub(crate) is_listener: bool,
}

/// A member of a group. Its methods are those of [`Consumer`](crate::delivery::group::Consumer).
#[derive(Debug)]
pub(crate) struct LocalConsumer {
    pub(in crate::delivery::group) member: Arc<Membership>,
    interrupts: Interrupts,
    /// Sends back messages that the listener has not acknowledged within the visibility timeout.
    /// `None` without a listener or without a time limit.
    timeouts: Option<ServiceThread>,
    /// The version of the store's queues that the group knows.
    known: AtomicU64,
    closed: AtomicBool,
    left: AtomicBool,
}

impl LocalConsumer {
    /// Joins a group. The caller has checked its name and the options.
    pub(crate) fn join(
        writer: Arc<Writer>,
        reading: Reading,
        dispatcher: Arc<Dispatcher>,
        groups: &Arc<Groups>,
        group: &str,
        mut options: ConsumerOptions,
        Origin { process, session, is_listener }: Origin,
    ) -> Result<Self> {
        let is_clustering = options.mode == ConsumeMode::Clustering;
        if is_clustering {
            let retries = groups.retry_topics(group, options.subscriptions.keys());
            options.subscriptions.extend(retries.into_iter().map(|topic| (topic, Filter::all())));
        }
        // In a shared store, a consumer with `auto_extend` must show that its process runs.
        let timeout = options.timeout();
        let has_timeout = !timeout.is_zero()
            && (!options.auto_extend || session.is_some())
            && (!is_listener || options.timeout_of_listener().is_some());
        let backoff = Backoff::new(&options, &writer.options)?;
        let crash_limit =
            options.crash_limit().map(|max| CrashLimit { max, process: groups.process(session) });
        let untracked_before = groups.offsets.untracked_before(group);
        let joining = Joining {
            topics: options.subscriptions.clone().into_iter().collect(),
            order: options.order,
            max_in_hand: options.max_in_hand,
            max_in_flight: options.max_in_flight,
            max_per_second: options.max_per_second,
            group_max_in_flight: options.group_max_in_flight,
            group_rate: options.group_rate,
            key_limits: KeyLimits::new(options.key_max_in_flight, options.key_limits_by_topic()),
            is_competing: options.competing,
            crash_limit,
            consume_timeout: has_timeout.then_some(timeout),
            stall_timeout: (!timeout.is_zero()).then_some(timeout),
            auto_extend: options.auto_extend,
            keeps_leases: has_timeout && options.keeps_leases(),
            is_remote: session.is_some(),
            is_listener,
            process,
        };
        let (group, id) = groups.join(group, &options, joining, &writer, &reading)?;
        let member = Arc::new_cyclic(|member: &Weak<Membership>| Membership {
            writer,
            reading,
            dispatcher,
            groups: Arc::clone(groups),
            receiver: Receiver::new(Arc::clone(&group.name), member.clone()),
            group,
            id,
            timeouts: Arc::default(),
            options,
            backoff,
            untracked_before,
            missed: Mutex::default(),
        });
        let mut consumer = Self {
            member,
            interrupts: Interrupts::default(),
            timeouts: None,
            known: AtomicU64::new(u64::MAX),
            closed: AtomicBool::new(false),
            left: AtomicBool::new(false),
        };
        let has_thread = is_listener && has_timeout;
        #[cfg(test)]
        let has_thread = has_thread && {
            let manual = groups.manual_listeners.get();
            manual.map(|all| all.lock().push(Arc::downgrade(&consumer.member) as _)).is_none()
        };
        if has_thread {
            consumer.timeouts = Some(consumer.start_timeouts(timeout)?);
        }
        groups.joined.wakeup();
        consumer.find_queues();
        consumer.member.wake_others();
        Ok(consumer)
    }

    /// Claims the unacknowledged messages that the consumer got from an earlier leader of the
    /// store. Returns them as this leader knows them, without those that it cannot have.
    pub(crate) fn claim(&self, held: Vec<Receipt>) -> Vec<Receipt> {
        let claim = |one: Receipt| {
            let original = read_at(&self.member.reading.log, one.physical_offset).ok();
            let claimed = original.and_then(|message| self.claim_record(&one, &message, false));
            let copy = || newest_copy(&self.member.writer, &self.member.group.name, one.job);
            claimed.or_else(|| self.claim_record(&one, &copy()?, true))
        };
        held.into_iter().filter_map(claim).collect()
    }

    /// Claims the record of a receipt, or its copy. Returns the new receipt.
    fn claim_record(&self, one: &Receipt, message: &MessageView, is_copy: bool) -> Option<Receipt> {
        let member = &self.member;
        let known = (one.topic.clone(), one.queue_id);
        let (key, offset) = if is_copy {
            ((message.topic().into(), message.queue_id()), message.queue_offset().get())
        } else {
            (known.clone(), one.offset)
        };
        let offsets = offset..offset + u64::from(message.record().message_count_in(&key.0));
        let mut state = member.group.state.lock();
        let known_index = state.queue_index(&known)?;
        let known_epoch = state.position(known_index)?.epoch();
        let (queue_index, epoch) =
            state.claim(member.id, &key, &offsets, one.failed_attempts, member.now())?;
        let limited = state.key_limits().key_of(&member.group.name, &key.0, message);
        state.count_key(queue_index, offset, limited);
        if is_copy {
            let copy = ((queue_index, offset, epoch), message.physical_offset());
            state.forward((known_index, one.offset, known_epoch), copy);
        }
        member.unlock(state);
        Some(Receipt { queue_index: known_index as u64, epoch: known_epoch, ..one.clone() })
    }

    /// Continues as the consumer has left its queues with an earlier leader of the store. Call this
    /// after [`LocalConsumer::claim`]. With [`ConsumeMode::Broadcasting`], returns where the
    /// consumer now is in each queue.
    pub(crate) fn resume(&self, queues: Vec<QueueResumePoint>) -> Vec<QueueResumePoint> {
        let is_broadcasting = self.member.options.mode == ConsumeMode::Broadcasting;
        let mut state = self.member.group.state.lock();
        let now = self.member.now();
        for (queue, number) in queues {
            let Some(queue_index) = state.queue_index(&queue) else { continue };
            if is_broadcasting {
                state.change(queue_index, |position| position.store(number));
            } else if let Some(until) = now.checked_add(Duration::from_millis(number)) {
                state.resume_backoff(queue_index, until);
            }
        }
        let changed = if is_broadcasting { state.take_changed() } else { Vec::new() };
        changed.into_iter().map(|one| ((*one.key).clone(), one.next)).collect()
    }

    /// Ends a failed attempt. Returns false if the member does not hold the message.
    pub(crate) fn fail(&self, delivery: &Delivery, failure: Failure) -> Result<bool> {
        self.member.fail_all(std::slice::from_ref(delivery), failure)
    }

    /// Like [`Delivery::snooze`].
    pub(crate) fn snooze(&self, delivery: &Delivery, delay: Duration) -> Result<bool> {
        self.member.snooze(delivery, delay)
    }

    /// The consumer, for [`Delivery::new`].
    pub(crate) fn receiver(&self) -> &Arc<Receiver> {
        &self.member.receiver
    }

    /// Lets the visibility timeout of a message end after `time`. Returns whether the member holds
    /// the message.
    pub(crate) fn extend_at(&self, message: &Receipt, time: Duration) -> bool {
        self.member.extend(message, time)
    }

    /// Leaves the group, because the process of the consumer has gone.
    pub(crate) fn leave_after_death(&self) {
        self.leave_after(Cause::Death);
        self.close();
    }

    /// Leaves the group, because the consumer joins again. That counts nothing for its messages.
    pub(crate) fn leave_for_rejoining(&self) {
        self.leave_after(Cause::Release);
        self.close();
    }

    /// Records that the process of the consumer runs.
    pub(crate) fn note_alive(&self) {
        self.member.group.state.lock().note_alive(self.member.id);
    }

    /// Does nothing unless the member counts crashes.
    fn leave_after(&self, cause: Cause) {
        if self.member.options.crash_limit().is_some() && self.check_store().is_ok() {
            // Otherwise a waiting poll could take the messages again.
            self.stop_polls();
            let no_retry = self.member.group.retries.write();
            self.member.group.state.lock().take_back(self.member.id, cause);
            drop(no_retry);
            self.close();
        }
    }

    /// Records whether work on a message has started. Returns whether the member holds it.
    pub(crate) fn set_started_at(&self, message: &Receipt, is_started: bool) -> bool {
        self.member.set_started(message, is_started)
    }

    /// Acknowledges messages. Returns whether the member held the first one.
    pub(crate) fn acknowledge_all(&self, receipts: &[Receipt]) -> bool {
        let addresses = receipts.iter().map(Receipt::address);
        let was_held = !receipts.is_empty()
            && self.member.finish_all(addresses, Some(AttemptEnd::Acknowledged));
        receipts.iter().for_each(|receipt| self.member.writer.endings.notify(|| receipt.job));
        was_held
    }

    /// Stores a result under each id of a job, and acknowledges it. Returns whether the member held
    /// it.
    pub(crate) fn acknowledge_with_result(
        &self,
        receipt: &Receipt,
        ids: &[String],
        result: &[u8],
    ) -> Result<bool> {
        self.member.finish_with_result(receipt, ids, result)
    }

    /// Gives a message back for redelivery. Returns whether the member held it.
    pub(crate) fn release_at(&self, receipt: &Receipt) -> bool {
        self.member.release_at(receipt.address())
    }

    /// Whether the member can still acknowledge a message.
    pub(crate) fn holds(&self, receipt: &Receipt) -> bool {
        self.member.group.state.lock().holds(self.member.id, receipt.address())
    }

    /// The record of an unacknowledged message. If retention has moved it, this is its copy.
    pub(crate) fn record_of(&self, receipt: &Receipt) -> PhysicalOffset {
        self.member.group.state.lock().copy_of(receipt.address()).unwrap_or(receipt.physical_offset)
    }

    fn start_timeouts(&self, timeout: Duration) -> Result<ServiceThread> {
        let member = Arc::clone(&self.member);
        // No event tells this thread that a stopped process has lost its kept leases.
        let timeout = if member.options.keeps_leases() { timeout / 15 } else { timeout };
        let body = move |signal: &Signal| {
            let mut pause = timeout;
            while signal.wait(Some(pause)) != Wake::Stopped {
                pause = match member.send_back_overdue() {
                    // A message that the listener gets during the pause is due after `timeout`.
                    Ok(next) => next.map_or(timeout, |next| next.min(timeout)),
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

    /// The messages of one poll. `now` is the store's time, `deadline` real time.
    fn take(&self, asked: usize, now: Instant, deadline: Option<Instant>) -> Result<Vec<Delivery>> {
        self.take_for(Purpose::Poll, self.member.options.per_poll(asked), now, deadline)
    }

    /// Messages of the first queue that has any. The queues are in the order of their priorities.
    pub(super) fn take_for(
        &self,
        purpose: Purpose,
        max_messages: usize,
        now: Instant,
        deadline: Option<Instant>,
    ) -> Result<Vec<Delivery>> {
        let group = &self.member.group;
        let id = self.member.id;
        let mut failure = None;
        let mut busy_since = None;
        loop {
            let mut busy_priority = None;
            for step @ (priority, _) in self.member.round(now) {
                // The other thread may leave a message that is more urgent than all that follow.
                if busy_priority.is_some_and(|busy| busy != priority) {
                    break;
                }
                let mut next = group.state.lock().next_fetch(id, step, purpose, self.member.now());
                while let Next::Fetch(fetch) = next {
                    let source = fetch.source;
                    next = match (self.member.read(fetch, max_messages), source) {
                        (Ok(found), _) if !found.is_empty() => return Ok(found),
                        (Ok(_), Some(source)) => {
                            group.state.lock().fetch_at(id, source, purpose, self.member.now())
                        }
                        (read, _) => {
                            failure = read.err().or(failure);
                            Next::Nothing
                        }
                    };
                }
                if matches!(next, Next::Busy) {
                    busy_priority = Some(priority);
                }
            }
            let mut state = group.state.lock();
            if state.needs_new_round(id) {
                continue;
            }
            let is_over = |deadline: Instant| {
                let now = Instant::now();
                deadline <= now && *busy_since.get_or_insert(now) + BUSY_QUEUE_WAIT <= now
            };
            if busy_priority.is_none() || deadline.is_some_and(is_over) {
                return failure.map_or_else(|| Ok(Vec::new()), Err);
            }
            // Another thread is reading a queue, and may leave messages there for this one.
            if state.is_busy(id) {
                group.read_ended.wait_for(&mut state, BUSY_QUEUE_WAIT);
            }
        }
    }

    /// Logs a warning if the consumer has got none of the ready messages for a long time.
    fn log_why_idle(&self, now: Instant) {
        let mut state = self.member.group.state.lock();
        let id = self.member.id;
        let lacks_acks = state.should_warn_of_missing_acks(id, now);
        let waits = state.waits_for_suspect(id, now);
        drop(state);
        let group = self.group();
        let max_in_hand = self.member.options.max_in_hand;
        if lacks_acks {
            let what = "a consumer gets no more messages until it acknowledges some of its \
                        unacknowledged ones";
            tracing::warn!(group, max_in_hand, "{what}");
        }
        if waits {
            let what = "a consumer gets no jobs for now: a job that is suspected of crashes runs \
                        alone in its process, after the running ones have ended";
            tracing::warn!(group, "{what}");
        }
    }

    /// Adds queues to the group that it does not know yet. Returns false if there is no new queue.
    pub(in crate::delivery::group) fn find_queues(&self) -> bool {
        let version = self.member.reading.queues.version();
        let has_new = self.known.load(Ordering::Acquire) != version;
        if has_new {
            self.member.groups.find_queues(&self.member.group);
            self.known.store(version, Ordering::Release);
        }
        has_new
    }

    /// A wait for new messages in the consumer's queues, new queues and changes of the group.
    fn wait_for_change(&self) -> ConsumerWait {
        let group = &self.member.group;
        let queues = &self.member.reading.queues;
        let next = |mark: Arc<Watermark>| {
            let end = mark.get() + 1;
            (mark, end)
        };
        let wait = |(mark, end): &(Arc<Watermark>, u64)| WaitFuture::new(Arc::clone(mark), *end);
        let topics = self.member.options.subscriptions.keys();
        let mut marks: Vec<_> = topics.map(|topic| next(queues.count_of(topic))).collect();
        self.find_queues();
        let state = group.state.lock();
        let id = self.member.id;
        marks.push((Arc::clone(&group.changed), state.generation() + 1));
        let assigned = state.assigned(id);
        let now = self.member.now();
        let due = state.next_change(id, now);
        let own_due = state.next_own_change(id, now);
        drop(state);
        let mut waits: Vec<_> = marks.iter().map(wait).collect();
        let ends = assigned.iter().filter_map(|(topic, queue_id)| queues.end_of(topic, *queue_id));
        for end in ends.map(next) {
            waits.push(wait(&end).watching(&self.member.dispatcher));
            marks.push(end);
        }
        let due = due.map(|due| self.member.reading.clock.real_time(due));
        let awaited = Arc::new(Awaited { marks, due: own_due, dropped_at: OnceLock::new() });
        group.state.lock().begin_wait(self.member.id, Arc::clone(&awaited));
        ConsumerWait::new(waits, due).of(awaited, Arc::clone(&self.member.reading.clock))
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
        let group = &self.member.group;
        let id = self.member.id;
        let dispatcher = &self.member.dispatcher;
        let mut was_blocked = false;
        let mut has_dispatched = false;
        let mut polling = None;
        let interrupts = self.interrupts.watch();
        loop {
            self.member.writer.log.check_readable()?;
            if self.member.groups.is_ending() && !self.is_closed() {
                return Err(Error::new(Status::StoreClosed, "the store is being closed"));
            }
            if self.is_at_end() {
                return Ok(Vec::new());
            }
            interrupts.check()?;
            let dispatched = dispatcher.dispatched();
            let seen = dispatched.get();
            let failures = dispatcher.failures();
            self.find_queues();
            polling.get_or_insert_with(|| self.member.begin_poll());
            let generation = group.state.lock().generation();
            let found = self.take(max_messages, looked, deadline)?;
            if !found.is_empty() {
                return Ok(found);
            }
            let blocked = dispatcher.blocked();
            let now = clock.now();
            self.log_why_idle(now);
            if was_blocked || deadline.is_some_and(|deadline| deadline <= clock.real_time(now)) {
                // A read dispatches what its queue lacks. But nothing reads a new queue before its
                // first message is dispatched.
                if !std::mem::replace(&mut has_dispatched, true) {
                    dispatcher.refresh();
                    if self.find_queues() {
                        continue;
                    }
                }
                let error = group.state.lock().error(id).or(blocked);
                return error.map_or(Ok(Vec::new()), Err);
            }
            was_blocked = blocked.is_some();
            let change = if was_blocked {
                Some(now + PAUSE_AFTER_ERROR)
            } else {
                group.state.lock().next_change(id, looked)
            };
            looked = now;
            let until =
                [deadline, change.map(|time| clock.real_time(time))].into_iter().flatten().min();
            dispatcher.wait_past(dispatched, seen, until, || {
                self.is_closed()
                    || interrupts.is_raised()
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
        self.member.finish(delivery, Some(AttemptEnd::Acknowledged))
    }

    fn retry_later(&self, delivery: &Delivery) -> Result<bool> {
        self.fail(delivery, Failure::Retry)
    }

    fn give_back(&self, delivery: &Delivery) -> bool {
        self.member.release_at(delivery.address())
    }

    fn retry_all_later(&self, deliveries: &[Delivery]) -> Result<()> {
        // A listener can have no time limit, and would keep the messages for ever after an error.
        let sent = self.member.fail_all(deliveries, Failure::Retry);
        sent.map(drop).inspect_err(|_| self.member.postpone(deliveries))
    }

    fn interrupt(&self) {
        if self.check_store().is_ok() {
            self.interrupts.raise();
            self.member.group.state.lock().wake();
            self.member.wake_others();
        }
    }

    fn commit(&self) -> Result<()> {
        self.member.writer.log.check_readable()?;
        self.member.groups.persist()
    }

    fn seek(&self, topic: &str, queue_id: i32, offset: QueueOffset) -> bool {
        let queue = (topic.to_owned(), queue_id);
        let end = self.member.reading.end(topic, queue_id);
        if end.is_ok_and(|end| offset.get() > end) {
            return false;
        }
        let _polling = self.member.begin_poll();
        let Membership { writer, groups, dispatcher, options, .. } = &*self.member;
        let moved = MovedJobs { writer, groups, dispatcher, group: self.group(), topic };
        if !self.assigned().contains(&queue)
            || options.mode == ConsumeMode::Clustering && moved.go_to(queue_id, offset).is_err()
        {
            return false;
        }
        let mut state = self.member.group.state.lock();
        let queue_index = state.queue_index(&queue);
        let moved =
            queue_index.and_then(|at| state.change(at, |position| position.seek(offset.get())));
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

    fn abandon(&self) {
        self.leave_after(Cause::Error);
    }

    fn keeps_leases(&self) -> bool {
        self.member.group.state.lock().keeps_leases(self.member.id)
    }

    fn note_stop(&self) {
        if self.check_store().is_ok() {
            self.member.group.state.lock().note_stop(self.member.id);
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
        self.member.writer.log.check_readable()
    }

    fn poll_async(&self, max_messages: usize) -> Result<Polled> {
        let found = self.poll(max_messages, Duration::ZERO)?;
        if !found.is_empty() {
            return Ok(Polled::Messages(found));
        }
        let _polling = self.member.begin_poll();
        let wait = self.wait_for_change();
        // Look again, because the wait does not notice what happened before it began.
        if self.is_at_end() {
            let what = if self.is_closed() { "consumer" } else { "store" };
            return Err(Error::new(Status::StoreClosed, format!("the {what} was closed")));
        }
        self.interrupts.watch().check()?;
        let found = self.take(max_messages, self.member.now(), None)?;
        Ok(if found.is_empty() { Polled::Nothing(wait) } else { Polled::Messages(found) })
    }
}

impl Drop for LocalConsumer {
    fn drop(&mut self) {
        // In a forked child, threads that exist only in the parent may hold the locks of the group.
        if !self.member.writer.log.is_of_parent() {
            self.close();
        }
    }
}
