//! Appends the rows of outboxes. The leader knows which ones it has, so each call can be repeated.

use std::sync::Arc;

use cairnlog_log::internals::RecordBuilder;

use super::Shared;
use crate::backend::{OutboxRow, Relayed, Relaying, SentRow};
use crate::files::clock::{Clock, SystemClock};
use crate::runtime::error::{Error, Result};
use crate::shared::leader::calls::Calls;
use crate::shared::transport::{Limit, MessageBytes};
use crate::types::message::Message;
use crate::types::status::Status;
use crate::writer::check_message;

impl Relaying for Shared {
    /// The caller is inside a transaction, so a leader that stalls would hold up its database. So
    /// this asks only about a job that seems wrong, and about the first priority in a topic.
    fn check_job(&self, message: &Message<'_>) -> Result<i64> {
        let ask = self.ask()?;
        let topic = message.topic;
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

    fn has_outbox(&self, outbox: &str) -> Result<bool> {
        self.check_open()?;
        self.election().ask_within(Limit::now()).has_outbox(outbox)
    }

    fn awaits_priorities(&self, topic: &str) -> Result<bool> {
        self.ask()?.awaits_priorities(topic)
    }

    fn outbox_mark(&self, outbox: &str) -> Result<u64> {
        self.ask()?.outbox_mark(outbox)
    }

    fn append_rows(&self, outbox: &str, mark: u64, rows: Vec<OutboxRow<'_>>) -> Result<Relayed> {
        self.ask()?.append_rows(outbox, mark, rows)
    }

    fn send_rows(&self, _: &[(OutboxRow<'_>, Arc<SentRow>)], _: &[String]) -> Result<()> {
        Err(Error::new(Status::Unsupported, "only a cluster takes rows without a wait"))
    }

    fn confirm_rows(&self, outbox: &str, relayed: Relayed) -> Result<()> {
        self.ask()?.confirm_rows(outbox, relayed)
    }
}
