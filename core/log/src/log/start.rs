//! Makes a [`Log`] of the parts that an opening has recovered.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::Log;
use super::closing::Ending;
use crate::append::{Appender, Partitioner, has_fast_path};
use crate::commit_log::presence::has_queues;
use crate::commit_log::{CommitLog, CommitLogParts, RecordBuilder};
use crate::files::lock::AbortMarker;
use crate::flush::{OffsetsSaver, start_checkpoint_service};
use crate::opening::{self, DerivedFiles, Environment, LogServices, Opening, Recovered};
use crate::options::size_limit::max_log_bytes;
use crate::options::{Preset, RetentionRule, Role, StoreOptions};
use crate::read::ReadableLog;
use crate::removal::Remover;
use crate::runtime::error::{Error, Result, needs_engine};
use crate::runtime::metrics::RemoteReaders;
use crate::runtime::paths;
use crate::sys::Origin;
use crate::sys::sync::Mutex;
use crate::types::stats::Counters;

impl Log {
    /// The one way to open a store; see [`opening::open`]. `start` calls [`Log::new`], and can
    /// build more on that log. `log_of` finds it again in the result.
    #[doc(hidden)]
    pub fn open_with<D: DerivedFiles, S, U: FnOnce()>(
        path: &Path,
        options: &StoreOptions,
        environment: &Environment,
        when_locked: impl FnOnce() -> Result<U>,
        start: impl FnOnce(Opening<D>) -> Result<S>,
        log_of: fn(&S) -> &Self,
    ) -> Result<S> {
        let (store, lock) = opening::open(path, options, environment, when_locked, start)?;
        let log = log_of(&store);
        let fence = Arc::downgrade(&log.appender.fence);
        lock.on_lost(move |cause| {
            if let Some(fence) = fence.upgrade() {
                fence.raise(&Error::io("the store has lost its files", cause));
            }
        });
        log.ending.lock().lock = Some(lock);
        Ok(store)
    }

    /// The caller must close it.
    #[doc(hidden)]
    pub fn new(recovered: &Recovered, services: LogServices, abort: AbortMarker) -> Result<Self> {
        let Recovered { path, options, log, checkpoint, paths, .. } = recovered;
        let appender = Arc::new(new_appender(recovered, services)?);
        let mark = recovered.lock_mark.clone();
        let remover =
            Remover::new(Arc::clone(&appender), paths.clone(), Arc::clone(checkpoint), mark);
        let remover = Arc::new(remover);
        let mut ending = Ending { abort: Some(abort), ..Ending::default() };
        if !options.consume_queue_enable {
            let saving = Arc::clone(&appender);
            let removing = Arc::clone(&remover);
            let save_offsets = move || {
                let has_saved_ends = removing.save_ends_again();
                saving.flush.save_offsets() && has_saved_ends
            };
            ending.checkpoint_service = Some(start_checkpoint_service(
                Arc::clone(log),
                Arc::clone(checkpoint),
                Duration::from_millis(options.flush_consume_queue_interval_ms),
                Arc::clone(&appender.flush.moved),
                save_offsets,
            )?);
            if has_queues(log.disk(), path) {
                // They will lack the new messages. RocketMQ adds these only if it finds `abort`.
                ending.abort = None;
            } else {
                appender.flush.set_offsets_saver(new_offsets_saver(recovered, &appender));
            }
        }
        Ok(Self {
            readable: ReadableLog::of_appender(&appender, path),
            remover,
            appender,
            report: recovered.plan.report.clone(),
            checkpoint: Arc::clone(checkpoint),
            ending: Arc::new(Mutex::new(ending)),
            closes_on_drop: false,
        })
    }
}

/// The options of a log without the engine. Fails if they, or the path, ask for more.
pub(super) fn options_of_log(path: &Path, options: &StoreOptions) -> Result<StoreOptions> {
    check_is_no_cluster(path)?;
    let wants_queues = options.consume_queue_enable && options.is_named("consume_queue_enable");
    let mut of_log = StoreOptions { consume_queue_enable: false, ..options.clone() };
    of_log.apply_preset();
    let has_age = options.retention_enable && of_log.max_age_hours().is_some();
    let of_engine = [
        (wants_queues, "consume_queue_enable=true"),
        (options.preset == Preset::Jobs, "preset=jobs"),
        (
            options.retention_enable && !of_log.deletes_behind_followers(),
            "retention_enable=true without when_full=refuse",
        ),
        (has_age, "file_reserved_time_hours"),
        (options.retention_rule == RetentionRule::Jobs, "retention_rule=jobs"),
        (options.shared, "shared=true"),
        (options.role != Role::None, "replication, which the option role asks for"),
    ];
    match of_engine.into_iter().find(|(is_wanted, _)| *is_wanted) {
        Some((_, what)) => Err(needs_engine(what)),
        None => Ok(of_log),
    }
}

pub(super) fn check_is_no_cluster(path: &Path) -> Result<()> {
    if paths::is_cluster(path) { Err(needs_engine("a cluster")) } else { Ok(()) }
}

fn new_appender(recovered: &Recovered, services: LogServices) -> Result<Appender> {
    let Recovered { options, log, topics, clock_steps, fence, metrics, plan, .. } = recovered;
    let clock = &recovered.environment.clock;
    let of_records = StoreOptions { store_host: recovered.store_host, ..options.clone() };
    let builder = RecordBuilder::new(&of_records, log.file_size_bytes())?;
    let parts = CommitLogParts {
        queue: Arc::clone(log),
        allocate: services.allocate,
        block_index: services.block_index,
        fence: Arc::clone(fence),
        clock: Arc::clone(clock),
        metrics: Arc::clone(metrics),
        readers: RemoteReaders::new(metrics, options.consume_queue_enable),
        last_timestamp_ms: plan.last_timestamp_ms,
    };
    let commit_log = CommitLog::new(parts, &of_records);
    services.flush.set_free_space(commit_log.free_space());
    Ok(Appender {
        options: options.clone(),
        has_fast_path: has_fast_path(options),
        origin: Origin::here(),
        closed: AtomicBool::new(false),
        fence: Arc::clone(fence),
        space: Arc::clone(&recovered.space),
        max_log_bytes: max_log_bytes(options, log.file_size_bytes()),
        clock: Arc::clone(clock),
        clock_steps: Arc::clone(clock_steps),
        commit_log,
        reappend_builder: builder.for_reappend(),
        builder,
        topics: Arc::clone(topics),
        partitioner: Partitioner::default(),
        job_writer: OnceLock::new(),
        counters: Counters::default(),
        metrics: Arc::clone(metrics),
        flush: services.flush,
        acknowledged: services.acknowledged,
    })
}

fn new_offsets_saver(recovered: &Recovered, appender: &Appender) -> OffsetsSaver {
    OffsetsSaver {
        store_path: recovered.path.clone(),
        topics: Arc::clone(&recovered.topics),
        between_appends: appender.commit_log.between_appends(),
        every_bytes: recovered.options.save_offsets_every_bytes,
        saved_at: recovered.plan.report.walked_from.get(),
        saved_bytes: 0,
        taken: None,
    }
}
