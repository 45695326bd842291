//! Which member wants a message, and the filters whose jobs wait although no member has them.

use std::ops::Range;
use std::time::Instant;

use cairnlog_log::MessageView;

use super::{Address, GroupState};
use crate::delivery::group::rules::position::MemberId;
use crate::filter::Filter;

impl GroupState {
    /// Keeps the messages of a topic that one of these filters wants, until a member takes them.
    pub(in crate::delivery::group) fn keep_for(&mut self, topic: &str, filters: Vec<Filter>) {
        if filters.len() > 1 {
            self.filters.insert(topic.to_owned(), filters);
        }
    }

    /// Call this when the group has a new filter. A member that has passed a waiting message must
    /// read it again, and keep it for that filter.
    pub(in crate::delivery::group) fn read_again(&mut self) {
        self.queues.iter_mut().for_each(|queue| queue.position.read_again());
        self.generation += 1;
    }

    /// Lets the members decide again about the messages that were kept for the filters of a topic.
    pub(in crate::delivery::group) fn forget_filters(&mut self, topic: &str) {
        self.filters.remove(topic);
        self.unattended.remove(topic);
        self.queues.iter_mut().for_each(|queue| queue.position.forget_kept());
        self.generation += 1;
    }

    /// Whether a member has the filter with this identity.
    pub(in crate::delivery::group) fn has_filter(&self, topic: &str, identity: &str) -> bool {
        let mut filters = self.members.values().filter_map(|it| it.wants.topics.get(topic));
        filters.any(|filter| filter.identity() == identity)
    }

    /// Keeps no messages of a topic for members with a filter that left a moment ago.
    pub(in crate::delivery::group) fn forget_former(&mut self, topic: &str, identity: &str) {
        for former in &mut self.former {
            if former.topics.get(topic).is_some_and(|it| it.identity() == identity) {
                former.topics.remove(topic);
                former.interests.remove(topic);
            }
        }
        self.assign();
    }

    /// Records when the TTL of a message ends that a fetch has kept. Returns whether it has
    /// expired.
    pub(in crate::delivery::group) fn expire_kept(
        &mut self,
        queue_index: usize,
        offsets: &Range<u64>,
        ttl_end: Instant,
        now: Instant,
    ) -> bool {
        let queue = self.queues.get_mut(queue_index);
        queue.is_some_and(|queue| queue.position.expire_kept(offsets, ttl_end, now))
    }

    /// Records that an unacknowledged message is about to be skipped, because its TTL has ended.
    pub(in crate::delivery::group) fn count_expired(&mut self, known: Address) {
        let (queue_index, offset, _) = self.resolve(known);
        if let Some(queue) = self.queues.get_mut(queue_index) {
            queue.position.count_held_as_expired(offset);
        }
    }

    /// The filter for which a message of a topic waits, if no member wants the message. Returns one
    /// only once for a topic.
    pub(in crate::delivery::group) fn absent_filter(
        &mut self,
        topic: &str,
        message: &MessageView,
    ) -> Option<Filter> {
        let kept_for = self.filters.get(topic)?;
        if self.unattended.contains(topic) {
            return None;
        }
        let is_present = |kept: &Filter| self.filters_of(topic).any(|it| it.is_same(kept));
        let filter = kept_for.iter().find(|it| !is_present(it) && it.matches(message))?.clone();
        let is_wanted = self.filters_of(topic).any(|it| it.matches(message));
        (!is_wanted && self.unattended.insert(topic.to_owned())).then_some(filter)
    }

    /// The filters of the members for a topic, and of those that left a moment ago.
    fn filters_of(&self, topic: &str) -> impl Iterator<Item = &Filter> {
        let present = self.members.values().map(|member| &member.wants.topics);
        let all = present.chain(self.former.iter().map(|former| &former.topics));
        all.filter_map(move |topics| topics.get(topic))
    }

    /// Whether a member may get a message of the retry topic that was first in `topic`. It must
    /// subscribe to that topic. Its filter must want the message, unless no other member's filter
    /// does. Members that left a moment ago count, too, and the filters of [`Self::keep_for`].
    pub(in crate::delivery::group) fn is_for(
        &self,
        member: MemberId,
        topic: &str,
        message: &MessageView,
    ) -> bool {
        let own = self.members.get(&member).and_then(|member| member.wants.topics.get(topic));
        let mut all = self.filters_of(topic).chain(self.filters.get(topic).into_iter().flatten());
        own.is_some_and(|own| own.matches(message) || !all.any(|filter| filter.matches(message)))
    }

    /// Whether a member subscribes to a topic with a filter that does not want a message.
    pub(in crate::delivery::group) fn refuses(
        &self,
        member: MemberId,
        topic: &str,
        message: &MessageView,
    ) -> bool {
        let filter = self.members.get(&member).and_then(|member| member.wants.topics.get(topic));
        filter.is_some_and(|filter| !filter.matches(message))
    }
}
