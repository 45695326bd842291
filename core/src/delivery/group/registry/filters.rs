//! The filters that a group has had. Messages wait for each of them.

use super::groups::{Change, Groups};
use crate::delivery::group::rules::record::first_topic;
use crate::delivery::group::rules::state::GroupState;
use crate::filter::Filter;
use crate::runtime::error::{Error, Result};
use crate::state::consumer_offsets::{JobQueues, Skip};
use crate::types::status::Status;
use crate::writer::Writer;

impl Groups {
    /// The filters of a group with a text, as the log and the tool show it.
    pub(crate) fn filters_named(&self, group: &str, topic: &str, text: &str) -> Vec<Filter> {
        let mut filters = self.offsets.known_filters(group, topic);
        filters.retain(|filter| filter.to_string().trim() == text.trim());
        filters
    }

    /// Records the filter of a member that has joined, and forgets another one with this text.
    pub(super) fn remember_filter(
        &self,
        state: &mut GroupState,
        queues: &JobQueues<'_>,
        filter: &Filter,
        forgotten: &str,
    ) -> Change {
        let JobQueues { group, topic, .. } = *queues;
        let mut change = Change::None;
        let earlier = self.offsets.filters(group, topic);
        let skips = !self.offsets.known_filters(group, topic).iter().any(Filter::is_all);
        if skips && !filter.is_all() && self.offsets.begin_passed(queues) {
            change = Change::Addition;
        }
        if self.offsets.add_filter(group, topic, filter.identity()) {
            change = Change::Addition;
            if skips && !earlier.is_empty() {
                let offsets = 0..self.passed_before(queues);
                if !offsets.is_empty() {
                    let skip = Skip { offsets, except: earlier, key: None };
                    self.offsets.remember_skip(group, topic, skip);
                }
                state.read_again();
            }
            if filter.is_all() {
                self.offsets.end_passed(group, topic);
            }
        }
        for named in self.filters_named(group, topic, forgotten) {
            if !forgotten.is_empty() && !named.is_same(filter) {
                self.offsets.forget_filter(queues, &named.identity());
                state.forget_filters(topic);
                change = Change::Other;
            }
        }
        let mut known = self.offsets.known_filters(group, topic);
        known.retain(|it| !it.is_same(filter));
        known.push(filter.clone());
        state.keep_for(topic, known);
        self.save_attendance(group, topic, state);
        change
    }

    /// The filter without a member for which the message at an offset waits, if the group has
    /// another one that does not want it.
    pub(crate) fn absent_filter(
        &self,
        group: &str,
        (topic, queue_id): (&str, i32),
        offset: u64,
    ) -> Option<Filter> {
        let message = self.message_at(&self.log, topic, queue_id, offset)?;
        let topic = first_topic(group, topic, &message);
        let (wanting, others): (Vec<_>, Vec<_>) = self
            .offsets
            .known_filters(group, &topic)
            .into_iter()
            .partition(|it| it.matches(&message));
        let active = self.active.lock();
        let has_member = |filter: &Filter| {
            active
                .get(group)
                .is_some_and(|it| it.state.lock().has_filter(&topic, &filter.identity()))
        };
        let is_absent = !others.is_empty() && !wanting.iter().any(has_member);
        wanting.into_iter().next().filter(|_| is_absent)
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
    pub(crate) fn forget_filter(
        &self,
        writer: &Writer,
        name: &str,
        topic: &str,
        text: &str,
    ) -> Result<bool> {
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
        self.collect_from(&active);
        let queues = self.job_queues(writer, name, topic);
        let saved = self.offsets.forget_filter_durably(&queues, &identity, || self.flusher.sync());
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
