//! Lists and cancels messages that wait for their time, and keeps series of recurring ones.

use super::Engine;
use crate::backend::Scheduling;
use crate::delivery::delay::{
    self, Cancellation, DelayQuery, DelayedMessages, Recurrence, Scheduled, SeriesBy,
};
use crate::readable::listed;
use crate::runtime::error::{Error, Result};
use crate::types::message::{Due, Message};
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;
use crate::writer::nothing_can_wait;

impl Scheduling for Engine {
    fn delays(&self, query: &DelayQuery<'_>) -> Result<DelayedMessages> {
        self.writer.log.check_readable()?;
        let Some(delays) = &self.delays else {
            return Ok(DelayedMessages { count: 0, first: Vec::new() });
        };
        self.dispatching()?.dispatcher.refresh();
        let waiting = delays.list(query)?;
        let read = |offset| self.readable.read_record_at(PhysicalOffset::new(offset));
        listed(waiting.count, &waiting.into_first(), read)
    }

    fn cancel(&self, topic: &str, key: &str) -> Result<u64> {
        self.cancel_scheduled(Cancellation::new(topic, key, None))
    }

    fn every(
        &self,
        recurrence: &Recurrence,
        key: &str,
        message: &Message<'_>,
    ) -> Result<AppendResult> {
        if message.due != Due::Now || message.delay_level > 0 || message.unique_key.is_some() {
            let what = "a recurring message cannot have delay, deliver_at, delay_level or \
                        unique_key";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        self.writer.log.check_writable(message)?;
        self.check_has_jobs()?;
        self.writer.log.timed(|| {
            let appended = delay::every(&self.writer, recurrence, key, message)?;
            self.writer.log.acknowledge_now(appended, message)
        })
    }
}

impl Engine {
    /// Like [`Scheduling::cancel`].
    pub(crate) fn cancel_scheduled(&self, call: Cancellation<'_>) -> Result<u64> {
        self.writer.log.check_writable(&Message::new(TIMER_TOPIC, b"0"))?;
        self.check_has_jobs()?;
        let jobs = self.writer.jobs()?;
        if !jobs.may_have_jobs() {
            return Ok(0);
        }
        self.cleaner.make_room();
        let count =
            jobs.with(|table| delay::cancel(&self.writer, table, call, SeriesBy::AnyRun))?;
        if count > 0 {
            self.flush()?;
        }
        Ok(count)
    }

    pub(super) fn check_has_jobs(&self) -> Result<()> {
        self.delays.as_ref().map(|_| ()).ok_or_else(nothing_can_wait)
    }
}
