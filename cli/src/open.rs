//! How commands open a store, or read one that may be in use. Only [`with_queues`] gives queues to
//! a store of [the log alone](crate::log_alone).

use std::path::Path;
use std::thread;
use std::time::Duration;

use cairnlog::{ConsumerOffsets, LogReader, Preset, Status, Store, StoreOptions, StoreReader};

use crate::failure::Failure;
use crate::log_alone;
use crate::sys::interrupt;

/// Directories in `config/` where RocketMQ 5 stores offsets if `configManagerVersion` selects
/// RocksDB.
const OFFSET_DATABASES: [&str; 2] = ["consumerOffsets", "rdb"];

/// Opens a store so that programs can share it meanwhile. Where no store can be shared, as on a
/// network file system, the command has it alone.
pub(crate) fn joined(path: &Path, options: &StoreOptions) -> Result<Store, Failure> {
    shared_if_possible(path, log_alone::options_for(path, options)?)
}

/// Opens an existing store of the log alone so that it gets queues. This is for `CommandStore`.
pub(crate) fn with_queues(path: &Path, options: &StoreOptions) -> Result<Store, Failure> {
    let mut options = options.clone();
    options.create_if_missing = false;
    // If another command leads without queues, it builds them only for more than maintenance.
    if !Store::is_shared(path) {
        options.for_maintenance();
    }
    shared_if_possible(path, options)
}

fn shared_if_possible(path: &Path, options: StoreOptions) -> Result<Store, Failure> {
    let path = path.to_owned();
    unless_interrupted(move || Store::open_shared_if_possible(path, &options))
}

/// Reads the offsets of all groups. Fails if they are not in their file.
pub(crate) fn offsets(store: &Path) -> Result<ConsumerOffsets, Failure> {
    let offsets = ConsumerOffsets::read(store)?;
    for name in OFFSET_DATABASES {
        let database = store.join("config").join(name);
        if offsets.groups().is_empty() && database.join("CURRENT").exists() {
            let why = "RocketMQ keeps the offsets of groups in this RocksDB database, which \
                       cairnlog cannot read";
            return Err(Failure::failed(database.display(), why));
        }
    }
    Ok(offsets)
}

/// Opens a store that is shared only if the options say so.
pub(crate) fn store(path: &Path, options: &StoreOptions) -> Result<Store, Failure> {
    let options = log_alone::options_for(path, options)?;
    let path = path.to_owned();
    unless_interrupted(move || Store::open(path, &options))
}

/// If opening takes long, as after a crash of a program with a large log, Ctrl-C ends the command.
/// The next opening then begins anew.
fn unless_interrupted(
    open: impl FnOnce() -> cairnlog::Result<Store> + Send + 'static,
) -> Result<Store, Failure> {
    Ok(interrupt::unless_interrupted(interrupt::GRACE, open)??)
}

/// Like [`joined`], but does not create a store.
pub(crate) fn existing(path: &Path, options: &StoreOptions) -> Result<Store, Failure> {
    let mut options = options.clone();
    options.create_if_missing = false;
    joined(path, &options)
}

/// Opens an existing store for maintenance, which changes none of its settings. If no other process
/// has it open, it neither delivers delayed messages nor deletes old files.
pub(crate) fn maintained(path: &Path, options: &StoreOptions) -> Result<Store, Failure> {
    let mut options = options.clone();
    options.for_maintenance();
    existing(path, &options)
}

/// Opens an existing store for work that needs the files alone. It deletes no old files.
pub(crate) fn alone(path: &Path, options: &StoreOptions) -> Result<Store, Failure> {
    let mut options = Store::options_in_effect(path, &log_alone::options_for(path, options)?)?;
    options.for_maintenance();
    options.retention_enable = false;
    options.create_if_missing = false;
    options.shared = false;
    let path = path.to_owned();
    unless_interrupted(move || Store::open_as_given(path, &options))
}

/// Options with which a store neither delivers delayed messages nor deletes old files.
pub(crate) fn without_work(options: &StoreOptions) -> StoreOptions {
    let mut options = options.clone();
    options.schedule_enable = false;
    options.retention_enable = false;
    options
}

/// Turns the queues off for a store of the log alone. This is for a command that never needs them,
/// and whose plan depends on the options.
pub(crate) fn keep_log_alone(store: &Path, options: &mut StoreOptions) -> cairnlog::Result<()> {
    if log_alone::is_kept(store, options)? {
        options.consume_queue_enable = false;
    }
    Ok(())
}

/// The options with the settings of the store. A command that only reads also works if their file
/// is damaged.
fn inheriting(store: &Path, options: &StoreOptions) -> StoreOptions {
    Store::options_in_effect(store, options).unwrap_or_else(|_| options.clone())
}

pub(crate) fn is_job_queue(store: &Path, options: &StoreOptions) -> bool {
    inheriting(store, options).preset == Preset::Jobs
}

/// Opens a store for reading by queue. Other processes may write to it.
///
/// In a store of the log alone, the reader finds jobs, but its queues are empty. The caller must
/// look in the log, as [`Queues`](crate::queues::Queues) does.
pub(crate) fn queues(store: &Path, options: &StoreOptions) -> cairnlog::Result<StoreReader> {
    let mut options = inheriting(store, options);
    // The commands must also work if the key index is damaged.
    options.message_index_enable = false;
    let reader = Store::open_reader(store, &options)?;
    if Store::is_log_alone(store)? {
        reader.accept_lost_queues();
    }
    Ok(reader)
}

/// How long a store may take after it was opened to dispatch all records.
const DISPATCH_PATIENCE: Duration = Duration::from_secs(60);

/// Waits until all records of a store that was just opened are in their queues.
pub(crate) fn wait_dispatched(store: &Store) -> Result<(), Failure> {
    if store.wait_dispatched(store.durable_offset(), DISPATCH_PATIENCE)? {
        return Ok(());
    }
    let why =
        store.dispatch_error().map_or("not done after 60 seconds".to_owned(), |e| e.to_string());
    Err(Failure::failed("cannot bring the queues up to date", why))
}

/// Files that identify a store without a log.
const STORE_FILES: [&str; 3] = ["checkpoint", "abort", "lock"];

/// How often to list a log whose files do not fit together.
const ATTEMPTS: u32 = 5;
/// The pause before each further attempt.
const PAUSE: Duration = Duration::from_millis(5);

/// Opens a store's log for reading, without a lock. While a writer adds files, some may be missing
/// in the listing of a directory. So an error counts only if it persists.
pub(crate) fn reader(store: &Path, options: &StoreOptions) -> cairnlog::Result<LogReader> {
    let options = inheriting(store, options);
    let mut looks = 1;
    loop {
        match LogReader::open_with(store, &options) {
            Err(error) if is_damage(error.status()) && looks < ATTEMPTS => {
                looks += 1;
                thread::sleep(PAUSE);
            }
            result => return result,
        }
    }
}

/// Whether a status means damaged data, and not a wrong call or a fault of the machine.
pub(crate) fn is_damage(status: Status) -> bool {
    (300..400).contains(&status.code())
}

/// Like [`reader`], but returns `None` for a store without a log. Nothing was ever appended to such
/// a store, and a copy may leave out its empty log directory.
pub(crate) fn log(store: &Path, options: &StoreOptions) -> Result<Option<LogReader>, Failure> {
    or_empty(reader(store, options), store)
}

/// Like [`log`], but accepts a log that lacks files in the middle. It then returns several parts.
pub(crate) fn log_parts(store: &Path, options: &StoreOptions) -> Result<Vec<LogReader>, Failure> {
    let opened = reader(store, options);
    if opened.as_ref().is_err_and(|error| error.status() == Status::MissingFile)
        && let Ok(parts) = LogReader::open_parts(store, options)
        && parts.len() > 1
    {
        return Ok(parts);
    }
    Ok(or_empty(opened, store)?.into_iter().collect())
}

/// Converts the result of [`reader`] for [`log`]: a store without a log becomes `None`.
pub(crate) fn or_empty(
    opened: cairnlog::Result<LogReader>,
    store: &Path,
) -> Result<Option<LogReader>, Failure> {
    match opened {
        Ok(reader) => Ok(Some(reader)),
        Err(error)
            if error.status() == Status::StoreNotFound
                && STORE_FILES.iter().any(|name| store.join(name).is_file()) =>
        {
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}
