//! The locks of cairnlog. No two of them share any state, so a child made by `fork` can use new
//! ones. `docs/internals/design.md` says why cairnlog has its own.
//!
//! A model checker (`tests/checkers/loom`) tests the locks, and some of their users. These files
//! take their atomics, threads, clock and spinning from this module, so that the model checker can
//! replace them.

mod condvar;
mod mutex;
mod rw_lock;

use std::time::Instant;

pub use condvar::Condvar;
pub use mutex::{Mutex, MutexGuard};
pub use rw_lock::{RecursiveRwLock, RwLock};

/// Before it sleeps for a mutex, a thread looks this often after a few spins, and then this often
/// after it has yielded the processor. Meanwhile the holder needs no system call to unlock.
const SPIN_ROUNDS: u32 = 3;
const YIELD_ROUNDS: u32 = 7;

pub mod atomic {
    #[cfg(cairnlog_thread_sanitizer)]
    pub use super::seen::AtomicU64;
    #[cfg(not(cairnlog_thread_sanitizer))]
    pub use std::sync::atomic::AtomicU64;
    pub use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering, fence};
}

/// Types for a build with ThreadSanitizer. The compiler does not report `fetch_max` to it. So data
/// that one thread passes to another by `fetch_max` would look like a race.
#[cfg(cairnlog_thread_sanitizer)]
mod seen {
    use std::ops::Deref;
    use std::sync::atomic::{self, Ordering};

    /// The `AtomicU64` of the standard library, with a `fetch_max` that uses compare-and-exchange.
    #[derive(Debug, Default)]
    pub struct AtomicU64(atomic::AtomicU64);

    impl AtomicU64 {
        pub const fn new(value: u64) -> Self {
            Self(atomic::AtomicU64::new(value))
        }

        pub fn fetch_max(&self, value: u64, order: Ordering) -> u64 {
            let larger = |before: u64| Some(before.max(value));
            let before = self.0.try_update(order, Ordering::Relaxed, larger);
            before.unwrap_or_else(|before| before)
        }
    }

    impl Deref for AtomicU64 {
        type Target = atomic::AtomicU64;

        fn deref(&self) -> &Self::Target {
            &self.0
        }
    }
}

pub mod thread {
    pub(crate) use std::thread::{Builder, JoinHandle, ThreadId, current, yield_now};
}
