//! Leads from the id of a job to its records, and from a key to the job that holds it.
//!
//! The first record of a job is at the physical offset in its id. Each later one has an entry: a
//! copy, a delivery, a retry or a dead letter. A key that counts until its job is finished has an
//! entry for each record of that job. So it lasts exactly as long as the log has one of them.

use std::collections::BTreeSet;

use super::record::{JobProperties, Rule};
use super::table::{Table, kind};
use crate::files::codec::{RecordView, fnv_1a};
use crate::indexes::sorted_set::Entry;
use crate::log::commit_log::{MessageView, find_at};
use crate::runtime::error::Result;
use crate::types::names::{HALF_TOPIC, OP_TOPIC, SCHEDULE_TOPIC};

fn holder_hash(topic: &str, rule: Rule, key: &[u8]) -> u64 {
    fnv_1a(&[topic.as_bytes(), b"+", rule.name().as_bytes(), b"+", key])
}

/// Whether a record is a message for consumers, now or later.
fn is_job(record: &RecordView<'_>) -> bool {
    record.is_queued()
        && ![HALF_TOPIC, OP_TOPIC].contains(&&*record.topic())
        && JobProperties::of(record).cancels.is_none()
}

impl Table {
    /// Adds the entries that lead to a record. `first` is the id of its job, if its row has told
    /// that. Returns whether the job is withdrawn.
    pub(super) fn track(
        &mut self,
        record: &RecordView<'_>,
        properties: &JobProperties<'_>,
        first: Option<u64>,
    ) -> Result<bool> {
        let (offset, identity) = (record.physical_offset().get(), properties.identity(record));
        let named = Some(identity.id).filter(|id| *id < offset);
        let earlier = named.or(first).or_else(|| self.level_record_before(record, properties));
        if let Some(earlier) = earlier.filter(|earlier| *earlier < offset) {
            self.set.insert(Entry(kind::LATER, [earlier, 0, offset]));
        }
        if let Some((rule, key)) = properties.held_key(record) {
            let hash = holder_hash(identity.topic, rule, key);
            if named.is_none() || properties.every.is_some() {
                // A new job takes over the key.
                let holders = self.live_entries(kind::HOLDER, &[hash])?;
                holders.into_iter().for_each(|entry| self.set.remove(entry));
            }
            self.set.insert(Entry(kind::HOLDER, [hash, identity.id, offset]));
        }
        self.extend_withdrawal(record, &identity)
    }

    /// The record that waited for a delay level, if this one is its delivery or its copy. These do
    /// not have the id of their job.
    fn level_record_before(
        &self,
        record: &RecordView<'_>,
        properties: &JobProperties<'_>,
    ) -> Option<u64> {
        let named = properties.level.map(|_| record.prepared_transaction_offset())?;
        let offset = named.max(!named).cast_unsigned();
        let is_same = find_at(&self.log, offset).map_or(named != 0, |waited| {
            let is_new = named == 0 && record.topic() == SCHEDULE_TOPIC;
            !is_new
                && waited.topic() == SCHEDULE_TOPIC
                && waited.born_timestamp_ms() == record.born_timestamp_ms()
                && waited.body_crc() == record.body_crc()
        });
        is_same.then_some(offset)
    }

    /// The records that the log still has of the job with an id, the oldest first.
    pub(crate) fn records_of(&self, id: u64) -> Result<Vec<MessageView>> {
        let (mut offsets, mut records) = (BTreeSet::from([id]), Vec::new());
        while let Some(offset) = offsets.pop_first() {
            // A record without the id of its job is itself the id of later ones.
            offsets.extend(self.entries(kind::LATER, &[offset])?.iter().map(|entry| entry.1[2]));
            records.extend(find_at(&self.log, offset).filter(|found| is_job(&found.record())));
        }
        Ok(records)
    }

    /// The ids of the jobs that hold a key if they are unfinished. There are several if a dead
    /// letter was retried after the next job had taken the key.
    pub(super) fn holders(&self, topic: &str, rule: Rule, key: &[u8]) -> Result<BTreeSet<u64>> {
        let holds = |message: MessageView| {
            let (record, properties) = (message.record(), JobProperties::of(&message.record()));
            properties.held_key(&record) == Some((rule, key))
                && properties.identity(&record).topic == topic
        };
        let entries = self.entries(kind::HOLDER, &[holder_hash(topic, rule, key)])?.into_iter();
        let entries = entries.filter(|entry| find_at(&self.log, entry.1[2]).is_some_and(holds));
        Ok(entries.map(|entry| entry.1[1]).collect())
    }
}
