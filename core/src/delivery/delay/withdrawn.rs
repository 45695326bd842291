//! Removes withdrawn messages from those that wait for a delay level.

use parking_lot::MutexGuard;

use super::progress::Rounds;
use super::service::ScheduleMessageService;
use crate::files::codec::RecordView;
use crate::log::commit_log::find_at;
use crate::runtime::error::Result;
use crate::types::names::SCHEDULE_TOPIC;

/// While this exists, no message of a delay level is delivered or copied. Take it before the lock
/// of the job table.
#[derive(Debug)]
pub(crate) struct HeldLevels<'s>(Option<(&'s ScheduleMessageService, MutexGuard<'s, Rounds>)>);

impl<'s> HeldLevels<'s> {
    /// A store has no service if it has never had a delayed message, or if it is a slave.
    pub(super) fn of(service: Option<&'s ScheduleMessageService>) -> Self {
        Self(service.map(|service| (service, service.rounds.lock())))
    }

    /// Whether a record of the schedule topic is still to be delivered.
    pub(crate) fn waits(&self, record: &RecordView<'_>) -> bool {
        let level = self.0.as_ref().and_then(|(_, rounds)| rounds.progress.get(&record.queue_id()));
        level.is_none_or(|level| level.runs.waits(record.queue_offset().get()))
    }

    /// Ends the wait of a record of the schedule topic, if it is dispatched.
    pub(crate) fn remove(&mut self, record: &RecordView<'_>) -> Result<()> {
        let Some((service, rounds)) = &mut self.0 else { return Ok(()) };
        if let Some(queue) = service.parts.queues.find(SCHEDULE_TOPIC, record.queue_id()) {
            let progress = service.progress_of(rounds, &queue)?;
            progress.take_in(&queue)?;
            progress.runs.remove(record.queue_offset().get());
            rounds.moved = true;
        }
        Ok(())
    }

    /// Ends the waits of all withdrawn messages that are dispatched.
    pub(crate) fn remove_withdrawn(&mut self) -> Result<()> {
        let held = self.0.as_mut();
        held.map_or(Ok(()), |(service, rounds)| service.remove_withdrawn_since(rounds, 0))
    }
}

impl ScheduleMessageService {
    /// Reads all waiting messages and removes the withdrawn ones, if the log has a withdrawal at or
    /// after a physical offset.
    pub(super) fn remove_withdrawn_since(&self, rounds: &mut Rounds, offset: u64) -> Result<()> {
        if !self.parts.jobs.has_withdrawn_since(offset)? {
            return Ok(());
        }
        rounds.moved = true;
        for queue in self.parts.queues.of_topic(SCHEDULE_TOPIC) {
            let progress = self.progress_of(rounds, &queue)?;
            progress.take_in(&queue)?;
            for unit in progress.runs.waiting().into_iter().flat_map(|run| queue.units(run)) {
                let unit = unit?;
                if let Some(message) = find_at(&self.parts.log, unit.physical_offset)
                    && self.parts.jobs.is_withdrawn(&message.record())?
                {
                    progress.runs.remove(unit.index);
                }
            }
            progress.runs.tidy();
        }
        Ok(())
    }
}
