//! The runs, which `GroupCommitService` and `FlushRealTimeService` share. One run serves all
//! callers that asked during the previous one, and syncs as many files as needed. The file of each
//! service says when its thread makes a run.
//!
//! Each sync of an open log happens here, under one lock: that of a group, on any thread, the timed
//! one, and that of zeros. They must not overlap, because the system reports a failed write to only
//! one sync. The other would acknowledge records that are lost.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use super::expected_callers::{ExpectedCallers, FinishedSync};
use super::group::{FlushGroup, FlushGroups, Joined};
use super::group_delay::GroupDelay;
use super::tails::WaitingTails;
use super::zeros::{IDLE_AFTER, ZerosAhead};
use super::{FlushContext, store_closed};
use crate::commit_log::FreeSpace;
use crate::files::mapped::{IntervalWait, MappedFile};
use crate::runtime::error::Result;
use crate::runtime::pool::{Needs, Next, Service};
use crate::runtime::service::{Signal, Wake, catch_panic};
use crate::sys::sync::{Mutex, MutexGuard};

/// The longest sync that a caller runs itself if it finds the service idle. Passing a sync to
/// the service and being woken again costs about a third of a sync on a fast device, and far more
/// if the processors are busy. Longer syncs run in a step of the service, so that a waiting caller
/// can leave at its deadline.
const FAST_SYNC: Duration = Duration::from_millis(20);
/// A sync of more bytes than this will not be fast, even if the last one was.
const FAST_SYNC_BYTES: u64 = 16 << 20;

#[derive(Debug)]
pub(super) struct FlushRuns {
    /// RocketMQ's name of the service.
    service: &'static str,
    pub(super) context: Arc<FlushContext>,
    /// Wakes the service.
    signal: Arc<Signal>,
    groups: FlushGroups,
    tails: WaitingTails,
    free_space: OnceLock<Arc<dyn FreeSpace>>,
    /// Held during a run, so that there is only one at a time, on any thread.
    running: Mutex<NextRun>,
    /// Whether the last run was short enough for a caller to run the next one.
    fast: AtomicBool,
    /// Copies from [`NextRun::callers`], which callers read without the lock.
    expected_callers: AtomicUsize,
    has_many_callers: AtomicBool,
    /// Whether the service has zeros to write once the store is idle.
    awaits_idle_time: AtomicBool,
}

/// What the next run waits for before it begins, and what it writes besides its group.
#[derive(Debug)]
pub(super) struct NextRun {
    callers: ExpectedCallers,
    pub(super) async_appends: GroupDelay,
    zeros: ZerosAhead,
    /// When the last run that had a group has ended.
    last_group_end: Instant,
}

impl FlushRuns {
    pub(super) fn new(service: &'static str, context: Arc<FlushContext>) -> Self {
        let next = NextRun {
            callers: ExpectedCallers::default(),
            async_appends: GroupDelay::default(),
            zeros: ZerosAhead::new(context.queue.published()),
            last_group_end: Instant::now(),
        };
        Self {
            service,
            context,
            signal: Arc::default(),
            groups: FlushGroups::default(),
            tails: WaitingTails::default(),
            free_space: OnceLock::new(),
            running: Mutex::new(next),
            fast: AtomicBool::new(false),
            expected_callers: AtomicUsize::new(0),
            has_many_callers: AtomicBool::new(false),
            awaits_idle_time: AtomicBool::new(false),
        }
    }

    /// Starts the service that makes these runs. Its `step` must end with [`FlushRuns::run_last`].
    pub(super) fn start_service(
        self: &Arc<Self>,
        first: Next,
        step: impl FnMut(Wake) -> Next + Send + 'static,
    ) -> Result<Service> {
        let runs = Arc::clone(self);
        let on_panic = move |message: String| runs.after_panic(&message);
        Service::start(Arc::clone(&self.signal), Needs::Nothing, first, step, on_panic)
    }

    /// Whether the service has been told to end.
    pub(super) fn must_end(&self) -> bool {
        self.signal.is_stopped()
    }

    /// The wait of the service for a caller, or until a timed sync may be due.
    pub(super) fn interval_wait(&self, interval: Duration) -> IntervalWait {
        IntervalWait::new(&self.context.queue, &self.signal, interval)
    }

    pub(super) fn set_free_space(&self, free_space: Arc<dyn FreeSpace>) {
        self.free_space.get_or_init(|| free_space);
    }

    /// Whether zeros are due when the log has been idle for [`IDLE_AFTER`].
    pub(super) fn awaits_idle_time(&self) -> bool {
        self.awaits_idle_time.load(Ordering::Relaxed)
    }

    /// Writes and syncs the next piece of zeros for an idle log. False if none is due any more.
    pub(super) fn sync_more_zeros(&self, log_end: u64) -> bool {
        let queue = &self.context.queue;
        debug_assert!(queue.staging().is_some(), "mapped appends could meet these zeros");
        let mut next = self.lock();
        next.zeros.after_pause(log_end);
        let has_synced = self.file_for_zeros().is_some_and(|file| {
            next.zeros.for_idle_time(log_end, file.reserved_end()).is_some_and(|zeros| {
                let sync = || file.sync(log_end..log_end).map(|()| true);
                queue.write_zeros(&file, zeros) && self.context.guarded(sync).is_ok()
            })
        });
        if !has_synced {
            next.zeros.stop_preparing();
            self.awaits_idle_time.store(false, Ordering::Relaxed);
        }
        has_synced
    }

    /// `None` if the log gains nothing from zeros, or is fenced.
    fn file_for_zeros(&self) -> Option<Arc<MappedFile>> {
        let FlushContext { queue, fence, .. } = &*self.context;
        let gains = queue.staging().is_some() || queue.write_policy().is_enabled();
        queue.last().filter(|_| gains && fence.cause().is_none())
    }

    fn write_zeros_with(&self, group: Range<u64>, zeros: &mut ZerosAhead) {
        let Some(file) = self.file_for_zeros() else { return };
        let log_end = group.end;
        if let Some(piece) = zeros.for_group(group, file.reserved_end())
            && !self.write_zeros(&file, piece.clone())
        {
            zeros.put_back(piece);
        }
        // With async flush, the next burst is likely an import, which needs no zeros.
        if self.context.queue.staging().is_some()
            && zeros.needs_idle_time(log_end)
            && !self.awaits_idle_time.swap(true, Ordering::Relaxed)
        {
            self.signal.wakeup();
        }
    }

    /// Returns false if an append is in the way.
    fn write_zeros(&self, file: &MappedFile, piece: Range<u64>) -> bool {
        let queue = &self.context.queue;
        let mut write = |free| {
            queue.write_zeros(file, free);
        };
        if queue.staging().is_some() {
            write(piece);
            return true;
        }
        self.free_space.get().is_some_and(|space| space.try_write(piece, &mut write))
    }

    /// Joins the group of the next run. The caller that completes the group may run it, if it
    /// `waits_here`.
    pub(super) fn request(&self, waits_here: bool) -> Arc<FlushGroup> {
        let Joined { group, callers } = self.groups.join_and_count();
        let expected = self.expected_callers.load(Ordering::Relaxed);
        if waits_here && callers >= expected && self.run_if_idle() {
            return group;
        }
        // After the first wakeup, the service runs in any case: at the latest when it has waited
        // for the expected callers in vain.
        if callers == 1 || callers == expected {
            self.signal.wakeup();
        }
        group
    }

    /// Joins the tails that wait until everything published is durable.
    pub(super) fn request_for_tails(&self) -> Arc<FlushGroup> {
        let Joined { group, callers } = self.tails.join(self.context.queue.published());
        if callers == 1 {
            self.signal.wakeup();
        }
        group
    }

    /// Whether a caller waits for the next run.
    pub(super) fn has_callers(&self) -> bool {
        self.groups.callers() > 0
    }

    /// Wakes the tails if the last sync has covered them. Returns whether tails still wait.
    pub(super) fn has_unserved_tails(&self) -> bool {
        self.tails.complete_up_to(self.context.queue.durable().get());
        !self.tails.is_empty()
    }

    /// Syncs if at least `least_pages` committed pages are waiting, or any byte if that is 0.
    pub(super) fn sync_committed(&self, least_pages: u64) {
        let mut next = self.lock();
        let begin = Instant::now();
        // A failure raises the fence, which reports it to all callers.
        if self.context.flush(least_pages).is_ok_and(|has_synced| has_synced) {
            self.fast.store(begin.elapsed() <= FAST_SYNC, Ordering::Relaxed);
            next.zeros.skip_groups();
        }
        drop(next);
        self.context.completions.wakeup();
    }

    /// Syncs the rest of the log, and refuses all later callers.
    pub(super) fn run_last(&self) -> Next {
        let mut next = self.lock();
        next.zeros.skip_groups();
        self.run(&mut next);
        drop(next);
        self.groups.close(&Err(store_closed()));
        self.tails.close(&Err(store_closed()));
        Next::Wait(None)
    }

    /// Lets the next groups be synced without zeros.
    pub(super) fn skip_zeros(&self) {
        self.lock().zeros.skip_groups();
    }

    /// Takes the lock for a run.
    pub(super) fn lock(&self) -> MutexGuard<'_, NextRun> {
        self.running.lock()
    }

    /// Takes the lock for a run when the expected callers are there, or when their time is over.
    pub(super) fn lock_after_callers(&self) -> MutexGuard<'_, NextRun> {
        let mut next = self.lock();
        // The lock is free during this wait, so that the last caller can run the sync itself.
        while let Some(left) = next.callers.time_left(self.groups.callers(), Instant::now()) {
            if MutexGuard::unlocked(&mut next, || self.signal.wait(Some(left))) == Wake::Stopped {
                break;
            }
        }
        next
    }

    /// Waits for the end of the present run, if there is one and runs are short.
    pub(super) fn wait_until_idle(&self) {
        if self.fast.load(Ordering::Relaxed) {
            drop(self.running.try_lock_for(FAST_SYNC));
        }
    }

    /// Runs on the calling thread if there is no other run and the sync will be short. True if it
    /// did. With many callers it does not, because the service would have to be woken for the run
    /// after it.
    fn run_if_idle(&self) -> bool {
        if !self.fast.load(Ordering::Relaxed)
            || self.has_many_callers.load(Ordering::Relaxed)
            || self.context.queue.unsynced_bytes() > FAST_SYNC_BYTES
        {
            return false;
        }
        let Some(mut next) = self.running.try_lock() else {
            return false;
        };
        if let Err(message) = catch_panic(|| self.run(&mut next)) {
            self.after_panic(&message);
        }
        true
    }

    /// Commits and syncs all that is published, and wakes the callers and tails that wait for it.
    pub(super) fn run(&self, next: &mut NextRun) {
        let queue = &self.context.queue;
        let begin = Instant::now();
        let durable = queue.durable().get();
        let group = self.groups.take();
        let tails = self.tails.take();
        let wanted = if cfg!(debug_assertions) { queue.published() } else { 0 };
        if begin.saturating_duration_since(next.last_group_end) >= IDLE_AFTER {
            next.zeros.after_pause(durable);
        }
        self.write_zeros_with(durable..queue.published().max(durable), &mut next.zeros);
        let result = self.context.force();
        debug_assert!(
            result.is_err() || wanted <= queue.durable().get(),
            "a sync covers everything that was published before it"
        );
        let end = Instant::now();
        let took = end - begin;
        if queue.durable().get() > durable {
            next.last_group_end = end;
        }
        self.fast.store(took <= FAST_SYNC, Ordering::Relaxed);
        next.async_appends.observe(queue.published() - durable, took);
        // A run without callers, or without anything to sync, says nothing about the next one.
        if group.is_wanted() && queue.durable().get() > durable {
            let waiting = self.groups.callers();
            self.plan_callers(next, FinishedSync { served: group.callers(), waiting, took, end });
        }
        group.complete(&result);
        tails.complete(&result);
        self.tails.complete_up_to(queue.durable().get());
        self.context.completions.wakeup();
    }

    fn plan_callers(&self, next: &mut NextRun, sync: FinishedSync) {
        next.callers.observe(sync);
        self.expected_callers.store(next.callers.count(), Ordering::Relaxed);
        self.has_many_callers.store(next.callers.are_many(), Ordering::Relaxed);
    }

    fn after_panic(&self, message: &str) {
        self.context.panicked(self.service, message, &self.groups);
        self.tails.close(&self.context.fence.check());
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::atomic::AtomicU64;

    use super::*;
    use crate::files::mapped::MappedFileQueue;
    use crate::flush::group_commit::GroupCommitService;
    use crate::flush::{Acknowledged, Completion, CompletionSink, Completions, PendingCompletion};
    use crate::runtime::error::Error;
    use crate::runtime::fence::Fence;
    use crate::runtime::metrics::{Recorder, RemoteReaders};
    use crate::sys::disk::OsDisk;
    use crate::types::offset::{AppendResult, PhysicalOffset, QueueOffset};
    use crate::types::status::Status;

    struct Deaf;

    impl CompletionSink for Deaf {
        fn complete(&self, _: Vec<Completion>) {}
    }

    fn in_flight() -> PendingCompletion {
        let store_host = "127.0.0.1:1".parse().unwrap();
        let appended = AppendResult {
            physical_offset: PhysicalOffset::new(0),
            size_bytes: 100,
            queue_offset: QueueOffset::new(0),
            queue_id: 0,
            message_count: 1,
            store_timestamp_ms: 0,
            store_host,
            is_repeated: false,
        };
        PendingCompletion { end: 100, deadline: None, appended, token: 0, sink: Arc::new(Deaf) }
    }

    /// Runs without a thread. There are no files, so a run with something to sync fails.
    fn without_files() -> FlushRuns {
        let queue = Arc::new(MappedFileQueue::new(Arc::new(OsDisk), 4096, Vec::new()));
        let fence = Arc::new(Fence::default());
        let log = Arc::clone(&queue);
        let copies = Arc::default();
        let acknowledged = Acknowledged { log, waits_for_sync: true, copies };
        let completions = Arc::new(Completions::new(acknowledged, Arc::clone(&fence)));
        let metrics = Arc::new(Recorder::new(&OsDisk, Path::new("/nowhere")).unwrap());
        let context = FlushContext {
            offsets_saver: Mutex::default(),
            queue,
            fence,
            completions,
            moved: Arc::default(),
            readers: RemoteReaders::new(&metrics, true),
            metrics,
            copies: Arc::default(),
            synced_messages: AtomicU64::default(),
            limits_tails: false,
        };
        FlushRuns::new("GroupCommitService", Arc::new(context))
    }

    /// The next of these runs waits for three callers, for an hour.
    fn expecting_three_callers() -> FlushRuns {
        let runs = without_files();
        let end = Instant::now() + Duration::from_secs(3600);
        let sync = FinishedSync { served: 2, waiting: 1, took: Duration::from_millis(1), end };
        runs.plan_callers(&mut runs.running.lock(), sync);
        runs.fast.store(true, Ordering::Relaxed);
        runs
    }

    fn is_done_within(group: &FlushGroup, limit: Duration) -> bool {
        group.wait(Some(Instant::now() + limit)).is_some()
    }

    #[test]
    fn the_service_runs_when_the_last_caller_is_there_or_when_it_must_end() {
        let last_caller = |runs: &FlushRuns| drop(runs.request(false));
        let stop = |runs: &FlushRuns| runs.signal.stop();
        for end_wait in [last_caller, stop] {
            let runs = Arc::new(expecting_three_callers());
            let group = runs.request(true);
            assert_eq!(runs.signal.wait(Some(Duration::ZERO)), Wake::Notified);
            let service = GroupCommitService::new(&runs);
            std::thread::spawn(move || service.do_commit());
            runs.request(true);
            // A run that does not wait would end in this time.
            assert!(!is_done_within(&group, Duration::from_millis(50)));
            end_wait(&runs);
            assert!(is_done_within(&group, Duration::from_secs(60)));
        }
    }

    #[test]
    fn the_last_caller_runs_the_sync_itself() {
        let runs = expecting_three_callers();
        let group = runs.request(true);
        runs.request(true);
        assert!(!is_done_within(&group, Duration::ZERO));
        runs.request(true);
        assert!(is_done_within(&group, Duration::ZERO));
    }

    #[test]
    fn a_run_waits_only_where_appends_are_in_flight() {
        let longest = Duration::from_secs(60);
        let delay = GroupDelay { in_flight_bytes: 100, longest, runs_at_once: 0 };
        let runs = Arc::new(without_files());
        let service = GroupCommitService::new(&runs);
        let FlushContext { queue, fence, completions, .. } = &*runs.context;
        let begin = Instant::now();
        for _ in 0..2 {
            runs.running.lock().async_appends = delay.clone();
            service.do_commit();
        }
        assert!(begin.elapsed() < longest, "it waited for threads");
        completions.submit(in_flight());
        runs.running.lock().async_appends = delay;
        std::thread::scope(|scope| {
            let run = scope.spawn(|| service.do_commit());
            // A run that does not wait would end in this time.
            std::thread::sleep(Duration::from_millis(50));
            assert_eq!(fence.cause().map(Error::status), None);
            queue.publish(100, true);
            run.join().unwrap();
        });
        assert_eq!(fence.cause().map(Error::status), Some(Status::Internal));
        assert!(begin.elapsed() < longest, "it did not see what was published");
    }
}
