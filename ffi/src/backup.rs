//! Copies of stores.

use crate::arguments::path_of;
use crate::error::cairn_error;
use crate::options::cairn_options;
use crate::status::cairn_status;
use crate::text::cairn_str;

/// Copies the store in directory `path` to directory `destination`, also while this or another
/// process writes to it. Changes nothing in `path`.
///
/// The copy is a store of its own. It has all messages whose append had returned when the call
/// began, with topics and the positions of groups. If `destination` has an older copy of the store,
/// only what is new is copied. If the call fails, or the process is killed, an older copy stays
/// usable. Call again to resume.
///
/// `options` can be NULL for all defaults. Pass those of the store if its log has directories of
/// its own. In the copy, the log is in `commitlog`. `*out_end_offset` is the physical offset at
/// which the log of the copy ends, and `*out_bytes_copied` the number of bytes that were copied.
/// Both can be NULL, and do not change after a failure.
///
/// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if `destination` has other files, another store, or
/// messages that the store does not have. Gives `CAIRN_STATUS_STORE_LOCKED` if the copy is open.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_backup(
    path: cairn_str,
    destination: cairn_str,
    options: *const cairn_options,
    out_end_offset: *mut i64,
    out_bytes_copied: *mut u64,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_end_offset = optional!(out out_end_offset);
        let out_bytes_copied = optional!(out out_bytes_copied);
        let path = path_of(bytes!(path))?;
        let destination = path_of(bytes!(destination))?;
        let options = cairn_options::engine_options(optional!(options));
        let report = engine::backup(path, destination, &options)?;
        out_end_offset.inspect(|out| out.set(report.end_offset.to_i64()));
        out_bytes_copied.inspect(|out| out.set(report.bytes_copied));
        Ok(())
    })
}
