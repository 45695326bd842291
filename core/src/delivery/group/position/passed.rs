//! The messages that members have read and do not want.

use std::ops::Range;

use super::{InterestId, Position, ReadyRange};

impl Position {
    /// Lets messages wait for another member, in one range with those before them if possible.
    pub(super) fn keep(&mut self, start: u64, kept: ReadyRange) {
        let before = self.waiting.range_mut(..start).next_back().map(|(_, range)| range);
        match before.filter(|it| it.end == start && it.is_kept && it.passed_by == kept.passed_by) {
            Some(before) => before.end = kept.end,
            None => drop(self.waiting.insert(start, kept)),
        }
    }

    /// Notes that this interest does not want the messages that wait in a range. Drops those that
    /// no interest wants.
    pub(super) fn pass(
        &mut self,
        range: &Range<u64>,
        interest: InterestId,
        interests: &[InterestId],
    ) {
        let mut at = range.start;
        while at < range.end {
            if let Some(mut waiting) = self.take_waiting(&(at..range.end), interest) {
                let end = waiting.end;
                waiting.passed_by.push(interest);
                if waiting.is_wanted(interests) {
                    self.waiting.insert(at, waiting);
                }
                at = end;
            } else {
                let behind = self.waiting.range(at + 1..range.end).next();
                at = behind.map_or(range.end, |(start, _)| *start);
            }
        }
    }

    /// Drops waiting messages that no member wants any more. Members read the others again that are
    /// kept.
    pub(in crate::delivery::group) fn skip_unwanted(&mut self, interests: &[InterestId]) {
        if interests.is_empty() {
            return;
        }
        self.waiting.retain(|_, range| range.passed_by.is_empty() || range.is_wanted(interests));
        for range in self.waiting.values_mut().filter(|range| range.is_kept) {
            range.passed_by.clear();
        }
        self.looked.clear();
    }

    /// Lets the members read the kept messages again, and skip those that none of them wants.
    pub(in crate::delivery::group) fn forget_kept(&mut self) {
        for range in self.waiting.values_mut().filter(|range| range.is_kept) {
            (range.is_kept, range.passed_by) = (false, Vec::new());
        }
        self.looked.clear();
    }
}
