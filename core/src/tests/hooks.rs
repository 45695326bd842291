//! What tests ask a store beyond its API. This is a module of `engine`, because it uses private
//! fields.

use std::time::{Duration, Instant};

use cairnlog_log::MessageView;

use crate::Store;
use crate::delivery::delay::ScheduleMessageService;
use crate::delivery::group::Groups;
use crate::delivery::transaction::Transactions;
use crate::files::codec::record::BLANK_BYTES;
use crate::replication::{MasterParts, OwnLog, ReplicationParts};
use crate::retention::Cleaner;
use crate::runtime::error::Result;

impl Store {
    /// When the first unacknowledged message of a group times out that does so after a time.
    pub(crate) fn next_timeout(&self, group: &str, after: Instant) -> Option<Instant> {
        self.engine().all_groups().ok()?.next_timeout(group, after)
    }

    /// The host in the ids of new records.
    pub(crate) fn store_host(&self) -> std::net::SocketAddr {
        self.engine().writer.log.store_host()
    }

    pub(crate) fn group_states(&self) -> &Groups {
        self.engine().all_groups().unwrap()
    }

    /// The dead letters of a group, each with its job's id and first topic.
    pub(crate) fn dead_letters(&self, group: &str) -> Result<Vec<(String, String, MessageView)>> {
        self.engine().dead_letters(group)?.list(&self.group_states())
    }

    /// Whether another thread asked for the append lock while it was held.
    pub(crate) fn lock_is_asked_for(&self) -> bool {
        self.engine().writer.log.is_asked_for()
    }

    /// Whether a waiting reader dispatches in place of the dispatcher thread.
    pub(crate) fn reader_dispatches(&self) -> bool {
        let queues = self.engine().queues.as_ref();
        queues.is_some_and(|queues| queues.dispatching.dispatcher.reader_dispatches())
    }

    fn schedule(&self) -> Option<&ScheduleMessageService> {
        self.engine().delays.as_deref().filter(|delays| delays.delivers())
    }

    /// Delivers the delayed messages that are due, as the service thread does.
    pub(crate) fn deliver_due(&self) -> Option<Duration> {
        self.schedule()?.round()
    }

    /// Dispatches the rest of the log, as the dispatcher thread does.
    pub(crate) fn dispatch_all(&self) -> Result<()> {
        self.engine().dispatch_appended()
    }

    /// Appends waiting delayed messages again, as retention does before it removes their log files.
    pub(crate) fn keep_delayed_before(&self, offset: u64) -> Result<()> {
        self.engine().delays.as_ref().unwrap().keep_before(offset)
    }

    /// Saves the job table if it is time for that, as the service thread does.
    pub(crate) fn save_jobs(&self) -> Result<bool> {
        self.engine().dispatching()?.flusher().save_jobs()
    }

    /// The open transactions.
    pub(crate) fn transactions(&self) -> &Transactions {
        &self.engine().transactions
    }

    /// Asks the checker about the open transactions that are due, as the service thread does.
    pub(crate) fn check_transactions(&self) -> Option<Duration> {
        self.engine().transactions.check_due()
    }

    /// Whether the thread that asks about open transactions was started.
    pub(crate) fn checks_transactions(&self) -> bool {
        self.engine().transactions.checking.program.thread.is_started()
    }

    /// Syncs the queues and updates the checkpoint, as the service thread does.
    pub(crate) fn flush_queues(&self) -> Result<()> {
        self.engine().dispatching()?.flusher().flush()
    }

    /// What a master sends to its slaves.
    pub(crate) fn master_parts(&self) -> MasterParts {
        self.engine().replication.parts.of_master()
    }

    pub(crate) fn replication_parts(&self) -> &ReplicationParts {
        &self.engine().replication.parts
    }

    /// The store as a slave copies to it.
    pub(crate) fn own_log(&self) -> OwnLog {
        self.engine().replication.parts.own_log().unwrap()
    }

    /// The head of the blank at a physical offset.
    pub(crate) fn blank_at(&self, offset: u64) -> Vec<u8> {
        let pin = self.engine().writer.log.files().pin(offset);
        pin.map(|pin| pin.bytes()[..BLANK_BYTES as usize].to_vec()).unwrap_or_default()
    }

    /// Removes log files, one round at a time.
    pub(crate) fn cleaner(&self) -> &Cleaner {
        &self.engine().cleaner
    }
}
