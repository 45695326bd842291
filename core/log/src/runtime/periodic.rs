//! Services that do their work some time after they were woken, and the [`Starter`] that starts
//! their threads when the work is due.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crate::runtime::error::Result;
use crate::runtime::service::{ServiceThread, Signal, Wake};
use crate::sys::sync::Mutex;

/// How often [`Starter::run`] is called. In an idle store, it is half as often.
pub(crate) const START_INTERVAL: Duration = Duration::from_millis(500);
/// After a failure, a periodic service waits this long, and then its interval.
pub const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(1);

/// A service whose thread does not always run.
pub trait StartsLater: Send + Sync {
    /// Starts the thread if it has work and does not run. Only logs a failure. `last_look` is the
    /// time of the call before. Returns whether work waits for its time.
    fn start_if_due(self: Arc<Self>, last_look: Instant) -> bool;
}

/// Starts the threads of a store for which no caller waits, and those whose start has failed.
#[derive(Debug, Default)]
pub struct Starter(Mutex<Vec<Weak<dyn StartsLater>>>);

impl Starter {
    pub fn add(&self, service: &Arc<impl StartsLater + 'static>) {
        self.0.lock().push(Arc::downgrade(service) as _);
    }

    /// Starts the threads that are due. `last_look` is the time of the call before. Returns whether
    /// work waits for its time.
    pub fn run(&self, last_look: Instant) -> bool {
        let services = self.0.lock().clone();
        let living = services.iter().filter_map(Weak::upgrade);
        living.fold(false, |waits, service| service.start_if_due(last_look) | waits)
    }
}

/// What a periodic service does, and when.
#[derive(Debug, Clone)]
pub struct Period {
    /// The name of its thread.
    pub name: &'static str,
    pub signal: Arc<Signal>,
    /// The service works about this long after `signal` was woken.
    pub interval: Duration,
    /// The message with which errors of the work are logged.
    pub failure: &'static str,
}

/// If this returns true or fails, the service calls it again without a wakeup.
type Work = dyn FnMut(&Signal) -> Result<bool> + Send;

impl Period {
    /// Starts a thread that stays until it is stopped. A panic ends it, and is only logged.
    pub fn start_thread(
        self,
        mut work: impl FnMut(&Signal) -> Result<bool> + Send + 'static,
    ) -> Result<ServiceThread> {
        let name = self.name;
        let signal = Arc::clone(&self.signal);
        let body = move |_: &Signal| self.run(self.interval, None, &mut work);
        ServiceThread::start(name, signal, body, move |message| log_panic(name, &message))
    }

    /// Works `delay` after the first wakeup, and one interval after each later one. Returns when it
    /// must stop, or has waited for `patience` in vain.
    fn run(&self, mut delay: Duration, patience: Option<Duration>, work: &mut Work) {
        let signal = &*self.signal;
        let mut again = false;
        while (again || signal.wait(patience) == Wake::Notified) && !signal.rest(delay) {
            delay = self.interval;
            again = work(signal).unwrap_or_else(|error| {
                tracing::error!(%error, "{}", self.failure);
                signal.rest(PAUSE_AFTER_ERROR);
                true
            });
        }
    }
}

fn log_panic(name: &str, message: &str) {
    tracing::error!(message, "{name} panicked");
}

/// A periodic service that has a thread only while its work is due.
#[derive(Debug)]
pub struct PeriodicService(Arc<Periodic>);

struct Periodic {
    period: Period,
    work: Mutex<Box<Work>>,
    /// Stays true after a panic, so that the work is not called again.
    is_running: AtomicBool,
    state: Mutex<PeriodicState>,
}

#[derive(Debug, Default)]
struct PeriodicState {
    /// The newest thread. It may have ended.
    thread: Option<ServiceThread>,
    /// The earliest time at which the wakeup that waits can have come.
    woken: Option<Instant>,
}

impl fmt::Debug for Periodic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.period.name)
    }
}

impl PeriodicService {
    /// Starts the service. If its interval is too short for the starter, it keeps a thread from now
    /// on.
    pub fn start(
        period: Period,
        starter: &Starter,
        work: impl FnMut(&Signal) -> Result<bool> + Send + 'static,
    ) -> Result<Self> {
        let work = Mutex::new(Box::new(work) as _);
        let is_running = AtomicBool::new(false);
        let service = Arc::new(Periodic { period, work, is_running, state: Mutex::default() });
        let interval = service.period.interval;
        if interval < 2 * START_INTERVAL {
            service.state.lock().thread = Some(service.start_thread(interval, None)?);
        } else {
            starter.add(&service);
        }
        Ok(Self(service))
    }

    /// Ends the service, and waits for its thread.
    pub fn stop_and_join(&self) {
        self.0.period.signal.stop();
        // Other callers wait for this lock until the thread has ended.
        self.0.state.lock().thread = None;
    }
}

impl Drop for PeriodicService {
    fn drop(&mut self) {
        self.stop_and_join();
    }
}

impl Periodic {
    fn start_thread(
        self: &Arc<Self>,
        delay: Duration,
        patience: Option<Duration>,
    ) -> Result<ServiceThread> {
        let service = Arc::clone(self);
        let name = self.period.name;
        let body = move |_: &Signal| {
            service.period.run(delay, patience, &mut **service.work.lock());
            service.is_running.store(false, Ordering::Release);
        };
        self.is_running.store(true, Ordering::Release);
        // The thread has a signal of its own, so that the service outlasts it.
        ServiceThread::start(name, Arc::default(), body, move |text| log_panic(name, &text))
            .inspect_err(|_| self.is_running.store(false, Ordering::Release))
    }
}

impl StartsLater for Periodic {
    fn start_if_due(self: Arc<Self>, last_look: Instant) -> bool {
        let Period { signal, interval, failure, .. } = &self.period;
        if self.is_running.load(Ordering::Acquire) {
            return false;
        }
        let mut state = self.state.lock();
        state.thread = None;
        if !signal.is_woken() || signal.is_stopped() {
            return false;
        }
        if state.woken.get_or_insert(last_look).elapsed() < *interval {
            return true;
        }
        match self.start_thread(Duration::ZERO, Some(Duration::ZERO)) {
            Ok(thread) => *state = PeriodicState { thread: Some(thread), woken: None },
            Err(error) => tracing::error!(%error, "{failure}"),
        }
        state.woken.is_some()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_thread_runs_only_while_work_is_due() {
        let starter = Starter::default();
        let signal = Arc::<Signal>::default();
        let interval = 2 * START_INTERVAL;
        let period = Period { name: "test", signal: Arc::clone(&signal), interval, failure: "" };
        let (worked, runs) = mpsc::channel();
        let work = move |_: &Signal| Ok(worked.send(()).is_err());
        let service = PeriodicService::start(period, &starter, work).unwrap();
        let has_thread = || service.0.state.lock().thread.is_some();
        for _ in 0..2 {
            starter.run(Instant::now());
            assert!(!has_thread() && runs.try_recv().is_err(), "there is no work");
            let woken = Instant::now();
            signal.wakeup();
            while !has_thread() {
                starter.run(Instant::now());
                std::thread::sleep(Duration::from_millis(10));
            }
            assert!(woken.elapsed() >= interval);
            runs.recv().unwrap();
            while has_thread() {
                starter.run(Instant::now());
                std::thread::sleep(Duration::from_millis(1));
            }
        }
        signal.wakeup();
        service.0.state.lock().woken = Instant::now().checked_sub(interval);
        service.stop_and_join();
        starter.run(Instant::now());
        assert!(!has_thread(), "the service has ended");
    }
}
