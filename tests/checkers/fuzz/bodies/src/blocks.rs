//! The block index: the log is intact, and its index has any content.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::OnceLock;

use cairnlog::{Filter, Message, MessageView, ScanOptions, Store, StoreOptions};

use crate::input::Input;
use crate::scratch;

const NAME: &str = "00000000000000000000";
const ENTRY_BYTES: usize = 96;
const TOPICS: [&str; 3] = ["orders", "alarms", "none"];
const TAGS: [&str; 3] = ["sale", "void", "none"];

/// A log of one file, in whose index one leaf is full.
struct Sample {
    log: Vec<u8>,
    index: Vec<u8>,
    /// Physical offset, topic, tag and store time of each message.
    messages: Vec<(u64, &'static str, &'static str, i64)>,
}

fn options() -> StoreOptions {
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 1280 << 10;
    options.consume_queue_enable = false;
    options
}

impl Sample {
    /// One of so many messages is rare.
    fn new(period: usize) -> Self {
        let directory = scratch::directory();
        let store = Store::open(directory.path(), &options()).expect("a new store opens");
        let append = |number: usize| {
            let topic = TOPICS[usize::from(number.is_multiple_of(period))];
            let tag = TAGS[usize::from(number % period == 7)];
            let result = store.append(&Message::new(topic, &[b'x'; 4000]).tag(tag));
            let result = result.expect("the message is valid");
            (result.physical_offset.get(), topic, tag, result.store_timestamp_ms)
        };
        let messages = (0..300).map(append).collect();
        store.close().expect("it closes");
        let read = |part| fs::read(directory.path().join(part).join(NAME)).expect("it is written");
        Self { log: read("commitlog"), index: read("blockindex"), messages }
    }
}

/// A range of the index. Most begin at an entry of the root, the branch or a leaf.
fn range(input: &mut Input<'_>, length: usize) -> Range<usize> {
    let entry = (64 * input.below(4) + input.below(64)) * ENTRY_BYTES;
    let start = entry + if input.flag() { input.below(ENTRY_BYTES) } else { 0 };
    let count = input.pick(&[1, 4, 64, ENTRY_BYTES, 512, 4096, 64 * ENTRY_BYTES]);
    start.min(length)..(start + count).min(length)
}

/// Gives each entry of a node the checksum that links it to the one before it.
fn seal(node: &mut [u8], mut anchor: [u8; 12]) {
    let (entries, _) = node.as_chunks_mut();
    for entry in entries.iter_mut().filter(|it| **it != [0; ENTRY_BYTES]) {
        let checksum = crc32fast::hash(&[b"CAIRNBI1", &anchor[..], &entry[..92]].concat());
        entry[92..].copy_from_slice(&checksum.to_be_bytes());
        anchor.copy_from_slice(&entry[80..92]);
    }
}

/// Damages the index. Returns false if it has forged checksums, with which an index can lie.
fn damage(index: &mut Vec<u8>, other: &[u8], input: &mut Input<'_>) -> bool {
    let mut is_honest = true;
    for _ in 0..input.below(6) {
        let at = range(input, index.len());
        match input.below(6) {
            0 => index.truncate(at.start),
            1 => index[at].fill(input.pick(&[0, 0xFF])),
            2 => index[at].iter_mut().zip(input.some_bytes()).for_each(|(old, new)| *old ^= new),
            3 => index[at.clone()]
                .iter_mut()
                .zip(other.iter().skip(at.start))
                .for_each(|(old, new)| *old = *new),
            4 => {
                let to = range(input, index.len() - at.len()).start;
                index.copy_within(at, to);
            }
            _ => {
                index.chunks_mut(64 * ENTRY_BYTES).take(3).for_each(|node| seal(node, [0; 12]));
                is_honest = false;
            }
        }
    }
    is_honest
}

fn write(store: &Path, part: &str, bytes: &[u8]) {
    fs::create_dir(store.join(part)).expect("the directory is new");
    fs::write(store.join(part).join(NAME), bytes).expect("the disk has room");
}

/// Scans with options from the input. Each scan ends, and has the right messages.
fn scan(store: &Path, sample: &Sample, is_honest: bool, input: &mut Input<'_>) {
    let reader = Store::open_reader(store, &options()).expect("the log is whole");
    for _ in 0..4 {
        let mut options = ScanOptions::new().reverse(input.flag());
        let tag = input.flag().then(|| input.pick(&TAGS));
        options.topic = input.flag().then(|| input.pick(&TOPICS));
        options.filter = tag.map(|tag| Filter::tags(tag).expect("it is a tag"));
        options.from_time = input.flag().then(|| input.pick(&sample.messages).3);
        let is_wanted = |(_, topic, own_tag, time_ms): &&(u64, &str, &str, i64)| {
            options.topic.is_none_or(|wanted| wanted == *topic)
                && tag.is_none_or(|wanted| wanted == *own_tag)
                && options.from_time <= Some(*time_ms)
        };
        let mut wanted: Vec<_> = sample.messages.iter().filter(is_wanted).map(|it| it.0).collect();
        if options.reverse {
            wanted.reverse();
        }
        let scan = reader.scan_with(&options).expect("the options are valid");
        let offset = |message: MessageView| message.physical_offset().get();
        let found: Result<Vec<_>, _> = scan.map(|message| message.map(offset)).collect();
        if is_honest {
            assert_eq!(found.expect("the log is whole"), wanted, "{options:?}");
        }
    }
}

/// Damages the index of a log, and scans it. Perhaps lets a writer repair it, and scans again.
pub fn run(bytes: &[u8]) {
    static SAMPLES: OnceLock<[Sample; 2]> = OnceLock::new();
    let [sample, other] = SAMPLES.get_or_init(|| [90, 70].map(Sample::new));
    let mut input = Input::new(bytes);
    let mut index = sample.index.clone();
    let is_honest = damage(&mut index, &other.index, &mut input);
    let directory = scratch::directory();
    write(directory.path(), "commitlog", &sample.log);
    write(directory.path(), "blockindex", &index);
    scan(directory.path(), sample, is_honest, &mut input);
    if input.below(4) == 1 {
        let store = Store::open(directory.path(), &options()).expect("the log is whole");
        store.complete_block_index().expect("the index can be written");
        store.close().expect("it closes");
        scan(directory.path(), sample, is_honest, &mut input);
    }
}
