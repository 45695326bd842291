//! Reads the log, which this process writes or another one. `commit_log/scan/` has the iterator.
//!
//! `readable_log.rs` and `scan_options.rs` have the public calls, and `end_by_time.rs` ends a scan
//! that waits. The other files follow a log that another process writes: `follow.rs` opens it,
//! `files.rs` finds its files, `walk.rs` its new records, `jump.rs` the way over many of them,
//! `end.rs` its end despite damage, `durable.rs` how far it is synced, and `tail_limit.rs` how far
//! reads by queue may go. `deletions.rs` finds the deleted topics. `waits.rs` and `poller.rs` wait
//! for new records. `syncing_end.rs` asks a writer for syncs, in a reader through `asked_sync.rs`.
//! `own_sync.rs` syncs in place of a dead writer.

mod activity;
mod asked_sync;
mod deletions;
mod durable;
mod end;
mod end_by_time;
mod files;
mod follow;
mod jump;
mod last_refresh;
mod named_scans;
mod own_sync;
mod poller;
mod read_only_log;
mod readable_log;
mod scan_options;
mod syncing_end;
mod tail_limit;
mod waits;
mod walk;
mod watcher;
mod written_by;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

pub use durable::DurableHere;
use durable::{DurableThere, DurableUnlessBroker};
pub use last_refresh::LastRefresh;
pub use read_only_log::ReadOnlyLog;
pub use readable_log::ReadableLog;
pub use scan_options::{OnDamage, ScanOptions};
pub use syncing_end::SyncingEnd;
pub use tail_limit::TailLimit;

use crate::append::Pending;
use crate::files::mapped::{MappedFileQueue, QueuePaths};
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::RemoteWriter;
use crate::runtime::opaque::opaque_debug;
use crate::runtime::pool::Service;
use crate::sys::sync::Mutex;

/// Follows a log that another process writes. It notices new data only when a caller looks.
#[derive(Debug)]
pub struct WatchedLog {
    paths: QueuePaths,
    pub log: Arc<MappedFileQueue>,
    /// Whether it keeps the files with which it began, and looks for no others.
    has_fixed_files: bool,
    /// The time when the log's files were last listed. A thread holds this lock while it looks.
    listed: Mutex<Instant>,
    /// How long a wait for the log looks without a pause, before it sleeps.
    spin: Duration,
    /// The position of the last such wait, and when it stops spinning.
    spinning: Mutex<Option<(u64, Instant)>>,
    /// The time since which the files on disk belong to another log.
    exchanged: Mutex<Option<Instant>>,
    next_file: files::NextFile,
    /// Locked while this process syncs in place of a dead writer.
    own_sync: Mutex<()>,
    sync_request: Mutex<asked_sync::SyncRequest>,
    poller: poller::Poller,
    /// Lets go of removed files.
    watch: Mutex<Option<Service>>,
    pub store_path: PathBuf,
    /// That of this machine.
    pub boot_id: Option<u64>,
    /// Tells of new messages. `None` while the store has no file `metrics`.
    writer: Mutex<Option<Arc<RemoteWriter>>>,
    /// The committed offset that the writer has shown at the last look.
    last_committed: AtomicU64,
    /// The same when the reader was closed.
    committed_at_close: AtomicU64,
    /// The end of the log at which the store was last found without the file `metrics`.
    without_metrics_at: AtomicU64,
    activity: Mutex<activity::Activity>,
    /// The position of a record that may still be written, and when it was first seen.
    incomplete: Mutex<Option<(u64, Instant)>>,
    durable: end::KnownDurable,
    checked_limit: Mutex<tail_limit::CheckedLimit>,
    durable_in_files: Mutex<durable::DurableInFiles>,
    /// The highest durable offset that a writer or a leader has shown.
    highest_shown: AtomicU64,
    /// Set in a shared store.
    leader: OnceLock<Weak<dyn KnownEnds>>,
    /// The reason why the log can no longer be followed.
    failure: OnceLock<Error>,
    closed: AtomicBool,
}

/// What the leader of a shared store has told about its log.
pub trait KnownEnds: Send + Sync {
    /// The log extends at least to this physical offset.
    fn known_end(&self) -> u64;

    /// The log is durable at least up to this physical offset, at which a record ends.
    fn known_durable(&self) -> u64;

    /// See [`SyncingEnd::request`].
    fn begin_sync_for_tails(&self) -> Result<Pending>;
}

opaque_debug!(KnownEnds);
