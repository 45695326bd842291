//! What a store has measured since it was opened.

use std::collections::BTreeMap;

use cairnlog::Status;
use pyo3::prelude::*;

/// The distribution of measured values.
///
/// A value is known by its bucket, which is at most a quarter wide. So `quantile` can be up to a
/// quarter too high, and `sum` an eighth off.
#[pyclass(frozen, eq, module = "cairnlog")]
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Histogram(cairnlog::Histogram);

impl<'py> FromPyObject<'_, 'py> for Histogram {
    type Error = PyErr;

    fn extract(object: Borrowed<'_, 'py, PyAny>) -> PyResult<Self> {
        let buckets: Vec<_> = object.getattr("buckets")?.extract()?;
        let max = object.getattr("max")?.extract()?;
        Ok(Self(cairnlog::Histogram::from_buckets(&buckets, max)))
    }
}

#[pymethods(crate = "crate::argument")]
impl Histogram {
    /// The number of measured values.
    #[getter]
    fn count(&self) -> u64 {
        self.0.count()
    }

    /// The sum of the measured values.
    #[getter]
    fn sum(&self) -> u64 {
        self.0.sum()
    }

    /// The highest measured value.
    #[getter]
    fn max(&self) -> u64 {
        self.0.max()
    }

    /// The highest possible value of each bucket, and how many values are in it.
    #[getter]
    fn buckets(&self) -> Vec<(u64, u64)> {
        self.0.buckets().collect()
    }

    /// The value that this share of all values does not exceed: `quantile(0.99)` is the p99. 0 if
    /// nothing was measured.
    fn quantile(&self, share: f64) -> u64 {
        self.0.quantile(share)
    }

    fn __repr__(&self) -> String {
        let [median, p99] = [0.5, 0.99].map(|share| self.0.quantile(share));
        format!("Histogram(count={}, median={median}, p99={p99})", self.0.count())
    }
}

/// The metrics of a store since it was opened, from `Store.metrics`. Times are in nanoseconds.
#[pyclass(frozen, eq, module = "cairnlog")]
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Metrics(cairnlog::Metrics);

impl<'py> FromPyObject<'_, 'py> for Metrics {
    type Error = PyErr;

    fn extract(object: Borrowed<'_, 'py, PyAny>) -> PyResult<Self> {
        let histogram = |name| PyResult::Ok(object.getattr(name)?.extract::<Histogram>()?.0);
        let number = |name| object.getattr(name)?.extract::<u64>();
        let mut metrics = cairnlog::Metrics::default();
        metrics.append = histogram("append")?;
        metrics.lock_wait = histogram("lock_wait")?;
        metrics.sync = histogram("sync")?;
        metrics.group_size = histogram("group_size")?;
        metrics.dispatch_lag = histogram("dispatch_lag")?;
        metrics.consumer_lag = histogram("consumer_lag")?;
        metrics.messages = number("messages")?;
        metrics.bytes = number("bytes")?;
        metrics.refused = number("refused")?;
        metrics.skipped_bytes = number("skipped_bytes")?;
        let lags = object.getattr("follower_lag_bytes")?.extract::<BTreeMap<String, u64>>()?;
        metrics.follower_lag_bytes = lags.into_iter().collect();
        metrics.fenced = object.getattr("fenced")?.extract::<bool>()?.then_some(Status::Fenced);
        Ok(Self(metrics))
    }
}

impl From<cairnlog::Metrics> for Metrics {
    fn from(mut metrics: cairnlog::Metrics) -> Self {
        // Python shows only whether there is a status, so a copy must not differ by it.
        metrics.fenced = metrics.fenced.and(Some(Status::Fenced));
        Self(metrics)
    }
}

#[pymethods(crate = "crate::argument")]
impl Metrics {
    /// The append latency of messages, including the wait for a sync. If a store waits for no sync,
    /// one append in 16 is measured, and counts for those before it.
    #[getter]
    fn append(&self) -> Histogram {
        Histogram(self.0.append.clone())
    }

    /// The wait time of appends that had to wait for other appends.
    #[getter]
    fn lock_wait(&self) -> Histogram {
        Histogram(self.0.lock_wait.clone())
    }

    /// The latency of syncs of the log.
    #[getter]
    fn sync(&self) -> Histogram {
        Histogram(self.0.sync.clone())
    }

    /// The number of messages that each sync of the log made durable.
    #[getter]
    fn group_size(&self) -> Histogram {
        Histogram(self.0.group_size.clone())
    }

    /// The time from the append of a message until it is dispatched to its queue.
    #[getter]
    fn dispatch_lag(&self) -> Histogram {
        Histogram(self.0.dispatch_lag.clone())
    }

    /// The time from the append of a message until its delivery to a consumer of a group.
    #[getter]
    fn consumer_lag(&self) -> Histogram {
        Histogram(self.0.consumer_lag.clone())
    }

    /// The number of appended messages.
    #[getter]
    fn messages(&self) -> u64 {
        self.0.messages
    }

    /// Whether the store refuses writes after a failure. `Store.failure` says why.
    #[getter]
    fn fenced(&self) -> bool {
        self.0.fenced.is_some()
    }

    /// The size of their records, in bytes.
    #[getter]
    fn bytes(&self) -> u64 {
        self.0.bytes
    }

    /// The number of appends that failed.
    #[getter]
    fn refused(&self) -> u64 {
        self.0.refused
    }

    /// The damaged bytes that the scans of this store or reader have skipped. Those of other
    /// processes do not count.
    #[getter]
    fn skipped_bytes(&self) -> u64 {
        self.0.skipped_bytes
    }

    /// The size of the log after the position of each follower, in bytes, by its name.
    #[getter]
    fn follower_lag_bytes(&self) -> BTreeMap<String, u64> {
        self.0.follower_lag_bytes.iter().cloned().collect()
    }

    /// What was measured since `earlier`, which comes from the same store.
    fn since(&self, earlier: &Self) -> Self {
        Self(self.0.since(&earlier.0))
    }

    /// The metrics in the text format of Prometheus, with the label `store`. For the package
    /// `prometheus_client`, see `cairnlog.prometheus`.
    fn to_prometheus(&self, store: &str) -> String {
        self.0.to_prometheus(store)
    }

    fn __repr__(&self) -> String {
        format!(
            "Metrics(messages={}, bytes={}, refused={})",
            self.0.messages, self.0.bytes, self.0.refused
        )
    }
}
