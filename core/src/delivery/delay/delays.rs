//! The delayed messages of an open store.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::ScheduleParts;
use super::query::{DelayQuery, DelayedList};
use super::service::ScheduleMessageService;
use super::waiting::WaitingRetries;
use crate::files::state::delay_offsets::DelayOffsets;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::log::commit_log::MessageView;
use crate::log::writer::Writer;
use crate::options::delay_levels::DelayLevels;
use crate::runtime::error::{Error, Result};
use crate::types::names::{RETRY_TOPIC_PREFIX, SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::status::Status;

/// How long [`Delays::wait_for_timer`] waits.
const TIMER_TIMEOUT: Duration = Duration::from_secs(60);

/// The delayed messages of a store. If the store does not deliver them, their service is
/// created on first use, and its thread never starts.
#[derive(Debug)]
pub(crate) struct Delays {
    writer: Arc<Writer>,
    queues: Arc<ConsumeQueues>,
    service: OnceLock<Arc<ScheduleMessageService>>,
    /// Held while `service` is made.
    making: Mutex<()>,
    retries: Mutex<WaitingRetries>,
    /// Held while a series is made or changed.
    pub(crate) changing_series: Mutex<()>,
}

impl Delays {
    pub(crate) fn new(writer: &Arc<Writer>, queues: &Arc<ConsumeQueues>) -> Self {
        Self {
            writer: Arc::clone(writer),
            queues: Arc::clone(queues),
            service: OnceLock::new(),
            making: Mutex::default(),
            retries: Mutex::default(),
            changing_series: Mutex::default(),
        }
    }

    /// Makes the service. `offsets` say which messages were delivered before.
    pub(crate) fn load(&self, offsets: DelayOffsets) -> Result<&Arc<ScheduleMessageService>> {
        let service = self.make(offsets, Some(Arc::clone(&self.writer)))?;
        service.find_progress(self.writer.log.last_timestamp_ms())?;
        Ok(self.service.get_or_init(|| Arc::new(service)))
    }

    /// Makes a service. Without a writer it changes nothing.
    fn make(
        &self,
        offsets: DelayOffsets,
        writer: Option<Arc<Writer>>,
    ) -> Result<ScheduleMessageService> {
        let options = &self.writer.options;
        Ok(ScheduleMessageService::new(ScheduleParts {
            log: Arc::clone(self.writer.log.queue()),
            queues: Arc::clone(&self.queues),
            clock: Arc::clone(&self.writer.clock),
            jumps: Arc::clone(&self.writer.jumps),
            levels: DelayLevels::parse(&options.message_delay_level)?,
            offsets,
            flush_interval_ms: options.flush_delay_offset_interval_ms,
            writer,
        }))
    }

    /// Whether messages wait in a slave that begin before `end`. This follows from its log and the
    /// offsets of its master.
    pub(crate) fn wait_in_slave(&self, end: u64) -> Result<bool> {
        let (disk, path) = self.queues.place();
        let service = self.make(DelayOffsets::load(Arc::clone(disk), path)?, None)?;
        service.look_for_progress(self.writer.log.last_timestamp_ms())?;
        service.waits_before(end)
    }

    /// Waits until the timer has passed the messages that only the log shows as delivered. A broker
    /// would deliver them again.
    pub(crate) fn wait_for_timer(&self) -> Result<()> {
        let Some(service) = self.made().filter(|_| self.writer.options.schedule_enable) else {
            return Ok(());
        };
        let begin = Instant::now();
        while service.timer.has_delivered(&service.parts)? {
            self.writer.check()?;
            if begin.elapsed() > TIMER_TIMEOUT {
                let what = "the messages that are due were not delivered in time";
                return Err(Error::new(Status::WaitTimeout, what).advise("try again"));
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }

    /// The service, if it was made already.
    pub(crate) fn made(&self) -> Option<&Arc<ScheduleMessageService>> {
        self.service.get()
    }

    /// The service. `None` if there are no delayed messages.
    fn service(&self) -> Result<Option<&Arc<ScheduleMessageService>>> {
        // While the store is a slave, only its master knows which messages were delivered.
        if self.writer.log.is_copy() {
            return Ok(None);
        }
        let has = |topic| !self.queues.of_topic(topic).is_empty();
        if self.made().is_none() && (has(SCHEDULE_TOPIC) || has(TIMER_TOPIC)) {
            let _one_at_a_time = self.making.lock();
            if self.made().is_none() {
                let (disk, path) = self.queues.place();
                self.load(DelayOffsets::load(Arc::clone(disk), path)?)?;
            }
        }
        Ok(self.made())
    }

    /// Appends the messages again that wait and begin before `end`, unless they have more than
    /// `most_bytes`. Then returns false.
    pub(crate) fn keep_before(&self, end: u64, most_bytes: u64) -> Result<bool> {
        self.service()?
            .map_or(Ok(true), |service| service.keep_before(end, most_bytes, &self.writer))
    }

    /// The messages that wait. Everything in the log must be dispatched.
    pub(crate) fn list(&self, query: &DelayQuery<'_>) -> Result<DelayedList> {
        self.service()?.map_or_else(|| Ok(DelayedList::default()), |service| service.list(query))
    }

    /// Cancels those of these messages that wait for their time, and returns their number. The
    /// records that say so get the mark of `sender`.
    pub(crate) fn cancel(&self, messages: &[MessageView], sender: Option<&str>) -> Result<u64> {
        let cancel = |service: &Arc<ScheduleMessageService>| {
            service.timer.cancel(&service.parts, &self.writer, messages, sender)
        };
        self.service()?.map_or(Ok(0), cancel)
    }

    /// The physical offsets of the messages that wait for their time and have this topic and key.
    pub(crate) fn with_key(&self, topic: &str, key: &str) -> Result<Vec<u64>> {
        let known = self.service()?.map(|it| it.timer.with_key(&it.parts, topic, key));
        let (mut offsets, end) = known.transpose()?.unwrap_or_default();
        // The newest message of a series may not be in its queue yet.
        let newest = self.writer.series.newest(topic, key);
        let newest = newest.filter(|placed| placed.queue_offset.get() >= end);
        offsets.extend(newest.map(|placed| placed.physical_offset.get()));
        Ok(offsets)
    }

    /// The number of messages that a group sent back and that wait for their next try. All records
    /// before the physical offset `dispatched` are in their queues.
    pub(crate) fn count_retries(&self, group: &str, dispatched: u64) -> Result<u64> {
        let Some(service) = self.service()? else {
            return Ok(0);
        };
        let topic = format!("{RETRY_TOPIC_PREFIX}{group}");
        let mut retries = self.retries.lock();
        retries.update(service, dispatched)?;
        let (in_timer, end) = service.timer.count(&service.parts, &topic)?;
        retries.forget_timed(end);
        Ok(in_timer + retries.counts().get(&*topic).copied().unwrap_or(0))
    }
}
