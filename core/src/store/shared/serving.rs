//! What the writer of a shared store does for the others; see [`crate::sharing`].

use std::sync::Weak;
use std::thread::Builder;

use super::calls;
use crate::log::flush::store_closed;
use crate::log::writer::{Caller, Pending};
use crate::runtime::error::{Error, Result};
use crate::sharing::{
    AnswerWhen, Appended, Appends, Fields, Frame, GATHER, Gather, HELLO, PROTOCOL, Positions,
    Reply, Serve, malformed, with_appends,
};
use crate::store::{Inner, Store};
use crate::sys::without_signals;
use crate::types::message::Message;
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;

/// The number of the request to append messages.
pub(in crate::store) const APPEND: u8 = 1;

/// The number of the request to keep a connection as long as the member lives.
pub(in crate::store) const HOME: u8 = 2;

/// The number of the request to mark a message as done. It has no answer.
pub(in crate::store) const DONE: u8 = 3;

/// Answers the requests of one connection.
pub(in crate::store) struct Serving {
    /// The connection must not keep the store open.
    store: Weak<Store>,
    /// The session of a member whose consumers leave when this connection ends.
    home: Option<u64>,
    /// Closes the store after a failed write, so that another process can open it. `None` after the
    /// first call.
    retire: Option<Box<dyn FnOnce() + Send>>,
}

/// Stores the appends of several members. Keeps the last one, until it is durable.
pub(in crate::store) struct Gathering(pub(super) Serving, pub(super) Option<AppendResult>);

impl Serving {
    pub(in crate::store) fn new(
        store: Weak<Store>,
        retire: impl FnOnce() + Send + 'static,
    ) -> Self {
        Self { store, home: None, retire: Some(Box::new(retire)) }
    }

    /// Fails after a failed write. The member then asks the next writer, which finds out what is
    /// stored.
    fn check_writes(&mut self, store: &Store) -> Result<()> {
        let Err(cause) = store.own()?.writer.fence.check() else {
            return Ok(());
        };
        if let Some(retire) = self.retire.take() {
            // Not on this thread, which closing waits for.
            let thread = Builder::new().name("cairn-retire".to_owned());
            if let Err(error) = without_signals(|| thread.spawn(retire)) {
                tracing::error!(%error, "a store with a failed write cannot be closed");
            }
        }
        Err(cause)
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        if let (Some(session), Some(store)) = (self.home, self.store.upgrade())
            && let Ok(inner) = store.own()
        {
            inner.visitors.leave_all(session);
        }
    }
}

impl Serve for Serving {
    fn answer(&mut self, mut fields: Fields<'_>) -> Result<Reply> {
        let mut frame = Frame::new();
        let Some(store) = self.store.upgrade() else {
            frame.put(&Err::<(), _>(store_closed()));
            return Ok(Reply::Answer(frame));
        };
        match fields.take()? {
            HELLO => {
                if fields.take::<u32>()? != PROTOCOL {
                    let what =
                        "the process that writes to the store has another version of cairnlog";
                    frame.put(&Err::<(), _>(Error::new(Status::StoreLocked, what)));
                    return Ok(Reply::Answer(frame));
                }
                frame.put(&Ok(store.own()?.positions()));
            }
            APPEND => {
                let ((first, when), inner) = (fields.take()?, store.own()?);
                let append = |appends: Appends<'_>| Ok(inner.append_for(appends, when));
                frame.put(&Ok(with_appends(fields, first, append)?));
            }
            HOME => {
                let session = fields.take()?;
                if self.home.is_some() {
                    return Err(malformed());
                }
                store.own()?.visitors.watch(session);
                self.home = Some(session);
                frame.put(&Ok(()));
            }
            DONE => {
                let (visit, message) = fields.take()?;
                fields.end()?;
                store.own()?.visitors.acknowledge(visit, &message);
                return Ok(Reply::Nothing);
            }
            GATHER => return Ok(Reply::Gathers),
            number => frame = calls::answer(&store, number, fields)?,
        }
        self.check_writes(&store)?;
        Ok(Reply::Answer(frame))
    }
}

impl Gather for Gathering {
    fn wait_for_turn(&self) {
        if let Some(store) = self.0.store.upgrade()
            && let Ok(inner) = store.own()
        {
            inner.writer.flush.sync.wait_until_idle();
        }
    }

    fn store(&mut self, mut fields: Fields<'_>) -> Result<Appended> {
        let store = self.0.store.upgrade().ok_or_else(store_closed)?;
        let (number, (first, when)): (u8, _) = fields.take()?;
        let inner = store.own()?;
        with_appends(fields, first, |appends| match (number, when, appends) {
            (APPEND, AnswerWhen::Durable, Appends::Each(messages)) => {
                let mut results = Vec::new();
                let error = inner.writer.write_many(messages, &mut results).err();
                self.1 = results.last().copied().or(self.1);
                Ok(Appended { end: inner.positions().end.get(), results, error })
            }
            _ => Err(malformed()),
        })
    }

    fn sync(&mut self) -> Result<Option<Error>> {
        let Self(serving, last) = self;
        let store = serving.store.upgrade().ok_or_else(store_closed)?;
        let writer = &store.own()?.writer;
        let sync = |last| {
            Pending::of_append(writer, last, Caller::WaitsHere).wait()?;
            if writer.syncs_appends() {
                return Ok(());
            }
            writer.pending_flush(Caller::WaitsHere)?.wait()
        };
        let synced = last.take().map_or(Ok(()), sync);
        serving.check_writes(&store)?;
        Ok(synced.err())
    }
}

impl Inner {
    pub(in crate::store) fn positions(&self) -> Positions {
        let log = self.writer.log.queue();
        let queues = self.queues.as_ref();
        let dispatched = queues.map(|queues| queues.dispatching.dispatcher.dispatched().get());
        // The positions follow each other, so the last one is read first.
        let dispatched = dispatched.unwrap_or_else(|| log.min_offset());
        let offsets = [dispatched, log.durable().get(), log.committed().get()];
        let [dispatched, durable, end] = offsets.map(PhysicalOffset::new);
        Positions { end, durable, dispatched }
    }

    /// Appends for another process.
    pub(in crate::store) fn append_for(&self, appends: Appends<'_>, when: AnswerWhen) -> Appended {
        let mut results = Vec::new();
        let outcome = self.append_into(appends, when, &mut results);
        Appended { end: self.positions().end.get(), results, error: outcome.err() }
    }

    fn append_into(
        &self,
        appends: Appends<'_>,
        when: AnswerWhen,
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        let writer = &self.writer;
        let waits_here = when != AnswerWhen::Stored;
        let mut write_one = |write: &dyn Fn() -> Result<AppendResult>, message: &Message<'_>| {
            let placed = writer.timed(write)?;
            results.push(placed);
            if waits_here { writer.acknowledge_now(placed, message).map(|_| ()) } else { Ok(()) }
        };
        match appends {
            Appends::Each(messages) => {
                let caller = if waits_here { Caller::WaitsHere } else { Caller::WaitsLater };
                let (pending, written) = writer.append_many(messages, results, caller);
                let waited = if waits_here { pending.wait() } else { Ok(()) };
                written.and(waited)
            }
            Appends::Batch(batch) => write_one(&|| writer.write_batch(&batch), &batch.shared),
            Appends::InnerBatch(batch) => {
                write_one(&|| writer.write_inner_batch(&writer.builder, &batch), &batch.shared)
            }
            Appends::Half(message) => {
                self.dispatching()?;
                results.push(self.transactions.begin(message)?.half());
                Ok(())
            }
        }?;
        match when {
            // The messages must survive a crash of this process now.
            AnswerWhen::Stored => writer.after_async_append(),
            AnswerWhen::Durable if !writer.syncs_appends() && appends.wait() => {
                writer.pending_flush(Caller::WaitsHere)?.wait()
            }
            AnswerWhen::Acknowledged | AnswerWhen::Durable => Ok(()),
        }
    }
}
