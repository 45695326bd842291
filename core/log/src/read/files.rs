//! Finds the log files that another process has added, removed or replaced.
//!
//! A reader looks at them when the readable end reaches the end of the last known file, when the
//! writer shows records that the known files lack, and about once per second. It looks up the files
//! at both ends of the log by their names. Only if that leaves a doubt does it list all of them.
//!
//! If the log was removed or replaced for three seconds, all calls fail. A copy of the same log,
//! such as a restored backup, is followed. If the reader cannot get the next file, calls wait for
//! as long, and then fail until it can.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::WatchedLog;
use crate::checkpoint;
use crate::commit_log::ScanEnd;
use crate::files::mapped::{FoundFile, MappedFile, find_file, list_files};
use crate::runtime::error::{Error, Result};
use crate::sys::disk::Access;
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// How long the files on disk may be unusable or belong to another log, for example while a backup
/// is being copied to their place.
const PATIENCE: Duration = Duration::from_secs(3);
/// How many of the last readable bytes are compared to tell one log from another.
const COMPARED_BYTES: u64 = 4096;

/// How the files on disk compare with the followed ones.
enum Compared {
    Same,
    /// Other files, which have everything that was read so far. New records are only in them.
    Copy,
    Other,
}

/// Whether a reader has read all known files, and cannot get the next one.
#[derive(Debug, Default)]
pub(super) struct NextFile {
    is_lacking: AtomicBool,
    /// Since when, and why the last attempt has failed.
    cause: Mutex<Option<(Instant, Error)>>,
}

impl WatchedLog {
    /// Updates the known files, if the last look is older than `interval`. If the files cannot be
    /// listed or mapped at the moment, or belong to another log, the known ones stay. Returns
    /// whether it has updated them.
    pub(super) fn list(&self, listed: &mut Instant, interval: Duration) -> bool {
        if listed.elapsed() < interval || self.is_closed() || self.has_fixed_files {
            return false;
        }
        *listed = Instant::now();
        self.durable.note_listing(*listed);
        let error = self.take_in_files().err();
        let is_updated = error.is_none();
        if let Some(error) = &error {
            tracing::debug!(%error, "the log's files could not be looked at");
        }
        let error = error.filter(|_| self.has_read_all_files());
        let mut cause = self.next_file.cause.lock();
        *cause = error.map(|error| (cause.as_ref().map_or(*listed, |(since, _)| *since), error));
        self.next_file.is_lacking.store(cause.is_some(), Ordering::Relaxed);
        is_updated
    }

    #[inline]
    pub(super) fn lacks_next_file(&self) -> bool {
        self.next_file.is_lacking.load(Ordering::Relaxed) && self.has_read_all_files()
    }

    fn has_read_all_files(&self) -> bool {
        self.log.committed().get() >= self.log.extent().end
    }

    /// Whether the reader lacks the next file, and has not given up.
    pub(super) fn awaits_next_file(&self) -> bool {
        self.lacks_next_file() && self.lasting_failure().is_none() && self.failure.get().is_none()
    }

    /// Like [`ScanEnd::check`], for a call that blocks. That must not take the end of the known
    /// files for that of the log.
    #[inline(always)]
    pub(super) fn check_after_wait_for_file(&self) -> Result<()> {
        if self.next_file.is_lacking.load(Ordering::Relaxed) || self.failure.get().is_some() {
            return self.wait_for_next_file();
        }
        Ok(())
    }

    #[cold]
    fn wait_for_next_file(&self) -> Result<()> {
        self.wait(None, &|| !self.awaits_next_file());
        self.check()
    }

    /// Fails if the reader has lacked the next file for too long, and still cannot get it.
    #[inline]
    pub(super) fn check_has_next_file(&self) -> Result<()> {
        if !self.lacks_next_file() || self.lasting_failure().is_none() {
            return Ok(());
        }
        self.update_end();
        self.lasting_failure().map_or(Ok(()), Err)
    }

    #[cold]
    fn lasting_failure(&self) -> Option<Error> {
        let cause = self.next_file.cause.lock();
        let (_, error) = cause.as_ref().filter(|(since, _)| since.elapsed() > PATIENCE)?;
        Some(error.clone())
    }

    /// Call this after a listing, because the writer records a removal before it.
    pub(crate) fn read_removed_ends(&self) {
        if let Ok(Some(known)) = checkpoint::read(self.log.disk(), &self.store_path) {
            self.log.set_removed_ends(known.removed_ends());
        }
    }

    /// Compares the files on disk with the mapped ones. Another directory may have replaced the
    /// store, or a copy may have replaced a file. So this compares the last bytes that were read,
    /// and whether a record follows them.
    fn compare(&self, found: &[FoundFile]) -> Result<Compared> {
        let size = self.log.file_size_bytes();
        let end = self.log.committed().get();
        if found.iter().any(|file| file.size_bytes != size) {
            return Ok(Compared::Other);
        }
        let Some(known) = end.checked_sub(1).and_then(|last| self.log.find(last)) else {
            return Ok(Compared::Same);
        };
        let start = known.start();
        let Some(file) = found.iter().find(|file| file.start == start) else {
            // Retention may have removed it.
            let removed = found.first().is_some_and(|first| first.start > start);
            return Ok(if removed { Compared::Same } else { Compared::Other });
        };
        let from = end.saturating_sub(COMPARED_BYTES).max(start);
        let mut bytes = vec![0; usize::try_from(end - from).unwrap_or(0) + size_of::<u32>()];
        let opened = self.log.disk().open(&file.path, Access::Read);
        let read = opened.and_then(|opened| opened.read_full_at(&mut bytes, from - start));
        read.map_err(|source| Error::io("cannot read", source).at_path(&file.path))?;
        let (last, next) = bytes.split_at(bytes.len() - size_of::<u32>());
        if self.log.pin(from).is_none_or(|pin| !pin.bytes().starts_with(last)) {
            return Ok(Compared::Other);
        }
        let follows = next.iter().any(|byte| *byte != 0) && end < known.end();
        // The mapped file is read second, so that a record that is stored meanwhile is in both. If
        // only the mapped file has data here, a crash left it, and the files count as the same.
        let is_copy = follows && self.log.size_stored_at(end).to_be_bytes() != next;
        Ok(if is_copy { Compared::Copy } else { Compared::Same })
    }

    pub(super) fn take_in_files(&self) -> Result<()> {
        if !self.take_in_ends()? {
            self.take_in_all()?;
        }
        *self.exchanged.lock() = None;
        Ok(())
    }

    /// Takes in the files that a writer has added and removed, at a cost that does not depend on
    /// the others. Returns false if anything else may have happened.
    pub(super) fn take_in_ends(&self) -> Result<bool> {
        let size = self.log.file_size_bytes();
        let end = self.log.committed().get();
        let Some(newest) = end.checked_sub(1).and_then(|last| self.log.find(last)) else {
            return Ok(false);
        };
        let find = |start| find_file(self.log.disk(), &self.paths, start);
        let mut found = Vec::new();
        while let Some(file) = find(newest.start() + found.len() as u64 * size)? {
            found.push(file);
        }
        // Only a listing shows whether the next file is lost, or does not exist yet.
        let needed = if end == newest.end() { 2 } else { 1 };
        if found.len() < needed || !matches!(self.compare(&found)?, Compared::Same) {
            return Ok(false);
        }
        let oldest = self.log.min_offset();
        if oldest >= size && find(oldest - size)?.is_some() {
            return Ok(false);
        }
        let mut first = oldest;
        while first < newest.start() && find(first)?.is_none() {
            first += size;
        }
        // The writer can have made a file again that had no record.
        let later = found[1..].iter().map(|file| self.log.open_file(file).map(Arc::new));
        let later = later.collect::<Result<_>>()?;
        if first > oldest {
            self.read_removed_ends();
        }
        self.log.keep_files(first..newest.end(), later);
        Ok(true)
    }

    fn take_in_all(&self) -> Result<()> {
        let found = list_files(self.log.disk(), &self.paths)?;
        if let Some(first) = found.first()
            && self.log.last().is_none()
        {
            // The reader was opened before the log had a file.
            self.log.set_file_size(first.size_bytes);
        }
        let is_copy = match self.compare(&found)? {
            Compared::Same => false,
            Compared::Copy => true,
            Compared::Other => return Err(self.note_exchange()),
        };
        let Some(first) = found.first() else {
            return Ok(());
        };
        if is_copy {
            self.writer.lock().take();
        }
        let end = self.log.committed().get();
        let mut files = Vec::with_capacity(found.len());
        for file in &found {
            let is_same = |known: &Arc<MappedFile>| !is_copy && known.start() < end;
            files.push(match self.log.find(file.start).filter(is_same) {
                Some(known) => known,
                None => Arc::new(self.log.open_file(file)?),
            });
        }
        if first.start != self.log.min_offset() {
            self.read_removed_ends();
        }
        self.log.keep_files(0..0, files);
        // If all known files were removed, the log continues at the first new one.
        self.log.follow_to(first.start);
        Ok(())
    }

    /// Call this if the files on disk belong to another log.
    fn note_exchange(&self) -> Error {
        let what = "the log that the reader follows was removed or replaced";
        let directory = self.paths.writable().first().cloned().unwrap_or_default();
        let error = Error::new(Status::Corruption, what).at_path(directory);
        let error = error.advise("open the reader again");
        if self.exchanged.lock().get_or_insert_with(Instant::now).elapsed() > PATIENCE {
            let _ = self.failure.set(error.clone());
        }
        error
    }
}
