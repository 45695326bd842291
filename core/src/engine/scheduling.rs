//! Lists and cancels messages that wait for their time, and keeps series of recurring ones.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use super::Engine;
use crate::backend::Scheduling;
use crate::delivery::delay::{DelayQuery, DelayedMessages, Recurrence};
use crate::files::codec::properties::{
    PROPERTY_CANCELS, PROPERTY_EVERY, PROPERTY_REAL_TOPIC, PROPERTY_UNIQUE_KEY,
};
use crate::log::commit_log::MessageView;
use crate::log::writer::repeated;
use crate::readable::listed;
use crate::runtime::error::{Error, Result};
use crate::types::message::{Due, Message};
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;

/// The most messages with one key that `cancel` looks at.
const MAX_WITH_KEY: usize = 1024;
/// How often to look for messages that are delivered while they are cancelled. Each of them has
/// appended its next one.
const MAX_LOOKS: usize = 10;

impl Scheduling for Engine {
    fn delays(&self, query: &DelayQuery<'_>) -> Result<DelayedMessages> {
        self.writer.check_readable()?;
        let Some(delays) = &self.delays else {
            return Ok(DelayedMessages { count: 0, first: Vec::new() });
        };
        self.dispatching()?.dispatcher.refresh();
        let waiting = delays.list(query)?;
        let read = |offset| self.readable.read_at(PhysicalOffset::new(offset));
        let mut found = listed(waiting.count, &waiting.into_first(), read)?;
        let before = found.first.len();
        found.first.retain(|one| !self.is_cancelled(&one.message));
        found.count = found.count.saturating_sub((before - found.first.len()) as u64);
        Ok(found)
    }

    fn cancel(&self, topic: &str, key: &str) -> Result<u64> {
        self.cancel_for(None, topic, key)
    }

    fn every(
        &self,
        recurrence: &Recurrence,
        key: &str,
        message: &Message<'_>,
    ) -> Result<AppendResult> {
        if message.due != Due::Now || message.delay_level > 0 || message.unique_key.is_some() {
            let what = "a recurring message cannot have delay, deliver_at, delay_level or \
                        unique_key";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        self.writer.check_appendable(message)?;
        let Some(delays) = &self.delays else {
            let what = "the store was opened without queues, so no message can wait";
            return Err(Error::new(Status::InvalidArgument, what));
        };
        let now_ms = self.writer.clock.wall_ms();
        let next_ms = recurrence.next_ms(now_ms, now_ms)?;
        let mut keys = vec![key];
        keys.extend(message.keys.iter().filter(|other| **other != key));
        let message = Message { keys: &keys, ..*message };
        let _one_at_a_time = delays.changing_series.lock();
        let series = self.series(message.topic, key)?;
        let is_same = |one: &&MessageView| recurrence.has_made(&one.record(), &message);
        let placed = match series.iter().find(is_same) {
            Some(same) => repeated(&same.record()),
            None => {
                let due = Due::At(UNIX_EPOCH + Duration::from_millis(next_ms.unsigned_abs()));
                self.writer.append_first(&Message { due, ..message }, &recurrence.text)?
            }
        };
        self.end_series(message.topic, key, None, |one| !is_same(&one))?;
        Ok(placed)
    }
}

impl Engine {
    /// Like [`Scheduling::cancel`]. The records that it appends get the mark of `sender`.
    pub(crate) fn cancel_for(&self, sender: Option<&str>, topic: &str, key: &str) -> Result<u64> {
        self.writer.check()?;
        let Some(delays) = &self.delays else {
            let what = "the store was opened without queues, so no message waits";
            return Err(Error::new(Status::InvalidArgument, what));
        };
        self.writer.check_appendable(&Message::new(TIMER_TOPIC, b"0"))?;
        self.dispatching()?.dispatcher.refresh();
        let mut found =
            self.readable.query_key(TIMER_TOPIC, key, i64::MIN, i64::MAX, MAX_WITH_KEY)?;
        found.extend(self.readable.reading_now()?.find_by_offset_id(key)?);
        found.retain(|message| {
            let to = message.property(PROPERTY_REAL_TOPIC);
            message.topic() == TIMER_TOPIC && to.is_some_and(|to| to == topic)
        });
        // There can be many messages of a series, of which the last one waits.
        let is_recurring = |message: &MessageView| message.property(PROPERTY_EVERY).is_some();
        let first_key =
            |message: &MessageView| message.record().keys().first().map(ToString::to_string);
        let recurring = found.iter().filter(|message| is_recurring(message));
        let series: BTreeSet<String> = recurring.filter_map(first_key).collect();
        found.retain(|message| !is_recurring(message) && !self.is_cancelled(message));
        let mut count = delays.cancel(&found, sender)?;
        for key in &series {
            count += self.end_series(topic, key, sender, |_| true)?;
        }
        if count > 0 {
            self.flush()?;
        }
        Ok(count)
    }

    /// Whether the key index has a record that cancels a waiting message. The record of a message
    /// that is due in some days waits elsewhere until then.
    fn is_cancelled(&self, message: &MessageView) -> bool {
        let key = message.property(PROPERTY_UNIQUE_KEY).filter(|_| message.topic() == TIMER_TOPIC);
        let begin_ms = message.store_timestamp_ms();
        let found = key.map(|key| {
            self.readable.query_key(TIMER_TOPIC, &key, begin_ms, i64::MAX, MAX_WITH_KEY)
        });
        let found = found.and_then(Result::ok).unwrap_or_default();
        found.iter().any(|other| {
            other.physical_offset() > message.physical_offset()
                && other.property(PROPERTY_CANCELS).is_some()
                && other.property(PROPERTY_REAL_TOPIC) == message.property(PROPERTY_REAL_TOPIC)
        })
    }

    /// The waiting messages of a series. There is one, unless the series is being changed.
    fn series(&self, topic: &str, key: &str) -> Result<Vec<MessageView>> {
        let Some(delays) = &self.delays else { return Ok(Vec::new()) };
        let dispatcher = &self.dispatching()?.dispatcher;
        dispatcher.refresh();
        dispatcher.blocked().map_or(Ok(()), Err)?;
        let waiting = delays.with_key(topic, key)?.into_iter();
        let waiting = waiting.map(|offset| self.readable.read_at(PhysicalOffset::new(offset)));
        let mut waiting: Vec<_> = waiting.collect::<Result<_>>()?;
        waiting.retain(|one| {
            let record = one.record();
            record.property(PROPERTY_EVERY).is_some()
                && record.keys().first().is_some_and(|first| first == key)
                && !self.is_cancelled(one)
        });
        Ok(waiting)
    }

    /// Cancels those messages of a series that are to end. Returns their number.
    fn end_series(
        &self,
        topic: &str,
        key: &str,
        sender: Option<&str>,
        ends: impl Fn(&MessageView) -> bool,
    ) -> Result<u64> {
        let Some(delays) = &self.delays else { return Ok(0) };
        let mut count = 0;
        for _ in 0..MAX_LOOKS {
            let mut old = self.series(topic, key)?;
            old.retain(&ends);
            if old.is_empty() {
                break;
            }
            count += delays.cancel(&old, sender)?;
        }
        Ok(count)
    }
}
