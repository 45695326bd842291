//! The commit log of Apache RocketMQ as a library: append, flush, recover and scan.
//!
//! This crate is all that a program needs for a durable log. The crate `cairnlog` is built on its
//! [`Log`], and adds queues, consumer groups, jobs, retention, sharing and replication.
//!
//! ```
//! use cairnlog_log::{Log, Message, StoreOptions};
//!
//! # let directory = tempfile::tempdir()?;
//! # let path = directory.path();
//! let log = Log::open(path, &StoreOptions::default())?;
//! log.append(&Message::new("orders", b"20 pears"))?; // survives a crash of the process
//! log.flush()?; // survives a power failure
//! for message in log.scan(log.min_offset())? {
//!     assert_eq!(message?.body(), b"20 pears");
//! }
//! log.close()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # The files
//!
//! A *store* is one directory. Its log is a sequence of *records*, one for each message, in files
//! of one size in `commitlog/`. A *physical offset* is a byte position in that sequence. After the
//! last record there are only zeros. Each message also has a *queue offset*, which counts the
//! messages of its topic and queue id. Three physical offsets follow each other:
//!
//! | Before this offset | the records are | and survive |
//! |---|---|---|
//! | *published* | complete, perhaps only in a buffer | nothing yet |
//! | *committed* | in the page cache, where readers see them | a crash of the process |
//! | *durable* | on the device | a power failure |
//!
//! The file `abort` exists until the store is closed, and `checkpoint` has a recent durable offset.
//!
//! # The way of an append
//!
//! ```text
//! Log::append                      log/appends.rs
//!   Appender::append               append/mod.rs               refuses, or chooses the queue
//!     RecordBuilder                commit_log/build_record.rs  checks; computes size and CRC
//!     CommitLog::lock              commit_log/append.rs        one append at a time
//!       LockedLog::write                                       takes the offsets; encodes
//!       MappedFileQueue::publish   files/mapped/queue.rs       moves `published`
//!     Appender::acknowledge_now    append/acknowledge.rs       with flush_mode=sync, flushes
//! ```
//!
//! # The way of a flush
//!
//! ```text
//! Log::flush                       log/mod.rs
//!   Pending::of_flush              append/pending.rs           done if all is durable
//!     FlushRuns::request           flush/runs.rs               joins the group of the next run
//!   FlushRuns::run_locked                                      on this thread, or the service's
//!     FlushGroups::take            flush/group.rs              later callers get the next group
//!     MappedFileQueue::commit      files/mapped/queue.rs       writes buffers; moves `committed`
//!     MappedFileQueue::flush                                   syncs; moves `durable`
//!     FlushGroup::complete         flush/group.rs              wakes the callers
//! ```
//!
//! # Why a flushed message survives a power failure
//!
//! 1. *Its file can be found.* An opening syncs each new directory into its parent (`opening`). A
//!    log file and its name are synced before it gets a record (`files/allocate`).
//! 2. *The sync covers it.* A run closes its group first, and then commits and syncs all that is
//!    published. So it began after the appends of all its callers.
//! 3. *No failure is hidden.* After a failed sync, the kernel can drop the data, and let the next
//!    sync succeed. So the first failure *fences* the log: all later writes and flushes fail
//!    (`runtime/fence.rs`).
//! 4. *Nothing overwrites it.* Appends, and the zeros that speed up syncs (`flush/zeros.rs`), go
//!    only after the end of the log. The device must write each sector completely or not at all.
//! 5. *Recovery keeps it.* It reads up to the first record that is not intact, and cuts only there
//!    (`commit_log/recover.rs`). A sync covers all earlier records, so none of those is torn. The
//!    checkpoint may lag: it never ends the log, and only tells damage from an unfinished write.
//!
//! # RocketMQ's classes
//!
//! | Class | Here |
//! |---|---|
//! | `DefaultMessageStore` | [`Log`], in `log/` and `opening/` |
//! | `CommitLog` | `commit_log/append.rs`, `commit_log/recover.rs` |
//! | `MessageExtEncoder`, `MessageDecoder` | `files/codec/record.rs` |
//! | `PutMessageLock` | `commit_log/append_lock.rs` |
//! | `QueueOffsetOperator` | `commit_log/topics.rs` |
//! | `MappedFile` | `files/mapped/mapped_file.rs` |
//! | `MappedFileQueue` | `files/mapped/queue.rs` |
//! | `AllocateMappedFileService` | `files/allocate/mod.rs` |
//! | `TransientStorePool` | `files/mapped/transient_pool.rs` |
//! | `GroupCommitService` | `flush/group_commit.rs` |
//! | `FlushRealTimeService` | `flush/flush_real_time.rs` |
//! | `CommitRealTimeService` | `flush/commit_real_time.rs` |
//! | `StoreCheckpoint` | `checkpoint/mod.rs` |
//! | `MessageStoreConfig` | [`StoreOptions`], in `options/mod.rs` |
//! | `ServiceThread` | `runtime/service.rs` |
#![deny(unsafe_code)]
#![allow(
    clippy::len_without_is_empty,
    clippy::new_without_default,
    reason = "the hidden modules have only what the engine uses"
)]

// The engine is built on these modules. They are hidden, because any version can change them.
#[doc(hidden)]
pub mod append;
#[doc(hidden)]
pub mod checkpoint;
#[doc(hidden)]
pub mod collections;
#[doc(hidden)]
pub mod commit_log;
#[doc(hidden)]
pub mod files;
#[doc(hidden)]
pub mod filter;
#[doc(hidden)]
pub mod flush;
#[doc(hidden)]
pub mod log;
#[doc(hidden)]
pub mod opening;
#[doc(hidden)]
pub mod options;
#[doc(hidden)]
pub mod read;
#[doc(hidden)]
pub mod removal;
#[doc(hidden)]
pub mod runtime;
#[doc(hidden)]
pub mod sys;
#[doc(hidden)]
pub mod types;

pub use append::{ANY_QUEUE, AppendFuture, Pending, QueueAppender};
pub use checkpoint::StoreCheckpoint;
pub use commit_log::recover::RecoveryReport;
pub use commit_log::{Batch, MessageView, Scan};
pub use files::codec::batch::{encode_batch, encode_batch_item};
pub use files::codec::properties::{
    PROPERTY_CHECK_IMMUNITY_TIME, PROPERTY_DELAY, PROPERTY_ERROR, PROPERTY_FINISHES,
    PROPERTY_INNER_BASE, PROPERTY_INNER_NUM, PROPERTY_KEYS, PROPERTY_OUTBOX_ID,
    PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PROPERTY_RECORD_CRC, PROPERTY_RESULT,
    PROPERTY_TAGS, PROPERTY_TRANSACTION_CHECK_TIMES, PROPERTY_UNIQUE_KEY, PROPERTY_WAIT,
};
#[doc(hidden)]
pub use files::codec::{CopiedRecord, content_of, properties::table::is_changed_by_delivery};
pub use files::codec::{PropertyIter, QueueKind, RecordView};
#[doc(hidden)]
pub use files::mapped::Place;
pub use files::mapped::{MAX_SEGMENT_SIZE_BYTES, MIN_SEGMENT_SIZE_BYTES};
pub use filter::Filter;
pub use flush::{Completion, CompletionSink};
pub use log::Log;
pub use options::{
    AppendLockKind, DamagePolicy, FlushMode, Preset, RetentionRule, Role, Secret, StoreOptions,
    WhenFull,
};
#[doc(hidden)]
pub use options::{OptionInfo, PropertiesFile, parse_duration};
pub use read::{ReadOnlyLog, ReadableLog};
pub use removal::RemovedFiles;
pub use runtime::error::{Error, Result};
#[doc(hidden)]
pub use runtime::metrics::JobsInMinute;
pub use runtime::metrics::{Histogram, Metrics};
pub use runtime::progress::RecoveryProgress;
#[doc(hidden)]
pub use sys::{Event, Origin, path_from_bytes};
pub use types::message::{Due, EncodedBatch, Message};
pub use types::offset::{AppendResult, PhysicalOffset, QueueOffset, decode_offset_message_id};
pub use types::stats::{APPEND_LATENCY_BOUNDS_MS, StoreStats, TopicStats};
pub use types::status::{ReadOutcome, RecoveryPhase, Status};
