//! A store on the model of a disk. A script uses it, and the session records all appended records.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use super::super::fault_disk::TestClock;
use super::super::scene::SEGMENT;
use super::disk::ModelDisk;
use super::journal::{Image, Journal, Promise};
use super::survival::Owed;
use crate::opening::Environment;
use crate::replication::Piece;
use crate::tests::PATIENCE;
use crate::types::offset::AppendResult;
use crate::{
    EncodedBatch, FlushMode, Message, Pending, PhysicalOffset, QueueOffset, Result, Role, Store,
    StoreOptions, encode_batch_item,
};

/// The consumer group of the scripts.
pub(super) const GROUP: &str = "group";
/// The topic whose queues the group consumes.
pub(super) const TOPIC: &str = "t";
/// The disk counts as idle after this time without a change.
pub(super) const BATCH_TOPIC: &str = "batches";
/// How long nothing may be done to the disk before it counts as at rest.
const REST: Duration = Duration::from_micros(400);

/// A message that was appended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) topic: String,
    pub(super) queue_id: i32,
    pub(super) queue_offset: u64,
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) body: Vec<u8>,
    /// The number of queue offsets that the record takes.
    pub(super) count: u64,
    /// A key that no other record has.
    pub(super) key: Option<String>,
    /// Whether another record of its batch follows.
    pub(super) is_continued: bool,
}

/// The key of the record with this number. All keys have the same length.
pub(super) fn key_of(number: usize) -> String {
    format!("k{number:06}")
}

/// The body of the record with this number. It has no zero byte.
pub(super) fn body_of(number: usize, bytes: usize) -> Vec<u8> {
    let mut body = format!("{number}:").into_bytes();
    let filling = (0u8..=255).cycle().skip(number % 256).map(|byte| byte | 1);
    body.extend(filling.take(bytes.saturating_sub(body.len())));
    body
}

fn encoded(bodies: &[Vec<u8>]) -> Vec<u8> {
    let mut items = Vec::new();
    for body in bodies {
        encode_batch_item(&mut items, 0, body, b"").unwrap();
    }
    items
}

/// The results of a script that can be checked later.
#[derive(Debug, Clone, Default)]
pub(super) struct History {
    /// In the order of the log.
    pub(super) records: Vec<Record>,
    /// The highest offset that was committed in each queue, durable or not.
    pub(super) committed: BTreeMap<i32, u64>,
    /// Bytes that recovery cut off the log. The store must keep a copy of them.
    pub(super) set_aside: Option<Vec<u8>>,
}

/// A script that has run. The power can be cut after any of its operations.
#[derive(Debug)]
pub(super) struct Recorded {
    /// The workload. If the script began after an earlier cut, also that cut.
    pub(super) name: String,
    pub(super) options: StoreOptions,
    pub(super) journal: Journal,
    pub(super) history: History,
    /// The promises before the first step.
    pub(super) owed: Owed,
    /// The boot id of the machine during the script.
    pub(super) boot_id: u64,
}

/// The options of the stores in these tests.
pub(super) fn options(mode: FlushMode) -> StoreOptions {
    let an_hour = 3_600_000;
    StoreOptions::default().with(|it| {
        it.segment_size_bytes = SEGMENT;
        it.flush_mode = mode;
        // The services work only when the script asks them to.
        it.flush_interval_ms = an_hour;
        it.flush_thorough_interval_ms = an_hour;
        it.commit_interval_ms = an_hour;
        it.wake_commit_when_append = false;
        it.flush_consume_queue_interval_ms = an_hour;
        it.flush_consumer_offset_interval_ms = an_hour;
        it.consume_queue_file_size_bytes = 20_000;
        it.batch_consume_queue_file_size_bytes = 46_000;
        it.max_hash_slot_num = 100;
        it.max_index_num = 1000;
        it.transient_store_pool_size = 3;
        it.sync_flush_timeout_ms = an_hour;
    })
}

/// Opens a store on the disk. `root` is a real directory for its lock.
pub(super) fn open_on(
    disk: &ModelDisk,
    root: &Path,
    options: &StoreOptions,
    boot_id: u64,
) -> Result<Store> {
    let environment = Environment {
        disk: Arc::new(disk.clone()),
        clock: Arc::new(TestClock::new()),
        boot_id: Some(boot_id),
        is_manual: false,
    };
    Store::open_in(root, options, &environment)
}

/// The open store and the notes of a running script.
pub(super) struct Session {
    root: tempfile::TempDir,
    disk: ModelDisk,
    pub(super) options: StoreOptions,
    boot_id: u64,
    store: Option<Arc<Store>>,
    /// The offsets that were committed since the store was opened.
    committed: BTreeMap<i32, u64>,
    pub(super) history: History,
}

impl Session {
    /// Makes a session without an open store.
    pub(super) fn new(options: StoreOptions, image: &Image, boot_id: u64) -> Self {
        let root = tempfile::tempdir().unwrap();
        let disk = ModelDisk::journaled(root.path(), image);
        let committed = BTreeMap::new();
        let history = History::default();
        Self { root, disk, options, boot_id, store: None, committed, history }
    }

    /// Opens the store. From now on, its durable offset is a promise.
    pub(super) fn open(&mut self) -> Result<()> {
        let opened = open_on(&self.disk, self.root.path(), &self.options, self.boot_id)?;
        let store = Arc::new(opened);
        let weak: Weak<Store> = Arc::downgrade(&store);
        self.disk.probe(move |journal| {
            if let Some(store) = weak.upgrade() {
                journal.promise(Promise::Durable(store.durable_offset().get()));
            }
        });
        self.store = Some(store);
        self.settle();
        Ok(())
    }

    pub(super) fn store(&self) -> &Store {
        self.store.as_deref().expect("the store is open")
    }

    /// Waits until the services have no more work.
    pub(super) fn settle(&self) {
        let store = self.store();
        let end = match self.options.flush_mode {
            // All appends have waited for their sync.
            FlushMode::Sync => store.max_offset(),
            FlushMode::Async => store.committed_offset(),
        };
        if self.options.consume_queue_enable {
            assert!(store.wait_dispatched(end, PATIENCE).unwrap());
        }
        let mut steps = self.disk.steps();
        let mut since = Instant::now();
        while since.elapsed() < REST {
            thread::sleep(REST / 4);
            self.disk.journal_mapped_writes();
            let now = self.disk.steps();
            if now != steps {
                (steps, since) = (now, Instant::now());
            }
        }
    }

    fn promise(&self, promise: Promise) {
        self.disk.note(|journal| journal.promise(promise));
    }

    /// The number of the next record. It also depends on the boot id. So a record differs from a
    /// lost one that had the same position.
    fn next_number(&self) -> usize {
        self.history.records.len() + 100_000 * (self.boot_id as usize - 1)
    }

    fn put(&mut self, topic: &str, body: Vec<u8>, placed: &AppendResult) {
        let key = Some(key_of(self.next_number()));
        self.history.records.push(Record {
            topic: topic.to_owned(),
            queue_id: placed.queue_id,
            queue_offset: placed.queue_offset.get(),
            start: placed.physical_offset.get(),
            end: placed.end_offset().get(),
            body,
            count: u64::from(placed.message_count),
            key,
            is_continued: false,
        });
    }

    fn begin(&mut self, topic: &str, queue_id: i32, bytes: usize) -> (PhysicalOffset, Pending) {
        let number = self.next_number();
        let body = body_of(number, bytes);
        let key = key_of(number);
        let keys = [key.as_str()];
        let message = Message::new(topic, &body).queue_id(queue_id).keys(&keys);
        let (placed, pending) = self.store().begin_append(&message).unwrap();
        self.put(topic, body, &placed);
        (placed.end_offset(), pending)
    }

    /// Appends one message. In a synchronous store, also waits for its sync. Then lets the services
    /// work.
    pub(super) fn append(&mut self, topic: &str, queue_id: i32, bytes: usize) {
        let (end, pending) = self.begin(topic, queue_id, bytes);
        if self.options.flush_mode == FlushMode::Sync {
            pending.wait().unwrap();
            self.promise(Promise::Durable(end.get()));
        }
        self.settle();
    }

    /// Opens the store as a slave, copies the log of a master, and promotes the store.
    pub(super) fn copy(&mut self, master: &Self) {
        let own = self.options.clone();
        self.options.role = Role::Slave;
        self.options.master_address = "test:none".to_owned();
        self.options.ha_master_address = "test:none".to_owned();
        self.options.segment_size_is_set = true;
        self.open().unwrap();
        let mut end = 0;
        for record in &master.history.records {
            let target = self.store().own_log();
            if end < record.start {
                let blank = master.store().blank_at(end);
                target.append_copy(end..record.start, &Piece::Blank(blank)).unwrap();
            }
            let message = master.store().read_at(PhysicalOffset::new(record.start)).unwrap();
            let piece = Piece::Records(message.record().bytes());
            target.append_copy(record.start..record.end, &piece).unwrap();
            target.sync().unwrap();
            end = record.end;
            self.history.records.push(record.clone());
            self.promise(Promise::Durable(end));
            self.settle();
        }
        self.store().promote().unwrap();
        self.options = own;
    }

    /// Appends several messages, and then waits for all of them.
    pub(super) fn append_group(&mut self, count: usize, bytes: usize) {
        let group: Vec<_> =
            (0..count).map(|number| self.begin(TOPIC, number as i32 % 2, bytes)).collect();
        for (end, pending) in group {
            pending.wait().unwrap();
            if self.options.flush_mode == FlushMode::Sync {
                self.promise(Promise::Durable(end.get()));
            }
        }
        self.settle();
    }

    /// Appends messages in one call.
    pub(super) fn append_many(&mut self, count: usize, bytes: usize) {
        let first = self.next_number();
        let bodies: Vec<_> = (first..first + count).map(|at| body_of(at, bytes)).collect();
        let keys: Vec<_> = (first..first + count).map(key_of).collect();
        let keys: Vec<_> = keys.iter().map(|key| [key.as_str()]).collect();
        let messages: Vec<_> = bodies
            .iter()
            .zip(&keys)
            .map(|(body, keys)| Message::new(TOPIC, body).keys(keys))
            .collect();
        let mut results = Vec::new();
        self.store().append_many(&messages, &mut results).unwrap();
        for (body, placed) in bodies.into_iter().zip(&results) {
            self.put(TOPIC, body, placed);
        }
        self.acknowledged(results.last().unwrap());
    }

    /// Appends a client's batch as separate records of equal size.
    pub(super) fn append_batch(&mut self, count: usize, bytes: usize) {
        let first = self.next_number();
        let bodies: Vec<_> = (first..first + count).map(|at| body_of(at, bytes)).collect();
        let items = encoded(&bodies);
        let batch = EncodedBatch { shared: Message::new(TOPIC, b"-"), items: &items };
        let placed = self.store().append_batch(&batch).unwrap();
        let size = u64::from(placed.size_bytes) / count as u64;
        for (at, body) in (0u64..).zip(bodies) {
            let start = placed.physical_offset.get() + at * size;
            self.history.records.push(Record {
                topic: TOPIC.to_owned(),
                queue_id: placed.queue_id,
                queue_offset: placed.queue_offset.get() + at,
                start,
                end: start + size,
                body,
                count: 1,
                key: None,
                is_continued: at + 1 < count as u64,
            });
        }
        self.acknowledged(&placed);
    }

    /// Appends a client's batch as one record, which goes to a batch queue.
    pub(super) fn append_inner_batch(&mut self, count: usize, bytes: usize) {
        let number = self.next_number();
        let bodies: Vec<_> = (0..count).map(|at| body_of(number + at, bytes)).collect();
        let items = encoded(&bodies);
        let key = key_of(number);
        let keys = [key.as_str()];
        let shared = Message::new(BATCH_TOPIC, b"-").keys(&keys);
        let batch = EncodedBatch { shared, items: &items };
        let placed = self.store().append_inner_batch(&batch).unwrap();
        self.put(BATCH_TOPIC, items, &placed);
        self.acknowledged(&placed);
    }

    fn acknowledged(&self, placed: &AppendResult) {
        if self.options.flush_mode == FlushMode::Sync {
            self.promise(Promise::Durable(placed.end_offset().get()));
        }
        self.settle();
    }

    /// Syncs the log.
    pub(super) fn flush(&mut self) {
        let end = self.store().max_offset();
        self.store().flush().unwrap();
        self.promise(Promise::Durable(end.get()));
        self.settle();
    }

    /// Syncs the queues, and updates the checkpoint.
    pub(super) fn flush_queues(&mut self) {
        self.store().flush_queues().unwrap();
        self.settle();
    }

    /// Commits an offset of the group. This does not make it durable.
    pub(super) fn commit(&mut self, queue_id: i32, offset: u64) {
        let offset = QueueOffset::new(offset);
        self.store().commit_offset(GROUP, TOPIC, queue_id, offset).unwrap();
        self.committed.insert(queue_id, offset.get());
        self.history.committed.insert(queue_id, offset.get());
    }

    /// Makes the committed offsets durable.
    pub(super) fn persist(&mut self) {
        self.store().persist_offsets().unwrap();
        self.promise_committed();
        self.settle();
    }

    fn promise_committed(&self) {
        for (&queue_id, &offset) in &self.committed {
            self.promise(Promise::Committed { queue_id, offset });
        }
    }

    /// Closes the store. All records and offsets are then durable.
    pub(super) fn close(&mut self) {
        let end = self.store().max_offset();
        self.store().close().unwrap();
        self.promise(Promise::Durable(end.get()));
        self.promise_committed();
        self.store = None;
    }

    /// Kills the process and opens the store in another one. The machine continues, so that all
    /// written data is still there.
    pub(super) fn kill(&mut self) {
        let root = tempfile::tempdir().unwrap();
        self.disk = self.disk.kill(root.path());
        // The old store's calls do not reach the disk, so dropping it changes nothing.
        self.store = None;
        self.committed.clear();
        self.root = root;
        self.open().unwrap();
    }

    /// Ends the script and returns its results.
    pub(super) fn finish(mut self, name: String, owed: Owed) -> Recorded {
        let journal = self.disk.finish();
        // The journal has ended, so dropping an open store adds nothing to it.
        self.store = None;
        let history = std::mem::take(&mut self.history);
        let Self { options, boot_id, .. } = self;
        Recorded { name, options, journal, history, owed, boot_id }
    }
}
