//! The jobs, and how far each group is with them. The model knows no queues and no files.

use std::collections::BTreeSet;

use super::plan::{Kind, groups_of};

#[derive(Debug, Clone)]
pub(super) struct Job {
    /// The beginning of the body. The runs of a series share one.
    pub(super) label: String,
    /// `None` for a job with a delay level, which gets another id on delivery.
    pub(super) id: Option<String>,
    pub(super) topic: usize,
    pub(super) key: Option<usize>,
    pub(super) kind: Kind,
    pub(super) priority: u32,
    pub(super) tag: usize,
    pub(super) size_bytes: u64,
    /// Whether all its groups were done with it at some time. It can be unfinished again later.
    pub(super) was_finished: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Scheduled,
    Ready,
    /// A worker has the job. The visibility timeout ends at a time of [`Model::elapsed_ms`].
    Running {
        worker: usize,
        until_ms: i64,
    },
    Dead,
    Finished,
    Cancelled,
    /// The store need not know the job any more.
    Gone,
}

/// A number that is known to be within these limits, both included.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Between {
    pub(super) least: usize,
    pub(super) most: usize,
}

impl Between {
    /// Adds one if it `is_sure`, and otherwise one or nothing.
    pub(super) fn add(&mut self, is_sure: bool) {
        self.least += usize::from(is_sure);
        self.most += 1;
    }

    pub(super) fn contains(self, count: u64) -> bool {
        (self.least as u64..=self.most as u64).contains(&count)
    }
}

/// A job in one group, until it fails. Its retry or its dead letter is a new attempt.
#[derive(Debug, Clone)]
pub(super) struct Attempt {
    /// An index of [`Model::jobs`].
    pub(super) job: usize,
    pub(super) group: usize,
    /// `reconsume_times`. 0 for a dead letter.
    pub(super) failures: i32,
    pub(super) state: State,
    pub(super) deliveries: Between,
    pub(super) crashes: Between,
    /// False while its worker says that it has not started.
    pub(super) is_started: bool,
    /// Whether its group has not begun, and would get it from the retry topic of the other.
    pub(super) is_adoptable: bool,
    /// Whether the job was cancelled or purged while this attempt ran, or before its end was saved.
    pub(super) is_withdrawn: bool,
    /// The state to which a power failure can set it back, because its end is not durable.
    pub(super) unsaved: Option<State>,
    /// The [`Model::age_ms`] at which it became ready or dead.
    pub(super) since_ms: i64,
}

impl Attempt {
    pub(super) fn is_running(&self) -> bool {
        matches!(self.state, State::Running { .. })
    }

    pub(super) fn is_unfinished(&self) -> bool {
        matches!(self.state, State::Scheduled | State::Ready | State::Running { .. })
    }

    /// Whether the store must keep it.
    pub(super) fn is_live(&self) -> bool {
        self.is_unfinished() || self.state == State::Dead
    }

    pub(super) fn is_overdue(&self, elapsed_ms: i64) -> bool {
        matches!(self.state, State::Running { until_ms, .. } if until_ms <= elapsed_ms)
    }

    /// Takes the job from its worker.
    pub(super) fn release(&mut self) {
        self.state = if self.is_withdrawn { State::Cancelled } else { State::Ready };
    }

    /// Takes the job from its worker, which has died or let it time out if this `is_sure`.
    pub(super) fn crash(&mut self, is_sure: bool) {
        if self.is_started {
            self.crashes.add(is_sure);
        }
        self.release();
    }

    pub(super) fn finish(&mut self) {
        let before = if self.state == State::Dead { State::Dead } else { State::Ready };
        (self.state, self.unsaved) = (State::Finished, (!self.is_withdrawn).then_some(before));
    }

    /// The attempt as the next poll finds it.
    pub(super) fn after_timeout(&self, elapsed_ms: i64) -> Self {
        let mut attempt = self.clone();
        if self.is_overdue(elapsed_ms) {
            attempt.crash(true);
        }
        attempt
    }
}

/// A delivery that counts for the rate of a group.
#[derive(Debug, Clone, Copy)]
pub(super) struct Start {
    pub(super) group: usize,
    pub(super) at_ms: i64,
    /// False if the store may have forgotten it.
    pub(super) is_sure: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Model {
    pub(super) jobs: Vec<Job>,
    pub(super) attempts: Vec<Attempt>,
    /// The groups, each with a topic that it has begun to consume.
    pub(super) begun: BTreeSet<(usize, usize)>,
    pub(super) starts: Vec<Start>,
    /// The time that has really passed.
    pub(super) elapsed_ms: i64,
    /// Like `elapsed_ms`, plus all changes of the clock. No record ages faster than this.
    pub(super) age_ms: i64,
}

impl Model {
    /// Adds a job for all groups of its topic, also those that have not begun.
    pub(super) fn add_job(&mut self, job: Job, state: State) {
        let groups = groups_of(job.topic);
        self.jobs.push(job);
        groups.for_each(|group| self.add_attempt(self.jobs.len() - 1, group, 0, state));
    }

    fn add_attempt(&mut self, job: usize, group: usize, failures: i32, state: State) {
        self.attempts.push(Attempt {
            job,
            group,
            failures,
            state,
            deliveries: Between::default(),
            crashes: Between::default(),
            is_started: true,
            is_adoptable: false,
            is_withdrawn: false,
            unsaved: None,
            since_ms: self.age_ms,
        });
    }

    /// Finishes an attempt, and adds the next one. Deliveries and crashes may count on.
    pub(super) fn follow(&mut self, index: usize, failures: i32, state: State) {
        self.attempts[index].finish();
        let Attempt { job, group, crashes, .. } = self.attempts[index];
        self.add_attempt(job, group, failures, state);
        let next = self.attempts.last_mut().expect("it was added");
        (next.deliveries.most, next.crashes.most) = (1, crashes.most);
    }

    pub(super) fn find_job(&self, label: &str, id: &str) -> Option<usize> {
        let is_meant = |job: &Job| !job.kind.is_run() || job.id.as_deref() == Some(id);
        self.jobs.iter().position(|job| job.label == label && is_meant(job))
    }

    pub(super) fn attempts_of(&self, job: usize) -> impl Iterator<Item = &Attempt> + Clone {
        self.attempts.iter().filter(move |attempt| attempt.job == job)
    }

    /// The indexes of some attempts.
    pub(super) fn select(&self, is_meant: impl Fn(&Attempt, &Job) -> bool) -> Vec<usize> {
        let all = self.attempts.iter().enumerate();
        all.filter(|(_, it)| is_meant(it, &self.jobs[it.job])).map(|(index, _)| index).collect()
    }

    /// Whether the job waits for its first time.
    pub(super) fn is_scheduled(&self, job: usize) -> bool {
        self.attempts_of(job).any(|it| it.state == State::Scheduled && it.failures == 0)
    }

    /// Whether a group that has begun has not ended its first attempt of a job.
    pub(super) fn is_in_topic(&self, job: usize) -> bool {
        let topic = self.jobs[job].topic;
        self.attempts_of(job)
            .take(groups_of(topic).count())
            .any(|it| self.begun.contains(&(it.group, topic)) && it.audited() == Some(State::Ready))
    }

    /// Whether a group that has begun has an attempt of a job without failures.
    pub(super) fn has_owner(&self, job: usize) -> bool {
        let is_open = |it: &Attempt| it.failures == 0 && it.audited() == Some(State::Ready);
        self.attempts_of(job)
            .any(|it| is_open(it) && self.begun.contains(&(it.group, self.jobs[job].topic)))
    }

    /// Forgets the jobs that a group could have adopted, until the other one has ended them.
    pub(super) fn forget_unowned(&mut self) {
        for index in self.select(|it, _| it.is_adoptable) {
            let Attempt { job, group, state, .. } = self.attempts[index];
            if self.begun.contains(&(group, self.jobs[job].topic)) {
                self.attempts[index].is_adoptable = false;
            } else if state == State::Ready && !self.has_owner(job) {
                self.attempts[index].state = State::Gone;
            }
        }
    }

    /// Whether a group has not begun with the topic of a job, or has not got the job.
    pub(super) fn was_deleted(&self, job: usize, group: usize) -> bool {
        !self.begun.contains(&(group, self.jobs[job].topic))
            || self.attempts_of(job).any(|it| (it.group, it.state) == (group, State::Gone))
    }

    pub(super) fn has_group(&self, topic: usize) -> bool {
        self.begun.iter().any(|(_, begun)| *begun == topic)
    }

    /// Whether the store must care about an attempt. It need not for a group that has not begun,
    /// unless the job is scheduled or its topic has no group at all.
    pub(super) fn counts(&self, attempt: &Attempt) -> bool {
        let topic = self.jobs[attempt.job].topic;
        self.begun.contains(&(attempt.group, topic))
            || !self.has_group(topic)
            || attempt.state == State::Scheduled
    }

    /// Whether a job holds its unique key, or the next run of its series back. `None` if the store
    /// may choose: it was finished before, or only an attempt that was withdrawn still runs.
    pub(super) fn is_unfinished(&self, job: usize) -> Option<bool> {
        let mut left = self.attempts_of(job).filter(|it| it.is_unfinished() && self.counts(it));
        if left.clone().next().is_none() {
            return Some(false);
        }
        (!self.jobs[job].was_finished && left.any(|it| !it.is_withdrawn)).then_some(true)
    }

    pub(super) fn note_finished_jobs(&mut self) {
        let mut is_finished = vec![true; self.jobs.len()];
        for attempt in self.attempts.iter().filter(|it| it.is_unfinished() && self.counts(it)) {
            is_finished[attempt.job] = false;
        }
        self.jobs.iter_mut().zip(is_finished).for_each(|(job, is)| job.was_finished |= is);
    }

    /// Notes that the ends of all attempts so far are durable.
    pub(super) fn save(&mut self) {
        self.attempts.iter_mut().for_each(|attempt| attempt.unsaved = None);
    }

    /// Allows some groups to forget their deliveries, or to count them as if they were new.
    pub(super) fn doubt_starts(&mut self, is_meant: impl Fn(usize) -> bool) {
        for start in self.starts.iter_mut().filter(|start| is_meant(start.group)) {
            (start.at_ms, start.is_sure) = (self.elapsed_ms, false);
        }
    }

    pub(super) fn pass(&mut self, ms: i64) {
        self.elapsed_ms += ms;
        self.age_ms += ms;
    }

    /// A job and its attempts, for the text of a failure.
    pub(super) fn describe(&self, job: usize) -> String {
        let attempts = self.attempts_of(job).map(|attempt| format!("\n  {attempt:?}"));
        format!("{:?} at {}{}", self.jobs[job], self.elapsed_ms, attempts.collect::<String>())
    }
}
