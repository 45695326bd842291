//! The order in which a store ends.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Log;
use crate::checkpoint::UNTRUSTED_CACHE;
use crate::commit_log::next_offsets::NextOffsets;
use crate::commit_log::walk_files::WalkStart;
use crate::files::lock::{AbortMarker, StoreLock};
use crate::runtime::error::{Error, Result};
use crate::runtime::pool::Service;
use crate::types::status::Status;

/// The parts that only closing uses, and its outcome.
#[derive(Default)]
pub(super) struct Ending {
    pub(super) lock: Option<StoreLock>,
    /// `None` if the file `abort` stays after a clean shutdown.
    pub(super) abort: Option<AbortMarker>,
    /// `None` with consume queues, whose own service updates the checkpoint.
    pub(super) checkpoint_service: Option<Service>,
    /// Only in a log without the engine that is freed behind its names.
    pub(super) cleaner: Option<Service>,
    pub(super) outcome: Option<Result<()>>,
}

/// The services that the engine runs on a log. [`Log::close_with`] has the numbers of the steps.
pub trait Dependents {
    /// Step 1: stops those that append.
    fn stop_appending(&self) {}

    /// Step 2: stops those that remove log files.
    fn stop_removing(&self) {}

    /// Step 4: completes and syncs the files that are built from the log.
    fn save(&self, _log_end: u64) -> Result<()> {
        Ok(())
    }

    /// Step 6: stops all others. Gets the outcome of closing so far, and returns the final one.
    fn stop(&self, saved: Result<()>) -> Result<()> {
        saved
    }

    /// Whether a sync of their files has failed.
    fn has_failed_sync(&self) -> bool {
        false
    }

    /// Step 7: ends the waits for their files, and unmaps these.
    fn close_files(&self) {}
}

/// A log without the engine has none.
impl Dependents for () {}

impl Log {
    /// The one way to close a store:
    ///
    /// 1. Everything that appends ends. After that the log does not grow, so one more sync covers
    ///    all of it.
    /// 2. Removals end, so that no file disappears under the next steps.
    /// 3. The log is committed and synced, and all appends get their results.
    /// 4. The files that are built from the log are completed.
    /// 5. The checkpoint records that all is durable, and `abort` is removed. If a step before this
    ///    fails, `abort` stays, and the next opening finds out what is missing.
    /// 6. The remaining threads stop, and the block index gets its last entries.
    /// 7. Waiting readers give up, files are unmapped, and another process can open the store.
    #[doc(hidden)]
    pub fn close_with(&self, dependents: &dyn Dependents) -> Result<()> {
        let appender = &self.appender;
        if appender.origin.is_parent() {
            return appender.check_readable();
        }
        let mut ending = self.ending.lock();
        if let Some(outcome) = &ending.outcome {
            return outcome.clone();
        }
        appender.closed.store(true, Ordering::Release);
        dependents.stop_appending();
        appender.commit_log.close();
        ending.cleaner.take().inspect(Service::stop_and_join);
        self.remover.wait_until_idle();
        dependents.stop_removing();
        self.checkpoint.set_clock(appender.clock_steps.close());
        let outcome = dependents.stop(self.save(&ending, dependents));
        if outcome.is_ok() {
            appender.commit_log.block_index().finish();
        }
        appender.commit_log.block_index().close();
        if let Some(service) = &ending.checkpoint_service {
            service.stop_and_join();
        }
        if let Err(error) = &outcome
            && !self.lacks_only_space(error, dependents)
        {
            self.mark_cache_untrusted(error);
        }
        let log = appender.commit_log.files();
        log.committed().writable().close();
        log.durable().writable().close();
        self.release_names();
        dependents.close_files();
        log.clear();
        appender.metrics.leave_file();
        ending.lock.take();
        ending.outcome = Some(outcome.clone());
        let end = log.published();
        let path = self.path().display();
        tracing::info!(%path, end, ok = outcome.is_ok(), "store closed");
        outcome
    }

    /// Does steps 3 to 5.
    fn save(&self, ending: &Ending, dependents: &dyn Dependents) -> Result<()> {
        let log = self.appender.commit_log.files();
        self.appender.flush.shutdown();
        let allocation = self.appender.commit_log.shutdown_allocation();
        if let Some(cause) = self.appender.fence.cause() {
            return Err(cause.clone());
        }
        let durable = log.durable().get();
        let published = log.published();
        if durable != published {
            let what = "the log is not durable after its last flush";
            return Err(Error::new(Status::Internal, what).expected(published, durable));
        }
        allocation?;
        dependents.save(published)?;
        let has_queues = self.appender.options.consume_queue_enable;
        let newest = self.appender.commit_log.last_timestamp_ms();
        self.checkpoint.set_first_offset(log.min_offset());
        self.checkpoint.update(|fields, notes| {
            fields.physic_msg_timestamp_ms = fields.physic_msg_timestamp_ms.max(newest);
            if has_queues {
                fields.logics_msg_timestamp_ms = fields.physic_msg_timestamp_ms;
                debug_assert_eq!(notes.dispatched_offset, durable, "the queues are not complete");
            }
            notes.durable_offset = durable;
            notes.write_limit = notes.write_limit.and(Some(durable));
        })?;
        // The log is durable already.
        self.remover.finish_with(&|| Ok(()))?;
        if !has_queues {
            self.save_next_offsets(newest);
        }
        ending.abort.as_ref().map_or(Ok(()), |abort| abort.clear(log.disk()))
    }

    /// Saves the next queue offsets. Without them, the next open must read the whole log.
    fn save_next_offsets(&self, newest_ms: i64) {
        let log = self.appender.commit_log.files();
        let end = WalkStart { position: log.durable().get(), timestamp_ms: newest_ms };
        let offsets = NextOffsets::take(&self.appender.topics, end);
        let recorded = offsets.write(self.path(), log, |file| file.sync_all());
        if let Err(error) = recorded {
            tracing::warn!(%error, "the next opening will read the whole log");
        }
    }

    /// Whether closing has failed for a full disk or queues that cannot be written, although no
    /// sync has. The files are then as after a kill.
    fn lacks_only_space(&self, error: &Error, dependents: &dyn Dependents) -> bool {
        [Status::DiskFull, Status::DispatchBlocked].contains(&error.status())
            && self.appender.fence.cause().is_none()
            && !dependents.has_failed_sync()
    }

    /// Tells the next recovery to treat this shutdown like a power failure. After a failed sync,
    /// the page cache can have bytes that are not on the disk, so recovery must not trust it.
    fn mark_cache_untrusted(&self, cause: &Error) {
        let recorded = self.checkpoint.update(|_, notes| notes.boot_id = UNTRUSTED_CACHE);
        if let Err(error) = recorded {
            tracing::error!(%error, %cause, "closing failed, and the checkpoint cannot say so");
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        if self.appender.origin.is_parent() {
            // The threads are in the parent process, so this one cannot stop them.
            return std::mem::forget((Arc::clone(&self.appender), Arc::clone(&self.ending)));
        }
        if self.closes_on_drop
            && !self.is_closed()
            && let Err(error) = self.close()
        {
            tracing::error!(%error, path = %self.path().display(), "closing failed");
        }
    }
}
