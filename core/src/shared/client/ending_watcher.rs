//! Wakes the callers of this process that wait for results. One thread asks the leader which jobs
//! have ended, however many callers wait.

use std::sync::Arc;
use std::time::Duration;

use crate::jobs::{ANY_JOB, Endings};
use crate::runtime::error::Result;
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal, Wake};
use crate::runtime::watermark::Watermark;
use crate::shared::election::Election;
use crate::shared::leader::calls::Calls;
use crate::shared::transport::{Limit, milliseconds};

/// How long one request waits. A leader that resigns, and a client that closes, wait for its end.
const LONGEST_WAIT: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(crate) struct EndingWatcher {
    election: Arc<Election>,
    endings: Arc<Endings>,
    thread: OnDemandThread,
}

impl EndingWatcher {
    pub(crate) fn new(election: &Arc<Election>) -> Self {
        let endings = Arc::new(Endings::new());
        Self { election: Arc::clone(election), endings, thread: OnDemandThread::default() }
    }

    /// Like [`Endings::watch`].
    pub(crate) fn watch(&self, job: u64) -> Result<Arc<Watermark>> {
        let mark = self.endings.watch(job);
        self.thread.wakeup(|signal| {
            let election = Arc::clone(&self.election);
            let endings = Arc::clone(&self.endings);
            let body = move |signal: &Signal| follow(&election, &endings, signal);
            let on_panic = |message: String| tracing::error!(message, "waiting for jobs panicked");
            ServiceThread::start("cairn-results", signal, body, on_panic)
        })?;
        Ok(mark)
    }

    /// Wakes all callers, and ends the thread.
    pub(crate) fn stop(&self) {
        self.endings.notify(|| ANY_JOB);
        self.thread.stop_and_join();
    }
}

fn follow(election: &Election, endings: &Endings, signal: &Signal) {
    let mut count = 0;
    while signal.wait(None) != Wake::Stopped {
        while endings.has_watches() && !signal.is_stopped() {
            let ask = election.ask_within(Limit::now().asking_to_wait(LONGEST_WAIT));
            match ask.endings(count, milliseconds(LONGEST_WAIT)) {
                Ok((next, jobs)) => {
                    count = next;
                    jobs.into_iter().for_each(|job| endings.notify(|| job));
                }
                // Each caller gets the error when it looks again.
                Err(_) => drop(signal.rest(LONGEST_WAIT)),
            }
        }
    }
}
