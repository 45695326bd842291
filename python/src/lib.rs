//! The native part of the Python package `cairnlog`: the module `cairnlog._native`.
//!
//! All classes are frozen, so threads can share their objects without the interpreter's lock. Data
//! that changes has its own lock, which is never held while Python code runs. All calls that can
//! wait use [`blocking`].
// With the name of a test, cargo also builds this crate as a test. Only an interpreter can load it.
#![cfg(not(test))]
#![deny(unsafe_code)]

#[cfg(panic = "abort")]
compile_error!("the Python module turns panics into exceptions: build it with panic = \"unwind\"");

mod append_many;
mod append_method;
mod append_result;
mod argument;
mod arrow;
mod backup;
mod batch;
mod batch_items;
mod blocking;
mod body;
mod body_size;
mod checker;
mod completion;
mod consumer;
mod delays;
mod diagnostics;
mod errors;
mod fork_hooks;
mod interrupts;
mod job_state;
mod listener;
mod message;
mod metrics;
mod options;
mod outbox;
mod positions;
mod progress;
mod queue;
mod read;
mod replication;
mod restore;
mod restorer;
mod results;
mod scan;
mod scan_request;
mod shutdown;
mod skipped;
mod steps;
mod store;
mod tables;
mod tail;
mod threads;
mod time;
mod tool;
mod transaction;
mod view;
mod wait;

use pyo3::prelude::*;

/// The engine of the package cairnlog; use `import cairnlog`.
#[pymodule(gil_used = false)]
mod _native {
    use pyo3::prelude::*;

    #[pymodule_export]
    use super::append_many::PendingAppends;
    #[pymodule_export]
    use super::append_result::AppendResult;
    #[pymodule_export]
    use super::backup::backup;
    #[pymodule_export]
    use super::batch::Batch;
    #[pymodule_export]
    use super::batch_items::encode_batch;
    #[pymodule_export]
    use super::checker::TransactionCheck;
    #[pymodule_export]
    use super::completion::CompletionGroup;
    #[pymodule_export]
    use super::consumer::{Consumer, Delivery};
    #[pymodule_export]
    use super::delays::{DelayedMessage, DelayedMessages};
    #[pymodule_export]
    use super::diagnostics::{
        next_diagnostics, print_diagnostics, set_diagnostics_level, stop_diagnostics,
    };
    #[pymodule_export]
    use super::fork_hooks::guard_forks;
    #[pymodule_export]
    use super::listener::ListenerLoop;
    #[pymodule_export]
    use super::message::Message;
    #[pymodule_export]
    use super::metrics::{Histogram, Metrics};
    #[pymodule_export]
    use super::outbox::{OutboxMetrics, OutboxTable, RelayPass, RelayStop};
    #[pymodule_export]
    use super::positions::Positions;
    #[pymodule_export]
    use super::progress::RecoveryProgress;
    #[pymodule_export]
    use super::queue::QueueAppender;
    #[pymodule_export]
    use super::read::{Filter, QueueRange};
    #[pymodule_export]
    use super::replication::{ReplicationPeer, ReplicationStatus};
    #[pymodule_export]
    use super::restore::_restore;
    #[pymodule_export]
    use super::scan::Scan;
    #[pymodule_export]
    use super::shutdown::{
        begin_child, close_all, hold_locks, release_locks, suspend_all, watch_forks,
    };
    #[pymodule_export]
    use super::steps::Call;
    #[pymodule_export]
    use super::store::{ReadableStore, Store, StoreReader};
    #[pymodule_export]
    use super::tail::Tail;
    #[pymodule_export]
    use super::time::{seconds, timeout_seconds};
    #[pymodule_export]
    use super::tool::run_tool;
    #[pymodule_export]
    use super::transaction::Transaction;
    #[pymodule_export]
    use super::view::{MappedBytes, MessageView};
    #[pymodule_export]
    use super::wait::{Wait, Wakeups};

    #[pymodule_init]
    fn init(module: &Bound<'_, PyModule>) -> PyResult<()> {
        super::results::add_classes(module)?;
        super::add_constants(module)
    }
}

/// Adds the version, and the tables that the package's tests compare with the Python code.
fn add_constants(module: &Bound<'_, PyModule>) -> PyResult<()> {
    let statuses: Vec<(i32, &str)> =
        cairnlog::Status::ALL.iter().map(|status| (status.code(), status.name())).collect();
    module.add("STATUSES", statuses)?;
    let outcomes: Vec<(i32, &str)> =
        cairnlog::ReadOutcome::ALL.iter().map(|outcome| (outcome.code(), outcome.name())).collect();
    module.add("READ_OUTCOMES", outcomes)?;
    let phases: Vec<(i32, &str)> =
        cairnlog::RecoveryPhase::ALL.iter().map(|phase| (phase.code(), phase.name())).collect();
    module.add("RECOVERY_PHASES", phases)?;
    module.add("RESTORED", restore::all().map(|(name, _)| *name).collect::<Vec<_>>())?;
    module.add("OPTION_NAMES", cairnlog::StoreOptions::NAMES.to_vec())?;
    module.add("VERSION", env!("CARGO_PKG_VERSION"))
}
