//! The log behind a handle of C.

use std::ops::{Deref, Range};
use std::time::Duration;

use cairnlog_log::bindings::{FirstMessage, ReadInto};
use cairnlog_log::runtime::error::read_only;
use cairnlog_log::{
    Log, MessageView, Metrics, PhysicalOffset, ReadOnlyLog, ReadableLog, Result, Scan,
};

pub(crate) enum StoreHandle {
    Store(Log),
    Reader(ReadOnlyLog),
}

impl Deref for StoreHandle {
    type Target = ReadableLog;

    fn deref(&self) -> &ReadableLog {
        match self {
            Self::Store(log) => log,
            Self::Reader(reader) => reader,
        }
    }
}

impl StoreHandle {
    pub(crate) fn writer(&self) -> Result<&Log> {
        let Self::Store(log) = self else { return Err(read_only()) };
        Ok(log)
    }

    pub(crate) fn metrics(&self) -> Result<Option<Metrics>> {
        match self {
            Self::Store(log) => Ok(Some(log.metrics())),
            Self::Reader(reader) => reader.metrics(),
        }
    }

    pub(crate) fn close(&self) -> Result<()> {
        match self {
            Self::Store(log) => log.close()?,
            Self::Reader(reader) => reader.close(),
        }
        Ok(())
    }
}

/// What a cursor reads. The engine can also follow a queue.
pub(crate) enum AnyTail {
    Topic(Scan),
}

impl AnyTail {
    pub(crate) fn offset(&self) -> i64 {
        let Self::Topic(scan) = self;
        scan.offset().to_i64()
    }

    pub(crate) fn skipped(&self) -> &[Range<PhysicalOffset>] {
        let Self::Topic(scan) = self;
        scan.skipped()
    }

    pub(crate) fn refill(
        &mut self,
        messages: &mut Vec<MessageView>,
        max: usize,
        timeout: Duration,
    ) -> Result<()> {
        let Self::Topic(scan) = self;
        let sink = ReadInto::Views { views: messages, max };
        scan.read_ahead(FirstMessage::Wait(timeout), usize::MAX, sink).map(drop)
    }
}
