//! Calls on files that the standard library does not have for every system.

use std::fs::{DirBuilder, File, Metadata};
use std::io;
pub(crate) use std::os::unix::fs::FileExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;
use std::time::SystemTime;

/// Standard input as a file.
pub(crate) fn stdin() -> io::Result<File> {
    Ok(rustix::io::dup(io::stdin())?.into())
}

/// The inode and the birth of a file, which tell it from a later one with its name.
pub(crate) fn identity(path: &Path) -> Option<(u64, Option<SystemTime>)> {
    path.metadata().ok().map(|file| (file.ino(), file.created().ok()))
}

/// The first position from `from` on that is in no hole of a file. `None` if only a hole follows.
/// Can move the position of the file.
pub(crate) fn next_data(file: &File, from: u64) -> Option<u64> {
    if !cfg!(target_os = "linux") {
        return Some(from);
    }
    match rustix::fs::seek(file, rustix::fs::SeekFrom::Data(from)) {
        Err(rustix::io::Errno::NXIO) => None,
        found => Some(found.unwrap_or(from)),
    }
}

/// Creates a directory and its missing parents, without permissions for other users.
pub(crate) fn create_closed_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o750).create(path)
}

/// Creates a file with the owner and the permissions of a `model`. Without one, other users get no
/// permissions.
pub(crate) fn create_like(path: &Path, model: Option<Metadata>) -> io::Result<File> {
    let mode = if model.is_some() { 0o600 } else { 0o640 };
    let file = File::options().write(true).create_new(true).mode(mode).open(path)?;
    if let Some(model) = model {
        // The filters of many services kill a process that calls `fchown`.
        let new = file.metadata()?;
        if (new.uid(), new.gid()) != (model.uid(), model.gid()) {
            // Only root can give a file to another user.
            let _ = fchown(&file, Some(model.uid()), Some(model.gid()))
                .or_else(|_| fchown(&file, None, Some(model.gid())));
        }
        file.set_permissions(model.permissions())?;
    }
    Ok(file)
}

/// Gives a file its length, and reserves its space where the system can, as the store does.
pub(crate) fn reserve(file: &File, bytes: u64) -> io::Result<()> {
    file.set_len(bytes)?;
    #[cfg(target_os = "linux")]
    rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes)?;
    Ok(())
}

/// Syncs standard output if it is a file.
pub(crate) fn sync_stdout() -> io::Result<()> {
    let file = File::from(rustix::io::dup(io::stdout())?);
    if file.metadata()?.is_file() { file.sync_data() } else { Ok(()) }
}
