//! Finds and cancels jobs in any state. `purging.rs` revokes all jobs of a topic.
//!
//! The locks are taken in this order: job table, clock, groups.

use super::Engine;
use crate::backend::Controlling;
use crate::collections::OrderedSet;
use crate::delivery::delay::{self, SeriesBy};
use crate::delivery::group::{Groups, MessageState};
use crate::files::codec::RecordView;
use crate::files::state::consumer_offsets::check_group;
use crate::log::commit_log::{MessageView, check_topic, find_at};
use crate::log::jobs::{
    GroupStates, Identity, JobProperties, RecordState, Revocation, Table, check_id,
};
use crate::runtime::error::{Error, Result};
use crate::types::jobs::JobState;
use crate::types::message::Message;
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC, retry_topics};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl GroupStates for Groups {
    fn groups_of(&self, topic: &str) -> Vec<String> {
        self.consumers_of(topic)
    }

    fn state_of(&self, group: &str, record: &RecordView<'_>) -> JobState {
        let offset = record.queue_offset().get();
        match self.with_queue(group, &record.topic(), record.queue_id(), |it| it.state(offset)) {
            MessageState::Ready => JobState::Ready,
            MessageState::Running => JobState::Running,
            MessageState::Done => JobState::Finished,
        }
    }
}

impl Controlling for Engine {
    fn job_state(&self, group: &str, id: &str) -> Result<JobState> {
        self.writer.check_readable()?;
        let jobs = self.writer.jobs()?;
        check_group(group)?;
        self.commit_log();
        let found = jobs.with(|table| jobs.state_in_group(table, id, group))?;
        Ok(found.map_or(JobState::Unknown, |found| found.state))
    }

    fn cancel_ready(&self, topic: &str, key: &str) -> Result<u64> {
        self.cancel_ready_for(None, topic, key)
    }

    fn cancel_job(&self, id: &str) -> Result<bool> {
        Ok(self.cancel_job_for(None, id)? > 0)
    }

    fn purge_topic(&self, topic: &str) -> Result<()> {
        self.purge(topic).map(drop)
    }

    fn delete_topic(&self, topic: &str) -> Result<bool> {
        self.delete(topic)
    }
}

impl Engine {
    /// Fails if the store cannot append the note that revokes jobs of a topic.
    pub(super) fn check_revocation(&self, topic: &str) -> Result<()> {
        self.check_steering().and(check_topic(topic))
    }

    /// Fails if an operator cannot change the jobs of this store. A full disk does not refuse that.
    pub(super) fn check_steering(&self) -> Result<()> {
        self.writer.check_writable(&Message::new(TIMER_TOPIC, b"0"))?;
        self.writer.log.check_open()?;
        self.check_has_jobs()?;
        self.cleaner.make_room();
        Ok(())
    }

    /// Brings all messages that were appended so far into their queues and into the key index.
    pub(super) fn dispatch_appended(&self) -> Result<()> {
        let end = self.commit_log();
        self.sync_for_readers(end)?;
        self.dispatching()?.dispatcher.dispatch_to(end)
    }

    /// Like [`Controlling::cancel_ready`]. One record of each job that counts gets the mark of
    /// `sender` and the flag 0.
    pub(crate) fn cancel_ready_for(
        &self,
        sender: Option<&str>,
        topic: &str,
        key: &str,
    ) -> Result<u64> {
        self.check_revocation(topic)?;
        self.revoke(sender, (topic, key), &self.ids_with_key(topic, key)?, false)
    }

    /// Like [`Engine::cancel_ready_for`], for the job with an id. It counts also if it is running.
    pub(crate) fn cancel_job_for(&self, sender: Option<&str>, id: &str) -> Result<u64> {
        self.check_steering().and(check_id(id))?;
        self.dispatch_appended()?;
        let records = self.writer.jobs()?.with(|table| table.records_with(id))?;
        let Some(record) = records.first().map(MessageView::record) else { return Ok(0) };
        self.revoke(sender, (Identity::of(&record).topic, id), &OrderedSet::new(), true)
    }

    /// Revokes the jobs with these ids, and those that a key or an id names in the job table.
    fn revoke(
        &self,
        sender: Option<&str>,
        (topic, key): (&str, &str),
        ids: &OrderedSet<u64>,
        counts_running: bool,
    ) -> Result<u64> {
        let (jobs, end) = (self.writer.jobs()?, self.writer.log.queue().published());
        let mut count = 0;
        self.writer.with_jobs(|table, now_ms| {
            count +=
                delay::cancel(&self.writer, table, (topic, key), SeriesBy::ScheduledRun, sender)?;
            jobs.begin_revocation();
            for id in ids.iter().copied().chain(table.find_id(key)?) {
                jobs.read_new_records(table)?;
                let states = jobs.states_in_topic(table, id, topic)?;
                let Some(mut revocation) = revocation_of(table, topic, &states)? else { continue };
                let counts = counts_running || !is_running(&states);
                self.writer.write_revocation(sender.filter(|_| counts), &revocation, now_ms)?;
                if self.end_records(table, &states, &mut revocation)? {
                    count += u64::from(counts);
                } else {
                    self.writer.write_revocation(None, &revocation, now_ms)?;
                    count += u64::from(counts_running);
                }
            }
            Ok(())
        })?;
        if self.writer.log.queue().published() > end {
            self.flush()?;
            // An orderly queue can have waited for these jobs.
            self.dispatching()?.dispatcher.interrupt();
        }
        Ok(count)
    }

    /// Whether the job of a delivery is revoked. Retention can have moved its record.
    pub(crate) fn is_cancelled(&self, record: PhysicalOffset, job: u64) -> Result<bool> {
        self.writer.check_readable()?;
        let jobs = self.writer.jobs()?;
        let found = match find_at(self.writer.log.queue(), record.get()) {
            None => jobs.with(|table| table.records_of(job))?.pop(),
            found => found,
        };
        found.map_or(Ok(false), |message| jobs.is_revoked(&message.record()))
    }

    /// The ids of the jobs of a topic that have a key. Some of them may be finished.
    fn ids_with_key(&self, topic: &str, key: &str) -> Result<OrderedSet<u64>> {
        let has_index = self.dispatching()?.index().is_some();
        if !has_index && check_id(key).is_err() {
            let what = "ready jobs cannot be found by key, because message_index_enable is off";
            return Err(Error::new(Status::InvalidArgument, what).advise("name the id of the job"));
        }
        // The table comes first. A job that leaves it meanwhile is then in the index.
        let timed = self.writer.jobs()?.with(|table| table.with_key(None, key))?;
        let log = self.writer.log.queue();
        let mut found: Vec<_> = timed.iter().filter_map(|job| find_at(log, job.offset)).collect();
        self.dispatch_appended()?;
        let groups = self.all_groups()?.consumers_of(topic).into_iter();
        let retries = groups.flat_map(|group| retry_topics(&group));
        for searched_topic in retries.chain([topic.to_owned()]).filter(|_| has_index) {
            found.extend(self.readable.query_key(&searched_topic, key, 0, i64::MAX, usize::MAX)?);
        }
        let found = found.iter().map(|message| Identity::of(&message.record()));
        Ok(found.filter(|job| job.topic == topic).map(|job| job.id).collect())
    }

    /// Ends the records of a revoked job that are ready or wait, so that offsets, brokers and
    /// retention know it. Returns false if a consumer has taken one meanwhile, which the revocation
    /// then spares.
    fn end_records(
        &self,
        table: &Table,
        states: &[RecordState],
        revocation: &mut Revocation,
    ) -> Result<bool> {
        let (groups, mut is_taken) = (self.all_groups()?, false);
        for one in states.iter().filter(|one| one.is_unfinished()) {
            let (record, offsets) = (one.message.record(), one.queue_offsets());
            match (&*record.topic(), &one.group) {
                (TIMER_TOPIC, _) => {
                    let row = table.at(record.physical_offset().get())?;
                    row.map_or(Ok(()), |job| self.writer.write_cancellation(table, job, None))?;
                }
                // The note ends this row. Brokers have no marker for it.
                (SCHEDULE_TOPIC, _) => {}
                (topic, Some(group)) => groups.with_queue(group, topic, record.queue_id(), |it| {
                    if one.state == JobState::Ready
                        && it.state(offsets.start) != MessageState::Ready
                    {
                        revocation.spare(group, (topic, record.queue_id()), offsets.clone());
                        is_taken = true;
                    }
                    it.finish(offsets);
                }),
                (_, None) => {}
            }
        }
        Ok(!is_taken)
    }
}

fn is_running(states: &[RecordState]) -> bool {
    states.iter().any(|one| one.state == JobState::Running)
}

/// The note that cancels a job. `None` if the job is finished, revoked, or of another topic.
fn revocation_of(table: &Table, topic: &str, states: &[RecordState]) -> Result<Option<Revocation>> {
    let mut revocation = Revocation::new(topic);
    for one in states {
        let (record, offsets) = (one.message.record(), one.queue_offsets());
        let identity = Identity::of(&record);
        if let (JobState::Finished | JobState::Running, Some(group)) = (one.state, &one.group) {
            revocation.spare(group, (&record.topic(), record.queue_id()), offsets.clone());
        }
        if identity.group.is_none() && !one.is_delayed() {
            revocation.queued.push((record.queue_id(), offsets.start, offsets.end));
        }
        if one.is_unfinished() && identity.topic == topic && !table.is_revoked(&record)? {
            revocation.ids.push(identity.id);
            let key = JobProperties::of(&record).unique_key().filter(|_| !is_running(states));
            revocation.key = key.map(|key| String::from_utf8_lossy(key).into_owned());
        }
    }
    revocation.ids.dedup();
    revocation.queued.dedup();
    Ok((!revocation.ids.is_empty()).then_some(revocation))
}
