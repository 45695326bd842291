//! Lets an event loop of asyncio wait for a store without a thread.
//!
//! The store's threads run no Python code for this. They store which tasks to wake, and write a
//! byte to a socket that the loop watches.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::task::{Context, Poll, Wake, Waker};

use cairnlog::bindings::Event;
use pyo3::prelude::*;

use crate::blocking;
use crate::errors::OrRaise;

/// Locks a mutex. `None` if another thread holds it.
pub(crate) fn try_lock<T>(mutex: &Mutex<T>) -> Option<MutexGuard<'_, T>> {
    match mutex.try_lock() {
        Ok(guard) => Some(guard),
        Err(TryLockError::Poisoned(poisoned)) => Some(poisoned.into_inner()),
        Err(TryLockError::WouldBlock) => None,
    }
}

/// The tasks of one event loop that are to be woken, by numbers that the loop gave them.
#[pyclass(frozen, module = "cairnlog._native")]
pub(crate) struct Wakeups {
    shared: Arc<Shared>,
}

struct Shared {
    woken: Mutex<Vec<u64>>,
    /// Is readable while `woken` is not empty.
    event: Event,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Vec<u64>> {
        self.woken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[pymethods]
impl Wakeups {
    #[new]
    fn new() -> PyResult<Self> {
        Ok(Self { shared: Arc::new(Shared { woken: Mutex::default(), event: Event::new()? }) })
    }

    /// The file descriptor that is readable while `take` has something to return.
    fn fileno(&self) -> i32 {
        self.shared.event.number()
    }

    /// Returns the numbers of the tasks to wake, and forgets them.
    fn take(&self) -> Vec<u64> {
        let mut woken = self.shared.lock();
        // This fails if the event is not set.
        let _ = self.shared.event.clear();
        std::mem::take(&mut woken)
    }
}

/// Wakes one task.
struct Task {
    shared: Arc<Shared>,
    number: u64,
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        let mut woken = self.shared.lock();
        if woken.is_empty() {
            // There is no other byte in the socket, so this cannot fail.
            let _ = self.shared.event.set();
        }
        woken.push(self.number);
    }
}

/// A wait for something in a store.
#[pyclass(frozen, weakref, module = "cairnlog._native")]
pub(crate) struct Wait {
    state: Mutex<State>,
    /// For how many seconds its task may sleep. None if there is no limit.
    #[pyo3(get)]
    seconds: Option<f64>,
}

#[derive(Default)]
struct State {
    /// `None` if the wait is over.
    future: Option<Pin<Box<dyn Future<Output = cairnlog::Result<()>> + Send>>>,
    waker: Option<Waker>,
}

impl Wait {
    /// Waits until a future is ready. The future may return an error.
    pub(crate) fn new(future: impl Future<Output = cairnlog::Result<()>> + Send + 'static) -> Self {
        let state = State { future: Some(Box::pin(future)), waker: None };
        Self { state: Mutex::new(state), seconds: None }
    }

    /// Waits between two steps of a call.
    pub(crate) fn of_step(wait: cairnlog::bindings::Wait) -> Self {
        Self { seconds: wait.time_left().map(|left| left.as_secs_f64()), ..Self::new(wait) }
    }

    /// Waits until a future is ready, and drops its result. The task then checks by itself what has
    /// happened.
    pub(crate) fn ignoring_result<T>(future: impl Future<Output = T> + Send + 'static) -> Self {
        Self::new(async move {
            drop(future.await);
            Ok(())
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[pymethods]
impl Wait {
    /// Returns whether the wait is over. If not, `wakeups` gets `number` when it may be.
    fn poll(&self, py: Python<'_>, wakeups: &Wakeups, number: u64) -> PyResult<bool> {
        let shared = Arc::clone(&wakeups.shared);
        let waker = Waker::from(Arc::new(Task { shared, number }));
        let polled = blocking::run(py, || {
            let mut state = self.lock();
            let Some(future) = &mut state.future else {
                return Poll::Ready(Ok(()));
            };
            let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
            match polled {
                Poll::Ready(_) => *state = State::default(),
                Poll::Pending => state.waker = Some(waker),
            }
            polled
        })?;
        match polled {
            Poll::Ready(outcome) => outcome.or_raise(py).map(|()| true),
            Poll::Pending => Ok(false),
        }
    }

    /// Ends the wait and wakes its task.
    fn interrupt(&self, py: Python<'_>) {
        let waker = self.lock().waker.take();
        self.close(py);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Ends the wait. A second call does nothing.
    fn close(&self, py: Python<'_>) {
        blocking::run_to_end(py, || {
            let ended = std::mem::take(&mut *self.lock());
            drop(ended);
        });
    }
}
