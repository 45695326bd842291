//! Stores: the classes, and what the other classes need of them. The methods for Python are in the
//! modules [`appends`], [`calls`], [`jobs`], [`writable`], [`readable`] and [`reader`].

mod appends;
mod calls;
mod encoded;
mod jobs;
mod readable;
mod reader;
mod writable;

use std::ops::Deref;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use cairnlog::{
    Backlog, CompletionSink, DelayQuery, DelayedMessages, JobInfo, JobPage, JobSet, PhysicalOffset,
    SeriesInfo, WorkerInfo,
};
use pyo3::prelude::*;

use crate::blocking;
use crate::completion::FutureSink;
use crate::errors::{OrRaise, closed};
use crate::shutdown;

pub(crate) use reader::StoreReader;

/// An open store, or a reader of one.
pub(crate) type StoreHandle = Arc<dyn Readable>;

/// Declares [`Readable`] with these methods of the engine, and implements it for both.
macro_rules! readable {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        /// The methods that both have. Unlike `deref`, `path` and `is_closed` do not open a shared
        /// store in a forked child.
        pub(crate) trait Readable: Deref<Target = cairnlog::ReadableStore> + Send + Sync {
            $(fn $name(&self, $($argument: $type),*) -> cairnlog::Result<$result>;)*
            fn path(&self) -> &Path;
            fn is_closed(&self) -> bool;
        }

        impl Readable for cairnlog::Store {
            $(fn $name(&self, $($argument: $type),*) -> cairnlog::Result<$result> {
                self.$name($($argument),*)
            })*

            fn path(&self) -> &Path {
                self.path()
            }

            fn is_closed(&self) -> bool {
                self.is_closed()
            }
        }

        impl Readable for cairnlog::StoreReader {
            $(fn $name(&self, $($argument: $type),*) -> cairnlog::Result<$result> {
                self.$name($($argument),*)
            })*

            fn path(&self) -> &Path {
                (**self).path()
            }

            fn is_closed(&self) -> bool {
                (**self).is_closed()
            }
        }
    };
}

readable! {
    fn delays(query: &DelayQuery<'_>) -> DelayedMessages;
    fn backlog(group: &str, topic: &str) -> Backlog;
    fn backlogs_to_prometheus(store: &str) -> String;
    fn job_page(group: &str, topic: &str, set: JobSet, cursor: Option<&str>, limit: u32) -> JobPage;
    fn job_page_with_key(
        group: &str, topic: &str, set: JobSet, key: &str, cursor: Option<&str>, limit: u32
    ) -> JobPage;
    fn job(group: &str, id: &str) -> Option<JobInfo>;
    fn series(topic: Option<&str>) -> Vec<SeriesInfo>;
    fn workers(group: &str) -> Vec<WorkerInfo>;
}

/// The reading methods that `Store` and `StoreReader` share. Any thread may call any method.
#[pyclass(frozen, subclass, weakref, module = "cairnlog")]
pub(crate) struct ReadableStore {
    opened: StoreHandle,
}

impl ReadableStore {
    fn new(opened: StoreHandle) -> Self {
        Self { opened }
    }

    pub(crate) fn opened(&self) -> &StoreHandle {
        &self.opened
    }

    pub(crate) fn check_open(&self, py: Python<'_>) -> PyResult<()> {
        if self.opened.is_closed() {
            return Err(closed(py, "the store was closed"));
        }
        Ok(())
    }

    fn first(&self) -> PhysicalOffset {
        self.opened.min_offset()
    }

    fn end(&self) -> PhysicalOffset {
        self.opened.max_offset()
    }
}

/// A store: one directory, open for appending and reading. Any thread may call any method. Use it
/// in a `with` statement, or call `close`: both make everything durable.
///
/// >>> with cairnlog.Store.open(directory, flush_mode="sync") as store:
/// ...     placed = store.append("orders", b"20 pears", tag="new", keys=["42"])
/// ...     message = store.read_at(placed.physical_offset)
/// >>> bytes(message.body), message.tag, message.keys
/// (b'20 pears', 'new', ['42'])
#[pyclass(frozen, extends = ReadableStore, module = "cairnlog")]
pub(crate) struct Store {
    engine: Arc<cairnlog::Store>,
    futures: Arc<FutureSink>,
    future_sink: Arc<dyn CompletionSink>,
    /// The process that opened the store, if it is shared.
    shared_by: Option<u32>,
    /// Whether calls no longer wait for a stalled leader.
    given_up: Arc<AtomicBool>,
    ending: Arc<Ending>,
    /// False if the program has named `flush_mode`, or brokers decide it.
    syncs_tasks: bool,
}

/// How a store ends.
#[derive(Default)]
struct Ending {
    /// When `close` began to wait for listeners.
    closing_since: OnceLock<Instant>,
    /// Whether the program has dropped the store while it was open.
    was_dropped: AtomicBool,
}

/// What a consumer needs of its store. It does not keep the store open.
#[derive(Clone)]
pub(crate) struct StoreLink {
    pub(crate) engine: Arc<cairnlog::Store>,
    ending: Arc<Ending>,
}

impl StoreLink {
    /// How long ago `close` began to wait for listeners. 0 if it has not.
    pub(crate) fn closing_seconds(&self) -> f64 {
        self.ending.closing_since.get().map_or(0.0, |since| since.elapsed().as_secs_f64())
    }

    pub(crate) fn was_dropped(&self) -> bool {
        self.ending.was_dropped.load(Ordering::Acquire)
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.ending.was_dropped.store(!self.engine.is_closed(), Ordering::Release);
        shutdown::close_dropped(Arc::clone(&self.engine));
    }
}

impl Store {
    pub(crate) fn engine(&self) -> &cairnlog::Store {
        &self.engine
    }

    pub(crate) fn link(&self) -> StoreLink {
        StoreLink { engine: Arc::clone(&self.engine), ending: Arc::clone(&self.ending) }
    }

    /// Appends a message and returns a future for its result. `append` gets the sink and the token.
    pub(crate) fn append_to_future<'py>(
        &self,
        py: Python<'py>,
        append: impl FnOnce(&Arc<dyn CompletionSink>, u64) -> cairnlog::Result<()> + Send,
    ) -> PyResult<Bound<'py, PyAny>> {
        let (token, future) = self.futures.begin(py)?;
        let begun = blocking::run(py, || append(&self.future_sink, token)).or_raise(py);
        begun.map(|()| future).inspect_err(|_| self.futures.forget(token))
    }

    /// Whether `close` may wait for a flush without a time limit. A client must not, because its
    /// leader may be stopped. Asking the engine in a forked child would open the store there.
    fn flushes_itself(&self) -> bool {
        self.shared_by.is_none_or(|id| id == std::process::id() && self.engine.is_written_here())
    }

    fn check_open(&self, py: Python<'_>) -> PyResult<()> {
        if self.engine.is_closed() {
            return Err(closed(py, "the store was closed"));
        }
        Ok(())
    }
}
