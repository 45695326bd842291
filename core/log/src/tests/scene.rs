//! The scene of these tests, which opens a [`Log`].

use std::path::Path;

use tempfile::TempDir;

use crate::opening::Environment;
use crate::test_hooks::{self, Tested};
use crate::{Log, Message, PhysicalOffset, Result, StoreOptions};

pub(super) type Scene = test_hooks::Scene<Log>;

impl Tested for Log {
    type Directory = TempDir;

    fn new_directory() -> TempDir {
        tempfile::tempdir().unwrap()
    }

    fn open_in(path: &Path, options: &StoreOptions, environment: &Environment) -> Result<Self> {
        Log::open_in(path, options, environment)
    }
}

/// Returns the bodies of all messages of a log, in order.
pub(super) fn bodies(log: &Log) -> Vec<Vec<u8>> {
    let scan = log.scan(log.min_offset()).unwrap();
    scan.map(|message| message.unwrap().body().to_vec()).collect()
}

/// Appends `count` messages of `bytes` bytes. Returns their physical offsets.
pub(super) fn fill(log: &Log, count: usize, bytes: usize) -> Vec<PhysicalOffset> {
    let body = vec![b'x'; bytes];
    let append = |_| log.append(&Message::new("t", &body)).unwrap();
    (0..count).map(append).map(|placed| placed.physical_offset).collect()
}
