//! A cache of open queue files, with a limit on their number.
//!
//! All stores and readers of a process share one limit: half of the file descriptors that the
//! process may have. The other half is for log files and for the program itself.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use crate::collections::OrderedMap;
use crate::sys::ProcessLocal;
use crate::sys::descriptor_limit;
use crate::sys::disk::{Access, Disk, DiskFile};
use crate::sys::errors::is_descriptor_limit;
use crate::sys::sync::Mutex;

/// Identifies a queue file: the queue's serial number in this process, and the byte offset at which
/// the file begins.
pub(super) type FileKey = (u64, u64);

#[derive(Debug)]
struct OpenFile {
    file: Arc<dyn DiskFile>,
    last_use: u64,
}

#[derive(Debug, Default)]
struct OpenFiles {
    files: OrderedMap<FileKey, OpenFile>,
    uses: u64,
    is_closed: bool,
}

impl OpenFiles {
    /// Closes the least recently used files until `count` are left.
    fn shrink_to(&mut self, count: usize) {
        let Some(last_gone) = self.files.len().checked_sub(count + 1) else {
            return;
        };
        let mut uses: Vec<u64> = self.files.values().map(|file| file.last_use).collect();
        let (_, &mut newest_gone, _) = uses.select_nth_unstable(last_gone);
        self.files.retain(|_, file| file.last_use > newest_gone);
    }
}

static CACHES: ProcessLocal<Mutex<Vec<Weak<Mutex<OpenFiles>>>>> = ProcessLocal::new();

/// The number of files that each cache may keep open if the process has this many caches.
fn share(caches: usize) -> usize {
    (descriptor_limit() / 2 / caches.max(1)).max(1)
}

/// The most recently used files of a store's queues. Queue files are not mapped, and only these
/// stay open. So ten thousand queues need memory only for their positions.
#[derive(Debug)]
pub(super) struct HandleCache {
    access: Access,
    max_open: usize,
    open: Arc<Mutex<OpenFiles>>,
}

impl HandleCache {
    /// Creates a cache. The other caches of the process shrink to make room for it.
    pub(super) fn new(access: Access, max_open: usize) -> Self {
        let open = Arc::default();
        let mut caches = CACHES.get().lock();
        caches.push(Arc::downgrade(&open));
        let share = share(caches.len());
        for other in caches.iter().filter_map(Weak::upgrade) {
            // A cache that is locked shrinks when it opens its next file.
            if let Some(mut other) = other.try_lock() {
                other.shrink_to(share);
            }
        }
        Self { access, max_open, open }
    }

    /// The file, which is opened if necessary. Calls `path` only in that case.
    #[inline]
    pub(super) fn get(
        &self,
        disk: &dyn Disk,
        key: FileKey,
        path: impl FnOnce() -> PathBuf,
    ) -> io::Result<Arc<dyn DiskFile>> {
        let mut open = self.open.lock();
        open.uses += 1;
        let now = open.uses;
        if let Some(known) = open.files.get_mut(&key) {
            known.last_use = now;
            return Ok(Arc::clone(&known.file));
        }
        let path = path();
        let file = match disk.open(&path, self.access) {
            Err(error) if is_descriptor_limit(&error) => {
                open.files.clear();
                disk.open(&path, self.access)?
            }
            other => other?,
        };
        let file: Arc<dyn DiskFile> = file.into();
        self.keep(&mut open, key, Arc::clone(&file));
        Ok(file)
    }

    /// Adds a file that was just created.
    pub(super) fn insert(&self, key: FileKey, file: Arc<dyn DiskFile>) {
        let mut open = self.open.lock();
        open.uses += 1;
        self.keep(&mut open, key, file);
    }

    /// The file, if it is open.
    pub(super) fn find(&self, key: FileKey) -> Option<Arc<dyn DiskFile>> {
        self.open.lock().files.get(&key).map(|known| Arc::clone(&known.file))
    }

    pub(super) fn forget(&self, key: FileKey) {
        self.open.lock().files.remove(&key);
    }

    pub(super) fn forget_all(&self) {
        self.open.lock().files.clear();
    }

    /// Closes all files. A read that is still running can open its file, but it is not kept open.
    pub(super) fn close(&self) {
        let mut open = self.open.lock();
        open.is_closed = true;
        open.files.clear();
    }

    fn keep(&self, open: &mut OpenFiles, key: FileKey, file: Arc<dyn DiskFile>) {
        if open.is_closed {
            return;
        }
        let max = self.max_open.min(share(CACHES.get().lock().len()));
        if open.files.len() >= max {
            // Closes several files at once, so that this search is not needed for every file.
            open.shrink_to(max - max.div_ceil(8));
        }
        let last_use = open.uses;
        open.files.insert(key, OpenFile { file, last_use });
    }
}

impl Drop for HandleCache {
    fn drop(&mut self) {
        CACHES.get().lock().retain(|cache| !std::ptr::eq(cache.as_ptr(), Arc::as_ptr(&self.open)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::disk::OsDisk;

    #[test]
    fn what_was_used_last_stays_open() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        std::fs::write(&path, b"x").unwrap();
        let named = || path.clone();
        let cache = HandleCache::new(Access::Read, 8);
        for number in 0..100 {
            cache.get(&OsDisk, (number, 0), named).unwrap();
            cache.get(&OsDisk, (0, 0), named).unwrap();
            assert!(cache.open.lock().files.len() <= 8);
        }
        std::fs::remove_file(&path).unwrap();
        assert!(cache.get(&OsDisk, (0, 0), named).is_ok(), "the file in use was closed");
        assert!(cache.get(&OsDisk, (1, 0), named).is_err());
        cache.forget((0, 0));
        assert!(cache.get(&OsDisk, (0, 0), named).is_err());
    }

    #[test]
    fn a_read_after_closing_leaves_no_file_open() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let cache = HandleCache::new(Access::Read, 8);
        cache.close();
        let opened = cache.get(&OsDisk, (0, 0), || file.path().to_owned()).unwrap();
        assert_eq!(Arc::strong_count(&opened), 1);
    }
}
