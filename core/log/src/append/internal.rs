//! Appends of records that the engine builds: control records, results, transactions, and the
//! copies of jobs that are due, have failed or must leave an old file.
//!
//! Such an append checks its [`Limits`], lends the engine a [`RecordWriter`], and ends as its
//! [`Finish`] says. The engine cannot make a `RecordWriter`, so it writes nothing unchecked.

use std::slice;

use super::Appender;
use crate::commit_log::{LockedLog, Publish, QueueByName, RecordBuilder, TopicTable};
use crate::files::codec::record::NewRecord;
use crate::runtime::error::Result;
use crate::types::message::{EncodedBatch, Message};
use crate::types::offset::AppendResult;

/// The limits of an internal append. Each append also fails if the log is closed or fenced.
#[derive(Debug, Clone, Copy)]
pub enum Limits<'m> {
    /// All limits of a program's append: the size of the message and of the log, the disk usage,
    /// and enough slaves. Only here does the builder take messages as new.
    OfNewMessage(&'m Message<'m>),
    /// A record with a body of so many bytes brings a job nearer to its end. It can use the room
    /// that new messages must leave, but not the room of retention.
    OfOutcome(u64),
    /// The same for many records with so many bytes together.
    OfOutcomes(u64),
    /// The records keep or end what the store has accepted. They can use all room on the disk.
    None,
}

/// How an internal append ends.
#[derive(Debug, Clone, Copy)]
pub enum Finish<'m> {
    /// Like an append that waits for no sync. It commits also after a failure, because some records
    /// can be written by then.
    Commit,
    /// Like the append of this message, which can wait for a sync and for slaves. If there are too
    /// few of them, nothing is written.
    Acknowledge(&'m Message<'m>),
    /// The records can stay in a buffer, because the caller then waits for their sync. This is
    /// for a caller that holds a lock, or that wants one sync for many appends.
    CallerWaits,
}

/// Writes the records of an append that has passed its checks. The caller of each method has
/// checked the topic and the queue id.
#[derive(Debug)]
pub struct RecordWriter<'a> {
    pub(super) appender: &'a Appender,
    pub(super) builder: &'a RecordBuilder,
}

/// The append lock, for [`RecordWriter::with_append_lock`].
pub struct HeldAppendLock<'l> {
    locked: LockedLog<'l>,
    topics: &'l TopicTable,
}

impl Appender {
    /// Checks the limits of an internal append.
    pub(crate) fn begin_internal(
        &self,
        limits: Limits<'_>,
        finish: Finish<'_>,
    ) -> Result<RecordWriter<'_>> {
        if let Limits::OfNewMessage(message) = limits {
            self.check_appendable(message)?;
            return Ok(RecordWriter { appender: self, builder: &self.builder });
        }
        match finish {
            Finish::Acknowledge(message) => self.check_writable(message)?,
            Finish::Commit | Finish::CallerWaits => self.check()?,
        }
        match limits {
            Limits::OfOutcome(bytes) => self.space.check_outcome(bytes)?,
            Limits::OfOutcomes(bytes) => self.space.check_outcomes(bytes)?,
            Limits::OfNewMessage(_) | Limits::None => {}
        }
        Ok(RecordWriter { appender: self, builder: &self.reappend_builder })
    }

    /// Ends an internal append, whose last write had this result.
    pub(crate) fn finish_internal(
        &self,
        finish: Finish<'_>,
        written: Result<AppendResult>,
    ) -> Result<AppendResult> {
        match finish {
            Finish::Commit => {
                let committed = self.after_async_append();
                let appended = written?;
                committed.map(|()| appended)
            }
            Finish::Acknowledge(message) => self.acknowledge_now(written?, message),
            Finish::CallerWaits => written,
        }
    }
}

impl RecordWriter<'_> {
    /// The builder with the limits of this append.
    #[inline]
    pub fn builder(&self) -> &RecordBuilder {
        self.builder
    }

    /// Writes a message as it is, and ignores its delay.
    #[inline]
    pub fn write_message(
        &self,
        message: &Message<'_>,
        topic: &str,
        queue_id: i32,
    ) -> Result<AppendResult> {
        self.appender.write_now(self.builder, message, topic, queue_id)
    }

    /// Writes a record that the caller has built.
    #[inline]
    pub fn write_record(
        &self,
        record: &NewRecord<'_>,
        topic: &str,
        queue_id: i32,
    ) -> Result<AppendResult> {
        self.appender.write_records(slice::from_ref(record), topic, queue_id, 1)
    }

    /// Writes a batch as one record, with all its properties.
    pub fn write_inner_batch(
        &self,
        batch: &EncodedBatch<'_>,
        topic: &str,
        queue_id: i32,
    ) -> Result<AppendResult> {
        self.appender.write_as_inner_batch(self.builder, batch, topic, queue_id)
    }

    /// Calls `work` while no other thread appends. Then publishes what it has written, also if it
    /// fails.
    #[inline]
    pub fn with_append_lock<T>(
        &self,
        work: impl FnOnce(&mut HeldAppendLock<'_>) -> Result<T>,
    ) -> Result<T> {
        let locked = self.appender.commit_log.lock()?;
        let mut lock = HeldAppendLock { locked, topics: &self.appender.topics };
        let outcome = work(&mut lock);
        lock.locked.publish();
        outcome
    }
}

impl HeldAppendLock<'_> {
    /// Writes a record that the caller has built.
    #[inline]
    pub fn write(
        &mut self,
        record: &NewRecord<'_>,
        topic: &str,
        queue_id: i32,
    ) -> Result<AppendResult> {
        let queue = QueueByName { topics: self.topics, topic, queue_id };
        self.locked.find_queue_and_write(slice::from_ref(record), queue, 1, Publish::Later)
    }
}
