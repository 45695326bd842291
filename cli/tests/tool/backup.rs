//! `backup`: what it prints and refuses, and the state of the copy after it was killed.

use std::io::Write;
use std::process::Stdio;
use std::time::Duration;

use crate::common::*;
use serde_json::Value;

fn back_up(store: &str, copy: &str) -> Value {
    let output = run(&["backup", store, copy, "--json"]);
    serde_json::from_str(&stdout_of(&output)).unwrap()
}

#[test]
fn a_copy_is_a_store_that_verify_finds_nothing_in() {
    let (directory, store) = new_store();
    let copy = text(&directory.path().join("copy"));
    append_lines(&store, "t", &"pears\n".repeat(1000));
    let output = stdout_of(&run(&["backup", &store, &copy]));
    assert!(output.contains("the copy has the log from physical offset 0 to"), "{output}");
    append_lines(&store, "t", "apples\n");
    let report = back_up(&store, &copy);
    assert!(report["bytes_copied"].as_u64().unwrap() < 200, "{report}");
    assert_eq!(stdout_of(&run(&["cat", &copy])), "pears\n".repeat(1000) + "apples\n");
    assert!(stdout_of(&run(&["verify", &copy])).starts_with("0 findings"));

    let missing = text(&directory.path().join("missing"));
    assert_fails(&run(&["backup", &missing, &copy]), 1, &["missing", "no store"]);
    assert_fails(&run(&["backup", &copy, &missing, "--segment"]), 2, &[]);
}

/// Each copy opens and has at least the messages of the last finished backup.
#[test]
fn a_killed_backup_leaves_a_copy_that_opens() {
    let (directory, store) = new_store();
    let copy = text(&directory.path().join("copy"));
    append_lines(&store, "t", &"pears\n".repeat(100));
    back_up(&store, &copy);
    let conf = conf_with(&directory, PATIENT);
    let append = ["append", &store, "-t", "t", "--flush", "sync", "--conf", &conf];
    let mut writer = cairnlog(append).stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let mut lines = writer.stdin.take().unwrap();
    let mut had = 100;
    for round in 0..12u64 {
        for number in 0..100 {
            writeln!(lines, "{number:0300}").unwrap();
        }
        let mut backup = cairnlog(["backup", &store, &copy]).stdout(Stdio::null()).spawn().unwrap();
        std::thread::sleep(Duration::from_millis(round * 4));
        backup.kill().unwrap();
        backup.wait().unwrap();
        let trial = text(&directory.path().join(format!("trial{round}")));
        let copied = std::process::Command::new("cp").args(["-a", &copy, &trial]).status();
        assert!(copied.unwrap().success());
        let consumed = stdout_of(&run(&["consume", &trial, "-t", "t", "-g", "g"]));
        let messages = consumed.lines().count();
        assert!(messages >= had, "{messages} after {had}");
        had = messages;
    }
    drop(lines);
    assert!(writer.wait().unwrap().success());
    back_up(&store, &copy);
    assert_eq!(stdout_of(&run(&["cat", &copy])), stdout_of(&run(&["cat", &store])));
    assert!(stdout_of(&run(&["verify", &copy])).starts_with("0 findings"));
}
