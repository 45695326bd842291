//! Gives a new filter the messages that the other filters of its group have skipped.
//!
//! Such a message is done, matches none of these, and has not passed in another way
//! (`state/consumer_offsets/passed.rs`). It becomes ready in its old place, so nothing is appended.
//!
//! 1. A search reads the queues without a lock. Under the locks, it reads what is done since.
//! 2. The file gets the lower offsets, with the handled messages as done. Then the live positions
//!    follow.
//! 3. The file gets the filter.
//!
//! After a crash in between, the filter is still new, and the other ones skip the messages again.

use std::ops::Range;

use cairnlog_log::MessageView;
use cairnlog_log::internals::find_at;

use super::groups::{Active, Group, Groups};
use crate::delivery::group::options::{ConsumeMode, ConsumerOptions};
use crate::delivery::group::rules::record::{
    has_failed_jobs_of, is_moved_unfailed, named_original,
};
use crate::delivery::group::rules::state::GroupState;
use crate::filter::Filter;
use crate::jobs::Identity;
use crate::runtime::error::Result;
use crate::state::consumer_offsets::{JobQueue, JobQueues, Passed};
use crate::state::{OffsetSet, RetryQueue};
use crate::sys::sync::MutexGuard;
use crate::types::names::RETRY_TOPIC_PREFIX;
use crate::types::offset::QueueOffset;
use crate::writer::Writer;

/// The search in one queue.
#[derive(Debug)]
pub(super) struct Search {
    queue: JobQueue,
    is_of_moved_jobs: bool,
    filter: Filter,
    earlier: Vec<Filter>,
    passed: Passed,
    /// The queue offset up to which the queue was read.
    end: u64,
    found: OffsetSet,
}

impl Search {
    /// Whether both look for the same messages.
    fn is_like(&self, other: &Self) -> bool {
        let name = |it: &Self| (it.queue.topic.clone(), it.queue.queue_id);
        let filters = |it: &Self| it.earlier.iter().map(Filter::identity).collect::<Vec<_>>();
        name(self) == name(other) && filters(self) == filters(other) && self.passed == other.passed
    }

    /// Reads on, as far as messages are done. Leaves out those that are `gone`.
    fn read(
        &mut self,
        groups: &Groups,
        group: &str,
        is_gone: &dyn Fn(&MessageView) -> Result<bool>,
    ) -> Result<()> {
        let JobQueue { topic, queue_id, .. } = &self.queue;
        let Some(queue) = groups.queues.find(topic, *queue_id) else { return Ok(()) };
        let range = queue.range();
        let end = groups.offsets.done(group, topic, *queue_id).end().min(range.end);
        let mut unread = OffsetSet::from(self.end.max(range.start)..end);
        let passed = self.passed.of(*queue_id);
        for (_, offsets) in passed.iter().filter(|(filter, _)| filter.is_all()) {
            unread = unread.difference(offsets);
        }
        for run in unread.runs() {
            for unit in queue.units(run.clone()) {
                let unit = unit?;
                let Some(message) = find_at(&groups.log, unit.physical_offset) else { continue };
                let offsets = unit.index.max(run.start)..unit.index_end().min(run.end);
                let has_passed = |(filter, passed): &(Filter, OffsetSet)| {
                    passed.contains(offsets.start) && filter.matches(&message)
                };
                if self.filter.matches(&message)
                    && !self.earlier.iter().any(|filter| filter.matches(&message))
                    && !passed.iter().any(has_passed)
                    && (!self.is_of_moved_jobs || is_moved_unfailed(&message))
                    && !groups.is_repeat(group, &message)
                    && !is_gone(&message)?
                {
                    self.found.insert(offsets);
                }
            }
        }
        self.end = self.end.max(end);
        Ok(())
    }
}

impl Groups {
    pub(crate) fn job_queues<'a>(
        &self,
        writer: &Writer,
        group: &'a str,
        topic: &'a str,
    ) -> JobQueues<'a> {
        let retry_topic = format!("{RETRY_TOPIC_PREFIX}{group}");
        let of = |topic: &str| -> Vec<_> {
            let queue = |(queue_id, range): (i32, Range<QueueOffset>)| {
                let offsets = range.start.get()..range.end.get();
                JobQueue { topic: topic.to_owned(), queue_id, offsets }
            };
            self.ranges_of(writer, topic).into_iter().map(queue).collect()
        };
        let mut queues = of(topic);
        let mut moved = of(&retry_topic);
        moved.retain(|it| {
            let content = self.topics.retry_queue(&retry_topic, it.queue_id);
            matches!(content, Some(RetryQueue::Moved { topic: source, .. }) if source == topic)
        });
        queues.extend(moved);
        JobQueues { group, topic, queues }
    }

    /// The other filters of a group, if it may have skipped messages that a new one wants.
    fn skipping_filters(&self, group: &str, topic: &str, filter: &Filter) -> Option<Vec<Filter>> {
        let known = self.offsets.known_filters(group, topic);
        let has_got_all = |it: &Filter| it.is_all() || it.is_same(filter);
        let skips = !known.iter().any(has_got_all)
            && !has_failed_jobs_of(group, topic)
            && self.offsets.passed(group, topic).is_some();
        skips.then_some(known)
    }

    /// Whether a consumer with these options can get messages that are done. Keep retention from
    /// moving and deleting messages while it joins.
    pub(crate) fn may_have_skipped(&self, group: &str, options: &ConsumerOptions) -> bool {
        let skips = |(topic, filter): (&String, &Filter)| {
            self.skipping_filters(group, topic, filter).is_some()
        };
        options.mode == ConsumeMode::Clustering && options.subscriptions.iter().any(skips)
    }

    fn new_searches(&self, group: &str, options: &ConsumerOptions, writer: &Writer) -> Vec<Search> {
        let mut searches = Vec::new();
        for (topic, filter) in &options.subscriptions {
            let earlier = self.skipping_filters(group, topic, filter);
            let Some(earlier) = earlier.filter(|_| options.mode == ConsumeMode::Clustering) else {
                continue;
            };
            let search = |queue: JobQueue| Search {
                is_of_moved_jobs: queue.topic != *topic,
                filter: filter.clone(),
                earlier: earlier.clone(),
                passed: self.offsets.passed(group, &queue.topic).unwrap_or_default(),
                end: 0,
                found: OffsetSet::default(),
                queue,
            };
            searches.extend(self.job_queues(writer, group, topic).queues.into_iter().map(search));
        }
        searches
    }

    /// Searches the skipped messages for a consumer that joins, and then locks the groups.
    pub(super) fn search_skipped(
        &self,
        group: &str,
        options: &ConsumerOptions,
        writer: &Writer,
    ) -> Result<(MutexGuard<'_, Active>, Vec<Search>)> {
        loop {
            let mut searches = self.new_searches(group, options, writer);
            if !searches.is_empty() {
                self.collect();
            }
            let has_moved_jobs = searches.iter().any(|search| search.is_of_moved_jobs);
            let is_gone = |message: &MessageView| {
                Ok(writer.jobs()?.is_revoked(&message.record())?
                    || has_moved_jobs && has_moved(writer, group, message)?)
            };
            searches.iter_mut().try_for_each(|search| search.read(self, group, &is_gone))?;
            let active = self.active.lock();
            let now = self.new_searches(group, options, writer);
            if now.len() == searches.len() && now.iter().zip(&searches).all(|(a, b)| a.is_like(b)) {
                return Ok((active, searches));
            }
        }
    }

    /// Makes the messages ready that were searched. Returns their number. Changes nothing unless
    /// that can be saved.
    pub(super) fn reopen_skipped(
        &self,
        group: &Group,
        state: &mut GroupState,
        searches: Vec<Search>,
    ) -> Result<u64> {
        self.take_offsets(group, state);
        let mut skipped = Vec::new();
        for mut search in searches {
            // The job table cannot be locked here. Members drop a cancelled job when they read it.
            search.read(self, &group.name, &|_| Ok(false))?;
            let JobQueue { topic, queue_id, .. } = search.queue;
            let ready = search.found.difference(&self.offsets.done(&group.name, &topic, queue_id));
            let done = search.found.difference(&ready);
            if !done.is_empty() {
                self.add_queue(group, state, (topic.clone(), queue_id));
                skipped.push(((topic, queue_id), done));
            }
        }
        if skipped.is_empty() {
            return Ok(0);
        }
        self.topics().persist()?;
        let saved = self.offsets.reopen_durably(&group.name, &skipped, || self.flusher.sync());
        saved.inspect_err(|_| self.changed())?;
        for (queue, offsets) in &skipped {
            if let Some(queue_index) = state.queue_index(queue) {
                state.change(queue_index, |position| position.reopen(offsets));
            }
        }
        Ok(skipped.iter().map(|(_, offsets)| offsets.len()).sum())
    }

    /// The physical offset from which on a new filter has got all skipped messages of a topic.
    pub(super) fn passed_before(&self, queues: &JobQueues<'_>) -> u64 {
        let log_end = self.log.published();
        if self.offsets.passed(queues.group, queues.topic).is_none() {
            return log_end;
        }
        let of_queue = |JobQueue { topic, queue_id, offsets }: &JobQueue| {
            let passed = self.offsets.passed(queues.group, topic).unwrap_or_default().of(*queue_id);
            let first = passed.iter().map(|(_, set)| set.end()).fold(offsets.start, u64::max);
            let message =
                (first > 0).then(|| self.message_at(&self.log, topic, *queue_id, first))?;
            Some(message.map_or(log_end, |it| it.physical_offset().get()))
        };
        queues.queues.iter().filter_map(of_queue).max().unwrap_or(0)
    }

    /// Call this before a group goes to an offset of a queue. No later filter gets the messages
    /// before it.
    pub(crate) fn pass_before(
        &self,
        writer: &Writer,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) {
        if self.offsets.passed(group, topic).is_none() {
            return;
        }
        let queues = self.job_queues(writer, group, topic).queues;
        let find =
            |topic: &str, id| queues.iter().find(|it| it.topic == topic && it.queue_id == id);
        let Some(own) = find(topic, queue_id) else { return };
        let replays = self.offset(group, topic, queue_id).is_some_and(|next| offset < next.get());
        let mut has_changed = self.offsets.pass((group, topic), own, &(0..offset).into(), replays);
        let retry_topic = format!("{RETRY_TOPIC_PREFIX}{group}");
        if offset > own.offsets.start
            && let Some(id) = self.topics.moved_queue(&retry_topic, topic, queue_id)
            && let Some(moved) = find(&retry_topic, id)
        {
            let all = moved.offsets.clone().into();
            has_changed |= self.offsets.pass((group, topic), moved, &all, false);
        }
        // The new offset survives a kill. But a full disk must not keep the group from it.
        if has_changed && self.persist().is_err() {
            self.changed();
        }
    }

    /// Call this before ready jobs of a topic are deleted in a queue. No later filter gets them.
    pub(crate) fn pass_deleted(
        &self,
        group: &str,
        topic: &str,
        (queue_topic, queue_id): (&str, i32),
        deleted: &OffsetSet,
    ) {
        if let Some(queue) = self.queues.find(queue_topic, queue_id) {
            let queue =
                JobQueue { topic: queue_topic.to_owned(), queue_id, offsets: queue.range() };
            self.offsets.pass((group, topic), &queue, deleted, false);
        }
    }
}

/// Whether a message is done for a group because retention has copied it.
fn has_moved(writer: &Writer, group: &str, message: &MessageView) -> Result<bool> {
    let id = Identity::of(&message.record()).id;
    let is_copy = |copy: &MessageView| {
        copy.topic().strip_prefix(RETRY_TOPIC_PREFIX) == Some(group)
            && named_original(copy) == Some(message.physical_offset().get())
    };
    Ok(writer.jobs()?.with(|table| table.records_of(id))?.iter().any(is_copy))
}
