//! Where the queues of groups begin and end. To read that for 100,000 topics takes many seconds. So
//! each look reads only some topics again, and finds the new messages of all others in the log.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::ops::Range;
use std::sync::{Arc, Weak};

use cairnlog::{PhysicalOffset, QueueOffset};

use crate::commands::groups::{self, QueueRanges};
use crate::failure::Failure;
use crate::queues::Queues;
use crate::rocketmq::{is_in_queue, message_count};

/// How many topics each look reads again.
const READ_AGAIN: usize = 1000;
/// An estimate: to read a topic takes as long as to read this many records of the log.
const RECORDS_FOR_A_TOPIC: usize = 200;

#[derive(Default)]
pub(super) struct Ranges {
    queues: Weak<Queues>,
    /// The number of this look.
    look: u64,
    /// What the files of each topic had, and at which look.
    in_files: HashMap<String, (QueueRanges, u64)>,
    /// These topics, in the order in which they were read.
    order: VecDeque<String>,
    /// The messages that came into the log while topics were kept, by topic and queue id.
    in_log: HashMap<String, BTreeMap<i32, Range<QueueOffset>>>,
    log_end: PhysicalOffset,
}

impl Ranges {
    pub(super) fn begin_refresh(&mut self, queues: &Arc<Queues>) {
        for topic in self.order.drain(..READ_AGAIN.min(self.order.len())) {
            self.in_files.remove(&topic);
        }
        let end = queues.reader.max_offset();
        let same = Arc::downgrade(queues);
        if self.order.is_empty() || !self.queues.ptr_eq(&same) || self.follow(queues, end).is_none()
        {
            *self = Self { queues: same, ..Self::default() };
        }
        self.log_end = end;
        self.look += 1;
    }

    /// Reads the log up to `end`. `None` if it cannot, or if reading all topics is quicker.
    fn follow(&mut self, queues: &Queues, end: PhysicalOffset) -> Option<()> {
        let max = self.order.len() * RECORDS_FOR_A_TOPIC;
        for (number, message) in queues.reader.scan_records(self.log_end).ok()?.enumerate() {
            if number >= max {
                return None;
            }
            let message = message.ok()?;
            let record = message.record();
            if message.physical_offset() >= end {
                break;
            }
            if is_in_queue(&record) {
                let start = record.queue_offset();
                let topic = self.in_log.entry(record.topic().into_owned()).or_default();
                topic.entry(record.queue_id()).or_insert(start..start).end =
                    QueueOffset::new(start.get() + message_count(&record));
            }
        }
        Some(())
    }

    pub(super) fn of(&mut self, queues: &Queues, topic: &str) -> Result<QueueRanges, Failure> {
        let mut ranges = match self.in_files.get(topic) {
            Some((ranges, _)) => ranges.clone(),
            None => {
                let ranges = groups::ranges_of(queues, topic)?;
                self.in_files.insert(topic.to_owned(), (ranges.clone(), self.look));
                self.order.push_back(topic.to_owned());
                ranges
            }
        };
        for (queue_id, new) in self.in_log.get(topic).into_iter().flatten() {
            match ranges.iter_mut().find(|(id, _)| id == queue_id) {
                Some((_, range)) => range.end = range.end.max(new.end),
                None => ranges.push((*queue_id, new.clone())),
            }
        }
        Ok(ranges)
    }

    /// Whether an earlier look has read the files of a topic, and this one has not.
    pub(super) fn is_kept(&self, topic: &str) -> bool {
        self.in_files.get(topic).is_some_and(|(_, look)| *look < self.look)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cairnlog::{Message, Store, StoreOptions};

    use super::*;

    #[test]
    fn topics_that_are_kept_get_their_new_messages_from_the_log() {
        let directory = tempfile::tempdir().unwrap();
        let options = StoreOptions::default();
        let store = Store::open(directory.path(), &options).unwrap();
        let append = |topic: &str, queue_id, count| {
            for _ in 0..count {
                store.queue(topic, queue_id).unwrap().append(&Message::new(topic, b"x")).unwrap();
            }
            assert!(store.wait_dispatched(store.max_offset(), Duration::from_secs(60)).unwrap());
        };
        append("a", 0, 1);
        let open = || Arc::new(Queues::dispatched(directory.path(), &options).unwrap());
        let queues = open();
        let mut ranges = Ranges::default();
        let mut look = |queues: &Arc<Queues>| {
            ranges.begin_refresh(queues);
            // This keeps `a` at the end of the line.
            for number in 0..READ_AGAIN {
                ranges.of(queues, &format!("t{}.{number}", ranges.look)).unwrap();
            }
            let found = ranges.of(queues, "a").unwrap();
            assert_eq!(found, groups::ranges_of(queues, "a").unwrap());
            ranges.is_kept("a")
        };
        assert!(!look(&queues));
        append("a", 0, 2);
        append("a", 3, 4);
        assert!(look(&queues));
        assert!(!look(&queues), "it is its turn");
        append("a", 0, 3 * RECORDS_FOR_A_TOPIC);
        assert!(!look(&queues), "the log has grown too much");
        assert!(!look(&open()), "the store was opened again");
    }
}
