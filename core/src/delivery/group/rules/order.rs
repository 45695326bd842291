//! The order in which a group delivers the messages of a queue.

/// Whether a consumer gets several messages of one queue at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumeOrder {
    /// It can get more before the previous ones are acknowledged.
    Concurrent,
    /// It gets the next ones only when the previous ones are acknowledged.
    Orderly,
}
