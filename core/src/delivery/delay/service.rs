//! `ScheduleMessageService`: delivers the scheduled jobs of an open store when they are due.
//!
//! It sleeps until the next job is due, another one is dispatched, or an export has to be written.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::query::{DelayQuery, DelayedList};
use super::timer::{self, Timer};
use super::{LiveBytes, ScheduleCounts, Scheduled};
use crate::jobs::Jobs;
use crate::runtime::error::Result;
use crate::runtime::pool::{Needs, Next, Service};
use crate::runtime::service::{Signal, Wake};
use crate::state::DelayOffsets;
use crate::types::names::retry_topics;
use crate::writer::Writer;

/// The longest sleep while a job waits, because the clock may be set in the meantime.
const MAX_SLEEP: Duration = Duration::from_secs(30);
/// After a job was dispatched, the service waits this long for more of them.
const GATHER: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(crate) struct ScheduleMessageService {
    writer: Arc<Writer>,
    jobs: Arc<Jobs>,
    timer: Timer,
    /// False in a slave, and without `schedule_enable`.
    delivers: AtomicBool,
    signal: Arc<Signal>,
    /// `None` if it was shut down before it has started.
    service: OnceLock<Option<Service>>,
}

impl ScheduleMessageService {
    /// Makes the service. It starts later.
    pub(crate) fn new(writer: &Arc<Writer>, jobs: &Arc<Jobs>) -> Self {
        Self {
            writer: Arc::clone(writer),
            jobs: Arc::clone(jobs),
            timer: Timer::default(),
            delivers: AtomicBool::new(false),
            signal: Arc::default(),
            service: OnceLock::new(),
        }
    }

    /// Lets the store deliver from now on, with `schedule_enable`. `offsets` are those of its file,
    /// which may be from a later copy of the store. Call this when the whole log is dispatched.
    pub(crate) fn take_over(&self, offsets: &DelayOffsets) -> Result<()> {
        let log = self.writer.log.files();
        let newest_ms = self.writer.log.last_timestamp_ms();
        if self.jobs.levels().fit(offsets, log, newest_ms)? {
            let what = "is newer than the log: looking for delivered messages";
            tracing::warn!("config/delayOffset.json {what}");
        }
        // If the disk is full, the store opens all the same.
        if let Err(error) = offsets.persist() {
            tracing::error!(%error, "cannot write which delayed messages were delivered");
        }
        self.jobs.take_delay_offsets()?;
        self.delivers.store(self.writer.options.schedule_enable, Ordering::Release);
        Ok(())
    }

    pub(crate) fn delivers(&self) -> bool {
        self.delivers.load(Ordering::Acquire)
    }

    /// Starts the service, unless it runs or was shut down.
    pub(crate) fn start(self: &Arc<Self>) {
        self.service.get_or_init(|| {
            let failed = |error: &_| tracing::error!(%error, "delayed messages are not delivered");
            self.start_service().inspect_err(failed).ok()
        });
        let all = DelayQuery { limit: 0, ..DelayQuery::default() };
        if !self.list(&all).is_ok_and(|all| all.count == 0) {
            self.notice();
        }
    }

    /// Wakes the service, because new jobs were dispatched.
    pub(crate) fn notice(&self) {
        self.signal.wakeup();
    }

    fn start_service(self: &Arc<Self>) -> Result<Service> {
        let service = Arc::downgrade(self);
        let fence = Arc::clone(&self.writer.fence);
        // The jobs that wait at the opening are looked at without a rest.
        let mut gathers = false;
        let step = move |wake| {
            let Some(service) = service.upgrade().filter(|it| !it.signal.is_stopped()) else {
                return Next::Wait(None);
            };
            if wake == Wake::Notified && gathers {
                return Next::Rest(GATHER);
            }
            let sleep = service.round();
            // While jobs are due, a rest after each batch would limit the rate of their delivery.
            gathers = sleep != Some(Duration::ZERO);
            Next::Wait(sleep.map(|sleep| sleep.min(MAX_SLEEP)))
        };
        let signal = Arc::clone(&self.signal);
        Service::start(signal, Needs::OtherServices, Next::Wait(None), step, move |text| {
            fence.raise_after_panic("ScheduleMessageService", &text);
        })
    }

    /// Ends the service. A delivery that has begun is completed.
    pub(crate) fn shutdown(&self) {
        if let Some(service) = self.service.get_or_init(|| None) {
            service.stop_and_join();
        }
        self.timer.drop_exports();
    }

    /// Saves which jobs wait. Call this when the log is durable to its end.
    pub(crate) fn close(&self) -> Result<()> {
        timer::close(&self.writer)
    }

    pub(crate) fn counts(&self) -> ScheduleCounts {
        self.timer.counts()
    }

    /// Delivers the jobs that are due, and writes exports if it is time for that. Returns how long
    /// there is nothing to do. `None` means until the next job is dispatched.
    // Not inlined, because `bench/counts.py` counts the instructions inside this function.
    #[inline(never)]
    pub(crate) fn round(&self) -> Option<Duration> {
        self.timer.round(&self.writer)
    }

    /// Whether the log may have had a scheduled job.
    pub(crate) fn was_used(&self) -> bool {
        self.jobs.may_have_jobs()
    }

    /// Adds the jobs that wait, and the unique keys that count. In a slave, this follows from its
    /// log and the offsets of its master.
    pub(crate) fn add_live(&self, live: &mut LiveBytes) -> Result<()> {
        if self.writer.log.is_copy() {
            self.jobs.take_delay_offsets()?;
        }
        timer::add_live(&self.writer, live)
    }

    /// Appends again what [`Self::add_live`] counts before a physical offset. The copies may not be
    /// durable yet.
    pub(crate) fn keep_before(&self, end: u64) -> Result<()> {
        timer::keep_before(&self.writer, end)
    }

    /// The number of messages that a group sent back and that wait for a retry.
    pub(crate) fn count_retries(&self, group: &str) -> Result<u64> {
        let count = |topic: &String| {
            Ok(self.list(&DelayQuery { topic: Some(topic), key: None, limit: 0 })?.count)
        };
        retry_topics(group).iter().map(count).sum()
    }
}

impl Scheduled for ScheduleMessageService {
    fn list(&self, query: &DelayQuery<'_>) -> Result<DelayedList> {
        // While the store is a slave, only its master knows which jobs wait.
        if self.writer.log.is_copy() || !self.jobs.may_have_jobs() {
            return Ok(DelayedList::default());
        }
        if query.limit == 0 {
            // A count does not depend on the clock.
            return self.jobs.with(|table| timer::list(table, query));
        }
        self.writer.with_job_table_and_time(|table, _| timer::list(table, query))
    }
}
