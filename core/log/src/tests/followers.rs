//! Scans with a name, in the writer and in a reader, and the log that is freed behind them.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::scene::{Scene, fill};
use crate::test_hooks::fault_disk::{Call, Hits};
use crate::test_hooks::{PATIENCE, SEGMENT};
use crate::{
    DamagePolicy, Error, Filter, FlushMode, Log, Message, OnDamage, PhysicalOffset, ReadOnlyLog,
    ReadableLog, Scan, ScanOptions, Status, WhenFull,
};

fn scene() -> Scene {
    Scene::new(FlushMode::Async)
}

/// A log of at most four files, which is freed behind its names.
fn buffer() -> Scene {
    let mut scene = scene();
    scene.options.max_total_bytes = 4 * SEGMENT;
    scene.options.when_full = WhenFull::Refuse;
    scene.options.retention_enable = true;
    scene.options.page_cache_busy_timeout_ms = PATIENCE.as_millis() as u64;
    scene
}

fn reader(scene: &Scene) -> ReadOnlyLog {
    Log::open_reader(scene.path(), &scene.options).unwrap()
}

fn uplink() -> ScanOptions<'static> {
    ScanOptions::new().name("uplink")
}

fn file_of_uplink(scene: &Scene) -> PathBuf {
    scene.path().join("followers/uplink")
}

fn append(log: &Log, bodies: &str) {
    for body in bodies.split(' ') {
        log.append(&Message::new("t", body.as_bytes())).unwrap();
    }
    log.flush().unwrap();
}

fn take(scan: &mut Scan, count: usize) -> String {
    let text = |message: crate::MessageView| String::from_utf8(message.body().to_vec()).unwrap();
    scan.take(count).map(|message| text(message.unwrap())).collect::<Vec<_>>().join(" ")
}

/// Reads and commits so many messages under the name.
fn forward(log: &ReadableLog, count: usize) -> String {
    let mut scan = log.scan_with(&uplink()).unwrap();
    let sent = take(&mut scan, count);
    scan.commit().unwrap();
    sent
}

fn refusal(log: &ReadableLog, options: &ScanOptions<'_>) -> Error {
    log.scan_with(options).unwrap_err()
}

fn fill_to_limit(log: &Log) -> Error {
    let message = Message::new("t", &[7; 1000]);
    (0..10 * SEGMENT / 1000).find_map(|_| log.append(&message).err()).unwrap()
}

#[test]
fn a_name_continues_after_its_last_commit() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b c d e");
    assert_eq!(forward(&log, 1), "a");
    assert_eq!(take(&mut log.scan_with(&uplink()).unwrap(), 2), "b c");
    assert_eq!(forward(&reader(&scene), 2), "b c");
    assert_eq!(forward(&scene.copy().open().unwrap(), 9), "d e");
    assert_eq!(take(&mut log.scan_with(&ScanOptions::new().name("other")).unwrap(), 1), "a");
    let listed = log.followers().unwrap();
    let names: Vec<_> = listed.iter().map(|it| (&*it.name, it.lag_bytes * 5)).collect();
    assert_eq!(
        names,
        [("other", 5 * log.max_offset().get()), ("uplink", 2 * log.max_offset().get())]
    );
}

#[test]
fn a_commit_covers_what_was_filtered_out_but_not_what_is_after_until_time() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a");
    let until_ms = log.read_at(log.min_offset()).unwrap().store_timestamp_ms();
    log.append(&Message::new("other", b"x")).unwrap();
    scene.clock.advance_wall_and_steady(5000);
    append(&log, "b");
    let mut scan = log.scan_with(&uplink().topic("t").until_time(until_ms)).unwrap();
    assert_eq!(take(&mut scan, 9), "a");
    scan.commit().unwrap();
    drop(scan);
    assert_eq!(take(&mut log.scan_with(&uplink().topic("t")).unwrap(), 9), "b");
}

#[test]
fn one_scan_holds_a_name_until_it_or_its_store_ends() {
    let scene = scene();
    let log = scene.open().unwrap();
    let first = reader(&scene);
    let scan = first.scan_with(&uplink()).unwrap();
    assert_eq!(refusal(&log, &uplink()).status(), Status::StoreLocked);
    assert_eq!(log.delete_follower("uplink").unwrap_err().status(), Status::StoreLocked);
    assert!(log.followers().unwrap()[0].is_open);
    first.close();
    assert_eq!(scan.commit().unwrap_err().status(), Status::StoreClosed);
    let _of_writer = log.scan_with(&uplink()).unwrap();
    log.close().unwrap();
    let second = reader(&scene);
    assert!(second.delete_follower("uplink").unwrap());
    assert!(!second.delete_follower("uplink").unwrap());
}

#[test]
fn a_refused_scan_changes_no_name() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b");
    let at = |offset| uplink().from_offset(PhysicalOffset::new(offset));
    let mut wrong = vec![
        (at(3), Status::NotARecord),
        (at(1 << 40), Status::OffsetOutOfRange),
        (uplink().reverse(true), Status::InvalidArgument),
        (uplink().topic("no topic"), Status::TopicIllegal),
    ];
    let long = "n".repeat(128);
    wrong.extend(
        ["", "../lock", "a.b", &long].map(|it| (uplink().name(it), Status::InvalidArgument)),
    );
    for names in [0, 1] {
        for (options, status) in &wrong {
            assert_eq!(refusal(&log, options).status(), *status, "{options:?}");
        }
        assert_eq!(log.followers().unwrap().len(), names);
        assert_eq!(forward(&log, 1), ["a", "b"][names]);
    }
    let unnamed = log.scan_with(&ScanOptions::new()).unwrap();
    assert_eq!(unnamed.commit().unwrap_err().status(), Status::InvalidArgument);
}

#[test]
fn an_overtaken_name_fails_until_the_program_names_an_offset() {
    // A name that has committed nothing is at 0, which does not stand for the oldest message.
    for sent in [0, 1] {
        let scene = scene();
        let log = scene.open().unwrap();
        let offsets = fill(&log, 3 * SEGMENT as usize / 1000, 1000);
        forward(&log, sent);
        log.remove_before(offsets[offsets.len() / 2]).unwrap();
        for log in [&*log, &*reader(&scene)] {
            assert_eq!(refusal(log, &uplink()).status(), Status::OffsetOutOfRange);
            assert!(log.followers().unwrap()[0].problem.is_some());
        }
        drop(log.scan_with(&uplink().from_offset(PhysicalOffset::new(0))).unwrap());
        assert_eq!(log.scan_with(&uplink()).unwrap().offset(), log.min_offset());
    }
}

#[test]
fn a_repair_lowers_a_name_and_ends_its_open_scan() {
    let mut scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b c");
    let second = log.scan(log.min_offset()).unwrap().nth(1).unwrap().unwrap().physical_offset();
    log.close().unwrap();
    let reader = reader(&scene);
    let mut scan = reader.scan_with(&uplink()).unwrap();
    assert_eq!(take(&mut scan, 2), "a b");
    scan.commit().unwrap();
    assert_eq!(take(&mut scan, 1), "c");
    scene.overwrite(second.get(), &[0xEE; 40]);
    scene.options.damage_policy = DamagePolicy::Truncate;
    fs::remove_file(scene.path().join("topicqueuetable")).unwrap();
    let log = scene.open().unwrap();
    append(&log, "x y z");
    assert_eq!(scan.commit().unwrap_err().status(), Status::Corruption);
    drop(scan);
    assert_eq!(forward(&log, 9), "x y z");
}

#[test]
fn a_cut_after_a_kill_ends_a_scan_that_has_not_committed() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a");
    let last = log.append(&Message::new("t", b"b")).unwrap().physical_offset;
    // The checkpoint of this copy knows of no sync.
    let mut killed = scene.copy();
    killed.boot_id = crate::sys::boot_id().unwrap_or(0);
    let reader = reader(&killed);
    let mut scan = reader.scan_with(&uplink()).unwrap();
    assert_eq!(take(&mut scan, 9), "a b");
    killed.overwrite(last.get() + 88, b"?");
    let log = killed.open().unwrap();
    append(&log, "x y");
    assert_eq!(scan.commit().unwrap_err().status(), Status::Corruption);
    drop(scan);
    assert_eq!(forward(&log, 9), "a x y");
}

#[test]
fn damage_to_the_last_committed_message_stops_no_scan_that_skips_damage() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b");
    forward(&log, 1);
    scene.overwrite(88, b"?");
    assert!(refusal(&log, &uplink()).to_string().contains("is damaged"));
    let mut scan = log.scan_with(&uplink().on_damage(OnDamage::Skip)).unwrap();
    assert_eq!(take(&mut scan, 9), "b");
}

#[test]
fn a_name_fails_in_a_log_that_another_program_has_rewritten() {
    let old = scene();
    let log = old.open().unwrap();
    append(&log, "a b c");
    forward(&log, 9);
    for bodies in ["w x", "w x y", "w x y z"] {
        let new = scene();
        new.clock.advance_wall_and_steady(60_000);
        append(&new.open().unwrap(), bodies);
        fs::create_dir(new.path().join("followers")).unwrap();
        fs::copy(file_of_uplink(&old), file_of_uplink(&new)).unwrap();
        let log = new.open().unwrap();
        assert_eq!(refusal(&log, &uplink()).status(), Status::Corruption, "{bodies}");
    }
}

#[test]
fn a_torn_commit_leaves_the_one_before_and_damage_is_an_error() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b c");
    forward(&log, 1);
    let before = fs::read(file_of_uplink(&scene)).unwrap();
    forward(&log, 1);
    let after = fs::read(file_of_uplink(&scene)).unwrap();
    let changed = before.iter().zip(&after).position(|(old, new)| old != new).unwrap() as u64;
    let file = fs::File::options().write(true).open(file_of_uplink(&scene)).unwrap();
    file.write_all_at(b"torn", changed).unwrap();
    assert_eq!(take(&mut log.scan_with(&uplink()).unwrap(), 9), "b c");
    file.write_all_at(b"torn", changed ^ 512).unwrap();
    assert_eq!(refusal(&log, &uplink()).status(), Status::Corruption);
    log.close().unwrap();
    let log = scene.open().unwrap();
    drop(log.scan_with(&uplink().from_offset(PhysicalOffset::new(0))).unwrap());
    assert_eq!(forward(&log, 9), "a b c");
}

#[test]
fn a_commit_syncs_creates_no_file_and_can_be_repeated_after_a_failure() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b");
    let mut scan = log.scan_with(&uplink()).unwrap();
    take(&mut scan, 1);
    scene.disk.forget_calls();
    scene.disk.fail(Call::SyncData, "followers", Hits::Own(1), libc::EIO);
    assert_eq!(scan.commit().unwrap_err().status(), Status::Io);
    scan.commit().unwrap();
    scan.commit().unwrap();
    assert_eq!(scene.disk.count(Call::SyncData, "followers"), 2);
    assert_eq!(scene.disk.count(Call::Create, "followers"), 0);
    drop(scan);
    assert_eq!(forward(&log, 9), "b");
}

#[test]
fn a_commit_leaves_a_snapshot_of_hard_links_alone() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b");
    forward(&log, 1);
    let snapshot = scene.path().join("snapshot");
    fs::hard_link(file_of_uplink(&scene), &snapshot).unwrap();
    let before = fs::read(&snapshot).unwrap();
    let mut scan = log.scan_with(&uplink()).unwrap();
    assert_eq!(refusal(&log, &uplink()).status(), Status::StoreLocked);
    assert_eq!(take(&mut scan, 9), "b");
    scan.commit().unwrap();
    assert_eq!(fs::read(&snapshot).unwrap(), before);
}

#[test]
fn a_buffer_is_freed_only_behind_all_its_names() {
    let scene = buffer();
    let log = scene.open().unwrap();
    assert_eq!(fill_to_limit(&log).status(), Status::DiskUsageHigh);
    assert_eq!(log.min_offset().get(), 0, "the log has no name");
    log.flush().unwrap();
    let reader = reader(&scene);
    drop(reader.scan_with(&ScanOptions::new().name("archive")).unwrap());
    forward(&reader, usize::MAX);
    assert!(fill_to_limit(&log).to_string().contains("follower archive"));
    assert_eq!(log.min_offset().get(), 0);
    reader.delete_follower("archive").unwrap();
    assert!(fill_to_limit(&log).to_string().contains("follower uplink"));
    assert_eq!(log.min_offset().get(), 4 * SEGMENT);
    log.flush().unwrap();
    forward(&reader, usize::MAX);
    let deadline = Instant::now() + PATIENCE;
    while log.min_offset().get() < 8 * SEGMENT {
        assert!(Instant::now() < deadline, "an idle log is not freed");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_name_by_itself_deletes_nothing() {
    let mut scene = buffer();
    scene.options.retention_enable = false;
    let log = scene.open().unwrap();
    fill_to_limit(&log);
    forward(&log, usize::MAX);
    assert_eq!(fill_to_limit(&log).status(), Status::DiskUsageHigh);
    assert_eq!(log.min_offset().get(), 0);
}

#[test]
fn a_new_name_does_not_begin_in_a_file_that_is_being_removed() {
    let scene = buffer();
    let log = scene.open().unwrap();
    fill(&log, 3 * SEGMENT as usize / 2000, 1000);
    let gate = scene.disk.hold(Call::Remove, "commitlog", Hits::First);
    forward(&log, usize::MAX);
    gate.wait_for_call();
    let reader = reader(&scene);
    let late = ScanOptions::new().name("late");
    std::thread::scope(|scope| {
        let opening = scope.spawn(|| drop(reader.scan_with(&late).unwrap()));
        while !fs::read(scene.path().join("followers/late")).is_ok_and(|it| it[0] != 0) {
            std::thread::yield_now();
        }
        gate.open();
        opening.join().unwrap();
    });
    assert_eq!(reader.scan_with(&late).unwrap().offset().get(), SEGMENT);
}

#[test]
fn a_commit_fails_after_the_store_was_moved_away() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b");
    log.close().unwrap();
    let reader = reader(&scene);
    let mut scan = reader.scan_with(&uplink()).unwrap();
    assert_eq!(take(&mut scan, 2), "a b");
    let restored = scene.copy();
    let aside = tempfile::tempdir().unwrap();
    fs::rename(scene.path(), aside.path().join("old")).unwrap();
    fs::rename(restored.path(), scene.path()).unwrap();
    assert_eq!(scan.commit().unwrap_err().status(), Status::Corruption);
}

fn selection(log: &ReadableLog) -> Option<String> {
    log.followers().unwrap().remove(0).selection
}

#[test]
fn a_name_refuses_another_selection_without_a_position() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b");
    let tags = |text| Filter::tags(text).unwrap();
    let long = "x".repeat(300);
    let first = format!("{long}1");
    let second = format!("{long}2");
    let all = [
        uplink(),
        uplink().topic("t"),
        uplink().topic(&long[..255]).key(&first),
        uplink().topic(&long[..255]).key(&second),
        uplink().topic("t").filter(tags("new")),
        uplink().topic("t").filter(tags("new || paid")),
    ];
    for (number, options) in all.iter().enumerate() {
        drop(log.scan_with(&options.clone().from_offset(PhysicalOffset::new(0))).unwrap());
        for (other_number, other) in all.iter().enumerate() {
            let status = log.scan_with(other).err().map(|error| error.status());
            assert_eq!(status, (number != other_number).then_some(Status::InvalidArgument));
        }
    }
    log.scan_with(&uplink().topic("t").filter(tags("paid||new"))).unwrap().commit().unwrap();
    assert_eq!(selection(&reader(&scene)).unwrap(), "topic=t filter=new || paid");
    let said = refusal(&log, &uplink().initial_offset(log.max_offset())).to_string();
    assert!(said.contains("topic=t filter=new || paid") && said.contains('*'), "{said}");
}

#[test]
fn a_name_of_the_last_release_takes_the_next_selection() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b");
    assert_eq!(forward(&log, 1), "a");
    let file = fs::File::options().write(true).open(file_of_uplink(&scene)).unwrap();
    // That version has zeros there. In the other slot, the bytes are damaged.
    file.write_all_at(&[0; 456], 56).unwrap();
    assert_eq!(selection(&log).unwrap(), "*");
    file.write_all_at(&[1], 512 + 57).unwrap();
    assert_eq!(selection(&log), None);

    assert_eq!(take(&mut log.scan_with(&uplink().topic("t")).unwrap(), 9), "b");
    assert_eq!(refusal(&log, &uplink()).status(), Status::InvalidArgument);
}

#[test]
fn the_lag_of_each_name_is_a_metric() {
    let scene = scene();
    let log = scene.open().unwrap();
    append(&log, "a b");
    forward(&log, 1);
    let lag = log.max_offset().get() / 2;
    for metrics in [log.metrics(), reader(&scene).metrics().unwrap().unwrap()] {
        let line =
            format!("cairnlog_follower_lag_bytes{{store=\"s\",follower=\"uplink\"}} {lag}\n");
        assert!(metrics.to_prometheus("s").contains(&line));
    }
}
