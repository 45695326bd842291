//! The state of a job in each group. The table has its records, and the groups know which of them
//! are done.

use std::ops::Range;
use std::sync::{Arc, Weak};

use cairnlog_log::MessageView;

use super::Jobs;
use super::apply::hash_in;
use super::record::{Identity, JobProperties, Rule};
use super::table::{Table, kind};
use crate::collections::OrderedMap;
use crate::files::codec::RecordView;
use crate::job_types::item_id::item_index;
use crate::job_types::jobs::JobState;
use crate::job_types::row_id::RowId;
use crate::runtime::error::{Error, Result};
use crate::state::ConsumerOffsets;
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::offset::{AppendResult, PhysicalOffset, decode_offset_message_id};
use crate::types::status::Status;

/// The states in which a job is unfinished. If its records differ, the first of these counts.
const UNFINISHED: [JobState; 3] = [JobState::Running, JobState::Ready, JobState::Scheduled];

/// Fails if a text cannot be the id of a job.
pub(crate) fn check_id(id: &str) -> Result<()> {
    let is_row = || RowId::parse(id.as_bytes()).map(drop);
    decode_offset_message_id(id).map(drop).or_else(is_row).ok_or_else(|| {
        Error::new(Status::InvalidArgument, "this is no id of a job").expected(
            "an address and an offset in 32 or 56 hexadecimal digits, or a UUID",
            format!("{id:?}"),
        )
    })
}

/// What the consumer groups know about the messages in queues.
pub(crate) trait GroupStates: Send + Sync {
    fn consumer_offsets(&self) -> &ConsumerOffsets;

    /// The groups that consume a topic.
    fn groups_of(&self, topic: &str) -> Vec<String> {
        self.consumer_offsets().consumers_of(topic)
    }

    /// Whether a record is ready or finished for the next group of its topic.
    fn state_in_next_group(&self, record: &RecordView<'_>) -> JobState {
        let offset = record.queue_offset().get();
        let offsets = self.consumer_offsets();
        let waiting =
            offsets.waiting_for_group(&record.topic(), record.queue_id(), offset..offset + 1);
        if waiting.is_empty() { JobState::Finished } else { JobState::Ready }
    }

    /// Whether a group has no consumers in a topic, and another one does its work. That one has
    /// continued it, or was continued by it and has consumers again. Only the writer can tell.
    fn is_left_behind(&self, _group: &str, _topic: &str) -> bool {
        false
    }

    /// Whether a record is ready, running or finished in a group.
    fn state_of(&self, group: &str, record: &RecordView<'_>) -> JobState;
}

/// The state of one record of a job in one group.
#[derive(Debug)]
pub(crate) struct RecordState {
    pub(crate) message: MessageView,
    /// `None` stands for the next group of a topic that waits for one.
    pub(crate) group: Option<String>,
    pub(crate) state: JobState,
}

impl RecordState {
    pub(crate) fn is_unfinished(&self) -> bool {
        UNFINISHED.contains(&self.state)
    }

    pub(crate) fn is_delayed(&self) -> bool {
        Identity::is_delayed(&self.message.record())
    }

    pub(crate) fn queue_offsets(&self) -> Range<u64> {
        let start = self.message.queue_offset().get();
        start..start + u64::from(self.message.record().message_count())
    }
}

/// Of the states of several records, the oldest first, the one that counts.
fn decisive(mut states: Vec<RecordState>) -> Option<RecordState> {
    let index_of = |state| states.iter().rposition(|one| one.state == state);
    let open = UNFINISHED.into_iter().chain([JobState::Dead]).find_map(index_of);
    states.truncate(open.map_or(usize::MAX, |at| at + 1));
    states.pop().filter(|one| one.state != JobState::Unknown)
}

/// Whether a job with these states holds a key that counts until it is finished. Beside the groups
/// of its topic, a job must not keep their jobs out if it only waits for the next group, or for one
/// that was left behind.
fn holds_key(groups: &dyn GroupStates, topic: &str, states: &[RecordState]) -> bool {
    let has_groups = states.iter().any(|one| one.group.is_some());
    let counts = |one: &RecordState| match &one.group {
        Some(group) => !groups.is_left_behind(group, topic),
        None => !has_groups,
    };
    states.iter().any(|one| one.is_unfinished() && counts(one))
}

impl Jobs {
    /// Call this before jobs are appended or delivered.
    pub(crate) fn set_groups(&self, groups: &Arc<impl GroupStates + 'static>) {
        self.groups.get_or_init(|| Arc::downgrade(groups) as _);
    }

    pub(crate) fn groups(&self) -> Result<Arc<dyn GroupStates>> {
        let groups = self.groups.get().and_then(Weak::upgrade);
        groups.ok_or_else(|| Error::new(Status::StoreClosed, "the store was closed"))
    }

    /// The record that tells the state of a job in a group. `id` is the message id of any of its
    /// records. `None` if the job is unknown.
    pub(crate) fn state_in_group(
        &self,
        table: &mut Table,
        id: &str,
        group: &str,
    ) -> Result<Option<RecordState>> {
        self.states_in_group(table, id, group).map(decisive)
    }

    fn states_in_group(
        &self,
        table: &mut Table,
        id: &str,
        group: &str,
    ) -> Result<Vec<RecordState>> {
        check_id(id)?;
        let Some(id) = table.find_id(id)? else { return Ok(Vec::new()) };
        self.states(table, id, &[Some(group.to_owned())])
    }

    /// Like [`Self::state_in_group`], for each message of an inner batch that has been split. Any
    /// other job has one state at most.
    pub(crate) fn states_of_items(
        &self,
        table: &mut Table,
        id: &str,
        group: &str,
    ) -> Result<Vec<RecordState>> {
        let mut items = OrderedMap::<u64, Vec<_>>::new();
        for one in self.states_in_group(table, id, group)? {
            items.entry(item_index(&one.message)).or_default().push(one);
        }
        Ok(items.into_values().filter_map(decisive).collect())
    }

    /// The states of the records of a job in all groups of its topic.
    pub(crate) fn states_in_topic(
        &self,
        table: &mut Table,
        id: u64,
        topic: &str,
    ) -> Result<Vec<RecordState>> {
        let mut groups: Vec<_> = self.groups()?.groups_of(topic).into_iter().map(Some).collect();
        if groups.is_empty() || self.groups()?.consumer_offsets().has_waiting_leftovers(topic) {
            groups.push(None);
        }
        self.states(table, id, &groups)
    }

    /// The result of the append whose job is unfinished and holds a key.
    pub(crate) fn holder(
        &self,
        table: &mut Table,
        topic: &str,
        rule: Rule,
        key: &[u8],
    ) -> Result<Option<AppendResult>> {
        self.read_new_records(table)?;
        for id in table.holders(topic, rule, key)? {
            let found = self.states_in_topic(table, id, topic)?;
            if holds_key(&*self.groups()?, topic, &found)
                && let Some(oldest) = found.first().map(|oldest| oldest.message.record())
            {
                // If retention has deleted the first record, the result still has the job's id.
                return Ok(Some(AppendResult {
                    physical_offset: PhysicalOffset::new(id),
                    store_host: Identity::of(&oldest).host,
                    is_repeated: true,
                    ..oldest.append_result()
                }));
            }
        }
        Ok(None)
    }

    /// Whether another job is unfinished and holds the key of a record.
    pub(crate) fn has_rival(&self, table: &mut Table, record: &RecordView<'_>) -> Result<bool> {
        let own = Identity::of(record);
        let key = JobProperties::of(record).held_key(record);
        let Some((rule, key)) = key else { return Ok(false) };
        for id in table.holders(own.topic, rule, key)?.into_iter().filter(|id| *id != own.id) {
            let found = self.states_in_topic(table, id, own.topic)?;
            if holds_key(&*self.groups()?, own.topic, &found) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The states of the records of a job in these groups, the oldest record first.
    fn states(
        &self,
        table: &mut Table,
        id: u64,
        groups: &[Option<String>],
    ) -> Result<Vec<RecordState>> {
        let newest = |records: &[MessageView]| records.last().map(MessageView::physical_offset);
        let mut records = table.records_of(id)?;
        loop {
            let found = self.states_of(table, &records, groups)?;
            // A retry or a copy is appended before the record is done that it continues.
            self.read_new_records(table)?;
            let seen = std::mem::replace(&mut records, table.records_of(id)?);
            if newest(&seen) == newest(&records) {
                return Ok(found);
            }
        }
    }

    /// A record before the start of its queue is ready for nobody, although its file can be there.
    fn unless_gone(&self, state: JobState, record: &RecordView<'_>) -> JobState {
        let queue = || self.parts.queues.find(&record.topic(), record.queue_id());
        let end = record.queue_offset().get() + u64::from(record.message_count());
        if state == JobState::Ready && queue().is_some_and(|it| end <= it.range().start) {
            JobState::Unknown
        } else {
            state
        }
    }

    fn states_of(
        &self,
        table: &Table,
        records: &[MessageView],
        groups: &[Option<String>],
    ) -> Result<Vec<RecordState>> {
        let known = self.groups()?;
        let mut found = Vec::new();
        for message in records.iter().rev() {
            let record = message.record();
            let identity = Identity::of(&message.record());
            let is_moved = !identity.is_dead_letter
                && record.reconsume_times() == 0
                && JobProperties::of(&record).is_moved;
            let is_open = |owner| known.state_of(owner, &record) != JobState::Finished;
            let is_moved = is_moved && identity.group.is_some_and(is_open);
            // A group that begins with the topic gets the jobs that have moved for others.
            let adopts =
                |group: &String| is_moved && !known.groups_of(identity.topic).contains(group);
            let is_for = |group: &&Option<String>| {
                identity.group.is_none()
                    || identity.group == group.as_deref()
                    || group.as_ref().is_some_and(adopts)
            };
            for group in groups.iter().filter(is_for) {
                let state = match (&*record.topic(), group) {
                    (TIMER_TOPIC | SCHEDULE_TOPIC, _) => table.state_of_waiting(&record)?,
                    (_, Some(group)) => self.unless_gone(known.state_of(group, &record), &record),
                    (_, None) => self.unless_gone(known.state_in_next_group(&record), &record),
                };
                let name = group.as_deref().unwrap_or_default();
                let state = match (state, table.revocation_of(&record, &identity)?) {
                    (JobState::Ready | JobState::Running, None) if identity.is_dead_letter => {
                        JobState::Dead
                    }
                    (state, None) | (state @ JobState::Running, _) => state,
                    (JobState::Finished, Some(entry)) if table.spares(entry, name, &record)? => {
                        JobState::Finished
                    }
                    (_, Some(_)) => JobState::Cancelled,
                };
                found.push(RecordState { message: message.clone(), group: group.clone(), state });
            }
        }
        found.reverse();
        Ok(found)
    }
}

impl Table {
    /// The state of the job whose newest record is this one, which waits or has waited.
    fn state_of_waiting(&self, record: &RecordView<'_>) -> Result<JobState> {
        let offset = record.physical_offset().get();
        if self.at(offset)?.is_some() {
            return Ok(JobState::Scheduled);
        }
        // A revocation that names a retry ends only this record.
        if !self.live_entries(kind::REVOKED, &[offset])?.is_empty() {
            return Ok(JobState::Cancelled);
        }
        let properties = JobProperties::of(record);
        if record.topic() == SCHEDULE_TOPIC && properties.rule != Some(Rule::Debounce) {
            // It has no markers. A revocation cancels it.
            return Ok(JobState::Unknown);
        }
        let hash =
            hash_in(properties.topic().as_bytes(), properties.broker_key.unwrap_or_default());
        // A crash can lose the markers of a job that was replaced.
        let is_cancelled = properties.rule == Some(Rule::Debounce)
            || properties.every.is_some()
            || self.has_marker(hash, properties.out_ms.unwrap_or(0))?;
        Ok(if is_cancelled { JobState::Cancelled } else { JobState::Unknown })
    }
}
