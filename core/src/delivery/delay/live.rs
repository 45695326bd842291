//! How much of each log file is still needed, and must be copied before the file is deleted.

use std::fmt;

use crate::files::space::Need;

/// By about so much a copy is larger than the first record of its job.
pub(crate) const GROWTH_BYTES: u64 = 200;

/// The bytes in one or more files that are still needed.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Live {
    delayed: u64,
    keys: u64,
    transactions: u64,
    /// Messages in their queues, which only the retention rule `jobs` counts.
    queued: u64,
    /// The number of delayed and queued messages.
    records: u64,
}

impl Live {
    pub(crate) fn bytes(self) -> u64 {
        self.delayed + self.keys + self.transactions + self.queued
    }

    /// The bytes of their copies.
    fn copied_bytes(self) -> u64 {
        self.bytes() + self.records * GROWTH_BYTES
    }
}

impl fmt::Display for Live {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds = [
            (self.delayed, "delayed messages that wait"),
            (self.keys, "unique keys that still count, results of jobs, or notes of outboxes"),
            (self.transactions, "open transactions"),
            (self.queued, "unfinished messages"),
        ];
        let kinds = kinds.iter().filter(|(bytes, _)| *bytes > 0);
        let kinds: Vec<_> = kinds.map(|(bytes, kind)| format!("{bytes} bytes of {kind}")).collect();
        f.write_str(&kinds.join(", "))
    }
}

/// The live bytes of the oldest files of a log.
#[derive(Debug, Clone)]
pub(crate) struct LiveBytes {
    start: u64,
    file_bytes: u64,
    files: Vec<Live>,
}

impl LiveBytes {
    /// No bytes in `count` files from a physical offset on.
    pub(crate) fn new(start: u64, file_bytes: u64, count: usize) -> Self {
        Self { start, file_bytes, files: vec![Live::default(); count] }
    }

    /// The physical offset at which the last file ends.
    pub(crate) fn end(&self) -> u64 {
        self.start + self.files.len() as u64 * self.file_bytes
    }

    fn add(&mut self, offset: u64, add: impl FnOnce(&mut Live)) {
        let file = offset.checked_sub(self.start).map(|from| (from / self.file_bytes) as usize);
        file.and_then(|file| self.files.get_mut(file)).map(add);
    }

    pub(super) fn add_delayed(&mut self, offset: u64, records: u64, bytes: u64) {
        self.add(offset, |live| {
            live.delayed += bytes;
            live.records += records;
        });
    }

    pub(super) fn add_key(&mut self, offset: u64, bytes: u64) {
        self.add(offset, |live| live.keys += bytes);
    }

    pub(crate) fn add_transaction(&mut self, offset: u64, bytes: u32) {
        self.add(offset, |live| live.transactions += u64::from(bytes));
    }

    pub(crate) fn add_queued(&mut self, offset: u64, bytes: u32) {
        self.add(offset, |live| {
            live.queued += u64::from(bytes);
            live.records += 1;
        });
    }

    /// The sums for the first file, the first two files, and so on.
    fn sums(&self) -> impl Iterator<Item = Live> {
        self.files.iter().scan(Live::default(), |sum, file| {
            sum.delayed += file.delayed;
            sum.keys += file.keys;
            sum.transactions += file.transactions;
            sum.queued += file.queued;
            sum.records += file.records;
            Some(*sum)
        })
    }

    pub(crate) fn total(&self) -> Live {
        self.sums().last().unwrap_or_default()
    }

    /// Whether some number of the first files is at most half live. Deleting them frees a byte for
    /// each byte that is copied.
    pub(crate) fn is_worth_copying(&self) -> bool {
        self.worth_copying_before().is_some()
    }

    /// Where the fewest such files end. If they have queued messages, one file does not count.
    pub(crate) fn worth_copying_before(&self) -> Option<u64> {
        let is_sparse = |(sum, files): &(Live, u64)| {
            sum.bytes() <= (files - u64::from(sum.queued > 0)) * self.file_bytes / 2
        };
        self.sums().zip(1..).find(is_sparse).map(|(_, files)| self.start + files * self.file_bytes)
    }

    /// Whether the removal of so many files frees an eighth of one, after their copies.
    fn frees_room(&self, copied_bytes: u64, files: u64) -> bool {
        copied_bytes + self.file_bytes / 8 <= files * self.file_bytes
    }

    /// Where the fewest such files end, if their copies can be made with so much room.
    pub(crate) fn frees_room_before(&self, room_bytes: u64) -> Option<u64> {
        let copied = self.sums().map(Live::copied_bytes).zip(0..);
        let mut possible =
            copied.take_while(|(bytes, gone)| *bytes <= room_bytes + gone * self.file_bytes);
        let frees = |(bytes, gone): &(u64, u64)| self.frees_room(*bytes, gone + 1);
        possible.find(frees).map(|(_, gone)| self.start + (gone + 1) * self.file_bytes)
    }

    /// The room for the copies, once all results and keys have expired. If `room_bytes` allows it,
    /// this is for as many files as free space, and otherwise for the fewest. The last file must be
    /// the newest of the log, which is never removed.
    pub(crate) fn need(&self, room_bytes: u64) -> Need {
        let mut need = Need::default();
        let mut freeing = None;
        for (sum, gone) in self.sums().zip(0..) {
            let copied = sum.copied_bytes() - sum.keys;
            let bytes = copied.saturating_sub(gone * self.file_bytes);
            need.bytes = need.bytes.max(bytes);
            need.spans_files |= gone > 0 && bytes > 0;
            if gone + 1 < self.files.len() as u64
                && self.frees_room(copied, gone + 1)
                && (freeing.is_none() || need.bytes <= room_bytes)
            {
                freeing = Some(Need { frees_space: true, ..need });
            }
        }
        freeing.unwrap_or(need)
    }
}
