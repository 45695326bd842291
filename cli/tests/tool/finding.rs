//! `cat` and `query` find the right messages with each combination of options, in each store.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::FileExt;
use std::path::Path;

use cairnlog::{Message, Store, StoreOptions};
use serde_json::Value;
use tempfile::TempDir;

use crate::common::*;

fn cat(store: &str, arguments: &[&str]) -> Vec<String> {
    let output = run(&[&["cat", store], arguments].concat());
    assert_eq!(stderr(&output), "", "{arguments:?}");
    lines_of(stdout_of(&output).as_bytes())
}

fn lines_of(bytes: &[u8]) -> Vec<String> {
    String::from_utf8_lossy(bytes).lines().map(|line| line.trim_end().to_owned()).collect()
}

fn reversed<T>(items: Vec<T>) -> Vec<T> {
    items.into_iter().rev().collect()
}

fn small_files() -> StoreOptions {
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 64 << 10;
    options
}

fn log_file(store: &str, start: u64) -> std::path::PathBuf {
    Path::new(store).join(format!("commitlog/{start:020}"))
}

/// A message of [`fill`]. Its body is its number.
struct Stored {
    number: usize,
    offset: u64,
    queue_offset: u64,
    time: i64,
}

/// Appends 300 messages to five log files. Every fifth one is in the topic `rare`, and the others
/// in `T`. They take turns in two queues, three keys and seven tags.
fn fill(path: &str, options: &StoreOptions) -> Vec<Stored> {
    let store = Store::open(path, options).unwrap();
    let append = |number: usize| {
        let topic = if number.is_multiple_of(5) { "rare" } else { "T" };
        let body = format!("{number:<900}");
        let key = format!("k{}", number % 3);
        let tag = format!("t{}", number % 7);
        let keys = [key.as_str()];
        let message = Message::new(topic, body.as_bytes()).keys(&keys).tag(&tag);
        let placed = store.append(&message.queue_id(i32::from(number % 2 == 1))).unwrap();
        if number.is_multiple_of(50) {
            let now_ms = || jiff::Timestamp::now().as_millisecond();
            wait_until("the time has changed", || now_ms() > placed.store_timestamp_ms);
        }
        Stored {
            number,
            offset: placed.physical_offset.get(),
            queue_offset: placed.queue_offset.get(),
            time: placed.store_timestamp_ms,
        }
    };
    let all = (0..300).map(append).collect();
    store.close().unwrap();
    all
}

fn numbers<'a>(messages: impl Iterator<Item = &'a Stored>) -> Vec<String> {
    messages.map(|message| message.number.to_string()).collect()
}

/// Compares `cat` with a list, for several selections and each way to go through them.
fn check_combinations(store: &str, all: &[Stored]) {
    type IsSelected<'a> = &'a dyn Fn(&Stored) -> bool;
    let times = all[75].time..=all[225].time;
    let within = format!("--from-time {} --to-time {}", times.start(), times.end());
    let selections: [(&str, IsSelected<'_>); 6] = [
        ("--durable", &|_| true),
        ("-t rare --tag t1", &|it| it.number.is_multiple_of(5) && it.number % 7 == 1),
        ("--key k1 --tag t2", &|it| it.number % 3 == 1 && it.number % 7 == 2),
        ("-t T -q 1 --key k2", &|it| !it.number.is_multiple_of(5) && it.number % 6 == 5),
        (&within, &|it| times.contains(&it.time)),
        (&format!("-t rare -q 0 {within}"), &|it| {
            it.number.is_multiple_of(10) && times.contains(&it.time)
        }),
    ];
    let middle = all[170].offset;
    for (selection, is_selected) in selections {
        let printed = |way: &str| {
            cat(store, &format!("{selection} {way}").split_whitespace().collect::<Vec<_>>())
        };
        let expected = |has: &dyn Fn(u64) -> bool| {
            numbers(all.iter().filter(|it| is_selected(it) && has(it.offset)))
        };
        let whole = expected(&|_| true);
        let later = expected(&|offset| offset >= middle);
        for (way, expected) in [
            ("", whole.clone()),
            ("--reverse", reversed(whole.clone())),
            ("--last 3", whole[whole.len() - 3..].to_vec()),
            ("--last 3 --max 2", whole[whole.len() - 3..whole.len() - 1].to_vec()),
            ("--last 3 --reverse", reversed(whole[whole.len() - 3..].to_vec())),
            (&format!("--from-offset {middle} --last 999"), later.clone()),
            (&format!("--from-offset {middle} --last 2"), later[later.len() - 2..].to_vec()),
            (&format!("--after-offset {middle}"), expected(&|offset| offset > middle)),
            (&format!("--from-offset {middle} --reverse"), reversed(expected(&|it| it < middle))),
        ] {
            assert_eq!(printed(way), expected, "{selection} {way}");
        }
    }
    let of_queue = || all.iter().filter(|it| it.number % 10 == 5);
    let from = |way: &[&str]| {
        cat(store, &[&["-t", "rare", "-q", "1", "--from-queue-offset"], way].concat())
    };
    assert_eq!(from(&["20"]), numbers(of_queue().filter(|it| it.queue_offset >= 20)));
    assert_eq!(from(&["28", "--last", "5"]), ["285", "295"]);
    assert_eq!(from(&["2", "--reverse"]), ["15", "5"]);
    assert_eq!(from(&["99", "--reverse", "--max", "1"]), ["295"]);
    assert!(from(&["99"]).is_empty());
}

#[test]
fn options_combine_with_and_without_the_files_that_the_log_gives() {
    let (_directory, store) = new_store();
    let all = fill(&store, &small_files());
    check_combinations(&store, &all);
    for lost in ["consumequeue/rare/1", "consumequeue/T", "index"] {
        fs::remove_dir_all(Path::new(&store).join(lost)).unwrap();
    }
    check_combinations(&store, &all);
}

#[test]
fn options_combine_in_a_store_without_queues() {
    let (_directory, store) = new_store();
    let mut options = small_files();
    options.consume_queue_enable = false;
    let all = fill(&store, &options);
    check_combinations(&store, &all);
}

#[test]
fn the_history_of_a_key_is_read_in_pages_in_both_directions() {
    let (_directory, store) = new_store();
    let all = fill(&store, &small_files());
    let history = numbers(all.iter().filter(|it| it.number % 15 == 10));
    let page = ["-t", "rare", "--key", "k1", "--max", "7", "--json"];
    for (direction, expected) in [(&[][..], history.clone()), (&["--reverse"], reversed(history))] {
        let mut read = Vec::new();
        let mut printed = cat(&store, &[&page, direction].concat());
        while !printed.is_empty() {
            let messages = json_lines(printed.join("\n").as_bytes());
            read.extend(messages.iter().map(|it| it["body"].as_str().unwrap().trim().to_owned()));
            let last = messages.last().unwrap()["physical_offset"].to_string();
            printed = cat(&store, &[&page, direction, &["--after-offset", &last]].concat());
        }
        assert_eq!(read, expected);
    }
}

#[test]
fn options_that_cannot_combine_are_refused_with_the_reason() {
    for (arguments, reason) in [
        (&["--reverse", "--follow"][..], "no older message can arrive"),
        (&["--after-offset", "0", "--from-offset", "0"], "cannot be used with"),
    ] {
        assert_fails(&run(&[&["cat", "none"], arguments].concat()), 2, &["wrong usage", reason]);
    }
}

#[test]
fn keys_and_times_that_no_message_can_have_find_nothing() {
    let (_directory, store) = new_store();
    append_lines(&store, "T", "one\n");
    for arguments in [
        &["query", "--key", ""][..],
        &["query", "--key", "a b"],
        &["query", "--key", "k", "--begin", "today", "--end", "2020-01-01"],
        &["cat", "--last", "1", "--from-time", "today", "--to-time", "2020-01-01"],
    ] {
        let output = run(&[arguments, &[&store, "-t", "T"]].concat());
        assert_eq!(stdout_of(&output) + &stderr(&output), "", "{arguments:?}");
    }
}

#[test]
fn a_query_finds_a_message_by_its_real_time_after_the_clock_was_set_back() {
    let (_directory, path) = new_store();
    let mut options = small_files();
    options.append_record_crc = false;
    let store = Store::open(&path, &options).unwrap();
    let real_ms = store.append(&Message::new("T", b"one").keys(&["k"])).unwrap().store_timestamp_ms;
    store.close().unwrap();
    // This moves the store time far into the future.
    flip(&log_file(&path, 0), 58, 4);
    let found = |end_ms: i64| {
        stdout_of(&run(&["query", &path, "-t", "T", "--key", "k", "--end", &end_ms.to_string()]))
    };
    assert_eq!(found(real_ms), "one\n");
    assert_eq!(found(real_ms - 3_600_000), "");
}

#[test]
fn an_offset_inside_a_record_is_reported_in_each_direction() {
    let (_directory, store) = new_store();
    let all = fill(&store, &small_files());
    let inside = (all[100].offset + 1).to_string();
    let next = format!("the next one begins at {}", all[101].offset);
    for (way, expected) in [(&["--max", "1"][..], "101"), (&["--reverse", "--max", "1"], "100")] {
        let output = run(&[&["cat", &store, "--from-offset", &inside], way].concat());
        assert_fails(&output, 1, &[&next]);
        assert_eq!(lines_of(&output.stdout), [expected]);
    }
    assert!(cat(&store, &["--from-offset", "9999999"]).is_empty());
    assert_eq!(cat(&store, &["--from-offset", "9999999", "--reverse", "--max", "1"]), ["299"]);
}

#[test]
fn damage_and_missing_files_are_reported_once_in_each_direction() {
    let (_directory, store) = new_store();
    let all = fill(&store, &small_files());
    let damaged = all[10].offset;
    flip(&log_file(&store, 0), damaged + 200, 1);
    fs::remove_file(log_file(&store, 2 << 16)).unwrap();
    fs::remove_file(log_file(&store, 4 << 16)).unwrap();
    let is_left = |it: &&Stored| it.offset != damaged && ![2, 4].contains(&(it.offset >> 16));
    let left = numbers(all.iter().filter(is_left).filter(|it| it.number % 15 == 10));
    let damage = vec!["CRC", "physical offsets 131072 to 196608", "durable records are missing"];
    for (command, expected, told) in [
        (&["cat"][..], left.clone(), damage.clone()),
        (&["cat", "--last", "999"], left.clone(), damage.clone()),
        (&["cat", "--last", "1"], left[left.len() - 1..].to_vec(), damage[2..].to_vec()),
        (&["cat", "--reverse"], reversed(left.clone()), reversed(damage.clone())),
        (&["query"], left.clone(), damage.clone()),
    ] {
        let output = run(&[command, &[&store, "-t", "rare", "--key", "k1"]].concat());
        assert_eq!((output.status.code(), lines_of(&output.stdout)), (Some(1), expected));
        let lines = lines_of(&output.stderr);
        assert_eq!(lines.len(), told.len(), "{command:?}: {lines:?}");
        assert!(lines.iter().zip(told).all(|(line, part)| line.contains(part)), "{lines:?}");
    }
}

#[test]
fn a_page_that_is_wholly_in_a_lost_oldest_file_is_reported() {
    let (_directory, store) = new_store();
    let all = fill(&store, &small_files());
    let older = ["--reverse", "--after-offset", &all[10].offset.to_string()];
    fs::remove_file(log_file(&store, 0)).unwrap();
    let output = run(&[&["cat", &store], &older[..]].concat());
    assert_fails(&output, 1, &["the oldest commit log file is lost"]);
    assert!(cat(&store, &["--reverse", "--from-offset", "0"]).is_empty());
    stdout_of(&run(&["recover", &store, "--truncate"]));
    assert!(cat(&store, &older).is_empty());
}

/// A store that a power failure has left with the messages `one` and `three`, and a hole between.
fn store_with_hole() -> (TempDir, String) {
    let (directory, store) = new_store();
    let open = held(&store);
    // This is the checkpoint of a copy that knows of no sync.
    let copy = text(&directory.path().join("copy"));
    copy_directory(Path::new(&store), Path::new(&copy));
    let append =
        |body: &str| open.append(&Message::new("T", body.as_bytes()).keys(&["k"])).unwrap();
    let placed = ["one", "two", "three"].map(append).map(|it| it.physical_offset.get());
    open.close().unwrap();
    copy_directory(&Path::new(&store).join("commitlog"), &Path::new(&copy).join("commitlog"));
    let log = fs::File::options().write(true).open(log_file(&copy, 0)).unwrap();
    log.write_all_at(&vec![0; (placed[2] - placed[1]) as usize], placed[1]).unwrap();
    (directory, copy)
}

#[test]
fn new_messages_are_followed_after_recovery_has_cut_the_log_at_a_hole() {
    let (_directory, store) = store_with_hole();
    let mut following = spawn_piped(&["cat", &store, "--follow", "--max", "3"]);
    let mut lines = BufReader::new(following.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!([lines.next().unwrap(), lines.next().unwrap()], ["one", "three"]);
    append_lines(&store, "T", &format!("new\n{}", "later\n".repeat(10)));
    assert_eq!(lines.next().as_deref(), Some("new"));
    assert_fails(&following.wait_with_output().unwrap(), 1, &["missing"]);
}

#[test]
fn intact_records_after_a_hole_that_a_power_failure_has_left_are_found() {
    let (_directory, copy) = store_with_hole();
    for (command, expected) in [
        (&["cat"][..], ["one", "three"]),
        (&["cat", "--reverse"], ["three", "one"]),
        (&["query", "--key", "k"], ["one", "three"]),
    ] {
        let output = run(&[command, &[&copy, "-t", "T"]].concat());
        assert_fails(&output, 1, &["missing"]);
        assert_eq!(lines_of(&output.stdout), expected);
    }
}

#[test]
fn durable_leaves_out_what_is_not_synced_yet() {
    let (_directory, path) = new_store();
    let mut options = small_files();
    options.flush_interval_ms = 3_600_000;
    options.flush_thorough_interval_ms = 3_600_000;
    options.flush_consume_queue_interval_ms = 3_600_000;
    let store = Store::open(&path, &options).unwrap();
    store.append(&Message::new("T", b"synced")).unwrap();
    store.flush().unwrap();
    store.append(&Message::new("T", b"later")).unwrap();
    assert_eq!(cat(&path, &[]), ["synced", "later"]);
    for way in [&[][..], &["--reverse"], &["--last", "1"]] {
        assert_eq!(cat(&path, &[&["--durable"], way].concat()), ["synced"], "{way:?}");
    }
    let follow = ["cat", &path, "--durable", "--last", "1", "--follow", "--max", "2"];
    let mut following = spawn_piped(&follow);
    let mut lines = BufReader::new(following.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "synced");
    store.flush().unwrap();
    assert_eq!(lines.next().unwrap().unwrap(), "later");
    assert!(following.wait().unwrap().success());
    let of_broker = run(&["cat", &fixture_store("v533-running"), "--durable"]);
    assert_fails(&of_broker, 1, &["how far it is durable"]);
}

#[test]
fn a_key_is_followed_while_retention_removes_files() {
    let (_directory, path) = new_store();
    fill(&path, &small_files());
    let store = held(&path);
    let follow = ["cat", &path, "-t", "T", "--key", "k1", "--last", "1", "--follow", "--max", "2"];
    let mut following = spawn_piped(&follow);
    let mut lines = BufReader::new(following.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap().trim(), "298");
    store.remove_before(store.max_offset()).unwrap();
    assert!(store.min_offset().get() > 0);
    store.append(&Message::new("T", b"other").keys(&["k2"])).unwrap();
    store.append(&Message::new("T", b"new").keys(&["k1"])).unwrap();
    assert_eq!(lines.next().unwrap().unwrap(), "new");
    assert!(following.wait().unwrap().success());
}

/// The messages of `cat` have more bytes than its buffer and the pipe.
#[test]
fn a_slow_pipe_gets_the_files_that_retention_removes_meanwhile() {
    let (_directory, path) = new_store();
    let all = fill(&path, &small_files());
    let store = held(&path);
    let mut printing = spawn_piped(&["cat", &path]);
    let mut lines = BufReader::new(printing.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap().trim(), "0");
    let reader = Store::open_reader(&path, &small_files()).unwrap();
    store.remove_before(store.max_offset()).unwrap();
    wait_until("readers notice the removal", || reader.min_offset().get() > 0);
    assert_eq!(lines.count(), all.len() - 1);
    assert!(printing.wait().unwrap().success());
}

#[test]
fn packs_are_taken_apart_in_reverse_and_for_the_last_messages() {
    let (_directory, store) = new_store();
    for lines in ["a\nb\nc\n", "d\ne\nf\n"] {
        let append = ["append", &store, "-t", "T", "--pack", "lz4", "--segment-size", "64K"];
        stdout_of(&run_with_input(&append, lines.as_bytes()));
    }
    let unpacked = |way: &[&str]| cat(&store, &[&["--unpack"], way].concat()).concat();
    assert_eq!(unpacked(&["--reverse"]), "fedcba");
    assert_eq!(unpacked(&["--last", "5"]), "bcdef");
    assert_eq!(unpacked(&["--last", "5", "--max", "1"]), "b");
    assert_eq!(unpacked(&["--last", "4", "--reverse"]), "fedc");
}

/// Between two messages of the light queue, the log has enough for a jump.
#[test]
fn a_light_queue_is_read_with_and_without_its_files() {
    let (_directory, path) = new_store();
    let mut options = small_files();
    options.append_record_crc = false;
    let store = Store::open(&path, &options).unwrap();
    let mut names = Vec::new();
    for number in ["0", "1", "2", "3"] {
        let lists = [("INNER_MULTI_DISPATCH", "%LMQ%ada"), ("HNNER_MULTI_QUEUE_OFFSET", number)];
        let placed = store.append(&Message::new("T", number.as_bytes()).properties(&lists));
        let record = store.read_at(placed.unwrap().physical_offset).unwrap();
        let name = record.bytes().windows(5).position(|bytes| bytes == b"HNNER").unwrap();
        names.push(record.physical_offset().get() + name as u64);
        store.append_many(&[Message::new("T", &[0; 10_000]); 60], &mut Vec::new()).unwrap();
    }
    store.close().unwrap();
    // Only a broker may set the property. This gives it its name, and builds the queues again.
    for at in names {
        flip(&log_file(&path, at >> 16 << 16), at % (1 << 16), b'H' ^ b'I');
    }
    fs::remove_dir_all(Path::new(&path).join("consumequeue")).unwrap();
    Store::open(&path, &options).unwrap().close().unwrap();
    for has_files in [true, false] {
        let light = |way: &[&str]| cat(&path, &[&["-t", "%LMQ%ada"], way].concat()).concat();
        assert_eq!(light(&[]), "0123");
        assert_eq!(light(&["--reverse"]), "3210");
        assert_eq!(light(&["-q", "0", "--last", "2"]), "23");
        assert_eq!(light(&["-q", "0", "--from-queue-offset", "1"]), "123");
        let files = Path::new(&path).join("consumequeue/%LMQ%ada");
        assert_eq!(fs::remove_dir_all(files).is_ok(), has_files);
    }
}

/// The damage shows what the command reads. Each queue file has two units.
#[test]
fn a_queue_of_a_broker_is_read_with_jumps_as_far_as_its_files_are_whole() {
    let (_directory, path) = new_store();
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 1 << 20;
    options.consume_queue_file_size_bytes = 40;
    let store = Store::open(&path, &options).unwrap();
    let mut damaged = Vec::new();
    for (body, megabytes) in [("0", 6), ("1", 1), ("2", 1), ("3", 1), ("4", 6)] {
        store.append(&Message::new("T", body.as_bytes())).unwrap();
        let filler = vec![0; 250_000];
        for _ in 0..4 * megabytes {
            let placed = store.append(&Message::new("other", &filler)).unwrap();
            damaged.extend((megabytes == 1).then_some(placed.physical_offset.get() + 1000));
        }
    }
    store.close().unwrap();
    // A broker has neither of these marks of cairnlog.
    fs::write(Path::new(&path).join("lock"), "lock").unwrap();
    let checkpoint = fs::File::options().write(true).open(Path::new(&path).join("checkpoint"));
    checkpoint.unwrap().write_all_at(&[0; 4056], 40).unwrap();
    let flip_all = || {
        damaged.iter().for_each(|at| flip(&log_file(&path, at >> 20 << 20), at % (1 << 20), 1));
    };
    let queue = |way: &[&str]| cat(&path, &[&["-t", "T", "-q", "0"], way].concat()).concat();
    flip_all();
    assert_eq!(
        [queue(&[]), queue(&["--reverse"]), queue(&["--unpack"])],
        ["01234", "43210", "01234"]
    );
    flip_all();
    fs::remove_file(Path::new(&path).join(format!("consumequeue/T/0/{:020}", 80))).unwrap();
    assert_eq!([queue(&[]), queue(&["--reverse"])], ["01234", "43210"]);
}

#[test]
fn a_filter_without_a_topic_also_finds_what_consumers_do_not_see() {
    let store = fixture_store("v533-features");
    let printed = |arguments: &[&str]| {
        let all = json_lines(cat(&store, &[&["--json"], arguments].concat()).join("\n").as_bytes());
        all.into_iter().filter(|message| message["topic"] == "tx-types").collect::<Vec<Value>>()
    };
    let whole = printed(&[]);
    assert_eq!(printed(&["--sql", "none IS NULL"]), whole);
    assert!(printed(&["-t", "tx-types"]).len() < whole.len());
}

#[test]
fn cat_prints_only_messages_unless_it_prints_the_whole_log_as_json() {
    let directory = TempDir::new().unwrap();
    let path = text(directory.path());
    let store = Store::open(&path, &small_files()).unwrap();
    store.append(&Message::new("T", b"deleted").keys(&["k"])).unwrap();
    store.delete_topic("T").unwrap();
    store.append(&Message::new("T", b"plain").keys(&["k"])).unwrap();
    store.begin_transaction(&Message::new("T", b"rolled back")).unwrap().rollback().unwrap();
    store.begin_transaction(&Message::new("T", b"committed")).unwrap().commit().unwrap();
    store.append(&Message::new("T", b"not due").delay_level(18)).unwrap();
    store.close().unwrap();
    for arguments in [&[][..], &["-t", "T"], &["-t", "T", "-q", "0"], &["--last", "5"]] {
        assert_eq!(cat(&path, arguments), ["plain", "committed"], "{arguments:?}");
    }
    assert_eq!(cat(&path, &["--reverse"]), ["committed", "plain"]);
    assert_eq!(cat(&path, &["-t", "SCHEDULE_TOPIC_XXXX"]), ["not due"]);
    assert_eq!(stdout_of(&run(&["query", &path, "-t", "T", "--key", "k"])), "plain\n");
    let records = cat(&path, &["--json"]).concat();
    assert!(["deleted", "rolled back", "not due"].iter().all(|body| records.contains(body)));
}

#[test]
fn query_prints_all_messages_with_a_key() {
    let directory = TempDir::new().unwrap();
    let path = text(directory.path());
    fill(&path, &small_files());
    assert_eq!(stdout_of(&run(&["query", &path, "-t", "T", "--key", "k0"])).lines().count(), 80);
}
