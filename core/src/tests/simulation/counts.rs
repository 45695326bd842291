//! Compares `backlog`, `job_state` and look-ups with the model.

use std::collections::BTreeMap;

use super::failure::{Checked, ensure};
use super::found::label_of;
use super::model::{Attempt, Between, Source, State};
use super::plan::{GROUPS, SUBSCRIPTIONS, groups_of};
use super::plan::{KEYS, TOPICS};
use super::run::Run;
use crate::{Backlog, JobState, decode_offset_message_id};

/// The states that `backlog` counts.
const COUNTED: [JobState; 4] =
    [JobState::Ready, JobState::Running, JobState::Scheduled, JobState::Dead];

/// The labels that a look-up finds, by topic and key.
type LookUps = BTreeMap<(usize, usize), Vec<String>>;

impl Run {
    pub(super) fn compare(&self) -> Checked {
        self.check_backlogs(|group, topic| self.caller().backlog(group, topic))?;
        self.check_scheduled().and_then(|()| self.check_pages())?;
        self.check_reader_counts()?;
        self.check_kept_results(self.caller())?;
        let mut look_ups = LookUps::new();
        for (index, job) in self.model.jobs.iter().enumerate() {
            let Some(id) = &job.id else { continue };
            groups_of(job.topic).try_for_each(|group| self.check_state(group, index, id))?;
            self.check_found(index, id, &mut look_ups)?;
        }
        Ok(())
    }

    /// Checks that a job is found by its id and its key, as long as the store must keep it.
    fn check_found(&self, index: usize, id: &str, look_ups: &mut LookUps) -> Checked {
        let model = &self.model;
        let store = self.store();
        let job = &model.jobs[index];
        let text = || model.describe(index);
        let is_kept =
            |it: &Attempt| it.is_live() && !it.is_revoked && !it.may_be_expired && model.counts(it);
        let is_dropped =
            |it: &Attempt| it.source == Source::Topic && it.is_before(self.dropped_before);
        if !model.attempts_of(index).any(is_kept) || model.attempts_of(index).any(is_dropped) {
            return Ok(());
        }
        let found = store.find_by_message_id(TOPICS[job.topic], id)?;
        let is_found = found.is_some_and(|message| label_of(&message) == job.label);
        ensure!(is_found, "a job is not found by its id", "{}", text());
        if let Some(key) = job.key.filter(|_| !model.is_scheduled(index)) {
            let labels = look_ups.entry((job.topic, key)).or_default();
            if labels.is_empty() {
                if self.setup.is_sync {
                    // A delivery reaches the index when a thread has synced it.
                    store.flush()?;
                }
                let found =
                    store.query_key(TOPICS[job.topic], KEYS[key], 0, i64::MAX, usize::MAX)?;
                labels.extend(found.iter().map(label_of));
            }
            let is_found = labels.contains(&job.label);
            ensure!(is_found, "a job is not found by its key", "{}", text());
        }
        Ok(())
    }

    /// The states that the store may show. It can notice a timeout as late as in the next poll.
    fn shown(&self, attempt: &Attempt) -> Vec<JobState> {
        let mut states =
            vec![attempt.state, attempt.after_timeout(self.model.time.elapsed_ms).state];
        states.dedup();
        states.extend(attempt.may_be_expired.then_some(State::Finished));
        let shown = |state| match state {
            State::Scheduled => JobState::Scheduled,
            State::Ready => JobState::Ready,
            State::Running { .. } => JobState::Running,
            State::Dead => JobState::Dead,
            State::Finished => JobState::Finished,
            State::Cancelled => JobState::Cancelled,
            State::Gone => JobState::Unknown,
        };
        states.into_iter().map(shown).collect()
    }

    pub(super) fn check_backlogs(
        &self,
        ask: impl Fn(&str, &str) -> crate::Result<Backlog>,
    ) -> Checked {
        for (group, topics) in SUBSCRIPTIONS.into_iter().enumerate() {
            for topic in topics {
                self.check_backlog(group, topic, ask(GROUPS[group], TOPICS[topic])?)?;
            }
        }
        Ok(())
    }

    fn check_backlog(&self, group: usize, topic: usize, backlog: Backlog) -> Checked {
        let is_right = backlog.paused == self.is_paused(group, topic);
        ensure!(is_right, "a pause is shown wrong", "{group} {topic}: {backlog:?}");
        let counts = [backlog.ready, backlog.running, backlog.scheduled, backlog.dead];
        let attempts = self.model.select(|it, job| (it.group, job.topic) == (group, topic));
        let shown: Vec<_> =
            attempts.iter().map(|it| self.shown(&self.model.attempts[*it])).collect();
        let text = || format!("{} of {}: {backlog:?} for {shown:?}", TOPICS[topic], GROUPS[group]);
        for (state, count) in COUNTED.into_iter().zip(counts) {
            let mut expected = Between::default();
            shown
                .iter()
                .filter(|it| it.contains(&state))
                .for_each(|it| expected.add(it.len() == 1));
            ensure!(
                expected.contains(count),
                format!("the count of {state:?} is wrong"),
                "{}",
                text()
            );
        }
        let mut total = Between::default();
        for states in shown.iter().filter(|states| COUNTED.contains(&states[0])) {
            total.add(states.iter().all(|state| COUNTED.contains(state)));
        }
        ensure!(
            total.contains(counts.iter().sum()),
            "the sum of the counts is wrong",
            "{}",
            text()
        );
        Ok(())
    }

    fn check_state(&self, group: usize, job: usize, id: &str) -> Checked {
        let state = self.caller().job_state(GROUPS[group], id)?;
        let found =
            self.caller().job(GROUPS[group], id)?.map(|it| (it.state, label_of(&it.message)));
        let has_only_result = found.is_none()
            && state == JobState::Finished
            && self.model.results_of(group, id).next().is_some();
        let by_records = if has_only_result { JobState::Unknown } else { state };
        let expected =
            (by_records != JobState::Unknown).then(|| (state, self.model.jobs[job].label.clone()));
        ensure!(found == expected, "a job is shown wrong", "{found:?} for {expected:?}");
        let attempts = self.model.attempts_of(job).filter(|it| it.group == group);
        let live = attempts.clone().filter(|it| it.is_live());
        let mut allowed: Vec<_> = live.clone().flat_map(|attempt| self.shown(attempt)).collect();
        let elapsed_ms = self.model.time.elapsed_ms;
        if !live.into_iter().any(|it| it.after_timeout(elapsed_ms).is_live() && !it.may_be_expired)
        {
            let last = attempts.clone().last().expect("a job has an attempt in each group");
            allowed.extend(self.shown(last));
            let is_open =
                |it: &Attempt| it.state != State::Finished || self.model.has_ttl_passed(it);
            if attempts
                .into_iter()
                .any(|it| it.state == State::Gone || it.is_revoked && is_open(it))
            {
                allowed.extend([JobState::Finished, JobState::Cancelled]);
            }
            if decode_offset_message_id(id).is_some_and(|(_, at)| at.get() < self.start()) {
                allowed.push(JobState::Unknown);
            }
        }
        ensure!(
            allowed.contains(&by_records),
            format!("a job that is {:?} shows as {state:?}", allowed[0]),
            "in group {group}: {}",
            self.model.describe(job)
        );
        self.check_outcome(group, job, id, state)
    }
}
