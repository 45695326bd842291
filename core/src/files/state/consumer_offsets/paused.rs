//! The topics of which a group gets no jobs at present.

use super::ConsumerOffsets;
use crate::collections::OrderedSet;

/// Stands for all topics of a group. No topic has this name.
const ALL: &str = "*";

/// The paused topics of one group.
#[derive(Debug, Clone, Default)]
pub(crate) struct Paused(OrderedSet<String>);

impl Paused {
    #[inline]
    pub(crate) fn has(&self, topic: &str) -> bool {
        !self.0.is_empty() && (self.has_all() || self.0.contains(topic))
    }

    /// Whether the whole group is paused.
    pub(crate) fn has_all(&self) -> bool {
        self.0.contains(ALL)
    }
}

impl ConsumerOffsets {
    pub(crate) fn paused(&self, group: &str) -> Paused {
        Paused(self.0.read(|table| table.paused.get(group).cloned().unwrap_or_default()))
    }

    /// The groups that are paused, as a whole or in a topic.
    #[doc(hidden)]
    #[must_use]
    pub fn paused_groups(&self) -> Vec<String> {
        self.0.read(|table| table.paused.keys().cloned().collect())
    }

    /// Pauses one topic of a group, or the whole group.
    pub(crate) fn pause(&self, group: &str, topic: Option<&str>) {
        let topic = topic.unwrap_or(ALL).to_owned();
        self.0.change(|table| table.paused.entry(group.to_owned()).or_default().insert(topic));
    }

    /// Ends the pause of one topic, or all pauses of a group.
    pub(crate) fn resume(&self, group: &str, topic: Option<&str>) {
        self.0.change(|table| {
            let Some(topics) = table.paused.get_mut(group) else { return false };
            let before = topics.len();
            topics.retain(|known| topic.is_some_and(|topic| topic != known));
            let has_changed = topics.len() < before;
            table.paused.retain(|_, topics| !topics.is_empty());
            has_changed
        });
    }
}
