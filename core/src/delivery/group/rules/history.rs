//! What a group remembers of the earlier deliveries from one queue.
//!
//! A *crash* of a message is the death of the process that has it, or the end of its visibility
//! timeout. After the death of the store's writer, it is unknown whose consumer has survived. So a
//! message that was running is an *orphan*: the crash counts when the message is delivered again,
//! and not if its consumer claims it.
//!
//! A kill after an explicit stop of the consumer is *excused*, and so is closing a consumer that
//! has the message. These ends are counted apart from crashes.

use std::collections::BTreeMap;
use std::ops::Range;

use cairnlog_log::MessageView;

use crate::collections::b_tree_of;
use crate::files::codec::properties::{PROPERTY_DELAY, PROPERTY_REAL_TOPIC};
use crate::files::codec::record::sys_flag::TRANSACTION_TYPE;
use crate::jobs::Identity;
use crate::state::OffsetSet;
use crate::state::consumer_offsets::DeliveryState;

/// The bits of an item of [`DeliveryState::crashes`].
const IS_RUNNING: i32 = 1;
const IS_TIMEOUT: i32 = 2;
const COUNT_SHIFT: u32 = 2;
/// Without `IS_RUNNING`, it says that the last excused end was a close.
const IS_STOPPING: i32 = 1 << 18;
const EXCUSED_SHIFT: u32 = 19;
/// An item has no room for more excused ends. Further ones count as crashes.
const MAX_EXCUSED: u16 = (i32::MAX >> EXCUSED_SHIFT) as u16;

/// The limit of excused ends, as a multiple of `max_crashes`.
pub(crate) const EXCUSED_PER_CRASH: usize = 5;

/// The error of a message that has timed out.
pub(crate) const TIMED_OUT: &str = "the job outlasted its visibility timeout";

/// Whether a message was in the log before a physical offset. A delayed one may have waited there,
/// and a power failure may have removed its first delivery.
#[inline]
pub(in crate::delivery::group) fn existed_before(message: &MessageView, offset: u64) -> bool {
    offset > 0 && {
        let record = message.record();
        let waited = record.prepared_transaction_offset();
        // A program can copy `REAL_TOPIC` to a new message, which has 0 there and never waited.
        let has_waited = waited != 0
            || record.property(PROPERTY_DELAY).is_some()
            || record.sys_flag() & TRANSACTION_TYPE != 0;
        Identity::of(&record).id.min(record.physical_offset().get()) < offset
            || has_waited
                && record.property(PROPERTY_REAL_TOPIC).is_some()
                && waited.max(!waited).cast_unsigned() < offset
    }
}

/// The number of crashes in an item that [`History::to_save`] returns.
pub(in crate::delivery::group) fn saved_count(word: i32) -> u16 {
    u16::try_from((word % IS_STOPPING) >> COUNT_SHIFT).unwrap_or(0)
}

/// How often the worker of the message in such an item has crashed or was closed.
pub(in crate::delivery::group) fn saved_ends(word: i32) -> u32 {
    Mark::of_saved(word).crashes.ends()
}

/// Why a message is delivered again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::delivery::group) enum Cause {
    /// Its consumer gave it back, failed in order, changes its leader, or does not count crashes.
    Release,
    /// The program has closed its consumer, perhaps because of an error of the job.
    Close,
    Timeout,
    /// Its program ends because of an error.
    Error,
    /// Its process has gone.
    Death,
}

/// The crashes of one message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::delivery::group) struct Crashes {
    pub(in crate::delivery::group) count: u16,
    /// Whether the last one was a timeout.
    pub(super) is_timeout: bool,
    excused: u16,
    /// Whether the last excused end was a close without a stop.
    was_closed: bool,
}

impl Crashes {
    fn plus_one(self, is_timeout: bool) -> Self {
        Self { count: self.count.saturating_add(1), is_timeout, ..self }
    }

    fn plus_excused(self, was_closed: bool) -> Self {
        if self.excused < MAX_EXCUSED {
            Self { excused: self.excused + 1, was_closed, ..self }
        } else {
            self.plus_one(false)
        }
    }

    /// The crashes, timeouts and excused ends together.
    pub(in crate::delivery::group) fn ends(self) -> u32 {
        u32::from(self.count) + u32::from(self.excused)
    }

    /// How many crashes speak for an error of this job or of one beside it. Kills after a stop do
    /// not.
    pub(super) fn suspicion(self) -> usize {
        let closes = if self.was_closed { usize::from(self.excused) } else { 0 };
        usize::from(self.count).max(closes / EXCUSED_PER_CRASH)
    }

    /// Whether the message must become a dead letter.
    pub(in crate::delivery::group) fn reach(self, max_crashes: usize) -> bool {
        let excused = usize::from(self.excused) / EXCUSED_PER_CRASH;
        excused.max(self.count.into()) >= max_crashes
    }

    /// The error of the dead letter.
    pub(in crate::delivery::group) fn reason(self, max_crashes: usize) -> String {
        if usize::from(self.count) < max_crashes {
            let end = if self.was_closed { "closed" } else { "stopped and killed" };
            return format!("the worker was {end} {} times while it ran the job", self.excused);
        }
        let last = if self.is_timeout { TIMED_OUT } else { "the worker died while it ran the job" };
        format!("{last}; max_crashes was reached after {} crashes and timeouts", self.count)
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Mark {
    crashes: Crashes,
    is_orphan: bool,
    /// Whether the consumer of an orphan was stopping.
    is_stopping: bool,
}

impl Mark {
    fn new(crashes: Crashes) -> Self {
        Self { crashes, ..Self::default() }
    }

    fn of_saved(word: i32) -> Self {
        let is_orphan = word & IS_RUNNING != 0;
        let is_stopping = word & IS_STOPPING != 0;
        let crashes = Crashes {
            count: saved_count(word),
            is_timeout: word & IS_TIMEOUT != 0,
            excused: u16::try_from(word >> EXCUSED_SHIFT).unwrap_or(0),
            was_closed: is_stopping && !is_orphan,
        };
        Self { crashes, is_orphan, is_stopping: is_stopping && is_orphan }
    }

    /// The crashes, if the message is delivered again.
    fn settled(self) -> Crashes {
        let Self { crashes, is_orphan, is_stopping } = self;
        if !is_orphan {
            crashes
        } else if is_stopping {
            crashes.plus_excused(false)
        } else {
            crashes.plus_one(false)
        }
    }
}

#[derive(Debug, Default)]
pub(in crate::delivery::group) struct History {
    /// The crashes of messages that are not done, by their first queue offset.
    marks: BTreeMap<u64, Mark>,
    /// The messages that were taken back from a member, or that earlier members got, until they are
    /// done.
    taken: OffsetSet,
    /// The queue offset after the last message that was delivered.
    pub(in crate::delivery::group) delivered: u64,
}

impl History {
    /// `saved` has the messages that are not done, as [`Self::to_save`] returns them.
    pub(in crate::delivery::group) fn resume(
        delivery_state: &DeliveryState,
        saved: impl Iterator<Item = (u64, i32)>,
    ) -> Self {
        let mark = |(offset, word)| (offset, Mark::of_saved(word));
        Self {
            marks: b_tree_of(saved.map(mark)),
            taken: delivery_state.taken.difference(&delivery_state.done),
            delivered: delivery_state.delivered,
        }
    }

    /// The messages with crashes, and those that are `running` in consumers which count crashes.
    /// Each of these comes with whether its consumer is stopping.
    pub(super) fn to_save(&self, running: impl Iterator<Item = (u64, bool)>) -> Vec<(u64, i32)> {
        let word = |Mark { crashes, is_orphan, is_stopping }| {
            let is_stopping = if is_orphan { is_stopping } else { crashes.was_closed };
            i32::from(crashes.count) << COUNT_SHIFT
                | (i32::from(crashes.is_timeout) * IS_TIMEOUT)
                | (i32::from(is_orphan) * IS_RUNNING)
                | (i32::from(is_stopping) * IS_STOPPING)
                | i32::from(crashes.excused) << EXCUSED_SHIFT
        };
        let marks = self.marks.iter().map(|(offset, mark)| (*offset, word(*mark)));
        let mut saved: Vec<_> = marks.filter(|(_, word)| *word != 0).collect();
        let known = saved.len();
        for (offset, is_stopping) in running {
            let bits = IS_RUNNING | (i32::from(is_stopping) * IS_STOPPING);
            match saved[..known].binary_search_by_key(&offset, |(offset, _)| *offset) {
                Ok(index) => saved[index].1 = (saved[index].1 & !IS_STOPPING) | bits,
                Err(_) => saved.push((offset, bits)),
            }
        }
        saved
    }

    pub(in crate::delivery::group) fn taken(&self) -> &OffsetSet {
        &self.taken
    }

    pub(super) fn has_marks(&self) -> bool {
        !self.marks.is_empty()
    }

    pub(in crate::delivery::group) fn was_delivered(&self, offset: u64) -> bool {
        self.taken.contains(offset) || self.marks.contains_key(&offset)
    }

    /// Whether no message from a queue offset on was delivered before.
    pub(super) fn is_new_from(&self, offset: u64) -> bool {
        offset >= self.taken.end() && self.crashes_from(offset).next().is_none()
    }

    /// Records that a message is delivered. Returns its crashes, or `None` for a first delivery.
    #[inline]
    pub(in crate::delivery::group) fn deliver(&mut self, offsets: &Range<u64>) -> Option<Crashes> {
        let Some(mark) = self.marks.get_mut(&offsets.start) else {
            // A group can begin inside an inner batch.
            return self.taken.contains(offsets.end.saturating_sub(1)).then(Crashes::default);
        };
        *mark = Mark::new(mark.settled());
        Some(mark.crashes)
    }

    /// Records that the consumer of a message is alive. Returns the crashes of the message.
    pub(in crate::delivery::group) fn claim(&mut self, offset: u64) -> Crashes {
        let mark = self.marks.entry(offset).or_default();
        *mark = Mark::new(mark.crashes);
        mark.crashes
    }

    /// The crashes of a ready message, if it has any.
    pub(in crate::delivery::group) fn crashes_of(&self, offset: u64) -> Option<Crashes> {
        self.marks.get(&offset).map(|mark| mark.settled()).filter(|it| *it != Crashes::default())
    }

    /// Gives the copy of a message the crashes of its original.
    pub(in crate::delivery::group) fn inherit(&mut self, offset: u64, crashes: Crashes) {
        self.marks.insert(offset, Mark::new(crashes));
    }

    /// Records that a message will be delivered again, and whether its consumer was stopping.
    pub(in crate::delivery::group) fn take_back(
        &mut self,
        offsets: Range<u64>,
        cause: Cause,
        is_stopping: bool,
    ) {
        let mark = self.marks.entry(offsets.start).or_default();
        self.taken.insert(offsets);
        match cause {
            Cause::Release => {}
            Cause::Close => mark.crashes = mark.crashes.plus_excused(!is_stopping),
            Cause::Timeout => mark.crashes = mark.crashes.plus_one(true),
            Cause::Error => mark.is_orphan = true,
            Cause::Death => *mark = Mark { is_orphan: true, is_stopping, ..*mark },
        }
    }

    /// The messages from a queue offset on that were delivered before, with their crashes.
    pub(super) fn crashes_from(&self, offset: u64) -> impl Iterator<Item = (u64, Crashes)> {
        self.marks.range(offset..).map(|(offset, mark)| (*offset, mark.settled()))
    }

    /// Forgets messages that are done.
    #[inline]
    pub(in crate::delivery::group) fn forget(&mut self, offsets: Range<u64>) {
        self.taken.remove(offsets.clone());
        if self.has_marks() {
            self.marks.extract_if(offsets, |_, _| true).for_each(drop);
        }
    }
}
