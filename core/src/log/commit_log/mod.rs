//! The commit log: appends records under one lock, reads them, and recovers the log when a store is
//! opened.

mod append;
mod append_lock;
mod build_record;
mod damage;
pub(crate) mod foreign;
mod free_space;
pub(crate) mod last_shutdown;
mod message_view;
pub(crate) mod next_offsets;
pub(crate) mod presence;
mod reader;
pub(crate) mod recover;
mod scan;
mod topics;
mod walk;
pub(crate) mod walk_files;

pub(crate) use append::{CommitLog, CommitLogParts, FindQueue, LockedLog, Publish, QueueByName};
pub(crate) use build_record::{
    Delayed, MessageKind, RAISE_SIZE, RecordBuilder, check_batch_size, check_queue_id, check_topic,
    properties_of, waits,
};
pub(crate) use damage::{check_undamaged_at, record_before};
pub(crate) use free_space::FreeSpace;
pub use message_view::MessageView;
#[cfg(test)]
pub(crate) use message_view::RECORDS_READ;

pub(crate) use presence::{absolute_paths, paths_of};
pub use reader::{Entries, LogEntry, LogFile, LogReader};
pub(crate) use reader::{check_locations, open_listed, open_log, open_read_only};
pub use scan::{Batch, Scan};
pub(crate) use scan::{
    FollowLog, open_scan, open_tail, read_at, read_log, visit_log, warn_of_missed,
};
pub(crate) use topics::{QueueState, TopicTable};
pub(crate) use walk::{LogItem, Walk, check_pages, defect_at, find_at, find_record, used_range};
