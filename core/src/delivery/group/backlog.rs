//! Counts the jobs of groups, in the process that writes the store and in a reader alike.
//!
//! Jobs move while they are counted. Each move first appends a record, and then ends the old one.
//! So a count first reads which records have ended, and only then which records the log has. It can
//! find a moving job twice, but it cannot miss one.
//!
//! The modules below also list these jobs. `moved.rs` finds those that retention has moved.
//! `dead_letters.rs` finds, retries and deletes dead letters. `outcome.rs` finds what became of a
//! job.
//!
//! The queues of a topic and those with its moved jobs are counted by their offsets. Only retries
//! and dead letters are read, because only their records tell their topic.

mod blocking;
mod contents;
pub(crate) mod dead_letters;
mod filters;
mod lists;
mod located;
pub(super) mod moved;
pub(crate) mod outcome;
mod positions;
mod selection;
mod snapshot;

use std::ops::Range;
use std::time::Duration;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{check_topic, find_at};

use contents::Contents;
pub use filters::{FilterBacklog, GroupFilter};
pub use located::{JobInfo, JobPage};
pub(crate) use located::{Located, LocatedPage, until_read};
use positions::{Consumed, without};
pub(crate) use positions::{Positions, SavedPositions};
pub(crate) use selection::Selection;
pub(crate) use snapshot::Snapshot;

use super::rules::record::{
    first_topic, has_failed_jobs_of, is_of_failed_messages, queued_ms, topics_with_jobs,
};
use crate::collections::{OrderedMap, OrderedSet};
use crate::files::codec::properties::{PROPERTY_REAL_TOPIC, PROPERTY_RESULT};
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::job_types::jobs::{Backlog, GroupBacklog};
use crate::jobs::{Job, Jobs};
use crate::runtime::error::Result;
use crate::state::Topics;
use crate::state::consumer_offsets::check_group;
use crate::types::names::{
    CHECK_MAX_TIME_TOPIC, DEAD_LETTER_TOPIC_PREFIX, LIGHT_QUEUE_PREFIX, SCHEDULE_TOPIC,
    SYSTEM_TOPIC_PREFIX, group_of_retries,
};
use positions::GroupPositions;
use selection::is_only_snoozed;

/// How often a count begins at most. It begins again if the log files change meanwhile.
pub(crate) const MAX_COUNTS: usize = 16;
/// The number of records that are checked together for being revoked.
const RECORDS_AT_ONCE: usize = 1024;

/// The parts of a store in which jobs are found.
#[derive(Clone, Copy)]
pub(crate) struct JobSource<'a> {
    pub(crate) log: &'a MappedFileQueue,
    pub(crate) queues: &'a ConsumeQueues,
    pub(crate) jobs: &'a Jobs,
    /// Tells what each queue of a retry topic is for.
    pub(crate) settings: &'a Topics,
    /// All records before this physical offset are in their queues.
    pub(crate) dispatched: u64,
}

/// The scheduled jobs.
#[derive(Default)]
struct Timed {
    /// By the topic to which they go.
    counts: OrderedMap<String, u64>,
    /// The physical offsets of the retries.
    retries: Vec<u64>,
}

/// A queue whose jobs are all of one topic.
struct Counted<'a> {
    topic: &'a str,
    queue_id: i32,
    range: Range<u64>,
    consumed: &'a Consumed,
}

/// The counts of one group, by topic.
type Counts = OrderedMap<String, Backlog>;

impl JobSource<'_> {
    /// Counts the jobs of one group or of all, in one topic or in all. The result is sorted, and
    /// ends with the jobs that wait for a group. If retention deletes a log file meanwhile, the
    /// caller must count again.
    pub(crate) fn backlogs<P: Positions>(
        &self,
        group: Option<&str>,
        topic: Option<&str>,
        positions: impl FnOnce() -> Result<P>,
    ) -> Result<Vec<GroupBacklog>> {
        group.map_or(Ok(()), check_group)?;
        topic.map_or(Ok(()), check_topic)?;
        // Do the slow work first. Jobs that are appended and finished between the reading of the
        // positions and the end of the last catch-up count as ready.
        let topics = group.zip(topic).map(|(group, topic)| topics_with_jobs(group, topic));
        let mut contents = Contents::read(*self, topics)?;
        self.timed(topic, &OrderedMap::new())?;
        let positions = positions()?;
        let groups = positions::read(&positions, &contents, group, topic);
        let timed = self.timed(topic, &groups)?;
        contents.catch_up()?;

        let mut counts = OrderedMap::new();
        for (group, positions) in &groups {
            counts.insert(&**group, self.count_queues(&contents, group, positions)?);
        }
        if let Some((group, topic)) = group.zip(topic) {
            let moved = self.moved_for_new_group(&positions, group, topic)?.len() as u64;
            counts.entry(group).or_default().entry(topic.to_owned()).or_default().ready += moved;
        }
        let scheduled = self.count_scheduled(timed, &mut counts)?;
        let offsets = positions.offsets();
        let row = |group: Option<&str>, topic: String, counts: Backlog| {
            // A group that has left a topic has a row for its dead letters.
            let has_topic = group.is_none_or(|group| {
                groups.get(group).is_some_and(|topics| topics.contains_key(&topic))
            });
            let of_topic = scheduled.get(&topic).filter(|_| has_topic);
            let scheduled = counts.scheduled + of_topic.unwrap_or(&0);
            let paused = group.is_some_and(|group| offsets.paused(group).has(&topic));
            let counts = Backlog { scheduled, paused, ..counts };
            GroupBacklog { group: group.map(str::to_owned), topic, counts }
        };
        let mut rows = Vec::new();
        for (group, counts) in counts {
            rows.extend(counts.into_iter().map(|(topic, counts)| row(Some(group), topic, counts)));
        }
        if group.is_none() {
            let consumed: OrderedSet<_> = groups.values().flat_map(OrderedMap::keys).collect();
            let all: OrderedSet<_> = contents.topics().chain(scheduled.keys()).collect();
            let has_jobs = |topic: &str| is_of_program(topic) && !has_results(&contents, topic);
            let awaits_group =
                |topic: &String| !consumed.contains(&topic) || offsets.has_waiting_leftovers(topic);
            for topic in all.into_iter().filter(|topic| awaits_group(topic) && has_jobs(topic)) {
                let position = |(queue_id, range): (i32, Range<u64>)| {
                    (queue_id, Consumed::for_next_group(offsets, topic, queue_id, range))
                };
                let queues = contents.ranges(topic).map(position).collect();
                let mut row =
                    row(None, topic.clone(), self.count_topic(&contents, topic, &queues)?);
                if consumed.contains(&topic) {
                    row.counts.scheduled = 0;
                }
                rows.extend((row.counts.unfinished() > 0).then_some(row));
            }
        }
        rows.retain(|row| topic.is_none_or(|topic| row.topic == topic));
        Ok(rows)
    }

    /// Asks the job table about a topic, or about all, and about the retries of these groups.
    fn timed(
        &self,
        topic: Option<&str>,
        groups: &OrderedMap<String, GroupPositions>,
    ) -> Result<Timed> {
        if !self.jobs.may_have_jobs() {
            return Ok(Timed::default());
        }
        self.jobs.with(|table| {
            let topics = &table.summary.topics;
            let mut timed = Timed::default();
            let mut numbers = OrderedSet::new();
            let mut count = 0;
            for (name, jobs) in topics.all() {
                match group_of_retries(name) {
                    Some(group) if groups.contains_key(group) => {
                        numbers.extend(topics.number(name));
                        count += jobs as usize;
                    }
                    _ if topic.is_none_or(|topic| topic == name) => {
                        timed.counts.insert(name.to_owned(), jobs);
                    }
                    _ => {}
                }
            }
            let is_other = |job: &Job| !numbers.contains(&job.topic);
            for job in table.by_due().filter(|job| !job.as_ref().is_ok_and(is_other)).take(count) {
                timed.retries.push(job?.offset);
            }
            Ok(timed)
        })
    }

    /// Counts the jobs in the queues of a group, also in those of its retries and dead letters.
    fn count_queues(
        &self,
        contents: &Contents<'_>,
        group: &str,
        positions: &GroupPositions,
    ) -> Result<Counts> {
        let mut counts = Counts::new();
        let (failed, others): (Vec<_>, Vec<_>) =
            positions.iter().partition(|(topic, _)| has_failed_jobs_of(group, topic));
        for (topic, queues) in others {
            counts.insert(topic.clone(), self.count_topic(contents, topic, queues)?);
        }
        for (topic, queues) in failed {
            let is_dead = topic.starts_with(DEAD_LETTER_TOPIC_PREFIX);
            for (queue_id, range) in contents.ranges(topic) {
                let consumed = queues.get(&queue_id).unwrap_or(Consumed::NOTHING);
                if let Some(first) = self.ordered_topic(topic, queue_id) {
                    // The group can have left that topic.
                    let mut sum = counts.get(&first).copied().unwrap_or_default();
                    let queue = Counted { topic, queue_id, range, consumed };
                    self.count_queue(contents, queue, &mut sum)?;
                    if sum.unfinished() > 0 {
                        counts.insert(first, sum);
                    }
                    continue;
                }
                let messages = contents.messages(topic, queue_id, without([range], &consumed.done));
                self.for_each(messages, &mut |message, is_revoked| {
                    let is_running = !is_dead && consumed.is_running(message.queue_offset().get());
                    // A job that is revoked while it runs still finishes.
                    if is_running || !is_revoked {
                        let counts = counts.entry(first_topic(group, topic, message)).or_default();
                        match (is_dead, is_running) {
                            (true, _) => counts.dead += 1,
                            (false, true) => counts.running += 1,
                            (false, false) => {
                                counts.ready += 1;
                                counts.retrying += u64::from(message.reconsume_times() > 0);
                                self.include_age(counts, message);
                            }
                        }
                    }
                    Ok(())
                })?;
            }
        }
        Ok(counts)
    }

    fn include_age(&self, counts: &mut Backlog, ready: &MessageView) {
        let age_ms =
            self.jobs.parts.clock_steps.age_ms(ready.physical_offset().get(), queued_ms(ready));
        let age = Duration::from_millis(age_ms.try_into().unwrap_or(0));
        counts.oldest_ready_age = counts.oldest_ready_age.max(age);
    }

    /// Counts the jobs in the queues of a topic.
    fn count_topic(
        &self,
        contents: &Contents<'_>,
        topic: &str,
        queues: &OrderedMap<i32, Consumed>,
    ) -> Result<Backlog> {
        let mut counts = Backlog::default();
        for (queue_id, range) in contents.ranges(topic) {
            let consumed = queues.get(&queue_id).unwrap_or(Consumed::NOTHING);
            self.count_queue(contents, Counted { topic, queue_id, range, consumed }, &mut counts)?;
        }
        Ok(counts)
    }

    /// Adds the jobs of a queue to the counts. Reads only the first ready one.
    fn count_queue(
        &self,
        contents: &Contents<'_>,
        Counted { topic, queue_id, range, consumed }: Counted<'_>,
        counts: &mut Backlog,
    ) -> Result<()> {
        let length = |ranges: &[Range<u64>]| ranges.iter().map(|it| it.end - it.start).sum::<u64>();
        counts.running += length(&consumed.running);
        let retried = consumed.failed.iter().filter(|offset| consumed.is_running(**offset));
        counts.retrying += retried.count() as u64;
        let ready = without(without([range], &consumed.done), &consumed.running);
        if ready.is_empty() {
            return Ok(());
        }
        let ready = without(ready, &self.revoked_in(contents, topic, queue_id)?);
        counts.ready += length(&ready);
        let is_ready = |offset: &&u64| ready.iter().any(|run| run.contains(offset));
        counts.retrying += consumed.failed.iter().filter(is_ready).count() as u64;
        let first = Vec::from_iter(ready.first().map(|it| it.start..it.start + 1));
        // Damage does not change the counts.
        if let Some(Ok(first)) = contents.messages(topic, queue_id, first).next() {
            self.include_age(counts, &first);
        }
        Ok(())
    }

    /// Adds the retries that wait to the counts of their groups. Returns the number of the other
    /// scheduled jobs by topic, which is the same for each group.
    fn count_scheduled(
        &self,
        timed: Timed,
        groups: &mut OrderedMap<&str, Counts>,
    ) -> Result<OrderedMap<String, u64>> {
        let Timed { counts: mut scheduled, retries } = timed;
        // A record that cannot be read is never delivered.
        let retries = retries.into_iter().filter_map(|offset| find_at(self.log, offset)).map(Ok);
        self.for_each(retries, &mut |message, is_revoked| {
            let topic = message.property(PROPERTY_REAL_TOPIC).unwrap_or_default();
            let group = group_of_retries(&topic);
            match group.and_then(|group| Some((group, groups.get_mut(group)?))) {
                _ if is_revoked => {}
                Some((group, counts)) => {
                    let counts = counts.entry(first_topic(group, &topic, message)).or_default();
                    counts.scheduled += 1;
                    counts.retrying += u64::from(!is_only_snoozed(message));
                }
                None => *scheduled.entry(topic.into_owned()).or_default() += 1,
            }
            Ok(())
        })?;
        Ok(scheduled)
    }

    /// Calls `visit` with each message, and with whether its job was cancelled or purged.
    pub(super) fn for_each(
        &self,
        mut messages: impl Iterator<Item = Result<MessageView>>,
        visit: &mut dyn FnMut(&MessageView, bool) -> Result<()>,
    ) -> Result<()> {
        loop {
            let mut some = messages.by_ref().take(RECORDS_AT_ONCE).collect::<Result<Vec<_>>>()?;
            if some.is_empty() {
                return Ok(());
            }
            let revoked = self.jobs.take_revoked(&mut some, MessageView::record)?;
            revoked.iter().try_for_each(|message| visit(message, true))?;
            some.iter().try_for_each(|message| visit(message, false))?;
        }
    }
}

/// Whether the newest message in each queue of a topic is a result.
fn has_results(contents: &Contents<'_>, topic: &str) -> bool {
    let mut queues = contents.ranges(topic).filter(|(_, range)| !range.is_empty()).peekable();
    queues.peek().is_some()
        && queues.all(|(queue_id, _)| {
            contents
                .newest(topic, queue_id)
                .is_some_and(|it| it.property(PROPERTY_RESULT).is_some())
        })
}

/// Whether a program appends to a topic, and not the store or a broker.
#[must_use]
pub fn is_of_program(topic: &str) -> bool {
    let own = [SYSTEM_TOPIC_PREFIX, "RMQ_SYS_", LIGHT_QUEUE_PREFIX];
    !is_of_failed_messages(topic)
        && !own.iter().any(|prefix| topic.starts_with(prefix))
        && ![SCHEDULE_TOPIC, CHECK_MAX_TIME_TOPIC].contains(&topic)
}
