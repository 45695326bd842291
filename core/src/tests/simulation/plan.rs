//! The operations of a simulation. Their `Debug` form is the Rust code that makes them.
//!
//! An operation names earlier jobs by a number modulo their count, so each part of a list is valid.

use std::time::Duration;

pub(super) const TOPICS: [&str; 3] = ["mails", "texts", PRIORITY_TOPIC];
pub(super) const PRIORITY_TOPIC: &str = "urgent";
pub(super) const FILLER_TOPIC: &str = "logs";
/// Keys, unique keys and the keys of series.
pub(super) const KEYS: [&str; 3] = ["ada", "bob", "eve"];
pub(super) const LEVELS: [Span; 5] =
    [Span::Secs(1), Span::Secs(5), Span::Secs(10), Span::Hours(1), Span::Days(3)];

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
pub(super) use with_defaults;

with_defaults! {
    /// What stays the same during a run.
    Setup, SETUP {
        dedup_window: Span = Span::Hours(1),
        /// `max_total_bytes`, in log files.
        max_files: u64 = 0,
        reserved_hours: u64 = 72,
        /// How many retries a job gets before it is a dead letter.
        retries: i32 = 2,
        /// The first of the `retry_delays` of [`Group::Delays`].
        retry_delay: Span = Span::Secs(15),
        /// Whether records stay undispatched until an operation needs the queues.
        dispatches_late: bool = false,
    }
}

with_defaults! {
    /// A job to append. Topics and keys are indexes of [`TOPICS`] and [`KEYS`].
    Job, JOB {
        topic: usize = 0,
        queue: i32 = 0,
        when: When = When::Now,
        key: Option<usize> = None,
        unique: Option<usize> = None,
        expires: Option<Span> = None,
        priority: u32 = 0,
        /// Whether it gets the properties of the job that a group received last.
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
    }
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

/// A kind of retention.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// `remove_before`, with the offset at this percentage of the log.
    Before(u64),
    Consumed,
    Expired,
    /// A round of the cleaner's thread.
    Round,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Group {
    /// Consumes all topics, and retries with delay levels.
    Levels,
    /// Consumes all topics, and retries with `retry_delays`.
    Delays,
    /// Consumes the dead letters of these two.
    Audit,
    /// Has no consumers, and commits offsets by hand.
    Report,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Op {
    Append(Job),
    /// Appends this many jobs.
    Burst(usize, Job),
    /// Appends this many messages of a third of a log file.
    Fill(usize),
    Every(Series),
    /// Cancels by topic and key.
    Cancel(usize, usize),
    /// Cancels with the nth id that a call has returned.
    CancelId(usize),
    /// The same, but names another topic.
    CancelIdElsewhere(usize),
    /// Cancels with the id of the nth run of a series in the list of waiting jobs.
    CancelRun(usize),
    /// Begins a transaction with a topic and a delay level.
    Begin(usize, u32),
    Commit(usize),
    Rollback(usize),
    /// A group takes at most this many jobs, or all with 0. Each bit lets every eighth job fail.
    Work(Group, usize, u8),
    RetryDead(Group),
    /// [`Group::Report`] commits the end of a queue of a topic.
    CommitOffset(usize, i32),
    /// Time passes, and then the store delivers all that is due.
    Wait(Span),
    /// Waits until a millisecond before the next job is due, and then until it is due.
    WaitForNext,
    /// Time passes, and the store does nothing.
    Freeze(Span),
    /// One round of delivery, which can leave due jobs.
    Step,
    SetClock(Span),
    Retain(Rule),
    Flush,
    SyncQueues,
    SaveOffsets,
    /// Compares the lists and counts of the store with the model.
    List,
    /// The same in a reader.
    Read,
    /// Makes or continues a backup.
    Backup,
    Restart(Stop),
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
            Self::Work(group, most, fails) => {
                vec![Self::Work(group, 0, fails), Self::Work(group, most, 0)]
            }
            Self::Retain(_) => vec![Self::Retain(Rule::Before(100))],
            Self::Read => vec![Self::List],
            Self::Restart(stop) => stop.plainer().into_iter().map(Self::Restart).collect(),
            _ => Vec::new(),
        }
    }
}
