//! Replaces the cached memory ahead of the log's end by folios of one page.
//! [`WritePolicy`] says when and why.
//!
//! This changes no byte of the file, so appends continue meanwhile. The kernel keeps a folio that
//! is dirty, or that another process has mapped. Such a part does not count as small.

use std::time::Instant;

use crate::files::mapped::MappedFile;
use crate::files::mapped::write_policy::WritePolicy;

/// The size of the largest folio with pages of 4 KiB. No folio crosses a multiple of it.
const LARGEST_FOLIO_BYTES: u64 = 2 << 20;
/// A reader at the end of the log maps the aligned piece of this size around its position. It is a
/// multiple of the page size on every machine.
const MAPPED_AROUND_BYTES: u64 = 64 << 10;
/// How far the log grows before a failed attempt is repeated. Each further failure doubles this.
const FIRST_RETRY_BYTES: u64 = 16 << 10;

#[derive(Debug, Default)]
pub(super) struct SmallFolios {
    /// The physical offset from which the next attempt is due.
    retry_at: u64,
    retry_bytes: u64,
}

impl SmallFolios {
    /// Keeps small folios ahead of `position`. Returns the position at which to call this again.
    pub(super) fn extend(&mut self, policy: &WritePolicy, file: &MappedFile, position: u64) -> u64 {
        let aligned = |offset: u64, bytes| {
            let index = offset.saturating_sub(file.start()).next_multiple_of(bytes);
            file.end().min(file.start() + index)
        };
        let known = Some(policy.small_folios()).filter(|it| it.end > position.max(file.start()));
        let start = known.as_ref().map_or(aligned(position + 1, MAPPED_AROUND_BYTES), |it| it.end);
        let end = aligned(position + LARGEST_FOLIO_BYTES + 1, LARGEST_FOLIO_BYTES);
        if start < end {
            if position < self.retry_at {
                return self.retry_at;
            }
            let first = file.make_folios_small(start..end);
            let small = match known {
                Some(known) => (first == start).then_some(known.start..end),
                None => (first < end).then_some(first..end),
            };
            let Some(small) = small else { return self.retry_later(position) };
            policy.set_small_folios(small, Instant::now());
            self.retry_bytes = 0;
        }
        if end == file.end() { end } else { end - LARGEST_FOLIO_BYTES }
    }

    /// The attempt has started the writeback of dirty folios, so a later one can succeed.
    fn retry_later(&mut self, position: u64) -> u64 {
        self.retry_bytes = (self.retry_bytes * 2).clamp(FIRST_RETRY_BYTES, LARGEST_FOLIO_BYTES);
        self.retry_at = position + self.retry_bytes;
        self.retry_at
    }
}
