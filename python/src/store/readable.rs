//! The methods that read. Stores and readers share them.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cairnlog::{DelayQuery, PhysicalOffset, QueueOffset, ReadRequest, ScanOptions};
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;

use super::ReadableStore;
use crate::batch::Batch;
use crate::blocking;
use crate::delays::DelayedMessages;
use crate::errors::OrRaise;
use crate::read::{self, FilterArgument, QueueRange};
use crate::scan::{Scan, on_damage_of};
use crate::scan_request::ScanRequest;
use crate::steps::{self, Call};
use crate::tail::Tail;
use crate::time::{self, Moment, Timeout};
use crate::view::MessageView;

#[pymethods(crate = "crate::argument")]
impl ReadableStore {
    /// Returns the message that has this physical offset, also one in a pack. Raises OffsetError if
    /// there is none.
    fn read_at(&self, py: Python<'_>, offset: u64) -> PyResult<MessageView> {
        let offset = PhysicalOffset::new(offset);
        Ok(blocking::run(py, || self.opened.read_at(offset)).or_raise(py)?.into())
    }

    /// Reads messages in the order of the log, over all topics.
    ///
    ///   from_offset: physical offset of a record
    ///   max_messages: how many messages to return at most; default 32
    ///   max_bytes: size of their records in bytes, beyond the first message; default 4 MiB
    ///
    /// Raises OffsetError if no record begins at `from_offset`.
    #[pyo3(signature = (from_offset, *, max_messages=32, max_bytes=4_194_304))]
    fn read_log(
        &self,
        py: Python<'_>,
        from_offset: u64,
        max_messages: usize,
        max_bytes: usize,
    ) -> PyResult<Batch> {
        let from = PhysicalOffset::new(from_offset);
        let (read, range) = blocking::run(py, || {
            let read = self.opened.read_log(from, max_messages, max_bytes);
            (read, self.first().get()..self.end().get())
        })?;
        Ok(Batch::of_log(read.or_raise(py)?, range))
    }

    /// Returns an iterator over the log that stops at its end.
    ///
    ///   from_offset: physical offset at which to begin, such as the `offset` of an earlier scan;
    ///     default None, and 0: the oldest message. A reverse scan returns the messages before this
    ///     offset, and None means the end of the log
    ///   topic: only messages of this topic, from all its queues; default None: all topics
    ///   filter: a Filter, or text with tags, such as "new || urgent"; default None: all messages
    ///   key: only messages with this key, or with this unique key. It is not empty, and has no
    ///     space; default None: all messages
    ///   from_time, until_time: only messages that were stored in this span: datetimes, or
    ///     milliseconds since the Unix epoch. Each limit includes its whole millisecond. They are
    ///     the earlier and the later limit in a reverse scan, too; default None: no limit
    ///   until: physical offset at which the scan ends for good, such as `max_offset`. Forwards, it
    ///     returns the messages that begin before this offset, and in reverse those that begin at
    ///     or after it; default None
    ///   reverse: whether the newest message comes first. Such a scan cannot wait. Without `until`,
    ///     it ends at the oldest message that the log still has; default False
    ///   durable: whether the scan ends where the log is synced, in each flush mode. It asks the
    ///     writer for no sync. If no writer lives, it syncs the files itself; default False
    ///   on_damage: "fail" raises CorruptionError at a damaged record, and stays there. "skip"
    ///     continues with the next intact one, lists the range in `skipped`, and logs a warning;
    ///     default "fail"
    ///   unpack: False returns each pack or inner batch as one message. True also returns each
    ///     record without its compression, and each message of a pack that has fewer bytes than
    ///     messages. Version 0.6 can have stored such a pack. Its messages share one physical
    ///     offset; default None: the messages of packs and inner batches come one by one
    ///   name: the name under which the store keeps the position that `Scan.commit` saves: 1 to 127
    ///     letters, digits, %, -, _ and |. The scan begins there, and with a new name at the oldest
    ///     message. A `from_offset` or a bookmark replaces the position at once. Without one, the
    ///     call raises InvalidArgumentError if the name has had another topic, key or filter. The
    ///     scan returns only durable messages, and holds the name until it or its store is closed;
    ///     default None
    ///   bookmark: the `bookmark` of an earlier scan, at which this one begins. The call raises
    ///     CorruptionError if the log before it is no longer the same; default None
    ///   initial_offset: physical offset at which a new name begins, such as `max_offset`. It does
    ///     not move a name that has a position. Without a name, it counts if there is neither a
    ///     bookmark nor a `from_offset`; default None: the oldest message
    ///
    /// If the log has grown since, you can continue the iterator.
    ///
    /// A scan has a delayed message when it is due, and that of a transaction at its commit. It has
    /// retries, dead letters and the store's own records only if you name their topic. `read_log`
    /// gives all records.
    #[pyo3(signature = (from_offset=None, *, topic=None, filter=None, key=None, from_time=None,
                        until_time=None, until=None, reverse=false, durable=false,
                        on_damage="fail", unpack=None, name=None, bookmark=None,
                        initial_offset=None))]
    #[expect(clippy::too_many_arguments, reason = "most are keyword arguments in Python")]
    fn scan(
        slf: &Bound<'_, Self>,
        from_offset: Option<u64>,
        topic: Option<&str>,
        filter: Option<FilterArgument<'_>>,
        key: Option<&str>,
        from_time: Option<Moment>,
        until_time: Option<Moment>,
        until: Option<u64>,
        reverse: bool,
        durable: bool,
        on_damage: &str,
        unpack: Option<bool>,
        name: Option<&str>,
        bookmark: Option<&str>,
        initial_offset: Option<u64>,
    ) -> PyResult<Scan> {
        let py = slf.py();
        let store = slf.get();
        store.check_open(py)?;
        let on_damage = on_damage_of(on_damage).or_raise(py)?;
        let mut options = ScanOptions::new().reverse(reverse).durable(durable).on_damage(on_damage);
        options.from_offset = from_offset.map(PhysicalOffset::new);
        options.bookmark = bookmark.map(str::parse).transpose().or_raise(py)?;
        options.initial_offset = initial_offset.map(PhysicalOffset::new);
        options.until = until.map(PhysicalOffset::new);
        if let Some(unpack) = unpack {
            options = options.unpack(unpack);
        }
        options.filter = filter.map(|filter| read::filter(py, Some(filter))).transpose()?;
        options.from_time = from_time.map(|time| time.0);
        options.until_time = until_time.map(|time| time.0);
        let request = ScanRequest {
            store: Arc::clone(&store.opened),
            options,
            topic: topic.map(str::to_owned),
            key: key.map(str::to_owned),
            is_tail: false,
        };
        Scan::begin(slf, request, name, Some(Duration::ZERO))
    }

    /// Whether a name knows its selection, so that a scan can open it without a sync. None if there
    /// is no such name.
    fn _has_selection(&self, py: Python<'_>, name: &str) -> PyResult<Option<bool>> {
        let followers = blocking::run(py, || self.opened.followers()).or_raise(py)?;
        Ok(followers.iter().find(|it| it.name == name).map(|it| it.selection.is_some()))
    }

    /// Returns an iterator over the log that waits at its end for new messages.
    ///
    ///   from_offset: physical offset of a record; 0 for the oldest message, or `max_offset` for
    ///       new ones only. Without it or a bookmark, the call raises InvalidArgumentError
    ///   topic: only messages of this topic, from all its queues; default None: all topics
    ///   filter: a Filter, or text with tags, such as "new || urgent"; default None: all messages
    ///   timeout: stop after this time without a message, as seconds, a timedelta or text such as
    ///     "30s"; default None: never
    ///   bookmark: the `bookmark` of an earlier iterator, at which this one begins. It replaces a
    ///     `from_offset` of 0. The call raises CorruptionError if the log before it is no longer
    ///     the same; default None
    ///
    /// Like `tail`, it returns only durable messages, and raises OffsetError if messages
    /// that it has not returned are gone. Without queues, each removed message counts as one of
    /// these. It ends with ClosedError if the store is closed.
    #[pyo3(signature = (from_offset=None, *, topic=None, filter=None, timeout=None, bookmark=None))]
    fn follow(
        slf: &Bound<'_, Self>,
        from_offset: Option<u64>,
        topic: Option<&str>,
        filter: Option<FilterArgument<'_>>,
        timeout: Option<Timeout>,
        bookmark: Option<&str>,
    ) -> PyResult<Scan> {
        let store = slf.get();
        store.check_open(slf.py())?;
        let timeout = time::limit(timeout);
        let Some(from) = from_offset.or(bookmark.and(Some(0))) else {
            let what = "follow needs a bookmark or a from_offset: 0 for the oldest message, or \
                        max_offset for new messages only";
            return Err(crate::errors::invalid_argument(slf.py(), what.to_owned()));
        };
        let mut options = ScanOptions::new().from_offset(PhysicalOffset::new(from));
        options.bookmark = bookmark.map(str::parse).transpose().or_raise(slf.py())?;
        options.filter = filter.map(|filter| read::filter(slf.py(), Some(filter))).transpose()?;
        let request = ScanRequest {
            store: Arc::clone(&store.opened),
            options,
            topic: topic.map(str::to_owned),
            key: None,
            is_tail: true,
        };
        Scan::begin(slf, request, None, timeout)
    }

    /// Another name of `follow`.
    #[pyo3(signature = (from_offset=None, *, topic=None, filter=None, timeout=None, bookmark=None))]
    fn tail_log(
        slf: &Bound<'_, Self>,
        from_offset: Option<u64>,
        topic: Option<&str>,
        filter: Option<FilterArgument<'_>>,
        timeout: Option<Timeout>,
        bookmark: Option<&str>,
    ) -> PyResult<Scan> {
        Self::follow(slf, from_offset, topic, filter, timeout, bookmark)
    }

    /// Reads messages of one queue.
    ///
    ///   topic, queue_id: the queue
    ///   offset: queue offset of the first message
    ///   max_messages: how many messages to return at most; at least one is returned; default 32
    ///   max_bytes: size of their records in bytes, beyond the first message; default 128 MiB
    ///   filter: a Filter, or text with tags, such as "new || urgent"; default None: all messages
    ///
    /// The batch can be empty before the end of the queue: one read looks at no more than 800
    /// messages (or `max_messages`, if that is more), and it stops at the end of a queue file. So
    /// continue at the batch's `next_offset`; its `outcome` says what happened.
    ///
    /// A store finds every message whose append has returned. With `flush_mode="sync"` it must also
    /// be durable, unless the store was opened with `read_uncommitted`.
    #[pyo3(signature = (topic, queue_id, offset, *, max_messages=32, max_bytes=134_217_728,
                        filter=None))]
    #[expect(clippy::too_many_arguments, reason = "most are keyword arguments in Python")]
    fn read(
        &self,
        py: Python<'_>,
        topic: &str,
        queue_id: i32,
        offset: i64,
        max_messages: usize,
        max_bytes: usize,
        filter: Option<FilterArgument<'_>>,
    ) -> PyResult<Batch> {
        let filter = read::filter(py, filter)?;
        let request = ReadRequest { topic, queue_id, offset, max_messages, max_bytes, filter };
        Ok(blocking::run(py, || self.opened.read(&request)).or_raise(py)?.into())
    }

    /// Returns an iterator over a topic or one of its queues. It waits at the end for new messages.
    /// New messages of several queues can come in another order than that of the log, which
    /// `follow` keeps.
    ///
    /// Except on a cluster or in the store of a broker, it returns only durable messages, unless
    /// `read_uncommitted` is set. It asks for their sync and waits for it, also with a timeout of
    /// 0: in a reader, for at most 3 seconds.
    ///
    /// Unless `strict_tail` is off, it raises OffsetError if messages that it has not returned are
    /// gone, or if the queue ends before `offset`, as in a restored backup.
    ///
    ///   queue_id: the queue, which need not exist yet; default None: all queues of the topic, also
    ///       those that it gets later
    ///   offset: queue offset of the first message; default 0: the oldest one. If the topic has
    ///       several queues, an offset needs a queue_id
    ///   filter: a Filter, or text with tags, such as "new || urgent"; default None: all messages
    ///   timeout: stop after this time without a message, as seconds, a timedelta or text such as
    ///     "30s"; default None: never
    ///
    /// It ends with ClosedError if the store is closed.
    #[pyo3(signature = (topic, queue_id=None, offset=0, *, filter=None, timeout=None))]
    fn tail(
        slf: &Bound<'_, Self>,
        topic: &str,
        queue_id: Option<i32>,
        offset: u64,
        filter: Option<FilterArgument<'_>>,
        timeout: Option<Timeout>,
    ) -> PyResult<Tail> {
        let filter = read::filter(slf.py(), filter)?;
        let timeout = time::limit(timeout);
        let from = read::queue_offset(slf.py(), offset)?;
        let opened = &slf.get().opened;
        let tail = blocking::run(slf.py(), || match queue_id {
            Some(queue_id) => opened.tail(topic, queue_id, from, filter.clone()).map(Into::into),
            None => opened.tail_of_topic(topic, from, &filter),
        });
        Ok(Tail::new(slf, tail.or_raise(slf.py())?, (topic, queue_id), filter, timeout))
    }

    /// Like `tail`, for the store's own use. It skips what retention has deleted, and asks for no
    /// sync.
    fn _own_tail(slf: &Bound<'_, Self>, topic: &str, queue_id: i32, offset: u64) -> PyResult<Tail> {
        let from = read::queue_offset(slf.py(), offset)?;
        let opened = &slf.get().opened;
        let tail = blocking::run(slf.py(), || opened.own_tail(topic, queue_id, from));
        let tail = tail.or_raise(slf.py())?.into();
        Ok(Tail::new(slf, tail, (topic, Some(queue_id)), cairnlog::Filter::all(), None))
    }

    /// Returns the queue offsets that a queue holds, or None if it never had a message.
    fn queue_range(
        &self,
        py: Python<'_>,
        topic: &str,
        queue_id: i32,
    ) -> PyResult<Option<QueueRange>> {
        let range = blocking::run(py, || self.opened.queue_range(topic, queue_id)).or_raise(py)?;
        Ok(range.map(|range| QueueRange { first: range.start.get(), next: range.end.get() }))
    }

    /// Returns the queue offset of the message that was stored at a given time.
    ///
    ///   timestamp_ms: the time: a datetime, or milliseconds since the Unix epoch
    ///   boundary: "lower": the first message stored then or later, or the end of the queue;
    ///       "upper": the last message stored then or earlier, or the first one; default "lower"
    ///
    /// Returns None if the queue never had a message.
    ///
    /// After the clock was set back, new messages get the store time of the newest message, until
    /// the clock has reached it. A search finds such a message for each time since its born time. A
    /// message that was stored while the clock was behind is found by the time that the clock
    /// showed.
    #[pyo3(signature = (topic, queue_id, timestamp_ms, *, boundary="lower"))]
    fn offset_at_time(
        &self,
        py: Python<'_>,
        topic: &str,
        queue_id: i32,
        timestamp_ms: Moment,
        boundary: &str,
    ) -> PyResult<Option<u64>> {
        let boundary = read::boundary(py, boundary)?;
        let at = blocking::run(py, || {
            self.opened.offset_at_time(topic, queue_id, timestamp_ms.0, boundary)
        });
        Ok(at.or_raise(py)?.map(QueueOffset::get))
    }

    /// Returns the messages of a topic that have a key, in the order of the log.
    ///
    ///   key: one of the message's `keys`, or the unique key that a RocketMQ client gave it
    ///   begin_ms, end_ms: when it was stored, both included: datetimes, or milliseconds since the
    ///       Unix epoch; default 0 and None: at any time
    ///   max_messages: return only so many, the newest ones; default None: all
    #[pyo3(signature = (topic, key, *, begin_ms=0, end_ms=None, max_messages=None))]
    fn query_key(
        &self,
        py: Python<'_>,
        topic: &str,
        key: &str,
        #[pyo3(from_py_with = time::moment_ms)] begin_ms: i64,
        end_ms: Option<Moment>,
        max_messages: Option<usize>,
    ) -> PyResult<Vec<MessageView>> {
        let max_messages = max_messages.unwrap_or(usize::MAX);
        let end_ms = end_ms.map_or(i64::MAX, |end| end.0);
        let found =
            blocking::run(py, || self.opened.query_key(topic, key, begin_ms, end_ms, max_messages));
        Ok(found.or_raise(py)?.into_iter().map(MessageView::from).collect())
    }

    /// Returns the message with this id, or None if the topic has no such message. The id is
    /// RocketMQ's `offsetMsgId`, or the unique key that a RocketMQ client gave the message.
    fn find_by_message_id(
        &self,
        py: Python<'_>,
        topic: &str,
        id: &str,
    ) -> PyResult<Option<MessageView>> {
        let found = blocking::run(py, || self.opened.find_by_message_id(topic, id));
        Ok(found.or_raise(py)?.map(MessageView::from))
    }

    /// Returns the scheduled messages: those with a delivery time or a delay level.
    ///
    ///   topic: only those that will go to this topic; default None: all
    ///   key: only those with this key or unique key; default None: all
    ///   limit: how many messages to return at most; the `count` has them all; default 100
    #[pyo3(signature = (topic=None, *, key=None, limit=100))]
    fn delays(
        &self,
        py: Python<'_>,
        topic: Option<&str>,
        key: Option<&str>,
        limit: usize,
    ) -> PyResult<DelayedMessages> {
        let query = DelayQuery { topic, key, limit };
        let found = blocking::run(py, || self.opened.delays(&query)).or_raise(py)?;
        DelayedMessages::new(py, found)
    }

    /// The counts of all groups in the text format of Prometheus, with the label `store`.
    fn _backlogs_to_prometheus(&self, py: Python<'_>, store: &str) -> PyResult<String> {
        blocking::run(py, || self.opened.backlogs_to_prometheus(store)).or_raise(py)
    }

    /// Waits until a queue has a message to read. The queue need not exist yet.
    ///
    ///   offset: queue offset of the message; 0 or more
    ///   timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default None:
    ///     no limit
    ///
    /// Returns False if the time runs out.
    #[pyo3(signature = (topic, queue_id, offset, timeout=None))]
    fn wait_message(
        &self,
        py: Python<'_>,
        topic: &str,
        queue_id: i32,
        offset: u64,
        timeout: Option<Timeout>,
    ) -> PyResult<bool> {
        let offset = read::queue_offset(py, offset)?;
        let mut step = |call: &mut _| {
            blocking::run(py, || self.opened.step_to_message(call, topic, queue_id, offset))
                .or_raise(py)
        };
        steps::run(py, time::limit(timeout), &mut step, &|| self.check_open(py))
    }

    /// A step of `wait_message`, with a result like that of `Tail._step`.
    fn _step_to_message(
        &self,
        py: Python<'_>,
        call: PyRef<'_, Call>,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) -> PyResult<Py<PyAny>> {
        let offset = read::queue_offset(py, offset)?;
        call.step(py, self, |call| {
            blocking::run(py, || self.opened.step_to_message(call, topic, queue_id, offset))
                .or_raise(py)
        })
    }

    /// The directory of the store.
    #[getter]
    fn path(&self) -> PathBuf {
        self.opened.path().to_path_buf()
    }

    /// The size of a log file, in bytes.
    #[getter]
    fn segment_size_bytes(&self, py: Python<'_>) -> PyResult<u64> {
        blocking::run(py, || self.opened.segment_size_bytes())
    }

    /// Whether the store was closed.
    #[getter]
    fn closed(&self) -> bool {
        self.opened.is_closed()
    }

    fn __reduce__(&self) -> PyResult<()> {
        Err(PyTypeError::new_err(
            "a store cannot be copied or pickled: open it in the other process with \
             Store.open_reader(path)",
        ))
    }

    fn __enter__(slf: Py<Self>, py: Python<'_>) -> PyResult<Py<Self>> {
        slf.get().check_open(py)?;
        Ok(slf)
    }

    /// The physical offset at which the log begins.
    #[getter]
    fn min_offset(&self, py: Python<'_>) -> PyResult<u64> {
        self.check_open(py)?;
        Ok(blocking::run(py, || self.first())?.get())
    }

    /// The physical offset after the last byte of the log. For a `StoreReader`: after the last byte
    /// that it can read.
    #[getter]
    fn max_offset(&self, py: Python<'_>) -> PyResult<u64> {
        self.check_open(py)?;
        Ok(blocking::run(py, || self.end())?.get())
    }
}
