//! Decides which jobs a group gets when it begins with a topic.

use super::leaving::Successor;
use crate::delivery::group::backlog::Positions;
use crate::delivery::group::{ConsumeMode, ConsumeOrder, ConsumerOptions, StartFrom, log_start};
use crate::engine::Engine;
use crate::filter::Filter;
use crate::runtime::error::Result;
use crate::state::OffsetSet;
use crate::state::consumer_offsets::{Departure, JobQueue};
use crate::types::names::{RETRY_TOPIC_PREFIX, group_of_failed};
use crate::types::offset::QueueOffset;

/// A new group is compared with at most this many others, so that each one costs the same.
const MAX_COMPARED: usize = 8;

impl Engine {
    /// Call this before a member joins its group. No job moves until the result is dropped.
    pub(in crate::engine) fn prepare_join(
        &self,
        group: &str,
        options: &ConsumerOptions,
    ) -> Result<Option<impl Sized + use<'_>>> {
        let offsets = &self.all_groups()?.offsets;
        let topics = || options.subscriptions.keys();
        let is_new = |topic: &String| !offsets.consumes(group, topic);
        let becomes_orderly = |topic: &String| {
            options.order == ConsumeOrder::Orderly
                && !offsets.is_orderly(group, topic)
                && group_of_failed(topic).is_none()
        };
        let is_merged = |topic: &String| {
            options.replaces != group
                && !is_new(topic)
                && (offsets.consumes(&options.replaces, topic)
                    || self.keeps_jobs() && offsets.lacks_successor(&options.replaces, topic))
        };
        let has_predecessor = !options.replaces.is_empty()
            || !options.continues.is_empty()
            || topics().any(|topic| offsets.has_left(group, topic));
        if options.mode == ConsumeMode::Broadcasting
            || self.writer.log.is_copy()
            || !self.keeps_jobs() && !has_predecessor
            || !topics().any(|topic| is_new(topic) || becomes_orderly(topic) || is_merged(topic))
        {
            return Ok(None);
        }
        // The first group of a topic takes over nothing, so it need not wait for retention.
        let is_untouched = |topic: &String| {
            !offsets.has_consumers(topic)
                && !offsets.has_departures(topic)
                && group_of_failed(topic).is_none()
        };
        if options.start() == StartFrom::First
            && !topics().any(becomes_orderly)
            && topics().all(is_untouched)
            && !self.has_retry_queues(group)
        {
            return Ok(None);
        }
        let paused = self.cleaner.pause();
        for topic in topics().filter(|topic| is_merged(topic)) {
            self.merge_or_warn(group, &options.replaces, topic);
        }
        let new: Vec<String> = topics().filter(|topic| is_new(topic)).cloned().collect();
        let mut replaced = new.clone();
        replaced.retain(|topic| offsets.consumes(&options.replaces, topic));
        self.leave_topics(&options.replaces, &replaced, Successor::Joining)?;
        for topic in &new {
            self.begin_topic(group, topic, options)?;
        }
        // This comes first, because jobs whose order is restored are done in their topic.
        self.take_leftovers(group, options)?;
        if self.keeps_jobs() && self.writer.log.files().min_offset() > 0 {
            for topic in topics().filter(|topic| becomes_orderly(topic) && !is_new(topic)) {
                self.moved_jobs(group, topic)?.restore_order()?;
            }
        }
        Ok(Some(paused))
    }

    fn has_retry_queues(&self, group: &str) -> bool {
        !self.writer.topics.next_offsets(&format!("{RETRY_TOPIC_PREFIX}{group}")).is_empty()
    }

    fn begin_topic(&self, group: &str, topic: &str, options: &ConsumerOptions) -> Result<()> {
        let groups = self.all_groups()?;
        let offsets = &groups.offsets;
        let mut replaced = offsets.departure(&options.replaces, topic);
        let is_continuing = offsets.consumes(&options.continues, topic);
        let has_default_start = options.start_from == StartFrom::Auto;
        let skips_finished = has_default_start || replaced.is_some() || is_continuing;
        let has_new_jobs = replaced.as_ref().is_some_and(Departure::has_waiting);
        let successor = if has_new_jobs { None } else { offsets.successor(group, topic) };
        // The option is left over from the time before this group was replaced itself.
        let is_left_over = !has_new_jobs && offsets.has_left_after(group, &options.replaces, topic);
        if successor.is_some() || is_left_over && has_default_start {
            replaced = None;
        }
        if let Some(successor) = &successor {
            let what = "a replaced group has returned, so it and its successor now both get each \
                        job; to end that, delete one of them, or name it in the option replaces";
            tracing::warn!(group, topic, successor, "{what}");
        }
        let continued = match successor {
            Some(successor) if skips_finished => Some(self.continue_successor(
                group,
                &successor,
                topic,
                &options.subscriptions[topic],
            )?),
            _ if is_continuing => {
                Some(self.continue_group(group, &options.continues, topic, &|_| true)?)
            }
            _ => None,
        };
        let named = replaced.as_ref().or(continued.as_ref());
        let start_from = if named.is_some() { StartFrom::First } else { options.start() };
        let by_default = || has_default_start.then(|| offsets.predecessor(group, topic))?;
        let predecessor = named.cloned().or_else(by_default);
        let has_others = group_of_failed(topic).is_none() && offsets.has_consumers(topic);
        let since_ms = match start_from {
            StartFrom::Auto | StartFrom::First => Some(i64::MIN),
            StartFrom::Timestamp(time_ms) => Some(time_ms),
            StartFrom::Last => None,
        };
        if has_others
            && continued.is_none()
            && let Some(since_ms) = since_ms
        {
            self.cleaner.make_room();
            self.moved_jobs(group, topic)?.adopt(since_ms, None, predecessor.as_ref())?;
        }
        let log_end = self.writer.log.files().published();
        offsets.remember_start(group, topic, log_end, start_from != StartFrom::First);
        self.remember_return(group, topic)?;
        if let Some(replaced) = &replaced {
            offsets.set_successor(&replaced.group, topic, group);
        }
        if let Some(continued) = &continued {
            offsets.remember_continued(group, topic, &continued.group);
        }
        if !has_others {
            offsets.set_heir(None, topic, group);
        } else if let Some(predecessor) = &predecessor {
            offsets.set_heir(Some(&predecessor.group), topic, group);
        }
        for filter in named.iter().flat_map(|it| &it.filters) {
            offsets.add_filter(group, topic, filter.clone());
        }
        if let Some(passed) = named.and_then(|it| it.passed.clone()) {
            offsets.inherit_passed(group, topic, passed);
        }
        if let Some(predecessor) = predecessor {
            self.set_first_positions(group, topic, predecessor)?;
            offsets.begin(group, topic);
            return self.save_change();
        }
        if has_default_start && has_others {
            self.warn_of_finished(group, topic)?;
        }
        if start_from == StartFrom::First {
            self.set_first_positions(group, topic, Departure::default())?;
        }
        Ok(())
    }

    /// Lets a group begin with all messages of a topic that its predecessor has not finished.
    fn set_first_positions(
        &self,
        group: &str,
        topic: &str,
        mut predecessor: Departure,
    ) -> Result<()> {
        let groups = self.all_groups()?;
        let own = groups.offsets.departure(group, topic).unwrap_or_default();
        let mut positions = Vec::new();
        for (queue_id, range) in groups.ranges_of(&self.writer, topic) {
            let mut leftovers = predecessor.queues.remove(&queue_id).unwrap_or_default();
            // The predecessor can have skipped jobs that this group has left before.
            if let Some(own) = own.queues.get(&queue_id) {
                leftovers.finished = leftovers.finished.difference(&own.waiting);
            }
            let (next, ahead) = leftovers.into_position(range.start.get()..range.end.get());
            positions.push((queue_id, QueueOffset::new(next), ahead));
        }
        groups.offsets.keep_all(group, topic, positions);
        if group_of_failed(topic).is_none() && self.has_retry_queues(group) {
            self.moved_jobs(group, topic)?.end_originals()?;
        }
        Ok(())
    }

    /// Ends the wait of the left jobs that a group will get with these options. A group that
    /// replaces another takes only the jobs of that one, and its own.
    pub(in crate::engine) fn take_leftovers(
        &self,
        group: &str,
        options: &ConsumerOptions,
    ) -> Result<()> {
        let groups = &**self.all_groups()?;
        let offsets = &groups.offsets;
        let log = self.writer.log.files();
        let mut has_changed = false;
        for (topic, own_filter) in &options.subscriptions {
            if options.mode == ConsumeMode::Broadcasting
                || !offsets.has_waiting_leftovers(topic)
                || !offsets.consumes(group, topic)
            {
                continue;
            }
            let left_by = offsets.departure(&options.replaces, topic).map(|it| it.group);
            let mut filters = groups.offsets.known_filters(group, topic);
            filters.push(own_filter.clone());
            for (queue_id, range) in groups.ranges_of(&self.writer, topic) {
                let done = groups.consumed(group, topic, queue_id).done.into_iter().collect();
                let waiting = offsets.waiting_for_group(topic, queue_id, 0..range.end.get());
                let mut taken = waiting.difference(&done);
                if !filters.iter().any(Filter::is_all) {
                    self.dispatch_appended()?;
                    let is_wanted = |offset: &u64| {
                        let job = groups.message_at(log, topic, queue_id, *offset);
                        job.is_some_and(|job| filters.iter().any(|filter| filter.matches(&job)))
                    };
                    taken = taken.runs().flatten().filter(is_wanted).map(|it| it..it + 1).collect();
                }
                has_changed |= offsets.end_wait(left_by.as_deref(), topic, queue_id, &taken)
                    | offsets.end_wait(Some(group), topic, queue_id, &taken);
            }
        }
        if has_changed { self.save_change() } else { Ok(()) }
    }

    /// Logs how many messages a group gets that has just begun with a topic.
    pub(in crate::engine) fn log_start(&self, group: &str, topic: &str) -> Result<()> {
        let groups = &**self.all_groups()?;
        let count = |queue: &JobQueue| {
            let done = groups.consumed(group, &queue.topic, queue.queue_id).done;
            OffsetSet::from(queue.offsets.clone()).difference(&done.into_iter().collect()).len()
        };
        let queues = groups.job_queues(&self.writer, group, topic).queues;
        log_start(group, topic, queues.iter().map(count).sum());
        Ok(())
    }

    /// Logs that an additional group gets jobs that another one has finished.
    fn warn_of_finished(&self, group: &str, topic: &str) -> Result<()> {
        let groups = &**self.all_groups()?;
        let ranges = groups.ranges_of(&self.writer, topic);
        for other in groups.offsets.some_consumers_of(topic, MAX_COMPARED) {
            let mut jobs = 0;
            for (queue_id, range) in &ranges {
                let mut done = OffsetSet::from_iter(groups.consumed(&other, topic, *queue_id).done);
                done.keep_within(range.start.get()..range.end.get());
                jobs += done.len();
            }
            if jobs > 0 {
                let what = "a new group gets jobs that another group has finished; name its \
                            start_from, or use the option replaces if it takes the other's place";
                tracing::warn!(group, topic, other, jobs, "{what}");
                break;
            }
        }
        Ok(())
    }
}
