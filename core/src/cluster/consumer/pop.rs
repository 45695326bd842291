//! Takes messages from a broker with POP, and decides which of them the program gets.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cairnlog_log::MessageView;

use super::Session;
use super::leases::{Ending, Handle, Job, Lease, Leases, State};
use super::scheduler::Popped;
use super::sources::{CHECK_INTERVAL, Content, Source};
use crate::cluster::client::{Answer, Call, Records, code, is_unanswered, now_ms};
use crate::delivery::group::rules::record::is_retry;
use crate::delivery::group::{
    Delivery, EXCUSED_PER_CRASH, Failure, Outcome, Rate, Reason, Receipt, Receiver,
    warn_of_blocking_job,
};
use crate::files::codec::RecordView;
use crate::files::codec::pop::{pop_origin, pop_retry_topics};
use crate::files::codec::properties::{
    PROPERTY_ATTEMPTS, PROPERTY_CLOSES, PROPERTY_DELIVERED, PROPERTY_EXPIRES,
    PROPERTY_ORIGIN_GROUP, PROPERTY_POP_HANDLE,
};
use crate::protocol::remoting::Request;
use crate::runtime::error::{Error, Result};
use crate::types::names::RETRY_TOPIC_PREFIX;
use crate::types::status::Status;

/// The most messages that a broker returns for one POP.
const MAX_POPPED: usize = 32;
/// The most POPs of one call that find nothing for the program, beside one for each source, and the
/// most that are repeated because the queue was in use. After that, the call looks at its time.
const MAX_POPS: usize = 64;
const MAX_REPEATS: usize = 8;
/// A broker looks at fewer offsets of a queue for one POP.
const MAX_SPAN: u64 = 1 << 20;

/// What the record of a message does not say as the program must see it.
struct Taken {
    handle: Handle,
    attempts: i32,
    crashes: i32,
    /// Whether a broker has copied it after a lease had ended.
    is_revived: bool,
    /// Whether that was for another group, whose retry topic has the same name.
    is_foreign: bool,
}

impl Session {
    /// Returns messages if there are any now, and else when to look again.
    pub(super) fn take(&self, max_messages: usize) -> Result<(Vec<Delivery>, Instant)> {
        let mut failure = self.find_sources().err().and_then(|error| self.unless_outage(error));
        let sources = self.scheduler.lock().len();
        let mut repeats = 0;
        let mut misses = 0;
        // A member without room must not take notifications from the others.
        if let Err(again_at) = self.room(&mut self.leases.lock(), max_messages, Instant::now()) {
            return Ok((Vec::new(), again_at));
        }
        if let Some(delivery) = self.end_snooze() {
            return Ok((vec![delivery], Instant::now()));
        }
        self.probe()?;
        for _ in 0..MAX_POPS + sources {
            let now = Instant::now();
            self.watch(now);
            let count = match self.reserve(max_messages, now) {
                Ok(count) => count,
                Err(again_at) => return Ok((Vec::new(), again_at)),
            };
            let begun = self.scheduler.lock().begin_pop(count, now);
            let Some(request) = begun else {
                self.unreserve(count, 0);
                let again_at = self.scheduler.lock().next_at(now);
                let again_at = self.leases.lock().snoozed_until().unwrap_or(again_at).min(again_at);
                return failure.map_or(Ok((Vec::new(), again_at)), Err);
            };
            let mut outcome = self.pop(&request.source, count);
            while matches!(outcome, Ok((Popped::NoneYet, _))) && repeats < MAX_REPEATS {
                repeats += 1;
                std::thread::sleep(Duration::from_micros(100 << repeats));
                outcome = self.pop(&request.source, count);
            }
            let (popped, found) = outcome.unwrap_or_else(|error| {
                failure = self.unless_outage(error).or(failure.take());
                (Popped::Failed, Vec::new())
            });
            self.unreserve(count, found.len());
            self.scheduler.lock().end_pop(&request, popped);
            self.changed.count_up();
            if !found.is_empty() {
                return Ok((found, now));
            }
            misses += usize::from(matches!(popped, Popped::Nothing | Popped::Failed));
            if misses > sources {
                // The sweep is over, and the caller must look at its time.
                break;
            }
        }
        failure.map_or(Ok((Vec::new(), Instant::now())), Err)
    }

    /// Delivers a message of an orderly queue again whose snooze has ended.
    fn end_snooze(&self) -> Option<Delivery> {
        let now = Instant::now();
        let mut leases = self.leases.lock();
        self.room(&mut leases, 1, now).ok()?;
        let lease = leases.take_snoozed(now)?;
        let message = lease.job.message.clone();
        let due = self.limits().timeout.and_then(|it| now.checked_add(it));
        let id = leases.add(Lease { state: State::Held, due, since: Some(now), ..lease }, now);
        self.rate().into_iter().for_each(|rate| leases.window.add(rate, 1, now));
        drop(leases);
        self.keeper.wakeup();
        Some(delivery_of(id, message, true, &self.receiver()))
    }

    fn receiver(&self) -> Arc<Receiver> {
        Receiver::new(Arc::clone(&self.copies.group), self.own.clone())
    }

    /// The consumer waits while a broker is away, or an operator has paused its group or topic.
    fn unless_outage(&self, error: Error) -> Option<Error> {
        if !is_unanswered(&error) && error.status() != Status::PermissionDenied {
            return Some(error);
        }
        self.warn(&error, "a consumer waits, and continues by itself");
        None
    }

    fn rate(&self) -> Option<Rate> {
        let count = self.options.max_per_second;
        (count > 0).then_some(Rate::new(count, Duration::from_secs(1)))
    }

    /// How many messages the next POP may take. If none, when to look again.
    fn room(
        &self,
        leases: &mut Leases,
        max_messages: usize,
        now: Instant,
    ) -> std::result::Result<usize, Instant> {
        let options = &self.options;
        let max = match options.max_in_flight {
            0 => options.max_in_hand,
            max => max.min(options.max_in_hand),
        };
        let allowed = self.rate().map_or(usize::MAX, |rate| leases.window.allowed(rate, now));
        let room = max.saturating_sub(leases.held()).min(allowed).saturating_sub(leases.reserved);
        // A broker counts an attempt for all messages of an orderly POP when one of them fails.
        let per_pop = if self.is_orderly() { 1 } else { MAX_POPPED };
        let count = options.per_poll(max_messages).min(per_pop).min(room);
        if count == 0 || self.is_stopped.load(Ordering::SeqCst) {
            let allowed_at = self.rate().and_then(|rate| leases.window.allowed_at(rate));
            return Err(allowed_at.unwrap_or(now + CHECK_INTERVAL));
        }
        Ok(count)
    }

    /// Keeps the room for a POP from other threads.
    fn reserve(&self, max_messages: usize, now: Instant) -> std::result::Result<usize, Instant> {
        let mut leases = self.leases.lock();
        let count = self.room(&mut leases, max_messages, now)?;
        leases.reserved += count;
        Ok(count)
    }

    fn unreserve(&self, count: usize, delivered: usize) {
        let mut leases = self.leases.lock();
        leases.reserved -= count;
        self.rate().into_iter().for_each(|rate| leases.window.add(rate, delivered, Instant::now()));
    }

    fn pop(&self, source: &Source, count: usize) -> Result<(Popped, Vec<Delivery>)> {
        let filter = self.options.subscriptions.get(&*source.topic);
        let begin = Instant::now();
        let lease = self.lease();
        let call = Call::new(Request::Pop)
            .on(&source.topic, source.queue_id)
            .with("consumerGroup", &self.copies.group)
            .with("maxMsgNums", count)
            .with("invisibleTime", lease.as_millis())
            .with("pollTime", 0)
            // No clock lets the request look late. With ACL 2, RocketMQ 5.3 takes 0 for a time.
            .with("bornTime", i64::MAX / 2)
            // A queue without an offset begins with its first message.
            .with("initMode", 0)
            .with("expType", "TAG")
            .with("exp", filter.and_then(|filter| filter.tag_expression()).unwrap_or("*"))
            .with("order", self.pops_in_order(source))
            .with("attemptId", self.client.new_key());
        let mut answer = self.client.exchange(&source.broker, &call)?;
        match answer.code() {
            code::SUCCESS => {}
            code::PULL_NOT_FOUND | code::POLLING_FULL | code::POLLING_TIMEOUT => {
                let has_more = answer.number::<i64>("restNum").is_ok_and(|rest| rest > 0);
                return Ok((if has_more { Popped::NoneYet } else { Popped::Nothing }, Vec::new()));
            }
            code::NO_GROUP => {
                // The broker was killed before it had saved the group.
                self.client.ensure_group(&source.broker, &self.copies.group)?;
                return Ok((Popped::NoneYet, Vec::new()));
            }
            _ if answer.lacks_queue() && source.content == Content::Messages => {
                self.client.recheck_route(&source.topic, &source.broker)?;
                return Ok((Popped::Failed, Vec::new()));
            }
            // A slave that has become the master can have the records without the topic.
            _ if answer.lacks_queue() => {
                self.client.restore_queues(&source.broker, &source.topic, source.queue_id + 1)?;
                return Ok((Popped::NoneYet, Vec::new()));
            }
            // A broker that starts or stops fails with any exception.
            code::SYSTEM_ERROR if !answer.remark().contains("timerWheelEnable") => {
                return Err(answer.refusal().with_status(Status::BrokerUnavailable));
            }
            _ => return Err(answer.refusal()),
        }
        let mut records = Records::parse(answer.take_body())?;
        let mut all = Vec::with_capacity(records.len());
        for index in 0..records.len() {
            let taken = records.get(index).and_then(|record| self.taken(source, &answer, &record));
            let taken = taken.ok_or_else(|| answer.malformed("the handle of a message"))?;
            self.restore(&mut records, index, &taken);
            all.push(taken);
        }
        let mut leases = self.leases.lock();
        let is_unusual = |it: &Taken| leases.is_first_or_repeated(&it.handle) || it.is_revived;
        let needs_look = all.iter().map(is_unusual).fold(false, |one, other| one | other);
        drop(leases);
        if needs_look {
            self.client.watch_disk(&source.broker);
        }
        let receiver = self.receiver();
        let restored = |(taken, message): (Taken, _)| {
            if taken.is_revived && !taken.is_foreign {
                self.original(&source.broker, message).map(|message| (taken, message))
            } else {
                Ok((taken, message))
            }
        };
        let messages = all.into_iter().zip(records.into_messages()).map(restored);
        let messages = messages.collect::<Result<Vec<_>>>()?.into_iter();
        let found =
            messages.filter_map(|(taken, it)| self.deliver(source, taken, it, begin, &receiver));
        let found = found.collect();
        self.keeper.wakeup();
        Ok((Popped::Messages { rest: answer.number("restNum").unwrap_or(0) }, found))
    }

    /// Reads the handle of a message, and its history. `None` if the answer is malformed.
    fn taken(&self, source: &Source, answer: &Answer, record: &RecordView<'_>) -> Option<Taken> {
        let pop_time_ms = answer.number("popTime").ok()?;
        let mut topic = record.topic().into_owned();
        let queue_id = record.queue_id();
        let offset = record.queue_offset().get();
        // The broker gives a message of its own retry topic the first topic, and a handle.
        let given = record.property(PROPERTY_POP_HANDLE).unwrap_or_default();
        let start = match given.split(' ').collect::<Vec<_>>()[..] {
            [start, time, _, _, kind, ..] if time.parse() == Ok(pop_time_ms) && kind != "0" => {
                let [first, second] = pop_retry_topics(&self.copies.group, &source.topic);
                topic = if kind == "1" { first } else { second };
                start.parse().ok()?
            }
            _ => lookup(answer.text("startOffsetInfo"), &topic, &queue_id.to_string())?,
        };
        offset.checked_sub(start).filter(|span| *span < MAX_SPAN)?;
        let is_elsewhere = topic != *source.topic;
        let tried =
            lookup(answer.text("orderCountInfo"), &topic, &format!("qo{queue_id}%{offset}"));
        let tried = if source.content == Content::Messages { tried } else { None };
        let times = record.reconsume_times().saturating_add(tried.unwrap_or(0));
        let attempts = match record.property(PROPERTY_ATTEMPTS).and_then(|it| it.parse().ok()) {
            Some(attempts) if source.content == Content::Copies => attempts,
            _ if is_elsewhere => 0,
            _ => times,
        };
        let is_foreign = record.property(PROPERTY_ORIGIN_GROUP).is_some_and(|group| {
            group != *self.copies.group && pop_origin(&group, &topic).is_some()
        });
        let handle = Handle {
            broker: Arc::clone(&source.broker),
            topic: if is_elsewhere { topic.into() } else { Arc::clone(&source.topic) },
            queue_id,
            offset,
            start,
            pop_time_ms,
            invisible_ms: answer.number("invisibleTime").ok()?,
            revive_queue: answer.number("reviveQid").ok()?,
        };
        let crashes = times.saturating_sub(attempts).max(0);
        Some(Taken { handle, attempts, crashes, is_revived: is_elsewhere, is_foreign })
    }

    /// Lets a record look as it would in a directory. There, a crash is no attempt.
    fn restore(&self, records: &mut Records, index: usize, taken: &Taken) {
        let broker = &taken.handle.broker;
        let Some(record) = records.get(index) else { return };
        let route = self.client.known_route(&record.topic());
        let number = route.and_then(|route| route.number_of(broker, record.queue_id()));
        records.set_reconsume_times(index, taken.attempts);
        number.into_iter().for_each(|number| records.set_queue_id(index, number));
    }

    /// Begins the lease of a message. Returns it unless the consumer ends it itself.
    fn deliver(
        &self,
        source: &Source,
        Taken { handle, attempts, crashes, is_revived, is_foreign }: Taken,
        message: MessageView,
        begin: Instant,
        receiver: &Arc<Receiver>,
    ) -> Option<Delivery> {
        let ConsumerLimits { timeout, max_crashes } = self.limits();
        let is_orderly = handle.is_orderly();
        let is_copy = source.content != Content::Messages;
        let subscribed =
            if is_copy { self.copies.topic_of(&message).into() } else { Arc::clone(&source.topic) };
        let closes = message.property(PROPERTY_CLOSES).filter(|_| is_copy);
        let closes = closes.and_then(|it| it.parse().ok()).unwrap_or(0);
        let topic = Arc::clone(&subscribed);
        let job = Job { message: message.clone(), topic, attempts, crashes, closes };
        let ends = begin + self.lease();
        let due = timeout.and_then(|it| begin.checked_add(it));
        let lease = Lease {
            handle,
            job,
            state: State::Held,
            ends,
            due,
            due_unless_kept: None,
            since: Some(begin),
            owed: None,
            has_failed_to_end: false,
        };
        let id = self.leases.lock().add(lease, begin + self.lease() / 2);
        let is_new = attempts == 0 && (!is_copy || !is_retry(&message));
        let was_taken = crashes > 0 || message.property(PROPERTY_DELIVERED).is_some();
        let expires_ms = message.property(PROPERTY_EXPIRES).and_then(|it| it.parse::<i64>().ok());
        if is_new && !is_foreign {
            self.series.take_over(&message);
        }
        let give_up = |error: &str| Some(Ending::Failed(Failure::GiveUp, Reason::new(error, "")));
        // `None` acknowledges the message.
        let ending = match self.options.subscriptions.get(&*subscribed) {
            _ if is_foreign => None,
            Some(filter) if (is_new || !is_copy) && !filter.matches(&message) => None,
            _ if is_new && !was_taken && expires_ms.is_some_and(|end_ms| end_ms <= now_ms()) => {
                self.expired.fetch_add(1, Ordering::Relaxed);
                None
            }
            _ if source.content == Content::Inherited => Some(Ending::Misplaced),
            None if !self.is_for_this_member(&subscribed) => Some(Ending::Misplaced),
            _ if crashes >= max_crashes => {
                give_up(&format!("max_crashes was reached after {crashes} crashes and timeouts"))
            }
            _ if self
                .options
                .crash_limit()
                .is_some_and(|max| closes / EXCUSED_PER_CRASH >= max) =>
            {
                give_up(&format!("the worker was closed {closes} times while it ran the job"))
            }
            // A broker counts the crashes in an orderly queue as attempts.
            _ if is_orderly && self.is_far_beyond_limit(attempts, max_crashes) => {
                give_up("max_crashes was reached")
            }
            _ => {
                let was_delivered = is_revived || attempts > 0 || crashes > 0;
                let delivery = delivery_of(id, message, was_delivered, receiver);
                if is_orderly && attempts > 0 {
                    let group = &self.copies.group;
                    warn_of_blocking_job(
                        group,
                        &subscribed,
                        &delivery.job_id(),
                        attempts.unsigned_abs(),
                    );
                }
                return Some(delivery);
            }
        };
        match ending {
            Some(ending) => self.end_or_forget(id, ending),
            None => self.acknowledge(id),
        };
        None
    }

    fn limits(&self) -> ConsumerLimits {
        let options = &self.options;
        let is_exempt = options.auto_extend || self.is_listener && self.is_orderly();
        let timeout = options.timeout();
        let max_crashes = options.crash_limit().and_then(|max| i32::try_from(max).ok());
        ConsumerLimits {
            timeout: (!is_exempt && !timeout.is_zero()).then_some(timeout),
            max_crashes: max_crashes.unwrap_or(i32::MAX),
        }
    }

    /// Whether a message has had more attempts than failures and crashes together allow.
    fn is_far_beyond_limit(&self, attempts: i32, max_crashes: i32) -> bool {
        attempts >= max_crashes
            && self.backoff.outcome(Failure::Retry, attempts - max_crashes) == Outcome::DeadLetter
    }
}

/// The delivery of the message that has the lease with this id.
fn delivery_of(
    id: u64,
    message: MessageView,
    was_delivered: bool,
    receiver: &Arc<Receiver>,
) -> Delivery {
    let physical_offset = message.physical_offset();
    let receipt = Receipt {
        topic: message.topic().into_owned(),
        queue_id: message.queue_id(),
        offset: message.queue_offset().get(),
        queue_index: id,
        epoch: 0,
        failed_attempts: 0,
        was_delivered,
        physical_offset,
        job: physical_offset.get(),
    };
    Delivery::new(message, receiver, &receipt)
}

struct ConsumerLimits {
    /// The visibility timeout.
    timeout: Option<Duration>,
    max_crashes: i32,
}

/// Finds a number in a list such as `0 3 170;1 0 12`. Each entry has the kind of its topic, a name
/// and the number.
fn lookup<T: std::str::FromStr>(list: &str, topic: &str, name: &str) -> Option<T> {
    let is_retry = topic.starts_with(RETRY_TOPIC_PREFIX);
    list.split(';').find_map(|entry| match entry.split(' ').collect::<Vec<_>>()[..] {
        [kind, own, number] if (kind != "0") == is_retry && own == name => number.parse().ok(),
        _ => None,
    })
}
