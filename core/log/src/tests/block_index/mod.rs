//! The block index: what it saves (`finding.rs`), that no state of its files changes an answer
//! (`harm.rs`), and when they are written (`writing.rs`).

mod finding;
mod harm;
mod writing;

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;

use super::scene::Scene;
use crate::commit_log::BlockIndex;
use crate::filter::Selection;
use crate::{
    AppendResult, Filter, FlushMode, Log, Message, MessageView, ReadableLog, ScanOptions,
    StoreOptions,
};

const KIB: u64 = 1 << 10;
/// So much of the end of a log can be without entries.
const OPEN_BYTES: u64 = 32 * KIB;

fn scene_with_files_of(bytes: u64) -> Scene {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = bytes;
    scene
}

fn index_file(scene: &Scene, start: u64) -> PathBuf {
    scene.path().join(format!("blockindex/{start:020}"))
}

fn reader_of(scene: &Scene) -> crate::ReadOnlyLog {
    Log::open_reader(scene.path(), &StoreOptions::default()).unwrap()
}

/// Appends records of one size, about 1 KiB. Those with these numbers have the topic `alarms` and
/// the tag `void`, and all others `orders` and `sale`.
fn fill(log: &Log, count: usize, rare: &[usize]) -> Vec<AppendResult> {
    let append = |number| {
        let (topic, tag) =
            if rare.contains(&number) { ("alarms", "void") } else { ("orders", "sale") };
        log.append(&Message::new(topic, &[b'x'; 900]).tag(tag)).unwrap()
    };
    (0..count).map(append).collect()
}

fn alarms() -> ScanOptions<'static> {
    ScanOptions::new().topic("alarms")
}

fn tagged(tags: &str) -> ScanOptions<'static> {
    ScanOptions::new().filter(Filter::tags(tags).unwrap())
}

/// The parts of the log that the index leaves to a scan, forwards and backwards.
fn parts_to_read(log: &ReadableLog, options: &ScanOptions<'_>) -> [Vec<Range<u64>>; 2] {
    let all = log.min_offset().get()..log.max_offset().get();
    let mut locator = Selection::of(options).block_locator(log.files_now().unwrap()).unwrap();
    [false, true].map(|is_reverse| {
        let mut rest = all.clone();
        let mut parts = Vec::new();
        while !rest.is_empty() {
            let part = if is_reverse {
                locator.last_in(rest.clone())
            } else {
                locator.first_in(rest.clone())
            };
            assert!(rest.start <= part.start && part.start <= part.end && part.end <= rest.end);
            let next = if is_reverse { rest.start..part.start } else { part.end..rest.end };
            assert_ne!(std::mem::replace(&mut rest, next), rest, "the locator does not advance");
            parts.push(part);
        }
        parts
    })
}

/// Checks the index and the scans against a scan of everything. Returns the number of wanted
/// messages, and how many bytes the index leaves to read.
#[track_caller]
fn check(log: &ReadableLog, options: &ScanOptions<'_>) -> (usize, u64) {
    let offsets = |messages: &[MessageView]| -> Vec<u64> {
        messages.iter().map(|message| message.physical_offset().get()).collect()
    };
    let scan = |options: &ScanOptions<'_>| -> Vec<MessageView> {
        log.scan_with(options).unwrap().map(Result::unwrap).collect()
    };
    let mut messages = scan(&ScanOptions::new().unpack(options.unpack));
    let ends = messages.iter().map(|message| message.end_offset().get());
    let borders: BTreeSet<u64> = ends.collect();
    let is_border = |at: u64| borders.contains(&at) || at.is_multiple_of(log.segment_size_bytes());
    let times = Selection::of(options).store_times;
    messages.retain(|message| {
        options.topic.is_none_or(|topic| message.topic() == topic)
            && options.filter.as_ref().is_none_or(|filter| filter.matches(message))
            && times.contains(&message.store_timestamp_ms())
    });
    let mut wanted = offsets(&messages);
    let mut bytes = 0;
    for parts in parts_to_read(log, options) {
        assert!(parts.iter().all(|part| is_border(part.start)), "{parts:?}");
        for at in &wanted {
            assert!(parts.iter().any(|part| part.contains(at)), "{at} is not in {parts:?}");
        }
        bytes = bytes.max(parts.iter().map(|part| part.end - part.start).sum());
    }
    for offset in (log.min_offset().get()..log.max_offset().get()).step_by(9973) {
        let border = BlockIndex::of(log.files_now().unwrap()).border_before(offset).unwrap();
        assert!(border <= offset && is_border(border), "{border} for {offset}");
    }
    assert_eq!(offsets(&scan(options)), wanted);
    wanted.reverse();
    assert_eq!(offsets(&scan(&options.clone().reverse(true))), wanted);
    (wanted.len(), bytes)
}

/// Checks that the index has the whole log, and finds so many `alarms` in it.
#[track_caller]
fn assert_complete(log: &ReadableLog, count: usize) {
    let (found, bytes) = check(log, &alarms());
    assert_eq!(found, count);
    assert!(bytes <= OPEN_BYTES + count as u64 * 18 * KIB, "{bytes} bytes are left to read");
}

/// Whether the files have nearly all of the log.
fn is_complete(scene: &Scene) -> bool {
    let [parts, _] = parts_to_read(&reader_of(scene), &ScanOptions::new().topic("none"));
    parts.iter().map(|part| part.end - part.start).sum::<u64>() <= OPEN_BYTES
}
