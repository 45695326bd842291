//! Starts the services of a store after recovery.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::Engine;
use super::closing::Ending;
use crate::delivery::delay::{ScheduleMessageService, Scheduled};
use crate::delivery::group::{Groups, Popped, PoppedSource};
use crate::delivery::transaction::Transactions;
use crate::files::allocate::AllocateMappedFileService;
use crate::files::state::DelayOffsets;
use crate::log::commit_log::{CommitLog, CommitLogParts, RecordBuilder};
use crate::log::flush::{Acknowledged, FlushServices, start_checkpoint_service};
use crate::log::jobs::Endings;
use crate::log::jobs::{Jobs, JobsParts, Levels};
use crate::log::writer::{Deduplicator, KeyGenerator, Partitioner, Writer, has_fast_path};
use crate::opening::{Buffers, Dispatching, Opening, QueueServices, Recovered};
use crate::options::{FlushMode, RetentionRule, Role, StoreOptions};
use crate::readable::ReadableStore;
use crate::replication::{Replication, ReplicationParts};
use crate::retention::{
    Cleaner, CleanerParts, RetentionRules, max_log_bytes, start_clean_commit_log, warn_of_limit,
};
use crate::runtime::error::Result;
use crate::runtime::periodic::PeriodicService;
use crate::runtime::replica_acks::ReplicaAcks;
use crate::sys::Origin;
use crate::sys::disk::Access;
use crate::sys::sync::Mutex;
use crate::types::stats::Counters;

/// The services of the log, which each store has.
struct LogServices {
    allocate: AllocateMappedFileService,
    acknowledged: Acknowledged,
    flush: FlushServices,
}

/// The writer, and the services that depend on whether the store has queues.
struct Services {
    writer: Arc<Writer>,
    transactions: Arc<Transactions>,
    queues: Option<QueueServices>,
    delays: Option<Arc<ScheduleMessageService>>,
    checkpoint_service: Option<PeriodicService>,
}

pub(super) fn start(opening: Opening) -> Result<Engine> {
    let Opening { recovered, queues: found, state, buffers, abort, keep_abort, mut reporter } =
        opening;
    recovered.say_opened();
    let rules = RetentionRules::new(&recovered.options)?;
    warn_of_limit(&recovered.path, &recovered.options, recovered.log.file_size_bytes());
    let log = start_log(&recovered, buffers)?;
    let services = if let Some((offsets, settings)) = state.groups {
        let sync = &log.flush.sync;
        let queues =
            QueueServices::start(&recovered, found, offsets, settings, sync, &mut reporter)?;
        // A writer reserves disk space, so the queues must get theirs first.
        let writer = new_writer(&recovered, log)?;
        start_with_queues(&recovered, writer, queues, state.delays)?
    } else {
        start_without_queues(&recovered, new_writer(&recovered, log)?)?
    };
    let ending = Ending { lock: None, abort, keep_abort, outcome: None };
    let engine = new_engine(&recovered, services, rules, ending)?;
    engine.deliver_delayed();
    engine.replication.start().inspect_err(|_| {
        // Report why replication did not start, and not an error of closing.
        let _ = engine.shut_down(Duration::ZERO, false);
    })?;
    Ok(engine)
}

fn start_log(recovered: &Recovered, buffers: Buffers) -> Result<LogServices> {
    let Recovered { options, log, fence, metrics, .. } = recovered;
    let allocate = recovered.start_allocation(buffers)?;
    let acknowledged = Acknowledged {
        log: Arc::clone(log),
        waits_for_sync: options.flush_mode == FlushMode::Sync,
        copies: Arc::new(ReplicaAcks::new(options.needed_slaves(options.role))),
    };
    let flush = FlushServices::start(&acknowledged, fence, metrics, options)?;
    Ok(LogServices { allocate, acknowledged, flush })
}

/// A writer that knows only the log.
fn new_writer(recovered: &Recovered, services: LogServices) -> Result<Writer> {
    let Recovered { options, log, topics, clock_steps, fence, metrics, plan, .. } = recovered;
    let clock = &recovered.environment.clock;
    let of_records = StoreOptions { store_host: recovered.store_host, ..options.clone() };
    let builder = RecordBuilder::new(&of_records, log.file_size_bytes())?;
    let parts = CommitLogParts {
        queue: Arc::clone(log),
        allocate: services.allocate,
        fence: Arc::clone(fence),
        clock: Arc::clone(clock),
        metrics: Arc::clone(metrics),
        last_timestamp_ms: plan.last_timestamp_ms,
    };
    let commit_log = CommitLog::new(parts, &of_records);
    services.flush.set_free_space(commit_log.free_space());
    let window_ms = i64::try_from(options.dedup_window_ms).unwrap_or(i64::MAX);
    Ok(Writer {
        options: options.clone(),
        has_fast_path: has_fast_path(options),
        origin: Origin::here(),
        closed: AtomicBool::new(false),
        fence: Arc::clone(fence),
        space: Arc::clone(&recovered.space),
        max_log_bytes: max_log_bytes(options, log.file_size_bytes()),
        clock: Arc::clone(clock),
        clock_steps: Arc::clone(clock_steps),
        log: commit_log,
        builder,
        topics: Arc::clone(topics),
        partitioner: Partitioner::default(),
        keys: KeyGenerator::new(options.store_host, clock.wall_ms()),
        jobs: None,
        endings: Endings::new(),
        schedule: OnceLock::new(),
        deduplicator: Deduplicator { index: None, window_ms },
        registry: None,
        counters: Counters::default(),
        metrics: Arc::clone(metrics),
        flush: services.flush,
        acknowledged: services.acknowledged,
    })
}

fn start_without_queues(recovered: &Recovered, writer: Writer) -> Result<Services> {
    let checkpoint_service = start_checkpoint_service(
        Arc::clone(&recovered.log),
        Arc::clone(&recovered.checkpoint),
        Duration::from_millis(recovered.options.flush_consume_queue_interval_ms),
        Arc::clone(&writer.flush.moved),
        &recovered.starter,
    )?;
    let writer = Arc::new(writer);
    Ok(Services {
        transactions: Arc::new(Transactions::new(&writer)),
        writer,
        queues: None,
        delays: None,
        checkpoint_service: Some(checkpoint_service),
    })
}

/// Connects the writer to the queues, and loads jobs, transactions and delayed messages.
fn start_with_queues(
    recovered: &Recovered,
    mut writer: Writer,
    mut queues: QueueServices,
    delay_offsets: Option<DelayOffsets>,
) -> Result<Services> {
    let dispatching = &queues.dispatching;
    let groups = queues.config.groups();
    let new_table = || Arc::new(new_job_table(recovered, &writer, dispatching));
    let jobs = dispatching.flusher().jobs.get_or_init(new_table);
    jobs.set_groups(groups);
    writer.jobs = Some(Arc::clone(jobs));
    writer.partitioner.load(groups.topics());
    writer.deduplicator.index = dispatching.index().cloned();
    writer.registry = Some(groups.registry());
    let writer = Arc::new(writer);

    let transactions = Arc::new(Transactions::new(&writer));
    transactions.load(&recovered.log, dispatching.queues(), groups)?;
    let delays = Arc::new(ScheduleMessageService::new(&writer, jobs));
    recovered.starter.add(&delays);
    if recovered.options.role != Role::Slave
        && let Some(offsets) = delay_offsets
    {
        delays.take_over(&offsets)?;
    }
    groups.end_failed_originals(jobs, &std::mem::take(&mut queues.unknown_retries));
    if recovered.environment.is_manual {
        // A thread that was shut down never starts.
        delays.shutdown();
        #[cfg(test)]
        groups.time_out_by_hand();
    }
    Ok(Services {
        writer,
        transactions,
        queues: Some(queues),
        delays: Some(delays),
        checkpoint_service: None,
    })
}

fn new_job_table(recovered: &Recovered, writer: &Writer, dispatching: &Dispatching) -> Jobs {
    let Recovered { options, log, clock_steps, plan, .. } = recovered;
    let parts = JobsParts {
        log: Arc::clone(log),
        queues: Arc::clone(dispatching.queues()),
        levels: Levels {
            queues: Arc::clone(dispatching.queues()),
            delays: Arc::clone(&writer.builder.levels),
        },
        dispatched: Arc::clone(dispatching.dispatcher.dispatched()),
        known_end: u64::MAX,
        clock_steps: Arc::clone(clock_steps),
        window_ms: Some(writer.deduplicator.window_ms),
        keeps_jobs: options.retention_rule == RetentionRule::Jobs,
        rebuilds_retry_links: true,
        access: Access::Write,
    };
    let end = if options.role == Role::Slave { u64::MAX } else { log.published() };
    Jobs::new(parts, end, plan.last_timestamp_ms)
}

/// Adds retention and replication, which use all other services.
fn new_engine(
    recovered: &Recovered,
    services: Services,
    rules: RetentionRules,
    ending: Ending,
) -> Result<Engine> {
    let Recovered { path, options, environment, .. } = recovered;
    let Services { writer, transactions, queues, delays, checkpoint_service } = services;
    let dispatching = queues.as_ref().map(|queues| &queues.dispatching);
    let groups = queues.as_ref().map(|queues| Arc::clone(queues.config.groups()));
    let cleaner = Arc::new(Cleaner::new(CleanerParts {
        writer: Arc::clone(&writer),
        paths: recovered.paths.clone(),
        checkpoint: Arc::clone(&recovered.checkpoint),
        queues: dispatching.map(|it| Arc::clone(it.flusher())),
        groups: groups.clone(),
        transactions: Arc::clone(&transactions),
        delays: delays.clone(),
        rules,
    }));
    let retention_thread = if options.retention_enable && !environment.is_manual {
        Some(start_clean_commit_log(Arc::clone(&cleaner), options)?)
    } else {
        None
    };
    let replication = Arc::new(Replication::new(ReplicationParts {
        path: path.clone(),
        writer: Arc::clone(&writer),
        queues: dispatching.map(|it| Arc::clone(&it.dispatcher)).zip(groups),
    }));
    Ok(Engine {
        readable: ReadableStore::of_writer(path.clone(), &writer, dispatching),
        report: recovered.plan.report.clone(),
        writer,
        replication,
        queues,
        delays,
        checkpoint_service,
        cleaner,
        retention_thread,
        transactions,
        checkpoint: Arc::clone(&recovered.checkpoint),
        relaying: Mutex::default(),
        ending: Mutex::new(ending),
    })
}

impl Engine {
    /// Starts to deliver delayed messages, unless the store leaves that to others.
    pub(super) fn deliver_delayed(&self) {
        let delays = self.delays.as_ref().filter(|delays| delays.delivers());
        if let (Some(queues), Some(delays)) = (&self.queues, delays) {
            let taken = self.take_back_popped(queues.config.groups(), delays);
            if let Err(error) = taken {
                tracing::error!(%error, "messages of POP consumers wait for the next opening");
            }
            queues.dispatching.dispatcher.set_schedule(delays);
            delays.start();
        }
    }

    /// Lets groups consume again what their POP consumers still held when a broker stopped.
    fn take_back_popped(&self, groups: &Groups, delays: &ScheduleMessageService) -> Result<()> {
        let source = PoppedSource {
            log: self.writer.log.queue(),
            queues: self.dispatching()?.queues(),
            topics: groups.topics(),
            offsets: &groups.offsets,
        };
        let popped = Popped::find(source, |topic| delays.waiting_for(topic))?;
        popped.give_back(source, &self.writer, groups)
    }
}
