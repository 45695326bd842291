//! Reads the changes of several runs and of a memtable together, in the order of their entries.

use std::cmp::Reverse;
use std::iter::Peekable;
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::run::{Cursor, Run, StoredChange, decode};
use super::{Change, Entry};
use crate::runtime::error::Result;

/// The sums of the changes in some runs. It has a cursor for each run that is not at its end, with
/// the change there. The one with the least entry is the last.
#[derive(Debug)]
pub(super) struct Sums(Vec<(Change, Cursor)>);

impl Sums {
    /// The sums from the beginning of a range on. It may lack changes after the range.
    pub(super) fn new(
        runs: &[Arc<Run>],
        range: &RangeInclusive<Entry>,
        blocks_per_read: usize,
    ) -> Result<Self> {
        let mut cursors = Vec::new();
        for run in runs {
            let cursor = Cursor::new(run, *range.start(), blocks_per_read)?;
            let first = cursor.peek().filter(|(entry, _)| entry <= range.end());
            cursors.extend(first.map(|first| (first, cursor)));
        }
        cursors.sort_unstable_by_key(|((entry, _), _)| Reverse(*entry));
        Ok(Self(cursors))
    }

    pub(super) fn peek(&self) -> Option<Entry> {
        self.0.last().map(|((entry, _), _)| *entry)
    }

    /// Passes an entry, which is not after [`Self::peek`], and returns the sum of its changes.
    #[inline]
    pub(super) fn take(&mut self, entry: Entry) -> Result<Change> {
        let mut sum: i8 = 0;
        while let Some(((_, sign), _)) = self.0.last().filter(|(it, _)| it.0 == entry) {
            sum = sum.saturating_add(*sign);
            self.advance(1)?;
        }
        Ok((entry, sum))
    }

    /// The next changes as they are stored, as far as they are in memory and before those of all
    /// other runs. They need no sums. Empty if several runs have the next entry.
    pub(super) fn of_one_run(&self) -> &[StoredChange] {
        match self.0.as_slice() {
            [] => &[],
            [(_, cursor)] => cursor.ahead(),
            [.., ((other, _), _), (_, cursor)] => {
                let ahead = cursor.ahead();
                &ahead[..ahead.iter().take_while(|stored| decode(stored).0 < *other).count()]
            }
        }
    }

    /// Passes changes of the run that has the least entry, at most those that are in memory.
    #[inline]
    pub(super) fn advance(&mut self, count: usize) -> Result<()> {
        let Some((change, cursor)) = self.0.last_mut() else { return Ok(()) };
        cursor.advance(count)?;
        let Some(next) = cursor.peek() else {
            self.0.pop();
            return Ok(());
        };
        *change = next;
        let mut at = self.0.len() - 1;
        while at > 0 && self.0[at - 1].0.0 < next.0 {
            self.0.swap(at - 1, at);
            at -= 1;
        }
        Ok(())
    }
}

/// The entries of a set up to `last`. It ends after an error.
#[derive(Debug)]
pub(super) struct Entries<M: Iterator<Item = Change>> {
    pub(super) runs: Option<Result<Sums>>,
    pub(super) memtable: Peekable<M>,
    pub(super) last: Entry,
}

impl<M: Iterator<Item = Change>> Iterator for Entries<M> {
    type Item = Result<Entry>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let Some(Ok(runs)) = &mut self.runs else {
                return self.runs.take()?.err().map(Err);
            };
            let in_memory = self.memtable.peek().map(|(entry, _)| *entry);
            let entry = runs.peek().into_iter().chain(in_memory).min();
            let entry = entry.filter(|entry| *entry <= self.last)?;
            let sign = self.memtable.next_if(|(found, _)| *found == entry);
            match runs.take(entry) {
                Ok((_, sum)) if sum.saturating_add(sign.map_or(0, |(_, sign)| sign)) > 0 => {
                    return Some(Ok(entry));
                }
                Ok(_) => {}
                Err(error) => self.runs = Some(Err(error)),
            }
        }
    }
}
