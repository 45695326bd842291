//! Shows what a program measures that has the store open.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use crate::common::*;

#[test]
fn a_running_program_is_watched_until_it_closes_the_store() {
    let (directory, store) = new_store();
    assert_fails(&run(&["stats", &store]), 1, &["there is no store here"]);
    let conf = conf_with(&directory, PATIENT);
    let arguments =
        ["append", &store, "-t", "t", "--flush", "sync", "--acks", "-", "--conf", &conf];
    let mut writer =
        cairnlog(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut input = writer.stdin.take().unwrap();
    let output = writer.stdout.take().unwrap();
    let mut acknowledged = BufReader::new(output).lines();
    let mut append = |count: usize| {
        input.write_all(&b"line\n".repeat(count)).unwrap();
        acknowledged.by_ref().take(count).for_each(|line| drop(line.unwrap()));
    };
    append(20);
    let rows = json_lines(stdout_of(&run(&["stats", &store, "--json"])).as_bytes());
    assert_eq!((&rows[0]["measured"], &rows[0]["count"]), (&"append".into(), &20.into()));
    let table = stdout_of(&run(&["stats", &store]));
    assert!(table.starts_with("measured unit count p50 p99 max\nappend us 20 "), "{table}");
    let text = stdout_of(&run(&["stats", &store, "--prometheus"]));
    assert!(text.contains(&format!("cairnlog_messages_total{{store=\"{store}\"}} 20")), "{text}");

    let follow = cairnlog(["stats", &store, "--follow", "--json"]).stdout(Stdio::piped()).spawn();
    let mut follow = follow.unwrap();
    let mut seconds = BufReader::new(follow.stdout.take().unwrap()).lines();
    let mut second = || {
        let line = seconds.next().map(|line| line.unwrap());
        line.map(|line| serde_json::from_str::<serde_json::Value>(&line).unwrap())
    };
    assert_eq!(second().unwrap()["messages"], 0);
    append(30);
    // The appends can be spread over several seconds.
    let mut counted = 0;
    while counted < 30 {
        counted += second().unwrap()["messages"].as_u64().unwrap();
    }
    assert_eq!(counted, 30);
    drop(input);
    writer.wait().unwrap();
    while second().is_some() {}
    assert!(follow.wait().unwrap().success());
    assert_fails(&run(&["stats", &store]), 1, &["no program has this store open for writing"]);
}
