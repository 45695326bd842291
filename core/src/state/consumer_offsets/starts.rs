//! When each group has begun with its topics, and whether it has skipped messages there.

use serde_json::{Map, Value};

use super::{ConsumerOffsets, OffsetTable, key_of};
use crate::collections::{OrderedMap, json_object};

const STARTS: &str = "starts";

/// How a group has begun with a topic. All fields are physical offsets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Start {
    /// The end of the log when the group began, or last went back to the beginning. A later copy in
    /// the queues of the topic repeats a message, and is not for this group.
    pub(crate) log_end: u64,
    /// The group may have skipped the jobs that came to the topic before this offset. `skips.rs`
    /// can tell which ones.
    pub(crate) skipped_before: u64,
    /// The same, without the jobs that its positions remember as deleted, and those that its list
    /// in `skips.rs` names by filters. So nothing tells whether an earlier job was acknowledged.
    pub(crate) unrecorded_before: u64,
}

/// The keys are `topic@group`.
pub(super) type Starts = OrderedMap<String, Start>;

pub(super) fn decode(notes: &Value) -> Starts {
    let start = |(key, fields): (&String, &Value)| {
        let number = |index: usize| fields.get(index)?.as_u64();
        let skipped_before = number(1)?;
        // Versions up to 0.4.0 do not write this field.
        let unrecorded_before = number(2).unwrap_or(skipped_before);
        Some((key.clone(), Start { log_end: number(0)?, skipped_before, unrecorded_before }))
    };
    notes.get(STARTS).and_then(Value::as_object).into_iter().flatten().filter_map(start).collect()
}

pub(super) fn encode(starts: &Starts, notes: &mut Map<String, Value>) {
    if !starts.is_empty() {
        let fields = |(key, it): (&String, &Start)| {
            (key.clone(), Value::from([it.log_end, it.skipped_before, it.unrecorded_before]))
        };
        notes.insert(STARTS.to_owned(), json_object(starts.iter().map(fields)));
    }
}

impl OffsetTable {
    pub(super) fn raise_unrecorded(&mut self, key: &str, before: u64) -> bool {
        let start = self.starts.get_mut(key).filter(|start| start.unrecorded_before < before);
        start.map(|start| start.unrecorded_before = before).is_some()
    }
}

impl ConsumerOffsets {
    /// `None` if the store has not recorded it. Versions up to 0.2.0 do not.
    pub(crate) fn start(&self, group: &str, topic: &str) -> Option<Start> {
        self.0.read(|table| table.starts.get(&key_of(group, topic)).copied())
    }

    /// Whether a group has begun with the unfinished jobs of another one that has kept the topic,
    /// also by way of further groups.
    pub(crate) fn has_continued(&self, group: &str, topic: &str, other: &str) -> bool {
        let key = key_of(group, topic);
        self.0.read(|table| table.continued.get(&key).is_some_and(|all| all.contains(other)))
    }

    /// The groups of a topic that have continued another one. Sorted.
    pub(crate) fn continuers(&self, other: &str, topic: &str) -> Vec<String> {
        if self.0.read(|table| table.continued.is_empty()) {
            return Vec::new();
        }
        let mut groups = self.consumers_of(topic);
        groups.retain(|group| group != other && self.has_continued(group, topic, other));
        groups
    }

    /// The groups that a group has continued in a topic.
    pub(crate) fn continued_by(&self, group: &str, topic: &str) -> Vec<String> {
        let key = key_of(group, topic);
        self.0.read(|table| table.continued.get(&key).into_iter().flatten().cloned().collect())
    }

    pub(crate) fn remember_continued(&self, group: &str, topic: &str, other: &str) {
        let earlier = self.0.read(|table| table.continued.get(&key_of(other, topic)).cloned());
        let mut all = earlier.unwrap_or_default();
        all.retain(|it| self.consumes(it, topic));
        all.insert(other.to_owned());
        self.0.change(|table| {
            table.continued.insert(key_of(group, topic), all);
            true
        });
    }

    /// Raises [`Start::unrecorded_before`]. Returns whether that is a change.
    pub(crate) fn raise_unrecorded(&self, group: &str, topic: &str, before: u64) -> bool {
        self.0.change(|table| table.raise_unrecorded(&key_of(group, topic), before))
    }

    pub(crate) fn set_start(&self, group: &str, topic: &str, start: Option<Start>) {
        let key = key_of(group, topic);
        self.0.change(|table| match start {
            Some(start) => table.starts.insert(key, start) != Some(start),
            None => table.starts.remove(&key).is_some(),
        });
    }
}
