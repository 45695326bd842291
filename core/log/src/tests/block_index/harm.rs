//! An index that is missing, damaged or stale costs only time, and a writer repairs it.

use std::fs;
use std::os::unix::fs::FileExt;

use super::*;
use crate::test_hooks::eventually;
use crate::{OnDamage, Status};

const FILE_BYTES: u64 = 2048 * KIB;
const COUNT: usize = 1500;
const RARE: [usize; 4] = [3, 400, 1100, 1400];
const NODE_BYTES: usize = 64 * 96;

/// A closed log, and its records.
fn closed_log(rare: &[usize]) -> (Scene, Vec<AppendResult>) {
    let scene = scene_with_files_of(FILE_BYTES);
    let appended = fill(&scene.open().unwrap(), COUNT, rare);
    (scene, appended)
}

fn write_log(scene: &Scene, offset: u64, bytes: &[u8]) {
    let file = fs::OpenOptions::new().write(true).open(scene.file(0)).unwrap();
    file.write_all_at(bytes, offset).unwrap();
}

/// Cuts the log at a record, and appends as many as it had, as a program without the index would.
fn rewrite(scene: &Scene, appended: &[AppendResult], from: usize, count: usize, rare: &[usize]) {
    let index = fs::read(index_file(scene, 0)).unwrap();
    let start = appended[from].physical_offset.get();
    write_log(scene, start, &vec![0; (FILE_BYTES - start) as usize]);
    for name in ["checkpoint", "topicqueuetable"] {
        fs::remove_file(scene.path().join(name)).unwrap();
    }
    fill(&scene.open().unwrap(), count, rare);
    fs::write(index_file(scene, 0), index).unwrap();
}

#[test]
fn no_content_changes_an_answer() {
    let (scene, _) = closed_log(&RARE);
    let path = index_file(&scene, 0);
    let own = fs::read(&path).unwrap();
    let other = fs::read(index_file(&closed_log(&[5, 900]).0, 0)).unwrap();
    let with = |range: Range<usize>, byte: &dyn Fn(usize) -> u8| {
        let changed = |at| if range.contains(&at) { byte(at) } else { own[at] };
        (0..own.len()).map(changed).collect::<Vec<u8>>()
    };
    let mut contents = vec![Vec::new(), other.clone(), vec![0; own.len()], vec![0xFF; own.len()]];
    // The branch has one entry, which sums up the first leaf.
    for node in (1..4).map(|number| number * NODE_BYTES) {
        contents.push(own[..node + 50].to_vec());
        contents.push(with(node..node + NODE_BYTES, &|_| 0));
        contents.push(with(node..node + NODE_BYTES, &|at| other.get(at).copied().unwrap_or(0)));
        contents.push(with(node + 16..node + 80, &|_| 0));
        contents.push(with(node + 87..node + 88, &|at| own[at] ^ 1));
    }
    for content in contents {
        fs::write(&path, content).unwrap();
        assert_eq!(check(&reader_of(&scene), &alarms()).0, RARE.len());
        scene.open().unwrap().complete_block_index().unwrap();
        assert!(is_complete(&scene));
    }
}

#[test]
fn a_writer_builds_what_is_missing_or_damaged_in_the_background() {
    let scene = scene_with_files_of(FILE_BYTES);
    fill(&scene.open().unwrap(), 5000, &RARE);
    fs::remove_file(index_file(&scene, 0)).unwrap();
    let damaged = fs::OpenOptions::new().write(true).open(index_file(&scene, FILE_BYTES));
    damaged.unwrap().write_all_at(&[0; 96], 2 * NODE_BYTES as u64 + 960).unwrap();
    let unused = index_file(&scene, 9 * FILE_BYTES);
    let foreign = unused.with_file_name("notes.txt");
    [&unused, &foreign].iter().for_each(|path| fs::write(path, "?").unwrap());
    let log = scene.open().unwrap();
    eventually("the index is complete", || is_complete(&scene));
    assert_complete(&log, RARE.len());
    assert!(!unused.exists() && foreign.exists());
    let damaged = fs::read(index_file(&scene, FILE_BYTES)).unwrap();
    assert_ne!(damaged[2 * NODE_BYTES + 960..][..96], [0; 96]);
}

#[test]
fn a_log_that_was_cut_and_rewritten_hides_nothing() {
    for (from, count) in [(0, 1500), (390, 1110), (1105, 395), (1105, 20), (1490, 200)] {
        let (scene, appended) = closed_log(&RARE);
        let early = reader_of(&scene);
        assert_complete(&early, RARE.len());
        rewrite(&scene, &appended, from, count, &[1, 15]);
        let expected = RARE.iter().filter(|number| **number < from).count() + 2;
        let (found, bytes) = check(&reader_of(&scene), &alarms());
        assert_eq!(found, expected);
        assert!(bytes <= (count as u64 + 100) * KIB, "the entries before the cut are used");
        // A reader does not follow a log that has become shorter.
        if from + count >= COUNT {
            assert_eq!(check(&early, &alarms()).0, expected);
        }
        let log = scene.open().unwrap();
        fill(&log, 100, &[50]);
        log.complete_block_index().unwrap();
        assert_complete(&log, expected + 1);
    }
}

/// RocketMQ does not erase what it cuts off. If its new records end where an old one begins, its
/// next recovery takes the old ones for the rest of the log.
#[test]
fn no_index_counts_after_rocketmq_has_had_the_store() {
    let (scene, appended) = closed_log(&[]);
    let record = appended[700].physical_offset.get() as usize;
    let log = fs::read(scene.file(0)).unwrap();
    let topic = record + memchr::memmem::find(&log[record..], b"orders").unwrap();
    write_log(&scene, topic as u64, b"alarms");
    fs::write(scene.path().join("lock"), "lock").unwrap();
    assert_eq!(check(&reader_of(&scene), &alarms()).0, 1);
    let log = scene.open().unwrap();
    assert_eq!(check(&log, &alarms()).0, 1);
    log.complete_block_index().unwrap();
    assert_complete(&reader_of(&scene), 1);
}

#[test]
fn damage_in_the_log_can_have_been_any_record() {
    let mut scene = scene_with_files_of(FILE_BYTES);
    scene.options.append_record_crc = true;
    let appended = fill(&scene.open().unwrap(), COUNT, &RARE);
    let record = appended[400].physical_offset.get();
    let log = fs::read(scene.file(0)).unwrap();
    let topic = record + memchr::memmem::find(&log[record as usize..], b"alarms").unwrap() as u64;
    write_log(&scene, topic, b"orders");
    let check_reports = |options: ScanOptions<'_>| {
        let reader = reader_of(&scene);
        for parts in parts_to_read(&reader, &options) {
            assert!(parts.iter().any(|part| part.contains(&record)), "{parts:?}");
        }
        let error = reader.scan_with(&options).unwrap().find_map(Result::err).unwrap();
        assert_eq!((error.status(), error.offset()), (Status::Corruption, Some(record)));
        reader.scan_with(&options.on_damage(OnDamage::Skip)).unwrap().count()
    };
    assert_eq!(check_reports(alarms()), RARE.len() - 1);
    fs::remove_file(index_file(&scene, 0)).unwrap();
    scene.open().unwrap().complete_block_index().unwrap();
    assert_eq!(check_reports(alarms()), RARE.len() - 1);
    assert_eq!(check_reports(tagged("other").until_time(0)), 0);
}

#[test]
fn a_file_or_a_link_in_place_of_the_directory_is_left_alone() {
    let outside = tempfile::tempdir().unwrap();
    let kept = outside.path().join(format!("{:020}", 0));
    fs::write(&kept, "mine").unwrap();
    for is_link in [false, true] {
        let scene = scene_with_files_of(FILE_BYTES);
        let path = scene.path().join("blockindex");
        let target = if is_link { outside.path() } else { &kept };
        if is_link { std::os::unix::fs::symlink(target, path) } else { fs::write(path, "") }
            .unwrap();
        let log = scene.open().unwrap();
        fill(&log, COUNT, &RARE);
        assert_eq!(check(&log, &alarms()).0, RARE.len());
        assert!(log.complete_block_index().is_err());
        log.close().unwrap();
        assert_eq!(fs::read(&kept).unwrap(), b"mine");
    }
}
