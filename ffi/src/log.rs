//! Passes the engine's `tracing` events to a function of the program.

use std::cell::Cell;
use std::ffi::c_void;
use std::sync::{Once, PoisonError, RwLock};

use engine::bindings::{Diagnostic, DiagnosticSubscriber};
use tracing::{Level, Metadata};

use crate::arguments::invalid;
use crate::sanitizer::{self, Order};
use crate::status::cairn_status;
use crate::text::cairn_str;

/// How important a diagnostic message is. Higher numbers are less important.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_log_level {
    /// No messages. Only for `max_level`.
    Off = 0,
    /// Something failed, and an operator must act.
    Error = 1,
    /// Something is wrong, but the store continues to work.
    Warn = 2,
    /// A step that an operator wants to know, such as opening, recovery and closing.
    Info = 3,
    /// Details for finding faults.
    Debug = 4,
    /// Everything.
    Trace = 5,
}

/// Gets diagnostic messages, on any thread, and on several threads at once.
///
/// `level` is a `cairn_log_level`, `target` the part of the library, and `message` one line. The
/// callback must not call `cairn_set_log_callback`, or close or free a store. Messages from calls
/// that it makes itself are dropped.
pub type cairn_log_callback = Option<
    unsafe extern "C" fn(level: i32, target: cairn_str, message: cairn_str, user_data: *mut c_void),
>;

type LogFunction = unsafe extern "C" fn(i32, cairn_str, cairn_str, *mut c_void);

#[derive(Clone, Copy)]
struct Destination {
    function: LogFunction,
    user_data: *mut c_void,
    max_level: i32,
}

// SAFETY: the caller of `cairn_set_log_callback` guarantees that the function may be called with
// its `user_data` on any thread.
unsafe impl Send for Destination {}
// SAFETY: the same holds for several threads at once.
unsafe impl Sync for Destination {}

static SUBSCRIBE: Once = Once::new();
static DESTINATION: RwLock<Option<Destination>> = RwLock::new(None);

thread_local! {
    /// Whether this thread is inside the callback. The callback must not be called from itself, and
    /// the lock must not be taken twice.
    static INSIDE: Cell<bool> = const { Cell::new(false) };
}

/// Sets the function that gets the diagnostic messages of all stores in the process. It replaces an
/// earlier one. NULL for none. Without a function there are no messages: the library never prints.
///
/// When this returns, the earlier function does not run and is not called again. `max_level` is the
/// least important `cairn_log_level` that you want. Gives `CAIRN_STATUS_INVALID_ARGUMENT` in a log
/// callback.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_set_log_callback(
    callback: cairn_log_callback,
    user_data: *mut c_void,
    max_level: i32,
) -> cairn_status {
    boundary!({
        let levels = cairn_log_level::Off as i32..=cairn_log_level::Trace as i32;
        if !levels.contains(&max_level) {
            return Err(invalid("there is no such log level").expected("0 to 5", max_level));
        }
        if INSIDE.get() {
            return Err(invalid("a log callback cannot replace itself"));
        }
        SUBSCRIBE.call_once(|| DiagnosticSubscriber::new(is_wanted, call_back).install());
        sanitizer::prepare();
        Order::Callback(user_data).release();
        let destination = callback.map(|function| Destination { function, user_data, max_level });
        *DESTINATION.write().unwrap_or_else(PoisonError::into_inner) = destination;
        Order::CallbacksEnded.acquire();
        Ok(())
    })
}

fn number(level: Level) -> i32 {
    let level = match level {
        Level::ERROR => cairn_log_level::Error,
        Level::WARN => cairn_log_level::Warn,
        Level::INFO => cairn_log_level::Info,
        Level::DEBUG => cairn_log_level::Debug,
        Level::TRACE => cairn_log_level::Trace,
    };
    level as i32
}

fn is_wanted(event: &Metadata<'_>) -> bool {
    if INSIDE.get() {
        return false;
    }
    let destination = DESTINATION.read().unwrap_or_else(PoisonError::into_inner);
    destination.is_some_and(|to| number(*event.level()) <= to.max_level)
}

fn call_back(diagnostic: Diagnostic) {
    let level = number(diagnostic.level);
    let message = diagnostic.to_string();
    let destination = DESTINATION.read().unwrap_or_else(PoisonError::into_inner);
    let Some(to) = destination.filter(|to| level <= to.max_level) else {
        return;
    };
    let target = cairn_str::of(diagnostic.target.as_bytes());
    let message = cairn_str::of(message.as_bytes());
    INSIDE.set(true);
    // SAFETY: the caller of `cairn_set_log_callback` guaranteed that the function may be called
    // like this. This thread holds the lock, so the function has not been replaced.
    let call = || unsafe { (to.function)(level, target, message, to.user_data) };
    sanitizer::call_back(to.user_data, call);
    INSIDE.set(false);
}
