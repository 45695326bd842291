//! The fast path into the log, for a message that has only a body and waits for no sync or slave.
//!
//! It takes the steps of every append, and writes the same bytes. If something is unusual, it
//! changes nothing, and the message takes the slow path. `make counts` has the instructions.
//!
//! * *It reads no clock for its duration*, which saves about 100 instructions. An append that would
//!   wait for the lock or for space takes the slow path, which measures it. So does one in 16.
//! * *It counts itself under the append lock*, and so needs no atomic read-modify-write.
//! * *It knows that the record goes to the mapping*, and so has no code for buffers beside it.
//! * *It writes its result once*, where the caller wants it. A copy of bytes that were written a
//!   moment ago stalls the processor.

use super::Appender;
use crate::commit_log::{QueueState, check_topic};
use crate::options::{FlushMode, StoreOptions, WhenFull};
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::offset::AppendResult;

/// Whether an append to such a store needs no look at the size of the log, and is done as soon as
/// its record is in the mapping.
pub(crate) fn has_fast_path(options: &StoreOptions) -> bool {
    options.flush_mode == FlushMode::Async
        && !options.transient_store_pool_enable
        && !options.wake_flush_when_append
        && options.when_full != WhenFull::Refuse
}

impl Appender {
    /// Appends a message on the fast path and calls `done`, or else calls and measures `slow_path`.
    /// `queue` is the queue of a `QueueAppender`. Without it, the message names its queue.
    #[inline(always)]
    pub(crate) fn fast_path_or<T>(
        &self,
        message: &Message<'_>,
        queue: Option<&QueueState>,
        done: impl FnOnce(AppendResult) -> T,
        slow_path: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        match self.try_fast_path(message, queue) {
            Some(Ok(appended)) => Ok(done(appended)),
            Some(Err(error)) => {
                self.count_refused(&error);
                Err(error)
            }
            None => out_of_line(|| self.timed(slow_path)),
        }
    }

    /// Returns `None` if the message must take the slow path. Then nothing was changed.
    #[inline(always)]
    fn try_fast_path(
        &self,
        message: &Message<'_>,
        queue: Option<&QueueState>,
    ) -> Option<Result<AppendResult>> {
        let needs_slow_path = !self.has_fast_path
            || self.metrics.is_sampled()
            || self.may_refuse()
            || self.commit_log.is_locked();
        if needs_slow_path {
            return None;
        }
        let calls = &self.counters.fast_path_appends;
        if let Some(queue) = queue {
            let body = self.builder.plain(message, queue.topic_name())?;
            return self.commit_log.try_write_plain(body, queue, calls);
        }
        let queue = self.by_name(message.topic, self.partitioner.known(message)?);
        let body = self.builder.plain(message, message.topic)?;
        check_topic(message.topic).ok()?;
        self.commit_log.try_write_plain(body, queue, calls)
    }
}

/// Keeps the compiler from inlining the slow path. Otherwise the values of the fast path would not
/// stay in registers.
#[inline(never)]
pub fn out_of_line<T>(slow_path: impl FnOnce() -> T) -> T {
    slow_path()
}
