//! The messages that retention moves to the retry topic.
//!
//! Ready ones are read before the queue from which they came. Of a running one, its member gets the
//! copy, and the original is done. Its consumer still names the original, so the group forwards
//! each of its calls.

use std::collections::HashMap;
use std::time::Instant;

use super::{GroupState, QueueKey};
use crate::collections::OrderedSet;
use crate::delivery::group::rules::position::{MemberId, MessageState, Position};
use crate::types::offset::{AppendResult, PhysicalOffset};

/// An unacknowledged message: the index of its queue, its queue offset, and its delivery's epoch.
pub(in crate::delivery::group) type Address = (usize, u64, u32);

/// For the address that a consumer knows: the copy that it has now.
pub(super) type Forwards = HashMap<Address, (Address, PhysicalOffset)>;

impl GroupState {
    /// Links each queue to the one with its moved jobs. Returns the indexes of the latter.
    pub(super) fn link_moved(&mut self) -> OrderedSet<usize> {
        let links = self.queues.iter().enumerate().filter_map(|(moved, queue)| {
            let (topic, queue_id) = queue.source()?;
            Some((self.queue_index(&(topic.to_owned(), queue_id))?, moved))
        });
        let links: Vec<_> = links.collect();
        for (source, moved) in &links {
            if let Some(source) = self.queues.get_mut(*source) {
                source.moved = Some(*moved);
            }
        }
        links.into_iter().map(|(_, moved)| moved).collect()
    }

    /// Whether an orderly member must leave a queue alone, because a queue and its moved jobs
    /// deliver as one. `end_of` returns the end of a queue.
    pub(in crate::delivery::group) fn must_wait_for_linked(
        &mut self,
        member: MemberId,
        queue_index: usize,
        end_of: &dyn Fn(&QueueKey) -> u64,
        now: Instant,
    ) -> bool {
        let Some(queue) = self.queues.get(queue_index) else { return false };
        let moved = queue.moved;
        let source =
            queue.source().and_then(|(topic, id)| self.queue_index(&(topic.to_owned(), id)));
        let Some(linked) = moved.or(source).and_then(|index| self.queues.get_mut(index)) else {
            return false;
        };
        linked.position.expire(now);
        if linked.position.has_unacknowledged() || linked.paused_until.is_some_and(|it| it > now) {
            return true;
        }
        let interest = self.members.get(&member).and_then(|it| it.interests.get(&linked.key.0));
        moved.is_some()
            && interest.is_some_and(|it| linked.position.free(*it).start < end_of(&linked.key))
    }

    /// The end of the backoff of an orderly queue.
    pub(in crate::delivery::group) fn backoff_end(&self, queue_index: usize) -> Option<Instant> {
        self.queues.get(queue_index)?.paused_until
    }

    /// Continues the backoff of an orderly queue, if it still has the job that has caused it.
    pub(in crate::delivery::group) fn resume_backoff(
        &mut self,
        queue_index: usize,
        until: Instant,
    ) {
        let moved = self.queues.get(queue_index).and_then(|queue| queue.moved);
        for index in moved.into_iter().chain([queue_index]) {
            if self.position(index).is_some_and(|at| at.delayed().next().is_some()) {
                self.pause(index, until);
            }
        }
    }

    /// The address at which a message is now.
    #[inline]
    pub(in crate::delivery::group) fn resolve(&self, known: Address) -> Address {
        if self.forwards.is_empty() {
            return known;
        }
        self.forwards.get(&known).map_or(known, |(copy, _)| *copy)
    }

    /// The queue offset of a message in the queue that has it now.
    pub(in crate::delivery::group) fn present_offset(&self, known: Address) -> u64 {
        self.resolve(known).1
    }

    /// Whether a member can acknowledge a message, wherever that is now.
    pub(in crate::delivery::group) fn holds(&self, member: MemberId, known: Address) -> bool {
        let (queue_index, offset, epoch) = self.resolve(known);
        self.position(queue_index).is_some_and(|at| at.holds(member, offset, epoch))
    }

    /// Like [`GroupState::change`], for the queue that has a message now. `change` also gets the
    /// present address of the message.
    pub(in crate::delivery::group) fn change_at<R>(
        &mut self,
        known: Address,
        change: impl FnOnce(&mut Position, Address) -> R,
    ) -> Option<R> {
        let address = self.resolve(known);
        self.change(address.0, |position| change(position, address))
    }

    /// Like [`GroupState::pause`], for the queue that has a message now. Call it while the message
    /// is unacknowledged, or under the same lock.
    pub(in crate::delivery::group) fn pause_at(&mut self, known: Address, until: Instant) {
        self.pause(self.resolve(known).0, until);
    }

    /// The record of the copy, if a message has moved.
    pub(in crate::delivery::group) fn copy_of(&self, known: Address) -> Option<PhysicalOffset> {
        self.forwards.get(&known).map(|(_, record)| *record)
    }

    /// Forwards the calls for an address to a copy.
    pub(in crate::delivery::group) fn forward(
        &mut self,
        from: Address,
        copy: (Address, PhysicalOffset),
    ) {
        // A message can move again and again.
        self.forwards.values_mut().filter(|(at, _)| *at == from).for_each(|to| *to = copy);
        self.forwards.insert(from, copy);
        let positions =
            |queue_index: usize| self.queues.get(queue_index).map(|queue| &queue.position);
        self.forwards.retain(|_, ((queue_index, offset, _), _)| {
            positions(*queue_index).is_some_and(|at| at.state(*offset) == MessageState::Running)
        });
    }

    /// Gives the holder of a running message its copy in a queue that the group knows.
    pub(in crate::delivery::group) fn move_running(
        &mut self,
        queue_index: usize,
        offset: u64,
        queue: &QueueKey,
        copy: &AppendResult,
    ) {
        let Some(to) = self.queue_index(queue) else { return };
        let taken = self.change(queue_index, |from| from.hand_over(offset));
        let Some((epoch, lease, crashes)) = taken.flatten() else { return };
        let copy_offset = copy.queue_offset.get();
        if let Some(copy_epoch) = self.change(to, |to| to.take_over(copy_offset, lease, crashes)) {
            let copy = ((to, copy_offset, copy_epoch), copy.physical_offset);
            self.forward((queue_index, offset, epoch), copy);
        }
    }
}
