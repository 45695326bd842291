//! Calls a listener with the messages of a consumer, on threads of its own.

use std::sync::Arc;
use std::time::Duration;

use super::consumer::Consumer;
use super::delivery::Delivery;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{ServiceThread, Signal, catch_panic};
use crate::types::status::Status;

/// How long one poll waits.
const POLL: Duration = Duration::from_secs(3600);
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

/// Receives the messages of a [`PushConsumer`]. A closure `Fn(&[Delivery]) -> ConsumeStatus` is a
/// listener, too.
///
/// It can use the store and the consumer, and it can close the [`PushConsumer`] that calls it. A
/// panic counts as [`ConsumeStatus::RetryLater`].
pub trait MessageListener: Send + Sync {
    /// Processes messages of one queue, which are in their order.
    fn consume(&self, deliveries: &[Delivery]) -> ConsumeStatus;
}

impl<F: Fn(&[Delivery]) -> ConsumeStatus + Send + Sync> MessageListener for F {
    fn consume(&self, deliveries: &[Delivery]) -> ConsumeStatus {
        self(deliveries)
    }
}

/// How a [`PushConsumer`] calls its listener.
#[derive(Debug, Clone, Copy)]
pub struct PushOptions {
    /// How many threads call the listener. From 1 to 1024; default 4.
    pub threads: usize,
    /// The maximum number of messages in one call. At least 1; default 1.
    pub max_batch: usize,
}

impl Default for PushOptions {
    fn default() -> Self {
        Self { threads: 4, max_batch: 1 }
    }
}

/// A consumer that calls a listener with its messages. Dropping it closes it.
#[derive(Debug)]
pub struct PushConsumer {
    consumer: Arc<Consumer>,
    threads: Vec<ServiceThread>,
}

impl PushConsumer {
    pub(crate) fn start(
        consumer: Consumer,
        listener: Arc<dyn MessageListener>,
        options: PushOptions,
    ) -> Result<Self> {
        if !(1..=1024).contains(&options.threads) || options.max_batch == 0 {
            let what = "the push options are out of their limits";
            let expected = "1 to 1024 threads and batches of at least 1 message";
            let found = format!("{} threads, batches of {}", options.threads, options.max_batch);
            return Err(Error::new(Status::InvalidArgument, what).expected(expected, found));
        }
        let mut push = Self { consumer: Arc::new(consumer), threads: Vec::new() };
        for number in 0..options.threads {
            let consumer = Arc::clone(&push.consumer);
            let listener = Arc::clone(&listener);
            let body = move |signal: &Signal| {
                serve(&consumer, &*listener, options.max_batch, signal);
            };
            let on_panic = |message: String| tracing::error!(message, "a push consumer panicked");
            let name = format!("cairn-consume-{number}");
            push.threads.push(ServiceThread::start_for_program(
                &name,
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
        &self.consumer
    }

    /// Waits until running calls of the listener have returned, then leaves the group. If the
    /// listener itself calls it, it does not wait, and the consumer leaves the group when it is
    /// dropped or closed again.
    pub fn close(&self) {
        for thread in &self.threads {
            thread.stop();
        }
        self.consumer.stop_polls();
        if self.threads.iter().any(ServiceThread::is_current) {
            return;
        }
        for thread in &self.threads {
            thread.stop_and_join();
        }
        self.consumer.close();
    }
}

impl Drop for PushConsumer {
    fn drop(&mut self) {
        // In a forked child, the threads and the membership belong to the parent.
        if !self.consumer.is_in_child() {
            self.close();
        }
    }
}

fn serve(consumer: &Consumer, listener: &dyn MessageListener, max_batch: usize, signal: &Signal) {
    // A queue that cannot be read is retried every second. Log its error only once.
    let mut told = None;
    while !consumer.is_at_end() {
        match consumer.poll(max_batch, POLL) {
            Ok(deliveries) if deliveries.is_empty() => {}
            Ok(deliveries) => {
                if answer(consumer, listener, &deliveries) == ConsumeStatus::GiveBack {
                    signal.rest(PAUSE);
                }
            }
            Err(error) if error.status() == Status::StoreClosed => return,
            Err(error) => {
                let error = Some(error.to_string());
                if error != told {
                    tracing::error!(error, group = consumer.group(), "messages cannot be read");
                    told = error;
                }
                signal.rest(PAUSE);
            }
        }
    }
}

fn answer(
    consumer: &Consumer,
    listener: &dyn MessageListener,
    deliveries: &[Delivery],
) -> ConsumeStatus {
    let status = catch_panic(|| listener.consume(deliveries)).unwrap_or_else(|message| {
        tracing::error!(message, group = consumer.group(), "a message listener panicked");
        deliveries.iter().for_each(|delivery| delivery.note_error(&message));
        ConsumeStatus::RetryLater
    });
    match status {
        ConsumeStatus::Success => deliveries.iter().for_each(|delivery| {
            consumer.acknowledge(delivery);
        }),
        ConsumeStatus::GiveBack => deliveries.iter().for_each(|delivery| {
            consumer.give_back(delivery);
        }),
        ConsumeStatus::RetryLater => {
            if let Err(error) = consumer.retry_all_later(deliveries) {
                // The group gets them again.
                let group = consumer.group();
                tracing::error!(%error, group, "a message cannot go to the retry topic");
            }
        }
    }
    status
}
