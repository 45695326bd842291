//! Messages that wait in the timer of RocketMQ 5, as long as their producers like.
//!
//! The messages are in queue 0 of the topic `rmq_sys_wheel_timer`. Each has properties with its due
//! time and the queue that it is meant for. The files `timerwheel` and `timerlog/` say which of
//! them wait, and `config/timercheck` says how far they are delivered. cairnlog keeps these files
//! as RocketMQ does, so that a broker can go on with them at any time.
//!
//! A broker that goes on after a kill may repeat what was delivered since `timercheck` was written.
//! cairnlog repeats nothing, because each delivered message names the record that waited.

mod check;
mod deliveries;
mod files;
mod opening;
mod series;
mod times;
mod wheel;

use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::query::{DelayedList, Wanted};
use super::{ScheduleCounts, ScheduleParts, is_long_ago};
use crate::indexes::consume_queue::ConsumeQueue;
use crate::log::commit_log::MessageView;
use crate::log::writer::Writer;
use crate::runtime::error::Result;
use crate::types::names::TIMER_TOPIC;
use check::{Check, CheckFile, Notes};
pub(crate) use check::{take_timer_state, timer_state};
pub(super) use deliveries::Deliveries;
pub(super) use times::name_in_timer;
use wheel::{MAX_PAUSE_MS, Wheel};

/// The number of messages that are delivered before the delay levels have their turn.
const MESSAGES_PER_TURN: usize = 256;
/// How long after a delivery the files are synced. RocketMQ syncs them as often.
const SYNC_AFTER_MS: u64 = 1000;

/// The messages in the timer of a store. [`super::ScheduleMessageService`] delivers them on its
/// thread.
#[derive(Debug, Default)]
pub(super) struct TimerMessages {
    /// `None` until the queue has messages.
    open: Mutex<Option<OpenTimer>>,
    /// The counts of the timer that was open until the store was closed.
    closed: Mutex<ScheduleCounts>,
}

#[derive(Debug)]
struct OpenTimer {
    wheel: Wheel,
    file: CheckFile,
    /// The monotonic time at which the files are synced.
    sync_at_ms: Option<u64>,
    /// The next content of `timercheck`. It can be written when the log is durable up to this
    /// offset.
    staged: Option<(u64, Check)>,
}

fn queue_of(parts: &ScheduleParts) -> Option<Arc<ConsumeQueue>> {
    parts.queues.find(TIMER_TOPIC, 0).filter(|queue| queue.exists())
}

impl TimerMessages {
    /// Opens the timer if it may have messages. Returns the physical offset from which on the log
    /// must tell which of them were delivered. `newest_ms` is the store time of the newest record.
    pub(super) fn open(&self, parts: &ScheduleParts, newest_ms: i64) -> Result<Option<u64>> {
        let Some(queue) = queue_of(parts) else { return Ok(None) };
        let (disk, store) = parts.queues.place();
        let file = CheckFile::open(disk, store)?;
        let check = file.read();
        let nothing_waits = matches!(check.notes, Notes::Cairnlog { store_end, last_slot_ms, .. }
            if last_slot_ms < check.read_ms && store_end <= parts.log.committed().get());
        if nothing_waits && check.queue_offset == queue.range().end {
            return Ok(None);
        }
        let open = OpenTimer::new(parts, &queue, file, newest_ms)?;
        let search_from = open.wheel.store_end;
        *self.open.lock() = Some(open);
        Ok(Some(search_from))
    }

    /// Sets the deliveries that the log shows. It was searched up to the physical offset `end`.
    pub(super) fn begin(&self, deliveries: Deliveries, end: u64) {
        if let Some(open) = &mut *self.open.lock() {
            // So the next opening does not search this part of the log again.
            open.wheel.has_moved |= open.wheel.store_end < end;
            open.wheel.deliveries = deliveries;
        }
    }

    /// Whether a message may still wait.
    pub(super) fn waits(&self, parts: &ScheduleParts) -> bool {
        let queue_end = queue_of(parts).map_or(0, |queue| queue.range().end);
        let open = self.open.lock();
        open.as_ref().is_some_and(|open| open.wheel.waits() || open.wheel.next < queue_end)
    }

    /// How many messages were delivered or skipped since the store was opened.
    pub(super) fn counts(&self) -> ScheduleCounts {
        let open = self.open.lock();
        open.as_ref().map_or_else(|| *self.closed.lock(), |open| open.wheel.counts)
    }

    /// Delivers the messages that are due. Returns how long there is nothing to do.
    pub(super) fn round(&self, parts: &ScheduleParts, writer: &Writer) -> Option<Duration> {
        let queue = queue_of(parts)?;
        let mut open = self.open.lock();
        let round =
            opened(&mut open, parts, &queue).and_then(|open| open.round(parts, &queue, writer));
        round.unwrap_or_else(|error| {
            tracing::error!(%error, "the messages of the timer cannot be delivered");
            Some(Duration::from_millis(MAX_PAUSE_MS))
        })
    }

    /// Calls `ask` when the wheel has all messages that were dispatched. If there never was a
    /// message, returns the default.
    fn complete<T: Default>(
        &self,
        parts: &ScheduleParts,
        ask: impl FnOnce(&mut Wheel) -> Result<T>,
    ) -> Result<T> {
        let Some(queue) = queue_of(parts) else { return Ok(T::default()) };
        let mut open = self.open.lock();
        let wheel = &mut opened(&mut open, parts, &queue)?.wheel;
        while wheel.take_in(parts, &queue)? {}
        ask(wheel)
    }

    /// The number of waiting messages that are wanted, and the first ones.
    pub(super) fn list(
        &self,
        parts: &ScheduleParts,
        wanted: &Wanted<'_>,
        limit: usize,
    ) -> Result<DelayedList> {
        self.complete(parts, |wheel| wheel.list(parts, wanted, limit))
    }

    /// The number of messages that wait for a topic, and the queue offset in the timer's queue up
    /// to which they are counted.
    pub(super) fn count(&self, parts: &ScheduleParts, topic: &str) -> Result<(u64, u64)> {
        self.complete(parts, |wheel| Ok((wheel.count(parts, topic)?, wheel.next)))
    }

    /// Cancels those of these messages that wait, and returns their number.
    pub(super) fn cancel(
        &self,
        parts: &ScheduleParts,
        writer: &Writer,
        messages: &[MessageView],
        sender: Option<&str>,
    ) -> Result<u64> {
        self.complete(parts, |wheel| wheel.cancel(&parts.log, writer, messages, sender))
    }

    /// The total size of the waiting messages whose records begin before a physical offset.
    pub(super) fn bytes_before(&self, parts: &ScheduleParts, offset: u64) -> Result<u64> {
        self.complete(parts, |wheel| wheel.bytes_before(&parts.log, offset))
    }

    /// Whether the files still have messages that were delivered before the store was opened.
    pub(super) fn has_delivered(&self, parts: &ScheduleParts) -> Result<bool> {
        self.complete(parts, |wheel| wheel.has_delivered())
    }

    /// Whether a message waits whose record begins before a physical offset.
    pub(super) fn waits_before(&self, parts: &ScheduleParts, offset: u64) -> Result<bool> {
        self.complete(parts, |wheel| wheel.waits_before(&parts.log, offset))
    }

    /// Appends the messages again that [`Self::bytes_before`] counted, because their log files will
    /// be removed. RocketMQ does the same with messages that have a long delay.
    pub(super) fn keep_before(
        &self,
        parts: &ScheduleParts,
        offset: u64,
        writer: &Writer,
    ) -> Result<()> {
        match &mut *self.open.lock() {
            Some(open) => open.wheel.keep_before(parts, offset, writer),
            None => Ok(()),
        }
    }

    /// Writes the progress, also if the file was removed, and closes the files. Call this when
    /// the log is durable to its end and nothing is delivered any more.
    pub(super) fn store_all(&self, parts: &ScheduleParts) -> Result<()> {
        let mut slot = self.open.lock();
        let Some(mut open) = slot.take() else { return Ok(()) };
        *self.closed.lock() = open.wheel.counts;
        if let Some(queue) = queue_of(parts) {
            // Some messages may have been dispatched after the last round.
            while open.wheel.take_in(parts, &queue)? {}
        }
        if !open.wheel.has_moved && open.staged.is_none() && !open.file.is_lost() {
            return Ok(());
        }
        open.wheel.settle(&parts.log, parts.log.durable().get())?;
        open.wheel.files.sync()?;
        open.wheel.has_moved = false;
        open.staged = None;
        open.file.write(&open.wheel.check(0))
    }
}

/// The open timer. If it was not open yet, no message was waiting until now.
fn opened<'o>(
    open: &'o mut Option<OpenTimer>,
    parts: &ScheduleParts,
    queue: &ConsumeQueue,
) -> Result<&'o mut OpenTimer> {
    if let Some(open) = open {
        return Ok(open);
    }
    let (disk, store) = parts.queues.place();
    let file = CheckFile::open(disk, store)?;
    Ok(open.insert(OpenTimer::new(parts, queue, file, i64::MAX)?))
}

/// Names the present boot of the machine in `timercheck`. 0 would mean that the files are complete
/// on disk.
fn boot_of(parts: &ScheduleParts) -> u64 {
    NonZero::new(parts.jumps.boot_id()).map_or(u64::MAX, NonZero::get)
}

impl OpenTimer {
    fn new(
        parts: &ScheduleParts,
        queue: &ConsumeQueue,
        mut file: CheckFile,
        newest_ms: i64,
    ) -> Result<Self> {
        let mut wheel = opening::open(parts, queue, &file, newest_ms)?;
        wheel.opened_ms = parts.clock.wall_ms();
        if parts.writer.is_some() {
            // From the first change on, a power cut can leave a wheel that lacks messages.
            file.write(&wheel.check(boot_of(parts)))?;
            wheel.files.publish()?;
        }
        Ok(Self { wheel, file, sync_at_ms: None, staged: None })
    }

    fn round(
        &mut self,
        parts: &ScheduleParts,
        queue: &ConsumeQueue,
        writer: &Writer,
    ) -> Result<Option<Duration>> {
        // A later record may cancel a message, so all are taken in before the first is delivered.
        if !self.wheel.is_far_behind(parts.clock.wall_ms()) && self.wheel.take_in(parts, queue)? {
            return Ok(Some(Duration::ZERO));
        }
        if self.wheel.follow_clock(parts, writer)? {
            return Ok(Some(Duration::ZERO));
        }
        let mut wait = Some(Duration::ZERO);
        for _ in 0..MESSAGES_PER_TURN {
            wait = self.wheel.deliver(parts, writer)?;
            if wait != Some(Duration::ZERO) {
                break;
            }
        }
        let synced = self.sync_in_time(parts)?;
        Ok(wait.into_iter().chain(synced).min())
    }

    /// Syncs the files if it is time for that and the log is durable up to the delivered messages.
    /// Returns how long there is nothing to sync.
    fn sync_in_time(&mut self, parts: &ScheduleParts) -> Result<Option<Duration>> {
        let wheel = &mut self.wheel;
        wheel.has_moved |= wheel.waits() && is_long_ago(&parts.log, Some(wheel.store_end));
        if !wheel.has_moved && self.staged.is_none() {
            return Ok(None);
        }
        let now = parts.clock.monotonic_ms();
        let at = *self.sync_at_ms.get_or_insert(now.saturating_add(SYNC_AFTER_MS));
        if now < at {
            return Ok(Some(Duration::from_millis(at - now)));
        }
        self.sync_at_ms = None;
        match self.staged.take() {
            Some((end, check)) if parts.log.durable().get() >= end => {
                wheel.files.sync()?;
                self.file.write(&check)?;
                wheel.files.remove_before(parts.log.min_offset())?;
            }
            Some(staged) => self.staged = Some(staged),
            None => {
                self.staged = Some((parts.log.published(), wheel.check(boot_of(parts))));
                wheel.has_moved = false;
            }
        }
        Ok(Some(Duration::from_millis(SYNC_AFTER_MS)))
    }
}
