//! What a scan does with the answers of its locators.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{HEAD_BYTES, at, reversed};
use crate::commit_log::{Locator, RECORDS_READ, open_tail};
use crate::files::codec::record::CrcCheck;
use crate::test_hooks::SEGMENT;
use crate::tests::scene::{Scene, fill};
use crate::{Filter, FlushMode, Log, Message, Scan, ScanOptions, Status};

/// A locator that leaves out all but some parts of the log, which ascend.
#[derive(Debug, Clone, Default)]
pub(super) struct Parts {
    parts: Vec<Range<u64>>,
    /// Those to all its clones.
    questions: Arc<AtomicU64>,
    was_asked: bool,
}

impl Parts {
    pub(super) fn new(parts: Vec<Range<u64>>) -> Self {
        Self { parts, ..Self::default() }
    }

    fn within(&mut self, range: Range<u64>) -> impl DoubleEndedIterator<Item = Range<u64>> {
        self.questions.fetch_add(1, Ordering::Relaxed);
        self.was_asked = true;
        let cut = move |part: &Range<u64>| part.start.max(range.start)..part.end.min(range.end);
        self.parts.iter().map(cut).filter(|part| !part.is_empty())
    }
}

impl Locator for Parts {
    /// Once it was asked, it is as cheap as the queues of a topic.
    fn prepare(&mut self, _range: Range<u64>, credit_bytes: &mut u64) -> bool {
        *credit_bytes > 0 || self.was_asked
    }

    fn first_in(&mut self, range: Range<u64>) -> Range<u64> {
        self.within(range.clone()).next().unwrap_or(range.end..range.end)
    }

    fn last_in(&mut self, range: Range<u64>) -> Range<u64> {
        self.within(range.clone()).next_back().unwrap_or(range.start..range.start)
    }
}

/// Appends a message of the topic `rare` after each 50 KB of others, and returns their ranges.
fn fill_with_rare(log: &Log, count: usize) -> Vec<Range<u64>> {
    let append = |_| {
        fill(log, 250, 100);
        let placed = log.append(&Message::new("rare", b"fire")).unwrap();
        placed.physical_offset.get()..placed.end_offset().get()
    };
    let ranges = (0..count).map(append).collect();
    fill(log, 250, 100);
    ranges
}

/// A scan of the topic `rare` that has only this locator.
fn scan_of_rare(log: &Log, options: &ScanOptions<'_>, parts: &Parts) -> Scan {
    let scan = log.scan_with(options).unwrap().select(Some("rare"), Filter::all());
    scan.locating(Box::new(parts.clone()))
}

fn starts(scan: &mut Scan) -> Vec<u64> {
    scan.map(|message| message.unwrap().physical_offset().get()).collect()
}

#[test]
fn a_scan_reads_what_all_its_locators_leave_in() {
    let log = Scene::new(FlushMode::Async).open().unwrap();
    let rare = fill_with_rare(&log, 12);
    let each = |step| Parts::new(rare.iter().step_by(step).cloned().collect());
    for (reverse, unpack) in [(false, false), (false, true), (true, false), (true, true)] {
        let options = ScanOptions::new().reverse(reverse).unpack(unpack);
        let scan = scan_of_rare(&log, &options, &each(2)).locating(Box::new(each(3)));
        let mut scan = scan.including(&rare[7..8]);
        let before = RECORDS_READ.get();
        let mut found = starts(&mut scan);
        assert!(RECORDS_READ.get() - before < 30);
        if reverse {
            found.reverse();
        }
        assert_eq!(found, [0, 6, 7].map(|index| rare[index].start));
        assert_eq!(scan.offset(), if reverse { at(0) } else { log.max_offset() });
    }
}

#[test]
fn a_scan_that_finds_messages_asks_no_locator() {
    let log = Scene::new(FlushMode::Async).open().unwrap();
    for topic in ["rare", "t", "t"].repeat(1000) {
        log.append(&Message::new(topic, b"20 pears")).unwrap();
    }
    let nothing = Parts::default();
    for options in [ScanOptions::new(), reversed()] {
        assert_eq!(scan_of_rare(&log, &options, &nothing).count(), 1000);
    }
    assert_eq!(nothing.questions.load(Ordering::Relaxed), 0);
}

#[test]
fn a_jump_ends_with_the_durable_log_and_continues_with_it() {
    let log = Scene::new(FlushMode::Async).open().unwrap();
    let mut rare = fill_with_rare(&log, 1);
    log.flush().unwrap();
    let durable = log.max_offset();
    rare.extend(fill_with_rare(&log, 1));
    let parts = Parts::new(rare.clone());
    let mut scan = scan_of_rare(&log, &ScanOptions::new().durable(true), &parts);
    assert_eq!(starts(&mut scan), [rare[0].start]);
    assert_eq!(scan.offset(), durable);
    log.flush().unwrap();
    assert_eq!(starts(&mut scan), [rare[1].start]);
}

#[test]
fn a_jump_to_an_until_inside_a_record_ends_where_a_walk_does() {
    let log = Scene::new(FlushMode::Async).open().unwrap();
    let rare = fill_with_rare(&log, 4);
    let nothing = Parts::default();
    for until in [rare[1].end + 1, rare[1].end + 20_001, rare[2].start - 1, SEGMENT - 1] {
        for options in [ScanOptions::new(), reversed()].map(|it| it.until(at(until))) {
            let mut walking = log.scan_with(&options).unwrap();
            starts(&mut walking);
            let mut jumping = scan_of_rare(&log, &options, &nothing);
            assert_eq!(starts(&mut jumping), [0; 0]);
            assert_eq!(jumping.offset(), walking.offset(), "{options:?}");
        }
    }
}

#[test]
fn no_jump_passes_a_removed_file() {
    let log = Scene::new(FlushMode::Async).open().unwrap();
    let rare = fill_with_rare(&log, 12);
    let parts = Parts::new(vec![rare[0].clone(), rare[11].clone()]);
    let mut forwards = scan_of_rare(&log, &ScanOptions::new(), &parts);
    let mut backwards = scan_of_rare(&log, &reversed().until(at(rare[1].start)), &parts);
    let tail = open_tail(log.files(), at(0), CrcCheck::Verify, Box::new(|_| Ok(()))).unwrap();
    let mut tail = tail.select(Some("rare"), Filter::all()).locating(Box::new(parts));
    for scan in [&mut forwards, &mut backwards, &mut tail] {
        scan.next().unwrap().unwrap();
    }
    log.flush().unwrap();
    log.remove_before(at(3 * SEGMENT)).unwrap();
    for mut scan in [forwards, backwards] {
        assert_eq!(scan.next().unwrap().unwrap_err().status(), Status::OffsetOutOfRange);
    }
    assert_eq!(starts(&mut tail), [rare[11].start]);
}

#[test]
fn damage_counts_only_where_a_wanted_message_can_be() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let rare = fill_with_rare(&log, 3);
    scene.overwrite(rare[0].end + HEAD_BYTES, b"?");
    scene.overwrite(rare[2].start + HEAD_BYTES, b"?");
    let mut scan = scan_of_rare(&log, &ScanOptions::new(), &Parts::new(rare.clone()));
    assert_eq!(scan.by_ref().take(2).map(Result::unwrap).count(), 2);
    for _ in 0..2 {
        assert_eq!(scan.next().unwrap().unwrap_err().offset(), Some(rare[2].start));
        assert_eq!(scan.offset(), at(rare[2].start));
    }
}
