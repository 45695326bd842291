//! The file `config/timercheck`: where a broker continues with the timer.
//!
//! RocketMQ reads the first fields. cairnlog's notes behind them count only if their copy of the
//! read time is the same as RocketMQ's field. Otherwise a broker has written the file since then.

use std::path::{Path, PathBuf};

use crate::files::codec::read_i64;
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Access, Disk, IfExists};
use crate::types::names::CONFIG_DIRECTORY;

const FILE: &str = "timercheck";
/// The length of this file, which RocketMQ maps.
const FILE_BYTES: u64 = 4096;
/// The bytes that cairnlog reads and writes. A disk writes a sector completely or not at all.
const SECTOR_BYTES: usize = 512;
/// The first bytes, which a slave asks its master for.
const TOLD_BYTES: usize = 56;

/// Positions in the file.
mod at {
    pub(super) const READ_TIME: usize = 0;
    pub(super) const LOG_SYNCED: usize = 8;
    pub(super) const QUEUE_OFFSET: usize = 16;
    /// How far the master of a slave has read the queue. RocketMQ does not go beyond this.
    pub(super) const MASTER_OFFSET: usize = 24;
    /// 8 letters, the read time for which the notes count, and the fields of the export.
    pub(super) const NOTES: usize = 256;
}
const LETTERS: [u8; 8] = *b"CAIRNTM3";
/// What the letters of all versions begin with.
const ANY_LETTERS: &[u8] = b"CAIRNTM";

/// The jobs that a broker has delivered: those before a queue offset that were due before a time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Delivered {
    pub(crate) before_ms: i64,
    pub(crate) below: u64,
}

impl Delivered {
    pub(crate) fn has(self, queue_offset: u64, out_ms: i64) -> bool {
        queue_offset < self.below && out_ms < self.before_ms
    }
}

/// What cairnlog has last written for a broker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct TimerExport {
    /// The first second that a broker reads.
    pub(crate) read_ms: i64,
    /// The queue offset from which on it reads the timer's queue.
    pub(crate) queue_offset: u64,
    /// The timer log has the jobs that waited when the log ended here. 0 while it is written.
    pub(crate) log_end: u64,
    /// The physical offset of the record before `queue_offset`.
    pub(crate) newest: u64,
    /// The size of the files of the timer log. 0 if unknown.
    pub(crate) file_bytes: u64,
}

/// The content of the file.
#[derive(Debug)]
pub(crate) struct TimerCheck {
    path: PathBuf,
    sector: Vec<u8>,
}

impl TimerCheck {
    pub(crate) fn read(disk: &dyn Disk, store: &Path) -> Result<Self> {
        let path = store.join(CONFIG_DIRECTORY).join(FILE);
        let sector = disk.read_whole(&path, SECTOR_BYTES).if_exists();
        let mut sector = sector.or_fail("cannot read", &path)?.unwrap_or_default();
        sector.resize(SECTOR_BYTES, 0);
        Ok(Self { path, sector })
    }

    fn field(&self, at: usize) -> i64 {
        read_i64(&self.sector, at).unwrap_or(0)
    }

    fn offset(&self, at: usize) -> u64 {
        u64::try_from(self.field(at)).unwrap_or(0)
    }

    fn has_notes(&self, letters: &[u8]) -> bool {
        self.sector[at::NOTES..].starts_with(letters)
            && self.field(at::NOTES + 8) == self.field(at::READ_TIME)
    }

    /// What a broker has delivered, if one wrote the file last. The file can be from a later copy
    /// of the store, so it counts only until the newest record, of the time `newest_ms`.
    pub(crate) fn delivered(&self, newest_ms: i64) -> Option<Delivered> {
        let before_ms = self.field(at::READ_TIME).min(newest_ms.saturating_sub(999));
        let delivered = Delivered { before_ms, below: self.offset(at::QUEUE_OFFSET) };
        (before_ms > 0 && !self.has_notes(ANY_LETTERS)).then_some(delivered)
    }

    /// `None` if a broker or an older version wrote the file last.
    pub(crate) fn export(&self) -> Option<TimerExport> {
        self.has_notes(&LETTERS).then(|| TimerExport {
            read_ms: self.field(at::READ_TIME),
            queue_offset: self.offset(at::QUEUE_OFFSET),
            log_end: self.offset(at::NOTES + 16),
            newest: self.offset(at::NOTES + 24),
            file_bytes: self.offset(at::NOTES + 32),
        })
    }

    pub(crate) fn write(&mut self, disk: &dyn Disk, export: TimerExport) -> Result<()> {
        let TimerExport { read_ms, queue_offset, log_end, newest, file_bytes } = export;
        self.put(at::READ_TIME, &[read_ms.cast_unsigned()]);
        // So a broker makes its wheel from the whole timer log.
        self.put(at::LOG_SYNCED, &[0]);
        self.put(at::QUEUE_OFFSET, &[queue_offset]);
        self.put(at::MASTER_OFFSET, &[queue_offset]);
        let letters = u64::from_be_bytes(LETTERS);
        self.put(at::NOTES, &[letters, read_ms.cast_unsigned(), log_end, newest, file_bytes]);
        self.write_sector(disk).or_fail("cannot write", &self.path)
    }

    /// What a master tells its slaves, as RocketMQ does. A master that is cairnlog adds its
    /// letters, because its log alone tells what was delivered.
    pub(crate) fn to_slave(&self) -> Vec<u8> {
        let letters: &[u8] = if self.has_notes(ANY_LETTERS) { &LETTERS } else { &[] };
        [&self.sector[..TOLD_BYTES], letters].concat()
    }

    /// Takes over what a master has told. All jobs that it had delivered by then must be in the
    /// log, and the store must have no timer log.
    pub(crate) fn write_told(&mut self, disk: &dyn Disk, told: &[u8]) -> Result<()> {
        let (fields, letters) = told.split_at(TOLD_BYTES.min(told.len()));
        self.sector = fields.to_vec();
        self.sector.resize(SECTOR_BYTES, 0);
        self.put(at::LOG_SYNCED, &[0]);
        if letters == LETTERS {
            self.put(at::NOTES, &[u64::from_be_bytes(LETTERS), self.offset(at::READ_TIME)]);
        }
        self.write_sector(disk).or_fail("cannot write", &self.path)
    }

    fn put(&mut self, at: usize, numbers: &[u64]) {
        for (field, number) in self.sector[at..].as_chunks_mut().0.iter_mut().zip(numbers) {
            *field = number.to_be_bytes();
        }
    }

    fn write_sector(&self, disk: &dyn Disk) -> std::io::Result<()> {
        let path = &self.path;
        if disk.find(path)?.is_some() {
            let file = disk.open(path, Access::Write)?;
            file.write_all_at(&self.sector, 0)?;
            return file.sync_data();
        }
        if let Some(directory) = path.parent() {
            disk.create_directory(directory)?;
            disk.sync_parent(directory)?;
        }
        let file = disk.create(path, FILE_BYTES)?;
        file.write_all_at(&self.sector, 0)?;
        file.sync_all()?;
        disk.sync_parent(path)
    }
}
