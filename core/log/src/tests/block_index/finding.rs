//! How little of the log the index leaves to read.

use std::os::unix::fs::FileExt;

use super::*;
use crate::commit_log::RECORDS_READ;
use crate::files::codec::record::at;
use crate::{Compression, EncodedBatch, encode_batch};

#[test]
fn a_rare_record_has_a_block_of_its_own() {
    let scene = scene_with_files_of(2048 * KIB);
    let log = scene.open().unwrap();
    let rare = [100, 101, 700, 1500, 2500, 2900];
    let record_bytes = u64::from(fill(&log, 3000, &rare)[0].size_bytes);
    let check_all = |log: &ReadableLog| {
        let [_, unknown] = [alarms(), alarms().topic("none")].map(|it| check(log, &it).1);
        assert!(unknown <= OPEN_BYTES, "{unknown}");
        for options in [alarms(), tagged("void"), tagged("void || lost").topic("alarms")] {
            let (count, bytes) = check(log, &options);
            assert_eq!(count, rare.len());
            // The second of two neighbours is not rare.
            assert!(bytes - unknown <= 5 * record_bytes + 18 * KIB, "{bytes}");
        }
        assert_eq!(check(log, &tagged("void").topic("orders")), (0, unknown));
        assert_eq!(check(log, &tagged("sale")).0, 3000 - rare.len());
    };
    check_all(&log);
    check_all(&reader_of(&scene));
    log.close().unwrap();
    check_all(&reader_of(&scene));
}

#[test]
fn many_topics_do_not_hide_a_rare_tag() {
    let scene = scene_with_files_of(1024 * KIB);
    let log = scene.open().unwrap();
    for number in 0..4000 {
        let tag = if number == 2000 { "void" } else { "sale" };
        log.append(&Message::new(&format!("topic-{}", number % 1000), b"pears").tag(tag)).unwrap();
    }
    let (count, bytes) = check(&log, &tagged("void"));
    let unknown = check(&log, &tagged("none")).1;
    assert!(count == 1 && bytes - unknown < KIB, "{bytes} and {unknown}");
}

#[test]
fn a_scan_that_has_jumped_reads_nothing_in_vain_before_the_next_jump() {
    let scene = scene_with_files_of(4096 * KIB);
    let log = scene.open().unwrap();
    let rare: Vec<_> = (1..=50).map(|number| number * 60).collect();
    fill(&log, 3001, &rare);
    for reverse in [false, true] {
        let before = RECORDS_READ.get();
        assert_eq!(log.scan_with(&alarms().reverse(reverse)).unwrap().count(), rare.len());
        let read = RECORDS_READ.get() - before;
        assert!(read <= rare.len() as u64 + 20, "{read}");
    }
}

#[test]
fn the_tree_has_three_levels() {
    let scene = scene_with_files_of(128 << 20);
    let log = scene.open().unwrap();
    let body = vec![b'x'; 16 << 10];
    let rare = [0, 63, 64, 4095, 4096, 4160, 4199];
    for number in 0..4200 {
        let topic = if rare.contains(&number) { "alarms" } else { "orders" };
        log.append(&Message::new(topic, &body)).unwrap();
        // On a busy machine, the index could fall further behind than closing makes up for.
        if number % 1500 == 1499 {
            log.complete_block_index().unwrap();
        }
    }
    log.close().unwrap();
    let mut options = StoreOptions::default();
    options.set("check_crc_on_read", "false").unwrap();
    assert_complete(&Log::open_reader(scene.path(), &options).unwrap(), rare.len());
    // The root has one entry.
    let bytes = std::fs::read(index_file(&scene, 0)).unwrap();
    assert!(bytes[..96] != [0; 96] && bytes[96..192] == [0; 96]);
}

#[test]
fn appends_and_a_walk_write_the_same_entries() {
    let scene = scene_with_files_of(256 * KIB);
    let log = scene.open().unwrap();
    let item = Message::new("", b"item");
    let items = encode_batch(&[item, item.tag("inner")]).unwrap();
    let batch = |topic| EncodedBatch { shared: Message::new(topic, b""), items: &items };
    let message = Message::new("orders", b"pears");
    let appends: [&dyn Fn() -> crate::Result<AppendResult>; 7] = [
        &|| log.append(&message.properties(&[("TAGS", "first"), ("TAGS", "pair")])),
        &|| log.append(&message.properties(&[("TAGS", "replaced")]).tag("field")),
        &|| log.append(&message.tag("small").compression(Compression::Lz4)),
        &|| log.append_batch(&batch("orders")),
        &|| log.append_inner_batch(&batch("batches")),
        &|| log.append_packed(&batch("packs"), Compression::Zstd),
        &|| log.append(&Message::new(&"long".repeat(50), &[0; 40_000])),
    ];
    for append in appends {
        fill(&log, 60, &[]);
        append().unwrap();
    }
    fill(&log, 60, &[]);
    log.complete_block_index().unwrap();
    for (tags, stored, unpacked) in
        [("pair", 1, 1), ("field", 1, 1), ("small", 1, 1), ("inner", 1, 3)]
    {
        let (count, bytes) = check(&log, &tagged(tags).unpack(false));
        assert!(count == stored && bytes <= 2 * OPEN_BYTES, "{tags}: {count} in {bytes}");
        assert_eq!(check(&log, &tagged(tags)).0, unpacked);
    }
    assert_eq!(check(&log, &tagged("inner").topic("packs").unpack(true)).0, 1);

    let files = || [0, 256 * KIB].map(|start| std::fs::read(index_file(&scene, start)).unwrap());
    let appended = files();
    log.close().unwrap();
    std::fs::remove_dir_all(scene.path().join("blockindex")).unwrap();
    scene.open().unwrap().complete_block_index().unwrap();
    assert!(files() == appended);
}

/// A broker of RocketMQ takes its store times from a clock that can be set back.
#[test]
fn store_times_can_fall() {
    let scene = scene_with_files_of(512 * KIB);
    let log = scene.open().unwrap();
    let mut appended = Vec::new();
    for _ in 0..100 {
        scene.clock.advance_wall_and_steady(10);
        appended.extend(fill(&log, 10, &[]));
    }
    let time_of = |number: usize| appended[number].store_timestamp_ms;
    let between =
        |from, until| ScanOptions::new().from_time(time_of(from)).until_time(time_of(until));
    let (count, bytes) = check(&log, &between(300, 399));
    assert!(count == 100 && bytes <= 100 * KIB + 2 * OPEN_BYTES, "{count} in {bytes}");
    let offset_of = |number: usize| appended[number].physical_offset.get();
    let split_at = |log: &Log, number| {
        BlockIndex::of(log.files()).split_at_time(0..offset_of(999), time_of(number))
    };
    let split = split_at(&log, 300);
    assert!((offset_of(280)..=offset_of(300)).contains(&split.earlier.end), "{split:?}");
    assert!((offset_of(300)..offset_of(320)).contains(&split.later.start), "{split:?}");
    assert!(split.later.end > offset_of(960), "{split:?}");
    log.close().unwrap();

    let file = std::fs::OpenOptions::new().write(true).open(scene.file(0)).unwrap();
    for (number, time_ms) in [(50, time_of(900)), (450, time_of(0))] {
        let field = appended[number].physical_offset.get() + at::BORN_HOST as u64 + 8;
        file.write_all_at(&time_ms.to_be_bytes(), field).unwrap();
    }
    std::fs::remove_dir_all(scene.path().join("blockindex")).unwrap();
    let log = scene.open().unwrap();
    log.complete_block_index().unwrap();
    let split = split_at(&log, 300);
    assert!(split.earlier.end <= offset_of(50) && split.later.start > offset_of(450), "{split:?}");
    for options in [between(0, 0), between(900, 900)] {
        let (count, bytes) = check(&log, &options);
        assert!(count == 11 && bytes <= 3 * OPEN_BYTES, "{count} in {bytes}");
    }
}

#[test]
fn a_border_is_near_and_never_inside_a_body() {
    let scene = scene_with_files_of(1024 * KIB);
    let log = scene.open().unwrap();
    fill(&log, 1, &[]);
    let reader = reader_of(&scene);
    let files = reader.files_now().unwrap();
    fill(&log, 300, &[]);
    let large = log.append(&Message::new("orders", &[b'x'; 200_000])).unwrap();
    let large = large.physical_offset.get()..log.max_offset().get();
    log.close().unwrap();

    // The reader has not looked for new records.
    let index = BlockIndex::of(files);
    assert!(files.committed().get() < 2 * KIB);
    assert_eq!(index.border_before(1024 * KIB - 1), Some(large.end));
    assert_eq!(index.border_before(large.end - 1), Some(large.start));
    assert!(index.border_before(100 * KIB).unwrap() > 82 * KIB);
    assert_eq!(index.border_before(1024 * KIB), None);
}
