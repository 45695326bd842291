//! The messages of one append, and the calls that take all kinds of them.

use super::{Appender, Caller, Pending, Placement};
use crate::runtime::error::{Error, Result};
use crate::types::message::{EncodedBatch, Message};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// Messages to append.
#[derive(Debug, Clone, Copy)]
pub enum Appends<'a> {
    /// One after the other, up to the first that fails.
    Each(&'a [Message<'a>]),
    /// A message that must get this queue offset.
    At(&'a Message<'a>, u64),
    Batch(EncodedBatch<'a>, Placement),
    InnerBatch(EncodedBatch<'a>),
}

impl<'a> Appends<'a> {
    pub fn one(message: &'a Message<'a>) -> Self {
        Self::Each(std::slice::from_ref(message))
    }

    /// The messages of a batch, one record for each.
    pub fn batch(batch: &EncodedBatch<'a>) -> Self {
        Self::Batch(*batch, Placement::BY_KEY)
    }

    /// The number of results if all goes well.
    pub fn count(&self) -> usize {
        match self {
            Self::Each(messages) => messages.len(),
            Self::At(..) | Self::Batch(..) | Self::InnerBatch(_) => 1,
        }
    }

    /// Whether one of the messages waits for its sync in a sync store.
    pub fn wait(&self) -> bool {
        match self {
            Self::Each(messages) => messages.iter().any(|message| message.wait_store_ok),
            Self::Batch(batch, _) | Self::InnerBatch(batch) => batch.shared.wait_store_ok,
            Self::At(message, _) => message.wait_store_ok,
        }
    }
}

impl Appender {
    /// Appends messages up to the first that fails, and adds their positions to `results`.
    pub(crate) fn append_all(
        &self,
        appends: Appends<'_>,
        caller: Caller,
        results: &mut Vec<AppendResult>,
    ) -> (Pending, Result<()>) {
        if let Appends::Each(messages) = appends {
            return self.append_many(messages, results, caller);
        }
        match self.append_one(appends, caller, |written| results.push(written)) {
            Ok((_, pending)) => (pending, Ok(())),
            Err(error) => (Pending::done(), Err(error)),
        }
    }

    /// Appends what has one result. Calls `when_written` before it waits.
    pub(crate) fn append_one(
        &self,
        appends: Appends<'_>,
        caller: Caller,
        when_written: impl FnOnce(AppendResult),
    ) -> Result<(AppendResult, Pending)> {
        let message = match &appends {
            Appends::At(message, _) => *message,
            Appends::Batch(batch, _) | Appends::InnerBatch(batch) => &batch.shared,
            Appends::Each(_) => return Err(has_several_results()),
        };
        self.timed(|| {
            let written = self.write_one(appends)?;
            when_written(written);
            match caller {
                Caller::WaitsHere => Ok((self.acknowledge_now(written, message)?, Pending::done())),
                Caller::WaitsLater => self.acknowledge_later(written, message),
            }
        })
    }

    /// Like [`Appender::append_all`], but leaves it to the caller to commit or sync.
    pub(crate) fn write_all(
        &self,
        appends: Appends<'_>,
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        match appends {
            Appends::Each(messages) => self.write_many(messages, results),
            _ => self.timed(|| self.write_one(appends)).map(|written| results.push(written)),
        }
    }

    fn write_one(&self, appends: Appends<'_>) -> Result<AppendResult> {
        match appends {
            Appends::At(message, queue_offset) => self.write_if(message, queue_offset),
            Appends::Batch(batch, placement) => self.write_batch(&batch, placement),
            Appends::InnerBatch(batch) => self.write_inner_batch(&batch),
            Appends::Each(_) => Err(has_several_results()),
        }
    }
}

fn has_several_results() -> Error {
    Error::new(Status::Internal, "these are several appends")
}
