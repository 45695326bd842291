//! What an opening does with `topicqueuetable`: it skips the part of the log that the table has
//! counted, and learns the queue offsets of messages that are damaged or removed.

use std::path::Path;

use super::FoundLog;
use super::lost_files::LostFiles;
use crate::checkpoint::Checkpoint;
use crate::commit_log::TopicTable;
use crate::commit_log::durable::{FittingOffsets, raise_durable_offset};
use crate::commit_log::next_offsets::{self, SavedOffsets};
use crate::commit_log::recover::Plan;
use crate::commit_log::walk_files::WalkStart;
use crate::files::mapped::MappedFileQueue;
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::sys::disk::Disk;

/// Reads the table. Warns if it is damaged, and the store needs it.
pub(super) fn read(
    disk: &dyn Disk,
    store_path: &Path,
    options: &StoreOptions,
) -> Option<SavedOffsets> {
    SavedOffsets::read(disk, store_path).unwrap_or_else(|error| {
        if !options.consume_queue_enable {
            let path = store_path.join(next_offsets::TOPIC_QUEUE_TABLE_FILE);
            tracing::warn!(%error, path = %path.display(), "the whole log is read");
        }
        None
    })
}

/// The table that an opening has found.
pub(super) struct FoundOffsets {
    /// `None` if there is none, or it belongs to another log.
    fitting: Option<FittingOffsets>,
    /// It, if the log begins after the messages that it counts.
    before_log: Option<SavedOffsets>,
    /// Its position, also if it does not fit. 0 without a table.
    position: u64,
}

impl FoundOffsets {
    /// Compares the table with the log, and raises the durable offset of the checkpoint.
    pub(super) fn fit(
        mut saved: Option<SavedOffsets>,
        checkpoint: &mut Checkpoint,
        store_path: &Path,
        log: &MappedFileQueue,
    ) -> Result<Self> {
        let position = saved.as_ref().map_or(0, |saved| saved.start.position);
        let before_log = saved.take_if(|_| position <= log.min_offset());
        let fitting = raise_durable_offset(checkpoint, saved, store_path, log)?;
        Ok(Self { fitting, before_log, position })
    }

    /// The physical offset before which the table has counted all messages.
    pub(super) fn counted_to(&self) -> u64 {
        if self.fitting.is_some() || self.before_log.is_some() { self.position } else { 0 }
    }

    /// The queues, and the position from which recovery must read the log. `None` if it must read
    /// the whole log, or has consume queues to ask.
    pub(super) fn skipped_part(&self, found: FoundLog<'_>) -> Option<(TopicTable, WalkStart)> {
        let FoundLog { options, log, before, .. } = found;
        let FittingOffsets { saved, has_intact_end } = self.fitting.as_ref()?;
        let may_skip = if options.is_repair() {
            false
        } else if before.clean_stop {
            self.position == before.notes?.durable_offset
        } else {
            // After a crash, a short log is checked as a whole.
            let is_long = self.position - log.min_offset() >= options.save_offsets_every_bytes;
            let checks_all = before.is_copy_of_open() || options.cuts_at_old_damage();
            !checks_all && (is_long || options.is_of_backup)
        };
        let skips = may_skip && *has_intact_end && !options.consume_queue_enable;
        skips.then(|| saved.topics()).flatten().map(|topics| (topics, saved.start))
    }

    /// Adds the counts of the table to those that recovery has found in the log.
    pub(super) fn add_to(
        &self,
        topics: &TopicTable,
        plan: &Plan,
        options: &StoreOptions,
        lost: &LostFiles,
    ) {
        let is_added = plan.report.walked_from.get() == self.position;
        let is_needed = lost.may_be_new() || !is_added && is_needed(plan, options);
        let of_lost = self.before_log.as_ref().filter(|_| lost.may_be_new());
        let saved = self.fitting.as_ref().map(|it| &it.saved).or(of_lost);
        if is_needed
            && self.position <= plan.end
            && let Some(counted) = saved.and_then(SavedOffsets::topics)
        {
            topics.take_in(counted);
        }
    }

    /// Removes the table, unless it stays right, and the store will keep it up to date. Queues need
    /// it until they are built over the damage, which can take more than one opening.
    pub(super) fn remove_if_outdated(
        &self,
        disk: &dyn Disk,
        store_path: &Path,
        plan: &Plan,
        options: &StoreOptions,
    ) -> Result<()> {
        if self.position > plan.end {
            next_offsets::remove_durably(disk, store_path)
        } else if self.fitting.is_none() || !is_needed(plan, options) {
            next_offsets::remove(disk, store_path)
        } else {
            Ok(())
        }
    }
}

/// Consume queues need the counts of the table only if damage hides messages.
fn is_needed(plan: &Plan, options: &StoreOptions) -> bool {
    !options.consume_queue_enable || !plan.old_damage.unreadable.is_empty()
}
