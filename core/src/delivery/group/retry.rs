//! Appends failed messages to the retry topic of their group, and after the last attempt to its
//! dead-letter topic. In the retry topic, each priority has its queue, and in a job queue also each
//! topic. The records are those of a RocketMQ broker. With retry delays of its own, a group has
//! them as RocketMQ 5 delays messages: they wait in its timer.
//!
//! Two messages cannot be appended again: one of a group with a name of more than 248 bytes,
//! because the topic would be too long, and one that fills a log file up to a few hundred bytes.

use std::borrow::Cow;
use std::time::Duration;

use super::backoff::{DEFAULT_MAX_RETRIES, FIRST_LEVEL, Outcome};
use super::errors::{self, errors_of};
use crate::files::codec::batch::{BatchItem, BatchItems};
use crate::files::codec::pop::{pop_origin, pop_retry_topics};
use crate::files::codec::properties::{
    PROPERTY_DELAY, PROPERTY_DELIVERED, PROPERTY_ERROR, PROPERTY_ERRORS, PROPERTY_EXPIRES,
    PROPERTY_INNER_BASE, PROPERTY_INNER_NUM, PROPERTY_JOB, PROPERTY_LIGHT_QUEUE_OFFSETS,
    PROPERTY_MOVED, PROPERTY_ORIGIN_MESSAGE_ID, PROPERTY_PRIORITY, PROPERTY_REAL_QUEUE_ID,
    PROPERTY_REAL_TOPIC, PROPERTY_RECORD_CRC, PROPERTY_RETRY_TOPIC, PROPERTY_SENDER,
    PROPERTY_STORED, PROPERTY_TRANSACTION_PREPARED, PROPERTY_UNIQUE, PROPERTY_WAIT, PropertyIter,
    TIMER_PROPERTIES,
};
use crate::files::codec::record::sys_flag;
use crate::files::codec::{QueueKind, RecordView};
use crate::files::state::RetryQueue;
use crate::log::commit_log::MessageView;
use crate::log::jobs::Identity;
use crate::log::writer::Writer;
use crate::runtime::error::{Error, Result};
use crate::types::jobs::JobError;
use crate::types::message::{Due, Message};
use crate::types::names::{
    DEAD_LETTER_TOPIC_PREFIX, RETRY_TOPIC_PREFIX, cluster_retry_topic, group_of_failed,
    is_retry_topic, topics_of_failed,
};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// The bits of the system flag that do not describe the message, but how this record of it was
/// stored. A copy has its own.
const OF_THE_RECORD: i32 =
    sys_flag::TRANSACTION_TYPE | sys_flag::NEED_UNWRAP | sys_flag::INNER_BATCH;
/// Properties that do not describe the message, but how this record of it was stored. RocketMQ's
/// POP consumers add `1ST_POP_TIME`. A copy with the original's offsets in light queues would get
/// into these queues when they are built again. A message that was taken in time does not expire.
const LEFT_OUT: [&str; 15] = [
    PROPERTY_MOVED,
    PROPERTY_DELIVERED,
    PROPERTY_DELAY,
    PROPERTY_ERROR,
    PROPERTY_EXPIRES,
    PROPERTY_REAL_TOPIC,
    PROPERTY_REAL_QUEUE_ID,
    PROPERTY_WAIT,
    PROPERTY_RECORD_CRC,
    PROPERTY_TRANSACTION_PREPARED,
    PROPERTY_INNER_NUM,
    PROPERTY_INNER_BASE,
    PROPERTY_LIGHT_QUEUE_OFFSETS,
    PROPERTY_SENDER,
    "1ST_POP_TIME",
];

/// The topic to which a message was first appended. `topic` is the topic from which the group read
/// it. Only messages in retry and dead-letter topics name another one.
pub(crate) fn first_topic(group: &str, topic: &str, message: &MessageView) -> String {
    let named = message.property(PROPERTY_RETRY_TOPIC).filter(|_| is_of_failed_messages(topic));
    let topic = named.as_deref().unwrap_or(topic);
    pop_origin(group, topic).unwrap_or(topic).to_owned()
}

/// The `offsetMsgId` of the record that was first appended for a message. Each attempt of it has
/// the same one. `topic` is the topic from which the group read the message.
pub(crate) fn first_id(topic: &str, message: &MessageView) -> String {
    let origin = || message.property(PROPERTY_ORIGIN_MESSAGE_ID);
    let noted = message.property(PROPERTY_JOB);
    let noted = noted.or_else(|| origin().filter(|_| is_of_failed_messages(topic)));
    noted.map_or_else(|| message.offset_message_id(), Cow::into_owned)
}

/// Whether a record is a retry or a dead letter that a group has made of a message. `topic` is the
/// topic from which the group read that. An inner batch gets one for each of its messages.
pub(crate) fn is_made_of(
    record: &RecordView<'_>,
    (group, topic): (&str, &str),
    message: &MessageView,
) -> bool {
    let goes_to = record.property(PROPERTY_REAL_TOPIC).unwrap_or_else(|| record.topic());
    let id = || record.property(PROPERTY_JOB).or(record.property(PROPERTY_ORIGIN_MESSAGE_ID));
    // The delivery of a retry, and a copy by retention, only continue an earlier record.
    let is_first =
        record.prepared_transaction_offset() == 0 && record.property(PROPERTY_MOVED).is_none();
    group_of_failed(&goes_to) == Some(group)
        && is_first
        && record.reconsume_times() != message.reconsume_times()
        && id().is_some_and(|id| id == first_id(topic, message))
}

/// Whether a topic has messages that a group could not process.
pub(super) fn is_of_failed_messages(topic: &str) -> bool {
    topic.starts_with('%') && group_of_failed(topic).is_some()
}

/// Whether a topic has the retries or the dead letters of this group.
pub(crate) fn has_failed_jobs_of(group: &str, topic: &str) -> bool {
    group_of_failed(topic) == Some(group) || pop_origin(group, topic).is_some()
}

/// The topics in whose queues a group can have jobs that were first appended to `topic`.
pub(super) fn topics_with_jobs(group: &str, topic: &str) -> Vec<String> {
    let of_pop = [topic, &cluster_retry_topic(group)].map(|it| pop_retry_topics(group, it));
    let own = (!has_failed_jobs_of(group, topic)).then(|| topic.to_owned());
    topics_of_failed(group).chain(of_pop.into_iter().flatten()).chain(own).collect()
}

/// Since when the job in a record has been in a queue, also if retention has moved it.
pub(super) fn queued_ms(message: &MessageView) -> i64 {
    let is_copy = message.property(PROPERTY_MOVED).is_some();
    let first_ms = message.property(PROPERTY_STORED).filter(|_| is_copy);
    first_ms.and_then(|text| text.parse().ok()).unwrap_or_else(|| message.store_timestamp_ms())
}

/// Whether retention has moved a message to a retry topic before its first failure.
pub(super) fn is_moved_unfailed(message: &MessageView) -> bool {
    message.reconsume_times() == 0 && message.property(PROPERTY_MOVED).is_some()
}

/// Whether a message is the copy of one that the group has delivered. `topic` is the topic from
/// which the group read it.
pub(super) fn is_copy_of_delivered(topic: &str, message: &MessageView) -> bool {
    let has = |name| message.property(name).is_some();
    is_retry_topic(topic) && (!has(PROPERTY_MOVED) || has(PROPERTY_DELIVERED))
}

/// Where a copy of a message goes.
#[derive(Clone, Copy)]
struct Destination<'e> {
    /// The beginning of the topic's name. The name of the group follows.
    prefix: &'static str,
    wait: Option<Wait>,
    /// The number of failed attempts of the message.
    attempts: i32,
    /// The attempts that have failed since the record of the message was stored.
    errors: &'e [JobError],
    /// `None` unless retention moves the message.
    moved: Option<Deliveries>,
    /// The queue of its first topic, if the message comes from the retry topic of another group.
    source: Option<i32>,
}

/// What a group knows of the earlier deliveries of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Deliveries {
    None,
    /// After a power failure, the group does not know.
    Unknown,
    Some,
}

impl Destination<'_> {
    /// The retry topic, without a delay.
    fn retry(attempts: i32) -> Self {
        let (wait, errors, moved, source) = Default::default();
        Self { prefix: RETRY_TOPIC_PREFIX, wait, attempts, errors, moved, source }
    }
}

/// How long a copy waits before the group gets it.
#[derive(Clone, Copy)]
enum Wait {
    Level(i32),
    Time(Duration),
}

/// A message that a client of RocketMQ has sent to the retry topic of its group.
pub(crate) struct SentBack<'m> {
    pub(crate) body: &'m [u8],
    /// Encoded as in a record. The client has added the first topic and the delay level.
    pub(crate) properties: &'m str,
    pub(crate) flag: i32,
    pub(crate) sys_flag: i32,
    /// The number of failed attempts of the message.
    pub(crate) attempts: i32,
    /// `None` if the client has not said it.
    pub(crate) max_retries: Option<i32>,
}

/// Where the copies of messages are appended: the log, or a broker.
pub(crate) trait CopyLog {
    /// Fails if the topic has no priorities.
    fn queue_of_priority(&self, topic: &str, priority: u32) -> Result<i32>;
    /// The queue of a retry topic for some content with a priority.
    fn retry_queue_id(&self, topic: &str, wanted: (RetryQueue, i32)) -> Result<i32>;
    /// A copy that retention has `moved` does not wait for a sync.
    fn append_copy(&self, copy: &Message<'_>, moved: bool) -> Result<AppendResult>;
}

impl CopyLog for Writer {
    fn queue_of_priority(&self, topic: &str, priority: u32) -> Result<i32> {
        self.queue_of_priority(topic, priority)
    }

    fn retry_queue_id(&self, topic: &str, wanted: (RetryQueue, i32)) -> Result<i32> {
        self.retry_queue_id(topic, wanted)
    }

    fn append_copy(&self, copy: &Message<'_>, moved: bool) -> Result<AppendResult> {
        if moved { self.write_moved(copy) } else { self.append_taken(copy) }
    }
}

/// Appends copies of messages to the retry and dead-letter topics of one group.
pub(crate) struct Retry<'g> {
    pub(crate) group: &'g str,
}

impl Retry<'_> {
    /// Appends a message that has failed to the retry topic or to the dead-letter topic.
    pub(crate) fn send_back(
        &self,
        writer: &dyn CopyLog,
        message: &MessageView,
        outcome: Outcome,
        errors: &[JobError],
    ) -> Result<()> {
        let attempts = message.reconsume_times();
        let mut to = Destination { errors, ..Destination::retry(attempts.saturating_add(1)) };
        let level = Wait::Level(FIRST_LEVEL.saturating_add(attempts));
        match outcome {
            Outcome::Retry(delay) => to.wait = Some(delay.map_or(level, Wait::Time)),
            Outcome::DeadLetter => to.prefix = DEAD_LETTER_TOPIC_PREFIX,
        }
        self.put(writer, message, to)
    }

    /// Appends an unfinished message to the retry topic, so that its log file can be deleted. This
    /// is no attempt. Returns the position of the last copy. Does not wait for a sync.
    pub(crate) fn move_forward(
        &self,
        writer: &Writer,
        message: &MessageView,
        mut deliveries: Deliveries,
    ) -> Result<Option<AppendResult>> {
        if is_copy_of_delivered(&message.topic(), message) {
            // If the group had taken the original, this copy has no TTL any more.
            deliveries = deliveries.max(Deliveries::Unknown);
        }
        let moved = Some(deliveries);
        let to = Destination { moved, ..Destination::retry(message.reconsume_times()) };
        self.put_into(&format!("{RETRY_TOPIC_PREFIX}{}", self.group), writer, message, to)
    }

    /// Appends a job that has moved for another group, as if it had moved for this one, too.
    /// `queue_id` is its queue in its topic. Does not wait for a sync.
    pub(crate) fn adopt(&self, writer: &Writer, job: &MessageView, queue_id: i32) -> Result<()> {
        let (moved, source) = (Some(Deliveries::None), Some(queue_id));
        self.put(writer, job, Destination { moved, source, ..Destination::retry(0) })
    }

    /// Appends a message to a retry topic, because the consumer that had it is gone.
    pub(super) fn take_back(
        &self,
        writer: &Writer,
        message: &MessageView,
        retry_topic: &str,
    ) -> Result<()> {
        let to = Destination::retry(message.reconsume_times().saturating_add(1));
        self.put_into(retry_topic, writer, message, to).map(drop)
    }

    /// Appends a message of a client to the retry topic, or to the dead-letter topic after its last
    /// attempt.
    pub(crate) fn take_sent(&self, writer: &Writer, sent: &SentBack<'_>) -> Result<AppendResult> {
        let is_dead = sent.attempts > sent.max_retries.unwrap_or(DEFAULT_MAX_RETRIES);
        let prefix = if is_dead { DEAD_LETTER_TOPIC_PREFIX } else { RETRY_TOPIC_PREFIX };
        let topic = format!("{prefix}{}", self.group);
        let text = |bytes| std::str::from_utf8(bytes).ok();
        let properties: Vec<_> = PropertyIter::new(sent.properties.as_bytes())
            .filter_map(|(name, value)| text(name).zip(text(value)))
            .filter(|(name, _)| !LEFT_OUT.contains(name) || *name == PROPERTY_DELAY && !is_dead)
            .collect();
        let mut again = Message::new(&topic, sent.body).properties(&properties);
        again.flag = sent.flag;
        again.sys_flag = sent.sys_flag & !OF_THE_RECORD;
        again.reconsume_times = sent.attempts;
        writer.append_taken(&again)
    }

    /// Appends a message to the retry topic, perhaps with a delay. This is no attempt.
    pub(crate) fn give_back(
        &self,
        writer: &dyn CopyLog,
        message: &MessageView,
        delay: Option<Duration>,
    ) -> Result<()> {
        let to = Destination::retry(message.reconsume_times());
        self.put(writer, message, Destination { wait: delay.map(Wait::Time), ..to })
    }

    /// Lets the group try a dead letter again, at once and with all retries.
    pub(crate) fn revive(&self, writer: &dyn CopyLog, message: &MessageView) -> Result<()> {
        self.put(writer, message, Destination::retry(0))
    }

    /// Appends a copy to a topic of the group.
    fn put(&self, writer: &dyn CopyLog, message: &MessageView, to: Destination<'_>) -> Result<()> {
        self.put_into(&format!("{}{}", to.prefix, self.group), writer, message, to).map(drop)
    }

    /// Appends a copy to a topic. Retry and dead-letter topics take no inner batches, so the
    /// messages of one are appended one by one.
    fn put_into(
        &self,
        topic: &str,
        writer: &dyn CopyLog,
        message: &MessageView,
        to: Destination<'_>,
    ) -> Result<Option<AppendResult>> {
        let whole = BatchItem { flag: message.flag(), body: message.body(), properties: &[] };
        let items = match message.record().queue_kind() {
            QueueKind::Simple => vec![whole],
            // A batch that cannot be decoded is appended as one message. RocketMQ writes no such
            // batch.
            QueueKind::Batch => {
                BatchItems::new(message.body()).collect::<Result<_>>().unwrap_or(vec![whole])
            }
        };
        items
            .iter()
            .try_fold(None, |_, item| self.put_one(writer, topic, message, item, to).map(Some))
    }

    /// The queue of a topic that gets the copy of a message with a priority.
    fn queue_id(
        &self,
        writer: &dyn CopyLog,
        topic: &str,
        message: &MessageView,
        (to, priority): (Destination<'_>, i32),
    ) -> Result<i32> {
        let (from, queue_id) = (message.topic(), message.queue_id());
        let first = first_topic(self.group, &from, message);
        let source = to.source.or((!is_of_failed_messages(&from)).then_some(queue_id));
        let content = match (topic.strip_prefix(RETRY_TOPIC_PREFIX), to.moved.and(source)) {
            (None, _) => return Ok(0),
            // A retry topic of POP is for one topic.
            (Some(name), _) if name != self.group => return Ok(priority),
            _ if to.moved.is_some() && from == topic => return Ok(queue_id),
            (_, Some(queue_id)) => RetryQueue::Moved { topic: first, queue_id },
            (_, None) => RetryQueue::Retries { topic: first, priority },
        };
        writer.retry_queue_id(topic, (content, priority))
    }

    /// Appends a copy of one message. If its own properties leave no room for the others, the copy
    /// goes without its errors and its first id, then also without a delay, and then without its
    /// first topic. Only if it still does not fit, it loses properties of its own.
    fn put_one(
        &self,
        writer: &dyn CopyLog,
        topic: &str,
        message: &MessageView,
        item: &BatchItem<'_>,
        to: Destination<'_>,
    ) -> Result<AppendResult> {
        let own_topic = message.topic();
        let first_topic = first_topic(self.group, &own_topic, message);
        let (own_id, job_id) = (message.offset_message_id(), first_id(&own_topic, message));
        let (level, mut due) = match to.wait {
            None => (None, Due::Now),
            Some(Wait::Level(level)) => (Some(level.to_string()), Due::Now),
            Some(Wait::Time(time)) => (None, Due::After(time)),
        };
        // If a program forwarded this message from a retry topic, it still has the properties of
        // that earlier retry.
        let was_forwarded = !is_of_failed_messages(&own_topic);
        let is_old = |name: &str| {
            was_forwarded && [PROPERTY_RETRY_TOPIC, PROPERTY_ORIGIN_MESSAGE_ID].contains(&name)
        };
        // The expiry that a broker has left in a retry does not count.
        let can_expire = to.moved.is_some_and(|deliveries| deliveries != Deliveries::Some)
            && (was_forwarded || is_moved_unfailed(message));
        // In its first topic, the queue of a message is its priority, whatever the property says.
        let queue_of = |priority: Option<u32>| {
            let priority = priority.filter(|priority| *priority > 0);
            priority.and_then(|it| writer.queue_of_priority(&first_topic, it).ok()).unwrap_or(0)
        };
        let named = queue_of(message.property(PROPERTY_PRIORITY).and_then(|it| it.parse().ok()));
        let priority =
            if was_forwarded { queue_of(message.queue_id().try_into().ok()) } else { named };
        let queue_id = self.queue_id(writer, topic, message, (to, priority))?;
        let priority = (priority != named).then(|| priority.to_string());
        let is_left_out = |name: &str| match name {
            PROPERTY_EXPIRES => !can_expire,
            PROPERTY_ERROR | PROPERTY_STORED => to.moved.is_none() || was_forwarded,
            PROPERTY_PRIORITY => priority.is_some(),
            _ => LEFT_OUT.contains(&name),
        };
        // After a crash, this record counts as done. That of another group must not be named.
        let original = match to.source {
            Some(_) => Identity::of(&message.record()).id.to_string(),
            None => message.physical_offset().to_string(),
        };
        let kept: Vec<_> = PropertyIter::new(item.properties)
            .chain(message.properties())
            .map(|(name, value)| (String::from_utf8_lossy(name), String::from_utf8_lossy(value)))
            .filter(|(name, _)| !is_left_out(name) && !is_old(name))
            .filter(|(name, _)| !TIMER_PROPERTIES.contains(&&**name))
            .collect();
        let has = |wanted: &str| kept.iter().any(|(name, _)| name == wanted);
        let mut properties: Vec<(&str, &str)> =
            kept.iter().map(|(name, value)| (&**name, &**value)).collect();
        let moves_first = to.moved.is_some()
            && (was_forwarded || !has(PROPERTY_STORED) && !is_moved_unfailed(message));
        let stored_ms = moves_first.then(|| message.store_timestamp_ms().to_string());
        let mut history = if was_forwarded { Vec::new() } else { errors_of(message) };
        to.errors.iter().for_each(|error| errors::add(&mut history, error.clone()));
        let history = errors::encode(&history);
        let is_note = |name: &str| {
            [PROPERTY_ORIGIN_MESSAGE_ID, PROPERTY_JOB, PROPERTY_ERROR, PROPERTY_ERRORS]
                .contains(&name)
        };
        properties.extend(priority.as_deref().map(|priority| (PROPERTY_PRIORITY, priority)));
        if !has(PROPERTY_RETRY_TOPIC) {
            properties.push((PROPERTY_RETRY_TOPIC, &first_topic));
        }
        properties.extend(to.moved.map(|_| (PROPERTY_MOVED, &*original)));
        properties
            .extend((to.moved > Some(Deliveries::None)).then_some((PROPERTY_DELIVERED, "true")));
        if let Some(level) = &level {
            properties.push((PROPERTY_DELAY, level));
        }
        if !has(PROPERTY_ORIGIN_MESSAGE_ID) {
            properties.push((PROPERTY_ORIGIN_MESSAGE_ID, &own_id));
        }
        let is_job =
            [PROPERTY_JOB, PROPERTY_UNIQUE].iter().any(|it| message.property(it).is_some());
        if due != Due::Now || is_job {
            properties.push((PROPERTY_JOB, &job_id));
        }
        properties.extend(stored_ms.as_deref().map(|time| (PROPERTY_STORED, time)));
        let newest = to.errors.last().filter(|error| !error.text.is_empty());
        properties.extend(newest.map(|error| (PROPERTY_ERROR, &*error.text)));
        properties.extend(history.as_deref().map(|history| (PROPERTY_ERRORS, history)));
        loop {
            let mut again = Message::new(topic, item.body).properties(&properties);
            again.queue_id = queue_id;
            again.flag = item.flag;
            again.sys_flag = message.sys_flag() & !OF_THE_RECORD;
            again.born_timestamp_ms = Some(message.born_timestamp_ms());
            again.born_host = Some(message.born_host());
            again.reconsume_times = to.attempts;
            again.due = due;
            match writer.append_copy(&again, to.moved.is_some()) {
                Err(error) if is_too_long(&error) => {
                    let has_note = properties.last().is_some_and(|(name, _)| is_note(name));
                    if due != Due::Now && !has_note {
                        due = Due::Now;
                    } else if properties.pop().is_none() {
                        return Err(error);
                    }
                }
                appended => return appended,
            }
        }
    }
}

fn is_too_long(error: &Error) -> bool {
    matches!(error.status(), Status::PropertiesTooLarge | Status::MessageTooLarge)
}
