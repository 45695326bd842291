//! The operations of workers. Their `Debug` form is the Rust code that makes them.

use crate::tests::simulation::plan::{Rule, Span, Stop, When, with_defaults};

pub(super) const GROUPS: [&str; 2] = ["senders", "counters"];
/// The topics of each group. The first topic has both groups.
pub(super) const SUBSCRIPTIONS: [[usize; 2]; 2] = [[0, 2], [0, 1]];
/// The number of workers. Even ones are in the first group, and odd ones in the second.
pub(super) const WORKERS: usize = 6;

pub(super) const TAGS: [&str; 2] = ["red", "blue"];

pub(super) fn group_of(worker: usize) -> usize {
    worker % 2
}

pub(super) fn groups_of(topic: usize) -> impl Iterator<Item = usize> + Clone {
    (0..GROUPS.len()).filter(move |group| SUBSCRIPTIONS[*group].contains(&topic))
}

with_defaults! {
    /// What stays the same during a run. Most fields are options of the store or of the workers.
    Setup, SETUP {
        /// Without the preset, the run sets its options one by one.
        has_preset: bool = true,
        /// Whether a client has the workers, and makes the calls of programs and operators.
        is_shared: bool = false,
        is_sync: bool = false,
        /// Whether the first and the second worker of each group want only one of two tags.
        has_filters: bool = false,
        /// `max_total_bytes`, in log files.
        max_files: u64 = 0,
        keep_unconsumed_hours: u64 = 720,
        keep_dead_letters_hours: u64 = 720,
        competing: bool = true,
        max_per_poll: usize = 1,
        max_crashes: usize = 5,
        timeout: Span = Span::Secs(900),
        retries: i32 = 2,
        /// The delay of each retry. Without one, retries wait in delay levels.
        backoff: Option<Span> = Some(Span::Secs(15)),
        jitter_per_cent: usize = 0,
        /// `group_rate`.
        rate: Option<(usize, Span)> = None,
        /// `group_max_in_flight` of the first, second and third worker of each group.
        in_flight: [usize; 3] = [0; 3],
        /// Whether the second worker of each group has `auto_extend`.
        auto_extend: bool = false,
        /// Whether records stay undispatched until an operation needs the queues.
        dispatches_late: bool = false,
        /// Whether [`Op::Compare`] follows each operation.
        always_compares: bool = false,
    }
}

with_defaults! {
    /// A job to append. Topics and keys are indexes, as in the other model.
    Job, JOB {
        topic: usize = 0,
        queue: i32 = 0,
        when: When = When::Now,
        key: Option<usize> = None,
        kind: Kind = Kind::Plain,
        priority: u32 = 0,
        tag: usize = 0,
        padding_bytes: usize = 0,
    }
}

/// What a job has to do with other jobs. Each number is a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Plain,
    UntilFinished(usize),
    Debounced(usize),
    /// A run of a series.
    Overlapping,
    /// A run of a series with `no_overlap`.
    NotOverlapping,
}

impl Kind {
    pub(super) fn is_run(self) -> bool {
        matches!(self, Self::Overlapping | Self::NotOverlapping)
    }
}

/// What a worker does with a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Acknowledge,
    RetryLater,
    RetryAfter(Span),
    GiveUp,
    GiveBack,
    Extend(Span),
    SetStarted(bool),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Op {
    Append(Job),
    /// Appends this many jobs.
    Burst(usize, Job),
    /// Appends this many messages of a third of a log file, which a group of their own finishes.
    Fill(usize),
    /// Begins a series with a topic, a key and an interval, unless there is one.
    Every(usize, usize, Span, Kind),
    /// A worker joins its group if it has not, polls for so many jobs, and keeps them.
    Poll(usize, usize),
    /// The nth of the jobs that workers keep gets an answer, also after its timeout.
    Reply(usize, Answer),
    /// Like [`Op::Reply`], but the process is killed when the call has read the clock so often.
    KillInReply(usize, Answer, u32),
    /// A worker polls and answers, until it gets no job.
    Work(usize, Answer),
    /// A worker closes its consumer.
    Leave(usize),
    /// `cancel` with a topic and a key.
    Cancel(usize, usize),
    CancelReady(usize, usize),
    /// `cancel_ready` with the id of the nth job from the end.
    CancelReadyId(usize),
    /// Retries the nth dead letter. Without any, it names a job that is not dead.
    RetryDead(usize),
    DeleteDead(usize),
    /// Retries all dead letters of a group.
    RetryAllDead(usize),
    Purge(usize),
    DeleteTopic(usize),
    /// Time passes, and then the store delivers all that is due.
    Wait(Span),
    WaitForNext,
    /// Time passes, and the store does nothing.
    Freeze(Span),
    SetClock(Span),
    /// The disk becomes too full for new jobs, or has space again.
    SetFull(bool),
    Retain(Rule),
    /// Lets retention delete all that it can, and checks the size of the log.
    Tidy,
    Flush,
    SyncQueues,
    SaveOffsets,
    /// Compares the counts and the state of each job with the model.
    Compare,
    /// Compares the jobs in a copy of the store with the model.
    Audit,
    /// In a copy of the store, deletes a group and lets it begin again.
    Regroup(usize),
    /// In a copy of the store, a group skips all jobs that are in its topics.
    Skip(usize),
    /// In a copy of the store, the disk is completely full, and workers finish what is ready.
    Drain,
    Backup,
    Restart(Stop),
    /// The leader of a shared store closes it.
    Failover,
    /// The leader does the work of the next operation, and closes the store before it answers.
    LoseAnswer,
    /// A slave copies this percentage of what it lacks.
    Copy(u64),
    /// The slave asks for the positions of its master.
    Follow,
    /// Promotes the slave, and compares its jobs with the model. The master continues.
    Promote,
}

impl Op {
    pub(super) fn simpler(self) -> Vec<Self> {
        match self {
            Self::Append(job) => job.simpler().into_iter().map(Self::Append).collect(),
            Self::Burst(count, job) => {
                let jobs = job.simpler().into_iter().map(|job| Self::Burst(count, job));
                let fewer = [Self::Append(job), Self::Burst((count / 2).max(2), job)];
                fewer.into_iter().chain(jobs).collect()
            }
            Self::Fill(count) => vec![Self::Fill((count - 1).max(1))],
            Self::Poll(worker, most) => {
                vec![Self::Poll(group_of(worker), most), Self::Poll(worker, 1)]
            }
            Self::Reply(nth, answer) => {
                vec![Self::Reply(0, answer), Self::Reply(nth, Answer::Acknowledge)]
            }
            Self::Work(worker, answer) => vec![
                Self::Poll(worker, 1),
                Self::Work(group_of(worker), answer),
                Self::Work(worker, Answer::Acknowledge),
            ],
            Self::Tidy | Self::Retain(_) => vec![Self::Retain(Rule::Expired)],
            Self::Restart(stop) => stop.plainer().into_iter().map(Self::Restart).collect(),
            _ => Vec::new(),
        }
    }
}
