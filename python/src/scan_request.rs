//! Begins the engine's scan for `Store.scan` and `Store.tail_log`.

use std::sync::Arc;

use cairnlog::bindings::SavePosition;
use cairnlog::{Filter, PhysicalOffset, ReadableStore, Result, Scan, ScanOptions, Status};

use crate::store::StoreHandle;

/// Begins a scan. A name that no topic can have is no error, and selects no message.
fn open_scan(store: &ReadableStore, mut options: ScanOptions<'_>) -> Result<Scan> {
    let no_topic = [Status::TopicEmpty, Status::TopicTooLong, Status::TopicIllegal];
    match store.scan_with(&options) {
        Err(error) if no_topic.contains(&error.status()) => {
            let topic = options.topic.take();
            let filter = options.filter.take().unwrap_or_else(Filter::all);
            Ok(store.scan_with(&options)?.select(topic, filter))
        }
        opened => opened,
    }
}

/// The arguments of a scan or a tail, with which another one can continue it.
pub(crate) struct ScanRequest {
    pub(crate) store: StoreHandle,
    /// They lack the topic, the key and the name.
    pub(crate) options: ScanOptions<'static>,
    pub(crate) topic: Option<String>,
    pub(crate) key: Option<String>,
    pub(crate) is_tail: bool,
}

impl ScanRequest {
    /// Begins the scan without its key, which checks the options and finds the offset.
    ///
    /// To begin a scan by key can take long, because it searches for jobs that retention has moved.
    /// An event loop calls `scan` on its own thread, and reads on another one. So the first read
    /// [continues](Self::continue_at) such a scan with its key.
    pub(crate) fn begin(&self, name: Option<&str>) -> Result<Scan> {
        let mut options: ScanOptions<'_> = self.options.clone();
        options.name = name;
        self.open(options)
    }

    /// Begins the scan in place of one that is at an offset, and holds this name.
    pub(crate) fn continue_at(
        &self,
        offset: PhysicalOffset,
        name: Option<&Arc<dyn SavePosition>>,
    ) -> Result<Scan> {
        let mut options: ScanOptions<'_> = self.options.clone().from_offset(offset);
        if let Some(name) = name {
            options = options.continuing(Arc::clone(name), offset);
        }
        options.key = self.key.as_deref();
        let scan = self.open(options)?;
        // Only for a new scan, 0 means the oldest message. This call fails if any was removed.
        if scan.offset() != offset && !scan.is_reverse() && !self.is_tail {
            self.store.scan(offset)?;
        }
        Ok(scan)
    }

    fn open<'a>(&'a self, mut options: ScanOptions<'a>) -> Result<Scan> {
        options.topic = self.topic.as_deref();
        if self.is_tail {
            let from = options.from_offset.unwrap_or_default();
            return self.store.tail_log(options.topic, from, options.filter);
        }
        open_scan(&self.store, options)
    }
}
