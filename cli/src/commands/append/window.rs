//! The appends of one thread that are not acknowledged yet.

use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use cairnlog::{Completion, CompletionSink};
use parking_lot::{Condvar, Mutex};

/// How often a waiting thread checks whether to stop.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// An append that is not acknowledged yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InFlight {
    /// The number of the input line.
    pub(crate) line: u64,
    pub(crate) body_bytes: u64,
    /// The time of the append call.
    pub(crate) started: Instant,
}

struct Slots {
    in_flight: Vec<Option<InFlight>>,
    free: Vec<usize>,
}

/// A fixed number of slots for appends in flight. The token of an append is the number of its slot.
pub(crate) struct Window {
    slots: Mutex<Slots>,
    freed: Condvar,
}

impl Window {
    pub(crate) fn new(size: usize) -> Arc<Self> {
        Arc::new(Self {
            slots: Mutex::new(Slots {
                in_flight: vec![None; size],
                free: (0..size).rev().collect(),
            }),
            freed: Condvar::new(),
        })
    }

    /// Takes a free slot. If there is none, waits for one while `goes_on` returns true.
    pub(crate) fn take(&self, append: InFlight, goes_on: impl Fn() -> bool) -> Option<u64> {
        let mut slots = self.slots.lock();
        loop {
            if let Some(slot) = slots.free.pop() {
                if let Some(entry) = slots.in_flight.get_mut(slot) {
                    *entry = Some(append);
                }
                return Some(slot as u64);
            }
            if !goes_on() {
                return None;
            }
            self.freed.wait_for(&mut slots, POLL_INTERVAL);
        }
    }

    /// Frees a slot and returns its append.
    pub(crate) fn give_back(&self, token: u64) -> Option<InFlight> {
        let slot = usize::try_from(token).ok()?;
        let mut slots = self.slots.lock();
        let append = slots.in_flight.get_mut(slot)?.take()?;
        slots.free.push(slot);
        drop(slots);
        self.freed.notify_one();
        Some(append)
    }

    /// Waits until all slots are free, or until `goes_on` returns false.
    pub(crate) fn drain(&self, goes_on: impl Fn() -> bool) {
        let mut slots = self.slots.lock();
        while slots.free.len() < slots.in_flight.len() && goes_on() {
            self.freed.wait_for(&mut slots, POLL_INTERVAL);
        }
    }
}

/// An event for the acknowledging thread.
pub(crate) enum Event {
    /// Appends of this window were completed at this time.
    Completed(Arc<Window>, Vec<Completion>, Instant),
    /// No more completions follow.
    End,
}

/// Passes completions to the acknowledging thread, so that the store's thread never waits for an
/// output.
pub(crate) struct AcknowledgingSink {
    pub(crate) window: Arc<Window>,
    pub(crate) events: Mutex<Sender<Event>>,
}

impl CompletionSink for AcknowledgingSink {
    fn complete(&self, group: Vec<Completion>) {
        let events = self.events.lock();
        // The receiver is gone only if the command has given up.
        let _ = events.send(Event::Completed(Arc::clone(&self.window), group, Instant::now()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(line: u64) -> InFlight {
        InFlight { line, body_bytes: 1, started: Instant::now() }
    }

    #[test]
    fn a_full_window_waits_and_a_free_one_does_not() {
        let window = Window::new(2);
        let first = window.take(append(1), || true).unwrap();
        let second = window.take(append(2), || true).unwrap();
        assert_ne!(first, second);
        assert_eq!(window.take(append(3), || false), None);
        assert_eq!(window.give_back(second).unwrap().line, 2);
        assert!(window.give_back(second).is_none());
        assert_eq!(window.take(append(3), || false), Some(second));
        let other = Arc::clone(&window);
        let waiter = std::thread::spawn(move || other.take(append(4), || true));
        window.give_back(first);
        assert_eq!(waiter.join().unwrap(), Some(first));
    }
}
