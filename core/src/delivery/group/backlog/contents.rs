//! The messages of queues up to the end of the log, also those that are not dispatched yet.

use std::ops::Range;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Records, find_at, read_at};

use super::JobSource;
use crate::collections::OrderedMap;
use crate::delivery::group::rules::record::is_of_failed_messages;
use crate::files::codec::RecordView;
use crate::files::codec::record::CrcCheck;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::runtime::error::Result;
use crate::types::offset::PhysicalOffset;

/// The units of a queue are read in blocks of this many.
const UNITS_AT_ONCE: u64 = 256;
/// A count of all topics remembers so many records of the log. After that it remembers only the
/// first one in each queue of a program's topic, to save memory.
const MAX_REMEMBERED: usize = 1 << 20;

/// The queues as they were at one moment, and the records that the log has got since.
pub(crate) struct Contents<'a> {
    source: JobSource<'a>,
    /// By topic and queue id.
    queues: OrderedMap<String, OrderedMap<i32, Queue>>,
    /// Whether topics are added that are not in `queues`.
    has_all_topics: bool,
    /// The number of records that were remembered in all queues.
    remembered: usize,
    /// The physical offset up to which the log was read.
    end: u64,
}

#[derive(Default)]
struct Queue {
    range: Range<u64>,
    /// The queue offsets and physical offsets of the records that were found in the log. The files
    /// of the queue may lack them. See [`MAX_REMEMBERED`].
    in_log: Vec<(u64, u64)>,
    /// The physical offset of the last record that was found in the log.
    last_in_log: Option<u64>,
}

impl<'a> Contents<'a> {
    /// Reads the queues of some topics, or of all.
    pub(crate) fn read(source: JobSource<'a>, topics: Option<Vec<String>>) -> Result<Self> {
        let has_all_topics = topics.is_none();
        let with_queues = |topic: String| {
            let queues = source.queues.of_topic(&topic).into_iter();
            let queue = |files: &ConsumeQueue| Queue { range: files.range(), ..Queue::default() };
            (topic, queues.map(|files| (files.queue_id(), queue(&files))).collect())
        };
        let topics = topics.unwrap_or_else(|| source.queues.topics());
        let mut contents = Self {
            source,
            queues: topics.into_iter().map(with_queues).collect(),
            has_all_topics,
            remembered: 0,
            end: source.dispatched,
        };
        contents.catch_up().map(|()| contents)
    }

    /// Reads the records that were appended before this call.
    pub(crate) fn catch_up(&mut self) -> Result<()> {
        let log = self.source.log;
        if log.committed().get() < log.published() {
            self.source.jobs.parts.commit()?;
        }
        let end = log.committed().get();
        let known_end = self.source.jobs.parts.known_end;
        let mut records = Records::new(log, self.end..end, CrcCheck::Skip).durable_to(known_end);
        while records.visit(|record| self.add(record))?.is_some() {}
        self.end = records.offset();
        Ok(())
    }

    fn add(&mut self, record: &RecordView<'_>) {
        if !record.is_queued() {
            return;
        }
        let topic = record.topic();
        let queue_id = record.queue_id();
        let start = record.queue_offset().get();
        let offset = record.physical_offset().get();
        if self.has_all_topics && !self.queues.contains_key(&*topic) {
            self.queues.insert(topic.to_string(), OrderedMap::new());
        }
        let Some(queues) = self.queues.get_mut(&*topic) else { return };
        let Queue { range, in_log, last_in_log } = queues.entry(queue_id).or_default();
        *last_in_log = Some(offset);
        let end = start + u64::from(record.message_count_in(&topic));
        *range =
            if range.is_empty() { start..end } else { range.start.min(start)..range.end.max(end) };
        let has_room = !self.has_all_topics || self.remembered < MAX_REMEMBERED;
        if has_room || in_log.is_empty() || is_of_failed_messages(&topic) {
            in_log.push((start, offset));
            self.remembered += 1;
        }
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &String> {
        self.queues.keys()
    }

    /// The ids of a topic's queues, each with the queue offsets of its messages.
    pub(crate) fn ranges(&self, topic: &str) -> impl Iterator<Item = (i32, Range<u64>)> {
        let queues = self.queues.get(topic).into_iter().flatten();
        queues.map(|(queue_id, queue)| (*queue_id, queue.range.clone()))
    }

    /// The physical offsets of the records with these queue offsets, in their order. Reads only as
    /// many units as the caller takes.
    pub(super) fn physical_offsets(
        &self,
        topic: &str,
        queue_id: i32,
        ranges: Vec<Range<u64>>,
    ) -> impl Iterator<Item = Result<u64>> + use<'_> {
        let queue = self.queues.get(topic).and_then(|queues| queues.get(&queue_id));
        let in_log = queue.map_or(&[][..], |queue| &queue.in_log);
        let files_end = in_log.first().map_or(u64::MAX, |(first, _)| *first);
        let files = self.source.queues.find(topic, queue_id);
        let blocks = ranges.into_iter().flat_map(|range| {
            let end = range.end;
            range.step_by(UNITS_AT_ONCE as usize).map(move |at| at..end.min(at + UNITS_AT_ONCE))
        });
        let offsets = blocks.flat_map(move |Range { start, end }| {
            // The files can have the records that were not remembered.
            let is_incomplete = in_log.last().is_some_and(|(last, _)| *last < start);
            let in_files = start..if is_incomplete { end } else { end.min(files_end) };
            let units = files.iter().flat_map(|files| files.units(in_files.clone()));
            let from_files = units.map(|unit| Ok(unit?.physical_offset));
            let later = in_log.iter().skip(in_log.partition_point(|(index, _)| *index < start));
            let from_log = later.take_while(|(index, _)| *index < end).map(|(_, at)| Ok(*at));
            from_files.chain(from_log).collect::<Vec<Result<u64>>>()
        });
        // An inner batch can be in two blocks.
        let mut last = None;
        offsets
            .filter(move |found| found.as_ref().map_or(true, |at| last.replace(*at) != Some(*at)))
    }

    /// The queue offset of the first record in a range that does not begin before a physical
    /// offset.
    pub(in crate::delivery::group) fn first_from(
        &self,
        topic: &str,
        queue_id: i32,
        Range { mut start, mut end }: Range<u64>,
        physical_offset: u64,
    ) -> Result<u64> {
        while start < end {
            let middle = start.midpoint(end);
            let later = std::iter::once(middle..end).collect();
            let found = self.physical_offsets(topic, queue_id, later).next().transpose()?;
            if found.is_some_and(|at| at < physical_offset) {
                start = middle + 1;
            } else {
                end = middle;
            }
        }
        Ok(start)
    }

    /// The messages with these queue offsets. Leaves out those that retention has deleted.
    pub(crate) fn messages(
        &self,
        topic: &str,
        queue_id: i32,
        ranges: Vec<Range<u64>>,
    ) -> impl Iterator<Item = Result<MessageView>> {
        let offsets = self.physical_offsets(topic, queue_id, ranges);
        offsets.filter_map(|offset| offset.and_then(|at| self.message_at(at)).transpose())
    }

    /// The last message of a queue, if it can be read.
    pub(super) fn newest(&self, topic: &str, queue_id: i32) -> Option<MessageView> {
        let Queue { range, last_in_log, .. } = self.queues.get(topic)?.get(&queue_id)?;
        let last = std::iter::once(range.end.checked_sub(1)?..range.end).collect();
        let in_files = || self.physical_offsets(topic, queue_id, last).next()?.ok();
        self.message_at(last_in_log.or_else(in_files)?).ok()?
    }

    /// `None` if retention has deleted the record.
    pub(super) fn message_at(&self, offset: u64) -> Result<Option<MessageView>> {
        let log = self.source.log;
        match find_at(log, offset) {
            // This call names the damage.
            None if offset >= log.min_offset() => {
                read_at(log, PhysicalOffset::new(offset)).map(Some)
            }
            found => Ok(found),
        }
    }
}
