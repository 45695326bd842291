//! A disk that defers syncs, for a new copy.
//!
//! Nothing uses a new copy until it is complete. So the order in which its files become durable
//! does not matter, although the code that copies and opens it syncs after each step. This disk
//! only starts to write such a file to the device, and later syncs all of them together. So the
//! device works while the backup continues, and the file system commits its journal once.
//!
//! It never syncs the whole file system, because that would wait for the data of other programs.

use std::ffi::OsString;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use crate::collections::OrderedSet;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Access, Disk, DiskFile, DiskUsage, Entry, Held, IfExists};
use crate::sys::region::Region;
use crate::sys::sync::Mutex;
use crate::sys::{SYNCS_IN_TWO_STEPS, without_signals};

/// So many files wait for their sync at most. Each stays open until then, because the system can
/// forget a failed write to a file that is closed.
pub(crate) const MAX_UNSYNCED_FILES: usize = 32;
/// So many syncs run at once.
const MAX_THREADS: usize = 8;

/// Passes all calls to another disk, except syncs. Its caller must end with [`Self::sync`].
#[derive(Debug)]
pub(super) struct DeferredSyncs {
    disk: Arc<dyn Disk>,
    unsynced: Arc<Mutex<Unsynced>>,
}

#[derive(Debug, Default)]
struct Unsynced {
    files: Vec<OpenFile>,
    directories: OrderedSet<PathBuf>,
    /// The first sync of a file that has failed.
    failure: Option<Error>,
}

#[derive(Debug, Clone)]
struct OpenFile {
    handle: Arc<dyn DiskFile>,
    /// Its name when it was opened.
    path: PathBuf,
    identity: Option<(u64, u64)>,
}

/// A file of [`DeferredSyncs`].
#[derive(Debug)]
struct DeferringFile {
    file: OpenFile,
    unsynced: Arc<Mutex<Unsynced>>,
}

impl DeferredSyncs {
    pub(super) fn new(disk: &Arc<dyn Disk>) -> Self {
        Self { disk: Arc::clone(disk), unsynced: Arc::default() }
    }

    /// Makes everything durable whose sync was deferred. It is all in the directory `copy`.
    pub(super) fn sync(&self, copy: &Path) -> Result<()> {
        let mut unsynced = self.unsynced.lock();
        unsynced.sync_files();
        if let Some(error) = &unsynced.failure {
            return Err(error.clone());
        }
        let directories = std::mem::take(&mut unsynced.directories);
        sync_side_by_side(&Vec::from_iter(directories.iter()), &|directory| {
            let synced = self.disk.sync_directory_to_device(directory);
            synced.if_exists().or_fail("cannot sync", directory).map(drop)
        })?;
        if SYNCS_IN_TWO_STEPS {
            self.disk.sync_directory(copy).or_fail("cannot sync", copy)?;
        }
        Ok(())
    }

    fn deferring(&self, handle: Box<dyn DiskFile>, path: &Path) -> Box<dyn DiskFile> {
        let identity = self.disk.identity(path);
        let file = OpenFile { handle: Arc::from(handle), path: path.to_owned(), identity };
        Box::new(DeferringFile { file, unsynced: Arc::clone(&self.unsynced) })
    }
}

impl Unsynced {
    fn add(&mut self, file: &OpenFile) {
        if file.identity.is_some() && self.files.iter().any(|it| it.identity == file.identity) {
            return;
        }
        if self.files.len() == MAX_UNSYNCED_FILES {
            self.sync_files();
        }
        file.handle.start_writeback(0..u64::MAX);
        self.files.push(file.clone());
    }

    fn sync_files(&mut self) {
        self.files.retain(|file| !file.handle.is_removed().unwrap_or(false));
        let synced = sync_side_by_side(&self.files, &|OpenFile { handle, path, .. }| {
            handle.sync_to_device(true).or_fail("cannot sync", path)
        });
        self.files.clear();
        self.failure = self.failure.take().or(synced.err());
    }
}

/// Calls `sync` for each item, in several threads. Each sync waits for a flush of the device, and
/// one flush serves all that wait. Returns one of the failures.
fn sync_side_by_side<T: Sync>(items: &[T], sync: &(dyn Fn(&T) -> Result<()> + Sync)) -> Result<()> {
    let left = Mutex::new(items.iter());
    let failure = OnceLock::new();
    let next = || left.lock().next().filter(|_| failure.get().is_none());
    let work = || {
        while let Some(item) = next() {
            if let Err(error) = sync(item) {
                failure.get_or_init(|| error);
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..items.len().min(MAX_THREADS) {
            let thread = std::thread::Builder::new().name("cairn-backup".to_owned());
            // Fewer threads only take longer.
            if without_signals(|| thread.spawn_scoped(scope, work)).is_err() {
                break;
            }
        }
        work();
    });
    failure.into_inner().map_or(Ok(()), Err)
}

impl Disk for DeferredSyncs {
    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.unsynced.lock().directories.insert(directory.to_owned());
        Ok(())
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn DiskFile>> {
        Ok(self.deferring(self.disk.open(path, access)?, path))
    }

    fn create(&self, path: &Path, size_bytes: u64) -> io::Result<Box<dyn DiskFile>> {
        Ok(self.deferring(self.disk.create(path, size_bytes)?, path))
    }

    // The other calls are passed on.

    fn hold(&self, held: &Arc<Held>) {
        self.disk.hold(held);
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<Entry>> {
        self.disk.list(directory)
    }

    fn names(&self, directory: &Path) -> io::Result<Vec<OsString>> {
        self.disk.names(directory)
    }

    fn find(&self, path: &Path) -> io::Result<Option<Entry>> {
        self.disk.find(path)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.disk.create_directory(directory)
    }

    fn create_inside(&self, directory: &Path) -> io::Result<()> {
        self.disk.create_inside(directory)
    }

    fn create_in_new_store(&self, directory: &Path) -> io::Result<()> {
        self.disk.create_in_new_store(directory)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn unshare(&self, path: &Path) -> io::Result<bool> {
        self.disk.unshare(path)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.link(from, to)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn usage(&self, path: &Path) -> io::Result<DiskUsage> {
        self.disk.usage(path)
    }

    fn is_in_memory(&self, path: &Path) -> bool {
        self.disk.is_in_memory(path)
    }

    fn identity(&self, path: &Path) -> Option<(u64, u64)> {
        self.disk.identity(path)
    }

    fn device(&self, directory: &Path) -> Option<u64> {
        self.disk.device(directory)
    }

    fn superblock_id(&self, directory: &Path) -> Option<u64> {
        self.disk.superblock_id(directory)
    }

    fn ignores_case(&self, path: &Path) -> bool {
        self.disk.ignores_case(path)
    }

    fn modified(&self, path: &Path) -> io::Result<SystemTime> {
        self.disk.modified(path)
    }
}

impl DiskFile for DeferringFile {
    fn sync_all(&self) -> io::Result<()> {
        self.unsynced.lock().add(&self.file);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync_all()
    }

    // The other calls are passed on.

    /// Not deferred, because on some systems the sync of a file does not cover its mapping.
    fn sync_range(&self, region: &Region, range: Range<usize>) -> io::Result<()> {
        self.file.handle.sync_range(region, range)
    }

    fn start_writeback(&self, range: Range<u64>) {
        self.file.handle.start_writeback(range);
    }

    fn map(&self, size_bytes: usize, access: Access) -> io::Result<Region> {
        self.file.handle.map(size_bytes, access)
    }

    fn allocate(&self, offset: u64, length: u64) -> io::Result<()> {
        self.file.handle.allocate(offset, length)
    }

    fn release(&self, range: Range<u64>) -> io::Result<()> {
        self.file.handle.release(range)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        self.file.handle.write_at(bytes, offset)
    }

    fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()> {
        self.file.handle.write_zeros(offset, length)
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.handle.read_at(bytes, offset)
    }

    fn data_ranges(&self, range: Range<u64>) -> io::Result<Vec<Range<u64>>> {
        self.file.handle.data_ranges(range)
    }

    fn touch(&self) -> io::Result<()> {
        self.file.handle.touch()
    }

    fn is_removed(&self) -> io::Result<bool> {
        self.file.handle.is_removed()
    }

    fn length(&self) -> io::Result<Option<u64>> {
        self.file.handle.length()
    }
}
