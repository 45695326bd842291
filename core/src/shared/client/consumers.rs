//! The consumers that this process has in the groups of a shared store.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use super::attachment::Attachment;
use super::consumer::ClientConsumer;
use super::context::ConsumerContext;
use super::log_view::LogView;
use crate::delivery::group::{ConsumerOptions, Member};
use crate::runtime::error::Result;
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal};
use crate::shared::transport::Limit;
use crate::sys::sync::Mutex;

/// How often the consumers that keep leases show that their process runs.
const SHOW_LIFE_EVERY: Duration = Duration::from_secs(60);

type All = Mutex<Vec<Weak<ClientConsumer>>>;

fn living(all: &All) -> Vec<Arc<ClientConsumer>> {
    all.lock().iter().filter_map(Weak::upgrade).collect()
}

#[derive(Debug)]
pub(crate) struct ClientConsumers {
    context: Arc<ConsumerContext>,
    all: Arc<All>,
    signs_of_life: OnDemandThread,
    has_had_any: AtomicBool,
}

impl ClientConsumers {
    pub(crate) fn new(view: &Arc<LogView>, attachment: &Arc<Attachment>) -> Self {
        Self {
            context: Arc::new(ConsumerContext::new(view, attachment)),
            all: Arc::default(),
            signs_of_life: OnDemandThread::default(),
            has_had_any: AtomicBool::new(false),
        }
    }

    /// Adds a consumer to a group.
    pub(crate) fn add(
        &self,
        group: &str,
        options: ConsumerOptions,
        is_listener: bool,
    ) -> Result<Arc<ClientConsumer>> {
        if options.keeps_leases() {
            self.signs_of_life.start(|signal| self.start_signs_of_life(signal))?;
        }
        let consumer = ClientConsumer::new(&self.context, group, options, is_listener);
        let mut all = self.all.lock();
        all.retain(|known| known.strong_count() > 0);
        all.push(Arc::downgrade(&consumer));
        drop(all);
        consumer.join()?;
        self.has_had_any.store(true, Ordering::Relaxed);
        Ok(consumer)
    }

    fn start_signs_of_life(&self, signal: Arc<Signal>) -> Result<ServiceThread> {
        let all = Arc::clone(&self.all);
        let body = move |signal: &Signal| {
            while !signal.rest(SHOW_LIFE_EVERY) {
                living(&all).iter().for_each(|consumer| consumer.show_life());
            }
        };
        let on_panic = |message: String| tracing::error!(message, "a consumer's thread panicked");
        ServiceThread::start("cairn-alive", signal, body, on_panic)
    }

    pub(crate) fn has_had_any(&self) -> bool {
        self.has_had_any.load(Ordering::Relaxed)
    }

    pub(crate) fn has_open_one(&self) -> bool {
        self.all().iter().any(|consumer| !consumer.is_closed())
    }

    fn all(&self) -> Vec<Arc<ClientConsumer>> {
        living(&self.all)
    }

    /// Lets all consumers join the present leader. Returns false if that must be retried.
    pub(super) fn join_again(&self) -> Result<bool> {
        let mut joined: Vec<_> =
            self.all().iter().map(|consumer| consumer.try_to_join_again()).collect();
        for consumer in self.context.unconfirmed.closed() {
            joined.push(self.context.try_to_confirm_closed(consumer, Limit::NONE));
        }
        joined.into_iter().try_fold(true, |all, one| Ok(all & one?))
    }

    /// Whether consumers have left before a leader knew their acknowledgements.
    pub(super) fn has_unconfirmed_of_closed(&self) -> bool {
        !self.context.unconfirmed.closed().is_empty()
    }

    /// Returns when the leader knows all acknowledgements of this process.
    pub(crate) fn confirm_acknowledgements(&self, limit: Limit) -> Result<()> {
        self.all().iter().try_for_each(|consumer| consumer.confirm_acknowledgements(limit))
    }

    /// Ends all polls, and waits until listeners are done, at most for `grace`.
    pub(crate) fn finish(&self, grace: Duration) {
        let ConsumerContext { is_ending, released, .. } = &*self.context;
        let consumers = self.all();
        if !is_ending.swap(true, Ordering::SeqCst) {
            consumers.iter().for_each(|consumer| consumer.stop_leader_polls());
        }
        let deadline = Instant::now() + grace;
        let mut seen = released.get();
        while !grace.is_zero() && consumers.iter().any(|consumer| consumer.is_busy()) {
            if !released.wait_past(seen, Some(deadline)) {
                return tracing::warn!("the store closes although listeners are still at work");
            }
            seen = released.get();
        }
    }

    /// Lets all consumers leave their groups.
    pub(crate) fn close(&self) {
        self.context.is_ending.store(true, Ordering::SeqCst);
        self.signs_of_life.stop_and_join();
        self.all().iter().for_each(|consumer| consumer.leave());
        for consumer in self.context.unconfirmed.closed() {
            if self.context.confirm_closed(consumer).is_err() {
                // The group gets these messages again.
                self.context.unconfirmed.take(consumer);
                self.context.leave(consumer);
            }
        }
    }
}
