//! All that the engine may use of the private modules, by purpose. Any version can change it.
//!
//! To write to the log files, the engine has the methods of [`Log`](crate::Log), the
//! [`RecordWriter`] that an append lends it, and a [`Flusher`].

// Opens and closes a log together with queues and index.
pub use crate::commit_log::last_shutdown::LastShutdown;
pub use crate::commit_log::walk_files::WalkStart;
pub use crate::log::Dependents;
pub use crate::opening::{
    DerivedFiles, Environment, FoundLog, Opening, Recovered, plan as plan_recovery,
};

// Finds out what a directory has, without opening it for writing.
pub use crate::commit_log::dledger::refuse_dledger;
pub use crate::commit_log::presence::{absolute_paths, has_queues, not_found, paths_of};
pub use crate::commit_log::{open_listed, open_log, open_read_only};
pub use crate::opening::{check_has_only_log, is_log_alone};

// Reads and writes the checkpoint, and finds out how far a log is durable.
pub use crate::checkpoint::{
    Beginning, Checkpoint, CheckpointFile, CompleteFrom, Notes, QueueSummary, UNTRUSTED_CACHE,
    check_format, read as read_checkpoint, read_if_possible as read_checkpoint_if_possible,
};
pub use crate::commit_log::durable::raise_durable_offset;
pub use crate::commit_log::next_offsets::{SavedOffsets, TOPIC_QUEUE_TABLE_FILE};

// Checks messages, and builds their records.
pub use crate::commit_log::{
    Delayed, RAISE_SIZE, RecordBuilder, StoredBody, check_key, check_queue_id, check_topic,
    properties_of, same_directory,
};
pub use crate::files::codec::compression::MAX_CONTENT_BYTES;

// Describes an append to a `Log`, and takes over those that are jobs.
pub use crate::append::{Appends, Caller, JobWriter, Placement, out_of_line};

// Appends the engine's own records.
pub use crate::append::{Finish, HeldAppendLock, Limits, RecordWriter};

// Waits for syncs, also for those of a leader or a broker.
pub use crate::append::{check_within, not_durable_in_time};
pub use crate::flush::{
    Completions, FlushGroups, Flusher, PendingCompletion, store_closed, sync_too_late,
};

// Counts queue offsets.
pub use crate::commit_log::TopicTable;
pub use crate::commit_log::walk_files::count_in_queue;
pub use crate::removal::{QueueEnd, read_queue_ends};

// Reads records.
pub use crate::commit_log::{
    Entries, LogEntry, LogItem, Records, StoredLog, border_before, find_at, is_border,
    later_packed_at, layout_at, open_tail, read_at,
};

// Lets a scan jump over what it does not want.
pub use crate::commit_log::TimeLimit;
pub use crate::commit_log::{BlockIndex, Direction, Locator};
pub use crate::filter::Selection;

// Keeps the messages of deleted topics from reads.
pub use crate::commit_log::Deletions;

// Finds out what damage has taken.
pub use crate::commit_log::old_damage::with_damaged_bodies;
pub use crate::commit_log::presence::check_none_lost;
pub use crate::commit_log::recover::durable_is_missing;

// Finds the end of a log that grows.
pub use crate::commit_log::{AskForSync, ScanEnd};
pub use crate::read::{DurableHere, KnownEnds, LastRefresh, SyncingEnd, TailLimit, WatchedLog};

// Decides whether a log file can be removed.
pub use crate::followers::{FollowerProgress, followed_before};
pub use crate::removal::Removal;

// Copies the positions of named scans.
pub use crate::followers::read_followers;

// For the engine's tests.
#[cfg(any(test, feature = "test-hooks"))]
pub use crate::commit_log::RECORDS_READ;
pub use crate::commit_log::last_shutdown::is_torn;
pub use crate::commit_log::recover::{KnownPart, plan_with};
