//! The delayed messages of a store that wait.

use std::collections::BTreeSet;

use super::Store;
use super::shared::calls::Calls;
use crate::delivery::delay::{DelayQuery, DelayedMessages};
use crate::files::codec::properties::{
    PROPERTY_CANCELS, PROPERTY_EVERY, PROPERTY_REAL_TOPIC, PROPERTY_UNIQUE_KEY,
};
use crate::log::commit_log::MessageView;
use crate::log::writer::Caller;
use crate::readable::listed;
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The most messages with one key that [`Store::cancel`] looks at.
const MAX_WITH_KEY: usize = 1024;

impl Store {
    /// The messages that wait for their time or their delay level, and how many there are.
    ///
    /// ```
    /// use std::time::Duration;
    /// use cairnlog::{DelayQuery, Message, Store, StoreOptions};
    ///
    /// # let directory = tempfile::tempdir()?;
    /// # let mut options = StoreOptions::default();
    /// # options.segment_size_bytes = 1 << 20;
    /// let store = Store::open(directory.path(), &options)?;
    /// let reminder = Message::new("reminders", b"call Ada").keys(&["ada"]);
    /// store.append(&reminder.delay(Duration::from_secs(90)))?;
    /// let waiting = store.delays(&DelayQuery::default())?;
    /// assert_eq!((waiting.count, waiting.first[0].message.body()), (1, &b"call Ada"[..]));
    /// assert_eq!(store.cancel("reminders", "ada")?, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// - [`Status::Io`](crate::Status::Io): a file cannot be read.
    pub fn delays(&self, query: &DelayQuery<'_>) -> Result<DelayedMessages> {
        let limit = u64::try_from(query.limit).unwrap_or(u64::MAX);
        let (count, first) = match self.office() {
            Some(office) => office.delays_now(query.topic, query.key, limit)?,
            None => self.delays_now(query.topic, query.key, limit)?,
        };
        let read = |offset| self.read_at(PhysicalOffset::new(offset));
        let mut found = listed(count, &first, read)?;
        let before = found.first.len();
        found.first.retain(|one| !self.is_cancelled(&one.message));
        found.count = found.count.saturating_sub((before - found.first.len()) as u64);
        Ok(found)
    }

    /// Whether the key index has a record that cancels a waiting message. The record of a message
    /// that is due in some days waits elsewhere until then.
    pub(super) fn is_cancelled(&self, message: &MessageView) -> bool {
        let key = message.property(PROPERTY_UNIQUE_KEY).filter(|_| message.topic() == TIMER_TOPIC);
        let begin_ms = message.store_timestamp_ms();
        let found =
            key.map(|key| self.query_key(TIMER_TOPIC, &key, begin_ms, i64::MAX, MAX_WITH_KEY));
        let found = found.and_then(Result::ok).unwrap_or_default();
        found.iter().any(|other| {
            other.physical_offset() > message.physical_offset()
                && other.property(PROPERTY_CANCELS).is_some()
                && other.property(PROPERTY_REAL_TOPIC) == message.property(PROPERTY_REAL_TOPIC)
        })
    }

    pub(super) fn delays_now(
        &self,
        topic: Option<&str>,
        key: Option<&str>,
        limit: u64,
    ) -> Result<(u64, Vec<(i64, u64)>)> {
        let store = self.own()?;
        store.writer.check_readable()?;
        let Some(delays) = &store.delays else { return Ok((0, Vec::new())) };
        store.dispatching()?.dispatcher.refresh();
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let waiting = delays.list(&DelayQuery { topic, key, limit })?;
        Ok((waiting.count, waiting.into_first()))
    }

    /// Cancels the messages of a topic that wait for their time and have this key. It can also be
    /// the unique key (property `UNIQ_KEY`), or the id that the append returned. Returns how many
    /// there were. A message that waits for its delay level cannot be cancelled.
    ///
    /// # Errors
    ///
    /// - Those of [`Store::append`], because each cancellation is a record in the log.
    /// - [`Status::InvalidArgument`]: the store was opened with `message_index_enable` off.
    pub fn cancel(&self, topic: &str, key: &str) -> Result<u64> {
        if let Some(office) = self.office() {
            return office.cancel(topic, key);
        }
        let store = self.own()?;
        store.writer.check()?;
        let Some(delays) = &store.delays else {
            let what = "the store was opened without queues, so no message waits";
            return Err(Error::new(Status::InvalidArgument, what));
        };
        store.writer.check_appendable(&Message::new(TIMER_TOPIC, b"0"))?;
        store.dispatching()?.dispatcher.refresh();
        let mut found = self.query_key(TIMER_TOPIC, key, i64::MIN, i64::MAX, MAX_WITH_KEY)?;
        found.extend(self.reading_now()?.find_by_offset_id(key)?);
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
        let mut count = delays.cancel(&found)?.1;
        for key in &series {
            count += self.end_series(topic, key, |_| true)?;
        }
        if count > 0 {
            store.writer.pending_flush(Caller::WaitsHere)?.wait()?;
        }
        Ok(count)
    }
}
