//! Looks up physical offsets in the files of a queue. They only save time: where the files are
//! missing or damaged, there is no answer, and the search reads the log.

use std::ops::Range;

use cairnlog::{MessageView, ReadOutcome, ReadRequest};

use super::{Part, Wanted};
use crate::formats::consume_queue::ConsumeQueues;
use crate::queues::{message_in_files, range_in_files};

pub(super) struct QueueFiles<'a> {
    part: &'a Part,
    topic: &'a str,
    id: i32,
    /// The queue offsets that the files have.
    range: Range<u64>,
}

impl<'a> QueueFiles<'a> {
    /// `None` unless one queue is wanted, and it has files.
    pub(super) fn open(part: &'a Part, wanted: &Wanted<'a>) -> Option<Self> {
        let (topic, id) = wanted.queue()?;
        let range = range_in_files(&part.reader, topic, id).ok()??;
        Some(Self { part, topic, id, range })
    }

    /// The message that has a queue offset.
    fn message(&self, offset: u64) -> Option<MessageView> {
        let message = message_in_files(&self.part.reader, self.topic, self.id, offset).ok()??;
        // After a gap, a read returns a later message.
        let first = message.record().queue_offset_in(self.topic, self.id)?;
        (first.get() <= offset).then_some(message)
    }

    /// A physical offset before which no message has this queue offset or a higher one.
    pub(super) fn start_of(&self, offset: u64) -> Option<u64> {
        Some(self.message(offset.min(self.range.end.checked_sub(1)?))?.physical_offset().get())
    }

    /// A physical offset after which no message has this queue offset or a lower one.
    pub(super) fn end_of(&self, offset: u64) -> Option<u64> {
        Some(self.message(offset)?.end_offset().get())
    }

    /// The physical offsets around a position between which the log has no message of the wanted
    /// queue.
    pub(super) fn gap_around(
        part: &'a Part,
        wanted: &Wanted<'a>,
        position: u64,
    ) -> Option<Range<u64>> {
        // This is read first, so that the files have all messages before it.
        let read = || part.log.dispatched_offset().ok().map(|offset| offset.get());
        let dispatched = part.dispatched.get_or_init(read).filter(|end| position <= *end)?;
        let queue = Self::open(part, wanted)?;
        let next = queue.first_from(position)?;
        let start = if next > queue.range.start {
            queue.end_of(next - 1)?
        } else {
            queue.has_its_beginning().then_some(part.files.start)?
        };
        let end = if next < queue.range.end {
            queue.start_of(next)?
        } else {
            queue.has_its_end().then_some(dispatched)?
        };
        Some(start..end.min(dispatched))
    }

    /// The queue offset of the first message that begins at or after a physical offset.
    fn first_from(&self, position: u64) -> Option<u64> {
        let Range { mut start, mut end } = self.range;
        while start < end {
            let middle = start.midpoint(end);
            if self.start_of(middle)? < position { start = middle + 1 } else { end = middle }
        }
        Some(start)
    }

    /// False if the newest files can be lost. The checkpoint of a broker would not show that.
    fn has_its_end(&self) -> bool {
        let all = ConsumeQueues::of_topic(self.part.reader.path(), self.topic).unwrap_or_default();
        let queue = all.queues.into_iter().find(|queue| queue.queue_id == self.id);
        queue.is_some_and(|mut queue| queue.has_room().unwrap_or(false))
    }

    /// False if the oldest files are lost, and the log still has their messages.
    fn has_its_beginning(&self) -> bool {
        let first = self.part.reader.read(&ReadRequest::new(self.topic, self.id, 0));
        self.range.start == 0 || first.is_ok_and(|it| it.outcome() == ReadOutcome::OffsetTooSmall)
    }
}
