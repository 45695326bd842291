//! A store records its format. The library and the tool refuse the format of a later version, and
//! change nothing.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;

use cairnlog::{LogReader, Preset, Status, Store, StoreOptions};

use crate::common::*;

/// The place of the format in the checkpoint, which no later version may change.
const FORMAT_AT: usize = 2160;

fn block_of(format: u32) -> Vec<u8> {
    let block = [&b"CAIRNFMT"[..], &format.to_be_bytes()].concat();
    [&block[..], &crc32fast::hash(&block).to_be_bytes()].concat()
}

fn recorded_block(store: &str) -> Vec<u8> {
    fs::read(Path::new(store).join("checkpoint")).unwrap()[FORMAT_AT..][..16].to_vec()
}

fn write_to_checkpoint(store: &str, at: usize, bytes: &[u8]) {
    let path = Path::new(store).join("checkpoint");
    let file = OpenOptions::new().write(true).open(path).unwrap();
    file.write_all_at(bytes, at as u64).unwrap();
}

/// A store of format 5, whose other notes and settings this version does not understand either.
fn store_of_a_later_version() -> (tempfile::TempDir, String) {
    let (directory, store) = new_store();
    stdout_of(&append_lines(&store, "T", "one\n"));
    write_to_checkpoint(&store, 2048, b"CAIRNCK9");
    write_to_checkpoint(&store, FORMAT_AT, &block_of(5));
    let config = Path::new(&store).join("config");
    fs::create_dir_all(&config).unwrap();
    fs::write(config.join("settings.json"), r#"{"preset": "of a later version"}"#).unwrap();
    (directory, store)
}

fn shared() -> StoreOptions {
    let mut options = StoreOptions::default();
    options.shared = true;
    options.segment_size_bytes = 64 << 10;
    options
}

#[test]
fn new_stores_backups_and_stores_without_the_record_get_it() {
    let (directory, store) = new_store();
    stdout_of(&append_lines(&store, "T", "one\n"));
    assert_eq!(recorded_block(&store), block_of(4));

    let backup = text(&directory.path().join("backup"));
    stdout_of(&run(&["backup", &store, &backup]));
    assert_eq!(recorded_block(&backup), block_of(4));

    // Versions before 0.3.0 write zeros there.
    write_to_checkpoint(&store, FORMAT_AT, &[0; 16]);
    stdout_of(&append_lines(&store, "T", "two\n"));
    assert_eq!(recorded_block(&store), block_of(4));
    assert_eq!(stdout_of(&run(&["cat", &store])), "one\ntwo\n");
}

#[test]
fn each_way_to_open_a_store_refuses_a_later_format() {
    let (directory, store) = store_of_a_later_version();
    let before = snapshot(directory.path());
    let plain = StoreOptions::default();
    let mut jobs = StoreOptions::default();
    jobs.preset = Preset::Jobs;
    let errors = [
        Store::open(&store, &plain).unwrap_err(),
        Store::open(&store, &shared()).unwrap_err(),
        Store::open(&store, &jobs).unwrap_err(),
        Store::open_reader(&store, &plain).unwrap_err(),
        LogReader::open(&store).unwrap_err(),
        LogReader::open_parts(&store, &plain).unwrap_err(),
        cairnlog::backup(&store, directory.path().join("backup"), &plain).unwrap_err(),
    ];
    for error in errors {
        assert_eq!(error.status(), Status::Unsupported, "{error}");
        for part in [&store, "format 4", "format 5", "upgrade cairnlog"] {
            assert!(error.to_string().contains(part), "{error}");
        }
    }
    assert!(snapshot(directory.path()) == before);
}

#[test]
fn no_backup_replaces_a_copy_of_a_later_format() {
    let (directory, copy) = store_of_a_later_version();
    let before = snapshot(directory.path());
    let (_other, store) = new_store();
    stdout_of(&append_lines(&store, "T", "one\n"));
    assert_fails(&run(&["backup", &store, &copy]), 1, &["format 5", "upgrade cairnlog"]);
    assert!(snapshot(directory.path()) == before);
}

#[test]
fn each_command_refuses_a_later_format() {
    let (directory, store) = store_of_a_later_version();
    let before = snapshot(directory.path());
    let backup = text(&directory.path().join("backup"));
    let commands: [&[&str]; 12] = [
        &["append", "-t", "T"],
        &["cat"],
        &["topics"],
        &["groups"],
        &["jobs"],
        &["stats"],
        &["retain"],
        &["inspect", "records"],
        &["verify"],
        &["recover", "--truncate"],
        &["handover"],
        &["backup", &backup],
    ];
    for command in commands {
        let arguments = [&[command[0], &store], &command[1..]].concat();
        assert_fails(&run(&arguments), 1, &["format 5", "upgrade cairnlog"]);
    }
    assert!(snapshot(directory.path()) == before);
}
