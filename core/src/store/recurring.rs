//! Recurring messages of an open store.

use std::time::{Duration, UNIX_EPOCH};

use super::Store;
use super::shared::calls::Calls;
use crate::delivery::delay::{Recurrence, Schedule};
use crate::files::codec::properties::PROPERTY_EVERY;
use crate::log::commit_log::MessageView;
use crate::log::writer::repeated;
use crate::runtime::error::{Error, Result};
use crate::sharing::{encoded_message, with_message};
use crate::types::message::{Due, Message};
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;

/// How often to look for messages that are delivered while they are cancelled. Each of them has
/// appended its next one.
const MAX_LOOKS: usize = 10;

impl Store {
    /// Appends a message again and again, at the times of a schedule. Topic and `key` name the
    /// series: a call for the same ones with another schedule or message replaces it, and a call
    /// with the same ones changes nothing. So a program can make this call at each start.
    ///
    /// The first message comes at the next time of the schedule. If the store is closed at some
    /// times, one message comes for all of them after the next opening. Each message has the key as
    /// its first one. [`Store::cancel`] with this key ends the series, and [`Store::delays`] shows
    /// its next message. The result has the position of that one, where it waits.
    ///
    /// ```
    /// use std::time::Duration;
    /// use cairnlog::{Message, Store, StoreOptions};
    ///
    /// # let directory = tempfile::tempdir()?;
    /// # let mut options = StoreOptions::default();
    /// # options.segment_size_bytes = 1 << 20;
    /// let store = Store::open(directory.path(), &options)?;
    /// let job = Message::new("mails", b"weekly report");
    /// store.every("0 9 * * mon Europe/Berlin", "report", &job)?;
    /// assert!(store.every("0 9 * * mon Europe/Berlin", "report", &job)?.is_repeated);
    /// store.every(Duration::from_secs(600), "look", &Message::new("mails", b"look for mails"))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// - Those of [`Store::append`].
    /// - [`Status::InvalidArgument`]: the schedule cannot be read, or names no time in the future;
    ///   this machine does not know the time zone; or the message has a time, a delay level or a
    ///   unique key.
    pub fn every(
        &self,
        schedule: impl Into<Schedule>,
        key: &str,
        message: &Message<'_>,
    ) -> Result<AppendResult> {
        let recurrence = Recurrence::new(&schedule.into())?;
        match self.office() {
            Some(office) => office.every_for(&recurrence.text, key, &encoded_message(message)),
            None => self.every_here(&recurrence, key, message),
        }
    }

    pub(super) fn every_for(
        &self,
        schedule: &str,
        key: &str,
        message: &[u8],
    ) -> Result<AppendResult> {
        let recurrence = Recurrence::new(&schedule.into())?;
        with_message(message, |message| self.every_here(&recurrence, key, message))
    }

    fn every_here(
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
        let store = self.own()?;
        store.writer.check_appendable(message)?;
        let Some(delays) = &store.delays else {
            let what = "the store was opened without queues, so no message can wait";
            return Err(Error::new(Status::InvalidArgument, what));
        };
        let now_ms = store.writer.clock.wall_ms();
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
                store.writer.append_first(&Message { due, ..message }, &recurrence.text)?
            }
        };
        self.end_series(message.topic, key, |one| !is_same(&one))?;
        Ok(placed)
    }

    /// The waiting messages of a series. There is one, unless the series is being changed.
    fn series(&self, topic: &str, key: &str) -> Result<Vec<MessageView>> {
        let store = self.own()?;
        let Some(delays) = &store.delays else { return Ok(Vec::new()) };
        let dispatcher = &store.dispatching()?.dispatcher;
        dispatcher.refresh();
        dispatcher.blocked().map_or(Ok(()), Err)?;
        let waiting = delays.with_key(topic, key)?.into_iter();
        let waiting = waiting.map(|offset| self.read_at(PhysicalOffset::new(offset)));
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
    pub(super) fn end_series(
        &self,
        topic: &str,
        key: &str,
        ends: impl Fn(&MessageView) -> bool,
    ) -> Result<u64> {
        let Some(delays) = &self.own()?.delays else { return Ok(0) };
        let mut count = 0;
        for _ in 0..MAX_LOOKS {
            let mut old = self.series(topic, key)?;
            old.retain(&ends);
            if old.is_empty() {
                break;
            }
            count += delays.cancel(&old)?.1;
        }
        Ok(count)
    }
}
