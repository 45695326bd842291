//! Damage to the file `metrics` hides no message from a reader.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use cairnlog::{Filter, FlushMode, Message, PhysicalOffset, Store, StoreOptions, StoreReader};
use tempfile::{TempDir, tempdir};

use crate::common::{LONG, patient_options};

const START: PhysicalOffset = PhysicalOffset::new(0);
const MESSAGES: usize = 3;
const FENCED: u64 = 6;
const TAIL_LIMIT: u64 = 7;
const INVERTED_TAIL_LIMIT: u64 = 13;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Damage {
    /// One word has a value.
    Word(u64, u64),
    /// All words have a value.
    Filled(u64),
    /// The file has zeros, except for a low limit.
    LimitAlone,
    /// The file has a low limit, and the words that could refute it are zero.
    LimitOfEarlierVersion,
    /// The file has its content from the time after the first message.
    Older,
    Cut,
    Deleted,
}

impl Damage {
    fn all() -> impl Iterator<Item = Self> {
        let words = (0..16).flat_map(|word| [0, 1, !1].map(|value| Self::Word(word, value)));
        let fillings = [0, 1, !1].map(Self::Filled);
        words.chain(fillings).chain([
            Self::LimitAlone,
            Self::LimitOfEarlierVersion,
            Self::Older,
            Self::Cut,
            Self::Deleted,
        ])
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Writer {
    Open,
    Killed,
    Closed,
}

/// A store with its messages, and a reader that was opened before most of them.
struct Written {
    store: Store,
    early: StoreReader,
    older_metrics: Vec<u8>,
    directory: TempDir,
}

impl Written {
    fn new(options: &StoreOptions, writer: Writer) -> Self {
        let directory = tempdir().unwrap();
        let path = directory.path();
        let store = Store::open(path, options).unwrap();
        let append = || store.append(&Message::new("t", b"x").keys(&["k"])).unwrap();
        append();
        let early = open_reader(path, options, writer);
        let files = ["metrics", "abort", "checkpoint"].map(|name| path.join(name));
        let [older_metrics, abort, checkpoint] = files.each_ref().map(|it| fs::read(it).unwrap());
        (1..MESSAGES).for_each(|_| _ = append());
        if writer != Writer::Open {
            store.close().unwrap();
        }
        if writer == Writer::Killed {
            fs::write(&files[1], abort).unwrap();
            fs::write(&files[2], checkpoint).unwrap();
            let _ = fs::remove_file(path.join("topicqueuetable"));
        }
        Self { store, early, older_metrics, directory }
    }

    fn damage(&self, damage: Damage) {
        let path = self.directory.path().join("metrics");
        let file = File::options().write(true).open(&path).unwrap();
        let words = self.older_metrics.len() / size_of::<u64>();
        match damage {
            Damage::Word(word, value) => set_word(self.directory.path(), word, value),
            Damage::Filled(value) => {
                file.write_all_at(&value.to_ne_bytes().repeat(words), 0).unwrap();
            }
            Damage::LimitAlone => {
                self.damage(Damage::Filled(0));
                self.damage(Damage::Word(TAIL_LIMIT, 1));
            }
            Damage::LimitOfEarlierVersion => {
                (INVERTED_TAIL_LIMIT..16).for_each(|word| self.damage(Damage::Word(word, 0)));
                self.damage(Damage::Word(TAIL_LIMIT, 1));
            }
            Damage::Older => file.write_all_at(&self.older_metrics, 0).unwrap(),
            Damage::Cut => file.set_len(60).unwrap(),
            Damage::Deleted => fs::remove_file(&path).unwrap(),
        }
    }
}

fn set_word(store: &Path, word: u64, value: u64) {
    let file = File::options().write(true).open(store.join("metrics")).unwrap();
    file.write_all_at(&value.to_ne_bytes(), word * 8).unwrap();
}

fn options(flush_mode: FlushMode, has_queues: bool) -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 64 << 10;
    options.max_hash_slot_num = 50;
    options.max_index_num = 300;
    options.flush_mode = flush_mode;
    options.consume_queue_enable = has_queues;
    options
}

/// Beside a writer, its tails ask for no sync, because each of these would take a moment.
fn open_reader(path: &Path, options: &StoreOptions, writer: Writer) -> StoreReader {
    let options = options.clone().with(|it| it.read_uncommitted = writer == Writer::Open);
    Store::open_reader(path, &options).unwrap()
}

fn count_in_tail(reader: &StoreReader) -> usize {
    reader.follow("t", START, Filter::all()).unwrap().map(Result::unwrap).count()
}

fn check_all_damage(writer: Writer) {
    for flush_mode in [FlushMode::Async, FlushMode::Sync] {
        for has_queues in [false, true] {
            let options = options(flush_mode, has_queues);
            for damage in Damage::all() {
                // ThreadSanitizer holds a lock during an atomic store with `Release`. If that store
                // is a memory fault, the handler waits for this lock for ever.
                if cfg!(cairnlog_sanitizer) && (writer, damage) == (Writer::Open, Damage::Cut) {
                    continue;
                }
                let case = format!("{flush_mode:?}, queues {has_queues}, {damage:?}");
                let written = Written::new(&options, writer);
                written.damage(damage);
                let late = open_reader(written.store.path(), &options, writer);
                for reader in [&written.early, &late] {
                    let looks_intact =
                        matches!(damage, Damage::Older | Damage::LimitOfEarlierVersion);
                    if writer == Writer::Open && looks_intact {
                        // The next checkpoint shows that the messages are durable.
                        let mut tail = reader.follow("t", START, Filter::all()).unwrap();
                        assert!((0..MESSAGES).all(|_| tail.next_timeout(LONG).unwrap().is_some()));
                    }
                    assert_eq!(count_in_tail(reader), MESSAGES, "{case}");
                    assert_eq!(reader.scan(START).unwrap().count(), MESSAGES, "{case}");
                    let by_key = reader.query_key("t", "k", 0, i64::MAX, 10).unwrap();
                    assert_eq!(by_key.len(), MESSAGES, "{case}");
                }
            }
        }
    }
}

#[test]
fn no_message_is_hidden_beside_a_writer() {
    check_all_damage(Writer::Open);
}

#[test]
fn a_tail_that_asks_for_syncs_gets_each_durable_message() {
    let options = options(FlushMode::Async, true);
    for damage in [Damage::Word(FENCED, 1), Damage::Filled(1), Damage::Deleted] {
        let written = Written::new(&options, Writer::Open);
        written.damage(damage);
        if damage == Damage::Deleted {
            written.store.flush().unwrap();
        }
        let reader = Store::open_reader(written.store.path(), &options).unwrap();
        let mut tail = reader.follow("t", START, Filter::all()).unwrap();
        assert!((0..MESSAGES).all(|_| tail.next_timeout(LONG).unwrap().is_some()), "{damage:?}");
    }
}

#[test]
fn no_message_is_hidden_after_a_kill() {
    check_all_damage(Writer::Killed);
}

#[test]
fn no_message_is_hidden_after_a_close() {
    check_all_damage(Writer::Closed);
}

#[test]
fn messages_whose_sync_a_kill_has_prevented_stay_hidden() {
    let mut options = options(FlushMode::Sync, false);
    let written = Written::new(&options, Writer::Killed);
    options.read_uncommitted = true;
    let path = written.store.path();
    let limit = written.early.scan(START).unwrap().nth(1).unwrap().unwrap().physical_offset();
    set_word(path, TAIL_LIMIT, limit.get() + 1);
    set_word(path, INVERTED_TAIL_LIMIT, !(limit.get() + 1));
    assert_eq!(count_in_tail(&Store::open_reader(path, &options).unwrap()), 1);
}
