//! Retention: which log files are removed, and when. A rule for a new reason belongs into
//! [`RetentionRules::is_due`], which the cleaner and the dry run ask. The cleaner's service
//! removes such a file at the hour of removal. `docs/internals/architecture.md` lists who else
//! deletes a log file.
//!
//! With `retention_rule = jobs`, age and size do not count. `claims.rs` finds the messages that
//! groups still need, and `expiry.rs` says for how long. `finished.rs` decides whether the oldest
//! file goes, and `moving.rs` moves these messages out of it. If only `when_full` has chosen that
//! rule, this happens only while the limit or the disk needs room. Under that rule, a file also
//! waits for the names of scans.
//!
//! Only whole files are removed, always the oldest first, and never the newest. A file is removed
//! only when it is durable and its messages are in durable consume queues. So the files on the disk
//! are always a complete log that begins later, which any store can open.
//!
//! What is still needed is appended again before its file is removed (`copy_forward.rs`). Then the
//! cleaner removes the units that point to the removed messages. If the process dies in between,
//! the next one does this.

mod age;
mod claims;
mod clean_commit_log;
mod cleaner;
mod copy_forward;
mod expiry;
mod finished;
mod limit;
mod live_jobs;
mod missed;
mod moving;
mod need;
mod plan;
mod room;
mod unconsumed;

pub(crate) use clean_commit_log::start_clean_commit_log;
pub(crate) use cleaner::Cleaner;
pub(crate) use limit::fit_to_limit;
pub(crate) use plan::removable_files;

use std::path::PathBuf;
use std::sync::Arc;

use age::{Ages, NewestTime};
use claims::Queued;

use crate::delivery::delay::ScheduleMessageService;
use crate::delivery::dispatch::QueueFlusher;
use crate::delivery::group::Groups;
use crate::delivery::transaction::Transactions;
use crate::files::clock::ClockSteps;
use crate::files::mapped::{MappedFile, MappedFileQueue};
use crate::options::size_limit::max_history_bytes;
use crate::options::{RetentionRule, StoreOptions, WhenFull, delete_hours};
use crate::runtime::error::Result;
use crate::writer::Writer;

/// The parts of the store that the cleaner uses.
pub(crate) struct CleanerParts {
    pub(crate) path: PathBuf,
    pub(crate) writer: Arc<Writer>,
    /// Absent in a store without consume queues.
    pub(crate) queues: Option<Arc<QueueFlusher>>,
    /// Absent in a store without consume queues.
    pub(crate) groups: Option<Arc<Groups>>,
    pub(crate) transactions: Arc<Transactions>,
    /// Absent in a store without consume queues.
    pub(crate) delays: Option<Arc<ScheduleMessageService>>,
    pub(crate) rules: RetentionRules,
}

impl CleanerParts {
    /// `None` in a store without consume queues.
    fn queued(&self) -> Option<Queued<'_>> {
        let queues = &self.queues.as_ref()?.queues;
        let groups = self.groups.as_ref()?;
        Some(Queued { writer: &self.writer, queues, groups, rules: &self.rules })
    }
}

/// With a longer `clean_resource_interval_ms` than its default, retention has no extra passes.
const LONGEST_INTERVAL_MS: u64 = 10_000;

/// When log files are removed, and which ones.
#[derive(Debug, Clone)]
pub(crate) struct RetentionRules {
    /// Whether the rule is `jobs`.
    keeps_jobs: bool,
    /// Whether finished files stay until their room is needed.
    only_for_room: bool,
    /// Whether the log has no queues, and a file goes when all names of scans have passed it.
    behind_followers: bool,
    // An age is `None` if it does not apply.
    unconsumed_ms: Option<i64>,
    results_ms: Option<i64>,
    dead_letters_ms: Option<i64>,
    reserved_ms: Option<i64>,
    /// One bit for each hour of the day.
    delete_hours: u32,
    max_total_bytes: u64,
    when_full: WhenFull,
    /// Whether files are also removed when a log file begins, and when the store closes.
    has_extra_passes: bool,
    batch_max: u64,
    clean_forcibly: bool,
}

impl RetentionRules {
    /// The caller has validated the options.
    pub(crate) fn new(options: &StoreOptions) -> Result<Self> {
        let ms = |hours: u64| i64::try_from(hours).unwrap_or(i64::MAX).saturating_mul(3_600_000);
        Ok(Self {
            keeps_jobs: options.retention_rule == RetentionRule::Jobs,
            only_for_room: options.deletes_only_for_room(),
            behind_followers: options.deletes_behind_followers(),
            unconsumed_ms: options.max_unconsumed_hours().map(ms),
            results_ms: options.max_result_hours().map(ms),
            dead_letters_ms: options.max_dead_letter_hours().map(ms),
            reserved_ms: options.max_age_hours().map(ms),
            delete_hours: delete_hours(&options.delete_when)?,
            max_total_bytes: options.max_total_bytes,
            when_full: options.when_full,
            has_extra_passes: options.clean_resource_interval_ms <= LONGEST_INTERVAL_MS
                || options.deletes_behind_followers(),
            batch_max: options.delete_file_batch_max,
            clean_forcibly: options.clean_file_forcibly_enable,
        })
    }

    /// Whether the part of the log from a physical offset on is too large.
    fn is_too_much(&self, log: &MappedFileQueue, from: u64) -> bool {
        let max = self.max_total_bytes;
        max > 0 && log.published().saturating_sub(from) > max
    }

    /// Whether the limit deletes the file at a physical offset, whatever is in it.
    fn is_due_by_size(&self, log: &MappedFileQueue, from: u64) -> bool {
        self.when_full == WhenFull::Delete && self.is_too_much(log, from)
    }

    /// Whether the limit needs the room of finished files, if the log begins at a physical offset.
    fn is_near_limit(&self, log: &MappedFileQueue, from: u64) -> bool {
        let max = max_history_bytes(self.max_total_bytes, log.file_size_bytes());
        self.only_for_room && self.max_total_bytes > 0 && log.published().saturating_sub(from) > max
    }

    /// Whether the oldest file of a log has expired or is too much. `next` is the file after it.
    fn is_due(
        &self,
        log: &MappedFileQueue,
        clock_steps: &ClockSteps,
        newest: &mut NewestTime,
        [oldest, next]: [&MappedFile; 2],
        stop: impl Fn() -> bool,
    ) -> bool {
        let is_old =
            |old_ms| newest.is_old(&Ages { log, clock_steps, old_ms }, [oldest, next], stop);
        self.is_due_by_size(log, oldest.start()) || self.reserved_ms.is_some_and(is_old)
    }

    fn is_delete_hour(&self, hour: Option<u32>) -> bool {
        hour.is_some_and(|hour| hour < 24 && self.delete_hours & (1 << hour) != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delete_when_names_hours() {
        assert_eq!(delete_hours("04").unwrap(), 1 << 4);
        assert_eq!(delete_hours("0; 4;23;").unwrap(), 1 | 1 << 4 | 1 << 23);
        assert_eq!(delete_hours("").unwrap(), 0);
        for wrong in ["24", "-1", "4,5", "noon"] {
            assert_eq!(delete_hours(wrong).unwrap_err().status(), crate::Status::InvalidArgument);
        }
        let options = StoreOptions::default().with(|it| it.delete_when = "4;23".to_owned());
        let rules = RetentionRules::new(&options).unwrap();
        let due = (0..=24).filter(|hour| rules.is_delete_hour(Some(*hour)));
        assert_eq!(due.collect::<Vec<_>>(), [4, 23]);
        assert!(!rules.is_delete_hour(None));
    }
}
