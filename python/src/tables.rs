//! The tables that a program has made of a scan with a name, since its last read or commit.
//!
//! A library can ask for several streams, abandon some, and read others on its own threads. So they
//! all have one end, and a commit saves that end only if one of them was read up to it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cairnlog::{Error, PhysicalOffset, Result, Status};

pub(crate) struct Tables {
    /// The position of the scan when they were made. A read moves it, and so ends their use.
    pub(crate) begin: u64,
    end: AtomicU64,
    is_finished: AtomicBool,
}

impl Tables {
    pub(crate) fn new(begin: u64, end: PhysicalOffset) -> Self {
        Self { begin, end: AtomicU64::new(end.get()), is_finished: AtomicBool::new(false) }
    }

    /// The offset at which a new stream ends.
    pub(crate) fn end(&self) -> PhysicalOffset {
        PhysicalOffset::new(self.end.load(Ordering::Acquire))
    }

    /// Call this when a stream has reported its end. That is early if a sync has not come.
    pub(crate) fn finish_at(&self, end: PhysicalOffset) {
        self.end.fetch_min(end.get(), Ordering::AcqRel);
        self.is_finished.store(true, Ordering::Release);
    }

    /// The offset that a commit saves.
    pub(crate) fn finished_end(&self) -> Result<PhysicalOffset> {
        if self.is_finished.load(Ordering::Acquire) {
            return Ok(self.end());
        }
        let what = "the scan was taken as a table, but no table of it was read to its end";
        Err(Error::new(Status::InvalidArgument, what)
            .advise("read the whole table before the commit; a lazy query must have run"))
    }
}
