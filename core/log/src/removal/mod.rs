//! Removes the beginning of the log: only whole files, the oldest first, and never the newest. So
//! the files that are left are always a complete log.

mod behind_followers;
mod last_record;
mod queue_ends;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

pub use queue_ends::{QueueEnd, read_queue_ends};
pub(crate) use queue_ends::{add_queue_ends, restore_queue_ends};

use crate::append::{Appender, Caller};
use crate::checkpoint::CheckpointFile;
use crate::files::lock::{LockMark, mark_removal};
use crate::files::mapped::{MappedFile, QueuePaths};
use crate::followers::{FollowerProgress, followed_before};
use crate::options::RetentionRule;
use crate::runtime::error::Result;
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// The commit log files that a call removed. Their disk space is free when the program holds no
/// [`MessageView`](crate::MessageView) into them any more.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RemovedFiles {
    /// The number of files.
    pub files: u64,
    /// Their size in bytes.
    pub bytes: u64,
}

/// The result of one step that prepares a log file for its removal.
#[derive(Debug)]
#[must_use]
pub enum Removal {
    /// This step has no objection.
    Allowed,
    /// The file must stay, for this reason.
    Blocked(String),
}

impl Removal {
    /// Runs the next step, unless the file must stay.
    pub fn and_then(self, next: impl FnOnce() -> Result<Self>) -> Result<Self> {
        match self {
            Self::Allowed => next(),
            Self::Blocked(_) => Ok(self),
        }
    }
}

/// The steps of a removal. Only one thread at a time may take them.
#[derive(Debug)]
pub struct Remover {
    appender: Arc<Appender>,
    paths: QueuePaths,
    checkpoint: Arc<CheckpointFile>,
    lock_mark: LockMark,
    /// [`Self::remove_while`] holds this while it removes a file.
    removing: Mutex<()>,
    /// The saved ends of the queues count the log up to here.
    ends_saved_at: AtomicU64,
    /// Whether the disk had no room for these ends.
    has_unsaved_ends: AtomicBool,
    /// Held while they are saved, which the checkpoint's service does, too.
    saving: Mutex<()>,
    /// The end of the file of which it was last said why it stays.
    warned_at: AtomicU64,
}

impl Remover {
    pub fn new(
        appender: Arc<Appender>,
        paths: QueuePaths,
        checkpoint: Arc<CheckpointFile>,
        lock_mark: LockMark,
    ) -> Self {
        Self {
            appender,
            paths,
            checkpoint,
            lock_mark,
            removing: Mutex::default(),
            ends_saved_at: 0.into(),
            has_unsaved_ends: false.into(),
            saving: Mutex::default(),
            warned_at: 0.into(),
        }
    }

    /// Takes all steps for the oldest files, until the next one is not `wanted` or must stay.
    pub(crate) fn remove_while(
        &self,
        wanted: &dyn Fn(&MappedFile) -> Result<bool>,
    ) -> Result<RemovedFiles> {
        let files = self.appender.commit_log.files();
        let mut removed = RemovedFiles::default();
        loop {
            let _removing = self.removing.lock();
            self.appender.check()?;
            // The file that was removed last may have made room.
            self.finish()?;
            let Some([oldest, _]) = files.first_two() else { return Ok(removed) };
            let _marked = mark_removal(&self.appender.space.store_path);
            if !wanted(&oldest)? {
                return Ok(removed);
            }
            if let Removal::Blocked(reason) = self.prepare(&oldest)? {
                self.warn_of_kept(&oldest, &reason);
                return Ok(removed);
            }
            self.remove(&oldest)?;
            removed.files += 1;
            removed.bytes += oldest.size_bytes();
        }
    }

    /// Waits until [`Self::remove_while`] has finished its file.
    pub(crate) fn wait_until_idle(&self) {
        drop(self.removing.lock());
    }

    /// Saves what only the oldest file knows, or returns why it must stay.
    pub fn prepare(&self, oldest: &MappedFile) -> Result<Removal> {
        let Self { appender, ends_saved_at, .. } = self;
        if !self.paths.is_writable(oldest.path()) {
            return Ok(Removal::Blocked("its directory is read-only".to_owned()));
        }
        if oldest.end() > appender.commit_log.files().durable().get() {
            return Ok(Removal::Blocked("it is not synced yet".to_owned()));
        }
        // A store with queues needs the ends, too, because a user may delete its queues. A job
        // queue always needs its queues, and removes files too often for this.
        let is_job_queue = appender.options.retention_rule == RetentionRule::Jobs;
        if !is_job_queue && oldest.end() > ends_saved_at.load(Ordering::Relaxed) {
            self.save_ends(&|| self.flush())?;
        }
        Ok(Removal::Allowed)
    }

    /// Removes the oldest file, which [`Self::prepare`] has allowed.
    pub fn remove(&self, oldest: &MappedFile) -> Result<()> {
        let log = self.appender.commit_log.files();
        if let Some(end) = last_record::find_blank(log, oldest) {
            log.set_removed_ends(log.removed_ends().with(end));
        }
        self.record_beginning(oldest.end())?;
        let followed = followed_before(log, oldest.end());
        log.remove_first()?;
        self.appender.commit_log.block_index().forget(oldest);
        let path = oldest.path().display();
        tracing::info!(%path, "a commit log file was removed");
        if let Ok(FollowerProgress::Needed(keeper)) = followed {
            tracing::warn!(%path, "a log file was removed, although {keeper}");
        }
        Ok(())
    }

    /// Records durably that the files before a physical offset are not lost if they are missing.
    pub(crate) fn record_beginning(&self, first_offset: u64) -> Result<()> {
        let removed_ends = self.appender.commit_log.files().removed_ends();
        let mut has_open_loss = false;
        let recorded = self.checkpoint.update(|_, notes| {
            notes.retention.removed_ends = removed_ends;
            let beginning = notes.beginning.get_or_insert_default();
            beginning.first_offset = first_offset;
            has_open_loss = beginning.has_open_loss();
        });
        let Err(error) = recorded else { return self.lock_mark.set() };
        // On a full disk, only the removal can make room for this write.
        tracing::debug!(%error, "the beginning of the log is not recorded");
        if has_open_loss { Ok(()) } else { self.lock_mark.clear() }
    }

    /// Saves what [`Self::prepare`] had no room for. Drop the removed files first, which frees
    /// their space.
    pub fn finish(&self) -> Result<()> {
        self.finish_with(&|| self.flush())
    }

    /// Like [`Self::finish`]. `flush` must make the log durable.
    pub(crate) fn finish_with(&self, flush: &dyn Fn() -> Result<()>) -> Result<()> {
        if self.has_unsaved_ends.load(Ordering::Relaxed) { self.save_ends(flush) } else { Ok(()) }
    }

    /// Like [`Self::finish`], for the checkpoint's service. Returns false if it must call again.
    pub(crate) fn save_ends_again(&self) -> bool {
        let is_usable = || {
            !self.appender.closed.load(Ordering::Acquire) && self.appender.fence.cause().is_none()
        };
        if !self.has_unsaved_ends.load(Ordering::Relaxed) || !is_usable() {
            return true;
        }
        if let Err(error) = self.finish() {
            tracing::debug!(%error, "the ends of the queues are not saved yet");
        }
        !self.has_unsaved_ends.load(Ordering::Relaxed)
    }

    fn save_ends(&self, flush: &dyn Fn() -> Result<()>) -> Result<()> {
        let _saving = self.saving.lock();
        match queue_ends::save(&self.appender, flush) {
            Ok(log_end) => {
                self.ends_saved_at.store(log_end, Ordering::Relaxed);
                self.has_unsaved_ends.store(false, Ordering::Relaxed);
            }
            // Only removing files can make room.
            Err(error) if error.status() == Status::DiskFull => {
                self.has_unsaved_ends.store(true, Ordering::Relaxed);
                self.appender.flush.moved.wakeup();
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn flush(&self) -> Result<()> {
        self.appender.pending_flush(Caller::WaitsHere)?.wait()
    }

    /// Logs once why a file stays.
    pub fn warn_of_kept(&self, file: &MappedFile, reason: &str) {
        if self.warned_at.swap(file.end(), Ordering::Relaxed) != file.end() {
            let what = "a log file that is due stays, with all after it";
            tracing::warn!(path = %file.path().display(), "{what}: {reason}");
        }
    }
}
