//! The condition variable for a [`Mutex`](super::Mutex).

use std::time::Duration;

use super::atomic::{AtomicU32, AtomicUsize, Ordering};
use super::{Instant, MutexGuard};
use crate::sys::Waiters;

/// A condition variable. Change what threads wait for under the lock that they hold, and then
/// notify them.
#[derive(Debug, Default)]
pub struct Condvar {
    /// Counts the notifications.
    notified: AtomicU32,
    waiting: AtomicUsize,
    waiters: Waiters,
}

/// The result of a wait with a time limit.
#[derive(Debug, Clone, Copy)]
pub struct WaitResult(bool);

impl WaitResult {
    pub fn timed_out(self) -> bool {
        self.0
    }
}

impl Condvar {
    pub const fn new() -> Self {
        Self { notified: AtomicU32::new(0), waiting: AtomicUsize::new(0), waiters: Waiters::new() }
    }

    /// Gives up the lock until a notification. May return earlier.
    pub fn wait<T: ?Sized>(&self, guard: &mut MutexGuard<'_, T>) {
        self.sleep(guard, None);
    }

    /// Like [`Condvar::wait`], at most for `limit`.
    pub fn wait_for<T: ?Sized>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        limit: Duration,
    ) -> WaitResult {
        match Instant::now().checked_add(limit) {
            Some(deadline) => self.wait_until(guard, deadline),
            None => {
                self.wait(guard);
                WaitResult(false)
            }
        }
    }

    /// Like [`Condvar::wait`], at most until `deadline`.
    pub fn wait_until<T: ?Sized>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        deadline: Instant,
    ) -> WaitResult {
        let left = deadline.saturating_duration_since(Instant::now());
        if !left.is_zero() {
            self.sleep(guard, Some(left));
        }
        WaitResult(deadline <= Instant::now())
    }

    fn sleep<T: ?Sized>(&self, guard: &mut MutexGuard<'_, T>, limit: Option<Duration>) {
        // Both are read and written under the lock. So a thread that changes something under the
        // lock afterwards sees the waiter, and its notification ends the wait.
        let seen = self.notified.load(Ordering::Relaxed);
        self.waiting.fetch_add(1, Ordering::Relaxed);
        MutexGuard::unlocked(guard, || self.waiters.wait(&self.notified, seen, limit));
        self.waiting.fetch_sub(1, Ordering::Relaxed);
    }

    pub fn notify_one(&self) {
        self.notify(Waiters::wake_one);
    }

    pub fn notify_all(&self) {
        self.notify(Waiters::wake_all);
    }

    fn notify(&self, wake: impl FnOnce(&Waiters, &AtomicU32)) {
        if self.waiting.load(Ordering::Relaxed) > 0 {
            self.notified.fetch_add(1, Ordering::Relaxed);
            wake(&self.waiters, &self.notified);
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::sys::sync::Mutex;

    #[test]
    fn no_notification_is_missed() {
        const ROUNDS: u32 = 20_000;
        let turn = Mutex::new(0);
        let changed = Condvar::new();
        let play = |own: u32| {
            for _ in 0..ROUNDS {
                let mut turn = turn.lock();
                while *turn % 2 != own {
                    changed.wait(&mut turn);
                }
                *turn += 1;
                drop(turn);
                changed.notify_one();
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| play(0));
            scope.spawn(|| play(1));
        });
        assert_eq!(*turn.lock(), 2 * ROUNDS);
    }

    #[test]
    fn a_wait_ends_in_time() {
        let lock = Mutex::new(());
        let changed = Condvar::new();
        let begin = Instant::now();
        let mut guard = lock.lock();
        while !changed.wait_until(&mut guard, begin + Duration::from_millis(5)).timed_out() {}
        assert!(begin.elapsed() >= Duration::from_millis(5));
        assert!(changed.wait_for(&mut guard, Duration::ZERO).timed_out());
    }
}
