//! The messages of one append.

use crate::append::Placement;
use crate::commit_log::waits;
use crate::types::message::{EncodedBatch, Message};

/// Messages to append, as the calls of [`Store`](crate::Store) take them.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Appends<'a> {
    /// One after the other, up to the first that fails.
    Each(&'a [Message<'a>]),
    /// A message that must get this queue offset.
    At(&'a Message<'a>, u64),
    Batch(EncodedBatch<'a>, Placement),
    InnerBatch(EncodedBatch<'a>),
    /// The message of a new transaction.
    Half(&'a Message<'a>),
}

impl<'a> Appends<'a> {
    pub(crate) fn one(message: &'a Message<'a>) -> Self {
        Self::Each(std::slice::from_ref(message))
    }

    /// The messages of a batch, one record for each.
    pub(crate) fn batch(batch: &EncodedBatch<'a>) -> Self {
        Self::Batch(*batch, Placement::BY_KEY)
    }

    /// The number of results if all goes well.
    pub(crate) fn count(&self) -> usize {
        match self {
            Self::Each(messages) => messages.len(),
            Self::At(..) | Self::Batch(..) | Self::InnerBatch(_) | Self::Half(_) => 1,
        }
    }

    /// Whether one of the messages waits for its sync in a sync store.
    pub(crate) fn wait(&self) -> bool {
        match self {
            Self::Each(messages) => messages.iter().any(waits),
            Self::Batch(batch, _) | Self::InnerBatch(batch) => waits(&batch.shared),
            Self::At(message, _) | Self::Half(message) => waits(message),
        }
    }
}
