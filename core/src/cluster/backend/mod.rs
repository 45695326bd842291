//! The calls of a store on a cluster. Those that a cluster cannot have are in `refused`.

mod consuming;
mod refused;
mod relaying;
mod waiting;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use cairnlog_log::internals::{Appends, Caller, Placement};
use cairnlog_log::{CompletionSink, MessageView, Pending, RecoveryReport};

use super::address::Address;
use super::client::Client;
use super::consumer::ClusterConsumer;
use super::flush::Flusher;
use super::offsets::Offsets;
use super::producer::Producer;
use super::queues::Queues;
use super::rows::Rows;
use super::series::Series;
use super::timer::{Timers, is_run_of};
use super::transactions::Transactions;
use crate::backend::{Appending, Backend, Scheduling, Transacting};
use crate::delivery::delay::{DelayQuery, DelayedMessages, Recurrence};
use crate::delivery::group::Member;
use crate::delivery::read::RemoteQueues;
use crate::delivery::transaction::{Transaction, TransactionChecker};
use crate::options::StoreOptions;
use crate::readable::ReadableStore;
use crate::runtime::error::{Error, Result, unsupported};
use crate::runtime::metrics::Metrics;
use crate::sys::sync::Mutex;
use crate::types::message::Message;
use crate::types::offset::{AppendResult, PhysicalOffset, QueueOffset};
use crate::types::stats::StoreStats;

pub(crate) struct Cluster {
    pub(super) producer: Arc<Producer>,
    offsets: Offsets,
    flusher: Arc<Flusher>,
    rows: Arc<Rows>,
    pub(super) series: Arc<Series>,
    transactions: Arc<Transactions>,
    consumers: Mutex<Vec<Weak<ClusterConsumer>>>,
    expired: Arc<AtomicU64>,
    readable: ReadableStore,
    report: RecoveryReport,
    /// The result of the first close.
    closed: Mutex<Option<Result<()>>>,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.client().address.text())
    }
}

impl Cluster {
    pub(super) fn open(address: Address, options: StoreOptions) -> Result<Self> {
        let of_tails = Arc::new(options.clone());
        let client = Client::connect(address, options)?;
        let producer = Producer::new(&client).inspect_err(|_| client.close())?;
        let queues = Queues::new(&producer);
        let readable = ReadableStore::of_cluster(
            client.address.text().into(),
            Arc::clone(&queues) as _,
            of_tails,
        );
        let offsets = Offsets { client, queues };
        Ok(Self {
            flusher: Flusher::new(&producer),
            rows: Rows::new(&offsets.queues),
            series: Series::new(&producer, &offsets),
            transactions: Transactions::new(&producer),
            producer,
            offsets,
            consumers: Mutex::default(),
            expired: Arc::default(),
            readable,
            report: RecoveryReport::of_open(PhysicalOffset::new(0), PhysicalOffset::new(0)),
            closed: Mutex::default(),
        })
    }

    pub(super) fn client(&self) -> &Client {
        &self.offsets.client
    }

    fn timers(&self) -> Timers<'_> {
        Timers { client: self.client(), queues: &self.offsets.queues }
    }

    fn consumers(&self) -> Vec<Arc<ClusterConsumer>> {
        self.consumers.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

impl Backend for Cluster {
    fn readable(&self) -> &ReadableStore {
        &self.readable
    }

    fn recovery_report(&self) -> &RecoveryReport {
        &self.report
    }

    fn is_written_here(&self) -> bool {
        false
    }

    fn appends_wait(&self) -> bool {
        true
    }

    fn failure(&self) -> Option<Error> {
        None
    }

    fn stats(&self) -> StoreStats {
        StoreStats { expired: self.expired.load(Ordering::Relaxed), ..self.producer.stats() }
    }

    fn metrics(&self) -> Metrics {
        let stats = self.producer.stats();
        let mut metrics = Metrics::default();
        metrics.messages = stats.messages;
        metrics.bytes = stats.bytes;
        metrics.refused = stats.refused;
        metrics
    }

    fn finish_listeners(&self, grace: Duration) {
        if self.client().check().is_ok() {
            let consumers = self.consumers();
            let deadline = Instant::now() + grace;
            consumers.iter().for_each(|consumer| consumer.stop_polls());
            consumers.iter().for_each(|consumer| consumer.wait_for_listener(deadline));
        }
    }

    /// A child that has not used the store has nothing to close.
    fn close(&self, grace: Duration) -> Result<()> {
        if self.client().is_of_parent() {
            self.client().refuse_calls();
            return Ok(());
        }
        self.finish_listeners(grace);
        let mut closed = self.closed.lock();
        let close = || {
            self.series.close();
            self.transactions.close();
            let left = self.consumers().iter().map(|it| it.leave(false)).fold(Ok(()), Result::and);
            self.producer.close();
            self.client().close();
            self.rows.close();
            self.offsets.queues.close();
            left
        };
        closed.get_or_insert_with(close).clone()
    }
}

impl Appending for Cluster {
    /// Only the answer has the position of a message, so this leaves no wait to the caller.
    fn append(
        &self,
        appends: Appends<'_>,
        _: Caller,
        results: &mut Vec<AppendResult>,
    ) -> (Pending, Result<()>) {
        let appended = match appends {
            Appends::Each(messages) => self.producer.append_all(messages, results),
            Appends::At(..) => self.refuse("append_if"),
            Appends::Batch(_, Placement { queue_offset: Some(_), .. }) => {
                self.refuse("append_batch_if")
            }
            Appends::Batch(batch, Placement { follows_key, .. }) => {
                self.producer.append_batch(&batch, follows_key).map(|it| results.push(it))
            }
            Appends::InnerBatch(_) => self.refuse("append_inner_batch"),
        };
        (Pending::done(), appended)
    }

    fn submit(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        let (encoded, target) = self.producer.prepare(message)?;
        let appended = self.producer.append(encoded, target)?;
        self.producer.report(appended, sink, token).map(|()| appended)
    }

    fn next_queue_offset(&self, topic: &str, queue_id: i32) -> QueueOffset {
        let range = self.offsets.queues.queue_range(topic, queue_id).unwrap_or_else(|error| {
            tracing::warn!(%error, topic, "next_queue_offset returns 0");
            None
        });
        range.map(|range| range.end).unwrap_or_default()
    }

    fn create_topic(&self, topic: &str, queue_count: u32) -> Result<()> {
        self.client().create_topic(topic, queue_count, false)
    }

    fn create_priority_topic(&self, topic: &str, priorities: u32) -> Result<()> {
        self.client().create_topic(topic, priorities, true)
    }
}

impl Scheduling for Cluster {
    fn delays(&self, query: &DelayQuery<'_>) -> Result<DelayedMessages> {
        self.client().check()?;
        let (topic, key) = query
            .topic
            .zip(query.key)
            .ok_or_else(|| unsupported("delays without topic and key"))?;
        self.timers().list(topic, key, query.limit)
    }

    fn cancel(&self, topic: &str, key: &str) -> Result<u64> {
        let timers = self.timers();
        let of_run = timers.series_with_run(topic, key)?;
        let name = of_run.as_deref().unwrap_or(key);
        let is_wanted = |job: &MessageView| of_run.is_none() || is_run_of(job, topic, name);
        // A series whose run is cancelled in the timer has ended, and so counts only once.
        let in_timer = timers.cancel(topic, name, &is_wanted);
        let had_series = self.series.cancel(topic, name)?;
        Ok(in_timer? + u64::from(had_series))
    }

    fn every(&self, times: &Recurrence, key: &str, message: &Message<'_>) -> Result<AppendResult> {
        self.series.every(times, key, message)
    }
}

impl Transacting for Cluster {
    fn begin_transaction(&self, message: &Message<'_>) -> Result<Transaction> {
        self.transactions.begin(message)
    }

    fn commit_transaction(&self, half: PhysicalOffset) -> Result<AppendResult> {
        self.transactions.with_offset(half)?.commit(half)
    }

    fn rollback_transaction(&self, half: PhysicalOffset) -> Result<()> {
        self.transactions.with_offset(half)?.rollback(half)
    }

    fn open_transactions(&self) -> Result<Vec<PhysicalOffset>> {
        self.refuse("open_transactions")
    }

    fn set_transaction_checker(&self, checker: Arc<dyn TransactionChecker>) -> Result<()> {
        self.transactions.set_checker(checker)
    }
}
