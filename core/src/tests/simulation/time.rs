//! The time of the model, and what a change of the clock does to due times and limits.

use super::plan::{Repeat, Span};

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
    fn widened(self, ms: i64) -> Self {
        Self { earliest_ms: self.earliest_ms + ms.min(0), latest_ms: self.latest_ms + ms.max(0) }
    }
}

/// What a deadline does when the clock is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Keeps {
    Time,
    Length(Span),
    /// The store may choose. This holds for TTLs, unique keys and the age of transactions.
    Either,
}

/// A time as it was fixed. [`Time::window`] says what it is now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Deadline {
    window: Window,
    keeps: Keeps,
    /// The number of changes of the clock before it was fixed.
    after_changes: usize,
}

impl Deadline {
    /// Allows it to have passed already.
    pub(super) fn doubt(&mut self) {
        self.window.earliest_ms = 0;
    }
}

#[derive(Debug, Clone, Copy)]
enum Change {
    /// `is_known` is false if a power failure may have made the store forget the step.
    Step { by_ms: i64, is_known: bool },
    /// The first opening after a reboot. The clock was set by `by_ms` in between.
    Reboot { by_ms: i64, now_ms: i64 },
}

/// No power failure takes this back.
#[derive(Debug, Clone, Default)]
pub(super) struct Time {
    /// What the wall clock shows.
    pub(super) now_ms: i64,
    /// The time that has really passed.
    pub(super) elapsed_ms: i64,
    /// Like `elapsed_ms`, plus all changes of the clock. No record ages faster than this.
    pub(super) age_ms: i64,
    changes: Vec<Change>,
    /// How many of the changes the store durably knows.
    saved: usize,
}

impl Time {
    pub(super) fn pass(&mut self, ms: i64) {
        self.now_ms += ms;
        self.elapsed_ms += ms;
        self.age_ms += ms;
    }

    /// Sets the clock, which happens while the machine is off if it `reboots`.
    pub(super) fn set_clock(&mut self, by_ms: i64, reboots: bool) {
        self.now_ms += by_ms;
        self.age_ms += by_ms.abs();
        self.changes.push(if reboots {
            Change::Reboot { by_ms, now_ms: self.now_ms }
        } else {
            Change::Step { by_ms, is_known: true }
        });
    }

    pub(super) fn clock_was_set(&self) -> bool {
        self.age_ms != self.elapsed_ms
    }

    pub(super) fn save(&mut self) {
        self.saved = self.changes.len();
    }

    /// Allows the store to forget the clock steps that it has not saved.
    pub(super) fn doubt_unsaved(&mut self) {
        for change in &mut self.changes[self.saved..] {
            if let Change::Step { is_known, .. } = change {
                *is_known = false;
            }
        }
    }

    pub(super) fn deadline(&self, window: Window, keeps: Keeps) -> Deadline {
        Deadline { window, keeps, after_changes: self.changes.len() }
    }

    pub(super) fn window(&self, deadline: Deadline) -> Window {
        let mut window = deadline.window;
        let mut is_of_boot = true;
        for change in &self.changes[deadline.after_changes..] {
            match (deadline.keeps, *change) {
                (Keeps::Time, _) => {}
                // Delays of this boot keep their length. Older ones can also follow the clock.
                (Keeps::Length(_), Change::Step { by_ms, is_known: true }) if is_of_boot => {
                    window = window.plus(by_ms);
                }
                // The store may end a delay as soon as its length has really passed.
                (Keeps::Length(length), Change::Reboot { by_ms, now_ms }) => {
                    let really_ms = window.earliest_ms + by_ms.min(0);
                    window.earliest_ms = really_ms.min(now_ms + length.ms());
                    is_of_boot = false;
                }
                (_, Change::Step { by_ms, .. } | Change::Reboot { by_ms, .. }) => {
                    window = window.widened(by_ms);
                }
            }
        }
        window
    }

    pub(super) fn may_have_come(&self, deadline: Deadline) -> bool {
        self.window(deadline).earliest_ms <= self.now_ms
    }

    pub(super) fn has_come(&self, deadline: Deadline) -> bool {
        self.window(deadline).latest_ms <= self.now_ms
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
