//! Tells whether two messages of a series are the same.

use std::borrow::Cow;

use crate::collections::Sort;
use crate::files::codec::properties::table::is_compared_in_series;
use crate::files::codec::properties::{
    PROPERTY_DELIVER_MS, PROPERTY_EXPIRES, PROPERTY_PRIORITY, PROPERTY_TAGS,
};
use crate::files::codec::{PropertyIter, RecordView};
use crate::types::message::{Message, milliseconds};

/// All longer TTLs count as this one, because a record cannot hold the time at which they end.
const ENDLESS_TTL_MS: i64 = i64::MAX / 2;

/// The parts of a run that the program has chosen. The queue and the `UNIQ_KEY` do not count.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RunContent<'a> {
    body: &'a [u8],
    flag: i32,
    tag: Option<Cow<'a, str>>,
    keys: Vec<Cow<'a, str>>,
    priority: i64,
    ttl_ms: Option<i64>,
    /// Sorted.
    properties: Vec<(&'a [u8], &'a [u8])>,
}

impl<'a> RunContent<'a> {
    /// The content that a run of this message has. If the message has no tag or no priority, the
    /// run gets them from its properties.
    pub(crate) fn of_message(message: &Message<'a>) -> Self {
        let pairs = || message.properties.iter().copied();
        let property = |wanted| pairs().rfind(|(name, _)| *name == wanted).map(|(_, value)| value);
        let priority = match message.priority {
            0 => property(PROPERTY_PRIORITY).and_then(|text| text.parse().ok()).unwrap_or(0),
            priority => priority.into(),
        };
        Self {
            body: message.body,
            flag: message.flag,
            tag: message.tag.or_else(|| property(PROPERTY_TAGS)).map(Cow::from),
            keys: message.keys.iter().copied().map(Cow::from).collect(),
            priority,
            ttl_ms: message.expires.map(|ttl| milliseconds(ttl).min(ENDLESS_TTL_MS)),
            properties: compared(pairs().map(|(name, value)| (name.as_bytes(), value.as_bytes()))),
        }
    }

    /// The content of a run that waits.
    pub(super) fn of_record(record: &RecordView<'a>) -> Self {
        let number = |name| record.property(name).and_then(|text| text.parse::<i64>().ok());
        let times = number(PROPERTY_EXPIRES).zip(number(PROPERTY_DELIVER_MS));
        Self {
            body: record.body(),
            flag: record.flag(),
            tag: record.tag(),
            keys: record.keys(),
            priority: number(PROPERTY_PRIORITY).unwrap_or(0),
            ttl_ms: times.map(|(end_ms, due_ms)| end_ms.saturating_sub(due_ms).min(ENDLESS_TTL_MS)),
            properties: compared(PropertyIter::new(record.own_properties_raw())),
        }
    }
}

fn compared<'a>(all: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Vec<(&'a [u8], &'a [u8])> {
    let mut properties: Vec<_> = all.filter(|(name, _)| is_compared_in_series(name)).collect();
    properties.order();
    properties
}
