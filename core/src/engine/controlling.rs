//! Finds and cancels jobs in any state. `purging.rs` revokes all jobs of a topic.
//!
//! The locks are taken in this order: job table, clock, groups.

use cairnlog_log::MessageView;
use cairnlog_log::internals::{check_topic, find_at};

use super::Engine;
use crate::backend::Controlling;
use crate::collections::OrderedSet;
use crate::delivery::delay::{self, Cancellation, SeriesBy};
use crate::delivery::group::{Groups, MessageState};
use crate::files::codec::RecordView;
use crate::job_types::jobs::JobState;
use crate::jobs::{GroupStates, Identity, JobProperties, RecordState, Revocation, Table, check_id};
use crate::runtime::error::{Error, Result};
use crate::state::ConsumerOffsets;
use crate::state::consumer_offsets::check_group;
use crate::types::message::Message;
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC, retry_topics};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl GroupStates for Groups {
    fn consumer_offsets(&self) -> &ConsumerOffsets {
        &self.offsets
    }

    fn is_left_behind(&self, group: &str, topic: &str) -> bool {
        let is_rolled_back = || {
            let earlier = self.offsets.continued_by(group, topic);
            earlier.iter().any(|other| self.has_members_in(other, topic))
        };
        let is_continued = !self.offsets.continuers(group, topic).is_empty();
        (is_continued || is_rolled_back()) && !self.has_members_in(group, topic)
    }

    fn state_of(&self, group: &str, record: &RecordView<'_>) -> JobState {
        let offset = record.queue_offset().get();
        let finished =
            self.offsets.finished_before_start(group, &record.topic(), record.queue_id());
        if finished.is_some_and(|finished| finished.contains(offset)) {
            return JobState::Finished;
        }
        match self.with_queue(group, &record.topic(), record.queue_id(), |it| it.state(offset)) {
            MessageState::Ready => JobState::Ready,
            MessageState::Running => JobState::Running,
            MessageState::Done => JobState::Finished,
        }
    }
}

impl Controlling for Engine {
    fn job_state(&self, group: &str, id: &str) -> Result<JobState> {
        self.writer.log.check_readable()?;
        let jobs = self.writer.jobs()?;
        check_group(group)?;
        self.commit_appends();
        if let Some(found) = jobs.with(|table| jobs.state_in_group(table, id, group))? {
            return Ok(found.state);
        }
        Ok(if self.has_result(group, id)? { JobState::Finished } else { JobState::Unknown })
    }

    fn cancel_ready(&self, topic: &str, key: &str) -> Result<u64> {
        self.cancel_waiting(Cancellation::new(topic, key, None))
    }

    fn cancel_job(&self, id: &str) -> Result<bool> {
        Ok(self.cancel_job_for(None, id)? > 0)
    }

    fn purge_topic(&self, topic: &str) -> Result<()> {
        self.purge(topic, None).map(drop)
    }

    fn delete_topic(&self, topic: &str) -> Result<bool> {
        self.delete(topic, None)
    }
}

impl Engine {
    /// Fails if the store cannot append the control record that revokes jobs of a topic.
    pub(super) fn check_revocation(&self, topic: &str) -> Result<()> {
        self.check_steering().and(check_topic(topic))
    }

    /// Fails if an operator cannot change the jobs of this store. A full disk does not refuse that.
    pub(super) fn check_steering(&self) -> Result<()> {
        self.writer.log.check_writable(&Message::new(TIMER_TOPIC, b"0"))?;
        self.writer.log.check_open()?;
        self.check_has_jobs()?;
        self.cleaner.make_room();
        Ok(())
    }

    /// Brings all messages that were appended so far into their queues and into the key index.
    pub(super) fn dispatch_appended(&self) -> Result<()> {
        let end = self.commit_appends();
        self.sync_for_readers(end)?;
        self.dispatching()?.dispatcher.dispatch_to(end)
    }

    /// Like [`Controlling::cancel_ready`].
    pub(crate) fn cancel_waiting(&self, call: Cancellation<'_>) -> Result<u64> {
        self.check_revocation(call.topic)?;
        let mut ids = self.ids_with_key(call.topic, call.key)?;
        ids.retain(|id| *id < call.before);
        self.revoke(call, &ids, false)
    }

    /// Like [`Controlling::cancel_job`]. One record gets the mark of `sender` and the flag 0.
    pub(crate) fn cancel_job_for(&self, sender: Option<&str>, id: &str) -> Result<u64> {
        self.check_steering().and(check_id(id))?;
        self.dispatch_appended()?;
        let records = self.writer.jobs()?.with(|table| table.records_with(id))?;
        let Some(record) = records.first().map(MessageView::record) else { return Ok(0) };
        let call = Cancellation::new(Identity::of(&record).topic, id, sender);
        self.revoke(call, &OrderedSet::new(), true)
    }

    /// Revokes the jobs with these ids, and those that a key or an id names in the job table.
    /// Running jobs count only if the call `stops` them.
    fn revoke(&self, call: Cancellation<'_>, ids: &OrderedSet<u64>, stops: bool) -> Result<u64> {
        let writer = &self.writer;
        let jobs = writer.jobs()?;
        let end = writer.log.files().published();
        let mut count = 0;
        writer.with_job_table_and_time(|table, now_ms| {
            self.check_room_to_cancel(table, call.topic, ids)?;
            count += delay::cancel(writer, table, call, SeriesBy::ScheduledRun)?;
            jobs.begin_revocation();
            for id in ids.iter().copied().chain(table.find_id(call.key)?) {
                jobs.read_new_records(table)?;
                let states = jobs.states_in_topic(table, id, call.topic)?;
                let revocation = revocation_of(table, call.topic, &states, stops)?;
                let Some(mut revocation) = revocation else { continue };
                let counts = stops || !is_running(&states);
                let sender = if counts { call.sender } else { None };
                writer.write_revocation(sender, &revocation, now_ms)?;
                if self.end_records(table, &states, &mut revocation)? {
                    count += u64::from(counts);
                } else {
                    revocation.hold_key(table)?;
                    writer.after_change(writer.write_revocation(None, &revocation, now_ms))?;
                    count += u64::from(stops);
                }
            }
            Ok(())
        })?;
        if self.writer.log.files().published() > end {
            self.flush()?;
            // An orderly queue can have waited for these jobs.
            self.dispatching()?.dispatcher.interrupt();
        }
        Ok(count)
    }

    fn check_room_to_cancel(
        &self,
        table: &mut Table,
        topic: &str,
        ids: &OrderedSet<u64>,
    ) -> Result<()> {
        if self.writer.check_room(ids.len() as u64, 0).is_ok() {
            return Ok(());
        }
        let mut unfinished = 0;
        for id in ids {
            let states = self.writer.jobs()?.states_in_topic(table, *id, topic)?;
            unfinished += u64::from(states.iter().any(RecordState::is_unfinished));
        }
        self.writer.check_room(unfinished, 0)
    }

    /// Whether the job of a delivery was cancelled or purged.
    pub(crate) fn is_revoked(&self, record: PhysicalOffset, job: u64) -> Result<bool> {
        let Some(message) = self.find_delivered(record, job)? else { return Ok(false) };
        self.writer.jobs()?.is_revoked(&message.record())
    }

    /// Whether `cancel_job` has cancelled the job of a delivery.
    pub(crate) fn must_stop(&self, record: PhysicalOffset, job: u64) -> Result<bool> {
        let Some(message) = self.find_delivered(record, job)? else { return Ok(false) };
        self.writer.jobs()?.must_stop(&message.record())
    }

    /// The record of a delivery, or the newest one of its job if retention has moved it.
    fn find_delivered(&self, record: PhysicalOffset, job: u64) -> Result<Option<MessageView>> {
        self.writer.log.check_readable()?;
        let jobs = self.writer.jobs()?;
        match find_at(self.writer.log.files(), record.get()) {
            None => jobs.with(|table| table.delivered(record, job)),
            found => Ok(found),
        }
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
        let log = self.writer.log.files();
        let mut found: Vec<_> = timed.iter().filter_map(|job| find_at(log, job.offset)).collect();
        self.dispatch_appended()?;
        let groups = self.all_groups()?.consumers_of(topic).into_iter();
        let retries = groups.flat_map(|group| retry_topics(&group));
        if has_index {
            for searched_topic in retries.chain([topic.to_owned()]) {
                found.extend(self.readable.records_with_key(&searched_topic, key, usize::MAX)?);
            }
        }
        let found = found.iter().map(|message| Identity::of(&message.record()));
        Ok(found.filter(|job| job.topic == topic).map(|job| job.id).collect())
    }

    /// Ends the records of a revoked job that are ready or wait, so that offsets, brokers and
    /// retention know it. Returns false if a consumer has taken one meanwhile, which the revocation
    /// then names.
    fn end_records(
        &self,
        table: &Table,
        states: &[RecordState],
        revocation: &mut Revocation,
    ) -> Result<bool> {
        let groups = self.all_groups()?;
        let mut is_taken = false;
        for one in states.iter().filter(|one| one.is_unfinished()) {
            let record = one.message.record();
            let offsets = one.queue_offsets();
            match (&*record.topic(), &one.group) {
                (TIMER_TOPIC, _) => {
                    if let Some(row) = table.at(record.physical_offset().get())? {
                        let marked = self.writer.write_cancellation(table, row, None);
                        self.writer.after_change(marked)?;
                    }
                }
                // The control record ends this row. Brokers have no marker for it.
                (SCHEDULE_TOPIC, _) => {}
                (topic, Some(group)) => groups.with_queue(group, topic, record.queue_id(), |it| {
                    if one.state == JobState::Ready
                        && it.state(offsets.start) != MessageState::Ready
                    {
                        revocation.add_running(group, (topic, record.queue_id()), offsets.clone());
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

/// The control record that cancels a job. `None` if the job is finished or of another topic, or if
/// an earlier control record has asked for the same.
pub(super) fn revocation_of(
    table: &Table,
    topic: &str,
    states: &[RecordState],
    stops: bool,
) -> Result<Option<Revocation>> {
    let mut revocation = Revocation::new(topic);
    revocation.stops = stops;
    for one in states {
        let record = one.message.record();
        let offsets = one.queue_offsets();
        let identity = Identity::of(&record);
        let may_finish = one.state == JobState::Running && !table.must_stop(&record)?;
        if let Some(group) = &one.group {
            let queue = (&*record.topic(), record.queue_id());
            if may_finish {
                revocation.add_running(group, queue, offsets.clone());
            } else if one.state == JobState::Finished {
                revocation.spare(group, queue, offsets.clone());
            }
        }
        if identity.group.is_none() && !one.is_delayed() {
            revocation.queued.push((record.queue_id(), offsets.start, offsets.end));
        }
        if !one.is_unfinished() || identity.topic != topic {
            continue;
        }
        if !table.is_revoked(&record)? {
            revocation.ids.push(identity.id);
            let key = JobProperties::of(&record).unique_key();
            revocation.key = key.map(|key| String::from_utf8_lossy(key).into_owned());
        } else if stops && may_finish {
            revocation.ids.push(identity.id);
        }
    }
    if is_running(states) {
        revocation.hold_key(table)?;
    }
    revocation.ids.dedup();
    revocation.queued.dedup();
    Ok((!revocation.ids.is_empty()).then_some(revocation))
}
