//! Finds and revokes jobs in any state.

use super::Shared;
use crate::backend::Controlling;
use crate::job_types::jobs::JobState;
use crate::runtime::error::Result;
use crate::shared::election::Asking;
use crate::shared::leader::calls::{Calls, Outcome, until_answered};
use crate::shared::transport::{Limit, Sender};

impl Shared {
    pub(super) fn cancel_by_key(
        &self,
        ask: Asking<'_>,
        topic: &str,
        key: &str,
        also_ready: bool,
    ) -> Result<u64> {
        let began = self.log_end()?;
        let mut before = u64::MAX;
        self.count_cancelled(|sender| {
            ask.cancel(sender, topic, key, also_ready, std::mem::replace(&mut before, began))
        })
    }

    /// Calls `cancel` until a leader answers. After a failover, the records with the mark of this
    /// call tell what it has cancelled.
    fn count_cancelled(
        &self,
        mut cancel: impl FnMut(Sender) -> Result<Outcome<u64>>,
    ) -> Result<u64> {
        let sender = self.election().session.marks(1);
        let mut since = self.view.end_before(Limit::NONE)?;
        let mut found = 0;
        let count = loop {
            if let Outcome::Answered(count) = cancel(sender)? {
                break count;
            }
            // Each job that counts has one record with the mark and the flag 0.
            since = self.view.look_up(since, Limit::NONE, &mut |record| {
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
        self.cancel_by_key(self.ask_about_groups()?, topic, key, true)
    }

    fn cancel_job(&self, id: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        Ok(self.count_cancelled(|sender| ask.cancel_job(sender, id))? > 0)
    }

    fn purge_topic(&self, topic: &str) -> Result<()> {
        let ask = self.ask_about_groups()?;
        let began = self.log_end()?;
        if let Outcome::Answered(()) = ask.purge(topic, None)? {
            return Ok(());
        }
        until_answered(|| ask.purge(topic, Some(began)))
    }

    /// After a failover, what counts is whether the topic was there before.
    fn delete_topic(&self, topic: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        let was_there = ask.has_topic(topic)?;
        let began = self.log_end()?;
        if let Outcome::Answered(deleted) = ask.delete(topic, None)? {
            return Ok(deleted);
        }
        until_answered(|| ask.delete(topic, Some(began))).map(|_| was_there)
    }
}
