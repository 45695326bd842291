//! Lists the scheduled messages, from the files alone.

use std::borrow::Cow;

use super::StoreReader;
use crate::delivery::delay::{DelayQuery, DelayedMessage, DelayedMessages};
use crate::files::codec::properties::{
    PROPERTY_EVERY, PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC,
};
use crate::log::commit_log::{LogReader, MessageView, read_at};
use crate::opening::schedule_of;
use crate::runtime::error::Result;
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::offset::PhysicalOffset;
#[cfg(doc)]
use crate::types::status::Status;

impl LogReader {
    /// The scheduled messages, with a due time or a delay level, and their number. Other processes
    /// may have the store open.
    ///
    /// # Errors
    ///
    /// - [`Status::Corruption`](crate::Status::Corruption): a file is damaged.
    /// - [`Status::Io`](crate::Status::Io): a file cannot be read.
    pub fn delays(&self, query: &DelayQuery<'_>) -> Result<DelayedMessages> {
        let has_waiting = |topic: &str| [SCHEDULE_TOPIC, TIMER_TOPIC].contains(&topic);
        let waiting = schedule_of(self, has_waiting)?.list(query)?;
        listed(waiting.count, &waiting.into_first(), |offset| {
            read_at(self.parts().1, PhysicalOffset::new(offset))
        })
    }
}

impl StoreReader {
    /// The scheduled messages, with a due time or a delay level, and their number. Each call opens
    /// the files of the store anew.
    ///
    /// # Errors
    ///
    /// - [`Status::StoreClosed`]: the reader was closed.
    /// - Those of [`LogReader::open`] and [`LogReader::delays`].
    pub fn delays(&self, query: &DelayQuery<'_>) -> Result<DelayedMessages> {
        self.log_now()?;
        LogReader::open_with(self.path(), &self.options)?.delays(query)
    }
}

/// Reads the first of `count` waiting messages, which are given by time and physical offset.
pub(crate) fn listed(
    count: u64,
    first: &[(i64, u64)],
    read_at: impl Fn(u64) -> Result<MessageView>,
) -> Result<DelayedMessages> {
    let message_of = |(deliver_at_ms, offset): &(i64, u64)| {
        let message = read_at(*offset)?;
        let record = message.record();
        let queue_id = record.property(PROPERTY_REAL_QUEUE_ID).and_then(|id| id.parse().ok());
        Ok(DelayedMessage {
            deliver_at_ms: *deliver_at_ms,
            topic: record.property(PROPERTY_REAL_TOPIC).unwrap_or_default().into_owned(),
            queue_id: queue_id.unwrap_or(0),
            every: record.property(PROPERTY_EVERY).map(Cow::into_owned),
            message,
        })
    };
    Ok(DelayedMessages { count, first: first.iter().map(message_of).collect::<Result<_>>()? })
}
