//! A log that is open for reading only.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

use super::{ReadableLog, WatchedLog};
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::runtime::metrics::Metrics;
use crate::sys::disk::OsDisk;

/// A log that another process may be writing, from [`Log::open_reader`](crate::Log::open_reader).
/// It keeps no writer out, changes nothing, and sees new messages.
#[derive(Debug)]
pub struct ReadOnlyLog {
    readable: ReadableLog,
    watched: Arc<WatchedLog>,
}

impl ReadOnlyLog {
    pub(crate) fn open(path: &Path, options: &StoreOptions) -> Result<Self> {
        let watched = WatchedLog::open(&(Arc::new(OsDisk) as _), path, options)?;
        watched.begin_watch(Box::new(|| ()));
        let readable = ReadableLog::of_watched(&watched, options.crc_check_on_read());
        Ok(Self { readable, watched })
    }

    /// The metrics of the process that writes. `None` if there is none. Fails if their file cannot
    /// be read.
    pub fn metrics(&self) -> Result<Option<Metrics>> {
        Ok(self.watched.metrics()?.map(|metrics| self.with_metrics_of_scans(metrics)))
    }

    /// Ends all waits, lets later reads fail, and releases the files. Dropping the reader does
    /// this, too, but lets its scans keep the files.
    pub fn close(&self) {
        self.watched.close();
        self.release_names();
        self.watched.forget_files();
    }
}

impl Deref for ReadOnlyLog {
    type Target = ReadableLog;

    fn deref(&self) -> &ReadableLog {
        &self.readable
    }
}

impl Drop for ReadOnlyLog {
    fn drop(&mut self) {
        self.watched.close();
    }
}
