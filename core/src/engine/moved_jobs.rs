//! A job that retention has moved still belongs to its topic. A new group gets it, and it returns
//! to the topic when the last group is deleted.

use super::Engine;
use crate::delivery::group::{ConsumeMode, ConsumerOptions, MessageState, Retry, StartFrom};
use crate::files::state::RetryQueue;
use crate::log::commit_log::MessageView;
use crate::retention::{read_to_move, return_to_topic};
use crate::runtime::error::Result;
use crate::types::names::group_of_failed;

impl Engine {
    /// Gives a group that is about to begin with some topics the jobs that have moved for others.
    /// No job moves until the result is dropped. After a crash, the next call adds what is missing.
    pub(super) fn adopt_moved(
        &self,
        group: &str,
        options: &ConsumerOptions,
    ) -> Result<Option<impl Sized + use<'_>>> {
        let since_ms = match (options.mode, options.start_from) {
            (ConsumeMode::Broadcasting, _) | (_, StartFrom::Last) => return Ok(None),
            (_, StartFrom::First) => i64::MIN,
            (_, StartFrom::Timestamp(time_ms)) => time_ms,
        };
        let groups = self.all_groups()?;
        let is_new = |topic: &&String| {
            let offsets = &groups.offsets;
            !offsets.has_begun(group, topic)
                && !offsets.has(group, topic)
                && offsets.has_consumers(topic)
                && group_of_failed(topic).is_none()
        };
        let topics = || options.subscriptions.keys().filter(is_new);
        let Some(paused) = topics().next().and_then(|_| self.cleaner.pause_moves()) else {
            return Ok(None);
        };
        let (log, retry) = (self.writer.log.queue(), Retry { group });
        for topic in topics() {
            let others = groups.consumers_of(topic);
            for job in self.job_source()?.moved_for_others(group, topic, &others)? {
                let copy = read_to_move(log, job.copy)?;
                let Some(copy) = copy.filter(|it| it.born_timestamp_ms() >= since_ms) else {
                    continue;
                };
                // The job table stays locked, so that no job is cancelled before its copy.
                let queue_id = self.queue_in_topic(topic, &copy)?;
                self.writer.jobs()?.with(|table| match table.is_withdrawn(&copy.record())? {
                    true => Ok(()),
                    false => retry.adopt(&self.writer, &copy, queue_id),
                })?;
            }
        }
        Ok(Some(paused))
    }

    /// Appends the unfinished jobs that have moved for a group to their topics, unless these have
    /// other groups. The caller keeps retention from moving jobs.
    pub(super) fn return_moved(&self, group: &str) -> Result<()> {
        let groups = self.all_groups()?;
        let mut topics = groups.offsets.begun(group);
        topics.retain(|it| group_of_failed(it).is_none() && groups.consumers_of(it) == [group]);
        for topic in &topics {
            for job in self.job_source()?.moved_for(group, topic)? {
                let copy = read_to_move(self.writer.log.queue(), job.copy)?;
                copy.map_or(Ok(()), |copy| self.return_job(group, topic, &copy))?;
            }
        }
        Ok(())
    }

    fn return_job(&self, group: &str, topic: &str, copy: &MessageView) -> Result<()> {
        let (writer, groups) = (&*self.writer, self.all_groups()?);
        let (queue, index) =
            ((topic, self.queue_in_topic(topic, copy)?), copy.queue_offset().get());
        writer.jobs()?.with(|table| {
            if table.is_withdrawn(&copy.record())? {
                return Ok(());
            }
            let clock = writer.jumps.hold();
            let placed = groups.with_queue(group, &copy.topic(), copy.queue_id(), |position| {
                let is_ready = position.state(index) == MessageState::Ready;
                let placed = is_ready.then(|| return_to_topic(writer, &clock, copy, queue));
                placed.transpose().inspect(|_| position.finish(index..index + 1))
            })?;
            placed.map_or(Ok(()), |it| writer.keep_file_in_rebuilds(table, it, clock.now_ms))
        })
    }

    /// The queue out of which a job has moved. If that is unknown, the one of its priority.
    fn queue_in_topic(&self, topic: &str, copy: &MessageView) -> Result<i32> {
        let settings = &self.all_groups()?.registry().topics;
        Ok(match settings.retry_queue(&copy.topic(), copy.queue_id()) {
            Some(RetryQueue::Moved { topic: source, queue_id }) if source == topic => queue_id,
            Some(RetryQueue::Retries { priority, .. }) => priority,
            // Version 0.1.0 has a queue for each priority.
            _ => {
                let priority = copy.queue_id().unsigned_abs();
                self.writer.queue_of_priority(topic, priority).unwrap_or(0)
            }
        })
    }
}
