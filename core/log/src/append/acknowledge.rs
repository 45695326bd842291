//! The last step of an append, and all of a flush: ask for a sync, and wait for it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Appender, Caller, Pending};
use crate::flush::{Acknowledged, CompletionSink, PendingCompletion};
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;

impl Appender {
    /// Whether an append waits for its sync, unless its message says no.
    pub fn syncs_appends(&self) -> bool {
        self.acknowledged.waits_for_sync
    }

    /// Whether the append of a message waits for its sync or for slaves.
    #[inline]
    pub(super) fn waits(&self, message: &Message<'_>) -> bool {
        self.appends_wait() && message.wait_store_ok
    }

    #[inline]
    pub fn appends_wait(&self) -> bool {
        self.syncs_appends() || self.acknowledged.copies.are_needed()
    }

    /// Waits until a message that is in the log can be acknowledged.
    #[inline(always)]
    pub fn acknowledge_now(
        &self,
        appended: AppendResult,
        message: &Message<'_>,
    ) -> Result<AppendResult> {
        let waited = if self.waits(message) {
            Pending::of_append(self, appended, Caller::WaitsHere).wait()
        } else {
            self.after_async_append()
        };
        match waited {
            Ok(()) => Ok(self.with_host(appended)),
            Err(error) => Err(error.with_appended(appended)),
        }
    }

    /// Takes `store_host` from the log again. Copying it from the result, which was written a
    /// moment ago, would stall the processor.
    #[inline(always)]
    fn with_host(&self, appended: AppendResult) -> AppendResult {
        if appended.is_repeated {
            // The first append can have had another host.
            return appended;
        }
        AppendResult { store_host: self.commit_log.store_host(), ..appended }
    }

    /// Returns a [`Pending`] with which the caller waits until a message in the log is
    /// acknowledged.
    #[inline(always)]
    pub fn acknowledge_later(
        &self,
        appended: AppendResult,
        message: &Message<'_>,
    ) -> Result<(AppendResult, Pending)> {
        if !self.waits(message) {
            self.after_async_append().map_err(|error| error.with_appended(appended))?;
            return Ok((self.with_host(appended), Pending::done()));
        }
        Ok((appended, Pending::of_append(self, appended, Caller::WaitsLater)))
    }

    /// Asks for a sync, unless the log is durable up to `end`.
    pub fn begin_wait_durable(&self, end: PhysicalOffset, caller: Caller) -> Result<Pending> {
        self.check_readable()?;
        let acknowledged = Acknowledged { waits_for_sync: true, ..self.acknowledged.clone() };
        if end.get() <= acknowledged.get() {
            return Ok(Pending::done());
        }
        self.fence.check()?;
        check_within(end, self.commit_log.files().published())?;
        Ok(Pending::of_flush(self, end.get(), acknowledged.copies, caller))
    }

    /// Asks for a sync of all that was appended.
    pub fn pending_flush(&self, caller: Caller) -> Result<Pending> {
        self.check()?;
        let end = self.commit_log.files().published();
        Ok(Pending::of_flush(self, end, Arc::default(), caller))
    }

    /// Finishes appends that do not wait for a sync. With synchronous flush, commits them to the
    /// page cache. Wakes the flush or commit thread if the options require it.
    #[inline]
    pub fn after_async_append(&self) -> Result<()> {
        if self.syncs_appends() {
            // The group commit service syncs these records soon. But from now on they must survive
            // a crash of the process.
            self.commit_log.commit()?;
            self.flush.sync.wakeup();
            return Ok(());
        }
        match &self.flush.commit {
            Some(commit) if self.options.wake_commit_when_append => commit.wakeup(),
            None if self.options.wake_flush_when_append => self.flush.sync.wakeup(),
            _ => {}
        }
        Ok(())
    }

    /// How long an append waits to be acknowledged.
    pub(super) fn longest_wait(&self) -> Duration {
        Duration::from_millis(if self.acknowledged.copies.are_needed() {
            self.options.replica_timeout_ms
        } else {
            self.options.sync_flush_timeout_ms
        })
    }

    /// Sends new records to slaves now, and not after the delay in which a sender gathers them. In
    /// a sync store, each sync does this.
    pub(super) fn hurry_copies(&self) {
        let Acknowledged { copies, waits_for_sync, .. } = &self.acknowledged;
        // If the commit fails, the store is fenced, and the append fails when its time is over.
        if copies.are_needed() && !waits_for_sync && self.commit_log.commit().is_ok() {
            copies.hurry();
        }
    }

    /// Starts the thread that [`Appender::submit`] needs. Call this before the message is written.
    #[inline(always)]
    pub(crate) fn start_completions(&self) -> Result<()> {
        if self.flush.completions.has_thread() {
            return Ok(());
        }
        self.check_readable()?;
        self.flush.completions.start_thread()
    }

    /// Lets the completion service report the acknowledgement of an append to `sink`.
    pub fn submit(
        &self,
        appended: AppendResult,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        let waits = self.waits(message);
        // With synchronous flush, a message that does not wait for its sync must survive a crash of
        // the process before it is acknowledged. If its commit fails, the store is fenced, and the
        // completion has the error.
        let is_acknowledged = !waits && self.after_async_append().is_ok();
        let (end, deadline) = if is_acknowledged {
            (0, None)
        } else {
            (appended.end_offset().get(), Instant::now().checked_add(self.longest_wait()))
        };
        let sink = Arc::clone(sink);
        let pending = PendingCompletion { end, deadline, appended, token, sink };
        self.flush.completions.submit(pending);
        if !is_acknowledged {
            self.flush.sync.wakeup();
            self.hurry_copies();
        }
        Ok(appended)
    }
}

/// Fails if a physical offset is after the end of the log.
pub fn check_within(offset: PhysicalOffset, log_end: u64) -> Result<()> {
    if offset.get() <= log_end {
        return Ok(());
    }
    let what = format!("the log ends at {log_end}: there is nothing");
    Err(Error::new(Status::OffsetOutOfRange, what).at_offset(offset.get()))
}

/// The error of `wait_durable` when its time is over.
pub fn not_durable_in_time(end: PhysicalOffset) -> Error {
    let what = "the time ran out before the log was durable";
    Error::new(Status::WaitTimeout, what).at_offset(end.get())
}
