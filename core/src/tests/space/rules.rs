//! The rules of retention, and what each allows it to delete.

use super::load::Load;
use crate::tests::scene::Random;
use crate::{RetentionRule, StoreOptions, WhenFull};

pub(super) const KEPT_MS: i64 = 3_600_000;
const MAX_TOTAL_BYTES: u64 = 4 << 20;
/// With `when_full=refuse`, finished messages stay while the log has at most this size, and the
/// disk is at most so full.
const HISTORY_BYTES: u64 = MAX_TOTAL_BYTES / 8 * 7;
const HISTORY_PERCENT: u32 = 60;
/// Above this, `clean_file_forcibly_enable` may delete young messages. The first pages of a reserve
/// count as used, so it is less than the option.
const FORCIBLY_PERCENT: u32 = 83;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    Age,
    /// A size without an age.
    Size,
    Jobs,
    RefuseAtLimit,
}

impl Rule {
    pub(super) fn of_seed(seed: u64) -> Self {
        [Self::Age, Self::Jobs, Self::Size, Self::Jobs, Self::RefuseAtLimit][seed as usize % 5]
    }

    /// The nearest rule for a store without queues, which has no jobs.
    pub(super) fn without_queues(self) -> Self {
        match self {
            Self::Age | Self::Jobs => Self::Age,
            Self::Size | Self::RefuseAtLimit => Self::Size,
        }
    }

    pub(super) fn keeps_jobs(self) -> bool {
        matches!(self, Self::Jobs | Self::RefuseAtLimit)
    }

    pub(super) fn options(self, random: &mut Random) -> StoreOptions {
        let mut options = StoreOptions::default().with(|it| {
            it.segment_size_bytes =
                (128 << 10) << random.below(if self.keeps_jobs() { 2 } else { 4 });
            it.retention_enable = true;
        });
        // Without an age, nothing else would free a disk that is full below the limit.
        options.clean_file_forcibly_enable = random.below(2) == 0 || self == Self::Size;
        if self != Self::Size {
            options.file_reserved_time_hours = 1;
        }
        if matches!(self, Self::Size | Self::RefuseAtLimit) {
            options.max_total_bytes = MAX_TOTAL_BYTES;
        } else {
            options.consume_queue_file_size_bytes = 20_000;
            options.max_hash_slot_num = 1000;
            options.max_index_num = 4000;
        }
        match self {
            Self::Age | Self::Size => {}
            Self::Jobs => options.retention_rule = RetentionRule::Jobs,
            Self::RefuseAtLimit => options.when_full = WhenFull::Refuse,
        }
        options
    }
}

impl Load<'_> {
    /// Runs a round of retention. Checks that the rule allows what it has deleted. The end of the
    /// load shows whether an unfinished job is lost.
    pub(super) fn retain(&mut self) {
        self.settle();
        let store = &self.store;
        let first = store.min_offset().get();
        // In this order, a reserve that grows meanwhile counts as used. One that shrinks does so in
        // the other order.
        let reserved = self.disk.reserved_bytes(store);
        let usage = self.disk.usage().with_freed(reserved.min(self.disk.reserved_bytes(store)));
        let has_room = store.max_offset().get() - first <= HISTORY_BYTES
            && usage.used_percent() <= HISTORY_PERCENT;
        self.unless_full(store.cleaner().round(|| false));
        if self.rule == Rule::RefuseAtLimit && has_room {
            // An append that has found the disk full in the meantime gets one file.
            let deleted = store.min_offset().get() - first;
            let max = if self.was_refused.take() { self.options.segment_size_bytes } else { 0 };
            assert!(deleted <= max, "{self}: {deleted} bytes were deleted without a need");
        }
        if self.rule.keeps_jobs() {
            return;
        }
        let file_bytes = self.options.segment_size_bytes;
        let end = store.max_offset().get();
        for start in (first..store.min_offset().get()).step_by(file_bytes as usize) {
            let newest = self.jobs.iter().rfind(|job| job.offset < start + file_bytes).unwrap();
            let is_old = self.rule == Rule::Age && self.now_ms() - newest.stored_ms >= KEPT_MS;
            let is_too_much = self.rule == Rule::Size && end - start > MAX_TOTAL_BYTES;
            // The end of a file can be without space.
            let percent = usage.with_freed((start - first) / 8 * 7).used_percent();
            let is_forced = self.options.clean_file_forcibly_enable && percent > FORCIBLY_PERCENT;
            let is_allowed = is_old || is_too_much || is_forced;
            assert!(is_allowed, "{self}: the young file {start} was deleted at {percent}%");
        }
    }
}
