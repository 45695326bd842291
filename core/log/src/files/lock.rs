//! Ensures that a store has only one writer, with its `lock` file and locks on its log directories.
//! The `abort` file says whether the last writer closed the store.
//!
//! The locked bytes of the `lock` file say who uses the store. A lock ends with its process.
//!
//! | Byte | Locked by |
//! |---|---|
//! | 0 | the process that writes the files, also if it is RocketMQ |
//! | 1 | the same one, in the same call, if it is the leader of a shared store |
//! | 2 | every process that shares the store |
//! | one of [`CONSUMERS`] | a consumer of a shared store |
//! | the one after these | the writer, while it decides about a log file and removes it |
//! | one of [`COMMANDS`] | a command whose settings count only while it runs |

use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::service::catch_panic;
use crate::sys::disk::{Disk, Held, IfExists};
use crate::sys::is_alive;
use crate::sys::{
    FileLock, LAST_BYTE, LockRefused, LockedFile, Own, check_file_limit, has_open,
    is_other_byte_locked, lock_length, open_directory,
};
use crate::types::status::Status;

/// The file whose first byte is locked. RocketMQ uses the same name and range.
pub const LOCK_FILE: &str = "lock";
/// One letter less than RocketMQ writes. See [`LockMark`].
pub(crate) const LOCK_CONTENT: &[u8] = b"loc";
/// The length of a leader's lock.
const LEADER_BYTES: u64 = 2;
const SHARING_BYTE: u64 = 2;
/// The numbers of consumers.
pub const CONSUMERS: Range<u64> = 3..REMOVAL_BYTE;
const REMOVAL_BYTE: u64 = COMMANDS.start - 1;
/// How long a new reader waits for a removal. The writer can be stopped.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);
/// The numbers of commands with temporary settings.
pub const COMMANDS: Range<u64> = LAST_BYTE - (1 << 40)..LAST_BYTE;
/// The file that exists while a store is open, and after a crash.
pub const ABORT_FILE: &str = "abort";
const ABORT_TEMPORARY: &str = "abort.tmp";
/// Enough for the process id in the `abort` file.
const MAX_ID_BYTES: usize = 64;

/// The exclusive right to write to a store and its log, until dropped.
#[derive(Debug)]
pub struct StoreLock {
    /// The locks of the `lock` file and of each log directory. Those of the directories keep a
    /// second writer out if the `lock` file was removed, or if another store has the same log.
    _locks: Vec<FileLock>,
    /// The open directories in which the files of the store are found.
    held: Arc<Held>,
    pub mark: LockMark,
}

impl StoreLock {
    /// Takes the lock, and creates the `lock` file if necessary. From then on, `disk` finds files
    /// in the locked directories even if their paths change.
    pub fn take(
        disk: &dyn Disk,
        store_path: &Path,
        log_paths: &[PathBuf],
        is_shared: bool,
    ) -> Result<Self> {
        let path = store_path.join(LOCK_FILE);
        let has_sharers = || lock_length(&path, SHARING_BYTE).is_ok_and(|found| found.is_some());
        if !is_shared && has_sharers() && !is_locked(store_path) {
            // One of them is about to take over.
            let error = Error::new(Status::StoreLocked, "the store is in use by other processes");
            return Err(error.at_path(path).advise("open it with the option shared, as they do"));
        }
        let failed = |source| Error::io("cannot lock", source).at_path(&path);
        let store = open_directory(store_path).map_err(failed)?;
        let length = if is_shared { LEADER_BYTES } else { 1 };
        let lock = match FileLock::first_bytes(&store, LOCK_FILE, length) {
            Ok(lock) => lock,
            Err(LockRefused::Held(lock_owner)) => return Err(in_use(disk, store_path, lock_owner)),
            Err(LockRefused::Failed(source)) => return Err(failed(source)),
        };
        let mut file = lock.file().get().map_err(failed)?;
        if file.metadata().map_err(failed)?.len() == 0 {
            check_file_limit(LOCK_CONTENT.len() as u64).map_err(failed)?;
            file.write_all(LOCK_CONTENT).map_err(failed)?;
        }
        let mut directories = vec![(store_path.to_owned(), Own::new(store).map_err(failed)?)];
        let mark = LockMark { file: lock.downgrade(), path };
        let mut locks = vec![lock];
        for path in log_paths {
            let directory = match open_directory(path).and_then(Own::new) {
                Ok(directory) => directory,
                // This user may have access to the files but not to the directory.
                Err(error) => {
                    tracing::debug!(%error, ?path, "cannot hold the log directory");
                    continue;
                }
            };
            match directory.get().map_err(LockRefused::Failed).and_then(FileLock::directory) {
                Ok(lock) => locks.push(lock),
                Err(LockRefused::Held(_))
                    if locks.iter().any(|lock| lock.file().is_same(&directory)) => {}
                Err(LockRefused::Held(lock_owner)) => {
                    let what = match lock_owner {
                        Some(_) => "this program has the log open already, for another store",
                        None => "the log is in use by another store or process",
                    };
                    return Err(Error::new(Status::StoreLocked, what).at_path(path));
                }
                // Some file systems cannot lock directories. There the `lock` file has to be
                // enough.
                Err(LockRefused::Failed(error)) => {
                    tracing::debug!(%error, ?path, "cannot lock the log directory");
                }
            }
            directories.push((path.clone(), directory));
        }
        let locked = locks.iter().map(|lock| Arc::clone(lock.file())).collect();
        let held = Arc::new(Held { directories, locked, alarm: Arc::default() });
        disk.hold(&held);
        Ok(Self { _locks: locks, held, mark })
    }

    /// Calls `tell` if the store finds that another part of the program has closed one of its
    /// descriptors. The store must not write then.
    pub(crate) fn on_lost(&self, tell: impl Fn(io::Error) + Send + Sync + 'static) {
        self.held.alarm.set(tell);
    }
}

/// Says that the checkpoint knows of each log file that was removed.
///
/// The mark is set while the `lock` file has less than four bytes. RocketMQ writes four when it
/// starts, which can be its only trace if it appends nothing. Only the length counts, because
/// changing it needs no space, and reading it needs no descriptor, whose closing can end a lock.
#[derive(Debug, Clone)]
pub struct LockMark {
    file: LockedFile,
    path: PathBuf,
}

impl LockMark {
    const SET_BYTES: u64 = LOCK_CONTENT.len() as u64;

    pub(crate) fn is_set(disk: &dyn Disk, store_path: &Path) -> Result<bool> {
        let path = store_path.join(LOCK_FILE);
        let found = disk.find(&path).or_fail("cannot find out the size", &path)?;
        Ok(found.is_none_or(|file| file.size_bytes <= Self::SET_BYTES))
    }

    /// Call this when the checkpoint has the beginning of the log.
    pub fn set(&self) -> Result<()> {
        self.resize(Self::SET_BYTES)
    }

    pub(crate) fn clear(&self) -> Result<()> {
        self.resize(Self::SET_BYTES + 1)
    }

    /// Does nothing after the lock is released.
    fn resize(&self, bytes: u64) -> Result<()> {
        self.file.resize(bytes).or_fail("cannot write", &self.path)
    }
}

/// Who has the lock of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockOwner {
    Nobody,
    /// A program with an exclusive store, or RocketMQ.
    Other,
    Leader,
}

/// Finds out who has the lock. Takes none.
pub fn lock_owner(store_path: &Path) -> io::Result<LockOwner> {
    Ok(match lock_length(&store_path.join(LOCK_FILE), 0)? {
        None => LockOwner::Nobody,
        Some(LEADER_BYTES) => LockOwner::Leader,
        Some(_) => LockOwner::Other,
    })
}

/// Whether a process has the store open. Takes no lock.
pub fn is_locked(store_path: &Path) -> bool {
    lock_owner(store_path).is_ok_and(|lock_owner| lock_owner != LockOwner::Nobody)
}

/// Keeps exclusive openings out, also between two leaders, until dropped.
pub fn mark_sharing(store_path: &Path) -> Result<FileLock> {
    let path = store_path.join(LOCK_FILE);
    FileLock::shared_byte(&path, SHARING_BYTE).or_fail("cannot lock", &path)
}

/// Tells other processes that the command with this number runs, until dropped.
pub fn mark_command(store_path: &Path, id: u64) -> Result<FileLock> {
    let path = store_path.join(LOCK_FILE);
    FileLock::shared_byte(&path, id).or_fail("cannot lock", &path)
}

/// Whether the command with this number runs.
pub fn has_command(store_path: &Path, id: u64) -> bool {
    COMMANDS.contains(&id)
        && lock_length(&store_path.join(LOCK_FILE), id).is_ok_and(|found| found.is_some())
}

/// Tells other processes that a consumer lives, until dropped: locks the byte of the `lock` file
/// that has the number of the consumer.
pub fn mark_consumer(store_path: &Path, id: u64) -> Option<FileLock> {
    FileLock::byte(&store_path.join(LOCK_FILE), id).ok()
}

/// Whether a consumer lives that is not one of these, whose numbers are in ascending order.
pub fn has_other_consumer(store_path: &Path, known: &[u64]) -> bool {
    is_other_byte_locked(&store_path.join(LOCK_FILE), CONSUMERS, known)
}

/// Tells followers that the writer is about to read their positions and remove a file, until
/// dropped.
pub fn mark_removal(store_path: &Path) -> Option<FileLock> {
    FileLock::byte(&store_path.join(LOCK_FILE), REMOVAL_BYTE).ok()
}

/// Waits for the end of a removal. Each later one knows the positions that were saved before.
pub(crate) fn wait_for_removal(store_path: &Path) {
    let path = store_path.join(LOCK_FILE);
    let deadline = LockDeadline::new(REMOVAL_TIMEOUT, None);
    while lock_length(&path, REMOVAL_BYTE).is_ok_and(|found| found.is_some()) && deadline.pause() {}
}

/// The error that says who has the store open.
pub fn in_use(disk: &dyn Disk, store_path: &Path, lock_owner: Option<i32>) -> Error {
    let locked = |what| Error::new(Status::StoreLocked, what).at_path(store_path.join(LOCK_FILE));
    match lock_owner.or_else(|| writer(disk, store_path)) {
        Some(id) if id.cast_unsigned() == std::process::id() => {
            locked(format!("this program has the store open already (process {id})"))
                .advise("use that Store, or close it first")
        }
        Some(id) => locked(format!("the store is in use by process {id}")).advise(
            "wait until it has closed the store, as the option lock_timeout_ms does, or open \
                 the store with the option shared in all processes",
        ),
        None => locked("the store is in use by another process".to_owned()).advise(
            "it is still opening the store, or cannot be seen from here, as in another container",
        ),
    }
}

/// The process that has the store open, according to the `abort` file. A crash may have left this
/// file, or the process may have this id only in its own container. So this looks whether the
/// process exists and uses the store.
pub fn writer(disk: &dyn Disk, store_path: &Path) -> Option<i32> {
    let content = disk.read_whole(&store_path.join(ABORT_FILE), MAX_ID_BYTES).ok()?;
    let id = std::str::from_utf8(&content).ok()?.trim().parse().ok()?;
    (is_alive(id) && has_open(id, &store_path.join(LOCK_FILE)) != Some(false)).then_some(id)
}

/// A function of the caller. While it returns true, opening waits for the lock.
pub type LockWait = dyn Fn() -> bool + Send + Sync;

/// The time between two attempts to take the lock.
const TRY_EVERY: Duration = Duration::from_millis(10);

/// Limits the time for which one opening waits for the lock.
pub(crate) struct LockDeadline<'a> {
    /// `None` if the clock cannot express it.
    until: Option<Instant>,
    goes_on: Option<&'a LockWait>,
}

impl<'a> LockDeadline<'a> {
    /// The time begins now.
    pub(crate) fn new(timeout: Duration, goes_on: Option<&'a LockWait>) -> Self {
        Self { until: Instant::now().checked_add(timeout), goes_on }
    }

    /// Pauses until the next attempt. Returns false if the time is over, or if the caller gives up.
    pub(crate) fn pause(&self) -> bool {
        let left = self.until.map(|until| until.saturating_duration_since(Instant::now()));
        let pause = left.map_or(TRY_EVERY, |left| left.min(TRY_EVERY));
        if pause.is_zero() {
            return false;
        }
        std::thread::sleep(pause);
        self.goes_on.is_none_or(|goes_on| catch_panic(goes_on) == Ok(true))
    }
}

/// The `abort` file. While it exists, the last use of the store has not ended with a clean
/// shutdown.
#[derive(Debug)]
pub struct AbortMarker(PathBuf);

impl AbortMarker {
    /// Whether the last use of the store ended without a clean shutdown.
    pub fn exists(disk: &dyn Disk, store_path: &Path) -> Result<bool> {
        let path = store_path.join(ABORT_FILE);
        let found = disk.find(&path).or_fail("cannot find out whether it exists", &path)?;
        if found.as_ref().is_some_and(|found| !found.is_file) {
            let what = "the store needs a file here, and this is something else";
            return Err(Error::new(Status::ForeignFile, what).at_path(path));
        }
        Ok(found.is_some())
    }

    /// Creates and syncs the file. Its content is the process id, as in RocketMQ.
    ///
    /// If a crash left an `abort` file, it is replaced and never deleted first. Otherwise a second
    /// crash in between would look like a clean shutdown.
    ///
    /// If the disk is full, the file becomes a hard link to `lock`, which takes no space. So the
    /// store can still be opened to delete old messages.
    pub fn set(disk: &dyn Disk, store_path: &Path) -> Result<Self> {
        let path = store_path.join(ABORT_FILE);
        let temporary = store_path.join(ABORT_TEMPORARY);
        let content = std::process::id().to_string();
        disk.remove(&temporary)
            .if_exists()
            .and_then(|_| disk.create_with(&temporary, content.as_bytes()))
            .and_then(|()| disk.rename(&temporary, &path))
            .or_else(|error| match error.kind() {
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
                    // An error of this call is ignored, because the first error is the one to
                    // report.
                    let _ = disk.remove(&temporary);
                    disk.link(&store_path.join(LOCK_FILE), &path).or(Err(error))
                }
                _ => Err(error),
            })
            .and_then(|()| disk.sync_parent(&path))
            .or_fail("cannot create", &path)?;
        Ok(Self(path))
    }

    /// Removes the file, and syncs the directory. The store has then ended with a clean shutdown.
    pub fn clear(&self, disk: &dyn Disk) -> Result<()> {
        // It may have been removed already.
        disk.remove_durably(&self.0).or_fail("cannot remove", &self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::process::{Command, Stdio};

    use super::*;
    use crate::sys::disk::OsDisk;

    fn refused(store: &Path, log: &Path) -> String {
        let error = StoreLock::take(&OsDisk, store, &[log.to_owned()], false).unwrap_err();
        assert_eq!(error.status(), Status::StoreLocked);
        error.to_string()
    }

    #[test]
    fn a_second_opener_in_this_program_is_told_so() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let lock = StoreLock::take(&OsDisk, path, &[], false).unwrap();
        // Before the `abort` file is written, and after a crash left the one of another process.
        for left in [None, Some("1")] {
            if let Some(id) = left {
                std::fs::write(path.join(ABORT_FILE), id).unwrap();
            }
            assert!(refused(path, path).contains("this program has the store open already"));
        }
        drop(lock);
        drop(StoreLock::take(&OsDisk, path, &[], false).unwrap());
    }

    /// In a container, process ids mean other processes than in the container that has the store
    /// open. So an id counts only if its process uses the store.
    #[test]
    #[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
    fn a_process_is_named_only_if_it_uses_the_store() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        std::fs::write(path.join(LOCK_FILE), LOCK_CONTENT).unwrap();
        let lock = File::open(path.join(LOCK_FILE)).unwrap();
        for (errors, uses_store) in [(Stdio::null(), false), (lock.into(), true)] {
            let mut waiting = Command::new("cat");
            waiting.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors);
            let mut process = waiting.spawn().unwrap();
            // Until it runs, a child may still have all descriptors of its parent.
            process.stdin.as_mut().unwrap().write_all(b"?").unwrap();
            io::Read::read_exact(process.stdout.as_mut().unwrap(), &mut [0]).unwrap();
            let named = format!("in use by process {}", process.id());
            std::fs::write(path.join(ABORT_FILE), process.id().to_string()).unwrap();
            let error = in_use(&OsDisk, path, None).to_string();
            assert_eq!(error.contains(&named), uses_store, "{error}");
            assert_eq!(error.contains("cannot be seen from here"), !uses_store, "{error}");
            // This also closes its input, and so ends it.
            process.wait().unwrap();
            let error = in_use(&OsDisk, path, None).to_string();
            assert!(error.contains("cannot be seen from here"), "{error}");
        }
    }

    /// A backup reads all files, the `lock` file included. An ordinary lock of a process would end
    /// when the process closes any descriptor of the file.
    #[test]
    fn reading_the_lock_file_keeps_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let _lock = StoreLock::take(&OsDisk, path, &[], false).unwrap();
        assert_eq!(std::fs::read(path.join(LOCK_FILE)).unwrap(), LOCK_CONTENT);
        refused(path, path);
    }

    #[test]
    fn the_log_is_locked_for_other_stores_and_without_the_lock_file() {
        let store = tempfile::tempdir().unwrap();
        let other = tempfile::tempdir().unwrap();
        let log = store.path().join("log");
        std::fs::create_dir(&log).unwrap();
        let twice = [log.clone(), store.path().join("./log")];
        let lock = StoreLock::take(&OsDisk, store.path(), &twice, false).unwrap();
        assert!(refused(other.path(), &log).contains("another store"));
        std::fs::remove_file(store.path().join(LOCK_FILE)).unwrap();
        refused(store.path(), &log);
        drop(lock);
        drop(StoreLock::take(&OsDisk, other.path(), &[log], false).unwrap());
    }
}
