//! The settings of a shared store belong to the store.

use std::time::Duration;

use super::{open, options};
use crate::{DelayQuery, Message, Status, Store, StoreOptions};

const LIMIT: &str = "max_message_size_bytes";

fn takes(store: &Store, bytes: usize) -> bool {
    store.append(&Message::new("t", &vec![1; bytes])).is_ok()
}

#[test]
fn a_process_inherits_what_it_does_not_name() {
    let directory = tempfile::tempdir().unwrap();
    let program = open(directory.path(), &[(LIMIT, "100")]);
    let script = open(directory.path(), &[]);
    assert!(takes(&script, 100) && !takes(&script, 101));
    program.close().unwrap();
    assert!(takes(&script, 100) && !takes(&script, 101), "it leads now");
    script.close().unwrap();
    assert!(!takes(&open(directory.path(), &[]), 101), "it was alone from the start");
    let exclusive = Store::open(directory.path(), &StoreOptions { shared: false, ..options() });
    assert!(takes(&exclusive.unwrap(), 101));
}

#[test]
fn a_named_value_counts_for_all_even_if_it_is_the_default() {
    let directory = tempfile::tempdir().unwrap();
    let old = open(directory.path(), &[(LIMIT, "100")]);
    let new = open(directory.path(), &[(LIMIT, "4M")]);
    assert!(takes(&old, 101) && takes(&new, 101));
    new.close().unwrap();
    assert!(takes(&old, 101), "a failover does not bring the old value back");
}

#[test]
fn maintenance_stores_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = options();
    options.set(LIMIT, "100").unwrap();
    options.for_maintenance();
    let command = Store::open(directory.path(), &options).unwrap();
    let program = open(directory.path(), &[]);
    assert!(takes(&program, 101));
    drop((command, program));
    assert!(!directory.path().join("config/settings.json").exists());
}

#[test]
fn the_file_can_be_edited_and_its_damage_is_named() {
    let directory = tempfile::tempdir().unwrap();
    open(directory.path(), &[(LIMIT, "100")]).close().unwrap();
    let file = directory.path().join("config/settings.json");
    let edited = format!("\u{feff}{{\r\n\"{LIMIT}\": 200, \"of_a_later_version\": true\r\n}}");
    std::fs::write(&file, edited).unwrap();
    let store = open(directory.path(), &[]);
    assert!(takes(&store, 200) && !takes(&store, 201));
    store.close().unwrap();
    for damaged in ["{".to_owned(), format!("{{\"{LIMIT}\": \"many\"}}")] {
        std::fs::write(&file, &damaged).unwrap();
        let error = Store::open(directory.path(), &options()).unwrap_err();
        assert_eq!((error.status(), error.path()), (Status::Corruption, Some(&*file)), "{error}");
        assert_eq!(std::fs::read_to_string(&file).unwrap(), damaged);
    }
}

#[test]
fn an_async_client_finds_its_job_beside_a_sync_leader() {
    let directory = tempfile::tempdir().unwrap();
    let _leader = open(directory.path(), &[("flush_mode", "sync"), ("flush_interval_ms", "1h")]);
    let client = open(directory.path(), &[]);
    let job = Message::new("t", b"x").keys(&["key"]).delay(Duration::from_secs(3600));
    for _ in 0..20 {
        client.append(&job).unwrap();
        assert_eq!(client.delays(&DelayQuery::default()).unwrap().count, 1);
        client.append(&job).unwrap();
        assert_eq!(client.cancel("t", "key").unwrap(), 2);
    }
}
