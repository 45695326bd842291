//! The delayed messages of an open store.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::query::{DelayQuery, DelayedList};
use super::service::ScheduleMessageService;
use super::waiting::WaitingRetries;
use super::{HeldLevels, LiveBytes, ScheduleParts, timer};
use crate::files::state::delay_offsets::DelayOffsets;
use crate::indexes::consume_queue::ConsumeQueues;
use crate::log::jobs::Jobs;
use crate::log::writer::Writer;
use crate::options::delay_levels::DelayLevels;
use crate::runtime::error::Result;
use crate::types::names::{SCHEDULE_TOPIC, retry_topics};

/// The delayed messages of a store. If the store does not deliver them, their service is
/// created on first use, and its thread never starts.
#[derive(Debug)]
pub(crate) struct Delays {
    writer: Arc<Writer>,
    queues: Arc<ConsumeQueues>,
    jobs: Arc<Jobs>,
    service: OnceLock<Arc<ScheduleMessageService>>,
    /// Held while `service` is made.
    making: Mutex<()>,
    retries: Mutex<WaitingRetries>,
}

impl Delays {
    pub(crate) fn new(writer: &Arc<Writer>, queues: &Arc<ConsumeQueues>, jobs: &Arc<Jobs>) -> Self {
        Self {
            writer: Arc::clone(writer),
            queues: Arc::clone(queues),
            jobs: Arc::clone(jobs),
            service: OnceLock::new(),
            making: Mutex::default(),
            retries: Mutex::default(),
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
            jobs: Arc::clone(&self.jobs),
            levels: DelayLevels::parse(&options.message_delay_level)?,
            offsets,
            flush_interval_ms: options.flush_delay_offset_interval_ms,
            writer,
        }))
    }

    /// Adds the delayed messages that wait, and the unique keys that count. In a slave, this
    /// follows from its log and the offsets of its master.
    pub(crate) fn add_live(&self, live: &mut LiveBytes) -> Result<()> {
        timer::add_live(&self.writer, live)?;
        if !self.writer.log.is_copy() {
            return self.service()?.map_or(Ok(()), |service| service.add_live(live));
        }
        let (disk, path) = self.queues.place();
        let service = self.make(DelayOffsets::load(Arc::clone(disk), path)?, None)?;
        service.look_for_progress(self.writer.log.last_timestamp_ms())?;
        service.add_live(live)
    }

    /// Whether the log may have had a delayed message.
    pub(crate) fn were_used(&self) -> bool {
        self.jobs.may_have_jobs() || !self.queues.of_topic(SCHEDULE_TOPIC).is_empty()
    }

    /// Saves which messages wait. Call this when the log is durable to its end.
    pub(crate) fn close(&self) -> Result<()> {
        let levels = self.made().map_or(Ok(()), |service| service.store_all());
        timer::close(&self.writer).and(levels)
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
        if self.made().is_none() && self.were_used() {
            let _one_at_a_time = self.making.lock();
            if self.made().is_none() {
                let (disk, path) = self.queues.place();
                self.load(DelayOffsets::load(Arc::clone(disk), path)?)?;
            }
        }
        Ok(self.made())
    }

    /// Appends again what [`Self::add_live`] counts before a physical offset. The copies may not be
    /// durable yet.
    pub(crate) fn keep_before(&self, end: u64) -> Result<()> {
        timer::keep_before(&self.writer, end)?;
        self.service()?.map_or(Ok(()), |service| service.keep_before(end, &self.writer))
    }

    /// Stops the delivery of delay levels until the result is dropped.
    pub(crate) fn hold_levels(&self) -> Result<HeldLevels<'_>> {
        Ok(HeldLevels::of(self.service()?.map(|service| &**service)))
    }

    /// The messages that wait. Everything in the log must be dispatched.
    pub(crate) fn list(&self, query: &DelayQuery<'_>) -> Result<DelayedList> {
        self.service()?.map_or_else(|| Ok(DelayedList::default()), |service| service.list(query))
    }

    /// The number of messages that a group sent back and that wait for a retry. All records before
    /// the physical offset `dispatched` are in their queues.
    pub(crate) fn count_retries(&self, group: &str, dispatched: u64) -> Result<u64> {
        let Some(service) = self.service()? else {
            return Ok(0);
        };
        let mut retries = self.retries.lock();
        retries.update(service, dispatched)?;
        let count = |topic: &String| {
            let query = DelayQuery { topic: Some(topic), key: None, limit: 0 };
            let in_levels = retries.counts().get(&**topic).copied().unwrap_or(0);
            Ok(service.list_timed(&query)?.count + in_levels)
        };
        retry_topics(group).iter().map(count).sum()
    }
}
