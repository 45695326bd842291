//! Properties that a new message must not have, because the store would act on them or drop them.
//!
//! A program can still pass on all properties of a message that it has read, and copy a record.

use super::properties::{
    self, PROPERTY_ATTEMPTS, PROPERTY_CANCELS, PROPERTY_CLUSTER, PROPERTY_DELAY,
    PROPERTY_DELIVER_MS, PROPERTY_DEQUEUED, PROPERTY_DUE, PROPERTY_ENQUEUED,
    PROPERTY_LIGHT_QUEUE_OFFSETS, PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PROPERTY_RECORD_CRC,
    PROPERTY_ROLLED, PROPERTY_SENDER, PROPERTY_TIMER_DELAY_MS, PROPERTY_TIMER_DELAY_SEC,
    PROPERTY_UNIQUE_KEY, PROPERTY_WAIT, PropertyIter, RECORD_CRC_DIGITS,
};
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::names::{HALF_TOPIC, SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::status::Status;

impl Message<'_> {
    /// Whether this is the copy of a record from another store: it has a born time and a born host,
    /// or goes to a topic in which messages wait.
    pub(crate) fn is_copy_of_record(&self) -> bool {
        self.born_timestamp_ms.is_some() && self.born_host.is_some()
            || [TIMER_TOPIC, SCHEDULE_TOPIC, HALF_TOPIC].contains(&self.topic)
    }
}

/// What a program can use in the place of a reserved property. `None` for any other property.
#[inline(always)]
pub(super) fn replacement(name: &str, value: &str) -> Option<&'static str> {
    Some(match name {
        PROPERTY_WAIT => "wait_store_ok",
        PROPERTY_DELAY => "delay_level",
        PROPERTY_TIMER_DELAY_MS | PROPERTY_TIMER_DELAY_SEC | PROPERTY_ROLLED => "delay",
        PROPERTY_DELIVER_MS | PROPERTY_DUE => "deliver_at",
        PROPERTY_CANCELS => "cancel",
        PROPERTY_LIGHT_QUEUE_OFFSETS => "topic and queue_id",
        PROPERTY_RECORD_CRC if !is_record_crc(value) => "append_record_crc",
        PROPERTY_SENDER if !is_sender(value) => "born_host",
        _ => return None,
    })
}

fn is_record_crc(value: &str) -> bool {
    value.len() == RECORD_CRC_DIGITS && value.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a value of [`PROPERTY_SENDER`] has the form in which a shared store writes it.
pub fn is_sender(value: &str) -> bool {
    let others = value.bytes().filter(|byte| !byte.is_ascii_hexdigit());
    others.eq(*b".")
}

/// Whether a program passes on all properties of a message that it has read. In the row of an
/// outbox, only the last two pairs may be left of them.
pub fn are_passed_on(has: &dyn Fn(&str) -> bool) -> bool {
    let pairs = [
        [PROPERTY_CLUSTER, PROPERTY_UNIQUE_KEY],
        [PROPERTY_REAL_TOPIC, PROPERTY_REAL_QUEUE_ID],
        [PROPERTY_CLUSTER, PROPERTY_ATTEMPTS],
        [PROPERTY_ENQUEUED, PROPERTY_DEQUEUED],
    ];
    pairs.into_iter().any(|pair| pair.into_iter().all(has))
}

/// Whether a reserved property does nothing if it comes from a message that was read.
fn can_be_passed_on(name: &str, value: &str) -> bool {
    name.starts_with("TIMER_")
        || matches!((name, value), (PROPERTY_WAIT, "true") | (PROPERTY_DELAY, "0"))
}

/// Whether an append would drop this property as one of a read message, although the store writes
/// no such value. Ids, keys and schedules can be any text.
fn is_foreign_value(name: &str, value: &str) -> bool {
    let is_number = |text: &str| text.parse::<i128>().is_ok();
    match name {
        properties::PROPERTY_BEGIN
        | properties::PROPERTY_EARLIER_BOOT
        | properties::PROPERTY_ENDS
        | properties::PROPERTY_EXPIRES
        | properties::PROPERTY_FIRST_OFFSET
        | properties::PROPERTY_ITEM
        | properties::PROPERTY_MOVED
        | properties::PROPERTY_OUTBOX
        | properties::PROPERTY_OWN_DELAY
        | properties::PROPERTY_OWN_PRIORITY
        | properties::PROPERTY_REPLACES
        | properties::PROPERTY_SNOOZES
        | properties::PROPERTY_TOPIC_PRIORITIES
        | properties::PROPERTY_TTL_END => !is_number(value),
        properties::PROPERTY_MOVED_SPAN => {
            !value.split_once('-').is_some_and(|(start, end)| is_number(start) && is_number(end))
        }
        properties::PROPERTY_UNIQUE => {
            !value.split_once('+').is_some_and(|(time, span)| is_number(time) && is_number(span))
        }
        properties::PROPERTY_RULE => !["debounce", "until-finished", "no-overlap"].contains(&value),
        properties::PROPERTY_ERRORS => !value.starts_with('['),
        // Only control records have it, and they are no messages.
        properties::PROPERTY_CONTROL_KIND => true,
        _ => false,
    }
}

/// What a program can use in the place of a property that an append would drop, and that no read
/// message has without those of a timer, a priority or a broker.
fn replacement_if_alone(name: &str, all: &[(&str, &str)]) -> Option<&'static str> {
    let replacement = match name {
        properties::PROPERTY_EVERY => "every",
        properties::PROPERTY_CALLER_KEY => "unique_key",
        properties::PROPERTY_OWN_DELAY => "delay",
        properties::PROPERTY_OWN_PRIORITY => "priority",
        _ => return None,
    };
    let companions = [
        PROPERTY_REAL_TOPIC,
        PROPERTY_CLUSTER,
        properties::PROPERTY_JOB,
        properties::PROPERTY_PRIORITY,
    ];
    let is_companion = |name: &str| name.starts_with("TIMER_") || companions.contains(&name);
    (!all.iter().any(|(name, _)| is_companion(name))).then_some(replacement)
}

fn check_not_foreign(name: &str, value: &str) -> Result<()> {
    if !is_foreign_value(name, value) {
        return Ok(());
    }
    let what = format!("the property {name} is reserved, as is its prefix: give it another name");
    Err(Error::new(Status::PropertiesIllegal, what))
}

#[cold]
fn reserved(name: &str, replacement: &str) -> Error {
    let what =
        format!("the property {name} is reserved: use {replacement}, or give it another name");
    Error::new(Status::PropertiesIllegal, what)
}

/// Refuses the reserved properties of an item that a program has encoded. The store keeps them as
/// they are. RocketMQ's clients send `WAIT`, and a stored message has its sender, and `DELAY` after
/// its delay.
pub(crate) fn check_item_unreserved(encoded: &[u8]) -> Result<()> {
    let has = |wanted: &str| PropertyIter::new(encoded).find(wanted).is_some();
    for (name, value) in PropertyIter::new(encoded) {
        let (Ok(name), Ok(value)) = (str::from_utf8(name), str::from_utf8(value)) else { continue };
        check_not_foreign(name, value)?;
        let Some(replacement) = replacement(name, value) else { continue };
        let is_idle = match name {
            PROPERTY_WAIT => true,
            PROPERTY_DELAY => value == "0" || has(PROPERTY_REAL_TOPIC),
            _ => can_be_passed_on(name, value) && are_passed_on(&has),
        };
        if !is_idle {
            return Err(reserved(name, &format!("{replacement} of a single message")));
        }
    }
    Ok(())
}

/// Refuses the reserved properties of a message that is no copy of a record.
pub(super) fn check_unreserved(properties: &[(&str, &str)]) -> Result<()> {
    let has = |wanted: &str| properties.iter().any(|(name, _)| *name == wanted);
    for (name, value) in properties {
        check_not_foreign(name, value)?;
        if let Some(replacement) = replacement_if_alone(name, properties) {
            return Err(reserved(name, replacement));
        }
        let Some(replacement) = replacement(name, value) else { continue };
        if !(can_be_passed_on(name, value) && are_passed_on(&has)) {
            return Err(reserved(name, replacement));
        }
    }
    Ok(())
}
