//! The services that keep queues and index up to date in an open store.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairnlog_log::internals::CompleteFrom;

use super::Recovered;
use super::queues::{FoundQueues, restore_emptied, restore_unreadable};
use crate::delivery::dispatch::{
    DispatchLimit, DispatchParts, Dispatcher, QueueFlusher, ReputMessageService,
    first_without_keys, start_flush_consume_queue,
};
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::{ConsumeQueues, StaleUnits};
use crate::indexes::index::Index;
use crate::options::delay_levels::DueTimes;
use crate::runtime::error::Result;
use crate::runtime::pool::Service;
use crate::runtime::progress::Reporter;
use crate::runtime::service::Signal;
use crate::sys::sync::Mutex;
use crate::types::status::{RecoveryPhase, Status};

/// The services that keep queues and index up to date in an open store.
#[derive(Debug)]
pub(crate) struct Dispatching {
    pub(crate) dispatcher: Arc<Dispatcher>,
    reput: ReputMessageService,
    flusher: Arc<QueueFlusher>,
    flush: Service,
}

impl Dispatching {
    /// Removes the units after the trusted part of the queues, dispatches the rest of the log, and
    /// starts the services. If a write fails, the services try again later. If a record was damaged
    /// since recovery read it, the call fails.
    pub(crate) fn start(
        found: FoundQueues,
        recovered: &Recovered,
        reporter: &mut Reporter,
    ) -> Result<Self> {
        let Recovered { options, log, topics, checkpoint, fence, metrics, .. } = recovered;
        let FoundQueues { queues, left_out, start, dispatch_from: from, trusted, .. } = found;
        let is_clean = trusted && recovered.before.clean_stop;
        queues.cut(
            &left_out,
            if is_clean { StaleUnits::WithoutGaps } else { StaleUnits::Anywhere },
        )?;
        queues.set_unreadable(&recovered.plan.old_damage.unreadable, log.min_offset());
        let noted = recovered.before.notes.and_then(|it| it.complete_from).filter(|_| trusted);
        mark_incomplete_part(&queues, &found.index, log, noted, start.position)?;
        let index = found.uses_index.then_some(found.index);
        let limit = if options.reads_only_durable() {
            DispatchLimit::Durable
        } else {
            DispatchLimit::Committed
        };
        let dispatched = Arc::new(Signal::default());
        let parts = DispatchParts {
            log: Arc::clone(log),
            queues: Arc::clone(&queues),
            topics: Arc::clone(topics),
            index: index.clone(),
            queued_below: start.position,
            delays: DueTimes::new(&options.message_delay_level, &recovered.clock_steps)?,
            limit,
            fence: Arc::clone(fence),
            flush: Arc::clone(&dispatched),
            metrics: Arc::clone(metrics),
        };
        let dispatcher = Arc::new(Dispatcher::new(parts, from, start.timestamp_ms));
        let flusher = Arc::new(QueueFlusher {
            log: Arc::clone(log),
            queues,
            index,
            dispatcher: Arc::clone(&dispatcher),
            checkpoint: Arc::clone(checkpoint),
            jobs: OnceLock::new(),
            synced: Mutex::new(None),
            checkpointed: AtomicU64::new(from),
            files: Mutex::new(()),
        });
        // The index is about to be written. After a crash, RocketMQ drops the newest index file and
        // dispatches again from this time on, so it must not be later than the first key of that
        // file.
        let checkpointed = checkpoint.fields().logics_msg_timestamp_ms;
        let logics = flusher.rebuilt_from(checkpointed);
        if logics < checkpointed {
            checkpoint.update(|fields, _| fields.logics_msg_timestamp_ms = logics)?;
        }
        let end = log.durable().get();
        reporter.begin(RecoveryPhase::Queues, end.saturating_sub(from));
        let rebuilt = dispatcher.catch_up(end, |at| reporter.advance(at.saturating_sub(from)));
        reporter.end(dispatcher.dispatched().get().saturating_sub(from));
        let has_unreadable = !recovered.plan.old_damage.unreadable.is_empty();
        let former_ends = &found.former_ends;
        let rebuilt =
            rebuilt.and_then(|()| restore_unreadable(&flusher.queues, former_ends, recovered));
        let restored = restore_emptied(&flusher.queues, recovered, rebuilt.is_ok());
        if let Err(error) = rebuilt {
            if trusted && error.status() == Status::Corruption {
                return Err(error);
            }
            tracing::error!(%error, "opening could not write all messages to the queues");
        } else if !trusted || restored || has_unreadable || from < start.position {
            flusher.flush()?;
        }
        let interval = Duration::from_millis(options.flush_consume_queue_interval_ms);
        let flush = start_flush_consume_queue(Arc::clone(&flusher), interval, dispatched)?;
        let is_manual = recovered.environment.is_manual;
        let reput = ReputMessageService::start(Arc::clone(&dispatcher), is_manual)?;
        Ok(Self { dispatcher, reput, flusher, flush })
    }

    /// Stops the services, also if some messages are not dispatched yet.
    pub(crate) fn stop(&self) {
        self.reput.stop();
        self.flush.stop_and_join();
    }

    /// Dispatches the log up to `end`, stops the services, and syncs queues and index.
    pub(crate) fn shutdown(&self, end: u64) -> Result<()> {
        let dispatched = self.reput.shutdown(end);
        self.flush.stop_and_join();
        let written = self.index().map_or(Ok(()), |index| index.write_pending());
        let forced = self.flusher.index.as_ref().map(|index| index.force()).transpose();
        let flushed = forced.and_then(|_| self.flusher.flush());
        dispatched.and(flushed).and(written)?;
        // A sync may have failed earlier, on another thread.
        self.flusher.queues.sync_failure().map_or(Ok(()), |error| Err(error.clone()))
    }

    /// Whether a sync of queues or index has failed. Call this after [`Self::stop`].
    pub(crate) fn has_failed_sync(&self) -> bool {
        self.queues().sync_failure().is_some() || self.index().is_some_and(|it| it.force().is_err())
    }

    pub(crate) fn index(&self) -> Option<&Arc<Index>> {
        self.flusher.index.as_ref()
    }

    pub(crate) fn flusher(&self) -> &Arc<QueueFlusher> {
        &self.flusher
    }

    pub(crate) fn queues(&self) -> &Arc<ConsumeQueues> {
        &self.flusher.queues
    }
}

/// Records what the kept files can lack. If the checkpoint has `noted` nothing, that is any record
/// before the `queues_end`.
fn mark_incomplete_part(
    queues: &ConsumeQueues,
    index: &Index,
    log: &MappedFileQueue,
    noted: Option<CompleteFrom>,
    queues_end: u64,
) -> Result<()> {
    let completeness = queues.completeness();
    completeness.mark_queues_lack(noted.map_or(queues_end, |from| from.queues));
    if let Some(from) = noted {
        completeness.mark_index_lacks(from.index);
    } else if let Some(gap) = index.gaps(true).first()
        && first_without_keys(index, log, log.min_offset()..gap.end)?.is_some()
    {
        // An index of RocketMQ may begin later than its log. The gap ends in its first record.
        completeness.mark_index_lacks(gap.end - 1);
    }
    Ok(())
}
