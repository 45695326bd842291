//! What opening a store hands on: the machine below it, and the recovered log.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::queues::FoundQueues;
use crate::files::allocate::{AllocateMappedFileService, AllocateSettings};
use crate::files::clock::{Clock, ClockSteps, LEAST_WARNING_MS, SystemClock};
use crate::files::lock::AbortMarker;
use crate::files::mapped::{MappedFileQueue, QueuePaths, StagingBuffer, TransientStorePool};
use crate::files::space::SpaceAccount;
use crate::files::state::delay_offsets::DelayOffsets;
use crate::files::state::{ConsumerOffsets, Topics};
use crate::log::checkpoint::CheckpointFile;
use crate::log::commit_log::TopicTable;
use crate::log::commit_log::last_shutdown::LastShutdown;
use crate::log::commit_log::recover::Plan;
use crate::options::{FlushMode, Role, StoreOptions};
use crate::runtime::error::{Error, Result};
use crate::runtime::fence::Fence;
use crate::runtime::metrics::Recorder;
use crate::runtime::periodic::Starter;
use crate::runtime::progress::Reporter;
use crate::sys::disk::{Disk, HeldDisk};
use crate::sys::{HAS_LARGE_FOLIOS, boot_id};
use crate::types::status::Status;

/// The size of the staging buffer, which only synchronous flush uses. It has room for more than is
/// appended between two syncs.
const STAGING_BYTES: u64 = 4 << 20;

/// The file system, the clock and the boot id that a store uses. Tests replace them.
#[derive(Debug, Clone)]
pub(crate) struct Environment {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) boot_id: Option<u64>,
    /// Whether the caller dispatches, delivers and runs retention step by step, in place of the
    /// threads of the store.
    pub(crate) is_manual: bool,
}

impl Environment {
    pub(crate) fn of_this_machine() -> Self {
        Self {
            disk: Arc::new(HeldDisk::default()),
            clock: Arc::new(SystemClock),
            boot_id: boot_id(),
            is_manual: false,
        }
    }

    /// For one more opening. The real disk belongs to one.
    pub(crate) fn renewed(&self) -> Self {
        if self.is_manual {
            self.clone()
        } else {
            Self { clock: Arc::clone(&self.clock), ..Self::of_this_machine() }
        }
    }
}

/// A store whose log is recovered, before its services start.
pub(crate) struct Recovered {
    pub(crate) path: PathBuf,
    pub(crate) options: StoreOptions,
    /// The host in the ids of new records.
    pub(crate) store_host: SocketAddr,
    pub(crate) environment: Environment,
    pub(crate) before: LastShutdown,
    pub(crate) plan: Plan,
    pub(crate) paths: QueuePaths,
    pub(crate) log: Arc<MappedFileQueue>,
    pub(crate) topics: Arc<TopicTable>,
    pub(crate) checkpoint: Arc<CheckpointFile>,
    pub(crate) clock_steps: Arc<ClockSteps>,
    pub(crate) fence: Arc<Fence>,
    pub(crate) metrics: Arc<Recorder>,
    pub(crate) starter: Arc<Starter>,
    pub(crate) space: Arc<SpaceAccount>,
}

impl Recovered {
    /// Starts the service that creates log files.
    pub(crate) fn start_allocation(&self, buffers: Buffers) -> Result<AllocateMappedFileService> {
        let Self { options, log, fence, paths, .. } = self;
        if let Some(staging) = buffers.staging {
            log.set_staging(staging);
        } else if HAS_LARGE_FOLIOS && !paths.writable().iter().all(|it| log.disk().is_in_memory(it))
        {
            log.write_policy().enable(log.published());
        }
        let settings = AllocateSettings {
            paths: paths.clone(),
            write_limit: Arc::clone(&self.checkpoint) as _,
            starter: Arc::clone(&self.starter),
            space: Arc::clone(&self.space),
            reserve_ahead_bytes: options.reserve_ahead_bytes,
            synced_often: options.flush_mode == FlushMode::Sync,
            warm: options.warm_mapped_file_enable,
            pool: buffers.pool,
            fail_without_buffer: options.fast_fail_if_no_buffer,
        };
        AllocateMappedFileService::start(Arc::clone(log), settings, fence)
    }

    /// Logs the result of recovery. Warns if the store is a damaged copy, or if the clock is behind
    /// the store time of the newest message.
    pub(crate) fn say_opened(&self) {
        let Self { before, plan, .. } = self;
        let path = self.path.display();
        let report = &plan.report;
        tracing::info!(
            %path, clean_stop = report.clean_stop, records = report.records, end = plan.end,
            bytes_set_aside = report.bytes_set_aside, took = ?report.duration, "store opened"
        );
        if let Some(damage) = report.damage.as_ref()
            && before.is_copy_of_open()
        {
            tracing::warn!(%path, "{damage}");
        }
        let ahead_ms = plan.last_timestamp_ms.saturating_sub(self.environment.clock.wall_ms());
        if ahead_ms >= LEAST_WARNING_MS.cast_signed() {
            tracing::warn!(
                %path, ahead_ms,
                "the clock was set back since the newest message was stored: until it has reached \
                 that time, new messages get the same store time"
            );
        }
    }
}

/// Everything of which a store is made.
pub(crate) struct Opening {
    pub(crate) recovered: Recovered,
    pub(crate) queues: FoundQueues,
    pub(crate) state: StateFiles,
    pub(crate) buffers: Buffers,
    pub(crate) abort: AbortMarker,
    /// Whether the `abort` file stays after a clean shutdown. This is so if the store has queues,
    /// but was opened with `consume_queue_enable` off, so that the queues lack the new messages. If
    /// RocketMQ opens the store next, it finds `abort` and adds them.
    pub(crate) keep_abort: bool,
    pub(crate) reporter: Reporter,
}

/// Buffers for appends. `open` allocates them before it changes any file, because there may not be
/// enough memory.
pub(crate) struct Buffers {
    pub(crate) pool: Option<TransientStorePool>,
    pub(crate) staging: Option<StagingBuffer>,
}

impl Buffers {
    pub(crate) fn new(options: &StoreOptions, file_size_bytes: u64) -> Result<Self> {
        let pool = make_pool(options, file_size_bytes)?;
        let stages = options.flush_mode == FlushMode::Sync && pool.is_none();
        let staging = stages.then(|| StagingBuffer::new(STAGING_BYTES)).transpose()?;
        Ok(Self { pool, staging })
    }
}

/// The content of the state files. `open` reads them before it changes any file, because it fails
/// if one is damaged.
#[derive(Default)]
pub(crate) struct StateFiles {
    /// `None` if `consume_queue_enable` is off.
    pub(crate) groups: Option<(ConsumerOffsets, Topics)>,
    pub(crate) delays: Option<DelayOffsets>,
}

impl StateFiles {
    pub(crate) fn load(disk: &Arc<dyn Disk>, path: &Path, options: &StoreOptions) -> Result<Self> {
        if !options.consume_queue_enable {
            return Ok(Self::default());
        }
        let offsets = ConsumerOffsets::load(Arc::clone(disk), path)?;
        let groups = Some((offsets, Topics::load(Arc::clone(disk), path)?));
        Ok(Self { groups, delays: Self::delay_offsets(disk, path, options)? })
    }

    /// `None` if the file is damaged, and the store does not deliver delayed messages.
    pub(crate) fn delay_offsets(
        disk: &Arc<dyn Disk>,
        path: &Path,
        options: &StoreOptions,
    ) -> Result<Option<DelayOffsets>> {
        let offsets = DelayOffsets::load(Arc::clone(disk), path);
        if options.schedule_enable { offsets.map(Some) } else { Ok(offsets.ok()) }
    }
}

fn make_pool(options: &StoreOptions, size_bytes: u64) -> Result<Option<TransientStorePool>> {
    if !options.transient_store_pool_enable || options.role == Role::Slave {
        return Ok(None);
    }
    let size = usize::try_from(size_bytes)
        .map_err(|_| Error::new(Status::OutOfMemory, "a file size exceeds the address space"))?;
    TransientStorePool::new(options.transient_store_pool_size, size).map(Some)
}
