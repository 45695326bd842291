//! Records where the last record of a log file ends, before the file is removed. A scan from there
//! has missed nothing.

use crate::checkpoint::CheckpointFile;
use crate::commit_log::{LogItem, Walk, record_before};
use crate::files::codec::record::{BLANK_BYTES, CrcCheck};
use crate::files::mapped::{MappedFile, MappedFileQueue};
use crate::sys::disk::Access;

/// Without the note, such a scan fails. That is no reason to keep the file.
pub(super) fn save_last_record_end(
    log: &MappedFileQueue,
    checkpoint: &CheckpointFile,
    file: &MappedFile,
) {
    let Some(end) = find_blank(log, file) else { return };
    let ends = log.removed_ends().with(end);
    log.set_removed_ends(ends);
    if let Err(error) = checkpoint.update(|_, notes| notes.retention.removed_ends = ends) {
        tracing::debug!(%error, "other processes do not learn where a removed file has ended");
    }
}

/// The physical offset of the blank that ends a file. `None` if the record before it is damaged.
fn find_blank(log: &MappedFileQueue, file: &MappedFile) -> Option<u64> {
    // On a full tmpfs, the mapping cannot even read a page that was never written.
    let opened = log.disk().open(file.path(), Access::Read).ok()?;
    let data = opened.data_ranges(0..file.size_bytes()).ok()?.pop()?;
    let searched_end = file.start() + data.end.saturating_sub(u64::from(BLANK_BYTES));
    let end = record_before(log, searched_end)?.end_offset().get();
    matches!(Walk::new(log, end, CrcCheck::Skip).step(), LogItem::Blank(..)).then_some(end)
}
