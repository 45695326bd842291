//! The messages of a queue that wait for a member, although the group has read past them.

use std::ops::Range;

use super::InterestId;
use crate::collections::OrderedMap;
use crate::state::OffsetSet;

#[derive(Debug, Default)]
pub(super) struct Waiting {
    /// The other sets are parts of this one.
    all: OffsetSet,
    /// For each interest, the messages that its members must still read. An interest without an
    /// entry has read none.
    unread: OrderedMap<InterestId, OffsetSet>,
    /// These are not skipped, even if no present member wants them.
    kept: OffsetSet,
    /// No member reads these for now.
    postponed: OffsetSet,
}

impl Waiting {
    pub(super) fn new(all: OffsetSet) -> Self {
        Self { all, ..Self::default() }
    }

    pub(super) fn all(&self) -> &OffsetSet {
        &self.all
    }

    pub(super) fn is_kept(&self, offset: u64) -> bool {
        self.kept.contains(offset)
    }

    pub(super) fn unread_by(&mut self, interest: InterestId) -> &mut OffsetSet {
        self.unread.entry(interest).or_insert_with(|| self.all.difference(&self.postponed))
    }

    /// Whether members with an interest must still read a message, or a part of an inner batch.
    pub(super) fn is_for(&mut self, offsets: &Range<u64>, interest: InterestId) -> bool {
        self.unread_by(interest).runs_in(offsets.clone()).next().is_some()
    }

    /// Lets messages wait for all members.
    pub(super) fn add(&mut self, offsets: Range<u64>) {
        self.unread.values_mut().for_each(|unread| unread.insert(offsets.clone()));
        self.kept.remove(offsets.clone());
        self.postponed.remove(offsets.clone());
        self.all.insert(offsets);
    }

    pub(super) fn remove(&mut self, offsets: Range<u64>) {
        self.unread.values_mut().for_each(|unread| unread.remove(offsets.clone()));
        self.kept.remove(offsets.clone());
        self.postponed.remove(offsets.clone());
        self.all.remove(offsets);
    }

    /// Records that members with an interest leave messages for another member, which can be
    /// absent.
    pub(super) fn keep(&mut self, offsets: Range<u64>, interest: InterestId) {
        self.all.runs_in(offsets.clone()).for_each(|run| self.kept.insert(run));
        self.unread_by(interest).remove(offsets);
    }

    /// Records that members with an interest neither want nor keep their unread messages in a
    /// range. Returns those that all `interests` have passed now.
    pub(super) fn pass(
        &mut self,
        offsets: Range<u64>,
        interest: InterestId,
        interests: &[InterestId],
    ) -> OffsetSet {
        let mut unwanted: OffsetSet = self.unread_by(interest).runs_in(offsets.clone()).collect();
        if unwanted.is_empty() {
            return unwanted;
        }
        // A message can be cancelled or deleted after a member has kept it.
        unwanted.runs().for_each(|run| self.reconsider(run));
        self.unread_by(interest).remove(offsets.clone());
        for other in interests {
            self.unread_by(*other).runs_in(offsets.clone()).for_each(|run| unwanted.remove(run));
        }
        unwanted
    }

    /// Forgets all other interests. Returns the messages that these have passed and not kept.
    pub(super) fn restrict_to(&mut self, interests: &[InterestId]) -> OffsetSet {
        self.unread.retain(|interest, _| interests.contains(interest));
        let mut unwanted = self.all.difference(&self.kept).difference(&self.postponed);
        for interest in interests {
            let unread = self.unread.get(interest).unwrap_or(&self.all);
            unwanted = unwanted.difference(unread);
        }
        unwanted
    }

    /// Lets all members decide again about the kept messages in a range.
    pub(super) fn reconsider(&mut self, offsets: Range<u64>) {
        let kept: Vec<_> = self.kept.runs_in(offsets).collect();
        kept.into_iter().for_each(|run| self.add(run));
    }

    /// Like [`Self::reconsider`], for the whole queue.
    pub(super) fn reconsider_all(&mut self) {
        let kept = std::mem::take(&mut self.kept);
        self.unread.values_mut().for_each(|unread| *unread = unread.union(&kept));
    }

    pub(super) fn forget_reads(&mut self) {
        self.unread.clear();
    }

    pub(super) fn postpone(&mut self, offsets: Range<u64>) {
        self.unread.values_mut().for_each(|unread| unread.remove(offsets.clone()));
        self.all.runs_in(offsets).for_each(|run| self.postponed.insert(run));
    }

    /// Lets members read the postponed messages in a range.
    pub(super) fn resume(&mut self, offsets: Range<u64>) {
        let postponed: Vec<_> = self.postponed.runs_in(offsets).collect();
        postponed.into_iter().for_each(|run| self.add(run));
    }
}
