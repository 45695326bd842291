//! Tells a store that deletes only for room when its disk needs some.

use std::sync::atomic::{AtomicBool, Ordering};

use super::{AMPLE_BYTES, PARTS_OF_DISK, SpaceAccount, device_of};
use crate::sys::disk::DiskUsage;

/// What appends and retention tell each other.
#[derive(Debug, Default)]
pub(super) struct Demand {
    /// Whether the disk has had no space for an append since retention last asked.
    was_full: AtomicBool,
    /// Whether retention runs, and is not known to have only unfinished jobs to delete.
    can_free_log: AtomicBool,
    /// Whether retention runs, and has not yet failed to delete a file that all names have passed.
    can_free_behind_names: AtomicBool,
}

/// Whether a store with the rule `jobs` is about to refuse appends on this disk.
pub fn is_nearly_full(usage: DiskUsage, refusal_percent: u32) -> bool {
    let below_refusal = usage.room_below(refusal_percent).unwrap_or(0);
    let for_new = below_refusal.max(usage.available_bytes.saturating_sub(AMPLE_BYTES));
    for_new < (usage.total_bytes / PARTS_OF_DISK).min(AMPLE_BYTES)
}

impl SpaceAccount {
    /// Call this when an append has found no space. A quota shows only in this way.
    pub(crate) fn report_full(&self) {
        self.demand.was_full.store(true, Ordering::Relaxed);
        self.cleaner.wakeup();
    }

    /// Whether the disk needs the room of one more log file. Readers are about to free
    /// `coming_bytes`.
    pub fn needs_room(&self, coming_bytes: u64) -> bool {
        let was_full = self.demand.was_full.swap(false, Ordering::Relaxed);
        let is_short = |(usage, _): (DiskUsage, u64)| {
            is_nearly_full(usage.with_freed(coming_bytes), self.thresholds.refusal)
        };
        let is_tight = || self.room().is_some_and(|room| room.is_tight || room.wants_rotation);
        self.log_disks().map(is_short).min() == Some(true)
            || self.queue_disks().any(is_short)
            || coming_bytes == 0 && (was_full || is_tight())
    }

    /// Whether the disk of the store has room for files that only save time.
    pub(crate) fn has_spare_room(&self) -> bool {
        let usage = self.usage(&self.store_path, device_of(self.log.disk(), &self.store_path));
        !usage.is_ok_and(|usage| is_nearly_full(usage, self.thresholds.refusal))
    }

    /// Says whether an append at the limit of the log should wait for retention.
    pub fn set_can_free_log(&self, can_free: bool) {
        self.demand.can_free_log.store(can_free, Ordering::Relaxed);
    }

    pub(crate) fn can_free_log(&self) -> bool {
        self.demand.can_free_log.load(Ordering::Relaxed)
    }

    /// Like [`Self::set_can_free_log`], for the case that all names have passed the oldest file.
    pub fn set_can_free_behind_names(&self, can_free: bool) {
        self.demand.can_free_behind_names.store(can_free, Ordering::Relaxed);
    }

    pub(crate) fn can_free_behind_names(&self) -> bool {
        self.demand.can_free_behind_names.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_nearly_full_shortly_before_it_refuses_appends() {
        for (total_mib, free_mib, is_short) in
            [(100, 15, false), (100, 14, true), (100_000, 2048, false), (100_000, 2047, true)]
        {
            let free_bytes = free_mib << 20;
            let usage =
                DiskUsage { total_bytes: total_mib << 20, free_bytes, available_bytes: free_bytes };
            assert_eq!(is_nearly_full(usage, 90), is_short, "{free_mib} of {total_mib}");
        }
    }
}
