//! Functions that initialize structs, for languages that cannot use the header's macros.
//!
//! Structs can grow, so the caller passes the size of its own struct, and no function writes more.
//! For the same reason, no function returns such a struct by value.

use std::ffi::c_void;

use engine::Result;

use crate::arguments::{invalid, null_argument};
use crate::error::cairn_error;
use crate::message::cairn_message;
use crate::open_struct::{MAX_STRUCT_SIZE, OpenStruct};
use crate::status::cairn_status;
use crate::text::{cairn_bytes, cairn_str};

/// Initializes any struct that begins with `struct_size`, like its macro `CAIRN_..._INIT`. Sets
/// `struct_size` to `size`, and all other bytes to 0.
///
/// `size` is the size of the struct in your program, in bytes. Gives
/// `CAIRN_STATUS_INVALID_ARGUMENT`, and writes nothing, if it is not from 4 to 4096.
///
/// # Safety
/// `out_struct` has room for `size` bytes.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_struct_init(
    out_struct: *mut c_void,
    size: usize,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        // SAFETY: the caller gives the same guarantee.
        unsafe { initialize(out_struct.cast(), size, size_of::<u32>(), "out_struct") }
    })
}

/// Initializes a message with a topic and a body, like the macro `CAIRN_MESSAGE`. All other fields
/// get their defaults. The message points to `topic` and `body`, so keep both until the append
/// returns. The append checks their content.
///
/// `size` is the size of `cairn_message` in your program, in bytes. Gives
/// `CAIRN_STATUS_INVALID_ARGUMENT`, and writes nothing, if it leaves no room for the field `body`
/// or is above 4096.
///
/// # Safety
/// `out_message` has room for `size` bytes.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_message_init(
    out_message: *mut cairn_message,
    size: usize,
    topic: cairn_str,
    body: cairn_bytes,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        bytes!(topic);
        bytes!(body);
        // SAFETY: the caller gives the same guarantee.
        unsafe { initialize(out_message.cast(), size, cairn_message::MIN_SIZE, "out_message") }?;
        // SAFETY: every byte pattern is a valid `OpenStruct`, also all zeroes.
        let defaults: cairn_message = unsafe { std::mem::zeroed() };
        require!(struct out_message).write(cairn_message { topic, body, ..defaults });
        Ok(())
    })
}

/// Checks `size`, writes it as the `struct_size`, and sets the other bytes to 0.
///
/// # Safety
///
/// - `pointer` is null, or writable for `size` bytes.
/// - `min_size` is at least 4.
unsafe fn initialize(
    pointer: *mut u8,
    size: usize,
    min_size: usize,
    name: &'static str,
) -> Result<()> {
    if pointer.is_null() {
        return Err(null_argument(name));
    }
    let struct_size = match u32::try_from(size) {
        Ok(struct_size) if (min_size..=MAX_STRUCT_SIZE).contains(&size) => struct_size,
        _ => {
            return Err(invalid(format!("size cannot be the size of {name} in bytes"))
                .expected(format!("{min_size} to {MAX_STRUCT_SIZE}"), size));
        }
    };
    // SAFETY: the caller guarantees that `size` bytes are writable, and bytes need no alignment.
    unsafe { pointer.write_bytes(0, size) };
    // SAFETY: `size` is at least 4. The write does not need alignment.
    unsafe { pointer.cast::<u32>().write_unaligned(struct_size) };
    Ok(())
}
