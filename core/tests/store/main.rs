//! What a store promises, through the library's public interface. These tests are one program,
//! because each program takes seconds to link. `roles.rs` runs them with exclusive and shared
//! stores.
#![allow(missing_docs, clippy::expect_used, clippy::panic, clippy::unwrap_used, reason = "tests")]
// A test that `in_each_role!` does not name would never run.
#![deny(dead_code)]

#[macro_use]
mod roles;

mod alone;
mod async_tail;
mod attempts;
mod backlog;
mod backup;
mod batch_queues;
mod block_index;
mod bodies;
mod calls;
#[path = "../common/mod.rs"]
mod common;
mod conditional;
mod damage;
mod delay;
mod descriptors;
mod examples;
mod failed_messages;
mod file_size_limit;
mod files_in_use;
mod filter;
mod fixtures;
mod followers;
mod footprint;
mod fork;
mod group_promises;
mod groups;
mod hostile;
mod job_control;
mod job_reports;
mod key_limits;
mod limits_of_consumers;
mod listeners;
mod locking;
mod losses;
mod metrics;
mod other_users;
mod outbox;
mod preset;
mod priorities;
mod queues;
mod reader;
mod reader_with_damaged_metrics;
mod reader_without_queues;
mod recurring;
mod replication;
mod reserved_properties;
mod results;
mod retention;
mod rocketmq5;
mod search;
mod shared;
mod sigbus;
mod size_limit;
mod snooze;
mod steering;
mod store_basics;
mod tails;
mod threads;
mod topics;
mod transactions;
mod waits;
mod warm_up;
