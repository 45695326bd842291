//! `ScheduleMessageService`: delivers delayed messages when they are due.
//!
//! The first delayed message starts the service's thread. The thread sleeps until the next message
//! is due, another delayed message is dispatched, or an offset has to be stored.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::append::deliver;
use super::progress::{Progress, Rounds, StagedOffsets, level_of, waiting};
use super::query::DelayQuery;
use super::timer::Timer;
use super::{ScheduleCounts, ScheduleParts, can_be_cured, is_long_ago};
use crate::files::clock::Since;
use crate::files::codec::properties::without_sender;
use crate::indexes::consume_queue::{ConsumeQueue, Unit};
use crate::log::commit_log::{MessageView, find_at, read_at};
use crate::log::writer::Writer;
use crate::options::delay_levels::without_own_delay;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal, Wake};
use crate::types::message::milliseconds;
use crate::types::names::SCHEDULE_TOPIC;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The number of units of one run that are handled before the other runs have their turn.
const UNITS_PER_TURN: usize = 256;
/// The time that a level waits after the first failed delivery. Each further failure doubles it.
const FIRST_PAUSE_MS: u64 = 100;
const MAX_PAUSE_MS: u64 = 60_000;
/// The longest sleep while a message waits. The clock may be set in the meantime, and the due times
/// of messages from earlier opens and of the timer follow the clock.
const MAX_SLEEP: Duration = Duration::from_secs(30);
/// After a delayed message was dispatched, the thread waits this long for more of them.
const GATHER: Duration = Duration::from_millis(5);
/// The time until the next check whether the log is durable up to the delivered messages.
const DURABLE_AFTER_MS: u64 = 1000;

#[derive(Debug)]
pub(crate) struct ScheduleMessageService {
    pub(crate) parts: ScheduleParts,
    pub(super) timer: Timer,
    pub(super) rounds: Mutex<Rounds>,
    delivered: AtomicU64,
    undeliverable: AtomicU64,
    pub(crate) thread: OnDemandThread,
}

impl ScheduleMessageService {
    /// Makes the service. Its thread starts later.
    pub(crate) fn new(parts: ScheduleParts) -> Self {
        Self {
            timer: Timer::default(),
            parts,
            rounds: Mutex::default(),
            delivered: AtomicU64::new(0),
            undeliverable: AtomicU64::new(0),
            thread: OnDemandThread::default(),
        }
    }

    /// Starts the thread if messages wait already.
    pub(crate) fn start(self: &Arc<Self>) {
        let timed = self.list_timed(&DelayQuery { limit: 0, ..DelayQuery::default() });
        if self.rounds.lock().waits() || !timed.is_ok_and(|timed| timed.count == 0) {
            self.notice();
        }
    }

    /// Wakes the thread, or starts it, because new delayed messages were dispatched.
    pub(crate) fn notice(self: &Arc<Self>) {
        let Some(writer) = &self.parts.writer else { return };
        let awake = self.thread.wakeup(|signal| {
            let (service, writer) = (Arc::clone(self), Arc::clone(writer));
            let fence = Arc::clone(&writer.fence);
            let body = move |signal: &Signal| service.serve(&writer, signal);
            ServiceThread::start("cairn-schedule", signal, body, move |text| {
                fence.close_after_panic("ScheduleMessageService", &text);
            })
        });
        if let Err(error) = awake {
            // The next delayed message tries again.
            tracing::error!(%error, "delayed messages cannot be delivered");
        }
    }

    /// Ends the thread. A delivery that has begun is completed.
    pub(crate) fn shutdown(&self) {
        self.thread.stop_and_join();
    }

    /// Stores how far each level was delivered. Call this after the service was shut down, when the
    /// log is durable to its end.
    pub(crate) fn store_all(&self) -> Result<()> {
        let mut rounds = self.rounds.lock();
        rounds.staged = None;
        rounds.moved = false;
        let end = self.parts.log.durable().get();
        debug_assert_eq!(end, self.parts.log.published(), "the log is not durable to its end");
        self.parts.offsets.set_waiting(&waiting(&rounds.progress), end);
        if rounds.waits() {
            self.parts.offsets.set_log_end(end);
        }
        self.parts.offsets.persist().map(|_| ())
    }

    pub(crate) fn counts(&self) -> ScheduleCounts {
        let timer = self.timer.counts();
        ScheduleCounts {
            delivered: self.delivered.load(Ordering::Relaxed) + timer.delivered,
            undeliverable: self.undeliverable.load(Ordering::Relaxed) + timer.undeliverable,
        }
    }

    fn serve(&self, writer: &Writer, signal: &Signal) {
        loop {
            let sleep = self.round(writer);
            match signal.wait(sleep.map(|sleep| sleep.min(MAX_SLEEP))) {
                Wake::Stopped => return,
                Wake::Notified if signal.rest(GATHER) => return,
                Wake::Notified | Wake::TimedOut => {}
            }
        }
    }

    /// Delivers the messages that are due, and stores offsets if it is time for that. Returns how
    /// long there is nothing to do. `None` means until the next delayed message is dispatched.
    pub(crate) fn round(&self, writer: &Writer) -> Option<Duration> {
        let mut sleep = self.timer.round(writer);
        let mut rounds = self.rounds.lock();
        for queue in self.parts.queues.of_topic(SCHEDULE_TOPIC) {
            let level = match self.progress_of(&mut rounds, &queue) {
                Ok(progress) => {
                    let level = self.deliver(&queue, progress, writer);
                    let moved = std::mem::take(&mut progress.moved);
                    rounds.moved |= moved;
                    level
                }
                Err(error) => {
                    tracing::error!(%error, "the queue of a delay level is unreadable");
                    Some(MAX_SLEEP)
                }
            };
            sleep = earlier(sleep, level);
        }
        earlier(sleep, self.store_in_time(&mut rounds))
    }

    /// Delivers messages of one level. Returns how long the level has nothing to do.
    fn deliver(
        &self,
        queue: &ConsumeQueue,
        progress: &mut Progress,
        writer: &Writer,
    ) -> Option<Duration> {
        let now = self.parts.clock.monotonic_ms();
        if progress.failures > 0 && now < progress.retry_at_ms {
            return Some(Duration::from_millis(progress.retry_at_ms - now));
        }
        let delivered = progress.take_in(queue).and_then(|()| {
            progress.split_at(queue, &self.parts.jumps.bounds())?;
            let mut wait = None;
            for run in 0..progress.runs.all().len() {
                wait = earlier(wait, self.deliver_run(queue, progress, run, writer)?);
            }
            Ok(wait)
        });
        progress.runs.tidy();
        delivered.unwrap_or_else(|error| Some(self.failed(queue, progress, &error)))
    }

    /// Delivers messages of one run. Returns how long the run has nothing to do. `None` if it is
    /// done.
    fn deliver_run(
        &self,
        queue: &ConsumeQueue,
        progress: &mut Progress,
        run: usize,
        writer: &Writer,
    ) -> Result<Option<Duration>> {
        let Some(range) = progress.runs.all().get(run).filter(|run| !run.is_empty()) else {
            return Ok(None);
        };
        let end = range.end;
        let mut units = queue.units(range.clone());
        for unit in units.by_ref().take(UNITS_PER_TURN) {
            let unit = unit?;
            if let Some(wait) = self.deliver_unit(queue, unit, writer)? {
                return Ok(Some(wait));
            }
            progress.advance(run, unit.index + 1);
            progress.failures = 0;
        }
        if units.next().is_none() {
            // The rest of the run has no messages.
            progress.advance(run, end);
        }
        Ok(Some(Duration::ZERO))
    }

    /// Counts a failed delivery. Returns how long the level waits before it tries again.
    fn failed(&self, queue: &ConsumeQueue, progress: &mut Progress, error: &Error) -> Duration {
        let pause = FIRST_PAUSE_MS.checked_shl(progress.failures).unwrap_or(MAX_PAUSE_MS);
        // After ten doublings the backoff is above its limit, so a larger count changes nothing.
        progress.failures = (progress.failures + 1).min(10);
        let pause = pause.min(MAX_PAUSE_MS);
        progress.retry_at_ms = self.parts.clock.monotonic_ms().saturating_add(pause);
        let (level, offset) = (level_of(queue.queue_id()), progress.runs.first());
        if error.status() != Status::StoreClosed {
            let what = "a delayed message cannot be delivered yet";
            tracing::warn!(%error, level, offset, pause, "{what}");
        }
        Duration::from_millis(pause)
    }

    /// Delivers the message of a unit, or skips it if it can never be delivered. Returns how long
    /// to wait if it is not due.
    fn deliver_unit(
        &self,
        queue: &ConsumeQueue,
        unit: Unit,
        writer: &Writer,
    ) -> Result<Option<Duration>> {
        if let Some(wait) = self.wait_of(unit) {
            return Ok(Some(wait));
        }
        let delivered = match self.message_of(queue, unit) {
            Ok(None) => Err(None),
            Ok(Some(message)) if self.parts.jobs.is_withdrawn(&message.record())? => {
                return Ok(None);
            }
            Ok(Some(message)) => {
                let properties = without_sender(without_own_delay(&message.record()));
                let placed = writer.for_later_record(|| deliver(writer, &message, &properties));
                placed.and_then(|_| writer.after_async_append()).map_err(Some)
            }
            Err(error) => Err(Some(error)),
        };
        match delivered {
            Ok(()) => {
                self.delivered.fetch_add(1, Ordering::Relaxed);
            }
            Err(Some(error)) if can_be_cured(&error) => return Err(error),
            Err(error) => {
                self.undeliverable.fetch_add(1, Ordering::Relaxed);
                let cause =
                    error.map_or_else(|| "retention removed it".to_owned(), |e| e.to_string());
                let (level, index) = (level_of(queue.queue_id()), unit.index);
                let offset = unit.physical_offset;
                tracing::error!(level, index, offset, cause, "a delayed message is skipped");
            }
        }
        Ok(None)
    }

    /// How long a message still waits. `None` if it is due.
    pub(super) fn wait_of(&self, unit: Unit) -> Option<Duration> {
        let since = self.parts.jumps.since(unit.physical_offset);
        let wait_ms = self.due_ms(unit, since).saturating_sub(since.now_ms);
        u64::try_from(wait_ms).ok().filter(|wait| *wait > 0).map(Duration::from_millis)
    }

    /// When a message is due, by the clock as it is now.
    ///
    /// If the clock was set since the message was stored, it waits as long as it would have without
    /// that. It is not always known how far the clock was set, for example before the machine was
    /// started. So no message waits longer than its delay after it was stored.
    pub(super) fn due_ms(&self, unit: Unit, since: Since) -> i64 {
        let Since { now_ms, set_by_ms, least_age_ms, .. } = since;
        let due_ms = unit.tags_code.saturating_add(set_by_ms);
        let waiting = (due_ms > now_ms).then(|| find_at(&self.parts.log, unit.physical_offset));
        let Some(Some(message)) = waiting else { return due_ms };
        let record = message.record();
        // If RocketMQ stored the message, the level may have had another delay.
        let theirs = unit.tags_code.saturating_sub(record.store_timestamp_ms());
        let delay = self.parts.levels.delay_of(&record).map_or(0, milliseconds).max(theirs);
        let least_age_ms = i64::try_from(least_age_ms).unwrap_or(i64::MAX);
        due_ms.min(now_ms.saturating_add(delay.saturating_sub(least_age_ms)))
    }

    /// The message that a unit points to. `None` if retention removed it.
    pub(super) fn message_of(
        &self,
        queue: &ConsumeQueue,
        unit: Unit,
    ) -> Result<Option<MessageView>> {
        let offset = unit.physical_offset;
        if offset < self.parts.log.min_offset() {
            return Ok(None);
        }
        // This checks the CRC. Otherwise the copy of a damaged body would get a new CRC that fits.
        let message = read_at(&self.parts.log, PhysicalOffset::new(offset))?;
        let record = message.record();
        let same = record.topic_bytes() == SCHEDULE_TOPIC.as_bytes()
            && record.queue_id() == queue.queue_id()
            && record.queue_offset().get() == unit.index;
        if !same {
            let what = "a unit points to another message";
            return Err(Error::new(Status::Corruption, what).at_offset(offset));
        }
        Ok(Some(message))
    }

    /// Writes the offsets to the state file if they changed. If that fails, a later call tries
    /// again.
    pub(super) fn persist_offsets(&self) {
        if let Err(error) = self.parts.offsets.persist() {
            tracing::error!(%error, "cannot write which delayed messages were delivered");
        }
    }

    /// Stores offsets if it is time for that and the log is durable up to the delivered messages.
    /// Returns how long there is nothing to store.
    fn store_in_time(&self, rounds: &mut Rounds) -> Option<Duration> {
        let now = self.parts.clock.monotonic_ms();
        rounds.moved |=
            rounds.waits() && is_long_ago(&self.parts.log, self.parts.offsets.log_end());
        if rounds.staged.is_none() && !rounds.moved && !self.parts.offsets.is_dirty() {
            return None;
        }
        let at =
            *rounds.store_at_ms.get_or_insert(now.saturating_add(self.parts.flush_interval_ms));
        if now < at {
            return Some(Duration::from_millis(at - now));
        }
        if rounds.staged.is_none() {
            let levels = waiting(&rounds.progress);
            rounds.staged = Some(StagedOffsets { end: self.parts.log.published(), levels });
            rounds.moved = false;
        }
        if let Some(staged) = &rounds.staged
            && self.parts.log.durable().get() < staged.end
        {
            return Some(Duration::from_millis(DURABLE_AFTER_MS.min(self.parts.flush_interval_ms)));
        }
        if let Some(staged) = rounds.staged.take() {
            self.parts.offsets.set_waiting(&staged.levels, staged.end);
            self.parts.offsets.set_log_end(staged.end);
        }
        self.persist_offsets();
        rounds.store_at_ms = None;
        let more = rounds.moved || self.parts.offsets.is_dirty();
        more.then(|| Duration::from_millis(self.parts.flush_interval_ms))
    }
}

/// The shorter of two waits. `None` means no limit.
fn earlier(one: Option<Duration>, other: Option<Duration>) -> Option<Duration> {
    one.into_iter().chain(other).min()
}
