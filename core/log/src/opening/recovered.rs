//! What opening a store hands on: the machine below it, and the recovered log.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use crate::checkpoint::CheckpointFile;
use crate::commit_log::last_shutdown::LastShutdown;
use crate::commit_log::recover::Plan;
use crate::commit_log::{BlockIndexWriter, TopicTable};
use crate::files::allocate::{AllocateMappedFileService, AllocateSettings};
use crate::files::clock::{Clock, ClockSteps, LEAST_WARNING_MS, SystemClock};
use crate::files::lock::{AbortMarker, LockMark};
use crate::files::mapped::{MappedFileQueue, QueuePaths, StagingBuffer, TransientStorePool};
use crate::files::space::SpaceAccount;
use crate::flush::{Acknowledged, FlushServices, Flusher};
use crate::options::{FlushMode, Role, StoreOptions};
use crate::runtime::error::{Error, Result};
use crate::runtime::fence::Fence;
use crate::runtime::metrics::Recorder;
use crate::runtime::progress::Reporter;
use crate::runtime::replica_acks::ReplicaAcks;
use crate::sys::disk::{Disk, HeldDisk};
use crate::sys::{HAS_LARGE_FOLIOS, boot_id};
use crate::types::status::Status;

/// The size of the staging buffer, which only synchronous flush uses. It has room for more than is
/// appended between two syncs.
const STAGING_BYTES: u64 = 4 << 20;

/// The file system, the clock and the boot id that a store uses. Tests replace them.
#[derive(Debug, Clone)]
pub struct Environment {
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub boot_id: Option<u64>,
    /// Whether the caller dispatches, delivers and runs retention step by step, in place of the
    /// threads of the store.
    pub is_manual: bool,
}

impl Environment {
    pub fn of_this_machine() -> Self {
        Self {
            disk: Arc::new(HeldDisk::default()),
            clock: Arc::new(SystemClock),
            boot_id: boot_id(),
            is_manual: false,
        }
    }

    /// For one more opening. The real disk belongs to one.
    pub fn renewed(&self) -> Self {
        if self.is_manual {
            self.clone()
        } else {
            Self { clock: Arc::clone(&self.clock), ..Self::of_this_machine() }
        }
    }
}

/// A store whose log is recovered, before its services start.
pub struct Recovered {
    pub path: PathBuf,
    pub options: StoreOptions,
    /// The host in the ids of new records.
    pub store_host: SocketAddr,
    pub environment: Environment,
    pub before: LastShutdown,
    pub plan: Plan,
    pub paths: QueuePaths,
    pub log: Arc<MappedFileQueue>,
    pub topics: Arc<TopicTable>,
    pub checkpoint: Arc<CheckpointFile>,
    pub(crate) lock_mark: LockMark,
    pub clock_steps: Arc<ClockSteps>,
    pub fence: Arc<Fence>,
    pub metrics: Arc<Recorder>,
    pub space: Arc<SpaceAccount>,
}

impl Recovered {
    pub(super) fn start_services(&self, buffers: Buffers) -> Result<LogServices> {
        let Self { options, log, fence, metrics, .. } = self;
        let block_index = BlockIndexWriter::new(log, &self.space);
        if options.is_of_backup {
            // A backup has only files that it has synced.
            block_index.close();
        }
        let allocate = self.start_allocation(buffers, &block_index)?;
        let acknowledged = Acknowledged {
            log: Arc::clone(log),
            waits_for_sync: options.flush_mode == FlushMode::Sync,
            copies: Arc::new(ReplicaAcks::new(options.needed_slaves(options.role))),
        };
        let flush = FlushServices::start(&acknowledged, fence, metrics, options)?;
        Ok(LogServices { allocate, block_index, acknowledged, flush })
    }

    /// Starts the service that creates log files.
    fn start_allocation(
        &self,
        buffers: Buffers,
        block_index: &Arc<BlockIndexWriter>,
    ) -> Result<AllocateMappedFileService> {
        let Self { options, log, fence, paths, .. } = self;
        let has_large_folios =
            HAS_LARGE_FOLIOS && !paths.writable().iter().all(|it| log.disk().is_in_memory(it));
        if has_large_folios {
            log.write_policy().expect_large_folios();
        }
        if let Some(staging) = buffers.staging {
            log.set_staging(staging);
        } else if has_large_folios {
            log.write_policy().enable(log.published());
        }
        if options.warm_mapped_file_enable {
            log.keep_pages_mapped();
        }
        let settings = AllocateSettings {
            paths: paths.clone(),
            write_limit: Arc::clone(&self.checkpoint) as _,
            spare_work: Arc::clone(block_index) as _,
            space: Arc::clone(&self.space),
            reserve_ahead_bytes: options.reserve_ahead_bytes,
            grows_from: options.has_growing_reserve().then(|| log.published()),
            synced_often: options.flush_mode == FlushMode::Sync,
            warm: options.warm_mapped_file_enable,
            pool: buffers.pool,
            fail_without_buffer: options.fast_fail_if_no_buffer,
        };
        AllocateMappedFileService::start(Arc::clone(log), settings, fence)
    }

    /// Logs the result of recovery. Warns if the log has old damage, if the store is a damaged
    /// copy, or if the clock is behind the store time of the newest message.
    pub(crate) fn say_opened(&self) {
        let Self { before, plan, .. } = self;
        let path = self.path.display();
        let report = &plan.report;
        tracing::info!(
            %path, clean_stop = report.clean_stop, records = report.records, end = plan.end,
            bytes_set_aside = report.bytes_set_aside, took = ?report.duration, "store opened"
        );
        // A backup warns of it by itself.
        if let Some(first) = plan.old_damage.first.as_ref().filter(|_| !self.options.is_of_backup) {
            let what = "the log is damaged: a read that needs a damaged record fails";
            tracing::warn!(places = plan.old_damage.places, %first, "{what}");
        } else if let Some(damage) = report.damage.as_ref().filter(|_| before.is_copy_of_open()) {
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

/// The services that create log files and sync them.
pub struct LogServices {
    pub(crate) allocate: AllocateMappedFileService,
    pub(crate) block_index: Arc<BlockIndexWriter>,
    pub(crate) acknowledged: Acknowledged,
    pub(crate) flush: FlushServices,
}

impl LogServices {
    pub fn flusher(&self) -> Flusher {
        self.flush.flusher()
    }
}

/// Everything of which a store is made.
pub struct Opening<D> {
    pub recovered: Recovered,
    pub services: LogServices,
    pub abort: AbortMarker,
    pub derived: D,
    pub reporter: Reporter,
}

/// Buffers for appends. `open` allocates them before it changes any file, because there may not be
/// enough memory.
pub(crate) struct Buffers {
    pub pool: Option<TransientStorePool>,
    pub staging: Option<StagingBuffer>,
}

impl Buffers {
    pub(crate) fn new(options: &StoreOptions, file_size_bytes: u64) -> Result<Self> {
        let pool = make_pool(options, file_size_bytes)?;
        let stages = options.flush_mode == FlushMode::Sync && pool.is_none();
        let staging = stages.then(|| StagingBuffer::new(STAGING_BYTES)).transpose()?;
        Ok(Self { pool, staging })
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
