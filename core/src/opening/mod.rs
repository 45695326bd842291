//! The engine's part in the opening of a store. `opening/mod.rs` of the log has the steps.
//!
//! If the queues match the checkpoint, recovery reads only the records after them. When the log is
//! cut, the index is repaired. [`QueueServices::start`] then dispatches the rest of the log, and
//! sets back the offsets of groups that are after the end of their queue, because new messages get
//! these queue offsets again.

mod condition;
mod dispatched;
mod dispatching;
mod engine_files;
mod log_alone;
mod queue_services;
mod queues;
mod state_files;

pub(crate) use cairnlog_log::internals::{Environment, Recovered};
pub use condition::Condition;
pub(crate) use dispatched::schedule_of;
pub(crate) use dispatching::Dispatching;
pub(crate) use engine_files::EngineFiles;
pub(crate) use log_alone::{fit_to_log_alone, stays_log_alone};
pub(crate) use queue_services::QueueServices;
pub(crate) use state_files::StateFiles;
