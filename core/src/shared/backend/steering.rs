//! Pauses groups, runs jobs before their time, and retries or deletes the jobs of one topic.

use super::Shared;
use crate::backend::Steering;
use crate::engine::Change;
use crate::job_types::jobs::JobQuery;
use crate::runtime::error::Result;
use crate::shared::leader::calls::{Calls, Outcome, until_answered};
use crate::shared::transport::{Limit, Sender};

/// Repeats a call that removes something until a leader answers. Returns whether there was such a
/// thing. After a failover, that is so if it was there before the first call.
pub(super) fn remove(was_there: bool, call: impl Fn() -> Result<Outcome<bool>>) -> Result<bool> {
    let mut is_lost = false;
    loop {
        match call()? {
            Outcome::Answered(removed) => return Ok(removed || is_lost && was_there),
            Outcome::Lost => is_lost = true,
        }
    }
}

impl Shared {
    /// The present end of the log.
    pub(super) fn log_end(&self) -> Result<u64> {
        Ok(self.view.positions(Limit::NONE)?.end.get())
    }

    /// Calls `run` until a leader answers, or the log has a record with the mark of this call.
    fn run_once(&self, run: impl Fn(Sender) -> Result<Outcome<bool>>) -> Result<bool> {
        let sender = self.election().session.marks(1);
        let mut since = self.view.end_before(Limit::NONE)?;
        let mut is_done = false;
        while !is_done {
            if let Outcome::Answered(has_waited) = run(sender)? {
                return Ok(has_waited);
            }
            since = self.view.look_up(since, Limit::NONE, &mut |record| {
                is_done |= sender.index_of(record, 1).is_some();
            })?;
        }
        self.view.flush_with(&[], Limit::NONE).map(|_| true)
    }

    /// After a failover, the result is the number of such jobs that have gone meanwhile.
    fn change_jobs(&self, jobs: JobQuery<'_>, change: Change, end: Option<u64>) -> Result<u64> {
        let ask = self.ask_about_groups()?;
        let began = end.map_or_else(|| self.log_end(), Ok)?;
        let call = || ask.change_jobs(jobs, change, began);
        let before = ask.count_changes(jobs, change, began)?;
        if let Outcome::Answered(count) = call()? {
            return Ok(count);
        }
        let rest = until_answered(call)?;
        Ok(before.saturating_sub(ask.count_changes(jobs, change, began)?).max(rest))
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

    fn skip_run(&self, id: &str) -> Result<bool> {
        let ask = self.ask()?;
        self.run_once(|sender| ask.skip_run(sender, id))
    }

    fn retry_jobs(&self, jobs: JobQuery<'_>, before: Option<u64>) -> Result<u64> {
        self.change_jobs(jobs, Change::Retry, before)
    }

    fn delete_jobs(&self, jobs: JobQuery<'_>, before: Option<u64>) -> Result<u64> {
        self.change_jobs(jobs, Change::Delete, before)
    }

    fn cancel_jobs(&self, jobs: JobQuery<'_>, before: Option<u64>) -> Result<u64> {
        self.change_jobs(jobs, Change::Cancel, before)
    }

    fn count_changes(&self, jobs: JobQuery<'_>, change: Change, before: u64) -> Result<u64> {
        self.ask_about_groups()?.count_changes(jobs, change, before)
    }

    fn forget_filter(&self, group: &str, topic: &str, filter: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        remove(ask.has_filter(group, topic, filter)?, || ask.forget_filter(group, topic, filter))
    }

    fn unsubscribe(&self, group: &str, topic: &str) -> Result<bool> {
        let ask = self.ask_about_groups()?;
        remove(ask.consumes(group, topic)?, || ask.unsubscribe(group, topic))
    }
}
