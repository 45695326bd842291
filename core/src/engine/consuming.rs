//! Consumer groups.

use std::sync::Arc;

use cairnlog_log::internals::{check_queue_id, check_topic};

use super::{Change, Engine};
use crate::backend::Consuming;
use crate::delivery::group::backlog::dead_letters::{DeadLetters, Which};
use crate::delivery::group::backlog::{JobSource, MAX_COUNTS};
use crate::delivery::group::moves::MovedJobs;
use crate::delivery::group::{
    ConsumeMode, Consumer, ConsumerOptions, GroupProgress, LocalConsumer, Origin, StartFrom,
};
use crate::job_types::jobs::GroupBacklog;
use crate::jobs::ANY_JOB;
use crate::runtime::error::{Error, Result};
use crate::state::consumer_offsets::check_group;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

impl Engine {
    /// Adds a member to a group, for a consumer in any process.
    pub(crate) fn add_member(
        &self,
        group: &str,
        options: ConsumerOptions,
        origin: Origin,
    ) -> Result<LocalConsumer> {
        self.writer.log.check_open()?;
        let reading = self.readable.reading_now()?.clone();
        let dispatcher = Arc::clone(&self.dispatching()?.dispatcher);
        let writer = Arc::clone(&self.writer);
        let groups = self.all_groups()?;
        check_group(group)?;
        options.check()?;
        if let StartFrom::Timestamp(time_ms) = options.start_from {
            reading.clock.check_not_seconds(time_ms, "the time from which a group starts")?;
        }
        let mut new_topics: Vec<_> = options.subscriptions.keys().collect();
        new_topics.retain(|topic| {
            options.mode == ConsumeMode::Clustering && !groups.offsets.consumes(group, topic)
        });
        let paused = self.prepare_join(group, &options)?;
        let _paused = (paused.is_none() && groups.may_have_skipped(group, &options))
            .then(|| self.cleaner.pause());
        let member = LocalConsumer::join(
            writer,
            reading,
            dispatcher,
            groups,
            group,
            options.clone(),
            origin,
        )?;
        if options.mode == ConsumeMode::Broadcasting && !self.writer.log.is_copy() {
            groups.remember_broadcasts(options.subscriptions.keys());
        }
        self.take_leftovers(group, &options)?;
        new_topics.iter().try_for_each(|topic| self.log_start(group, topic))?;
        Ok(member)
    }

    pub(crate) fn has_dead_letter(&self, group: &str, id: &str) -> Result<bool> {
        Ok(self.dead_letters(group)?.count(self.all_groups()?, Which::Id(id))? > 0)
    }

    /// A number that grows by one with each dead letter that the group retries.
    pub(crate) fn dead_letters_passed(&self, group: &str) -> Result<u64> {
        self.dead_letters(group)?.passed(self.all_groups()?)
    }

    pub(super) fn dead_letters<'e>(&'e self, group: &'e str) -> Result<DeadLetters<'e>> {
        DeadLetters::new(self.job_source()?, group)
    }

    pub(super) fn moved_jobs<'e>(
        &'e self,
        group: &'e str,
        topic: &'e str,
    ) -> Result<MovedJobs<'e>> {
        let groups = self.all_groups()?;
        let dispatcher = &self.dispatching()?.dispatcher;
        Ok(MovedJobs { writer: &self.writer, groups, dispatcher, group, topic })
    }

    pub(super) fn job_source(&self) -> Result<JobSource<'_>> {
        let reading = self.readable.reading_now()?;
        let dispatched = self.dispatching()?.dispatcher.dispatched().get();
        let log = &*reading.log;
        let queues = &*reading.queues;
        let jobs = self.writer.jobs()?;
        let settings = self.all_groups()?.settings();
        Ok(JobSource { log, queues, jobs, settings, dispatched })
    }

    /// The number of messages that a group sent back and that wait for a retry.
    pub(super) fn waiting_retries(&self, group: &str) -> Result<u64> {
        self.delays.as_ref().map_or(Ok(0), |delays| delays.count_retries(group))
    }
}

impl Consuming for Engine {
    fn join(&self, group: &str, options: ConsumerOptions, is_listener: bool) -> Result<Consumer> {
        let origin = Origin { process: std::process::id(), session: None, is_listener };
        let member = self.add_member(group, options, origin)?;
        Ok(Consumer::new(Arc::new(member)))
    }

    /// Messages that are not in their queue yet count.
    fn group_progress(&self, group: &str) -> Result<Vec<GroupProgress>> {
        let groups = self.all_groups()?;
        // Count waiting messages first. One that becomes due meanwhile is then counted twice.
        // Otherwise it could be missed.
        let waiting = self.waiting_retries(group)?;
        groups.collect();
        groups.offsets.progress(group, waiting, |topic| Ok(groups.ranges_of(&self.writer, topic)))
    }

    fn groups(&self) -> Result<Vec<String>> {
        Ok(self.all_groups()?.names())
    }

    fn consumer_offset(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
    ) -> Result<Option<QueueOffset>> {
        Ok(self.all_groups()?.offset(group, topic, queue_id))
    }

    fn commit_offset(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
    ) -> Result<()> {
        let groups = self.all_groups()?;
        self.writer.log.check_open()?;
        check_group(group)?;
        check_topic(topic)?;
        check_queue_id(queue_id)?;
        let end = QueueOffset::new(self.readable.reading_now()?.end(topic, queue_id)?);
        if offset > end {
            let what = format!("the queue ends at {end}: there is nothing");
            return Err(Error::new(Status::OffsetOutOfRange, what).at_offset(offset.get()));
        }
        self.moved_jobs(group, topic)?.go_to(queue_id, offset)?;
        groups.set_offset(group, topic, queue_id, offset);
        self.writer.endings.notify(|| ANY_JOB);
        self.dispatching()?.dispatcher.interrupt();
        Ok(())
    }

    fn retry_dead_letters(&self, group: &str) -> Result<u64> {
        self.change_dead_letters(group, None, Change::Retry, u64::MAX)
    }

    fn retry_dead_letter(&self, group: &str, id: &str) -> Result<bool> {
        Ok(self.change_dead_letters(group, Some(id), Change::Retry, u64::MAX)? > 0)
    }

    fn delete_dead_letter(&self, group: &str, id: &str) -> Result<bool> {
        Ok(self.change_dead_letters(group, Some(id), Change::Delete, u64::MAX)? > 0)
    }

    fn backlogs(&self, group: Option<&str>, topic: Option<&str>) -> Result<Vec<GroupBacklog>> {
        let groups = &**self.all_groups()?;
        let mut found = Vec::new();
        // Otherwise each message that retention moves meanwhile would count twice.
        let _paused = self.cleaner.pause_moves();
        for _ in 0..MAX_COUNTS {
            let source = self.job_source()?;
            let log_min = source.log.min_offset();
            found = source.backlogs(group, topic, || Ok(groups))?;
            if source.log.min_offset() == log_min {
                break;
            }
        }
        Ok(found)
    }

    fn delete_group(&self, group: &str) -> Result<bool> {
        self.writer.log.check_open()?;
        self.forget_group(group)
    }

    fn persist_offsets(&self) -> Result<()> {
        self.all_groups()?.persist()
    }
}
