//! Begins the tails of queues, and decides how far tails read.

use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::ReadableLog;
use cairnlog_log::internals::{
    DurableHere, ScanEnd, SyncingEnd, TailLimit, check_queue_id, check_topic,
};

use super::{ReadableStore, WrittenBy};
use crate::delivery::read::{AnyQueues, Tail, TailRules, TopicTail};
use crate::filter::Filter;
use crate::runtime::error::Result;
use crate::runtime::step::{Call, Step};
use crate::types::offset::QueueOffset;
#[cfg(doc)]
use crate::types::status::Status;

impl ReadableStore {
    /// Returns an iterator that reads a queue from a queue offset on and can wait for new messages.
    /// The offset 0 stands for the oldest message, and the queue need not exist yet.
    ///
    /// Except on a cluster or in the store of a broker, it returns only durable messages, unless
    /// `read_uncommitted` is set. It asks for their sync and waits for it, whatever its timeout is:
    /// in a reader, for at most 3 seconds.
    ///
    /// It fails if messages that it has not returned are gone, unless `strict_tail` is off.
    ///
    /// # Errors
    ///
    /// - [`Status::OffsetOutOfRange`]: the offset is not 0, and messages from there on are gone. Or
    ///   the queue ends before the offset, as in a restored backup. On a cluster, the first read
    ///   reports these.
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`],
    ///   [`Status::QueueIdIllegal`]: there can be no such queue.
    /// - [`Status::Io`], [`Status::TooManyOpenFiles`]: a queue file cannot be read.
    pub fn tail(
        &self,
        topic: &str,
        queue_id: i32,
        from: QueueOffset,
        filter: Filter,
    ) -> Result<Tail> {
        let queues = self.queues_for_tail(topic, queue_id)?;
        Tail::begin(queues, self.tail_rules(), (topic, queue_id), from, filter)
    }

    /// Like [`Self::tail`], for all queues of a topic. An offset other than 0 must be that of its
    /// only queue.
    #[doc(hidden)]
    pub fn tail_of_topic(
        &self,
        topic: &str,
        from: QueueOffset,
        filter: &Filter,
    ) -> Result<TopicTail> {
        let queues = self.queues_for_tail(topic, 0)?;
        TopicTail::begin(&queues, &|| self.tail_rules(), topic, from, filter)
    }

    /// Like [`Self::tail`], for the store's own use. It skips what retention has deleted, and asks
    /// for no sync.
    #[doc(hidden)]
    pub fn own_tail(&self, topic: &str, queue_id: i32, from: QueueOffset) -> Result<Tail> {
        let queues = self.queues_for_tail(topic, queue_id)?;
        Tail::begin(queues, TailRules::default(), (topic, queue_id), from, Filter::all())
    }

    /// Lets a forked child continue a tail of its parent. Fails unless it can use the store.
    #[doc(hidden)]
    pub fn inherit_tail(&self, tail: &mut TopicTail) -> Result<()> {
        self.check()?;
        tail.use_queues(&self.any_queues()?, self.syncing_end().as_ref());
        Ok(())
    }

    /// A step of [`Self::wait_message`]. [`Step::Read`] says that the message is there.
    #[doc(hidden)]
    pub fn step_to_message(
        &self,
        call: &mut Call,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
    ) -> Result<Step> {
        match self.wait_message(topic, queue_id, offset, Duration::ZERO) {
            Ok(true) => return Ok(Step::Read { is_at_end: false }),
            // A writer can still build a lost queue.
            Err(error) if !error.is_of_lost_queue() => return Err(error),
            not_there if !call.has_time() => return not_there.map(|_| Step::TimedOut),
            _ => {}
        }
        Ok(call.wait_for(self.any_queues()?.arrival(topic, queue_id, offset.get())?))
    }

    fn any_queues(&self) -> Result<AnyQueues> {
        self.remote().map_or_else(|| self.reading().cloned().map(AnyQueues::Local), Ok)
    }

    /// Fails if there can be no such queue.
    fn queues_for_tail(&self, topic: &str, queue_id: i32) -> Result<AnyQueues> {
        self.check()?;
        if let WrittenBy::OtherProcess(watched) = &self.written_by {
            watched.refresh_files();
        }
        let queues = self.any_queues()?;
        check_topic(topic).and(check_queue_id(queue_id))?;
        self.reading.iter().for_each(|reading| _ = reading.refresh());
        Ok(queues)
    }

    fn tail_rules(&self) -> TailRules {
        TailRules::new(self.has_strict_tails(), self.syncing_end())
    }

    pub(super) fn has_strict_tails(&self) -> bool {
        self.options().is_none_or(|options| options.strict_tail)
    }

    /// `None` if the tails of this store ask for no sync.
    fn syncing_end(&self) -> Option<SyncingEnd> {
        let reads_uncommitted = self.options().is_some_and(|options| options.read_uncommitted);
        self.local.as_ref().filter(|_| !reads_uncommitted).map(ReadableLog::syncing_end)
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
