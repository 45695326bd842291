//! What a kind of store must do. [`Store`](crate::Store) documents the operations, and passes each
//! one to its [`Backend`].
//!
//! There are no default methods: a backend implements an operation, or refuses it by name. The
//! interface has a trait for each area, and each backend has a file of that name.

mod outbox_row;
mod sent_row;
mod submission;
mod warnings;

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::internals::{Appends, Caller};
use cairnlog_log::{CompletionSink, Pending, RecoveryReport, RemovedFiles};

#[cfg(feature = "cluster")]
pub(crate) use outbox_row::topic_priorities_of;
pub(crate) use outbox_row::{OutboxRow, Relayed, RowJob, encode_options, is_of_row};
pub(crate) use sent_row::{Progress, SentRow};
pub(crate) use submission::Submission;
pub(crate) use warnings::WarningLimit;

use crate::delivery::delay::{DelayQuery, DelayedMessages, Recurrence};
use crate::delivery::group::{Consumer, ConsumerOptions, GroupProgress, JobInfo, JobPage};
use crate::delivery::read::WaitFuture;
use crate::delivery::transaction::{Transaction, TransactionChecker};
use crate::job_types::jobs::{GroupBacklog, JobChange, JobQuery, JobState, SeriesInfo, WorkerInfo};
use crate::options::{Preset, Role};
use crate::readable::ReadableStore;
use crate::replication::{BrokerSettings, ReplicationStatus};
use crate::runtime::error::{Error, Result};
use crate::runtime::metrics::Metrics;
use crate::runtime::watermark::Watermark;
use crate::types::message::Message;
use crate::types::offset::{AppendResult, PhysicalOffset, QueueOffset};
use crate::types::stats::StoreStats;

/// An open store of any kind.
pub(crate) trait Backend:
    Appending
    + Waiting
    + Consuming
    + Scheduling
    + Controlling
    + Listing
    + Results
    + Steering
    + Transacting
    + Relaying
    + Maintaining
    + Debug
    + Send
    + Sync
{
    fn readable(&self) -> &ReadableStore;
    fn recovery_report(&self) -> &RecoveryReport;
    /// Whether this process writes the files at present.
    fn is_written_here(&self) -> bool;
    /// Whether an append here waits for a sync or for slaves, unless its message says no.
    fn appends_wait(&self) -> bool;
    fn failure(&self) -> Option<Error>;
    fn stats(&self) -> StoreStats;
    fn metrics(&self) -> Metrics;
    /// Ends the polls of this store's consumers, and waits at most `grace` for its listeners.
    fn finish_listeners(&self, grace: Duration);
    fn close(&self, grace: Duration) -> Result<()>;
}

pub(crate) trait Appending {
    /// Stores messages up to the first that fails, and adds their positions to `results`. Returns
    /// the wait that is left until they are acknowledged, and the first error.
    fn append(
        &self,
        appends: Appends<'_>,
        caller: Caller,
        results: &mut Vec<AppendResult>,
    ) -> (Pending, Result<()>);
    /// Stores a message, and reports its acknowledgement to `sink`.
    fn submit(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult>;
    fn next_queue_offset(&self, topic: &str, queue_id: i32) -> QueueOffset;
    fn create_topic(&self, topic: &str, queue_count: u32) -> Result<()>;
    fn create_priority_topic(&self, topic: &str, priorities: u32) -> Result<()>;
}

/// Waits until messages are durable, or in their queues.
pub(crate) trait Waiting {
    fn positions(&self) -> Positions;
    fn begin_flush(&self, caller: Caller) -> Result<Pending>;
    fn wait_durable(&self, end: PhysicalOffset, timeout: Duration) -> Result<()>;
    fn begin_wait_durable(&self, end: PhysicalOffset, caller: Caller) -> Result<Pending>;
    fn dispatch_error(&self) -> Option<Error>;
    fn wait_dispatched(&self, end: PhysicalOffset, timeout: Duration) -> Result<bool>;
    fn wait_dispatched_async(&self, end: PhysicalOffset) -> Result<WaitFuture>;
}

pub(crate) trait Consuming {
    fn join(&self, group: &str, options: ConsumerOptions, is_listener: bool) -> Result<Consumer>;
    fn groups(&self) -> Result<Vec<String>>;
    fn group_progress(&self, group: &str) -> Result<Vec<GroupProgress>>;
    fn consumer_offset(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
    ) -> Result<Option<QueueOffset>>;
    fn commit_offset(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
    ) -> Result<()>;
    fn retry_dead_letters(&self, group: &str) -> Result<u64>;
    fn retry_dead_letter(&self, group: &str, id: &str) -> Result<bool>;
    fn delete_dead_letter(&self, group: &str, id: &str) -> Result<bool>;
    /// `None` stands for all groups, or for all topics.
    fn backlogs(&self, group: Option<&str>, topic: Option<&str>) -> Result<Vec<GroupBacklog>>;
    fn delete_group(&self, group: &str) -> Result<bool>;
    fn persist_offsets(&self) -> Result<()>;
}

/// Messages that wait for their time.
pub(crate) trait Scheduling {
    fn delays(&self, query: &DelayQuery<'_>) -> Result<DelayedMessages>;
    fn cancel(&self, topic: &str, key: &str) -> Result<u64>;
    fn every(
        &self,
        recurrence: &Recurrence,
        key: &str,
        message: &Message<'_>,
    ) -> Result<AppendResult>;
}

/// Finds and revokes jobs in any state.
pub(crate) trait Controlling {
    fn job_state(&self, group: &str, id: &str) -> Result<JobState>;
    fn cancel_ready(&self, topic: &str, key: &str) -> Result<u64>;
    fn cancel_job(&self, id: &str) -> Result<bool>;
    fn purge_topic(&self, topic: &str) -> Result<()>;
    fn delete_topic(&self, topic: &str) -> Result<bool>;
}

/// Shows jobs, series and workers.
pub(crate) trait Listing {
    fn job_page(&self, jobs: JobQuery<'_>, cursor: Option<&str>, limit: u32) -> Result<JobPage>;
    fn job(&self, group: &str, id: &str) -> Result<Option<JobInfo>>;
    fn series(&self, topic: Option<&str>) -> Result<Vec<SeriesInfo>>;
    fn workers(&self, group: &str) -> Result<Vec<WorkerInfo>>;
}

/// Finds the results of jobs.
pub(crate) trait Results {
    /// Fails if the job will have no result. `timeout` limits the wait for a stalled leader.
    fn look_up_result(&self, group: &str, id: &str, timeout: Duration) -> Result<ResultLookup>;
    /// Returns a mark that passes 0 when an [unfinished job](ResultLookup) may have ended.
    fn watch_job(&self, job: u64) -> Result<Arc<Watermark>>;
}

#[derive(Debug)]
pub(crate) enum ResultLookup {
    /// The job is finished, with this result or without any.
    Finished(Option<Vec<u8>>),
    Unfinished {
        /// The physical offset in its id.
        job: u64,
        /// When it may have ended without an event, as by its TTL.
        look_again_in: Duration,
    },
}

/// Changes when a group gets jobs, and whether it does.
pub(crate) trait Steering {
    fn pause(&self, group: &str, topic: Option<&str>) -> Result<()>;
    fn resume(&self, group: &str, topic: Option<&str>) -> Result<()>;
    fn run_now(&self, group: &str, id: &str) -> Result<bool>;
    fn run_series_now(&self, topic: &str, key: &str) -> Result<bool>;
    fn skip_run(&self, id: &str) -> Result<bool>;
    /// With `before`, only the jobs that were there when the log ended at this physical offset.
    fn retry_jobs(&self, jobs: JobQuery<'_>, before: Option<u64>) -> Result<u64>;
    fn delete_jobs(&self, jobs: JobQuery<'_>, before: Option<u64>) -> Result<u64>;
    fn cancel_jobs(&self, jobs: JobQuery<'_>, before: Option<u64>) -> Result<u64>;
    /// What one of these three would return. It fails for the same arguments, and changes nothing.
    fn count_changes(&self, jobs: JobQuery<'_>, change: JobChange, before: u64) -> Result<u64>;
    fn forget_filter(&self, group: &str, topic: &str, filter: &str) -> Result<bool>;
    fn unsubscribe(&self, group: &str, topic: &str) -> Result<bool>;
}

pub(crate) trait Transacting {
    fn begin_transaction(&self, message: &Message<'_>) -> Result<Transaction>;
    fn commit_transaction(&self, half: PhysicalOffset) -> Result<AppendResult>;
    fn rollback_transaction(&self, half: PhysicalOffset) -> Result<()>;
    fn open_transactions(&self) -> Result<Vec<PhysicalOffset>>;
    fn set_transaction_checker(&self, checker: Arc<dyn TransactionChecker>) -> Result<()>;
}

/// Appends the rows of outboxes.
pub(crate) trait Relaying {
    /// Fails if an append would refuse the message. Returns the delay of its level in milliseconds.
    fn check_job(&self, message: &Message<'_>) -> Result<i64>;
    /// Returns the name by which this store knows a new outbox from now on.
    fn add_outbox(&self) -> Result<String>;
    /// Whether the outbox belongs to this store. This does not wait for a leader that stalls.
    fn has_outbox(&self, outbox: &str) -> Result<bool>;
    /// Whether a topic has no priorities, and the program may still create it with them.
    fn awaits_priorities(&self, topic: &str) -> Result<bool>;
    /// For a cluster: creates the topic of a row, unless it exists and has so many priorities.
    fn ensure_row_topic(&self, _topic: &str, _priorities: Option<u32>) -> Result<()> {
        Ok(())
    }
    /// The *mark* for [`Relaying::append_rows`]. Fails if the outbox belongs to another store.
    fn outbox_mark(&self, outbox: &str) -> Result<u64>;
    /// For a directory: appends the rows that are new, and makes them durable. The caller has read
    /// them after it got the mark. If that is too old, this appends nothing.
    fn append_rows(&self, outbox: &str, mark: u64, rows: Vec<OutboxRow<'_>>) -> Result<Relayed>;
    /// For a cluster: begins to append the rows, and does not wait for a broker. Each row records
    /// its progress. None goes to the brokers with the names in `barred`.
    fn send_rows(&self, rows: &[(OutboxRow<'_>, Arc<SentRow>)], barred: &[String]) -> Result<()>;
    /// Lets the store forget the rows that are done, because the caller has deleted them.
    fn confirm_rows(&self, outbox: &str, relayed: Relayed) -> Result<()>;
}

/// Retention and replication.
pub(crate) trait Maintaining {
    fn preset(&self) -> Preset;
    fn remove_expired(&self) -> Result<RemovedFiles>;
    fn remove_consumed(&self) -> Result<RemovedFiles>;
    fn remove_before(&self, offset: PhysicalOffset) -> Result<RemovedFiles>;
    fn replication_status(&self) -> ReplicationStatus;
    fn promote_to(&self, role: Role) -> Result<()>;
    fn settings_for_broker(&self) -> Result<BrokerSettings>;
}

/// How far the log is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Positions {
    /// Everything before this survives a crash of the process.
    pub(crate) end: PhysicalOffset,
    pub(crate) durable: PhysicalOffset,
    /// Everything before this is in the queues and in the key index. In a store without queues,
    /// the beginning of the log.
    pub(crate) dispatched: PhysicalOffset,
}
