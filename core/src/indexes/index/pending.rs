//! Pending keys: the newest keys of the index, which are in memory and not in a file yet.
//!
//! Each key changes a slot in another page of the file. If it were written at once, it would cost a
//! system call. So under a heavy load, keys wait until there are several for each page.
//!
//! 1. Queries of this process find pending keys.
//! 2. They are written before the checkpoint passes their records. Readers in other processes, and
//!    recovery after a kill, read the log after the checkpoint in any case.
//! 3. Keys wait only if the newest file has an entry, and room for all of them. So they change
//!    neither the fingerprint of the files, nor the time from which RocketMQ dispatches again.

use super::{Index, Keyed, Writer};
use crate::runtime::error::Result;

/// The load is heavy while the dispatcher adds so many keys at a time.
const LEAST_KEYS_OF_HEAVY_LOAD: usize = 256;
/// Keys are written when the log is dispatched this far beyond the last record in the files.
const MAX_PENDING_LOG_BYTES: u64 = 32 << 20;
/// The most pending keys, however many slots a file has.
pub(crate) const MAX_PENDING_KEYS: usize = 1 << 17;
/// One key may wait for so many slots of the file. A write of all slots then costs 256 bytes for
/// each key.
const SLOTS_PER_PENDING_KEY: u32 = 64;
/// Keys wait only while the disk has this much space, beside that for the slots. The files are
/// sparse, so the keys need space when they are written.
const LEAST_AVAILABLE_BYTES: u64 = 2 * MAX_PENDING_LOG_BYTES;

impl Index {
    /// Adds the keys of the records before the physical offset `dispatched`, and writes all pending
    /// keys if they cannot wait any longer. Order, repetitions and errors are as for
    /// [`Index::write_keys`].
    pub(crate) fn add(&self, keys: &[Keyed], dispatched: u64) -> Result<()> {
        let mut writer = self.writer.lock();
        let are_first = self.pending.read().keys().is_empty();
        if are_first && keys.is_empty() {
            return Ok(());
        }
        let end = self.end_offset();
        let (known, new) = keys.split_at(keys.partition_point(|key| Some(key.offset) <= end));
        if are_first {
            // After a kill, the files may have only some keys of their last record.
            self.write_keys(&mut writer, known)?;
        }
        self.pending.write().extend(new);
        if new.len() >= LEAST_KEYS_OF_HEAVY_LOAD && self.may_wait(dispatched) && self.has_space() {
            return Ok(());
        }
        self.write_pending_with(&mut writer)
    }

    fn may_wait(&self, dispatched: u64) -> bool {
        let count = self.pending.read().keys().len();
        self.files.read().last().is_some_and(|newest| {
            let header = newest.header();
            let wanted = (newest.geometry().slots / SLOTS_PER_PENDING_KEY) as usize;
            !header.is_empty()
                && count <= wanted.min(MAX_PENDING_KEYS).min(newest.room())
                && dispatched.saturating_sub(header.end_offset) <= MAX_PENDING_LOG_BYTES
        })
    }

    fn has_space(&self) -> bool {
        let needed = LEAST_AVAILABLE_BYTES + self.settings.entry_position(0);
        self.disk.usage(&self.directory).is_ok_and(|usage| usage.available_bytes >= needed)
    }

    /// The physical offset of the last record with a key, or 0. `None` while keys are pending.
    pub(crate) fn written_end(&self) -> Option<u64> {
        let is_written = self.pending.read().keys().is_empty();
        is_written.then(|| self.end_offset().unwrap_or(0))
    }

    /// Writes the pending keys to the files. After an error, they are still pending.
    pub(crate) fn write_pending(&self) -> Result<()> {
        self.write_pending_with(&mut self.writer.lock())
    }

    fn write_pending_with(&self, writer: &mut Writer) -> Result<()> {
        self.write_keys(writer, self.pending.read().keys())?;
        self.pending.write().clear();
        Ok(())
    }
}
