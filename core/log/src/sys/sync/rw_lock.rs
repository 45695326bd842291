//! Locks for many readers or one writer, without poisoning.
#![allow(unsafe_code, reason = "`lock_api` relies on the mutual exclusion")]

use std::sync::{self, PoisonError, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use lock_api::{GuardNoSend, RawRwLockTimed};

use super::{Condvar, Instant, Mutex};

/// A writer that waits keeps new readers out. So a reader must not take the lock a second time.
#[derive(Debug, Default)]
pub struct RwLock<T>(sync::RwLock<T>);

impl<T> RwLock<T> {
    pub const fn new(value: T) -> Self {
        Self(sync::RwLock::new(value))
    }

    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    #[inline]
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    #[inline]
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// New readers can join present ones, also if a writer waits. So a reader can take the lock again.
/// Waits can have a time limit.
pub type RecursiveRwLock<T> = lock_api::RwLock<RawRecursiveRwLock, T>;

#[derive(Debug)]
pub struct RawRecursiveRwLock {
    holders: Mutex<Holders>,
    freed: Condvar,
}

#[derive(Debug)]
struct Holders {
    readers: usize,
    has_writer: bool,
    waiting_writers: usize,
}

impl RawRecursiveRwLock {
    /// Calls `take` until it succeeds. `None` if `limit` passes first.
    fn wait(&self, limit: Duration, take: impl Fn(&mut Holders) -> bool) -> Option<GuardNoSend> {
        let mut holders = self.holders.lock();
        let mut begin = None;
        while !take(&mut holders) {
            let left = limit.saturating_sub(begin.get_or_insert_with(Instant::now).elapsed());
            if left.is_zero() {
                return None;
            }
            self.freed.wait_for(&mut holders, left);
        }
        Some(GuardNoSend::default())
    }

    /// Makes a change that may end the wait of other threads.
    fn release(&self, change: impl FnOnce(&mut Holders)) {
        change(&mut self.holders.lock());
        self.freed.notify_all();
    }
}

// SAFETY: under the mutex, a reader enters only if there is no writer, and a writer only if there
// is no other holder.
unsafe impl RawRwLockTimed for RawRecursiveRwLock {
    type Duration = Duration;
    type Instant = Instant;

    fn try_lock_shared_for(&self, limit: Duration) -> Option<GuardNoSend> {
        self.wait(limit, |holders| {
            let enters = holders.readers > 0 || !holders.has_writer && holders.waiting_writers == 0;
            holders.readers += usize::from(enters);
            enters
        })
    }

    fn try_lock_exclusive_for(&self, limit: Duration) -> Option<GuardNoSend> {
        self.holders.lock().waiting_writers += 1;
        let taken = self.wait(limit, |holders| {
            holders.readers == 0 && !std::mem::replace(&mut holders.has_writer, true)
        });
        self.release(|holders| holders.waiting_writers -= 1);
        taken
    }

    fn try_lock_shared_until(&self, deadline: Instant) -> Option<GuardNoSend> {
        self.try_lock_shared_for(deadline.saturating_duration_since(Instant::now()))
    }

    fn try_lock_exclusive_until(&self, deadline: Instant) -> Option<GuardNoSend> {
        self.try_lock_exclusive_for(deadline.saturating_duration_since(Instant::now()))
    }
}

// SAFETY: these take the lock only through the methods above.
unsafe impl lock_api::RawRwLock for RawRecursiveRwLock {
    const INIT: Self = Self {
        holders: Mutex::new(Holders { readers: 0, has_writer: false, waiting_writers: 0 }),
        freed: Condvar::new(),
    };

    type SharedGuard = GuardNoSend;
    type ExclusiveGuard = GuardNoSend;

    fn lock_shared(&self) -> GuardNoSend {
        loop {
            if let Some(guard) = self.try_lock_shared_for(Duration::MAX) {
                return guard;
            }
        }
    }

    fn lock_exclusive(&self) -> GuardNoSend {
        loop {
            if let Some(guard) = self.try_lock_exclusive_for(Duration::MAX) {
                return guard;
            }
        }
    }

    fn try_lock_shared(&self) -> Option<GuardNoSend> {
        self.try_lock_shared_for(Duration::ZERO)
    }

    fn try_lock_exclusive(&self) -> Option<GuardNoSend> {
        self.try_lock_exclusive_for(Duration::ZERO)
    }

    unsafe fn unlock_shared(&self, _: GuardNoSend) {
        self.release(|holders| holders.readers -= 1);
    }

    unsafe fn unlock_exclusive(&self, _: GuardNoSend) {
        self.release(|holders| holders.has_writer = false);
    }

    fn is_locked(&self) -> bool {
        let holders = self.holders.lock();
        holders.has_writer || holders.readers > 0
    }

    fn is_locked_exclusive(&self) -> bool {
        self.holders.lock().has_writer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_enters_again_while_a_writer_waits() {
        let lock = RecursiveRwLock::new(0);
        let moment = Duration::from_millis(1);
        std::thread::scope(|scope| {
            let first = lock.read();
            assert!(lock.try_write_for(moment).is_none());
            let writer = scope.spawn(|| *lock.write() += 1);
            // SAFETY: this only looks at the raw lock.
            while unsafe { lock.raw() }.holders.lock().waiting_writers == 0 {
                std::thread::yield_now();
            }
            assert_eq!((*first, *lock.read()), (0, 0));
            drop(first);
            assert_eq!(*lock.read(), 1, "the writer comes before a new first reader");
            writer.join().unwrap();
        });
        let written = lock.write();
        assert!(lock.try_read_for(moment).is_none() && lock.try_write().is_none());
        drop(written);
        assert!(lock.try_read().is_some());
    }
}
