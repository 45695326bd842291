//! The services that use the queues of a store: the dispatcher and consumer groups.

use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::internals::Flusher;

use super::Recovered;
use super::dispatching::Dispatching;
use super::queues::{FoundQueues, raise_next_offsets};
use crate::delivery::group::moves::UnknownRetries;
use crate::delivery::group::{ConfigService, Groups};
use crate::runtime::error::Result;
use crate::runtime::progress::Reporter;
use crate::state::{ConsumerOffsets, Topics};

#[derive(Debug)]
pub(crate) struct QueueServices {
    pub(crate) dispatching: Dispatching,
    pub(crate) config: ConfigService,
    /// The engine ends their originals when it has the job table.
    pub(crate) unknown_retries: UnknownRetries,
}

impl QueueServices {
    /// Dispatches the rest of the log, and starts the services.
    pub(crate) fn start(
        recovered: &Recovered,
        found: FoundQueues,
        offsets: ConsumerOffsets,
        settings: Topics,
        flusher: Flusher,
        reporter: &mut Reporter,
    ) -> Result<Self> {
        let dispatching = Dispatching::start(found, recovered, reporter)?;
        let queues = dispatching.queues();
        // Only the dispatcher finds the queue offsets in RocketMQ's light queues (LMQ).
        raise_next_offsets(queues, &recovered.topics);
        let boot_id = recovered.environment.boot_id;
        if recovered.before.same_boot() {
            offsets.take_left(boot_id)?;
        }
        let is_pooled = recovered.options.transient_store_pool_enable;
        if is_pooled && !recovered.before.clean_stop {
            offsets.mark_untracked(recovered.log.published());
        }
        let mut groups =
            Groups::new(offsets, settings, Arc::clone(queues), Arc::clone(&recovered.log), flusher);
        groups.fit_offsets(&recovered.topics);
        let options = &recovered.options;
        let unknown_retries = groups.unknown_retries(options.role, recovered.before.clean_stop);
        groups.end_copied_originals(&recovered.log, options.role, options.retention_rule)?;
        if unknown_retries.is_empty() {
            groups.offsets.set_retries_from(recovered.log.published());
        }
        // Save lowered offsets at once, because new messages will get these queue offsets again.
        groups.offsets.persist()?;
        // A group relies on messages that it has appended, for example to its retry topic. In a
        // pool they are lost with the process, so its positions must not survive.
        if !is_pooled {
            groups.start_live(boot_id);
        }
        let groups = Arc::new(groups);
        let interval = Duration::from_millis(recovered.options.flush_consumer_offset_interval_ms);
        let clock = Arc::clone(&recovered.environment.clock);
        let config = ConfigService::start(groups, interval, clock)?;
        Ok(Self { dispatching, config, unknown_retries })
    }

    /// Stops the threads, also if some messages are not dispatched yet.
    pub(crate) fn stop(&self) {
        self.dispatching.stop();
        self.config.stop();
    }

    /// Ends the waits of readers, and unmaps the files.
    pub(crate) fn close(&self) {
        self.dispatching.queues().close();
        if let Some(index) = self.dispatching.index() {
            index.close();
        }
        self.dispatching.dispatcher.dispatched().close();
    }
}
