//! Random schedules of a group beside a plain list of its messages.

mod cases;
mod stall;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use proptest::collection::vec;
use proptest::prelude::*;

use self::stall::Polls;
use super::order::ConsumeOrder;
use super::position::{DeliveryLease, MemberId, Position, PriorAttempts, Read};
use super::state::{ChangedPosition, Fetch, GroupState, Joining, Next, Purpose, Step};
use crate::filter::Filter;
use crate::runtime::error::Error;
use crate::state::consumer_offsets::DeliveryState;
use crate::types::status::Status;

const TOPIC: &str = "t";
const TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_secs(1);
const MAX_IN_HAND: usize = 5;
/// The most unacknowledged messages that a member with a limit has in all queues.
const MAX_IN_FLIGHT: usize = 3;
/// What members want. The last one wants everything.
const WISHES: [&str; 3] = ["a", "b", "*"];
/// The tag of retries, which every member finds. They are for those that want everything. If there
/// is none, they are for all.
const RETRY: usize = 2;

/// A message of the list.
#[derive(Debug, Clone, Default)]
struct Message {
    tag: usize,
    is_done: bool,
    /// Who got it last, with when it is overdue.
    holder: Option<(MemberId, Instant)>,
    /// It is being appended to the retry topic.
    is_retry_pending: bool,
    failed_attempts: i32,
    /// At some time there were members, and none of them wanted it.
    was_unwanted: bool,
}

/// A message that a member got.
#[derive(Debug, Clone, Copy)]
struct Got {
    queue: usize,
    offset: u64,
    epoch: u32,
    /// How often the queue was set back before.
    restarts: u32,
}

/// What a member knows when it begins to wait. It wakes when one of them changes, and at a time.
#[derive(Debug)]
struct Sleep {
    generation: u64,
    message_count: usize,
    until: Option<Instant>,
}

#[derive(Debug)]
struct Member {
    wish: usize,
    order: ConsumeOrder,
    is_listener: bool,
    is_limited: bool,
    /// The rest of its round through the queues, the next step last.
    round: Vec<Step>,
    reading: Option<Fetch>,
    unacknowledged: Vec<Got>,
    sleep: Option<Sleep>,
    polls: Polls,
}

#[derive(Debug)]
struct World {
    group: GroupState,
    /// Whether the queues are priorities.
    is_ranked: bool,
    members: BTreeMap<MemberId, Member>,
    /// Wishes of members that left, and until when they count.
    former: Vec<(usize, Instant)>,
    queues: Vec<Vec<Message>>,
    committed: Vec<u64>,
    /// What is done or has failed from the offset of each queue on, as the store saves it.
    delivery_state: Vec<DeliveryState>,
    /// How often the program let each queue begin anew.
    restarts: Vec<u32>,
    /// Until when no member reads each queue.
    paused: Vec<Instant>,
    /// Whether each queue has had a backoff. That ends with its failed messages.
    has_failed: Vec<bool>,
    /// On their way to the retry topic.
    returning: Vec<Got>,
    now: Instant,
}

fn attempts_of(delivery_state: &DeliveryState, offset: u64) -> i32 {
    delivery_state
        .attempts
        .iter()
        .find(|(message, _)| *message == offset)
        .map_or(0, |(_, count)| *count)
}

fn wants(wish: usize, tag: usize) -> bool {
    wish == 2 || wish == tag
}

impl World {
    fn new(is_ranked: bool) -> Self {
        let now = Instant::now();
        let mut world = Self {
            group: GroupState::default(),
            is_ranked,
            members: BTreeMap::new(),
            former: Vec::new(),
            queues: vec![Vec::new(); 2],
            committed: vec![0; 2],
            delivery_state: vec![DeliveryState::default(); 2],
            restarts: vec![0; 2],
            paused: vec![now; 2],
            has_failed: vec![false; 2],
            returning: Vec::new(),
            now,
        };
        world.begin();
        world
    }

    /// A process that starts knows only what was stored.
    fn begin(&mut self) {
        self.group = GroupState::default();
        if self.is_ranked {
            self.group.rank(TOPIC);
        }
        for (queue, (committed, delivery_state)) in
            self.committed.iter().zip(&self.delivery_state).enumerate()
        {
            let position = Position::resume(*committed, delivery_state, None);
            self.group.add_queue((TOPIC.to_owned(), queue as i32), position, None);
        }
        self.members.clear();
        self.former.clear();
        self.returning.clear();
        self.paused.fill(self.now);
        let stored = self.committed.iter().zip(&self.delivery_state);
        for (messages, (committed, delivery_state)) in self.queues.iter_mut().zip(stored) {
            for (offset, message) in (0..).zip(messages) {
                if offset < *committed || delivery_state.done.contains(offset) {
                    message.holder = None;
                } else {
                    let failed_attempts = attempts_of(delivery_state, offset);
                    *message = Message { tag: message.tag, failed_attempts, ..Message::default() };
                }
            }
        }
    }

    fn join(&mut self, wish: usize, order: ConsumeOrder, is_listener: bool) -> MemberId {
        self.join_limited(wish, order, is_listener, false)
    }

    fn join_limited(
        &mut self,
        wish: usize,
        order: ConsumeOrder,
        is_listener: bool,
        is_limited: bool,
    ) -> MemberId {
        let filter = Filter::tags(WISHES[wish]).unwrap();
        let wants = Joining {
            topics: [(TOPIC.to_owned(), filter)].into(),
            order,
            max_in_hand: MAX_IN_HAND,
            max_in_flight: if is_limited { MAX_IN_FLIGHT } else { 0 },
            max_per_second: 0,
            group_max_in_flight: 0,
            group_rate: None,
            key_limits: super::keys::KeyLimits::default(),
            is_competing: false,
            crash_limit: None,
            consume_timeout: (!is_listener || order == ConsumeOrder::Concurrent).then_some(TIMEOUT),
            stall_timeout: Some(TIMEOUT),
            auto_extend: false,
            keeps_leases: false,
            is_remote: false,
            is_listener,
            process: 1,
        };
        let id = self.group.join(wants, self.now);
        let polls = Polls::new(self.now);
        self.former.retain(|(former, _)| *former != wish);
        let round = Vec::new();
        let reading = None;
        let unacknowledged = Vec::new();
        let sleep = None;
        let member = Member {
            wish,
            order,
            is_listener,
            is_limited,
            round,
            reading,
            unacknowledged,
            sleep,
            polls,
        };
        self.members.insert(id, member);
        self.mark_unwanted();
        id
    }

    fn leave(&mut self, id: MemberId) {
        self.group.leave(id, self.now);
        let left = self.members.remove(&id).unwrap();
        if let Some(fetch) = left.reading {
            // Its thread comes back from a read, and gets nothing.
            let start = fetch.free.start;
            let found = vec![(start..start + 1, true)];
            let read = Read { epoch: fetch.epoch, range: start..start + 1, found };
            assert_eq!(self.group.end_fetch(id, &fetch, &read, self.now), [None]);
        }
        if !self.members.values().any(|member| member.wish == left.wish) {
            self.former.push((left.wish, self.now + Duration::from_secs(60)));
        }
        for message in self.queues.iter_mut().flatten() {
            message.holder = message.holder.filter(|(holder, _)| *holder != id);
            message.is_retry_pending &= message.holder.is_some();
        }
        if self.members.is_empty() {
            // The next member begins with the offsets.
            self.store();
            self.begin();
        }
        self.mark_unwanted();
    }

    /// Records which messages no member wants.
    fn mark_unwanted(&mut self) {
        self.former.retain(|(_, until)| *until > self.now);
        let wishes: Vec<_> = self.members.values().map(|member| member.wish).collect();
        for message in self.queues.iter_mut().flatten() {
            let mut all = wishes.iter().chain(self.former.iter().map(|(wish, _)| wish));
            message.was_unwanted |= message.tag != RETRY
                && !wishes.is_empty()
                && !all.any(|wish| wants(*wish, message.tag));
        }
    }

    /// Whether a member may have messages with this tag.
    fn may_have(&self, id: MemberId, tag: usize) -> bool {
        let wishes = self.members.values().map(|member| member.wish);
        let mut all = wishes.chain(self.former.iter().map(|(wish, _)| *wish));
        wants(self.members[&id].wish, tag) || tag == RETRY && !all.any(|wish| wants(wish, tag))
    }

    /// Takes the offsets, as the store does before it writes them.
    fn store(&mut self) {
        for ChangedPosition { key, next, delivery_state } in self.group.take_changed() {
            let queue = key.1 as usize;
            assert!(next >= self.committed[queue], "the offset went back");
            let left = self.queues[queue].iter().take(next as usize);
            let lost = left.clone().position(|message| !message.is_done && !message.was_unwanted);
            assert_eq!(lost, None, "message of queue {queue} before the offset {next}");
            for (offset, message) in (0..).zip(&self.queues[queue]).skip(next as usize) {
                let is_saved = delivery_state.done.contains(offset);
                assert!(is_saved || !message.is_done, "done message {offset} would come again");
                let is_over = message.is_done || message.was_unwanted;
                assert!(is_over || !is_saved, "message {offset} would never come");
                assert!(
                    is_saved || attempts_of(&delivery_state, offset) == message.failed_attempts,
                    "{offset}"
                );
            }
            self.committed[queue] = next;
            self.delivery_state[queue] = delivery_state;
        }
        for (messages, committed) in self.queues.iter().zip(&self.committed) {
            let done = messages.iter().take_while(|message| message.is_done).count();
            assert!(*committed >= done as u64, "the offset {committed} is before {done}");
        }
    }

    /// The program sets an offset, for the group or by a member that seeks.
    fn set_offset(&mut self, queue: usize, offset: usize, is_seek: bool) {
        let offset = offset % (self.queues[queue].len() + 1);
        let restarts = self.group.change(queue, |position| {
            let restarts = is_seek || (offset as u64) < position.committed();
            if is_seek {
                position.seek(offset as u64);
            } else {
                position.store(offset as u64);
            }
            restarts
        });
        for (at, message) in self.queues[queue].iter_mut().enumerate() {
            if restarts == Some(true) {
                *message = Message { tag: message.tag, ..Message::default() };
            }
            message.was_unwanted |= at < offset;
            message.failed_attempts = 0;
        }
        self.restarts[queue] += u32::from(restarts == Some(true));
        (self.committed[queue], self.delivery_state[queue]) =
            (offset as u64, DeliveryState::default());
        self.mark_unwanted();
    }

    /// Whether a member can get a message: no member holds it, or its visibility timeout is over.
    /// Listeners keep theirs until they go to the retry topic.
    fn is_free(&self, message: &Message) -> bool {
        let is_free = message.holder.is_none_or(|(holder, due)| {
            due <= self.now && !message.is_retry_pending && !self.members[&holder].is_listener
        });
        is_free && !message.is_done && !message.was_unwanted
    }

    /// Begins a member's fetch from its next queue. Returns false if another one reads it.
    fn begin_read(&mut self, id: MemberId) -> bool {
        if self.members[&id].reading.is_some() {
            return true;
        }
        self.poll(id);
        let round = &mut self.members.get_mut(&id).unwrap().round;
        if round.is_empty() {
            *round = self.group.round(id, self.now);
            round.reverse();
        }
        let Some(step) = round.pop() else { return true };
        let fetch = match self.group.next_fetch(id, step, Purpose::Poll, self.now) {
            Next::Fetch(fetch) => fetch,
            Next::Busy => return false,
            Next::Nothing => return true,
        };
        let queue = fetch.key.1 as usize;
        let is_over = self.queues[queue].iter().all(|it| it.is_done || it.failed_attempts == 0);
        let may_continue = self.paused[queue] <= self.now || self.has_failed[queue] && is_over;
        assert!(may_continue, "queue {queue} pauses");
        let is_next = |message: &Message| self.may_have(id, message.tag) && self.is_free(message);
        let next = self.queues[queue].iter().position(is_next);
        assert!(next.is_none_or(|next| fetch.free.start <= next as u64), "{next:?} comes first");
        self.members.get_mut(&id).unwrap().reading = Some(fetch);
        true
    }

    fn fail_read(&mut self, id: MemberId) {
        if let Some(fetch) = self.members.get_mut(&id).unwrap().reading.take() {
            let until = self.now + PAUSE;
            self.paused[fetch.key.1 as usize] = until;
            self.group.fail_fetch(id, &fetch, Error::new(Status::Io, "on purpose"), until);
        }
    }

    /// Ends a read and returns how many messages the member got. `None` if there was nothing to
    /// look at.
    fn end_read(&mut self, id: MemberId, max: usize) -> Option<usize> {
        let is_awake = self.is_awake(id);
        let has_retries = self.may_have(id, RETRY);
        let member = self.members.get_mut(&id).unwrap();
        let fetch = member.reading.take()?;
        let queue = fetch.key.1 as usize;
        let messages = &mut self.queues[queue];
        let start = fetch.free.start;
        let end = fetch.free.end.min(messages.len() as u64);
        let mut read = Read { epoch: fetch.epoch, range: start..start, found: Vec::new() };
        for offset in start..end.max(start) {
            if read.found.len() == max.min(fetch.room) {
                break;
            }
            read.range.end = offset + 1;
            let tag = messages[offset as usize].tag;
            if wants(member.wish, tag) || tag == RETRY {
                read.found.push((offset..offset + 1, tag != RETRY || has_retries));
            }
        }
        let taken = self.group.end_fetch(id, &fetch, &read, self.now);
        let found = read.found.iter().zip(taken);
        let taken: Vec<_> = found.filter_map(|((at, _), it)| Some((at.start, it?))).collect();
        if taken.is_empty() {
            return (!read.range.is_empty()).then_some(0);
        }
        assert!(is_awake, "nobody woke the member");
        member.sleep = None;
        member.round.clear();
        if member.order == ConsumeOrder::Orderly {
            let held = messages.iter().filter(|message| message.holder.is_some());
            assert!(held.clone().all(|message| message.holder.unwrap().1 <= self.now), "{held:?}");
        }
        for (offset, PriorAttempts { failed_attempts, epoch, .. }) in &taken {
            let message = &mut messages[*offset as usize];
            assert!(!message.is_done, "message {offset} was done");
            assert!(*offset >= self.committed[queue], "message {offset} is before the offset");
            assert!(wants(member.wish, message.tag) || message.tag == RETRY && has_retries);
            assert_eq!(message.failed_attempts, *failed_attempts);
            if let Some((holder, due)) = message.holder {
                assert!(due <= self.now, "message {offset} is in the hand of {holder}");
            }
            message.holder = Some((id, self.now + TIMEOUT));
            if member.is_listener && member.order == ConsumeOrder::Orderly {
                message.holder = Some((id, self.now + TIMEOUT * 1000));
            }
            let epoch = *epoch;
            let restarts = self.restarts[queue];
            member.unacknowledged.push(Got { queue, offset: *offset, epoch, restarts });
        }
        let has =
            |message: &&Message| message.holder.is_some_and(|(h, due)| h == id && due > self.now);
        assert!(messages.iter().filter(has).count() <= MAX_IN_HAND, "too many in hand");
        let is_limited = member.is_limited;
        let in_flight = self.queues.iter().flatten().filter(has).count();
        assert!(!is_limited || in_flight <= MAX_IN_FLIGHT, "too many in flight");
        self.end_poll(id);
        Some(taken.len())
    }

    fn message_count(&self) -> usize {
        self.queues.iter().map(Vec::len).sum()
    }

    /// Whether a member does not wait, or something has woken it.
    fn is_awake(&self, id: MemberId) -> bool {
        self.members[&id].sleep.as_ref().is_none_or(|sleep| {
            sleep.generation != self.group.generation()
                || sleep.message_count != self.message_count()
                || sleep.until.is_some_and(|until| until <= self.now)
        })
    }

    /// Members that were not woken have nothing to do.
    fn check_sleeping_members(&mut self) {
        for id in self.members.keys().copied().collect::<Vec<_>>() {
            if self.members[&id].reading.is_none() && !self.is_awake(id) {
                self.wait(id);
            }
        }
    }

    /// A member looks at its queues until it gets something. If there is nothing for it, it waits.
    fn wait(&mut self, id: MemberId) {
        // It may have begun a read.
        let mut found = self.end_read(id, MAX_IN_HAND);
        if found.is_none_or(|count| count == 0) {
            self.poll(id);
        }
        let mut empty_reads = 0;
        self.members.get_mut(&id).unwrap().round.clear();
        loop {
            match found {
                None => empty_reads += 1,
                Some(0) => empty_reads = 0,
                Some(_) => return,
            }
            if empty_reads > self.group.round(id, self.now).len() {
                break;
            }
            if !self.begin_read(id) {
                return;
            }
            found = self.end_read(id, MAX_IN_HAND);
        }
        let generation = self.group.generation();
        let message_count = self.message_count();
        let until = self.group.next_change(id, self.now);
        // A member that is awake skips what only former members wanted.
        assert!(self.former.iter().all(|(_, end)| until.is_some_and(|until| until <= *end)));
        let sleep = Sleep { generation, message_count, until };
        self.members.get_mut(&id).unwrap().sleep = Some(sleep);
    }

    /// Takes one of the messages that a member got. Says also whether the member still has it.
    fn choose(&mut self, id: MemberId, which: usize) -> Option<(Got, bool)> {
        let unacknowledged = &mut self.members.get_mut(&id).unwrap().unacknowledged;
        let got = (!unacknowledged.is_empty())
            .then(|| unacknowledged.swap_remove(which % unacknowledged.len()))?;
        let message = &self.queues[got.queue][got.offset as usize];
        let is_held = message.holder.is_some_and(|(holder, _)| holder == id)
            && got.restarts == self.restarts[got.queue]
            && !message.is_retry_pending;
        Some((got, is_held))
    }

    fn finish(&mut self, id: MemberId, which: usize) {
        let Some((got, is_held)) = self.choose(id, which) else { return };
        self.mark_active(id);
        let finish = |at: &mut Position| at.finish(id, got.offset, got.epoch);
        let (is_done, _) = self.group.finish(id, got.queue, finish);
        assert!(is_held || !is_done, "the member does not have {got:?}");
        if is_done {
            let message = &mut self.queues[got.queue][got.offset as usize];
            message.is_done = true;
            message.holder = None;
        }
    }

    /// A member says how long it still needs, which can also be a shorter time than it has left.
    fn extend(&mut self, id: MemberId, which: usize) {
        let Some((got, is_held)) = self.choose(id, which) else { return };
        self.mark_active(id);
        let member = self.members.get_mut(&id).unwrap();
        member.unacknowledged.push(got);
        let due = self.now + TIMEOUT / 2 * (which as u32 % 5);
        let extend = |at: &mut Position| at.extend(id, got.offset, got.epoch, Some(due));
        let is_extended = self.group.change(got.queue, extend) == Some(true);
        assert!(is_held || !is_extended, "the member does not have {got:?}");
        if is_extended && !(member.is_listener && member.order == ConsumeOrder::Orderly) {
            self.queues[got.queue][got.offset as usize].holder = Some((id, due));
        }
    }

    fn fail(&mut self, id: MemberId, which: usize) {
        let Some((got, is_held)) = self.choose(id, which) else { return };
        self.mark_active(id);
        let is_orderly = self.members[&id].order == ConsumeOrder::Orderly;
        let failed = self.group.change(got.queue, |position| {
            if !is_orderly {
                return position.begin_retry(id, got.offset, got.epoch);
            }
            let is_held = position.holds(id, got.offset, got.epoch);
            if is_held {
                position.fail(id, got.offset, &[(got.offset, i32::MAX)]);
            }
            is_held
        });
        if failed != Some(true) {
            return;
        }
        assert!(is_held, "the member does not have {got:?}");
        let messages = &mut self.queues[got.queue][got.offset as usize..];
        if !is_orderly {
            messages[0].is_retry_pending = true;
            self.returning.push(got);
            return;
        }
        messages[0].failed_attempts += 1;
        for message in messages {
            message.holder = message.holder.filter(|(holder, _)| *holder != id);
        }
        self.paused[got.queue] = self.now + PAUSE;
        self.has_failed[got.queue] = true;
        self.group.pause(got.queue, self.now + PAUSE);
    }

    /// What listeners have too long begins its way to the retry topic.
    fn begin_overdue_retries(&mut self) {
        let overdue = self.group.begin_overdue_retries(self.now);
        let is_late = |message: &&Message| {
            let late =
                message.holder.filter(|(_, due)| *due <= self.now && !message.is_retry_pending);
            late.is_some_and(|(holder, _)| self.members[&holder].is_listener)
        };
        let late_count = self.queues.iter().flatten().filter(is_late).count();
        assert_eq!(overdue.len(), late_count, "{overdue:?}");
        for message in overdue {
            let queue = message.queue_index;
            let offset = message.offset;
            let model = &mut self.queues[queue][offset as usize];
            assert!(model.holder.is_some_and(|(_, due)| due <= self.now), "not overdue");
            model.is_retry_pending = true;
            let epoch = message.epoch;
            let restarts = self.restarts[queue];
            self.returning.push(Got { queue, offset, epoch, restarts });
        }
    }

    /// Messages arrive in the retry topic, or it cannot take them.
    fn end_retries(&mut self, arrived: bool) {
        for got in std::mem::take(&mut self.returning) {
            let end = |at: &mut Position| at.end_retry(got.offset, got.epoch, arrived);
            self.group.change(got.queue, end);
            let message = &mut self.queues[got.queue][got.offset as usize];
            if got.restarts == self.restarts[got.queue] {
                message.is_retry_pending = false;
                if arrived {
                    message.is_done = true;
                    message.holder = None;
                }
            }
        }
    }

    /// Reads end, unacknowledged messages are overdue, and backoffs are over.
    fn let_time_pass(&mut self) {
        for id in self.members.keys().copied().collect::<Vec<_>>() {
            self.end_read(id, MAX_IN_HAND);
        }
        self.now += Duration::from_secs(1000);
        self.mark_unwanted();
        self.begin_overdue_retries();
        self.end_retries(true);
    }

    /// Members process messages until none of them gets any.
    fn work(&mut self, ids: &[MemberId]) {
        for _ in 0..1000 {
            ids.iter().for_each(|id| self.wait(*id));
            if ids.iter().all(|id| self.members[id].unacknowledged.is_empty()) {
                return;
            }
            for id in ids {
                while !self.members[id].unacknowledged.is_empty() {
                    self.finish(*id, 0);
                }
            }
        }
        panic!("messages come again and again");
    }

    /// The members process all that they can get. Then the group is done with everything.
    fn settle(&mut self) {
        self.let_time_pass();
        let ids: Vec<_> = self.members.keys().copied().collect();
        self.work(&ids);
        self.store();
        for (messages, committed) in self.queues.iter().zip(&self.committed) {
            assert!(ids.is_empty() || *committed == messages.len() as u64, "{committed}");
        }
    }

    /// Another member that wants everything gets all that is left. The others do nothing any more.
    fn drain(&mut self) {
        self.let_time_pass();
        let last = self.join(2, ConsumeOrder::Concurrent, false);
        for id in self.members.keys().copied().filter(|id| *id != last).collect::<Vec<_>>() {
            // Orderly listeners have no time limit, and equal members keep their queues.
            if self.members[&id].is_listener || self.members[&id].wish == 2 {
                self.leave(id);
            }
        }
        self.work(&[last]);
        self.store();
        for (messages, committed) in self.queues.iter().zip(&self.committed) {
            assert_eq!(*committed, messages.len() as u64, "the group is done");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, ..ProptestConfig::default() })]

    #[test]
    fn every_message_comes_to_a_member_that_wants_it(
        steps in vec((0..18_u8, any::<u8>(), any::<u8>()), 1..200),
        settles in any::<bool>(),
        is_ranked in any::<bool>(),
    ) {
        let mut world = World::new(is_ranked);
        for (step, one, other) in steps {
            let one = usize::from(one);
            let other = usize::from(other);
            let member = world.members.keys().nth(one % world.members.len().max(1)).copied();
            match (step, member) {
                (0, _) if world.members.len() < 4 => {
                    let order = [ConsumeOrder::Concurrent, ConsumeOrder::Orderly][other % 2];
                    world.join_limited(one % 3, order, other % 3 == 0, one % 4 == 0);
                }
                (1 | 2, _) => {
                    let tag = other % 3;
                    world.queues[one % 2].push(Message { tag, ..Message::default() });
                    world.mark_unwanted();
                }
                (3, _) => {
                    world.now += Duration::from_secs(one as u64 / 8);
                    world.mark_unwanted();
                }
                (4, _) => world.store(),
                (5, _) => world.begin_overdue_retries(),
                // Killed: what was not stored happens again.
                (6, _) if one % 8 == 0 => world.begin(),
                (6, _) => world.end_retries(one % 2 == 0),
                (7, Some(id)) if one % 3 == 0 => world.leave(id),
                (8, Some(id)) => {
                    world.begin_read(id);
                }
                (9, Some(id)) => world.wait(id),
                (10, Some(id)) if other % 8 == 0 => world.fail_read(id),
                (10 | 11, Some(id)) => {
                    world.end_read(id, 1 + other % 4);
                }
                (12, Some(id)) => world.finish(id, other),
                (13, Some(id)) => world.fail(id, other),
                (16, Some(id)) => world.extend(id, other),
                (17, Some(id)) => world.end_poll(id),
                (14 | 15, _) if one % 4 == 0 => {
                    world.set_offset(one / 4 % 2, other, step == 14);
                }
                _ => {}
            }
            world.check_sleeping_members();
        }
        if settles {
            world.settle();
        }
        world.drain();
    }
}
