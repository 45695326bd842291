//! Calls a listener with the messages of a consumer, on threads of its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::consumer::Consumer;
use super::delivery::Delivery;
use super::listener::{ConsumeStatus, ListenerLoop, ListenerState};
use crate::runtime::error::Result;
use crate::runtime::service::{ServiceThread, Signal, catch_panic};

/// Receives the messages of a [`PushConsumer`]. A closure `Fn(&[Delivery]) -> ConsumeStatus` is a
/// listener, too.
///
/// It can use the store and the consumer, and it can close the [`PushConsumer`] that calls it. A
/// panic counts as [`ConsumeStatus::RetryLater`].
///
/// A call can take as long as it needs, unless the consumer has a
/// [visibility timeout](crate::ConsumerOptions::consume_timeout_ms) of your choice.
/// A call that outlasts it is a failed attempt, and a warning names its job.
/// The call continues, and an idle thread gets the retry. So the retry can overlap the call that
/// hangs: guard the data that both use. A job never gets a third thread, nor the last one that
/// does not hang. Its attempt then waits, and can time out, too.
pub trait MessageListener: Send + Sync {
    /// Processes messages of one queue, which are in their order.
    fn consume(&self, deliveries: &[Delivery]) -> ConsumeStatus;
}

impl<F: Fn(&[Delivery]) -> ConsumeStatus + Send + Sync> MessageListener for F {
    fn consume(&self, deliveries: &[Delivery]) -> ConsumeStatus {
        self(deliveries)
    }
}

/// A consumer that calls a listener with its messages. Dropping it closes it.
#[derive(Debug)]
pub struct PushConsumer {
    calls: Arc<ListenerLoop>,
    threads: Vec<ServiceThread>,
    /// Whether [`PushConsumer::close_within`] has given up.
    is_abandoned: AtomicBool,
}

impl PushConsumer {
    pub(crate) fn start(
        calls: ListenerLoop,
        listener: &Arc<dyn MessageListener>,
        threads: usize,
    ) -> Result<Self> {
        let calls = Arc::new(calls);
        let is_abandoned = AtomicBool::new(false);
        let mut push = Self { calls, threads: Vec::new(), is_abandoned };
        let on_panic = |message: String| tracing::error!(message, "a push consumer panicked");
        for number in 0..threads {
            let calls = Arc::clone(&push.calls);
            let listener = Arc::clone(listener);
            let body = move |_: &Signal| {
                catch_panic(|| serve(&calls, number, &*listener)).unwrap_or_else(on_panic);
                calls.end_thread(number);
            };
            let name = format!("cairn-consume-{number}");
            let thread = ServiceThread::start_for_program(&name, Arc::default(), body, on_panic);
            push.threads.push(thread?);
        }
        if push.calls.has_timeout() {
            let calls = Arc::clone(&push.calls);
            let body = move |_: &Signal| while calls.next_overdue().is_some() {};
            push.threads.push(ServiceThread::start(
                "cairn-overdue",
                Arc::default(),
                body,
                on_panic,
            )?);
        }
        Ok(push)
    }

    /// The consumer that gets the messages.
    #[must_use]
    pub fn consumer(&self) -> &Consumer {
        self.calls.consumer()
    }

    /// The first damage that has kept the consumer from a message.
    #[doc(hidden)]
    #[must_use]
    pub fn damage(&self) -> Option<crate::runtime::error::Error> {
        self.calls.damage()
    }

    /// What the threads are doing.
    #[must_use]
    pub fn state(&self) -> ListenerState {
        self.calls.state()
    }

    /// Begins no further call of the listener, and returns at once. The consumer leaves the group
    /// after the last running call. If the process is killed before that, this is no
    /// [crash](crate::ConsumerOptions::max_crashes) of the running jobs.
    pub fn stop(&self) {
        self.calls.stop();
    }

    /// Stops, and waits until running calls of the listener have returned. If the listener itself
    /// calls it, it does not wait.
    pub fn close(&self) {
        self.stop();
        if !self.is_called_by_listener() {
            self.threads.iter().for_each(ServiceThread::stop_and_join);
            self.consumer().close();
        }
    }

    /// Like [`PushConsumer::close`], but waits at most `limit`. Returns false if calls still run.
    /// The consumer has then left the group, which redelivers their messages, and dropping it does
    /// not wait for them.
    #[must_use = "calls of the listener may still run"]
    pub fn close_within(&self, limit: Duration) -> bool {
        self.stop();
        if self.is_called_by_listener() {
            return false;
        }
        let is_idle = self.calls.wait_for_end(limit) || self.state().busy_threads == 0;
        self.is_abandoned.fetch_or(!is_idle, Ordering::Relaxed);
        self.consumer().close();
        is_idle
    }

    fn is_called_by_listener(&self) -> bool {
        self.threads.iter().any(ServiceThread::is_current)
    }
}

impl Drop for PushConsumer {
    fn drop(&mut self) {
        // In a forked child, the threads and the membership belong to the parent.
        if self.consumer().is_in_child() {
            return;
        }
        if *self.is_abandoned.get_mut() || self.is_called_by_listener() {
            self.threads.iter().for_each(ServiceThread::detach);
        }
        self.close();
    }
}

fn serve(calls: &ListenerLoop, thread: usize, listener: &dyn MessageListener) {
    let group = calls.consumer().group();
    while let Some(next) = calls.next(thread).transpose() {
        let deliveries = match next {
            Ok(deliveries) => deliveries,
            Err(error) => {
                tracing::error!(%error, group, "messages cannot be read");
                continue;
            }
        };
        let status = catch_panic(|| listener.consume(&deliveries)).unwrap_or_else(|message| {
            tracing::error!(message, group, "a message listener panicked");
            calls.status_after(thread, (&[message], ""), false)
        });
        if let Err(error) = calls.finish(thread, status) {
            tracing::error!(%error, group, "a message cannot go to the retry topic");
        }
    }
}
