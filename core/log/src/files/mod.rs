//! The bytes of records, mapped files, disk space, the lock, the clock, and files with text.

pub mod allocate;
pub mod clock;
pub mod codec;
pub mod config;
pub mod lock;
pub mod mapped;
pub mod space;
pub mod text;
