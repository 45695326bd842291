//! Measures reading a queue in order, and the whole log.

use std::hint::black_box;
use std::path::Path;

use cairnlog::{LogEntry, LogReader, MessageView, PhysicalOffset, ReadRequest};

use crate::amounts::Amounts;
use crate::floor::{MappedLog, Records, crc_of_blocks};
use crate::report::{Figure, Report, Target};
use crate::scene::{self, LARGE_BODY, SMALL_BODY, TOPIC, TemporaryStore, body, rates};
use crate::{Case, Result};

/// The most messages in one read.
const MANY: usize = 1024;
const VIEWS: Figure = Figure {
    name: "read a queue in order, 1024 views a read",
    unit: "messages/s",
    floor: "load each unit and the head of its record",
    target: Some(Target::AtLeast(12e6)),
};
const SCAN_CRC: Figure = Figure {
    name: "scan the log, 1 KiB, CRC verified",
    unit: "bytes/s",
    floor: "CRC of every kilobyte",
    target: Some(Target::RatioAtLeast(0.9)),
};

struct Reading {
    amounts: Amounts,
    queue: TemporaryStore,
    records: Records,
    mapped_log: MappedLog,
    log_reader: LogReader,
}

/// Fills one store to read by queue, and another one to scan.
pub(crate) fn prepare(path: &Path, amounts: Amounts) -> Result<Box<dyn Case>> {
    let mut options = scene::options();
    options.message_index_enable = false;
    let bytes = |count: u64, body: usize| usize::try_from(count).map(|count| count * (body + 160));
    let queue =
        TemporaryStore::new(&path.join("queue"), &options, bytes(amounts.read, SMALL_BODY)?)?;
    queue.fill(amounts.read, &body(SMALL_BODY))?;
    let log =
        TemporaryStore::new(&path.join("log"), &options, bytes(amounts.scanned, LARGE_BODY)?)?;
    log.fill(amounts.scanned, &body(LARGE_BODY))?;
    let records = Records {
        log: MappedLog::new(&queue.log_file(), queue.store.max_offset().get())?,
        units: queue.units(0)?,
    };
    let mapped_log = MappedLog::new(&log.log_file(), log.store.max_offset().get())?;
    let log_reader = LogReader::open(log.store.path())?;
    Ok(Box::new(Reading { amounts, queue, records, mapped_log, log_reader }))
}

impl Case for Reading {
    fn round(&mut self, report: &mut Report) -> Result<()> {
        let turn = self.amounts.turn;
        let (value, floor) = rates(turn, &mut || self.in_order(), &mut || Ok(self.load_heads()))?;
        report.add(VIEWS, value, floor);
        let all = self.mapped_log.bytes();
        let (value, floor) = rates(turn, &mut || self.scan_verified(), &mut || {
            black_box(crc_of_blocks(all));
            Ok(all.len() as u64)
        })?;
        report.add(SCAN_CRC, value, floor);
        Ok(())
    }
}

impl Reading {
    fn load_heads(&self) -> u64 {
        let count = usize::try_from(self.amounts.read).unwrap_or_default();
        black_box((0..count).fold(0, |all, number| all ^ self.records.load_head(number)));
        self.amounts.read
    }

    /// Reads the queue from its beginning to its end.
    fn in_order(&self) -> Result<u64> {
        let mut next = 0;
        let mut count = 0;
        while count < self.amounts.read {
            let request = ReadRequest::new(TOPIC, 0, next).max_messages(MANY);
            let batch = self.queue.store.read(&request)?;
            if batch.next_offset() == next {
                return Err("the queue ends too early".into());
            }
            let index = |message: &MessageView| message.queue_offset().get();
            black_box(batch.messages().iter().fold(0, |all, message| all ^ index(message)));
            count += batch.messages().len() as u64;
            next = batch.next_offset();
        }
        Ok(count)
    }

    fn scan_verified(&self) -> Result<u64> {
        // The code does not look for the end of the log, because the benchmark would measure that.
        let count = usize::try_from(self.amounts.scanned)?;
        let entries = self.log_reader.entries(PhysicalOffset::new(0));
        entries.take(count).try_fold(0, |bytes, entry| match entry? {
            LogEntry::Message(message) => Ok(bytes + u64::from(message.size_bytes())),
            LogEntry::Blank { .. } => Ok(bytes),
        })
    }
}
