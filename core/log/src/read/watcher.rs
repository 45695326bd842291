//! Makes idle readers release the files that retention has removed. A file keeps its disk space as
//! long as any process has it mapped or open.
//!
//! Each reader has a service of its own, so a disk that hangs stops no other one.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::WatchedLog;
use crate::files::mapped::list_files;
use crate::runtime::pool::{Needs, Next, Service};
use crate::runtime::service::Wake;
use crate::sys::NoFork;

const REST: Next = Next::Rest(Duration::from_secs(1));

struct Watch {
    watched: Arc<WatchedLog>,
    /// Where the log began at the last look, and its file there.
    log_min: u64,
    oldest: Option<PathBuf>,
    on_removal: Box<dyn Fn() + Send>,
}

impl Watch {
    fn step(&mut self) {
        let watched = &*self.watched;
        // This takes no lock, so that a disk that hangs keeps no process from forking.
        let is_gone = |path: &PathBuf| matches!(watched.log.disk().find(path), Ok(None));
        if self.oldest.as_ref().is_some_and(|path| !is_gone(path)) {
            return;
        }
        // A child can use the readers of its parent.
        let Some(_no_fork) = NoFork::begin() else { return };
        if self.oldest.is_some() {
            watched.unmap_removed();
        }
        self.oldest = watched.oldest_path();
        let min = watched.log.min_offset();
        if std::mem::replace(&mut self.log_min, min) != min {
            (self.on_removal)();
        }
    }
}

impl WatchedLog {
    /// The service calls `on_removal` when the log begins later. If it cannot be started, the
    /// reader still notices removed files in its next call.
    pub fn begin_watch(self: &Arc<Self>, on_removal: Box<dyn Fn() + Send>) {
        if self.has_fixed_files || !NoFork::install() {
            return;
        }
        let log_min = self.log.min_offset();
        let oldest = self.oldest_path();
        let mut watch = Watch { watched: Arc::clone(self), log_min, oldest, on_removal };
        let step = move |wake| {
            if wake != Wake::Stopped {
                watch.step();
            }
            REST
        };
        let on_panic = |message: String| tracing::error!(message, "watching a log panicked");
        *self.watch.lock() =
            Service::start(Arc::default(), Needs::Nothing, REST, step, on_panic).ok();
    }

    /// When this returns, the service has no reference to the reader.
    pub(super) fn end_watch(&self) {
        *self.watch.lock() = None;
    }

    fn oldest_path(&self) -> Option<PathBuf> {
        self.log.find(self.log.min_offset()).map(|file| file.path().to_owned())
    }

    /// Does nothing if the whole store is gone, because it may be back before the next call.
    fn unmap_removed(&self) {
        let Some(_listed) = self.listed.try_lock() else { return };
        let begins_later = || {
            let found = list_files(self.log.disk(), &self.paths).unwrap_or_default();
            found.first().is_some_and(|first| first.start > self.log.min_offset())
        };
        // After a failure, the next look tries again.
        if matches!(self.take_in_ends(), Ok(false)) && begins_later() {
            let _ = self.take_in_files();
        }
    }
}
