//! Checks that the log of a store is still there.
//!
//! If a path is mistyped or a disk is not mounted, this must not look like a log without messages.
//! Otherwise the next append would begin a new log there. So opening fails in these cases:
//!
//! - There is no log file, although the checkpoint or the queues show that there were messages.
//! - A directory of the log that the checkpoint notes does not exist, or files are missing and its
//!   disk is not mounted.
//! - The options leave out a directory with other files of the log.
//! - A backup has begun to write the directory, and has not put the log there.
//!
//! If only the oldest files are lost, the store opens, and the scans fail that need them.

use std::ffi::OsStr;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::checkpoint::{Beginning, Checkpoint, LogDirectory};
use crate::commit_log::dledger::refuse_dledger;
use crate::files::codec::QueueKind;
use crate::files::lock::{ABORT_FILE, LOCK_FILE};
use crate::files::mapped::{FoundFile, MappedFileQueue, QueuePaths, list_files, start_of};
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::sys::disk::{Access, Disk, Entry};
use crate::types::names::{
    BACKUP_UNFINISHED_DIRECTORY, BLOCK_INDEX_DIRECTORY, CHECKPOINT_FILE, FOLLOWERS_DIRECTORY,
};
use crate::types::status::Status;

const MOUNT_IT: &str = "mount its disk or correct the path; \
    if the log has no messages there, create the directory";
const NAME_IT: &str = "name it in commit_log_paths (storePathCommitLog)";
const FIND_IT: &str =
    "mount its disk, or give its path with commit_log_paths (storePathCommitLog in broker.conf)";
pub(crate) const RESTORE_OR_ACCEPT: &str = "put it back while the store is closed, or accept the \
    loss with `cairnlog recover --truncate`, which cuts nothing for it";

/// The directories of a store's log as they are now, writable ones first. Leaves out read-only ones
/// that do not exist. Otherwise the next open would report them as missing.
pub(crate) fn log_directories(
    disk: &dyn Disk,
    store_path: &Path,
    options: &StoreOptions,
) -> Vec<LogDirectory> {
    let mut read_only = absolute_paths(&options.read_only_commit_log_paths);
    read_only.retain(|path| {
        let exists = !is_absent(disk, path);
        if !exists {
            let path = path.display();
            tracing::warn!(%path, "a read-only directory of the log does not exist");
        }
        exists
    });
    let paths = paths_of(store_path, options);
    let directories = paths.writable().iter().chain(&read_only);
    directories.map(|path| LogDirectory::examine(disk, path)).collect()
}

/// Whether there is a store in a directory, with or without messages.
pub(crate) fn has_store(disk: &dyn Disk, store_path: &Path) -> bool {
    let has = |name: &&str| disk.find(&store_path.join(name)).is_ok_and(is_file);
    [CHECKPOINT_FILE, ABORT_FILE, LOCK_FILE].iter().any(has)
}

fn is_file(found: Option<Entry>) -> bool {
    found.is_some_and(|found| found.is_file)
}

/// The error for a directory without a store.
pub fn not_found(store_path: &Path) -> Error {
    Error::new(Status::StoreNotFound, "there is no store here").at_path(store_path)
}

/// Fails if the directory is a part of a store. A new store in it would make the first one
/// unreadable.
pub(crate) fn check_is_no_part(disk: &dyn Disk, store_path: &Path) -> Result<()> {
    let absolute = std::path::absolute(store_path).unwrap_or_else(|_| store_path.to_owned());
    let parts =
        ["commitlog", "index", "config", "lost+found", BLOCK_INDEX_DIRECTORY, FOLLOWERS_DIRECTORY];
    let mut parts = parts.into_iter().chain(QueueKind::ALL.map(QueueKind::directory));
    if let (Some(parent), Some(name)) = (absolute.parent(), absolute.file_name())
        && parts.any(|part| name == part)
        && has_store(disk, parent)
        && !has_store(disk, store_path)
    {
        let what = format!("this is a part of the store {}: give that directory", parent.display());
        return Err(Error::new(Status::StoreNotFound, what).at_path(store_path));
    }
    if disk.names(store_path).unwrap_or_default().iter().any(|name| start_of(name).is_some()) {
        let what = "this is the log of a store: give the directory with the file `checkpoint`";
        return Err(Error::new(Status::StoreNotFound, what).at_path(store_path));
    }
    Ok(())
}

/// Lists the files of a store's log. Fails if the log, or one of its directories, is missing. It is
/// no error if only the oldest files are missing.
pub(crate) fn find_files(
    disk: &dyn Disk,
    store_path: &Path,
    options: &StoreOptions,
    known: &Checkpoint,
) -> Result<Vec<FoundFile>> {
    let paths = paths_of(store_path, options);
    let listed = list_files(disk, &paths);
    if let Ok(files) = &listed {
        let first = files.first().map(|first| (first.path.as_path(), first.start));
        refuse_dledger(disk, store_path, first)?;
    }
    let lacks_some = match &listed {
        Ok(files) if files.is_empty() => {
            if disk.has_directory(&store_path.join(BACKUP_UNFINISHED_DIRECTORY)) {
                let error = Error::new(Status::MissingFile, "this backup was never completed");
                return Err(error.at_path(store_path).advise("make the backup again"));
            }
            let had = had_messages(disk, store_path, known);
            return if had { Err(log_is_missing(paths.writable(), known)) } else { listed };
        }
        Ok(files) => {
            let recorded =
                known.locations.as_ref().map_or(u64::MAX, |locations| locations.first_offset);
            files.first().is_some_and(|first| first.start > recorded)
        }
        Err(error) if error.status() == Status::MissingFile => true,
        Err(_) => return listed,
    };
    let recorded = known.locations.iter().flat_map(|locations| &locations.directories);
    let read_only = absolute_paths(&options.read_only_commit_log_paths);
    let directories: Vec<_> = paths.writable().iter().chain(&read_only).collect();
    for directory in &directories {
        let before = recorded.clone().find(|recorded| recorded.path == **directory);
        let missing = |what| Error::new(Status::MissingFile, what).at_path(directory);
        let is_used =
            listed.iter().flatten().any(|file| file.path.parent() == Some(directory.as_path()));
        if !is_used && (lacks_some || before.is_some()) && is_absent(disk, directory) {
            return Err(missing("this directory of the log is missing").advise(MOUNT_IT));
        }
        if lacks_some
            && !is_used
            && before.is_some_and(|before| before.is_mounted)
            && !LogDirectory::examine(disk, directory).is_mounted
        {
            return Err(missing("the disk with this directory of the log is not mounted"));
        }
    }
    if known.notes.is_none_or(|notes| !notes.copied) {
        let starts: Vec<_> = listed.iter().flatten().map(|file| file.path.file_name()).collect();
        for path in
            recorded.map(|recorded| &recorded.path).filter(|path| !directories.contains(path))
        {
            let entries = disk.list(path).unwrap_or_default();
            let left_out = |name: &OsStr| start_of(name).is_some() && !starts.contains(&Some(name));
            if entries.iter().any(|entry| entry.size_bytes > 0 && left_out(&entry.name)) {
                let what = "the options leave out this directory, which has a part of the log";
                return Err(Error::new(Status::MissingFile, what).at_path(path).advise(NAME_IT));
            }
        }
    }
    listed
}

/// Fails if the log has lost its oldest files, which had messages at or after a physical offset,
/// and no operator has accepted that. Reads the checkpoint if the offset is before the log.
pub fn check_none_lost(log: &MappedFileQueue, from: u64) -> Result<()> {
    let (Some(first), Some(store_path)) = (log.removed_up_to(from), &log.store_path) else {
        return Ok(());
    };
    let beginning = match Beginning::read(log.disk(), store_path, first) {
        // A reader needs access only to the log.
        Err(error) if error.status() == Status::PermissionDenied => return Ok(()),
        recorded => recorded?.found_at(first),
    };
    let error = log.last().and_then(|file| beginning.error(file.path()));
    match error.filter(|_| from < beginning.lost().end) {
        Some(error) => Err(error.advise(RESTORE_OR_ACCEPT)),
        None => Ok(()),
    }
}

fn is_absent(disk: &dyn Disk, directory: &Path) -> bool {
    disk.list(directory).is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

fn log_is_missing(directories: &[PathBuf], known: &Checkpoint) -> Error {
    let directory = directories.first().map(PathBuf::as_path).unwrap_or(Path::new(""));
    let recorded = known.locations.iter().flat_map(|locations| &locations.directories);
    let recorded: Vec<_> = recorded.map(|recorded| recorded.path.display().to_string()).collect();
    let mut error = Error::new(Status::MissingFile, "the log of this store is missing");
    if !recorded.is_empty() && !recorded.iter().any(|recorded| Path::new(recorded) == directory) {
        error =
            error.expected(format!("the files that were in {}", recorded.join(" and ")), "none");
    }
    error.at_path(directory).advise(FIND_IT)
}

/// Whether the log ever had a message, according to the other files of the store.
fn had_messages(disk: &dyn Disk, store_path: &Path, known: &Checkpoint) -> bool {
    if let Some(notes) = known.notes {
        return notes.durable_offset > 0;
    }
    let fields = known.fields;
    let times = [fields.physic_msg_timestamp_ms, fields.logics_msg_timestamp_ms];
    times.iter().any(|time| *time > 0)
        || QueueKind::ALL.iter().any(|kind| has_unit(disk, &store_path.join(kind.directory())))
}

/// Whether a directory of queues has a unit.
fn has_unit(disk: &dyn Disk, directory: &Path) -> bool {
    let mut directories = vec![directory.to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in disk.list(&directory).unwrap_or_default() {
            let path = directory.join(&entry.name);
            let mut first = [0; 20];
            if !entry.is_file {
                directories.push(path);
            } else if disk.open(&path, Access::Read).is_ok_and(|file| {
                file.read_full_at(&mut first, 0).is_ok() && first.iter().any(|byte| *byte != 0)
            }) {
                return true;
            }
        }
    }
    false
}

/// The directories of a store's log. A relative path begins at the current directory, which the
/// process may change later, so it is resolved here.
pub fn paths_of(store_path: &Path, options: &StoreOptions) -> QueuePaths {
    let writable = if options.commit_log_paths.is_empty() {
        vec![store_path.join("commitlog")]
    } else {
        absolute_paths(&options.commit_log_paths)
    };
    QueuePaths::new(writable, absolute_paths(&options.read_only_commit_log_paths))
}

pub fn absolute_paths(paths: &[PathBuf]) -> Vec<PathBuf> {
    let absolute = |path: &PathBuf| std::path::absolute(path).unwrap_or_else(|_| path.clone());
    paths.iter().map(absolute).collect()
}

/// Whether the store has a directory of consume queues.
pub fn has_queues(disk: &dyn Disk, store_path: &Path) -> bool {
    QueueKind::ALL.iter().any(|kind| disk.has_directory(&store_path.join(kind.directory())))
}
