//! `bench`: all figures are printed and consistent, and no files are left.

use std::fs;

use crate::common::*;
use serde_json::Value;

const FIELDS: [&str; 16] = [
    "mode",
    "size",
    "threads",
    "inflight",
    "seconds",
    "messages",
    "messages_per_second",
    "p50_ns",
    "p99_ns",
    "p999_ns",
    "p9999_ns",
    "max_ns",
    "syncs",
    "floor_messages",
    "floor_messages_per_second",
    "ratio_to_floor",
];

fn bench(extra: &[&str]) -> Value {
    bench_for("0.3", extra)
}

fn bench_for(seconds: &str, extra: &[&str]) -> Value {
    let directory = tempfile::tempdir().unwrap();
    let path = text(directory.path());
    let conf_directory = tempfile::tempdir().unwrap();
    let conf = conf_with(&conf_directory, PATIENT);
    let mut arguments = vec!["bench", path.as_str(), "--seconds", seconds, "--json"];
    arguments.extend(["--conf", conf.as_str()]);
    arguments.extend(extra);
    let output = stdout_of(&run(&arguments));
    assert_eq!(output.lines().count(), 1);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0, "left behind");
    serde_json::from_str(&output).unwrap()
}

fn assert_sound(result: &Value) {
    assert_eq!(result.as_object().unwrap().len(), FIELDS.len());
    for field in FIELDS {
        assert!(result.get(field).is_some(), "{field}");
    }
    let number = |field: &str| result[field].as_f64().unwrap();
    assert!(number("messages") > 0.0);
    let rate = number("messages") / number("seconds");
    assert!((rate / number("messages_per_second") - 1.0).abs() < 0.01);
    let percentiles = ["p50_ns", "p99_ns", "p999_ns", "p9999_ns", "max_ns"];
    assert!(percentiles.map(number).is_sorted(), "{result}");
    assert!(number("p50_ns") > 0.0);
}

/// The ratio itself depends on the machine and its load.
fn assert_ratio_fits_the_rates(result: &Value) {
    let ratio = result["ratio_to_floor"].as_f64().unwrap();
    let floor = result["floor_messages_per_second"].as_f64().unwrap();
    let rate = result["messages_per_second"].as_f64().unwrap();
    assert!(ratio > 0.0 && (rate / floor / ratio - 1.0).abs() < 0.01, "{result}");
}

#[test]
fn async_appends_beside_copy_and_crc() {
    let result = bench(&["--floor", "--size", "1024"]);
    assert_sound(&result);
    assert_eq!((result["mode"].as_str(), result["size"].as_u64()), (Some("async"), Some(1024)));
    assert_ratio_fits_the_rates(&result);
}

#[test]
fn sync_appends_beside_write_and_sync() {
    let result = bench(&["--mode", "sync", "--floor"]);
    assert_sound(&result);
    assert!(result["syncs"].as_u64().unwrap() >= result["messages"].as_u64().unwrap());
    assert_ratio_fits_the_rates(&result);
    assert!(result["floor_messages"].as_u64().unwrap() > 0);
}

#[test]
fn bursts_are_whole_and_have_both_baselines() {
    let bursts = ["--mode", "sync", "--threads", "2", "--size", "872", "--burst", "20000"];
    let result = bench_for("0.000001", &[&bursts[..], &["--floor", "--growing-floor"]].concat());
    assert_eq!(result["messages"], 20);
    assert_eq!(result["floor_messages"], 20);
    assert!(result["growing_floor_messages_per_second"].as_f64().unwrap() > 0.0);
}

#[test]
fn a_burst_that_is_too_large_is_refused() {
    assert_fails(&run(&["bench", "--burst", "500M"]), 2, &["at most 192M"]);
}

#[test]
fn many_in_flight_share_syncs() {
    let result = bench(&["--mode", "sync", "--threads", "2", "--inflight", "32", "--size", "100"]);
    assert_sound(&result);
    assert!(result["floor_messages"].is_null());
    assert!(result["floor_messages_per_second"].is_null());
    assert!(result["ratio_to_floor"].is_null());
    assert!(result["syncs"].as_u64().unwrap() < result["messages"].as_u64().unwrap());
}

#[test]
fn text_has_the_figures() {
    let directory = tempfile::tempdir().unwrap();
    let path = text(directory.path());
    let conf = conf_with(&directory, PATIENT);
    let arguments = ["bench", &path, "--seconds", "0.1", "--threads", "2", "--conf", &conf];
    let output = stdout_of(&run(&arguments));
    for part in ["async append", "messages/s", "p99.99"] {
        assert!(output.contains(part), "{output}");
    }
}

#[test]
fn ctrl_c_leaves_nothing_behind() {
    let directory = tempfile::tempdir().unwrap();
    let path = text(directory.path());
    let conf_directory = tempfile::tempdir().unwrap();
    let conf = conf_with(&conf_directory, PATIENT);
    let arguments = ["bench", &path, "--seconds", "600", "--mode", "sync", "--conf", &conf];
    let mut child = cairnlog(arguments).spawn().unwrap();
    wait_until("the store", || fs::read_dir(&path).unwrap().count() > 0);
    std::thread::sleep(std::time::Duration::from_millis(400));
    interrupt(&child);
    assert_eq!(child.wait().unwrap().code(), Some(130));
    assert_eq!(fs::read_dir(&path).unwrap().count(), 0, "left behind");
}
