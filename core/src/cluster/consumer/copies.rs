//! Ends leases. A job that is not finished is first copied to a topic of its group.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cairnlog_log::MessageView;

use super::Session;
use super::leases::{Blame, Ending, Handle, Job, State};
use super::sources::CHECK_INTERVAL;
use crate::backend::WarningLimit;
use crate::cluster::client::{
    Peer, is_of_missing_queue, is_unanswered, missing_queue, now_ms, once_stored,
};
use crate::cluster::producer::{Producer, Target};
use crate::cluster::queues::Queues;
use crate::cluster::retry_queues::RetryQueues;
use crate::delivery::group::rules::record::{is_copy_of_delivered, is_retry};
use crate::delivery::group::{CopyLog, Outcome, Retry, first_topic};
use crate::files::codec::properties::{
    PROPERTY_ATTEMPTS, PROPERTY_CLOSES, PROPERTY_ORIGIN_MESSAGE_ID, PROPERTY_REAL_TOPIC,
    PROPERTY_RETRY_TOPIC, PROPERTY_SUBSCRIBED, PROPERTY_UNIQUE_KEY,
};
use crate::runtime::error::{Error, Result};
use crate::state::RetryQueue;
use crate::types::message::{Due, Message};
use crate::types::names::{RETRY_TOPIC_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC, cluster_retry_topic};
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;

/// The delay of another topic's job that cannot get a queue of its own. Without it, the same member
/// would take the job again at once.
const SHARED_QUEUE_DELAY: Duration = Duration::from_secs(2);

/// Appends the copies of one group.
#[derive(Debug)]
pub(in crate::cluster) struct Copies {
    producer: Arc<Producer>,
    pub(in crate::cluster) group: Arc<str>,
    pub(super) queues: RetryQueues,
    warnings: WarningLimit,
}

/// Appends a copy on the broker of its original.
struct OnBroker<'c> {
    copies: &'c Copies,
    broker: &'c Arc<Peer>,
    /// The topic whose subscribers are to get the copy.
    topic: &'c str,
    /// Whether the member that appends the copy is not among them.
    is_for_others: bool,
    /// Whether the copy goes to a shared queue only because a claim has failed.
    lacks_queue: Cell<bool>,
    crashes: i32,
    closes: usize,
    /// Where the original is, if the answer to an earlier append of this copy may be lost.
    repeats: Option<(&'c Queues, PhysicalOffset)>,
}

impl Copies {
    pub(in crate::cluster) fn new(producer: &Arc<Producer>, group: &str) -> Self {
        Self {
            producer: Arc::clone(producer),
            group: group.into(),
            queues: RetryQueues::load(&producer.client, group),
            warnings: WarningLimit::default(),
        }
    }

    /// Lets the group try a dead letter again.
    pub(in crate::cluster) fn revive(
        &self,
        broker: &Arc<Peer>,
        letter: &MessageView,
    ) -> Result<()> {
        self.retry().revive(&self.on(broker, &self.topic_of(letter)), letter)
    }

    /// Gives the group a job that retention has moved for another one.
    pub(super) fn adopt(&self, broker: &Arc<Peer>, job: &MessageView) -> Result<()> {
        self.retry().adopt(&self.on(broker, &self.topic_of(job)), job, 0)
    }

    /// The topic whose subscribers get a retry or a dead letter of this group.
    pub(super) fn topic_of(&self, copy: &MessageView) -> String {
        let named = copy.property(PROPERTY_SUBSCRIBED);
        named.map_or_else(|| first_topic(&self.group, &copy.topic(), copy), Into::into)
    }

    fn retry(&self) -> Retry<'_> {
        Retry { group: &self.group }
    }

    fn on<'c>(&'c self, broker: &'c Arc<Peer>, topic: &'c str) -> OnBroker<'c> {
        OnBroker {
            copies: self,
            broker,
            topic,
            is_for_others: false,
            lacks_queue: Cell::new(false),
            crashes: 0,
            closes: 0,
            repeats: None,
        }
    }
}

impl OnBroker<'_> {
    /// The record of an earlier append of a copy, also if it still waits for its time.
    fn find_earlier(&self, copy: &Message<'_>, key: &str) -> Result<Option<AppendResult>> {
        let Some((queues, original)) = self.repeats else { return Ok(None) };
        // Two jobs can have the same key and body.
        let id = copy.properties.iter().find(|(name, _)| *name == PROPERTY_ORIGIN_MESSAGE_ID);
        let is_it = |it: &&MessageView| {
            let topic = it.property(PROPERTY_REAL_TOPIC).unwrap_or_else(|| it.topic());
            it.physical_offset() > original
                && (&*topic, it.record().body()) == (copy.topic, copy.body)
                && it.property(PROPERTY_ORIGIN_MESSAGE_ID).as_deref() == id.map(|(_, id)| *id)
                && it.reconsume_times() == copy.reconsume_times
        };
        for topic in [copy.topic, TIMER_TOPIC, SCHEDULE_TOPIC] {
            let found = match queues.search(self.broker, topic, key, 0, i64::MAX) {
                Err(error) if error.status() == Status::PermissionDenied => continue,
                found => found?.messages,
            };
            if let Some(earlier) = found.iter().find(is_it) {
                return Ok(Some(earlier.record().append_result()));
            }
        }
        Ok(None)
    }

    fn append(&self, copy: &Message<'_>, attempts: &str) -> Result<AppendResult> {
        let client = &self.copies.producer.client;
        let mut more = vec![(PROPERTY_ATTEMPTS, attempts)];
        let first = copy.properties.iter().find(|(name, _)| *name == PROPERTY_RETRY_TOPIC);
        if first.is_some_and(|(_, first)| *first != self.topic) {
            more.push((PROPERTY_SUBSCRIBED, self.topic));
        }
        let encoded = self.copies.producer.encoder.copy(client, copy, &more)?;
        let route = client.known_route(copy.topic);
        let target =
            route.and_then(|it| Target::at(&it, it.number_of(self.broker, copy.queue_id)?));
        let target = target.ok_or_else(|| missing_queue(copy.topic))?;
        once_stored(self.copies.producer.append(encoded, target))
    }
}

/// Whether retention has moved a job in a directory, and no member has got it so far.
fn is_undelivered(Job { message, crashes, .. }: &Job) -> bool {
    *crashes == 0 && !is_retry(message) && !is_copy_of_delivered(&message.topic(), message)
}

/// The longest delay of a broker, if it has refused a longer one.
fn max_delay(refusal: &Error) -> Option<Duration> {
    let text = refusal.to_string();
    let (ms, _) = text.split_once("bigger than the max delay ")?.1.split_once("ms")?;
    ms.parse().ok().map(Duration::from_millis)
}

impl CopyLog for OnBroker<'_> {
    fn queue_of_priority(&self, topic: &str, priority: u32) -> Result<i32> {
        let route = self.copies.producer.client.route(topic)?.filter(|route| route.has_priorities);
        let highest = route.iter().flat_map(|route| &route.queues).map(|queue| queue.id).max();
        Ok(i32::try_from(priority).unwrap_or(i32::MAX).min(highest.unwrap_or(0)))
    }

    /// The program's id of a queue counts through all masters.
    fn priority_of_queue(&self, topic: &str, queue_id: i32) -> i32 {
        let route = self.copies.producer.client.known_route(topic).filter(|it| it.has_priorities);
        route.and_then(|route| Some(route.queue(queue_id)?.id)).unwrap_or(0)
    }

    fn retry_queue_id(&self, _: &str, _: RetryQueue, priority: i32) -> Result<i32> {
        self.copies.queues.queue_for(self.broker, self.topic, priority).or_else(|error| {
            if self.broker.is_down() || error.status() == Status::Interrupted {
                return Err(error);
            }
            if self.copies.warnings.allows() {
                let group = &*self.copies.group;
                tracing::warn!(%error, group, "the topics of a group share their retry queues");
            }
            self.lacks_queue.set(true);
            Ok(priority)
        })
    }

    fn append_copy(&self, copy: &Message<'_>, _: bool) -> Result<AppendResult> {
        let client = &self.copies.producer.client;
        let attempts = copy.reconsume_times.to_string();
        let retries = copy.topic.strip_prefix(RETRY_TOPIC_PREFIX).map(cluster_retry_topic);
        // With a key of its own, an earlier append of the copy could not be found.
        let given = |wanted| copy.properties.iter().find(|(name, _)| *name == wanted);
        let key = given(PROPERTY_UNIQUE_KEY).or(given(PROPERTY_ORIGIN_MESSAGE_ID)).map(|it| it.1);
        let closes = self.closes.to_string();
        let mut properties = copy.properties.to_vec();
        properties.retain(|(name, _)| ![PROPERTY_UNIQUE_KEY, PROPERTY_CLOSES].contains(name));
        properties.extend((self.closes > 0).then_some((PROPERTY_CLOSES, &*closes)));
        properties.extend(key.map(|key| (PROPERTY_UNIQUE_KEY, key)));
        let must_wait = self.is_for_others && self.lacks_queue.get();
        let copy = &Message {
            due: if must_wait { Due::After(SHARED_QUEUE_DELAY) } else { copy.due },
            topic: retries.as_deref().unwrap_or(copy.topic),
            properties: &properties,
            // A broker adds to this number at each crash.
            reconsume_times: copy.reconsume_times.saturating_add(self.crashes),
            ..*copy
        };
        if let Some(earlier) = key.map(|key| self.find_earlier(copy, key)).transpose()?.flatten() {
            return Ok(earlier);
        }
        client.ensure_queues(self.broker, copy.topic, copy.queue_id + 1)?;
        let begin = Instant::now();
        loop {
            let error = match self.append(copy, &attempts) {
                Ok(appended) => return Ok(appended),
                Err(error) => error,
            };
            if let Some(max) = max_delay(&error) {
                // An early retry does less harm than none.
                return self.append(&Message { due: Due::After(max), ..*copy }, &attempts);
            }
            if !is_of_missing_queue(&error) || begin.elapsed() >= client.timeout {
                return Err(error);
            }
            // An operator may have deleted the topic, or lowered the number of its queues. Another
            // worker can be the first to restore them.
            if !client.restore_queues(self.broker, copy.topic, copy.queue_id + 1)? {
                client.pause(begin)?;
            }
        }
    }
}

impl Session {
    pub(super) fn acknowledge(&self, id: u64) -> bool {
        let mut leases = self.leases.lock();
        let is_held = leases.get_held(id).is_some();
        if is_held {
            leases.end(id, State::Acknowledged);
            drop(leases);
            self.keeper.wakeup();
            self.changed.count_up();
        }
        is_held
    }

    /// Stops renewing a lease. The broker delivers the message again when it is over.
    pub(super) fn forget(&self, id: u64) {
        if self.is_usable() {
            let mut leases = self.leases.lock();
            leases.get_held(id).is_some().then(|| leases.all.remove(&id));
            drop(leases);
            self.changed.count_up();
        }
    }

    /// Ends an attempt for the program, at once or on the consumer's thread.
    pub(super) fn end_for_program(&self, id: u64, ending: Ending) -> Result<bool> {
        if !self.defers_endings.load(Ordering::Relaxed) {
            return match ending {
                Ending::GivenBack(_) => Ok(self.end_or_forget(id, ending)),
                _ => self.end_attempt(id, State::Held, ending),
            };
        }
        let mut leases = self.leases.lock();
        let now = Instant::now();
        let Some(lease) = leases.get_held(id) else { return Ok(false) };
        (lease.state, lease.owed) = (State::Deferred, Some((ending, now)));
        leases.check_by(now);
        drop(leases);
        self.keeper.wakeup();
        Ok(true)
    }

    /// Ends an attempt. If that fails, the broker redelivers the message after its lease.
    pub(super) fn end_or_forget(&self, id: u64, ending: Ending) -> bool {
        let is_down = self.leases.lock().get_held(id).map(|it| it.handle.broker.is_down());
        let Some(is_down) = is_down else { return false };
        let ended = (!is_down).then(|| self.end_attempt(id, State::Held, ending));
        ended.and_then(Result::ok).unwrap_or_else(|| {
            self.forget(id);
            true
        })
    }

    /// Appends the copy that an ending needs, and then ends the lease. If that fails, the program
    /// can try again, and so does the consumer's thread if the broker was only unavailable.
    pub(super) fn end_attempt(&self, id: u64, from: State, ending: Ending) -> Result<bool> {
        let begun = self.leases.lock().get_in(id, from).map(|lease| {
            lease.state = State::Copying;
            lease.owed = None;
            (lease.handle.clone(), lease.job.clone(), lease.has_failed_to_end)
        });
        let Some((handle, job, is_repeated)) = begun else { return Ok(false) };
        let ended = self.carry_out(&handle, &job, &ending, is_repeated);
        let mut leases = self.leases.lock();
        let again_at = Instant::now() + CHECK_INTERVAL;
        match (&ended, leases.all.get_mut(&id)) {
            (Ok(state), _) => leases.end(id, *state),
            (Err(error), Some(lease)) => {
                lease.state = from;
                lease.has_failed_to_end = true;
                lease.owed = is_unanswered(error).then_some((ending, again_at));
                leases.last_error = Some(error.clone());
                leases.check_by(again_at);
            }
            (Err(_), None) => {}
        }
        drop(leases);
        self.keeper.wakeup();
        self.changed.count_up();
        ended.map(|_| true)
    }

    /// Returns what the broker is then to do with the message.
    fn carry_out(
        &self,
        handle: &Handle,
        job: &Job,
        ending: &Ending,
        is_repeated: bool,
    ) -> Result<State> {
        let repeats = is_repeated.then(|| (&*self.offsets.queues, job.message.physical_offset()));
        let is_for_others = !self.is_for_this_member(&job.topic);
        let log =
            || OnBroker { is_for_others, repeats, ..self.copies.on(&handle.broker, &job.topic) };
        let retry = self.copies.retry();
        let give_back = |blame| {
            let crashes = job.crashes.saturating_add((blame == Blame::Crash).into());
            let closes = job.closes.saturating_add((blame == Blame::Close).into());
            retry.give_back(&OnBroker { crashes, closes, ..log() }, &job.message)
        };
        let copied = match ending {
            Ending::Failed(failure, reason) => match self.backoff.outcome(*failure, job.attempts) {
                Outcome::Retry(pause) if handle.is_orderly() => {
                    return Ok(State::Hidden(pause.unwrap_or_default()));
                }
                outcome => {
                    let errors = [reason.clone().into_error(job.attempts, now_ms())];
                    retry.send_back(&log(), &job.message, outcome, &errors)
                }
            },
            Ending::Snoozed(delay) if handle.is_orderly() => {
                return Ok(State::Snoozed(Instant::now() + *delay));
            }
            Ending::Snoozed(delay) => {
                retry.send_back(&log(), &job.message, Outcome::Snooze(*delay), &[])
            }
            Ending::GivenBack(_) if handle.is_orderly() => {
                return Ok(State::Hidden(Duration::ZERO));
            }
            Ending::GivenBack(blame) => give_back(*blame),
            Ending::Misplaced if is_undelivered(job) => retry.adopt(&log(), &job.message, 0),
            Ending::Misplaced => give_back(Blame::Nothing),
        };
        copied.map(|()| State::Acknowledged)
    }
}
