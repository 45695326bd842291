//! Keeps the engine's scans between two calls of Java.
//!
//! To begin a scan can cost a search in each queue of its topic, or a look-up of its key. But a
//! `LogScan` need not be closed, and the garbage collector does not see native memory. So Java owns
//! no scan. Each call names the options and the offset, and takes a scan that fits them from the
//! store. If there is none, it begins one, which gives the same messages.
//!
//! A kept scan pins no log file. It ends when newer ones replace it, or when the store is closed.
//! The name of a scan outlasts it, until Java closes the scan or the store.

use std::collections::VecDeque;
use std::sync::Arc;

use cairnlog::bindings::SavePosition;
use cairnlog::{Error, PhysicalOffset, Result, Scan, Status};
use parking_lot::Mutex;

/// The most scans that a store keeps. Those in a running call do not count.
const MAX_SCANS: usize = 32;

/// The scans of one store.
#[derive(Default)]
pub(crate) struct KeptScans {
    /// Each with its encoded options. The most recent one is the last.
    scans: Mutex<VecDeque<(Vec<u8>, Scan)>>,
    names: Mutex<Vec<(String, Arc<dyn SavePosition>)>>,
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

    pub(crate) fn hold_name(&self, name: &str, held: &Arc<dyn SavePosition>) {
        self.names.lock().push((name.to_owned(), Arc::clone(held)));
    }

    pub(crate) fn held_name(&self, name: &str) -> Result<Arc<dyn SavePosition>> {
        let names = self.names.lock();
        let held = names.iter().find(|(its, _)| its == name).map(|(_, held)| Arc::clone(held));
        held.ok_or_else(|| Error::new(Status::StoreClosed, "the scan was closed"))
    }

    pub(crate) fn release_name(&self, name: &str) {
        let released: Vec<_> = self.names.lock().extract_if(.., |(its, _)| its == name).collect();
        released.iter().for_each(|(_, held)| held.release());
    }
}
