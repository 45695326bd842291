//! The dispatcher copies the positions of records, in order, from the commit log to the consume
//! queues and the key index.
//!
//! 1. There is one dispatcher per store. Every record before its position is in its queue and in
//!    the index. The position is always the beginning of a record.
//! 2. It dispatches only committed records, and in a synchronous store only durable ones. Otherwise
//!    a consumer could see a message that a power failure then removes.
//! 3. Only the thread that holds the `work` lock dispatches. This is the dispatcher thread, or a
//!    reader that is waiting for messages.
//! 4. If a write fails, the dispatcher stops at that record. It tries again every second and never
//!    skips a record. A damaged record stops it, too, unless recovery has passed it.
//! 5. Prepared and rolled back transactions get into no queue. The keys of a rolled back one are
//!    not in the index either.

mod batch;
mod flush_consume_queue;
mod index_start;
mod read_ahead;
mod waiting;
mod work;

pub(crate) use flush_consume_queue::{QueueFlusher, start_flush_consume_queue};
pub(crate) use index_start::{first_without_keys, index_start, lost_keys};
pub(crate) use read_ahead::{index_keys, index_keys_in};
pub(crate) use waiting::WaitingReader;

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering, fence};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairnlog_log::internals::{QueueSummary, TopicTable};

use crate::delivery::delay::ScheduleMessageService;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::indexes::index::Index;
use crate::options::delay_levels::DueTimes;
use crate::runtime::error::{Error, Result};
use crate::runtime::fence::Fence;
use crate::runtime::metrics::{Dispatched, Measured, Recorder};
use crate::runtime::pool::{Needs, Next, Service};
use crate::runtime::service::{Signal, Wake};
use crate::runtime::watermark::{ReadOnlyWatermark, Watermark, Woken};
use crate::sys::sync::{Mutex, MutexGuard};
use crate::sys::{Origin, wall_time};
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::status::Status;
use work::{ReadAhead, Work};

/// The delay before a failed write is retried.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The time for which the dispatcher gathers appends while no reader is active. If each append woke
/// it, this would cost the appender more than the append itself.
const GATHER: Duration = Duration::from_millis(20);
/// The same while callers read without waiting. They dispatch what the thread has left, so this
/// limits how long a read can take.
const GATHER_FOR_READERS: Duration = Duration::from_millis(1);

/// Which records are dispatched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DispatchLimit {
    /// Those that are in the page cache.
    Committed,
    /// Those that survive a power failure.
    Durable,
}

/// The parts of a store that a dispatcher reads and writes.
#[derive(Debug)]
pub(crate) struct DispatchParts {
    pub(crate) log: Arc<MappedFileQueue>,
    pub(crate) queues: Arc<ConsumeQueues>,
    pub(crate) topics: Arc<TopicTable>,
    /// `None` in a store without a key index.
    pub(crate) index: Option<Arc<Index>>,
    /// The records below this offset were in their queues when the store was opened. They go only
    /// to the index. Recovery has not checked their CRCs, so their queue offsets may be damaged.
    pub(crate) queued_below: u64,
    pub(crate) delays: DueTimes,
    pub(crate) limit: DispatchLimit,
    pub(crate) fence: Arc<Fence>,
    /// Woken after records were dispatched, so that their queues are synced.
    pub(crate) flush: Arc<Signal>,
    pub(crate) metrics: Arc<Recorder>,
}

impl DispatchParts {
    /// Shows other processes that all records before a position are dispatched.
    fn show_dispatched(&self, position: u64) {
        let index_end = self.index.as_ref().and_then(|index| index.written_end());
        self.metrics.show_dispatched(Dispatched::new(position, index_end));
    }
}

/// The state of dispatching at one moment: `queues` has exactly the records before `position`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DispatchSnapshot {
    pub(crate) position: u64,
    pub(crate) queues: QueueSummary,
    /// The position of the last record with a key. `None` without an index.
    pub(crate) index_end: Option<u64>,
    /// The store time of the last record.
    pub(crate) timestamp_ms: i64,
}

/// Dispatches records; see the module.
#[derive(Debug)]
pub(crate) struct Dispatcher {
    parts: DispatchParts,
    /// Woken after delayed messages were dispatched. Not set in a store that does not deliver them.
    schedule: OnceLock<Arc<ScheduleMessageService>>,
    work: Mutex<Work>,
    dispatched: Arc<Watermark>,
    blocked: Mutex<Option<Error>>,
    /// How often the thread failed. Each failure wakes all callers that wait for messages.
    failures: AtomicU64,
    waiting_readers: AtomicUsize,
    /// Whether a waiting reader dispatches in place of the thread.
    reader_dispatches: AtomicBool,
    /// Whether a caller that did not wait has dispatched since the thread last rested.
    read_lately: AtomicBool,
    signal: Arc<Signal>,
    /// Whether the service gathers appends, so that they do not wake it.
    is_resting: AtomicBool,
    /// How often waiting callers were asked to check whether to give up.
    interrupts: AtomicU64,
    stopping: AtomicBool,
}

impl Dispatcher {
    /// Creates a dispatcher that resumes at `position`. The record before that has the store time
    /// `timestamp_ms`.
    pub(crate) fn new(parts: DispatchParts, position: u64, timestamp_ms: i64) -> Self {
        let dispatched = Arc::<Watermark>::default();
        dispatched.reset(position);
        let work = Work::new(position, timestamp_ms);
        parts.show_dispatched(position);
        Self {
            parts,
            schedule: OnceLock::new(),
            work: Mutex::new(work),
            dispatched,
            blocked: Mutex::new(None),
            failures: AtomicU64::new(0),
            waiting_readers: AtomicUsize::new(0),
            reader_dispatches: AtomicBool::new(false),
            read_lately: AtomicBool::new(false),
            signal: Arc::default(),
            is_resting: AtomicBool::new(false),
            interrupts: AtomicU64::new(0),
            stopping: AtomicBool::new(false),
        }
    }

    /// Sets the service that delivers delayed messages.
    pub(crate) fn set_schedule(&self, schedule: &Arc<ScheduleMessageService>) {
        self.schedule.get_or_init(|| Arc::clone(schedule));
    }

    /// The position of the dispatcher. Every record before it is in its queue and in the index.
    pub(crate) fn dispatched(&self) -> &Arc<Watermark> {
        &self.dispatched
    }

    pub(crate) fn metrics(&self) -> &Recorder {
        &self.parts.metrics
    }

    /// The reason why dispatching is stopped, if it is.
    pub(crate) fn blocked(&self) -> Option<Error> {
        self.blocked.lock().clone()
    }

    /// The queue offset that the next message of a queue gets. Messages that are not dispatched yet
    /// count.
    pub(crate) fn next_offset(&self, topic: &str, queue_id: i32) -> u64 {
        self.parts.topics.find(topic, queue_id).map_or(0, |queue| queue.next_offset())
    }

    /// The ids of a topic's queues that have got messages, dispatched or not.
    pub(crate) fn appended_queues(&self, topic: &str) -> Vec<i32> {
        let all = self.parts.topics.next_offsets(topic).into_iter();
        all.filter(|(_, next_offset)| *next_offset > 0).map(|(queue_id, _)| queue_id).collect()
    }

    /// Fails if the log has the message of a queue offset, but the message cannot be written to its
    /// queue at present.
    pub(crate) fn check_goes_on(&self, topic: &str, queue_id: i32, offset: u64) -> Result<()> {
        match self.blocked() {
            Some(error) if offset < self.next_offset(topic, queue_id) => Err(error),
            _ => Ok(()),
        }
    }

    /// The number of failures so far. When it changes, a caller that waits for messages must check
    /// whether they can still be dispatched.
    pub(crate) fn failures(&self) -> u64 {
        self.failures.load(Ordering::Acquire)
    }

    /// Writes the pending keys, and returns the current state. `None` while a round is partly
    /// written, or if the keys cannot be written. The next round or closing reports that.
    pub(crate) fn snapshot(&self) -> Option<DispatchSnapshot> {
        let work = self.work.lock();
        let index_end = |index: &Arc<Index>| index.end_offset().unwrap_or(0);
        let has_all_keys = || self.parts.index.as_ref().is_none_or(|it| it.write_pending().is_ok());
        (work.is_written() && has_all_keys()).then(|| DispatchSnapshot {
            index_end: self.parts.index.as_ref().map(index_end),
            position: work.position,
            queues: self.parts.queues.summary(),
            timestamp_ms: work.timestamp_ms,
        })
    }

    /// Begins at a physical offset other than 0. The log must be empty.
    pub(crate) fn begin_at(&self, position: u64) {
        self.work.lock().position = position;
        self.dispatched.advance(position);
    }

    /// Dispatches everything below `limit`.
    pub(crate) fn dispatch_to(&self, limit: u64) -> Result<()> {
        while self.dispatched.get() < limit {
            self.run(self.work.lock(), limit, &|| None)?;
        }
        self.parts.queues.warn_of_skipped();
        Ok(())
    }

    /// Dispatches one round. If an earlier one is partly written, this writes the rest of that
    /// instead. Saves the outcome in `blocked` before another thread can dispatch.
    fn run(&self, mut work: MutexGuard<'_, Work>, limit: u64, ahead: ReadAhead<'_>) -> Result<()> {
        let mut woken = Woken::default();
        let outcome = self.run_locked(&mut work, limit, ahead, &mut woken);
        *self.blocked.lock() = outcome.as_ref().err().map(block);
        drop(work);
        woken.wake_all();
        self.parts.metrics.wake_remote_readers();
        outcome
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Does the part of [`Dispatcher::run`] that needs the lock. The caller must wake the tasks in
    /// `woken` after it has released the lock.
    fn run_locked(
        &self,
        work: &mut Work,
        limit: u64,
        ahead: ReadAhead<'_>,
        woken: &mut Woken,
    ) -> Result<()> {
        if work.is_written() {
            if work.position >= limit {
                // Another thread has already dispatched these records.
                return Ok(());
            }
            work.stage(&self.parts, limit, ahead)?;
        }
        while let Some(queue) = work.touched.last() {
            woken.extend(queue.write_staged()?);
            if let Some(schedule) = self.schedule.get()
                && [SCHEDULE_TOPIC, TIMER_TOPIC].contains(&queue.topic())
            {
                schedule.notice();
            }
            work.touched.pop();
        }
        if let Some(index) = &self.parts.index {
            index.add(&work.keys, work.position)?;
        }
        let round = work.finish();
        self.parts.show_dispatched(work.position);
        debug_assert!(
            (self.dispatched.get()..=self.limit().get()).contains(&work.position),
            "records are dispatched in order, up to the limit"
        );
        woken.extend(self.dispatched.advance_quietly(work.position));
        if let Some(round) = round
            && round.begin >= work.reader.light_queues_below
            && let Some(since_ms) = round.oldest_ms
        {
            let lag_ms = wall_time().unwrap_or_default().0.saturating_sub(since_ms);
            let lag_ns = u64::try_from(lag_ms).unwrap_or(0) * 1_000_000;
            self.parts.metrics.measured(Measured::DispatchLag, lag_ns, round.records);
        }
        Ok(())
    }

    /// The position up to which records may be dispatched.
    fn limit(&self) -> &ReadOnlyWatermark {
        match self.parts.limit {
            DispatchLimit::Committed => self.parts.log.committed(),
            DispatchLimit::Durable => self.parts.log.durable(),
        }
    }

    /// A step of the service: dispatches what has come.
    fn step(&self) -> Next {
        self.is_resting.store(false, Ordering::Relaxed);
        let limit = self.limit().get();
        if self.dispatched.get() >= limit {
            return self.wait_for_records();
        }
        // This comes before the dispatch, which wakes the readers of these records. They soon wait
        // again.
        let awaited = self.has_waiting_readers();
        if let Err(error) = self.dispatch_to(limit) {
            if !self.is_stopping() {
                let position = self.dispatched.get();
                tracing::error!(%error, position, "the queues cannot be written");
                self.report_failure();
            }
            return Next::Rest(RETRY_AFTER);
        }
        self.parts.flush.wakeup();
        if awaited || !self.begin_rest() {
            return self.wait_for_records();
        }
        let is_read = self.read_lately.swap(false, Ordering::Relaxed);
        Next::Wait(Some(if is_read { GATHER_FOR_READERS } else { GATHER }))
    }

    fn wait_for_records(&self) -> Next {
        let sleeps = self.limit().register_dispatcher(self.dispatched.get(), &self.signal);
        Next::Wait((!sleeps).then_some(Duration::ZERO))
    }

    /// False if a reader waits. A reader that comes later sees the rest, and can end it.
    fn begin_rest(&self) -> bool {
        self.is_resting.store(true, Ordering::Relaxed);
        fence(Ordering::SeqCst);
        let rests = !self.has_waiting_readers();
        self.is_resting.store(rests, Ordering::Relaxed);
        rests
    }

    /// Call this after a reader was counted as waiting.
    fn end_rest(&self) {
        fence(Ordering::SeqCst);
        if self.is_resting.load(Ordering::Relaxed) {
            self.signal.wakeup();
        }
    }
}

/// The error that callers get while dispatching is stopped.
fn block(cause: &Error) -> Error {
    Error::new(Status::DispatchBlocked, format!("new messages do not get to the queues ({cause})"))
}

/// The service that dispatches, named after RocketMQ's.
#[derive(Debug)]
pub(crate) struct ReputMessageService {
    dispatcher: Arc<Dispatcher>,
    service: Service,
    origin: Origin,
}

impl ReputMessageService {
    /// Starts the service. With `is_manual`, it dispatches only when it is stopped.
    pub(crate) fn start(dispatcher: Arc<Dispatcher>, is_manual: bool) -> Result<Self> {
        let shared = Arc::clone(&dispatcher);
        let fence = Arc::clone(&dispatcher.parts.fence);
        let step = move |wake| {
            if is_manual && wake != Wake::Stopped { Next::Wait(None) } else { shared.step() }
        };
        let first = if is_manual { Next::Wait(None) } else { dispatcher.wait_for_records() };
        let signal = Arc::clone(&dispatcher.signal);
        let service = Service::start(signal, Needs::Nothing, first, step, move |message| {
            fence.raise_after_panic("ReputMessageService", &message);
        })?;
        Ok(Self { dispatcher, service, origin: Origin::here() })
    }

    /// Dispatches the remaining records if possible, and ends the service. After that, waiting
    /// readers do not dispatch, either.
    pub(crate) fn stop(&self) {
        self.dispatcher.stopping.store(true, Ordering::Release);
        self.dispatcher.limit().interrupt();
        self.service.stop_and_join();
        // Waits for a reader that may still be dispatching a round.
        drop(self.dispatcher.work.lock());
    }

    /// Like [`ReputMessageService::stop`], but fails if not everything below `end` was dispatched.
    pub(crate) fn shutdown(&self, end: u64) -> Result<()> {
        self.stop();
        if self.dispatcher.dispatched().get() >= end {
            return Ok(());
        }
        let behind = || Error::new(Status::DispatchBlocked, "not all records are dispatched");
        Err(self.dispatcher.blocked().unwrap_or_else(behind))
    }
}

impl Drop for ReputMessageService {
    fn drop(&mut self) {
        // In a forked child, the service belongs to the parent.
        if !self.origin.is_parent() {
            self.stop();
        }
    }
}
