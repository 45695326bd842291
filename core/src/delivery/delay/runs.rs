//! Which messages of a delay level still wait.
//!
//! The messages in the queue of a level are usually in the order of their due times. Three kinds
//! of messages break this order: those that were stored while the level had another delay, those
//! that were appended again, and those whose time has moved with the clock. So the queue is divided
//! into runs. Within a run, each message is due after the one before it, or at most a moment
//! earlier. Messages of a run are delivered one after the other, and no run waits for another.
#![allow(clippy::single_range_in_vec_init, reason = "most levels have a single run")]

use std::ops::Range;

/// A message joins the run of the message before it even if it is due this much earlier. Otherwise
/// many messages that are appended again at once would make thousands of runs, because each due
/// time may be a few milliseconds off.
const MOMENT_MS: i64 = 100;

/// The queue offsets of the waiting messages, as ascending runs. Messages in no run are done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Runs {
    /// Never empty. New messages join the last run, which may be empty.
    runs: Vec<Range<u64>>,
    /// The latest due time in the last run.
    last_due_ms: i64,
}

impl Runs {
    /// No message waits. The next message will have this queue offset.
    pub(super) fn from(next: u64) -> Self {
        Self { runs: vec![next..next], last_due_ms: i64::MIN }
    }

    /// The runs that the state file has. `None` if they are not ascending.
    pub(super) fn noted(runs: Vec<Range<u64>>, last_due_ms: i64) -> Option<Self> {
        let ascending = runs.is_sorted_by(|one, other| one.end <= other.start)
            && runs.iter().all(|run| run.start <= run.end);
        (!runs.is_empty() && ascending).then_some(Self { runs, last_due_ms })
    }

    /// The queue offset that the next message will have.
    pub(super) fn end(&self) -> u64 {
        self.runs.last().map_or(0, |last| last.end)
    }

    /// The queue offset of the first waiting message, or [`Self::end`]. Everything before it is
    /// done.
    pub(super) fn first(&self) -> u64 {
        self.runs.iter().find(|run| !run.is_empty()).map_or(self.end(), |run| run.start)
    }

    /// Adds the next message.
    pub(super) fn push(&mut self, due_ms: i64) {
        let end = self.end();
        let breaks_order = due_ms < self.last_due_ms.saturating_sub(MOMENT_MS);
        self.last_due_ms = if breaks_order { due_ms } else { self.last_due_ms.max(due_ms) };
        match self.runs.last_mut() {
            Some(last) if !breaks_order || last.is_empty() => last.end = end + 1,
            _ => self.runs.push(end..end + 1),
        }
    }

    /// Skips queue offsets without a message, up to `end`.
    pub(super) fn skip_to(&mut self, end: u64) {
        if let Some(last) = self.runs.last_mut()
            && last.end < end
        {
            last.end = end;
        }
    }

    pub(super) fn all(&self) -> &[Range<u64>] {
        &self.runs
    }

    /// The runs that still have messages. The last one is empty if the messages after the others
    /// are done.
    pub(super) fn waiting(&self) -> Vec<Range<u64>> {
        let mut waiting: Vec<_> = self.runs.iter().filter(|run| !run.is_empty()).cloned().collect();
        if waiting.last().is_none_or(|last| last.end < self.end()) {
            waiting.push(self.end()..self.end());
        }
        waiting
    }

    /// Whether a message is in a run, or has not been added yet.
    pub(super) fn waits(&self, index: u64) -> bool {
        let at = self.runs.partition_point(|run| run.end <= index);
        self.runs.get(at).is_none_or(|run| run.contains(&index))
    }

    /// Removes a message that is done. This may divide its run.
    pub(super) fn remove(&mut self, index: u64) {
        let at = self.runs.partition_point(|run| run.end <= index);
        let Some(run) = self.runs.get_mut(at).filter(|run| run.contains(&index)) else {
            return;
        };
        if run.start == index {
            run.start += 1;
            return;
        }
        let rest = index + 1..run.end;
        run.end = index;
        self.runs.insert(at + 1, rest);
    }

    /// Lets a run begin at a queue offset, so that its message waits for none before it.
    pub(super) fn split_at(&mut self, index: u64) {
        let at = self.runs.partition_point(|run| run.end <= index);
        if let Some(run) = self.runs.get_mut(at).filter(|run| run.start < index) {
            let rest = index..std::mem::replace(&mut run.end, index);
            self.runs.insert(at + 1, rest);
        }
    }

    /// Sets the queue offset at which run number `at` continues.
    pub(super) fn advance(&mut self, at: usize, next: u64) {
        if let Some(run) = self.runs.get_mut(at) {
            debug_assert!((run.start..=run.end).contains(&next), "{next} is not in {run:?}");
            run.start = next.clamp(run.start, run.end);
        }
    }

    /// Forgets everything before a queue offset. Returns how many of these messages still waited.
    pub(super) fn forget_before(&mut self, start: u64) -> u64 {
        let mut forgotten = 0;
        for run in &mut self.runs {
            let next = start.clamp(run.start, run.end);
            forgotten += next - run.start;
            run.start = next;
        }
        if self.end() < start {
            *self = Self { runs: vec![start..start], ..*self };
        }
        forgotten
    }

    /// Removes the runs that are done, except the last one.
    pub(super) fn tidy(&mut self) {
        let end = self.end();
        self.runs.retain(|run| !run.is_empty() || run.end == end);
        debug_assert!(self.runs.is_sorted_by(|one, other| one.end <= other.start), "{self:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A message that is due before the one in front of it begins a run, and does not wait for
    /// others.
    #[test]
    fn an_earlier_due_time_begins_a_run() {
        let mut runs = Runs::from(5);
        for due_s in [10, 10, 30, 20, 40, 35] {
            if due_s == 30 {
                runs.skip_to(8);
            }
            runs.push(due_s * 1000);
        }
        assert_eq!(runs.all(), [5..9, 9..11, 11..12]);
        runs.advance(1, 11);
        runs.advance(2, 12);
        runs.tidy();
        assert_eq!((runs.first(), runs.end()), (5, 12));
        assert_eq!(runs.waiting(), [5..9, 12..12]);
        runs.push(1);
        assert_eq!(runs.waiting(), [5..9, 12..13]);
        let noted = Runs::noted(runs.waiting(), 1).unwrap();
        assert_eq!((noted.first(), noted.end()), (5, 13));
        runs.advance(0, 9);
        assert_eq!(runs.first(), 12);
        runs.advance(1, 13);
        assert_eq!((runs.first(), runs.waiting()), (13, vec![13..13]));
    }

    /// Messages that are each due a little earlier than the one before stay in one run.
    #[test]
    fn a_moment_makes_no_run() {
        let mut runs = Runs::from(0);
        for due_ms in [1000, 990, 1010, 920, 909, 850] {
            runs.push(due_ms);
        }
        assert_eq!(runs.all(), [0..4, 4..6]);
    }

    /// If the clock is set, messages can be delivered before others of their run.
    #[test]
    fn each_message_can_be_done_alone() {
        let mut runs = Runs::from(0);
        (0..10).for_each(|_| runs.push(0));
        for index in [0, 4, 5, 9, 9, 10] {
            runs.remove(index);
        }
        runs.tidy();
        assert_eq!(runs.waiting(), [1..4, 6..9, 10..10]);
        runs.push(0);
        assert_eq!(runs.waiting(), [1..4, 6..9, 10..11]);
        assert_eq!(runs.forget_before(8), 5);
        assert_eq!((runs.first(), runs.end()), (8, 11));
    }

    #[test]
    fn what_retention_removed_is_forgotten() {
        let mut runs = Runs::from(0);
        for due_s in [5, 6, 1, 2] {
            runs.push(due_s * 1000);
        }
        assert_eq!(runs.forget_before(3), 3);
        assert_eq!(runs.waiting(), [3..4]);
        assert_eq!(runs.forget_before(9), 1);
        assert_eq!((runs.first(), runs.end()), (9, 9));
        runs.push(0);
        assert_eq!(runs.waiting(), [9..10]);
        assert_eq!(Runs::noted(vec![3..5, 4..6], 0), None);
        assert_eq!(Runs::noted(vec![], 0), None);
    }
}
