//! Ends the polls of a consumer that wait, or else its next one.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

#[derive(Debug, Default)]
pub(crate) struct Interrupts {
    raised: AtomicU64,
    /// How many of them have ended a poll.
    seen: AtomicU64,
}

/// The interrupts as one poll sees them.
#[derive(Debug)]
pub(crate) struct Watch<'i> {
    interrupts: &'i Interrupts,
    seen: u64,
}

impl Interrupts {
    /// The caller must wake the polls after this.
    pub(crate) fn raise(&self) {
        self.raised.fetch_add(1, Ordering::SeqCst);
    }

    /// Call this when a poll begins.
    pub(crate) fn watch(&self) -> Watch<'_> {
        Watch { interrupts: self, seen: self.seen.load(Ordering::SeqCst) }
    }
}

impl Watch<'_> {
    pub(crate) fn is_raised(&self) -> bool {
        self.interrupts.raised.load(Ordering::SeqCst) > self.seen
    }

    /// Fails if the poll must end.
    pub(crate) fn check(&self) -> Result<()> {
        if !self.is_raised() {
            return Ok(());
        }
        let Interrupts { raised, seen } = self.interrupts;
        seen.fetch_max(raised.load(Ordering::SeqCst), Ordering::SeqCst);
        Err(Error::new(Status::Interrupted, "the poll was interrupted"))
    }
}
