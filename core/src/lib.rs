//! A durable message log inside your program: the storage engine of Apache RocketMQ as a library.
//!
//! A store is one directory, in the file format of RocketMQ 4.9 and 5.x. [`Store::open`] opens it
//! and recovers it after a crash. [`Store::append`] adds a message, [`Store::scan`] and
//! [`Store::read`] read messages without copying them, and [`Store::consumer`] delivers them to a
//! consumer group.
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
//! The durability of an acknowledged message depends on the options:
//!
//! | Store | `append` returns when the message is | It survives |
//! |---|---|---|
//! | [`FlushMode::Async`] (default) | in the page cache | a crash of the process |
//! | the same with `transient_store_pool_enable` | in a private buffer | nothing until committed |
//! | [`FlushMode::Sync`] | synced to the device | a power failure |
//! | the same with `wait_store_ok` false | in the page cache | a crash of the process |
//!
//! There are two kinds of offset. A [`PhysicalOffset`] is a byte position in the log; a
//! [`QueueOffset`] is the index of a message in its queue.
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
#[cfg_attr(not(feature = "cluster"), path = "cluster/absent.rs")]
mod cluster;
mod delivery;
mod engine;
mod files;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod indexes;
mod log;
mod opening;
mod options;
mod outbox;
mod readable;
mod replication;
mod retention;
mod runtime;
mod shared;
mod store;
mod sys;
#[cfg(test)]
mod tests;
mod types;

pub use backup::{BackupReport, backup, backup_with_progress};
#[doc(hidden)]
pub use delivery::delay::check_local_time_zone;
pub use delivery::delay::{DelayQuery, DelayedMessage, DelayedMessages, Schedule};
pub use delivery::filter::Filter;
pub use delivery::group::{
    ConsumeMode, ConsumeOrder, ConsumeStatus, Consumer, ConsumerOptions, ConsumerWait, Delivery,
    GroupProgress, JobInfo, JobPage, ListenerState, MessageListener, Polled, PushConsumer,
    PushOptions, Rate, StartFrom,
};
#[doc(hidden)]
pub use delivery::group::{ListenerLoop, OverdueCall};
pub use delivery::read::{AsyncTail, QueueBatch, ReadRequest, Tail, TimeBoundary, WaitFuture};
pub use delivery::transaction::{
    Transaction, TransactionAnswer, TransactionCheck, TransactionChecker,
};
pub use files::codec::batch::{encode_batch, encode_batch_item};
pub use files::codec::properties::{
    PROPERTY_CHECK_IMMUNITY_TIME, PROPERTY_DELAY, PROPERTY_ERROR, PROPERTY_FINISHES,
    PROPERTY_INNER_BASE, PROPERTY_INNER_NUM, PROPERTY_KEYS, PROPERTY_OUTBOX_ID,
    PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PROPERTY_RECORD_CRC, PROPERTY_RESULT,
    PROPERTY_TAGS, PROPERTY_TRANSACTION_CHECK_TIMES, PROPERTY_UNIQUE_KEY, PROPERTY_WAIT,
};
#[doc(hidden)]
pub use files::codec::{CopiedRecord, content_of};
pub use files::codec::{PropertyIter, QueueKind, RecordView};
#[doc(hidden)]
pub use files::mapped::Place;
pub use files::mapped::{MAX_SEGMENT_SIZE_BYTES, MIN_SEGMENT_SIZE_BYTES};
pub use files::state::{ConsumerOffsets, DelayOffsets, TopicConfig, Topics};
pub use log::checkpoint::StoreCheckpoint;
pub use log::commit_log::recover::RecoveryReport;
pub use log::commit_log::{Batch, Entries, LogEntry, LogFile, LogReader, MessageView, Scan};
pub use log::flush::{Completion, CompletionSink};
pub use log::writer::{ANY_QUEUE, AppendFuture, Pending};
#[doc(hidden)]
pub use opening::Condition;
pub use options::{
    AppendLockKind, DamagePolicy, FlushMode, Preset, RetentionRule, Role, Secret, StoreOptions,
};
#[doc(hidden)]
pub use options::{OptionInfo, PropertiesFile, parse_duration};
pub use outbox::{Dialect, Outbox, Relay, Row, SqlValue, Statement};
pub use readable::{ReadableStore, StoreReader};
#[doc(hidden)]
pub use replication::{BrokerSettings, HiddenProgress, attach_slave, broker_settings};
pub use replication::{ReplicationPeer, ReplicationStatus};
pub use retention::RemovedFiles;
pub use runtime::error::{Error, Result};
pub use runtime::metrics::{Histogram, Metrics, OutboxMetrics};
pub use runtime::progress::RecoveryProgress;
#[doc(hidden)]
pub use store::{Following, MessageCheck, StoreHandle, StoreHandle as Opened};
pub use store::{QueueAppender, Store};
#[doc(hidden)]
pub use sys::{Event, Origin, path_from_bytes};
pub use types::jobs::{Backlog, GroupBacklog, JobError, JobSet, JobState, SeriesInfo, WorkerInfo};
pub use types::message::{Due, EncodedBatch, Message};
pub use types::offset::{AppendResult, PhysicalOffset, QueueOffset, decode_offset_message_id};
pub use types::stats::{APPEND_LATENCY_BOUNDS_MS, StoreStats, TopicStats};
pub use types::status::{ReadOutcome, RecoveryPhase, Status};
