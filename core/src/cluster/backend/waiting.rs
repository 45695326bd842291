//! Positions and waits. A cluster has no single log, so an offset alone means nothing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cairnlog_log::Pending;
use cairnlog_log::internals::Caller;

use super::Cluster;
use crate::backend::{Positions, Waiting};
use crate::delivery::read::WaitFuture;
use crate::runtime::error::{Error, Result};
use crate::runtime::watermark::Watermark;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

impl Waiting for Cluster {
    fn positions(&self) -> Positions {
        let none = PhysicalOffset::new(0);
        Positions { end: none, durable: none, dispatched: none }
    }

    /// Waits for the brokers' answers to all earlier appends. Their own settings decide whether
    /// these are durable.
    fn begin_flush(&self, _: Caller) -> Result<Pending> {
        self.flusher.begin()
    }

    fn wait_durable(&self, _: PhysicalOffset, _: Duration) -> Result<()> {
        self.refuse("wait_durable")
    }

    fn begin_wait_durable(&self, _: PhysicalOffset, _: Caller) -> Result<Pending> {
        self.refuse("wait_durable")
    }

    fn dispatch_error(&self) -> Option<Error> {
        None
    }

    /// Waits until the queues of the brokers that are up have all messages of this client.
    fn wait_dispatched(&self, _: PhysicalOffset, timeout: Duration) -> Result<bool> {
        self.client().check()?;
        let deadline = Instant::now().checked_add(timeout);
        let mut is_done = self.producer.wait_answered(deadline);
        for broker in self.client().brokers().iter().filter(|broker| !broker.is_down()) {
            is_done = is_done && self.offsets.queues.wait_for_broker(broker, deadline)?;
        }
        // The notifications of these messages may still be on their way, so each consumer asks all
        // its queues again.
        self.consumers().iter().for_each(|consumer| consumer.session.poll_all_brokers());
        Ok(is_done)
    }

    /// No broker tells when it has dispatched, so this call itself waits.
    fn wait_dispatched_async(&self, end: PhysicalOffset) -> Result<WaitFuture> {
        if self.wait_dispatched(end, self.client().timeout)? {
            // This future is ready at once.
            Ok(WaitFuture::new(Arc::<Watermark>::default(), 0))
        } else {
            Err(Error::new(Status::BrokerUnavailable, "a broker's queues are behind"))
        }
    }
}
