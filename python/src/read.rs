//! The arguments and results of reading by queue, except messages: filters, outcomes and ranges.

use cairnlog::{QueueOffset, TimeBoundary};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3::sync::PyOnceLock;

use crate::blocking;
use crate::errors::{OrRaise, invalid_argument};
use crate::time::wrong;
use crate::view::MessageView;

static READ_OUTCOME: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

/// The member of `cairnlog.ReadOutcome` with this number.
pub(crate) fn outcome(py: Python<'_>, number: i32) -> PyResult<Bound<'_, PyAny>> {
    READ_OUTCOME.import(py, "cairnlog.outcome", "ReadOutcome")?.call1((number,))
}

/// Selects messages by tag or by properties. You can use one filter for many reads and in many
/// threads. Its text is the expression.
///
/// >>> filter = cairnlog.Filter.sql("price BETWEEN 10 AND 20 AND region IN ('north', 'west')")
/// >>> with cairnlog.Store.open(directory, flush_mode="sync") as store:
/// ...     placed = store.append("orders", b"x", properties={"price": "15", "region": "west"})
/// ...     filter.matches(store.read_at(placed.physical_offset))
/// True
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct Filter {
    engine: cairnlog::Filter,
    /// The method that made it, for `copy` and `pickle`.
    made_by: &'static str,
}

#[pymethods(crate = "crate::argument")]
impl Filter {
    /// Selects every message.
    #[staticmethod]
    fn all() -> Self {
        Self { engine: cairnlog::Filter::all(), made_by: "tags" }
    }

    /// Selects messages that have one of the tags in an expression such as "new || urgent". "*" and
    /// "" select every message. An expression that compares something, such as "weight > 5", is a
    /// condition as for `sql`.
    ///
    /// Such a condition also selects the messages that have its whole text as their tag.
    ///
    /// Raises FilterError if the expression has no tag, if it compares something but is no correct
    /// condition, or if it is longer than 64 KiB.
    #[staticmethod]
    fn tags(py: Python<'_>, expression: &str) -> PyResult<Self> {
        Ok(Self { engine: cairnlog::Filter::tags(expression).or_raise(py)?, made_by: "tags" })
    }

    /// Selects messages by their properties, with a condition as in RocketMQ's SQL92 filters:
    ///
    ///   AND, OR, NOT and parentheses; =, <>, <, <=, >, >=; IS NULL, IS NOT NULL
    ///   BETWEEN, IN, CONTAINS, STARTSWITH, ENDSWITH, each also with NOT
    ///   numbers, 'text', TRUE and FALSE
    ///
    /// TAGS and KEYS are properties, too. A comparison is not true if the property is missing, or
    /// if it is text where a number is needed.
    ///
    /// Numbers are compared by their value, so `price < 15` finds "9.99". Write parentheses
    /// after NOT, because `NOT price = 5` means `(NOT price) = 5`.
    ///
    /// Raises FilterError if the expression is malformed or longer than 64 KiB. The `offset` of the
    /// error is the position of the fault in the expression.
    #[staticmethod]
    fn sql(py: Python<'_>, expression: &str) -> PyResult<Self> {
        let parsed = blocking::run(py, || cairnlog::Filter::sql(expression));
        Ok(Self { engine: parsed.or_raise(py)?, made_by: "sql" })
    }

    /// Whether the filter selects every message.
    #[getter]
    fn is_all(&self) -> bool {
        self.engine.is_all()
    }

    /// Whether the filter selects this message.
    fn matches(&self, message: &MessageView) -> bool {
        self.engine.matches_record(&message.as_record())
    }

    fn __reduce__<'py>(slf: &Bound<'py, Self>) -> PyResult<(Bound<'py, PyAny>, (String,))> {
        let filter = slf.get();
        Ok((slf.get_type().getattr(filter.made_by)?, (filter.engine.to_string(),)))
    }

    fn __str__(&self) -> String {
        self.engine.to_string()
    }

    fn __repr__(&self) -> String {
        format!("Filter({:?})", self.engine.to_string())
    }
}

/// A filter argument: a `Filter`, or text for `Filter.tags`.
pub(crate) enum FilterArgument<'py> {
    Made(Bound<'py, Filter>),
    Tags(PyBackedStr),
}

impl<'py> FromPyObject<'_, 'py> for FilterArgument<'py> {
    type Error = PyErr;

    fn extract(given: Borrowed<'_, 'py, PyAny>) -> PyResult<Self> {
        if let Ok(filter) = given.cast::<Filter>() {
            return Ok(Self::Made(filter.to_owned()));
        }
        given.extract().map(Self::Tags).map_err(|_| wrong(&given, "a Filter or str"))
    }
}

/// The engine's filter. Without an argument, it selects all messages.
pub(crate) fn filter(
    py: Python<'_>,
    argument: Option<FilterArgument<'_>>,
) -> PyResult<cairnlog::Filter> {
    match argument {
        None => Ok(cairnlog::Filter::all()),
        Some(FilterArgument::Made(filter)) => Ok(filter.get().engine.clone()),
        Some(FilterArgument::Tags(expression)) => cairnlog::Filter::tags(&expression).or_raise(py),
    }
}

/// Checks a queue offset. The largest one is 2^63 - 1.
pub(crate) fn queue_offset(py: Python<'_>, offset: u64) -> PyResult<QueueOffset> {
    let max = i64::MAX;
    i64::try_from(offset).ok().and_then(QueueOffset::from_i64).ok_or_else(|| {
        invalid_argument(py, format!("a queue offset must be at most {max}: found {offset}"))
    })
}

/// The time boundary with this name.
pub(crate) fn boundary(py: Python<'_>, name: &str) -> PyResult<TimeBoundary> {
    match name {
        "lower" => Ok(TimeBoundary::Lower),
        "upper" => Ok(TimeBoundary::Upper),
        _ => Err(invalid_argument(
            py,
            format!("boundary must be \"lower\" or \"upper\": found {name:?}"),
        )),
    }
}

/// The range of queue offsets that a queue holds.
#[pyclass(frozen, get_all, eq, hash, module = "cairnlog")]
#[derive(Clone, FromPyObject, PartialEq, Eq, Hash, Debug)]
pub(crate) struct QueueRange {
    /// The queue offset of the first message.
    pub(crate) first: u64,
    /// The queue offset after the last message.
    pub(crate) next: u64,
}

#[pymethods(crate = "crate::argument")]
impl QueueRange {
    fn __repr__(&self) -> String {
        format!("QueueRange(first={}, next={})", self.first, self.next)
    }
}
