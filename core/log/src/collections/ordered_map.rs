//! A map in the order of its keys, made of short sorted vectors.

use std::borrow::Borrow;
use std::{fmt, slice};

/// A block with more entries is split in two.
const MAX_BLOCK_ENTRIES: usize = if cfg!(test) { 8 } else { 128 };

/// A map in the order of its keys. Its methods are those of `BTreeMap` with the same names.
///
/// A look-up is two binary searches. A change moves the entries of one block, and the list of
/// blocks only when a block is split or becomes empty. So unlike a single sorted vector, the map
/// stays fast with a million entries.
#[derive(Clone)]
pub struct OrderedMap<K, V> {
    /// In the order of the keys. No block is empty.
    blocks: Vec<Vec<(K, V)>>,
    len: usize,
}

/// Where an entry is, or where it belongs.
#[derive(Debug, Clone, Copy)]
struct Position {
    block: usize,
    index: usize,
}

impl<K, V> OrderedMap<K, V> {
    pub const fn new() -> Self {
        Self { blocks: Vec::new(), len: 0 }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn clear(&mut self) {
        self.blocks.clear();
        self.len = 0;
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter { entries: [].iter(), later_blocks: self.blocks.iter() }
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut { entries: [].iter_mut(), later_blocks: self.blocks.iter_mut() }
    }

    pub fn keys(&self) -> impl Iterator<Item = &K> + Clone {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    pub fn into_keys(self) -> impl Iterator<Item = K> {
        self.into_iter().map(|(key, _)| key)
    }

    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        (!self.is_empty()).then(|| self.remove_at(Position { block: 0, index: 0 }))
    }

    pub fn pop_last(&mut self) -> Option<(K, V)> {
        let index = self.blocks.last()?.len() - 1;
        Some(self.remove_at(Position { block: self.blocks.len() - 1, index }))
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.retain_dyn(&mut keep);
    }

    /// Has one copy for each type of map, and not for each caller.
    fn retain_dyn(&mut self, keep: &mut dyn FnMut(&K, &mut V) -> bool) {
        let len = &mut self.len;
        self.blocks.retain_mut(|block| {
            *len -= block.len();
            block.retain_mut(|(key, value)| keep(key, value));
            *len += block.len();
            !block.is_empty()
        });
    }

    fn value_at(&mut self, position: Position) -> &mut V {
        &mut self.blocks[position.block][position.index].1
    }

    fn insert_at(&mut self, position: Position, key: K, value: V) -> &mut V {
        let Position { mut block, mut index } = position;
        if self.blocks.is_empty() {
            self.blocks.push(Vec::new());
        } else if self.blocks[block].len() == MAX_BLOCK_ENTRIES {
            let half = MAX_BLOCK_ENTRIES / 2;
            let second_half = self.blocks[block].split_off(half);
            self.blocks.insert(block + 1, second_half);
            if index > half {
                block += 1;
                index -= half;
            }
        }
        self.blocks[block].insert(index, (key, value));
        self.len += 1;
        self.value_at(Position { block, index })
    }

    fn remove_at(&mut self, position: Position) -> (K, V) {
        let block = &mut self.blocks[position.block];
        let entry = block.remove(position.index);
        if block.is_empty() {
            self.blocks.remove(position.block);
        }
        self.len -= 1;
        entry
    }
}

impl<K: Ord, V> OrderedMap<K, V> {
    /// The position of a key, or as the error the position at which to insert it.
    fn find<Q: Ord + ?Sized>(&self, wanted: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let Some((_, later_blocks)) = self.blocks.split_first() else {
            return Err(Position { block: 0, index: 0 });
        };
        let block = later_blocks.partition_point(|entries| entries[0].0.borrow() <= wanted);
        match self.blocks[block].binary_search_by(|(key, _)| key.borrow().cmp(wanted)) {
            Ok(index) => Ok(Position { block, index }),
            Err(index) => Err(Position { block, index }),
        }
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    #[inline]
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let position = self.find(key).ok()?;
        Some(&self.blocks[position.block][position.index].1)
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let position = self.find(key).ok()?;
        Some(self.value_at(position))
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(position) => Some(std::mem::replace(self.value_at(position), value)),
            Err(position) => {
                self.insert_at(position, key, value);
                None
            }
        }
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let position = self.find(key).ok()?;
        Some(self.remove_at(position).1)
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { found: self.find(&key), map: self, key }
    }

    /// Like [`Self::insert`], but without a search if the key is after all others. Such keys also
    /// fill their blocks completely.
    #[inline]
    pub fn insert_ascending(&mut self, key: K, value: V) -> Option<V> {
        let is_before = |block: &&mut Vec<(K, V)>| block.last().is_some_and(|last| last.0 < key);
        let Some(block) = self.blocks.last_mut().filter(is_before) else {
            return self.insert(key, value);
        };
        if block.len() < MAX_BLOCK_ENTRIES {
            block.push((key, value));
        } else {
            let mut next = Vec::with_capacity(MAX_BLOCK_ENTRIES);
            next.push((key, value));
            self.blocks.push(next);
        }
        self.len += 1;
        None
    }

    /// The entries whose key is `first` or a later one.
    pub fn iter_from<Q: Ord + ?Sized>(&self, first: &Q) -> Iter<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let (Ok(position) | Err(position)) = self.find(first);
        let mut later_blocks = self.blocks[position.block..].iter();
        let entries = later_blocks.next().map_or(&[][..], |block| &block[position.index..]);
        Iter { entries: entries.iter(), later_blocks }
    }
}

/// The entry of a key, which the map may not have yet.
pub struct Entry<'a, K, V> {
    map: &'a mut OrderedMap<K, V>,
    key: K,
    found: Result<Position, Position>,
}

impl<'a, K, V> Entry<'a, K, V> {
    pub fn or_insert_with(self, value: impl FnOnce() -> V) -> &'a mut V {
        match self.found {
            Ok(position) => self.map.value_at(position),
            Err(position) => self.map.insert_at(position, self.key, value()),
        }
    }

    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

pub struct Iter<'a, K, V> {
    entries: slice::Iter<'a, (K, V)>,
    later_blocks: slice::Iter<'a, Vec<(K, V)>>,
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { entries: self.entries.clone(), later_blocks: self.later_blocks.clone() }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((key, value)) = self.entries.next() {
                return Some((key, value));
            }
            self.entries = self.later_blocks.next()?.iter();
        }
    }
}

pub struct IterMut<'a, K, V> {
    entries: slice::IterMut<'a, (K, V)>,
    later_blocks: slice::IterMut<'a, Vec<(K, V)>>,
}

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((key, value)) = self.entries.next() {
                return Some((key, value));
            }
            self.entries = self.later_blocks.next()?.iter_mut();
        }
    }
}

pub struct IntoIter<K, V> {
    entries: std::vec::IntoIter<(K, V)>,
    later_blocks: std::vec::IntoIter<Vec<(K, V)>>,
}

impl<K, V> Iterator for IntoIter<K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(entry) = self.entries.next() {
                return Some(entry);
            }
            self.entries = self.later_blocks.next()?.into_iter();
        }
    }
}

impl<K, V> IntoIterator for OrderedMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> Self::IntoIter {
        IntoIter { entries: Default::default(), later_blocks: self.blocks.into_iter() }
    }
}

impl<'a, K, V> IntoIterator for &'a OrderedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut OrderedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<K: Ord, V> Extend<(K, V)> for OrderedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for OrderedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for OrderedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}

impl<K, V> Default for OrderedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

/// Equal maps can have different blocks.
impl<K: PartialEq, V: PartialEq> PartialEq for OrderedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().zip(other).all(|(one, other)| one == other)
    }
}

impl<K: Eq, V: Eq> Eq for OrderedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for OrderedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_like_a_b_tree(
            steps in proptest::collection::vec((0..40u8, 0..120u64), 0..600),
        ) {
            let mut map = OrderedMap::new();
            let mut model = BTreeMap::new();
            for (value, (operation, key)) in (0u64..).zip(steps) {
                match operation {
                    0..10 => assert_eq!(map.insert(key, value), model.insert(key, value)),
                    10..20 => {
                        let last = model.last_key_value().map_or(0, |(last, _)| *last);
                        let key = (last + key % 4).saturating_sub(1);
                        assert_eq!(map.insert_ascending(key, value), model.insert(key, value));
                    }
                    20..26 => {
                        *map.entry(key).or_insert(value) += 1;
                        *model.entry(key).or_insert(value) += 1;
                    }
                    26..35 => assert_eq!(map.remove(&key), model.remove(&key)),
                    35 => assert_eq!(map.pop_first(), model.pop_first()),
                    36 => assert_eq!(map.pop_last(), model.pop_last()),
                    37 => {
                        map.retain(|other, _| other.abs_diff(key) > 10);
                        model.retain(|other, _| other.abs_diff(key) > 10);
                    }
                    _ => {
                        map.values_mut().for_each(|value| *value += key);
                        model.values_mut().for_each(|value| *value += key);
                    }
                }
                assert_eq!(map.len(), model.len());
                assert_eq!(map.get(&key), model.get(&key));
                assert!(map.iter_from(&key).eq(model.range(key..)));
                assert!(map.blocks.iter().all(|it| (1..=MAX_BLOCK_ENTRIES).contains(&it.len())));
            }
            let in_other_blocks: OrderedMap<_, _> = model.clone().into_iter().rev().collect();
            assert_eq!(map, in_other_blocks);
            assert!(map.into_iter().eq(model));
        }
    }
}
