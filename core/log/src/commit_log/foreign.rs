//! Recognizes a directory that belongs to another program.
//!
//! Some names of a store's files are ordinary words, such as `checkpoint`, `metrics` and `abort`.
//! Opening a store replaces or deletes these files, so it must not begin in a directory where
//! another program has its own. A store stays usable with damaged files, because its other files
//! show whose directory it is.

use std::path::{Path, PathBuf};

use super::next_offsets;
use crate::checkpoint::Checkpoint;
use crate::files::lock::{ABORT_FILE, LOCK_CONTENT, LOCK_FILE};
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics;
use crate::sys::disk::{Disk, Entry};
use crate::types::names::{CHECKPOINT_FILE, INDEX_DIRECTORY};
use crate::types::status::Status;

/// How much of a file is read to recognize it. More than a checkpoint has.
const HEAD_BYTES: usize = 64 * 1024;
/// The length of the names that RocketMQ and cairnlog give to index files.
const INDEX_NAME_BYTES: usize = 17;
/// Directories that only a store has.
const LOG_AND_QUEUES: [&str; 3] = ["commitlog", "consumequeue", "batchconsumequeue"];

/// A file of a store's directory.
struct Known {
    name: &'static str,
    /// Whether the content is that of a store.
    is_ours: fn(&[u8]) -> bool,
    /// Whether RocketMQ has such a file, too.
    is_of_rocketmq: bool,
}

const fn known(name: &'static str, is_ours: fn(&[u8]) -> bool, is_of_rocketmq: bool) -> Known {
    Known { name, is_ours, is_of_rocketmq }
}

/// The files that a store creates, replaces or deletes. The caller has already looked for a valid
/// checkpoint.
const FILES: [Known; 11] = [
    known(LOCK_FILE, is_lock, true),
    known(CHECKPOINT_FILE, |_| false, true),
    known(ABORT_FILE, is_abort, true),
    known("abort.tmp", is_abort, false),
    known("metrics", metrics::is_metrics, false),
    known("topicqueuetable", next_offsets::is_saved_offsets, false),
    known("replication", |content| has(content, &["role"]), false),
    known("replication.tmp", |content| has(content, &["role"]), false),
    known("config/consumerOffset.json", is_state, true),
    known("config/delayOffset.json", is_state, true),
    known("config/topics.json", is_state, true),
];

fn is_lock(content: &[u8]) -> bool {
    matches!(content.strip_prefix(LOCK_CONTENT), Some(b"" | b"k" | b"\0"))
}

/// The file has the id of the process that opened the store. If the disk was full, it is a second
/// name of `lock`.
fn is_abort(content: &[u8]) -> bool {
    let is_number = !content.is_empty() && content.iter().all(u8::is_ascii_digit);
    is_number || is_lock(content)
}

fn is_state(content: &[u8]) -> bool {
    has(content, &["offsetTable", "topicConfigTable", "dataVersion"])
}

/// Whether JSON has one of these fields.
fn has(json: &[u8], fields: &[&str]) -> bool {
    let text = String::from_utf8_lossy(json);
    fields.iter().any(|field| text.contains(&format!("\"{field}\"")))
}

/// Fails if the directory has a file that a store would replace or delete, but that belongs to
/// another program. `checkpoint` is that of the store, if it has a valid one.
///
/// In the directory of a store, every file with a known name counts as its own, whatever its
/// content is. Only RocketMQ's stores can have foreign files with the names that cairnlog adds.
pub(crate) fn check_owner(
    disk: &dyn Disk,
    store_path: &Path,
    checkpoint: Option<&Checkpoint>,
) -> Result<()> {
    if checkpoint.is_some_and(|checkpoint| checkpoint.notes.is_some()) {
        return Ok(());
    }
    // Leaves out files that cannot be read. If the store needs one, opening fails there.
    let content = |file: &Known| disk.read_whole(&store_path.join(file.name), HEAD_BYTES).ok();
    let files: Vec<_> = FILES.iter().filter_map(|file| Some((file, content(file)?))).collect();
    let is_rocketmqs = checkpoint.is_some();
    let is_store = is_rocketmqs
        || files.iter().any(|(file, content)| (file.is_ours)(content))
        || LOG_AND_QUEUES.iter().any(|name| disk.has_directory(&store_path.join(name)));
    let is_foreign = |(file, content): &&(&Known, Vec<u8>)| {
        if is_rocketmqs {
            !file.is_of_rocketmq && !content.is_empty() && !(file.is_ours)(content)
        } else {
            // Programs that take turns may lock an empty file of this name, also around the store.
            !is_store && (file.name != LOCK_FILE || !content.is_empty())
        }
    };
    let foreign = files.iter().find(is_foreign).map(|(file, _)| store_path.join(file.name));
    match foreign.or_else(|| if is_store { None } else { foreign_index_file(disk, store_path) }) {
        Some(path) => {
            let what = "the file belongs to another program, and a store would replace it";
            let error = Error::new(Status::ForeignFile, what).at_path(path);
            Err(error.advise("give the store a directory of its own"))
        }
        None => Ok(()),
    }
}

/// A file that a store would take for a damaged part of its key index.
fn foreign_index_file(disk: &dyn Disk, store_path: &Path) -> Option<PathBuf> {
    let directory = store_path.join(INDEX_DIRECTORY);
    let entries = disk.list(&directory).ok()?;
    let is_foreign = |entry: &&Entry| {
        let name = entry.name.as_encoded_bytes();
        entry.is_file && name.iter().all(u8::is_ascii_digit) && name.len() != INDEX_NAME_BYTES
    };
    entries.iter().find(is_foreign).map(|entry| directory.join(&entry.name))
}
