//! Appends for a client, and makes its messages as safe as it wants.

use cairnlog_log::internals::Caller;

use super::service::Service;
use crate::backend::{Submission, Waiting};
use crate::runtime::error::Result;
use crate::shared::transport::{AnswerWhen, Appended};
use crate::types::offset::AppendResult;

impl Service {
    /// Appends for a client, whose options decide how long that takes.
    pub(crate) fn append(&self, appends: Submission<'_>, when: AnswerWhen) -> Appended {
        let mut results = Vec::new();
        let written = self.engine.write(appends, &mut results);
        let safe = AppendResult::latest(&results).map_or(Ok(()), |last| self.make_safe(last, when));
        Appended { end: self.engine.positions().end.get(), results, error: written.and(safe).err() }
    }

    /// Waits until the log is as safe as a client wants, up to the end of this append.
    pub(super) fn make_safe(&self, last: AppendResult, when: AnswerWhen) -> Result<()> {
        let writer = &self.engine.writer;
        match when {
            AnswerWhen::Stored => {
                // A private buffer of this process is not safe enough.
                self.engine.commit_appends();
                writer.log.after_async_append()
            }
            AnswerWhen::Durable if writer.log.syncs_appends() => {
                writer.log.pending_append(last, Caller::WaitsHere).wait()
            }
            AnswerWhen::Durable => self.engine.flush(),
        }
    }
}
