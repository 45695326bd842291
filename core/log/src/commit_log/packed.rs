//! Gives the messages of one pack as views: all of them, those with a key, or the one at a physical
//! offset. Scans have [their own way](super::scan).

use super::lookup::pack_around;
use super::message_view::MessageView;
use super::reads::read_at;
use crate::files::codec::RecordView;
use crate::files::codec::unpack::Pack;
use crate::files::mapped::{MappedFileQueue, Pin};
use crate::runtime::error::Result;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl MessageView {
    /// The messages in a pack or an inner batch, as a scan returns them. Any other message gives
    /// itself, without its compression.
    ///
    /// # Errors
    ///
    /// - [`Status::Corruption`]: the message cannot be taken apart.
    /// - [`Status::OutOfMemory`]: there is no memory for the result.
    pub fn unpack(&self) -> Result<Vec<Self>> {
        Ok(Self::unpack_record(&self.record())?.unwrap_or_else(|| vec![self.clone()]))
    }

    /// Like [`MessageView::unpack`]. `None` if there is nothing to unpack.
    #[doc(hidden)]
    pub fn unpack_record(record: &RecordView<'_>) -> Result<Option<Vec<Self>>> {
        if !record.is_compressed() && !record.tagging().has_items() {
            return Ok(None);
        }
        views_from(&Pack::of(record)?, 0).map(Some)
    }

    /// For a record that a key has found, the last messages that the key selects in it. `None` if
    /// the record is itself the message.
    #[doc(hidden)]
    pub fn packed_with_key(
        record: &RecordView<'_>,
        key: &str,
        max_messages: usize,
    ) -> Result<Option<Vec<Self>>> {
        let Some(mut pack) = with_own_offsets(record)? else { return Ok(None) };
        pack.select_key(key, true);
        views_from(&pack, pack.count().saturating_sub(max_messages)).map(Some)
    }

    /// One of the messages of this stored record, counted from 0. `None` if it has fewer.
    #[doc(hidden)]
    pub fn message_number(self, number: u64) -> Result<Option<Self>> {
        let Some(mut pack) = with_own_offsets(&self.record())? else {
            return Ok((number == 0).then_some(self));
        };
        let offset = pack.range().start + number;
        pack.select_offsets(&(offset..offset + 1));
        Ok(views_from(&pack, 0)?.pop())
    }
}

/// Takes a pack apart, unless reads return it whole.
fn with_own_offsets(record: &RecordView<'_>) -> Result<Option<Pack>> {
    let pack = record.is_readable_pack().then(|| Pack::of(record)).transpose()?;
    Ok(pack.filter(|pack| !pack.shares_offset()))
}

/// The selected messages from an index on.
fn views_from(pack: &Pack, first: usize) -> Result<Vec<MessageView>> {
    pack.check_fits_memory(first)?;
    let mut views = Vec::with_capacity(pack.count() - first);
    let mut records = Vec::new();
    while first + views.len() < pack.count() {
        let chunk = pack.build_chunk(first + views.len()..pack.count(), &mut records)?;
        let mut pin = Pin::of_bytes(chunk);
        for (start, layout) in records.drain(..) {
            pin.seek(start as u64);
            views.push(MessageView::holding(&pin, layout));
        }
    }
    Ok(views)
}

/// Reads the message that has a physical offset, also one in a pack.
pub(crate) fn read_message_at(
    log: &MappedFileQueue,
    offset: PhysicalOffset,
) -> Result<MessageView> {
    match read_at(log, offset) {
        Err(error) if error.status() == Status::NotARecord => {
            later_packed_at(log, offset)?.ok_or(error)
        }
        Ok(stored) if stored.record().is_pack() => {
            Ok(stored.clone().message_number(0)?.unwrap_or(stored))
        }
        other => other,
    }
}

/// The message of a pack that has a physical offset, and is not the first one.
pub fn later_packed_at(
    log: &MappedFileQueue,
    offset: PhysicalOffset,
) -> Result<Option<MessageView>> {
    let Some(pack) = pack_around(log, offset.get()) else { return Ok(None) };
    let start = pack.physical_offset();
    read_at(log, start)?.message_number(offset.get() - start.get())
}
