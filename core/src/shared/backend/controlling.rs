//! Finds and revokes jobs in any state.

use super::Shared;
use super::steering::or_repeat;
use crate::backend::Controlling;
use crate::job_types::jobs::JobState;
use crate::runtime::error::Result;
use crate::shared::election::Asking;
use crate::shared::leader::calls::{Calls, Outcome};
use crate::shared::transport::{Limit, Sender};
use crate::types::status::Status;

impl Shared {
    pub(super) fn cancel_by_key(
        &self,
        ask: Asking<'_>,
        topic: &str,
        key: &str,
        also_ready: bool,
    ) -> Result<u64> {
        let began = self.log_end()?;
        let mut was_sent = false;
        self.count_cancelled(|sender| {
            if std::mem::replace(&mut was_sent, true) {
                match ask.cancel_before(sender, topic, key, also_ready, began) {
                    Err(error) if error.status() == Status::Unsupported => {}
                    outcome => return outcome,
                }
            }
            if also_ready {
                ask.cancel_ready(sender, topic, key)
            } else {
                ask.cancel(sender, topic, key)
            }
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
        self.cancel_by_key(self.ask_about_groups()?, topic, key, true)
    }

    fn cancel_job(&self, id: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        Ok(self.count_cancelled(|sender| ask.cancel_job(sender, id))? > 0)
    }

    fn purge_topic(&self, topic: &str) -> Result<()> {
        let ask = self.ask_about_groups()?;
        let began = self.log_end()?;
        if let Outcome::Answered(()) = ask.purge_topic(topic)? {
            return Ok(());
        }
        or_repeat(ask.complete_purge(topic, false, began), || ask.purge_topic(topic))
    }

    /// After a failover, what counts is whether the topic was there before.
    fn delete_topic(&self, topic: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        let was_there = ask.has_topic(topic)?;
        let began = self.log_end()?;
        if let Outcome::Answered(deleted) = ask.delete_topic(topic)? {
            return Ok(deleted);
        }
        let completed = ask.complete_purge(topic, true, began).map(|()| was_there);
        Ok(or_repeat(completed, || ask.delete_topic(topic))? || was_there)
    }
}
