//! The rules of retention, and what each allows it to delete.

use super::load::Load;
use crate::tests::scene::Random;
use crate::{RetentionRule, StoreOptions, WhenFull};

pub(super) const KEPT_MS: i64 = 3_600_000;
const MAX_TOTAL_BYTES: u64 = 4 << 20;
/// Above this, retention may delete young messages. The first pages of a reserve count as used, so
/// it is less than the option.
const FORCIBLY_PERCENT: u32 = 83;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    Age,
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
            it.file_reserved_time_hours = 1;
        });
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
    /// Runs a round of retention. Checks what the rules `Age` and `Size` have deleted. For the
    /// others, the end of the load shows whether a job is lost.
    pub(super) fn retain(&mut self) {
        self.settle();
        let store = &self.store;
        let first = store.min_offset().get();
        // In this order, a reserve that grows meanwhile counts as used. One that shrinks does so in
        // the other order.
        let reserved = self.disk.reserved_bytes(store);
        let usage = self.disk.usage().with_freed(reserved.min(self.disk.reserved_bytes(store)));
        self.unless_full(store.cleaner().round(|| false));
        if self.rule.keeps_jobs() {
            return;
        }
        let file_bytes = self.options.segment_size_bytes;
        let end = store.max_offset().get();
        for start in (first..store.min_offset().get()).step_by(file_bytes as usize) {
            let newest = self.jobs.iter().rfind(|job| job.offset < start + file_bytes).unwrap();
            let is_old = self.now_ms() - newest.stored_ms >= KEPT_MS;
            let is_too_much = self.rule == Rule::Size && end - start > MAX_TOTAL_BYTES;
            // The end of a file can be without space.
            let percent = usage.with_freed((start - first) / 8 * 7).used_percent();
            let is_allowed = is_old || is_too_much || percent > FORCIBLY_PERCENT;
            assert!(is_allowed, "{self}: the young file {start} was deleted at {percent}%");
        }
    }
}
