//! The processor's time stamp counter, which is faster to read than any clock.
#![allow(unsafe_code, reason = "an instruction of the processor that no safe call reads")]

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use super::ProcessLocal;

/// A fact about the processor, which is found out at its first use. No thread waits for another
/// one that is finding it out: in a child made by `fork`, that thread would never finish.
struct Cached(AtomicU64);

impl Cached {
    const UNKNOWN: u64 = u64::MAX;

    const fn new() -> Self {
        Self(AtomicU64::new(Self::UNKNOWN))
    }

    #[inline]
    fn get_or(&self, find: impl FnOnce() -> u64) -> u64 {
        let mut value = self.0.load(Ordering::Relaxed);
        if value == Self::UNKNOWN {
            value = find();
            self.0.store(value, Ordering::Relaxed);
        }
        value
    }
}

/// Reads a counter that never stops and has the same rate on all processors, at least half a tick
/// per nanosecond. Returns `None` if there is no such counter. The processor may read it a few
/// nanoseconds early or late, because it executes instructions out of order.
#[cfg(all(target_arch = "x86_64", not(miri)))]
#[inline]
pub(crate) fn ticks() -> Option<u64> {
    use std::arch::x86_64::_rdtsc;

    static STEADY: Cached = Cached::new();
    // SAFETY: every x86-64 processor has the instruction.
    (STEADY.get_or(|| is_steady().into()) != 0).then(|| unsafe { _rdtsc() })
}

/// Whether the processor reports that its time stamp counter is invariant (Intel SDM, volume 3,
/// "Invariant TSC").
#[cfg(all(target_arch = "x86_64", not(miri)))]
#[cold]
fn is_steady() -> bool {
    use std::arch::x86_64::__cpuid;

    const HIGHEST: u32 = 0x8000_0000;
    const POWER: u32 = 0x8000_0007;
    __cpuid(HIGHEST).eax >= POWER && __cpuid(POWER).edx & 1 << 8 != 0
}

/// A moment from which a short time is measured, in less time than a clock takes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment(u64);

/// How long the rate of the ticks is measured, once per process.
const MEASURED_NS: u64 = 100_000;
/// The rate has so many binary places.
const RATE_SHIFT: u32 = 24;

impl Moment {
    #[inline]
    pub(crate) fn now() -> Self {
        Self(ticks().unwrap_or_else(clock_ns))
    }

    /// The time since this moment, in nanoseconds.
    #[inline]
    pub(crate) fn elapsed_ns(self) -> u64 {
        static RATE: Cached = Cached::new();
        let passed = Self::now().0.saturating_sub(self.0);
        ((u128::from(passed) * u128::from(RATE.get_or(nanoseconds_per_tick))) >> RATE_SHIFT) as u64
    }
}

/// Nanoseconds since some moment.
fn clock_ns() -> u64 {
    static START: ProcessLocal<OnceLock<Instant>> = ProcessLocal::new();
    START.get().get_or_init(Instant::now).elapsed().as_nanos() as u64
}

#[cold]
fn nanoseconds_per_tick() -> u64 {
    let measure = || {
        let ticks = Moment::now().0;
        let ns = clock_ns();
        loop {
            let later = Moment::now().0;
            let passed = clock_ns() - ns;
            if passed >= MEASURED_NS {
                return (passed << RATE_SHIFT) / later.saturating_sub(ticks).max(1);
            }
        }
    };
    // The system may take the processor away between two readings, but hardly twice.
    let mut rates = [measure(), measure(), measure()];
    rates.sort_unstable();
    rates[1]
}

#[cfg(not(all(target_arch = "x86_64", not(miri))))]
pub(crate) fn ticks() -> Option<u64> {
    None
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_fact_is_found_out_although_another_thread_is_at_it() {
        let fact = Cached::new();
        let ask_beside = || std::thread::scope(|scope| scope.spawn(|| fact.get_or(|| 7)).join());
        assert_eq!(fact.get_or(|| ask_beside().unwrap()), 7);
        assert_eq!(fact.get_or(|| 8), 7);
    }

    #[test]
    fn a_moment_measures_as_the_clock_does() {
        Moment::now().elapsed_ns();
        let before = Instant::now();
        let moment = Moment::now();
        let after = Instant::now();
        std::thread::sleep(Duration::from_millis(20));
        let least = after.elapsed();
        let measured = moment.elapsed_ns();
        let max = before.elapsed();
        let measured = Duration::from_nanos(measured);
        assert!(measured > least * 9 / 10 && measured < max * 11 / 10, "{measured:?} {max:?}");
    }
}
