//! Methods of [`ReadableStore`] that [`Store`] and [`StoreReader`] also have by name.

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use cairnlog_log::{Batch, MessageView, Scan};

use super::Store;
use crate::delivery::read::{QueueBatch, ReadRequest, Tail, TimeBoundary, WaitFuture};
use crate::filter::Filter;
use crate::readable::{ReadableStore, StoreReader};
use crate::runtime::error::Result;
use crate::types::offset::{PhysicalOffset, QueueOffset};

/// Gives [`Store`] and [`StoreReader`] methods of [`ReadableStore`] as their own. Programs may call
/// these by path, as in `Store::read(&store, ..)`, which does not deref. New methods need no line.
macro_rules! own_methods {
    ($($(#[$attribute:meta])* fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        impl Store {$(
            #[doc = concat!("See [`ReadableStore::", stringify!($name), "`].")]
            $(#[$attribute])*
            pub fn $name(&self, $($argument: $type),*) -> $result {
                ReadableStore::$name(self, $($argument),*)
            }
        )*}
        impl StoreReader {$(
            #[doc = concat!("See [`ReadableStore::", stringify!($name), "`].")]
            $(#[$attribute])*
            pub fn $name(&self, $($argument: $type),*) -> $result {
                ReadableStore::$name(self, $($argument),*)
            }
        )*}
    };
}

impl StoreReader {
    /// See [`ReadableStore::path`].
    #[must_use]
    pub fn path(&self) -> &Path {
        ReadableStore::path(self)
    }

    /// See [`ReadableStore::is_closed`].
    #[must_use]
    pub fn is_closed(&self) -> bool {
        ReadableStore::is_closed(self)
    }
}

own_methods! {
    #[must_use] fn segment_size_bytes() -> u64;
    #[must_use] fn min_offset() -> PhysicalOffset;
    #[must_use] fn max_offset() -> PhysicalOffset;
    fn read_at(offset: PhysicalOffset) -> Result<MessageView>;
    fn read_log(from: PhysicalOffset, max_messages: usize, max_bytes: usize) -> Result<Batch>;
    fn scan(from: PhysicalOffset) -> Result<Scan>;
    fn wait_readable(offset: PhysicalOffset, timeout: Duration) -> Result<bool>;
    fn wait_readable_async(offset: PhysicalOffset) -> Result<WaitFuture>;
    fn read(request: &ReadRequest<'_>) -> Result<QueueBatch>;
    fn queue_range(topic: &str, queue_id: i32) -> Result<Option<Range<QueueOffset>>>;
    fn offset_at_time(topic: &str, queue_id: i32, time_ms: i64, boundary: TimeBoundary)
        -> Result<Option<QueueOffset>>;
    fn topics() -> Result<Vec<String>>;
    fn queues_of(topic: &str) -> Result<Vec<i32>>;
    fn wait_message(topic: &str, queue_id: i32, offset: QueueOffset, timeout: Duration)
        -> Result<bool>;
    fn wait_message_async(topic: &str, queue_id: i32, offset: QueueOffset) -> Result<WaitFuture>;
    fn tail(topic: &str, queue_id: i32, from: QueueOffset, filter: Filter) -> Result<Tail>;
    fn query_key(topic: &str, key: &str, begin_ms: i64, end_ms: i64, max_messages: usize)
        -> Result<Vec<MessageView>>;
    fn find_by_message_id(topic: &str, id: &str) -> Result<Option<MessageView>>;
}
