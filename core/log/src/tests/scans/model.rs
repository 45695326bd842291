//! Compares each combination of options with a plain list of messages, in seeded logs with several
//! files, many topics, batches, packs, bodies that contain records, damage, removals and unsynced
//! messages. The block index can be missing, cut, zeroed or from another log.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use proptest::prelude::{Rng, Strategy, any, proptest};
use proptest::test_runner::{Config, RngAlgorithm, TestRng};

use super::jumps::Parts;
use super::{HEAD_BYTES, at, forged_body, record_to_forge};
use crate::append::{Finish, Limits};
use crate::bindings::{Call, CopiedRecord, ReadInto, Source, Taken};
use crate::test_hooks::{SEGMENT, eventually};
use crate::tests::scene::Scene;
use crate::types::names::BLOCK_INDEX_DIRECTORY;
use crate::{
    Compression, EncodedBatch, Filter, FlushMode, Log, Message, OnDamage, ReadableLog, RecordView,
    Result, Scan, ScanOptions, Status, encode_batch,
};

/// Half of the messages have the first one.
const TOPICS: [&str; 12] = ["pears", "a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"];
const TAGS: [&str; 2] = ["new", "paid"];
/// The keys that a message can have. Scans ask for `ada`.
const KEYS: [&[&str]; 4] = [&[], &["bob"], &["ada"], &["bob", "ada"]];

/// What filter and key test.
#[derive(Debug, Clone, Copy)]
struct Labels {
    tag: &'static str,
    keys: &'static [&'static str],
}

/// A message in the plain list.
#[derive(Debug, Clone)]
struct Listed {
    range: Range<u64>,
    topic: &'static str,
    labels: Labels,
    stored_ms: i64,
    /// The messages in a pack. Their flags count from 1.
    packed: Vec<Labels>,
    is_forged: bool,
    is_damaged: bool,
}

impl Listed {
    fn has_topic_and_time(&self, options: &ScanOptions<'_>) -> bool {
        options.topic.is_none_or(|wanted| wanted == self.topic)
            && options.from_time.is_none_or(|time| time <= self.stored_ms)
            && options.until_time.is_none_or(|time| self.stored_ms <= time)
    }

    /// Its messages that a scan returns if it is intact, in the order of that scan.
    fn wanted(&self, options: &ScanOptions<'_>) -> Vec<Id> {
        let has_key = |labels: &Labels| options.key.is_none_or(|key| labels.keys.contains(&key));
        let is_in_pack = self.packed.iter().any(has_key);
        let mut messages = vec![(self.labels, has_key(&self.labels) || is_in_pack, 0)];
        if options.unpack && !self.packed.is_empty() {
            let inherits =
                |it: &Labels| has_key(&self.labels) && (it.keys.is_empty() || !is_in_pack);
            let packed = self.packed.iter().zip(1..);
            messages = packed.map(|(it, flag)| (*it, has_key(it) || inherits(it), flag)).collect();
        }
        if options.reverse {
            messages.reverse();
        }
        messages.retain(|(Labels { tag, .. }, has_key, _)| {
            self.has_topic_and_time(options)
                && (options.filter.is_none() || *tag == TAGS[0])
                && *has_key
        });
        let offset = |flag: i32| self.range.start + (flag as u64).saturating_sub(1);
        messages.iter().map(|(.., flag)| (offset(*flag), *flag)).collect()
    }
}

/// The physical offset and the flag of a message.
type Id = (u64, i32);

fn id_of(record: RecordView<'_>) -> Id {
    (record.physical_offset().get(), record.flag())
}

/// The most messages in a pack.
const PACKED: usize = 6;

struct World {
    random: TestRng,
    scene: Scene,
    log: Log,
    list: Vec<Listed>,
}

/// What a scan has done, up to its end or its first error.
#[derive(Debug, Default, PartialEq)]
struct Seen {
    messages: Vec<Id>,
    skipped: Vec<Range<u64>>,
    error: Option<Status>,
}

impl Seen {
    /// Adds a skipped range, and joins it with the last one if they touch.
    fn join(&mut self, range: Range<u64>) {
        match self.skipped.last_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            Some(last) if last.start == range.end => last.start = range.start,
            _ => self.skipped.push(range),
        }
    }
}

impl World {
    fn new(seed: [u8; 32]) -> Self {
        let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &seed);
        let mut scene = Scene::new(FlushMode::Async);
        scene.options.append_record_crc = random.next_u32().is_multiple_of(2);
        scene.options.append_batch_mark = random.next_u32().is_multiple_of(2);
        let log = scene.open().unwrap();
        Self { random, scene, log, list: Vec::new() }
    }

    fn below(&mut self, end: usize) -> usize {
        self.random.next_u32() as usize % end
    }

    fn topic(&mut self) -> &'static str {
        TOPICS[self.below(2) * self.below(TOPICS.len())]
    }

    fn labels(&mut self) -> Labels {
        Labels { tag: TAGS[self.below(2)], keys: KEYS[self.below(KEYS.len())] }
    }

    fn append(&mut self, count: usize) {
        let record = record_to_forge();
        for _ in 0..count {
            let topic = self.topic();
            let Labels { tag, keys } = self.labels();
            let elapsed_ms = self.below(4) as i64 - 1;
            self.scene.clock.advance_wall_and_steady(elapsed_ms);
            let kind = self.below(14);
            let body = match kind {
                0 => forged_body(&self.log, &record),
                1 => record.repeat(3),
                2 => vec![b'x'; 1 + self.below(20_000)],
                _ => vec![b'x'; 1 + self.below(300)],
            };
            let message = Message::new(topic, &body).tag(tag).keys(keys);
            let count = if kind == 3 { 2 + self.below(5) } else { 1 };
            // Such a body is not what its system flag says. A scan still returns its message.
            let is_garbled = kind == 4 && self.below(8) == 0;
            let in_pack = if kind == 5 || kind == 6 { 1 + self.below(PACKED) } else { 0 };
            let packed: Vec<_> = (0..in_pack).map(|_| self.labels()).collect();
            let compression =
                [Compression::None, Compression::Lz4, Compression::Zstd][self.below(3)];
            let placed = if is_garbled {
                let garbled = Message { sys_flag: 0x201, ..message };
                self.log.append_internal(Limits::None, Finish::Commit, |records| {
                    records.write_message(&garbled, topic, 0)
                })
            } else if in_pack > 0 {
                let item =
                    |(Labels { tag, keys }, flag)| Message { flag, ..message.tag(tag).keys(keys) };
                let items: Vec<_> = packed.iter().copied().zip(1..).map(item).collect();
                let shared = Message::new(topic, b"").keys(keys);
                let batch = EncodedBatch { shared, items: &encode_batch(&items).unwrap() };
                self.log.append_packed(&batch, compression)
            } else if kind == 7 {
                self.log.append(&message.compression(compression))
            } else if count == 1 {
                self.log.append(&message)
            } else {
                let items = encode_batch(&vec![message; count]).unwrap();
                let shared = Message::new(topic, b"");
                self.log.append_batch(&EncodedBatch { shared, items: &items })
            };
            let placed = placed.unwrap();
            let own_tag = packed.first().map_or(tag, |first| {
                if packed.iter().all(|it| it.tag == first.tag) { first.tag } else { "" }
            });
            let size = u64::from(placed.size_bytes) / count as u64;
            for index in 0..count as u64 {
                let start = placed.physical_offset.get() + index * size;
                let range = start..start + size;
                self.list.push(Listed {
                    range,
                    topic,
                    labels: Labels { tag: own_tag, keys },
                    stored_ms: placed.store_timestamp_ms,
                    packed: packed.clone(),
                    is_forged: kind == 0,
                    is_damaged: false,
                });
            }
        }
    }

    /// Damages a few durable messages in a row. A search for the next record could find a forged
    /// one, so these lose only a byte of their body, and have intact neighbours.
    fn damage(&mut self) {
        let first = self.below(self.list.len());
        for index in first..self.list.len().min(first + 1 + self.below(3)) {
            let Listed { range, is_forged, is_damaged, .. } = self.list[index].clone();
            let neighbours = &self.list[index.saturating_sub(1)..self.list.len().min(index + 2)];
            let is_beside_forged =
                neighbours.iter().any(|it| it.is_damaged && (it.is_forged || is_forged));
            if is_damaged || is_beside_forged || range.end > self.log.durable_offset().get() {
                return;
            }
            match if is_forged { 0 } else { self.below(5) } {
                0 => self.scene.overwrite(range.start + HEAD_BYTES, b"?"),
                1 => self.scene.overwrite(range.start + 2, &[0x7F]),
                2 => self.scene.overwrite(range.start + 5, b"?"),
                3 => self.scene.overwrite(range.start + 28, b"?"),
                _ => {
                    self.scene.overwrite(range.start, &vec![0; (range.end - range.start) as usize])
                }
            }
            self.list[index].is_damaged = true;
        }
    }

    fn remove_some(&mut self) {
        let index = self.below(self.list.len() / 2);
        let end = self.list[index].range.end;
        self.log.remove_before(at(end)).unwrap();
        let first = self.log.min_offset().get();
        self.list.retain(|it| it.range.start >= first);
    }

    /// A border of a message that is not damaged.
    fn border(&mut self) -> u64 {
        loop {
            let index = self.below(self.list.len());
            let Listed { range, is_damaged, .. } = self.list[index].clone();
            if !is_damaged {
                return if self.below(2) == 0 { range.start } else { range.end };
            }
        }
    }

    /// The store time of a message. `times.rs` has those that are in the future.
    fn time(&mut self) -> i64 {
        let index = self.below(self.list.len());
        self.list[index].stored_ms
    }

    /// A locator that is as exact as the queues of a topic, and leaves all damage in.
    fn exact_locator(&self, topic: &str) -> Parts {
        let listed = self.list.iter().filter(|it| it.topic == topic || it.is_damaged);
        let mut parts: Vec<_> = listed.map(|it| it.range.clone()).collect();
        parts.dedup_by(|part, before| {
            let follows = before.end == part.start;
            before.end = if follows { part.end } else { before.end };
            follows
        });
        Parts::new(parts)
    }

    /// Checks one in `step` combinations of options, with random offsets, times and keys.
    fn check(&mut self, log: &ReadableLog, step: usize) {
        for combination in (self.below(step)..1 << 8).step_by(step) {
            let has = |bit: u32| combination & 1 << bit != 0;
            let on_damage = if has(0) { OnDamage::Skip } else { OnDamage::Fail };
            let mut options =
                ScanOptions::new().on_damage(on_damage).reverse(has(1)).durable(has(2));
            options.topic = has(3).then(|| self.topic());
            options.filter = has(4).then(|| Filter::tags(TAGS[0]).unwrap());
            let mut borders = [self.border(), self.border()];
            borders.sort_by_key(|it| if options.reverse { !it } else { *it });
            options.from_offset = has(5).then_some(at(borders[0]));
            options.until = has(6).then_some(at(borders[1]));
            options.unpack = has(7);
            options.key = (self.below(4) == 0).then_some("ada");
            let mut times = [self.time(), self.time()];
            if options.reverse || self.below(8) > 0 {
                times.sort_unstable();
            }
            options.from_time = (self.below(4) == 0).then_some(times[0]);
            options.until_time = (self.below(4) == 0).then_some(times[1]);
            let is_exact = self.below(2) == 0;
            let exact = options.topic.filter(|_| is_exact).map(|topic| self.exact_locator(topic));
            let open = |options: &ScanOptions<'_>| {
                let scan = log.scan_with(options).unwrap();
                exact.iter().fold(scan, |scan, parts| scan.locating(Box::new(parts.clone())))
            };
            let read = READERS[self.below(READERS.len())];
            let count = 1 + self.below(20).pow(2);
            let mut seen = read_in_pages(&open, &options, count, read);
            for mut range in std::mem::take(&mut seen.skipped) {
                self.leave_out_blank(&mut range);
                seen.skipped.push(range);
            }
            assert_eq!(seen, self.expected(&options, &seen), "{options:?}");
        }
    }

    /// The search after a damaged header takes the blank of its file along.
    fn leave_out_blank(&self, range: &mut Range<u64>) {
        if range.end.is_multiple_of(SEGMENT) {
            let last = self.list.iter().rfind(|it| it.range.end <= range.end);
            range.end = last.unwrap().range.end;
        }
    }

    /// A scan may jump over damage that was no wanted message. What it has `found` decides that.
    fn expected(&self, options: &ScanOptions<'_>, found: &Seen) -> Seen {
        let [low, high] = if options.reverse {
            [options.until, options.from_offset]
        } else {
            [options.from_offset, options.until]
        };
        let durable = options.durable.then(|| self.log.durable_offset());
        let is_within = |it: &&Listed| {
            low.is_none_or(|low| low.get() <= it.range.start)
                && high.iter().chain(&durable).all(|high| it.range.end <= high.get())
        };
        let mut within: Vec<_> = self.list.iter().filter(is_within).collect();
        if options.reverse {
            within.reverse();
        }
        let mut seen = Seen::default();
        for listed in within {
            let Listed { range, is_damaged, .. } = listed;
            let wanted = listed.wanted(options);
            if !*is_damaged {
                seen.messages.extend(wanted);
                continue;
            }
            let is_met = found.skipped.iter().any(|it| it.contains(&range.start))
                || found.error.is_some() && found.messages.len() == seen.messages.len();
            if !is_met && wanted.is_empty() {
                continue;
            }
            if options.on_damage == OnDamage::Fail {
                seen.error = Some(Status::Corruption);
                break;
            }
            seen.join(range.clone());
        }
        seen
    }
}

/// Reads up to so many messages of a new scan. Returns the offset at which the next scan begins.
type Reader = fn(&mut Scan, usize, &mut Vec<Id>) -> Result<u64>;

/// The ways in which programs and bindings take the messages of a scan.
const READERS: [Reader; 5] = [
    |scan, count, found| {
        for message in scan.take(count) {
            found.push(id_of(message?.record()));
        }
        Ok(scan.offset().get())
    },
    |scan, count, found| {
        let mut messages = scan.next_many(count + 1, Duration::ZERO)?;
        // The last one was only read ahead.
        let ahead = (messages.len() > count).then(|| scan.resume_before(&messages.remove(count)));
        found.extend(messages.iter().map(|message| id_of(message.record())));
        Ok(ahead.unwrap_or(scan.resume_at()))
    },
    |scan, count, found| {
        for _ in 0..2 {
            let most = found.len() + count;
            Call::new(Duration::ZERO).run(|call| {
                let sink = ReadInto::Function(&mut |message| {
                    if found.len() == most {
                        return Taken::No;
                    }
                    found.push(id_of(message.record()));
                    Taken::Yes
                });
                scan.step(call, usize::MAX, sink)
            })?;
            assert!(scan.unpin());
        }
        Ok(scan.offset().get())
    },
    |scan, count, found| {
        // Only the window ends this read.
        let sink = ReadInto::Function(&mut |message| {
            found.push(id_of(message.record()));
            Taken::Yes
        });
        drop(scan.step(&mut Call::new(Duration::ZERO), 100 * count, sink)?);
        Ok(scan.offset().get())
    },
    |scan, count, found| {
        let Some(first) = scan.next().transpose()? else { return Ok(scan.offset().get()) };
        found.push(id_of(first.record()));
        let mut copied = Vec::new();
        _ = scan.copy_stretch(2000 * count, usize::MAX, &mut |bytes, _| copied = bytes.to_vec());
        let mut rest = copied.as_slice();
        while let Some(size) = rest.first_chunk() {
            let bytes = rest.split_off(..u32::from_be_bytes(*size) as usize).unwrap();
            found.push(id_of(CopiedRecord::new(bytes).unwrap().record()));
        }
        Ok(scan.offset().get())
    },
];

/// Reads pages, each with a new scan that begins at the offset of the last one.
fn read_in_pages(
    open: &dyn Fn(&ScanOptions<'_>) -> Scan,
    options: &ScanOptions<'_>,
    count: usize,
    read: Reader,
) -> Seen {
    let mut options = options.clone();
    let mut seen = Seen::default();
    loop {
        let mut scan = open(&options);
        let from = scan.offset().get();
        let next = read(&mut scan, count, &mut seen.messages);
        seen.skipped.extend(scan.skipped().iter().map(|it| it.start.get()..it.end.get()));
        match next {
            Ok(next) if next != from => options.from_offset = Some(at(next)),
            ended => return Seen { error: ended.err().map(|error| error.status()), ..seen },
        }
    }
}

proptest! {
    #![proptest_config(Config { cases: 16, failure_persistence: None, ..Config::default() })]

    #[test]
    #[cfg_attr(cairnlog_sanitizer, ignore = "slow: it scans many logs in each way")]
    fn each_combination_has_the_messages_of_a_list(seed in any::<[u8; 32]>().no_shrink()) {
        let mut world = World::new(seed);
        let reader = Log::open_reader(world.scene.path(), &world.scene.options).unwrap();
        for round in 0..3 {
            world.append(120);
            world.log.flush().unwrap();
            if round == 1 {
                world.remove_some();
            }
            let unsynced = world.below(4);
            world.append(unsynced);
            world.scene.clock.advance_wall_and_steady(200);
            eventually("the reader has all files", || {
                reader.max_offset() == world.log.max_offset()
                    && reader.min_offset() == world.log.min_offset()
            });
            (0..3 * round).for_each(|_| world.damage());
            let writer = ReadableLog::clone(&world.log);
            world.check(&writer, 1);
            world.check(&reader, 3);
        }
        world.log.close().unwrap();
        let mut other = World::new([7; 32]);
        other.append(360);
        other.log.close().unwrap();
        let harms: [&dyn Fn(&Path); 5] = [
            &|_| {},
            &|path| {
                let bytes = fs::read(path).unwrap();
                fs::write(path, &bytes[..bytes.len() - bytes.len().min(150)]).unwrap();
            },
            &|path| fs::write(path, vec![0; fs::read(path).unwrap().len()]).unwrap(),
            &|path| {
                let name = path.strip_prefix(path.ancestors().nth(2).unwrap()).unwrap();
                let bytes = fs::read(other.scene.path().join(name)).unwrap_or_default();
                fs::write(path, bytes).unwrap();
            },
            &|path| fs::remove_file(path).unwrap(),
        ];
        for harm in harms {
            let copy = world.scene.copy();
            let files = fs::read_dir(copy.path().join(BLOCK_INDEX_DIRECTORY)).unwrap();
            files.for_each(|file| harm(&file.unwrap().path()));
            world.check(&Log::open_reader(copy.path(), &copy.options).unwrap(), 7);
        }
    }
}
