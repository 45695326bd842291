//! Transactions. Consumers see their messages only after the commit.

use crate::arguments::physical_offset;
use crate::boundary;
use crate::error::cairn_error;
use crate::message::{MessageParts, UseTopic, cairn_append_result, cairn_message};
use crate::sanitizer::Order;
use crate::status::cairn_status;
use crate::store::cairn_store;

/// A list of open transactions. Later changes of the store do not change it.
pub struct cairn_open_transactions {
    halves: Vec<i64>,
}

/// Begins a transaction: stores a message that consumers get only after
/// `cairn_store_commit_transaction`. This is the half message. Commit and rollback take its
/// `physical_offset` from `out_half`.
///
/// The transaction stays open until one of them, also after the store is closed and opened again. A
/// delay level begins with the commit. The transaction type in `sys_flag` is ignored.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` in a store without queues. Otherwise it fails like
/// `cairn_store_append`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_begin_transaction(
    store: *mut cairn_store,
    message: *const cairn_message,
    out_half: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let out_half = require!(struct out_half);
        // SAFETY: the caller guarantees that this is null, or that the message and its data are
        // readable and do not change.
        let parts = unsafe { MessageParts::read(message, "message") }?;
        let _inside = store.fence.enter_write()?;
        let writer = store.writer()?;
        // SAFETY: the caller guarantees that the message's data is readable during the call.
        let half = unsafe {
            parts.with_message(UseTopic::Yes, |message| {
                Ok(writer.begin_transaction(message)?.half())
            })
        }?;
        out_half.write(half.into());
        Ok(())
    })
}

/// Commits a transaction: appends its message to its topic and queue. `out_result` can be NULL.
///
/// Gives `CAIRN_STATUS_NO_SUCH_TRANSACTION` if no open transaction has its half message at this
/// physical offset. After other failures the transaction is still open, unless
/// `cairn_error_appended` gives the position of the message. In that case it is committed, but
/// after a crash it can be open again.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_commit_transaction(
    store: *mut cairn_store,
    half_offset: i64,
    out_result: *mut cairn_append_result,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let out_result = optional!(struct out_result);
        let half = physical_offset(half_offset, "half_offset")?;
        let _inside = store.fence.enter_write()?;
        Order::Messages.release();
        let placed = store.writer()?.commit_transaction(half)?;
        if let Some(out_result) = out_result {
            out_result.write(placed.into());
        }
        Ok(())
    })
}

/// Lists the open transactions, the oldest first, by the physical offsets of their half messages.
/// `cairn_store_read_at` reads a half message.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_open_transactions(
    store: *const cairn_store,
    out_transactions: *mut *mut cairn_open_transactions,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_transactions = require!(out out_transactions).clear();
        let store = require!(store);
        let _inside = store.fence.enter();
        let open = store.writer()?.open_transactions()?;
        let halves = open.into_iter().map(|offset| offset.to_i64()).collect();
        out_transactions.give(cairn_open_transactions { halves });
        Ok(())
    })
}

/// Returns the number of transactions.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_open_transactions_len(
    transactions: *const cairn_open_transactions,
) -> usize {
    value!(0, |transactions| transactions.halves.len())
}

/// Returns the physical offset of a half message. `index` counts from 0. After the last one the
/// result is -1.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_open_transactions_get(
    transactions: *const cairn_open_transactions,
    index: usize,
) -> i64 {
    value!(-1, |transactions| transactions.halves.get(index).copied()?)
}

/// Frees a list of transactions.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_open_transactions_free(transactions: *mut cairn_open_transactions) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(transactions) }
}
