//! The small C library `cairnlog-lite`: those functions of `ffi/src` that need only the log.
//!
//! These files call a crate with the name `engine`. Here that is this crate itself, which has the
//! log's types under the engine's names. `cfg(not(cairnlog_lite))` marks the few other functions in
//! them.
#![allow(non_camel_case_types, reason = "the names of types are those of the C header")]
#![allow(clippy::missing_safety_doc, reason = "one comment has the rules for all pointers")]
#![allow(dead_code, unused_imports, unused_macros, reason = "the full library uses them")]

extern crate self as engine;

mod handle;

pub use cairnlog_log::{Log as Store, *};

/// The log's names for bindings, and the small library's own handle.
pub mod bindings {
    pub use cairnlog_log::bindings::*;

    pub(crate) use crate::handle::StoreHandle;
}

#[macro_use]
#[path = "../../src/boundary.rs"]
mod boundary;

#[path = "../../src/append.rs"]
pub mod append;
#[path = "../../src/batch_items.rs"]
pub mod batch_items;
#[path = "../../src/body.rs"]
pub mod body;
#[path = "../../src/bookmark.rs"]
pub mod bookmark;
#[path = "../../src/callbacks.rs"]
pub mod callbacks;
#[path = "../../src/cursor.rs"]
pub mod cursor;
#[path = "../../src/error.rs"]
pub mod error;
#[path = "../../src/filter.rs"]
pub mod filter;
#[path = "../../src/init.rs"]
pub mod init;
#[path = "../../src/log.rs"]
pub mod log;
#[path = "../../src/log_calls.rs"]
pub mod log_calls;
#[path = "../../src/log_results.rs"]
pub mod log_results;
#[path = "../../src/message.rs"]
pub mod message;
#[path = "../../src/metrics.rs"]
pub mod metrics;
#[path = "../../src/options.rs"]
pub mod options;
#[path = "../../src/queue.rs"]
pub mod queue;
#[path = "../../src/read.rs"]
pub mod read;
#[path = "../../src/recovery.rs"]
pub mod recovery;
#[path = "../../src/recovery_progress.rs"]
pub mod recovery_progress;
#[path = "../../src/scan.rs"]
pub mod scan;
#[path = "../../src/scan_options.rs"]
pub mod scan_options;
#[path = "../../src/stats.rs"]
pub mod stats;
#[path = "../../src/status.rs"]
pub mod status;
#[path = "../../src/store.rs"]
pub mod store;
#[path = "../../src/text.rs"]
pub mod text;
#[path = "../../src/version.rs"]
pub mod version;

#[path = "../../src/arguments.rs"]
mod arguments;
#[path = "../../src/cancellation.rs"]
mod cancellation;
#[path = "../../src/fence.rs"]
mod fence;
#[path = "../../src/open_struct.rs"]
mod open_struct;
#[path = "../../src/sanitizer.rs"]
mod sanitizer;
