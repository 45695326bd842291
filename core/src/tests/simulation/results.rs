//! Results: the first one counts, it stays for its time, and callers learn how a job has ended.

use std::time::Duration;

use super::failure::{Checked, ensure};
use super::model::{Attempt, Done, Model, Source, State};
use super::plan::{GROUPS, How, Op, STOP, Stop, groups_of};
use super::retention::RECORD_BYTES;
use super::run::{Held, Run};
use super::time::{Deadline, Keeps, Window};
use crate::backend::ResultLookup;
use crate::types::names::RESULT_TOPIC;
use crate::{JobState, PhysicalOffset, PolledResult, ResultWait, Status, Store};

/// The number of jobs for which callers wait.
const AWAITED_JOBS: usize = 6;
/// A caller that is not woken must look again within this real time.
const SOON: Duration = Duration::from_millis(100);

#[derive(Debug, Clone)]
pub(super) struct KeptResult {
    /// An index of [`Model::attempts`].
    attempt: usize,
    group: usize,
    id: String,
    pub(super) body: Vec<u8>,
    until: Deadline,
    /// The end of its first record.
    pub(super) end: u64,
}

/// A caller that waits for a job in a group.
pub(super) struct Caller {
    group: usize,
    id: String,
    wait: ResultWait,
}

/// Asks as a caller does, without beginning to wait.
fn look_up(store: &Store, group: usize, id: &str) -> crate::Result<ResultLookup> {
    store.backend().look_up_result(GROUPS[group], id, Duration::MAX)
}

impl Model {
    pub(super) fn doubt_deletions(&mut self, group: usize) {
        let own =
            self.attempts.iter_mut().filter(|it| (it.group, it.deleted) == (group, Done::Yes));
        own.for_each(|attempt| attempt.deleted = Done::Maybe);
    }

    /// The results that the store may still have.
    fn kept_results(&self) -> impl Iterator<Item = &KeptResult> + Clone {
        self.results.iter().filter(|result| !self.time.has_come(result.until))
    }

    pub(super) fn results_of<'a>(
        &'a self,
        group: usize,
        id: &'a str,
    ) -> impl Iterator<Item = &'a KeptResult> {
        self.kept_results().filter(move |result| (result.group, &*result.id) == (group, id))
    }

    pub(super) fn result_bytes(&self) -> u64 {
        self.kept_results().map(|result| result.body.len() as u64 + RECORD_BYTES).sum()
    }
}

impl Run {
    /// The result that a worker gives now. Each delivery has another one.
    pub(super) fn result_of(&self, held: &Held, padding_bytes: usize) -> KeptResult {
        let time = &self.model.time;
        let padding = "x".repeat(padding_bytes);
        // It stays up to and including the last millisecond of its time.
        let until = Window::at(time.now_ms + 1).plus(self.setup.result_ttl.ms());
        KeptResult {
            attempt: held.attempt,
            group: self.model.attempts[held.attempt].group,
            id: held.delivery.id(),
            body: format!("{} {padding}", self.model.starts.len()).into_bytes(),
            until: time.deadline(until, Keeps::Either),
            end: 0,
        }
    }

    /// Gives the model a result, if the log has it after `begin`. The log must have it if the job
    /// `is_finished`, unless there is a reason against it.
    pub(super) fn check_result(
        &mut self,
        new: KeptResult,
        begin: u64,
        is_finished: bool,
    ) -> Checked {
        let model = &self.model;
        let mut ends = Vec::new();
        if begin < self.end() {
            for message in self.store().scan_records(PhysicalOffset::new(begin))? {
                let message = message?;
                ends.extend((message.topic() == RESULT_TOPIC).then(|| message.end_offset().get()));
            }
        }
        let Attempt { job, must_stop, .. } = model.attempts[new.attempt];
        let text = || model.describe(job);
        let earlier: Vec<_> = model.results_of(new.group, &new.id).collect();
        let Some(&end) = ends.first() else {
            let is_right = !is_finished || must_stop || !earlier.is_empty();
            ensure!(is_right, "a job is acknowledged without its result", "{}", text());
            return Ok(());
        };
        let is_first = earlier.iter().all(|it| model.time.may_have_come(it.until));
        ensure!(is_first && ends.len() == 1, "a job gets a second result", "{}", text());
        ensure!(!must_stop, "a cancelled job gets a result", "{}", text());
        self.model.results.push(KeptResult { end, ..new });
        Ok(())
    }

    /// Ends a process that was killed while it stored a result.
    pub(super) fn kill_with_result(&mut self, new: KeptResult, begin: u64) -> Checked {
        self.end_process(Stop { how: How::Kill, ..STOP })?;
        self.open()?;
        let index = new.attempt;
        let found = self.find_all()?;
        let is_open = |it: &Attempt| it.audited() == Some(State::Ready);
        let Attempt { job, group, failures, .. } = self.model.attempts[index];
        let alike = self.model.attempts_of(job).filter(|it| it.group == group && is_open(it));
        let left = found.iter().filter(|it| it.state == State::Ready && it.is(&self.model, index));
        let is_finished = left.count() < alike.filter(|it| it.failures == failures).count();
        self.check_result(new, begin, is_finished)?;
        if is_finished {
            self.model.attempts[index].finish();
        }
        self.model.end_process(How::Kill);
        self.audit_after("a kill in an answer", |_, _| false).map(drop)
    }

    pub(super) fn check_kept_results(&self, store: &Store) -> Checked {
        let model = &self.model;
        for result in model.kept_results().filter(|it| !model.time.may_have_come(it.until)) {
            let found = look_up(store, result.group, &result.id);
            let is_kept =
                matches!(&found, Ok(ResultLookup::Finished(Some(body))) if *body == result.body);
            let job = || model.describe(model.attempts[result.attempt].job);
            ensure!(is_kept, "a result is lost or changed", "{:?}: {}", found.err(), job());
            let state = store.job_state(GROUPS[result.group], &result.id)?;
            ensure!(state != JobState::Unknown, "a job with a result is unknown", "{}", job());
        }
        Ok(())
    }

    /// Checks what a caller learns about a job whose state is right.
    pub(super) fn check_outcome(
        &self,
        group: usize,
        job: usize,
        id: &str,
        state: JobState,
    ) -> Checked {
        let model = &self.model;
        let attempts = || model.attempts_of(job).filter(|it| it.group == group);
        let has_ttl_passed = || attempts().any(|it| model.has_ttl_passed(it));
        let has_expired = || {
            attempts().count() == 1
                && model.begun.contains(&(group, model.jobs[job].topic))
                && attempts().all(|it| model.is_expired(it) && it.deliveries.max == 0)
        };
        let had_result = model.results.iter().any(|it| (it.group, &*it.id) == (group, id));
        let found = look_up(self.caller(), group, id).map_err(|error| error.status());
        let is_right = match (&found, state) {
            (Ok(ResultLookup::Finished(Some(body))), _) => {
                state != JobState::Unknown
                    && model.results_of(group, id).any(|result| result.body == *body)
            }
            (Ok(ResultLookup::Finished(None)), JobState::Finished) => {
                attempts().count() > 1
                    || attempts().all(|it| it.deleted != Done::Yes || has_ttl_passed())
            }
            (Err(Status::JobCancelled), JobState::Finished) => {
                attempts().any(|it| it.deleted != Done::No)
            }
            (Ok(ResultLookup::Unfinished { .. }), JobState::Ready) => !has_expired(),
            (Ok(ResultLookup::Unfinished { .. }), JobState::Scheduled | JobState::Running)
            | (Err(Status::JobCancelled), JobState::Cancelled)
            | (Err(Status::JobDead), JobState::Dead)
            | (Err(Status::JobUnknown), JobState::Unknown) => true,
            (Err(Status::JobDead), JobState::Finished) => {
                attempts().any(|it| it.source == Source::DeadLetters)
            }
            (Err(Status::JobExpired), JobState::Ready | JobState::Finished) => has_ttl_passed(),
            (Err(Status::JobUnknown), JobState::Finished) => {
                had_result || attempts().any(|it| it.state == State::Gone)
            }
            _ => false,
        };
        let found = found.map(|it| matches!(it, ResultLookup::Finished(_)));
        let kind = format!("a caller gets {found:?} for a job that is {state:?}");
        ensure!(is_right, kind, "in group {group}: {}", model.describe(job));
        Ok(())
    }

    /// Lets callers in the leader wait for the newest jobs, unless the leader ends in an operation.
    pub(super) fn wait_for_results(&self, op: Op, loses_answer: bool) -> Vec<Caller> {
        let ends_leader = matches!(op, Op::Restart(_) | Op::KillInReply(..) | Op::Failover);
        if !self.setup.has_callers || ends_leader || loses_answer {
            return Vec::new();
        }
        let mut callers = Vec::new();
        for job in self.model.jobs.iter().rev().take(AWAITED_JOBS) {
            for (group, id) in groups_of(job.topic).filter_map(|it| Some((it, job.id.clone()?))) {
                let polled = self.store().poll_result(GROUPS[group], &id);
                if let Ok(PolledResult::Unfinished(wait)) = polled {
                    callers.push(Caller { group, id, wait });
                }
            }
        }
        callers
    }

    /// Checks that each caller was woken whose job has ended. Time and retention wake nobody.
    pub(super) fn check_callers(&self, callers: Vec<Caller>) -> Checked {
        for Caller { group, id, wait } in callers {
            let found = look_up(self.store(), group, &id).map_err(|error| error.status());
            let may_wait = matches!(
                found,
                Ok(ResultLookup::Unfinished { .. }) | Err(Status::JobExpired | Status::JobUnknown)
            ) || self.model.jobs.iter().enumerate().any(|(index, job)| {
                job.id.as_ref() == Some(&id) && self.model.was_deleted(index, group)
            });
            let is_right = may_wait || wait.wait_for(SOON);
            ensure!(is_right, "a caller is not woken", "{found:?} for {id} in group {group}");
        }
        Ok(())
    }
}
