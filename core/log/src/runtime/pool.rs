//! The threads that all stores of a process share. A [`Service`] works in steps, and has a thread
//! only during a step. So an idle store has none.
//!
//! 1. A thread that begins a step leaves another one available, and starts it if there is none. So
//!    a step that hangs stops no other service.
//! 2. If the system refuses that thread, only [`Needs::Nothing`] may take the last one. Any other
//!    service could wait there for one that has no thread.
//! 3. Only the opening of the first store starts threads on a thread of the program. A wakeup
//!    neither starts one nor allocates.
//! 4. The threads end with the last service. A forked child starts its own.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::{Arc, Weak};
use std::task::Waker;
use std::time::{Duration, Instant};

use crate::runtime::error::Result;
use crate::runtime::service::{Signal, Wake, catch_panic, spawn};
use crate::sys::sync::thread::{Builder, JoinHandle};
use crate::sys::sync::{Mutex, MutexGuard};
use crate::sys::{Gate, Origin, ProcessLocal};

/// With so many threads, each service gets its turn also if the system refuses all further ones.
const MIN_THREADS: usize = 2;
/// Further threads end when the pool could have done with fewer for so long.
const SURPLUS_TIME: Duration = Duration::from_secs(2);
/// A service that must not take the last thread tries again after this time.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// When a service wants its next step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// At a wakeup, and at the latest after this time.
    Wait(Option<Duration>),
    /// After this time. A wakeup is kept for the next wait.
    Rest(Duration),
}

/// What the steps of a service can wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// Only the system, and locks.
    Nothing,
    /// Also a sync, or room in the log.
    OtherServices,
}

/// A service on the threads of the pool. Dropping this ends it.
pub struct Service {
    signal: Arc<Signal>,
    ended: Arc<Gate>,
    pool: Arc<Pool>,
    origin: Origin,
}

impl fmt::Debug for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").field("has_ended", &self.ended.is_open()).finish()
    }
}

thread_local! {
    /// Identifies the service whose step runs on this thread.
    static RUNNING: Cell<*const Gate> = const { Cell::new(std::ptr::null()) };
}

impl Service {
    /// Starts a service, which waits as `first` says. `step` gets the reason why a wait has ended.
    /// Its last call gets [`Wake::Stopped`], and must wait for no other service. If it panics, the
    /// service ends with a call of `on_panic`.
    ///
    /// Fails if the process has no other service, and cannot start threads.
    pub fn start(
        signal: Arc<Signal>,
        needs: Needs,
        first: Next,
        step: impl FnMut(Wake) -> Next + Send + 'static,
        on_panic: impl FnOnce(String) + Send + 'static,
    ) -> Result<Self> {
        Self::start_boxed(signal, needs, first, Box::new(step), Box::new(on_panic))
    }

    /// This is not generic, so that it is compiled once.
    fn start_boxed(
        signal: Arc<Signal>,
        needs: Needs,
        first: Next,
        step: Box<dyn FnMut(Wake) -> Next + Send>,
        on_panic: Box<dyn FnOnce(String) + Send>,
    ) -> Result<Self> {
        let (pool, id) = Pool::join_or_start()?;
        let ended = Arc::<Gate>::default();
        let wait = Wait::from(first);
        let task = Box::new(Task {
            id,
            signal: Arc::clone(&signal),
            waker: Waker::from(Arc::new(Resume { pool: Arc::clone(&pool), id })),
            needs,
            wait,
            timer: None,
            step,
            on_panic,
            ended: Arc::clone(&ended),
        });
        let mut state = pool.state.lock();
        state.suspend(task, wait);
        state.call_if_needed();
        drop(state);
        Ok(Self { signal, ended, pool, origin: Origin::here() })
    }

    pub fn wakeup(&self) {
        self.signal.wakeup();
    }

    /// Tells the service to end, and waits for its last step. The last service of the process also
    /// waits for the threads. Several threads can call this at once. A step of the service itself
    /// does not wait.
    pub fn stop_and_join(&self) {
        self.signal.stop();
        if RUNNING.get() != Arc::as_ptr(&self.ended) {
            self.ended.wait(None);
            self.pool.join_if_ended();
        }
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // In a forked child, the service belongs to the parent.
        if !self.origin.is_parent() {
            self.stop_and_join();
        }
    }
}

/// A [`Next`] that has begun.
#[derive(Debug, Clone, Copy)]
struct Wait {
    deadline: Option<Instant>,
    takes_wakeups: bool,
}

impl From<Next> for Wait {
    fn from(next: Next) -> Self {
        let (limit, takes_wakeups) = match next {
            Next::Wait(limit) => (limit, true),
            Next::Rest(time) => (Some(time), false),
        };
        Self { deadline: limit.and_then(|limit| Instant::now().checked_add(limit)), takes_wakeups }
    }
}

/// The part of a service that belongs to the pool, and during a step to its thread.
struct Task {
    id: u64,
    signal: Arc<Signal>,
    waker: Waker,
    needs: Needs,
    wait: Wait,
    /// Its time in [`State::timers`].
    timer: Option<Instant>,
    step: Box<dyn FnMut(Wake) -> Next + Send>,
    on_panic: Box<dyn FnOnce(String) + Send>,
    ended: Arc<Gate>,
}

impl Task {
    /// Takes a step if the wait is over. Returns the task, unless its service has ended.
    fn run(mut self: Box<Self>) -> Option<Box<Self>> {
        let is_due = || self.wait.deadline.is_some_and(|deadline| deadline <= Instant::now());
        let wake = self.signal.poll(self.wait.takes_wakeups);
        let Some(wake) = wake.or_else(|| is_due().then_some(Wake::TimedOut)) else {
            return Some(self);
        };
        match catch_panic(|| (self.step)(wake)) {
            Ok(_) if wake == Wake::Stopped => None,
            Ok(next) => {
                self.wait = next.into();
                Some(self)
            }
            Err(message) => {
                (self.on_panic)(message);
                None
            }
        }
    }
}

/// The waker that a suspended service leaves with its signal.
struct Resume {
    pool: Arc<Pool>,
    id: u64,
}

impl std::task::Wake for Resume {
    fn wake(self: Arc<Self>) {
        let mut state = self.pool.state.lock();
        let called = state.resume(self.id).then(|| state.take_idle()).flatten();
        drop(state);
        if let Some(thread) = called {
            thread.wakeup();
        }
    }
}

struct Pool {
    state: Mutex<State>,
}

struct State {
    /// The number of services that have not ended. The pool ends for ever when it falls to 0.
    services: usize,
    last_id: u64,
    suspended: BTreeMap<u64, Box<Task>>,
    /// The suspended services that have a deadline, as its time and their id.
    timers: BTreeMap<(Instant, u64), ()>,
    /// It has room for all services.
    ready: VecDeque<Box<Task>>,
    threads: usize,
    /// The threads that are in no step. Those that are not `idle` will soon look at this state.
    available: usize,
    idle: Vec<IdleThread>,
    handles: Vec<JoinHandle<()>>,
    /// The last time at which the pool could not have done with one thread less.
    needed_at: Instant,
    /// Whether the system has refused the last thread.
    is_refused: bool,
}

struct IdleThread {
    signal: Arc<Signal>,
    until: Option<Instant>,
}

static POOL: ProcessLocal<Mutex<Weak<Pool>>> = ProcessLocal::new();

impl Pool {
    /// Counts a new service in the pool of this process, and returns its id.
    fn join_or_start() -> Result<(Arc<Self>, u64)> {
        let mut current = POOL.get().lock();
        if let Some(pool) = current.upgrade() {
            let mut state = pool.state.lock();
            if state.services > 0 {
                let id = state.add_service();
                drop(state);
                return Ok((pool, id));
            }
        }
        let pool = Arc::new(Self { state: Mutex::new(State::new()) });
        let mut state = pool.state.lock();
        let id = state.add_service();
        if let Err(error) = (0..MIN_THREADS).try_for_each(|_| pool.add_thread(&mut state)) {
            state.remove_service();
            drop(state);
            pool.join_if_ended();
            return Err(error);
        }
        drop(state);
        *current = Arc::downgrade(&pool);
        Ok((pool, id))
    }

    /// The caller must have a service that has not ended, so that the pool cannot end meanwhile.
    fn add_thread(self: &Arc<Self>, state: &mut MutexGuard<'_, State>) -> Result<()> {
        state.threads += 1;
        state.available += 1;
        let pool = Arc::clone(self);
        let start = || spawn(Builder::new(), "cairn-service", Box::new(move || pool.serve()));
        let handle = MutexGuard::unlocked(state, start).inspect_err(|_| {
            state.threads -= 1;
            state.available -= 1;
        })?;
        state.handles.push(handle);
        Ok(())
    }

    fn join_if_ended(&self) {
        let mut state = self.state.lock();
        if state.services == 0 {
            let handles = std::mem::take(&mut state.handles);
            drop(state);
            // The threads catch their panics.
            handles.into_iter().for_each(|handle| drop(handle.join()));
        }
    }

    /// The life of a thread.
    fn serve(self: &Arc<Self>) {
        let signal = Arc::<Signal>::default();
        let mut state = self.state.lock();
        while state.services > 0 {
            let now = Instant::now();
            state.resume_due(now);
            if let Some(task) = state.ready.pop_front() {
                state.available -= 1;
                if state.available <= 1 {
                    state.needed_at = now;
                }
                self.take(task, &mut state);
                state.available += 1;
            } else if state.surplus_at().is_some_and(|at| at <= now) {
                state.threads -= 1;
                state.available -= 1;
                state.handles.retain(|handle| !handle.is_finished());
                return state.call_if_needed();
            } else {
                let until = state.unwatched_deadline();
                state.idle.push(IdleThread { signal: Arc::clone(&signal), until });
                let limit = until.map(|until| until.saturating_duration_since(now));
                MutexGuard::unlocked(&mut state, || signal.wait(limit));
                state.idle.retain(|idle| !Arc::ptr_eq(&idle.signal, &signal));
            }
        }
    }

    /// Gives a service its step on this thread.
    fn take(self: &Arc<Self>, task: Box<Task>, state: &mut MutexGuard<'_, State>) {
        let may_be_last = || task.needs == Needs::Nothing || task.signal.is_stopped();
        if !self.leave_available(state) && !may_be_last() {
            return state.suspend(task, Next::Rest(RETRY_AFTER).into());
        }
        let ended = Arc::clone(&task.ended);
        let left = MutexGuard::unlocked(state, || {
            RUNNING.set(Arc::as_ptr(&ended));
            // A service that ends drops its parts here, which can run any code.
            let left = catch_panic(|| task.run()).ok().flatten();
            RUNNING.set(std::ptr::null());
            left
        });
        if let Some(task) = left {
            let wait = task.wait;
            state.suspend(task, wait);
        } else {
            state.remove_service();
            ended.open();
        }
    }

    /// Sees that another thread takes care of the other services. False if there is none.
    fn leave_available(self: &Arc<Self>, state: &mut MutexGuard<'_, State>) -> bool {
        if state.available > 0 {
            state.call_if_needed();
            return true;
        }
        let started = self.add_thread(state);
        let was_refused = std::mem::replace(&mut state.is_refused, started.is_err());
        if let (Err(error), false) = (&started, was_refused) {
            let what = "the services of the stores take turns on the threads that exist";
            MutexGuard::unlocked(state, || tracing::warn!(%error, "{what}"));
        }
        started.is_ok()
    }
}

impl State {
    fn new() -> Self {
        Self {
            services: 0,
            last_id: 0,
            suspended: BTreeMap::new(),
            timers: BTreeMap::new(),
            ready: VecDeque::new(),
            threads: 0,
            available: 0,
            idle: Vec::new(),
            handles: Vec::new(),
            needed_at: Instant::now(),
            is_refused: false,
        }
    }

    fn add_service(&mut self) -> u64 {
        self.services += 1;
        self.ready.reserve(self.services - self.ready.len());
        self.last_id += 1;
        self.last_id
    }

    fn remove_service(&mut self) {
        self.services -= 1;
        if self.services == 0 {
            self.idle.drain(..).for_each(|idle| idle.signal.wakeup());
        }
    }

    /// Keeps a task until its signal or the deadline ends a wait.
    fn suspend(&mut self, mut task: Box<Task>, wait: Wait) {
        if !task.signal.register(wait.takes_wakeups, &task.waker) {
            return self.ready.push_back(task);
        }
        task.timer = wait.deadline;
        if let Some(at) = task.timer {
            self.timers.insert((at, task.id), ());
        }
        self.suspended.insert(task.id, task);
    }

    /// Makes a service ready. False if it was not suspended.
    fn resume(&mut self, id: u64) -> bool {
        let Some(task) = self.suspended.remove(&id) else { return false };
        if let Some(at) = task.timer {
            self.timers.remove(&(at, id));
        }
        self.ready.push_back(task);
        true
    }

    fn resume_due(&mut self, now: Instant) {
        while let Some(&(at, id)) = self.timers.keys().next()
            && at <= now
        {
            self.resume(id);
        }
    }

    /// When one of the available threads is to end.
    fn surplus_at(&self) -> Option<Instant> {
        (self.threads > MIN_THREADS && self.available > 1).then(|| self.needed_at + SURPLUS_TIME)
    }

    /// The next time at which there is work, unless an idle thread wakes up by then.
    fn unwatched_deadline(&self) -> Option<Instant> {
        let timer = self.timers.keys().next().map(|(at, _)| *at);
        let next = timer.into_iter().chain(self.surplus_at()).min()?;
        let is_watched = self.idle.iter().any(|idle| idle.until.is_some_and(|until| until <= next));
        (!is_watched).then_some(next)
    }

    /// Takes the idle thread whose timer matters least, and of those the one that has worked last.
    fn take_idle(&mut self) -> Option<Arc<Signal>> {
        let rank = |(_, idle): &(usize, &IdleThread)| (idle.until.is_none(), idle.until);
        let (index, _) = self.idle.iter().enumerate().max_by_key(rank)?;
        Some(self.idle.remove(index).signal)
    }

    /// Wakes an idle thread if there is work or a deadline that no other thread will see.
    fn call_if_needed(&mut self) {
        if self.available == self.idle.len()
            && (!self.ready.is_empty() || self.unwatched_deadline().is_some())
            && let Some(thread) = self.take_idle()
        {
            thread.wakeup();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::sync::{Barrier, OnceLock, mpsc};

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);
    const FOR_EVER: Next = Next::Wait(None);

    fn start(first: Next, step: impl FnMut(Wake) -> Next + Send + 'static) -> Service {
        Service::start(Arc::default(), Needs::Nothing, first, step, |text| panic!("{text}"))
            .unwrap()
    }

    /// A service that reports each step, and then always waits in the same way.
    fn reporting(next: Next) -> (Service, mpsc::Receiver<Wake>) {
        let (stepped, steps) = mpsc::channel();
        let step = move |wake| {
            let _ = stepped.send(wake);
            next
        };
        (start(next, step), steps)
    }

    #[test]
    fn no_wakeup_is_lost_beside_timers_and_other_services() {
        let waits =
            [None, Some(Duration::ZERO), Some(Duration::from_micros(30)), Some(PATIENCE * 9)];
        std::thread::scope(|scope| {
            for limit in waits {
                scope.spawn(move || {
                    let (stepped, steps) = mpsc::channel();
                    let service = start(FOR_EVER, move |wake| {
                        if wake == Wake::Notified {
                            stepped.send(()).unwrap();
                        }
                        Next::Wait(limit)
                    });
                    for _ in 0..2000 {
                        service.wakeup();
                        steps.recv_timeout(PATIENCE).expect("the wakeup was lost");
                    }
                });
            }
        });
    }

    #[test]
    fn a_rest_keeps_a_wakeup_for_the_next_wait() {
        let (stepped, steps) = mpsc::channel();
        let rest = Duration::from_millis(20);
        let begin = Instant::now();
        let service = start(Next::Rest(rest), move |wake| {
            stepped.send((wake, begin.elapsed() >= rest)).unwrap();
            FOR_EVER
        });
        service.wakeup();
        assert_eq!(steps.recv_timeout(PATIENCE), Ok((Wake::TimedOut, true)));
        assert_eq!(steps.recv_timeout(PATIENCE), Ok((Wake::Notified, true)));
    }

    #[test]
    fn stopping_ends_each_wait_with_one_last_step() {
        for next in [FOR_EVER, Next::Wait(Some(Duration::MAX)), Next::Rest(PATIENCE * 9)] {
            let (service, steps) = reporting(next);
            std::thread::scope(|scope| {
                scope.spawn(|| service.stop_and_join());
                service.stop_and_join();
                assert_eq!(steps.try_recv(), Ok(Wake::Stopped));
                assert_eq!(steps.try_recv(), Err(mpsc::TryRecvError::Disconnected));
            });
        }
    }

    #[test]
    fn steps_that_hang_stop_neither_timers_nor_wakeups() {
        const HANGING: usize = 12;
        let barrier = Arc::new(Barrier::new(HANGING + 1));
        let hang = |number| {
            let barrier = Arc::clone(&barrier);
            start(Next::Rest(Duration::from_millis(number as u64 / 4)), move |wake| {
                if wake == Wake::TimedOut {
                    barrier.wait();
                    barrier.wait();
                }
                FOR_EVER
            })
        };
        let (_timed, ticks) = reporting(Next::Rest(Duration::from_millis(5)));
        let (woken, steps) = reporting(FOR_EVER);
        let _hanging: Vec<_> = (0..HANGING).map(hang).collect();
        barrier.wait();
        ticks.try_iter().for_each(drop);
        woken.wakeup();
        let seen = [&ticks, &ticks, &steps].map(|it| it.recv_timeout(PATIENCE));
        barrier.wait();
        assert_eq!(seen, [Ok(Wake::TimedOut), Ok(Wake::TimedOut), Ok(Wake::Notified)]);
    }

    #[test]
    fn a_panic_ends_only_its_service() {
        let (other, steps) = reporting(FOR_EVER);
        let (told, panics) = mpsc::channel();
        let on_panic = move |message| {
            told.send(message).unwrap();
            panic!("once more");
        };
        let soon = Next::Rest(Duration::ZERO);
        let step = |_| panic!("on purpose");
        let service = Service::start(Arc::default(), Needs::Nothing, soon, step, on_panic).unwrap();
        assert_eq!(panics.recv_timeout(PATIENCE).unwrap(), "on purpose");
        service.stop_and_join();
        other.wakeup();
        assert_eq!(steps.recv_timeout(PATIENCE), Ok(Wake::Notified));
    }

    #[test]
    fn a_step_can_stop_its_own_service() {
        let own = Arc::new(OnceLock::<Service>::new());
        let steps = Arc::new(AtomicU64::new(0));
        let service = Arc::clone(&own);
        let counted = Arc::clone(&steps);
        let step = move |_| {
            service.get().unwrap().stop_and_join();
            counted.fetch_add(1, Ordering::Relaxed);
            FOR_EVER
        };
        let service = own.get_or_init(|| start(FOR_EVER, step));
        service.wakeup();
        service.stop_and_join();
        assert_eq!(steps.load(Ordering::Relaxed), 2);
    }
}
