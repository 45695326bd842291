//! What the tool promises. These tests are one program, because each program takes seconds to link.
#![allow(missing_docs, clippy::expect_used, clippy::panic, clippy::unwrap_used, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "a test may panic if it gets no thread")]

mod append;
mod backup;
mod batch_queues;
mod bench;
mod beside_retention;
mod block_index;
mod bodies;
mod cat;
#[path = "../common/mod.rs"]
mod common;
mod conf;
mod consume;
mod copies;
mod doctor;
mod everyday;
mod finding;
mod followers;
mod handover;
mod handover_settings;
mod inspect;
mod interrupted;
mod jobs;
mod later_format;
mod limits;
mod log_alone;
mod missing_parts;
mod packs;
mod reading;
mod recover;
mod removed_messages;
mod replication;
mod retain;
mod saved_files;
mod sharing;
mod state_files;
mod stats;
mod steering;
mod task_names;
mod threads;
mod typing;
mod verify;
mod web;
mod work;
