//! Passes the messages of a topic or of the whole log to a function.

use std::ffi::c_void;

use engine::{Error, Following, Status};

use crate::arguments::{null_argument, physical_offset, wait_limit};
use crate::error::cairn_error;
use crate::read::cairn_message_view;
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// The most messages that a scan reads before it passes them on.
const READ_AHEAD: usize = 256;

/// Gets a message of `cairn_store_scan`. Returns whether the scan continues.
pub type cairn_scan_callback = Option<
    unsafe extern "C" fn(message: *const cairn_message_view, user_data: *mut c_void) -> bool,
>;

/// Calls `callback` on this thread for each message of a topic, from all its queues, in the order
/// in which they got there. At the end it waits for more. It returns when none arrives for
/// `timeout_ms`, or when the callback returns false.
///
/// An empty `topic` means the whole log, also with messages that consumers do not see.
/// `from_offset` is a physical offset: 0 for the oldest message, or `end_offset` of the last one
/// that you had.
///
/// If retention has removed the message there, gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE`. If the
/// store is closed during the wait, gives `CAIRN_STATUS_STORE_CLOSED`. The callback must not free
/// the store.
///
/// The whole log has more than consumers see. A delayed message appears when it is appended, and
/// again when it is due. The message of a transaction appears at its beginning, at each question to
/// the checker, and at its commit. The store's own messages appear, too.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_scan(
    store: *const cairn_store,
    topic: cairn_str,
    from_offset: i64,
    timeout_ms: u64,
    callback: cairn_scan_callback,
    user_data: *mut c_void,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let topic = text!(topic, TopicIllegal);
        let from = physical_offset(from_offset, "from_offset")?;
        let callback = callback.ok_or_else(|| null_argument("callback"))?;
        let _inside = store.fence.enter();
        let mut scan = Following::Topic(match topic {
            "" => store.opened.scan_from(from)?,
            topic => store.opened.scan_topic(topic, from)?,
        });
        let mut messages = Vec::new();
        loop {
            scan.refill(&mut messages, READ_AHEAD, wait_limit(timeout_ms))?;
            if messages.is_empty() {
                break;
            }
            for message in &messages {
                let view = cairn_message_view::from(message);
                // SAFETY: the caller guarantees that the function may be called like this. View and
                // message live until it returns.
                if !unsafe { callback(&raw const view, user_data) } {
                    return Ok(());
                }
            }
        }
        if store.opened.is_closed() {
            Err(Error::new(Status::StoreClosed, "the store was closed"))
        } else {
            Ok(())
        }
    })
}
