//! Lets a steering call either change nothing or succeed, also on a full disk.
//!
//! 1. A call that appends several records first checks that the disk has room for all of them.
//! 2. After its change, a call fails only if the store is closed or fenced.

use super::Writer;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// What a change of one job takes beside a copy of its record: markers or a control record, queue
/// units and entries of the index.
const BYTES_PER_JOB: u64 = 1024;

impl Writer {
    /// Fails with [`Status::DiskFull`] unless the disk has room to change so many jobs, and to copy
    /// so many bytes of them. The change of a single job fails by itself.
    pub(crate) fn check_room(&self, jobs: u64, copied_bytes: u64) -> Result<()> {
        if jobs <= 1 {
            return Ok(());
        }
        // A record that does not fit leaves the end of a log file unused.
        let needed = jobs * BYTES_PER_JOB + copied_bytes + copied_bytes / 4;
        match self.space.log_space() {
            Some(space) if space.free_bytes < needed => {
                Err(Error::new(Status::DiskFull, format!("no space is left to change {jobs} jobs"))
                    .at_path(&self.space.store_path)
                    .expected(format!("{needed} free bytes"), space.free_bytes)
                    .advise("free space, name single jobs, or purge the topic"))
            }
            _ => Ok(()),
        }
    }

    /// Takes the outcome of a step that follows a change, such as saving the offsets. The change
    /// holds without that step, so its failure is only logged.
    pub(crate) fn after_change(&self, step: Result<()>) -> Result<()> {
        let Err(error) = step else { return Ok(()) };
        self.log.check_usable()?;
        tracing::warn!(%error, "a change of jobs holds, but is not in all files yet");
        Ok(())
    }
}
