//! The transaction checker: a function that the store asks about open transactions.

use std::ffi::c_void;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engine::{TransactionAnswer, TransactionCheck, TransactionChecker};

use crate::arguments::null_argument;
use crate::callbacks::{cairn_release_callback, in_checker};
use crate::error::cairn_error;
use crate::read::cairn_batch;
use crate::sanitizer::{self, Order};
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// The answer of a transaction checker about an open transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_transaction_answer {
    /// Not known yet. The store asks again later.
    Unknown = 0,
    /// Commit it: consumers get its message.
    Commit = 1,
    /// Roll it back: consumers never get its message.
    Rollback = 2,
    /// Not known, because the program is being stopped. The store asks again later, and this call
    /// does not count towards `transaction_check_max`.
    Stopped = 3,
}

/// An open transaction about which the store asks. A newer library can add fields at the end.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_transaction_check {
    /// The size of this struct in the library, at least as large as in your header.
    pub struct_size: u32,
    /// How often the store has asked about this transaction, this time included.
    pub times: u32,
    /// The physical offset of the half message. `cairn_store_commit_transaction` takes it.
    pub half_offset: i64,
    /// The half message. Its own topic is the one of all half messages. Do not free this batch.
    pub batch: *const cairn_batch,
    /// The topic to which a commit appends the message.
    pub topic: cairn_str,
    /// The unique key of the message (property `UNIQ_KEY`), which is RocketMQ's id of the
    /// transaction. Empty if there is none.
    pub id: cairn_str,
    /// The queue to which a commit appends the message.
    pub queue_id: i32,
    /// Always 0.
    pub reserved: u32,
}

/// Decides what to do with an open transaction. Returns a `cairn_transaction_answer`. Any other
/// number means `CAIRN_TRANSACTION_ANSWER_UNKNOWN`, and an error goes to the log callback.
///
/// All calls for a store run one after the other, on one thread of the store. The callback can
/// append, wait, and end this or other transactions. It must not close or free a store.
pub type cairn_transaction_callback = Option<
    unsafe extern "C" fn(check: *const cairn_transaction_check, user_data: *mut c_void) -> i32,
>;

type CheckFunction = unsafe extern "C" fn(*const cairn_transaction_check, *mut c_void) -> i32;

/// The transaction checker of the program.
struct Checker {
    function: CheckFunction,
    release: cairn_release_callback,
    user_data: *mut c_void,
    /// Whether the store has accepted the checker. Otherwise `user_data` still belongs to the
    /// caller, and is not released.
    taken: AtomicBool,
}

// SAFETY: the caller of `cairn_store_set_transaction_checker` guarantees that both functions may be
// called with `user_data` on any thread.
unsafe impl Send for Checker {}
// SAFETY: the same holds here, and the engine asks about one transaction after the other.
unsafe impl Sync for Checker {}

impl Drop for Checker {
    fn drop(&mut self) {
        if let Some(release) = self.release
            && *self.taken.get_mut()
        {
            Order::CallbacksEnded.acquire();
            // SAFETY: the caller of `cairn_store_set_transaction_checker` guaranteed that the
            // function may be called like this. The checker is not called after this.
            sanitizer::call_back(self.user_data, || unsafe { release(self.user_data) });
        }
    }
}

impl TransactionChecker for Checker {
    fn check(&self, check: &TransactionCheck) -> TransactionAnswer {
        let batch = cairn_batch::looked_up(vec![check.message().clone()]);
        let id = check.id();
        let given = cairn_transaction_check {
            struct_size: size_of::<cairn_transaction_check>() as u32,
            times: check.times(),
            half_offset: check.half_offset().to_i64(),
            batch: &raw const batch,
            topic: cairn_str::of(check.topic().as_bytes()),
            id: id.as_ref().map_or(cairn_str::ABSENT, |id| cairn_str::of(id.as_bytes())),
            queue_id: check.queue_id(),
            reserved: 0,
        };
        Order::Messages.acquire();
        // SAFETY: the caller of `cairn_store_set_transaction_checker` guaranteed that the function
        // may be called like this. Its argument lives until it returns.
        let call = || unsafe { (self.function)(&given, self.user_data) };
        match in_checker(|| sanitizer::call_back(self.user_data, call)) {
            answer if answer == cairn_transaction_answer::Commit as i32 => {
                TransactionAnswer::Commit
            }
            answer if answer == cairn_transaction_answer::Rollback as i32 => {
                TransactionAnswer::Rollback
            }
            answer if answer == cairn_transaction_answer::Stopped as i32 => {
                check.do_not_count();
                TransactionAnswer::Unknown
            }
            answer => {
                if answer != cairn_transaction_answer::Unknown as i32 {
                    let half = check.half_offset();
                    tracing::error!(answer, %half, "a transaction checker gave a wrong answer");
                }
                TransactionAnswer::Unknown
            }
        }
    }
}

/// Sets the function that decides about transactions that stay open. It replaces an earlier one.
///
/// The store asks first when the message is older than the option `transaction_timeout_ms`, or than
/// the seconds in its property `CHECK_IMMUNITY_TIME_IN_SECONDS`. While the answer is unknown, it
/// asks again every `transaction_check_interval_ms`. If you name `transaction_check_max`, it asks
/// at most so many times, also across openings. Then it ends the transaction and puts the half
/// message into queue 0 of the topic `TRANS_CHECK_MAX_TIME_TOPIC`.
///
/// `release` can be NULL. It is called when `callback` is not called again, because another one was
/// set or the store was closed. It is not called if this function fails.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` in a store without queues.
///
/// By default, the store asks after 6 seconds, and then every 30 seconds. A shared store asks in
/// any process that has a checker.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_set_transaction_checker(
    store: *mut cairn_store,
    callback: cairn_transaction_callback,
    release: cairn_release_callback,
    user_data: *mut c_void,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let function = callback.ok_or_else(|| null_argument("callback"))?;
        let _inside = store.fence.enter_write()?;
        let checker =
            Arc::new(Checker { function, release, user_data, taken: AtomicBool::new(false) });
        // This function keeps a reference until it knows whether the store has accepted the
        // checker.
        let given = Arc::clone(&checker);
        Order::Callback(user_data).release();
        store.writer()?.set_transaction_checker(given)?;
        checker.taken.store(true, Ordering::Release);
        Ok(())
    })
}
