//! Keeps the engine's scans between two calls of Java.
//!
//! To begin a scan can cost a search in each queue of its topic, or a look-up of its key. But a
//! `LogScan` need not be closed, and the garbage collector does not see native memory. So Java owns
//! no scan. Each call names the options and the offset, and takes a scan that fits them from the
//! store. If there is none, it begins one, which gives the same messages.
//!
//! A kept scan pins no log file. It ends when newer ones replace it, or when the store is closed.
//! Only a scan with a name stays until Java closes it, because it holds that name.

use std::collections::VecDeque;
use std::sync::Arc;

use cairnlog::{PhysicalOffset, Scan};
use parking_lot::Mutex;

/// The most scans that a store keeps. Those in a running call do not count.
const MAX_SCANS: usize = 32;

/// `None` once it is closed.
pub(crate) type NamedScan = Arc<Mutex<Option<Scan>>>;

/// The scans of one store.
#[derive(Default)]
pub(crate) struct KeptScans {
    /// Each with its encoded options. The most recent one is the last.
    scans: Mutex<VecDeque<(Vec<u8>, Scan)>>,
    named: Mutex<Vec<(Vec<u8>, NamedScan)>>,
}

impl KeptScans {
    /// Removes a scan that has these options and is at this offset.
    pub(crate) fn take(&self, options: &[u8], offset: PhysicalOffset) -> Option<Scan> {
        let mut kept = self.scans.lock();
        let index =
            kept.iter().rposition(|(its, scan)| scan.offset() == offset && its == options)?;
        kept.remove(index).map(|(_, scan)| scan)
    }

    /// Keeps a scan, unless it needs its log file.
    pub(crate) fn keep(&self, options: Vec<u8>, mut scan: Scan) {
        if !scan.unpin() {
            return;
        }
        let mut kept = self.scans.lock();
        let oldest = if kept.len() == MAX_SCANS { kept.pop_front() } else { None };
        kept.push_back((options, scan));
        // Other threads need not wait until the oldest one is freed.
        drop(kept);
        drop(oldest);
    }

    pub(crate) fn keep_named(&self, options: Vec<u8>, scan: Scan) {
        self.named.lock().push((options, Arc::new(Mutex::new(Some(scan)))));
    }

    /// The open scan with a name that has these options.
    pub(crate) fn named(&self, options: &[u8]) -> Option<NamedScan> {
        let named = self.named.lock();
        named.iter().find(|(its, _)| its == options).map(|(_, scan)| Arc::clone(scan))
    }

    /// Releases the name, after a call that is running.
    pub(crate) fn close_named(&self, options: &[u8]) {
        let closed: Vec<_> = self.named.lock().extract_if(.., |(its, _)| its == options).collect();
        closed.iter().for_each(|(_, scan)| *scan.lock() = None);
    }
}
