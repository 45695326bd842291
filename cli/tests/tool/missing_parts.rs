//! Stores with a part that is missing, damaged or behind the log. Commands find the messages
//! elsewhere or say what is missing. They never treat a missing part as empty.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::*;
use serde_json::{Value, json};

/// A store with the messages `one`, `two` and `three` in one queue, and a message of another topic.
fn three() -> (tempfile::TempDir, String) {
    let (directory, store) = new_store();
    append(&store, "T", &[], "one\ntwo\nthree\n");
    append(&store, "Other", &[], "x\n");
    (directory, store)
}

fn append(store: &str, topic: &str, extra: &[&str], lines: &str) {
    let arguments = ["append", store, "-t", topic, "--segment-size", "64K", "--keys", "k"];
    stdout_of(&run_with_input(&[&arguments, extra].concat(), lines.as_bytes()));
}

fn lines(arguments: &[&str]) -> Vec<String> {
    stdout_of(&run(arguments)).lines().map(str::to_owned).collect()
}

fn files(directory: PathBuf) -> Vec<PathBuf> {
    let mut files: Vec<_> =
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

/// Changes the body of the message `two` in the log.
fn damage_two(store: &str) {
    let log = Path::new(store).join("commitlog/00000000000000000000");
    let bytes = fs::read(&log).unwrap();
    let at = bytes.windows(3).position(|body| body == b"two").unwrap();
    flip(&log, at as u64, 1);
}

/// A configuration that opens a store without queues.
fn without_queues(directory: &tempfile::TempDir) -> String {
    let conf = directory.path().join("without-queues.conf");
    fs::write(&conf, "consume_queue_enable=false\n").unwrap();
    text(&conf)
}

/// Checks that every command that reads through queues or index finds these three messages.
fn assert_all_are_found(store: &str) {
    let all = ["one", "two", "three"];
    assert_eq!(lines(&["cat", store, "-t", "T", "-q", "0"]), all);
    assert_eq!(lines(&["cat", store, "-t", "T", "-q", "0", "--from-queue-offset", "1"]), all[1..]);
    assert_eq!(lines(&["query", store, "-t", "T", "--key", "k"]), all);
    assert_eq!(lines(&["query", store, "-t", "T", "--key", "k", "--max", "2"]), all[1..]);
    let topics = lines(&["topics", store]);
    let queue = topics.iter().find(|line| line.starts_with("T 0 "));
    assert!(queue.is_some_and(|queue| queue.starts_with("T 0 0 3 3 ")), "{topics:?}");
}

#[test]
fn messages_are_found_without_queues_and_index() {
    let (_directory, store) = three();
    let id = lines(&["cat", &store, "--max", "1", "--json"]);
    assert!(id[0].contains("one"), "{id:?}");
    for part in ["index", "consumequeue/T", "consumequeue", "checkpoint"] {
        let path = Path::new(&store).join(part);
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }.unwrap();
        assert_all_are_found(&store);
    }
}

#[test]
fn unique_keys_are_found_without_the_index_in_any_topic() {
    let (_directory, store) = fixture_copy("v533-basic");
    fs::remove_dir_all(Path::new(&store).join("index")).unwrap();
    let id = "DCC365561F576F636F9702372CD12E0E";
    let found = run(&["query", &store, "--id", id, "--json"]);
    assert_eq!(json_lines(stdout_of(&found).as_bytes())[0]["properties"]["UNIQ_KEY"], id);
    assert_fails(&run(&["query", &store, "--id", "nonsense"]), 1, &["no message has id nonsense"]);
}

#[test]
fn what_queues_and_index_lack_is_read_from_the_log() {
    let (directory, store) = new_store();
    let conf = without_queues(&directory);
    append(&store, "T", &[], "one\n");
    append(&store, "Other", &[], "x\n");
    let group = r#"{"offsetTable":{"T@g":{0:1}}}"#;
    fs::write(Path::new(&store).join("config/consumerOffset.json"), group).unwrap();
    append(&store, "T", &["--conf", &conf], "two\nthree\n");
    assert_all_are_found(&store);
    assert_eq!(lines(&["groups", &store])[1..], ["g T 0 1 0 3 2"]);
    let time = records(&store)[2]["store_timestamp"].to_string();
    let from_time = ["cat", &store, "-t", "T", "-q", "0", "--from-time", &time, "--max", "1"];
    assert_eq!(lines(&from_time), ["two"]);
}

#[test]
fn each_damaged_unit_is_replaced_by_the_log() {
    for unit in 0..3 {
        let (_directory, store) = three();
        let queue = Path::new(&store).join("consumequeue/T/0/00000000000000000000");
        let file = OpenOptions::new().write(true).open(queue).unwrap();
        file.write_all_at(&[0; 20], 20 * unit).unwrap();
        assert_all_are_found(&store);
    }
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: SEEK_DATA")]
fn an_index_file_that_was_cut_short_is_noticed() {
    let (_directory, store) = three();
    let index = files(Path::new(&store).join("index")).remove(0);
    let file = OpenOptions::new().write(true).open(index).unwrap();
    // The shorter file lacks entries. The longer one only has space for more.
    for (size, finding) in [(210_000_020, "0 findings"), (10_000_040, "fits this file")] {
        file.set_len(size).unwrap();
        assert_all_are_found(&store);
        let verified = stdout(&run(&["verify", &store]));
        assert!(verified.contains(finding), "{verified}");
    }
}

fn stdout(output: &std::process::Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn a_worker_that_has_stopped_at_damage_fails() {
    let (_directory, store) = three();
    damage_two(&store);
    let output = run(&["work", &store, "-g", "g", "-t", "T", "--idle", "0", "--", "cat"]);
    assert_eq!((output.status.code(), stdout(&output)), (Some(1), "one".to_owned()));
    assert!(stderr(&output).contains("CRC"), "{}", stderr(&output));
}

#[test]
fn a_damaged_message_hides_no_other_from_a_query() {
    let (_directory, store) = three();
    damage_two(&store);
    for part in ["index", "checkpoint"] {
        let output = run(&["query", &store, "-t", "T", "--key", "k"]);
        assert_fails(&output, 1, &["CRC"]);
        assert_eq!(stdout(&output), "one\nthree\n");
        // Without this part, the command must search the whole log.
        let path = Path::new(&store).join(part);
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }.unwrap();
    }
}

#[test]
fn what_is_around_a_missing_file_is_printed() {
    let (_directory, store) = new_store();
    let body = "x".repeat(900);
    let lines: Vec<_> = (0..300).map(|number| format!("{number} {body}\n")).collect();
    append(&store, "T", &[], &lines.concat());
    let files = files(Path::new(&store).join("commitlog"));
    assert_eq!(files.len(), 5);
    for file in [&files[1], &files[3]] {
        fs::remove_file(file).unwrap();
    }
    let gaps = ["physical offsets 65536 to 131072", "physical offsets 196608 to 262144"];
    for arguments in [&[][..], &["-t", "T", "-q", "0"]] {
        let output = run(&[&["cat", store.as_str()], arguments].concat());
        assert_eq!(output.status.code(), Some(1));
        let told = stderr(&output);
        assert_eq!(told.lines().count(), 2, "{told}");
        assert!(told.lines().zip(gaps).all(|(line, gap)| line.ends_with(gap)), "{told}");
        let printed = stdout(&output);
        assert!(printed.starts_with("0 x") && printed.contains("\n299 x"), "{printed}");
        assert!((150..250).contains(&printed.lines().count()));
    }
    let inside = run(&["cat", &store, "--from-offset", "70000", "--max", "1"]);
    assert_fails(&inside, 1, &["physical offsets 70000 to 131072"]);
    assert_eq!(stdout(&inside).lines().count(), 1);
}

#[test]
fn a_missing_end_of_the_log_is_reported() {
    let (_directory, store) = new_store();
    let body = "x".repeat(900);
    append(&store, "T", &[], &format!("{body}\n").repeat(100));
    let group = r#"{"offsetTable":{"T@g":{0:1}}}"#;
    fs::write(Path::new(&store).join("config/consumerOffset.json"), group).unwrap();
    let newest = files(Path::new(&store).join("commitlog")).pop().unwrap();
    let check = || {
        for (arguments, count) in [
            (&["cat", store.as_str()][..], 64),
            (&["cat", &store, "-t", "T", "-q", "0"], 64),
            (&["query", &store, "-t", "T", "--key", "k", "--max", "1000"], 64),
            (&["inspect", &store, "topics"], 2),
            (&["topics", &store], 2),
            (&["groups", &store], 2),
        ] {
            let output = run(arguments);
            assert_eq!(output.status.code(), Some(1), "{arguments:?}");
            assert!(stderr(&output).contains("durable records are missing"), "{arguments:?}");
            assert_eq!(stdout(&output).lines().count(), count, "{arguments:?}");
        }
        assert_eq!(run(&["verify", &store]).status.code(), Some(1));
    };
    fs::write(&newest, vec![0; 65536]).unwrap();
    check();
    fs::remove_file(&newest).unwrap();
    check();
    assert_fails(&run(&["jobs", &store]), 1, &["durable records are missing"]);
}

#[test]
fn a_lost_oldest_file_is_reported_until_it_is_accepted() {
    let (_directory, store) = new_store();
    append(&store, "T", &[], &format!("{}\n", "x".repeat(20_000)).repeat(5));
    fs::remove_file(Path::new(&store).join("commitlog/00000000000000000000")).unwrap();
    assert!(stdout_of(&run(&["recover", &store])).contains("is lost"));
    let verified = run(&["verify", &store]);
    assert_eq!(verified.status.code(), Some(1));
    assert!(stdout(&verified).contains("is lost"));
    for arguments in [&["cat", store.as_str()][..], &["cat", &store, "-t", "T", "-q", "0"]] {
        let output = run(arguments);
        assert_eq!((output.status.code(), stdout(&output).lines().count()), (Some(1), 2));
        assert!(stderr(&output).contains("cairnlog recover --truncate"), "{arguments:?}");
    }
    stdout_of(&run(&["recover", &store, "--truncate"]));
    stdout_of(&run(&["verify", &store]));
    assert_eq!(lines(&["cat", &store]).len(), 2);
}

#[test]
fn a_missing_end_of_a_log_of_rocketmq_is_reported() {
    let (_directory, store) = fixture_copy("v533-basic");
    fs::remove_file(Path::new(&store).join("commitlog/00000000000000196608")).unwrap();
    for arguments in [
        &["cat", store.as_str()][..],
        &["cat", &store, "-t", "OrderTopic", "-q", "0"],
        &["query", &store, "-t", "OrderTopic", "--key", "k"],
        &["topics", &store],
        &["groups", &store],
    ] {
        assert_fails(&run(arguments), 1, &["durable records are missing"]);
    }
}

#[test]
fn verify_reports_a_lost_index_file() {
    let (_directory, store) = three();
    fs::remove_file(files(Path::new(&store).join("index")).remove(0)).unwrap();
    let verified = run(&["verify", &store]);
    assert_eq!(verified.status.code(), Some(1));
    assert!(stdout(&verified).contains("an index file is missing"), "{}", stdout(&verified));
    stdout_of(&run(&["recover", &store]));
    assert!(lines(&["verify", &store])[0].starts_with("0 findings"));
}

#[test]
fn verify_counts_what_the_next_opening_adds() {
    let (_directory, store) = three();
    assert!(lines(&["verify", &store])[0].ends_with(" entries"));
    for (part, not_in_queues, end) in [
        ("index", 0, "; 4 messages are not in the key index yet"),
        ("consumequeue", 4, "; 4 messages are not in the key index yet"),
    ] {
        fs::remove_dir_all(Path::new(&store).join(part)).unwrap();
        let summary = &json_lines(&run(&["verify", &store, "--json"]).stdout)[0];
        assert_eq!((&summary["findings"], &summary["not_in_index"]), (&json!(0), &json!(4)));
        assert_eq!(summary["not_in_queues"], json!(not_in_queues));
        assert!(lines(&["verify", &store])[0].ends_with(end));
    }
}

#[test]
fn inspect_shows_what_is_there_without_the_log() {
    let (_directory, store) = three();
    let log = Path::new(&store).join("commitlog/00000000000000000000");
    OpenOptions::new().write(true).open(log).unwrap().set_len(40_000).unwrap();
    for (view, count) in [("checkpoint", 5), ("queues", 3), ("index", 2)] {
        let output = run(&["inspect", &store, view]);
        assert_fails(&output, 1, &["wrong size"]);
        assert_eq!(stdout(&output).lines().count(), count, "{view}");
    }
}

#[test]
fn a_missing_log_is_no_empty_store() {
    let (directory, store) = three();
    let commands = [
        &["cat", store.as_str()][..],
        &["cat", &store, "-t", "T", "-q", "0"],
        &["query", &store, "-t", "T", "--key", "k"],
        &["topics", &store],
        &["groups", &store],
        &["delays", &store],
        &["inspect", &store, "files"],
        &["recover", &store],
        &["recover", &store, "--dry-run"],
        &["retain", &store, "--max-age", "72", "--dry-run"],
    ];
    let elsewhere = directory.path().join("elsewhere.conf");
    let log = text(&directory.path().join("logs"));
    fs::write(&elsewhere, format!("storePathCommitLog={log}\n")).unwrap();
    let conf = ["--conf", &text(&elsewhere)];
    for arguments in commands {
        let output = run(&[arguments, &conf].concat());
        let told = stderr(&output);
        assert_eq!(output.status.code(), Some(1), "{told}");
        // There may be another line, which says that the options do not include the log in the
        // store.
        assert!(told.lines().any(|line| line.contains(&format!("{log}: "))), "{told}");
    }
    let before = snapshot(Path::new(&store));
    fs::remove_dir_all(Path::new(&store).join("commitlog")).unwrap();
    for arguments in commands {
        assert_fails(&run(arguments), 1, &["commitlog"]);
    }
    let verified = run(&["verify", &store]);
    assert_eq!(verified.status.code(), Some(1));
    assert!(stdout(&verified).contains("commitlog"), "{}", stdout(&verified));
    let mut after = snapshot(Path::new(&store));
    after.retain(|path, _| !path.to_str().unwrap().contains("commitlog"));
    assert!(after.keys().all(|path| before.contains_key(path)));
}

#[test]
fn what_may_not_be_read_is_not_missing() {
    let (directory, store) = three();
    let is_root = rustix::process::geteuid().is_root();
    // Root may read everything, so the test runs the tool as another user.
    let tool = directory.path().join("cairnlog");
    // Another process writes the copy. If this one did, a child that another test starts meanwhile
    // could still have the file open for writing, and the system would not run it.
    let copied = Command::new("cp").arg(tool_path()).arg(&tool).status();
    assert!(copied.unwrap().success());
    fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o755)).unwrap();
    let all: &[&[&str]] = &[
        &["cat"],
        &["topics"],
        &["groups"],
        &["delays"],
        &["verify"],
        &["recover"],
        &["recover", "--dry-run"],
        &["inspect", "files"],
        &["query", "--id", "x"],
    ];
    let queues: &[&[&str]] = &[&["topics"], &["verify"]];
    for (part, commands) in [("", all), ("consumequeue", queues), ("consumequeue/T", queues)] {
        let path = Path::new(&store).join(part);
        fs::set_permissions(&path, PermissionsExt::from_mode(0o0)).unwrap();
        for arguments in commands {
            let mut command = Command::new(&tool);
            command.arg(arguments[0]).arg(&store).args(&arguments[1..]).current_dir("/");
            if is_root {
                std::os::unix::process::CommandExt::uid(&mut command, 65534);
            }
            let output = command.output().unwrap();
            assert_fails(&output, 1, &["ermission denied", &text(&path)]);
        }
        fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
    }
}

#[test]
fn names_that_do_not_exist_are_told() {
    let (_directory, store) = three();
    let group = r#"{"offsetTable":{"T@g":{0:1}}}"#;
    fs::write(Path::new(&store).join("config/consumerOffset.json"), group).unwrap();
    for (arguments, part) in [
        (&["cat", store.as_str(), "-t", "t"][..], "no topic t"),
        (&["cat", &store, "-t", "t", "-q", "0"], "no topic t"),
        (&["cat", &store, "-t", "T", "-q", "5"], "queue 5 of topic T"),
        (&["query", &store, "-t", "t", "--key", "k"], "no topic t"),
        (&["groups", &store, "--group", "G"], "group G"),
        (&["groups", &store, "--group", "g", "-t", "t"], "topic t"),
    ] {
        assert_fails(&run(arguments), 0, &[part]);
    }
    for arguments in [
        &["cat", store.as_str(), "-t", "T", "--max", "0"][..],
        &["cat", &store, "-t", "T", "-q", "0", "--tag", "none"],
        &["query", &store, "-t", "T", "--key", "other"],
        &["groups", &store, "--group", "g"],
    ] {
        assert_eq!(stderr(&run(arguments)), "", "{arguments:?}");
    }
}

#[test]
fn recovery_names_the_damage_that_it_leaves() {
    let (_directory, store) = three();
    damage_two(&store);
    let output = run(&["recover", &store, "--truncate"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stdout(&output).contains("not repaired:    "), "{}", stdout(&output));
    let output = run(&["recover", &store, "--truncate", "--json"]);
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["not_repaired"].as_array().map(Vec::len), Some(1));
    assert_eq!(report["bytes_set_aside"], json!(0));
    // All other messages are still there.
    assert_eq!(stdout(&run(&["cat", &store])), "one\nthree\nx\n");
}

#[test]
fn a_key_is_no_id() {
    let (_directory, store) = three();
    assert_fails(&run(&["query", &store, "--id", "k"]), 1, &["no message has id k"]);
    append(&store, "T", &["--unique-key", "k"], "request\n");
    append(&store, "Traces", &[], "trace\n");
    assert_eq!(lines(&["query", &store, "--id", "k"]), ["request"]);
    assert_eq!(lines(&["query", &store, "-t", "Traces", "--key", "k"]), ["trace"]);
}

/// RocketMQ's checkpoint does not say which queues there were.
#[test]
fn a_queue_that_a_broker_has_lost_is_listed() {
    for is_large in [false, true] {
        let (_directory, store) = new_store();
        let append = |topic, lines: &str| {
            let arguments = ["append", &store, "-t", topic, "--segment-size", "8M"];
            stdout_of(&run_with_input(&arguments, lines.as_bytes()));
        };
        append("T", "one\ntwo\nthree\n");
        append(
            "Other",
            &format!("{}\n", "x".repeat(1 << 20)).repeat(if is_large { 66 } else { 1 }),
        );
        let path = Path::new(&store);
        let checkpoint = OpenOptions::new().write(true).open(path.join("checkpoint")).unwrap();
        checkpoint.write_all_at(&[0; 2048], 2048).unwrap();
        fs::remove_dir_all(path.join("consumequeue/T")).unwrap();
        for other in ["with topics.json", "without it"] {
            let listed = run(&["topics", &store]);
            assert!(stdout_of(&listed).contains("\nOther 0 0 "), "{other}");
            assert_eq!(stdout(&listed).contains("\nT 0 0 3 3 "), !is_large, "{other}");
            assert_eq!(stderr(&listed).contains("not shown"), is_large, "{other}");
            fs::remove_dir_all(path.join("config")).ok();
        }
    }
}
