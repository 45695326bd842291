//! Finds out whether readers in other processes [ask for a sync](sync_requests). They cannot wake
//! the flush service, so it tests their locks while the log is not idle.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::FlushContext;
use crate::runtime::metrics::sync_requests;

/// The longest time until the service notices a new follower.
pub(super) const FOLLOWER_INTERVAL: Duration = Duration::from_millis(500);
/// The time until it notices the request of a follower that it knows.
pub(super) const REQUEST_INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct AskingReaders {
    context: Arc<FlushContext>,
    has_follower: bool,
    /// When it has last looked for a follower, and the time until it does so again.
    searched_at: Option<Instant>,
    interval: Duration,
}

impl AskingReaders {
    pub(super) fn new(context: &Arc<FlushContext>, interval: Duration) -> Self {
        Self { context: Arc::clone(context), has_follower: false, searched_at: None, interval }
    }

    /// What the last call of [`Self::have_asked`] has found.
    pub(super) fn has_follower(&self) -> bool {
        self.has_follower
    }

    /// Whether one waits for a sync. Without a follower, most calls make no system call.
    pub(super) fn have_asked(&mut self) -> bool {
        let FlushContext { queue, fence, .. } = &*self.context;
        let Some(path) = queue.store_path.as_deref().filter(|_| fence.cause().is_none()) else {
            self.has_follower = false;
            return false;
        };
        if self.searched_at.is_none_or(|at| at.elapsed() >= self.interval) {
            self.searched_at = Some(Instant::now());
            self.has_follower = sync_requests::is_followed(path);
        }
        let unsynced = queue.durable().get()..queue.published();
        self.has_follower
            && !unsynced.is_empty()
            && sync_requests::is_sync_requested(path, unsynced)
    }
}
