//! A durable message log inside your program: the storage engine of Apache RocketMQ as a library.
//!
//! A store is one directory, in the file format of RocketMQ 4.9 and 5.x. [`Store::open`] opens it
//! and recovers it after a crash. [`Store::append`] adds a message, [`Store::scan`] and
//! [`Store::read`] read messages without copying them, and [`Store::consumer`] hands them out to a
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
//! What an acknowledged message survives:
//!
//! | Store | `append` returns when the message is | It survives |
//! |---|---|---|
//! | [`FlushMode::Async`] (default) | in the page cache | a crash of the process |
//! | the same with `transient_store_pool_enable` | in a private buffer | nothing until committed |
//! | [`FlushMode::Sync`] | synced to the device | a power cut |
//! | the same with `wait_store_ok` false | in the page cache | a crash of the process |
//!
//! There are two kinds of offset. A [`PhysicalOffset`] is a byte position in the log; a
//! [`QueueOffset`] is the index of a message in its queue.
#![deny(unsafe_code)]

mod backup;
mod checkpoint;
mod clock;
mod codec;
mod commit_log;
mod consume_queue;
mod delay;
mod delay_levels;
mod dispatch;
mod error;
mod fence;
mod filter;
mod flush;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod group;
mod index;
mod lock;
mod mapped;
mod message;
mod metrics;
mod names;
mod offset;
mod opened;
mod opening;
mod options;
mod paths;
mod progress;
mod read;
mod readable;
mod replica_acks;
mod replication;
mod retention;
mod service;
mod sharing;
mod state;
mod stats;
mod status;
mod store;
mod sync;
mod sys;
#[cfg(test)]
mod tests;
mod transaction;
mod watermark;
mod writer;

pub use backup::{BackupReport, backup, backup_with_progress};
pub use checkpoint::StoreCheckpoint;
#[doc(hidden)]
pub use codec::CopiedRecord;
pub use codec::batch::{encode_batch, encode_batch_item};
pub use codec::properties::{
    PROPERTY_CHECK_IMMUNITY_TIME, PROPERTY_DELAY, PROPERTY_ERROR, PROPERTY_INNER_BASE,
    PROPERTY_INNER_NUM, PROPERTY_KEYS, PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC,
    PROPERTY_RECORD_CRC, PROPERTY_TAGS, PROPERTY_TRANSACTION_CHECK_TIMES, PROPERTY_UNIQUE_KEY,
    PROPERTY_WAIT,
};
pub use codec::{PropertyIter, QueueKind, RecordView};
pub use commit_log::recover::RecoveryReport;
pub use commit_log::{Batch, Entries, LogEntry, LogFile, LogReader, MessageView, Scan};
pub use delay::{DelayQuery, DelayedMessage, DelayedMessages, Schedule};
pub use error::{Error, Result};
pub use filter::Filter;
pub use flush::{Completion, CompletionSink};
pub use group::{
    ConsumeMode, ConsumeOrder, ConsumeStatus, Consumer, ConsumerOptions, ConsumerWait, Delivery,
    GroupProgress, MessageListener, Polled, PushConsumer, PushOptions, StartFrom,
};
pub use mapped::{MAX_SEGMENT_SIZE_BYTES, MIN_SEGMENT_SIZE_BYTES};
pub use message::{Due, EncodedBatch, Message};
pub use metrics::{Histogram, Metrics};
pub use offset::{AppendResult, PhysicalOffset, QueueOffset, decode_offset_message_id};
#[doc(hidden)]
pub use opened::{Following, Opened};
#[doc(hidden)]
pub use opening::Condition;
pub use options::{AppendLockKind, DamagePolicy, FlushMode, Role, StoreOptions};
#[doc(hidden)]
pub use options::{OptionInfo, parse_duration};
pub use progress::RecoveryProgress;
pub use read::{AsyncTail, QueueBatch, ReadRequest, Tail, TimeBoundary, WaitFuture};
pub use readable::{ReadableStore, StoreReader};
#[doc(hidden)]
pub use replication::{BrokerSettings, attach_slave, broker_settings};
pub use replication::{ReplicationPeer, ReplicationStatus};
pub use retention::RemovedFiles;
pub use state::{ConsumerOffsets, DelayOffsets, TopicConfig, Topics};
pub use stats::{APPEND_LATENCY_BOUNDS_MS, StoreStats, TopicStats};
pub use status::{ReadOutcome, RecoveryPhase, Status};
pub use store::{QueueAppender, Store};
pub use transaction::{Transaction, TransactionAnswer, TransactionCheck, TransactionChecker};
pub use writer::{ANY_QUEUE, AppendFuture, Pending};
