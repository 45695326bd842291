//! The bytes of records, mapped files, disk space, the lock, the clock and the state files.

pub(crate) mod allocate;
pub(crate) mod clock;
pub(crate) mod codec;
pub(crate) mod lock;
pub(crate) mod mapped;
pub(crate) mod space;
pub(crate) mod state;
