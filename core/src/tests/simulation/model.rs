//! What the store must hold. The model knows jobs and times, but no files.
//!
//! Only [`Model::apply`] changes it. So after a power failure it can be built again from the events
//! that survived.

use std::collections::{BTreeMap, BTreeSet};

use super::plan::{Group, Repeat, Span};
use crate::AppendResult;

/// A time of the wall clock that is known to be within these limits, both included. They differ
/// only where the manual leaves the store a choice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Window {
    pub(super) earliest_ms: i64,
    pub(super) latest_ms: i64,
}

impl Window {
    pub(super) fn at(time_ms: i64) -> Self {
        Self { earliest_ms: time_ms, latest_ms: time_ms }
    }

    pub(super) fn plus(self, ms: i64) -> Self {
        Self { earliest_ms: self.earliest_ms + ms, latest_ms: self.latest_ms + ms }
    }

    /// Also allows for a shift by `ms`.
    fn widen(&mut self, ms: i64) {
        self.earliest_ms += ms.min(0);
        self.latest_ms += ms.max(0);
    }

    pub(super) fn may_have_come(self, now_ms: i64) -> bool {
        self.earliest_ms <= now_ms
    }

    pub(super) fn has_come(self, now_ms: i64) -> bool {
        self.latest_ms <= now_ms
    }
}

impl Repeat {
    /// The schedule as `every` takes it, and as lists show it.
    pub(super) fn text(self) -> String {
        match self {
            Self::Interval(Span::Millis(count)) => format!("{count}ms"),
            Self::Interval(Span::Secs(count)) => format!("{count}s"),
            Self::Interval(Span::Hours(count)) => format!("{count}h"),
            Self::Interval(Span::Days(count)) => format!("{count}d"),
            Self::EachMinute => "* * * * * UTC".to_owned(),
            Self::DailyAtNine => "0 9 * * * UTC".to_owned(),
            Self::MondaysAtNine => "0 9 * * mon UTC".to_owned(),
        }
    }

    /// The first time after `now_ms`. An interval counts from `last_ms`.
    pub(super) fn next_ms(self, last_ms: i64, now_ms: i64) -> i64 {
        let (phase_ms, period) = match self {
            Self::Interval(span) => (last_ms, span),
            Self::EachMinute => (0, Span::Secs(60)),
            Self::DailyAtNine => (Span::Hours(9).ms(), Span::Days(1)),
            // 1970 began on a Thursday.
            Self::MondaysAtNine => (Span::Hours(4 * 24 + 9).ms(), Span::Days(7)),
        };
        now_ms + period.ms() - (now_ms - phase_ms).rem_euclid(period.ms())
    }
}

/// What makes a job wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    /// The append itself must put the job into its queue.
    Nothing,
    Time,
    Delay(Span),
    Level(Span),
    Run(Repeat),
}

/// A job that is not in its queue yet. Each retry and each run of a series is one of its own.
#[derive(Debug, Clone)]
pub(super) struct Waiting {
    pub(super) serial: u64,
    /// The beginning of the body. All attempts of a job have the same label.
    pub(super) label: String,
    pub(super) topic: String,
    /// `None` if the store chooses the queue.
    pub(super) queue: Option<i32>,
    pub(super) attempts: i32,
    pub(super) priority: u32,
    /// The keys and the unique key.
    pub(super) keys: Vec<&'static str>,
    pub(super) wait: Wait,
    pub(super) due: Window,
    pub(super) expires: Option<Span>,
    pub(super) is_of_boot: bool,
    /// Whether the next run waits already, because a crash has interrupted the delivery.
    pub(super) has_successor: bool,
}

impl Waiting {
    pub(super) fn repeat(&self) -> Option<Repeat> {
        if let Wait::Run(repeat) = self.wait { Some(repeat) } else { None }
    }

    pub(super) fn is_run_of(&self, topic: &str, key: &str) -> bool {
        self.repeat().is_some() && self.topic == topic && self.keys == [key]
    }

    pub(super) fn can_be_cancelled(&self) -> bool {
        !matches!(self.wait, Wait::Nothing)
    }

    /// The length of its wait, if this must stay the same when the clock is set.
    fn length(&self) -> Option<Span> {
        match self.wait {
            Wait::Delay(span) | Wait::Level(span) | Wait::Run(Repeat::Interval(span)) => Some(span),
            Wait::Nothing | Wait::Time | Wait::Run(_) => None,
        }
    }

    /// Its kind, for the text of a failure.
    pub(super) fn kind(&self) -> &'static str {
        match self.wait {
            Wait::Nothing => "a job without a delay",
            Wait::Level(_) => "a job with a level",
            _ if self.attempts > 0 => "a retry",
            Wait::Time | Wait::Delay(_) => "a timed job",
            Wait::Run(_) => "a run of a series",
        }
    }
}

/// Whether a group is done with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Done {
    No,
    /// The group can get it, but need not: a crash may have lost the acknowledgement, or a poll may
    /// have skipped the message as expired.
    Maybe,
    Yes,
}

/// A message in its queue.
#[derive(Debug, Clone)]
pub(super) struct Ready {
    pub(super) label: String,
    pub(super) topic: String,
    pub(super) queue: i32,
    pub(super) attempts: i32,
    pub(super) priority: u32,
    pub(super) expiry: Option<Window>,
    /// By [`Group`].
    pub(super) done: [Done; 4],
}

/// A unique key, and the append that has used it.
#[derive(Debug, Clone)]
pub(super) struct Claim {
    pub(super) serial: u64,
    pub(super) topic: &'static str,
    pub(super) key: &'static str,
    pub(super) placed: AppendResult,
    pub(super) end: Window,
}

/// An id that a call has returned.
#[derive(Debug, Clone)]
pub(super) struct Id {
    pub(super) serial: u64,
    pub(super) topic: &'static str,
    pub(super) placed: AppendResult,
    /// The key of the series, if it is the id of a run.
    pub(super) series: Option<&'static str>,
}

#[derive(Debug, Clone)]
pub(super) struct Transaction {
    pub(super) label: String,
    pub(super) topic: &'static str,
    pub(super) level: u32,
    pub(super) half: AppendResult,
    /// From then on retention may delete it.
    pub(super) too_old: Window,
}

#[derive(Debug, Clone)]
pub(super) enum Event {
    Added(Waiting),
    /// The next run waits. The number is the serial of the run before it.
    Continued(u64, Waiting),
    /// A run takes the place of all waiting runs of its series.
    Replaced(Waiting),
    /// The job with this serial is in its queue, at this physical offset.
    Delivered(u64, u64, Ready),
    Cancelled(u64),
    Named(Id),
    Claimed(Claim),
    Begun(Transaction),
    Ended(String),
    /// A group has a position in a topic: in one queue, or in all of them.
    Joined(Group, String, Option<i32>),
    Consumed(Group, u64, Done),
    /// `is_known` is false if a power failure may have made the store forget this.
    ClockSet {
        by_ms: i64,
        is_known: bool,
    },
    /// The first opening after a reboot. The clock was set by `by_ms` in between.
    Rebooted {
        by_ms: i64,
        now_ms: i64,
    },
}

#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) waiting: Vec<Waiting>,
    /// By physical offset. It also has the messages that retention has deleted.
    pub(super) ready: BTreeMap<u64, Ready>,
    pub(super) cancelled: Vec<Waiting>,
    pub(super) ids: Vec<Id>,
    pub(super) claims: Vec<Claim>,
    pub(super) transactions: Vec<Transaction>,
    pub(super) positions: BTreeSet<(Group, String, Option<i32>)>,
    pub(super) clock_was_set: bool,
}

impl Model {
    pub(super) fn job(&self, serial: u64) -> Option<&Waiting> {
        self.waiting.iter().find(|job| job.serial == serial)
    }

    pub(super) fn apply(&mut self, event: Event) {
        match event {
            Event::Added(job) => self.waiting.push(job),
            Event::Continued(serial, next) => {
                let before = self.waiting.iter_mut().filter(|job| job.serial == serial);
                before.for_each(|job| job.has_successor = true);
                self.waiting.push(next);
            }
            Event::Replaced(run) => {
                let old = self.waiting.extract_if(.., |it| it.is_run_of(&run.topic, run.keys[0]));
                self.cancelled.extend(old);
                self.waiting.push(run);
            }
            Event::Delivered(serial, offset, ready) => {
                self.waiting.retain(|job| job.serial != serial);
                self.ready.insert(offset, ready);
            }
            Event::Cancelled(serial) => {
                self.cancelled.extend(self.waiting.extract_if(.., |job| job.serial == serial));
                self.claims.retain(|claim| claim.serial != serial);
            }
            Event::Named(id) => self.ids.push(id),
            Event::Claimed(claim) => self.claims.push(claim),
            Event::Begun(transaction) => self.transactions.push(transaction),
            Event::Ended(label) => self.transactions.retain(|open| open.label != label),
            Event::Joined(group, topic, queue) => {
                self.positions.insert((group, topic, queue));
            }
            Event::Consumed(group, offset, done) => {
                self.ready.entry(offset).and_modify(|ready| ready.done[group as usize] = done);
            }
            Event::ClockSet { by_ms, is_known } => self.set_clock(by_ms, is_known),
            Event::Rebooted { by_ms, now_ms } => self.reboot(by_ms, now_ms),
        }
    }

    /// Delays of this boot keep their length. Older ones can also follow the clock.
    fn set_clock(&mut self, by_ms: i64, is_known: bool) {
        for job in self.waiting.iter_mut().filter(|job| job.length().is_some()) {
            match is_known && job.is_of_boot {
                true => job.due = job.due.plus(by_ms),
                false => job.due.widen(by_ms),
            }
        }
        self.widen_limits(by_ms);
    }

    /// Due times stay. But the store may end a delay as soon as its length has really passed.
    fn reboot(&mut self, by_ms: i64, now_ms: i64) {
        for job in &mut self.waiting {
            job.is_of_boot = false;
            if let Some(length) = job.length() {
                let really_ms = job.due.earliest_ms + by_ms.min(0);
                job.due.earliest_ms = really_ms.min(now_ms + length.ms());
            }
        }
        self.widen_limits(by_ms);
    }

    /// Expiry, unique keys and the age of transactions can follow the clock, or keep their length.
    fn widen_limits(&mut self, by_ms: i64) {
        self.clock_was_set |= by_ms != 0;
        let expiries = self.ready.values_mut().filter_map(|ready| ready.expiry.as_mut());
        let claims = self.claims.iter_mut().map(|claim| &mut claim.end);
        let ages = self.transactions.iter_mut().map(|open| &mut open.too_old);
        expiries.chain(claims).chain(ages).for_each(|window| window.widen(by_ms));
    }
}
