//! The records that RocketMQ 5 writes for POP consumption, which its 5.x clients use.
//!
//! If a consumer does not acknowledge a message in time, the broker appends it to a retry topic of
//! its group and topic. This is `%RETRY%group_topic`, or `%RETRY%group+topic` with
//! `enableRetryTopicV2`.

use super::properties::{PROPERTY_FIRST_POP_TIME, PropertyIter};
use crate::types::names::RETRY_TOPIC_PREFIX;

/// The characters that can separate group and topic in the name of a POP retry topic.
const SEPARATORS: [char; 2] = ['_', '+'];

/// Whether a record is a retry of POP consumption. The broker copies all properties to it. So it
/// can end with the `__CRC32#` of the record from which it was copied.
pub(crate) fn is_pop_retry(topic: &[u8], properties: &[u8]) -> bool {
    topic.starts_with(RETRY_TOPIC_PREFIX.as_bytes())
        && PropertyIter::new(properties).find(PROPERTY_FIRST_POP_TIME).is_some()
}

/// The two possible names of the POP retry topic of a group and topic. Another group can use the
/// same name: `%RETRY%billing_orders` is for the group `billing` and the topic `orders`, but it is
/// also the usual retry topic of the group `billing_orders`.
pub fn pop_retry_topics(group: &str, topic: &str) -> [String; 2] {
    SEPARATORS.map(|separator| format!("{RETRY_TOPIC_PREFIX}{group}{separator}{topic}"))
}

/// The topic whose retries are in `retry_topic`. `None` if this is no POP retry topic of the group.
pub fn pop_origin<'t>(group: &str, retry_topic: &'t str) -> Option<&'t str> {
    let rest = retry_topic.strip_prefix(RETRY_TOPIC_PREFIX)?.strip_prefix(group)?;
    rest.strip_prefix(SEPARATORS).filter(|topic| !topic.is_empty())
}
