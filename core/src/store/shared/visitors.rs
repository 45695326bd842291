//! Consumers of other processes in the groups of a shared store.
//!
//! 1. The writer has an ordinary member of the group for each of them. It tells where the messages
//!    are, and the other process reads them from its own files.
//! 2. Each process keeps one connection open while it has consumers. When this connection ends, the
//!    process has gone, and other members get what it had in hand. Without it, no consumer joins.
//! 3. A process sends its acknowledgements on this connection, and waits for no answer. They arrive
//!    also if it is killed. The next poll names the messages again, so that the writer knows that
//!    they are done before it looks for new ones.
//! 4. After the writer has gone, the consumers join again with the next one. They name the messages
//!    in hand, and those that are done without an answer since. Until all that live have done that,
//!    nobody gets a message.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::delivery::filter::Filter;
use crate::delivery::group::{
    ConsumeMode, ConsumeOrder, ConsumerOptions, Delivery, LocalConsumer, Member, NextOffset,
    Receipt, StartFrom,
};
use crate::files::clock::Clock;
use crate::files::lock::has_other_consumer;
use crate::runtime::error::Result;
use crate::sharing::{Fields, Frame, Wire, choices, malformed, structs};
use crate::store::Store;
use crate::types::offset::{PhysicalOffset, QueueOffset};

/// How long the consumers of the last writer have time to join. Usually they need some
/// milliseconds, but the system may have stopped their process.
const TIME_TO_JOIN: Duration = Duration::from_secs(5);
/// How often a consumer looks whether the others have joined.
const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// The number of a consumer, and how often it has joined its group. What it knows of a message is
/// right only for the writer with which it has joined last.
pub(in crate::store) type MemberEpoch = (u64, u64);

/// The messages in hand as the writer knows them. With [`ConsumeMode::Broadcasting`], also where
/// the consumer is in each queue, because the writer does not save that.
pub(in crate::store) type Joined = (Vec<Receipt>, Vec<NextOffset>);

/// The consumers of other processes, by their number.
#[derive(Debug, Default)]
pub(in crate::store) struct ClientMembers {
    consumers: Mutex<HashMap<u64, ClientMember>>,
    /// The session of this process, and that of each connection that stays open. `consumers` must
    /// be locked before.
    watched: Mutex<Vec<u64>>,
    /// Until when consumers of the last writer are expected. `None` if all have joined.
    expected_until: Mutex<Option<Instant>>,
    is_ending: AtomicBool,
}

#[derive(Debug, Clone)]
struct ClientMember {
    /// The process.
    session: u64,
    joins: u64,
    member: Arc<LocalConsumer>,
}

/// What a process does with messages that it has in hand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::store) enum Finish {
    Acknowledge,
    RetryLater,
    GiveBack,
}

impl ClientMembers {
    /// Hands out nothing until all living consumers have joined, because they have messages in
    /// hand.
    pub(in crate::store) fn expect_others(&self, clock: &dyn Clock) {
        *self.expected_until.lock() = Some(clock.now() + TIME_TO_JOIN);
    }

    fn are_others_expected(&self, store_path: &Path, clock: &dyn Clock) -> bool {
        let mut expected_until = self.expected_until.lock();
        let Some(until) = *expected_until else { return false };
        let mut joined: Vec<_> = self.consumers.lock().keys().copied().collect();
        joined.sort_unstable();
        let are_expected = clock.now() < until && has_other_consumer(store_path, &joined);
        if !are_expected {
            *expected_until = None;
        }
        are_expected
    }

    /// Lets the consumers of a process join, until [`ClientMembers::leave_all`].
    pub(in crate::store) fn watch(&self, session: u64) {
        self.watched.lock().push(session);
    }

    /// Returns false if nothing would remove the consumer when its process has gone.
    fn add(&self, id: u64, visitor: ClientMember) -> bool {
        let mut consumers = self.consumers.lock();
        let is_watched = self.watched.lock().contains(&visitor.session);
        if is_watched {
            consumers.insert(id, visitor);
        }
        is_watched
    }

    fn find(&self, id: u64) -> Option<ClientMember> {
        self.consumers.lock().get(&id).cloned()
    }

    fn find_joined(&self, (id, joins): MemberEpoch) -> Option<ClientMember> {
        self.find(id).filter(|visitor| visitor.joins == joins)
    }

    /// Marks a message as done. Does nothing if the consumer has joined again since: it then names
    /// the message anew.
    pub(in crate::store) fn acknowledge(&self, visit: MemberEpoch, message: &Receipt) {
        if let Some(visitor) = self.find_joined(visit) {
            visitor.member.acknowledge_at(message);
        }
    }

    /// Ends all polls, because the store is being closed. From now on, no process is taken for gone
    /// when its connection ends. Otherwise a poll could still get what that process has in hand.
    pub(in crate::store) fn end_polls(&self) {
        self.is_ending.store(true, Ordering::Release);
        self.consumers.lock().values().for_each(|visitor| visitor.member.stop_polls());
    }

    /// Removes the consumers of a process that has gone.
    pub(in crate::store) fn leave_all(&self, session: u64) {
        if self.is_ending.load(Ordering::Acquire) {
            return;
        }
        let gone: Vec<_> = {
            let (mut consumers, mut watched) = (self.consumers.lock(), self.watched.lock());
            // The process may have a new connection already.
            if let Some(at) = watched.iter().position(|known| *known == session) {
                watched.swap_remove(at);
            }
            consumers.extract_if(|_, visitor| visitor.session == session).collect()
        };
        gone.iter().for_each(|(_, visitor)| visitor.member.close());
    }

    /// Removes all consumers, after the last poll. They go on with the next writer.
    pub(in crate::store) fn close(&self) {
        let gone = std::mem::take(&mut *self.consumers.lock());
        gone.values().for_each(|visitor| visitor.member.close());
    }
}

/// These are calls of other processes. They return `None` if the writer does not know the consumer,
/// which must then join.
impl Store {
    /// Returns `None` if the process has no connection to this writer that stays open.
    pub(in crate::store) fn join_for(
        &self,
        ((session, process), (id, joins)): ((u64, u32), MemberEpoch),
        group: &str,
        options: ConsumerOptions,
        listens: bool,
        held: Vec<Receipt>,
        next: Vec<NextOffset>,
    ) -> Result<Option<Joined>> {
        // It joins again, if it did not hear of the first time.
        self.leave_for(id)?;
        let member = Arc::new(self.join_here(group, options, process, listens)?);
        let joined = (member.claim(held), member.skip_to(next));
        if !self
            .own()?
            .visitors
            .add(id, ClientMember { session, joins, member: Arc::clone(&member) })
        {
            member.close();
            return Ok(None);
        }
        Ok(Some(joined))
    }

    pub(in crate::store) fn poll_for(
        &self,
        visit: MemberEpoch,
        done: Vec<Receipt>,
        max_messages: u64,
        wait_ms: u64,
    ) -> Result<Option<Vec<Receipt>>> {
        let inner = self.own()?;
        let Some(visitor) = inner.visitors.find_joined(visit) else { return Ok(None) };
        for message in &done {
            visitor.member.acknowledge_at(message);
        }
        let (begin, wait) = (Instant::now(), Duration::from_millis(wait_ms));
        while inner.visitors.are_others_expected(&inner.path, &*inner.writer.clock) {
            if begin.elapsed() >= wait {
                return Ok(Some(Vec::new()));
            }
            sleep(LOOK_AGAIN);
        }
        let wait = wait.saturating_sub(begin.elapsed());
        let max_messages = usize::try_from(max_messages).unwrap_or(usize::MAX);
        let found = visitor.member.poll(max_messages, wait)?;
        Ok(Some(found.iter().map(Delivery::receipt).collect()))
    }

    /// Returns for each message whether the consumer had it in hand.
    pub(in crate::store) fn finish_for(
        &self,
        visit: MemberEpoch,
        messages: Vec<Receipt>,
        finish: Finish,
    ) -> Result<Option<Vec<bool>>> {
        let Some(ClientMember { member, .. }) = self.own()?.visitors.find_joined(visit) else {
            return Ok(None);
        };
        if finish == Finish::Acknowledge {
            let done = messages.iter().map(|message| member.acknowledge_at(message));
            return Ok(Some(done.collect()));
        }
        if finish == Finish::GiveBack {
            return Ok(Some(messages.iter().map(|one| member.release_at(one)).collect()));
        }
        let mut deliveries = Vec::new();
        for message in &messages {
            let view = self.read_at(message.physical_offset)?;
            deliveries.push(Delivery::new(view, member.receiver(), message));
        }
        let was_held = match &*deliveries {
            [one] => member.retry_later(one)?,
            all => member.retry_all_later(all).map(|()| true)?,
        };
        Ok(Some(vec![was_held; messages.len()]))
    }

    /// Notes why messages fail, before their retries are asked for.
    pub(in crate::store) fn note_errors_for(
        &self,
        id: u64,
        errors: Vec<(PhysicalOffset, String)>,
    ) -> Result<()> {
        if let Some(ClientMember { member, .. }) = self.own()?.visitors.find(id) {
            errors.iter().for_each(|(at, error)| member.receiver().note_error(*at, error));
        }
        Ok(())
    }

    /// Keeps a message in hand for so many milliseconds from now on.
    pub(in crate::store) fn extend_for(
        &self,
        visit: MemberEpoch,
        message: Receipt,
        time_ms: u64,
    ) -> Result<Option<bool>> {
        let visitor = self.own()?.visitors.find_joined(visit);
        let time = Duration::from_millis(time_ms);
        Ok(visitor.map(|visitor| visitor.member.extend_at(&message, time)))
    }

    pub(in crate::store) fn assigned_for(&self, id: u64) -> Result<Option<Vec<(String, i32)>>> {
        Ok(self.own()?.visitors.find(id).map(|visitor| visitor.member.assigned()))
    }

    pub(in crate::store) fn seek_for(
        &self,
        id: u64,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
    ) -> Result<Option<bool>> {
        let visitor = self.own()?.visitors.find(id);
        Ok(visitor.map(|visitor| visitor.member.seek(topic, queue_id, offset)))
    }

    /// Ends the polls of a consumer that still has messages in hand.
    pub(in crate::store) fn stop_polls_for(&self, id: u64) -> Result<()> {
        if let Some(visitor) = self.own()?.visitors.find(id) {
            visitor.member.stop_polls();
        }
        Ok(())
    }

    pub(in crate::store) fn leave_for(&self, id: u64) -> Result<()> {
        let visitor = self.own()?.visitors.consumers.lock().remove(&id);
        if let Some(visitor) = visitor {
            visitor.member.close();
        }
        Ok(())
    }
}

structs! {
    Receipt { topic, queue_id, offset, queue_index, epoch, tries, physical_offset }
}

choices! {
    Finish { Acknowledge, RetryLater, GiveBack }
}

impl Wire<'_> for ConsumerOptions {
    fn put(&self, frame: &mut Frame) {
        let subscriptions = self.subscriptions.iter();
        let filters: Vec<_> =
            subscriptions.map(|(topic, filter)| (topic.clone(), filter.identity())).collect();
        frame.put(&filters);
        frame.put(&(self.mode == ConsumeMode::Broadcasting, self.order == ConsumeOrder::Orderly));
        frame.put(&match self.start_from {
            StartFrom::First => (0u8, 0),
            StartFrom::Last => (1, 0),
            StartFrom::Timestamp(time_ms) => (2, time_ms),
        });
        frame.put(&(self.max_in_hand as u64, self.consume_timeout_ms));
        frame.put(&(self.max_reconsume_times, self.suspend_queue_ms));
        frame.put(&(self.max_in_flight as u64, self.max_per_second as u64));
        let delays = self.retry_delays.iter();
        frame.put(&delays.map(|delay| delay.as_millis() as u64).collect::<Vec<_>>());
    }

    fn take(fields: &mut Fields<'_>) -> Result<Self> {
        let mut options = Self::default();
        for (topic, filter) in fields.take::<Vec<(String, String)>>()? {
            options.subscriptions.insert(topic, Filter::with_identity(&filter)?);
        }
        let (is_broadcasting, is_orderly) = fields.take()?;
        if is_broadcasting {
            options.mode = ConsumeMode::Broadcasting;
        }
        if is_orderly {
            options.order = ConsumeOrder::Orderly;
        }
        options.start_from = match fields.take::<(u8, i64)>()? {
            (0, _) => StartFrom::First,
            (1, _) => StartFrom::Last,
            (2, time_ms) => StartFrom::Timestamp(time_ms),
            _ => return Err(malformed()),
        };
        let (max_in_hand, consume_timeout_ms) = fields.take::<(u64, u64)>()?;
        options.max_in_hand = usize::try_from(max_in_hand).unwrap_or(usize::MAX);
        options.consume_timeout_ms = consume_timeout_ms;
        (options.max_reconsume_times, options.suspend_queue_ms) = fields.take()?;
        let (max_in_flight, max_per_second) = fields.take::<(u64, u64)>()?;
        options.max_in_flight = usize::try_from(max_in_flight).unwrap_or(usize::MAX);
        options.max_per_second = usize::try_from(max_per_second).unwrap_or(usize::MAX);
        let delays = fields.take::<Vec<u64>>()?.into_iter();
        options.retry_delays = delays.map(Duration::from_millis).collect();
        Ok(options)
    }
}
