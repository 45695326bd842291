//! `verify`: checks everything in a store and changes nothing. Each finding is one line. If there
//! is any, the exit status is 1.
//!
//! The command reads the log once. It compares each record with its queue unit and its index
//! entries on the way, so that memory does not grow with the number of records.

mod block_check;
mod finding;
mod index_check;
mod queue_check;
mod state_check;
mod usage;

use std::collections::HashMap;
use std::path::PathBuf;

use cairnlog::{LogEntry, LogReader, RecordView, Status, StoreCheckpoint, StoreOptions};
use serde::Serialize;

use self::block_check::BlockCheck;
use self::finding::{Finding, Findings};
use self::index_check::IndexCheck;
use self::queue_check::QueueCheck;
use self::state_check::StateCheck;
use self::usage::Usage;
use crate::arguments::Verify;
use crate::failure::{Failure, Outcome, cannot_read};
use crate::output::Output;
use crate::plural::{counted, counted_as};
use crate::rocketmq::{is_in_queue, message_count};
use crate::sys::interrupt;
use crate::{open, progress};

/// The block index always lacks the newest records. The summary is silent about so few.
const USUAL_BYTES_NOT_IN_BLOCK_INDEX: u64 = 1 << 20;

pub(crate) fn run(command: &Verify, options: &StoreOptions) -> Outcome {
    let mut findings = Findings::new(command.json, Output::new());
    let mut summary = Summary::default();
    // Read the files that are made from the log before the log itself. Then the log has all records
    // that they refer to.
    let dir = &command.dir;
    let usage = Usage::new(&command.dir);
    let index = IndexCheck::open(dir, command.index_sizes.geometry(), usage.clone())
        .map_err(cannot_read(dir))?;
    let queues = QueueCheck::open(dir, usage.clone()).map_err(cannot_read(dir))?;
    let state = StateCheck::read(&command.dir, &mut findings)?;
    let checkpoint = match StoreCheckpoint::read(&command.dir) {
        Ok(checkpoint) => checkpoint,
        Err(error) if open::is_damage(error.status()) => {
            findings.add(Finding::of_error("checkpoint", &error))?;
            None
        }
        Err(error) => return Err(error.into()),
    };
    match open::reader(&command.dir, options) {
        Err(error) if open::is_damage(error.status()) => {
            findings.add(Finding::of_error("log", &error))?;
        }
        opened => {
            // Without a log, there is nothing more to check.
            if let Some(reader) = open::or_empty(opened, dir)? {
                usage.set_log_files(reader.files());
                let mut check = Check {
                    command,
                    usage,
                    reader: &reader,
                    queues,
                    index,
                    blocks: BlockCheck::new(dir, reader.segment_size_bytes()),
                    next_offsets: HashMap::new(),
                    damage: 0,
                    end_offset: reader.min_offset().get(),
                    last_store_timestamp: None,
                    summary,
                };
                check.files(&mut findings)?;
                check.index_files(&mut findings)?;
                check.records(&mut findings)?;
                if let Some(checkpoint) = checkpoint {
                    check.checkpoint(&checkpoint, &mut findings)?;
                }
                check.state(&state, &mut findings)?;
                summary = check.summary;
            }
        }
    }
    summary.findings = findings.count();
    let mut output = findings.into_output();
    output.summary(command.json, &summary, summary.text())?;
    output.flush()?;
    if summary.findings > 0 {
        return Err(Failure::Damage);
    }
    Ok(())
}

/// The numbers of checked files, records and other parts.
#[derive(Debug, Default, Serialize)]
struct Summary {
    findings: u64,
    files: u64,
    records: u64,
    blanks: u64,
    queues: u64,
    units: u64,
    index_files: u64,
    index_entries: u64,
    groups: u64,
    topics: u64,
    /// Messages that are missing in queues or index. The next open adds them.
    not_in_queues: u64,
    not_in_index: u64,
    /// Scans read this much of the log without a jump.
    bytes_not_in_block_index: u64,
}

impl Summary {
    fn text(&self) -> String {
        let mut text = format!(
            "{} findings: {}, {}, {}, {} with {}, {} with {}",
            self.findings,
            counted(self.files, "log file"),
            counted(self.records, "record"),
            counted(self.blanks, "blank"),
            counted(self.queues, "queue"),
            counted(self.units, "unit"),
            counted(self.index_files, "index file"),
            counted_as(self.index_entries, "entry", "entries")
        );
        for (messages, part) in
            [(self.not_in_queues, "consume queues"), (self.not_in_index, "key index")]
        {
            if messages > 0 {
                let messages = counted_as(messages, "message is", "messages are");
                text.push_str(&format!("; {messages} not in the {part} yet"));
            }
        }
        if self.bytes_not_in_block_index > USUAL_BYTES_NOT_IN_BLOCK_INDEX {
            let bytes = self.bytes_not_in_block_index;
            text.push_str(&format!("; {bytes} bytes of the log are not in the block index yet"));
        }
        text
    }
}

/// The next queue offset of a queue, according to the log.
struct NextOffset {
    next: u64,
    /// The number of damaged places before the queue's last record.
    damage_seen: u64,
}

struct Check<'a> {
    command: &'a Verify,
    usage: Usage,
    reader: &'a LogReader,
    queues: QueueCheck,
    index: IndexCheck,
    blocks: BlockCheck<'a>,
    next_offsets: HashMap<(Vec<u8>, i32), NextOffset>,
    damage: u64,
    end_offset: u64,
    last_store_timestamp: Option<i64>,
    summary: Summary,
}

impl Check<'_> {
    /// Checks that the log files have the same size, and no gaps before or between them.
    fn files(&mut self, findings: &mut Findings) -> Outcome {
        match self.reader.check_beginning() {
            Err(error) if open::is_damage(error.status()) => {
                findings.add(Finding::of_error("missing_file", &error))?;
            }
            checked => checked?,
        }
        let segment = self.reader.segment_size_bytes();
        let mut expected: Option<u64> = None;
        for file in self.reader.files() {
            let start = file.start_offset.get();
            if file.size_bytes != segment {
                findings.add(
                    Finding::new("file_size", "the file has the wrong size")
                        .path(&file.path)
                        .differs(segment, file.size_bytes),
                )?;
            }
            if let Some(expected) = expected.filter(|expected| *expected != start) {
                findings.add(
                    Finding::new("missing_file", "the log's files do not follow each other")
                        .path(&file.path)
                        .differs(format!("start {expected}"), format!("start {start}")),
                )?;
            }
            expected = Some(start + segment);
            self.summary.files += 1;
        }
        Ok(())
    }

    /// Checks that the index has all files that the store has recorded.
    fn index_files(&self, findings: &mut Findings) -> Outcome {
        let directory = self.command.dir.join("index");
        // Who deletes the directory asks for a new index. The summary counts what that will add.
        let lost = if directory.exists() { self.reader.first_lost_key()? } else { None };
        let Some(offset) = lost.filter(|it| !self.usage.was_removed(*it)) else { return Ok(()) };
        let what = "an index file is missing or empty, and the next opening builds it again; \
                    the first record without its keys is";
        let finding = Finding::new("index_missing", what).path(&directory);
        findings.add(finding.physical_offset(offset.get()))
    }

    fn records(&mut self, findings: &mut Findings) -> Outcome {
        let min_offset = self.reader.min_offset();
        let total = self.summary.files * self.reader.segment_size_bytes();
        let bar = progress::bytes(Some(total), "verifying");
        for entry in self.reader.entries(min_offset) {
            interrupt::check()?;
            match entry {
                Ok(LogEntry::Message(message)) => {
                    self.record(&message.record(), findings)?;
                    if self.summary.records.is_multiple_of(1024) {
                        bar.set_position(self.end_offset - min_offset.get());
                    }
                }
                Ok(LogEntry::Blank { physical_offset, size_bytes }) => {
                    self.summary.blanks += 1;
                    self.end_offset = physical_offset.get() + u64::from(size_bytes);
                }
                // The last log file is missing. The times of the checkpoint are then a finding.
                Err(error) if error.status() == Status::MissingFile => self.damage += 1,
                Err(error) => {
                    self.damage += 1;
                    findings.add(Finding::of_error("record", &error))?;
                }
            }
        }
        bar.finish_and_clear();
        let damaged = self.damage > 0;
        let log = min_offset.get()..self.end_offset;
        self.queues.finish(log, damaged, findings, &mut self.summary.units)?;
        self.index.finish(damaged, findings, &mut self.summary.index_entries)?;
        self.summary.not_in_queues = self.queues.lacking();
        self.summary.not_in_index = self.index.lacking();
        self.summary.bytes_not_in_block_index = self.blocks.lacking_bytes();
        self.summary.queues = self.queues.count();
        self.summary.index_files = self.index.count();
        Ok(())
    }

    fn record(&mut self, record: &RecordView<'_>, findings: &mut Findings) -> Outcome {
        self.summary.records += 1;
        self.end_offset = record.end_offset().get();
        let newest = self.last_store_timestamp.unwrap_or(i64::MIN);
        self.last_store_timestamp = Some(newest.max(record.store_timestamp_ms()));
        if record.store_timestamp_ms() <= 0 {
            findings.add(
                self.at_record(record, "store_timestamp", "the store time is impossible")
                    .differs("a time after 1970", record.store_timestamp_ms()),
            )?;
        }
        if record.is_pack() && record.packed_count().is_none() {
            findings.add(self.at_record(record, "record", "the pack cannot be taken apart"))?;
        }
        if is_in_queue(record) {
            self.queue_offset(record, findings)?;
            self.queues.record(record, self.damage > 0, findings)?;
        }
        self.blocks.record(record, findings)?;
        self.index.record(record, self.damage > 0, findings)
    }

    /// Checks that the record's queue offset follows that of the record before it in its queue.
    /// Records may be missing at the beginning of the log, where retention removed them. They may
    /// also be missing in damaged places, which are findings of their own.
    fn queue_offset(&mut self, record: &RecordView<'_>, findings: &mut Findings) -> Outcome {
        let found = record.queue_offset().get();
        let key = (record.topic_bytes().to_vec(), record.queue_id());
        let begins_at_zero = self.reader.min_offset().get() == 0;
        let next = NextOffset { next: found + message_count(record), damage_seen: self.damage };
        let expected = match self.next_offsets.insert(key, next) {
            Some(last) if last.damage_seen == self.damage || found < last.next => Some(last.next),
            Some(_) => None,
            None => (begins_at_zero && self.damage == 0).then_some(0),
        };
        if let Some(expected) = expected.filter(|expected| *expected != found) {
            findings.add(
                self.at_record(
                    record,
                    "queue_offset",
                    &format!(
                        "the queue offset in {} queue {} does not follow the one before it",
                        record.topic(),
                        record.queue_id()
                    ),
                )
                .differs(expected, found),
            )?;
        }
        Ok(())
    }

    fn checkpoint(&self, checkpoint: &StoreCheckpoint, findings: &mut Findings) -> Outcome {
        let path = self.command.dir.join("checkpoint");
        let newest = self.last_store_timestamp.unwrap_or(i64::MAX);
        let end = i64::try_from(self.end_offset).unwrap_or(i64::MAX);
        let fields = [
            (0, "physic_msg_timestamp", checkpoint.physic_msg_timestamp_ms, newest),
            (8, "logics_msg_timestamp", checkpoint.logics_msg_timestamp_ms, newest),
            (16, "index_msg_timestamp", checkpoint.index_msg_timestamp_ms, newest),
            (24, "master_flushed_offset", checkpoint.master_flushed_offset, end),
            (32, "confirm_phy_offset", checkpoint.confirm_phy_offset, end),
        ];
        for (offset, name, found, limit) in fields {
            if !(0..=limit).contains(&found) {
                findings.add(
                    Finding::new("checkpoint", &format!("{name} is not plausible"))
                        .path(&path)
                        .offset(offset)
                        .differs(format!("0 to {limit}, as in the log"), found),
                )?;
            }
        }
        Ok(())
    }

    /// Compares the groups' offsets with the ends of the queues.
    fn state(&mut self, state: &StateCheck, findings: &mut Findings) -> Outcome {
        self.summary.groups = state.groups();
        self.summary.topics = state.topics();
        let whole = self.damage == 0 && self.reader.min_offset().get() == 0;
        state.offsets(findings, |topic, queue_id| {
            let in_log = self.next_offsets.get(&(topic.as_bytes().to_vec(), queue_id));
            let in_queue = self.queues.end(topic, queue_id);
            match (in_log.map(|last| last.next), in_queue) {
                (Some(log), queue) => Some(queue.map_or(log, |queue| queue.max(log))),
                // Retention may have removed the records and also the queue. But if the log still
                // has its beginning, the queue never had a record.
                (None, Some(queue)) => Some(queue),
                (None, None) => whole.then_some(0),
            }
        })
    }

    fn at_record(&self, record: &RecordView<'_>, kind: &'static str, what: &str) -> Finding {
        let offset = record.physical_offset().get();
        Finding::new(kind, what).path(&self.log_path(offset)).physical_offset(offset)
    }

    /// The log file that holds this offset.
    fn log_path(&self, offset: u64) -> PathBuf {
        self.reader
            .files()
            .iter()
            .rev()
            .find(|file| file.start_offset.get() <= offset)
            .map_or_else(|| self.command.dir.join("commitlog"), |file| file.path.clone())
    }
}
