//! Follows all queues of a topic, also those that it gets later.
//!
//! Each queue has a [`Tail`], and a heap merges the messages that they have read. Before it
//! continues in one queue, it reads all that have none left. So the messages that were there come
//! in the order of the log, and a busy queue holds up no other.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;

use cairnlog_log::MessageView;
use cairnlog_log::bindings::{ReadInto, Source as StepSource};
use cairnlog_log::internals::SyncingEnd;

use super::tail_steps::{QueueReader, step};
use super::{AnyQueues, Reading, Source, Tail, TailRules};
use crate::collections::{OrderedMap, OrderedSet};
use crate::filter::Filter;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::runtime::error::{Error, Result};
use crate::runtime::step::{Call, ReadEnd, Step};
use crate::runtime::wait::Awaited;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// A tail of all queues of a topic, or of one of them.
#[derive(Debug)]
pub struct TopicTail {
    /// There is at least one.
    tails: Vec<Tail>,
    /// `None` if it follows only the queue with which it has begun.
    queue_ids: Option<OrderedSet<i32>>,
    /// The physical offset of the first message and the index of each tail that has one.
    oldest: BinaryHeap<Reverse<(u64, usize)>>,
    /// The tail whose message was last offered. It is not in the heap.
    offered: Option<usize>,
    /// A queue can have a message at this physical offset, or a later one, that was not read.
    complete_to: u64,
}

impl From<Tail> for TopicTail {
    fn from(tail: Tail) -> Self {
        Self::of(vec![tail], None)
    }
}

impl TopicTail {
    /// Follows all queues. An offset other than 0 must be that of the only one.
    pub(crate) fn begin(
        queues: &AnyQueues,
        rules: &dyn Fn() -> TailRules,
        topic: &str,
        from: QueueOffset,
        filter: &Filter,
    ) -> Result<Self> {
        let mut ids = match queues.queue_ids(topic) {
            // The tail waits for such queues, unless it must know which one has its offset.
            Err(error) if error.is_of_lost_queue() && from.get() == 0 => Vec::new(),
            listed => listed?,
        };
        if ids.is_empty()
            && let AnyQueues::Local(Reading { source: Source::Dispatcher(dispatcher), .. }) = queues
        {
            ids = dispatcher.appended_queues(topic);
        }
        if ids.len() > 1 && from.get() > 0 {
            let what = format!("an offset of the topic {topic:?} needs a queue_id: it has");
            return Err(several_queues(&what, ids.len()));
        }
        if ids.is_empty() {
            ids.push(0);
        }
        let begin =
            |id: &i32| Tail::begin(queues.clone(), rules(), (topic, *id), from, filter.clone());
        let tails = ids.iter().map(begin).collect::<Result<_>>()?;
        Ok(Self::of(tails, Some(ids.into_iter().collect())))
    }

    fn of(tails: Vec<Tail>, queue_ids: Option<OrderedSet<i32>>) -> Self {
        Self { tails, queue_ids, oldest: BinaryHeap::new(), offered: None, complete_to: 0 }
    }

    /// The queue to which its position belongs. Fails if it follows several.
    pub fn queue_id(&self) -> Result<i32> {
        match &self.tails[..] {
            [only] => Ok(only.queue_id),
            several => {
                let topic = &self.first().topic;
                let what = format!("a tail of the topic {topic:?} has no single cursor in");
                Err(several_queues(&what, several.len()))
            }
        }
    }

    /// Continues with the queues of a store that this process has joined since.
    pub(crate) fn use_queues(&mut self, queues: &AnyQueues, end: Option<&SyncingEnd>) {
        for tail in &mut self.tails {
            tail.queues = queues.clone();
            tail.rules.use_end(end.cloned());
        }
    }

    fn first(&self) -> &Tail {
        &self.tails[0]
    }

    /// Puts a tail into the heap, or notes from where on its queue can have further messages.
    fn add_to_order(&mut self, index: usize) {
        let tail = &self.tails[index];
        match tail.ahead.front() {
            Some(first) => self.oldest.push(Reverse((first.physical_offset().get(), index))),
            None if !tail.is_at_end() => self.complete_to = 0,
            // That message is durable if a later one of another queue is.
            None => {
                self.complete_to = self.complete_to.min(tail.rules.unsynced().unwrap_or(u64::MAX))
            }
        }
    }
}

impl QueueReader for TopicTail {
    fn next_buffer(&mut self) -> Option<&mut VecDeque<MessageView>> {
        if let Some(index) = self.offered.take() {
            self.add_to_order(index);
        }
        let &Reverse((offset, index)) = self.oldest.peek()?;
        if offset >= self.complete_to {
            return None;
        }
        self.oldest.pop();
        self.offered = Some(index);
        Some(&mut self.tails[index].ahead)
    }

    fn read_on(&mut self) -> Result<bool> {
        self.complete_to = 0;
        let listed = self.first().queues.queue_ids(&self.first().topic)?;
        for queue_id in listed {
            if self.queue_ids.as_mut().is_some_and(|known| known.insert(queue_id)) {
                self.tails.push(self.first().of_new_queue(queue_id));
            }
        }
        let mut has_seen_all = true;
        for tail in &mut self.tails {
            has_seen_all &= tail.ahead.is_empty() && tail.read_on()?;
        }
        self.oldest.clear();
        self.offered = None;
        self.complete_to = u64::MAX;
        (0..self.tails.len()).for_each(|index| self.add_to_order(index));
        Ok(has_seen_all)
    }

    fn is_at_end(&self) -> bool {
        self.oldest.is_empty() && self.complete_to > 0
    }

    fn warn_of_lost_queue(&mut self, error: &Error) {
        self.tails[0].warn_of_lost_queue(error);
    }
}

impl ReadEnd for TopicTail {
    fn is_closed(&self) -> bool {
        self.first().is_closed()
    }

    fn has_messages_left(&self, has_waited: bool) -> bool {
        self.tails.iter().any(|tail| tail.has_messages_left(has_waited))
    }

    fn catch_up(&self) -> Option<Box<dyn Awaited>> {
        self.tails.iter().find_map(Tail::catch_up)
    }

    fn begin_sync(&self) -> Option<Result<Box<dyn Awaited>>> {
        self.tails.iter().find_map(Tail::begin_sync)
    }

    fn arrival(&self) -> Result<Box<dyn Awaited>> {
        let known = self.tails.iter().map(|tail| (tail.queue_id, tail.first_unexamined()));
        self.first().queues.arrival_in_topic(&self.first().topic, known.collect())
    }
}

impl StepSource for TopicTail {
    fn step(&mut self, call: &mut Call, window_bytes: usize, sink: ReadInto<'_>) -> Result<Step> {
        match self.queue_ids {
            Some(_) => step(self, call, window_bytes, sink),
            None => self.tails[0].step(call, window_bytes, sink),
        }
    }

    /// That of its first queue.
    fn resume_at(&self) -> u64 {
        self.first().resume_at()
    }

    fn resume_before(&self, message: &MessageView) -> u64 {
        self.first().resume_before(message)
    }
}

fn several_queues(what: &str, count: usize) -> Error {
    let advice = "follow one queue, or use follow(offset, topic=...), where one physical offset is \
                  enough for all queues";
    Error::new(Status::InvalidArgument, format!("{what} {count} queues: {advice}"))
}

impl Reading {
    /// The queues of a topic that have had messages, in ascending order of their ids.
    pub(crate) fn queues_of(&self, topic: &str) -> Result<Vec<Arc<ConsumeQueue>>> {
        if let Source::WatchedStore(watched) = &self.source {
            watched.find_queues_of(topic)?;
        }
        self.check_queues(Some(topic), None)?;
        Ok(self.queues.of_topic(topic))
    }

    /// Whether a topic has a queue that is not `known`, or one that brings something at its offset.
    /// If the look fails, the next read reports why.
    pub(super) fn ends_wait_in_topic(&self, topic: &str, known: &OrderedMap<i32, u64>) -> bool {
        let brings = |id| known.get(&id).is_none_or(|offset| self.ends_wait(topic, id, *offset));
        match self.queue_ids(topic) {
            Ok(listed) => listed.into_iter().any(brings),
            Err(error) => !error.is_of_lost_queue(),
        }
    }
}
