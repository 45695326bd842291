//! The bytes of records and of the block index, mapped files, disk space, the lock, the clock, and
//! files with text.

pub mod allocate;
pub(crate) mod blocks;
pub mod clock;
pub mod codec;
pub mod config;
pub mod lock;
pub mod mapped;
pub mod space;
pub mod text;
