//! What a record says about the past of its job.
//!
//! The functions for the rest of the engine give the same answer before and after a move.

use std::borrow::Cow;

use crate::commit_log::MessageView;
use crate::files::codec::properties::{
    PROPERTY_DELIVERED, PROPERTY_EXPIRES, PROPERTY_FIRST_OFFSET, PROPERTY_MOVED, PROPERTY_REPLACES,
    PROPERTY_STORED, PROPERTY_TTL_END,
};
use crate::jobs::Identity;
use crate::types::names::is_retry_topic;

/// Since when the job in a record has been in a queue, also if retention has moved it.
pub(crate) fn queued_ms(message: &MessageView) -> i64 {
    let is_copy = message.property(PROPERTY_MOVED).is_some();
    let first_ms = if is_copy { message.property(PROPERTY_STORED) } else { None };
    first_ms.and_then(|text| text.parse().ok()).unwrap_or_else(|| message.store_timestamp_ms())
}

/// Whether retention has moved a message to a retry topic before its first failure.
pub(super) fn is_moved_unfailed(message: &MessageView) -> bool {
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
pub(super) fn named_original(copy: &MessageView) -> Option<u64> {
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
pub(super) fn is_copy_in_own_queue(message: &MessageView) -> bool {
    let named = message.prepared_transaction_offset();
    named < 0 && message.property(PROPERTY_MOVED).and_then(|it| it.parse().ok()) == Some(!named)
}

/// When a message was first stored, by the clock as it was when this record was appended.
pub(crate) fn first_stored_ms(message: &MessageView) -> i64 {
    let noted = is_copy_in_own_queue(message).then(|| message.property(PROPERTY_STORED)).flatten();
    noted.and_then(|time| time.parse().ok()).unwrap_or_else(|| message.store_timestamp_ms())
}

/// The queue offset that a message had in its topic before its first move. `None` for a retry.
/// Versions up to 0.2.0 do not note it, so their copies in a topic count as originals.
pub(super) fn first_queue_offset(message: &MessageView) -> Option<u64> {
    let noted = message.property(PROPERTY_FIRST_OFFSET).and_then(|text| text.parse().ok());
    if is_retry_topic(&message.topic()) {
        return noted;
    }
    let own = message.queue_offset().get();
    Some(if is_copy_in_own_queue(message) { noted.unwrap_or(own) } else { own })
}

/// The end of the TTL of a job, also if one group has taken the job in time.
pub(crate) fn ttl_end(message: &MessageView) -> Option<Cow<'_, str>> {
    message.property(PROPERTY_EXPIRES).or_else(|| message.property(PROPERTY_TTL_END))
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
