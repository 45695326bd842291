//! Compressed bodies in the input and the output of the tool. `web.rs` has them in the page.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairnlog::Message;
use serde_json::json;

use crate::common::{
    append_lines, append_unchecked, assert_fails, json_lines, new_store, run, run_with_input,
    stderr, stdout_of, zstd_of_blocks,
};

const UNREADABLE: &str = "the body cannot be decompressed";

#[test]
fn only_cat_prints_json_with_the_stored_body() {
    let (_directory, store) = new_store();
    let text = "20 pears, ".repeat(50);
    let append = ["append", &store, "-t", "T", "--keys", "ada", "--compression", "zstd"];
    stdout_of(&run_with_input(&append, format!("{text}\n").as_bytes()));
    let line = |arguments: &[&str]| json_lines(stdout_of(&run(arguments)).as_bytes()).remove(0);
    let copy = line(&["cat", &store, "--json"]);
    assert_eq!((&copy["sys_flag"], copy.get("body")), (&json!(0x201), None));
    for printed in [
        line(&["query", &store, "-t", "T", "--key", "ada", "--json"]),
        line(&["consume", &store, "-g", "g", "-t", "T", "--json"]),
    ] {
        assert_eq!((&printed["sys_flag"], &printed["body"]), (&json!(0), &json!(text)));
    }
    let fields = run(&["cat", &store, "--format", "{sys_flag} {body}"]);
    assert_eq!(stdout_of(&fields), format!("0 {text}\n"));
}

#[test]
fn append_refuses_a_body_that_is_wrongly_marked_or_expands_beyond_the_limit() {
    let (_directory, store) = new_store();
    let append = |body: &[u8]| {
        let line = json!({"body_base64": STANDARD.encode(body), "sys_flag": 0x201}).to_string();
        run_with_input(&["append", &store, "-t", "T", "--format", "jsonl"], line.as_bytes())
    };
    stdout_of(&append(&zstd_of_blocks(16)));
    assert_fails(&append(&zstd_of_blocks(4096)), 1, &["when it is decompressed", "4194304"]);
    assert_fails(&append(b"20 pears"), 1, &["0x201 marks the body as compressed"]);
    assert_eq!(stdout_of(&run(&["cat", &store])).len(), (2 << 20) + 1);
}

#[test]
fn an_unreadable_body_fails_only_its_own_message() {
    let (_directory, store) = new_store();
    let unreadable = Message::new("T", b"no zstd").keys(&["ada"]);
    append_unchecked(&store, unreadable.delay(Duration::from_secs(3600)));
    append_unchecked(&store, unreadable);
    stdout_of(&run_with_input(&["append", &store, "-t", "T", "--keys", "ada"], b"next\n"));
    for arguments in [
        &["cat", &store, "-t", "T"][..],
        &["cat", &store, "-t", "T", "-q", "0", "--format", "{body}"],
        &["cat", &store, "-t", "T", "--unpack"],
        &["query", &store, "-t", "T", "--key", "ada"],
        &["consume", &store, "-g", "g", "-t", "T"],
    ] {
        let printed = run(arguments);
        assert_eq!((printed.status.code(), &*printed.stdout), (Some(1), &b"next\n"[..]));
        assert!(stderr(&printed).contains(UNREADABLE), "{}", stderr(&printed));
    }
    assert_eq!(stdout_of(&run(&["cat", &store, "-t", "T", "--format", "{flag}"])), "0\n0\n");

    append_lines(&store, "T", "later\n");
    assert_eq!(stdout_of(&run(&["consume", &store, "-g", "g", "-t", "T"])), "later\n");
    for arguments in [
        &["groups", &store, "--group", "g", "--dead-letters", "--json"][..],
        &["jobs", &store, "-g", "g", "-t", "T", "--state", "dead", "--json"],
        &["delays", &store, "--list", "-t", "T", "--json"],
    ] {
        let listed = run(arguments);
        assert!(listed.status.success(), "{}", stderr(&listed));
        let row = json_lines(&listed.stdout).remove(0);
        assert!(row["body"].is_null(), "{row}");
        assert!(row["body_error"].as_str().unwrap().contains(UNREADABLE), "{row}");
    }
}
