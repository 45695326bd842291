//! Keeps the files up to date that tell a broker which jobs wait. An export is made from a snapshot
//! of the job table, and is written when the log is durable up to there.

use std::fmt;
use std::path::Path;

use crate::jobs::Table;
use crate::runtime::error::Result;
use crate::sys::disk::Disk;
use crate::writer::Writer;

/// The time until the next check whether the log is durable up to a snapshot.
const DURABLE_AFTER_MS: u64 = 1000;

/// One kind of export.
pub(super) struct Format {
    /// How often an open store writes it at most.
    pub(super) interval_ms: fn(&Writer) -> u64,
    /// Prepares the next export at a time. `None` if the last one is exact.
    pub(super) stage: fn(&Writer, &mut Table, i64) -> Result<Option<Staged>>,
}

type Write = Box<dyn FnOnce(&Writer) -> Result<()> + Send>;

/// An export that waits until the log is durable up to `position`.
pub(super) struct Staged {
    pub(super) position: u64,
    /// The least time until the next export, which grows with the work for this one.
    pub(super) pause_ms: u64,
    pub(super) write: Write,
}

impl fmt::Debug for Staged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Staged").field("position", &self.position).finish_non_exhaustive()
    }
}

/// The state of one kind of export in an open store.
#[derive(Debug, Default)]
pub(super) struct Export {
    /// The monotonic time of the next check.
    check_at_ms: Option<u64>,
    staged: Option<Staged>,
}

impl Export {
    /// Writes an export if it is time for that. Returns the time until the next call.
    pub(super) fn write_in_time(&mut self, writer: &Writer, format: &Format) -> Option<u64> {
        let now = writer.clock.monotonic_ms();
        let interval_ms = (format.interval_ms)(writer).max(1);
        let at = *self.check_at_ms.get_or_insert(now.saturating_add(interval_ms));
        if now < at {
            return Some(at - now);
        }
        let wait_ms = self.step(writer, format, interval_ms).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot write for a broker which delayed messages wait");
            Some(interval_ms)
        });
        self.check_at_ms = wait_ms.map(|wait_ms| now.saturating_add(wait_ms));
        wait_ms
    }

    fn step(&mut self, writer: &Writer, format: &Format, interval_ms: u64) -> Result<Option<u64>> {
        if self.staged.is_none() {
            self.staged = writer
                .with_job_table_and_time(|table, now_ms| (format.stage)(writer, table, now_ms))?;
        }
        let durable = writer.log.files().durable().get();
        match self.staged.take_if(|staged| staged.position <= durable) {
            Some(Staged { pause_ms, write, .. }) => {
                write(writer).map(|()| Some(interval_ms.max(pause_ms)))
            }
            None => Ok(self.staged.is_some().then_some(DURABLE_AFTER_MS.min(interval_ms))),
        }
    }
}

impl Format {
    /// Writes the export unless the last one is exact. The log must be durable.
    pub(super) fn write_if_stale(
        &self,
        writer: &Writer,
        table: &mut Table,
        now_ms: i64,
    ) -> Result<()> {
        (self.stage)(writer, table, now_ms)?.map_or(Ok(()), |staged| (staged.write)(writer))
    }
}

pub(super) fn disk_and_path(writer: &Writer) -> (&dyn Disk, &Path) {
    (writer.log.files().disk(), &writer.space.store_path)
}
