//! Commits and syncs for the services of the engine that start before the [`Log`](crate::Log).

use std::sync::Arc;

use super::{FlushService, FlushServices};
use crate::runtime::error::Result;

/// A failure of either call fences the log.
#[derive(Debug, Clone)]
pub struct Flusher(Arc<FlushService>);

impl FlushServices {
    pub(crate) fn flusher(&self) -> Flusher {
        Flusher(Arc::clone(&self.sync))
    }
}

impl Flusher {
    /// Writes all that is published to the page cache, so that it can be read. A log that is fenced
    /// for another cause still does this.
    pub fn commit(&self) -> Result<()> {
        let context = &self.0.runs.context;
        if context.queue.commit(0).inspect_err(|error| context.fence.raise(error))? {
            context.readers.committed(context.queue.committed().get());
        }
        Ok(())
    }

    /// Makes all that is published durable.
    pub fn sync(&self) -> Result<()> {
        let files = &self.0.runs.context.queue;
        if files.durable().get() >= files.published() {
            return Ok(());
        }
        self.0.request_flush().wait(None).unwrap_or(Ok(()))
    }
}
