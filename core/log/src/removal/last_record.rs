//! Finds where the last record of a log file ends. The checkpoint records that before the file is
//! removed, because a scan from there has missed nothing.

use crate::commit_log::{LogItem, Walk, record_before};
use crate::files::codec::record::{BLANK_BYTES, CrcCheck};
use crate::files::mapped::{MappedFile, MappedFileQueue};
use crate::sys::disk::Access;

/// The physical offset of the blank that ends a file. `None` if the record before it is damaged.
pub(super) fn find_blank(log: &MappedFileQueue, file: &MappedFile) -> Option<u64> {
    // On a full tmpfs, the mapping cannot even read a page that was never written.
    let opened = log.disk().open(file.path(), Access::Read).ok()?;
    let data = opened.data_ranges(0..file.size_bytes()).ok()?.pop()?;
    let searched_end = file.start() + data.end.saturating_sub(u64::from(BLANK_BYTES));
    let end = record_before(log, searched_end)?.end_offset().get();
    matches!(Walk::new(log, end, CrcCheck::Skip).step(), LogItem::Blank(..)).then_some(end)
}
