//! Lets a reader [ask its writer for a sync](sync_requests), and wait for it.
//!
//! The writer can be stopped, so the wait has a limit. After that, the sync is *overdue* until the
//! durable offset moves.

use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use super::WatchedLog;
use crate::commit_log::ScanEnd;
use crate::files::lock::is_locked;
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::{RemoteWriter, sync_requests};
use crate::runtime::wait::Awaited;
use crate::sys::FileLock;
use crate::types::status::Status;

const PATIENCE: Duration = Duration::from_secs(3);

/// What a reader has asked for.
#[derive(Debug, Default)]
pub(super) struct SyncRequest {
    /// It stays until the reader is closed, so that the writer expects further requests.
    lock: Option<FileLock>,
    /// The durable offset at the last request, and the time of the first request with that offset.
    unanswered: Option<(u64, Instant)>,
}

struct AskedSync {
    watched: Arc<WatchedLog>,
    polled: Box<dyn Awaited>,
    is_overdue: bool,
}

impl Awaited for AskedSync {
    fn block(&mut self, deadline: Option<Instant>) -> Result<bool> {
        let has_happened = self.polled.block(deadline)?;
        self.watched.check_not_fenced().map(|()| has_happened)
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        ready!(self.polled.poll(context))?;
        Poll::Ready(self.watched.check_not_fenced())
    }

    fn is_overdue(&self) -> bool {
        self.is_overdue
    }
}

impl WatchedLog {
    /// Shows the writer that this reader may ask for syncs.
    pub(super) fn begin_following(&self) {
        if self.sync_request.lock().lock.is_none() {
            self.request_sync(0);
        }
    }

    pub(super) fn end_following(&self) {
        self.sync_request.lock().lock = None;
    }

    /// If this fails, the timed sync of the writer still comes.
    fn request_sync(&self, end: u64) {
        let mut request = self.sync_request.lock();
        if !self.is_closed() {
            let lock = sync_requests::request_sync(&self.store_path, end);
            request.lock = lock.ok().or_else(|| request.lock.take());
        }
    }

    /// Asks for the sync that moves `end` after all that can be read.
    pub(super) fn ask_for_sync(
        self: &Arc<Self>,
        end: Arc<dyn ScanEnd>,
    ) -> Result<Box<dyn Awaited>> {
        let wanted = self.log.committed().get();
        let has_writer = is_locked(&self.store_path);
        if !has_writer {
            self.check_files_again();
        }
        let durable = end.limit(wanted.saturating_sub(1));
        end.check()?;
        if let Some(own) = self.own_sync() {
            return Ok(own);
        }
        let mut overdue_at = Instant::now();
        if has_writer && durable < wanted {
            self.check_not_fenced()?;
            self.request_sync(wanted);
            let unanswered = &mut self.sync_request.lock().unanswered;
            unanswered.take_if(|(earlier, _)| *earlier != durable);
            overdue_at = unanswered.get_or_insert((durable, overdue_at)).1 + PATIENCE;
        }
        let is_overdue = durable < wanted && overdue_at <= Instant::now();
        let last = if is_overdue { durable } else { wanted.saturating_sub(1) };
        let watched = Arc::clone(self);
        let is_over = move || {
            end.limit(last) > last
                || !is_overdue && overdue_at <= Instant::now()
                || watched.needs_own_sync()
                || end.check().and_then(|()| watched.check_not_fenced()).is_err()
        };
        let polled = Arc::clone(self).polled(None, Arc::new(is_over));
        Ok(Box::new(AskedSync { watched: Arc::clone(self), polled, is_overdue }))
    }

    /// Fails if the writer lives, but makes no more syncs.
    fn check_not_fenced(&self) -> Result<()> {
        let cause = self.shown(RemoteWriter::fenced).filter(|_| is_locked(&self.store_path));
        let Some(cause) = cause else { return Ok(()) };
        let cause = cause.name();
        let what =
            format!("the next message cannot be synced, because its writer failed ({cause})");
        Err(Error::new(Status::Fenced, what)
            .at_path(&self.store_path)
            .advise("let the writer open the store again"))
    }
}
