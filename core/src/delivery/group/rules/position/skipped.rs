//! Remembers which messages the group has skipped, because their TTL had ended or because they were
//! deleted. The offsets alone only say that they are done.

use std::ops::Range;

use super::{MessageState, Position};
use crate::state::Counts;

/// The most runs of neighbouring messages that are remembered for each reason.
const MAX_RUNS: usize = 256;

/// What a group remembers of one message. `None` says that it no longer knows.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Skipped {
    /// For a message whose TTL has ended: whether the group has skipped it, or will do so.
    pub(crate) has_expired: Option<bool>,
    /// For a message that is done: whether it was deleted.
    pub(crate) was_deleted: Option<bool>,
}

/// The last runs of messages, each with its first queue offset and its number of messages. A run
/// without messages says that others were forgotten, all of them before its offset.
#[derive(Debug, Clone, Default)]
pub(super) struct SkippedRuns(pub(super) Vec<(u64, i32)>);

impl SkippedRuns {
    fn add(&mut self, mut offsets: Range<u64>) {
        while !offsets.is_empty() {
            let count = i32::try_from(offsets.end - offsets.start).unwrap_or(i32::MAX);
            match self.0.last_mut() {
                Some(last) if run_of(last).end == offsets.start && last.1 <= i32::MAX - count => {
                    last.1 += count;
                }
                _ => self.0.push((offsets.start, count)),
            }
            offsets.start += u64::from(count.unsigned_abs());
        }
        if self.0.len() > MAX_RUNS + 1 {
            let forgotten = self.0.drain(..self.0.len() - MAX_RUNS).map(|run| run_of(&run).end);
            let before = forgotten.max().unwrap_or(0);
            self.0.insert(0, (before, 0));
        }
    }

    /// `None` if that may be forgotten.
    fn contains(&self, offset: u64) -> Option<bool> {
        let is_known = self.0.iter().any(|run| run_of(run).contains(&offset));
        let may_be_forgotten = self.0.iter().any(|(before, count)| *count == 0 && offset < *before);
        (is_known || !may_be_forgotten).then_some(is_known)
    }
}

impl Position {
    /// Call this before the messages are marked as done.
    pub(super) fn count_expired(&mut self, offsets: &Range<u64>) {
        self.expired.add(offsets.clone());
        if let Some(live) = &mut self.live {
            live.store_counts(Counts::Expired, &self.expired.0);
        }
    }

    /// Like [`Self::count_expired`], for an unacknowledged message.
    pub(in crate::delivery::group) fn count_held_as_expired(&mut self, offset: u64) {
        if let Some(end) = self.unacknowledged.get(offset).map(|message| message.end) {
            self.count_expired(&(offset..end));
        }
    }

    /// Like [`Self::skip`], and remembers the messages as deleted.
    pub(in crate::delivery::group) fn delete(&mut self, offsets: Range<u64>) -> u64 {
        self.read_to(offsets.end);
        self.waiting.all().runs_in(offsets.clone()).for_each(|run| self.deleted.add(run));
        if let Some(live) = &mut self.live {
            live.store_counts(Counts::Deleted, &self.deleted.0);
        }
        self.skip(offsets)
    }

    /// Deletes the messages in a range that have failed in an orderly queue, and run again. Their
    /// attempts continue. Returns their number.
    pub(in crate::delivery::group) fn delete_retried(&mut self, offsets: &Range<u64>) -> u64 {
        let is_meant =
            |it: &Range<u64>| offsets.contains(&(it.end - 1)) && self.attempts_of(it) > 0;
        let mut count = 0;
        for run in self.running().filter(is_meant).collect::<Vec<_>>() {
            let message = self.unacknowledged.get_mut(run.start);
            let Some(message) = message.filter(|it| !it.is_retry_pending) else { continue };
            message.is_deleted = true;
            count += run.end - run.start;
            self.deleted.add(run.clone());
            if let Some(live) = &mut self.live {
                live.store_counts(Counts::Deleted, &self.deleted.0);
            }
            self.save_done(run);
        }
        count
    }

    /// Whether a running message was deleted.
    pub(in crate::delivery::group) fn is_deleted(&self, offset: u64) -> bool {
        self.unacknowledged.get(offset).is_some_and(|message| message.is_deleted)
    }

    pub(in crate::delivery::group) fn skipped(&self, offset: u64) -> Skipped {
        let has_expired = match self.state(offset) {
            MessageState::Ready => Some(self.can_expire(&(offset..offset + 1))),
            MessageState::Running => Some(false),
            MessageState::Done => self.expired.contains(offset),
        };
        Skipped { has_expired, was_deleted: self.deleted.contains(offset) }
    }

    /// A message that was delivered does not expire.
    pub(super) fn can_expire(&self, offsets: &Range<u64>) -> bool {
        !self.history.was_delivered(offsets.start) && self.attempts_of(offsets) == 0
    }
}

fn run_of((start, count): &(u64, i32)) -> Range<u64> {
    *start..start.saturating_add(count.unsigned_abs().into())
}
