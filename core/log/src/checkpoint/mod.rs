//! `StoreCheckpoint`: the times and positions up to which data is durable.
//!
//! The file has 4096 bytes. The first 40 bytes are RocketMQ's five fields. RocketMQ does not change
//! the bytes after 2048, so cairnlog keeps blocks of its own there: [`Notes`], their write limit,
//! `HostNote`, the number of the store's format, [`KnownClock`], the files of the index,
//! `LogLocations`, [`CompleteFrom`], [`Beginning`], the mounts and `RetentionNote`. Each has a
//! checksum.

mod beginning;
mod complete_from;
mod format;
mod host;
mod index_files;
mod locations;
pub(crate) mod mounts;
mod retention;
mod set_clock;

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::files::allocate::WriteLimit;
use crate::files::clock::{KeepClock, KnownClock};
use crate::files::codec::read_i64;
use crate::files::lock::AbortMarker;
use crate::files::mapped::{MAX_SEGMENT_SIZE_BYTES, MIN_SEGMENT_SIZE_BYTES, RemovedEnds};
use crate::runtime::error::{OrFail, Result};
use crate::sys::disk::{Access, Disk, IfExists, OsDisk};
use crate::sys::sync::Mutex;
use crate::types::names::CHECKPOINT_FILE;
use crate::types::status::Status;
pub use beginning::Beginning;
pub use complete_from::CompleteFrom;
pub(crate) use host::HostNote;
pub(crate) use locations::{LogDirectory, LogLocations};
pub(crate) use retention::RetentionNote;

const CHECKPOINT_BYTES: usize = 4096;
/// RocketMQ leaves these bytes zero. It may add fields before them.
const UNUSED: Range<usize> = 512..NOTES_AT;
const NOTES_AT: usize = 2048;
const NOTES_MAGIC: &[u8; 8] = b"CAIRNCK5";
const NOTES_BYTES: usize = 72;
const LIMIT_AT: usize = NOTES_AT + NOTES_BYTES;
const LIMIT_BYTES: usize = 12;
/// The write limit rises in steps of this size, because each one costs a sync.
const LIMIT_STEP_BYTES: u64 = 16 << 20;
const HOST_AT: usize = LIMIT_AT + LIMIT_BYTES;
const FORMAT_AT: usize = 2160;
const CLOCK_AT: usize = 2176;
const INDEX_FILES_AT: usize = 2552;
/// This block has its own sectors, because it changes seldom and the other one every second.
const LOCATIONS_AT: usize = 2560;
const RETENTION_AT: usize = CHECKPOINT_BYTES - retention::RETENTION_BYTES;
const MOUNTS_AT: usize = RETENTION_AT - mounts::MOUNTS_BYTES;
const BEGINNING_AT: usize = MOUNTS_AT - beginning::BEGINNING_BYTES;
const COMPLETE_FROM_AT: usize = BEGINNING_AT - complete_from::COMPLETE_FROM_BYTES;
const _: () = assert!(HOST_AT + host::HOST_BYTES <= FORMAT_AT);
const _: () = assert!(FORMAT_AT + format::FORMAT_BYTES <= CLOCK_AT);
const _: () = assert!(CLOCK_AT + set_clock::CLOCK_BYTES <= INDEX_FILES_AT);
const _: () = assert!(INDEX_FILES_AT + index_files::INDEX_FILES_BYTES <= LOCATIONS_AT);
/// The boot id in the notes if the page cache cannot be trusted although the machine was not
/// restarted. This is so after a failed sync or a close that failed.
pub const UNTRUSTED_CACHE: u64 = u64::MAX;

/// The fields of RocketMQ's `checkpoint` file. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoreCheckpoint {
    /// The store time up to which the messages in the commit log are durable.
    pub physic_msg_timestamp_ms: i64,
    /// The store time up to which the messages in the consume queues are durable.
    pub logics_msg_timestamp_ms: i64,
    /// The store time up to which the messages in the key index are durable.
    pub index_msg_timestamp_ms: i64,
    /// The physical offset up to which a replica knows that its master has synced the log. Written
    /// by RocketMQ only.
    pub master_flushed_offset: i64,
    /// The physical offset up to which the log is confirmed. Written by RocketMQ only.
    pub confirm_phy_offset: i64,
}

/// The fields that cairnlog adds to those of RocketMQ.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Notes {
    /// The size of the commit log files.
    pub segment_size_bytes: u64,
    /// The log is durable up to this physical offset.
    pub durable_offset: u64,
    /// The boot id of the machine when the store was last opened. 0 if unknown.
    pub boot_id: u64,
    /// The fingerprint of the store's mounts at that time. `None` if unknown.
    pub mounts: Option<u64>,
    /// All records before this physical offset are in consume queues that were synced.
    pub dispatched_offset: u64,
    /// Describes these queues.
    pub queues: QueueSummary,
    /// The physical offset of the last record before `dispatched_offset` that has a key in the
    /// index. `u64::MAX` if there was none.
    pub index_end: u64,
    /// The fingerprint of the index files up to `index_end`. `None` without an index, and if a
    /// version before 0.4.0 wrote the file.
    pub index_files: Option<u32>,
    /// `None` while the queues are built again, and if a version before 0.7.0 wrote the file. Then
    /// they can lack any record.
    pub complete_from: Option<CompleteFrom>,
    /// The log has only zeros from this physical offset on. Kept where the system hides the holes
    /// of a file. `None` if another program may have written to the log since.
    pub write_limit: Option<u64>,
    /// `None` if a version before 0.3.0 wrote the file.
    pub host: Option<HostNote>,
    pub retention: RetentionNote,
    /// `None` if a version before 0.7.0 wrote the file. [`Beginning::read`] knows when it counts.
    pub beginning: Option<Beginning>,
    /// Whether the store is a copy that was never opened. This is not stored. It is derived from
    /// `LogLocations::identity`, which does not name the checkpoint file of a copy.
    pub copied: bool,
}

impl Notes {
    /// For a log of whose queues nothing is known.
    pub fn of_log(segment_size_bytes: u64) -> Self {
        Self { segment_size_bytes, dispatched_offset: u64::MAX, ..Self::default() }
    }
}

/// A summary of all queues for the checkpoint. If queues are missing or were exchanged, the next
/// open notices it by this.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueSummary {
    /// The sum of their fingerprints.
    pub fingerprint: u64,
    /// The number of files that begin before the end of their queue.
    pub files: u64,
}

/// The content of a checkpoint file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checkpoint {
    pub fields: StoreCheckpoint,
    /// `None` if RocketMQ created the file.
    pub notes: Option<Notes>,
    /// Empty also if RocketMQ or an older cairnlog created the file.
    pub clock: KnownClock,
    /// `None` also if an older cairnlog wrote the file.
    pub locations: Option<LogLocations>,
}

impl Checkpoint {
    pub(crate) fn removed_ends(&self) -> RemovedEnds {
        self.notes.unwrap_or_default().retention.removed_ends
    }
}

impl StoreCheckpoint {
    /// Reads the checkpoint of a store. `None` if there is none, or it is empty or damaged.
    ///
    /// # Errors
    ///
    /// - [`crate::Status::Io`], [`crate::Status::PermissionDenied`]: the file cannot be read.
    /// - [`crate::Status::Unsupported`]: the store has the format of a later version.
    pub fn read(store_path: impl AsRef<Path>) -> Result<Option<Self>> {
        Ok(read(&OsDisk, store_path.as_ref())?.map(|found| found.fields))
    }
}

/// The checkpoint of an open store. Each change writes the whole file.
#[derive(Debug)]
pub struct CheckpointFile {
    disk: Arc<dyn Disk>,
    store_path: PathBuf,
    content: Mutex<(StoreCheckpoint, Notes)>,
    locations: Mutex<LogLocations>,
    clock: Mutex<KnownClock>,
    /// What the file has durably, if that is known.
    written: Mutex<Vec<u8>>,
}

impl CheckpointFile {
    /// Takes the content that was read when the store was opened.
    pub fn new(
        disk: Arc<dyn Disk>,
        store_path: &Path,
        fields: StoreCheckpoint,
        notes: Notes,
        clock: KnownClock,
    ) -> Self {
        let store_path = store_path.to_path_buf();
        let content = Mutex::new((fields, notes));
        let locations = Mutex::default();
        Self {
            disk,
            store_path,
            content,
            locations,
            clock: Mutex::new(clock),
            written: Mutex::default(),
        }
    }

    /// Writes and syncs the checkpoint of a store that is being opened, with the locations of
    /// the store.
    pub(crate) fn write_locations(&self, locations: LogLocations) -> Result<()> {
        *self.locations.lock() = locations;
        self.update(|_, _| {})
    }

    /// Sets the first offset of the log. The next write stores it.
    pub(crate) fn set_first_offset(&self, offset: u64) {
        self.locations.lock().first_offset = offset;
    }

    /// Sets what is known about the clock. The next write stores it.
    pub(crate) fn set_clock(&self, known: KnownClock) {
        *self.clock.lock() = known;
    }

    /// RocketMQ's fields, as they were last written.
    pub fn fields(&self) -> StoreCheckpoint {
        self.content.lock().0
    }

    /// Changes the checkpoint, and writes and syncs it. Everything that it reports must be durable
    /// already.
    pub fn update(&self, change: impl FnOnce(&mut StoreCheckpoint, &mut Notes)) -> Result<()> {
        self.write_changed(&mut self.content.lock(), change)
    }

    /// Stores that the log is durable up to `offset`, unless the checkpoint says so already. After
    /// a crash, recovery writes everything after the stored offset again.
    pub fn save_durable(&self, offset: u64) -> Result<()> {
        let mut content = self.content.lock();
        if offset <= content.1.durable_offset {
            return Ok(());
        }
        self.write_changed(&mut content, |_, notes| notes.durable_offset = offset)
    }

    fn write_changed(
        &self,
        content: &mut (StoreCheckpoint, Notes),
        change: impl FnOnce(&mut StoreCheckpoint, &mut Notes),
    ) -> Result<()> {
        let (mut fields, mut notes) = *content;
        change(&mut fields, &mut notes);
        let path = self.store_path.join(CHECKPOINT_FILE);
        self.write(&path, &fields, &notes).or_fail("cannot write", &path)?;
        *content = (fields, notes);
        Ok(())
    }

    fn write(&self, path: &Path, fields: &StoreCheckpoint, notes: &Notes) -> io::Result<()> {
        let clock = self.clock.lock();
        let mut locations = self.locations.lock();
        let mut written = self.written.lock();
        // After an error, nothing is known about the file.
        let before = std::mem::take(&mut *written);
        let opened = self.disk.open(path, Access::Write).if_exists()?;
        let is_new = opened.is_none();
        let file = opened.map_or_else(|| self.disk.create(path, 0), Ok)?;
        // Opening replaces a file that has hard links, so its identity is known only now.
        if (is_new || before.is_empty()) && *locations != LogLocations::default() {
            locations.identity = self.disk.identity(path).unwrap_or_default();
        }
        let bytes = encode(&self.store_path, fields, notes, &clock, &locations);
        if is_new {
            file.write_all_at(&bytes, 0)?;
            file.sync_all()?;
            self.disk.sync_parent(path)?;
        } else if bytes != before {
            file.write_all_at(&bytes, 0)?;
            file.sync_data()?;
        }
        *written = bytes;
        Ok(())
    }
}

impl WriteLimit for CheckpointFile {
    fn raise(&self, end: u64) -> Result<()> {
        let mut content = self.content.lock();
        if content.1.write_limit.is_none_or(|limit| end <= limit) {
            return Ok(());
        }
        let limit = Some(end.next_multiple_of(LIMIT_STEP_BYTES));
        self.write_changed(&mut content, |_, notes| notes.write_limit = limit)
    }

    fn keep(&self, end: u64) {
        // The file is right with this limit and without it, so the next write is soon enough.
        self.content.lock().1.write_limit.get_or_insert(end);
    }

    fn remove(&self) -> Result<()> {
        let mut content = self.content.lock();
        if content.1.write_limit.is_none() {
            return Ok(());
        }
        self.write_changed(&mut content, |_, notes| notes.write_limit = None)
    }
}

impl KeepClock for CheckpointFile {
    fn keep_clock(&self, known: KnownClock) -> Result<()> {
        // If this write fails, the next one has it, too.
        self.set_clock(known);
        self.update(|_, _| {})
    }
}

/// Fails if the store has the format of a later version. Call this before reading its settings or
/// joining its leader.
pub fn check_format(store_path: &Path) -> Result<()> {
    read_if_possible(&OsDisk, store_path).map(drop)
}

/// Like [`read`], but also returns `None` if the file cannot be read. So it fails only for the
/// format of a later version.
pub fn read_if_possible(disk: &dyn Disk, store_path: &Path) -> Result<Option<Checkpoint>> {
    match read(disk, store_path) {
        Err(error) if error.status() != Status::Unsupported => Ok(None),
        other => other,
    }
}

/// Reads the checkpoint of a store. `None` if there is none, or it is empty or damaged. Fails if
/// the store has the format of a later version.
pub fn read(disk: &dyn Disk, store_path: &Path) -> Result<Option<Checkpoint>> {
    let path = store_path.join(CHECKPOINT_FILE);
    let bytes =
        disk.read_whole(&path, CHECKPOINT_BYTES).if_exists().or_fail("cannot read", &path)?;
    let Some(bytes) = bytes.filter(|bytes| bytes.len() >= 40) else { return Ok(None) };
    let field = |index: usize| read_i64(&bytes, index * 8).unwrap_or_default();
    let fields = StoreCheckpoint {
        physic_msg_timestamp_ms: field(0),
        logics_msg_timestamp_ms: field(1),
        index_msg_timestamp_ms: field(2),
        master_flushed_offset: field(3),
        confirm_phy_offset: field(4),
    };
    let block = |at: usize| bytes.get(at..).unwrap_or_default();
    // This comes first, because a later format may have other notes.
    format::check(block(FORMAT_AT), store_path)?;
    let mut notes = decode_notes(block(NOTES_AT));
    let is_unused = |bytes: &[u8]| bytes.iter().all(|byte| *byte == 0);
    if notes.is_none()
        && !(bytes.len() == CHECKPOINT_BYTES && bytes.get(UNUSED).is_some_and(is_unused))
    {
        return Ok(None);
    }
    let locations = LogLocations::decode(store_path, block(LOCATIONS_AT));
    let recorded = locations
        .as_ref()
        .map(|locations| locations.identity)
        .filter(|recorded| *recorded != (0, 0));
    if let (Some(notes), Some(recorded)) = (&mut notes, recorded) {
        notes.copied = disk.identity(&path).is_some_and(|identity| identity != recorded);
    }
    if let Some(notes) = &mut notes {
        // The log of a copy can be ahead of its checkpoint, unless the store was closed. Each new
        // sandbox of gVisor has other inode numbers, so there a store looks like a copy.
        let is_closed = || matches!(AbortMarker::exists(disk, store_path), Ok(false));
        let is_current =
            |limit: &u64| !notes.copied || *limit == notes.durable_offset && is_closed();
        notes.write_limit = read_i64(&bytes, LIMIT_AT)
            .map(i64::cast_unsigned)
            .filter(|limit| block(LIMIT_AT).starts_with(&encode_limit(&bytes, *limit)))
            .filter(is_current);
        notes.beginning = Beginning::decode(&bytes, block(BEGINNING_AT));
    }
    let clock = set_clock::decode(block(CLOCK_AT)).unwrap_or_default();
    Ok(Some(Checkpoint { fields, notes, clock, locations }))
}

/// The block with the write limit. Its checksum also covers the bytes before it, so that it is
/// void once RocketMQ has changed its fields.
fn encode_limit(file: &[u8], limit: u64) -> Vec<u8> {
    let mut crc = crc32fast::Hasher::new();
    crc.update(file.get(..LIMIT_AT).unwrap_or_default());
    crc.update(&limit.to_be_bytes());
    [&limit.to_be_bytes()[..], &crc.finalize().to_be_bytes()].concat()
}

fn decode_notes(bytes: &[u8]) -> Option<Notes> {
    let notes = bytes.get(..NOTES_BYTES)?;
    let (covered, crc) = notes.split_at_checked(NOTES_BYTES - 8)?;
    let stored = u64::from_be_bytes(crc.try_into().ok()?);
    if !covered.starts_with(NOTES_MAGIC) || stored != u64::from(crc32fast::hash(covered)) {
        return None;
    }
    let field = |index: usize| read_i64(covered, index * 8).map(i64::cast_unsigned);
    let size = field(1)?;
    if !(MIN_SEGMENT_SIZE_BYTES..=MAX_SEGMENT_SIZE_BYTES).contains(&size) {
        return None;
    }
    let queues = QueueSummary { fingerprint: field(5)?, files: field(7)? };
    let dispatched_offset = field(4)?;
    let index_end = field(6)?;
    let index_block = bytes.get(INDEX_FILES_AT - NOTES_AT..).unwrap_or_default();
    let complete_from_block = bytes.get(COMPLETE_FROM_AT - NOTES_AT..).unwrap_or_default();
    let retention_block = bytes.get(RETENTION_AT - NOTES_AT..);
    Some(Notes {
        segment_size_bytes: size,
        durable_offset: field(2)?,
        boot_id: field(3)?,
        mounts: bytes.get(MOUNTS_AT - NOTES_AT..).and_then(mounts::decode),
        dispatched_offset,
        queues,
        index_end,
        index_files: index_files::decode(index_block, index_end),
        complete_from: CompleteFrom::decode(complete_from_block, dispatched_offset),
        write_limit: None,
        host: bytes.get(HOST_AT - NOTES_AT..).and_then(HostNote::decode),
        retention: retention_block.and_then(RetentionNote::decode).unwrap_or_default(),
        beginning: None,
        copied: false,
    })
}

/// The content of the file.
fn encode(
    store_path: &Path,
    fields: &StoreCheckpoint,
    notes: &Notes,
    clock: &KnownClock,
    locations: &LogLocations,
) -> Vec<u8> {
    let mut bytes = vec![0; CHECKPOINT_BYTES];
    let stored = [
        fields.physic_msg_timestamp_ms,
        fields.logics_msg_timestamp_ms,
        fields.index_msg_timestamp_ms,
        fields.master_flushed_offset,
        fields.confirm_phy_offset,
    ];
    let mut place = |at: usize, field: &[u8]| {
        if let Some(target) = bytes.get_mut(at..at + field.len()) {
            target.copy_from_slice(field);
        }
    };
    for (index, field) in stored.iter().enumerate() {
        place(index * 8, &field.to_be_bytes());
    }
    let mut covered = NOTES_MAGIC.to_vec();
    let recorded = [
        notes.segment_size_bytes,
        notes.durable_offset,
        notes.boot_id,
        notes.dispatched_offset,
        notes.queues.fingerprint,
        notes.index_end,
        notes.queues.files,
    ];
    for note in recorded {
        covered.extend_from_slice(&note.to_be_bytes());
    }
    place(NOTES_AT, &covered);
    let crc = u64::from(crc32fast::hash(&covered));
    place(NOTES_AT + covered.len(), &crc.to_be_bytes());
    if let Some(host) = notes.host {
        place(HOST_AT, &host.encode());
    }
    place(FORMAT_AT, &format::encode());
    if *clock != KnownClock::default() {
        place(CLOCK_AT, &set_clock::encode(clock));
    }
    if let Some(fingerprint) = notes.index_files {
        place(INDEX_FILES_AT, &index_files::encode(fingerprint, notes.index_end));
    }
    if *locations != LogLocations::default() {
        place(LOCATIONS_AT, &locations.encode(store_path, COMPLETE_FROM_AT - LOCATIONS_AT));
    }
    if let Some(complete_from) = notes.complete_from {
        place(COMPLETE_FROM_AT, &complete_from.encode(notes.dispatched_offset));
    }
    if let Some(fingerprint) = notes.mounts {
        place(MOUNTS_AT, &mounts::encode(fingerprint));
    }
    if notes.retention != RetentionNote::default() {
        place(RETENTION_AT, &notes.retention.encode());
    }
    if let Some(beginning) = notes.beginning {
        let block = beginning.encode(&bytes);
        bytes.splice(BEGINNING_AT..MOUNTS_AT, block);
    }
    if let Some(limit) = notes.write_limit {
        let block = encode_limit(&bytes, limit);
        bytes.splice(LIMIT_AT..LIMIT_AT + LIMIT_BYTES, block);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_and_notes_come_back() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(StoreCheckpoint::read(directory.path()).unwrap(), None);
        let fields = StoreCheckpoint { physic_msg_timestamp_ms: 7, ..Default::default() };
        let notes = Notes {
            segment_size_bytes: 65_536,
            durable_offset: 99,
            boot_id: 5,
            mounts: Some(6),
            dispatched_offset: 98,
            queues: QueueSummary { fingerprint: 11, files: 3 },
            index_end: 97,
            index_files: Some(96),
            complete_from: Some(CompleteFrom { queues: 95, index: 94 }),
            write_limit: Some(100),
            host: Some(HostNote {
                address: [127, 1, 2, 3].into(),
                appends_from: Some(4),
                buffers_appends: true,
            }),
            retention: RetentionNote { removed_ends: RemovedEnds([1, 2]), is_log_alone: true },
            beginning: Some(Beginning::default().found_at(65_536).accepted()),
            copied: false,
        };
        let clock = KnownClock { boot_id: 5, ..KnownClock::default() };
        let bytes = encode(directory.path(), &fields, &notes, &clock, &LogLocations::default());
        std::fs::write(directory.path().join(CHECKPOINT_FILE), &bytes).unwrap();
        let read_back = || read(&OsDisk, directory.path()).unwrap();
        let written =
            Checkpoint { fields, notes: Some(notes), clock: clock.clone(), locations: None };
        assert_eq!(read_back(), Some(written));
        let path = directory.path().join(CHECKPOINT_FILE);
        let mut bytes = std::fs::read(&path).unwrap();
        assert_eq!(bytes.len(), 4096);
        assert_eq!(bytes[..8], 7i64.to_be_bytes());
        // A broker has written to the log, and has changed its own field.
        std::fs::write(&path, [&8i64.to_be_bytes(), &bytes[8..]].concat()).unwrap();
        let left = Notes { write_limit: None, beginning: None, ..notes };
        assert_eq!(read_back().unwrap().notes, Some(left));
        // A power failure has left only the first sectors of the next write.
        let later = Notes { dispatched_offset: 99, ..notes };
        let later = encode(directory.path(), &fields, &later, &clock, &LogLocations::default());
        std::fs::write(&path, [&later[..LOCATIONS_AT], &bytes[LOCATIONS_AT..]].concat()).unwrap();
        assert_eq!(read_back().unwrap().notes.unwrap().complete_from, None);
        bytes[NOTES_AT + 20] ^= 1;
        std::fs::write(&path, &bytes).unwrap();
        assert_eq!(read_back(), Some(Checkpoint { fields, clock, ..Checkpoint::default() }));
        std::fs::write(&path, b"").unwrap();
        assert_eq!(StoreCheckpoint::read(directory.path()).unwrap(), None);
    }
}
