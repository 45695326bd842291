//! Inputs without an end, or of absurd size, are refused before they fill the memory.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Output};

use crate::common::*;

/// Makes a file of 1 TiB that takes no space.
fn huge(path: &Path) -> String {
    File::create(path).unwrap().set_len(1 << 40).unwrap();
    text(path)
}

#[test]
fn options_and_lines_have_a_limit() {
    let (directory, store) = new_store();
    for input in ["/dev/zero".to_owned(), huge(&directory.path().join("huge"))] {
        assert_fails(&run(&["cat", &store, "--conf", &input]), 1, &[&input, "at most 1 MiB"]);
        for format in ["lines", "jsonl"] {
            let append =
                ["append", &store, "-t=t", "--segment-size=64K", "--format", format, &input];
            assert_fails(&run(&append), 1, &["line 1 is too long"]);
        }
    }
}

/// The size of a wrong input, which is below the limit for a JSON line.
const WRONG_BYTES: usize = 8 << 20;
/// The most memory for each byte of it. A sanitizer keeps freed memory, and adds its own.
const MAX_FACTOR: usize = if cfg!(cairnlog_sanitizer) { 60 } else { 6 };

/// Pipes a file into `append`, or names it. Also returns the most memory that the tool had, in
/// bytes. Python measures it, because a direct child would inherit the figure of this process.
fn append_measured(store: &str, input: &Path, is_piped: bool) -> (Output, usize) {
    let measure = "import resource, subprocess, sys\n\
        status = subprocess.call(sys.argv[1:])\n\
        print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)\n\
        sys.exit(status)";
    let script = if is_piped { r#"cat "$0" 2>/dev/null | "$@""# } else { r#""$@" "$0""# };
    let output = Command::new("python3")
        .args(["-c", measure, "sh", "-c", script, &text(input), tool_path()])
        .args(["append", store, "-t=t", "--segment-size=64K", "--format=jsonl"])
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    let most: usize = printed.lines().last().unwrap().parse().unwrap();
    (output, if cfg!(target_os = "macos") { most } else { most << 10 })
}

#[test]
#[ignore = "slow: it reads very large inputs"]
fn wrong_input_is_refused_within_a_few_times_its_size() {
    let many = |part: &str| part.repeat(WRONG_BYTES / part.len());
    let names: String = (0..WRONG_BYTES / 12).map(|name| format!(r#""{name}":"v","#)).collect();
    let numbers = many("0,");
    let texts = many(r#""","#);
    let unprintable = many("\x7f");
    let cases = [
        (format!(r#"{{"body":[{numbers}0]}}"#), "in the field \"body\""),
        (format!(r#"{{"body":"x","delay":[{numbers}0]}}"#), "\"delay\" is too long"),
        (format!(r#"{{"body":"x","keys":[{texts}""]}}"#), "\"keys\" is too long"),
        (format!(r#"{{"topic":"REAL_TOPIC","keys":[{texts}""]}}"#), "\"keys\" is too long"),
        (format!(r#"{{"body":"x","keys":[{texts}"#), "it does not end here"),
        (format!(r#"{{"body":"x","properties":{{{names}"a":"v"}}}}"#), "\"properties\" is too"),
        (format!(r#"{{"body":"x","flag":"{unprintable}"}}"#), "\"flag\" is too long"),
        (format!(r#"{{"rows":[{numbers}0]}}"#), "unknown field `rows`"),
        (format!(r#"{{"queue_offset":[{numbers}0],"flag":"x"}}"#), "in the field \"flag\""),
        (format!(r#"{{"{unprintable}":1}}"#), "the name of a field is too long"),
        (format!(r#""{unprintable}""#), "it is a single value"),
        (format!(r#"["t",0,"x",null,null,[{texts}""]]"#), "it begins an array"),
        (many("x\r") + "\n", "not a message object"),
    ];
    let (directory, store) = new_store();
    let input = directory.path().join("input");
    for is_piped in [false, true] {
        fs::write(&input, "x").unwrap();
        let (_, baseline) = append_measured(&store, &input, is_piped);
        for (line, reason) in &cases {
            fs::write(&input, line).unwrap();
            let (output, most) = append_measured(&store, &input, is_piped);
            assert!(most < baseline + MAX_FACTOR * WRONG_BYTES, "{reason}: {most} bytes");
            assert_fails(&output, 1, &["line 1", reason]);
        }
    }
    assert_eq!(stdout_of(&run(&["cat", &store])), "");
}

#[test]
fn an_error_quotes_only_a_part_of_a_long_value() {
    let (_directory, store) = new_store();
    let line = format!(r#"{{"body":"x","flag":"{}"}}"#, "y".repeat(100_000));
    let output = run_with_input(&["append", &store, "-t=t", "--format=jsonl"], line.as_bytes());
    assert_fails(&output, 1, &["yyy...yyy", "expected a whole number", "in the field \"flag\""]);
    assert!(output.stderr.len() < 1000);
}

#[test]
fn the_largest_fields_of_a_message_fit_in_json() {
    let (_directory, store) = new_store();
    let body = "b".repeat(1 << 20);
    let value = "\\u0076".repeat(32_000);
    let line = format!(r#"{{"body":"{body}","properties":{{"p":"{value}"}}}}"#);
    let append = ["append", &store, "-t=t", "--segment-size=2M", "--format=jsonl"];
    stdout_of(&run_with_input(&append, line.as_bytes()));
    assert!(stdout_of(&run(&["cat", &store])) == body + "\n");
}

/// Each of these lines ends with more backslashes, if the lines before it count.
#[test]
fn a_file_of_continued_lines_is_read_in_one_pass() {
    let (directory, store) = new_store();
    append_lines(&store, "t", "one\n");
    let conf = conf_with(&directory, &format!("note={}", "\\\\\\\n".repeat(250_000)));
    assert_eq!(stdout_of(&run(&["cat", &store, "--conf", &conf])), "one\n");
}

#[test]
fn a_backup_reads_no_huge_file_into_memory() {
    let (directory, store) = new_store();
    append_lines(&store, "t", "one\n");
    let copy = directory.path().join("copy");
    let file = huge(&Path::new(&store).join("config/stray"));
    assert_fails(&run(&["backup", &store, &text(&copy)]), 1, &["config", "stray", "more than"]);
    fs::remove_file(file).unwrap();
    stdout_of(&run(&["backup", &store, &text(&copy)]));
}
