//! The two kinds of queues.

pub(crate) const UNIT_BYTES: u64 = 20;
pub(crate) const BATCH_UNIT_BYTES: u64 = 46;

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
    pub(crate) const ALL: [Self; 2] = [Self::Simple, Self::Batch];

    /// The size of one unit.
    pub(crate) const fn unit_bytes(self) -> u64 {
        match self {
            Self::Simple => UNIT_BYTES,
            Self::Batch => BATCH_UNIT_BYTES,
        }
    }

    /// The directory in the store's root that holds queues of this kind.
    pub(crate) const fn directory(self) -> &'static str {
        match self {
            Self::Simple => "consumequeue",
            Self::Batch => "batchconsumequeue",
        }
    }
}
