//! Moves the messages that are still needed out of the oldest log file, under the rule `jobs`.
//! `delivery/group/moves/` says where their copies go.
//!
//! A queue of a retry topic keeps its order: its old jobs move first, and the rest of it with them.

use cairnlog_log::MessageView;
use cairnlog_log::internals::{Caller, Removal};

use super::claims::{Claim, Claimant, ClaimedQueue, Queued, check_all_movable, is_running};
use super::expiry::Cause;
use crate::collections::{OrderedMap, Sort};
use crate::delivery::group::MessageState;
use crate::delivery::group::moves::{Bookmark, append_to_own_queue, read_to_move};
use crate::delivery::group::rules::record::queue_offsets;
use crate::files::clock::HeldClock;
use crate::files::mapped::MappedFile;
use crate::indexes::consume_queue::Unit;
use crate::runtime::error::Result;
use crate::types::names::is_retry_topic;
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;

/// The most messages that move while the groups are locked.
const MESSAGES_PER_BATCH: usize = if cfg!(test) { 3 } else { 128 };
/// A batch also ends after this many bytes.
const BYTES_PER_BATCH: u64 = 1 << 20;
/// The most bytes in later files that move only to keep the order of a queue. They free nothing, so
/// they must not take the room that retention needs.
const REST_BYTES: u64 = 16 << 20;

/// A message of a claim. The record is absent if it needs no copy.
type Item = (Unit, Option<MessageView>);

/// The move of the messages of one file.
pub(super) struct Move<'a> {
    queued: Queued<'a>,
    /// Where the file ends.
    end: u64,
    /// Whether the [`Bookmark`] names this move.
    has_bookmark: bool,
    queues: Vec<ClaimedQueue>,
    /// The number of messages that have expired, by topic and cause.
    expired: OrderedMap<(String, Cause), u64>,
}

impl<'a> Move<'a> {
    pub(super) fn new(queued: Queued<'a>, file: &MappedFile) -> Self {
        let queues = Default::default();
        let expired = Default::default();
        Self { queued, end: file.end(), has_bookmark: false, queues, expired }
    }

    /// Moves all that is needed, and makes that durable. Otherwise returns why the file must stay.
    pub(super) fn copy(&mut self) -> Result<Removal> {
        let Queued { writer, groups, .. } = self.queued;
        let mut queues = self.queued.claims_before(self.end)?;
        queues.order_by(|queue| !is_retry_topic(queue.queue.topic()));
        if let Removal::Blocked(reason) = check_all_movable(self.queued, &queues, self.end)? {
            return Ok(Removal::Blocked(reason));
        }
        for queue in &queues {
            for claim in &queue.claims {
                if let Removal::Blocked(reason) = self.copy_claim(queue, claim)? {
                    return Ok(Removal::Blocked(reason));
                }
            }
        }
        self.queues = queues;
        // A job also counts as done because its retry or its dead letter is in the log.
        writer.log.pending_flush(Caller::WaitsHere)?.wait()?;
        // Groups continue after a removed file in any case. But only the saved offsets tell which
        // copies wait beside the groups of their topic.
        let has_leftovers = |queue: &ClaimedQueue| {
            let waits = |claim: &Claim| claim.claimant == Claimant::FutureGroup;
            queue.claims.len() > 1 && queue.claims.iter().any(waits)
        };
        let saved = groups.persist();
        if self.queues.iter().any(has_leftovers) { saved } else { unless_full(saved) }
            .map(|()| Removal::Allowed)
    }

    /// Lets the queues begin after the file, so that a new group gets none of its messages. Returns
    /// false if a group has begun since [`Self::copy`], and may need some.
    pub(super) fn hide(&self) -> Result<bool> {
        for queue in &self.queues {
            let hide = || queue.queue.find_min(self.end);
            if self.while_unchanged(queue, hide).transpose()?.is_none() {
                return Ok(false);
            }
            let queue = &queue.queue;
            let offsets = &self.queued.groups.offsets;
            offsets.end_wait(
                None,
                queue.topic(),
                queue.queue_id(),
                &(0..queue.range().start).into(),
            );
        }
        Ok(true)
    }

    /// Calls `work` while no group can begin, unless one has begun since the claims were found.
    fn while_unchanged<T>(&self, queue: &ClaimedQueue, work: impl FnOnce() -> T) -> Option<T> {
        let groups = self.queued.groups;
        let topic = queue.queue.topic();
        let claimants = || queue.claims.iter().filter_map(|claim| claim.claimant.group());
        let is_unchanged =
            || groups.consumers_of(topic).iter().all(|group| claimants().any(|it| it == group));
        // This names no group, because only the lock is needed.
        groups.with_queue("", topic, 0, |_| is_unchanged().then(work))
    }

    /// The physical offset before which the messages of a claim move.
    fn end_for(&self, claim: &Claim) -> Result<u64> {
        if !is_retry_topic(claim.queue.topic())
            || !matches!(claim.claimant, Claimant::Group(_))
            || self.queued.writer.space.is_refusing()
            || claim.units(self.end).next().is_none()
        {
            return Ok(self.end);
        }
        let mut rest_bytes = 0;
        for unit in claim.units(u64::MAX) {
            let unit = unit?;
            if unit.physical_offset >= self.end {
                rest_bytes += u64::from(unit.size_bytes);
            }
            if rest_bytes > REST_BYTES
                || self.queued.writer.space.check_outcomes(rest_bytes).is_err()
            {
                return Ok(self.end);
            }
        }
        Ok(u64::MAX)
    }

    /// Whether all jobs of a claim must move at once, because they go to the end of their own
    /// orderly queue.
    fn moves_whole(&self, claim: &Claim) -> bool {
        let Claimant::Group(group) = &claim.claimant else { return false };
        is_retry_topic(claim.queue.topic()) && self.queued.is_orderly(group, &claim.queue)
    }

    fn copy_claim(&mut self, queue: &ClaimedQueue, claim: &Claim) -> Result<Removal> {
        let end = self.end_for(claim)?;
        let is_one_batch = self.moves_whole(claim);
        let mut units = claim.units(end).peekable();
        if is_one_batch
            && units.peek().is_some()
            && claim.units(u64::MAX).any(|unit| unit.is_ok_and(|it| it.physical_offset >= end))
        {
            let topic = claim.queue.topic();
            return Ok(Removal::Blocked(format!(
                "the jobs of topic {topic} have no room to move in order"
            )));
        }
        while units.peek().is_some() {
            let mut items = Vec::new();
            let mut bytes = 0;
            let mut expired = OrderedMap::<Cause, u64>::new();
            while (is_one_batch || items.len() < MESSAGES_PER_BATCH && bytes < BYTES_PER_BATCH)
                && let Some(unit) = units.next().transpose()?
            {
                let writer = self.queued.writer;
                let mut message = read_to_move(writer, PhysicalOffset::new(unit.physical_offset))?;
                if let Some(cause) = message.as_ref().and_then(|it| claim.expiry.cause(writer, it))
                {
                    message = None;
                    *expired.entry(cause).or_default() += u64::from(unit.messages);
                }
                bytes += u64::from(unit.size_bytes);
                items.push((unit, message));
            }
            let Queued { writer, groups, .. } = self.queued;
            let topic = claim.queue.topic();
            if items.iter().any(|(_, message)| message.is_some()) {
                self.save_bookmark()?;
                if !matches!(claim.claimant, Claimant::Group(_)) {
                    let log_end = writer.log.files().published();
                    unless_full(groups.expect_copies(topic, claim.claimant.group(), log_end))?;
                }
            }
            let mut in_own_queue = Vec::new();
            let outcome = self.copy_batch(queue, claim, items, &mut in_own_queue);
            groups.pass_repeats(topic, &in_own_queue);
            match outcome {
                Ok(Removal::Allowed) => {}
                Err(error) if is_too_large(error.status()) => {
                    return Ok(Removal::Blocked(format!(
                        "a message of topic {topic} cannot move: {error}"
                    )));
                }
                stays => return stays,
            }
            for (cause, count) in expired {
                *self.expired.entry((topic.to_owned(), cause)).or_default() += count;
            }
        }
        Ok(Removal::Allowed)
    }

    /// Copies some messages and ends their originals. Otherwise returns why the file must stay.
    /// `in_own_queue` gets the copies that other groups must pass, also after an error.
    fn copy_batch(
        &self,
        queue: &ClaimedQueue,
        claim: &Claim,
        mut items: Vec<Item>,
        in_own_queue: &mut Vec<AppendResult>,
    ) -> Result<Removal> {
        let writer = self.queued.writer;
        // The job table stays locked, so that no job is cancelled between this test and its copy.
        writer.jobs()?.with(|table| {
            for (_, message) in &mut items {
                if message.as_ref().map_or(Ok(false), |it| table.is_revoked(&it.record()))? {
                    *message = None;
                }
            }
            let clock = writer.clock_steps.hold();
            if let Some(group) = claim.claimant.group() {
                if self.moves_whole(claim) {
                    return self.copy_whole(group, claim, &items);
                }
                return self.copy_for_group(group, claim, &items, &clock, in_own_queue);
            }
            let copy = || {
                items.iter().try_fold(None, |last, (unit, message)| -> Result<_> {
                    let copy = message.as_ref().map(|it| append_to_own_queue(writer, &clock, it));
                    let appended = copy.transpose()?;
                    claim.queue.begin_at(unit.index_end());
                    self.queued.groups.offsets.move_leftover(
                        claim.queue.topic(),
                        claim.queue.queue_id(),
                        unit.index..unit.index_end(),
                        appended.as_ref().map(queue_offsets).unwrap_or_default(),
                    );
                    in_own_queue.extend(appended);
                    Ok(appended.or(last))
                })
            };
            match self.while_unchanged(queue, copy).transpose()? {
                None => Ok(Removal::Blocked(format!(
                    "a group has begun with topic {}",
                    claim.queue.topic()
                ))),
                Some(None) => Ok(Removal::Allowed),
                Some(Some(last)) => writer
                    .keep_file_in_rebuilds(table, last, clock.now_ms)
                    .map(|()| Removal::Allowed),
            }
        })
    }

    /// Copies the messages that are still unfinished, and marks them as done.
    fn copy_for_group(
        &self,
        group: &str,
        claim: &Claim,
        items: &[Item],
        clock: &HeldClock<'_>,
        in_own_queue: &mut Vec<AppendResult>,
    ) -> Result<Removal> {
        let Queued { writer, groups, .. } = self.queued;
        let topic = claim.queue.topic();
        let now = writer.clock.now();
        groups.with_queue(group, topic, claim.queue.queue_id(), |position| {
            if let Some(reason) = self.queued.reason_not_to_move(claim) {
                return Ok(Removal::Blocked(reason));
            }
            let is_orderly = self.queued.is_orderly(group, &claim.queue);
            for (unit, message) in items {
                let indexes = unit.index..unit.index_end();
                let has = |state| indexes.clone().any(|index| position.state(index) == state);
                if unit.physical_offset >= self.end && has(MessageState::Running) {
                    continue;
                }
                let is_job = message.is_some() && matches!(claim.claimant, Claimant::Group(_));
                let is_running_job = is_job && position.state(unit.index) == MessageState::Running;
                if has(MessageState::Running)
                    && (!is_running_job || is_orderly || position.is_pinned(unit.index, now))
                {
                    return Ok(Removal::Blocked(is_running(group, topic)));
                }
                let is_needed = is_running_job || has(MessageState::Ready);
                let needed = if is_needed { message.as_ref() } else { None };
                match (needed, &claim.claimant) {
                    (None, _) => {}
                    (Some(copy), _) if groups.is_repeat(group, copy) => {}
                    (Some(job), Claimant::Group(_)) => {
                        position.move_forward(writer, unit.index, job)?
                    }
                    (Some(letter), _) => {
                        in_own_queue.push(append_to_own_queue(writer, clock, letter)?);
                        claim.queue.begin_at(indexes.end);
                    }
                }
                position.finish(indexes);
            }
            Ok(Removal::Allowed)
        })
    }

    /// Like [`Self::copy_for_group`], for a claim that [moves whole](Self::moves_whole).
    fn copy_whole(&self, group: &str, claim: &Claim, items: &[Item]) -> Result<Removal> {
        let Queued { writer, groups, .. } = self.queued;
        let topic = claim.queue.topic();
        groups.with_queue(group, topic, claim.queue.queue_id(), |position| {
            if !position.running().is_empty() {
                return Ok(Removal::Blocked(is_running(group, topic)));
            }
            if writer.topics.end_of(topic, claim.queue.queue_id()) > claim.end {
                return Ok(Removal::Blocked(format!("topic {topic} has just got another job")));
            }
            let ready =
                items.iter().filter(|(unit, _)| position.state(unit.index) == MessageState::Ready);
            let jobs: Vec<_> = ready.filter_map(|(_, job)| job.as_ref()).collect();
            position.move_in_order(writer, &jobs)?;
            for (unit, _) in items {
                position.finish(unit.index..unit.index_end());
            }
            Ok(Removal::Allowed)
        })
    }

    /// Saves durably where the copies begin, before the first one is appended.
    fn save_bookmark(&mut self) -> Result<()> {
        if self.has_bookmark {
            return Ok(());
        }
        let log = self.queued.writer.log.files();
        // A record begins there, also after a power failure has cut the log.
        let copies_from = log.published() / log.file_size_bytes() * log.file_size_bytes();
        Bookmark { moved_before: self.end, copies_from }.save(self.queued.queues)?;
        self.has_bookmark = true;
        Ok(())
    }
}

impl Drop for Move<'_> {
    /// Logs the messages that have expired. They are gone also if the file stays.
    fn drop(&mut self) {
        for ((topic, cause), count) in &self.expired {
            if let Some(what) = cause.warning() {
                tracing::warn!(topic, count, "{what}");
            }
        }
    }
}

/// Ignores a full disk, because only removing files can make room.
fn unless_full(saved: Result<()>) -> Result<()> {
    match saved {
        Err(error) if error.status() == Status::DiskFull => Ok(()),
        saved => saved,
    }
}

fn is_too_large(status: Status) -> bool {
    matches!(status, Status::PropertiesTooLarge | Status::MessageTooLarge | Status::TopicTooLong)
}
