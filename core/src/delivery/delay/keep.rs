//! Appends messages with a delay level again before retention removes their log files.

use super::LiveBytes;
use super::append::append_again;
use super::progress::Progress;
use super::service::ScheduleMessageService;
use crate::indexes::consume_queue::ConsumeQueue;
use crate::log::writer::Writer;
use crate::options::delay_levels::with_own_delay;
use crate::runtime::error::Result;
use crate::types::names::SCHEDULE_TOPIC;

impl ScheduleMessageService {
    /// Appends the waiting messages again that begin before a physical offset, because their log
    /// files will be removed. The copies may not be durable yet.
    pub(super) fn keep_before(&self, offset: u64, writer: &Writer) -> Result<()> {
        let mut rounds = self.rounds.lock();
        let queues = self.parts.queues.of_topic(SCHEDULE_TOPIC);
        for queue in &queues {
            let progress = self.progress_of(&mut rounds, queue)?;
            progress.take_in(queue)?;
            // The copies join later runs, so this loop does not meet them.
            for run in 0..progress.runs.all().len() {
                self.keep_run(queue, progress, run, offset, writer)?;
            }
            progress.runs.tidy();
            let moved = std::mem::take(&mut progress.moved);
            rounds.moved |= moved;
        }
        Ok(())
    }

    /// Adds the messages that wait with a delay level.
    pub(super) fn add_live(&self, live: &mut LiveBytes) -> Result<()> {
        let mut rounds = self.rounds.lock();
        for queue in self.parts.queues.of_topic(SCHEDULE_TOPIC) {
            let progress = self.progress_of(&mut rounds, &queue)?;
            // Some of these messages may have been dispatched after the last round.
            progress.take_in(&queue)?;
            for run in progress.runs.all() {
                for unit in queue.units(run.clone()) {
                    let unit = unit?;
                    if unit.physical_offset >= live.end() {
                        break;
                    }
                    live.add_delayed(unit.physical_offset, unit.size_bytes);
                }
            }
        }
        Ok(())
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
                if let Ok(Some(message)) = self.message_of(queue, unit)
                    && !self.parts.jobs.is_withdrawn(&message.record())?
                {
                    let delay = self.wait_of(unit).unwrap_or_default();
                    let clock = writer.jumps.hold();
                    let begin_ms = writer.begin_of_delay(clock.now_ms);
                    let properties = with_own_delay(&message.record(), delay, begin_ms);
                    append_again(writer, &message, &properties)?;
                }
            }
            progress.advance(run, index + 1);
        }
        Ok(())
    }
}
