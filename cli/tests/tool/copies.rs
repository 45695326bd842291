//! `append --format jsonl` stores everything that `cat --json` prints, and stores it once.

use std::collections::BTreeMap;

use crate::common::*;
use serde_json::{Value, json};

/// Appends the output of `cat --json` to a new store.
fn copy(store: &str, options: &[&str]) -> (tempfile::TempDir, String) {
    copy_with(store, options, &[])
}

/// Makes a copy with options for `cat` and for `append`.
fn copy_with(store: &str, options: &[&str], appending: &[&str]) -> (tempfile::TempDir, String) {
    let (directory, new) = new_store();
    let printed = run(&[&["cat", store, "--json"], options].concat());
    let arguments = ["append", &new, "--format", "jsonl", "--segment-size", "256K"];
    stdout_of(&run_with_input(&[&arguments, appending].concat(), stdout_of(&printed).as_bytes()));
    (directory, new)
}

/// The records of a store, without their positions and store times.
fn contents(store: &str, is_wanted: impl Fn(&Value) -> bool) -> Vec<Value> {
    let mut found = records(store);
    found.retain(is_wanted);
    for record in &mut found {
        let fields = record.as_object_mut().unwrap();
        // The bits 0x10 and 0x20 are the address types of the two hosts.
        let sys_flag = fields["sys_flag"].as_i64().unwrap() & !0x30;
        fields.insert("sys_flag".to_owned(), json!(sys_flag));
        // The copy always separates two keys with one space.
        if let Some(keys) = fields["properties"].get_mut("KEYS") {
            let words: Vec<_> = keys.as_str().unwrap().split_whitespace().collect();
            *keys = json!(words.join(" "));
        }
        for name in [
            "physical_offset",
            "queue_offset",
            "total_size",
            "magic",
            "store_timestamp",
            "store_host",
            "properties_raw_hex",
        ] {
            fields.remove(name).unwrap();
        }
    }
    found
}

fn bodies(store: &str) -> Vec<String> {
    stdout_of(&run(&["cat", store, "-t", "T"])).lines().map(str::to_owned).collect()
}

/// Waits for so many messages, and returns them.
fn consumed(store: &str, count: &str) -> String {
    let consume = ["consume", store, "-g", "g", "-t", "T", "--max", count];
    stdout_of(&run(&[&consume[..], &["--timeout", PATIENCE_MS]].concat()))
}

#[test]
fn a_copy_has_all_that_a_record_has() {
    for name in ["v498-basic", "v533-basic", "v533-propcrc"] {
        let store = fixture_store(name);
        let (_directory, new) = copy(&store, &[]);
        assert_eq!(contents(&store, |_| true), contents(&new, |_| true), "{name}");
    }
    let (_directory, store) = new_store();
    let input = json!({
        "topic": "T", "body_base64": "eF4zMlAoSE0sKtZRMBrSLADSnjo1", "sys_flag": 0x301,
        "born_host": "[2001:db8::1]:77", "prepared_transaction_offset": 5, "flag": 9,
        "reconsume_times": 3,
    });
    let arguments = ["append", &store, "--format", "jsonl", "--segment-size", "64K"];
    stdout_of(&run_with_input(&arguments, format!("{input}\n").as_bytes()));
    let (_directory, new) = copy(&store, &[]);
    let record = &records(&new)[0];
    assert_eq!(record["sys_flag"], 0x301 | 0x10);
    assert_eq!(record["born_host"], "[2001:db8:0:0:0:0:0:1]:77");
    assert_eq!(record["reconsume_times"], 3);
    assert_eq!(record["prepared_transaction_offset"], 5);
}

/// These are committed and rolled back half messages, delayed messages, and inner batches.
#[test]
fn records_of_other_kinds_stay_what_they_are() {
    for name in ["v498-features", "v533-features"] {
        let store = fixture_store(name);
        let printed = run(&["cat", &store, "--json"]);
        // Producers can append neither empty messages nor topics that are not ASCII.
        let is_new = |record: &Value| {
            let is_empty = record["body"] == "" || record["body_length"] == 0;
            record["topic"].as_str().unwrap().is_ascii() && !is_empty
        };
        let lines = json_lines(stdout_of(&printed).as_bytes());
        let lines: String =
            lines.iter().filter(|line| is_new(line)).map(|line| format!("{line}\n")).collect();
        let (_directory, new) = new_store();
        let arguments = ["append", &new, "--format", "jsonl", "--segment-size", "256K"];
        stdout_of(&run_with_input(&arguments, lines.as_bytes()));
        let is_internal = |record: &Value| {
            let topic = record["topic"].as_str().unwrap();
            topic.starts_with("SCHEDULE_TOPIC") || topic.starts_with("RMQ_SYS_TRANS")
        };
        let of_users = |record: &Value| is_new(record) && !is_internal(record);
        let before = contents(&store, of_users);
        let after = contents(&new, of_users);
        assert_eq!(before.len(), after.len(), "{name}");
        for (before, after) in before.iter().zip(&after) {
            assert_eq!(before, after, "{name}");
        }
        stdout_of(&run(&["verify", &new]));
    }
}

#[test]
fn a_delayed_message_is_copied_once() {
    let (directory, store) = new_store();
    // Messages are due at once, but only `consume` delivers them.
    let conf = conf_with(&directory, "messageDelayLevel=0s 0s\nschedule_enable=false\n");
    let conf = ["--conf", &conf];
    let append = ["append", &store, "-t", "T", "--segment-size", "64K"];
    let arguments = [&append[..], &conf, &["--delay-level"]].concat();
    stdout_of(&run_with_input(&[&arguments[..], &["1"]].concat(), b"one\none\n"));
    assert_eq!(consumed(&store, "2"), "one\none\n");
    stdout_of(&run_with_input(&[&arguments[..], &["2"]].concat(), b"late\n"));
    // Copy the whole store, and the topic alone.
    let (_whole_directory, whole) = copy_with(&store, &[], &conf);
    let (_topic_directory, topic) = copy_with(&store, &["-t", "T"], &conf);
    for copy in [&whole, &topic] {
        assert_eq!(bodies(copy), ["one", "one"]);
        assert_eq!(records(copy)[0]["properties"]["DELAY"], "1");
    }
    assert_eq!(records(&whole).len(), 3);
    // A message that waits in the store also waits in its copy.
    assert_eq!(consumed(&whole, "3"), "one\none\nlate\n");
    assert_eq!(bodies(&whole), ["one", "one", "late"]);
    assert_eq!(consumed(&topic, "2"), "one\none\n");
    assert_eq!(records(&topic).len(), 2);
}

#[test]
fn a_message_with_a_time_is_copied_once() {
    let (_directory, store) = new_store();
    let append = |text: &[u8], options: &[&str]| {
        let arguments = ["append", &store, "-t", "T", "--segment-size", "64K"];
        stdout_of(&run_with_input(&[&arguments, options].concat(), text));
    };
    append(b"done\n", &["--delay", "1s"]);
    assert_eq!(consumed(&store, "1"), "done\n");
    append(b"cancelled\n", &["--delay", "1h", "--keys", "a"]);
    append(b"late\n", &["--delay", "1h", "--keys", "b"]);
    stdout_of(&run(&["cancel", &store, "T", "a"]));
    let (_copy_directory, copy) = copy(&store, &[]);
    assert_eq!(bodies(&copy), ["done"]);
    let waiting = json_lines(stdout_of(&run(&["delays", &copy, "--list", "--json"])).as_bytes());
    let waiting: Vec<_> = waiting.iter().map(|message| &message["body"]).collect();
    assert_eq!(waiting, ["late"]);
    assert_eq!(records(&copy).len(), 2);
}

/// These are the forms in which RocketMQ and cairnlog append a message again, deliver it and cancel
/// it.
#[test]
fn only_messages_that_wait_are_copied_as_such() {
    let record = |topic: &str, body: &str, offset: i64, names: i64, properties: Value| {
        json!({
            "topic": topic, "body": body, "physical_offset": offset,
            "born_timestamp": 1000 + offset, "born_host": "10.0.0.1:4711",
            "prepared_transaction_offset": names, "properties": properties,
        })
    };
    let timed = |body, offset, key: &str, extra: Value| {
        let mut properties = json!({
            "TIMER_OUT_MS": "4102444800000", "REAL_TOPIC": "T", "REAL_QID": "0", "UNIQ_KEY": key,
        });
        properties.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        record("rmq_sys_wheel_timer", body, offset, 0, properties)
    };
    let rolled = |body, offset, born: i64, key| {
        let mut again = timed(body, offset, key, json!({"TIMER_ROLL_TIMES": "1"}));
        again["born_timestamp"] = json!(born);
        again
    };
    let level = |body, offset, names, own: &str| {
        let properties =
            json!({"DELAY": "18", "REAL_TOPIC": "T", "REAL_QID": "0", "CAIRN_DELAY_MS": own});
        let mut record = record("SCHEDULE_TOPIC_XXXX", body, offset, names, properties);
        record["queue_id"] = json!(17);
        record
    };
    let mut batch = level("in a batch", 6, 0, "1");
    batch["topic"] = json!("T");
    batch["prepared_transaction_offset"] = json!(!6);
    batch["properties"] = json!({});
    let mut own_level = level("own level", 7, 7, "1");
    own_level["topic"] = json!("T");
    own_level["properties"].as_object_mut().unwrap().remove("CAIRN_DELAY_MS");
    let mut level_again = level("level waits", 21, !8, "7000000");
    level_again["born_timestamp"] = json!(1008);
    let mut delivered = rolled("delivered by RocketMQ", 22, 1001, "1");
    delivered["topic"] = json!("T");
    let properties = delivered["properties"].as_object_mut().unwrap();
    properties.remove("REAL_TOPIC");
    properties.insert("TIMER_DEQUEUE_MS".to_owned(), json!("5"));
    let lines = [
        timed("delivered by RocketMQ", 1, "1", json!({})),
        timed("cancelled in 5.3", 2, "2", json!({})),
        timed("cancelled in 5.5", 3, "3", json!({})),
        timed("waits", 4, "4", json!({})),
        level("in a batch", 6, 0, "1"),
        level("own level", 7, 0, "1"),
        level("level waits", 8, 0, "7200000"),
        timed("0", 11, "2", json!({"TIMER_DEL_UNIQKEY": "T+2"})),
        timed("0", 12, "3", json!({"TIMER_DEL_UNIQKEY": "3"})),
        timed("0", 13, "4", json!({"TIMER_DEL_UNIQKEY": "4", "REAL_TOPIC": "other"})),
        timed("appended after it was cancelled", 14, "3", json!({})),
        rolled("waits", 15, 1004, "4"),
        rolled("cancelled in 5.3", 16, 1002, "2"),
        rolled("delivered by RocketMQ", 17, 1001, "1"),
        level_again,
        delivered,
        batch,
        own_level,
    ];
    let (_directory, store) = new_store();
    let arguments = ["append", &store, "--format", "jsonl", "--segment-size", "64K"];
    let input: String = lines.iter().map(|line| format!("{line}\n")).collect();
    stdout_of(&run_with_input(&arguments, input.as_bytes()));
    let copied = json_lines(stdout_of(&run(&["cat", &store, "--json"])).as_bytes());
    let found: Vec<_> = copied.iter().map(|record| record["body"].as_str().unwrap()).collect();
    let delivered = ["delivered by RocketMQ", "in a batch", "own level"];
    let waiting = ["appended after it was cancelled", "waits", "level waits"];
    assert_eq!(found, [delivered, waiting].concat());
}

#[test]
fn a_copy_brings_no_deleted_topic_back() {
    let (_directory, store) = new_store();
    let (_other, copy) = new_store();
    append_lines(&store, "T", "of Ada\n");
    stdout_of(&run(&["topics", &store, "--delete", "T", "--yes"]));
    append_lines(&store, "T", "of Bob\n");
    let exported = stdout_of(&run(&["cat", &store, "--json"]));
    assert!(exported.contains("of Ada"));
    let arguments = ["append", &copy, "--format", "jsonl", "--segment-size", "64K"];
    stdout_of(&run_with_input(&arguments, exported.as_bytes()));
    assert_eq!(bodies(&copy), ["of Bob"]);
}

#[test]
fn revoked_jobs_with_a_delay_level_are_neither_counted_nor_copied() {
    let (_directory, store) = new_store();
    let append = |topic: &str, text: &[u8], options: &[&str]| {
        let arguments = ["append", &store, "-t", topic, "--delay-level", "18"];
        stdout_of(&run_with_input(&[&arguments, options].concat(), text));
    };
    append("T", b"stays\n", &["--segment-size", "64K", "--expires", "1h"]);
    append("T", b"cancelled\n", &["--keys", "a"]);
    append("T", b"replaced\n", &["--debounce-key", "b"]);
    append("T", b"last\n", &["--debounce-key", "b"]);
    append("U", b"purged\n", &[]);
    stdout_of(&run(&["cancel", &store, "T", "a"]));
    stdout_of(&run(&["topics", &store, "--purge", "U", "--yes"]));
    append("U", b"later\n", &[]);
    let (_copy_directory, copy) = copy(&store, &[]);
    for store in [&store, &copy] {
        let waiting =
            json_lines(stdout_of(&run(&["delays", store, "--list", "--json"])).as_bytes());
        let waiting: Vec<_> = waiting.iter().map(|message| &message["body"]).collect();
        assert_eq!(waiting, ["stays", "last", "later"]);
        let levels = json_lines(stdout_of(&run(&["delays", store, "--json"])).as_bytes());
        assert_eq!((levels.len(), &levels[17]["waiting"]), (18, &json!(3)));
    }
}

#[test]
fn only_the_copy_of_a_record_can_have_the_property_delay() {
    let (_directory, store) = new_store();
    let mut line = json!({"topic": "T", "body": "x", "properties": {"DELAY": "18"}});
    let arguments = ["append", &store, "--format", "jsonl", "--segment-size", "64K"];
    let refused = run_with_input(&arguments, format!("{line}\n").as_bytes());
    assert_eq!(refused.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("use delay_level"));
    line["born_timestamp"] = json!(7);
    line["born_host"] = json!("10.0.0.1:4711");
    stdout_of(&run_with_input(&arguments, format!("{line}\n").as_bytes()));
    assert_eq!(records(&store)[0]["topic"], "SCHEDULE_TOPIC_XXXX");
}

#[test]
fn only_open_transactions_are_copied_as_such() {
    let half = |offset: u64, extra: Value| {
        let mut properties = json!({"REAL_TOPIC": "T", "REAL_QID": "0", "TRAN_MSG": "true"});
        properties.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        json!({
            "topic": "RMQ_SYS_TRANS_HALF_TOPIC", "queue_id": 0, "queue_offset": offset,
            "body": format!("half {offset}"), "properties": properties,
        })
    };
    let op_topic = "RMQ_SYS_TRANS_OP_HALF_TOPIC";
    let op = |body: &str| json!({"topic": op_topic, "queue_id": 0, "tags": "d", "body": body});
    let lines = [
        half(5, json!({})),
        half(6, json!({"DELAY": "3"})),
        half(7, json!({})),
        json!({"topic": "T", "body": "half 5", "sys_flag": 8,
               "properties": {"REAL_TOPIC": "T", "REAL_QID": "0", "TRAN_MSG": "true"}}),
        op("5,"),
        // RocketMQ appended this half message again.
        half(8, json!({"TRAN_PREPARED_QUEUE_OFFSET": "7"})),
        half(9, json!({})),
        op("7,9,"),
    ];
    let (_directory, store) = new_store();
    let arguments = ["append", &store, "--format", "jsonl", "--segment-size", "64K"];
    let input: String = lines.iter().map(|line| format!("{line}\n")).collect();
    let summary = stdout_of(&run_with_input(&arguments, input.as_bytes()));
    assert!(summary.contains("2 messages"), "{summary}");
    let found: BTreeMap<String, u64> = records(&store)
        .iter()
        .map(|record| {
            (record["topic"].as_str().unwrap().to_owned(), record["body_length"].as_u64().unwrap())
        })
        .collect();
    let expected = [("RMQ_SYS_TRANS_HALF_TOPIC".to_owned(), 6), ("T".to_owned(), 6)];
    assert_eq!(found, BTreeMap::from(expected));
    let open = records(&store).into_iter().find(|record| record["topic"] != "T").unwrap();
    assert_eq!(open["properties"]["DELAY"], "3");
}
