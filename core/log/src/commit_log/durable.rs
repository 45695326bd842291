//! Finds out how far a log is durable, for recovery, backups and readers.
//!
//! The checkpoint learns of a sync about a second after it. `topicqueuetable` can know of it
//! earlier. So the log is durable up to the higher of their positions, if the table fits the log.
//! Before that position, damage or a missing file is an error, and never the end of the log.

use std::path::Path;

use super::last_shutdown::LastShutdown;
use super::lookup::record_before;
use super::next_offsets::{SavedOffsets, TAIL_BYTES, tail_crc};
use super::presence::{absolute_paths, has_queues};
use super::records::{LogItem, Records};
use crate::checkpoint::{Checkpoint, Notes};
use crate::files::codec::record::CrcCheck;
use crate::files::lock::AbortMarker;
use crate::files::mapped::MappedFileQueue;
use crate::options::{Role, StoreOptions};
use crate::runtime::error::{Error, Result};
use crate::types::offset::host::own_host;
use crate::types::status::Status;

/// A `topicqueuetable` that fits its log.
#[derive(Debug)]
pub struct FittingOffsets {
    pub saved: SavedOffsets,
    /// False if the last bytes before its position are damaged or missing.
    pub(crate) has_intact_end: bool,
}

/// Raises the durable offset in the notes of a `checkpoint` to the position of the `saved` offsets,
/// if these fit the log. Returns them then. A closed log that was copied without its checkpoint
/// gets notes this way.
///
/// Read both before the files of the `log` are listed. A log that grows then has all that they say.
pub fn raise_durable_offset(
    checkpoint: &mut Checkpoint,
    saved: Option<SavedOffsets>,
    store_path: &Path,
    log: &MappedFileQueue,
) -> Result<Option<FittingOffsets>> {
    let Some(saved) = saved else { return Ok(None) };
    let position = saved.start.position;
    let is_closed = !AbortMarker::exists(log.disk(), store_path)?;
    let is_bare_copy = is_closed && *checkpoint == Checkpoint::default();
    let of_bare_copy = || Notes { copied: true, ..Notes::of_log(log.file_size_bytes()) };
    let Some(mut notes) = checkpoint.notes.or_else(|| is_bare_copy.then(of_bare_copy)) else {
        return Ok(None);
    };
    let is_of_closing = is_closed && position == notes.durable_offset;
    // RocketMQ can cut the log, and leave the old bytes after its new end.
    let has_seen_broker = || {
        checkpoint.fields.physic_msg_timestamp_ms > saved.start.timestamp_ms
            || position > notes.durable_offset && has_queues(log.disk(), store_path)
    };
    if position <= log.min_offset() || !is_of_closing && has_seen_broker() {
        return Ok(None);
    }
    let has_intact_end = tail_crc(&log.with_all_readable(), position)? == Some(saved.tail_crc);
    // The files of an open store were copied at different times.
    let is_copy_of_open = !is_closed && notes.copied;
    // Only while a store is open is its table ahead of its checkpoint.
    let may_be_own = position <= notes.durable_offset || !is_closed && !is_copy_of_open;
    if !(has_intact_end || may_be_own && has_damaged_end(&log.with_all_readable(), &saved)?) {
        return Ok(None);
    }
    if !is_copy_of_open {
        notes.durable_offset = notes.durable_offset.max(position);
    }
    checkpoint.notes = Some(notes);
    Ok(Some(FittingOffsets { saved, has_intact_end }))
}

/// Whether the log lacks the last bytes of a table because they are damaged or missing. It is
/// another log if it has intact records there, or newer ones.
fn has_damaged_end(log: &MappedFileQueue, saved: &SavedOffsets) -> Result<bool> {
    let end = saved.start.position;
    let Some(file) = log.find(end - 1) else { return Ok(true) };
    let compared_from = end.saturating_sub(TAIL_BYTES).max(file.start());
    let first = record_before(log, compared_from + 1);
    let from = first.map_or(file.start(), |first| first.physical_offset().get());
    let mut records = Records::new(log, from..end, CrcCheck::Verify);
    let mut is_damaged = false;
    while let Some(item) = records.visit(|record| record.store_timestamp_ms())? {
        match item {
            LogItem::Record(stored_ms) if stored_ms > saved.start.timestamp_ms => return Ok(false),
            LogItem::Record(_) | LogItem::Blank(..) => {}
            LogItem::Damaged { .. } => is_damaged = true,
        }
    }
    Ok(is_damaged && records.offset() == end)
}

/// Fails if the log ends with a blank at `end`, and the next file has been lost.
///
/// An append stores a blank only when the next file exists. After a power failure this proves
/// nothing, and neither does a blank that RocketMQ has written or a slave has copied.
pub(crate) fn check_has_next_file(
    log: &MappedFileQueue,
    end: u64,
    before: LastShutdown,
    options: &StoreOptions,
) -> Result<()> {
    let (Some(last), Some(notes)) = (log.last(), before.notes) else { return Ok(()) };
    let is_killed = !before.clean_stop && before.same_boot();
    // An opening notes its end as durable, so a blank before that can be of any writer.
    if last.end() != end || !is_killed || notes.durable_offset >= end {
        return Ok(());
    }
    // A writer may have created it since the files were listed.
    let name = format!("{end:020}");
    let next = last.path().with_file_name(&name);
    let others = absolute_paths(&options.commit_log_paths).into_iter().map(|it| it.join(&name));
    let exists = |path: &Path| {
        log.disk().find(path).is_ok_and(|found| found.is_some_and(|file| file.size_bytes > 0))
    };
    if exists(&next) || others.into_iter().any(|path| exists(&path)) {
        return Ok(());
    }
    let named = options.named_store_host().filter(|_| options.role != Role::Slave);
    let own = named.or(notes.host.map(|host| own_host(host.address)));
    // If the blank is the first thing that an opening wrote, no record has its host.
    let appends_from = notes.host.and_then(|host| host.appends_from);
    let is_own = record_before(log, end).is_some_and(|it| {
        Some(it.record().store_host()) == own || Some(it.end_offset().get()) == appends_from
    });
    if !is_own {
        return Ok(());
    }
    Err(Error::new(Status::MissingFile, "a commit log file is missing")
        .at_path(next)
        .at_offset(end))
}
