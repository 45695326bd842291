//! Finds the last messages, from the end of the log on.

use cairnlog::{LogEntry, PhysicalOffset, StoreOptions};

use super::{Printer, end_of};
use crate::failure::Failure;
use crate::open;
use crate::sys::interrupt;

/// Returns the physical offset from which the log has `count` wanted messages, or its end if
/// `count` is 0. If there are fewer messages, this is the first one. `None` for a log without
/// messages.
pub(super) fn find(
    printer: &mut Printer<'_>,
    count: usize,
    options: &StoreOptions,
) -> Result<Option<PhysicalOffset>, Failure> {
    let mut first = None;
    let mut missing = count;
    for part in open::log_parts(&printer.command.dir, options)?.iter().rev() {
        for file in part.files().iter().rev() {
            let mut found = Vec::new();
            printer.begin_time();
            let mut is_used = false;
            let mut entries = part.entries(file.start_offset);
            while entries.offset() < end_of(file)
                && let Some(entry) = entries.next()
            {
                interrupt::check()?;
                // Damage is reported when the messages are printed.
                let Ok(LogEntry::Message(message)) = entry else { continue };
                is_used = true;
                if printer.is_wanted(&message.record()) {
                    found.push(message.physical_offset());
                }
            }
            if is_used && count == 0 {
                return Ok(Some(entries.offset()));
            }
            if missing <= found.len() && missing > 0 {
                return Ok(found.get(found.len() - missing).copied());
            }
            missing -= found.len();
            first = found.first().copied().or(first);
        }
    }
    Ok(first)
}
