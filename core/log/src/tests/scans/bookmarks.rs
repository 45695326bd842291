//! Bookmarks, in a model of a log that is cut, restored and removed, and as text.

use proptest::prelude::{Rng, Strategy, any, proptest};
use proptest::test_runner::{Config, RngAlgorithm, TestRng};

use super::{at, offsets, reversed};
use crate::test_hooks::SEGMENT;
use crate::tests::scene::{Scene, fill};
use crate::{
    Bookmark, Compression, EncodedBatch, FlushMode, Log, Message, ReadableLog, ScanOptions, Status,
    encode_batch,
};

/// A message of the model. No two have the same number, also in different histories.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Listed {
    number: i32,
    offset: u64,
}

/// A bookmark, and the messages that the log has had before it.
struct Saved {
    text: String,
    before: Vec<Listed>,
}

struct World {
    random: TestRng,
    scene: Scene,
    log: Log,
    /// With those that were removed.
    list: Vec<Listed>,
    appended: i32,
    saved: Vec<Saved>,
    backup: Option<(Scene, Vec<Listed>)>,
}

impl World {
    fn below(&mut self, end: usize) -> usize {
        self.random.next_u32() as usize % end
    }

    /// Few sizes, so that the records of two histories often have the same borders.
    fn append(&mut self) {
        for _ in 0..self.below(30) {
            let count = if self.below(8) == 0 { 3 } else { 1 };
            let body = vec![b'x'; if self.below(10) == 0 { 9000 } else { 500 }];
            let first = self.appended;
            self.appended += count;
            let item = |flag| Message { flag, ..Message::new("t", &body) };
            let placed = if count == 1 {
                self.log.append(&item(first))
            } else {
                let items =
                    encode_batch(&Vec::from_iter((first..first + count).map(item))).unwrap();
                let batch = EncodedBatch { shared: Message::new("t", b""), items: &items };
                self.log.append_packed(&batch, Compression::None)
            };
            let offsets = placed.unwrap().physical_offset.get()..;
            let added = (first..first + count).zip(offsets);
            self.list.extend(added.map(|(number, offset)| Listed { number, offset }));
        }
    }

    /// One scan gives many bookmarks, so that it finds them in each of its ways.
    fn save(&mut self) {
        let mut scan = self.log.scan_with(&ScanOptions::new()).unwrap();
        while let Some(message) = scan.nth(self.below(8).pow(2)) {
            let offset = message.unwrap().physical_offset().get();
            let before = self.list.iter().copied().filter(|it| it.offset <= offset).collect();
            self.saved.push(Saved { text: scan.bookmark().unwrap().to_string(), before });
        }
    }

    fn continue_in(&mut self, scene: Scene, list: Vec<Listed>) {
        (self.log, self.list) = (scene.open().unwrap(), list);
        self.scene = scene;
    }

    /// A power failure takes what is not durable.
    fn cut(&mut self) {
        let durable = self.log.durable_offset().get();
        let end = self.log.max_offset().get();
        let mut after = self.scene.copy();
        after.boot_id += 1;
        for start in (durable / SEGMENT * SEGMENT..end).step_by(SEGMENT as usize) {
            let from = start.max(durable);
            after.overwrite(from, &vec![0; (start + SEGMENT - from) as usize]);
        }
        let list = self.list.iter().copied().filter(|it| it.offset < durable).collect();
        self.continue_in(after, list);
    }

    fn change(&mut self) {
        match self.below(6) {
            0 => self.log.flush().unwrap(),
            1 => self.cut(),
            2 => {
                self.log.flush().unwrap();
                self.backup = Some((self.scene.copy(), self.list.clone()));
            }
            3 if let Some((backup, list)) = self.backup.take() => self.continue_in(backup, list),
            4 => {
                let before = self.log.max_offset().get().saturating_sub(SEGMENT);
                self.log.remove_before(at(before)).unwrap();
            }
            _ => {}
        }
    }

    fn check(&self, log: &ReadableLog) {
        let first = self.log.min_offset().get();
        for Saved { text, before } in &self.saved {
            let bookmark: Bookmark = text.parse().unwrap();
            let scan = log.scan_with(&ScanOptions::new().bookmark(bookmark.clone()));
            let found = scan.map(|scan| Vec::from_iter(scan.map(|it| it.unwrap().flag())));
            let found = found.map_err(|error| error.status());
            let is_compared = before.last().unwrap().offset >= first;
            match self.list.strip_prefix(&before[..]) {
                Some([next, ..]) if next.offset < first => {
                    assert_eq!(found, Err(Status::OffsetOutOfRange), "{text}");
                }
                Some(rest) => assert_eq!(found, Ok(rest.iter().map(|it| it.number).collect())),
                None if is_compared => assert_eq!(found, Err(Status::Corruption), "{text}"),
                // A removed record cannot be compared.
                None => {}
            }
        }
    }
}

proptest! {
    #![proptest_config(Config { cases: 8, failure_persistence: None, ..Config::default() })]

    #[test]
    #[cfg_attr(cairnlog_sanitizer, ignore = "slow: it opens many logs")]
    fn a_bookmark_gives_the_rest_or_fails(seed in any::<[u8; 32]>().no_shrink()) {
        let scene = Scene::new(FlushMode::Async);
        let mut world = World {
            random: TestRng::from_seed(RngAlgorithm::ChaCha, &seed),
            log: scene.open().unwrap(),
            scene,
            list: Vec::new(),
            appended: 0,
            saved: Vec::new(),
            backup: None,
        };
        for _ in 0..20 {
            world.append();
            world.save();
            world.change();
            world.check(&world.log);
        }
        world.check(&Log::open_reader(world.scene.path(), &world.scene.options).unwrap());
    }

    #[test]
    fn no_text_makes_the_parser_panic(text in "[0-9]{0,20}(-[0-9a-f\u{e9}+]{0,17}){0,4}") {
        assert_eq!(text.parse::<Bookmark>().unwrap_err().status(), Status::InvalidArgument);
    }
}

fn after_two_of_three(log: &Log) -> Bookmark {
    fill(log, 3, 100);
    let mut scan = log.scan_with(&ScanOptions::new()).unwrap();
    scan.nth(1).unwrap().unwrap();
    scan.bookmark().unwrap()
}

#[test]
fn the_text_can_come_from_a_file_but_cannot_change() {
    let bookmark = after_two_of_three(&Scene::new(FlushMode::Async).open().unwrap());
    let text = bookmark.to_string();
    for saved in [format!("\u{feff}{text}\r\n"), format!(" {text} "), text.to_uppercase()] {
        assert_eq!(saved.parse::<Bookmark>().unwrap(), bookmark);
    }
    for index in 0..text.len() {
        let other = if &text[index..=index] == "1" { "2" } else { "1" };
        let changed = [&text[..index], other, &text[index + 1..]].concat();
        for wrong in [&text[..index], &changed] {
            assert_eq!(wrong.parse::<Bookmark>().unwrap_err().status(), Status::InvalidArgument);
        }
    }
}

#[test]
fn it_moves_a_name_only_if_it_fits_the_log() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let bookmark = after_two_of_three(&log);
    let other = Scene::new(FlushMode::Async);
    other.clock.set_wall_by(1);
    let foreign = after_two_of_three(&other.open().unwrap());
    let named = || ScanOptions::new().name("uplink");
    let refusal = |options| log.scan_with(&options).unwrap_err().status();

    assert_eq!(refusal(named().bookmark(foreign.clone())), Status::Corruption);
    assert!(log.followers().unwrap().is_empty());
    drop(log.scan_with(&named().bookmark(bookmark.clone())).unwrap());
    assert_eq!(refusal(named().bookmark(foreign)), Status::Corruption);
    assert_eq!(offsets(&log, &named()), [bookmark.offset()]);

    assert_eq!(refusal(reversed().bookmark(bookmark.clone())), Status::InvalidArgument);
    assert_eq!(refusal(named().bookmark(bookmark).from_offset(at(1))), Status::InvalidArgument);
    let backwards = log.scan_with(&reversed()).unwrap();
    assert_eq!(backwards.bookmark().unwrap_err().status(), Status::InvalidArgument);
}

#[test]
fn a_closed_log_gives_none_without_a_fingerprint() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    fill(&log, 3, 100);
    let mut scan = log.scan_with(&ScanOptions::new()).unwrap();
    scan.next().unwrap().unwrap();
    log.close().unwrap();
    assert_eq!(scan.bookmark().unwrap_err().status(), Status::StoreClosed);
}
