//! The limits of a step. `model.rs` compares its messages.

use std::time::Duration;

use super::{offsets, reversed};
use crate::bindings::{BorrowedMessage, Call, ReadAhead, ReadInto, Source, Step, Taken};
use crate::tests::scene::Scene;
use crate::{
    Compression, EncodedBatch, Filter, FlushMode, Log, Message, Scan, ScanOptions, encode_batch,
};

/// No index knows this filter, so a scan with it tests each record.
fn with_property(options: ScanOptions<'static>) -> ScanOptions<'static> {
    options.filter(Filter::sql("rare IS NOT NULL").unwrap())
}

/// Appends two rare messages with so many messages of 1000 bytes between them.
fn append_rare_pair(log: &Log, between: usize) {
    let rare = Message { properties: &[("rare", "1")], ..Message::new("t", b"rare") };
    log.append(&rare).unwrap();
    for _ in 0..between {
        log.append(&Message::new("t", &[b'x'; 1000])).unwrap();
    }
    log.append(&rare).unwrap();
}

/// The number of messages that a step of a call gives, and its result.
fn read(scan: &mut Scan, mut call: Call, window_bytes: usize) -> (usize, Step) {
    let mut count = 0;
    let mut take = |_: BorrowedMessage<'_>| {
        count += 1;
        Taken::Yes
    };
    let step = scan.step(&mut call, window_bytes, ReadInto::Function(&mut take)).unwrap();
    (count, step)
}

fn now() -> Call {
    Call::new(Duration::ZERO)
}

#[test]
fn a_read_that_has_a_message_searches_only_its_window() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    append_rare_pair(&log, 20);
    for options in [ScanOptions::new(), reversed()].map(with_property) {
        let mut scan = log.scan_with(&options).unwrap();
        let from = scan.offset().get();
        assert!(matches!(read(&mut scan, now(), 4000), (1, Step::Read { is_at_end: false })));
        assert!((4000..6000).contains(&scan.offset().get().abs_diff(from)));
        assert!(matches!(read(&mut scan, Call::further(), 4000), (0, Step::TimedOut)));
        assert!(matches!(read(&mut scan, now(), 4000), (1, Step::Read { is_at_end: true })));
    }
}

#[test]
fn a_long_search_returns_to_its_caller() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = 8 << 20;
    let log = scene.open().unwrap();
    append_rare_pair(&log, 5000);
    let mut scan = log.scan_with(&with_property(ScanOptions::new())).unwrap();
    let steps = [(); 4].map(|()| read(&mut scan, now(), 1));
    assert!(matches!(steps, [(1, _), (0, Step::Pause), (1, _), (0, Step::TimedOut)]), "{steps:?}");
}

#[test]
fn neither_the_position_nor_a_commit_covers_what_was_read_ahead() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    append_rare_pair(&log, 100);
    let all = offsets(&log, &ScanOptions::new());
    let mut reader = ReadAhead::new(log.scan_with(&ScanOptions::new().name("uplink")).unwrap());
    assert!(now().run(|call| reader.fill(call, 50, false)).unwrap());
    assert_eq!(reader.count(), 50);
    let second = [(); 2].map(|()| reader.take().unwrap())[1].clone();
    assert_eq!(reader.position(), all[2].get());
    reader.put_back(second);
    let too_far = reader.prepare_commit(Some(all[2])).map(drop).unwrap_err();
    assert_eq!(too_far.status(), crate::Status::OffsetOutOfRange);
    reader.prepare_commit(None).unwrap()().unwrap();
    assert_eq!(log.followers().unwrap()[0].offset, all[1]);
}

#[test]
fn a_window_ends_inside_a_pack() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let items = encode_batch(&[Message::new("t", b"x"); 3]).unwrap();
    let batch = EncodedBatch { shared: Message::new("t", b""), items: &items };
    let first = log.append_packed(&batch, Compression::Lz4).unwrap();
    log.append_packed(&batch, Compression::Lz4).unwrap();
    let mut scan = log.scan_with(&ScanOptions::new()).unwrap();
    assert_eq!(read(&mut scan, now(), 1).0, 1);
    assert_eq!(scan.offset().get(), first.physical_offset.get() + 1);
}

#[test]
fn a_message_that_is_refused_comes_again_also_without_a_pin() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    while log.max_offset().get() < 2 * log.segment_size_bytes() {
        append_rare_pair(&log, 10);
    }
    for options in [ScanOptions::new(), reversed()].map(with_property) {
        let mut scan = log.scan_with(&options).unwrap();
        let mut found = Vec::new();
        while now().run(|call| scan.step(call, 1, ReadInto::Function(&mut |_| Taken::No))).unwrap()
        {
            assert!(scan.unpin());
            found.push(scan.next().unwrap().unwrap().physical_offset());
            assert!(scan.unpin());
        }
        assert_eq!(found, offsets(&log, &options));
    }
}
