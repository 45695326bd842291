//! Finds the record of which a broker has made a copy after a lease had ended.
//!
//! The copy does not name its original, but the job must keep its id and its queue.

use cairnlog_log::MessageView;

use super::Session;
use crate::cluster::client::{Peer, Records, is_unanswered};
use crate::delivery::read::{ReadRequest, RemoteQueues, TimeBoundary};
use crate::files::codec::pop::pop_origin;
use crate::files::codec::properties::{PROPERTY_ATTEMPTS, PROPERTY_UNIQUE_KEY};
use crate::runtime::error::Result;

/// A directory stores a message at most so long after it was born, unless it has a delay.
const STORED_WITHIN_MS: i64 = 100;
/// The most messages that are compared in a queue: from the time of the birth on, and before the
/// offset of the group.
const MAX_AFTER_BIRTH: u64 = 4096;
const MAX_DELIVERED: u64 = 256;

impl Session {
    /// The original with the attempts of the copy, or else the copy.
    pub(super) fn original(&self, broker: &Peer, copy: MessageView) -> Result<MessageView> {
        let found = match self.find_original(broker, &copy) {
            // A user may lack the right to search.
            Err(error) if !is_unanswered(&error) => None,
            found => found?,
        };
        let Some(original) = found else { return Ok(copy) };
        let mut records = Records::parse(original.record().bytes().to_vec())?;
        records.set_reconsume_times(0, copy.reconsume_times());
        Ok(records.into_messages().pop().unwrap_or(copy))
    }

    fn find_original(&self, broker: &Peer, copy: &MessageView) -> Result<Option<MessageView>> {
        let topic = copy.topic();
        let topic = pop_origin(&self.copies.group, &topic).unwrap_or(&topic);
        if let Some(key) = copy.property(PROPERTY_UNIQUE_KEY) {
            let found = self.offsets.queues.search(broker, topic, &key, 0, i64::MAX)?;
            let is_it = |it: &&MessageView| is_like(it, copy) && has_same_attempts(it, copy);
            return Ok(found.messages.iter().rev().find(is_it).cloned());
        }
        // A message from before a handover need not have a key.
        let Some(route) = self.client.known_route(topic) else { return Ok(None) };
        let queues = || route.numbered().filter(|(_, queue)| queue.broker.name == broker.name);
        let born_ms = copy.born_timestamp_ms();
        let mut found = Vec::new();
        for (number, queue) in queues() {
            let first = self.offsets.queues.at_time(topic, queue, born_ms, TimeBoundary::Lower)?;
            let until_ms = born_ms.saturating_add(STORED_WITHIN_MS);
            found.extend(self.alike(
                topic,
                number,
                first..first + MAX_AFTER_BIRTH,
                until_ms,
                copy,
            )?);
        }
        let searched: Vec<_> = if found.is_empty() { queues().collect() } else { Vec::new() };
        for (number, queue) in searched {
            let end = self.offsets.get(&self.copies.group, topic, queue)?.unwrap_or(0);
            let delivered = end.saturating_sub(MAX_DELIVERED)..end;
            found.extend(self.alike(topic, number, delivered, i64::MAX, copy)?);
        }
        // A new id does less harm than that of another job.
        Ok(if found.len() == 1 { found.pop() } else { None })
    }

    /// The messages in a part of a queue that can be the original.
    fn alike(
        &self,
        topic: &str,
        number: i32,
        offsets: std::ops::Range<u64>,
        until_ms: i64,
        copy: &MessageView,
    ) -> Result<Vec<MessageView>> {
        let mut next = offsets.start.cast_signed();
        let mut found = Vec::new();
        while next < offsets.end.cast_signed() {
            let batch = self.offsets.queues.read(&ReadRequest::new(topic, number, next))?;
            found.extend(batch.messages().iter().filter(|it| is_like(it, copy)).cloned());
            let is_past = batch.messages().iter().any(|it| it.store_timestamp_ms() > until_ms);
            if is_past || batch.next_offset() <= next {
                break;
            }
            next = batch.next_offset();
        }
        Ok(found)
    }
}

fn is_like(one: &MessageView, other: &MessageView) -> bool {
    (one.born_timestamp_ms(), one.record().body(), one.tag(), one.keys())
        == (other.born_timestamp_ms(), other.record().body(), other.tag(), other.keys())
}

/// All retries of a job have its key and its body.
fn has_same_attempts(one: &MessageView, other: &MessageView) -> bool {
    one.property(PROPERTY_ATTEMPTS) == other.property(PROPERTY_ATTEMPTS)
}
