//! The lists of results.
//!
//! `make generated` writes this file from tools/bindings/table.py.

use crate::arguments::element;
use crate::boundary;
use crate::read::cairn_message_view;
use crate::results::{cairn_job, cairn_job_error, cairn_series, cairn_worker};
use crate::status::cairn_status;
use crate::text::cairn_str;

/// A list of `cairn_job`. Later changes of the store do not change it. It keeps the log files of
/// its messages mapped until you free it.
pub struct cairn_job_list {
    pub(crate) items: Vec<engine::JobInfo>,
    pub(crate) cursor: Option<String>,
}

/// Returns the number of elements in the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_job_list_len(list: *const cairn_job_list) -> usize {
    value!(0, |list| list.items.len())
}

/// Gives an element of the list. `index` counts from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if
/// there is none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_job_list_get(
    list: *const cairn_job_list,
    index: usize,
    out_value: *mut cairn_job,
) -> cairn_status {
    boundary!({
        let out_value = require!(struct out_value);
        let it = element(&require!(list).items, index)?;
        out_value.write(cairn_job::from(it));
        Ok(())
    })
}

/// Gives this part of the element at `index`: the last five errors, the oldest first. The newest
/// has at most 1024 bytes, and 2 KiB of its traceback. The others have at most 256 bytes. `part`
/// says which one, from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_job_list_errors(
    list: *const cairn_job_list,
    index: usize,
    part: usize,
    out_value: *mut cairn_job_error,
) -> cairn_status {
    boundary!({
        let out_value = require!(struct out_value);
        let it = element(&require!(list).items, index)?;
        out_value.write(cairn_job_error::from(element(&it.errors, part)?));
        Ok(())
    })
}

/// Gives this part of the element at `index`: the message. Its own topic can be one of the store.
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none. Gives `CAIRN_STATUS_CORRUPTION` if the
/// body cannot be decompressed.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_job_list_message(
    list: *const cairn_job_list,
    index: usize,
    out_value: *mut cairn_message_view,
) -> cairn_status {
    boundary!({
        let out_value = require!(struct out_value);
        let it = element(&require!(list).items, index)?;
        out_value.write_message(&it.message)
    })
}

/// Returns the cursor of the next page. It is empty after the last page.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_job_list_cursor(list: *const cairn_job_list) -> cairn_str {
    value!(cairn_str::ABSENT, |list| cairn_str::of_optional(list.cursor.as_deref()))
}

/// Frees the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_job_list_free(list: *mut cairn_job_list) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(list) }
}

/// A list of `cairn_series`. Later changes of the store do not change it.
pub struct cairn_series_list {
    pub(crate) items: Vec<engine::SeriesInfo>,
}

/// Returns the number of elements in the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_series_list_len(list: *const cairn_series_list) -> usize {
    value!(0, |list| list.items.len())
}

/// Gives an element of the list. `index` counts from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if
/// there is none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_series_list_get(
    list: *const cairn_series_list,
    index: usize,
    out_value: *mut cairn_series,
) -> cairn_status {
    boundary!({
        let out_value = require!(struct out_value);
        let it = element(&require!(list).items, index)?;
        out_value.write(cairn_series::from(it));
        Ok(())
    })
}

/// Frees the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_series_list_free(list: *mut cairn_series_list) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(list) }
}

/// A list of `cairn_worker`. Later changes of the store do not change it.
pub struct cairn_worker_list {
    pub(crate) items: Vec<engine::WorkerInfo>,
}

/// Returns the number of elements in the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_worker_list_len(list: *const cairn_worker_list) -> usize {
    value!(0, |list| list.items.len())
}

/// Gives an element of the list. `index` counts from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if
/// there is none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_worker_list_get(
    list: *const cairn_worker_list,
    index: usize,
    out_value: *mut cairn_worker,
) -> cairn_status {
    boundary!({
        let out_value = require!(struct out_value);
        let it = element(&require!(list).items, index)?;
        out_value.write(cairn_worker::from(it));
        Ok(())
    })
}

/// Gives this part of the element at `index`: the topics, sorted by name. `part` says which one,
/// from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_worker_list_topics(
    list: *const cairn_worker_list,
    index: usize,
    part: usize,
    out_value: *mut cairn_str,
) -> cairn_status {
    boundary!({
        let out_value = require!(out out_value);
        let it = element(&require!(list).items, index)?;
        out_value.set(cairn_str::of(element(&it.topics, part)?.as_bytes()));
        Ok(())
    })
}

/// Gives this part of the element at `index`: the ids of its running jobs. `part` says which one,
/// from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_worker_list_running(
    list: *const cairn_worker_list,
    index: usize,
    part: usize,
    out_value: *mut cairn_str,
) -> cairn_status {
    boundary!({
        let out_value = require!(out out_value);
        let it = element(&require!(list).items, index)?;
        out_value.set(cairn_str::of(element(&it.running, part)?.as_bytes()));
        Ok(())
    })
}

/// Frees the list.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_worker_list_free(list: *mut cairn_worker_list) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(list) }
}
