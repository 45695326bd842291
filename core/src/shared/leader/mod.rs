//! The process that has the lock of a shared store. It has the engine, and serves the others.

mod appends;
pub(super) mod calls;
mod configuration;
mod gathering;
mod job_calls;
mod log_calls;
pub(super) mod members;
mod offers;
pub(super) mod service;
mod serving;
mod term;

pub(super) use term::{Leader, NotLeading};
