//! Maps the files of a log for reading, without the lock of its store.

use std::path::Path;
use std::sync::Arc;

use super::durable::raise_durable_offset;
use super::foreign::check_owner;
use super::next_offsets::SavedOffsets;
use super::presence::{check_is_no_part, find_files};
use super::recover::LOST_AND_FOUND;
use crate::checkpoint::{self, Checkpoint};
use crate::files::codec::QueueKind;
use crate::files::mapped::{
    FoundFile, MAX_SEGMENT_SIZE_BYTES, MappedFileQueue, QueuePaths, list_files, open_files,
};
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::sys::disk::{Access, Disk, OsDisk};
use crate::sys::not_a_directory;
use crate::types::names::JOB_TABLE_DIRECTORY;
use crate::types::status::Status;

/// How often the files are listed at most, if some of them are removed meanwhile.
const MAX_LISTINGS: u32 = 64;

/// Fails if one of the store's directories is a file or a symbolic link. Through a link, the store
/// would write and remove files outside its directory. Directories that the options name can be
/// links.
pub(crate) fn check_locations(store_path: &Path, options: &StoreOptions) -> Result<()> {
    let log = options.commit_log_paths.is_empty().then_some("commitlog");
    let beside = [LOST_AND_FOUND, "index", "config", JOB_TABLE_DIRECTORY];
    let queues = QueueKind::ALL.map(QueueKind::directory);
    for name in log.into_iter().chain(beside).chain(queues) {
        let path = store_path.join(name);
        if let Some(entry) = not_a_directory(&path) {
            let what = "the store needs a directory here";
            return Err(Error::io(what, entry.into()).at_path(&path));
        }
    }
    Ok(())
}

/// Lists the files of a log and maps them read-only.
pub fn open_listed(paths: &QueuePaths) -> Result<(Vec<FoundFile>, MappedFileQueue)> {
    open_found(&(Arc::new(OsDisk) as _), || list_files(&OsDisk, paths))
}

/// Opens the log of a store read-only, and reads the checkpoint. Its notes get the highest offset
/// that is known to be durable. Fails if the store had a log that is not there.
pub fn open_log(
    disk: &Arc<dyn Disk>,
    store_path: &Path,
    options: &StoreOptions,
) -> Result<(Checkpoint, Vec<FoundFile>, MappedFileQueue)> {
    options.check_store(store_path)?;
    check_is_no_part(&**disk, store_path)?;
    check_locations(store_path, options)?;
    // Read the checkpoint before the log. A log that grows then has everything that the checkpoint
    // says. Without a readable checkpoint, only the log says where it ends.
    let known = checkpoint::read_if_possible(&**disk, store_path)?;
    check_owner(&**disk, store_path, known.as_ref())?;
    let mut known = known.unwrap_or_default();
    let saved = SavedOffsets::read(&**disk, store_path).unwrap_or_default();
    let (found, log) = open_found(disk, || find_files(&**disk, store_path, options, &known))?;
    if !found.is_empty() {
        raise_durable_offset(&mut known, saved, store_path, &log)?;
        return Ok((known, found, log.of_store(store_path)));
    }
    // The log has no file yet. Its first one will have this size.
    let size = known.notes.map(|notes| notes.segment_size_bytes);
    let size = size.unwrap_or(options.segment_size_bytes);
    let log = MappedFileQueue::new(Arc::clone(disk), size, Vec::new());
    Ok((known, found, log.of_store(store_path)))
}

/// Maps the log files read-only. A writer can remove some of them meanwhile: old ones, or the next
/// one if it was created but not used. Then lists the files again.
fn open_found(
    disk: &Arc<dyn Disk>,
    list: impl Fn() -> Result<Vec<FoundFile>>,
) -> Result<(Vec<FoundFile>, MappedFileQueue)> {
    let mut attempts = 0;
    loop {
        let opened =
            list().and_then(|found| map_read_only(disk, &found).map(|queue| (found, queue)));
        attempts += 1;
        match opened {
            Err(error) if is_of_removal(&error) && attempts < MAX_LISTINGS => {}
            other => return other,
        }
    }
}

/// Whether the cause can be that a file was removed while files were listed or opened.
fn is_of_removal(error: &Error) -> bool {
    error.is_not_found() || error.status() == Status::MissingFile
}

/// Maps files read-only. Everything in them counts as readable.
pub fn open_read_only(found: &[FoundFile]) -> Result<MappedFileQueue> {
    map_read_only(&(Arc::new(OsDisk) as _), found)
}

fn map_read_only(disk: &Arc<dyn Disk>, found: &[FoundFile]) -> Result<MappedFileQueue> {
    let size = found.first().map_or(MAX_SEGMENT_SIZE_BYTES, |file| file.size_bytes);
    let read_only = |file: &FoundFile| FoundFile { access: Access::Read, ..file.clone() };
    let found: Vec<_> = found.iter().map(read_only).collect();
    let files = open_files(disk, &found)?;
    Ok(MappedFileQueue::new(Arc::clone(disk), size, files))
}
