//! The queues through which the last scans of a reader have jumped. What they had then stays
//! true. So the next scan of such a topic needs no look at the checkpoint or the files.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use super::merge::Complete;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::sys::sync::Mutex;

const MAX_TOPICS: usize = 16;
/// A look at the files takes about as long as reading so many bytes of the log.
const MAX_GROWTH_BYTES: u64 = 64 << 10;

/// The newest one is the last.
#[derive(Debug, Default)]
pub(super) struct RecentQueues(Mutex<VecDeque<Recent>>);

#[derive(Debug)]
struct Recent {
    topic: String,
    queue_id: Option<i32>,
    part: Range<u64>,
    /// Each with its end at that time.
    queues: Vec<(Arc<ConsumeQueue>, u64)>,
}

impl Recent {
    fn is_of(&self, topic: &str, queue_id: Option<i32>) -> bool {
        self.topic == topic && self.queue_id == queue_id
    }
}

impl RecentQueues {
    /// `None` also if the log has grown much, or if a queue is being built again.
    pub(super) fn find(
        &self,
        topic: &str,
        queue_id: Option<i32>,
        log_end: u64,
    ) -> Option<Complete<Arc<ConsumeQueue>>> {
        let all = self.0.lock();
        let Recent { part, queues, .. } = all.iter().find(|it| it.is_of(topic, queue_id))?;
        let is_current = log_end <= part.end + MAX_GROWTH_BYTES
            && queues.iter().all(|(queue, end)| queue.range().end >= *end);
        let sources = queues.iter().map(|(queue, _)| Arc::clone(queue));
        is_current.then(|| Complete { part: part.clone(), sources: sources.collect() })
    }

    pub(super) fn add(
        &self,
        topic: &str,
        queue_id: Option<i32>,
        Complete { part, sources }: &Complete<Arc<ConsumeQueue>>,
    ) {
        let queues = sources.iter().map(|queue| (Arc::clone(queue), queue.range().end)).collect();
        let mut all = self.0.lock();
        all.retain(|recent| !recent.is_of(topic, queue_id));
        if all.len() == MAX_TOPICS {
            all.pop_front();
        }
        all.push_back(Recent { topic: topic.to_owned(), queue_id, part: part.clone(), queues });
    }
}
