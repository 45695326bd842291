//! Pauses groups, runs jobs before their time, and retries or deletes the jobs of one topic.

use super::Shared;
use super::consuming::remove;
use crate::backend::Steering;
use crate::engine::Change;
use crate::runtime::error::Result;
use crate::shared::leader::calls::{Calls, Outcome};
use crate::shared::transport::{Limit, Sender};
use crate::types::jobs::JobSet;

impl Shared {
    /// Calls `run` until a leader answers, or the log has a record with the mark of this call.
    fn run_once(&self, run: impl Fn(Sender) -> Result<Outcome<bool>>) -> Result<bool> {
        let sender = self.election().session.marks(1);
        let (mut since, mut is_done) = (self.view.end_before(Limit::NONE)?, false);
        while !is_done {
            if let Outcome::Answered(has_waited) = run(sender)? {
                return Ok(has_waited);
            }
            since = self.view.look_up(since, Limit::NONE, |record| {
                is_done |= sender.index_of(record, 1).is_some();
            })?;
        }
        self.view.flush_with(&[], Limit::NONE).map(|_| true)
    }

    /// After a failover, the result is the number of such jobs that have gone meanwhile.
    fn change_jobs(&self, group: &str, topic: &str, what: (JobSet, Change)) -> Result<u64> {
        let ask = self.ask_about_groups()?;
        let call = |only_counts| loop {
            if let Outcome::Answered(count) = ask.change_jobs(group, topic, what, only_counts)? {
                return Result::Ok(count);
            }
        };
        let before = call(true)?;
        if let Outcome::Answered(count) = ask.change_jobs(group, topic, what, false)? {
            return Ok(count);
        }
        let rest = call(false)?;
        Ok(before.saturating_sub(call(true)?).max(rest))
    }
}

impl Steering for Shared {
    fn pause(&self, group: &str, topic: Option<&str>) -> Result<()> {
        self.ask()?.pause(group, topic)
    }

    fn resume(&self, group: &str, topic: Option<&str>) -> Result<()> {
        self.ask()?.resume(group, topic)
    }

    fn run_now(&self, group: &str, id: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        self.run_once(|sender| ask.run_now(sender, group, id))
    }

    fn run_series_now(&self, topic: &str, key: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        self.run_once(|sender| ask.run_series_now(sender, topic, key))
    }

    fn retry_jobs(&self, group: &str, topic: &str, set: JobSet) -> Result<u64> {
        self.change_jobs(group, topic, (set, Change::Retry))
    }

    fn delete_jobs(&self, group: &str, topic: &str, set: JobSet) -> Result<u64> {
        self.change_jobs(group, topic, (set, Change::Delete))
    }

    fn unsubscribe(&self, group: &str, topic: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        remove(ask.consumes(group, topic)?, || ask.unsubscribe(group, topic))
    }
}
