//! The Java binding: the native methods of `io.cairnlog`, which call the core crate.
//!
//! All native methods are static and listed in one table in [`natives`]. Each parses all its
//! arguments before it changes anything, and then calls the core. [`boundary`] turns errors and
//! panics into `io.cairnlog.CairnException`. Arguments and results are bytes in the formats of
//! [`wire`]. So an append is a single call from Java, which calls nothing in Java.
#![deny(unsafe_code)]

#[cfg(panic = "abort")]
compile_error!("a panic must become a CairnException: build cairnlog-jni with panic = \"unwind\"");

mod boundary;
mod checker;
mod completion;
mod delays;
mod diagnostics;
mod exit;
mod groups;
mod handle;
mod interrupts;
mod job_results;
mod kept_scans;
mod listener;
mod message_frame;
mod natives;
mod outbox;
mod outcome;
mod progress;
mod queues;
mod reading;
mod records;
mod results;
mod scans;
mod scratch;
mod store;
mod transactions;
mod values;
mod waits;
mod wire;
