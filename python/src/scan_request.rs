//! Begins the engine's scan for `Store.scan` and `Store.follow`.

use std::sync::Arc;

use cairnlog::bindings::{Call, ReadInto, Source, Step};
use cairnlog::{
    Filter, MessageView, OnDamage, PhysicalOffset, ReadableStore, Result, Scan, ScanOptions, Status,
};

use crate::arrow::Stream;
use crate::skipped::Skipped;
use crate::steps::Inherited;
use crate::store::StoreHandle;
use crate::tables::Tables;

/// Begins a scan. A name that no topic can have is no error, and selects no message.
fn open_scan(store: &ReadableStore, mut options: ScanOptions<'_>) -> Result<Scan> {
    let no_topic = [Status::TopicEmpty, Status::TopicTooLong, Status::TopicIllegal];
    match store.scan_with(&options) {
        Err(error) if no_topic.contains(&error.status()) => {
            let topic = options.topic.take();
            options.tested_later = format!("topic={}", topic.unwrap_or_default());
            Ok(store.scan_with(&options)?.select(topic, Filter::all()))
        }
        opened => opened,
    }
}

/// The arguments of a scan or a tail, with which another one can continue it.
#[derive(Clone)]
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
/// that search, which checks the options and finds the offset, and the first step adds it.
pub(crate) struct RequestedScan {
    scan: Scan,
    request: ScanRequest,
    is_only_opened: bool,
    has_name: bool,
    pub(crate) skipped: Skipped,
    tables: Option<Arc<Tables>>,
}

impl RequestedScan {
    /// Begins another scan that continues this one at an offset, and perhaps ends earlier.
    fn continued_at(&self, offset: PhysicalOffset, until: Option<PhysicalOffset>) -> Result<Scan> {
        let request = &self.request;
        let mut options = request.options.clone().continuing(Some(&self.scan), offset);
        options.until = options.until.into_iter().chain(until).min();
        let scan = request.open(options)?;
        // Only for a new scan, 0 means the oldest message. This call fails if any was removed.
        if scan.offset() != offset && !scan.is_reverse() && !request.is_tail {
            request.store.scan(offset)?;
        }
        Ok(scan)
    }

    /// What a table reads, if the scan has returned the messages before a position.
    pub(crate) fn stream_at(&mut self, position: u64) -> Result<Stream> {
        let store = Arc::clone(&self.request.store);
        let new = || Arc::new(Tables::new(position, store.max_offset()));
        let tables = self.has_name.then(|| self.tables_at(position).cloned().unwrap_or_else(new));
        let until = tables.as_ref().map(|tables| tables.end());
        let scan = self.continued_at(PhysicalOffset::new(position), until)?;
        self.tables.clone_from(&tables);
        let skips_damage = self.request.options.on_damage == OnDamage::Skip;
        Ok(Stream { store, scan, skips_damage, skipped: self.skipped.clone(), tables })
    }

    fn tables_at(&self, position: u64) -> Option<&Arc<Tables>> {
        self.tables.as_ref().filter(|tables| tables.begin == position)
    }

    /// The scan after the tables that were made at a position. `None` if there are none.
    pub(crate) fn after_tables(&self, position: u64) -> Result<Option<Self>> {
        let Some(tables) = self.tables_at(position) else { return Ok(None) };
        let end = tables.finished_end()?.max(PhysicalOffset::new(position));
        Ok(Some(Self {
            scan: self.continued_at(end, None)?,
            request: self.request.clone(),
            is_only_opened: false,
            has_name: true,
            skipped: self.skipped.clone(),
            tables: None,
        }))
    }

    fn begin_again(&mut self) -> Result<()> {
        self.scan = self.continued_at(self.scan.offset(), None)?;
        self.is_only_opened = false;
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
        if self.is_only_opened {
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
        let is_only_opened = self.key.is_some();
        let mut options: ScanOptions<'_> = self.options.clone();
        options.name = name;
        options.is_only_opened = is_only_opened;
        Ok(RequestedScan {
            scan: self.open(options)?,
            request: self,
            is_only_opened,
            has_name: name.is_some(),
            skipped: Skipped::default(),
            tables: None,
        })
    }

    fn open<'a>(&'a self, mut options: ScanOptions<'a>) -> Result<Scan> {
        options.topic = self.topic.as_deref();
        options.key = self.key.as_deref();
        if self.is_tail { self.store.tail_log(&options) } else { open_scan(&self.store, options) }
    }
}
