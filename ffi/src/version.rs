//! The version of the library, and the check that a program's header fits it.

use std::ffi::c_char;

use crate::arguments::invalid;
use crate::status::cairn_status;

/// The version of the ABI in this header. The upper 16 bits change only together with the soname.
/// The lower 16 bits change with every added function, number or field.
pub const CAIRN_ABI_VERSION: u32 = 10;

/// A timeout in milliseconds that never ends.
pub const CAIRN_WAIT_FOREVER: u64 = 0xFFFF_FFFF_FFFF_FFFF;

const ABI_MAJOR_SHIFT: u32 = 16;

const VERSION_TEXT: &str = concat!(env!("CARGO_PKG_VERSION"), "\0");

/// Returns the version of the loaded library, to compare with `CAIRN_VERSION_NUMBER`: major times
/// 1000000, plus minor times 1000, plus patch.
#[unsafe(no_mangle)]
pub extern "C" fn cairn_version_number() -> u32 {
    let part = |text: &str| text.parse::<u32>().unwrap_or_default();
    part(env!("CARGO_PKG_VERSION_MAJOR")) * 1_000_000
        + part(env!("CARGO_PKG_VERSION_MINOR")) * 1_000
        + part(env!("CARGO_PKG_VERSION_PATCH"))
}

/// Returns the version of the loaded library, for example `"0.8.0"`. The text is never freed.
#[unsafe(no_mangle)]
pub extern "C" fn cairn_version_string() -> *const c_char {
    VERSION_TEXT.as_ptr().cast()
}

/// Returns the `CAIRN_ABI_VERSION` of the loaded library, for example for an error message.
///
/// Do not pass it to `cairn_abi_check`, because that check could never fail. A program without the
/// header passes the number of the header from which it took its declarations.
#[unsafe(no_mangle)]
pub extern "C" fn cairn_abi_version() -> u32 {
    CAIRN_ABI_VERSION
}

/// Checks that the loaded library fits this header. Pass `CAIRN_ABI_VERSION`.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the upper 16 bits differ, or if the library is older
/// than the header.
#[unsafe(no_mangle)]
#[must_use]
pub extern "C" fn cairn_abi_check(header_abi_version: u32) -> cairn_status {
    boundary!({
        if header_abi_version >> ABI_MAJOR_SHIFT == CAIRN_ABI_VERSION >> ABI_MAJOR_SHIFT
            && header_abi_version <= CAIRN_ABI_VERSION
        {
            return Ok(());
        }
        Err(invalid("the library does not fit the header")
            .expected(format!("an ABI version up to {CAIRN_ABI_VERSION}"), header_abi_version))
    })
}
