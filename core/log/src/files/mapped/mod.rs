//! Memory-mapped log files. Only this module gives out mapped bytes.
//!
//! A log is a [`MappedFileQueue`]: [`MappedFile`]s of one size, and three positions that only move
//! forward. Everything below *published* is whole records. Everything below *committed* is in the
//! page cache and readable. Everything below *durable* is synced. Invariants:
//!
//! 1. durable <= committed <= published.
//! 2. Once the log is open, bytes below committed never change. A [`Pin`] gives out slices of those
//!    only. It keeps their file mapped for as long as it exists, also if the file is deleted.
//! 3. Between appends, bytes at and above published are zero in the file and its mapping.
//! 4. Durable moves only after a sync that succeeded. An older file is synced before a newer one.
//!
//! A reader in another process has its own positions, which lag behind those of the writer. It
//! looks at the bytes after them, and moves them past each record that the writer has completed.

/// The smallest size of a commit log file, in bytes.
pub const MIN_SEGMENT_SIZE_BYTES: u64 = 64 * 1024;
/// The largest size of a commit log file, in bytes. RocketMQ's default.
pub const MAX_SEGMENT_SIZE_BYTES: u64 = 1 << 30;

mod detach;
mod mapped_file;
mod passed;
mod queue;
mod region_writer;
mod removed_ends;
mod sleepers;
mod staging;
mod transient_pool;
pub(super) mod write_policy;

pub use mapped_file::Place;
pub use mapped_file::{MappedFile, Pin};
pub(crate) use passed::{Progress, chunks_of};
pub use queue::{
    FoundFile, MappedFileQueue, QueuePaths, is_left_by_system, list_files, list_parts, open_files,
    start_of,
};
pub(crate) use queue::{WritesHeld, find_file};
pub(crate) use region_writer::PendingMagic;
pub use region_writer::RegionWriter;
pub(crate) use removed_ends::RemovedEnds;
pub(crate) use sleepers::IntervalWait;
pub(crate) use staging::StagingBuffer;
pub(crate) use transient_pool::{PoolBuffer, TransientStorePool};
