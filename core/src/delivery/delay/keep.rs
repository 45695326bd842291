//! Appends delayed messages again before retention removes their log files.

use std::ops::Range;
use std::sync::Arc;

use super::append::append_again;
use super::progress::{Progress, Rounds};
use super::service::ScheduleMessageService;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::log::writer::Writer;
use crate::options::delay_levels::with_own_delay;
use crate::runtime::error::Result;
use crate::types::names::SCHEDULE_TOPIC;

impl ScheduleMessageService {
    /// Appends the waiting messages again that begin before a physical offset, because their log
    /// files will be removed. The copies may not be durable yet.
    ///
    /// Returns false, and appends nothing, if the records of these messages have more than
    /// `most_bytes`.
    pub(crate) fn keep_before(
        &self,
        offset: u64,
        most_bytes: u64,
        writer: &Writer,
    ) -> Result<bool> {
        let mut rounds = self.rounds.lock();
        let queues = self.parts.queues.of_topic(SCHEDULE_TOPIC);
        let of_levels = self.waiting_bytes(&mut rounds, &queues, offset, most_bytes)?;
        if of_levels + self.timer.bytes_before(&self.parts, offset)? > most_bytes {
            return Ok(false);
        }
        self.timer.keep_before(&self.parts, offset, writer)?;
        for queue in &queues {
            let progress = self.progress_of(&mut rounds, queue)?;
            // The copies join later runs, so this loop does not meet them.
            for run in 0..progress.runs.all().len() {
                self.keep_run(queue, progress, run, offset, writer)?;
            }
            progress.runs.tidy();
            let moved = std::mem::take(&mut progress.moved);
            rounds.moved |= moved;
        }
        Ok(true)
    }

    /// Whether messages wait that begin before a physical offset.
    pub(super) fn waits_before(&self, offset: u64) -> Result<bool> {
        let queues = self.parts.queues.of_topic(SCHEDULE_TOPIC);
        Ok(self.waiting_bytes(&mut self.rounds.lock(), &queues, offset, 0)? > 0
            || self.timer.waits_before(&self.parts, offset)?)
    }

    /// The total size of the records that wait with a delay level and begin before a physical
    /// offset. Need not count all of them if they have more than `most_bytes`.
    fn waiting_bytes(
        &self,
        rounds: &mut Rounds,
        queues: &[Arc<ConsumeQueue>],
        offset: u64,
        most_bytes: u64,
    ) -> Result<u64> {
        let mut bytes = 0;
        for queue in queues {
            let progress = self.progress_of(rounds, queue)?;
            // Some of these messages may have been dispatched after the last round.
            progress.take_in(queue)?;
            for run in progress.runs.all() {
                bytes += bytes_before(queue, run.clone(), offset, most_bytes)?;
            }
        }
        Ok(bytes)
    }

    fn keep_run(
        &self,
        queue: &ConsumeQueue,
        progress: &mut Progress,
        run: usize,
        offset: u64,
        writer: &Writer,
    ) -> Result<()> {
        while let Some(range) = progress.runs.all().get(run).filter(|run| !run.is_empty()) {
            let index = range.start;
            if let Some(unit) = queue.units(index..index + 1).next().transpose()? {
                if unit.physical_offset >= offset {
                    break;
                }
                // A damaged message is removed with its file. It could not be delivered either.
                if let Ok(Some(message)) = self.message_of(queue, unit) {
                    let delay = self.wait_of(unit).unwrap_or_default();
                    append_again(writer, &message, &with_own_delay(&message.record(), delay))?;
                }
            }
            progress.advance(run, index + 1);
        }
        Ok(())
    }
}

/// The total size of a run's records that begin before a physical offset. Stops counting after
/// `most_bytes`.
fn bytes_before(
    queue: &ConsumeQueue,
    run: Range<u64>,
    offset: u64,
    most_bytes: u64,
) -> Result<u64> {
    let mut bytes = 0;
    for unit in queue.units(run) {
        let unit = unit?;
        if unit.physical_offset >= offset || bytes > most_bytes {
            break;
        }
        bytes += u64::from(unit.size_bytes);
    }
    Ok(bytes)
}
