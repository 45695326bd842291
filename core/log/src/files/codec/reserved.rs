//! Properties that a new message must not have, because the store would act on them or drop them.
//!
//! A program can still pass on all properties of a message that it has read, and copy a record.

use super::properties::{
    PROPERTY_ATTEMPTS, PROPERTY_CANCELS, PROPERTY_CLUSTER, PROPERTY_DELAY, PROPERTY_DELIVER_MS,
    PROPERTY_DEQUEUED, PROPERTY_DUE, PROPERTY_ENQUEUED, PROPERTY_LIGHT_QUEUE_OFFSETS,
    PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PROPERTY_RECORD_CRC, PROPERTY_ROLLED,
    PROPERTY_SENDER, PROPERTY_TIMER_DELAY_MS, PROPERTY_TIMER_DELAY_SEC, PROPERTY_UNIQUE_KEY,
    PROPERTY_WAIT, RECORD_CRC_DIGITS,
};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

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
    others.eq([b'.'])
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

/// Refuses the reserved properties of a message that is no copy of a record.
pub(super) fn check_unreserved(properties: &[(&str, &str)]) -> Result<()> {
    let has = |wanted: &str| properties.iter().any(|(name, _)| *name == wanted);
    for (name, value) in properties {
        let Some(replacement) = replacement(name, value) else { continue };
        if !(can_be_passed_on(name, value) && are_passed_on(&has)) {
            let what = format!(
                "the property {name} is reserved: use {replacement}, or give it another name"
            );
            return Err(Error::new(Status::PropertiesIllegal, what));
        }
    }
    Ok(())
}
