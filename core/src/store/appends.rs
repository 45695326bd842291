//! The append calls of a store and of its prepared queues.

use std::sync::Arc;

use super::queue_appender::{PreparedQueue, QueueAppender};
use super::shared::calls::Calls;
use super::{Access, Store};
use crate::delivery::group::Groups;
use crate::log::commit_log::{check_queue_id, check_topic};
use crate::log::flush::CompletionSink;
use crate::log::writer::{AppendFuture, Caller, Pending};
use crate::runtime::error::{Error, Result};
use crate::sharing::{AnswerWhen, Appends};
use crate::types::message::{EncodedBatch, Message};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// The most queues that [`Store::create_topic`] takes. Each has files of its own.
const MAX_QUEUES: u32 = 1024;

impl Store {
    /// Appends a message. Returns its position when the message is as safe as `flush_mode` and its
    /// `wait_store_ok` promise; see the table on the [crate page](crate).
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
    /// - [`Status::DiskUsageHigh`]: `retention_enable` is set and the disk is too full. Free space.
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
    pub fn append(&self, message: &Message<'_>) -> Result<AppendResult> {
        match self.here() {
            Ok(here) => here.writer.append(message),
            Err(shared) => shared.append_now(Appends::one(message)),
        }
    }

    /// Appends a message without waiting for its sync. To wait, use the returned [`Pending`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`]. A failure of the sync shows only in the [`Pending`].
    pub fn begin_append(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        let here = match self.here() {
            Ok(here) => here,
            Err(shared) => return shared.append_later(Appends::one(message)),
        };
        let writer = &here.writer;
        let append =
            || writer.acknowledge_later(writer.write_message(&writer.builder, message)?, message);
        let done = |placed| (placed, Pending::done());
        writer.quickly_or(message, None, done, append)
    }

    /// Like [`Store::begin_append`], for a caller that waits at once. If another process writes to
    /// the store, the message is safe when this returns, which saves a second request.
    #[doc(hidden)]
    pub fn begin_append_and_wait(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        match self.here() {
            Ok(_) => self.begin_append(message),
            Err(shared) => Ok((shared.append_now(Appends::one(message))?, Pending::done())),
        }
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
        let here = match self.here() {
            Ok(here) => here,
            Err(shared) => {
                return shared.append(Appends::Each(messages), shared.acknowledged(), results);
            }
        };
        let (pending, appended) = here.writer.append_many(messages, results, Caller::WaitsHere);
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
        match self.here() {
            Ok(here) => here.writer.append_many(messages, results, Caller::WaitsLater),
            Err(shared) => {
                let appends = Appends::Each(messages);
                let appended = shared.append(appends, AnswerWhen::Stored, results);
                match shared.pending(&appends, results.last()) {
                    Ok(pending) => (pending, appended),
                    Err(error) => (Pending::done(), appended.and(Err(error))),
                }
            }
        }
    }

    /// Appends the messages of an encoded batch as consecutive records in one log file: all of them
    /// or none.
    ///
    /// # Errors
    ///
    /// - [`Status::BatchIllegal`]: the encoding is malformed, the batch is empty or too large, an
    ///   item has no body, or the batch is transactional or delayed.
    /// - Those of [`Store::append`].
    pub fn append_batch(&self, batch: &EncodedBatch<'_>) -> Result<AppendResult> {
        let here = match self.here() {
            Ok(here) => here,
            Err(shared) => return shared.append_now(Appends::Batch(*batch)),
        };
        let writer = &here.writer;
        writer.timed(|| writer.acknowledge_now(writer.write_batch(batch)?, &batch.shared))
    }

    /// Appends an encoded batch as [`Store::append_batch`] does, but does not wait for its sync. To
    /// wait, use the returned [`Pending`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::append_batch`]. A failure of the sync shows only in the [`Pending`].
    pub fn begin_append_batch(&self, batch: &EncodedBatch<'_>) -> Result<(AppendResult, Pending)> {
        let here = match self.here() {
            Ok(here) => here,
            Err(shared) => return shared.append_later(Appends::Batch(*batch)),
        };
        let writer = &here.writer;
        writer.timed(|| writer.acknowledge_later(writer.write_batch(batch)?, &batch.shared))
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
        let here = match self.here() {
            Ok(here) => here,
            Err(shared) => return shared.append_now(Appends::InnerBatch(*batch)),
        };
        let writer = &here.writer;
        writer.timed(|| {
            writer.acknowledge_now(writer.write_inner_batch(&writer.builder, batch)?, &batch.shared)
        })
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
        let here = match self.here() {
            Ok(here) => here,
            Err(shared) => return shared.append_later(Appends::InnerBatch(*batch)),
        };
        let writer = &here.writer;
        writer.timed(|| {
            writer
                .acknowledge_later(writer.write_inner_batch(&writer.builder, batch)?, &batch.shared)
        })
    }

    /// Appends a message and returns a future that resolves when the message is acknowledged.
    ///
    /// # Errors
    ///
    /// Those of [`Store::append`] for which nothing was stored. Later failures are the result of
    /// the future.
    pub fn append_async(&self, message: &Message<'_>) -> Result<AppendFuture> {
        let here = match self.here() {
            Ok(here) => here,
            Err(shared) => {
                return AppendFuture::new(|sink| shared.append_to_sink(message, sink, 0));
            }
        };
        let writer = &here.writer;
        let placed = writer.write_counted(message)?;
        writer.future(placed, message)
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
        let here = match self.here() {
            Ok(here) => here,
            Err(shared) => return shared.append_to_sink(message, sink, token),
        };
        let writer = &here.writer;
        let placed = writer.write_counted(message)?;
        writer.submit(placed, message, sink, token)
    }

    /// Prepares a queue for many appends, which then do not look it up again.
    ///
    /// # Errors
    ///
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`],
    ///   [`Status::QueueIdIllegal`]: there can be no such queue.
    pub fn queue(&self, topic: &str, queue_id: i32) -> Result<QueueAppender> {
        match &self.access {
            Access::Own { inner, .. } => inner.writer.check_readable()?,
            Access::Shared(_) => self.check()?,
        }
        check_topic(topic)?;
        check_queue_id(queue_id)?;
        Ok(QueueAppender(match &self.access {
            Access::Own { inner, .. } => {
                let (writer, queue) = (&inner.writer, inner.writer.topics.queue(topic, queue_id));
                PreparedQueue::Own { writer: Arc::clone(writer), queue }
            }
            Access::Shared(shared) => {
                let (shared, topic) = (Arc::clone(shared), topic.to_owned());
                PreparedQueue::Shared { shared, topic, queue_id }
            }
        }))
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
        if let Some(office) = self.office() {
            return office.create_topic(topic, queue_count);
        }
        let groups = self.check_new_topic(topic, queue_count, "queues")?;
        groups.create_topic(topic, queue_count)?;
        if !groups.has_priorities(topic) {
            self.own()?.writer.partitioner.set(topic.to_owned(), queue_count);
        }
        Ok(())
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
        if let Some(office) = self.office() {
            return office.create_priority_topic(topic, priorities);
        }
        let groups = self.check_new_topic(topic, priorities, "priorities")?;
        groups.create_priority_topic(topic, priorities)?;
        self.own()?.writer.partitioner.end(topic);
        self.own()?.dispatching()?.dispatcher.interrupt();
        Ok(())
    }

    fn check_new_topic(&self, topic: &str, count: u32, of: &str) -> Result<&Groups> {
        let inner = self.own()?;
        inner.writer.log.check_open()?;
        let groups = inner.groups()?;
        check_topic(topic)?;
        if !(1..=MAX_QUEUES).contains(&count) {
            let what = format!("the number of {of} is illegal");
            return Err(Error::new(Status::InvalidArgument, what)
                .expected(format!("1 to {MAX_QUEUES}"), count));
        }
        Ok(groups)
    }
}
