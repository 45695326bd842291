//! A store that several processes have open. One of them writes to it; see [`crate::sharing`].

pub(super) mod calls;
mod crew;
mod far_checks;
pub(super) mod far_consumer;
mod late_syncs;
pub(super) mod office;
mod serving;
pub(super) mod visitors;

use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crate::delivery::transaction::{EndTransactions, Transaction};
use crate::files::clock::Clock;
use crate::files::codec::RecordView;
use crate::log::commit_log::recover::RecoveryReport;
use crate::log::flush::{CompletionSink, PendingCompletion, store_closed};
use crate::log::writer::Pending;
use crate::options::{FlushMode, Role, StoreOptions};
use crate::readable::{ReadableStore, StoreReader};
use crate::runtime::error::{Error, Result};
use crate::sharing::{AnswerWhen, Appended, Appends, Frame, Line, Lost, Sender, malformed};
use crate::sys::{Origin, network_file_system};
use crate::types::message::Message;
use crate::types::offset::{AppendResult, PhysicalOffset};
use crate::types::status::Status;
use calls::Calls;
use crew::ClientConsumers;
use far_checks::ClientChecker;
use late_syncs::SyncForwarder;
use office::{Election, PAUSES};
use serving::APPEND;

/// How long a member waits for a record after the writer has named it.
pub(in crate::store) const RECORD_IS_SEEN_AFTER: Duration = Duration::from_secs(5);

/// The most messages of one call that the writer gathers with those of other members. Storing more
/// would keep the others waiting.
const MAX_GATHERED: usize = 32;

/// A shared store, as one of its processes has it open.
pub(in crate::store) struct Shared {
    pub(in crate::store) reader: Arc<StoreReader>,
    pub(in crate::store) office: Arc<Election>,
    pub(in crate::store) syncs: SyncForwarder,
    pub(in crate::store) crew: Arc<ClientConsumers>,
    pub(in crate::store) checks: Arc<ClientChecker>,
    /// What opening found, in the process that opened the store first.
    pub(in crate::store) report: RecoveryReport,
    /// The process that opened this, and the same store in a child made by `fork`.
    origin: Origin,
    child: OnceLock<Arc<Self>>,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let is_writer = self.office.here().is_some();
        write!(f, "Shared({}, is_writer: {is_writer})", self.office.path.display())
    }
}

impl Shared {
    pub(in crate::store) fn open(
        path: &Path,
        options: &StoreOptions,
        clock: Arc<dyn Clock>,
    ) -> Result<Self> {
        options.validate()?;
        if options.role != Role::None {
            let what = "a store that processes share has no role in replication";
            return Err(Error::new(Status::InvalidArgument, what)
                .advise("open it without the option shared, or copy it with `cairnlog backup`"));
        }
        let office = Election::new(path, options, clock)?;
        if let Some(name) = network_file_system(&office.path) {
            let what = format!("processes cannot share a store on a network file system ({name})");
            return Err(Error::new(Status::InvalidArgument, what)
                .at_path(&office.path)
                .advise("use a local disk, or open it without the option shared"));
        }
        office.look()?;
        let reader = StoreReader::open(&office.path, options).inspect_err(|_| drop(office.close()));
        let reader = Arc::new(reader?);
        let writer = Arc::downgrade(&office);
        reader.follower.set_leader(writer);
        office.set_reader(&reader);
        let syncs = SyncForwarder::new(Arc::clone(&office));
        let crew = Arc::new(ClientConsumers::new(Arc::clone(&office)));
        let checks = ClientChecker::new(Arc::clone(&office), Arc::clone(&reader));
        let report = match office.here() {
            Some(store) => store.recovery_report().clone(),
            None => RecoveryReport::of_open(reader.min_offset(), reader.max_offset()),
        };
        let (origin, child) = (Origin::here(), OnceLock::new());
        Ok(Self { reader, office, syncs, crew, checks, report, origin, child })
    }

    /// The store as this process has it open. A child made by `fork` opens it at its first call.
    /// If that fails, every call fails with [`Status::Forked`].
    pub(in crate::store) fn of_this_process(self: &Arc<Self>) -> &Arc<Self> {
        if !self.origin.is_parent() {
            return self;
        }
        if self.child.get().is_none() {
            match Self::open(
                &self.office.path,
                &self.office.options,
                Arc::clone(&self.office.clock),
            ) {
                Ok(opened) => drop(self.child.set(Arc::new(opened))),
                Err(error) => tracing::error!(%error, "a forked child cannot go on with a store"),
            }
        }
        self.child.get().map_or(self, |child| child.of_this_process())
    }

    pub(in crate::store) fn readable(&self) -> &ReadableStore {
        self.office.readable(&self.reader)
    }

    /// Whether a forked child has opened the store anew.
    pub(in crate::store) fn is_open_here(&self) -> bool {
        self.child.get().is_some()
    }

    /// Whether this belongs to the parent of a forked child.
    pub(in crate::store) fn is_of_parent(&self) -> bool {
        self.origin.is_parent()
    }

    /// When the answer to an append comes whose caller waits at once.
    pub(in crate::store) fn acknowledged(&self) -> AnswerWhen {
        match self.office.options.flush_mode {
            FlushMode::Sync => AnswerWhen::Durable,
            FlushMode::Async => AnswerWhen::Acknowledged,
        }
    }

    /// Appends one message or one batch, and waits until it is acknowledged.
    pub(in crate::store) fn append_now(&self, appends: Appends<'_>) -> Result<AppendResult> {
        self.append_one(appends, self.acknowledged())
    }

    /// Appends one message or one batch, and leaves it to the caller to wait.
    pub(in crate::store) fn append_later(
        &self,
        appends: Appends<'_>,
    ) -> Result<(AppendResult, Pending)> {
        let placed = self.append_one(appends, AnswerWhen::Stored)?;
        Ok((placed, self.pending(&appends, Some(&placed))?))
    }

    /// The wait for appends that are stored. The last of them has this position.
    pub(in crate::store) fn pending(
        &self,
        appends: &Appends<'_>,
        last: Option<&AppendResult>,
    ) -> Result<Pending> {
        match last.filter(|_| self.syncs(appends)) {
            Some(last) => self.syncs.pending(last.end_offset().get(), Some(*last)),
            None => Ok(Pending::done()),
        }
    }

    /// Whether appends wait for their sync.
    fn syncs(&self, appends: &Appends<'_>) -> bool {
        self.office.options.flush_mode == FlushMode::Sync && appends.wait()
    }

    pub(in crate::store) fn append_to_sink(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        let appends = Appends::one(message);
        let appended = self.append_one(appends, AnswerWhen::Stored)?;
        let end = if self.syncs(&appends) { appended.end_offset().get() } else { 0 };
        let sink = Arc::clone(sink);
        self.syncs.submit(PendingCompletion { end, deadline: None, appended, token, sink })?;
        Ok(appended)
    }

    fn append_one(&self, appends: Appends<'_>, when: AnswerWhen) -> Result<AppendResult> {
        let mut results = Vec::new();
        let outcome = self.append(appends, when, &mut results);
        // If a writer died while it stored a batch, the next one has stored the rest of it.
        let whole = results.into_iter().reduce(|first, rest| AppendResult {
            size_bytes: first.size_bytes + rest.size_bytes,
            message_count: first.message_count + rest.message_count,
            ..first
        });
        match (outcome, whole) {
            (Ok(()), whole) => whole.ok_or_else(malformed),
            (Err(error), Some(whole)) => Err(error.with_appended(whole)),
            (Err(error), None) => Err(error),
        }
    }

    /// Appends messages, each of them once, also if writers go meanwhile. Adds the results of those
    /// that are stored, and returns the first error.
    pub(in crate::store) fn append(
        &self,
        appends: Appends<'_>,
        when: AnswerWhen,
        results: &mut Vec<AppendResult>,
    ) -> Result<()> {
        let office = &self.office;
        let mut rest = appends;
        let senders = office.session.numbers(appends.numbers());
        let mut since = office.end_before()?;
        let line = match appends {
            Appends::Each(messages)
                if when == AnswerWhen::Durable
                    && messages.len() <= MAX_GATHERED
                    && appends.wait() =>
            {
                Line::Appends
            }
            _ => Line::Calls,
        };
        let request = |appends: Appends<'_>| {
            let mut frame = Frame::new();
            frame.put(&APPEND);
            frame.put(&Sender { session: office.session.id(), number: senders.start });
            frame.put(&when);
            appends.put(&mut frame);
            frame
        };
        loop {
            let appended = match office.here() {
                // The others know by the end of this process that its messages are its own.
                Some(store) => store.own()?.append_for(rest, when),
                None => match office.session.ask::<Appended>(line, &mut request(rest)) {
                    Ok(appended) => appended?,
                    Err(Lost) => {
                        office.look()?;
                        let end = office.positions()?.end.get();
                        let stored = self.stored_of(&senders, since..end)?;
                        since = end;
                        if rest.skip(&stored, results) {
                            // Nobody has told whether they are durable.
                            return match when {
                                AnswerWhen::Durable => office.flush_with(results).map(|_| ()),
                                _ => Ok(()),
                            };
                        }
                        continue;
                    }
                },
            };
            office.note_end(appended.end);
            results.extend(appended.results);
            let refused = |error: &Error| error.status() == Status::Fenced && results.is_empty();
            if appended.error.as_ref().is_some_and(refused) {
                // A write of another thread has failed. The store is opened again.
                continue;
            }
            return appended.error.map_or(Ok(()), Err);
        }
    }

    pub(in crate::store) fn begin_transaction(
        self: &Arc<Self>,
        message: &Message<'_>,
    ) -> Result<Transaction> {
        let half = self.append_now(Appends::Half(message))?;
        Ok(Transaction::new(Arc::clone(self) as _, half, message))
    }

    /// Whether a transaction is not open any more, and the writer has changed during the call. Then
    /// the last writer has ended it.
    fn was_lost<T>(&self, changes: u64, outcome: &Result<T>) -> bool {
        let is_gone = |error: &Error| error.status() == Status::NoSuchTransaction;
        outcome.as_ref().is_err_and(is_gone) && self.office.changes() != changes
    }

    /// The records in a part of the log that this process has sent with these numbers.
    fn stored_of(&self, numbers: &Range<u64>, part: Range<u64>) -> Result<Vec<AppendResult>> {
        let session = &self.office.session;
        self.stored(part, |record| {
            Sender::of(record).is_some_and(|sender| session.has_sent(sender, numbers))
        })
    }

    /// The records in a part of the log for which this returns true.
    fn stored(
        &self,
        part: Range<u64>,
        is_wanted: impl Fn(&RecordView<'_>) -> bool,
    ) -> Result<Vec<AppendResult>> {
        let mut stored = Vec::new();
        let mut scan = self.readable().scan_from(PhysicalOffset::new(part.start))?;
        while scan.offset().get() < part.end {
            let Some(message) = scan.next_timeout(RECORD_IS_SEEN_AFTER)? else {
                return Err(store_closed());
            };
            if is_wanted(&message.record()) {
                stored.push(message.record().append_result());
            }
        }
        Ok(stored)
    }

    /// Like [`Store::wait_dispatched`], while another process writes.
    pub(in crate::store) fn wait_dispatched(
        &self,
        end: PhysicalOffset,
        timeout: Duration,
    ) -> Result<bool> {
        let (begin, [mut pause, longest]) = (Instant::now(), PAUSES);
        while self.office.dispatch_now()?.dispatched < end {
            let left = timeout.saturating_sub(begin.elapsed());
            if left.is_zero() {
                return Ok(false);
            }
            std::thread::sleep(pause.min(left));
            pause = longest.min(pause * 2);
        }
        Ok(true)
    }

    pub(in crate::store) fn close(&self, grace: Duration) -> Result<()> {
        self.crew.finish(grace);
        self.checks.program.shutdown();
        self.syncs.stop();
        let outcome = self.office.close();
        self.crew.stop();
        self.reader.close();
        outcome
    }
}

impl EndTransactions for Shared {
    fn commit(&self, half: PhysicalOffset) -> Result<AppendResult> {
        let since = self.office.positions()?.end.get();
        let before = self.office.changes();
        let committed = self.office.commit_transaction(half);
        if !self.was_lost(before, &committed) {
            return committed;
        }
        // The last writer may have committed it, and died before it answered.
        let end = self.office.positions()?.end.get();
        let is_it = |record: &RecordView<'_>| {
            record.is_queued() && record.prepared_transaction_offset() == half.to_i64()
        };
        self.stored(since..end, is_it)?.first().copied().map_or(committed, Ok)
    }

    fn rollback(&self, half: PhysicalOffset) -> Result<()> {
        let before = self.office.changes();
        let ended = self.office.rollback_transaction(half);
        if self.was_lost(before, &ended) { Ok(()) } else { ended }
    }
}
