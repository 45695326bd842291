//! The topics that each group has begun to consume, and the groups of each topic.

use serde_json::{Map, Value, json};

use crate::collections::{OrderedMap, OrderedSet};

const BEGUN: &str = "begun";

#[derive(Debug, Clone, Default)]
pub(super) struct Begun {
    by_group: OrderedMap<String, OrderedSet<String>>,
    /// The same pairs. This is not saved.
    by_topic: OrderedMap<String, OrderedSet<String>>,
}

impl Begun {
    pub(super) fn decode(notes: &Value) -> Self {
        let note = notes.get(BEGUN).cloned().unwrap_or_default();
        let mut begun =
            Self { by_group: serde_json::from_value(note).unwrap_or_default(), ..Self::default() };
        for (group, topics) in &begun.by_group {
            for topic in topics {
                begun.by_topic.entry(topic.clone()).or_default().insert(group.clone());
            }
        }
        begun
    }

    pub(super) fn encode(&self, notes: &mut Map<String, Value>) {
        if !self.by_group.is_empty() {
            notes.insert(BEGUN.to_owned(), json!(self.by_group));
        }
    }

    /// Also the groups that have left all their topics.
    pub(super) fn groups(&self) -> impl Iterator<Item = &str> {
        self.by_group.keys().map(String::as_str)
    }

    pub(super) fn group_count(&self) -> usize {
        self.by_group.len()
    }

    pub(super) fn topics(&self, group: &str) -> impl Iterator<Item = &String> + use<'_> {
        self.by_group.get(group).into_iter().flatten()
    }

    /// The groups of a topic.
    pub(super) fn of(&self, topic: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.by_topic.get(topic).into_iter().flatten().map(String::as_str)
    }

    /// Each group with each of its topics.
    pub(super) fn all(&self) -> impl Iterator<Item = (&str, &str)> {
        self.groups().flat_map(|group| self.topics(group).map(move |topic| (group, &**topic)))
    }

    pub(super) fn has(&self, group: &str, topic: &str) -> bool {
        self.by_group.get(group).is_some_and(|topics| topics.contains(topic))
    }

    /// Returns whether the pair is new.
    pub(super) fn insert(&mut self, group: &str, topic: &str) -> bool {
        self.by_topic.entry(topic.to_owned()).or_default().insert(group.to_owned());
        self.by_group.entry(group.to_owned()).or_default().insert(topic.to_owned())
    }

    /// Returns whether the pair was there.
    pub(super) fn remove(&mut self, group: &str, topic: &str) -> bool {
        if let Some(groups) = self.by_topic.get_mut(topic)
            && groups.remove(group)
            && groups.is_empty()
        {
            self.by_topic.remove(topic);
        }
        self.by_group.get_mut(group).is_some_and(|topics| topics.remove(topic))
    }

    /// Returns whether the group was there.
    pub(super) fn remove_group(&mut self, group: &str) -> bool {
        let Some(topics) = self.by_group.remove(group) else { return false };
        for topic in &topics {
            self.remove(group, topic);
        }
        true
    }
}
