//! Following a queue, or all queues of a topic.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cairnlog::bindings::TailRules;
use cairnlog::{Filter, Pending, QueueOffset, ReadRequest};
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::blocking::{self, Limit};
use crate::errors::{OrRaise, closed, invalid_argument};
use crate::store::{ReadableStore, StoreHandle};
use crate::time::{self, Timeout};
use crate::view::MessageView;
use crate::wait::{self, Wait, try_lock};

/// The number of messages that the first read takes, and the largest size of the records of a read.
/// A single message can be larger.
const READ_AHEAD: usize = 32;
pub(crate) const READ_AHEAD_BYTES: usize = 1 << 20;
/// How often a tail looks whether a writer builds its lost queue again.
const LOST_QUEUE_PAUSE: Duration = Duration::from_millis(50);

/// An iterator over the messages of a queue, or of all queues of a topic, from `Store.tail`. At the
/// end it waits for more.
///
/// If it stopped because the time ran out, you can continue it later. Threads can share it: each
/// message goes to one of them.
#[pyclass(frozen, module = "cairnlog")]
pub(crate) struct Tail {
    topic: String,
    /// `None` for all queues of the topic, also those that it gets later.
    queue_id: Option<i32>,
    filter: Filter,
    timeout: Option<Duration>,
    /// The rules for a queue that the tail finds later.
    rules: TailRules,
    /// `None` if the iterator was closed. Not locked while a thread waits for messages.
    cursors: Mutex<Option<Cursors>>,
    store: Py<ReadableStore>,
    lost_queue: cairnlog::bindings::LostQueueWait,
}

/// The positions of a tail in its queues.
struct Cursors(Vec<Cursor>);

/// The position of a tail in one queue.
struct Cursor {
    queue_id: i32,
    /// The queue offset of the next read.
    position: i64,
    /// Messages that were read but not returned yet.
    ahead: VecDeque<cairnlog::MessageView>,
    /// Whether the last read reached the end of the queue.
    at_end: bool,
    /// How many messages the next read asks for.
    wanted: usize,
    rules: TailRules,
}

/// The result of one step.
enum Step {
    Message(cairnlog::MessageView),
    /// There is no message yet, but the end of the queue was not reached.
    More,
    /// There can be a message after a sync.
    AwaitsSync,
    /// No message came in the given time.
    Nothing,
    /// The iterator was closed.
    Closed,
}

/// The result of looking for the next message.
enum Next {
    Message(cairnlog::MessageView),
    /// The last read found no message for the filter, but it did not reach the end.
    More,
    /// There can be a message after a sync.
    AwaitsSync,
    /// The queues end at these queue offsets.
    End(Vec<(i32, QueueOffset)>),
}

impl Tail {
    pub(crate) fn open(
        store: &Bound<'_, ReadableStore>,
        topic: &str,
        queue_id: Option<i32>,
        from: QueueOffset,
        filter: Filter,
        timeout: Option<Duration>,
        rules: TailRules,
    ) -> PyResult<Self> {
        let py = store.py();
        let opened = store.get().opened();
        let queues = match queue_id {
            Some(queue_id) => vec![queue_id],
            None => {
                let list = |is_unlisted| {
                    if is_unlisted { Ok(Vec::new()) } else { opened.queues_of(topic) }
                };
                let listed = || match opened.is_unlisted(topic).and_then(list) {
                    // The tail waits for such queues.
                    Err(error) if error.is_of_lost_queue() => Ok(Vec::new()),
                    listed => listed,
                };
                blocking::run(py, listed).or_raise(py)?
            }
        };
        if queues.len() > 1 && from.get() > 0 {
            let what = format!("an offset of the topic {topic:?} needs a queue_id: it has");
            return Err(several_queues(py, &what, &queues));
        }
        // This fails if there cannot be such a queue. A position after its end is moved there.
        let begin = |queue_id: &i32| {
            let mut rules = rules.clone();
            let from = opened.begin_tail(topic, *queue_id, from, &filter, &mut rules)?;
            Ok(Cursor::new(*queue_id, from.to_i64(), rules))
        };
        let queues = if queues.is_empty() { vec![0] } else { queues };
        let begun = blocking::run(py, || queues.iter().map(begin).collect::<cairnlog::Result<_>>());
        let cursors = Cursors(begun.or_raise(py)?);
        let rules = cursors.0.first().map_or(rules, |first| first.rules.clone());
        Ok(Self {
            topic: topic.to_owned(),
            queue_id,
            filter,
            timeout,
            rules,
            cursors: Mutex::new(Some(cursors)),
            store: store.clone().unbind(),
            lost_queue: cairnlog::bindings::LostQueueWait::default(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Option<Cursors>> {
        self.cursors.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for the next message in slices. The time counts only at the end of the queue.
    ///
    /// Each step makes one read, which examines a limited number of messages. So signals are
    /// checked often, even if a filter rejects a million messages.
    fn follow(&self, py: Python<'_>, timeout: Option<Duration>) -> PyResult<Option<MessageView>> {
        let opened = self.store.get().opened();
        // A message that was read ahead needs no release of the interpreter.
        let cursors = if opened.is_closed() { None } else { try_lock(&self.cursors) };
        if let Some(message) = cursors.and_then(|mut cursors| cursors.as_mut()?.take()) {
            return Ok(Some(message.into()));
        }
        let limit = Limit::after(timeout);
        let mut may_sync = true;
        loop {
            let slice = limit.slice();
            let step = || match self.step(opened, slice) {
                Err(error) if !slice.is_zero() => self.lost_queue.accept(error).map(|()| {
                    std::thread::sleep(slice.min(LOST_QUEUE_PAUSE));
                    Step::More
                }),
                step => step,
            };
            match blocking::run(py, step).or_raise(py)? {
                Step::Message(message) => return Ok(Some(message.into())),
                Step::Closed => return Err(closed(py, "the tail was closed")),
                Step::More => py.check_signals()?,
                Step::AwaitsSync if !may_sync => return Ok(None),
                Step::AwaitsSync => {
                    may_sync = limit.remaining() != Some(Duration::ZERO);
                    sync_for_tails(py, self.store.get())?;
                    py.check_signals()?;
                }
                Step::Nothing => {
                    py.check_signals()?;
                    if limit.remaining() == Some(Duration::ZERO) {
                        return Ok(None);
                    }
                }
            }
        }
    }

    fn step(&self, opened: &StoreHandle, slice: Duration) -> cairnlog::Result<Step> {
        let next = match self.lock().as_mut() {
            Some(cursors) => self.take(opened, cursors)?,
            None => return Ok(Step::Closed),
        };
        match next {
            Next::Message(message) => Ok(Step::Message(message)),
            Next::More => Ok(Step::More),
            Next::AwaitsSync => Ok(Step::AwaitsSync),
            Next::End(ends) => {
                // Another thread may take the new message, or the filter may reject it.
                let came = match (self.queue_id, ends.first()) {
                    (Some(queue_id), Some((_, end))) => {
                        opened.wait_message(&self.topic, queue_id, *end, slice)?
                    }
                    _ => wait::wait_for(opened.wait_topic_async(&self.topic, &ends)?, slice),
                };
                Ok(if came { Step::More } else { Step::Nothing })
            }
        }
    }

    /// Takes the next message, with one read of each queue at most.
    fn take(&self, opened: &StoreHandle, cursors: &mut Cursors) -> cairnlog::Result<Next> {
        if cursors.next().is_none() {
            self.read(opened, cursors)?;
        } else if opened.is_closed() {
            let what = "the store was closed";
            return Err(cairnlog::Error::new(cairnlog::Status::StoreClosed, what));
        }
        Ok(match cursors.take() {
            Some(message) => Next::Message(message),
            None if cursors.awaits_sync() => Next::AwaitsSync,
            None => cursors.ends(&self.topic).map_or(Next::More, Next::End),
        })
    }

    fn read_ahead(&self) -> cairnlog::Result<()> {
        match self.lock().as_mut() {
            Some(cursors) if cursors.next().is_none() => {
                self.read(self.store.get().opened(), cursors)
            }
            _ => Ok(()),
        }
    }

    /// Reads the next messages of the queues of which none are left. Without a queue id, looks for
    /// new queues first.
    fn read(&self, opened: &StoreHandle, cursors: &mut Cursors) -> cairnlog::Result<()> {
        if opened.is_unlisted(&self.topic)? {
            cursors.0.iter_mut().for_each(|cursor| cursor.at_end = true);
            return Ok(());
        }
        if self.queue_id.is_none() {
            for queue_id in opened.queues_of(&self.topic)? {
                if cursors.0.iter().all(|cursor| cursor.queue_id != queue_id) {
                    cursors.0.push(Cursor::new(queue_id, 0, self.rules.clone()));
                }
            }
        }
        let mut empty = cursors.0.iter_mut().filter(|cursor| cursor.ahead.is_empty());
        empty.try_for_each(|cursor| self.read_queue(opened, cursor))
    }

    /// Reads the next messages of a queue. If the queue ends before the position, the position
    /// stays, and the queue can grow up to it.
    fn read_queue(&self, opened: &StoreHandle, cursor: &mut Cursor) -> cairnlog::Result<()> {
        let request = ReadRequest::new(&self.topic, cursor.queue_id, cursor.position)
            .max_messages(cursor.wanted)
            .max_bytes(READ_AHEAD_BYTES)
            .filter(self.filter.clone());
        let batch = opened.read_for_tail(&request, &mut cursor.rules);
        let batch = batch.inspect_err(|_| cursor.at_end = false)?;
        let next = batch.next_offset();
        cursor.at_end = next <= cursor.position || next >= batch.max_offset().to_i64();
        cursor.position = cursor.position.max(next);
        cursor.wanted = batch.next_read_ahead();
        cursor.ahead.extend(batch.into_messages());
        Ok(())
    }

    /// Looks at the cursor in the only queue. Fails if there are several queues, because one number
    /// cannot say where the tail is.
    fn only<T: Send>(&self, py: Python<'_>, look: impl Fn(&Cursor) -> T + Sync) -> PyResult<T> {
        let look = |cursors: MutexGuard<'_, Option<Cursors>>| {
            cursors.as_ref().map(|cursors| match cursors.0.as_slice() {
                [only] => Ok(look(only)),
                several => Err(several.iter().map(|cursor| cursor.queue_id).collect::<Vec<_>>()),
            })
        };
        // Only a wait for the lock needs a release of the interpreter.
        let looked = match try_lock(&self.cursors).map(look) {
            Some(looked) => looked,
            None => blocking::run(py, || look(self.lock()))?,
        };
        match looked {
            Some(Ok(seen)) => Ok(seen),
            Some(Err(queues)) => {
                let what = format!("a tail of the topic {:?} has no single cursor in", self.topic);
                Err(several_queues(py, &what, &queues))
            }
            None => Err(closed(py, "the tail was closed")),
        }
    }
}

/// Asks for the sync that a tail awaits.
pub(crate) fn begin_sync_for_tails(py: Python<'_>, store: &ReadableStore) -> PyResult<Pending> {
    blocking::run(py, || store.opened().begin_sync_for_tails()).or_raise(py)
}

/// Also waits for it.
pub(crate) fn sync_for_tails(py: Python<'_>, store: &ReadableStore) -> PyResult<()> {
    blocking::finish(py, &begin_sync_for_tails(py, store)?, None)
}

fn several_queues(py: Python<'_>, what: &str, queues: &[i32]) -> PyErr {
    let advice = "follow one queue, or use tail_log(offset, topic=...), where one physical offset \
                  is enough for all queues";
    invalid_argument(py, format!("{what} {} queues: {advice}", queues.len()))
}

impl Cursors {
    /// The cursor with the oldest message, so that messages come in the order of the log. `None` if
    /// a read must come first.
    fn next(&self) -> Option<usize> {
        if self.0.iter().any(|cursor| cursor.ahead.is_empty() && !cursor.at_end) {
            return None;
        }
        let next = |cursor: &Cursor| Some(cursor.ahead.front()?.physical_offset());
        let found = self.0.iter().enumerate().filter_map(|(at, cursor)| Some((next(cursor)?, at)));
        let (oldest, at) = found.min()?;
        // An older message of another queue has become durable since the last read of that one.
        let is_older =
            |cursor: &Cursor| cursor.rules.unsynced().is_some_and(|it| it < oldest.get());
        (!self.0.iter().any(is_older)).then_some(at)
    }

    /// Whether the end of all queues was reached, and there can be more after a sync.
    fn awaits_sync(&self) -> bool {
        self.0.iter().all(|cursor| cursor.at_end)
            && self.0.iter().any(|cursor| cursor.rules.awaits_sync())
    }

    fn take(&mut self) -> Option<cairnlog::MessageView> {
        let next = self.next()?;
        self.0.get_mut(next)?.ahead.pop_front()
    }

    /// Where all queues end. `None` if the end of one was not reached.
    fn ends(&self, topic: &str) -> Option<Vec<(i32, QueueOffset)>> {
        let at_end = self.0.iter().all(|cursor| cursor.at_end);
        at_end
            .then(|| self.0.iter().map(|cursor| (cursor.queue_id, cursor.offset(topic))).collect())
    }
}

impl Cursor {
    fn new(queue_id: i32, position: i64, rules: TailRules) -> Self {
        let ahead = VecDeque::new();
        Self { queue_id, position, ahead, at_end: false, wanted: READ_AHEAD, rules }
    }

    fn offset(&self, topic: &str) -> QueueOffset {
        let ahead = self.ahead.front().map(|next| next.offset_as_read_from(topic, self.queue_id));
        ahead.unwrap_or_else(|| QueueOffset::from_i64(self.position).unwrap_or_default())
    }
}

#[pymethods(crate = "crate::argument")]
impl Tail {
    /// The queue offset after the last message that you got. Pass it to `Store.tail` to continue
    /// there. If the tail follows several queues, this raises InvalidArgumentError.
    #[getter]
    fn offset(&self, py: Python<'_>) -> PyResult<u64> {
        self.only(py, |cursor| cursor.offset(&self.topic)).map(QueueOffset::get)
    }

    /// The topic.
    #[getter]
    fn topic(&self) -> &str {
        &self.topic
    }

    /// The number of the queue inside the topic. If the tail follows several queues, this raises
    /// InvalidArgumentError.
    #[getter]
    fn queue_id(&self, py: Python<'_>) -> PyResult<i32> {
        self.queue_id.map_or_else(|| self.only(py, |cursor| cursor.queue_id), Ok)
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

    /// Ends the iterator and drops the messages that it has read ahead. A second call does nothing.
    fn close(&self, py: Python<'_>) {
        let cursors = blocking::run_to_end(py, || self.lock().take());
        drop(cursors);
    }

    /// Returns the next message if it was read ahead, else None. Does not block.
    fn _take(&self, py: Python<'_>) -> PyResult<Option<MessageView>> {
        self.store.get().check_open(py)?;
        let Some(mut cursors) = try_lock(&self.cursors) else {
            return Ok(None);
        };
        let cursors = cursors.as_mut().ok_or_else(|| closed(py, "the tail was closed"))?;
        Ok(cursors.take().map(MessageView::from))
    }

    /// Asks for the sync that the tail awaits, and returns a wait for it, or None. Does not block.
    fn _sync(&self, py: Python<'_>) -> PyResult<Option<Wait>> {
        let store = self.store.get();
        let awaits_sync = || {
            let cursors = try_lock(&self.cursors)?;
            // The last read can be long ago.
            Some(cursors.as_ref()?.awaits_sync() || store.opened().holds_messages_back())
        };
        let awaits_sync = blocking::run(py, awaits_sync)?.unwrap_or(false);
        awaits_sync.then(|| begin_sync_for_tails(py, store).map(Wait::new)).transpose()
    }

    /// Returns a wait for the next message, or None if there is more to read. Does not block.
    fn _arrival(&self, py: Python<'_>) -> PyResult<Option<Wait>> {
        let ends = try_lock(&self.cursors).and_then(|cursors| cursors.as_ref()?.ends(&self.topic));
        let opened = self.store.get().opened();
        let Some(ends) = ends else {
            return Ok(None);
        };
        Ok(Some(match (self.queue_id, ends.first()) {
            (Some(queue_id), Some((_, end))) => {
                let wait = || opened.wait_message_async(&self.topic, queue_id, *end);
                Wait::ignoring_result(blocking::run(py, wait).or_raise(py)?)
            }
            _ => {
                let wait = || opened.wait_topic_async(&self.topic, &ends);
                Wait::ignoring_result(blocking::run(py, wait).or_raise(py)?)
            }
        }))
    }

    /// Whether the tail waits for a writer that builds its queue again, or can continue by now.
    fn _awaits_queue(&self, py: Python<'_>) -> PyResult<bool> {
        blocking::run(py, || self.read_ahead().or_else(|it| self.lost_queue.accept(it)).is_ok())
    }

    /// Reads messages ahead, unless there are some.
    fn _read_ahead(&self, py: Python<'_>) -> PyResult<()> {
        blocking::run(py, || self.read_ahead()).or_raise(py)
    }

    fn __iter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    fn __next__(&self, py: Python<'_>) -> PyResult<Option<MessageView>> {
        self.follow(py, self.timeout)
    }

    fn __enter__(slf: Py<Self>) -> Py<Self> {
        slf
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) {
        self.close(py);
    }

    fn __repr__(&self) -> String {
        let queue = self.queue_id.map_or_else(String::new, |queue_id| format!(", {queue_id}"));
        format!("Tail({:?}{queue}, filter={:?})", self.topic, self.filter.to_string())
    }
}
