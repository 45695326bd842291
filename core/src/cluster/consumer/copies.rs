//! Ends leases. A job that is not finished is first copied to a topic of its group.

use std::sync::Arc;
use std::time::Duration;

use super::Session;
use super::leases::{Handle, Job, State};
use crate::cluster::client::Peer;
use crate::cluster::producer::{PROPERTY_ATTEMPTS, Producer, Target};
use crate::delivery::group::{CopyLog, Failure, Outcome, Retry};
use crate::files::state::RetryQueue;
use crate::log::commit_log::MessageView;
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::names::{RETRY_TOPIC_PREFIX, cluster_retry_topic};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// Appends the copies of one group.
#[derive(Debug)]
pub(in crate::cluster) struct Copies {
    producer: Arc<Producer>,
    pub(in crate::cluster) group: Arc<str>,
}

/// Appends a copy on the broker of its original.
struct OnBroker<'c> {
    producer: &'c Producer,
    broker: &'c Arc<Peer>,
    crashes: i32,
}

impl Copies {
    pub(in crate::cluster) fn new(producer: &Arc<Producer>, group: &str) -> Self {
        Self { producer: Arc::clone(producer), group: group.into() }
    }

    /// Lets the group try a dead letter again.
    pub(in crate::cluster) fn revive(
        &self,
        broker: &Arc<Peer>,
        letter: &MessageView,
    ) -> Result<()> {
        self.append(broker, 0, |retry, log| retry.revive(log, letter))
    }

    fn append(
        &self,
        broker: &Arc<Peer>,
        crashes: i32,
        copy: impl FnOnce(&Retry<'_>, &dyn CopyLog) -> Result<()>,
    ) -> Result<()> {
        copy(&Retry { group: &self.group }, &OnBroker { producer: &self.producer, broker, crashes })
    }
}

impl CopyLog for OnBroker<'_> {
    fn queue_of_priority(&self, topic: &str, priority: u32) -> Result<i32> {
        let route = self.producer.client.route(topic)?.filter(|route| route.has_priorities);
        let highest = route.iter().flat_map(|route| &route.queues).map(|queue| queue.id).max();
        Ok(i32::try_from(priority).unwrap_or(i32::MAX).min(highest.unwrap_or(0)))
    }

    fn retry_queue_id(&self, _: &str, (_, priority): (RetryQueue, i32)) -> Result<i32> {
        Ok(priority)
    }

    fn append_copy(&self, copy: &Message<'_>, _: bool) -> Result<AppendResult> {
        let (client, attempts) = (&self.producer.client, copy.reconsume_times.to_string());
        let retries = copy.topic.strip_prefix(RETRY_TOPIC_PREFIX).map(cluster_retry_topic);
        let copy = &Message { topic: retries.as_deref().unwrap_or(copy.topic), ..*copy };
        // A broker adds to this number at each crash.
        let reconsume_times = copy.reconsume_times.saturating_add(self.crashes);
        let more = [(PROPERTY_ATTEMPTS, &*attempts)];
        let encoded =
            self.producer.encoder.copy(client, &Message { reconsume_times, ..*copy }, &more)?;
        client.ensure_queues(self.broker, copy.topic, copy.queue_id + 1)?;
        let route = client.known_route(copy.topic);
        let target =
            route.and_then(|it| Target::at(&it, it.number_of(self.broker, copy.queue_id)?));
        let missing = || Error::new(Status::BrokerRefused, format!("{} has no queue", copy.topic));
        self.producer.append(encoded, target.ok_or_else(missing)?)
    }
}

impl Session {
    pub(super) fn acknowledge(&self, id: u64) -> bool {
        self.end_held(id, State::Acknowledged)
    }

    fn end_held(&self, id: u64, state: State) -> bool {
        let mut leases = self.leases.lock();
        let is_held = leases.get_held(id).is_some();
        if is_held {
            leases.end(id, state);
            drop(leases);
            self.keeper.wakeup();
            self.changed.count_up();
        }
        is_held
    }

    /// Stops renewing a lease. The broker delivers the message again when it is over.
    pub(super) fn forget(&self, id: u64) {
        if self.is_usable() {
            let mut leases = self.leases.lock();
            leases.get_held(id).is_some().then(|| leases.all.remove(&id));
            drop(leases);
            self.changed.count_up();
        }
    }

    fn held(&self, id: u64) -> Option<(Handle, Job)> {
        self.leases.lock().get_held(id).map(|lease| (lease.handle.clone(), lease.job.clone()))
    }

    /// Appends a copy, and then acknowledges the message. If that fails, the program still has it.
    pub(super) fn replace(
        &self,
        id: u64,
        crashes: i32,
        copy: impl FnOnce(&Retry<'_>, &dyn CopyLog) -> Result<()>,
    ) -> Result<bool> {
        let begun = self.leases.lock().get_held(id).map(|lease| {
            lease.state = State::Copying;
            Arc::clone(&lease.handle.broker)
        });
        let Some(broker) = begun else { return Ok(false) };
        let copied = self.copies.append(&broker, crashes, copy);
        let mut leases = self.leases.lock();
        match (&copied, leases.all.get_mut(&id)) {
            (Ok(()), _) => leases.end(id, State::Acknowledged),
            (Err(_), Some(lease)) => lease.state = State::Held,
            (Err(_), None) => {}
        }
        drop(leases);
        self.keeper.wakeup();
        self.changed.count_up();
        copied.map(|()| true)
    }

    /// Ends a failed attempt.
    pub(super) fn fail_lease(
        &self,
        id: u64,
        failure: Failure,
        error: Option<&str>,
    ) -> Result<bool> {
        let Some((handle, job)) = self.held(id) else { return Ok(false) };
        match self.backoff.outcome(failure, job.attempts) {
            Outcome::Retry(pause) if handle.is_orderly() => {
                Ok(self.end_held(id, State::Hidden(pause.unwrap_or_default())))
            }
            outcome => {
                self.replace(id, 0, |retry, log| retry.send_back(log, &job.message, outcome, error))
            }
        }
    }

    /// Lets the group get a message again at once. This is no failed attempt.
    pub(super) fn release_lease(&self, id: u64, is_crash: bool) -> bool {
        let Some((handle, job)) = self.held(id) else { return false };
        if handle.is_orderly() {
            return self.end_held(id, State::Hidden(Duration::ZERO));
        }
        let crashes = job.crashes.saturating_add(is_crash.into());
        let copy = |retry: &Retry<'_>, log: &dyn CopyLog| retry.give_back(log, &job.message, None);
        let copied = (!handle.broker.is_down()).then(|| self.replace(id, crashes, copy));
        copied.and_then(Result::ok).unwrap_or_else(|| {
            self.forget(id);
            true
        })
    }
}
