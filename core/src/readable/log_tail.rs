//! The tail of a topic or of the whole log. It reads the log, with the rules of a queue's tail.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{ReadableStore, WrittenBy};
use crate::delivery::filter::Filter;
use crate::delivery::read::{DurableHere, DurableThere, WaitFuture};
use crate::log::commit_log::{FollowLog, Scan, check_topic, open_tail};
use crate::runtime::error::Result;
use crate::types::offset::PhysicalOffset;

impl ReadableStore {
    /// Returns the tail of a topic: an iterator over all its queues, in the order of the log, which
    /// can wait for new messages. It begins at a physical offset, such as the [`Scan::offset`] of an
    /// earlier one, or 0. It needs no consume queues.
    ///
    /// It has the two rules of the tail of a queue. If the writer has
    /// [`FlushMode::Sync`](crate::FlushMode::Sync), it returns only durable messages, unless
    /// `read_uncommitted` is set. If retention has removed the next messages, it continues with the
    /// first one that is there.
    ///
    /// # Errors
    ///
    /// - [`Status::TopicEmpty`], [`Status::TopicTooLong`], [`Status::TopicIllegal`]: there can be
    ///   no such topic.
    /// - [`Status::OffsetOutOfRange`]: the physical offset is after the end of the log.
    ///
    /// [`Status::TopicEmpty`]: crate::Status::TopicEmpty
    /// [`Status::TopicTooLong`]: crate::Status::TopicTooLong
    /// [`Status::TopicIllegal`]: crate::Status::TopicIllegal
    /// [`Status::OffsetOutOfRange`]: crate::Status::OffsetOutOfRange
    pub fn follow(&self, topic: &str, from: PhysicalOffset, filter: Filter) -> Result<Scan> {
        check_topic(topic)?;
        Ok(self.tail_log(from)?.select(Some(topic), filter))
    }

    /// Like [`Self::follow`], for all records of the log.
    #[doc(hidden)]
    pub fn tail_log(&self, from: PhysicalOffset) -> Result<Scan> {
        self.check_has_log("scan")?;
        if let WrittenBy::OtherProcess(follower) = &self.written_by {
            follower.look_at_files();
        }
        Ok(open_tail(self.log_now()?, from, self.crc)?.following(self.end_for_tails()))
    }

    /// Like [`Self::wait_readable`], until a tail can read the byte.
    #[doc(hidden)]
    pub fn wait_for_tail(&self, offset: PhysicalOffset, timeout: Duration) -> Result<bool> {
        let Some(end) = self.end_for_tails() else { return self.wait_readable(offset, timeout) };
        self.check()?;
        end.look();
        Ok(end.wait_past(offset.get(), Instant::now().checked_add(timeout)))
    }

    /// Like [`Self::wait_readable_async`], until a tail can read the byte.
    #[doc(hidden)]
    pub fn wait_for_tail_async(&self, offset: PhysicalOffset) -> Result<WaitFuture> {
        self.check()?;
        match &self.written_by {
            WrittenBy::ThisProcess(writer) if writer.options.reads_only_durable() => {
                let durable = Arc::clone(self.log.durable());
                Ok(WaitFuture::new(durable, offset.get().saturating_add(1)))
            }
            WrittenBy::ThisProcess(_) | WrittenBy::Cluster(_) => self.wait_readable_async(offset),
            WrittenBy::OtherProcess(follower) => {
                follower.look();
                DurableThere(Arc::clone(follower)).wait_past_async(offset.get())
            }
        }
    }

    /// `None` if tails read everything that is committed in this process.
    pub(super) fn end_for_tails(&self) -> Option<Arc<dyn FollowLog>> {
        match &self.written_by {
            WrittenBy::ThisProcess(writer) if writer.options.reads_only_durable() => {
                Some(Arc::new(DurableHere(Arc::clone(self.log.durable()))))
            }
            WrittenBy::ThisProcess(_) | WrittenBy::Cluster(_) => None,
            WrittenBy::OtherProcess(follower) => Some(Arc::new(DurableThere(Arc::clone(follower)))),
        }
    }
}
