//! How many jobs with one key a group may run at once, and how many it runs.

use std::collections::HashMap;
use std::sync::Arc;

use crate::collections::OrderedMap;
use crate::files::codec::fnv_1a;
use crate::sys::sync::Mutex;

/// A key that has a limit. Two keys with the same hash would only share their places.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::delivery::group) struct LimitedKey {
    hash: u64,
    max: usize,
}

/// The limits of one member, or the lowest ones of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::delivery::group) struct KeyLimits {
    /// For the keys of all other topics together.
    of_group: Option<usize>,
    by_topic: OrderedMap<String, usize>,
}

impl KeyLimits {
    /// 0 means no limit for the group.
    pub(in crate::delivery::group) fn new(of_group: usize, by_topic: Vec<(String, usize)>) -> Self {
        let of_group = (of_group > 0).then_some(of_group);
        Self { of_group, by_topic: by_topic.into_iter().collect() }
    }

    pub(super) fn lowest(mut self, other: &Self) -> Self {
        self.of_group = self.of_group.into_iter().chain(other.of_group).min();
        for (topic, max) in &other.by_topic {
            let lowest = self.by_topic.entry(topic.clone()).or_insert(*max);
            *lowest = (*lowest).min(*max);
        }
        self
    }

    #[inline]
    pub(in crate::delivery::group) fn are_set(&self) -> bool {
        self.of_group.is_some() || !self.by_topic.is_empty()
    }

    /// `None` if the jobs of this topic have no limit.
    pub(in crate::delivery::group) fn key(&self, topic: &str, key: &[u8]) -> Option<LimitedKey> {
        match self.by_topic.get(topic) {
            Some(max) => {
                Some(LimitedKey { hash: fnv_1a(&[topic.as_bytes(), b" ", key]), max: *max })
            }
            None => Some(LimitedKey { hash: fnv_1a(&[key]), max: self.of_group? }),
        }
    }
}

/// The places that the running jobs of a group have.
#[derive(Debug, Clone, Default)]
pub(super) struct KeyPlaces(Arc<Mutex<Taken>>);

#[derive(Debug, Default)]
struct Taken {
    counts: HashMap<LimitedKey, usize>,
    /// The keys that were full, and have got a free place since [`KeyPlaces::take_freed`].
    freed: Vec<LimitedKey>,
}

/// The lease of a job has its place. So the place is free when the lease ends, for whatever reason.
#[derive(Debug)]
pub(in crate::delivery::group) struct KeyPlace {
    key: LimitedKey,
    places: KeyPlaces,
}

impl KeyPlaces {
    pub(super) fn has_room(&self, key: LimitedKey) -> bool {
        self.0.lock().counts.get(&key).is_none_or(|count| *count < key.max)
    }

    /// Takes a place, also if the key has no room.
    pub(super) fn take(&self, key: LimitedKey) -> Arc<KeyPlace> {
        *self.0.lock().counts.entry(key).or_default() += 1;
        Arc::new(KeyPlace { key, places: self.clone() })
    }

    pub(super) fn take_freed(&self) -> Vec<LimitedKey> {
        std::mem::take(&mut self.0.lock().freed)
    }
}

impl Drop for KeyPlace {
    fn drop(&mut self) {
        let Taken { counts, freed } = &mut *self.places.0.lock();
        let Some(count) = counts.get_mut(&self.key) else { return };
        freed.extend((*count == self.key.max).then_some(self.key));
        *count -= 1;
        if *count == 0 {
            counts.remove(&self.key);
        }
    }
}
