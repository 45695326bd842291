//! Errors. Each is an object that the caller owns.

use std::ffi::{CString, c_char};

use engine::Error;

use crate::arguments::invalid;
use crate::boundary;
use crate::message::cairn_append_result;
use crate::status::cairn_status;
use crate::text::cairn_str;

/// Why a call failed. Free it with `cairn_error_free`.
///
/// It has a status, a message that names the file, the offset, the expected and the found value,
/// and the position of the record if that was appended although the call failed.
pub struct cairn_error {
    error: Error,
    message: CString,
    path: Option<Vec<u8>>,
}

impl From<Error> for cairn_error {
    fn from(error: Error) -> Self {
        let text = error.to_string().replace('\0', "\u{fffd}");
        Self {
            message: CString::new(text).unwrap_or_default(),
            path: error.path().map(|path| path.as_os_str().as_encoded_bytes().to_vec()),
            error,
        }
    }
}

/// Returns the status that the failed call returned. NULL gives `CAIRN_STATUS_OK`.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_error_status(error: *const cairn_error) -> cairn_status {
    value!(cairn_status::Ok, |error| error.error.status())
}

/// Returns the error number (`errno`) of the system call that failed, or 0 if none failed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_error_os_code(error: *const cairn_error) -> i32 {
    value!(0, |error| error.error.os_code()?)
}

/// Returns the message in UTF-8, with a terminator. NULL gives an empty text.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_error_message(error: *const cairn_error) -> *const c_char {
    value!(c"".as_ptr(), |error| error.message.as_ptr())
}

/// Returns the file or directory that the error is about, as the operating system spells it. Empty
/// if there is none.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_error_path(error: *const cairn_error) -> cairn_str {
    value!(cairn_str::ABSENT, |error| cairn_str::of(error.path.as_deref()?))
}

/// Returns the offset that the error is about, or -1 if there is none. For the log this is a
/// physical offset. Otherwise it is a position in the file or in the argument, in bytes. After
/// `CAIRN_STATUS_CONFLICT`, it is the next queue offset of the queue.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_error_offset(error: *const cairn_error) -> i64 {
    value!(-1, |error| error.error.offset().map(u64::cast_signed)?)
}

/// Returns whether the record is in the log although the call failed, for example after
/// `CAIRN_STATUS_FLUSH_TIMEOUT`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_error_has_appended(error: *const cairn_error) -> bool {
    value!(false, |error| error.error.appended().is_some())
}

/// Gives the position of a record that is in the log although the call failed.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_error_appended(
    error: *const cairn_error,
    out_result: *mut cairn_append_result,
) -> cairn_status {
    boundary!({
        let error = require!(error);
        let out_result = require!(struct out_result);
        let appended =
            error.error.appended().ok_or_else(|| invalid("the failed call appended nothing"))?;
        out_result.write(cairn_append_result::from(appended));
        Ok(())
    })
}

/// Frees an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn cairn_error_free(error: *mut cairn_error) {
    // SAFETY: the caller gives the same guarantee.
    unsafe { boundary::free(error) }
}
