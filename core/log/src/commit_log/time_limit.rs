//! Decides which records were stored after the `until_time` of a scan.
//!
//! After the clock was set back, store times stay in the future, and so say too little. The born
//! time of such a record then counts, as in [`RecordView::may_be_stored_within`]. A record whose
//! born time is in the future, too, was stored before the next one that has a possible time.
//!
//! The present time is read once. So the scan, its end and its position agree about each record.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use super::{LogItem, Records, open_reverse};
use crate::files::clock::Clock;
use crate::files::codec::RecordView;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::MappedFileQueue;
use crate::sys::sync::Mutex;

/// Times are in milliseconds since the Unix epoch.
#[derive(Debug)]
pub struct TimeLimit {
    log: Arc<MappedFileQueue>,
    pub(crate) until_ms: i64,
    /// The time and the end of the log when the scan began.
    pub(crate) now_ms: i64,
    log_end: u64,
    /// The store time of the last record before that end.
    newest_ms: OnceLock<i64>,
    /// The last run of records whose times are both in the future, and whether it is too late.
    undated: Mutex<(Range<u64>, bool)>,
}

impl TimeLimit {
    pub(crate) fn new(log: &Arc<MappedFileQueue>, until_ms: i64, clock: &dyn Clock) -> Self {
        // The end comes first, so that a right clock is behind no record before it.
        let log_end = log.committed().get();
        let now_ms = clock.wall_ms();
        let newest_ms = OnceLock::new();
        let undated = Mutex::default();
        Self { log: Arc::clone(log), until_ms, now_ms, log_end, newest_ms, undated }
    }

    #[inline]
    pub(crate) fn is_too_late(&self, record: &RecordView<'_>) -> bool {
        let stored_ms = record.store_timestamp_ms();
        stored_ms > self.until_ms && (stored_ms <= self.now_ms || self.is_future_too_late(record))
    }

    #[cold]
    fn is_future_too_late(&self, record: &RecordView<'_>) -> bool {
        let offset = record.physical_offset().get();
        let born_ms = record.born_timestamp_ms();
        if offset >= self.log_end {
            // Store times rise again only when the clock has reached them.
            return born_ms > self.until_ms || record.store_timestamp_ms() > self.newest_ms();
        }
        !record.may_be_stored_within(i64::MIN, self.until_ms, self.now_ms)
            && (born_ms <= self.now_ms || self.is_undated_too_late(offset))
    }

    fn newest_ms(&self) -> i64 {
        *self.newest_ms.get_or_init(|| {
            let last = open_reverse(&self.log, 0..self.log_end, CrcCheck::Skip).next();
            last.and_then(Result::ok).map_or(i64::MIN, |last| last.store_timestamp_ms())
        })
    }

    fn is_undated_too_late(&self, offset: u64) -> bool {
        let mut undated = self.undated.lock();
        let (known, is_known_too_late) = undated.clone();
        if known.contains(&offset) {
            return is_known_too_late;
        }
        let time_of = |record: &RecordView<'_>| {
            let times = [record.store_timestamp_ms(), record.born_timestamp_ms()];
            times.into_iter().find(|time| *time <= self.now_ms)
        };
        let mut records = Records::new(&self.log, offset..self.log_end, CrcCheck::Skip);
        let (end, is_too_late) = loop {
            let at = records.offset();
            if known.contains(&at) {
                break (known.end, is_known_too_late);
            }
            match records.visit(time_of) {
                Ok(Some(LogItem::Record(Some(time)))) => break (at, time > self.until_ms),
                Ok(Some(_)) => {}
                Ok(None) | Err(_) => break (self.log_end, true),
            }
        };
        *undated = (offset..end, is_too_late);
        is_too_late
    }
}
