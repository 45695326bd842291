//! `CheckpointService`: saves in the checkpoint how far the log is durable. It runs in a store
//! without consume queues. With them, `FlushConsumeQueueService` does this.

use std::sync::Arc;
use std::time::Duration;

use crate::checkpoint::CheckpointFile;
use crate::files::mapped::MappedFileQueue;
use crate::runtime::error::Result;
use crate::runtime::periodic::Period;
use crate::runtime::pool::Service;
use crate::runtime::service::Signal;

/// Starts the service. It updates the checkpoint about `interval` after `signal` was woken.
/// Before that it calls `save_offsets`, and retries in each interval while this returns false.
///
/// If it panics, the next recovery only writes more of the log again.
pub(crate) fn start_checkpoint_service(
    log: Arc<MappedFileQueue>,
    checkpoint: Arc<CheckpointFile>,
    interval: Duration,
    signal: Arc<Signal>,
    save_offsets: impl Fn() -> bool + Send + 'static,
) -> Result<Service> {
    let failure = "the checkpoint cannot be written";
    Period { signal, interval, rest_per_work: 0, failure }.start(move || {
        let is_saved = save_offsets();
        checkpoint.save_durable(log.durable().get()).map(|()| !is_saved)
    })
}
