//! Gives the body that was appended. The message in its batch, list or cursor owns a body that was
//! decompressed.

use engine::{MessageView, Result};

use crate::arguments::invalid;
use crate::error::cairn_error;
use crate::open_struct::OutStruct;
use crate::read::{NO_BODY, cairn_message_view, viewed};
use crate::status::cairn_status;
use crate::text::cairn_bytes;

impl cairn_message_view {
    /// Completes the view of a message whose body is compressed.
    #[inline(always)]
    pub(crate) fn decompress(&mut self, message: &MessageView) -> Result<()> {
        if self.body.data.is_null() {
            self.body = cairn_bytes::of(message.try_body()?);
        }
        Ok(())
    }
}

impl OutStruct<cairn_message_view> {
    /// Writes the view of a message, also if its body cannot be decompressed.
    #[inline(always)]
    pub(crate) fn write_message(self, message: &MessageView) -> Result<()> {
        self.write_view(message.into(), message)
    }

    /// Like `write_message`, for a view that the caller has changed.
    #[inline(always)]
    pub(crate) fn write_view(
        self,
        mut view: cairn_message_view,
        message: &MessageView,
    ) -> Result<()> {
        view.lazy_body = self.read_u32(std::mem::offset_of!(cairn_message_view, lazy_body));
        let decompressed = if view.lazy_body == 0 { view.decompress(message) } else { Ok(()) };
        self.write(view);
        decompressed
    }
}

/// Gives the body of a message, also if the view has `lazy_body`. It is valid as long as the other
/// pointers of the view, so do not free it.
///
/// Gives `CAIRN_STATUS_CORRUPTION` if the body cannot be decompressed, and the error says why.
///
/// # Safety
/// The pointers of `view` are still valid.
#[unsafe(no_mangle)]
#[must_use]
pub unsafe extern "C" fn cairn_message_view_body(
    view: *const cairn_message_view,
    out_body: *mut cairn_bytes,
    out_error: *mut *mut cairn_error,
) -> cairn_status {
    boundary!(out_error, {
        let out_body = require!(out out_body);
        out_body.set(NO_BODY);
        // SAFETY: the caller gives the same guarantee.
        let message = unsafe { viewed(view) }
            .ok_or_else(|| invalid("view is null, too small or was not filled"))?;
        out_body.set(cairn_bytes::of(message.try_body()?));
        Ok(())
    })
}
