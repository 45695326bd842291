//! The slots of the index file that is being written, as far as they were needed.

use super::layout::SLOT_BYTES;
use crate::files::codec::read_i32;
use crate::runtime::error::Result;

/// Slots are read and kept in pieces of this many bytes.
const PIECE_BYTES: usize = 64 << 10;
const PIECE_SLOTS: u32 = (PIECE_BYTES / SLOT_BYTES) as u32;

/// A copy of a file's slots, for the thread that writes the file. With RocketMQ's defaults, it
/// grows to 20 MB as keys use more of the pieces.
#[derive(Debug)]
pub(super) struct SlotTable {
    slots: u32,
    pieces: Vec<Option<Box<[u8]>>>,
    /// Whether the pieces that are not in memory are known to have only zeros.
    is_of_new_file: bool,
}

impl SlotTable {
    /// Creates a table for a file with this many slots. No slot is in memory yet.
    pub(super) fn new(slots: u32) -> Self {
        let mut pieces = Vec::new();
        pieces.resize_with(slots.div_ceil(PIECE_SLOTS) as usize, || None);
        Self { slots, pieces, is_of_new_file: false }
    }

    /// Like [`Self::new`], for a file that was just created. It reads no piece, because the system
    /// would fill megabytes of its cache with the zeros around each.
    pub(super) fn of_new_file(slots: u32) -> Self {
        Self { is_of_new_file: true, ..Self::new(slots) }
    }

    /// The value of a slot. If its piece is not in memory, calls `read` with the piece's first slot
    /// and the buffer to fill.
    pub(super) fn get(
        &mut self,
        slot: u32,
        read: impl FnOnce(u32, &mut [u8]) -> Result<()>,
    ) -> Result<u32> {
        let first = slot / PIECE_SLOTS * PIECE_SLOTS;
        let Some(piece) = self.pieces.get_mut((slot / PIECE_SLOTS) as usize) else {
            return Ok(0);
        };
        if piece.is_none() {
            let count = PIECE_SLOTS.min(self.slots - first) as usize;
            let mut bytes = vec![0; count * SLOT_BYTES].into_boxed_slice();
            if !self.is_of_new_file {
                read(first, &mut bytes)?;
            }
            *piece = Some(bytes);
        }
        let at = (slot - first) as usize * SLOT_BYTES;
        let value = piece.as_deref().and_then(|bytes| read_i32(bytes, at));
        Ok(value.unwrap_or_default().cast_unsigned())
    }

    /// Changes a slot. Its piece must be in memory.
    pub(super) fn set(&mut self, slot: u32, number: u32) {
        let piece = self.pieces.get_mut((slot / PIECE_SLOTS) as usize);
        let at = (slot % PIECE_SLOTS) as usize * SLOT_BYTES;
        let target = piece.and_then(|piece| piece.as_mut()?.get_mut(at..at + SLOT_BYTES));
        if let Some(target) = target {
            target.copy_from_slice(&number.to_be_bytes());
        }
    }

    /// Whether two slots are in the same piece.
    pub(super) fn are_in_one_piece(first: u32, last: u32) -> bool {
        first / PIECE_SLOTS == last / PIECE_SLOTS
    }

    /// The slots from `first` to `last`, inclusive. They must be in one piece that is in memory.
    pub(super) fn span(&self, first: u32, last: u32) -> &[u8] {
        debug_assert!(Self::are_in_one_piece(first, last));
        let start = (first % PIECE_SLOTS) as usize * SLOT_BYTES;
        let end = (last % PIECE_SLOTS + 1) as usize * SLOT_BYTES;
        let piece = self.pieces.get((first / PIECE_SLOTS) as usize);
        piece.and_then(|piece| piece.as_deref()?.get(start..end)).unwrap_or_default()
    }

    #[cfg(test)]
    pub(super) fn kept_bytes(&self) -> usize {
        self.pieces.iter().flatten().map(|piece| piece.len()).sum()
    }
}
