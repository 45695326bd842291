//! A consumer of a shared store. The process that writes to the store has the group; see
//! [`super::visitors`].

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::thread::ThreadId;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};

use super::calls::Calls;
use super::crew::{ClientConsumers, CrewMember};
use super::office::Election;
use super::serving::DONE;
use super::visitors::{Finish, MemberEpoch};
use super::{RECORD_IS_SEEN_AFTER, Shared};
use crate::delivery::group::{
    ConsumeMode, ConsumerOptions, ConsumerWait, Delivery, Extendable, Member, Polled, Receipt,
    Receiver, StartFrom,
};
use crate::log::flush::store_closed;
use crate::readable::StoreReader;
use crate::runtime::error::{Error, Result};
use crate::sharing::{Frame, new_id};
use crate::sys::LAST_BYTE;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// How long one request waits for messages. A writer that closes the store ends it earlier.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// When a task that waits for messages asks again, because the members of the group may have
/// changed.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// A queue and an offset in it.
type Place = (String, i32, u64);

/// A message in hand.
#[derive(Debug)]
struct Held {
    /// As the present writer knows it.
    message: Receipt,
    /// The thread that has it.
    thread: ThreadId,
    /// When the poll began that returned it.
    since: Instant,
    /// Until when it stays in hand, if the program has said that.
    until: Option<Instant>,
}

/// A consumer in the groups of a shared store.
#[derive(Debug)]
pub(in crate::store) struct ClientConsumer {
    reader: Arc<StoreReader>,
    office: Arc<Election>,
    crew: Arc<ClientConsumers>,
    id: u64,
    receiver: Arc<Receiver>,
    options: ConsumerOptions,
    is_listener: bool,
    held: Mutex<BTreeMap<Place, Held>>,
    /// What the program has acknowledged, until an answer shows that the writer knows it. None of
    /// it is in `held`, which must be locked before.
    done: Mutex<BTreeMap<Place, Receipt>>,
    /// Where a consumer with [`ConsumeMode::Broadcasting`] goes on after the writer has gone.
    /// `None` for others, and before it has joined.
    next: Mutex<Option<BTreeMap<(String, i32), QueueOffset>>>,
    /// Whether it gets no more messages. It may still have some in hand.
    closed: AtomicBool,
    left: AtomicBool,
    /// How often it has joined the group.
    joins: AtomicU64,
    /// Shared by polls until their messages are in `held`. Joining needs it alone, because the last
    /// answer of a writer may still be on its way when the next writer asks what is in hand.
    polls: RwLock<()>,
}

impl ClientConsumer {
    pub(in crate::store) fn join(
        shared: &Shared,
        group: &str,
        options: ConsumerOptions,
        is_listener: bool,
    ) -> Result<Arc<Self>> {
        let consumer = Arc::new_cyclic(|consumer: &Weak<Self>| Self {
            reader: Arc::clone(&shared.reader),
            office: Arc::clone(&shared.office),
            crew: Arc::clone(&shared.crew),
            // Not 0, because the first byte of the `lock` file is that of the writer.
            id: (new_id() % LAST_BYTE).max(1),
            receiver: Receiver::new(group.into(), consumer.clone()),
            options,
            is_listener,
            held: Mutex::default(),
            done: Mutex::default(),
            next: Mutex::default(),
            closed: AtomicBool::new(false),
            left: AtomicBool::new(false),
            joins: AtomicU64::new(0),
            polls: RwLock::default(),
        });
        let weak = Arc::downgrade(&consumer);
        shared.crew.add(consumer.id, weak);
        consumer.join_again(0)?;
        Ok(consumer)
    }

    /// Repeats a request after joining again, if the writer does not know this consumer.
    fn ask<T>(&self, request: impl Fn() -> Result<Option<T>>) -> Result<T> {
        loop {
            let joins = self.joins.load(Ordering::Acquire);
            if let Some(answer) = request()? {
                return Ok(answer);
            }
            if self.has_left() {
                return Err(store_closed());
            }
            self.join_again(joins)?;
        }
    }

    fn visit(&self) -> MemberEpoch {
        (self.id, self.joins.load(Ordering::Acquire))
    }

    fn has_left(&self) -> bool {
        self.left.load(Ordering::Acquire)
    }

    /// Joins the group with the present writer, and names the messages in hand. Does nothing if
    /// another thread has done that, because others could get these messages in between.
    fn join_again(&self, joins: u64) -> Result<()> {
        let _no_polls = self.polls.write();
        if self.has_left() || self.joins.load(Ordering::Acquire) != joins {
            return Ok(());
        }
        let (mut held, mut done) = (self.held.lock(), self.done.lock());
        let messages = held.values().map(|held| &held.message).chain(done.values());
        let messages: Vec<_> = messages.cloned().collect();
        let office = &self.office;
        let visit = (self.id, joins + 1);
        let names = ((office.session.id(), std::process::id()), visit);
        let (mut options, listens) = (self.options.clone(), self.is_listener);
        let known = self.next.lock().clone();
        if known.is_some() {
            // Queues that it does not know are new.
            options.start_from = StartFrom::First;
        }
        let known: Vec<_> = known.into_iter().flatten().collect();
        let (claimed, next) = self.crew.join(|| {
            let (options, messages, known) = (options.clone(), messages.clone(), known.clone());
            office.join_for(names, self.group(), options, listens, messages, known)
        })?;
        // The last writer may have gone before it knew that these are done.
        let (late, claimed): (Vec<_>, Vec<_>) =
            claimed.into_iter().partition(|message| done.contains_key(&place_of(message)));
        if !late.is_empty() && office.finish_for(visit, late, Finish::Acknowledge)?.is_none() {
            // This writer has gone, too.
            return Ok(());
        }
        done.clear();
        if self.options.mode == ConsumeMode::Broadcasting {
            *self.next.lock() = Some(next.into_iter().collect());
        }
        let mut before = std::mem::take(&mut *held);
        for message in claimed {
            if let Some(known) = before.remove(&place_of(&message)) {
                if let Some(left) = known.until.map(|until| until - office.clock.now()) {
                    office.extend_for(visit, message.clone(), milliseconds(left))?;
                }
                held.insert(place_of(&message), Held { message, ..known });
            }
        }
        self.joins.fetch_add(1, Ordering::Release);
        Ok(())
    }

    /// Asks the writer for messages, and takes them in hand.
    fn poll_once(&self, max_messages: usize, wait: Duration) -> Result<Option<Vec<Delivery>>> {
        let _poll = self.polls.read();
        if self.is_at_end() {
            return Ok(Some(Vec::new()));
        }
        let (since, wait_ms) = (self.office.clock.now(), wait.min(LONGEST_WAIT).as_millis() as u64);
        let (visit, done) = self.done();
        let found = self.office.poll_for(visit, done.clone(), max_messages as u64, wait_ms)?;
        let Some(found) = found else { return Ok(None) };
        self.forget(&done);
        let deliver = |message: &Receipt| self.deliver(message.clone(), since);
        let deliveries: Result<Vec<_>> = found.iter().map(deliver).collect();
        if deliveries.is_err() {
            let mut held = self.held.lock();
            found.iter().for_each(|message| drop(held.remove(&place_of(message))));
            drop(held);
            let _ = self.office.finish_for(visit, found, Finish::GiveBack);
        }
        deliveries.map(Some)
    }

    /// The messages that are done, and the writer may not know that.
    fn done(&self) -> (MemberEpoch, Vec<Receipt>) {
        let _held = self.held.lock();
        (self.visit(), self.done.lock().values().cloned().collect())
    }

    /// Call this when the writer knows that these messages are done.
    fn forget(&self, done: &[Receipt]) {
        let mut known = self.done.lock();
        for message in done {
            if let Entry::Occupied(found) = known.entry(place_of(message))
                && found.get() == message
            {
                found.remove();
            }
        }
    }

    /// Marks a message as done, and does not wait for the writer. Returns false if the writer must
    /// decide, because the message may have timed out, or if it has gone.
    fn acknowledge_early(&self, delivery: &Delivery) -> bool {
        let mut held = self.held.lock();
        let Entry::Occupied(known) = held.entry(place_of(&delivery.receipt())) else {
            return false;
        };
        let Held { message, since, until, .. } = known.get();
        let limit = Duration::from_millis(self.options.consume_timeout_ms);
        if until.is_some() || !limit.is_zero() && self.office.clock.now() - *since > limit / 2 {
            return false;
        }
        let mut request = Frame::new();
        request.put(&(DONE, self.visit()));
        request.put(message);
        let is_told = self.crew.tell(&mut request);
        if is_told {
            let (place, known) = known.remove_entry();
            self.done.lock().insert(place, known.message);
        }
        is_told
    }

    fn deliver(&self, message: Receipt, since: Instant) -> Result<Delivery> {
        let readable = self.office.readable(&self.reader);
        readable.wait_readable(message.physical_offset, RECORD_IS_SEEN_AFTER)?;
        let view = readable.read_at(message.physical_offset)?;
        if let Some(next) = &mut *self.next.lock() {
            let count = view.record().message_count_in(&message.topic);
            let end = QueueOffset::new(message.offset + u64::from(count));
            let next = next.entry((message.topic.clone(), message.queue_id)).or_default();
            *next = end.max(*next);
        }
        let delivery = Delivery::new(view, &self.receiver, &message);
        let thread = std::thread::current().id();
        let (place, until) = (place_of(&message), None);
        let mut held = self.held.lock();
        // After a seek, it can be a message that was done before.
        self.done.lock().remove(&place);
        held.insert(place, Held { message, thread, since, until });
        drop(held);
        Ok(delivery)
    }

    /// Tells the writer what becomes of messages. Returns whether the consumer had the first in
    /// hand.
    fn finish(&self, deliveries: &[Delivery], finish: Finish) -> Result<bool> {
        let places: Vec<_> = deliveries.iter().map(|one| place_of(&one.receipt())).collect();
        let was_held = places.first().is_some_and(|place| self.held.lock().contains_key(place));
        let error_of = |one: &Delivery| Some((one.message().physical_offset(), one.error()?));
        let errors: Vec<_> = deliveries.iter().filter_map(error_of).collect();
        let finished = self.ask(|| {
            if finish == Finish::RetryLater && !errors.is_empty() {
                self.office.note_errors_for(self.id, errors.clone())?;
            }
            let held = self.held.lock();
            let messages: Vec<_> =
                places.iter().filter_map(|place| Some(held.get(place)?.message.clone())).collect();
            let visit = self.visit();
            drop(held);
            match messages.is_empty() {
                // The next writer found in the files that they are done.
                true => Ok(Some(Vec::new())),
                false => self.office.finish_for(visit, messages, finish),
            }
        })?;
        if !errors.is_empty() {
            deliveries.iter().for_each(Delivery::forget_error);
        }
        let mut held = self.held.lock();
        places.iter().for_each(|place| drop(held.remove(place)));
        Ok(finished.first().copied().unwrap_or(was_held))
    }
}

impl CrewMember for ClientConsumer {
    fn join_next_writer(&self) -> Result<()> {
        if self.has_left() {
            return Ok(());
        }
        // The writer answers only if it knows this consumer.
        self.ask(|| self.office.assigned_for(self.id)).map(drop)
    }

    fn interrupt(&self) {
        let _ = self.office.stop_polls_for(self.id);
    }

    fn is_busy(&self) -> bool {
        let here = std::thread::current().id();
        self.is_listener && self.held.lock().values().any(|held| held.thread != here)
    }

    fn tell_done(&self) -> Result<()> {
        self.ask(|| {
            let (visit, done) = self.done();
            if done.is_empty() {
                return Ok(Some(()));
            }
            let known = self.office.finish_for(visit, done.clone(), Finish::Acknowledge)?;
            Ok(known.map(|_| self.forget(&done)))
        })
    }
}

fn place_of(message: &Receipt) -> Place {
    (message.topic.clone(), message.queue_id, message.offset)
}

/// Whole milliseconds. Less than one does not become 0.
fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

impl Extendable for ClientConsumer {
    fn extend(&self, message: &Receipt, time: Duration) -> bool {
        let place = place_of(message);
        let extended = self.ask(|| {
            let held = self.held.lock();
            let (visit, message) = (self.visit(), held.get(&place).map(|it| it.message.clone()));
            drop(held);
            message.map_or(Ok(Some(false)), |message| {
                self.office.extend_for(visit, message, milliseconds(time))
            })
        });
        let is_extended = extended.unwrap_or(false);
        if let Some(held) = self.held.lock().get_mut(&place).filter(|_| is_extended) {
            held.until = self.office.clock.now().checked_add(time);
        }
        is_extended
    }
}

impl Drop for ClientConsumer {
    fn drop(&mut self) {
        if !self.office.session.is_of_parent() {
            self.close();
        }
    }
}

impl Member for ClientConsumer {
    fn group(&self) -> &str {
        self.receiver.group()
    }

    fn assigned(&self) -> Vec<(String, i32)> {
        self.ask(|| self.office.assigned_for(self.id)).unwrap_or_default()
    }

    fn poll(&self, max_messages: usize, timeout: Duration) -> Result<Vec<Delivery>> {
        let begin = Instant::now();
        loop {
            self.check_store()?;
            if self.is_at_end() {
                return Ok(Vec::new());
            }
            let poll = || self.poll_once(max_messages, timeout.saturating_sub(begin.elapsed()));
            let found = self.ask(poll).or_else(|error| match self.is_at_end() {
                true => Ok(Vec::new()),
                false => Err(error),
            })?;
            if !found.is_empty() || begin.elapsed() >= timeout {
                return Ok(found);
            }
        }
    }

    fn poll_async(&self, max_messages: usize) -> Result<Polled> {
        // Before the request, because a message may come after the answer.
        let end = self.reader.max_offset();
        let found = self.poll(max_messages, Duration::ZERO)?;
        if !found.is_empty() {
            return Ok(Polled::Messages(found));
        }
        if self.is_at_end() {
            let what = if self.is_closed() { "consumer" } else { "store" };
            return Err(Error::new(Status::StoreClosed, format!("the {what} was closed")));
        }
        let more = self.reader.wait_readable_async(end)?;
        Ok(Polled::Nothing(ConsumerWait::new(vec![more], Some(Instant::now() + ASK_AGAIN))))
    }

    fn acknowledge(&self, delivery: &Delivery) -> bool {
        self.acknowledge_early(delivery)
            || self.finish(std::slice::from_ref(delivery), Finish::Acknowledge).unwrap_or(false)
    }

    fn retry_later(&self, delivery: &Delivery) -> Result<bool> {
        self.finish(std::slice::from_ref(delivery), Finish::RetryLater)
    }

    fn retry_all_later(&self, deliveries: &[Delivery]) -> Result<()> {
        self.finish(deliveries, Finish::RetryLater).map(drop)
    }

    fn give_back(&self, delivery: &Delivery) -> bool {
        self.finish(std::slice::from_ref(delivery), Finish::GiveBack).unwrap_or(false)
    }

    fn commit(&self) -> Result<()> {
        self.office.persist_offsets()
    }

    fn seek(&self, topic: &str, queue_id: i32, offset: QueueOffset) -> bool {
        let moved = self.ask(|| self.office.seek_for(self.id, topic, queue_id, offset));
        let moved = moved.unwrap_or(false);
        if let Some(next) = self.next.lock().as_mut().filter(|_| moved) {
            next.insert((topic.to_owned(), queue_id), offset);
        }
        moved
    }

    fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.held.lock().clear();
        let _ = self.tell_done();
        if !self.left.swap(true, Ordering::AcqRel) {
            self.crew.remove(self.id);
            // Without an answer, the writer notices that this process has gone.
            let _ = self.office.leave_for(self.id);
        }
    }

    fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    fn is_at_end(&self) -> bool {
        self.is_closed() || self.crew.is_ending()
    }

    fn check_store(&self) -> Result<()> {
        if self.office.session.is_of_parent() {
            return self.office.session.check_open();
        }
        self.reader.check()
    }

    fn stop_polls(&self) {
        self.closed.store(true, Ordering::Release);
        self.interrupt();
    }
}
