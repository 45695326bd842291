//! Where the log ends for a scan, and what the scan does there.
//!
//! A tail or a scan with a name ends at the durable end. It *examines* the records after that end,
//! without moving its offset, and asks for a sync only if it wants one of them.

use std::sync::Arc;

use super::batches::Filled;
use super::source::{ReadInto, Taken};
use super::{IsOver, Scan, open_reverse};
use crate::commit_log::message_view::MessageView;
use crate::files::clock::{Clock, SystemClock};
use crate::files::codec::record::CrcCheck;
use crate::runtime::error::Result;
use crate::runtime::opaque::opaque_debug;
use crate::runtime::step::{Call, ReadEnd, Step};
use crate::runtime::wait::{Awaited, MarkPassed};
use crate::types::offset::PhysicalOffset;

/// A scan falls behind if what it has not read grows by more than this.
const BACKLOG_SLACK_BYTES: u64 = 2 << 10;
/// A writer is not steady if its last message is so old.
const QUIET_MS: u64 = 500;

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
/// Beside a steady writer, the scan would find new messages for ever. So a round has only one sync.
/// And since others can sync, too, it gets a fixed end when the scan falls behind the writer.
/// Beside a quiet writer, the next round begins without a reported end.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Round {
    /// The end of the log when it has asked for its sync.
    synced_to: Option<u64>,
    /// The fewest bytes that the log has had after the scan.
    least_backlog_bytes: Option<u64>,
    /// The offset at which to compare the backlog with that again.
    check_at: u64,
    /// The end of the log when the scan has fallen behind.
    end: Option<u64>,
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
        if !may_wait {
            self.begin_search_without_wait();
            return Ok(());
        }
        self.round = Round::default();
        if self.is_reverse() { Err(Self::refusal_to_wait()) } else { Ok(()) }
    }

    #[inline(always)]
    pub(super) fn begin_search_without_wait(&mut self) {
        if self.name.is_some() && self.round.check_at <= self.cursor.position {
            self.check_backlog();
        }
    }

    #[cold]
    fn check_backlog(&mut self) {
        self.scan_end.iter().for_each(|scan_end| scan_end.update_end());
        let position = self.cursor.position;
        let published = self.queue.published();
        let backlog_bytes = published.saturating_sub(position);
        let least_bytes = self.round.least_backlog_bytes.get_or_insert(backlog_bytes);
        *least_bytes = backlog_bytes.min(*least_bytes);
        if backlog_bytes > *least_bytes + BACKLOG_SLACK_BYTES {
            self.round.end = Some(published);
            self.round.check_at = u64::MAX;
        } else {
            // In a reader, a look at the end costs as much as a message.
            self.round.check_at = position + backlog_bytes / 8;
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
            Unsynced::Nothing if self.has_examined_its_end() => return Ok(Step::End),
            Unsynced::Nothing => false,
        };
        if awaits_sync && self.name.is_some() && !call.may_wait() {
            self.round.synced_to.get_or_insert(self.queue.published());
        }
        let step = call.at_end(&AtEnd { scan: self, awaits_sync })?;
        if !matches!(step, Step::TimedOut) {
            return Ok(step);
        }
        let Round { synced_to, end, .. } = std::mem::take(&mut self.round);
        let is_cut_short = synced_to.into_iter().chain(end).any(|end| end < self.queue.published());
        Ok(if is_cut_short && self.is_writer_quiet() { Step::Pause } else { step })
    }

    #[cold]
    fn is_writer_quiet(&self) -> bool {
        let last =
            open_reverse(&self.queue, 0..self.queue.committed().get(), CrcCheck::Skip).next();
        matches!(last, Some(Ok(last)) if SystemClock.age_ms(last.store_timestamp_ms()) >= QUIET_MS)
    }

    /// Asks for the sync of the records before an offset, if the scan has begun after the durable
    /// end. Does not wait for it.
    pub(super) fn begin_sync_before(&self, offset: u64) -> Result<()> {
        let syncs = self.scan_end.as_ref().and_then(|scan_end| scan_end.syncs());
        syncs.filter(|_| self.is_after_limit(offset)).map_or(Ok(()), |it| it.begin_sync().map(drop))
    }

    fn is_after_limit(&self, offset: u64) -> bool {
        let last = self.scan_end.as_ref().zip(offset.checked_sub(1));
        last.is_some_and(|(scan_end, last)| scan_end.limit(last) < offset)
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
        if self.is_after_limit(self.offset().get()) {
            return Unsynced::Something;
        }
        let end = self.end_of_call().min(self.round.synced_to.unwrap_or(u64::MAX));
        let appended = self.queue.published().min(end);
        scan_end.update_end();
        let from = self.first_unexamined();
        let until = self.queue.committed().get().min(end);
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

    /// Whether it wants nothing up to its `until` or `until_time`, although its offset stays before
    /// them.
    fn has_examined_its_end(&self) -> bool {
        let is_over = |IsOver(is_over): &IsOver| is_over(self.examined_to);
        self.examined_to > self.cursor.position
            && (self.examined_to >= self.until || self.is_over.as_ref().is_some_and(is_over))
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
