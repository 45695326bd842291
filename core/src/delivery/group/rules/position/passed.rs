//! Ends the wait of messages that members have read and do not want.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::{InterestId, Position};
use crate::collections::OrderedMap;
use crate::state::OffsetSet;

/// The number of neighbouring messages that are read again when the TTL of one of them ends.
const BLOCK_MESSAGES: u64 = 64;
/// The shortest time between two searches for such blocks.
const SEARCH_PAUSE: Duration = Duration::from_millis(100);

/// When the TTLs of kept messages end. This is not saved, because the first member after a restart
/// reads all waiting messages.
#[derive(Debug, Default)]
pub(super) struct Expiries {
    /// The first end in each block, by the number of the block.
    by_block: OrderedMap<u64, Instant>,
    next_search: Option<Instant>,
    no_search_before: Option<Instant>,
}

impl Expiries {
    fn search_at(&mut self, time: Instant) {
        let time = self.next_search.map_or(time, |next| next.min(time));
        self.next_search = Some(time).max(self.no_search_before);
    }
}

impl Position {
    /// Marks waiting messages as done.
    pub(super) fn skip_waiting(&mut self, skipped: &OffsetSet) {
        for run in skipped.runs() {
            self.waiting.remove(run.clone());
            self.save_done(run);
        }
    }

    /// Drops waiting messages that no member wants any more. Members read the others again that are
    /// kept.
    pub(in crate::delivery::group) fn skip_unwanted(&mut self, interests: &[InterestId]) {
        if !interests.is_empty() {
            let unwanted = self.waiting.restrict_to(interests);
            self.skip_waiting(&unwanted);
            self.forget_kept();
        }
    }

    /// Lets the members read the kept messages again, and skip those that none of them wants.
    pub(in crate::delivery::group) fn forget_kept(&mut self) {
        self.waiting.reconsider_all();
        self.blocked.clear();
    }

    /// Lets all members read all waiting messages again.
    pub(in crate::delivery::group) fn read_again(&mut self) {
        self.forget_kept();
        self.waiting.forget_reads();
    }

    /// Lets messages wait again that were skipped. The file of the offsets must have the result.
    pub(in crate::delivery::group) fn reopen(&mut self, skipped: &OffsetSet) {
        skipped.runs().for_each(|run| self.waiting.add(run));
        self.stored = skipped.first().map_or(self.stored, |first| first.min(self.stored));
        let next = self.committed();
        if let Some(live) = &mut self.live {
            live.reopen(next);
        }
    }

    /// Records when the TTL of a kept message ends. If it has ended, skips the message and returns
    /// true.
    pub(in crate::delivery::group) fn expire_kept(
        &mut self,
        offsets: &Range<u64>,
        ttl_end: Instant,
        now: Instant,
    ) -> bool {
        if !self.waiting.all().contains(offsets.start) || !self.can_expire(offsets) {
            return false;
        }
        if ttl_end <= now {
            self.count_expired(offsets);
            return self.skip(offsets.clone()) > 0;
        }
        self.forget_expiries();
        let first = self.expiries.by_block.entry(offsets.start / BLOCK_MESSAGES).or_insert(ttl_end);
        *first = ttl_end.min(*first);
        self.expiries.search_at(ttl_end);
        false
    }

    /// When members must read kept messages again, because a TTL ends.
    pub(in crate::delivery::group) fn next_expiry(&self) -> Option<Instant> {
        self.expiries.next_search
    }

    /// Lets the members read the kept messages again whose TTL has ended.
    #[cold]
    pub(super) fn reconsider_expired(&mut self, now: Instant) {
        self.expiries.by_block.retain(|block, ttl_end| {
            if *ttl_end <= now {
                self.waiting.reconsider(block * BLOCK_MESSAGES..(block + 1) * BLOCK_MESSAGES);
            }
            *ttl_end > now
        });
        self.expiries.next_search = None;
        self.expiries.no_search_before = Some(now + SEARCH_PAUSE);
        if let Some(next) = self.expiries.by_block.values().min().copied() {
            self.expiries.search_at(next);
        }
    }

    /// Forgets the TTLs before the offset of the group.
    fn forget_expiries(&mut self) {
        let first_block = self.committed() / BLOCK_MESSAGES;
        let blocks = &mut self.expiries.by_block;
        while blocks.first_key_value().is_some_and(|(block, _)| *block < first_block) {
            blocks.pop_first();
        }
    }
}
