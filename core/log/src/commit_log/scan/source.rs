//! What scans and the tails of queues have in common: they are read in
//! [steps](crate::runtime::step).

use std::collections::VecDeque;
use std::time::Duration;

use super::Scan;
use crate::commit_log::{Bookmark, BorrowedMessage, MessageView};
use crate::runtime::error::{Error, Result};
use crate::runtime::opaque::opaque_debug;
use crate::runtime::step::{Call, Step};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// A scan, or a tail of queues.
pub trait Source: Send + Sync {
    /// Passes the next messages to a sink, or says what the caller must do first. It never waits.
    ///
    /// A call from another language is costly, so a step has two phases:
    ///
    /// 1. It *searches* for the first message, which the program has asked for. Only in this phase
    ///    does it skip damage or fail.
    /// 2. It *reads ahead*, until the sink is full or the records from the first message on have
    ///    `window_bytes`. Unwanted records count, too, so that a rare message does not wait until
    ///    the next one is found. It stops before an error, which the next search meets.
    fn step(&mut self, call: &mut Call, window_bytes: usize, sink: ReadInto<'_>) -> Result<Step>;

    /// The physical offset or queue offset at which it continues.
    fn resume_at(&self) -> u64;

    /// The same before it gave this message.
    fn resume_before(&self, message: &MessageView) -> u64;

    /// `None` for a tail of queues.
    fn as_scan(&self) -> Option<&Scan> {
        None
    }

    /// Like [`Scan::bookmark`], for this or an earlier physical offset.
    fn bookmark_before(&self, offset: PhysicalOffset) -> Result<Bookmark> {
        let scan = Scan::with_bookmarks(self.as_scan())?;
        check_was_read(offset, scan.offset())?;
        scan.bookmark_at(offset)
    }

    /// Returns up to `max` messages, and waits on this thread for the first one.
    fn read_many(&mut self, max: usize, timeout: Duration) -> Result<Vec<MessageView>> {
        let mut views = Vec::new();
        if max > 0 {
            Call::new(timeout).run(|call| {
                self.step(call, usize::MAX, ReadInto::Views { views: &mut views, max })
            })?;
        }
        Ok(views)
    }
}

opaque_debug!(Source);

/// Fails if an offset is after the position of a scan.
pub(crate) fn check_was_read(offset: PhysicalOffset, position: PhysicalOffset) -> Result<()> {
    if offset <= position {
        return Ok(());
    }
    let error = Error::new(Status::OffsetOutOfRange, "the scan has not read so far");
    Err(error.expected(format!("at most {position}"), offset))
}

/// Where a step puts its messages.
pub enum ReadInto<'a> {
    /// The messages replace these views, and are at most `max`, which is at least 1. To overwrite a
    /// view saves two atomic operations. If the step finds no message, the list is empty.
    Views {
        /// The views of the last step.
        views: &'a mut Vec<MessageView>,
        /// The most messages to read.
        max: usize,
    },
    /// The messages are added to a buffer, until it has `max`. They keep their files, so the step
    /// also ends at the first one of another file.
    Buffer {
        /// It has fewer than `max`.
        buffer: &'a mut VecDeque<MessageView>,
        /// The most messages that it shall have.
        max: usize,
    },
    /// A function gets each message, and can copy it without a view.
    Function(&'a mut dyn FnMut(BorrowedMessage<'_>) -> Taken),
}

impl std::fmt::Debug for ReadInto<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ReadInto")
    }
}

/// What a sink has done with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Taken {
    /// It has taken the message, and wants the next one.
    Yes,
    /// It has taken the message, and the step ends.
    AsLast,
    /// The step ends before the message.
    No,
}

impl ReadInto<'_> {
    /// Call this before the first [`Self::move_from`] of a step.
    #[inline]
    pub fn clear(&mut self) {
        if let Self::Views { views, .. } = self {
            views.clear();
        }
    }

    /// Offers the sink the first message of a buffer. Returns `None` if there is none.
    #[inline(always)]
    pub fn move_from(&mut self, from: &mut VecDeque<MessageView>) -> Option<Taken> {
        let has_room = match self {
            Self::Views { views, max } => {
                views.push(from.pop_front()?);
                views.len() < *max
            }
            Self::Buffer { buffer, max } => {
                buffer.push_back(from.pop_front()?);
                buffer.len() < *max
            }
            Self::Function(take) => {
                let taken = take(from.front()?.borrowed());
                from.pop_front_if(|_| taken != Taken::No);
                return Some(taken);
            }
        };
        Some(if has_room { Taken::Yes } else { Taken::AsLast })
    }
}
