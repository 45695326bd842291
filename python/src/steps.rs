//! Takes the steps of a scan or a tail, and waits between them: on this thread, or through
//! `cairnlog.aio` in an event loop.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use cairnlog::bindings::{self, Origin, ReadAhead, Source, Step};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;

use crate::blocking::{self, SLICE};
use crate::errors::{OrRaise, closed, invalid_argument};
use crate::store::ReadableStore;
use crate::time::{self, Timeout};
use crate::view::MessageView;
use crate::wait::{Wait, try_lock};

/// For so long, an event loop can take messages without a pause. The clock is read once for
/// [`TAKEN_PER_CHECK`] messages.
const TIME_SLICE: Duration = Duration::from_millis(2);
const TAKEN_PER_CHECK: usize = 16;

/// Makes a call on this thread. Returns whether it has read. Checks for signals after each step and
/// each slice of a wait, and calls `check` there, too.
pub(crate) fn run(
    py: Python<'_>,
    timeout: Option<Duration>,
    step: &mut dyn FnMut(&mut bindings::Call) -> PyResult<Step>,
    check: &dyn Fn() -> PyResult<()>,
) -> PyResult<bool> {
    let mut call = bindings::Call::new(timeout.unwrap_or(Duration::MAX));
    loop {
        match step(&mut call)? {
            Step::Read { .. } => return Ok(true),
            Step::Pause => {}
            Step::Wait(mut wait) => {
                while !blocking::run(py, || wait.block_for(SLICE)).or_raise(py)? {
                    py.check_signals()?;
                    check()?;
                }
            }
            Step::TimedOut | Step::End => return check().map(|()| false),
        }
        py.check_signals()?;
    }
}

/// A call of a scan or a tail in an event loop, from its first step to its last.
#[pyclass(frozen, module = "cairnlog._native")]
pub(crate) struct Call(Mutex<bindings::Call>);

#[pymethods(crate = "crate::argument")]
impl Call {
    #[new]
    fn new(timeout: Option<Timeout>) -> Self {
        Self(Mutex::new(bindings::Call::new(time::limit(timeout).unwrap_or(Duration::MAX))))
    }
}

impl Call {
    /// Takes a step. The result is True if it has read, False if the call is over, a `Wait`, or
    /// None if the next step can follow at once.
    pub(crate) fn step(
        &self,
        py: Python<'_>,
        store: &ReadableStore,
        step: impl FnOnce(&mut bindings::Call) -> PyResult<Step>,
    ) -> PyResult<Py<PyAny>> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut call = *lock();
        let step = step(&mut call)?;
        *lock() = call;
        match step {
            Step::Read { .. } => true.into_py_any(py),
            Step::Pause => Ok(py.None()),
            Step::Wait(wait) => Wait::of_step(wait).into_py_any(py),
            Step::TimedOut | Step::End => store.check_open(py).and_then(|()| false.into_py_any(py)),
        }
    }
}

/// A source that a forked child can continue, if it can use the store.
pub(crate) trait Inherited: Source {
    /// The child of a process in a shared store has joined it, and so reads through new handles.
    fn inherit(&mut self, store: &cairnlog::ReadableStore) -> cairnlog::Result<()>;
}

/// A scan or a tail that threads and tasks share. It is not locked during a wait.
pub(crate) struct SharedReader<S> {
    /// `None` if it was closed.
    state: Mutex<Option<State<S>>>,
    pub(crate) store: Py<ReadableStore>,
    /// The text of the error after its close.
    was_closed: &'static str,
}

struct State<S> {
    reader: ReadAhead<S>,
    /// When an event loop has begun to take messages without a pause.
    slice_begin: Option<Instant>,
    origin: Origin,
}

impl<S: Inherited> SharedReader<S> {
    pub(crate) fn new(
        store: &Bound<'_, ReadableStore>,
        source: S,
        was_closed: &'static str,
    ) -> Self {
        let state =
            State { reader: ReadAhead::new(source), slice_begin: None, origin: Origin::here() };
        Self { state: Mutex::new(Some(state)), store: store.clone().unbind(), was_closed }
    }

    fn lock(&self) -> MutexGuard<'_, Option<State<S>>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `act` with the reader, detached from the interpreter.
    pub(crate) fn with<T: Send>(
        &self,
        py: Python<'_>,
        act: impl FnOnce(&mut ReadAhead<S>) -> cairnlog::Result<T> + Send,
    ) -> PyResult<T> {
        self.with_state(py, |state| act(&mut state.reader))
    }

    /// Like [`Self::with`], for a step.
    fn with_open_store(
        &self,
        py: Python<'_>,
        step: impl FnOnce(&mut ReadAhead<S>) -> cairnlog::Result<Step> + Send,
    ) -> PyResult<Step> {
        let store = self.store.get();
        store.check_open(py)?;
        self.with_state(py, |State { reader, origin, .. }| {
            if origin.is_parent() {
                reader.source.inherit(store.opened())?;
                *origin = Origin::here();
            }
            step(reader)
        })
    }

    fn with_state<T: Send>(
        &self,
        py: Python<'_>,
        act: impl FnOnce(&mut State<S>) -> cairnlog::Result<T> + Send,
    ) -> PyResult<T> {
        let acted = blocking::run(py, || {
            self.lock().as_mut().map(|state| {
                state.slice_begin = None;
                act(state)
            })
        })?;
        acted.ok_or_else(|| closed(py, self.was_closed))?.or_raise(py)
    }

    /// Like [`Self::with`], for a quick look. Only a wait for the lock releases the interpreter.
    pub(crate) fn look<T: Send>(
        &self,
        py: Python<'_>,
        look: impl FnOnce(&ReadAhead<S>) -> cairnlog::Result<T> + Send,
    ) -> PyResult<T> {
        let Some(state) = try_lock(&self.state) else { return self.with(py, |it| look(it)) };
        let looked = state.as_ref().map(|state| look(&state.reader));
        drop(state);
        looked.ok_or_else(|| closed(py, self.was_closed))?.or_raise(py)
    }

    /// Fails if it or its store was closed. Does not block.
    pub(crate) fn check_open(&self, py: Python<'_>) -> PyResult<()> {
        self.if_free(py, |_| ()).map(drop)
    }

    /// Calls `act` unless another thread has the lock. Does not block.
    #[inline]
    fn if_free<T>(
        &self,
        py: Python<'_>,
        act: impl FnOnce(&mut State<S>) -> T,
    ) -> PyResult<Option<T>> {
        self.store.get().check_open(py)?;
        let acted = try_lock(&self.state).map(|mut state| state.as_mut().map(act));
        acted.map(|acted| acted.ok_or_else(|| closed(py, self.was_closed))).transpose()
    }

    /// Makes a call on this thread. `step` runs with the lock.
    pub(crate) fn run(
        &self,
        py: Python<'_>,
        timeout: Option<Duration>,
        step: &mut (
                 dyn FnMut(&mut ReadAhead<S>, &mut bindings::Call) -> cairnlog::Result<Step> + Send
             ),
    ) -> PyResult<bool> {
        let mut step = |call: &mut _| self.with_open_store(py, |reader| step(reader, call));
        run(py, timeout, &mut step, &|| self.check_open(py))
    }

    /// Returns the next message. One that was read ahead needs no release of the interpreter.
    #[inline]
    pub(crate) fn next(
        &self,
        py: Python<'_>,
        timeout: Option<Duration>,
    ) -> PyResult<Option<MessageView>> {
        let mut found = self.if_free(py, |state| state.reader.take())?.flatten();
        if found.is_none() {
            self.run(py, timeout, &mut |reader, call| {
                reader.fill(call, 1, false).inspect(|_| found = reader.take())
            })?;
        }
        Ok(found.map(MessageView::from))
    }

    /// Returns up to `max` messages, and waits for the first one.
    pub(crate) fn next_many(
        &self,
        py: Python<'_>,
        max: usize,
        timeout: Option<Duration>,
    ) -> PyResult<Vec<MessageView>> {
        check_not_zero(py, max)?;
        let mut found = Vec::new();
        self.run(py, timeout, &mut |reader, call| {
            reader.fill(call, max, false).inspect(|_| found = take_many(reader, max))
        })?;
        Ok(found)
    }

    /// Lets an event loop take what was read ahead. Returns `None` from time to time, so that other
    /// tasks run. Does not block.
    #[inline]
    pub(crate) fn take<T>(
        &self,
        py: Python<'_>,
        is_single: bool,
        take: impl FnOnce(&mut ReadAhead<S>) -> Option<T>,
    ) -> PyResult<Option<T>> {
        let taken = self.if_free(py, |State { reader, slice_begin, .. }| {
            let checks = !is_single || reader.count().is_multiple_of(TAKEN_PER_CHECK);
            if checks && slice_begin.get_or_insert_with(Instant::now).elapsed() > TIME_SLICE {
                return None;
            }
            take(reader)
        });
        taken.map(Option::flatten)
    }

    /// Whether the next step takes so little time that an event loop can take it.
    pub(crate) fn is_step_brief(
        &self,
        py: Python<'_>,
        wanted: usize,
        is_here: bool,
    ) -> PyResult<bool> {
        check_not_zero(py, wanted)?;
        let is_brief = |State { reader, .. }: &mut State<S>| {
            reader.count() >= wanted || is_here && reader.is_caught_up(wanted)
        };
        Ok(self.if_free(py, is_brief)?.unwrap_or(false))
    }

    /// Takes a step for an event loop. See [`Call::step`].
    pub(crate) fn step(
        &self,
        py: Python<'_>,
        call: &Call,
        wanted: usize,
        is_brief: bool,
    ) -> PyResult<Py<PyAny>> {
        call.step(py, self.store.get(), |call| {
            self.with_open_store(py, |reader| reader.fill(call, wanted, !is_brief))
        })
    }

    /// Drops the messages that were read ahead, and releases the name of a scan.
    pub(crate) fn close(&self, py: Python<'_>) {
        blocking::run_to_end(py, || {
            let state = self.lock().take();
            state.iter().for_each(|state| state.reader.release_name());
        });
    }
}

/// Up to `max` of the messages that were read ahead.
pub(crate) fn take_many<S: Source>(reader: &mut ReadAhead<S>, max: usize) -> Vec<MessageView> {
    (0..max.min(reader.count())).filter_map(|_| reader.take()).map(MessageView::from).collect()
}

fn check_not_zero(py: Python<'_>, max_messages: usize) -> PyResult<()> {
    if max_messages == 0 {
        return Err(invalid_argument(py, "max_messages is zero".to_owned()));
    }
    Ok(())
}
