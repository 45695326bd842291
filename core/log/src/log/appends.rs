//! The append calls of a [`Log`]. The module [`append`](crate::append) has their steps.

use std::ops::Range;
use std::sync::Arc;

use super::Log;
use crate::append::{AppendFuture, Appends, Caller, Input, Pending, Placement, QueueAppender};
use crate::commit_log::{check_queue_id, check_topic};
use crate::flush::CompletionSink;
use crate::runtime::error::Result;
use crate::types::message::{Compression, EncodedBatch, Message};
use crate::types::offset::{AppendResult, QueueOffset};
#[cfg(doc)]
use crate::{Error, FlushMode, Status};

impl Log {
    /// Appends a message. When this returns, it survives a crash of the process, unless it waits in
    /// the pool (`transient_store_pool_enable`). After [`Log::flush`], it also survives a power
    /// failure. With [`FlushMode::Sync`], this call waits for that, unless the message says no.
    ///
    /// # Errors
    ///
    /// The message is not in the log, unless [`Error::appended`] has its position.
    ///
    /// - [`Status::TopicIllegal`], [`Status::MessageTooLarge`] and others: the message is illegal.
    /// - [`Status::Unsupported`]: it has a delay, a TTL, a priority or a unique key.
    /// - [`Status::DiskFull`]: there is no space. Appends work again when there is.
    /// - [`Status::FlushTimeout`]: its sync took longer than `sync_flush_timeout_ms`.
    /// - Those of [`Log::flush`].
    #[inline]
    pub fn append(&self, message: &Message<'_>) -> Result<AppendResult> {
        self.appender.append(message)
    }

    /// Like [`Log::append`], but leaves the wait for the sync to the caller.
    #[inline]
    pub fn begin_append(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        self.appender.begin_append(message)
    }

    /// Like [`Log::append`], with a future for the outcome of the sync.
    pub fn append_async(&self, message: &Message<'_>) -> Result<AppendFuture> {
        AppendFuture::new(|sink| self.append_to_sink(message, sink, 0).map(Some))
    }

    /// Like [`Log::append`], but a thread of the log reports the outcome of the sync to `sink`,
    /// with `token`. After an error of this call, it reports nothing.
    #[inline]
    pub fn append_to_sink(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        self.appender.append_to_sink(message, sink, token)
    }

    /// Like [`Log::append_to_sink`], for a caller that needs only the sink's result.
    #[inline]
    pub fn submit(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        self.append_to_sink(message, sink, token).map(drop)
    }

    /// Like [`Log::append`], for messages up to the first that fails. Waits once for all, and adds
    /// their positions to `results`.
    pub fn append_many(
        &self,
        messages: &[Message<'_>],
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        let (pending, appended) =
            self.append_all(Appends::Each(messages), Caller::WaitsHere, results);
        appended.and(pending.wait())
    }

    /// Like [`Log::append`], but fails with [`Status::Conflict`] unless the message gets this queue
    /// offset.
    pub fn append_if(
        &self,
        message: &Message<'_>,
        queue_offset: QueueOffset,
    ) -> Result<AppendResult> {
        self.append_one(Appends::At(message, queue_offset.get()))
    }

    /// Like [`Log::append`], for all messages of a batch or none, also after a power failure.
    pub fn append_batch(&self, batch: &EncodedBatch<'_>) -> Result<AppendResult> {
        self.append_one(Appends::Batch(*batch, Placement::BY_KEY))
    }

    #[doc(hidden)]
    pub fn append_batch_in_turn(&self, batch: &EncodedBatch<'_>) -> Result<AppendResult> {
        self.append_one(Appends::Batch(*batch, Placement::ROUND_ROBIN))
    }

    /// Like [`Log::append_if`], for a batch and its first message.
    pub fn append_batch_if(
        &self,
        batch: &EncodedBatch<'_>,
        queue_offset: QueueOffset,
    ) -> Result<AppendResult> {
        self.append_one(Appends::Batch(*batch, Placement::at(queue_offset.get())))
    }

    /// Like [`Log::append_batch`], but as one record. The topic then takes only such records.
    pub fn append_inner_batch(&self, batch: &EncodedBatch<'_>) -> Result<AppendResult> {
        self.append_one(Appends::InnerBatch(*batch))
    }

    /// Like [`Log::append`], for the messages of a batch as one compressed message: a *pack*. Any
    /// topic takes it. It has the fields of `batch.shared`, and only these count for queues. Scans
    /// return the messages in it one by one.
    ///
    /// # Errors
    ///
    /// - [`Status::BatchIllegal`]: the batch has no items, or a malformed one.
    /// - [`Status::BodyTooLarge`]: the items have more than `max_message_size_bytes`.
    /// - Those of [`Log::append`].
    pub fn append_packed(
        &self,
        batch: &EncodedBatch<'_>,
        compression: Compression,
    ) -> Result<AppendResult> {
        batch.with_pack(compression, |pack| self.append(pack))
    }

    /// Fails if an input that has grown over these sizes is too large for this log.
    #[doc(hidden)]
    pub fn check_growth(&self, input: Input, bytes: Range<usize>) -> Result<()> {
        input.check_growth(bytes, || Ok(self.appender.options.max_message_size_bytes))
    }

    /// Looks up a queue once, for many appends. Fails if its topic or id is illegal.
    #[inline]
    pub fn queue(&self, topic: &str, queue_id: i32) -> Result<QueueAppender> {
        self.appender.check_readable()?;
        check_topic(topic)?;
        check_queue_id(queue_id)?;
        let queue = self.appender.topics.queue(topic, queue_id);
        Ok(QueueAppender { appender: Arc::clone(&self.appender), queue })
    }

    fn append_one(&self, appends: Appends<'_>) -> Result<AppendResult> {
        self.appender.append_one(appends, Caller::WaitsHere, |_| {}).map(|(appended, _)| appended)
    }
}
