//! The topics of which a group gets no jobs at present.

use super::{ConsumerOffsets, OffsetTable};
use crate::collections::OrderedSet;
use crate::runtime::error::Result;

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

    /// The topics that are paused by name for a group, sorted. `*` stands for the whole group.
    #[doc(hidden)]
    #[must_use]
    pub fn paused_topics(&self, group: &str) -> Vec<String> {
        self.paused(group).0.into_iter().collect()
    }

    /// Pauses or resumes one topic of a group, or all, if that can be saved. Calls `before` as
    /// [`Self::persist_after`] does.
    pub(crate) fn save_pause(
        &self,
        group: &str,
        topic: Option<&str>,
        pauses: bool,
        before: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let change = if pauses { OffsetTable::pause } else { OffsetTable::resume };
        self.0.change_durably(&|table| change(table, group, topic), before)
    }

    /// Ends the pause of one topic, or all pauses of a group.
    pub(crate) fn resume(&self, group: &str, topic: Option<&str>) {
        self.0.change(|table| table.resume(group, topic));
    }
}

/// Each method returns whether it has changed anything.
impl OffsetTable {
    pub(super) fn pause(&mut self, group: &str, topic: Option<&str>) -> bool {
        self.paused.entry(group.to_owned()).or_default().insert(topic.unwrap_or(ALL).to_owned())
    }

    fn resume(&mut self, group: &str, topic: Option<&str>) -> bool {
        let Some(topics) = self.paused.get_mut(group) else { return false };
        let before = topics.len();
        topics.retain(|known| topic.is_some_and(|topic| topic != known));
        let has_changed = topics.len() < before;
        self.paused.retain(|_, topics| !topics.is_empty());
        has_changed
    }
}
