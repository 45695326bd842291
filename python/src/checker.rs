//! The transaction checker: a callable that the store asks about open transactions.

use std::sync::Arc;

use cairnlog::TransactionAnswer;
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;

use crate::threads::deliver;
use crate::view::MessageView;

/// An open transaction that the store asks your transaction checker about.
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct TransactionCheck(cairnlog::TransactionCheck);

#[pymethods]
impl TransactionCheck {
    /// The physical offset of the half message. `Store.commit_transaction` and
    /// `Store.rollback_transaction` take it.
    #[getter]
    fn half_offset(&self) -> u64 {
        self.0.half_offset().get()
    }

    /// The half message, as it was before this check appended it again. Its own `topic` is
    /// RocketMQ's topic for half messages.
    #[getter]
    fn message(&self) -> MessageView {
        self.0.message().clone().into()
    }

    /// The topic that gets the message if you commit.
    #[getter]
    fn topic(&self) -> &str {
        self.0.topic()
    }

    /// The number of the queue that gets the message if you commit.
    #[getter]
    fn queue_id(&self) -> i32 {
        self.0.queue_id()
    }

    /// The message's property `UNIQ_KEY`, which is RocketMQ's transaction id. None without this
    /// property.
    #[getter]
    fn id(&self) -> Option<String> {
        self.0.id()
    }

    /// The number of this check: 1 for the first one about this transaction.
    #[getter]
    fn times(&self) -> u32 {
        self.0.times()
    }

    fn __repr__(&self) -> String {
        let offset = self.half_offset();
        let times = self.0.times();
        format!("TransactionCheck({:?}, half_offset={offset}, times={times})", self.0.topic())
    }
}

static ASK: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

/// Passes the engine's questions to a callable. This runs on a thread of the store, which holds no
/// lock. The thread is attached to the interpreter only during a question.
pub(crate) struct Checker {
    callable: Py<PyAny>,
}

impl Checker {
    pub(crate) fn new(callable: &Bound<'_, PyAny>) -> PyResult<Arc<Self>> {
        if !callable.is_callable() {
            return Err(PyTypeError::new_err("checker must be callable"));
        }
        Ok(Arc::new(Self { callable: callable.clone().unbind() }))
    }

    /// Calls the callable through the Python package, which logs exceptions. Returns the number of
    /// the answer.
    fn ask(&self, py: Python<'_>, check: &cairnlog::TransactionCheck) -> PyResult<i32> {
        let check = Bound::new(py, TransactionCheck(check.clone()))?;
        let ask = ASK.import(py, "cairnlog.transaction", "_ask")?;
        ask.call1((self.callable.bind(py), check))?.extract()
    }
}

impl cairnlog::TransactionChecker for Checker {
    fn check(&self, check: &cairnlog::TransactionCheck) -> TransactionAnswer {
        let answer = deliver(|py| match self.ask(py, check) {
            Ok(answer) => answer,
            Err(error) => {
                error.write_unraisable(py, Some(self.callable.bind(py)));
                0
            }
        });
        match answer {
            Some(1) => TransactionAnswer::Commit,
            Some(2) => TransactionAnswer::Rollback,
            Some(0) => TransactionAnswer::Unknown,
            // The checker was stopped, or the interpreter is shutting down.
            _ => {
                check.do_not_count();
                TransactionAnswer::Unknown
            }
        }
    }
}
