//! The order in which an engine ends.

use std::time::Duration;

use cairnlog_log::internals::{Dependents, store_closed};

use super::Engine;
use crate::delivery::group::Groups;
use crate::jobs::ANY_JOB;
use crate::opening::QueueServices;
use crate::runtime::error::Result;

impl Engine {
    /// Lets listeners finish their messages, for at most `grace`. They can use the store until
    /// then. If it `cleans`, retention then deletes the files that are due. At last it closes the
    /// log, which ends the services in their order.
    pub(super) fn shut_down(&self, grace: Duration, cleans: bool) -> Result<()> {
        if self.writer.log.is_of_parent() {
            return self.writer.log.check_readable();
        }
        if let Some(groups) = self.stop_listeners() {
            groups.finish(grace);
        }
        if cleans {
            self.clean_before_closing();
        }
        self.writer.log.close_with(self)
    }

    /// Lets retention do a last pass, if it runs here. Otherwise a store that only short commands
    /// use would never delete a file.
    pub(crate) fn clean_before_closing(&self) {
        if self.retention.is_some()
            && self.writer.log.check_usable().is_ok()
            && let Err(error) = self.cleaner.closing_pass()
        {
            tracing::warn!(%error, "old files cannot be removed before the store closes");
        }
    }

    /// Ends the polls of consumers. Returns the groups if the store has any and is open.
    pub(super) fn stop_listeners(&self) -> Option<&Groups> {
        if self.writer.log.is_closed() {
            return None;
        }
        let queues = self.queues.as_ref()?;
        let groups = queues.config.groups();
        groups.stop(|| queues.dispatching.dispatcher.interrupt());
        Some(groups)
    }
}

impl Dependents for Engine {
    fn stop_appending(&self) {
        self.writer.endings.notify(|| ANY_JOB);
        if let Some(delays) = &self.delays {
            delays.shutdown();
        }
        self.transactions.checking.program.shutdown();
        self.replication.stop_showing();
        self.replication.stop_copying();
    }

    fn stop_removing(&self) {
        self.cleaner.close();
        if let Some(service) = &self.retention {
            service.stop_and_join();
        }
    }

    /// Queues and index come first, because transactions and groups have positions in the queues.
    fn save(&self, log_end: u64) -> Result<()> {
        let Some(QueueServices { dispatching, config, .. }) = &self.queues else { return Ok(()) };
        dispatching.shutdown(log_end)?;
        let log = self.writer.log.files();
        self.transactions.save_progress(log, dispatching.queues(), config.groups())?;
        config.shutdown()
    }

    fn stop(&self, saved: Result<()>) -> Result<()> {
        // Slaves get the rest of the log, for at most 3 seconds.
        self.replication.stop_sending();
        self.writer.log.copies().close(&store_closed());
        // The store is complete without the list of delivered messages, which the log has, too.
        let outcome = saved.and_then(|()| self.delays.as_ref().map_or(Ok(()), |it| it.close()));
        if let Some(queues) = &self.queues {
            queues.stop();
        }
        if let Some(jobs) = &self.writer.jobs {
            jobs.release();
        }
        outcome
    }

    fn has_failed_sync(&self) -> bool {
        self.queues.as_ref().is_some_and(|queues| queues.dispatching.has_failed_sync())
    }

    fn close_files(&self) {
        if let Some(queues) = &self.queues {
            queues.close();
        }
    }
}
