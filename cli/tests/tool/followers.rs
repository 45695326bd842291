//! `cat --name` and `followers`.

use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Child;

use crate::common::*;

fn named(store: &str, extra: &[&str]) -> String {
    stdout_of(&run(&[&["cat", store, "--name", "uplink"], extra].concat()))
}

fn listed(store: &str) -> Vec<serde_json::Value> {
    json_lines(stdout_of(&run(&["followers", store, "--json"])).as_bytes())
}

#[test]
fn a_name_continues_is_listed_and_can_be_deleted() {
    let (_directory, store) = new_store();
    append_lines(&store, "T", "a\nb\nc\n");
    assert_eq!(named(&store, &["--max", "1"]), "a\n");
    let offset = records(&store)[1]["physical_offset"].as_u64().unwrap();
    let table =
        format!("name offset lag_bytes state selection\nuplink {offset} {} closed *\n", 2 * offset);
    assert_eq!(stdout_of(&run(&["followers", &store])), table);
    assert_eq!(named(&store, &[]), "b\nc\n");
    assert_eq!(named(&store, &[]), "");
    assert_eq!(named(&store, &["--from-offset", "0", "--max", "2"]), "a\nb\n");
    stdout_of(&run(&["followers", &store, "--delete", "uplink"]));
    assert_fails(&run(&["followers", &store, "--delete", "uplink"]), 1, &["no such name"]);
    assert_fails(&run(&["cat", &store, "--name", "a/b"]), 1, &["cannot have this name"]);
    assert!(listed(&store).is_empty());
}

#[test]
fn only_what_the_reader_of_a_pipe_has_taken_is_committed() {
    let (_directory, store) = new_store();
    let lines = ["a\n", "b\n", "c\n"].map(String::from);
    append_lines(&store, "T", &lines.concat());
    let mut command = spawn_piped(&["cat", &store, "--name", "uplink"]);
    assert_eq!(command.stdout.take().unwrap().read(&mut [0; 100]).unwrap(), 2);
    command.wait().unwrap();
    assert_rest(&named(&store, &[]), &lines, 1);
}

#[test]
fn a_following_command_holds_its_name_and_commits_while_it_waits() {
    let (_directory, store) = new_store();
    append_lines(&store, "T", "a\n");
    let mut command = spawn_piped(&["cat", &store, "--name", "uplink", "--follow"]);
    let mut lines = BufReader::new(command.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "a");
    append_lines(&store, "T", "b\n");
    assert_eq!(lines.next().unwrap().unwrap(), "b");
    wait_until("the commit", || listed(&store)[0]["lag_bytes"] == 0);
    assert_eq!(listed(&store)[0]["state"], "open");
    assert_fails(&run(&["followers", &store, "--delete", "uplink"]), 1, &["holds this name"]);
    command.kill().unwrap();
    command.wait().unwrap();
    assert_eq!(named(&store, &[]), "");
}

#[test]
fn retain_warns_of_the_name_that_it_overtakes() {
    let (_directory, store) = new_store();
    let arguments = ["append", &store, "-t", "T", "--segment-size", "64K"];
    stdout_of(&run_with_input(&arguments, "a reading\n".repeat(2000).as_bytes()));
    named(&store, &["--max", "1"]);
    let planned = stdout_of(&run(&["retain", &store, "--max-bytes", "100K", "--dry-run"]));
    assert!(planned.contains("follower uplink would miss messages"), "{planned}");
    let retained = run(&["retain", &store, "--max-bytes", "100K"]);
    assert!(stderr(&retained).contains("follower uplink"), "{}", stderr(&retained));
    assert_eq!(listed(&store)[0]["state"], "overtaken");
    assert_fails(&run(&["cat", &store, "--name", "uplink"]), 1, &["retention has removed"]);
    assert_eq!(named(&store, &["--from-offset", "0", "--max", "1"]), "a reading\n");
}

#[test]
fn a_name_keeps_its_selection_and_can_begin_at_the_end() {
    let (_directory, store) = new_store();
    append_lines(&store, "T", "a\n");
    assert_eq!(named(&store, &["-t", "T", "--new-at-end"]), "");
    append_lines(&store, "T", "b\n");
    assert_eq!(named(&store, &["-t", "T", "--new-at-end"]), "b\n");
    for other in [&["-t", "U"][..], &["-t", "T", "-q", "0"], &["-t", "T", "--key", "a b"], &[]] {
        let refused = run(&[&["cat", &store, "--name", "uplink"], other].concat());
        assert_fails(&refused, 1, &["another selection", "topic=T"]);
    }
    assert_eq!(named(&store, &["-t", "%LMQ%a", "--from-offset", "0"]), "");
    assert_eq!(listed(&store)[0]["selection"], "topic=%LMQ%a");
}

/// Runs `check` for both commands that save how far their output was read. It gets one whose output
/// is a socket, and returns how many of the three lines count as read.
fn with_sockets(check: impl Fn(Child, UnixStream) -> usize) {
    let lines = ["a\n", "b\n", "c\n"].map(String::from);
    for (command, rest) in
        [("cat", &["--name", "uplink"][..]), ("consume", &["-g", "g", "-t", "T"])]
    {
        let (_directory, store) = new_store();
        append_lines(&store, "T", &lines.concat());
        let arguments = [&[command, &store], rest].concat();
        let (reading, writing) = UnixStream::pair().unwrap();
        let child = cairnlog(&arguments).stdout(OwnedFd::from(writing)).spawn().unwrap();
        let read = check(child, reading);
        assert_eq!(stdout_of(&run(&arguments)), lines[read..].concat(), "{command}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: the queue of a socket")]
fn only_what_the_reader_of_a_socket_has_taken_is_saved() {
    with_sockets(|mut child, mut socket| {
        assert_eq!(socket.read(&mut [0; 100]).unwrap(), 2);
        // The second line is then written, and only half read.
        socket.read_exact(&mut [0]).unwrap();
        drop(socket);
        assert!(child.wait().unwrap().success());
        1
    });
}

#[test]
#[ignore = "slow: the command waits for the first read of its parent"]
fn a_parent_can_read_a_socket_after_the_end() {
    with_sockets(|mut child, socket| {
        assert!(child.wait().unwrap().success());
        std::io::read_to_string(socket).unwrap().lines().count()
    });
}
