//! The filters that a group has had in a job queue. Jobs wait for each of them.

use super::groups::Groups;
use crate::delivery::group::rules::state::GroupState;
use crate::filter::Filter;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

impl Groups {
    /// The filters of a group with a text, as the log and the tool show it.
    pub(crate) fn filters_named(&self, group: &str, topic: &str, text: &str) -> Vec<Filter> {
        let mut filters = self.offsets.known_filters(group, topic);
        filters.retain(|filter| filter.to_string().trim() == text.trim());
        filters
    }

    /// Tells readers which filters of a topic have a member.
    pub(super) fn save_attendance(&self, group: &str, topic: &str, state: &GroupState) {
        let Some(live) = &self.live else { return };
        for identity in self.offsets.filters(group, topic) {
            live.store_attendance(group, topic, &identity, state.has_filter(topic, &identity));
        }
    }

    /// Forgets a filter durably. Returns whether the group had it. The caller then wakes the polls
    /// that wait.
    pub(crate) fn forget_filter(&self, name: &str, topic: &str, text: &str) -> Result<bool> {
        // No member joins while this is locked.
        let active = self.active.lock();
        let group = active.get(name);
        let named = self.filters_named(name, topic, text);
        if named.is_empty() {
            return Ok(false);
        }
        let is_absent =
            |identity: &String| group.is_none_or(|it| !it.state.lock().has_filter(topic, identity));
        let Some(identity) = named.iter().map(Filter::identity).find(is_absent) else {
            let what = format!("group {name} has consumers with this filter for topic {topic}");
            return Err(Error::new(Status::InvalidArgument, what).advise("close them first"));
        };
        self.topics().persist()?;
        let saved =
            self.offsets.remove_filter_durably(name, topic, &identity, || self.flusher.sync());
        saved.inspect_err(|_| self.changed())?;
        if let Some(group) = group {
            let mut state = group.state.lock();
            state.forget_filters(topic);
            state.keep_for(topic, self.offsets.known_filters(name, topic));
            state.forget_former(topic, &identity);
            drop(state);
            group.wake_tasks();
        }
        Ok(true)
    }
}
