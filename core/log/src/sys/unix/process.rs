//! Children made by `fork`, the machine's boot id, and clocks.
#![allow(unsafe_code, reason = "fork handlers and a coarse clock are C calls")]

use std::sync::Once;
use std::sync::atomic::{AtomicPtr, AtomicU64, Ordering};

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

use super::{Kernel, Os};

static FORKS: AtomicU64 = AtomicU64::new(0);

extern "C" fn count_fork() {
    FORKS.fetch_add(1, Ordering::Relaxed);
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

    /// Lets this process and its children call a function before each `fork`, also one in C.
    ///
    /// # Errors
    /// There is no memory.
    pub fn call_before_forks(handler: extern "C" fn()) -> std::io::Result<()> {
        // SAFETY: the handler is a safe function, and runs in the parent.
        match unsafe { libc::pthread_atfork(Some(handler), None, None) } {
            0 => Ok(()),
            code => Err(std::io::Error::from_raw_os_error(code)),
        }
    }

    /// Whether the origin is an ancestor of this process, so that this process is a forked child.
    #[must_use]
    #[inline]
    pub fn is_parent(self) -> bool {
        FORKS.load(Ordering::Relaxed) != self.0
    }
}

/// A value of which each process has its own, for a `static` that has a lock or is made at its
/// first use. A child made by `fork` begins with a new one, because a thread of its parent may have
/// held the lock, or may have been making the value.
#[derive(Debug)]
pub struct ProcessLocal<T>(AtomicPtr<(Origin, T)>);

impl<T: Default + Send + Sync + 'static> ProcessLocal<T> {
    pub const fn new() -> Self {
        Self(AtomicPtr::new(std::ptr::null_mut()))
    }

    #[inline(always)]
    pub fn get(&self) -> &'static T {
        loop {
            let known = self.0.load(Ordering::Acquire);
            // SAFETY: the pointer is null, or points to a value that is never freed.
            match unsafe { known.as_ref() } {
                Some((origin, value)) if !origin.is_parent() => return value,
                _ => self.replace(known),
            }
        }
    }

    #[cold]
    fn replace(&self, known: *mut (Origin, T)) {
        let new = Box::into_raw(Box::new((Origin::here(), T::default())));
        if self.0.compare_exchange(known, new, Ordering::AcqRel, Ordering::Relaxed).is_err() {
            // SAFETY: another thread was quicker, so no other has seen this pointer.
            drop(unsafe { Box::from_raw(new) });
        }
    }
}

/// Among how many threads the calling thread can divide its work, if it then waits for them in a
/// scope or on a channel.
pub fn usable_cores() -> usize {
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
pub fn is_stopped(process: u32) -> bool {
    Os::is_stopped(process)
}

/// A number that stays the same until the machine boots again. `None` if the system has no such
/// number.
pub fn boot_id() -> Option<u64> {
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
pub fn steady_ms() -> Option<u64> {
    Some(time(Os::STEADY_CLOCK)?.0.cast_unsigned())
}

/// When the machine was booted, in seconds since the Unix epoch. 0 if unknown.
pub(crate) fn boot_time_s() -> i64 {
    wall_time().zip(time(Os::STEADY_CLOCK)).map_or(0, |(wall, steady)| (wall.0 - steady.0) / 1000)
}

/// Milliseconds since the Unix epoch, and the nanoseconds within the current millisecond.
#[inline]
pub fn wall_time() -> Option<(i64, u32)> {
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
