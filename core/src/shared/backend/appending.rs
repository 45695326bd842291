//! Appends that store each message once, also across failovers.

use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::internals::{Appends, Caller, PendingCompletion};
use cairnlog_log::{CompletionSink, Pending};

use super::Shared;
use crate::backend::Appending;
use crate::backend::Submission;
use crate::backend::Submission::{Half, Messages};
use crate::collections::OrderedMap;
use crate::files::codec::batch::items_after;
use crate::readable::StoreReader;
use crate::runtime::error::{Error, Result};
use crate::shared::election::is_of_resignation;
use crate::shared::leader::calls::{APPEND, Calls, Outcome};
use crate::shared::transport::{
    AnswerWhen, Appended, Frame, Limit, Line, Sender, malformed, put_appends,
};
use crate::types::message::Message;
use crate::types::offset::{AppendResult, QueueOffset};
use crate::types::status::Status;
use crate::writer::Writer;

/// The most messages of one call that the leader gathers with those of other clients. Storing more
/// would keep the others waiting.
const MAX_GATHERED: usize = 32;

/// An append of a client that is not complete yet. Each record has a *mark*: the session of its
/// sender and a sequence number. After a failover, the client finds its records by their marks.
struct Sending<'a> {
    /// The messages that are not known to be stored.
    rest: Submission<'a>,
    /// The mark of the first of them.
    first: Sender,
    /// The later messages of `rest` that a lost leader has stored, by their numbers. The leader
    /// stores nothing for a duplicate, so there can be gaps.
    found: OrderedMap<u64, AppendResult>,
    /// The part of a batch that lost leaders have stored.
    begun: Option<AppendResult>,
    is_complete: bool,
}

impl<'a> Sending<'a> {
    /// The messages to send next: all up to the first message that was found.
    fn next(&self) -> Submission<'a> {
        match (self.rest, self.found.first_key_value()) {
            (Messages(Appends::Each(messages)), Some((number, _))) => {
                let count = usize::try_from(number - self.first.number).unwrap_or(usize::MAX);
                Messages(Appends::Each(messages.get(..count).unwrap_or(messages)))
            }
            (rest, _) => rest,
        }
    }

    /// Takes the results of the first messages, and then those that were found right after them.
    fn advance(&mut self, stored: Vec<AppendResult>, results: &mut Vec<AppendResult>) {
        let Messages(Appends::Each(messages)) = &mut self.rest else {
            for appended in stored {
                results.push(self.begun.take().map_or(appended, |begun| joined(begun, appended)));
                self.is_complete = true;
            }
            return;
        };
        let mut count = stored.len();
        results.extend(stored);
        while let Some(appended) = self.found.remove(&self.first.later(count).number) {
            results.push(appended);
            count += 1;
        }
        *messages = messages.get(count..).unwrap_or_default();
        (self.first, self.is_complete) = (self.first.later(count), messages.is_empty());
    }

    /// Takes a record with the mark of the message with this index in `rest`.
    fn set_result(&mut self, index: usize, appended: AppendResult) {
        match (&mut self.rest, self.begun) {
            // A program may have copied the mark to another message.
            (Messages(Appends::Batch(..)), Some(begun)) if begun.queue_id != appended.queue_id => {}
            (Messages(Appends::Batch(batch, placement)), _) if !batch.items.is_empty() => {
                placement.queue_offset = placement.queue_offset.map(|offset| offset + 1);
                batch.items = items_after(batch.items, 1);
                self.begun = Some(self.begun.map_or(appended, |begun| joined(begun, appended)));
            }
            (Messages(Appends::Batch(..)), _) => {}
            _ => drop(self.found.entry(self.first.later(index).number).or_insert(appended)),
        }
    }

    /// Adds the results of the records that were found in the log.
    fn take_found(&mut self, results: &mut Vec<AppendResult>) {
        let whole = match self.rest {
            Messages(Appends::Each(_)) => None,
            Messages(Appends::Batch(batch, _)) => self.begun.take_if(|_| batch.items.is_empty()),
            Messages(Appends::At(..)) | Messages(Appends::InnerBatch(_)) | Half(_) => {
                self.found.remove(&self.first.number)
            }
        };
        self.advance(whole.into_iter().collect(), results);
    }
}

/// Whether a message can be a duplicate because an earlier job is still running.
fn asks_whether_finished(appends: Submission<'_>) -> bool {
    let asks = |message: &Message<'_>| message.unique_key.is_some();
    match appends {
        Messages(Appends::Each(messages)) => messages.iter().any(asks),
        Messages(Appends::At(message, _)) => asks(message),
        Messages(Appends::Batch(..)) | Messages(Appends::InnerBatch(_)) | Half(_) => false,
    }
}

/// The result of a batch of which two leaders have each stored a part.
fn joined(first: AppendResult, rest: AppendResult) -> AppendResult {
    AppendResult {
        size_bytes: first.size_bytes + rest.size_bytes,
        message_count: first.message_count + rest.message_count,
        ..first
    }
}

impl Shared {
    /// Appends with `direct` if this process leads and syncs for itself, and else with `forwarded`.
    pub(crate) fn direct_or_forwarded<T>(
        &self,
        caller: Caller,
        direct: impl FnOnce(&Writer) -> Result<T>,
        forwarded: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        let service = self.election().service().filter(|service| !service.gathers(caller));
        match service.map(|service| direct(&service.engine.writer)) {
            Some(Err(error)) if is_of_resignation(&error) => forwarded(),
            Some(appended) => appended,
            None => forwarded(),
        }
    }

    /// Waits for the sync of a message that a call has appended, if this process wants that.
    pub(super) fn finish_append(&self, appended: AppendResult) -> Result<AppendResult> {
        self.view.advance_to_record(appended.physical_offset);
        self.view.remember_unsynced(appended);
        self.view.sync_if_wanted().map(|()| appended).map_err(|error| error.with_appended(appended))
    }

    /// How long an append waits for a stalled leader.
    fn limit_of(&self, appends: Submission<'_>) -> Option<Limit> {
        let timeout = Duration::from_millis(self.election().options().sync_flush_timeout_ms);
        (self.view.is_sync() && appends.wait()).then(|| Limit::after(timeout))
    }

    /// Sends messages to the leader. Returns `None` if this process leads.
    fn send(
        &self,
        appends: Submission<'_>,
        first: Sender,
        when: AnswerWhen,
        limit: Limit,
    ) -> Result<Option<Outcome<Appended>>> {
        let line = match (appends, when) {
            (Messages(Appends::Each(messages)), AnswerWhen::Durable)
                if messages.len() <= MAX_GATHERED =>
            {
                Line::Appends
            }
            _ => Line::Calls,
        };
        let mut request = Frame::of(&(APPEND, (first, when)));
        put_appends(&mut request, appends);
        let election = self.election();
        election.send(limit, || election.session.ask(line, &mut request, limit))
    }

    /// Stores each message once, and adds the results. Returns whether all are known to be durable,
    /// and the first error.
    fn store(
        &self,
        appends: Submission<'_>,
        when: AnswerWhen,
        limit: Limit,
        results: &mut Vec<AppendResult>,
    ) -> (bool, Result<()>) {
        let first = self.election().session.marks(appends.count());
        let found = Default::default();
        let begun = Default::default();
        let mut sending = Sending { rest: appends, first, found, begun, is_complete: false };
        let mut is_durable = true;
        let mut step = || -> Result<bool> {
            let next = sending.next();
            if asks_whether_finished(next) {
                self.consumers.confirm_acknowledgements(limit)?;
            }
            let since = self.view.end_before(limit)?;
            let (stored, error) = match self.send(next, sending.first, when, limit)? {
                Some(Outcome::Answered(Appended { end, results, error })) => {
                    self.view.advance_end(end);
                    // The leader's time limit for the sync is not that of this process.
                    let is_late = |error: &Error| error.status() == Status::FlushTimeout;
                    is_durable &=
                        when == AnswerWhen::Durable && !error.as_ref().is_some_and(is_late);
                    if error.is_none() && results.len() != next.count() {
                        return Err(malformed());
                    }
                    (results, error.filter(|error| !is_late(error)))
                }
                Some(Outcome::Lost) => {
                    is_durable = false;
                    let first = sending.first;
                    let count = next.count();
                    self.view.look_up(since, limit, &mut |record| {
                        first
                            .index_of(record, count)
                            .inspect(|index| sending.set_result(*index, record.append_result()));
                    })?;
                    sending.take_found(results);
                    return Ok(sending.is_complete);
                }
                // The others know by the end of this process that its messages are its own.
                None => {
                    is_durable = false;
                    let Some(service) = self.election().service() else { return Ok(false) };
                    let Appended { results, error, .. } = service.append(next, AnswerWhen::Stored);
                    (results, error.filter(|error| !is_of_resignation(error)))
                }
            };
            sending.advance(stored, results);
            error.map_or(Ok(sending.is_complete), Err)
        };
        let outcome = loop {
            match step() {
                Ok(false) => {}
                done => break done.map(drop),
            }
        };
        (is_durable, outcome)
    }

    /// Like [`Appending::append`], also for the message of a new transaction.
    pub(super) fn append_submission(
        &self,
        appends: Submission<'_>,
        caller: Caller,
        results: &mut Vec<AppendResult>,
    ) -> (Pending, Result<()>) {
        let before = results.len();
        let mut rest = appends;
        if let Some(service) = self.election().service() {
            let (pending, appended) = service.append_own(appends, caller, results);
            if !appended.as_ref().is_err_and(is_of_resignation) {
                return (pending, appended);
            }
            // The sync of the rest covers what this engine has stored.
            match &mut rest {
                Messages(Appends::Each(messages)) => {
                    *messages = messages.get(results.len() - before..).unwrap_or_default()
                }
                _ if results.len() > before => return (pending, appended),
                _ => {}
            }
        }
        let _appending = match self.check_open().map(|()| self.appending.read()) {
            Ok(appending) if self.check_open().is_ok() => appending,
            _ => return (Pending::done(), self.check_open()),
        };
        let limit = self.limit_of(appends);
        let waits_here = limit.is_some() && caller == Caller::WaitsHere;
        if limit.is_some()
            && !waits_here
            && let Err(error) = self.syncs.start_thread()
        {
            return (Pending::done(), Err(error));
        }
        let when = if waits_here { AnswerWhen::Durable } else { AnswerWhen::Stored };
        let (is_durable, stored) = self.store(rest, when, limit.unwrap_or(Limit::NONE), results);
        let last = AppendResult::latest(results.iter().skip(before));
        if is_durable {
            // The end in the leader's answer can be from before it has committed these records.
            if let (Some(last), Ok(())) = (last, &stored) {
                self.view.advance_to_record(last.physical_offset);
                self.view.remember_own(last);
            }
            return (Pending::done(), stored);
        }
        let Some(last) = last else {
            return (Pending::done(), stored);
        };
        self.view.remember_unsynced(last);
        match limit.map(|limit| self.syncs.pending(Some((last, limit)))) {
            Some(Ok(pending)) => (pending, stored),
            Some(Err(error)) => (Pending::done(), stored.and(Err(error))),
            None => (Pending::done(), stored),
        }
    }
}

impl Appending for Shared {
    fn append(
        &self,
        appends: Appends<'_>,
        caller: Caller,
        results: &mut Vec<AppendResult>,
    ) -> (Pending, Result<()>) {
        self.append_submission(Messages(appends), caller, results)
    }

    fn submit(
        &self,
        message: &Message<'_>,
        sink: &Arc<dyn CompletionSink>,
        token: u64,
    ) -> Result<AppendResult> {
        self.check_open()?;
        let _appending = self.appending.read();
        self.check_open()?;
        self.syncs.start_thread()?;
        let appends = Messages(Appends::one(message));
        let mut results = Vec::new();
        let limit = self.limit_of(appends);
        self.store(appends, AnswerWhen::Stored, limit.unwrap_or(Limit::NONE), &mut results).1?;
        let appended = results.pop().ok_or_else(malformed)?;
        self.view.remember_unsynced(appended);
        let end = limit.map_or(0, |_| appended.end_offset().get());
        let sink = Arc::clone(sink);
        self.syncs.submit(PendingCompletion { end, deadline: None, appended, token, sink });
        Ok(appended)
    }

    fn next_queue_offset(&self, topic: &str, queue_id: i32) -> QueueOffset {
        if let Some(engine) = self.own_engine() {
            return engine.next_queue_offset(topic, queue_id);
        }
        let asked = self.ask().and_then(|ask| ask.next_queue_offset(topic, queue_id));
        // Without a leader, the files tell.
        asked.unwrap_or_else(|_| {
            let reader = StoreReader::open(self.view.reader.path(), self.election().options());
            let range = reader.and_then(|reader| reader.queue_range(topic, queue_id));
            range.ok().flatten().unwrap_or_default().end
        })
    }

    fn create_topic(&self, topic: &str, queue_count: u32) -> Result<()> {
        self.ask()?.create_topic(topic, queue_count)
    }

    fn create_priority_topic(&self, topic: &str, priorities: u32) -> Result<()> {
        self.ask()?.create_priority_topic(topic, priorities)
    }
}
