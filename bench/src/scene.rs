//! The stores that are measured, and their content.

use std::fs;
use std::hint::black_box;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cairnlog::{Message, Store, StoreOptions};

use crate::Result;

/// The topic of every message.
pub(crate) const TOPIC: &str = "bench";
/// Longer than any measurement takes.
pub(crate) const LONG: Duration = Duration::from_secs(120);
/// The distance between two bytes that are touched. At most the size of the smallest page.
const PAGE_BYTES: usize = 4096;
/// The number of characters in a key.
const KEY_BYTES: usize = 12;

/// A small body, and one of a kilobyte.
pub(crate) const SMALL_BODY: usize = 100;
/// See [`SMALL_BODY`].
pub(crate) const LARGE_BODY: usize = 1024;

/// Pseudorandom numbers, the same in every run.
#[derive(Debug, Clone)]
pub(crate) struct Random(u64);

impl Random {
    /// The same seed gives the same numbers.
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    /// A number below `bound`.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) % bound.max(1)
    }
}

/// Makes a body of this size.
pub(crate) fn body(size: usize) -> Vec<u8> {
    let mut random = Random::new(7);
    (0..size).map(|_| random.below(256).try_into().unwrap_or_default()).collect()
}

/// The text of a number. It is written in place, so that the benchmark does not measure memory
/// allocation.
#[derive(Debug, Clone)]
pub(crate) struct Key([u8; KEY_BYTES]);

impl Key {
    /// The key of number 0.
    pub(crate) fn new() -> Self {
        Self([b'0'; KEY_BYTES])
    }

    /// The key of a number.
    pub(crate) fn set(&mut self, number: u64) -> &str {
        let mut rest = number;
        for byte in self.0.iter_mut().rev() {
            *byte = b"0123456789abcdef"[usize::try_from(rest & 15).unwrap_or_default()];
            rest >>= 4;
        }
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

/// The options that all stores in this benchmark have. They compute the CRC of each record. The
/// baselines compute only that of the body, and only if their names say so.
pub(crate) fn options() -> StoreOptions {
    let mut options = StoreOptions::default();
    options.schedule_enable = false;
    options
}

/// A store that can remove its own directory.
#[derive(Debug)]
pub(crate) struct TemporaryStore {
    pub(crate) store: Store,
    path: PathBuf,
}

impl TemporaryStore {
    /// Creates a store that needs about this much memory.
    pub(crate) fn new(path: &Path, options: &StoreOptions, bytes: usize) -> Result<Self> {
        touch_memory(bytes);
        Ok(Self { store: Store::open(path, options)?, path: path.to_path_buf() })
    }

    /// The first file of the log.
    pub(crate) fn log_file(&self) -> PathBuf {
        self.path.join("commitlog").join(format!("{:020}", 0))
    }

    /// The units of a queue of [`TOPIC`].
    pub(crate) fn units(&self, queue_id: i32) -> Result<Vec<u8>> {
        let directory = self.path.join("consumequeue").join(TOPIC).join(queue_id.to_string());
        let mut files = Vec::new();
        for entry in fs::read_dir(directory)? {
            files.push(entry?.path());
        }
        files.sort();
        let mut units = Vec::new();
        for file in files {
            units.extend(fs::read(file)?);
        }
        Ok(units)
    }

    /// Waits until every message can be read.
    pub(crate) fn wait_dispatched(&self) -> Result<()> {
        if self.store.wait_dispatched(self.store.max_offset(), LONG)? {
            Ok(())
        } else {
            Err("records were not dispatched in time".into())
        }
    }

    /// Appends this number of messages with one key each. Waits until they can be read.
    pub(crate) fn fill(&self, count: u64, body: &[u8]) -> Result<()> {
        let queue = self.store.queue(TOPIC, 0)?;
        let mut key = Key::new();
        for number in 0..count {
            let keys = [key.set(number)];
            let message = Message::new(TOPIC, body).tag("new").keys(&keys);
            queue.append(&message.properties(&[("region", "north")]))?;
        }
        self.wait_dispatched()
    }

    /// Closes the store and removes its files.
    pub(crate) fn remove(self) -> Result<()> {
        self.store.close()?;
        drop(self.store);
        Ok(fs::remove_dir_all(&self.path)?)
    }
}

/// Touches as much memory as a store will need. A virtual machine returns free memory to its host.
/// To get it back takes many times as long as an append, and the benchmark would measure that.
pub(crate) fn touch_memory(bytes: usize) {
    let mut memory = vec![0u8; bytes];
    for page in memory.chunks_mut(PAGE_BYTES) {
        if let Some(byte) = page.first_mut() {
            *byte = 1;
        }
    }
    black_box(&memory);
}

/// Does some work and returns how often it did it.
pub(crate) type Pass<'a> = dyn FnMut() -> Result<u64> + 'a;

/// The rates per second of a figure and of its baseline. Both alternate until `turn` is over, so
/// that other work of the machine affects them in the same way.
pub(crate) fn rates(
    turn: Duration,
    figure: &mut Pass<'_>,
    floor: &mut Pass<'_>,
) -> Result<(f64, f64)> {
    let mut done = [0; 2];
    let mut times = [Duration::ZERO; 2];
    loop {
        let started = Instant::now();
        done[1] += floor()?;
        let between = Instant::now();
        done[0] += figure()?;
        times[1] += between - started;
        times[0] += between.elapsed();
        if times[0] >= turn {
            return Ok((per_second(done[0], times[0]), per_second(done[1], times[1])));
        }
    }
}

/// Converts a count and a time to a rate.
pub(crate) fn per_second(count: u64, elapsed: Duration) -> f64 {
    count as f64 / elapsed.as_secs_f64().max(1e-9)
}
