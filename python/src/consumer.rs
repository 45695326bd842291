//! Members of consumer groups, and the messages that they receive.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use cairnlog::bindings::{Input, ListenerLoop, OptionInfo, Origin};
use cairnlog::{ConsumeMode, ConsumerOptions, Error, Polled, PushOptions, StartFrom, Status};
use pyo3::exceptions::{PyBaseException, PyTypeError};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use pyo3::types::{PyDict, PyMapping, PyString, PyTuple};

use crate::argument::keyword;
use crate::blocking::{self, Limit};
use crate::body::Body;
use crate::body_size::SizeLimit;
use crate::diagnostics;
use crate::errors::{OrRaise, causes, exception, invalid_argument, is_failure, is_stop, traceback};
use crate::read::{self, FilterArgument};
use crate::shutdown;
use crate::store::{Store, StoreLink};
use crate::time::{self, Delay, Moment, Timeout};
use crate::view::MessageView;
use crate::wait::Wait;

/// A member of a consumer group, from `Store.consumer`. Any thread may call any method. Use it in a
/// `with` statement, or call `close`: both leave the group.
///
/// A delivered message is unacknowledged until you call `acknowledge` or `retry_later` for it. The
/// consumer never acknowledges a message by itself. An unacknowledged message is redelivered if the
/// consumer closes, or if its visibility timeout (`consume_timeout_ms`) expires. By default, that
/// happens only after the next poll.
///
/// Iterating yields one message at a time and waits for the next one. It stops if no message
/// arrives within the `timeout` of `Store.consumer`, or after `interrupt`.
///
/// For `max_crashes`, it counts as a crash of the unacknowledged messages if an error ends the
/// `with` block of the consumer or its store, or the program. So does SIGTERM without a handler.
/// Ctrl-C, `sys.exit`, `close` and the last line of the program have a limit that is 5 times as
/// large.
///
/// >>> with cairnlog.Store.open(directory) as store:
/// ...     placed = store.append("orders", b"20 pears")
/// ...     with store.consumer("billing", "orders", start_from="first", timeout=1) as consumer:
/// ...         for delivery in consumer:
/// ...             print(bytes(delivery.message.body), delivery.acknowledge())
/// b'20 pears' True
#[pyclass(frozen, weakref, module = "cairnlog")]
pub(crate) struct Consumer {
    engine: Arc<cairnlog::Consumer>,
    timeout: Option<Duration>,
    /// `None` if the program polls.
    listener: Option<Listener>,
    /// Whether `close` was called. A listener that has only stopped can still acknowledge.
    has_left: AtomicBool,
    interrupts: Interrupts,
    /// The process that joined the group.
    origin: Origin,
    store: StoreLink,
    /// Keeps the store open. The threads of a listener must not do that.
    owner: Option<Py<Store>>,
}

/// The loop of a listener, and the options with which it has joined its group.
struct Listener {
    calls: Arc<ListenerLoop>,
    options: ConsumerOptions,
    push: PushOptions,
}

/// Counts the calls of `Consumer.interrupt`. The engine's interrupt alone would miss a thread that
/// is between two slices of its poll.
#[derive(Default)]
struct Interrupts {
    requested: AtomicU64,
    /// How many of them have ended a poll.
    answered: AtomicU64,
}

impl Interrupts {
    /// Begins a poll. The result says whether that poll must end: for an interrupt that had not yet
    /// ended another poll when this one began.
    fn watch(&self) -> impl Fn() -> bool + Sync {
        let answered = self.answered.load(Ordering::SeqCst);
        move || {
            let requested = self.requested.load(Ordering::SeqCst);
            let ends = requested > answered;
            if ends {
                self.answered.fetch_max(requested, Ordering::SeqCst);
            }
            ends
        }
    }
}

/// Whether the engine has ended a poll for an interrupt. That can be an old one, which
/// [`Interrupts`] has answered already.
fn was_interrupted<T>(outcome: &cairnlog::Result<T>) -> bool {
    outcome.as_ref().is_err_and(|error| error.status() == Status::Interrupted)
}

impl Drop for Consumer {
    fn drop(&mut self) {
        if self.is_forked() {
            // In a forked child, a thread that does not exist here may hold the group's lock for
            // ever.
            std::mem::forget(Arc::clone(&self.engine));
            return;
        }
        let engine = Arc::clone(&self.engine);
        if Python::try_attach(|py| blocking::run_to_end(py, || engine.close())).is_none() {
            engine.close();
        }
    }
}

impl Consumer {
    /// Joins for a program that polls. An iteration ends after `timeout` without a message.
    pub(crate) fn join(
        store: &Bound<'_, Store>,
        group: &str,
        options: ConsumerOptions,
        timeout: Option<Duration>,
    ) -> PyResult<Self> {
        let py = store.py();
        let engine = store.get().engine();
        let joined = Arc::new(blocking::run(py, || engine.consumer(group, options)).or_raise(py)?);
        shutdown::register_consumer(py, engine, &joined);
        let mut consumer = Self::new(store.get().link(), joined, timeout);
        consumer.owner = Some(store.clone().unbind());
        Ok(consumer)
    }

    pub(crate) fn join_for_listener(
        py: Python<'_>,
        store: StoreLink,
        group: &str,
        options: ConsumerOptions,
        push: PushOptions,
    ) -> PyResult<Self> {
        let calls = blocking::run(py, || store.engine.listener_loop(group, options.clone(), push))
            .or_raise(py)?;
        let mut consumer = Self::new(store, Arc::clone(calls.consumer()), None);
        consumer.listener = Some(Listener { calls: Arc::new(calls), options, push });
        Ok(consumer)
    }

    fn new(store: StoreLink, engine: Arc<cairnlog::Consumer>, timeout: Option<Duration>) -> Self {
        Self {
            engine,
            timeout,
            listener: None,
            has_left: AtomicBool::new(false),
            interrupts: Interrupts::default(),
            origin: Origin::here(),
            store,
            owner: None,
        }
    }

    pub(crate) fn listener(&self) -> Option<&Arc<ListenerLoop>> {
        self.listener.as_ref().map(|listener| &listener.calls)
    }

    fn is_forked(&self) -> bool {
        self.origin.is_parent()
    }

    /// Fails in a child made by `fork()`. The child must not take the group's lock.
    fn check_process(&self, py: Python<'_>) -> PyResult<()> {
        if self.is_forked() {
            let what = "only the process that joined the group can use this consumer";
            return Err(exception(py, &Error::new(Status::Forked, what)));
        }
        Ok(())
    }

    /// The reason why there can be no more messages. `None` if there can be.
    fn ended(&self) -> Option<Error> {
        let what = if self.engine.is_closed() {
            "the consumer was closed"
        } else if self.engine.is_at_end() {
            "the store was closed"
        } else {
            return None;
        };
        Some(Error::new(Status::StoreClosed, what))
    }

    /// Fails if the consumer or the store was closed. Then the consumer has given back all messages
    /// that it had not acknowledged.
    fn check_member(&self, py: Python<'_>) -> PyResult<()> {
        self.check_process(py)?;
        // A consumer that was only stopped is still a member of the group.
        let ended = if self.closed() { self.ended() } else { None };
        ended.map_or(Ok(()), |error| Err(exception(py, &error)))
    }

    /// Waits for messages of one queue, in slices. Returns no messages if the time runs out, or
    /// after an interrupt.
    fn take(slf: &Bound<'_, Self>, max_messages: usize, limit: Limit) -> PyResult<Vec<Delivery>> {
        let py = slf.py();
        let consumer = slf.get();
        consumer.check_process(py)?;
        let is_interrupted = consumer.interrupts.watch();
        let found = blocking::wait_until(py, limit, |slice| {
            loop {
                if let Some(error) = consumer.ended() {
                    return Some(Err(error));
                }
                if is_interrupted() {
                    return Some(Ok(Vec::new()));
                }
                match consumer.engine.poll(max_messages, slice) {
                    outcome if was_interrupted(&outcome) => {}
                    Ok(found) if found.is_empty() => return consumer.ended().map(Err),
                    outcome => return Some(outcome),
                }
            }
        })?;
        let found = found.unwrap_or_else(|| Ok(Vec::new())).or_raise(py)?;
        let deliver = |delivery| Delivery::new(delivery, slf);
        Ok(found.into_iter().map(deliver).collect())
    }

    fn complete(&self, py: Python<'_>, delivery: &cairnlog::Delivery) -> PyResult<bool> {
        self.check_member(py)?;
        blocking::run(py, || self.engine.acknowledge(delivery))
    }

    /// Gives a message back. If the consumer was closed, it has given it back already.
    fn give_back(&self, py: Python<'_>, delivery: &cairnlog::Delivery) {
        if !self.is_forked() {
            // The program is being stopped, so it does not wait for a stalled leader. Then the
            // message stays unacknowledged until the consumer is closed or its visibility timeout
            // expires.
            blocking::run_to_end(py, || self.engine.give_back(delivery));
        }
    }

    fn send_back(
        &self,
        py: Python<'_>,
        delivery: &cairnlog::Delivery,
        delay: Option<Delay>,
    ) -> PyResult<bool> {
        self.check_member(py)?;
        let retry = || match delay {
            Some(delay) => delivery.retry_after(delay.0),
            None => self.engine.retry_later(delivery),
        };
        blocking::run(py, retry).or_raise(py)
    }
}

#[pymethods(crate = "crate::argument")]
impl Consumer {
    /// Returns the next messages of one queue, and waits if there are none yet.
    ///
    ///   max_messages: how many messages to return at most; at least 1; default 32
    ///   timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default None:
    ///     no limit
    ///
    /// Returns an empty list if the time runs out, or after `interrupt`. Raises ClosedError if the
    /// consumer or its store is closed.
    #[pyo3(signature = (max_messages=32, timeout=None))]
    fn poll(
        slf: &Bound<'_, Self>,
        max_messages: usize,
        timeout: Option<Timeout>,
    ) -> PyResult<Vec<Delivery>> {
        if max_messages == 0 {
            let what = "max_messages must be at least 1: found 0".to_owned();
            return Err(invalid_argument(slf.py(), what));
        }
        Self::take(slf, max_messages, Limit::after(time::limit(timeout)))
    }

    /// Joins the group as another listener with the same options, also in a forked child. With
    /// `topics`, it takes only these, and changes no other group.
    #[pyo3(signature = (topics = None))]
    fn _join_again(&self, py: Python<'_>, topics: Option<Vec<String>>) -> PyResult<Self> {
        let Some(Listener { options, push, .. }) = &self.listener else {
            return Err(pyo3::exceptions::PyTypeError::new_err("this consumer has no listener"));
        };
        let mut options = options.clone();
        if let Some(topics) = topics {
            options.subscriptions.retain(|topic, _| topics.contains(topic));
            options.replaces.clear();
            options.continues.clear();
        }
        Self::join_for_listener(py, self.store.clone(), self.engine.group(), options, *push)
    }

    /// After a poll without messages: whether there are none. In a failover, that is not known.
    fn _is_drained(&self) -> bool {
        self.engine.is_drained()
    }

    /// Whether a forked child can use the store.
    fn _is_store_shared(&self) -> bool {
        self.store.engine.was_opened_shared()
    }

    /// Whether this is a listener that gets all messages of its group.
    fn _is_broadcasting(&self) -> bool {
        self.listener.as_ref().is_some_and(|it| it.options.mode == ConsumeMode::Broadcasting)
    }

    /// Whether this is a listener with a limit that each further member would get, too.
    fn _has_own_limit(&self) -> bool {
        let Some(Listener { options, .. }) = &self.listener else { return false };
        options.max_in_flight > 0
            || options.max_per_second > 0
            || options.max_in_hand < ConsumerOptions::default().max_in_hand
    }

    /// Ends the polls that wait, in all threads, or else the next poll. They return an empty list,
    /// and an iteration stops. The consumer stays usable, and keeps its unacknowledged messages.
    ///
    /// You can call this in a signal handler.
    ///
    /// If several threads share the consumer, one that is busy with a message can miss the
    /// interrupt. Let them check a flag of your own, too.
    fn interrupt(&self, py: Python<'_>) -> PyResult<()> {
        self.check_process(py)?;
        self.interrupts.requested.fetch_add(1, Ordering::SeqCst);
        blocking::run_to_end(py, || self.engine.interrupt());
        Ok(())
    }

    /// A file descriptor for `select`, `selectors` or gevent. It is readable when a poll may find
    /// messages, or the consumer or its store was closed.
    ///
    /// Call `poll(timeout=0)` then. A poll that finds nothing makes it unreadable. Neither read nor
    /// close the descriptor. It is valid as long as this object exists.
    fn fileno(&self, py: Python<'_>) -> PyResult<i32> {
        self.check_process(py)?;
        blocking::run(py, || self.engine.descriptor()).or_raise(py)
    }

    /// Reports that a message was processed, so that it is not redelivered to the group.
    ///
    /// Returns False if the attempt has already ended: you acknowledged the message or sent it back
    /// before, or its visibility timeout (`consume_timeout_ms`) has expired.
    fn acknowledge(&self, py: Python<'_>, delivery: &Delivery) -> PyResult<bool> {
        self.complete(py, &delivery.delivery)
    }

    /// Reports that a message could not be processed, so that the group retries it later.
    ///
    /// With `order="concurrent"` the message is redelivered through the group's retry topic, after
    /// a backoff: a delay that grows with each retry, or the delays of `retry_delays`. With
    /// `order="orderly"` its queue waits for `suspend_queue_ms`, or for these delays, and then
    /// redelivers it. After `max_reconsume_times` retries the message goes to the dead-letter
    /// topic, "%DLQ%" + group. With `mode="broadcasting"` there is no retry: the message is
    /// dropped.
    ///
    ///   delay: the delay of this retry, as seconds, a timedelta or text such as "30s"; default
    ///     None: as above
    ///
    /// A delay of your own is at most 100 years, gets no jitter, and counts for
    /// `max_reconsume_times`.
    ///
    /// Returns False if the attempt has already ended.
    #[pyo3(signature = (delivery, *, delay=None))]
    fn retry_later(
        &self,
        py: Python<'_>,
        delivery: &Delivery,
        delay: Option<Delay>,
    ) -> PyResult<bool> {
        self.send_back(py, &delivery.delivery, delay)
    }

    /// Continues a queue at another queue offset, before or after the current one. The consumer
    /// gives up its unacknowledged messages of this queue.
    ///
    /// Returns False if the queue is not assigned to this member, or if the offset is after the end
    /// of the queue.
    fn seek(&self, py: Python<'_>, topic: &str, queue_id: i32, offset: u64) -> PyResult<bool> {
        self.check_member(py)?;
        let offset = read::queue_offset(py, offset)?;
        blocking::run(py, || self.engine.seek(topic, queue_id, offset))
    }

    /// Makes the group's positions durable now. Without this call, the store does so every
    /// `flush_consumer_offset_interval_ms`.
    fn commit(&self, py: Python<'_>) -> PyResult<()> {
        self.check_member(py)?;
        blocking::run(py, || self.engine.commit()).or_raise(py)
    }

    /// The queues that this member gets messages from: a list of (topic, queue id). With
    /// `mode="clustering"` the group's retry topic is in the list after the first `retry_later`.
    #[getter]
    fn assigned(&self, py: Python<'_>) -> PyResult<Vec<(String, i32)>> {
        self.check_process(py)?;
        blocking::run(py, || self.engine.assigned())
    }

    /// The name of the group.
    #[getter]
    fn group(&self) -> &str {
        self.engine.group()
    }

    /// Whether the consumer or its store was closed.
    #[getter]
    fn closed(&self) -> bool {
        let has_left = match self.listener {
            Some(_) => self.has_left.load(Ordering::Acquire),
            None => self.engine.is_closed(),
        };
        has_left || self.store.engine.is_closed()
    }

    /// Leaves the group. Its unacknowledged messages are redelivered to other members, and waiting
    /// polls end with ClosedError. A second call does nothing.
    fn close(&self, py: Python<'_>) -> PyResult<()> {
        self.check_process(py)?;
        self.has_left.store(true, Ordering::Release);
        blocking::run_to_end(py, || self.engine.close());
        Ok(())
    }

    /// Keeps a failed job from blocking an event loop.
    fn _defer_endings(&self) {
        self.engine.defer_endings();
    }

    /// Returns messages, or else a wait for them and the seconds after which to look again without
    /// it. Blocks only while other threads read.
    fn _poll_async(
        slf: &Bound<'_, Self>,
        max_messages: usize,
    ) -> PyResult<(Vec<Delivery>, Option<Wait>, Option<f64>)> {
        let py = slf.py();
        let consumer = slf.get();
        consumer.check_process(py)?;
        let polled = blocking::run(py, || {
            let mut polled = consumer.engine.poll_async(max_messages);
            while was_interrupted(&polled) {
                polled = consumer.engine.poll_async(max_messages);
            }
            consumer.ended().map_or(polled, Err)
        });
        Ok(match polled.or_raise(py)? {
            Polled::Messages(found) => {
                let deliver = |delivery| Delivery::new(delivery, slf);
                (found.into_iter().map(deliver).collect(), None, None)
            }
            Polled::Nothing(wait) => {
                let due = wait.due().map(|due| due.saturating_duration_since(Instant::now()));
                (Vec::new(), Some(Wait::ignoring_result(wait)), due.map(|due| due.as_secs_f64()))
            }
        })
    }

    /// Notes that the program was told to stop, so that a kill is no crash of its jobs.
    fn _note_stop(&self, py: Python<'_>) {
        if !self.is_forked() {
            blocking::run_to_end(py, || self.engine.note_stop());
        }
    }

    /// How long ago the store began to close, in seconds; 0 if it has not.
    fn _closing_seconds(&self) -> f64 {
        self.store.closing_seconds()
    }

    /// Whether the store was closed because the program has dropped it.
    fn _was_store_dropped(&self) -> bool {
        self.store.was_dropped()
    }

    fn __iter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    fn __next__(slf: &Bound<'_, Self>) -> PyResult<Option<Delivery>> {
        let limit = Limit::after(slf.get().timeout);
        Ok(Self::take(slf, 1, limit)?.pop())
    }

    fn __enter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    #[pyo3(signature = (*exception))]
    fn __exit__(&self, py: Python<'_>, exception: &Bound<'_, PyTuple>) -> PyResult<()> {
        if is_failure(exception) && !self.is_forked() {
            blocking::run_to_end(py, || self.engine.abandon());
        }
        self.close(py)
    }

    fn __repr__(&self) -> String {
        let state = if self.closed() { "closed" } else { "open" };
        format!("Consumer({:?}, {state})", self.engine.group())
    }
}

/// A message that was delivered to a consumer. It keeps the consumer alive.
///
/// At the end of a `with` statement, the message is acknowledged. If the block raises an
/// `Exception`, the group retries the message later, as after `retry_later`. If the program is
/// stopped inside the block (KeyboardInterrupt, SystemExit, a cancelled task), the message is
/// redelivered at once, and this does not count as a failed attempt. The exception propagates.
///
/// If the block or a listener has called `acknowledge`, `retry_later`, `snooze`, `give_up` or
/// `give_back`, that call decides.
///
/// The block records the type and the text of its exception, with those of the causes. The retry or
/// the dead letter has them in the property `CAIRN_ERROR`.
///
/// You cannot pickle a delivery, because only its own consumer can acknowledge it.
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct Delivery {
    delivery: cairnlog::Delivery,
    consumer: Py<Consumer>,
}

impl Delivery {
    pub(crate) fn new(delivery: cairnlog::Delivery, consumer: &Bound<'_, Consumer>) -> Self {
        diagnostics::wait_for_warning(consumer.py());
        Self { delivery, consumer: consumer.clone().unbind() }
    }

    fn note_exception(&self, raised: Bound<'_, PyAny>) {
        let traceback = traceback(&raised);
        self.delivery.note_exception(&causes(raised), &traceback);
    }
}

/// Why an attempt has failed.
enum Reason<'py> {
    Text(Bound<'py, PyString>),
    Exception(Bound<'py, PyBaseException>),
}

impl<'py> FromPyObject<'_, 'py> for Reason<'py> {
    type Error = PyErr;

    fn extract(given: Borrowed<'_, 'py, PyAny>) -> PyResult<Self> {
        match given.cast::<PyBaseException>() {
            Ok(raised) => Ok(Self::Exception(raised.to_owned())),
            Err(_) => Ok(Self::Text(given.cast::<PyString>()?.to_owned())),
        }
    }
}

#[pymethods(crate = "crate::argument")]
impl Delivery {
    /// The message. On a retry its own `topic` is the group's retry topic.
    #[getter]
    fn message(&self) -> MessageView {
        self.delivery.message().clone().into()
    }

    /// The topic that the message was first appended to.
    #[getter]
    fn topic(&self) -> String {
        self.delivery.topic()
    }

    /// The id of the message, which is the same for each attempt. Record it to make your processing
    /// idempotent. The message's own `offset_message_id` is a new one for each retry.
    #[getter]
    fn id(&self) -> String {
        self.delivery.id()
    }

    /// The number of earlier attempts that failed.
    #[getter]
    fn reconsume_times(&self) -> i32 {
        self.delivery.reconsume_times()
    }

    /// Whether the group may have delivered the message before, so that a part of its work may be
    /// done. After a power failure this is True for all messages that were in the store.
    #[getter]
    fn redelivered(&self) -> bool {
        self.delivery.is_redelivery()
    }

    /// Extends or shortens the message's visibility timeout (`consume_timeout_ms`). Call it again
    /// as often as you like.
    ///
    ///   timeout: the new visibility timeout, from now on, as seconds, a timedelta or text such as
    ///     "30s"
    ///
    /// Returns False if the attempt has already ended. A message without a visibility timeout still
    /// has none.
    fn extend(&self, py: Python<'_>, timeout: Timeout) -> PyResult<bool> {
        self.consumer.get().check_member(py)?;
        let time = time::limit(Some(timeout)).unwrap_or(Duration::MAX);
        blocking::run(py, || self.delivery.extend(time))
    }

    /// Tells the group whether work on the message has started. A message that has not started is
    /// not blamed (`max_crashes`) if its process dies or its visibility timeout ends.
    ///
    ///   started: a delivery counts as started. If you poll messages ahead of their work, pass
    ///     False after the poll, and True before the work
    ///
    /// Returns False if the attempt has already ended.
    fn set_started(&self, py: Python<'_>, started: bool) -> PyResult<bool> {
        self.consumer.get().check_member(py)?;
        blocking::run(py, || self.delivery.set_started(started))
    }

    /// Records why this attempt failed. Call it before you ask for a retry. An exception in a
    /// `with` statement or in a listener is recorded without this call.
    ///
    ///   text: a text, or an exception, whose traceback is recorded, too. The retry or the dead
    ///     letter has the first 1024 bytes, as the property `CAIRN_ERROR`
    fn note_error(&self, text: Reason<'_>) {
        match text {
            Reason::Text(text) => self.delivery.note_error(&text.to_string_lossy()),
            Reason::Exception(raised) => self.note_exception(raised.into_any()),
        }
    }

    /// Whether the job was cancelled or purged since its delivery. Ask between the steps of long
    /// work, and stop if it was. The job is not retried, however the attempt ends.
    ///
    /// In a client of a shared store, this asks the leader each time. On a cluster it is False.
    #[getter]
    fn cancelled(&self, py: Python<'_>) -> PyResult<bool> {
        self.consumer.get().check_member(py)?;
        blocking::run(py, || self.delivery.is_cancelled())
    }

    /// Calls `Consumer.acknowledge` with this delivery, and can store the result of its job.
    ///
    ///   result: what `Store.result` returns: bytes, text, or a dict or list as JSON; default None:
    ///     no result
    ///
    /// If the job has a result from an earlier run, that one stays. The store keeps it for
    /// `result_ttl_ms`. Storing it waits and fails like an append, but can use the space that a
    /// full disk keeps for finishing jobs. A cluster refuses it.
    #[pyo3(signature = (*, result=None))]
    fn acknowledge(&self, py: Python<'_>, result: Option<&Bound<'_, PyAny>>) -> PyResult<bool> {
        let consumer = self.consumer.get();
        let Some(result) = result else { return consumer.complete(py, &self.delivery) };
        consumer.check_member(py)?;
        let limit = SizeLimit::new(&consumer.store.engine, Input::Body);
        let result = Body::within("result", result, limit)?;
        let result = result.as_bytes();
        blocking::run(py, || self.delivery.acknowledge_with_result(result)).or_raise(py)
    }

    /// Schedules the job again. This does not count as a failed attempt, and the job keeps its id,
    /// priority, unique key and errors. An orderly queue waits for it.
    ///
    ///   delay: the time from now, as seconds, a timedelta or text such as "30s"
    ///
    /// Returns False if the attempt has already ended. A broadcasting consumer cannot snooze.
    fn snooze(&self, py: Python<'_>, delay: Delay) -> PyResult<bool> {
        self.consumer.get().check_member(py)?;
        blocking::run(py, || self.delivery.snooze(delay.0)).or_raise(py)
    }

    /// Calls `Consumer.retry_later` with this delivery.
    ///
    ///   delay: the delay of this retry, as seconds, a timedelta or text such as "30s"; default
    ///     None: the backoff
    ///
    /// A delay of your own is at most 100 years, gets no jitter, and counts for
    /// `max_reconsume_times`.
    #[pyo3(signature = (*, delay=None))]
    fn retry_later(&self, py: Python<'_>, delay: Option<Delay>) -> PyResult<bool> {
        self.consumer.get().send_back(py, &self.delivery, delay)
    }

    /// Makes the message a dead letter at once, without further attempts.
    ///
    ///   reason: a text or an exception, as for `note_error`; default None: the recorded error
    ///
    /// Returns False if the attempt has already ended.
    #[pyo3(signature = (reason=None))]
    fn give_up(&self, py: Python<'_>, reason: Option<Reason<'_>>) -> PyResult<bool> {
        self.consumer.get().check_member(py)?;
        if let Some(reason) = reason {
            self.note_error(reason);
        }
        blocking::run(py, || self.delivery.give_up()).or_raise(py)
    }

    /// Gives the message back, so that it is redelivered at once. This does not count as a failed
    /// attempt.
    ///
    /// If all workers give a message back, it is redelivered without a pause, for ever.
    ///
    /// Returns False if the attempt has already ended.
    fn give_back(&self, py: Python<'_>) -> PyResult<bool> {
        self.consumer.get().check_member(py)?;
        blocking::run(py, || self.delivery.give_back())
    }

    fn __enter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    #[pyo3(signature = (*exception))]
    fn __exit__(&self, py: Python<'_>, exception: &Bound<'_, PyTuple>) -> PyResult<()> {
        let kind = exception.get_item(0)?;
        if is_stop(&kind)? {
            self.consumer.get().give_back(py, &self.delivery);
            return Ok(());
        }
        if kind.is_none() {
            return self.acknowledge(py, None).map(drop);
        }
        if let Some(raised) = exception.iter().nth(1).filter(|raised| !raised.is_none()) {
            self.note_exception(raised);
        }
        self.retry_later(py, None).map(drop)
    }

    fn __reduce__(&self) -> PyResult<()> {
        Err(PyTypeError::new_err(
            "a delivery cannot be copied or pickled, because only its consumer can acknowledge it: \
             use its message",
        ))
    }

    fn __repr__(&self) -> String {
        format!(
            "Delivery({:?}, physical_offset={}, reconsume_times={})",
            self.delivery.topic(),
            self.delivery.message().physical_offset(),
            self.delivery.reconsume_times()
        )
    }
}

/// Reads the options of a consumer. `topics` is one topic, several topics, or a mapping from topics
/// to filters. `filter` is for topics without their own. `keywords` has all other options.
pub(crate) fn options(
    topics: &Bound<'_, PyAny>,
    filter: Option<FilterArgument<'_>>,
    keywords: Option<&Bound<'_, PyDict>>,
) -> PyResult<ConsumerOptions> {
    let py = topics.py();
    let filter = read::filter(py, filter)?;
    let mut options = keyword("topics", topics, || subscriptions(topics, &filter))?;
    let table = ConsumerOptions::table();
    for (name, value) in keywords.into_iter().flatten() {
        let name: PyBackedStr = name.extract()?;
        let name = &*name;
        keyword(name, &value, || match table.iter().find(|option| option.name == name) {
            Some(option) => set(&mut options, option, &value),
            None => Err(PyTypeError::new_err(format!("there is no keyword argument {name:?}"))),
        })?;
    }
    Ok(options)
}

fn subscriptions(
    topics: &Bound<'_, PyAny>,
    filter: &cairnlog::Filter,
) -> PyResult<ConsumerOptions> {
    let py = topics.py();
    let mut options = ConsumerOptions::default();
    if let Ok(topic) = topics.cast::<PyString>() {
        options = options.subscribe(topic.to_str()?, filter.clone());
    } else if let Ok(mapping) = topics.cast::<PyMapping>() {
        for pair in mapping.items()? {
            let (topic, own): (PyBackedStr, Bound<'_, PyAny>) = pair.extract()?;
            let own: Option<FilterArgument<'_>> = keyword("filter", &own, || own.extract())?;
            let own = own.map(|own| read::filter(py, Some(own))).transpose()?;
            options = options.subscribe(&topic, own.unwrap_or_else(|| filter.clone()));
        }
    } else {
        for topic in topics.try_iter()? {
            options = options.subscribe(&topic?.extract::<PyBackedStr>()?, filter.clone());
        }
    }
    Ok(options)
}

fn set(
    options: &mut ConsumerOptions,
    option: &OptionInfo,
    value: &Bound<'_, PyAny>,
) -> PyResult<()> {
    match option.name {
        "retry_delays" => options.retry_delays = time::retry_delays(value)?,
        "start_from" if !value.is_instance_of::<PyString>() => {
            options.start_from = StartFrom::Timestamp(value.extract::<Moment>()?.0);
        }
        name => options.set(name, &text_of(option, value)?).or_raise(value.py())?,
    }
    Ok(())
}

/// The value of an option in the form that the engine reads. The option's type in the engine
/// decides which types of Python it takes.
fn text_of(option: &OptionInfo, value: &Bound<'_, PyAny>) -> PyResult<String> {
    Ok(match option.kind {
        "bool" => value.extract::<bool>()?.to_string(),
        "i32" => value.extract::<i32>()?.to_string(),
        "u64" if option.name.ends_with("_ms") => time::duration_ms(value)?.to_string(),
        "u64" | "usize" => value.extract::<u64>()?.to_string(),
        "Option<Rate>" | "String" => value.extract::<Option<String>>()?.unwrap_or_default(),
        "StartFrom" => one_of(option.name, "auto, last or first", value)?,
        _ => one_of(option.name, &option.limits, value)?,
    })
}

/// Reads a mode. `modes` lists them as in "a, b or c".
fn one_of(name: &str, modes: &str, value: &Bound<'_, PyAny>) -> PyResult<String> {
    let given: String = value.extract()?;
    let modes = modes.split(", ").flat_map(|part| part.split(" or "));
    if modes.clone().any(|mode| mode == given) {
        return Ok(given);
    }
    let quoted: Vec<_> = modes.map(|mode| format!("{mode:?}")).collect();
    let what = format!("{name} must be {}: found {given:?}", quoted.join(" or "));
    Err(invalid_argument(value.py(), what))
}
