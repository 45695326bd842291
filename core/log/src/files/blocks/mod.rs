//! The bytes of the block index. `commit_log/block_index/` explains it, and compares it with the
//! log.
//!
//! `filter.rs` has the Bloom filter, `entry.rs` an entry, and `tree.rs` their places in a file.
//! `builder.rs` divides records into blocks. `cache.rs` keeps what a process has read.

mod builder;
mod cache;
mod entry;
mod filter;
mod tree;

pub(crate) use builder::{BLOCK_BYTES, Block, Builder};
pub(crate) use cache::{Cache, CatchUp};
pub(crate) use entry::{Anchor, Entry, Summary};
pub(crate) use filter::{Key, Keys};
pub(crate) use tree::{Node, Outline};
