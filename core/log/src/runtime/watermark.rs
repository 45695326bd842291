//! A position that only moves forward. Threads and tasks can wait until it has passed a value.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Waker;
use std::time::Instant;

use crate::runtime::service::{Signal, catch_panic};
use crate::sys::Origin;
use crate::sys::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering, fence};
use crate::sys::sync::{Condvar, Mutex};

/// A position in the log. A thread that reads a value also sees everything that was written before
/// the value was set.
#[derive(Debug, Default)]
pub struct Watermark {
    value: AtomicU64,
    /// The number of waiting threads and registered wakers, and a dispatcher that sleeps.
    waiters: AtomicUsize,
    closed: AtomicBool,
    registered: Mutex<Registered>,
    moved: Condvar,
}

/// The registered wakers, and the reader that dispatches. Each waker has the position that must be
/// exceeded.
#[derive(Debug, Default)]
struct Registered {
    next_number: u64,
    wakers: BTreeMap<u64, (u64, Waker)>,
    reader: DispatchingReader,
    /// The signal of the dispatcher, if it has checked the position and was not woken since.
    dispatcher: Option<Arc<Signal>>,
}

/// The state of the reader that dispatches in place of the dispatcher thread.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum DispatchingReader {
    #[default]
    Absent,
    Waits,
    /// A move of the position has woken the thread, but the thread has not run yet.
    Called,
}

/// Wakers of tasks. Call them without holding a lock, because a waker can run any code.
#[derive(Debug, Default)]
#[must_use = "tasks wait to be woken"]
pub struct Woken(Vec<Waker>);

impl From<Vec<Waker>> for Woken {
    fn from(wakers: Vec<Waker>) -> Self {
        Self(wakers)
    }
}

impl Woken {
    /// Calls the wakers. If one panics, the others are still called.
    pub fn wake_all(self) {
        for waker in self.0 {
            if let Err(message) = catch_panic(|| waker.wake()) {
                tracing::error!(message, "a waker panicked");
            }
        }
    }

    /// Adds the wakers of another watermark.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }
}

/// A registered waker. It is removed when this is dropped.
#[derive(Debug)]
pub struct Registration {
    mark: Arc<Watermark>,
    number: u64,
    origin: Origin,
}

impl Drop for Registration {
    fn drop(&mut self) {
        if self.origin.is_parent() {
            // In a forked child, the lock may be held by a thread that does not exist here.
            return;
        }
        // The waker is dropped after the lock is released, because its drop can run any code.
        let forgotten = self.mark.registered.lock().wakers.remove(&self.number);
        if forgotten.is_some() {
            self.mark.waiters.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl Watermark {
    /// The position.
    pub fn get(&self) -> u64 {
        self.value.load(Ordering::Acquire)
    }

    /// Moves the position forward to `value`. A smaller value changes nothing.
    #[inline(always)]
    pub fn advance(&self, value: u64) {
        if self.moves(value) {
            self.wake(false).wake_all();
        }
    }

    /// Moves the position forward by one, for a watermark that counts events.
    pub fn count_up(&self) {
        // As in `moves`, either the waiter sees the new value, or this thread sees the waiter.
        self.value.fetch_add(1, Ordering::SeqCst);
        if self.waiters.load(Ordering::SeqCst) > 0 {
            self.wake(false).wake_all();
        }
    }

    /// Like [`Watermark::advance`], but leaves it to the caller to wake the tasks.
    pub fn advance_quietly(&self, value: u64) -> Woken {
        if self.moves(value) { self.wake(false) } else { Woken::default() }
    }

    /// Moves the position forward. Returns whether it has moved and there may be waiters.
    #[inline]
    fn moves(&self, value: u64) -> bool {
        // These two accesses need no fence between them, which would cost as much as they do. They
        // pair with the fences in `wait` and `register`. So either the waiter sees the new value,
        // or this thread sees the number of waiters.
        let moved = self.value.fetch_max(value, Ordering::SeqCst) < value;
        moved && self.waiters.load(Ordering::SeqCst) > 0
    }

    /// Sets the position, also to a smaller value. Call this only while no other thread uses the
    /// queue.
    pub fn reset(&self, value: u64) {
        self.value.store(value, Ordering::Release);
    }

    /// Ends all waits, now and in the future.
    pub fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.wake(true).wake_all();
    }

    /// Whether [`Watermark::close`] was called.
    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Wakes waiting threads, and returns the wakers of the tasks whose wait is over.
    ///
    /// While a reader waits that dispatches, the dispatcher thread is not woken. There are two
    /// exceptions: an earlier move has woken the reader and it has not run since, or `everybody` is
    /// true.
    #[cold]
    fn wake(&self, everybody: bool) -> Woken {
        // Pairs with the same fences as the accesses in `moves`, for changes before this call.
        fence(Ordering::SeqCst);
        if self.waiters.load(Ordering::Relaxed) == 0 {
            return Woken::default();
        }
        // Without this lock, a waiter between its check and its sleep would be missed.
        let mut registered = self.registered.lock();
        let value = self.get();
        let closed = self.is_closed();
        let due = registered.wakers.extract_if(.., |_, (position, _)| closed || *position < value);
        let woken: Vec<_> = due.map(|(_, (_, waker))| waker).collect();
        let wakes_dispatcher = everybody || registered.reader != DispatchingReader::Waits;
        if registered.reader == DispatchingReader::Waits {
            registered.reader = DispatchingReader::Called;
        }
        let dispatcher = registered.dispatcher.take_if(|_| wakes_dispatcher);
        drop(registered);
        self.waiters.fetch_sub(woken.len() + usize::from(dispatcher.is_some()), Ordering::Relaxed);
        self.moved.notify_all();
        if let Some(dispatcher) = dispatcher {
            dispatcher.wakeup();
        }
        Woken(woken)
    }

    /// Registers a waker. It is called once, when the position exceeds `position` or the watermark
    /// is closed. `None` if that is the case already.
    pub fn register(self: &Arc<Self>, position: u64, waker: Waker) -> Option<Registration> {
        self.waiters.fetch_add(1, Ordering::Relaxed);
        let mut registered = self.registered.lock();
        let number = registered.next_number;
        registered.next_number += 1;
        registered.wakers.insert(number, (position, waker));
        drop(registered);
        fence(Ordering::SeqCst);
        let registration = Registration { mark: Arc::clone(self), number, origin: Origin::here() };
        let waits = self.get() <= position && !self.is_closed();
        waits.then_some(registration)
    }

    /// The number of waiters. A thread counts before it has checked the position and sleeps.
    #[cfg(test)]
    pub(crate) fn waiters(&self) -> usize {
        self.waiters.load(Ordering::Relaxed)
    }

    /// Whether a reader waits that dispatches.
    #[cfg(any(test, feature = "test-hooks"))]
    fn has_dispatching_reader(&self) -> bool {
        self.registered.lock().reader == DispatchingReader::Waits
    }

    /// Whether the dispatcher thread sleeps, so that it sees a move only if that wakes it.
    #[cfg(any(test, feature = "test-hooks"))]
    fn has_sleeping_dispatcher(&self) -> bool {
        self.registered.lock().dispatcher.is_some()
    }

    /// Wakes all waiting threads, so that each checks again whether to give up.
    pub fn interrupt(&self) {
        self.wake(true).wake_all();
    }

    /// Like [`Watermark::interrupt`], but wakes all tasks, too.
    pub fn interrupt_all(&self) {
        let wakers = std::mem::take(&mut self.registered.lock().wakers);
        self.waiters.fetch_sub(wakers.len(), Ordering::Relaxed);
        Woken(wakers.into_values().map(|(_, waker)| waker).collect()).wake_all();
        self.interrupt();
    }

    /// Waits until the position exceeds `position`. Returns false if the deadline passes or the
    /// watermark is closed before that.
    pub fn wait_past(&self, position: u64, deadline: Option<Instant>) -> bool {
        self.wait_past_unless(position, deadline, || false)
    }

    /// Like [`Watermark::wait_past`], but stops when `give_up` returns true. Each
    /// [`Watermark::interrupt`] makes it call `give_up` again.
    pub fn wait_past_unless(
        &self,
        position: u64,
        deadline: Option<Instant>,
        give_up: impl Fn() -> bool,
    ) -> bool {
        self.wait(position, deadline, give_up, |_, _| {})
    }

    /// Wakes the dispatcher once, at the next move or interrupt. A move does not wake it while a
    /// reader waits that dispatches in its place. False if the position exceeds `done` already.
    pub fn register_dispatcher(&self, done: u64, signal: &Arc<Signal>) -> bool {
        let mut registered = self.registered.lock();
        if registered.dispatcher.take().is_none() {
            self.waiters.fetch_add(1, Ordering::Relaxed);
        }
        fence(Ordering::SeqCst);
        if self.get() > done {
            self.waiters.fetch_sub(1, Ordering::Relaxed);
            return false;
        }
        registered.dispatcher = Some(Arc::clone(signal));
        true
    }

    /// Like [`Watermark::wait_past_unless`], for a reader that dispatches in place of the
    /// dispatcher thread. The reader is woken first, alone. If it stops with work left, it must
    /// call [`Watermark::interrupt`] to wake the dispatcher thread.
    pub fn wait_as_dispatching_reader(
        &self,
        position: u64,
        deadline: Option<Instant>,
        give_up: impl Fn() -> bool,
    ) -> bool {
        self.wait(position, deadline, give_up, |registered, waits| {
            registered.reader =
                if waits { DispatchingReader::Waits } else { DispatchingReader::Absent };
        })
    }

    /// Calls `mark` under the lock, with true before the thread sleeps and with false after it has
    /// woken.
    fn wait(
        &self,
        position: u64,
        deadline: Option<Instant>,
        give_up: impl Fn() -> bool,
        mark: impl Fn(&mut Registered, bool),
    ) -> bool {
        if self.get() > position {
            return true;
        }
        self.waiters.fetch_add(1, Ordering::Relaxed);
        fence(Ordering::SeqCst);
        let mut guard = self.registered.lock();
        let mut in_time = true;
        while in_time && self.get() <= position && !self.is_closed() && !give_up() {
            mark(&mut guard, true);
            in_time = match deadline {
                None => {
                    self.moved.wait(&mut guard);
                    true
                }
                Some(deadline) => !self.moved.wait_until(&mut guard, deadline).timed_out(),
            };
            mark(&mut guard, false);
        }
        drop(guard);
        self.waiters.fetch_sub(1, Ordering::Relaxed);
        self.get() > position
    }
}

/// A watermark that its holder can read and wait for, but not move or close. The log hands out its
/// positions so. The methods are those of [`Watermark`].
#[derive(Debug, Default, Clone)]
pub struct ReadOnlyWatermark(Arc<Watermark>);

impl From<Arc<Watermark>> for ReadOnlyWatermark {
    fn from(mark: Arc<Watermark>) -> Self {
        Self(mark)
    }
}

impl ReadOnlyWatermark {
    /// For the log itself, which moves and closes its positions.
    #[inline(always)]
    pub(crate) fn writable(&self) -> &Watermark {
        &self.0
    }

    #[inline(always)]
    pub fn get(&self) -> u64 {
        self.0.get()
    }

    pub fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    pub fn register(&self, position: u64, waker: Waker) -> Option<Registration> {
        self.0.register(position, waker)
    }

    pub fn interrupt(&self) {
        self.0.interrupt();
    }

    pub fn wait_past(&self, position: u64, deadline: Option<Instant>) -> bool {
        self.0.wait_past(position, deadline)
    }

    pub fn wait_past_unless(
        &self,
        position: u64,
        deadline: Option<Instant>,
        give_up: impl Fn() -> bool,
    ) -> bool {
        self.0.wait_past_unless(position, deadline, give_up)
    }

    pub fn register_dispatcher(&self, done: u64, signal: &Arc<Signal>) -> bool {
        self.0.register_dispatcher(done, signal)
    }

    pub fn wait_as_dispatching_reader(
        &self,
        position: u64,
        deadline: Option<Instant>,
        give_up: impl Fn() -> bool,
    ) -> bool {
        self.0.wait_as_dispatching_reader(position, deadline, give_up)
    }

    /// Whether a reader waits that dispatches, while the dispatcher thread sleeps.
    #[cfg(any(test, feature = "test-hooks"))]
    pub fn has_reader_in_place_of_dispatcher(&self) -> bool {
        self.0.has_dispatching_reader() && self.0.has_sleeping_dispatcher()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_watermark_never_moves_back() {
        let mark = Watermark::default();
        mark.advance(10);
        mark.advance(7);
        assert_eq!(mark.get(), 10);
        assert!(mark.wait_past(9, None));
        assert!(!mark.wait_past(10, Some(Instant::now() + Duration::from_millis(1))));
    }

    #[test]
    fn no_move_is_missed_and_closing_wakes() {
        let mark = Watermark::default();
        std::thread::scope(|scope| {
            let waiter = scope.spawn(|| (0..5000).all(|position| mark.wait_past(position, None)));
            for value in 1..=5000 {
                mark.advance(value);
            }
            assert!(waiter.join().unwrap());
            let closed = scope.spawn(|| mark.wait_past(u64::MAX, None));
            mark.close();
            assert!(!closed.join().unwrap());
        });
    }

    /// The dispatcher thread is woken if no reader dispatches, or if that reader was woken before
    /// and has not run since.
    #[test]
    fn a_dispatching_reader_is_woken_alone_once() {
        let mark = Watermark::default();
        let dispatcher = Arc::<Signal>::default();
        assert!(mark.register_dispatcher(0, &dispatcher));
        // The reader is slow and never runs.
        mark.registered.lock().reader = DispatchingReader::Waits;
        mark.waiters.fetch_add(1, Ordering::Relaxed);
        mark.advance(1);
        assert_eq!(mark.registered.lock().reader, DispatchingReader::Called);
        assert!(dispatcher.poll(true).is_none(), "both were woken");
        mark.advance(2);
        assert!(dispatcher.poll(true).is_some());
        assert!(!mark.register_dispatcher(1, &dispatcher));
        assert_eq!(mark.waiters(), 1);
        mark.registered.lock().reader = DispatchingReader::Waits;
        assert!(mark.register_dispatcher(2, &dispatcher));
        mark.interrupt();
        assert!(dispatcher.poll(true).is_some());
    }

    #[test]
    fn a_reader_dispatches_only_while_it_waits() {
        let mark = Watermark::default();
        let soon = Some(Instant::now() + Duration::from_millis(1));
        assert!(!mark.wait_as_dispatching_reader(0, soon, || false));
        assert_eq!((mark.registered.lock().reader, mark.waiters()), (DispatchingReader::Absent, 0));
        std::thread::scope(|scope| {
            let reader = scope.spawn(|| mark.wait_as_dispatching_reader(0, None, || false));
            while !mark.has_dispatching_reader() {
                std::thread::yield_now();
            }
            mark.advance(1);
            assert!(reader.join().unwrap());
        });
        assert_eq!((mark.registered.lock().reader, mark.waiters()), (DispatchingReader::Absent, 0));
    }

    struct Counter(AtomicUsize);

    impl std::task::Wake for Counter {
        fn wake(self: Arc<Self>) {
            assert!(self.0.fetch_add(1, Ordering::Relaxed) < 10, "a waker's own fault");
        }
    }

    fn waker(count: usize) -> (Arc<Counter>, Waker) {
        let counter = Arc::new(Counter(AtomicUsize::new(count)));
        (Arc::clone(&counter), Waker::from(counter))
    }

    #[test]
    fn a_task_is_woken_once_when_the_position_is_exceeded() {
        let mark = Arc::new(Watermark::default());
        let (woken, waker) = waker(0);
        let count = || woken.0.load(Ordering::Relaxed);
        let first = mark.register(4, waker.clone()).unwrap();
        let second = mark.register(5, waker.clone()).unwrap();
        mark.advance(4);
        assert_eq!((count(), mark.waiters()), (0, 2));
        mark.advance(5);
        assert_eq!((count(), mark.waiters()), (1, 1));
        assert!(mark.register(4, waker.clone()).is_none());
        drop(first);
        assert_eq!(mark.waiters(), 1);
        drop(second);
        mark.advance(9);
        assert_eq!((count(), mark.waiters()), (1, 0));
        let third = mark.register(u64::MAX, waker.clone()).unwrap();
        mark.close();
        assert_eq!((count(), mark.waiters()), (2, 0));
        assert!(mark.register(u64::MAX, waker).is_none());
        drop(third);
    }

    #[test]
    fn a_waker_that_panics_keeps_nobody_from_being_woken() {
        let mark = Arc::new(Watermark::default());
        let (_, bad) = waker(10);
        let (woken, good) = waker(0);
        let waiting = [bad, good].map(|waker| mark.register(0, waker).unwrap());
        mark.advance(1);
        assert_eq!(woken.0.load(Ordering::Relaxed), 1);
        assert_eq!(mark.waiters(), 0);
        drop(waiting);
    }

    /// A task that checks the position, registers and sleeps until it is woken never misses a move.
    #[test]
    fn no_move_is_missed_by_a_task() {
        struct Unpark(std::thread::Thread);
        impl std::task::Wake for Unpark {
            fn wake(self: Arc<Self>) {
                self.0.unpark();
            }
        }
        const MOVES: u64 = 20_000;
        const PATIENCE: std::time::Duration = std::time::Duration::from_secs(60);
        let mark = Arc::new(Watermark::default());
        let seen = AtomicU64::new(0);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
                for position in 0..MOVES {
                    seen.store(position, Ordering::Release);
                    while mark.get() <= position {
                        if let Some(_registration) = mark.register(position, waker.clone()) {
                            let slept = Instant::now();
                            std::thread::park_timeout(PATIENCE);
                            assert!(slept.elapsed() < PATIENCE, "a wakeup was lost");
                        }
                    }
                }
            });
            // Each move happens while the task checks the position or registers.
            for value in 1..=MOVES {
                while seen.load(Ordering::Acquire) + 1 < value {
                    std::hint::spin_loop();
                }
                (0..value % 200).for_each(|_| std::hint::spin_loop());
                mark.advance(value);
            }
        });
        assert_eq!(mark.waiters(), 0);
    }
}
