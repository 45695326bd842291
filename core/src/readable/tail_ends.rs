//! How far tails and durable scans read, and how the bindings wait for more.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cairnlog_log::Pending;
use cairnlog_log::internals::{
    DurableHere, DurableThere, ScanEnd, SyncingEnd, TailLimit, check_queue_id, check_topic,
};

use super::{ReadableStore, WrittenBy};
use crate::delivery::read::{QueueBatch, ReadRequest, TailRules, WaitFuture};
use crate::filter::Filter;
use crate::runtime::error::Result;
use crate::types::offset::{PhysicalOffset, QueueOffset};

impl ReadableStore {
    /// The rules for a new tail of a queue.
    #[doc(hidden)]
    #[must_use]
    pub fn tail_rules(&self) -> TailRules {
        TailRules::new(self.has_strict_tails())
    }

    pub(super) fn has_strict_tails(&self) -> bool {
        self.options().is_none_or(|options| options.strict_tail)
    }

    /// The queue offset at which [`Self::tail`] begins. Has its errors.
    #[doc(hidden)]
    pub fn begin_tail(
        &self,
        topic: &str,
        queue_id: i32,
        from: QueueOffset,
        filter: &Filter,
        rules: &mut TailRules,
    ) -> Result<QueueOffset> {
        if self.remote().is_some() {
            self.check().and(check_topic(topic)).and(check_queue_id(queue_id))?;
            return Ok(from);
        }
        if let WrittenBy::OtherProcess(watched) = &self.written_by {
            watched.refresh_files();
        }
        let reading = self.reading_of(topic, queue_id)?;
        let from = reading.begin_at(topic, queue_id, from)?;
        let first = ReadRequest::new(topic, queue_id, from.to_i64()).max_messages(1);
        rules.begin(reading, &first.filter(filter.clone()))
    }

    /// Like [`Self::read`], for a binding that has its own tail of queues.
    #[doc(hidden)]
    pub fn read_for_tail(
        &self,
        request: &ReadRequest<'_>,
        rules: &mut TailRules,
    ) -> Result<QueueBatch> {
        if let WrittenBy::Cluster(queues) = &self.written_by {
            return rules.check_remote(request, queues.read(request)?);
        }
        let found = rules.read(self.reading()?, self.syncing_end().as_ref(), request);
        self.or_closed(found, |batch| !batch.messages().is_empty())
    }

    /// Whether the queues lack messages until a sync, for which a tail would ask.
    #[doc(hidden)]
    #[must_use]
    pub fn holds_messages_back(&self) -> bool {
        self.syncing_end().is_some_and(|end| end.holds_messages_back())
    }

    /// Asks for the sync that a tail awaits.
    #[doc(hidden)]
    pub fn begin_sync_for_tails(&self) -> Result<Pending> {
        self.log_for("tail")?.begin_sync_for_tails()
    }

    /// Like [`Self::wait_readable`], until a tail can read the byte, or can ask for its sync.
    #[doc(hidden)]
    pub fn wait_for_tail(&self, offset: PhysicalOffset, timeout: Duration) -> Result<bool> {
        let Some(end) = self.end_for_tails() else { return self.wait_readable(offset, timeout) };
        self.check()?;
        end.update_end();
        Ok(end.wait_past(offset.get(), Instant::now().checked_add(timeout)))
    }

    /// Like [`Self::wait_for_tail`], as a future.
    #[doc(hidden)]
    pub fn wait_for_tail_async(&self, offset: PhysicalOffset) -> Result<WaitFuture> {
        self.check()?;
        match &self.written_by {
            WrittenBy::OtherProcess(watched) if self.syncing_end().is_none() => {
                watched.update_end();
                let end = TailLimit(Arc::clone(&watched.of_log));
                watched.wait_async(move || end.is_past(offset.get()))
            }
            _ => self.wait_readable_async(offset),
        }
    }

    /// Like [`Self::wait_readable`], until a scan with the option `durable` can read the byte.
    #[doc(hidden)]
    pub fn wait_for_durable_scan(&self, offset: PhysicalOffset, timeout: Duration) -> Result<bool> {
        let end = self.log_for("scan")?.durable_end();
        self.check()?;
        end.update_end();
        Ok(end.wait_past(offset.get(), Instant::now().checked_add(timeout)))
    }

    /// Like [`Self::wait_for_durable_scan`], as a future.
    #[doc(hidden)]
    pub fn wait_for_durable_scan_async(&self, offset: PhysicalOffset) -> Result<WaitFuture> {
        self.log_for("scan")?.check()?;
        let WrittenBy::OtherProcess(watched) = &self.written_by else {
            let durable = self.log.durable().clone();
            return Ok(WaitFuture::new(durable, offset.get().saturating_add(1)));
        };
        watched.update_end();
        let end = DurableThere(Arc::clone(&watched.of_log));
        watched.wait_async(move || end.is_past(offset.get()))
    }

    /// `None` if the tails of this store ask for no sync.
    pub(super) fn syncing_end(&self) -> Option<SyncingEnd> {
        let reads_uncommitted = self.options().is_some_and(|options| options.read_uncommitted);
        self.local.as_ref().filter(|_| !reads_uncommitted)?.syncing_end()
    }

    /// `None` if tails read everything that is committed in this process.
    pub(super) fn end_for_tails(&self) -> Option<Arc<dyn ScanEnd>> {
        self.syncing_end().map(|end| Arc::new(end) as _).or_else(|| self.end_for_reads())
    }

    /// The same for reads that follow the flush mode of the writer, as the queues do.
    pub(super) fn end_for_reads(&self) -> Option<Arc<dyn ScanEnd>> {
        match &self.written_by {
            WrittenBy::ThisProcess(writer) if writer.options.reads_only_durable() => {
                Some(Arc::new(DurableHere(self.log.durable().clone())))
            }
            WrittenBy::ThisProcess(_) | WrittenBy::Cluster(_) => None,
            WrittenBy::OtherProcess(watched) => {
                Some(Arc::new(TailLimit(Arc::clone(&watched.of_log))))
            }
        }
    }
}
