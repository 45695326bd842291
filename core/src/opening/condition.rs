//! How a store is doing, as another process sees it.

use std::path::Path;

use cairnlog_log::internals::{paths_of, read_checkpoint};

use crate::files::clock::LEAST_WARNING_MS;
use crate::files::lock::{AbortMarker, is_locked};
use crate::files::space::{Reserves, device_of};
use crate::options::StoreOptions;
use crate::runtime::error::{OrFail, Result};
use crate::runtime::metrics::{self, JobsInMinute, Metrics};
use crate::sys::boot_id;
use crate::sys::disk::{Disk, DiskUsage, OsDisk};

/// The state of a store, as far as it is known without reading its log, which may be damaged.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Condition {
    /// Whether a program or a broker has the store open for writing.
    pub is_open: bool,
    /// Whether the last one has ended without closing the store.
    pub has_crashed: bool,
    /// The metrics of that program. `None` for a broker, or if the store is not open.
    pub metrics: Option<Metrics>,
    /// How far the clock was set when a store noticed that last, since the machine was started.
    pub clock_set_by_ms: Option<i64>,
    /// How full the disk is, as the store judges it before it refuses appends.
    pub used_per_cent: u32,
    /// The free space of this disk, with what the store has reserved.
    pub available_bytes: u64,
}

impl Condition {
    /// Looks at a store, and changes nothing.
    ///
    /// # Errors
    ///
    /// - [`Status::Io`](crate::Status::Io),
    ///   [`Status::PermissionDenied`](crate::Status::PermissionDenied): a file cannot be read.
    pub fn read(store: &Path, options: &StoreOptions) -> Result<Self> {
        let fullness = |usage: &DiskUsage| usage.used_percent();
        let is_open = is_locked(store);
        let reserves = if is_open { Reserves::read(&OsDisk, store)? } else { Reserves::default() };
        let measure = |path: &Path| {
            OsDisk.usage(path).map(|usage| reserves.count_as_free(usage, device_of(&OsDisk, path)))
        };
        let own = measure(store).or_fail("cannot read", store)?;
        // One log directory with space is enough.
        let paths = paths_of(store, options);
        let logs = paths.writable().iter().filter_map(|path| measure(path).ok());
        let usage = logs.min_by_key(fullness).filter(|log| fullness(log) > fullness(&own));
        let usage = usage.unwrap_or(own);
        let clock = read_checkpoint(&OsDisk, store)?.unwrap_or_default().clock;
        let clock_steps =
            clock.clock_steps.iter().filter(|step| step.records.start >= clock.boot_began);
        let mut set_by_ms = clock_steps.map(|step| step.by_ms).rev();
        let set_by_ms = set_by_ms.find(|by_ms| by_ms.unsigned_abs() >= LEAST_WARNING_MS);
        Ok(Self {
            is_open,
            has_crashed: !is_open && AbortMarker::exists(&OsDisk, store)?,
            metrics: if is_open { metrics::read_file(&OsDisk, store)? } else { None },
            clock_set_by_ms: if boot_id() == Some(clock.boot_id) { set_by_ms } else { None },
            used_per_cent: usage.used_percent(),
            available_bytes: usage.available_bytes,
        })
    }

    /// The jobs of the 32 minutes up to `now_ms`, also in a closed store. `None` if a version
    /// before 0.4.0 has opened it last.
    ///
    /// # Errors
    ///
    /// Those of [`Condition::read`].
    pub fn jobs_by_minute(store: &Path, now_ms: i64) -> Result<Option<Vec<JobsInMinute>>> {
        metrics::read_minutes(&OsDisk, store, now_ms)
    }
}
