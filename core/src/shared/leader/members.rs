//! The consumers of all processes in the groups of the leader.
//!
//! 1. The engine has an ordinary member of the group for each consumer. The consumer gets receipts,
//!    and reads the messages from its own view of the files.
//! 2. A client's [keepalive](crate::shared::client::keepalive) connection ends when the client has
//!    gone. Other members then get its unacknowledged messages. Without it, no consumer joins.
//! 3. A client sends its acknowledgements on that connection, and waits for no answer. They arrive
//!    also if it is killed. The next poll names them again, so that the leader knows them before it
//!    looks for new messages.
//! 4. After a failover, the consumers join again and claim their unacknowledged messages. Until all
//!    that live have done that, no member gets a message, and no call counts or cancels jobs.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use super::offers::{Offers, Prefetcher};
use crate::backend::Backend;
use crate::delivery::group::{
    ConsumerOptions, Delivery, Failure, LocalConsumer, Member, Origin, QueueResumePoint, Reason,
    Receipt,
};
use crate::engine::Engine;
use crate::files::lock::has_other_consumer;
use crate::runtime::error::Result;
use crate::runtime::watermark::Watermark;
use crate::shared::offer::Offer;
use crate::shared::transport::{Fields, Frame, Wire, structs};
use crate::sys::SharedMemory;
use crate::sys::sync::Mutex;
use crate::types::offset::QueueOffset;
use crate::types::status::Status;

/// How long the consumers of the last leader have time to join. Usually they need some
/// milliseconds, but the system may have stopped their process.
const TIME_TO_JOIN: Duration = Duration::from_secs(5);
/// How often a poll looks whether a consumer that it waits for has died.
const RECHECK: Duration = Duration::from_millis(10);

/// A consumer, and its last attempt to join. Its receipts are good only for the member that this
/// attempt has made.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MemberEpoch {
    /// The number of the consumer.
    pub(crate) id: u64,
    /// The number of the attempt.
    pub(crate) epoch: u64,
}

structs! { MemberEpoch { id, epoch } }

/// What a consumer says when it joins.
#[derive(Debug, Clone)]
pub(crate) struct Joining {
    pub(crate) session: u64,
    pub(crate) process: u32,
    pub(crate) group: String,
    pub(crate) options: ConsumerOptions,
    pub(crate) is_listener: bool,
    /// The messages that it got from an earlier leader, and may still have.
    pub(crate) claims: Vec<Receipt>,
    /// What no leader saves.
    pub(crate) queues: Vec<QueueResumePoint>,
}

/// What a consumer says when it polls.
#[derive(Debug, Clone)]
pub(crate) struct Polling {
    /// The messages that it has acknowledged.
    pub(crate) done: Vec<Receipt>,
    /// It must find the messages before this physical offset, which its process has appended.
    pub(crate) appended: u64,
    pub(crate) max_messages: u64,
    pub(crate) wait_ms: u64,
    /// How many messages it wants to be offered, in place of its last offer. `None` keeps that.
    pub(crate) prefetch: Option<u32>,
}

/// What a poll has found.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) receipts: Vec<Receipt>,
    pub(crate) offer: Option<Offer>,
    /// Whether the group has no message for the consumer. In a failover, a poll can end before
    /// that is known.
    pub(crate) is_drained: bool,
}

structs! {
    Found { receipts, offer, is_drained }
    Joining { session, process, group, options, is_listener, claims, queues }
    Polling { done, appended, max_messages, wait_ms, prefetch }
}

/// New receipts for the claims that were granted, and the positions of a broadcasting consumer.
pub(crate) type Joined = (Vec<Receipt>, Vec<QueueResumePoint>);

/// The members, by the number of their consumer.
#[derive(Debug)]
pub(crate) struct ClientMembers {
    engine: Arc<Engine>,
    store_path: PathBuf,
    members: Mutex<HashMap<u64, Arc<ClientMember>>>,
    pub(super) offers: Arc<Offers>,
    /// The session of this process, and that of each keepalive connection. `members` must be locked
    /// before.
    attached: Mutex<Vec<u64>>,
    /// Until when consumers of the last leader are expected. `None` if all have joined.
    expected_until: Mutex<Option<Instant>>,
    /// Counts the consumers that have joined.
    joins: Watermark,
    is_ending: AtomicBool,
}

#[derive(Debug)]
struct ClientMember {
    session: u64,
    epoch: u64,
    member: Arc<LocalConsumer>,
    /// Set when the consumer first wants to prefetch.
    prefetcher: OnceLock<Arc<Prefetcher>>,
}

impl ClientMembers {
    /// `session` is that of this process.
    pub(super) fn new(engine: &Arc<Engine>, session: u64) -> Self {
        Self {
            engine: Arc::clone(engine),
            store_path: engine.readable().path().to_owned(),
            members: Mutex::default(),
            offers: Offers::new(Arc::clone(&engine.writer.clock)),
            attached: Mutex::new(vec![session]),
            expected_until: Mutex::new(Some(engine.writer.clock.now() + TIME_TO_JOIN)),
            joins: Watermark::default(),
            is_ending: AtomicBool::new(false),
        }
    }

    fn are_others_expected(&self) -> bool {
        let mut expected_until = self.expected_until.lock();
        let Some(until) = *expected_until else { return false };
        let mut joined: Vec<_> = self.members.lock().keys().copied().collect();
        joined.sort_unstable();
        let is_early = self.engine.writer.clock.now() < until;
        let are_expected = is_early && has_other_consumer(&self.store_path, &joined);
        if !are_expected {
            *expected_until = None;
        }
        are_expected
    }

    /// Waits until the living consumers of the last leader have joined, or their time is over.
    /// Returns false if the wait ends before.
    pub(super) fn wait_for_others(
        &self,
        deadline: Option<Instant>,
        gives_up: impl Fn() -> bool,
    ) -> bool {
        let mut joins = self.joins.get();
        while self.are_others_expected() {
            let now = Instant::now();
            if deadline.is_some_and(|end| now >= end) || gives_up() || self.joins.is_closed() {
                return false;
            }
            let again = now + RECHECK;
            self.joins.wait_past(joins, Some(deadline.map_or(again, |end| end.min(again))));
            joins = self.joins.get();
        }
        true
    }

    /// Lets the consumers of a process join, until [`ClientMembers::detach`].
    pub(super) fn attach(&self, session: u64) {
        self.attached.lock().push(session);
    }

    /// Removes the consumers of a process that has gone.
    pub(super) fn detach(&self, session: u64) {
        if self.is_ending.load(Ordering::Acquire) {
            return;
        }
        let gone: Vec<_> = {
            let mut members = self.members.lock();
            let mut attached = self.attached.lock();
            // The process may have a new connection already.
            if let Some(at) = attached.iter().position(|known| *known == session) {
                attached.swap_remove(at);
            }
            members.extract_if(|_, one| one.session == session).collect()
        };
        // No poll of the process may get the messages of its other consumers.
        gone.iter().for_each(|(_, one)| one.member.stop_polls());
        for (_, one) in &gone {
            self.settle(one);
            one.member.leave_after_death();
        }
    }

    /// Ends all polls, because the leader resigns. From now on, no process is taken for gone when
    /// its connection ends. Otherwise a poll could still get the messages of that process.
    pub(super) fn end_polls(&self) {
        self.is_ending.store(true, Ordering::Release);
        self.joins.close();
        self.members.lock().values().for_each(|one| one.member.stop_polls());
    }

    /// Removes all members, after the last poll. Their consumers join the next leader.
    pub(super) fn close(&self) {
        self.offers.close();
        let gone = std::mem::take(&mut *self.members.lock());
        gone.values().for_each(|one| one.member.leave_for_rejoining());
    }

    fn find(&self, member: MemberEpoch) -> Option<Arc<ClientMember>> {
        self.members.lock().get(&member.id).filter(|one| one.epoch == member.epoch).cloned()
    }

    fn settle(&self, of: &ClientMember) {
        of.prefetcher.get().inspect(|prefetcher| self.offers.settle(prefetcher));
    }

    /// Finds a member, and settles its offer.
    fn find_settled(&self, member: MemberEpoch) -> Option<Arc<LocalConsumer>> {
        self.find(member).inspect(|one| self.settle(one)).map(|one| Arc::clone(&one.member))
    }

    /// The memory in which a consumer gets offers. It can ask only once.
    pub(super) fn share_offers(&self, member: MemberEpoch) -> Option<SharedMemory> {
        let found = self.find(member)?;
        let (prefetcher, memory) = self.offers.add(&found.member)?;
        found.prefetcher.set(prefetcher).ok().map(|()| memory)
    }
}

/// The calls of consumers. They return `None` if the leader does not know the consumer in this
/// epoch. It must then join.
impl ClientMembers {
    /// Returns `None` if the process is not attached, so that nothing would remove the member when
    /// the process has gone.
    pub(crate) fn join(&self, member: MemberEpoch, asked: Joining) -> Result<Option<Joined>> {
        let MemberEpoch { id, epoch } = member;
        let Joining { session, process, group, options, is_listener, claims, queues } = asked;
        if !self.attached.lock().contains(&session) {
            return Ok(None);
        }
        // It may not have heard of an earlier attempt.
        self.remove(member).inspect(|earlier| earlier.leave_for_rejoining());
        // The new member can bring an order or limits for the whole group.
        let _pause = self.offers.pause();
        let origin = Origin { process, session: Some(session), is_listener };
        let member = Arc::new(self.engine.add_member(&group, options, origin)?);
        let joined = (member.claim(claims), member.resume(queues));
        let mut members = self.members.lock();
        let is_late = members.get(&id).is_some_and(|known| known.epoch > epoch);
        let is_ending = self.is_ending.load(Ordering::Acquire);
        if is_late || is_ending || !self.attached.lock().contains(&session) {
            drop(members);
            member.leave_for_rejoining();
            return Ok(None);
        }
        let prefetcher = OnceLock::new();
        members.insert(id, Arc::new(ClientMember { session, epoch, member, prefetcher }));
        self.joins.count_up();
        Ok(Some(joined))
    }

    pub(crate) fn poll(&self, member: MemberEpoch, asked: Polling) -> Result<Option<Found>> {
        let Some(known) = self.find(member) else { return Ok(None) };
        let Polling { done, appended, max_messages, wait_ms, prefetch } = asked;
        let member = &known.member;
        if prefetch.is_some() {
            self.settle(&known);
        }
        member.acknowledge_all(&done);
        self.engine.sync_for_readers(appended)?;
        let deadline = Instant::now() + Duration::from_millis(wait_ms.min(u32::MAX.into()));
        if !self.wait_for_others(Some(deadline), || member.is_closed()) {
            return Ok(Some(Found::default()));
        }
        let max_messages = usize::try_from(max_messages).unwrap_or(usize::MAX);
        let prefetch = known.prefetcher.get().zip(prefetch.filter(|count| *count > 0));
        let mut found = Vec::new();
        let mut offer = None;
        if prefetch.is_some() || self.offers.are_open() {
            found = member.poll(max_messages, Duration::ZERO)?;
            if found.is_empty() {
                // It gets what others have prefetched and not started.
                self.offers.settle_group(member.group());
            } else if let Some((to, count)) = prefetch {
                // After a wait there is no offer, because other members may wait, too.
                offer = self.offers.make(to, count as usize);
            }
        }
        if found.is_empty() {
            found =
                member.poll(max_messages, deadline.saturating_duration_since(Instant::now()))?;
        }
        let is_drained = found.is_empty() && !member.is_at_end();
        let receipts = found.iter().map(Delivery::receipt).collect();
        Ok(Some(Found { receipts, offer, is_drained }))
    }

    /// Returns whether the consumer still had the first message.
    pub(crate) fn acknowledge(
        &self,
        member: MemberEpoch,
        receipts: Vec<Receipt>,
    ) -> Result<Option<bool>> {
        Ok(self.find(member).map(|known| known.member.acknowledge_all(&receipts)))
    }

    /// Stores a result under each id of a job, and acknowledges it.
    pub(crate) fn acknowledge_with_result(
        &self,
        member: MemberEpoch,
        receipt: Receipt,
        ids: Vec<String>,
        result: &[u8],
    ) -> Result<Option<bool>> {
        let Some(known) = self.find(member) else { return Ok(None) };
        known.member.acknowledge_with_result(&receipt, &ids, result).map(Some)
    }

    /// Like [`ClientMembers::acknowledge`], but the group gets the messages again at once.
    pub(crate) fn release(
        &self,
        member: MemberEpoch,
        receipts: Vec<Receipt>,
    ) -> Result<Option<bool>> {
        let Some(member) = self.find_settled(member) else { return Ok(None) };
        let released = receipts.iter().map(|one| member.release_at(one));
        Ok(Some(released.reduce(|first, _| first).unwrap_or(false)))
    }

    /// Like [`ClientMembers::acknowledge`], for messages that failed, each with its error.
    /// `failure` is `None` for the result of a listener.
    pub(crate) fn retry(
        &self,
        member: MemberEpoch,
        failed: Vec<(Receipt, Reason)>,
        failure: Option<Failure>,
    ) -> Result<Option<bool>> {
        self.send_back(member, failed, &|member, deliveries| match (deliveries, failure) {
            ([one], Some(failure)) => member.fail(one, failure),
            (all, _) => member.retry_all_later(all).map(|()| true),
        })
    }

    /// Like [`ClientMembers::acknowledge`], for a message that is snoozed.
    pub(crate) fn snooze(
        &self,
        member: MemberEpoch,
        receipt: Receipt,
        delay_ms: u64,
    ) -> Result<Option<bool>> {
        let delay = Duration::from_millis(delay_ms);
        let snoozed = vec![(receipt, Reason::default())];
        self.send_back(member, snoozed, &|member, one| member.snooze(&one[0], delay))
    }

    /// Reads the messages of receipts, and calls `send` with them if there are any.
    fn send_back(
        &self,
        member: MemberEpoch,
        failed: Vec<(Receipt, Reason)>,
        send: &dyn Fn(&LocalConsumer, &[Delivery]) -> Result<bool>,
    ) -> Result<Option<bool>> {
        let Some(member) = self.find_settled(member) else { return Ok(None) };
        let mut deliveries = Vec::new();
        let mut deleted = Vec::new();
        for (receipt, reason) in &failed {
            // A retry is a copy of the message.
            let message = match self.engine.readable().read_record_at(member.record_of(receipt)) {
                // Retention can have deleted the record of an attempt that is over.
                Err(_) if !member.holds(receipt) => continue,
                Err(error) if error.status() == Status::OffsetOutOfRange => {
                    deleted.push(receipt);
                    continue;
                }
                read => read?,
            };
            let delivery = Delivery::new(message, member.receiver(), receipt);
            delivery.set_reason(reason.clone());
            deliveries.push(delivery);
        }
        let retried = if deliveries.is_empty() { Ok(false) } else { send(&member, &deliveries) };
        // The group skips a deleted message when it reads it again, and logs that.
        let released = deleted.into_iter().filter(|receipt| member.release_at(receipt)).count();
        self.engine.commit_appends();
        retried.map(|was_held| Some(was_held || released > 0))
    }

    /// Lets a message stay unacknowledged for so many milliseconds from now on.
    pub(crate) fn extend(
        &self,
        member: MemberEpoch,
        receipt: Receipt,
        time_ms: u64,
    ) -> Result<Option<bool>> {
        let time = Duration::from_millis(time_ms);
        Ok(self.find_settled(member).map(|member| member.extend_at(&receipt, time)))
    }

    pub(crate) fn set_started(
        &self,
        member: MemberEpoch,
        receipt: Receipt,
        is_started: bool,
    ) -> Result<Option<bool>> {
        Ok(self.find_settled(member).map(|member| member.set_started_at(&receipt, is_started)))
    }

    /// This is also the sign of life of a consumer that keeps its leases.
    pub(crate) fn assigned(&self, member: MemberEpoch) -> Result<Option<Vec<(String, i32)>>> {
        Ok(self
            .find(member)
            .inspect(|known| known.member.note_alive())
            .map(|known| known.member.assigned()))
    }

    pub(crate) fn seek(
        &self,
        member: MemberEpoch,
        topic: &str,
        queue_id: i32,
        offset: QueueOffset,
    ) -> Result<Option<bool>> {
        let _pause = self.offers.pause();
        Ok(self.find(member).map(|known| known.member.seek(topic, queue_id, offset)))
    }

    /// Ends the polls of a consumer that wait, or else its next one.
    pub(crate) fn interrupt(&self, member: MemberEpoch) -> Result<()> {
        self.find(member).inspect(|known| known.member.interrupt());
        Ok(())
    }

    /// Stops a consumer that can still acknowledge its messages. An explicit stop excuses a kill.
    pub(crate) fn stop(
        &self,
        member: MemberEpoch,
        is_explicit: bool,
        ends_polls: bool,
    ) -> Result<()> {
        if is_explicit {
            self.find(member).inspect(|known| known.member.note_stop());
        }
        if ends_polls {
            self.find_settled(member).inspect(|member| member.stop_polls());
        }
        Ok(())
    }

    /// Counts a crash for the messages of a consumer that is about to leave.
    pub(crate) fn abandon(&self, member: MemberEpoch) -> Result<Option<()>> {
        Ok(self.find_settled(member).map(|member| member.abandon()))
    }

    pub(crate) fn leave(&self, member: MemberEpoch) -> Result<()> {
        self.remove(member).inspect(|member| member.close());
        Ok(())
    }

    /// Removes the member of this epoch, or of an earlier one, and ends its polls.
    fn remove(&self, member: MemberEpoch) -> Option<Arc<LocalConsumer>> {
        let MemberEpoch { id, epoch } = member;
        let mut members = self.members.lock();
        let is_older = members.get(&id).is_some_and(|known| known.epoch <= epoch);
        let gone = is_older.then(|| members.remove(&id))??;
        drop(members);
        gone.member.stop_polls();
        self.settle(&gone);
        Some(Arc::clone(&gone.member))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::StoreOptions;
    use crate::opening::Environment;
    use crate::shared::transport::{Limit, NoAnswer};
    use crate::shared::{Opener, SharedHandle};
    use crate::tests::eventually;

    fn open_leader(path: &std::path::Path) -> SharedHandle {
        let options = StoreOptions::default().with(|it| it.shared = true);
        let environment = Environment::of_this_machine();
        SharedHandle::open(path, &options, Opener::Program, environment).unwrap().unwrap()
    }

    /// For the leader, this is a client that is killed while it joins.
    #[test]
    fn a_consumer_whose_end_the_leader_would_not_notice_does_not_join() {
        let directory = tempfile::tempdir().unwrap();
        let leader = open_leader(directory.path());
        let leader = leader.of_this_process();
        let members = leader.election().service().unwrap().members();
        let group = "g".to_owned();
        let options = ConsumerOptions::of_topic("t");
        let claims = Default::default();
        let queues = Default::default();
        let asked =
            Joining { session: 7, process: 7, group, options, is_listener: false, claims, queues };
        assert!(members.join(MemberEpoch { id: 9, epoch: 1 }, asked.clone()).unwrap().is_none());
        members.attach(7);
        assert!(members.join(MemberEpoch { id: 9, epoch: 2 }, asked).unwrap().is_some());
        members.detach(7);
        assert!(members.assigned(MemberEpoch { id: 9, epoch: 2 }).unwrap().is_none());
        leader.close(Duration::ZERO).unwrap();
    }

    /// A call of the leader's own process is repeated if it sees the resignation. This leader would
    /// then refuse an acknowledgement that it has just counted.
    #[test]
    fn a_leader_that_has_resigned_takes_no_connection() {
        let directory = tempfile::tempdir().unwrap();
        let leader = open_leader(directory.path());
        let leader = leader.of_this_process();
        let election = leader.election();
        let service = election.service().unwrap();
        // The resignation stops at this lock.
        let members = service.members().members.lock();
        let connected = std::thread::scope(|scope| {
            scope.spawn(|| election.resign().unwrap());
            eventually("the leader resigns", || service.has_resigned());
            let connected = election.session.connect(Limit::NONE);
            drop(members);
            connected
        });
        assert_matches!(connected, Err(NoAnswer::Unreachable(_)));
        leader.close(Duration::ZERO).unwrap();
    }
}
