//! The jobs that were cancelled or purged, and that are still in a queue.
//!
//! A control record revokes a job by its id, or all jobs of a topic whose ids are before a physical
//! offset. It is newer than their records, so it outlasts them. If a consumer appends a retry at
//! the same moment, that record is newer. The revocation then lasts as long as this record.
//!
//! The purge of a retry topic revokes records, not jobs. A later group with the same name can get
//! these jobs from their topic, and retry them.

mod attempts;

use std::ops::Range;
use std::sync::atomic::Ordering;

use cairnlog_log::MessageView;
use cairnlog_log::internals::find_at;

use self::attempts::RunningAttempts;
use super::Jobs;
use super::apply::hash_in;
use super::record::{Identity, JobProperties};
use super::replay::offset_of;
use super::table::{Table, kind};
use crate::files::codec::properties::PROPERTY_DELETES;
use crate::files::codec::{MAX_BATCH_MESSAGES, RecordView, fnv_1a};
use crate::indexes::sorted_set::Entry;
use crate::runtime::error::Result;
use crate::types::names::{RETRY_TOPIC_PREFIX, group_of_retries, is_retry_topic};

/// What one item of [`Revocation::spared`] takes in a control record, at most.
pub(super) const SPARED_BYTES: u64 = 64;

/// The content of a control record that revokes jobs.
#[derive(Debug, Default)]
pub(crate) struct Revocation {
    pub(crate) topic: String,
    /// For a purge, the physical offset before which all jobs are revoked. Otherwise 0.
    pub(crate) before: u64,
    /// The ids that the records of a cancelled job have, or the physical offsets of waiting
    /// retries, whose jobs continue in other groups.
    pub(crate) ids: Vec<u64>,
    /// The unique key that this job frees.
    pub(crate) key: Option<String>,
    /// The revoked messages in the queues of the topic: queue id, first queue offset and end.
    pub(crate) queued: Vec<(i32, u64, u64)>,
    /// The messages that a group had finished or may finish: hash of group, topic and queue id,
    /// first queue offset and end. They only tell a finished job from a cancelled one.
    spared: Vec<(u64, u64, u64)>,
    /// Whether running attempts must stop. Otherwise they may finish, but are not retried.
    pub(crate) stops: bool,
    /// Whether this purge also deletes its topic.
    pub(crate) deletes: bool,
    pub(super) running: RunningAttempts,
}

pub(super) fn queue_hash(topic: &str, queue_id: i32) -> u64 {
    hash_in(topic.as_bytes(), &queue_id.to_be_bytes())
}

pub(super) fn group_queue_hash(group: &str, topic: &str, queue_id: i32) -> u64 {
    fnv_1a(&[group.as_bytes(), b"+", topic.as_bytes(), b"+", &queue_id.to_be_bytes()])
}

/// Whether a list in the form of [`Revocation::spared`] has a record for a group.
pub(super) fn is_listed(list: &[(u64, u64, u64)], group: &str, record: &RecordView<'_>) -> bool {
    let wanted = group_queue_hash(group, &record.topic(), record.queue_id());
    let offset = record.queue_offset().get();
    list.iter().any(|(hash, start, end)| *hash == wanted && (*start..*end).contains(&offset))
}

impl Revocation {
    pub(crate) fn new(topic: &str) -> Self {
        Self { topic: topic.to_owned(), ..Self::default() }
    }

    /// Records that a group has finished these messages of a queue.
    pub(crate) fn spare(&mut self, group: &str, queue: (&str, i32), offsets: Range<u64>) {
        let item = (group_queue_hash(group, queue.0, queue.1), offsets.start, offsets.end);
        self.spared.extend((!offsets.is_empty()).then_some(item));
    }

    /// Adds the jobs of another cancellation, which frees no key and has no running attempts.
    pub(crate) fn include(&mut self, other: Self) {
        self.ids.extend(other.ids);
        self.queued.extend(other.queued);
        self.spared.extend(other.spared);
    }

    /// The body of the control record. The spared messages take at most half of a log file of this
    /// size.
    pub(crate) fn encode(&self, file_bytes: u64) -> Vec<u8> {
        let Self { topic, before, ids, key, queued, spared, .. } = self;
        let spared = spared.get(..(file_bytes / 2 / SPARED_BYTES) as usize).unwrap_or(spared);
        serde_json::to_vec(&(topic, before, ids, key, queued, spared)).unwrap_or_default()
    }

    /// Reads the body of a control record. `None` if the record is no such control record.
    fn decode(control: &RecordView<'_>) -> Option<Self> {
        JobProperties::of(control).control?;
        let (topic, before, ids, key, queued, spared) =
            serde_json::from_slice(control.body()).ok()?;
        let deletes = control.property(PROPERTY_DELETES).is_some();
        Some(Self { topic, before, ids, key, queued, spared, deletes, ..Self::default() })
    }
}

impl Jobs {
    /// Removes the items whose records are revoked, and returns them. This is quick in a store
    /// without any. The caller has no lock of a group.
    pub(crate) fn take_revoked<T>(
        &self,
        items: &mut Vec<T>,
        record: impl Fn(&T) -> RecordView<'_>,
    ) -> Result<Vec<T>> {
        let before = self.revoked_before.load(Ordering::SeqCst);
        if before == 0 || items.iter().all(|item| Identity::of(&record(item)).id >= before) {
            return Ok(Vec::new());
        }
        let are_revoked: Vec<bool> = self.with_revocations(|table| {
            items.iter().map(|item| table.is_revoked(&record(item))).collect()
        })?;
        let mut are_revoked = are_revoked.into_iter();
        Ok(items.extract_if(.., |_| are_revoked.next() == Some(true)).collect())
    }

    /// The purges in the log that have deleted a topic.
    pub(crate) fn deletions(&self) -> Result<Vec<Revocation>> {
        self.with_revocations(|table| {
            let mut deletions = Vec::new();
            for purge in table.live_entries(kind::PURGED, &[])? {
                deletions.extend(table.decode_purge(purge)?.filter(|purge| purge.deletes));
            }
            Ok(deletions)
        })
    }

    /// Like [`Self::take_revoked`], for one record.
    pub(crate) fn is_revoked(&self, record: &RecordView<'_>) -> Result<bool> {
        let before = self.revoked_before.load(Ordering::SeqCst);
        Ok(before > 0
            && Identity::of(record).id < before
            && self.with_revocations(|table| table.is_revoked(record))?)
    }

    /// The queue offsets of the revoked jobs in a queue, sorted. In a retry topic, those are
    /// missing whose first topic was purged.
    pub(crate) fn revoked_in(&self, topic: &str, queue_id: i32) -> Result<Vec<Range<u64>>> {
        let hash = queue_hash(topic, queue_id);
        self.with_revocations(|table| {
            // A queue that is rebuilt without any record begins at 0 again. So a control record
            // counts only if the queue has an older message.
            let undispatched = self.parts.dispatched.get();
            let queue = self.parts.queues.find(topic, queue_id);
            let oldest = queue.map_or(Ok(u64::MAX), |it| offset_of(&it, 0))?.min(undispatched);
            let entries = |kind| -> Result<Vec<Entry>> {
                let all = table.live_entries(kind, &[hash])?;
                Ok(all.into_iter().filter(|entry| entry.1[2] >= oldest).collect())
            };
            let purged = entries(kind::PURGED_UNITS)?.pop();
            let mut ranges: Vec<_> = purged.map(|entry| 0..entry.1[1]).into_iter().collect();
            for Entry(_, [_, offset, _]) in entries(kind::REVOKED_UNIT)? {
                match ranges.last_mut() {
                    Some(last) if offset <= last.end => last.end = last.end.max(offset + 1),
                    _ => ranges.push(offset..offset + 1),
                }
            }
            Ok(ranges)
        })
    }

    /// The end of the log when a topic was last purged, if that still concerns any record.
    pub(crate) fn last_purge(&self, topic: &str) -> Result<Option<u64>> {
        self.with_revocations(|table| {
            let mut purges = table.live_entries(kind::PURGED, &[fnv_1a(&[topic.as_bytes()])])?;
            Ok(purges.pop().map(|Entry(_, [_, before, _])| before))
        })
    }

    /// Makes consumers wait for the lock of the table, so that they see the control records which
    /// the caller is about to write. The caller has this lock.
    pub(crate) fn begin_revocation(&self) {
        self.revoked_before.store(u64::MAX, Ordering::SeqCst);
    }

    /// Calls `look` with the table, unless the store cannot have revoked jobs.
    pub(super) fn with_revocations<T: Default>(
        &self,
        look: impl Fn(&Table) -> Result<T>,
    ) -> Result<T> {
        if self.revoked_before.load(Ordering::SeqCst) == 0 || !self.may_have_jobs() {
            return Ok(T::default());
        }
        self.with(|table| {
            // The log of a slave or a reader can get a control record at any time.
            if self.unread.lock().all_before != u64::MAX {
                let last = table.summary.last_revocation;
                let before = if last < table.log.min_offset() { 0 } else { last };
                self.revoked_before.store(before, Ordering::SeqCst);
            }
            look(table)
        })
    }
}

impl Table {
    pub(crate) fn is_revoked(&self, record: &RecordView<'_>) -> Result<bool> {
        Ok(self.revocation_of(record, &Identity::of(record))?.is_some())
    }

    /// The entry of the first control record that revokes a record.
    pub(super) fn revocation_of(
        &self,
        record: &RecordView<'_>,
        identity: &Identity<'_>,
    ) -> Result<Option<Entry>> {
        if identity.id >= self.summary.last_revocation {
            return Ok(None);
        }
        if !identity.is_dead_letter {
            for entry in self.live_entries(kind::REVOKED, &[identity.id])? {
                if !self.is_revived(identity, entry.1[1]..record.end_offset().get())? {
                    return Ok(Some(entry));
                }
            }
        }
        match (self.purge_after(identity.topic, identity.id)?, identity.group) {
            (None, Some(group)) if !identity.is_dead_letter => {
                let retry_topic = format!("{RETRY_TOPIC_PREFIX}{group}");
                self.purge_after(&retry_topic, record.physical_offset().get())
            }
            (purge, _) => Ok(purge),
        }
    }

    /// The first purge of a topic since the log ended at a physical offset.
    pub(crate) fn purge_since(&self, topic: &str, log_end: u64) -> Result<Option<Revocation>> {
        let purge = self.purge_after(topic, log_end.saturating_sub(1))?;
        purge.map_or(Ok(None), |purge| self.decode_purge(purge))
    }

    /// `None` if retention has removed the control record.
    fn decode_purge(&self, purge: Entry) -> Result<Option<Revocation>> {
        Ok(self.control_record_of(purge)?.and_then(|control| Revocation::decode(&control.record())))
    }

    /// The end of the log at the first purge of a topic that covers a physical offset.
    pub(crate) fn log_end_at_purge(&self, topic: &str, offset: u64) -> Result<Option<u64>> {
        Ok(self.purge_after(topic, offset)?.map(|Entry(_, [_, before, _])| before))
    }

    /// The entry of the first purge of a topic that covers a physical offset.
    fn purge_after(&self, topic: &str, offset: u64) -> Result<Option<Entry>> {
        let hash = fnv_1a(&[topic.as_bytes()]);
        let log_min = self.log.min_offset();
        let later = Entry(kind::PURGED, [hash, offset + 1, 0]);
        let mut purges = self.set.content().range(later..=Entry(kind::PURGED, [hash, !0, !0]));
        purges.find(|purge| !purge.as_ref().is_ok_and(|purge| purge.1[2] < log_min)).transpose()
    }

    /// Whether the group has retried the job's dead letter in a range of the log. That is a new
    /// order, which an earlier cancellation does not affect.
    fn is_revived(&self, identity: &Identity<'_>, offsets: Range<u64>) -> Result<bool> {
        if identity.group.is_none() || offsets.is_empty() {
            return Ok(false);
        }
        Ok(self.records_of(identity.id)?.iter().any(|message| {
            let record = message.record();
            let properties = JobProperties::of(&message.record());
            offsets.contains(&record.physical_offset().get())
                && group_of_retries(&record.topic()) == identity.group
                && record.reconsume_times() == 0
                && !properties.is_moved
        }))
    }

    /// The control record that tells how a revoked job has ended. Of several cancellations, that is
    /// the last.
    pub(super) fn control_record_of(&self, revocation: Entry) -> Result<Option<MessageView>> {
        let offset = match revocation {
            Entry(kind::REVOKED, [id, first_control, _]) => {
                self.entries(kind::REVOKED, &[id])?.pop().map_or(first_control, |last| last.1[1])
            }
            Entry(_, [_, _, control]) => control,
        };
        Ok(find_at(&self.log, offset))
    }

    /// Whether a revoked record that is done in a group counts as finished there.
    pub(super) fn spares(
        &self,
        revocation: Entry,
        group: &str,
        record: &RecordView<'_>,
    ) -> Result<bool> {
        let control = self
            .control_record_of(revocation)?
            .and_then(|control| Revocation::decode(&control.record()));
        Ok(control.is_some_and(|control| is_listed(&control.spared, group, record))
            && !self.is_dropped(group, record)?)
    }

    /// Lets the revocation of a job last as long as a new record of it. Returns whether there is
    /// one.
    pub(super) fn extend_revocation(
        &mut self,
        record: &RecordView<'_>,
        identity: &Identity<'_>,
    ) -> Result<bool> {
        let Some(Entry(kind, [first, second, _])) = self.revocation_of(record, identity)? else {
            return Ok(false);
        };
        self.summary.last_revocation = record.physical_offset().get();
        self.set.insert(Entry(kind, [first, second, self.summary.last_revocation]));
        Ok(true)
    }

    pub(super) fn apply_revocation(&mut self, control: &RecordView<'_>) -> Result<()> {
        let Some(revocation) = Revocation::decode(control) else { return Ok(()) };
        self.summary.last_revocation = control.physical_offset().get();
        match revocation.before {
            0 => self.apply_cancellation(control, revocation),
            _ => self.apply_purge(control, revocation),
        }
    }

    fn apply_cancellation(
        &mut self,
        control: &RecordView<'_>,
        revocation: Revocation,
    ) -> Result<()> {
        let Revocation { topic, ids, key, queued, .. } = revocation;
        let at = control.physical_offset().get();
        let key_hash = key.map(|key| hash_in(topic.as_bytes(), key.as_bytes()));
        for id in ids {
            self.set.insert(Entry(kind::REVOKED, [id, at, at]));
            for copy in self.records_of(id)?.iter().filter(|it| is_retry_topic(&it.topic())) {
                let hash = queue_hash(&copy.topic(), copy.queue_id());
                self.set.insert(Entry(kind::REVOKED_UNIT, [hash, copy.queue_offset().get(), at]));
            }
            self.with_id(id)?.into_iter().try_for_each(|job| self.end(job, control).map(drop))?;
            key_hash.map_or(Ok(()), |hash| self.free_key(hash, id))?;
        }
        if let Some(hash) = key_hash {
            self.set.insert(Entry(kind::CANCELLED, [hash, 0, at]));
        }
        for (queue_id, start, end) in queued {
            let hash = queue_hash(&topic, queue_id);
            // An inner batch has at most this many messages.
            for offset in (start..end).take(MAX_BATCH_MESSAGES as usize) {
                self.set.insert(Entry(kind::REVOKED_UNIT, [hash, offset, at]));
            }
        }
        Ok(())
    }

    fn apply_purge(&mut self, control: &RecordView<'_>, revocation: Revocation) -> Result<()> {
        let Revocation { topic, before, queued, .. } = revocation;
        let at = control.physical_offset().get();
        self.set.insert(Entry(kind::PURGED, [fnv_1a(&[topic.as_bytes()]), before, at]));
        for (queue_id, _, end) in queued {
            self.set.insert(Entry(kind::PURGED_UNITS, [queue_hash(&topic, queue_id), end, at]));
        }
        self.for_each_row(0..at, |table, job| {
            let goes_to = table.summary.topics.name(job.topic);
            if (goes_to == topic || is_retry_topic(goes_to))
                && let Some(waiting) = find_at(&table.log, job.offset)
                && table.is_revoked(&waiting.record())?
            {
                table.end(job, control)?;
            }
            Ok(())
        })?;
        self.free_keys_of(&topic)
    }
}
