//! The processor's time stamp counter, which is faster to read than any clock.
#![allow(unsafe_code, reason = "an instruction of the processor that no safe call reads")]

use std::sync::LazyLock;
use std::time::Instant;

/// Reads a counter that never stops and has the same rate on all processors, at least half a tick
/// per nanosecond. Returns `None` if there is no such counter. The processor may read it a few
/// nanoseconds early or late, because it executes instructions out of order.
#[cfg(all(target_arch = "x86_64", not(miri)))]
#[inline]
pub(crate) fn ticks() -> Option<u64> {
    use std::arch::x86_64::_rdtsc;
    use std::sync::OnceLock;

    static STEADY: OnceLock<bool> = OnceLock::new();
    // SAFETY: every x86-64 processor has the instruction.
    STEADY.get_or_init(is_steady).then(|| unsafe { _rdtsc() })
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
        static RATE: LazyLock<u64> = LazyLock::new(nanoseconds_per_tick);
        let passed = Self::now().0.saturating_sub(self.0);
        ((u128::from(passed) * u128::from(*RATE)) >> RATE_SHIFT) as u64
    }
}

/// Nanoseconds since some moment.
fn clock_ns() -> u64 {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed().as_nanos() as u64
}

#[cold]
fn nanoseconds_per_tick() -> u64 {
    let measure = || {
        let (ticks, ns) = (Moment::now().0, clock_ns());
        loop {
            let (later, passed) = (Moment::now().0, clock_ns() - ns);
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
    fn a_moment_measures_as_the_clock_does() {
        Moment::now().elapsed_ns();
        let (before, moment, after) = (Instant::now(), Moment::now(), Instant::now());
        std::thread::sleep(Duration::from_millis(20));
        let (least, measured, max) = (after.elapsed(), moment.elapsed_ns(), before.elapsed());
        let measured = Duration::from_nanos(measured);
        assert!(measured > least * 9 / 10 && measured < max * 11 / 10, "{measured:?} {max:?}");
    }
}
