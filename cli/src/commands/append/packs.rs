//! Gathers the lines of `--pack`.

use cairnlog::{Compression, Result, encode_batch_item};

use super::input::Line;

/// The bytes of a line in a pack beside its own.
const ITEM_HEAD_BYTES: usize = 22;
/// How many of them are before the line.
const BODY_AT: usize = 20;
/// Half of the smallest log file that the tool creates. So a pack that does not shrink fits, too.
const MAX_PACK_BYTES: usize = 32 << 10;

/// Lines that become one pack.
#[derive(Debug, Clone)]
pub(crate) struct Pack {
    pub(super) compression: Compression,
    max_bytes: usize,
    pub(super) items: Vec<u8>,
    /// Each line, with the size of its body.
    pub(super) lines: Vec<(Line, usize)>,
}

impl Pack {
    pub(super) fn new(compression: Compression, max_message_bytes: usize) -> Self {
        let max_bytes = max_message_bytes.min(MAX_PACK_BYTES);
        Self { compression, max_bytes, items: Vec::new(), lines: Vec::new() }
    }

    pub(super) fn has_room_for(&self, body: &[u8]) -> bool {
        self.items.len() + ITEM_HEAD_BYTES + body.len() <= self.max_bytes
    }

    pub(super) fn add(&mut self, line: &Line, body: &[u8]) -> Result<()> {
        encode_batch_item(&mut self.items, 0, body, &[])?;
        self.lines.push((line.clone(), body.len()));
        Ok(())
    }

    /// The line and its body, if there is just one. A pack would only add to its size.
    pub(super) fn only_line(&self) -> Option<(&Line, &[u8])> {
        let [(line, body_bytes)] = &self.lines[..] else { return None };
        Some((line, &self.items[BODY_AT..][..*body_bytes]))
    }

    pub(super) fn clear(&mut self) {
        self.items.clear();
        self.lines.clear();
    }
}
