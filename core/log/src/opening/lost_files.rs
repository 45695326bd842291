//! What an opening does if the oldest log files are lost.
//!
//! The store opens, and reports the loss until an operator accepts it. The opening that finds it
//! saves the ends of the queues, as a removal would have done.

use std::ops::Range;
use std::path::Path;

use super::FoundLog;
use crate::checkpoint::Beginning;
use crate::commit_log::TopicTable;
use crate::commit_log::last_shutdown::LastShutdown;
use crate::commit_log::old_damage::ACCEPT_UNCOUNTED;
use crate::commit_log::presence::{RESTORE_OR_ACCEPT, has_queues};
use crate::commit_log::recover::RecoveryReport;
use crate::files::mapped::MappedFileQueue;
use crate::options::StoreOptions;
use crate::removal::add_queue_ends;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The lost files of a log. Mostly there are none.
#[derive(Debug)]
pub(super) struct LostFiles {
    beginning: Beginning,
    /// Whether no earlier opening has found them.
    are_new: bool,
    /// The files that the copy of an open or killed store lacks, although its checkpoint has them.
    /// It is not known whether they were removed during the copying, or lost.
    doubtful: Range<u64>,
    /// `None` unless there are some, and no operator has accepted that.
    error: Option<Error>,
}

impl LostFiles {
    pub(super) fn find(
        log: &MappedFileQueue,
        store_path: &Path,
        before: LastShutdown,
    ) -> Result<Self> {
        let first_file = log.min_offset();
        let recorded = Beginning::read(log.disk(), store_path, first_file)?;
        let beginning = recorded.found_at(first_file);
        let error = log.last().and_then(|file| beginning.error(file.path()));
        let are_new = first_file > recorded.first_offset;
        let noted = before.notes.and_then(|notes| notes.beginning).map(|it| it.first_offset);
        let is_doubtful = |start: &u64| !are_new && recorded.may_have_lost(*start);
        let doubtful = noted.filter(is_doubtful).unwrap_or(first_file)..first_file;
        Ok(Self { beginning, are_new, doubtful, error })
    }

    /// Whether no earlier opening has found them, also if they may have been removed.
    pub(super) fn may_be_new(&self) -> bool {
        self.are_new || !self.doubtful.is_empty()
    }

    /// Fails if no other file has counted their messages. Those files have counted the log up to
    /// `counted_to`.
    pub(super) fn check_counted(&self, found: FoundLog<'_>, counted_to: u64) -> Result<()> {
        let durable = found.before.notes.map_or(0, |notes| notes.durable_offset);
        let end = self.beginning.lost().end;
        // After a kill, the queues are ahead of the checkpoint, and keep what is before the log.
        let is_in_queues = || durable < end && has_queues(&**found.disk, found.path);
        let is_uncounted = self.are_new && counted_to < end && !is_in_queues();
        match &self.error {
            Some(error) if is_uncounted && !found.options.accepts_old_damage => {
                Err(error.clone().advise(ACCEPT_UNCOUNTED))
            }
            _ => Ok(()),
        }
    }

    /// Names the loss, unless the report has other damage.
    pub(super) fn add_to(&self, report: &mut RecoveryReport) {
        report.damage = report.damage.take().or_else(|| self.error.as_ref().map(Error::to_string));
    }

    /// Call this before the checkpoint has the loss.
    pub(super) fn save_queue_ends(&self, found: FoundLog<'_>, topics: &TopicTable) -> Result<()> {
        if !self.may_be_new() {
            return Ok(());
        }
        match add_queue_ends(found.disk, found.path, topics) {
            // Only an open store can make room. Its next removal saves them.
            Err(error) if error.status() == Status::DiskFull => Ok(()),
            saved => saved,
        }
    }

    /// The note for the checkpoint. A repair accepts the loss, and any other opening warns of it.
    pub(super) fn accept_or_warn(&self, options: &StoreOptions) -> Beginning {
        if !self.doubtful.is_empty() && !options.is_of_backup {
            let Range { start, end } = self.doubtful;
            tracing::warn!(
                "this copy of an open or killed store lacks the log from {start} to {end}: unless \
                 the store has deleted it during the copying, it is lost"
            );
        }
        if options.is_repair() {
            return self.beginning.accepted();
        }
        // A backup warns of it by itself.
        if let Some(error) = self.error.clone().filter(|_| !options.is_of_backup) {
            let error = error.advise(RESTORE_OR_ACCEPT);
            tracing::warn!(%error, "the log is damaged: a scan from its beginning fails");
        }
        self.beginning
    }
}
