//! The methods of a store that is open for appending.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use cairnlog::{
    CompletionSink, Error, PhysicalOffset, PushOptions, QueueOffset, Status, StoreOptions,
};
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict, PyList, PyString, PyTuple, PyType};

use super::encoded::{BatchKind, append_items};
use super::{ReadableStore, Store, StoreReader};
use crate::append_many::{self, PendingAppends};
use crate::append_result::AppendResult;
use crate::blocking::{self, Limit, acknowledged};
use crate::body::Body;
use crate::checker::Checker;
use crate::completion::{CompletionGroup, FutureSink};
use crate::consumer::{self, Consumer};
use crate::errors::{OrRaise, invalid_argument, is_failure};
use crate::message::{CommonFields, Keys, Properties, RareFields, compression_of};
use crate::metrics::Metrics;
use crate::options::from_keywords;
use crate::positions::Positions;
use crate::progress::listen;
use crate::queue::QueueAppender;
use crate::read::FilterArgument;
use crate::replication::ReplicationStatus;
use crate::results::RecoveryReport;
use crate::threads::is_completing;
use crate::time::{self, Delay, Every, Timeout};
use crate::transaction::Transaction;
use crate::wait::Wait;
use crate::{diagnostics, interrupts, shutdown};

impl Store {
    fn open_with(
        py: Python<'_>,
        on_recovery_progress: Option<Bound<'_, PyAny>>,
        options: Option<&Bound<'_, PyDict>>,
        open: impl FnOnce(&StoreOptions) -> cairnlog::Result<cairnlog::Store> + Send + 'static,
    ) -> PyResult<Py<Self>> {
        let mut options = from_keywords(py, options)?;
        let listening = listen(&mut options, on_recovery_progress)?;
        diagnostics::start(py)?;
        let names_flush_mode = options.is_named("flush_mode");
        // After Ctrl-C, the thread that opens the store must not start to wait.
        let given_up = Arc::new(AtomicBool::new(false));
        let is_wanted = {
            let given_up = Arc::clone(&given_up);
            move || !given_up.load(Ordering::Relaxed)
        };
        options.wait_for_lock_while(is_wanted.clone());
        options.wait_for_leader_while(move || is_wanted() && interrupts::goes_on());
        let opened = blocking::run_on_thread(py, move || {
            let _listening = listening;
            open(&options)
        });
        given_up.store(opened.is_err(), Ordering::Relaxed);
        let engine = Arc::new(opened.or_raise(py)?);
        let shared_by = engine.was_opened_shared().then(std::process::id);
        blocking::run_to_end(py, || shutdown::register(&engine, shared_by.is_some()));
        let futures = Arc::new(FutureSink::default());
        let future_sink: Arc<dyn CompletionSink> = Arc::clone(&futures) as _;
        let readable = ReadableStore::new(Arc::clone(&engine) as _);
        let ending = Arc::default();
        let syncs_tasks = !names_flush_mode && !cairnlog::Store::is_cluster(engine.path());
        let store = Self { engine, futures, future_sink, shared_by, given_up, ending, syncs_tasks };
        Py::new(py, PyClassInitializer::from(readable).add_subclass(store))
    }
}

#[pymethods(crate = "crate::argument")]
impl Store {
    #[doc = include_str!("open.txt")]
    #[classmethod]
    #[pyo3(signature = (path, *, on_recovery_progress=None, **options))]
    fn open(
        class: &Bound<'_, PyType>,
        path: PathBuf,
        on_recovery_progress: Option<Bound<'_, PyAny>>,
        options: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<Py<Self>> {
        Self::open_with(class.py(), on_recovery_progress, options, |options| {
            cairnlog::Store::open(path, options)
        })
    }

    /// Like `open`, with the preset `jobs` unless the options name one. Refuses to give it to a
    /// store that has messages.
    #[staticmethod]
    #[pyo3(signature = (path, *, on_recovery_progress=None, **options))]
    fn _open_for_jobs(
        py: Python<'_>,
        path: PathBuf,
        on_recovery_progress: Option<Bound<'_, PyAny>>,
        options: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<Py<Self>> {
        Self::open_with(py, on_recovery_progress, options, |options| {
            cairnlog::Store::open_for_jobs(path, options)
        })
    }

    /// Opens the store for reading only, also while another process writes to it.
    ///
    ///   path: the directory of the store
    ///
    /// These options of `Store.open` have an effect: `commit_log_paths`,
    /// `read_only_commit_log_paths`, `message_index_enable`, `max_open_queue_files`,
    /// `check_crc_on_read`, `strict_tail` and `sigbus_guard_enable`.
    ///
    /// Raises StoreNotFoundError if there is no store, and CorruptionError if the files are not a
    /// log.
    #[staticmethod]
    #[pyo3(signature = (path, **options))]
    fn open_reader(
        py: Python<'_>,
        path: PathBuf,
        options: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<Py<StoreReader>> {
        StoreReader::open(py, path, options)
    }

    /// Returns what `Store.open` would do with the same arguments. Takes no lock and changes
    /// nothing. `on_recovery_progress` gets only the phase LOG.
    #[staticmethod]
    #[pyo3(signature = (path, *, on_recovery_progress=None, **options))]
    fn plan_recovery(
        py: Python<'_>,
        path: PathBuf,
        on_recovery_progress: Option<Bound<'_, PyAny>>,
        options: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<RecoveryReport> {
        let mut options = from_keywords(py, options)?;
        let listening = listen(&mut options, on_recovery_progress)?;
        diagnostics::start(py)?;
        let plan = move || {
            let _listening = listening;
            cairnlog::Store::plan_recovery(path, &options)
        };
        Ok(RecoveryReport::from(&blocking::run_on_thread(py, plan)?.or_raise(py)?))
    }

    #[doc = include_str!("every.txt")]
    #[pyo3(signature = (schedule, topic, body, *, key, queue_id=None, tag=None, keys=None,
                        properties=None, expires=None, priority=0, overlap=true,
                        compression=None))]
    #[expect(clippy::too_many_arguments, reason = "each is a keyword argument in Python")]
    fn every(
        &self,
        py: Python<'_>,
        schedule: Every,
        topic: &str,
        body: &Bound<'_, PyAny>,
        key: &str,
        queue_id: Option<i32>,
        tag: Option<Bound<'_, PyString>>,
        keys: Option<Keys<'_>>,
        properties: Option<Properties<'_>>,
        expires: Option<Delay>,
        priority: u32,
        overlap: bool,
        compression: Option<&str>,
    ) -> PyResult<AppendResult> {
        let common = CommonFields { queue_id, tag, keys, properties, wait_store_ok: true };
        let rare = RareFields { expires, priority, compression, ..RareFields::default() };
        let mut fields = None;
        let given = common.given(py, rare, &mut fields)?;
        let body = Body::for_store(&self.engine, body)?;
        let body = body.as_bytes();
        let every = || {
            given.lend(topic, body, |message| {
                let message = if overlap { *message } else { message.no_overlap() };
                self.engine.every(schedule.0, key, &message)
            })
        };
        Ok(blocking::run(py, every).or_raise(py)?.into())
    }

    /// Gives a topic a fixed number of queues, so that all consumers of a group get messages.
    ///
    ///   queues: 1 to 1024
    ///
    /// From now on, a message without `queue_id` goes to one of these queues: messages with the
    /// same first key to the same queue, and all others in turn. The number stays when the store is
    /// opened again, and a second call can change it.
    ///
    ///   priorities: in place of `queues`, how many priorities its messages can have, from 1 to
    ///       1024. Each has its own queue, and all consumers of a group read the highest one first.
    #[pyo3(signature = (topic, queues=None, *, priorities=None))]
    fn create_topic(
        &self,
        py: Python<'_>,
        topic: &str,
        queues: Option<u32>,
        priorities: Option<u32>,
    ) -> PyResult<()> {
        let create = || match (queues, priorities) {
            (Some(queues), None) => self.engine.create_topic(topic, queues),
            (None, Some(priorities)) => self.engine.create_priority_topic(topic, priorities),
            _ => {
                let what = "create_topic takes either queues or priorities";
                Err(Error::new(Status::InvalidArgument, what))
            }
        };
        blocking::run(py, create).or_raise(py)
    }

    /// Appends `Message` objects in order and waits once for all of them. Returns a list of
    /// AppendResult.
    ///
    /// Stops at the first message that fails. The `results` of the exception then have the
    /// positions of the messages before it.
    fn append_many(&self, messages: &Bound<'_, PyAny>) -> PyResult<Py<PyList>> {
        append_many::append(&self.engine, messages)
    }

    /// Raises the error of an append if the body of a message is far too large.
    fn _check_size(&self, py: Python<'_>, message: &crate::message::Message) -> PyResult<()> {
        message.check_size(&self.engine).or_raise(py)
    }

    /// Appends as `append_many` does, and leaves the wait for the sync to the caller.
    fn _begin_append_many(&self, messages: &Bound<'_, PyAny>) -> PyResult<PendingAppends> {
        append_many::begin(&self.engine, messages)
    }

    /// Appends a message only if it gets this queue offset, so only if no other message was
    /// appended to its queue since you have read it.
    ///
    ///   queue_offset: the queue offset after the last message that you have read; 0 for an empty
    ///       queue
    ///
    /// The other arguments are those of `Store.append`. The message can have no delay and no time.
    /// In a topic with several queues, it needs a `queue_id` or a key.
    ///
    /// Raises ConflictError if the queue is at another queue offset, which is the
    /// `next_queue_offset` of the error. Nothing is stored then. A cluster raises UnsupportedError.
    #[pyo3(signature = (topic, body, queue_offset, *, queue_id=None, tag=None, keys=None,
                        properties=None, wait_store_ok=true, **rare))]
    #[expect(clippy::too_many_arguments, reason = "each is a keyword argument in Python")]
    fn append_if(
        &self,
        py: Python<'_>,
        topic: &str,
        body: &Bound<'_, PyAny>,
        queue_offset: u64,
        queue_id: Option<i32>,
        tag: Option<Bound<'_, PyString>>,
        keys: Option<Keys<'_>>,
        properties: Option<Properties<'_>>,
        wait_store_ok: bool,
        rare: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<AppendResult> {
        let common = CommonFields { queue_id, tag, keys, properties, wait_store_ok };
        let fields = common.with(py, rare)?;
        let lists = fields.lists();
        let body = Body::for_store(&self.engine, body)?;
        let message = fields.message(topic, body.as_bytes(), &lists);
        let queue_offset = QueueOffset::new(queue_offset);
        Ok(acknowledged(py, || self.engine.begin_append_if(&message, queue_offset))?.into())
    }

    /// Like `append_batch`, but only if the first message gets this queue offset. Otherwise it
    /// raises ConflictError, as `append_if` does.
    #[pyo3(signature = (topic, items, queue_offset, *, queue_id=None, tag=None, keys=None,
                        properties=None, wait_store_ok=true, **rare))]
    #[expect(clippy::too_many_arguments, reason = "each is a keyword argument in Python")]
    fn append_batch_if(
        &self,
        py: Python<'_>,
        topic: &str,
        items: &Bound<'_, PyAny>,
        queue_offset: u64,
        queue_id: Option<i32>,
        tag: Option<Bound<'_, PyString>>,
        keys: Option<Keys<'_>>,
        properties: Option<Properties<'_>>,
        wait_store_ok: bool,
        rare: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<AppendResult> {
        let common = CommonFields { queue_id, tag, keys, properties, wait_store_ok };
        let kind = BatchKind::At(QueueOffset::new(queue_offset));
        append_items(py, &self.engine, kind, topic, items, &common.with(py, rare)?)
    }

    /// Appends the messages of a batch as one record each: either all of them or none.
    ///
    ///   items: `Message` objects of this topic and of one queue, the result of `encode_batch`, or
    ///       a batch that a RocketMQ client encoded
    ///
    /// The other arguments are those of `Store.append` and apply to every message. A batch can have
    /// no delay, no time, no unique key, no TTL and no flag. In place of a priority, name its
    /// queue.
    ///
    /// Each message has its own body, flag, tag, keys and properties. Its other fields, such as
    /// `born_timestamp_ms`, must be the same in all messages. A message that contradicts the others
    /// or an argument is refused.
    ///
    /// Without `queue_id` and `keys`, a batch whose messages all have the same first key goes to
    /// the queue of this key.
    #[pyo3(signature = (topic, items, *, queue_id=None, tag=None, keys=None, properties=None,
                        wait_store_ok=true, **rare))]
    #[expect(clippy::too_many_arguments, reason = "each is a keyword argument in Python")]
    fn append_batch(
        &self,
        py: Python<'_>,
        topic: &str,
        items: &Bound<'_, PyAny>,
        queue_id: Option<i32>,
        tag: Option<Bound<'_, PyString>>,
        keys: Option<Keys<'_>>,
        properties: Option<Properties<'_>>,
        wait_store_ok: bool,
        rare: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<AppendResult> {
        let common = CommonFields { queue_id, tag, keys, properties, wait_store_ok };
        append_items(py, &self.engine, BatchKind::Plain, topic, items, &common.with(py, rare)?)
    }

    /// Appends many messages as one compressed message: a pack. Any topic takes it.
    ///
    ///   items: bodies, or `Message` objects of this topic and of one queue, or the result of
    ///       `encode_batch`; together at most max_message_size_bytes, with 22 bytes for each
    ///   compression: "zstd", "lz4" or None; default "zstd"
    ///
    /// The other arguments are those of `Store.append`, also a delay or a unique key, and are those
    /// of the pack. Its messages can differ only in body, flag, tag, keys and properties. Scans and
    /// look-ups return them one by one. Queues, consumers and RocketMQ see one message with the
    /// fields of the pack, which `MessageView.unpack` takes apart.
    #[pyo3(signature = (topic, items, *, compression=Some("zstd"), queue_id=None, tag=None,
                        keys=None, properties=None, wait_store_ok=true, **rare),
           text_signature = "($self, topic, items, *, compression='zstd', queue_id=None, tag=None, \
                             keys=None, properties=None, wait_store_ok=True, **rare)")]
    #[expect(clippy::too_many_arguments, reason = "each is a keyword argument in Python")]
    fn append_packed(
        &self,
        py: Python<'_>,
        topic: &str,
        items: &Bound<'_, PyAny>,
        compression: Option<&str>,
        queue_id: Option<i32>,
        tag: Option<Bound<'_, PyString>>,
        keys: Option<Keys<'_>>,
        properties: Option<Properties<'_>>,
        wait_store_ok: bool,
        rare: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<AppendResult> {
        let common = CommonFields { queue_id, tag, keys, properties, wait_store_ok };
        let fields = common.with(py, rare)?;
        let kind = BatchKind::Pack(compression_of(py, compression)?);
        append_items(py, &self.engine, kind, topic, items, &fields)
    }

    /// Like `append_batch`, but stores all messages in one record. A queue has it as one message,
    /// whose body is `items`. Scans and look-ups return the messages one by one.
    ///
    /// A topic takes either inner batches or other messages. The first append decides.
    ///
    /// A consumer group retries the messages of an inner batch one by one.
    #[pyo3(signature = (topic, items, *, queue_id=None, tag=None, keys=None, properties=None,
                        wait_store_ok=true, **rare))]
    #[expect(clippy::too_many_arguments, reason = "each is a keyword argument in Python")]
    fn append_inner_batch(
        &self,
        py: Python<'_>,
        topic: &str,
        items: &Bound<'_, PyAny>,
        queue_id: Option<i32>,
        tag: Option<Bound<'_, PyString>>,
        keys: Option<Keys<'_>>,
        properties: Option<Properties<'_>>,
        wait_store_ok: bool,
        rare: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<AppendResult> {
        let common = CommonFields { queue_id, tag, keys, properties, wait_store_ok };
        append_items(py, &self.engine, BatchKind::Inner, topic, items, &common.with(py, rare)?)
    }

    /// Converts a body, unless it is far too large for this store.
    fn _bytes_of<'py>(&self, body: &Bound<'py, PyAny>) -> PyResult<Bound<'py, PyBytes>> {
        Ok(Body::for_store(&self.engine, body)?.0)
    }

    /// Appends a message if that needs no wait. Otherwise it only returns None.
    fn _append_at_once(
        &self,
        py: Python<'_>,
        message: &crate::message::Message,
    ) -> PyResult<Option<AppendResult>> {
        let lists = message.lists();
        let message = message.lend(&lists);
        let append = || (!self.engine.appends_wait()).then(|| self.engine.append(&message));
        Ok(blocking::run(py, append)?.transpose().or_raise(py)?.map(AppendResult::from))
    }

    /// Appends a message. The store passes the result to `group`, with `token`.
    #[pyo3(signature = (group, token, message))]
    fn _append_to_group(
        &self,
        py: Python<'_>,
        group: &CompletionGroup,
        token: u64,
        message: &crate::message::Message,
    ) -> PyResult<()> {
        let lists = message.lists();
        let message = message.lend(&lists);
        let sink = group.sink();
        blocking::run(py, || self.engine.submit(&message, sink, token)).or_raise(py)
    }

    /// On a cluster, this process appends no run of a series until it calls `every` for it.
    fn _leave_series(&self, py: Python<'_>, topic: &str, key: &str) -> PyResult<()> {
        blocking::run(py, || self.engine.leave_series(topic, key)).or_raise(py)
    }

    /// From now on, calls fail if the leader is stalled, as they do during `close`.
    fn _give_up_on_stalled_leader(&self) {
        self.given_up.store(true, Ordering::Relaxed);
    }

    /// Whether calls need no answer from another process.
    fn _is_written_here(&self) -> bool {
        self.flushes_itself()
    }

    /// Returns a QueueAppender, which is faster for many appends to one queue.
    ///
    /// It looks up the topic only once. That helps with very many small messages that you append
    /// one by one, without waiting for the disk.
    fn queue(slf: &Bound<'_, Self>, topic: &str, queue_id: i32) -> PyResult<QueueAppender> {
        let py = slf.py();
        let store = slf.get();
        let appender = blocking::run(py, || store.engine.queue(topic, queue_id)).or_raise(py)?;
        Ok(QueueAppender::new(appender, slf.clone().unbind()))
    }

    /// Makes everything durable that was appended before this call.
    fn flush(&self, py: Python<'_>) -> PyResult<()> {
        acknowledged(py, || self.engine.begin_flush_and_wait().map(|pending| ((), pending)))
    }

    /// Waits until everything before a physical offset is durable. With the role `sync_master`,
    /// also waits until enough slaves have it.
    ///
    ///   offset: a physical offset, for example the `end_offset` of an append
    ///   timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default None:
    ///     no limit
    ///
    /// Raises WaitTimeoutError if the time runs out.
    #[pyo3(signature = (offset, timeout=None))]
    fn wait_durable(&self, py: Python<'_>, offset: u64, timeout: Option<Timeout>) -> PyResult<()> {
        let limit = Limit::after(time::limit(timeout));
        let end = PhysicalOffset::new(offset);
        if limit.remaining().is_none() {
            let begin = || self.engine.begin_wait_durable(end).map(|pending| ((), pending));
            return acknowledged(py, begin);
        }
        let waited =
            blocking::wait_until(py, limit, |slice| match self.engine.wait_durable(end, slice) {
                Err(error) if error.status() == Status::WaitTimeout => None,
                outcome => Some(outcome),
            })?;
        match waited {
            Some(outcome) => outcome.or_raise(py),
            // The time is over. This call returns at once with the engine's error.
            None => {
                blocking::run(py, || self.engine.wait_durable(end, Duration::ZERO)).or_raise(py)
            }
        }
    }

    /// Waits until everything before a physical offset is dispatched, so that consumers and
    /// `query_key` find it.
    ///
    ///   offset: a physical offset, for example the `end_offset` of an append
    ///   timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default None:
    ///     no limit
    ///
    /// Returns False if the time runs out.
    #[pyo3(signature = (offset, timeout=None))]
    fn wait_dispatched(
        &self,
        py: Python<'_>,
        offset: u64,
        timeout: Option<Timeout>,
    ) -> PyResult<bool> {
        let limit = Limit::after(time::limit(timeout));
        let end = PhysicalOffset::new(offset);
        blocking::wait_for(py, limit, |slice| self.engine.wait_dispatched(end, slice))
    }

    /// Whether the enqueue of a task must ask for its sync.
    fn _syncs_tasks(&self) -> bool {
        self.syncs_tasks
    }

    /// Returns a wait for what `flush` waits for.
    fn _flushed(&self, py: Python<'_>) -> PyResult<Wait> {
        Ok(Wait::new(blocking::run(py, || self.engine.begin_flush()).or_raise(py)?))
    }

    /// Returns a wait for what `wait_durable` waits for.
    fn _durable(&self, py: Python<'_>, offset: u64) -> PyResult<Wait> {
        let end = PhysicalOffset::new(offset);
        Ok(Wait::new(blocking::run(py, || self.engine.wait_durable_async(end)).or_raise(py)?))
    }

    /// Returns a wait for what `wait_dispatched` waits for.
    fn _dispatched(&self, py: Python<'_>, offset: u64) -> PyResult<Wait> {
        let end = PhysicalOffset::new(offset);
        let wait = blocking::run(py, || self.engine.wait_dispatched_async(end));
        Ok(Wait::ignoring_result(wait.or_raise(py)?))
    }

    #[doc = include_str!("consumer.txt")]
    #[pyo3(signature = (group, topics, *, filter=None, timeout=None, **options))]
    fn consumer(
        slf: &Bound<'_, Self>,
        group: &str,
        topics: &Bound<'_, PyAny>,
        filter: Option<FilterArgument<'_>>,
        timeout: Option<Timeout>,
        options: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<Consumer> {
        let options = consumer::options(topics, filter, options)?;
        Consumer::join(slf, group, options, time::limit(timeout))
    }

    /// Joins a consumer group and calls a function for its messages, on threads of its own.
    ///
    ///   listener: gets a Delivery, or with max_batch a list of them, all from one queue
    ///   threads: number of threads that call it; 1 to 1024; default 4
    ///   max_batch: longest list; at least 1; default None: one Delivery without a list
    ///   interrupt_on_timeout: cancel a coroutine that outlasts its visibility timeout, and raise
    ///       TimeoutError in a function as soon as it runs Python code; default False
    ///
    /// The other arguments are those of `Store.consumer`. A call can take as long as it needs,
    /// unless you name `consume_timeout_ms`, `auto_extend=False` or `interrupt_on_timeout`, or call
    /// `extend`. Then the messages of a call that outlasts its visibility timeout count as failed,
    /// except with `order="orderly"`.
    ///
    /// Such a late call keeps its thread, unless `interrupt_on_timeout` ends it, and a warning
    /// names its job. An idle thread gets the retry, which can overlap the late call. But a job
    /// never gets a third thread of this listener, nor the last one that does not hang. Its attempt
    /// then waits, and can time out.
    ///
    /// If the function returns, its messages are acknowledged. If it raises an exception or returns
    /// False, the group retries them later. Exceptions go to the logger "cairnlog". The function
    /// can be an `async def` function, or return a future: its result counts.
    ///
    /// A cancellation, KeyboardInterrupt, SystemExit and other exceptions that are no `Exception`
    /// give the messages back if the listener, its store or the program is stopping. At other times
    /// they are failed attempts, too.
    ///
    /// The listener runs until it or its store is closed. You need not keep the returned object.
    #[pyo3(signature = (group, topics, listener, *, threads=4, max_batch=None, filter=None,
                        interrupt_on_timeout=false, **options))]
    #[expect(clippy::too_many_arguments, reason = "most are keyword arguments in Python")]
    fn subscribe<'py>(
        slf: &Bound<'py, Self>,
        group: &str,
        topics: &Bound<'py, PyAny>,
        listener: &Bound<'py, PyAny>,
        threads: usize,
        max_batch: Option<usize>,
        filter: Option<FilterArgument<'_>>,
        interrupt_on_timeout: bool,
        options: Option<&Bound<'py, PyDict>>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let py = slf.py();
        if !listener.is_callable() {
            let what = format!("listener must be callable: found {listener:?}");
            return Err(PyTypeError::new_err(what));
        }
        if !(1..=1024).contains(&threads) || max_batch == Some(0) {
            let what = format!(
                "threads must be 1 to 1024, and max_batch at least 1: found {threads} and {}",
                max_batch.unwrap_or(1)
            );
            return Err(invalid_argument(py, what));
        }
        let mut options = consumer::options(topics, filter, options)?;
        if interrupt_on_timeout {
            options.name_timeout();
        }
        let push = PushOptions { threads, max_batch: max_batch.unwrap_or(1) };
        let consumer = Consumer::join_for_listener(py, slf.get().link(), group, options, push)?;
        let push = py.import("cairnlog.push")?.getattr("PushConsumer")?;
        push.call1((slf, consumer, listener, threads, max_batch, interrupt_on_timeout))
    }

    /// Stores a message that consumers see only after you commit the transaction. If the message
    /// has a `delay_level`, its delay begins with the commit.
    ///
    /// The message can have no `delay`, no `deliver_at`, no unique key and no TTL. In place of a
    /// priority, name its queue. Set the property `UNIQ_KEY`, so that a transaction checker can
    /// recognize it.
    fn begin_transaction(
        slf: &Bound<'_, Self>,
        message: &crate::message::Message,
    ) -> PyResult<Transaction> {
        Transaction::begin(slf, message)
    }

    /// Commits the open transaction whose half message is at this physical offset. Returns the
    /// position of the message. Raises TransactionError if there is no such transaction.
    fn commit_transaction(&self, py: Python<'_>, half_offset: u64) -> PyResult<AppendResult> {
        let half = PhysicalOffset::new(half_offset);
        Ok(blocking::run(py, || self.engine.commit_transaction(half)).or_raise(py)?.into())
    }

    /// The role of the store in replication, and the lag of its slaves, or its own lag.
    fn replication_status(&self, py: Python<'_>) -> PyResult<ReplicationStatus> {
        self.check_open(py)?;
        Ok(blocking::run(py, || self.engine.replication_status())?.into())
    }

    /// Promotes a slave to master, for a failover after the permanent loss of its master. From now
    /// on the store takes appends.
    ///
    ///   role: with "sync_master", appends wait for slaves, and fail until there are enough. A
    ///     store that was promoted to an async master can get this role by a second call
    ///
    /// The next opening needs `role="async_master"` or `role="sync_master"`. Make sure that the old
    /// master does not restart as a master.
    #[pyo3(signature = (role="async_master"))]
    fn promote(&self, py: Python<'_>, role: &str) -> PyResult<()> {
        blocking::run(py, || self.engine.promote_to(cairnlog::Role::named(role)?)).or_raise(py)
    }

    /// Sets the function that decides about transactions that stay open. It replaces an earlier
    /// one.
    ///
    ///   checker: gets a TransactionCheck and returns a TransactionAnswer
    ///
    /// The first check comes after `transaction_timeout_ms`, or after the seconds in the message's
    /// property CHECK_IMMUNITY_TIME_IN_SECONDS. If the answer is UNKNOWN, the store asks again
    /// every `transaction_check_interval_ms`. An exception, None and any other value mean UNKNOWN;
    /// all but None are logged. A check that SystemExit or a cancelled task stops does not count.
    ///
    /// If you name `transaction_check_max`, the store ends the transaction after so many checks,
    /// and appends its message to queue 0 of the topic "TRANS_CHECK_MAX_TIME_TOPIC". The count
    /// continues when the store is opened again.
    ///
    /// The function runs on one thread of the store. It may use the store, but must not close it.
    /// `close` waits for it. An `async def` function runs there, too, in an event loop of its own.
    /// If the function refers to the store, the store closes only by `close` or at exit.
    ///
    /// A shared store asks in any process that has a checker.
    fn set_transaction_checker(&self, py: Python<'_>, checker: &Bound<'_, PyAny>) -> PyResult<()> {
        let checker = Checker::new(checker)?;
        blocking::run(py, || self.engine.set_transaction_checker(checker)).or_raise(py)
    }

    /// The physical offsets of the log at this moment: its beginning, its end, and what survives.
    fn positions(&self, py: Python<'_>) -> PyResult<Positions> {
        self.check_open(py)?;
        blocking::run(py, || {
            // Positions only move forward. So they are in order if the smallest is read first.
            let durable_offset = self.engine.durable_offset().get();
            let committed_offset = self.engine.committed_offset().get();
            Positions {
                min_offset: self.engine.min_offset().get(),
                max_offset: self.engine.max_offset().get(),
                committed_offset,
                durable_offset,
            }
        })
    }

    /// The metrics since the store was opened: append and sync latency, messages per sync, dispatch
    /// lag and consumer lag.
    ///
    /// >>> with cairnlog.Store.open(directory, flush_mode="sync") as store:
    /// ...     placed = store.append("orders", b"20 pears")
    /// ...     store.metrics().sync.count
    /// 1
    fn metrics(&self, py: Python<'_>) -> PyResult<Metrics> {
        self.check_open(py)?;
        Ok(blocking::run(py, || self.engine.metrics())?.into())
    }

    /// What opening the store found and did.
    #[getter]
    fn recovery_report(&self, py: Python<'_>) -> PyResult<RecoveryReport> {
        blocking::run(py, || self.engine.recovery_report().into())
    }

    /// Makes everything durable, stops the threads of the store and releases its lock. Raises the
    /// error if this fails.
    ///
    /// Later calls raise ClosedError, but messages that you already have stay valid. A second
    /// `close` returns or raises the same as the first. If Ctrl-C interrupts the wait for the disk,
    /// the store stays open. Closing does not wait for the stopped leader of a shared store: it
    /// raises WaitTimeoutError if something could not be made durable.
    fn close(slf: &Bound<'_, Self>) -> PyResult<()> {
        let py = slf.py();
        let store = slf.get();
        if is_completing() {
            return Err(invalid_argument(
                py,
                "the callback of an append or a transaction checker cannot close the store: it \
                 would wait for itself"
                    .to_owned(),
            ));
        }
        if cairnlog::Store::is_cluster(store.engine.path())
            && let Ok(outboxes) = py.import("cairnlog.outbox")
        {
            outboxes.call_method1("_stop_relays_of", (slf,))?;
        }
        if store.flushes_itself()
            && let Ok(pending) = blocking::run(py, || store.engine.begin_flush())?
        {
            // The result is ignored, because closing flushes again and reports its own error.
            drop(blocking::wait(py, |slice| pending.wait_for(slice))?);
        }
        store.ending.closing_since.get_or_init(Instant::now);
        blocking::run_to_end(py, || store.engine.close()).or_raise(py)
    }

    #[pyo3(signature = (*exception))]
    fn __exit__(slf: &Bound<'_, Self>, exception: &Bound<'_, PyTuple>) -> PyResult<()> {
        if is_failure(exception) {
            shutdown::abandon_consumers(slf.py(), Some(&slf.get().engine));
        }
        Self::close(slf)
    }

    fn __repr__(&self) -> String {
        let state = if self.engine.is_closed() { "closed" } else { "open" };
        format!("Store({:?}, {state})", self.engine.path())
    }
}
