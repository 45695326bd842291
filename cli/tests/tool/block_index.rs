//! What `verify`, `inspect`, `recover` and `backup` do with the block index.

use std::fs;
use std::path::{Path, PathBuf};

use cairnlog::{Compression, EncodedBatch, Message, Store, StoreOptions, encode_batch};
use serde_json::Value;
use tempfile::TempDir;

use crate::common::*;

const FIRST: &str = "00000000000000000000";

/// A closed store of 3 MB in two log files. Only the CRC of a body shows damage in it.
fn filled() -> (TempDir, String) {
    let (directory, store) = new_store();
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 2 << 20;
    options.append_record_crc = false;
    options.consume_queue_enable = false;
    let opened = Store::open(&store, &options).unwrap();
    let items = encode_batch(&[Message::new("", b"item").tag("inner")]).unwrap();
    let pack = EncodedBatch { shared: Message::new("packs", b""), items: &items };
    for number in 0..300 {
        let tag = if number == 51 { "rare" } else { "sale" };
        opened.append(&Message::new("orders", &[b'x'; 10_000]).tag(tag)).unwrap();
        if number % 100 == 0 {
            opened.append_packed(&pack, Compression::None).unwrap();
        }
    }
    opened.close().unwrap();
    (directory, store)
}

fn index_file(store: &str) -> PathBuf {
    Path::new(store).join("blockindex").join(FIRST)
}

/// Verifies a store without findings, and returns how much of its log the index lacks.
fn lacking_bytes(store: &str) -> u64 {
    let summary: Value =
        serde_json::from_str(&stdout_of(&run(&["verify", store, "--json"]))).unwrap();
    summary["bytes_not_in_block_index"].as_u64().unwrap()
}

#[test]
fn a_damaged_index_is_no_finding_and_can_be_built_again() {
    let (_directory, store) = filled();
    let of_newest_block = lacking_bytes(&store);
    assert!(of_newest_block < 32 << 10, "{of_newest_block}");
    assert!(!stdout_of(&run(&["verify", &store])).contains("block index"));
    flip(&index_file(&store), 2 * 64 * 96 + 20, 1);
    assert!(lacking_bytes(&store) > 2_000_000);
    assert!(stdout_of(&run(&["verify", &store])).contains("are not in the block index yet"));
    stdout_of(&run(&["recover", &store, "--reindex"]));
    assert_eq!(lacking_bytes(&store), of_newest_block);
}

#[test]
fn a_recovery_is_reported_although_the_index_cannot_be_built() {
    let (_directory, store) = filled();
    let directory = Path::new(&store).join("blockindex");
    fs::remove_dir_all(&directory).unwrap();
    fs::write(&directory, "").unwrap();
    let output = run(&["recover", &store, "--reindex", "--json"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("cannot build the block index"), "{}", stderr(&output));
    assert_eq!(json_lines(&output.stdout).len(), 1);
}

#[test]
fn an_entry_that_hides_a_record_is_a_finding() {
    let (_directory, store) = filled();
    let log = Path::new(&store).join("commitlog").join(FIRST);
    let bytes = fs::read(&log).unwrap();
    let is_anchor = |at: &u64| {
        let blocks = json_lines(&run(&["inspect", &store, "blocks", "--entries", "--json"]).stdout);
        blocks.iter().any(|block| (*at..at + 10).contains(&block["end_offset"].as_u64().unwrap()))
    };
    let mut tags = (0..).zip(bytes.windows(4)).filter(|(_, it)| it == b"sale").map(|(at, _)| at);
    flip(&log, tags.find(|at| !is_anchor(at)).unwrap(), 1);
    let output = run(&["verify", &store, "--json"]);
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(json_lines(&output.stdout)[0]["kind"], "block_index");
    fs::remove_file(index_file(&store)).unwrap();
    assert!(lacking_bytes(&store) > 2_000_000);
}

#[test]
fn inspect_shows_files_and_blocks() {
    let (_directory, store) = filled();
    let files = json_lines(&run(&["inspect", &store, "blocks", "--json"]).stdout);
    let blocks = json_lines(&run(&["inspect", &store, "blocks", "--entries", "--json"]).stdout);
    assert_eq!(files.len(), 2);
    assert_eq!(files[1]["start_offset"], 2 << 20);
    let counted: u64 = files.iter().map(|file| file["blocks"].as_u64().unwrap()).sum();
    assert!(counted == blocks.len() as u64 && counted >= 150, "{counted}");
    let records = records(&store);
    let rare = records.iter().find(|record| record.to_string().contains("rare")).unwrap();
    assert!(blocks.iter().any(|block| block["start_offset"] == rare["physical_offset"]));
}

#[test]
fn a_backup_has_none_until_it_is_opened() {
    let (directory, store) = filled();
    let copy = text(&directory.path().join("copy"));
    stdout_of(&run(&["backup", &store, &copy]));
    assert!(!Path::new(&copy).join("blockindex").exists());
    stdout_of(&run(&["recover", &copy, "--reindex"]));
    append_lines(&store, "late", &"a line of some length\n".repeat(2000));
    stdout_of(&run(&["backup", &store, &copy]));
    assert!(lacking_bytes(&copy) < 500_000);
    assert_eq!(stdout_of(&run(&["cat", &copy, "-t", "late"])).lines().count(), 2000);
}
