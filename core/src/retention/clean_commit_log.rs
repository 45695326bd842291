//! `CleanCommitLogService`: the thread that removes old files.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Cleaner, RemovedFiles};
use crate::options::{RetentionRule, StoreOptions};
use crate::runtime::error::Result;
use crate::runtime::periodic::Period;
use crate::runtime::service::{ServiceThread, Signal};
use crate::types::status::Status;

/// After a round without a removed file, the service pauses this many times as long as the
/// round took. With the rule `jobs`, each round looks at all queues.
const REST_PER_WORK: u32 = 20;
const LONGEST_REST: Duration = Duration::from_secs(10);

/// Measures how full the disk is, and starts the service. After it was told to stop, a round ends
/// with its current file.
///
/// If it panics, files that should have been removed stay. No message is lost.
pub(crate) fn start_clean_commit_log(
    cleaner: Arc<Cleaner>,
    options: &StoreOptions,
) -> Result<ServiceThread> {
    let interval = Duration::from_millis(options.clean_resource_interval_ms);
    let pause = Duration::from_millis(options.delete_commit_log_files_interval_ms);
    let keeps_jobs = options.retention_rule == RetentionRule::Jobs;
    cleaner.measure();
    // The rounds need no wakeup but this one.
    let signal = Arc::new(Signal::default());
    signal.wakeup();
    let failure = "old files cannot be removed";
    Period { name: "cairn-clean", signal, interval, failure }.start_thread(move |signal| {
        let begin = Instant::now();
        match cleaner.round(|| signal.rest(pause)) {
            Ok(RemovedFiles { files: 0, .. }) if keeps_jobs => {
                let rest = (begin.elapsed() * REST_PER_WORK).min(LONGEST_REST);
                signal.rest(rest.saturating_sub(interval));
                Ok(true)
            }
            Err(error) if ![Status::StoreClosed, Status::Fenced].contains(&error.status()) => {
                Err(error)
            }
            _ => Ok(true),
        }
    })
}
