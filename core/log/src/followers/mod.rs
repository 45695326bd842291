//! The names of scans. A *follower* is a program that scans the log under a name, and each name has
//! a file with its position in `followers/`.
//!
//! The follower writes that file, also from another process. The writer of the store reads it
//! before it removes a log file, and lowers it after recovery has cut the log.
//!
//! `slots.rs` has the format, `selection.rs` what a name selects, and `held.rs` the name that a
//! scan holds.

mod held;
mod selection;
mod slots;

use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

pub(crate) use held::{HeldName, HeldNames};
pub(crate) use selection::{NameSelection, Selected};
use slots::Saved;

use crate::collections::Sort;
use crate::commit_log::{Position, SavedIn, record_before};
use crate::files::codec::is_name;
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Access, Disk, IfExists};
use crate::sys::lock_length;
use crate::types::names::FOLLOWERS_DIRECTORY;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

const MAX_NAME_BYTES: usize = 127;

/// What an operator can do about a name that keeps a log file.
pub(crate) const CATCH_UP_OR_DELETE: &str =
    "let the follower commit, or delete its name with `cairnlog followers --delete`";

/// A name of a scan, as `followers` lists it.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct FollowerInfo {
    /// The name.
    pub name: String,
    /// The only topic that it reads, if it has one.
    pub topic: Option<String>,
    /// What it selects, such as `topic=orders filter=paid`, or `*` for all messages. A long text is
    /// shortened. `None` if its file is damaged, or no scan has opened it since version 0.7.0.
    pub selection: Option<String>,
    /// The physical offset that it has committed. 0 if its file cannot be read.
    pub offset: PhysicalOffset,
    /// The size of the log after that offset, in bytes.
    pub lag_bytes: u64,
    /// Whether a scan holds the name.
    pub is_open: bool,
    /// Why a scan cannot continue at that offset.
    pub problem: Option<Error>,
    /// The same as text.
    #[doc(hidden)]
    pub problem_text: Option<String>,
}

/// What the names of a store say about a part of its log.
#[derive(Debug)]
pub enum FollowerProgress {
    /// The store has no name.
    ByNobody,
    /// Each name has committed all of it.
    Passed,
    /// A name has not.
    Needed(Keeper),
}

/// A name that keeps a part of the log. It is shown as the reason for that.
#[derive(Debug)]
pub struct Keeper {
    name: String,
    /// Why its position is unknown, if it is.
    problem: Option<Error>,
}

impl fmt::Display for Keeper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the follower {} has not committed the oldest log file", self.name)?;
        self.problem.as_ref().map_or(Ok(()), |problem| write!(f, " ({problem})"))
    }
}

/// Reads whether the names have passed the log before a physical offset. A name with a damaged
/// file, or with the position of another log, needs everything.
pub fn followed_before(log: &MappedFileQueue, end: u64) -> Result<FollowerProgress> {
    let mut followed = FollowerProgress::ByNobody;
    for (name, path) in files_of(log)? {
        let has_passed = |position: Position| {
            if position.offset < end {
                Ok(false)
            } else {
                position.check(log, SavedIn::Name(&path), true).map(|()| true)
            }
        };
        match read_position(log.disk(), &path).and_then(|it| it.map(has_passed).transpose()) {
            Ok(None) => {}
            Ok(Some(true)) => followed = FollowerProgress::Passed,
            other => return Ok(FollowerProgress::Needed(Keeper { name, problem: other.err() })),
        }
    }
    Ok(followed)
}

/// The names of a store, in their order.
pub(crate) fn list(log: &MappedFileQueue, look: &dyn Fn()) -> Result<Vec<FollowerInfo>> {
    let mut followers = Vec::new();
    for (name, path) in files_of(log)? {
        let Some(saved) = Saved::read_at(log.disk(), &path).transpose() else { continue };
        // The follower can know more of the log than this process.
        look();
        let selection = saved.as_ref().ok().and_then(|saved| saved.selection.clone());
        let position = saved.map(|saved| saved.position.unwrap_or_default());
        let offset = position.as_ref().map_or(0, |position| position.offset);
        let check = |it: Position| it.check_can_continue(log, SavedIn::Name(&path), false);
        let problem = position.and_then(check).err();
        followers.push(FollowerInfo {
            name,
            topic: selection.as_ref().and_then(NameSelection::topic).map(str::to_owned),
            selection: selection.map(|selection| selection.to_string()),
            offset: PhysicalOffset::new(offset),
            lag_bytes: lag_bytes(log, offset),
            is_open: lock_length(&path, held::LOCKED_BYTE).is_ok_and(|found| found.is_some()),
            problem_text: problem.as_ref().map(Error::to_string),
            problem,
        });
    }
    Ok(followers)
}

/// The lag of each name, without a look at the records of the log. A name whose file cannot be read
/// needs the whole log.
pub(crate) fn lags(log: &MappedFileQueue, look: &dyn Fn()) -> Vec<(String, u64)> {
    let files = files_of(log).unwrap_or_default();
    if !files.is_empty() {
        look();
    }
    let lag_of = |(name, path): (String, PathBuf)| {
        let position = read_position(log.disk(), &path).transpose()?;
        Some((name, lag_bytes(log, position.map_or(0, |position| position.offset))))
    };
    files.into_iter().filter_map(lag_of).collect()
}

fn lag_bytes(log: &MappedFileQueue, offset: u64) -> u64 {
    log.published().saturating_sub(offset.max(log.min_offset()))
}

/// Lowers the names that are after the `end` of a recovered log. If recovery `may_cut_durable`
/// messages, it writes all names, so that a scan that has read these can no longer commit.
pub(crate) fn fit_to_log(log: &MappedFileQueue, end: u64, may_cut_durable: bool) -> Result<()> {
    let fit = |path: &Path| {
        let Some(saved) = Saved::read_at(log.disk(), path)? else { return Ok(()) };
        let Some(mut position) = saved.position.clone() else { return Ok(()) };
        if position.offset > end {
            let at_end = Position::after(end, record_before(log, end).as_ref());
            if at_end.is_newer_than(&position) {
                // Another program has cut the log, and has appended to it. The scan fails.
                return Ok(());
            }
            let path = path.display();
            tracing::warn!(%path, from = position.offset, to = end, "a name follows the cut log");
            position = at_end;
        } else if !may_cut_durable {
            return Ok(());
        }
        let file = log.disk().open(path, Access::Write).or_fail("cannot open", path)?;
        saved.overwrite(&*file, path, position).map(drop)
    };
    // A follower's file must not keep the writer out. Its checksum protects the follower.
    let bear = |error: Error| match error.status() {
        Status::PermissionDenied | Status::Corruption | Status::ForeignFile => {
            tracing::warn!(%error, "the position of a follower cannot be compared with the log");
            Ok(())
        }
        _ => Err(error),
    };
    match files_of(log) {
        Ok(files) => files.iter().try_for_each(|(_, path)| fit(path).or_else(bear)),
        Err(error) => bear(error),
    }
}

/// The names of a store with the bytes of their files, for a backup.
pub fn read_followers(log: &MappedFileQueue) -> Result<Vec<(String, Vec<u8>)>> {
    let mut followers = Vec::new();
    for (name, path) in files_of(log)? {
        let bytes = log.disk().read_whole(&path, slots::FILE_BYTES).if_exists();
        followers.extend(bytes.or_fail("cannot read", &path)?.map(|bytes| (name, bytes)));
    }
    Ok(followers)
}

/// `None` if the name was deleted. A name that is being created needs the whole log.
fn read_position(disk: &dyn Disk, path: &Path) -> Result<Option<Position>> {
    Ok(Saved::read_at(disk, path)?.map(|saved| saved.position.unwrap_or_default()))
}

/// The names in their order, each with its file.
fn files_of(log: &MappedFileQueue) -> Result<Vec<(String, PathBuf)>> {
    let directory = directory_of(log)?;
    let entries = match log.disk().names(&directory) {
        Err(error) if [ErrorKind::NotFound, ErrorKind::NotADirectory].contains(&error.kind()) => {
            Vec::new()
        }
        listed => listed.or_fail("cannot list", &directory)?,
    };
    let names = entries.into_iter().filter_map(|name| name.into_string().ok());
    let is_of_follower = |name: &String| {
        check_name(name).is_ok() && !log.disk().has_directory(&directory.join(name))
    };
    let mut names: Vec<_> = names.filter(is_of_follower).collect();
    names.order_by(String::clone);
    Ok(names.into_iter().map(|name| (name.clone(), directory.join(name))).collect())
}

fn store_of(log: &MappedFileQueue) -> Result<&Path> {
    let unknown = || Error::new(Status::Internal, "the log does not know its store");
    log.store_path.as_deref().ok_or_else(unknown)
}

fn directory_of(log: &MappedFileQueue) -> Result<PathBuf> {
    Ok(store_of(log)?.join(FOLLOWERS_DIRECTORY))
}

fn check_name(name: &str) -> Result<()> {
    if (1..=MAX_NAME_BYTES).contains(&name.len()) && is_name(name) {
        return Ok(());
    }
    let allowed = format!("1 to {MAX_NAME_BYTES} letters, digits, %, -, _ and |");
    Err(Error::new(Status::InvalidArgument, "a scan cannot have this name")
        .expected(allowed, format!("{name:?}")))
}
