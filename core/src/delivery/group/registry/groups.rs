//! The groups of an open store, and the files with their offsets.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::thread::ThreadId;
use std::time::{Duration, Instant};

use cairnlog_log::internals::{Flusher, TopicTable};

use super::pauses::Pauses;
use crate::collections::OrderedMap;
use crate::delivery::group::options::{ConsumeMode, ConsumerOptions, StartFrom};
use crate::delivery::group::rules::isolation::Process;
use crate::delivery::group::rules::position::{MemberId, Position};
use crate::delivery::group::rules::rate::instant_and_wall_ms;
use crate::delivery::group::rules::state::{ChangedPosition, GroupState, Joining, QueueKey};
use crate::delivery::read::{Reading, TimeBoundary};
use crate::files::clock::Clock;
use crate::files::codec::pop::pop_retry_topics;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::{ConsumeQueue, ConsumeQueues};
use crate::runtime::error::{Error, Result};
use crate::runtime::periodic::Period;
use crate::runtime::pool::Service;
use crate::runtime::service::Signal;
use crate::runtime::watermark::Watermark;
use crate::state::consumer_offsets::LiveOffsets;
use crate::state::{ConsumerOffsets, LogEnd, Topics};
use crate::sys::sync::{Condvar, Mutex, RwLock};
use crate::types::names::{
    LIGHT_QUEUE_PREFIX, RETRY_TOPIC_PREFIX, group_of_failed, is_retry_topic, retry_topics,
};
use crate::types::offset::QueueOffset;
use crate::types::status::Status;
use crate::writer::{Registry, Writer};

/// The time between two looks at long jobs.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// One group, shared by its members.
#[derive(Debug)]
pub(in crate::delivery::group) struct Group {
    pub(in crate::delivery::group) name: Arc<str>,
    /// Whether the store keeps its offsets.
    keeps_offsets: bool,
    /// Shared from the beginning of a retry or a dead letter until its original is done. Take it
    /// exclusively to take all messages from a member. Otherwise the group could get both the
    /// original and its copy. Lock it before all other locks.
    pub(in crate::delivery::group) retries: RwLock<()>,
    pub(in crate::delivery::group) state: Mutex<GroupState>,
    /// Notified when a thread has read a queue.
    pub(in crate::delivery::group) read_ended: Condvar,
    /// The generation of the state, for tasks that wait for its next change.
    pub(in crate::delivery::group) changed: Arc<Watermark>,
}

/// How far a group has consumed one queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupProgress {
    /// The topic.
    pub topic: String,
    /// The queue.
    pub queue_id: i32,
    /// The committed queue offset, at which the group resumes.
    pub committed: QueueOffset,
    /// The queue offset of the queue's first message.
    pub min_offset: QueueOffset,
    /// The queue offset after the queue's last message.
    pub max_offset: QueueOffset,
}

impl GroupProgress {
    /// The consumer lag: the number of messages in the queue that the group has not consumed.
    #[must_use]
    pub fn lag(&self) -> u64 {
        let from = self.committed.max(self.min_offset);
        self.max_offset.get().saturating_sub(from.get())
    }
}

/// Logs that a group has begun with a topic in which so many messages wait for it.
pub(crate) fn log_start(group: &str, topic: &str, messages: u64) {
    if messages > 0 {
        tracing::info!(group, topic, messages, "a new group gets the messages that are there");
    }
}

/// What a member that joins has changed in the file with the offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    None,
    /// This can be saved without writing the whole file.
    Addition,
    Other,
}

/// The groups that have members, by name.
pub(in crate::delivery::group) type Active = HashMap<String, Arc<Group>>;

/// A listener whose timeouts a simulation notices.
#[cfg(test)]
pub(in crate::delivery::group) trait TimesOut:
    std::fmt::Debug + Send + Sync
{
    fn time_out(&self) -> Result<()>;
}

/// The groups and topics of an open store, and their files.
#[derive(Debug)]
pub(crate) struct Groups {
    /// The offsets that are in the file, or will be after its next write. [`Groups::offset`]
    /// returns newer ones for groups with members.
    pub(crate) offsets: ConsumerOffsets,
    /// What survives the end of the process. `None` if only what is in the file survives.
    pub(in crate::delivery::group) live: Option<LiveOffsets>,
    pub(in crate::delivery::group) topics: Arc<Topics>,
    pub(in crate::delivery::group) queues: Arc<ConsumeQueues>,
    pub(in crate::delivery::group) log: Arc<MappedFileQueue>,
    /// Syncs the log before offsets are saved, because saved offsets must not be ahead of it.
    pub(crate) flusher: Flusher,
    /// The groups that have members. Lock this before the state of a group.
    pub(super) active: Mutex<Active>,
    /// The processes whose consumers count crashes, by their session.
    processes: Mutex<HashMap<Option<u64>, Weak<Process>>>,
    signal: Arc<Signal>,
    /// Woken when a member joins.
    pub(in crate::delivery::group) joined: Arc<Signal>,
    is_ending: AtomicBool,
    /// Whether a consumer has joined since the store was opened.
    pub(crate) has_had_member: AtomicBool,
    pub(crate) pauses: Pauses,
    /// Threads that close the store.
    closers: Mutex<Vec<ThreadId>>,
    /// The listeners whose timeouts a simulation notices, in place of their threads.
    #[cfg(test)]
    pub(in crate::delivery::group) manual_listeners:
        std::sync::OnceLock<Mutex<Vec<Weak<dyn TimesOut>>>>,
}

impl Groups {
    pub(crate) fn new(
        offsets: ConsumerOffsets,
        topics: Topics,
        queues: Arc<ConsumeQueues>,
        log: Arc<MappedFileQueue>,
        flusher: Flusher,
    ) -> Self {
        let active = Mutex::default();
        let signal = Arc::default();
        let closers = Mutex::default();
        let is_ending = AtomicBool::new(false);
        let live = None;
        let topics = Arc::new(topics);
        let processes = Mutex::default();
        Self {
            offsets,
            live,
            topics,
            queues,
            log,
            flusher,
            active,
            processes,
            signal,
            joined: Arc::default(),
            is_ending,
            has_had_member: AtomicBool::new(false),
            pauses: Pauses::default(),
            closers,
            #[cfg(test)]
            manual_listeners: std::sync::OnceLock::new(),
        }
    }

    /// From now on, what groups acknowledge survives the end of the process. Call this when their
    /// offsets are in the file.
    pub(crate) fn start_live(&mut self, boot_id: Option<u64>) {
        let log = Arc::clone(&self.log);
        self.live = self.offsets.start_live(boot_id, LogEnd::new(move || log.published()));
    }

    /// Lowers offsets that are after the end of their queue. A power failure can remove messages
    /// that were consumed. New messages then get their queue offsets.
    ///
    /// `in_log` also counts the messages that could not be written to their queues yet, as on a
    /// full disk. A group may have finished them before a kill.
    pub(crate) fn fit_offsets(&self, in_log: &TopicTable) {
        let end = |topic: &str, queue_id| {
            let written = self.queues.find(topic, queue_id).map_or(0, |queue| queue.range().end);
            written.max(in_log.end_of(topic, queue_id))
        };
        let (count, example) = self.offsets.fit(end);
        if let Some(example) = example {
            let what = "committed queue offsets were set back to the end of their queues";
            tracing::warn!(count, example, "{what}");
        }
        if self.topics.fit_deleted(&end, self.log.published())
            && let Err(error) = self.topics.persist()
        {
            tracing::warn!(%error, "the ends of deleted topics cannot be saved yet");
        }
    }

    /// Adds a queue to the state of a group that resumes at `next` in it.
    fn resume(&self, group: &Group, state: &mut GroupState, queue: QueueKey, next: u64) {
        if !group.keeps_offsets {
            return state.add_queue(queue, Position::new(next), None);
        }
        let topic = &*queue.0;
        let queue_id = queue.1;
        let delivery_state = self.offsets.delivery_state(&group.name, topic, queue_id);
        let live = self.live.as_ref();
        let live = live.and_then(|live| live.position(&group.name, topic, queue_id));
        let is_own = topic.strip_prefix(RETRY_TOPIC_PREFIX) == Some(&group.name);
        let content = is_own.then(|| self.topics.retry_queue(topic, queue_id)).flatten();
        state.add_queue(queue, Position::resume(next, &delivery_state, live), content);
    }

    /// The process with a session of a shared store. `None` is that of an exclusive store.
    pub(in crate::delivery::group) fn process(&self, session: Option<u64>) -> Arc<Process> {
        let mut processes = self.processes.lock();
        processes.retain(|_, process| process.strong_count() > 0);
        let process = processes.get(&session).and_then(Weak::upgrade).unwrap_or_default();
        processes.insert(session, Arc::downgrade(&process));
        process
    }

    /// The settings of the topics. First adds all queues that have had a message.
    pub(crate) fn topics(&self) -> &Topics {
        self.add_to_topics(self.queues.all());
        &self.topics
    }

    /// The settings of the topics, without the queues that are new.
    pub(crate) fn settings(&self) -> &Topics {
        &self.topics
    }

    /// Gives a topic a fixed number of queues, and saves that durably. The cost does not depend on
    /// the number of topics.
    pub(crate) fn create_topic(&self, topic: &str, queue_count: u32) -> Result<()> {
        self.add_to_topics(self.queues.of_topic(topic));
        self.topics.fix_queue_count(topic, queue_count)?;
        self.topics.save(topic)?;
        self.changed();
        Ok(())
    }

    /// Saves that these topics have a broadcasting consumer, which leaves no offsets.
    pub(crate) fn remember_broadcasts<'t>(&self, topics: impl Iterator<Item = &'t String>) {
        for topic in topics.filter(|topic| self.topics.add_broadcast(topic)) {
            if let Err(error) = self.topics.save(topic) {
                tracing::debug!(%error, topic, "a broadcasting consumer is not recorded yet");
            }
            self.changed();
        }
    }

    /// Whether the messages of a topic have priorities.
    pub(crate) fn has_priorities(&self, topic: &str) -> bool {
        self.priorities(topic).is_some()
    }

    pub(in crate::delivery::group) fn priorities(&self, topic: &str) -> Option<u32> {
        self.topics.priorities(topic)
    }

    /// Gives a topic priorities, and saves that durably. Members of groups see them at once.
    pub(crate) fn create_priority_topic(&self, topic: &str, priorities: u32) -> Result<()> {
        self.add_to_topics(self.queues.of_topic(topic));
        self.topics.set_priorities(topic, priorities)?;
        self.topics.save(topic)?;
        self.changed();
        for group in self.active.lock().values() {
            let mut state = group.state.lock();
            if state.has_begun(topic) && state.rank(topic) {
                state.assign();
                drop(state);
                group.wake_tasks();
            }
        }
        Ok(())
    }

    /// Whether the program has created a topic, and not only appended to it.
    pub(crate) fn is_declared(&self, topic: &str) -> bool {
        self.topics.is_declared(topic)
    }

    fn add_to_topics(&self, queues: Vec<Arc<ConsumeQueue>>) {
        for queue in queues {
            if queue.exists()
                && !queue.topic().starts_with(LIGHT_QUEUE_PREFIX)
                && !self.topics.is_deleted(queue.topic(), queue.queue_id(), queue.range().end)
                && let Err(error) =
                    self.topics.ensure(queue.topic(), queue.queue_id(), queue.kind())
            {
                tracing::debug!(%error, topic = queue.topic(), "a topic's configuration differs");
            }
        }
    }

    /// The file with the topics, to which appends add queues.
    pub(crate) fn registry(&self) -> Registry {
        Registry { topics: Arc::clone(&self.topics), changed: Arc::clone(&self.signal) }
    }

    /// Wakes the service that saves offsets and topics.
    pub(crate) fn changed(&self) {
        self.signal.wakeup();
    }

    /// Adds a member to a group. For topics that are new to the group, saves where it begins before
    /// any message is delivered. Otherwise the group would begin later if this process is killed,
    /// and skip messages.
    pub(in crate::delivery::group) fn join(
        &self,
        name: &str,
        options: &ConsumerOptions,
        wants: Joining,
        writer: &Writer,
        reading: &Reading,
    ) -> Result<(Arc<Group>, MemberId)> {
        self.has_had_member.store(true, Ordering::Relaxed);
        let keeps_offsets = options.mode == ConsumeMode::Clustering;
        let made = || {
            let mut state = GroupState::default();
            state.set_paused(self.offsets.paused(name));
            Arc::new(Group {
                name: name.into(),
                keeps_offsets,
                retries: RwLock::default(),
                state: Mutex::new(state),
                read_ended: Condvar::new(),
                changed: Arc::default(),
            })
        };
        let (mut active, searches) = self.search_skipped(name, options, writer)?;
        // With broadcasting, each member is a group of its own.
        let known = if keeps_offsets { active.get(name).cloned() } else { None };
        let group = known.unwrap_or_else(made);
        let mut state = group.state.lock();
        let begun = self.begin(&group, &mut state, options, writer, reading)?;
        let reopened = self.reopen_skipped(&group, &mut state, searches)?;
        if !state.has_rate() && wants.group_rate.is_some() {
            let (now, wall_ms) = instant_and_wall_ms(&*reading.clock);
            state.resume_window(now, wall_ms);
        }
        let member = state.join(wants, reading.clock.now());
        self.choose_key_limits(name, &mut state);
        let mut change = if begun.is_empty() { Change::None } else { Change::Addition };
        if keeps_offsets {
            change = change.max(self.remember_subscriptions(&group, &mut state, options, writer));
        }
        let change = if reopened > 0 { Change::Other } else { change };
        let without_queue = state.topics_without_queue(member);
        drop(state);
        active.insert(group.key(), Arc::clone(&group));
        if change != Change::None {
            // Keep the lock, so that no other member gets messages before this is saved.
            self.save_begun(name, options.subscriptions.keys(), change, &active);
        }
        drop(active);
        if reopened > 0 {
            let what = "a new filter gets the messages that its group has skipped";
            tracing::info!(group = name, messages = reopened, "{what}");
        }
        if let [topic, ..] = &without_queue[..] {
            let what = "a consumer gets no messages, because the others of its group have all \
                        queues of the topic; create_topic gives it more";
            tracing::warn!(group = name, topic, topics = without_queue.len(), "{what}");
        }
        let skips: Vec<_> = begun.iter().filter(|(_, skipped)| *skipped > 0).collect();
        if let [(topic, _), ..] = &skips[..] {
            let what =
                "a new group skips the messages that are there; start_from = first gets them";
            let skipped: u64 = skips.iter().map(|(_, skipped)| skipped).sum();
            tracing::warn!(group = name, topic, skipped, topics = skips.len(), "{what}");
        }
        Ok((group, member))
    }

    /// Call this when the members of a group have changed.
    fn choose_key_limits(&self, group: &str, state: &mut GroupState) {
        state.choose_key_limits(&|limits, (topic, queue_id), offset| {
            let message = self.message_at(&self.log, topic, *queue_id, offset)?;
            limits.key_of(group, topic, &message)
        });
    }

    /// Records what retention and later members must know of a member that has joined: whether its
    /// topics are consumed in order, and its filters.
    fn remember_subscriptions(
        &self,
        group: &Group,
        state: &mut GroupState,
        options: &ConsumerOptions,
        writer: &Writer,
    ) -> Change {
        self.take_offsets(group, state);
        let mut change = Change::None;
        for (topic, filter) in &options.subscriptions {
            if self.offsets.set_orderly(&group.name, topic, state.is_orderly(topic)) {
                change = change.max(Change::Addition);
            }
            if !is_retry_topic(topic) {
                let queues = self.job_queues(writer, &group.name, topic);
                let forgotten = &options.forget_filter;
                change = change.max(self.remember_filter(state, &queues, filter, forgotten));
            }
        }
        change
    }

    /// Saves where a group begins. Syncs the log up to there first. Otherwise a power failure could
    /// remove its end, and the group would skip the messages that are appended there later.
    fn save_begun<'t>(
        &self,
        group: &str,
        topics: impl Iterator<Item = &'t String>,
        change: Change,
        active: &Active,
    ) {
        let saved = if change == Change::Addition && self.offsets.is_large() {
            // Writing all offsets would take longer with each new group.
            self.flusher.sync().and_then(|()| self.offsets.save_begun(group, topics))
        } else {
            self.collect_from(active);
            self.write()
        };
        if let Err(error) = saved {
            tracing::warn!(%error, group, "the start of a group cannot be written");
        }
        self.changed();
    }

    /// Finds where the group begins with topics to which no member subscribes yet. Returns the
    /// topics that the group never consumed, each with the number of messages that it skips.
    fn begin(
        &self,
        group: &Group,
        state: &mut GroupState,
        options: &ConsumerOptions,
        writer: &Writer,
        reading: &Reading,
    ) -> Result<Vec<(String, u64)>> {
        let mut new = Vec::new();
        for topic in options.subscriptions.keys() {
            if state.has_begun(topic) {
                continue;
            }
            let (starts, skipped) = self.starts(group, topic, options.start(), writer, reading)?;
            if group.keeps_offsets {
                self.remember_start(&group.name, topic, options.start());
            }
            for (queue_id, next) in starts {
                self.resume(group, state, (topic.clone(), queue_id), next);
            }
            state.begin(topic);
            if self.has_priorities(topic) {
                state.rank(topic);
            }
            if group.keeps_offsets && !self.offsets.has_begun(&group.name, topic) {
                // Copy the offsets first, because another thread may write the file between the two
                // calls.
                self.take_offsets(group, state);
                self.offsets.begin(&group.name, topic);
                new.push((topic.clone(), skipped));
            }
        }
        Ok(new)
    }

    /// Records how a group begins with a topic, unless it has had the topic.
    fn remember_start(&self, group: &str, topic: &str, start_from: StartFrom) {
        if group_of_failed(topic).is_none() && !self.offsets.consumes(group, topic) {
            let log_end = self.log.published();
            self.offsets.remember_start(group, topic, log_end, start_from != StartFrom::First);
        }
    }

    /// Where a group begins with each queue of a topic, and how many messages it skips.
    fn starts(
        &self,
        group: &Group,
        topic: &str,
        start_from: StartFrom,
        writer: &Writer,
        reading: &Reading,
    ) -> Result<(Vec<(i32, u64)>, u64)> {
        let keeps_offsets = group.keeps_offsets;
        let has_begun = keeps_offsets && self.offsets.has_begun(&group.name, topic);
        let start_from = if is_retry_topic(topic) { StartFrom::First } else { start_from };
        let mut skipped = 0;
        let mut starts = Vec::new();
        for (queue_id, range) in self.ranges_of(writer, topic) {
            let first = range.start.get();
            let end = range.end.get();
            let kept =
                if keeps_offsets { self.offsets.get(&group.name, topic, queue_id) } else { None };
            let start = match (kept, start_from) {
                (Some(kept), _) => kept.get(),
                // The queue was created after the group had begun with this topic.
                (None, _) if has_begun => 0,
                (None, StartFrom::Auto | StartFrom::First) => first,
                (None, StartFrom::Last) => {
                    skipped += end.saturating_sub(first);
                    end
                }
                (None, StartFrom::Timestamp(time_ms)) => self
                    .queues
                    .find(topic, queue_id)
                    .map(|queue| reading.offset_at_time(&queue, time_ms, TimeBoundary::Lower))
                    .transpose()?
                    .unwrap_or(0),
            };
            // From 0 on, a broadcasting consumer also gets the messages that have moved.
            let wants_all = !keeps_offsets && start_from != StartFrom::Last && start <= first;
            starts.push((queue_id, if wants_all { 0 } else { start }));
        }
        Ok((starts, skipped))
    }

    /// The queues of a topic. Their ranges include messages that are not dispatched yet.
    pub(crate) fn ranges_of(&self, writer: &Writer, topic: &str) -> Vec<(i32, Range<QueueOffset>)> {
        let mut ranges: OrderedMap<_, _> = self.queues.ranges_of(topic).into_iter().collect();
        for (queue_id, next) in writer.topics.next_offsets(topic) {
            if next > 0 {
                let range = ranges.entry(queue_id).or_default();
                range.end = range.end.max(QueueOffset::new(next));
            }
        }
        ranges.into_iter().collect()
    }

    /// Adds queues that the group does not know yet. It reads them from their first message on,
    /// because it is older than they are.
    pub(in crate::delivery::group) fn find_queues(&self, group: &Group) {
        let mut state = group.state.lock();
        let mut found = false;
        for topic in state.topics() {
            for queue_id in self.queues.numbers(&topic) {
                found |= self.add_queue(group, &mut state, (topic.clone(), queue_id));
            }
        }
        if found {
            state.assign();
        }
    }

    /// Returns false if the group knows the queue already. Call [`GroupState::assign`] after it.
    pub(in crate::delivery::group) fn add_queue(
        &self,
        group: &Group,
        state: &mut GroupState,
        queue: QueueKey,
    ) -> bool {
        let is_new = !state.knows(&queue);
        if is_new {
            let kept = self.offsets.get(&group.name, &queue.0, queue.1);
            let kept = if group.keeps_offsets { kept.map_or(0, QueueOffset::get) } else { 0 };
            self.resume(group, state, queue, kept);
        }
        is_new
    }

    /// Removes a member. A group without members is dropped from memory. Its next member resumes at
    /// the saved offsets.
    pub(in crate::delivery::group) fn leave(&self, group: &Group, member: MemberId, now: Instant) {
        let _no_retry = group.retries.write();
        let mut active = self.active.lock();
        let mut state = group.state.lock();
        let topics = if group.keeps_offsets { state.topics() } else { Vec::new() };
        state.leave(member, now);
        self.choose_key_limits(&group.name, &mut state);
        topics.iter().for_each(|topic| self.save_attendance(&group.name, topic, &state));
        self.take_offsets(group, &mut state);
        if state.is_empty() {
            active.remove(&group.key());
        }
        drop((state, active));
        self.changed();
    }

    /// The retry topics that a member with these topics gets, too. A broker has left all but the
    /// usual one. The group has a committed offset in each retry topic of POP, because the broker
    /// stores one with the first retry.
    pub(in crate::delivery::group) fn retry_topics<'t>(
        &self,
        group: &str,
        topics: impl Iterator<Item = &'t String>,
    ) -> Vec<String> {
        let [usual, of_cluster] = retry_topics(group);
        let of_pop = topics.flat_map(|topic| pop_retry_topics(group, topic));
        let mut found: Vec<_> = of_pop.chain(pop_retry_topics(group, &of_cluster)).collect();
        found.retain(|retry_topic| self.offsets.has(group, retry_topic));
        found.extend(self.topics.get(&of_cluster).map(|_| of_cluster));
        found.push(usual);
        found
    }

    pub(super) fn take_offsets(&self, group: &Group, state: &mut GroupState) {
        if group.keeps_offsets {
            for ChangedPosition { key, next, delivery_state } in state.take_changed() {
                self.offsets.keep(
                    &group.name,
                    &key.0,
                    key.1,
                    QueueOffset::new(next),
                    delivery_state,
                );
            }
        }
    }

    /// Copies the offsets that have changed from the groups with members.
    pub(crate) fn collect(&self) {
        self.collect_from(&self.active.lock());
    }

    pub(super) fn collect_from(&self, active: &Active) {
        let mut retries_from = self.log.published();
        for group in active.values() {
            let mut state = group.state.lock();
            self.take_offsets(group, &mut state);
            retries_from = state.pending_retries_from().fold(retries_from, u64::min);
        }
        self.offsets.set_retries_from(retries_from);
    }

    /// The groups that have offsets.
    pub(crate) fn names(&self) -> Vec<String> {
        self.collect();
        self.offsets.groups()
    }

    pub(crate) fn has_members(&self, group: &str) -> bool {
        self.active.lock().contains_key(group)
    }

    pub(crate) fn has_members_in(&self, group: &str, topic: &str) -> bool {
        self.active.lock().get(group).is_some_and(|group| group.state.lock().is_subscribed(topic))
    }

    /// Forgets a group without members, if `first` succeeds. That runs while no member can join.
    /// Returns whether the group was known. Call [`Groups::persist`] after it.
    pub(crate) fn forget(&self, group: &str, first: impl FnOnce() -> Result<()>) -> Result<bool> {
        let active = self.active.lock();
        if active.contains_key(group) {
            return Err(Error::new(Status::InvalidArgument, "the group has consumers")
                .advise("close them first"));
        }
        first()?;
        let was_known = self.offsets.remove_group(group);
        if let Some(live) = &self.live {
            live.forget(group);
        }
        Ok(was_known)
    }

    /// Forgets a group that has no members, and has had no other topic than this one.
    pub(crate) fn forget_if_only_in(&self, group: &str, topic: &str) {
        let active = self.active.lock();
        let has_others = !self.offsets.begun(group).is_empty()
            || self.offsets.queues_of(group).iter().any(|(known, ..)| known != topic);
        if !active.contains_key(group) && !has_others {
            self.offsets.remove_topic(group, topic);
            self.live.iter().for_each(|live| live.forget(group));
        }
    }

    /// The queue offset at which a group resumes.
    pub(crate) fn offset(&self, group: &str, topic: &str, queue_id: i32) -> Option<QueueOffset> {
        if let Some(group) = self.active.lock().get(group) {
            self.take_offsets(group, &mut group.state.lock());
        }
        self.offsets.get(group, topic, queue_id)
    }

    /// Raises `Start::unrecorded_before` for a new offset in a queue. Readers see that at once,
    /// and it survives the process.
    pub(crate) fn raise_unrecorded(&self, group: &str, topic: &str, queue_id: i32, before: u64) {
        let _active = self.active.lock();
        if self.offsets.raise_unrecorded(group, topic, before)
            && let Some(live) = &self.live
            && let Some(mut live) = live.position(group, topic, queue_id)
        {
            live.store_unrecorded(before);
        }
    }

    /// Sets the queue offset at which a group resumes. If it has members, they go back to it.
    pub(crate) fn set_offset(&self, group: &str, topic: &str, queue_id: i32, offset: QueueOffset) {
        let active = self.active.lock();
        // This comes first, because a member may find the queue at this moment.
        self.offsets.reset(group, topic, queue_id, offset);
        let known = active.get(group).cloned();
        let mut state = known.as_ref().map(|group| group.state.lock());
        let queue = (topic.to_owned(), queue_id);
        let queue_index = state.as_ref().and_then(|state| state.queue_index(&queue));
        if let (Some(state), Some(queue_index)) = (&mut state, queue_index) {
            state.change(queue_index, |position| position.store(offset.get()));
        } else if let Some(live) = &self.live
            && let Some(mut live) = live.position(group, topic, queue_id)
        {
            // No member has read the queue, but earlier ones may have left a position.
            live.set(offset.get());
        }
        if let (Some(group), Some(state)) = (&known, &mut state) {
            self.take_offsets(group, state);
        }
        drop((state, active));
        if let Some(group) = known {
            group.wake_tasks();
        }
        self.changed();
    }

    /// Saves offsets and topics durably if they changed. Syncs the log first. Otherwise offsets
    /// could survive a power failure that removes messages they rely on: those in a retry topic,
    /// and those that the program appended before it acknowledged others.
    pub(crate) fn persist(&self) -> Result<()> {
        self.collect();
        self.write()
    }

    /// Writes the collected offsets and the topics to their files.
    fn write(&self) -> Result<()> {
        // An error for one file must not keep the other one from being written.
        let topics = self.topics().persist();
        let offsets = self.offsets.persist_after(|| self.flusher.sync());
        topics.and(offsets).map(|_| ())
    }

    #[cfg(test)]
    pub(crate) fn time_out_by_hand(&self) {
        self.manual_listeners.get_or_init(Mutex::default);
    }

    #[cfg(test)]
    pub(crate) fn send_back_overdue(&self) -> Result<()> {
        let all = self.manual_listeners.get().map(|all| all.lock().clone()).unwrap_or_default();
        all.iter().filter_map(Weak::upgrade).try_for_each(|it| it.time_out())
    }

    #[cfg(test)]
    pub(crate) fn next_timeout(&self, group: &str, after: Instant) -> Option<Instant> {
        self.active.lock().get(group)?.state.lock().next_due(after)
    }

    /// Whether the store is about to close, so that no message is delivered any more.
    pub(in crate::delivery::group) fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Acquire)
    }

    /// Stops delivering messages. `wake` must end the polls that wait.
    pub(crate) fn stop(&self, wake: impl Fn()) {
        // If a listener closes the store, this must not wait for that listener.
        self.closers.lock().push(std::thread::current().id());
        self.is_ending.store(true, Ordering::Release);
        wake();
        let active: Vec<_> = self.active.lock().values().cloned().collect();
        active.iter().for_each(|group| group.changed.close());
    }

    /// Waits at most `limit` for running listeners.
    pub(crate) fn finish(&self, limit: Duration) {
        let deadline = Instant::now() + limit;
        let is_at_work = || {
            let closers = self.closers.lock().clone();
            let active = self.active.lock();
            active.values().any(|group| group.state.lock().is_listened_to(&closers))
        };
        while is_at_work() {
            if Instant::now() >= deadline {
                tracing::warn!("the store closes although listeners are still at work");
                return;
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

impl Group {
    /// Wakes the tasks that wait for a change, if there was one.
    pub(in crate::delivery::group) fn wake_tasks(&self) {
        let generation = self.state.lock().generation();
        self.changed.advance(generation);
    }

    /// The key of the group in [`Active`]. With broadcasting it is unique, so that no other member
    /// joins.
    fn key(&self) -> String {
        if self.keeps_offsets { self.name.to_string() } else { format!("{}\n{self:p}", self.name) }
    }
}

/// The service that writes offsets and topics.
#[derive(Debug)]
pub(crate) struct ConfigService {
    groups: Arc<Groups>,
    service: Service,
    long_jobs: Service,
}

impl ConfigService {
    /// Starts the service. It saves a change about `interval` later.
    pub(crate) fn start(
        groups: Arc<Groups>,
        interval: Duration,
        clock: Arc<dyn Clock>,
    ) -> Result<Self> {
        let shared = Arc::clone(&groups);
        let signal = Arc::clone(&groups.signal);
        let failure = "offsets and topics cannot be written";
        let period = Period { signal, interval, rest_per_work: 0, failure };
        let service = period.start(move || shared.persist().map(|()| false))?;

        let shared = Arc::clone(&groups);
        let signal = Arc::clone(&groups.joined);
        let failure = "long jobs cannot be watched";
        let period = Period { signal, interval: CHECK_INTERVAL, rest_per_work: 0, failure };
        let mut looked = clock.now();
        let work = move || {
            let before = std::mem::replace(&mut looked, clock.now());
            Ok(shared.check_long_jobs(&(before..looked)))
        };
        Ok(Self { groups, service, long_jobs: period.start(work)? })
    }

    pub(crate) fn groups(&self) -> &Arc<Groups> {
        &self.groups
    }

    pub(crate) fn stop(&self) {
        self.long_jobs.stop_and_join();
        self.service.stop_and_join();
    }

    /// Ends the service and writes what changed.
    pub(crate) fn shutdown(&self) -> Result<()> {
        self.stop();
        let active: Vec<_> = self.groups.active.lock().values().cloned().collect();
        for group in active {
            let _no_retry = group.retries.write();
            group.state.lock().release_all();
        }
        self.groups.collect();
        self.groups.write()?;
        if let Some(live) = &self.groups.live {
            live.remove();
        }
        Ok(())
    }
}
