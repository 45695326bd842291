//! The functions with texts and numbers that the small library has, too.
//!
//! `make generated` writes this file from tools/bindings/table.py.

use crate::arguments;
use crate::error::cairn_error;
use crate::log_results::cairn_follower_list;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// Looks up the end of a queue.
///
/// `*out_offset` is the queue offset of the next message that is appended to it; 0 for an unknown
/// queue.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_next_queue_offset(
    store: *const cairn_store,
    topic: cairn_str,
    queue_id: i32,
    out_offset: *mut i64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_offset = require!(out out_offset);
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let _inside = store.fence.enter();
        let result = store.writer()?.next_queue_offset(topic, queue_id);
        out_offset.set(result.to_i64());
        Ok(())
    })
}

/// Lists the names under which programs scan the log, sorted by name, each with its selection,
/// position and lag.
///
/// Free the list with `cairn_follower_list_free`. The store can be open for reading only.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_followers(
    store: *const cairn_store,
    out_list: *mut *mut cairn_follower_list,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_list = require!(out out_list).clear();
        let store = require!(store);
        let _inside = store.fence.enter();
        let result = store.opened.followers()?;
        out_list.give(cairn_follower_list { items: result });
        Ok(())
    })
}

/// Deletes a name, so that it no longer keeps log files.
///
/// `name` is the name of a scan. `*out_found` says whether there was such a name. The pointer can
/// be NULL. The store can be open for reading only. Gives `CAIRN_STATUS_STORE_LOCKED` if a scan
/// holds the name.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_delete_follower(
    store: *const cairn_store,
    name: cairn_str,
    out_found: *mut bool,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_found = optional!(out out_found);
        let store = require!(store);
        let name = text!(name, InvalidArgument);
        let _inside = store.fence.enter();
        let result = store.opened.delete_follower(name)?;
        out_found.inspect(|out| out.set(result));
        Ok(())
    })
}

/// Deletes the log files that end at or before a physical offset. Otherwise like
/// `cairn_store_remove_expired`.
///
/// This call also deletes unfinished jobs, whatever the retention rule is.
///
/// `offset` is a physical offset. `*out_files` is the number of deleted log files. `*out_bytes` is
/// the size of the deleted log files, in bytes. The pointers can be NULL. Gives
/// `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` if the offset is after the end of the log.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_remove_before(
    store: *mut cairn_store,
    offset: i64,
    out_files: *mut u64,
    out_bytes: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_files = optional!(out out_files);
        let out_bytes = optional!(out out_bytes);
        let store = require!(store);
        let offset = arguments::physical_offset(offset, "offset")?;
        let _inside = store.fence.enter_write()?;
        let result = store.writer()?.remove_before(offset)?;
        out_files.inspect(|out| out.set(result.files));
        out_bytes.inspect(|out| out.set(result.bytes));
        Ok(())
    })
}

/// Tells why the store is fenced: it then refuses writes until it is opened again. A shared store
/// opens itself again, so it is fenced only for a moment.
///
/// Gives the failure of a write or a sync, or `CAIRN_STATUS_OK` if the store is not fenced.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_failure(
    store: *const cairn_store,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let _inside = store.fence.enter_write()?;
        store.writer()?.failure().map_or(Ok(()), Err)
    })
}
