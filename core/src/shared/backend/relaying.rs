//! Appends the rows of outboxes. The leader knows which ones it has, so each call can be repeated.

use super::Shared;
use crate::backend::{OutboxRow, Relayed, Relaying};
use crate::files::clock::{Clock, SystemClock};
use crate::log::commit_log::RecordBuilder;
use crate::log::writer::check_message;
use crate::runtime::error::Result;
use crate::shared::leader::calls::Calls;
use crate::shared::transport::MessageBytes;
use crate::types::message::Message;

impl Relaying for Shared {
    /// The caller is inside a transaction, so a leader that stalls would hold up its database. So
    /// this asks only about a job that seems wrong, and about the first priority in a topic.
    fn check_job(&self, message: &Message<'_>) -> Result<i64> {
        let (ask, topic) = (self.ask()?, message.topic);
        let file_bytes = self.view.reader.segment_size_bytes();
        let builder = RecordBuilder::new(self.options_at_opening(), file_bytes)?;
        let is_right = check_message(&builder, message).is_ok()
            && SystemClock.check_not_seconds(message.due.at_ms(i64::MAX), "deliver_at").is_ok()
            && (message.priority == 0 || self.with_priorities.lock().contains(topic));
        if is_right {
            return Ok(builder.wait_ms(builder.level(message, topic)?));
        }
        let level_ms = ask.check_job(MessageBytes::new(message))?;
        self.with_priorities.lock().extend((message.priority > 0).then(|| topic.to_owned()));
        Ok(level_ms)
    }

    fn add_outbox(&self) -> Result<String> {
        self.ask()?.add_outbox()
    }

    fn relay(&self, outbox: &str, mark: Option<u64>, rows: Vec<OutboxRow<'_>>) -> Result<Relayed> {
        self.ask()?.relay(outbox, mark, rows)
    }
}
