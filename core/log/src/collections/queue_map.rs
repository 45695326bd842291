//! A map from topic and queue id to a value, for code that looks up the queue of each message.
//!
//! With thousands of queues, cache misses take most of the time of a look-up. So this map keeps
//! everything in three dense arrays, also the names. Entries are numbered, and never removed.

use std::hash::{BuildHasher, RandomState};
use std::ops::{Index, IndexMut, Range};

/// A slot without an entry.
const FREE: u32 = u32::MAX;
const LEAST_SLOTS: usize = 16;

#[derive(Debug)]
struct Entry<T> {
    /// A part of [`QueueMap::names`].
    topic: Range<usize>,
    queue_id: i32,
    hash: u32,
    value: T,
}

#[derive(Debug)]
pub struct QueueMap<T> {
    /// The numbers of the entries, with linear probing. The length is a power of two, and at least
    /// half of the slots are free.
    slots: Vec<u32>,
    entries: Vec<Entry<T>>,
    names: Vec<u8>,
    /// The entry that was found last.
    last: usize,
    /// Random, so that no set of names collides in each process.
    seed: u64,
}

impl<T> Default for QueueMap<T> {
    fn default() -> Self {
        Self {
            slots: vec![FREE; LEAST_SLOTS],
            entries: Vec::new(),
            names: Vec::new(),
            last: 0,
            seed: RandomState::new().hash_one(0u64),
        }
    }
}

impl<T> QueueMap<T> {
    /// The number of a queue's entry.
    #[inline(always)]
    pub fn find(&mut self, topic: &[u8], queue_id: i32) -> Option<usize> {
        let last = self.entries.get(self.last);
        if !last.is_some_and(|last| self.is_of(last, topic, queue_id)) {
            self.last = self.search(topic, queue_id)?;
        }
        Some(self.last)
    }

    /// Adds a queue that is not in the map, and returns the number of its entry.
    #[cold]
    pub fn insert(&mut self, topic: &[u8], queue_id: i32, value: T) -> usize {
        let number = self.entries.len();
        let hash = self.hash(topic, queue_id);
        let start = self.names.len();
        self.names.extend_from_slice(topic);
        self.entries.push(Entry { topic: start..self.names.len(), queue_id, hash, value });
        if 2 * self.entries.len() > self.slots.len() {
            self.slots = vec![FREE; 2 * self.slots.len()];
            (0..number).for_each(|older| self.take_slot(older));
        }
        self.take_slot(number);
        number
    }

    #[inline(always)]
    fn is_of(&self, entry: &Entry<T>, topic: &[u8], queue_id: i32) -> bool {
        entry.queue_id == queue_id && self.names.get(entry.topic.clone()) == Some(topic)
    }

    #[inline(never)]
    fn search(&self, topic: &[u8], queue_id: i32) -> Option<usize> {
        let hash = self.hash(topic, queue_id);
        let mask = self.slots.len() - 1;
        let mut slot = hash as usize & mask;
        while self.slots[slot] != FREE {
            let number = self.slots[slot] as usize;
            let entry = &self.entries[number];
            if entry.hash == hash && self.is_of(entry, topic, queue_id) {
                return Some(number);
            }
            slot = (slot + 1) & mask;
        }
        None
    }

    fn take_slot(&mut self, number: usize) {
        let mask = self.slots.len() - 1;
        let mut slot = self.entries[number].hash as usize & mask;
        while self.slots[slot] != FREE {
            slot = (slot + 1) & mask;
        }
        self.slots[slot] = number as u32;
    }

    fn hash(&self, topic: &[u8], queue_id: i32) -> u32 {
        let mix = |hash: u64, word: u64| {
            let product = u128::from(hash ^ word) * 0x9E37_79B9_7F4A_7C15;
            (product >> 64) as u64 ^ product as u64
        };
        let (words, rest) = topic.as_chunks();
        let hash = words.iter().map(|word| u64::from_le_bytes(*word)).fold(self.seed, mix);
        let rest = rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
        mix(mix(hash, rest), u64::from(queue_id.cast_unsigned())) as u32
    }
}

impl<T> Index<usize> for QueueMap<T> {
    type Output = T;

    #[inline(always)]
    fn index(&self, number: usize) -> &T {
        &self.entries[number].value
    }
}

impl<T> IndexMut<usize> for QueueMap<T> {
    #[inline(always)]
    fn index_mut(&mut self, number: usize) -> &mut T {
        &mut self.entries[number].value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_queue_keeps_its_entry_while_the_map_grows() {
        let topics = (0..200).map(|number| format!("{}{number}", "t".repeat(number % 20)));
        // These two have the same hash with any seed.
        let topics: Vec<_> = topics.chain(["a".to_owned(), "\0a".to_owned()]).collect();
        let queues = || topics.iter().flat_map(|topic| (0..3).map(|id| (topic.as_bytes(), id)));
        let mut map = QueueMap::default();
        for (topic, queue_id) in queues() {
            assert_eq!(map.find(topic, queue_id), None);
            map.insert(topic, queue_id, (topic, queue_id));
        }
        for (number, (topic, queue_id)) in queues().enumerate() {
            assert_eq!(map.find(topic, queue_id), Some(number));
            assert_eq!(map.find(topic, queue_id), Some(number));
            assert_eq!(map[number], (topic, queue_id));
        }
    }
}
