//! Finds and cancels jobs in any state. `purging.rs` withdraws all jobs of a topic.
//!
//! The locks are taken in this order: job table, clock, groups.

use std::collections::BTreeSet;

use super::Engine;
use crate::backend::Controlling;
use crate::delivery::delay::{self, SeriesBy};
use crate::delivery::group::{Groups, MessageState};
use crate::files::codec::RecordView;
use crate::files::state::consumer_offsets::check_group;
use crate::log::commit_log::{check_topic, find_at};
use crate::log::jobs::{GroupStates, Identity, JobProperties, RecordState, Table, Withdrawal};
use crate::runtime::error::{Error, Result};
use crate::types::jobs::JobState;
use crate::types::message::Message;
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC, retry_topics};
use crate::types::offset::decode_offset_message_id;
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
        if decode_offset_message_id(id).is_none() {
            return Err(Error::new(Status::InvalidArgument, "this is no id of a job")
                .expected("32 or 56 hexadecimal digits", format!("{id:?}")));
        }
        self.commit_log();
        jobs.with(|table| match find_id(table, id)? {
            Some(id) => jobs.state_in_group(table, id, group),
            None => Ok(JobState::Unknown),
        })
    }

    fn cancel_ready(&self, topic: &str, key: &str) -> Result<u64> {
        self.cancel_ready_for(None, topic, key)
    }

    fn purge_topic(&self, topic: &str) -> Result<()> {
        self.purge(topic).map(drop)
    }

    fn delete_topic(&self, topic: &str) -> Result<bool> {
        self.delete(topic)
    }
}

/// The physical offset in the id of the job that has a record with this message id.
fn find_id(table: &Table, id: &str) -> Result<Option<u64>> {
    let Some((host, offset)) = decode_offset_message_id(id) else { return Ok(None) };
    let records = table.records_of(offset.get())?;
    Ok(records.first().and_then(|oldest| {
        let identity = Identity::of(&oldest.record());
        [identity.host, oldest.store_host()].contains(&host).then_some(identity.id)
    }))
}

impl Engine {
    /// Fails if the store cannot append the note that withdraws jobs of a topic.
    pub(super) fn check_withdrawal(&self, topic: &str) -> Result<()> {
        self.writer.check_writable(&Message::new(TIMER_TOPIC, b"0"))?;
        self.writer.log.check_open()?;
        self.check_has_jobs()?;
        self.cleaner.make_room();
        check_topic(topic)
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
        self.check_withdrawal(topic)?;
        let (jobs, ids) = (self.writer.jobs()?, self.ids_with_key(topic, key)?);
        let end = self.writer.log.queue().published();
        let mut count = 0;
        self.writer.with_jobs(|table, now_ms| {
            count +=
                delay::cancel(&self.writer, table, (topic, key), SeriesBy::ScheduledRun, sender)?;
            jobs.begin_withdrawal();
            for id in ids.iter().copied().chain(find_id(table, key)?) {
                jobs.read_new_records(table)?;
                let states = jobs.states_in_topic(table, id, topic)?;
                let Some(mut withdrawal) = withdrawal_of(table, topic, &states)? else { continue };
                let counts = !is_running(&states);
                self.writer.write_withdrawal(sender.filter(|_| counts), &withdrawal, now_ms)?;
                if self.end_records(table, &states, &mut withdrawal)? {
                    count += u64::from(counts);
                } else {
                    self.writer.write_withdrawal(None, &withdrawal, now_ms)?;
                }
            }
            Ok(())
        })?;
        if self.writer.log.queue().published() > end {
            self.flush()?;
        }
        Ok(count)
    }

    /// The ids of the jobs of a topic that have a key. Some of them may be finished.
    fn ids_with_key(&self, topic: &str, key: &str) -> Result<BTreeSet<u64>> {
        let has_index = self.dispatching()?.index().is_some();
        if !has_index && decode_offset_message_id(key).is_none() {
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
        for place in retries.chain([topic.to_owned()]).filter(|_| has_index) {
            found.extend(self.readable.query_key(&place, key, 0, i64::MAX, usize::MAX)?);
        }
        let found = found.iter().map(|message| Identity::of(&message.record()));
        Ok(found.filter(|job| job.topic == topic).map(|job| job.id).collect())
    }

    /// Ends the records of a withdrawn job that are ready or wait, so that offsets, brokers and
    /// retention know it. Returns false if a consumer has taken one meanwhile, which the withdrawal
    /// then spares.
    fn end_records(
        &self,
        table: &Table,
        states: &[RecordState],
        withdrawal: &mut Withdrawal,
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
                        withdrawal.spare(group, (topic, record.queue_id()), offsets.clone());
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

/// The note that cancels a job. `None` if the job is finished, withdrawn, or of another topic.
fn withdrawal_of(table: &Table, topic: &str, states: &[RecordState]) -> Result<Option<Withdrawal>> {
    let mut withdrawal = Withdrawal::new(topic);
    for one in states {
        let (record, offsets) = (one.message.record(), one.queue_offsets());
        let identity = Identity::of(&record);
        if let (JobState::Finished | JobState::Running, Some(group)) = (one.state, &one.group) {
            withdrawal.spare(group, (&record.topic(), record.queue_id()), offsets.clone());
        }
        if identity.group.is_none() && !one.is_delayed() {
            withdrawal.queued.push((record.queue_id(), offsets.start, offsets.end));
        }
        if one.is_unfinished() && identity.topic == topic && !table.is_withdrawn(&record)? {
            withdrawal.ids.push(identity.id);
            let key = JobProperties::of(&record).unique_key().filter(|_| !is_running(states));
            withdrawal.key = key.map(|key| String::from_utf8_lossy(key).into_owned());
        }
    }
    withdrawal.ids.dedup();
    withdrawal.queued.dedup();
    Ok((!withdrawal.ids.is_empty()).then_some(withdrawal))
}
