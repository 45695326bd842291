//! A random store with several files of each kind, which was closed or killed.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{Read, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairnlog::{
    Compression, EncodedBatch, Message, QueueOffset, Store, StoreOptions, encode_batch,
};
use proptest::prelude::RngExt;
use proptest::test_runner::TestRng;
use tempfile::TempDir;

use crate::common::{LONG, patient_options, wait_until};

pub(super) const SEGMENT: u64 = 64 * 1024;
pub(super) const QUEUES: [(&str, i32); 3] = [("orders", 0), ("orders", 1), ("pears", 0)];
/// Where the checkpoint has the durable offset, and the dispatched one.
const DURABLE_AT: usize = 2048 + 16;
const DISPATCHED_AT: usize = 2048 + 32;

/// The size of a record of the topic `later` without its body.
const RECORD_BYTES_OF_LATER: usize = 116;

/// A message as it was appended.
pub(super) struct Original {
    /// Its physical offsets.
    pub(super) range: Range<u64>,
    /// Where its batch begins, or the message itself.
    pub(super) batch_start: u64,
    pub(super) topic: String,
    pub(super) queue_id: i32,
    pub(super) key: String,
    pub(super) id: String,
    pub(super) bytes: Vec<u8>,
    /// The records of the messages in it, without any compression.
    pub(super) unpacked: Vec<Vec<u8>>,
}

impl Original {
    /// Whether a scan of all topics returns it.
    pub(super) fn is_message(&self) -> bool {
        self.topic != "rmq_sys_wheel_timer"
    }
}

pub(super) struct SavedFile {
    /// The bytes before the zeros at its end.
    pub(super) used: Vec<u8>,
    pub(super) size_bytes: u64,
}

impl SavedFile {
    pub(super) fn write(&self, path: &Path) {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        let mut file = File::create(path).unwrap();
        file.write_all(&self.used).and_then(|()| file.set_len(self.size_bytes)).unwrap();
    }
}

pub(super) struct Scene {
    pub(super) directory: TempDir,
    /// The files as the writer has left them.
    pub(super) files: BTreeMap<PathBuf, SavedFile>,
    /// The files at an earlier time, a backup of that time, and the number of messages then.
    pub(super) earlier_files: BTreeMap<PathBuf, SavedFile>,
    pub(super) earlier_backup: TempDir,
    pub(super) earlier_count: usize,
    pub(super) options: StoreOptions,
    pub(super) originals: Vec<Original>,
    pub(super) is_killed: bool,
    /// The number of messages at the last close.
    pub(super) closed_count: usize,
    /// The checkpoint says that the log is durable up to here.
    pub(super) durable: u64,
    /// It says that the queues have the messages up to here.
    pub(super) dispatched: u64,
}

impl Scene {
    /// With queues, unless it is the `twin` of a scene that has them. With the same random numbers,
    /// their records have the same physical offsets.
    pub(super) fn new(random: &mut TestRng, twin: Option<&Self>) -> Self {
        let mut options = patient_options();
        options.segment_size_bytes = SEGMENT;
        options.consume_queue_file_size_bytes = 160;
        options.max_hash_slot_num = 10;
        options.max_index_num = 21;
        options.consume_queue_enable = twin.is_none();
        options.append_batch_mark = random.random();
        options.flush_consume_queue_interval_ms = 10;
        let directory = tempfile::tempdir().unwrap();
        let mut originals = Vec::new();
        let mut store = Store::open(directory.path(), &options).unwrap();
        if let Some(twin) = twin {
            let bytes = twin.originals[0].bytes.len() - RECORD_BYTES_OF_LATER;
            store.append(&Message::new("later", &vec![b'j'; bytes])).unwrap();
            note(&store, 0, &mut originals);
            assert_eq!(originals[0].range, twin.originals[0].range);
        } else {
            let delayed = Message::new("later", b"job").delay(Duration::from_secs(3600));
            store.append(&delayed).unwrap();
            note(&store, 0, &mut originals);
            store.create_topic("orders", 2).unwrap();
            store.commit_offset("billing", "orders", 0, QueueOffset::new(0)).unwrap();
        }
        for _ in 0..random.random_range(10..25) {
            append(&store, random, &mut originals);
        }
        store.close().unwrap();
        let mut earlier_files = BTreeMap::new();
        save(directory.path(), Path::new(""), &mut earlier_files);
        let earlier_backup = tempfile::tempdir().unwrap();
        cairnlog::backup(directory.path(), earlier_backup.path(), &options).unwrap();
        let earlier_count = originals.len();
        store = Store::open(directory.path(), &options).unwrap();
        for _ in 0..random.random_range(10..25) {
            append(&store, random, &mut originals);
        }
        store.close().unwrap();
        let closed_count = originals.len();
        let is_killed = random.random();
        if is_killed {
            store = Store::open(directory.path(), &options).unwrap();
            for _ in 0..random.random_range(0..12) {
                append(&store, random, &mut originals);
            }
            settle(&store, &options);
        }
        let mut files = BTreeMap::new();
        save(directory.path(), Path::new(""), &mut files);
        drop(store);
        let checkpoint = &files[Path::new("checkpoint")].used;
        let [durable, dispatched] = [DURABLE_AT, DISPATCHED_AT]
            .map(|at| u64::from_be_bytes(*checkpoint[at..].first_chunk().unwrap()));
        Self {
            directory,
            files,
            earlier_files,
            earlier_backup,
            earlier_count,
            options,
            originals,
            is_killed,
            closed_count,
            durable,
            dispatched,
        }
    }

    pub(super) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Puts the files back. The checkpoint keeps its inode, so the store is not taken for a copy.
    pub(super) fn restore(&self) {
        for entry in std::fs::read_dir(self.path()).unwrap().map(Result::unwrap) {
            if entry.path().is_dir() {
                std::fs::remove_dir_all(entry.path()).unwrap();
            } else if entry.file_name() != "checkpoint" {
                std::fs::remove_file(entry.path()).unwrap();
            }
        }
        self.files.iter().for_each(|(name, file)| file.write(&self.path().join(name)));
    }
}

impl fmt::Display for Scene {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ending = if self.is_killed { "killed" } else { "closed" };
        let queues = if self.options.consume_queue_enable { "" } else { " without queues" };
        let end = self.originals.last().map_or(0, |last| last.range.end);
        write!(f, "{ending}{queues} at {end}, durable up to {}", self.durable)
    }
}

/// Adds the files below a directory of a store. None has data beyond the size of a log file.
fn save(store: &Path, directory: &Path, files: &mut BTreeMap<PathBuf, SavedFile>) {
    for entry in std::fs::read_dir(store.join(directory)).unwrap().map(Result::unwrap) {
        let name = directory.join(entry.file_name());
        if entry.path().is_dir() {
            save(store, &name, files);
        // A thread of an open store can rename a temporary file meanwhile.
        } else if let Ok(file) = File::open(entry.path()) {
            let size_bytes = file.metadata().unwrap().len();
            let mut used = Vec::new();
            file.take(SEGMENT).read_to_end(&mut used).unwrap();
            used.truncate(used.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
            files.insert(name, SavedFile { used, size_bytes });
        }
    }
}

/// Waits until the store's threads change no file but the checkpoint.
fn settle(store: &Store, options: &StoreOptions) {
    if options.consume_queue_enable {
        assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
    }
    let end = store.max_offset().get();
    let next = store.path().join(format!("commitlog/{:020}", (end / SEGMENT + 1) * SEGMENT));
    let has_next = || next.metadata().is_ok_and(|found| found.len() == SEGMENT);
    wait_until(|| end % SEGMENT < SEGMENT / 8 || has_next());
}

/// Appends a message, a pack or a batch. Each message has a key of its own.
fn append(store: &Store, random: &mut TestRng, originals: &mut Vec<Original>) {
    let (topic, queue_id) = QUEUES[random.random_range(0..QUEUES.len())];
    let (count, max_bytes) = match random.random_range(0..12) {
        0 => (1, 50_000),
        1 | 2 => (3, 2000),
        _ => (1, 5000),
    };
    let body = vec![random.random_range(b'a'..=b'z'); random.random_range(1..max_bytes)];
    let keys: Vec<_> = (0..count).map(|at| format!("key-{}", originals.len() + at)).collect();
    let keys: Vec<_> = keys.iter().map(|key| [key.as_str()]).collect();
    let shared = Message::new(topic, &body).queue_id(queue_id);
    let placed = match &keys.iter().map(|keys| shared.keys(keys)).collect::<Vec<_>>()[..] {
        [message] if originals.len() % 5 == 4 => {
            let items = encode_batch(&[shared; 3]).unwrap();
            let method = [Compression::Lz4, Compression::Zstd][originals.len() % 2];
            store.append_packed(&EncodedBatch { shared: *message, items: &items }, method)
        }
        [message] => store.append(message),
        all => store.append_batch(&EncodedBatch { shared, items: &encode_batch(all).unwrap() }),
    };
    note(store, placed.unwrap().physical_offset.get(), originals);
}

/// Adds the messages from a physical offset on.
fn note(store: &Store, batch_start: u64, originals: &mut Vec<Original>) {
    let from = cairnlog::PhysicalOffset::new(batch_start);
    originals.extend(store.scan_records(from).unwrap().map(Result::unwrap).map(|message| {
        Original {
            range: message.physical_offset().get()..message.end_offset().get(),
            batch_start,
            topic: message.topic().into_owned(),
            queue_id: message.queue_id(),
            key: message.keys().first().map(ToString::to_string).unwrap_or_default(),
            id: message.offset_message_id(),
            bytes: message.bytes().to_vec(),
            unpacked: message.unpack().unwrap().iter().map(|it| it.bytes().to_vec()).collect(),
        }
    }));
}
