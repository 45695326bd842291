//! The way into the log, except for what a slave copies from its master. A message takes these
//! steps, and the functions stand in this order:
//!
//! 1. *Refuse* it if the store is closed or fenced, if it is a new job and the disk is too full, or
//!    if it must wait for slaves and there are too few.
//! 2. *Choose its queue*, and classify it ([`MessageKind`]). A delayed message goes to the queue of
//!    its delay level. A job takes the further steps in `job_options.rs`.
//! 3. *Check it*, and compute its size and its CRC, while other threads can append. For a message
//!    with only a body, most of this is known already.
//! 4. *Lock the log*, take the next queue offset, and encode the record where the log keeps it: in
//!    the file's mapping, or before a sync in a buffer.
//! 5. *Publish the record*, which wakes readers and the dispatcher.
//! 6. *Join a sync*, and wait for it if the caller wants that.
//!
//! Steps 4 and 5 are in `commit_log/append.rs`. `fast_path.rs` takes the steps for a message with
//! only a body. Delays, transactions, groups and replication also hold the [`Writer`], and append
//! through it.
//!
//! Here an append is *acknowledged* when it is as safe as the options promise: in the page cache,
//! synced, or copied to slaves. This has nothing to do with the acknowledgement of a consumer.

mod conditional;
mod deduplicator;
mod disk_limit;
mod fast_path;
mod job_options;
mod jobs;
mod many;
mod partitioner;
mod pending;
mod results;
mod rules;
mod steering;
mod unique_key;

use std::slice;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

pub(crate) use deduplicator::{Deduplicator, repeated};
pub(crate) use fast_path::has_fast_path;
pub(crate) use job_options::{Extras, check_message};
pub use partitioner::ANY_QUEUE;
pub(crate) use partitioner::{Partitioner, Placement, priorities_of};
pub(crate) use pending::Caller;
pub use pending::{AppendFuture, Pending};
pub(crate) use unique_key::KeyGenerator;

use crate::files::clock::{Clock, ClockSteps};
use crate::files::codec::QueueKind;
use crate::files::codec::batch::key_of_batch;
use crate::files::codec::inherited::own_properties;
use crate::files::codec::properties::InnerBatch;
use crate::files::codec::record::NewRecord;
use crate::files::space::SpaceAccount;
use crate::files::state::Topics;
use crate::log::commit_log::{
    CommitLog, Delayed, FindQueue, MessageKind, Publish, QueueByName, QueueState, RecordBuilder,
    TopicTable, check_topic, waits,
};
use crate::log::flush::{Acknowledged, CompletionSink, FlushServices, PendingCompletion};
use crate::log::jobs::{Endings, Jobs};
use crate::options::StoreOptions;
use crate::options::delay_levels::with_begin;
use crate::runtime::error::{Error, Result};
use crate::runtime::fence::Fence;
use crate::runtime::metrics::Recorder;
use crate::runtime::service::Signal;
use crate::sys::{Moment, Origin};
use crate::types::message::{EncodedBatch, Message};
use crate::types::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::types::offset::AppendResult;
use crate::types::stats::Counters;
use crate::types::status::Status;

/// What an append needs. All features of an open store share it.
pub(crate) struct Writer {
    pub(crate) options: StoreOptions,
    /// Whether an append is done as soon as its record is in the mapping.
    pub(crate) has_fast_path: bool,
    /// The process that opened the store. A forked child must not write.
    pub(crate) origin: Origin,
    pub(crate) closed: AtomicBool,
    pub(crate) fence: Arc<Fence>,
    pub(crate) space: Arc<SpaceAccount>,
    /// While the log is larger, appends are refused. 0 if its size does not matter.
    pub(crate) max_log_bytes: u64,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) clock_steps: Arc<ClockSteps>,
    pub(crate) log: CommitLog,
    pub(crate) builder: RecordBuilder,
    pub(crate) topics: Arc<TopicTable>,
    /// Chooses the queue of a message that names none.
    pub(crate) partitioner: Partitioner,
    /// Finds the earlier message with the same unique key.
    pub(crate) deduplicator: Deduplicator,
    pub(crate) keys: KeyGenerator,
    /// The job table. `None` in a store without queues.
    pub(crate) jobs: Option<Arc<Jobs>>,
    pub(crate) endings: Endings,
    /// Set if the store delivers delayed messages.
    pub(crate) schedule: OnceLock<Weak<dyn Schedule>>,
    /// `None` in a store without queues.
    pub(crate) registry: Option<Registry>,
    pub(crate) counters: Counters,
    pub(crate) metrics: Arc<Recorder>,
    pub(crate) flush: FlushServices,
    /// The physical offset up to which appends are synced and copied, as far as that is required.
    pub(crate) acknowledged: Acknowledged,
}

/// The service that delivers delayed messages.
pub(crate) trait Schedule: Send + Sync {
    /// Starts its thread, unless that runs.
    fn start_thread(self: Arc<Self>) -> Result<()>;
}

/// The file `config/topics.json`. RocketMQ serves only the topics in it.
#[derive(Debug)]
pub(crate) struct Registry {
    pub(crate) topics: Arc<Topics>,
    /// Wakes the service that saves the file.
    pub(crate) changed: Arc<Signal>,
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Writer({})", self.space.store_path.display())
    }
}

// The functions of a single append are always inlined, so that the new record and the result stay
// in registers. Otherwise the program copies a struct that it has just written, and the processor
// must wait until these writes are done. That costs more than the instructions.
impl Writer {
    /// Appends a message and waits until it is acknowledged.
    pub(crate) fn append(&self, message: &Message<'_>) -> Result<AppendResult> {
        let append = || self.acknowledge_now(self.write_message(&self.builder, message)?, message);
        self.fast_path_or(message, None, |appended| appended, append)
    }

    /// Appends a message, and leaves it to the caller to wait.
    pub(crate) fn begin_append(&self, message: &Message<'_>) -> Result<(AppendResult, Pending)> {
        let append =
            || self.acknowledge_later(self.write_message(&self.builder, message)?, message);
        self.fast_path_or(message, None, |appended| (appended, Pending::done()), append)
    }

    /// Appends a message that was in the store before, for example one that a consumer sends back.
    /// Unlike [`Writer::append`], it does not apply the limits for new messages, and can use the
    /// space that these leave.
    pub(crate) fn reappend(&self, message: &Message<'_>) -> Result<AppendResult> {
        self.timed(|| {
            self.check_writable(message)?;
            self.space.check_answer(message.body.len() as u64)?;
            self.acknowledge_now(self.write_reappended(message)?, message)
        })
    }

    /// Appends a copy that retention makes, without the limits for new messages. Does not wait for
    /// its sync.
    pub(crate) fn write_moved(&self, message: &Message<'_>) -> Result<AppendResult> {
        self.check()?;
        let appended = self.write_reappended(message)?;
        self.after_async_append().map(|()| appended)
    }

    fn write_reappended(&self, message: &Message<'_>) -> Result<AppendResult> {
        check_topic(message.topic)?;
        let builder = self.builder.for_reappend();
        let queue_id = self.queue_id_of(message)?;
        self.write_with_job_options(&builder, message, message.topic, queue_id)
    }

    /// Appends a message, and reports its acknowledgement to a sink.
    pub(crate) fn append_to_sink(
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
    pub(crate) fn timed<T>(&self, append: impl FnOnce() -> Result<T>) -> Result<T> {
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
        if error.appended().is_none() {
            self.metrics.refused();
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Fails if the store was closed, or belongs to the parent process.
    #[inline(always)]
    pub(crate) fn check_readable(&self) -> Result<()> {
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
    pub(crate) fn check(&self) -> Result<()> {
        self.check_readable()?;
        self.fence.check()
    }

    /// Fails if the store takes no writes, or if a message waits for slaves and there are too few.
    pub(crate) fn check_writable(&self, message: &Message<'_>) -> Result<()> {
        self.check()?;
        self.check_copies(message)
    }

    /// Fails if the store takes no writes, if the disk is too full for a new job, or if a message
    /// waits for slaves and there are too few.
    #[inline(always)]
    pub(crate) fn check_appendable(&self, message: &Message<'_>) -> Result<()> {
        self.check()?;
        self.check_disk(message)?;
        self.check_copies(message)
    }

    /// Whether [`Writer::check_appendable`] can fail for another reason than the fence, which the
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
        if self.acknowledged.copies.are_needed() && waits(message) {
            self.acknowledged.copies.check(self.log.queue().published())
        } else {
            Ok(())
        }
    }

    /// Checks that the store takes appends and that the queue of the message is legal. Returns its
    /// topic and queue id.
    #[inline(always)]
    fn queue_of<'m>(&self, message: &Message<'m>) -> Result<(&'m str, i32)> {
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
    fn by_name<'a>(&'a self, topic: &'a str, queue_id: i32) -> QueueByName<'a> {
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
            return self.log.lock()?.write_plain(body, queue, Publish::AtOnce);
        }
        match builder.classify(message, topic)? {
            MessageKind::Plain => {
                let mut new_record = builder.message(message, topic, queue_id);
                builder.check(message, &mut new_record)?;
                let new_records = slice::from_ref(&new_record);
                self.log.lock()?.find_queue_and_write(new_records, queue, 1, Publish::AtOnce)
            }
            MessageKind::DelayLevel(level) => {
                self.write_level_from_now(builder, message, topic, queue_id, level)
            }
            MessageKind::Job => self.write_with_job_options(builder, message, topic, queue_id),
        }
    }

    /// Writes a message as it is to a queue, which the caller has checked.
    fn write_now(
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

    /// Writes a message with a delay level, whose delay begins now.
    fn write_level_from_now(
        &self,
        builder: &RecordBuilder,
        message: &Message<'_>,
        topic: &str,
        real_queue_id: i32,
        level: u32,
    ) -> Result<AppendResult> {
        let clock = self.clock_steps.hold();
        self.write_level(builder, message, topic, real_queue_id, level, clock.now_ms)
    }

    /// Writes a message with a delay level. `now_ms` is from [`ClockSteps::hold`], whose guard the
    /// caller keeps during this call.
    fn write_level(
        &self,
        builder: &RecordBuilder,
        message: &Message<'_>,
        topic: &str,
        real_queue_id: i32,
        level: u32,
        now_ms: i64,
    ) -> Result<AppendResult> {
        let own_delay = with_begin(builder.own_delay(level), self.begin_of_delay(now_ms));
        let Delayed { record: new_record, queue_id } =
            builder.delayed(message, topic, real_queue_id, level, &own_delay)?;
        let queue = self.by_name(SCHEDULE_TOPIC, queue_id);
        self.for_jobs(|| self.write_waiting(&new_record, queue, topic, real_queue_id))
    }

    /// The present time, if the next record will get a later store time because the clock was set
    /// back. The record of a delay level must then say when its delay begins.
    pub(crate) fn begin_of_delay(&self, now_ms: i64) -> Option<i64> {
        (self.log.last_timestamp_ms() > self.clock.wall_ms()).then_some(now_ms)
    }

    /// Writes the record of a delayed message to the queue where it waits. The message already
    /// counts as one of its real topic: a topic with inner batches refuses it, and a new topic
    /// takes no inner batches after it. Fails if no thread can be started to deliver it.
    fn write_waiting(
        &self,
        new_record: &NewRecord<'_>,
        queue: QueueByName<'_>,
        topic: &str,
        real_queue_id: i32,
    ) -> Result<AppendResult> {
        self.schedule.get().and_then(Weak::upgrade).map_or(Ok(()), Schedule::start_thread)?;
        let real = self.topics.queue(topic, real_queue_id);
        let mut locked = self.log.lock()?;
        real.topic.check_kind(QueueKind::Simple)?;
        let new_records = slice::from_ref(new_record);
        let appended = locked.find_queue_and_write(new_records, queue, 1, Publish::AtOnce)?;
        real.topic.set_kind(QueueKind::Simple);
        drop(locked);
        self.register_queue(topic, real_queue_id);
        Ok(appended)
    }

    /// Adds a queue to `config/topics.json` because it will get a message later. RocketMQ serves
    /// only the topics in this file, and nothing else in the store names the queue until then.
    pub(crate) fn register_queue(&self, topic: &str, queue_id: i32) {
        let Some(Registry { topics, changed }) = &self.registry else { return };
        match topics.ensure(topic, queue_id, QueueKind::Simple) {
            Ok(true) => changed.wakeup(),
            Ok(false) => {}
            Err(error) => tracing::debug!(%error, topic, "a topic's configuration differs"),
        }
    }

    /// Writes the messages of a batch to the log, one record for each.
    pub(crate) fn write_batch(
        &self,
        batch: &EncodedBatch<'_>,
        placement: Placement,
    ) -> Result<AppendResult> {
        let (topic, queue_id) = self.queue_of_batch(batch, placement)?;
        let shared = Message { properties: &own_properties(&batch.shared), ..batch.shared };
        let new_records =
            self.builder.batch(&EncodedBatch { shared, ..*batch }, topic, queue_id)?;
        let count = u32::try_from(new_records.len())
            .map_err(|_| Error::new(Status::BatchIllegal, "the batch has too many items"))?;
        match placement.queue_offset {
            None => self.write_records(&new_records, topic, queue_id, count),
            Some(offset) => self.write_records_if(&new_records, (topic, queue_id), count, offset),
        }
    }

    /// Like [`Writer::queue_of`], for a batch.
    fn queue_of_batch<'m>(
        &self,
        batch: &EncodedBatch<'m>,
        placement: Placement,
    ) -> Result<(&'m str, i32)> {
        let needs_key = placement.follows_key && self.partitioner.known(&batch.shared).is_none();
        let key = if needs_key { key_of_batch(batch) } else { None };
        let keys = if key.is_some() { key.as_slice() } else { batch.shared.keys };
        let message = Message { keys, ..batch.shared };
        if placement.queue_offset.is_some() {
            self.partitioner.check_has_queue(&message)?;
        }
        self.queue_of(&message).map(|(_, queue_id)| (batch.shared.topic, queue_id))
    }

    /// Writes a batch to the log as one record.
    pub(crate) fn write_inner_batch(&self, batch: &EncodedBatch<'_>) -> Result<AppendResult> {
        let (topic, queue_id) = self.queue_of_batch(batch, Placement::BY_KEY)?;
        let shared = Message { properties: &own_properties(&batch.shared), ..batch.shared };
        self.write_as_inner_batch(
            &self.builder,
            &EncodedBatch { shared, ..*batch },
            topic,
            queue_id,
        )
    }

    /// Writes a batch as one record, with all its properties. The caller has checked the queue.
    pub(crate) fn write_as_inner_batch(
        &self,
        builder: &RecordBuilder,
        batch: &EncodedBatch<'_>,
        topic: &str,
        queue_id: i32,
    ) -> Result<AppendResult> {
        let count = builder.inner_batch_count(batch)?;
        let queue = self.topics.queue(topic, queue_id);
        let mut locked = self.log.lock()?;
        // The record contains its queue offset, so it must be built under the lock.
        let numbers = InnerBatch { count, base: queue.next_offset() };
        let new_record = builder.inner_batch(batch, topic, queue_id, numbers)?;
        locked.write(slice::from_ref(&new_record), &queue, count, Publish::AtOnce)
    }

    /// Writes records to the log. They count as `count` messages of their queue. The caller has
    /// checked the topic and the queue id.
    pub(crate) fn write_records(
        &self,
        new_records: &[NewRecord<'_>],
        topic: &str,
        queue_id: i32,
        count: u32,
    ) -> Result<AppendResult> {
        let queue = self.by_name(topic, queue_id);
        self.noting_waiting(topic, || {
            self.log.lock()?.find_queue_and_write(new_records, queue, count, Publish::AtOnce)
        })
    }

    /// Calls `write`, and notes its record for the job table if jobs wait in this topic.
    #[inline(always)]
    fn noting_waiting(
        &self,
        topic: &str,
        write: impl FnOnce() -> Result<AppendResult>,
    ) -> Result<AppendResult> {
        if [TIMER_TOPIC, SCHEDULE_TOPIC].contains(&topic) { self.for_jobs(write) } else { write() }
    }

    /// Whether an append waits for its sync, unless its message says no.
    pub(crate) fn syncs_appends(&self) -> bool {
        self.acknowledged.waits_for_sync
    }

    /// Whether the append of a message waits for its sync or for slaves.
    #[inline]
    fn waits(&self, message: &Message<'_>) -> bool {
        self.appends_wait() && waits(message)
    }

    #[inline]
    pub(crate) fn appends_wait(&self) -> bool {
        self.syncs_appends() || self.acknowledged.copies.are_needed()
    }

    /// Waits until a message that is in the log can be acknowledged.
    #[inline(always)]
    pub(crate) fn acknowledge_now(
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
        AppendResult { store_host: self.log.store_host(), ..appended }
    }

    /// Returns a [`Pending`] with which the caller waits until a message in the log is
    /// acknowledged.
    #[inline(always)]
    pub(crate) fn acknowledge_later(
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

    pub(crate) fn pending_flush(&self, caller: Caller) -> Result<Pending> {
        self.check()?;
        let end = self.log.queue().published();
        Ok(Pending::of_flush(self, end, Arc::default(), caller))
    }

    /// Finishes appends that do not wait for a sync. With synchronous flush, commits them to the
    /// page cache. Wakes the flush or commit thread if the options require it.
    #[inline]
    pub(crate) fn after_async_append(&self) -> Result<()> {
        if self.syncs_appends() {
            // The group commit service syncs these records soon. But from now on they must survive
            // a crash of the process.
            self.log.commit()?;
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
    fn longest_wait(&self) -> Duration {
        Duration::from_millis(if self.acknowledged.copies.are_needed() {
            self.options.replica_timeout_ms
        } else {
            self.options.sync_flush_timeout_ms
        })
    }

    /// Sends new records to slaves now, and not after the delay in which a sender gathers them. In
    /// a sync store, each sync does this.
    fn hurry_copies(&self) {
        let Acknowledged { copies, waits_for_sync, .. } = &self.acknowledged;
        // If the commit fails, the store is fenced, and the append fails when its time is over.
        if copies.are_needed() && !waits_for_sync && self.log.commit().is_ok() {
            copies.hurry();
        }
    }

    /// Starts the thread that [`Writer::submit`] needs. Call this before the message is written.
    #[inline(always)]
    pub(crate) fn start_completions(&self) -> Result<()> {
        if self.flush.completions.has_thread() {
            return Ok(());
        }
        self.check_readable()?;
        self.flush.completions.start_thread()
    }

    /// Lets the completion service report the acknowledgement of an append to `sink`.
    pub(crate) fn submit(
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
