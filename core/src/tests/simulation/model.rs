//! The jobs, when they are due, and how far each group is with them. The model knows no files.

use std::collections::BTreeSet;

use super::plan::{Kind, Repeat, Setup, Span, groups_of};
use super::results::KeptResult;
use super::time::{Deadline, Keeps, Time, Window};
use crate::AppendResult;

/// A job, or one run of a series.
#[derive(Debug, Clone)]
pub(super) struct Job {
    /// The beginning of the body. The runs of a series share one.
    pub(super) label: String,
    /// `None` if the model does not know it.
    pub(super) id: Option<String>,
    pub(super) topic: usize,
    /// `None` if the store chooses the queue.
    pub(super) queue: Option<i32>,
    pub(super) key: Option<usize>,
    pub(super) kind: Kind,
    /// For a run, the index of the first run of its series.
    pub(super) series: Option<usize>,
    pub(super) expires: Option<Span>,
    pub(super) priority: u32,
    pub(super) tag: usize,
    pub(super) size_bytes: u64,
    /// For [`Kind::Unique`], the result of its append and the end of its key.
    pub(super) claim: Option<(AppendResult, Deadline)>,
    /// Whether all its groups were done with it at some time. It can be unfinished again later.
    pub(super) was_finished: bool,
    /// Whether it was cancelled, so that its unique key is free when no attempt is running.
    pub(super) frees_key: bool,
}

impl Job {
    pub(super) fn new(label: String, topic: usize) -> Self {
        Self {
            label,
            id: None,
            topic,
            queue: None,
            key: None,
            kind: Kind::Plain,
            series: None,
            expires: None,
            priority: 0,
            tag: 0,
            size_bytes: 0,
            claim: None,
            was_finished: false,
            frees_key: false,
        }
    }

    /// Whether a record with this label and id can belong to the job.
    pub(super) fn is(&self, label: &str, id: &str) -> bool {
        self.label == label && self.id.as_ref().is_none_or(|own| own == id)
    }

    /// Whether a call that can name a key selects the job.
    pub(super) fn is_selected_by(&self, key: Option<usize>) -> bool {
        key.is_none() || key == self.key
    }

    pub(super) fn has_key(&self, key: usize) -> bool {
        self.key == Some(key) || self.kind.key() == Some(key)
    }

    /// Whether both are runs with one topic and key. One series can have replaced the other.
    pub(super) fn is_run_like(&self, other: &Self) -> bool {
        self.kind.is_run()
            && other.kind.is_run()
            && (self.topic, self.key) == (other.topic, other.key)
    }
}

/// What makes an attempt wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    /// The call itself must put it into its queue.
    Nothing,
    Time,
    Delay(Span),
    Level(Span),
    Run(Repeat),
}

impl Wait {
    fn keeps(self) -> Keeps {
        match self {
            Self::Delay(span) | Self::Level(span) | Self::Run(Repeat::Interval(span)) => {
                Keeps::Length(span)
            }
            Self::Nothing | Self::Time | Self::Run(_) => Keeps::Time,
        }
    }

    /// Whether a job keeps the id that its append has returned.
    pub(super) fn keeps_id(self, setup: Setup) -> bool {
        setup.keeps_jobs() || !matches!(self, Self::Level(_))
    }

    pub(super) fn repeat(self) -> Option<Repeat> {
        if let Self::Run(repeat) = self { Some(repeat) } else { None }
    }
}

/// The topic that gets the record of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The topic of the job. The first attempts of all groups share this record.
    Topic,
    Retries,
    DeadLetters,
}

/// The record that has put an attempt into its queue. Retention can have copied it since.
#[derive(Debug, Clone, Copy)]
pub(super) struct Position {
    pub(super) offset: u64,
    pub(super) end: u64,
    pub(super) queue: i32,
}

/// Whether a group has done something, as far as the store remembers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Done {
    No,
    Maybe,
    /// Yes, but a power failure can take it back.
    Unsaved,
    Yes,
}

/// An id that an append or `every` has returned.
#[derive(Debug, Clone, Copy)]
pub(super) struct Id {
    pub(super) job: usize,
    pub(super) placed: AppendResult,
}

#[derive(Debug, Clone)]
pub(super) struct Transaction {
    pub(super) label: String,
    pub(super) topic: usize,
    pub(super) level: u32,
    pub(super) half: AppendResult,
    /// From then on retention may delete it.
    pub(super) too_old: Deadline,
    /// Whether a power failure may have taken back its commit.
    pub(super) may_be_delivered: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Scheduled,
    Ready,
    /// A worker has the job. The visibility timeout ends at a time of [`Time::elapsed_ms`].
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
    pub(super) min: usize,
    pub(super) max: usize,
}

impl Between {
    /// Adds one if it `is_sure`, and otherwise one or nothing.
    pub(super) fn add(&mut self, is_sure: bool) {
        self.min += usize::from(is_sure);
        self.max += 1;
    }

    pub(super) fn contains(self, count: u64) -> bool {
        (self.min as u64..=self.max as u64).contains(&count)
    }
}

/// A job in one group, until it fails or is snoozed. Its copy is a new attempt.
#[derive(Debug, Clone)]
pub(super) struct Attempt {
    /// An index of [`Model::jobs`].
    pub(super) job: usize,
    pub(super) group: usize,
    /// `reconsume_times`. 0 for a dead letter.
    pub(super) failures: i32,
    /// How often it has failed in an orderly queue, which appends no retries.
    pub(super) failed_attempts: Between,
    /// Whether an orderly queue surely knows that it was snoozed.
    pub(super) is_snoozed: bool,
    pub(super) source: Source,
    pub(super) state: State,
    pub(super) wait: Wait,
    pub(super) due: Deadline,
    /// `None` until it is in its queue.
    pub(super) position: Option<Position>,
    /// The end of its TTL.
    pub(super) expiry: Option<Deadline>,
    /// Whether a worker has got it. Then it does not expire.
    pub(super) taken: Done,
    /// Whether it is ready only if the store has not skipped it as expired.
    pub(super) may_be_expired: bool,
    /// For a dead letter, whether the group of alerts has consumed it.
    pub(super) alerted: Done,
    pub(super) deliveries: Between,
    pub(super) crashes: Between,
    /// How often its worker was closed, or killed after a stop.
    pub(super) closes: usize,
    /// False while its worker says that it has not started.
    pub(super) is_started: bool,
    /// Whether its group has not begun, and would get it from the retry topic of the other.
    pub(super) is_adoptable: bool,
    /// Whether the job was cancelled or purged while this attempt ran, or before its end was saved.
    pub(super) is_revoked: bool,
    /// Whether `delete_jobs` has finished it. A new offset lets the group forget that.
    pub(super) deleted: Done,
    /// Whether `cancel_job` has cancelled the job while this attempt ran.
    pub(super) must_stop: bool,
    /// The state to which a power failure can set it back, because its end is not durable.
    pub(super) unsaved: Option<State>,
    /// The [`Time::age_ms`] at which it became ready or dead.
    pub(super) since_ms: i64,
}

impl Attempt {
    /// Its kind, for the text of a failure.
    pub(super) fn kind(&self) -> &'static str {
        match (self.source, self.wait) {
            (Source::DeadLetters, _) => "a dead letter",
            (_, Wait::Nothing) => "a job without a delay",
            (_, Wait::Level(_)) => "a job with a level",
            (Source::Retries, _) => "a retry",
            (_, Wait::Time | Wait::Delay(_)) => "a timed job",
            (_, Wait::Run(_)) => "a run of a series",
        }
    }

    /// Whether its record is before a physical offset.
    pub(super) fn is_before(&self, offset: u64) -> bool {
        self.position.is_some_and(|position| position.offset < offset)
    }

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
        self.state = if self.is_revoked { State::Cancelled } else { State::Ready };
    }

    /// Takes the job from a worker that is closed. Five such ends can count as one crash.
    pub(super) fn close(&mut self) {
        self.closes += usize::from(self.is_started);
        if self.closes.is_multiple_of(5) {
            self.crash(false);
        } else {
            self.release();
        }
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
        self.state = if self.must_stop { State::Cancelled } else { State::Finished };
        self.unsaved = (!self.is_revoked).then_some(before);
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
    /// The groups that have only committed offsets in a topic, each with the topic and a queue.
    pub(super) committed: BTreeSet<(usize, usize, i32)>,
    /// Whether the group of alerts has begun.
    pub(super) has_alerts: bool,
    pub(super) ids: Vec<Id>,
    pub(super) transactions: Vec<Transaction>,
    pub(super) starts: Vec<Start>,
    pub(super) results: Vec<KeptResult>,
    pub(super) time: Time,
}

impl Model {
    /// When an attempt is due that begins to wait now.
    pub(super) fn due_after(&self, wait: Wait) -> Window {
        let delay_ms = if let Wait::Delay(span) | Wait::Level(span) = wait { span.ms() } else { 0 };
        Window::at(self.time.now_ms + delay_ms)
    }

    /// Adds a job for all groups of its topic, also those that have not begun. Returns its index.
    pub(super) fn add_job(&mut self, job: Job, wait: Wait, due: Window) -> usize {
        let index = self.jobs.len();
        let groups = groups_of(job.topic);
        self.jobs.push(job);
        for group in groups {
            self.attempts.push(self.new_attempt(index, group, wait, due));
        }
        index
    }

    /// It is scheduled until the log shows it in its queue, also if it has no delay.
    fn new_attempt(&self, job: usize, group: usize, wait: Wait, due: Window) -> Attempt {
        Attempt {
            job,
            group,
            failures: 0,
            failed_attempts: Between::default(),
            is_snoozed: false,
            source: Source::Topic,
            state: State::Scheduled,
            wait,
            due: self.time.deadline(due, wait.keeps()),
            position: None,
            expiry: None,
            taken: Done::No,
            may_be_expired: false,
            alerted: Done::No,
            deliveries: Between::default(),
            crashes: Between::default(),
            closes: 0,
            is_started: true,
            is_adoptable: false,
            is_revoked: false,
            deleted: Done::No,
            must_stop: false,
            unsaved: None,
            since_ms: self.time.age_ms,
        }
    }

    /// Finishes an attempt, and adds a retry. Deliveries and crashes may count on.
    pub(super) fn retry(&mut self, index: usize, failures: i32, wait: Wait, due: Window) {
        self.attempts[index].finish();
        let Attempt { job, group, crashes, .. } = self.attempts[index];
        let mut next = self.new_attempt(job, group, wait, due);
        next.source = Source::Retries;
        next.failures = failures;
        (next.deliveries.max, next.crashes.max) = (1, crashes.max);
        self.attempts.push(next);
    }

    /// Finishes an attempt, and adds a dead letter. Returns its index.
    pub(super) fn dead_letter(&mut self, index: usize) -> usize {
        self.retry(index, 0, Wait::Nothing, self.due_after(Wait::Nothing));
        let letter = self.attempts.len() - 1;
        self.attempts[letter].source = Source::DeadLetters;
        letter
    }

    pub(super) fn find_job(&self, label: &str, id: &str) -> Option<usize> {
        let by_id = self.jobs.iter().position(|job| job.id.is_some() && job.is(label, id));
        by_id.or_else(|| self.jobs.iter().rposition(|job| job.is(label, id)))
    }

    /// One attempt for each entry in the store's list of scheduled jobs.
    pub(super) fn waiting(&self) -> impl Iterator<Item = &Attempt> + Clone {
        self.attempts
            .iter()
            .filter(|it| it.state == State::Scheduled && self.is_first_of_record(it))
    }

    pub(super) fn is_first_of_record(&self, attempt: &Attempt) -> bool {
        attempt.source != Source::Topic
            || groups_of(self.jobs[attempt.job].topic).next() == Some(attempt.group)
    }

    /// The scheduled runs with a topic and a key. There are two if a crash has hit a delivery.
    pub(super) fn runs_of(&self, topic: usize, key: Option<usize>) -> Vec<Attempt> {
        let has_key = |job: &Job| (job.topic, job.key) == (topic, key);
        let runs = self.waiting().filter(|it| it.wait.repeat().is_some());
        runs.filter(|it| has_key(&self.jobs[it.job])).cloned().collect()
    }

    /// Whether a scheduled run has a later one beside it.
    pub(super) fn has_successor(&self, run: usize) -> bool {
        let job = &self.jobs[run];
        job.kind.is_run()
            && self.is_scheduled(run)
            && self.runs_of(job.topic, job.key).iter().any(|other| other.job > run)
    }

    /// Whether no worker may get an attempt, because its TTL has passed.
    pub(super) fn is_expired(&self, attempt: &Attempt) -> bool {
        attempt.taken == Done::No && attempt.expiry.is_some_and(|it| self.time.has_come(it))
    }

    pub(super) fn has_ttl_passed(&self, attempt: &Attempt) -> bool {
        attempt.expiry.is_some_and(|expiry| self.time.may_have_come(expiry))
    }

    pub(super) fn mark_expired(&mut self) {
        for attempt in &mut self.attempts {
            attempt.may_be_expired = attempt.state == State::Ready
                && matches!(attempt.taken, Done::No | Done::Maybe)
                && attempt.expiry.is_some_and(|expiry| self.time.may_have_come(expiry));
        }
    }

    /// The unique keys that may still count.
    pub(super) fn claims(&self) -> impl Iterator<Item = (&Job, AppendResult, Deadline)> {
        let all = self.jobs.iter().filter_map(|job| job.claim.map(|it| (job, it.0, it.1)));
        all.filter(|(.., end)| !self.time.has_come(*end))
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
        self.attempts_of(job).any(|it| (it.state, it.source) == (State::Scheduled, Source::Topic))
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
    /// may choose: it was finished before, or its last attempts are revoked or may be expired.
    pub(super) fn is_unfinished(&self, job: usize) -> Option<bool> {
        let mut left = self.attempts_of(job).filter(|it| it.is_unfinished() && self.counts(it));
        if left.clone().next().is_none() {
            return Some(false);
        }
        (!self.jobs[job].was_finished && left.any(|it| !it.is_revoked && !it.may_be_expired))
            .then_some(true)
    }

    pub(super) fn mark_finished_jobs(&mut self) {
        let mut is_finished = vec![true; self.jobs.len()];
        let is_open = |it: &&Attempt| it.is_unfinished() && !it.may_be_expired && self.counts(it);
        for attempt in self.attempts.iter().filter(is_open) {
            is_finished[attempt.job] = false;
        }
        self.jobs.iter_mut().zip(is_finished).for_each(|(job, is)| job.was_finished |= is);
    }

    /// Records that the ends of all attempts so far are durable.
    pub(super) fn save(&mut self) {
        for attempt in &mut self.attempts {
            attempt.unsaved = None;
            for done in [&mut attempt.taken, &mut attempt.alerted] {
                *done = if *done == Done::Unsaved { Done::Yes } else { *done };
            }
        }
    }

    /// Allows some groups to forget their deliveries, or to count them as if they were new.
    pub(super) fn doubt_starts(&mut self, is_meant: impl Fn(usize) -> bool) {
        for start in self.starts.iter_mut().filter(|start| is_meant(start.group)) {
            start.at_ms = self.time.elapsed_ms;
            start.is_sure = false;
        }
    }

    pub(super) fn pass(&mut self, ms: i64) {
        self.time.pass(ms);
        self.mark_expired();
    }

    /// A job and its attempts, for the text of a failure.
    pub(super) fn describe(&self, job: usize) -> String {
        let attempts = self.attempts_of(job).map(|attempt| format!("\n  {attempt:?}"));
        format!("{:?} at {:?}{}", self.jobs[job], self.time, attempts.collect::<String>())
    }
}
