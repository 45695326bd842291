//! Members of consumer groups that poll for their messages.

use std::ffi::c_int;
use std::sync::Arc;
use std::time::Duration;

use engine::{ConsumeOrder, Consumer, Delivery, Error, Result, Status};

use crate::arguments::{invalid, queue_offset, wait_limit};
use crate::boundary;
use crate::consumer_options::cairn_consumer_options;
use crate::delivered::Recipient;
use crate::error::cairn_error;
use crate::fence::Fence;
use crate::open_struct::OpenStruct;
use crate::read::cairn_batch;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::{cairn_bytes, cairn_str};

/// A member of a consumer group that polls for messages.
pub struct cairn_consumer {
    consumer: Arc<Consumer>,
    fence: Fence,
    order: ConsumeOrder,
    /// The process that opened the consumer.
    process: u32,
}

impl cairn_consumer {
    /// A message of a batch that this consumer has delivered.
    fn delivery<'b>(&self, batch: &'b cairn_batch, index: usize) -> Result<&'b Delivery> {
        if !batch.is_of(&self.consumer) {
            return Err(invalid("the batch does not come from this consumer"));
        }
        batch.hand_over(index);
        batch
            .delivered(index)
            .map(|given| &given.delivery)
            .ok_or_else(|| invalid(format!("the batch has no message {index}")))
    }
}

/// A message of a batch that any consumer has delivered, and the fence of its store.
fn delivery_of(batch: &cairn_batch, index: usize) -> Result<(&Delivery, &Fence)> {
    batch.hand_over(index);
    match (batch.delivered(index), batch.recipient()) {
        (Some(given), Some(recipient)) => Ok((&given.delivery, &recipient.fence)),
        _ => Err(invalid(format!("no consumer got message {index}"))),
    }
}

impl Drop for cairn_consumer {
    /// Leaves the group. In a child made by `fork()`, messages cannot be given back, because the
    /// locks may be held by threads that do not exist there.
    fn drop(&mut self) {
        if self.process == std::process::id() {
            self.consumer.close();
        } else {
            std::mem::forget(Arc::clone(&self.consumer));
        }
    }
}

/// A queue that is assigned to a consumer.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_assigned_queue {
    /// Set by `CAIRN_ASSIGNED_QUEUE_INIT`.
    pub struct_size: u32,
    /// The queue of the topic.
    pub queue_id: i32,
    /// The topic. Valid until you free the list.
    pub topic: cairn_str,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_assigned_queue {
    const MIN_SIZE: usize = size_of::<cairn_assigned_queue>();
}

/// A list of the queues that were assigned to a consumer. Later changes do not change it.
pub struct cairn_assigned_queues {
    queues: Vec<(String, i32)>,
}

/// Joins a group as a new member. The members share the queues of their topics. The queues are
/// divided again whenever a member joins or leaves.
///
/// In a shared store, a group can have members in several processes. Gives
/// `CAIRN_STATUS_GROUP_ILLEGAL` or `CAIRN_STATUS_TOPIC_ILLEGAL` for a wrong name, and
/// `CAIRN_STATUS_INVALID_ARGUMENT` if the options have no topic or the store has no queues.
///
/// A consumer is stalled if it has done nothing for its visibility timeout, and all its
/// unacknowledged messages have timed out. It then loses its queues to the other consumers with the
/// same filter, until its next poll or seek.
///
/// Close or free the consumer, or close its store, before your program ends. Otherwise its
/// unacknowledged messages count a crash (`max_crashes`).
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_open(
    store: *const cairn_store,
    group: cairn_str,
    options: *const cairn_consumer_options,
    out_consumer: *mut *mut cairn_consumer,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_consumer = require!(out out_consumer).clear();
        let store = require!(store);
        let options = require!(options);
        let group = text!(group, GroupIllegal);
        let _inside = store.fence.enter();
        let options = options.engine_options();
        let order = options.order;
        let consumer = store.writer()?.consumer(group, options)?;
        out_consumer.give(cairn_consumer {
            consumer: Arc::new(consumer),
            fence: store.fence.clone(),
            order,
            process: std::process::id(),
        });
        Ok(())
    })
}

/// Gives the next messages of one of the consumer's queues, at most `max_messages`. If there is
/// none yet, waits for the first one only. The messages are then unacknowledged: call
/// `cairn_delivery_acknowledge` or `cairn_delivery_retry_later` for each.
///
/// When the time runs out, or another thread closes the consumer or the store, the batch is empty
/// with `CAIRN_READ_OUTCOME_OFFSET_OVERFLOW_ONE`. Later calls do the same at once on a closed
/// consumer, and give `CAIRN_STATUS_STORE_CLOSED` on a closed store.
///
/// Gives `CAIRN_STATUS_INTERRUPTED` after `cairn_consumer_interrupt`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_poll(
    consumer: *const cairn_consumer,
    max_messages: usize,
    timeout_ms: u64,
    out_batch: *mut *mut cairn_batch,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_batch = require!(out out_batch).clear();
        let consumer = require!(consumer);
        if max_messages == 0 {
            return Err(invalid("max_messages is zero"));
        }
        let _inside = consumer.fence.enter();
        let deliveries = consumer.consumer.poll(max_messages, wait_limit(timeout_ms));
        // If the store was closed during the read, its files are gone. Such an error does not mean
        // damage, so report the close.
        let deliveries =
            deliveries.or_else(|error| consumer.consumer.check_store().and(Err(error)))?;
        let recipient = Recipient {
            consumer: Some(Arc::downgrade(&consumer.consumer)),
            fence: consumer.fence.clone(),
            order: consumer.order,
        };
        out_batch.give(cairn_batch::of_deliveries(deliveries, recipient));
        Ok(())
    })
}

/// Ends the calls of `cairn_consumer_poll` that wait, with `CAIRN_STATUS_INTERRUPTED`. If none
/// waits, the next call gives this status. The consumer stays usable, and keeps its unacknowledged
/// messages.
///
/// If several threads share the consumer, one that is busy with a job can miss the interrupt. Let
/// them check a flag of your own, too. A signal handler must not call this function.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_interrupt(
    consumer: *const cairn_consumer,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let consumer = require!(consumer);
        let _inside = consumer.fence.enter();
        consumer.consumer.check_store()?;
        consumer.consumer.interrupt();
        Ok(())
    })
}

/// Gives a file descriptor for an event loop. It is readable when a poll may find messages, or when
/// the consumer or the store is closed. Then call `cairn_consumer_poll` with a timeout of 0 until
/// it finds nothing, which makes the descriptor unreadable.
///
/// Do not read or close the descriptor. It is valid until `cairn_consumer_free`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_descriptor(
    consumer: *const cairn_consumer,
    out_descriptor: *mut c_int,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_descriptor = require!(out out_descriptor);
        out_descriptor.set(-1);
        let consumer = require!(consumer);
        let _inside = consumer.fence.enter();
        out_descriptor.set(consumer.consumer.descriptor()?);
        Ok(())
    })
}

/// Returns the topic to which a message was first appended. A message that failed before comes from
/// the topic `%RETRY%` followed by the group's name, so its own topic differs. Empty if the batch
/// does not come from a consumer. Valid until you free the batch.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_delivery_topic(
    batch: *const cairn_batch,
    index: usize,
) -> cairn_str {
    value!(cairn_str::ABSENT, |batch| cairn_str::of(batch.delivered(index)?.topic.as_bytes()))
}

/// Returns the id of a message, which is the same for each attempt. To make your work idempotent,
/// record the id, and skip messages whose id you have recorded. Empty if the batch does not come
/// from a consumer. Valid until you free the batch.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_delivery_id(batch: *const cairn_batch, index: usize) -> cairn_str {
    value!(cairn_str::ABSENT, |batch| cairn_str::of(batch.delivered(index)?.id().as_bytes()))
}

/// Returns whether the group may have delivered a message before, for example to a worker that then
/// died. False means that it surely has not.
///
/// Retries and messages that were given back count, too. After a power failure, so does each
/// message that was in the store.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_delivery_is_redelivery(
    batch: *const cairn_batch,
    index: usize,
) -> bool {
    value!(false, |batch| batch.delivered(index)?.delivery.is_redelivery())
}

/// Tells the group that a message is done. `index` is its index in the batch, which must come from
/// `consumer`.
///
/// `*out_done` is false if the consumer no longer holds the message, because its visibility timeout
/// ended or it was acknowledged before. `out_done` can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_acknowledge(
    consumer: *const cairn_consumer,
    batch: *const cairn_batch,
    index: usize,
    out_done: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_done = optional!(out out_done);
        let consumer = require!(consumer);
        let batch = require!(batch);
        let delivery = consumer.delivery(batch, index)?;
        let _inside = consumer.fence.enter();
        consumer.consumer.check_store()?;
        let done = consumer.consumer.acknowledge(delivery);
        out_done.inspect(|out_done| out_done.set(done));
        Ok(())
    })
}

/// Tells the group that a message failed. The group redelivers it through its retry topic, after a
/// backoff that grows with each attempt. After `max_reconsume_times` retries the message goes to
/// the dead-letter topic.
///
/// With `CAIRN_CONSUME_ORDER_ORDERLY`, the queue pauses and then begins again with this message.
/// With `CAIRN_CONSUME_MODE_BROADCASTING`, the message is dropped. The arguments are those of
/// `cairn_delivery_acknowledge`. If this call fails, the message stays unacknowledged.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_retry_later(
    consumer: *const cairn_consumer,
    batch: *const cairn_batch,
    index: usize,
    out_done: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_done = optional!(out out_done);
        let consumer = require!(consumer);
        let batch = require!(batch);
        let delivery = consumer.delivery(batch, index)?;
        let _inside = consumer.fence.enter_write()?;
        consumer.consumer.check_store()?;
        let done = consumer.consumer.retry_later(delivery)?;
        out_done.inspect(|out_done| out_done.set(done));
        Ok(())
    })
}

/// Lets the visibility timeout of a message end after this time from now, in place of the time that
/// is left of `consume_timeout_ms`. Call it again as often as you like. A message without a
/// visibility timeout still has none.
///
/// `index` is the index of the message in the batch, which comes from `cairn_consumer_poll` or is
/// the argument of a `cairn_consume_callback`. `*out_done` is false if the consumer no longer holds
/// the message, or was closed. `out_done` can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_extend(
    batch: *const cairn_batch,
    index: usize,
    time_ms: u64,
    out_done: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_done = optional!(out out_done);
        let batch = require!(batch);
        let (delivery, fence) = delivery_of(batch, index)?;
        let _inside = fence.enter();
        let done = delivery.extend(wait_limit(time_ms));
        out_done.inspect(|out_done| out_done.set(done));
        Ok(())
    })
}

/// Tells the group whether work on a message has started. A message that has not started is not
/// blamed (`max_crashes`) if its process dies or its visibility timeout ends. A delivery counts as
/// started. If you poll messages ahead of their work, pass false after the poll, and true before
/// the work. The other arguments are those of `cairn_delivery_extend`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_set_started(
    batch: *const cairn_batch,
    index: usize,
    is_started: bool,
    out_done: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_done = optional!(out out_done);
        let batch = require!(batch);
        let (delivery, fence) = delivery_of(batch, index)?;
        let _inside = fence.enter();
        let done = delivery.set_started(is_started);
        out_done.inspect(|out_done| out_done.set(done));
        Ok(())
    })
}

/// Tells whether a job was cancelled or purged since its delivery. Ask between the steps of long
/// work, and stop if it was. The job is not retried, however the attempt ends. `batch` and `index`
/// are those of `cairn_delivery_extend`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_is_cancelled(
    batch: *const cairn_batch,
    index: usize,
    out_cancelled: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_cancelled = require!(out out_cancelled);
        let batch = require!(batch);
        let (delivery, fence) = delivery_of(batch, index)?;
        let _inside = fence.enter();
        out_cancelled.set(delivery.is_cancelled());
        Ok(())
    })
}

/// Notes why this attempt of a message fails. Call it before you ask for a retry. The retry or the
/// dead letter then has the first 1024 bytes of `text`, as the property `CAIRN_ERROR`. `batch` and
/// `index` are those of `cairn_delivery_extend`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_note_error(
    batch: *const cairn_batch,
    index: usize,
    text: cairn_str,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let batch = require!(batch);
        let text = text!(text, InvalidArgument);
        let (delivery, _) = delivery_of(batch, index)?;
        delivery.note_error(text);
        Ok(())
    })
}

/// C converts a negative time to a large one, with which the job would never come.
fn delay_of(delay_ms: u64) -> engine::Result<Duration> {
    match delay_ms.cast_signed() {
        found @ ..0 => Err(invalid("delay_ms is negative").expected("at least 0", found)),
        _ => Ok(Duration::from_millis(delay_ms)),
    }
}

/// Tells the group that a message failed, and that its retry is due in `delay_ms` milliseconds.
/// Otherwise like `cairn_delivery_retry_later`. The other arguments are those of
/// `cairn_delivery_extend`.
///
/// The delay is at most 100 years, and gets no jitter. The retry counts towards
/// `max_reconsume_times`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_retry_after(
    batch: *const cairn_batch,
    index: usize,
    delay_ms: u64,
    out_done: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_done = optional!(out out_done);
        let batch = require!(batch);
        let delay = delay_of(delay_ms)?;
        let (delivery, fence) = delivery_of(batch, index)?;
        let _inside = fence.enter_write()?;
        let done = delivery.retry_after(delay)?;
        out_done.inspect(|out_done| out_done.set(done));
        Ok(())
    })
}

/// Schedules a job again, for `delay_ms` milliseconds from now. This does not count as a failed
/// attempt, and the job keeps its id, priority, unique key and errors. An orderly queue waits for
/// it. Otherwise like `cairn_delivery_retry_after`.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for a broadcasting consumer.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_snooze(
    batch: *const cairn_batch,
    index: usize,
    delay_ms: u64,
    out_done: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_done = optional!(out out_done);
        let batch = require!(batch);
        let delay = delay_of(delay_ms)?;
        let (delivery, fence) = delivery_of(batch, index)?;
        let _inside = fence.enter_write()?;
        let done = delivery.snooze(delay)?;
        out_done.inspect(|out_done| out_done.set(done));
        Ok(())
    })
}

/// Stores the result of a job for `cairn_store_result`, and acknowledges its message. If the job
/// has a result from an earlier run, that one stays. The other arguments are those of
/// `cairn_delivery_extend`.
///
/// The result can be empty. The store keeps it for the consumer's `result_ttl_ms`. The call waits
/// and fails like an append, but can use the space that a full disk keeps for finishing jobs. A
/// cluster gives `CAIRN_STATUS_UNSUPPORTED`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_acknowledge_with_result(
    batch: *const cairn_batch,
    index: usize,
    result: cairn_bytes,
    out_done: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_done = optional!(out out_done);
        let batch = require!(batch);
        // SAFETY: the caller guarantees that the bytes are readable during the call.
        let result = unsafe { result.bytes("result") }?;
        let (delivery, fence) = delivery_of(batch, index)?;
        let _inside = fence.enter_write()?;
        let done = delivery.acknowledge_with_result(result)?;
        out_done.inspect(|out_done| out_done.set(done));
        Ok(())
    })
}

/// Makes a message a dead letter at once, with the text of `cairn_delivery_note_error`. The
/// arguments are those of `cairn_delivery_extend`. If this call fails, the message stays
/// unacknowledged.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_give_up(
    batch: *const cairn_batch,
    index: usize,
    out_done: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_done = optional!(out out_done);
        let batch = require!(batch);
        let (delivery, fence) = delivery_of(batch, index)?;
        let _inside = fence.enter_write()?;
        let done = delivery.give_up()?;
        out_done.inspect(|out_done| out_done.set(done));
        Ok(())
    })
}

/// Lets the group redeliver a message at once, for example because your program stops before the
/// work is done. This does not count as a failed attempt. The arguments are those of
/// `cairn_delivery_acknowledge`. In a `cairn_consume_callback`, pass NULL as `consumer`.
///
/// If all consumers give the message back, it is redelivered again and again without a pause.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_delivery_give_back(
    consumer: *const cairn_consumer,
    batch: *const cairn_batch,
    index: usize,
    out_done: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_done = optional!(out out_done);
        let batch = require!(batch);
        let is_in_callback = batch.recipient().is_some_and(|own| own.consumer.is_none());
        let done = if is_in_callback && consumer.is_null() {
            let (delivery, fence) = delivery_of(batch, index)?;
            let _inside = fence.enter();
            delivery.give_back()
        } else {
            let consumer = require!(consumer);
            let delivery = consumer.delivery(batch, index)?;
            let _inside = consumer.fence.enter();
            consumer.consumer.check_store()?;
            consumer.consumer.give_back(delivery)
        };
        out_done.inspect(|out_done| out_done.set(done));
        Ok(())
    })
}

/// Sets the queue offset at which the group resumes, forwards or backwards. The consumer then no
/// longer holds its unacknowledged messages of this queue.
///
/// `*out_moved` is false, and nothing changes, if the queue is not assigned to this consumer or the
/// offset is after the end of the queue. `out_moved` can be NULL.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_seek(
    consumer: *const cairn_consumer,
    topic: cairn_str,
    queue_id: i32,
    offset: i64,
    out_moved: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_moved = optional!(out out_moved);
        let consumer = require!(consumer);
        let topic = text!(topic, TopicIllegal);
        let offset = queue_offset(offset, "offset")?;
        let _inside = consumer.fence.enter();
        consumer.consumer.check_store()?;
        let moved = consumer.consumer.seek(topic, queue_id, offset);
        out_moved.inspect(|out_moved| out_moved.set(moved));
        Ok(())
    })
}

/// Writes the offsets of all groups to disk at once. The store does this by itself every
/// `flush_consumer_offset_interval_ms`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_commit(
    consumer: *const cairn_consumer,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let consumer = require!(consumer);
        let _inside = consumer.fence.enter();
        consumer.consumer.check_store()?;
        consumer.consumer.commit()
    })
}

/// Lists the queues that are assigned to the consumer.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_assigned(
    consumer: *const cairn_consumer,
    out_queues: *mut *mut cairn_assigned_queues,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_queues = require!(out out_queues).clear();
        let consumer = require!(consumer);
        let _inside = consumer.fence.enter();
        consumer.consumer.check_store()?;
        out_queues.give(cairn_assigned_queues { queues: consumer.consumer.assigned() });
        Ok(())
    })
}

/// Returns the number of queues.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_assigned_queues_len(queues: *const cairn_assigned_queues) -> usize {
    value!(0, |queues| queues.queues.len())
}

/// Gives a queue of the list. `index` counts from 0.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last queue.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_assigned_queues_get(
    queues: *const cairn_assigned_queues,
    index: usize,
    out_queue: *mut cairn_assigned_queue,
) -> cairn_status {
    boundary!({
        let queues = require!(queues);
        let out_queue = require!(struct out_queue);
        let (topic, queue_id) = queues
            .queues
            .get(index)
            .ok_or_else(|| invalid(format!("the list has no queue {index}")))?;
        out_queue.write(cairn_assigned_queue {
            struct_size: size_of::<cairn_assigned_queue>() as u32,
            queue_id: *queue_id,
            topic: cairn_str::of(topic.as_bytes()),
        });
        Ok(())
    })
}

/// Frees a list of queues.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_assigned_queues_free(queues: *mut cairn_assigned_queues) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(queues) }
}

/// Leaves the group. Calls of `cairn_consumer_poll` that wait return. Other consumers get the
/// unacknowledged messages. If the group has no other consumer, the next one begins each queue with
/// the oldest of these messages. You must still call `cairn_consumer_free`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_consumer_close(
    consumer: *const cairn_consumer,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let consumer = require!(consumer);
        if consumer.process != std::process::id() {
            return Err(forked());
        }
        let _inside = consumer.fence.enter();
        consumer.consumer.close();
        Ok(())
    })
}

/// The error for a consumer that belongs to the parent process.
pub(crate) fn forked() -> Error {
    Error::new(Status::Forked, "only the process that opened the consumer can close it")
}

/// Returns whether the consumer is closed. NULL gives true.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_consumer_is_closed(consumer: *const cairn_consumer) -> bool {
    value!(true, |consumer| consumer.consumer.is_closed())
}

/// Frees a consumer. Closes it first if necessary. Its batches stay valid.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_consumer_free(consumer: *mut cairn_consumer) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(consumer) }
}
