//! Finds out how far the queues are, if the checkpoint does not say so: RocketMQ has written it, or
//! it is damaged.

use cairnlog_log::internals::{Checkpoint, Records, find_at, is_border};

use super::WatchedStore;
use crate::files::codec::record::CrcCheck;
use crate::files::lock::{AbortMarker, is_locked};
use crate::runtime::error::Result;

/// A look loads every queue. So the next one is due only when the log has grown by so much.
const GROWTH_PER_CHECK_BYTES: u64 = 64 << 20;

/// The result of a look at all queues.
#[derive(Debug, Clone, Copy)]
pub(super) struct Filled {
    /// The queues have all messages before this physical offset.
    pub(super) offset: u64,
    /// The end of the log before the look.
    log_end: u64,
}

impl WatchedStore {
    /// Looks at the queues, unless the `last` look is still of use.
    pub(super) fn find_filled(
        &self,
        checkpoint: Option<&Checkpoint>,
        last: Option<Filled>,
    ) -> Result<Filled> {
        let log = &self.log;
        let log_end = log.committed().get();
        let is_recent = |it: &Filled| log_end.saturating_sub(it.log_end) < GROWTH_PER_CHECK_BYTES;
        if let Some(last) = last.filter(is_recent) {
            return Ok(last);
        }
        // If a queue cannot be loaded, the log still has the messages of the others.
        let found = self.unloaded_queues().load_last_message(log.min_offset(), log_end);
        let mut offset = found.ok().flatten().filter(|last| is_border(log, *last)).unwrap_or(0);
        if AbortMarker::exists(log.disk(), &self.store_path)? && !is_locked(&self.store_path) {
            // After a power failure, each queue can end at another time.
            let synced_ms = checkpoint.map_or(0, |known| known.fields.logics_msg_timestamp_ms);
            offset = self.first_stored_since(synced_ms, offset)?;
        }
        Ok(Filled { offset, log_end })
    }

    /// A border before which all records were stored before a time. It is at most `end`.
    fn first_stored_since(&self, time_ms: i64, end: u64) -> Result<u64> {
        let is_earlier = |start: &u64| {
            *start <= end
                && find_at(&self.log, *start).is_some_and(|it| it.store_timestamp_ms() < time_ms)
        };
        let files = self.log.files();
        let Some(start) = files.iter().map(|file| file.start()).rfind(is_earlier) else {
            return Ok(0);
        };
        let mut records = Records::new(&self.log, start..end, CrcCheck::Skip);
        while let Some(message) = records.next_intact()? {
            if message.store_timestamp_ms() >= time_ms {
                return Ok(message.physical_offset().get());
            }
        }
        Ok(end)
    }
}
