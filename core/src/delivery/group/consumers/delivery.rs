//! The messages that consumers get.

use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use cairnlog_log::MessageView;

use super::causes::chain;
use crate::collections::OrderedMap;
use crate::delivery::group::options::MAX_PAUSE_MS;
use crate::delivery::group::retries::backoff::Failure;
use crate::delivery::group::rules::errors::{MAX_ERROR_BYTES, Reason};
use crate::delivery::group::rules::record::{first_id, first_topic, is_copy_of_delivered};
use crate::delivery::group::rules::state::{Address, QueueKey};
use crate::files::codec::properties::PROPERTY_OUTBOX_ID;
use crate::job_types::item_id::{item_id, item_index};
use crate::jobs::Identity;
use crate::runtime::error::{Error, Result};
use crate::runtime::opaque::opaque_debug;
use crate::runtime::service::Signal;
use crate::sys::sync::Mutex;
use crate::types::names::is_retry_topic;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// The most errors that a consumer keeps. Those of messages that it acknowledges are never taken.
const MAX_ERRORS: usize = 4096;

/// A message that was delivered to a consumer.
#[derive(Debug, Clone)]
pub struct Delivery {
    pub(in crate::delivery::group) message: MessageView,
    pub(in crate::delivery::group) route: Arc<DeliveryRoute>,
    pub(in crate::delivery::group) queue_index: usize,
    /// The queue offset of the message in the queue from which it was read.
    pub(in crate::delivery::group) offset: u64,
    pub(in crate::delivery::group) epoch: u32,
    pub(in crate::delivery::group) failed_attempts: i32,
    /// Whether the group may have delivered this record before.
    pub(in crate::delivery::group) was_delivered: bool,
}

/// The queue from which messages were read, and the consumer that got them. The messages of one
/// read share it, so that each counts only one reference.
#[derive(Debug)]
pub(in crate::delivery::group) struct DeliveryRoute {
    pub(in crate::delivery::group) queue: Arc<QueueKey>,
    receiver: Arc<Receiver>,
    /// Set if a listener has the messages.
    watch: OnceLock<Watch>,
}

/// What the loop of a listener learns about the timeouts of its messages.
#[derive(Debug)]
struct Watch {
    /// The timeouts that the program has changed, by queue offset. `None` if the attempt is over.
    changed: Mutex<OrderedMap<u64, Option<Instant>>>,
    watcher: Arc<Signal>,
}

impl DeliveryRoute {
    pub(in crate::delivery::group) fn new(
        queue: Arc<QueueKey>,
        receiver: &Arc<Receiver>,
    ) -> Arc<Self> {
        Arc::new(Self { queue, receiver: Arc::clone(receiver), watch: OnceLock::new() })
    }
}

impl Delivery {
    /// The message. If it is a retry, its topic is the retry topic of the group; see
    /// [`Delivery::topic`].
    #[must_use]
    pub fn message(&self) -> &MessageView {
        &self.message
    }

    /// The topic to which the message was first appended, also if it is a retry or a dead letter.
    #[must_use]
    pub fn topic(&self) -> String {
        first_topic(&self.route.receiver.group, &self.route.queue.0, &self.message)
    }

    /// The id of the message, which is the same for each attempt. To be idempotent, a program can
    /// record the id, and skip messages whose id it has recorded.
    ///
    /// It is the id that the append returned. Only a message that a broker has delivered, or one
    /// with a delay level in a store without the preset `jobs`, has the
    /// [`MessageView::offset_message_id`] of its first attempt. Calls that take an id accept both.
    ///
    /// The messages of an inner batch are retried one by one. From the second one on, the id then
    /// ends with a dash and the index, as in `-1`. In calls on jobs, it stands for the batch.
    #[must_use]
    pub fn id(&self) -> String {
        self.id_of_item(0)
    }

    /// Like [`Delivery::id`], for the message that [`MessageView::unpack`] gives at an index.
    #[doc(hidden)]
    #[must_use]
    pub fn id_of_item(&self, index: u64) -> String {
        item_id(self.job_id(), index.saturating_add(item_index(&self.message)))
    }

    /// The id by which the store knows the job. The messages of an inner batch share it.
    pub(crate) fn job_id(&self) -> String {
        first_id(&self.route.queue.0, &self.message)
    }

    /// The number of earlier failed attempts of the message.
    #[must_use]
    pub fn reconsume_times(&self) -> i32 {
        self.message.reconsume_times().saturating_add(self.failed_attempts)
    }

    /// Whether the group may have delivered the message before: it failed, timed out, or was given
    /// back, or its consumer closed or died. After a power failure, this is true for all messages
    /// that were in the store.
    #[must_use]
    pub fn is_redelivery(&self) -> bool {
        self.was_delivered || is_copy_of_delivered(&self.route.queue.0, &self.message)
    }

    /// Like [`Consumer::retry_later`](crate::Consumer::retry_later), with this delay in place of
    /// that of the backoff. After the last attempt, the message becomes a dead letter.
    ///
    /// A listener can call this. Its result then does not count for this message.
    ///
    /// # Errors
    ///
    /// Those of `retry_later`, and [`Status::InvalidArgument`]: the delay is more than 100 years.
    pub fn retry_after(&self, delay: Duration) -> Result<bool> {
        check_delay("retry", delay)?;
        self.end(|consumer| consumer.fail(self, Failure::RetryAfter(delay)))
    }

    /// Schedules the job again, for this time from now. This does not count as a failed attempt,
    /// and the job keeps its id, priority, unique key and errors. An orderly queue waits for it, as
    /// for a retry. Returns false if the consumer no longer holds the message.
    ///
    /// A listener can call this. Its result then does not count for this message.
    ///
    /// # Errors
    ///
    /// - Those of [`Delivery::retry_after`]. The message stays unacknowledged.
    /// - [`Status::InvalidArgument`]: the consumer is a broadcasting one.
    pub fn snooze(&self, delay: Duration) -> Result<bool> {
        check_delay("snooze", delay)?;
        self.end(|consumer| consumer.snooze(self, delay))
    }

    /// Stores the result of the job for [`Store::result`](crate::Store::result), and acknowledges
    /// the message. If the job has a result from an earlier run, that one stays. Returns false if
    /// the consumer no longer holds the message.
    ///
    /// The result can be empty. The store keeps it for
    /// [`result_ttl_ms`](crate::ConsumerOptions::result_ttl_ms). It is as durable as an append, and
    /// can use the space that a full disk keeps for finishing jobs.
    ///
    /// A listener can call this. Its own return value then does not count for this message.
    ///
    /// # Errors
    ///
    /// - Those of [`Store::append`](crate::Store::append), except [`Status::DiskUsageHigh`]. The
    ///   message stays unacknowledged, unless the error has the position of the result.
    /// - [`Status::Unsupported`]: the store is a cluster.
    pub fn acknowledge_with_result(&self, result: &[u8]) -> Result<bool> {
        self.end(|consumer| consumer.acknowledge_with_result(self, result))
    }

    /// The ids by which a caller can ask for the result: that of the job, and that of its row in an
    /// outbox.
    pub(crate) fn ids(&self) -> Vec<String> {
        let row = self.message.property(PROPERTY_OUTBOX_ID);
        std::iter::once(self.job_id()).chain(row.map(Into::into)).collect()
    }

    /// Makes the message a dead letter at once, with the error of [`Delivery::note_error`]. Returns
    /// false if the consumer no longer holds the message.
    ///
    /// A listener can call this. Its result then does not count for this message.
    ///
    /// # Errors
    ///
    /// Those of [`Consumer::retry_later`](crate::Consumer::retry_later).
    pub fn give_up(&self) -> Result<bool> {
        self.end(|consumer| consumer.fail(self, Failure::GiveUp))
    }

    /// Redelivers the message at once, as [`Consumer::give_back`](crate::Consumer::give_back) does.
    /// This does not count as a failed attempt. Returns false if the consumer no longer holds the
    /// message.
    ///
    /// A listener can call this. Its result then does not count for this message.
    pub fn give_back(&self) -> bool {
        self.end(|consumer| Ok(consumer.release(self))).unwrap_or(false)
    }

    fn end(&self, call: impl FnOnce(&dyn DeliveryOwner) -> Result<bool>) -> Result<bool> {
        let consumer = self.route.receiver.consumer.upgrade();
        self.finish_outcome(consumer.map_or(Ok(false), |consumer| call(&*consumer)))
    }

    /// Takes the outcome of an answer that needs disk space.
    pub(super) fn finish_outcome(&self, answered: Result<bool>) -> Result<bool> {
        let is_for_space =
            |it: &Error| [Status::DiskFull, Status::DispatchBlocked].contains(&it.status());
        if answered.as_ref().is_err_and(is_for_space) {
            self.message.file().detach_if_removed(self.message.physical_offset().get());
        }
        answered.map(|was_held| self.mark_ended(was_held))
    }

    /// Extends the visibility timeout of the message to this time from now. This replaces the time
    /// that is left of [`consume_timeout_ms`](crate::ConsumerOptions::consume_timeout_ms). Call it
    /// again as often as you like. From the first call on, all jobs of the consumer can time out
    /// while they are being worked on. If it has no visibility timeout, it still has none.
    ///
    /// Returns false if the consumer no longer holds the message, or if the store was closed.
    #[must_use = "the message may no longer be running"]
    pub fn extend(&self, time: Duration) -> bool {
        let consumer = self.route.receiver.consumer.upgrade();
        let is_held = consumer.is_some_and(|consumer| consumer.extend(&self.receipt(), time));
        if is_held && let Some(watch) = self.route.watch.get() {
            let until = Instant::now() + time.min(Duration::from_millis(MAX_PAUSE_MS));
            watch.changed.lock().insert(self.offset, Some(until));
            watch.watcher.wakeup();
        }
        is_held
    }

    /// From now on, [`Delivery::due`] follows what the program does, and `watcher` is woken by an
    /// extension.
    pub(in crate::delivery::group) fn watch(&self, watcher: &Arc<Signal>) {
        let watch = || Watch { changed: Mutex::default(), watcher: Arc::clone(watcher) };
        self.route.watch.get_or_init(watch);
    }

    /// Records whether a call of the program has ended the attempt, and returns that.
    pub(super) fn mark_ended(&self, has_ended: bool) -> bool {
        if has_ended && let Some(watch) = self.route.watch.get() {
            watch.changed.lock().insert(self.offset, None);
        }
        has_ended
    }

    /// The end of the visibility timeout, which is `usual` unless the program has changed it.
    pub(in crate::delivery::group) fn due(&self, usual: Option<Instant>) -> Option<Instant> {
        let changed = |watch: &Watch| watch.changed.lock().get(&self.offset).copied();
        self.route.watch.get().and_then(changed).unwrap_or(usual)
    }

    /// Whether this is a delivery of the same job as an earlier one.
    pub(in crate::delivery::group) fn repeats(&self, earlier: &Self) -> bool {
        (self.offset, &self.route.queue) == (earlier.offset, &earlier.route.queue)
            || (self.reconsume_times() > 0 || is_retry_topic(&self.route.queue.0))
                && self.job_id() == earlier.job_id()
    }

    /// Tells the group whether work on the message has started. A message that has not started is
    /// not [blamed](crate::ConsumerOptions::max_crashes) if its process dies or its visibility
    /// timeout ends. It still counts as running.
    ///
    /// A delivery counts as started. If you poll messages ahead of their work, pass false after the
    /// poll, and true before the work. On a cluster this changes nothing.
    ///
    /// Returns false if the consumer no longer holds the message, or if the store was closed.
    #[must_use = "the message may no longer be running"]
    pub fn set_started(&self, is_started: bool) -> bool {
        let consumer = self.route.receiver.consumer.upgrade();
        consumer.is_some_and(|consumer| consumer.set_started(&self.receipt(), is_started))
    }

    /// Whether the job was cancelled or purged since its delivery. Ask between the steps of long
    /// work, and stop if it was. The job is not retried, however the attempt ends.
    ///
    /// In a client of a shared store, each call asks the leader. On a cluster it is always false.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.route.receiver.consumer.upgrade().is_some_and(|consumer| consumer.is_revoked(self))
    }

    /// Like [`Delivery::is_cancelled`], but only for [`cancel_job`](crate::Store::cancel_job).
    /// After other cancellations and purges, an acknowledgement still finishes the job.
    #[doc(hidden)]
    #[must_use]
    pub fn must_stop(&self) -> bool {
        self.route.receiver.consumer.upgrade().is_some_and(|consumer| consumer.must_stop(self))
    }

    /// Records why this attempt fails. Call it before you ask for a retry. The retry or the dead
    /// letter then has the first 1024 bytes of the text, as
    /// [`PROPERTY_ERROR`](crate::PROPERTY_ERROR). The panic of a listener is recorded without this
    /// call.
    pub fn note_error(&self, error: &str) {
        self.set_reason(Reason::new(error, ""));
    }

    /// Like [`Delivery::note_error`], for the texts of an exception and its causes, and for its
    /// traceback.
    #[doc(hidden)]
    pub fn note_exception(&self, causes: &[String], traceback: &str) {
        self.set_reason(Reason::new(&chain(causes, MAX_ERROR_BYTES), traceback));
    }

    pub(crate) fn set_reason(&self, reason: Reason) {
        let mut reasons = self.route.receiver.reasons.lock();
        let offset = self.message.physical_offset();
        reasons.remove(&offset);
        if reasons.len() >= MAX_ERRORS {
            reasons.pop_first();
        }
        reasons.extend((!reason.text.is_empty()).then_some((offset, reason)));
    }

    /// What was recorded.
    pub(crate) fn reason(&self) -> Reason {
        let reasons = self.route.receiver.reasons.lock();
        reasons.get(&self.message.physical_offset()).cloned().unwrap_or_default()
    }

    /// Call this when the try has ended. The next one can fail for another reason.
    pub(crate) fn forget_error(&self) {
        self.note_error("");
    }
}

fn check_delay(of: &str, delay: Duration) -> Result<()> {
    if delay <= Duration::from_millis(MAX_PAUSE_MS) {
        return Ok(());
    }
    Err(Error::new(Status::InvalidArgument, format!("the delay of a {of} is too long"))
        .expected("at most 100 years", format!("{} seconds", delay.as_secs())))
}

/// A consumer that gets messages. All its messages share it.
#[derive(Debug)]
pub(crate) struct Receiver {
    group: Arc<str>,
    consumer: Weak<dyn DeliveryOwner>,
    /// Why messages fail. They are here, so that a message without an error costs nothing more.
    reasons: Mutex<OrderedMap<PhysicalOffset, Reason>>,
}

impl Receiver {
    pub(crate) fn new(group: Arc<str>, consumer: Weak<dyn DeliveryOwner>) -> Arc<Self> {
        Arc::new(Self { group, consumer, reasons: Mutex::default() })
    }

    pub(crate) fn group(&self) -> &str {
        &self.group
    }
}

/// The consumer of a message, as a [`Delivery`] needs it. Each method returns false if the consumer
/// no longer holds the message.
pub(crate) trait DeliveryOwner: Send + Sync {
    /// Like [`Delivery::extend`].
    fn extend(&self, message: &Receipt, time: Duration) -> bool;
    /// Like [`Delivery::set_started`].
    fn set_started(&self, message: &Receipt, is_started: bool) -> bool;
    /// Ends a failed attempt.
    fn fail(&self, delivery: &Delivery, failure: Failure) -> Result<bool>;
    /// Like [`Delivery::snooze`].
    fn snooze(&self, delivery: &Delivery, delay: Duration) -> Result<bool>;
    /// Like [`Delivery::acknowledge_with_result`].
    fn acknowledge_with_result(&self, delivery: &Delivery, result: &[u8]) -> Result<bool>;
    /// Like [`Delivery::give_back`].
    fn release(&self, delivery: &Delivery) -> bool;
    /// Like [`Delivery::is_cancelled`], also after the attempt.
    fn is_revoked(&self, delivery: &Delivery) -> bool;
    /// Like [`Delivery::must_stop`], also after the attempt.
    fn must_stop(&self, delivery: &Delivery) -> bool;
}

opaque_debug!(DeliveryOwner);

/// A message that a consumer got, without its content. The numbers after the queue are those that
/// the group needs to find the message again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Receipt {
    pub(crate) topic: String,
    pub(crate) queue_id: i32,
    pub(crate) offset: u64,
    pub(crate) queue_index: u64,
    pub(crate) epoch: u32,
    pub(crate) failed_attempts: i32,
    pub(crate) was_delivered: bool,
    pub(crate) physical_offset: PhysicalOffset,
    /// The physical offset in the id of the job, by which a later leader finds a copy.
    pub(crate) job: u64,
}

impl Receipt {
    pub(in crate::delivery::group) fn address(&self) -> Address {
        (usize::try_from(self.queue_index).unwrap_or(usize::MAX), self.offset, self.epoch)
    }
}

impl Delivery {
    pub(in crate::delivery::group) fn address(&self) -> Address {
        (self.queue_index, self.offset, self.epoch)
    }

    /// On a cluster and in a shared store, the `queue_index` of a delivery is a number by which its
    /// consumer tells it from all others.
    pub(crate) fn delivery_id(&self) -> u64 {
        self.queue_index as u64
    }

    pub(crate) fn set_delivery_id(&mut self, delivery_id: u64) {
        self.queue_index = delivery_id as usize;
    }

    /// The queue from which the message was read, and its offset there.
    pub(crate) fn queue_and_offset(&self) -> (String, i32, u64) {
        (self.route.queue.0.clone(), self.route.queue.1, self.offset)
    }

    pub(crate) fn receipt(&self) -> Receipt {
        Receipt {
            topic: self.route.queue.0.clone(),
            queue_id: self.route.queue.1,
            offset: self.offset,
            queue_index: self.queue_index as u64,
            epoch: self.epoch,
            failed_attempts: self.failed_attempts,
            was_delivered: self.was_delivered,
            physical_offset: self.message.physical_offset(),
            job: Identity::of(&self.message.record()).id,
        }
    }

    pub(crate) fn new(message: MessageView, receiver: &Arc<Receiver>, of: &Receipt) -> Self {
        let queue = Arc::new((of.topic.clone(), of.queue_id));
        Self {
            message,
            route: DeliveryRoute::new(queue, receiver),
            queue_index: of.address().0,
            offset: of.offset,
            epoch: of.epoch,
            failed_attempts: of.failed_attempts,
            was_delivered: of.was_delivered,
        }
    }
}
