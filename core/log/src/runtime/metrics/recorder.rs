//! The counters of an open store, in its file `metrics`.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::histogram::{BUCKETS, Histogram, bucket_of};
use super::minutes::{self, AttemptEnd, JobsInMinute};
use super::{Dispatched, Metrics};
use crate::runtime::error::{Error, Result};
use crate::sys::disk::{Access, Disk, IfExists};
use crate::sys::region::{PAGE_BYTES, Region};
use crate::sys::words::{SharedSignal, Words, load_shared};
use crate::sys::{Moment, coarse_monotonic_ms};
use crate::types::status::Status;

/// The name of the file in the store's directory. RocketMQ does not know it, and nothing is lost
/// without it.
pub(super) const METRICS_FILE: &str = "metrics";
const FILE_BYTES: u64 = 2 * PAGE_BYTES;
const WORDS: usize = FILE_BYTES as usize / 8;
/// The first word of the file. Its bytes are in the order of the machine, as all words are.
const MAGIC: u64 = u64::from_be_bytes(*b"CAIRNMT1");

/// The positions of words in the file.
mod at {
    pub(super) const MAGIC: usize = 0;
    pub(super) const MESSAGES: usize = 1;
    pub(super) const BYTES: usize = 2;
    pub(super) const REFUSED: usize = 3;
    /// Signals new messages to readers in other processes.
    pub(super) const SIGNAL: usize = 4;
    /// See [`Dispatched`](super::Dispatched). Versions before 0.7.0 count messages here.
    pub(super) const DISPATCHED: usize = 5;
    /// The code of the status that has raised the fence, or zero. The upper half has the code with
    /// all bits inverted, so that damage rarely fails a tail. Versions before 0.8.0 leave it 0.
    pub(super) const FENCED: usize = 6;
    /// One more than the physical offset up to which tails may read. Zero for no limit.
    pub(super) const TAIL_LIMIT: usize = 7;
    /// 1 if the writer counts the jobs of each minute. Versions before 0.4.0 leave it 0.
    pub(super) const HAS_MINUTES: usize = 8;
    /// The device and the reserved bytes of two log files. Versions before 0.5.0 leave them 0.
    pub(super) const RESERVES: [[usize; 2]; 2] = [[9, 10], [11, 12]];
    /// The word [`TAIL_LIMIT`] with all bits inverted, so that damage rarely lowers both. Versions
    /// before 0.6.0 leave this word 0, and the next two.
    pub(super) const INVERTED_TAIL_LIMIT: usize = 13;
    /// One more than the physical offset that the log cannot have passed, while tails have a limit.
    pub(super) const WRITE_END: usize = 14;
    /// A physical offset before which all writes to the log are complete.
    pub(super) const COMMITTED: usize = 15;
    /// The histograms. Each has its highest value, and then its counts.
    pub(super) const HISTOGRAMS: usize = 16;
    /// The durable offset, in each flush mode. Versions before 0.6.0 leave it 0, and the next word.
    pub(super) const DURABLE: usize = MINUTES - 2;
    /// The word [`DURABLE`] with all bits inverted, so that damage rarely raises both.
    pub(super) const INVERTED_DURABLE: usize = MINUTES - 1;
    /// The jobs of each minute. They fill the end of the file, and an opening keeps them.
    pub(super) const MINUTES: usize = super::WORDS - super::minutes::WORDS;
}

/// What a histogram counts, in the order of the file.
#[derive(Debug, Clone, Copy)]
pub enum Measured {
    Append,
    LockWait,
    Sync,
    GroupSize,
    DispatchLag,
    ConsumerLag,
}

impl Measured {
    const COUNT: usize = Self::ConsumerLag as usize + 1;

    /// The position of the highest value.
    const fn at(self) -> usize {
        at::HISTOGRAMS + self as usize * (1 + BUCKETS)
    }
}

const _: () = assert!(
    at::HISTOGRAMS + Measured::COUNT * (1 + BUCKETS) <= at::DURABLE,
    "the histograms fit into the file"
);

/// One append in so many is measured, in a store that waits for no sync.
const SAMPLED: u64 = 16;
/// How long a reader in another process counts as waiting after a signal has woken one.
const AWAITED_MS: u64 = 200;

/// The counters of an open store.
#[derive(Debug)]
pub struct Recorder {
    words: Words<WORDS>,
    /// Until when readers in other processes count as waiting, in milliseconds of the monotonic
    /// clock.
    awaited_until: AtomicU64,
    /// The number of messages at the last measured append.
    measured_messages: AtomicU64,
}

impl Recorder {
    /// Makes the file. If that fails, other processes cannot read the counters, but the store works
    /// all the same.
    pub fn new(disk: &dyn Disk, store_path: &Path) -> Result<Self> {
        let path = store_path.join(METRICS_FILE);
        let region = Self::map(disk, &path).or_else(|error| {
            tracing::debug!(%error, ?path, "other processes cannot read the metrics");
            Region::anonymous(FILE_BYTES as usize)
        });
        let region = region.map_err(|source| Error::io("cannot map memory", source))?;
        let too_short = || Error::new(Status::Internal, "the memory for metrics is too short");
        let words = Words::new(region).ok_or_else(too_short)?;
        let recorder =
            Self { words, awaited_until: AtomicU64::new(0), measured_messages: AtomicU64::new(0) };
        recorder.words[at::HAS_MINUTES].store(1, Ordering::Relaxed);
        recorder.words[at::MAGIC].store(MAGIC, Ordering::Release);
        // The first call takes a while.
        Moment::now().elapsed_ns();
        Ok(recorder)
    }

    /// Readers may still have the file of an earlier opening mapped, so it is used again.
    fn map(disk: &dyn Disk, path: &Path) -> std::io::Result<Region> {
        let file = match disk.open(path, Access::Write).if_exists()? {
            Some(file) => file,
            None => disk.create(path, FILE_BYTES)?,
        };
        let mut content = disk.read_whole(path, FILE_BYTES as usize).unwrap_or_default();
        content.resize(FILE_BYTES as usize, 0);
        content[..at::MINUTES * size_of::<u64>()].fill(0);
        // On a full disk this fails. Without it, an access to the memory would.
        file.write_all_at(&content, 0)?;
        file.map(FILE_BYTES as usize, Access::Write)
    }

    /// Counts a value so many times.
    #[inline]
    pub fn measured(&self, what: Measured, value: u64, times: u64) {
        self.words[what.at() + 1 + bucket_of(value)].fetch_add(times, Ordering::Relaxed);
        if value > self.words[what.at()].load(Ordering::Relaxed) {
            self.words[what.at()].fetch_max(value, Ordering::Relaxed);
        }
    }

    /// Counts an append of messages. The caller holds the append lock, so this needs no atomic
    /// read-modify-write.
    #[inline(always)]
    pub fn appended(&self, messages: u64, bytes: u64) {
        for (at, amount) in [(at::MESSAGES, messages), (at::BYTES, bytes)] {
            let word = &self.words[at];
            word.store(word.load(Ordering::Relaxed).wrapping_add(amount), Ordering::Relaxed);
        }
    }

    /// Whether to measure the next append of a store that waits for no sync.
    #[inline(always)]
    pub(crate) fn is_sampled(&self) -> bool {
        self.messages().is_multiple_of(SAMPLED)
    }

    /// Counts all messages since the last measured append as if each had taken this time.
    pub(crate) fn append_took(&self, ns: u64) {
        let messages = self.messages();
        let before = self.measured_messages.swap(messages, Ordering::Relaxed);
        self.measured(Measured::Append, ns, messages.saturating_sub(before));
    }

    /// The number of messages that were appended.
    #[inline(always)]
    pub fn messages(&self) -> u64 {
        self.words[at::MESSAGES].load(Ordering::Relaxed)
    }

    /// The number of appends that stored nothing.
    pub(crate) fn refused_count(&self) -> u64 {
        self.words[at::REFUSED].load(Ordering::Relaxed)
    }

    /// Counts an append that stored nothing.
    pub(crate) fn refused(&self) {
        self.words[at::REFUSED].fetch_add(1, Ordering::Relaxed);
    }

    /// Counts attempts of jobs that have ended now.
    pub fn attempts_ended(&self, end: AttemptEnd, count: u64, now_ms: i64) {
        minutes::add(&self.words[at::MINUTES + minutes::position(end, now_ms)], count, now_ms);
    }

    /// Shows other processes why the store refuses writes.
    pub(crate) fn fenced(&self, cause: Status) {
        let code = cause.code().cast_unsigned();
        self.words[at::FENCED].store(u64::from(!code) << 32 | u64::from(code), Ordering::Relaxed);
    }

    /// Shows other processes the device and the reserved bytes of two log files.
    pub(crate) fn show_reserves(&self, reserves: [[u64; 2]; 2]) {
        for (at, value) in at::RESERVES.as_flattened().iter().zip(reserves.as_flattened()) {
            // A store would make the page dirty, also in an idle store.
            if self.words[*at].load(Ordering::Relaxed) != *value {
                self.words[*at].store(*value, Ordering::Relaxed);
            }
        }
    }

    /// Lets tails in other processes read only up to this physical offset, or all of the log.
    pub(crate) fn limit_tails(&self, end: Option<u64>) {
        let word = end.map_or(0, |end| end + 1);
        self.words[at::TAIL_LIMIT].store(word, Ordering::Release);
        self.words[at::INVERTED_TAIL_LIMIT].store(!word, Ordering::Release);
    }

    /// Shows other processes how far the log is durable.
    pub(crate) fn show_durable(&self, end: u64) {
        self.words[at::DURABLE].store(end, Ordering::Release);
        self.words[at::INVERTED_DURABLE].store(!end, Ordering::Release);
    }

    /// Call this before the log is written up to `end`. A reader that finds a longer log then knows
    /// that the file is out of date. A writer that does not limit tails can leave it out.
    #[inline(always)]
    pub(crate) fn show_write_end(&self, end: u64) {
        self.words[at::WRITE_END].store(end + 1, Ordering::Release);
    }

    /// Shows other processes that all writes to the log before `end` are complete.
    #[inline(always)]
    pub(super) fn show_committed(&self, end: u64) {
        self.words[at::COMMITTED].store(end, Ordering::Release);
    }

    /// Shows other processes how far queues and key index are written.
    pub fn show_dispatched(&self, dispatched: Dispatched) {
        self.words[at::DISPATCHED].store(dispatched.0, Ordering::Release);
    }

    /// Wakes the readers in other processes. Call this after they can read new messages.
    pub fn wake_remote_readers(&self) {
        if self.words.signal(at::SIGNAL) {
            let until = coarse_monotonic_ms().map_or(0, |now| now + AWAITED_MS);
            self.awaited_until.store(until, Ordering::Relaxed);
        }
    }

    /// Whether readers in other processes have waited lately.
    pub fn has_remote_reader(&self) -> bool {
        let until = self.awaited_until.load(Ordering::Relaxed);
        until > 0 && coarse_monotonic_ms().is_some_and(|now| now < until)
    }

    /// Ends the use of the file. The counters can still be read in this process.
    pub fn leave_file(&self) {
        self.words.leave_file();
    }

    /// Copies the counters.
    pub fn read(&self) -> Metrics {
        metrics(|at| self.words[at].load(Ordering::Relaxed))
    }
}

/// Lets a reader wait for messages that another process writes.
#[derive(Debug)]
pub struct RemoteWriter(Region);

impl RemoteWriter {
    /// `None` if the store has no such file.
    pub fn find(disk: &dyn Disk, store_path: &Path) -> Option<Self> {
        let file = disk.open(&store_path.join(METRICS_FILE), Access::Read).ok()?;
        let is_whole = file.length().is_ok_and(|length| length == Some(FILE_BYTES));
        let region = is_whole.then(|| file.map(FILE_BYTES as usize, Access::Read));
        region?.ok().map(Self)
    }

    /// The physical offset up to which tails may read. `None` if the writer sets no limit. If its
    /// two words differ, the higher limit counts, because damage must not hide messages.
    pub(crate) fn tail_limit(&self) -> Option<u64> {
        let limit = self.word(at::TAIL_LIMIT).checked_sub(1)?;
        match self.word(at::INVERTED_TAIL_LIMIT) {
            0 => Some(limit),
            inverted => Some(limit.max((!inverted).checked_sub(1)?)),
        }
    }

    /// Whether both words of the limit agree. They do not after damage, or a version before 0.6.0.
    pub(crate) fn has_intact_limit(&self) -> bool {
        self.word(at::TAIL_LIMIT) == !self.word(at::INVERTED_TAIL_LIMIT)
    }

    /// Whether the log has grown to `log_end` without this file. Only a file with a
    /// [limit](Self::tail_limit) can tell.
    pub(crate) fn is_older_than(&self, log_end: u64) -> bool {
        self.word(at::WRITE_END).checked_sub(1).is_some_and(|end| end < log_end)
    }

    /// A physical offset before which all writes to the log are complete.
    pub(crate) fn committed(&self) -> u64 {
        self.word(at::COMMITTED)
    }

    /// Whether the writer has begun to write records after `log_end`, also to a buffer.
    pub(crate) fn has_more_than(&self, log_end: u64) -> bool {
        self.committed().max(self.word(at::WRITE_END).saturating_sub(1)) > log_end
    }

    pub(crate) fn dispatched(&self) -> Dispatched {
        Dispatched(self.word(at::DISPATCHED))
    }

    /// A physical offset up to which the log is durable. If its two words differ, the lower one
    /// counts, because damage must not make a message look durable.
    pub(crate) fn durable(&self) -> u64 {
        match self.word(at::INVERTED_DURABLE) {
            0 => 0,
            inverted => self.word(at::DURABLE).min(!inverted),
        }
    }

    /// The status of the failure after which the writer refuses writes.
    pub(crate) fn fenced(&self) -> Option<Status> {
        let word = self.word(at::FENCED);
        cause_of_fence(word).filter(|_| (word >> 32) as u32 == !(word as u32))
    }

    /// Zero if the file has other content than metrics.
    fn word(&self, at: usize) -> u64 {
        let is_metrics = load_shared(&self.0, at::MAGIC) == Some(MAGIC);
        load_shared(&self.0, at).filter(|_| is_metrics).unwrap_or(0)
    }

    /// How many signals the writer has sent.
    pub fn signals(&self) -> u32 {
        SharedSignal::new(&self.0, at::SIGNAL).map_or(0, |signal| signal.count())
    }

    /// Waits until the writer has sent more signals than `seen`, or until `limit` has passed.
    pub fn wait(&self, seen: u32, limit: Duration) {
        match SharedSignal::new(&self.0, at::SIGNAL) {
            Some(signal) => signal.wait(seen, limit),
            None => std::thread::sleep(limit),
        }
    }
}

/// Whether a file is one of this kind. After a power failure, it may have only zeros.
pub(crate) fn is_metrics(content: &[u8]) -> bool {
    content.starts_with(&MAGIC.to_ne_bytes()) || content.starts_with(&[0; size_of::<u64>()])
}

/// Reads the counters that the last writer of a store left or still changes. `None` if it had no
/// such file.
pub fn read_file(disk: &dyn Disk, store_path: &Path) -> Result<Option<Metrics>> {
    Ok(read_words(disk, store_path)?.map(metrics))
}

/// Reads what [`Recorder::show_reserves`] shows.
pub(crate) fn read_reserves(disk: &dyn Disk, store_path: &Path) -> Result<[[u64; 2]; 2]> {
    let word = read_words(disk, store_path)?;
    Ok(word.map(|word| at::RESERVES.map(|entry| entry.map(&word))).unwrap_or_default())
}

/// Reads the jobs of the last minutes. `None` if the last writer of a store has not counted them.
pub fn read_minutes(
    disk: &dyn Disk,
    store_path: &Path,
    now_ms: i64,
) -> Result<Option<Vec<JobsInMinute>>> {
    let word = read_words(disk, store_path)?.filter(|word| word(at::HAS_MINUTES) == 1);
    Ok(word.map(|word| minutes::read(|position| word(at::MINUTES + position), now_ms)))
}

/// Returns a function that gives the word at a position.
fn read_words(disk: &dyn Disk, store_path: &Path) -> Result<Option<impl Fn(usize) -> u64>> {
    let path = store_path.join(METRICS_FILE);
    let bytes = disk.read_whole(&path, FILE_BYTES as usize).if_exists();
    let bytes = bytes.map_err(|source| Error::io("cannot read", source).at_path(&path))?;
    let bytes = bytes.unwrap_or_default();
    let word =
        move |at: usize| bytes.as_chunks().0.get(at).map_or(0, |word| u64::from_ne_bytes(*word));
    Ok((word(at::MAGIC) == MAGIC).then_some(word))
}

fn cause_of_fence(word: u64) -> Option<Status> {
    Status::from_code(word as i32).filter(|cause| cause.code() != 0)
}

fn metrics(word: impl Fn(usize) -> u64) -> Metrics {
    let histogram = |what: Measured| Histogram {
        max: word(what.at()),
        counts: std::array::from_fn(|bucket| word(what.at() + 1 + bucket)),
    };
    Metrics {
        append: histogram(Measured::Append),
        lock_wait: histogram(Measured::LockWait),
        sync: histogram(Measured::Sync),
        group_size: histogram(Measured::GroupSize),
        dispatch_lag: histogram(Measured::DispatchLag),
        consumer_lag: histogram(Measured::ConsumerLag),
        messages: word(at::MESSAGES),
        bytes: word(at::BYTES),
        refused: word(at::REFUSED),
        fenced: cause_of_fence(word(at::FENCED)),
        skipped_bytes: 0,
        follower_lag_bytes: Vec::new(),
    }
}
