//! The log of a store as it is when a command begins, for commands that search it. The store may be
//! in use, crashed or damaged, and its log may lack files.
//!
//! The library's scan finds the messages. `wanted.rs` gives it its options, and `search.rs` runs it
//! in each part of the log. `queue.rs` looks up what a scan does not know: queue offsets, light
//! queues, and the queues of a broker.

mod queue;
mod search;
mod wanted;

use std::cell::OnceCell;
use std::ops::Range;
use std::path::{Path, PathBuf};

use cairnlog::bindings::LogSnapshot;
use cairnlog::{
    Error, LogReader, MessageView, PhysicalOffset, RecordView, ScanOptions, Status, StoreOptions,
    StoreReader,
};

pub(crate) use self::search::{Found, Search};
pub(crate) use self::wanted::{Packs, Wanted};
use crate::failure::Failure;
use crate::open;

pub(crate) struct Snapshot {
    dir: PathBuf,
    /// There are several if files are missing in the middle, and none if the log has no file.
    parts: Vec<Part>,
}

/// Log files that follow each other.
struct Part {
    log: LogReader,
    reader: StoreReader,
    /// The physical offsets of its files.
    files: Range<u64>,
    /// The end of its last intact record.
    end: u64,
    damage_at_end: Vec<Error>,
    hole: Option<u64>,
    /// The end of its last durable record. It is read once, so that all searches agree.
    durable_end: OnceCell<u64>,
    /// The physical offset up to which the queues have all messages, if it could be read.
    dispatched: OnceCell<Option<u64>>,
}

impl Snapshot {
    pub(crate) fn open(dir: &Path, options: &StoreOptions) -> Result<Self, Failure> {
        let logs = open::log_parts(dir, options)?;
        let mut options = options.clone();
        // The library reads no queue of a log that lacks files in the middle.
        options.consume_queue_enable = logs.len() == 1;
        options.message_index_enable = options.consume_queue_enable;
        let mut parts = Vec::new();
        for log in logs {
            let Some(last) = log.files().last() else { continue };
            let files = log.min_offset().get()..last.start_offset.get() + last.size_bytes;
            let LogSnapshot { reader, end, damage_at_end, hole } = log.snapshot(&options)?;
            reader.accept_lost_queues();
            parts.push(Part {
                log,
                reader,
                files,
                end: end.get(),
                damage_at_end,
                hole: hole.map(PhysicalOffset::get),
                durable_end: OnceCell::new(),
                dispatched: OnceCell::new(),
            });
        }
        Ok(Self { dir: dir.to_owned(), parts })
    }

    /// `None` unless the log has files, and lacks none in the middle.
    pub(crate) fn reader(&self) -> Option<&StoreReader> {
        self.whole().map(|part| &part.reader)
    }

    fn whole(&self) -> Option<&Part> {
        self.parts.first().filter(|_| self.parts.len() == 1)
    }

    fn part_with(&self, offset: u64) -> Option<&Part> {
        self.parts.iter().find(|part| (part.files.start..part.end).contains(&offset))
    }

    /// The physical offset after the last message, or after the last durable one. `None` if the log
    /// has no file.
    pub(crate) fn end(&self, is_durable: bool) -> Result<Option<u64>, Failure> {
        self.parts.last().map(|part| part.end(is_durable)).transpose()
    }

    /// What is wrong after the last intact record.
    pub(crate) fn damage_at_end(&self) -> &[Error] {
        self.parts.last().map_or(&[], |part| &part.damage_at_end)
    }

    /// Where the next writer continues, if a crash has left intact records after a hole. No writer
    /// opens a log that lacks files in the middle.
    pub(crate) fn hole(&self) -> Option<u64> {
        self.whole()?.hole
    }

    /// The physical offsets of the records in each part of the log.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = Range<u64>> {
        self.parts.iter().map(|part| part.files.start..part.end)
    }

    /// The intact record that begins at a physical offset, and is in no body.
    pub(crate) fn record_at(&self, offset: u64) -> Option<MessageView> {
        let part = self.part_with(offset)?;
        part.reader.read_record_at(part.log.first_record_in(offset..offset + 1)?).ok()
    }

    /// The intact message of a pack that has a physical offset, with its pack.
    pub(crate) fn packed_at(&self, offset: u64) -> Option<(MessageView, MessageView)> {
        let reader = &self.part_with(offset)?.reader;
        let message = reader.read_at(PhysicalOffset::new(offset)).ok()?;
        reader.pack_of(&message).ok()?.map(|pack| (message, pack))
    }

    /// Whether a pack with fewer bytes than messages is at a physical offset.
    pub(crate) fn is_short_pack(&self, offset: u64) -> bool {
        self.record_at(offset).is_some_and(|it| it.record().packed_count() > Some(it.bytes().len()))
    }

    /// Where a search continues after the intact message at a physical offset.
    pub(crate) fn end_of_message(&self, offset: u64, packs: Packs) -> Option<u64> {
        let reader = &self.part_with(offset)?.reader;
        let at = PhysicalOffset::new(offset);
        let found =
            if packs == Packs::Whole { reader.read_record_at(at) } else { reader.read_at(at) };
        Some(found.ok()?.end_offset().get())
    }

    /// Like [`Self::border_from`], but a search that unpacks can also begin inside a pack.
    pub(crate) fn start_from(&self, offset: u64, packs: Packs) -> Result<u64, Failure> {
        let is_message = packs != Packs::Whole && self.packed_at(offset).is_some();
        if is_message { Ok(offset) } else { self.border_from(offset) }
    }

    /// Where a search can begin for a physical offset that a user has typed. If it is inside a
    /// record, this is the beginning of the next one.
    pub(crate) fn border_from(&self, offset: u64) -> Result<u64, Failure> {
        let Some(part) = self.part_with(offset) else { return Ok(offset) };
        let first = part.reader.scan_records(PhysicalOffset::new(offset))?.next();
        if !matches!(first, Some(Err(error)) if error.status() == Status::NotARecord) {
            return Ok(offset);
        }
        Ok(part.log.first_record_in(offset..part.end).map_or(part.end, PhysicalOffset::get))
    }

    /// The first of the wanted messages that also passes a test. Passes over damage.
    pub(crate) fn first(
        &self,
        wanted: &Wanted<'_>,
        test: &mut dyn FnMut(&RecordView<'_>) -> bool,
    ) -> Result<Option<MessageView>, Failure> {
        for found in Search::new(self, wanted)? {
            if let Found::Message(message) = found?
                && test(&message.record())
            {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    pub(crate) fn has(&self, wanted: &Wanted<'_>) -> Result<bool, Failure> {
        Ok(self.first(wanted, &mut |_| true)?.is_some())
    }
}

impl Part {
    fn end(&self, is_durable: bool) -> Result<u64, Failure> {
        if !is_durable {
            return Ok(self.end);
        }
        if let Some(end) = self.durable_end.get() {
            return Ok(*end);
        }
        let from_end = ScanOptions::new().from_offset(PhysicalOffset::new(self.end)).reverse(true);
        let scan = self.reader.scan_with(&from_end.durable(true))?;
        Ok(*self.durable_end.get_or_init(|| scan.offset().get()))
    }
}
