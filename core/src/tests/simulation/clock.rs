//! The virtual time of a simulation.

use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use super::disk::CrashDisk;
use crate::files::clock::Clock;
use crate::sys::sync::Mutex;

/// The time that passes when a call stalls.
const STALL_MS: i64 = 1500;
/// What the steady clock shows after a boot.
const BOOT_MS: u64 = 5000;
/// The hour of the day, which never changes.
pub(super) const LOCAL_HOUR: u32 = 4;

#[derive(Debug)]
pub(super) struct VirtualClock(Mutex<Times>);

#[derive(Debug)]
struct Times {
    wall_ms: i64,
    steady_ms: u64,
    now: Instant,
    /// The thread that stalls, and after how many readings of the wall clock.
    stall: Option<(ThreadId, u32)>,
    /// The thread that is killed, after how many readings of the steady clock, and its disk.
    kill: Option<(ThreadId, u32, CrashDisk)>,
}

impl Times {
    fn advance(&mut self, by_ms: i64) {
        self.wall_ms += by_ms;
        self.steady_ms += by_ms.unsigned_abs();
        self.now += Duration::from_millis(by_ms.unsigned_abs());
    }
}

impl VirtualClock {
    pub(super) fn new() -> Self {
        let wall_ms = 1_700_000_000_250;
        let now = Instant::now();
        Self(Mutex::new(Times { wall_ms, steady_ms: BOOT_MS, now, stall: None, kill: None }))
    }

    pub(super) fn advance(&self, by_ms: i64) {
        self.0.lock().advance(by_ms);
    }

    /// Sets the wall clock. No time passes.
    pub(super) fn set_by(&self, by_ms: i64) {
        self.0.lock().wall_ms += by_ms;
    }

    pub(super) fn reboot(&self) {
        self.0.lock().steady_ms = BOOT_MS;
    }

    /// Lets time pass after this thread has read the wall clock so often. `None` ends that.
    pub(super) fn stall_after(&self, readings: Option<u32>) {
        self.0.lock().stall = readings.map(|readings| (thread::current().id(), readings));
    }

    /// Lets the crash of a disk happen after this thread has read the steady clock so often. That
    /// can be between two writes to mappings, which the disk does not see. `None` ends it.
    pub(super) fn kill_after(&self, readings: Option<u32>, disk: &CrashDisk) {
        self.0.lock().kill = readings.map(|count| (thread::current().id(), count, disk.clone()));
    }
}

impl Clock for VirtualClock {
    fn wall_ms(&self) -> i64 {
        let mut times = self.0.lock();
        let wall_ms = times.wall_ms;
        if let Some((id, left)) = times.stall.take_if(|(id, _)| *id == thread::current().id()) {
            match left {
                0 | 1 => times.advance(STALL_MS),
                _ => times.stall = Some((id, left - 1)),
            }
        }
        wall_ms
    }

    fn monotonic_ms(&self) -> u64 {
        self.steady_ms()
    }

    fn steady_ms(&self) -> u64 {
        let mut times = self.0.lock();
        match times.kill.take_if(|(id, ..)| *id == thread::current().id()) {
            Some((_, 0, disk)) => disk.crash_now(),
            Some((id, left, disk)) => times.kill = Some((id, left - 1, disk)),
            None => {}
        }
        times.steady_ms
    }

    fn now(&self) -> Instant {
        self.0.lock().now
    }

    fn real_time(&self, time: Instant) -> Instant {
        Instant::now() + time.saturating_duration_since(self.now())
    }

    fn local_hour(&self) -> Option<u32> {
        Some(LOCAL_HOUR)
    }
}
