//! Recognizes the log of a DLedger group (`enableDLegerCommitLog`), which has another format.

use std::path::{Path, PathBuf};

use crate::runtime::error::{Error, Result};
use crate::sys::disk::{Access, Disk};
use crate::types::status::Status;

/// Fails if the log of a store is that of a DLedger group. `first` is the first log file that the
/// options name, and the physical offset at which it begins.
pub fn refuse_dledger(
    disk: &dyn Disk,
    store_path: &Path,
    first: Option<(&Path, u64)>,
) -> Result<()> {
    let log = match first {
        Some((path, start)) => is_of_dledger(disk, path, start).then(|| path.to_owned()),
        None => dledger_log(disk, store_path),
    };
    let Some(log) = log else { return Ok(()) };
    let what = "the log is that of a DLedger group, which cairnlog cannot use";
    let error = Error::new(Status::ForeignFile, what).at_path(log);
    Err(error.advise("consume its messages from RocketMQ's broker"))
}

/// The directory with the log of a DLedger group. By default it is `dledger-<member>/data`.
fn dledger_log(disk: &dyn Disk, store_path: &Path) -> Option<PathBuf> {
    // Other entries may be links or pipes of other programs, so this needs only names.
    let names = disk.names(store_path).unwrap_or_default().into_iter();
    let members = names.filter(|name| name.as_encoded_bytes().starts_with(b"dledger-"));
    let mut logs = members.map(|member| store_path.join(member).join("data"));
    logs.find(|log| disk.list(log).is_ok_and(|files| !files.is_empty()))
}

/// Whether a log file begins with an entry of DLedger. This has a type (1 or 2), its size, its
/// index and term, and its position. A record of RocketMQ begins with its size, which is larger.
fn is_of_dledger(disk: &dyn Disk, path: &Path, start: u64) -> bool {
    let mut head = [0; 32];
    let read = disk.open(path, Access::Read).and_then(|file| file.read_full_at(&mut head, 0));
    let position = head.last_chunk().copied().map(u64::from_be_bytes);
    read.is_ok() && matches!(head[..4], [0, 0, 0, 1 | 2]) && position == Some(start)
}
