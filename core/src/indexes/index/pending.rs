//! Pending keys: the newest keys of the index, which are in memory and not in a file yet.
//!
//! Each key changes a slot in another page of the file. If it were written at once, it would cost a
//! system call, and a whole page on the device. So keys wait until there are several for each page.
//!
//! 1. Queries of this process find pending keys.
//! 2. The checkpoint names the last record with a key, also if that key is pending. So readers in
//!    other processes, and recovery after a kill, see that the files lack keys. They read the log
//!    from the end of the files, and find all pending keys within [`MAX_PENDING_LOG_BYTES`].
//! 3. Keys wait only if the newest file has an entry, and room for all of them. So they change
//!    neither the fingerprint of the files, nor the time from which RocketMQ dispatches again.
//! 4. No timer writes them, so an idle store writes nothing. Closing writes them. On a full disk,
//!    it leaves them to the next opening.

use super::{Index, Keyed, Writer};
use crate::runtime::error::Result;

/// Keys are written when the log is dispatched this far beyond the last record in the files.
const MAX_PENDING_LOG_BYTES: u64 = 32 << 20;
/// The most pending keys, however many slots a file has.
pub(crate) const MAX_PENDING_KEYS: usize = 1 << 17;
/// One key may wait for so many slots of the file. A write of all slots then costs 256 bytes for
/// each key.
const SLOTS_PER_PENDING_KEY: u32 = 64;
/// Keys wait only while the disk has this much space, beside that for the slots. The files are
/// sparse, so closing could not write the keys on a full disk.
const LEAST_AVAILABLE_BYTES: u64 = 2 * MAX_PENDING_LOG_BYTES;

impl Index {
    /// Adds the keys of the records before the physical offset `dispatched`, and writes all pending
    /// keys if they cannot wait any longer. Order, repetitions and errors are as for
    /// [`Index::write_keys`].
    pub(crate) fn add(&self, keys: &[Keyed], dispatched: u64) -> Result<()> {
        let mut writer = self.writer.lock();
        let are_first = !self.has_pending();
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
        if !self.may_wait(dispatched) {
            return self.write_pending_with(&mut writer);
        }
        drop(writer);
        if are_first {
            self.write_pending_if_space_is_low();
        }
        Ok(())
    }

    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.read().keys().is_empty()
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

    /// Writes the pending keys if the disk is nearly full. If that fails, they stay pending, so
    /// that consumers can still finish messages and make room.
    pub(crate) fn write_pending_if_space_is_low(&self) {
        if !self.has_pending() {
            return;
        }
        let needed = LEAST_AVAILABLE_BYTES + self.settings.entry_position(0);
        let usage = self.disk.usage(&self.directory);
        let has_space = usage.is_ok_and(|usage| usage.available_bytes >= needed);
        if !has_space && let Err(error) = self.write_pending() {
            tracing::debug!(%error, "the newest keys are not in an index file yet");
        }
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
