//! Finds out whether another process writes to the store that `verify` checks, or removes files.

use std::cell::{Cell, OnceCell};
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cairnlog::{LogFile, PhysicalOffset, RecordView};

/// In a store that is in use, a message is in its queue and in the index after this time.
const DISPATCH_TIME: Duration = Duration::from_secs(10);

/// Whether queues and index may lag behind the log. This is so if the store is in use, was not
/// closed, or was opened since this value was created. Clones share their knowledge.
#[derive(Debug, Clone)]
pub(crate) struct Usage(Rc<Seen>);

#[derive(Debug)]
struct Seen {
    store: PathBuf,
    /// When the directory last changed. Opening and closing a store add or remove files there.
    changed: Option<SystemTime>,
    in_use: Cell<bool>,
    /// Messages that were stored before this time should be in queues and index. In milliseconds
    /// since the Unix epoch.
    dispatched_ms: i64,
    log_files: OnceCell<Vec<LogFile>>,
}

impl Usage {
    /// Call this before anything else reads the store.
    pub(crate) fn new(store: &Path) -> Self {
        let changed = changed(store);
        let in_use = Cell::new(store.join("abort").exists());
        let before = (SystemTime::now() - DISPATCH_TIME).duration_since(UNIX_EPOCH);
        let dispatched_ms = before.map_or(0, |time| time.as_millis()).try_into().unwrap_or(0);
        let store = store.to_path_buf();
        Self(Rc::new(Seen { store, changed, in_use, dispatched_ms, log_files: OnceCell::new() }))
    }

    /// Call this when the log is open.
    pub(crate) fn set_log_files(&self, files: &[LogFile]) {
        self.0.log_files.get_or_init(|| files.to_vec());
    }

    /// Whether retention has removed the file of a record since then. It removes units and index
    /// entries after that file, so call this after one of them was found to be missing.
    pub(crate) fn was_removed(&self, offset: PhysicalOffset) -> bool {
        let files = self.0.log_files.get().map_or(&[][..], Vec::as_slice);
        let up_to_offset = &files[..files.partition_point(|file| file.start_offset <= offset)];
        up_to_offset.last().is_some_and(|file| !file.path.exists())
    }

    /// Whether queues and index should have a message by now, even if the store is in use.
    pub(crate) fn is_late(&self, record: &RecordView<'_>) -> bool {
        record.store_timestamp_ms() < self.0.dispatched_ms || !self.0.in_use.get()
    }

    /// Whether something that is missing may only not have been written yet.
    pub(crate) fn may_lag(&self) -> bool {
        let seen = &self.0;
        if !seen.in_use.get() {
            seen.in_use.set(changed(&seen.store) != seen.changed);
        }
        seen.in_use.get()
    }
}

fn changed(store: &Path) -> Option<SystemTime> {
    fs::metadata(store).and_then(|metadata| metadata.modified()).ok()
}
