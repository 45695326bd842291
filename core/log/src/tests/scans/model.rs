//! Compares each combination of options with a plain list of messages, in seeded logs with several
//! files, batches, packs, bodies that contain records, damage, removals and unsynced messages.

use std::ops::Range;
use std::time::Duration;

use proptest::prelude::{Rng, Strategy, any, proptest};
use proptest::test_runner::{Config, RngAlgorithm, TestRng};

use super::{HEAD_BYTES, at, forged_body, record_to_forge};
use crate::test_hooks::{SEGMENT, eventually};
use crate::tests::scene::Scene;
use crate::{
    Compression, EncodedBatch, Filter, FirstMessage, FlushMode, Log, Message, OnDamage,
    ReadableLog, RecordView, Result, Scan, ScanOptions, Sink, Status, encode_batch,
};

const TOPICS: [&str; 2] = ["pears", "plums"];
const TAGS: [&str; 2] = ["new", "paid"];

/// A message in the plain list.
#[derive(Debug, Clone)]
struct Listed {
    range: Range<u64>,
    topic: &'static str,
    tag: &'static str,
    /// The tags of the messages in a pack. Their flags count from 1.
    packed: Vec<&'static str>,
    /// Whether the body is not what its system flag says.
    is_garbled: bool,
    is_forged: bool,
    is_damaged: bool,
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

    fn append(&mut self, count: usize) {
        let record = record_to_forge();
        for _ in 0..count {
            let topic = TOPICS[self.below(2)];
            let tag = TAGS[self.below(2)];
            let kind = self.below(14);
            let body = match kind {
                0 => forged_body(&self.log, &record),
                1 => record.repeat(3),
                2 => vec![b'x'; 1 + self.below(20_000)],
                _ => vec![b'x'; 1 + self.below(300)],
            };
            let message = Message::new(topic, &body).tag(tag);
            let count = if kind == 3 { 2 + self.below(5) } else { 1 };
            let is_garbled = kind == 4 && self.below(8) == 0;
            let in_pack = if kind == 5 || kind == 6 { 1 + self.below(PACKED) } else { 0 };
            let packed: Vec<_> = (0..in_pack).map(|_| TAGS[self.below(2)]).collect();
            let compression =
                [Compression::None, Compression::Lz4, Compression::Zstd][self.below(3)];
            let placed = if is_garbled {
                self.log.append(&Message { sys_flag: 0x201, ..message })
            } else if in_pack > 0 {
                let item = |(tag, flag)| Message { flag, tag: Some(tag), ..message };
                let items: Vec<_> = packed.iter().copied().zip(1..).map(item).collect();
                let shared = Message::new(topic, b"");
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
            let size = u64::from(placed.size_bytes) / count as u64;
            for index in 0..count as u64 {
                let start = placed.physical_offset.get() + index * size;
                let range = start..start + size;
                self.list.push(Listed {
                    range,
                    topic,
                    tag: if in_pack > 0 { "" } else { tag },
                    packed: packed.clone(),
                    is_garbled,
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

    /// Checks each combination of options, with random offsets.
    fn check(&mut self, log: &ReadableLog) {
        for combination in 0..1 << 8 {
            let has = |bit: u32| combination & 1 << bit != 0;
            let on_damage = if has(0) { OnDamage::Skip } else { OnDamage::Fail };
            let mut options =
                ScanOptions::new().on_damage(on_damage).reverse(has(1)).durable(has(2));
            options.topic = has(3).then_some(TOPICS[0]);
            options.filter = has(4).then(|| Filter::tags(TAGS[0]).unwrap());
            let mut borders = [self.border(), self.border()];
            borders.sort_by_key(|it| if options.reverse { !it } else { *it });
            options.from_offset = has(5).then_some(at(borders[0]));
            options.until = has(6).then_some(at(borders[1]));
            options.unpack = has(7);
            // The last reader cannot unpack, and a smaller page than a pack would never advance.
            let read = READERS[self.below(READERS.len() - usize::from(options.unpack))];
            let least = if options.unpack { PACKED } else { 1 };
            let mut seen = read_in_pages(log, &options, least + self.below(400), read);
            for mut range in std::mem::take(&mut seen.skipped) {
                self.leave_out_blank(&mut range);
                if options.unpack { seen.join(range) } else { seen.skipped.push(range) }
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
        for Listed { range, topic, tag, packed, is_garbled, is_damaged, .. } in within {
            let has_topic = options.topic.is_none_or(|wanted| wanted == *topic);
            if *is_damaged || *is_garbled && options.unpack && has_topic {
                let has_tag = *tag == TAGS[0] || options.unpack && packed.contains(&TAGS[0]);
                let is_met = found.skipped.iter().any(|it| it.contains(&range.start))
                    || found.error.is_some() && found.messages.len() == seen.messages.len();
                if !(is_met || has_topic && (has_tag || options.filter.is_none())) {
                    continue;
                }
                if options.on_damage == OnDamage::Fail {
                    seen.error = Some(Status::Corruption);
                    break;
                }
                seen.join(range.clone());
            } else if has_topic {
                let mut messages = vec![(*tag, 0)];
                if options.unpack && !packed.is_empty() {
                    messages = packed.iter().copied().zip(1..).collect();
                }
                if options.reverse {
                    messages.reverse();
                }
                messages.retain(|(tag, _)| options.filter.is_none() || *tag == TAGS[0]);
                seen.messages.extend(messages.iter().map(|(_, flag)| (range.start, *flag)));
            }
        }
        seen
    }
}

/// Reads up to so many messages of a new scan. Returns the offset at which the next scan begins.
type Reader = fn(&mut Scan, usize, &mut Vec<Id>) -> Result<u64>;

/// The ways in which programs and bindings take the messages of a scan.
const READERS: [Reader; 3] = [
    |scan, count, found| {
        for message in scan.take(count) {
            found.push(id_of(message?.record()));
        }
        Ok(scan.offset().get())
    },
    |scan, count, found| {
        let mut messages = Vec::new();
        let sink = Sink::Views { views: &mut messages, max: count + 1 };
        scan.read_ahead(FirstMessage::Wait(Duration::ZERO), usize::MAX, sink)?;
        // The last one was only read ahead.
        let ahead = (messages.len() > count).then(|| scan.offset_before(&messages.remove(count)));
        found.extend(messages.iter().map(|message| id_of(message.record())));
        Ok(ahead.unwrap_or(scan.offset()).get())
    },
    |scan, count, found| {
        // Only the window ends this read.
        let sink = Sink::Function(&mut |message| {
            found.push(id_of(message.record()));
            true
        });
        scan.read_ahead(FirstMessage::Search, 100 * count, sink)?;
        Ok(scan.offset().get())
    },
];

/// Reads pages, each with a new scan that begins at the offset of the last one.
fn read_in_pages(log: &ReadableLog, options: &ScanOptions<'_>, count: usize, read: Reader) -> Seen {
    let mut options = options.clone();
    let mut seen = Seen::default();
    loop {
        let mut scan = log.scan_with(&options).unwrap();
        let from = scan.offset().get();
        let next = read(&mut scan, count, &mut seen.messages);
        seen.skipped.extend(scan.skipped().iter().map(|it| it.start.get()..it.end.get()));
        if let Ok(next) = next {
            // The next page repeats a half-read pack, and no more.
            let is_repeated = |(offset, _): &mut Id| (*offset >= next) != options.reverse;
            let repeated: Vec<_> =
                std::iter::from_fn(|| seen.messages.pop_if(is_repeated)).collect();
            assert!(repeated.len() < PACKED && repeated.iter().all(|id| id.1 > 0), "{repeated:?}");
        }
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
            eventually("the reader has all files", || {
                reader.max_offset() == world.log.max_offset()
                    && reader.min_offset() == world.log.min_offset()
            });
            (0..3 * round).for_each(|_| world.damage());
            let writer = ReadableLog::clone(&world.log);
            world.check(&writer);
            world.check(&reader);
        }
        world.log.close().unwrap();
        let later = Log::open_reader(world.scene.path(), &world.scene.options).unwrap();
        world.check(&later);
    }
}
