//! The C ABI of cairnlog: `include/cairnlog.h`, `libcairnlog.so` and `libcairnlog.a`.
//!
//! Every exported function converts its arguments, calls the engine and converts the result. It
//! decides nothing itself. [`boundary`] catches panics, checks for null and fills the error object
//! for all functions. `docs/reference/c.md` has the conventions for C programmers.
//!
//! The comments of exported functions and types are those of the header. Its first comment, in
//! `cbindgen.toml`, has the rules for all pointers. A function that needs more than these rules has
//! a `# Safety` section.
//!
//! The header shows functions in the order of the modules below, with the comments between them as
//! titles of chapters. Only the functions that `cbindgen.toml` lists come before. The empty lines
//! keep rustfmt from sorting the modules.
#![allow(non_camel_case_types, reason = "the names of types are those of the C header")]
#![allow(clippy::missing_safety_doc, reason = "one comment has the rules for all pointers")]

#[macro_use]
mod boundary;

// Opening and closing

pub mod store;

pub mod options;

// Appending

pub mod append;

pub mod message;

pub mod queue;

pub mod batch_items;

// Reading

pub mod read;

pub mod body;

pub mod filter;

pub mod queue_read;

pub mod queues;

pub mod tail;

pub mod scan;

pub mod scan_options;

pub mod cursor;

pub mod bookmark;

pub mod delays;

// Consumer groups

pub mod consumer_options;

pub mod consumer;

pub mod push;

pub mod groups;

// Control of topics, jobs, groups and old files

pub mod log_calls;

pub mod calls;

pub mod jobs;

pub mod job_results;

pub mod lists;

pub mod results;

pub mod log_results;

// Transactions

pub mod transactions;

pub mod transaction_checker;

// Jobs that commit with the rows of a database

pub mod outbox;

pub mod statement;

// Copies of a store

pub mod replication;

pub mod backup;

// Recovery, statistics and diagnostics

pub mod recovery;

pub mod recovery_progress;

pub mod stats;

pub mod metrics;

pub mod log;

// Errors, texts, structs and versions

pub mod error;

pub mod status;

pub mod text;

pub mod init;

pub mod version;

pub mod callbacks;

mod arguments;
mod cancellation;
mod delivered;
mod fence;
mod open_struct;
/// cbindgen:ignore
mod sanitizer;

#[cfg(test)]
mod tests;
