//! Makes idle readers release the files that retention has removed. A file keeps its disk space as
//! long as any process has it mapped or open.
//!
//! One thread looks for all readers of a process. It ends with the last one.

use std::sync::Arc;
use std::time::Duration;

use super::WatchedLog;
use crate::files::mapped::list_files;
use crate::runtime::service::{ServiceThread, Signal};
use crate::sys::sync::Mutex;
use crate::sys::{NoFork, ProcessLocal};

const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Watcher {
    watches: Vec<Watch>,
    thread: Option<ServiceThread>,
}

struct Watch {
    watched: Arc<WatchedLog>,
    /// Where its log began at the last look.
    log_min: u64,
    on_removal: Box<dyn Fn() + Send>,
}

static WATCHER: ProcessLocal<Mutex<Watcher>> = ProcessLocal::new();

impl WatchedLog {
    /// The thread calls `on_removal` when the log begins later. Without the thread, the reader
    /// still notices removed files in its next call.
    pub fn begin_watch(self: &Arc<Self>, on_removal: Box<dyn Fn() + Send>) {
        if self.has_fixed_files {
            return;
        }
        let mut watcher = WATCHER.get().lock();
        let log_min = self.log.min_offset();
        watcher.watches.push(Watch { watched: Arc::clone(self), log_min, on_removal });
        if watcher.thread.is_none() && NoFork::install() {
            let on_panic = |message: String| tracing::error!(message, "cairn-watch panicked");
            watcher.thread =
                ServiceThread::start("cairn-watch", Arc::default(), run, on_panic).ok();
        }
    }

    /// When this returns, the thread has no reference to the reader.
    pub(super) fn end_watch(&self) {
        let mut watcher = WATCHER.get().lock();
        watcher.watches.retain(|it| !std::ptr::eq(&*it.watched, self));
        let unused = if watcher.watches.is_empty() { watcher.thread.take() } else { None };
        // The thread may wait for the lock.
        drop(watcher);
        drop(unused);
    }

    /// Does nothing if the whole store is gone, because it may be back before the next call.
    fn unmap_removed(&self) {
        let Some(_listed) = self.listed.try_lock() else { return };
        let Some(oldest) = self.log.find(self.log.min_offset()) else { return };
        let disk = self.log.disk();
        let begins_later = || {
            let found = list_files(disk, &self.paths).unwrap_or_default();
            found.first().is_some_and(|first| first.start > oldest.start())
        };
        if matches!(disk.find(oldest.path()), Ok(None)) && begins_later() {
            // The next look tries again.
            let _ = self.take_in_files();
        }
    }
}

fn run(signal: &Signal) {
    while !signal.rest(INTERVAL) {
        for Watch { watched, log_min, on_removal } in &mut WATCHER.get().lock().watches {
            // A child can use the readers of its parent.
            let Some(_no_fork) = NoFork::begin() else { continue };
            watched.unmap_removed();
            let min = watched.log.min_offset();
            if std::mem::replace(log_min, min) != min {
                on_removal();
            }
        }
    }
}
