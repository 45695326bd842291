//! Turns the engine's errors into exceptions. The module `cairnlog.errors` chooses the class.

use cairnlog::{Error, Status};
use pyo3::exceptions::{PyBaseExceptionGroup, PyException};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyString, PyTuple, PyType};

use crate::append_result::AppendResult;
use crate::threads;

static MAKE_ERROR: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
static FORMAT_EXCEPTION: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

/// The exception for an error. If making it fails, the exception of that failure is returned.
pub(crate) fn exception(py: Python<'_>, error: &Error) -> PyErr {
    if error.status() == Status::StoreClosed {
        threads::stop_at_exit(py);
    }
    make(py, error).unwrap_or_else(|failure| failure)
}

fn make(py: Python<'_>, error: &Error) -> PyResult<PyErr> {
    let make_error = MAKE_ERROR.import(py, "cairnlog.errors", "_make_error")?;
    let path = error.path().map(|path| path.to_string_lossy().into_owned());
    let appended = error.appended().map(AppendResult::from);
    let arguments =
        (error.status().code(), error.to_string(), path, error.offset(), error.os_code(), appended);
    Ok(PyErr::from_value(make_error.call1(arguments)?))
}

/// The exception for using an object that was closed.
pub(crate) fn closed(py: Python<'_>, what: &'static str) -> PyErr {
    exception(py, &Error::new(Status::StoreClosed, what))
}

/// The exception for an argument outside its limits.
pub(crate) fn invalid_argument(py: Python<'_>, what: String) -> PyErr {
    exception(py, &Error::new(Status::InvalidArgument, what))
}

/// Whether an exception of this class stops the program or a task, and is no failure of the work:
/// KeyboardInterrupt, SystemExit, GeneratorExit, `asyncio.CancelledError` and every other class
/// that does not derive from `Exception`. `None` is the class if there was no exception.
pub(crate) fn is_stop(class: &Bound<'_, PyAny>) -> PyResult<bool> {
    match class.cast::<PyType>() {
        Ok(class) => Ok(!class.is_subclass_of::<PyException>()?),
        Err(_) => Ok(false),
    }
}

/// The type and the text of an exception and of its causes, the outermost first. The cause of a
/// group is its first exception.
pub(crate) fn causes(exception: Bound<'_, PyAny>) -> Vec<String> {
    let mut chain = Vec::<Bound<'_, PyAny>>::new();
    let mut next = Some(exception);
    while let Some(one) = next.take().filter(|it| !chain.iter().any(|known| known.is(it))) {
        let attribute = |name| one.getattr(name).ok().filter(|it| !it.is_none());
        let hides_context =
            attribute("__suppress_context__").is_some_and(|it| it.is_truthy().unwrap_or(true));
        let members = if one.is_instance_of::<PyBaseExceptionGroup>() {
            attribute("exceptions")
        } else {
            None
        };
        next = members.and_then(|members| members.get_item(0).ok());
        next = next.or_else(|| attribute("__cause__"));
        next = next.or_else(|| if hides_context { None } else { attribute("__context__") });
        chain.push(one);
    }
    chain.into_iter().map(|one| PyErr::from_value(one).to_string()).collect()
}

/// What Python would print for an exception. Empty if that fails.
pub(crate) fn traceback(exception: &Bound<'_, PyAny>) -> String {
    let lines = || {
        let format = FORMAT_EXCEPTION.import(exception.py(), "traceback", "format_exception")?;
        let lines = format.call1((exception,))?.extract::<Vec<Bound<'_, PyString>>>()?;
        PyResult::Ok(lines.iter().map(|line| line.to_string_lossy()).collect())
    };
    lines().unwrap_or_default()
}

/// Whether the arguments of `__exit__` name an exception that is no [stop](is_stop).
pub(crate) fn is_failure(exception: &Bound<'_, PyTuple>) -> bool {
    exception
        .iter()
        .next()
        .is_some_and(|class| !class.is_none() && is_stop(&class).is_ok_and(|it| !it))
}

/// Turns a result of the engine into a result for Python.
pub(crate) trait OrRaise<T> {
    /// The value, or the exception.
    fn or_raise(self, py: Python<'_>) -> PyResult<T>;
}

impl<T> OrRaise<T> for cairnlog::Result<T> {
    fn or_raise(self, py: Python<'_>) -> PyResult<T> {
        self.map_err(|error| exception(py, &error))
    }
}

/// For the result of [`blocking::run`](crate::blocking::run).
impl<T> OrRaise<T> for PyResult<cairnlog::Result<T>> {
    fn or_raise(self, py: Python<'_>) -> PyResult<T> {
        self?.or_raise(py)
    }
}
