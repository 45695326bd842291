//! What a program holds, on a directory and on a cluster alike.
//!
//! A [`Consumer`](consumer::Consumer) polls its member, and returns a `Delivery` for each message.
//! `listener.rs` is the loop that calls a listener in all languages, and `push.rs` gives it threads
//! in Rust. `wake.rs`, `readiness.rs` and `interrupts.rs` begin and end the waits of tasks, event
//! loops and threads. `causes.rs` turns an exception into the error text of a job.

pub(super) mod causes;
pub(super) mod consumer;
pub(super) mod delivery;
pub(super) mod interrupts;
pub(super) mod listener;
pub(super) mod push;
pub(super) mod readiness;
pub(super) mod wake;
