//! How far the wall clock was set since a record was appended.
//!
//! A record keeps the time that the clock showed when it was stored. The later steps of the clock
//! are added to this time. Otherwise a delayed message would be delivered too early or too late,
//! and a file removed too early.
//!
//! The store keeps the steps for its next opening. Until the machine is started again, the steady
//! clock also shows how far the wall clock was set while the store was closed.

use std::ops::Range;
use std::sync::Arc;

use super::Clock;
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::Result;
use crate::runtime::opaque::opaque_debug;
use crate::sys::sync::{Mutex, MutexGuard};

/// The clock counts as set if it is off by at least this much. Reading both clocks is more exact.
const MIN_STEP_MS: u64 = 100;
/// The store logs a warning for a step of at least this much.
pub const LEAST_WARNING_MS: u64 = 1000;
/// The number of steps that the store keeps. If there are more, it adds up the oldest ones.
pub(crate) const MAX_CLOCK_STEPS: usize = 10;

/// A change of the wall clock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClockStep {
    pub by_ms: i64,
    /// The physical offsets of the records that were stored before, in the same boot of the
    /// machine. For older records it is unknown how far the clock was set since then.
    pub records: Range<u64>,
}

/// What one opening of a store tells the next one about the clock.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KnownClock {
    /// The boot id of the machine. The next four fields are valid only for this boot. 0 if unknown.
    pub boot_id: u64,
    /// The steady clock when this was last stored. Some containers show the same boot id after each
    /// boot, and then the steady clock begins again.
    pub(crate) seen_ms: u64,
    /// The wall clock minus the steady clock, after the last step.
    pub ahead_ms: i64,
    /// The end of the log, and the steady clock, when the store was first opened in this boot.
    pub boot_began: u64,
    pub(crate) boot_began_ms: u64,
    /// In the order in which they happened.
    pub clock_steps: Vec<ClockStep>,
}

/// Keeps what is known about the clock where the next opening finds it.
pub trait KeepClock: Send + Sync {
    fn keep_clock(&self, known: KnownClock) -> Result<()>;
}

opaque_debug!(KeepClock);

impl KnownClock {
    /// What is known when a store with this log is opened, and `self` is from its last opening.
    pub(crate) fn at_opening(
        mut self,
        clock: &dyn Clock,
        boot_id: Option<u64>,
        log_end: u64,
    ) -> Self {
        for step in &mut self.clock_steps {
            // Recovery may have removed the end of the log.
            step.records.end = step.records.end.min(log_end);
        }
        self.clock_steps.retain(|step| !step.records.is_empty());
        self.boot_began = self.boot_began.min(log_end);
        let now = read(clock);
        if boot_id == Some(self.boot_id) && now.steady_ms >= self.seen_ms {
            self.seen_ms = now.steady_ms;
            self.add_step(now.ahead_ms(), log_end, 0);
            return self;
        }
        Self {
            boot_id: boot_id.unwrap_or(0),
            seen_ms: now.steady_ms,
            ahead_ms: now.ahead_ms(),
            boot_began: log_end,
            boot_began_ms: now.steady_ms,
            clock_steps: self.clock_steps,
        }
    }

    /// How far the clock was set, if it is now this far ahead of the steady clock. `None` if it was
    /// not set.
    fn step_to(&self, ahead_ms: i64) -> Option<i64> {
        let by_ms = ahead_ms.saturating_sub(self.ahead_ms);
        (by_ms.unsigned_abs() >= MIN_STEP_MS).then_some(by_ms)
    }

    /// Adds a step if the clock was set. The log begins at `log_min`, and ended at `log_end` when
    /// the clock was set. Returns how far the clock was set.
    fn add_step(&mut self, ahead_ms: i64, log_end: u64, log_min: u64) -> Option<i64> {
        let by_ms = self.step_to(ahead_ms)?;
        self.ahead_ms = ahead_ms;
        self.clock_steps.push(ClockStep { by_ms, records: self.boot_began..log_end });
        if self.clock_steps.len() > MAX_CLOCK_STEPS {
            self.clock_steps.retain(|step| step.records.end > log_min);
        }
        while self.clock_steps.len() > MAX_CLOCK_STEPS {
            let first = self.clock_steps.remove(0);
            if let Some(second) = self.clock_steps.first_mut() {
                // If in doubt, messages are younger, so that none is deleted too early.
                second.by_ms = second.by_ms.max(first.by_ms.saturating_add(second.by_ms));
                second.records.start = second.records.start.min(first.records.start);
            }
        }
        Some(by_ms)
    }
}

/// Both clocks at the same moment.
#[derive(Debug, Clone, Copy)]
struct Reading {
    wall_ms: i64,
    steady_ms: u64,
}

impl Reading {
    fn ahead_ms(self) -> i64 {
        self.wall_ms.saturating_sub(i64::try_from(self.steady_ms).unwrap_or(i64::MAX))
    }
}

/// Reads both clocks. Reads them again if something else ran in between.
fn read(clock: &dyn Clock) -> Reading {
    let mut before = clock.steady_ms();
    for _ in 0..10 {
        let wall_ms = clock.wall_ms();
        let steady_ms = clock.steady_ms();
        if steady_ms.saturating_sub(before) <= 1 {
            return Reading { wall_ms, steady_ms };
        }
        before = steady_ms;
    }
    Reading { wall_ms: clock.wall_ms(), steady_ms: before }
}

/// The clock as it is, for a record that was stored earlier.
#[derive(Debug, Clone, Copy)]
pub struct Since {
    /// The wall clock time, without small steps ahead. So none of them ends a wait early.
    pub now_ms: i64,
    wall_ms: i64,
    /// How far the clock was set since the record was stored.
    pub set_by_ms: i64,
    /// The record is at least this old.
    pub least_age_ms: u64,
    /// Whether the record was stored in this boot of the machine. Otherwise it is unknown how far
    /// the clock was set since then.
    pub is_of_boot: bool,
}

/// Watches the clock of an open store.
#[derive(Debug)]
pub struct ClockSteps {
    clock: Arc<dyn Clock>,
    log: Arc<MappedFileQueue>,
    /// The end of the log, and the steady clock, when the store was opened.
    opened: (u64, u64),
    seen: Mutex<Seen>,
}

#[derive(Debug)]
struct Seen {
    known: KnownClock,
    /// `None` in a store that is open for reading only, or closed.
    keeper: Option<Arc<dyn KeepClock>>,
}

/// While this exists, no step is noticed. So records that are appended meanwhile count as stored at
/// `now_ms`, before the next step.
#[derive(Debug)]
pub struct HeldClock<'c> {
    seen: MutexGuard<'c, Seen>,
    pub now_ms: i64,
    steady_ms: u64,
    opened: (u64, u64),
}

impl HeldClock<'_> {
    pub fn clock_steps(&self) -> &[ClockStep] {
        &self.seen.known.clock_steps
    }

    /// The time since the store was first opened in this boot of the machine.
    pub fn boot_age_ms(&self) -> u64 {
        self.steady_ms.saturating_sub(self.seen.known.boot_began_ms)
    }

    /// Whether the clock was set back in this boot, and the log is older than the boot.
    pub fn was_set_back_after_reboot(&self) -> bool {
        let began = self.seen.known.boot_began;
        began > 0 && self.clock_steps().iter().any(|it| it.by_ms < 0 && it.records.start == began)
    }

    /// What the clock says about the record at this physical offset.
    pub fn since(&self, offset: u64) -> Since {
        let known = &self.seen.known;
        let now = Reading { wall_ms: self.now_ms, steady_ms: self.steady_ms };
        let later = known.clock_steps.iter().filter(|step| step.records.contains(&offset));
        let set_by_ms = later.map(|step| step.by_ms).fold(0, i64::saturating_add);
        let is_of_boot = offset >= known.boot_began;
        let least_age_ms = match self.opened {
            _ if !is_of_boot => self.boot_age_ms(),
            (opened, opened_ms) if offset < opened => now.steady_ms.saturating_sub(opened_ms),
            _ => 0,
        };
        let small_step_ms = now.ahead_ms().saturating_sub(known.ahead_ms).max(0);
        let now_ms = now.wall_ms.saturating_sub(small_step_ms);
        Since { now_ms, wall_ms: now.wall_ms, set_by_ms, least_age_ms, is_of_boot }
    }
}

impl ClockSteps {
    /// Begins to watch the clock. `known` is the result of [`KnownClock::at_opening`].
    pub fn new(
        clock: &Arc<dyn Clock>,
        log: &Arc<MappedFileQueue>,
        known: KnownClock,
        keeper: Option<Arc<dyn KeepClock>>,
    ) -> Self {
        Self {
            clock: Arc::clone(clock),
            log: Arc::clone(log),
            opened: (log.published(), clock.steady_ms()),
            seen: Mutex::new(Seen { known, keeper }),
        }
    }

    /// The clock for a store that this process only reads. `known` is from its checkpoint.
    pub fn of_reader(
        clock: &Arc<dyn Clock>,
        boot_id: Option<u64>,
        log: &Arc<MappedFileQueue>,
        known: &KnownClock,
    ) -> Self {
        let known = known.clone().at_opening(&**clock, boot_id, log.published());
        Self::new(clock, log, known, None)
    }

    /// Returns what the next opening has to know about the clock. After this call, nothing is kept
    /// any more.
    pub fn close(&self) -> KnownClock {
        let mut seen = self.hold().seen;
        seen.keeper = None;
        KnownClock { seen_ms: self.clock.steady_ms(), ..seen.known.clone() }
    }

    /// Looks for a step since the last call, and holds the clock. A delayed record is appended
    /// while it is held. Otherwise a step before the append could count as one after it.
    pub fn hold(&self) -> HeldClock<'_> {
        loop {
            let mut seen = self.seen.lock();
            let now = read(&*self.clock);
            let Some(by_ms) = self.notice(&mut seen, now) else {
                let Reading { wall_ms: now_ms, steady_ms } = now;
                return HeldClock { seen, now_ms, steady_ms, opened: self.opened };
            };
            drop(seen);
            warn_of_step(by_ms);
        }
    }

    /// Returns what the clock says about the record at this physical offset. Keeps and logs a new
    /// step.
    pub fn since(&self, offset: u64) -> Since {
        self.hold().since(offset)
    }

    /// The age of a record by its time in milliseconds since 1970, which the clock showed when the
    /// record was stored. Negative if the time is in the future.
    ///
    /// If the clock was set ahead after that, the record does not become older by it. If the clock
    /// was set back, this is the age by the clock, so that no record looks older.
    pub fn age_ms(&self, offset: u64, time_ms: i64) -> i64 {
        let Since { now_ms, set_by_ms, .. } = self.since(offset);
        now_ms.saturating_sub(time_ms).saturating_sub(set_by_ms.max(0))
    }

    /// What the wall clock would have shown at an earlier instant, had it been set as it is now.
    pub fn wall_ms_at(&self, instant: std::time::Instant) -> i64 {
        let age = self.clock.now().saturating_duration_since(instant);
        self.clock.wall_ms().saturating_sub_unsigned(age.as_millis().try_into().unwrap_or(u64::MAX))
    }

    /// When a new record was stored, by the clock as it was then. `stored_ms` is its store time.
    /// That is in the future if the clock was set back before. Then the record was stored just now.
    pub(crate) fn stored_ms(&self, offset: u64, stored_ms: i64) -> i64 {
        let Since { wall_ms, set_by_ms, is_of_boot, .. } = self.since(offset);
        if is_of_boot { stored_ms.min(wall_ms.saturating_sub(set_by_ms)) } else { stored_ms }
    }

    /// Adds a step to those that are known, and keeps them. Other threads wait in [`Self::hold`]
    /// until then. So after a kill, it is known which delayed records are older than the step.
    fn notice(&self, seen: &mut Seen, now: Reading) -> Option<i64> {
        seen.known.step_to(now.ahead_ms())?;
        let step = seen.known.add_step(now.ahead_ms(), self.log.published(), self.log.min_offset());
        seen.known.seen_ms = now.steady_ms;
        if let Some(keeper) = &seen.keeper
            && let Err(error) = keeper.keep_clock(seen.known.clone())
        {
            tracing::error!(%error, "cannot note that the clock was set");
        }
        step
    }
}

fn warn_of_step(by_ms: i64) {
    if by_ms.unsigned_abs() >= LEAST_WARNING_MS {
        tracing::warn!(by_ms, "clock change while the store is open");
    }
}
