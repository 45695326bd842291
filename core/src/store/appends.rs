//! The append calls of a store and of its prepared queues.

use std::ops::Range;
use std::sync::Arc;

use cairnlog_log::bindings::Input;
use cairnlog_log::internals::{Appends, Caller, Placement};
use cairnlog_log::{AppendFuture, CompletionSink, Compression, Pending};

use super::Store;
use super::queue_appender::QueueAppender;
use crate::runtime::error::Result;
use crate::types::message::{EncodedBatch, Message};
use crate::types::offset::{AppendResult, QueueOffset};
#[cfg(doc)]
use crate::{Error, Status};

impl Store {
    /// Appends a message. Returns its position when the message is as safe as `flush_mode` and its
    /// `wait_store_ok` promise. The [crate page](crate) says what the message then survives.
    ///
    /// # Errors
    ///
    /// Nothing was stored:
    ///
    /// - [`Status::StoreClosed`], [`Status::Forked`]: the store was closed, or it belongs to the
    ///   parent of this process.
    /// - [`Status::Fenced`]: an earlier write or sync failed. Close the store and open it again.
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`],
    ///   [`Status::QueueIdIllegal`], [`Status::BodyEmpty`], [`Status::BodyTooLarge`],
    ///   [`Status::PropertiesIllegal`], [`Status::PropertiesTooLarge`],
    ///   [`Status::MessageTooLarge`], [`Status::InvalidArgument`]: the message is illegal.
    /// - [`Status::BatchIllegal`]: the topic has batch queues, which take only [inner
    ///   batches](Store::append_inner_batch).
    /// - [`Status::PageCacheBusy`]: another append holds the append lock for too long. Try again.
    /// - [`Status::DiskUsageHigh`]: `retention_enable` is set and the disk is too full, or
    ///   `when_full` is `refuse` and the log has reached its limit. Free space.
    ///   A message with [`PROPERTY_FINISHES`](crate::PROPERTY_FINISHES) is not refused.
    /// - [`Status::DiskFull`], [`Status::FileTooLarge`], [`Status::ReadOnlyFileSystem`],
    ///   [`Status::PathNotFound`], [`Status::TooManyOpenFiles`], [`Status::OutOfMemory`],
    ///   [`Status::PoolExhausted`], [`Status::NotWriteable`], [`Status::Io`]: there is no space, or
    ///   the next log file cannot be created. Later appends can succeed.
    ///
    /// The message is in the log, at the position in [`Error::appended`], but it may not be
    /// durable:
    ///
    /// - [`Status::FlushTimeout`]: its sync did not finish within `sync_flush_timeout_ms`.
    /// - [`Status::Io`], [`Status::DiskFull`], [`Status::Fenced`]: its sync failed. The store is
    ///   now fenced.
    ///
    /// In a client of a shared store, the message may be stored or not:
    ///
    /// - [`Status::WaitTimeout`]: the leader is stopped, and `sync_flush_timeout_ms` is over. The
    ///   error names its process. With async flush, an append waits without a limit.
    pub fn append(&self, message: &Message<'_>) -> Result<AppendResult> {
        self.kind.append(message)
    }

    /// Appends a message without waiting for its sync. To wait, use the returned [`Pending`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`]. A failure of the sync shows only in the [`Pending`].
    pub fn begin_append(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        self.kind.begin_append(message, Caller::WaitsLater)
    }

    /// Like [`Store::begin_append`], for a caller that waits at once. In a client of a shared
    /// store, the message is then usually safe on return, which saves a second request.
    #[doc(hidden)]
    pub fn begin_append_and_wait(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        self.kind.begin_append(message, Caller::WaitsHere)
    }

    /// Appends messages in order, and waits once for all of them.
    ///
    /// The call stops at the first message that fails. `results` gets one entry for each appended
    /// message, also when the call returns an error.
    ///
    /// Small messages take about half the time of single calls, because many of them are written
    /// under one lock. Messages of other threads can get between them.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`], for the first message that failed.
    pub fn append_many(
        &self,
        messages: &[Message<'_>],
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        let (pending, appended) =
            self.kind.append_all(Appends::Each(messages), Caller::WaitsHere, results);
        let waited = pending.wait();
        appended.and(waited)
    }

    /// Appends messages in order without waiting for their sync.
    ///
    /// Returns a [`Pending`] for all messages that were appended, and the error of the first one
    /// that failed. Use the [`Pending`] also when there is an error. `results` gets one entry for
    /// each appended message.
    pub fn begin_append_many(
        &self,
        messages: &[Message<'_>],
        results: &mut Vec<AppendResult>,
    ) -> (Pending, Result<()>) {
        self.kind.append_all(Appends::Each(messages), Caller::WaitsLater, results)
    }

    /// Appends the messages of an encoded batch as consecutive records in one log file: all of them
    /// or none. This also holds for readers in other processes, and after a crash of this one or a
    /// power failure.
    ///
    /// If the batch names neither a queue nor keys, and all its messages have the same first key,
    /// it goes to the queue of this key.
    ///
    /// # Errors
    ///
    /// - [`Status::BatchIllegal`]: the encoding is malformed, the batch is empty or too large, an
    ///   item has no body or contradicts [what all share](EncodedBatch::shared), or the batch is
    ///   transactional or delayed.
    /// - Those of [`Store::append`].
    pub fn append_batch(&self, batch: &EncodedBatch<'_>) -> Result<AppendResult> {
        self.kind.append_one(Appends::batch(batch))
    }

    /// Like [`Store::append_batch`], but the keys of the messages do not choose the queue.
    #[doc(hidden)]
    pub fn append_batch_in_turn(&self, batch: &EncodedBatch<'_>) -> Result<AppendResult> {
        self.kind.append_one(Appends::Batch(*batch, Placement::ROUND_ROBIN))
    }

    /// Appends an encoded batch as [`Store::append_batch`] does, but does not wait for its sync. To
    /// wait, use the returned [`Pending`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_batch`]. A failure of the sync shows only in the [`Pending`].
    pub fn begin_append_batch(&self, batch: &EncodedBatch<'_>) -> Result<(AppendResult, Pending)> {
        self.kind.begin_one(Appends::batch(batch), Caller::WaitsLater)
    }

    /// Fails if an input that has grown over these sizes is too large for this store.
    #[doc(hidden)]
    pub fn check_growth(&self, input: Input, bytes: Range<usize>) -> Result<()> {
        self.kind.check_growth(input, bytes)
    }

    /// Appends a message only if it gets this queue offset, so only if no other message was
    /// appended to its queue since the caller has read it. An empty queue has the queue offset 0.
    ///
    /// In a topic with several queues, the message needs a queue id or a key. If its unique key
    /// makes it a duplicate, the call returns the first message, as [`Store::append`] does.
    ///
    /// ```
    /// # let directory = tempfile::tempdir()?;
    /// # let mut options = cairnlog::StoreOptions::default();
    /// # options.segment_size_bytes = 1 << 20;
    /// # let store = cairnlog::Store::open(directory.path(), &options)?;
    /// use cairnlog::{Message, QueueOffset};
    ///
    /// let opened = Message::new("account-7", b"opened");
    /// store.append_if(&opened, QueueOffset::new(0))?;
    /// let refused = store.append_if(&opened, QueueOffset::new(0)).unwrap_err();
    /// assert_eq!(refused.next_queue_offset(), Some(QueueOffset::new(1)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// - [`Status::Conflict`]: the queue is at another queue offset, which
    ///   [`Error::next_queue_offset`] has. Nothing was stored.
    /// - [`Status::InvalidArgument`]: the message has a delay, belongs to a transaction, or could
    ///   go to any of several queues.
    /// - [`Status::Unsupported`]: the store is a cluster.
    /// - Those of [`Store::append`].
    pub fn append_if(
        &self,
        message: &Message<'_>,
        queue_offset: QueueOffset,
    ) -> Result<AppendResult> {
        self.kind.append_one(Appends::At(message, queue_offset.get()))
    }

    /// Appends a message as [`Store::append_if`] does, but does not wait for its sync. To wait, use
    /// the returned [`Pending`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_if`]. A failure of the sync shows only in the [`Pending`].
    pub fn begin_append_if(
        &self,
        message: &Message<'_>,
        queue_offset: QueueOffset,
    ) -> Result<(AppendResult, Pending)> {
        self.kind.begin_one(Appends::At(message, queue_offset.get()), Caller::WaitsLater)
    }

    /// Appends a batch as [`Store::append_batch`] does, but only if its first message gets this
    /// queue offset.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_if`] and [`Store::append_batch`].
    pub fn append_batch_if(
        &self,
        batch: &EncodedBatch<'_>,
        queue_offset: QueueOffset,
    ) -> Result<AppendResult> {
        self.kind.append_one(Appends::Batch(*batch, Placement::at(queue_offset.get())))
    }

    /// Appends a batch as [`Store::append_batch_if`] does, but does not wait for its sync. To wait,
    /// use the returned [`Pending`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_batch_if`]. A failure of the sync shows only in the [`Pending`].
    pub fn begin_append_batch_if(
        &self,
        batch: &EncodedBatch<'_>,
        queue_offset: QueueOffset,
    ) -> Result<(AppendResult, Pending)> {
        let appends = Appends::Batch(*batch, Placement::at(queue_offset.get()));
        self.kind.begin_one(appends, Caller::WaitsLater)
    }

    /// Appends the messages of a batch as one compressed message: a *pack*. Any topic takes it.
    ///
    /// The pack has the fields of `batch.shared`, also a delay or a unique key. Scans and look-ups
    /// return the messages in it one by one. Queues, consumers and RocketMQ see one message with
    /// these fields, which [`MessageView::unpack`](crate::MessageView::unpack) takes apart.
    ///
    /// # Errors
    ///
    /// - [`Status::BatchIllegal`]: the batch has no items, or a malformed one.
    /// - [`Status::BodyTooLarge`]: the items have more than `max_message_size_bytes`.
    /// - Those of [`Store::append`].
    pub fn append_packed(
        &self,
        batch: &EncodedBatch<'_>,
        compression: Compression,
    ) -> Result<AppendResult> {
        batch.with_pack(compression, |pack| self.append(pack))
    }

    /// Appends an encoded batch as one record that holds all its messages.
    ///
    /// The first message of a topic decides about all its queues. A topic that began with an inner
    /// batch takes only inner batches, and any other topic takes none.
    ///
    /// # Errors
    ///
    /// - [`Status::BatchIllegal`]: as for [`Store::append_batch`], or the topic takes no inner
    ///   batches.
    /// - Those of [`Store::append`].
    pub fn append_inner_batch(&self, batch: &EncodedBatch<'_>) -> Result<AppendResult> {
        self.kind.append_one(Appends::InnerBatch(*batch))
    }

    /// Appends a batch as [`Store::append_inner_batch`] does, but does not wait for its sync. To
    /// wait, use the returned [`Pending`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_inner_batch`]. A failure of the sync shows only in the [`Pending`].
    pub fn begin_append_inner_batch(
        &self,
        batch: &EncodedBatch<'_>,
    ) -> Result<(AppendResult, Pending)> {
        self.kind.begin_one(Appends::InnerBatch(*batch), Caller::WaitsLater)
    }

    /// Appends a message and returns a future that resolves when the message is acknowledged.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`] for which nothing was stored. Later failures are the result of
    /// the future.
    pub fn append_async(&self, message: &Message<'_>) -> Result<AppendFuture> {
        AppendFuture::new(|sink| self.kind.send(message, sink, 0))
    }

    /// Appends a message and reports its acknowledgement to a [`CompletionSink`]. For bindings to
    /// other languages.
    ///
    /// The sink gets exactly one [`Completion`](crate::Completion) with this `token` if the call
    /// succeeds, and none if it fails. Completions that are ready at the same time come in one
    /// call.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`] for which nothing was stored.
    pub fn append_to_sink(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        self.kind.submit(message, sink, token)
    }

    /// Like [`Store::append_to_sink`], but only the sink gets the position. So on a cluster, this
    /// does not wait for the broker.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_to_sink`].
    pub fn submit(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        self.kind.send(message, sink, token).map(drop)
    }

    /// Prepares a queue for many appends, which then do not look it up again.
    ///
    /// # Errors
    ///
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`],
    ///   [`Status::QueueIdIllegal`]: there can be no such queue.
    pub fn queue(&self, topic: &str, queue_id: i32) -> Result<QueueAppender> {
        QueueAppender::new(&self.kind, topic, queue_id)
    }

    /// Gives a topic a fixed number of queues, so that all members of a consumer group get
    /// messages. From now on, messages with [`ANY_QUEUE`](crate::ANY_QUEUE) go to all these queues.
    ///
    /// The number stays when the store is opened again, so a program can make this call at each
    /// start. You can change it: messages stay in their queues. Topics do not need this call, but
    /// without it their messages go to queue 0 unless they name another one.
    ///
    /// # Errors
    ///
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`]: there can be
    ///   no such topic.
    /// - [`Status::InvalidArgument`]: the number is not from 1 to 1024.
    /// - [`Status::Io`], [`Status::DiskFull`]: the file `config/topics.json` cannot be written.
    pub fn create_topic(&self, topic: &str, queue_count: u32) -> Result<()> {
        self.backend().create_topic(topic, queue_count)
    }

    /// Gives a topic priorities from 0 to `priorities` - 1, each with its own queue. All members of
    /// a consumer group then read all these queues, the highest one first. A message has the
    /// priority 0 unless [`Message::priority`] names another one.
    ///
    /// The priorities stay when the store is opened again, so a program can make this call at each
    /// start. You can change their number.
    ///
    /// # Errors
    ///
    /// Those of [`Store::create_topic`].
    pub fn create_priority_topic(&self, topic: &str, priorities: u32) -> Result<()> {
        self.backend().create_priority_topic(topic, priorities)
    }
}
