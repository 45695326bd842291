//! Iterates over the messages of the log, up to its end or following it.

use std::ops::Range;
use std::time::Duration;

use cairnlog::bindings::{self, BorrowedMessage, ReadAhead, ReadInto, Step, Taken};
use cairnlog::{OnDamage, PhysicalOffset, Status};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyCapsule, PyList, PyRange, PyTuple};

use crate::errors::OrRaise;
use crate::scan_request::{RequestedScan, ScanRequest};
use crate::skipped::Skipped;
use crate::steps::{Call, SharedReader, take_many};
use crate::store::ReadableStore;
use crate::time::{self, Timeout};
use crate::view::MessageView;
use crate::{arrow, blocking};

/// The most bytes of contents in one list, unless it has only one.
const LIST_BYTES: usize = 64 * 1024;
/// How far a read searches for the contents of one list.
const LIST_WINDOW_BYTES: usize = 1 << 20;

pub(crate) fn on_damage_of(text: &str) -> cairnlog::Result<OnDamage> {
    match text {
        "fail" => Ok(OnDamage::Fail),
        "skip" => Ok(OnDamage::Skip),
        _ => Err(cairnlog::Error::new(Status::InvalidArgument, "on_damage has no such value")
            .expected(r#""fail" or "skip""#, format!("{text:?}"))),
    }
}

/// An iterator over the log, from `Store.scan` or `Store.follow`. If it stopped at the end, you
/// can continue it when the log has grown. Threads can share it: each message goes to one of them.
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct Scan {
    reader: SharedReader<RequestedScan>,
    /// How long a `for` loop waits for a message. `None` for no limit.
    timeout: Option<Duration>,
    is_reverse: bool,
    skipped: Skipped,
}

/// The contents of the next messages: copies of some, or one that needs more work.
#[derive(Default)]
struct Contents {
    bytes: Vec<u8>,
    /// Where each content is in the bytes.
    ranges: Vec<Range<usize>>,
    /// A message that is compressed or large.
    single: Option<cairnlog::MessageView>,
}

impl Contents {
    fn step(
        &mut self,
        reader: &mut ReadAhead<RequestedScan>,
        call: &mut bindings::Call,
    ) -> cairnlog::Result<Step> {
        reader.step(call, LIST_WINDOW_BYTES, ReadInto::Function(&mut |message| self.add(message)))
    }

    fn add(&mut self, message: BorrowedMessage<'_>) -> Taken {
        let record = message.record();
        let range = self.bytes.len()..self.bytes.len() + record.body().len();
        if record.is_compressed() || range.end > LIST_BYTES {
            if !self.ranges.is_empty() {
                return Taken::No;
            }
            self.single = Some(message.to_view());
            return Taken::AsLast;
        }
        // Growing in steps would copy large bodies again and again.
        self.bytes.reserve_exact(LIST_BYTES - range.start);
        self.bytes.extend_from_slice(record.body());
        self.ranges.push(range);
        Taken::Yes
    }

    fn into_list(self, py: Python<'_>) -> PyResult<Bound<'_, PyList>> {
        let Self { bytes, ranges, single } = self;
        if let Some(single) = single {
            return PyList::new(py, [MessageView::from(single).content(py)?]);
        }
        PyList::new(py, ranges.into_iter().map(|range| PyBytes::new(py, &bytes[range])))
    }
}

impl Scan {
    pub(crate) fn begin(
        store: &Bound<'_, ReadableStore>,
        request: ScanRequest,
        name: Option<&str>,
        timeout: Option<Duration>,
    ) -> PyResult<Self> {
        let py = store.py();
        let is_reverse = request.options.reverse;
        let scan = blocking::run(py, || request.begin(name)).or_raise(py)?;
        let skipped = scan.skipped.clone();
        let reader = SharedReader::new(store, scan, "the scan was closed");
        Ok(Self { reader, timeout, is_reverse, skipped })
    }

    /// The time limit of a call. Raises InvalidArgumentError if the scan cannot wait for so long.
    fn limit(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<Option<Duration>> {
        let limit = time::limit(timeout);
        if self.is_reverse && limit != Some(Duration::ZERO) {
            return Err(cairnlog::Scan::refusal_to_wait()).or_raise(py);
        }
        Ok(limit)
    }

    fn commit_at(&self, py: Python<'_>, offset: Option<PhysicalOffset>) -> PyResult<()> {
        self.reader.check_open(py)?;
        // No read waits for the sync.
        let (commit, position, moved) = self.reader.with(py, |reader| {
            let position = offset.map_or(reader.position(), PhysicalOffset::get);
            let moved = reader.source.after_tables(position)?.map(ReadAhead::new);
            let commit = match &moved {
                Some(moved) => moved.prepare_commit(None),
                None => reader.prepare_commit(offset),
            };
            Ok((commit?, position, moved))
        })?;
        blocking::run(py, commit).or_raise(py)?;
        let Some(moved) = moved else { return Ok(()) };
        self.reader.with(py, |reader| {
            if reader.position() == position {
                *reader = moved;
            }
            Ok(())
        })
    }
}

#[pymethods(crate = "crate::argument")]
impl Scan {
    /// The physical offset at which the next read begins. A new scan with the same options that
    /// begins there returns the rest.
    #[getter]
    fn offset(&self, py: Python<'_>) -> PyResult<u64> {
        self.reader.look(py, |reader| Ok(reader.position()))
    }

    /// The position after the messages that the scan has returned or filtered out, as a short ASCII
    /// text that you can save anywhere. `scan` and `follow` resume there, and raise CorruptionError
    /// if the log before it is no longer the same, as after a restore or a power failure.
    ///
    /// With `until_time`, it is before the first later message. A table does not move it. A reverse
    /// scan raises InvalidArgumentError.
    #[getter]
    fn bookmark(&self, py: Python<'_>) -> PyResult<String> {
        self.reader.check_open(py)?;
        self.reader.with(py, |reader| Ok(reader.bookmark(None)?.to_string()))
    }

    /// The damaged parts of the log that `on_damage="skip"` has left out so far, also in a table,
    /// in the order of the scan. Each is a `range` of physical offsets.
    #[getter]
    fn skipped<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyRange>>> {
        let mut skipped = self.skipped.ascending();
        if self.is_reverse {
            skipped.reverse();
        }
        let range = |(start, end): (u64, u64)| PyRange::new(py, start as isize, end as isize);
        skipped.into_iter().map(range).collect()
    }

    /// Returns the next message, and waits if there is none yet.
    ///
    ///   timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default None:
    ///     no limit
    ///
    /// Returns None if the time runs out, or the scan has passed its `until` or `until_time`. A
    /// reverse scan raises InvalidArgumentError unless the timeout is 0.
    #[pyo3(signature = (timeout=None))]
    fn next_message(
        &self,
        py: Python<'_>,
        timeout: Option<Timeout>,
    ) -> PyResult<Option<MessageView>> {
        self.reader.next(py, self.limit(py, timeout)?)
    }

    /// Returns a list of the next messages, and waits only for the first one.
    ///
    ///   max_messages: how many messages to return at most
    ///   timeout: how long to wait, as for `next_message`; default None: no limit
    ///
    /// The list is empty if `next_message` would return None.
    #[pyo3(signature = (max_messages, timeout=None))]
    fn next_messages(
        &self,
        py: Python<'_>,
        max_messages: usize,
        timeout: Option<Timeout>,
    ) -> PyResult<Vec<MessageView>> {
        self.reader.next_many(py, max_messages, self.limit(py, timeout)?)
    }

    /// Returns the contents of the next messages, as a list of bytes: up to 64 KiB of them, or one
    /// that is larger or compressed. If you need no other field, this is the fastest way to read.
    ///
    /// It waits if a `for` loop over this iterator would wait, and the list is empty if that loop
    /// would end. `offset` moves after the last message of the list. If a content cannot be
    /// decompressed, it raises CorruptionError, and the next call continues after that message.
    fn next_contents<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        let mut contents = Contents::default();
        self.reader.run(py, self.timeout, &mut |reader, call| contents.step(reader, call))?;
        contents.into_list(py)
    }

    /// Saves the position of a scan with a `name`, and syncs it. The next scan with that name
    /// begins after the messages that this one has returned or filtered out.
    ///
    /// If the scan was taken as a table since its last message, this saves the end of that table,
    /// and moves the scan there. It raises InvalidArgumentError if no table was read to its end.
    ///
    /// Raises InvalidArgumentError if the scan has no name. Raises CorruptionError if a repair has
    /// cut the log since the scan began, or its file was deleted.
    fn commit(&self, py: Python<'_>) -> PyResult<()> {
        self.commit_at(py, None)
    }

    /// Like `commit`, for an earlier `offset` of the scan.
    fn _commit_at(&self, py: Python<'_>, offset: u64) -> PyResult<()> {
        self.commit_at(py, Some(PhysicalOffset::new(offset)))
    }

    /// Ends the iterator, and releases its name without a commit. A second call does nothing.
    fn close(&self, py: Python<'_>) {
        self.reader.close(py);
    }

    /// Raises InvalidArgumentError if the scan cannot wait for so long.
    fn _check_timeout(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<()> {
        self.limit(py, timeout).map(drop)
    }

    /// Like `_take`, for `next_contents`.
    fn _take_contents<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyList>>> {
        let take = |reader: &mut ReadAhead<RequestedScan>| {
            let mut contents = Contents::default();
            let has_read = reader.count() > 0;
            (has_read && contents.step(reader, &mut bindings::Call::further()).is_ok())
                .then_some(contents)
        };
        self.reader.take(py, false, take)?.map(|contents| contents.into_list(py)).transpose()
    }

    /// Returns the next message if it was read ahead, else None. Also returns None from time to
    /// time, so that the caller lets other tasks run. Does not block.
    fn _take(&self, py: Python<'_>) -> PyResult<Option<MessageView>> {
        Ok(self.reader.take(py, true, ReadAhead::take)?.map(MessageView::from))
    }

    /// Like `_take`, for `next_messages`.
    fn _take_many(&self, py: Python<'_>, max: usize) -> PyResult<Option<Vec<MessageView>>> {
        self.reader.take(py, false, |reader| (reader.count() > 0).then(|| take_many(reader, max)))
    }

    /// Whether the next step takes so little time that an event loop can take it.
    fn _is_step_brief(&self, py: Python<'_>, wanted: usize, is_here: bool) -> PyResult<bool> {
        self.reader.is_step_brief(py, wanted, is_here)
    }

    /// Reads ahead, without a wait. Returns True if it has messages, False if the call is over,
    /// what to wait for, or None if the next step can follow at once.
    fn _step(
        &self,
        py: Python<'_>,
        call: PyRef<'_, Call>,
        wanted: usize,
        is_brief: bool,
    ) -> PyResult<Py<PyAny>> {
        self.reader.step(py, &call, wanted, is_brief)
    }

    /// Lets polars, DuckDB, pyarrow and pandas read the scan as a table, through Arrow's PyCapsule
    /// interface. Each call gives a new stream, from `offset` to the end that the scan has without
    /// a wait. It does not move the scan, and the store must stay open until it is read. With a
    /// `name`, all streams have the same end until the next `commit`.
    ///
    /// With `on_damage="skip"`, it leaves out a message whose body cannot be decompressed, and adds
    /// it to `skipped`.
    ///
    /// The columns have the names of the fields of `MessageView`. The times are `store_timestamp`
    /// and `born_timestamp`. `body` is binary, and in other fields, bytes that are not UTF-8 are
    /// replaced. `requested_schema` is ignored.
    #[pyo3(signature = (requested_schema=None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<&Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        let _ = requested_schema;
        let stream = self.reader.with(py, |reader| {
            let position = reader.position();
            reader.source.stream_at(position)
        })?;
        arrow::capsule_of(py, stream)
    }

    fn __iter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    fn __next__(&self, py: Python<'_>) -> PyResult<Option<MessageView>> {
        self.reader.next(py, self.timeout)
    }

    fn __enter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) {
        self.close(py);
    }
}
