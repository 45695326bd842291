//! `CleanCommitLogService`: the thread that removes old files.

use std::sync::Arc;
use std::time::Duration;

use super::Cleaner;
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::runtime::service::{ServiceThread, Signal};
use crate::types::status::Status;

/// Measures how full the disk is, and starts the service. After it was told to stop, a round ends
/// with its current file.
///
/// If it panics, files that should have been removed stay. No message is lost.
pub(crate) fn start_clean_commit_log(
    cleaner: Arc<Cleaner>,
    options: &StoreOptions,
) -> Result<ServiceThread> {
    let period = Duration::from_millis(options.clean_resource_interval_ms);
    let pause = Duration::from_millis(options.delete_commit_log_files_interval_ms);
    cleaner.measure();
    // The rounds need no wakeup but this one.
    let signal = Arc::new(Signal::default());
    signal.wakeup();
    let failure = "old files cannot be removed";
    ServiceThread::start_periodic("cairn-clean", signal, period, failure, move |signal| {
        match cleaner.round(|| signal.rest(pause)) {
            Err(error) if ![Status::StoreClosed, Status::Fenced].contains(&error.status()) => {
                Err(error)
            }
            _ => Ok(true),
        }
    })
}
