//! `--conf`: options from a `broker.conf` of RocketMQ.

use std::fs;
use std::path::Path;

use crate::common::*;

/// A directory with a store of one message, and the path of a `broker.conf` in it.
fn store_and_conf() -> (tempfile::TempDir, String, String) {
    let (directory, store) = new_store();
    let append = ["append", &store, "-t", "T", "--segment-size", "64K"];
    stdout_of(&run_with_input(&append, b"one\n"));
    let conf = text(&directory.path().join("broker.conf"));
    (directory, store, conf)
}

#[test]
fn the_file_is_read_as_a_broker_reads_it() {
    let utf16 = "\u{feff}mappedFileSizeCommitLog=131072".encode_utf16();
    for bytes in [
        b"\xef\xbb\xbfmappedFileSizeCommitLog=131072\n".to_vec(),
        b"# f\xfcr uns\r\nmappedFileSizeCommitLog 131072\r\n".to_vec(),
        b"mapped\\u0046ileSizeCommitLog : 131\\\n    072".to_vec(),
        utf16.flat_map(u16::to_le_bytes).collect(),
    ] {
        let (directory, store) = new_store();
        let conf = text(&directory.path().join("broker.conf"));
        fs::write(&conf, &bytes).unwrap();
        stdout_of(&run_with_input(&["append", &store, "-t", "T", "--conf", &conf], b"x\n"));
        let file = Path::new(&store).join("commitlog/00000000000000000000");
        assert_eq!(fs::metadata(file).unwrap().len(), 131_072, "{bytes:x?}");
    }
}

#[test]
fn the_list_of_options_is_such_a_file() {
    let (_directory, store, conf) = store_and_conf();
    let list = stdout_of(&run(&["options"]));
    let options = list.lines().filter_map(|line| line.strip_prefix('#'));
    let options: Vec<&str> = options.filter(|line| !line.starts_with(' ')).collect();
    assert!(options.contains(&"segment_size_bytes=1 GiB"), "{list}");
    fs::write(&conf, options.join("\n")).unwrap();
    let output = run(&["--conf", &conf, "cat", &store]);
    assert_eq!((stdout_of(&output).as_str(), stderr(&output).as_str()), ("one\n", ""));
}

#[test]
fn a_misspelt_name_is_reported_and_the_command_runs() {
    let (_directory, store, conf) = store_and_conf();
    fs::write(&conf, "brokerName=a\nfileReservedTimes=720\nlistenPort=10911\n").unwrap();
    let output = run(&["--conf", &conf, "cat", &store]);
    assert_eq!(stdout_of(&output), "one\n");
    let expected = format!(
        "cairnlog: {conf}: line 2: there is no option fileReservedTimes; \
         do you mean fileReservedTime?\n"
    );
    assert_eq!(stderr(&output), expected);
}

#[test]
fn values_that_a_broker_takes_are_taken_as_it_reads_them() {
    let (_directory, store, conf) = store_and_conf();
    for (group, line, warning) in [
        ("a", "messageIndexEnable=TRUE", None),
        ("b", "messageIndexEnable=yes", Some("counts as false: to a broker, only true is true")),
        ("c", "diskMaxUsedSpaceRatio=98", Some("diskMaxUsedSpaceRatio=98 counts as 95")),
        ("d", "maxMessageSize=", None),
        ("e", "maxMessageSize=4M", Some("maxMessageSize=4M is ignored by a broker")),
        ("f", "deleteWhen=04;24", None),
        ("g", "messageDelayLevel=1s 1h", None),
        ("j", "fileReservedTime=48 ", Some("has a blank at its end")),
        ("n", "flushDiskType=sync", Some("is ignored by a broker, which knows only ASYNC_FLUSH")),
        ("l", "diskSpaceWarningLevelRatio=0.90", Some("counts as the default, 90%")),
        ("m", "mappedFileSizeCommitLog=1024*1024", Some("counts as the default, 1 GiB")),
    ] {
        fs::write(&conf, line).unwrap();
        let consume = ["--conf", &conf, "consume", &store, "-g", group, "-t", "T"];
        let output = run(&[consume.as_slice(), &["--from", "first"]].concat());
        assert_eq!(stdout_of(&output), "one\n", "{line}");
        let text = stderr(&output);
        assert_eq!(text.contains("broker.conf: line 1: "), warning.is_some(), "{text}");
        assert!(text.contains(warning.unwrap_or_default()), "{text}");
    }
}

#[test]
fn an_unreadable_value_for_deleting_or_syncing_stops_only_commands_that_write() {
    let (_directory, store, conf) = store_and_conf();
    for (line, warning) in [
        ("deleteWhen=04 # at night", "a comment needs a line of its own"),
        ("fileReservedTime=48 # hours", "counts as the default, 72 hours"),
        ("flushDiskType=SYNC_FLUSH # wait", "counts as the default, async"),
        ("cleanFileForciblyEnable=yes", "counts as false"),
    ] {
        fs::write(&conf, line).unwrap();
        for command in [&["retain"][..], &["append", "-t", "T"], &["handover"]] {
            let output = run(&[&["--conf", &conf], command, &[&store]].concat());
            assert_fails(&output, 1, &["broker.conf: line 1: ", line, "cannot be read"]);
        }
        let output = run(&["--conf", &conf, "cat", &store]);
        assert_eq!(stdout_of(&output), "one\n", "{line}");
        assert!(stderr(&output).contains(warning), "{}", stderr(&output));
    }
}

#[test]
fn a_wrong_value_is_reported_with_file_and_line() {
    let (_directory, store, conf) = store_and_conf();
    for (line, parts) in [
        ("flush_mode=SOMETIMES", ["option flush_mode cannot", "async or sync"]),
        ("mappedFileSizeCommitLog=100", ["option mappedFileSizeCommitLog is", "64 KiB to 1 GiB"]),
        ("messageDelayLevel=1s 5sec", ["option messageDelayLevel cannot", "\"5sec\""]),
    ] {
        fs::write(&conf, format!("brokerName=a\n{line}\nbrokerId=0\n")).unwrap();
        let output = run(&["--conf", &conf, "cat", &store]);
        assert_fails(&output, 1, &[&["broker.conf: line 2: "], &parts[..]].concat());
    }
    fs::write(&conf, b"# f\xfcr uns\nstorePathCommitLog=/b\xfccher\n").unwrap();
    assert_fails(&run(&["--conf", &conf, "cat", &store]), 1, &["broker.conf: line 2: ", "UTF-8"]);
    fs::remove_file(&conf).unwrap();
    assert_fails(&run(&["--conf", &conf, "cat", &store]), 1, &["broker.conf", "No such file"]);
}

#[test]
fn a_configuration_never_leads_from_a_copy_to_the_original() {
    let (directory, store, conf) = store_and_conf();
    let copy = text(&directory.path().join("copy"));
    copy_directory(Path::new(&store), Path::new(&copy));
    let paths = format!("storePathRootDir={store}\nstorePathCommitLog={store}/commitlog\n");
    fs::write(&conf, paths).unwrap();
    for command in ["cat", "retain", "recover", "verify", "topics", "groups", "delays"] {
        let output = run(&["--conf", &conf, command, &copy]);
        assert_fails(&output, 1, &["broker.conf", &store, &copy, "storePathCommitLog"]);
    }
    assert_eq!(stdout_of(&run(&["--conf", &conf, "cat", &store])), "one\n");
}

#[test]
fn log_files_that_a_configuration_leaves_out_are_reported() {
    let (directory, store, conf) = store_and_conf();
    let other = text(&directory.path().join("other"));
    stdout_of(&run_with_input(&["append", &other, "-t", "T", "--segment-size", "64K"], b"two\n"));
    fs::write(&conf, format!("storePathCommitLog={other}/commitlog\n")).unwrap();
    let output = run(&["--conf", &conf, "cat", &store]);
    assert_eq!(stdout_of(&output), "two\n");
    let expected = format!(
        "cairnlog: the options name the log {other}/commitlog, \
         so the log files in {store}/commitlog are not used\n"
    );
    assert_eq!(stderr(&output), expected);
    fs::write(&conf, format!("storePathCommitLog={store}/commitlog\n")).unwrap();
    let output = run(&["--conf", &conf, "cat", &store]);
    assert_eq!((stdout_of(&output), stderr(&output)), ("one\n".to_owned(), String::new()));
}

#[test]
fn a_store_can_have_log_files_of_any_size_that_a_broker_gives_them() {
    let (_directory, store) = new_store();
    let conf = format!("{store}.conf");
    fs::write(&conf, "mappedFileSizeCommitLog=100001\n").unwrap();
    let lines: String = (0..3000).map(|number| format!("{number}\n")).collect();
    let append = ["--conf", &conf, "append", &store, "-t", "T"];
    stdout_of(&run_with_input(&append, lines.as_bytes()));
    stdout_of(&run_with_input(&append, lines.as_bytes()));
    assert_eq!(stdout_of(&run(&["cat", &store])), lines.repeat(2));
    stdout_of(&run(&["verify", &store]));
    assert!(Path::new(&store).join("commitlog/00000000000000100001").is_file());
}
