//! The result of an append.

use std::net::SocketAddr;

use super::message_id::offset_message_id;
use super::{PhysicalOffset, QueueOffset};

/// The position of an appended message or batch, in the log and in its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendResult {
    /// The physical offset at which the first record begins.
    pub physical_offset: PhysicalOffset,
    /// The size of all records of the call, in bytes.
    pub size_bytes: u32,
    /// The queue offset of the first message. 0 if `sys_flag` marks a prepared or a rolled back
    /// transaction, which get none.
    pub queue_offset: QueueOffset,
    /// The queue.
    pub queue_id: i32,
    /// The number of messages.
    pub message_count: u32,
    /// When the store appended it, in milliseconds since the Unix epoch. Never less than for an
    /// earlier message of the log.
    pub store_timestamp_ms: i64,
    /// The address that the record names as its store.
    pub store_host: SocketAddr,
    /// Whether nothing was appended, because an earlier message has the same
    /// [`unique_key`](crate::Message::unique_key). The position is that of the earlier one.
    pub is_repeated: bool,
}

impl AppendResult {
    /// The result of a call on a cluster that has stored no message.
    #[doc(hidden)]
    pub const NOWHERE: Self = Self {
        physical_offset: PhysicalOffset::new(0),
        size_bytes: 0,
        queue_offset: QueueOffset::new(0),
        queue_id: 0,
        message_count: 0,
        store_timestamp_ms: 0,
        store_host: SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::UNSPECIFIED), 0),
        is_repeated: false,
    };

    /// The result that is last in the log. A duplicate has the position of an earlier message.
    #[doc(hidden)]
    pub fn latest<'a>(results: impl IntoIterator<Item = &'a Self>) -> Option<Self> {
        results.into_iter().max_by_key(|appended| appended.physical_offset).copied()
    }

    /// The physical offset after the last byte of the call, for
    /// `Store::wait_durable`.
    #[must_use]
    pub fn end_offset(&self) -> PhysicalOffset {
        PhysicalOffset::new(self.physical_offset.get() + u64::from(self.size_bytes))
    }

    /// RocketMQ's `offsetMsgId` of the first record: store address and physical offset in
    /// hexadecimal digits. `Store::cancel` takes it.
    #[must_use]
    pub fn offset_message_id(&self) -> String {
        offset_message_id(self.store_host, self.physical_offset)
    }
}
