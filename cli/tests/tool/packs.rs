//! `append --pack` and `append --compression`, and the commands that read what they store.

use std::io::Write;

use crate::common::*;

fn cat(store: &str, arguments: &[&str]) -> String {
    stdout_of(&run(&[&["cat", store], arguments].concat()))
}

fn append(store: &str, arguments: &[&str], input: &str) -> String {
    let command = [&["append", store, "--segment-size", "64K"], arguments].concat();
    stdout_of(&run_with_input(&command, input.as_bytes()))
}

fn orders(numbers: std::ops::Range<usize>) -> String {
    numbers.map(|number| format!("order {number} of 20 pears\n")).collect()
}

#[test]
fn lines_are_packed_and_come_back_also_from_a_copy() {
    let (_directory, store) = new_store();
    // This line is too long for a pack, and without compression also for a log file.
    let lines = orders(0..5000) + &"long ".repeat(20_000) + "\n" + &orders(5000..5003);
    let acknowledged = append(&store, &["-t", "T", "--pack", "zstd", "--acks", "-"], &lines);
    assert_eq!(acks(&acknowledged).len(), 5004);
    assert_eq!(cat(&store, &["--unpack"]), lines);
    assert_eq!(cat(&store, &["--unpack", "-t", "T", "-q", "0"]), lines);
    assert_eq!(cat(&store, &["--unpack", "--max", "2"]), orders(0..2));
    assert_eq!(cat(&store, &["--unpack", "--last", "2"]), orders(5001..5003));

    let (_other_directory, copy) = new_store();
    let stored = cat(&store, &["--json"]);
    assert!(stored.lines().count() < 500);
    append(&copy, &["--format", "jsonl"], &stored);
    assert_eq!(cat(&copy, &["--json"]).lines().count(), stored.lines().count());
    assert_eq!(cat(&copy, &["--unpack"]), lines);
}

#[test]
fn each_command_prints_the_messages_of_a_pack() {
    let (_directory, store) = new_store();
    let writer = cairnlog::Store::open(&store, &cairnlog::StoreOptions::default()).unwrap();
    let lines = orders(0..100);
    let items: Vec<_> = (lines.lines().zip([&["even"], &["odd"]].into_iter().cycle()))
        .map(|(line, keys)| cairnlog::Message::new("T", line.as_bytes()).keys(keys))
        .collect();
    let items = &cairnlog::encode_batch(&items).unwrap();
    let batch = cairnlog::EncodedBatch { shared: cairnlog::Message::new("T", b""), items };
    writer.append_packed(&batch, cairnlog::Compression::Zstd).unwrap();
    writer.close().unwrap();

    assert_eq!(cat(&store, &[]), lines);
    assert_eq!(cat(&store, &["--last", "2"]), orders(98..100));
    assert_eq!(cat(&store, &["--from-offset", "7", "--max", "2"]), orders(7..9));
    assert_eq!(cat(&store, &["--after-offset", "7", "--max", "2"]), orders(8..10));
    assert_eq!(cat(&store, &["--after-offset", "7", "--max", "1", "--reverse"]), orders(6..7));
    for page in [0..3, 3..6] {
        assert_eq!(cat(&store, &["--name", "uplink", "--max", "3"]), orders(page));
    }
    let found = run(&["query", &store, "-t", "T", "--key", "even", "--max", "2"]);
    assert_eq!(stdout_of(&found), orders(96..97) + &orders(98..99));
    assert_eq!(stdout_of(&run(&["consume", &store, "-t", "T", "-g", "G"])), lines);
    assert!(run(&["verify", &store]).status.success());
}

#[test]
fn the_line_of_a_slow_pipe_does_not_wait() {
    let (_directory, store) = new_store();
    append(&store, &["-t", "T"], "first\n");
    let mut appending = spawn_piped(&["append", &store, "-t", "T", "--pack", "lz4"]);
    let mut input = appending.stdin.take().unwrap();
    input.write_all(b"second\n").unwrap();
    wait_until("the line is stored", || cat(&store, &["--unpack"]) == "first\nsecond\n");
    drop(input);
    assert!(appending.wait().unwrap().success());
}

#[test]
fn few_lines_take_no_more_room_than_single_messages() {
    for lines in ["a\n", "a\nb\n", "a\nb\nc\n"] {
        let stored_bytes = |arguments: &[&str]| -> u64 {
            let (_directory, store) = new_store();
            append(&store, &[&["-t", "T"], arguments].concat(), lines);
            assert_eq!(cat(&store, &["--unpack"]), lines);
            append(&store, &["-t", "END"], "end\n");
            let end = json_lines(cat(&store, &["-t", "END", "--json"]).as_bytes());
            end[0]["physical_offset"].as_u64().unwrap()
        };
        assert!(stored_bytes(&["--pack", "zstd"]) <= stored_bytes(&[]), "{lines:?}");
    }
}

#[test]
fn single_messages_are_compressed() {
    let (_directory, store) = new_store();
    let line = "20 pears, ".repeat(50) + "\n";
    append(&store, &["-t", "T", "--compression", "LZ4"], &line);
    assert_eq!(json_lines(cat(&store, &["--json"]).as_bytes())[0]["sys_flag"], 0x101);
    assert_eq!(cat(&store, &[]), line);
    let unknown = run(&["append", &store, "-t", "T", "--pack", "gzip"]);
    assert_fails(&unknown, 2, &["lz4", "zstd"]);
}

#[test]
fn what_cannot_be_unpacked_is_reported_as_damage() {
    let (_directory, store) = new_store();
    append_unchecked(&store, cairnlog::Message::new("T", b"no zstd"));
    append(&store, &["-t", "T"], "next\n");
    let printed = run(&["cat", &store, "--unpack"]);
    assert_eq!((printed.status.code(), &*printed.stdout), (Some(1), &b"next\n"[..]));
    assert!(stderr(&printed).contains("cannot be decompressed"), "{}", stderr(&printed));
}

#[test]
fn each_line_of_a_pack_has_its_id_and_its_run_of_a_command() {
    let (_directory, store) = new_store();
    let ids = append(&store, &["-t", "T", "--pack", "zstd", "--ids"], "a\nb\nc\n");
    let found = run(&["query", &store, "--id", ids.lines().nth(2).unwrap()]);
    assert_eq!(stdout_of(&found), "c\n");
    let worked = run(&["work", &store, "-g", "G", "-t", "T", "--idle", "0", "--", "sed", "s/$/,/"]);
    assert_eq!(stdout_of(&worked), "a,b,c,");
    // The first attempt fails at the last message.
    let script = r#"echo $CAIRNLOG_JOB_ID; [ "$(cat)$CAIRNLOG_ATTEMPT" != c1 ]"#;
    let work = ["work", &store, "-g=H", "-t=T", "--set=retry_delays=1ms", "--idle=0"];
    let job = ids.lines().next().unwrap();
    let ids = format!("{job}\n{job}-1\n{job}-2\n");
    let mut seen = String::new();
    while seen.len() < 2 * ids.len() {
        seen += &stdout_of(&run(&[&work[..], &["--", "sh", "-c", script]].concat()));
    }
    assert_eq!(seen, ids.repeat(2));
    let last = format!("{job}-2");
    assert_eq!(stdout_of(&run(&["query", &store, "--id", &last])), "c\n");
    assert!(stdout_of(&run(&["jobs", &store, "-g=H", "--id", &last])).contains("finished"));
}

#[test]
fn a_pack_that_was_delayed_is_copied_and_found_by_its_own_tag() {
    let (_directory, store) = new_store();
    let mut item = Vec::new();
    cairnlog::encode_batch_item(&mut item, 0, b"x", b"TAGS\x01inner\x02").unwrap();
    let delivered = [("DELAY", "1"), ("REAL_TOPIC", "T"), ("REAL_QID", "0"), ("CAIRN_PACK", "1")];
    let line = serde_json::json!({
        "topic": "T",
        "body": String::from_utf8(item.repeat(2)).unwrap(),
        "tags": "own",
        "properties": std::collections::BTreeMap::from(delivered),
        "store_timestamp": 1,
    });
    append(&store, &["--format", "jsonl"], &format!("{line}\n"));
    assert_eq!(cat(&store, &[]), "x\nx\n");
    assert_eq!(cat(&store, &["--tag", "own", "--json", "--unpack"]).lines().count(), 2);
}
