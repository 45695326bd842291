//! The settings of a shared store belong to the store.

use std::path::Path;
use std::time::Duration;

use super::{open, options};
use crate::tests::{eventually, warnings_of};
use crate::{DelayQuery, Message, Status, Store};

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
    let exclusive = Store::open(directory.path(), &options().with(|it| it.shared = false));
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
fn refusing_at_the_limit_is_an_error_beside_a_stored_rule_that_deletes_unfinished_jobs() {
    let directory = tempfile::tempdir().unwrap();
    let first = open(directory.path(), &[("retention_rule", "age")]);
    let mut refusing = options();
    refusing.set("when_full", "refuse").unwrap();
    let check_fails = || {
        let error = Store::open(directory.path(), &refusing).unwrap_err();
        assert!(error.to_string().contains("retention_rule=jobs"), "{error}");
    };
    check_fails();
    first.close().unwrap();
    check_fails();
    open(directory.path(), &[("when_full", "refuse"), ("retention_rule", "jobs")]);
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
    assert!(takes(&open(directory.path(), &[]), 101));
}

/// Opens a store as a command does.
fn command(path: &Path, named: &[(&str, &str)]) -> Store {
    let mut options = options().with(|it| it.shared = false);
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    Store::open_shared_if_possible(path, &options).unwrap()
}

fn stored_limit(path: &Path) -> u64 {
    Store::options_in_effect(path, &options()).unwrap().max_message_size_bytes as u64
}

#[test]
fn the_settings_of_a_command_end_with_it() {
    for is_first in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let before = (!is_first).then(|| command(path, &[]));
        let limited = command(path, &[(LIMIT, "100")]);
        let plain = before.unwrap_or_else(|| command(path, &[]));
        assert!(!takes(&limited, 101) && !takes(&plain, 101));
        assert_eq!(stored_limit(path), 100);
        limited.close().unwrap();
        assert_eq!(stored_limit(path), 4 << 20);
        let limit_of_leader = || plain.engine().writer.options.max_message_size_bytes;
        eventually("the leader has the default", || limit_of_leader() == 4 << 20);
        plain.close().unwrap();
        let next = command(path, &[("dedup_window_ms", "5")]);
        assert!(takes(&next, 101), "another command does not revive them");
        next.close().unwrap();
        assert!(takes(&open(path, &[]), 101));
    }
}

#[test]
fn a_command_keeps_only_its_own_settings_in_force() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let _plain = command(path, &[]);
    let long = command(path, &[(LIMIT, "200"), ("dedup_window_ms", "5")]);
    let short = command(path, &[(LIMIT, "100"), ("transaction_check_max", "2")]);
    assert_eq!(stored_limit(path), 100, "the latest one counts");
    short.close().unwrap();
    assert_eq!(stored_limit(path), 200);
    long.close().unwrap();
    let next = command(path, &[("file_reserved_time_hours", "7")]);
    assert!(takes(&next, 201));
    let in_effect = Store::options_in_effect(path, &options()).unwrap();
    assert_eq!(in_effect, options().with(|it| it.file_reserved_time_hours = 7));
}

/// The file does not say whether a program or a command of 0.1.0 has written it.
#[test]
fn a_command_adds_nothing_to_the_settings_of_the_last_version() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    command(path, &[]).close().unwrap();
    std::fs::create_dir_all(path.join("config")).unwrap();
    std::fs::write(path.join("config/settings.json"), format!("{{\"{LIMIT}\": \"200\"}}")).unwrap();
    assert!(!takes(&command(path, &[(LIMIT, "100")]), 101));
    assert_eq!(stored_limit(path), 200);
    drop(open(path, &[]));
    drop(command(path, &[(LIMIT, "100")]));
    assert_eq!(stored_limit(path), 100);
}

#[test]
fn the_settings_of_a_command_outlast_a_failover() {
    let directory = tempfile::tempdir().unwrap();
    let leader = command(directory.path(), &[]);
    let limited = command(directory.path(), &[(LIMIT, "8M")]);
    let plain = command(directory.path(), &[]);
    leader.close().unwrap();
    drop(command(directory.path(), &[]));
    assert_eq!(stored_limit(directory.path()), 8 << 20);
    plain.close().unwrap();
    assert_eq!(limited.engine().writer.options.max_message_size_bytes, 8 << 20);
}

#[test]
fn the_settings_of_a_command_stay_once_a_program_has_shared_the_store() {
    for first in [&[][..], &[("shared", "true")], &[("preset", "jobs")]] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        drop(if first.is_empty() { open(path, &[]) } else { command(path, first) });
        command(path, &[(LIMIT, "100")]).close().unwrap();
        assert!(!takes(&command(path, &[]), 101));
    }
}

#[test]
fn a_program_is_warned_if_it_inherits_retention() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let warnings = |named| warnings_of(|| open(path, named)).1;
    assert_eq!(warnings(&[("retention_enable", "true")]), [""; 0]);
    let by_field = options().with(|it| it.retention_enable = false);
    let (_, told) = warnings_of(|| Store::open(path, &by_field).unwrap());
    let [told] = &told[..] else { panic!("{told:?}") };
    assert!(told.contains("retention_enable=true") && told.contains("StoreOptions::set"), "{told}");
    assert_eq!(warnings(&[("retention_enable", "true"), ("max_total_bytes", "1G")]), [""; 0]);
    assert!(warnings(&[("retention_enable", "true")])[0].contains("max_total_bytes="));
    assert_eq!(warnings_of(|| command(path, &[])).1, [""; 0]);
    drop(open(path, &[("retention_enable", "false"), ("max_total_bytes", "0")]));
    assert_eq!(warnings(&[]), [""; 0]);
}

#[test]
fn with_the_preset_only_an_inherited_rule_age_causes_a_warning() {
    let directory = tempfile::tempdir().unwrap();
    let warnings = |named| warnings_of(|| open(directory.path(), named)).1;
    assert_eq!(warnings(&[("preset", "jobs")]), [""; 0]);
    assert_eq!(warnings(&[]), [""; 0]);
    assert_eq!(warnings(&[("retention_rule", "age")]), [""; 0]);
    assert!(warnings(&[])[0].contains("retention_rule=age"));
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
