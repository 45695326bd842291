//! The fuzz targets: they use an input and check what must be true for every input. libFuzzer calls
//! these functions (`targets/`).
//!
//! A target is a module with a function `run`, which panics if a check fails. An input is a script:
//! the target takes numbers and bytes from its beginning ([`input::Input`]). After the end of the
//! input there are zeros, so every input is valid.

pub mod abi;
pub mod answers;
pub mod batch;
pub mod blocks;
pub mod filter;
pub mod image;
pub mod input;
pub mod opening;
pub mod pack;
pub mod panics;
pub mod properties;
pub mod queues;
pub mod random;
pub mod record;
pub mod recovery;
pub mod replication;
pub mod scratch;
pub mod sharing;
pub mod state;
