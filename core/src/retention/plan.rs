//! The dry run of `remove_expired` and `remove_before`: the files that they would remove.

use std::sync::Arc;

use super::RetentionRules;
use super::age::NewestTime;
use crate::files::clock::{Clock, ClockSteps, KnownClock, SystemClock};
use crate::files::mapped::{MappedFile, MappedFileQueue, QueuePaths};
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::sys::boot_id;

/// The oldest files of a log, as far as they have expired, exceed `max_total_bytes`, or end at or
/// before a physical offset. `known` is from the checkpoint of the store. With the rule `jobs`,
/// only this offset counts.
pub(crate) fn removable_files(
    log: &Arc<MappedFileQueue>,
    paths: &QueuePaths,
    options: &StoreOptions,
    before: u64,
    known: &KnownClock,
) -> Result<Vec<Arc<MappedFile>>> {
    let rules = RetentionRules::new(options)?;
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let clock_steps = ClockSteps::of_reader(&clock, boot_id(), log, known);
    let files = log.files();
    let end = log.published();
    let mut newest = NewestTime::default();
    let mut removable = Vec::new();
    for (file, next) in files.iter().zip(files.iter().skip(1)) {
        // If no message follows this file, appends may still write to it.
        if next.start() >= end
            || !paths.is_writable(file.path())
            || file.end() > before
                && (rules.keeps_jobs
                    || !rules.is_due(log, &clock_steps, &mut newest, [file, next], || false))
        {
            break;
        }
        removable.push(Arc::clone(file));
    }
    Ok(removable)
}
