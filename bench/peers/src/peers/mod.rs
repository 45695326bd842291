//! The other stores, one per module. Each has the configuration that is fastest for this work.

mod okaywal;
mod raft_engine;

use std::path::Path;

use clap::ValueEnum;

use crate::{Mode, Result};

/// An open store.
pub(crate) trait Peer: Sync {
    /// Creates the writer of one thread.
    fn writer(&self, thread: u32) -> Result<Box<dyn Writer + '_>>;

    /// Stops the threads of the store.
    fn close(self: Box<Self>) -> Result<()> {
        Ok(())
    }
}

/// Appends for one thread.
pub(crate) trait Writer {
    /// Appends a body. `index` counts the appends of this thread from 0. In sync mode, the body is
    /// durable afterwards.
    fn append(&mut self, index: u64, body: &[u8]) -> Result<()>;
}

/// The name of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Name {
    RaftEngine,
    Okaywal,
}

impl Name {
    /// The name of the store and its version, which must be the one in `Cargo.toml`.
    pub(crate) const fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::RaftEngine => ("raft-engine", "0.4.2"),
            Self::Okaywal => ("okaywal", "0.3.1"),
        }
    }
}

/// Opens a store in an empty directory.
pub(crate) fn open(name: Name, directory: &Path, mode: Mode) -> Result<Box<dyn Peer>> {
    match name {
        Name::RaftEngine => raft_engine::open(directory, mode),
        Name::Okaywal => okaywal::open(directory, mode),
    }
}
