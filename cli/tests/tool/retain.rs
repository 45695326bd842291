//! `retain`: deletes old log files.

use std::fs;
use std::io::{Read, Write};
use std::path::Path;
use std::process::Stdio;

use crate::common::*;
use cairnlog::{Store, StoreOptions};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use serde_json::Value;

const FILE: u64 = 65_536;

/// A store with six log files and 90 messages.
fn full() -> (tempfile::TempDir, String) {
    let (directory, store) = new_store();
    let line = format!("{}\n", "x".repeat(4000));
    append_lines(&store, "t", &line.repeat(90));
    assert_eq!(log_files(&store).len(), 6);
    (directory, store)
}

fn log_files(store: &str) -> Vec<String> {
    let files = fs::read_dir(Path::new(store).join("commitlog")).unwrap();
    let mut names: Vec<_> =
        files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn retain(store: &str, extra: &[&str]) -> Value {
    let arguments = [&["retain", store, "--json"], extra].concat();
    json_lines(stdout_of(&run(&arguments)).as_bytes()).remove(0)
}

/// Checks that a dry run changes nothing and predicts the result. Returns the number of deleted
/// files.
fn retained(store: &str, rule: &[&str]) -> u64 {
    let before = snapshot(Path::new(store));
    let mut foretold = retain(store, &[rule, &["--dry-run"]].concat());
    assert_eq!(foretold["dry_run"], true);
    assert_eq!(snapshot(Path::new(store)), before, "{rule:?}");
    let done = retain(store, rule);
    foretold["dry_run"] = Value::from(false);
    assert_eq!(foretold, done, "{rule:?}");
    let files = done["files"].as_u64().unwrap();
    assert_eq!(done["bytes"], files * FILE);
    let min_offset = done["min_offset"].as_u64().unwrap();
    assert_eq!(log_files(store)[0], format!("{min_offset:020}"));
    // The deleted messages are also gone from the queue, and the rest of the store is correct.
    let messages = stdout_of(&run(&["cat", store, "-t", "t", "-q", "0"])).lines().count();
    assert_eq!(messages, records(store).len(), "{rule:?}");
    let topics = json_lines(stdout_of(&run(&["topics", store, "--json"])).as_bytes());
    assert_eq!(topics[0]["messages"], messages as u64, "{rule:?}");
    stdout_of(&run(&["verify", store]));
    files
}

/// The lag of a group does not include messages that retention has deleted.
#[test]
fn what_is_gone_is_nothing_that_a_group_has_left() {
    let (_directory, store) = full();
    let group = ["groups", &store, "--group", "g", "-t", "t", "--json"];
    let progress = |extra: &[&str]| {
        json_lines(stdout_of(&run(&[&group[..], extra].concat())).as_bytes()).remove(0)
    };
    assert_eq!(progress(&["--reset-to", "5"])["lag"], 85);
    assert_eq!(retained(&store, &["--max-bytes", "200K"]), 3);
    let now = progress(&[]);
    let first = now["first_offset"].as_u64().unwrap();
    assert!(first > 5, "{now}");
    assert_eq!((&now["next_consumed"], &now["lag"]), (&Value::from(5), &Value::from(90 - first)));
    assert_eq!(progress(&["--reset-to", "last"])["lag"], 0);
}

#[test]
fn the_log_is_cut_to_a_size() {
    let (_directory, store) = full();
    assert_eq!(retained(&store, &["--max-bytes", "1G"]), 0);
    assert_eq!(retained(&store, &["--max-bytes", "200K"]), 3);
    assert_eq!(retained(&store, &["--max-bytes", "200K"]), 0);
    assert_eq!(retained(&store, &["--max-bytes", "1"]), 2);
    assert_eq!(log_files(&store).len(), 1);
    // The store still accepts messages.
    append_lines(&store, "t", "late\n");
    assert!(stdout_of(&run(&["cat", &store])).ends_with("late\n"));
}

#[test]
fn files_in_front_of_an_offset_go() {
    let (_directory, store) = full();
    assert_eq!(retained(&store, &["--before", "65535"]), 0);
    assert_eq!(retained(&store, &["--before", "65536"]), 1);
    assert_eq!(retained(&store, &["--before", "196607"]), 1);
    for extra in [&["--dry-run"][..], &[]] {
        let arguments = [&["retain", &store, "--before", "999999"], extra].concat();
        assert_fails(&run(&arguments), 1, &["999999", "the log ends at"]);
    }
    // If there are two rules, the one that deletes more files decides.
    assert_eq!(retained(&store, &["--before", "196608", "--max-bytes", "70000"]), 3);
}

#[test]
fn old_files_go() {
    let (directory, store) = full();
    assert_eq!(retained(&store, &["--max-age", "1"]), 0);
    // Without a flag, the value in the configuration applies.
    let conf = text(&directory.path().join("broker.conf"));
    fs::write(&conf, "fileReservedTime=0\n").unwrap();
    assert_eq!(retained(&store, &["--conf", &conf, "--max-bytes", "1G"]), 0);
    assert_eq!(retained(&store, &["--conf", &conf, "--before", "65536"]), 1);
    assert_eq!(retained(&store, &["--conf", &conf]), 4);
    assert_eq!(retained(&store, &["--max-age", "0"]), 0);
    assert_fails(&run(&["retain", &store, "--max-age", "8760001"]), 2, &["8760001"]);
}

#[test]
fn a_store_of_long_ago_is_old() {
    for name in ["v533-features", "v498-features"] {
        let (directory, store) = fixture_copy(name);
        let conf = fixture_conf(name, &directory);
        let files = log_files(&store).len() as u64;
        let rule = ["--conf", &conf, "--max-age", "1"];
        let foretold = retain(&store, &[&rule[..], &["--dry-run"]].concat());
        let done = retain(&store, &rule);
        assert_eq!(done["files"], foretold["files"], "{name}");
        assert_eq!(done["files"], files - 1, "{name}");
        stdout_of(&run(&["verify", &store]));
    }
}

#[test]
fn a_store_in_use_is_left_alone() {
    let (_directory, store) = full();
    let holder = held(&store);
    assert_fails(&run(&["retain", &store, "--max-bytes", "1"]), 1, &["lock"]);
    assert_eq!(retain(&store, &["--max-bytes", "1", "--dry-run"])["files"], 5);
    holder.close().unwrap();
    assert_eq!(log_files(&store).len(), 6);
    let output = stdout_of(&run(&["retain", &store, "--max-bytes", "1"]));
    let expected = format!(
        "deleted 5 files with {} bytes; the log begins at physical offset 327680\n",
        5 * FILE
    );
    assert_eq!(output, expected);
}

/// The program has its own rules. Those of the command count.
#[test]
fn a_shared_store_loses_old_files_while_a_program_has_it() {
    let (_directory, store) = full();
    let mut options = StoreOptions::default();
    options.shared = true;
    let program = Store::open(&store, &options).unwrap();
    assert_eq!(retain(&store, &["--max-bytes", "200K"])["files"], 3);
    assert_eq!(program.min_offset().get(), 3 * FILE);
    program.close().unwrap();
}

#[test]
fn what_is_no_store_is_told() {
    let (directory, store) = new_store();
    for extra in [&["--dry-run"][..], &[]] {
        assert_fails(&run(&[&["retain", store.as_str()], extra].concat()), 1, &["store"]);
    }
    assert!(!directory.path().join("store").exists());
}

#[test]
fn without_a_rule_the_command_fails() {
    let (directory, store) = full();
    let conf = conf_with(&directory, "deleteWhen=04\nbrokerName=a\n");
    for extra in [&[][..], &["--yes"], &["--dry-run"], &["--conf", &conf]] {
        let output = run(&[&["retain", store.as_str()], extra].concat());
        assert_fails(&output, 1, &["no rule", "--max-age"]);
    }
    for rule in ["retention_enable=true", "max_total_bytes=1G", "when_full=refuse"] {
        let output = run(&["retain", &store, "--conf", &conf_with(&directory, rule)]);
        assert!(stdout_of(&output).starts_with("deleted 0 files"), "{rule}");
        assert_eq!(stderr(&output), "", "{rule}");
    }
}

#[test]
fn a_refusing_store_loses_finished_files_only_for_room_or_by_a_flag() {
    let (directory, store) = full();
    stdout_of(&run(&["groups", &store, "--group", "g", "-t", "t", "--reset-to", "70"]));
    let retained_with = |limit: &str, flags: &[&str]| {
        let conf = conf_with(&directory, &format!("when_full=refuse\nmax_total_bytes={limit}"));
        retained(&store, &[&["--conf", &conf], flags].concat())
    };
    assert_eq!(retained_with("1G", &[]), 0);
    assert_eq!(retained_with("1G", &["--max-age", "1"]), 0);
    assert_eq!(retained_with("384K", &[]), 2);
    assert_eq!(retained_with("1G", &["--max-age", "0"]), 2);
}

#[test]
fn groups_that_miss_messages_are_named() {
    let (_directory, store) = full();
    for (group, offset) in [("billing", "5"), ("shipping", "last")] {
        let reset = ["groups", &store, "--group", group, "-t", "t", "--reset-to", offset];
        stdout_of(&run(&reset));
    }
    let rule = ["retain", &store, "--before", "65536"];
    let planned = stdout_of(&run(&[&rule[..], &["--dry-run"]].concat()));
    let output = run(&rule);
    assert_eq!(stderr(&output), "", "told twice");
    let done = stdout_of(&output);
    let topics = json_lines(stdout_of(&run(&["topics", &store, "--json"])).as_bytes());
    let missed = 90 - topics[0]["messages"].as_u64().unwrap() - 5;
    let line = |verb| format!("group billing {verb} {missed} messages of topic t, queue 0");
    assert_eq!(planned.lines().skip(1).collect::<Vec<_>>(), [line("would miss")]);
    assert_eq!(done.lines().skip(1).collect::<Vec<_>>(), [line("has missed")]);
}

/// Answers the question at a terminal. Returns the exit status and the output.
fn answered(store: &str, answer: &[u8]) -> (Option<i32>, String) {
    let controller = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&controller).unwrap();
    unlockpt(&controller).unwrap();
    let name = ptsname(&controller, Vec::new()).unwrap();
    let terminal = || {
        let path = name.to_str().unwrap();
        Stdio::from(fs::File::options().read(true).write(true).open(path).unwrap())
    };
    let mut child = cairnlog(["retain", store, "--conf", &format!("{store}.conf")])
        .stdin(terminal())
        .stdout(Stdio::piped())
        .stderr(terminal())
        .spawn()
        .unwrap();
    let mut controller = fs::File::from(controller);
    let mut shown = Vec::new();
    while !shown.ends_with(b"[y/N] ") {
        let mut byte = [0];
        controller.read_exact(&mut byte).unwrap();
        shown.extend(byte);
    }
    controller.write_all(answer).unwrap();
    let status = child.wait().unwrap().code();
    (status, String::from_utf8(shown).unwrap())
}

#[test]
fn without_a_flag_a_terminal_is_asked() {
    let (_directory, store) = full();
    fs::write(format!("{store}.conf"), "fileReservedTime=0\n").unwrap();
    let (status, question) = answered(&store, b"\n");
    assert!(
        question.contains("Delete 5 log files (327680 bytes) older than 0 hours?"),
        "{question}"
    );
    assert_eq!((status, log_files(&store).len()), (Some(1), 6));
    assert_eq!(answered(&store, b"y\n").0, Some(0));
    assert_eq!(log_files(&store).len(), 1);
}

/// In this test the queues lag behind the log, because the disk is too full to write them. The next
/// log file exists, but has no page.
#[test]
#[cfg_attr(
    any(not(target_os = "linux"), cairnlog_portable),
    ignore = "needs Linux: a mount in a namespace"
)]
fn a_full_disk_can_be_freed() {
    let (_directory, store) = full();
    empty_log_file(&store, 6 * FILE, FILE);
    let script = r#"
        "$0" topics store > /dev/null || exit 1
        echo late | "$0" append store -t new > /dev/null
        "$0" retain store --max-bytes 128K && "$0" cat store -t new"#;
    let Some(lines) = on_full_disk(&store, script) else {
        return;
    };
    assert!(lines.starts_with("deleted 4 files") && lines.ends_with("late\n"), "{lines}");
}

#[test]
fn deleted_dead_letters_are_counted_unless_they_were_tried_again() {
    let (_directory, store) = new_store();
    append_lines(&store, "t", "first\n");
    for group in ["mail", "shipping"] {
        append_lines(&store, &format!("%DLQ%{group}"), "1\n2\n");
        stdout_of(&run(&["groups", &store, "--group", group, "-t", "t", "--reset-to", "first"]));
        stdout_of(&run(&["groups", &store, "--group", group, "--retry-dead-letters"]));
    }
    append_lines(&store, "%DLQ%mail", "3\n");
    append_lines(&store, "%DLQ%billing", "1\n2\n3\n");
    append_lines(&store, "t", &format!("{}\n", "x".repeat(4000)).repeat(20));
    append_lines(&store, "%DLQ%billing", "stays\n");
    let dead = |text: &str| -> Vec<String> {
        let lines = text.lines().filter(|line| line.contains("dead") || line.contains("%DLQ%"));
        lines.map(|line| line.trim_start_matches("cairnlog: ").to_owned()).collect()
    };
    let lines = |verb| {
        [("billing", 3), ("mail", 1)]
            .map(|(name, n)| format!("group {name} {verb} {n} dead letters"))
    };
    fs::write(format!("{store}.conf"), "fileReservedTime=0\n").unwrap();
    assert_eq!(dead(&answered(&store, b"n\n").1), lines("would lose"));
    let planned = retain(&store, &["--max-bytes", "1", "--dry-run"]);
    assert_eq!(planned["dead_letters"][0], serde_json::json!({"group": "billing", "messages": 3}));
    let done = run(&["retain", &store, "--max-bytes", "1"]);
    assert_eq!(dead(&(stdout_of(&done) + &stderr(&done))), lines("has lost"));
}

#[test]
fn a_job_queue_keeps_its_unfinished_jobs() {
    let (_directory, store) = full();
    let mut options = StoreOptions::default();
    options.set("preset", "jobs").unwrap();
    Store::open(&store, &options).unwrap();
    for rule in [&[][..], &["--max-bytes", "1"], &["--max-age", "0"]] {
        assert_eq!(retained(&store, rule), 0);
    }
    stdout_of(&run(&["groups", &store, "--group", "g", "-t", "t", "--reset-to", "40"]));
    assert_eq!(retained(&store, &["--before", "65536"]), 1);
    assert_eq!(retained(&store, &[]), 1);
}
