//! The commit log: appends records under one lock, reads them, and recovers the log when a store is
//! opened.
//!
//! To append:
//!
//! | Module | Job |
//! |---|---|
//! | `stored_body` | compresses a body, and checks a pack |
//! | `content_size` | limits the content of a compressed body |
//! | `build_record` | checks a message, and builds its record |
//! | `append`, `append_lock` | give the record its offsets and its time, and write it |
//! | `topics` | has the next queue offset of each queue |
//! | `free_space` | lets the flush service write zeros after the end of the log |
//!
//! To read. Of the modules from `walk` on, none uses a later one:
//!
//! | Module | Job |
//! |---|---|
//! | `message_view` | is a message, and keeps its file mapped |
//! | `reads` | reads one message or a batch at a physical offset |
//! | `block_index` | knows where records begin, and what a part of the log lacks |
//! | `walk` | takes the step from one record to the next |
//! | `damage` | decides where damage ends |
//! | `records` | is the iterator over a range, for recovery and the engine |
//! | `lookup` | finds what is at a physical offset, or before it |
//! | `packed` | gives the messages of one pack |
//! | `position` | is a position that notices a change of the log, and its text as a bookmark |
//! | `time_limit` | decides which records are after `until_time`, whatever the clock did |
//! | `scan` | is the public iterator, with its filters and waits |
//! | `entries` | lists all that an unrecovered log has, for checks |
//!
//! To open:
//!
//! | Module | Job |
//! |---|---|
//! | `presence`, `foreign`, `dledger` | refuse a log that is missing, or of another program |
//! | `read_only` | maps the files without the lock of the store |
//! | `durable`, `last_shutdown` | know how far the log is durable, and what a crash can have left |
//! | `next_offsets` | saves the queue offsets, so that recovery need not read the whole log |
//! | `recover` | finds the end of the log, and repairs what follows it. Begin here |
//! | `walk_files` | reads the files for recovery, with several threads |
//! | `old_damage`, `gap_of_copy` | decide which damage recovery passes |
//! | `used` | finds the bytes after the end that are not zero |

mod append;
mod append_lock;
mod block_index;
mod build_record;
mod content_size;
mod damage;
pub(crate) mod dledger;
pub(crate) mod durable;
mod entries;
pub(crate) mod foreign;
mod free_space;
mod gap_of_copy;
pub(crate) mod last_shutdown;
mod lookup;
mod message_view;
pub(crate) mod next_offsets;
pub(crate) mod old_damage;
mod packed;
mod position;
pub(crate) mod presence;
mod read_ahead;
mod read_only;
mod reads;
mod records;
pub(crate) mod recover;
mod scan;
mod stored_body;
mod time_limit;
mod topics;
mod used;
mod walk;
pub(crate) mod walk_files;

pub(crate) use append::QueueByName;
pub(crate) use append::{BetweenAppends, FindQueue, LockedLog};
pub(crate) use append::{CommitLog, CommitLogParts, Publish};
pub use block_index::BlockIndex;
pub(crate) use block_index::{BlockIndexWriter, BlockLocator, Query, remove_block_index};
pub use build_record::Delayed;
pub(crate) use build_record::{MessageKind, check_batch_size, check_body_size};
pub use build_record::{RecordBuilder, check_key, check_queue_id, check_topic, properties_of};
pub use content_size::RAISE_SIZE;
pub(crate) use damage::record_after_damage;
pub use entries::{Entries, LogEntry, StoredLog};
pub(crate) use free_space::FreeSpace;
pub use lookup::{border_before, find_at, is_border, layout_at};
pub(crate) use lookup::{check_is_border, check_undamaged_at, pack_around, record_before};
pub use message_view::MessageView;
#[cfg(any(test, feature = "test-hooks"))]
pub use message_view::RECORDS_READ;
pub use stored_body::StoredBody;

pub use message_view::BorrowedMessage;
pub use packed::later_packed_at;
pub(crate) use packed::read_message_at;
pub use position::Bookmark;
pub(crate) use position::{NAME_AN_OFFSET, Position, SavedIn};
pub(crate) use presence::paths_of;
pub use read_ahead::ReadAhead;
pub(crate) use read_only::check_locations;
pub use read_only::{open_listed, open_log, open_read_only};
pub(crate) use reads::read_log;
pub use reads::{Batch, read_at};
pub use records::{LogItem, Records};
pub use scan::{
    AskForSync, Deletions, Direction, Locator, ReadInto, Scan, ScanEnd, Source, Taken, open_tail,
};
pub(crate) use scan::{
    Either, Positions, SavePosition, ScanContext, SelectPacked, Unpack, check_range,
    check_was_read, open_reverse, open_scan,
};
pub use time_limit::TimeLimit;
pub(crate) use topics::QueueState;
pub use topics::TopicTable;
pub use topics::same_directory;
pub(crate) use used::{used_range, used_within};
