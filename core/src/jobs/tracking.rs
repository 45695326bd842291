//! Leads from the id of a job to its records, and from a key to the job that holds it.
//!
//! The first record of a job is at the physical offset in its id. Each later one has an entry: a
//! copy, a delivery, a retry or a dead letter. A key that counts until its job is finished has an
//! entry for each record of that job. So it lasts exactly as long as the log has one of them.

use std::net::SocketAddr;

use cairnlog_log::MessageView;
use cairnlog_log::internals::{find_at, later_packed_at};

use super::record::{Identity, JobProperties, Rule};
use super::table::{Table, kind};
use crate::collections::OrderedSet;
use crate::files::codec::pack::MAX_PACKED_MESSAGES;
use crate::files::codec::{RecordView, fnv_1a};
use crate::files::mapped::MappedFileQueue;
use crate::indexes::sorted_set::Entry;
use crate::job_types::item_id::job_id_of;
use crate::job_types::row_id::RowId;
use crate::runtime::error::{Error, Result};
use crate::types::names::{HALF_TOPIC, OP_TOPIC, SCHEDULE_TOPIC};
use crate::types::offset::{PhysicalOffset, decode_offset_message_id};
use crate::types::status::Status;

fn holder_hash(topic: &str, rule: Rule, key: &[u8]) -> u64 {
    fnv_1a(&[topic.as_bytes(), b"+", rule.name().as_bytes(), b"+", key])
}

/// Whether a record is a message for consumers, now or later.
fn is_job(record: &RecordView<'_>) -> bool {
    record.is_queued()
        && ![HALF_TOPIC, OP_TOPIC].contains(&&*record.topic())
        && JobProperties::of(record).cancels.is_none()
}

/// Fails for the id of a message that is in a pack, and is not its first one.
pub(crate) fn check_names_no_packed(log: &MappedFileQueue, id: &str) -> Result<()> {
    let Some((host, offset)) = decode_offset_message_id(id) else { return Ok(()) };
    let packed = later_packed_at(log, offset).ok().flatten();
    if packed.is_none_or(|message| message.store_host() != host) {
        return Ok(());
    }
    let what = "this id names a message inside a pack, and only the whole pack is a job";
    Err(Error::new(Status::InvalidArgument, what)
        .advise("use the id of the append, which is that of the pack's first message"))
}

impl Table {
    /// Adds the entries that lead to a record. `first` is the id of its job, if its row has told
    /// that. Returns whether the job is revoked.
    pub(super) fn track(
        &mut self,
        record: &RecordView<'_>,
        properties: &JobProperties<'_>,
        first: Option<u64>,
    ) -> Result<bool> {
        let offset = record.physical_offset().get();
        let identity = properties.identity(record);
        let named = Some(identity.id).filter(|id| *id < offset);
        let earlier = named.or(first).or_else(|| self.level_record_before(record, properties));
        if let Some(earlier) = earlier.filter(|earlier| *earlier < offset) {
            self.set.insert(Entry(kind::LATER, [earlier, 0, offset]));
        }
        self.track_row(offset, properties, earlier.is_none());
        if let Some((rule, key)) = properties.held_key(record) {
            let hash = holder_hash(identity.topic, rule, key);
            if named.is_none() || properties.every.is_some() {
                // A new job takes over the key.
                let holders = self.live_entries(kind::HOLDER, &[hash])?;
                holders.into_iter().for_each(|entry| self.set.remove(entry));
            }
            self.set.insert(Entry(kind::HOLDER, [hash, identity.id, offset]));
        } else if let Some(key) = properties.first_key()
            && (identity.group.is_some() || properties.is_moved)
        {
            // The retry or the copy of a run that may overlap does not name its series.
            let hash = holder_hash(identity.topic, Rule::NoOverlap, key);
            if !self.entries(kind::HOLDER, &[hash, identity.id])?.is_empty() {
                self.set.insert(Entry(kind::HOLDER, [hash, identity.id, offset]));
            }
        }
        self.extend_revocation(record, &identity)
    }

    /// The record that waited for a delay level, if this one is its delivery or its copy. These do
    /// not have the id of their job.
    fn level_record_before(
        &self,
        record: &RecordView<'_>,
        properties: &JobProperties<'_>,
    ) -> Option<u64> {
        let named = properties.level.map(|_| record.prepared_transaction_offset())?;
        if named == 0 && record.topic_bytes() == SCHEDULE_TOPIC.as_bytes() {
            // This is the first record of a wait.
            return None;
        }
        let offset = named.max(!named).cast_unsigned();
        let is_same = find_at(&self.log, offset).map_or(named != 0, |waited| {
            waited.topic() == SCHEDULE_TOPIC
                && waited.born_timestamp_ms() == record.born_timestamp_ms()
                && waited.body_crc() == record.body_crc()
        });
        is_same.then_some(offset)
    }

    /// The records that the log still has of the job with an id, the oldest first.
    pub(crate) fn records_of(&self, id: u64) -> Result<Vec<MessageView>> {
        let mut offsets = OrderedSet::from([id]);
        let mut records = Vec::new();
        while let Some(offset) = offsets.pop_first() {
            // A record without the id of its job is itself the id of later ones.
            offsets.extend(self.entries(kind::LATER, &[offset])?.iter().map(|entry| entry.1[2]));
            records.extend(find_at(&self.log, offset).filter(|found| is_job(&found.record())));
        }
        Ok(records)
    }

    /// The id of the last job with a later record that is near enough before a physical offset to
    /// be a pack with a message there.
    pub(crate) fn moved_before(&self, offset: u64) -> Result<Option<u64>> {
        let first = Entry(kind::LATER, [offset.saturating_sub(MAX_PACKED_MESSAGES), 0, 0]);
        let mut near = self.set.content().range(first..=Entry(kind::LATER, [offset, 0, 0]));
        near.try_fold(None, |_, entry| Ok(Some(entry?.1[0])))
    }

    /// The record of a delivery, or the newest one of its job if retention has moved it.
    pub(crate) fn delivered(
        &self,
        record: PhysicalOffset,
        job: u64,
    ) -> Result<Option<MessageView>> {
        match find_at(&self.log, record.get()) {
            None => Ok(self.records_of(job)?.pop()),
            found => Ok(found),
        }
    }

    /// The store host and the physical offset that a message id has, or that the id of a row leads
    /// to.
    pub(crate) fn decode_id(&self, id: &str) -> Result<Option<(SocketAddr, PhysicalOffset)>> {
        let id = job_id_of(id);
        let Some(row) = RowId::parse(id.as_bytes()) else {
            return check_names_no_packed(&self.log, id).map(|()| decode_offset_message_id(id));
        };
        let job = self.relayed(row)?.map(|row| row.job).filter(|job| *job < u64::MAX);
        let Some(job) = job else { return Ok(None) };
        let host = self.records_of(job)?.first().map(|oldest| Identity::of(&oldest.record()).host);
        Ok(host.map(|host| (host, PhysicalOffset::new(job))))
    }

    /// The physical offset in the id of the job that has a record with this id.
    pub(crate) fn find_id(&self, id: &str) -> Result<Option<u64>> {
        let Some((host, offset)) = self.decode_id(id)? else { return Ok(None) };
        let records = self.records_of(offset.get())?;
        Ok(records.first().and_then(|oldest| {
            let record = oldest.record();
            (Identity::host_at(&record, offset) == host).then(|| Identity::of(&record).id)
        }))
    }

    /// Like [`Self::records_of`], for the message id of any of them.
    pub(crate) fn records_with(&self, id: &str) -> Result<Vec<MessageView>> {
        self.find_id(id)?.map_or(Ok(Vec::new()), |first| self.records_of(first))
    }

    /// The ids of the jobs that hold a key if they are unfinished. There are several if a dead
    /// letter was retried after the next job had taken the key.
    pub(super) fn holders(&self, topic: &str, rule: Rule, key: &[u8]) -> Result<OrderedSet<u64>> {
        let holds = |message: MessageView| {
            let record = message.record();
            let properties = JobProperties::of(&message.record());
            let of_series = || Some((Rule::NoOverlap, properties.first_key()?));
            properties.held_key(&record).or_else(of_series) == Some((rule, key))
                && properties.identity(&record).topic == topic
        };
        let entries = self.entries(kind::HOLDER, &[holder_hash(topic, rule, key)])?.into_iter();
        let entries = entries.filter(|entry| find_at(&self.log, entry.1[2]).is_some_and(holds));
        Ok(entries.map(|entry| entry.1[1]).collect())
    }
}
