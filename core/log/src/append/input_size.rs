//! Refuses an oversized input while its caller still reads or copies it.

use std::ops::Range;

use crate::commit_log::{RAISE_SIZE, check_batch_size, check_body_size};
use crate::runtime::error::Result;

/// An input is checked each time it has grown by so many bytes. The append checks the rest.
const STEP_BYTES: usize = 64 << 10;

/// What `max_message_size_bytes` limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// A body, or the items of a pack.
    Body,
    /// The items of a batch or an inner batch.
    Batch,
}

impl Input {
    /// Whether [`Input::check_growth`] asks for the limit.
    #[inline]
    #[must_use]
    pub fn is_checked(bytes: &Range<usize>) -> bool {
        bytes.start / STEP_BYTES != bytes.end / STEP_BYTES
    }

    /// Fails if the input is too large when its size has grown from the start of `bytes` to their
    /// end. `max_bytes` is seldom called.
    pub fn check_growth(
        self,
        bytes: Range<usize>,
        max_bytes: impl FnOnce() -> Result<u32>,
    ) -> Result<()> {
        match self {
            _ if !Self::is_checked(&bytes) => Ok(()),
            Self::Body => check_body_size(bytes.end, max_bytes()?).map_err(|error| {
                error.advise(format!("{RAISE_SIZE}, which limits a body before its compression"))
            }),
            Self::Batch => check_batch_size(bytes.end, max_bytes()?),
        }
    }
}
