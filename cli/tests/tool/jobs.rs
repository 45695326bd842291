//! A store as a job queue: counts, keys, dead letters, and the removal of jobs.

use std::io::Read;

use cairnlog::{ConsumerOptions, Message, StartFrom, Store};

use crate::common::*;

const COLUMNS: &str = "group topic ready running scheduled dead\n";

fn output(arguments: &[&str]) -> String {
    stdout_of(&run(arguments))
}

/// The rows of `groups --backlog`.
fn backlog(store: &str) -> String {
    output(&["groups", store, "--backlog"]).strip_prefix(COLUMNS).unwrap().to_owned()
}

/// Appends lines to the topic `mails` of a job queue, and returns their ids.
fn append(store: &str, lines: &str, flags: &[&str]) -> Vec<String> {
    let arguments = [&["append", store, "-t", "mails", "--preset", "jobs", "--ids"], flags];
    let ids = stdout_of(&run_with_input(&arguments.concat(), lines.as_bytes()));
    ids.lines().map(str::to_owned).collect()
}

fn consume(store: &str, flags: &[&str]) -> String {
    output(&[&["consume", store, "-g", "g", "-t", "mails"], flags].concat())
}

/// Appends jobs, and lets the group `g` give them up. Returns their ids.
fn dead_letters(store: &Store, count: usize) -> Vec<String> {
    let mut options = ConsumerOptions::of_topic("mails");
    options.start_from = StartFrom::First;
    options.max_reconsume_times = 0;
    let consumer = store.consumer("g", options).unwrap();
    let die = |_| {
        store.append(&Message::new("mails", b"job")).unwrap();
        let delivery = consumer.poll(1, PATIENCE).unwrap().remove(0);
        delivery.note_error("no such\naddress");
        assert!(consumer.retry_later(&delivery).unwrap());
        delivery.id()
    };
    (0..count).map(die).collect()
}

#[test]
fn jobs_are_counted_beside_a_program_that_has_the_store_alone() {
    let (_directory, path) = new_store();
    let store = held(&path);
    dead_letters(&store, 1);
    for job in [Message::new("mails", b"job"), Message::new("calls", b"job")] {
        store.append_many(&[job, job, job, job.delay(PATIENCE * 60)], &mut Vec::new()).unwrap();
    }
    let consumer = store.consumer("g", ConsumerOptions::of_topic("mails")).unwrap();
    let running = consumer.poll(2, PATIENCE).unwrap();
    assert!(consumer.acknowledge(&running[1]));
    assert_eq!(backlog(&path), "g mails 1 1 1 1\n- calls 3 0 1 0\n");
    let new = run(&["groups", &path, "--backlog", "-g", "new", "-t", "calls", "--json"]);
    let expected =
        r#"{"group":"new","topic":"calls","ready":3,"running":0,"scheduled":1,"dead":0}"#;
    assert_eq!(stdout_of(&new).trim_end(), expected);
    assert!(stderr(&new).contains("group new has had no consumer"));
    let metrics = output(&["stats", &path, "--prometheus"]);
    assert!(metrics.contains(r#"group="g",topic="mails",state="running"} 1"#), "{metrics}");
    store.close().unwrap();
    assert_eq!(backlog(&path), "g mails 2 0 1 1\n- calls 3 0 1 0\n");
}

#[test]
fn the_preset_keeps_a_size_of_log_files_that_is_named() {
    let (_directory, store) = new_store();
    append(&store, "job\n", &["--segment-size", "1G"]);
    let file = std::fs::metadata(format!("{store}/commitlog/{:020}", 0)).unwrap();
    assert_eq!(file.len(), 1 << 30);
}

#[test]
fn stores_of_brokers_are_counted() {
    for name in ["v498-basic", "v533-features", "v533-running", "v533-empty"] {
        backlog(&fixture_store(name));
    }
}

#[test]
fn dead_letters_are_listed_retried_and_deleted() {
    let (_directory, path) = new_store();
    let ids = dead_letters(&held(&path), 3);
    let group = |flags: &[&str]| run(&[&["groups", &path, "-g", "g"], flags].concat());
    let table = stdout_of(&group(&["--dead-letters"]));
    let first = table.lines().nth(1).unwrap();
    assert!(first.starts_with(&format!("{} mails ", ids[0])), "{table}");
    assert!(first.ends_with(" 1 no such address"), "{table}");

    stdout_of(&group(&["--delete-dead-letter", &ids[0]]));
    stdout_of(&group(&["--retry-dead-letter", &ids[1]]));
    assert_fails(&group(&["--retry-dead-letter", &ids[0]]), 1, &["has no dead letter with id"]);
    assert_fails(&group(&["--delete-dead-letter", "7"]), 1, &["no id of a job"]);
    assert_fails(&group(&["--dead-letters", "--delete"]), 2, &["cannot be used with"]);
    let left = json_lines(&group(&["--dead-letters", "--json"]).stdout);
    assert_eq!(left.len(), 1);
    assert_eq!([&left[0]["id"], &left[0]["body"]], [&ids[2], "job"]);
    assert_eq!(backlog(&path), "g mails 1 0 0 1\n");
    let states = ids.iter().map(|id| stdout_of(&group(&["--job", id])));
    assert_eq!(states.collect::<String>(), "finished\nready\ndead\n");
}

#[test]
fn keys_replace_a_job_or_keep_it_unique() {
    let (_directory, store) = new_store();
    append(&store, "draft\nfinal\n", &["--debounce-key", "k", "--delay", "1h"]);
    assert!(output(&["delays", &store, "--list"]).ends_with(" final\n"));
    assert_eq!(backlog(&store), "- mails 0 0 1 0\n");
    let unique = ["--unique-key", "u", "--unique", "until-finished"];
    append(&store, "one\ntwo\n", &unique);
    assert_eq!(consume(&store, &[]), "one\n");
    append(&store, "three\n", &unique);
    assert_eq!(consume(&store, &[]), "three\n");
    append(&store, "hourly\n", &["--every", "1h", "--no-overlap", "--keys", "h"]);
    assert_eq!(backlog(&store), "g mails 0 0 2 0\n");
    for (flags, needed) in [(&["--no-overlap"][..], "--every"), (&unique[2..], "--unique-key")] {
        assert_fails(&run(&[&["append", &store, "-t", "mails"], flags].concat()), 2, &[needed]);
    }
}

#[test]
fn jobs_are_cancelled_and_topics_are_purged_and_deleted() {
    let (_directory, store) = new_store();
    let ids = append(&store, "one\ntwo\nthree\n", &[]);
    append(&store, "later\n", &["--delay", "1h"]);
    assert_fails(&run(&["cancel", &store, "mails", &ids[0]]), 1, &["waits for its time"]);
    output(&["cancel", &store, "mails", &ids[0], "--ready"]);
    assert_eq!(consume(&store, &["--max", "1"]), "two\n");
    assert_eq!(backlog(&store), "g mails 1 0 1 0\n");
    assert_eq!(output(&["topics", &store, "--purge", "mails"]), "topic mails is purged\n");
    assert_eq!(backlog(&store), "g mails 0 0 0 0\n");
    assert_eq!(output(&["topics", &store, "--delete", "mails"]), "topic mails is deleted\n");
    assert_eq!(backlog(&store), "");
    assert!(!output(&["topics", &store]).contains("mails"));
    append(&store, "anew\n", &[]);
    assert!(output(&["topics", &store]).contains("mails"));
    assert_eq!(consume(&store, &[]), "anew\n");
}

#[test]
fn consume_takes_options_by_name_and_can_skip_the_jobs_that_wait() {
    let (_directory, store) = new_store();
    append(&store, "old\n", &[]);
    assert_eq!(consume(&store, &["--from", "last"]), "");
    append(&store, "one\ntwo\nthree\n", &[]);
    assert_eq!(consume(&store, &["--set", "group_rate=2/h"]), "one\ntwo\n");
    for (wrong, part) in [("speed=1", "no option"), ("max_crashes=1", "limits"), ("x", "a name")] {
        let arguments = ["consume", &store, "-g", "g", "-t", "mails", "--set", wrong];
        assert_fails(&run(&arguments), 2, &[part]);
    }
}

#[test]
fn consume_leaves_jobs_to_other_workers_while_its_reader_is_busy() {
    let (_directory, store) = new_store();
    append(&store, "1\n2\n3\n4\n", &[]);
    let mut slow = spawn_piped(&["consume", &store, "-g", "g", "-t", "mails"]);
    wait_until("the first job runs", || backlog(&store).starts_with("g mails 3 1 "));
    assert_eq!(consume(&store, &[]), "2\n3\n4\n");
    let mut read = String::new();
    slow.stdout.take().unwrap().read_to_string(&mut read).unwrap();
    assert!(slow.wait().unwrap().success());
    assert_eq!((&*read, &*backlog(&store)), ("1\n", "g mails 0 0 0 0\n"));
}

#[test]
fn query_finds_a_scheduled_job_by_its_unique_key() {
    let (_directory, store) = new_store();
    append(&store, "pay 20\n", &["--unique-key", "invoice-42", "--keys", "ada", "--delay", "1h"]);
    assert_eq!(output(&["query", &store, "--id", "invoice-42"]), "pay 20\n");
    assert_fails(&run(&["query", &store, "--id", "ada"]), 1, &["no message has id ada"]);
}

#[test]
fn a_flag_that_a_command_would_ignore_is_refused() {
    let (_directory, path) = new_store();
    let store = held(&path);
    let id = dead_letters(&store, 1).remove(0);
    store.close().unwrap();
    let actions: [&[&str]; 4] = [
        &["--delete"],
        &["--retry-dead-letter", &id],
        &["--delete-dead-letter", &id],
        &["--job", &id],
    ];
    let places: [&[&str]; 2] = [&["-t", "other"], &["-q", "1"]];
    let of_groups = actions.map(|it| places.map(|at| [&["groups", "-g", "g"], it, at].concat()));
    let others: [&[&str]; 6] = [
        &["groups", "-g", "g", "--retry-dead-letters", "-t", "mails", "-q", "1"],
        &["append", "-t", "mails", "--no-overlap", "--unique-key", "k"],
        &["append", "-t", "mails", "--no-overlap", "--delay", "5"],
        &["topics", "--yes", "--json"],
        &["inspect", "records", "--entries"],
        &["inspect", "queues", "--index-slots", "1", "--index-items", "1"],
    ];
    for line in of_groups.iter().flatten().map(Vec::as_slice).chain(others) {
        let arguments = [&[line[0], &path], &line[1..]].concat();
        assert_fails(&run_with_input(&arguments, b""), 2, &["wrong usage"]);
    }
    assert_eq!(backlog(&path), "g mails 0 0 0 1\n");
}

#[test]
fn a_change_of_a_group_is_reported_in_json() {
    let (_directory, path) = new_store();
    let store = held(&path);
    let ids = dead_letters(&store, 3);
    store.close().unwrap();
    for (action, field) in [
        (&["--retry-dead-letter", &ids[0]][..], "retried"),
        (&["--delete-dead-letter", &ids[1]], "deleted"),
        (&["--retry-dead-letters"], "retried"),
        (&["--delete"], "deleted"),
    ] {
        let printed = output(&[&["groups", &path, "-g", "g", "--json"], action].concat());
        assert_eq!(json_lines(printed.as_bytes())[0][field], 1, "{action:?}");
    }
}

#[test]
fn a_moved_job_is_found_and_counts_as_the_beginning_of_its_queue() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    let store = path.to_str().unwrap();
    let id = append(store, "invoice\n", &["--segment-size", "64K", "--keys", "order-7"]).remove(0);
    let opened = Store::open(store, &cairnlog::StoreOptions::default()).unwrap();
    drop(opened.consumer("g", ConsumerOptions::of_topic("mails")).unwrap());
    let busy = opened.consumer("busy", ConsumerOptions::of_topic("busy")).unwrap();
    for _ in 0..20 {
        opened.append(&Message::new("busy", &[0; 20_000])).unwrap();
        assert!(busy.acknowledge(&busy.poll(1, PATIENCE).unwrap()[0]));
    }
    opened.remove_expired().unwrap();
    assert!(opened.min_offset().get() > 0);
    opened.close().unwrap();
    assert!(output(&["query", store, "--id", &id]).contains("invoice"));
    assert!(output(&["query", store, "-t", "mails", "--key", "order-7"]).contains("invoice"));
    assert_eq!(output(&["cat", store, "-t", "mails", "--key", "order-7"]), "invoice\n");
    for (group, to, row) in [
        ("g", "first", "g mails 1 0 0 0"),
        ("new", "last", "new mails 0 0 0 0"),
        ("new", "@1700000000000", "new mails 1 0 0 0"),
        ("new", "@4700000000000", "new mails 0 0 0 0"),
        ("new", "first", "new mails 1 0 0 0"),
        ("g", "last", "g mails 0 0 0 0"),
    ] {
        output(&["groups", store, "-g", group, "-t", "mails", "--reset-to", to]);
        assert!(backlog(store).contains(row), "{to}: {}", backlog(store));
    }
}

#[test]
fn jobs_are_listed_retried_and_deleted_by_key() {
    let (_directory, store) = new_store();
    append(&store, "first\n", &[]);
    consume(&store, &[]);
    let ids =
        ["ada", "bob", "eve"].map(|key| append(&store, "job\n", &["--keys", key, "--delay", "1h"]));
    let scheduled = ["jobs", &store, "-g", "g", "-t", "mails", "--state", "scheduled"];
    let jobs = |flags: &[&str]| run(&[&scheduled, flags].concat());
    let listed = json_lines(&jobs(&["--key", "bob", "--json"]).stdout);
    assert_eq!(Vec::from_iter(listed.iter().map(|job| &job["id"])), [&ids[1][0]]);
    assert_eq!(
        stdout_of(&jobs(&["--key", "ada", "--retry"])),
        "scheduled jobs of topic mails with the key ada that were made ready: 1\n"
    );
    stdout_of(&jobs(&["--key", "bob", "--delete"]));
    assert_fails(&jobs(&["--key", "", "--delete"]), 1, &["no job can have this key"]);
    assert_fails(&run(&["jobs", &store, "--key", "eve"]), 2, &["--state"]);
    assert_eq!(backlog(&store), "g mails 1 0 1 0\n");
}

#[test]
fn the_dead_letters_of_one_topic_are_retried() {
    let (_directory, path) = new_store();
    let store = held(&path);
    dead_letters(&store, 2);
    store.close().unwrap();
    for (topic, left) in [("other", "g mails 0 0 0 2\n"), ("mails", "g mails 2 0 0 0\n")] {
        output(&["groups", &path, "-g", "g", "-t", topic, "--retry-dead-letters"]);
        assert_eq!(backlog(&path), left);
    }
}
