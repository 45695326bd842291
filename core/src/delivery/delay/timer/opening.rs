//! Finds out which messages of the timer wait when a store is opened.

use std::path::Path;
use std::sync::Arc;

use super::check::{Check, CheckFile, Done, Notes};
use super::files::{TimerFiles, TimerUnit};
use super::times::Times;
use super::wheel::Wheel;
use crate::delivery::delay::ScheduleParts;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::log::commit_log::find_at;
use crate::options::delay_levels::timer_interval;
use crate::runtime::error::Result;
use crate::sys::disk::{Access, Disk};
use crate::types::names::TIMER_TOPIC;

/// RocketMQ may have delivered messages this long before it wrote that in `timercheck`.
const LATEST_MS: i64 = 10_000;

/// Where the files are, and whether they may be written.
type Place<'a> = (&'a Arc<dyn Disk>, &'a Path, Access);

/// Opens the files of the timer, or makes them. `newest_ms` is the store time of the newest record.
/// From `store_end` of the wheel on, the log must tell which messages were delivered.
pub(super) fn open(
    parts: &ScheduleParts,
    queue: &ConsumeQueue,
    file: &CheckFile,
    newest_ms: i64,
) -> Result<Wheel> {
    let (disk, store) = parts.queues.place();
    let access = if parts.writer.is_some() { Access::Write } else { Access::Read };
    let place = (disk, store, access);
    let (check, log) = (file.read(), &*parts.log);
    let end = log.committed().get();
    let now_ms = parts.clock.wall_ms();
    let done = match check.notes.clone() {
        Notes::Cairnlog { store_end, last_slot_ms, boot_id: boot } if store_end <= end => {
            let is_complete = boot == 0 || boot == parts.jumps.boot_id();
            let synced = is_complete.then_some(check.synced);
            if let Some(mut wheel) = continued(place, log, &check, synced)? {
                let last = wheel.files.filled().map_or(i64::MIN, |(_, last)| last);
                wheel.last_slot_ms = last_slot_ms.max(last);
                if wheel.read_ms > timer_interval(now_ms) {
                    // The store was closed in this second, after it had delivered its messages.
                    wheel.go_back(timer_interval(now_ms));
                }
                wheel.store_end = store_end;
                return Ok(wheel);
            }
            Done::default()
        }
        Notes::WithoutFiles { done, store_end } if store_end <= end => {
            return made(parts, place, queue, &check, done, store_end);
        }
        // A file from a later copy of the store reports deliveries that this log does not have.
        Notes::Cairnlog { .. } | Notes::WithoutFiles { .. } => Done::default(),
        Notes::None => {
            let read_ms = check.read_ms.min(timer_interval(newest_ms));
            let check = Check { read_ms, ..check.clone() };
            if let Some(mut wheel) = continued(place, log, &check, None)? {
                let first = queue.units(wheel.next..queue.range().end).next().transpose()?;
                let first = first.map_or(end, |first| first.physical_offset);
                wheel.store_end = first.min(stored_at(log, check.read_ms - LATEST_MS));
                return Ok(wheel);
            }
            Done { before_ms: read_ms, below: check.queue_offset, ..Done::default() }
        }
    };
    let store_end = first_waiting(log, queue, &done)?.unwrap_or(end);
    made(parts, place, queue, &check, done, store_end)
}

/// The timer as its files show it. `None` if there are none, or if they are damaged. The wheel is
/// complete up to the position `synced` of the timer log. Without this position, it is made again
/// from the whole timer log.
fn continued(
    (disk, store, access): Place<'_>,
    log: &MappedFileQueue,
    check: &Check,
    synced: Option<u64>,
) -> Result<Option<Wheel>> {
    let Some(mut files) = TimerFiles::open(disk, store, access)? else {
        return Ok(None);
    };
    let is_removed = |unit: &TimerUnit| unit.physical_offset < log.min_offset();
    let is_known = |unit: &TimerUnit| is_removed(unit) || waits_at(log, unit).is_some();
    let newest = files.go_on(synced, check.read_ms, is_known)?;
    if files.end() < check.synced || newest.is_none() && check.synced > 0 {
        // The timer log, or the log of the store, has lost a part.
        return Ok(None);
    }
    let filled = files.filled();
    let next = newest.as_ref().and_then(|unit| waits_at(log, unit));
    let mut wheel = Wheel::new(files, check);
    wheel.next = next.map_or(check.queue_offset, |index| index + 1);
    wheel.newest = newest;
    // The slot of a message may have been emptied after its cancellation, and is filled again now.
    let late_markers = std::mem::take(&mut wheel.files.late_markers);
    wheel.note_cancelled(log, late_markers.into_iter());
    if synced.is_none() {
        // The whole wheel was made again.
        let (first_ms, last_ms) = filled.unwrap_or((check.read_ms, i64::MIN));
        (wheel.read_ms, wheel.last_slot_ms) = (first_ms, last_ms);
    }
    Ok(Some(wheel))
}

/// The queue offset of the record that a unit names. `None` if the log does not have the record.
fn waits_at(log: &MappedFileQueue, unit: &TimerUnit) -> Option<u64> {
    let message = find_at(log, unit.physical_offset)?;
    let record = message.record();
    let same =
        record.size_bytes() == unit.size_bytes && record.topic_bytes() == TIMER_TOPIC.as_bytes();
    same.then(|| record.queue_offset().get())
}

/// New files of the timer, with all messages of the queue that are not done. They count only after
/// [`TimerFiles::publish`].
fn made(
    parts: &ScheduleParts,
    (disk, store, access): Place<'_>,
    queue: &ConsumeQueue,
    check: &Check,
    done: Done,
    store_end: u64,
) -> Result<Wheel> {
    let mut wheel = Wheel::new(TimerFiles::create(disk, store, access)?, check);
    wheel.next = queue.range().start;
    // Messages that are due already get the slot that is read next.
    wheel.read_ms = timer_interval(parts.clock.wall_ms());
    (wheel.done, wheel.store_end) = (done, store_end);
    while wheel.take_in(parts, queue)? {}
    wheel.files.sync()?;
    Ok(wheel)
}

/// The physical offset of the first message in the queue that is not done.
fn first_waiting(log: &MappedFileQueue, queue: &ConsumeQueue, done: &Done) -> Result<Option<u64>> {
    for unit in queue.units(queue.range()) {
        let unit = unit?;
        if let Some(message) = find_at(log, unit.physical_offset)
            && let Some(times) = Times::of(&message.record())
            && !done.has(unit.index, times.out_ms, &times.identity())
        {
            return Ok(Some(unit.physical_offset));
        }
    }
    Ok(None)
}

/// A physical offset before which all records were stored earlier than `time_ms`: the beginning of
/// a log file.
fn stored_at(log: &MappedFileQueue, time_ms: i64) -> u64 {
    let files = log.files();
    let is_before =
        |start: u64| find_at(log, start).is_some_and(|first| first.store_timestamp_ms() < time_ms);
    let file = files.iter().rev().map(|file| file.start()).find(|start| is_before(*start));
    file.unwrap_or(log.min_offset())
}
