//! How far a group has consumed one queue: which messages are unacknowledged, which ones wait, and
//! which come next.
//!
//! 1. No member has read the messages from `next` on. Each message before that is unacknowledged,
//!    waits for a member, or is done.
//! 2. Waiting messages are delivered before new ones. A message waits if its visibility timeout has
//!    ended, if its member left, if the members that read it do not want it, or if its key is full.
//! 3. The offset of the group is that of its first message that is not done.
//! 4. Whatever is done is stored at once where it survives the process ([`LivePosition`]). So are
//!    the running messages, the failed attempts in an orderly queue, and the [`History`].
//! 5. Any number of messages can wait. Each takes a few bits, or a few bytes if its key is full.

mod attempts;
mod blocked;
mod kept;
mod passed;
mod pending_retries;
mod prefetched;
mod skipped;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::thread::ThreadId;
use std::time::Instant;

pub(crate) use self::attempts::Attempts;
use self::blocked::Blocked;
use self::passed::Expiries;
pub(crate) use self::skipped::Skipped;
use self::skipped::SkippedRuns;
use self::waiting::Waiting;
use super::by_offset::ByOffset;
use super::history::{Cause, Crashes, History};
use super::isolation::Admission;
use super::keys::KeyPlace;
use crate::collections::{OrderedMap, OrderedSet, b_tree_of};
use crate::job_types::jobs::JobError;
use crate::state::OffsetSet;
use crate::state::consumer_offsets::DeliveryState;
use crate::state::{Counts, LivePosition, PendingRetry, Slot};

/// A member of a group, in the order of joining.
pub(in crate::delivery::group) type MemberId = u64;
/// What a member wants from a topic, as a number. Members with equal filters have the same one.
pub(in crate::delivery::group) type InterestId = usize;

/// How far a group has come with a queue.
#[derive(Debug, Default)]
pub(in crate::delivery::group) struct Position {
    next: u64,
    unacknowledged: ByOffset<Unacknowledged>,
    waiting: Waiting,
    blocked: OrderedMap<InterestId, Blocked>,
    expiries: Expiries,
    expired: SkippedRuns,
    deleted: SkippedRuns,
    /// The failed attempts of messages in an orderly queue, by their last queue offsets. A message
    /// that was only snoozed has 0.
    attempts: BTreeMap<u64, i32>,
    /// Why they have failed, by their first queue offsets. This is not saved.
    errors: BTreeMap<u64, Vec<JobError>>,
    history: History,
    /// For a group with a rate: times in milliseconds since 1970, each with a number of deliveries.
    recent: Vec<(u64, i32)>,
    /// The queue offset at which the group began, or that the program set. All messages before it
    /// count as done.
    stored: u64,
    /// Grows whenever messages are taken from their members. So two deliveries of a message have
    /// different epochs.
    epoch: u32,
    /// By how much it has grown since the last [`Position::seek`].
    epochs_since_seek: u32,
    /// The messages whose retry or dead letter is being appended.
    pending_retries: Vec<PendingRetry>,
    /// Those of them whose member has left meanwhile, each with the epoch of its delivery.
    abandoned: Vec<(Range<u64>, u32)>,
    /// When each postponed message can be delivered again, and where it begins and ends.
    postponed: BTreeSet<(Instant, u64, u64)>,
    /// No unacknowledged message is overdue before this time.
    overdue_from: Option<Instant>,
    /// `None` if the store does not keep the offsets of the group.
    live: Option<LivePosition>,
}

#[derive(Debug)]
struct Unacknowledged {
    end: u64,
    lease: DeliveryLease,
    epoch: u32,
    /// Whether the message is being appended to the retry topic. Then it cannot be acknowledged.
    is_retry_pending: bool,
    /// Whether the message, or a later one, was delivered before.
    is_old: bool,
    /// Whether it counts as done, although its attempt continues.
    is_deleted: bool,
    /// Where the [`LivePosition`] has this delivery.
    slot: Option<Slot>,
}

impl Unacknowledged {
    /// Whether a member that got the message in an epoch can acknowledge it.
    fn is_of(&self, member: MemberId, epoch: u32) -> bool {
        self.lease.member == member && self.epoch == epoch && !self.is_retry_pending
    }

    fn is_due(&self, now: Instant) -> bool {
        !self.is_retry_pending && self.lease.due.is_some_and(|due| due <= now)
    }
}

/// Which member holds an unacknowledged message, and until when.
#[derive(Debug, Clone)]
pub(in crate::delivery::group) struct DeliveryLease {
    pub(in crate::delivery::group) member: MemberId,
    pub(in crate::delivery::group) thread: ThreadId,
    pub(in crate::delivery::group) since: Instant,
    pub(in crate::delivery::group) due: Option<Instant>,
    /// Whether it lacks `due` only while the message is being worked on.
    pub(super) is_kept: bool,
    /// Whether `auto_extend` moves `due` ahead.
    pub(super) is_renewed: bool,
    /// Whether a listener has the message. An overdue message of a listener goes to the retry
    /// topic.
    pub(in crate::delivery::group) is_listener: bool,
    /// Counts the messages of a member with [`crate::delivery::group::rules::limits::Limits`].
    #[expect(dead_code, reason = "the number of its clones counts")]
    pub(in crate::delivery::group) in_flight: Option<Arc<()>>,
    /// `None` if the member does not count crashes.
    pub(in crate::delivery::group) admission: Option<Arc<Admission>>,
    /// `None` unless the key of the message has a limit.
    pub(super) place: Option<Arc<KeyPlace>>,
    /// Whether the consumer may not have returned the message from a poll.
    pub(super) is_prefetched: bool,
    /// False while the program says that work on the message has not started.
    pub(in crate::delivery::group) is_started: bool,
    /// Whether the program has stopped the member, so that a kill is excused.
    pub(super) is_stopping: bool,
}

impl DeliveryLease {
    /// Until when the job may run. `None` if it may run for as long as its process does.
    fn limit(&self) -> Option<Instant> {
        self.due.filter(|_| !self.is_renewed)
    }

    fn counts_crashes(&self) -> bool {
        self.admission.is_some() && !self.is_prefetched && self.is_started
    }
}

/// What happened to a message before it was delivered now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::delivery::group) struct PriorAttempts {
    /// How often it failed in an orderly queue.
    pub(in crate::delivery::group) failed_attempts: i32,
    /// `None` for a first delivery.
    pub(in crate::delivery::group) crashes: Option<Crashes>,
    pub(in crate::delivery::group) epoch: u32,
}

/// The state of a message of a queue in one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageState {
    Ready,
    Running,
    Done,
}

/// The result of one read of a queue.
#[derive(Debug)]
pub(in crate::delivery::group) struct Read {
    pub(in crate::delivery::group) epoch: u32,
    /// The queue offsets that the read has examined.
    pub(in crate::delivery::group) range: Range<u64>,
    /// The queue offsets of each message that was found, and whether the reader may have it. If
    /// not, the message waits for another member.
    pub(in crate::delivery::group) found: Vec<(Range<u64>, bool)>,
}

impl Position {
    pub(in crate::delivery::group) fn new(next: u64) -> Self {
        Self { next, stored: next, ..Self::default() }
    }

    /// Resumes where an earlier member stopped.
    pub(in crate::delivery::group) fn resume(
        next: u64,
        delivery_state: &DeliveryState,
        live: Option<LivePosition>,
    ) -> Self {
        let attempts =
            b_tree_of(delivery_state.attempts.iter().copied().filter(|(_, count)| *count >= 0));
        let mut position = Self { live, attempts, ..Self::new(next) };
        position.next = next.max(delivery_state.done.end());
        position.waiting =
            Waiting::new(OffsetSet::from(next..position.next).difference(&delivery_state.done));
        let is_open = |(offset, _): &(u64, i32)| position.state(*offset) == MessageState::Ready;
        let crashes = delivery_state.crashes.iter().copied().filter(is_open);
        position.history = History::resume(delivery_state, crashes);
        position.recent.clone_from(&delivery_state.recent);
        position.expired = SkippedRuns(delivery_state.expired.clone());
        position.deleted = SkippedRuns(delivery_state.deleted.clone());
        position.save();
        position
    }

    /// The state to save for the messages from the offset of the group on.
    pub(in crate::delivery::group) fn delivery_state(&self) -> DeliveryState {
        let mut taken = self.history.taken().union(&self.running().collect());
        taken.remove(0..self.committed());
        DeliveryState {
            done: self.done_set(),
            taken,
            attempts: self.open_attempts(),
            crashes: self.crashes(),
            recent: self.recent.clone(),
            expired: self.expired.0.clone(),
            deleted: self.deleted.0.clone(),
            delivered: self.history.delivered,
        }
    }

    fn crashes(&self) -> Vec<(u64, i32)> {
        let counted =
            self.unacknowledged.iter().filter(|(_, message)| message.lease.counts_crashes());
        self.history.to_save(counted.map(|(offset, message)| (offset, message.lease.is_stopping)))
    }

    /// Stores the crashes, and which messages are running, where they survive the process. The end
    /// of a message needs no such call.
    fn save_crashes(&mut self) {
        let crashes = self.crashes();
        if let Some(live) = &mut self.live {
            live.store_counts(Counts::Crashes, &crashes);
        }
    }

    pub(in crate::delivery::group) fn history(&self) -> &History {
        &self.history
    }

    pub(super) fn recent(&self) -> &[(u64, i32)] {
        &self.recent
    }

    pub(super) fn save_recent(&mut self, recent: Vec<(u64, i32)>) {
        if let Some(live) = &mut self.live {
            live.store_counts(Counts::Recent, &recent);
        }
        self.recent = recent;
    }

    /// From now on, changes survive the process.
    pub(in crate::delivery::group) fn attach(&mut self, live: Option<LivePosition>) {
        self.live = live;
        self.save();
    }

    /// The state of the message that begins at a queue offset.
    pub(in crate::delivery::group) fn state(&self, offset: u64) -> MessageState {
        if self.unacknowledged.get(offset).is_some() {
            MessageState::Running
        } else if offset >= self.next || self.waiting.all().contains(offset) {
            MessageState::Ready
        } else {
            MessageState::Done
        }
    }

    /// The unacknowledged messages.
    pub(in crate::delivery::group) fn running(&self) -> impl Iterator<Item = Range<u64>> {
        self.unacknowledged.iter().map(|(start, message)| start..message.end)
    }

    /// Whether a message was first delivered before a time, or before its present delivery, and
    /// nothing is ending it. A copy of an inner batch would be several messages.
    pub(in crate::delivery::group) fn can_move(&self, offset: u64, before: Instant) -> bool {
        self.unacknowledged.get(offset).is_some_and(
            |Unacknowledged { end, lease, is_retry_pending, is_old, is_deleted, .. }| {
                let has_lasted = *is_old || lease.since <= before;
                let is_ending = *is_retry_pending || *is_deleted;
                *end == offset + 1 && !is_ending && !lease.is_prefetched && has_lasted
            },
        )
    }

    /// Marks a running message as done, because its holder gets a copy of it. Also returns the
    /// epoch of its delivery.
    pub(super) fn hand_over(&mut self, offset: u64) -> Option<(u32, DeliveryLease, Crashes)> {
        let message = self.unacknowledged.remove(offset)?;
        let crashes = self.history.claim(offset);
        self.save_done(offset..message.end);
        self.free_slot(message.slot);
        Some((message.epoch, message.lease, crashes))
    }

    /// Gives the copy of a ready message the crashes of its original.
    pub(in crate::delivery::group) fn inherit(&mut self, offset: u64, crashes: Crashes) {
        if self.state(offset) != MessageState::Done {
            self.history.inherit(offset, crashes);
            self.save_crashes();
        }
    }

    /// Puts the new message at a queue offset under a lease. Returns the epoch.
    pub(in crate::delivery::group) fn take_over(
        &mut self,
        offset: u64,
        lease: DeliveryLease,
        crashes: Crashes,
    ) -> u32 {
        let offsets = offset..offset + 1;
        self.read_to(offsets.end);
        self.waiting.remove(offsets.clone());
        self.history.inherit(offset, crashes);
        self.hold(&offsets, lease.clone());
        self.save_delivery(&lease);
        self.epoch
    }

    /// Marks the messages in a range as done, except those that a member has. Returns how many
    /// were ready.
    pub(in crate::delivery::group) fn skip(&mut self, offsets: Range<u64>) -> u64 {
        self.read_to(offsets.end);
        let skipped = self.waiting.all().runs_in(offsets).collect();
        self.skip_waiting(&skipped);
        skipped.len()
    }

    /// Lets the messages up to a queue offset wait, as far as no member has read them.
    fn read_to(&mut self, end: u64) {
        if end > self.next {
            self.waiting.add(self.next..end);
            self.next = end;
        }
    }

    fn open_attempts(&self) -> Vec<(u64, i32)> {
        self.attempts.range(self.committed()..).map(|(last, count)| (*last, *count)).collect()
    }

    /// Stores the failed attempts where they survive the process. The end of a message needs no
    /// such call, because the count of a message that is done has no effect.
    fn save_attempts(&mut self) {
        let attempts = self.open_attempts();
        if let Some(live) = &mut self.live {
            live.store_counts(Counts::Attempts, &attempts);
        }
    }

    /// How often a message has failed.
    fn attempts_of(&self, offsets: &Range<u64>) -> i32 {
        self.attempts.get(&last_of(offsets.end)).copied().unwrap_or(0)
    }

    /// The messages after [`Position::committed`] that are done, too.
    pub(in crate::delivery::group) fn done(&self) -> Vec<(u64, u64)> {
        self.done_set().runs().map(|run| (run.start, run.end)).collect()
    }

    fn done_set(&self) -> OffsetSet {
        let read = OffsetSet::from(self.committed()..self.next);
        let open = self.unacknowledged.iter().filter(|(_, message)| !message.is_deleted);
        let open = open.map(|(start, message)| start..message.end).collect();
        read.difference(&open).difference(self.waiting.all())
    }

    /// Stores the offset of the group where it survives the process.
    pub(in crate::delivery::group) fn save(&self) {
        if let Some(live) = &self.live {
            live.store(self.committed());
        }
    }

    /// Shows other processes who consumes the queue.
    pub(super) fn save_processes(&self, processes: &OrderedSet<u32>) {
        if let Some(live) = &self.live {
            live.store_processes(processes);
        }
    }

    /// Stores that messages are done.
    fn save_done(&mut self, messages: Range<u64>) {
        if !self.attempts.is_empty() {
            self.attempts.extract_if(messages.clone(), |_, _| true).for_each(drop);
        }
        self.history.forget(messages.clone());
        let next = self.committed();
        let Some(live) = &mut self.live else { return };
        live.store(next);
        if messages.start >= next {
            live.store_done(next, messages.clone());
        }
        live.free_released(messages);
    }

    /// Stores that a member no longer has a message, and that it needs no redelivery.
    #[inline]
    fn free_slot(&mut self, slot: Option<Slot>) {
        if let Some((live, slot)) = self.live.as_mut().zip(slot) {
            live.free(slot);
        }
    }

    /// The offset of the first message that is not done.
    pub(in crate::delivery::group) fn committed(&self) -> u64 {
        // The program can store an offset that is after unacknowledged messages.
        let mut unacknowledged = self.unacknowledged.iter();
        let unacknowledged = unacknowledged.find(|(_, it)| it.end > self.stored && !it.is_deleted);
        let unacknowledged = unacknowledged.map(|(offset, _)| offset);
        let waiting = self.waiting.all().first();
        debug_assert!(self.stored <= self.next, "messages are done that no member has read");
        [unacknowledged, waiting].into_iter().flatten().fold(self.next, u64::min).max(self.stored)
    }

    pub(super) fn first_unread(&self) -> u64 {
        self.next
    }

    pub(in crate::delivery::group) fn epoch(&self) -> u32 {
        self.epoch
    }

    /// Whether there was no seek since an epoch.
    fn is_after_seek(&self, epoch: u32) -> bool {
        self.epoch.wrapping_sub(epoch) <= self.epochs_since_seek
    }

    pub(in crate::delivery::group) fn in_flight(&self) -> usize {
        self.unacknowledged.len()
    }

    pub(super) fn has_unacknowledged(&self) -> bool {
        self.unacknowledged.len() > 0
    }

    /// How many more unacknowledged messages a member can have.
    pub(in crate::delivery::group) fn room(&self, member: MemberId, max: usize) -> usize {
        if self.unacknowledged.len() < max {
            return max - self.unacknowledged.len();
        }
        let held = self.unacknowledged.values().filter(|message| message.lease.member == member);
        max.saturating_sub(held.count())
    }

    /// The queue offsets that a member with this interest may read next. None of them is running.
    pub(in crate::delivery::group) fn free(&mut self, interest: InterestId) -> Range<u64> {
        if self.waiting.all().is_empty() {
            return self.next..u64::MAX;
        }
        let first = self.waiting.unread_by(interest).runs().next();
        let first = first.unwrap_or(self.next..self.next);
        if first.end >= self.next {
            return first.start..u64::MAX;
        }
        // One read takes many short runs, and ignores the messages between them.
        first.start..self.unacknowledged.first_from(first.end).unwrap_or(self.next)
    }

    /// Records the result of a read. Returns `None` for each message that the member does not get.
    /// `interests` are those of all members. Messages that none of them wants are done.
    pub(in crate::delivery::group) fn take(
        &mut self,
        read: &Read,
        lease: &DeliveryLease,
        interest: InterestId,
        interests: &[InterestId],
    ) -> Vec<Option<PriorAttempts>> {
        if !self.is_after_seek(read.epoch) {
            return vec![None; read.found.len()];
        }
        let taken = self.hold_found(read, lease, interest, interests);
        if taken.iter().any(Option::is_some) {
            self.save_delivery(lease);
        }
        taken
    }

    /// Stores that a member got messages, where it survives the process.
    fn save_delivery(&mut self, lease: &DeliveryLease) {
        if let Some(live) = &mut self.live {
            live.store_delivered(self.history.delivered);
        }
        if lease.counts_crashes() {
            self.save_crashes();
        }
    }

    fn hold_found(
        &mut self,
        read: &Read,
        lease: &DeliveryLease,
        interest: InterestId,
        interests: &[InterestId],
    ) -> Vec<Option<PriorAttempts>> {
        let is_plain = self.waiting.all().is_empty()
            && self.attempts.is_empty()
            && read.range.start == self.next
            && interests.len() <= 1
            && read.found.iter().all(|(_, is_mine)| *is_mine);
        if is_plain {
            self.next = read.range.end;
            let take = |(offsets, _): &(Range<u64>, bool)| {
                self.hold(offsets, lease.clone());
                Some(PriorAttempts {
                    failed_attempts: 0,
                    crashes: self.history.deliver(offsets),
                    epoch: self.epoch,
                })
            };
            let taken = read.found.iter().map(take).collect();
            self.save_skipped(read);
            return taken;
        }
        self.read_to(read.range.end);
        let take = |(offsets, is_mine): &(Range<u64>, bool)| {
            if !self.waiting.is_for(offsets, interest) {
                return None;
            }
            if *is_mine {
                self.waiting.remove(offsets.clone());
                self.hold(offsets, lease.clone());
                let crashes = self.history.deliver(offsets);
                return Some(PriorAttempts {
                    failed_attempts: self.attempts_of(offsets),
                    crashes,
                    epoch: self.epoch,
                });
            }
            self.waiting.keep(offsets.clone(), interest);
            None
        };
        let taken = read.found.iter().map(take).collect();
        let unwanted = self.waiting.pass(read.range.clone(), interest, interests);
        self.skip_waiting(&unwanted);
        if !self.attempts.is_empty() {
            // Messages that failed can be skipped later, or removed by retention.
            self.attempts = self.attempts.split_off(&self.committed());
        }
        if self.history.has_marks() {
            self.history.forget(0..self.committed());
        }
        taken
    }

    /// Stores that the messages are done which a read has examined and not found.
    fn save_skipped(&mut self, read: &Read) {
        let mut from = read.range.start;
        for (offsets, _) in &read.found {
            if from < offsets.start {
                self.save_done(from..offsets.start);
            }
            from = offsets.end;
        }
        if from < read.range.end {
            self.save_done(from..read.range.end);
        }
    }

    /// Gives a message to a member that got it from an earlier writer of the store.
    /// `failed_attempts` is how often it failed before that. `None` if the message is done, or if
    /// another member has it. `lease` gets the crashes of the message.
    pub(in crate::delivery::group) fn claim(
        &mut self,
        offsets: &Range<u64>,
        lease: impl FnOnce(Crashes) -> DeliveryLease,
        interest: InterestId,
        failed_attempts: i32,
    ) -> Option<()> {
        self.read_to(offsets.end);
        if !self.waiting.is_for(offsets, interest) {
            return None;
        }
        self.waiting.remove(offsets.clone());
        let lease = lease(self.history.claim(offsets.start));
        self.hold(offsets, lease.clone());
        self.save_delivery(&lease);
        if failed_attempts > self.attempts_of(offsets) {
            self.attempts.insert(last_of(offsets.end), failed_attempts);
            self.save_attempts();
        }
        Some(())
    }

    fn hold(&mut self, offsets: &Range<u64>, lease: DeliveryLease) {
        if let Some(due) = lease.due {
            self.overdue_from = Some(self.overdue_from.map_or(due, |first| first.min(due)));
        }
        let running = (!lease.is_prefetched).then_some((lease.since, lease.limit()));
        let message = Unacknowledged {
            end: offsets.end,
            epoch: self.epoch,
            is_retry_pending: false,
            is_deleted: false,
            is_old: offsets.start < self.history.delivered,
            slot: self.live.as_mut().and_then(|live| live.hold(offsets, running)),
            lease,
        };
        self.history.delivered = self.history.delivered.max(offsets.end);
        if let Some(replaced) = self.unacknowledged.insert(offsets.start, message) {
            self.free_slot(replaced.slot);
        }
    }

    /// Marks a message as done. Returns false if the member does not hold it.
    pub(in crate::delivery::group) fn finish(
        &mut self,
        member: MemberId,
        offset: u64,
        epoch: u32,
    ) -> bool {
        let before = if cfg!(debug_assertions) { self.committed() } else { 0 };
        let is_held = |message: &Unacknowledged| message.is_of(member, epoch);
        let Some(message) = self.unacknowledged.remove_if(offset, is_held) else { return false };
        debug_assert!(before <= self.committed(), "a group goes back by itself");
        self.save_done(offset..message.end);
        self.free_slot(message.slot);
        true
    }

    /// Releases a message for redelivery, if the member holds it.
    pub(in crate::delivery::group) fn give_back(
        &mut self,
        member: MemberId,
        offset: u64,
        epoch: u32,
    ) {
        if self.holds(member, offset, epoch) {
            self.wait([offset], Cause::Release);
        }
    }

    /// Whether a member can acknowledge a message.
    pub(in crate::delivery::group) fn holds(
        &self,
        member: MemberId,
        offset: u64,
        epoch: u32,
    ) -> bool {
        self.unacknowledged.get(offset).is_some_and(|message| message.is_of(member, epoch))
    }

    /// Extends the visibility timeout of a message until `due`, unless it has none. Returns false
    /// if the member does not hold it.
    pub(in crate::delivery::group) fn extend(
        &mut self,
        member: MemberId,
        offset: u64,
        epoch: u32,
        due: Option<Instant>,
    ) -> bool {
        let is_held = self.holds(member, offset, epoch);
        let message = if is_held { self.unacknowledged.get_mut(offset) } else { None };
        if let Some(message) = message.filter(|message| message.lease.due.is_some()) {
            message.lease.due = due;
            if let Some((live, slot)) = self.live.as_mut().zip(message.slot) {
                live.store_lease(slot, message.lease.since, message.lease.limit());
            }
            message.lease.admission.iter().for_each(|admission| admission.extend(due));
            self.overdue_from = [self.overdue_from, due].into_iter().flatten().min();
        }
        is_held
    }

    /// Extends the visibility timeouts of a member that end before `due`.
    pub(super) fn extend_all(&mut self, member: MemberId, due: Option<Instant>) {
        let is_short = |it: &Unacknowledged| it.lease.member == member && it.lease.due < due;
        let short = self.unacknowledged.iter().filter(|(_, message)| is_short(message));
        for (offset, epoch) in short.map(|(at, it)| (at, it.epoch)).collect::<Vec<_>>() {
            self.extend(member, offset, epoch, due);
        }
    }

    /// Releases the member's unacknowledged messages from this offset on, for redelivery in their
    /// order. `failed` has the offsets of those with one more failed attempt, each with its count
    /// at its delivery. An earlier leader can have counted this attempt already.
    pub(in crate::delivery::group) fn fail(
        &mut self,
        member: MemberId,
        from: u64,
        failed: &[(u64, i32)],
    ) {
        let is_behind = |offset, message: &Unacknowledged| {
            message.lease.member == member && offset >= from && !message.is_retry_pending
        };
        let mut has_failed = false;
        for (offset, before) in failed {
            if let Some(message) = self
                .unacknowledged
                .get(*offset)
                .filter(|it| is_behind(*offset, it) && !it.is_deleted)
            {
                let count = self.attempts.entry(last_of(message.end)).or_default();
                *count = count.saturating_add(i32::from(*count <= *before));
                has_failed = true;
            }
        }
        self.wait_where(Cause::Release, is_behind);
        if has_failed {
            self.save_attempts();
        }
    }

    /// Releases all unacknowledged messages of a member for redelivery.
    pub(in crate::delivery::group) fn leave(&mut self, member: MemberId, cause: Cause) {
        self.wait_where(cause, |_, message| message.lease.member == member);
    }

    fn wait_where(&mut self, cause: Cause, which: impl Fn(u64, &Unacknowledged) -> bool) {
        let chosen = self.unacknowledged.iter().filter(|(offset, message)| which(*offset, message));
        self.wait(chosen.map(|(offset, _)| offset).collect::<Vec<_>>(), cause);
    }

    /// Lets unacknowledged messages wait, so that they are redelivered in the order of the queue.
    fn wait(&mut self, offsets: impl IntoIterator<Item = u64>, cause: Cause) {
        let mut counts_crashes = false;
        self.epoch = self.epoch.wrapping_add(1);
        self.epochs_since_seek = self.epochs_since_seek.saturating_add(1);
        for offset in offsets {
            let Some(message) = self.unacknowledged.remove(offset) else { continue };
            if message.end <= self.stored || message.is_deleted {
                self.free_slot(message.slot);
                continue;
            }
            if let Some((live, slot)) = self.live.as_mut().zip(message.slot) {
                live.release(slot);
            }
            let offsets = offset..message.end;
            if message.is_retry_pending {
                self.abandoned.push((offsets.clone(), message.epoch));
            }
            self.waiting.add(offsets.clone());
            let is_counted = message.lease.counts_crashes();
            let cause = if is_counted { cause } else { Cause::Release };
            self.history.take_back(offsets, cause, message.lease.is_stopping);
            counts_crashes |= is_counted;
        }
        if counts_crashes {
            self.save_crashes();
        }
    }

    /// Releases messages for redelivery whose visibility timeout has ended, except those of
    /// listeners, and those that were postponed until now. Returns whether there may have been any.
    pub(super) fn expire(&mut self, now: Instant) -> bool {
        if self.next_expiry().is_some_and(|next| next <= now) {
            self.reconsider_expired(now);
        }
        let has_resumed = !self.postponed.is_empty() && self.resume_postponed(now);
        if self.overdue_from.is_none_or(|first| first > now) {
            return has_resumed;
        }
        let is_overdue =
            |_, message: &Unacknowledged| !message.lease.is_listener && message.is_due(now);
        self.wait_where(Cause::Timeout, is_overdue);
        self.find_next_due();
        true
    }

    fn find_next_due(&mut self) {
        let waited_for = self.unacknowledged.values().filter(|message| !message.is_retry_pending);
        self.overdue_from = waited_for.filter_map(|message| message.lease.due).min();
    }

    /// When the next unacknowledged message will be overdue. Some may be overdue already, because
    /// their listener has not sent them back yet.
    pub(in crate::delivery::group) fn next_due(&self, now: Instant) -> Option<Instant> {
        if self.overdue_from.is_none_or(|first| first > now) {
            return if self.has_unacknowledged() { self.overdue_from } else { None };
        }
        let due = self.unacknowledged.values().filter_map(|message| message.lease.due);
        due.filter(|due| *due > now).min()
    }

    /// When each unacknowledged message of a member is overdue. `None` without a time limit. Kept
    /// leases are left out, so that one long job does not hold up the queues of its member.
    pub(super) fn dues_of(&self, member: MemberId) -> impl Iterator<Item = Option<Instant>> {
        let leases = self.unacknowledged.values().map(|message| &message.lease);
        leases.filter(move |lease| lease.member == member && !lease.is_kept).map(|lease| lease.due)
    }

    /// Whether a listener has unacknowledged messages, on other threads than these.
    pub(in crate::delivery::group) fn is_listened_to(&self, except: &[ThreadId]) -> bool {
        let mut held = self.unacknowledged.values().map(|message| &message.lease);
        held.any(|lease| lease.is_listener && !except.contains(&lease.thread))
    }

    /// Continues at a queue offset. After this, no member holds a message.
    pub(in crate::delivery::group) fn seek(&mut self, next: u64) {
        let mut live = self.live.take();
        if let Some(live) = &mut live {
            live.set(next);
        }
        *self = Self { epoch: self.epoch.wrapping_add(1), live, ..Self::new(next) };
    }

    /// Sets the queue offset that the program has stored. If it is before the offset of the group,
    /// the group goes back to it. Otherwise members keep their messages. Forgets all failed
    /// attempts.
    pub(in crate::delivery::group) fn store(&mut self, offset: u64) {
        if offset < self.committed() {
            self.seek(offset);
            return;
        }
        if !std::mem::take(&mut self.attempts).is_empty() {
            self.save_attempts();
        }
        self.stored = offset;
        self.next = self.next.max(offset);
        self.waiting.remove(0..offset);
        self.save_done(0..offset);
    }
}

/// The last queue offset of a message or an inner batch that ends before `end`.
fn last_of(end: u64) -> u64 {
    end.saturating_sub(1)
}
