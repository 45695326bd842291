//! The operations of a simulation. Their `Debug` form is the Rust code that makes them.
//!
//! An operation names earlier jobs by a number modulo their count, so each part of a list is valid.

use std::time::Duration;

pub(super) use crate::JobSet as Set;

pub(super) const TOPICS: [&str; 3] = ["mails", "texts", PRIORITY_TOPIC];
pub(super) const PRIORITY_TOPIC: &str = "urgent";
pub(super) const FILLER_TOPIC: &str = "logs";
/// Keys, unique keys and the keys of series.
pub(super) const KEYS: [&str; 3] = ["ada", "bob", "eve"];
pub(super) const LEVELS: [Span; 5] =
    [Span::Secs(1), Span::Secs(5), Span::Secs(10), Span::Hours(1), Span::Days(3)];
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

/// A length of time. It is negative if the clock is set back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Span {
    Millis(i64),
    Secs(i64),
    Hours(i64),
    Days(i64),
}

impl Span {
    pub(super) const fn ms(self) -> i64 {
        match self {
            Self::Millis(count) => count,
            Self::Secs(count) => count * 1000,
            Self::Hours(count) => count * 3_600_000,
            Self::Days(count) => count * 86_400_000,
        }
    }

    pub(super) fn duration(self) -> Duration {
        Duration::from_millis(self.ms().unsigned_abs())
    }

    pub(super) fn negated(self) -> Self {
        match self {
            Self::Millis(count) => Self::Millis(-count),
            Self::Secs(count) => Self::Secs(-count),
            Self::Hours(count) => Self::Hours(-count),
            Self::Days(count) => Self::Days(-count),
        }
    }
}

/// Declares a struct and a constant with its defaults. `Debug` shows only the other fields.
macro_rules! with_defaults {
    ($(#[$doc:meta])* $name:ident, $defaults:ident {
        $($(#[$field_doc:meta])* $field:ident: $type:ty = $default:expr,)+
    }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq)]
        pub(super) struct $name {
            $($(#[$field_doc])* pub(super) $field: $type,)+
        }

        pub(super) const $defaults: $name = $name { $($field: $default,)+ };

        impl $name {
            /// The values that have the default in one more field.
            pub(super) fn simpler(self) -> Vec<Self> {
                let all = [$(Self { $field: $defaults.$field, ..self },)+];
                all.into_iter().filter(|other| *other != self).collect()
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                if *self == $defaults {
                    return f.write_str(stringify!($defaults));
                }
                write!(f, "{} {{ ", stringify!($name))?;
                $(if self.$field != $defaults.$field {
                    write!(f, "{}: {:?}, ", stringify!($field), self.$field)?;
                })+
                write!(f, "..{} }}", stringify!($defaults))
            }
        }
    };
}

with_defaults! {
    /// What stays the same during a run. Most fields are options of the store or of the workers.
    Setup, SETUP {
        profile: Profile = Profile::Preset,
        /// Whether a client has the workers, and makes the calls of programs and operators.
        is_shared: bool = false,
        is_sync: bool = false,
        /// Whether the first and the second worker of each group want only one of two tags.
        has_filters: bool = false,
        /// With filters, the tag of each worker. [`Op::ChangeFilter`] changes it.
        tags: [Option<usize>; WORKERS] = [Some(0), Some(0), Some(1), Some(1), None, None],
        /// Whether the first group is orderly. It begins before the first job.
        has_orderly: bool = false,
        /// Whether the first worker of each group is a listener.
        has_listeners: bool = false,
        /// Whether a leader without workers is killed, instead of closing the store.
        kills_leaders: bool = false,
        /// `max_total_bytes`, in log files.
        max_files: u64 = 0,
        dedup_window: Span = Span::Hours(1),
        reserved_hours: u64 = 72,
        keep_unconsumed_hours: u64 = 720,
        keep_dead_letters_hours: u64 = 720,
        competing: bool = true,
        max_per_poll: usize = 1,
        max_crashes: usize = 5,
        timeout: Span = Span::Secs(900),
        /// How many retries a job gets before it is a dead letter.
        retries: i32 = 2,
        /// The first of two `retry_delays`. Without one, retries wait in delay levels.
        backoff: Option<Span> = Some(Span::Secs(15)),
        jitter_percent: usize = 0,
        /// `group_rate`.
        rate: Option<(usize, Span)> = None,
        /// `group_max_in_flight` of the first, second and third worker of each group.
        in_flight: [usize; 3] = [0; 3],
        /// `key_max_in_flight` of the same workers.
        key_limits: [usize; 3] = [0; 3],
        /// Whether they have these limits in `topic_key_max_in_flight`, for each of their topics.
        limits_each_topic: bool = false,
        result_ttl: Span = Span::Days(1),
        /// Whether callers wait for the results of the newest jobs.
        has_callers: bool = false,
        /// Whether the second worker of each group has `auto_extend`.
        auto_extend: bool = false,
        /// Whether the workers name no timeout, if theirs is the usual one.
        keeps_leases: bool = false,
        /// Whether records stay undispatched until an operation needs the queues.
        dispatches_late: bool = false,
        /// Whether [`Op::Compare`] follows each operation.
        always_compares: bool = false,
        /// Whether the plan runs a second time, on a store that never frees its files.
        runs_twice: bool = false,
    }
}

with_defaults! {
    /// A job to append. Topics and keys are indexes of [`TOPICS`] and [`KEYS`].
    Job, JOB {
        topic: usize = 0,
        queue: i32 = 0,
        when: When = When::Now,
        key: Option<usize> = None,
        kind: Kind = Kind::Plain,
        expires: Option<Span> = None,
        priority: u32 = 0,
        tag: usize = 0,
        /// Whether it gets the properties of the job that a worker received last.
        copies: bool = false,
        padding_bytes: usize = 0,
    }
}

with_defaults! {
    /// A call of `every`.
    Series, SERIES {
        topic: usize = 0,
        key: usize = 0,
        repeat: Repeat = Repeat::Interval(Span::Hours(1)),
        overlaps: bool = true,
        other_text: bool = false,
        expires: bool = false,
        /// If the series is new, 1.5 seconds pass after this many readings of the clock.
        stalls_after: Option<u32> = None,
    }
}

with_defaults! {
    /// The end of a process, and what happens until the next one opens the store.
    Stop, STOP {
        how: How = How::Close,
        /// Whether the machine starts again. It then loses unsynced data.
        reboots: bool = false,
        /// Chooses the unsynced data that survives. With 0, none does.
        luck: u8 = 0,
        pause: Span = Span::Secs(0),
        clock_set_by: Span = Span::Secs(0),
        deletes_queues: bool = false,
        deletes_index: bool = false,
        deletes_jobs: bool = false,
        /// Whether a reader lists the jobs of the closed store.
        is_read: bool = false,
        /// Whether the workers are told to stop before [`How::Kill`].
        is_announced: bool = false,
    }
}

/// The kind of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Profile {
    /// Has the preset `jobs`.
    Preset,
    /// Has only the retention rule `jobs`. Workers name their options one by one.
    RuleJobs,
    /// Has the default rule of retention, which does not wait for groups.
    Log,
}

/// What a job has to do with other jobs. Each number is a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Plain,
    /// Has a unique key that counts for the `dedup_window`.
    Unique(usize),
    UntilFinished(usize),
    Debounced(usize),
    /// A run of a series.
    Overlapping,
    /// A run of a series with `no_overlap`.
    NotOverlapping,
}

impl Kind {
    pub(super) fn key(self) -> Option<usize> {
        match self {
            Self::Unique(key) | Self::UntilFinished(key) | Self::Debounced(key) => Some(key),
            Self::Plain | Self::Overlapping | Self::NotOverlapping => None,
        }
    }

    pub(super) fn is_run(self) -> bool {
        matches!(self, Self::Overlapping | Self::NotOverlapping)
    }
}

/// What a worker does with a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Acknowledge,
    /// Acknowledges with a result that has so many bytes of padding.
    WithResult(usize),
    Snooze(Span),
    RetryLater,
    RetryAfter(Span),
    GiveUp,
    GiveBack,
    Extend(Span),
    SetStarted(bool),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum When {
    Now,
    After(Span),
    /// At the time that the clock will show after this span.
    At(Span),
    Level(u32),
}

/// A schedule. Those of cron are in UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Repeat {
    Interval(Span),
    EachMinute,
    DailyAtNine,
    MondaysAtNine,
}

/// How a process ends. Three kinds end it before its nth change of the disk within a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum How {
    Close,
    Kill,
    KillInClose(u32),
    KillInRetention(Rule, u32),
    /// The process is killed, and so is the next one while it opens the store.
    KillInRecovery(u32),
    /// A backup is made, and then takes the place of the store.
    Restore,
}

/// How a group leaves a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leaving {
    Unsubscribed,
    Deleted,
    /// It is unsubscribed beside a group that has skipped its jobs.
    BesideSkipping,
    Replaced,
    /// It stays, and the next group continues it.
    Continued,
    /// It is replaced, returns, and is replaced again. Each time, a worker finishes some jobs.
    RolledBack,
}

/// What has a log that is newer than its offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lagging {
    Slave,
    Backup,
    /// A store whose whole log has survived a power failure.
    Rebooted,
}

/// A kind of retention.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// `remove_before`, with the offset at this percentage of the log.
    Before(u64),
    Consumed,
    Expired,
    /// A round of the cleaner's service.
    Round,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Op {
    Append(Job),
    /// Appends this many jobs.
    Burst(usize, Job),
    /// Appends this many messages of a third of a log file, which a group of their own finishes.
    Fill(usize),
    Every(Series),
    /// Begins a transaction with a topic and a delay level.
    Begin(usize, u32),
    Commit(usize),
    Rollback(usize),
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
    /// A worker joins again, and wants one tag or all.
    ChangeFilter(usize, Option<usize>),
    /// In a copy of the store, a group keeps for its first or second topic the filter of one tag.
    Narrow(usize, usize, usize),
    /// `cancel` with a topic and a key.
    Cancel(usize, usize),
    /// Cancels with the nth id that a call has returned.
    CancelId(usize),
    /// The same, but names another topic.
    CancelIdElsewhere(usize),
    /// Cancels with the id of the nth run of a series in the list of waiting jobs.
    CancelRun(usize),
    CancelReady(usize, usize),
    /// `cancel_ready` with the id of the nth job from the end.
    CancelReadyId(usize),
    /// `cancel_job` with the id of the nth job from the end.
    CancelJob(usize),
    /// Pauses a group, or the first or second of its topics.
    Pause(usize, Option<usize>),
    Resume(usize, Option<usize>),
    /// `run_now` with the nth scheduled attempt. Without any, it names a job that does not wait.
    RunNow(usize),
    /// `retry_jobs` with a group and the first or second of its topics, and perhaps with a key.
    RetryJobs(usize, usize, Set, Option<usize>),
    DeleteJobs(usize, usize, Set, Option<usize>),
    /// In a copy of the store, each series has an extra run.
    RunSeries,
    /// Skips the nth waiting run.
    SkipRun(usize),
    /// In a copy of the store, a group is steered on a full disk, from the nth call on.
    SteerWithoutSpace(usize, usize),
    /// In a copy of the store, the calls on many jobs of a group are completed as after a failover.
    SteerAgain(usize),
    /// In a copy of the store, a listener of a group with so many threads hangs on a job.
    Hang(usize, usize),
    /// In a copy of the store, a group loses the first or second of its topics.
    Unsubscribe(usize, usize),
    /// Retries the nth dead letter. Without any, it names a job that is not dead.
    RetryDead(usize),
    DeleteDead(usize),
    /// Retries all dead letters of a group.
    RetryAllDead(usize),
    /// A group of its own consumes the dead letters of all others.
    Alert,
    /// The workers of a group leave, and an operator commits the end of a queue of a topic.
    CommitOffset(usize, usize, i32),
    Purge(usize),
    DeleteTopic(usize),
    /// Time passes, and then the store delivers all that is due.
    Wait(Span),
    /// Waits until a millisecond before the next job is due, and then until it is due.
    WaitForNext,
    /// Time passes, and the store does nothing.
    Freeze(Span),
    /// One round of delivery, which can leave due jobs.
    Step,
    SetClock(Span),
    /// The disk becomes too full for new jobs, or has space again.
    SetFull(bool),
    Retain(Rule),
    /// Lets retention delete all that it can, and checks the size of the log.
    Tidy,
    Flush,
    SyncQueues,
    SaveOffsets,
    /// Compares the lists and counts of scheduled jobs with the model.
    List,
    /// The same in a reader.
    Read,
    /// Compares the counts and the state of each job with the model.
    Compare,
    /// Compares the jobs in a copy of the store with the model.
    Audit,
    /// In a copy of the store, deletes a group and lets it begin again.
    Regroup(usize),
    /// In a copy of the store, a group leaves a topic, retention runs or not, and the next begins.
    Succeed(usize, Leaving, bool),
    /// A broadcasting consumer gets all that is new.
    Broadcast,
    /// In a copy of the store, a group skips all jobs that are in its topics.
    Skip(usize),
    /// In a copy of the store, the disk is completely full, and workers finish what is ready.
    Drain,
    /// Makes or continues a backup.
    Backup,
    /// Restores the last backup twice, and appends to both copies. The store continues.
    RestoreBackup,
    Restart(Stop),
    /// The leader of a shared store ends.
    Failover,
    /// The leader does the work of the next operation, and ends before it answers.
    LoseAnswer,
    /// A slave copies this percentage of what it lacks.
    Copy(u64),
    /// The slave asks for the positions of its master.
    Follow,
    /// Promotes the slave, and compares its jobs with the model. The master continues.
    Promote,
    /// In a copy of the store, jobs fail and move after the offsets were read. That ends in the nth
    /// phase, after so many steps.
    Lag(Lagging, usize, u32),
}

impl Setup {
    /// Whether the store has the retention rule `jobs`.
    pub(super) fn keeps_jobs(self) -> bool {
        self.profile != Profile::Log
    }
}

impl Stop {
    /// Whether the log can lose its end.
    pub(super) fn cuts_power(self) -> bool {
        self.reboots && !matches!(self.how, How::Close | How::Restore)
    }

    /// The simpler stops, also those with a plain kill.
    pub(super) fn plainer(self) -> Vec<Self> {
        let mut stops = self.simpler();
        stops.extend((self.how != How::Close).then_some(Self { how: How::Kill, ..self }));
        stops
    }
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
            Self::Every(series) => series.simpler().into_iter().map(Self::Every).collect(),
            Self::CancelId(_) => vec![Self::CancelId(0)],
            Self::Begin(topic, _) => vec![Self::Begin(topic, 0)],
            Self::Poll(worker, max) => {
                vec![Self::Poll(group_of(worker), max), Self::Poll(worker, 1)]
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
            Self::Read => vec![Self::List],
            Self::Restart(stop) => stop.plainer().into_iter().map(Self::Restart).collect(),
            _ => Vec::new(),
        }
    }
}
