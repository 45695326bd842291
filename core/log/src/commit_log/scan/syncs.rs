//! Lets a scan that ends at the durable end of the log ask for the sync of the rest.
//!
//! A call waits for that sync whatever its timeout is, so it finds each message that was appended
//! before it. Once its time is over, it asks only one more time. Otherwise a writer of unwanted
//! messages could keep it from ever returning.

use super::Scan;
use crate::commit_log::message_view::MessageView;
use crate::runtime::error::Result;

impl Scan {
    /// Whether the scan asks for syncs. Then it waits until the log has more, also if that is not
    /// durable yet.
    #[doc(hidden)]
    #[must_use]
    pub fn asks_for_syncs(&self) -> bool {
        self.scan_end.as_ref().is_some_and(|scan_end| scan_end.asks_for_syncs())
    }

    /// Whether a scan that has reached its end must read again after a sync. This is also so if it
    /// began after the durable end, because the program may save its offset.
    #[doc(hidden)]
    #[must_use]
    pub fn awaits_sync(&self) -> bool {
        let Some(scan_end) = self.scan_end.as_ref().filter(|it| it.asks_for_syncs()) else {
            return false;
        };
        let position = self.cursor.position;
        let end = self.queue.published();
        !self.is_finished()
            && !self.is_reverse()
            && (position < end || scan_end.limit(end.saturating_sub(1)) < end)
    }

    /// Waits for the sync that the scan awaits. Returns false if it awaits none.
    pub(super) fn sync(&self) -> Result<bool> {
        let Some(scan_end) = self.scan_end.as_ref().filter(|_| self.awaits_sync()) else {
            return Ok(false);
        };
        scan_end.sync().map(|()| true)
    }

    /// Call this at the end of the scan.
    #[cold]
    pub(super) fn next_after_sync(&mut self) -> Option<Result<MessageView>> {
        match self.sync() {
            Ok(true) => self.next_wanted(),
            Ok(false) => None,
            Err(error) => Some(Err(error)),
        }
    }
}
