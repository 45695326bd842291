//! Measures the raw limit of the machine, without a store.

use std::fs::{File, OpenOptions};
use std::hint::black_box;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Instant;

use memmap2::MmapMut;

use super::load::body;
use super::synced_floor::SyncedFloor;
use super::{Rate, TimeSlice};
use crate::arguments::{Bench, Flush};
use crate::failure::Failure;
use crate::sys::files::reserve;
use crate::threads;

/// The size of the mapped file for all threads together. It is larger than the processor's caches.
const MAPPED_BYTES: usize = 256 << 20;
/// The number of copies between two readings of the clock.
const COPIES_PER_CLOCK_READING: u64 = 64;

/// Measures the limit for one flush mode.
pub(crate) enum Floor {
    /// Copies records and their CRC into a mapped file whose pages were all touched.
    Mapped(MappedFloor),
    /// Writes and syncs groups of records, in the file with this path.
    Synced(SyncedFloor, PathBuf),
}

impl Floor {
    pub(crate) fn new(command: &Bench, record_bytes: usize, path: &Path) -> Result<Self, Failure> {
        let record = body(record_bytes);
        let made = match command.mode {
            Flush::Async => MappedFloor::new(path, record, command).map(Self::Mapped),
            Flush::Sync => new_file(path)
                .and_then(|file| SyncedFloor::new(file, record, command.threads, command.inflight))
                .map(|floor| Self::Synced(floor, path.to_path_buf())),
        };
        made.map_err(|error| cannot(path, &error))
    }

    /// A baseline of durable appends for one slice, which leaves no file behind.
    pub(crate) fn growing(
        command: &Bench,
        record_bytes: usize,
        path: &Path,
    ) -> Result<Self, Failure> {
        let made = new_file(path).and_then(|file| {
            std::fs::remove_file(path)?;
            SyncedFloor::growing(file, body(record_bytes), command.threads, command.inflight)
        });
        made.map(|floor| Self::Synced(floor, path.to_path_buf()))
            .map_err(|error| cannot(path, &error))
    }

    /// Measures until the slice is over.
    pub(crate) fn run(&mut self, slice: TimeSlice) -> Result<Rate, Failure> {
        match self {
            Self::Mapped(floor) => floor.run(slice),
            Self::Synced(floor, path) => floor.run(slice).map_err(|error| cannot(path, &error)),
        }
    }
}

fn cannot(path: &Path, error: &io::Error) -> Failure {
    Failure::failed(format!("cannot measure with {}", path.display()), error)
}

fn new_file(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).create_new(true).open(path)
}

/// See [`Floor::Mapped`].
pub(crate) struct MappedFloor {
    mapping: MmapMut,
    /// Where each thread writes its next record, in its part of the memory.
    next: Vec<usize>,
    lane_bytes: usize,
    record: Vec<u8>,
    body_bytes: usize,
}

impl MappedFloor {
    fn new(path: &Path, record: Vec<u8>, command: &Bench) -> io::Result<Self> {
        let threads = command.threads as usize;
        let lane_bytes = (MAPPED_BYTES / threads).max(record.len());
        let bytes = lane_bytes * threads;
        let file = new_file(path)?;
        reserve(&file, bytes as u64)?;
        let mut mapping = map(&file)?;
        mapping.fill(1);
        Ok(Self {
            mapping,
            next: vec![0; threads],
            lane_bytes,
            body_bytes: command.size.min(record.len()),
            record,
        })
    }

    fn run(&mut self, slice: TimeSlice) -> Result<Rate, Failure> {
        let started = Instant::now();
        let lanes = self.mapping.chunks_exact_mut(self.lane_bytes).zip(&mut self.next);
        let record = self.record.as_slice();
        let body_bytes = self.body_bytes;
        let messages = thread::scope(|scope| {
            let mut lanes: Vec<_> = lanes.collect();
            let own = lanes.pop();
            let mut others = Vec::new();
            for (memory, at) in lanes {
                let copy = move || copy(memory, at, record, body_bytes, slice);
                others.push(threads::start_in(scope, copy)?);
            }
            let own = own.map_or(0, |(memory, at)| copy(memory, at, record, body_bytes, slice));
            let copied = others.into_iter().map(|thread| thread.join().unwrap_or_default());
            Ok::<_, Failure>(copied.sum::<u64>() + own)
        })?;
        Ok(Rate { messages, elapsed: started.elapsed() })
    }
}

/// Computes the CRC of a body and copies its record, until the slice is over.
fn copy(
    memory: &mut [u8],
    next: &mut usize,
    record: &[u8],
    body_bytes: usize,
    slice: TimeSlice,
) -> u64 {
    let body = record.get(..body_bytes).unwrap_or(record);
    let mut messages = 0;
    while messages < slice.messages {
        let crc = crc32fast::hash(black_box(body));
        if *next + record.len() > memory.len() {
            *next = 0;
        }
        let end = *next + record.len();
        if let Some(place) = memory.get_mut(*next..end) {
            place.copy_from_slice(record);
            if let Some(field) = place.get_mut(..4) {
                field.copy_from_slice(&crc.to_be_bytes());
            }
        }
        *next = end;
        messages += 1;
        if messages % COPIES_PER_CLOCK_READING == 0 && slice.is_over(Instant::now()) {
            break;
        }
    }
    black_box(&memory);
    messages
}

#[allow(unsafe_code, reason = "a mapping is what the floor measures")]
fn map(file: &File) -> io::Result<MmapMut> {
    // SAFETY: this process created the file a moment ago, under a name that only it uses. So no
    // other process changes or shortens the file while it is mapped.
    unsafe { MmapMut::map_mut(file) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn slice() -> TimeSlice {
        TimeSlice { until: Instant::now() + Duration::from_secs(60), messages: 1000 }
    }

    #[test]
    fn a_slice_copies_every_record_and_begins_again_at_the_end() {
        let record = body(100);
        let mut memory = vec![0; 250];
        assert_eq!(copy(&mut memory, &mut 0, &record, 90, slice()), 1000);
        assert_eq!(memory[..4], crc32fast::hash(&record[..90]).to_be_bytes());
        assert_eq!(memory[104..200], record[4..]);
        assert_eq!(memory[200..], [0; 50]);
    }
}
