//! Ends the process, opens the store again, and gives the model what has survived.
//!
//! A kill loses nothing. After a power failure, the model accepts each end of the log that is not
//! before what was durable, and forgets the events after it.

use super::failure::{Checked, ensure};
use super::lists::ALL;
use super::model::{Event, Model, Waiting};
use super::plan::{How, Stop};
use super::run::{Run, label_of};

impl Run {
    pub(super) fn restart(&mut self, stop: Stop) -> Checked {
        let durable = self.promised.max(self.store().durable_offset().get());
        let durable = if stop.cuts_power() { durable } else { self.end() };
        self.machine.stop(self.store.take().expect("the store is open"), (), stop)?;
        if stop.how == How::Close {
            self.model.save_offsets();
            self.model.save_clock();
        } else if stop.how == How::Restore || stop.cuts_power() {
            self.model.doubt_unsaved(stop.reboots);
        }
        if stop.is_read && stop.how == How::Close {
            self.check_reader_lists()?;
        }
        self.machine.pause(stop);
        let by_ms = stop.clock_set_by.ms();
        if stop.reboots {
            self.model.note(Event::Rebooted { by_ms, now_ms: self.now_ms() });
        } else if by_ms != 0 {
            self.model.note(Event::ClockSet { by_ms, is_known: true });
        }
        self.store = Some(self.machine.open()?);
        let end = self.store().recovery_report().end_offset.get();
        ensure!(
            end >= durable,
            "the log has lost durable records",
            "it ends at {end}, not {durable}"
        );
        self.promised = self.promised.min(end);
        if end < self.observed {
            self.forget_after(end)?;
        }
        self.check_transactions()
    }

    /// Takes back the events after the end of the log. If the log ends within the records of a
    /// call, the lists of the store say which of its effects are left.
    fn forget_after(&mut self, end: u64) -> Checked {
        let is_torn = self.model.is_torn_at(end);
        let listed = if is_torn { self.store().delays(&ALL)?.first } else { Vec::new() };
        let open: Vec<_> = self.halves()?.iter().map(label_of).collect();
        let is_listed = |model: &Model, job: &Waiting| {
            let same = listed.iter().filter(|listed| job.matches(listed));
            let (count, first) = (same.clone().count(), same.clone().next());
            let is_known = |other: &&Waiting| first.is_some_and(|first| other.matches(first));
            count > model.waiting.iter().filter(is_known).count()
        };
        self.model.cut(end, |model, event| match event {
            Event::Added(job) | Event::Continued(_, job) | Event::Replaced(job) => {
                is_listed(model, job)
            }
            Event::Begun(transaction) => open.contains(&transaction.label),
            Event::Ended(label) => !open.contains(label),
            Event::Claimed(claim) => {
                claim.end.earliest_ms = 0;
                true
            }
            _ => false,
        });
        self.observed = end;
        Ok(())
    }
}
