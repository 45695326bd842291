//! Runs retention, and checks that it keeps all jobs and little else.

use super::failure::{Checked, ensure};
use super::model::{Attempt, Model, State};
use super::plan::{Rule, Setup, Span};
use super::run::Run;
use crate::tests::scene::SEGMENT;
use crate::tests::warnings_of;
use crate::{PhysicalOffset, RemovedFiles, Store, StoreOptions};

/// The most bytes that the store keeps for an attempt, besides its body.
pub(super) const RECORD_BYTES: u64 = 700;
/// The cleaner looks at all files again within this time.
const PAUSE: Span = Span::Secs(60);

/// The physical offset at a percentage of the log.
pub(super) fn offset_at(store: &Store, percent: u64) -> u64 {
    let start = store.master_parts().log.min_offset();
    let end = store.max_offset().get();
    start + (end - start) * percent / 100
}

pub(super) fn remove(store: &Store, rule: Rule) -> crate::Result<RemovedFiles> {
    match rule {
        Rule::Before(percent) => {
            store.remove_before(PhysicalOffset::new(offset_at(store, percent)))
        }
        Rule::Consumed => store.remove_consumed(),
        Rule::Expired => store.remove_expired(),
        Rule::Round => {
            // The cleaner's service removes only what the other threads have synced and dispatched.
            store.flush()?;
            store.dispatch_all()?;
            store.cleaner().round(|| false)
        }
    }
}

/// The log has at most twice the size of these attempts and all else that is kept, plus two files.
pub(super) fn max_bytes(model: &Model, is_kept: impl Fn(&Attempt) -> bool) -> u64 {
    let kept = model.attempts.iter().filter(|attempt| is_kept(attempt));
    let jobs = kept.map(|it| model.jobs[it.job].size_bytes + RECORD_BYTES).sum::<u64>();
    let others = (model.claims().count() + model.transactions.len()) as u64 * RECORD_BYTES;
    2 * (jobs + others + model.result_bytes()) + 2 * SEGMENT
}

impl Setup {
    /// The age at which a broadcast goes. No job without a group goes earlier.
    pub(super) fn broadcast_hours(self) -> u64 {
        let is_named = self.keep_unconsumed_hours != StoreOptions::UNNAMED_HOURS;
        if is_named { self.keep_unconsumed_hours } else { 720 }
    }
}

impl Model {
    /// After a running job has moved, the ready ones that moved before it can be redeliveries.
    pub(super) fn doubt_first_deliveries(&mut self) {
        let was_delivered = |it: &&Attempt| it.is_unfinished() && it.deliveries.max > 0;
        let groups: Vec<_> =
            self.attempts.iter().filter(was_delivered).map(|it| it.group).collect();
        let own = self.attempts.iter_mut().filter(|it| groups.contains(&it.group));
        own.filter(|it| it.state == State::Ready).for_each(|it| it.deliveries.add(false));
    }
}

impl Run {
    /// Whether retention may delete an attempt.
    pub(super) fn may_delete(&self, attempt: &Attempt) -> bool {
        let model = &self.model;
        let setup = self.setup;
        let is_older = |hours: u64| {
            model.time.age_ms - attempt.since_ms >= Span::Hours(hours.cast_signed()).ms()
        };
        match attempt.state {
            _ if attempt.is_before(self.dropped_before) => true,
            _ if !setup.keeps_jobs() => false,
            State::Dead => is_older(setup.keep_dead_letters_hours),
            State::Ready if !model.has_group(model.jobs[attempt.job].topic) => {
                (setup.keep_unconsumed_hours != StoreOptions::UNNAMED_HOURS || self.has_broadcast)
                    && is_older(setup.broadcast_hours())
            }
            State::Ready => !model.counts(attempt) && !model.is_in_topic(attempt.job),
            _ => false,
        }
    }

    /// Whether a rule deletes files with jobs that are ready, running or dead.
    fn drops_jobs(&self, rule: Rule) -> bool {
        !self.setup.keeps_jobs() || matches!(rule, Rule::Before(_))
    }

    /// Gives the model the files that a rule has deleted.
    pub(super) fn forget_deleted_files(&mut self, rule: Rule) {
        if self.drops_jobs(rule) {
            self.dropped_before = self.start();
        }
        if self.setup.keeps_jobs() {
            self.model.doubt_first_deliveries();
            self.doubt_order();
        }
    }

    /// Forgets the jobs in the deleted files of a store that moves none. Returns their states.
    pub(super) fn forget_dropped(&mut self) -> Vec<State> {
        let start = self.start();
        let dropped =
            self.model.attempts.iter_mut().filter(|it| it.is_live() && it.is_before(start));
        dropped.map(|attempt| std::mem::replace(&mut attempt.state, State::Gone)).collect()
    }

    pub(super) fn retain(&mut self, rule: Rule) -> Checked {
        if !self.frees_files {
            return Ok(());
        }
        if self.drops_jobs(rule) && rule != Rule::Consumed {
            // The manual does not say what an answer does whose job is deleted.
            while let Some(worker) = self.held.first().map(|held| held.worker) {
                self.leave(worker);
            }
        }
        let released = (!self.setup.keeps_jobs()).then(|| self.released(rule)).transpose()?;
        let start = self.start();
        let end = self.end();
        let (removed, warnings) = warnings_of(|| remove(self.store(), rule));
        let removed = removed?;
        let min = self.start();
        let is_right = removed.bytes == min - start;
        ensure!(is_right, "retention counts wrong", "{removed:?}, {start}..{min}");
        self.check_transactions()?;
        if let Some((least, most)) = released {
            self.check_released(rule, least, most, end, removed.bytes)?;
        }
        if (start, end) == (min, self.end()) {
            return Ok(());
        }
        self.forget_deleted_files(rule);
        self.observe()?;
        let gone = if self.setup.keeps_jobs() {
            self.audit_after("retention", Self::may_delete)?
        } else {
            self.forget_dropped()
        };
        let is_silent = gone.contains(&State::Dead) && !warnings.concat().contains("dead letter");
        ensure!(!is_silent, "retention deletes dead letters without a warning", "{warnings:?}");
        self.end_step();
        Ok(())
    }

    /// Checks that retention keeps the log within its bound.
    pub(super) fn tidy(&mut self) -> Checked {
        self.fill(0)?;
        if self.model.has_alerts {
            self.alert()?;
        }
        self.wait(PAUSE.ms())?;
        self.end_step();
        self.retain(Rule::Round)?;
        let model = &self.model;
        let cannot_move = |it: &Attempt| {
            let is_orderly = self.setup.is_orderly(it.group);
            // On a disk that is too full, an orderly queue has no room to move as a whole.
            it.is_running() && (it.is_revoked || is_orderly)
                || it.is_unfinished() && is_orderly && self.is_full
        };
        if !self.setup.keeps_jobs() || !self.frees_files || model.attempts.iter().any(cannot_move) {
            return Ok(());
        }
        let max = max_bytes(model, |it| it.is_live() && model.counts(it));
        let kept = self.end() - self.start();
        ensure!(kept <= max, "the log does not shrink", "{kept} bytes, and not {max}");
        Ok(())
    }
}
