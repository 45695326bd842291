//! Lets a durable scan sync what a killed writer has left in the page cache. Otherwise its last
//! messages would stay out of reach until another writer opens the store.

use std::ops::Range;

use super::WatchedLog;
use crate::checkpoint::{self, UNTRUSTED_CACHE};
use crate::files::lock::{LockMark, LockOwner, lock_owner};
use crate::runtime::error::{OrFail, Result};
use crate::runtime::metrics;
use crate::sys::disk::{Access, IfExists};

impl WatchedLog {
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
    pub(super) fn sync_files(&self, range: Range<u64>) -> Result<()> {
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
