//! Waits for the syncs of a shared store, for the messages of this process that another one has
//! written.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::office::Election;
use crate::files::mapped::MappedFileQueue;
use crate::log::flush::{Acknowledged, Completion, FlushGroups, PendingCompletion, store_closed};
use crate::log::writer::Pending;
use crate::runtime::error::Result;
use crate::runtime::replica_acks::ReplicaAcks;
use crate::runtime::service::{OnDemandThread, ServiceThread, Signal, Wake};
use crate::sys::disk::OsDisk;
use crate::types::offset::AppendResult;

/// The thread asks the writer for a sync, and tells all that wait for one.
pub(in crate::store) struct SyncForwarder {
    shared: Arc<Waiting>,
    thread: OnDemandThread,
}

struct Waiting {
    office: Arc<Election>,
    groups: FlushGroups,
    completions: Mutex<Vec<PendingCompletion>>,
    /// The appends that the next group waits for.
    appended: Mutex<Vec<AppendResult>>,
    /// How far the log is durable, as far as this process knows.
    acknowledged: Acknowledged,
}

impl SyncForwarder {
    pub(in crate::store) fn new(office: Arc<Election>) -> Self {
        let log = Arc::new(MappedFileQueue::new(Arc::new(OsDisk), 1, Vec::new()));
        let copies = Arc::new(ReplicaAcks::new(0));
        let acknowledged = Acknowledged { log, waits_for_sync: true, copies };
        let (groups, completions, appended) = Default::default();
        let shared = Arc::new(Waiting { office, groups, completions, appended, acknowledged });
        Self { shared, thread: OnDemandThread::default() }
    }

    /// Waits until the log is durable up to `end`. Of an append, `appended` is the position.
    pub(in crate::store) fn pending(
        &self,
        end: u64,
        appended: Option<AppendResult>,
    ) -> Result<Pending> {
        self.shared.appended.lock().extend(appended);
        let group = self.shared.groups.join();
        self.wakeup()?;
        let timeout = self.shared.office.options.sync_flush_timeout_ms;
        let deadline =
            appended.and_then(|_| Instant::now().checked_add(Duration::from_millis(timeout)));
        let acknowledged = self.shared.acknowledged.clone();
        Ok(Pending::of_group(group, acknowledged, end, deadline, appended))
    }

    /// Reports the result of an append when the log is durable.
    pub(in crate::store) fn submit(&self, waiting: PendingCompletion) -> Result<()> {
        self.shared.completions.lock().push(waiting);
        self.wakeup()
    }

    fn wakeup(&self) -> Result<()> {
        self.thread.wakeup(|signal| {
            let shared = Arc::clone(&self.shared);
            let on_panic = |message: String| tracing::error!(message, "waiting for syncs panicked");
            let body = move |signal: &Signal| shared.serve(signal);
            ServiceThread::start("cairn-late-sync", signal, body, on_panic)
        })
    }

    pub(in crate::store) fn stop(&self) {
        self.thread.stop_and_join();
        self.shared.groups.close(&Err(store_closed()));
        complete(std::mem::take(&mut *self.shared.completions.lock()), &Err(store_closed()));
    }
}

impl Waiting {
    fn serve(&self, signal: &Signal) {
        while signal.wait(None) != Wake::Stopped {
            let group = self.groups.take();
            let mut appended = std::mem::take(&mut *self.appended.lock());
            let completions = std::mem::take(&mut *self.completions.lock());
            let (due, waiting): (Vec<_>, _) = completions.into_iter().partition(|one| one.end == 0);
            complete(due, &Ok(()));
            if !group.is_wanted() && waiting.is_empty() {
                continue;
            }
            appended.extend(waiting.iter().map(|one| one.appended));
            let synced = self.office.flush_with(&appended).map(|positions| {
                self.acknowledged.log.durable().advance(positions.durable.get());
            });
            group.complete(&synced);
            complete(waiting, &synced);
        }
    }
}

/// Reports the results, each sink's in one call.
fn complete(mut waiting: Vec<PendingCompletion>, synced: &Result<()>) {
    while let Some(first) = waiting.first() {
        let sink = Arc::clone(&first.sink);
        let (own, others): (Vec<_>, _) =
            waiting.into_iter().partition(|one| Arc::ptr_eq(&one.sink, &sink));
        waiting = others;
        let result = |one: &PendingCompletion| match synced {
            Ok(()) => Ok(one.appended),
            Err(error) => Err(error.clone().with_appended(one.appended)),
        };
        let group = own.iter().map(|one| Completion { token: one.token, result: result(one) });
        sink.complete(group.collect());
    }
}
