//! Remembers which messages the group has skipped because their TTL had ended. The offsets alone
//! only say that they are done.

use std::ops::Range;

use super::{MessageState, Position};
use crate::files::state::Counts;

/// The most runs of neighbouring messages that are remembered.
const MAX_RUNS: usize = 256;

impl Position {
    /// Call this before the messages are marked as done.
    pub(super) fn note_expired(&mut self, offsets: &Range<u64>) {
        let count = i32::try_from(offsets.end - offsets.start).unwrap_or(i32::MAX);
        match self.expired.last_mut() {
            Some(last) if run_of(last).end == offsets.start && last.1 <= i32::MAX - count => {
                last.1 += count;
            }
            _ => {
                self.expired.drain(..self.expired.len().saturating_sub(MAX_RUNS - 1));
                self.expired.push((offsets.start, count));
            }
        }
        if let Some(live) = &mut self.live {
            live.store_counts(Counts::Expired, &self.expired);
        }
    }

    /// Like [`Self::note_expired`], for an unacknowledged message.
    pub(in crate::delivery::group) fn note_held_as_expired(&mut self, offset: u64) {
        if let Some(end) = self.unacknowledged.get(offset).map(|message| message.end) {
            self.note_expired(&(offset..end));
        }
    }

    /// Whether the group has skipped a message whose TTL has ended, or will do so.
    pub(in crate::delivery::group) fn has_expired(&self, offset: u64) -> bool {
        match self.state(offset) {
            MessageState::Ready => self.can_expire(&(offset..offset + 1)),
            MessageState::Running => false,
            MessageState::Done => self.expired.iter().any(|run| run_of(run).contains(&offset)),
        }
    }

    /// A message that was delivered does not expire.
    pub(super) fn can_expire(&self, offsets: &Range<u64>) -> bool {
        !self.history.was_delivered(offsets.start) && self.attempts_of(offsets) == 0
    }
}

fn run_of((start, count): &(u64, i32)) -> Range<u64> {
    *start..start.saturating_add(count.unsigned_abs().into())
}
