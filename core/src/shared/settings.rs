//! The settings of a store, in `config/settings.json`. A shared store keeps them, and so does an
//! exclusive store with a preset.
//!
//! The file has the settings that a process has named. Only the leader writes it. An engine reads
//! its options once, so after a change the leader resigns, and the next one reads the file.
//!
//! Until a program has shared the store, the settings that commands name are [temporary].

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use cairnlog_log::internals::absolute_paths;

use super::temporary::{self, Command};
use crate::backend::Backend;
use crate::engine::Engine;
use crate::opening::{Environment, stays_log_alone};
use crate::options::stored::{PRESET, parse, path_in, read_text, stored_preset, to_text};
use crate::options::{Preset, RetentionRule, Role, Settings, StoreOptions, WhenFull};
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Disk, OsDisk};
use crate::sys::remove_socket;
use crate::sys::sync::Mutex;
use crate::types::names::CONFIG_DIRECTORY;
use crate::types::status::Status;

/// Says that a program has shared the store, also if it has named no setting.
const SHARED: &str = "shared";
/// Ends the name of a setting that a slave has taken from its master.
const OF_MASTER: &str = "_of_master";
/// The settings that decide which messages the retention rule `age` deletes.
const OF_RETENTION: [&str; 7] = [
    "retention_enable",
    "retention_rule",
    "file_reserved_time_hours",
    "max_total_bytes",
    "clean_file_forcibly_enable",
    "disk_max_used_space_ratio",
    "disk_space_clean_forcibly_ratio",
];
/// How often the leader records its position. After a crash, the next leader reads only the log
/// after it. With a longer interval, leaders that die young would leave more and more to read.
const CHECKPOINT_EVERY_MS: u64 = 100;

/// The settings that a store has. Empty if there is no store.
pub(super) fn read(store: &Path) -> Result<Settings> {
    read_from(&OsDisk, store)
}

fn read_from(disk: &dyn Disk, store: &Path) -> Result<Settings> {
    let stored = read_text(disk, store)?.map(|text| parse(&text, store)).transpose()?;
    let mut stored = stored.unwrap_or_default();
    temporary::remove_ended(store, &mut stored);
    Ok(stored)
}

/// The settings by the names of their options. A temporary one hides a lasting one, and that hides
/// one of a master.
pub(super) fn in_force(stored: &Settings) -> Settings {
    let of_master = stored.iter().filter_map(|(name, value)| {
        Some((name.strip_suffix(OF_MASTER)?.to_owned(), value.clone()))
    });
    let mut settings = merged(&of_master.collect(), stored);
    settings.retain(|name, _| {
        temporary::parse(name).is_none() && name != SHARED && !name.ends_with(OF_MASTER)
    });
    for (name, value) in stored {
        settings.extend(temporary::parse(name).map(|(_, name)| (name.to_owned(), value.clone())));
    }
    settings
}

/// What opens a shared store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Opener {
    /// It has asked for a shared store, by the option `shared` or by a preset.
    Program,
    /// It shares a store only so that other processes can run beside it.
    Command,
}

/// The preset with which these options open a store. If the settings cannot be read, opening
/// reports that.
pub(crate) fn preset_in_effect(store: &Path, options: &StoreOptions) -> Preset {
    let stored = || stored_preset(&OsDisk, store).ok();
    options.chosen_preset().or_else(stored).unwrap_or(Preset::None)
}

/// Opens the engine of an exclusive store. With a preset, it inherits and stores settings as a
/// leader does.
pub(crate) fn open_exclusive(
    store: &Path,
    options: &StoreOptions,
    environment: &Environment,
) -> Result<Engine> {
    let disk = &*environment.disk;
    // The second look, under the lock, reports an error.
    let before = stored_preset(disk, store).unwrap_or(Preset::None);
    let own = OwnOptions::new(options, options.named_settings());
    let mut stored = Settings::new();
    let (mut in_effect, mut named) = match options.chosen_preset().unwrap_or(before) {
        Preset::None => {
            let mut options = options.clone();
            options.apply_preset();
            (options, Settings::new())
        }
        Preset::Jobs => {
            stored = read_from(disk, store)?;
            (own.in_effect(&stored)?, own.to_store())
        }
    };
    let is_slave = options.role == Role::Slave;
    if is_slave {
        in_effect.leave_to_master(&merged(&stored, &options.named_settings()));
    }
    let engine = Engine::open(store, &in_effect, environment, || {
        if stored_preset(disk, store)? != before {
            let what = "another process has just changed the preset of the store";
            return Err(Error::new(Status::StoreLocked, what).advise("open it again"));
        }
        // A leader that was killed has left it.
        remove_socket(store);
        Ok(|| ())
    })?;
    // A slave may have got the preset from its master.
    let preset = engine.writer.options.preset;
    if preset != before && !options.is_maintenance {
        named.insert(PRESET.to_owned(), preset.to_string());
    }
    let adopted = (is_slave && preset == Preset::Jobs && !options.is_maintenance)
        .then(|| adopted(&engine.writer.options));
    // A store on a full disk must open, so that files can be deleted.
    if let Err(error) = add(disk, engine.readable().path(), &named, adopted) {
        tracing::warn!(%error, "the next opening may not have these settings");
    }
    Ok(engine)
}

/// What restrains the preset in a slave, which must also hold when its master is gone.
fn adopted(slave: &StoreOptions) -> Settings {
    let mut of_preset = StoreOptions::default().with(|it| it.preset = Preset::Jobs);
    of_preset.apply_preset();
    let of_preset = of_preset.settings();
    // A store that refuses cannot be opened with the rule `age`.
    let is_adopted = |name: &str| {
        StoreOptions::ADOPTED.contains(&name)
            || name == "retention_rule" && slave.when_full == WhenFull::Delete
    };
    let mut settings = slave.settings();
    settings.retain(|name, value| is_adopted(name) && of_preset.get(name) != Some(value));
    settings.into_iter().map(|(name, value)| (name + OF_MASTER, value)).collect()
}

/// Adds settings to the file, and replaces those of a master by `adopted`. The caller has the lock
/// of the store.
fn add(disk: &dyn Disk, store: &Path, named: &Settings, adopted: Option<Settings>) -> Result<()> {
    if named.is_empty() && adopted.is_none() {
        return Ok(());
    }
    let stored = read_from(disk, store)?;
    let mut all = merged(&stored, named);
    if let Some(adopted) = adopted {
        all.retain(|name, _| !name.ends_with(OF_MASTER));
        all.extend(adopted);
    }
    log_changes(store, &stored, named, std::process::id());
    if all == stored { Ok(()) } else { write(disk, store, &all) }
}

/// Replaces the file in one step, durably. The caller has the lock of the store.
pub(super) fn write(disk: &dyn Disk, store: &Path, settings: &Settings) -> Result<()> {
    let path = path_in(store);
    let temporary = path.with_extension("json.tmp");
    let text = to_text(settings);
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
    let path = store.display();
    let defaults = StoreOptions::shown_defaults().settings();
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
    let stored = in_force(stored);
    let named = in_force(named);
    let inherited = stored.iter().filter(|(name, _)| !named.contains_key(*name));
    let settings: Vec<_> = inherited.map(|(name, value)| format!("{name}={value}")).collect();
    if !settings.is_empty() {
        let path = store.display();
        let settings = settings.join(", ");
        tracing::info!(%path, settings, "this process inherits settings of the store");
    }
}

/// Warns a program that messages are deleted by rules that its own options do not have. It may
/// have dropped such an option, or set a field to its default, in order to keep them.
pub(super) fn warn_of_inherited_retention(store: &Path, given: &StoreOptions, used: &StoreOptions) {
    if !used.retention_enable || used.retention_rule == RetentionRule::Jobs {
        return;
    }
    let mut given = given.clone().with(|it| it.preset = used.preset);
    given.apply_preset();
    let given = given.settings();
    let used = used.settings();
    let differing = used.iter().filter(|(name, value)| given.get(*name) != Some(value));
    let inherited = differing.filter(|(name, _)| OF_RETENTION.contains(&name.as_str()));
    let settings: Vec<_> = inherited.map(|(name, value)| format!("{name}={value}")).collect();
    if !settings.is_empty() {
        let path = store.display();
        let settings = settings.join(", ");
        tracing::warn!(
            %path,
            settings,
            "old messages are deleted by settings of the store that this program does not name: \
             to keep them, name retention_enable=false, in Rust with StoreOptions::set, because \
             a field with its default value names nothing"
        );
    }
}

/// The options of a process, with the settings that it inherits from a store.
pub(crate) fn options_in_effect(store: &Path, options: &StoreOptions) -> Result<StoreOptions> {
    options.with_settings(&merged(&in_force(&read(store)?), &options.named_settings()))
}

/// The options with which a process opens a store that it would have shared if it could.
pub(crate) fn options_without_sharing(
    store: &Path,
    options: &StoreOptions,
) -> Result<StoreOptions> {
    if preset_in_effect(store, options) == Preset::Jobs {
        // Such a store inherits its settings when it is opened.
        return Ok(options.clone());
    }
    let own = OwnOptions::new(options, options.named_settings());
    let in_effect = own.in_effect(&read(store)?)?;
    Ok(in_effect.with(|it| {
        it.lock_timeout_ms = options.lock_timeout_ms;
        it.shared = false;
    }))
}

/// What one process asks of the store.
#[derive(Debug)]
pub(super) struct OwnOptions {
    pub(super) given: StoreOptions,
    /// The settings that it names, until the store has them.
    named: Mutex<Settings>,
    /// `None` unless those settings are temporary.
    pub(super) command: Option<Command>,
    /// Whether a client has asked for delayed messages and retention.
    serves_workers: AtomicBool,
    /// Whether a program has begun to share the store since this process has opened it.
    serves_program: AtomicBool,
}

impl OwnOptions {
    pub(super) fn new(options: &StoreOptions, named: Settings) -> Self {
        // The working directory can change before the next failover.
        let given = options.clone().with(|it| {
            it.commit_log_paths = absolute_paths(&options.commit_log_paths);
            it.read_only_commit_log_paths = absolute_paths(&options.read_only_commit_log_paths);
        });
        let named = Mutex::new(named);
        let [serves_workers, serves_program] = [false; 2].map(AtomicBool::new);
        Self { given, named, command: None, serves_workers, serves_program }
    }

    /// For a process that is about to share a store.
    pub(super) fn of_sharer(store: &Path, options: &StoreOptions, opener: Opener) -> Result<Self> {
        let stored = read(store)?;
        let mut named = options.named_settings();
        let has_preset = stored.get(PRESET).is_some_and(|it| *it == Preset::Jobs.to_string());
        if !options.is_maintenance && !has_preset && !stored.contains_key(SHARED) {
            if opener == Opener::Program {
                // With this name, the first program that joins asks for the queues.
                if !stays_log_alone(store, options) {
                    named.insert(SHARED.to_owned(), true.to_string());
                }
            } else if !named.is_empty() {
                let (command, named) = Command::new(named);
                return Ok(Self { command: Some(command), ..Self::new(options, named) });
            }
        }
        Ok(Self::new(options, named))
    }

    /// Call this before the store takes over the settings. It must have its file `lock`.
    pub(super) fn begin(&self, store: &Path) -> Result<()> {
        self.command.as_ref().map_or(Ok(()), |command| command.begin(store))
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
    fn is_worker(&self) -> bool {
        self.given.schedule_enable && !self.given.is_maintenance
    }

    /// Whether it asks its leader for that, who then builds the queues of a store without them.
    pub(super) fn asks_for_deliveries(&self, store: &Path) -> bool {
        self.is_worker() && !stays_log_alone(store, &self.given)
    }

    /// Call this when a client joins that has named these settings.
    pub(super) fn serve(&self, named: &Settings, is_worker: bool) {
        self.serves_workers.fetch_or(is_worker, Ordering::Release);
        self.serves_program.fetch_or(named.contains_key(SHARED), Ordering::Release);
    }

    /// The options of this process in a store with these settings.
    pub(super) fn in_effect(&self, stored: &Settings) -> Result<StoreOptions> {
        let serves_workers = self.serves_workers.load(Ordering::Acquire);
        let is_alone = self.given.is_maintenance && !serves_workers;
        let named = if is_alone { self.named.lock().clone() } else { self.to_store() };
        let settings = in_force(&merged(stored, &named));
        let mut options = self.given.with_only_settings(&settings)?;
        options.schedule_enable = self.is_worker() || serves_workers;
        if is_alone {
            // Removals on request keep the age that retention has.
            options.file_reserved_time_hours =
                options.max_age_hours().unwrap_or(StoreOptions::UNNAMED_HOURS);
            options.retention_enable = false;
        }
        options.keeps_log_alone &= !serves_workers
            && !self.serves_program.load(Ordering::Acquire)
            && !settings.contains_key("consume_queue_enable");
        Ok(options)
    }

    /// The options of the engine when this process leads.
    pub(super) fn of_leader(&self, stored: &Settings) -> Result<StoreOptions> {
        let mut options = self.in_effect(stored)?;
        options.shared = true;
        options.lock_timeout_ms = 0;
        options.flush_consume_queue_interval_ms =
            CHECKPOINT_EVERY_MS.min(options.flush_consume_queue_interval_ms);
        Ok(options)
    }
}
