//! Lets many threads wait for one event. The system calls for that are most of the cost of a
//! durable append, so the gate saves them in two ways:
//!
//! * *One timer serves all threads.* The first thread with a deadline sleeps with a timer. Threads
//!   with a later deadline sleep without one, until that thread gives up.
//! * *A woken thread wakes the others,* if there are many. Meanwhile the thread that opened the
//!   gate can begin the next sync.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Instant;

use super::Waiters;

const CLOSED: u32 = 0;
/// The gate is closed, and the first deadline has passed. Each thread now needs its own timer.
const CLOSED_AFTER_TIMEOUT: u32 = 1;
const OPEN: u32 = 2;

/// The most threads that [`Gate::open`] wakes itself.
const MAX_WOKEN_DIRECTLY: u32 = 16;

/// A gate that opens once. Threads wait on the word itself. With a lock and a condition variable,
/// each woken thread would have to take the lock.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    state: AtomicU32,
    /// The number of waits that have begun.
    waits: AtomicU32,
    /// The deadline of the thread whose timer also serves the others.
    first_deadline: OnceLock<Instant>,
    /// Whether the next thread that finds the gate open must wake the others.
    others_sleep: AtomicBool,
    waiters: Waiters,
}

impl Gate {
    pub(crate) fn is_open(&self) -> bool {
        self.state.load(Ordering::Acquire) == OPEN
    }

    /// Waits until the gate is open. Returns false if the deadline passes first.
    pub(crate) fn wait(&self, deadline: Option<Instant>) -> bool {
        if self.is_open() {
            return true;
        }
        // Either `open` sees this count, or this thread sees the open gate.
        self.waits.fetch_add(1, Ordering::SeqCst);
        let is_first = deadline.is_some_and(|deadline| self.first_deadline.set(deadline).is_ok());
        let shares_timer = !is_first && self.first_deadline.get().copied() <= deadline;
        loop {
            let state = self.state.load(Ordering::SeqCst);
            if state == OPEN {
                self.wake_others();
                return true;
            }
            let own_deadline = if shares_timer && state == CLOSED { None } else { deadline };
            let left = own_deadline.map(|at| at.saturating_duration_since(Instant::now()));
            if left.is_some_and(|left| left.is_zero()) {
                if is_first {
                    self.end_shared_timer();
                }
                return false;
            }
            // Returns at once if the state has changed since.
            self.waiters.wait(&self.state, state, left);
        }
    }

    /// Opens the gate for ever, and lets all threads continue.
    pub(crate) fn open(&self) {
        let are_many = self.waits.load(Ordering::Relaxed) > MAX_WOKEN_DIRECTLY;
        if are_many {
            self.others_sleep.store(true, Ordering::Relaxed);
        }
        self.state.store(OPEN, Ordering::SeqCst);
        if are_many {
            self.waiters.wake_one(&self.state);
        } else if self.waits.load(Ordering::SeqCst) > 0 {
            self.waiters.wake_all(&self.state);
        }
    }

    fn wake_others(&self) {
        if self.others_sleep.load(Ordering::Relaxed)
            && self.others_sleep.swap(false, Ordering::Relaxed)
        {
            self.waiters.wake_all(&self.state);
        }
    }

    /// Wakes the threads that sleep without a timer, so that they start their own.
    fn end_shared_timer(&self) {
        let order = Ordering::SeqCst;
        if self.state.compare_exchange(CLOSED, CLOSED_AFTER_TIMEOUT, order, order).is_ok() {
            self.waiters.wake_all(&self.state);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::{Receiver, channel};
    use std::thread;
    use std::time::Duration;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);

    /// Starts a thread that waits at the gate. Returns when its wait has begun.
    fn start_waiting(gate: &Arc<Gate>, deadline: Option<Instant>) -> Receiver<bool> {
        let waits = gate.waits.load(Ordering::SeqCst);
        let (sender, outcome) = channel();
        let shared = Arc::clone(gate);
        thread::spawn(move || sender.send(shared.wait(deadline)));
        while gate.waits.load(Ordering::SeqCst) == waits {
            thread::yield_now();
        }
        outcome
    }

    fn after_ms(milliseconds: u64) -> Option<Instant> {
        Some(Instant::now() + Duration::from_millis(milliseconds))
    }

    #[test]
    fn opening_wakes_few_and_many_threads() {
        for threads in [1, MAX_WOKEN_DIRECTLY, MAX_WOKEN_DIRECTLY + 1, 4 * MAX_WOKEN_DIRECTLY] {
            let gate = Arc::default();
            let deadline = |number| if number % 2 == 0 { after_ms(3_600_000) } else { None };
            let outcomes: Vec<_> =
                (0..threads).map(|number| start_waiting(&gate, deadline(number))).collect();
            gate.open();
            for outcome in outcomes {
                assert_eq!(outcome.recv_timeout(PATIENCE), Ok(true), "{threads} threads");
            }
        }
    }

    #[test]
    fn later_deadlines_pass_after_the_first_thread_has_left() {
        let gate = Arc::default();
        let first = start_waiting(&gate, after_ms(100));
        let deadline = after_ms(150);
        let later = start_waiting(&gate, deadline);
        let patient = start_waiting(&gate, after_ms(3_600_000));
        assert_eq!(first.recv_timeout(PATIENCE), Ok(false));
        assert_eq!(later.recv_timeout(PATIENCE), Ok(false));
        assert!(deadline <= Some(Instant::now()), "it gave up with the first thread");
        assert_eq!(start_waiting(&gate, after_ms(1)).recv_timeout(PATIENCE), Ok(false));
        gate.open();
        assert_eq!(patient.recv_timeout(PATIENCE), Ok(true));
    }

    #[test]
    fn an_earlier_deadline_has_its_own_timer() {
        let gate = Arc::default();
        let first = start_waiting(&gate, after_ms(3_600_000));
        while gate.first_deadline.get().is_none() {
            thread::yield_now();
        }
        assert_eq!(start_waiting(&gate, after_ms(1)).recv_timeout(PATIENCE), Ok(false));
        gate.open();
        assert_eq!(first.recv_timeout(PATIENCE), Ok(true));
    }

    /// The one thread that `open` wakes may be about to give up.
    #[test]
    fn no_thread_is_forgotten_while_others_give_up() {
        for round in 0..100 {
            let gate = Arc::default();
            let deadline = after_ms(2);
            let patient = start_waiting(&gate, None);
            let impatient: Vec<_> =
                (0..MAX_WOKEN_DIRECTLY).map(|_| start_waiting(&gate, deadline)).collect();
            let last = start_waiting(&gate, None);
            thread::sleep(Duration::from_micros(20 * round));
            gate.open();
            for outcome in impatient {
                assert!(outcome.recv_timeout(PATIENCE).is_ok());
            }
            assert_eq!(patient.recv_timeout(PATIENCE), Ok(true));
            assert_eq!(last.recv_timeout(PATIENCE), Ok(true));
        }
    }
}
