//! Commands beside programs that share a store.

use std::io::{BufRead, BufReader, Write};
use std::process::Child;
use std::time::{SystemTime, UNIX_EPOCH};

use cairnlog::{DelayQuery, Message, Status, Store, StoreOptions};
use rustix::process::{Pid, Signal, kill_process};

use crate::common::{
    PATIENT, append_lines, assert_fails, conf_with, held, interrupt, json_lines, new_store,
    records, run, run_with_input, spawn_piped, stderr, stdout_of, wait_until,
};

const LEVELS: (&str, &str) = ("message_delay_level", "1s 1d");

fn program(store: &str, named: &[(&str, &str)]) -> Store {
    let mut options = StoreOptions::default();
    options.shared = true;
    options.segment_size_bytes = 64 << 10;
    named.iter().for_each(|(name, value)| options.set(name, value).unwrap());
    Store::open(store, &options).unwrap()
}

/// Starts `consume --follow`, and returns when it has printed a message.
fn follow(store: &str) -> Child {
    let mut child = spawn_piped(&["consume", store, "-t", "orders", "-g", "mail", "--follow"]);
    let mut line = String::new();
    BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert_eq!(line, "first\n");
    child
}

fn end(mut child: Child) {
    interrupt(&child);
    child.wait().unwrap();
}

#[test]
#[cfg_attr(cairnlog_sanitizer, ignore = "slow: twenty processes stall their leader")]
fn twenty_appends_at_once_all_succeed() {
    let (directory, store) = new_store();
    let conf = conf_with(&directory, &format!("lock_timeout_ms=120s\n{PATIENT}"));
    let arguments = ["append", &store, "-t", "orders", "--segment-size", "64K", "--conf", &conf];
    let mut children: Vec<_> = (0..20).map(|_| spawn_piped(&arguments)).collect();
    for (number, child) in children.iter_mut().enumerate() {
        writeln!(child.stdin.take().unwrap(), "{number}").unwrap();
    }
    for child in children {
        stdout_of(&child.wait_with_output().unwrap());
    }
    let printed = stdout_of(&run(&["cat", &store, "-t", "orders"]));
    let mut numbers: Vec<u32> = printed.lines().map(|line| line.parse().unwrap()).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..20));
}

#[test]
fn a_command_that_came_first_lets_in_only_programs_that_share() {
    let (_directory, store) = new_store();
    append_lines(&store, "orders", "first\n");
    let command = follow(&store);
    let refused = Store::open(&store, &StoreOptions::default()).unwrap_err();
    assert_eq!(refused.status(), Status::StoreLocked);
    program(&store, &[]).append(&Message::new("orders", b"second")).unwrap();
    end(command);
    let _exclusive = held(&store);
    assert_fails(&run(&["consume", &store, "-t", "orders", "-g", "mail"]), 1, &["in use"]);
}

#[test]
fn a_command_that_leads_goes_by_the_settings_of_the_program() {
    let (_directory, store) = new_store();
    let first = program(&store, &[LEVELS]);
    first.append(&Message::new("orders", b"first")).unwrap();
    let command = follow(&store);
    first.close().unwrap();
    wait_until("the command leads", || Store::is_shared(&store));
    let script = program(&store, &[]);
    script.append(&Message { delay_level: 2, ..Message::new("reminders", b"x") }).unwrap();
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
    let due_ms = script.delays(&DelayQuery::default()).unwrap().first[0].deliver_at_ms;
    assert!(due_ms - now_ms > 23 * 3_600_000, "{due_ms}");
    drop(script);
    end(command);
    let listed = stdout_of(&run(&["delays", &store, "--json"]));
    assert!(listed.contains(&due_ms.to_string()), "{listed}");
}

#[test]
fn retain_inherits_its_rules_and_stores_no_flags() {
    let (_directory, store) = new_store();
    let filled = program(&store, &[("max_total_bytes", "256K")]);
    for _ in 0..8 {
        filled.append(&Message::new("orders", &[b'x'; 40_000])).unwrap();
    }
    filled.close().unwrap();
    let settings = || std::fs::read(format!("{store}/config/settings.json")).unwrap();
    let before = settings();
    let retain = |rule: &[&str]| {
        let printed = stdout_of(&run(&[&["retain", &store, "--json"], rule].concat()));
        json_lines(printed.as_bytes())[0]["files"].as_u64().unwrap()
    };
    assert!(retain(&["--yes"]) > 0);
    assert!(retain(&["--max-bytes", "128K"]) > 0);
    assert!(!records(&store).is_empty());
    assert_eq!(settings(), before);
}

#[test]
fn a_file_of_options_counts_only_for_its_command() {
    let (directory, store) = new_store();
    let append_with = |lines: &str| {
        let conf = conf_with(&directory, &format!("segment_size_bytes=64K\n{lines}"));
        stdout_of(&run_with_input(&["--conf", &conf, "append", &store, "-t", "orders"], b"a\n"));
    };
    append_with("consume_queue_enable=false\n");
    let consumed = run(&["consume", &store, "-g", "billing", "-t", "orders", "--max", "1"]);
    assert_eq!(stdout_of(&consumed), "a\n");
    append_with("retention_enable=true\nmax_total_bytes=256K\nclean_resource_interval_ms=50\n");
    let inherited = Store::options_in_effect(&store, &StoreOptions::default()).unwrap();
    assert_eq!(inherited, StoreOptions::default());
}

#[test]
fn verify_names_damaged_settings() {
    let (_directory, store) = new_store();
    program(&store, &[LEVELS]).append(&Message::new("orders", b"first")).unwrap();
    std::fs::write(format!("{store}/config/settings.json"), "{").unwrap();
    let verified = run(&["verify", &store]);
    assert!(!verified.status.success());
    assert!(String::from_utf8_lossy(&verified.stdout).contains("settings.json"));
    assert_eq!(stdout_of(&run(&["cat", &store, "-t", "orders"])), "first\n");
}

/// A new leader gives out no message for 5 seconds, while it waits for a stopped consumer.
#[test]
fn a_failover_ends_no_command_that_has_messages() {
    let (_directory, store) = new_store();
    append_lines(&store, "orders", "first\n");
    let leader = follow(&store);
    let mut stopped =
        spawn_piped(&["consume", &store, "-g", "stopped", "-t", "orders", "--follow"]);
    BufReader::new(stopped.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    let signal = |signal| kill_process(Pid::from_child(&stopped), signal).unwrap();
    signal(Signal::STOP);
    end(leader);
    let member = |group| ["-g", group, "-t", "orders", "--from", "first"];
    let consume = spawn_piped(&[&["consume", &store], &member("a")[..]].concat());
    let work = [&["work", &store], &member("b")[..], &["--idle", "0", "--", "cat"]].concat();
    let worked = spawn_piped(&work);
    let printed = [consume, worked].map(|it| it.wait_with_output().unwrap());
    signal(Signal::CONT);
    end(stopped);
    assert_eq!(printed.map(|it| stdout_of(&it)), ["first\n", "first"]);
}

#[test]
fn ctrl_c_ends_a_command_beside_a_stopped_leader() {
    let (_directory, store) = new_store();
    append_lines(&store, "orders", "first\n");
    let leader = follow(&store);
    let signal = |signal| kill_process(Pid::from_child(&leader), signal).unwrap();
    let mut append = spawn_piped(&["append", &store, "-t", "orders", "--acks", "-"]);
    let mut input = append.stdin.take().unwrap();
    writeln!(input, "second").unwrap();
    BufReader::new(append.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    signal(Signal::STOP);
    writeln!(input, "third").unwrap();
    interrupt(&append);
    let ended = append.wait_with_output().unwrap();
    signal(Signal::CONT);
    assert!(!ended.status.success(), "{}", stderr(&ended));
    end(leader);
}
