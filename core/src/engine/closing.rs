//! The order in which an engine ends.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Engine;
use crate::delivery::group::Groups;
use crate::files::lock::{AbortMarker, StoreLock};
use crate::log::checkpoint::UNTRUSTED_CACHE;
use crate::log::commit_log::next_offsets;
use crate::log::flush::store_closed;
use crate::log::jobs::ANY_JOB;
use crate::opening::QueueServices;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The parts that only `close` uses, and its outcome.
pub(super) struct Ending {
    pub(super) lock: Option<StoreLock>,
    pub(super) abort: AbortMarker,
    /// Whether the `abort` file stays after a clean shutdown. `Opening` says when.
    pub(super) keep_abort: bool,
    pub(super) outcome: Option<Result<()>>,
}

impl Engine {
    /// Shuts everything down in this order:
    ///
    /// 1. Listeners finish their messages, for at most `grace`. They can use the store until then.
    ///    If it `cleans`, retention then deletes the files that are due.
    /// 2. Everything that appends ends: the store's own services, the copying from a master, then
    ///    the calls of the program. After that the log does not grow, so one more sync covers all
    ///    of it.
    /// 3. Retention ends, so that no file disappears under the next steps.
    /// 4. The log is committed and synced, and all appends get their results.
    /// 5. The rest of the log is dispatched, and queues and index are synced.
    /// 6. The positions of transactions and groups are saved. They are positions in the queues.
    /// 7. The checkpoint notes that log and queues are complete, and `abort` is removed. If a step
    ///    before this fails, `abort` stays, and the next open finds out what is missing.
    /// 8. Slaves get the rest of the log, for at most 3 seconds.
    /// 9. It is saved which delayed messages were delivered. This comes last, because the store is
    ///    complete without it. If it fails, the next open finds that in the log.
    /// 10. The threads that still run after a failure stop. Then waiting readers give up, files are
    ///     unmapped, and another process can open the store.
    pub(super) fn shut_down(&self, grace: Duration, cleans: bool) -> Result<()> {
        if self.writer.origin.is_parent() {
            return self.writer.check_readable();
        }
        if let Some(groups) = self.stop_listeners() {
            groups.finish(grace);
        }
        if cleans {
            self.clean_before_closing();
        }
        let mut ending = self.ending.lock();
        if let Some(outcome) = &ending.outcome {
            return outcome.clone();
        }
        self.writer.closed.store(true, Ordering::Release);
        self.writer.endings.note(|| ANY_JOB);
        if let Some(delays) = &self.delays {
            delays.shutdown();
        }
        self.transactions.checking.program.shutdown();
        self.replication.stop_showing();
        self.replication.stop_copying();
        self.writer.log.close();
        self.cleaner.close();
        if let Some(thread) = &self.retention_thread {
            thread.stop_and_join();
        }
        self.checkpoint.note_clock(self.writer.clock_steps.close());
        let saved = self.save(&ending);
        self.replication.stop_sending();
        self.writer.acknowledged.copies.close(&store_closed());
        let outcome = saved.and_then(|()| self.delays.as_ref().map_or(Ok(()), |it| it.close()));
        if let Some(queues) = &self.queues {
            queues.stop();
        }
        if let Some(jobs) = &self.writer.jobs {
            jobs.release();
        }
        if let Some(service) = &self.checkpoint_service {
            service.stop_and_join();
        }
        if let Err(error) = &outcome
            && !self.lacks_only_space(error)
        {
            self.mark_cache_untrusted(error);
        }
        self.writer.log.queue().committed().close();
        self.writer.log.queue().durable().close();
        if let Some(queues) = &self.queues {
            queues.close();
        }
        self.writer.log.queue().clear();
        self.writer.metrics.leave_file();
        ending.lock.take();
        ending.outcome = Some(outcome.clone());
        let end = self.writer.log.queue().published();
        let path = self.readable.path().display();
        tracing::info!(%path, end, ok = outcome.is_ok(), "store closed");
        outcome
    }

    /// Lets retention do a last pass, if it runs here. Otherwise a store that only short commands
    /// use would never delete a file.
    pub(crate) fn clean_before_closing(&self) {
        if self.retention_thread.is_some()
            && self.writer.check().is_ok()
            && let Err(error) = self.cleaner.closing_pass()
        {
            tracing::warn!(%error, "old files cannot be removed before the store closes");
        }
    }

    /// Ends the polls of consumers. Returns the groups if the store has any and is open.
    pub(super) fn stop_listeners(&self) -> Option<&Groups> {
        if self.writer.is_closed() {
            return None;
        }
        let queues = self.queues.as_ref()?;
        let groups = queues.config.groups();
        groups.stop(|| queues.dispatching.dispatcher.interrupt());
        Some(groups)
    }

    /// Whether closing has failed for a full disk or queues that cannot be written, although no
    /// sync has. The files are then as after a kill.
    fn lacks_only_space(&self, error: &Error) -> bool {
        [Status::DiskFull, Status::DispatchBlocked].contains(&error.status())
            && self.writer.fence.cause().is_none()
            && !self.queues.as_ref().is_some_and(|queues| queues.dispatching.has_failed_sync())
    }

    /// Tells the next recovery to treat this shutdown like a power failure. After a failed sync,
    /// the page cache can have bytes that are not on the disk, so recovery must not trust it.
    fn mark_cache_untrusted(&self, cause: &Error) {
        let noted = self.checkpoint.update(|_, notes| notes.boot_id = UNTRUSTED_CACHE);
        if let Err(error) = noted {
            tracing::error!(%error, %cause, "closing failed, and the checkpoint cannot say so");
        }
    }

    /// Does steps 4 to 7 of [`Engine::shut_down`].
    fn save(&self, ending: &Ending) -> Result<()> {
        let log = self.writer.log.queue();
        self.writer.flush.shutdown();
        let allocation = self.writer.log.shutdown_allocation();
        if let Some(cause) = self.writer.fence.cause() {
            return Err(cause.clone());
        }
        let durable = log.durable().get();
        let published = log.published();
        if durable != published {
            let what = "the log is not durable after its last flush";
            return Err(Error::new(Status::Internal, what).expected(published, durable));
        }
        allocation?;
        if let Some(QueueServices { dispatching, config, .. }) = &self.queues {
            dispatching.shutdown(published)?;
            self.transactions.note(log, dispatching.queues(), config.groups())?;
            config.shutdown()?;
        }
        let newest = self.writer.log.last_timestamp_ms();
        self.checkpoint.note_first(log.min_offset());
        self.checkpoint.update(|fields, notes| {
            fields.physic_msg_timestamp_ms = fields.physic_msg_timestamp_ms.max(newest);
            if self.queues.is_some() {
                fields.logics_msg_timestamp_ms = fields.physic_msg_timestamp_ms;
                debug_assert_eq!(notes.dispatched_offset, durable, "the queues are not complete");
            }
            notes.durable_offset = durable;
            notes.write_limit = notes.write_limit.and(Some(durable));
        })?;
        if self.queues.is_none() {
            self.note_next_offsets(newest);
        }
        if ending.keep_abort { Ok(()) } else { ending.abort.clear(log.disk()) }
    }

    /// Saves the next queue offsets. Without them, the next open must read the whole log.
    fn note_next_offsets(&self, newest_ms: i64) {
        let log = self.writer.log.queue();
        let noted = next_offsets::write(
            log.disk(),
            self.readable.path(),
            log,
            &self.writer.topics,
            newest_ms,
        );
        if let Err(error) = noted {
            tracing::warn!(%error, "the next opening will read the whole log");
        }
    }
}
