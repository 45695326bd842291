//! Finds where the last record of a log file ends. The checkpoint records that before the file is
//! removed, because a scan from there has missed nothing.

use crate::commit_log::{LogItem, Records, border_before, used_within};
use crate::files::codec::record::{BLANK_BYTES, CrcCheck};
use crate::files::mapped::{MappedFile, MappedFileQueue};

/// The physical offset of the blank that ends a file. `None` if damage hides it.
pub(super) fn find_blank(log: &MappedFileQueue, file: &MappedFile) -> Option<u64> {
    let is_blank = |at: &u64| {
        let mut records = Records::new(log, *at..file.end(), CrcCheck::Skip).until_damage();
        matches!(records.next(), Some(Ok(LogItem::Blank(..))))
    };
    // Only zeros follow a blank, unless RocketMQ has left older bytes there.
    let used = used_within(log, file.start()..file.end()).ok()??;
    let at_last_bytes = used.end.checked_sub(u64::from(BLANK_BYTES)).filter(is_blank);
    at_last_bytes.or_else(|| border_before(log, file.end()).ok().filter(is_blank))
}
