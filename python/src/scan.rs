//! Iterates over the messages of the log, up to its end or following it.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use cairnlog::bindings::{BorrowedMessage, FirstMessage, ReadInto, SavePosition};
use cairnlog::{OnDamage, PhysicalOffset, RecordView, Status};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyCapsule, PyList, PyRange, PyTuple};

use crate::arrow;
use crate::blocking::{self, Limit};
use crate::errors::{OrRaise, closed};
use crate::scan_request::ScanRequest;
use crate::skipped::Skipped;
use crate::store::ReadableStore;
use crate::tail::{READ_AHEAD_BYTES, begin_sync_for_tails, sync_for_tails};
use crate::time::{self, Timeout};
use crate::view::MessageView;
use crate::wait::{Wait, try_lock};

/// How far the first read of an iterator reads ahead. The window doubles with each read, up to
/// [`READ_AHEAD_BYTES`]. So a program that stops early has paid for little more than it has got.
const FIRST_WINDOW_BYTES: usize = 4 << 10;
/// The least window of a read in the executor of an event loop, which pays for a change of threads.
const EXECUTOR_WINDOW_BYTES: usize = 64 << 10;
/// The most messages that a read takes, on the program's thread and in the executor.
const MAX_MESSAGES: usize = 512;
const MAX_EXECUTOR_MESSAGES: usize = 8192;
/// For so long, an event loop can take messages without a pause. The clock is read once for
/// [`TAKEN_PER_CHECK`] messages.
const TIME_SLICE: Duration = Duration::from_millis(2);
const TAKEN_PER_CHECK: usize = 16;
/// The most bytes of contents in one list, unless it has only one.
const LIST_BYTES: usize = 64 * 1024;

/// Where an iterator ends, and what a `for` loop does there.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    /// It stops at the readable end of the log.
    Scan,
    /// It stops at the durable end.
    DurableScan,
    /// It waits for the next message, at most this long.
    Tail(Option<Duration>),
}

pub(crate) fn on_damage_of(text: &str) -> cairnlog::Result<OnDamage> {
    match text {
        "fail" => Ok(OnDamage::Fail),
        "skip" => Ok(OnDamage::Skip),
        _ => Err(cairnlog::Error::new(Status::InvalidArgument, "on_damage has no such value")
            .expected(r#""fail" or "skip""#, format!("{text:?}"))),
    }
}

/// An iterator over the log, from `Store.scan` or `Store.tail_log`. If it stopped at the end, you
/// can continue it when the log has grown. Threads can share it: each message goes to one of them.
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct Scan {
    position: Mutex<Option<Position>>,
    request: Arc<ScanRequest>,
    kind: Kind,
    is_reverse: bool,
    store: Py<ReadableStore>,
    /// It is outside the position, so that no read waits for the sync of a commit.
    name: Option<Arc<dyn SavePosition>>,
    skipped: Skipped,
}

/// The position of an iterator.
struct Position {
    scan: cairnlog::Scan,
    /// Replaces `scan` at the first read.
    by_key: Option<Arc<ScanRequest>>,
    /// Messages that were read but not returned yet.
    ahead: VecDeque<cairnlog::MessageView>,
    /// Whether the last read reached the end of the log.
    is_at_end: bool,
    /// How far the next read reads ahead.
    window_bytes: usize,
    /// When an event loop has begun to take messages without a pause.
    slice_begin: Option<Instant>,
}

impl Position {
    fn offset(&self) -> PhysicalOffset {
        let ahead = self.ahead.front().map(|next| self.scan.offset_before(next));
        ahead.unwrap_or_else(|| self.scan.offset())
    }

    /// Whether no wait can bring another message.
    fn has_ended(&self) -> bool {
        self.ahead.is_empty()
            && (self.scan.is_finished() || self.is_at_end && self.scan.is_reverse())
    }

    /// Whether there can be another message after a sync, for which the caller must ask.
    fn awaits_sync(&self) -> bool {
        self.ahead.is_empty() && self.is_at_end && self.scan.awaits_sync()
    }

    /// Call this before each read of the scan.
    fn begin_by_key(&mut self) -> cairnlog::Result<()> {
        if let Some(by_key) = &self.by_key {
            self.scan = by_key.continue_at(self.scan.offset(), self.scan.held_name())?;
            self.by_key = None;
        }
        Ok(())
    }

    fn next(&mut self) -> Step {
        if let Err(error) = self.read_ahead(MAX_MESSAGES) {
            return Some(Err(error));
        }
        let next = self.ahead.pop_front();
        (next.is_some() || !self.is_at_end).then_some(Ok(next))
    }

    /// Takes the contents of the next messages, without a wait or a long search.
    fn take_contents(&mut self) -> cairnlog::Result<Contents> {
        let mut contents = self.take_read_contents();
        if !self.ahead.is_empty() {
            return Ok(contents);
        }
        self.begin_by_key()?;
        let has_none = contents.ranges.is_empty();
        let first =
            if has_none { FirstMessage::SearchWithoutSync } else { FirstMessage::AlreadyRead };
        let mut copy = |message: BorrowedMessage<'_>| {
            let fits = contents.add(message.record());
            if !fits {
                self.ahead.push_back(message.to_view());
            }
            fits
        };
        self.is_at_end = false;
        self.scan.read_ahead(first, READ_AHEAD_BYTES, ReadInto::Function(&mut copy))?;
        Ok(contents)
    }

    /// The same, only from the messages that were read ahead.
    fn take_read_contents(&mut self) -> Contents {
        let mut contents = Contents::default();
        while self.ahead.pop_front_if(|message| contents.add(message.record())).is_some() {}
        contents
    }

    /// Whether an event loop has taken messages for so long that its other tasks must run.
    fn is_slice_over(&mut self) -> bool {
        self.slice_begin.get_or_insert_with(Instant::now).elapsed() > TIME_SLICE
    }

    /// Reads up to `most` further messages, if none are left.
    fn read_ahead(&mut self, most: usize) -> cairnlog::Result<()> {
        if !self.ahead.is_empty() {
            return Ok(());
        }
        self.begin_by_key()?;
        self.is_at_end = false;
        self.slice_begin = None;
        let mut first_file = None;
        let mut keep = |message: BorrowedMessage<'_>| {
            self.ahead.push_back(message.to_view());
            // Messages that were read ahead keep their files.
            let file = message.place().file;
            let has_other_file =
                *first_file.get_or_insert(file) != file && !message.record().is_unpacked();
            self.ahead.len() < most && !has_other_file
        };
        let sink = ReadInto::Function(&mut keep);
        let filled =
            self.scan.read_ahead(FirstMessage::SearchWithoutSync, self.window_bytes, sink)?;
        self.is_at_end = filled.is_at_end;
        if filled.count > 0 && !filled.is_at_end {
            self.window_bytes = READ_AHEAD_BYTES.min(2 * self.window_bytes);
        }
        Ok(())
    }
}

/// Copies of the contents of messages.
#[derive(Default)]
struct Contents {
    bytes: Vec<u8>,
    /// Where each content is in the bytes.
    ranges: Vec<Range<usize>>,
}

impl Contents {
    /// Adds a content. Returns false if it is compressed or does not fit.
    fn add(&mut self, record: RecordView<'_>) -> bool {
        let range = self.bytes.len()..self.bytes.len() + record.body().len();
        if record.is_compressed() || range.end > LIST_BYTES {
            return false;
        }
        // Growing in steps would copy large bodies again and again.
        self.bytes.reserve_exact(LIST_BYTES - range.start);
        self.bytes.extend_from_slice(record.body());
        self.ranges.push(range);
        true
    }

    fn into_list(self, py: Python<'_>) -> PyResult<Bound<'_, PyList>> {
        let Self { bytes, ranges } = self;
        PyList::new(py, ranges.into_iter().map(|range| PyBytes::new(py, &bytes[range])))
    }
}

/// The result of one step. `None` at the end of the log, and `Ok(None)` if only messages came that
/// are not wanted.
type Step = Option<cairnlog::Result<Option<cairnlog::MessageView>>>;

impl Scan {
    pub(crate) fn begin(
        store: &Bound<'_, ReadableStore>,
        request: ScanRequest,
        name: Option<&str>,
        kind: Kind,
    ) -> PyResult<Self> {
        let py = store.py();
        let scan = blocking::run(py, || request.begin(name)).or_raise(py)?;
        let request = Arc::new(request);
        let by_key = request.key.as_ref().map(|_| Arc::clone(&request));
        let is_reverse = scan.is_reverse();
        let name = scan.held_name().cloned();
        let position = Position {
            scan,
            by_key,
            ahead: VecDeque::new(),
            is_at_end: false,
            window_bytes: FIRST_WINDOW_BYTES,
            slice_begin: None,
        };
        let position = Mutex::new(Some(position));
        let store = store.clone().unbind();
        Ok(Self { position, request, kind, is_reverse, store, name, skipped: Skipped::default() })
    }

    /// Returns a message that was read ahead. This keeps the interpreter, and never waits.
    fn take_read(&self) -> Option<MessageView> {
        try_lock(&self.position)?.as_mut()?.ahead.pop_front().map(MessageView::from)
    }

    /// Calls `act` with the position. Detaches from the interpreter first, because another thread
    /// may hold the lock for the time of a slice.
    fn with<T: Send>(
        &self,
        py: Python<'_>,
        act: impl FnOnce(&mut Position) -> T + Send,
    ) -> PyResult<T> {
        let outcome = blocking::run(py, || {
            let mut position = self.position.lock().unwrap_or_else(PoisonError::into_inner);
            let position = position.as_mut()?;
            let known = position.scan.skipped().len();
            let outcome = act(position);
            self.skipped.add(&position.scan, known);
            Some(outcome)
        })?;
        outcome.ok_or_else(|| closed(py, "the scan was closed"))
    }

    /// Calls `take` with the position, unless another thread uses that. Does not block.
    fn if_free<T>(
        &self,
        py: Python<'_>,
        take: impl FnOnce(&mut Position) -> T,
    ) -> PyResult<Option<T>> {
        self.store.get().check_open(py)?;
        let Some(mut position) = try_lock(&self.position) else {
            return Ok(None);
        };
        position.as_mut().map(take).map(Some).ok_or_else(|| closed(py, "the scan was closed"))
    }

    /// Waits for a message in slices. The lock is free between them. The time counts only at the
    /// end of the log.
    fn follow(&self, py: Python<'_>, timeout: Option<Duration>) -> PyResult<Option<MessageView>> {
        if let Some(message) = self.take_read() {
            return Ok(Some(message));
        }
        let limit = Limit::after(timeout);
        let mut may_sync = true;
        loop {
            let slice = limit.slice();
            let step = |position: &mut Position| (self.step(position, slice), position.has_ended());
            let (found, has_ended) = self.with(py, step)?;
            match found.transpose().or_raise(py)? {
                Some(Some(message)) => return Ok(Some(message.into())),
                Some(None) => py.check_signals()?,
                None => {
                    py.check_signals()?;
                    let is_over = limit.remaining() == Some(Duration::ZERO);
                    if may_sync && self.sync(py)? {
                        may_sync = !is_over;
                    } else if has_ended || is_over {
                        return Ok(None);
                    }
                }
            }
        }
    }

    /// Waits for the sync that the scan awaits. Returns false if it awaits none.
    fn sync(&self, py: Python<'_>) -> PyResult<bool> {
        let awaits_sync = self.with(py, |position| position.awaits_sync())?;
        if awaits_sync {
            sync_for_tails(py, self.store.get())?;
        }
        Ok(awaits_sync)
    }

    /// Takes the next message. At the end of the log, waits for one during a slice.
    fn step(&self, position: &mut Position, slice: Duration) -> Step {
        if let Some(found) = position.next() {
            return Some(found);
        }
        let opened = self.store.get().opened();
        // Fails if the store was closed, even if there are more messages to read.
        let waited = match self.kind {
            _ if position.has_ended() || position.awaits_sync() => Ok(false),
            _ if position.scan.asks_for_syncs() => opened.wait_readable(position.offset(), slice),
            Kind::Scan => opened.wait_readable(position.offset(), slice),
            Kind::DurableScan => opened.wait_for_durable_scan(position.offset(), slice),
            Kind::Tail(_) => opened.wait_for_tail(position.offset(), slice),
        };
        match waited {
            Ok(true) => position.next(),
            Ok(false) if opened.is_closed() => {
                let what = "the store was closed";
                Some(Err(cairnlog::Error::new(Status::StoreClosed, what)))
            }
            Ok(false) => None,
            Err(error) => Some(Err(error)),
        }
    }
}

#[pymethods(crate = "crate::argument")]
impl Scan {
    /// The physical offset at which the next read begins. A new scan with the same options that
    /// begins there returns the rest.
    #[getter]
    fn offset(&self, py: Python<'_>) -> PyResult<u64> {
        self.with(py, |position| position.offset()).map(PhysicalOffset::get)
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
        let timeout = time::limit(timeout);
        self._check_may_wait(py, timeout != Some(Duration::ZERO))?;
        self.follow(py, timeout)
    }

    /// Returns the contents of the next messages, as a list of bytes: up to 64 KiB of them, or one
    /// that is larger or compressed. If you need no other field, this is the fastest way to read.
    ///
    /// It waits if a `for` loop over this iterator would wait, and the list is empty if that loop
    /// would end. `offset` moves after the last message of the list. If a content cannot be
    /// decompressed, it raises CorruptionError, and the next call continues after that message.
    fn next_contents<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        self.store.get().check_open(py)?;
        let contents = self.with(py, Position::take_contents)?.or_raise(py)?;
        if contents.ranges.is_empty() {
            let content = self.__next__(py)?.map(|message| message.content(py)).transpose()?;
            return PyList::new(py, content);
        }
        contents.into_list(py)
    }

    /// Saves the position of a scan with a `name`, and syncs it. The next scan with that name
    /// begins after the messages that this one has returned or filtered out.
    ///
    /// Raises InvalidArgumentError if the scan has no name. Raises CorruptionError if a repair has
    /// cut the log since the scan began, or its file was deleted.
    fn commit(&self, py: Python<'_>) -> PyResult<()> {
        self._commit_at(py, self.offset(py)?)
    }

    /// Like `commit`, for an earlier `offset` of the scan.
    fn _commit_at(&self, py: Python<'_>, offset: u64) -> PyResult<()> {
        self.store.get().check_open(py)?;
        let name = self.name.as_ref().ok_or_else(cairnlog::Scan::refusal_to_commit).or_raise(py)?;
        blocking::run(py, || name.commit(PhysicalOffset::new(offset))).or_raise(py)
    }

    /// Ends the iterator, and releases its name without a commit. A second call does nothing.
    fn close(&self, py: Python<'_>) {
        blocking::run_to_end(py, || {
            *self.position.lock().unwrap_or_else(PoisonError::into_inner) = None;
            self.name.iter().for_each(|name| name.release());
        });
    }

    /// Raises InvalidArgumentError if a reverse scan `waits`.
    fn _check_may_wait(&self, py: Python<'_>, waits: bool) -> PyResult<()> {
        if !(waits && self.is_reverse) {
            return Ok(());
        }
        Err(cairnlog::Scan::refusal_to_wait()).or_raise(py)
    }

    /// Returns the next message if it was read ahead, else None. Also returns None from time to
    /// time, so that the caller lets other tasks run. Does not block.
    fn _take(&self, py: Python<'_>) -> PyResult<Option<MessageView>> {
        let take = |position: &mut Position| {
            let pauses =
                position.ahead.len().is_multiple_of(TAKEN_PER_CHECK) && position.is_slice_over();
            if pauses { None } else { position.ahead.pop_front() }
        };
        Ok(self.if_free(py, take)?.flatten().map(MessageView::from))
    }

    /// Like `_take`, for `next_contents`.
    fn _take_contents<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyList>>> {
        let take = |position: &mut Position| {
            if position.is_slice_over() {
                return (Contents::default(), None);
            }
            let contents = position.take_read_contents();
            let single = position.ahead.pop_front_if(|_| contents.ranges.is_empty());
            (contents, single)
        };
        match self.if_free(py, take)? {
            Some((_, Some(single))) => {
                PyList::new(py, [MessageView::from(single).content(py)?]).map(Some)
            }
            Some((contents, None)) if !contents.ranges.is_empty() => {
                contents.into_list(py).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Says what to do after `_take` has returned None: "pause", "read", "wait" or "end". Does not
    /// block.
    fn _next_step(&self, py: Python<'_>) -> PyResult<&'static str> {
        let step = |position: &mut Position| match position {
            _ if !position.ahead.is_empty() => {
                position.slice_begin = None;
                "pause"
            }
            _ if position.has_ended() => "end",
            Position { is_at_end: true, .. } => "wait",
            _ => "read",
        };
        Ok(self.if_free(py, step)?.unwrap_or("read"))
    }

    /// Asks for the sync that the scan awaits, and returns a wait for it, or None. Does not block.
    fn _sync(&self, py: Python<'_>) -> PyResult<Option<Wait>> {
        let awaits_sync = || try_lock(&self.position)?.as_ref().map(Position::awaits_sync);
        let awaits_sync = blocking::run(py, awaits_sync)?.unwrap_or(false);
        awaits_sync.then(|| begin_sync_for_tails(py, self.store.get()).map(Wait::new)).transpose()
    }

    /// Returns a wait for the next message, or None if there is more to read. Does not block.
    fn _arrival(&self, py: Python<'_>) -> PyResult<Option<Wait>> {
        let end = try_lock(&self.position).and_then(|position| {
            let position = position.as_ref().filter(|position| position.is_at_end)?;
            Some((position.offset(), position.scan.asks_for_syncs()))
        });
        let opened = self.store.get().opened();
        let Some((end, asks_for_syncs)) = end else {
            return Ok(None);
        };
        let wait = || match self.kind {
            _ if asks_for_syncs => opened.wait_readable_async(end),
            Kind::Scan => opened.wait_readable_async(end),
            Kind::DurableScan => opened.wait_for_durable_scan_async(end),
            Kind::Tail(_) => opened.wait_for_tail_async(end),
        };
        Ok(Some(Wait::ignoring_result(blocking::run(py, wait).or_raise(py)?)))
    }

    /// Reads messages ahead, unless there are some. If `is_brief`, it reads only a few.
    #[pyo3(signature = (is_brief=false))]
    fn _read_ahead(&self, py: Python<'_>, is_brief: bool) -> PyResult<()> {
        let read = |position: &mut Position| {
            if is_brief {
                return position.read_ahead(MAX_MESSAGES);
            }
            position.window_bytes = position.window_bytes.max(EXECUTOR_WINDOW_BYTES);
            position.read_ahead(MAX_EXECUTOR_MESSAGES)
        };
        self.with(py, read)?.or_raise(py)
    }

    /// Lets polars, DuckDB, pyarrow and pandas read the scan as a table, through Arrow's PyCapsule
    /// interface. Each call gives a new stream, from `offset` to the end that the scan has without
    /// a wait. It does not move the scan, and the store must stay open until it is read.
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
        let offset = self.with(py, |position| position.offset())?;
        let scan = blocking::run(py, || self.request.continue_at(offset, self.name.as_ref()));
        arrow::stream_of(
            py,
            Arc::clone(&self.request.store),
            scan.or_raise(py)?,
            self.skipped.clone(),
        )
    }

    fn __iter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    fn __next__(&self, py: Python<'_>) -> PyResult<Option<MessageView>> {
        if let Kind::Tail(timeout) = self.kind {
            return self.follow(py, timeout);
        }
        let mut may_sync = true;
        loop {
            self.store.get().check_open(py)?;
            if let Some(message) = self.take_read() {
                return Ok(Some(message));
            }
            match self.with(py, Position::next)?.transpose().or_raise(py)? {
                None if may_sync && self.sync(py)? => may_sync = false,
                None => return Ok(None),
                Some(Some(message)) => return Ok(Some(message.into())),
                Some(None) => py.check_signals()?,
            }
        }
    }

    fn __enter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) {
        self.close(py);
    }
}
