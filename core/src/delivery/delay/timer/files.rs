//! RocketMQ's files `timerwheel` and `timerlog/`.
//!
//! The timer log has a unit for each message that waits, in the order of the timer's queue. The
//! wheel is a ring with a slot for each second. A slot names the last unit of its second, and each
//! unit names the one before it. So the messages of a second are a chain.
//!
//! New units and changed slots stay in memory until [`TimerFiles::write`]. The order of its writes
//! lets [`TimerFiles::go_on`] find everything after a crash.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::files::codec::{read_i32, read_i64};
use crate::options::delay_levels::{TIMER_PRECISION_MS, timer_interval};
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};
use crate::types::names::{TIMER_LOG_DIRECTORY as LOG_DIRECTORY, TIMER_WHEEL_FILE as WHEEL_FILE};

/// The wheel, until it has all messages that wait.
const NEW_WHEEL_FILE: &str = "timerwheel.new";
/// The ring has 14 days.
pub(super) const RING_SLOTS: i64 = 1_209_600;
const SLOT_BYTES: usize = 32;
const WHEEL_BYTES: u64 = RING_SLOTS as u64 * SLOT_BYTES as u64;
pub(super) const UNIT_BYTES: u64 = 52;
const LOG_FILE_BYTES: u64 = 104_857_600;
/// Where the units of a file end. This mark follows.
const UNITS_END: u64 = LOG_FILE_BYTES / UNIT_BYTES * UNIT_BYTES;
const END_MARK: [u8; 16] = [0, 0, 0, 16, 0, 0, 0, 0, 0, 0, 0, 0, 0xCB, 0xD4, 0x31, 0x94];
/// How much of a file is read at once.
const BLOCK_BYTES: u64 = UNIT_BYTES * 1024;
const SLOTS_AT_ONCE: i64 = 4096;
/// Stands for no unit.
const NONE: i64 = -1;

/// The flags of a unit.
pub(super) mod flag {
    pub(in super::super) const ALWAYS: i32 = 1;
    /// The message is due later than its slot. It is appended again then.
    pub(in super::super) const ROLLS: i32 = 2;
    /// The record cancels a message.
    pub(in super::super) const CANCELS: i32 = 4;
    /// For a record that cancels: another one cancels the same message, in the form of another
    /// version of RocketMQ.
    pub(in super::super) const CANCELS_TOO: i32 = 8;
    /// For a message: it was appended again while it waited, and the older record does not count.
    pub(in super::super) const IS_COPY: i32 = 8;
    /// The message has a delay and not a time, so its wait does not change if the clock is set. In
    /// the file, this flag is in the due time.
    pub(in super::super) const HAS_DELAY: i32 = 16;
    /// The flags of a unit in the file. RocketMQ's recovery ends at a unit with any other.
    pub(super) const STORED: i32 = 15;
}

/// This bit of the due time in a unit stands for [`flag::HAS_DELAY`].
const HAS_DELAY_BIT: i64 = 1 << 62;

/// A unit of the timer log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TimerUnit {
    pub(super) flags: i32,
    /// The beginning of the second in whose chain the unit is.
    pub(super) slot_ms: i64,
    pub(super) written_ms: i64,
    pub(super) physical_offset: u64,
    pub(super) size_bytes: u32,
    /// RocketMQ's hash of the real topic.
    pub(super) topic_hash: i32,
    /// When the message is due. RocketMQ has no such field, and writes 0 here.
    pub(super) due_ms: i64,
}

impl TimerUnit {
    fn encode(&self, previous: i64) -> Vec<u8> {
        // A message never waits longer in one slot than the ring is long, which fits.
        let delay_ms = (self.slot_ms - self.written_ms) as i32;
        let has_delay = self.flags & flag::HAS_DELAY != 0;
        let due = self.due_ms | if has_delay { HAS_DELAY_BIT } else { 0 };
        [
            &(UNIT_BYTES as i32).to_be_bytes()[..],
            &previous.to_be_bytes(),
            &(self.flags & flag::STORED).to_be_bytes(),
            &self.written_ms.to_be_bytes(),
            &delay_ms.to_be_bytes(),
            &self.physical_offset.to_be_bytes(),
            &self.size_bytes.to_be_bytes(),
            &self.topic_hash.to_be_bytes(),
            &due.to_be_bytes(),
        ]
        .concat()
    }

    /// Reads a unit, and the position of the one before it in its chain. `None` if there is none.
    fn decode(bytes: &[u8]) -> Option<(Self, i64)> {
        let (size, flags) = (read_i32(bytes, 0)?, read_i32(bytes, 12)?);
        if i64::from(size) != UNIT_BYTES as i64 || flags & flag::ALWAYS == 0 {
            return None;
        }
        let due = read_i64(bytes, 44)?;
        let has_delay = due >= 0 && due & HAS_DELAY_BIT != 0;
        let written_ms = read_i64(bytes, 16)?;
        let slot_ms = written_ms.saturating_add(i64::from(read_i32(bytes, 24)?));
        let unit = Self {
            flags: flags & flag::STORED | if has_delay { flag::HAS_DELAY } else { 0 },
            slot_ms: timer_interval(slot_ms),
            written_ms,
            physical_offset: read_i64(bytes, 28)?.try_into().ok()?,
            size_bytes: read_i32(bytes, 36)?.try_into().ok()?,
            topic_hash: read_i32(bytes, 40)?,
            due_ms: if has_delay { due - HAS_DELAY_BIT } else { due },
        };
        Some((unit, read_i64(bytes, 4)?))
    }
}

/// A slot of the wheel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Slot {
    /// Seconds since 1970. The slots of the ring are used again and again.
    second: i64,
    first: i64,
    last: i64,
    /// The number of waiting messages.
    count: i32,
}

impl Slot {
    fn empty(second: i64) -> Self {
        Self { second, first: NONE, last: NONE, count: 0 }
    }

    /// The slot after a unit was added at a position.
    fn with(self, at: i64, unit: &TimerUnit) -> Self {
        let first = if self.first < 0 { at } else { self.first };
        Self { first, last: at, count: self.count + count_of(unit), ..self }
    }

    fn encode(self) -> [u8; SLOT_BYTES] {
        let mut bytes = [0; SLOT_BYTES];
        let words = [self.second, self.first, self.last, i64::from(self.count) << 32];
        for (at, word) in bytes.chunks_exact_mut(8).zip(words) {
            at.copy_from_slice(&word.to_be_bytes());
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (second, first) = (read_i64(bytes, 0)?, read_i64(bytes, 8)?);
        Some(Self { second, first, last: read_i64(bytes, 16)?, count: read_i32(bytes, 24)? })
    }
}

fn second_of(slot_ms: i64) -> i64 {
    slot_ms.div_euclid(TIMER_PRECISION_MS)
}

fn place_of(second: i64) -> u64 {
    second.rem_euclid(RING_SLOTS).unsigned_abs() * SLOT_BYTES as u64
}

/// The open files.
#[derive(Debug)]
pub(super) struct TimerFiles {
    disk: Arc<dyn Disk>,
    store: PathBuf,
    /// `None` if all slots are in `changed`.
    wheel: Option<Box<dyn DiskFile>>,
    /// The files of the timer log by their first position.
    logs: BTreeMap<u64, Box<dyn DiskFile>>,
    /// Where the next unit goes.
    end: u64,
    /// Units that are not in the file yet, by position, each with the position before it in its
    /// chain.
    new_units: BTreeMap<u64, (TimerUnit, i64)>,
    /// Slots that are not in the file yet, by their place there.
    changed: BTreeMap<u64, Slot>,
    /// The first and the last slot that [`Self::go_on`] has filled.
    filled: Option<(i64, i64)>,
    /// The records among them that cancel a message of an earlier slot.
    pub(super) late_markers: Vec<u64>,
    /// The part of the timer log that was read last, and its position.
    block: (u64, Vec<u8>),
    /// With read access, nothing is ever written.
    access: Access,
    /// Whether the wheel does not have its name yet.
    is_new: bool,
}

impl TimerFiles {
    /// Opens the files. `None` if one is missing, or has another length than RocketMQ's.
    pub(super) fn open(disk: &Arc<dyn Disk>, store: &Path, access: Access) -> Result<Option<Self>> {
        let wheel_path = store.join(WHEEL_FILE);
        let found = disk.find(&wheel_path).or_fail("cannot open", &wheel_path)?;
        let directory = store.join(LOG_DIRECTORY);
        let listed = disk.list(&directory).if_exists().or_fail("cannot list", &directory)?;
        let mut starts: Vec<u64> =
            listed.iter().flatten().filter_map(|entry| entry.name.to_str()?.parse().ok()).collect();
        starts.sort_unstable();
        if found.is_none() || starts.is_empty() {
            return Ok(None);
        }
        let wheel = disk.open(&wheel_path, access).or_fail("cannot open", &wheel_path)?;
        let mut logs = BTreeMap::new();
        for start in starts {
            let path = directory.join(format!("{start:020}"));
            logs.insert(start, disk.open(&path, access).or_fail("cannot open", &path)?);
        }
        let has_length = |file: &dyn DiskFile, bytes| {
            file.length().is_ok_and(|length| length.is_none_or(|length| length == bytes))
        };
        let sound = has_length(&*wheel, WHEEL_BYTES)
            && logs.values().all(|file| has_length(&**file, LOG_FILE_BYTES));
        Ok(sound.then(|| Self::of(disk, store, Some(wheel), logs, access)))
    }

    /// Makes new files, in place of those that are there. They count only after [`Self::publish`].
    pub(super) fn create(disk: &Arc<dyn Disk>, store: &Path, access: Access) -> Result<Self> {
        if access == Access::Read {
            return Ok(Self::of(disk, store, None, BTreeMap::new(), access));
        }
        let (path, directory) = (store.join(NEW_WHEEL_FILE), store.join(LOG_DIRECTORY));
        let make = || {
            disk.remove(&store.join(WHEEL_FILE)).if_exists()?;
            disk.remove(&path).if_exists()?;
            disk.sync_directory(store)?;
            for entry in disk.list(&directory).if_exists()?.into_iter().flatten() {
                disk.remove(&directory.join(entry.name))?;
            }
            disk.create_inside(&directory)?;
            disk.create(&path, WHEEL_BYTES)
        };
        let wheel = make().or_fail("cannot create", &path)?;
        let mut files = Self::of(disk, store, Some(wheel), BTreeMap::new(), access);
        files.is_new = true;
        files.add_file(0)?;
        Ok(files)
    }

    /// Gives a new wheel its name. Without a wheel, the next opening makes the files again.
    pub(super) fn publish(&mut self) -> Result<()> {
        if std::mem::take(&mut self.is_new) {
            let (new, path) = (self.store.join(NEW_WHEEL_FILE), self.store.join(WHEEL_FILE));
            let renamed = self.disk.rename(&new, &path);
            renamed.and_then(|()| self.disk.sync_parent(&path)).or_fail("cannot rename", &new)?;
        }
        Ok(())
    }

    fn of(
        disk: &Arc<dyn Disk>,
        store: &Path,
        wheel: Option<Box<dyn DiskFile>>,
        logs: BTreeMap<u64, Box<dyn DiskFile>>,
        access: Access,
    ) -> Self {
        Self {
            disk: Arc::clone(disk),
            store: store.to_owned(),
            wheel,
            end: logs.keys().next().copied().unwrap_or(0),
            logs,
            new_units: BTreeMap::new(),
            changed: BTreeMap::new(),
            filled: None,
            late_markers: Vec::new(),
            block: (0, Vec::new()),
            access,
            is_new: false,
        }
    }

    fn add_file(&mut self, start: u64) -> Result<()> {
        let directory = self.store.join(LOG_DIRECTORY);
        let path = directory.join(format!("{start:020}"));
        let made = self.disk.create(&path, LOG_FILE_BYTES);
        let made = made.and_then(|file| self.disk.sync_directory(&directory).map(|()| file));
        self.logs.insert(start, made.or_fail("cannot create", &path)?);
        Ok(())
    }

    /// Where the next unit goes.
    pub(super) fn end(&self) -> u64 {
        self.end
    }

    /// Finds the end of the timer log, and completes the wheel. The wheel has the units before the
    /// position `synced`. If that is unknown, it is made again from the whole timer log.
    ///
    /// Slots before `read_ms` are delivered. `is_there` says whether the record of a unit is in the
    /// log of the store. Returns the last unit whose record is there.
    pub(super) fn go_on(
        &mut self,
        synced: Option<u64>,
        read_ms: i64,
        is_there: impl Fn(&TimerUnit) -> bool,
    ) -> Result<Option<TimerUnit>> {
        let writes = self.access != Access::Read;
        if synced.is_none() && !writes {
            self.wheel = None;
        } else if let Some(wheel) = self.wheel.as_ref().filter(|_| synced.is_none()) {
            let erased = erase(&**wheel, 0..WHEEL_BYTES);
            erased.or_fail("cannot write", self.store.join(WHEEL_FILE))?;
        }
        let first = self.logs.keys().next().copied().unwrap_or(0);
        self.end = synced.unwrap_or(0).max(first);
        while let Some((unit, previous)) = self.unit(self.end)? {
            let (at, slot) = (self.end as i64, self.slot(unit.slot_ms)?);
            if unit.slot_ms >= read_ms {
                // A process that was killed may have written the slot, but not the progress.
                if slot.last < at {
                    let slot = if previous < 0 { Slot::empty(slot.second) } else { slot };
                    self.changed.insert(place_of(slot.second), slot.with(at, &unit));
                }
                let (first, last) = self.filled.unwrap_or((unit.slot_ms, unit.slot_ms));
                self.filled = Some((first.min(unit.slot_ms), last.max(unit.slot_ms)));
                if unit.flags & flag::CANCELS != 0 && unit.due_ms <= unit.slot_ms {
                    self.late_markers.push(unit.physical_offset);
                }
            }
            self.end = next_position(self.end);
        }
        if synced.is_none() && writes {
            // Units after a lost one may have got to the disk. They would follow new units later.
            let (start, file) = self.file_of(self.end)?;
            let erased = erase(file, self.end - start..LOG_FILE_BYTES);
            erased.or_fail("cannot write", self.store.join(LOG_DIRECTORY))?;
        }
        // The log can lose its end in a power cut. Other records will come to these places.
        while let Some((at, unit, previous)) = self.last_unit()? {
            if is_there(&unit) {
                self.write()?;
                return Ok(Some(unit));
            }
            let mut slot = self.slot(unit.slot_ms)?;
            if slot.last == at as i64 {
                slot.last = previous;
                slot.count -= count_of(&unit);
                self.changed.insert(place_of(slot.second), slot);
            }
            if writes {
                self.put(at, &[0; UNIT_BYTES as usize])?;
            }
            self.end = at;
        }
        self.write()?;
        Ok(None)
    }

    /// The first and the last slot to which [`Self::go_on`] has added units. `None` if there were
    /// none.
    pub(super) fn filled(&self) -> Option<(i64, i64)> {
        self.filled
    }

    /// The last unit with its position, and the position of the one before it in its chain.
    fn last_unit(&mut self) -> Result<Option<(u64, TimerUnit, i64)>> {
        let at = match (self.end % LOG_FILE_BYTES).checked_sub(UNIT_BYTES) {
            Some(_) => self.end - UNIT_BYTES,
            None if self.end < LOG_FILE_BYTES => return Ok(None),
            None => self.end - LOG_FILE_BYTES + UNITS_END - UNIT_BYTES,
        };
        Ok(self.unit(at)?.map(|(unit, previous)| (at, unit, previous)))
    }

    /// Adds a unit to the chain of its slot. If this fails, nothing is added.
    pub(super) fn add(&mut self, unit: &TimerUnit) -> Result<()> {
        if self.end.is_multiple_of(LOG_FILE_BYTES) {
            // The units before this one fill their file.
            self.write()?;
        }
        let slot = self.slot(unit.slot_ms)?;
        self.new_units.insert(self.end, (*unit, slot.last));
        self.changed.insert(place_of(slot.second), slot.with(self.end as i64, unit));
        self.end = next_position(self.end);
        Ok(())
    }

    /// Writes new units and changed slots to the files.
    pub(super) fn write(&mut self) -> Result<()> {
        if self.access == Access::Read {
            return Ok(());
        }
        if let Some(begin) = self.new_units.keys().next().copied() {
            // A file never ends among them.
            let units: Vec<u8> = self
                .new_units
                .values()
                .flat_map(|(unit, previous)| unit.encode(*previous))
                .collect();
            self.put(begin, &units)?;
            if self.end.is_multiple_of(LOG_FILE_BYTES) {
                self.put(self.end - LOG_FILE_BYTES + UNITS_END, &END_MARK)?;
                self.add_file(self.end)?;
            }
            self.new_units.clear();
            self.block.1.clear();
        }
        if let Some(wheel) = &self.wheel {
            for (place, slot) in &self.changed {
                let written = wheel.write_all_at(&slot.encode(), *place);
                written.or_fail("cannot write", self.store.join(WHEEL_FILE))?;
            }
        }
        self.changed.clear();
        Ok(())
    }

    fn put(&self, at: u64, bytes: &[u8]) -> Result<()> {
        let (start, file) = self.file_of(at)?;
        file.write_all_at(bytes, at - start).or_fail("cannot write", self.store.join(LOG_DIRECTORY))
    }

    fn file_of(&self, at: u64) -> Result<(u64, &dyn DiskFile)> {
        let found =
            self.logs.range(..=at).next_back().filter(|(start, _)| at - **start < LOG_FILE_BYTES);
        let missing = || io::Error::from(io::ErrorKind::NotFound);
        let found = found.map(|(start, file)| (*start, &**file)).ok_or_else(missing);
        found.or_fail("a part is missing in", self.store.join(LOG_DIRECTORY))
    }

    pub(super) fn sync(&self) -> Result<()> {
        let mut files = self.logs.values().next_back().into_iter().chain(&self.wheel);
        files.try_for_each(|file| file.sync_data()).or_fail("cannot sync", &self.store)
    }

    fn slot(&self, slot_ms: i64) -> Result<Slot> {
        let second = second_of(slot_ms);
        let found = match self.changed.get(&place_of(second)) {
            Some(slot) => Some(*slot),
            None => Slot::decode(&self.read_wheel(second, 1)?),
        };
        Ok(found.filter(|slot| slot.second == second).unwrap_or(Slot::empty(second)))
    }

    /// Reads some slots from the file.
    fn read_wheel(&self, second: i64, count: i64) -> Result<Vec<u8>> {
        let mut bytes = vec![0; count as usize * SLOT_BYTES];
        if let Some(wheel) = &self.wheel {
            let read = wheel.read_full_at(&mut bytes, place_of(second));
            read.or_fail("cannot read", self.store.join(WHEEL_FILE))?;
        }
        Ok(bytes)
    }

    /// Calls `take` with the beginning and the number of messages of each slot that has some, from
    /// `from_ms` on and before `to_ms`, until it returns false.
    pub(super) fn slots(
        &self,
        from_ms: i64,
        to_ms: i64,
        mut take: impl FnMut(i64, i32) -> bool,
    ) -> Result<()> {
        let (mut next, end) = (second_of(from_ms), second_of(to_ms));
        while next < end {
            let in_ring = RING_SLOTS - next.rem_euclid(RING_SLOTS);
            let count = (end - next).min(in_ring).min(SLOTS_AT_ONCE);
            let bytes = self.read_wheel(next, count)?;
            for (second, slot) in (next..).zip(bytes.chunks_exact(SLOT_BYTES)) {
                let changed = self.changed.get(&place_of(second)).copied();
                if let Some(slot) = changed.or_else(|| Slot::decode(slot))
                    && slot.second == second
                    && slot.last >= 0
                    && !take(second * TIMER_PRECISION_MS, slot.count)
                {
                    return Ok(());
                }
            }
            next += count;
        }
        Ok(())
    }

    /// The units of a slot, newest first.
    pub(super) fn chain(&mut self, slot_ms: i64) -> Result<Vec<TimerUnit>> {
        let (mut units, mut at) = (Vec::new(), self.slot(slot_ms)?.last);
        while let Ok(position) = u64::try_from(at)
            && let Some((unit, previous)) = self.unit(position)?
            && unit.slot_ms == slot_ms
        {
            units.push(unit);
            // Units name older ones. So a damaged one cannot let this loop run for ever.
            at = if previous < at { previous } else { NONE };
        }
        Ok(units)
    }

    /// Empties a slot, because its messages were delivered.
    pub(super) fn clear(&mut self, slot_ms: i64) -> Result<()> {
        let slot = self.slot(slot_ms)?;
        if slot.last >= 0 {
            self.changed.insert(place_of(slot.second), Slot::empty(slot.second));
        }
        Ok(())
    }

    /// Counts a message no more, because it was appended again.
    pub(super) fn uncount(&mut self, unit: &TimerUnit) -> Result<()> {
        let slot = self.slot(unit.slot_ms)?;
        let count = slot.count - count_of(unit);
        self.changed.insert(place_of(slot.second), Slot { count, ..slot });
        Ok(())
    }

    /// Reads the unit at a position, and the position of the one before it in its chain.
    fn unit(&mut self, at: u64) -> Result<Option<(TimerUnit, i64)>> {
        if let Some(new) = self.new_units.get(&at) {
            return Ok(Some(*new));
        }
        let begin =
            at % LOG_FILE_BYTES / BLOCK_BYTES * BLOCK_BYTES + at / LOG_FILE_BYTES * LOG_FILE_BYTES;
        if self.block.0 != begin || self.block.1.is_empty() {
            let mut bytes = vec![0; BLOCK_BYTES as usize];
            let Ok((start, file)) = self.file_of(at) else { return Ok(None) };
            let read = file.read_full_at(&mut bytes, begin - start);
            let read = read.or_fail("cannot read", self.store.join(LOG_DIRECTORY))?;
            bytes.truncate(read);
            self.block = (begin, bytes);
        }
        Ok(self.block.1.get((at - begin) as usize..).and_then(TimerUnit::decode))
    }

    /// Removes the files whose messages are all before this physical offset of the store's log. The
    /// last unit of a file names its newest message.
    pub(super) fn remove_before(&mut self, physical_offset: u64) -> Result<()> {
        while self.logs.len() > 1
            && let Some(start) = self.logs.keys().next().copied()
            && let Some((last, _)) = self.unit(start + UNITS_END - UNIT_BYTES)?
            && last.physical_offset < physical_offset
        {
            let path = self.store.join(LOG_DIRECTORY).join(format!("{start:020}"));
            self.disk.remove_durably(&path).or_fail("cannot remove", &path)?;
            self.logs.remove(&start);
        }
        Ok(())
    }
}

/// Replaces what a range of a file has by zeros.
fn erase(file: &dyn DiskFile, range: Range<u64>) -> io::Result<()> {
    for data in file.data_ranges(range)? {
        file.write_zeros(data.start, data.end - data.start)?;
    }
    Ok(())
}

/// The position after a unit.
fn next_position(at: u64) -> u64 {
    let next = at + UNIT_BYTES;
    if next % LOG_FILE_BYTES == UNITS_END { next - UNITS_END + LOG_FILE_BYTES } else { next }
}

/// How a unit changes the number of waiting messages in its slot. RocketMQ counts in the same way.
fn count_of(unit: &TimerUnit) -> i32 {
    match unit.flags & (flag::CANCELS | flag::CANCELS_TOO) {
        0 | flag::IS_COPY => 1,
        flag::CANCELS => -1,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::disk::OsDisk;

    fn unit(number: u64) -> TimerUnit {
        TimerUnit {
            flags: flag::ALWAYS,
            slot_ms: 1_700_000_000_000,
            written_ms: 1_699_999_999_000,
            physical_offset: number,
            size_bytes: 100,
            topic_hash: 7,
            due_ms: 1_700_000_000_500,
        }
    }

    /// Its recovery cuts the timer log at a unit with other flags, and loses the messages after it.
    #[test]
    fn rocketmq_knows_the_flags_of_each_unit() {
        for flags in [flag::ALWAYS, flag::ALWAYS | flag::IS_COPY | flag::HAS_DELAY] {
            let unit = TimerUnit { flags, ..unit(1) };
            let bytes = unit.encode(NONE);
            assert_eq!(read_i32(&bytes, 12).unwrap() & !0xF, 0);
            assert_eq!(TimerUnit::decode(&bytes), Some((unit, NONE)));
        }
    }

    /// A file has two million units.
    #[test]
    fn a_chain_goes_on_in_the_next_file() {
        let store = tempfile::tempdir().unwrap();
        let disk: Arc<dyn Disk> = Arc::new(OsDisk);
        let mut files = TimerFiles::create(&disk, store.path(), Access::Write).unwrap();
        let begin = UNITS_END - 2 * UNIT_BYTES;
        files.end = begin;
        for number in 0..5 {
            files.add(&unit(number)).unwrap();
        }
        files.write().unwrap();
        files.publish().unwrap();
        let expected: Vec<_> = (0..5).rev().map(unit).collect();
        assert_eq!(files.chain(unit(0).slot_ms).unwrap(), expected);
        assert_eq!(files.end(), LOG_FILE_BYTES + 3 * UNIT_BYTES);
        // RocketMQ looks for this mark.
        let mut mark = [0; 16];
        files.logs[&0].read_full_at(&mut mark, UNITS_END).unwrap();
        assert_eq!(mark, END_MARK);

        // The last record is not in the log of the store.
        let mut files = TimerFiles::open(&disk, store.path(), Access::Write).unwrap().unwrap();
        let is_there = |unit: &TimerUnit| unit.physical_offset < 4;
        assert_eq!(files.go_on(Some(begin), 0, is_there).unwrap(), Some(unit(3)));
        assert_eq!(files.chain(unit(0).slot_ms).unwrap(), expected[1..]);
        files.remove_before(1).unwrap();
        assert_eq!(files.logs.len(), 2, "a message of the first file may still wait");
        files.remove_before(2).unwrap();
        assert_eq!(files.logs.len(), 1);
    }
}
