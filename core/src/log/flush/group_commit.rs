//! `GroupCommitService`: synchronous flush. One run serves all callers that asked during the
//! previous run, and syncs as many files as needed.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::expected_callers::{ExpectedCallers, FinishedSync, SYNCS_AT_ONCE};
use super::group::{FlushGroup, Joined};
use super::zeros::{IDLE_AFTER, ZerosAhead};
use super::{FlushContext, FlushRequests, FlushService};
use crate::files::mapped::MappedFile;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Signal, Wake, catch_panic};
use crate::sys::sync::{Mutex, MutexGuard};
use crate::types::status::Status;

/// The longest sync that an appender runs itself if it finds the service idle. Passing a sync to
/// the service and being woken again costs about a third of a sync on a fast device, and far more
/// if the processors are busy. Longer syncs run on the service's thread, so that a waiting caller
/// can leave at its deadline.
const FAST_SYNC: Duration = Duration::from_millis(20);

/// The longest time that a run waits for more asynchronous appends. Half of a sync, if that is
/// less.
const LONGEST_DELAY: Duration = Duration::from_micros(50);

/// Callers that ask during a sync form the next group.
#[derive(Debug)]
pub(super) struct GroupCommitService {
    shared: Arc<GroupCommit>,
    thread: ServiceThread,
}

#[derive(Debug)]
struct GroupCommit {
    context: Arc<FlushContext>,
    requests: FlushRequests,
    /// Held during a run, so that there is only one at a time, on any thread.
    running: Mutex<NextRun>,
    /// Whether the last run was short enough for an appender to run the next one.
    fast: AtomicBool,
    /// Copies from [`NextRun::callers`], which callers read without the lock.
    expected_callers: AtomicUsize,
    has_many_callers: AtomicBool,
    /// Whether the service's thread has zeros to write once the store is idle.
    awaits_idle_time: AtomicBool,
}

/// What the next run waits for before it begins, and what it writes besides its group.
#[derive(Debug)]
struct NextRun {
    callers: ExpectedCallers,
    async_appends: GroupDelay,
    zeros: ZerosAhead,
    /// When the last run that had a group has ended.
    last_group_end: Instant,
}

/// Decides when a run begins if appends are in flight without a thread that waits for each.
///
/// Clients with many appends in flight send new ones as soon as a sync acknowledges the old ones. A
/// sync that started at once would miss these, and the appends would split into two groups that
/// take turns. So the sync first waits a moment for them.
#[derive(Debug, Default, Clone)]
struct GroupDelay {
    /// The bytes between the durable position before the last run and the published position after
    /// it.
    in_flight_bytes: u64,
    longest: Duration,
    runs_at_once: u32,
}

impl GroupDelay {
    /// Waits until as many bytes as before are in flight, but at most `longest`. If this was in
    /// vain, the next runs do not wait.
    fn wait(&mut self, waited: impl Fn() -> Duration, bytes: impl Fn() -> u64) {
        if self.runs_at_once > 0 {
            self.runs_at_once -= 1;
            return;
        }
        while bytes() < self.in_flight_bytes {
            if waited() >= self.longest {
                self.runs_at_once = SYNCS_AT_ONCE;
                return;
            }
            std::thread::yield_now();
        }
    }

    fn note(&mut self, in_flight_bytes: u64, sync: Duration) {
        self.in_flight_bytes = in_flight_bytes;
        self.longest = LONGEST_DELAY.min(sync / 2);
    }
}

impl GroupCommitService {
    pub(super) fn start(context: Arc<FlushContext>) -> Result<Self> {
        let shared = Arc::new(GroupCommit::new(context));
        let worker = Arc::clone(&shared);
        let panicked = Arc::clone(&shared);
        let thread = ServiceThread::start(
            "cairn-group-commit",
            Arc::clone(&shared.requests.signal),
            move |signal| worker.serve(signal),
            move |message| panicked.after_panic(&message),
        )?;
        Ok(Self { shared, thread })
    }
}

impl GroupCommit {
    fn new(context: Arc<FlushContext>) -> Self {
        let next = NextRun {
            callers: ExpectedCallers::default(),
            async_appends: GroupDelay::default(),
            zeros: ZerosAhead::new(context.queue.published()),
            last_group_end: Instant::now(),
        };
        Self {
            context,
            requests: FlushRequests::default(),
            running: Mutex::new(next),
            fast: AtomicBool::new(false),
            expected_callers: AtomicUsize::new(0),
            has_many_callers: AtomicBool::new(false),
            awaits_idle_time: AtomicBool::new(false),
        }
    }

    fn serve(&self, signal: &Signal) {
        loop {
            let log_end = self.context.queue.published();
            let limit = self.awaits_idle_time.load(Ordering::Relaxed).then_some(IDLE_AFTER);
            match signal.wait(limit) {
                Wake::Notified => self.run(),
                Wake::TimedOut => self.use_idle_time(log_end, signal),
                Wake::Stopped => break,
            }
        }
        self.run();
        self.requests.groups.close(&Err(store_closed()));
    }

    /// Writes and syncs zeros for the next burst, while the log still ends at `log_end`.
    ///
    /// This counts as a run. The system reports a failed write to only one sync, so no other one
    /// may run beside it.
    fn use_idle_time(&self, log_end: u64, signal: &Signal) {
        let queue = &self.context.queue;
        while queue.published() == log_end
            && self.requests.groups.callers() == 0
            && !signal.is_stopped()
        {
            let mut next = self.running.lock();
            next.zeros.note_pause(log_end);
            let has_synced = self.file_for_zeros().is_some_and(|file| {
                next.zeros.for_idle_time(log_end, file.reserved_end()).is_some_and(|zeros| {
                    let sync = || file.sync(log_end..log_end).map(|()| true);
                    queue.write_zeros(&file, zeros) && self.context.guarded(sync).is_ok()
                })
            });
            if !has_synced {
                next.zeros.stop_preparing();
                return self.awaits_idle_time.store(false, Ordering::Relaxed);
            }
        }
    }

    /// `None` unless records are written to the file, and not stored into its mapping.
    fn file_for_zeros(&self) -> Option<Arc<MappedFile>> {
        let queue = &self.context.queue;
        queue.staging().and(queue.last()).filter(|_| self.context.fence.cause().is_none())
    }

    fn write_zeros_with(&self, group: Range<u64>, zeros: &mut ZerosAhead) {
        let Some(file) = self.file_for_zeros() else { return };
        let log_end = group.end;
        if let Some(zeros) = zeros.for_group(group, file.reserved_end()) {
            self.context.queue.write_zeros(&file, zeros);
        }
        if !self.awaits_idle_time.load(Ordering::Relaxed) && zeros.needs_idle_time(log_end) {
            self.awaits_idle_time.store(true, Ordering::Relaxed);
            self.requests.signal.wakeup();
        }
    }

    /// Joins the group of the next run. The caller that completes the group may run it, if it
    /// `waits_here`.
    fn request(&self, waits_here: bool) -> Arc<FlushGroup> {
        let Joined { group, callers } = self.requests.groups.join_and_count();
        let expected = self.expected_callers.load(Ordering::Relaxed);
        if waits_here && callers >= expected && self.run_if_idle() {
            return group;
        }
        // After the first wakeup, the service runs in any case: at the latest when it has waited
        // for the expected callers in vain.
        if callers == 1 || callers == expected {
            self.requests.signal.wakeup();
        }
        group
    }

    /// Commits and syncs everything published, and reports the outcome to the group. Only the
    /// service's thread calls this.
    fn run(&self) {
        let mut next = self.running.lock();
        let FlushRequests { signal, groups } = &self.requests;
        // The lock is free during this wait, so that the last caller can run the sync itself.
        while let Some(left) = next.callers.time_left(groups.callers(), Instant::now()) {
            if MutexGuard::unlocked(&mut next, || signal.wait(Some(left))) == Wake::Stopped {
                break;
            }
        }
        let FlushContext { queue, completions, .. } = &*self.context;
        if completions.are_awaited() {
            let begin = Instant::now();
            next.async_appends.wait(|| begin.elapsed(), || queue.unsynced_bytes());
        }
        self.run_locked(&mut next);
    }

    /// Runs on the calling thread if there is no other run and the sync will be short. True if it
    /// did. With many callers it does not, because the service would have to be woken for the run
    /// after it.
    fn run_if_idle(&self) -> bool {
        if !self.fast.load(Ordering::Relaxed) || self.has_many_callers.load(Ordering::Relaxed) {
            return false;
        }
        let Some(mut next) = self.running.try_lock() else {
            return false;
        };
        if let Err(message) = catch_panic(|| self.run_locked(&mut next)) {
            self.after_panic(&message);
        }
        true
    }

    fn run_locked(&self, next: &mut NextRun) {
        let queue = &self.context.queue;
        let begin = Instant::now();
        let durable = queue.durable().get();
        let group = self.requests.groups.take();
        let wanted = if cfg!(debug_assertions) { queue.published() } else { 0 };
        if begin.saturating_duration_since(next.last_group_end) >= IDLE_AFTER {
            next.zeros.note_pause(durable);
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
        next.async_appends.note(queue.published() - durable, took);
        // A run without callers, or without anything to sync, says nothing about the next one.
        if group.is_wanted() && queue.durable().get() > durable {
            let waiting = self.requests.groups.callers();
            self.plan_callers(next, FinishedSync { served: group.callers(), waiting, took, end });
        }
        group.complete(&result);
        self.context.completions.wakeup();
    }

    fn plan_callers(&self, next: &mut NextRun, sync: FinishedSync) {
        next.callers.note(sync);
        self.expected_callers.store(next.callers.count(), Ordering::Relaxed);
        self.has_many_callers.store(next.callers.are_many(), Ordering::Relaxed);
    }

    fn after_panic(&self, message: &str) {
        self.context.panicked("GroupCommitService", message, &self.requests.groups);
    }
}

/// The error for callers of a service that has ended.
pub(crate) fn store_closed() -> Error {
    Error::new(Status::StoreClosed, "the store was closed")
}

impl FlushService for GroupCommitService {
    fn wakeup(&self) {
        self.shared.requests.signal.wakeup();
    }

    fn request_flush(&self) -> Arc<FlushGroup> {
        self.shared.request(false)
    }

    fn request_flush_here(&self) -> Arc<FlushGroup> {
        self.shared.request(true)
    }

    fn wait_until_idle(&self) {
        if self.shared.fast.load(Ordering::Relaxed) {
            drop(self.shared.running.try_lock_for(FAST_SYNC));
        }
    }

    fn shutdown(&self) {
        self.thread.stop_and_join();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::path::Path;
    use std::sync::atomic::AtomicU64;

    use super::*;
    use crate::files::mapped::MappedFileQueue;
    use crate::log::flush::{
        Acknowledged, Completion, CompletionSink, Completions, PendingCompletion,
    };
    use crate::runtime::fence::Fence;
    use crate::runtime::metrics::Recorder;
    use crate::sys::disk::OsDisk;
    use crate::types::offset::{AppendResult, PhysicalOffset, QueueOffset};

    const MICROSECOND: Duration = Duration::from_micros(1);

    /// How often a run checks for new appends. One append arrives each microsecond, with the sizes
    /// in `coming`.
    fn looks(delay: &mut GroupDelay, coming: &[u64]) -> usize {
        let looks = Cell::new(0);
        let bytes = || {
            looks.set(looks.get() + 1);
            coming[..looks.get().min(coming.len())].iter().sum()
        };
        delay.wait(|| MICROSECOND * looks.get() as u32, bytes);
        looks.get()
    }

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

    /// A group commit without a thread. There are no files, so a run with something to sync fails.
    fn without_files() -> GroupCommit {
        let queue = Arc::new(MappedFileQueue::new(Arc::new(OsDisk), 4096, Vec::new()));
        let fence = Arc::new(Fence::default());
        let log = Arc::clone(&queue);
        let copies = Arc::default();
        let acknowledged = Acknowledged { log, waits_for_sync: true, copies };
        let completions = Arc::new(Completions::new(acknowledged, Arc::clone(&fence)));
        let context = FlushContext {
            queue,
            fence,
            completions,
            moved: Arc::default(),
            metrics: Arc::new(Recorder::new(&OsDisk, Path::new("/nowhere")).unwrap()),
            copies: Arc::default(),
            synced_messages: AtomicU64::default(),
            limits_tails: false,
        };
        GroupCommit::new(Arc::new(context))
    }

    /// A group commit whose next run waits for three callers, for an hour.
    fn expecting_three_callers() -> GroupCommit {
        let shared = without_files();
        let end = Instant::now() + Duration::from_secs(3600);
        let sync = FinishedSync { served: 2, waiting: 1, took: Duration::from_millis(1), end };
        shared.plan_callers(&mut shared.running.lock(), sync);
        shared.fast.store(true, Ordering::Relaxed);
        shared
    }

    fn is_done_within(group: &FlushGroup, limit: Duration) -> bool {
        group.wait(Some(Instant::now() + limit)).is_some()
    }

    #[test]
    fn the_service_runs_when_the_last_caller_is_there_or_when_it_must_end() {
        let last_caller = |shared: &GroupCommit| drop(shared.request(false));
        let stop = |shared: &GroupCommit| shared.requests.signal.stop();
        for end_wait in [last_caller, stop] {
            let shared = Arc::new(expecting_three_callers());
            let group = shared.request(true);
            assert_eq!(shared.requests.signal.wait(Some(Duration::ZERO)), Wake::Notified);
            let service = Arc::clone(&shared);
            std::thread::spawn(move || service.run());
            shared.request(true);
            // A run that does not wait would end in this time.
            assert!(!is_done_within(&group, Duration::from_millis(50)));
            end_wait(&shared);
            assert!(is_done_within(&group, Duration::from_secs(60)));
        }
    }

    #[test]
    fn the_last_caller_runs_the_sync_itself() {
        let shared = expecting_three_callers();
        let group = shared.request(true);
        shared.request(true);
        assert!(!is_done_within(&group, Duration::ZERO));
        shared.request(true);
        assert!(is_done_within(&group, Duration::ZERO));
    }

    #[test]
    fn a_run_waits_only_where_appends_are_in_flight() {
        let longest = Duration::from_secs(60);
        let delay = GroupDelay { in_flight_bytes: 100, longest, runs_at_once: 0 };
        let shared = without_files();
        let FlushContext { queue, fence, completions, .. } = &*shared.context;
        let begin = Instant::now();
        for _ in 0..2 {
            shared.running.lock().async_appends = delay.clone();
            shared.run();
        }
        assert!(begin.elapsed() < longest, "it waited for threads");
        completions.submit(in_flight());
        shared.running.lock().async_appends = delay;
        std::thread::scope(|scope| {
            let run = scope.spawn(|| shared.run());
            // A run that does not wait would end in this time.
            std::thread::sleep(Duration::from_millis(50));
            assert_eq!(fence.cause().map(Error::status), None);
            queue.publish(100, true);
            run.join().unwrap();
        });
        assert_eq!(fence.cause().map(Error::status), Some(Status::Internal));
        assert!(begin.elapsed() < longest, "it did not see what was published");
    }

    #[test]
    fn a_run_waits_for_as_much_as_was_in_flight() {
        let mut delay = GroupDelay::default();
        assert_eq!(looks(&mut delay, &[]), 1, "nothing is known before the first sync");
        delay.note(400, Duration::from_millis(1));
        assert_eq!(looks(&mut delay, &[100; 4]), 4);
        assert_eq!(looks(&mut delay, &[400]), 1);
    }

    #[test]
    fn after_it_waited_in_vain_runs_begin_at_once() {
        for (sync, longest) in [(60, 30), (5000, 50)] {
            let mut delay = GroupDelay::default();
            delay.note(400, MICROSECOND * sync);
            for _ in 0..3 {
                assert_eq!(looks(&mut delay, &[399]), longest);
                for _ in 0..SYNCS_AT_ONCE {
                    assert_eq!(looks(&mut delay, &[]), 0);
                }
            }
            assert_eq!(looks(&mut delay, &[400]), 1);
        }
    }
}
