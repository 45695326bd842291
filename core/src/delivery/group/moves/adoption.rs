//! The jobs that retention has moved out of a queue count as its beginning. A group gets them if it
//! begins there or goes back there, and skips them if it goes past it.

use std::ops::Range;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{find_at, read_at};

use crate::collections::{OrderedSet, Sort};
use crate::delivery::dispatch::Dispatcher;
use crate::delivery::group::backlog::moved::MovedJob;
use crate::delivery::group::backlog::{JobSource, Selection};
use crate::delivery::group::registry::groups::Groups;
use crate::delivery::group::retries::retry::Retry;
use crate::delivery::group::rules::position::MessageState;
use crate::delivery::group::rules::record::{
    came_at, first_queue_offset, is_copy_in_own_queue, is_moved_unfailed, queue_offsets,
};
use crate::job_types::jobs::JobSet;
use crate::jobs::Identity;
use crate::options::RetentionRule;
use crate::runtime::error::Result;
use crate::state::RetryQueue;
use crate::state::consumer_offsets::{Departure, Start};
use crate::types::names::{RETRY_TOPIC_PREFIX, group_of_failed, group_of_retries};
use crate::types::offset::{PhysicalOffset, QueueOffset};
use crate::types::status::Status;
use crate::writer::Writer;

/// Reads a message, and checks its CRC. `None` if it is damaged, or if its file has just gone.
pub(crate) fn read_to_move(writer: &Writer, offset: PhysicalOffset) -> Result<Option<MessageView>> {
    let log = writer.log.files();
    match read_at(log, offset) {
        Err(_) if offset.get() < log.min_offset() => Ok(None),
        Err(error) if [Status::Corruption, Status::NotARecord].contains(&error.status()) => {
            // No consumer could get it either.
            tracing::error!(%error, "a damaged message is removed with its file");
            Ok(None)
        }
        read => read.map(Some),
    }
}

/// The place of a moved job in the order of its topic. It sorts by its fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct OrderedJob {
    queue_id: i32,
    first_offset: Option<u64>,
    record: PhysicalOffset,
    size_bytes: u32,
}

/// The moved jobs of one topic, as one group sees them.
#[derive(Clone, Copy)]
pub(crate) struct MovedJobs<'a> {
    pub(crate) writer: &'a Writer,
    pub(crate) groups: &'a Groups,
    pub(crate) dispatcher: &'a Dispatcher,
    pub(crate) group: &'a str,
    pub(crate) topic: &'a str,
}

impl Groups {
    /// The groups that can have moved jobs which a topic lacks. Visits no group without retries.
    pub(crate) fn with_moved_jobs(&self, topic: &str) -> Vec<String> {
        if self.queues.of_topic(topic).iter().all(|queue| queue.range().start == 0)
            && self.log.min_offset() == 0
        {
            return Vec::new();
        }
        let topics = self.queues.topics();
        let groups: OrderedSet<_> = topics.iter().filter_map(|it| group_of_retries(it)).collect();
        groups
            .into_iter()
            .filter(|it| self.offsets.consumes(it, topic))
            .map(str::to_owned)
            .collect()
    }
}

impl MovedJobs<'_> {
    fn source(&self) -> Result<JobSource<'_>> {
        let log = self.writer.log.files();
        let queues = &self.groups.queues;
        let jobs = self.writer.jobs()?;
        let dispatched = self.dispatcher.dispatched().get();
        Ok(JobSource { log, queues, jobs, settings: self.groups.settings(), dispatched })
    }

    /// Fails unless the disk has room for the copies of so many jobs with so many bytes.
    pub(crate) fn check_room(&self, count: usize, bytes: u64) -> Result<()> {
        let checked = if bytes > 0 { self.writer.space.check_outcomes(bytes) } else { Ok(()) };
        checked.map_err(|error| {
            let topic = self.topic;
            error.advise(format!(
                "{count} moved jobs of topic {topic} need {bytes} bytes: free space, or purge it"
            ))
        })
    }

    /// The queue out of which a job has moved. If that is unknown, the one of its priority.
    pub(crate) fn queue_id_of(&self, copy: &MessageView) -> i32 {
        match self.groups.topics.retry_queue(&copy.topic(), copy.queue_id()) {
            Some(RetryQueue::Moved { topic, queue_id }) if topic == self.topic => queue_id,
            Some(RetryQueue::Retries { priority, .. }) => priority,
            // Version 0.1.0 has a queue for each priority.
            _ => {
                let priority = copy.queue_id().unsigned_abs();
                self.writer.queue_of_priority(self.topic, priority).unwrap_or(0)
            }
        }
    }

    /// Whether retention has moved an unfinished job of the group.
    pub(crate) fn has_any(&self) -> Result<bool> {
        let ready = Selection::new(self.group, self.topic, JobSet::Ready)?;
        let mut has_one = false;
        ready.for_each_copy(self.source()?, &self.groups, &mut |copy| {
            has_one |= is_moved_unfailed(copy);
            Ok(())
        })?;
        Ok(has_one)
    }

    /// Gives the group the jobs that only others have, from a time on, of one queue or of all.
    /// Leaves out those that its predecessor has finished.
    /// After a failure or a crash, the next call adds what is missing.
    pub(crate) fn adopt(
        &self,
        since_ms: i64,
        of_queue: Option<i32>,
        predecessor: Option<&Departure>,
    ) -> Result<()> {
        let Self { writer, groups, group, topic, .. } = *self;
        let others = groups.with_moved_jobs(topic);
        let mut jobs =
            self.source()?.moved_for_others(&groups, group, &others, topic, predecessor)?;
        let is_of_queue = |job: &MovedJob| {
            let copy = || find_at(writer.log.files(), job.copy.get());
            of_queue.is_none_or(|id| copy().is_some_and(|copy| self.queue_id_of(&copy) == id))
        };
        jobs.retain(|job| job.stored_ms >= since_ms && is_of_queue(job));
        self.check_room(jobs.len(), jobs.iter().map(|job| u64::from(job.size_bytes)).sum())?;
        for job in jobs {
            let Some(copy) = read_to_move(writer, job.copy)? else { continue };
            // The job table stays locked, so that no job is cancelled before its copy.
            writer.jobs()?.with(|table| {
                if table.is_revoked(&copy.record())? {
                    Ok(())
                } else {
                    Retry { group }.adopt(writer, &copy, self.queue_id_of(&copy))
                }
            })?;
        }
        Ok(())
    }

    /// Gives the group a job of a group that it continues or replaces.
    pub(crate) fn take_over(&self, job: &MessageView) -> Result<()> {
        let Self { writer, group, topic, .. } = *self;
        // The job table stays locked, so that no job is cancelled before its copy.
        writer.jobs()?.with(|table| {
            if table.is_revoked(&job.record())? {
                Ok(())
            } else if job.topic() == topic {
                Retry { group }.adopt(writer, job, job.queue_id())
            } else {
                Retry { group }.take_over(writer, job, topic, self.queue_id_of(job))
            }
        })
    }

    /// Ends the jobs in the topic of which a new group has copies already. A backup or a slave can
    /// have these copies, and offsets from before the group began.
    pub(crate) fn end_originals(&self) -> Result<()> {
        let Self { groups, group, topic, .. } = *self;
        let source = self.source()?;
        Selection::new(group, topic, JobSet::Ready)?.for_each_copy(source, &groups, &mut |copy| {
            let original = source.jobs.with(|table| source.record_in_topic(table, topic, copy))?;
            if let Some(original) = original.filter(|it| it.record().message_count() == 1) {
                let offsets = queue_offsets(&original.record().append_result());
                groups.with_queue(group, topic, original.queue_id(), |queue| queue.finish(offsets));
            }
            Ok(())
        })
    }

    /// Restores the order of the jobs that have moved to the end of their queue while they waited
    /// for a group. Call this before the group gets its first orderly member.
    pub(crate) fn restore_order(&self) -> Result<()> {
        let Self { writer, groups, group, topic, .. } = *self;
        let ready = Selection::new(group, topic, JobSet::Ready)?;
        let ordered = |job: &MessageView, queue_id| OrderedJob {
            queue_id,
            first_offset: first_queue_offset(job),
            record: job.physical_offset(),
            size_bytes: job.size_bytes(),
        };
        let mut jobs = Vec::new();
        ready.for_each_copy(self.source()?, &groups, &mut |job| {
            let content = groups.topics.retry_queue(&job.topic(), job.queue_id());
            if let Some(RetryQueue::Moved { queue_id, .. }) = content {
                jobs.push(ordered(job, queue_id));
            }
            Ok(())
        })?;
        let mut is_in_order =
            jobs.is_sorted_by(|one, next| one.queue_id != next.queue_id || one <= next);
        ready.for_each_original(self.source()?, &groups, &mut |job| {
            if is_copy_in_own_queue(job) && !groups.is_repeat(group, job) {
                jobs.push(ordered(job, job.queue_id()));
                is_in_order = false;
            }
            Ok(())
        })?;
        if is_in_order {
            return Ok(());
        }
        jobs.order();
        self.check_room(jobs.len(), jobs.iter().map(|job| u64::from(job.size_bytes)).sum())?;
        for OrderedJob { record, .. } in jobs {
            let Some(job) = read_to_move(writer, record)? else { continue };
            let offsets = queue_offsets(&job.record().append_result());
            let offset = offsets.start;
            // The job table stays locked, so that no job is cancelled before its copy.
            writer.jobs()?.with(|_| {
                groups.with_queue(group, &job.topic(), job.queue_id(), |queue| {
                    if queue.state(offset) == MessageState::Ready {
                        queue
                            .replace(writer, offset, |it| it.move_forward(writer, offset, &job))?;
                        queue.finish(offsets.clone());
                    }
                    Ok(())
                })
            })?;
        }
        Ok(())
    }

    /// Call this before the group goes to an offset of a queue. In an empty queue, only an offset
    /// before its first one tells the beginning from the end.
    pub(crate) fn go_to(&self, queue_id: i32, offset: QueueOffset) -> Result<()> {
        let Self { writer, groups, group, topic, .. } = *self;
        let first = groups.queues.find(topic, queue_id).map_or(0, |queue| queue.range().start);
        groups.pass_before(writer, group, topic, queue_id, offset.get());
        let start = groups.offsets.start(group, topic);
        let keeps_jobs = writer.options.retention_rule == RetentionRule::Jobs;
        if group_of_retries(topic) == Some(group) {
            let next = groups.offset(group, topic, queue_id).map_or(first, QueueOffset::get);
            self.mark_skipped_copies(queue_id, next.max(first)..offset.get());
        }
        if !keeps_jobs && start.is_none() || writer.log.is_copy() {
            return Ok(());
        }
        let offset = offset.get();
        let next = groups.offset(group, topic, queue_id);
        let next = next.map(QueueOffset::get);
        let log_end = writer.log.files().published();
        if start.is_some() && offset > first {
            // In either direction, the position can forget which earlier jobs it has skipped.
            let there = groups.message_at(writer.log.files(), topic, queue_id, offset);
            let before = there.map_or(log_end, |message| message.physical_offset().get());
            groups.raise_unrecorded(group, topic, queue_id, before);
        }
        if !keeps_jobs {
            if offset > next.unwrap_or(first) {
                groups.offsets.mark_skipped(group, topic, log_end);
            }
            return Ok(());
        }
        let goes_back = offset < first || offset == first && next.is_none_or(|next| offset < next);
        let has_moved_jobs = group_of_failed(topic).is_none();
        if goes_back && (first > 0 || groups.offsets.has_waiting_leftovers(topic)) {
            if let Some(start) = start {
                groups.offsets.set_start(group, topic, Some(Start { log_end, ..start }));
                groups.persist()?;
            }
            if has_moved_jobs {
                self.adopt(i64::MIN, Some(queue_id), None)?;
            }
        } else if has_moved_jobs && offset > first && next.is_none_or(|next| offset > next) {
            // A program that reads queues itself commits what it has finished.
            if next.is_none() || groups.offsets.has_begun(group, topic) {
                groups.offsets.mark_skipped(group, topic, log_end);
            }
            self.skip(queue_id)?;
        }
        if goes_back || next.is_none() {
            // The group takes over the jobs that another one has left.
            groups.offsets.end_wait(None, topic, queue_id, &(offset..u64::MAX).into());
        }
        Ok(())
    }

    /// The retry topic has no start of its own, so that of each job's topic is raised.
    fn mark_skipped_copies(&self, queue_id: i32, offsets: Range<u64>) {
        let Self { writer, groups, group, topic, .. } = *self;
        let log = writer.log.files();
        for copy in offsets.filter_map(|at| groups.message_at(log, topic, queue_id, at)) {
            let at = if is_moved_unfailed(&copy) {
                came_at(&copy)
            } else {
                copy.physical_offset().get()
            };
            groups.offsets.raise_unrecorded(group, Identity::of(&copy.record()).topic, at + 1);
        }
    }

    fn skip(&self, queue_id: i32) -> Result<()> {
        let Self { groups, group, topic, .. } = *self;
        let retry_topic = format!("{RETRY_TOPIC_PREFIX}{group}");
        let Some(id) = groups.topics.moved_queue(&retry_topic, topic, queue_id) else {
            return Ok(());
        };
        let ready = Selection::unchecked(group, topic, JobSet::Ready);
        ready.for_each_copy(self.source()?, &groups, &mut |copy| {
            if copy.topic() == retry_topic && copy.queue_id() == id && is_moved_unfailed(copy) {
                let index = copy.queue_offset().get();
                groups.with_queue(group, &retry_topic, id, |queue| queue.finish(index..index + 1));
            }
            Ok(())
        })
    }
}
