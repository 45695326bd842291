//! Passes the engine's diagnostics to Python's `logging`.
//!
//! Engine threads only put lines into a queue of limited length. They never use the interpreter,
//! because they may hold locks of the engine. A thread of the package (`cairnlog._diagnostics`)
//! takes the lines from the queue and logs them. If the queue is full, lines are dropped and
//! counted.

use std::collections::VecDeque;
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use cairnlog::bindings::{CRASHING_JOB, Diagnostic, DiagnosticSubscriber};
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use tracing::{Level, Metadata};

use crate::threads::begin_logging;

/// The largest number of lines in the queue.
const MAX_QUEUED_LINES: usize = 4096;
/// `logging.WARNING`, the default level of a logger.
const WARNING: i32 = 30;
/// For so long, a job waits for the warning that it may kill the process.
const MAX_WAIT_FOR_WARNING: Duration = Duration::from_secs(1);

/// The level of Python's `logging`, the target and the text.
type Line = (i32, &'static str, String);

struct Queue {
    lines: VecDeque<Line>,
    stopped: bool,
}

static QUEUE: Mutex<Queue> = Mutex::new(Queue { lines: VecDeque::new(), stopped: false });
static ARRIVED: Condvar = Condvar::new();
/// Whether a warning [`CRASHING_JOB`] is not logged yet. It changes only while the queue is locked.
static OWES_WARNING: AtomicBool = AtomicBool::new(false);
static LOGGED: Condvar = Condvar::new();
static DROPPED: AtomicU64 = AtomicU64::new(0);
/// Whether this is a forked child that has inherited a shared store, but not the logging thread.
static LACKS_THREAD: AtomicBool = AtomicBool::new(false);
/// Whether lines go to the standard error output, and not to the queue.
static PRINTS: AtomicBool = AtomicBool::new(false);
static LEVEL: AtomicI32 = AtomicI32::new(WARNING);

/// Python's number for a level. `logging` has no TRACE, so it gets a number below DEBUG.
fn python_level(level: &Level) -> i32 {
    match *level {
        Level::ERROR => 40,
        Level::WARN => WARNING,
        Level::INFO => 20,
        Level::DEBUG => 10,
        Level::TRACE => 5,
    }
}

fn is_wanted(event: &Metadata<'_>) -> bool {
    python_level(event.level()) >= LEVEL.load(Ordering::Relaxed)
}

/// Returns `message (name=value, name=value)`.
fn text_of(Diagnostic { message, fields, .. }: &Diagnostic) -> String {
    let fields: Vec<_> = fields.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
    if fields.is_empty() { message.clone() } else { format!("{message} ({})", fields.join(", ")) }
}

fn push(diagnostic: Diagnostic) {
    let text = text_of(&diagnostic);
    if PRINTS.load(Ordering::Relaxed) {
        let _ = std::io::stderr().write_all(format!("cairnlog: {text}\n").as_bytes());
        return;
    }
    let mut queue = lock();
    if queue.lines.len() >= MAX_QUEUED_LINES {
        DROPPED.fetch_add(1, Ordering::Relaxed);
        return;
    }
    queue.lines.push_back((python_level(&diagnostic.level), diagnostic.target, text));
    OWES_WARNING.fetch_or(diagnostic.name == CRASHING_JOB, Ordering::Relaxed);
    drop(queue);
    ARRIVED.notify_one();
}

/// Call this before a job runs. If it kills the process, the warning that names it must be logged.
#[inline]
pub(crate) fn wait_for_warning(py: Python<'_>) {
    if OWES_WARNING.load(Ordering::Relaxed) {
        py.detach(|| {
            let is_owed = |_: &mut Queue| OWES_WARNING.load(Ordering::Relaxed);
            let _queue = LOGGED.wait_timeout_while(lock(), MAX_WAIT_FOR_WARNING, is_owed);
            OWES_WARNING.store(false, Ordering::Relaxed);
        });
    }
}

/// Subscribes to the engine's events, and starts the thread of the package that logs the lines, if
/// it does not run yet. The import does neither, because a process has only one
/// subscriber, and the tool has its own.
pub(crate) fn start(py: Python<'_>) -> PyResult<()> {
    static SUBSCRIBE: Once = Once::new();
    SUBSCRIBE.call_once(|| DiagnosticSubscriber::new(is_wanted, push).install());
    py.import("cairnlog._diagnostics")?.call_method0("start").map(|_| ())
}

/// Starts that thread in a forked child, at its first call.
#[inline]
pub(crate) fn resume_in_child(py: Python<'_>) -> PyResult<()> {
    if !LACKS_THREAD.load(Ordering::Relaxed) || !LACKS_THREAD.swap(false, Ordering::Relaxed) {
        return Ok(());
    }
    match start(py) {
        // The call works without the thread, which cannot start while the interpreter exits.
        Err(error) if error.is_instance_of::<PyRuntimeError>(py) => Ok(()),
        started => started,
    }
}

/// Locks the queue. Threads hold this lock only briefly, and never while they wait for the
/// interpreter.
fn lock() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The locked queue. A thread that forks holds it.
pub(crate) struct Held {
    queue: MutexGuard<'static, Queue>,
}

impl Held {
    /// Releases the queue in a forked child. The lines in it are left to the parent.
    pub(crate) fn begin_child(mut self, has_store: bool) {
        self.queue.lines.clear();
        LACKS_THREAD.store(has_store, Ordering::Relaxed);
    }
}

/// Locks the queue until the result is dropped.
pub(crate) fn hold() -> Held {
    Held { queue: lock() }
}

/// Sets the lowest level of diagnostics that the engine makes, as a number of `logging`.
#[pyfunction]
pub(crate) fn set_diagnostics_level(level: i32) {
    LEVEL.store(level, Ordering::Relaxed);
}

/// Lets the engine print its diagnostics, in a process that must have no thread for logging.
#[pyfunction]
pub(crate) fn print_diagnostics(prints: bool) {
    PRINTS.store(prints, Ordering::Relaxed);
}

/// Waits at most `timeout` seconds for diagnostics. Returns a list of (level, target, text), and
/// how many were dropped since the last call. Returns None if `stop_diagnostics` was called and
/// nothing is left.
#[pyfunction]
pub(crate) fn next_diagnostics(py: Python<'_>, timeout: f64) -> PyResult<Option<(Vec<Line>, u64)>> {
    begin_logging();
    let timeout = Duration::try_from_secs_f64(timeout).unwrap_or_default();
    // The package calls this on its own thread, which gets no signals. So one wait is enough.
    let taken = py.detach(|| take(timeout));
    let dropped = DROPPED.swap(0, Ordering::Relaxed);
    Ok(taken.map(|lines| (lines, dropped)))
}

/// Takes all lines from the queue, and waits at most once for them. `None` if the queue was stopped
/// and is empty.
fn take(timeout: Duration) -> Option<Vec<Line>> {
    let mut queue = lock();
    // The caller has logged the lines of its last call.
    if queue.lines.is_empty() && OWES_WARNING.swap(false, Ordering::Relaxed) {
        LOGGED.notify_all();
    }
    if queue.lines.is_empty() && !queue.stopped {
        let waited = ARRIVED.wait_timeout(queue, timeout);
        queue = waited.unwrap_or_else(PoisonError::into_inner).0;
    }
    let stopped = queue.lines.is_empty() && queue.stopped;
    (!stopped).then(|| queue.lines.drain(..).collect())
}

/// From now on, `next_diagnostics` returns what is queued, and does not wait for more.
#[pyfunction]
pub(crate) fn stop_diagnostics(py: Python<'_>) {
    py.detach(|| lock().stopped = true);
    ARRIVED.notify_all();
}
