//! A cluster that stays usable in a child made by `fork`.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairnlog_log::CompletionSink;

use super::address::Address;
use super::backend::Cluster;
use super::row_topics::RowTopics;
use crate::backend::{Backend, topic_priorities_of};
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::types::message::Message;

/// A cluster as a process has opened it, and as its child has.
pub(crate) struct ClusterHandle {
    cluster: Arc<Cluster>,
    child: OnceLock<Box<Self>>,
    row_topics: RowTopics,
}

impl ClusterHandle {
    pub(crate) fn open(address: &Path, options: &StoreOptions) -> Result<Self> {
        let address = Address::parse(address)?;
        Self::connect(address.clone(), address.options(options)?)
    }

    /// These options, with those that the address has.
    pub(crate) fn options_in_effect(
        address: &Path,
        options: &StoreOptions,
    ) -> Result<StoreOptions> {
        Address::parse(address)?.options(options)
    }

    fn connect(address: Address, options: StoreOptions) -> Result<Self> {
        let cluster = Arc::new(Cluster::open(address, options)?);
        Ok(Self { cluster, child: OnceLock::new(), row_topics: RowTopics::new() })
    }

    /// A child connects anew at its first call, unless the store was closed. If that fails, the
    /// call fails with [`Status::Forked`](crate::Status::Forked).
    pub(crate) fn of_this_process(&self) -> &Cluster {
        let client = self.cluster.client();
        if client.is_of_parent() && self.child.get().is_none() && !client.is_closed() {
            let child = Self::connect(client.address.clone(), client.options.clone());
            match child.map(|child| self.child.set(Box::new(child))) {
                Ok(Ok(())) => {}
                // Another thread was quicker.
                Ok(Err(second)) => drop(second.cluster.close(Duration::ZERO)),
                Err(error) => tracing::error!(%error, "a forked child cannot reach the cluster"),
            }
        }
        self.child.get().map_or(&self.cluster, |child| child.of_this_process())
    }

    /// Like [`ClusterHandle::of_this_process`], but does not connect in a child.
    pub(crate) fn last_opened(&self) -> &Cluster {
        self.child.get().map_or(&self.cluster, |child| child.last_opened())
    }

    pub(crate) fn max_message_size_bytes(&self) -> u32 {
        self.last_opened().client().options.max_message_size_bytes
    }

    /// Checks the job of an outbox as far as that needs no request, so a child does not connect.
    /// Returns the delay of its level in milliseconds.
    pub(crate) fn check_row(&self, message: &Message<'_>) -> Result<i64> {
        self.last_opened().producer.check_alone(message)
    }

    /// Begins to create the topic of a row. A plain row with a priority waits for the program.
    pub(crate) fn create_topic_of_row(self: &Arc<Self>, message: &Message<'_>) {
        let priorities = topic_priorities_of(message).and_then(|count| count.parse().ok());
        if message.priority > 0 && priorities.is_none() {
            return;
        }
        let own = Arc::downgrade(self);
        let attempt = move |topic: &str, priorities| match own.upgrade() {
            Some(own) => {
                own.of_this_process().client().ensure_topic_with(topic, priorities).map(drop)
            }
            None => Ok(()),
        };
        self.row_topics.create((message.topic.to_owned(), priorities), Box::new(attempt));
    }

    pub(crate) fn close(&self, grace: Duration) -> Result<()> {
        // A listener can still insert a row.
        self.last_opened().finish_listeners(grace);
        self.row_topics.finish();
        let closed = self.last_opened().close(Duration::ZERO);
        self.row_topics.stop_and_join();
        // In a child, that thread can have connected meanwhile.
        closed.and(self.last_opened().close(Duration::ZERO))
    }

    pub(crate) fn leave_series(&self, topic: &str, key: &str) -> Result<()> {
        self.of_this_process().series.leave(topic, key)
    }

    /// Begins an append, and does not wait for its position.
    pub(crate) fn send(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<()> {
        self.of_this_process().producer.submit(message, sink, token)
    }
}

impl Drop for ClusterHandle {
    fn drop(&mut self) {
        // The threads are in the parent, so this process cannot stop them.
        if self.cluster.client().is_of_parent() {
            std::mem::forget(Arc::clone(&self.cluster));
        }
    }
}
