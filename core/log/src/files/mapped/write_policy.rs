//! Decides how records get into the page cache, so that a sync writes little besides them.
//!
//! Linux caches a file in *folios* of up to 2 MiB. A store through the mapping makes a whole folio
//! dirty, and `pwrite` only the blocks that it touches. Large folios are the cheapest memory for an
//! import, but a sync of one small record would write all of its folio. So the way follows what the
//! last syncs have covered:
//!
//! | Between two syncs | Way |
//! |---|---|
//! | one record, large ones, or a trickle | *write-through*: one `pwrite` for each append |
//! | several small records | the mapping, in small folios |
//! | [`BULK_BYTES`] or more | the mapping, in large folios |
//!
//! The folio at the end of the log cannot be replaced, because other processes may have mapped it.
//! So several small records are written through, too, until the log reaches the small folios.
//!
//! A store through the mapping also needs disk space for its whole folio, and is a memory fault
//! without it. Another program can fill the disk at any moment. So records in a folio that is
//! reserved only in part are always written through, or wait for the rest of its space.
//!
//! Each way commits the record before its append returns. So the choice affects only the cost, and
//! threads need no order among the numbers here.

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, Instant};

use crate::sys::region::Region;
use crate::sys::sync::Mutex;

/// The size of the largest folio.
pub(crate) const LARGE_FOLIO_BYTES: u64 = 2 << 20;
/// With so much in one sync, large folios cost less than the other ways.
pub(crate) const BULK_BYTES: u64 = 1 << 20;
/// After so many smaller syncs in a row, more of them are likely.
const STEADY_SYNCS: u32 = 4;
/// The most quick appends between two syncs that are written through. They take about as long as
/// the sync of a large folio. Each sync that is missing for [`STEADY_SYNCS`] halves this.
const MAX_WRITES: u64 = 256;
/// From this size on, one write costs less than the page faults of small folios.
const LARGE_RECORD_BYTES: u64 = 4096;
/// How long folios count as small. The kernel may evict them, and read them again as large ones.
const SMALL_FOLIOS_LAST: Duration = Duration::from_secs(60);
/// With so much time for each append, any number of writes takes too little of it to matter. Unlike
/// small folios, they do not depend on what the kernel keeps.
const TIME_OF_SLOW_APPEND: Duration = Duration::from_millis(1);
/// So many appends are written through after a bulk, and again each time that they prove slow.
const LEAST_WRITES: u64 = MAX_WRITES >> STEADY_SYNCS;

/// The memory that the next appends need ahead of the log's end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Demand {
    /// They are written through.
    Nothing,
    SmallFolios {
        /// How much the last sync has covered.
        sync_bytes: u64,
    },
    LargeFolios,
}

#[derive(Debug, Default)]
struct History {
    /// The number of appends before the last sync.
    appends: u64,
    /// How many syncs in a row had less than [`BULK_BYTES`], up to [`STEADY_SYNCS`].
    small_syncs: u32,
    sync_bytes: u64,
    /// The number of appends and the time at the last call of [`History::measure_pace`].
    pace: Option<(u64, Instant)>,
    wants_small_folios: bool,
    small_folios_expire: Option<Instant>,
    /// The end of zeros that are synced, and whose page faults are not taken yet.
    zeros_to_populate: Option<u64>,
}

impl History {
    /// Whether the appends since the last call were slow.
    fn measure_pace(&mut self, appends: u64, now: Instant) -> bool {
        self.pace.replace((appends, now)).is_some_and(|(before, since)| {
            let count = u32::try_from(appends.saturating_sub(before)).unwrap_or(u32::MAX);
            now - since >= TIME_OF_SLOW_APPEND * count
        })
    }
}

/// Without [`WritePolicy::enable`], all records are stored into the mapping.
#[derive(Debug, Default)]
pub(crate) struct WritePolicy {
    /// The number of appends since the opening.
    appends: AtomicU64,
    /// Records may be written through up to this physical offset. 0 if none may.
    writes_end: AtomicU64,
    /// They may be written through until there are so many appends.
    allows_writes_until: AtomicU64,
    /// Until there are so many appends, they are written through even to small folios.
    prefers_writes_until: AtomicU64,
    has_large_folios: AtomicBool,
    small_folios_start: AtomicU64,
    small_folios_end: AtomicU64,
    /// The physical offset at which an append wakes the service that meets the [`Demand`].
    pub(crate) wake_at: AtomicU64,
    /// Has the records of one append until they are written. The append lock protects it.
    buffer: OnceLock<Region>,
    history: Mutex<History>,
}

impl WritePolicy {
    /// Call this before the first append. The first appends are written through, because a short
    /// program syncs them at once.
    pub(crate) fn enable(&self, log_end: u64) {
        match Region::anonymous(BULK_BYTES as usize) {
            Ok(buffer) => {
                self.buffer.get_or_init(|| buffer);
                self.allow_writes(MAX_WRITES, log_end);
            }
            Err(error) => {
                tracing::warn!(%error, "no memory for a buffer: syncs will write more")
            }
        }
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.buffer.get().is_some()
    }

    /// The buffer through which `size` bytes go to a physical offset. `None` if they go to the
    /// mapping. The caller holds the append lock.
    #[inline(always)]
    pub(crate) fn buffer_for(&self, position: u64, size: u64) -> Option<&Region> {
        if self.writes_end.load(Relaxed) == 0 {
            None
        } else {
            self.choose(position, size, Instant::now)
        }
    }

    /// Records that the log's files can be in large folios. Call this before the first append.
    pub(crate) fn expect_large_folios(&self) {
        self.has_large_folios.store(true, Relaxed);
    }

    #[inline(always)]
    pub(super) fn has_large_folios(&self) -> bool {
        self.has_large_folios.load(Relaxed)
    }

    /// The buffer for writes, if `size` bytes fit into it. The caller holds the append lock.
    pub(crate) fn buffer(&self, size: u64) -> Option<&Region> {
        self.buffer.get().filter(|_| size <= BULK_BYTES)
    }

    #[inline(never)]
    fn choose(&self, position: u64, size: u64, now: impl Fn() -> Instant) -> Option<&Region> {
        let appends = self.appends.load(Relaxed);
        let end = position + size;
        if self.writes_end.load(Relaxed) == 0 {
            return None;
        }
        let is_allowed =
            appends < self.allows_writes_until.load(Relaxed) || self.renew_if_slow(appends, now());
        if !is_allowed || end > self.writes_end.load(Relaxed) {
            self.forbid_writes();
            return None;
        }
        let small = self.small_folios();
        let is_mapped = small.start <= position
            && end <= small.end
            && size < LARGE_RECORD_BYTES
            && appends >= self.prefers_writes_until.load(Relaxed);
        self.buffer(size).filter(|_| !is_mapped)
    }

    /// Allows some more writes if the last ones were slow, and returns whether they were.
    fn renew_if_slow(&self, appends: u64, now: Instant) -> bool {
        let are_slow = self.history.lock().measure_pace(appends, now);
        if are_slow {
            self.allows_writes_until.store(appends + LEAST_WRITES, Relaxed);
        }
        are_slow
    }

    /// The caller holds the append lock.
    #[inline(always)]
    pub(crate) fn count_append(&self) {
        self.appends.store(self.appends.load(Relaxed) + 1, Relaxed);
    }

    /// Plans the next appends, after a sync of a range of the log.
    pub(super) fn after_sync(&self, synced: Range<u64>, log_end: u64, now: Instant) {
        if !self.is_enabled() {
            return;
        }
        let mut history = self.history.lock();
        let total = self.appends.load(Relaxed);
        let appends = total - std::mem::replace(&mut history.appends, total);
        let bytes = synced.end - synced.start;
        let is_bulk = bytes >= BULK_BYTES;
        history.sync_bytes = bytes;
        history.small_syncs = if is_bulk { 0 } else { STEADY_SYNCS.min(history.small_syncs + 1) };

        let are_slow = history.measure_pace(total, now);
        let has_bulk_ended = is_bulk && log_end == synced.end;
        if has_bulk_ended || !is_bulk && (appends <= MAX_WRITES || are_slow) {
            self.allow_writes(LEAST_WRITES << history.small_syncs, log_end);
        } else {
            self.forbid_writes();
        }
        let preferred_until = match appends {
            _ if are_slow => u64::MAX,
            // One write costs no more than the page fault that follows a sync.
            ..=1 => total + 1,
            _ => 0,
        };
        self.prefers_writes_until.store(preferred_until, Relaxed);

        // An append during a sync counts for this one, although its bytes belong to the next.
        let has_small_records = bytes < appends.max(1) * LARGE_RECORD_BYTES;
        let wanted = history.small_syncs == STEADY_SYNCS && has_small_records;
        if std::mem::replace(&mut history.wants_small_folios, wanted) != wanted {
            self.report_change();
        }
        if history.small_folios_expire.take_if(|expire| *expire <= now).is_some() {
            self.small_folios_end.store(0, Relaxed);
            self.report_change();
        }
    }

    /// Records that the last sync has also covered zeros up to a physical offset. It has protected
    /// their pages from writes, so an append to the mapping would take a page fault for each.
    pub(super) fn after_synced_zeros(&self, end: u64) {
        let mut history = self.history.lock();
        if history.wants_small_folios && self.prefers_writes_until.load(Relaxed) == 0 {
            history.zeros_to_populate = Some(end);
            self.report_change();
        }
    }

    /// The end of the zeros whose page faults are due. Returns it only once.
    pub(crate) fn take_zeros_to_populate(&self) -> Option<u64> {
        self.history.lock().zeros_to_populate.take()
    }

    fn allow_writes(&self, count: u64, log_end: u64) {
        self.allows_writes_until.store(self.appends.load(Relaxed) + count, Relaxed);
        self.writes_end.store(log_end + BULK_BYTES, Relaxed);
    }

    fn forbid_writes(&self) {
        if self.writes_end.swap(0, Relaxed) != 0 {
            self.report_change();
        }
    }

    /// Lets the next append wake the service, because the demand may have changed.
    fn report_change(&self) {
        self.wake_at.store(0, Relaxed);
    }

    pub(crate) fn demand(&self, unsynced_bytes: u64) -> Demand {
        let history = self.history.lock();
        if history.wants_small_folios && unsynced_bytes < BULK_BYTES {
            Demand::SmallFolios { sync_bytes: history.sync_bytes }
        } else if self.writes_end.load(Relaxed) == 0 {
            Demand::LargeFolios
        } else {
            Demand::Nothing
        }
    }

    /// The physical offsets that are known to be in small folios.
    pub(crate) fn small_folios(&self) -> Range<u64> {
        self.small_folios_start.load(Relaxed)..self.small_folios_end.load(Relaxed)
    }

    pub(crate) fn set_small_folios(&self, range: Range<u64>, now: Instant) {
        self.history.lock().small_folios_expire = Some(now + SMALL_FOLIOS_LAST);
        self.small_folios_start.store(range.start, Relaxed);
        self.small_folios_end.store(range.end, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Log {
        policy: WritePolicy,
        durable: u64,
        end: u64,
        now: Instant,
        /// The time after each append.
        pause: Duration,
    }

    impl Log {
        fn new() -> Self {
            let policy = WritePolicy::default();
            policy.enable(0);
            Self { policy, durable: 0, end: 0, now: Instant::now(), pause: Duration::ZERO }
        }

        /// Returns how many of the records are written through.
        fn append(&mut self, count: u64, size: u64) -> u64 {
            let append = |_| {
                let is_written = self.policy.choose(self.end, size, || self.now).is_some();
                self.now += self.pause;
                self.policy.count_append();
                self.end += size;
                u64::from(is_written)
            };
            (0..count).map(append).sum()
        }

        fn sync_to(&mut self, end: u64) {
            self.policy.after_sync(self.durable..end, self.end, self.now);
            self.durable = end;
        }

        /// Appends and syncs until the load is steady. Returns the writes of the last round.
        fn repeat(&mut self, count: u64, size: u64) -> u64 {
            let mut written = 0;
            for _ in 0..=STEADY_SYNCS {
                written = self.append(count, size);
                self.sync_to(self.end);
            }
            written
        }

        fn demand(&self) -> Demand {
            self.policy.demand(self.end - self.durable)
        }
    }

    #[test]
    fn an_import_is_mapped_and_the_append_after_its_flush_is_not() {
        let mut log = Log::new();
        assert_eq!(log.demand(), Demand::Nothing);
        assert_eq!(log.append(100_000, 200), MAX_WRITES);
        log.sync_to(log.end / 2);
        assert_eq!(log.demand(), Demand::LargeFolios);
        assert_eq!(log.append(100_000, 200), 0);
        log.sync_to(log.end);
        assert_eq!(log.append(1, 200), 1);
        assert_eq!(log.append(100_000, 200), 15, "the next import pays little for that");
    }

    #[test]
    fn only_several_small_records_are_stored_into_small_folios() {
        let mut log = Log::new();
        assert_eq!(log.repeat(100, 200), 100);
        assert_eq!(log.demand(), Demand::SmallFolios { sync_bytes: 20_000 });
        log.policy.set_small_folios(0..u64::MAX, log.now);
        assert_eq!(log.repeat(100, 200), 0);
        assert_eq!(log.repeat(1, 200), 1);
        assert_eq!(log.repeat(10, 64 << 10), 10);
        assert_eq!(log.demand(), Demand::Nothing);
    }

    #[test]
    fn too_many_records_for_writes_still_get_small_folios_until_an_import_begins() {
        let mut log = Log::new();
        assert_eq!(log.repeat(1000, 200), 0);
        assert_eq!(log.demand(), Demand::SmallFolios { sync_bytes: 200_000 });
        log.append(10_000, 200);
        assert_eq!(log.demand(), Demand::LargeFolios);
    }

    #[test]
    fn a_trickle_is_written_through_after_an_import_and_even_to_small_folios() {
        let mut log = Log::new();
        log.repeat(10_000, 200);
        log.pause = 10 * TIME_OF_SLOW_APPEND;
        assert_eq!(log.append(500, 200), 500);
        log.policy.set_small_folios(0..u64::MAX, log.now);
        assert_eq!(log.repeat(500, 200), 500);
        log.now += Duration::from_secs(10);
        log.pause = Duration::ZERO;
        assert_eq!(log.append(10_000, 200), MAX_WRITES + LEAST_WRITES, "a burst after a pause");
    }

    #[test]
    fn synced_zeros_are_populated_once_and_only_for_appends_to_the_mapping() {
        let to_populate = |count, size, pause| {
            let mut log = Log { pause, ..Log::new() };
            log.repeat(count, size);
            log.policy.wake_at.store(u64::MAX, Relaxed);
            log.policy.after_synced_zeros(1 << 20);
            let end = log.policy.take_zeros_to_populate();
            assert_eq!(log.policy.wake_at.load(Relaxed) == 0, end.is_some());
            assert_eq!(log.policy.take_zeros_to_populate(), None);
            end
        };
        assert_eq!(to_populate(32, 1000, Duration::ZERO), Some(1 << 20));
        assert_eq!(to_populate(1, 1000, Duration::ZERO), None);
        assert_eq!(to_populate(4, LARGE_RECORD_BYTES, Duration::ZERO), None);
        assert_eq!(to_populate(32, 1000, TIME_OF_SLOW_APPEND), None);
    }

    #[test]
    fn folios_do_not_count_as_small_after_a_long_pause() {
        let mut log = Log::new();
        log.policy.set_small_folios(0..u64::MAX, log.now);
        assert_eq!(log.repeat(100, 200), 0);
        log.now += SMALL_FOLIOS_LAST;
        assert_eq!(log.repeat(100, 200), 100);
    }

    #[test]
    fn a_record_that_does_not_fit_into_the_buffer_is_mapped() {
        assert_eq!(Log::new().append(1, BULK_BYTES), 1);
        assert_eq!(Log::new().append(1, BULK_BYTES + 1), 0);
    }
}
