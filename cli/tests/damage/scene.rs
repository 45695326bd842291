//! The stores that the test damages.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use cairnlog::{AppendResult, Message, PhysicalOffset, QueueOffset, Store, StoreOptions};
use tempfile::TempDir;

use crate::common::{PATIENCE, copy_directory};

/// The queues that have messages.
pub(crate) const TOPICS: [(&str, i32); 3] = [("orders", 0), ("orders", 1), ("pears", 0)];
const MESSAGES: usize = 66;
const BODY_BYTES: usize = 3000;

pub(crate) struct Original {
    pub(crate) topic: String,
    pub(crate) queue_id: i32,
    pub(crate) key: String,
    pub(crate) bytes: Vec<u8>,
}

/// A store and its content.
pub(crate) struct Base {
    pub(crate) name: &'static str,
    directory: TempDir,
    pub(crate) originals: BTreeMap<u64, Original>,
    /// The checkpoint from the time when the store had no messages.
    pub(crate) early_checkpoint: Vec<u8>,
    /// The id of the first message.
    pub(crate) first_id: String,
}

/// Options for small files, so that there are several of each kind.
pub(crate) fn options() -> StoreOptions {
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 * 1024;
    options.consume_queue_file_size_bytes = 160;
    options.max_hash_slot_num = 20;
    options.max_index_num = 40;
    options
}

fn options_of_log() -> StoreOptions {
    let mut options = options();
    options.consume_queue_enable = false;
    options
}

/// Appends a message with its number in body and properties.
pub(crate) fn append(store: &Store, number: usize) -> AppendResult {
    let body = format!("{number:06}").repeat(BODY_BYTES / 6).into_bytes();
    let (topic, queue_id) = TOPICS[number % TOPICS.len()];
    let key = format!("key-{number}");
    let number = number.to_string();
    let message = Message::new(topic, &body).queue_id(queue_id).tag("new");
    store.append(&message.keys(&[&key]).properties(&[("number", &number)])).unwrap()
}

/// The bytes of all log files in order, without the zeros at the end.
pub(crate) fn log_bytes(store: &Path) -> Vec<u8> {
    let entries = fs::read_dir(store.join("commitlog")).unwrap();
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    let files = files.iter().filter(|path| path.is_file());
    let mut bytes: Vec<u8> = files.flat_map(|path| fs::read(path).unwrap()).collect();
    let end = bytes.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1);
    bytes.truncate(end);
    bytes
}

impl Base {
    fn filled(name: &'static str, options: &StoreOptions) -> (Self, Store) {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path().join("open"), options).unwrap();
        let early_checkpoint = fs::read(directory.path().join("open/checkpoint")).unwrap();
        let mut originals = BTreeMap::new();
        for number in 0..MESSAGES {
            let placed = append(&store, number);
            let view = store.read_at(placed.physical_offset).unwrap();
            let (topic, queue_id) = TOPICS[number % TOPICS.len()];
            let original = Original {
                topic: topic.to_owned(),
                queue_id,
                key: format!("key-{number}"),
                bytes: view.bytes().to_vec(),
            };
            originals.insert(placed.physical_offset.get(), original);
        }
        assert!(store.max_offset() > PhysicalOffset::new(2 * 64 * 1024));
        if options.consume_queue_enable {
            assert!(store.wait_dispatched(store.max_offset(), PATIENCE).unwrap());
            store.commit_offset("billing", "orders", 0, QueueOffset::new(7)).unwrap();
            store.persist_offsets().unwrap();
        }
        store.flush().unwrap();
        let first_id = store.read_at(PhysicalOffset::new(0)).unwrap().offset_message_id();
        (Self { name, directory, originals, early_checkpoint, first_id }, store)
    }

    /// A store that was closed.
    pub(crate) fn closed() -> Self {
        Self::closed_with(&options())
    }

    /// Like [`Self::closed`], without queues.
    pub(crate) fn closed_log() -> Self {
        Self::closed_with(&options_of_log())
    }

    fn closed_with(options: &StoreOptions) -> Self {
        let (base, store) = Self::filled("a closed", options);
        store.close().unwrap();
        copy_directory(&base.directory.path().join("open"), &base.path());
        base
    }

    /// A store as a killed writer leaves it. Its checkpoint says that all records were dispatched.
    pub(crate) fn killed() -> Self {
        const DISPATCHED_OFFSET_AT: usize = 2048 + 32;
        Self::killed_after_checkpoint(&options(), DISPATCHED_OFFSET_AT)
    }

    /// A store without queues as a killed writer leaves it. Its checkpoint has the end of the log.
    pub(crate) fn killed_log() -> Self {
        const DURABLE_OFFSET_AT: usize = 2048 + 16;
        Self::killed_after_checkpoint(&options_of_log(), DURABLE_OFFSET_AT)
    }

    /// Copies the open store when the field of its checkpoint at `field_at` has the end of the log.
    fn killed_after_checkpoint(options: &StoreOptions, field_at: usize) -> Self {
        let (base, store) = Self::filled("a killed", options);
        let checkpoint = base.directory.path().join("open/checkpoint");
        let end = store.max_offset().get().to_be_bytes();
        crate::common::wait_until("the checkpoint is written", || {
            fs::read(&checkpoint).unwrap()[field_at..field_at + end.len()] == end
        });
        copy_directory(&base.directory.path().join("open"), &base.path());
        store.close().unwrap();
        base
    }

    /// The directory of the store that the test copies and damages.
    pub(crate) fn path(&self) -> PathBuf {
        self.directory.path().join("store")
    }

    /// One past the last queue offset of a queue.
    pub(crate) fn queue_end(&self, topic: &str, queue_id: i32) -> i64 {
        let of_queue = |o: &&Original| o.topic == topic && o.queue_id == queue_id;
        self.originals.values().filter(of_queue).count() as i64
    }
}
