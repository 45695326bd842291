//! Children made by `fork`, the machine's boot id, and clocks.
#![allow(unsafe_code, reason = "fork handlers and a coarse clock are C calls")]

use std::sync::Once;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

use super::{Kernel, Os};

static FORKS: AtomicU64 = AtomicU64::new(0);
static WATCHES: AtomicUsize = AtomicUsize::new(0);
static FORKED_WHILE_WATCHED: AtomicBool = AtomicBool::new(false);

extern "C" fn count_fork() {
    FORKS.fetch_add(1, Ordering::Relaxed);
    if WATCHES.load(Ordering::Relaxed) > 0 {
        FORKED_WHILE_WATCHED.store(true, Ordering::Relaxed);
    }
}

/// The process in which something was created. In a child made by `fork`, its threads do not exist,
/// and its locks may be held for ever.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin(u64);

impl Origin {
    /// This process.
    #[must_use]
    pub fn here() -> Self {
        static HANDLER: Once = Once::new();
        HANDLER.call_once(|| {
            // SAFETY: the handler only adds to an atomic, which is allowed in a forked child.
            let failed = unsafe { libc::pthread_atfork(None, None, Some(count_fork)) };
            if failed != 0 {
                tracing::warn!("no fork handler: children made by fork are not recognised");
            }
        });
        Self(FORKS.load(Ordering::Relaxed))
    }

    /// Whether this process is a child of that one.
    #[must_use]
    pub fn is_parent(self) -> bool {
        FORKS.load(Ordering::Relaxed) != self.0
    }
}

/// Whether this process was forked while an exclusive store was open in its parent.
pub(crate) fn forked_while_open() -> bool {
    FORKED_WHILE_WATCHED.load(Ordering::Relaxed)
}

/// Detects whether the process is a child that was forked after the watch was created. A store
/// keeps one while it is open.
#[derive(Debug)]
pub(crate) struct ForkWatch {
    origin: Origin,
    ended: AtomicBool,
}

impl ForkWatch {
    /// Only an exclusive store counts for [`forked_while_open`].
    pub(crate) fn new(is_exclusive: bool) -> Self {
        let origin = Origin::here();
        WATCHES.fetch_add(is_exclusive.into(), Ordering::Relaxed);
        Self { origin, ended: AtomicBool::new(!is_exclusive) }
    }

    /// Ends the watch. Call this when the store is closed and its threads have ended. Children
    /// forked later may open stores of their own.
    pub(crate) fn end(&self) {
        if !self.ended.swap(true, Ordering::Relaxed) {
            WATCHES.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// Whether this process is a child of the one that created the watch.
    pub(crate) fn is_child(&self) -> bool {
        self.origin.is_parent()
    }
}

impl Drop for ForkWatch {
    fn drop(&mut self) {
        self.end();
    }
}

/// Among how many threads the calling thread can divide its work, if it then waits for them in a
/// scope or on a channel.
pub(crate) fn usable_cores() -> usize {
    if !Os::PARKS_AFTER_FORK && FORKS.load(Ordering::Relaxed) > 0 {
        return 1;
    }
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Whether there is a process with this id.
pub(crate) fn is_alive(process: i32) -> bool {
    Pid::from_raw(process)
        .is_some_and(|id| matches!(test_kill_process(id), Ok(()) | Err(Errno::PERM)))
}

/// Whether a signal or a debugger has stopped a process. False if the system does not tell.
pub(crate) fn is_stopped(process: u32) -> bool {
    Os::is_stopped(process)
}

/// A number that stays the same until the machine boots again. `None` if the system has no such
/// number.
pub(crate) fn boot_id() -> Option<u64> {
    let text = Os::boot_uuid()?;
    let digits: String = text.chars().filter(char::is_ascii_hexdigit).take(16).collect();
    u64::from_str_radix(&digits, 16).ok()
}

/// Milliseconds of a monotonic clock that takes almost no time to read. It may be a few
/// milliseconds behind.
#[inline]
pub(crate) fn coarse_monotonic_ms() -> Option<u64> {
    Some(time(Os::COARSE_CLOCK?)?.0.cast_unsigned())
}

/// Milliseconds of a monotonic clock that also counts the time for which the machine sleeps.
pub(crate) fn steady_ms() -> Option<u64> {
    Some(time(Os::STEADY_CLOCK)?.0.cast_unsigned())
}

/// When the machine was booted, in seconds since the Unix epoch. 0 if unknown.
pub(crate) fn boot_time_s() -> i64 {
    wall_time().zip(time(Os::STEADY_CLOCK)).map_or(0, |(wall, steady)| (wall.0 - steady.0) / 1000)
}

/// Milliseconds since the Unix epoch, and the nanoseconds within the current millisecond.
#[inline]
pub(crate) fn wall_time() -> Option<(i64, u32)> {
    time(libc::CLOCK_REALTIME)
}

#[inline]
fn time(clock: libc::clockid_t) -> Option<(i64, u32)> {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` is a whole timespec. For an unknown clock, the call returns an error.
    let failed = unsafe { libc::clock_gettime(clock, &raw mut now) };
    let milliseconds = now.tv_sec * 1000 + now.tv_nsec / 1_000_000;
    // The remainder is less than a million, so it fits.
    (failed == 0).then_some((milliseconds, (now.tv_nsec % 1_000_000) as u32))
}
