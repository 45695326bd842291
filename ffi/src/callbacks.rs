//! The functions of the program that the library calls. Passes completed asynchronous appends to
//! them.

use std::cell::Cell;
use std::ffi::c_void;
use std::ptr;
use std::sync::{Arc, Mutex, PoisonError};

use engine::{Completion, CompletionSink, Result};

use crate::arguments::{invalid, null_argument};
use crate::error::cairn_error;
use crate::message::cairn_append_result;
use crate::sanitizer::{self, Order};
use crate::status::cairn_status;

/// Frees the `user_data` of a callback that is not called again. It runs exactly once, on any
/// thread.
pub type cairn_release_callback = Option<unsafe extern "C" fn(user_data: *mut c_void)>;

/// The function behind a `cairn_append_callback` that is not null.
pub(crate) type AppendCallback =
    unsafe extern "C" fn(cairn_status, *const cairn_append_result, *const cairn_error, *mut c_void);

/// The number of functions that a store remembers. A program has one or a few.
const MAX_REMEMBERED: usize = 16;

/// Calls a function for each completion. The engine's token carries `user_data`.
struct CallbackSink(AppendCallback);

impl CompletionSink for CallbackSink {
    fn complete(&self, group: Vec<Completion>) {
        for completion in group {
            let user_data = ptr::with_exposed_provenance_mut(completion.token as usize);
            sanitizer::call_back(user_data, || match completion.result {
                Ok(placed) => {
                    let result = cairn_append_result::from(placed);
                    // SAFETY: the caller of the append guaranteed that the function may be called
                    // with its `user_data` on this thread. The result lives until the function
                    // returns.
                    unsafe { (self.0)(cairn_status::Ok, &result, ptr::null(), user_data) };
                }
                Err(error) => {
                    let status = error.status();
                    let result = error.appended().map(cairn_append_result::from);
                    let error = cairn_error::from(error);
                    let result = result.as_ref().map_or(ptr::null(), ptr::from_ref);
                    // SAFETY: the same holds here. Result and error live until the function
                    // returns.
                    unsafe { (self.0)(status, result, &error, user_data) };
                }
            });
        }
    }
}

/// The sinks of a store, one for each function, so that the engine can pass whole groups.
#[derive(Default)]
pub(crate) struct Callbacks(Mutex<Vec<(AppendCallback, Arc<dyn CompletionSink>)>>);

impl Callbacks {
    /// The sink that calls this function.
    pub(crate) fn sink(&self, callback: AppendCallback) -> Arc<dyn CompletionSink> {
        let mut sinks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = sinks.iter().find(|(function, _)| ptr::fn_addr_eq(*function, callback));
        if let Some((_, sink)) = known {
            return Arc::clone(sink);
        }
        let sink: Arc<dyn CompletionSink> = Arc::new(CallbackSink(callback));
        if sinks.len() < MAX_REMEMBERED {
            sinks.push((callback, Arc::clone(&sink)));
        }
        sink
    }
}

/// The function of a callback argument. An error if it is null.
pub(crate) fn required(callback: Option<AppendCallback>) -> Result<AppendCallback> {
    callback.ok_or_else(|| null_argument("callback"))
}

/// Hands `user_data` over to the callback. Returns the token that carries it through the engine.
pub(crate) fn token(user_data: *mut c_void) -> u64 {
    Order::Callback(user_data).release();
    user_data.expose_provenance() as u64
}

thread_local! {
    /// Whether this thread is inside a transaction checker.
    static CHECKING: Cell<bool> = const { Cell::new(false) };
}

/// Calls a transaction checker. Until it returns, [`refuse_inside_checker`] refuses.
pub(crate) fn in_checker<T>(check: impl FnOnce() -> T) -> T {
    CHECKING.set(true);
    let answer = check();
    CHECKING.set(false);
    answer
}

/// Refuses to close the store from inside a checker, because closing waits until all checkers end.
pub(crate) fn refuse_inside_checker() -> Result<()> {
    if CHECKING.get() {
        return Err(invalid(
            "a transaction checker cannot close a store: it would wait for itself",
        ));
    }
    Ok(())
}
