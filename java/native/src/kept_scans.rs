//! Keeps the engine's scans between two calls of Java.
//!
//! To begin a scan can cost a search in each queue of its topic, or a look-up of its key. But a
//! `LogScan` is never closed, and the garbage collector does not see native memory. So Java owns no
//! scan. Each call names the options and the offset, and takes a scan that fits them from the
//! store. If there is none, it begins one, which gives the same messages.
//!
//! A kept scan pins no log file. It ends when newer ones replace it, or when the store is closed.

use std::collections::VecDeque;

use cairnlog::{PhysicalOffset, Scan};
use parking_lot::Mutex;

/// The most scans that a store keeps. Those in a running call do not count.
const MAX_SCANS: usize = 32;

/// The scans of one store, each with its encoded options. The most recent one is the last.
#[derive(Default)]
pub(crate) struct KeptScans(Mutex<VecDeque<(Vec<u8>, Scan)>>);

impl KeptScans {
    /// Removes a scan that has these options and is at this offset.
    pub(crate) fn take(&self, options: &[u8], offset: PhysicalOffset) -> Option<Scan> {
        let mut kept = self.0.lock();
        let index =
            kept.iter().rposition(|(its, scan)| scan.offset() == offset && its == options)?;
        kept.remove(index).map(|(_, scan)| scan)
    }

    /// Keeps a scan, unless it needs its log file.
    pub(crate) fn keep(&self, options: Vec<u8>, mut scan: Scan) {
        if !scan.unpin() {
            return;
        }
        let mut kept = self.0.lock();
        let oldest = if kept.len() == MAX_SCANS { kept.pop_front() } else { None };
        kept.push_back((options, scan));
        // Other threads need not wait until the oldest one is freed.
        drop(kept);
        drop(oldest);
    }
}
