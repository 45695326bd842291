//! One index file: adding entries to it, and reading it at the same time.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use super::geometry::{self, GeometryMatch};
use super::keys::Keyed;
use super::layout::{ENTRY_BYTES, HEADER_BYTES, Header, IndexEntry, IndexSettings, SLOT_BYTES};
use super::table::SlotTable;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Access, Disk, DiskFile};
use crate::sys::sync::{Mutex, RwLock};
use crate::types::status::Status;

/// The largest gap between two changed slots that are written in one call. Writing the unchanged
/// bytes of the gap costs less than another call. It is less than a page, so that no unchanged page
/// goes to the device.
const MAX_GAP_BYTES: usize = (4 << 10) - SLOT_BYTES;

/// A file of the index.
///
/// Slots and header are read and changed only under the lock of `header`, so that no reader sees a
/// half-written number. Entries need no lock: each one is written before a slot or the header
/// refers to it, and never changes afterwards.
#[derive(Debug)]
pub(super) struct IndexFile {
    path: PathBuf,
    geometry: IndexSettings,
    /// The header that readers use. `None` if the file is damaged.
    header: RwLock<Option<Header>>,
    /// The descriptor for writing, kept for the newest file only.
    handle: Mutex<Option<Arc<dyn DiskFile>>>,
    /// The descriptor for queries. See [`IndexFile::close_reader`].
    reader: Mutex<Option<Arc<dyn DiskFile>>>,
    /// The stored slots, for the thread that writes the file. Created with the file, or when keys
    /// are first added. Kept for the newest file only.
    table: Mutex<Option<SlotTable>>,
    /// The header's `next` at the last sync, or 0 if there was none.
    synced_next: AtomicU32,
    /// The first sync that failed.
    sync_failed: OnceLock<Error>,
}

/// The search of a query.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wanted {
    pub(super) hash: u32,
    pub(super) begin_ms: i64,
    pub(super) end_ms: i64,
    /// Only records below this offset are wanted. It is always the last record that was found, so
    /// that none is found twice.
    pub(super) below: u64,
    /// Set if a chain had an impossible entry. The search may then have missed records.
    pub(super) is_broken: bool,
}

/// A slot, with its value before and after an append.
#[derive(Debug, Clone, Copy)]
struct Change {
    slot: u32,
    before: u32,
    after: u32,
}

/// Buffers that every append uses again.
#[derive(Debug, Default)]
pub(super) struct Scratch {
    /// The slot in the upper half, and the key's position in the batch in the lower half.
    order: Vec<u64>,
    entries: Vec<u8>,
    slots: Vec<Change>,
}

impl IndexFile {
    /// Opens an existing file, for whatever numbers of slots and entries it was created. Returns
    /// `None` if it has no entry. A damaged file is no error here, because recovery replaces it.
    pub(super) fn open(
        disk: &dyn Disk,
        path: PathBuf,
        size_bytes: u64,
        settings: IndexSettings,
    ) -> Result<Option<Self>> {
        let handle = disk.open(&path, Access::Read).or_fail("cannot open", &path)?;
        let found = geometry::find(&*handle, size_bytes, settings).or_fail("cannot read", &path)?;
        let (geometry, header) = match found {
            GeometryMatch::Fits(geometry, header) => (geometry, Some(header)),
            GeometryMatch::Vacant => return Ok(None),
            GeometryMatch::Damaged => (settings, None),
        };
        let mut file = Self::new(path, geometry);
        file.header = RwLock::new(header);
        Ok(Some(file))
    }

    /// Reads the header again, because another process writes the file. Returns false if the name
    /// belongs to a different file now.
    pub(super) fn refresh(&self, disk: &dyn Disk) -> Result<bool> {
        // The open descriptor may belong to a file that was replaced.
        self.close_reader();
        let file = self.reader(disk)?;
        let mut bytes = [0; HEADER_BYTES];
        self.read(&*file, &mut bytes, 0)?;
        // A header that is being written may still be half old. It counts only if two reads are
        // equal.
        let mut again = bytes;
        self.read(&*file, &mut again, 0)?;
        if bytes != again {
            return Ok(true);
        }
        let before = self.header();
        let now = Header::decode(&bytes);
        let goes_on = now.filter(|now| {
            now.next >= before.next
                && now.next <= self.geometry.entries
                && now.begin_offset == before.begin_offset
        });
        if let Some(now) = goes_on {
            *self.header.write() = Some(now);
        }
        Ok(goes_on.is_some())
    }

    fn new(path: PathBuf, geometry: IndexSettings) -> Self {
        Self {
            path,
            geometry,
            header: RwLock::new(Some(Header::EMPTY)),
            handle: Mutex::new(None),
            reader: Mutex::new(None),
            table: Mutex::new(None),
            synced_next: AtomicU32::new(0),
            sync_failed: OnceLock::new(),
        }
    }

    /// Creates an empty file with its full length, and makes it and its directory entry durable.
    pub(super) fn create(disk: &dyn Disk, path: PathBuf, geometry: IndexSettings) -> Result<Self> {
        let created = disk.create(&path, geometry.file_bytes());
        let durable = created.or_fail("cannot create the index file", &path).and_then(|handle| {
            let synced = handle.sync_all().and_then(|()| disk.sync_parent(&path));
            synced.or_fail("cannot make the new index file durable", &path).map(|()| handle)
        });
        let handle = durable.inspect_err(|_| {
            // The first error is the one to report. If the file cannot be removed either, it has no
            // entries.
            let _ = disk.remove(&path);
        })?;
        let file = Self::new(path, geometry);
        *file.handle.lock() = Some(Arc::from(handle));
        *file.table.lock() = Some(SlotTable::of_new_file(geometry.slots));
        Ok(file)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn geometry(&self) -> IndexSettings {
        self.geometry
    }

    /// The header that readers use. For a damaged file, this is the header of an empty one.
    pub(super) fn header(&self) -> Header {
        self.header.read().unwrap_or(Header::EMPTY)
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.header.read().is_none()
    }

    /// How many more entries fit into the file.
    pub(super) fn room(&self) -> usize {
        self.geometry.entries.saturating_sub(self.header().next) as usize
    }

    pub(super) fn reader(&self, disk: &dyn Disk) -> Result<Arc<dyn DiskFile>> {
        if let Some(handle) = &*self.handle.lock() {
            return Ok(Arc::clone(handle));
        }
        let opened = disk.open(&self.path, Access::Read).map(Arc::from);
        opened.or_fail("cannot open", &self.path)
    }

    /// The descriptor for queries, which stays open afterwards.
    pub(super) fn kept_reader(&self, disk: &dyn Disk) -> Result<Arc<dyn DiskFile>> {
        let mut kept = self.reader.lock();
        if let Some(reader) = &*kept {
            return Ok(Arc::clone(reader));
        }
        let reader = self.reader(disk)?;
        *kept = Some(Arc::clone(&reader));
        Ok(reader)
    }

    /// Closes the descriptor that queries keep open.
    pub(super) fn close_reader(&self) {
        *self.reader.lock() = None;
    }

    #[cfg(test)]
    pub(super) fn keeps_reader(&self) -> bool {
        self.reader.lock().is_some()
    }

    pub(super) fn writer(&self, disk: &dyn Disk) -> Result<Arc<dyn DiskFile>> {
        let mut kept = self.handle.lock();
        if let Some(handle) = &*kept {
            return Ok(Arc::clone(handle));
        }
        let opened: Arc<dyn DiskFile> = disk
            .open(&self.path, Access::Write)
            .map(Arc::from)
            .or_fail("cannot open", &self.path)?;
        *kept = Some(Arc::clone(&opened));
        Ok(opened)
    }

    /// Closes the descriptor for writing and frees the slots in memory. For files that will not be
    /// written again.
    pub(super) fn release(&self) {
        *self.handle.lock() = None;
        *self.table.lock() = None;
    }

    #[cfg(test)]
    pub(super) fn kept_slot_bytes(&self) -> usize {
        self.table.lock().as_ref().map_or(0, SlotTable::kept_bytes)
    }

    /// Fills the buffer. Fails if the file is too short for that.
    pub(super) fn read(&self, file: &dyn DiskFile, bytes: &mut [u8], at: u64) -> Result<()> {
        let length = bytes.len();
        let read = file
            .read_full_at(bytes, at)
            .map_err(|source| Error::io("cannot read", source).at_path(&self.path).at_offset(at))?;
        if read < length {
            return Err(Error::new(Status::WrongFileSize, "the index file is too short")
                .at_path(&self.path)
                .at_offset(at)
                .expected(format!("{length} bytes"), read));
        }
        Ok(())
    }

    pub(super) fn write(&self, file: &dyn DiskFile, bytes: &[u8], at: u64) -> Result<()> {
        file.write_all_at(bytes, at)
            .map_err(|source| Error::io("cannot write", source).at_path(&self.path).at_offset(at))
    }

    pub(super) fn entry(&self, file: &dyn DiskFile, number: u32) -> Result<Option<IndexEntry>> {
        let mut bytes = [0; ENTRY_BYTES];
        self.read(file, &mut bytes, self.geometry.entry_position(number))?;
        Ok(IndexEntry::decode(&bytes))
    }

    /// An entry, and whether zeros can have overwritten its end, which has its link. They then also
    /// cover the hash of the next one.
    fn linked_entry(
        &self,
        file: &dyn DiskFile,
        header: &Header,
        number: u32,
    ) -> Result<Option<(IndexEntry, bool)>> {
        let mut bytes = [0; 2 * ENTRY_BYTES];
        let length = if number + 1 < header.next { bytes.len() } else { ENTRY_BYTES };
        self.read(file, &mut bytes[..length], self.geometry.entry_position(number))?;
        let next = IndexEntry::decode(&bytes[ENTRY_BYTES..length]);
        let is_before_zeros = next.is_some_and(|next| next.hash == 0);
        Ok(IndexEntry::decode(&bytes).map(|entry| (entry, entry.previous == 0 && is_before_zeros)))
    }

    /// Whether the first and last entry match the header, and the last one's slot refers to it.
    /// Always true for an empty file.
    pub(super) fn is_whole(&self, disk: &dyn Disk) -> Result<bool> {
        let header = self.header();
        if header.is_empty() {
            return Ok(true);
        }
        let file = &*self.reader(disk)?;
        let newest = header.next - 1;
        let (Some(first), Some(last)) = (self.entry(file, 1)?, self.entry(file, newest)?) else {
            return Ok(false);
        };
        let Ok(hash) = u32::try_from(last.hash) else {
            return Ok(false);
        };
        let slot = self.geometry.slot_of(hash);
        let mut bytes = [0; SLOT_BYTES];
        self.read(file, &mut bytes, self.geometry.slot_position(slot))?;
        let named = self.resolve(file, slot, i32::from_be_bytes(bytes), header.next)?;
        Ok(first.offset == header.begin_offset.cast_signed()
            && last.offset == header.end_offset.cast_signed()
            && named == Some(newest))
    }

    /// The number of entries at the end of the file that belong to the record at `offset`.
    pub(super) fn count_last(&self, disk: &dyn Disk, offset: u64) -> Result<u32> {
        let file = self.reader(disk)?;
        let header = self.header();
        let mut number = header.next;
        while number > 1 {
            let entry = self.entry(&*file, number - 1)?;
            if entry.is_none_or(|entry| entry.offset != offset.cast_signed()) {
                break;
            }
            number -= 1;
        }
        Ok(header.next - number)
    }

    /// The number of entries at the beginning of the file that belong to its first record.
    pub(super) fn count_first(&self, disk: &dyn Disk) -> Result<u32> {
        let file = self.reader(disk)?;
        let header = self.header();
        let is_of_first = |entry: IndexEntry| entry.offset == header.begin_offset.cast_signed();
        let mut number = 1;
        while number < header.next && self.entry(&*file, number)?.is_some_and(is_of_first) {
            number += 1;
        }
        Ok(number - 1)
    }

    /// The newest visible entry of a slot whose stored value is `value`. `None` if the stored
    /// numbers make no sense.
    ///
    /// A call that failed or was killed may have left the number of an invisible entry in the slot.
    /// Such entries were written before the slots, so their chain leads back to the visible ones.
    /// RocketMQ would lose the slot's older entries here.
    pub(super) fn resolve(
        &self,
        file: &dyn DiskFile,
        slot: u32,
        value: i32,
        next: u32,
    ) -> Result<Option<u32>> {
        let Ok(mut number) = u32::try_from(value) else {
            return Ok(None);
        };
        while number >= next {
            let entry =
                if number < self.geometry.entries { self.entry(file, number)? } else { None };
            let previous = entry.and_then(|entry| {
                let hash = u32::try_from(entry.hash).ok()?;
                let previous = u32::try_from(entry.previous).ok()?;
                (self.geometry.slot_of(hash) == slot && previous < number).then_some(previous)
            });
            match previous {
                Some(previous) => number = previous,
                None => return Ok(None),
            }
        }
        Ok(Some(number))
    }

    /// Calls `visit` with the physical offsets of the wanted records, newest first, until it
    /// breaks.
    pub(super) fn visit(
        &self,
        disk: &dyn Disk,
        wanted: &mut Wanted,
        visit: &mut dyn FnMut(u64) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
        let header = self.header();
        if header.is_empty() || !overlaps(&header, wanted) {
            return Ok(ControlFlow::Continue(()));
        }
        let file = self.kept_reader(disk)?;
        let newest = self.newest_entry(&*file, wanted.hash)?;
        wanted.is_broken |= newest.is_none();
        self.visit_chain(&*file, newest.unwrap_or(0), wanted, visit)
    }

    /// The number of the newest entry in the chain of a hash, or 0. `None` if its slot is damaged.
    pub(super) fn newest_entry(&self, file: &dyn DiskFile, hash: u32) -> Result<Option<u32>> {
        let slot = self.geometry.slot_of(hash);
        let mut bytes = [0; SLOT_BYTES];
        let header = {
            let header = self.header.read();
            self.read(file, &mut bytes, self.geometry.slot_position(slot))?;
            header.unwrap_or(Header::EMPTY)
        };
        self.resolve(file, slot, i32::from_be_bytes(bytes), header.next)
    }

    /// Like [`IndexFile::visit`], from an entry of the chain on. Entry numbers must fall from entry
    /// to entry, so that a damaged chain ends, too.
    pub(super) fn visit_chain(
        &self,
        file: &dyn DiskFile,
        mut number: u32,
        wanted: &mut Wanted,
        visit: &mut dyn FnMut(u64) -> Result<ControlFlow<()>>,
    ) -> Result<ControlFlow<()>> {
        let header = self.header();
        let slot = self.geometry.slot_of(wanted.hash);
        let mut newer_offset = u64::MAX;
        while number > 0 {
            let Some((entry, has_lost_link)) = self.linked_entry(file, &header, number)? else {
                break;
            };
            let offset = u64::try_from(entry.offset).unwrap_or(u64::MAX);
            let hash = u32::try_from(entry.hash).ok();
            let previous = u32::try_from(entry.previous).ok().filter(|previous| *previous < number);
            let is_in_file = header.part().contains(&offset);
            let is_zeroed = offset == 0 && hash == Some(0);
            wanted.is_broken |= !is_in_file
                || is_zeroed
                || has_lost_link
                || offset > std::mem::replace(&mut newer_offset, offset)
                || previous.is_none()
                || hash.is_none_or(|hash| self.geometry.slot_of(hash) != slot);
            let found = hash == Some(wanted.hash)
                && is_in_file
                && offset < wanted.below
                && in_time(&header, number, &entry, wanted);
            if found {
                wanted.below = offset;
                if visit(offset)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            }
            number = previous.unwrap_or(0);
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Adds entries, which all become visible at the same time. Writes the entries first, then the
    /// slots, then the header, so that the header never counts a missing entry. After an error,
    /// nothing has changed for readers, and the caller may try again.
    pub(super) fn append(
        &self,
        disk: &dyn Disk,
        keys: &[Keyed],
        scratch: &mut Scratch,
    ) -> Result<()> {
        let (Some(first), Some(last)) = (keys.first(), keys.last()) else {
            return Ok(());
        };
        let file = self.writer(disk)?;
        let mut header = self.header();
        debug_assert!(keys.len() <= self.room(), "the file has no room for all entries");
        debug_assert!(
            keys.is_sorted_by_key(|key| key.offset) && header.end_offset <= first.offset,
            "the entries of the index are in the order of the log"
        );
        if header.is_empty() {
            // In a file that follows another one, RocketMQ computes the first entry's time from the
            // end of the previous file. But readers add it to the begin of this file, so here it
            // counts from that.
            header.begin_ms = first.time_ms;
            header.begin_offset = first.offset;
        }
        let mut kept = self.table.lock();
        let table = kept.get_or_insert_with(|| SlotTable::new(self.geometry.slots));
        self.chain(&*file, table, &mut header, keys, scratch)?;
        self.write(&*file, &scratch.entries, self.geometry.entry_position(header.next))?;
        scratch.slots.iter().for_each(|change| table.set(change.slot, change.after));
        header.next = header.next.saturating_add(u32::try_from(keys.len()).unwrap_or(u32::MAX));
        header.end_ms = last.time_ms;
        header.end_offset = last.offset;
        let slots_written = self.write_slots(&*file, table, &scratch.slots);
        let written = slots_written.and_then(|()| self.write(&*file, &header.encode(), 0));
        if let Err(error) = written {
            scratch.slots.iter().for_each(|change| table.set(change.slot, change.before));
            return Err(error);
        }
        *self.header.write() = Some(header);
        Ok(())
    }

    /// Reads the slots from `first` on. Replaces numbers of invisible entries by those of the
    /// newest visible ones.
    fn read_slots(
        &self,
        file: &dyn DiskFile,
        next: u32,
        first: u32,
        slots: &mut [u8],
    ) -> Result<()> {
        self.read(file, slots, self.geometry.slot_position(first))?;
        // This loop has no branch, so it is several times as fast as the one below.
        let (values, _) = slots.as_chunks();
        if values.iter().fold(0, |max, value| u32::from_be_bytes(*value).max(max)) < next {
            return Ok(());
        }
        for (slot, bytes) in (first..).zip(slots.as_chunks_mut::<SLOT_BYTES>().0) {
            let value = i32::from_be_bytes(*bytes);
            if u32::try_from(value).is_ok_and(|value| value < next) {
                continue;
            }
            let number = self.resolve(file, slot, value, next)?.unwrap_or(0);
            *bytes = number.to_be_bytes();
        }
        Ok(())
    }

    /// Writes the changed slots in order. Also writes the unchanged slots between close ones.
    fn write_slots(&self, file: &dyn DiskFile, table: &SlotTable, slots: &[Change]) -> Result<()> {
        let are_close = |one: &Change, next: &Change| {
            let gap_bytes = (next.slot - one.slot - 1) as usize * SLOT_BYTES;
            gap_bytes <= MAX_GAP_BYTES && SlotTable::are_in_one_piece(one.slot, next.slot)
        };
        for close in slots.chunk_by(are_close) {
            let (Some(first), Some(last)) = (close.first(), close.last()) else { continue };
            let span = table.span(first.slot, last.slot);
            let _readers_wait = self.header.write();
            self.write(file, span, self.geometry.slot_position(first.slot))?;
        }
        Ok(())
    }

    /// Builds the entries of `keys` and the changes of slots, and counts the newly used slots in
    /// the header.
    fn chain(
        &self,
        file: &dyn DiskFile,
        table: &mut SlotTable,
        header: &mut Header,
        keys: &[Keyed],
        scratch: &mut Scratch,
    ) -> Result<()> {
        let Scratch { order, entries, slots } = scratch;
        order.clear();
        let numbered = keys.iter().zip(0u64..);
        order.extend(numbered.map(|(key, index)| {
            let slot = self.geometry.slot_of(key.hash);
            u64::from(slot) << 32 | index
        }));
        order.sort_unstable();
        entries.clear();
        entries.resize(keys.len() * ENTRY_BYTES, 0);
        slots.clear();
        for group in order.chunk_by(|before, after| before >> 32 == after >> 32) {
            let slot = group.first().map_or(0, |first| (first >> 32) as u32);
            let before =
                table.get(slot, |first, slots| self.read_slots(file, header.next, first, slots))?;
            let mut previous = before;
            header.used_slots += u32::from(before == 0);
            for &member in group {
                let index = member as u32;
                let Some(key) = keys.get(index as usize) else {
                    continue;
                };
                let entry = IndexEntry {
                    hash: key.hash.cast_signed(),
                    offset: key.offset.cast_signed(),
                    time_difference_s: header.time_difference_s(key.time_ms),
                    previous: previous.cast_signed(),
                };
                let at = index as usize * ENTRY_BYTES;
                if let Some(target) = entries.get_mut(at..at + ENTRY_BYTES) {
                    target.copy_from_slice(&entry.encode());
                }
                previous = header.next + index;
            }
            slots.push(Change { slot, before, after: previous });
        }
        Ok(())
    }

    /// Makes everything visible durable, and returns its header. After a sync that failed, all
    /// further calls fail, because the system may have dropped the data that it could not write.
    pub(super) fn sync(&self, disk: &dyn Disk) -> Result<Header> {
        if let Some(cause) = self.sync_failed.get() {
            let what = format!("an earlier sync failed; open the store again ({cause})");
            return Err(Error::new(Status::Fenced, what).at_path(&self.path));
        }
        let header = self.header();
        if header.is_empty() || self.synced_next.load(Ordering::Acquire) == header.next {
            return Ok(header);
        }
        self.reader(disk)?.sync_data().map_err(|source| {
            let error = Error::io("cannot sync", source).at_path(&self.path);
            let _ = self.sync_failed.set(error.clone());
            error
        })?;
        self.synced_next.store(header.next, Ordering::Release);
        Ok(header)
    }
}

/// Whether the file may have records of the wanted time.
fn overlaps(header: &Header, wanted: &Wanted) -> bool {
    header.begin_ms <= 0 || (header.begin_ms <= wanted.end_ms && header.end_ms >= wanted.begin_ms)
}

/// Whether an entry's record may have the wanted time. Entries only have whole seconds, so the
/// caller must compare the time in the record.
fn in_time(header: &Header, number: u32, entry: &IndexEntry, wanted: &Wanted) -> bool {
    if header.begin_ms <= 0 {
        return true;
    }
    // The time of the first entry is the file's begin, whatever RocketMQ stored in the entry.
    let seconds = if number == 1 { 0 } else { i64::from(entry.time_difference_s) };
    let earliest = header.begin_ms.saturating_add(seconds * 1000);
    earliest <= wanted.end_ms && earliest.saturating_add(1000) >= wanted.begin_ms
}
