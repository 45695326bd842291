//! Pauses groups, lists their jobs, runs jobs before their time, and changes those of one topic.

use super::failure::{Checked, ensure};
use super::model::{Attempt, Between, Done, Source, State};
use super::plan::{GROUPS, KEYS, SUBSCRIPTIONS, Set, TOPICS, groups_of};
use super::run::Run;
use super::time::{Keeps, Window};
use crate::bindings::{JobChange, JobQuery};
use crate::{Backlog, Filter, GroupBacklog, JobInfo, JobState, Status, Store};

/// Whether a call has refused its arguments. Any other error is a failure.
fn is_refused<T>(result: &crate::Result<T>) -> bool {
    result.as_ref().is_err_and(|error| error.status() == Status::InvalidArgument)
}

/// The jobs of all pages.
fn listed(store: &Store, group: usize, topic: usize, set: Set) -> Checked<Vec<JobInfo>> {
    let mut all = Vec::new();
    let mut cursor = None;
    loop {
        let limit = 2 + all.len() as u32;
        let page = store.job_page(GROUPS[group], TOPICS[topic], set, cursor.as_deref(), limit)?;
        all.extend(page.jobs);
        cursor = page.cursor;
        if cursor.is_none() {
            return Ok(all);
        }
    }
}

impl Run {
    pub(super) fn is_paused(&self, group: usize, topic: usize) -> bool {
        [None, Some(topic)].iter().any(|topic| self.paused.contains(&(group, *topic)))
    }

    pub(super) fn set_paused(&mut self, group: usize, nth: Option<usize>, pauses: bool) -> Checked {
        let topic = nth.map(|nth| SUBSCRIPTIONS[group][nth]);
        let call = if pauses { Store::pause } else { Store::resume };
        let outcome = call(self.caller(), GROUPS[group], topic.map(|topic| TOPICS[topic]));
        if !pauses && topic.is_some() && self.paused.contains(&(group, None)) {
            ensure!(is_refused(&outcome), "a topic of a paused group resumes", "{outcome:?}");
            return Ok(());
        }
        outcome?;
        if pauses {
            self.paused.insert((group, topic));
        } else {
            self.paused.retain(|it| it.0 != group || topic.is_some() && it.1 != topic);
        }
        self.model.save();
        Ok(())
    }

    /// Checks that the pages have the jobs that `backlog` counts.
    pub(super) fn check_pages(&self) -> Checked {
        for (group, topic) in (0..GROUPS.len()).flat_map(|it| SUBSCRIPTIONS[it].map(|to| (it, to)))
        {
            let counts = self.caller().backlog(GROUPS[group], TOPICS[topic])?;
            let mut failed = 0;
            for (set, state, count) in [
                (Set::Ready, JobState::Ready, counts.ready),
                (Set::Running, JobState::Running, counts.running),
                (Set::Scheduled, JobState::Scheduled, counts.scheduled),
                (Set::Dead, JobState::Dead, counts.dead),
            ] {
                let jobs = listed(self.caller(), group, topic, set)?;
                let text = || format!("{group} {topic} {counts:?}: {jobs:?}");
                let is_own = |job: &JobInfo| job.state == state && job.topic == TOPICS[topic];
                let is_right = jobs.len() as u64 == count && jobs.iter().all(is_own);
                ensure!(is_right, format!("the pages of {set:?} are wrong"), "{}", text());
                let waits = matches!(set, Set::Ready | Set::Scheduled);
                failed += jobs.iter().filter(|job| waits && job.attempts > 0).count();
            }
            let retrying = listed(self.caller(), group, topic, Set::Retrying)?;
            let is_right = retrying.len() == failed || self.setup.is_orderly(group);
            ensure!(is_right, "the pages of Retrying are wrong", "{failed}: {retrying:?}");
        }
        Ok(())
    }

    /// Lets an attempt be due now, in all groups that share its record.
    fn make_due(&mut self, index: usize) {
        let Attempt { job, group, source, due, .. } = self.model.attempts[index];
        let was = self.model.time.window(due);
        let now_ms = self.now_ms();
        let earliest_ms = was.earliest_ms.min(now_ms);
        let latest_ms = was.latest_ms.min(now_ms);
        let due = self.model.time.deadline(Window { earliest_ms, latest_ms }, Keeps::Time);
        let shares = |it: &Attempt| (it.job, it.source) == (job, source) && it.group != group;
        let others = self.model.select(|it, _| source == Source::Topic && shares(it));
        others.into_iter().chain([index]).for_each(|index| self.model.attempts[index].due = due);
    }

    /// Checks that the log has delivered these attempts.
    fn check_delivered(&mut self, indexes: &[usize]) -> Checked {
        self.observe()?;
        if !indexes.is_empty() {
            self.promised = self.end();
        }
        let left = indexes.iter().map(|it| &self.model.attempts[*it]);
        let left = left.into_iter().find(|it| it.state == State::Scheduled);
        ensure!(left.is_none(), "a job that must run now still waits", "{left:?}");
        Ok(())
    }

    pub(super) fn run_now(&mut self, nth: usize) -> Checked {
        let model = &self.model;
        // After a power failure, a job can have several attempts in one group.
        let is_alone = |it: &Attempt| {
            model.attempts_of(it.job).filter(|own| own.group == it.group && own.is_live()).count()
                < 2
        };
        let all = model.select(|it, job| job.id.is_some() && !job.kind.is_run() && is_alone(it));
        let is_waiting = |index: &usize| model.attempts[*index].state == State::Scheduled;
        let waiting: Vec<_> = all.iter().copied().filter(is_waiting).collect();
        let from = if waiting.is_empty() { &all } else { &waiting };
        let Some(&index) = from.get(nth % from.len().max(1)) else { return Ok(()) };
        let Attempt { job, group, .. } = model.attempts[index];
        let id = model.jobs[job].id.as_deref().unwrap_or_default();
        let has_waited = self.caller().run_now(GROUPS[group], id)?;
        if waiting.is_empty() {
            let is_right = !has_waited || self.setup.is_orderly(group);
            ensure!(is_right, "run_now finds a job that does not wait", "{}", model.describe(job));
            self.doubt_all_pauses();
            return Ok(());
        }
        ensure!(has_waited, "run_now misses a job", "{}", model.describe(job));
        self.make_due(index);
        self.check_delivered(&[index])
    }

    /// The attempts of a group that wait for their time, without the runs of series.
    fn scheduled_of(&self, group: usize, topic: usize, set: Set, key: Option<usize>) -> Vec<usize> {
        self.model.select(|it, job| {
            (it.group, job.topic, it.state) == (group, topic, State::Scheduled)
                && it.wait.repeat().is_none()
                && job.is_selected_by(key)
                && (set == Set::Scheduled || set == Set::Retrying && it.failures > 0)
        })
    }

    /// `None` if the change would be refused.
    fn count_changes(
        &self,
        group: usize,
        topic: usize,
        set: Set,
        key: Option<usize>,
        change: JobChange,
    ) -> Option<u64> {
        let key = key.map(|key| KEYS[key]);
        let jobs = JobQuery { group: GROUPS[group], topic: TOPICS[topic], set, key };
        self.caller().count_changes(jobs, change, None).ok()
    }

    pub(super) fn call_retry_jobs(
        &self,
        group: usize,
        topic: usize,
        set: Set,
        key: Option<usize>,
    ) -> crate::Result<u64> {
        let store = self.caller();
        match key {
            Some(key) => store.retry_jobs_with_key(GROUPS[group], TOPICS[topic], set, KEYS[key]),
            None => store.retry_jobs(GROUPS[group], TOPICS[topic], set),
        }
    }

    pub(super) fn retry_jobs(
        &mut self,
        group: usize,
        nth: usize,
        set: Set,
        key: Option<usize>,
    ) -> Checked {
        let topic = SUBSCRIPTIONS[group][nth];
        if set == Set::Dead {
            return self.retry_dead_letters(group, Some(topic), key);
        }
        let named = self.count_changes(group, topic, set, key, JobChange::Retry);
        let outcome = self.call_retry_jobs(group, topic, set, key);
        ensure!(
            named == outcome.as_ref().ok().copied(),
            "a dry run differs",
            "{named:?} {outcome:?}"
        );
        if matches!(set, Set::Ready | Set::Running) {
            ensure!(is_refused(&outcome), "jobs that do not wait are retried", "{outcome:?}");
            return Ok(());
        }
        let count = outcome?;
        let meant = self.scheduled_of(group, topic, set, key);
        let expected = meant.len() as u64;
        let is_right = count == expected || count > expected && self.setup.is_orderly(group);
        ensure!(is_right, "retry_jobs counts wrong", "{count} for {expected}");
        self.doubt_all_pauses();
        meant.iter().for_each(|index| self.make_due(*index));
        self.check_delivered(&meant)
    }

    pub(super) fn delete_jobs(
        &mut self,
        group: usize,
        nth: usize,
        set: Set,
        key: Option<usize>,
    ) -> Checked {
        let topic = SUBSCRIPTIONS[group][nth];
        let elapsed_ms = self.model.time.elapsed_ms;
        let is_open = |it: &Attempt| {
            it.is_overdue(elapsed_ms) || it.failed_attempts.min < it.failed_attempts.max
        };
        if !self.model.select(|it, _| it.group == group && is_open(it)).is_empty() {
            // The model does not know which jobs are ready, or have failed.
            return Ok(());
        }
        // The model has no state for a job that runs after its deletion.
        let is_retried = |it: &Attempt| it.is_running() && it.failed_attempts.max > 0;
        if set == Set::Retrying && self.model.attempts.iter().any(is_retried) {
            return Ok(());
        }
        self.store().dispatch_all()?;
        let named = self.count_changes(group, topic, set, key, JobChange::Delete);
        let outcome = match key {
            Some(key) => {
                self.caller().delete_jobs_with_key(GROUPS[group], TOPICS[topic], set, KEYS[key])
            }
            None => self.caller().delete_jobs(GROUPS[group], TOPICS[topic], set),
        };
        ensure!(
            named == outcome.as_ref().ok().copied(),
            "a dry run differs",
            "{named:?} {outcome:?}"
        );
        let has_begun = |group| self.model.begun.contains(&(group, topic));
        let must_refuse = match set {
            Set::Running => true,
            Set::Ready => !has_begun(group),
            Set::Scheduled => groups_of(topic).any(|other| other != group && has_begun(other)),
            Set::Retrying | Set::Dead => false,
        };
        ensure!(is_refused(&outcome) == must_refuse, "delete_jobs refuses wrong", "{outcome:?}");
        if must_refuse {
            return Ok(());
        }
        let queued = self.model.select(|it, job| {
            let has_failed = it.failures > 0 || it.failed_attempts.min > 0;
            (it.group, job.topic) == (group, topic)
                && job.is_selected_by(key)
                && match it.state {
                    State::Ready => set == Set::Ready || set == Set::Retrying && has_failed,
                    State::Dead => set == Set::Dead,
                    _ => false,
                }
        });
        let mut expected = Between::default();
        for index in self.scheduled_of(group, topic, set, key) {
            expected.add(true);
            self.promised = self.end();
            match self.model.attempts[index] {
                Attempt { source: Source::Topic, job, .. } => self.model.cancel(job),
                _ => self.model.attempts[index].revoke(),
            }
        }
        for index in queued {
            expected.add(!self.model.attempts[index].may_be_expired);
            self.model.attempts[index].finish();
            self.model.attempts[index].unsaved = None;
            self.model.attempts[index].deleted = Done::Yes;
        }
        self.doubt_all_pauses();
        let count = outcome?;
        ensure!(expected.contains(count), "delete_jobs counts wrong", "{count} for {expected:?}");
        Ok(())
    }

    pub(super) fn run_series(&self) -> Checked {
        let copy = self.machine.open_copy()?;
        for series in copy.series(None)? {
            let topic = &*series.topic;
            let key = &*series.key;
            let ready = || Checked::Ok(copy.backlog("new", topic)?.ready);
            let before = ready()?;
            let outcome = copy.run_series_now(topic, key);
            if is_refused(&outcome) && !series.overlap {
                continue;
            }
            ensure!(outcome?, "a series is not found", "{series:?}");
            let after = ready()?;
            ensure!(after == before + 1, "a series has no extra run", "{before} {after}");
            let next = copy.series(Some(topic))?.into_iter().find(|it| it.key == key);
            let is_kept = next.as_ref().is_some_and(|next| {
                next.next_run_ms == series.next_run_ms || series.next_run_ms <= self.now_ms()
            });
            ensure!(is_kept, "an extra run changes a series", "{series:?} {next:?}");
        }
        Ok(())
    }

    /// The group keeps only its dead letters of the topic, and nothing else changes.
    pub(super) fn unsubscribe(&self, group: usize, nth: usize) -> Checked {
        let topic = SUBSCRIPTIONS[group][nth];
        let copy = self.machine.open_copy()?;
        let others = || -> Checked<Vec<Backlog>> {
            let others = self.model.begun.iter().filter(|it| **it != (group, topic));
            others.map(|(group, topic)| Ok(copy.backlog(GROUPS[*group], TOPICS[*topic])?)).collect()
        };
        let before = others()?;
        let dead = listed(&copy, group, topic, Set::Dead)?.len();
        let had_it = copy.unsubscribe(GROUPS[group], TOPICS[topic])?;
        let is_right = had_it == self.model.begun.contains(&(group, topic));
        ensure!(is_right, "unsubscribe answers wrong", "{had_it}");
        let after = others()?;
        ensure!(before == after, "unsubscribe changes other jobs", "{before:?} {after:?}");
        let left = listed(&copy, group, topic, Set::Retrying)?;
        ensure!(left.is_empty(), "unsubscribe leaves jobs", "{left:?}");
        let left = listed(&copy, group, topic, Set::Dead)?;
        ensure!(left.len() == dead, "unsubscribe changes dead letters", "{left:?}");
        let progress = copy.group_progress(GROUPS[group])?;
        let is_listed = progress.iter().any(|queue| queue.topic == TOPICS[topic]);
        ensure!(!is_listed, "unsubscribe leaves a position", "{progress:?}");
        delete_without_group(&copy, TOPICS[topic])
    }
}

/// The jobs that wait for a group are counted, listed and deleted alike. No group loses a job, and
/// a later one gets none that no other group has.
fn delete_without_group(store: &Store, topic: &str) -> Checked {
    let ids = |group: &str| -> crate::Result<Vec<String>> {
        store.jobs(group, topic, Set::Ready).map(|job| job.map(|job| job.id)).collect()
    };
    let counts = || -> Checked<(Vec<_>, Vec<_>)> {
        let rows = store.backlogs()?.into_iter().filter(|row| row.topic == topic);
        Ok(rows.partition(|row| row.group.is_some()))
    };
    let (of_groups, waiting) = counts()?;
    let expected: u64 = waiting.iter().map(|row| row.counts.ready).sum();
    let listed = ids(JobQuery::NO_GROUP)?;
    let jobs = JobQuery::new(JobQuery::NO_GROUP, topic, Set::Ready);
    let named = store.count_changes(jobs, JobChange::Delete, None)?;
    let deleted = store.change_jobs(jobs, JobChange::Delete, None)?;
    let found = [listed.len() as u64, named, deleted];
    ensure!(found == [expected; 3], "jobs without a group count wrong", "{found:?} {waiting:?}");
    let (after, left) = counts()?;
    ensure!(left.iter().all(|it| it.counts.ready == 0), "jobs without a group stay", "{left:?}");
    // The jobs that its filters will skip count as ready in a group.
    let offsets = &store.engine().all_groups()?.offsets;
    let loses = |was: &GroupBacklog| {
        let filters = offsets.known_filters(was.group.as_deref().unwrap_or_default(), topic);
        (filters.is_empty() || filters.iter().any(Filter::is_all)) && !after.contains(was)
    };
    ensure!(!of_groups.iter().any(loses), "a group loses jobs", "{of_groups:?} {after:?}");
    if of_groups.iter().all(|row| row.counts.unfinished() == 0) {
        let later = ids("later")?;
        let is_right = listed.iter().all(|id| !later.contains(id));
        ensure!(is_right, "a later group gets a deleted job", "{listed:?} {later:?}");
    }
    Ok(())
}
