//! What a record says about the past of its job, and which topics can have the jobs of a group.
//!
//! The functions for the rest of the engine give the same answer before and after a move.

use std::borrow::Cow;
use std::ops::Range;
use std::time::Duration;

use cairnlog_log::MessageView;

use crate::files::clock::Clock;
use crate::files::codec::RecordView;
use crate::files::codec::pop::{pop_origin, pop_retry_topics};
use crate::files::codec::properties::{
    PROPERTY_DELIVERED, PROPERTY_EXPIRES, PROPERTY_FIRST_OFFSET, PROPERTY_JOB, PROPERTY_MOVED,
    PROPERTY_ORIGIN_MESSAGE_ID, PROPERTY_REPLACES, PROPERTY_RETRY_TOPIC, PROPERTY_SNOOZES,
    PROPERTY_STORED, PROPERTY_TTL_END,
};
use crate::jobs::Identity;
use crate::types::names::{cluster_retry_topic, group_of_failed, is_retry_topic, topics_of_failed};
use crate::types::offset::AppendResult;

/// The topic to which a message was first appended. `topic` is the topic from which the group read
/// it. Only messages in retry and dead-letter topics name another one.
pub(crate) fn first_topic(group: &str, topic: &str, message: &MessageView) -> String {
    let named =
        if is_of_failed_messages(topic) { message.property(PROPERTY_RETRY_TOPIC) } else { None };
    let topic = named.as_deref().unwrap_or(topic);
    pop_origin(group, topic).unwrap_or(topic).to_owned()
}

/// The `offsetMsgId` of the record that was first appended for a message. Each attempt of it has
/// the same one. `topic` is the topic from which the group read the message.
pub(crate) fn first_id(topic: &str, message: &MessageView) -> String {
    let origin = || message.property(PROPERTY_ORIGIN_MESSAGE_ID);
    let recorded = message.property(PROPERTY_JOB);
    let recorded = recorded.or_else(|| if is_of_failed_messages(topic) { origin() } else { None });
    recorded.map_or_else(|| message.offset_message_id(), Cow::into_owned)
}

/// How often a job was snoozed since its last failed attempt. With `reconsume_times`, this tells
/// the attempts of a job apart.
pub(in crate::delivery::group) fn snoozes_of(record: &RecordView<'_>) -> u64 {
    record.property(PROPERTY_SNOOZES).and_then(|count| count.parse().ok()).unwrap_or(0)
}

/// Whether a topic has messages that a group could not process.
pub(in crate::delivery::group) fn is_of_failed_messages(topic: &str) -> bool {
    topic.starts_with('%') && group_of_failed(topic).is_some()
}

/// Whether a topic has the retries or the dead letters of this group.
pub(crate) fn has_failed_jobs_of(group: &str, topic: &str) -> bool {
    group_of_failed(topic) == Some(group) || pop_origin(group, topic).is_some()
}

/// The topics in whose queues a group can have jobs that were first appended to `topic`.
pub(in crate::delivery::group) fn topics_with_jobs(group: &str, topic: &str) -> Vec<String> {
    let of_pop = [topic, &cluster_retry_topic(group)].map(|it| pop_retry_topics(group, it));
    let own = (!has_failed_jobs_of(group, topic)).then(|| topic.to_owned());
    topics_of_failed(group).chain(of_pop.into_iter().flatten()).chain(own).collect()
}

/// The queue offsets of the messages in a record.
pub(crate) fn queue_offsets(appended: &AppendResult) -> Range<u64> {
    let start = appended.queue_offset.get();
    start..start + u64::from(appended.message_count)
}

/// Since when the job in a record has been in a queue, also if retention has moved it.
pub(crate) fn queued_ms(message: &MessageView) -> i64 {
    let is_copy = message.property(PROPERTY_MOVED).is_some();
    let first_ms = if is_copy { message.property(PROPERTY_STORED) } else { None };
    first_ms.and_then(|text| text.parse().ok()).unwrap_or_else(|| message.store_timestamp_ms())
}

/// Whether retention has moved a message to a retry topic before its first failure.
pub(in crate::delivery::group) fn is_moved_unfailed(message: &MessageView) -> bool {
    message.reconsume_times() == 0 && message.property(PROPERTY_MOVED).is_some()
}

/// Whether a message in a retry topic is there because of an attempt or an operator. Any other one
/// counts as if it were still in its first topic.
pub(crate) fn is_retry(message: &MessageView) -> bool {
    !is_moved_unfailed(message)
}

/// The physical offset at which a job came to its topic, or an earlier one.
pub(crate) fn came_at(message: &MessageView) -> u64 {
    let identity = Identity::of(&message.record());
    // A delayed job comes to its topic after it has got its id.
    let is_original = identity.group.is_none() && !is_copy_in_own_queue(message);
    if is_original { message.physical_offset().get() } else { identity.id }
}

/// The physical offset of the record out of which a message says that it has moved.
pub(in crate::delivery::group) fn named_original(copy: &MessageView) -> Option<u64> {
    copy.property(PROPERTY_REPLACES).or_else(|| copy.property(PROPERTY_MOVED))?.parse().ok()
}

/// Whether a message is the copy of one that the group has delivered. `topic` is the topic from
/// which the group read it.
pub(crate) fn is_copy_of_delivered(topic: &str, message: &MessageView) -> bool {
    let has = |name| message.property(name).is_some();
    is_retry_topic(topic) && (!has(PROPERTY_MOVED) || has(PROPERTY_DELIVERED))
}

/// Whether a record is a copy in the queue that first had its message. Its properties alone do not
/// tell, because programs pass them on.
#[inline]
pub(in crate::delivery::group) fn is_copy_in_own_queue(message: &MessageView) -> bool {
    let named = message.prepared_transaction_offset();
    named < 0 && message.property(PROPERTY_MOVED).and_then(|it| it.parse().ok()) == Some(!named)
}

/// When a message was first stored, by the clock as it was when this record was appended.
pub(crate) fn first_stored_ms(message: &MessageView) -> i64 {
    let recorded =
        is_copy_in_own_queue(message).then(|| message.property(PROPERTY_STORED)).flatten();
    recorded.and_then(|time| time.parse().ok()).unwrap_or_else(|| message.store_timestamp_ms())
}

/// The queue offset that a message had in its topic before its first move. `None` for a retry.
/// Versions up to 0.2.0 do not record it, so their copies in a topic count as originals.
pub(in crate::delivery::group) fn first_queue_offset(message: &MessageView) -> Option<u64> {
    let recorded = message.property(PROPERTY_FIRST_OFFSET).and_then(|text| text.parse().ok());
    if is_retry_topic(&message.topic()) {
        return recorded;
    }
    let own = message.queue_offset().get();
    Some(if is_copy_in_own_queue(message) { recorded.unwrap_or(own) } else { own })
}

/// The end of the TTL of a job, also if one group has taken the job in time.
pub(crate) fn ttl_end(message: &MessageView) -> Option<Cow<'_, str>> {
    message.property(PROPERTY_EXPIRES).or_else(|| message.property(PROPERTY_TTL_END))
}

/// The rest of the TTL of a message that was read from a topic. `None` if it cannot expire.
#[inline]
pub(crate) fn time_to_live(
    topic: &str,
    message: &MessageView,
    clock: &dyn Clock,
) -> Option<Duration> {
    let left_ms = expires_ms(&message.record())?.saturating_sub(clock.wall_ms());
    // A message that has failed was first delivered within its TTL.
    let can_expire = !is_of_failed_messages(topic) || !is_retry(message);
    can_expire.then(|| Duration::from_millis(left_ms.try_into().unwrap_or(0)))
}

/// When the TTL of a message ends, in milliseconds since 1970.
pub(crate) fn expires_ms(record: &RecordView<'_>) -> Option<i64> {
    // Few other properties have this letter of the name. Splitting the properties of each message
    // makes a consumer 7 per cent slower.
    memchr::memchr(b'X', record.properties_raw())?;
    std::str::from_utf8(record.properties().find(PROPERTY_EXPIRES)?).ok()?.parse().ok()
}

/// Whether the log had a message when it ended at a physical offset. A copy by retention names its
/// original.
pub(crate) fn was_there(message: &MessageView, log_end: u64) -> bool {
    let original = || {
        let named = u64::try_from(!message.prepared_transaction_offset()).ok();
        named.or_else(|| message.property(PROPERTY_MOVED)?.parse().ok())
    };
    message.physical_offset().get() < log_end || original().is_some_and(|offset| offset < log_end)
}
