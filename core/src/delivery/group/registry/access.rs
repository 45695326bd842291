//! Shows and changes the position of a group in a queue, whether or not the group has members.

use std::ops::Range;
use std::time::{Duration, Instant};

use cairnlog_log::MessageView;

use super::groups::{Group, Groups};
use crate::delivery::group::retries::retry::{Deliveries, Retry};
use crate::delivery::group::rules::history::existed_before;
use crate::delivery::group::rules::position::{Attempts, MessageState, Position, Skipped};
use crate::delivery::group::rules::state::{GroupState, QueueKey};
use crate::runtime::error::Result;
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, RETRY_TOPIC_PREFIX};
use crate::types::offset::{AppendResult, QueueOffset};
use crate::writer::Writer;

/// A message in its first delivery can move after this time. Most end before.
const MOVABLE_AFTER: Duration = Duration::from_secs(5);

/// The position of a group in one queue. No member takes or ends a message while this exists.
#[derive(Debug)]
pub(crate) struct QueueAccess<'g> {
    groups: &'g Groups,
    /// The group, the topic and the queue id.
    name: (&'g str, &'g str, i32),
    group: Option<&'g Group>,
    /// The state of the group, if it has members.
    state: Option<&'g mut GroupState>,
    /// The index of the queue in that state, if the members have the queue.
    queue_index: Option<usize>,
    /// Otherwise the position as it was saved.
    saved: Position,
    has_changed: bool,
    /// Whether a change has ended the backoff of an orderly queue.
    has_freed: bool,
}

impl QueueAccess<'_> {
    fn position(&self) -> &Position {
        let active = self.queue_index.and_then(|index| self.state.as_ref()?.position(index));
        active.unwrap_or(&self.saved)
    }

    /// The queue offset of the first message that is not done. 0 if the group has no offset.
    pub(crate) fn next(&self) -> u64 {
        self.position().committed()
    }

    /// The state of the message that begins at a queue offset.
    pub(crate) fn state(&self, offset: u64) -> MessageState {
        self.position().state(offset)
    }

    /// Like [`Position::skipped`].
    pub(crate) fn skipped(&self, offset: u64) -> Skipped {
        self.position().skipped(offset)
    }

    /// The messages after [`Self::next`] that are done, sorted.
    pub(crate) fn done(&self) -> Vec<Range<u64>> {
        self.position().done().into_iter().map(|(start, end)| start..end).collect()
    }

    /// The unacknowledged messages, sorted.
    pub(crate) fn running(&self) -> Vec<Range<u64>> {
        self.position().running().collect()
    }

    /// The queue offsets of the messages that have failed in an orderly queue, sorted.
    pub(in crate::delivery::group) fn failed(&self) -> Vec<u64> {
        self.position().failed().collect()
    }

    pub(in crate::delivery::group) fn attempts(&self, offset: u64) -> Attempts {
        let process_of = |member| self.state.as_ref()?.process_of(member);
        self.position().attempts_at(offset, process_of)
    }

    /// Whether a running message cannot move now.
    pub(crate) fn is_pinned(&self, offset: u64, now: Instant) -> bool {
        let can_move = |before| self.position().can_move(offset, before);
        self.state(offset) == MessageState::Running
            && !now.checked_sub(MOVABLE_AFTER).is_some_and(can_move)
    }

    /// Copies a message that is not [pinned](Self::is_pinned) to the retry topic, so that its log
    /// file can be deleted. This is no attempt, and a member that has the message keeps it. Call
    /// [`Self::finish`] after it. Does not wait for a sync.
    pub(crate) fn move_forward(
        &mut self,
        writer: &Writer,
        offset: u64,
        message: &MessageView,
    ) -> Result<()> {
        let retry = Retry { group: self.name.0 };
        let copy = retry.move_forward(writer, message, self.deliveries(offset, message))?;
        if let Some(copy) = copy {
            self.pass_on(offset, message, &copy);
        }
        Ok(())
    }

    /// Moves all ready jobs of an orderly queue in the retry topic to its end, and marks the
    /// originals as done. They keep their order, also after an error or a crash.
    pub(crate) fn move_in_order(&mut self, writer: &Writer, jobs: &[&MessageView]) -> Result<()> {
        let retry = Retry { group: self.name.0 };
        let mut moved = Vec::new();
        for job in jobs {
            let offset = job.queue_offset().get();
            match retry.move_in_order(writer, job, self.deliveries(offset, job)) {
                Ok(copy) => moved.extend(copy.map(|copy| (job, copy))),
                Err(error) => {
                    for (_, copy) in moved {
                        self.finish(copy.queue_offset.get()..copy.queue_offset.get() + 1);
                    }
                    return Err(error);
                }
            }
        }
        // The last job comes first, because a crash leaves the others before all copies.
        for (job, copy) in moved.into_iter().rev() {
            let offset = job.queue_offset().get();
            self.pass_on(offset, job, &copy);
            self.finish(offset..offset + 1);
        }
        Ok(())
    }

    fn deliveries(&self, offset: u64, message: &MessageView) -> Deliveries {
        let is_running = self.state(offset) == MessageState::Running;
        if is_running || self.position().history().was_delivered(offset) {
            Deliveries::Some
        } else if existed_before(message, self.groups.offsets.untracked_before(self.name.0)) {
            Deliveries::Unknown
        } else {
            Deliveries::None
        }
    }

    /// Gives a copy in the retry topic what the group knows of the message at a queue offset: its
    /// holder, crashes, failed attempts and backoff.
    fn pass_on(&mut self, offset: u64, message: &MessageView, copy: &AppendResult) {
        let queue = (format!("{RETRY_TOPIC_PREFIX}{}", self.name.0), copy.queue_id);
        let is_running = self.state(offset) == MessageState::Running;
        if let (Some(state), Some(group)) = (&mut self.state, self.group) {
            let is_own = queue.0 == self.name.1 && queue.1 == self.name.2;
            if !is_own && self.groups.add_queue(group, state, queue.clone()) {
                state.assign();
            }
            if let (true, Some(queue_index)) = (is_running, self.queue_index) {
                return state.move_running(queue_index, offset, &queue, copy);
            }
        }
        let copy_offset = copy.queue_offset.get();
        if let Some(crashes) = self.position().history().crashes_of(offset) {
            self.change_other(&queue, |position| position.inherit(copy_offset, crashes));
        }
        let last = offset + u64::from(message.record().message_count()).saturating_sub(1);
        if self.position().delayed().any(|delayed| delayed == last) {
            let attempts = self.attempts(last);
            self.change_other(&queue, |position| position.inherit_failures(copy_offset, attempts));
            if let (Some(state), Some(queue_index)) = (&mut self.state, self.queue_index)
                && let Some(until) = state.backoff_end(queue_index)
            {
                state.resume_backoff(queue_index, until);
            }
        }
    }

    /// Like [`Self::change`], for any queue of the group.
    fn change_other(&mut self, queue: &QueueKey, change: impl FnOnce(&mut Position)) {
        let (group, own_topic, own_queue_id) = self.name;
        let (topic, queue_id) = queue;
        if topic == own_topic && *queue_id == own_queue_id {
            self.change(change);
        } else if let Some(state) = &mut self.state
            && let Some(queue_index) = state.queue_index(queue)
        {
            state.change(queue_index, change);
        } else {
            let mut saved = self.groups.saved_position(group, topic, *queue_id);
            saved.attach(
                self.groups.live.as_ref().and_then(|it| it.position(group, topic, *queue_id)),
            );
            change(&mut saved);
            let next = QueueOffset::new(saved.committed());
            self.groups.offsets.keep(group, topic, *queue_id, next, saved.delivery_state());
        }
    }

    /// Marks the ready messages in a range as done. This survives the process at once.
    pub(crate) fn finish(&mut self, offsets: Range<u64>) {
        self.skip(offsets);
    }

    /// Like [`Self::finish`]. Returns the number of these messages.
    pub(crate) fn skip(&mut self, offsets: Range<u64>) -> u64 {
        let mut count = 0;
        self.change(|position| count = position.skip(offsets));
        count
    }

    /// Like [`Self::skip`], and remembers the messages as deleted.
    pub(crate) fn delete(&mut self, offsets: Range<u64>) -> u64 {
        let mut count = 0;
        self.change(|position| count = position.delete(offsets));
        count
    }

    /// Like [`Position::delete_retried`].
    pub(in crate::delivery::group) fn delete_retried(&mut self, offsets: &Range<u64>) -> u64 {
        let mut count = 0;
        self.change(|position| count = position.delete_retried(offsets));
        count
    }

    /// Appends a copy of a ready message, and marks the message as done. A kill leaves one of them.
    pub(crate) fn replace<T>(
        &mut self,
        writer: &Writer,
        offset: u64,
        append: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let log_end = writer.log.files().published();
        let had_changed = self.has_changed;
        self.change(|position| position.set_pending_retry(offset, Some(log_end)));
        let appended = append(self).inspect(|_| self.finish(offset..offset + 1));
        self.change(|position| position.set_pending_retry(offset, None));
        // A failure must not give a deleted group an offset.
        self.has_changed = had_changed || appended.is_ok();
        appended
    }

    fn change(&mut self, change: impl FnOnce(&mut Position)) {
        let mut change = Some(change);
        self.change_once(&mut |position| {
            if let Some(change) = change.take() {
                change(position);
            }
        });
    }

    /// This is not generic, so that it is compiled once.
    fn change_once(&mut self, change: &mut dyn FnMut(&mut Position)) {
        if let (Some(state), Some(queue_index)) = (&mut self.state, &self.queue_index) {
            let was_held_up = state.is_held_up(*queue_index);
            state.change(*queue_index, change);
            if was_held_up && !state.is_held_up(*queue_index) {
                state.wake();
                self.has_freed = true;
            }
        } else {
            if !self.has_changed {
                let live = self.groups.live.as_ref();
                let (group, topic, queue_id) = self.name;
                self.saved.attach(live.and_then(|live| live.position(group, topic, queue_id)));
            }
            change(&mut self.saved);
        }
        self.has_changed = true;
    }
}

impl Groups {
    /// Calls `work` under the locks of the groups. It can append plain records, but must use
    /// neither the job table nor the groups.
    pub(crate) fn with_queue<T>(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        work: impl FnOnce(&mut QueueAccess<'_>) -> T,
    ) -> T {
        let mut work = Some(work);
        let mut outcome = None;
        self.access_queue(group, topic, queue_id, &mut |access| {
            outcome = work.take().map(|work| work(access));
        });
        outcome.unwrap_or_else(|| unreachable!("the work is always done"))
    }

    /// Calls `work` once. This is not generic, so that it is compiled once.
    fn access_queue(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        work: &mut dyn FnMut(&mut QueueAccess<'_>),
    ) {
        let all = self.active.lock();
        let mut state = all.get(group).map(|group| group.state.lock());
        let queue_index =
            state.as_ref().and_then(|state| state.queue_index(&(topic.to_owned(), queue_id)));
        let saved = match queue_index {
            Some(_) => Position::default(),
            None => self.saved_position(group, topic, queue_id),
        };
        let mut access = QueueAccess {
            groups: self,
            name: (group, topic, queue_id),
            group: all.get(group).map(|group| &**group),
            state: state.as_deref_mut(),
            queue_index,
            saved,
            has_changed: false,
            has_freed: false,
        };
        work(&mut access);
        let QueueAccess { saved, has_changed, has_freed, .. } = access;
        if has_changed && queue_index.is_none() {
            let next = QueueOffset::new(saved.committed());
            self.offsets.keep(group, topic, queue_id, next, saved.delivery_state());
        }
        drop(state);
        if has_freed && let Some(group) = all.get(group) {
            group.wake_tasks();
        }
        drop(all);
        if has_changed {
            self.changed();
        }
    }

    /// The position of a group in a queue that no member has.
    fn saved_position(&self, group: &str, topic: &str, queue_id: i32) -> Position {
        let resume = |next: QueueOffset| {
            Position::resume(next.get(), &self.offsets.delivery_state(group, topic, queue_id), None)
        };
        // A deleted group still has its dead letters.
        let of_deleted = || {
            let is_own = topic.strip_prefix(DEAD_LETTER_TOPIC_PREFIX) == Some(group);
            let mut departure = is_own.then(|| self.offsets.departure(group, topic))??;
            let (next, delivery_state) =
                departure.queues.remove(&queue_id)?.into_position(0..u64::MAX);
            Some(Position::resume(next, &delivery_state, None))
        };
        self.offsets.get(group, topic, queue_id).map(resume).or_else(of_deleted).unwrap_or_default()
    }

    #[cfg(test)]
    pub(crate) fn queue_start(&self, topic: &str, queue_id: i32) -> u64 {
        self.queues.find(topic, queue_id).map_or(0, |queue| queue.range().start)
    }

    /// The groups that have begun with a topic, or have an offset in it. Sorted.
    pub(crate) fn consumers_of(&self, topic: &str) -> Vec<String> {
        self.offsets.consumers_of(topic)
    }
}
