//! A map for the unacknowledged messages. Most of them come and go in the order of their queue
//! offsets. With a `BTreeMap`, a consumer is 5 per cent slower.

use std::collections::VecDeque;

/// The most slots that an empty map keeps. Each queue of each group has a map.
const MAX_IDLE: usize = 32;

/// Values by their queue offsets.
#[derive(Debug)]
pub(in crate::delivery::group) struct ByOffset<V> {
    /// Sorted. A removed value leaves a hole, so that the others do not move. At most half of the
    /// slots are holes, and the first is none.
    slots: VecDeque<(u64, Option<V>)>,
    len: usize,
}

impl<V> Default for ByOffset<V> {
    fn default() -> Self {
        Self { slots: VecDeque::new(), len: 0 }
    }
}

impl<V> ByOffset<V> {
    pub(in crate::delivery::group) fn len(&self) -> usize {
        self.len
    }

    /// The slot of an offset, or where it belongs.
    fn find(&self, offset: u64) -> Result<usize, usize> {
        match (self.slots.front(), self.slots.back()) {
            (Some((first, _)), _) if *first == offset => Ok(0),
            (_, Some((last, _))) if *last < offset => Err(self.slots.len()),
            _ => self.slots.binary_search_by_key(&offset, |(offset, _)| *offset),
        }
    }

    pub(in crate::delivery::group) fn get(&self, offset: u64) -> Option<&V> {
        self.slots[self.find(offset).ok()?].1.as_ref()
    }

    pub(in crate::delivery::group) fn get_mut(&mut self, offset: u64) -> Option<&mut V> {
        let at = self.find(offset).ok()?;
        self.slots[at].1.as_mut()
    }

    /// The first offset with a value that is not before this one.
    pub(in crate::delivery::group) fn first_from(&self, offset: u64) -> Option<u64> {
        let (Ok(at) | Err(at)) = self.find(offset);
        self.slots.range(at..).find(|(_, value)| value.is_some()).map(|(offset, _)| *offset)
    }

    /// Returns the value that the offset had.
    pub(in crate::delivery::group) fn insert(&mut self, offset: u64, value: V) -> Option<V> {
        let mut replaced = None;
        match self.find(offset) {
            Ok(at) => replaced = self.slots[at].1.replace(value),
            Err(at) if at == self.slots.len() => self.slots.push_back((offset, Some(value))),
            Err(at) => self.slots.insert(at, (offset, Some(value))),
        }
        self.len += usize::from(replaced.is_none());
        replaced
    }

    pub(in crate::delivery::group) fn remove(&mut self, offset: u64) -> Option<V> {
        self.remove_if(offset, |_| true)
    }

    #[inline]
    pub(super) fn remove_if(&mut self, offset: u64, is_it: impl FnOnce(&V) -> bool) -> Option<V> {
        let at = self.find(offset).ok()?;
        let value = self.slots[at].1.take_if(|value| is_it(value))?;
        self.len -= 1;
        while self.slots.pop_front_if(|(_, value)| value.is_none()).is_some() {}
        if self.slots.len() > 2 * self.len {
            self.slots.retain(|(_, value)| value.is_some());
        }
        if self.len == 0 {
            self.slots.shrink_to(MAX_IDLE);
        }
        Some(value)
    }

    pub(in crate::delivery::group) fn iter(&self) -> impl Iterator<Item = (u64, &V)> {
        self.slots.iter().filter_map(|(offset, value)| Some((*offset, value.as_ref()?)))
    }

    pub(in crate::delivery::group) fn iter_mut(&mut self) -> impl Iterator<Item = (u64, &mut V)> {
        self.slots.iter_mut().filter_map(|(offset, value)| Some((*offset, value.as_mut()?)))
    }

    pub(in crate::delivery::group) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn an_emptied_map_gives_its_memory_back() {
        let mut map = ByOffset::default();
        (0..1000).for_each(|offset| assert_eq!(map.insert(offset, offset), None));
        (0..1000).for_each(|offset| assert_eq!(map.remove(offset), Some(offset)));
        assert!(map.slots.capacity() <= MAX_IDLE);
    }

    proptest! {
        #[test]
        fn it_is_a_map_with_few_holes(
            steps in prop::collection::vec((any::<bool>(), 0..24u64), 0..200),
        ) {
            let mut map = ByOffset::default();
            let mut model = BTreeMap::new();
            for (value, (inserts, offset)) in steps.into_iter().enumerate() {
                prop_assert_eq!(map.get(offset), model.get(&offset));
                prop_assert_eq!(map.get_mut(offset), model.get_mut(&offset));
                if inserts {
                    map.insert(offset, value);
                    model.insert(offset, value);
                } else {
                    prop_assert_eq!(map.remove(offset), model.remove(&offset));
                }
                prop_assert!(map.iter().eq(model.iter().map(|(offset, value)| (*offset, value))));
                prop_assert_eq!(map.len(), model.len());
                prop_assert!(map.slots.len() <= 2 * model.len());
            }
        }
    }
}
