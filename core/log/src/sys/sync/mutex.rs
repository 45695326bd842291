//! A mutex in one word. Unlike that of the standard library, it has no poisoning, and can be waited
//! for with a time limit.
#![allow(unsafe_code, reason = "`lock_api` relies on the mutual exclusion")]

use std::time::Duration;

use lock_api::GuardNoSend;

use super::atomic::{AtomicU32, Ordering};
use super::{Instant, SPIN_ROUNDS, YIELD_ROUNDS};
use crate::sys::Waiters;

pub type Mutex<T> = lock_api::Mutex<RawMutex, T>;
pub type MutexGuard<'m, T> = lock_api::MutexGuard<'m, RawMutex, T>;

const FREE: u32 = 0;
const HELD: u32 = 1;
/// The mutex is held, and a thread may sleep until it is free.
const AWAITED: u32 = 2;

#[derive(Debug)]
pub struct RawMutex {
    state: AtomicU32,
    waiters: Waiters,
}

impl RawMutex {
    #[inline(always)]
    fn take(&self, state: u32) -> bool {
        self.state.compare_exchange(FREE, state, Ordering::Acquire, Ordering::Relaxed).is_ok()
    }

    /// Waits for the mutex and takes it. Returns false if the deadline passes first.
    #[cold]
    fn wait(&self, deadline: Option<Instant>) -> bool {
        let mut state = HELD;
        loop {
            if self.spin(state) || self.state.swap(AWAITED, Ordering::Acquire) == FREE {
                return true;
            }
            let left = deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
            if left == Some(Duration::ZERO) {
                return false;
            }
            self.waiters.wait(&self.state, AWAITED, left);
            // An unlock wakes only one thread, which must then see to it that the next is woken.
            state = AWAITED;
        }
    }

    /// Tries for a moment to take the mutex, with this state. Gives up if other threads sleep.
    fn spin(&self, state: u32) -> bool {
        for round in 0..SPIN_ROUNDS + YIELD_ROUNDS {
            match self.state.load(Ordering::Relaxed) {
                FREE if self.take(state) => return true,
                AWAITED => return false,
                _ if round < SPIN_ROUNDS => (0..2 << round).for_each(|_| std::hint::spin_loop()),
                _ => std::thread::yield_now(),
            }
        }
        false
    }

    #[cold]
    fn wake(&self) {
        self.waiters.wake_one(&self.state);
    }
}

// SAFETY: a thread gets the mutex only by changing the state from `FREE`, with acquire ordering.
// Only the unlock changes it back, with release ordering.
unsafe impl lock_api::RawMutex for RawMutex {
    const INIT: Self = Self { state: AtomicU32::new(FREE), waiters: Waiters::new() };

    type Guard = GuardNoSend;

    #[inline(always)]
    fn lock(&self) -> GuardNoSend {
        if !self.take(HELD) {
            self.wait(None);
        }
        GuardNoSend::default()
    }

    #[inline(always)]
    fn try_lock(&self) -> Option<GuardNoSend> {
        self.take(HELD).then(GuardNoSend::default)
    }

    #[inline(always)]
    unsafe fn unlock(&self, _: GuardNoSend) {
        if self.state.swap(FREE, Ordering::Release) == AWAITED {
            self.wake();
        }
    }

    fn is_locked(&self) -> bool {
        self.state.load(Ordering::Relaxed) != FREE
    }
}

// SAFETY: these take the mutex in the same way as `lock`.
unsafe impl lock_api::RawMutexTimed for RawMutex {
    type Duration = Duration;
    type Instant = Instant;

    fn try_lock_for(&self, limit: Duration) -> Option<GuardNoSend> {
        (self.take(HELD) || self.wait(Instant::now().checked_add(limit))).then(GuardNoSend::default)
    }

    fn try_lock_until(&self, deadline: Instant) -> Option<GuardNoSend> {
        self.try_lock_for(deadline.saturating_duration_since(Instant::now()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_change_and_no_wakeup_is_lost_beside_threads_that_give_up() {
        const ROUNDS: u64 = if cfg!(miri) { 50 } else { 2000 };
        let count = Mutex::new(0);
        let add = |mut count: MutexGuard<'_, u64>| {
            let before = *count;
            std::thread::yield_now();
            *count = before + 1;
        };
        let impatient = || loop {
            if let Some(count) = count.try_lock_for(Duration::from_micros(1)) {
                return count;
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..ROUNDS).for_each(|_| add(count.lock())));
                scope.spawn(|| (0..ROUNDS).for_each(|_| add(impatient())));
            }
        });
        let held = count.lock();
        assert_eq!(*held, 8 * ROUNDS);
        assert!(count.try_lock().is_none());
        assert!(count.try_lock_for(Duration::from_millis(1)).is_none());
    }
}
