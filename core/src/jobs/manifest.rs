//! The file `jobtable/manifest`: the runs of the job table, and the part of the log that they have.

use std::path::{Path, PathBuf};

use super::table::{QueuedRecord, Summary, TableSnapshot, Topics};
use crate::files::config::file::MAX_STATE_FILE_BYTES;
use crate::files::mapped::MappedFileQueue;
use crate::indexes::sorted_set::RunId;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::crc;
use crate::sys::disk::{Disk, IfExists};
use crate::types::status::Status;

const FILE: &str = "manifest";
/// The file has these letters, a CRC of the rest, and then a JSON list: [`Fields`], and two items
/// about delay levels.
const LETTERS: &[u8] = b"CAIRNJT2";
/// The letters of a file that has only [`Fields`], as versions up to 0.6.0 write it.
const WITHOUT_LEVELS: &[u8] = b"CAIRNJT1";
/// So many bytes before the position tell the log from another one.
const COMPARED_BYTES: u64 = 4096;

/// Position, CRC of the log before it, last change, end for the clock, the newest record of the
/// timer, the topics, the runs and the last revocation.
type Fields = (
    u64,
    u32,
    u64,
    u64,
    Option<(u64, u32, u64)>,
    Vec<(u32, String, u64)>,
    Vec<(u64, u64, u64, u32)>,
    u64,
);

pub(super) fn path_in(directory: &Path) -> PathBuf {
    directory.join(FILE)
}

/// The CRC of the bytes before a position, as far as they are in one file.
fn log_crc(log: &MappedFileQueue, position: u64) -> Option<u32> {
    let last = position.checked_sub(1)?;
    let from = (last - last % log.file_size_bytes()).max(position.saturating_sub(COMPARED_BYTES));
    log.pin(from)?.bytes().get(..(position - from) as usize).map(crc::sum)
}

/// Reads the manifest. `None` if there is none, or if all that it knows is deleted from the log.
/// Fails with [`Status::Corruption`] if it is damaged, or belongs to another log.
pub(super) fn read(
    disk: &dyn Disk,
    directory: &Path,
    log: &MappedFileQueue,
) -> Result<Option<(Summary, Vec<RunId>)>> {
    let path = path_in(directory);
    let bytes = disk.read_whole(&path, MAX_STATE_FILE_BYTES).if_exists();
    let Some(bytes) = bytes.or_fail("cannot read", &path)? else { return Ok(None) };
    let wrong = |what| Error::new(Status::Corruption, what).at_path(&path);
    let after = |letters| {
        let (sum, json) = bytes.strip_prefix(letters)?.split_first_chunk()?;
        (u32::from_be_bytes(*sum) == crc::sum(json)).then_some(json)
    };
    let fields: Option<(Fields, u64, bool)> = match after(WITHOUT_LEVELS) {
        Some(json) => serde_json::from_slice(json).ok().map(|fields| (fields, 0, false)),
        None => after(LETTERS).and_then(|json| serde_json::from_slice(json).ok()),
    };
    let (fields, level_change, has_limited_waits) =
        fields.ok_or_else(|| wrong("the file is damaged"))?;
    let (position, sum, last_change, clock_end, newest, counts, runs, last_revocation) = fields;
    if position <= log.min_offset() {
        return Ok(None);
    }
    if log_crc(log, position) != Some(sum) {
        return Err(wrong("the file belongs to another log"));
    }
    let mut topics = Topics::default();
    counts.into_iter().for_each(|(number, topic, count)| topics.set(number, &topic, count));
    let newest = newest.map(|(offset, size_bytes, queue_offset)| QueuedRecord {
        offset,
        size_bytes,
        queue_offset,
    });
    let run =
        |(number, changes, removals, index_crc)| RunId { number, changes, removals, index_crc };
    let summary = Summary {
        position,
        last_change,
        level_change,
        has_limited_waits,
        last_revocation,
        clock_end,
        newest,
        topics,
    };
    Ok(Some((summary, runs.into_iter().map(run).collect())))
}

/// Replaces the manifest. The runs of the snapshot and the log before its position are durable.
pub(super) fn write(
    disk: &dyn Disk,
    directory: &Path,
    log: &MappedFileQueue,
    TableSnapshot { content, summary }: &TableSnapshot,
) -> Result<()> {
    let counts = summary.topics.counts.iter();
    let runs = content.run_ids().into_iter();
    let fields: Fields = (
        summary.position,
        log_crc(log, summary.position).unwrap_or(0),
        summary.last_change,
        summary.clock_end,
        summary.newest.map(|newest| (newest.offset, newest.size_bytes, newest.queue_offset)),
        counts.map(|(number, (topic, count))| (*number, topic.to_string(), *count)).collect(),
        runs.map(|run| (run.number, run.changes, run.removals, run.index_crc)).collect(),
        summary.last_revocation,
    );
    let path = path_in(directory);
    let new = directory.join(format!("{FILE}.new"));
    let replace = || {
        let json = serde_json::to_vec(&(&fields, summary.level_change, summary.has_limited_waits))?;
        disk.remove(&new).if_exists()?;
        disk.create_with(&new, &[LETTERS, &crc::sum(&json).to_be_bytes(), &json].concat())?;
        // If a power failure keeps this name and loses that of a run, the table is rebuilt.
        disk.rename(&new, &path)?;
        disk.sync_directory(directory)
    };
    replace().or_fail("cannot write", &path)
}
