//! The properties that the copy of a message gets in each transition. This does no I/O.

use std::borrow::Cow;

use cairnlog_log::MessageView;

use super::Original;
use super::move_properties::{can_expire, properties_of_move};
use super::transition::{Transition, Wait};
use crate::delivery::group::rules::errors::{self, SHORT_ERROR_BYTES, errors_of};
use crate::delivery::group::rules::record::{first_id, snoozes_of, ttl_end};
use crate::files::codec::properties::table::properties_that_are;
use crate::files::codec::properties::{
    PROPERTY_CALLER_KEY, PROPERTY_DELAY, PROPERTY_DELIVERED, PROPERTY_ERROR, PROPERTY_ERRORS,
    PROPERTY_EXPIRES, PROPERTY_FIRST_OFFSET, PROPERTY_ITEM, PROPERTY_JOB, PROPERTY_MOVED,
    PROPERTY_ORIGIN_MESSAGE_ID, PROPERTY_OWN_PRIORITY, PROPERTY_PRIORITY, PROPERTY_REPLACES,
    PROPERTY_RETRY_TOPIC, PROPERTY_SNOOZES, PROPERTY_STORED, PROPERTY_TTL_END, PROPERTY_UNIQUE,
    PROPERTY_UNIQUE_KEY, PropertyIter,
};
use crate::types::message::Due;

/// If a copy is too long, it loses these properties, in this order. [`PROPERTY_DELAY`] stands for
/// any delay. Only if the copy still does not fit, it loses properties of the program.
const DISPENSABLE: [&str; 15] = [
    PROPERTY_ERRORS,
    PROPERTY_ERROR,
    PROPERTY_TTL_END,
    PROPERTY_FIRST_OFFSET,
    PROPERTY_STORED,
    PROPERTY_SNOOZES,
    PROPERTY_JOB,
    PROPERTY_ITEM,
    PROPERTY_ORIGIN_MESSAGE_ID,
    PROPERTY_DELAY,
    PROPERTY_DELIVERED,
    PROPERTY_REPLACES,
    PROPERTY_MOVED,
    PROPERTY_RETRY_TOPIC,
    PROPERTY_PRIORITY,
];

/// The properties of a copy, and its delay, which the writer turns into further ones.
pub(super) struct CopyProperties<'m> {
    pairs: Vec<(Cow<'m, str>, Cow<'m, str>)>,
    pub(super) due: Due,
}

impl<'m> CopyProperties<'m> {
    /// `index` and `of_item` are the place and the encoded properties of one message of an inner
    /// batch.
    pub(super) fn new(
        original: &Original<'m>,
        index: usize,
        of_item: &'m [u8],
        transition: Transition<'_>,
    ) -> Self {
        let message = original.message;
        let pairs = PropertyIter::new(of_item)
            .chain(message.properties())
            .map(|(name, value)| (String::from_utf8_lossy(name), String::from_utf8_lossy(value)))
            .filter(|(name, _)| is_kept(name, original, transition))
            .collect();
        let mut copy = Self { pairs, due: Due::Now };
        if original.priority != original.named_priority {
            copy.set(PROPERTY_PRIORITY, original.priority.to_string());
        } else if let Some(priority) = message.property(PROPERTY_OWN_PRIORITY) {
            copy.set(PROPERTY_PRIORITY, priority);
        }
        copy.set_if_missing(PROPERTY_RETRY_TOPIC, original.first_topic.clone());
        match transition.wait() {
            Some(Wait::Level(level)) => copy.set(PROPERTY_DELAY, level.to_string()),
            Some(Wait::Time(time)) => copy.due = Due::After(time),
            None => {}
        }
        copy.set_if_missing(PROPERTY_ORIGIN_MESSAGE_ID, message.offset_message_id());
        if message.record().message_count() > 1 {
            copy.set(PROPERTY_ITEM, index.to_string());
        }
        let has = |name| message.property(name).is_some();
        if copy.due != Due::Now || has(PROPERTY_JOB) || has(PROPERTY_UNIQUE) {
            copy.set(PROPERTY_JOB, first_id(&message.topic(), message));
        }
        if transition.is_move() {
            for (name, value) in properties_of_move(message, original.is_in_first_topic, transition)
            {
                // An earlier move has recorded when the job was first stored.
                if name != PROPERTY_STORED || !copy.has(name) {
                    copy.set(name, value);
                }
            }
        }
        if let Transition::Snooze(_) = transition {
            copy.set(PROPERTY_SNOOZES, snoozes_of(&message.record()).saturating_add(1).to_string());
        }
        if let Transition::Continuation { .. } = transition {
            copy.leave_timer(message);
        }
        if let Some(end) = ttl_end(message) {
            let counts = can_expire(message, original.is_in_first_topic, transition);
            copy.set(if counts { PROPERTY_EXPIRES } else { PROPERTY_TTL_END }, end);
        }
        copy.add_errors(original, transition);
        copy
    }

    /// Undoes what a record has got only for its wait in the timer.
    fn leave_timer(&mut self, message: &'m MessageView) {
        for name in properties_that_are!(NotDelivered) {
            self.remove(name);
        }
        if let Some(key) = message.property(PROPERTY_CALLER_KEY) {
            self.set(PROPERTY_UNIQUE_KEY, key);
        }
    }

    fn add_errors(&mut self, original: &Original<'_>, transition: Transition<'_>) {
        if let Some(newest) = transition.errors().last().filter(|_| !original.has_room_for_errors) {
            let end = newest.text.floor_char_boundary(SHORT_ERROR_BYTES);
            if end > 0 {
                self.set(PROPERTY_ERROR, newest.text[..end].to_owned());
            }
            return;
        }
        let mut history =
            if original.is_in_first_topic { Vec::new() } else { errors_of(original.message) };
        for error in transition.errors() {
            errors::add(&mut history, error.clone());
        }
        if let Some(newest) = transition.errors().last().filter(|error| !error.text.is_empty()) {
            self.set(PROPERTY_ERROR, newest.text.clone());
        }
        if let Some(history) = errors::encode(&history) {
            self.set(PROPERTY_ERRORS, history);
        }
    }

    pub(super) fn pairs(&self) -> Vec<(&str, &str)> {
        self.pairs.iter().map(|(name, value)| (&**name, &**value)).collect()
    }

    /// Drops the least important property. Returns false if none is left.
    pub(super) fn shorten(&mut self) -> bool {
        for name in DISPENSABLE {
            if name == PROPERTY_DELAY && self.due != Due::Now {
                self.due = Due::Now;
                return true;
            }
            if self.has(name) {
                self.remove(name);
                return true;
            }
        }
        self.pairs.pop().is_some()
    }

    fn has(&self, name: &str) -> bool {
        self.pairs.iter().any(|(known, _)| known == name)
    }

    fn remove(&mut self, name: &str) {
        self.pairs.retain(|(known, _)| known != name);
    }

    fn set(&mut self, name: &'static str, value: impl Into<Cow<'m, str>>) {
        self.remove(name);
        self.pairs.push((name.into(), value.into()));
    }

    fn set_if_missing(&mut self, name: &'static str, value: String) {
        if !self.has(name) {
            self.set(name, value);
        }
    }
}

/// Whether the copy takes a property from its original.
fn is_kept(name: &str, original: &Original<'_>, transition: Transition<'_>) -> bool {
    match name {
        // If a program has forwarded a retry, the new message still has its properties.
        PROPERTY_RETRY_TOPIC | PROPERTY_ORIGIN_MESSAGE_ID => !original.is_in_first_topic,
        PROPERTY_STORED => transition.is_move() && !original.is_in_first_topic,
        PROPERTY_ERROR => {
            (transition.is_move() || matches!(transition, Transition::Snooze(_)))
                && !original.is_in_first_topic
        }
        PROPERTY_SNOOZES => transition.is_move() || matches!(transition, Transition::Release),
        PROPERTY_TTL_END => false,
        _ => {
            !properties_that_are!(NotRetried).contains(&name)
                && !properties_that_are!(OfTheTimer).contains(&name)
        }
    }
}
