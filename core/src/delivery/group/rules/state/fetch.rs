//! Begins and ends a *fetch*: a member reads a part of one of its queues. One thread at a time
//! reads a queue, without the lock of the group.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use super::{GroupState, Level, Member, QueueKey, Step};
use crate::delivery::group::rules::isolation::{Admission, Refusal};
use crate::delivery::group::rules::order::ConsumeOrder;
use crate::delivery::group::rules::position::{
    InterestId, MemberId, Position, PriorAttempts, Read,
};
use crate::filter::Filter;
use crate::runtime::error::Error;

/// Why a member reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::delivery::group) enum Purpose {
    Poll,
    Prefetch,
}

/// A part of a queue that a member reads now.
#[derive(Debug)]
pub(in crate::delivery::group) struct Fetch {
    /// The index of the queue in [`GroupState::queues`].
    pub(in crate::delivery::group) queue_index: usize,
    pub(in crate::delivery::group) key: Arc<QueueKey>,
    pub(in crate::delivery::group) filter: Filter,
    /// All filters for which the group keeps messages of this topic, including `filter`. Empty if
    /// `filter` wants all messages.
    pub(in crate::delivery::group) kept_for: Vec<Filter>,
    /// The index of the queue to read next, if this one has nothing for the member.
    pub(in crate::delivery::group) source: Option<usize>,
    pub(in crate::delivery::group) purpose: Purpose,
    pub(super) interest: InterestId,
    pub(in crate::delivery::group) epoch: u32,
    /// The queue offsets that the member may read. None of them is running.
    pub(in crate::delivery::group) free: Range<u64>,
    /// How many messages the member may take.
    pub(in crate::delivery::group) room: usize,
    /// Set if the member counts crashes. Then it must take no message after `free`, because that
    /// can be a suspect, which must run alone.
    pub(in crate::delivery::group) admission: Option<Arc<Admission>>,
}

/// The result of [`GroupState::next_fetch`].
#[derive(Debug)]
pub(in crate::delivery::group) enum Next {
    Fetch(Fetch),
    /// Another thread is reading the queue.
    Busy,
    Nothing,
}

impl Member {
    /// Cuts a fetch so that a suspect is read alone. Returns false if the member must wait.
    fn isolate(&mut self, fetch: &mut Fetch, position: &Position, now: Instant) -> bool {
        let Some(limit) = &self.wants.crash_limit else { return true };
        let crashes = position.history().crashes_from(fetch.free.start);
        let mut crashes = crashes.take_while(|(offset, _)| *offset < fetch.free.end);
        let suspect = crashes.find(|(_, crashes)| limit.is_suspect(*crashes)).map(|found| found.0);
        let is_suspect = suspect == Some(fetch.free.start);
        match suspect {
            Some(_) if is_suspect => fetch.room = 1,
            Some(later) => fetch.free.end = later,
            None => {}
        }
        fetch.admission = limit.process.admit(is_suspect, self.due_unless_kept(now), now);
        if fetch.admission.is_some()
            && let Some(refusal) = self.refusal.as_mut().filter(|it| it.has_passed_queue)
        {
            // Only the suspect may overtake, and it need not run: it can be cancelled or expired.
            refusal.needs_new_round = true;
            return is_suspect;
        }
        let earlier = self.refusal.take();
        self.refusal = fetch.admission.is_none().then(|| Refusal::after(earlier, now));
        fetch.admission.is_some()
    }
}

impl GroupState {
    /// One round through the queues of a member, as steps for [`GroupState::next_fetch`]. Each
    /// thread of the member makes its own rounds. Otherwise it could miss a queue in which another
    /// thread left messages.
    pub(in crate::delivery::group) fn round(
        &mut self,
        member: MemberId,
        now: Instant,
    ) -> Vec<Step> {
        if let Some(refusal) = self.members.get_mut(&member).and_then(|it| it.refusal.as_mut()) {
            refusal.has_passed_queue = false;
            refusal.needs_new_round = false;
        }
        let is_full = self.members.get(&member).is_some_and(Member::is_full) || self.room() == 0;
        if is_full || self.key_limits.are_set() {
            // The unacknowledged messages that count can be in queues of other members.
            for queue in &mut self.queues {
                self.generation += u64::from(queue.position.expire(now));
            }
        }
        let levels = self.members.get(&member).into_iter().flat_map(|member| &member.levels);
        let steps = |(priority, level): (&Reverse<i32>, &Level)| {
            let priority = *priority;
            let first = level.next;
            (first..first + level.queue_indexes.len()).map(move |number| (priority, number))
        };
        levels.flat_map(steps).collect()
    }

    /// Whether the last round of a member has passed a queue that it may read now.
    pub(in crate::delivery::group) fn needs_new_round(&self, member: MemberId) -> bool {
        let refusal = self.members.get(&member).and_then(|member| member.refusal.as_ref());
        refusal.is_some_and(|refusal| refusal.needs_new_round)
    }

    /// Begins a fetch from the queue that a step of the member's round names.
    pub(in crate::delivery::group) fn next_fetch(
        &mut self,
        member: MemberId,
        step: Step,
        purpose: Purpose,
        now: Instant,
    ) -> Next {
        if self.former.iter().any(|former| former.until <= now) {
            self.former.retain(|former| former.until > now);
            self.assign();
        }
        let Some(state) = self.members.get_mut(&member) else { return Next::Nothing };
        let Some(level) = state.levels.get_mut(&step.0) else { return Next::Nothing };
        let number = step.1 % level.queue_indexes.len().max(1);
        let Some(queue_index) = level.queue_indexes.get(number).copied() else {
            return Next::Nothing;
        };
        level.next = number + 1;
        let Some(moved) = self.queues.get(queue_index).and_then(|queue| queue.moved) else {
            return self.fetch_at(member, queue_index, purpose, now);
        };
        match self.fetch_at(member, moved, purpose, now) {
            Next::Fetch(fetch) => Next::Fetch(Fetch { source: Some(queue_index), ..fetch }),
            waits => waits,
        }
    }

    /// Limits and orders count what has started, which the group does not know of prefetched
    /// messages.
    fn may_prefetch(&self, member: MemberId) -> bool {
        let is_unlimited = |member: &Member| member.limits.is_none() && member.levels.len() <= 1;
        !self.is_orderly
            && !self.limits.are_set()
            && self.members.get(&member).is_some_and(is_unlimited)
    }

    pub(in crate::delivery::group) fn fetch_at(
        &mut self,
        member: MemberId,
        queue_index: usize,
        purpose: Purpose,
        now: Instant,
    ) -> Next {
        if purpose == Purpose::Prefetch && !self.may_prefetch(member) {
            return Next::Nothing;
        }
        let Some(allowed) = self.allowed(now) else { return Next::Busy };
        self.open_freed_keys();
        let (Some(state), Some(queue)) =
            (self.members.get_mut(&member), self.queues.get_mut(queue_index))
        else {
            return Next::Nothing;
        };
        let (Some(filter), Some(interest)) =
            (state.wants.topics.get(&queue.key.0), state.interests.get(&queue.key.0))
        else {
            return Next::Nothing;
        };
        if queue.is_being_read {
            return Next::Busy;
        }
        queue.position.expire(now);
        if self.paused.has(queue.source().map_or(&*queue.key.0, |(topic, _)| topic)) {
            return Next::Nothing;
        }
        let mut room = queue.position.room(member, state.wants.max_in_hand);
        if room == 0 || state.is_full() && !state.wants.is_listener {
            state.full_since.get_or_insert(now);
        }
        if let Some(limits) = &mut state.limits {
            if limits.is_reading {
                return Next::Busy;
            }
            room = room.min(limits.room()).min(limits.allowed(now));
        }
        room = room.min(allowed);
        let waits =
            state.wants.order == ConsumeOrder::Orderly && queue.position.has_unacknowledged();
        if room == 0 || waits || queue.paused_until.is_some_and(|until| until > now) {
            return Next::Nothing;
        }
        queue.position.unblock_next(*interest, &self.key_places);
        let mut free = queue.position.free(*interest);
        if queue.source().is_some_and(|(topic, _)| !state.interests.contains_key(topic)) {
            // Among the moved jobs of another topic, only what their consumers have left can be for
            // this member.
            free.end = free.end.min(queue.position.first_unread());
        }
        if free.is_empty()
            || purpose == Purpose::Prefetch && !queue.position.history().is_new_from(free.start)
        {
            return Next::Nothing;
        }
        let kept_for = if filter.is_all() { None } else { self.filters.get(&queue.key.0) };
        let mut fetch = Fetch {
            queue_index,
            key: Arc::clone(&queue.key),
            filter: filter.clone(),
            kept_for: kept_for.cloned().unwrap_or_default(),
            source: None,
            purpose,
            interest: *interest,
            epoch: queue.position.epoch(),
            free,
            room,
            admission: None,
        };
        if !state.isolate(&mut fetch, &queue.position, now) {
            return Next::Nothing;
        }
        queue.is_being_read = true;
        if let Some(limits) = &mut state.limits {
            limits.is_reading = true;
        }
        Next::Fetch(fetch)
    }

    /// Ends a fetch. Returns `None` for each message that the member does not get. The caller must
    /// wake the threads that wait for this read.
    pub(in crate::delivery::group) fn end_fetch(
        &mut self,
        member: MemberId,
        fetch: &Fetch,
        read: &Read,
        now: Instant,
    ) -> Vec<Option<PriorAttempts>> {
        let Some(queue) = self.queues.get_mut(fetch.queue_index) else { return Vec::new() };
        queue.is_being_read = false;
        queue.error = None;
        let Some(state) = self.members.get_mut(&member) else {
            return vec![None; read.found.len()];
        };
        let mut lease = state.lease(member, fetch.admission.clone(), now);
        if fetch.purpose == Purpose::Prefetch {
            lease.is_prefetched = true;
            lease.due = None;
        }
        let is_new = |known: &Filter| !fetch.kept_for.iter().any(|kept| kept.is_same(known));
        let mut known = self.filters.get(&queue.key.0).into_iter().flatten();
        let taken = if !fetch.filter.is_all() && known.any(is_new) {
            // The read has left out the messages of a filter that the group has got meanwhile.
            vec![None; read.found.len()]
        } else {
            queue.position.take(read, &lease, fetch.interest, &queue.interests)
        };
        let is_known = |kept: &Filter| {
            let mut known = self.filters.get(&queue.key.0).into_iter().flatten();
            known.any(|filter| filter.is_same(kept))
        };
        if !fetch.kept_for.iter().all(is_known) {
            // The group has forgotten a filter during the read.
            queue.position.forget_kept();
        }
        let count = taken.iter().flatten().count();
        self.limits.took(count, now);
        if let Some(limits) = &mut state.limits {
            limits.is_reading = false;
            limits.took(count, now);
        }
        queue.position.save();
        queue.has_changed = true;
        // Other members may want the messages that this one left.
        self.generation += u64::from(queue.interests.len() > 1 && !read.range.is_empty());
        self.mark_changed();
        taken
    }

    /// Ends a fetch in which the queue could not be read. It is retried after a delay.
    pub(in crate::delivery::group) fn fail_fetch(
        &mut self,
        member: MemberId,
        fetch: &Fetch,
        error: Error,
        until: Instant,
    ) {
        let member = self.members.get_mut(&member);
        if let Some(limits) = member.and_then(|member| member.limits.as_mut()) {
            limits.is_reading = false;
        }
        if let Some(queue) = self.queues.get_mut(fetch.queue_index) {
            queue.is_being_read = false;
            queue.error = Some(error);
            queue.paused_until = Some(until);
        }
    }
}
