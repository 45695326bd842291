//! What people type: sizes, times, misspelt options, files in the wrong place, and lines.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::common::*;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};

#[test]
fn sizes_have_the_units_that_people_write() {
    for size in ["1M", "1m", "1024K", "1048576", "1MiB", "1mb", "1 M", "1 MB"] {
        let (_directory, store) = new_store();
        let arguments = ["append", &store, "-t", "T", "--segment-size", size];
        stdout_of(&run_with_input(&arguments, b"x\n"));
        let file = Path::new(&store).join("commitlog").join("0".repeat(20));
        assert_eq!(file.metadata().unwrap().len(), 1 << 20, "{size}");
    }
    for size in ["big", "1X", "0", "100"] {
        let (_directory, store) = new_store();
        let arguments = ["append", &store, "-t", "T", "--segment-size", size];
        assert_fails(&run_with_input(&arguments, b"x\n"), 2, &["wrong usage", "size"]);
        assert!(!Path::new(&store).exists());
    }
}

/// In this test, local time is 14 hours ahead of UTC.
#[test]
fn times_are_dates_distances_and_numbers() {
    let (_directory, store) = new_store();
    append_lines(&store, "T", "now\n");
    let stored_ms = records(&store)[0]["store_timestamp"].as_i64().unwrap();
    let cat = |time: &str| {
        let output =
            cairnlog(["cat", &store, "--from-time", time]).env("TZ", "UTC-14").output().unwrap();
        stdout_of(&output)
    };
    for before in [
        "0",
        "2020-02-29",
        "2020/02/29 12:00",
        "20200229",
        "1h ago",
        "2 days",
        "@2020-02-29",
        "20200229120000",
    ] {
        assert_eq!(cat(before), "now\n", "{before}");
    }
    for after in ["2200-01-01", "2200-01-01T00:00:00+02:00", "22000101", "22000101120000"] {
        assert_eq!(cat(after), "", "{after}");
    }
    let seconds = stored_ms / 1000;
    assert_eq!(cat(&seconds.to_string()), "now\n");
    assert_eq!(cat(&(seconds + 1).to_string()), "");
    assert_eq!(cat(&(stored_ms + 1).to_string()), "");
    let on_the_wall = |later_s: i64| {
        let time = jiff::Timestamp::from_second(seconds + 14 * 3600 + later_s).unwrap();
        cat(&time.strftime("%Y-%m-%d %H:%M:%S").to_string())
    };
    assert_eq!((on_the_wall(0), on_the_wall(1)), ("now\n".to_owned(), String::new()));
    for wrong in [
        "soon",
        "18.12.2026",
        "12/18/2026",
        "20261318",
        "20261218250000",
        "2026",
        "202612181200",
        "5M ago",
    ] {
        let output = run(&["cat", &store, "--from-time", wrong]);
        assert_fails(&output, 2, &["--from-time", "2026-12-18", "1h ago"]);
    }
}

#[test]
fn a_group_is_set_to_a_time_and_not_to_the_beginning() {
    let (_directory, store) = new_store();
    append_lines(&store, "T", "one\ntwo\n");
    let reset = |to: &str| {
        let arguments = ["groups", &store, "--group", "g", "-t", "T", "--reset-to", to, "--json"];
        json_lines(stdout_of(&run(&arguments)).as_bytes())[0]["lag"].as_u64().unwrap()
    };
    assert_eq!(reset("@1h ago"), 2);
    let soon = records(&store)[1]["store_timestamp"].as_i64().unwrap() / 1000 + 100;
    assert_eq!(reset(&format!("@{soon}")), 0);
    assert_eq!(reset("2020-01-01"), 2);
    assert_eq!(reset("@2200-01-01"), 0);
    assert_eq!(reset("20200101120000"), 2);
    assert_eq!(reset("@22000101120000"), 0);
}

#[test]
fn cat_has_an_end_time() {
    let (_directory, store) = new_store();
    append_lines(&store, "T", "early\n");
    std::thread::sleep(Duration::from_millis(5));
    append_lines(&store, "T", "late\n");
    let early = records(&store)[0]["store_timestamp"].to_string();
    let late = records(&store)[1]["store_timestamp"].to_string();
    let cat = |extra: &[&str]| {
        let in_queue = [&["cat", &store, "-t", "T", "-q", "0"], extra].concat();
        let printed = stdout_of(&run(&[&["cat", &store], extra].concat()));
        assert_eq!(stdout_of(&run(&in_queue)), printed, "{extra:?}");
        printed
    };
    assert_eq!(cat(&["--to-time", &early]), "early\n");
    assert_eq!(cat(&["--to-time", &late]), "early\nlate\n");
    assert_eq!(cat(&["--to-time", "today"]), "early\nlate\n");
    assert_eq!(cat(&["--to-time", "2020-01-01"]), "");
    assert_eq!(cat(&["--from-time", &late, "--to-time", &late]), "late\n");
    assert_eq!(cat(&["--last", "1", "--to-time", &early]), "early\n");
    assert_eq!(cat(&["--last", "2", "--from-time", &late]), "late\n");
}

#[test]
fn wrong_usage_has_a_hint() {
    let (_directory, store) = new_store();
    append_lines(&store, "T", "x\n");
    for (arguments, hints) in [
        (&["apend", &store][..], &["'append'"][..]),
        (&["cat", &store, "--topics", "T"], &["'--topic'"]),
        (&["inspect", &store, "record"], &["'records'"]),
        (&["cat", &store, "--max", "-1"], &["'-1'", "--max", "a whole number"]),
        (&["append", tool_path(), "-t", "T"], &["is a file", "comes first"]),
        (&["cat", &store, "--max", "1,000"], &["'1,000'", "--max", "a whole number"]),
        (&["append", &store, "-t", "T", "--delay-level", "1s"], &["a whole number"]),
        (&["append", &store, "-t", "T", "--delay", "9:00"], &["--delay", "90s"]),
        (&["append", &store, "-t", "T", "--deliver-at", "soon"], &["'soon'", "tomorrow 9:00"]),
        (
            &["append", &store, "-t", "T", "--delay", "1s", "--delay-level", "1"],
            &["--delay", "--delay-level"],
        ),
        (&["retain", &store, "--max-age", "90m"], &["whole hours", "3d"]),
        (&["--conf=x", "worker", "app:tasks", "--threads", "2"], &["python -m cairnlog worker"]),
        (&["cat"], &["<DIR>", "see cairnlog cat --help"]),
        (&["cat", &store, "--begin", "today"], &["'--begin'", "see cairnlog cat --help"]),
        (&["append", &store, "-t", "T", "--threads", "0"], &["1 to 1024"]),
    ] {
        assert_fails(&run(arguments), 2, &[&["wrong usage: "], hints].concat());
    }
    stdout_of(&run(&["retain", &store, "--dry-run", "--max-age", "3d"]));
    stdout_of(&run(&["consume", &store, "-g", "g", "-t", "T", "--timeout", "10ms"]));
}

#[test]
fn what_is_no_store_or_topic_is_named() {
    let (directory, store) = new_store();
    append_lines(&store, "T", "x\n");
    let file = text(&directory.path().join("orders.txt"));
    fs::write(&file, "20 pears\n").unwrap();
    let inside = format!("{file}/store");
    for path in [&file, &inside] {
        for command in ["cat", "topics", "groups", "delays", "verify", "recover", "retain"] {
            let expected = format!("cairnlog: {file}: cannot open the store: Not a directory");
            assert_fails(&run(&[command, path]), 1, &[&expected]);
        }
    }
    assert_fails(&run(&["backup", &store, &file]), 1, &["orders.txt: ", "this is a file"]);
    let missing = text(&directory.path().join("missing"));
    for command in ["cat", "topics", "verify", "recover", "retain"] {
        assert_fails(&run(&[command, &missing]), 1, &["missing: there is no store here"]);
    }
    let reset = ["groups", &store, "--group", "g", "-t", "t", "--reset-to", "first"];
    assert_fails(&run(&reset), 1, &["there is no topic t;", "`cairnlog topics`"]);
    let consume = run(&["consume", &store, "-g", "g", "-t", ""]);
    assert_fails(&consume, 1, &["cairnlog: the topic is empty"]);
}

#[test]
fn a_file_after_the_keys_is_not_taken_for_one() {
    let (directory, store) = new_store();
    let file = text(&directory.path().join("orders.txt"));
    fs::write(&file, "20 pears\n").unwrap();
    let arguments = ["append", &store, "-t", "T", "--segment-size", "64K", "--keys", "1"];
    let with = |more: &[&str], input: &[u8]| run_with_input(&[&arguments, more].concat(), input);
    assert_fails(&with(&[&file], b""), 2, &["orders.txt", "--"]);
    assert!(records(&store).is_empty());
    stdout_of(&with(&["--", &file], b""));
    assert_eq!(records(&store)[0]["properties"]["KEYS"], "1");
    // If the messages come from standard input, the name is a key.
    stdout_of(&with(&[&file], b"x\n"));
    assert_eq!(records(&store)[1]["properties"]["KEYS"], format!("1 {file}"));
}

#[test]
fn acknowledgements_destroy_no_file() {
    let (directory, store) = new_store();
    let path = directory.path().join("file");
    let file = text(&path);
    let arguments = ["append", &store, "-t", "T", "--segment-size", "64K", "--acks", &file];
    for content in ["20 pears\n", "1 2 3\n", "1 2 3 4 5\n", "1 2 3 4\nx\n", "\n"] {
        fs::write(&path, content).unwrap();
        assert_fails(&run_with_input(&arguments, b"x\n"), 1, &[&file, "exists"]);
        assert_eq!(fs::read_to_string(&path).unwrap(), content);
        assert!(!Path::new(&store).exists(), "nothing was made");
    }
    // An empty file, as `mktemp` creates it.
    fs::write(&path, "").unwrap();
    for _ in 0..3 {
        stdout_of(&run_with_input(&arguments, b"x\n"));
    }
    let read = |name: &str| acks(&fs::read_to_string(directory.path().join(name)).unwrap());
    let offsets: Vec<u64> = ["file.1", "file.2", "file"]
        .iter()
        .map(|name| match read(name)[..] {
            [ack] => ack.physical_offset,
            _ => panic!("not one line in {name}"),
        })
        .collect();
    assert!(offsets.is_sorted_by(|before, after| before < after), "{offsets:?}");
    // The last line is incomplete, because the process that wrote it was killed.
    fs::write(&path, "1 0 0 0\n2 10").unwrap();
    stdout_of(&run_with_input(&arguments, b"x\n"));
    assert_eq!(fs::read_to_string(directory.path().join("file.3")).unwrap(), "1 0 0 0\n2 10");
}

/// Opens both ends of a terminal with this width.
pub(crate) fn terminal(columns: u16) -> (File, OwnedFd) {
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&terminal).unwrap();
    unlockpt(&terminal).unwrap();
    let name = ptsname(&terminal, Vec::new()).unwrap();
    let other = File::options().read(true).write(true).open(name.to_str().unwrap()).unwrap();
    let size = Winsize { ws_row: 24, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
    tcsetwinsize(&other, size).unwrap();
    (terminal.into(), other.into())
}

/// Runs the tool at a terminal. Types the second text of each pair when the screen shows the first
/// one. Returns everything that the screen has shown.
pub(crate) fn at_terminal(columns: u16, arguments: &[&str], typed: &[(&str, &str)]) -> String {
    let (mut terminal, other) = terminal(columns);
    let clone = || Stdio::from(other.try_clone().unwrap());
    let mut command = cairnlog(arguments);
    command.env("TERM", "xterm").stdin(clone()).stdout(clone()).stderr(clone());
    let mut child = command.spawn().unwrap();
    // The command has copies of the other end.
    drop((command, other));
    let mut screen = terminal.try_clone().unwrap();
    let shown = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&shown);
    let reader = std::thread::spawn(move || {
        let mut part = [0; 4096];
        // When the tool ends, the other end closes. On Linux this read then fails.
        while let Ok(count @ 1..) = screen.read(&mut part) {
            seen.lock().unwrap().extend_from_slice(&part[..count]);
        }
    });
    let text = || String::from_utf8_lossy(&shown.lock().unwrap()).into_owned();
    for (expected, typed) in typed {
        wait_until(expected, || text().contains(expected));
        // The tool gets time to draw over the text.
        std::thread::sleep(Duration::from_millis(300));
        terminal.write_all(typed.as_bytes()).unwrap();
    }
    child.wait().unwrap();
    reader.join().unwrap();
    text()
}

/// A message could otherwise change the title of the terminal, or hide other messages.
#[test]
fn control_codes_are_text_at_a_terminal_and_bytes_in_a_pipe() {
    let (_directory, store) = new_store();
    let body = "\u{1b}]0;title\u{7}paid\u{1b}[2K\rnot\tpaid";
    let code = "\u{1b}[2K";
    let append = ["append", &store, "-t", "T", "--segment-size", "64K", "--keys", "k", "--tag"];
    stdout_of(&run_with_input(&[&append[..], &[code]].concat(), format!("{body}\n").as_bytes()));
    assert_eq!(stdout_of(&run(&["cat", &store])), format!("{body}\n"));
    // Another program has written these names.
    let config = Path::new(&store).join("config");
    let offsets = r#"{"offsetTable":{"T@\u001b[2Kgroup":{0:0}}}"#;
    fs::write(config.join("consumerOffset.json"), offsets).unwrap();
    let topics = r#"{"topicConfigTable":{"\u001b[2Ktopic":{"topicName":"\u001b[2Ktopic"}}}"#;
    fs::write(config.join("topics.json"), topics).unwrap();
    for (command, shown) in [
        (&["cat", &store][..], "\\u{1b}]0;title\\u{7}paid\\u{1b}[2K\\rnot\tpaid\r\n"),
        (&["query", &store, "-t", "T", "--key", "k"], "title\\u{7}paid"),
        (&["consume", &store, "-g", "g", "-t", "T"], "title\\u{7}paid"),
        (&["cat", &store, "--format", "{tags} {body}"], "\\u{1b}[2K \\u{1b}]0;title"),
        (&["cat", &store, "--json"], "title\\u0007paid"),
        (&["topics", &store], "\\u{1b}[2Ktopic - "),
        (&["groups", &store], "\\u{1b}[2Kgroup T 0 0 "),
        (&["inspect", &store, "records"], "\\u{1b}[2K"),
        (&["cat", &store, "-t", code], "there is no topic \\u{1b}[2K;"),
    ] {
        let screen = at_terminal(300, command, &[]);
        assert!(screen.contains(shown), "{command:?}: {screen:?}");
        for wrong in [code, "\u{1b}]0", "\u{7}"] {
            assert!(!screen.contains(wrong), "{command:?}: {screen:?}");
        }
    }
    // The template is the user's own, so its colours work.
    let red = at_terminal(80, &["cat", &store, "--format", "\u{1b}[31m{topic}"], &[]);
    assert_eq!(red, "\u{1b}[31mT\r\n");
}

#[test]
fn a_search_tells_a_person_that_there_are_more_messages() {
    let (_directory, store) = new_store();
    let append = ["append", &store, "-t", "T", "--segment-size", "64K", "--keys", "k"];
    stdout_of(&run_with_input(&append, b"one\ntwo\nthree\n"));
    let query = |max| ["query", &store, "-t", "T", "--key", "k", "--max", max].map(str::to_owned);
    let at_terminal = |max| at_terminal(80, &query(max).each_ref().map(String::as_str), &[]);
    assert_eq!(at_terminal("3"), "one\r\ntwo\r\nthree\r\n");
    let cut = at_terminal("2");
    assert!(cut.starts_with("two\r\nthree\r\ncairnlog: these are the newest 2 "), "{cut:?}");
    let output = run(&query("2").each_ref().map(String::as_str));
    assert_eq!((stdout_of(&output).as_str(), stderr(&output).as_str()), ("two\nthree\n", ""));
}

#[test]
fn nothing_is_drawn_over_typed_lines() {
    let (_directory, store) = new_store();
    let arguments = ["append", &store, "-t", "T", "--segment-size", "64K"];
    let typed = [("Ctrl-D at the end", "20 pea"), ("20 pea", "rs\n"), ("20 pears\r\n", "\x04")];
    let screen = at_terminal(80, &arguments, &typed);
    assert!(screen.contains("20 pears\r\n"), "{screen:?}");
    assert!(!screen.contains('\x1b'), "{screen:?}");
    assert_eq!(run(&["cat", &store]).stdout, b"20 pears\n");
}

#[test]
fn at_a_terminal_a_file_after_the_keys_is_told_at_once() {
    let (directory, store) = new_store();
    let file = text(&directory.path().join("orders.txt"));
    fs::write(&file, "x\n").unwrap();
    let screen = at_terminal(200, &["append", &store, "-t", "T", "--keys", "1", &file], &[]);
    assert!(screen.contains("was read as one more key"), "{screen}");
    assert!(!Path::new(&store).exists());
}

#[test]
fn help_is_as_wide_as_the_terminal() {
    for command in ["append", "cat", "consume", "groups", "query", "retain"] {
        for columns in [80, 72] {
            let screen = at_terminal(columns, &[command, "--help"], &[]);
            assert!(screen.contains("Usage: "), "{screen}");
            for line in screen.lines() {
                assert!(line.chars().count() <= usize::from(columns), "{line}");
            }
        }
    }
}

#[test]
fn an_unknown_local_time_zone_is_named() {
    let (directory, store) = new_store();
    let input = text(&directory.path().join("input"));
    std::fs::write(&input, "report\n").unwrap();
    let append = |zone: &str, when: [&str; 2]| {
        let arguments = ["append", &store, &input, "-t", "t", "--segment-size=64K", "--keys=k"];
        cairnlog(arguments).args(when).env("TZ", zone).output().unwrap()
    };
    let every = ["--every", "0 9 * * *"];
    let at = ["--deliver-at", "tomorrow 9:00"];
    assert_fails(&append("Europe/Nowhere", every), 1, &["Europe/Nowhere", "TZ", "tzdata"]);
    assert_fails(&append("Europe/Nowhere", at), 0, &["Europe/Nowhere", "UTC"]);
    for (zone, when) in [("Europe/Nowhere", ["--every", "0 9 * * * UTC"]), ("Etc/UTC", every)] {
        let output = append(zone, when);
        assert_eq!((&*stderr(&output), output.status.code()), ("", Some(0)));
    }
}
