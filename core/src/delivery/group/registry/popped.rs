//! Messages that POP consumers of a RocketMQ broker had not yet acknowledged when it stopped.
//!
//! For the messages that a consumer takes, the broker appends a *checkpoint*, and later an
//! acknowledgement for each. Both wait in the timer until the consumer's time is over. Then the
//! broker reads them from the topic `rmq_sys_REVIVE_LOG_<cluster>`, and appends the messages
//! without acknowledgement to a retry topic of the group.
//!
//! Only a broker writes checkpoints, so cairnlog looks for them once, when it begins to deliver
//! delayed messages. It appends the messages to the retry topic at once, and acknowledges them. So
//! a broker that opens the store later does not deliver them again.

use std::time::{Duration, SystemTime};

use cairnlog_log::MessageView;
use cairnlog_log::internals::find_at;
use serde_json::{Value, json};

use super::groups::Groups;
use crate::collections::{OrderedMap, OrderedSet};
use crate::delivery::group::retries::retry::Retry;
use crate::files::codec::RecordView;
use crate::files::codec::pop::pop_retry_topics;
use crate::files::codec::properties::PROPERTY_REAL_QUEUE_ID;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::runtime::error::Result;
use crate::state::{ConsumerOffsets, Topics};
use crate::types::message::Message;
use crate::types::names::{RETRY_TOPIC_PREFIX, REVIVE_TOPIC_PREFIX};
use crate::types::offset::QueueOffset;
use crate::writer::Writer;

/// The group whose offsets say how far the topics with checkpoints are done.
const REVIVE_GROUP: &str = "CID_RMQ_SYS_REVIVE_GROUP";
/// The tags of checkpoints, and of acknowledgements for one and for several messages.
const CHECKPOINT: &str = "ck";
const ACKNOWLEDGED: &str = "ack";
const SEVERAL_ACKNOWLEDGED: &str = "bAck";
/// An acknowledgement must come after its checkpoint, also if the timer is late.
const LATER: Duration = Duration::from_secs(1);

/// The parts of a store in which the messages are looked for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PoppedSource<'s> {
    pub(crate) log: &'s MappedFileQueue,
    pub(crate) queues: &'s ConsumeQueues,
    pub(crate) topics: &'s Topics,
    pub(crate) offsets: &'s ConsumerOffsets,
}

/// What names a checkpoint in its acknowledgements: group, topic, queue, first queue offset and
/// time.
type Name = (String, String, i32, u64, i64);

/// The messages that a consumer took at once, without those that it acknowledged.
#[derive(Debug)]
struct Checkpoint {
    left: OrderedSet<u64>,
    /// The group gets messages from this queue offset on in any case. A broker that was killed may
    /// not have stored how far it was.
    next: u64,
    fields: Value,
    /// The topic and the queue for acknowledgements.
    revive: (String, i32),
    /// When the checkpoint leaves the timer. `None` if it is in its topic.
    due_ms: Option<i64>,
}

/// The messages that POP consumers had not yet acknowledged.
#[derive(Debug, Default)]
pub(crate) struct Popped {
    checkpoints: OrderedMap<Name, Checkpoint>,
    /// The topics with checkpoints from which nothing waits in the timer.
    complete: Vec<String>,
}

impl Popped {
    /// Finds the messages. `waiting` returns the due times and physical offsets of the records that
    /// wait in the timer for a topic.
    pub(crate) fn find(
        source: PoppedSource<'_>,
        waiting: impl Fn(&str) -> Result<Vec<(i64, u64)>>,
    ) -> Result<Self> {
        let mut found = Self::default();
        let mut acknowledged = Vec::new();
        let PoppedSource { log, queues, topics, offsets } = source;
        for topic in topics.names().into_iter().filter(|name| name.starts_with(REVIVE_TOPIC_PREFIX))
        {
            let mut due: Vec<(Option<i64>, u64)> =
                waiting(&topic)?.into_iter().map(|(due_ms, at)| (Some(due_ms), at)).collect();
            if due.is_empty() {
                found.complete.push(topic.clone());
            }
            for queue in queues.of_topic(&topic) {
                let done = offsets.get(REVIVE_GROUP, &topic, queue.queue_id());
                let range = queue.range();
                let next = done.map_or(0, |done| done.get() + 1).max(range.start);
                for unit in queue.units(next..range.end.max(next)) {
                    due.push((None, unit?.physical_offset));
                }
            }
            for (due_ms, offset) in due {
                if let Some(message) = find_at(log, offset) {
                    found.take_in(&topic, due_ms, &message.record(), &mut acknowledged);
                }
            }
        }
        for (name, offsets) in acknowledged {
            if let Some(checkpoint) = found.checkpoints.get_mut(&name) {
                offsets.iter().for_each(|offset| {
                    checkpoint.left.remove(offset);
                });
            }
        }
        found.checkpoints.retain(|_, checkpoint| !checkpoint.left.is_empty());
        for ((group, topic, queue_id, ..), checkpoint) in &mut found.checkpoints {
            let next = offsets.get(group, topic, *queue_id);
            checkpoint.next = next.map_or(u64::MAX, QueueOffset::get);
        }
        Ok(found)
    }

    fn take_in(
        &mut self,
        topic: &str,
        due_ms: Option<i64>,
        record: &RecordView<'_>,
        acknowledged: &mut Vec<(Name, Vec<u64>)>,
    ) {
        let Ok(fields) = serde_json::from_slice::<Value>(record.body()) else { return };
        let Some(name) = name_of(&fields) else { return };
        let numbers = |name: &str| -> Vec<u64> {
            fields[name].as_array().into_iter().flatten().filter_map(Value::as_u64).collect()
        };
        match record.tag().as_deref() {
            Some(CHECKPOINT) => {
                let count = fields["n"].as_u64().unwrap_or(0);
                let bits = fields["bm"].as_i64();
                let is_left = |number: &u64| bits.unwrap_or(0) >> number & 1 == 0;
                // Without differences, the queue offsets follow each other.
                let steps = numbers("d");
                let step = |number| {
                    if steps.is_empty() {
                        Some(number)
                    } else {
                        steps.get(usize::try_from(number).ok()?).copied()
                    }
                };
                let left = (0..count.min(64)).filter(is_left).filter_map(step);
                let left = left.map(|step| name.3.saturating_add(step)).collect();
                let real = record.property(PROPERTY_REAL_QUEUE_ID).and_then(|id| id.parse().ok());
                let queue_id = due_ms.and(real).unwrap_or(record.queue_id());
                let revive = (topic.to_owned(), queue_id);
                let checkpoint = Checkpoint { left, next: u64::MAX, fields, revive, due_ms };
                self.checkpoints.insert(name, checkpoint);
            }
            Some(ACKNOWLEDGED) => {
                acknowledged.push((name, fields["ao"].as_u64().into_iter().collect()));
            }
            Some(SEVERAL_ACKNOWLEDGED) => acknowledged.push((name, numbers("aol"))),
            _ => {}
        }
    }

    /// The number of messages of each group.
    pub(crate) fn counts(&self) -> impl Iterator<Item = (&str, u64)> {
        let count = |checkpoint: &Checkpoint| {
            checkpoint.left.iter().take_while(|offset| **offset < checkpoint.next).count()
        };
        self.checkpoints.iter().map(move |(name, checkpoint)| (&*name.0, count(checkpoint) as u64))
    }

    /// Lets the groups consume the messages again.
    pub(crate) fn give_back(
        &self,
        source: PoppedSource<'_>,
        writer: &Writer,
        groups: &Groups,
    ) -> Result<()> {
        if self.checkpoints.is_empty() {
            return self.mark_done(source, groups);
        }
        // A member gets a retry topic only if its group has an offset there.
        for (group, topic, ..) in self.checkpoints.keys() {
            let retry_topic = retry_topic(group, topic);
            if !source.offsets.has(group, &retry_topic) {
                groups.set_offset(group, &retry_topic, 0, QueueOffset::new(0));
            }
        }
        groups.persist()?;
        for ((group, topic, queue_id, ..), checkpoint) in &self.checkpoints {
            let retry_topic = retry_topic(group, topic);
            for offset in &checkpoint.left {
                if *offset < checkpoint.next
                    && let Some(message) = message_at(source, topic, *queue_id, *offset)?
                {
                    Retry { group }.take_back(writer, &message, &retry_topic)?;
                }
                checkpoint.acknowledge(writer, *offset)?;
            }
            let count = checkpoint.left.len();
            tracing::info!(group, topic, count, "a group gets messages of its POP consumers again");
        }
        Ok(())
    }

    /// Records that all checkpoints are done, so that the next opening does not read them again.
    fn mark_done(&self, source: PoppedSource<'_>, groups: &Groups) -> Result<()> {
        for queue in self.complete.iter().flat_map(|topic| source.queues.of_topic(topic)) {
            let topic = queue.topic();
            let queue_id = queue.queue_id();
            // RocketMQ stores the offset of the last one that is done.
            let last = queue.range().end.saturating_sub(1);
            let known = source.offsets.get(REVIVE_GROUP, topic, queue_id);
            if known.map_or(0, QueueOffset::get) < last {
                groups.set_offset(REVIVE_GROUP, topic, queue_id, QueueOffset::new(last));
            }
        }
        Ok(())
    }
}

impl Checkpoint {
    /// Tells a broker that a message is done.
    fn acknowledge(&self, writer: &Writer, offset: u64) -> Result<()> {
        let of = |name: &str| &self.fields[name];
        let body = json!({
            "ao": offset, "so": of("so"), "c": of("c"), "t": of("t"), "q": of("q"),
            "pt": of("pt"), "bn": of("bn"),
        });
        let body = body.to_string();
        let (topic, queue_id) = &self.revive;
        let mut message = Message::new(topic, body.as_bytes()).queue_id(*queue_id);
        message.tag = Some(ACKNOWLEDGED);
        if let Some(due_ms) = self.due_ms {
            let due_ms = due_ms.max(writer.clock.wall_ms()).max(0).cast_unsigned();
            let due = SystemTime::UNIX_EPOCH + Duration::from_millis(due_ms);
            message = message.deliver_at(due + LATER);
        }
        writer.reappend(&message).map(|_| ())
    }
}

fn name_of(fields: &Value) -> Option<Name> {
    let text = |name: &str| fields[name].as_str().map(str::to_owned);
    let queue_id = i32::try_from(fields["q"].as_i64()?).ok()?;
    Some((text("c")?, text("t")?, queue_id, fields["so"].as_u64()?, fields["pt"].as_i64()?))
}

/// The topic from which the group gets a message again. `topic` may be this topic itself.
fn retry_topic(group: &str, topic: &str) -> String {
    let [retry_topic, _] = pop_retry_topics(group, topic);
    if topic.starts_with(RETRY_TOPIC_PREFIX) { topic.to_owned() } else { retry_topic }
}

/// The message at a queue offset. `None` if retention removed it.
fn message_at(
    source: PoppedSource<'_>,
    topic: &str,
    queue_id: i32,
    offset: u64,
) -> Result<Option<MessageView>> {
    let Some(queue) = source.queues.find(topic, queue_id) else { return Ok(None) };
    let unit = queue.units(offset..offset.saturating_add(1)).next().transpose()?;
    Ok(unit.and_then(|unit| find_at(source.log, unit.physical_offset)))
}
