//! The statements of an outbox. `cairnlog/outbox.py` runs them.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cairnlog::{Outbox, Relay, Row, SqlValue, Statement};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyInt, PyString, PyTuple};

use crate::blocking;
use crate::errors::OrRaise;
use crate::message::Message;
use crate::store::Store;

/// The SQL and its parameters.
type Sql<'py> = (String, Bound<'py, PyTuple>);

fn sql_of<'py>(py: Python<'py>, statement: &Statement) -> PyResult<Sql<'py>> {
    let parameter = |value: &SqlValue| match value {
        SqlValue::Null => py.None().into_bound_py_any(py),
        SqlValue::Integer(number) => number.into_bound_py_any(py),
        SqlValue::Text(text) => text.into_bound_py_any(py),
        SqlValue::Bytes(bytes) => PyBytes::new(py, bytes).into_bound_py_any(py),
    };
    let parameters: Vec<_> = statement.parameters.iter().map(parameter).collect::<PyResult<_>>()?;
    Ok((statement.sql.clone(), PyTuple::new(py, parameters)?))
}

fn column_of(value: &Bound<'_, PyAny>) -> PyResult<SqlValue> {
    if value.is_none() {
        return Ok(SqlValue::Null);
    }
    if value.is_instance_of::<PyString>() {
        return value.extract().map(SqlValue::Text);
    }
    if value.is_instance_of::<PyInt>() {
        return value.extract().map(SqlValue::Integer);
    }
    // Some drivers give a memoryview or a bytearray.
    let bytes = value.py().get_type::<PyBytes>().call1((value,))?;
    Ok(SqlValue::Bytes(bytes.cast::<PyBytes>()?.as_bytes().to_vec()))
}

fn rows_of(rows: &Bound<'_, PyAny>) -> PyResult<Vec<Row>> {
    let row_of = |row: Bound<'_, PyAny>| row.try_iter()?.map(|it| column_of(&it?)).collect();
    rows.try_iter()?.map(|row| row_of(row?)).collect()
}

/// The statements of an outbox, for one kind of database.
#[pyclass(frozen, module = "cairnlog._native")]
pub(crate) struct OutboxTable(Outbox);

#[pymethods]
impl OutboxTable {
    #[new]
    fn new(py: Python<'_>, dialect: &str, table: &str) -> PyResult<Self> {
        dialect.parse().and_then(|dialect| Outbox::new(dialect, table)).map(Self).or_raise(py)
    }

    /// The statements that create the tables.
    fn schema(&self) -> Vec<String> {
        self.0.schema().into_iter().map(|statement| statement.sql).collect()
    }

    /// Checks a job. Returns its id, and the statement that inserts it.
    fn insert<'py>(
        &self,
        store: &Bound<'py, Store>,
        message: &Message,
    ) -> PyResult<(String, Sql<'py>)> {
        let py = store.py();
        let store = store.get().engine();
        let lists = message.lists();
        let message = message.lend(&lists);
        let (id, statement) = blocking::run(py, || self.0.insert(store, &message)).or_raise(py)?;
        Ok((id, sql_of(py, &statement)?))
    }

    /// Begins a pass of the relay. A relay in the background has a `stop`.
    #[pyo3(signature = (store, stop=None))]
    fn begin_relay(&self, store: Py<Store>, stop: Option<&RelayStop>) -> RelayPass {
        let relay = match stop {
            Some(stop) => self.0.begin_relay().until(&stop.0),
            None => self.0.begin_relay(),
        };
        RelayPass { relay: Mutex::new(relay), store }
    }

    /// Begins a pass that only warns if the table belongs to another store.
    fn begin_check(&self, store: Py<Store>) -> Option<RelayPass> {
        self.0.begin_check().map(|relay| RelayPass { relay: Mutex::new(relay), store })
    }

    /// The seconds to wait before the next pass.
    fn pause(&self) -> f64 {
        self.0.pause().as_secs_f64()
    }

    /// The query for `metrics`.
    fn metrics_query<'py>(&self, py: Python<'py>) -> PyResult<Sql<'py>> {
        sql_of(py, &self.0.metrics_query())
    }

    /// Reads the rows of `metrics_query`.
    #[staticmethod]
    fn metrics(rows: &Bound<'_, PyAny>) -> PyResult<OutboxMetrics> {
        Outbox::metrics(&rows_of(rows)?).map(OutboxMetrics).or_raise(rows.py())
    }
}

/// The stop of a relay in the background.
#[pyclass(frozen, module = "cairnlog._native")]
pub(crate) struct RelayStop(cairnlog::bindings::RelayStop);

#[pymethods]
impl RelayStop {
    #[new]
    fn new(store: &Store, sending: f64, syncing: f64) -> Self {
        let [sending, syncing] =
            [sending, syncing].map(|it| Duration::try_from_secs_f64(it).unwrap_or_default());
        Self(cairnlog::bindings::RelayStop::new(store.engine().path(), sending, syncing))
    }

    /// The usual seconds for `sending` and `syncing`.
    #[staticmethod]
    fn usual_seconds() -> (f64, f64) {
        (
            cairnlog::bindings::RelayStop::SENDING.as_secs_f64(),
            cairnlog::bindings::RelayStop::SYNCING.as_secs_f64(),
        )
    }

    /// Asks for a last pass. Returns the seconds to wait for it.
    fn request(&self) -> f64 {
        self.0.request().as_secs_f64()
    }

    /// Ends the relay before its next statement.
    fn abandon(&self) {
        self.0.abandon();
    }

    /// If so, the relay must not pause.
    fn is_requested(&self) -> bool {
        self.0.is_requested()
    }

    /// Returns False if the relay must end.
    fn begin_pass(&self) -> bool {
        self.0.begin_pass()
    }
}

/// One pass of a relay.
#[pyclass(frozen, module = "cairnlog._native")]
pub(crate) struct RelayPass {
    relay: Mutex<Relay>,
    store: Py<Store>,
}

impl RelayPass {
    fn lock(&self) -> MutexGuard<'_, Relay> {
        self.relay.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[pymethods]
impl RelayPass {
    /// The statement to run and commit next. None if the pass has ended.
    fn statement<'py>(&self, py: Python<'py>) -> PyResult<Option<Sql<'py>>> {
        let statement = self.lock().statement().cloned();
        statement.map(|statement| sql_of(py, &statement)).transpose()
    }

    /// Takes the rows of the statement. Can wait for a sync.
    fn advance(&self, rows: &Bound<'_, PyAny>) -> PyResult<()> {
        let py = rows.py();
        let store = self.store.get().engine();
        let rows = rows_of(rows)?;
        blocking::run(py, || self.lock().advance(store, &rows)).or_raise(py)
    }

    /// The number of rows that this pass has relayed.
    fn count(&self) -> u64 {
        self.lock().count()
    }
}

/// The rows in the table of an outbox.
#[pyclass(frozen, eq, module = "cairnlog")]
#[derive(PartialEq)]
pub(crate) struct OutboxMetrics(cairnlog::OutboxMetrics);

#[pymethods]
impl OutboxMetrics {
    /// The number of rows that wait for a relay.
    #[getter]
    fn waiting(&self) -> u64 {
        self.0.waiting
    }

    /// The number of rows that the store has refused. Their column `error` says why.
    #[getter]
    fn refused(&self) -> u64 {
        self.0.refused
    }

    /// For how long the oldest row has waited. Zero if none waits.
    #[getter]
    fn oldest_age(&self) -> Duration {
        self.0.oldest_age
    }

    /// The metrics in the text format of Prometheus, with the label `store`.
    fn to_prometheus(&self, store: &str) -> String {
        self.0.to_prometheus(store)
    }

    fn __repr__(&self) -> String {
        let waiting = self.0.waiting;
        let refused = self.0.refused;
        let age = self.0.oldest_age;
        format!("OutboxMetrics(waiting={waiting}, refused={refused}, oldest_age={age:?})")
    }
}
