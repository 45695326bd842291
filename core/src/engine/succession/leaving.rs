//! Lets a group leave topics, and passes its unfinished jobs on to the next group.
//!
//! 1. Its moved jobs and retries return to their topic, unless that still has their first record.
//!    After each of these steps, the group has each job once.
//! 2. One write of the offsets removes the group from the topics, and adds their leftovers. It also
//!    pauses the topics for the group, so that its other workers do not get the remaining retries.
//! 3. These retries are deleted, and the pauses end.
//!
//! So after a failure or a crash, no job is lost, and the call can be repeated.

use cairnlog_log::MessageView;
use cairnlog_log::internals::check_topic;

use super::peer::{Peer, is_single};
use crate::collections::OrderedMap;
use crate::delivery::delay::deliver_now;
use crate::delivery::group::MessageState;
use crate::delivery::group::backlog::dead_letters::Which;
use crate::delivery::group::backlog::{Positions, Selection};
use crate::delivery::group::moves::{MovedJobs, read_to_move, return_to_topic};
use crate::delivery::group::rules::record::{is_copy_of_delivered, queue_offsets};
use crate::engine::Engine;
use crate::engine::steering::Change;
use crate::job_types::jobs::JobSet;
use crate::jobs::Table;
use crate::options::RetentionRule;
use crate::runtime::error::Result;
use crate::state::OffsetSet;
use crate::state::consumer_offsets::{Departure, Leftovers, check_group};
use crate::types::names::{DEAD_LETTER_TOPIC_PREFIX, group_of_failed};
use crate::types::offset::AppendResult;

/// Who gets the unfinished jobs of a group that leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum Successor<'a> {
    /// A group that replaces it now gets all of them.
    Joining,
    /// In a job queue, those wait for the next group that no other group has had.
    Unknown,
    /// This group replaces it, and has all of them already.
    Merged(&'a str),
}

impl Engine {
    pub(in crate::engine) fn keeps_jobs(&self) -> bool {
        self.writer.options.retention_rule == RetentionRule::Jobs
    }

    /// Like [`Store::unsubscribe`](crate::Store::unsubscribe).
    pub(in crate::engine) fn leave_topic(&self, group: &str, topic: &str) -> Result<bool> {
        check_group(group).and(check_topic(topic))?;
        let _paused = self.cleaner.pause();
        let was_known = self.consumes(group, topic)?;
        self.leave_topics(group, &[topic.to_owned()], Successor::Unknown).map(|()| was_known)
    }

    /// Takes topics away from a group. Its dead letters stay. The caller keeps retention from
    /// moving jobs.
    pub(in crate::engine) fn leave_topics(
        &self,
        group: &str,
        topics: &[String],
        successor: Successor<'_>,
    ) -> Result<()> {
        if topics.is_empty() {
            return Ok(());
        }
        let groups = self.all_groups()?;
        self.check_steering()?;
        groups.check_unsubscribed(group, topics)?;
        self.dispatch_appended()?;
        for topic in topics {
            let retries = Selection::own_rows(group, topic)?;
            self.check_room_for_rows(retries, Change::Delete)?;
        }
        // If the offsets cannot be written, the call fails before it has changed a job.
        groups.rewrite_offsets()?;
        let passes_on = self.keeps_jobs() || successor != Successor::Unknown;
        let mut left = Vec::new();
        for topic in topics {
            let has_jobs =
                group_of_failed(topic).is_none() && groups.offsets.consumes(group, topic);
            let departure = if passes_on && has_jobs {
                Some(self.pass_on(group, topic, successor)?)
            } else if has_jobs && self.dead_letters(group)?.count(groups, Which::Of(topic))? > 0 {
                // The workers of its other topics must not get the retry of such a letter.
                Some(Departure { group: group.to_owned(), ..Departure::default() })
            } else {
                None
            };
            left.push((topic.clone(), departure));
        }
        let paused = groups.offsets.paused(group);
        groups.leave_topics(group, &left)?;
        for topic in topics.iter().filter(|it| successor != Successor::Unknown && paused.has(it)) {
            let what = "the pause of a replaced group has ended: its successor gets the jobs";
            tracing::warn!(group, topic, "{what}");
        }
        for topic in topics {
            self.writer.after_change(self.delete_copies(group, topic))?;
        }
        let has_topics = groups.offsets.begun(group).iter().any(|it| group_of_failed(it).is_none());
        if successor != Successor::Unknown && !has_topics {
            groups.offsets.resume(group, None);
        }
        self.save_change()
    }

    /// Deletes the retries and moved jobs of a topic that a group has left, and ends its pause.
    fn delete_copies(&self, group: &str, topic: &str) -> Result<()> {
        let groups = self.all_groups()?;
        self.delete_rows(Selection::own_rows(group, topic)?)?;
        self.dispatch_appended()?;
        let ready = Selection::new(group, topic, JobSet::Ready)?;
        ready.count_queued(self.job_source()?, groups, true, true)?;
        groups.forget_pause(group, topic);
        Ok(())
    }

    /// Remembers which dead letters a group has retried or deleted, before it is deleted.
    pub(in crate::engine) fn keep_dead_letters(&self, group: &str) -> Result<()> {
        let groups = &**self.all_groups()?;
        let topic = format!("{DEAD_LETTER_TOPIC_PREFIX}{group}");
        let queues = groups.ranges_of(&self.writer, &topic);
        if groups.offsets.has(group, &topic) || !queues.is_empty() {
            let mut departure = Departure { group: group.to_owned(), ..Departure::default() };
            for (queue_id, _) in queues {
                let finished = groups.consumed(group, &topic, queue_id).done.into_iter().collect();
                departure.queues.insert(queue_id, Leftovers { finished, ..Leftovers::default() });
            }
            groups.offsets.add_departure(&topic, departure);
        }
        Ok(())
    }

    /// Returns what a group leaves in a topic.
    fn pass_on(&self, group: &str, topic: &str, successor: Successor<'_>) -> Result<Departure> {
        let groups = &**self.all_groups()?;
        let mut others = groups.consumers_of(topic);
        others.retain(|other| other != group && successor == Successor::Unknown);
        let others: Vec<_> =
            others.into_iter().map(|it| Peer::new(groups, it, group, topic)).collect();
        let merged = if let Successor::Merged(name) = successor { Some(name) } else { None };
        let source = self.job_source()?;
        let must_wait = |table: &Table, copy: &MessageView| -> Result<bool> {
            for other in &others {
                if other.has_copy(source, table, copy)? {
                    return Ok(false);
                }
            }
            Ok(merged.is_none())
        };

        // Jobs can still wait since the group has left before.
        let mut queues = groups.offsets.departure(group, topic).unwrap_or_default().queues;
        for (queue_id, range) in groups.ranges_of(&self.writer, topic) {
            let Leftovers { finished, waiting, taken } = queues.entry(queue_id).or_default();
            let mut done = OffsetSet::from_iter(groups.consumed(group, topic, queue_id).done);
            done.insert(0..range.start.get());
            waiting.remove(0..range.start.get());
            if others.is_empty() && merged.is_none() {
                *waiting = waiting.union(&OffsetSet::from(0..range.end.get()).difference(&done));
            }
            *finished = done.difference(waiting);
            *taken = groups.offsets.delivery_state(group, topic, queue_id).taken;
        }
        if !others.is_empty() {
            let ready = Selection::new(group, topic, JobSet::Ready)?;
            ready.for_each_original(source, &groups, &mut |job| {
                if !others.iter().any(|other| other.has(job)) {
                    let offsets = queue_offsets(&job.record().append_result());
                    queues.entry(job.queue_id()).or_default().waiting.insert(offsets);
                }
                Ok(())
            })?;
        }
        self.return_copies(self.moved_jobs(group, topic)?, &must_wait, &mut queues)?;
        let filters = groups.offsets.filters(group, topic);
        let successor = merged.map(str::to_owned);
        Ok(Departure {
            group: group.to_owned(),
            filters,
            passed: groups.offsets.passed(group, topic),
            successor,
            queues,
            ..Departure::default()
        })
    }

    /// Adds the moved jobs and the retries of a group to its leftovers. Appends those to their
    /// topic that must wait, and have no record there.
    fn return_copies(
        &self,
        moved: MovedJobs<'_>,
        must_wait: &dyn Fn(&Table, &MessageView) -> Result<bool>,
        queues: &mut OrderedMap<i32, Leftovers>,
    ) -> Result<()> {
        let MovedJobs { writer, groups, group, topic, .. } = moved;
        let source = self.job_source()?;
        // Adds a job to the leftovers, or else returns that it needs a new record.
        let mut needs_record = |table: &Table, copy: &MessageView| -> Result<bool> {
            let waits = must_wait(table, copy)?;
            if let Some(record) = source.record_in_topic(table, topic, copy)?.filter(is_single) {
                add_unfinished(queues, copy, &record.record().append_result(), waits);
            } else if waits {
                return Ok(true);
            } else if let Some((queue_id, offset)) = source.first_place(copy) {
                queues
                    .entry(queue_id)
                    .or_default()
                    .finished
                    .remove(offset..offset.saturating_add(1));
            }
            Ok(false)
        };
        self.change_rows(Selection::own_rows(group, topic)?, |table, rows, now_ms| {
            for (row, retry) in rows {
                if needs_record(table, retry)? {
                    moved.check_room(1, row.size_bytes.into())?;
                    deliver_now(writer, table, *row, &retry.record(), now_ms, None)?;
                }
            }
            Ok(())
        })?;
        self.dispatch_appended()?;

        let mut returning = Vec::new();
        let mut bytes = 0;
        let ready = Selection::new(group, topic, JobSet::Ready)?;
        ready.for_each_copy(self.job_source()?, &groups, &mut |copy| {
            if source.jobs.with(|table| needs_record(table, copy))? {
                returning.push(copy.physical_offset());
                bytes += u64::from(copy.size_bytes());
            }
            Ok(())
        })?;
        if returning.is_empty() {
            return Ok(());
        }
        moved.check_room(returning.len(), bytes)?;
        groups.expect_copies(topic, Some(group), writer.log.files().published())?;
        for record in returning {
            if let Some(copy) = read_to_move(writer, record)?
                && let Some(appended) = return_job(moved, &copy)?
            {
                groups.pass_repeats(topic, &[appended]);
                if let Some((queue_id, offset)) = source.first_place(&copy) {
                    let first = offset..offset.saturating_add(1);
                    groups.offsets.move_leftover(topic, queue_id, first, queue_offsets(&appended));
                }
                add_unfinished(queues, &copy, &appended, true);
            }
        }
        Ok(())
    }
}

/// Records that a record in the topic stands for a moved job or a retry, and whether it `waits`.
pub(super) fn add_unfinished(
    queues: &mut OrderedMap<i32, Leftovers>,
    copy: &MessageView,
    record: &AppendResult,
    waits: bool,
) {
    let Leftovers { finished, waiting, taken } = queues.entry(record.queue_id).or_default();
    finished.remove(queue_offsets(record));
    if waits {
        waiting.insert(queue_offsets(record));
    }
    if copy.reconsume_times() > 0 || is_copy_of_delivered(&copy.topic(), copy) {
        taken.insert(queue_offsets(record));
    }
}

/// Appends a job to its topic, and ends its record in the retry topic. `None` if it is not ready.
fn return_job(moved: MovedJobs<'_>, copy: &MessageView) -> Result<Option<AppendResult>> {
    let MovedJobs { writer, groups, group, topic, .. } = moved;
    let queue_id = moved.queue_id_of(copy);
    let index = copy.queue_offset().get();
    writer.jobs()?.with(|table| {
        if table.is_revoked(&copy.record())? {
            return Ok(None);
        }
        let clock = writer.clock_steps.hold();
        let appended = groups.with_queue(group, &copy.topic(), copy.queue_id(), |position| {
            if position.state(index) != MessageState::Ready {
                return Ok(None);
            }
            position
                .replace(writer, index, |_| return_to_topic(writer, &clock, copy, topic, queue_id))
                .map(Some)
        })?;
        if let Some(appended) = appended {
            writer.keep_file_in_rebuilds(table, appended, clock.now_ms)?;
        }
        Ok(appended)
    })
}
