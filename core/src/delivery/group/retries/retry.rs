//! Appends failed messages to the retry topic of their group, and after the last attempt to its
//! dead-letter topic. In the retry topic, each priority has its queue, and in a job queue also each
//! topic. The records are those of a RocketMQ broker. With retry delays of its own, a group has
//! them as RocketMQ 5 delays messages: they wait in its timer.
//!
//! Two messages cannot be appended again: one of a group with a name of more than 248 bytes,
//! because the topic would be too long, and one that fills a log file up to a few hundred bytes.

mod move_properties;
mod properties;
mod transition;

use cairnlog_log::MessageView;

use self::properties::CopyProperties;
pub(crate) use self::transition::Deliveries;
use self::transition::{Transition, Wait};
use super::backoff::{DEFAULT_MAX_RETRIES, FIRST_LEVEL, Outcome};
use crate::delivery::group::rules::errors::MAX_ERRORS_BYTES;
use crate::delivery::group::rules::record::{
    first_topic, is_copy_of_delivered, is_of_failed_messages, is_retry,
};
use crate::files::codec::QueueKind;
use crate::files::codec::batch::{BatchItem, BatchItems};
use crate::files::codec::properties::table::properties_that_are;
use crate::files::codec::properties::{
    PROPERTY_DELAY, PROPERTY_OWN_PRIORITY, PROPERTY_PRIORITY, PropertyIter,
};
use crate::files::codec::record::sys_flag;
use crate::job_types::jobs::JobError;
use crate::runtime::error::{Error, Result};
use crate::state::RetryQueue;
use crate::types::message::Message;
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, RETRY_TOPIC_PREFIX};
use crate::types::offset::AppendResult;
use crate::types::status::Status;
use crate::writer::Writer;

/// The bits of the system flag that do not describe the message, but how this record of it was
/// stored. A copy has its own.
const OF_THE_RECORD: i32 =
    sys_flag::TRANSACTION_TYPE | sys_flag::NEED_UNWRAP | sys_flag::INNER_BATCH;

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
    /// The priority of the messages in a queue, which has this id for the program.
    fn priority_of_queue(&self, topic: &str, queue_id: i32) -> i32;
    /// The queue of a retry topic for some content with a priority.
    fn retry_queue_id(&self, topic: &str, content: RetryQueue, priority: i32) -> Result<i32>;
    /// Whether a copy may grow by the errors of its job.
    fn has_room_for_errors(&self) -> bool {
        true
    }
    /// A copy that is made `in_bulk`, as by retention, does not wait for a sync.
    fn append_copy(&self, copy: &Message<'_>, in_bulk: bool) -> Result<AppendResult>;
}

impl CopyLog for Writer {
    fn queue_of_priority(&self, topic: &str, priority: u32) -> Result<i32> {
        self.queue_of_priority(topic, priority)
    }

    fn priority_of_queue(&self, topic: &str, queue_id: i32) -> i32 {
        let priority = u32::try_from(queue_id).ok().filter(|priority| *priority > 0);
        priority.and_then(|it| self.queue_of_priority(topic, it).ok()).unwrap_or(0)
    }

    fn retry_queue_id(&self, topic: &str, content: RetryQueue, priority: i32) -> Result<i32> {
        self.retry_queue_id(topic, content, priority)
    }

    fn has_room_for_errors(&self) -> bool {
        self.space.has_room_beside_backlog(MAX_ERRORS_BYTES)
    }

    fn append_copy(&self, copy: &Message<'_>, in_bulk: bool) -> Result<AppendResult> {
        if in_bulk { self.write_moved(copy) } else { self.reappend(copy) }
    }
}

/// Appends copies of messages to the retry and dead-letter topics of one group.
pub(crate) struct Retry<'g> {
    pub(crate) group: &'g str,
}

impl Retry<'_> {
    /// Appends a message that has failed or is snoozed to the retry topic or to the dead-letter
    /// topic.
    pub(crate) fn send_back(
        &self,
        writer: &dyn CopyLog,
        message: &MessageView,
        outcome: Outcome,
        errors: &[JobError],
    ) -> Result<()> {
        let level = Wait::Level(FIRST_LEVEL.saturating_add(message.reconsume_times()));
        let transition = match outcome {
            Outcome::Retry(delay) => {
                Transition::Retry { wait: delay.map_or(level, Wait::Time), errors }
            }
            Outcome::DeadLetter => Transition::DeadLetter { errors },
            Outcome::Snooze(delay) => Transition::Snooze(delay),
        };
        self.append(writer, message, transition).map(drop)
    }

    /// Appends an unfinished message to the retry topic, so that its log file can be deleted. This
    /// is no attempt. Returns the position of the last copy. Does not wait for a sync.
    pub(crate) fn move_forward(
        &self,
        writer: &Writer,
        message: &MessageView,
        deliveries: Deliveries,
    ) -> Result<Option<AppendResult>> {
        self.append(writer, message, Transition::Move { deliveries })
    }

    /// By how many bytes the copies of [`Self::move_forward`] are larger than the message.
    pub(crate) fn growth_of_move(&self, writer: &Writer, message: &MessageView) -> u64 {
        let transition = Transition::Move { deliveries: Deliveries::None };
        let original = Original::new(self.group, writer, message, transition);
        let record = message.record();
        let own =
            record.body().len() + record.topic_bytes().len() + record.own_properties_raw().len();
        let head = record.size_bytes() as usize - own + transition.topic(self.group).len();
        let size_of_copy = |(index, item): (usize, &BatchItem<'_>)| {
            let properties = CopyProperties::new(&original, index, item.properties, transition);
            let encoded = |(name, value): &(&str, &str)| name.len() + value.len() + 2;
            head + item.body.len() + properties.pairs().iter().map(encoded).sum::<usize>()
        };
        let copies: usize = items_of(message).iter().enumerate().map(size_of_copy).sum();
        (copies as u64).saturating_sub(record.size_bytes().into())
    }

    /// Like [`Self::move_forward`], for a job of an orderly queue that is in the retry topic
    /// already. After a crash, the copy counts only if the original is done.
    pub(in crate::delivery::group) fn move_in_order(
        &self,
        writer: &Writer,
        message: &MessageView,
        deliveries: Deliveries,
    ) -> Result<Option<AppendResult>> {
        self.append(writer, message, Transition::OrderlyMove { deliveries })
    }

    /// Appends a job that has moved for another group, as if it had moved for this one, too.
    /// `queue_id` is its queue in its topic. Does not wait for a sync.
    pub(crate) fn adopt(
        &self,
        writer: &dyn CopyLog,
        job: &MessageView,
        queue_id: i32,
    ) -> Result<()> {
        let deliveries = Deliveries::None;
        self.append(writer, job, Transition::Adoption { queue_id, deliveries }).map(drop)
    }

    /// Appends a moved job or a retry of a group that this one continues. A moved job keeps its
    /// turn in the queue `queue_id` of its `topic`. A retry is ready at once, with all its
    /// attempts. Does not wait for a sync.
    pub(crate) fn take_over(
        &self,
        writer: &Writer,
        job: &MessageView,
        topic: &str,
        queue_id: i32,
    ) -> Result<()> {
        let was_delivered = is_copy_of_delivered(&job.topic(), job);
        let deliveries = if was_delivered { Deliveries::Some } else { Deliveries::None };
        let transition = if is_retry(job) {
            Transition::Continuation { topic }
        } else {
            Transition::Adoption { queue_id, deliveries }
        };
        self.append(writer, job, transition).map(drop)
    }

    /// Appends a message to a retry topic, because the consumer that had it is gone.
    pub(in crate::delivery::group) fn take_back(
        &self,
        writer: &Writer,
        message: &MessageView,
        retry_topic: &str,
    ) -> Result<()> {
        self.append(writer, message, Transition::PopTimeout { retry_topic }).map(drop)
    }

    /// Appends a message of a client to the retry topic, or to the dead-letter topic after its last
    /// attempt.
    pub(crate) fn take_sent(&self, writer: &Writer, sent: &SentBack<'_>) -> Result<AppendResult> {
        let is_dead = sent.attempts > sent.max_retries.unwrap_or(DEFAULT_MAX_RETRIES);
        let prefix = if is_dead { DEAD_LETTER_TOPIC_PREFIX } else { RETRY_TOPIC_PREFIX };
        let topic = format!("{prefix}{}", self.group);
        let text = |bytes| std::str::from_utf8(bytes).ok();
        let left_out = properties_that_are!(NotRetried);
        let properties: Vec<_> = PropertyIter::new(sent.properties.as_bytes())
            .filter_map(|(name, value)| text(name).zip(text(value)))
            .filter(|(name, _)| !left_out.contains(name) || *name == PROPERTY_DELAY && !is_dead)
            .collect();
        let mut again = Message::new(&topic, sent.body).properties(&properties);
        again.flag = sent.flag;
        again.sys_flag = sent.sys_flag & !OF_THE_RECORD;
        again.reconsume_times = sent.attempts;
        writer.reappend(&again)
    }

    /// Appends a message to the retry topic. This is no attempt.
    pub(crate) fn give_back(&self, writer: &dyn CopyLog, message: &MessageView) -> Result<()> {
        self.append(writer, message, Transition::Release).map(drop)
    }

    /// Lets the group try a dead letter again, at once and with all retries.
    pub(crate) fn revive(&self, writer: &dyn CopyLog, message: &MessageView) -> Result<()> {
        self.append(writer, message, Transition::Revival).map(drop)
    }

    /// Appends the copy for a transition, and returns its position. Retry and dead-letter topics
    /// take no inner batches, so the messages of one are appended one by one.
    fn append(
        &self,
        writer: &dyn CopyLog,
        message: &MessageView,
        transition: Transition<'_>,
    ) -> Result<Option<AppendResult>> {
        let original = Original::new(self.group, writer, message, transition);
        let topic = transition.topic(self.group);
        let queue_id = self.queue_id(writer, &topic, &original, transition)?;
        let mut last = None;
        for (index, item) in items_of(message).into_iter().enumerate() {
            let copy = Message {
                queue_id,
                flag: item.flag,
                sys_flag: message.record().sys_flag() & !OF_THE_RECORD,
                born_timestamp_ms: Some(message.born_timestamp_ms()),
                born_host: Some(message.born_host()),
                reconsume_times: transition.failed_attempts(message.reconsume_times()),
                ..Message::new(&topic, item.body)
            };
            let mut properties = CopyProperties::new(&original, index, item.properties, transition);
            last = loop {
                let pairs = properties.pairs();
                let copy = Message { due: properties.due, ..copy }.properties(&pairs);
                match writer.append_copy(&copy, transition.is_in_bulk()) {
                    Err(error) if is_too_long(&error) && properties.shorten() => {}
                    appended => break Some(appended?),
                }
            };
        }
        Ok(last)
    }

    /// The queue of a topic that gets the copy of a message.
    fn queue_id(
        &self,
        writer: &dyn CopyLog,
        topic: &str,
        original: &Original<'_>,
        transition: Transition<'_>,
    ) -> Result<i32> {
        let Original { message, priority, .. } = *original;
        let first_topic = original.first_topic.clone();
        let content = match transition {
            Transition::DeadLetter { .. } => return Ok(0),
            // A retry topic of POP is for one topic.
            _ if topic.strip_prefix(RETRY_TOPIC_PREFIX) != Some(self.group) => return Ok(priority),
            _ if transition.is_move() && message.topic() == topic => return Ok(message.queue_id()),
            Transition::Adoption { queue_id, .. } => {
                RetryQueue::Moved { topic: first_topic, queue_id }
            }
            Transition::Move { .. } if original.is_in_first_topic => {
                RetryQueue::Moved { topic: first_topic, queue_id: message.queue_id() }
            }
            // The group reads the dead letters of another one.
            Transition::Move { .. } if message.topic().starts_with(DEAD_LETTER_TOPIC_PREFIX) => {
                RetryQueue::Moved { topic: message.topic().into(), queue_id: message.queue_id() }
            }
            _ => RetryQueue::Retries { topic: first_topic, priority },
        };
        writer.retry_queue_id(topic, content, priority)
    }
}

/// The message of which a group makes a copy.
struct Original<'m> {
    message: &'m MessageView,
    first_topic: String,
    /// False for a record in a retry or dead-letter topic.
    is_in_first_topic: bool,
    priority: i32,
    /// The priority according to its properties.
    named_priority: i32,
    /// False if the copy gets only the beginning of a new error, because the disk is nearly full.
    has_room_for_errors: bool,
}

impl<'m> Original<'m> {
    fn new(
        group: &str,
        writer: &dyn CopyLog,
        message: &'m MessageView,
        transition: Transition<'_>,
    ) -> Self {
        let (first_topic, is_in_first_topic) =
            if let Transition::Continuation { topic } = transition {
                (topic.to_owned(), false)
            } else {
                let topic = message.topic();
                (first_topic(group, &topic, message), !is_of_failed_messages(&topic))
            };
        let named = message.property(PROPERTY_OWN_PRIORITY);
        let named = named.or_else(|| message.property(PROPERTY_PRIORITY));
        let named = named.and_then(|it| it.parse().ok()).filter(|priority| *priority > 0);
        let named_priority =
            named.and_then(|it| writer.queue_of_priority(&first_topic, it).ok()).unwrap_or(0);
        // In its first topic, the queue of a message is its priority, whatever the property says.
        let priority = if is_in_first_topic {
            writer.priority_of_queue(&first_topic, message.queue_id())
        } else {
            named_priority
        };
        let has_room_for_errors = transition.errors().is_empty() || writer.has_room_for_errors();
        Self {
            message,
            first_topic,
            is_in_first_topic,
            priority,
            named_priority,
            has_room_for_errors,
        }
    }
}

/// The messages in a record. A batch that cannot be decoded counts as one message. RocketMQ writes
/// no such batch.
fn items_of(message: &MessageView) -> Vec<BatchItem<'_>> {
    let record = message.record();
    let whole = BatchItem { flag: record.flag(), body: record.body(), properties: &[] };
    if record.queue_kind() == QueueKind::Simple {
        return vec![whole];
    }
    BatchItems::new(record.body()).collect::<Result<_>>().unwrap_or(vec![whole])
}

fn is_too_long(error: &Error) -> bool {
    matches!(error.status(), Status::PropertiesTooLarge | Status::MessageTooLarge)
}
