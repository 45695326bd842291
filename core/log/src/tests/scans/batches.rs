//! The limits of a read of the bindings. `model.rs` compares its messages.

use std::time::Duration;

use super::{offsets, reversed};
use crate::bindings::{Filled, FirstMessage, ReadInto};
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

fn read(scan: &mut Scan, first: FirstMessage, window_bytes: usize) -> Filled {
    scan.read_ahead(first, window_bytes, ReadInto::Function(&mut |_| true)).unwrap()
}

#[test]
fn a_read_that_has_a_message_searches_only_its_window() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    append_rare_pair(&log, 20);
    for options in [ScanOptions::new(), reversed()].map(with_property) {
        let mut scan = log.scan_with(&options).unwrap();
        let from = scan.offset().get();
        let filled = read(&mut scan, FirstMessage::Search, 4000);
        assert_eq!(filled, Filled { count: 1, is_at_end: false });
        assert!((4000..6000).contains(&scan.offset().get().abs_diff(from)));
        assert_eq!(read(&mut scan, FirstMessage::AlreadyRead, 4000).count, 0);
        let filled = read(&mut scan, FirstMessage::Search, 4000);
        assert_eq!(filled, Filled { count: 1, is_at_end: true });
    }
}

#[test]
fn a_long_search_returns_to_its_caller_unless_it_waits() {
    let mut scene = Scene::new(FlushMode::Async);
    scene.options.segment_size_bytes = 8 << 20;
    let log = scene.open().unwrap();
    append_rare_pair(&log, 5000);
    let wait = FirstMessage::Wait(Duration::ZERO);
    for (first, expected) in [(FirstMessage::Search, [1, 0, 1]), (wait, [1, 1, 0])] {
        let mut scan = log.scan_with(&with_property(ScanOptions::new())).unwrap();
        assert_eq!(expected.map(|_| read(&mut scan, first, 1).count), expected);
    }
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
    assert_eq!(read(&mut scan, FirstMessage::Search, 1).count, 1);
    assert_eq!(scan.offset().get(), first.physical_offset.get() + 1);
}

#[test]
fn a_message_that_is_put_back_comes_again_also_without_a_pin() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    while log.max_offset().get() < 2 * log.segment_size_bytes() {
        append_rare_pair(&log, 10);
    }
    for options in [ScanOptions::new(), reversed()].map(with_property) {
        let mut scan = log.scan_with(&options).unwrap();
        let mut found = Vec::new();
        while let Some(message) = scan.next().transpose().unwrap() {
            scan.put_back(&message);
            assert!(scan.unpin());
            found.push(scan.next().unwrap().unwrap().physical_offset());
            assert!(scan.unpin());
        }
        assert_eq!(found, offsets(&log, &options));
    }
}
