//! Reads a queue message by message, and waits for new ones.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use cairnlog_log::internals::{ScanEnd, SyncingEnd};
use cairnlog_log::{MessageView, Pending};

use super::{AnyQueues, LostQueueWait, QueueBatch, ReadRequest, TailRules, WaitFuture};
use crate::filter::Filter;
use crate::runtime::error::{Error, Result};
use crate::types::offset::QueueOffset;
use crate::types::status::ReadOutcome;

/// The least and the most messages that a read fetches ahead.
const READ_AHEAD: RangeInclusive<usize> = 32..=512;
const READ_AHEAD_BYTES: usize = 4 << 20;

/// An iterator over the messages of a queue, which can wait for new ones.
///
/// At the end of the queue, `next` returns `None`. Call it again when there is more, or wait with
/// [`Tail::next_timeout`]. [`ReadableStore::tail`](crate::ReadableStore::tail) has its rules.
#[derive(Debug)]
pub struct Tail {
    queues: AnyQueues,
    rules: TailRules,
    /// `None` if the tail asks for no sync.
    end: Option<SyncingEnd>,
    topic: String,
    queue_id: i32,
    filter: Filter,
    /// The queue offset at which the next read begins.
    position: i64,
    /// Messages that were read but not returned yet.
    ahead: VecDeque<MessageView>,
    /// How many the next read asks for.
    wanted: usize,
    lost_queue: LostQueueWait,
    /// Whether the last read has failed for a lost queue.
    is_queue_lost: bool,
}

impl Tail {
    pub(crate) fn new(
        queues: AnyQueues,
        rules: TailRules,
        end: Option<SyncingEnd>,
        topic: &str,
        queue_id: i32,
        from: QueueOffset,
        filter: Filter,
    ) -> Self {
        let position = from.to_i64();
        let topic = topic.to_owned();
        let wanted = *READ_AHEAD.start();
        Self {
            queues,
            rules,
            end,
            topic,
            queue_id,
            filter,
            position,
            ahead: VecDeque::new(),
            wanted,
            lost_queue: LostQueueWait::default(),
            is_queue_lost: false,
        }
    }

    /// The queue offset after the last returned message. A later tail can resume there.
    #[must_use]
    pub fn offset(&self) -> QueueOffset {
        let ahead = self.ahead.front().map(|message| self.offset_of(message));
        ahead.unwrap_or_else(|| QueueOffset::from_i64(self.position).unwrap_or_default())
    }

    /// The queue offset that a message of this tail has in its queue.
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn offset_of(&self, message: &MessageView) -> QueueOffset {
        message.offset_as_read_from(&self.topic, self.queue_id)
    }

    /// Returns the next message, and waits for it if there is none yet. `None` if the time runs out
    /// or the store is closed.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`](crate::Status::OffsetOutOfRange): messages that the tail has
    ///   not returned are gone.
    /// - Those of [`Store::flush`](crate::Store::flush): the sync of the next message failed.
    /// - Those of [`crate::ReadableStore::read`]. If files of the queue are lost, a reader fails
    ///   only when the time has run out without a writer, which builds them again.
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<MessageView>> {
        let deadline = Instant::now().checked_add(timeout);
        let has_time = || deadline.is_none_or(|it| Instant::now() < it);
        loop {
            match self.step() {
                Ok(None) if has_time() => {}
                Err(error) if has_time() => self.accept(error)?,
                found => return found,
            }
            let position = self.position.cast_unsigned();
            if !self.queues.wait_message(&self.topic, self.queue_id, position, deadline)? {
                return self.step();
            }
        }
    }

    /// Whether the last read has failed because a writer must build the queue again.
    #[doc(hidden)]
    #[must_use]
    pub fn is_queue_lost(&self) -> bool {
        self.is_queue_lost
    }

    /// Returns the error of a read, unless the tail waits for the end of its cause.
    pub(super) fn accept(&self, error: Error) -> Result<()> {
        self.lost_queue.accept(error)
    }

    /// Returns the next message of those that were appended. It waits only for a sync.
    fn step(&mut self) -> Result<Option<MessageView>> {
        let found = self.next_without_sync()?;
        if found.is_none()
            && let Some(end) = self.end.as_ref().filter(|_| self.awaits_sync())
        {
            end.sync()?;
            return self.next_without_sync();
        }
        Ok(found)
    }

    /// Whether a tail that has reached its end must read again after a sync.
    #[doc(hidden)]
    #[must_use]
    pub fn awaits_sync(&self) -> bool {
        self.rules.awaits_sync()
    }

    /// Asks for the sync that the tail awaits, if there is one.
    pub(super) fn begin_sync(&self) -> Option<Result<Pending>> {
        self.end.as_ref().filter(|_| self.awaits_sync()).map(SyncingEnd::begin_sync)
    }

    /// Returns the next message, without any wait.
    #[doc(hidden)]
    pub fn next_without_sync(&mut self) -> Result<Option<MessageView>> {
        loop {
            if let Some(message) = self.next_read() {
                return Ok(Some(message));
            }
            if !self.read_on()? {
                return Ok(None);
            }
        }
    }

    /// Returns the next message that was already read.
    pub(super) fn next_read(&mut self) -> Option<MessageView> {
        self.ahead.pop_front()
    }

    /// Reads more messages. False if there are none at present.
    pub(super) fn read_on(&mut self) -> Result<bool> {
        let request = ReadRequest::new(&self.topic, self.queue_id, self.position)
            .max_messages(self.wanted)
            .max_bytes(READ_AHEAD_BYTES)
            .filter(self.filter.clone());
        let batch = self.queues.read(&request, &mut self.rules, self.end.as_ref());
        self.is_queue_lost = batch.as_ref().is_err_and(Error::is_of_lost_queue);
        let batch = batch?;
        let moved = batch.next_offset() > self.position;
        match batch.outcome() {
            ReadOutcome::OffsetOverflowOne
            | ReadOutcome::OffsetOverflowBadly
            | ReadOutcome::NoMatchedLogicQueue
            | ReadOutcome::NoMessageInQueue => return Ok(false),
            _ if !moved => return Ok(false),
            _ => {}
        }
        self.position = batch.next_offset();
        self.wanted = batch.next_read_ahead();
        self.ahead.extend(batch.into_messages());
        Ok(true)
    }

    /// Waits for the next message after the end of the queue.
    pub(super) fn wait_async(&self) -> Result<WaitFuture> {
        let position = self.position.cast_unsigned();
        self.queues.wait_message_async(&self.topic, self.queue_id, position)
    }
}

impl QueueBatch {
    /// How many messages a tail reads after these. The number doubles only within one log file,
    /// because messages that were read ahead keep their files.
    #[doc(hidden)]
    #[must_use]
    pub fn next_read_ahead(&self) -> usize {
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
        self.step().transpose()
    }
}
