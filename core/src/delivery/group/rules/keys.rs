//! How many jobs with one key a group may run at once, and how many it runs.

use std::collections::HashMap;
use std::sync::Arc;

use cairnlog_log::MessageView;

use super::record::first_topic;
use crate::collections::OrderedMap;
use crate::files::codec::fnv_1a;
use crate::sys::sync::Mutex;
use crate::types::names::is_retry_topic;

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

    /// The first key of a message that a group has read from a topic, if that key has a limit.
    pub(in crate::delivery::group) fn key_of(
        &self,
        group: &str,
        topic: &str,
        message: &MessageView,
    ) -> Option<LimitedKey> {
        let key = message.record().key_bytes().next()?;
        if is_retry_topic(topic) {
            self.key(&first_topic(group, topic, message), key)
        } else {
            self.key(topic, key)
        }
    }

    /// `None` if the jobs of this topic have no limit.
    fn key(&self, topic: &str, key: &[u8]) -> Option<LimitedKey> {
        let (hash, max) = match self.by_topic.get(topic) {
            Some(max) => (fnv_1a(&[topic.as_bytes(), b" ", key]), *max),
            None => (fnv_1a(&[key]), self.of_group?),
        };
        // No group runs so many jobs, and sums of weights cannot overflow then.
        Some(LimitedKey { hash, max: max.min(u32::MAX as usize) })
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
    /// For how many jobs it counts.
    weight: usize,
    places: KeyPlaces,
}

impl KeyPlaces {
    pub(super) fn has_room(&self, key: LimitedKey) -> bool {
        self.0.lock().counts.get(&key).is_none_or(|count| *count < key.max)
    }

    /// Takes a place, also if the key has no room.
    pub(super) fn take(&self, key: LimitedKey) -> Arc<KeyPlace> {
        self.take_weighted(key, 1)
    }

    /// Takes a place for a prefetched job. Its key is full until the group knows that the job has
    /// started, because no later job may start before it.
    pub(super) fn reserve(&self, key: LimitedKey) -> Arc<KeyPlace> {
        self.take_weighted(key, key.max)
    }

    fn take_weighted(&self, key: LimitedKey, weight: usize) -> Arc<KeyPlace> {
        *self.0.lock().counts.entry(key).or_default() += weight;
        Arc::new(KeyPlace { key, weight, places: self.clone() })
    }

    pub(super) fn take_freed(&self) -> Vec<LimitedKey> {
        std::mem::take(&mut self.0.lock().freed)
    }
}

impl KeyPlace {
    /// The place that a prefetched job has once it has started.
    pub(super) fn when_started(&self) -> Arc<Self> {
        self.places.take(self.key)
    }
}

impl Drop for KeyPlace {
    fn drop(&mut self) {
        let Taken { counts, freed } = &mut *self.places.0.lock();
        let Some(count) = counts.get_mut(&self.key) else { return };
        let was_full = *count >= self.key.max;
        *count -= self.weight;
        freed.extend((was_full && *count < self.key.max).then_some(self.key));
        if *count == 0 {
            counts.remove(&self.key);
        }
    }
}
