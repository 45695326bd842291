//! Appends, and the topics to which they go.

use std::sync::Arc;

use cairnlog_log::internals::{Appends, Caller, Finish, check_topic};
use cairnlog_log::{CompletionSink, Pending};

use super::Engine;
use crate::backend::{Appending, Submission};
use crate::delivery::group::Groups;
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::offset::{AppendResult, QueueOffset};
use crate::types::status::Status;

/// The most queues that a topic can be given. Each has files of its own.
const MAX_QUEUES: u32 = 1024;

impl Engine {
    /// Writes messages to the log, up to the first that fails. The caller commits or syncs them.
    pub(crate) fn write(
        &self,
        submission: Submission<'_>,
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        let log = &self.writer.log;
        match submission {
            Submission::Messages(appends) => log.write_all(appends, results),
            Submission::Half(message) => self.append_half(message, Finish::CallerWaits, results),
        }
    }

    /// Like [`Appending::append`], also for the message of a new transaction. That is always
    /// acknowledged when this returns.
    pub(crate) fn append_submission(
        &self,
        submission: Submission<'_>,
        caller: Caller,
        results: &mut Vec<AppendResult>,
    ) -> (Pending, Result<()>) {
        let log = &self.writer.log;
        match submission {
            Submission::Messages(appends) => log.append_all(appends, caller, results),
            Submission::Half(message) => {
                (Pending::done(), self.append_half(message, Finish::Acknowledge(message), results))
            }
        }
    }

    /// Adds the position of the half message to `results` if it is in the log, also if the wait for
    /// its sync fails.
    fn append_half(
        &self,
        message: &Message<'_>,
        finish: Finish<'_>,
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        let appended = self.writer.log.timed(|| {
            self.dispatching()?;
            self.transactions.append_half(message, &Arc::default(), finish)
        });
        results.extend(appended.as_ref().map_or_else(Error::appended, |half| Some(*half)));
        appended.map(drop)
    }

    fn check_new_topic(&self, topic: &str, count: u32, of: &str) -> Result<&Groups> {
        self.writer.log.check_open()?;
        let groups = self.all_groups()?;
        check_topic(topic)?;
        if !(1..=MAX_QUEUES).contains(&count) {
            let what = format!("the number of {of} is illegal");
            return Err(Error::new(Status::InvalidArgument, what)
                .expected(format!("1 to {MAX_QUEUES}"), count));
        }
        Ok(groups)
    }
}

impl Appending for Engine {
    fn append(
        &self,
        appends: Appends<'_>,
        caller: Caller,
        results: &mut Vec<AppendResult>,
    ) -> (Pending, Result<()>) {
        self.writer.log.append_all(appends, caller, results)
    }

    fn submit(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        self.writer.log.append_to_sink(message, sink, token)
    }

    fn next_queue_offset(&self, topic: &str, queue_id: i32) -> QueueOffset {
        self.writer.log.next_queue_offset(topic, queue_id)
    }

    fn create_topic(&self, topic: &str, queue_count: u32) -> Result<()> {
        let groups = self.check_new_topic(topic, queue_count, "queues")?;
        groups.create_topic(topic, queue_count)?;
        if !groups.has_priorities(topic) {
            self.writer.log.partitioner().set(topic.to_owned(), queue_count);
        }
        Ok(())
    }

    fn create_priority_topic(&self, topic: &str, priorities: u32) -> Result<()> {
        let groups = self.check_new_topic(topic, priorities, "priorities")?;
        groups.create_priority_topic(topic, priorities)?;
        self.writer.log.partitioner().end(topic);
        self.dispatching()?.dispatcher.interrupt();
        Ok(())
    }
}
