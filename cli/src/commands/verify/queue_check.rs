//! Checks consume queues against the log: each record needs its unit, and each unit its record.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use cairnlog::{PROPERTY_TAGS, PhysicalOffset, RecordView};

use super::finding::{Finding, Findings};
use super::usage::Usage;
use crate::failure::{Failure, Outcome, cannot_read};
use crate::formats::consume_queue::{ConsumeQueue, ConsumeQueues, QueueEnd, Unit};
use crate::formats::java_hash;
use crate::rocketmq::{INNER_BATCH, LIGHT_QUEUE_PREFIX, SCHEDULE_TOPIC, message_count};

/// A tag hash of at most this value is a reference to an extension file.
const EXTENSION_REFERENCE: i64 = i32::MIN as i64 - 1;

/// A queue, and the queue offsets of its records in the log.
struct Checked {
    queue: ConsumeQueue,
    /// The end of the queue before the log was read. Each unit before it must have a record.
    end: QueueEnd,
    /// The queue offsets of the records in the log, as ranges. The key is the start, the value the
    /// end.
    claimed: BTreeMap<u64, u64>,
    /// The first record without a unit: its queue offset, its physical offset and its finding. It
    /// is reported if a later record has a unit.
    lagging: Option<(u64, PhysicalOffset, Finding)>,
    /// The highest queue offset for which a record and its unit were found.
    newest: Option<u64>,
}

impl Checked {
    fn new(mut queue: ConsumeQueue) -> io::Result<Self> {
        let end = queue.walk(|_| {})?;
        // A writer may have added units since then, so the bytes must be read again.
        queue.refresh()?;
        Ok(Self { queue, end, claimed: BTreeMap::new(), lagging: None, newest: None })
    }

    /// Records that the log has a record with these queue offsets.
    fn claim(&mut self, indexes: Range<u64>) {
        match self.claimed.range_mut(..=indexes.start).next_back() {
            Some((_, end)) if *end >= indexes.start => *end = indexes.end.max(*end),
            _ => {
                self.claimed.insert(indexes.start, indexes.end);
            }
        }
    }

    fn is_claimed(&self, index: u64) -> bool {
        self.claimed.range(..=index).next_back().is_some_and(|(_, end)| *end > index)
    }

    /// The unit of a queue offset, if it belongs to a message.
    fn unit(&mut self, index: u64) -> Result<Option<Unit>, Failure> {
        let unit = self.queue.unit_at(index).map_err(cannot_read(&self.queue.path))?;
        Ok(unit.filter(Unit::is_message))
    }

    /// Like [`Self::unit`], but reads the file again.
    fn unit_now(&mut self, index: u64) -> Result<Option<Unit>, Failure> {
        self.queue.refresh().map_err(cannot_read(&self.queue.path))?;
        self.unit(index)
    }

    /// The file of a unit and the position in it. Without a file, the queue's directory.
    fn location(&self, unit: &Unit) -> (PathBuf, u64) {
        match self.queue.locate(unit.number) {
            Some((path, position)) => (path.to_path_buf(), position),
            None => (self.queue.path.clone(), 0),
        }
    }
}

/// Compares the queues of a store with its log, record by record.
pub(crate) struct QueueCheck {
    queues: HashMap<(Vec<u8>, i32), Checked>,
    foreign: Vec<PathBuf>,
    store: PathBuf,
    usage: Usage,
    /// Messages that are in no queue yet, although they were stored some time ago.
    lacking: u64,
}

impl QueueCheck {
    /// Lists the queues of a store and finds their ends. Call this before the log is read.
    pub(crate) fn open(store: &Path, usage: Usage) -> io::Result<Self> {
        let all = ConsumeQueues::open(store)?;
        let mut queues = HashMap::new();
        for queue in all.queues {
            let key = (queue.topic.clone().into_bytes(), queue.queue_id);
            queues.insert(key, Checked::new(queue)?);
        }
        Ok(Self { queues, foreign: all.foreign, store: store.to_path_buf(), usage, lacking: 0 })
    }

    pub(crate) fn count(&self) -> u64 {
        self.queues.len() as u64
    }

    /// The number of messages that are in the log but not in their queue.
    pub(crate) fn lacking(&self) -> u64 {
        self.lacking
    }

    /// One past the last queue offset of a queue. `None` if there is no such queue.
    pub(crate) fn end(&self, topic: &str, queue_id: i32) -> Option<u64> {
        self.queues.get(&(topic.as_bytes().to_vec(), queue_id)).map(|checked| checked.end.index)
    }

    /// Compares a record with its unit. Only for records that consumers see. A store without any
    /// queue files is not damaged, because they are made from the log.
    pub(crate) fn record(
        &mut self,
        record: &RecordView<'_>,
        damaged: bool,
        findings: &mut Findings,
    ) -> Outcome {
        let is_late = u64::from(self.usage.is_late(record));
        if self.queues.is_empty() {
            self.lacking += is_late;
            return Ok(());
        }
        let offset = record.queue_offset().get();
        let key = (record.topic_bytes().to_vec(), record.queue_id());
        let Some(checked) = self.queues.get_mut(&key) else {
            if damaged || self.usage.may_lag() {
                self.lacking += is_late;
                return Ok(());
            }
            let is_batch = record.sys_flag() & INNER_BATCH != 0;
            let directory = if is_batch { "batchconsumequeue" } else { "consumequeue" };
            let path = self.store.join(directory);
            return findings.add(missing(record, "there is no queue").path(&path));
        };
        checked.claim(offset..offset.saturating_add(message_count(record)));
        let mut unit = checked.unit(offset)?;
        if unit.is_none() && checked.lagging.is_none() {
            let lags = self.usage.may_lag();
            unit = checked.unit_now(offset)?;
            if unit.is_none() && !lags {
                let path = checked.queue.path.clone();
                return findings.add(missing(record, "there is no unit").path(&path));
            }
        }
        let Some(unit) = unit else {
            self.lacking += is_late;
            let path = checked.queue.path.clone();
            checked.lagging.get_or_insert_with(|| {
                (offset, record.physical_offset(), missing(record, "there is no unit").path(&path))
            });
            return Ok(());
        };
        checked.newest = checked.newest.max(Some(offset));
        let Some(difference) = compare(record, &unit) else { return Ok(()) };
        let (path, position) = checked.location(&unit);
        findings.add(difference.path(&path).offset(position))
    }

    /// Reports units without a record. Call this after the log was read from `log.start` to
    /// `log.end`.
    pub(crate) fn finish(
        &mut self,
        log: Range<u64>,
        damaged: bool,
        findings: &mut Findings,
        units: &mut u64,
    ) -> Outcome {
        for path in &self.foreign {
            findings
                .add(Finding::new("foreign_file", "this is not a consume queue file").path(path))?;
        }
        let mut queues: Vec<_> = self.queues.values_mut().collect();
        queues.sort_by(|a, b| a.queue.path.cmp(&b.queue.path));
        let mut behind_end = 0;
        let mut first_behind_end = None;
        for checked in queues {
            files_follow(&checked.queue, findings)?;
            still_missing(checked, &self.usage, findings)?;
            for unit in without_record(checked, &log, damaged, units)? {
                let (path, position) = checked.location(&unit);
                if u64::try_from(unit.physical_offset).is_ok_and(|start| start >= log.end) {
                    behind_end += 1;
                    first_behind_end.get_or_insert((path, position, unit));
                    continue;
                }
                findings.add(
                    Finding::new("queue_unit", "the unit points to no record of its queue")
                        .path(&path)
                        .offset(position)
                        .differs(
                            format!("a record in {} to {}", log.start, log.end),
                            format!("{} bytes at {}", unit.size, unit.physical_offset),
                        ),
                )?;
            }
        }
        // If the log lost its end, there is one such unit for each lost message. So they are one
        // finding.
        first_behind_end.map_or(Ok(()), |(path, position, unit)| {
            let what = match behind_end {
                1 => "the unit points behind the end of the log".to_owned(),
                count => format!("{count} units point behind the end of the log, the first one"),
            };
            let found = format!("{} bytes at {}", unit.size, unit.physical_offset);
            let finding = Finding::new("queue_unit", &what).path(&path).offset(position);
            findings.add(finding.differs(format!("a record before {}", log.end), found))
        })
    }
}

/// Reports the first missing unit of a queue if a later unit exists. A queue that only lags behind
/// the log has no later units.
fn still_missing(checked: &mut Checked, usage: &Usage, findings: &mut Findings) -> Outcome {
    match checked.lagging.take() {
        Some((index, record, finding)) if checked.newest > Some(index) => {
            if checked.unit_now(index)?.is_none() && !usage.was_removed(record) {
                findings.add(finding)?;
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Returns the units that point to no record of their queue. Adds the number of all units to
/// `units`.
fn without_record(
    checked: &mut Checked,
    log: &Range<u64>,
    damaged: bool,
    units: &mut u64,
) -> Result<Vec<Unit>, Failure> {
    let own_records = !checked.queue.topic.starts_with(LIGHT_QUEUE_PREFIX);
    let mut wrong = Vec::new();
    checked.queue.refresh().map_err(cannot_read(&checked.queue.path))?;
    for number in checked.queue.first_number()..checked.end.number {
        // If there is no unit, retention has removed the file.
        let unit = checked.queue.unit(number).map_err(cannot_read(&checked.queue.path))?;
        let Some(unit) = unit.filter(Unit::is_message) else {
            continue;
        };
        *units += 1;
        let start = u64::try_from(unit.physical_offset).unwrap_or_default();
        let end = start + u64::try_from(unit.size).unwrap_or_default();
        let has_record = checked.is_claimed(unit.index) || !own_records;
        if start >= log.start && (end > log.end || !has_record && !damaged) {
            wrong.push(unit);
        }
    }
    Ok(wrong)
}

fn missing(record: &RecordView<'_>, what: &str) -> Finding {
    Finding::new(
        "queue_missing",
        &format!(
            "{what} for the record at physical offset {} ({} queue {}, queue offset {})",
            record.physical_offset(),
            record.topic(),
            record.queue_id(),
            record.queue_offset()
        ),
    )
}

fn files_follow(queue: &ConsumeQueue, findings: &mut Findings) -> Outcome {
    let mut expected: Option<u64> = None;
    for file in &queue.files {
        if let Some(expected) = expected.filter(|expected| *expected != file.start) {
            findings.add(
                Finding::new("missing_file", "the queue's files do not follow each other")
                    .path(&file.path)
                    .differs(format!("start {expected}"), format!("start {}", file.start)),
            )?;
        }
        expected = Some(file.start + file.size);
    }
    Ok(())
}

/// The first difference between a record and its unit.
fn compare(record: &RecordView<'_>, unit: &Unit) -> Option<Finding> {
    let physical_offset = record.physical_offset().to_i64();
    if unit.physical_offset != physical_offset {
        return Some(
            Finding::new("queue_unit", "the unit points to another record")
                .differs(physical_offset, unit.physical_offset),
        );
    }
    if i64::from(unit.size) != i64::from(record.size_bytes()) {
        return Some(
            Finding::new("queue_unit", "the unit has another size than its record")
                .differs(record.size_bytes(), unit.size),
        );
    }
    if let Some(found) = unit.store_timestamp {
        let expected = (record.queue_offset().get(), message_count(record));
        if (unit.index, unit.messages) != expected {
            return Some(
                Finding::new("queue_unit", "the unit has other queue offsets than its record")
                    .differs(
                        format!("{} from {}", expected.1, expected.0),
                        format!("{} from {}", unit.messages, unit.index),
                    ),
            );
        }
        if found != record.store_timestamp_ms() {
            return Some(
                Finding::new("queue_unit", "the unit has another store time than its record")
                    .differs(record.store_timestamp_ms(), found),
            );
        }
    }
    // In this topic the third field is a delivery time, not a tag hash.
    if record.topic_bytes() == SCHEDULE_TOPIC.as_bytes() {
        // If the clock was set back, the delay began before the store time.
        let earliest = record.store_timestamp_ms().min(record.born_timestamp_ms());
        return (unit.tags_code < earliest && record.property("DELAY").is_some()).then(|| {
            Finding::new("queue_unit", "the delivery time is before the store time")
                .differs(format!("at least {earliest}"), unit.tags_code)
        });
    }
    let tags_code = record.property(PROPERTY_TAGS).map_or(0, |tags| i64::from(java_hash(&tags)));
    (unit.tags_code != tags_code && unit.tags_code > EXTENSION_REFERENCE).then(|| {
        Finding::new("queue_unit", "the unit has another tag hash than its record")
            .differs(tags_code, unit.tags_code)
    })
}
