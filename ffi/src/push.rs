//! Members of consumer groups whose messages are passed to a function.

use std::cell::Cell;
use std::ffi::c_void;
use std::sync::{Arc, Mutex, PoisonError};

use engine::{
    ConsumeOrder, ConsumeStatus, Delivery, Error, MessageListener, PushConsumer, PushOptions,
    Result, Status,
};

use crate::arguments::{invalid, null_argument, wait_limit};
use crate::boundary;
use crate::consumer::forked;
use crate::consumer_options::cairn_consumer_options;
use crate::delivered::Recipient;
use crate::error::cairn_error;
use crate::fence::Fence;
use crate::read::cairn_batch;
use crate::results::cairn_listener_state;
use crate::sanitizer::{self, Order};
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// The result of a `cairn_consume_callback`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_consume_status {
    /// All messages are done.
    Success = 0,
    /// The messages failed. The group redelivers them after the backoff, as after
    /// `cairn_delivery_retry_later`.
    RetryLater = 1,
    /// Your program stops before the work is done. The group redelivers the messages at once, as
    /// after `cairn_delivery_give_back`. This does not count as a failed attempt.
    GiveBack = 2,
}

/// Processes messages of one queue, in their order. Returns one `cairn_consume_status` for all of
/// them. Any other number means `CAIRN_CONSUME_STATUS_RETRY_LATER`. The status does not count for
/// a message after `cairn_delivery_acknowledge_with_result`, `cairn_delivery_retry_after`,
/// `cairn_delivery_snooze`, `cairn_delivery_give_up` or `cairn_delivery_give_back`.
///
/// It runs on threads of the push consumer, on several at once if there are several. A message can
/// be redelivered. Do not free `batch`.
///
/// The callback can append and wait. It must not close or free a store or a push consumer.
pub type cairn_consume_callback =
    Option<unsafe extern "C" fn(batch: *const cairn_batch, user_data: *mut c_void) -> i32>;

type ConsumeFunction = unsafe extern "C" fn(*const cairn_batch, *mut c_void) -> i32;

thread_local! {
    /// Whether this thread is inside a callback.
    static INSIDE: Cell<bool> = const { Cell::new(false) };
}

/// The function of a push consumer.
struct Callback {
    function: ConsumeFunction,
    user_data: *mut c_void,
    fence: Fence,
    order: ConsumeOrder,
}

// SAFETY: the caller of `cairn_push_consumer_start` guarantees that the function may be called with
// its `user_data` on any thread.
unsafe impl Send for Callback {}
// SAFETY: the same holds for several threads at once.
unsafe impl Sync for Callback {}

impl MessageListener for Callback {
    fn consume(&self, deliveries: &[Delivery]) -> ConsumeStatus {
        if deliveries.is_empty() {
            return ConsumeStatus::Success;
        }
        let recipient = Recipient { consumer: None, fence: self.fence.clone(), order: self.order };
        let batch = cairn_batch::of_deliveries(deliveries.to_vec(), recipient);
        INSIDE.set(true);
        // SAFETY: the caller of `cairn_push_consumer_start` guaranteed that the function may be
        // called like this. The batch lives until the function returns.
        let call = || unsafe { (self.function)(&batch, self.user_data) };
        let status = sanitizer::call_back(self.user_data, call);
        INSIDE.set(false);
        (0..deliveries.len()).for_each(|index| batch.hand_over(index));
        match status {
            status if status == cairn_consume_status::Success as i32 => ConsumeStatus::Success,
            status if status == cairn_consume_status::GiveBack as i32 => ConsumeStatus::GiveBack,
            _ => ConsumeStatus::RetryLater,
        }
    }
}

/// A member of a consumer group that calls a function for its messages, on its own threads.
pub struct cairn_push_consumer {
    /// `None` only while the object is dropped.
    push: Option<PushConsumer>,
    fence: Fence,
    /// Locked while the consumer is closed, so that a second call waits for the first one.
    closing: Mutex<()>,
    /// The process that started the consumer.
    process: u32,
}

impl cairn_push_consumer {
    fn consumer(&self) -> Result<&PushConsumer> {
        if self.process != std::process::id() {
            return Err(forked());
        }
        self.push.as_ref().ok_or_else(forked)
    }

    fn to_close(&self) -> Result<&PushConsumer> {
        let what = "a callback cannot close a push consumer: it would wait for itself";
        self.consumer().and_then(|push| if INSIDE.get() { Err(invalid(what)) } else { Ok(push) })
    }
}

impl Drop for cairn_push_consumer {
    /// In a child made by `fork()`, the consumer's threads do not exist, so nothing can wait for
    /// them.
    fn drop(&mut self) {
        if self.process != std::process::id() {
            std::mem::forget(self.push.take());
        }
        // The program frees its `user_data` next, so this waits also after a close with a limit.
        self.push.iter().for_each(PushConsumer::close);
        Order::CallbacksEnded.acquire();
    }
}

/// Joins a group like `cairn_consumer_open`, and calls `callback` for its messages.
///
/// `threads` is the number of threads, at most 1024; 0 for 4. `max_batch` is the largest number of
/// messages in a call; 0 for 1. With `CAIRN_CONSUME_ORDER_ORDERLY`, there is only one call at a
/// time for each queue. Each thread has a stack of the size that `ulimit -s` says, at least 2 MiB.
///
/// It fails like `cairn_consumer_open`, or with `CAIRN_STATUS_OUT_OF_MEMORY` if a thread cannot be
/// started.
///
/// A call that outlasts its visibility timeout is a failed attempt, and a warning names its job.
/// The call continues, and an idle thread gets the retry. So the retry can overlap the call that
/// hangs: guard the data that both use. A job never gets a third thread, nor the last one that
/// does not hang. Its attempt then waits, and can time out, too.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_push_consumer_start(
    store: *const cairn_store,
    group: cairn_str,
    options: *const cairn_consumer_options,
    callback: cairn_consume_callback,
    user_data: *mut c_void,
    threads: usize,
    max_batch: usize,
    out_push: *mut *mut cairn_push_consumer,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_push = require!(out out_push).clear();
        let store = require!(store);
        let options = require!(options);
        let function = callback.ok_or_else(|| null_argument("callback"))?;
        let group = text!(group, GroupIllegal);
        let mut push = PushOptions::default();
        if threads > 0 {
            push.threads = threads;
        }
        if max_batch > 0 {
            push.max_batch = max_batch;
        }
        let options = options.engine_options();
        let fence = store.fence.clone();
        let order = options.order;
        let listener = Arc::new(Callback { function, user_data, fence, order });
        Order::Callback(user_data).release();
        let _inside = store.fence.enter();
        let push = store.writer()?.push_consumer(group, options, push, listener)?;
        out_push.give(cairn_push_consumer {
            push: Some(push),
            fence: store.fence.clone(),
            closing: Mutex::default(),
            process: std::process::id(),
        });
        Ok(())
    })
}

/// Waits for calls of the callback that are running, ends the threads, and leaves the group. The
/// callback is not called again. You must still call `cairn_push_consumer_free`.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT`, and does nothing, in a callback of a push consumer: it
/// would wait for itself.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_push_consumer_close(
    push: *const cairn_push_consumer,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let push = require!(push);
        let consumer = push.to_close()?;
        let _inside = push.fence.enter();
        let _closing = push.closing.lock().unwrap_or_else(PoisonError::into_inner);
        consumer.close();
        Order::CallbacksEnded.acquire();
        Ok(())
    })
}

/// Like `cairn_push_consumer_close`, but waits at most `timeout_ms`.
///
/// Gives `CAIRN_STATUS_WAIT_TIMEOUT` if calls of the callback still run. The consumer has left the
/// group then, too, so their messages are redelivered. `cairn_push_consumer_free` waits for them.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_push_consumer_close_within(
    push: *const cairn_push_consumer,
    timeout_ms: u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let push = require!(push);
        let consumer = push.to_close()?;
        let _inside = push.fence.enter();
        let has_ended = consumer.close_within(wait_limit(timeout_ms));
        Order::CallbacksEnded.acquire();
        if has_ended {
            Ok(())
        } else {
            Err(Error::new(Status::WaitTimeout, "calls of the callback still run"))
        }
    })
}

/// Begins no further call of the callback, and returns at once. The consumer leaves the group after
/// the last running call. The callback itself can call this.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_push_consumer_stop(
    push: *const cairn_push_consumer,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, { require!(push).consumer().map(PushConsumer::stop) })
}

/// Gives what the threads of a push consumer are doing.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_push_consumer_state(
    push: *const cairn_push_consumer,
    out_state: *mut cairn_listener_state,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_state = require!(struct out_state);
        out_state.write((&require!(push).consumer()?.state()).into());
        Ok(())
    })
}

/// Frees a push consumer. Closes it first if necessary. Do not call it from a callback.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_push_consumer_free(push: *mut cairn_push_consumer) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(push) }
}
