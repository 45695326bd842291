//! Which messages in the queues are still needed under the rule `jobs`, and for whom.
//!
//! This follows from the offsets of groups and the units of queues. Only its record tells whether a
//! message has expired.

use std::ops::Range;
use std::sync::Arc;

use cairnlog_log::internals::{Removal, find_at};

use super::RetentionRules;
use super::expiry::{Expiry, WithoutGroup};
use crate::delivery::group::Groups;
use crate::delivery::group::backlog::is_of_program;
use crate::indexes::consume_queue::{ConsumeQueue, ConsumeQueues, Unit};
use crate::runtime::error::Result;
use crate::state::OffsetSet;
use crate::state::RetryQueue;
use crate::types::names::{
    DEAD_LETTER_TOPIC_PREFIX, LIGHT_QUEUE_PREFIX, RETRY_TOPIC_PREFIX, group_of_retries,
    is_store_topic,
};
use crate::writer::Writer;

/// For whom the store keeps messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Claimant {
    /// A group that has not finished them.
    Group(String),
    /// The group that has given them up, and has neither retried nor deleted them.
    DeadLetters(String),
    /// A group that may begin later. The topic has none, or one has left jobs for it.
    FutureGroup,
}

impl Claimant {
    pub(super) fn group(&self) -> Option<&str> {
        match self {
            Self::Group(group) | Self::DeadLetters(group) => Some(group),
            Self::FutureGroup => None,
        }
    }
}

/// The messages of one queue that one claimant needs.
#[derive(Debug)]
pub(super) struct Claim {
    pub(super) queue: Arc<ConsumeQueue>,
    pub(super) claimant: Claimant,
    /// Their queue offsets, sorted.
    ranges: Vec<Range<u64>>,
    /// The queue offset of the first message that a consumer has, and that cannot move.
    running: Option<u64>,
    /// The end of the queue when the claim was made.
    pub(super) end: u64,
    pub(super) expiry: Expiry,
}

impl Claim {
    pub(super) fn count(&self) -> u64 {
        self.ranges.iter().map(|range| range.end - range.start).sum()
    }

    /// Reads the message of a unit only if it can expire.
    pub(super) fn has_expired(&self, writer: &Writer, unit: &Unit) -> bool {
        self.expiry.can_come()
            && find_at(writer.log.files(), unit.physical_offset)
                .is_some_and(|message| self.expiry.cause(writer, &message).is_some())
    }

    /// The units of the messages that begin before a physical offset.
    pub(super) fn units(&self, end: u64) -> impl Iterator<Item = Result<Unit>> {
        let units = self.ranges.iter().flat_map(|range| self.queue.units(range.clone()));
        // Several ranges can be in one inner batch.
        let mut last = None;
        units
            .take_while(move |unit| !unit.as_ref().is_ok_and(|it| it.physical_offset >= end))
            .filter(move |unit| {
                !unit.as_ref().is_ok_and(|it| last.replace(it.index) == Some(it.index))
            })
    }
}

/// A queue with messages in the files in question.
#[derive(Debug)]
pub(super) struct ClaimedQueue {
    pub(super) queue: Arc<ConsumeQueue>,
    pub(super) claims: Vec<Claim>,
}

/// The queues of a store, and the groups that consume them.
#[derive(Clone, Copy)]
pub(super) struct Queued<'a> {
    pub(super) writer: &'a Writer,
    pub(super) queues: &'a ConsumeQueues,
    pub(super) groups: &'a Groups,
    pub(super) rules: &'a RetentionRules,
}

impl Queued<'_> {
    /// The queues that have messages before a physical offset, with their claims.
    pub(super) fn claims_before(&self, end: u64) -> Result<Vec<ClaimedQueue>> {
        let known = self.groups.names();
        let mut found = Vec::new();
        for queue in self.queues.all() {
            let range = queue.range();
            if is_store_topic(queue.topic())
                || range.is_empty()
                || end < u64::MAX
                    && physical_offset(&queue, range.start)?.is_some_and(|first| first >= end)
            {
                continue;
            }
            let consumers = self.groups.consumers_of(queue.topic());
            let mut claimants = claimants(queue.topic(), &consumers, &known);
            if !consumers.is_empty() && self.groups.offsets.has_waiting_leftovers(queue.topic()) {
                claimants.push(Claimant::FutureGroup);
            }
            let claims = claimants
                .into_iter()
                .map(|claimant| self.claim(&queue, claimant))
                .collect::<Result<_>>()?;
            found.push(ClaimedQueue { queue, claims });
        }
        Ok(found)
    }

    fn claim(&self, queue: &Arc<ConsumeQueue>, claimant: Claimant) -> Result<Claim> {
        let topic = queue.topic();
        let queue_id = queue.queue_id();
        let mut unneeded = self.writer.jobs()?.revoked_in(topic, queue_id)?;
        let all = queue.range();
        let mut running = None;
        let now = self.writer.clock.now();
        let mut needed = OffsetSet::from(all.clone());
        if let Some(group) = claimant.group() {
            let is_orderly = self.is_orderly(group, queue);
            self.groups.with_queue(group, topic, queue_id, |position| {
                // A revoked job gets no copy. Without its file, a failure would lead to a retry.
                let is_revoked = |index| unneeded.iter().any(|it| it.contains(&index));
                let is_pin = |run: &Range<u64>| {
                    run.end > all.start
                        && (is_orderly
                            || position.is_pinned(run.start, now)
                            || is_revoked(run.start))
                };
                running =
                    position.running().into_iter().find(is_pin).map(|run| run.start.max(all.start));
                unneeded.push(0..position.next());
                unneeded.extend(position.done());
            });
        } else {
            needed = self.groups.offsets.waiting_for_group(topic, queue_id, all.clone());
        }
        let expiry = self.expiry(queue, &claimant);
        let ranges = needed.difference(&unneeded.into_iter().collect()).runs().collect();
        Ok(Claim { queue: Arc::clone(queue), claimant, ranges, running, end: all.end, expiry })
    }

    fn expiry(&self, queue: &ConsumeQueue, claimant: &Claimant) -> Expiry {
        let topic = queue.topic();
        let offsets = &self.groups.offsets;
        match claimant {
            Claimant::Group(_) => Expiry::Never,
            _ if topic.starts_with(DEAD_LETTER_TOPIC_PREFIX) => {
                self.rules.dead_letters_ms.map_or(Expiry::Never, Expiry::OfDeadLetters)
            }
            _ => Expiry::WithoutGroup(WithoutGroup {
                unconsumed_ms: self.rules.unconsumed_ms,
                results_ms: self.rules.results_ms,
                has_jobs: is_of_program(topic)
                    && !self.groups.settings().has_only_broadcasts(topic, offsets),
                taken: offsets.taken_leftovers(topic, queue.queue_id()),
            }),
        }
    }

    /// Blocks the removal if a message of a claim before a physical offset cannot move.
    pub(super) fn check_movable(&self, claim: &Claim, end: u64) -> Result<Removal> {
        let topic = claim.queue.topic();
        let Some(group) = claim.claimant.group() else {
            return Ok(Removal::Allowed);
        };
        let running = claim.running.map(|index| physical_offset(&claim.queue, index));
        if running.transpose()?.flatten().is_some_and(|offset| offset < end) {
            return Ok(Removal::Blocked(is_running(group, topic)));
        }
        let Some(reason) = self.reason_not_to_move(claim) else { return Ok(Removal::Allowed) };
        let has_message = claim.units(end).next().transpose()?.is_some();
        Ok(if has_message { Removal::Blocked(reason) } else { Removal::Allowed })
    }

    /// Whether a group consumes the jobs of a queue in order.
    pub(super) fn is_orderly(&self, group: &str, queue: &ConsumeQueue) -> bool {
        let offsets = &self.groups.offsets;
        match self.groups.settings().retry_queue(queue.topic(), queue.queue_id()) {
            Some(RetryQueue::Moved { topic, .. }) => offsets.is_orderly(group, &topic),
            _ => offsets.is_orderly(group, queue.topic()),
        }
    }

    /// Whether the copies of the jobs of a queue get a queue of their own.
    fn can_keep_order(&self, group: &str, queue: &ConsumeQueue) -> bool {
        let retry_topic = format!("{RETRY_TOPIC_PREFIX}{group}");
        queue.topic() == retry_topic
            || group_of_retries(queue.topic()).is_none()
                && self.groups.settings().can_have_moved_queue(
                    &retry_topic,
                    queue.topic(),
                    queue.queue_id(),
                )
    }

    /// Why the claimant must find its messages where they are. Takes no lock of a group.
    pub(super) fn reason_not_to_move(&self, claim: &Claim) -> Option<String> {
        let topic = claim.queue.topic();
        let Claimant::Group(group) = &claim.claimant else {
            return None;
        };
        let offsets = &self.groups.offsets;
        let is_own = group_of_retries(topic) == Some(group);
        let kind =
            if self.is_orderly(group, &claim.queue) && !self.can_keep_order(group, &claim.queue) {
                "is orderly"
            } else if !is_own && !offsets.has_begun(group, topic) {
                // Such a program commits offsets, and does not read a retry topic.
                "has had no consumer"
            } else {
                return None;
            };
        Some(format!("group {group} {kind}, and has not finished a job of topic {topic}"))
    }
}

pub(super) fn claims(queues: &[ClaimedQueue]) -> impl Iterator<Item = &Claim> {
    queues.iter().flat_map(|queue| &queue.claims)
}

/// Blocks the removal if a message of any claim before a physical offset cannot move.
pub(super) fn check_all_movable(
    queued: Queued<'_>,
    queues: &[ClaimedQueue],
    end: u64,
) -> Result<Removal> {
    for claim in claims(queues) {
        if let Removal::Blocked(reason) = queued.check_movable(claim, end)? {
            return Ok(Removal::Blocked(reason));
        }
    }
    Ok(Removal::Allowed)
}

pub(super) fn is_running(group: &str, topic: &str) -> String {
    format!("a job of topic {topic} is running in group {group}")
}

/// For whom the messages of a topic are kept. `known` are all groups of the store.
fn claimants(topic: &str, consumers: &[String], known: &[String]) -> Vec<Claimant> {
    let owner = |name: Option<&str>| known.iter().find(|group| name == Some(group)).cloned();
    let of_dead_letters = || owner(topic.strip_prefix(DEAD_LETTER_TOPIC_PREFIX));
    let own = owner(group_of_retries(topic)).map(Claimant::Group);
    let own = own.or_else(|| of_dead_letters().map(Claimant::DeadLetters));
    let is_other = |group: &&String| own.as_ref().and_then(Claimant::group) != Some(group);
    let mut claimants: Vec<_> =
        consumers.iter().filter(is_other).cloned().map(Claimant::Group).collect();
    claimants.extend(own);
    // The messages of a light queue belong to another topic, and are kept for that.
    if claimants.is_empty() && !topic.starts_with(LIGHT_QUEUE_PREFIX) {
        claimants.push(Claimant::FutureGroup);
    }
    claimants
}

/// The physical offset of the message at a queue offset. `None` if the queue has a gap there.
fn physical_offset(queue: &ConsumeQueue, index: u64) -> Result<Option<u64>> {
    Ok(queue.units(index..index + 1).next().transpose()?.map(|unit| unit.physical_offset))
}
