//! The two kinds of queues.

pub(crate) const UNIT_BYTES: u64 = 20;
pub const BATCH_UNIT_BYTES: u64 = 46;

/// The kind of a topic's queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum QueueKind {
    /// Queues with 20 bytes for each message. RocketMQ's `SimpleCQ`.
    Simple,
    /// Queues with 46 bytes for each inner batch. RocketMQ's `BatchCQ`.
    Batch,
}

impl QueueKind {
    #[doc(hidden)]
    pub const ALL: [Self; 2] = [Self::Simple, Self::Batch];

    /// The size of one unit.
    #[doc(hidden)]
    pub const fn unit_bytes(self) -> u64 {
        match self {
            Self::Simple => UNIT_BYTES,
            Self::Batch => BATCH_UNIT_BYTES,
        }
    }

    /// The directory in the store's root that holds queues of this kind.
    #[doc(hidden)]
    pub const fn directory(self) -> &'static str {
        match self {
            Self::Simple => "consumequeue",
            Self::Batch => "batchconsumequeue",
        }
    }
}

/// The most messages that the unit of a batch can count.
pub const MAX_BATCH_MESSAGES: u32 = 32_767;
const _: () = assert!(MAX_BATCH_MESSAGES == i16::MAX as u32);
/// The highest index that is accepted. No queue gets this long: that would take twenty years at a
/// hundred million messages a second. No store ever assigned a higher index, and the byte position
/// of its unit might not fit into an `i64`.
pub const MAX_INDEX: u64 = 1 << 56;
