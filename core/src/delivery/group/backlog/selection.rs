//! Where the jobs of a [`JobSet`] are: in which parts of queues, and in which rows of the job
//! table.

use std::ops::Range;
use std::str::FromStr;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{check_key, check_topic, find_at};

use super::{Consumed, Contents, JobSource, Positions, without};
use crate::delivery::group::registry::groups::Groups;
use crate::delivery::group::rules::record::{
    first_topic, has_failed_jobs_of, queue_offsets, snoozes_of, topics_with_jobs, was_there,
};
use crate::job_types::jobs::{JobQuery, JobSet};
use crate::jobs::{Job, Table};
use crate::runtime::error::{Error, Result};
use crate::state::OffsetSet;
use crate::state::consumer_offsets::check_group;
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, group_of_retries};
use crate::types::status::Status;

impl FromStr for JobSet {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let found = Self::ALL.iter().find(|set| set.name().eq_ignore_ascii_case(text.trim()));
        found.copied().ok_or_else(|| {
            Error::new(Status::InvalidArgument, "no jobs can be selected by this state")
                .expected("ready, running, scheduled, retrying or dead", format!("{text:?}"))
        })
    }
}

/// Whether a job in a retry topic is there because it was snoozed, and has never failed.
pub(super) fn is_only_snoozed(job: &MessageView) -> bool {
    job.reconsume_times() == 0 && snoozes_of(&job.record()) > 0
}

/// Some jobs that a group has in a topic.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Selection<'a> {
    pub(crate) group: &'a str,
    pub(crate) topic: &'a str,
    pub(crate) set: JobSet,
    /// Only the jobs that have this among their keys.
    pub(crate) key: Option<&'a str>,
    /// A change leaves out the jobs that have got their state since the log ended here.
    pub(crate) before: u64,
    /// Whether the rows of [`JobSet::Retrying`] include snoozed jobs that have never failed.
    includes_snoozed: bool,
}

/// The messages of one queue among which such jobs are.
pub(super) struct Part {
    pub(super) topic: String,
    pub(super) queue_id: i32,
    pub(super) ranges: Vec<Range<u64>>,
    /// Whether the queue has retries or dead letters, which can be those of any topic.
    is_mixed: bool,
    /// Whether it has the moved dead letters of another group, which name the topics of their jobs.
    has_moved_letters: bool,
    /// The messages that have failed in an orderly queue.
    failed: Vec<u64>,
    running: Vec<Range<u64>>,
}

impl Part {
    pub(super) fn is_running(&self, message: &MessageView) -> bool {
        self.running.iter().any(|run| run.contains(&message.queue_offset().get()))
    }
}

impl<'a> Selection<'a> {
    pub(crate) fn new(group: &'a str, topic: &'a str, set: JobSet) -> Result<Self> {
        check_group(group).and(check_topic(topic)).map(|()| Self::unchecked(group, topic, set))
    }

    pub(in crate::delivery::group) fn unchecked(
        group: &'a str,
        topic: &'a str,
        set: JobSet,
    ) -> Self {
        Self { group, topic, set, key: None, before: u64::MAX, includes_snoozed: false }
    }

    pub(crate) fn of(JobQuery { group, topic, set, key }: JobQuery<'a>) -> Result<Self> {
        key.map_or(Ok(()), check_key)?;
        let selection = Self { key, ..Self::unchecked(group, topic, set) };
        if selection.has_group() {
            check_group(group)?;
        }
        check_topic(topic).map(|()| selection)
    }

    /// False for the jobs that wait for the next group of their topic.
    pub(crate) fn has_group(&self) -> bool {
        self.group != JobQuery::NO_GROUP
    }

    /// Whether a job has the selected key. Each job has it if no key is selected.
    pub(super) fn has_key_of(&self, job: &MessageView) -> bool {
        self.key.is_none_or(|key| job.record().has_key(key))
    }

    /// Selects all rows that wait only for this group: retries and snoozed jobs.
    pub(crate) fn own_rows(group: &'a str, topic: &'a str) -> Result<Self> {
        Ok(Self { includes_snoozed: true, ..Self::new(group, topic, JobSet::Retrying)? })
    }

    /// Whether a queue can have selected jobs. See [`JobSource::ordered_topic`].
    fn can_be_in(&self, topic: &str, ordered_topic: Option<&str>) -> bool {
        let is_dead =
            topic.starts_with(DEAD_LETTER_TOPIC_PREFIX) && has_failed_jobs_of(self.group, topic);
        match (self.set, ordered_topic) {
            (JobSet::Scheduled, _) => false,
            (JobSet::Dead, _) => is_dead,
            (_, Some(topic)) => topic == self.topic,
            _ => !is_dead,
        }
    }

    pub(super) fn parts<'s>(
        &self,
        source: JobSource<'s>,
        positions: &dyn Positions,
    ) -> Result<(Contents<'s>, Vec<Part>)> {
        let topics = topics_with_jobs(self.group, self.topic);
        let mut parts = Vec::new();
        let contents = Contents::read(source, Some(topics.clone()))?;
        for topic in topics {
            let is_mixed = has_failed_jobs_of(self.group, &topic);
            for (queue_id, range) in contents.ranges(&topic) {
                let ordered_topic =
                    if is_mixed { source.ordered_topic(&topic, queue_id) } else { None };
                if !self.can_be_in(&topic, ordered_topic.as_deref()) {
                    continue;
                }
                let consumed = if self.has_group() {
                    positions.consumed(self.group, &topic, queue_id)
                } else {
                    Consumed::for_next_group(positions.offsets(), &topic, queue_id, range.clone())
                };
                let running = consumed.running;
                let failed = consumed.failed;
                let has_retries = is_mixed && ordered_topic.is_none();
                // The message that blocks an orderly queue can run most of the time.
                let is_blocking = self.set == JobSet::Retrying && !has_retries;
                let left_out = if is_blocking { &[] } else { &running[..] };
                let waiting = if is_blocking {
                    failed.iter().map(|at| *at..at + 1).collect()
                } else {
                    vec![range]
                };
                let mut ranges = without(waiting, &consumed.done);
                match (self.set, is_mixed) {
                    (JobSet::Running, _) => ranges.clone_from(&running),
                    (JobSet::Dead, _) => {}
                    (_, true) => ranges = without(ranges, left_out),
                    (_, false) => {
                        let revoked = source.jobs.revoked_in(&topic, queue_id)?;
                        ranges = without(without(ranges, left_out), &revoked);
                    }
                }
                let has_moved_letters =
                    is_mixed && !has_retries && self.topic.starts_with(DEAD_LETTER_TOPIC_PREFIX);
                parts.push(Part {
                    has_moved_letters,
                    topic: topic.clone(),
                    queue_id,
                    ranges,
                    is_mixed,
                    failed,
                    running,
                });
            }
        }
        Ok((contents, parts))
    }

    /// Whether a message of a part is selected, unless it is revoked.
    pub(super) fn has(&self, part: &Part, message: &MessageView) -> bool {
        let has_failed =
            || message.reconsume_times() > 0 || part.failed.contains(&message.queue_offset().get());
        let is_in_set = !part.is_mixed
            || part.has_moved_letters
            || first_topic(self.group, &part.topic, message) == self.topic
                && (self.set != JobSet::Retrying || has_failed());
        is_in_set && self.has_key_of(message)
    }

    /// Whether the rows that go to a topic can be selected.
    pub(super) fn can_wait_for(&self, topic: &str) -> bool {
        let is_retry = group_of_retries(topic) == Some(self.group);
        match self.set {
            JobSet::Scheduled => is_retry || topic == self.topic,
            JobSet::Retrying => is_retry,
            JobSet::Ready | JobSet::Running | JobSet::Dead => false,
        }
    }

    /// The record of a row, if it is selected.
    pub(crate) fn record_of(
        &self,
        source: JobSource<'_>,
        table: &Table,
        row: Job,
    ) -> Result<Option<MessageView>> {
        let goes_to = table.summary.topics.name(row.topic);
        let found = self.can_wait_for(goes_to).then(|| find_at(source.log, row.offset)).flatten();
        let is_of_topic = |it: &MessageView| first_topic(self.group, goes_to, it) == self.topic;
        let is_left_out = |it: &MessageView| {
            self.set == JobSet::Retrying && !self.includes_snoozed && is_only_snoozed(it)
                || !self.has_key_of(it)
        };
        match found.filter(|it| (goes_to == self.topic || is_of_topic(it)) && !is_left_out(it)) {
            Some(message) if !table.is_revoked(&message.record())? => Ok(Some(message)),
            _ => Ok(None),
        }
    }

    /// Calls `visit` with each selected job that is in a topic of the group: with moved jobs,
    /// retries or dead letters. Each queue is visited in its order. Revoked jobs are left out.
    pub(crate) fn for_each_copy(
        &self,
        source: JobSource<'_>,
        positions: &dyn Positions,
        visit: &mut dyn FnMut(&MessageView) -> Result<()>,
    ) -> Result<()> {
        let (contents, parts) = self.parts(source, positions)?;
        let mut of_group = parts.iter().filter(|part| part.is_mixed);
        of_group.try_for_each(|part| self.for_each_in(source, &contents, part, visit))
    }

    /// Like [`Self::for_each_copy`], for the jobs in the queues of the topic itself.
    pub(crate) fn for_each_original(
        &self,
        source: JobSource<'_>,
        positions: &dyn Positions,
        visit: &mut dyn FnMut(&MessageView) -> Result<()>,
    ) -> Result<()> {
        let (contents, parts) = self.parts(source, positions)?;
        let mut of_topic = parts.iter().filter(|part| !part.is_mixed);
        of_topic.try_for_each(|part| self.for_each_in(source, &contents, part, visit))
    }

    pub(super) fn for_each_in(
        &self,
        source: JobSource<'_>,
        contents: &Contents<'_>,
        part: &Part,
        visit: &mut dyn FnMut(&MessageView) -> Result<()>,
    ) -> Result<()> {
        let messages = contents.messages(&part.topic, part.queue_id, part.ranges.clone());
        source.for_each(messages, &mut |message, is_revoked| {
            if !is_revoked && self.has(part, message) { visit(message) } else { Ok(()) }
        })
    }

    /// Whether a message in a retry topic was selected already when the change began.
    fn had(&self, message: &MessageView) -> bool {
        // The delivery of a retry names the record that has waited.
        let waited = message.prepared_transaction_offset().cast_unsigned();
        was_there(message, self.before)
            || self.set == JobSet::Retrying && (1..self.before).contains(&waited)
    }

    /// The ranges of a part, without the messages that were appended since the change began.
    fn earlier_ranges(&self, source: JobSource<'_>, part: &Part) -> Result<Vec<Range<u64>>> {
        let Some(queue) = source.queues.find(&part.topic, part.queue_id) else {
            return Ok(Vec::new());
        };
        let end = queue.first_from(self.before)?;
        Ok(without(part.ranges.clone(), std::slice::from_ref(&(end..u64::MAX))))
    }

    /// Whether the queues of the topic have got a message since the change began.
    pub(crate) fn has_later_jobs(&self, source: JobSource<'_>) -> Result<bool> {
        let contents = Contents::read(source, Some(vec![self.topic.to_owned()]))?;
        for (queue_id, range) in contents.ranges(self.topic) {
            if contents.first_from(self.topic, queue_id, range.clone(), self.before)? < range.end {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Counts the selected jobs that wait in queues, and marks them as done if `skips` is set. With
    /// `only_copies`, leaves out the queues of the topic itself. The caller keeps retention from
    /// moving jobs.
    pub(crate) fn count_queued(
        &self,
        source: JobSource<'_>,
        groups: &Groups,
        skips: bool,
        only_copies: bool,
    ) -> Result<u64> {
        let (contents, parts) = self.parts(source, &groups)?;
        let mut count = 0;
        for part in parts.iter().filter(|part| part.is_mixed || !only_copies) {
            let mut selected = OffsetSet::default();
            let reads_jobs = part.is_mixed || self.key.is_some();
            if reads_jobs {
                self.for_each_in(source, &contents, part, &mut |message| {
                    if self.had(message) {
                        selected.insert(queue_offsets(&message.record().append_result()));
                    }
                    Ok(())
                })?;
            } else {
                selected = self.earlier_ranges(source, part)?.into_iter().collect();
            }
            if !skips || selected.is_empty() {
                count += selected.len();
                continue;
            }
            if !part.is_mixed || source.ordered_topic(&part.topic, part.queue_id).is_some() {
                groups.pass_deleted(
                    self.group,
                    self.topic,
                    (&part.topic, part.queue_id),
                    &selected,
                );
            }
            groups.with_queue(self.group, &part.topic, part.queue_id, |queue| {
                count += selected.runs().map(|run| queue.delete(run)).sum::<u64>();
                if self.set == JobSet::Retrying {
                    count += selected.runs().map(|run| queue.delete_retried(&run)).sum::<u64>();
                }
                if self.set == JobSet::Ready && !reads_jobs {
                    // The offset of the group must also pass what is deleted or revoked.
                    queue.finish(0..selected.end());
                }
            });
        }
        Ok(count)
    }
}
