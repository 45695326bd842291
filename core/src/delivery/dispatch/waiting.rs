//! Lets a reader that waits for messages dispatch them.
//!
//! A waiting reader has nothing else to do. So one of them dispatches in place of the dispatcher
//! thread until its own message is there. An append then wakes this reader directly, and not a
//! thread that must wake the reader. Meanwhile the dispatcher thread sleeps. It takes over if the
//! reader stops with work left, or is slow to wake.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use super::Dispatcher;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::catch_panic;
use crate::runtime::watermark::Watermark;
use crate::types::status::Status;

/// Counts a caller as waiting for messages until this is dropped.
#[derive(Debug)]
pub(crate) struct WaitingReader<D: Deref<Target = Dispatcher>>(D);

impl<D: Deref<Target = Dispatcher>> Drop for WaitingReader<D> {
    fn drop(&mut self) {
        self.0.waiting_readers.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The right to dispatch in place of the dispatcher thread.
struct DispatchingReader<'d>(&'d Dispatcher);

impl Drop for DispatchingReader<'_> {
    fn drop(&mut self) {
        let dispatcher = self.0;
        dispatcher.reader_dispatches.store(false, Ordering::Release);
        if dispatcher.dispatched.get() < dispatcher.limit().get() {
            dispatcher.limit().interrupt();
        }
        if dispatcher.waiting_readers.load(Ordering::Relaxed) > 1 {
            // The thread may still rest since a time when no caller waited.
            dispatcher.end_rest();
        }
    }
}

impl Dispatcher {
    /// Counts an async task as waiting for messages until the guard is dropped. It has no thread
    /// that could dispatch.
    pub(crate) fn count_waiting_task(self: &Arc<Self>) -> WaitingReader<Arc<Self>> {
        self.waiting_readers.fetch_add(1, Ordering::Relaxed);
        self.end_rest();
        WaitingReader(Arc::clone(self))
    }

    pub(super) fn has_waiting_readers(&self) -> bool {
        self.waiting_readers.load(Ordering::Relaxed) > 0 || self.parts.metrics.has_remote_reader()
    }

    /// Whether a reader waits for records to dispatch while the thread sleeps.
    #[cfg(test)]
    pub(crate) fn reader_dispatches(&self) -> bool {
        self.limit().has_reader_in_place_of_dispatcher()
    }

    /// Wakes the waiting callers, so that they check whether to give up.
    pub(crate) fn interrupt(&self) {
        self.interrupts.fetch_add(1, Ordering::AcqRel);
        self.limit().interrupt();
        self.dispatched.interrupt();
    }

    /// Wakes all callers that wait for messages, because the messages may not be dispatched at
    /// present.
    pub(super) fn report_failure(&self) {
        self.failures.fetch_add(1, Ordering::AcqRel);
        self.interrupt();
        self.dispatched.interrupt_all();
        self.parts.queues.interrupt();
    }

    /// Dispatches what was appended before this call, for a caller that reads without waiting.
    /// False if that was dispatched already.
    pub(crate) fn refresh(&self) -> bool {
        let limit = self.limit().get();
        if self.dispatched.get() >= limit || self.blocked.lock().is_some() {
            return false;
        }
        self.read_lately.store(true, Ordering::Relaxed);
        while self.dispatched.get() < limit && !self.is_stopping() {
            if self.dispatch_for_thread(limit).is_err() {
                break;
            }
        }
        true
    }

    /// Waits until `mark`, which the dispatcher moves, exceeds `position`. Dispatches meanwhile,
    /// unless another reader does. False if the deadline passes, the mark is closed, or `give_up`
    /// returns true first.
    ///
    /// Callers whose mark is the dispatcher's own position ask `give_up` again after each
    /// [`Dispatcher::interrupt`].
    pub(crate) fn wait_past(
        &self,
        mark: &Watermark,
        position: u64,
        deadline: Option<Instant>,
        give_up: impl Fn() -> bool,
    ) -> bool {
        if mark.get() > position {
            return true;
        }
        self.waiting_readers.fetch_add(1, Ordering::Relaxed);
        let _waiting = WaitingReader(self);
        if let Some(_dispatching) = self.take_over() {
            self.dispatch_until(mark, position, deadline, &give_up);
        }
        mark.wait_past_unless(position, deadline, give_up)
    }

    /// Takes the right to dispatch, unless another reader has it. After a failure, only the
    /// dispatcher thread tries again.
    fn take_over(&self) -> Option<DispatchingReader<'_>> {
        if self.blocked.lock().is_some() {
            return None;
        }
        let taken = self.reader_dispatches.swap(true, Ordering::Acquire);
        (!taken).then_some(DispatchingReader(self))
    }

    /// Dispatches new records until `mark` exceeds `position` or there is another reason to stop.
    fn dispatch_until(
        &self,
        mark: &Watermark,
        position: u64,
        deadline: Option<Instant>,
        give_up: &impl Fn() -> bool,
    ) {
        loop {
            let seen = self.interrupts.load(Ordering::Acquire);
            // This is read before the mark, because dispatching moves the mark first.
            let done = self.dispatched.get();
            if mark.get() > position || mark.is_closed() || self.is_stopping() || give_up() {
                return;
            }
            let limit = self.limit().get();
            if done < limit {
                if self.dispatch_for_thread(limit).is_err() {
                    return;
                }
            } else {
                // `give_up` may do anything, so it must not run under the watermark's lock.
                let stop = || self.is_stopping() || self.interrupts.load(Ordering::Acquire) != seen;
                self.limit().wait_as_dispatching_reader(done, deadline, stop);
            }
            if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                return;
            }
        }
    }

    /// Dispatches one round, unless the dispatcher is stopping. If this panics, the dispatcher
    /// thread does the rest.
    fn dispatch_for_thread(&self, limit: u64) -> Result<()> {
        let run = || {
            let work = self.work.lock();
            if self.is_stopping() { Ok(()) } else { self.run(work, limit, &|| None) }
        };
        let outcome = catch_panic(run).unwrap_or_else(|message| {
            self.parts.fence.raise_after_panic("a reader that dispatched", &message);
            Err(Error::new(Status::Internal, "dispatching panicked"))
        });
        if outcome.is_ok() {
            self.parts.flush.wakeup();
        }
        outcome
    }
}
