//! Starts the services of a store after recovery.

use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::Log;
use cairnlog_log::internals::Opening;

use super::Engine;
use crate::delivery::delay::{ScheduleMessageService, Scheduled};
use crate::delivery::group::{Groups, Popped, PoppedSource};
use crate::delivery::transaction::Transactions;
use crate::indexes::consume_queue::StaleUnits;
use crate::jobs::Endings;
use crate::jobs::{Jobs, JobsParts, Levels};
use crate::opening::{Dispatching, EngineFiles, QueueServices, Recovered};
use crate::options::{RetentionRule, Role};
use crate::readable::ReadableStore;
use crate::replication::{Replication, ReplicationParts};
use crate::retention::{Cleaner, CleanerParts, RetentionRules, start_clean_commit_log};
use crate::runtime::error::Result;
use crate::state::DelayOffsets;
use crate::sys::disk::Access;
use crate::sys::sync::Mutex;
use crate::writer::{Deduplicator, KeyGenerator, Writer};

/// The writer, and the services that depend on whether the store has queues.
struct Services {
    writer: Arc<Writer>,
    transactions: Arc<Transactions>,
    queues: Option<QueueServices>,
    delays: Option<Arc<ScheduleMessageService>>,
}

pub(super) fn start(opening: Opening<EngineFiles>) -> Result<Engine> {
    let Opening { recovered, services, abort, derived, mut reporter } = opening;
    let EngineFiles { queues: found, state, emptied } = derived;
    let rules = RetentionRules::new(&recovered.options)?;
    let queues = if let Some((offsets, settings)) = state.groups {
        let flusher = services.flusher();
        Some(QueueServices::start(&recovered, found, offsets, settings, flusher, &mut reporter)?)
    } else {
        found.queues.cut(&emptied, StaleUnits::Anywhere)?;
        None
    };
    // The log reserves disk space, so the queues must get theirs first.
    let writer = new_writer(&recovered, Log::new(&recovered, services, abort)?);
    let services = match queues {
        Some(queues) => start_with_queues(&recovered, writer, queues, state.delays)?,
        None => start_without_queues(writer),
    };
    let engine = new_engine(&recovered, services, rules)?;
    engine.deliver_delayed();
    engine.replication.start().inspect_err(|_| {
        // Report why replication did not start, and not an error of closing.
        let _ = engine.shut_down(Duration::ZERO, false);
    })?;
    Ok(engine)
}

/// A writer that knows no queues.
fn new_writer(recovered: &Recovered, log: Log) -> Writer {
    let Recovered { options, environment, .. } = recovered;
    let window_ms = i64::try_from(options.dedup_window_ms).unwrap_or(i64::MAX);
    Writer {
        log,
        options: options.clone(),
        clock: Arc::clone(&environment.clock),
        clock_steps: Arc::clone(&recovered.clock_steps),
        space: Arc::clone(&recovered.space),
        fence: Arc::clone(&recovered.fence),
        metrics: Arc::clone(&recovered.metrics),
        topics: Arc::clone(&recovered.topics),
        keys: KeyGenerator::new(recovered.store_host, environment.clock.wall_ms()),
        jobs: None,
        endings: Endings::new(),
        deduplicator: Deduplicator { index: None, window_ms },
        registry: None,
        moved_spans: Default::default(),
    }
}

fn start_without_queues(writer: Writer) -> Services {
    let writer = writer.attach();
    let transactions = Arc::new(Transactions::new(&writer));
    Services { writer, transactions, queues: None, delays: None }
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
    let new_table = || Arc::new(new_job_table(recovered, &writer, dispatching, groups));
    let jobs = dispatching.flusher().jobs.get_or_init(new_table);
    jobs.set_groups(groups);
    writer.jobs = Some(Arc::clone(jobs));
    writer.load_queue_counts(groups.topics());
    writer.deduplicator.index = dispatching.index().cloned();
    writer.registry = Some(groups.registry());
    let writer = writer.attach();

    let transactions = Arc::new(Transactions::new(&writer));
    transactions.load(&recovered.log, dispatching.queues(), groups)?;
    let delays = Arc::new(ScheduleMessageService::new(&writer, jobs));
    if recovered.options.role != Role::Slave
        && let Some(offsets) = delay_offsets
    {
        delays.take_over(&offsets)?;
    }
    groups.end_failed_originals(jobs, &std::mem::take(&mut queues.unknown_retries));
    // A master can have been a slave until now.
    let is_master = ![Role::None, Role::Slave].contains(&recovered.options.role);
    if (is_master || groups.topics().may_lack_deletions())
        && let Err(error) = super::purging::restore_deletions(&writer, groups)
    {
        tracing::warn!(%error, "the deleted topics cannot be compared with the log");
    }
    if recovered.environment.is_manual {
        // A service that was shut down never starts.
        delays.shutdown();
        #[cfg(test)]
        groups.time_out_by_hand();
    }
    Ok(Services { writer, transactions, queues: Some(queues), delays: Some(delays) })
}

fn new_job_table(
    recovered: &Recovered,
    writer: &Writer,
    dispatching: &Dispatching,
    groups: &Groups,
) -> Jobs {
    let Recovered { options, log, clock_steps, plan, .. } = recovered;
    let parts = JobsParts {
        log: Arc::clone(log),
        flusher: Some(groups.flusher.clone()),
        space: Some(Arc::clone(&writer.space)),
        queues: Arc::clone(dispatching.queues()),
        levels: Levels {
            queues: Arc::clone(dispatching.queues()),
            delays: Arc::clone(&writer.log.builder().levels),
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
fn new_engine(recovered: &Recovered, services: Services, rules: RetentionRules) -> Result<Engine> {
    let Recovered { path, options, environment, .. } = recovered;
    let Services { writer, transactions, queues, delays } = services;
    let dispatching = queues.as_ref().map(|queues| &queues.dispatching);
    let groups = queues.as_ref().map(|queues| Arc::clone(queues.config.groups()));
    let cleaner = Arc::new(Cleaner::new(CleanerParts {
        path: path.clone(),
        writer: Arc::clone(&writer),
        queues: dispatching.map(|it| Arc::clone(it.flusher())),
        groups: groups.clone(),
        transactions: Arc::clone(&transactions),
        delays: delays.clone(),
        rules,
    }));
    let retention = if options.retention_enable && !environment.is_manual {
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
        writer,
        replication,
        queues,
        delays,
        cleaner,
        retention,
        transactions,
        relaying: Mutex::default(),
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
            log: self.writer.log.files(),
            queues: self.dispatching()?.queues(),
            topics: groups.topics(),
            offsets: &groups.offsets,
        };
        let popped = Popped::find(source, |topic| delays.waiting_for(topic))?;
        popped.give_back(source, &self.writer, groups)
    }
}
