//! Tells a broker which jobs wait in the timer, in `timerlog/` and `config/timercheck`. cairnlog
//! itself never reads the timer log.
//!
//! An export has the jobs that waited at one moment. A broker adds the later records of the timer's
//! queue. So an export stays exact until a job ends, and even then it hides no waiting job.

use std::path::Path;

use super::export::{Format, Staged, disk_and_path};
use super::timer_log::{self, DEFAULT_FILE_BYTES, TimerLog, TimerUnit};
use crate::files::codec::java_hash;
use crate::jobs::{Table, TableSnapshot};
use crate::options::delay_levels::{TIMER_PRECISION_MS, timer_interval};
use crate::runtime::error::{OrFail, Result};
use crate::state::{TimerCheck, TimerExport};
use crate::sys::disk::Disk;
use crate::types::names::{TIMER_LOG_DIRECTORY, TIMER_TOPIC};
use crate::writer::Writer;

/// Jobs that are due within this time get the slot of their second. The others are appended again
/// when the broker starts, before it deletes their old log files. This also fits into the shortest
/// wheel that a broker can have. No slot is further in the past.
const OWN_SLOT_MS: i64 = 3_600_000;
/// The number of seconds over which these are spread.
const ROLL_SLOTS: i64 = 600;
/// A broker skips slots that are a week old. So an export of this age is written again.
const MAX_AGE_MS: i64 = 86_400_000;
/// An open store writes an export at most this often, and less often if many jobs wait.
const LEAST_INTERVAL_MS: u64 = 5000;
const JOBS_PER_MS: u64 = 2;

pub(super) const FORMAT: Format = Format { interval_ms: |_| LEAST_INTERVAL_MS, stage };

/// The next export. `None` if the last one is exact, or if the timer has never had a record.
fn stage(writer: &Writer, table: &mut Table, now_ms: i64) -> Result<Option<Staged>> {
    let (disk, store) = disk_and_path(writer);
    let first_ms = table.first_due_ms()?;
    let now_ms = timer_interval(now_ms);
    let first_slot_ms = first_ms.map_or(now_ms, |due_ms| timer_interval(due_ms.saturating_sub(1)));
    let read_ms = first_slot_ms.clamp(now_ms - OWN_SLOT_MS, now_ms);
    let summary = &table.summary;
    let is_exact = |last: TimerExport| {
        let is_fresh = (0..MAX_AGE_MS).contains(&(now_ms - last.read_ms))
            && last.read_ms <= first_slot_ms
            && last.newest >= writer.log.files().min_offset();
        (summary.last_change + 1..=summary.position).contains(&last.log_end)
            && (first_ms.is_none() || is_fresh)
            && timer_log::file_bytes(disk, store).is_ok_and(|found| found == Some(last.file_bytes))
    };
    let last = TimerCheck::read(disk, store)?.export();
    if last.map_or(summary.newest.is_none(), is_exact) {
        return Ok(None);
    }
    let snapshot = table.snapshot();
    let pause_ms = summary.topics.count(None) / JOBS_PER_MS;
    let write = Box::new(move |writer: &Writer| write(writer, &snapshot, read_ms, now_ms));
    Ok(Some(Staged { position: summary.position, pause_ms, write }))
}

fn write(writer: &Writer, snapshot: &TableSnapshot, read_ms: i64, now_ms: i64) -> Result<()> {
    let (disk, store) = disk_and_path(writer);
    let summary = &snapshot.summary;
    let mut check = TimerCheck::read(disk, store)?;
    let path = store.join(TIMER_LOG_DIRECTORY);
    // A broker starts only with files of the size that its settings name.
    let file_bytes = match check.export().map(|last| last.file_bytes).filter(|bytes| *bytes > 0) {
        Some(bytes) => Some(bytes),
        None => timer_log::file_bytes(disk, store).or_fail("cannot list", &path)?,
    };
    let file_bytes = file_bytes.unwrap_or(DEFAULT_FILE_BYTES);
    // After a crash in between, a broker reads the whole queue.
    let mut export = TimerExport { read_ms, file_bytes, ..TimerExport::default() };
    check.write(disk, export)?;
    timer_log::remove(disk, store).or_fail("cannot remove", &path)?;
    let log = TimerLog::create(disk, store, file_bytes, now_ms);
    let mut log = log.or_fail("cannot create", &path)?;
    for (job, number) in snapshot.jobs_of_timer().zip(0..) {
        let job = job?;
        let rolls = job.due_ms > now_ms + OWN_SLOT_MS;
        let slot_ms = if rolls {
            now_ms + number % ROLL_SLOTS * TIMER_PRECISION_MS
        } else {
            timer_interval(job.due_ms.max(read_ms + 1) - 1)
        };
        let topic_hash = java_hash(summary.topics.name(job.topic));
        let physical_offset = job.offset;
        let size_bytes = job.size_bytes;
        let unit = TimerUnit { slot_ms, rolls, physical_offset, size_bytes, topic_hash };
        log.push(unit).or_fail("cannot write", &path)?;
    }
    if let Some(newest) = summary.newest.filter(|it| it.offset >= writer.log.files().min_offset()) {
        // A broker reads the queue after the record of the last unit. It never reads this slot.
        let unit = TimerUnit {
            slot_ms: read_ms - TIMER_PRECISION_MS,
            rolls: false,
            physical_offset: newest.offset,
            size_bytes: newest.size_bytes,
            topic_hash: java_hash(TIMER_TOPIC),
        };
        log.push(unit).or_fail("cannot write", &path)?;
        (export.newest, export.queue_offset) = (newest.offset, newest.queue_offset + 1);
    }
    log.finish().or_fail("cannot write", &path)?;
    check.write(disk, TimerExport { log_end: summary.position, ..export })
}

/// What a master tells its slaves about its timer.
pub(crate) fn timer_state(disk: &dyn Disk, store: &Path) -> Result<Vec<u8>> {
    Ok(TimerCheck::read(disk, store)?.to_slave())
}

/// Takes over what a master has told. All jobs that its timer had delivered by then must be in the
/// log.
pub(crate) fn take_timer_state(disk: &dyn Disk, store: &Path, told: &[u8]) -> Result<()> {
    // A timer log from the store's time as a master does not fit what is told.
    timer_log::remove(disk, store).or_fail("cannot remove", store.join(TIMER_LOG_DIRECTORY))?;
    TimerCheck::read(disk, store)?.write_told(disk, told)
}
