//! Directories that are not a store. The error names the file, and opening changes nothing.

use std::path::Path;

use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, assert_unchanged, bodies, fill, snapshot};
use crate::{FlushMode, LogReader, Status, Store};

/// A closed store with three log files.
fn three_files() -> Scene {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 8, 20_000);
    assert_eq!(store.max_offset().get() / SEGMENT, 2);
    store.close().unwrap();
    scene
}

#[track_caller]
fn assert_refused(scene: &Scene, status: Status, path: &Path) {
    let before = snapshot(scene.path());
    let error = scene.open().unwrap_err();
    assert_eq!(error.status(), status, "{error}");
    assert_eq!(error.path(), Some(path), "{error}");
    assert!(error.to_string().contains(&*path.to_string_lossy()));
    assert_unchanged(&before, &snapshot(scene.path()));
}

/// Like `assert_refused`, and also checks the calls that only read.
#[track_caller]
fn assert_refused_everywhere(scene: &Scene, status: Status, path: &Path) {
    assert_refused(scene, status, path);
    let planned = Store::plan_recovery(scene.path(), &scene.options).unwrap_err();
    assert_eq!((planned.status(), planned.path()), (status, Some(path)));
    let read = LogReader::open(scene.path()).unwrap_err();
    assert_eq!((read.status(), read.path()), (status, Some(path)));
}

#[test]
fn a_foreign_file_is_named() {
    for name in [
        "notes.txt",
        "0000000000000000000",
        "000000000000000000000",
        "-0000000000000000001",
        "+0000000000000000001",
        "99999999999999999999",
        ".00000000000000000000.swp",
    ] {
        let scene = three_files();
        let path = scene.path().join("commitlog").join(name);
        std::fs::write(&path, b"mine").unwrap();
        assert_refused_everywhere(&scene, Status::ForeignFile, &path);
    }
}

#[test]
fn a_file_of_another_size_is_named() {
    for (start, size) in [
        (0, SEGMENT / 2),
        (SEGMENT, SEGMENT - 1),
        (SEGMENT, 0),
        (2 * SEGMENT, SEGMENT + 4096),
        (2 * SEGMENT, 1),
    ] {
        let scene = three_files();
        let file = std::fs::OpenOptions::new().write(true).open(scene.file(start)).unwrap();
        file.set_len(size).unwrap();
        assert_refused_everywhere(&scene, Status::WrongFileSize, &scene.file(start));
    }
}

/// If only one file is left, only the checkpoint has the right file size.
#[test]
fn a_single_file_of_another_size_is_named() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 1, 100);
    store.close().unwrap();
    for size in [2 * SEGMENT, SEGMENT / 2] {
        let file = std::fs::OpenOptions::new().write(true).open(scene.file(0)).unwrap();
        file.set_len(size).unwrap();
        assert_refused(&scene, Status::WrongFileSize, &scene.file(0));
    }
}

/// RocketMQ loads a log with a missing file in the middle, and answers reads there with a later
/// message.
#[test]
fn a_missing_middle_file_is_named() {
    let scene = three_files();
    std::fs::remove_file(scene.file(SEGMENT)).unwrap();
    assert_refused_everywhere(&scene, Status::MissingFile, &scene.file(2 * SEGMENT));
    let error = scene.open().unwrap_err();
    assert!(error.to_string().contains(&format!("{SEGMENT:020}")), "{error}");
}

#[test]
fn a_file_whose_name_is_no_multiple_of_the_size_is_named() {
    let scene = three_files();
    let wrong = scene.file(2 * SEGMENT + 4096);
    std::fs::rename(scene.file(2 * SEGMENT), &wrong).unwrap();
    assert_refused_everywhere(&scene, Status::ForeignFile, &wrong);
}

#[test]
fn a_file_that_exists_in_two_directories_is_named() {
    let mut scene = three_files();
    let other = scene.path().join("other");
    std::fs::create_dir(&other).unwrap();
    let name = format!("{SEGMENT:020}");
    std::fs::copy(scene.file(SEGMENT), other.join(&name)).unwrap();
    scene.options.commit_log_paths = vec![scene.path().join("commitlog"), other.clone()];
    assert_refused(&scene, Status::ForeignFile, &other.join(name));
}

#[test]
fn what_cannot_be_read_is_named() {
    for (call, path) in [
        (Call::List, "commitlog".to_owned()),
        (Call::Open, format!("commitlog/{SEGMENT:020}")),
        (Call::Open, "checkpoint".to_owned()),
    ] {
        let scene = three_files();
        scene.disk.fail(call, &path, Hits::From(1), libc::EACCES);
        assert_refused(&scene, Status::PermissionDenied, &scene.path().join(&path));
    }
    for (call, path) in [
        (Call::ReadAt, "checkpoint".to_owned()),
        (Call::Map, format!("commitlog/{:020}", 0)),
        (Call::DataRanges, format!("commitlog/{:020}", 2 * SEGMENT)),
    ] {
        let scene = three_files();
        scene.disk.fail(call, &path, Hits::From(1), libc::EIO);
        assert_refused(&scene, Status::Io, &scene.path().join(&path));
    }
}

/// Opening ignores harmless files of other programs, such as a directory. It also ignores an empty
/// log file, which is left if creating it was interrupted.
#[test]
fn what_does_no_harm_is_passed_over() {
    let scene = three_files();
    std::fs::create_dir(scene.path().join("commitlog/sub")).unwrap();
    std::fs::write(scene.file(3 * SEGMENT), b"").unwrap();
    std::fs::write(scene.path().join("notes.txt"), b"mine").unwrap();
    let store = scene.open().unwrap();
    assert_eq!(bodies(&store).len(), 8);
    fill(&store, 5, 20_000);
    assert!(store.max_offset().get() > 3 * SEGMENT);
    store.close().unwrap();
    assert_eq!(bodies(&scene.open().unwrap()).len(), 13);
    assert!(scene.path().join("notes.txt").exists());
}

/// File managers and network file systems create such files, and create them again if they are
/// deleted.
#[test]
fn files_that_a_system_leaves_are_passed_over() {
    let scene = three_files();
    let names = [".DS_Store", "._00000000000000000000", "Thumbs.db", "desktop.ini", ".nfs00a1"];
    for name in names {
        for directory in ["", "commitlog", "consumequeue", "consumequeue/t/0", "index", "config"] {
            let directory = scene.path().join(directory);
            std::fs::create_dir_all(&directory).unwrap();
            std::fs::write(directory.join(name), b"theirs").unwrap();
        }
    }
    let store = scene.open().unwrap();
    fill(&store, 5, 20_000);
    store.close().unwrap();
    assert_eq!(bodies(&scene.open().unwrap()).len(), 13);
    assert!(names.iter().all(|name| scene.path().join("commitlog").join(name).exists()));
}

/// The log of a DLedger group is beside the place of RocketMQ's log. An operator may also name or
/// copy it as the log of a store.
#[test]
fn a_log_of_dledger_is_named() {
    let scene = three_files();
    let member = scene.path().join("dledger-n0");
    std::fs::create_dir(&member).unwrap();
    std::fs::rename(scene.path().join("commitlog"), member.join("data")).unwrap();
    // Another program's link must not hide it.
    std::os::unix::fs::symlink("checkpoint", scene.path().join("link")).unwrap();
    assert_refused_everywhere(&scene, Status::ForeignFile, &member.join("data"));
    assert!(scene.open().unwrap_err().to_string().contains("DLedger"));

    for start in [0, SEGMENT] {
        let scene = three_files();
        for earlier in (0..start).step_by(SEGMENT as usize) {
            std::fs::remove_file(scene.file(earlier)).unwrap();
        }
        // Type, size, index, term and position of an entry.
        let entry = [[0, 0, 0, 1, 0, 0, 0, 99], [0; 8], [0; 8], start.to_be_bytes()].concat();
        scene.overwrite(start, &entry);
        assert_refused_everywhere(&scene, Status::ForeignFile, &scene.file(start));
        let error = Store::open_reader(scene.path(), &scene.options).unwrap_err();
        assert!(error.to_string().contains("DLedger"), "{error}");
    }
}

/// A log is complete even if retention has removed its first files.
#[test]
fn a_log_may_begin_anywhere() {
    let scene = three_files();
    std::fs::remove_file(scene.file(0)).unwrap();
    let store = scene.open().unwrap();
    assert_eq!(store.min_offset().get(), SEGMENT);
    assert_eq!(bodies(&store).len(), 5);
    assert_eq!(store.next_queue_offset("t", 0).get(), 8);
    assert_eq!(
        store.read_at(crate::PhysicalOffset::new(0)).unwrap_err().status(),
        Status::OffsetOutOfRange
    );
}

/// The names of files that a store creates, replaces or deletes are also those of other programs.
/// TensorFlow, for example, has a text file `checkpoint` in the directory of each model.
#[test]
fn files_of_another_program_are_left_alone() {
    let long = "all_model_checkpoint_paths: \"model-42\"\n".repeat(200);
    let cases = [
        ("checkpoint", "model_checkpoint_path: \"model-42\"\n"),
        ("checkpoint", &long),
        ("checkpoint", ""),
        ("abort", "yes\n"),
        ("abort", ""),
        ("abort.tmp", "mine"),
        ("lock", "4711 host.example\n"),
        ("metrics", "accuracy 0.9\n"),
        ("topicqueuetable", "mine"),
        ("replication", "mine"),
        ("config/topics.json", "{\"subjects\": [1, 2]}"),
        ("config/consumerOffset.json", "[]"),
        ("index/7", "mine"),
    ];
    for (name, text) in cases {
        let scene = Scene::new(FlushMode::Async);
        let path = scene.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        assert_refused_everywhere(&scene, Status::ForeignFile, &path);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text, "{name}");
        let followed = Store::open_reader(scene.path(), &scene.options).unwrap_err();
        assert_eq!(followed.status(), Status::ForeignFile, "{name}: {followed}");
    }
    for name in ["checkpoint", "abort"] {
        let scene = Scene::new(FlushMode::Async);
        std::fs::create_dir(scene.path().join(name)).unwrap();
        assert_refused(&scene, Status::ForeignFile, &scene.path().join(name));
    }
}

/// Other files may be in the directory before the store. Programs that take turns lock an empty
/// file `lock`, and a volume has `lost+found`.
#[test]
fn a_store_can_share_its_directory() {
    let scene = Scene::new(FlushMode::Async);
    for name in ["lost+found", ".git", "config", "index"] {
        std::fs::create_dir(scene.path().join(name)).unwrap();
    }
    for name in ["lock", ".DS_Store", "config/settings.json", "index/page.html", "checkpoint.old"] {
        std::fs::write(scene.path().join(name), b"").unwrap();
    }
    let before = snapshot(scene.path());
    for _ in 0..2 {
        let store = scene.open().unwrap();
        fill(&store, 1, 100);
        store.close().unwrap();
    }
    let after = snapshot(scene.path());
    assert!(before.keys().all(|name| after.contains_key(name)));
    assert_eq!(bodies(&scene.open().unwrap()).len(), 2);
}

/// In the directory of a store, a file with strange content is a damaged one of the store.
#[test]
fn a_store_opens_with_damaged_files() {
    let names = ["lock", "checkpoint", "abort", "metrics", "topicqueuetable"];
    let one_each = names.iter().map(std::slice::from_ref);
    for damaged in one_each.chain([&names[..]]) {
        for content in [Some("damaged".repeat(20)), Some("x".to_owned()), Some(String::new()), None]
        {
            for count in [0, 3] {
                let scene = Scene::new(FlushMode::Async);
                let store = scene.open().unwrap();
                fill(&store, count, 100);
                store.close().unwrap();
                for name in damaged {
                    let path = scene.path().join(name);
                    match &content {
                        Some(content) => std::fs::write(path, content).unwrap(),
                        None => drop(std::fs::remove_file(path)),
                    }
                }
                let store = scene.open().unwrap();
                assert_eq!(bodies(&store).len(), count, "{damaged:?}: {content:?}");
                store.close().unwrap();
            }
        }
    }
}

/// RocketMQ has no file `metrics`, so one beside its store belongs to another program.
#[test]
fn a_store_of_rocketmq_can_have_foreign_files() {
    for abort in [None, Some(""), Some("4711")] {
        let scene = three_files();
        for name in ["checkpoint", "metrics", "lock"] {
            std::fs::remove_file(scene.path().join(name)).unwrap();
        }
        std::fs::write(scene.path().join("checkpoint"), [0; 4096]).unwrap();
        std::fs::write(scene.path().join("lock"), "lock").unwrap();
        if let Some(abort) = abort {
            std::fs::write(scene.path().join("abort"), abort).unwrap();
        }
        let path = scene.path().join("metrics");
        std::fs::write(&path, "requests_total 7\n").unwrap();
        assert_refused_everywhere(&scene, Status::ForeignFile, &path);
        std::fs::remove_file(&path).unwrap();
        assert_eq!(bodies(&scene.open().unwrap()).len(), 8, "{abort:?}");
    }
}
