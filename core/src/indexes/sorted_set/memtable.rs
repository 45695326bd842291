//! The newest changes of a set, in memory.

use super::{Change, Entry};
use crate::collections::OrderedMap;

/// Each kind has its own map, because the new entries of most kinds are after all others of their
/// kind. They then need no search.
#[derive(Debug, Clone, Default)]
pub(super) struct Memtable {
    /// The index is the kind.
    kinds: Vec<OrderedMap<[u64; 3], i8>>,
    len: usize,
}

impl Memtable {
    /// The number of changes.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Adds a change, or removes its opposite.
    pub(super) fn add(&mut self, entry: Entry, sign: i8) {
        let Entry(kind, numbers) = entry;
        if self.kinds.len() <= kind.into() {
            self.kinds.resize_with(usize::from(kind) + 1, OrderedMap::new);
        }
        let changes = &mut self.kinds[usize::from(kind)];
        match changes.insert_ascending(numbers, sign) {
            None => self.len += 1,
            Some(known) if known == -sign => {
                changes.remove(&numbers);
                self.len -= 1;
            }
            Some(_) => debug_assert!(false, "{entry:?} changes twice"),
        }
    }

    /// The changes of an entry and of the later ones of its kind, in their order.
    pub(super) fn of_kind_from(&self, first: Entry) -> impl Iterator<Item = Change> {
        static EMPTY: OrderedMap<[u64; 3], i8> = OrderedMap::new();
        let Entry(kind, numbers) = first;
        let changes = self.kinds.get(usize::from(kind)).unwrap_or(&EMPTY).iter_from(&numbers);
        changes.map(move |(numbers, sign)| (Entry(kind, *numbers), *sign))
    }

    /// All changes, in their order.
    pub(super) fn all(&self) -> impl Iterator<Item = Change> {
        (0..=u8::MAX).flat_map(|kind| self.of_kind_from(Entry(kind, [0; 3])))
    }
}
