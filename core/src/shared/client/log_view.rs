//! The log as one process knows it: from its own view of the files, and from the leader's answers.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use cairnlog_log::internals::KnownEnds;
use cairnlog_log::{MessageView, Pending};

use super::tail_syncs::{SyncsForTails, TailSyncs};
use crate::backend::{Backend, Positions, Waiting};
use crate::delivery::read::{LeaderLog, QueueBatch, ReadRequest, WaitFuture};
use crate::files::codec::RecordView;
use crate::options::FlushMode;
use crate::readable::StoreReader;
use crate::runtime::error::{Error, Result};
use crate::shared::election::Election;
use crate::shared::leader::calls::Calls;
use crate::shared::transport::Limit;
use crate::sys::sync::Mutex;
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;

/// How long a process waits for a record after the leader has named it.
const RECORD_IS_SEEN_AFTER: Duration = Duration::from_secs(5);
/// For how long a process goes by the end of the log in the last answer. If the leader goes, the
/// process looks for its records from there on.
const END_IS_KNOWN_FOR: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(crate) struct LogView {
    pub(crate) election: Arc<Election>,
    /// All reads of the program go through this, so that they outlast each leader.
    pub(crate) reader: StoreReader,
    /// The end of the log in the last answer, and when it came.
    last_end: Mutex<Option<(u64, Instant)>>,
    /// The highest positions in any answer.
    end: AtomicU64,
    durable: AtomicU64,
    dispatched: AtomicU64,
    /// Whether the dispatcher was blocked when it was last asked to dispatch.
    is_blocked: AtomicBool,
    /// Whether the leader did not answer then.
    is_stalled: AtomicBool,
    /// The log extends at least to this physical offset, which can be inside a record.
    readable_to: AtomicU64,
    /// The end of the last append of this process that returned without its sync.
    appended: AtomicU64,
    /// The end of the last append of this process, with or without a sync.
    own_end: AtomicU64,
    /// The last append that this process has sent, until it is known to be durable.
    unsynced: Mutex<Option<AppendResult>>,
    pub(crate) tail_syncs: TailSyncs,
}

impl LogView {
    pub(crate) fn new(election: &Arc<Election>, reader: StoreReader) -> Arc<Self> {
        let view = Arc::new_cyclic(|own| Self {
            election: Arc::clone(election),
            reader,
            last_end: Mutex::default(),
            end: AtomicU64::default(),
            durable: AtomicU64::default(),
            dispatched: AtomicU64::default(),
            is_blocked: AtomicBool::default(),
            is_stalled: AtomicBool::default(),
            readable_to: AtomicU64::default(),
            appended: AtomicU64::default(),
            own_end: AtomicU64::default(),
            unsynced: Mutex::default(),
            tail_syncs: TailSyncs::new(Weak::<Self>::clone(own)),
        });
        view.reader.watched.set_leader(Arc::downgrade(&view) as _);
        view
    }

    /// Whether this process waits for the sync of what it appends.
    pub(crate) fn is_sync(&self) -> bool {
        self.election.options().flush_mode == FlushMode::Sync
    }

    pub(crate) fn advance_end(&self, end: u64) {
        *self.last_end.lock() = Some((end, Instant::now()));
        self.end.fetch_max(end, Ordering::Relaxed);
    }

    /// Call this when the leader has named a record.
    pub(crate) fn advance_to_record(&self, offset: PhysicalOffset) {
        self.readable_to.fetch_max(offset.get().saturating_add(1), Ordering::Relaxed);
    }

    fn advance(&self, positions: Positions) -> Positions {
        self.advance_end(positions.end.get());
        self.durable.fetch_max(positions.durable.get(), Ordering::Relaxed);
        self.dispatched.store(positions.dispatched.get(), Ordering::Relaxed);
        positions
    }

    /// Call this for an append of this process.
    pub(crate) fn remember_own(&self, last: AppendResult) {
        self.own_end.fetch_max(last.end_offset().get(), Ordering::Relaxed);
    }

    /// Like [`Self::remember_own`], for an append whose sync this process has not seen.
    pub(crate) fn remember_unsynced(&self, last: AppendResult) {
        self.remember_own(last);
        let mut unsynced = self.unsynced.lock();
        if unsynced.is_none_or(|known| known.physical_offset < last.physical_offset) {
            *unsynced = Some(last);
        }
        if !self.is_sync() {
            self.appended.fetch_max(last.end_offset().get(), Ordering::Relaxed);
        }
    }

    /// The messages before this physical offset must be found by reads of this process, even if the
    /// leader has a sync store.
    pub(crate) fn appended(&self) -> u64 {
        self.appended.load(Ordering::Relaxed)
    }

    pub(crate) fn unsynced(&self) -> Option<AppendResult> {
        *self.unsynced.lock()
    }

    pub(crate) fn positions(&self, limit: Limit) -> Result<Positions> {
        self.election.ask_within(limit).positions().map(|positions| self.advance(positions))
    }

    /// How far the log is at least, without asking.
    pub(crate) fn known_positions(&self) -> Positions {
        let known = [&self.end, &self.durable, &self.dispatched];
        let [end, durable, dispatched] =
            known.map(|known| PhysicalOffset::new(known.load(Ordering::Relaxed)));
        Positions { end, durable, dispatched }
    }

    /// A physical offset at or before the end of the log, from a moment ago.
    pub(crate) fn end_before(&self, limit: Limit) -> Result<u64> {
        let known = self.last_end.lock().filter(|(_, since)| since.elapsed() < END_IS_KNOWN_FOR);
        known.map_or_else(|| Ok(self.positions(limit)?.end.get()), |(end, _)| Ok(end))
    }

    /// Syncs the log, and checks that it has these appends. If the sync of a leader fails, the next
    /// one continues with what is on the disk, and that may lack them.
    pub(crate) fn flush_with(&self, appended: &[AppendResult], limit: Limit) -> Result<()> {
        let unsynced = self.unsynced();
        self.advance(self.election.ask_within(limit).flush()?);
        self.unsynced.lock().take_if(|last| Some(*last) == unsynced);
        if !self.election.has_seen_failover() {
            return Ok(());
        }
        appended.iter().chain(&unsynced).find(|one| !self.has(one)).map_or(Ok(()), |lost| {
            let what = "the disk has lost the message before it was durable";
            Err(Error::new(Status::Io, what).with_appended(*lost))
        })
    }

    /// Call this after a call that appends. The leader may have an async store.
    pub(crate) fn sync_if_wanted(&self) -> Result<()> {
        let is_synced =
            self.election.service().is_some_and(|it| it.engine.writer.log.syncs_appends());
        if self.is_sync() && !is_synced { self.flush_with(&[], Limit::NONE) } else { Ok(()) }
    }

    fn has(&self, appended: &AppendResult) -> bool {
        let is_same = |message: MessageView| {
            (message.queue_offset(), message.store_timestamp_ms())
                == (appended.queue_offset, appended.store_timestamp_ms)
        };
        self.reader.read_record_at(appended.physical_offset).is_ok_and(is_same)
            // Retention removes only what was durable.
            || appended.physical_offset < self.reader.min_offset()
    }

    /// Reads a record that the leader has named.
    pub(crate) fn read_named(&self, offset: PhysicalOffset) -> Result<MessageView> {
        // The engine need not look for the end of the log.
        let local =
            self.election.service().map(|service| service.engine.readable().read_record_at(offset));
        local.and_then(Result::ok).map_or_else(
            || {
                if offset.get() >= self.reader.log.committed().get() {
                    self.advance_to_record(offset);
                    self.reader.wait_readable(offset, RECORD_IS_SEEN_AFTER)?;
                }
                self.reader.read_record_at(offset)
            },
            Ok,
        )
    }

    /// Has the leader dispatch, unless the queues are known to have all that the log has.
    pub(crate) fn catch_up(&self) {
        if self.dispatched() < self.reader.max_offset().get() {
            self.dispatch();
        }
    }

    /// Waits until the queues have the messages before a physical offset. Asks the leader only
    /// while the log has them.
    pub(crate) fn wait_dispatched_async(self: &Arc<Self>, end: u64) -> Result<WaitFuture> {
        let view = Arc::downgrade(self);
        self.reader.watched.wait_async(move || {
            view.upgrade().is_some_and(|view| {
                if view.dispatched() < end && view.reader.max_offset().get() >= end {
                    view.dispatch();
                }
                view.dispatched() >= end
            })
        })
    }

    /// Shows `visit` the records from a physical offset to the end of the log, and returns that
    /// end.
    pub(crate) fn look_up(
        &self,
        since: u64,
        limit: Limit,
        visit: &mut dyn FnMut(&RecordView<'_>),
    ) -> Result<u64> {
        let end = self.positions(limit)?.end.get();
        let unknown = |why: &dyn std::fmt::Display| {
            let what = format!("the leader has gone, and the log does not tell what it did: {why}");
            Error::new(Status::Io, what).at_offset(since)
        };
        if since >= end {
            return Ok(end);
        }
        let mut scan =
            self.reader.scan_records(PhysicalOffset::new(since)).map_err(|why| unknown(&why))?;
        while scan.offset().get() < end {
            // The log can end with the blank that fills a file.
            match scan.next().transpose().map_err(|why| unknown(&why))? {
                Some(message) if message.physical_offset().get() < end => visit(&message.record()),
                None if self.reader.max_offset().get() < end => {
                    return Err(unknown(&"it is shorter"));
                }
                Some(_) | None => break,
            }
        }
        Ok(end)
    }
}

impl SyncsForTails for LogView {
    /// Beside a stalled leader, tails continue with what is durable, and keep their timeouts.
    fn sync_for_tails(&self) -> Result<()> {
        match self.election.ask_within(Limit::now()).sync_for_tails() {
            Err(error) if error.status() == Status::WaitTimeout => Ok(()),
            synced => synced.map(|positions| _ = self.advance(positions)),
        }
    }
}

impl KnownEnds for LogView {
    fn known_end(&self) -> u64 {
        match self.election.service() {
            Some(service) => service.engine.commit_appends(),
            None => self.end.load(Ordering::Relaxed).max(self.readable_to.load(Ordering::Relaxed)),
        }
    }

    fn known_durable(&self) -> u64 {
        match self.election.service() {
            Some(service) => service.engine.positions().durable.get(),
            None => self.durable.load(Ordering::Relaxed),
        }
    }

    fn begin_sync_for_tails(&self) -> Result<Pending> {
        // A forked child has no thread for it.
        self.election.session.check_open()?;
        self.tail_syncs.begin()
    }
}

impl LeaderLog for LogView {
    fn read_here(&self, request: &ReadRequest<'_>) -> Option<QueueBatch> {
        self.election.service()?.engine.readable().read(request).ok()
    }

    fn dispatched(&self) -> u64 {
        match self.election.service() {
            Some(service) => service.engine.positions().dispatched.get(),
            None => self.dispatched.load(Ordering::Relaxed),
        }
    }

    /// Does not wait for a stalled leader.
    fn dispatch(&self) -> bool {
        let asked = self.election.ask_within(Limit::now()).dispatch(self.appended());
        self.is_stalled.store(asked.is_err(), Ordering::Relaxed);
        let is_blocked = asked.is_ok_and(|(positions, is_blocked)| {
            self.advance(positions);
            is_blocked
        });
        self.is_blocked.store(is_blocked, Ordering::Relaxed);
        !is_blocked
    }

    fn dispatch_own_appends(&self) {
        let own_end = self.own_end.load(Ordering::Relaxed);
        if self.dispatched() < own_end && !self.is_blocked.load(Ordering::Relaxed) {
            self.dispatch();
        }
    }

    fn is_stalled(&self) -> bool {
        self.is_stalled.load(Ordering::Relaxed)
    }

    fn check_goes_on(&self, topic: &str, queue_id: i32, offset: u64) -> Result<()> {
        if !self.is_blocked.load(Ordering::Relaxed) {
            return Ok(());
        }
        let asked = self.election.ask_within(Limit::now()).blocked_at(topic, queue_id, offset);
        asked.ok().flatten().map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::opening::Environment;
    use crate::shared::{Opener, SharedHandle};
    use crate::{Message, Store, StoreOptions};

    #[test]
    fn a_sync_of_the_next_leader_does_not_vouch_for_what_the_log_has_lost() {
        let directory = tempfile::tempdir().unwrap();
        let options = StoreOptions::default().with(|it| it.shared = true);
        let leader = Store::open(directory.path(), &options).unwrap();
        let client = SharedHandle::open(
            directory.path(),
            &options,
            Opener::Program,
            Environment::of_this_machine(),
        );
        let client = client.unwrap().unwrap();
        let client = client.of_this_process();
        let written = leader.append(&Message::new("orders", b"20 pears")).unwrap();
        leader.close().unwrap();
        client.view.flush_with(&[written], Limit::NONE).unwrap();
        let lost = AppendResult { store_timestamp_ms: written.store_timestamp_ms - 1, ..written };
        let error = client.view.flush_with(&[written, lost], Limit::NONE).unwrap_err();
        assert_eq!((error.status(), error.appended()), (Status::Io, Some(lost)));
        client.close(Duration::ZERO).unwrap();
    }
}
