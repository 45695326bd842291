//! The files in `config/`: empty, damaged, typed by hand, missing, or from another copy.

use std::fs;
use std::path::{Path, PathBuf};

use crate::common::*;

const OFFSETS: &str = "consumerOffset.json";

fn config(store: &str, name: &str) -> PathBuf {
    Path::new(store).join("config").join(name)
}

fn consume(store: &str, group: &str, max: &str) -> std::process::Output {
    run(&["consume", store, "-g", group, "-t", "t", "--max", max])
}

/// A store with four messages. One group has consumed one of them, another group three.
fn two_groups() -> (tempfile::TempDir, String) {
    let (directory, store) = new_store();
    append_lines(&store, "t", "1\n2\n3\n4\n");
    assert_eq!(stdout_of(&consume(&store, "first", "1")), "1\n");
    assert_eq!(stdout_of(&consume(&store, "second", "3")), "1\n2\n3\n");
    (directory, store)
}

#[test]
fn empty_group_offsets_are_refused_until_they_are_removed() {
    let (_directory, store) = two_groups();
    for name in [OFFSETS, "consumerOffset.json.bak"] {
        fs::write(config(&store, name), "").unwrap();
    }
    for output in [consume(&store, "second", "1"), run(&["groups", &store])] {
        assert_fails(&output, 1, &[OFFSETS, "it is empty", "restore it from a backup, or remove"]);
    }
    assert_eq!(run(&["verify", &store]).status.code(), Some(1));
    for name in [OFFSETS, "consumerOffset.json.bak"] {
        fs::remove_file(config(&store, name)).unwrap();
    }
    assert_eq!(stdout_of(&consume(&store, "second", "1")), "1\n");
}

#[test]
fn an_edited_file_that_cannot_be_read_is_kept() {
    let (_directory, store) = two_groups();
    let text = fs::read_to_string(config(&store, OFFSETS)).unwrap();
    let edited = text.trim_end().strip_suffix('}').unwrap();
    fs::write(config(&store, OFFSETS), edited).unwrap();
    assert_eq!(stdout_of(&consume(&store, "first", "1")), "2\n");
    let kept = fs::read_to_string(config(&store, "consumerOffset.json.damaged")).unwrap();
    assert_eq!(kept, edited);
}

#[test]
fn files_may_be_written_as_people_write_them() {
    let (_directory, store) = two_groups();
    let typed = "\u{feff}// second begins again\r\n{'offsetTable': {'t@second': {0: '1',},},}\r\n";
    fs::write(config(&store, OFFSETS), typed).unwrap();
    assert_eq!(stdout_of(&consume(&store, "second", "1")), "2\n");
}

#[test]
fn without_delay_offsets_nothing_comes_twice() {
    let (_directory, store) = new_store();
    let delayed = ["append", &store, "-t", "t", "--segment-size", "64K", "--delay-level", "1"];
    stdout_of(&run_with_input(&delayed, b"same\nsame\nsame\n"));
    let wait = ["consume", &store, "-g", "g", "-t", "t", "--max", "3", "--timeout", PATIENCE_MS];
    assert_eq!(stdout_of(&run(&wait)), "same\nsame\nsame\n");
    for name in ["delayOffset.json", "delayOffset.json.bak"] {
        let _ = fs::remove_file(config(&store, name));
    }
    let again = ["consume", &store, "-g", "g", "-t", "t", "--timeout", "500"];
    assert_eq!(stdout_of(&run(&again)), "");
}
