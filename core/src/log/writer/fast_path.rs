//! The short way into the log, for a [plain](crate::files::codec::plain) message that waits for
//! nothing.
//!
//! It takes the steps of every append, and writes the same bytes. If something is unusual, it
//! changes nothing, and the message takes the usual way. `make counts` has the instructions.
//!
//! * *It reads no clock for its duration*, which saves about 100 instructions. An append that would
//!   wait for the lock or for space takes the usual way, which measures it. So does one in 16.
//! * *It counts itself under the append lock*, and so needs no atomic read-modify-write.
//! * *It knows that the record goes to the mapping*, and so has no code for buffers beside it.
//! * *It writes its result once*, where the caller wants it. A copy of bytes that were written a
//!   moment ago stalls the processor.

use super::Writer;
use crate::log::commit_log::{QueueState, check_topic};
use crate::options::{FlushMode, StoreOptions};
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::offset::AppendResult;

/// Whether an append to such a store is done as soon as its record is in the mapping.
pub(crate) fn has_fast_path(options: &StoreOptions) -> bool {
    options.flush_mode == FlushMode::Async
        && !options.transient_store_pool_enable
        && !options.wake_flush_when_append
}

impl Writer {
    /// Appends a message the short way and calls `done`, or else calls and measures `slow_path`.
    /// Without a prepared `queue`, the message names it.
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

    #[inline(always)]
    fn try_fast_path(
        &self,
        message: &Message<'_>,
        queue: Option<&QueueState>,
    ) -> Option<Result<AppendResult>> {
        let needs_slow_path = !self.has_fast_path
            || self.metrics.is_sampled()
            || self.may_refuse()
            || self.log.is_locked();
        if needs_slow_path {
            return None;
        }
        let calls = &self.counters.fast_path_appends;
        if let Some(queue) = queue {
            let body = self.builder.plain(message, queue.topic_name())?;
            return self.log.try_write_plain(body, queue, calls);
        }
        let queue = (message.topic, self.partitioner.known(message)?);
        let body = self.builder.plain(message, message.topic)?;
        check_topic(message.topic).ok()?;
        self.log.try_write_plain(body, (&*self.topics, queue), calls)
    }
}

/// Keeps the usual way out of the short one, whose values would not stay in registers beside it.
#[inline(never)]
fn out_of_line<T>(slow_path: impl FnOnce() -> T) -> T {
    slow_path()
}
