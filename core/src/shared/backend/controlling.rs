//! Finds and revokes jobs in any state.

use super::Shared;
use crate::backend::Controlling;
use crate::runtime::error::Result;
use crate::shared::leader::calls::{Calls, Outcome};
use crate::shared::transport::{Limit, Sender};
use crate::types::jobs::JobState;

impl Shared {
    /// Calls `cancel` until a leader answers. After a failover, the records with the mark of this
    /// call tell what it has cancelled.
    pub(super) fn count_cancelled(
        &self,
        cancel: impl Fn(Sender) -> Result<Outcome<u64>>,
    ) -> Result<u64> {
        let sender = self.election().session.marks(1);
        let (mut since, mut found) = (self.view.end_before(Limit::NONE)?, 0);
        let count = loop {
            if let Outcome::Answered(count) = cancel(sender)? {
                break count;
            }
            // Each job that counts has one record with the mark and the flag 0.
            since = self.view.look_up(since, Limit::NONE, |record| {
                found += u64::from(record.flag() == 0 && sender.index_of(record, 1).is_some());
            })?;
        };
        if found > 0 {
            self.view.flush_with(&[], Limit::NONE)?;
        }
        Ok(found + count)
    }
}

impl Controlling for Shared {
    fn job_state(&self, group: &str, id: &str) -> Result<JobState> {
        self.ask_about_groups()?.job_state(group, id)
    }

    fn cancel_ready(&self, topic: &str, key: &str) -> Result<u64> {
        let ask = self.ask_about_groups()?;
        self.count_cancelled(|sender| ask.cancel_ready(sender, topic, key))
    }

    fn cancel_job(&self, id: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        Ok(self.count_cancelled(|sender| ask.cancel_job(sender, id))? > 0)
    }

    fn purge_topic(&self, topic: &str) -> Result<()> {
        self.ask_about_groups()?.purge_topic(topic)
    }

    /// After a failover, what counts is whether the topic was there before.
    fn delete_topic(&self, topic: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        let (was_there, mut is_lost) = (ask.has_topic(topic)?, false);
        loop {
            match ask.delete_topic(topic)? {
                Outcome::Answered(deleted) => return Ok(deleted || is_lost && was_there),
                Outcome::Lost => is_lost = true,
            }
        }
    }
}
