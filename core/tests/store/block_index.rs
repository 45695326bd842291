//! The block index in each role of a store. The log's own tests have the rest.

use std::path::Path;

use cairnlog::{Filter, Message, ReadableStore, ScanOptions, Store};

use crate::common::{patient_options, wait_until};
use crate::replication::{open_master, slave_of};

const FILE_BYTES: u64 = 256 << 10;

/// Appends 600 KB, in which three messages have the tag `void`.
fn fill(store: &Store) {
    for number in 0..600 {
        let tag = if number % 200 == 100 { "void" } else { "sale" };
        store.append(&Message::new("orders", &[b'x'; 900]).tag(tag)).unwrap();
    }
}

fn count_rare(store: &ReadableStore) -> usize {
    let options = ScanOptions::new().filter(Filter::tags("void").unwrap());
    let [forwards, backwards] = [false, true].map(|reverse| {
        store.scan_with(&options.clone().reverse(reverse)).unwrap().map(Result::unwrap).count()
    });
    assert_eq!(forwards, backwards);
    forwards
}

fn index_of(store: &Path, file: u64) -> Option<Vec<u8>> {
    std::fs::read(store.join(format!("blockindex/{:020}", file * FILE_BYTES))).ok()
}

#[test]
fn a_slave_builds_its_own_and_continues_it_as_a_master() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut options = patient_options();
    options.segment_size_bytes = FILE_BYTES;
    let (master, address) = open_master(&first, options);
    let mut options = slave_of(&address);
    options.segment_size_bytes = FILE_BYTES;
    let slave = Store::open(second.path(), &options).unwrap();
    fill(&master);
    wait_until(|| slave.max_offset() == master.max_offset());
    wait_until(|| (0..3).all(|file| index_of(second.path(), file).is_some()));
    assert_eq!(count_rare(&slave), 3);
    master.close().unwrap();
    slave.promote().unwrap();
    fill(&slave);
    assert_eq!(count_rare(&slave), 6);
    slave.close().unwrap();
    assert!(index_of(second.path(), 4).is_some());
}

#[test]
fn the_next_leader_continues_it() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = FILE_BYTES;
    options.shared = true;
    let [leader, client] = [(); 2].map(|()| Store::open(directory.path(), &options).unwrap());
    fill(&client);
    assert_eq!(count_rare(&client), 3);
    leader.close().unwrap();
    fill(&client);
    assert_eq!(count_rare(&client), 6);
    client.close().unwrap();
    assert!((0..5).all(|file| index_of(directory.path(), file).is_some()));
}
