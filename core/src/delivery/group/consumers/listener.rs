//! The loop of a listener, for all languages. A binding owns only the threads.
//!
//! Each thread calls [`ListenerLoop::next`], then the listener, and then [`ListenerLoop::finish`].
//! One more thread calls [`ListenerLoop::next_overdue`].
//!
//! 1. A job that is redelivered while a call of it still runs is parked until that call returns, or
//!    until it times out as well. But if that call hangs, the job gets a second thread, unless this
//!    is the last one that does not hang.
//! 2. An exception is a stop only while the loop stops. Otherwise it is a failed attempt.
//! 3. The consumer leaves its group when the last thread has ended.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::consumer::Consumer;
use super::delivery::Delivery;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::Signal;
use crate::sys::sync::{Condvar, Mutex, MutexGuard};
use crate::types::status::Status;

/// The backoff of a thread whose poll failed, or whose listener gave messages back. It would
/// otherwise get the same again at once.
const PAUSE: Duration = Duration::from_millis(100);

/// The result of a call of a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumeStatus {
    /// All of them are done.
    Success,
    /// Redeliver them later, as [`Consumer::retry_later`] does.
    RetryLater,
    /// Redeliver them at once, as [`Consumer::give_back`] does, because the program stops. This
    /// does not count as a failed attempt.
    GiveBack,
}

/// How a [`PushConsumer`](crate::PushConsumer) calls its listener.
#[derive(Debug, Clone, Copy)]
pub struct PushOptions {
    /// How many threads call the listener. From 1 to 1024; default 4. Each has the stack of an
    /// ordinary thread of the system.
    pub threads: usize,
    /// The maximum number of messages in one call. At least 1; default 1.
    pub max_batch: usize,
}

impl Default for PushOptions {
    fn default() -> Self {
        Self { threads: 4, max_batch: 1 }
    }
}

/// What the threads of a listener are doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListenerState {
    /// The number of threads that have not ended.
    pub threads: u64,
    /// How many of them are in a call of the listener.
    pub busy_threads: u64,
    /// For how long the oldest of these calls has been running. Zero if there is none.
    pub oldest_call: Duration,
    /// Whether the listener gets no more messages.
    pub stopped: bool,
}

/// A call that has outlasted its visibility timeout.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OverdueCall {
    /// The number of its thread.
    pub thread: usize,
    /// How many calls the thread had before.
    pub call: u64,
}

#[derive(Debug)]
struct Call {
    deliveries: Arc<[Delivery]>,
    since: Instant,
    is_reported: bool,
    /// Whether it is known to have outlasted its visibility timeout.
    hangs: bool,
    /// Its jobs that were redelivered meanwhile, and when.
    parked: Vec<(Delivery, Instant)>,
}

impl Call {
    /// The job whose visibility timeout ends first, and when.
    fn due(&self, timeout: Duration) -> Option<(Instant, &Delivery)> {
        let due = |it: &Delivery| it.due(self.since.checked_add(timeout));
        self.deliveries.iter().filter_map(|it| Some((due(it)?, it))).min_by_key(|it| it.0)
    }

    fn has_job_of(&self, delivery: &Delivery) -> bool {
        self.deliveries.iter().any(|own| delivery.repeats(own))
    }

    /// Whether the redelivery of one of its jobs shows that it has timed out.
    fn has_timed_out(&self, redelivery: &Delivery, timeout: Duration) -> bool {
        let is_unanswered = |own: &Delivery| own.due(Some(self.since)).is_some();
        self.since.elapsed() >= timeout
            || self.deliveries.iter().any(|own| redelivery.repeats(own) && is_unanswered(own))
    }

    fn take_parked(&mut self) -> Vec<Delivery> {
        self.parked.drain(..).map(|(delivery, _)| delivery).collect()
    }
}

#[derive(Debug, Default)]
struct Thread {
    call: Option<Call>,
    finished_calls: u64,
    has_ended: bool,
}

#[derive(Debug)]
struct State {
    threads: Vec<Thread>,
    is_stopped: bool,
    is_kill_excused: bool,
    /// The last error of a poll. A queue that cannot be read is tried again every second.
    last_error: Option<String>,
    /// The first error of a poll that has met damage.
    damage: Option<Error>,
}

impl State {
    fn calls(&mut self) -> impl Iterator<Item = &mut Call> {
        self.threads.iter_mut().filter_map(|thread| thread.call.as_mut())
    }

    /// The call for which a delivery must wait, if there is one.
    fn call_before(&mut self, delivery: &Delivery, timeout: Option<Duration>) -> Option<&mut Call> {
        let mut own_calls = 0;
        let mut hanging_calls = 0;
        for call in self.calls() {
            if call.has_job_of(delivery) {
                call.hangs |= timeout.is_some_and(|it| call.has_timed_out(delivery, it));
                own_calls += 1;
            }
            hanging_calls += usize::from(call.hangs);
        }
        if own_calls == 0 {
            return None;
        }
        let may_have_thread = own_calls == 1 && hanging_calls + 1 < self.threads.len();
        self.calls().find(|call| call.has_job_of(delivery) && !(call.hangs && may_have_thread))
    }

    fn has_ended(&self) -> bool {
        self.threads.iter().all(|thread| thread.has_ended)
    }
}

/// Decides what the threads of a listener do next. They have the numbers from 0 on.
#[doc(hidden)]
#[derive(Debug)]
pub struct ListenerLoop {
    consumer: Arc<Consumer>,
    max_batch: usize,
    timeout: Option<Duration>,
    /// How long one poll waits.
    poll: Duration,
    state: Mutex<State>,
    /// Notified when the loop stops, and when a thread ends.
    changed: Condvar,
    /// Wakes [`ListenerLoop::next_overdue`].
    watcher: Arc<Signal>,
}

impl PushOptions {
    pub(crate) fn check(self) -> Result<()> {
        if (1..=1024).contains(&self.threads) && self.max_batch > 0 {
            return Ok(());
        }
        let expected = "1 to 1024 threads and batches of at least 1 message";
        let found = format!("{} threads, batches of {}", self.threads, self.max_batch);
        Err(Error::new(Status::InvalidArgument, "the push options are out of their limits")
            .expected(expected, found))
    }
}

impl ListenerLoop {
    /// `timeout` is the visibility timeout of a call. Beside a stalled leader, a poll notices a
    /// stop only at its end, so it is short unless the store `is_exclusive`.
    pub(crate) fn new(
        consumer: Consumer,
        options: PushOptions,
        timeout: Option<Duration>,
        is_exclusive: bool,
    ) -> Self {
        let threads = std::iter::repeat_with(Thread::default).take(options.threads).collect();
        Self {
            consumer: Arc::new(consumer),
            max_batch: options.max_batch,
            timeout,
            poll: Duration::from_secs(if is_exclusive { 3600 } else { 1 }),
            state: Mutex::new(State {
                threads,
                is_stopped: false,
                is_kill_excused: false,
                last_error: None,
                damage: None,
            }),
            changed: Condvar::new(),
            watcher: Arc::default(),
        }
    }

    /// The consumer that gets the messages.
    #[must_use]
    pub fn consumer(&self) -> &Arc<Consumer> {
        &self.consumer
    }

    /// Waits for the messages of a thread's next call. `None` if the thread must end.
    ///
    /// # Errors
    /// Messages cannot be read, for another reason than the last time. The thread logs the error in
    /// the form of its language, and continues.
    pub fn next(&self, thread: usize) -> Result<Option<Arc<[Delivery]>>> {
        while !self.consumer.is_at_end() {
            match self.consumer.poll(self.max_batch, self.poll) {
                // A poll that ends with a stop can still find what another thread has given back.
                Ok(deliveries) if self.state.lock().is_stopped => self.give_back(&deliveries),
                Ok(deliveries) => {
                    if let Some(deliveries) = self.begin_call(thread, deliveries) {
                        return Ok(Some(deliveries));
                    }
                }
                Err(error) if error.status() == Status::Interrupted => {}
                Err(error) if [Status::StoreClosed, Status::Forked].contains(&error.status()) => {
                    break;
                }
                Err(error) => {
                    let text = error.to_string();
                    if error.is_damage() {
                        self.state.lock().damage.get_or_insert_with(|| error.clone());
                    }
                    if self.state.lock().last_error.replace(text.clone()) != Some(text) {
                        return Err(error);
                    }
                    self.pause();
                }
            }
        }
        self.end_thread(thread);
        Ok(None)
    }

    /// Parks the jobs that must wait for a call, and returns the other messages, if there are any.
    pub(crate) fn begin_call(
        &self,
        thread: usize,
        mut deliveries: Vec<Delivery>,
    ) -> Option<Arc<[Delivery]>> {
        // Only a redelivery can meet a call of its job.
        let timeout =
            deliveries.iter().any(Delivery::is_redelivery).then(|| self.limit()).flatten();
        let mut state = self.state.lock();
        let mut parked = Vec::new();
        deliveries.retain(|one| {
            let Some(call) = state.call_before(one, timeout) else { return true };
            // The group has taken back what has timed out.
            call.parked.retain(|(_, since)| {
                timeout.is_none_or(|it| since.elapsed() < it.saturating_mul(2))
            });
            call.parked.push((one.clone(), Instant::now()));
            parked.push(one.clone());
            false
        });
        if self.has_timeout() {
            deliveries.iter().for_each(|one| one.watch(&self.watcher));
        }
        let deliveries: Option<Arc<[_]>> = (!deliveries.is_empty()).then(|| deliveries.into());
        if let Some(thread) = state.threads.get_mut(thread) {
            thread.call = deliveries.clone().map(|deliveries| Call {
                deliveries,
                since: Instant::now(),
                is_reported: false,
                hangs: false,
                parked: Vec::new(),
            });
        }
        drop(state);
        for one in parked {
            // The death of the process is no crash of a retry that has not begun.
            let _ = one.set_started(false);
        }
        deliveries
    }

    /// Returns the status of a call that has thrown an exception. `causes` has its text, and those
    /// of its causes. `may_be_stop` says whether the language stops threads or tasks with it.
    #[must_use]
    pub fn status_after(
        &self,
        thread: usize,
        (causes, traceback): (&[String], &str),
        may_be_stop: bool,
    ) -> ConsumeStatus {
        if may_be_stop && self.consumer.is_at_end() {
            return ConsumeStatus::GiveBack;
        }
        let state = self.state.lock();
        let call = state.threads.get(thread).and_then(|thread| thread.call.as_ref());
        let deliveries = call.iter().flat_map(|it| &*it.deliveries);
        deliveries.for_each(|one| one.note_exception(causes, traceback));
        ConsumeStatus::RetryLater
    }

    /// Ends the call of a thread, if it has one.
    ///
    /// # Errors
    /// A retry cannot be stored, so the group gets the messages again. The thread logs the error,
    /// and continues.
    pub fn finish(&self, thread: usize, status: ConsumeStatus) -> Result<()> {
        let call = self.state.lock().threads.get_mut(thread).and_then(|thread| {
            thread.finished_calls += u64::from(thread.call.is_some());
            thread.call.take()
        });
        let Some(mut call) = call else { return Ok(()) };
        let mut parked = call.take_parked();
        if call.hangs {
            // The jobs that wait for other calls may get a thread now.
            parked.extend(self.state.lock().calls().flat_map(Call::take_parked));
        }
        let deliveries = call.deliveries;
        let mut retried = Ok(());
        match status {
            ConsumeStatus::Success => deliveries.iter().for_each(|one| {
                self.consumer.acknowledge(one);
            }),
            ConsumeStatus::GiveBack => self.give_back(&deliveries),
            ConsumeStatus::RetryLater => retried = self.consumer.retry_all_later(&deliveries),
        }
        for one in &parked {
            self.consumer.unpark(one);
        }
        if status == ConsumeStatus::GiveBack {
            self.pause();
        }
        retried.or_else(|error| (error.status() == Status::StoreClosed).ok_or(error))
    }

    /// Waits until a call outlasts its visibility timeout, and logs that. `None` when all threads
    /// have ended, and at once if calls have no timeout.
    #[must_use]
    pub fn next_overdue(&self) -> Option<OverdueCall> {
        let timeout = self.timeout?;
        let mut state = self.state.lock();
        while !state.has_ended() {
            // A call that begins during the wait is due after it.
            let now = Instant::now();
            let mut pause = timeout.min(Duration::from_secs(3600));
            // An extension ends the keeping of leases, and wakes this thread.
            let has_limit = MutexGuard::unlocked(&mut state, || self.limit().is_some());
            for (number, thread) in state.threads.iter_mut().enumerate() {
                let Some(call) = thread.call.as_mut().filter(|it| has_limit && !it.is_reported)
                else {
                    continue;
                };
                let Some((due, job)) = call.due(timeout) else { continue };
                if due > now {
                    pause = pause.min(due - now);
                    continue;
                }
                let id = job.job_id();
                let topic = job.topic();
                let seconds = (now - call.since).as_secs();
                call.is_reported = true;
                call.hangs = true;
                let overdue = OverdueCall { thread: number, call: thread.finished_calls };
                drop(state);
                let what = "a call of a listener has outlasted its visibility timeout, so its \
                            attempt has failed; it keeps its thread until it returns";
                tracing::warn!(group = self.group(), topic, id, seconds, "{what}");
                return Some(overdue);
            }
            MutexGuard::unlocked(&mut state, || self.watcher.wait(Some(pause)));
        }
        None
    }

    /// Whether a call has not been finished yet.
    #[must_use]
    pub fn is_running(&self, OverdueCall { thread, call }: OverdueCall) -> bool {
        self.state.lock().threads.get(thread).is_some_and(|it| it.finished_calls == call)
    }

    /// The visibility timeout that calls have at present.
    fn limit(&self) -> Option<Duration> {
        self.timeout.filter(|_| !self.consumer.keeps_leases())
    }

    /// Whether calls can get a visibility timeout.
    #[must_use]
    pub fn has_timeout(&self) -> bool {
        self.timeout.is_some()
    }

    /// Lets each thread end after its running call. From now on, a kill is no crash of their jobs,
    /// unless a panic causes this call.
    pub fn stop(&self) {
        if std::thread::panicking() {
            self.end_polls();
        } else if !self.consumer.is_in_child() {
            let mut state = self.state.lock();
            state.is_stopped = true;
            let was_excused = std::mem::replace(&mut state.is_kill_excused, true);
            drop(state);
            self.changed.notify_all();
            if !was_excused {
                self.consumer.stop();
            }
        }
    }

    /// Like [`ListenerLoop::stop`] if the program has not asked for it. A kill is still a crash.
    pub fn end_polls(&self) {
        if !self.consumer.is_in_child() {
            let was_stopped = std::mem::replace(&mut self.state.lock().is_stopped, true);
            self.changed.notify_all();
            if !was_stopped {
                self.consumer.stop_polls();
            }
        }
    }

    /// Records that a thread makes no more calls. [`ListenerLoop::next`] does this by itself.
    pub fn end_thread(&self, thread: usize) {
        if self.consumer.is_in_child() {
            return;
        }
        let mut state = self.state.lock();
        let call = state.threads.get_mut(thread).and_then(|thread| thread.call.take());
        let mut left: Vec<_> = call.iter().flat_map(|it| it.deliveries.to_vec()).collect();
        left.extend(call.into_iter().flat_map(|mut it| it.take_parked()));
        if self.consumer.is_at_end() {
            // Otherwise closing the store would wait for them.
            state.calls().for_each(|call| left.extend(call.take_parked()));
        }
        state.threads.get_mut(thread).into_iter().for_each(|thread| thread.has_ended = true);
        let is_last = state.has_ended();
        drop(state);
        self.give_back(&left);
        if is_last {
            self.consumer.close();
            self.watcher.wakeup();
        }
        self.changed.notify_all();
    }

    /// Waits until all threads have ended. Returns false if the time runs out.
    pub(super) fn wait_for_end(&self, limit: Duration) -> bool {
        let begin = Instant::now();
        let mut state = self.state.lock();
        while !state.has_ended() && begin.elapsed() < limit {
            let left = limit.saturating_sub(begin.elapsed());
            self.changed.wait_for(&mut state, left.min(Duration::from_secs(3600)));
        }
        state.has_ended()
    }

    pub(super) fn damage(&self) -> Option<Error> {
        self.state.lock().damage.clone()
    }

    /// What the threads are doing.
    #[must_use]
    pub fn state(&self) -> ListenerState {
        let stopped = self.consumer.is_at_end();
        let oldest_call = Duration::ZERO;
        if self.consumer.is_in_child() {
            return ListenerState { threads: 0, busy_threads: 0, oldest_call, stopped: true };
        }
        let mut state = self.state.lock();
        ListenerState {
            threads: state.threads.iter().filter(|thread| !thread.has_ended).count() as u64,
            busy_threads: state.calls().count() as u64,
            oldest_call: state.calls().map(|call| call.since.elapsed()).fold(oldest_call, Ord::max),
            stopped,
        }
    }

    fn group(&self) -> &str {
        self.consumer.group()
    }

    fn give_back(&self, deliveries: &[Delivery]) {
        for one in deliveries {
            self.consumer.give_back(one);
        }
    }

    fn pause(&self) {
        let mut state = self.state.lock();
        if !state.is_stopped {
            self.changed.wait_for(&mut state, PAUSE);
        }
    }
}
