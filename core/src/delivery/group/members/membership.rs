//! Reads the messages of one member of a group.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cairnlog_log::MessageView;

use crate::collections::OrderedMap;
use crate::delivery::dispatch::Dispatcher;
use crate::delivery::group::consumers::delivery::{Delivery, DeliveryRoute, Receiver};
use crate::delivery::group::moves::{Missed, drop_repeats};
use crate::delivery::group::options::{ConsumeMode, ConsumerOptions, StartFrom};
use crate::delivery::group::registry::groups::{Group, Groups};
use crate::delivery::group::retries::backoff::{Backoff, Outcome};
use crate::delivery::group::rules::history::{Crashes, existed_before};
use crate::delivery::group::rules::order::ConsumeOrder;
use crate::delivery::group::rules::position::{MemberId, PriorAttempts, Read};
use crate::delivery::group::rules::rate::instant_and_wall_ms;
use crate::delivery::group::rules::record::{first_topic, is_retry, time_to_live};
use crate::delivery::group::rules::state::{Address, Fetch, GroupState, Next, QueueKey, Step};
use crate::delivery::group::warnings::warn_of_crashing_job;
use crate::delivery::read::{QueueBatch, ReadRequest, Reading};
use crate::filter::Filter;
use crate::jobs::Identity;
use crate::runtime::error::Result;
use crate::runtime::metrics::{AttemptEnd, Measured};
use crate::runtime::service::Signal;
use crate::sys::sync::{Mutex, MutexGuard};
use crate::types::names::is_retry_topic;
use crate::types::offset::QueueOffset;
use crate::types::status::ReadOutcome;
use crate::types::status::Status;
use crate::writer::Writer;

/// The backoff after a queue could not be read, or a message could not be appended to the retry
/// topic.
pub(super) const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(1);
/// The most messages of one read, while a member passes messages whose keys are full.
const MAX_PASSED_AT_ONCE: usize = 256;

/// Reads messages for one member of a group. *Sends back* those that fail: appends a copy to the
/// retry topic or to the dead-letter topic.
#[derive(Debug)]
pub(in crate::delivery::group) struct Membership {
    pub(in crate::delivery::group) writer: Arc<Writer>,
    pub(in crate::delivery::group) reading: Reading,
    pub(in crate::delivery::group) dispatcher: Arc<Dispatcher>,
    pub(in crate::delivery::group) groups: Arc<Groups>,
    pub(in crate::delivery::group) group: Arc<Group>,
    pub(in crate::delivery::group) id: MemberId,
    pub(in crate::delivery::group) receiver: Arc<Receiver>,
    /// Wakes the thread that sends back overdue messages.
    pub(in crate::delivery::group) timeouts: Arc<Signal>,
    pub(in crate::delivery::group) options: ConsumerOptions,
    pub(in crate::delivery::group) backoff: Backoff,
    /// The group may have delivered each message before this physical offset.
    pub(in crate::delivery::group) untracked_before: u64,
    /// With broadcasting, what the member has missed, by the index of the queue.
    pub(super) missed: Mutex<OrderedMap<usize, Missed>>,
}

/// A poll of a member, which cannot stall until this is dropped.
#[derive(Debug)]
pub(in crate::delivery::group) struct Polling<'m>(&'m Membership);

impl Drop for Polling<'_> {
    fn drop(&mut self) {
        let now = self.0.now();
        self.0.group.state.lock().end_poll(self.0.id, now);
    }
}

impl Membership {
    pub(in crate::delivery::group) fn now(&self) -> Instant {
        self.reading.clock.now()
    }

    /// Wakes the polls and tasks that wait in the group.
    pub(super) fn wake_others(&self) {
        self.group.wake_tasks();
        self.dispatcher.interrupt();
    }

    /// Unlocks the state. If offsets have changed, wakes the service that saves them.
    pub(super) fn unlock(&self, mut state: MutexGuard<'_, GroupState>) {
        let must_wake_saver = state.take_saver_wakeup();
        drop(state);
        if must_wake_saver {
            self.groups.changed();
        }
    }

    /// Locks the state for a call that shows that the member is active.
    pub(super) fn lock_as_active(&self) -> MutexGuard<'_, GroupState> {
        let mut state = self.group.state.lock();
        // A sole member saves the time that it takes to read the clock.
        if state.has_several() {
            state.mark_active(self.id, self.now());
        }
        state
    }

    /// Begins a poll. A stalled member gets its share of the queues back.
    pub(in crate::delivery::group) fn begin_poll(&self) -> Polling<'_> {
        let mut state = self.group.state.lock();
        let was_stalled = state.begin_poll(self.id);
        let had_kept = state.poll_again(self.id);
        self.unlock(state);
        if was_stalled || had_kept {
            self.wake_others();
        }
        Polling(self)
    }

    /// One round through the member's queues. These include its share of the queues of members
    /// that have stalled by now.
    pub(in crate::delivery::group) fn round(&self, now: Instant) -> Vec<Step> {
        let mut state = self.group.state.lock();
        state.extend_after_pause(|| self.groups.pauses.has_recent().then(|| self.now()));
        // `now` can be from before a long wait.
        let stalled = if state.has_several() { state.review(self.now()) } else { Vec::new() };
        let round = state.round(self.id, now);
        self.unlock(state);
        for process in &stalled {
            let what = "a consumer has done nothing for consume_timeout_ms; others with the same \
                        filter get its queues until it polls again";
            tracing::warn!(group = &*self.group.name, process, "{what}");
        }
        if !stalled.is_empty() {
            self.wake_others();
        }
        round
    }

    /// Reads a queue until it finds a message for this member, or until there is nothing more to
    /// read.
    pub(in crate::delivery::group) fn read(
        &self,
        mut fetch: Fetch,
        max_messages: usize,
    ) -> Result<Vec<Delivery>> {
        let mut to_pass = 0;
        loop {
            let wanted = max_messages.min(fetch.room);
            let all = (!fetch.kept_for.is_empty()).then(Filter::all);
            let filter = all.as_ref().unwrap_or(&fetch.filter);
            let batch = self.read_batch(&fetch.key, fetch.free.start, wanted.max(to_pass), filter);
            let found = batch.and_then(|batch| self.candidates(&fetch, batch));
            let now = self.now();
            let (mut messages, mut end) = match found {
                Ok(found) => found,
                // The later jobs go first, because only finishing them makes room for the units of
                // the moved ones.
                Err(error)
                    if fetch.source.is_some()
                        && self.options.order != ConsumeOrder::Orderly
                        && [Status::DiskFull, Status::DispatchBlocked]
                            .contains(&error.status()) =>
                {
                    (Vec::new(), fetch.free.start)
                }
                Err(error) => {
                    let until = now + PAUSE_AFTER_ERROR;
                    self.group.state.lock().fail_fetch(self.id, &fetch, error.clone(), until);
                    self.group.read_ended.notify_all();
                    return Err(error);
                }
            };
            let start = fetch.free.start;
            let mut state = self.group.state.lock();
            let has_keys = to_pass > 0 || state.key_limits().are_set();
            let must_repeat = has_keys && state.has_job_before(&fetch);
            let end_of = |queue: &QueueKey| self.end_of(queue);
            // Retention can have moved earlier jobs of this queue during the read.
            if must_repeat
                || self.options.order == ConsumeOrder::Orderly
                    && state.must_wait_for_linked(self.id, fetch.queue_index, &end_of, now)
                || has_keys && state.has_moved_job_for(self.id, fetch.queue_index, &end_of)
            {
                messages.clear();
                end = start;
            }
            let found = messages.iter().map(|message| {
                let offset = offset_in(&fetch.key, message);
                let count = message.record().message_count_in(&fetch.key.0);
                (offset..offset + u64::from(count), self.is_for_me(&state, &fetch, message))
            });
            let found = found.collect();
            let mut read = Read { epoch: fetch.epoch, range: start..end, found };
            let passed = messages.iter().zip(&read.found).find(|(_, (_, is_mine))| !is_mine);
            let absent = passed.and_then(|(job, _)| {
                let topic = first_topic(&self.group.name, &fetch.key.0, job);
                state.absent_filter(&topic, job).map(|filter| (topic, filter.to_string()))
            });
            let taken = if has_keys {
                let key_of = |it| state.key_limits().key_of(&self.group.name, &fetch.key.0, it);
                let keys: Vec<_> = messages.iter().map(key_of).collect();
                to_pass = MAX_PASSED_AT_ONCE.min(2 * keys.len());
                state.end_fetch_with_keys(self.id, &fetch, &mut read, &keys, wanted, now)
            } else {
                state.end_fetch(self.id, &fetch, &read, now)
            };
            if read.found.iter().any(|(_, is_mine)| !is_mine) {
                self.expire_kept(&mut state, &fetch, &messages, &read);
            }
            fetch.admission = None;
            let has_rate = state.has_rate();
            let again = (must_repeat
                || !read.range.is_empty() && taken.iter().all(Option::is_none))
            .then(|| state.fetch_at(self.id, fetch.queue_index, fetch.purpose, now));
            self.unlock(state);
            self.group.read_ended.notify_all();
            if let Some((topic, filter)) = absent {
                let what = "jobs wait for a filter that no consumer of the group has any more; \
                            start such a consumer, or drop the filter with the option \
                            forget_filter or with `cairnlog jobs --forget-filter`";
                tracing::warn!(group = &*self.group.name, topic, filter, "{what}");
            }
            match again {
                Some(Next::Fetch(next)) => fetch = next,
                Some(_) => return Ok(Vec::new()),
                None => {
                    let before = taken.iter().flatten().count();
                    let found = self.deliver(&fetch, messages, &read, &taken);
                    if has_rate && before > 0 {
                        let skipped = before - found.len();
                        let (now, wall_ms) = instant_and_wall_ms(&*self.reading.clock);
                        self.group.state.lock().save_window(
                            fetch.queue_index,
                            skipped,
                            now,
                            wall_ms,
                        );
                    }
                    if found.len() < before {
                        self.wake_others();
                    }
                    if before == 0 || !found.is_empty() {
                        return Ok(found);
                    }
                    match self.group.state.lock().fetch_at(
                        self.id,
                        fetch.queue_index,
                        fetch.purpose,
                        now,
                    ) {
                        Next::Fetch(next) => fetch = next,
                        _ => return Ok(found),
                    }
                }
            }
        }
    }

    /// Applies the TTL to the messages that this member leaves in the queue, because no member may
    /// ever read them again.
    fn expire_kept(
        &self,
        state: &mut GroupState,
        fetch: &Fetch,
        messages: &[MessageView],
        read: &Read,
    ) {
        for (message, (offsets, is_mine)) in messages.iter().zip(&read.found) {
            let clock = &*self.reading.clock;
            if !is_mine && let Some(left) = time_to_live(&fetch.key.0, message, clock) {
                let now = self.now();
                if let Some(ttl_end) = now.checked_add(left)
                    && state.expire_kept(fetch.queue_index, offsets, ttl_end, now)
                {
                    self.writer.log.counters().expired.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
    }

    /// The messages of a read that the member may take, and the queue offset up to which it has
    /// examined the queue.
    ///
    /// Cancelled jobs are left out before they count as running. So a cancellation that finds a
    /// job running knows that it does run.
    fn candidates(&self, fetch: &Fetch, batch: QueueBatch) -> Result<(Vec<MessageView>, u64)> {
        let end = end_of(&batch, fetch.free.start).min(fetch.free.end);
        debug_assert!(
            end == fetch.free.start
                || !self.reading.end(&fetch.key.0, fetch.key.1).is_ok_and(|last| last < end),
            "a group reads only messages that are there"
        );
        self.count_missed(fetch, &batch);
        let mut messages = batch.into_messages();
        drop_repeats(&mut messages, |copy| !self.is_repeat(fetch, copy));
        if fetch.admission.is_some() {
            messages.retain(|message| offset_in(&fetch.key, message) < fetch.free.end);
        }
        if !fetch.kept_for.is_empty() {
            messages.retain(|message| fetch.kept_for.iter().any(|filter| filter.matches(message)));
        }
        // A read can also span jobs that are running or finished.
        let is_ready = |message: &MessageView| {
            self.group.state.lock().is_ready(fetch.queue_index, offset_in(&fetch.key, message))
        };
        self.writer.drop_revoked(&self.group.name, &mut messages, is_ready)?;
        Ok((messages, end))
    }

    /// Ends a message that must not run, and returns false then. `crashes` is `None` for its first
    /// delivery.
    fn screen(&self, one: &Delivery, crashes: Option<Crashes>) -> bool {
        if let Some(crashes) = crashes
            && let Some(max) = self.options.crash_limit().filter(|max| crashes.reach(*max))
        {
            self.dead_letter_after_crashes(one, &crashes.reason(max));
        } else if crashes.is_none() && self.is_expired(one) {
            self.writer.log.counters().expired.fetch_add(1, Ordering::Relaxed);
            self.group.state.lock().count_expired(one.address());
            self.finish(one, None);
        } else if self.is_refused(one) {
            self.finish(one, None);
        } else {
            let ends = crashes.map_or(0, Crashes::ends);
            // One end can be that of an ordinary restart.
            if ends >= 2 && self.options.order == ConsumeOrder::Orderly {
                // Failed attempts can follow each other fast.
                let failed = one.reconsume_times().unsigned_abs();
                if failed == 0 || failed.saturating_add(ends).is_power_of_two() {
                    warn_of_crashing_job(&self.group.name, &one.topic(), &one.job_id(), ends);
                }
            }
            return true;
        }
        false
    }

    /// Makes a message that has reached `max_crashes` a dead letter.
    #[cold]
    fn dead_letter_after_crashes(&self, one: &Delivery, reason: &str) {
        let group = &*self.group.name;
        let id = one.job_id();
        one.note_error(reason);
        match self.send_back(one, Outcome::DeadLetter) {
            Ok(_) => tracing::warn!(group, id, "a job becomes a dead letter: {reason}"),
            Err(error) => {
                tracing::error!(%error, group, id, "a job cannot become a dead letter yet");
                self.postpone(std::slice::from_ref(one));
            }
        }
    }

    /// Whether the TTL of a message has ended before its first attempt.
    fn is_expired(&self, one: &Delivery) -> bool {
        let left = time_to_live(&one.route.queue.0, &one.message, &*self.reading.clock);
        left == Some(Duration::ZERO) && one.failed_attempts == 0
    }

    /// Whether a message is in the retry topic without having failed, and no filter of the group
    /// wants it.
    fn is_refused(&self, one: &Delivery) -> bool {
        is_retry_topic(&one.route.queue.0)
            && !is_retry(&one.message)
            && self.group.state.lock().refuses(self.id, &one.topic(), &one.message)
    }

    /// Marks a message as done. Returns false if the member does not have it. `end` is `None` for a
    /// message that has not run.
    pub(super) fn finish(&self, delivery: &Delivery, end: Option<AttemptEnd>) -> bool {
        let was_held = self.finish_all([delivery.address()], end);
        self.writer.endings.notify(|| Identity::of(&delivery.message.record()).id);
        was_held
    }

    /// Marks messages as done, under one lock. Returns whether the member held the first one.
    #[inline]
    pub(super) fn finish_all(
        &self,
        addresses: impl IntoIterator<Item = Address>,
        end: Option<AttemptEnd>,
    ) -> bool {
        if self.writer.log.check_readable().is_err() {
            return false;
        }
        let mut state = self.lock_as_active();
        let mut first = None;
        let mut count = 0;
        let mut wakes = false;
        for address in addresses {
            let (queue_index, offset, epoch) = state.resolve(address);
            let (is_done, frees) = state
                .finish(self.id, queue_index, |position| position.finish(self.id, offset, epoch));
            first.get_or_insert(is_done);
            count += u64::from(is_done);
            wakes |= frees;
        }
        self.unlock(state);
        if wakes {
            self.wake_others();
        }
        if let Some(end) = end {
            self.count_attempts(end, count);
        }
        first == Some(true)
    }

    pub(super) fn count_attempts(&self, end: AttemptEnd, count: u64) {
        self.writer.metrics.attempts_ended(end, count, self.reading.clock.wall_ms());
    }

    pub(super) fn read_batch(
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
        self.reading.read_files(&request)
    }

    /// The messages that the member has taken, and that may run.
    fn deliver(
        &self,
        fetch: &Fetch,
        messages: Vec<MessageView>,
        read: &Read,
        taken: &[Option<PriorAttempts>],
    ) -> Vec<Delivery> {
        let route = DeliveryRoute::new(Arc::clone(&fetch.key), &self.receiver);
        let mut deliveries = Vec::with_capacity(taken.len());
        for ((message, (offsets, _)), taken) in messages.into_iter().zip(&read.found).zip(taken) {
            let Some(PriorAttempts { failed_attempts, crashes, epoch }) = *taken else { continue };
            let was_delivered =
                crashes.is_some() || existed_before(&message, self.untracked_before);
            let delivery = Delivery {
                message,
                route: Arc::clone(&route),
                queue_index: fetch.queue_index,
                offset: offsets.start,
                epoch,
                failed_attempts,
                was_delivered,
            };
            if self.screen(&delivery, crashes) {
                deliveries.push(delivery);
            }
        }
        if let Some(first) = deliveries.first() {
            let lag_ms = self.reading.clock.age_ms(first.message.store_timestamp_ms());
            let lag_ns = lag_ms.saturating_mul(1_000_000);
            let count = deliveries.len() as u64;
            self.dispatcher.metrics().measured(Measured::ConsumerLag, lag_ns, count);
        }
        deliveries
    }

    /// Whether this member may get a message. A message of the retry topic goes to members that
    /// subscribe to the topic from which it came. If the group never consumed that topic, any
    /// member may get the message. It can be a dead letter of another group, for example.
    fn is_for_me(&self, state: &GroupState, fetch: &Fetch, message: &MessageView) -> bool {
        let topic = &*fetch.key.0;
        if !is_retry_topic(topic) {
            let is_wanted = fetch.kept_for.is_empty() || fetch.filter.matches(message);
            return is_wanted && !state.paused().has(topic);
        }
        let first = first_topic(&self.group.name, topic, message);
        if state.paused().has(&first) {
            return false;
        }
        first == topic
            || state.is_for(self.id, &first, message)
            || !state.has_begun(&first)
                && !self.groups.offsets.has_begun(&self.group.name, &first)
                && !self.groups.offsets.has_left(&self.group.name, &first)
    }

    /// Records the messages that retention removed before the group got them.
    fn count_missed(&self, fetch: &Fetch, batch: &QueueBatch) {
        if batch.outcome() != ReadOutcome::OffsetTooSmall {
            return;
        }
        let offsets = fetch.free.start..batch.min_offset().get();
        if self.options.mode == ConsumeMode::Broadcasting {
            self.missed.lock().entry(fetch.queue_index).or_default().add(offsets.clone());
            // A consumer that wants all messages begins at 0.
            if offsets.start == 0 && self.options.start() != StartFrom::Last {
                return;
            }
        }
        let missed = offsets.end.saturating_sub(offsets.start);
        let (topic, queue_id) = &*fetch.key;
        let group = &*self.group.name;
        tracing::warn!(group, topic, queue_id, missed, "messages were removed unread");
    }

    /// Whether a message is the copy of one that is not new to this member.
    #[cold]
    fn is_repeat(&self, fetch: &Fetch, message: &MessageView) -> bool {
        match self.options.mode {
            ConsumeMode::Clustering => self.groups.is_repeat(&self.group.name, message),
            ConsumeMode::Broadcasting => {
                !self.missed.lock().entry(fetch.queue_index).or_default().accepts(message)
            }
        }
    }

    /// The end of a queue, with the messages that are not dispatched yet.
    fn end_of(&self, queue: &QueueKey) -> u64 {
        let (topic, queue_id) = queue;
        self.writer.topics.end_of(topic, *queue_id)
    }
}

/// The queue offset of a message in the queue from which it was read.
pub(super) fn offset_in(queue: &QueueKey, message: &MessageView) -> u64 {
    message.offset_as_read_from(&queue.0, queue.1).get()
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

#[cfg(test)]
impl crate::delivery::group::registry::groups::TimesOut for Membership {
    fn time_out(&self) -> Result<()> {
        self.send_back_overdue().map(drop)
    }
}
