//! Finds and cancels the messages that wait in the timers of brokers.
//!
//! Such a message is in the key index under the timer's topic. A cancellation is a message there,
//! too, with the same `UNIQ_KEY`.

use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE;

use super::client::{Call, Client, Peer, code, now_ms};
use super::producer::End;
use super::queues::{Found, Queues};
use crate::collections::{OrderedMap, Sort};
use crate::delivery::delay::{DelayedMessage, DelayedMessages};
use crate::files::codec::properties::{
    PROPERTY_CANCELS, PROPERTY_DELIVER_MS, PROPERTY_DUE, PROPERTY_REAL_QUEUE_ID,
    PROPERTY_REAL_TOPIC, PROPERTY_UNIQUE_KEY,
};
use crate::log::commit_log::MessageView;
use crate::protocol::remoting::Request;
use crate::runtime::error::{Result, unsupported};
use crate::types::names::TIMER_TOPIC;

pub(super) struct Timers<'c> {
    pub(super) client: &'c Client,
    pub(super) queues: &'c Queues,
}

/// A message that waits.
struct ScheduledMessage {
    broker: Arc<Peer>,
    message: MessageView,
    unique_key: String,
    /// The beginning of its interval in the timer.
    slot_ms: i64,
}

impl Timers<'_> {
    pub(super) fn list(&self, topic: &str, key: &str, limit: usize) -> Result<DelayedMessages> {
        let route = self.client.route(topic)?;
        let listed = |ScheduledMessage { broker, message, slot_ms, .. }| {
            let id = number(&message, PROPERTY_REAL_QUEUE_ID).unwrap_or(0) as i32;
            let delayed = number(&message, "TIMER_DELAY_MS")
                .map(|delay| message.store_timestamp_ms().saturating_add(delay));
            DelayedMessage {
                deliver_at_ms: number(&message, PROPERTY_DELIVER_MS).or(delayed).unwrap_or(slot_ms),
                topic: topic.to_owned(),
                queue_id: route.as_ref().and_then(|it| it.number_of(&broker, id)).unwrap_or(id),
                every: None,
                message,
            }
        };
        let mut first: Vec<_> = self.waiting(topic, key)?.into_iter().map(listed).collect();
        let count = first.len() as u64;
        first.order_by(|one| one.deliver_at_ms);
        first.truncate(limit);
        Ok(DelayedMessages { count, first })
    }

    /// Cancels the waiting messages with a key that are `wanted`, and returns their number.
    pub(super) fn cancel(
        &self,
        topic: &str,
        key: &str,
        wanted: impl Fn(&MessageView) -> bool,
    ) -> Result<u64> {
        let mut count = 0;
        let waiting = self.waiting(topic, key)?.into_iter().filter(|it| wanted(&it.message));
        for ScheduledMessage { broker, unique_key, slot_ms, .. } in waiting {
            let handle = format!("v1 {topic} {} {} {unique_key}", broker.name, slot_ms + 1);
            let call = Call::new(Request::Recall)
                .with("topic", topic)
                .with("producerGroup", self.client.options.producer_group_or_default())
                .with("recallHandle", BASE64_URL_SAFE.encode(handle));
            let answer = self.client.call(&broker, &call)?;
            match answer.code() {
                code::SUCCESS => count += 1,
                code::NO_PERMISSION => {
                    return Err(answer.refusal().advise("a broker needs recallMessageEnable=true"));
                }
                // It has become due meanwhile.
                _ if slot_ms <= now_ms() + 1000 => {}
                _ => return Err(answer.refusal()),
            }
            self.queues.producer.note_appended(&broker, End::UNKNOWN);
        }
        Ok(count)
    }

    /// The messages of a topic that wait, and have a key or an id.
    fn waiting(&self, topic: &str, key: &str) -> Result<Vec<ScheduledMessage>> {
        let mut found = Vec::new();
        if let Some((broker, message)) = self.queues.with_offset_id(topic, key)? {
            let mut same = self.not_due(&broker, &unique_key_of(&message))?;
            same.retain(|it| it.physical_offset() == message.physical_offset());
            found.extend(same.pop().map(|message| (broker, message)));
        }
        for broker in self.queues.brokers_of(topic)? {
            let with_key = self.not_due(&broker, key)?;
            found.extend(with_key.into_iter().map(|message| (Arc::clone(&broker), message)));
        }
        // A message that waits for days is appended to the timer's topic several times.
        let mut waiting = OrderedMap::new();
        for (broker, message) in found {
            let (unique_key, slot_ms) = (unique_key_of(&message), slot_ms_of(&message));
            if message.property(PROPERTY_REAL_TOPIC).is_none_or(|real| real != topic)
                || is_cancellation(&message)
            {
                continue;
            }
            let ends_it = |it: &MessageView| is_cancellation(it) && slot_ms_of(it) == slot_ms;
            if !self.not_due(&broker, &unique_key)?.iter().any(ends_it) {
                let name = (broker.name.clone(), unique_key.clone(), slot_ms);
                waiting.insert(name, ScheduledMessage { broker, message, unique_key, slot_ms });
            }
        }
        Ok(waiting.into_values().collect())
    }

    /// The messages with a key in the timer that are not due. The clock of this machine may be
    /// wrong, so the broker's index tells the time: it has every message that was delivered.
    fn not_due(&self, broker: &Peer, key: &str) -> Result<Vec<MessageView>> {
        let (mut all, mut end_ms) = (OrderedMap::new(), i64::MAX);
        // Goes back in time until the broker has returned all messages with the key.
        loop {
            let Found { mut messages, is_full, indexed_ms } =
                self.queues.search(broker, (TIMER_TOPIC, key), (0, end_ms))?;
            let oldest_ms = messages.iter().map(MessageView::store_timestamp_ms).min();
            let time_ms = indexed_ms.unwrap_or_else(now_ms);
            messages.retain(|message| slot_ms_of(message) > time_ms);
            all.extend(messages.into_iter().map(|message| (message.physical_offset(), message)));
            match oldest_ms.filter(|oldest_ms| *oldest_ms < end_ms) {
                _ if !is_full => return Ok(all.into_values().collect()),
                Some(oldest_ms) => end_ms = oldest_ms,
                None => return Err(unsupported("finding 64 jobs that got one key in one second")),
            }
        }
    }
}

fn unique_key_of(message: &MessageView) -> String {
    message.property(PROPERTY_UNIQUE_KEY).unwrap_or_default().into_owned()
}

fn slot_ms_of(message: &MessageView) -> i64 {
    number(message, PROPERTY_DUE).unwrap_or(0)
}

fn is_cancellation(message: &MessageView) -> bool {
    message.property(PROPERTY_CANCELS).is_some()
}

fn number(message: &MessageView, property: &str) -> Option<i64> {
    message.property(property)?.parse().ok()
}
