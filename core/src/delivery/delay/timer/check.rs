//! The file `config/timercheck`: how far the messages of the timer were delivered.
//!
//! RocketMQ reads the first fields. cairnlog's notes behind them count only if their copy of the
//! read time is the same as RocketMQ's field. Otherwise a broker has written the file since then.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::files::codec::read_i64;
use crate::files::state::CONFIG_DIRECTORY;
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Access, Disk, IfExists};

const CHECK_FILE: &str = "timercheck";
/// The length of this file, which RocketMQ maps.
const CHECK_FILE_BYTES: u64 = 4096;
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
    /// 8 letters, and the read time for which the notes count.
    pub(super) const NOTES: usize = 256;
    pub(super) const STORE_END: usize = NOTES + 16;
    pub(super) const LAST_SLOT: usize = NOTES + 24;
    pub(super) const BOOT_ID: usize = NOTES + 32;
    /// The notes of stores that had no files of the timer: the time before which messages are done,
    /// a queue offset, the end of the store's log, and an identity.
    pub(super) const DONE_TIME: usize = NOTES + 16;
    pub(super) const DONE_BELOW: usize = NOTES + 24;
    pub(super) const DONE_STORE_END: usize = NOTES + 32;
    pub(super) const DONE_IDENTITY: usize = NOTES + 40;
}
const LETTERS: [u8; 8] = *b"CAIRNTM2";
const LETTERS_WITHOUT_FILES: [u8; 8] = *b"CAIRNTM1";

/// What the file says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Check {
    /// The beginning of the first second that is not delivered completely.
    pub(super) read_ms: i64,
    /// The timer log and the wheel are durable up to this position of the timer log.
    pub(super) synced: u64,
    /// Messages from this queue offset on have no unit yet.
    pub(super) queue_offset: u64,
    pub(super) notes: Notes,
}

/// Who wrote the file last, and what else is known then.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Notes {
    /// RocketMQ, or the file is missing.
    #[default]
    None,
    Cairnlog {
        /// The log of the store has all deliveries that the file does not report from here on.
        store_end: u64,
        /// No message waits in a later slot.
        last_slot_ms: i64,
        /// The boot in which the files of the timer were written. 0 if they are complete on disk.
        boot_id: u64,
    },
    /// A store without files of the timer.
    WithoutFiles { done: Done, store_end: u64 },
}

/// Messages that are done, although no file of the timer says so. These are the messages before the
/// queue offset `below` that were due before `before_ms`. Messages that were due exactly then are
/// done if their identity is smaller than this one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Done {
    pub(super) before_ms: i64,
    pub(super) identity: Box<[u8]>,
    pub(super) below: u64,
}

impl Done {
    pub(super) fn has(&self, index: u64, out_ms: i64, identity: &str) -> bool {
        let is_smaller = || identity.as_bytes() < &*self.identity;
        let is_before = out_ms < self.before_ms || (out_ms == self.before_ms && is_smaller());
        index < self.below && is_before
    }
}

/// What a master tells its slaves about its timer, as RocketMQ does.
pub(crate) fn timer_state(disk: &Arc<dyn Disk>, store: &Path) -> Result<Vec<u8>> {
    let mut sector = CheckFile::open(disk, store)?.sector;
    sector.truncate(TOLD_BYTES);
    Ok(sector)
}

/// Takes over what a master has told. All messages that its timer had delivered by then must be in
/// the log.
pub(crate) fn take_timer_state(disk: &Arc<dyn Disk>, store: &Path, told: &[u8]) -> Result<()> {
    let mut file = CheckFile::open(disk, store)?;
    file.sector = told.to_vec();
    file.sector.truncate(TOLD_BYTES);
    file.sector.resize(SECTOR_BYTES, 0);
    // The timer log of the master is not copied.
    file.put(at::LOG_SYNCED, 0);
    file.write_sector().or_fail("cannot write", &file.path)
}

/// The file on disk.
#[derive(Debug)]
pub(super) struct CheckFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    sector: Vec<u8>,
}

impl CheckFile {
    pub(super) fn open(disk: &Arc<dyn Disk>, store: &Path) -> Result<Self> {
        let path = store.join(CONFIG_DIRECTORY).join(CHECK_FILE);
        let sector = disk.read_whole(&path, SECTOR_BYTES).if_exists();
        let mut sector = sector.or_fail("cannot read", &path)?.unwrap_or_default();
        sector.resize(SECTOR_BYTES, 0);
        Ok(Self { disk: Arc::clone(disk), path, sector })
    }

    pub(super) fn read(&self) -> Check {
        let field = |at| read_i64(&self.sector, at).unwrap_or(0);
        let offset = |at| u64::try_from(field(at)).unwrap_or(0);
        let read_ms = field(at::READ_TIME);
        let has = |letters: &[u8]| {
            let notes = self.sector.get(at::NOTES..).unwrap_or_default();
            notes.starts_with(letters) && field(at::NOTES + 8) == read_ms
        };
        let notes = if has(&LETTERS) {
            Notes::Cairnlog {
                store_end: offset(at::STORE_END),
                last_slot_ms: field(at::LAST_SLOT),
                boot_id: field(at::BOOT_ID).cast_unsigned(),
            }
        } else if has(&LETTERS_WITHOUT_FILES) {
            // A long identity was cut, and the cut one is smaller than the whole. So no waiting
            // message is taken for one that is done.
            let identity = self.sector.get(at::DONE_IDENTITY..).unwrap_or_default();
            let identity = identity.split(|byte| *byte == 0).next().unwrap_or_default().into();
            let (before_ms, below) = (field(at::DONE_TIME), offset(at::DONE_BELOW));
            let done = Done { before_ms, identity, below };
            Notes::WithoutFiles { done, store_end: offset(at::DONE_STORE_END) }
        } else {
            Notes::None
        };
        let (synced, queue_offset) = (offset(at::LOG_SYNCED), offset(at::QUEUE_OFFSET));
        Check { read_ms, synced, queue_offset, notes }
    }

    /// Whether the file was removed while the store was open.
    pub(super) fn is_lost(&self) -> bool {
        self.sector.iter().any(|byte| *byte != 0)
            && self.disk.find(&self.path).is_ok_and(|found| found.is_none())
    }

    pub(super) fn write(&mut self, check: &Check) -> Result<()> {
        let offset = |offset: u64| i64::try_from(offset).unwrap_or(i64::MAX);
        self.put(at::READ_TIME, check.read_ms);
        self.put(at::LOG_SYNCED, offset(check.synced));
        self.put(at::QUEUE_OFFSET, offset(check.queue_offset));
        self.put(at::MASTER_OFFSET, offset(check.queue_offset));
        if let Notes::Cairnlog { store_end, last_slot_ms, boot_id } = check.notes {
            self.put(at::NOTES, i64::from_be_bytes(LETTERS));
            self.put(at::NOTES + 8, check.read_ms);
            self.put(at::STORE_END, offset(store_end));
            self.put(at::LAST_SLOT, last_slot_ms);
            self.put(at::BOOT_ID, boot_id.cast_signed());
        }
        self.write_sector().or_fail("cannot write", &self.path)
    }

    fn put(&mut self, at: usize, number: i64) {
        if let Some(field) = self.sector.get_mut(at..at + 8) {
            field.copy_from_slice(&number.to_be_bytes());
        }
    }

    fn write_sector(&self) -> std::io::Result<()> {
        let (disk, path) = (&*self.disk, &self.path);
        if disk.find(path)?.is_some() {
            let file = disk.open(path, Access::Write)?;
            file.write_all_at(&self.sector, 0)?;
            return file.sync_data();
        }
        if let Some(directory) = path.parent() {
            disk.create_directory(directory)?;
            disk.sync_parent(directory)?;
        }
        let file = disk.create(path, CHECK_FILE_BYTES)?;
        file.write_all_at(&self.sector, 0)?;
        file.sync_all()?;
        disk.sync_parent(path)
    }
}
