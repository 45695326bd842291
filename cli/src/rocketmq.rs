//! RocketMQ's names and flags in records and topics.

use std::path::Path;

use cairnlog::{PROPERTY_INNER_NUM, RecordView};

/// The bits of the transaction type in the system flags, and the type of committed messages. Queues
/// have only these and messages without a transaction.
const TRANSACTION_TYPE: i32 = 0xC;
const TRANSACTION_COMMIT: i32 = 0x8;
/// The system flag of a record that holds several messages.
pub(crate) const INNER_BATCH: i32 = 0x80;

/// The prefix of light queues. RocketMQ fills them with messages of other topics.
pub(crate) const LIGHT_QUEUE_PREFIX: &str = "%LMQ%";

/// The prefix of a group's retry topic. It has the messages that wait for their next attempt, and
/// those that had it.
pub(crate) const RETRY_TOPIC_PREFIX: &str = "%RETRY%";
/// The prefix of the topic with the messages that a group has given up.
pub(crate) const DEAD_LETTER_TOPIC_PREFIX: &str = "%DLQ%";

/// The property of a moved job with the time at which its topic got it.
pub(crate) const PROPERTY_STORED: &str = "CAIRN_STORED_MS";

/// The topic in which delayed messages wait. The queue id is the delay level minus 1.
pub(crate) const SCHEDULE_TOPIC: &str = "SCHEDULE_TOPIC_XXXX";
/// The topic in which messages wait for their time.
pub(crate) const TIMER_TOPIC: &str = "rmq_sys_wheel_timer";

/// Whether consumers see a record in its queue. They do not see prepared and rolled back messages.
pub(crate) fn is_in_queue(record: &RecordView<'_>) -> bool {
    matches!(record.sys_flag() & TRANSACTION_TYPE, 0 | TRANSACTION_COMMIT)
}

/// The number of messages in a record. Only an inner batch has more than one.
pub(crate) fn message_count(record: &RecordView<'_>) -> u64 {
    if record.sys_flag() & INNER_BATCH == 0 {
        return 1;
    }
    let count = record.property(PROPERTY_INNER_NUM).and_then(|count| count.parse::<u32>().ok());
    u64::from(count.unwrap_or(1).max(1))
}

/// RocketMQ writes four bytes to `lock`, and cairnlog fewer.
pub(crate) fn was_opened_last_by_broker(store: &Path) -> bool {
    store.join("lock").metadata().is_ok_and(|lock| lock.len() >= 4)
}
