//! The settings of a shared store, in `config/settings.json`.
//!
//! The file has the settings that a process has named. Only the leader writes it. An engine reads
//! its options once, so after a change the leader resigns, and the next one reads the file.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::files::state::CONFIG_DIRECTORY;
use crate::log::commit_log::absolute_paths;
use crate::options::{Settings, StoreOptions};
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Disk, OsDisk};
use crate::types::status::Status;

const FILE: &str = "settings.json";
const MAX_FILE_BYTES: usize = 1 << 20;
/// How often the leader notes its position. After a crash, the next leader reads only the log after
/// it. With a longer interval, leaders that die young would leave more and more to read.
const NOTE_EVERY_MS: u64 = 100;

fn path_in(store: &Path) -> PathBuf {
    store.join(CONFIG_DIRECTORY).join(FILE)
}

/// The settings that a store has. Empty if there is no store.
pub(super) fn read(store: &Path) -> Result<Settings> {
    use std::io::ErrorKind::{NotADirectory, NotFound};
    let path = path_in(store);
    let bytes = match OsDisk.read_whole(&path, MAX_FILE_BYTES) {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => {
            return Ok(Settings::new());
        }
        bytes => bytes.or_fail("cannot read", &path)?,
    };
    let damaged = |why: &dyn std::fmt::Display| {
        Error::new(Status::Corruption, format!("the settings of the store cannot be read: {why}"))
            .at_path(&path)
            .advise("correct the file, or remove it and name the settings again")
    };
    let text = crate::options::decode_text(&bytes);
    let text = text.trim_start_matches('\u{feff}');
    let values: serde_json::Map<_, _> = serde_json::from_str(text).map_err(|why| damaged(&why))?;
    let as_text = |(name, value): (String, serde_json::Value)| {
        (name, value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    };
    let settings = values.into_iter().map(as_text).collect();
    StoreOptions::default().with_settings(&settings).map_err(|why| damaged(&why))?;
    Ok(settings)
}

/// Replaces the file in one step, durably. The caller has the lock of the store.
pub(super) fn write(disk: &dyn Disk, store: &Path, settings: &Settings) -> Result<()> {
    let path = path_in(store);
    let temporary = path.with_extension("json.tmp");
    let text = format!("{:#}\n", serde_json::json!(settings));
    // If this fails, so does creating the file.
    let _ = disk.remove(&temporary);
    let directory = store.join(CONFIG_DIRECTORY);
    disk.create_directory(&directory)
        .and_then(|()| disk.sync_parent(&directory))
        .and_then(|()| disk.create_with(&temporary, text.as_bytes()))
        .and_then(|()| disk.rename(&temporary, &path))
        .and_then(|()| disk.sync_parent(&path))
        .or_fail("cannot write", &path)
}

pub(super) fn merged(stored: &Settings, named: &Settings) -> Settings {
    stored.clone().into_iter().chain(named.clone()).collect()
}

/// Logs each setting that a process changes for all.
pub(super) fn log_changes(store: &Path, stored: &Settings, named: &Settings, process: u32) {
    let (path, defaults) = (store.display(), StoreOptions::default().settings());
    let what = "a setting changes for all processes of the store";
    for (name, to) in named {
        match (stored.get(name), defaults.get(name)) {
            (Some(from), _) if from != to => {
                tracing::warn!(%path, name, from, to, process, "{what}")
            }
            (None, Some(from)) if from != to => {
                tracing::info!(%path, name, from, to, process, "{what}")
            }
            _ => {}
        }
    }
}

/// Logs the settings that a process takes from the store.
pub(super) fn log_inherited(store: &Path, stored: &Settings, named: &Settings) {
    let inherited = stored.iter().filter(|(name, _)| !named.contains_key(*name));
    let settings: Vec<_> = inherited.map(|(name, value)| format!("{name}={value}")).collect();
    if !settings.is_empty() {
        let (path, settings) = (store.display(), settings.join(", "));
        tracing::info!(%path, settings, "this process inherits settings of the store");
    }
}

/// The options of a process, with the settings that it inherits from a store.
pub(crate) fn options_in_effect(store: &Path, options: &StoreOptions) -> Result<StoreOptions> {
    options.with_settings(&merged(&read(store)?, &options.named_settings()))
}

/// The options with which a process opens a store that it would have shared if it could.
pub(crate) fn options_without_sharing(
    store: &Path,
    options: &StoreOptions,
) -> Result<StoreOptions> {
    let own = OwnOptions::new(options, options.named_settings());
    let in_effect = own.in_effect(&read(store)?)?;
    Ok(StoreOptions { lock_timeout_ms: options.lock_timeout_ms, shared: false, ..in_effect })
}

/// What one process asks of the store.
#[derive(Debug)]
pub(super) struct OwnOptions {
    pub(super) given: StoreOptions,
    /// The settings that it names, until the store has them.
    named: Mutex<Settings>,
    /// Whether a client has asked for delayed messages and retention.
    serves_workers: AtomicBool,
}

impl OwnOptions {
    pub(super) fn new(options: &StoreOptions, named: Settings) -> Self {
        // The working directory can change before the next failover.
        let given = StoreOptions {
            commit_log_paths: absolute_paths(&options.commit_log_paths),
            read_only_commit_log_paths: absolute_paths(&options.read_only_commit_log_paths),
            ..options.clone()
        };
        Self { given, named: Mutex::new(named), serves_workers: AtomicBool::new(false) }
    }

    /// The settings that the store must take over.
    pub(super) fn to_store(&self) -> Settings {
        if self.given.is_maintenance { Settings::new() } else { self.named.lock().clone() }
    }

    /// Call this when the store has these settings. Later changes by others then count here, too.
    pub(super) fn are_stored(&self) {
        if !self.given.is_maintenance {
            self.named.lock().clear();
        }
    }

    /// Whether the process wants delayed messages to be delivered.
    pub(super) fn is_worker(&self) -> bool {
        self.given.schedule_enable && !self.given.is_maintenance
    }

    pub(super) fn serve_workers(&self) {
        self.serves_workers.store(true, Ordering::Release);
    }

    /// The options of this process in a store with these settings.
    pub(super) fn in_effect(&self, stored: &Settings) -> Result<StoreOptions> {
        let serves_workers = self.serves_workers.load(Ordering::Acquire);
        let is_alone = self.given.is_maintenance && !serves_workers;
        let named = if is_alone { self.named.lock().clone() } else { self.to_store() };
        let stored = merged(&StoreOptions::default().settings(), stored);
        let mut options = self.given.with_settings(&merged(&stored, &named))?;
        options.schedule_enable = self.is_worker() || serves_workers;
        options.retention_enable &= !is_alone;
        Ok(options)
    }

    /// The options of the engine when this process leads.
    pub(super) fn of_leader(&self, stored: &Settings) -> Result<StoreOptions> {
        let mut options = self.in_effect(stored)?;
        (options.shared, options.lock_timeout_ms) = (true, 0);
        options.flush_consume_queue_interval_ms =
            NOTE_EVERY_MS.min(options.flush_consume_queue_interval_ms);
        Ok(options)
    }
}
