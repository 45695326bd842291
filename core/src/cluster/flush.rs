//! `flush` on a cluster. No request makes a broker sync, so a thread waits until each broker has
//! synced this client's messages by itself.

use std::sync::Arc;
use std::time::Instant;

use cairnlog_log::Pending;
use cairnlog_log::internals::FlushGroups;

use super::client::{BrokerLog, Peer, SYNC_WITHIN};
use super::producer::Producer;
use crate::runtime::error::{Error, Result};
use crate::runtime::service::{Signal, Wake};
use crate::types::status::Status;

#[derive(Debug)]
pub(super) struct Flusher {
    producer: Arc<Producer>,
    groups: FlushGroups,
    signal: Arc<Signal>,
}

impl Flusher {
    pub(super) fn new(producer: &Arc<Producer>) -> Arc<Self> {
        Arc::new(Self {
            producer: Arc::clone(producer),
            groups: FlushGroups::default(),
            signal: Arc::default(),
        })
    }

    pub(super) fn begin(self: &Arc<Self>) -> Result<Pending> {
        let client = &self.producer.client;
        client.check()?;
        let own = Arc::clone(self);
        client.spawn("cairn-flush", &self.signal, move |signal| own.run(signal))?;
        let group = self.groups.join();
        self.signal.wakeup();
        Ok(Pending::of_group(group, None, None))
    }

    fn run(&self, signal: &Signal) {
        while signal.wait(None) != Wake::Stopped {
            let group = self.groups.take();
            group.complete(&self.flush(signal));
        }
        self.groups.close(&Err(Error::new(Status::StoreClosed, "the store was closed")));
    }

    fn flush(&self, signal: &Signal) -> Result<()> {
        let producer = &self.producer;
        producer.wait_answered(None);
        for (name, end) in producer.unsynced.all() {
            if let Some(broker) = producer.client.broker(&name) {
                self.wait_for(&broker, end.in_log, signal)?;
            }
            producer.unsynced.forget(&name, &end);
        }
        Ok(())
    }

    fn wait_for(&self, broker: &Peer, last: Option<u64>, signal: &Signal) -> Result<()> {
        let client = &self.producer.client;
        let deadline = Instant::now() + SYNC_WITHIN + client.timeout;
        let mut end = last.map(|last| last.saturating_add(1));
        loop {
            let log = BrokerLog::of(client, broker)?;
            if log.synced >= *end.get_or_insert(log.end) {
                return Ok(());
            }
            if deadline <= Instant::now() {
                let what = format!("the broker {} has not synced the messages", broker.name);
                return Err(Error::new(Status::FlushTimeout, what));
            }
            signal.rest(BrokerLog::ASK_EVERY);
        }
    }
}
