//! Reserves disk space ahead of the appends, and gives it back. The account of the disk's space
//! says how much the disk allows.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{AllocateMappedFileService, Allocator};
use crate::files::mapped::MappedFile;
use crate::files::mapped::write_policy::LARGE_FOLIO_BYTES;
use crate::files::space::LEAST_KEPT_BYTES;
use crate::runtime::error::{OrFail, Result};
use crate::sys::MAX_RESERVED_AT_ONCE;
use crate::sys::region::PAGE_BYTES;
use crate::types::status::Status;

/// Before it creates the next file, the service reserves this many times the space that the current
/// file already uses.
const RESERVED_BEFORE_A_FILE: u64 = 4;
/// Except in a burst, it reserves at most this many times `reserve_ahead_bytes` in a file.
const MAX_RESERVED_TIMES: u64 = 4;
/// A file system in memory locks the file while it takes the pages. It gets steps of this size.
const MEMORY_STEP_BYTES: u64 = 1 << 20;

/// A reserve that grows begins with this size. It then has [`GROWTH`] times the bytes that were
/// appended since the opening.
const FIRST_RESERVE_BYTES: u64 = 256 << 10;
const GROWTH: u64 = 4;

/// Gets the end of the log, with the records that are not published yet.
type AtLogEnd<'a> = &'a mut dyn FnMut(u64);

/// Calls a function under the append lock, unless an append is running.
pub(super) struct WithoutAppends(Box<dyn Fn(AtLogEnd<'_>) + Send + Sync>);

impl fmt::Debug for WithoutAppends {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WithoutAppends")
    }
}

impl AllocateMappedFileService {
    /// Like [`Self::wait_reserved`], up to the end of a folio.
    #[cold]
    pub(crate) fn wait_for_folios(&self, file: &MappedFile, end: u64) -> Result<()> {
        let end = file.start() + (end - file.start()).next_multiple_of(LARGE_FOLIO_BYTES);
        self.wait_reserved(file, end.min(file.end()))
    }

    /// Lets the service give space back. `try_locked` calls its argument under the append lock. It
    /// must not wait for that lock, because an append that holds it may wait for the service.
    pub(crate) fn set_append_lock(
        &self,
        try_locked: impl Fn(AtLogEnd<'_>) + Send + Sync + 'static,
    ) {
        self.shared.without_appends.get_or_init(|| WithoutAppends(Box::new(try_locked)));
    }
}

impl Allocator {
    /// Reserves space ahead of `position`, and more if the next file is due. In any case, reserves
    /// the space up to `wanted`, for which an appender waits.
    pub(super) fn reserve(
        &self,
        file: &MappedFile,
        position: u64,
        wanted: Option<u64>,
        next_is_due: bool,
    ) -> Result<()> {
        // Reserves as much as the file already uses, within limits. The larger a file is, the more
        // a fast appender uses while the system is slow to reserve space or to create the next
        // file.
        let used = position.saturating_sub(file.start());
        let times = if next_is_due { RESERVED_BEFORE_A_FILE } else { 1 };
        let space = &self.settings.space;
        let least = self.settings.reserve_ahead_bytes;
        let usual = (used * times).clamp(least, space.kept_bytes().max(MAX_RESERVED_TIMES * least));
        let growing = self.growing_reserve(position);
        let mut step = at_once(growing.unwrap_or_else(|| usual.max(self.for_burst(file))));
        let wanted_end = wanted.map_or(0, |wanted| wanted.next_multiple_of(PAGE_BYTES));
        let is_short = |step: u64| {
            let least = wanted_end.max(position + step / 2);
            file.reserved_end() < file.end() && (next_is_due || file.reserved_end() < least)
        };
        if is_short(step) {
            let whole_folios = growing.map(|bytes| with_whole_folios(file, position, bytes));
            step = at_once(whole_folios.unwrap_or(step)).min(space.max_reserve(file));
        }
        if is_short(step) {
            let target = (position + step).max(wanted_end);
            self.settings.write_limit.raise(target.min(file.end()))?;
            let ahead = self.reserve_beside_appends(file, target);
            // A nearly full disk may still have room for what the appender needs now.
            if let (Err(error), Some(wanted)) = (&ahead, wanted)
                && error.status() == Status::DiskFull
                && wanted > file.reserved_end()
            {
                file.reserve(wanted_end)?;
            }
            if wanted.is_some_and(|wanted| wanted > file.reserved_end()) {
                ahead?;
            }
        }
        self.changed.notify_all();
        if file.reserved_end() < file.end() {
            self.wake_past(position, file.reserved_end().saturating_sub(step / 2));
        }
        Ok(())
    }

    /// The size of a reserve that grows, if the log ends at `position`. `None` once it has reached
    /// `reserve_ahead_bytes`.
    pub(super) fn growing_reserve(&self, position: u64) -> Option<u64> {
        let appended = position.saturating_sub(self.settings.grows_from?);
        let bytes = appended.saturating_mul(GROWTH).max(FIRST_RESERVE_BYTES);
        Some(bytes).filter(|bytes| *bytes < self.settings.reserve_ahead_bytes)
    }

    fn reserve_beside_appends(&self, file: &MappedFile, end: u64) -> Result<()> {
        if self.queue.disk().is_in_memory(file.path()) {
            while file.reserved_end() + MEMORY_STEP_BYTES < end.min(file.end()) {
                file.reserve(file.reserved_end() + MEMORY_STEP_BYTES)?;
                self.changed.notify_all();
            }
        }
        file.reserve(end)
    }

    /// Reserves space in a new file.
    pub(super) fn reserve_first(&self, file: &MappedFile) -> Result<()> {
        let usual = self.settings.reserve_ahead_bytes.max(self.for_burst(file));
        let growing = self.growing_reserve(self.queue.published());
        let growing = growing.map(|bytes| with_whole_folios(file, file.start(), bytes));
        let ahead = at_once(growing.unwrap_or(usual));
        let ahead = ahead.min(self.settings.space.max_reserve(file));
        let least = file.start() + PAGE_BYTES;
        match file.reserve(least.max(file.start().saturating_add(ahead))) {
            // A quota may allow less than the free space.
            Err(error) if error.status() == Status::DiskFull => file.reserve(least),
            other => other,
        }
    }

    /// How much to reserve ahead in a file for a burst.
    fn for_burst(&self, file: &MappedFile) -> u64 {
        let bytes = self.state.lock().burst.reserve_bytes();
        if bytes > 0 && self.queue.disk().is_in_memory(file.path()) { 0 } else { bytes }
    }

    /// Counts the space as reserved that the closed store has kept. On a full disk, nothing else
    /// would find out that it is there. Frees the further space that a killed store has left.
    pub(super) fn take_kept(&self, file: &MappedFile) -> Result<()> {
        let found = self.queue.disk().find(file.path()).or_fail("cannot look for", file.path())?;
        let allocated = found.map_or(0, |found| found.allocated_bytes);
        // The file system may count blocks of its own.
        let allocated_end = file.start() + allocated / LEAST_KEPT_BYTES * LEAST_KEPT_BYTES;
        if allocated_end > self.kept_end() {
            self.release_reserve(file);
        }
        let end = allocated_end.min(self.kept_end()).min(file.end());
        if end <= file.reserved_end() {
            return Ok(());
        }
        self.settings.write_limit.raise(end)?;
        file.reserve(end)
    }

    /// The physical offset up to which a closed store keeps its space. This is the beginning of a
    /// page on every machine.
    fn kept_end(&self) -> u64 {
        (self.queue.published() + self.settings.space.kept_bytes())
            .next_multiple_of(LEAST_KEPT_BYTES)
    }

    /// Frees the space of the current file that the closed store does not keep.
    pub(super) fn release_reserve(&self, file: &MappedFile) {
        if let Err(error) = file.release_from(self.kept_end()) {
            tracing::debug!(%error, "reserved space stays");
        }
    }

    /// Shrinks the reserves for which the disk has become too tight.
    pub(super) fn give_back(&self) {
        // After a failure, nothing is known about the end of the log.
        if self.fence.cause().is_some() {
            return;
        }
        let files = {
            let state = self.state.lock();
            [&state.next, &state.current].map(|it| it.as_ref().map(|it| Arc::clone(&it.file)))
        };
        for file in files.iter().flatten() {
            let mut released = Ok(());
            self.settings.space.give_back(file, |kept| released = self.shrink(file, kept));
            if let Err(error) = released {
                tracing::debug!(%error, "reserved space stays");
            }
        }
    }

    /// An append looks at the reserve under the append lock, and only the service enlarges it. So
    /// once the reserve has shrunk under that lock, no append writes to the rest.
    fn shrink(&self, file: &MappedFile, kept_bytes: u64) -> Result<()> {
        let Some(WithoutAppends(try_locked)) = self.without_appends.get() else { return Ok(()) };
        let is_in_memory = self.queue.disk().is_in_memory(file.path());
        let unit = if is_in_memory { LEAST_KEPT_BYTES } else { LARGE_FOLIO_BYTES };
        let before = file.reserved_end();
        try_locked(&mut |log_end| {
            let used = log_end.saturating_sub(file.start());
            file.unreserve_from(file.start() + (used + kept_bytes).next_multiple_of(unit));
        });
        let end = file.reserved_end();
        if end == before {
            return Ok(());
        }
        {
            let mut state = self.state.lock();
            state.populated = state.populated.min(end);
        }
        self.wake_at().store(0, Ordering::Relaxed);
        file.release_from(end)
    }
}

/// Extends a reserve that grows to the end of a folio, so that appends can use the mapping. The
/// first one stays small.
fn with_whole_folios(file: &MappedFile, position: u64, bytes: u64) -> u64 {
    let used = position.saturating_sub(file.start());
    let folio = if bytes == FIRST_RESERVE_BYTES { 1 } else { LARGE_FOLIO_BYTES };
    (used + bytes).next_multiple_of(folio) - used
}

/// How much of this space the system can reserve in one call.
fn at_once(bytes: u64) -> u64 {
    std::cmp::min(bytes, MAX_RESERVED_AT_ONCE)
}
