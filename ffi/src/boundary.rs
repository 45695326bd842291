//! The boundary between C and Rust. All exported functions catch panics, check for null and return
//! errors with the code of this module.
//!
//! An exported function that can fail is
//!
//! ```text
//! boundary!(out_error, {
//!     let store = require!(store);
//!     store.engine().flush()
//! })
//! ```
//!
//! The block runs in a closure that returns `engine::Result<()>`, so `?` ends the call with an
//! error. A function without an error object omits `out_error`. A function that returns a value and
//! no status uses `value!`. It passes the value to return if an argument is null or the block
//! panics:
//!
//! ```text
//! value!(0, |batch| batch.len())
//! ```

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr::NonNull;
use std::sync::Once;

use engine::{Error, Result, Status};

use crate::arguments::null_argument;
use crate::cancellation::Postponed;
use crate::status::cairn_status;

/// Runs the body of an exported function, and returns its status and error object.
macro_rules! boundary {
    ($out_error:ident, $body:block) => {{
        let body = || -> engine::Result<()> { $body };
        // SAFETY: the exported function's contract says that `out_error` is null or writable.
        unsafe { $crate::boundary::run($out_error, body) }
    }};
    ($body:block) => {{
        let body = || -> engine::Result<()> { $body };
        $crate::boundary::run_without_error(body)
    }};
}

/// Runs the body of an exported function that returns a value and no status.
macro_rules! value {
    ($default:expr, $body:block) => {{
        let body = || $body;
        $crate::boundary::run_for_value(body).unwrap_or($default)
    }};
    ($default:expr, |$object:ident| $value:expr) => {
        value!($default, {
            let $object = optional!($object)?;
            Some($value)
        })
    };
}

/// Turns a pointer argument into a reference. If it is null, the call ends with `INVALID_ARGUMENT`.
///
/// `require!(x)` gives `&T`, `require!(mut x)` gives `&mut T`. For a result, `require!(out x)`
/// gives an [`Out`](crate::boundary::Out), and `require!(struct x)` an
/// [`OutStruct`](crate::open_struct::OutStruct).
macro_rules! require {
    (mut $pointer:ident) => {
        // SAFETY: the exported function's contract says that the argument is null or live, and that
        // no other code uses it during the call.
        unsafe { $crate::boundary::borrow_mut($pointer, stringify!($pointer)) }?
    };
    (out $pointer:ident) => {
        // SAFETY: the exported function's contract says that the argument is null or writable.
        unsafe { $crate::boundary::Out::new($pointer, stringify!($pointer)) }?
    };
    (struct $pointer:ident) => {
        // SAFETY: the exported function's contract says that the argument is null or as long as its
        // `struct_size`.
        unsafe { $crate::open_struct::OutStruct::new($pointer, stringify!($pointer)) }?
    };
    ($pointer:ident) => {
        // SAFETY: the exported function's contract says that the argument is null or live.
        unsafe { $crate::boundary::borrow($pointer, stringify!($pointer)) }?
    };
}

/// Like [`require!`], for an argument that can be null. Gives an `Option`.
macro_rules! optional {
    (out $pointer:ident) => {
        // SAFETY: the exported function's contract says that the argument is null or writable.
        unsafe { $crate::boundary::Out::optional($pointer) }
    };
    (struct $pointer:ident) => {
        // SAFETY: the exported function's contract says that the argument is null or as long as its
        // `struct_size`.
        unsafe { $crate::open_struct::OutStruct::optional($pointer, stringify!($pointer)) }?
    };
    ($pointer:ident) => {
        // SAFETY: the exported function's contract says that the argument is null or live.
        unsafe { $pointer.as_ref() }
    };
}

/// The bytes of a `cairn_bytes` or `cairn_str` argument.
macro_rules! bytes {
    ($bytes:ident) => {
        // SAFETY: the exported function's contract says that this is readable for its length.
        unsafe { $bytes.bytes(stringify!($bytes)) }?
    };
}

/// The text of a `cairn_str` argument. If it is not UTF-8, the call ends with this status.
macro_rules! text {
    (optional $text:ident, $illegal:ident) => {
        Some(text!($text, $illegal)).filter(|text| !text.is_empty())
    };
    ($text:ident, $illegal:ident) => {
        // SAFETY: the exported function's contract says that this is readable for its length.
        unsafe { $text.text(stringify!($text), engine::Status::$illegal) }?
    };
}

/// A pointer of the caller for a result. It is not null.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Out<T>(NonNull<T>);

impl<T> Out<T> {
    /// Takes the argument with this name.
    ///
    /// # Safety
    ///
    /// - `pointer` is null, or writable for the rest of the call.
    pub(crate) unsafe fn new(pointer: *mut T, name: &'static str) -> Result<Self> {
        NonNull::new(pointer).map(Self).ok_or_else(|| null_argument(name))
    }

    /// Takes an argument that the caller sets to null if it does not want the result.
    ///
    /// # Safety
    ///
    /// - As for [`Out::new`].
    pub(crate) unsafe fn optional(pointer: *mut T) -> Option<Self> {
        NonNull::new(pointer).map(Self)
    }

    /// Writes the result, and does not read or drop the old content.
    pub(crate) fn set(self, value: T) {
        // SAFETY: the caller of `new` or `optional` guaranteed that the pointer is writable during
        // the call.
        unsafe { self.0.write(value) }
    }
}

impl<T> Out<*mut T> {
    /// Sets a handle to null. So the caller does not find an old handle if the call fails.
    pub(crate) fn clear(self) -> Self {
        self.set(std::ptr::null_mut());
        self
    }

    /// Gives a new object to the caller, who must free it.
    pub(crate) fn give(self, value: T) {
        self.set(Box::into_raw(Box::new(value)));
    }
}

/// Borrows the object that an argument points to.
///
/// # Safety
///
/// - `pointer` is null, or live and not changed during the call.
pub(crate) unsafe fn borrow<'a, T>(pointer: *const T, name: &'static str) -> Result<&'a T> {
    // SAFETY: the caller guarantees that this is null or live.
    unsafe { pointer.as_ref() }.ok_or_else(|| null_argument(name))
}

/// Borrows the object that an argument points to, in order to change it.
///
/// # Safety
///
/// - `pointer` is null, or live and used by no other code during the call.
pub(crate) unsafe fn borrow_mut<'a, T>(pointer: *mut T, name: &'static str) -> Result<&'a mut T> {
    // SAFETY: the caller guarantees that the pointer is null, or live and used by nothing else.
    unsafe { pointer.as_mut() }.ok_or_else(|| null_argument(name))
}

/// Drops an object that the caller had.
///
/// # Safety
///
/// - `pointer` is null, or came from [`Out::give`] and was not freed before.
/// - No code uses it now or later.
pub(crate) unsafe fn free<T>(pointer: *mut T) {
    if pointer.is_null() {
        return;
    }
    // SAFETY: the caller guarantees that the pointer came from `Out::give`, which uses
    // `Box::into_raw`, and that it is freed only once.
    let owned = unsafe { Box::from_raw(pointer) };
    // The panic hook has reported the panic. This call cannot return an error.
    let _postponed = Postponed::begin();
    let _ = catch(|| drop(owned));
}

/// Runs the body of a function, sets the error object and returns the status.
///
/// # Safety
///
/// - `out_error` is null or writable.
pub(crate) unsafe fn run<E: From<Error>>(
    out_error: *mut *mut E,
    body: impl FnOnce() -> Result<()>,
) -> cairn_status {
    let _postponed = Postponed::begin();
    let out_error = NonNull::new(out_error).map(Out);
    if let Some(out_error) = out_error {
        out_error.clear();
    }
    match catch(body).unwrap_or_else(|| Err(caught_panic())) {
        Ok(()) => cairn_status::Ok,
        Err(error) => {
            let status = error.status();
            if let Some(out_error) = out_error {
                out_error.give(E::from(error));
            }
            status
        }
    }
}

/// Runs the body of a function without an error object, and returns the status.
pub(crate) fn run_without_error(body: impl FnOnce() -> Result<()>) -> cairn_status {
    let _postponed = Postponed::begin();
    match catch(body) {
        Some(Ok(())) => cairn_status::Ok,
        Some(Err(error)) => error.status(),
        None => cairn_status::Internal,
    }
}

/// Runs the body of a function that returns a value. `None` if there is no value.
pub(crate) fn run_for_value<T>(body: impl FnOnce() -> Option<T>) -> Option<T> {
    let _postponed = Postponed::begin();
    catch(body).flatten()
}

fn caught_panic() -> Error {
    Error::new(Status::Internal, "this is a bug of cairnlog; the log callback got the details")
}

/// Runs a body. `None` if it panics.
///
/// A panic may leave the store in a half changed state. So [`crate::fence::Fence`] refuses later
/// writes.
fn catch<T>(body: impl FnOnce() -> T) -> Option<T> {
    report_panics();
    catch_unwind(AssertUnwindSafe(body)).ok()
}

/// Sends the text of panics to the diagnostics, because a library should not print to the standard
/// error. This library has its own copy of the Rust runtime, so the hook affects no other code.
fn report_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        if cfg!(test) {
            return;
        }
        std::panic::set_hook(Box::new(|panic| {
            tracing::error!("a bug of cairnlog: {panic}");
        }));
    });
}

#[cfg(panic = "abort")]
compile_error!("cairnlog turns panics into CAIRN_STATUS_INTERNAL and needs panic = \"unwind\"");
