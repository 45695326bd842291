//! Transactions. Consumers see their messages only after the commit.

use std::sync::atomic::{AtomicBool, Ordering};

use cairnlog::Status;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::append_result::AppendResult;
use crate::blocking;
use crate::errors::{OrRaise, is_stop};
use crate::message::Message;
use crate::store::Store;

/// An open transaction, from `Store.begin_transaction`. Its message is in the store, but consumers
/// see it only after `commit`.
///
/// A `with` statement commits the transaction at its end, and rolls it back if the block raises an
/// exception. If you ended the transaction inside the block, nothing more happens. If `commit`
/// failed there, the transaction stays open: commit it later, or let the transaction checker
/// decide. If the message is lost, because the transaction checker decided so or did not know the
/// answer too often, the end of the block raises TransactionError.
///
/// If you drop this object, the transaction stays open, also when the store is closed and opened
/// again. `Store.open_transactions` lists it.
///
/// >>> with cairnlog.Store.open(directory) as store:
/// ...     with store.begin_transaction(cairnlog.Message("orders", b"20 pears")) as transaction:
/// ...         store.open_transactions() == [transaction.half_offset]
/// ...     store.wait_message("orders", 0, 0), store.open_transactions()
/// True
/// (True, [])
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct Transaction {
    engine: cairnlog::Transaction,
    /// Whether the program has called `commit`. Then its work is done, so an exception must not
    /// roll the transaction back.
    is_work_done: AtomicBool,
    /// Keeps the store open.
    _store: Py<Store>,
}

impl Transaction {
    pub(crate) fn begin(store: &Bound<'_, Store>, message: &Message) -> PyResult<Self> {
        let py = store.py();
        let engine = store.get().engine();
        let lists = message.lists();
        let message = message.lend(&lists);
        let engine = blocking::run(py, || engine.begin_transaction(&message)).or_raise(py)?;
        Ok(Self { engine, is_work_done: AtomicBool::new(false), _store: store.clone().unbind() })
    }
}

#[pymethods]
impl Transaction {
    /// The position of the half message.
    #[getter]
    fn half(&self) -> AppendResult {
        self.engine.half().into()
    }

    /// The physical offset of the half message. `Store.commit_transaction` and
    /// `Store.rollback_transaction` take it.
    #[getter]
    fn half_offset(&self) -> u64 {
        self.engine.half_offset().get()
    }

    /// The message's property `UNIQ_KEY`, which is RocketMQ's transaction id. None without this
    /// property.
    #[getter]
    fn id(&self) -> Option<&str> {
        self.engine.id()
    }

    /// Appends the message to its queue and returns its position. Raises TransactionError if the
    /// transaction was ended before. After an error without `appended` the transaction is open, and
    /// you can commit it again.
    fn commit(&self, py: Python<'_>) -> PyResult<AppendResult> {
        self.is_work_done.store(true, Ordering::Relaxed);
        Ok(blocking::run(py, || self.engine.commit()).or_raise(py)?.into())
    }

    /// Ends the transaction without its message: consumers never see it. Raises TransactionError if
    /// the transaction was ended before.
    fn rollback(&self, py: Python<'_>) -> PyResult<()> {
        blocking::run(py, || self.engine.rollback()).or_raise(py)
    }

    fn __enter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    #[pyo3(signature = (*exception))]
    fn __exit__(&self, py: Python<'_>, exception: &Bound<'_, PyTuple>) -> PyResult<()> {
        let kind = exception.get_item(0)?;
        let succeeded = kind.is_none();
        let end = || {
            if succeeded {
                self.engine.commit_if_open()
            } else if self.is_work_done.load(Ordering::Relaxed) {
                Ok(())
            } else {
                match self.engine.rollback() {
                    // The transaction has ended inside the block, or the transaction checker has
                    // ended it.
                    Err(error) if error.status() == Status::NoSuchTransaction => Ok(()),
                    rolled_back => rolled_back,
                }
            }
        };
        if !is_stop(&kind)? {
            return blocking::run(py, end).or_raise(py);
        }
        match blocking::run_to_end(py, end) {
            // The leader is stalled. The transaction may stay open, as if the program had died.
            Err(error) if error.status() == Status::WaitTimeout => Ok(()),
            ended => ended.or_raise(py),
        }
    }

    fn __repr__(&self) -> String {
        format!("Transaction(half_offset={})", self.half_offset())
    }
}
