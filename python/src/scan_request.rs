//! Begins the engine's scan for `Store.scan`.

use std::sync::Arc;

use cairnlog::{Filter, ReadableStore, Result, Scan, ScanOptions, Status, Store};

use crate::store::StoreHandle;

/// Begins a scan. A name that no topic can have is no error, and selects no message.
pub(crate) fn open_scan(store: &ReadableStore, mut options: ScanOptions<'_>) -> Result<Scan> {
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

/// A scan by key that has not begun.
///
/// To begin it can take long, because it searches for jobs that retention has moved. An event loop
/// calls `scan` on its own thread, and reads on another one. So `scan` begins a scan without the
/// key, which checks the options and finds the offset. The first read replaces it.
pub(crate) struct KeyScan {
    store: StoreHandle,
    options: ScanOptions<'static>,
    topic: Option<String>,
    key: String,
}

impl KeyScan {
    pub(crate) fn new(
        store: StoreHandle,
        options: ScanOptions<'static>,
        topic: Option<&str>,
        key: &str,
    ) -> Result<Self> {
        Store::check_key(key)?;
        Ok(Self { store, options, topic: topic.map(str::to_owned), key: key.to_owned() })
    }

    /// Begins the scan that replaces one without the key.
    pub(crate) fn replace(&self, first: &Scan) -> Result<Scan> {
        let mut options = self.options.clone().key(&self.key).from_offset(first.offset());
        if let Some(name) = first.held_name() {
            options = options.continuing(Arc::clone(name), first.offset());
        }
        options.topic = self.topic.as_deref();
        open_scan(&self.store, options)
    }
}
