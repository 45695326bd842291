//! Appends of many messages in one call.

use std::slice;

use super::{Appender, Caller, Pending};
use crate::commit_log::{LockedLog, MessageKind, Publish, check_topic};
use crate::runtime::error::Result;
use crate::sys::Moment;
use crate::types::message::Message;
use crate::types::offset::AppendResult;

/// The append lock is released after this many bytes of records. Writing them takes longer than
/// taking the lock, but other threads that append do not have to wait long.
const CHUNK_BYTES: usize = 16 << 10;

impl Appender {
    /// Writes messages to the log, up to the first that fails.
    pub fn append_many(
        &self,
        messages: &[Message<'_>],
        results: &mut Vec<AppendResult>,
        caller: Caller,
    ) -> (Pending, Result<()>) {
        let before = results.len();
        let outcome = self.write_many(messages, results);
        let appended = results.get(before..).unwrap_or_default();
        let waits = |(message, _): &(&Message<'_>, _)| self.waits(message);
        let last_waiting = messages.iter().zip(appended).rev().find(waits);
        // If there is a message that waits for its sync, this sync covers the others, too.
        let unwaited = last_waiting.is_none() && !appended.is_empty();
        let committed = if unwaited { self.after_async_append() } else { Ok(()) };
        let last = last_waiting.and_then(|(_, last)| {
            if last.is_repeated { AppendResult::latest(appended) } else { Some(*last) }
        });
        let pending = last.map(|last| Pending::of_append(self, last, caller));
        (pending.unwrap_or_else(Pending::done), outcome.and(committed))
    }

    /// Writes messages to the log, up to the first that fails. The caller must wait for a sync.
    pub fn write_many(
        &self,
        messages: &[Message<'_>],
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        results.reserve(messages.len());
        let before = results.len();
        let mut rest = messages;
        while !rest.is_empty() {
            self.write_some(rest, results)?;
            rest = messages.get(results.len() - before..).unwrap_or_default();
        }
        Ok(())
    }

    /// Writes one chunk of messages to the log, or only the first one if it needs a call of its
    /// own.
    // Not inlined, so that the variables of the loop stay in registers.
    #[inline(never)]
    fn write_some(&self, messages: &[Message<'_>], results: &mut Vec<AppendResult>) -> Result<()> {
        let begin = self.clock.monotonic_ms();
        let sampled = Moment::now();
        let before = results.len();
        let mut outcome = self.write_chunk(messages, results);
        let first = if results.len() == before { messages.first() } else { None };
        if let (Ok(()), Some(first)) = (&outcome, first) {
            outcome =
                self.write_message(&self.builder, first).map(|appended| results.push(appended));
        }
        let calls = results.len() - before + usize::from(outcome.is_err());
        self.counters.appends_took(calls as u64, self.clock.monotonic_ms().saturating_sub(begin));
        self.metrics.append_took(sampled.elapsed_ns());
        outcome.inspect_err(|error| self.count_refused(error))
    }

    /// Writes one chunk of messages. Takes the append lock once, and publishes the messages
    /// together.
    fn write_chunk(&self, messages: &[Message<'_>], results: &mut Vec<AppendResult>) -> Result<()> {
        messages.first().map_or(Ok(()), |first| self.check_appendable(first))?;
        let mut locked = self.commit_log.lock()?;
        let outcome = self.fill_chunk(&mut locked, messages, results);
        locked.publish();
        outcome
    }

    /// Writes messages until they have [`CHUNK_BYTES`]. Stops before a message that is delayed or
    /// large.
    fn fill_chunk(
        &self,
        locked: &mut LockedLog<'_>,
        messages: &[Message<'_>],
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        let mut bytes = 0;
        let mut checked_topic = "";
        for message in messages {
            let topic = message.topic;
            if topic.is_empty() || topic != checked_topic {
                check_topic(topic)?;
                checked_topic = topic;
            }
            self.check_copies(message)?;
            if message.body.len() > CHUNK_BYTES {
                break;
            }
            let plain = self.builder.plain(message, topic);
            if plain.is_none() && self.builder.classify(message, topic)? != MessageKind::Ordinary {
                break;
            }
            // This advances the round robin, so it must come after the last `break`.
            let queue_id = self.queue_id_of(message)?;
            let queue = self.by_name(topic, queue_id);
            let appended = if let Some(body) = plain {
                locked.write_plain(body, queue, Publish::Later)?
            } else {
                let mut new_record = self.builder.message(message, topic, queue_id);
                self.builder.check(message, &mut new_record)?;
                let new_records = slice::from_ref(&new_record);
                locked.find_queue_and_write(new_records, queue, 1, Publish::Later)?
            };
            results.push(appended);
            bytes += appended.size_bytes as usize;
            if bytes >= CHUNK_BYTES {
                break;
            }
        }
        Ok(())
    }
}
