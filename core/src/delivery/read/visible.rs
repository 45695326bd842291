//! A queue as the reads of a program see it. It begins after the messages of a deleted topic, and
//! it ends after the last message whose append has returned, also if its files
//! [lack](super::undispatched) that one.
//!
//! Consumers read only the files. A control record tells them which jobs were deleted.

use std::ops::Range;

use cairnlog_log::MessageView;

use super::{QueueBatch, ReadRequest, Reading, SCANNED_UNITS, Source, TimeBoundary, signed};
use crate::collections::OrderedSet;
use crate::runtime::error::Result;
use crate::types::status::ReadOutcome;

/// What a batch can still take.
pub(super) struct Room {
    messages: usize,
    bytes: usize,
    is_unused: bool,
}

impl Room {
    /// Counts a message of a topic. Returns false if it does not fit. The first one always fits.
    pub(super) fn take(&mut self, message: &MessageView, topic: &str) -> bool {
        let count = message.record().message_count_in(topic) as usize;
        let bytes = message.size_bytes() as usize;
        let fits = self.is_unused || count <= self.messages && bytes <= self.bytes;
        self.messages = self.messages.saturating_sub(count);
        self.bytes = self.bytes.saturating_sub(bytes);
        self.is_unused = false;
        fits
    }
}

impl ReadRequest<'_> {
    pub(super) fn room(&self) -> Room {
        Room { messages: self.max_messages, bytes: self.max_bytes, is_unused: true }
    }

    /// The most queue offsets that the read looks at.
    #[inline]
    pub(super) fn max_units(&self) -> u64 {
        SCANNED_UNITS.max(self.max_messages as u64)
    }
}

impl Reading {
    /// Reads messages of a queue, starting at a queue offset. The batch can end before the last
    /// message, but it is at the end only if no further append has returned.
    #[inline]
    pub(crate) fn read(&self, request: &ReadRequest<'_>) -> Result<QueueBatch> {
        let ReadRequest { topic, queue_id, .. } = *request;
        let start = self.end_of_deleted(topic, queue_id);
        if start > 0 && request.offset < signed(start) {
            self.refresh();
            let range = self.range(topic, queue_id)?.unwrap_or(start..start);
            let next_offset = signed(range.start);
            return Ok(QueueBatch::new(
                ReadOutcome::OffsetTooSmall,
                Vec::new(),
                next_offset,
                range,
            ));
        }
        let mut dispatched = self.dispatched_to()?;
        let mut batch = self.read_files(request)?;
        // Only this read may have found the leader stalled.
        if batch.is_at_end()
            && dispatched.is_none()
            && let Some(now) = self.dispatched_to()?
        {
            dispatched = Some(now);
            batch = self.read_dispatched(request)?;
        }
        if let Some(dispatched) = dispatched.filter(|_| batch.is_at_end()) {
            batch = dispatched.read(request, batch)?;
        }
        batch.range = from(start, batch.range);
        Ok(batch)
    }

    /// Like [`Reading::read`], but a batch that reaches the end of its range has the last message.
    /// The range of any other batch has all that was appended through this store.
    #[inline]
    pub(crate) fn read_page(&self, request: &ReadRequest<'_>) -> Result<QueueBatch> {
        let mut is_stalled = false;
        if let Source::WatchedStore(watched) = &self.source
            && let Some(leader) = watched.leader()
        {
            leader.dispatch_own_appends();
            is_stalled = leader.is_stalled();
        }
        let dispatched = self.dispatched();
        let mut page = self.read(request)?;
        if dispatched < self.log.published() {
            if page.seems_last() {
                self.complete(&mut page, request);
            }
            if page.next_offset < signed(page.range.end) {
                let ReadRequest { topic, queue_id, .. } = *request;
                page.range.end = if is_stalled {
                    page.range.end.max(self.end(topic, queue_id)?)
                } else {
                    self.appended_end(topic, queue_id, page.range.end)
                };
            }
        }
        Ok(page)
    }

    /// Adds the messages that were not dispatched when a page was read, as far as they fit.
    #[inline(never)]
    fn complete(&self, page: &mut QueueBatch, request: &ReadRequest<'_>) {
        let topic = request.topic;
        let mut room = request.room();
        for message in &page.messages {
            room.take(message, topic);
        }
        while page.seems_last() {
            let next = ReadRequest {
                offset: page.next_offset,
                max_messages: room.messages.max(1),
                max_bytes: room.bytes,
                ..request.clone()
            };
            let Ok(rest) = self.read(&next) else {
                // The page shows that more follows, and the next read reports the error.
                page.range.end += 1;
                return;
            };
            page.range.end = page.range.end.max(rest.range.end);
            let may_continue = page.next_offset.abs_diff(request.offset) < request.max_units();
            let is_taken = page.is_plain()
                && rest.is_plain()
                && rest.next_offset > page.next_offset
                && may_continue
                && rest.messages.iter().all(|message| room.take(message, topic));
            if !is_taken {
                return;
            }
            page.next_offset = rest.next_offset;
            page.messages.extend(rest.messages);
            page.outcome = page.unless_found(page.outcome);
        }
    }

    /// The queue offset at which a queue ended when its topic was deleted, or 0.
    #[inline]
    pub(crate) fn end_of_deleted(&self, topic: &str, queue_id: i32) -> u64 {
        self.deletions.now().end_of(topic, queue_id).unwrap_or(0)
    }

    /// The queue offsets of the messages of a queue. `None` if it never had one.
    pub(crate) fn range(&self, topic: &str, queue_id: i32) -> Result<Option<Range<u64>>> {
        let dispatched = self.dispatched_to()?;
        let mut range = self.queue(topic, queue_id)?.map(|queue| queue.range()).unwrap_or_default();
        if let Some(dispatched) = dispatched {
            range = dispatched.range(topic, queue_id, range)?;
        }
        Ok((range.end > 0).then(|| from(self.end_of_deleted(topic, queue_id), range)))
    }

    /// The queue offset of the message that was stored around a time. `None` if the queue never had
    /// a message.
    pub(crate) fn find_time(
        &self,
        topic: &str,
        queue_id: i32,
        time_ms: i64,
        boundary: TimeBoundary,
    ) -> Result<Option<u64>> {
        let dispatched = self.dispatched_to()?;
        let queue = self.queue(topic, queue_id)?;
        let mut range = queue.as_ref().map(|queue| queue.range()).unwrap_or_default();
        let in_files = queue.map(|queue| self.offset_at_time(&queue, time_ms, boundary));
        let mut found = in_files.transpose()?.unwrap_or(0);
        if let Some(dispatched) = dispatched {
            let files_end = range.end;
            range = dispatched.range(topic, queue_id, range)?;
            if range.end > files_end {
                let queue = (topic, queue_id);
                let later = dispatched.offset_at_time(queue, files_end, time_ms, boundary)?;
                found = later.unwrap_or(found).max(range.start);
            }
        }
        Ok((range.end > 0).then(|| found.max(self.end_of_deleted(topic, queue_id))))
    }

    /// The ids of a topic's queues that have had messages, ascending.
    pub(crate) fn queue_ids(&self, topic: &str) -> Result<Vec<i32>> {
        let dispatched = self.dispatched_to()?;
        let mut ids: OrderedSet<_> =
            self.queues_of(topic)?.iter().map(|it| it.queue_id()).collect();
        if let Some(dispatched) = dispatched {
            ids.extend(dispatched.queue_ids(topic)?);
        }
        Ok(ids.into_iter().collect())
    }

    /// The topics that have had messages since they were last deleted, sorted.
    pub(crate) fn topics(&self) -> Result<Vec<String>> {
        let dispatched = self.dispatched_to()?;
        if let Source::WatchedStore(watched) = &self.source {
            watched.find_queues()?;
        }
        self.check_queues(None, None)?;
        let mut all: OrderedSet<_> = self.queues.topics().into_iter().collect();
        if let Some(dispatched) = dispatched {
            all.extend(dispatched.topics()?);
        }
        let deleted = self.deletions.now();
        let mut topics = Vec::new();
        for topic in all {
            let mut is_listed = !deleted.has_topic(&topic);
            for queue_id in if is_listed { Vec::new() } else { self.queue_ids(&topic)? } {
                let end = self.range(&topic, queue_id)?.map(|range| range.end);
                is_listed |= end > deleted.end_of(&topic, queue_id);
            }
            topics.extend(is_listed.then_some(topic));
        }
        Ok(topics)
    }
}

impl QueueBatch {
    /// Whether a read has passed only messages that it has returned, or that its filter left out.
    pub(super) fn is_plain(&self) -> bool {
        matches!(self.outcome, ReadOutcome::Found | ReadOutcome::NoMatchedMessage)
    }

    /// Whether a read has passed messages, and reached the end of the range that it has seen.
    #[inline]
    fn seems_last(&self) -> bool {
        self.next_offset >= signed(self.range.end) && !self.is_at_end()
    }
}

/// The part of a range that is not before `start`.
#[inline]
fn from(start: u64, range: Range<u64>) -> Range<u64> {
    range.start.max(start)..range.end.max(start)
}
