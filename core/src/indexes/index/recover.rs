//! Recovery of the index when a store is opened: which files stay, and from where to index the log
//! again.

use std::collections::HashMap;
use std::sync::Arc;

use super::Index;
use super::file::IndexFile;
use super::layout::{ENTRY_BYTES, Header, IndexEntry, SLOT_BYTES};
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Disk, DiskFile};

/// How many bytes to read at once.
const CHUNK_BYTES: usize = 20 << 10;
/// So many bytes of slots are tested for zeros at once.
const BLOCK_BYTES: usize = 64;
const _: () = assert!(CHUNK_BYTES.is_multiple_of(ENTRY_BYTES * SLOT_BYTES));

/// How the last use of the store ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LastStop {
    /// The store was closed, and everything was synced.
    Clean,
    /// The process died, but the machine did not. So all writes are there.
    Killed,
    /// The machine may have stopped. Only synced data is certain to be there.
    PowerLost {
        /// The checkpoint's `indexMsgTimestamp`.
        index_timestamp_ms: i64,
    },
}

/// The slots that a killed call has changed, each with the entry to which it must refer again.
type StaleSlots = HashMap<u32, u32>;

/// The slots that follow from the entries of a file.
struct Chains {
    /// The number of the newest entry of each slot, or 0.
    newest: Vec<u32>,
    used_slots: u32,
}

/// The changes that the files of an index need before keys are added.
#[derive(Debug, Default)]
#[must_use]
pub(crate) struct IndexRepairs {
    /// The files to remove, from the oldest to the newest.
    discarded: Vec<Arc<IndexFile>>,
    /// Those of the newest remaining file. `None` after a clean shutdown.
    stale_slots: Option<StaleSlots>,
}

impl Index {
    /// Stops using the files that cannot be trusted, and changes nothing on the disk. The log must
    /// then be indexed again from [`Index::end_offset`], after [`Index::repair`]. Every discarded
    /// file began at or after this offset, so its own header is not needed.
    ///
    /// A file is discarded, with all newer ones, in these cases:
    ///
    /// - Its header is implausible.
    /// - It has records at or after `log_end`, where the log will be cut.
    /// - There was a power failure, and it has records newer than the checkpoint's time.
    ///
    /// The newest remaining file may have been written to when the process ended. So after a power
    /// failure, its chains are checked, too. RocketMQ never rebuilds the files that it removes
    /// here.
    pub(crate) fn plan_repairs(&self, log_end: u64, stop: LastStop) -> Result<IndexRepairs> {
        let files = self.files.read().clone();
        let undamaged = files.iter().take_while(|file| !file.is_damaged()).count();
        let mut kept = undamaged.min(sound_files(&files, log_end, stop));
        let mut stale_slots = None;
        while stop != LastStop::Clean
            && let Some(newest) = files.get(..kept).and_then(|kept| kept.last())
        {
            stale_slots = check_newest(newest, &*self.disk, stop)?;
            if stale_slots.is_some() {
                break;
            }
            kept -= 1;
        }
        self.writer.lock().last = None;
        let discarded = self.files.write().split_off(kept);
        Ok(IndexRepairs { discarded, stale_slots })
    }

    /// Undoes the writes of a killed call, and durably removes the discarded files.
    pub(crate) fn repair(&self, repairs: &IndexRepairs) -> Result<()> {
        let mut writer = self.writer.lock();
        while let Some(path) = writer.unfinished.last() {
            self.remove_file(path)?;
            writer.unfinished.pop();
        }
        if let Some(stale_slots) = &repairs.stale_slots
            && let Some(newest) = self.files.read().last()
        {
            undo_killed_call(newest, &*self.disk, stale_slots)?;
        }
        // The newest goes first, so that the remaining files never have gaps.
        for file in repairs.discarded.iter().rev() {
            if file.is_damaged() {
                let path = file.path().display();
                tracing::warn!(%path, "a damaged index file is made again, with all newer ones");
            }
            self.remove_file(file.path())?;
        }
        Ok(())
    }
}

/// How many files, counted from the oldest, have headers that can be trusted.
fn sound_files(files: &[Arc<IndexFile>], log_end: u64, stop: LastStop) -> usize {
    let mut before = 0;
    for (index, file) in files.iter().enumerate() {
        let header = file.header();
        if header.is_empty() {
            continue;
        }
        let lost = match stop {
            LastStop::PowerLost { index_timestamp_ms } => header.end_ms > index_timestamp_ms,
            LastStop::Clean | LastStop::Killed => false,
        };
        if lost || header.end_offset >= log_end || header.begin_offset < before {
            return index;
        }
        before = header.end_offset;
    }
    files.len()
}

/// Checks a file that may have been written to when the process ended. Returns `None` if it cannot
/// be repaired.
fn check_newest(file: &IndexFile, disk: &dyn Disk, stop: LastStop) -> Result<Option<StaleSlots>> {
    if !file.is_whole(disk)? {
        return Ok(None);
    }
    let handle = &*file.reader(disk)?;
    if stop == LastStop::Killed {
        return find_stale_slots(file, handle, None);
    }
    let Some(chains) = read_chains(file, handle)? else { return Ok(None) };
    find_stale_slots(file, handle, Some(&chains))
}

/// Finds the slots that refer to entries after the header's count, and for each the newest entry
/// before it. Returns `None` if the chain of such a slot is broken, or if the slots differ from the
/// `chains` once they are set back.
fn find_stale_slots(
    file: &IndexFile,
    handle: &dyn DiskFile,
    chains: Option<&Chains>,
) -> Result<Option<StaleSlots>> {
    let next = file.header().next;
    let mut stale = StaleSlots::new();
    let mut used_slots = 0;
    let whole = for_each_used_slot(file, handle, |slot, value| {
        let Some(number) = file.resolve(handle, slot, value, next)? else { return Ok(false) };
        if number != value.cast_unsigned() {
            stale.insert(slot, number);
        }
        used_slots += u32::from(number != 0);
        Ok(chains.is_none_or(|chains| chains.newest.get(slot as usize) == Some(&number)))
    })?;
    // A slot that was lost is zero, so only the count shows it.
    let has_all = chains.is_none_or(|chains| chains.used_slots == used_slots);
    Ok((whole && has_all).then_some(stale))
}

/// Sets the stale slots back. Then clears the entries to which they referred.
fn undo_killed_call(file: &IndexFile, disk: &dyn Disk, stale: &StaleSlots) -> Result<()> {
    let handle = file.writer(disk)?;
    for (slot, number) in stale {
        let at = file.geometry().slot_position(*slot);
        file.write(&*handle, &number.to_be_bytes(), at)?;
    }
    clear_entries(file, &*handle, &file.header())
}

/// Clears the entries after the header's count, up to the first one that is clear.
fn clear_entries(file: &IndexFile, handle: &dyn DiskFile, header: &Header) -> Result<()> {
    let geometry = file.geometry();
    for number in header.next..geometry.entries {
        let mut bytes = [0; ENTRY_BYTES];
        let at = geometry.entry_position(number);
        file.read(handle, &mut bytes, at)?;
        if bytes == [0; ENTRY_BYTES] {
            break;
        }
        file.write(handle, &[0; ENTRY_BYTES], at)?;
    }
    Ok(())
}

/// Reads all entries that the header counts. Returns `None` unless they are valid, form chains, and
/// fit the header.
fn read_chains(file: &IndexFile, handle: &dyn DiskFile) -> Result<Option<Chains>> {
    let header = file.header();
    let geometry = file.geometry();
    let mut newest: Vec<u32> = vec![0; geometry.slots as usize];
    let mut used_slots = 0;
    let mut before = header.begin_offset;
    let mut seconds = 0;
    let whole = for_each_entry(file, handle, &header, |number, entry| {
        let hash = u32::try_from(entry.hash).ok();
        let offset = u64::try_from(entry.offset).ok();
        let slot = hash.and_then(|hash| newest.get_mut(geometry.slot_of(hash) as usize));
        let (Some(slot), Some(offset)) = (slot, offset) else {
            return false;
        };
        let previous = std::mem::replace(slot, number);
        used_slots += u32::from(previous == 0);
        // RocketMQ may have computed the first entry's time from another begin.
        let times_fit = number == 1 || entry.time_difference_s >= seconds;
        seconds = if number == 1 { 0 } else { entry.time_difference_s };
        let offsets_fit = offset >= before;
        before = offset;
        times_fit && offsets_fit && entry.previous.cast_unsigned() == previous
    })?;
    let last_fits = header.next <= 2 || seconds == header.time_difference_s(header.end_ms);
    // RocketMQ 4.4 counts a slot once for each of its entries.
    let count_fits = (used_slots..header.next).contains(&header.used_slots);
    Ok((whole && last_fits && count_fits).then_some(Chains { newest, used_slots }))
}

/// Calls `visit` with each entry that the header counts, until it returns false.
fn for_each_entry(
    file: &IndexFile,
    handle: &dyn DiskFile,
    header: &Header,
    mut visit: impl FnMut(u32, &IndexEntry) -> bool,
) -> Result<bool> {
    let mut bytes = vec![0; CHUNK_BYTES];
    let mut number = 1;
    while number < header.next {
        let wanted = (header.next - number) as usize * ENTRY_BYTES;
        bytes.truncate(wanted);
        file.read(handle, &mut bytes, file.geometry().entry_position(number))?;
        for entry in bytes.as_chunks::<ENTRY_BYTES>().0 {
            if !IndexEntry::decode(entry).is_some_and(|entry| visit(number, &entry)) {
                return Ok(false);
            }
            number += 1;
        }
    }
    Ok(true)
}

/// Calls `visit` with each slot that is not zero and its value, until it returns false. Most slots
/// of a young file are zero, so this does not read the holes of the file.
fn for_each_used_slot(
    file: &IndexFile,
    handle: &dyn DiskFile,
    mut visit: impl FnMut(u32, i32) -> Result<bool>,
) -> Result<bool> {
    let geometry = file.geometry();
    let table = geometry.slot_position(0)..geometry.slot_position(geometry.slots);
    let slot_at = |position: u64| ((position - table.start) / SLOT_BYTES as u64) as u32;
    let mut bytes = Vec::new();
    // Holes begin and end with blocks of the disk, so they divide no slot.
    for data in handle.data_ranges(table.clone()).or_fail("cannot read", file.path())? {
        for start in data.clone().step_by(CHUNK_BYTES) {
            bytes.resize((data.end - start).min(CHUNK_BYTES as u64) as usize, 0);
            file.read(handle, &mut bytes, start)?;
            for (block, position) in bytes.chunks(BLOCK_BYTES).zip((start..).step_by(BLOCK_BYTES)) {
                if block == [0; BLOCK_BYTES] {
                    continue;
                }
                for (slot, value) in (slot_at(position)..).zip(block.as_chunks().0) {
                    let value = i32::from_be_bytes(*value);
                    if value != 0 && !visit(slot, value)? {
                        return Ok(false);
                    }
                }
            }
        }
    }
    Ok(true)
}
