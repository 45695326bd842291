//! Keys in memory, which can be found by their hash.

use super::keys::Keyed;

/// The number of chains is 2 to the power of this.
const CHAIN_BITS: u32 = 14;

/// A list of keys. As in an index file, they are numbered from 1, and 0 ends a chain.
#[derive(Debug, Default)]
pub(crate) struct KeyList {
    keys: Vec<Keyed>,
    /// For each key, the number of the one before it in its chain.
    previous: Vec<u32>,
    /// For each chain, the number of its newest key. Empty until there is a key.
    newest: Vec<u32>,
}

impl KeyList {
    pub(crate) fn keys(&self) -> &[Keyed] {
        &self.keys
    }

    pub(crate) fn extend(&mut self, keys: &[Keyed]) {
        if self.newest.is_empty() && !keys.is_empty() {
            self.newest = vec![0; 1 << CHAIN_BITS];
        }
        for key in keys {
            let newest = &mut self.newest[chain_of(key.hash)];
            self.keys.push(*key);
            self.previous.push(*newest);
            *newest = self.keys.len() as u32;
        }
    }

    /// Removes all keys, and keeps the memory.
    pub(super) fn clear(&mut self) {
        for key in self.keys.drain(..) {
            self.newest[chain_of(key.hash)] = 0;
        }
        self.previous.clear();
    }

    /// The physical offsets of the records with this hash, the last added one first. None is there
    /// twice if the keys of each record were added together.
    pub(crate) fn offsets_of(&self, hash: u32) -> Vec<u64> {
        let mut offsets = Vec::new();
        let mut number = self.newest.get(chain_of(hash)).copied().unwrap_or(0);
        while let Some(index) = (number as usize).checked_sub(1) {
            let key = self.keys[index];
            if key.hash == hash && offsets.last() != Some(&key.offset) {
                offsets.push(key.offset);
            }
            number = self.previous[index];
        }
        offsets
    }
}

fn chain_of(hash: u32) -> usize {
    (hash.wrapping_mul(0x9E37_79B9) >> (u32::BITS - CHAIN_BITS)) as usize
}
