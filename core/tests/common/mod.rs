//! Helpers that several test programs share.
#![allow(dead_code, reason = "each program uses a part of them")]

use std::collections::BTreeMap;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cairnlog::StoreOptions;
pub(crate) use cairnlog_log::test_hooks::copy_directory;

/// How long a test waits for something that must happen. Only a hang takes so long.
pub(crate) const LONG: Duration = Duration::from_secs(60);

/// The default options, except that an append does not time out on a slow machine.
pub(crate) fn patient_options() -> StoreOptions {
    let mut options = StoreOptions::default();
    options.sync_flush_timeout_ms = LONG.as_millis() as u64;
    options.page_cache_busy_timeout_ms = LONG.as_millis() as u64;
    options
}

/// Waits until `is_true` returns true. Fails after [`LONG`].
#[track_caller]
pub(crate) fn wait_until(mut is_true: impl FnMut() -> bool) {
    let deadline = Instant::now() + LONG;
    while !is_true() {
        assert!(Instant::now() < deadline, "it did not happen");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Returns a copy of a directory. The copy of an open store is in the state after a kill, except
/// that it has no socket.
pub(crate) fn copy_of(directory: &Path) -> tempfile::TempDir {
    let copy = tempfile::tempdir().unwrap();
    copy_directory(directory, copy.path());
    copy
}

/// Returns the files below a directory with their bytes. Leaves out sockets.
pub(crate) fn files(root: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    fn visit(root: &Path, at: &Path, found: &mut BTreeMap<PathBuf, Vec<u8>>) {
        for entry in std::fs::read_dir(at).unwrap() {
            let entry = entry.unwrap();
            let path = entry.path();
            if path.is_dir() {
                visit(root, &path, found);
            } else if !entry.file_type().unwrap().is_socket() {
                let name = path.strip_prefix(root).unwrap().to_path_buf();
                found.insert(name, std::fs::read(path).unwrap());
            }
        }
    }
    let mut found = BTreeMap::new();
    visit(root, root, &mut found);
    found
}

/// Returns the directory and the manifest of each store that RocketMQ wrote.
pub(crate) fn fixtures() -> Vec<(PathBuf, serde_json::Value)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fixtures");
    let mut found = Vec::new();
    for entry in std::fs::read_dir(root).unwrap() {
        let path = entry.unwrap().path();
        if let Ok(text) = std::fs::read_to_string(path.join("manifest.json")) {
            found.push((path, serde_json::from_str(&text).unwrap()));
        }
    }
    assert!(found.len() >= 11, "{} fixtures", found.len());
    found
}

/// The message as the copy of a record from another store, which can have any property.
pub(crate) fn as_record(message: cairnlog::Message<'_>) -> cairnlog::Message<'_> {
    let born_host = "10.0.0.1:4711".parse().ok();
    cairnlog::Message { born_timestamp_ms: Some(7), born_host, ..message }
}
