//! A name that a scan holds: the lock of its file, and the commits.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use super::selection::NameSelection;
use super::slots::{FILE_BYTES, Saved};
use super::{check_name, directory_of};
use crate::commit_log::{Position, Positions, SavePosition, SavedIn};
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Access, Disk, DiskFile, IfExists};
use crate::sys::sync::Mutex;
use crate::sys::{FileLock, LockRefused, Origin};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The scan that holds a name locks this byte of its file.
pub(super) const LOCKED_BYTE: u64 = 0;

#[derive(Debug)]
pub(crate) struct HeldName {
    log: Arc<MappedFileQueue>,
    path: PathBuf,
    selection: NameSelection,
    /// Whether the scan skips damage.
    skips_damage: bool,
    origin: Origin,
    /// `None` once the name is released.
    file: Mutex<Option<LockedName>>,
}

/// The open file of a name.
#[derive(Debug)]
struct LockedName {
    lock: FileLock,
    file: Box<dyn DiskFile>,
    /// The last slot that was read or written, or why the file has none.
    saved: Result<Saved>,
}

impl LockedName {
    /// `None` if there is no such name.
    fn open(disk: &dyn Disk, path: &Path) -> Result<Option<Self>> {
        loop {
            let lock = match FileLock::byte(path, LOCKED_BYTE) {
                Ok(lock) => lock,
                Err(LockRefused::Failed(error)) if error.kind() == ErrorKind::NotFound => {
                    return Ok(None);
                }
                Err(LockRefused::Failed(error)) if error.kind() != ErrorKind::WouldBlock => {
                    return Err(with_advice(Error::io("cannot lock", error).at_path(path)));
                }
                Err(_) => {
                    let error = Error::new(Status::StoreLocked, "another scan holds this name");
                    return Err(error.at_path(path).advise("close that scan, or its store"));
                }
            };
            let file = disk.open(path, Access::Write).if_exists().or_fail("cannot open", path)?;
            // The name can have been deleted meanwhile. And opening replaces a file with hard
            // links.
            if let Some(file) = file.filter(|_| lock.is_at(path)) {
                return match Saved::read(&*file, path) {
                    Err(error) if error.status() != Status::Corruption => Err(error),
                    saved => Ok(Some(Self { lock, file, saved })),
                };
            }
        }
    }
}

impl HeldName {
    /// Locks a name, and creates its file if it is new.
    pub(crate) fn take(
        log: &Arc<MappedFileQueue>,
        name: &str,
        selection: NameSelection,
        skips_damage: bool,
    ) -> Result<Self> {
        let path = path_of(log, name)?;
        let file = loop {
            match LockedName::open(log.disk(), &path)? {
                Some(file) => break Mutex::new(Some(file)),
                None => create(log.disk(), &directory_of(log)?, &path)?,
            }
        };
        Ok(Self {
            log: Arc::clone(log),
            path,
            selection,
            skips_damage,
            origin: Origin::here(),
            file,
        })
    }

    /// Deletes a name that no scan holds. Returns false if there is none.
    pub(crate) fn delete(log: &MappedFileQueue, name: &str) -> Result<bool> {
        let path = path_of(log, name)?;
        let Some(_locked) = LockedName::open(log.disk(), &path)? else { return Ok(false) };
        log.disk().remove_durably(&path).or_fail("cannot remove", &path).map(|()| true)
    }

    /// The committed offset, or `None` if the name is new. Fails unless the scan can continue
    /// there.
    pub(crate) fn committed(&self) -> Result<Option<PhysicalOffset>> {
        let Saved { position, selection, .. } =
            self.with_file(&mut |locked| locked.saved.clone())?;
        let Some(position) = position else { return Ok(None) };
        if let Some(earlier) = selection.filter(|earlier| *earlier != self.selection) {
            let what = "this name has another selection, so the scan would miss messages";
            return Err(Error::new(Status::InvalidArgument, what)
                .at_path(&self.path)
                .expected(earlier, &self.selection)
                .advise("use another name, or give the offset at which this selection begins"));
        }
        position.check_for_scan(&self.log, SavedIn::Name(&self.path), self.skips_damage)?;
        Ok(Some(PhysicalOffset::new(position.offset)))
    }

    /// Saves the position at which a scan begins and its selection, whatever was saved before.
    pub(crate) fn begin_at(&self, position: &Position) -> Result<()> {
        self.with_file(&mut |locked| self.overwrite(locked, position.clone()))
    }

    /// Gives a name without a selection that of the scan.
    pub(crate) fn adopt_selection(&self) -> Result<()> {
        self.with_file(&mut |locked| match locked.saved.clone()? {
            Saved { position: Some(position), selection: None, .. } => {
                self.overwrite(locked, position)
            }
            _ => Ok(()),
        })
    }

    fn overwrite(&self, locked: &mut LockedName, position: Position) -> Result<()> {
        let mut last = locked.saved.clone().unwrap_or_default();
        if last.position.is_none() {
            self.log.disk().sync_parent(&self.path).or_fail("cannot sync", &self.path)?;
        }
        last.selection = Some(self.selection.clone());
        locked.saved = Ok(last.overwrite(&*locked.file, &self.path, position)?);
        Ok(())
    }

    fn with_file<T>(&self, act: &mut dyn FnMut(&mut LockedName) -> Result<T>) -> Result<T> {
        if self.origin.is_parent() {
            let what = "a forked child cannot commit the scan of its parent";
            return Err(Error::new(Status::Forked, what));
        }
        let closed = || Error::new(Status::StoreClosed, "the scan or its store was closed");
        self.file.lock().as_mut().ok_or_else(closed).and_then(act)
    }
}

impl SavePosition for HeldName {
    fn commit(&self, positions: &Positions, offset: PhysicalOffset) -> Result<()> {
        let path = &self.path;
        self.with_file(&mut |locked| {
            let last = locked.saved.clone()?;
            // A commit whose sync has failed can have written one slot. Recovery writes two.
            let is_rewritten = Saved::read(&*locked.file, path)
                .is_ok_and(|found| found.sequence.saturating_sub(last.sequence) > 1);
            if is_rewritten || !locked.lock.is_at(path) {
                let what = "the log was cut or replaced while this scan was open";
                let error = Error::new(Status::Corruption, what).at_path(path);
                return Err(error.advise("open the reader and the scan again"));
            }
            let from = last.position.as_ref().map_or(0, |position| position.offset);
            let to = positions.before_late(offset.get())?;
            if to > from {
                locked.saved = Ok(last.write_next(&*locked.file, path, positions.at(to)?)?);
            }
            Ok(())
        })
    }

    fn release(&self) {
        if !self.origin.is_parent() {
            self.file.lock().take();
        }
    }
}

impl Drop for HeldName {
    /// A name whose scan could not be opened must not keep the log.
    fn drop(&mut self) {
        let _ = self.with_file(&mut |locked| {
            if locked.saved.as_ref().is_ok_and(|saved| saved.position.is_none()) {
                self.log.disk().remove_durably(&self.path).or_fail("cannot remove", &self.path)?;
            }
            Ok(())
        });
    }
}

/// The names that the scans of an open store or reader hold.
#[derive(Debug, Default)]
pub(crate) struct HeldNames(Mutex<Vec<Weak<HeldName>>>);

impl HeldNames {
    pub(crate) fn add(&self, name: &Arc<HeldName>) {
        let mut names = self.0.lock();
        names.retain(|name| name.strong_count() > 0);
        names.push(Arc::downgrade(name));
    }

    /// Lets other scans have the names.
    pub(crate) fn release(&self) {
        let names = std::mem::take(&mut *self.0.lock());
        names.iter().filter_map(Weak::upgrade).for_each(|name| name.release());
    }
}

fn path_of(log: &MappedFileQueue, name: &str) -> Result<PathBuf> {
    check_name(name)?;
    let directory = directory_of(log)?;
    let path = directory.join(name);
    let is_spelled_so = |names: Vec<_>| names.iter().any(|found| found == name);
    if log.disk().ignores_case(&path) && !log.disk().names(&directory).is_ok_and(is_spelled_so) {
        let what = "another name differs only in letter case, which this file system ignores";
        return Err(Error::new(Status::InvalidArgument, what).at_path(path));
    }
    Ok(path)
}

/// Creates the file of a name, unless another scan has just done that.
fn create(disk: &dyn Disk, directory: &Path, path: &Path) -> Result<()> {
    if !disk.has_directory(directory) {
        disk.create_inside(directory).or_fail("cannot create", directory).map_err(with_advice)?;
    }
    disk.sync_parent(directory).or_fail("cannot sync", directory)?;
    match disk.create(path, FILE_BYTES as u64) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        created => created.or_fail("cannot create", path).map(drop).map_err(with_advice),
    }
}

fn with_advice(error: Error) -> Error {
    match error.status() {
        Status::PermissionDenied => error.advise("a follower must be able to write in followers/"),
        _ => error,
    }
}
