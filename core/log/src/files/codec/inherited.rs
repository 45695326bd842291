//! Properties that a message has only because a program copied them from another one.
//!
//! A program passes on the properties of a job, for a trace id say. The new message must get
//! neither the identity, nor the expiry, nor the attempts of that job.

use super::pack::{has_inherited_mark, has_pack_mark};
use super::properties::table::properties_that_are;
use super::properties::{
    PROPERTY_DUE, PROPERTY_ITEM, PROPERTY_JOB, PROPERTY_PACK, PROPERTY_PACK_HAS, PROPERTY_RULE,
    PROPERTY_UNIQUE,
};
use super::reserved::{check_unreserved, replacement};
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC, group_of_failed};

/// Whether [`own_properties`] may refuse a property, or leave one out.
#[inline(always)]
pub(crate) fn has_store_properties(message: &Message<'_>) -> bool {
    let is_of_store = |(name, value): &(&str, &str)| {
        name.starts_with("CAIRN_") || replacement(name, value).is_some()
    };
    message.properties.iter().any(is_of_store)
}

/// The properties of a new message, without those that the store has given to another one. Fails
/// for a [reserved](super::reserved) one.
///
/// The copy of a record can have any property, and loses only what names a place in its store.
pub fn own_properties<'m>(message: &Message<'m>) -> Result<Vec<(&'m str, &'m str)>> {
    let is_record = message.is_copy_of_record();
    if !is_record {
        check_unreserved(message.properties)?;
    }
    let may_inherit =
        |(name, _): &(&str, &str)| name.starts_with("CAIRN_") || *name == PROPERTY_DUE;
    if !message.properties.iter().any(may_inherit) {
        return Ok(message.properties.to_vec());
    }
    let has = |wanted| message.properties.iter().any(|(name, _)| *name == wanted);
    let is_of_job =
        [PROPERTY_DUE, PROPERTY_UNIQUE, PROPERTY_JOB, PROPERTY_RULE].into_iter().any(has);
    let is_own = |name: &str| match name {
        _ if properties_that_are!(NotAppended).contains(&name) => false,
        PROPERTY_UNIQUE => message.topic == TIMER_TOPIC,
        PROPERTY_RULE => [TIMER_TOPIC, SCHEDULE_TOPIC].contains(&message.topic),
        // In another topic, the message gets a new id, to which nothing must be added.
        PROPERTY_ITEM if !may_have_retries(message.topic) => false,
        PROPERTY_PACK => !has_inherited_mark(message),
        PROPERTY_PACK_HAS => has_pack_mark(message) && !has_inherited_mark(message),
        _ if is_record => true,
        _ if properties_that_are!(NotInherited).contains(&name) => false,
        _ if properties_that_are!(NotInheritedFromJob).contains(&name) => !is_of_job,
        _ => !properties_that_are!(OfTheTimer).contains(&name),
    };
    Ok(message.properties.iter().copied().filter(|(name, _)| is_own(name)).collect())
}

fn may_have_retries(topic: &str) -> bool {
    group_of_failed(topic).is_some() || [TIMER_TOPIC, SCHEDULE_TOPIC].contains(&topic)
}
