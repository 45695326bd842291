//! How each group has consumed its topics: in order or not, and with which filters.

use std::collections::HashMap;

use serde_json::{Map, Value, json};

use super::{Begun, ConsumerOffsets, LiveOffsets, key_of, split_key};
use crate::collections::{OrderedMap, OrderedSet};
use crate::files::config::file::mark_of;
use crate::filter::Filter;
use crate::runtime::error::Result;

const ORDERLY: &str = "orderly";
const FILTERS: &str = "filters";

/// All keys are `topic@group`.
#[derive(Debug, Clone, Default)]
pub(super) struct Subscriptions {
    /// Where the last consumers were orderly.
    orderly: OrderedSet<String>,
    /// The filters that consumers have had, as text.
    filters: OrderedMap<String, OrderedSet<String>>,
}

fn groups_in(keys: &OrderedSet<String>) -> OrderedSet<String> {
    keys.iter().filter_map(|key| split_key(key)).map(|(_, group)| group.to_owned()).collect()
}

impl Subscriptions {
    /// Version 0.1.0 names only groups as orderly, and the versions up to 0.6.0 name them beside
    /// their keys.
    pub(super) fn decode(notes: &Value, begun: &Begun) -> Self {
        let note = |name| notes.get(name).cloned().unwrap_or_default();
        let names: OrderedSet<String> = serde_json::from_value(note(ORDERLY)).unwrap_or_default();
        let (mut orderly, groups): (OrderedSet<_>, OrderedSet<_>) =
            names.into_iter().partition(|name| split_key(name).is_some());
        for group in groups.difference(&groups_in(&orderly)) {
            orderly.extend(begun.topics(group).map(|it| key_of(group, it)));
        }
        Self { orderly, filters: serde_json::from_value(note(FILTERS)).unwrap_or_default() }
    }

    pub(super) fn encode(&self, notes: &mut Map<String, Value>) {
        if !self.orderly.is_empty() {
            notes.insert(ORDERLY.to_owned(), json!(self.orderly));
        }
        if !self.filters.is_empty() {
            notes.insert(FILTERS.to_owned(), json!(self.filters));
        }
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.orderly.retain(|key| is_kept(key));
        self.filters.retain(|key, _| is_kept(key));
    }

    /// Returns how many filters are left.
    pub(super) fn remove_filter(&mut self, key: &str, filter: &str) -> usize {
        self.filters.get_mut(key).map_or(0, |all| {
            all.remove(filter);
            all.len()
        })
    }

    /// What is known about some keys.
    pub(super) fn part(&self, keys: impl Iterator<Item = String>) -> Self {
        let mut part = Self::default();
        for key in keys {
            if self.orderly.contains(&key) {
                part.orderly.insert(key.clone());
            }
            part.filters.extend(self.filters.get(&key).map(|filters| (key, filters.clone())));
        }
        part
    }

    pub(super) fn add(&mut self, addition: Self) {
        self.orderly.extend(addition.orderly);
        for (key, filters) in addition.filters {
            self.filters.entry(key).or_default().extend(filters);
        }
    }
}

impl ConsumerOffsets {
    /// The filters that a group has had for a topic.
    pub(crate) fn known_filters(&self, group: &str, topic: &str) -> Vec<Filter> {
        let identities = self.filters(group, topic);
        identities.iter().filter_map(|identity| Filter::with_identity(identity).ok()).collect()
    }

    /// Whether the last consumers that a group had for a topic were orderly.
    pub(crate) fn is_orderly(&self, group: &str, topic: &str) -> bool {
        self.0.read(|table| table.subscriptions.orderly.contains(&key_of(group, topic)))
    }

    /// Returns whether this is a change.
    pub(crate) fn set_orderly(&self, group: &str, topic: &str, is_orderly: bool) -> bool {
        let key = key_of(group, topic);
        self.0.change(|table| {
            if is_orderly {
                table.subscriptions.orderly.insert(key)
            } else {
                table.subscriptions.orderly.remove(&key)
            }
        })
    }

    /// Like [`Self::known_filters`], as their identities.
    pub(crate) fn filters(&self, group: &str, topic: &str) -> OrderedSet<String> {
        let key = key_of(group, topic);
        self.0.read(|table| table.subscriptions.filters.get(&key).cloned().unwrap_or_default())
    }

    /// Reads which filters have a consumer. That counts only while the store is open.
    pub(crate) fn attendance(&self) -> Result<Attendance> {
        self.0.stored.lock().attendance().map(Attendance)
    }

    /// Returns whether the filter is new.
    pub(crate) fn add_filter(&self, group: &str, topic: &str, filter: String) -> bool {
        let key = key_of(group, topic);
        self.0.change(|table| table.subscriptions.filters.entry(key).or_default().insert(filter))
    }
}

/// Names a filter of a group in the live file.
fn name_of(group: &str, topic: &str, filter: &str) -> u64 {
    mark_of(format!("{} {filter}", key_of(group, topic)).as_bytes())
}

/// Which filters have a consumer.
pub(crate) struct Attendance(HashMap<u64, bool>);

impl Attendance {
    /// `None` if the writer has stored nothing about the filter.
    pub(crate) fn has_consumer(&self, group: &str, topic: &str, filter: &str) -> Option<bool> {
        self.0.get(&name_of(group, topic, filter)).copied()
    }
}

impl LiveOffsets {
    pub(crate) fn store_attendance(
        &self,
        group: &str,
        topic: &str,
        filter: &str,
        has_consumer: bool,
    ) {
        self.0.store_attendance(name_of(group, topic, filter), has_consumer);
    }
}
