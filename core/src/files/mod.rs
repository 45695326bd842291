//! The bytes of records, mapped files, the lock, the clock and the state files of a store.

pub(crate) mod ballast;
pub(crate) mod clock;
pub(crate) mod codec;
pub(crate) mod lock;
pub(crate) mod mapped;
pub(crate) mod state;
