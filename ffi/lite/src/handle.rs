//! The log behind a handle of C.

use std::ops::Deref;

use cairnlog_log::runtime::error::read_only;
use cairnlog_log::{Log, Metrics, ReadOnlyLog, ReadableLog, Result};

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
