//! `CleanCommitLogService`: removes old files. It does a round at each interval, and an extra pass
//! when a log file begins or an append is refused at the limit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cairnlog_log::RemovedFiles;

use super::Cleaner;
use crate::options::{RetentionRule, StoreOptions};
use crate::runtime::error::Result;
use crate::runtime::periodic::PAUSE_AFTER_ERROR;
use crate::runtime::pool::{Needs, Next, Service};
use crate::runtime::service::Wake;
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
) -> Result<Service> {
    cleaner.begin();
    cleaner.let_appends_wait(!cleaner.is_near_limit());
    cleaner.let_appends_wait_behind_names(true);
    let signal = Arc::clone(cleaner.signal());
    let interval = Duration::from_millis(options.clean_resource_interval_ms);
    let mut service = CleanCommitLogService {
        cleaner,
        interval,
        pause: Duration::from_millis(options.delete_commit_log_files_interval_ms),
        keeps_jobs: options.retention_rule == RetentionRule::Jobs,
        round_at: Instant::now() + interval,
        rest_left: None,
    };
    let first = service.wait_for_pass();
    let on_panic = |message: String| tracing::error!(message, "retention panicked");
    Service::start(signal, Needs::OtherServices, first, move |wake| service.step(wake), on_panic)
}

struct CleanCommitLogService {
    cleaner: Arc<Cleaner>,
    interval: Duration,
    /// Between the removals of two files.
    pause: Duration,
    keeps_jobs: bool,
    round_at: Instant,
    /// During the rest after a pass: how much longer it lasts if a name keeps the oldest file.
    rest_left: Option<Duration>,
}

impl CleanCommitLogService {
    fn step(&mut self, wake: Wake) -> Next {
        if wake == Wake::Stopped || self.cleaner.signal().is_stopped() {
            self.cleaner.let_appends_wait(false);
            self.cleaner.let_appends_wait_behind_names(false);
            return Next::Wait(None);
        }
        match self.rest_left.take() {
            None => self.pass(),
            Some(left) if !left.is_zero() && self.cleaner.have_names_passed() == Some(false) => {
                self.rest_until_names_pass(left)
            }
            Some(_) => self.wait_for_pass(),
        }
    }

    fn wait_for_pass(&self) -> Next {
        let left = self.round_at.saturating_duration_since(Instant::now());
        if self.cleaner.has_extra_passes() { Next::Wait(Some(left)) } else { Next::Rest(left) }
    }

    /// Does a round or an extra pass, and begins the rest after it.
    fn pass(&mut self) -> Next {
        let cleaner = &self.cleaner;
        let begin = Instant::now();
        let was_near_limit = cleaner.is_near_limit();
        let names_had_passed = cleaner.have_names_passed() == Some(true);
        let pause = || cleaner.signal().rest(self.pause);
        let removed = if begin < self.round_at {
            cleaner.extra_pass(pause)
        } else {
            let removed = cleaner.round(pause);
            self.round_at = Instant::now() + self.interval;
            removed
        };
        let can_free = removed.as_ref().is_ok_and(|it| it.files > 0 || !was_near_limit);
        let may_be_awaited = cleaner.let_appends_wait(can_free);
        let may_await_names = removed.as_ref().is_ok_and(|it| it.files > 0 || !names_had_passed);
        cleaner.let_appends_wait_behind_names(may_await_names);
        let rest = rest_after(removed, begin, self.keeps_jobs);
        if !may_be_awaited && may_await_names && cleaner.have_names_passed().is_some() {
            return self.rest_until_names_pass(rest);
        }
        self.rest_left = Some(Duration::ZERO);
        Next::Rest(if may_be_awaited { rest.min(SHORT_REST) } else { rest })
    }

    /// Rests while a name keeps the oldest file, but at most so long.
    fn rest_until_names_pass(&mut self, left: Duration) -> Next {
        self.rest_left = Some(left.saturating_sub(SHORT_REST));
        Next::Rest(left.min(SHORT_REST))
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
