//! Clean shutdowns, crashes, power failures, lost files and retention.

use std::fs::OpenOptions;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use cairnlog::{PhysicalOffset, Status, Store};

use crate::common::copy_directory;
use crate::model::{NEVER, Record, SCHEDULE};
use crate::operations::{Lost, Power};
use crate::pair::{Pair, SEGMENT};

/// The parts of a store, in the order in which a copy is made. A part comes before the parts that
/// it relies on, so that it is never ahead of them.
const PARTS: [&str; 6] =
    ["config", "checkpoint", "index", "consumequeue", "batchconsumequeue", "commitlog"];
/// The position of cairnlog's notes in the checkpoint, of the boot id in them, and the number of
/// bytes that their CRC covers.
const NOTES_AT: usize = 2048;
const BOOT_AT: usize = NOTES_AT + 24;
const NOTES_BYTES: usize = 64;
/// A power failure loses whole pages.
const PAGE: u64 = 4096;

impl Pair {
    /// Closes the store and opens it again, perhaps without its queues, index or checkpoint.
    pub(crate) fn reopen(&mut self, lost: Lost) {
        self.note_persisted();
        self.leave_all();
        self.store.close().unwrap();
        self.model.delivered_stored = self.model.delivered.clone();
        lose(self.directory.path(), lost);
        self.store = Store::open(self.directory.path(), &self.options).unwrap();
        let report = self.store.recovery_report();
        assert!(report.clean_stop);
        assert!(report.damage.is_none(), "{:?}", report.damage);
        self.reopened();
    }

    /// Copies the directory as it is now and continues with the copy. This is the state after a
    /// kill. With `power`, it is the state after a power failure. All committed records must be
    /// there, or after a power failure all durable ones. Further records follow them without a gap.
    pub(crate) fn kill(&mut self, lost: Lost, power: Option<Power>) {
        let committed = self.store.committed_offset().get();
        let durable = self.store.durable_offset().get();
        let copy = tempfile::tempdir().unwrap();
        for part in PARTS {
            let from = self.directory.path().join(part);
            let to = copy.path().join(part);
            if from.is_dir() { copy_directory(&from, &to) } else { drop(std::fs::copy(from, to)) }
        }
        std::fs::copy(self.directory.path().join("abort"), copy.path().join("abort")).unwrap();
        let kept = power.map(|power| {
            let kept = durable + (committed - durable) * power.kept / 1000;
            zero_log(copy.path(), kept..u64::MAX);
            pretend_another_boot(&copy.path().join("checkpoint"));
            // Recovery sees a hole in the properties only with a CRC of the whole record. Without
            // the checkpoint it does not know that there may be holes, and opening refuses.
            let holes = self.options.append_record_crc && !lost.checkpoint;
            let lost = |page: &u64| holes && power.holes >> (page % 32) & 1 == 1;
            let pages = (durable / PAGE..kept.div_ceil(PAGE)).filter(lost);
            let ranges =
                pages.map(|page| (page * PAGE).max(durable)..((page + 1) * PAGE).min(kept));
            let ranges: Vec<_> = ranges.collect();
            ranges.iter().for_each(|range| zero_log(copy.path(), range.clone()));
            ranges.first().map_or(kept, |first| first.start)
        });
        lose(copy.path(), lost);
        self.leave_all();
        self.store = Store::open(copy.path(), &self.options).unwrap();
        self.directory = copy;
        let report = self.store.recovery_report();
        assert!(!report.clean_stop);
        let end = report.end_offset.get();
        let kept = kept.unwrap_or(committed);
        let whole = self.model.records.iter().rev().find(|record| record.end <= kept);
        let whole = whole.map_or(0, |record| record.end);
        assert!(end >= whole.max(durable), "{end}, but {whole} was whole and {durable} durable");
        self.model.cut(end);
        self.reopened();
    }

    fn reopened(&mut self) {
        self.forget_handles();
        let next = |queue_id: i32| self.model.next(&(crate::model::SCHEDULE.to_owned(), queue_id));
        let levels: Vec<_> =
            self.model.delivered.keys().map(|level| (*level, next(*level))).collect();
        for (level, next) in levels {
            for delivered in [&mut self.model.delivered, &mut self.model.delivered_stored] {
                delivered.entry(level).and_modify(|delivered| *delivered = next.min(*delivered));
            }
        }
        assert_eq!(self.store.min_offset().get(), self.model.min);
        for ((_, queue), offset) in &self.persisted {
            let end = self.model.next(queue);
            assert!(*offset <= end, "{queue:?}: the messages of {offset} are lost");
        }
        self.note_ended_originals();
        self.persisted.retain(|_, offset| *offset > 0);
        assert_eq!(self.collect_offsets(), self.persisted, "offsets of groups");
        self.go_on_from_offsets();
        self.settle(Vec::new());
        self.check();
    }

    pub(crate) fn remove_before(&mut self, at: usize, flushes: bool) {
        if flushes {
            self.flush();
            self.settle(Vec::new());
        }
        let end = self.store.max_offset().get();
        let beyond = PhysicalOffset::new(end + 1);
        let error = self.store.remove_before(beyond).unwrap_err();
        assert_eq!(error.status(), Status::OffsetOutOfRange);
        self.deliver_first();
        let offset = self.model.min + (end - self.model.min) * at as u64 / u64::from(u16::MAX);
        let removed = self.store.remove_before(PhysicalOffset::new(offset)).unwrap();
        let may_go = |pair: &Self, min: u64| min + SEGMENT <= offset.min(pair.removable());
        self.removed(removed, may_go);
    }

    pub(crate) fn remove_expired(&mut self) {
        self.deliver_first();
        let max = self.options.max_total_bytes;
        if max == 0 {
            let error = self.store.remove_expired().unwrap_err();
            return assert_eq!(error.status(), Status::InvalidArgument);
        }
        let removed = self.store.remove_expired().unwrap();
        let end = self.store.max_offset().get();
        let may_go = |pair: &Self, min: u64| end - min > max && min + SEGMENT <= pair.removable();
        self.removed(removed, may_go);
    }

    /// The end of the records that are both durable and dispatched.
    fn removable(&self) -> u64 {
        self.store.durable_offset().get().min(self.store.dispatched_offset().get())
    }

    fn removed(&mut self, removed: cairnlog::RemovedFiles, may_go: impl Fn(&Self, u64) -> bool) {
        self.may_have_job_table = true;
        let before = self.model.min;
        let mut min = before;
        while may_go(self, min) {
            min += SEGMENT;
        }
        let found = self.store.min_offset().get();
        let copies = self.waiting(before..found);
        let all_go = self.waiting(found..found + SEGMENT).is_empty() && copies.is_empty();
        if !all_go || self.store.durable_offset() < self.store.dispatched_offset() {
            // Retention removes files only up to the offset for which the queues are noted as
            // synced. This offset may be an earlier one. Messages that still wait are appended
            // again, which moves the end of the log, or their file stays.
            assert!((before..=min).contains(&found) && found.is_multiple_of(SEGMENT));
            min = found;
        }
        assert_eq!(found, min, "from {before}");
        assert_eq!(removed.files, (min - before) / SEGMENT);
        assert_eq!(removed.bytes, min - before);
        self.model.min = min;
        self.settle(copies);
        if min > before {
            self.check();
        }
    }

    /// The records that retention appends again before it removes the files of a range. These are
    /// delayed messages and half messages. Each half message also gets an op message that ends its
    /// older copy.
    fn waiting(&self, range: Range<u64>) -> Vec<Record> {
        let mut copies = Vec::new();
        for start in range.step_by(SEGMENT as usize) {
            let is_here = |record: &&Record| (start..start + SEGMENT).contains(&record.start);
            let never = (SCHEDULE.to_owned(), NEVER.cast_signed() - 1);
            let delayed = self.model.records.iter().filter(|record| record.queue == never);
            copies.extend(delayed.filter(is_here).cloned());
            for half in self.model.open_halves().into_iter().filter(is_here) {
                copies.extend([half.clone(), Record::op(half.queue_offset)]);
            }
        }
        copies.iter_mut().for_each(|copy| copy.time_ms = None);
        copies
    }
}

/// Removes the queues, the index or the checkpoint.
fn lose(directory: &Path, lost: Lost) {
    let queues = ["consumequeue", "batchconsumequeue"].map(|name| (name, lost.queues));
    for (name, lost) in queues.into_iter().chain([("index", lost.index)]) {
        let path = directory.join(name);
        if lost && path.exists() {
            std::fs::remove_dir_all(path).unwrap();
        }
    }
    if lost.checkpoint {
        drop(std::fs::remove_file(directory.join("checkpoint")));
    }
}

/// Fills a range of the log with zeros, as if it was not written before a power failure.
fn zero_log(directory: &Path, range: Range<u64>) {
    for entry in std::fs::read_dir(directory.join("commitlog")).unwrap() {
        let entry = entry.unwrap();
        let start: u64 = entry.file_name().to_str().unwrap().parse().unwrap();
        let at = |position: u64| position.clamp(start, start + SEGMENT) - start;
        let begin = at(range.start);
        let end = at(range.end);
        let file = OpenOptions::new().write(true).open(entry.path()).unwrap();
        file.write_all_at(&vec![0; (end - begin) as usize], begin).unwrap();
    }
}

/// Changes the boot id in the checkpoint, as if the machine had been started again.
fn pretend_another_boot(checkpoint: &Path) {
    let mut bytes = std::fs::read(checkpoint).unwrap();
    let crc_at = NOTES_AT + NOTES_BYTES;
    assert_eq!(&bytes[NOTES_AT..NOTES_AT + 7], b"CAIRNCK");
    let crc = |bytes: &[u8]| u64::from(crc32fast::hash(&bytes[NOTES_AT..crc_at])).to_be_bytes();
    assert_eq!(bytes[crc_at..crc_at + 8], crc(&bytes));
    bytes[BOOT_AT] ^= 1;
    let changed = crc(&bytes);
    bytes[crc_at..crc_at + 8].copy_from_slice(&changed);
    std::fs::write(checkpoint, bytes).unwrap();
}
