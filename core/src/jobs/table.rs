//! The rows of the job table, and the ways to find them.
//!
//! A row is one record that waits in the timer's topic, or for a delay level. It has several
//! entries in a sorted set, one for each order in which rows are looked for. Names are stored as
//! hashes, so the caller compares them with the record.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use cairnlog_log::MessageView;
use cairnlog_log::internals::find_at;

use super::JobsParts;
use super::level_queues::{Levels, UnitsAhead};
use super::record::{JobProperties, Rule};
use super::row_sizes::{FileRows, RowSizes};
use crate::collections::OrderedMap;
use crate::files::clock::ClockStep;
use crate::files::codec::{RecordView, fnv_1a};
use crate::files::mapped::MappedFileQueue;
use crate::files::space::{Room, SpaceAccount};
use crate::indexes::sorted_set::{Entry, Snapshot, SortedSet};
use crate::runtime::error::Result;
use crate::sys::disk::Access;
use crate::types::names::SCHEDULE_TOPIC;
use crate::types::offset::{PhysicalOffset, offset_message_id};
use crate::types::status::Status;

/// A pass over many rows reads this many at a time.
pub(super) const ROWS_AT_ONCE: usize = if cfg!(test) { 7 } else { 4096 };

/// The kinds of entries, and their three numbers.
pub(super) mod kind {
    /// Physical offset, due time, details.
    pub(in super::super) const ROW: u8 = 1;
    /// Due time, physical offset, details.
    pub(in super::super) const DUE: u8 = 2;
    /// Hash of a key, number of the topic, physical offset.
    pub(in super::super) const NAME: u8 = 3;
    /// The same for the key of a series.
    pub(in super::super) const SERIES: u8 = 4;
    /// For a record that is not the first of its job: physical offset, and that in the job's id.
    pub(in super::super) const ORIGIN: u8 = 5;
    /// The same two numbers in the other order.
    pub(in super::super) const ID: u8 = 6;
    /// Hash of topic and `UNIQ_KEY`, `TIMER_OUT_MS`, physical offset of a marker.
    pub(in super::super) const CANCELLED: u8 = 7;
    /// Hash of topic and unique key, physical offset, time of the first append.
    pub(in super::super) const KEY: u8 = 8;
    /// Physical offset, the same hash, the end of the key and its size.
    pub(in super::super) const KEY_AT: u8 = 9;

    // The entries from here on last as long as the record whose physical offset is their last
    // number. An id is the physical offset in it.

    /// Id of a job, 0, a later record of it.
    pub(in super::super) const LATER: u8 = 10;
    /// Hash of topic, rule and key; id of a job that holds the key until it is finished; a record
    /// of this job.
    pub(in super::super) const HOLDER: u8 = 11;
    /// Id of a cancelled job, its control record, and that control record or a later record of the
    /// job.
    pub(in super::super) const REVOKED: u8 = 12;
    /// Hash of a purged topic, the first id that stays, and the control record or a later record of
    /// a purged job.
    pub(in super::super) const PURGED: u8 = 13;
    /// Hash of topic and queue id, queue offset of a cancelled job, its control record.
    pub(in super::super) const REVOKED_UNIT: u8 = 14;
    /// The same hash, the first queue offset that a purge has left, its control record.
    pub(in super::super) const PURGED_UNITS: u8 = 15;
    /// For the row of a delay level: queue id, queue offset and physical offset of its record.
    pub(in super::super) const LEVEL: u8 = 16;
    /// The two halves of the id of a row of an outbox, and a record of its job or a control record
    /// with it.
    pub(in super::super) const ROW_ID: u8 = 17;
    /// Number of an outbox, 0, and the first record of a relayed job or a control record with rows.
    pub(in super::super) const RELAYED: u8 = 18;
    /// Number of an outbox, the physical offset before which its rows are deleted, its newest
    /// control record.
    pub(in super::super) const OUTBOX: u8 = 19;
}

/// The details of a row have this flag, its size in 31 bits, the next two flags, and its topic.
const IS_LEVEL: u64 = 1 << 63;
const IS_RELATIVE: u64 = 1 << 31;
const IS_COPY: u64 = 1 << 30;
const TOPIC_MASK: u32 = (1 << 30) - 1;

/// A job that waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Job {
    /// The physical offset of the record that waits.
    pub(crate) offset: u64,
    pub(crate) due_ms: i64,
    pub(crate) size_bytes: u32,
    /// The number of its topic in [`Topics`].
    pub(crate) topic: u32,
    /// Whether its record is in the queue of a delay level, and not in the timer's topic.
    pub(crate) is_level: bool,
    /// Whether its due time moves when the clock is set.
    pub(super) is_relative: bool,
    /// Whether its id names an earlier record.
    pub(super) is_copy: bool,
}

/// A time as a number that sorts in the same order.
pub(super) fn word_of(ms: i64) -> u64 {
    ms.cast_unsigned() ^ 1 << 63
}

pub(super) fn time_of(word: u64) -> i64 {
    (word ^ 1 << 63).cast_signed()
}

impl Job {
    fn entries(self) -> [Entry; 2] {
        let flags = (u64::from(self.is_level) * IS_LEVEL)
            | (u64::from(self.is_relative) * IS_RELATIVE)
            | (u64::from(self.is_copy) * IS_COPY);
        let details = u64::from(self.size_bytes) << 32 | flags | u64::from(self.topic);
        let offset = self.offset;
        let due = word_of(self.due_ms);
        [Entry(kind::ROW, [offset, due, details]), Entry(kind::DUE, [due, offset, details])]
    }

    fn of(Entry(kind, [first, second, details]): Entry) -> Self {
        let (offset, due) = if kind == kind::ROW { (first, second) } else { (second, first) };
        Self {
            offset,
            due_ms: time_of(due),
            size_bytes: ((details & !IS_LEVEL) >> 32) as u32,
            topic: details as u32 & TOPIC_MASK,
            is_level: details & IS_LEVEL != 0,
            is_relative: details & IS_RELATIVE != 0,
            is_copy: details & IS_COPY != 0,
        }
    }
}

/// The topics for which jobs wait.
#[derive(Debug, Clone, Default)]
pub(crate) struct Topics {
    numbers: OrderedMap<Arc<str>, u32>,
    /// By number: the name, and how many jobs wait.
    pub(super) counts: OrderedMap<u32, (Arc<str>, u64)>,
}

impl Topics {
    pub(crate) fn number(&self, topic: &str) -> Option<u32> {
        self.numbers.get(topic).copied()
    }

    pub(crate) fn name(&self, number: u32) -> &str {
        self.counts.get(&number).map_or("", |(name, _)| name)
    }

    /// Each topic with the number of its jobs.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&str, u64)> {
        self.counts.values().map(|(name, count)| (&**name, *count))
    }

    /// How many jobs wait for a topic, or for any.
    pub(crate) fn count(&self, topic: Option<&str>) -> u64 {
        let Some(topic) = topic else { return self.all().map(|(_, count)| count).sum() };
        self.number(topic).and_then(|number| self.counts.get(&number)).map_or(0, |known| known.1)
    }

    pub(super) fn set(&mut self, number: u32, topic: &str, count: u64) {
        let name: Arc<str> = topic.into();
        self.numbers.insert(Arc::clone(&name), number);
        self.counts.insert(number, (name, count));
    }

    /// Counts a job, and returns the number of its topic.
    fn add(&mut self, topic: &str) -> u32 {
        if let Some(number) = self.number(topic) {
            if let Some((_, count)) = self.counts.get_mut(&number) {
                *count += 1;
            }
            return number;
        }
        let mut number = fnv_1a(&[topic.as_bytes()]) as u32 & TOPIC_MASK;
        while self.counts.contains_key(&number) {
            number = (number + 1) & TOPIC_MASK;
        }
        self.set(number, topic, 1);
        number
    }

    fn remove(&mut self, number: u32) {
        let Some((name, count)) = self.counts.get_mut(&number) else { return };
        *count = count.saturating_sub(1);
        if *count == 0 {
            self.numbers.remove(name);
            self.counts.remove(&number);
        }
    }
}

/// A record in the queue of the timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct QueuedRecord {
    pub(crate) offset: u64,
    pub(crate) size_bytes: u32,
    pub(crate) queue_offset: u64,
}

/// What the table knows beside its entries.
#[derive(Debug, Clone, Default)]
pub(crate) struct Summary {
    /// The table has what the log says before this physical offset.
    pub(crate) position: u64,
    /// No later record has ended a row of the timer, or moved its time.
    pub(crate) last_change: u64,
    /// The rows of delay levels that have ended did so before this physical offset. 0 if the log
    /// has never had a delay level.
    pub(crate) level_change: u64,
    /// Whether [`Table::limit_waits`] has made a row due before the time in its record.
    pub(super) has_limited_waits: bool,
    /// The newest record that revokes jobs, or that belongs to a revoked job. 0 for none.
    pub(crate) last_revocation: u64,
    /// The table has the changes of the clock that were noticed until the log ended here.
    pub(super) clock_end: u64,
    /// The newest record in the queue of the timer.
    pub(crate) newest: Option<QueuedRecord>,
    pub(crate) topics: Topics,
}

/// The table at one moment.
#[derive(Debug)]
pub(crate) struct TableSnapshot {
    pub(super) content: Snapshot,
    pub(crate) summary: Summary,
}

impl TableSnapshot {
    /// The jobs in the timer's topic, in the order of their records.
    pub(crate) fn jobs_of_timer(&self) -> impl Iterator<Item = Result<Job>> {
        rows(&self.content, 0..u64::MAX).filter(|job| !job.as_ref().is_ok_and(|job| job.is_level))
    }
}

/// The entries of a kind whose first number is in a range.
pub(super) fn within(
    content: &Snapshot,
    kind: u8,
    range: Range<u64>,
) -> impl Iterator<Item = Result<Entry>> {
    let last = Entry(kind, [range.end.max(range.start), 0, 0]);
    let entries = content.range(Entry(kind, [range.start, 0, 0])..=last);
    entries.filter(move |entry| !entry.as_ref().is_ok_and(|entry| *entry == last))
}

fn rows(content: &Snapshot, offsets: Range<u64>) -> impl Iterator<Item = Result<Job>> {
    within(content, kind::ROW, offsets).map(|entry| entry.map(Job::of))
}

/// The hash by which the records of one job are found that a broker has appended. A job without a
/// `UNIQ_KEY` is known by its content.
pub(super) fn broker_hash(record: &RecordView<'_>, properties: &JobProperties<'_>) -> u64 {
    let born = record.born_timestamp_ms().to_be_bytes();
    let crc = record.body_crc().to_be_bytes();
    properties.broker_key.map_or_else(|| fnv_1a(&[&born, &crc]), |key| fnv_1a(&[key]))
}

/// The entry that finds the row of a record by its place in the queue of its level.
fn level_entry(record: &RecordView<'_>) -> Entry {
    let queue_id = record.queue_id().cast_unsigned();
    let index = record.queue_offset().get();
    Entry(kind::LEVEL, [queue_id.into(), index, record.physical_offset().get()])
}

/// The entries that find a job by its names, and by its place in a delay level.
fn name_entries(job: Job, record: &RecordView<'_>, properties: &JobProperties<'_>) -> Vec<Entry> {
    let entry = |kind, hash| Entry(kind, [hash, job.topic.into(), job.offset]);
    let mut entries: Vec<_> =
        properties.names().map(|name| entry(kind::NAME, fnv_1a(&[name]))).collect();
    if properties.broker_key.is_none() {
        entries.push(entry(kind::NAME, broker_hash(record, properties)));
    }
    entries.extend(properties.series().map(|key| entry(kind::SERIES, fnv_1a(&[key]))));
    entries.extend(job.is_level.then(|| level_entry(record)));
    entries.sort_unstable();
    entries.dedup();
    entries
}

/// Whether an entry only concerns a record before a physical offset, and nothing else removes it.
pub(super) fn is_garbage(Entry(kind, [_, _, offset]): Entry, log_min: u64) -> bool {
    matches!(kind, kind::NAME | kind::SERIES | kind::CANCELLED | kind::LATER..) && offset < log_min
}

/// The table keeps its garbage while the disk has room for so many of its largest flushes.
const ROOM_FOR_GARBAGE: u64 = 8;

/// The table after its last compaction.
#[derive(Debug, Default)]
struct Compacted {
    position: u64,
    changes: u64,
}

#[derive(Debug)]
pub(crate) struct Table {
    pub(super) log: Arc<MappedFileQueue>,
    pub(crate) levels: Levels,
    pub(super) units_ahead: UnitsAhead,
    pub(super) set: SortedSet,
    pub(crate) summary: Summary,
    /// A due time and a physical offset before which there is no job. A search from here on does
    /// not pass the removals of delivered jobs, also if many were due in the same millisecond.
    earliest: (i64, u64),
    /// Whether the table may write its files.
    pub(super) writes: bool,
    space: Option<Arc<SpaceAccount>>,
    /// Whether reading the log has failed, so that the table lacks records.
    pub(super) is_incomplete: bool,
    /// The changes of the clock with which [`Table::limit_waits`] last ran.
    pub(super) limited_with: Option<Vec<ClockStep>>,
    /// After a failed flush: how full the memtable must be for the next attempt.
    flush_above: usize,
    compacted: Compacted,
    /// Rows that are being delivered, in their order. The next delivery looks up the first one.
    delivering: VecDeque<Job>,
    sizes: RowSizes,
}

impl Table {
    pub(super) fn new(parts: &JobsParts, set: SortedSet, summary: Summary) -> Self {
        Self {
            log: Arc::clone(&parts.log),
            levels: parts.levels.clone(),
            units_ahead: UnitsAhead::default(),
            set,
            summary,
            earliest: (i64::MIN, 0),
            writes: parts.access != Access::Read,
            space: parts.space.clone(),
            is_incomplete: false,
            limited_with: None,
            flush_above: 0,
            compacted: Compacted::default(),
            delivering: VecDeque::new(),
            sizes: RowSizes::new(parts.log.file_size_bytes()),
        }
    }

    /// Whether the log has no scheduled jobs, no control records, no unique keys and no retries.
    pub(super) fn is_blank(&self) -> Result<bool> {
        let later = within(self.set.content(), kind::LATER, 0..u64::MAX).next().transpose()?;
        let has_waited = self.summary.newest.is_some() || self.summary.level_change > 0;
        Ok(!has_waited && later.is_none() && !self.has_keys(0..u64::MAX)?)
    }

    pub(crate) fn snapshot(&self) -> TableSnapshot {
        TableSnapshot { content: self.set.content().clone(), summary: self.summary.clone() }
    }

    /// The entries of a kind that begin with these numbers.
    pub(super) fn entries(&self, kind: u8, prefix: &[u64]) -> Result<Vec<Entry>> {
        self.set.content().range(Entry::with_prefix(kind, prefix)).collect()
    }

    /// Like [`Self::entries`], without those that are [garbage](is_garbage).
    pub(super) fn live_entries(&self, kind: u8, prefix: &[u64]) -> Result<Vec<Entry>> {
        let mut entries = self.entries(kind, prefix)?;
        let log_min = self.log.min_offset();
        entries.retain(|entry| !is_garbage(*entry, log_min));
        Ok(entries)
    }

    /// The job whose record is at a physical offset, if it waits.
    pub(crate) fn at(&self, offset: u64) -> Result<Option<Job>> {
        if let Some(job) = self.delivering.front().filter(|job| job.offset == offset) {
            return Ok(Some(*job));
        }
        self.by_offset(offset..offset.saturating_add(1)).next().transpose()
    }

    /// The first rows that are due, for their delivery.
    pub(crate) fn take_due(&mut self, now_ms: i64, max: usize) -> Result<Vec<Job>> {
        let due = self.by_due().take_while(|job| !job.as_ref().is_ok_and(|it| it.due_ms > now_ms));
        let jobs: Vec<Job> = due.take(max).collect::<Result<_>>()?;
        self.delivering = jobs.clone().into();
        Ok(jobs)
    }

    pub(crate) fn by_offset(&self, offsets: Range<u64>) -> impl Iterator<Item = Result<Job>> {
        rows(self.set.content(), offsets)
    }

    /// The rows in each log file before a physical offset. The table counts each row once, and only
    /// some in each call. `None` until it has counted all of these.
    pub(crate) fn rows_by_file(&mut self, end: u64) -> Result<Option<Vec<FileRows>>> {
        let from = self.sizes.counted_before;
        if from < end {
            let mut jobs: Vec<Job> =
                self.by_offset(from..end).take(ROWS_AT_ONCE + 1).collect::<Result<_>>()?;
            let next = jobs.drain(ROWS_AT_ONCE.min(jobs.len())..).next();
            self.sizes.counted_before = next.map_or(end, |next| next.offset);
            jobs.iter().for_each(|job| self.sizes.add(job.offset, job.size_bytes));
        }
        Ok((end <= self.sizes.counted_before).then(|| self.sizes.before(end)))
    }

    /// All jobs, in the order in which they are due.
    pub(crate) fn by_due(&self) -> impl Iterator<Item = Result<Job>> {
        self.by_due_from((i64::MIN, 0))
    }

    /// Like [`Self::by_due`], from a due time and a physical offset on.
    pub(crate) fn by_due_from(&self, from: (i64, u64)) -> impl Iterator<Item = Result<Job>> {
        let (due_ms, offset) = from.max(self.earliest);
        let all = Entry(kind::DUE, [word_of(due_ms), offset, 0])..=Entry(kind::DUE, [!0; 3]);
        self.set.content().range(all).map(|entry| entry.map(Job::of))
    }

    /// The waiting runs of all series.
    pub(crate) fn runs(&self) -> Result<Vec<Job>> {
        let entries = self.entries(kind::SERIES, &[])?.into_iter();
        entries.filter_map(|Entry(_, [_, _, offset])| self.at(offset).transpose()).collect()
    }

    /// When the next job is due.
    pub(crate) fn first_due_ms(&mut self) -> Result<Option<i64>> {
        let first = self.by_due().next().transpose()?;
        self.earliest = first.map_or((i64::MAX, u64::MAX), |job| (job.due_ms, job.offset));
        Ok(first.map(|job| job.due_ms))
    }

    /// The jobs of a topic, or of any, that have an entry of this kind for a hash.
    pub(super) fn with_hash(&self, kind: u8, hash: u64, topic: Option<&str>) -> Result<Vec<Job>> {
        let entries = match topic.map(|topic| self.summary.topics.number(topic)) {
            None => self.entries(kind, &[hash])?,
            Some(Some(topic)) => self.entries(kind, &[hash, topic.into()])?,
            Some(None) => Vec::new(),
        };
        let jobs = entries.into_iter().map(|Entry(_, [_, _, offset])| self.at(offset));
        jobs.filter_map(Result::transpose).collect()
    }

    /// The jobs of a topic, or of any, that have a key or a unique key.
    pub(crate) fn with_key(&self, topic: Option<&str>, key: &str) -> Result<Vec<Job>> {
        let mut jobs = self.with_hash(kind::NAME, fnv_1a(&[key.as_bytes()]), topic)?;
        jobs.retain(|job| self.has(job, |found| found.names().any(|name| name == key.as_bytes())));
        Ok(jobs)
    }

    /// The jobs of a topic that have a debounce key.
    pub(crate) fn with_debounce_key(&self, topic: &str, key: &str) -> Result<Vec<Job>> {
        let mut jobs = self.with_hash(kind::NAME, fnv_1a(&[key.as_bytes()]), Some(topic))?;
        let wanted = (Some(Rule::Debounce), Some(key.as_bytes()));
        jobs.retain(|job| self.has(job, |found| (found.rule, found.unique_key()) == wanted));
        Ok(jobs)
    }

    /// The waiting runs of a series. There are two while the first one is delivered.
    pub(crate) fn of_series(&self, topic: &str, key: &[u8]) -> Result<Vec<Job>> {
        let mut jobs = self.with_hash(kind::SERIES, fnv_1a(&[key]), Some(topic))?;
        jobs.retain(|job| self.has(job, |found| found.series() == Some(key)));
        Ok(jobs)
    }

    fn has(&self, job: &Job, holds: impl Fn(&JobProperties<'_>) -> bool) -> bool {
        find_at(&self.log, job.offset)
            .is_some_and(|found| holds(&JobProperties::of(&found.record())))
    }

    /// The jobs whose ids, or whose present records, have this physical offset.
    pub(crate) fn with_id(&self, offset: u64) -> Result<Vec<Job>> {
        let copies = self.entries(kind::ID, &[offset])?.into_iter().map(|entry| entry.1[1]);
        copies.chain([offset]).filter_map(|offset| self.at(offset).transpose()).collect()
    }

    /// The physical offset in the id of a job.
    pub(crate) fn first_offset(&self, job: &Job) -> Result<u64> {
        if !job.is_copy {
            return Ok(job.offset);
        }
        let origin = self.entries(kind::ORIGIN, &[job.offset])?;
        Ok(origin.first().map_or(job.offset, |entry| entry.1[1]))
    }

    /// The id of a job that waits in this record: the message id of its first record.
    pub(crate) fn id_of(
        &self,
        job: Job,
        record: &RecordView<'_>,
        properties: &JobProperties<'_>,
    ) -> Result<String> {
        if let Some(id) = properties.original_id(&properties.topic()) {
            return Ok(String::from_utf8_lossy(id).into_owned());
        }
        Ok(offset_message_id(record.store_host(), PhysicalOffset::new(self.first_offset(&job)?)))
    }

    /// Adds the row of a record. `first` is the physical offset in the id of its job.
    pub(super) fn insert(
        &mut self,
        record: &RecordView<'_>,
        properties: &JobProperties<'_>,
        due_ms: i64,
        first: u64,
    ) {
        let offset = record.physical_offset().get();
        let is_level = record.topic_bytes() == SCHEDULE_TOPIC.as_bytes();
        let job = Job {
            offset,
            due_ms,
            size_bytes: record.size_bytes(),
            topic: self.summary.topics.add(&properties.topic()),
            is_level,
            is_relative: (is_level || properties.is_relative()) && !properties.is_of_earlier_boot,
            is_copy: first != offset,
        };
        let entries = job.entries().into_iter().chain(id_entries(job, first));
        entries.chain(name_entries(job, record, properties)).for_each(|it| self.set.insert(it));
        self.earliest = self.earliest.min((due_ms, offset));
        self.sizes.add(offset, job.size_bytes);
    }

    /// Removes a row, and returns the physical offset in the id of its job. If the record is gone,
    /// the entries of its names stay until they are [garbage](is_garbage).
    pub(super) fn remove(&mut self, job: Job) -> Result<u64> {
        let first = self.first_offset(&job)?;
        let message = find_at(&self.log, job.offset);
        let record = message.as_ref().map(MessageView::record);
        let properties = record.as_ref().map(JobProperties::of);
        self.remove_with(job, first, record.as_ref().zip(properties.as_ref()));
        Ok(first)
    }

    /// Like [`Self::remove`], for a caller that has the id of the job and its record.
    pub(super) fn remove_with(
        &mut self,
        job: Job,
        first: u64,
        record: Option<(&RecordView<'_>, &JobProperties<'_>)>,
    ) {
        self.stop_delivering(job);
        job.entries().into_iter().chain(id_entries(job, first)).for_each(|it| self.set.remove(it));
        if let Some((record, properties)) = record {
            name_entries(job, record, properties).into_iter().for_each(|it| self.set.remove(it));
        }
        self.summary.topics.remove(job.topic);
        self.sizes.remove(job.offset, job.size_bytes);
    }

    fn stop_delivering(&mut self, job: Job) {
        if let Some(at) = self.delivering.iter().position(|other| other.offset == job.offset) {
            self.delivering.remove(at);
        }
    }

    /// Removes the row of a job that can never be delivered. No record tells that.
    pub(crate) fn skip(&mut self, job: Job) -> Result<()> {
        if job.is_level {
            self.summary.level_change = self.summary.position + 1;
        }
        self.remove(job).map(drop)
    }

    pub(super) fn set_due(&mut self, job: Job, due_ms: i64) {
        self.stop_delivering(job);
        job.entries().into_iter().for_each(|entry| self.set.remove(entry));
        Job { due_ms, ..job }.entries().into_iter().for_each(|entry| self.set.insert(entry));
        self.earliest = self.earliest.min((due_ms, job.offset));
    }

    /// Each moved job has an entry. These must not take the room of the next move.
    pub(super) fn has_room_to_flush(&self) -> bool {
        self.can_grow_by(self.set.max_flush_bytes())
    }

    fn can_grow_by(&self, bytes: u64) -> bool {
        self.space.as_ref().is_none_or(|space| space.fits_beside_moves(bytes))
    }

    /// Whether the table can have so much garbage that the log would miss its space.
    fn needs_compaction(&self, log_min: u64) -> bool {
        let is_log_new = log_min > self.compacted.position;
        let has_doubled = self.set.changes_in_runs() > 2 * self.compacted.changes;
        // A compaction needs room itself, so it must come before the disk is tight.
        let is_scarce = |room: Room| {
            room.is_tight || room.bytes < ROOM_FOR_GARBAGE * self.set.max_flush_bytes()
        };
        (is_log_new || has_doubled)
            && self.space.as_ref().and_then(|space| space.room()).is_some_and(is_scarce)
    }

    /// Writes the memtable, so that the table can be saved. Returns false if that has to wait for
    /// disk space.
    pub(super) fn flush_to_save(&mut self, log_min: u64) -> Result<bool> {
        let garbage = |entry| is_garbage(entry, log_min);
        // A compaction writes the memtable first, which stays if the rest finds no space.
        let compacts = self.needs_compaction(log_min) && {
            self.set.shrink_memtable(&garbage);
            self.can_grow_by(self.set.memtable_bytes())
        };
        let flushed = if compacts {
            self.set.compact(&garbage).map(|()| {
                let changes = self.set.changes_in_runs();
                self.compacted = Compacted { position: self.summary.position, changes };
            })
        } else if self.has_room_to_flush() {
            self.set.flush(&garbage)
        } else {
            return Ok(!self.set.has_memtable());
        };
        match flushed {
            // Only a merge has failed. Saving deletes the runs that earlier ones have replaced.
            Err(error) if error.status() == Status::DiskFull && !self.set.has_memtable() => {
                Ok(true)
            }
            flushed => flushed.map(|()| true),
        }
    }

    /// Writes the memtable to a file if it is full. On a full disk the table stays in memory.
    pub(super) fn flush_if_full(&mut self) -> Result<()> {
        if !self.writes || self.set.fill() <= self.flush_above {
            return Ok(());
        }
        let log_min = self.log.min_offset();
        if !self.has_room_to_flush() {
            self.set.shrink_memtable(&|entry| is_garbage(entry, log_min));
            self.flush_above = self.set.fill();
            return Ok(());
        }
        self.flush_above = match self.set.flush(&|entry| is_garbage(entry, log_min)) {
            Ok(()) => 0,
            Err(error) if error.status() == Status::Corruption => return Err(error),
            Err(error) => {
                tracing::warn!(%error, "the job table grows in memory");
                2 * self.set.fill()
            }
        };
        Ok(())
    }
}

fn id_entries(job: Job, first: u64) -> impl Iterator<Item = Entry> {
    let both =
        [Entry(kind::ORIGIN, [job.offset, first, 0]), Entry(kind::ID, [first, job.offset, 0])];
    both.into_iter().filter(move |_| job.is_copy)
}
