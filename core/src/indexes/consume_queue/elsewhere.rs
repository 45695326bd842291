//! RocketMQ stores whose data cairnlog cannot use. Their queues or group offsets are in RocksDB
//! (`storeType=defaultRocksDB`, `configManagerVersion=V2`), or their log belongs to a DLedger group
//! (`enableDLegerCommitLog`).

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use cairnlog_log::internals::refuse_dledger;

use super::{for_each_queue, list};
use crate::files::codec::QueueKind;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Disk, IfExists};
use crate::types::names::CONFIG_DIRECTORY;
use crate::types::status::Status;

/// Every RocksDB database has this file.
const DATABASE_FILE: &str = "CURRENT";
/// The databases in `config/` that may contain group offsets.
const OFFSET_DATABASES: [&str; 2] = ["consumerOffsets", "rdb"];
const OFFSET_FILE: &str = "consumerOffset.json";

/// The RocksDB database with the store's queues, if there are no queue files beside it. With
/// `rocksdbCQDoubleWriteEnable`, RocketMQ writes both, and the files are complete.
pub(super) fn queue_database(disk: &dyn Disk, store_path: &Path) -> Result<Option<PathBuf>> {
    let root = store_path.join(QueueKind::Simple.directory());
    if !is_database(disk, &root)? {
        return Ok(None);
    }
    let mut has_files = false;
    for_each_queue(
        disk,
        &root,
        |_| true,
        |_, _, directory| {
            has_files = has_files || !list(disk, directory)?.is_empty();
            Ok(())
        },
    )?;
    Ok((!has_files).then_some(root))
}

/// The RocksDB database with the group offsets, unless the JSON file with offsets is newer.
fn offset_database(disk: &dyn Disk, store_path: &Path) -> Result<Option<PathBuf>> {
    let config = store_path.join(CONFIG_DIRECTORY);
    for name in OFFSET_DATABASES {
        let database = config.join(name);
        if is_database(disk, &database)? {
            let file = modified(disk, &config.join(OFFSET_FILE))?;
            let mut newest = None;
            for entry in list(disk, &database)? {
                newest = newest.max(modified(disk, &database.join(entry.name))?);
            }
            if file.is_none() || newest > file {
                return Ok(Some(database));
            }
        }
    }
    Ok(None)
}

/// Fails if the store is one of these. If cairnlog wrote to it, the store would get a second log or
/// a second set of queues, or all groups would start again from the beginning.
pub(super) fn refuse(disk: &dyn Disk, store_path: &Path) -> Result<()> {
    let refused = |what, path, advice| {
        Err(Error::new(Status::ForeignFile, what).at_path(path).advise(advice))
    };
    refuse_dledger(disk, store_path, None)?;
    if let Some(database) = offset_database(disk, store_path)? {
        let what = "the offsets of the consumer groups are in RocksDB, which cairnlog cannot use";
        let advice = "readers can read the log; to write, export the offsets to \
                      config/consumerOffset.json with RocketMQ's `mqadmin rocksDBConfigToJson`, \
                      and move this directory elsewhere";
        return refused(what, database, advice);
    }
    if let Some(database) = queue_database(disk, store_path)? {
        let what = "the queues are in RocksDB, which cairnlog cannot use";
        let advice = "readers can read the log; to write, first move this directory elsewhere, and \
                      cairnlog builds the queues from the log";
        return refused(what, database, advice);
    }
    Ok(())
}

/// The error for a reader that looks for a queue when the queues are in RocksDB.
pub(super) fn queues_are_in(database: &Path) -> Error {
    let what = "the queues are in RocksDB, which cairnlog cannot read";
    Error::new(Status::ForeignFile, what).at_path(database).advise("read the log instead")
}

fn is_database(disk: &dyn Disk, directory: &Path) -> Result<bool> {
    let path = directory.join(DATABASE_FILE);
    let found = disk.find(&path).or_fail("cannot look at", path)?;
    Ok(found.is_some_and(|entry| entry.is_file))
}

/// When a file was last written. `None` if it does not exist.
fn modified(disk: &dyn Disk, path: &Path) -> Result<Option<SystemTime>> {
    disk.modified(path).if_exists().or_fail("cannot look at", path)
}
