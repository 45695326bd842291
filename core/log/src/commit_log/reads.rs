//! Reads one message or a batch at a physical offset. Each message is a view that pins its log
//! file.

use std::sync::Arc;

use super::lookup::{layout_at, no_record_begins};
use super::message_view::MessageView;
use super::scan::{check_range, open_scan};
use crate::files::codec::record::{CrcCheck, RecordLayout};
use crate::files::mapped::{MappedFileQueue, Pin};
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// Messages that were read from the log together.
#[derive(Debug, Clone)]
pub struct Batch {
    messages: Vec<MessageView>,
    next_offset: PhysicalOffset,
}

impl Batch {
    /// The messages, in log order.
    #[must_use]
    pub fn messages(&self) -> &[MessageView] {
        &self.messages
    }

    /// The physical offset at which to continue reading.
    #[must_use]
    pub fn next_offset(&self) -> PhysicalOffset {
        self.next_offset
    }

    /// The messages, without the batch.
    #[must_use]
    pub fn into_messages(self) -> Vec<MessageView> {
        self.messages
    }
}

/// Reads the record that begins at a physical offset. A pack stays whole.
pub fn read_at(queue: &MappedFileQueue, offset: PhysicalOffset) -> Result<MessageView> {
    check_range(queue, offset)?;
    let Some(pin) = queue.pin(offset.get()) else {
        // Retention removed the file after the check, or `offset` is the end of the log.
        check_range(queue, offset).and(queue.check_has_file(offset.get()))?;
        let what = "nothing is stored yet";
        return Err(Error::new(Status::OffsetOutOfRange, what).at_offset(offset.get()));
    };
    match layout_at(queue, &pin, offset.get(), CrcCheck::Verify)? {
        Some(layout) => Ok(MessageView::new(pin, layout)),
        None => Err(no_record_begins(&pin, offset)),
    }
}

/// Shows records to `see` from a physical offset on, until it returns false or the log ends.
/// Returns where to continue, which is the record that `see` has refused.
#[inline(always)]
fn walk_log(
    queue: &Arc<MappedFileQueue>,
    from: PhysicalOffset,
    crc: CrcCheck,
    mut see: impl FnMut(&Pin, RecordLayout) -> bool,
) -> Result<PhysicalOffset> {
    // A program that polls is mostly at the end of the log, and needs no scan there.
    if from.get() == queue.committed().get() && from.get() >= queue.min_offset() {
        return queue.check_has_file(from.get()).map(|()| from);
    }
    let mut scan = open_scan(queue, from, crc)?;
    let mut end = None;
    loop {
        match scan.step_with(&mut see, |_| None) {
            Some(Ok(true)) => end = Some(scan.offset()),
            Some(Err(error)) if end.is_none() => return Err(error),
            // The good messages come first. The next read reports the damage.
            Some(Ok(false) | Err(_)) => return Ok(end.unwrap_or(from)),
            None => return Ok(end.unwrap_or(scan.offset())),
        }
    }
}

/// Reads messages from a physical offset on. Returns at most `max_messages`, and at most
/// `max_bytes` of records, but always the first message.
pub(crate) fn read_log(
    queue: &Arc<MappedFileQueue>,
    from: PhysicalOffset,
    max_messages: usize,
    max_bytes: usize,
    crc: CrcCheck,
) -> Result<Batch> {
    let mut messages = Vec::new();
    let mut bytes = 0usize;
    let take = |pin: &Pin, layout: RecordLayout| {
        bytes = bytes.saturating_add(layout.size as usize);
        let fits = messages.is_empty() || messages.len() < max_messages && bytes <= max_bytes;
        messages.extend(fits.then(|| MessageView::holding(pin, layout)));
        fits
    };
    let next_offset = match max_messages {
        0 => open_scan(queue, from, crc)?.offset(),
        _ => walk_log(queue, from, crc, take)?,
    };
    Ok(Batch { messages, next_offset })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::disk::OsDisk;

    #[test]
    fn a_read_that_a_close_overtakes_does_not_call_its_message_missing() {
        let queue = MappedFileQueue::new(Arc::new(OsDisk), 4096, Vec::new());
        queue.set_end(200);
        let status = || read_at(&queue, PhysicalOffset::new(100)).unwrap_err().status();
        assert_eq!(status(), Status::OffsetOutOfRange);
        queue.committed().writable().close();
        assert_eq!(status(), Status::StoreClosed);
    }
}
