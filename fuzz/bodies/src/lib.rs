//! The fuzz targets: they use an input and check what must be true for every input. libFuzzer calls
//! these functions (`targets/`). The tests (`tests/`) also call them, with a stable compiler.
//!
//! A target is a module with a function `run`, which panics if a check fails. An input is a script:
//! the target takes numbers and bytes from its beginning ([`input::Input`]). After the end of the
//! input there are zeros, so every input is valid.

pub mod abi;
pub mod answers;
pub mod batch;
pub mod filter;
pub mod image;
pub mod input;
pub mod mutate;
pub mod opening;
pub mod panics;
pub mod properties;
pub mod queues;
pub mod record;
pub mod recovery;
pub mod replication;
pub mod scratch;
pub mod sharing;
pub mod state;

/// A target: its name and its function.
pub type Target = (&'static str, fn(&[u8]));

/// All targets.
pub const TARGETS: [Target; 11] = [
    ("abi", abi::run),
    ("answers", answers::run),
    ("batch", batch::run),
    ("filter", filter::run),
    ("properties", properties::run),
    ("queues", queues::run),
    ("record", record::run),
    ("recovery", recovery::run),
    ("replication", replication::run),
    ("sharing", sharing::run),
    ("state", state::run),
];
