//! The extra block with the messages that a group has delivered and that are not done.
//!
//! Each has a *slot* of one word, which also tells whether it is running. So each change is one
//! store, however many messages there are. Readers count the running messages from the slots. After
//! a kill, the slots tell which messages are redeliveries, and which ones can still expire.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;

use super::leases::{self, LeaseTimes};
use super::{Block, CONTENT_AT, KIND_AT, LivePosition, MAX_END};
use crate::state::OffsetSet;

/// The kind of the block. If a position has several, the last one counts.
pub(super) const DELIVERIES: u64 = 7;
/// This word is 1 if a message got no slot. The block then does not count.
const IS_INCOMPLETE_AT: usize = CONTENT_AT;
const SLOTS_AT: usize = IS_INCOMPLETE_AT + 1;
const MIN_SLOTS: usize = 8;

/// The parts of a slot: this bit, the number of messages in an inner batch, and the queue offset.
const IS_RUNNING: u64 = 1;
const COUNT_SHIFT: u32 = 1;
const OFFSET_SHIFT: u32 = 17;
const MAX_COUNT: u64 = (1 << (OFFSET_SHIFT - COUNT_SHIFT)) - 1;
const MAX_OFFSET: u64 = u64::MAX >> OFFSET_SHIFT;

/// The index of a slot among the words of its block.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Slot(u32);

#[derive(Debug, Default)]
pub(super) struct Slots {
    block: Option<Block>,
    free: Vec<Slot>,
    /// The slots of the messages that wait for their redelivery, by queue offset.
    released: BTreeMap<u64, Slot>,
}

impl Slots {
    /// Continues with a block in which no message is running.
    pub(super) fn new(block: Block) -> Self {
        let mut slots = Self::default();
        for at in SLOTS_AT..block.get(0) as usize {
            match block.get(at) {
                0 => slots.free.push(Slot(at as u32)),
                word => drop(slots.released.insert(word >> OFFSET_SHIFT, Slot(at as u32))),
            }
        }
        Self { block: Some(block), ..slots }
    }

    pub(super) fn clear(&mut self) {
        if let Some(block) = self.block.take() {
            (IS_INCOMPLETE_AT..block.get(0) as usize).for_each(|at| block.set(at, 0));
            *self = Self::new(block);
        }
    }

    fn get(&self, slot: Slot) -> u64 {
        self.block.as_ref().map_or(0, |block| block.get(slot.0 as usize))
    }

    #[inline]
    fn set(&self, slot: Slot, word: u64) {
        if let Some(block) = &self.block {
            block.set(slot.0 as usize, word);
        }
    }
}

impl LivePosition {
    /// Stores that a member holds a message. `None` if there is no room for that. A running message
    /// has a start, and the end of its visibility timeout.
    #[inline]
    pub(crate) fn hold(
        &mut self,
        offsets: &Range<u64>,
        running: Option<(Instant, Option<Instant>)>,
    ) -> Option<Slot> {
        let count = offsets.end - offsets.start;
        let fits = offsets.start <= MAX_OFFSET && count <= MAX_COUNT;
        let slot = if fits { self.slot_for(offsets.start) } else { None };
        if let Some((slot, (since, due))) = slot.zip(running) {
            self.store_lease(slot, since, due);
        }
        let slots = &self.extras.slots;
        if let Some(slot) = slot {
            let word = offsets.start << OFFSET_SHIFT | count << COUNT_SHIFT;
            slots.set(slot, word | u64::from(running.is_some()));
        } else if let Some(block) = &slots.block {
            block.set(IS_INCOMPLETE_AT, 1);
        }
        slot
    }

    /// Stores the start of a message, and the end of its visibility timeout.
    #[inline]
    pub(crate) fn store_lease(&mut self, slot: Slot, since: Instant, due: Option<Instant>) {
        self.store_times(slot.0 as usize - SLOTS_AT, since, due);
    }

    /// Stores that a prefetched message is running.
    pub(crate) fn start(&mut self, slot: Slot, since: Instant, due: Option<Instant>) {
        self.store_lease(slot, since, due);
        let slots = &self.extras.slots;
        slots.set(slot, slots.get(slot) | IS_RUNNING);
    }

    /// Stores that a message waits for its redelivery.
    pub(crate) fn release(&mut self, slot: Slot) {
        let slots = &mut self.extras.slots;
        let word = slots.get(slot);
        slots.set(slot, word & !IS_RUNNING);
        slots.released.insert(word >> OFFSET_SHIFT, slot);
    }

    /// Forgets the delivery of a message that a member holds.
    #[inline]
    pub(crate) fn free(&mut self, slot: Slot) {
        self.extras.slots.set(slot, 0);
        self.extras.slots.free.push(slot);
    }

    /// Forgets the deliveries of the released messages in a range.
    #[inline]
    pub(crate) fn free_released(&mut self, offsets: Range<u64>) {
        let released = &mut self.extras.slots.released;
        if !released.is_empty() {
            let freed: Vec<_> = released.extract_if(offsets, |_, _| true).collect();
            freed.into_iter().for_each(|(_, slot)| self.free(slot));
        }
    }

    #[inline]
    fn slot_for(&mut self, offset: u64) -> Option<Slot> {
        let slots = &mut self.extras.slots;
        slots.released.remove(&offset).or_else(|| slots.free.pop()).or_else(|| self.add_slots())
    }

    /// Copies the slots to a block with twice as many, and returns a new one.
    #[cold]
    fn add_slots(&mut self) -> Option<Slot> {
        let old = self.extras.slots.block.as_ref();
        let old_length = old.map_or(SLOTS_AT, |block| block.get(0) as usize);
        let length = old_length + (old_length - SLOTS_AT).max(MIN_SLOTS);
        let fill = |new: &Block| match old {
            Some(old) => (IS_INCOMPLETE_AT..old_length).for_each(|at| new.set(at, old.get(at))),
            None => new.set(IS_INCOMPLETE_AT, u64::from(self.extras.has_delivered())),
        };
        self.extras.slots.block = Some(self.add_extra(DELIVERIES, length, fill)?);
        self.extras.slots.free.extend((old_length as u32..length as u32).rev().map(Slot));
        self.extras.slots.free.pop()
    }
}

/// The content of the slots of a position.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::state) struct Deliveries {
    /// The messages that were delivered, running or not.
    pub(in crate::state) taken: OffsetSet,
    pub(in crate::state) running: OffsetSet,
    /// The times of the running messages, each with its queue offset.
    pub(in crate::state) leases: Vec<(u64, LeaseTimes)>,
}

/// Reads the slots among the extra blocks of a position. `None` if they are missing or incomplete.
pub(super) fn read(word: &dyn Fn(usize) -> u64, extras: &[usize]) -> Option<Deliveries> {
    let block_index = extras.iter().rfind(|at| word(*at + KIND_AT) == DELIVERIES)?;
    if word(block_index + IS_INCOMPLETE_AT) != 0 {
        return None;
    }
    let length = word(*block_index).min(MAX_END as u64) as usize;
    let all = (SLOTS_AT..length).map(|at| word(block_index + at));
    let running = all.clone().enumerate().filter(|(_, slot)| slot & IS_RUNNING != 0);
    let lease = |(number, slot)| Some((slot >> OFFSET_SHIFT, leases::read(word, extras, number)?));
    let leases = running.filter_map(lease).collect();
    let mut slots: Vec<_> = all.filter(|slot| *slot != 0).collect();
    slots.sort_unstable();
    let mut deliveries = Deliveries { leases, ..Deliveries::default() };
    for slot in slots {
        let start = slot >> OFFSET_SHIFT;
        let end = start + (slot >> COUNT_SHIFT & MAX_COUNT);
        deliveries.taken.insert(start..end);
        if slot & IS_RUNNING != 0 {
            deliveries.running.insert(start..end);
        }
    }
    Some(deliveries)
}
