//! Compares scans with a list of all records, in seeded stores with many topics, while queues or
//! key index are missing, cut, zeroed, stale or from another log.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::{open_reader, scene, write_checkpoint};
use crate::replication::ManualSlave;
use crate::tests::scene::{OpenShared, Random, Scene, eventually, wait_for_queues};
use crate::types::names::{BLOCK_INDEX_DIRECTORY, SCHEDULE_TOPIC, is_store_topic};
use crate::{
    Compression, EncodedBatch, Filter, Message, MessageView, PhysicalOffset, ReadableStore, Role,
    ScanOptions, Store, encode_batch,
};

const TAGS: [&str; 3] = ["sale", "refund", "gift"];
/// The topic `t0` is the most frequent one, and `t4` has inner batches.
const TOPICS: u64 = 12;
const KEYS: u64 = 60;
/// The sizes of the files of the key index.
const SLOTS: u64 = 100;
const SLOTS_AT: u64 = 40;
const ENTRY_BYTES: u64 = 20;

/// A message in the list.
#[derive(Debug, Clone)]
struct Listed {
    offset: PhysicalOffset,
    flag: i32,
    topic: String,
    queue_id: i32,
    tag: Option<String>,
    tag_of_pack: Option<String>,
    keys: Vec<String>,
    stored_ms: i64,
}

impl Listed {
    fn of(message: &MessageView) -> Self {
        let unique_key = message.property("UNIQ_KEY");
        Self {
            offset: message.physical_offset(),
            flag: message.flag(),
            topic: message.topic().into_owned(),
            queue_id: message.queue_id(),
            tag: message.tag().map(Into::into),
            tag_of_pack: None,
            keys: message.keys().into_iter().chain(unique_key).map(Into::into).collect(),
            stored_ms: message.store_timestamp_ms(),
        }
    }

    fn is_wanted(&self, options: &ScanOptions<'_>) -> bool {
        let low = options.from_offset;
        let high = options.until;
        let (low, high) = if options.reverse { (high, low) } else { (low, high) };
        options.topic.map_or(!is_store_topic(&self.topic), |topic| topic == self.topic)
            && options.queue_id.is_none_or(|queue_id| queue_id == self.queue_id)
            && options
                .filter
                .as_ref()
                .is_none_or(|tag| [&self.tag, &self.tag_of_pack].contains(&&Some(tag.to_string())))
            && options.key.is_none_or(|key| self.keys.iter().any(|own| own == key))
            && options.from_time.is_none_or(|time| time <= self.stored_ms)
            && options.until_time.is_none_or(|time| self.stored_ms <= time)
            && low.is_none_or(|low| low <= self.offset)
            && high.is_none_or(|high| self.offset < high)
    }
}

struct World {
    random: Random,
    scene: Scene,
    stored: Vec<Listed>,
    unpacked: Vec<Listed>,
}

impl World {
    fn new(random: Random) -> Self {
        let mut scene = scene();
        scene.options.consume_queue_file_size_bytes = 20 * 50;
        scene.options.batch_consume_queue_file_size_bytes = 46 * 50;
        scene.options.max_hash_slot_num = SLOTS as u32;
        scene.options.max_index_num = 700;
        Self { random, scene, stored: Vec::new(), unpacked: Vec::new() }
    }

    /// A number below a limit. The low ones are far more frequent.
    fn skewed(&mut self, limit: u64) -> u64 {
        (0..3).map(|_| self.random.below(limit)).product::<u64>() / (limit - 1).pow(2)
    }

    fn append(&mut self, store: &Store, count: usize) {
        for _ in 0..count {
            self.scene.clock.advance_wall_and_steady(self.random.below(3) as i64 / 2);
            let topic = format!("t{}", self.skewed(TOPICS));
            let names = [(); 3].map(|()| format!("k{}", self.skewed(KEYS)));
            let keys = [&*names[0], &*names[1]];
            let body = vec![b'x'; 1 + self.random.below(500) as usize];
            let message = Message {
                queue_id: self.skewed(4) as i32,
                tag: TAGS.get(self.skewed(4) as usize).copied(),
                keys: &keys[..self.random.below(3) as usize],
                ..Message::new(&topic, &body)
            };
            let own_key = [&*names[2]];
            let item = Message { flag: 2, tag: Some("gift"), ..Message::new("", b"item") };
            let items = [Message { flag: 1, ..Message::new("", b"item") }, item.keys(&own_key)];
            let shared = Message { body: b"", ..message };
            let batch = EncodedBatch { shared, items: &encode_batch(&items).unwrap() };
            let placed = match self.random.below(20) {
                _ if topic == "t4" => store.append_inner_batch(&batch),
                0 => store.append_packed(&batch, Compression::Lz4),
                1 => store.append(&message.delay_level(18)),
                2 => store.append(&message.properties(&[("UNIQ_KEY", &names[2])])),
                3 => store.begin_transaction(&message).and_then(|open| open.commit()),
                _ => store.append(&message),
            };
            placed.unwrap();
        }
        wait_for_queues(store);
        store.flush().unwrap();
        self.list(store);
    }

    /// Makes the lists with a scan that has no locator.
    fn list(&mut self, store: &Store) {
        self.stored.clear();
        self.unpacked.clear();
        for message in store.scan_records(store.min_offset()).unwrap().map(Result::unwrap) {
            let mut stored = Listed::of(&message);
            let mut messages: Vec<_> = message.unpack().unwrap().iter().map(Listed::of).collect();
            // The second message of a pack has one key, and the first has those of the pack.
            if let [_, second] = &mut messages[..] {
                let own_key = second.keys[0].clone();
                second.keys.extend_from_slice(&stored.keys);
                stored.keys.push(own_key);
                second.tag_of_pack.clone_from(&stored.tag);
            }
            self.unpacked.extend(messages);
            self.stored.push(stored);
        }
    }

    fn any_listed(&mut self) -> Listed {
        self.stored[self.random.below(self.stored.len() as u64) as usize].clone()
    }

    /// Checks some scans with random options. `topic` is that of most of them.
    fn check(&mut self, store: &ReadableStore, count: usize, topic: &str, what: &str) {
        for _ in 0..count {
            let other_topic = match self.random.below(TOPICS + 1) {
                TOPICS => SCHEDULE_TOPIC.to_owned(),
                number => format!("t{number}"),
            };
            let key = format!("k{}", self.random.below(KEYS / 2));
            let mut limits = [self.any_listed(), self.any_listed()];
            limits.sort_by_key(|listed| listed.offset);
            let tag = Filter::tags(TAGS[self.random.below(3) as usize]).unwrap();
            let mut has = |one_in| self.random.below(one_in) == 0;
            let mut options = ScanOptions::new().reverse(has(2));
            options.unpack = !has(3);
            options.key = has(3).then_some(&key);
            let topic = if has(3) { &other_topic } else { topic };
            options.topic = (options.key.is_none() || !has(3)).then_some(topic);
            options.queue_id = (options.topic.is_some() && has(6)).then_some(i32::from(has(2)));
            options.filter = has(3).then_some(tag);
            options.from_time = has(6).then_some(limits[0].stored_ms);
            options.until_time = has(6).then_some(limits[1].stored_ms);
            options.from_offset = has(5).then_some(limits[usize::from(options.reverse)].offset);
            options.until = has(5).then_some(limits[usize::from(!options.reverse)].offset);
            let page_size = if has(2) { usize::MAX } else { 20 };
            let list = if options.unpack { &self.unpacked } else { &self.stored };
            let wanted = list.iter().filter(|listed| listed.is_wanted(&options));
            let mut expected: Vec<_> = wanted.map(|listed| (listed.offset, listed.flag)).collect();
            if options.reverse {
                expected.reverse();
            }
            assert_eq!(read_in_pages(store, &options, page_size), expected, "{what}: {options:?}");
        }
    }

    /// Harms one file below a directory of a store, or all of them.
    fn harm(&mut self, harm: Harm, directory: &Path) {
        let files = files_below(directory);
        let path = &files[self.random.below(files.len() as u64) as usize];
        let file = fs::File::options().read(true).write(true).open(path).unwrap();
        let is_index = directory.ends_with("index");
        let first = if is_index { SLOTS_AT + 4 * SLOTS + ENTRY_BYTES } else { 0 };
        let bytes = fs::read(path).unwrap();
        let used = bytes.iter().rposition(|byte| *byte != 0).unwrap() as u64 + 1;
        let entry = first + self.random.below((used - first).div_ceil(ENTRY_BYTES)) * ENTRY_BYTES;
        // The entries of the block index have another size.
        let entry = entry.min(bytes.len() as u64 - ENTRY_BYTES);
        let write = |at: u64, new: &[u8]| {
            file.write_all_at(&new[..new.len().min(bytes.len() - at as usize)], at).unwrap();
        };
        let flip = |at: u64, bit: u64| write(at, &[bytes[at as usize] ^ 1 << bit]);
        match harm {
            Harm::RemoveAll => fs::remove_dir_all(directory).unwrap(),
            Harm::RemoveFile => fs::remove_file(path).unwrap(),
            Harm::Cut => file.set_len(entry).unwrap(),
            Harm::ZeroFile => write(0, &vec![0; bytes.len()]),
            Harm::ZeroBeginning if is_index => write(SLOTS_AT, &[0; 4 * SLOTS as usize]),
            Harm::ZeroBeginning => write(0, &[0; ENTRY_BYTES as usize]),
            Harm::ZeroEntries => write(entry, &[0; 5 * ENTRY_BYTES as usize]),
            Harm::Garbage => write(entry, &[0x3C; 5 * ENTRY_BYTES as usize]),
            Harm::FlipOffset => {
                let last_byte = entry + if is_index { 11 } else { 7 };
                flip(last_byte - self.random.below(3), self.random.below(8));
            }
            Harm::FlipHash => flip(entry + if is_index { 3 } else { 19 }, self.random.below(2)),
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum Harm {
    RemoveAll,
    RemoveFile,
    Cut,
    ZeroFile,
    ZeroBeginning,
    ZeroEntries,
    Garbage,
    FlipOffset,
    /// That of a tag or of a key.
    FlipHash,
}

const HARMS: [Harm; 9] = [
    Harm::RemoveAll,
    Harm::RemoveFile,
    Harm::Cut,
    Harm::ZeroFile,
    Harm::ZeroBeginning,
    Harm::ZeroEntries,
    Harm::Garbage,
    Harm::FlipOffset,
    Harm::FlipHash,
];

fn files_below(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.to_owned()] };
    let mut files: Vec<_> = entries.flat_map(|entry| files_below(&entry.unwrap().path())).collect();
    files.sort();
    files
}

/// The physical offsets and the flags of all messages. Each page has a new scan.
fn read_in_pages(
    store: &ReadableStore,
    options: &ScanOptions<'_>,
    page_size: usize,
) -> Vec<(PhysicalOffset, i32)> {
    let mut options = options.clone();
    let mut found = Vec::new();
    loop {
        let mut scan = store.scan_with(&options).unwrap();
        let before = found.len();
        let page = scan.by_ref().take(page_size).map(Result::unwrap);
        found.extend(page.map(|message| (message.physical_offset(), message.flag())));
        if found.len() - before < page_size {
            return found;
        }
        options.from_offset = Some(scan.offset());
    }
}

/// Removes the block index, so that a wrong jump of the engine cannot go unnoticed.
fn without_block_index(scene: &Scene) -> &Scene {
    let _ = fs::remove_dir_all(scene.path().join(BLOCK_INDEX_DIRECTORY));
    scene
}

#[test]
fn each_role_has_the_messages_of_a_list() {
    let mut world = World::new(Random::seeded());
    let store = world.scene.open().unwrap();
    let reader = open_reader(&world.scene);
    for round in 0..3 {
        world.append(&store, 600);
        write_checkpoint(&store);
        world.append(&store, 100);
        if round == 1 {
            store.remove_before(world.stored[500].offset).unwrap();
            world.list(&store);
        }
        eventually("the reader has all files", || {
            (reader.min_offset(), reader.max_offset()) == (store.min_offset(), store.max_offset())
        });
        world.check(&store, 40, "t3", "writer");
        world.check(&reader, 40, "t3", "reader");
    }
    store.close().unwrap();
    world.check(&open_reader(&world.scene), 60, "t2", "reader without a writer");
    let leader = world.scene.open_shared();
    let client = world.scene.open_shared();
    world.append(&client, 200);
    world.check(&client, 40, "t2", "client");
    world.check(&leader, 20, "t2", "leader");
    leader.close().unwrap();
    world.append(&client, 200);
    world.check(&client, 20, "t2", "client after a failover");
    drop((client, leader));
    world.scene.options.consume_queue_enable = false;
    let store = world.scene.open().unwrap();
    for key in ["k1", "k2"].repeat(100) {
        store.append(&Message::new("t2", &[b'x'; 500]).keys(&[key])).unwrap();
    }
    world.list(&store);
    world.check(&store, 10, "t2", "writer without queues");
    world.scene.options.consume_queue_enable = true;
    world.check(&open_reader(&world.scene), 40, "t2", "reader of stale queues");
}

#[test]
fn a_slave_and_a_backup_have_the_messages_of_a_list() {
    let mut world = World::new(Random::seeded());
    let master = world.scene.open().unwrap();
    world.append(&master, 1000);
    let mut of_slave = World::new(Random::new(0)).scene;
    of_slave.clock = world.scene.clock.clone();
    of_slave.options.role = Role::Slave;
    of_slave.options.segment_size_is_set = true;
    // No host has this port, so the slave's own thread connects to nothing.
    of_slave.options.ha_master_address = "test:none".to_owned();
    of_slave.options.master_address = "test:none".to_owned();
    let slave = ManualSlave::new(of_slave.open().unwrap(), &master).unwrap();
    slave.copy(&master, master.max_offset().get()).unwrap();
    world.check(&slave.store, 25, "t3", "slave");
    write_checkpoint(&slave.store);
    world.check(&open_reader(&of_slave), 25, "t3", "reader of a slave");

    let of_backup = World::new(Random::new(0)).scene;
    for what in ["new backup", "updated backup"] {
        world.append(&master, 200);
        crate::backup(world.scene.path(), of_backup.path(), &world.scene.options).unwrap();
        world.check(&open_reader(&of_backup), 20, "t3", what);
    }
    slave.store.promote().unwrap();
    world.append(&slave.store, 300);
    world.check(&slave.store, 25, "t3", "promoted slave");
}

#[test]
fn harmed_queues_and_index_files_change_no_answer() {
    let mut world = World::new(Random::seeded());
    let store = world.scene.open().unwrap();
    world.append(&store, 1500);
    store.close().unwrap();
    for harm in HARMS {
        let what = format!("{harm:?}");
        let harm_both = |world: &mut World, scene: &Scene| {
            for directory in ["consumequeue/t2/0", "index"] {
                world.harm(harm, &scene.path().join(directory));
            }
        };
        let copy = world.scene.copy();
        harm_both(&mut world, &copy);
        world.check(&open_reader(without_block_index(&copy)), 25, "t2", &what);
        world.check(&copy.open().unwrap(), 10, "t2", &format!("opened after {what}"));

        let copy = world.scene.copy();
        let store = copy.open().unwrap();
        harm_both(&mut world, &copy);
        world.harm(harm, &copy.path().join(BLOCK_INDEX_DIRECTORY));
        world.check(&store, 15, "t2", &format!("open during {what}"));
        world.check(&open_reader(&copy), 10, "t2", &format!("reader beside {what}"));
    }
}

#[test]
fn queues_and_index_of_another_time_or_log_change_no_answer() {
    let mut other = World::new(Random::new(7));
    let store = other.scene.open().unwrap();
    other.append(&store, 1000);
    store.close().unwrap();
    let mut world = World::new(Random::seeded());
    let append = |world: &mut World| {
        let store = world.scene.open().unwrap();
        world.append(&store, 700);
        store.close().unwrap();
    };
    append(&mut world);
    let earlier = world.scene.copy();
    append(&mut world);
    let derived = ["consumequeue", "batchconsumequeue", "index", "checkpoint"];
    for (source, count) in [(&earlier, 3), (&earlier, 4), (&other.scene, 3), (&other.scene, 4)] {
        let source = source.copy();
        let copy = world.scene.copy();
        for name in &derived[..count] {
            fs::rename(copy.path().join(name), source.path().join(format!("{name}.own"))).unwrap();
            fs::rename(source.path().join(name), copy.path().join(name)).unwrap();
        }
        world.check(&open_reader(without_block_index(&copy)), 40, "t2", &format!("{count} files"));
    }
}
