//! Begins the engine's scan for `Store.scan` and `Store.follow`.

use cairnlog::bindings::{Call, ReadInto, Source, Step};
use cairnlog::{
    Filter, MessageView, PhysicalOffset, ReadableStore, Result, Scan, ScanOptions, Status,
};

use crate::skipped::Skipped;
use crate::steps::Inherited;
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

/// The engine's scan, and what began it.
///
/// To begin a scan by key can take long, because it searches for jobs that retention has moved. An
/// event loop calls `scan` on its own thread, and reads on another one. So the scan begins without
/// its key, which checks the options and finds the offset, and the first step adds that.
pub(crate) struct RequestedScan {
    scan: Scan,
    request: ScanRequest,
    lacks_key: bool,
    pub(crate) skipped: Skipped,
}

impl RequestedScan {
    /// Begins another scan that continues this one at an offset.
    pub(crate) fn continued_at(&self, offset: PhysicalOffset) -> Result<Scan> {
        let request = &self.request;
        let mut options: ScanOptions<'_> = request.options.clone().continuing(&self.scan, offset);
        options.key = request.key.as_deref();
        let scan = request.open(options)?;
        // Only for a new scan, 0 means the oldest message. This call fails if any was removed.
        if scan.offset() != offset && !scan.is_reverse() && !request.is_tail {
            request.store.scan(offset)?;
        }
        Ok(scan)
    }

    fn begin_again(&mut self) -> Result<()> {
        self.scan = self.continued_at(self.scan.offset())?;
        self.lacks_key = false;
        Ok(())
    }
}

impl Inherited for RequestedScan {
    fn inherit(&mut self, _store: &ReadableStore) -> Result<()> {
        self.begin_again()
    }
}

impl Source for RequestedScan {
    fn step(&mut self, call: &mut Call, window_bytes: usize, sink: ReadInto<'_>) -> Result<Step> {
        if self.lacks_key {
            self.begin_again()?;
        }
        let known = self.scan.skipped().len();
        let step = self.scan.step(call, window_bytes, sink);
        self.skipped.add(&self.scan, known);
        step
    }

    fn resume_at(&self) -> u64 {
        self.scan.resume_at()
    }

    fn resume_before(&self, message: &MessageView) -> u64 {
        self.scan.resume_before(message)
    }

    fn as_scan(&self) -> Option<&Scan> {
        Some(&self.scan)
    }
}

impl ScanRequest {
    pub(crate) fn begin(self, name: Option<&str>) -> Result<RequestedScan> {
        let mut options: ScanOptions<'_> = self.options.clone();
        options.name = name;
        let scan = self.open(options)?;
        let lacks_key = self.key.is_some();
        Ok(RequestedScan { scan, request: self, lacks_key, skipped: Skipped::default() })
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
