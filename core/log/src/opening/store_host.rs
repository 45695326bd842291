//! Chooses the store host, so that an id names one job for ever.
//!
//! An id is the store host and a physical offset. If the end of the log moves back, new records get
//! the offsets of lost ones. So a store draws a new host whenever that may have happened. A
//! needless change does no harm, because each record keeps the host with which it was appended.
//!
//! The host is random, because two copies of one backup know nothing of each other.

use std::net::Ipv4Addr;
use std::path::Path;

use super::StoreFiles;
use crate::checkpoint::{self, Checkpoint, HostNote};
use crate::commit_log::recover::Plan;
use crate::options::{FlushMode, Role, StoreOptions};
use crate::runtime::error::Result;
use crate::sys::disk::Disk;
use crate::types::names::{BACKUP_SOURCE_FILE, CHECKPOINT_FILE};
use crate::types::offset::host::draw_address;

/// Returns the note for the checkpoint of this opening. Call this before recovery changes the log.
pub(super) fn choose(
    disk: &dyn Disk,
    path: &Path,
    options: &StoreOptions,
    found: &StoreFiles,
    plan: &Plan,
) -> Result<HostNote> {
    let last = found.before.notes.and_then(|notes| notes.host);
    let mut note = HostNote {
        address: last.map_or(Ipv4Addr::LOCALHOST, |last| last.address),
        device: disk.device(path).unwrap_or(0),
        buffers_appends: options.transient_store_pool_enable
            && options.flush_mode == FlushMode::Async,
    };
    // A slave uses its host only after a promotion, when it can lack the end of its master's log.
    if options.role == Role::Slave
        || plan.loses_records
        || may_have_lost_appends(found)
        || may_be_copy(disk, path, found, note.device)
    {
        note.address = draw_address(note.address);
    }
    if plan.loses_records && found.before.notes.is_some() {
        // After a crash, the next opening would not see that the log was truncated.
        checkpoint::write_host(disk, path, note)?;
    }
    Ok(note)
}

/// Whether the last shutdown can have lost records whose appends had returned.
fn may_have_lost_appends(found: &StoreFiles) -> bool {
    let before = found.before;
    let Some(notes) = before.notes else {
        let is_closed_by_broker = before.clean_stop
            && found.checkpoint.locations.is_none()
            && found.checkpoint != Checkpoint::default();
        return !before.created && !is_closed_by_broker;
    };
    let was_buffered = notes.host.is_some_and(|host| host.buffers_appends);
    !before.clean_stop && (was_buffered || !before.same_boot())
}

/// Whether other tools may have copied the store. A backup by this version needs no such look,
/// because it opens its copy like a store after a power failure.
fn may_be_copy(disk: &dyn Disk, path: &Path, found: &StoreFiles, device: u64) -> bool {
    let Some(notes) = found.before.notes else { return false };
    // A hard link keeps the identity of the checkpoint, and so does a copy over the file.
    if notes.copied || disk.is_changed_since_write(&path.join(CHECKPOINT_FILE)) {
        return true;
    }
    match notes.host {
        // So does the snapshot of a volume.
        Some(host) => host.device != device,
        // An earlier version has made this backup, or has dropped its host.
        None => disk.find(&path.join(BACKUP_SOURCE_FILE)).is_ok_and(|file| file.is_some()),
    }
}
