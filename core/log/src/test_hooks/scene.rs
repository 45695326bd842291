//! A store directory on a disk that can fail, with a clock that the test controls.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::PATIENCE;
use super::directories::copy_if_present;
use super::fault_disk::{FaultDisk, TestClock};
use crate::checkpoint::{self, Notes};
use crate::opening::Environment;
use crate::sys::disk::OsDisk;
use crate::{FlushMode, Result, StoreOptions};

/// The size of the log files in these tests.
pub const SEGMENT: u64 = 64 * 1024;

/// The type that a [`Scene`] opens: the log, or a store of the engine.
pub trait Tested: Sized {
    /// Removes the directory when it is dropped. The tests provide this type, so that the crate
    /// itself does not depend on `tempfile`.
    type Directory: AsRef<Path> + Debug + Send + Sync + 'static;

    fn new_directory() -> Self::Directory;

    fn open_in(path: &Path, options: &StoreOptions, environment: &Environment) -> Result<Self>;
}

/// A directory and the options for its store. The directory is removed when the scene and all
/// stores from [`Scene::open`] are dropped, in any order.
pub struct Scene<T: Tested> {
    directory: Arc<T::Directory>,
    pub disk: FaultDisk,
    pub clock: Arc<TestClock>,
    pub options: StoreOptions,
    pub boot_id: u64,
}

impl<T: Tested> Scene<T> {
    pub fn new(mode: FlushMode) -> Self {
        let options = StoreOptions::default().with(|it| {
            it.segment_size_bytes = SEGMENT;
            it.flush_mode = mode;
            // The store flushes and commits only if a test asks for it.
            it.flush_interval_ms = 3_600_000;
            it.commit_interval_ms = 3_600_000;
            it.wake_commit_when_append = false;
            // Appends do not time out on a slow machine.
            it.sync_flush_timeout_ms = PATIENCE.as_millis() as u64;
            // Small files make it fast to copy and compare directories.
            it.consume_queue_file_size_bytes = 20_000;
            it.max_hash_slot_num = 100;
            it.max_index_num = 1000;
            // RocketMQ's records have no such CRC, so recovery must find torn records without it.
            it.append_record_crc = false;
        });
        let directory = Arc::new(T::new_directory());
        Self {
            disk: FaultDisk::keeping(directory.clone()),
            directory,
            clock: Arc::new(TestClock::new()),
            options,
            boot_id: 1,
        }
    }

    pub fn with_pool(mode: FlushMode, buffers: usize) -> Self {
        let mut scene = Self::new(mode);
        scene.options.transient_store_pool_enable = true;
        scene.options.transient_store_pool_size = buffers;
        scene
    }

    pub fn path(&self) -> &Path {
        (*self.directory).as_ref()
    }

    /// Returns the path of the log file that begins at `start`.
    pub fn file(&self, start: u64) -> PathBuf {
        self.path().join(format!("commitlog/{start:020}"))
    }

    pub fn environment(&self) -> Environment {
        Environment {
            disk: Arc::new(self.disk.clone()),
            clock: self.clock.clone(),
            boot_id: Some(self.boot_id),
            is_manual: false,
        }
    }

    pub fn open(&self) -> Result<T> {
        T::open_in(self.path(), &self.options, &self.environment())
    }

    /// Returns a scene with a copy of the directory as it is now. This is the state after a kill of
    /// the process.
    pub fn copy(&self) -> Self {
        let copy = self.in_new_directory();
        copy_if_present(self.path(), copy.path());
        copy
    }

    fn in_new_directory(&self) -> Self {
        let directory = Arc::new(T::new_directory());
        Self {
            disk: FaultDisk::keeping(directory.clone()),
            directory,
            clock: self.clock.clone(),
            options: self.options.clone(),
            boot_id: self.boot_id,
        }
    }

    /// Changes bytes of the log in its files.
    pub fn overwrite(&self, offset: u64, bytes: &[u8]) {
        use std::os::unix::fs::FileExt;
        let path = self.file(offset / SEGMENT * SEGMENT);
        let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
        file.write_all_at(bytes, offset % SEGMENT).unwrap();
    }

    /// Returns the notes of the store in its checkpoint.
    pub fn notes(&self) -> Notes {
        checkpoint::read(&OsDisk, self.path()).unwrap().unwrap().notes.unwrap()
    }

    /// Removes the checkpoint, so that the next open checks the whole log.
    pub fn remove_checkpoint(&self) {
        std::fs::remove_file(self.path().join("checkpoint")).unwrap();
    }

    /// Returns the bytes of a range within one log file.
    pub fn bytes(&self, range: std::ops::Range<u64>) -> Vec<u8> {
        let start = range.start / SEGMENT * SEGMENT;
        let bytes = std::fs::read(self.file(start)).unwrap();
        bytes[(range.start - start) as usize..(range.end - start) as usize].to_vec()
    }
}
