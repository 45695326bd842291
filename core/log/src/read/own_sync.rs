//! Lets a durable scan sync what a killed writer has left in the page cache. Otherwise its last
//! messages would stay out of reach until another writer opens the store.

use std::ops::Range;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::thread::Builder;
use std::time::Instant;

use super::WatchedLog;
use crate::checkpoint::{self, UNTRUSTED_CACHE};
use crate::commit_log::ScanEnd;
use crate::files::lock::{LockMark, LockOwner, lock_owner};
use crate::runtime::error::{OrFail, Result};
use crate::runtime::metrics;
use crate::runtime::service::spawn;
use crate::runtime::wait::{Awaited, MarkPassed};
use crate::runtime::watermark::Watermark;
use crate::sys::disk::{Access, IfExists};

/// A thread that waits for it makes the sync. For a task, a new thread does.
struct OwnSync {
    watched: Arc<WatchedLog>,
    ended: Option<MarkPassed>,
}

impl Awaited for OwnSync {
    fn block(&mut self, _deadline: Option<Instant>) -> Result<bool> {
        self.watched.sync_itself();
        Ok(true)
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        let ended = match &mut self.ended {
            Some(ended) => ended,
            None => {
                let mark = Arc::<Watermark>::default();
                let ended = MarkPassed::new(Arc::clone(&mark).into(), 0);
                let watched = Arc::clone(&self.watched);
                let sync = move || {
                    watched.sync_itself();
                    drop(watched);
                    mark.close();
                };
                spawn(Builder::new(), "cairn-own-sync", Box::new(sync))?;
                self.ended.insert(ended)
            }
        };
        ended.poll(context)
    }
}

impl WatchedLog {
    /// Whether the last look has found records that this process must sync.
    pub(super) fn needs_own_sync(&self) -> bool {
        self.durable_in_files.lock().unsynced.is_some()
    }

    /// The sync of these records.
    pub(super) fn own_sync(self: &Arc<Self>) -> Option<Box<dyn Awaited>> {
        let sync = || Box::new(OwnSync { watched: Arc::clone(self), ended: None }) as _;
        self.needs_own_sync().then(sync)
    }

    /// What must happen before the durable end is known.
    pub(super) fn catch_up_or_sync(self: &Arc<Self>) -> Option<Box<dyn Awaited>> {
        Arc::clone(self).catch_up().or_else(|| self.own_sync())
    }

    /// Makes that sync. [`Self::check_own_sync`] reports a failure.
    pub(super) fn sync_itself(&self) {
        // The system reports a failed write only to one of two syncs.
        let _only_one = self.own_sync.lock();
        let Some(range) = self.durable_in_files.lock().unsynced.clone() else { return };
        let synced = self.sync_files(range.clone());
        // A writer that has come meanwhile may have got the report of a failed write.
        let is_proof = synced.is_ok() && self.may_sync_itself();
        let mut known = self.durable_in_files.lock();
        known.unsynced = None;
        known.failed_sync = synced.err().map(|error| (range.end, error));
        if is_proof {
            known.offset = known.offset.max(range.end);
        }
        drop(known);
        self.check_limit_again();
    }

    /// Whether no writer lives, and a sync by this process proves that the log is durable.
    ///
    /// After a failed sync it proves nothing, because the system has given up the pages that it
    /// could not write. RocketMQ leaves no sign of such a failure.
    pub(super) fn may_sync_itself(&self) -> bool {
        let disk = self.log.disk();
        let path = &self.store_path;
        let has_trusted_cache = || {
            let notes = checkpoint::read(disk, path).ok().flatten().and_then(|known| known.notes);
            notes.is_some_and(|notes| notes.boot_id != UNTRUSTED_CACHE)
        };
        // A writer that is killed after the failure has not changed the checkpoint.
        let was_never_fenced = || {
            metrics::read_file(disk, path)
                .is_ok_and(|last| last.is_none_or(|it| it.fenced.is_none()))
        };
        // The lock comes first, because a writer leaves these signs before it releases that.
        lock_owner(path).is_ok_and(|owner| owner == LockOwner::Nobody)
            && has_trusted_cache()
            && was_never_fenced()
            && LockMark::is_set(disk, path).unwrap_or(false)
    }

    /// Syncs the files that have a range of physical offsets. This needs only the right to read.
    fn sync_files(&self, range: Range<u64>) -> Result<()> {
        for file in self.log.files() {
            if file.end() <= range.start || file.start() >= range.end {
                continue;
            }
            let path = file.path();
            let opened = self.log.disk().open(path, Access::Read).if_exists();
            // Retention removes only files that are durable.
            if let Some(opened) = opened.or_fail("cannot open", path)? {
                opened.sync_data().or_fail("cannot sync", path)?;
            }
        }
        Ok(())
    }
}
