//! Appends those records from `cat --json` that need another call than `Store::append`: inner
//! batches, and messages that have already been delayed.

use cairnlog::{
    AppendResult, EncodedBatch, Message, PROPERTY_DELAY, PROPERTY_INNER_BASE, PROPERTY_INNER_NUM,
    PROPERTY_PACK, PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, Result, Store, encode_batch_item,
};

use crate::rocketmq::SCHEDULE_TOPIC;

/// The system flags of an inner batch. Only the store can set them.
const INNER_BATCH_FLAGS: i32 = 0xC0;
/// The bits of the transaction type in the system flags.
const TRANSACTION_TYPE: i32 = 0xC;

/// How a message is appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Plain,
    /// The message was delivered after a delay, or is a half message. Its property `DELAY` must not
    /// delay it again.
    Routed,
    InnerBatch,
}

impl Kind {
    pub(super) fn of(message: &Message<'_>) -> Self {
        let has = |wanted| message.properties.iter().any(|(name, _)| *name == wanted);
        let is_routed = || has(PROPERTY_REAL_TOPIC) && has(PROPERTY_DELAY);
        if message.sys_flag & INNER_BATCH_FLAGS != 0 {
            Self::InnerBatch
        } else if message.delay_level == 0 && message.topic != SCHEDULE_TOPIC && is_routed() {
            Self::Routed
        } else {
            Self::Plain
        }
    }
}

/// Appends a message with the call that its kind needs.
pub(super) fn append(store: &Store, kind: Kind, message: &Message<'_>) -> Result<AppendResult> {
    let set_by_store: &[&str] = match kind {
        Kind::Plain => return store.append(message),
        Kind::Routed => &[PROPERTY_DELAY],
        Kind::InnerBatch => &[PROPERTY_INNER_NUM, PROPERTY_INNER_BASE],
    };
    let split = |names: &[&str]| -> (Vec<_>, Vec<_>) {
        message.properties.iter().copied().partition(|(name, _)| names.contains(name))
    };
    let (_, properties) = split(set_by_store);
    let sys_flag = message.sys_flag & !INNER_BATCH_FLAGS;
    let shared = Message { properties: &properties, sys_flag, ..*message };
    if kind == Kind::InnerBatch {
        return store.append_inner_batch(&EncodedBatch { shared, items: message.body });
    }
    // A batch cannot belong to a transaction, or have a pack.
    if sys_flag & TRANSACTION_TYPE != 0 || properties.iter().any(|it| it.0 == PROPERTY_PACK) {
        return store.append(&shared);
    }
    // The store keeps the properties of a batch's items unchanged, so `DELAY` has no effect there.
    let (route, others) = split(&[PROPERTY_DELAY, PROPERTY_REAL_TOPIC, PROPERTY_REAL_QUEUE_ID]);
    let route: String =
        route.iter().map(|(name, value)| format!("{name}\x01{value}\x02")).collect();
    let mut items = Vec::new();
    encode_batch_item(&mut items, message.flag, message.body, route.as_bytes())?;
    let shared = Message { properties: &others, ..shared };
    store.append_batch(&EncodedBatch { shared, items: &items })
}
