//! RocketMQ's `timerlog/`: a unit for each waiting job. The units of one second are a chain.
//!
//! A broker finds the chains through its file `timerwheel`. If that is missing, it makes it from
//! the timer log, with its own `timerPrecisionMs`. So cairnlog writes no wheel.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};

use crate::files::mapped::start_of;
use crate::sys::disk::{Disk, DiskFile, IfExists};
use crate::types::names::{TIMER_LOG_DIRECTORY, TIMER_WHEEL_FILE};

const UNIT_BYTES: u64 = 52;
/// RocketMQ's default for `mappedFileSizeTimerLog`.
pub(super) const DEFAULT_FILE_BYTES: u64 = 104_857_600;
/// The mark after the last unit of a file: the bytes that are left, a zero, and this number.
const END_MAGIC: u32 = 0xCBD4_3194;
const END_MARK_BYTES: u64 = 16;
/// The flags of a unit. Each has the first. With the second, a broker appends the job again.
const ALWAYS: i32 = 1;
const ROLLS: i32 = 2;
const WRITE_BYTES: usize = 256 << 10;

#[derive(Debug, Clone, Copy)]
pub(super) struct TimerUnit {
    /// The beginning of the second in whose chain the unit is.
    pub(super) slot_ms: i64,
    /// Whether the job is due later than that.
    pub(super) rolls: bool,
    pub(super) physical_offset: u64,
    pub(super) size_bytes: u32,
    /// Java's hash of the real topic.
    pub(super) topic_hash: i32,
}

/// The size of the files that a timer log has now. `None` without any.
pub(super) fn file_bytes(disk: &dyn Disk, store: &Path) -> io::Result<Option<u64>> {
    let listed = disk.list(&store.join(TIMER_LOG_DIRECTORY)).if_exists()?.unwrap_or_default();
    let files = listed.iter().filter(|file| start_of(&file.name).is_some());
    Ok(files.map(|file| file.size_bytes).filter(|bytes| *bytes >= 2 * UNIT_BYTES).max())
}

/// Removes the wheel, a broker's snapshots of it, and the timer log.
pub(super) fn remove(disk: &dyn Disk, store: &Path) -> io::Result<()> {
    let is_wheel = |name: &str| {
        let snapshot = name.strip_prefix(TIMER_WHEEL_FILE).and_then(|rest| rest.strip_prefix('.'));
        name == TIMER_WHEEL_FILE
            || snapshot.is_some_and(|it| it == "new" || it.parse::<u64>().is_ok())
    };
    for name in disk.names(store)?.iter().filter(|name| name.to_str().is_some_and(is_wheel)) {
        disk.remove_durably(&store.join(name))?;
    }
    let directory = store.join(TIMER_LOG_DIRECTORY);
    let names = disk.names(&directory).if_exists()?.unwrap_or_default();
    let mut files = names.iter().filter(|name| start_of(name).is_some());
    files.try_for_each(|name| disk.remove(&directory.join(name)))
}

/// Writes a new timer log.
#[derive(Debug)]
pub(super) struct TimerLog<'d> {
    disk: &'d dyn Disk,
    directory: PathBuf,
    file_bytes: u64,
    written_ms: i64,
    file: Box<dyn DiskFile>,
    /// The position of the buffer in the timer log.
    position: u64,
    buffer: Vec<u8>,
    /// The position of the last unit of each slot.
    chains: HashMap<i64, u64>,
}

impl<'d> TimerLog<'d> {
    /// The store must have no timer log. `written_ms` is within some days of all slots.
    pub(super) fn create(
        disk: &'d dyn Disk,
        store: &Path,
        file_bytes: u64,
        written_ms: i64,
    ) -> io::Result<Self> {
        let directory = store.join(TIMER_LOG_DIRECTORY);
        if !disk.has_directory(&directory) {
            disk.create_inside(&directory)?;
            disk.sync_directory(store)?;
        }
        let file = disk.create(&directory.join(format!("{:020}", 0)), file_bytes)?;
        let buffer = Vec::new();
        let chains = HashMap::new();
        Ok(Self { disk, directory, file_bytes, written_ms, file, position: 0, buffer, chains })
    }

    /// Adds a unit. Its record must not be older than that of the unit before: a broker deletes a
    /// file when the record of its last unit is gone.
    pub(super) fn push(&mut self, unit: TimerUnit) -> io::Result<()> {
        let left = self.file_bytes - (self.position + self.buffer.len() as u64) % self.file_bytes;
        if left < UNIT_BYTES + END_MARK_BYTES {
            self.buffer.extend([left as u32, 0, 0, END_MAGIC].map(u32::to_be_bytes).as_flattened());
            let next = self.position - self.position % self.file_bytes + self.file_bytes;
            self.write()?;
            self.file.sync_all()?;
            let path = self.directory.join(format!("{next:020}"));
            self.file = self.disk.create(&path, self.file_bytes)?;
            self.position = next;
        } else if self.buffer.len() >= WRITE_BYTES {
            self.write()?;
        }
        let previous = self.chains.insert(unit.slot_ms, self.position + self.buffer.len() as u64);
        let fields = [
            &(UNIT_BYTES as i32).to_be_bytes()[..],
            &previous.map_or(-1, u64::cast_signed).to_be_bytes(),
            &(if unit.rolls { ALWAYS | ROLLS } else { ALWAYS }).to_be_bytes(),
            &self.written_ms.to_be_bytes(),
            &((unit.slot_ms - self.written_ms) as i32).to_be_bytes(),
            &unit.physical_offset.to_be_bytes(),
            &unit.size_bytes.to_be_bytes(),
            &unit.topic_hash.to_be_bytes(),
            &[0; 8],
        ];
        fields.into_iter().for_each(|field| self.buffer.extend_from_slice(field));
        Ok(())
    }

    fn write(&mut self) -> io::Result<()> {
        self.file.write_all_at(&self.buffer, self.position % self.file_bytes)?;
        self.position += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Makes the timer log durable.
    pub(super) fn finish(mut self) -> io::Result<()> {
        self.write()?;
        self.file.sync_all()?;
        self.disk.sync_directory(&self.directory)
    }
}
