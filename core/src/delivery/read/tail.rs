//! Reads a queue message by message, and waits for new ones.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::MessageView;
use cairnlog_log::bindings::{ReadInto, Source};
use cairnlog_log::internals::{AskForSync, ScanEnd};

use super::tail_steps::{QueueReader, advance, step};
use super::{AnyQueues, QueueBatch, ReadRequest, TailRules};
use crate::filter::Filter;
use crate::runtime::error::{Error, Result};
use crate::runtime::step::{Call, ReadEnd, Step};
use crate::runtime::wait::Awaited;
use crate::types::offset::QueueOffset;

/// The least and the most messages that a read fetches ahead.
const READ_AHEAD: RangeInclusive<usize> = 32..=512;
const READ_AHEAD_BYTES: usize = 1 << 20;

/// An iterator over the messages of a queue, which can wait for new ones.
///
/// At the end of the queue, `next` returns `None`. Call it again when there is more, or wait with
/// [`Tail::next_timeout`]. [`ReadableStore::tail`](crate::ReadableStore::tail) has its rules.
#[derive(Debug)]
pub struct Tail {
    pub(super) queues: AnyQueues,
    pub(super) rules: TailRules,
    pub(super) topic: String,
    pub(super) queue_id: i32,
    filter: Filter,
    /// The queue offset at which the next read begins.
    position: i64,
    /// Messages that were read but not returned yet.
    pub(super) ahead: VecDeque<MessageView>,
    /// How many the next read asks for.
    wanted: usize,
    /// The highest end of the queue that it has seen.
    known_end: u64,
    /// The readable end of the log before the last read.
    seen_log_end: u64,
    is_at_end: bool,
    has_warned: bool,
}

impl Tail {
    /// Begins at a queue offset, where 0 stands for the oldest message.
    pub(crate) fn begin(
        queues: AnyQueues,
        mut rules: TailRules,
        (topic, queue_id): (&str, i32),
        from: QueueOffset,
        filter: Filter,
    ) -> Result<Self> {
        let request = ReadRequest::new(topic, queue_id, from.to_i64()).filter(filter);
        let unread = match &queues {
            AnyQueues::Local(reading) => rules.begin(reading, &request)?,
            AnyQueues::Remote(_) => from.get()..0,
        };
        Ok(Self {
            seen_log_end: queues.log_end(),
            queues,
            rules,
            topic: topic.to_owned(),
            queue_id,
            filter: request.filter,
            position: QueueOffset::new(unread.start).to_i64(),
            ahead: VecDeque::new(),
            wanted: *READ_AHEAD.start(),
            known_end: unread.end,
            is_at_end: false,
            has_warned: false,
        })
    }

    /// A tail of a queue that the topic has got since this one began.
    pub(super) fn of_new_queue(&self, queue_id: i32) -> Self {
        Self {
            queues: self.queues.clone(),
            rules: self.rules.for_new_queue(),
            topic: self.topic.clone(),
            queue_id,
            filter: self.filter.clone(),
            position: 0,
            ahead: VecDeque::new(),
            wanted: *READ_AHEAD.start(),
            known_end: 0,
            is_at_end: false,
            ..*self
        }
    }

    /// The queue offset after the last returned message. A later tail can resume there.
    #[must_use]
    pub fn offset(&self) -> QueueOffset {
        let ahead = self.ahead.front().map(|message| self.resume_before(message));
        QueueOffset::new(ahead.unwrap_or(self.position.cast_unsigned()))
    }

    /// Returns the next message, and waits for it if there is none yet. `None` if the time runs
    /// out, or the store is closed while the tail is at its end.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`](crate::Status::OffsetOutOfRange): messages that the tail has
    ///   not returned are gone.
    /// - [`Status::StoreClosed`](crate::Status::StoreClosed): the store was closed, and the tail
    ///   cannot read all its messages.
    /// - Those of [`Store::flush`](crate::Store::flush): the sync of the next message failed. In a
    ///   reader, that is [`Status::Fenced`](crate::Status::Fenced).
    /// - Those of [`crate::ReadableStore::read`]. If files of the queue are lost, a reader fails
    ///   only when the time has run out without a writer, which builds them again.
    #[inline]
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<MessageView>> {
        if self.ahead.is_empty() {
            Call::new(timeout).run(|call| advance(self, call))?;
        }
        Ok(self.ahead.pop_front())
    }

    /// Returns up to `max_messages`, and waits only for the first one. The list is empty if
    /// [`Tail::next_timeout`] would return `None`.
    ///
    /// # Errors
    ///
    /// Those of [`Tail::next_timeout`], if there is no message before the error.
    pub fn next_many(
        &mut self,
        max_messages: usize,
        timeout: Duration,
    ) -> Result<Vec<MessageView>> {
        self.read_many(max_messages, timeout)
    }

    /// The queue offset of the first message that it has neither read nor examined.
    pub(super) fn first_unexamined(&self) -> u64 {
        self.position.max(self.rules.examined_to()).cast_unsigned()
    }

    /// Returns whether the read has got any further.
    fn read_once(&mut self) -> Result<bool> {
        let request = ReadRequest::new(&self.topic, self.queue_id, self.position)
            .max_messages(self.wanted)
            .max_bytes(READ_AHEAD_BYTES)
            .filter(self.filter.clone());
        let before = (self.position, self.rules.examined_to());
        let log_end = self.queues.log_end();
        self.is_at_end = false;
        let batch = self.queues.read(&request, &mut self.rules)?;
        self.seen_log_end = log_end;
        self.known_end = self.known_end.max(batch.range.end);
        if !batch.is_at_end() {
            self.position = self.position.max(batch.next_offset);
        }
        let has_moved = before != (self.position, self.rules.examined_to());
        self.is_at_end = !has_moved || self.rules.has_seen_all(self.position, batch.range.end);
        self.wanted = batch.next_read_ahead();
        self.ahead.extend(batch.messages);
        Ok(has_moved)
    }
}

impl QueueReader for Tail {
    #[inline]
    fn next_buffer(&mut self) -> Option<&mut VecDeque<MessageView>> {
        Some(&mut self.ahead).filter(|ahead| !ahead.is_empty())
    }

    fn read_on(&mut self) -> Result<bool> {
        let has_moved = self.read_once()?;
        if !has_moved || !self.ahead.is_empty() || !self.is_at_end {
            return Ok(!has_moved);
        }
        // Only a read at the end of a queue finds what is not dispatched yet. Beside a fast writer
        // of unwanted messages, none would ever begin there.
        let end = self.queues.end_now(&self.topic, self.queue_id)?;
        while self.ahead.is_empty() && self.first_unexamined() < end && self.read_once()? {}
        self.is_at_end |= self.ahead.is_empty();
        Ok(self.ahead.is_empty())
    }

    fn is_at_end(&self) -> bool {
        self.is_at_end
    }

    fn warn_of_lost_queue(&mut self, error: &Error) {
        if !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(%error, "a tail waits until a writer has built its queue");
        }
    }
}

impl ReadEnd for Tail {
    fn is_closed(&self) -> bool {
        self.queues.is_closed()
    }

    fn has_messages_left(&self, has_waited: bool) -> bool {
        let end = self.known_end.max(self.queues.last_known_end(&self.topic, self.queue_id));
        self.first_unexamined() < end
            || !self.ahead.is_empty()
            || !has_waited && self.queues.may_hide_messages(self.seen_log_end)
    }

    fn catch_up(&self) -> Option<Box<dyn Awaited>> {
        self.queues.catch_up().or_else(|| Arc::new(self.rules.awaited_sync()?.clone()).catch_up())
    }

    fn begin_sync(&self) -> Option<Result<Box<dyn Awaited>>> {
        self.rules.awaited_sync().map(AskForSync::begin_sync)
    }

    fn arrival(&self) -> Result<Box<dyn Awaited>> {
        self.queues.arrival(&self.topic, self.queue_id, self.first_unexamined())
    }
}

impl Source for Tail {
    fn step(&mut self, call: &mut Call, window_bytes: usize, sink: ReadInto<'_>) -> Result<Step> {
        step(self, call, window_bytes, sink)
    }

    fn resume_at(&self) -> u64 {
        self.offset().get()
    }

    fn resume_before(&self, message: &MessageView) -> u64 {
        message.offset_as_read_from(&self.topic, self.queue_id).get()
    }
}

impl QueueBatch {
    /// How many messages a tail reads after these. The number doubles only within one log file,
    /// because messages that were read ahead keep their files.
    fn next_read_ahead(&self) -> usize {
        let file = |message: &MessageView| message.place().file;
        let all = self.messages();
        let least = *READ_AHEAD.start();
        let is_in_one = all.first().map(file) == all.last().map(file);
        if is_in_one { (2 * all.len()).clamp(least, *READ_AHEAD.end()) } else { least }
    }
}

impl Iterator for Tail {
    type Item = Result<MessageView>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_timeout(Duration::ZERO).transpose()
    }
}
