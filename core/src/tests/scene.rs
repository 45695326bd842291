//! A store directory on a disk that can fail, with a clock that the test controls, and functions
//! that compare files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::PATIENCE;
use super::fault_disk::{FaultDisk, TestClock};
use crate::backup::copy::copy_directories;
use crate::checkpoint::{self, Notes};
use crate::opening::Environment;
use crate::sys::disk::{Disk, IfExists, OsDisk};
use crate::{FlushMode, Message, PhysicalOffset, Result, Store, StoreOptions};

/// The size of the log files in these tests.
pub(super) const SEGMENT: u64 = 64 * 1024;

/// A directory and the options for its store. The directory is removed when the scene and all
/// stores from [`Scene::open`] are dropped, in any order.
pub(super) struct Scene {
    directory: Arc<tempfile::TempDir>,
    pub(super) disk: FaultDisk,
    pub(super) clock: Arc<TestClock>,
    pub(super) options: StoreOptions,
    pub(super) boot_id: u64,
}

impl Scene {
    pub(super) fn new(mode: FlushMode) -> Self {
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
        let directory = Arc::new(tempfile::tempdir().unwrap());
        Self {
            disk: FaultDisk::keeping(&directory),
            directory,
            clock: Arc::new(TestClock::new()),
            options,
            boot_id: 1,
        }
    }

    pub(super) fn with_pool(mode: FlushMode, buffers: usize) -> Self {
        let mut scene = Self::new(mode);
        scene.options.transient_store_pool_enable = true;
        scene.options.transient_store_pool_size = buffers;
        scene
    }

    pub(super) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the path of the log file that begins at `start`.
    pub(super) fn file(&self, start: u64) -> PathBuf {
        self.path().join(format!("commitlog/{start:020}"))
    }

    pub(super) fn environment(&self) -> Environment {
        Environment {
            disk: Arc::new(self.disk.clone()),
            clock: self.clock.clone(),
            boot_id: Some(self.boot_id),
            is_manual: false,
        }
    }

    pub(super) fn open(&self) -> Result<Store> {
        Store::open_in(self.path(), &self.options, &self.environment())
    }

    /// Opens the store with the option `shared`, on the clock of the scene and on the real disk.
    /// Drop the store before the scene.
    pub(super) fn open_shared(&self) -> Store {
        let options = self.options.clone().with(|it| it.shared = true);
        Store::open_shared(self.path(), &options, with_clock(&self.clock)).unwrap()
    }

    /// Returns a scene with a copy of the directory as it is now. This is the state after a kill of
    /// the process.
    pub(super) fn copy(&self) -> Self {
        let copy = self.in_new_directory();
        copy_directories(&OsDisk, self.path(), copy.path(), &[""]).unwrap();
        copy
    }

    /// Like [`Self::copy`], but leaves out the socket of a shared store. Removing the socket first
    /// would not help, because the leader makes it again.
    pub(super) fn copy_shared(&self) -> Self {
        let copy = self.in_new_directory();
        for name in OsDisk.names(self.path()).unwrap() {
            let name = name.to_str().unwrap();
            let source = self.path().join(name);
            if source.is_dir() {
                copy_directories(&OsDisk, self.path(), copy.path(), &[name]).unwrap();
            } else if source.is_file() {
                std::fs::copy(source, copy.path().join(name)).if_exists().unwrap();
            }
        }
        copy
    }

    fn in_new_directory(&self) -> Self {
        let directory = Arc::new(tempfile::tempdir().unwrap());
        Self {
            disk: FaultDisk::keeping(&directory),
            directory,
            clock: self.clock.clone(),
            options: self.options.clone(),
            boot_id: self.boot_id,
        }
    }

    /// Changes bytes of the log in its files.
    pub(super) fn overwrite(&self, offset: u64, bytes: &[u8]) {
        use std::os::unix::fs::FileExt;
        let path = self.file(offset / SEGMENT * SEGMENT);
        let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
        file.write_all_at(bytes, offset % SEGMENT).unwrap();
    }

    /// Returns the notes of the store in its checkpoint.
    pub(super) fn notes(&self) -> Notes {
        checkpoint::read(&OsDisk, self.path()).unwrap().unwrap().notes.unwrap()
    }

    /// Removes the checkpoint, so that the next open checks the whole log.
    pub(super) fn remove_checkpoint(&self) {
        std::fs::remove_file(self.path().join("checkpoint")).unwrap();
    }

    /// Returns the bytes of a range within one log file.
    pub(super) fn bytes(&self, range: std::ops::Range<u64>) -> Vec<u8> {
        let start = range.start / SEGMENT * SEGMENT;
        let bytes = std::fs::read(self.file(start)).unwrap();
        bytes[(range.start - start) as usize..(range.end - start) as usize].to_vec()
    }
}

/// Returns all directories (`None`) and files with their bytes, sorted by relative path.
pub(super) fn snapshot(root: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    fn visit(root: &Path, at: &Path, found: &mut BTreeMap<PathBuf, Option<Vec<u8>>>) {
        for entry in std::fs::read_dir(at).unwrap() {
            let path = entry.unwrap().path();
            let relative = path.strip_prefix(root).unwrap().to_path_buf();
            if relative == Path::new("metrics") {
                // An open store counts there what it refuses.
                continue;
            }
            if path.is_dir() {
                found.insert(relative, None);
                visit(root, &path, found);
            } else {
                found.insert(relative, Some(std::fs::read(&path).unwrap()));
            }
        }
    }
    let mut found = BTreeMap::new();
    visit(root, root, &mut found);
    found
}

/// Compares two snapshots of a directory. Panics at the first difference and names it.
#[track_caller]
pub(super) fn assert_unchanged(
    before: &BTreeMap<PathBuf, Option<Vec<u8>>>,
    after: &BTreeMap<PathBuf, Option<Vec<u8>>>,
) {
    let names = |look: &BTreeMap<PathBuf, _>| look.keys().cloned().collect::<Vec<_>>();
    assert_eq!(names(before), names(after));
    for (path, bytes) in before {
        assert!(after[path] == *bytes, "{} changed", path.display());
    }
}

/// Returns the bodies of all messages of a store, in order.
pub(super) fn bodies(store: &Store) -> Vec<Vec<u8>> {
    let scan = store.scan(store.min_offset()).unwrap();
    scan.map(|message| message.unwrap().body().to_vec()).collect()
}

/// Appends `count` messages of `bytes` bytes. Returns their physical offsets.
pub(super) fn fill(store: &Store, count: usize, bytes: usize) -> Vec<PhysicalOffset> {
    let body = vec![b'x'; bytes];
    let append = |_| store.append(&Message::new("t", &body)).unwrap();
    (0..count).map(append).map(|placed| placed.physical_offset).collect()
}

/// Waits until all messages are in their queues.
pub(super) fn wait_for_queues(store: &Store) {
    assert!(store.wait_dispatched(store.max_offset(), PATIENCE).unwrap());
}

/// Waits until `holds` returns true.
#[track_caller]
pub(crate) fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !holds() {
        assert!(begin.elapsed() < PATIENCE, "never: {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Random numbers that depend only on the seed (xorshift).
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) % limit
    }

    /// Takes any seed, also 0. Seeds that differ little give unrelated numbers (SplitMix64).
    pub(super) fn new(seed: u64) -> Self {
        let mut state = seed.wrapping_add(0x9E37_79B9_7F4A_7C15);
        state = (state ^ state >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        state = (state ^ state >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
        // Xorshift never leaves the state 0.
        Self((state ^ state >> 31).max(1))
    }

    /// Begins with [`seed`].
    pub(super) fn seeded() -> Self {
        Self::new(seed())
    }
}

/// The value of `CAIRNLOG_SEED`, or 1. Prints it, so that a failed test shows it.
#[allow(clippy::print_stdout, reason = "a test that fails shows how to repeat it")]
pub(super) fn seed() -> u64 {
    let given = std::env::var("CAIRNLOG_SEED");
    let seed = given.map_or(1, |seed| seed.parse().expect("CAIRNLOG_SEED is a whole number"));
    println!("CAIRNLOG_SEED={seed}");
    seed
}

/// The real disk with a clock of a test.
pub(super) fn with_clock(clock: &Arc<TestClock>) -> Environment {
    Environment { clock: clock.clone(), ..Environment::of_this_machine() }
}
