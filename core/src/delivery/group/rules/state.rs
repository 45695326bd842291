//! The state of one group: its members, and its position in each queue. These functions read no
//! clock, make no system call, and start no thread.
//!
//! 1. Members with equal filters for a topic divide its queues among them, as RocketMQ does. A
//!    member with another filter reads all queues, and gets the messages that the others left. If a
//!    topic has priorities, all members read all its queues, the highest ones first. A competing
//!    member always reads all queues.
//! 2. Only one member at a time holds a message. Messages that no member wants are skipped.
//! 3. If a member consumes in order, only one member at a time has unacknowledged messages of a
//!    queue.
//! 4. A member that has stalled leaves its queues to the members with an equal filter.
//! 5. The jobs that retention has moved out of a queue count as its beginning.
//! 6. No member reads the queues of a paused topic. Its retries wait, and others pass them.
//! 7. A message whose key has reached its limit waits, and others pass it.

mod fetch;
mod filters;
mod group_limits;
mod kept;
mod key_limits;
mod moves;
mod stall;
mod steering;

use std::cmp::Reverse;
use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;
use std::thread::ThreadId;
use std::time::{Duration, Instant};

pub(in crate::delivery::group) use self::fetch::{Fetch, Next, Purpose};
use self::group_limits::GroupLimits;
pub(in crate::delivery::group) use self::moves::Address;
use self::moves::Forwards;
pub(in crate::delivery::group) use self::stall::Awaited;
use self::stall::{Activity, Reviews};
use super::allocate::share;
use super::history::Cause;
use super::isolation::{Admission, CrashLimit, Refusal};
use super::keys::{KeyLimits, KeyPlaces};
use super::limits::Limits;
use super::order::ConsumeOrder;
use super::position::{DeliveryLease, InterestId, MemberId, MessageState, Position};
use super::rate::Rate;
use crate::collections::{OrderedMap, OrderedSet, Sort};
use crate::filter::Filter;
use crate::runtime::error::Error;
use crate::state::RetryQueue;
use crate::state::consumer_offsets::{DeliveryState, Paused};
use crate::types::names::is_retry_topic;

/// How long messages wait after the only member that wants them has left. A new worker can take its
/// place in that time.
const REPLACEMENT_GRACE: Duration = Duration::from_secs(60);
/// A member that has so many unacknowledged messages that it gets no more for this long has
/// probably forgotten to acknowledge them.
const MISSING_ACK_WARNING_AFTER: Duration = Duration::from_secs(5);

/// A queue: its topic and number.
pub(in crate::delivery::group) type QueueKey = (String, i32);

/// What a member tells the group when it joins.
#[derive(Debug, Clone)]
pub(in crate::delivery::group) struct Joining {
    pub(in crate::delivery::group) topics: OrderedMap<String, Filter>,
    pub(in crate::delivery::group) order: ConsumeOrder,
    pub(in crate::delivery::group) max_in_hand: usize,
    pub(in crate::delivery::group) max_in_flight: usize,
    pub(in crate::delivery::group) max_per_second: usize,
    pub(in crate::delivery::group) group_max_in_flight: usize,
    pub(in crate::delivery::group) group_rate: Option<Rate>,
    pub(in crate::delivery::group) key_limits: KeyLimits,
    pub(in crate::delivery::group) is_competing: bool,
    pub(in crate::delivery::group) crash_limit: Option<CrashLimit>,
    /// `None` without a limit.
    pub(in crate::delivery::group) consume_timeout: Option<Duration>,
    /// The member can stall if it is not active for so long. `None` for never.
    pub(in crate::delivery::group) stall_timeout: Option<Duration>,
    pub(in crate::delivery::group) auto_extend: bool,
    /// Whether `consume_timeout` spares the messages that are being worked on.
    pub(in crate::delivery::group) keeps_leases: bool,
    /// Whether its process can be stopped while this one runs.
    pub(in crate::delivery::group) is_remote: bool,
    pub(in crate::delivery::group) is_listener: bool,
    /// The id of its process.
    pub(in crate::delivery::group) process: u32,
}

#[derive(Debug)]
struct Member {
    wants: Joining,
    interests: OrderedMap<String, InterestId>,
    /// Its queues by priority, the highest one first.
    levels: OrderedMap<Reverse<i32>, Level>,
    limits: Option<Limits>,
    activity: Activity,
    /// Since when it has got nothing from a queue, because it has too many unacknowledged messages.
    full_since: Option<Instant>,
    /// Whether a warning about that was logged.
    has_warned: bool,
    refusal: Option<Refusal>,
    is_stopping: bool,
    /// For how long its process has given no sign of life.
    silence: Duration,
}

/// Queues with the same priority, which are read by round robin.
#[derive(Debug, Default)]
struct Level {
    /// The indexes of the queues in [`GroupState::queues`].
    queue_indexes: Vec<usize>,
    /// The number of the next one.
    next: usize,
}

/// One of a member's queues: its priority and number.
pub(in crate::delivery::group) type Step = (Reverse<i32>, usize);

impl Member {
    /// The lease of a message that the member gets now, on this thread.
    fn lease(
        &self,
        id: MemberId,
        admission: Option<Arc<Admission>>,
        now: Instant,
    ) -> DeliveryLease {
        DeliveryLease {
            member: id,
            thread: std::thread::current().id(),
            since: now,
            due: self.due(now),
            is_kept: self.wants.keeps_leases,
            is_renewed: self.wants.auto_extend,
            is_listener: self.wants.is_listener,
            in_flight: self.limits.as_ref().map(|limits| Arc::clone(&limits.in_flight)),
            admission,
            place: None,
            is_prefetched: false,
            is_started: true,
            is_stopping: self.is_stopping,
        }
    }

    /// When a message that the member gets now times out.
    fn due(&self, now: Instant) -> Option<Instant> {
        self.due_unless_kept(now).filter(|_| !self.wants.keeps_leases)
    }

    fn due_unless_kept(&self, now: Instant) -> Option<Instant> {
        now.checked_add(self.wants.consume_timeout?)
    }

    /// Whether it can take no more unacknowledged messages, from whatever queue.
    fn is_full(&self) -> bool {
        self.limits.as_ref().is_some_and(|limits| limits.room() == 0)
    }
}

#[derive(Debug)]
struct Queue {
    key: Arc<QueueKey>,
    position: Position,
    /// What it is for, if it belongs to the retry topic of the group.
    content: Option<RetryQueue>,
    /// The index of the queue with the jobs that retention has moved out of this one.
    moved: Option<usize>,
    /// The interests of all members that read this queue, and of those that left a moment ago.
    interests: Vec<InterestId>,
    is_being_read: bool,
    /// The end of the backoff after a failure.
    paused_until: Option<Instant>,
    /// The error of the last read, if it failed.
    error: Option<Error>,
    /// Whether its offset has changed since [`GroupState::take_changed`].
    has_changed: bool,
    /// Whether its topic was taken away from the group. It keeps its index, which receipts name.
    is_removed: bool,
}

impl Queue {
    /// The queue out of which retention has moved the jobs in this one.
    fn source(&self) -> Option<(&str, i32)> {
        match &self.content {
            Some(RetryQueue::Moved { topic, queue_id }) => Some((topic, *queue_id)),
            _ => None,
        }
    }

    /// The priority of its messages, if there are priorities. `ranked` are the topics with them.
    fn priority(&self, ranked: &HashSet<String>) -> i32 {
        match &self.content {
            None => self.key.1,
            Some(RetryQueue::Retries { priority, .. }) => *priority,
            Some(RetryQueue::Moved { topic, queue_id }) if ranked.contains(topic) => *queue_id,
            Some(RetryQueue::Moved { .. }) => 0,
        }
    }
}

/// A member that has left. Its messages wait for a replacement until `until`.
#[derive(Debug)]
struct FormerMember {
    interests: OrderedMap<String, InterestId>,
    topics: OrderedMap<String, Filter>,
    until: Instant,
}

/// The members of a group and their queues.
#[derive(Debug, Default)]
pub(in crate::delivery::group) struct GroupState {
    members: OrderedMap<MemberId, Member>,
    former: Vec<FormerMember>,
    /// For each topic, the filters whose messages wait, however long no member has them.
    filters: OrderedMap<String, Vec<Filter>>,
    /// The topics for which a warning has said that jobs wait for such a filter.
    unattended: HashSet<String>,
    paused: Paused,
    next_member: MemberId,
    /// The filters of all members so far, as text. The index of a text is its [`InterestId`].
    interests: Vec<String>,
    queues: Vec<Queue>,
    queue_indexes: OrderedMap<QueueKey, usize>,
    /// The topics that the group has begun to consume.
    begun: HashSet<String>,
    /// Those of them with priorities.
    ranked: HashSet<String>,
    /// Whether a member consumes in order.
    is_orderly: bool,
    has_changed: bool,
    /// Whether the service that saves offsets must be woken.
    must_wake_saver: bool,
    reviews: Reviews,
    limits: GroupLimits,
    key_limits: KeyLimits,
    key_places: KeyPlaces,
    forwards: Forwards,
    /// Counts the changes after which a member may get messages that it could not get before.
    generation: u64,
}

/// The position of a group in a queue, which has changed and must be saved.
#[derive(Debug)]
pub(in crate::delivery::group) struct ChangedPosition {
    pub(in crate::delivery::group) key: Arc<QueueKey>,
    /// The offset of the first message that is not done.
    pub(in crate::delivery::group) next: u64,
    pub(in crate::delivery::group) delivery_state: DeliveryState,
}

/// A message that a listener has not acknowledged within the visibility timeout.
#[derive(Debug)]
pub(in crate::delivery::group) struct Overdue {
    pub(in crate::delivery::group) queue_index: usize,
    pub(in crate::delivery::group) key: Arc<QueueKey>,
    pub(in crate::delivery::group) offset: u64,
    pub(in crate::delivery::group) epoch: u32,
}

impl GroupState {
    /// Adds a member, and divides the queues again.
    pub(in crate::delivery::group) fn join(&mut self, wants: Joining, now: Instant) -> MemberId {
        let id = self.next_member;
        self.next_member += 1;
        let whole: String =
            wants.topics.iter().map(|(topic, filter)| topic.clone() + &filter.identity()).collect();
        let interest = |(topic, filter): (&String, &Filter)| {
            // A retry topic has messages of all topics.
            let text = if is_retry_topic(topic) { whole.clone() } else { filter.identity() };
            (topic.clone(), intern(&mut self.interests, text))
        };
        let interests = wants.topics.iter().map(interest).collect();
        self.former.retain(|former| former.interests != interests);
        let levels = OrderedMap::new();
        let full_since = None;
        let refusal = None;
        let limits = Limits::new(wants.max_in_flight, wants.max_per_second);
        let activity = Activity::new(wants.stall_timeout, now);
        let has_warned = false;
        let member = Member {
            wants,
            interests,
            levels,
            limits,
            activity,
            full_since,
            has_warned,
            refusal,
            is_stopping: false,
            silence: Duration::ZERO,
        };
        self.members.insert(id, member);
        self.reviews.is_due = true;
        self.assign();
        id
    }

    /// Removes a member. Other members get its unacknowledged messages.
    pub(in crate::delivery::group) fn leave(&mut self, member: MemberId, now: Instant) {
        let Some(left) = self.members.remove(&member) else { return };
        self.take_back(member, Cause::Close);
        if !self.members.values().any(|member| member.interests == left.interests) {
            let until = now + REPLACEMENT_GRACE;
            let interests = left.interests;
            let topics = left.wants.topics;
            self.former.push(FormerMember { interests, topics, until });
        }
        self.assign();
    }

    /// Excuses a kill of a member from now on.
    pub(in crate::delivery::group) fn note_stop(&mut self, member: MemberId) {
        let Some(state) = self.members.get_mut(&member) else { return };
        state.is_stopping = true;
        for queue in &mut self.queues {
            queue.position.note_stop(member);
            queue.has_changed = true;
        }
    }

    /// Redelivers the unacknowledged messages of a member.
    pub(in crate::delivery::group) fn take_back(&mut self, member: MemberId, cause: Cause) {
        for queue in &mut self.queues {
            queue.position.leave(member, cause);
            queue.has_changed = true;
        }
        self.mark_changed();
    }

    /// Takes all unacknowledged messages back, so that the end of the process is no crash of them.
    pub(in crate::delivery::group) fn release_all(&mut self) {
        for member in self.members.keys().copied().collect::<Vec<_>>() {
            self.take_back(member, Cause::Close);
        }
    }

    /// When a message that a member starts now times out.
    pub(in crate::delivery::group) fn due_of(
        &self,
        member: MemberId,
        now: Instant,
    ) -> Option<Instant> {
        self.members.get(&member)?.due(now)
    }

    /// Ends the waits of all members.
    pub(in crate::delivery::group) fn wake(&mut self) {
        self.generation += 1;
    }

    /// Whether a member consumes a topic in order.
    pub(in crate::delivery::group) fn is_orderly(&self, topic: &str) -> bool {
        let mut wants = self.members.values().map(|member| &member.wants);
        wants.any(|it| it.order == ConsumeOrder::Orderly && it.topics.contains_key(topic))
    }

    pub(in crate::delivery::group) fn position(&self, queue_index: usize) -> Option<&Position> {
        self.queues.get(queue_index).map(|queue| &queue.position)
    }

    pub(in crate::delivery::group) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The topics to which members subscribe.
    pub(in crate::delivery::group) fn topics(&self) -> Vec<String> {
        let of = |member: &Member| member.wants.topics.keys().cloned().collect::<Vec<_>>();
        let mut topics: Vec<_> = self.members.values().flat_map(of).collect();
        topics.order();
        topics.dedup();
        topics
    }

    /// Whether the group has begun to consume a topic. It reads later queues of this topic from
    /// their first message on.
    pub(in crate::delivery::group) fn has_begun(&self, topic: &str) -> bool {
        self.begun.contains(topic)
    }

    pub(in crate::delivery::group) fn begin(&mut self, topic: &str) {
        self.begun.insert(topic.to_owned());
    }

    /// Records that a topic has priorities. Returns whether that is new. Call
    /// [`GroupState::assign`] after it.
    pub(in crate::delivery::group) fn rank(&mut self, topic: &str) -> bool {
        self.ranked.insert(topic.to_owned())
    }

    pub(in crate::delivery::group) fn knows(&self, queue: &QueueKey) -> bool {
        self.queue_indexes.contains_key(queue)
    }

    /// Adds a queue with the position of the group in it. Call [`GroupState::assign`] after it.
    pub(in crate::delivery::group) fn add_queue(
        &mut self,
        key: QueueKey,
        position: Position,
        content: Option<RetryQueue>,
    ) {
        if self.knows(&key) {
            return;
        }
        self.queue_indexes.insert(key.clone(), self.queues.len());
        self.queues.push(Queue {
            key: Arc::new(key),
            position,
            content,
            moved: None,
            interests: Vec::new(),
            is_being_read: false,
            paused_until: None,
            error: None,
            has_changed: true,
            is_removed: false,
        });
        self.mark_changed();
    }

    /// Divides the queues among the members.
    pub(in crate::delivery::group) fn assign(&mut self) {
        let linked = self.link_moved();
        let mut by_topic: OrderedMap<&str, Vec<usize>> = OrderedMap::new();
        for (key, queue_index) in &self.queue_indexes {
            by_topic.entry(&key.0).or_default().push(*queue_index);
        }
        for member in self.members.values_mut() {
            member.levels.values_mut().for_each(|level| level.queue_indexes.clear());
        }
        for (topic, queues) in by_topic {
            let mut readers: OrderedMap<InterestId, Vec<MemberId>> = OrderedMap::new();
            for (id, member) in &self.members {
                if let Some(interest) = member.interests.get(topic) {
                    readers.entry(*interest).or_default().push(*id);
                }
            }
            let mut interests: Vec<_> = readers.keys().copied().collect();
            interests.extend(self.former.iter().filter_map(|former| former.interests.get(topic)));
            interests.sort_unstable();
            interests.dedup();
            // Messages of a retry topic keep their priorities.
            let is_ranked =
                self.ranked.contains(topic) || is_retry_topic(topic) && !self.ranked.is_empty();
            let mut processes: OrderedMap<usize, OrderedSet<u32>> = OrderedMap::new();
            for readers in readers.values() {
                let readers = self.without_stalled(readers);
                for (position, id) in readers.iter().enumerate() {
                    let Some(member) = self.members.get_mut(id) else { continue };
                    let own = if is_ranked || member.wants.is_competing {
                        &queues
                    } else {
                        share(&queues, position, readers.len())
                    };
                    for queue_index in own {
                        processes.entry(*queue_index).or_default().insert(member.wants.process);
                        let Some(queue) = self.queues.get(*queue_index) else { continue };
                        let source =
                            if linked.contains(queue_index) { queue.source() } else { None };
                        if !source.is_some_and(|(topic, _)| member.interests.contains_key(topic)) {
                            let priority = if is_ranked { queue.priority(&self.ranked) } else { 0 };
                            member
                                .levels
                                .entry(Reverse(priority))
                                .or_default()
                                .queue_indexes
                                .push(*queue_index);
                        }
                    }
                }
            }
            for queue_index in queues {
                if let Some(queue) = self.queues.get_mut(queue_index) {
                    if queue.interests != interests {
                        queue.position.skip_unwanted(&interests);
                    }
                    queue.position.save();
                    queue
                        .position
                        .save_processes(&processes.remove(&queue_index).unwrap_or_default());
                    queue.interests.clone_from(&interests);
                    queue.has_changed = true;
                }
            }
        }
        self.is_orderly =
            self.members.values().any(|member| member.wants.order == ConsumeOrder::Orderly);
        self.choose_limits();
        self.mark_changed();
        self.generation += 1;
    }

    /// Changes when a member may get messages that it could not get before.
    pub(in crate::delivery::group) fn generation(&self) -> u64 {
        self.generation
    }

    /// The queues of a member.
    pub(in crate::delivery::group) fn assigned(&self, member: MemberId) -> Vec<QueueKey> {
        let mut keys: Vec<_> = self.queues_of(member).map(|queue| (*queue.key).clone()).collect();
        keys.order();
        keys
    }

    /// The topics of which a member got no queue, because members with equal filters have them all.
    pub(in crate::delivery::group) fn topics_without_queue(&self, member: MemberId) -> Vec<String> {
        let own: HashSet<&str> = self.queues_of(member).map(|queue| &*queue.key.0).collect();
        let with_queues: HashSet<&str> =
            self.queue_indexes.keys().map(|(topic, _)| &**topic).collect();
        let has_none = |topic: &&String| {
            let topic = topic.as_str();
            !is_retry_topic(topic) && with_queues.contains(topic) && !own.contains(topic)
        };
        let topics = self.members.get(&member).map(|member| member.wants.topics.keys());
        topics.into_iter().flatten().filter(has_none).cloned().collect()
    }

    fn queues_of(&self, member: MemberId) -> impl Iterator<Item = &Queue> {
        let levels =
            self.members.get(&member).into_iter().flat_map(|member| member.levels.values());
        let queue_indexes = levels.flat_map(|level| &level.queue_indexes);
        let queues = queue_indexes.filter_map(|queue_index| self.queues.get(*queue_index));
        queues.flat_map(|queue| {
            queue.moved.and_then(|at| self.queues.get(at)).into_iter().chain([queue])
        })
    }

    /// Gives a message to a member that got it from an earlier writer of the store. Returns the
    /// index of the queue and its epoch. `None` if the member cannot have the message.
    pub(in crate::delivery::group) fn claim(
        &mut self,
        member: MemberId,
        key: &QueueKey,
        offsets: &Range<u64>,
        failed_attempts: i32,
        now: Instant,
    ) -> Option<(usize, u32)> {
        let state = self.members.get(&member)?;
        let queue_index = self.queue_index(key)?;
        let interest = *state.interests.get(&key.0)?;
        let lease = |crashes| {
            let limit = state.wants.crash_limit.as_ref();
            let admission = limit
                .map(|it| it.process.claim(it.is_suspect(crashes), state.due_unless_kept(now)));
            state.lease(member, admission, now)
        };
        let queue = self.queues.get_mut(queue_index)?;
        queue.position.claim(offsets, lease, interest, failed_attempts)?;
        let epoch = queue.position.epoch();
        queue.has_changed = true;
        self.mark_changed();
        Some((queue_index, epoch))
    }

    /// The error of one of a member's queues that cannot be read.
    pub(in crate::delivery::group) fn error(&self, member: MemberId) -> Option<Error> {
        self.queues_of(member).find_map(|queue| queue.error.clone())
    }

    /// Whether a member must wait for another thread that reads a queue.
    pub(in crate::delivery::group) fn is_busy(&self, member: MemberId) -> bool {
        if self.limits.are_set() {
            self.queues.iter().any(|queue| queue.is_being_read)
        } else {
            self.queues_of(member).any(|queue| queue.is_being_read)
        }
    }

    /// The next time at which a member may get messages although nothing else happens. It can be
    /// before `now` if [`GroupState::review`] is due.
    pub(in crate::delivery::group) fn next_change(
        &self,
        member: MemberId,
        now: Instant,
    ) -> Option<Instant> {
        [self.next_own_change(member, now), self.next_review(now)].into_iter().flatten().min()
    }

    /// When the next message of any member will be overdue.
    pub(in crate::delivery::group) fn next_due(&self, now: Instant) -> Option<Instant> {
        self.queues.iter().filter_map(|queue| queue.position.next_due(now)).min()
    }

    /// Like [`GroupState::next_change`], without the times at which members can stall.
    pub(in crate::delivery::group) fn next_own_change(
        &self,
        member: MemberId,
        now: Instant,
    ) -> Option<Instant> {
        let times = |queue: &Queue| {
            let at = &queue.position;
            [queue.paused_until, at.next_due(now), at.postponed_until(), at.next_expiry()]
        };
        let times = self.queues_of(member).flat_map(times).flatten();
        let former = self.former.iter().map(|former| former.until);
        let member = self.members.get(&member);
        let complaint = member.filter(|member| !member.has_warned);
        let complaint =
            complaint.and_then(|member| Some(member.full_since? + MISSING_ACK_WARNING_AFTER));
        let asks_again = member.and_then(|member| Some(member.refusal.as_ref()?.asks_again));
        let allowed = member.and_then(|member| member.limits.as_ref()?.allowed_at());
        let allowed = [allowed, self.limits.allowed_at(), asks_again];
        let allowed = allowed.into_iter().flatten();
        let is_full = member.is_some_and(Member::is_full)
            || self.limits.max_in_flight.is_some()
            || self.key_limits.are_set();
        let queues = if is_full { &self.queues[..] } else { &[] };
        let freed = queues.iter().filter_map(|queue| queue.position.next_due(now));
        let times = times.chain(former).chain(complaint).chain(allowed).chain(freed);
        times.filter(|time| *time > now).min()
    }

    /// Whether to log that a member gets no more messages until it acknowledges some. True only
    /// once.
    pub(in crate::delivery::group) fn should_warn_of_missing_acks(
        &mut self,
        member: MemberId,
        now: Instant,
    ) -> bool {
        let Some(member) = self.members.get_mut(&member).filter(|member| !member.has_warned) else {
            return false;
        };
        member.has_warned =
            member.full_since.is_some_and(|since| since + MISSING_ACK_WARNING_AFTER <= now);
        member.has_warned
    }

    /// Whether to log that a member gets no messages because of a suspect. True once each time.
    pub(in crate::delivery::group) fn waits_for_suspect(
        &mut self,
        member: MemberId,
        now: Instant,
    ) -> bool {
        let refusal = self.members.get_mut(&member).and_then(|member| member.refusal.as_mut());
        refusal.is_some_and(|refusal| refusal.must_be_logged(now))
    }

    /// Gives the messages of members with `auto_extend` a new timeout, if `resumed` gives a time.
    pub(in crate::delivery::group) fn extend_after_pause(
        &mut self,
        resumed: impl Fn() -> Option<Instant>,
    ) {
        for (id, member) in self.members.iter().filter(|(_, one)| one.wants.auto_extend) {
            let Some(now) = resumed() else { return };
            self.queues.iter_mut().for_each(|it| it.position.extend_all(*id, member.due(now)));
        }
    }

    /// Returns the messages that listeners have held for too long. The caller appends them
    /// to the retry topic.
    pub(in crate::delivery::group) fn begin_overdue_retries(
        &mut self,
        now: Instant,
    ) -> Vec<Overdue> {
        let mut overdue = Vec::new();
        for (queue_index, queue) in self.queues.iter_mut().enumerate() {
            for (offset, epoch) in queue.position.begin_overdue_retries(now) {
                overdue.push(Overdue { queue_index, key: Arc::clone(&queue.key), offset, epoch });
            }
        }
        overdue
    }

    /// The index of a queue in [`GroupState::queues`].
    pub(in crate::delivery::group) fn queue_index(&self, key: &QueueKey) -> Option<usize> {
        self.queue_indexes.get(key).copied()
    }

    /// Changes the position in a queue after a member is done with a message. Also returns whether
    /// other members may get messages now.
    pub(in crate::delivery::group) fn finish(
        &mut self,
        member: MemberId,
        queue_index: usize,
        finish: impl FnOnce(&mut Position) -> bool,
    ) -> (bool, bool) {
        let lease = self.members.get(&member);
        let max = lease.map_or(0, |member| member.wants.max_in_hand);
        let was_full = lease.is_some_and(Member::is_full);
        let Some(queue) = self.queues.get_mut(queue_index) else { return (false, false) };
        let was_full = was_full || queue.position.room(member, max) == 0;
        let is_done = finish(&mut queue.position);
        queue.has_changed = true;
        let frees = was_full
            || self.limits.max_in_flight.is_some()
            || self.is_orderly && !queue.position.has_unacknowledged();
        let frees = self.open_freed_keys() || frees;
        if was_full && let Some(member) = self.members.get_mut(&member) {
            member.full_since = None;
        }
        self.generation += u64::from(frees);
        self.mark_changed();
        (is_done, frees)
    }

    /// Changes the position in a queue so that members can read what they could not before.
    pub(in crate::delivery::group) fn change<R>(
        &mut self,
        queue_index: usize,
        change: impl FnOnce(&mut Position) -> R,
    ) -> Option<R> {
        let (queue, was_in_backoff) = self.begin_change(queue_index)?;
        let changed = change(&mut queue.position);
        Self::end_change(queue, was_in_backoff);
        Some(changed)
    }

    /// Returns the queue, and whether delayed messages pause it.
    fn begin_change(&mut self, queue_index: usize) -> Option<(&mut Queue, bool)> {
        self.mark_changed();
        self.generation += 1;
        // A member can lose the messages that kept it from stalling.
        self.reviews.is_due = true;
        let queue = self.queues.get_mut(queue_index)?;
        queue.has_changed = true;
        let is_in_backoff =
            queue.paused_until.is_some() && queue.position.delayed().next().is_some();
        Some((queue, is_in_backoff))
    }

    fn end_change(queue: &mut Queue, was_in_backoff: bool) {
        queue.position.save();
        // A backoff ends with the messages that have caused it.
        if was_in_backoff && queue.position.delayed().next().is_none() {
            queue.paused_until = None;
        }
    }

    /// Keeps all members from reading a queue until this time.
    pub(in crate::delivery::group) fn pause(&mut self, queue_index: usize, until: Instant) {
        if let Some(queue) = self.queues.get_mut(queue_index) {
            queue.paused_until = Some(until);
        }
    }

    fn mark_changed(&mut self) {
        self.must_wake_saver |= !self.has_changed;
        self.has_changed = true;
    }

    /// Whether the service that saves offsets must be woken, because they have changed.
    pub(in crate::delivery::group) fn take_saver_wakeup(&mut self) -> bool {
        std::mem::take(&mut self.must_wake_saver)
    }

    /// The positions that have changed since the last call.
    pub(in crate::delivery::group) fn take_changed(&mut self) -> Vec<ChangedPosition> {
        if !std::mem::take(&mut self.has_changed) {
            return Vec::new();
        }
        let changed = self.queues.iter_mut().filter(|queue| queue.has_changed && !queue.is_removed);
        let position = |queue: &mut Queue| {
            queue.has_changed = false;
            let next = queue.position.committed();
            let delivery_state = queue.position.delivery_state();
            ChangedPosition { key: Arc::clone(&queue.key), next, delivery_state }
        };
        changed.map(position).collect()
    }

    /// The end of the log before each retry or dead letter that is being appended.
    pub(in crate::delivery::group) fn pending_retries_from(&self) -> impl Iterator<Item = u64> {
        self.queues.iter().flat_map(|queue| queue.position.pending_retries_from())
    }

    /// Whether a listener has unacknowledged messages, on other threads than these.
    pub(in crate::delivery::group) fn is_listened_to(&self, except: &[ThreadId]) -> bool {
        self.queues.iter().any(|queue| queue.position.is_listened_to(except))
    }

    /// Whether a message of a queue is neither running nor done.
    pub(in crate::delivery::group) fn is_ready(&self, queue_index: usize, offset: u64) -> bool {
        self.queues
            .get(queue_index)
            .is_some_and(|queue| queue.position.state(offset) == MessageState::Ready)
    }
}

fn intern(texts: &mut Vec<String>, text: String) -> InterestId {
    texts.iter().position(|known| *known == text).unwrap_or_else(|| {
        texts.push(text);
        texts.len() - 1
    })
}
