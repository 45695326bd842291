//! Messages that wait for their time.

use super::Shared;
use crate::backend::Scheduling;
use crate::delivery::delay::{DelayQuery, DelayedMessages, Recurrence};
use crate::readable::listed;
use crate::runtime::error::Result;
use crate::shared::leader::calls::{Calls, Outcome};
use crate::shared::transport::{Limit, MessageBytes};
use crate::types::message::Message;
use crate::types::offset::{AppendResult, PhysicalOffset};

impl Scheduling for Shared {
    fn delays(&self, query: &DelayQuery<'_>) -> Result<DelayedMessages> {
        let (count, first) = self.ask()?.delays(query.topic, query.key, query.limit as u64)?;
        listed(count, &first, |offset| self.view.read_named(PhysicalOffset::new(offset)))
    }

    fn cancel(&self, topic: &str, key: &str) -> Result<u64> {
        self.cancel_by_key(self.ask()?, topic, key, false)
    }

    /// After a failover, a series that began during the call is no repetition.
    fn every(
        &self,
        recurrence: &Recurrence,
        key: &str,
        message: &Message<'_>,
    ) -> Result<AppendResult> {
        let ask = self.ask()?;
        let bytes = MessageBytes::new(message);
        let before = self.view.positions(Limit::NONE)?.end;
        let mut is_lost = false;
        let mut appended = loop {
            match ask.every(&recurrence.text, key, bytes.clone())? {
                Outcome::Answered(appended) => break appended,
                Outcome::Lost => is_lost = true,
            }
        };
        appended.is_repeated &= !is_lost || appended.physical_offset < before;
        self.finish_append(appended)
    }
}
