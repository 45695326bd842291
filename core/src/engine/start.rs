//! Starts the services of a store after recovery.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::Engine;
use super::closing::Ending;
use crate::delivery::delay::{ScheduleMessageService, Scheduled};
use crate::delivery::group::{Groups, Popped, PoppedSource};
use crate::delivery::transaction::Transactions;
use crate::log::commit_log::{CommitLog, CommitLogParts, RecordBuilder};
use crate::log::flush::{Acknowledged, FlushServices, start_checkpoint_service};
use crate::log::jobs::{Jobs, JobsParts, Levels};
use crate::log::writer::{
    Deduplicator, DiskLimit, KeyGenerator, Partitioner, Writer, has_quick_way,
};
use crate::opening::{Opening, QueueServices, Recovered};
use crate::options::{FlushMode, RetentionRule, Role};
use crate::readable::ReadableStore;
use crate::replication::{Replication, ReplicationParts};
use crate::retention::{Cleaner, CleanerParts, RetentionRules, start_clean_commit_log};
use crate::runtime::error::Result;
use crate::runtime::replica_acks::ReplicaAcks;
use crate::sys::Origin;
use crate::sys::disk::Access;
use crate::sys::sync::Mutex;
use crate::types::stats::Counters;

pub(super) fn start(opening: Opening) -> Result<Engine> {
    let Opening { recovered, queues: found, state, buffers, abort, keep_abort, mut reporter } =
        opening;
    recovered.say_opened();
    let Recovered {
        path, options, log, topics, checkpoint, clock_steps, fence, metrics, plan, ..
    } = &recovered;
    let (clock, is_manual) = (&recovered.environment.clock, recovered.environment.is_manual);
    let allocate = recovered.start_allocation(buffers)?;
    let acknowledged = Acknowledged {
        log: Arc::clone(log),
        waits_for_sync: options.flush_mode == FlushMode::Sync,
        copies: Arc::new(ReplicaAcks::new(options.needed_slaves(options.role))),
    };
    let flush = FlushServices::start(&acknowledged, fence, metrics, options)?;
    let mut queues = None;
    let mut checkpoint_service = None;
    if let Some(groups) = state.groups {
        let parts = QueueServices::start(&recovered, found, groups, &flush.sync, &mut reporter)?;
        queues = Some(parts);
    } else {
        let interval = Duration::from_millis(options.flush_consume_queue_interval_ms);
        let (log, checkpoint) = (Arc::clone(log), Arc::clone(checkpoint));
        let moved = Arc::clone(&flush.moved);
        checkpoint_service =
            Some(start_checkpoint_service(log, checkpoint, interval, moved, &recovered.starter)?);
    }
    let rules = RetentionRules::new(options)?;
    let disk_limit = DiskLimit {
        store_path: path.to_path_buf(),
        max_percent: rules.warning_percent,
        refusing_percent: 0.into(),
        finishing_end: u64::MAX.into(),
    };
    let builder = RecordBuilder::new(options, log.file_size_bytes())?;
    let parts = CommitLogParts {
        queue: Arc::clone(log),
        allocate,
        fence: Arc::clone(fence),
        clock: Arc::clone(clock),
        metrics: Arc::clone(metrics),
        last_timestamp_ms: plan.last_timestamp_ms,
    };
    let partitioner = Partitioner::default();
    if let Some(queues) = &queues {
        partitioner.load(queues.config.groups().topics());
    }
    let window_ms = i64::try_from(options.dedup_window_ms).unwrap_or(i64::MAX);
    let jobs = queues.as_ref().map(|QueueServices { dispatching, .. }| {
        let parts = JobsParts {
            log: Arc::clone(log),
            queues: Arc::clone(dispatching.queues()),
            levels: Levels {
                queues: Arc::clone(dispatching.queues()),
                delays: Arc::clone(&builder.levels),
            },
            dispatched: Arc::clone(dispatching.dispatcher.dispatched()),
            clock_steps: Arc::clone(clock_steps),
            window_ms: Some(window_ms),
            keeps_jobs: options.retention_rule == RetentionRule::Jobs,
            rebuilds_retry_links: true,
            access: Access::Write,
        };
        let end = if options.role == Role::Slave { u64::MAX } else { log.published() };
        let jobs = || Arc::new(Jobs::new(parts, end, plan.last_timestamp_ms));
        Arc::clone(dispatching.flusher().jobs.get_or_init(jobs))
    });
    let writer = Arc::new(Writer {
        options: options.clone(),
        has_quick_way: has_quick_way(options),
        origin: Origin::here(),
        closed: AtomicBool::new(false),
        fence: Arc::clone(fence),
        disk_limit,
        clock: Arc::clone(clock),
        clock_steps: Arc::clone(clock_steps),
        log: CommitLog::new(parts, options),
        builder,
        topics: Arc::clone(topics),
        partitioner,
        keys: KeyGenerator::new(options.store_host, clock.wall_ms()),
        jobs,
        schedule: OnceLock::new(),
        deduplicator: Deduplicator {
            index: queues.as_ref().and_then(|queues| queues.dispatching.index().cloned()),
            window_ms,
        },
        registry: queues.as_ref().map(|queues| queues.config.groups().registry()),
        counters: Counters::default(),
        metrics: Arc::clone(metrics),
        flush,
        acknowledged,
    });
    let transactions = Arc::new(Transactions::new(&writer));
    let mut delays = None;
    if let (Some(QueueServices { dispatching, config }), Some(jobs)) = (&queues, &writer.jobs) {
        jobs.set_groups(config.groups());
        transactions.load(log, dispatching.queues(), config.groups())?;
        let service = Arc::new(ScheduleMessageService::new(&writer, jobs));
        recovered.starter.add(&service);
        delays = Some(service);
    }
    let delivers = options.role != Role::Slave;
    if let (Some(delays), Some(offsets)) = (&delays, state.delays.filter(|_| delivers)) {
        delays.take_over(&offsets)?;
    }
    let cleaner = Arc::new(Cleaner::new(CleanerParts {
        writer: Arc::clone(&writer),
        paths: recovered.paths.clone(),
        queues: queues.as_ref().map(|queues| Arc::clone(queues.dispatching.flusher())),
        groups: queues.as_ref().map(|queues| Arc::clone(queues.config.groups())),
        transactions: Arc::clone(&transactions),
        delays: delays.clone(),
        rules,
    }));
    let retention_thread = match options.retention_enable && !is_manual {
        true => Some(start_clean_commit_log(Arc::clone(&cleaner), options)?),
        false => None,
    };
    let replication = Arc::new(Replication::new(ReplicationParts {
        path: path.to_path_buf(),
        writer: Arc::clone(&writer),
        queues: queues.as_ref().map(|QueueServices { dispatching, config }| {
            (Arc::clone(&dispatching.dispatcher), Arc::clone(config.groups()))
        }),
    }));
    let dispatching = queues.as_ref().map(|queues| &queues.dispatching);
    let engine = Engine {
        readable: ReadableStore::of_writer(path.to_path_buf(), &writer, dispatching),
        report: plan.report.clone(),
        writer,
        replication,
        queues,
        delays,
        checkpoint_service,
        cleaner,
        retention_thread,
        transactions,
        checkpoint: Arc::clone(checkpoint),
        relaying: Mutex::default(),
        ending: Mutex::new(Ending { lock: None, abort, keep_abort, outcome: None }),
    };
    if let Some(delays) = engine.delays.as_ref().filter(|_| is_manual) {
        // A thread that was shut down never starts.
        delays.shutdown();
    }
    #[cfg(test)]
    if is_manual && let Ok(groups) = engine.all_groups() {
        groups.time_out_by_hand();
    }
    engine.deliver_delayed();
    engine.replication.start().inspect_err(|_| {
        // Report why replication did not start, and not an error of closing.
        let _ = engine.shut_down(Duration::ZERO);
    })?;
    Ok(engine)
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
