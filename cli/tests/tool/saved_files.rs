//! `append` reads lines as people and their programs save them, or explains why it cannot.

use std::fs::{self, File};
use std::process::Output;

use crate::common::*;

const LINES: &str = "20 pears\n3 \u{c4}pfel\n";

fn utf16(text: &str, bytes: impl Fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

/// Appends a file to a new store. Returns the output of the command and the bodies in the store.
fn append_file(content: &[u8], extra: &[&str]) -> (Output, Vec<u8>) {
    let (directory, store) = new_store();
    let file = text(&directory.path().join("input"));
    fs::write(&file, content).unwrap();
    let arguments = ["append", &store, "-t", "T", "--segment-size", "64K", &file];
    let output = run(&[&arguments[..], extra].concat());
    (output, run(&["cat", &store]).stdout)
}

/// Like [`append_file`], with a pipe.
fn append_pipe(content: &[u8], extra: &[&str]) -> (Output, Vec<u8>) {
    let (_directory, store) = new_store();
    let arguments = ["append", &store, "-t", "T", "--segment-size", "64K"];
    let output = run_with_input(&[&arguments[..], extra].concat(), content);
    (output, run(&["cat", &store]).stdout)
}

#[test]
fn the_messages_are_the_lines_that_an_editor_shows() {
    let windows = LINES.replace('\n', "\r\n");
    for content in [
        LINES.as_bytes().to_vec(),
        format!("\u{feff}{LINES}").into_bytes(),
        windows.clone().into_bytes(),
        LINES.replacen('\n', "\r\n", 1).into_bytes(),
        windows.trim_end().as_bytes().to_vec(),
        format!("\u{feff}\r\n{windows}").into_bytes(),
        utf16(&format!("\u{feff}{windows}"), u16::to_le_bytes),
        utf16(&format!("\u{feff}{LINES}"), u16::to_be_bytes),
    ] {
        for (output, stored) in [append_file(&content, &[]), append_pipe(&content, &[])] {
            assert!(stdout_of(&output).starts_with("2 messages"), "{content:?}");
            assert_eq!(String::from_utf8(stored).unwrap(), LINES, "{content:?}");
        }
    }
}

#[test]
fn bytes_that_are_no_line_end_are_stored() {
    for append in [append_file, append_pipe] {
        assert_eq!(append(b"a\rb\r\r\n\xC4\0\xFF\n", &[]).1, b"a\rb\r\n\xC4\0\xFF\n");
        assert_eq!(append(b"\xEF\xBB\xBF\xC4pfel\n", &[]).1, b"\xC4pfel\n");
    }
}

#[test]
fn carriage_returns_without_a_line_feed_are_named_also_in_a_long_input() {
    let (directory, _) = new_store();
    let conf = conf_with(&directory, "maxMessageSize=1000\n");
    for append in [append_file, append_pipe] {
        let (output, stored) = append(&b"123456789\r".repeat(200), &["--conf", &conf]);
        assert_fails(&output, 1, &["carriage returns", "tr "]);
        assert_eq!(stored, b"");
    }
}

/// Each error names the line, the column, the field, and what was expected.
#[test]
fn errors_in_json_name_their_cause() {
    for (line, parts) in [
        (r#"{"boddy":"x"}"#, &["`boddy`", "`body`", "column 8"][..]),
        (
            "{\"body\":\"\u{e9}\",\"queue_id\":\"1\"}",
            &["\"queue_id\"", "whole number", "column 26"],
        ),
        (r#"{"keys":"a","body":"x"}"#, &["\"keys\"", "expected a list"]),
        (r#"{"body":"x","wait_store_ok":1}"#, &["\"wait_store_ok\"", "true or false"]),
        (r#"{"body":"x","queue_id":5000000000}"#, &["\"queue_id\"", "2147483647"]),
        (r#"{"body":"x"} {"body":"y"}"#, &["a second object", "column 14", "jq -c ."]),
        (r#"{"body":"x"},"#, &["goes on after the object", "column 13"]),
        (r#"[{"body":"x"}]"#, &["an array", "jq -c '.[]'"]),
        ("{'body':'x'}", &["a name in double quotes", "column 2"]),
        (r#"{"body":"#, &["does not end here"]),
        (r#""x""#, &["expected an object"]),
        (r#"{"body":""}"#, &["the message has no body"]),
        (r#"{"body":"x","topic":"a.b"}"#, &["the topic has an illegal character"]),
        (r#"{"body":"x","properties":{"note":""}}"#, &["\"note\" is empty"]),
        (r#"{"body":"x","keys":["a b"]}"#, &["a key is empty or holds a space"]),
        (r#"{"body":"x","queue_id":-7}"#, &["queue"]),
        (r#"{"body":"x","priority":1}"#, &["has no priorities"]),
        (r#"{"body":"x","delay_level":1,"delay":5}"#, &["only one of delay"]),
    ] {
        let content = format!("{{\"body\":\"good\"}}\n{line}\n");
        let (output, stored) = append_file(content.as_bytes(), &["--format", "jsonl"]);
        assert_fails(&output, 1, &[&["input: line 2: ", "nothing was appended"], parts].concat());
        assert_eq!(stored, b"", "the corrected file would add the first message again");
    }
}

#[test]
fn a_file_of_plain_lines_is_stored_completely_or_not_at_all() {
    let too_large = [&b"1\n"[..], &[b'x'; 70_000]].concat();
    for (content, flags, part) in [
        (&too_large[..], &[][..], "does not fit"),
        (b"1\n2\n", &["--every", "1h", "--keys", "k", "--"], "only one message"),
        (b"a;1\na b;2\n", &["--key-separator", ";"], "holds a space"),
    ] {
        let (output, stored) = append_file(content, flags);
        assert_fails(&output, 1, &["line 2", part, "nothing was appended"]);
        assert_eq!(stored, b"");
    }
}

#[test]
fn a_mistake_in_a_pipe_says_how_much_is_stored() {
    let (_directory, store) = new_store();
    let append = ["append", &store, "-t", "T", "--segment-size", "64K", "--format", "jsonl"];
    let output = run_with_input(&append, b"{\"body\":\"1\"}\n{\"body\":\"2\"}\n{\"body\":3}\n");
    assert_fails(&output, 1, &["line 3: ", "\"body\"", "2 messages are stored already"]);
    assert_eq!(run(&["cat", &store]).stdout, b"1\n2\n");
}

#[test]
fn standard_input_can_be_a_file() {
    let (directory, store) = new_store();
    let path = directory.path().join("input");
    fs::write(&path, "one\r\ntwo\r\n").unwrap();
    let arguments = ["append", &store, "-t", "T", "--segment-size", "64K"];
    let output = cairnlog(arguments).stdin(File::open(&path).unwrap()).output().unwrap();
    assert_eq!((&*stderr(&output), output.status.code()), ("", Some(0)));
    assert_eq!(run(&["cat", &store]).stdout, b"one\ntwo\n");
}

#[test]
fn what_is_no_text_is_named_before_anything_is_made() {
    for (content, cause) in [
        (&b"\x1F\x8B\x08\0\0\0\0\0"[..], "compressed"),
        (b"PK\x03\x04....", "zip"),
        (b"\xFF\xFE\0\0a\0\0\0", "UTF-32"),
        (b"a\0b\0\n\0", "UTF-16 without a byte-order mark"),
        (b"one\rtwo\r", "carriage returns"),
    ] {
        let (output, stored) = append_file(content, &[]);
        assert_fails(&output, 1, &["input", cause]);
        assert!(stored.is_empty());
        let (_directory, store) = new_store();
        let arguments = ["append", &store, "-t", "T", "--segment-size", "64K"];
        assert_fails(&run_with_input(&arguments, content), 1, &["standard input", cause]);
        assert!(records(&store).is_empty());
    }
}

#[test]
fn objects_are_read_from_the_same_files() {
    let object = "{\"body\":\"3 \u{c4}pfel\"}\r\n\r\n{\"body\":\"x\"}\r\n";
    for content in [
        object.as_bytes().to_vec(),
        format!("\u{feff}{object}").into_bytes(),
        utf16(&format!("\u{feff}{object}"), u16::to_le_bytes),
        // Two files that were joined with `cat`.
        format!("\u{feff}{}\u{feff}{}", "{\"body\":\"3 \u{c4}pfel\"}\n", "{\"body\":\"x\"}\n")
            .into_bytes(),
    ] {
        let (output, stored) = append_file(&content, &["--format", "jsonl"]);
        stdout_of(&output);
        assert_eq!(String::from_utf8(stored).unwrap(), "3 \u{c4}pfel\nx\n");
    }
}

#[test]
fn a_line_that_is_no_object_is_named_with_its_cause() {
    let good = "{\"body\":\"x\"}\n";
    for (content, parts) in [
        ("[{\"body\":\"x\"}]\n".to_owned(), &["line 1:", "array", "each line"][..]),
        ("{\"body\":\n\"x\"}\n".to_owned(), &["line 1:", "each line"]),
        (format!("{good}{good}{{\"body\":\"x\",}}\n"), &["line 3:", "trailing comma in column 13"]),
        (format!("{good}x;y\n"), &["line 2:", "expected value in column 1"]),
    ] {
        let (output, _) = append_file(content.as_bytes(), &["--format", "jsonl"]);
        assert_fails(&output, 1, parts);
        assert!(!stderr(&output).contains("at line"), "{}", stderr(&output));
    }
    let (output, _) = append_file(b"{\"body\":\"\xC4pfel\"}\n", &["--format", "jsonl"]);
    assert_fails(&output, 1, &["line 1:", "UTF-8"]);
}
