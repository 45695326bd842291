//! The row of an outbox on its way to a cluster. The cluster's threads record its progress, and the
//! relay acts on that.

#![cfg_attr(not(feature = "cluster"), expect(dead_code, reason = "only a cluster sends rows"))]

use std::sync::Arc;
use std::time::Instant;

use crate::runtime::error::Error;
use crate::runtime::watermark::Watermark;
use crate::sys::sync::Mutex;

#[derive(Debug, Clone)]
pub(crate) enum Progress {
    /// The broker has not answered yet, or the answer is lost and the cluster looks for the job.
    Sending,
    /// The answer is lost, and the broker does not say whether it has the job. It is asked again.
    InDoubt { overdue_at: Instant, cause: Error },
    /// The broker has the job, and has not said that it is safe. It is asked again.
    Stored { overdue_at: Instant, cause: Error },
    /// The broker has synced the job, and the slaves that it needs have it.
    Safe,
    /// No broker has the job.
    Failed(Error),
    /// It was not sent, because an earlier row has failed.
    Cancelled,
}

#[derive(Debug)]
pub(crate) struct SentRow {
    progress: Mutex<Progress>,
    /// The broker whose answer was lost, unless it has the job. A later row must not get there
    /// before this one.
    doubted_broker: Mutex<Option<String>>,
    /// Counts the changes of all rows of the outbox.
    changed: Arc<Watermark>,
}

impl SentRow {
    pub(crate) fn new(changed: &Arc<Watermark>) -> Arc<Self> {
        Arc::new(Self {
            progress: Mutex::new(Progress::Sending),
            doubted_broker: Mutex::default(),
            changed: Arc::clone(changed),
        })
    }

    pub(crate) fn with_progress<T>(&self, at: impl FnOnce(&Progress) -> T) -> T {
        at(&self.progress.lock())
    }

    pub(crate) fn set(&self, progress: Progress) {
        *self.progress.lock() = progress;
        self.changed.count_up();
    }

    pub(crate) fn doubted_broker(&self) -> Option<String> {
        self.doubted_broker.lock().clone()
    }

    pub(crate) fn set_doubted_broker(&self, name: Option<&str>) {
        *self.doubted_broker.lock() = name.map(str::to_owned);
    }
}
