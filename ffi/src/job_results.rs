//! Waits for the results of jobs.

use crate::arguments::wait_limit;
use crate::error::cairn_error;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::{cairn_bytes, cairn_str};

/// Waits until a group has finished a job, and sets `out_result` to what its worker has given to
/// `cairn_delivery_acknowledge_with_result`. Free the bytes with `cairn_bytes_free`. Their `data`
/// is NULL if the job has finished without a result.
///
/// `id` is that of the append, of a delivery, or of a row of an outbox. All callers get the same
/// result, also if the job runs twice.
///
/// Gives `CAIRN_STATUS_WAIT_TIMEOUT` when the time runs out. Gives `CAIRN_STATUS_JOB_DEAD`,
/// `CAIRN_STATUS_JOB_CANCELLED` or `CAIRN_STATUS_JOB_EXPIRED` as soon as the job has ended in this
/// way, and `CAIRN_STATUS_JOB_UNKNOWN` if the store has neither the job nor its result.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_result(
    store: *const cairn_store,
    group: cairn_str,
    id: cairn_str,
    timeout_ms: u64,
    out_result: *mut cairn_bytes,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let group = text!(group, GroupIllegal);
        let id = text!(id, InvalidArgument);
        let out_result = require!(out out_result);
        out_result.set(cairn_bytes { data: std::ptr::null(), length: 0 });
        let _inside = store.fence.enter();
        if let Some(result) = store.writer()?.result(group, id, wait_limit(timeout_ms))? {
            out_result.set(cairn_bytes::of(Box::leak(result.into_boxed_slice())));
        }
        Ok(())
    })
}
