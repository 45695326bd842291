//! The signals of services, and the threads of those that keep one. Each signal has one mutex with
//! a condition variable, so that no wakeup is lost.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, Instant};

use crate::runtime::error::{Error, Result};
use crate::sys::sync::atomic::{AtomicBool, Ordering};
use crate::sys::sync::thread::{self, Builder, JoinHandle, ThreadId};
use crate::sys::sync::{Condvar, Mutex};
use crate::sys::{Origin, ProgramSignals, ordinary_stack_bytes, without_signals};
use crate::types::status::Status;

/// Why a wait ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wake {
    /// [`Signal::wakeup`] was called since the last wait ended.
    Notified,
    /// The time ran out.
    TimedOut,
    /// The service must end.
    Stopped,
}

#[derive(Debug, Default)]
struct SignalState {
    notified: bool,
    stopped: bool,
    /// Of a service that waits without a thread, and whether a wakeup ends its wait.
    waker: Option<(Waker, bool)>,
}

impl SignalState {
    fn poll(&mut self, takes_wakeups: bool) -> Option<Wake> {
        if takes_wakeups && std::mem::take(&mut self.notified) {
            return Some(Wake::Notified);
        }
        self.stopped.then_some(Wake::Stopped)
    }
}

/// The service waits on this, and other threads wake it. Wakeups while the service works count as
/// one, which ends its next wait at once.
#[derive(Debug, Default)]
pub struct Signal {
    state: Mutex<SignalState>,
    changed: Condvar,
}

impl Signal {
    /// Wakes the service.
    pub fn wakeup(&self) {
        let mut state = self.state.lock();
        if !state.notified {
            state.notified = true;
            self.changed.notify_one();
            let waker = state.waker.take_if(|(_, takes_wakeups)| *takes_wakeups);
            drop(state);
            if let Some((waker, _)) = waker {
                waker.wake();
            }
        }
    }

    /// Tells the service to end.
    pub fn stop(&self) {
        let mut state = self.state.lock();
        state.stopped = true;
        let waker = state.waker.take();
        drop(state);
        self.changed.notify_one();
        if let Some((waker, _)) = waker {
            waker.wake();
        }
    }

    /// Ends a wait, or without `takes_wakeups` a rest, if the signal has a reason for that.
    pub(crate) fn poll(&self, takes_wakeups: bool) -> Option<Wake> {
        self.state.lock().poll(takes_wakeups)
    }

    /// Calls a waker once, when [`Signal::poll`] has a reason. False if it has one already.
    pub(crate) fn register(&self, takes_wakeups: bool, waker: &Waker) -> bool {
        let mut state = self.state.lock();
        let waits = !(state.stopped || takes_wakeups && state.notified);
        state.waker = waits.then(|| (waker.clone(), takes_wakeups));
        waits
    }

    /// Whether the service must end.
    pub fn is_stopped(&self) -> bool {
        self.state.lock().stopped
    }

    /// Sleeps for `limit`, and ignores wakeups. Returns true at once if the service must end.
    pub fn rest(&self, limit: Duration) -> bool {
        let deadline = Instant::now() + limit;
        let mut state = self.state.lock();
        while !state.stopped && !self.changed.wait_until(&mut state, deadline).timed_out() {}
        state.stopped
    }

    /// Waits for a wakeup, or until `limit` has passed.
    pub fn wait(&self, limit: Option<Duration>) -> Wake {
        let deadline = limit.map(|limit| Instant::now() + limit);
        let mut state = self.state.lock();
        loop {
            if let Some(wake) = state.poll(true) {
                return wake;
            }
            match deadline {
                None => self.changed.wait(&mut state),
                Some(deadline) => {
                    if self.changed.wait_until(&mut state, deadline).timed_out() {
                        return state.poll(true).unwrap_or(Wake::TimedOut);
                    }
                }
            }
        }
    }
}

/// Starts a thread that takes none of the program's signals.
pub(crate) fn spawn(
    thread: Builder,
    name: &str,
    run: Box<dyn FnOnce() + Send>,
) -> Result<JoinHandle<()>> {
    without_signals(|| thread.name(name.to_owned()).spawn(run)).map_err(|source| {
        Error::io(format!("cannot start the thread {name}"), source)
            .with_status(Status::OutOfMemory)
    })
}

/// The thread of a service that waits for a socket, or calls the program. Others use the pool.
#[derive(Debug)]
pub struct ServiceThread {
    signal: Arc<Signal>,
    id: ThreadId,
    thread: Mutex<Option<JoinHandle<()>>>,
    origin: Origin,
}

impl ServiceThread {
    /// Starts a thread with this name. If `body` panics, this calls `on_panic` with the message.
    pub fn start(
        name: &str,
        signal: Arc<Signal>,
        body: impl FnOnce(&Signal) + Send + 'static,
        on_panic: impl FnOnce(String) + Send + 'static,
    ) -> Result<Self> {
        Self::start_boxed(Builder::new(), name, signal, Box::new(body), Box::new(on_panic))
    }

    /// This is not generic, so that it is compiled once.
    fn start_boxed(
        thread: Builder,
        name: &str,
        signal: Arc<Signal>,
        body: Box<dyn FnOnce(&Signal) + Send>,
        on_panic: Box<dyn FnOnce(String) + Send>,
    ) -> Result<Self> {
        let shared = Arc::clone(&signal);
        let run = move || {
            if let Err(message) = catch_panic(|| body(&shared)) {
                on_panic(message);
            }
        };
        let thread = spawn(thread, name, Box::new(run))?;
        let id = thread.thread().id();
        let thread = Mutex::new(Some(thread));
        Ok(Self { signal, id, thread, origin: Origin::here() })
    }

    /// Like [`ServiceThread::start`], for a `body` that calls functions of the program. The thread
    /// takes the same signals as the one that starts it, and has the stack of an ordinary thread.
    pub fn start_for_program(
        name: &str,
        signal: Arc<Signal>,
        body: impl FnOnce(&Signal) + Send + 'static,
        on_panic: impl FnOnce(String) + Send + 'static,
    ) -> Result<Self> {
        let signals = ProgramSignals::of_this_thread();
        let body = move |signal: &Signal| {
            signals.use_here();
            body(signal);
        };
        let thread = Builder::new().stack_size(ordinary_stack_bytes());
        Self::start_boxed(thread, name, signal, Box::new(body), Box::new(on_panic))
    }

    pub fn wakeup(&self) {
        self.signal.wakeup();
    }

    /// Whether the caller runs on the thread of the service.
    pub fn is_current(&self) -> bool {
        thread::current().id() == self.id
    }

    /// Tells the service to end, and does not wait for that.
    pub fn stop(&self) {
        self.signal.stop();
    }

    /// From now on, nothing waits for the thread.
    pub fn detach(&self) {
        self.thread.lock().take();
    }

    /// Tells the service to end, and waits until its thread has ended. Several threads can call
    /// this at once. On the thread of the service itself, it does not wait.
    pub fn stop_and_join(&self) {
        self.signal.stop();
        if self.is_current() {
            return;
        }
        // Other callers wait for this lock until the thread has ended.
        let mut thread = self.thread.lock();
        if let Some(thread) = thread.take() {
            // The thread catches its panics, so `join` returns no error.
            let _ = thread.join();
        }
    }
}

impl Drop for ServiceThread {
    /// Ends the service if the store could not be opened. An open store has ended its services
    /// before this. In a forked child they belong to the parent.
    fn drop(&mut self) {
        if !self.origin.is_parent() {
            self.stop_and_join();
        }
    }
}

/// A thread that starts when it is first needed.
#[derive(Debug, Default)]
pub struct OnDemandThread {
    signal: Arc<Signal>,
    started: AtomicBool,
    state: Mutex<OnDemandState>,
}

#[derive(Debug, Default)]
struct OnDemandState {
    thread: Option<ServiceThread>,
    stopped: bool,
}

impl OnDemandThread {
    /// Wakes the thread. The first call starts it, with `start`. If that fails, the next call tries
    /// again.
    pub fn wakeup(&self, start: impl FnOnce(Arc<Signal>) -> Result<ServiceThread>) -> Result<()> {
        self.signal.wakeup();
        self.start(start)
    }

    /// Starts the thread with `start`, unless it was started or stopped.
    #[inline]
    pub fn start(&self, start: impl FnOnce(Arc<Signal>) -> Result<ServiceThread>) -> Result<()> {
        if self.is_started() {
            return Ok(());
        }
        let mut state = self.state.lock();
        if !state.stopped && state.thread.is_none() {
            state.thread = Some(start(Arc::clone(&self.signal))?);
            self.started.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// The signal for which the thread waits.
    pub fn signal(&self) -> &Signal {
        &self.signal
    }

    /// Whether the thread was started.
    pub fn is_started(&self) -> bool {
        self.started.load(Ordering::Acquire)
    }

    /// Whether [`OnDemandThread::stop_and_join`] was called.
    pub fn is_stopped(&self) -> bool {
        self.state.lock().stopped
    }

    /// Ends the thread, and waits for that. It never starts again.
    pub fn stop_and_join(&self) {
        let thread = {
            let mut state = self.state.lock();
            state.stopped = true;
            state.thread.take()
        };
        if let Some(thread) = thread {
            thread.stop_and_join();
        }
    }
}

/// How often the value of a panic may panic when it is dropped.
const MAX_PANICS: usize = 3;

/// Calls `body`. If it panics, the error is the message of the panic.
pub fn catch_panic<T>(body: impl FnOnce() -> T) -> std::result::Result<T, String> {
    catch_unwind(AssertUnwindSafe(body)).map_err(panic_message)
}

/// The message of a panic. Also drops the value that the panic carried. This drop may panic again,
/// because the value can be of a type of the caller.
fn panic_message(cause: Box<dyn Any + Send>) -> String {
    let text = cause.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| cause.downcast_ref::<String>().cloned());
    let mut carried = Some(cause);
    for _ in 0..MAX_PANICS {
        let Some(cause) = carried.take() else { break };
        carried = catch_unwind(AssertUnwindSafe(|| drop(cause))).err();
    }
    // A value that panics more often is never dropped.
    std::mem::forget(carried);
    text.unwrap_or_else(|| "a panic without a message".to_owned())
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    /// A wakeup that comes while the service works must end its next wait at once. RocketMQ's
    /// `ServiceThread` loses a wakeup that comes between its failed flag test and its latch reset.
    /// Then it sleeps its full interval (F12).
    #[test]
    fn no_wakeup_is_lost() {
        let signal = Arc::new(Signal::default());
        let (ran, runs) = mpsc::channel();
        let thread = ServiceThread::start(
            "test",
            Arc::clone(&signal),
            move |signal| while signal.wait(None) == Wake::Notified && ran.send(()).is_ok() {},
            |_| {},
        )
        .unwrap();
        for _ in 0..20_000 {
            signal.wakeup();
            runs.recv_timeout(Duration::from_secs(60)).expect("the wakeup was lost");
        }
        thread.stop_and_join();
    }

    #[test]
    fn a_wakeup_before_the_stop_is_still_served() {
        let signal = Signal::default();
        signal.wakeup();
        signal.stop();
        assert_eq!(signal.wait(None), Wake::Notified);
        assert_eq!(signal.wait(None), Wake::Stopped);
        let signal = Signal::default();
        assert_eq!(signal.wait(Some(Duration::from_millis(1))), Wake::TimedOut);
    }

    /// The value that a panic carried must be dropped, otherwise each panic leaks memory. If the
    /// drop panics, too, this must not end the thread.
    #[test]
    fn what_a_panic_carried_is_dropped_even_if_that_panics() {
        struct Carried {
            again: bool,
            _held: Arc<()>,
        }
        impl Drop for Carried {
            fn drop(&mut self) {
                assert!(!self.again, "once more");
            }
        }
        for again in [false, true] {
            let held = Arc::new(());
            let carried = Carried { again, _held: Arc::clone(&held) };
            let cause = catch_unwind(AssertUnwindSafe(|| std::panic::panic_any(carried)));
            assert_eq!(panic_message(cause.unwrap_err()), "a panic without a message");
            assert_eq!(Arc::strong_count(&held), 1, "it was not dropped");
        }
    }

    #[test]
    fn a_panic_is_told() {
        let (told, panics) = mpsc::channel();
        let thread = ServiceThread::start(
            "test",
            Arc::default(),
            |_| panic!("on purpose"),
            move |message| told.send(message).unwrap(),
        )
        .unwrap();
        assert_eq!(panics.recv().unwrap(), "on purpose");
        thread.stop_and_join();
    }
}
