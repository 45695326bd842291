//! The store behind a handle of C or Java.

use std::ops::Deref;

use super::Store;
use crate::delivery::delay::{DelayQuery, DelayedMessages};
use crate::readable::{ReadableStore, StoreReader};
use crate::replication::ReplicationStatus;
use crate::runtime::error::{Result, read_only};
use crate::runtime::metrics::Metrics;
#[cfg(doc)]
use crate::types::status::Status;

/// A store that is open for appending and reading, or for reading only.
#[doc(hidden)]
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "there is one for each open store")]
pub enum StoreHandle {
    /// Open for appending and reading.
    Store(Store),
    /// Open for reading only.
    Reader(StoreReader),
}

impl Deref for StoreHandle {
    type Target = ReadableStore;

    fn deref(&self) -> &ReadableStore {
        match self {
            Self::Store(store) => store,
            Self::Reader(reader) => reader,
        }
    }
}

impl StoreHandle {
    /// The store, for a call that only a writer has.
    ///
    /// # Errors
    ///
    /// - [`Status::ReadOnly`]: the store is open for reading only.
    pub fn writer(&self) -> Result<&Store> {
        match self {
            Self::Store(store) => Ok(store),
            Self::Reader(_) => Err(read_only()),
        }
    }

    /// The metrics of the process that has the store open; see [`Store::metrics`]. `None` if this
    /// is a reader and there is no such process.
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::metrics`].
    pub fn metrics(&self) -> Result<Option<Metrics>> {
        match self {
            Self::Store(store) => Ok(Some(store.metrics())),
            Self::Reader(reader) => reader.metrics(),
        }
    }

    /// The scheduled messages; see [`Store::delays`].
    ///
    /// # Errors
    ///
    /// Those of [`Store::delays`] and [`StoreReader::delays`].
    pub fn delays(&self, query: &DelayQuery<'_>) -> Result<DelayedMessages> {
        match self {
            Self::Store(store) => store.delays(query),
            Self::Reader(reader) => reader.delays(query),
        }
    }

    /// The progress of replication; see [`Store::replication_status`]. `None` if this is a reader
    /// and no process shows it.
    ///
    /// # Errors
    ///
    /// Those of [`StoreReader::replication_status`].
    pub fn replication_status(&self) -> Result<Option<ReplicationStatus>> {
        match self {
            Self::Store(store) => Ok(Some(store.replication_status())),
            Self::Reader(reader) => reader.replication_status(),
        }
    }

    /// Closes it.
    ///
    /// # Errors
    ///
    /// Those of [`Store::close`].
    pub fn close(&self) -> Result<()> {
        match self {
            Self::Store(store) => store.close(),
            Self::Reader(reader) => {
                reader.close();
                Ok(())
            }
        }
    }
}
