//! A slave that lags, and is promoted.

use super::audit::find_in;
use super::failure::{Checked, ensure};
use super::run::Run;
use crate::decode_offset_message_id;
use crate::replication::ManualSlave;

impl Run {
    /// The slave. If the master has deleted what it lacks, it begins again.
    fn take_slave(&mut self) -> Checked<ManualSlave> {
        let first = self.start();
        match self.slave.take().filter(|slave| slave.store.max_offset().get() >= first) {
            Some(slave) => Ok(slave),
            None => Ok(ManualSlave::new(self.machine.open_slave()?, self.store())?),
        }
    }

    pub(super) fn copy_to_slave(&mut self, percent: u64) -> Checked {
        let slave = self.take_slave()?;
        let from = slave.store.max_offset().get();
        slave.copy(self.store(), from + (self.end() - from) * percent / 100)?;
        self.slave = Some(slave);
        Ok(())
    }

    pub(super) fn follow_master(&mut self) -> Checked {
        let slave = self.take_slave()?;
        slave.follow(self.store())?;
        self.slave = Some(slave);
        Ok(())
    }

    /// The slave has each job that it has copied, and that the master has not finished. With the
    /// whole log and the newest positions, it has no other job of a group.
    pub(super) fn promote(&mut self) -> Checked {
        let slave = self.take_slave()?;
        let model = &self.model;
        let log = slave.store.min_offset()..slave.store.max_offset();
        let is_complete = log.end.get() == self.end();
        if is_complete {
            slave.follow(self.store())?;
        }
        slave.store.promote()?;
        if is_complete {
            self.check_kept_results(&slave.store)?;
        }
        let found = find_in(&slave.store)?;
        for attempt in model.attempts.iter().filter(|it| it.audited().is_some() && model.counts(it))
        {
            let id = model.jobs[attempt.job].id.as_deref().and_then(decode_offset_message_id);
            let is_owed = is_complete || id.is_some_and(|(_, offset)| log.contains(&offset));
            // A slave does not know which jobs were taken in time.
            let is_owed =
                is_owed && !model.attempts_of(attempt.job).any(|it| model.has_ttl_passed(it));
            let job = &model.jobs[attempt.job];
            let is_found =
                found.iter().any(|it| it.group == attempt.group && job.is(&it.label, &it.id));
            ensure!(is_found || !is_owed, "a slave loses a job", "{}", model.describe(attempt.job));
        }
        let mut left = model.select(|attempt, _| attempt.audited().is_some());
        for found in found.iter().filter(|_| is_complete) {
            let job = model.find_job(&found.label, &found.id);
            let is_it = |index: &usize| {
                model.attempts[*index].audited() == Some(found.state) && found.is(model, *index)
            };
            match left.iter().position(is_it) {
                Some(at) => drop(left.remove(at)),
                // The slave has not deleted the files that a group has never needed.
                None if job.is_none_or(|job| model.was_deleted(job, found.group)) => {}
                None => return Err(found.unexpected(model, "a slave")),
            }
        }
        self.check_ids_of_successor(&slave.store, log.end)
    }
}
