//! The way into the log, except for what a slave copies from its master. A message takes these
//! steps:
//!
//! 1. *Refuse* it if the store is closed or fenced, if the disk is too full, or if it must wait
//!    for slaves and there are too few.
//! 2. *Choose its queue*, and classify it (`MessageKind`). A job goes to the engine (`jobs.rs`).
//! 3. *Check it*, and compute its size and its CRC, while other threads can append. For a message
//!    with only a body, most of this is known already.
//! 4. *Lock the log*, take the next queue offset, and encode the record where the log keeps it: in
//!    the file's mapping, or with `flush_mode=sync` in the staging buffer.
//! 5. *Publish the record*, which wakes readers and the dispatcher. A record in a buffer does that
//!    when it is committed.
//! 6. *Join a sync*, and wait for it if the caller wants that (`acknowledge.rs`).
//!
//! Steps 4 and 5 are in `commit_log/append.rs`. `fast_path.rs` takes the steps for a message with
//! only a body, and `internal.rs` for the engine's own records. The engine reaches the [`Appender`]
//! only through [`Log`](crate::Log).
//!
//! Here an append is *acknowledged* when it is as safe as the options promise: in the page cache,
//! synced, or copied to slaves. This has nothing to do with the acknowledgement of a consumer.

mod acknowledge;
mod appends;
mod batches;
mod conditional;
mod disk_limit;
mod fast_path;
mod input_size;
mod internal;
mod jobs;
mod many;
mod partitioner;
mod pending;
mod queue_appender;

use std::slice;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

pub use acknowledge::{check_within, not_durable_in_time};
pub use appends::Appends;
pub(crate) use fast_path::has_fast_path;
pub use fast_path::out_of_line;
pub use input_size::Input;
pub use internal::{Finish, HeldAppendLock, Limits, RecordWriter};
pub use jobs::JobWriter;
use jobs::no_jobs;
pub(crate) use partitioner::Partitioner;
pub use partitioner::Placement;
pub use pending::Caller;
pub use pending::{AppendFuture, Pending};
pub use queue_appender::QueueAppender;

use crate::commit_log::{
    CommitLog, FindQueue, MessageKind, Publish, QueueByName, QueueState, RecordBuilder, TopicTable,
    check_topic,
};
use crate::files::clock::{Clock, ClockSteps};
use crate::files::codec::record::NewRecord;
use crate::files::space::SpaceAccount;
use crate::flush::{Acknowledged, CompletionSink, FlushServices};
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::runtime::fence::Fence;
use crate::runtime::metrics::Recorder;
use crate::sys::{Moment, Origin};
use crate::types::message::Message;
use crate::types::offset::AppendResult;
use crate::types::stats::Counters;
use crate::types::status::Status;

/// What an append needs. All features of an open store share it.
pub struct Appender {
    pub options: StoreOptions,
    /// Whether an append is done as soon as its record is in the mapping.
    pub has_fast_path: bool,
    /// The process that opened the store. A forked child must not write.
    pub origin: Origin,
    pub closed: AtomicBool,
    pub fence: Arc<Fence>,
    pub space: Arc<SpaceAccount>,
    /// While the log is larger, appends are refused. 0 if its size does not matter.
    pub max_log_bytes: u64,
    pub clock: Arc<dyn Clock>,
    /// Detects when the wall clock was set.
    pub clock_steps: Arc<ClockSteps>,
    pub commit_log: CommitLog,
    pub builder: RecordBuilder,
    /// For messages that were in the store before, and for the engine's own.
    pub reappend_builder: RecordBuilder,
    pub topics: Arc<TopicTable>,
    /// Chooses the queue of a message that names none.
    pub partitioner: Partitioner,
    /// Not set in a log without the engine, which refuses jobs.
    pub job_writer: OnceLock<Weak<dyn JobWriter>>,
    pub counters: Counters,
    pub metrics: Arc<Recorder>,
    pub flush: FlushServices,
    /// The physical offset up to which appends are synced and copied, as far as that is required.
    pub acknowledged: Acknowledged,
}

impl std::fmt::Debug for Appender {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Appender({})", self.space.store_path.display())
    }
}

// The functions of a single append are always inlined, so that the new record and the result stay
// in registers. Otherwise the program copies a struct that it has just written, and the processor
// must wait until these writes are done. That costs more than the instructions.
impl Appender {
    /// Appends a message and waits until it is acknowledged.
    pub fn append(&self, message: &Message<'_>) -> Result<AppendResult> {
        let append = || self.acknowledge_now(self.write_message(&self.builder, message)?, message);
        self.fast_path_or(message, None, |appended| appended, append)
    }

    /// Appends a message, and leaves it to the caller to wait.
    pub fn begin_append(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        let append =
            || self.acknowledge_later(self.write_message(&self.builder, message)?, message);
        self.fast_path_or(message, None, |appended| (appended, Pending::done()), append)
    }

    /// Appends a message, and reports its acknowledgement to a sink.
    pub fn append_to_sink(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        self.start_completions()?;
        let write = || self.write_message(&self.builder, message);
        let appended = self.fast_path_or(message, None, |appended| appended, write)?;
        self.submit(appended, message, sink, token)
    }

    /// Runs an append, and counts its duration and whether it was refused.
    #[inline(always)]
    pub fn timed<T>(&self, append: impl FnOnce() -> Result<T>) -> Result<T> {
        let begin = self.clock.monotonic_ms();
        let sampled = self.begin_sample();
        let result = append();
        if let Err(error) = &result {
            self.count_refused(error);
        }
        self.counters.appends_took(1, self.clock.monotonic_ms().saturating_sub(begin));
        if let Some(begin) = sampled {
            self.metrics.append_took(begin.elapsed_ns());
        }
        result
    }

    /// The start time, if this append is to be measured. Measuring takes a tenth of the time of an
    /// append that waits for no sync.
    #[inline(always)]
    fn begin_sample(&self) -> Option<Moment> {
        (self.syncs_appends() || self.metrics.is_sampled()).then(Moment::now)
    }

    #[cold]
    fn count_refused(&self, error: &Error) {
        // After a failed wait for the sync, the record is in the log.
        if error.appended().is_none() {
            self.metrics.refused();
        }
    }

    #[inline]
    pub fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Fails if the store was closed, or belongs to the parent process.
    #[inline(always)]
    pub fn check_readable(&self) -> Result<()> {
        if self.origin.is_parent() {
            let what = "a forked child cannot use the store of its parent";
            return Err(Error::new(Status::Forked, what));
        }
        if self.is_closed() {
            return Err(Error::new(Status::StoreClosed, "the store was closed"));
        }
        Ok(())
    }

    /// Fails if the store was closed or fenced, or belongs to the parent process.
    #[inline]
    pub fn check(&self) -> Result<()> {
        self.check_readable()?;
        self.fence.check()
    }

    /// Like [`Appender::check_appendable`], but also succeeds on a disk that is too full.
    pub fn check_writable(&self, message: &Message<'_>) -> Result<()> {
        self.check()?;
        self.check_copies(message)
    }

    /// Fails if the store takes no writes, if the disk is too full for the message, or if a message
    /// waits for slaves and there are too few.
    #[inline(always)]
    pub fn check_appendable(&self, message: &Message<'_>) -> Result<()> {
        self.check()?;
        self.check_disk(message)?;
        self.check_copies(message)
    }

    /// Whether [`Appender::check_appendable`] can fail for another reason than the fence, which the
    /// log checks, too. This is quicker, because it makes no error.
    #[inline(always)]
    fn may_refuse(&self) -> bool {
        self.origin.is_parent()
            || self.is_closed()
            || self.space.may_refuse(0)
            || self.acknowledged.copies.are_needed()
    }

    /// Checks that a message which waits for slaves could be acknowledged now.
    #[inline(always)]
    fn check_copies(&self, message: &Message<'_>) -> Result<()> {
        if self.acknowledged.copies.are_needed() && message.wait_store_ok {
            self.acknowledged.copies.check(self.commit_log.files().published())
        } else {
            Ok(())
        }
    }

    /// Checks that the store takes appends and that the queue of the message is legal. Returns its
    /// topic and queue id.
    #[inline(always)]
    pub fn queue_of<'m>(&self, message: &Message<'m>) -> Result<(&'m str, i32)> {
        self.check_appendable(message)?;
        check_topic(message.topic)?;
        Ok((message.topic, self.queue_id_of(message)?))
    }

    /// Writes a message to the log, without waiting for its sync.
    #[inline(always)]
    pub(crate) fn write_message(
        &self,
        builder: &RecordBuilder,
        message: &Message<'_>,
    ) -> Result<AppendResult> {
        let (topic, queue_id) = self.queue_of(message)?;
        self.write_by_kind(builder, message, topic, queue_id, self.by_name(topic, queue_id))
    }

    #[inline(always)]
    pub fn by_name<'a>(&'a self, topic: &'a str, queue_id: i32) -> QueueByName<'a> {
        QueueByName { topics: &self.topics, topic, queue_id }
    }

    /// Classifies a message, and writes it. `queue` finds the one with this topic and queue id,
    /// which the caller has checked.
    #[inline(always)]
    fn write_by_kind(
        &self,
        builder: &RecordBuilder,
        message: &Message<'_>,
        topic: &str,
        queue_id: i32,
        queue: impl FindQueue,
    ) -> Result<AppendResult> {
        if let Some(body) = builder.plain(message, topic) {
            return self.commit_log.lock()?.write_plain(body, queue, Publish::AtOnce);
        }
        match builder.classify(message, topic)? {
            MessageKind::Ordinary => {
                let mut new_record = builder.message(message, topic, queue_id);
                builder.check(message, &mut new_record)?;
                let new_records = slice::from_ref(&new_record);
                self.commit_log.lock()?.find_queue_and_write(new_records, queue, 1, Publish::AtOnce)
            }
            MessageKind::DelayLevel(level) => {
                let writer = self.job_writer()?.ok_or_else(no_jobs)?;
                let records = RecordWriter { appender: self, builder };
                writer.write_level_from_now(&records, message, topic, queue_id, level)
            }
            MessageKind::Job => self.write_possible_job(builder, message, topic, queue_id),
        }
    }

    /// Writes a message to a queue, which the caller has checked, and ignores its delay. If the
    /// builder names a queue offset, this is a conditional append.
    pub fn write_now(
        &self,
        builder: &RecordBuilder,
        message: &Message<'_>,
        topic: &str,
        queue_id: i32,
    ) -> Result<AppendResult> {
        let mut new_record = builder.message(message, topic, queue_id);
        builder.check(message, &mut new_record)?;
        let new_records = slice::from_ref(&new_record);
        match builder.queue_offset {
            None => self.write_records(new_records, topic, queue_id, 1),
            Some(offset) => self.write_records_if(new_records, (topic, queue_id), 1, offset),
        }
    }

    /// Writes a message to the queue of a `QueueAppender`, without waiting for its sync.
    #[inline(always)]
    pub(crate) fn write_to_queue(
        &self,
        message: &Message<'_>,
        queue: &QueueState,
    ) -> Result<AppendResult> {
        self.check_appendable(message)?;
        self.write_by_kind(&self.builder, message, queue.topic_name(), queue.queue_id, queue)
    }

    /// Writes records to the log. They count as `count` messages of their queue. The caller has
    /// checked the topic and the queue id.
    pub fn write_records(
        &self,
        new_records: &[NewRecord<'_>],
        topic: &str,
        queue_id: i32,
        count: u32,
    ) -> Result<AppendResult> {
        let queue = self.by_name(topic, queue_id);
        self.tracking_waiting_jobs(topic, || {
            self.commit_log.lock()?.find_queue_and_write(new_records, queue, count, Publish::AtOnce)
        })
    }
}
