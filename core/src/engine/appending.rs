//! Appends, and the topics to which they go.

use std::sync::Arc;

use super::Engine;
use crate::append::{Caller, Pending};
use crate::backend::{Appending, Appends};
use crate::commit_log::check_topic;
use crate::delivery::group::Groups;
use crate::flush::CompletionSink;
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
        appends: Appends<'_>,
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        match appends {
            Appends::Each(messages) => self.writer.write_many(messages, results),
            _ => {
                self.writer.timed(|| self.write_one(appends)).map(|appended| results.push(appended))
            }
        }
    }

    /// Writes what has one result.
    fn write_one(&self, appends: Appends<'_>) -> Result<AppendResult> {
        let writer = &self.writer;
        match appends {
            Appends::At(message, queue_offset) => writer.write_if(message, queue_offset),
            Appends::Batch(batch, placement) => writer.write_batch(&batch, placement),
            Appends::InnerBatch(batch) => writer.write_inner_batch(&batch),
            Appends::Half(message) => {
                self.dispatching()?;
                self.transactions.write_half(message, &Arc::default())
            }
            Appends::Each(_) => Err(Error::new(Status::Internal, "these are several appends")),
        }
    }

    fn check_new_topic(&self, topic: &str, count: u32, of: &str) -> Result<&Groups> {
        self.writer.commit_log.check_open()?;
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
        let writer = &self.writer;
        let message = match &appends {
            Appends::Each(messages) => return writer.append_many(messages, results, caller),
            Appends::Batch(batch, _) | Appends::InnerBatch(batch) => &batch.shared,
            Appends::At(message, _) | Appends::Half(message) => message,
        };
        let appended = writer.timed(|| {
            let written = self.write_one(appends)?;
            results.push(written);
            match caller {
                Caller::WaitsHere => {
                    writer.acknowledge_now(written, message).map(|_| Pending::done())
                }
                Caller::WaitsLater => {
                    writer.acknowledge_later(written, message).map(|begun| begun.1)
                }
            }
        });
        appended.map_or_else(|error| (Pending::done(), Err(error)), |pending| (pending, Ok(())))
    }

    fn submit(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        self.writer.append_to_sink(message, sink, token)
    }

    fn next_queue_offset(&self, topic: &str, queue_id: i32) -> QueueOffset {
        self.writer.log.next_queue_offset(topic, queue_id)
    }

    fn create_topic(&self, topic: &str, queue_count: u32) -> Result<()> {
        let groups = self.check_new_topic(topic, queue_count, "queues")?;
        groups.create_topic(topic, queue_count)?;
        if !groups.has_priorities(topic) {
            self.writer.partitioner.set(topic.to_owned(), queue_count);
        }
        Ok(())
    }

    fn create_priority_topic(&self, topic: &str, priorities: u32) -> Result<()> {
        let groups = self.check_new_topic(topic, priorities, "priorities")?;
        groups.create_priority_topic(topic, priorities)?;
        self.writer.partitioner.end(topic);
        self.dispatching()?.dispatcher.interrupt();
        Ok(())
    }
}
