//! One state file. It is loaded from the file or its `.bak`, and replaced so that no crash loses
//! both.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value};

use super::json;
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::crc;
use crate::sys::disk::{Access, Disk, IfExists};
use crate::types::names::CHECKPOINT_FILE;
use crate::types::status::Status;

/// The size limit for reading and writing a file. Without one, a damaged file could take all
/// memory.
pub const MAX_STATE_FILE_BYTES: usize = 256 << 20;

/// How long a file may be missing while another process replaces it.
const BETWEEN_RENAMES: Duration = Duration::from_millis(5);
/// The suffix of the file with the additions since the last write.
const ADDITIONS: &str = ".new";
/// Advice for a damaged file without an older copy.
const RESTORE: &str =
    "restore it from a backup, or remove it and its .bak file to begin without it";
/// Added to the error of a missing or damaged file that has an older copy.
const OLDER_COPY: &str = "the older copy in its .bak file is used";

#[derive(Debug)]
pub struct StateFile {
    pub disk: Arc<dyn Disk>,
    pub path: PathBuf,
    /// Whether the file is readable. Then it becomes the `.bak` when it is replaced.
    good: bool,
    /// Whether the directory exists and is synced.
    directory_made: bool,
    /// Why the `.bak` was read instead of the file.
    damage: Option<Error>,
    /// Names the content that was last read or written. Zero without a file.
    pub mark: u64,
}

/// The result of reading one file.
enum FileContent<T> {
    Missing,
    /// The file is empty. The error says so.
    Blank(Error),
    /// With its mark ([`mark_of`]).
    Content(T, u64),
    Damaged(Error),
}

impl<T> FileContent<T> {
    /// The error of a file that exists but has no content.
    fn damage(self) -> Option<Error> {
        match self {
            Self::Blank(error) | Self::Damaged(error) => Some(error),
            Self::Missing | Self::Content(..) => None,
        }
    }
}

impl StateFile {
    pub(super) fn unread(disk: Arc<dyn Disk>, path: PathBuf) -> Self {
        Self { disk, path, good: false, directory_made: false, damage: None, mark: 0 }
    }

    /// Loads the file, or its `.bak` if the file is missing, blank or damaged. `None` if neither
    /// exists. In a store without a log, a blank file counts as missing.
    ///
    /// # Errors
    ///
    /// - [`Status::Corruption`]: the file is blank or damaged, and has no good `.bak`.
    /// - [`Status::Io`], [`Status::PermissionDenied`]: a file cannot be read. The `.bak` does not
    ///   replace such a file.
    pub fn load<T>(
        disk: Arc<dyn Disk>,
        path: PathBuf,
        decode: impl Fn(Map<String, Value>) -> std::result::Result<T, String>,
    ) -> Result<(Self, Option<T>)> {
        let mut file = Self::unread(disk, path);
        let mut main = find(&*file.disk, &file.path, &decode)?;
        let is_there = |path: &Path| file.disk.find(path).is_ok_and(|found| found.is_some());
        if matches!(main, FileContent::Missing) {
            // Another process may have renamed the old file and not yet the new one. If there is no
            // `.bak` either, it has the new one in place and replaces it again.
            if is_there(&file.beside(".bak")) {
                std::thread::sleep(BETWEEN_RENAMES);
            }
            main = find(&*file.disk, &file.path, &decode)?;
        }
        if let FileContent::Content(content, mark) = main {
            file.good = true;
            file.mark = mark;
            return Ok((file, Some(content)));
        }
        let damage = match (main, find(&*file.disk, &file.beside(".bak"), &decode)?) {
            (main, FileContent::Content(content, mark)) => {
                file.mark = mark;
                let missing = || Error::new(Status::PathNotFound, "missing").at_path(&file.path);
                let damage = main.damage().unwrap_or_else(missing).advise(OLDER_COPY);
                tracing::warn!("{damage}");
                file.damage = Some(damage);
                return Ok((file, Some(content)));
            }
            (FileContent::Missing, FileContent::Damaged(error)) => Some(error),
            (FileContent::Blank(_), _) if !file.is_beside_log() => None,
            (main, _) => main.damage(),
        };
        damage.map_or(Ok((file, None)), |error| Err(error.advise(RESTORE)))
    }

    /// Whether the store has a log. Such a store must have had content in its state files.
    fn is_beside_log(&self) -> bool {
        self.path.ancestors().nth(2).is_some_and(|store| {
            let has_checkpoint = self.disk.find(&store.join(CHECKPOINT_FILE));
            let log_files = self.disk.list(&store.join("commitlog"));
            has_checkpoint.is_ok_and(|found| found.is_some())
                || log_files.is_ok_and(|files| !files.is_empty())
        })
    }

    /// Whether the file was removed after it was read or written.
    pub fn is_lost(&self) -> bool {
        let had_content = self.good || self.damage.is_some();
        had_content && self.disk.find(&self.path).is_ok_and(|found| found.is_none())
    }

    /// Whether the file got another content after it was read.
    pub fn is_replaced(&self) -> bool {
        let bytes = self.disk.read_whole(&self.path, MAX_STATE_FILE_BYTES);
        self.damage.is_none() && bytes.is_ok_and(|bytes| mark_of(&bytes) != self.mark)
    }

    /// The error for which the `.bak` was read instead of the file.
    pub fn damage(&self) -> Option<&Error> {
        self.damage.as_ref()
    }

    /// Replaces the content of the file and syncs it. The old content stays as `.bak`. Before
    /// that, `announce` gets the mark of the new content.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the content is too large to be read again.
    /// - [`Status::Io`], [`Status::DiskFull`], [`Status::PermissionDenied`]: a system call failed.
    ///   The file or its `.bak` has the old or the new content.
    pub fn write(&mut self, fields: Map<String, Value>, announce: impl FnOnce(u64)) -> Result<()> {
        let bytes = json::encode(fields)
            .map_err(|error| Error::new(Status::Internal, error).at_path(&self.path))?;
        let values = std::str::from_utf8(&bytes).map_or(usize::MAX, json::count_values);
        if bytes.len() > MAX_STATE_FILE_BYTES || values > json::MAX_VALUES {
            let what = "the state is too large for its file";
            return Err(Error::new(Status::InvalidArgument, what).at_path(&self.path).expected(
                format!("at most {MAX_STATE_FILE_BYTES} bytes and {} values", json::MAX_VALUES),
                format!("{} bytes and {values} values", bytes.len()),
            ));
        }
        let temporary = self.beside(".tmp");
        let mark = mark_of(&bytes);
        announce(mark);
        self.replace(&temporary, &bytes).map_err(|source| {
            // The disk may be full, and this file is not needed. An error of this call is ignored,
            // because the first error says what went wrong.
            let _ = self.disk.remove(&temporary);
            Error::io("cannot write", source).at_path(&self.path)
        })?;
        self.mark = mark;
        Ok(())
    }

    fn replace(&mut self, temporary: &Path, bytes: &[u8]) -> io::Result<()> {
        self.make_directory()?;
        // A crash may have left a temporary file.
        let create = || {
            self.disk.remove(temporary).if_exists()?;
            self.disk.create_with(temporary, bytes)
        };
        match create() {
            // The older copy is about to be replaced. A store that is full must still open.
            Err(error) if error.kind() == io::ErrorKind::StorageFull && self.remove_backup() => {
                create()?
            }
            created => created?,
        };
        if self.good {
            self.keep_as_backup()?;
        } else {
            self.set_damaged_aside()?;
        }
        self.disk.rename(temporary, &self.path)?;
        self.good = true;
        self.disk.sync_parent(&self.path)?;
        self.disk.remove(&self.beside(ADDITIONS)).if_exists().map(|_| ())
    }

    /// Removes the `.bak` if the file itself is intact. Returns whether it has.
    fn remove_backup(&self) -> bool {
        let bytes = self.disk.read_whole(&self.path, MAX_STATE_FILE_BYTES);
        self.good
            && bytes.is_ok_and(|bytes| mark_of(&bytes) == self.mark)
            && self.disk.sync_parent(&self.path).is_ok()
            && self.disk.remove(&self.beside(".bak")).is_ok()
    }

    /// Saves fields durably that the next [`Self::write`] will contain.
    pub fn add(&mut self, fields: Map<String, Value>) -> Result<()> {
        let path = self.beside(ADDITIONS);
        // The line end comes first, because a crash may have left a part of a line.
        let line = format!("\n{}", Value::Object(fields));
        self.add_line(&path, line.as_bytes()).or_fail("cannot write", &path)
    }

    fn add_line(&mut self, path: &Path, line: &[u8]) -> io::Result<()> {
        let Some(file) = self.disk.open(path, Access::Write).if_exists()? else {
            self.make_directory()?;
            self.disk.create_with(path, line)?;
            return self.disk.sync_parent(path);
        };
        file.write_all_at(line, file.length()?.unwrap_or_default())?;
        file.sync_data()
    }

    /// Makes the current file the `.bak`.
    ///
    /// If the file system has hard links, the file gets a second name. So it is never missing, and
    /// the new file can take over its owner and mode. Otherwise the file is renamed. Until the new
    /// file is in its place, there is only the `.bak`, which [`Self::load`] reads.
    fn keep_as_backup(&self) -> io::Result<()> {
        let backup = self.beside(".bak");
        // If this fails, the older `.bak` stays, and it is complete.
        let _ = self.disk.remove(&backup);
        let kept = self.disk.link(&self.path, &backup);
        kept.or_else(|_| self.disk.rename(&self.path, &backup)).if_exists().map(|_| ())
    }

    /// Renames a damaged file to a free name, so that the user can repair it. The `.bak` stays.
    fn set_damaged_aside(&self) -> io::Result<()> {
        if self.disk.find(&self.path)?.is_none_or(|found| found.size_bytes == 0) {
            return Ok(());
        }
        let mut aside = self.beside(".damaged");
        let mut number = 2;
        while self.disk.find(&aside)?.is_some() {
            aside = self.beside(&format!(".damaged.{number}"));
            number += 1;
        }
        self.disk.rename(&self.path, &aside)
    }

    fn make_directory(&mut self) -> io::Result<()> {
        let is_made = |path: &Path| self.directory_made && self.disk.has_directory(path);
        if let Some(directory) = self.path.parent().filter(|directory| !is_made(directory)) {
            self.disk.create_directory(directory)?;
            self.disk.sync_parent(directory)?;
        }
        self.directory_made = true;
        Ok(())
    }

    fn beside(&self, suffix: &str) -> PathBuf {
        beside(&self.path, suffix)
    }
}

/// What was saved since the file at `path` was written ([`StateFile::add`]). Leaves out a line that
/// a crash has cut.
pub fn additions<T>(
    disk: &dyn Disk,
    path: &Path,
    decode: impl Fn(Map<String, Value>) -> std::result::Result<T, String>,
) -> Result<Vec<T>> {
    let path = beside(path, ADDITIONS);
    let bytes = disk.read_whole(&path, MAX_STATE_FILE_BYTES).if_exists();
    let bytes = bytes.or_fail("cannot read", &path)?.unwrap_or_default();
    if bytes.len() > MAX_STATE_FILE_BYTES {
        let what =
            format!("the state cannot be read: it has more than {MAX_STATE_FILE_BYTES} bytes");
        return Err(Error::new(Status::Corruption, what).at_path(path));
    }
    let mut additions = Vec::new();
    for line in bytes.split(|byte| *byte == b'\n') {
        let fields = json::parse(line).transpose();
        match fields.map(|fields| fields.and_then(&decode)) {
            Some(Ok(addition)) => additions.push(addition),
            Some(Err(error)) => {
                tracing::warn!(path = %path.display(), error, "an incomplete line is left out");
            }
            None => {}
        }
    }
    Ok(additions)
}

fn find<T>(
    disk: &dyn Disk,
    path: &Path,
    decode: impl Fn(Map<String, Value>) -> std::result::Result<T, String>,
) -> Result<FileContent<T>> {
    let unreadable = |what: String| {
        let what = format!("the state cannot be read: {what}");
        Error::new(Status::Corruption, what).at_path(path)
    };
    let bytes = disk.read_whole(path, MAX_STATE_FILE_BYTES).if_exists();
    let Some(bytes) = bytes.or_fail("cannot read", path)? else { return Ok(FileContent::Missing) };
    if bytes.len() > MAX_STATE_FILE_BYTES {
        let what = format!("it has more than {MAX_STATE_FILE_BYTES} bytes");
        return Ok(FileContent::Damaged(unreadable(what)));
    }
    Ok(match json::parse(&bytes) {
        Ok(None) => FileContent::Blank(unreadable("it is empty".to_owned())),
        Ok(Some(fields)) => match decode(fields) {
            Ok(content) => FileContent::Content(content, mark_of(&bytes)),
            Err(error) => FileContent::Damaged(unreadable(error)),
        },
        Err(error) => FileContent::Damaged(unreadable(error)),
    })
}

/// The path of a file beside this one, whose name is longer by `suffix`.
pub fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    name.into()
}

/// Names the content of a state file.
pub fn mark_of(bytes: &[u8]) -> u64 {
    (bytes.len() as u64) << 32 | u64::from(crc::sum(bytes))
}
