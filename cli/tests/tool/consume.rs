//! `consume`, also with delayed messages.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::ChildStdout;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::common::*;
use cairnlog::{ConsumerOptions, GroupProgress, StartFrom, Store, StoreOptions};
use serde_json::{Value, json};

/// Twelve messages in three queues of one topic, with two tags in turn, and one message in another
/// topic.
fn shop() -> (tempfile::TempDir, String) {
    let (directory, store) = new_store();
    let mut input = String::new();
    for n in 0..12 {
        let tag = ["new", "paid"][n % 2];
        let object = json!({
            "topic": "orders", "queue_id": n % 3, "body": format!("m{n}"), "tags": tag,
            "properties": {"price": n.to_string()},
        });
        input.push_str(&format!("{object}\n"));
    }
    input.push_str("{\"topic\":\"other\",\"body\":\"o\"}\n");
    let arguments = ["append", &store, "--format", "jsonl", "--segment-size", "64K"];
    stdout_of(&run_with_input(&arguments, input.as_bytes()));
    (directory, store)
}

/// The messages that a group gets from a topic. They are sorted, because the order between queues
/// is not fixed.
fn consumed(store: &str, group: &str, extra: &[&str]) -> Vec<String> {
    let arguments = [&["consume", store, "-g", group, "-t", "orders"], extra].concat();
    let mut lines: Vec<_> = stdout_of(&run(&arguments)).lines().map(str::to_owned).collect();
    lines.sort_by_key(|line| line.trim_start_matches('m').parse::<u32>().unwrap());
    lines
}

fn all() -> Vec<String> {
    (0..12).map(|n| format!("m{n}")).collect()
}

/// The lag of a group in each queue.
fn lags(store: &str, group: &str) -> Vec<u64> {
    let lines = json_lines(stdout_of(&run(&["groups", store, "--json"])).as_bytes());
    let of_group = lines.iter().filter(|line| line["group"] == group && line["topic"] == "orders");
    of_group.map(|line| line["lag"].as_u64().unwrap()).collect()
}

fn waiting(store: &str) -> u64 {
    let lines = json_lines(stdout_of(&run(&["delays", store, "--json"])).as_bytes());
    lines.iter().map(|line| line["waiting"].as_u64().unwrap()).sum()
}

fn next(output: &mut BufReader<ChildStdout>) -> String {
    let mut line = String::new();
    output.read_line(&mut line).unwrap();
    line
}

/// The store is open in the test, so the tool reads it from outside.
#[test]
fn a_message_that_waits_for_its_next_try_is_lag() {
    let (_directory, path) = shop();
    let mut slow = StoreOptions::default();
    slow.message_delay_level = "1h 1h 1h".to_owned();
    let store = Store::open(&path, &slow).unwrap();
    let mut options = ConsumerOptions::of_topic("other");
    options.start_from = StartFrom::First;
    let consumer = store.consumer("g", options).unwrap();
    let failed = consumer.poll(1, PATIENCE).unwrap();
    assert!(consumer.retry_later(&failed[0]).unwrap());
    consumer.commit().unwrap();
    let shown = || stdout_of(&run(&["groups", &path, "--group", "g"]));
    let rows = |progress: &GroupProgress| {
        let GroupProgress { topic, queue_id, committed, min_offset, max_offset } = progress;
        let lag = progress.lag();
        format!("g {topic} {queue_id} {committed} {min_offset} {max_offset} {lag}")
    };
    let expected: Vec<_> = store.group_progress("g").unwrap().iter().map(rows).collect();
    assert_eq!(expected, ["g %RETRY%g 0 0 0 1 1", "g other 0 1 0 1 0"]);
    assert_eq!(shown().lines().skip(1).collect::<Vec<_>>(), expected);
    drop(consumer);
    store.close().unwrap();
    assert_eq!(shown().lines().skip(1).collect::<Vec<_>>(), expected);
}

#[test]
fn each_group_gets_every_message_once() {
    let (_directory, store) = shop();
    assert_eq!(consumed(&store, "g", &[]), all());
    assert_eq!(lags(&store, "g"), [0, 0, 0]);
    assert!(consumed(&store, "g", &[]).is_empty());
    assert_eq!(consumed(&store, "h", &[]), all());
    append_lines(&store, "orders", "m12\nm13\n");
    assert_eq!(consumed(&store, "g", &[]), ["m12", "m13"]);
    let both = ["consume", &store, "-g", "i", "-t", "orders", "-t", "other", "--json"];
    let found = json_lines(stdout_of(&run(&both)).as_bytes());
    assert_eq!(found.iter().filter(|message| message["topic"] == "orders").count(), 14);
    let other: Vec<_> = found.iter().filter(|message| message["topic"] == "other").collect();
    assert_eq!((other.len(), &other[0]["body"]), (1, &Value::from("o")));
}

#[test]
fn a_group_goes_on_behind_what_was_printed() {
    let (_directory, store) = shop();
    let first = consumed(&store, "g", &["--max", "5"]);
    assert_eq!(first.len(), 5);
    assert_eq!(lags(&store, "g").iter().sum::<u64>(), 7);
    let mut both = [first, consumed(&store, "g", &[])].concat();
    both.sort_by_key(|line| line[1..].parse::<u32>().unwrap());
    assert_eq!(both, all());
    assert!(consumed(&store, "h", &["--max", "0"]).is_empty());
    assert_eq!(consumed(&store, "h", &[]), all());
}

#[test]
fn a_new_group_begins_where_it_is_told() {
    let (_directory, store) = shop();
    assert!(consumed(&store, "last", &["--from", "last"]).is_empty());
    thread::sleep(Duration::from_millis(5));
    append_lines(&store, "orders", "m12\n");
    assert_eq!(consumed(&store, "last", &["--from", "first"]), ["m12"]);
    let time = records(&store).last().unwrap()["store_timestamp"].as_i64().unwrap();
    assert_eq!(consumed(&store, "time", &["--from", &format!("@{time}")]), ["m12"]);
    for wrong in ["7", "@x", "middle"] {
        let arguments = ["consume", &store, "-g", "g", "-t", "orders", "--from", wrong];
        assert_fails(&run(&arguments), 2, &["first, last, or @"]);
    }
}

#[test]
fn filters_choose_and_leave_the_rest_to_a_new_filter() {
    let (_directory, store) = shop();
    assert_eq!(consumed(&store, "g", &["--tag", "new"]), ["m0", "m2", "m4", "m6", "m8", "m10"]);
    assert!(consumed(&store, "g", &["--tag", "new"]).is_empty());
    assert_eq!(consumed(&store, "g", &[]), ["m1", "m3", "m5", "m7", "m9", "m11"]);
    assert_eq!(consumed(&store, "h", &["--sql", "price > 9"]), ["m10", "m11"]);
    let arguments = ["consume", &store, "-g", "g", "-t", "orders", "--sql", "price >"];
    assert_fails(&run(&arguments), 2, &["malformed"]);
}

#[test]
fn what_cannot_be_consumed_is_told() {
    let (directory, store) = shop();
    let consume = |store: &str, group: &str| run(&["consume", store, "-g", group, "-t", "orders"]);
    assert_fails(&consume(&store, "a group"), 1, &["group"]);
    assert_fails(&consume(&text(&directory.path().join("none")), "g"), 1, &["none"]);
    assert_fails(&run(&["consume", &store, "-g", "g"]), 2, &["--topic"]);
    let holder = held(&store);
    assert_fails(&consume(&store, "g"), 1, &["lock"]);
    holder.close().unwrap();
    assert_eq!(consumed(&store, "h", &[]), all());
}

#[test]
fn ctrl_c_ends_a_follower_with_what_was_printed_committed() {
    let (_directory, store) = shop();
    let arguments = ["consume", &store, "-g", "g", "-t", "orders", "--follow"];
    let mut child = spawn_piped(&arguments);
    let mut output = BufReader::new(child.stdout.take().unwrap());
    let lines: Vec<_> = (0..12).map(|_| next(&mut output)).collect();
    interrupt(&child);
    let ended = child.wait_with_output().unwrap();
    assert_eq!((ended.status.code(), stderr(&ended)), (Some(130), String::new()), "{lines:?}");
    assert_eq!(lags(&store, "g"), [0, 0, 0]);
}

#[test]
fn what_nobody_read_is_not_consumed() {
    let (_directory, store) = new_store();
    // This is more than a pipe and the reader's buffer can hold.
    let line = "x".repeat(1000);
    let lines: Vec<_> = (0..600).map(|number| format!("{number} {line}\n")).collect();
    append_lines(&store, "orders", &lines.concat());
    let arguments = ["consume", &store, "-g", "g", "-t", "orders"];
    let mut child = spawn_piped(&arguments);
    let mut output = BufReader::new(child.stdout.take().unwrap());
    assert_eq!(next(&mut output), lines[0]);
    drop(output);
    let ended = child.wait_with_output().unwrap();
    assert_eq!((ended.status.code(), stderr(&ended)), (Some(0), String::new()));
    assert_rest(&stdout_of(&run(&arguments)), &lines, 1);
}

/// Starts `consume` with its output in a pipe.
fn piped(arguments: &[&str]) -> (std::process::Child, BufReader<ChildStdout>) {
    let mut child = spawn_piped(arguments);
    let output = BufReader::with_capacity(16, child.stdout.take().unwrap());
    (child, output)
}

/// Like `head`, the reader takes all that is in the pipe.
#[test]
fn a_reader_of_some_lines_consumes_only_these() {
    let (_directory, store) = new_store();
    let lines: Vec<_> = (0..300).map(|number| format!("{number}\n")).collect();
    append_lines(&store, "orders", &lines.concat());
    for (group, read) in [("one", 1), ("many", 280)] {
        let arguments = ["consume", &store, "-g", group, "-t", "orders"];
        let mut child = spawn_piped(&arguments);
        let mut output = BufReader::new(child.stdout.take().unwrap());
        for line in &lines[..read] {
            assert_eq!(next(&mut output), *line);
        }
        drop(output);
        let ended = child.wait_with_output().unwrap();
        assert_eq!((ended.status.code(), stderr(&ended)), (Some(0), String::new()));
        assert_rest(&stdout_of(&run(&arguments)), &lines, read);
    }
}

/// Only a parent that has never read can be one that reads after the end.
#[test]
#[ignore = "slow: the reader pauses for longer than the command waits for a first read"]
fn a_parent_that_pauses_consumes_only_what_it_has_read() {
    let (_directory, store) = new_store();
    let lines = ["one\n", "two\n", "three\n"].map(str::to_owned);
    append_lines(&store, "orders", &lines.concat());
    let arguments = ["consume", &store, "-g", "g", "-t", "orders"];
    let (mut child, mut output) = piped(&arguments);
    assert_eq!(next(&mut output), lines[0]);
    thread::sleep(Duration::from_secs(12));
    drop(output);
    child.wait().unwrap();
    assert_rest(&stdout_of(&run(&arguments)), &lines, 1);
}

#[test]
fn more_messages_come_while_the_reader_is_slow() {
    let (_directory, store) = new_store();
    let lines: Vec<_> = (0..300).map(|number| format!("{number}\n")).collect();
    append_lines(&store, "orders", &lines.concat());
    let arguments = ["consume", &store, "-g", "g", "-t", "orders", "--max", "250"];
    let (child, mut output) = piped(&arguments);
    thread::sleep(Duration::from_millis(500));
    for line in &lines[..250] {
        assert_eq!(next(&mut output), *line);
    }
    assert_eq!(next(&mut output), "");
    assert_eq!(child.wait_with_output().unwrap().status.code(), Some(0));
    assert_eq!(lags(&store, "g"), [50]);
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /dev/full")]
fn an_output_that_is_closed_or_full_consumes_nothing() {
    let (_directory, store) = new_store();
    append_lines(&store, "orders", "one\ntwo\n");
    for (output, cause) in [(">&-", "closed"), ("> /dev/full", "No space left")] {
        let script = format!("exec \"$0\" consume \"$1\" -g g -t orders {output}");
        let tool = tool_path();
        let mut shell = std::process::Command::new("sh");
        // `make leaks` preloads LeakSanitizer, which lets a shell print a warning.
        shell.args(["-c", &script, tool, &store]).env_remove("LD_PRELOAD");
        assert_fails(&shell.output().unwrap(), 1, &["standard output", cause]);
    }
    let skipped = cairnlog(["consume", &store, "-g", "h", "-t", "orders"])
        .stdout(fs::File::options().read(true).write(true).open("/dev/null").unwrap())
        .status();
    assert!(skipped.unwrap().success());
    assert_eq!((lags(&store, "g"), lags(&store, "h")), (vec![2], vec![0]));
}

#[test]
fn a_follower_ends_with_its_reader() {
    let (_directory, store) = new_store();
    append_lines(&store, "orders", "one\n");
    let (child, mut output) = piped(&["consume", &store, "-g", "g", "-t", "orders", "--follow"]);
    assert_eq!(next(&mut output), "one\n");
    wait_until("the message is acknowledged", || lags(&store, "g") == [0]);
    drop(output);
    assert_eq!(child.wait_with_output().unwrap().status.code(), Some(0));
    assert_eq!(lags(&store, "g"), [0]);
}

#[test]
fn a_topic_that_does_not_exist_is_told() {
    let (_directory, store) = shop();
    let output = run(&["consume", &store, "-g", "g", "-t", "ordres"]);
    assert_fails(&output, 0, &["there is no topic ordres"]);
}

/// Some programs read the output only after the command has ended. They must get their messages,
/// and the command must not wait forever.
#[test]
fn a_program_can_read_after_the_end_of_the_command() {
    let (_directory, store) = new_store();
    append_lines(&store, "orders", "one\ntwo\n");
    let (mut child, mut output) = piped(&["consume", &store, "-g", "g", "-t", "orders"]);
    assert_eq!(child.wait().unwrap().code(), Some(0));
    assert_eq!((next(&mut output), next(&mut output)), ("one\n".to_owned(), "two\n".to_owned()));
    assert_eq!(lags(&store, "g"), [0]);
}

#[test]
fn a_killed_follower_has_committed_what_it_printed_before_it_waited() {
    let (directory, store) = shop();
    let conf = text(&directory.path().join("broker.conf"));
    // So no other thread writes the offsets during the test.
    fs::write(&conf, "flushConsumerOffsetInterval=3600000\n").unwrap();
    let arguments = ["consume", &store, "-g", "g", "-t", "orders", "--follow", "--conf", &conf];
    let mut child = spawn_piped(&arguments);
    let mut output = BufReader::new(child.stdout.take().unwrap());
    (0..12).for_each(|_| drop(next(&mut output)));
    wait_until("the offsets are stored", || lags(&store, "g") == [0, 0, 0]);
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(consumed(&store, "g", &[]).is_empty());
}

/// Consumes three messages. Checks their bodies, and that each reached its topic no earlier than
/// so many milliseconds after `begun`.
fn assert_delayed(store: &str, begun: SystemTime, expected: [(&str, u64); 3]) {
    let consume = ["consume", store, "-g", "g", "-t", "orders", "--json", "--max", "3"];
    let output = run(&[&consume[..], &["--timeout", PATIENCE_MS]].concat());
    let found = json_lines(stdout_of(&output).as_bytes());
    let begun_ms = begun.duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    for (body, delay_ms) in expected {
        let message = found.iter().find(|message| message["body"] == body).expect(body);
        assert!(message["store_timestamp"].as_u64().unwrap() >= begun_ms + delay_ms, "{message}");
    }
}

#[test]
fn delayed_messages_come_when_their_time_has_come() {
    let (directory, store) = new_store();
    let begun = SystemTime::now();
    let arguments = ["append", &store, "-t", "orders", "--segment-size", "64K", "--delay-level"];
    // The highest level is a delay of two hours, so this message is not delivered during the test.
    stdout_of(&run_with_input(&[&arguments[..], &["18"]].concat(), b"m3\n"));
    assert_eq!(waiting(&store), 1);
    assert!(consumed(&store, "g", &[]).is_empty());
    // Any command that opens the store delivers due messages, so the test does not check here how
    // many still wait.
    let input = [
        json!({"body": "m0", "delay_level": 0}),
        json!({"body": "m2", "delay_level": 2}),
        json!({"body": "m1"}),
    ];
    let conf = conf_with(&directory, "messageDelayLevel=1s 2s\n");
    let jsonl = [&arguments[..], &["1", "--format", "jsonl", "--conf", &conf]].concat();
    stdout_of(&run_with_input(&jsonl, input.map(|line| format!("{line}\n")).concat().as_bytes()));
    assert_delayed(&store, begun, [("m0", 0), ("m1", 1000), ("m2", 2000)]);
    assert_eq!(waiting(&store), 1);
    let too_much = [&arguments[..], &["x"]].concat();
    assert_fails(&run_with_input(&too_much, b"x\n"), 2, &["delay-level"]);
}

#[test]
fn messages_wait_as_long_as_their_producer_likes() {
    let (_directory, store) = new_store();
    let begun = SystemTime::now();
    let arguments = ["append", &store, "-t", "orders", "--segment-size", "64K"];
    let append = |more: &[&str], input: &[u8]| {
        stdout_of(&run_with_input(&[&arguments, more].concat(), input));
    };
    append(&["--delay", "1h"], b"in an hour\n");
    append(&["--deliver-at", "tomorrow 9:00"], b"tomorrow\n");
    append(&["--deliver-at", "2026-01-01"], b"now\n");
    append(&["--delay", "1.5s"], b"soon\n");
    append(
        &["--delay", "1h", "--format", "jsonl"],
        b"{\"body\":\"too\",\"deliver_at\":\"in 2s\"}\n",
    );
    assert_delayed(&store, begun, [("now", 0), ("soon", 1500), ("too", 2000)]);
    assert!(consumed(&store, "g", &[]).is_empty());
}

#[test]
fn waiting_messages_are_listed_and_cancelled() {
    let (_directory, store) = new_store();
    let arguments = ["append", &store, "-t", "orders", "--segment-size", "64K"];
    let day = [&arguments[..], &["--keys", "ada", "--delay", "1d"]].concat();
    stdout_of(&run_with_input(&day, b"call Ada\n"));
    stdout_of(&run_with_input(&[&arguments[..], &["--delay-level", "18"]].concat(), b"level\n"));
    assert_eq!(waiting(&store), 2);
    let counted = stdout_of(&run(&["delays", &store]));
    assert!(counted.lines().last().unwrap().starts_with("- - - 1 1"), "{counted}");
    let listed = |extra: &[&str]| {
        let listed = run(&[&["delays", &store, "--list", "--json"], extra].concat());
        json_lines(stdout_of(&listed).as_bytes())
    };
    let all = listed(&[]);
    assert_eq!((&all[0]["body"], &all[1]["body"]), (&json!("level"), &json!("call Ada")));
    assert_eq!(listed(&["--max", "1"]), all[..1]);
    assert_eq!(listed(&["-t", "orders", "--key", "ada"]), all[1..]);
    assert!(listed(&["-t", "other"]).is_empty());
    let text = stdout_of(&run(&["delays", &store, "--list"]));
    let due = all[1]["due"].as_str().unwrap();
    assert_eq!(text.lines().last().unwrap(), format!("{due} orders 0 ada - call Ada"));
    assert_fails(&run(&["cancel", &store, "other", "ada"]), 1, &["other: ", "key ada"]);
    stdout_of(&run(&["cancel", &store, "orders", "ada"]));
    assert_eq!(listed(&[]), all[..1]);
}

#[test]
fn a_message_can_have_a_unique_key_and_an_end() {
    let (_directory, store) = new_store();
    let arguments = ["append", &store, "-t", "orders", "--segment-size", "64K", "--json"];
    let repeated = |more: &[&str], input: &[u8]| {
        let summary = stdout_of(&run_with_input(&[&arguments, more].concat(), input));
        serde_json::from_str::<Value>(&summary).unwrap()["repeated"].clone()
    };
    assert_eq!(repeated(&["--unique-key", "order-42"], b"m1\n"), 0);
    assert_eq!(repeated(&["--unique-key", "order-42"], b"m1\n"), 1);
    let lines = b"{\"body\":\"m2\",\"unique_key\":\"order-43\"}\n\
                  {\"body\":\"m2\",\"unique_key\":\"order-43\"}\n\
                  {\"body\":\"old news\",\"expires\":0.001}\n";
    assert_eq!(repeated(&["--format", "jsonl", "--expires", "1h"], lines), 1);
    assert_eq!(repeated(&["--expires", "1ms"], b"news\n"), 0);
    thread::sleep(Duration::from_millis(5));
    assert_eq!(consumed(&store, "g", &[]), ["m1", "m2"]);
    assert_fails(
        &run_with_input(&[&arguments[..], &["--expires", "soon"]].concat(), b"x\n"),
        2,
        &["--expires", "90s"],
    );
}

#[test]
fn looking_after_a_store_delivers_nothing() {
    let (directory, store) = new_store();
    let arguments = ["append", &store, "-t", "orders", "--segment-size", "64K"];
    stdout_of(&run_with_input(&arguments, b"m0\n"));
    // The message is due at once, but the command that appends it does not deliver it.
    let conf = conf_with(&directory, "messageDelayLevel=0s\nschedule_enable=false\n");
    let delayed = [&arguments[..], &["--delay-level", "1", "--conf", &conf]].concat();
    stdout_of(&run_with_input(&delayed, b"m1\n"));
    for maintenance in [
        &["recover", &store][..],
        &["recover", &store, "--dry-run"],
        &["verify", &store],
        &["inspect", &store, "records"],
        &["groups", &store, "--group", "g", "-t", "orders", "--reset-to", "first"],
        &["retain", &store, "--max-age", "72"],
        &["retain", &store, "--max-age", "72", "--dry-run"],
    ] {
        stdout_of(&run(maintenance));
        assert_eq!(waiting(&store), 1, "{maintenance:?}");
    }
    assert_eq!(records(&store).len(), 2);
    assert_eq!(consumed(&store, "g", &["--max", "2", "--timeout", PATIENCE_MS]), ["m0", "m1"]);
}
