//! The helpers that the tests of the log and of the engine share.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "only tests call this, and a panic fails the test"
)]

mod directories;
pub mod fault_disk;
mod scene;

use std::time::{Duration, Instant};

pub use directories::{assert_unchanged, copy_directory, snapshot};
pub use scene::{SEGMENT, Scene, Tested};

/// How long a test waits for something that must happen. Only a hang takes so long.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Waits until `holds` returns true.
#[track_caller]
pub fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !holds() {
        assert!(begin.elapsed() < PATIENCE, "never: {what}");
        std::thread::sleep(Duration::from_millis(1));
    }
}
