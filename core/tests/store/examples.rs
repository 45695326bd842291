//! Runs the examples to their end. `cargo test -p cairnlog` builds them.

use std::path::PathBuf;
use std::process::Command;

/// Runs an example in its own directory and returns its output.
fn run(name: &str) -> String {
    let tests = std::env::current_exe().unwrap();
    // The tests are in PROFILE/build/PACKAGE/HASH/out.
    let profile = tests.ancestors().nth(5).map(PathBuf::from).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let ended = Command::new(profile.join("examples").join(name))
        .arg(directory.path().join("store"))
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success(), "{name} failed: {errors}");
    String::from_utf8(ended.stdout).unwrap()
}

#[test]
fn rust_specials() {
    assert_eq!(
        run("rust_specials"),
        "appended at 0\n20 pears\n9 kiwis\n5 apples\n7 plums\nafter closing: 20 pears\n\
         the store was closed: open the store again\n"
    );
}

#[test]
fn append_messages() {
    assert_eq!(run("append_messages"), "queue 0, offset 0\n2 at once\n1003 in the queue\n");
}

#[test]
fn read_messages() {
    let printed = run("read_messages");
    let all = "orders: 20 pears\norders: 3 plums\norders: 1 fig\n3 orders\n";
    let queue = "0: 20 pears\n1: 3 plums\n2: 1 fig\nnext time from 3\n";
    let new = "3: 7 apples\nnothing for a second; next time from 4\n";
    let beside = "0: 20 pears\n1: 3 plums\n2: 1 fig\n3: 7 apples\n";
    let found = "1: 3 plums\nstored since then: from 0\n1: 3 plums\n";
    let filtered = "0: 20 pears\n1: 3 plums\n3 new or paid\n";
    assert_eq!(printed, [all, queue, new, beside, found, filtered].concat());
}

#[test]
fn work_in_group() {
    let charged = "charged: 20 pears\ncharged: 3 plums\ncannot charge: 1 fig\ncharged: 1 fig\n";
    let others = "waiting: 0\nshipped: 3\nbooked: 20 pears\nbooked: 3 plums\nbooked: 1 fig\n";
    assert_eq!(run("work_in_group"), [charged, others].concat());
}

#[test]
fn jobs() {
    let waiting = "2 jobs wait\nremind Ada\nremind Bob\n1 cancelled\n";
    assert_eq!(run("jobs"), format!("{waiting}appended\nrepeated\ninvoice 42: no address\n"));
}

#[test]
fn delay_and_commit() {
    assert_eq!(run("delay_and_commit"), "remind me\n20 pears, paid\n3 plums, paid\n");
}
