//! Iterates over the messages of the log, up to its end or following it.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use cairnlog::{PhysicalOffset, RecordView, Status};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList, PyTuple};

use crate::blocking::{self, Limit};
use crate::errors::{OrRaise, closed};
use crate::read::{self, FilterArgument};
use crate::store::ReadableStore;
use crate::tail::READ_AHEAD_BYTES;
use crate::time::{self, Timeout};
use crate::view::MessageView;
use crate::wait::{Wait, try_lock};

/// The most messages that one step looks at. Between steps, signals are checked.
const MAX_LOOKED_AT: usize = 10_000;
/// The same for each further message of a read. So a rare message does not wait for the next one.
const LOOKED_AHEAD: usize = 16;
/// The least and the most messages that a read takes. The number doubles while there are more.
const READ_AHEAD: (usize, usize) = (32, 512);
/// The most bytes of contents in one list, unless it has only one.
const LIST_BYTES: usize = 64 * 1024;
/// The bit of the system flag that says that a body is compressed.
const COMPRESSED: i32 = 0x1;

/// What an iterator does at the readable end of the log.
#[derive(Debug, Clone, Copy)]
pub(crate) enum AtEnd {
    /// It stops. This is a scan.
    Stop,
    /// It waits for the next message, at most this long. This is a tail.
    Follow(Option<Duration>),
}

/// An iterator over the log, from `Store.scan` or `Store.tail_log`. If it stopped at the end, you
/// can continue it when the log has grown. Threads can share it: each message goes to one of them.
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct Scan {
    position: Mutex<Option<Position>>,
    at_end: AtEnd,
    store: Py<ReadableStore>,
}

/// The position of an iterator.
struct Position {
    scan: cairnlog::Scan,
    /// Messages that were read but not returned yet.
    ahead: VecDeque<cairnlog::MessageView>,
    /// Whether the last read reached the end of the log.
    is_at_end: bool,
    /// How many messages the next read fetches ahead.
    wanted: usize,
}

impl Position {
    fn offset(&self) -> PhysicalOffset {
        let ahead = self.ahead.front().map(cairnlog::MessageView::physical_offset);
        ahead.unwrap_or_else(|| self.scan.offset())
    }

    fn next(&mut self) -> Step {
        if let Err(error) = self.read_ahead() {
            return Some(Err(error));
        }
        let next = self.ahead.pop_front();
        (next.is_some() || !self.is_at_end).then_some(Ok(next))
    }

    /// Takes the contents of the next messages, as far as that needs no wait and raises no error.
    fn take_contents(&mut self) -> Contents {
        let mut contents = Contents::default();
        while self.ahead.pop_front_if(|message| contents.add(message.record())).is_some() {}
        if self.ahead.is_empty() {
            self.is_at_end = false;
            self.ahead.extend(self.scan.visit(MAX_LOOKED_AT, &mut |record| contents.add(record)));
        }
        contents
    }

    /// Reads more messages, if none are left.
    fn read_ahead(&mut self) -> cairnlog::Result<()> {
        if !self.ahead.is_empty() {
            return Ok(());
        }
        self.is_at_end = false;
        let mut bytes = 0;
        while self.ahead.len() < self.wanted && bytes < READ_AHEAD_BYTES {
            match self.scan.look(if bytes == 0 { MAX_LOOKED_AT } else { LOOKED_AHEAD }) {
                Some(Ok(Some(message))) => {
                    bytes += message.size_bytes() as usize;
                    let file = message.place().file;
                    self.ahead.push_back(message);
                    // Messages that were read ahead keep their files.
                    if self.ahead.front().is_some_and(|first| first.place().file != file) {
                        break;
                    }
                }
                Some(Ok(None)) => break,
                Some(Err(error)) if self.ahead.is_empty() => return Err(error),
                // The next read will fail in the same way, and return the error then.
                Some(Err(_)) => break,
                None => {
                    self.is_at_end = true;
                    break;
                }
            }
        }
        self.wanted = (2 * self.ahead.len()).clamp(READ_AHEAD.0, READ_AHEAD.1);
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
        if record.sys_flag() & COMPRESSED != 0 || range.end > LIST_BYTES {
            return false;
        }
        self.bytes.extend_from_slice(record.body());
        self.ranges.push(range);
        true
    }
}

/// The result of one step. `None` at the end of the log, and `Ok(None)` if only messages came that
/// are not wanted.
type Step = Option<cairnlog::Result<Option<cairnlog::MessageView>>>;

impl Scan {
    /// Begins at a physical offset, or with 0 at the oldest message.
    pub(crate) fn open(
        store: &Bound<'_, ReadableStore>,
        from: u64,
        at_end: AtEnd,
        topic: Option<&str>,
        filter: Option<FilterArgument<'_>>,
    ) -> PyResult<Self> {
        let py = store.py();
        let opened = store.get().opened();
        let from = PhysicalOffset::new(from);
        let open = || match at_end {
            AtEnd::Stop => opened.scan_from(from),
            AtEnd::Follow(_) => opened.tail_log(topic, from),
        };
        let mut scan = blocking::run(py, open).or_raise(py)?;
        if topic.is_some() || filter.is_some() {
            scan = scan.select(topic, read::filter(py, filter)?);
        }
        let position =
            Position { scan, ahead: VecDeque::new(), is_at_end: false, wanted: READ_AHEAD.0 };
        Ok(Self { position: Mutex::new(Some(position)), at_end, store: store.clone().unbind() })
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
            position.as_mut().map(act)
        })?;
        outcome.ok_or_else(|| closed(py, "the scan was closed"))
    }

    /// Waits for a message in slices. The lock is free between them. The time counts only at the
    /// end of the log.
    fn follow(&self, py: Python<'_>, timeout: Option<Duration>) -> PyResult<Option<MessageView>> {
        if let Some(message) = self.take_read() {
            return Ok(Some(message));
        }
        let limit = Limit::after(timeout);
        loop {
            let slice = limit.slice();
            match self.with(py, |position| self.step(position, slice))?.transpose().or_raise(py)? {
                Some(Some(message)) => return Ok(Some(message.into())),
                Some(None) => py.check_signals()?,
                None => {
                    py.check_signals()?;
                    if limit.remaining() == Some(Duration::ZERO) {
                        return Ok(None);
                    }
                }
            }
        }
    }

    /// Takes the next message. At the end of the log, waits for one during a slice.
    fn step(&self, position: &mut Position, slice: Duration) -> Step {
        if let Some(found) = position.next() {
            return Some(found);
        }
        let opened = self.store.get().opened();
        // Fails if the store was closed, even if there are more messages to read.
        let waited = match self.at_end {
            AtEnd::Stop => opened.wait_readable(position.offset(), slice),
            AtEnd::Follow(_) => opened.wait_for_tail(position.offset(), slice),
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
    /// The physical offset at which the next read begins.
    #[getter]
    fn offset(&self, py: Python<'_>) -> PyResult<u64> {
        self.with(py, |position| position.offset()).map(PhysicalOffset::get)
    }

    /// Returns the next message, and waits if there is none yet.
    ///
    ///   timeout: how long to wait, as seconds, a timedelta or text such as "30s"; default None:
    ///     no limit
    ///
    /// Returns None if the time runs out.
    #[pyo3(signature = (timeout=None))]
    fn next_message(
        &self,
        py: Python<'_>,
        timeout: Option<Timeout>,
    ) -> PyResult<Option<MessageView>> {
        self.follow(py, time::limit(timeout))
    }

    /// Returns the contents of the next messages, as a list of bytes: up to 64 KiB of them, or one
    /// that is larger or compressed. If you need no other field, this is the fastest way to read.
    ///
    /// It waits if a `for` loop over this iterator would wait, and the list is empty if that loop
    /// would end. `offset` moves after the last message of the list. If a content cannot be
    /// decompressed, it raises CorruptionError, and the next call continues after that message.
    fn next_contents<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        self.store.get().check_open(py)?;
        let Contents { bytes, ranges } = self.with(py, Position::take_contents)?;
        if ranges.is_empty() {
            let content = self.__next__(py)?.map(|message| message.content(py)).transpose()?;
            return PyList::new(py, content);
        }
        PyList::new(py, ranges.into_iter().map(|range| PyBytes::new(py, &bytes[range])))
    }

    /// Ends the iterator. A second call does nothing.
    fn close(&self, py: Python<'_>) {
        blocking::run_to_end(py, || {
            *self.position.lock().unwrap_or_else(PoisonError::into_inner) = None;
        });
    }

    /// Returns the next message if it was read ahead, else None. Does not block.
    fn _take(&self, py: Python<'_>) -> PyResult<Option<MessageView>> {
        self.store.get().check_open(py)?;
        let Some(mut position) = try_lock(&self.position) else {
            return Ok(None);
        };
        let position = position.as_mut().ok_or_else(|| closed(py, "the scan was closed"))?;
        Ok(position.ahead.pop_front().map(MessageView::from))
    }

    /// Returns a wait for the next message, or None if there is more to read. Does not block.
    fn _arrival(&self, py: Python<'_>) -> PyResult<Option<Wait>> {
        let end = try_lock(&self.position).and_then(|position| {
            position.as_ref().filter(|position| position.is_at_end).map(Position::offset)
        });
        let opened = self.store.get().opened();
        let Some(end) = end else {
            return Ok(None);
        };
        let wait = || match self.at_end {
            AtEnd::Stop => opened.wait_readable_async(end),
            AtEnd::Follow(_) => opened.wait_for_tail_async(end),
        };
        Ok(Some(Wait::to_look(blocking::run(py, wait).or_raise(py)?)))
    }

    /// Reads messages ahead, unless there are some.
    fn _read_ahead(&self, py: Python<'_>) -> PyResult<()> {
        self.with(py, Position::read_ahead)?.or_raise(py)
    }

    fn __iter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    fn __next__(&self, py: Python<'_>) -> PyResult<Option<MessageView>> {
        match self.at_end {
            AtEnd::Stop => loop {
                self.store.get().check_open(py)?;
                if let Some(message) = self.take_read() {
                    return Ok(Some(message));
                }
                match self.with(py, Position::next)?.transpose().or_raise(py)? {
                    None => return Ok(None),
                    Some(Some(message)) => return Ok(Some(message.into())),
                    Some(None) => py.check_signals()?,
                }
            },
            AtEnd::Follow(timeout) => self.follow(py, timeout),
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
