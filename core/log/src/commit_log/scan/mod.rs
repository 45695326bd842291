//! The iterator over the log. It reads forwards here, and backwards in `reverse.rs`. `skipping.rs`
//! passes damage, `jumps.rs` passes what an index leaves out, `unpacking.rs` takes packs apart, and
//! `batches.rs` and `stretches.rs` give many messages at once to the bindings. `hidden.rs` says
//! which records are no messages. `end.rs` waits and asks for syncs, `positions.rs` makes
//! bookmarks, and `commit.rs` saves the position under a name.
//!
//! The position of its cursor is a *border*: an offset at which a record begins or ends, or a file.
//! The offset of the scan can also be that of a message inside a pack.

mod batches;
mod commit;
mod end;
mod hidden;
mod jumps;
mod locator;
mod positions;
mod reverse;
mod skipping;
mod source;
mod stretches;
mod unpacking;

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

pub(crate) use self::commit::SavePosition;
use self::end::Round;
pub use self::end::{AskForSync, ScanEnd};
pub use self::hidden::Deletions;
use self::hidden::{Hidden, MayPassDeleted};
use self::jumps::Jumps;
pub use self::locator::{Direction, Locator};
pub(crate) use self::locator::{Either, LEAST_CREDIT_BYTES};
pub(crate) use self::positions::Positions;
use self::reverse::Reverse;
pub(crate) use self::reverse::open_reverse;
pub(crate) use self::source::check_was_read;
pub use self::source::{ReadInto, Source, Taken};
use self::unpacking::{InPack, Unpacking};
pub(crate) use self::unpacking::{SelectPacked, Unpack};
use super::lookup::not_a_record;
use super::message_view::{MessageView, count_record_read, view};
use super::presence::check_none_lost;
use super::walk::{Cursor, NoRecord, defect_at};
use crate::files::codec::RecordView;
use crate::files::codec::pack::may_be_packed;
use crate::files::codec::record::{CrcCheck, RecordLayout};
use crate::files::mapped::{MappedFileQueue, Pin, Progress};
use crate::runtime::error::{Error, Result};
use crate::runtime::step::Call;
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// What all scans of an open store or reader share.
#[derive(Debug, Default)]
pub(crate) struct ScanContext {
    /// The size of all ranges that scans have skipped.
    pub(crate) skipped_bytes: AtomicU64,
}

/// Decides whether a scan returns a record.
#[derive(Clone)]
struct Wanted(Arc<dyn Fn(&RecordView<'_>) -> bool + Send + Sync>);

impl std::fmt::Debug for Wanted {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Wanted")
    }
}

impl Wanted {
    /// Wants what a test wants, of that which was wanted `before`.
    fn narrowing(
        before: Option<Self>,
        test: impl Fn(&RecordView<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        match before {
            None => Self(Arc::new(test)),
            Some(Self(before)) => Self(Arc::new(move |record| before(record) && test(record))),
        }
    }
}

/// Decides at the end of the log whether a scan ends there for good.
struct IsOver(Box<dyn Fn(u64) -> bool + Send + Sync>);

impl std::fmt::Debug for IsOver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("IsOver")
    }
}

/// Fails unless a tail may continue after a range of physical offsets that retention has removed.
struct MayPassRemoved(Box<dyn Fn(Range<u64>) -> Result<()> + Send + Sync>);

impl std::fmt::Debug for MayPassRemoved {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MayPassRemoved")
    }
}

/// An iterator over the messages of the log.
///
/// At the end of the log, `next` returns `None`. Call it again when there is more, or wait with
/// [`Scan::next_timeout`].
///
/// Damage is an error, and the scan stays there, unless its [options](crate::ScanOptions) let it
/// skip. If retention removes the next file, the scan fails with [`Status::OffsetOutOfRange`], and
/// the error names the new beginning of the log. Begin a new scan there. The messages of the file
/// that the scan is reading stay readable. So they do after `close`. If there are later ones, the
/// scan then fails with [`Status::StoreClosed`].
///
/// The iterator of `ReadableStore::follow` is a tail. It continues after retention if that has
/// removed none of its messages.
#[derive(Debug)]
pub struct Scan {
    queue: Arc<MappedFileQueue>,
    cursor: Cursor,
    /// The scan may return each record that begins before this offset, without a look at `until`,
    /// `scan_end`, the locators or its progress. It is 0 in a reverse scan, and inside a pack.
    allowed_to: u64,
    progress: Progress,
    /// The scan ends here for good.
    until: u64,
    is_over: Option<IsOver>,
    round: Round,
    /// The scan wants no record from its position up to this offset, which is not durable.
    examined_to: u64,
    /// Whether it selects nothing, skips no damage and has no name.
    is_plain: bool,
    /// Whether a record or a blank was found where the scan began. If not, the scan perhaps began
    /// inside a record, and this is not damage.
    on_boundary: bool,
    scan_end: Option<Arc<dyn ScanEnd>>,
    /// `None` if the scan fails whenever retention removes the next file.
    may_pass_removed: Option<MayPassRemoved>,
    /// `None` if the scan leaves out the messages of deleted topics in any case.
    may_pass_deleted: Option<MayPassDeleted>,
    /// Decides which records are returned. `None` for all.
    wanted: Option<Wanted>,
    hidden: Hidden,
    /// `None` if the scan returns all records.
    deletions: Option<Arc<dyn Deletions>>,
    jumps: Option<Box<Jumps>>,
    reverse: Option<Box<Reverse>>,
    unpacking: Unpacking,
    /// Counts the damage that the scan skips. `None` if damage is an error.
    skipping: Option<Arc<ScanContext>>,
    skipped: Vec<Range<PhysicalOffset>>,
    /// Why it has skipped, if its caller reports that. `None` if the scan logs it.
    damage: Option<Vec<Error>>,
    name: Option<Arc<dyn SavePosition>>,
    positions: OnceLock<Arc<Positions>>,
}

/// Fails if `offset` is before the beginning of the log or after its readable end. The end itself
/// is allowed.
pub(crate) fn check_range(queue: &MappedFileQueue, offset: PhysicalOffset) -> Result<()> {
    let min = queue.min_offset();
    let max = queue.committed().get();
    if (min..=max).contains(&offset.get()) {
        return Ok(());
    }
    // Another thread may have closed the store, which then forgets its files.
    if queue.committed().is_closed() {
        return Err(was_closed());
    }
    Err(Error::new(Status::OffsetOutOfRange, "the log has no message")
        .at_offset(offset.get())
        .expected(format!("{min} to {max}"), offset))
}

/// Begins a scan at the beginning of a record, or at the end of the last one that was removed.
pub(crate) fn open_scan(
    queue: &Arc<MappedFileQueue>,
    from: PhysicalOffset,
    crc: CrcCheck,
) -> Result<Scan> {
    let continued = |error| {
        check_none_lost(queue, from.get())?;
        queue.after_last_removed(from.get()).ok_or(error)
    };
    let from = check_range(queue, from).map(|()| from.get()).or_else(continued)?;
    Ok(Scan::new(queue, PhysicalOffset::new(from), crc))
}

/// Begins a scan that skips what retention has removed. It also skips what retention removes
/// later, unless `may_pass` fails for those physical offsets.
pub fn open_tail(
    queue: &Arc<MappedFileQueue>,
    from: PhysicalOffset,
    crc: CrcCheck,
    may_pass: Box<dyn Fn(Range<u64>) -> Result<()> + Send + Sync>,
) -> Result<Scan> {
    // The end of the log can be in a buffer. The tail then waits there for the commit.
    if from.get() > queue.published() {
        check_range(queue, from)?;
    }
    check_none_lost(queue, from.get())?;
    let from = from.max(PhysicalOffset::new(queue.min_offset()));
    Ok(Scan { may_pass_removed: Some(MayPassRemoved(may_pass)), ..Scan::new(queue, from, crc) })
}

impl Scan {
    pub(crate) fn new(queue: &Arc<MappedFileQueue>, from: PhysicalOffset, crc: CrcCheck) -> Self {
        Self {
            queue: Arc::clone(queue),
            cursor: Cursor::new(from.get(), crc),
            allowed_to: 0,
            progress: Progress::begin_at(from.get()),
            until: u64::MAX,
            is_over: None,
            round: Round::default(),
            examined_to: 0,
            is_plain: true,
            on_boundary: false,
            scan_end: None,
            may_pass_removed: None,
            may_pass_deleted: None,
            wanted: None,
            hidden: Hidden::default(),
            deletions: None,
            jumps: None,
            reverse: None,
            unpacking: Unpacking::default(),
            skipping: None,
            skipped: Vec::new(),
            damage: None,
            name: None,
            positions: OnceLock::new(),
        }
    }

    /// Lets `scan_end` decide where the log ends.
    #[doc(hidden)]
    pub fn with_end(mut self, scan_end: Option<Arc<dyn ScanEnd>>) -> Self {
        self.scan_end = scan_end;
        self
    }

    pub(crate) fn log(&self) -> &Arc<MappedFileQueue> {
        &self.queue
    }

    /// Makes the scan leave out the stored records for which `is_wanted` returns false, and the
    /// messages of packs that are not selected.
    pub(crate) fn where_record(
        mut self,
        packed: Arc<dyn SelectPacked>,
        is_wanted: impl Fn(&RecordView<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.is_plain = false;
        self.unpacking.selections.push(packed);
        let wanted_bytes = Arc::clone(&self.jumps.get_or_insert_default().wanted_bytes);
        self.wanted = Some(Wanted::narrowing(self.wanted.take(), move |record| {
            let is_wanted = record.is_unpacked() || is_wanted(record);
            if is_wanted {
                let before = wanted_bytes.load(Ordering::Relaxed);
                wanted_bytes.store(before + u64::from(record.size_bytes()), Ordering::Relaxed);
            }
            is_wanted
        }));
        self
    }

    /// Makes the scan return only the records that begin before a physical offset.
    pub(crate) fn ending_at(self, until: u64) -> Self {
        Self { until, ..self }
    }

    /// Makes the scan end for good at the end of the log, if this returns true for that offset.
    pub(crate) fn ending_if(self, is_over: impl Fn(u64) -> bool + Send + Sync + 'static) -> Self {
        Self { is_over: Some(IsOver(Box::new(is_over))), ..self }
    }

    #[inline]
    fn is_wanted(&self, pin: &Pin, layout: RecordLayout) -> bool {
        !(self.hidden.may_have(pin.bytes(), layout) && self.hidden.has(&view(pin, layout)))
            && self.wanted.as_ref().is_none_or(|Wanted(is_wanted)| is_wanted(&view(pin, layout)))
    }

    /// The physical offset at which the scan continues. A new scan with the same options that
    /// begins there returns the rest.
    #[must_use]
    pub fn offset(&self) -> PhysicalOffset {
        PhysicalOffset::new(self.unpacking.offset(self.cursor.position, self.is_reverse()))
    }

    /// Whether the scan has passed its `until` or its `until_time`, so that no wait can give it
    /// another message.
    pub(crate) fn is_finished(&self) -> bool {
        !self.is_reverse() && self.offset().get() >= self.until
    }

    #[doc(hidden)]
    #[must_use]
    pub fn is_reverse(&self) -> bool {
        self.reverse.is_some()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn refusal_to_wait() -> Error {
        let what = "a reverse scan cannot wait, because no older message can arrive";
        Error::new(Status::InvalidArgument, what).advise("read it without a wait")
    }

    /// Returns the next message, and waits for it if there is none yet. `None` if the time runs
    /// out, the store is closed while the scan is at its end, or the scan has ended for good by its
    /// `until` or `until_time`.
    ///
    /// # Errors
    ///
    /// - [`Status::NotARecord`]: no record begins where the scan began.
    /// - [`Status::OffsetOutOfRange`]: retention removed the next message.
    /// - [`Status::Corruption`]: the next record is damaged.
    /// - [`Status::MissingFile`]: its file is lost.
    /// - [`Status::WrongFileSize`], [`Status::Io`]: another program shortened the log file, or its
    ///   device fails.
    /// - [`Status::StoreClosed`]: the store was closed, and the scan cannot read all its messages.
    /// - [`Status::InvalidArgument`]: the scan is a reverse one, and the timeout is not zero.
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<MessageView>> {
        self.begin_search(!timeout.is_zero())?;
        self.next_wanted().or_else(|| self.next_at_end(Call::new(timeout))).transpose()
    }

    /// Returns up to `max_messages`, and waits only for the first one. The list is empty if
    /// [`Scan::next_timeout`] would return `None`.
    ///
    /// # Errors
    ///
    /// Those of [`Scan::next_timeout`], if there is no message before the error.
    pub fn next_many(
        &mut self,
        max_messages: usize,
        timeout: Duration,
    ) -> Result<Vec<MessageView>> {
        self.read_many(max_messages, timeout)
    }

    /// The next message that is wanted, after any damage that the scan skips.
    fn next_wanted(&mut self) -> Option<Result<MessageView>> {
        loop {
            match self.step_pinned()? {
                Ok((pin, layout)) if self.is_wanted(&pin, layout) => {
                    return Some(Ok(MessageView::new(pin, layout)));
                }
                Ok(_) => count_record_read(),
                Err(error) => {
                    if let Err(error) = self.skip(error) {
                        return Some(Err(error));
                    }
                }
            }
        }
    }

    /// Returns a message that was read, or the next one if it is hidden.
    #[inline(never)]
    fn unless_hidden(&mut self, message: MessageView) -> Option<Result<MessageView>> {
        if self.hidden.has(&message.record()) { self.next_wanted() } else { Some(Ok(message)) }
    }

    /// The next message of a plain scan.
    fn next_of_all(&mut self) -> Option<Result<MessageView>> {
        match self.step_pinned() {
            Some(Ok((pin, layout))) if self.hidden.may_have(pin.bytes(), layout) => self
                .unless_hidden(MessageView::new(pin, layout))
                .or_else(|| self.next_without_wait()),
            Some(Ok((pin, layout))) => Some(Ok(MessageView::new(pin, layout))),
            Some(Err(error)) => Some(Err(error)),
            None => self.next_without_wait(),
        }
    }

    #[cold]
    fn next_without_wait(&mut self) -> Option<Result<MessageView>> {
        self.next_at_end(Call::new(Duration::ZERO))
    }

    /// Returns the parts of a view, because they stay in registers. A view would be copied.
    #[inline(always)]
    fn step_pinned(&mut self) -> Option<Result<(Pin, RecordLayout)>> {
        self.step_with(|pin, layout| (pin.clone(), layout), |_| None)
    }

    /// Moves past the next message, and gives it to `take`. Returns damage as an error, also if the
    /// scan skips it.
    ///
    /// `pass` gets the size of each pack that was unpacked in vain. It can end the step.
    #[inline(always)]
    pub(super) fn step_with<R>(
        &mut self,
        mut take: impl FnMut(&Pin, RecordLayout) -> R,
        pass: impl Fn(usize) -> Option<R>,
    ) -> Option<Result<R>> {
        loop {
            // This is the only check that the options cost for each record.
            if self.cursor.position >= self.allowed_to {
                if self.unpacking.is_in_pack() || self.is_reverse() {
                    let step = match self.unpacking.next_built(self.reverse.is_some()) {
                        Some((pin, layout)) => Ok(InPack::Message(pin, layout)),
                        None => self.step_slowly().transpose()?,
                    };
                    let taken = match step {
                        Ok(InPack::Message(pin, layout)) => Some(take(pin, layout)),
                        Ok(InPack::Passed(bytes)) => pass(bytes),
                        Err(error) => return Some(Err(error)),
                    };
                    let Some(taken) = taken else { continue };
                    return Some(Ok(taken));
                }
                match self.extend_limit() {
                    Ok(true) => continue,
                    Ok(false) => return None,
                    Err(error) => return Some(Err(error)),
                }
            }
            let queue = &self.queue;
            let (pin, reason) = match self.cursor.peek(|at| queue.pin(at), may_be_packed) {
                Some(Ok((layout, may_be_packed))) => {
                    self.on_boundary = true;
                    if self.unpacking.may_take(may_be_packed) && self.enter_if_pack() {
                        continue;
                    }
                    return self.cursor.pass(layout, &mut take).map(Ok);
                }
                Some(Err(other)) => *other,
                None => match self.find_next_file() {
                    Ok(true) => continue,
                    Ok(false) => return None,
                    Err(error) => return Some(Err(error)),
                },
            };
            let at = PhysicalOffset::new(self.cursor.position);
            return Some(Err(match reason {
                NoRecord::Blank(_) => {
                    self.cursor.position = pin.file().end();
                    self.on_boundary = true;
                    continue;
                }
                NoRecord::Defect(defect) if self.on_boundary || defect.is_of_crc() => {
                    defect_at(&pin, at.get(), defect)
                }
                NoRecord::Defect(_) => not_a_record(&self.queue, &pin, at),
                NoRecord::Unreadable(error) => error,
            }));
        }
    }

    /// A step in a pack, or backwards. `None` at the end of the scan.
    #[inline(never)]
    fn step_slowly(&mut self) -> Result<Option<InPack<'_>>> {
        if !self.unpacking.is_in_pack() {
            let Some(layout) = self.step_back()? else { return Ok(None) };
            let pin = self.reverse.as_ref().and_then(|reverse| reverse.pin());
            let may_be_pack =
                pin.filter(|pin| self.unpacking.may_take(may_be_packed(pin.bytes(), layout)));
            if !may_be_pack.is_some_and(|pin| self.unpacking.takes(pin, layout, &self.hidden)) {
                let pin = self.reverse.as_ref().and_then(|reverse| reverse.pin());
                return Ok(pin.map(|pin| InPack::Message(pin, layout)));
            }
            self.enter_pack();
        }
        self.step_in_pack().map(Some)
    }

    /// Finds out how far the scan may read now. Returns false at its end.
    #[inline(never)]
    fn extend_limit(&mut self) -> Result<bool> {
        if self.is_finished() {
            return Ok(false);
        }
        self.progress.move_to(self.cursor.position, &self.queue);
        let end = self.readable_end().min(self.end_of_call());
        if self.cursor.position < end {
            self.hide_deleted()?;
            self.allowed_to = self.jump_forwards(end).min(self.progress.due_at());
            return Ok(true);
        }
        let can_continue = self.pass_removed()?;
        let position = self.cursor.position;
        if !can_continue && self.is_over.as_ref().is_some_and(|IsOver(is_over)| is_over(position)) {
            self.until = position;
        }
        Ok(can_continue)
    }

    /// The end of the log for this scan. Looks for new records if it has read all known ones.
    fn readable_end(&self) -> u64 {
        let committed = self.queue.committed();
        let Some(scan_end) = &self.scan_end else { return committed.get() };
        if committed.get() <= self.cursor.position {
            scan_end.update_end();
        }
        // The limit is read second, because a writer sets it before its first append.
        let end = committed.get();
        if end <= self.cursor.position {
            return end;
        }
        end.min(scan_end.limit(self.cursor.position))
    }

    /// Call this if the log has no file at the position. Returns whether the scan can continue.
    #[cold]
    fn find_next_file(&mut self) -> Result<bool> {
        self.scan_end.iter().for_each(|scan_end| scan_end.update_end());
        Ok(self.queue.pin(self.cursor.position).is_some() || self.pass_removed()?)
    }

    /// Finds out why nothing can be read at the position. Returns true after it has moved past what
    /// retention has removed, and false at the end of the log.
    fn pass_removed(&mut self) -> Result<bool> {
        self.scan_end.as_ref().map_or(Ok(()), |scan_end| scan_end.check())?;
        let at = self.cursor.position;
        let Some(first) = self.queue.removed_up_to(at) else {
            return self.queue.check_has_file(at).map(|()| false);
        };
        let at = at.max(self.examined_to);
        if at < first && self.queue.after_last_removed(at) != Some(first) {
            check_none_lost(&self.queue, at)?;
            let Some(MayPassRemoved(may_pass)) = &self.may_pass_removed else {
                return Err(was_removed(at, first));
            };
            may_pass(at..first)?;
        }
        self.cursor.move_to(first);
        self.on_boundary = true;
        Ok(true)
    }
}

fn was_closed() -> Error {
    Error::new(Status::StoreClosed, "the store was closed")
}

fn was_removed(at: u64, first: u64) -> Error {
    let what = "retention removed the next message";
    Error::new(Status::OffsetOutOfRange, what)
        .at_offset(at)
        .expected(format!("{first} or more, where the log begins now"), at)
}

impl Iterator for Scan {
    type Item = Result<MessageView>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.is_plain {
            return self.next_of_all();
        }
        self.begin_search_without_wait();
        self.next_wanted().or_else(|| self.next_without_wait())
    }
}
