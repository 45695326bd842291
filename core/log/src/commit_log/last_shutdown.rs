//! What the last shutdown of a store can have left in its log: records that are written only in
//! part, and holes.
//!
//! Holes are possible at or above the durable offset if the store was not closed, unless the
//! machine is known to have run on since, its disks stayed mounted, and no sync failed. The boot id
//! and the time of the machine's start tell the first. If a container hides them, the power may
//! have been cut.

use std::ops::Range;
use std::path::Path;

use super::used::used_range;
use crate::checkpoint::{Checkpoint, Notes, UNTRUSTED_CACHE};
use crate::files::codec::properties::{RECORD_CRC_BYTES, appended_record_crc};
use crate::files::codec::record::masked_crc;
use crate::files::codec::{RecordView, SECTOR_BYTES};
use crate::files::lock::AbortMarker;
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::Result;
use crate::sys::disk::Disk;

/// The size of the field with the length of the properties, which is before them.
pub(super) const PROPERTIES_LENGTH_BYTES: usize = 2;

/// How the store was last used, according to its other files.
#[derive(Debug, Clone, Copy)]
pub struct LastShutdown {
    pub created: bool,
    pub clean_stop: bool,
    pub notes: Option<Notes>,
    /// That of the machine now. `None` if it does not prove that the page cache has survived.
    pub boot_id: Option<u64>,
}

impl LastShutdown {
    /// For a store that has a log file, or is `created` now. The machine has this `boot_id`.
    pub fn examine(
        disk: &dyn Disk,
        store_path: &Path,
        checkpoint: &Checkpoint,
        created: bool,
        boot_id: Option<u64>,
    ) -> Result<Self> {
        let notes = checkpoint.notes;
        let clean_stop = !AbortMarker::exists(disk, store_path)?;
        let is_recorded = |boot_id: u64| notes.is_some_and(|notes| notes.boot_id == boot_id);
        let boot_id =
            boot_id.filter(|it| !(is_recorded(*it) && checkpoint.is_remounted(disk, store_path)));
        Ok(Self { created, clean_stop, notes, boot_id })
    }

    /// Whether it is certain that the page cache has survived since the store was last used here.
    pub fn same_boot(&self) -> bool {
        let recorded = self.notes.filter(|notes| !notes.copied).map(|notes| notes.boot_id);
        recorded.is_some_and(|boot_id| boot_id != 0) && recorded == self.boot_id
    }

    /// Whether writes that were not synced can be missing. This is so if the power was cut, a sync
    /// failed, or the store was copied while it was open.
    pub fn may_have_lost_writes(&self) -> bool {
        !self.clean_stop && !self.same_boot()
    }

    /// Whether no append has returned for a write that is pending, or for any record after it. This
    /// is so after a kill, unless appends returned while their records were in a buffer.
    pub(super) fn has_acknowledged_only_whole_writes(&self) -> bool {
        let host = self.notes.and_then(|notes| notes.host);
        self.same_boot() && host.is_some_and(|host| !host.buffers_appends)
    }

    /// Whether the store is a copy that was made while the store was open. Its files were copied at
    /// different times.
    pub fn is_copy_of_open(&self) -> bool {
        !self.clean_stop && self.notes.is_some_and(|notes| notes.copied)
    }

    /// Whether it is certain that the machine was rebooted since the store was last used.
    fn other_boot(&self) -> bool {
        let recorded = self.notes.map(|notes| notes.boot_id);
        let recorded = recorded.filter(|boot_id| ![0, UNTRUSTED_CACHE].contains(boot_id));
        recorded.is_some() && self.boot_id.is_some() && recorded != self.boot_id
    }

    /// Whether the page cache can have bytes that are not on the disk and that no sync would write.
    /// This is possible after a failed sync, until the machine is rebooted.
    pub(super) fn cache_may_differ(&self) -> bool {
        self.notes.is_some() && !self.other_boot()
    }

    /// Whether bytes from `position` on can be missing although later ones are there. This happens
    /// only after the durable part of the log.
    pub(crate) fn may_have_holes_at(&self, position: u64) -> bool {
        self.may_have_lost_writes()
            && self.notes.is_some_and(|notes| position >= notes.durable_offset)
    }

    /// Whether a crash can have cut the record at `position` short.
    pub(crate) fn may_be_torn_at(&self, position: u64) -> bool {
        let durable = self.notes.map_or(0, |notes| notes.durable_offset);
        !self.clean_stop && position >= durable
    }
}

/// Whether the record in `range` seems to be written only in part. Without a record CRC, nothing
/// covers its topic and properties, so this looks for missing bytes there. If other bytes follow
/// the record, only a power failure can have caused this.
pub fn is_torn(
    record: &RecordView<'_>,
    before: &LastShutdown,
    queue: &MappedFileQueue,
    range: Range<u64>,
) -> Result<bool> {
    if !before.may_be_torn_at(range.start) {
        return Ok(false);
    }
    let within = range.start % queue.file_size_bytes().max(1);
    let lacks = lacks_a_sector(record, usize::try_from(within).unwrap_or(0))
        && !has_right_record_crc(record);
    if lacks && before.may_have_holes_at(range.start) {
        return Ok(true);
    }
    Ok((lacks || ends_in_zero(record)) && used_range(queue, range.end, before.notes)?.is_none())
}

/// Such a record is whole, whatever zeros its properties have.
fn has_right_record_crc(record: &RecordView<'_>) -> bool {
    let covered = record.bytes().split_last_chunk::<RECORD_CRC_BYTES>();
    covered
        .is_some_and(|(it, _)| appended_record_crc(record.properties_raw()) == Some(masked_crc(it)))
}

/// Whether the end of a record seems to be missing: the last byte of its properties is zero, or
/// that of its topic if it has no properties. cairnlog writes no such record.
pub(crate) fn ends_in_zero(record: &RecordView<'_>) -> bool {
    let last = record.properties_raw().last().or(record.topic_bytes().last());
    last == Some(&0)
}

/// Whether a sector with a part of the topic or properties seems to be missing: all its bytes that
/// belong to the record are zero. `within` is the position of the record in its file.
fn lacks_a_sector(record: &RecordView<'_>, within: usize) -> bool {
    let bytes = record.bytes();
    let topic = record.topic_bytes().len();
    let properties = record.properties_raw().len();
    let properties_start = bytes.len().saturating_sub(properties);
    // Leave out the length of the properties, which is between the two fields. It is zero if there
    // are no properties.
    let topic_end = properties_start.saturating_sub(PROPERTIES_LENGTH_BYTES);
    let lacks = |part: Range<usize>| {
        let mut at = part.start;
        while at < part.end {
            let sector = (within + at) / SECTOR_BYTES * SECTOR_BYTES;
            let end = (sector + SECTOR_BYTES).saturating_sub(within).min(bytes.len());
            let of_record = bytes.get(sector.saturating_sub(within)..end).unwrap_or_default();
            if of_record.iter().all(|&byte| byte == 0) {
                return true;
            }
            at = end.max(at + 1);
        }
        false
    };
    lacks(topic_end.saturating_sub(topic)..topic_end) || lacks(properties_start..bytes.len())
}
