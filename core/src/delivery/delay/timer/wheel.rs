//! The waiting messages of the timer, in the files of RocketMQ.
//!
//! 1. Each message of the timer's queue gets a unit in the slot of its second, in the order of the
//!    queue. If that second has passed, the unit goes to the slot that is delivered next.
//! 2. When a second begins, its slot is loaded: 16 bytes for each message. They are delivered one
//!    after the other, each at its time. New units of this second join them.
//! 3. After its second, a slot is emptied. So the wheel has only messages that wait.
//! 4. A message that is due in more than two days waits in an earlier slot, and is appended again
//!    from there, as RocketMQ does it.
//! 5. Slots follow the wall clock. If the clock is set, a message with a delay is appended again
//!    for the slot in which its delay ends.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashSet};
use std::time::Duration;

use super::check::{Check, Done, Notes};
use super::deliveries::Deliveries;
use super::files::{RING_SLOTS, TimerFiles, TimerUnit, flag};
use super::times::{Age, Times};
use crate::delivery::delay::append::{append_again, redeliver};
use crate::delivery::delay::query::{DelayedList, Wanted};
use crate::delivery::delay::{ScheduleCounts, ScheduleParts, can_be_cured};
use crate::files::clock::SetBack;
use crate::files::codec::RecordView;
use crate::files::codec::java_hash;
use crate::files::codec::properties::{
    PROPERTY_CANCELS, PROPERTY_DELIVER_MS, PROPERTY_DUE, PROPERTY_REAL_QUEUE_ID,
    PROPERTY_REAL_TOPIC, PROPERTY_ROLLED, PROPERTY_SENDER, PROPERTY_UNIQUE_KEY, with_numbers,
};
use crate::files::mapped::MappedFileQueue;
use crate::indexes::consume_queue::{ConsumeQueue, Unit};
use crate::log::commit_log::{MessageView, find_at, read_at};
use crate::log::writer::Writer;
use crate::options::delay_levels::{TIMER_PRECISION_MS, has_own_delay, timer_interval};
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::names::TIMER_TOPIC;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// A message that is due later waits in an earlier slot.
const ROLL_MS: i64 = 172_800_000;
/// How far ahead to look for the next slot with messages. The thread looks again after this time.
const AHEAD_MS: i64 = 31_000;
/// The flag of the second of two records that cancel one message.
const SECOND_MARKER: i32 = 1;
/// The number of units that are read before the delay levels have their turn.
const UNITS_PER_TURN: usize = 4096;
/// The time to wait after the first failure. Each further failure doubles it.
const FIRST_PAUSE_MS: u64 = 1000;
pub(super) const MAX_PAUSE_MS: u64 = 60_000;

#[derive(Debug)]
pub(super) struct Wheel {
    pub(super) files: TimerFiles,
    /// The next queue offset to read.
    pub(super) next: u64,
    /// The first second that is not delivered completely.
    pub(super) read_ms: i64,
    /// No message waits in a later slot.
    pub(super) last_slot_ms: i64,
    /// The unit of the newest message.
    pub(super) newest: Option<TimerUnit>,
    pub(super) done: Done,
    /// Deliveries until `opened_ms`.
    pub(super) deliveries: Deliveries,
    pub(super) opened_ms: i64,
    /// The log of the store has all deliveries that `read_ms` does not report from here on.
    pub(super) store_end: u64,
    /// The messages of the slot at `read_ms`, by due time: physical offsets. `None` before its
    /// second begins.
    present: Option<BinaryHeap<Reverse<(i64, u64)>>>,
    /// Whether messages of the present slot were delivered or skipped.
    is_begun: bool,
    /// If the clock was set back: the slot up to which [`Self::follow_clock`] has looked.
    followed: Option<(SetBack, i64)>,
    /// The identities of cancelled messages that may still be in a slot, each with its due time and
    /// the record that cancelled it. A message that was appended after that waits.
    cancelled: BTreeMap<String, (i64, Age)>,
    /// The copies in the present slot, by time and identity: their physical offsets. Their older
    /// records may be there, too, if RocketMQ has made the copy.
    copies: BTreeMap<(i64, String), u64>,
    /// Records that were appended again, so that their log file can be removed.
    replaced: HashSet<u64>,
    /// The recurring message of which the next one was appended last.
    pub(super) continued: Option<u64>,
    /// How many messages wait for the topics that [`Self::count`] was asked for.
    counts_by_topic: BTreeMap<String, u64>,
    /// Whether there is something that the next opening should know.
    pub(super) has_moved: bool,
    pub(super) counts: ScheduleCounts,
    pause_ms: u64,
    retry_at_ms: u64,
}

impl Wheel {
    pub(super) fn new(files: TimerFiles, check: &Check) -> Self {
        Self {
            files,
            next: check.queue_offset,
            read_ms: check.read_ms,
            last_slot_ms: i64::MIN,
            newest: None,
            done: Done::default(),
            deliveries: Deliveries::default(),
            opened_ms: 0,
            store_end: 0,
            present: None,
            is_begun: false,
            followed: None,
            cancelled: BTreeMap::new(),
            copies: BTreeMap::new(),
            replaced: HashSet::new(),
            continued: None,
            counts_by_topic: BTreeMap::new(),
            has_moved: false,
            counts: ScheduleCounts::default(),
            pause_ms: 0,
            retry_at_ms: 0,
        }
    }

    /// Whether any message waits.
    pub(super) fn waits(&self) -> bool {
        self.last_slot_ms >= self.read_ms
    }

    /// Whether the next messages must be delivered before others are taken in. Otherwise these
    /// would get the slots in which the late ones wait.
    pub(super) fn is_far_behind(&self, now_ms: i64) -> bool {
        self.waits() && now_ms - self.read_ms > RING_SLOTS * TIMER_PRECISION_MS / 2
    }

    /// What the file `timercheck` should say now.
    pub(super) fn check(&self, boot_id: u64) -> Check {
        let (store_end, last_slot_ms) = (self.store_end, self.last_slot_ms);
        Check {
            read_ms: self.read_ms,
            synced: self.files.end(),
            queue_offset: self.next,
            notes: Notes::Cairnlog { store_end, last_slot_ms, boot_id },
        }
    }

    /// Adds units for new messages of the queue. Returns whether there are still more.
    pub(super) fn take_in(&mut self, parts: &ScheduleParts, queue: &ConsumeQueue) -> Result<bool> {
        let range = queue.range();
        self.next = self.next.clamp(range.start, range.end);
        if self.next == range.end {
            return Ok(false);
        }
        let now_ms = parts.clock.wall_ms();
        let mut units = queue.units(self.next..range.end);
        for unit in units.by_ref().take(UNITS_PER_TURN) {
            let unit = unit?;
            if let Some(message) = find_at(&parts.log, unit.physical_offset) {
                self.add(parts, &unit, &message.record(), now_ms)?;
            }
            self.next = unit.index + 1;
        }
        if units.next().is_none() {
            self.next = range.end;
        }
        self.files.write()?;
        self.has_moved = true;
        Ok(self.next < range.end)
    }

    fn add(
        &mut self,
        parts: &ScheduleParts,
        unit: &Unit,
        record: &RecordView<'_>,
        now_ms: i64,
    ) -> Result<()> {
        let Some(times) = Times::of(record) else { return Ok(()) };
        if self.done.has(unit.index, times.out_ms, &times.identity()) {
            return Ok(());
        }
        if let Ok(older) = u64::try_from(!record.prepared_transaction_offset())
            && find_at(&parts.log, older).is_some_and(|older| times.is_copy_of(&older.record()))
        {
            self.replaced.insert(older);
        }
        let written_ms = timer_interval(now_ms);
        let mut slot_ms = timer_interval(times.out_ms);
        let mut flags = flag::ALWAYS;
        let too_long_ms = slot_ms.saturating_sub(written_ms).saturating_sub(ROLL_MS);
        if too_long_ms >= 0 {
            flags |= flag::ROLLS;
            // The last wait should not be very short.
            slot_ms = written_ms + if too_long_ms < ROLL_MS / 3 { ROLL_MS / 2 } else { ROLL_MS };
        }
        if let Some(cancelled) = &times.cancels {
            flags |= flag::CANCELS;
            if record.flag() == SECOND_MARKER {
                flags |= flag::CANCELS_TOO;
            }
            self.cancelled.insert(cancelled.clone(), (times.last_slot_ms(record), times.age));
        }
        if times.cancels.is_none() && times.age.is_copy {
            flags |= flag::IS_COPY;
            if slot_ms <= self.read_ms {
                self.note_copy(&times);
            }
        }
        if has_own_delay(record) {
            flags |= flag::HAS_DELAY;
        }
        let unit = TimerUnit {
            flags,
            slot_ms: slot_ms.max(self.read_ms),
            written_ms,
            physical_offset: unit.physical_offset,
            size_bytes: unit.size_bytes,
            topic_hash: java_hash(&times.topic),
            due_ms: times.due_ms,
        };
        self.files.add(&unit)?;
        if times.cancels.is_some() {
            self.counts_by_topic.clear();
        } else if let Some(count) = self.counts_by_topic.get_mut(&*times.topic) {
            *count += 1;
        }
        self.newest = Some(unit);
        self.last_slot_ms = self.last_slot_ms.max(unit.slot_ms);
        if let Some(present) = self.present.as_mut().filter(|_| unit.slot_ms == self.read_ms)
            && flags & flag::CANCELS == 0
        {
            present.push(Reverse((load_ms(parts, &unit), unit.physical_offset)));
        }
        if let Some((_, followed_ms)) = &mut self.followed
            && set_by_ms(parts, &unit) < 0
        {
            *followed_ms = unit.slot_ms.min(*followed_ms);
        }
        Ok(())
    }

    /// The messages of a slot that wait: without those that were cancelled.
    fn waiting_in(&mut self, log: &MappedFileQueue, slot_ms: i64) -> Result<Vec<TimerUnit>> {
        let mut units = self.files.chain(slot_ms)?;
        let markers = units.iter().filter(|unit| unit.flags & flag::CANCELS != 0);
        self.note_cancelled(log, markers.map(|unit| unit.physical_offset));
        let copy = flag::IS_COPY;
        for copy in units.iter().filter(|unit| unit.flags & (copy | flag::CANCELS) == copy) {
            if let Some(message) = find_at(log, copy.physical_offset)
                && let Some(times) = Times::of(&message.record())
            {
                self.note_copy(&times);
            }
        }
        // Retention appends waiting messages again before it removes their files.
        units.retain(|unit| {
            unit.flags & flag::CANCELS == 0
                && unit.physical_offset >= log.min_offset()
                && !self.replaced.contains(&unit.physical_offset)
                && !self.deliveries.have(log, unit.physical_offset)
                && (self.cancelled.is_empty() && self.copies.is_empty()
                    || !self.is_cancelled_at(log, unit.physical_offset))
        });
        Ok(units)
    }

    /// Notes the messages that the records at these physical offsets cancel.
    pub(super) fn note_cancelled(
        &mut self,
        log: &MappedFileQueue,
        markers: impl Iterator<Item = u64>,
    ) {
        for marker in markers {
            if let Some(marker) = find_at(log, marker)
                && let Some(times) = Times::of(&marker.record())
                && let Some(cancelled) = times.cancels.clone()
            {
                let marker = (times.last_slot_ms(&marker.record()), times.age);
                let newest = self.cancelled.entry(cancelled).or_insert(marker);
                if newest.1.is_before(&marker.1) {
                    *newest = marker;
                }
            }
        }
    }

    fn is_cancelled_at(&self, log: &MappedFileQueue, offset: u64) -> bool {
        let message = find_at(log, offset);
        message.is_some_and(|message| {
            Times::of(&message.record()).is_some_and(|times| self.is_cancelled(&times))
        })
    }

    fn note_copy(&mut self, times: &Times<'_>) {
        let newest = self.copies.entry((times.out_ms, times.identity())).or_default();
        *newest = times.age.offset.max(*newest);
    }

    /// Whether a message was cancelled, or a copy of it has taken its place.
    fn is_cancelled(&self, times: &Times<'_>) -> bool {
        if times.key.is_some() && !self.copies.is_empty() {
            let copy = self.copies.get(&(times.out_ms, times.identity()));
            if copy.is_some_and(|copy| times.age.offset < *copy) {
                return true;
            }
        }
        times.key.is_some()
            && !self.cancelled.is_empty()
            && self
                .cancelled
                .get(&times.identity())
                .is_some_and(|(_, marker)| times.age.is_before(marker))
    }

    /// Delivers the next message if it is due. Returns how long there is nothing to do. `None` if
    /// no message waits.
    pub(super) fn deliver(
        &mut self,
        parts: &ScheduleParts,
        writer: &Writer,
    ) -> Result<Option<Duration>> {
        let now_ms = parts.clock.wall_ms();
        let paused = self.retry_at_ms.saturating_sub(parts.clock.monotonic_ms());
        if paused > 0 {
            return Ok(Some(Duration::from_millis(paused)));
        }
        let due = match self.present.as_ref().map(BinaryHeap::peek) {
            None => return self.begin_slot(parts, now_ms),
            Some(None) => {
                let left_ms = self.read_ms + TIMER_PRECISION_MS - now_ms;
                if left_ms > 0 {
                    return Ok(Some(wait(left_ms)));
                }
                self.end_slot(parts.log.published())?;
                return Ok(Some(Duration::ZERO));
            }
            Some(Some(Reverse(due))) => *due,
        };
        if due.0 > now_ms {
            return Ok(Some(wait(due.0 - now_ms)));
        }
        if let Err(error) = self.deliver_at(parts, writer, due.1) {
            if can_be_cured(&error) {
                if error.status() != Status::StoreClosed {
                    let what = "a message of the timer cannot be delivered yet";
                    tracing::warn!(%error, offset = due.1, "{what}");
                }
                self.pause_ms = (self.pause_ms * 2).clamp(FIRST_PAUSE_MS, MAX_PAUSE_MS);
                self.retry_at_ms = parts.clock.monotonic_ms().saturating_add(self.pause_ms);
                return Ok(Some(Duration::from_millis(self.pause_ms)));
            }
            tracing::error!(%error, offset = due.1, "a message of the timer is skipped");
            self.counts_by_topic.clear();
            self.counts.undeliverable += 1;
        }
        self.pause_ms = 0;
        self.is_begun = true;
        self.has_moved = true;
        self.present.as_mut().and_then(BinaryHeap::pop);
        Ok(Some(Duration::ZERO))
    }

    /// Delivers the message whose record waits at this physical offset, unless that is done.
    fn deliver_at(&mut self, parts: &ScheduleParts, writer: &Writer, offset: u64) -> Result<()> {
        if self.deliveries.records.remove(&offset) || self.replaced.contains(&offset) {
            return Ok(());
        }
        let message = read_at(&parts.log, PhysicalOffset::new(offset))?;
        let record = message.record();
        let Some(times) = Times::of(&record) else { return Ok(()) };
        let name = (times.out_ms, times.identity());
        if self.is_cancelled(&times) || self.deliveries.keys.remove(&name) {
            self.counts_by_topic.clear();
            return Ok(());
        }
        let set = has_own_delay(&record).then(|| parts.jumps.since(offset));
        let set_by_ms = set.map_or(0, |set| set.surely_by_ms);
        let still_waits =
            set.is_some_and(|set| times.due_ms.saturating_add(set_by_ms) > set.now_ms);
        if set_by_ms > 0 && still_waits || timer_interval(times.out_ms) > self.read_ms {
            append_rolled(writer, &message, set_by_ms)?;
            // After a kill, a record can have a second unit; see `renew_chain`. Its slot may come
            // before the copy is taken in.
            self.replaced.insert(offset);
        } else {
            self.continue_series(parts, writer, &message, &times)?;
            redeliver(writer, &message)?;
            self.counts.delivered += 1;
        }
        if let Some(count) = self.counts_by_topic.get_mut(&*times.topic) {
            *count -= 1;
        }
        Ok(())
    }

    /// Loads the next slot with messages if its second has begun. Returns how long there is nothing
    /// to do.
    fn begin_slot(&mut self, parts: &ScheduleParts, now_ms: i64) -> Result<Option<Duration>> {
        if !self.waits() {
            return Ok(None);
        }
        let next = self.next_slot(self.read_ms, now_ms + AHEAD_MS)?;
        self.told_until(parts.log.published());
        match next {
            Some(slot_ms) if slot_ms <= now_ms => {
                self.read_ms = slot_ms;
                let units = self.waiting_in(&parts.log, slot_ms)?;
                let present =
                    units.iter().map(|unit| Reverse((load_ms(parts, unit), unit.physical_offset)));
                self.present = Some(present.collect());
                Ok(Some(Duration::ZERO))
            }
            _ => {
                self.read_ms = self.read_ms.max(timer_interval(now_ms));
                Ok(Some(wait(next.map_or(AHEAD_MS, |slot_ms| slot_ms - now_ms))))
            }
        }
    }

    /// Empties the present slot, of which every message was delivered.
    fn end_slot(&mut self, store_end: u64) -> Result<()> {
        self.files.clear(self.read_ms)?;
        self.files.write()?;
        self.read_ms += TIMER_PRECISION_MS;
        self.told_until(store_end);
        self.present = None;
        self.is_begun = false;
        self.cancelled.retain(|_, (due_ms, _)| *due_ms >= self.read_ms);
        self.copies.clear();
        Ok(())
    }

    /// Notes that the files report all deliveries in the log before a physical offset. Call this
    /// only between two slots.
    fn told_until(&mut self, store_end: u64) {
        if self.read_ms > self.opened_ms {
            self.deliveries = Deliveries::default();
        }
        if self.deliveries.is_empty() {
            self.store_end = store_end;
        }
    }

    /// Whether the files still have messages that were delivered before the store was opened.
    pub(super) fn has_delivered(&self) -> Result<bool> {
        let end_ms = timer_interval(self.opened_ms) + TIMER_PRECISION_MS;
        Ok(!self.deliveries.is_empty() && self.next_slot(self.read_ms, end_ms)?.is_some())
    }

    /// The physical offsets of the messages that are left of the present slot. `None` if that has
    /// them all.
    fn left(&self) -> Option<HashSet<u64>> {
        let present = self.present.as_ref().filter(|_| self.is_begun)?;
        Some(present.iter().map(|Reverse((_, offset))| *offset).collect())
    }

    /// The slots that have messages, with their number.
    fn busy_slots(&self) -> Result<Vec<(i64, i32)>> {
        let mut slots = Vec::new();
        self.files.slots(self.read_ms, self.ring_end(), |slot_ms, count| {
            slots.push((slot_ms, count));
            true
        })?;
        Ok(slots)
    }

    /// Goes back to a slot that was emptied before, because it may get more messages. The next
    /// [`Self::settle`] tells RocketMQ again that the older ones are delivered.
    pub(super) fn go_back(&mut self, slot_ms: i64) {
        self.read_ms = slot_ms;
        (self.present, self.is_begun) = (Some(BinaryHeap::new()), true);
        self.has_moved = true;
    }

    /// Moves the wheel if the clock was set back. Then some messages with a delay are due before
    /// their slot, and are appended again. Returns whether there may be more of them.
    pub(super) fn follow_clock(&mut self, parts: &ScheduleParts, writer: &Writer) -> Result<bool> {
        parts.jumps.look();
        let now_ms = parts.clock.wall_ms();
        if now_ms < self.read_ms - TIMER_PRECISION_MS {
            // The slots that were delivered are empty.
            self.settle(&parts.log, parts.log.published())?;
            self.read_ms = timer_interval(now_ms);
        }
        let Some(set) = parts.jumps.set_back().filter(|_| self.waits()) else { return Ok(false) };
        let followed = self.followed.filter(|(known, _)| *known == set);
        if followed.is_none() && self.present.as_ref().is_some_and(|present| !present.is_empty()) {
            // The messages of the present slot get their new times.
            self.settle(&parts.log, parts.log.published())?;
        }
        let next_ms = self.read_ms + TIMER_PRECISION_MS;
        let mut from_ms = followed.map_or(next_ms, |(_, followed_ms)| followed_ms.max(next_ms));
        let to_ms = timer_interval(now_ms.saturating_add(set.most_ms).saturating_add(AHEAD_MS));
        let mut has_hurried = false;
        while !has_hurried && let Some(slot_ms) = self.next_slot(from_ms, to_ms)? {
            has_hurried = self.hurry(parts, slot_ms, writer)?;
            from_ms = slot_ms + TIMER_PRECISION_MS;
        }
        let followed_ms = if has_hurried { from_ms } else { from_ms.max(to_ms) };
        self.followed = Some((set, followed_ms));
        Ok(has_hurried)
    }

    /// The first slot with messages from `from_ms` on and before `to_ms`.
    fn next_slot(&self, from_ms: i64, to_ms: i64) -> Result<Option<i64>> {
        let mut next = None;
        self.files.slots(from_ms, to_ms.min(self.ring_end()), |slot_ms, _| {
            next = Some(slot_ms);
            false
        })?;
        Ok(next)
    }

    /// Appends the messages of a slot again that are due earlier, because the clock was set back.
    /// Returns whether there were any.
    fn hurry(&mut self, parts: &ScheduleParts, slot_ms: i64, writer: &Writer) -> Result<bool> {
        let mut hurried = HashSet::new();
        for unit in self.waiting_in(&parts.log, slot_ms)? {
            let (offset, set_by_ms) = (unit.physical_offset, set_by_ms(parts, &unit));
            // A damaged message is skipped and counted when its slot is delivered.
            if set_by_ms < 0
                && let Ok(message) = read_at(&parts.log, PhysicalOffset::new(offset))
            {
                append_rolled(writer, &message, set_by_ms)?;
                self.replaced.insert(offset);
                hurried.insert(offset);
            }
        }
        if !hurried.is_empty() {
            self.has_moved = true;
            self.counts_by_topic.clear();
            self.renew_chain(slot_ms, |unit| !hurried.contains(&unit.physical_offset))?;
            self.files.write()?;
        }
        Ok(!hurried.is_empty())
    }

    /// Gives a slot a new chain, with those of its units that are kept. A new chain is needed
    /// because RocketMQ fills the slots again from the timer log. It then reads the queue from the
    /// message of the last unit on. So a unit of the newest message comes last, in a second that
    /// nobody reads any more.
    fn renew_chain(&mut self, slot_ms: i64, keeps: impl Fn(&TimerUnit) -> bool) -> Result<()> {
        let mut chain = self.files.chain(slot_ms)?;
        chain.retain(keeps);
        self.files.clear(slot_ms)?;
        for unit in chain.iter().rev() {
            self.files.add(unit)?;
        }
        if let Some(newest) = self.newest.as_ref().filter(|_| !chain.is_empty()) {
            let slot_ms = self.read_ms - TIMER_PRECISION_MS;
            self.files.add(&TimerUnit { slot_ms, ..*newest })?;
            self.files.clear(slot_ms)?;
        }
        Ok(())
    }

    /// Makes the files say exactly which messages wait, also if only some of the present second
    /// were delivered. `store_end` is the end of the store's log.
    pub(super) fn settle(&mut self, log: &MappedFileQueue, store_end: u64) -> Result<()> {
        let left = self.left();
        (self.present, self.is_begun) = (None, false);
        let Some(mut left) = left else {
            self.told_until(store_end);
            return Ok(());
        };
        // The new chain lacks the records that cancel.
        left.retain(|offset| self.cancelled.is_empty() || !self.is_cancelled_at(log, *offset));
        self.renew_chain(self.read_ms, |unit| left.contains(&unit.physical_offset))?;
        if left.is_empty() {
            // The next opening may go back to this slot. A wheel that is then made again from the
            // timer log has the old chain, so the log must still tell its deliveries.
            self.read_ms += TIMER_PRECISION_MS;
        } else {
            self.told_until(store_end);
        }
        self.files.write()
    }

    /// The number of waiting messages that are wanted, and the first ones: due times and physical
    /// offsets.
    pub(super) fn list(
        &mut self,
        parts: &ScheduleParts,
        wanted: &Wanted<'_>,
        limit: usize,
    ) -> Result<DelayedList> {
        let (mut waiting, left, log) = (DelayedList::default(), self.left(), &parts.log);
        let topic_hash = wanted.topic.map(java_hash);
        for (slot_ms, count) in self.busy_slots()? {
            if wanted.is_all() && waiting.has_first(limit, slot_ms) {
                waiting.count += u64::try_from(count).unwrap_or(0);
                continue;
            }
            let left = left.as_ref().filter(|_| slot_ms == self.read_ms);
            for unit in self.waiting_in(log, slot_ms)? {
                let offset = unit.physical_offset;
                if topic_hash.is_none_or(|hash| hash == unit.topic_hash)
                    && left.is_none_or(|left| left.contains(&offset))
                    && (wanted.is_all() || find_at(log, offset).is_some_and(|at| wanted.has(&at)))
                {
                    let due_ms = if unit.due_ms > 0 { unit.due_ms } else { load_ms(parts, &unit) };
                    waiting.add(due_ms + set_by_ms(parts, &unit), offset, limit);
                }
            }
        }
        Ok(waiting)
    }

    /// The number of messages that wait for a topic. Only the first call for a topic looks for
    /// them.
    pub(super) fn count(&mut self, parts: &ScheduleParts, topic: &str) -> Result<u64> {
        if let Some(count) = self.counts_by_topic.get(topic) {
            return Ok(*count);
        }
        let count = self.list(parts, &Wanted { topic: Some(topic), key: None }, 0)?.count;
        self.counts_by_topic.insert(topic.to_owned(), count);
        Ok(count)
    }

    /// Cancels those of these messages that wait, and returns their number. Each gets two records.
    pub(super) fn cancel(
        &mut self,
        log: &MappedFileQueue,
        writer: &Writer,
        messages: &[MessageView],
        sender: Option<&str>,
    ) -> Result<u64> {
        let (mut count, near) = (0, self.near()?);
        for message in messages {
            let record = message.record();
            let waits = |times: &Times<'_>| self.waits_at(log, &record, times, &near);
            let Some(times) = Times::of(&record).filter(waits) else { continue };
            let key = times.key.clone().unwrap_or_default();
            // RocketMQ 5.3 looks for topic and key, later versions for the key.
            for (flag, cancelled) in (0..).zip([&*key, &*times.identity()]) {
                let due = times.out_ms.to_string();
                let queue_id = record.property(PROPERTY_REAL_QUEUE_ID).unwrap_or_default();
                let mut properties = vec![
                    (PROPERTY_DUE, &*due),
                    (PROPERTY_CANCELS, cancelled),
                    (PROPERTY_UNIQUE_KEY, &*key),
                    (PROPERTY_REAL_TOPIC, &*times.topic),
                    (PROPERTY_REAL_QUEUE_ID, &*queue_id),
                ];
                properties.extend(sender.map(|sender| (PROPERTY_SENDER, sender)));
                let marker = Message::new(TIMER_TOPIC, b"0").properties(&properties);
                let marker = Message { flag, ..marker };
                let placed = writer.write_message(&writer.builder, &marker)?;
                writer.deduplicator.forget(&times.topic, &key, placed.physical_offset.get());
                self.cancelled.insert(times.identity(), (times.out_ms, Age::of_new(&placed)));
            }
            self.counts_by_topic.clear();
            count += 1;
        }
        Ok(count)
    }

    /// Whether the message of a record waits. It is taken in.
    fn waits_at(
        &self,
        log: &MappedFileQueue,
        record: &RecordView<'_>,
        times: &Times<'_>,
        near: &HashSet<u64>,
    ) -> bool {
        let offset = record.physical_offset().get();
        let is_done = times.cancels.is_some()
            || times.key.is_none()
            || self.replaced.contains(&offset)
            || self.deliveries.records.contains(&offset)
            || self.is_cancelled(times)
            || offset < log.min_offset();
        !is_done && (timer_interval(times.out_ms) > self.read_ms || near.contains(&offset))
    }

    /// The physical offsets of the messages in the present slot, which has the late ones, too.
    fn near(&mut self) -> Result<HashSet<u64>> {
        if let Some(left) = self.left() {
            return Ok(left);
        }
        Ok(self.files.chain(self.read_ms)?.iter().map(|unit| unit.physical_offset).collect())
    }

    /// The waiting messages whose records begin before a physical offset, and the records that
    /// cancel such messages.
    fn before(&mut self, log: &MappedFileQueue, offset: u64) -> Result<Vec<TimerUnit>> {
        let mut units = Vec::new();
        for (slot_ms, _) in self.busy_slots()? {
            let chain = self.files.chain(slot_ms)?;
            units.extend(chain.into_iter().filter(|unit| {
                unit.physical_offset < offset
                    && !self.replaced.contains(&unit.physical_offset)
                    && !self.deliveries.have(log, unit.physical_offset)
            }));
        }
        if let Some(left) = self.left() {
            let read_ms = self.read_ms;
            units.retain(|unit| unit.slot_ms != read_ms || left.contains(&unit.physical_offset));
        }
        Ok(units)
    }

    fn ring_end(&self) -> i64 {
        let last = self.read_ms.saturating_add(RING_SLOTS * TIMER_PRECISION_MS);
        last.min(self.last_slot_ms.saturating_add(TIMER_PRECISION_MS))
    }

    /// Whether a message waits whose record begins before a physical offset.
    pub(super) fn waits_before(&mut self, log: &MappedFileQueue, offset: u64) -> Result<bool> {
        for (slot_ms, _) in self.busy_slots()? {
            if self.waiting_in(log, slot_ms)?.iter().any(|unit| unit.physical_offset < offset) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The total size of the records that [`Self::keep_before`] would append.
    pub(super) fn bytes_before(&mut self, log: &MappedFileQueue, offset: u64) -> Result<u64> {
        Ok(self.before(log, offset)?.iter().map(|unit| u64::from(unit.size_bytes)).sum())
    }

    /// Appends the waiting messages again that begin before a physical offset, because their log
    /// files will be removed.
    pub(super) fn keep_before(
        &mut self,
        parts: &ScheduleParts,
        offset: u64,
        writer: &Writer,
    ) -> Result<()> {
        for unit in self.before(&parts.log, offset)? {
            // A damaged message is removed with its file. It could not be delivered either.
            if let Ok(message) = read_at(&parts.log, PhysicalOffset::new(unit.physical_offset)) {
                append_rolled(writer, &message, set_by_ms(parts, &unit))?;
            }
            self.files.uncount(&unit)?;
            self.replaced.insert(unit.physical_offset);
            self.has_moved = true;
            self.counts_by_topic.clear();
        }
        self.files.write()?;
        self.replaced.retain(|offset| *offset >= parts.log.min_offset());
        Ok(())
    }
}

/// When a message is taken from its slot, in milliseconds since 1970.
fn load_ms(parts: &ScheduleParts, unit: &TimerUnit) -> i64 {
    let end_ms = unit.slot_ms + TIMER_PRECISION_MS;
    match unit.due_ms {
        _ if unit.flags & flag::ROLLS != 0 => unit.slot_ms,
        // RocketMQ does not store the time.
        0 => end_ms,
        due_ms => due_ms.saturating_add(set_by_ms(parts, unit)).min(end_ms),
    }
}

/// How far the clock was set since a message was appended with a delay. 0 for one with a time,
/// which follows the clock.
fn set_by_ms(parts: &ScheduleParts, unit: &TimerUnit) -> i64 {
    match unit.flags & flag::HAS_DELAY {
        0 => 0,
        _ => parts.jumps.since(unit.physical_offset).surely_by_ms,
    }
}

/// Appends a message again, which waits for the same moment. The clock was set by `set_by_ms` since
/// the last time.
fn append_rolled(writer: &Writer, message: &MessageView, set_by_ms: i64) -> Result<()> {
    let record = message.record();
    let before = record.property(PROPERTY_ROLLED).and_then(|times| times.parse::<u64>().ok());
    let mut numbers = vec![(PROPERTY_ROLLED, Some(before.unwrap_or(0).saturating_add(1)))];
    if let Some(times) = Times::of(&record).filter(|_| set_by_ms != 0) {
        let due_ms = times.due_ms.saturating_add(set_by_ms);
        let due = [(PROPERTY_DELIVER_MS, due_ms), (PROPERTY_DUE, timer_interval(due_ms - 1))];
        numbers.extend(due.map(|(name, ms)| (name, u64::try_from(ms).ok())));
    }
    append_again(writer, message, &with_numbers(record.own_properties_raw(), &numbers))
}

fn wait(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}
