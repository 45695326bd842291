//! `GroupCommitService`: synchronous flush. One run serves all callers that asked during the
//! previous run, and syncs as many files as needed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::group::FlushGroup;
use super::{FlushContext, FlushRequests, FlushService};
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Wake, catch_panic};
use crate::sys::sync::Mutex;
use crate::types::status::Status;

/// The longest sync that an appender runs itself if it finds the service idle. Passing a sync to
/// the service and being woken again costs about a third of a sync on a fast device, and far more
/// if the processors are busy. Longer syncs run on the service's thread, so that a waiting caller
/// can leave at its deadline.
const FAST_SYNC: Duration = Duration::from_millis(20);

/// How many runs begin without a wait after one has waited for appends in vain.
const RUNS_AT_ONCE: u32 = 16;
/// The longest time that a run waits for more appends. Half of a sync, if that is less.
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
    running: Mutex<GroupDelay>,
    /// Whether the last run was short enough for an appender to run the next one.
    fast: AtomicBool,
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
                self.runs_at_once = RUNS_AT_ONCE;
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
        let shared = Arc::new(GroupCommit {
            context,
            requests: FlushRequests::default(),
            running: Mutex::default(),
            fast: AtomicBool::new(false),
        });
        let (worker, panicked) = (Arc::clone(&shared), Arc::clone(&shared));
        let thread = ServiceThread::start(
            "cairn-group-commit",
            Arc::clone(&shared.requests.signal),
            move |signal| {
                while signal.wait(None) == Wake::Notified {
                    worker.run();
                }
                worker.run();
                worker.requests.groups.close(&Err(store_closed()));
            },
            move |message| panicked.after_panic(&message),
        )?;
        Ok(Self { shared, thread })
    }
}

impl GroupCommit {
    /// Commits and syncs everything published, and reports the outcome to the group.
    fn run(&self) {
        let mut delay = self.running.lock();
        let FlushContext { queue, completions, .. } = &*self.context;
        if completions.are_awaited() {
            let begin = Instant::now();
            delay.wait(|| begin.elapsed(), || queue.unsynced_bytes());
        }
        self.run_locked(&mut delay);
    }

    /// Runs on the calling thread if there is no other run and the sync will be short. True if it
    /// did.
    fn run_if_idle(&self) -> bool {
        if !self.fast.load(Ordering::Relaxed) {
            return false;
        }
        let Some(mut delay) = self.running.try_lock() else {
            return false;
        };
        if let Err(message) = catch_panic(|| self.run_locked(&mut delay)) {
            self.after_panic(&message);
        }
        true
    }

    fn run_locked(&self, delay: &mut GroupDelay) {
        let queue = &self.context.queue;
        let (begin, durable) = (Instant::now(), queue.durable().get());
        let group = self.requests.groups.take();
        let wanted = if cfg!(debug_assertions) { queue.published() } else { 0 };
        let result = self.context.force();
        debug_assert!(
            result.is_err() || wanted <= queue.durable().get(),
            "a sync covers everything that was published before it"
        );
        let took = begin.elapsed();
        self.fast.store(took <= FAST_SYNC, Ordering::Relaxed);
        delay.note(queue.published() - durable, took);
        group.complete(&result);
        self.context.completions.wakeup();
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
        self.shared.requests.request_flush()
    }

    fn request_flush_here(&self) -> Arc<FlushGroup> {
        let group = self.shared.requests.groups.join();
        if !self.shared.run_if_idle() {
            self.shared.requests.signal.wakeup();
        }
        group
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

    #[test]
    fn a_run_waits_only_where_appends_are_in_flight() {
        // There are no files, so a run with something to sync fails.
        let queue = Arc::new(MappedFileQueue::new(Arc::new(OsDisk), 4096, Vec::new()));
        let fence = Arc::new(Fence::default());
        let (log, copies) = (Arc::clone(&queue), Arc::default());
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
        let longest = Duration::from_secs(60);
        let delay = GroupDelay { in_flight_bytes: 100, longest, runs_at_once: 0 };
        let shared = GroupCommit {
            context: Arc::new(context),
            requests: FlushRequests::default(),
            running: Mutex::default(),
            fast: AtomicBool::default(),
        };
        let FlushContext { queue, fence, completions, .. } = &*shared.context;
        let begin = Instant::now();
        for _ in 0..2 {
            *shared.running.lock() = delay.clone();
            shared.run();
        }
        assert!(begin.elapsed() < longest, "it waited for threads");
        completions.submit(in_flight());
        *shared.running.lock() = delay;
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
                for _ in 0..RUNS_AT_ONCE {
                    assert_eq!(looks(&mut delay, &[]), 0);
                }
            }
            assert_eq!(looks(&mut delay, &[400]), 1);
        }
    }
}
