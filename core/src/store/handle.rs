//! The store behind a handle of C or Java.

use std::ops::{Deref, Range};
use std::time::Duration;

use cairnlog_log::bindings::{FirstMessage, ReadInto};
use cairnlog_log::{MessageView, Scan};

use super::Store;
use crate::delivery::delay::{DelayQuery, DelayedMessages};
use crate::delivery::read::Tail;
use crate::filter::Filter;
use crate::readable::{ReadableStore, StoreReader};
use crate::replication::ReplicationStatus;
use crate::runtime::error::{Result, read_only};
use crate::runtime::metrics::Metrics;
use crate::types::offset::PhysicalOffset;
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

/// A queue or a whole topic that C or Java follows.
#[doc(hidden)]
#[derive(Debug)]
pub enum AnyTail {
    /// A queue, with queue offsets.
    Queue(Tail),
    /// All queues of a topic, with physical offsets.
    Topic(Scan),
}

impl AnyTail {
    /// The offset after the last returned message.
    #[must_use]
    pub fn offset(&self) -> i64 {
        match self {
            Self::Queue(tail) => tail.offset().to_i64(),
            Self::Topic(scan) => scan.offset().to_i64(),
        }
    }

    /// The damaged ranges that a scan has skipped.
    #[must_use]
    pub fn skipped(&self) -> &[Range<PhysicalOffset>] {
        match self {
            Self::Queue(_) => &[],
            Self::Topic(scan) => scan.skipped(),
        }
    }

    /// Replaces `messages` with the next ones, up to `max`. Waits only for the first one. After an
    /// error, `messages` is empty.
    ///
    /// # Errors
    ///
    /// Those of [`Tail::next_timeout`] and [`Scan::next_timeout`].
    pub fn refill(
        &mut self,
        messages: &mut Vec<MessageView>,
        max: usize,
        timeout: Duration,
    ) -> Result<()> {
        if let Self::Topic(scan) = self {
            let sink = ReadInto::Views { views: messages, max };
            return scan.read_ahead(FirstMessage::Wait(timeout), usize::MAX, sink).map(drop);
        }
        messages.clear();
        messages.extend(self.next_within(timeout)?);
        // After an error the position is the same, so the next call returns the error.
        while (1..max).contains(&messages.len())
            && let Ok(Some(message)) = self.next_now()
        {
            messages.push(message);
        }
        Ok(())
    }

    /// Returns the next message, and waits for it.
    pub fn next_within(&mut self, timeout: Duration) -> Result<Option<MessageView>> {
        match self {
            Self::Queue(tail) => tail.next_timeout(timeout),
            Self::Topic(scan) => scan.next_timeout(timeout),
        }
    }

    /// Returns the next message if it is there. The tail of a queue waits for no sync.
    pub fn next_now(&mut self) -> Result<Option<MessageView>> {
        match self {
            Self::Queue(tail) => tail.next_without_sync(),
            Self::Topic(scan) => scan.next().transpose(),
        }
    }
}

impl StoreHandle {
    /// Like [`ReadableStore::follow`].
    ///
    /// # Errors
    ///
    /// Those of [`ReadableStore::follow`].
    pub fn follow(&self, topic: &str, from: PhysicalOffset, filter: Filter) -> Result<AnyTail> {
        ReadableStore::follow(self, topic, from, filter).map(AnyTail::Topic)
    }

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
