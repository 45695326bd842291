//! How much of each log file is still needed, and must be copied before the file is deleted.

use std::fmt;

use crate::files::codec::record::BLANK_BYTES;
use crate::files::space::{Need, Room, Rotation};

/// By about so much a copy is larger than the first record of its job, unless that is measured.
pub(crate) const GROWTH_BYTES: u64 = 200;

/// The bytes in one or more files that are still needed.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Live {
    delayed: u64,
    keys: u64,
    transactions: u64,
    /// Messages in their queues, which only the retention rule `jobs` counts.
    queued: u64,
    /// By how much their copies take more space.
    queued_growth: u64,
    /// The number of messages in queues.
    queued_records: u64,
    /// The number of delayed messages.
    records: u64,
    /// In one file, the size of the largest record, as far as it is known.
    largest: u64,
    /// In a sum, the ends of files that were too short for the next record. Copies leave such ends,
    /// too, so moving them frees nothing.
    padding: u64,
}

impl Live {
    pub(crate) fn bytes(self) -> u64 {
        self.delayed + self.keys + self.transactions + self.queued
    }

    /// The bytes of their copies.
    fn copied_bytes(self) -> u64 {
        self.bytes() + self.queued_growth + self.records * GROWTH_BYTES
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
            live.largest = live.largest.max(bytes / records.max(1));
        });
    }

    pub(super) fn add_key(&mut self, offset: u64, bytes: u64) {
        self.add(offset, |live| {
            live.keys += bytes;
            live.largest = live.largest.max(bytes);
        });
    }

    pub(crate) fn add_transaction(&mut self, offset: u64, bytes: u32) {
        self.add(offset, |live| live.transactions += u64::from(bytes));
    }

    pub(crate) fn add_queued(&mut self, offset: u64, bytes: u32) {
        self.add(offset, |live| {
            live.queued += u64::from(bytes);
            live.queued_records += 1;
            live.largest = live.largest.max(bytes.into());
        });
    }

    /// Adds by how much the copies of queued messages in the file with an offset are larger.
    pub(crate) fn add_growth(&mut self, offset: u64, bytes: u64) {
        self.add(offset, |live| live.queued_growth += bytes);
    }

    /// The sums for the first file, the first two files, and so on.
    fn sums(&self) -> impl Iterator<Item = Live> {
        let largest_of_next = self.files.iter().skip(1).map(|next| next.largest).chain([0]);
        self.files.iter().zip(largest_of_next).scan(Live::default(), |sum, (file, next)| {
            let rest = self.file_bytes.saturating_sub(file.bytes());
            if rest < file.largest.max(next) + u64::from(BLANK_BYTES) {
                sum.padding += rest;
            }
            sum.delayed += file.delayed;
            sum.keys += file.keys;
            sum.transactions += file.transactions;
            sum.queued += file.queued;
            sum.queued_growth += file.queued_growth;
            sum.queued_records += file.queued_records;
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
        self.worth_copying_before(None).is_some()
    }

    /// Where the fewest such files end, if the copies of their queued messages fit into the room,
    /// and are smaller than the files. If they have queued messages, one file does not count.
    pub(crate) fn worth_copying_before(&self, room: Option<Room>) -> Option<u64> {
        let copied = |sum: &Live| sum.queued + sum.queued_growth;
        let fits = |(sum, gone): &(Live, u64)| {
            room.is_none_or(|room| copied(sum) <= room.max_bytes + gone * self.file_bytes)
        };
        let is_sparse = |(sum, gone): &(Live, u64)| {
            sum.bytes() <= (gone + u64::from(sum.queued == 0)) * self.file_bytes / 2
                && sum.bytes() + sum.queued_growth < (gone + 1) * self.file_bytes
        };
        self.sums().zip(0..).take_while(fits).find(is_sparse).map(|(_, gone)| self.end_of(gone))
    }

    /// The end of the file after so many others.
    fn end_of(&self, gone: u64) -> u64 {
        self.start + (gone + 1) * self.file_bytes
    }

    /// The sums for as many files as can be copied with so much room, each with the number of files
    /// before the last one.
    fn sums_that_fit(&self, room_bytes: u64) -> impl Iterator<Item = (Live, u64)> {
        let fits = move |(sum, gone): &(Live, u64)| {
            sum.copied_bytes() <= room_bytes + gone * self.file_bytes
        };
        self.sums().zip(0..).take_while(fits)
    }

    /// Whether the removal of so many files frees an eighth of one, after their copies.
    fn frees_room(&self, copied_bytes: u64, files: u64) -> bool {
        copied_bytes + self.file_bytes / 8 <= files * self.file_bytes
    }

    /// Where the fewest such files end, if their copies can be made with so much room.
    pub(crate) fn frees_room_before(&self, room_bytes: u64) -> Option<u64> {
        let frees =
            |(sum, gone): &(Live, u64)| self.frees_room(sum.copied_bytes() + sum.padding, gone + 1);
        self.sums_that_fit(room_bytes).find(frees).map(|(_, gone)| self.end_of(gone))
    }

    /// What a rotation gains in the files up to one, if these bytes are still needed. 0 if that is
    /// less than an eighth of a file.
    fn gained_bytes(&self, needed_bytes: u64, gone: u64, log_end: u64) -> u64 {
        // The newest file can go only after the copies have filled it.
        let unused = self.end_of(gone).saturating_sub(log_end);
        let gained = ((gone + 1) * self.file_bytes).saturating_sub(unused + needed_bytes);
        if gained < self.file_bytes / 8 || needed_bytes < unused { 0 } else { gained }
    }

    /// Like [`Self::frees_room_before`], for a rotation. The room for the growth of its copies was
    /// kept, and so does not count as free.
    pub(crate) fn rotation_gains_before(&self, room_bytes: u64, log_end: u64) -> Option<u64> {
        let gains = |(sum, gone): &(Live, u64)| {
            self.gained_bytes(sum.bytes() + sum.padding, *gone, log_end) > 0
        };
        self.sums_that_fit(room_bytes).find(gains).map(|(_, gone)| self.end_of(gone))
    }

    /// The room for the copies, once all results and keys have expired. If `room_bytes` allows it,
    /// this is for as many files as free space, and otherwise for the fewest. The last file must be
    /// the newest of the log, which is never removed.
    pub(crate) fn need(&self, room_bytes: u64, log_end: u64) -> Need {
        let mut need = Need::default();
        let mut freeing = None;
        let mut rotation_bytes = 0;
        for (sum, gone) in self.sums().zip(0..) {
            // A result that is moved before it expires leaves no room for the jobs behind it.
            let with_keys = sum.copied_bytes().saturating_sub(gone * self.file_bytes);
            rotation_bytes = rotation_bytes.max(with_keys);
            let copied = sum.copied_bytes() - sum.keys;
            let bytes = copied.saturating_sub(gone * self.file_bytes);
            need.bytes = need.bytes.max(bytes);
            need.spans_files |= gone > 0 && bytes > 0;
            if gone + 1 < self.files.len() as u64
                && self.frees_room(copied + sum.padding, gone + 1)
                && (freeing.is_none() || need.bytes <= room_bytes)
            {
                freeing = Some(Need { frees_space: true, ..need });
            }
        }
        let all = self.total();
        let rotation = (all.copied_bytes() - all.keys >= self.file_bytes / 8).then(|| {
            let needed = all.bytes() - all.keys + all.padding;
            let gone = self.files.len() as u64 - 1;
            let gained_bytes = self.gained_bytes(needed, gone, log_end);
            Rotation { bytes: rotation_bytes, gained_bytes }
        });
        let jobs = all.queued_records + all.records;
        Need { all_bytes: rotation_bytes, jobs, rotation, ..freeing.unwrap_or(need) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unused_ends_of_full_files_are_no_space_to_free() {
        let with_jobs = |counts: [u64; 4]| {
            let mut live = LiveBytes::new(0, 100_000, counts.len());
            for (file, count) in (0..).zip(counts) {
                (0..count).for_each(|_| live.add_queued(file * 100_000, 30_000));
            }
            (live.frees_room_before(200_000), live.need(200_000, 400_000).frees_space)
        };
        assert_eq!(with_jobs([3, 3, 3, 3]), (None, false));
        assert_eq!(with_jobs([3, 2, 3, 3]), (Some(200_000), true));
    }

    #[test]
    fn a_move_of_small_jobs_needs_room_for_their_growth() {
        // Three files of jobs that double, and then files of expired results.
        let with_results = |files: usize| {
            let mut live = LiveBytes::new(0, 1000, 3 + files);
            for start in [0, 1000, 2000] {
                (0..10).for_each(|_| live.add_queued(start, 100));
                live.add_growth(start, 1000);
            }
            live
        };
        let room = |bytes| Room { bytes, max_bytes: bytes, is_tight: true, wants_rotation: true };
        assert_eq!(with_results(9).worth_copying_before(Some(room(3999))), None);
        assert_eq!(with_results(9).worth_copying_before(Some(room(4000))), Some(7000));
        let live = with_results(1);
        assert_eq!(live.frees_room_before(9000), None);
        assert_eq!(live.rotation_gains_before(3999, 3500), None);
        assert_eq!(live.rotation_gains_before(4000, 3500), Some(4000));
        let Rotation { bytes, gained_bytes } = live.need(9000, 3500).rotation.unwrap();
        assert_eq!((bytes, gained_bytes), (4000, 500));
    }

    #[test]
    fn a_rotation_does_not_count_on_the_space_of_results_before_the_jobs() {
        let mut live = LiveBytes::new(0, 1000, 5);
        for start in [0, 1000] {
            live.add_key(start, 1000);
        }
        for start in [2000, 3000] {
            live.add_queued(start, 1000);
            live.add_growth(start, 300);
        }
        let need = live.need(9000, 4500);
        assert_eq!((need.bytes, need.rotation.unwrap().bytes), (0, 1600));
    }
}
