//! Reads the deleted topics from `config/topics.json`, where no engine in this process knows them.
//!
//! A deletion appends a record, replaces the file, and then signals to readers. So a reader looks
//! at the file only after the log has grown, after a signal, and once a second. If the file is
//! lost, it searches the log for these records once.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use super::{LastRefresh, WatchedLog};
use crate::commit_log::{Deletions, Scan, ScanEnd};
use crate::files::codec::QueueKind;
use crate::files::codec::record::CrcCheck;
use crate::files::config::deleted::DeletedTopics;
use crate::files::mapped::MappedFileQueue;
use crate::filter::Selection;
use crate::runtime::metrics::RemoteWriter;
use crate::sys::sync::Mutex;
use crate::types::names::{CONFIG_DIRECTORY, TIMER_TOPIC, TOPICS_FILE};
use crate::types::offset::PhysicalOffset;

/// Two files that are written within this time can have the same time of modification.
const TIME_RESOLUTION: Duration = Duration::from_secs(2);

/// The deletions that a store has saved.
#[derive(Debug)]
pub(super) struct SavedDeletions {
    log: Arc<MappedFileQueue>,
    store_path: PathBuf,
    /// `None` if this process writes the log. Then no other one can delete a topic.
    watched: Option<Arc<WatchedLog>>,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// `None` before the first look.
    deleted: Option<Arc<DeletedTopics>>,
    last: LastRefresh,
    /// The end of the log and the number of signals before the last look. `None` before the first.
    activity: Option<(u64, u32)>,
    /// Whether the file was so old at the last look that a newer one must have another time.
    is_settled: bool,
    /// That of the file which was read. `None` if there was no intact one.
    version: Option<Version>,
}

/// Tells one content of the file from another. Each write replaces the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Version {
    modified: SystemTime,
    identity: Option<(u64, u64)>,
}

impl SavedDeletions {
    pub(super) fn new(
        log: &Arc<MappedFileQueue>,
        store_path: &Path,
        watched: Option<&Arc<WatchedLog>>,
    ) -> Self {
        Self {
            log: Arc::clone(log),
            store_path: store_path.to_owned(),
            watched: watched.cloned(),
            known: Mutex::default(),
        }
    }

    fn activity(&self) -> (u64, u32) {
        let of = |it: &WatchedLog| (it.log.committed().get(), it.shown(RemoteWriter::signals));
        self.watched.as_deref().map(of).unwrap_or_default()
    }

    /// Looks at the file if that is due, after a signal, and if the log has grown and `is_exact`
    /// is set.
    fn deleted(&self, is_exact: bool) -> Arc<DeletedTopics> {
        let mut known = self.known.lock();
        let is_due = self.watched.is_some() && known.last.is_old(0);
        let activity = self.activity();
        let has_changed = |(end, signals)| signals != activity.1 || is_exact && end != activity.0;
        if is_due || known.activity.map_or(is_exact, has_changed) {
            known.activity = Some(activity);
            known.is_settled &= !is_due;
            known.last = LastRefresh::now(0);
            self.read_if_changed(&mut known);
        }
        known.deleted.clone().unwrap_or_default()
    }

    /// A damaged file must not keep a program from its log. So this then keeps what it knows, or
    /// asks the log.
    fn read_if_changed(&self, known: &mut Known) {
        let disk = self.log.disk();
        let path = self.store_path.join(CONFIG_DIRECTORY).join(TOPICS_FILE);
        let modified = disk.modified(&path).ok();
        if known.is_settled && known.version.is_some_and(|it| Some(it.modified) == modified) {
            return;
        }
        let age = modified.and_then(|time| time.elapsed().ok());
        known.is_settled = age.is_some_and(|age| age > TIME_RESOLUTION);
        let version = modified.map(|modified| Version { modified, identity: disk.identity(&path) });
        if version.is_some() && version == known.version {
            return;
        }
        let deleted = version.and_then(|_| DeletedTopics::read(disk, &path));
        known.version = version.filter(|_| deleted.is_some());
        let of_log = || known.deleted.is_none().then(|| self.search_log(&path));
        if let Some(deleted) = deleted.or_else(of_log) {
            known.deleted = Some(Arc::new(deleted));
        }
    }

    /// Adds what the control records say to the older copy of the file. A store that has any such
    /// record also has their queue.
    fn search_log(&self, path: &Path) -> DeletedTopics {
        let older = DeletedTopics::read(self.log.disk(), &path.with_added_extension("bak"));
        let mut deleted = older.unwrap_or_default();
        let queue = self.store_path.join(QueueKind::Simple.directory()).join(TIMER_TOPIC);
        if !self.log.disk().has_directory(&queue) {
            return deleted;
        }
        self.watched.iter().for_each(|watched| watched.update_end());
        let controls = Selection { topic: Some(TIMER_TOPIC.to_owned()), ..Selection::default() };
        Scan::new(&self.log, PhysicalOffset::new(self.log.min_offset()), CrcCheck::Verify)
            .ending_at(self.log.committed().get())
            .skipping_damage(&Arc::default())
            .keeping_damage()
            .selecting(controls)
            .map_while(Result::ok)
            .for_each(|control| deleted.add_record(&control.record()));
        deleted
    }
}

impl Deletions for SavedDeletions {
    fn now(&self) -> Arc<DeletedTopics> {
        self.deleted(true)
    }

    fn recent(&self) -> Arc<DeletedTopics> {
        self.deleted(false)
    }
}
