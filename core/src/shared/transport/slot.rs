//! Room for one frame in memory that two processes share.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use super::wire::malformed;
use crate::runtime::error::Result;

/// 64 KiB. Only the pages that frames have touched take memory.
pub(super) const SLOT_WORDS: usize = 8 << 10;

/// Stores the fields of a frame. Returns false if they are too long.
pub(super) fn put_fields(words: &[AtomicU64], fields: &[u8]) -> bool {
    let (whole, rest) = fields.as_chunks();
    if whole.len() >= words.len() {
        return false;
    }
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    for (word, bytes) in words.iter().zip(whole.iter().chain([&last])) {
        word.store(u64::from_ne_bytes(*bytes), Relaxed);
    }
    true
}

/// Copies the fields, because the other process can change them at any time. The lower half of
/// `head` is their length. Fails if it is wrong.
pub(super) fn copy_fields(words: &[AtomicU64], head: u64, fields: &mut Vec<u8>) -> Result<()> {
    let length = head as u32 as usize;
    let words = words.get(..length.div_ceil(8)).ok_or_else(malformed)?;
    fields.resize(8 * words.len(), 0);
    for (bytes, word) in fields.as_chunks_mut().0.iter_mut().zip(words) {
        *bytes = word.load(Relaxed).to_ne_bytes();
    }
    fields.truncate(length);
    Ok(())
}
