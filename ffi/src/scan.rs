//! Passes the messages of one topic or of all to a function.

use std::ffi::c_void;

use engine::bindings::{Call, ReadInto, Source, Step};
use engine::{Error, Result, Scan, ScanOptions, Status};

use crate::arguments::{null_argument, physical_offset, wait_limit};
use crate::error::cairn_error;
use crate::read::cairn_message_view;
use crate::scan_options::{cairn_scan_options, open_scan};
use crate::status::cairn_status;
use crate::store::cairn_store;
use crate::text::cairn_str;

/// The most messages that a scan reads before it passes them on.
const MAX_MESSAGES: usize = 256;
/// How far it reads ahead at first, and at most. The window doubles with each read, so a program
/// that stops early has paid for little more than it has got.
const FIRST_WINDOW_BYTES: usize = 4 << 10;
const MAX_WINDOW_BYTES: usize = 1 << 20;

/// Gets a message of `cairn_store_scan`. Returns whether the scan continues.
pub type cairn_scan_callback = Option<
    unsafe extern "C" fn(message: *const cairn_message_view, user_data: *mut c_void) -> bool,
>;

/// Gets a damaged range of the log that `cairn_store_scan_with` has skipped: the physical offset of
/// its first byte, and that after its last one.
pub type cairn_skipped_callback =
    Option<unsafe extern "C" fn(begin_offset: i64, end_offset: i64, user_data: *mut c_void)>;

/// Calls `callback` on this thread for each message of a topic, from all its queues, in the order
/// in which they got there. At the end it waits for more. It returns when none arrives for
/// `timeout_ms`, or when the callback returns false.
///
/// An empty `topic` means all topics. `from_offset` is a physical offset: 0 for the oldest message,
/// or `end_offset` of the last one that you had.
///
/// If retention has removed the message there, gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE`. If the
/// store is closed during the wait, gives `CAIRN_STATUS_STORE_CLOSED`. The callback must not free
/// the store.
///
/// If a body cannot be decompressed, the callback gets its message with NULL in `body.data`. The
/// scan continues, and gives `CAIRN_STATUS_CORRUPTION` when it returns.
///
/// A delayed message appears when it is due, and that of a transaction at its commit. Retries, dead
/// letters and the store's own records appear only if you name their topic. `cairn_store_read_log`
/// gives all records.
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
        let scan = match topic {
            "" => store.opened.scan_from(from)?,
            topic => store.opened.scan_with(&ScanOptions::new().topic(topic).from_offset(from))?,
        };
        // SAFETY: the caller guarantees that the function may be called with this data.
        unsafe {
            Callbacks { message: callback, skipped: None, user_data }.run(store, scan, timeout_ms)
        }
    })
}

/// Like `cairn_store_scan`, with options: for a time span, a key or a filter, up to an offset,
/// backwards, only durable messages, or past damage. It also returns when it has passed `until` or
/// `until_time`.
///
/// `skipped` gets each damaged range that the scan skips, before the next message. It can be NULL.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for a reverse scan whose `timeout_ms` is not 0, whose
/// `until` is after its `from_offset`, or whose `from_time` is after its `until_time`. It also
/// refuses a key with a space, a time that can only be in seconds, and a name.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_store_scan_with(
    store: *const cairn_store,
    options: *const cairn_scan_options,
    timeout_ms: u64,
    callback: cairn_scan_callback,
    skipped: cairn_skipped_callback,
    user_data: *mut c_void,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let store = require!(store);
        let message = callback.ok_or_else(|| null_argument("callback"))?;
        let _inside = store.fence.enter();
        // SAFETY: the caller gives the same guarantee.
        let scan = unsafe { open_scan(store, options, false) }?;
        // SAFETY: the caller guarantees that the functions may be called with this data.
        unsafe { Callbacks { message, skipped, user_data }.run(store, scan, timeout_ms) }
    })
}

/// The program's functions for one scan.
struct Callbacks {
    message: unsafe extern "C" fn(*const cairn_message_view, *mut c_void) -> bool,
    skipped: cairn_skipped_callback,
    user_data: *mut c_void,
}

impl Callbacks {
    /// Passes the messages and the skipped ranges of a scan to the functions.
    ///
    /// # Safety
    ///
    /// - The functions may be called with `user_data` on this thread.
    unsafe fn run(&self, store: &cairn_store, mut scan: Scan, timeout_ms: u64) -> Result<()> {
        let timeout = wait_limit(timeout_ms);
        let mut messages = Vec::new();
        let mut window_bytes = FIRST_WINDOW_BYTES;
        let mut call = Call::new(timeout);
        let mut decompressed = Ok(());
        loop {
            let reported = scan.skipped().len();
            let sink = ReadInto::Views { views: &mut messages, max: MAX_MESSAGES };
            let step = scan.step(&mut call, window_bytes, sink);
            window_bytes = MAX_WINDOW_BYTES.min(2 * window_bytes);
            if let Some(skipped) = self.skipped {
                for range in &scan.skipped()[reported..] {
                    // SAFETY: the caller guarantees that the function may be called like this.
                    unsafe { skipped(range.start.to_i64(), range.end.to_i64(), self.user_data) };
                }
            }
            match step? {
                Step::Read { .. } => {}
                Step::Pause => continue,
                Step::Wait(wait) => {
                    wait.block()?;
                    continue;
                }
                Step::TimedOut | Step::End => break,
            }
            for message in &mut messages {
                let mut view = cairn_message_view::from(&*message);
                if let Err(error) = view.decompress(message) {
                    decompressed = decompressed.and(Err(error));
                }
                // SAFETY: the caller guarantees that the function may be called like this. View and
                // message live until it returns.
                if !unsafe { (self.message)(&raw const view, self.user_data) } {
                    return decompressed;
                }
                message.forget_decompressed();
            }
            call = Call::new(timeout);
        }
        if store.opened.is_closed() {
            Err(Error::new(Status::StoreClosed, "the store was closed"))
        } else {
            decompressed
        }
    }
}
