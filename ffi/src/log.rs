//! Passes the engine's `tracing` events to a function of the program.

use std::cell::Cell;
use std::ffi::c_void;
use std::fmt::{self, Write};
use std::sync::{Once, PoisonError, RwLock};

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};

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
        install();
        sanitizer::prepare();
        Order::Callback(user_data).release();
        let destination = callback.map(|function| Destination { function, user_data, max_level });
        *DESTINATION.write().unwrap_or_else(PoisonError::into_inner) = destination;
        Order::CallbacksEnded.acquire();
        Ok(())
    })
}

/// Makes [`Forwarder`] receive the events of this library. Other Rust code in the process has its
/// own copy of `tracing`, so its events do not come here.
fn install() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        // This fails only if there is a receiver already. Nothing else in this library sets one.
        let _ = tracing::subscriber::set_global_default(Forwarder);
    });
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

/// Receives the engine's events.
struct Forwarder;

impl Subscriber for Forwarder {
    fn register_callsite(&self, _metadata: &'static Metadata<'static>) -> Interest {
        // The caller can change the level at any time, so each event must ask again.
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        if INSIDE.get() {
            return false;
        }
        let destination = DESTINATION.read().unwrap_or_else(PoisonError::into_inner);
        destination.is_some_and(|to| number(*metadata.level()) <= to.max_level)
    }

    fn event(&self, event: &Event<'_>) {
        if INSIDE.get() {
            return;
        }
        let level = number(*event.metadata().level());
        let mut text = EventText::default();
        event.record(&mut text);
        let message = text.finish();
        let destination = DESTINATION.read().unwrap_or_else(PoisonError::into_inner);
        let Some(to) = destination.filter(|to| level <= to.max_level) else {
            return;
        };
        let target = cairn_str::of(event.metadata().target().as_bytes());
        let message = cairn_str::of(message.as_bytes());
        INSIDE.set(true);
        // SAFETY: the caller of `cairn_set_log_callback` guaranteed that the function may be called
        // like this. This thread holds the lock, so the function has not been replaced.
        let call = || unsafe { (to.function)(level, target, message, to.user_data) };
        sanitizer::call_back(to.user_data, call);
        INSIDE.set(false);
    }

    fn new_span(&self, _attributes: &Attributes<'_>) -> Id {
        // Spans are not passed on, so all can have the same id.
        Id::from_u64(1)
    }

    fn record(&self, _span: &Id, _values: &Record<'_>) {}

    fn record_follows_from(&self, _span: &Id, _follows: &Id) {}

    fn enter(&self, _span: &Id) {}

    fn exit(&self, _span: &Id) {}
}

/// An event as one line: the message, then the fields as `name=value`.
#[derive(Default)]
struct EventText {
    message: String,
    fields: String,
}

impl EventText {
    fn finish(mut self) -> String {
        self.message.push_str(&self.fields);
        self.message
    }
}

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a String cannot fail.
        let _ = if field.name() == "message" {
            write!(self.message, "{value:?}")
        } else {
            write!(self.fields, " {}={value:?}", field.name())
        };
    }
}
