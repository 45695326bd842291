//! What an operator asks and tells a group that has members.

use std::time::Instant;

use super::{Address, GroupState, Queue, QueueKey};
use crate::delivery::group::rules::position::{MemberId, Position};
use crate::state::consumer_offsets::Paused;
use crate::types::names::is_retry_topic;

/// A member: its process, its topics, and the queues and offsets of its unacknowledged messages.
pub(in crate::delivery::group) type Listed = (u32, Vec<String>, Vec<(QueueKey, u64)>);

impl GroupState {
    #[inline]
    pub(in crate::delivery::group) fn paused(&self) -> &Paused {
        &self.paused
    }

    /// The members read the messages again that they have passed because of a pause.
    pub(in crate::delivery::group) fn set_paused(&mut self, paused: Paused) {
        self.paused = paused;
        self.queues.iter_mut().for_each(|queue| queue.position.forget_kept());
        self.generation += 1;
    }

    pub(in crate::delivery::group) fn process_of(&self, member: MemberId) -> Option<u32> {
        self.members.get(&member).map(|member| member.wants.process)
    }

    pub(in crate::delivery::group) fn list_members(&self) -> impl Iterator<Item = Listed> {
        self.members.iter().map(|(id, member)| {
            let topics = member.wants.topics.keys().filter(|topic| !is_retry_topic(topic));
            let held = self.queues.iter().flat_map(|queue| {
                queue.position.held_by(*id).map(|offset| ((*queue.key).clone(), offset))
            });
            (member.wants.process, topics.cloned().collect(), held.collect())
        })
    }

    /// Whether an operator has deleted a running message.
    pub(in crate::delivery::group) fn is_deleted(&self, address: Address) -> bool {
        let (queue_index, offset, _) = self.resolve(address);
        self.position(queue_index).is_some_and(|position| position.is_deleted(offset))
    }

    pub(in crate::delivery::group) fn is_held_up(&self, queue_index: usize) -> bool {
        self.queues.get(queue_index).is_some_and(|queue| queue.paused_until.is_some())
    }

    /// The indexes of the orderly queues that wait for the next attempt of a message.
    pub(in crate::delivery::group) fn in_backoff(
        &self,
        is_meant: impl Fn(&str, i32, u64) -> bool,
        now: Instant,
    ) -> Vec<usize> {
        let waits = |queue: &Queue| {
            queue.paused_until.is_some_and(|until| until > now)
                && queue.position.delayed().any(|at| is_meant(&queue.key.0, queue.key.1, at))
        };
        self.queues.iter().enumerate().filter(|(_, it)| waits(it)).map(|(at, _)| at).collect()
    }

    pub(in crate::delivery::group) fn is_subscribed(&self, topic: &str) -> bool {
        self.members.values().any(|member| member.wants.topics.contains_key(topic))
    }

    /// Forgets a topic to which no member subscribes.
    pub(in crate::delivery::group) fn remove_topic(&mut self, topic: &str) {
        for queue in self.queues.iter_mut().filter(|queue| queue.key.0 == topic) {
            queue.position = Position::default();
            queue.is_removed = true;
        }
        self.queue_indexes.retain(|(known, _), _| known != topic);
        for former in &mut self.former {
            former.interests.remove(topic);
            former.topics.remove(topic);
        }
        self.filters.remove(topic);
        self.begun.remove(topic);
        self.ranked.remove(topic);
        self.assign();
    }
}
