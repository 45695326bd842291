//! Pauses groups, runs jobs before their time, and retries or deletes the jobs of one topic.

use cairnlog_log::MessageView;
use cairnlog_log::internals::{check_topic, find_at};

use super::Engine;
use crate::backend::Steering;
use crate::delivery::delay::{deliver_now, skip_run};
use crate::delivery::group::backlog::Selection;
use crate::delivery::group::backlog::dead_letters::Which;
use crate::delivery::group::rules::record::was_there;
pub(crate) use crate::job_types::jobs::JobChange as Change;
use crate::job_types::jobs::{Effect, JobQuery, JobSet, JobState};
use crate::jobs::{ANY_JOB, Identity, Job, JobProperties, Revocation, Table, check_id};
use crate::runtime::error::{Error, Result};
use crate::state::consumer_offsets::{Skip, check_group};
use crate::types::names::is_retry_topic;
use crate::types::status::Status;

/// Others get the lock of the job table after this many rows are changed, or looked at.
const CHANGED_PER_BATCH: usize = if cfg!(test) { 3 } else { 256 };
const SEEN_PER_BATCH: usize = 16 * CHANGED_PER_BATCH;
/// One control record deletes many retries. So many of them take the room of one cancellation.
const RETRIES_PER_CHANGE: usize = 32;

/// Rows of the job table, each with its record.
type Rows = Vec<(Job, MessageView)>;

impl Steering for Engine {
    fn pause(&self, group: &str, topic: Option<&str>) -> Result<()> {
        self.set_paused(group, topic, true)
    }

    fn resume(&self, group: &str, topic: Option<&str>) -> Result<()> {
        self.set_paused(group, topic, false)
    }

    fn run_now(&self, group: &str, id: &str) -> Result<bool> {
        self.run_now_for(None, group, id)
    }

    fn run_series_now(&self, topic: &str, key: &str) -> Result<bool> {
        self.run_series_now_for(None, topic, key)
    }

    fn skip_run(&self, id: &str) -> Result<bool> {
        self.skip_run_for(None, id)
    }

    fn forget_filter(&self, group: &str, topic: &str, filter: &str) -> Result<bool> {
        let ready = Selection::new(group, topic, JobSet::Ready)?;
        let groups = self.all_groups()?;
        self.check_steering()?;
        let _paused = self.cleaner.pause_moves();
        self.dispatch_appended()?;
        if !groups.forget_filter(&self.writer, group, topic, filter)? {
            return Ok(false);
        }
        self.dispatching()?.dispatcher.interrupt();
        // If this fails, consumers skip the jobs.
        self.writer.after_change(ready.skip_unwanted(self.job_source()?, groups))?;
        self.writer.endings.notify(|| ANY_JOB);
        self.save_change().map(|()| true)
    }

    fn retry_jobs(&self, jobs: JobQuery<'_>, before: Option<u64>) -> Result<u64> {
        self.change_jobs(jobs, Change::Retry, before.unwrap_or(u64::MAX))
    }

    fn delete_jobs(&self, jobs: JobQuery<'_>, before: Option<u64>) -> Result<u64> {
        self.change_jobs(jobs, Change::Delete, before.unwrap_or(u64::MAX))
    }

    fn cancel_jobs(&self, jobs: JobQuery<'_>, before: Option<u64>) -> Result<u64> {
        self.change_jobs(jobs, Change::Cancel, before.unwrap_or(u64::MAX))
    }

    fn count_changes(&self, jobs: JobQuery<'_>, change: Change, before: u64) -> Result<u64> {
        self.change_selected(jobs, change, Effect::OnlyCount, before)
    }

    fn unsubscribe(&self, group: &str, topic: &str) -> Result<bool> {
        self.leave_topic(group, topic)
    }
}

impl Engine {
    pub(crate) fn has_filter(&self, group: &str, topic: &str, filter: &str) -> Result<bool> {
        Ok(!self.all_groups()?.filters_named(group, topic, filter).is_empty())
    }

    pub(crate) fn consumes(&self, group: &str, topic: &str) -> Result<bool> {
        Ok(self.all_groups()?.offsets.consumes(group, topic))
    }

    fn set_paused(&self, group: &str, topic: Option<&str>, pauses: bool) -> Result<()> {
        let groups = self.all_groups()?;
        self.check_steering().and(check_group(group)).and(topic.map_or(Ok(()), check_topic))?;
        groups.set_paused(group, topic, pauses)?;
        self.dispatching()?.dispatcher.interrupt();
        Ok(())
    }

    /// Saves the offsets and the topics after a change. If that fails, a service tries again.
    pub(super) fn save_change(&self) -> Result<()> {
        let groups = self.all_groups()?;
        self.writer.after_change(groups.persist().inspect_err(|_| groups.changed()))
    }

    /// Makes what a call has appended durable, and lets the next poll find it.
    pub(super) fn publish_changes(&self, log_end_before: u64) -> Result<()> {
        if self.writer.log.files().published() > log_end_before {
            self.flush()?;
        }
        self.writer.after_change(self.dispatch_appended())?;
        self.writer.endings.notify(|| ANY_JOB);
        self.dispatching().map(|dispatching| dispatching.dispatcher.interrupt())
    }

    /// Like [`Steering::run_now`]. The first record that it appends gets the mark of `sender`.
    pub(crate) fn run_now_for(
        &self,
        mut sender: Option<&str>,
        group: &str,
        id: &str,
    ) -> Result<bool> {
        self.check_steering().and(check_group(group))?;
        let writer = &self.writer;
        let groups = self.all_groups()?;
        let end = self.commit_appends();
        let has_waited = writer.with_job_table_and_time(|table, now_ms| {
            let mut has_waited = false;
            for found in writer.jobs()?.states_of_items(table, id, group)? {
                let record = found.message.record();
                match (found.state, table.at(record.physical_offset().get())?) {
                    (JobState::Scheduled, Some(row)) => {
                        deliver_now(writer, table, row, &record, now_ms, sender.take())?;
                        has_waited = true;
                    }
                    (JobState::Ready, _) => {
                        let is_own = |topic: &str, queue_id, offset| {
                            (topic, queue_id) == (&*record.topic(), record.queue_id())
                                && found.queue_offsets().contains(&offset)
                        };
                        let now = writer.clock.now();
                        has_waited |= groups.count_backoffs(group, is_own, now, true) > 0;
                    }
                    _ => {}
                }
            }
            Ok(has_waited)
        })?;
        self.publish_changes(end).map(|()| has_waited)
    }

    /// Like [`Engine::run_now_for`], for the series with a key.
    pub(crate) fn run_series_now_for(
        &self,
        sender: Option<&str>,
        topic: &str,
        key: &str,
    ) -> Result<bool> {
        self.check_revocation(topic)?;
        let writer = &self.writer;
        let end = self.commit_appends();
        let is_found = writer.with_job_table_and_time(|table, now_ms| {
            let run =
                table.of_series(topic, key.as_bytes())?.into_iter().max_by_key(|it| it.due_ms);
            let run = run.and_then(|run| Some((run, find_at(writer.log.files(), run.offset)?)));
            let Some((run, message)) = run else { return Ok(false) };
            deliver_now(writer, table, run, &message.record(), now_ms, sender).map(|()| true)
        })?;
        self.publish_changes(end).map(|()| is_found)
    }

    /// Like [`Steering::skip_run`]. The first record that it appends gets the mark of `sender`.
    pub(crate) fn skip_run_for(&self, sender: Option<&str>, id: &str) -> Result<bool> {
        self.check_steering().and(check_id(id))?;
        let end = self.commit_appends();
        let is_skipped = skip_run(&self.writer, id, sender)?;
        self.publish_changes(end).map(|()| is_skipped)
    }

    /// Retries or deletes the dead letters that were there when the log ended at `began`. Without
    /// an id, these are all of the group. Returns their number.
    pub(crate) fn change_dead_letters(
        &self,
        group: &str,
        id: Option<&str>,
        change: Change,
        began: u64,
    ) -> Result<u64> {
        self.writer.log.check_open()?;
        self.cleaner.make_room();
        let _paused = self.cleaner.pause_moves();
        self.change_letters(group, id.map_or(Which::All, Which::Id), change, began)
    }

    /// Retries or deletes the jobs that were there when the log ended at `began`, and returns their
    /// number.
    pub(crate) fn change_jobs(
        &self,
        jobs: JobQuery<'_>,
        change: Change,
        began: u64,
    ) -> Result<u64> {
        self.change_selected(jobs, change, Effect::Apply, began)
    }

    fn change_selected(
        &self,
        jobs: JobQuery<'_>,
        change: Change,
        effect: Effect,
        began: u64,
    ) -> Result<u64> {
        let JobQuery { group, topic, set, key } = jobs;
        let mut selection = Selection::of(jobs)?;
        let groups = self.all_groups()?;
        let writer = &self.writer;
        self.check_steering()?;
        self.check_change(selection, change)?;
        let change = if change == Change::Cancel { Change::Delete } else { change };
        if set == JobSet::Ready && !selection.has_group() {
            selection.before = began.min(self.commit_appends());
            return self.delete_without_group(selection, effect);
        }
        let mut for_room = 0;
        if (set, change) == (JobSet::Ready, Change::Delete) && self.lacks_room_to_dispatch() {
            selection.before = began;
            for_room = self.delete_dispatched(selection, effect)?;
            if !effect.applies() {
                return Ok(for_room);
            }
        }
        let _paused = self.cleaner.pause_moves();
        let end = self.commit_appends();
        selection.before = began.min(end);
        if change == Change::Delete && matches!(set, JobSet::Ready | JobSet::Retrying) {
            self.dispatch_appended()?;
        }
        if effect.applies()
            && (set, change) == (JobSet::Ready, Change::Delete)
            && (self.keeps_jobs() || groups.offsets.start(group, topic).is_some())
            && groups.offsets.consumes(group, topic)
        {
            self.remember_deletion(selection)?;
        }
        if effect.applies() && matches!(set, JobSet::Retrying | JobSet::Scheduled) {
            self.check_room_for_rows(selection, change)?;
        }
        let letters = key.map_or(Which::Of(topic), |key| Which::WithKey { topic, key });
        let mut count = match (set, change) {
            (JobSet::Dead, _) if !effect.applies() => {
                self.dead_letters(group)?.before(selection.before).count(groups, letters)
            }
            (JobSet::Dead, _) => self.change_letters(group, letters, change, selection.before),
            (JobSet::Ready, _) => Ok(0),
            _ if !effect.applies() => self.change_rows(selection, |_, _, _| Ok(())),
            (_, Change::Delete | Change::Cancel) => self.delete_rows(selection),
            (_, Change::Retry) => self.change_rows(selection, |table, rows, now_ms| {
                rows.iter().try_for_each(|(row, message)| {
                    deliver_now(writer, table, *row, &message.record(), now_ms, None)
                })
            }),
        }?;
        match (set, change) {
            (JobSet::Ready | JobSet::Retrying, Change::Delete) => {
                // A retry can have become due meanwhile.
                writer.after_change(self.dispatch_appended())?;
                count +=
                    selection.count_queued(self.job_source()?, groups, effect.applies(), false)?;
                self.save_change()?;
            }
            (JobSet::Retrying | JobSet::Scheduled, Change::Retry) => {
                let is_meant = |own: &str, queue_id, offset| {
                    let failed = || groups.message_at(writer.log.files(), own, queue_id, offset);
                    let is_of_topic = own == topic
                        || failed().is_some_and(|it| Identity::of(&it.record()).topic == topic);
                    is_of_topic
                        && key.is_none_or(|key| failed().is_some_and(|it| it.record().has_key(key)))
                };
                count +=
                    groups.count_backoffs(group, is_meant, writer.clock.now(), effect.applies());
            }
            _ => {}
        }
        self.publish_changes(end).map(|()| for_room + count)
    }

    /// Whether this is a job queue whose queues cannot be written, because the disk is full.
    pub(super) fn lacks_room_to_dispatch(&self) -> bool {
        let is_for_space =
            |error: Error| [Status::DiskFull, Status::DispatchBlocked].contains(&error.status());
        self.keeps_jobs()
            && self.writer.space.is_refusing()
            && self.dispatch_appended().is_err_and(is_for_space)
    }

    /// Deletes the ready jobs that are in their queues, and frees their files. So a disk that is
    /// completely full gets the room to dispatch the others.
    pub(super) fn delete_dispatched(
        &self,
        mut ready: Selection<'_>,
        effect: Effect,
    ) -> Result<u64> {
        let groups = self.all_groups()?;
        let paused = self.cleaner.pause_moves();
        ready.before = ready.before.min(self.dispatching()?.dispatcher.dispatched().get());
        if effect.applies() {
            self.remember_deletion(ready)?;
        }
        let count = ready.count_queued(self.job_source()?, groups, effect.applies(), false)?;
        drop(paused);
        if effect.applies() {
            self.cleaner.remove_expired()?;
        }
        Ok(count)
    }

    /// Records that the ready jobs of a group will not count as finished.
    fn remember_deletion(&self, ready: Selection<'_>) -> Result<()> {
        let Selection { group, topic, key, before: end, .. } = ready;
        let groups = &**self.all_groups()?;
        // Reading the jobs takes time. If all are deleted, it matters only to another group that
        // has them.
        if key.is_none() && groups.consumers_of(topic).len() < 2 {
            groups.offsets.mark_skipped(group, topic, end);
            return Ok(());
        }
        let mut oldest = end;
        let mut visit = |job: &MessageView| {
            oldest = oldest.min(Identity::of(&job.record()).id);
            Ok(())
        };
        ready.for_each_original(self.job_source()?, &groups, &mut visit)?;
        ready.for_each_copy(self.job_source()?, &groups, &mut visit)?;
        if key.is_none() || oldest < end {
            let key = key.map(str::to_owned);
            let skip = Skip { offsets: oldest..end, key, ..Skip::default() };
            groups.offsets.remember_skip(group, topic, skip);
        }
        Ok(())
    }

    fn check_change(&self, selection: Selection<'_>, change: Change) -> Result<()> {
        let Selection { group, topic, set, .. } = selection;
        let groups = self.all_groups()?.consumers_of(topic);
        let other = groups.iter().find(|other| *other != group);
        let (what, advice) = match (set, change, other) {
            (JobSet::Ready | JobSet::Running, Change::Retry, _) => (
                format!("{} jobs do not wait", set.name()),
                "name the state scheduled, retrying or dead",
            ),
            (JobSet::Running, ..) => {
                ("running jobs cannot be deleted".to_owned(), "cancel each one by its id")
            }
            (JobSet::Ready, ..) if selection.has_group() && !self.consumes(group, topic)? => (
                format!("group {group} has had no consumer for topic {topic}"),
                "cancel the jobs, or purge the topic",
            ),
            (JobSet::Scheduled, Change::Delete, Some(other)) => (
                format!("the scheduled jobs of topic {topic} are also for group {other}"),
                "cancel them for all groups, or delete only the retrying ones",
            ),
            _ => return Ok(()),
        };
        Err(Error::new(Status::InvalidArgument, what).advise(advice))
    }

    pub(super) fn check_room_for_rows(
        &self,
        selection: Selection<'_>,
        change: Change,
    ) -> Result<()> {
        let mut changes = 0;
        let mut copied_bytes = 0;
        self.change_rows(selection, |table, rows, _| {
            let is_retry = |row: &Job| is_retry_topic(table.summary.topics.name(row.topic));
            let retries = rows.iter().filter(|(row, _)| is_retry(row)).count();
            match change {
                Change::Retry => {
                    changes += rows.len();
                    copied_bytes += rows.iter().map(|it| u64::from(it.0.size_bytes)).sum::<u64>();
                }
                Change::Delete | Change::Cancel => {
                    changes += rows.len() - retries + retries.div_ceil(RETRIES_PER_CHANGE);
                }
            }
            Ok(())
        })?;
        self.writer.check_room(changes as u64, copied_bytes)
    }

    /// Ends the wait of scheduled jobs. A retry ends only for its group.
    pub(super) fn delete_rows(&self, selection: Selection<'_>) -> Result<u64> {
        self.delete_rows_if(selection, &|_| true)
    }

    /// Like [`Self::delete_rows`], for some of the selected jobs. It counts all of them.
    pub(super) fn delete_rows_if(
        &self,
        selection: Selection<'_>,
        is_meant: &dyn Fn(&MessageView) -> bool,
    ) -> Result<u64> {
        self.change_rows(selection, |table, rows, now_ms| {
            let mut retries = Revocation::new(selection.topic);
            for (row, _) in rows.iter().filter(|(_, job)| is_meant(job)) {
                if is_retry_topic(table.summary.topics.name(row.topic)) {
                    retries.ids.push(row.offset)
                } else {
                    self.writer.write_cancellation(table, *row, None)?
                }
            }
            if retries.ids.is_empty() {
                Ok(())
            } else {
                self.writer.write_revocation(None, &retries, now_ms)
            }
        })
    }

    /// Calls `change` with the selected rows that wait now, except the runs of series. Returns
    /// their number. A job that fails again meanwhile is left alone.
    pub(super) fn change_rows(
        &self,
        selection: Selection<'_>,
        mut change: impl FnMut(&mut Table, &Rows, i64) -> Result<()>,
    ) -> Result<u64> {
        let source = self.job_source()?;
        let end = selection.before.min(self.commit_appends());
        let is_meant = |message: &MessageView| {
            was_there(message, end) && JobProperties::of(&message.record()).every.is_none()
        };
        let mut next = source.jobs.may_have_jobs().then_some(0);
        let mut count = 0;
        while let Some(from) = next {
            next = self.writer.with_job_table_and_time(|table, now_ms| {
                let mut rows = Rows::new();
                let mut next = None;
                for (seen, row) in table.by_offset(from..u64::MAX).enumerate() {
                    let row = row?;
                    if seen == SEEN_PER_BATCH || rows.len() == CHANGED_PER_BATCH {
                        next = Some(row.offset);
                        break;
                    }
                    let message = selection.record_of(source, table, row)?;
                    rows.extend(message.filter(is_meant).map(|it| (row, it)));
                }
                change(table, &rows, now_ms)?;
                count += rows.len() as u64;
                Ok(next)
            })?;
        }
        Ok(count)
    }
}
