//! The commit log of Apache RocketMQ as a library: append, flush, recover and scan.
//!
//! This crate is all that a program needs for a durable log. The crate `cairnlog` is built on its
//! [`Log`], and adds queues, consumer groups, jobs, retention, sharing and replication.
//!
//! ```
//! use cairnlog_log::{Log, Message, ScanOptions, StoreOptions};
//!
//! # let directory = tempfile::tempdir()?;
//! # let path = directory.path();
//! let log = Log::open(path, &StoreOptions::default())?;
//! log.append(&Message::new("orders", b"20 pears"))?; // survives a crash of the process
//! log.flush()?; // survives a power failure
//! for message in log.scan_with(&ScanOptions::new())? {
//!     assert_eq!(message?.body(), b"20 pears");
//! }
//! log.close()?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # The files
//!
//! A *store* is one directory. Its log is a sequence of *records*, one for each message, in files
//! of one size in `commitlog/`. A *physical offset* is a byte position in that sequence. No record
//! spans two files: a *blank* fills the rest of a file. After the last record there are only zeros.
//! Each message also has a *queue offset*, which counts the messages of its topic and queue id.
//!
//! Three physical offsets follow each other:
//!
//! | Before this offset | the records are | and survive |
//! |---|---|---|
//! | *published* | complete, perhaps only in a buffer | nothing yet |
//! | *committed* | in the page cache, where readers see them | a crash of the process |
//! | *durable* | on the device | a power failure |
//!
//! | With | an append writes to | and the sync on Linux is |
//! |---|---|---|
//! | `flush_mode=async` | the page cache, through the mapping or with `pwrite` | `msync` |
//! | `flush_mode=sync` | a *staging* buffer, which a commit writes to the file | `fdatasync` |
//! | the *pool* | a buffer for the whole file, which a commit writes to it | `msync` |
//!
//! Both calls cover mapped and written bytes. macOS also needs `F_FULLFSYNC`.
//!
//! The file `abort` exists until the store is closed. `checkpoint` has a recent durable offset, and
//! `topicqueuetable` the queue offsets at such a place. `blockindex/` lets scans jump
//! (`commit_log/block_index/`). It is never synced, and recovery does not read it.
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
//! A message with only a body takes the same steps in `append/fast_path.rs`, if it need not wait.
//!
//! # The way of a flush
//!
//! A *run* is one commit and one sync. Its *group* is the callers that wait for it. The flush
//! *service* is a thread that makes runs. An idle one leaves a short run to the caller's thread.
//!
//! ```text
//! Log::flush                       log/mod.rs
//!   Appender::pending_flush        append/acknowledge.rs       fails after an earlier failure
//!     Pending::of_flush            append/pending.rs           done if all is durable
//!       FlushRuns::request         flush/runs.rs               joins the group of the next run
//!   FlushRuns::run                                             one run at a time
//!     FlushGroups::take            flush/group.rs              later callers get the next group
//!     FlushContext::force          flush/mod.rs                remembers a failure
//!       MappedFileQueue::commit    files/mapped/queue.rs       writes buffers; moves `committed`
//!       MappedFileQueue::flush                                 syncs; moves `durable`
//!     FlushGroup::complete         flush/group.rs              wakes the callers
//! ```
//!
//! # Why a flushed message survives a power failure
//!
//! 1. *Its file can be found.* An opening syncs each new directory into its parent (`opening`). A
//!    log file and its name are synced before it gets a record (`MappedFile::create`).
//! 2. *The sync covers it.* A run takes its group first, so it begins after the appends of all its
//!    callers. It commits and syncs all that is published, the oldest file first.
//! 3. *No failure is hidden.* After a failed sync, the kernel can drop the data, and let the next
//!    sync succeed. So syncs never overlap, and the first failure *fences* the log: all later
//!    writes and flushes fail (`runtime/fence.rs`).
//! 4. *Nothing changes it.* Appends, and the zeros that speed up syncs (`flush/zeros.rs`), go only
//!    after the end of the log.
//! 5. *Recovery keeps it* (`commit_log/recover.rs`). It begins at the place in `topicqueuetable` or
//!    at the first record, and reads up to the first one that is not intact. That is after each
//!    flushed record, because a sync covers all earlier ones. It cuts the log there, or before an
//!    unfinished batch. If that place is known to be durable, it reports damage instead, and
//!    continues at the next intact record. So a checkpoint that lags loses nothing.
//!
//! This needs a device that keeps what it has reported as synced, and writes each sector completely
//! or not at all. The file system must be able to sync directories, and on macOS have
//! `F_FULLFSYNC`. If the process may not read the parent of a new store, its owner must sync that.
//!
//! # RocketMQ's classes
//!
//! | Class or method | Here |
//! |---|---|
//! | `DefaultMessageStore` | [`Log`], in `log/` and `opening/` |
//! | `CommitLog` | `commit_log/append.rs`, `commit_log/recover.rs` |
//! | `putMessage`, `asyncPutMessage` | `Appender::append` and `begin_append`, in `append/mod.rs` |
//! | `DefaultAppendMessageCallback` | `LockedLog::write`, in `commit_log/append.rs` |
//! | `handleDiskFlush` | `Appender::acknowledge_now`, in `append/acknowledge.rs` |
//! | `PutMessageStatus` | [`Status`], in `types/status.rs` |
//! | `MessageExtEncoder`, `MessageDecoder` | `files/codec/record.rs` |
//! | `PutMessageLock` | `commit_log/append_lock.rs` |
//! | `QueueOffsetOperator` | `commit_log/topics.rs` |
//! | `MappedFile` | `files/mapped/mapped_file.rs` |
//! | `MappedFileQueue` | `files/mapped/queue.rs` |
//! | `AllocateMappedFileService` | `files/allocate/mod.rs` |
//! | `TransientStorePool` | `files/mapped/transient_pool.rs` |
//! | `GroupCommitService` | `flush/group_commit.rs` |
//! | `GroupCommitRequest` | `FlushGroup`, in `flush/group.rs`: one for all callers of a run |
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

// These modules change the log, so they are private. `internals` has what the engine may use.
#[doc(hidden)]
mod append;
#[doc(hidden)]
mod checkpoint;
#[doc(hidden)]
mod commit_log;
#[doc(hidden)]
mod flush;
#[doc(hidden)]
mod followers;
#[doc(hidden)]
mod log;
#[doc(hidden)]
mod opening;
#[doc(hidden)]
mod read;
#[doc(hidden)]
mod removal;

// The engine uses these modules, too. They are hidden, because any version can change them.
#[doc(hidden)]
pub mod bindings;
#[doc(hidden)]
pub mod collections;
#[doc(hidden)]
pub mod files;
#[doc(hidden)]
pub mod filter;
#[doc(hidden)]
pub mod internals;
#[doc(hidden)]
pub mod options;
#[doc(hidden)]
pub mod runtime;
#[doc(hidden)]
pub mod sys;
#[cfg(any(test, feature = "test-hooks"))]
#[doc(hidden)]
pub mod test_hooks;
#[cfg(test)]
mod tests;
#[doc(hidden)]
pub mod types;

pub use append::{AppendFuture, Pending, QueueAppender};
pub use checkpoint::StoreCheckpoint;
pub use commit_log::recover::RecoveryReport;
pub use commit_log::{Batch, Bookmark, MessageView, Scan};
pub use files::codec::batch::encode_batch_item;
pub use files::codec::batch_encoder::encode_batch;
pub use files::codec::properties::{
    PROPERTY_CHECK_IMMUNITY_TIME, PROPERTY_DELAY, PROPERTY_ERROR, PROPERTY_FINISHES,
    PROPERTY_INNER_BASE, PROPERTY_INNER_NUM, PROPERTY_KEYS, PROPERTY_OUTBOX_ID, PROPERTY_PACK,
    PROPERTY_REAL_QUEUE_ID, PROPERTY_REAL_TOPIC, PROPERTY_RECORD_CRC, PROPERTY_RESULT,
    PROPERTY_TAGS, PROPERTY_TRANSACTION_CHECK_TIMES, PROPERTY_UNIQUE_KEY, PROPERTY_WAIT,
};
pub use files::codec::{PropertyIter, QueueKind, RecordView};
pub use files::mapped::{MAX_SEGMENT_SIZE_BYTES, MIN_SEGMENT_SIZE_BYTES};
pub use filter::Filter;
pub use flush::{Completion, CompletionSink};
pub use followers::FollowerInfo;
pub use log::Log;
pub use options::{
    AppendLockKind, DamagePolicy, FlushMode, Preset, RetentionRule, Role, Secret, StoreOptions,
    WhenFull,
};
pub use read::{OnDamage, ReadOnlyLog, ReadableLog, ScanOptions};
pub use removal::RemovedFiles;
pub use runtime::error::{Error, Result};
pub use runtime::metrics::{Histogram, Metrics};
pub use runtime::progress::RecoveryProgress;
pub use types::message::{ANY_QUEUE, Compression, Due, EncodedBatch, KeyRule, Message};
pub use types::offset::{AppendResult, PhysicalOffset, QueueOffset, decode_offset_message_id};
pub use types::stats::{APPEND_LATENCY_BOUNDS_MS, StoreStats, TopicStats};
pub use types::status::{ReadOutcome, RecoveryPhase, Status};
