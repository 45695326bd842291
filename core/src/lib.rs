//! A durable message log inside your program: the storage engine of Apache RocketMQ as a library.
//!
//! A store is one directory, in the file format of RocketMQ 4.9 and 5.x. [`Store::open`] opens it
//! and recovers it after a crash. [`Store::append`] adds a message, [`ReadableStore::scan`] and
//! [`ReadableStore::read`] read messages without copying them, and [`Store::consumer`] delivers
//! them to a consumer group.
//!
//! ```
//! use cairnlog::{FlushMode, Message, PhysicalOffset, Store, StoreOptions};
//!
//! # let directory = tempfile::tempdir()?;
//! # let path = directory.path();
//! let mut options = StoreOptions::default();
//! options.flush_mode = FlushMode::Sync;
//! # options.segment_size_bytes = 1 << 20;
//! let store = Store::open(path, &options)?;
//! let placed = store.append(&Message::new("orders", b"20 pears").tag("new"))?;
//! assert_eq!(store.read_at(placed.physical_offset)?.body(), b"20 pears");
//! for message in store.scan(PhysicalOffset::new(0))? {
//!     println!("{}", String::from_utf8_lossy(message?.body()));
//! }
//! store.close()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! By default, an append that has returned survives a crash of the process. After [`Store::flush`],
//! or with [`FlushMode::Sync`], it also survives a power failure. The manual's page "Concepts" has
//! the exact guarantees. For a job queue, set the option `preset` to [`Preset::Jobs`].
//!
//! There are two kinds of offset. A [`PhysicalOffset`] is a byte position in the log; a
//! [`QueueOffset`] is the index of a message in its queue.
//!
//! # Lifetimes
//!
//! A [`Message`] borrows its topic, body and keys until the append call returns, also for
//! [`Store::append_async`].
//!
//! A [`MessageView`] shows the bytes of a message in the mapped log file. It has no lifetime: you
//! can keep it, and send it to another thread, also after the store was closed or retention removed
//! the file. The file keeps its disk space until the last view is dropped. To keep a message for
//! long, copy its body.
//!
//! # Threads and closing
//!
//! [`Store`], [`StoreReader`] and [`Consumer`] are `Send` and `Sync`, and need no lock around them.
//!
//! Call [`Store::close`] at the end. Dropping the store closes it, too, but only logs failures.
//! After that, calls of its consumers, its transactions and each [`QueueAppender`] fail with
//! [`Status::StoreClosed`]. [`std::process::exit`], and a signal that ends the process, drop
//! nothing.
//!
//! # Async tasks
//!
//! Futures and streams work with every runtime, and a waiting task costs no thread. All other calls
//! that wait block their thread. In a task, run them with `spawn_blocking` or its like.
//!
//! | Call | Waits until |
//! |---|---|
//! | [`Store::append_async`], [`Store::begin_append`] | the message is as safe as after `append` |
//! | [`Store::begin_flush`] | all messages so far are durable |
//! | [`Store::wait_durable_async`] | all messages up to a physical offset are durable |
//! | [`Store::wait_dispatched_async`] | all messages up to a physical offset are in their queues |
//! | [`ReadableStore::wait_message_async`] | a queue has a message |
//! | [`ReadableStore::wait_readable_async`] | the log has a message at a physical offset |
//! | [`Store::tail_async`] | a queue has its next message; the stream ends when the store closes |
//!
//! The message of an append is in the log when the call returns. If you drop the [`Pending`] or the
//! [`AppendFuture`], you do not learn whether its sync failed. A thread can wait for both, too.
//!
//! [`Consumer::poll_async`] returns messages, or a future that ends when there may be some. Poll
//! again then, and also at the time that [`ConsumerWait::due`] returns. [`Store::poll_result`]
//! waits for the result of a job in the same way.
//!
//! # Later versions
//!
//! Later versions can add options, statuses and outcomes. So that your program still compiles:
//!
//! - Begin with `StoreOptions::default()` or [`ConsumerOptions::of_topic`], and set fields. A
//!   struct literal does not compile.
//! - Begin with [`Message::new`] and `PushOptions::default()`.
//! - Give each `match` on a [`Status`] or a [`ReadOutcome`] an arm for `_`.
#![deny(unsafe_code)]
#![cfg_attr(
    not(feature = "cluster"),
    allow(
        dead_code,
        unused_imports,
        reason = "the lower layers have parts that only a cluster uses"
    )
)]

mod backend;
mod backup;
#[doc(hidden)]
pub mod bindings;
#[cfg_attr(not(feature = "cluster"), path = "cluster/absent.rs")]
mod cluster;
mod delivery;
mod engine;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod indexes;
mod job_types;
mod jobs;
mod log_reader;
mod opening;
mod outbox;
mod protocol;
mod readable;
mod replication;
mod retention;
mod shared;
mod state;
mod store;
#[cfg(test)]
mod tests;
mod writer;

// The tools that both crates share, which the modules above name like their own.
use cairnlog_log::{collections, files, filter, options, runtime, sys, types};

pub use backup::{BackupReport, backup, backup_with_progress};
pub use cairnlog_log::internals::{Entries, LogEntry};
pub use cairnlog_log::{
    ANY_QUEUE, AppendFuture, Batch, Bookmark, Completion, CompletionSink, FollowerInfo,
    MessageView, OnDamage, Pending, RecoveryReport, RemovedFiles, Scan, ScanOptions,
    StoreCheckpoint, encode_batch, encode_batch_item,
};
pub use delivery::delay::{DelayQuery, DelayedMessage, DelayedMessages, Schedule};
pub use delivery::group::{
    ConsumeMode, ConsumeOrder, ConsumeStatus, Consumer, ConsumerOptions, ConsumerWait, Delivery,
    GroupProgress, JobInfo, JobPage, ListenerState, MessageListener, Polled, PushConsumer,
    PushOptions, Rate, StartFrom,
};
pub use delivery::read::{AsyncTail, QueueBatch, ReadRequest, Tail, TimeBoundary, WaitFuture};
pub use delivery::transaction::{
    Transaction, TransactionAnswer, TransactionCheck, TransactionChecker,
};
pub use files::codec::properties::{
    PROPERTY_CHECK_IMMUNITY_TIME, PROPERTY_DELAY, PROPERTY_ERROR, PROPERTY_FINISHES,
    PROPERTY_INNER_BASE, PROPERTY_INNER_NUM, PROPERTY_KEYS, PROPERTY_OUTBOX_ID, PROPERTY_PACK,
    PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PROPERTY_RECORD_CRC, PROPERTY_RESULT,
    PROPERTY_TAGS, PROPERTY_TRANSACTION_CHECK_TIMES, PROPERTY_UNIQUE_KEY, PROPERTY_WAIT,
};
pub use files::codec::{PropertyIter, QueueKind, RecordView};
pub use files::mapped::{MAX_SEGMENT_SIZE_BYTES, MIN_SEGMENT_SIZE_BYTES};
pub use filter::Filter;
pub use job_types::jobs::{
    Backlog, GroupBacklog, JobError, JobSet, JobState, SeriesInfo, WorkerInfo,
};
pub use job_types::metrics::OutboxMetrics;
pub use log_reader::{LogFile, LogReader};
pub use options::{
    AppendLockKind, DamagePolicy, FlushMode, Preset, RetentionRule, Role, Secret, StoreOptions,
    WhenFull,
};
pub use outbox::{Dialect, Outbox, Relay, Row, SqlValue, Statement};
pub use readable::{ReadableStore, StoreReader};
pub use replication::{ReplicationPeer, ReplicationStatus};
pub use runtime::error::{Error, Result};
pub use runtime::metrics::{Histogram, Metrics};
pub use runtime::progress::RecoveryProgress;
pub use state::{ConsumerOffsets, DelayOffsets, TopicConfig, Topics};
pub use store::{PolledResult, QueueAppender, ResultWait, Store};
pub use types::message::{Compression, Due, EncodedBatch, KeyRule, Message};
pub use types::offset::{AppendResult, PhysicalOffset, QueueOffset, decode_offset_message_id};
pub use types::stats::{APPEND_LATENCY_BOUNDS_MS, StoreStats, TopicStats};
pub use types::status::{ReadOutcome, RecoveryPhase, Status};
