//! `inspect`: shows the content of a store, file by file. Creates, locks and changes nothing.

use std::collections::BTreeMap;

use cairnlog::{
    LogEntry, LogReader, PhysicalOffset, PropertyIter, QueueKind, RecordView, StoreCheckpoint,
    StoreOptions,
};
use serde::Serialize;
use serde_json::json;

use crate::arguments::{Inspect, View};
use crate::failure::{Failure, Outcome, cannot_read, report};
use crate::formats::consume_queue::{ConsumeQueue, ConsumeQueues, Unit};
use crate::formats::index::{self, Entry, Header, IndexFile};
use crate::formats::{block_index, if_exists, list, name, number_of};
use crate::open;
use crate::output::Output;
use crate::record_json::RecordJson;
use crate::rocketmq::is_in_queue;
use crate::sys::interrupt;

pub(crate) fn run(command: &Inspect, options: &StoreOptions) -> Outcome {
    let usage = |what| Err(Failure::Usage(format!("wrong usage: {what}")));
    if command.entries && !matches!(command.view, View::Queues | View::Index | View::Blocks) {
        return usage("--entries is only for the views queues, index and blocks");
    }
    if command.index_sizes.geometry().is_some() && command.view != View::Index {
        return usage("--index-slots and --index-items are only for the view index");
    }
    let needs_log = matches!(command.view, View::Records | View::Files | View::Topics);
    let mut damaged = false;
    let reader = match open::reader(&command.dir, options) {
        Err(error) if open::is_damage(error.status()) && !needs_log => {
            report(&error.to_string());
            damaged = true;
            None
        }
        opened => open::or_empty(opened, &command.dir)?,
    };
    let mut view = Viewer { command, reader, output: Output::new(), damaged };
    match command.view {
        View::Records => view.records()?,
        View::Files => view.files()?,
        View::Queues => view.queues()?,
        View::Index => view.index()?,
        View::Blocks => view.blocks()?,
        View::Checkpoint => view.checkpoint()?,
        View::Topics => view.topics()?,
    }
    view.output.flush()?;
    if view.damaged {
        return Err(Failure::Damage);
    }
    Ok(())
}

struct Viewer<'a> {
    command: &'a Inspect,
    /// `None` for a store without a log.
    reader: Option<LogReader>,
    output: Output,
    damaged: bool,
}

impl Viewer<'_> {
    /// Calls `look` for each entry of the log. Reports damage on stderr, at its place between the
    /// lines.
    fn walk(&mut self, mut look: impl FnMut(&mut Output, &LogEntry) -> Outcome) -> Outcome {
        let Some(reader) = &self.reader else {
            return Ok(());
        };
        let lost = reader.check_beginning().err().map(Err);
        for entry in lost.into_iter().chain(reader.entries(reader.min_offset())) {
            interrupt::check()?;
            match entry {
                Ok(entry) => look(&mut self.output, &entry)?,
                Err(error) => {
                    self.output.flush()?;
                    report(&error.to_string());
                    self.damaged = true;
                }
            }
        }
        Ok(())
    }

    fn records(&mut self) -> Outcome {
        let json = self.command.json;
        if !json {
            self.output.line(concat!(
                "physical_offset size topic queue_id queue_offset store_timestamp ",
                "body_length properties"
            ))?;
        }
        self.walk(|output, entry| match entry {
            LogEntry::Message(message) if json => output.json(&RecordJson::new(&message.record())),
            LogEntry::Message(message) => output.line(record_line(&message.record())),
            LogEntry::Blank { physical_offset: at, size_bytes } if json => output
                .json(&json!({"blank": true, "physical_offset": at.get(), "size": size_bytes})),
            LogEntry::Blank { physical_offset, size_bytes } => {
                output.line(format!("{physical_offset} {size_bytes} (blank)"))
            }
        })
    }

    fn files(&mut self) -> Outcome {
        let mut rows: BTreeMap<u64, FileRow> = BTreeMap::new();
        for file in self.reader.as_ref().map_or(&[][..], LogReader::files) {
            let start_offset = file.start_offset.get();
            let size = file.size_bytes;
            let file = file.path.display().to_string();
            rows.insert(start_offset, FileRow { file, start_offset, size, ..FileRow::default() });
        }
        self.walk(|_, entry| {
            let (offset, end) = match entry {
                LogEntry::Message(message) => (message.physical_offset(), message.end_offset()),
                LogEntry::Blank { physical_offset, size_bytes } => {
                    let end = physical_offset.get() + u64::from(*size_bytes);
                    (*physical_offset, PhysicalOffset::new(end))
                }
            };
            let Some((_, row)) = rows.range_mut(..=offset.get()).next_back() else {
                return Ok(());
            };
            row.used = end.get() - row.start_offset;
            if let LogEntry::Message(message) = entry {
                row.records += 1;
                row.last_store_timestamp = Some(message.store_timestamp_ms());
                row.first_store_timestamp = row.first_store_timestamp.or(row.last_store_timestamp);
            }
            Ok(())
        })?;
        let columns =
            "file start_offset size records used first_store_timestamp last_store_timestamp";
        self.output.begin_table(self.command.json, columns)?;
        rows.values().try_for_each(|row| self.output.row(row))
    }

    fn topics(&mut self) -> Outcome {
        let mut rows: BTreeMap<(String, i32), TopicRow> = BTreeMap::new();
        self.walk(|_, entry| {
            if let LogEntry::Message(message) = entry {
                let record = message.record();
                let topic = record.topic().into_owned();
                let queue_id = record.queue_id();
                let row = rows.entry((topic.clone(), queue_id)).or_insert_with(|| TopicRow {
                    topic,
                    queue_id,
                    first_store_timestamp: record.store_timestamp_ms(),
                    ..TopicRow::default()
                });
                row.last_store_timestamp = record.store_timestamp_ms();
                row.records += 1;
                row.bytes += u64::from(record.size_bytes());
                if is_in_queue(&record) {
                    let offset = record.queue_offset().get();
                    row.min_queue_offset = Some(row.min_queue_offset.unwrap_or(offset).min(offset));
                    row.max_queue_offset = row.max_queue_offset.max(Some(offset));
                }
            }
            Ok(())
        })?;
        let columns = "topic queue_id records bytes min_queue_offset max_queue_offset";
        self.output.begin_table(self.command.json, columns)?;
        rows.values().try_for_each(|row| self.output.row(row))
    }

    fn queues(&mut self) -> Outcome {
        let Inspect { dir, json, entries, .. } = self.command;
        let log_min = self.reader.as_ref().map_or(0, |reader| reader.min_offset().get());
        let queues = ConsumeQueues::open(dir).map_err(cannot_read(dir))?;
        let columns = if *entries {
            "topic queue_id queue_offset physical_offset size tags_code messages"
        } else {
            "topic queue_id min_offset max_offset files"
        };
        self.output.begin_table(*json, columns)?;
        for mut queue in queues.queues {
            interrupt::check()?;
            if *entries {
                self.units(&mut queue)?;
                continue;
            }
            let range = queue.range(log_min).map_err(cannot_read(&queue.path))?;
            self.output.row(&QueueRow {
                topic: &queue.topic,
                queue_id: queue.queue_id,
                kind: if queue.kind == QueueKind::Batch { "batch" } else { "simple" },
                min_offset: range.min_offset,
                max_offset: range.max_offset,
                files: queue.files.len(),
                first_physical_offset: range.ends.map(|(first, _)| first.physical_offset),
                last_physical_offset: range.ends.map(|(_, last)| last.physical_offset),
            })?;
        }
        for path in queues.foreign {
            report(&format!("{}: not part of a consume queue", path.display()));
            self.damaged = true;
        }
        Ok(())
    }

    fn units(&mut self, queue: &mut ConsumeQueue) -> Outcome {
        let path = queue.path.clone();
        let topic = queue.topic.clone();
        let queue_id = queue.queue_id;
        let mut written: Outcome = Ok(());
        let walked = queue.walk(|unit| {
            if !unit.is_filler() && written.is_ok() {
                written = self.output.row(&UnitRow { topic: &topic, queue_id, unit });
            }
        });
        walked.map_err(cannot_read(&path))?;
        written
    }

    fn index(&mut self) -> Outcome {
        let Inspect { dir, json, entries, index_sizes, .. } = self.command;
        let (files, foreign) = index::files(dir).map_err(cannot_read(dir))?;
        let columns = if *entries {
            "file number key_hash physical_offset time_difference_s previous"
        } else {
            "file slots items entries used_slots begin_physical_offset end_physical_offset \
                 begin_timestamp end_timestamp"
        };
        self.output.begin_table(*json, columns)?;
        for path in files {
            interrupt::check()?;
            let opened = if_exists(IndexFile::open(&path, index_sizes.geometry()));
            let Some(file) = opened.map_err(cannot_read(&path))? else { continue };
            if *entries {
                self.index_entries(&file)?;
                continue;
            }
            self.output.row(&IndexRow {
                file: file.path.display().to_string(),
                size: file.size,
                slots: file.geometry.map(|geometry| geometry.slots),
                items: file.geometry.map(|geometry| geometry.items),
                entries: file.header.entries(),
                used_slots: (!json).then_some(file.header.hash_slot_count),
                header: &file.header,
            })?;
        }
        for path in foreign {
            report(&format!("{}: not an index file", path.display()));
            self.damaged = true;
        }
        Ok(())
    }

    fn index_entries(&mut self, file: &IndexFile) -> Outcome {
        let Some(geometry) = file.geometry else {
            if file.header.entries() > 0 {
                report(&format!(
                    "{}: no number of slots fits this file: expected --index-slots and \
                     --index-items that make {} bytes",
                    file.path.display(),
                    file.size
                ));
                self.damaged = true;
            }
            return Ok(());
        };
        let name = name(&file.path);
        let cannot_read = cannot_read(&file.path);
        let Some(mut entries) = if_exists(file.entries(geometry)).map_err(&cannot_read)? else {
            return Ok(());
        };
        while let Some((number, entry)) = entries.next().map_err(&cannot_read)? {
            self.output.row(&EntryRow { file: &name, number, entry })?;
        }
        Ok(())
    }

    /// Shows what the files have, whether it fits the log or not.
    fn blocks(&mut self) -> Outcome {
        let Inspect { dir, json, entries, .. } = self.command;
        let columns = "file start_offset end_offset blocks oldest_timestamp newest_timestamp";
        self.output.begin_table(*json, columns)?;
        for path in list(&dir.join(block_index::DIRECTORY)).map_err(cannot_read(dir))? {
            interrupt::check()?;
            let Some(file_start) = number_of(&path) else { continue };
            let blocks = block_index::read_blocks(&path);
            let mut start_offset = file_start;
            for part in blocks.chunks(if *entries { 1 } else { usize::MAX }) {
                let end = part.last().map_or(0, |last| last.anchor.end);
                let end_offset = file_start.saturating_add(end.into());
                self.output.row(&BlocksRow {
                    file: path.display().to_string(),
                    start_offset: std::mem::replace(&mut start_offset, end_offset),
                    end_offset,
                    blocks: part.len(),
                    oldest_timestamp: part.iter().map(|block| block.oldest_ms).min(),
                    newest_timestamp: part.iter().map(|block| block.newest_ms).max(),
                })?;
            }
        }
        Ok(())
    }

    fn checkpoint(&mut self) -> Outcome {
        let path = self.command.dir.join("checkpoint");
        let Some(checkpoint) = StoreCheckpoint::read(&self.command.dir)? else {
            return Err(Failure::failed(path.display(), "there is no such file"));
        };
        let fields = [
            ("physic_msg_timestamp", checkpoint.physic_msg_timestamp_ms),
            ("logics_msg_timestamp", checkpoint.logics_msg_timestamp_ms),
            ("index_msg_timestamp", checkpoint.index_msg_timestamp_ms),
            ("master_flushed_offset", checkpoint.master_flushed_offset),
            ("confirm_phy_offset", checkpoint.confirm_phy_offset),
        ];
        if self.command.json {
            return self.output.json(&BTreeMap::from(fields));
        }
        for (name, value) in fields {
            self.output.line(format!("{name} {value}"))?;
        }
        Ok(())
    }
}

fn record_line(record: &RecordView<'_>) -> String {
    let properties: Vec<String> = PropertyIter::new(record.own_properties_raw())
        .map(|(name, value)| {
            format!(
                "{}={}",
                String::from_utf8_lossy(name).escape_debug(),
                String::from_utf8_lossy(value).escape_debug()
            )
        })
        .collect();
    format!(
        "{} {} {} {} {} {} {} {}",
        record.physical_offset(),
        record.size_bytes(),
        record.topic().escape_debug(),
        record.queue_id(),
        record.queue_offset(),
        record.store_timestamp_ms(),
        record.body().len(),
        properties.join(";"),
    )
}

/// A file of the block index, or one of its blocks.
#[derive(Debug, Serialize)]
struct BlocksRow {
    file: String,
    start_offset: u64,
    end_offset: u64,
    blocks: usize,
    oldest_timestamp: Option<i64>,
    newest_timestamp: Option<i64>,
}

#[derive(Default, Serialize)]
struct FileRow {
    file: String,
    start_offset: u64,
    size: u64,
    records: u64,
    used: u64,
    first_store_timestamp: Option<i64>,
    last_store_timestamp: Option<i64>,
}

#[derive(Default, Serialize)]
struct TopicRow {
    topic: String,
    queue_id: i32,
    records: u64,
    bytes: u64,
    min_queue_offset: Option<u64>,
    max_queue_offset: Option<u64>,
    first_store_timestamp: i64,
    last_store_timestamp: i64,
}

#[derive(Serialize)]
struct QueueRow<'a> {
    topic: &'a str,
    queue_id: i32,
    kind: &'static str,
    min_offset: u64,
    max_offset: u64,
    files: usize,
    first_physical_offset: Option<i64>,
    last_physical_offset: Option<i64>,
}

#[derive(Serialize)]
struct UnitRow<'a> {
    topic: &'a str,
    queue_id: i32,
    #[serde(flatten)]
    unit: &'a Unit,
}

#[derive(Serialize)]
struct IndexRow<'a> {
    file: String,
    size: u64,
    slots: Option<u32>,
    items: Option<u32>,
    entries: u32,
    /// Only for text. In JSON, the header has it under RocketMQ's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    used_slots: Option<i32>,
    #[serde(flatten)]
    header: &'a Header,
}

#[derive(Serialize)]
struct EntryRow<'a> {
    file: &'a str,
    number: u32,
    #[serde(flatten)]
    entry: Entry,
}
