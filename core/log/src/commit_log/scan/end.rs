//! Where the log ends for a scan, and what the scan does there.
//!
//! A tail or a scan with a name ends at the durable end. It *examines* the records after that end,
//! without moving its offset, and asks for a sync only if it wants one of them.

use std::sync::Arc;

use super::Scan;
use super::batches::Filled;
use crate::commit_log::message_view::MessageView;
use crate::commit_log::source::{ReadInto, Taken};
use crate::files::codec::record::CrcCheck;
use crate::runtime::error::Result;
use crate::runtime::opaque::opaque_debug;
use crate::runtime::step::{Call, ReadEnd, Step};
use crate::runtime::wait::{Awaited, MarkPassed};
use crate::types::offset::PhysicalOffset;

/// After so many bytes, a [`Round`] checks again whether it needs an end.
const ROUND_CHECK_BYTES: u64 = 64 << 10;

/// Decides where the log ends for a scan, if that is not simply the committed position of this
/// process.
pub trait ScanEnd: Send + Sync {
    /// Looks for new records, and moves the readable end of the log after them.
    fn update_end(&self);
    /// A physical offset at which a scan at `position` must stop, although more may be readable.
    fn limit(&self, _position: u64) -> u64 {
        u64::MAX
    }
    /// Fails if the log can no longer be followed.
    fn check(&self) -> Result<()>;
    /// Happens when a scan at `position` can continue, or has something to examine.
    fn arrival(self: Arc<Self>, position: u64) -> Box<dyn Awaited>;
    /// What must happen before the end is known. In a reader that was closed, this says that the
    /// log has more than it has seen.
    fn catch_up(self: Arc<Self>) -> Option<Box<dyn Awaited>> {
        None
    }
    /// `Some` if the limit is the durable end, and the scan can ask to move it.
    fn syncs(&self) -> Option<&dyn AskForSync> {
        None
    }
}

opaque_debug!(ScanEnd);

/// Asks the writer for the sync of all that was appended.
pub trait AskForSync {
    /// Does not wait for it.
    fn begin_sync(&self) -> Result<Box<dyn Awaited>>;
}

impl dyn ScanEnd {
    /// Like [`ScanEnd::limit`], for a caller that may block. [`ScanEnd::check`] reports a failure.
    pub fn limit_when_known(self: Arc<Self>, position: u64) -> u64 {
        let limit = self.limit(position);
        let Some(mut awaited) = Arc::clone(&self).catch_up() else { return limit };
        let _ = awaited.block(None);
        self.limit(position)
    }
}

/// The calls without a wait of a scan with a name, from one end that it reports to the next.
///
/// Beside a steady writer, the scan would find new messages after each sync. So when it has read
/// what was durable at the beginning of the round, and the log has more that is not durable, the
/// round gets an end: that of the log at this moment.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Round {
    /// The offset at which to check that. `None` before the first call.
    check_at: Option<u64>,
    pub(super) end: Option<u64>,
}

/// What a scan wants of the records after the durable end.
enum Unsynced {
    Nothing,
    Something,
    /// It has not examined all of them yet.
    Unknown,
}

impl Scan {
    /// Call this before a search for a message that the program has asked for.
    #[inline]
    pub(super) fn begin_search(&mut self, may_wait: bool) -> Result<()> {
        if may_wait {
            self.round = Round::default();
            return if self.is_reverse() { Err(Self::refusal_to_wait()) } else { Ok(()) };
        }
        let Round { check_at, end } = self.round;
        if self.name.is_some() && end.is_none() && check_at <= Some(self.cursor.position) {
            self.check_round();
        }
        Ok(())
    }

    #[cold]
    fn check_round(&mut self) {
        self.scan_end.iter().for_each(|scan_end| scan_end.update_end());
        let position = self.cursor.position;
        let published = self.queue.published();
        let durable = self.readable_end();
        if self.round.check_at.is_none() && position < durable {
            self.round.check_at = Some(durable);
        } else if durable < published {
            self.round.end = Some(published);
        } else {
            self.round.check_at = Some(durable.min(position + ROUND_CHECK_BYTES));
        }
    }

    /// The offset at which the present call ends, however far the log is readable.
    pub(super) fn end_of_call(&self) -> u64 {
        self.round.end.map_or(self.until, |end| end.min(self.until))
    }

    /// The rest of a step that has found no message.
    pub(super) fn step_at_end(&mut self, call: &mut Call) -> Result<Step> {
        if self.is_finished() || self.is_reverse() {
            return Ok(Step::End);
        }
        let awaits_sync = match self.examine_unsynced() {
            Unsynced::Unknown => return Ok(Step::Pause),
            Unsynced::Something => true,
            Unsynced::Nothing => false,
        };
        if awaits_sync && self.name.is_some() && !call.may_wait() {
            self.round.end.get_or_insert(self.queue.published());
        }
        let step = call.at_end(&AtEnd { scan: self, awaits_sync })?;
        if matches!(step, Step::TimedOut) {
            self.round = Round::default();
        }
        Ok(step)
    }

    /// Finishes a call on this thread, after its first search has found no message.
    #[cold]
    pub(super) fn next_at_end(&mut self, call: Call) -> Option<Result<MessageView>> {
        let mut has_searched = true;
        let mut found = None;
        let has_read = call.run(|call| {
            if !std::mem::take(&mut has_searched) {
                found = self.next_wanted().transpose()?;
            }
            match found {
                Some(_) => Ok(Step::Read { is_at_end: false }),
                None => self.step_at_end(call),
            }
        });
        has_read.map(|_| found).transpose()
    }

    /// A scan that has begun after the durable end needs a sync in any case, because the program
    /// may save its offset.
    fn examine_unsynced(&mut self) -> Unsynced {
        let Some(scan_end) = self.scan_end.as_ref().filter(|it| it.syncs().is_some()) else {
            return Unsynced::Nothing;
        };
        let offset = self.offset().get();
        if offset.checked_sub(1).is_some_and(|last| scan_end.limit(last) < offset) {
            return Unsynced::Something;
        }
        let appended = self.queue.published().min(self.end_of_call());
        scan_end.update_end();
        let from = self.first_unexamined();
        let until = self.queue.committed().get().min(self.end_of_call());
        if from < until {
            let mut ahead = Self {
                until,
                on_boundary: true,
                wanted: self.wanted.clone(),
                hidden: self.hidden.clone(),
                unpacking: self.unpacking.with_same_selection(),
                ..Self::new(&self.queue, PhysicalOffset::new(from), CrcCheck::Skip)
            };
            // The scan itself reports damage, once that is durable.
            let found = ahead.read_into(false, 1, ReadInto::Function(&mut |_| Taken::AsLast));
            let Ok(Filled { count: 0, is_at_end }) = found else { return Unsynced::Something };
            self.examined_to = ahead.cursor.position;
            if !is_at_end {
                return Unsynced::Unknown;
            }
        }
        // The rest is in a buffer.
        if appended > from.max(until) { Unsynced::Something } else { Unsynced::Nothing }
    }

    fn first_unexamined(&self) -> u64 {
        self.cursor.position.max(self.examined_to)
    }
}

/// A scan that has found no message.
struct AtEnd<'a> {
    scan: &'a Scan,
    awaits_sync: bool,
}

impl ReadEnd for AtEnd<'_> {
    fn is_closed(&self) -> bool {
        self.scan.queue.committed().is_closed()
    }

    fn has_messages_left(&self, has_waited: bool) -> bool {
        let scan = self.scan;
        let can_sync = scan.scan_end.as_ref().is_some_and(|scan_end| scan_end.syncs().is_some());
        let end = if can_sync { scan.queue.published() } else { scan.readable_end() };
        scan.first_unexamined() < end.min(scan.end_of_call())
            || !has_waited && self.catch_up().is_some()
    }

    fn catch_up(&self) -> Option<Box<dyn Awaited>> {
        self.scan.scan_end.clone()?.catch_up()
    }

    fn begin_sync(&self) -> Option<Result<Box<dyn Awaited>>> {
        let syncs = self.scan.scan_end.as_ref().filter(|_| self.awaits_sync)?.syncs()?;
        Some(syncs.begin_sync())
    }

    fn arrival(&self) -> Result<Box<dyn Awaited>> {
        let position = self.scan.first_unexamined();
        Ok(match self.scan.scan_end.clone() {
            Some(scan_end) => scan_end.arrival(position),
            None => Box::new(MarkPassed::new(self.scan.queue.committed().clone(), position)),
        })
    }
}
