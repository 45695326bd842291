//! A disk that counts its calls and can make them fail, wait or write too little, and a clock that
//! the test controls.

use std::ffi::OsString;
use std::fmt::Debug;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::sync::{self, Arc, Condvar};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant, SystemTime};

use super::PATIENCE;
use crate::files::clock::Clock;
use crate::sys::disk::{Access, Disk, DiskFile, DiskUsage, Entry, Held, HeldDisk};
use crate::sys::region::Region;
use crate::sys::sync::Mutex;

/// The calls that a test can count and make fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    List,
    CreateDirectory,
    Open,
    Create,
    Remove,
    Rename,
    SyncDirectory,
    SyncFileSystem,
    Usage,
    Modified,
    Map,
    Allocate,
    WriteAt,
    WriteZeros,
    ReadAt,
    DataRanges,
    /// Also counts a sync of a range.
    SyncData,
    SyncAll,
}

/// Which of the matching calls a fault affects. Calls count from the moment when the fault was
/// added.
#[derive(Debug, Clone, Copy)]
pub enum Hits {
    /// Only the nth call of the thread that adds the fault. The first is 1. Threads of the store
    /// neither meet the fault nor count.
    Own(u64),
    /// Only the first call, whichever thread makes it.
    First,
    /// Only the nth call of all threads together. Which call that is can differ between two runs.
    /// So this is for tests that try each number, and whose checks hold for any call.
    Nth(u64),
    /// The nth call and the next one. The first is 1.
    Twice(u64),
    /// The nth call and all later ones. The first is 1.
    From(u64),
}

impl Hits {
    fn hit(self, number: u64) -> bool {
        match self {
            Self::First => number == 1,
            Self::Own(nth) | Self::Nth(nth) => number == nth,
            Self::Twice(nth) => number == nth || number == nth + 1,
            Self::From(first) => number >= first,
        }
    }
}

#[derive(Debug, Clone)]
enum Fault {
    Fail(i32),
    Panic,
    /// A write takes at most this many bytes.
    Short(usize),
    Hold(Arc<Gate>),
    /// A listing leaves out the entry with this name.
    Hide(String),
}

/// The effects of the faults that do not make a call fail.
#[derive(Debug, Default)]
struct Contention {
    /// The largest number of bytes that a write may take.
    max: Option<usize>,
    /// Names that a listing leaves out.
    hidden: Vec<String>,
}

#[derive(Debug)]
struct Rule {
    call: Call,
    path_part: String,
    hits: Hits,
    added_by: ThreadId,
    seen: u64,
    fault: Fault,
}

/// Makes calls wait until a test opens it.
#[derive(Debug, Default)]
pub struct Gate {
    state: sync::Mutex<GateState>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct GateState {
    arrived: u64,
    open: bool,
}

impl Gate {
    /// Waits until a call has arrived at the gate.
    pub fn wait_for_call(&self) {
        assert!(self.wait_until(|state| state.arrived > 0), "no such call was made");
    }

    /// Lets all calls continue, including later ones.
    pub fn open(&self) {
        self.state.lock().unwrap().open = true;
        self.changed.notify_all();
    }

    fn pass(&self) {
        self.state.lock().unwrap().arrived += 1;
        self.changed.notify_all();
        // If a test fails before it opens the gate, the call must end nevertheless.
        self.wait_until(|state| state.open);
    }

    /// Returns false if the time ran out.
    fn wait_until(&self, holds: fn(&GateState) -> bool) -> bool {
        let state = self.state.lock().unwrap();
        let waited = self.changed.wait_timeout_while(state, PATIENCE, |state| !holds(state));
        holds(&waited.unwrap().0)
    }
}

/// A call that was made.
#[derive(Debug, Clone)]
pub struct Made {
    pub call: Call,
    pub path: PathBuf,
    /// The bytes to write, or the range to sync. Empty for a sync of the whole file.
    pub bytes: Range<u64>,
    /// Whether a fault made the call fail.
    pub failed: bool,
    /// The thread that made the call.
    pub by: ThreadId,
}

#[derive(Debug, Default)]
struct Shared {
    disk: HeldDisk,
    rules: Mutex<Vec<Rule>>,
    calls: Mutex<Vec<Made>>,
    /// The reported use of file systems in per cent, by a part of the path. The last match counts.
    use_percent: Mutex<Vec<(String, u64)>>,
    /// Whether the disk says that it ignores letter case.
    ignores_case: AtomicBool,
    /// Whether the disk calls each file data as a whole.
    hides_holes: AtomicBool,
    /// Whether the disk distinguishes a file from its copies.
    identifies_files: AtomicBool,
    /// How often the file system was mounted again.
    remounts: AtomicU64,
    /// Whether it seems that a whole file system can be synced at once.
    syncs_file_systems: AtomicBool,
    /// A temporary directory that must exist as long as anything uses the disk.
    _directory: Option<Arc<dyn Debug + Send + Sync>>,
}

impl Shared {
    /// Counts a call and applies the faults to it.
    fn meet(&self, call: Call, path: &Path) -> io::Result<Contention> {
        self.meet_at(call, path, 0..0)
    }

    /// Like [`Shared::meet`], for a call on a range of a file's bytes.
    fn meet_at(&self, call: Call, path: &Path, bytes: Range<u64>) -> io::Result<Contention> {
        let mut faults = Vec::new();
        let by = thread::current().id();
        for rule in self.rules.lock().iter_mut() {
            let counts = rule.added_by == by || !matches!(rule.hits, Hits::Own(_));
            if counts && rule.call == call && path.to_string_lossy().contains(&rule.path_part) {
                rule.seen += 1;
                if rule.hits.hit(rule.seen) {
                    faults.push(rule.fault.clone());
                }
            }
        }
        let failed = faults.iter().any(|fault| matches!(fault, Fault::Fail(_)));
        self.calls.lock().push(Made { call, path: path.to_path_buf(), bytes, failed, by });
        let mut met = Contention::default();
        for fault in faults {
            match fault {
                Fault::Fail(errno) => return Err(io::Error::from_raw_os_error(errno)),
                Fault::Panic => panic!("on purpose"),
                Fault::Short(bytes) => met.max = Some(bytes),
                Fault::Hold(gate) => gate.pass(),
                Fault::Hide(name) => met.hidden.push(name),
            }
        }
        Ok(met)
    }
}

/// The operating system's disk with faults. Clones share the faults and the counts.
#[derive(Debug, Clone, Default)]
pub struct FaultDisk(Arc<Shared>);

impl FaultDisk {
    /// Returns a disk that keeps a temporary directory until its last store, thread and file are
    /// gone. Otherwise a thread of an open store could create a file while the directory is being
    /// removed, and the directory would stay.
    pub fn keeping(directory: Arc<dyn Debug + Send + Sync>) -> Self {
        Self(Arc::new(Shared { _directory: Some(directory), ..Shared::default() }))
    }

    fn add(&self, call: Call, path_part: &str, hits: Hits, fault: Fault) {
        self.0.rules.lock().push(Rule {
            call,
            path_part: path_part.to_owned(),
            hits,
            added_by: thread::current().id(),
            seen: 0,
            fault,
        });
    }

    /// Makes calls on paths that contain `path_part` fail with an error number.
    pub fn fail(&self, call: Call, path_part: &str, hits: Hits, errno: i32) {
        self.add(call, path_part, hits, Fault::Fail(errno));
    }

    /// Makes calls on paths that contain `path_part` panic.
    pub fn panic_at(&self, call: Call, path_part: &str, hits: Hits) {
        self.add(call, path_part, hits, Fault::Panic);
    }

    /// Makes every write take at most `bytes` bytes.
    pub fn write_short(&self, path_part: &str, bytes: usize) {
        self.write_some_short(path_part, Hits::From(1), bytes);
    }

    /// Makes some writes take at most `bytes` bytes.
    pub fn write_some_short(&self, path_part: &str, hits: Hits, bytes: usize) {
        self.add(Call::WriteAt, path_part, hits, Fault::Short(bytes));
    }

    /// Makes calls wait at the returned gate.
    pub fn hold(&self, call: Call, path_part: &str, hits: Hits) -> Arc<Gate> {
        let gate = Arc::new(Gate::default());
        self.add(call, path_part, hits, Fault::Hold(Arc::clone(&gate)));
        gate
    }

    /// Makes listings leave out the entries with this name.
    pub fn hide(&self, path_part: &str, name: &str, hits: Hits) {
        self.add(Call::List, path_part, hits, Fault::Hide(name.to_owned()));
    }

    /// Sets the reported use of file systems whose paths contain `path_part`.
    pub fn fill_to(&self, path_part: &str, percent: u64) {
        self.0.use_percent.lock().push((path_part.to_owned(), percent));
    }

    /// Makes the disk say that it ignores letter case. It still has a file for each name.
    pub fn ignore_case(&self) {
        self.0.ignores_case.store(true, Ordering::Relaxed);
    }

    /// Makes the disk call each file data as a whole, as gVisor does.
    pub fn hide_holes(&self) {
        self.0.hides_holes.store(true, Ordering::Relaxed);
    }

    /// Gives the file system another id. Before the first call it has none.
    pub fn mount_again(&self) {
        self.0.remounts.fetch_add(1, Ordering::Relaxed);
    }

    /// From now on, a store notices that it is a copy.
    pub fn identify_files(&self) {
        self.0.identifies_files.store(true, Ordering::Relaxed);
    }

    /// From now on, it seems that a whole file system can be synced at once. Such a sync is only
    /// counted.
    pub fn sync_file_systems(&self) {
        self.0.syncs_file_systems.store(true, Ordering::Relaxed);
    }

    /// Removes all faults. A gate that already holds calls must still be opened.
    pub fn clear_faults(&self) {
        self.0.rules.lock().clear();
    }

    /// Forgets all counted calls.
    pub fn forget_calls(&self) {
        self.0.calls.lock().clear();
    }

    /// Returns all calls, in order.
    pub fn made(&self) -> Vec<Made> {
        self.0.calls.lock().clone()
    }

    /// Returns the number of calls.
    pub fn made_count(&self) -> usize {
        self.0.calls.lock().len()
    }

    /// Counts the files, stores and threads that still use the disk, without this clone.
    pub fn users(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }

    /// Returns the paths that contain `path_part`, for each call of this kind, in order.
    pub fn calls(&self, call: Call, path_part: &str) -> Vec<PathBuf> {
        let calls = self.0.calls.lock();
        calls
            .iter()
            .filter(|made| made.call == call && made.path.to_string_lossy().contains(path_part))
            .map(|made| made.path.clone())
            .collect()
    }

    /// Counts the calls of this kind on paths that contain `path_part`.
    pub fn count(&self, call: Call, path_part: &str) -> usize {
        self.calls(call, path_part).len()
    }

    fn wrap(&self, path: &Path, file: Box<dyn DiskFile>) -> Box<dyn DiskFile> {
        Box::new(FaultFile { shared: Arc::clone(&self.0), path: path.to_path_buf(), file })
    }
}

impl Disk for FaultDisk {
    fn hold(&self, held: &Arc<Held>) {
        self.0.disk.hold(held);
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<Entry>> {
        let hidden = self.0.meet(Call::List, directory)?.hidden;
        let shown = |entry: &Entry| hidden.iter().all(|name| *entry.name != **name);
        self.0.disk.list(directory).map(|entries| entries.into_iter().filter(shown).collect())
    }

    fn names(&self, directory: &Path) -> io::Result<Vec<OsString>> {
        self.0.disk.names(directory)
    }

    fn superblock_id(&self, _directory: &Path) -> Option<u64> {
        Some(self.0.remounts.load(Ordering::Relaxed)).filter(|remounts| *remounts > 0)
    }

    fn device(&self, directory: &Path) -> Option<u64> {
        self.0.disk.device(directory)
    }

    fn find(&self, path: &Path) -> io::Result<Option<Entry>> {
        self.0.disk.find(path)
    }

    fn create_directory(&self, directory: &Path) -> io::Result<()> {
        self.0.meet(Call::CreateDirectory, directory)?;
        self.0.disk.create_directory(directory)
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn DiskFile>> {
        self.0.meet(Call::Open, path)?;
        self.0.disk.open(path, access).map(|file| self.wrap(path, file))
    }

    fn create(&self, path: &Path, size_bytes: u64) -> io::Result<Box<dyn DiskFile>> {
        self.0.meet(Call::Create, path)?;
        self.0.disk.create(path, size_bytes).map(|file| self.wrap(path, file))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.meet(Call::Rename, to)?;
        self.0.disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.meet(Call::Remove, path)?;
        self.0.disk.remove(path)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.0.meet(Call::SyncDirectory, directory)?;
        self.0.disk.sync_directory(directory)
    }

    fn can_sync_file_system(&self, _directory: &Path) -> bool {
        self.0.syncs_file_systems.load(Ordering::Relaxed)
    }

    fn sync_file_system(&self, directory: &Path) -> io::Result<()> {
        self.0.meet(Call::SyncFileSystem, directory).map(|_| ())
    }

    fn usage(&self, path: &Path) -> io::Result<DiskUsage> {
        self.0.meet(Call::Usage, path)?;
        let pretended = self.0.use_percent.lock();
        let text = path.to_string_lossy();
        match pretended.iter().rev().find(|(part, _)| text.contains(part)) {
            None => self.0.disk.usage(path),
            Some((_, percent)) => {
                let free = (100 - percent) << 12;
                let free_bytes = free;
                let available_bytes = free;
                Ok(DiskUsage { total_bytes: 100 << 12, free_bytes, available_bytes })
            }
        }
    }

    fn identity(&self, path: &Path) -> Option<(u64, u64)> {
        self.0.identifies_files.load(Ordering::Relaxed).then(|| self.0.disk.identity(path))?
    }

    fn ignores_case(&self, _path: &Path) -> bool {
        self.0.ignores_case.load(Ordering::Relaxed)
    }

    fn modified(&self, path: &Path) -> io::Result<SystemTime> {
        self.0.meet(Call::Modified, path)?;
        self.0.disk.modified(path)
    }
}

#[derive(Debug)]
struct FaultFile {
    shared: Arc<Shared>,
    path: PathBuf,
    file: Box<dyn DiskFile>,
}

impl DiskFile for FaultFile {
    fn map(&self, size_bytes: usize, access: Access) -> io::Result<Region> {
        self.shared.meet(Call::Map, &self.path)?;
        self.file.map(size_bytes, access)
    }

    fn allocate(&self, offset: u64, length: u64) -> io::Result<()> {
        self.shared.meet(Call::Allocate, &self.path)?;
        self.file.allocate(offset, length)
    }

    fn release(&self, range: Range<u64>) -> io::Result<()> {
        self.file.release(range)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        let range = offset..offset + bytes.len() as u64;
        let max = self.shared.meet_at(Call::WriteAt, &self.path, range)?.max;
        let length = max.unwrap_or(bytes.len()).min(bytes.len());
        self.file.write_at(&bytes[..length], offset)
    }

    fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()> {
        let range = offset..offset + length;
        self.shared.meet_at(Call::WriteZeros, &self.path, range)?;
        self.file.write_zeros(offset, length)
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
        self.shared.meet(Call::ReadAt, &self.path)?;
        self.file.read_at(bytes, offset)
    }

    fn length(&self) -> io::Result<Option<u64>> {
        self.file.length()
    }

    fn is_at(&self, path: &Path) -> bool {
        self.file.is_at(path)
    }

    fn data_ranges(&self, range: Range<u64>) -> io::Result<Vec<Range<u64>>> {
        self.shared.meet(Call::DataRanges, &self.path)?;
        if self.shared.hides_holes.load(Ordering::Relaxed) {
            return Ok(vec![range]);
        }
        self.file.data_ranges(range)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.shared.meet(Call::SyncData, &self.path)?;
        self.file.sync_data()
    }

    fn sync_range(&self, region: &Region, range: Range<usize>) -> io::Result<()> {
        let bytes = range.start as u64..range.end as u64;
        self.shared.meet_at(Call::SyncData, &self.path, bytes)?;
        self.file.sync_range(region, range)
    }

    fn sync_all(&self) -> io::Result<()> {
        self.shared.meet(Call::SyncAll, &self.path)?;
        self.file.sync_all()
    }
}

/// A clock that moves only when the test moves it.
#[derive(Debug)]
pub struct TestClock {
    wall_ms: AtomicI64,
    monotonic_ms: AtomicU64,
    steady_ms: AtomicU64,
    local_hour: AtomicU32,
    now: Mutex<Instant>,
}

impl TestClock {
    /// A clock that shows a fixed time.
    pub fn new() -> Self {
        Self {
            wall_ms: AtomicI64::new(1_700_000_000_000),
            monotonic_ms: AtomicU64::new(1000),
            steady_ms: AtomicU64::new(5000),
            local_hour: AtomicU32::new(12),
            now: Mutex::new(Instant::now()),
        }
    }

    /// Advances the wall clock together with real time. A negative value only sets the wall clock
    /// back.
    pub fn advance_wall_and_steady(&self, by_ms: i64) {
        self.set_wall_by(by_ms);
        self.steady_ms.fetch_add(u64::try_from(by_ms).unwrap_or(0), Ordering::SeqCst);
    }

    /// Sets the wall clock to another time. No real time passes.
    pub fn set_wall_by(&self, by_ms: i64) {
        self.wall_ms.fetch_add(by_ms, Ordering::SeqCst);
    }

    /// Goes back in time, so that a test can begin again with another copy of a store.
    pub fn go_back(&self, by_ms: i64) {
        self.set_wall_by(-by_ms);
        self.steady_ms.fetch_sub(u64::try_from(by_ms).unwrap(), Ordering::SeqCst);
    }

    /// Sets the local hour. It does not depend on the other clocks.
    pub fn set_local_hour(&self, hour: u32) {
        self.local_hour.store(hour, Ordering::SeqCst);
    }

    /// Advances the monotonic clock, and with it the time of consumer groups. This wakes no thread.
    /// A thread that waits for a timeout sleeps for the time that was left when it last looked.
    pub fn advance_monotonic(&self, by_ms: u64) {
        self.monotonic_ms.fetch_add(by_ms, Ordering::SeqCst);
        *self.now.lock() += Duration::from_millis(by_ms);
    }
}

impl Clock for TestClock {
    fn wall_ms(&self) -> i64 {
        self.wall_ms.load(Ordering::SeqCst)
    }

    fn monotonic_ms(&self) -> u64 {
        self.monotonic_ms.load(Ordering::SeqCst)
    }

    fn steady_ms(&self) -> u64 {
        self.steady_ms.load(Ordering::SeqCst)
    }

    fn now(&self) -> Instant {
        *self.now.lock()
    }

    fn real_time(&self, time: Instant) -> Instant {
        Instant::now() + time.saturating_duration_since(self.now())
    }

    fn local_hour(&self) -> Option<u32> {
        Some(self.local_hour.load(Ordering::SeqCst))
    }
}
