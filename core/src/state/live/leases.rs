//! The extra block that tells readers since when each message runs, and when it times out.
//!
//! It has two words for each slot of `deliveries.rs`. The times are milliseconds of the steady
//! clock, which all processes of a machine share. Recovery does not use them.

use std::time::Instant;

use super::{Block, CONTENT_AT, KIND_AT, LivePosition};
use crate::files::clock::{Clock, SystemClock};

/// The kind of the block. If a position has several, the last one counts.
pub(super) const LEASES: u64 = 11;
const WORDS_PER_SLOT: usize = 2;
const MIN_SLOTS: usize = 8;

/// The times of a running message, by the steady clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeaseTimes {
    since_ms: u64,
    /// 0 if the job may run for as long as its process does.
    due_ms: u64,
}

impl LeaseTimes {
    /// For how many milliseconds the message has run.
    pub(crate) fn age_ms(self) -> u64 {
        SystemClock.steady_ms().saturating_sub(self.since_ms)
    }

    pub(crate) fn has_timeout(self) -> bool {
        self.due_ms > 0
    }

    /// The milliseconds since its visibility timeout has ended, if it has.
    pub(crate) fn overdue_ms(self) -> Option<u64> {
        SystemClock.steady_ms().checked_sub(self.due_ms).filter(|_| self.has_timeout())
    }
}

/// One moment as an [`Instant`] and by the steady clock. With it, most deliveries read no clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClockReading(Instant, u64);

impl ClockReading {
    #[cold]
    fn at(time: Instant) -> Self {
        Self(time, SystemClock.steady_ms().saturating_sub(time.elapsed().as_millis() as u64))
    }

    /// The two clocks drift apart while the machine sleeps, so a reading serves for one second.
    #[inline]
    fn serves(self, time: Instant) -> bool {
        time.checked_duration_since(self.0).is_some_and(|age| age.as_secs() == 0)
    }

    #[inline]
    fn steady_ms(self, time: Instant) -> u64 {
        let later_ms = time.saturating_duration_since(self.0).as_millis();
        self.1.saturating_add(later_ms.try_into().unwrap_or(u64::MAX))
    }
}

impl LivePosition {
    /// Stores the times of the message in the slot with a number, if there is room for them.
    #[inline]
    pub(super) fn store_times(&mut self, number: usize, since: Instant, due: Option<Instant>) {
        let at = CONTENT_AT + WORDS_PER_SLOT * number;
        let has_room = |block: &&Block| at < block.get(0) as usize;
        if self.extras.leases.as_ref().filter(has_room).is_none() {
            self.add_leases(number + 1);
        }
        if let Some(block) = self.extras.leases.as_ref().filter(has_room) {
            self.extras.clock.take_if(|clock| !clock.serves(since));
            let clock = self.extras.clock.get_or_insert_with(|| ClockReading::at(since));
            block.set(at, clock.steady_ms(since));
            block.set(at + 1, due.map_or(0, |due| clock.steady_ms(due)));
        }
    }

    /// Copies the times to a block with room for at least so many slots.
    #[cold]
    fn add_leases(&mut self, slots: usize) {
        let length = CONTENT_AT + WORDS_PER_SLOT * slots.next_power_of_two().max(MIN_SLOTS);
        let fill = |new: &Block| {
            if let Some(old) = &self.extras.leases {
                (CONTENT_AT..old.get(0) as usize).for_each(|at| new.set(at, old.get(at)));
            }
        };
        if let Some(block) = self.add_extra(LEASES, length, fill) {
            self.extras.leases = Some(block);
        }
    }
}

/// The times of the slot with a number. Versions up to 0.4.0 store none.
pub(super) fn read(
    word: &dyn Fn(usize) -> u64,
    extras: &[usize],
    number: usize,
) -> Option<LeaseTimes> {
    let block_index = extras.iter().rfind(|at| word(*at + KIND_AT) == LEASES)?;
    let at = CONTENT_AT + WORDS_PER_SLOT * number;
    let times = LeaseTimes { since_ms: word(block_index + at), due_ms: word(block_index + at + 1) };
    ((at as u64) < word(*block_index) && times.since_ms > 0).then_some(times)
}
