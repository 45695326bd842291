//! The smallest run: prints every figure, all are positive, and no files are left.
#![allow(missing_docs, clippy::unwrap_used, reason = "tests")]

use std::process::Command;

use serde_json::Value;

const NAMES: [&str; 9] = [
    "read a queue in order, 1024 views a read",
    "scan the log, 1 KiB, CRC verified",
    "query a key, one index file",
    "append to waiting reader, async store, p50",
    "append to waiting reader, async store, p99",
    "lone message to a syncing tail, p50",
    "lone message to a syncing tail, p99",
    "busy writer beside a syncing tail",
    "consume 1 queue, 1 member",
];

fn spread(row: &Value, name: &str) -> [f64; 3] {
    ["min", "median", "max"].map(|part| row[name][part].as_f64().unwrap())
}

#[test]
fn every_figure_is_measured_beside_its_floor() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_cairnlog-bench"));
    let output = command.arg("--smoke").arg("--directory").arg(directory.path()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    let rows: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let mut names: Vec<_> = rows.iter().map(|row| row["name"].as_str().unwrap()).collect();
    // A file system in memory has no device.
    names.retain(|name| !name.starts_with("bytes to the device"));
    assert_eq!(names, NAMES);
    for row in &rows {
        for part in ["value", "floor", "ratio"] {
            let spread = spread(row, part);
            assert!(spread[0] > 0.0 && spread.is_sorted() && spread[2].is_finite(), "{row}");
        }
        assert!(!row["floor_name"].as_str().unwrap().is_empty(), "{row}");
        assert_eq!(row["target"].is_null(), row["met"].is_null(), "{row}");
        assert_eq!(row["rounds"].as_u64(), Some(1));
    }
    assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0, "left behind");
}
