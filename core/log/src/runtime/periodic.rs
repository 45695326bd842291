//! Services that do their work some time after they were woken.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::runtime::error::Result;
use crate::runtime::pool::{Needs, Next, Service};
use crate::runtime::service::{Signal, Wake};

/// After a failure, a periodic service waits this long, and then its interval.
pub const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(1);

/// When a periodic service works.
#[derive(Debug, Clone)]
pub struct Period {
    pub signal: Arc<Signal>,
    /// The service works this long after `signal` was woken.
    pub interval: Duration,
    /// Between two runs, it pauses at least this many times as long as the first one took.
    pub rest_per_work: u32,
    /// The message with which errors of the work are logged.
    pub failure: &'static str,
}

impl Period {
    /// Starts the service. If `work` returns true or fails, it is called again without a wakeup. A
    /// panic ends the service, and is only logged.
    pub fn start(self, work: impl FnMut() -> Result<bool> + Send + 'static) -> Result<Service> {
        self.start_boxed(Box::new(work))
    }

    /// This is not generic, so that it is compiled once.
    fn start_boxed(self, mut work: Box<dyn FnMut() -> Result<bool> + Send>) -> Result<Service> {
        let Self { signal, interval, rest_per_work, failure } = self;
        let own_signal = Arc::clone(&signal);
        let mut rests_until = Instant::now();
        let step = move |wake| {
            let mut pause = interval;
            if wake == Wake::TimedOut {
                // The work covers the wakeups that came before it.
                own_signal.poll(true);
                let begin = Instant::now();
                let outcome = work();
                rests_until = Instant::now() + begin.elapsed() * rest_per_work;
                match outcome {
                    Ok(false) => return Next::Wait(None),
                    Ok(true) => {}
                    Err(error) => {
                        tracing::error!(%error, "{failure}");
                        pause += PAUSE_AFTER_ERROR;
                    }
                }
            }
            Next::Rest(pause.max(rests_until.saturating_duration_since(Instant::now())))
        };
        let on_panic = move |message| tracing::error!(message, "{failure}: the service panicked");
        Service::start(signal, Needs::OtherServices, Next::Wait(None), step, on_panic)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn the_work_follows_each_wakeup_after_the_interval_until_it_is_done() {
        let interval = Duration::from_millis(20);
        let period = Period { signal: Arc::default(), interval, rest_per_work: 0, failure: "" };
        let (worked, runs) = mpsc::channel();
        let mut has_more = false;
        let work = move || {
            worked.send(Instant::now()).unwrap();
            has_more = !has_more;
            Ok(has_more)
        };
        let service = period.start(work).unwrap();
        for _ in 0..2 {
            let woken = Instant::now();
            service.wakeup();
            assert!(runs.recv().unwrap() >= woken + interval);
            assert!(runs.recv().unwrap() >= woken + 2 * interval);
        }
        service.stop_and_join();
        assert!(runs.recv().is_err(), "it has worked without a wakeup");
    }
}
