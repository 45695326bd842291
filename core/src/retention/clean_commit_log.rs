//! `CleanCommitLogService`: the thread that removes old files. It does a round at each interval,
//! and an extra pass when a log file begins or an append is refused at the limit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cairnlog_log::RemovedFiles;

use super::Cleaner;
use crate::options::{RetentionRule, StoreOptions};
use crate::runtime::error::Result;
use crate::runtime::periodic::PAUSE_AFTER_ERROR;
use crate::runtime::service::{ServiceThread, Signal};
use crate::types::status::Status;

/// After a round without a removed file, the service pauses this many times as long as the
/// round took. With the rule `jobs`, each round looks at all queues.
const REST_PER_WORK: u32 = 20;
const LONGEST_REST: Duration = Duration::from_secs(10);
/// The longest pause while an append may begin to wait for the service.
const SHORT_REST: Duration = Duration::from_millis(20);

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
    cleaner.begin();
    cleaner.let_appends_wait(!cleaner.is_near_limit());
    cleaner.let_appends_wait_behind_names(true);
    let signal = Arc::clone(cleaner.signal());
    let body = move |signal: &Signal| {
        let mut round_at = Instant::now() + interval;
        loop {
            let left = round_at.saturating_duration_since(Instant::now());
            if cleaner.has_extra_passes() {
                signal.wait(Some(left));
            } else {
                signal.rest(left);
            }
            if signal.is_stopped() {
                cleaner.let_appends_wait(false);
                cleaner.let_appends_wait_behind_names(false);
                return;
            }
            let begin = Instant::now();
            let was_near_limit = cleaner.is_near_limit();
            let names_had_passed = cleaner.have_names_passed() == Some(true);
            let removed = if begin < round_at {
                cleaner.extra_pass(|| signal.rest(pause))
            } else {
                let removed = cleaner.round(|| signal.rest(pause));
                round_at = Instant::now() + interval;
                removed
            };
            let can_free = removed.as_ref().is_ok_and(|it| it.files > 0 || !was_near_limit);
            let may_be_awaited = cleaner.let_appends_wait(can_free);
            let may_await_names =
                removed.as_ref().is_ok_and(|it| it.files > 0 || !names_had_passed);
            cleaner.let_appends_wait_behind_names(may_await_names);
            let rest = rest_after(removed, begin, keeps_jobs);
            if may_be_awaited {
                signal.rest(rest.min(SHORT_REST));
            } else if may_await_names && cleaner.have_names_passed().is_some() {
                rest_until_names_pass(&cleaner, signal, rest);
            } else {
                signal.rest(rest);
            }
        }
    };
    let on_panic = |message: String| tracing::error!(message, "cairn-clean panicked");
    ServiceThread::start("cairn-clean", signal, body, on_panic)
}

/// Pauses while a name keeps the oldest file, but at most so long.
fn rest_until_names_pass(cleaner: &Cleaner, signal: &Signal, mut left: Duration) {
    while !signal.rest(left.min(SHORT_REST))
        && left > SHORT_REST
        && cleaner.have_names_passed() == Some(false)
    {
        left = left.saturating_sub(SHORT_REST);
    }
}

/// How long the service pauses after a pass that began at this time. Logs its error.
fn rest_after(removed: Result<RemovedFiles>, begin: Instant, keeps_jobs: bool) -> Duration {
    match removed {
        Ok(RemovedFiles { files: 0, .. }) if keeps_jobs => {
            (begin.elapsed() * REST_PER_WORK).min(LONGEST_REST)
        }
        Err(error) if ![Status::StoreClosed, Status::Fenced].contains(&error.status()) => {
            tracing::error!(%error, "old files cannot be removed");
            PAUSE_AFTER_ERROR
        }
        _ => Duration::ZERO,
    }
}
