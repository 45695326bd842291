//! Tells a broker which messages wait for a delay level, in `config/delayOffset.json`. The file
//! also spares a reader without a job table the log before it.

use std::sync::Arc;

use super::export::{Format, Staged};
use crate::jobs::{Table, level_of};
use crate::runtime::error::Result;
use crate::state::DelayOffsets;
use crate::types::names::SCHEDULE_TOPIC;
use crate::writer::Writer;

/// An open store writes the file less often if many jobs wait.
const JOBS_PER_MS: u64 = 1000;

pub(super) const FORMAT: Format =
    Format { interval_ms: |writer| writer.options.flush_delay_offset_interval_ms, stage };

fn stage(writer: &Writer, table: &mut Table, _now_ms: i64) -> Result<Option<Staged>> {
    if table.summary.level_change == 0 {
        return Ok(None);
    }
    let (disk, store) = table.levels.queues.disk_and_path();
    let offsets = DelayOffsets::load(Arc::clone(disk), store)?;
    // Each message before these ends is in the table afterwards, and none can end meanwhile.
    let ends = writer.topics.next_offsets(SCHEDULE_TOPIC);
    writer.jobs()?.read_new_records(table)?;
    let summary = &table.summary;
    let log_min = writer.log.files().min_offset();
    let position = summary.position;
    if offsets.log_end().is_some_and(|end| (summary.level_change..=position).contains(&end)) {
        return Ok(None);
    }
    let snapshot = table.snapshot();
    let pause_ms = summary.topics.count(None) / JOBS_PER_MS;
    let write = Box::new(move |_: &Writer| {
        let mut levels = snapshot.waiting_in_levels(log_min)?;
        for (queue_id, end) in ends {
            // The file counts everything after the last run as waiting.
            let runs = levels.entry(level_of(queue_id)).or_default();
            runs.extend(runs.last().is_none_or(|last| last.end < end).then_some(end..end));
        }
        offsets.set_waiting(&Vec::from_iter(levels), position);
        offsets.persist().map(drop)
    });
    Ok(Some(Staged { position, pause_ms, write }))
}
