//! Everyday tasks: the last messages, lines with keys, templates, and the end of a group's work.

use std::process::Stdio;

use crate::common::*;
use serde_json::json;

fn cat(store: &str, arguments: &[&str]) -> String {
    stdout_of(&run(&[&["cat", store], arguments].concat()))
}

#[test]
fn the_last_messages_are_printed() {
    let (_directory, store) = new_store();
    let lines: String = (0..3000).map(|number| format!("{number}\n")).collect();
    let arguments = ["append", &store, "-t", "T", "--queues", "3", "--segment-size", "64K"];
    stdout_of(&run_with_input(&arguments, lines.as_bytes()));
    append_lines(&store, "Other", "x\ny\n");
    assert_eq!(cat(&store, &["--last", "1"]), "y\n");
    assert_eq!(cat(&store, &["--last", "0"]), "");
    assert_eq!(cat(&store, &["--last", "2", "-t", "T"]), "2998\n2999\n");
    assert_eq!(cat(&store, &["--last", "2", "-t", "T", "-q", "0"]), "2994\n2997\n");
    // More than one log file has.
    assert_eq!(cat(&store, &["--last", "2900", "-t", "T"]).lines().next(), Some("100"));
    assert_eq!(cat(&store, &["--last", "9999", "-t", "T"]), lines);
    // Only new messages are followed.
    let follow = ["cat", &store, "--last", "0", "--follow", "--max", "1"];
    let mut following = cairnlog(follow).stdout(Stdio::piped()).spawn().unwrap();
    wait_until("a new message is printed", || {
        append_lines(&store, "T", "new\n");
        following.try_wait().unwrap().is_some()
    });
    assert_eq!(stdout_of(&following.wait_with_output().unwrap()), "new\n");
}

#[test]
fn a_line_has_a_key_and_a_template_prints_it() {
    let (_directory, store) = new_store();
    let append = ["append", &store, "-t", "T", "--key-separator", "\t", "--segment-size", "64K"];
    stdout_of(&run_with_input(&append, "order-7\t20 \u{c4}pfel\norder-8\ta\tb\n".as_bytes()));
    let found = run(&["query", &store, "-t", "T", "--key", "order-8"]);
    assert_eq!(stdout_of(&found), "a\tb\n");
    let template = "{topic}/{queue_id} {keys}: {body}{properties.none}";
    assert_eq!(
        cat(&store, &["--format", template]),
        "T/0 order-7: 20 \u{c4}pfel\nT/0 order-8: a\tb\n"
    );
    assert_fails(&run_with_input(&append, b"no key\n"), 1, &["line 1", "after a key"]);
    assert_fails(&run(&["cat", &store, "--format", "{bodies}"]), 2, &["no field \"bodies\""]);
}

/// `"20 pears, "` 20 times, as RocketMQ 5.3.3 compresses it with LZ4, zstd and zlib.
const COMPRESSED: [(i32, &str); 3] = [
    (0x101, "BCJNGGBwcxQAAACvMjAgcGVhcnMsIAoAplBhcnMsIAAAAAA="),
    (0x201, "KLUv/QBYjAAAUDIwIHBlYXJzLCABALtSBQkBAAA="),
    (0x001, "eF4zMlAoSE0sKtZRMBrSLADSnjo1"),
];

#[test]
fn bodies_are_printed_without_the_compression_of_rocketmq() {
    let (_directory, store) = new_store();
    let append = ["append", &store, "--format", "jsonl", "--segment-size", "64K"];
    for (sys_flag, body) in COMPRESSED {
        let message = json!({
            "topic": "T", "body_base64": body, "sys_flag": sys_flag, "keys": ["pears"],
        });
        stdout_of(&run_with_input(&append, format!("{message}\n").as_bytes()));
    }
    let pears = format!("{}\n", "20 pears, ".repeat(20)).repeat(COMPRESSED.len());
    assert_eq!(cat(&store, &[]), pears);
    assert_eq!(cat(&store, &["-t", "T", "-q", "0"]), pears);
    assert_eq!(cat(&store, &["--format", "{body}"]), pears);
    assert_eq!(stdout_of(&run(&["query", &store, "-t", "T", "--key", "pears"])), pears);
    assert_eq!(stdout_of(&run(&["consume", &store, "-g", "g", "-t", "T"])), pears);
    // JSON has the body as it is stored.
    let stored = json_lines(cat(&store, &["--json"]).as_bytes());
    for (line, (_, body)) in stored.iter().zip(COMPRESSED) {
        assert_eq!(line["body_base64"], body);
    }
}

#[test]
fn a_group_ends_its_work() {
    let (_directory, store) = new_store();
    append_lines(&store, "T", &"x\n".repeat(2000));
    assert_eq!(stdout_of(&run(&["consume", &store, "-g", "g", "-t", "T"])).len(), 4000);
    let again = run(&["groups", &store, "--group", "g", "--retry-dead-letters"]);
    assert_eq!(stdout_of(&again), "group g gets 0 dead letters again\n");
    let consumed = stdout_of(&run(&["retain", &store, "--consumed"]));
    assert!(consumed.starts_with("deleted 3 files"), "{consumed}");
    let delete = ["groups", &store, "--group", "g", "--delete"];
    assert_eq!(stdout_of(&run(&delete)), "group g is deleted\n");
    assert_eq!(stdout_of(&run(&delete)), "there is no group g\n");
}

#[test]
fn the_tool_has_pages_and_completions() {
    let page = stdout_of(&run(&["man", "cat"]));
    assert!(
        page.contains(".TH cairnlog-cat 1") && page.contains("Print only the last N"),
        "{page}"
    );
    assert!(stdout_of(&run(&["man"])).contains("retain"));
    for shell in ["bash", "zsh", "fish"] {
        assert!(stdout_of(&run(&["completions", shell])).contains("retry-dead-letters"), "{shell}");
    }
    assert_fails(&run(&["man", "cats"]), 2, &["no command cats"]);
}

/// A program has given the topic four queues.
#[test]
fn lines_without_a_queue_are_spread() {
    let (_directory, store) = new_store();
    let options = cairnlog::StoreOptions::default();
    let opened = cairnlog::Store::open(&store, &options).unwrap();
    opened.create_topic("T", 4).unwrap();
    opened.close().unwrap();
    append_lines(&store, "T", "0\n1\n2\n3\n4\n");
    let lines = cat(&store, &["--format", "{queue_id} {body}"]);
    assert_eq!(lines, "0 0\n1 1\n2 2\n3 3\n0 4\n");
}

/// Appends a line while the test has the store open. Returns when the tool handles Ctrl-C.
fn wait_for_the_lock(store: &str) -> std::process::Child {
    let child = cairnlog(["append", store, "-t", "T", "--lock-timeout", "1h"])
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let threads = format!("/proc/{}/task", child.id());
    wait_until("the tool handles Ctrl-C", || {
        let names = std::fs::read_dir(&threads).unwrap().flatten();
        let mut names = names.map(|thread| std::fs::read_to_string(thread.path().join("comm")));
        names.any(|name| name.is_ok_and(|name| name.trim() == "ctrl-c"))
    });
    child
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn commands_can_wait_for_a_store_in_use() {
    let (_directory, store) = new_store();
    let options = cairnlog::StoreOptions::default();
    let opened = cairnlog::Store::open(&store, &options).unwrap();
    let interrupted = wait_for_the_lock(&store);
    interrupt(&interrupted);
    let output = interrupted.wait_with_output().unwrap();
    assert_eq!((output.status.code(), &*stderr(&output)), (Some(130), ""));
    let patient = wait_for_the_lock(&store);
    opened.close().unwrap();
    let output = patient.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
}

/// Some schedulers start programs with closed streams. A closed input is not an empty one.
#[test]
fn a_command_without_the_stream_that_it_needs_fails() {
    let (_directory, store) = new_store();
    append_lines(&store, "T", "1\n");
    let closed = |streams: &str, command: &str| {
        let script = format!("exec \"$0\" {command} {streams}");
        let mut shell = std::process::Command::new("sh");
        let tool = tool_path();
        // `make leaks` preloads LeakSanitizer, which lets a shell print a warning.
        shell.args(["-c", &script, tool, &store]).env_remove("LD_PRELOAD").output().unwrap()
    };
    assert_fails(&closed("<&-", "append \"$1\" -t T"), 1, &["standard input", "closed"]);
    let acks = "append \"$1\" -t T --acks - /dev/null";
    for command in ["cat \"$1\"", "topics \"$1\"", "groups \"$1\"", "options", acks] {
        assert_fails(&closed(">&-", command), 1, &["standard output", "closed"]);
    }
    for (streams, command) in [
        ("< /dev/null", "append \"$1\" -t T"),
        ("<&-", "append \"$1\" -t T /dev/null"),
        ("> /dev/null", "cat \"$1\""),
        ("<&- >&-", "verify \"$1\""),
    ] {
        let output = closed(streams, command);
        assert_eq!(output.status.code(), Some(0), "{command} {streams}: {}", stderr(&output));
    }
    assert_eq!(cat(&store, &[]), "1\n");
}
