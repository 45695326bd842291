//! What the leader does for the processes of the store, including itself.

use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use cairnlog_log::internals::Caller;

use super::members::ClientMembers;
use super::offers::Pause;
use crate::backend::Submission;
use crate::backend::{Appending, Backend, Consuming, Positions, Relaying, Scheduling, Waiting};
use crate::delivery::delay::{Cancellation, DelayQuery, Recurrence};
use crate::engine::{Change, Engine};
use crate::job_types::jobs::JobQuery;
use crate::opening::fit_to_log_alone;
use crate::options::Settings;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::Signal;
use crate::shared::settings::{self, OwnOptions};
use crate::shared::temporary;
use crate::shared::transport::{AnswerWhen, Appended, GathererWaker, MessageBytes, Sender};
use crate::sys::sync::Mutex;
use crate::types::offset::{AppendResult, PhysicalOffset, QueueOffset};
use crate::types::stats::StoreStats;

/// The appends of the leader's own process, as the gatherer knows them.
#[derive(Debug, Default)]
pub(super) struct OwnAppends {
    pub(super) gatherer: OnceLock<GathererWaker>,
    /// Whether clients wait for syncs at present, and this process does so, too.
    pub(super) are_gathered: AtomicBool,
    /// The last one that waits for the gatherer.
    pub(super) last: Mutex<Option<AppendResult>>,
}

/// The number of waiting messages, and the time and the physical offset of the first ones.
pub(crate) type DelayedOffsets = (u64, Vec<(i64, u64)>);

#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) engine: Arc<Engine>,
    members: ClientMembers,
    pub(super) own_appends: OwnAppends,
    own: Arc<OwnOptions>,
    /// The settings of the store.
    stored: Mutex<Settings>,
    /// Whether the engine has other options than the processes want.
    is_outdated: AtomicBool,
    has_resigned: AtomicBool,
    /// Wakes the thread that makes the leader resign.
    keepalive: Arc<Signal>,
}

/// The engine, while no job is prefetched.
#[derive(Debug)]
pub(crate) struct WithoutOffers<'s> {
    engine: &'s Engine,
    _pause: Pause<'s>,
}

impl Deref for WithoutOffers<'_> {
    type Target = Engine;

    fn deref(&self) -> &Engine {
        self.engine
    }
}

impl Service {
    /// `session` is that of this process.
    pub(crate) fn new(
        engine: Engine,
        own: Arc<OwnOptions>,
        stored: Settings,
        session: u64,
        keepalive: Arc<Signal>,
    ) -> Self {
        let engine = Arc::new(engine);
        let stored = Mutex::new(stored);
        let members = ClientMembers::new(&engine, session);
        let own_appends = Default::default();
        let is_outdated = Default::default();
        let has_resigned = Default::default();
        Self { engine, members, own_appends, own, stored, is_outdated, has_resigned, keepalive }
    }

    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// The engine, when it knows which jobs are running. After a failover, it does so only when the
    /// consumers have joined again.
    pub(crate) fn settled(&self) -> WithoutOffers<'_> {
        self.members.wait_for_others(None, || false);
        self.without_offers()
    }

    /// For a call that reads or changes which jobs are ready.
    pub(crate) fn without_offers(&self) -> WithoutOffers<'_> {
        WithoutOffers { engine: &self.engine, _pause: self.members.offers.pause() }
    }

    pub(crate) fn members(&self) -> &ClientMembers {
        &self.members
    }

    pub(crate) fn service(&self) -> &Self {
        self
    }

    /// See [`Endings::since`](crate::jobs::Endings::since).
    pub(crate) fn endings(&self, count: u64, wait_ms: u64) -> Result<(u64, Vec<u64>)> {
        let deadline = Instant::now() + Duration::from_millis(wait_ms.min(u32::MAX.into()));
        Ok(self.engine.writer.endings.since(count, deadline))
    }

    pub(crate) fn has_resigned(&self) -> bool {
        self.has_resigned.load(Ordering::SeqCst)
    }

    pub(super) fn resign(&self) {
        self.has_resigned.store(true, Ordering::SeqCst);
    }

    /// Whether the store needs another engine: for new settings, or to find out what is on the disk
    /// after a failed write.
    pub(crate) fn must_resign(&self) -> bool {
        self.is_outdated.load(Ordering::Acquire) || self.engine.writer.fence.cause().is_some()
    }

    /// Fails after a failed write. A client then gets no answer, and asks the next leader.
    pub(super) fn check_writes(&self) -> Result<()> {
        self.engine.writer.fence.check().inspect_err(|_| self.keepalive.wakeup())
    }

    /// Takes over the settings that a client names. Returns false if the leader resigns for that.
    pub(super) fn configure(
        &self,
        process: u32,
        named: &Settings,
        is_worker: bool,
    ) -> Result<bool> {
        let mut stored = self.stored.lock();
        let path = self.engine.readable().path();
        temporary::remove_ended(path, &mut stored);
        let merged = settings::merged(&stored, named);
        self.own.serve(named, is_worker);
        let wanted = fit_to_log_alone(path, self.own.of_leader(&merged)?);
        let used = &self.engine.writer.options;
        let host = self.engine.writer.log.store_host();
        let changes_settings = wanted.settings() != used.settings()
            || wanted.named_store_host().is_some_and(|named| named != host);
        if merged != *stored {
            match settings::write(self.engine.writer.log.files().disk(), path, &merged) {
                Err(error) if changes_settings => return Err(error),
                // A process must be able to join on a full disk, so that it can free it.
                Err(error) => tracing::warn!(%error, "the next leader may not have these settings"),
                Ok(()) => settings::log_changes(path, &stored, named, process),
            }
            *stored = merged;
        }
        if changes_settings || wanted.schedule_enable != used.schedule_enable {
            self.is_outdated.store(true, Ordering::Release);
            self.keepalive.wakeup();
        }
        Ok(!self.is_outdated.load(Ordering::Acquire))
    }

    /// Makes the leader resign if it has the temporary settings of commands that have ended.
    pub(crate) fn drop_ended_settings(&self) -> Result<()> {
        if temporary::remove_ended(self.engine.readable().path(), &mut self.stored.lock()) {
            self.configure(std::process::id(), &Settings::new(), false)?;
        }
        Ok(())
    }

    /// Appends for a client, whose options decide how long that takes.
    pub(crate) fn append(&self, appends: Submission<'_>, when: AnswerWhen) -> Appended {
        let mut results = Vec::new();
        let written = self.engine.write(appends, &mut results);
        let safe = AppendResult::latest(&results).map_or(Ok(()), |last| self.make_safe(last, when));
        Appended { end: self.engine.positions().end.get(), results, error: written.and(safe).err() }
    }

    /// Waits until the log is as safe as a client wants, up to the end of this append.
    pub(super) fn make_safe(&self, last: AppendResult, when: AnswerWhen) -> Result<()> {
        let writer = &self.engine.writer;
        match when {
            AnswerWhen::Stored => {
                // A private buffer of this process is not safe enough.
                self.engine.commit_appends();
                writer.log.after_async_append()
            }
            AnswerWhen::Durable if writer.log.syncs_appends() => {
                writer.log.pending_append(last, Caller::WaitsHere).wait()
            }
            AnswerWhen::Durable => self.engine.flush(),
        }
    }
}

/// The calls that the engine has in another form.
impl Service {
    pub(crate) fn positions(&self) -> Result<Positions> {
        Ok(self.engine.positions())
    }

    pub(crate) fn flush(&self) -> Result<Positions> {
        self.engine.flush().and_then(|()| self.positions())
    }

    /// Like [`Self::flush`], at the pace that all tails share.
    pub(crate) fn sync_for_tails(&self) -> Result<Positions> {
        self.engine.writer.log.begin_sync_for_tails()?.wait().and_then(|()| self.positions())
    }

    /// Brings all messages into their queues that may be there, and those before `appended`.
    /// Also returns whether the dispatcher is blocked.
    pub(crate) fn dispatch(&self, appended: u64) -> Result<(Positions, bool)> {
        self.engine.sync_for_readers(appended)?;
        self.engine.dispatch()?;
        Ok((self.engine.positions(), self.engine.dispatch_error().is_some()))
    }

    /// Why the message of this queue offset is in the log, but does not get into its queue.
    pub(crate) fn blocked_at(
        &self,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) -> Result<Option<Error>> {
        let is_in_log = offset < self.engine.next_queue_offset(topic, queue_id).get();
        Ok(if is_in_log { self.engine.dispatch_error() } else { None })
    }

    pub(crate) fn wait_dispatched(&self, end: PhysicalOffset, wait_ms: u64) -> Result<bool> {
        self.engine.wait_dispatched(end, Duration::from_millis(wait_ms))
    }

    pub(crate) fn dispatch_error(&self) -> Result<Option<Error>> {
        Ok(self.engine.dispatch_error())
    }

    pub(crate) fn stats(&self) -> Result<StoreStats> {
        Ok(self.engine.stats())
    }

    pub(crate) fn next_queue_offset(&self, topic: &str, queue_id: i32) -> Result<QueueOffset> {
        Ok(self.engine.next_queue_offset(topic, queue_id))
    }

    pub(crate) fn min_offset(&self) -> Result<PhysicalOffset> {
        Ok(self.engine.readable().min_offset())
    }

    pub(crate) fn has_group(&self, group: &str) -> Result<bool> {
        Ok(self.engine.groups()?.iter().any(|known| known == group))
    }

    /// A leader with a sync store finds only durable jobs, but the append of others has returned.
    fn sync_for_jobs(&self) -> Result<()> {
        self.engine.sync_for_readers(self.engine.positions().end.get())
    }

    pub(crate) fn delays(
        &self,
        topic: Option<&str>,
        key: Option<&str>,
        limit: u64,
    ) -> Result<DelayedOffsets> {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        self.sync_for_jobs()?;
        let found = self.engine.delays(&DelayQuery { topic, key, limit })?;
        let first = found.first.iter();
        Ok((
            found.count,
            first.map(|one| (one.deliver_at_ms, one.message.physical_offset().get())).collect(),
        ))
    }

    pub(crate) fn cancel(
        &self,
        sender: Sender,
        topic: &str,
        key: &str,
        also_ready: bool,
        began: u64,
    ) -> Result<u64> {
        let mark = sender.value();
        let call = Cancellation { topic, key, sender: Some(&mark), before: began };
        if also_ready {
            self.settled().cancel_waiting(call)
        } else {
            self.engine.cancel_scheduled(call)
        }
    }

    pub(crate) fn purge(&self, topic: &str, began: Option<u64>) -> Result<()> {
        self.settled().purge(topic, began).map(drop)
    }

    pub(crate) fn skip_run(&self, sender: Sender, id: &str) -> Result<bool> {
        self.engine.skip_run_for(Some(&sender.value()), id)
    }

    pub(crate) fn cancel_job(&self, sender: Sender, id: &str) -> Result<u64> {
        self.settled().cancel_job_for(Some(&sender.value()), id)
    }

    pub(crate) fn run_now(&self, sender: Sender, group: &str, id: &str) -> Result<bool> {
        self.settled().run_now_for(Some(&sender.value()), group, id)
    }

    pub(crate) fn run_series_now(&self, sender: Sender, topic: &str, key: &str) -> Result<bool> {
        self.settled().run_series_now_for(Some(&sender.value()), topic, key)
    }

    pub(crate) fn change_jobs(
        &self,
        jobs: JobQuery<'_>,
        change: Change,
        began: u64,
    ) -> Result<u64> {
        self.settled().change_selected(jobs, change, false, began)
    }

    /// The number of jobs that [`Service::change_jobs`] would change.
    pub(crate) fn count_changes(
        &self,
        jobs: JobQuery<'_>,
        change: Change,
        began: u64,
    ) -> Result<u64> {
        self.settled().change_selected(jobs, change, true, began)
    }

    pub(crate) fn check_job(&self, message: MessageBytes) -> Result<i64> {
        message.read(|message| self.engine.check_job(message))
    }

    pub(crate) fn every(
        &self,
        schedule: &str,
        key: &str,
        message: MessageBytes,
    ) -> Result<AppendResult> {
        let recurrence = Recurrence::new(&schedule.into())?;
        message.read(|message| self.engine.every(&recurrence, key, message))
    }
}
