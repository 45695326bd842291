//! `FlushRealTimeService`: asynchronous flush. It syncs at intervals, if there is enough to sync or
//! enough time has passed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::group::FlushGroup;
use super::group_commit::store_closed;
use super::{FlushContext, FlushRequests, FlushService};
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::runtime::service::{ServiceThread, Signal, Wake};

#[derive(Debug)]
pub(super) struct FlushRealTimeService {
    requests: Arc<FlushRequests>,
    thread: ServiceThread,
    timed: bool,
}

impl FlushRealTimeService {
    pub(super) fn start(context: Arc<FlushContext>, options: &StoreOptions) -> Result<Self> {
        let requests = Arc::new(FlushRequests::default());
        let interval = Duration::from_millis(options.flush_interval_ms);
        let thorough_interval = Duration::from_millis(options.flush_thorough_interval_ms);
        let least_pages = options.flush_least_pages;
        let worker = Arc::clone(&context);
        let asked = Arc::clone(&requests);
        let body = move |signal: &Signal| {
            let mut last_thorough = Instant::now();
            while signal.wait(Some(interval)) != Wake::Stopped {
                let group = asked.groups.take();
                if group.is_wanted() {
                    group.complete(&worker.force());
                } else {
                    let thorough = last_thorough.elapsed() >= thorough_interval;
                    if thorough {
                        last_thorough = Instant::now();
                    }
                    // A failure raises the fence, which reports it to all callers.
                    let _ = worker.flush(if thorough { 0 } else { least_pages });
                }
                worker.completions.wakeup();
            }
            asked.groups.take().complete(&worker.force());
            asked.groups.close(&Err(store_closed()));
            worker.completions.wakeup();
        };
        let signal = Arc::clone(&requests.signal);
        let panicked = Arc::clone(&requests);
        let thread = ServiceThread::start("cairn-flush", signal, body, move |message| {
            context.panicked("FlushRealTimeService", &message, &panicked.groups);
        })?;
        Ok(Self { requests, thread, timed: options.flush_timed })
    }
}

impl FlushService for FlushRealTimeService {
    fn wakeup(&self) {
        if !self.timed {
            self.requests.signal.wakeup();
        }
    }

    fn request_flush(&self) -> Arc<FlushGroup> {
        self.requests.request_flush()
    }

    fn shutdown(&self) {
        self.thread.stop_and_join();
    }
}
