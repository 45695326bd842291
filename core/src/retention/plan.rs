//! The dry run of `remove_expired` and `remove_before`: the files that they would remove.

use std::path::PathBuf;
use std::sync::Arc;

use cairnlog_log::internals::{FollowerProgress, followed_before};

use super::RetentionRules;
use super::age::NewestTime;
use crate::files::clock::{Clock, ClockSteps, KnownClock, SystemClock};
use crate::files::mapped::{MappedFile, MappedFileQueue, QueuePaths};
use crate::files::space::is_nearly_full;
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::sys::boot_id;

/// The oldest files of a log, as far as they are due, or end at or before a physical offset. With
/// the rule `jobs`, those are due that end at or before `first_unfinished`. `known` is from the
/// checkpoint of the store.
pub(crate) fn removable_files(
    log: &Arc<MappedFileQueue>,
    paths: &QueuePaths,
    options: &StoreOptions,
    before: u64,
    first_unfinished: u64,
    known: &KnownClock,
) -> Result<Vec<Arc<MappedFile>>> {
    let rules = RetentionRules::new(options)?;
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let clock_steps = ClockSteps::of_reader(&clock, boot_id(), log, known);
    let needs_room = |file: &MappedFile| {
        let freed = file.start().saturating_sub(log.min_offset());
        let is_short = |path: &PathBuf| {
            let refusal = options.disk_space_warning_ratio;
            log.disk().usage(path).is_ok_and(|it| is_nearly_full(it.with_freed(freed), refusal))
        };
        rules.is_near_limit(log, file.start()) || paths.writable().iter().all(is_short)
    };
    let mut newest = NewestTime::default();
    let mut is_due = |file: &MappedFile, next: &MappedFile| {
        let followed = || followed_before(log, file.end());
        Ok::<_, Error>(if rules.keeps_jobs {
            file.end() <= first_unfinished
                && (!rules.only_for_room || needs_room(file))
                && !matches!(followed()?, FollowerProgress::Needed(_))
        } else {
            rules.behind_followers && matches!(followed()?, FollowerProgress::Passed)
                || rules.is_due(log, &clock_steps, &mut newest, [file, next], || false)
        })
    };
    let files = log.files();
    let end = log.published();
    let mut removable = Vec::new();
    for (file, next) in files.iter().zip(files.iter().skip(1)) {
        // If no message follows this file, appends may still write to it.
        if next.start() >= end
            || !paths.is_writable(file.path())
            || file.end() > before && !is_due(file, next)?
        {
            break;
        }
        removable.push(Arc::clone(file));
    }
    Ok(removable)
}
