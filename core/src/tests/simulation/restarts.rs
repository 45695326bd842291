//! Ends the process, opens the store again, and gives the model what has survived.
//!
//! A kill loses nothing. After a power failure, the store has all changes up to the end of its log,
//! but can have forgotten the ends of attempts since the offsets were saved.

use std::rc::Rc;

use super::failure::{Checked, ensure};
use super::found::label_of;
use super::model::{Attempt, Done, Model, Source, State};
use super::plan::{How, Stop, WORKERS};
use super::run::Run;

/// With so many in one run, no job reaches its limit of excused kills.
const MAX_EXCUSED_KILLS: usize = 9;

impl Model {
    /// Takes all jobs from their workers.
    pub(super) fn end_process(&mut self, how: How) {
        for attempt in self.attempts.iter_mut().filter(|attempt| attempt.is_running()) {
            match how {
                How::Close if !attempt.is_overdue(self.time.elapsed_ms) => attempt.close(),
                How::Close | How::KillInClose(_) => attempt.crash(false),
                _ => attempt.crash(true),
            }
        }
    }
}

impl Run {
    pub(super) fn end_process(&mut self, stop: Stop) -> Checked {
        self.subscriber = None;
        if matches!(stop.how, How::Close | How::KillInClose(_)) {
            self.close_client()?;
        }
        if stop.cuts_power() || stop.how == How::Restore {
            self.slave = None;
        }
        (0..WORKERS).for_each(|worker| self.doubt_pauses(worker));
        let workers =
            (std::mem::take(&mut self.held), std::mem::take(&mut self.workers), self.client.take());
        let store = self.store.take().and_then(Rc::into_inner).expect("the store is open");
        Ok(self.machine.stop(store, workers, stop)?)
    }

    pub(super) fn restart(&mut self, stop: Stop) -> Checked {
        let durable = self.promised.max(self.store().durable_offset().get());
        let durable = if stop.cuts_power() { durable } else { self.end() };
        let host = self.store().store_host();
        let is_excused =
            stop.is_announced && stop.how == How::Kill && self.excused_kills < MAX_EXCUSED_KILLS;
        if is_excused {
            self.excused_kills += 1;
            self.workers.iter().flatten().for_each(crate::Consumer::note_stop);
        }
        self.end_process(stop)?;
        self.model.end_process(if is_excused { How::Close } else { stop.how });
        if stop.is_read && stop.how == How::Close {
            self.check_reader_lists()?;
            let reader = self.machine.open_store_reader()?;
            self.check_backlogs(|group, topic| reader.backlog(group, topic))?;
        }
        self.machine.pause(stop);
        let time = &mut self.model.time;
        if stop.how == How::Close {
            time.save();
        } else if stop.reboots {
            time.doubt_unsaved();
        }
        time.pass(stop.pause.ms());
        time.set_clock(stop.clock_set_by.ms(), stop.reboots);
        self.model.mark_expired();
        self.open()?;
        let end = self.store().recovery_report().end_offset.get();
        ensure!(end >= durable, "the log has lost durable records", "{end} is before {durable}");
        (self.promised, self.observed) = (self.promised.min(end), self.observed.min(end));
        let in_retention = matches!(stop.how, How::KillInRetention(..));
        if let How::KillInRetention(rule, _) = stop.how {
            self.forget_deleted_files(rule);
        }
        if stop.cuts_power() || stop.how == How::Restore {
            self.recover(end, in_retention)?;
        } else if in_retention && self.setup.keeps_jobs() {
            self.audit_after("a kill in retention", Self::may_delete)?;
        } else if stop.how == How::Close {
            self.model.save();
        }
        if !self.setup.keeps_jobs() {
            self.forget_dropped();
        }
        self.check_store_host(host)?;
        // The window of a rate is saved with a queue, which a rebuild leaves out if it is empty.
        let loses_queues = stop.deletes_queues && self.start() > 0;
        if stop.cuts_power() || stop.how == How::Restore || loses_queues {
            self.model.doubt_starts(|_| true);
            self.transcript.is_open &= self.setup.rate.is_none();
        }
        self.check_transactions()
    }

    /// The model before and after the call during which the log had this end.
    fn models_around(&self, end: u64) -> (Model, Model) {
        let next = self.history.partition_point(|(at, _)| *at <= end);
        if next == self.history.len() {
            return (self.model.clone(), self.model.clone());
        }
        let (at, before) = &self.history[next - 1];
        (before.clone(), if *at == end { before.clone() } else { self.history[next].1.clone() })
    }

    /// Checks what a power failure has left, and makes it the model.
    fn recover(&mut self, end: u64, in_retention: bool) -> Checked {
        let (before, after) = self.models_around(end);
        let last = std::mem::replace(&mut self.model, after.clone());
        let Model { time, starts, has_alerts, .. } = last;
        self.model.time = time;
        self.model.starts = starts;
        self.model.has_alerts = has_alerts;
        self.model.ids.clone_from(&before.ids);
        self.model.results.retain(|result| result.end <= end);
        for (attempt, last) in self.model.attempts.iter_mut().zip(&last.attempts) {
            let doubt = |done| if done == Done::Unsaved { Done::Maybe } else { done };
            (attempt.taken, attempt.alerted) = (doubt(last.taken), doubt(last.alerted));
            attempt.deliveries = last.deliveries;
            attempt.failed_attempts.min = 0;
            attempt.is_snoozed = false;
            attempt.failed_attempts.max = last.failed_attempts.max;
            if attempt.position.take_if(|position| position.end > end).is_some() {
                attempt.expiry = None;
                attempt.alerted = Done::No;
                attempt.taken = if attempt.taken == Done::No { Done::No } else { Done::Maybe };
            }
        }
        self.recover_states(&before, &after, end)?;
        self.model.mark_expired();
        self.check_kept(&before, &after, in_retention)?;
        self.recover_calls(&before, &after)?;
        self.forget_details(before.jobs.len());
        self.learn_ids_of_runs()?;
        if !self.history.is_empty() {
            self.history = vec![(end, self.model.clone())];
        }
        Ok(())
    }

    /// Gives each attempt the state that it has in the store, which must be one that it has had.
    fn recover_states(&mut self, before: &Model, after: &Model, end: u64) -> Checked {
        let allows = |index: usize, state: State| {
            let attempt = &after.attempts[index];
            let is_in_queue = attempt.position.is_some_and(|position| position.end <= end);
            let both = before.attempts.get(index).into_iter().chain([attempt]);
            let had = both.flat_map(|it| [it.audited(), it.unsaved]).any(|it| it == Some(state));
            match state {
                // One call can schedule the next run, and replace it.
                State::Scheduled => {
                    let is_new = index >= before.attempts.len() && attempt.wait.repeat().is_some();
                    !is_in_queue && (had || is_new)
                }
                _ => is_in_queue && had,
            }
        };
        // Attempts that surely wait come first, so that they get what the store has.
        let mut missing: Vec<_> = (0..after.attempts.len()).collect();
        missing.sort_by_key(|index| after.attempts[*index].audited().is_none());
        let all = self.find_all()?;
        for found in all.iter().filter(|found| found.is_adopted(after).is_none()) {
            let is_it = |index: &usize| found.is(after, *index) && allows(*index, found.state);
            // A dead letter that was retried looks like the first attempt, but for its topic.
            let is_there = |index: &usize| {
                is_it(index) && found.is_copy == (after.attempts[*index].source != Source::Topic)
            };
            // Attempts of one job can look alike, but for their records.
            let is_same_record = |index: &usize| {
                is_it(index)
                    && after.attempts[*index].position.is_some_and(|it| it.offset == found.offset)
            };
            let first = |matches: &dyn Fn(&usize) -> bool| missing.iter().position(matches);
            let at = first(&is_same_record).or(first(&is_there)).or(first(&is_it));
            if let Some(at) = at {
                self.model.attempts[missing.remove(at)].state = found.state;
            } else {
                return Err(found.unexpected(after, "after a power failure, the store"));
            }
        }
        for index in missing {
            let attempt = &self.model.attempts[index];
            // An audit does not find a job that has expired. The store can still count it.
            let may_be_expired = allows(index, State::Ready)
                && attempt.taken != Done::Yes
                && self.model.has_ttl_passed(attempt);
            let attempt = &mut self.model.attempts[index];
            if may_be_expired && (!attempt.is_revoked || attempt.may_be_expired) {
                attempt.state = State::Ready;
            } else if attempt.is_revoked || attempt.is_live() || index >= before.attempts.len() {
                attempt.state = State::Gone;
            }
        }
        self.model.mark_adoptable(&all);
        Ok(())
    }

    /// Checks that each job is there which had to be, both before and after the call.
    fn check_kept(&self, before: &Model, after: &Model, in_retention: bool) -> Checked {
        let is_owed = |it: &&Attempt| {
            let may_go = it.is_before(self.dropped_before) || in_retention && self.may_delete(it);
            let may_be_cancelled = it.is_revoked && it.may_be_expired;
            it.audited().is_some() && !it.is_adoptable && !may_go && !may_be_cancelled
        };
        for attempt @ Attempt { job, group, .. } in before.attempts.iter().filter(is_owed) {
            let has = |model: &Model| {
                model.attempts_of(*job).any(|it| it.group == *group && it.audited().is_some())
            };
            let is_lost = has(after) && !has(&self.model);
            let text = || after.describe(*job);
            ensure!(!is_lost, "a power failure loses a job", "in {group}: {}", text());
            if attempt.state == State::Scheduled && attempt.wait.repeat().is_some() {
                let topic = after.jobs[*job].topic;
                let key = after.jobs[*job].key;
                let is_ended = |model: &Model| model.runs_of(topic, key).is_empty();
                let is_lost = is_ended(&self.model) && !is_ended(after);
                ensure!(!is_lost, "a power failure ends a series", "{}", text());
            }
        }
        Ok(())
    }

    /// If the log ends within a call, finds out what is left of its transaction and unique keys.
    fn recover_calls(&mut self, before: &Model, after: &Model) -> Checked {
        let open: Vec<_> = self.halves()?.iter().map(label_of).collect();
        let has =
            |model: &Model, label: &str| model.transactions.iter().any(|it| it.label == label);
        let ended = before.transactions.iter().filter(|it| !has(after, &it.label));
        self.model.transactions.extend(ended.cloned());
        self.model.transactions.retain(|it| {
            open.contains(&it.label) || has(before, &it.label) && has(after, &it.label)
        });
        for job in 0..after.jobs.len() {
            let old = before.jobs.get(job).and_then(|it| it.claim);
            let new = after.jobs[job].claim;
            if old.map(|it| it.1) != new.map(|it| it.1) {
                self.model.jobs[job].claim = new.or(old);
                self.model.free_key(job, false);
            }
        }
        Ok(())
    }

    /// Allows the store to forget deliveries and crashes. Frees the ids of new jobs that are lost.
    fn forget_details(&mut self, old_jobs: usize) {
        let model = &mut self.model;
        for job in old_jobs..model.jobs.len() {
            if !model.attempts_of(job).any(Attempt::is_live) {
                (model.jobs[job].id, model.jobs[job].label) = (None, String::new());
            }
        }
        for attempt in &mut model.attempts {
            attempt.deliveries.add(false);
            attempt.crashes.add(false);
            attempt.crashes.min = 0;
            attempt.is_revoked &= !attempt.is_live() || attempt.may_be_expired;
        }
        model.transactions.iter_mut().for_each(|open| open.may_be_delivered = true);
        model.save();
    }
}
